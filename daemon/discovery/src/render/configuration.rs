//! A rendered configuration, and what can change in it without a reload.

use super::backend::{Backend, Instances};
use super::names::ACME;
use super::text::Text;
use super::{options, passwords};
use crate::challenges::Challenges;
use drover_core::decide::services::{RoutingError, Services};
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Precedes the digest in the file.
pub(super) const DESCRIPTION: &str = "    description drover ";

/// A rendered configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The file without the backends.
    pub(super) head: String,
    /// Digest of everything that needs a reload to change. HAProxy returns that of its loaded configuration as its description.
    pub digest: String,
    /// Additional files, by name in [`EdgeConfig::directory`](crate::EdgeConfig::directory). A file with a given name always has the same content.
    pub files: BTreeMap<String, String>,
    /// Backends by name.
    pub backends: BTreeMap<String, Backend>,
    /// Ports on which HAProxy listens, or would if no other program did.
    pub ports: BTreeSet<u16>,
    /// Errors of apps that are not served as their routes and labels require.
    pub routing_errors: BTreeMap<AppId, Vec<RoutingError>>,
    /// The challenges to which HAProxy responds.
    pub(crate) challenges: Arc<Challenges>,
}

impl Configuration {
    /// The content of the configuration file.
    pub fn text(&self) -> String {
        let mut text = Text(self.head.clone());
        for backend in self.backends.values() {
            text.0.push_str(&backend.text);
            backend.add_servers(&mut text);
        }
        text.0
    }

    /// Updates the instances to those of `services`, if nothing else has changed since `before`, from which this was rendered.
    /// Returns whether that is the case. The result is the same as with [`render`](crate::render()).
    pub fn update_instances(&mut self, before: &Services, services: &Services) -> bool {
        let is_same = before.subnet == services.subnet
            && before.thumbprint == services.thumbprint
            && before.certificates.keys().eq(services.certificates.keys());
        if !is_same || !before.apps.keys().eq(services.apps.keys()) {
            return false;
        }
        let apps = before.apps.iter().zip(services.apps.values());
        let changed: Vec<_> = apps.filter(|((_, before), after)| !Arc::ptr_eq(before, after)).collect();
        if changed.iter().any(|((_, before), after)| before.definition != after.definition) {
            return false;
        }
        let changed: BTreeSet<&AppId> = changed.into_iter().map(|((app, _), _)| app).collect();
        for backend in self.backends.values_mut().filter(|backend| backend.apps.iter().any(|(app, _)| changed.contains(app))) {
            let instances = Instances::of(services, &backend.apps, &backend.ways, backend.is_route);
            if instances != *backend.instances {
                backend.instances = Arc::new(instances);
            }
        }
        true
    }

    /// Disables the servers in an older file whose backend has no [`successor`] here.
    pub(crate) fn close_outdated(&self, file: &str) -> String {
        let (mut text, mut is_outdated) = (Text::default(), false);
        for line in file.lines() {
            if let Some(name) = line.strip_prefix("backend ").and_then(|rest| rest.split(' ').next()) {
                is_outdated = name != ACME && successor(&self.backends, name, None).is_none();
            }
            let closes = is_outdated && line.starts_with("    server ") && !line.ends_with(" disabled");
            text.section(format_args!("{line}{}", if closes { " disabled" } else { "" }));
        }
        text.0
    }

    /// Replaces the instances with those of a newer configuration. Backends that it does not have get none.
    pub(crate) fn with_instances_of(&self, newer: &Self) -> Self {
        let mut updated = self.clone();
        for (name, backend) in &mut updated.backends {
            let newer = successor(&newer.backends, name, backend.identity.as_ref());
            backend.hold = newer.and_then(|newer| newer.hold_for(backend.protocol));
            backend.instances = newer.map(|newer| Arc::clone(&newer.instances)).unwrap_or_default();
        }
        updated
    }
}

/// The backend that serves the same port as the backend `name` of an older configuration. If ports were reordered or have got
/// other service ports, it has another name, and `name` may belong to another port. Routes may also have joined others of their app,
/// or have other options. A backend that lacks a password of its app has no successor.
pub(crate) fn successor<'a>(
    backends: &'a BTreeMap<String, Backend>,
    name: &str,
    identity: Option<&String>,
) -> Option<&'a Backend> {
    let is_same = |(_, backend): &(&String, &Backend)| identity.is_none() || backend.identity.as_ref() == identity;
    let by_name = backends.get_key_value(name);
    let has_its_routes = |(_, backend): &(&String, &Backend)| {
        let both = identity.zip(backend.identity.as_ref()).filter(|_| backend.is_route);
        both.is_some_and(|(old, new)| old.split(' ').all(|word| new.split(' ').any(|other| other == word)))
    };
    let has_its_port = |(new, _): &(&String, &Backend)| options::stem(new) == options::stem(name);
    let same = by_name.filter(is_same).or_else(|| identity.and_then(|_| backends.iter().find(is_same)));
    let found =
        same.or(by_name).or_else(|| backends.iter().find(has_its_routes)).or_else(|| backends.iter().find(has_its_port));
    found.filter(|(new, _)| passwords::may_succeed(name, new)).map(|(_, backend)| backend)
}

/// The digest in a configuration file.
pub(crate) fn digest_in(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix(DESCRIPTION))
}

/// Returns the app whose section contains a line of the configuration, counted from 1.
pub(crate) fn app_at(text: &str, line: usize) -> Option<&str> {
    let before: Vec<&str> = text.lines().take(line).collect();
    before.into_iter().rev().find_map(|line| line.strip_prefix("# app "))?.split(' ').next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EdgeConfig, NodeConditions, render};
    use drover_core::decide::services::Service;
    use drover_core::model::ids::TaskId;
    use serde_json::{Value, json};

    /// Each route is a path, perhaps followed by `=zip` or by `=` and a user.
    fn rendered(routes: &str) -> Configuration {
        let route = |text: &str| {
            let (path, options) = match text.split_once('=') {
                None => (text, json!({})),
                Some((path, "zip")) => (path, json!({"compress": true})),
                Some((path, user)) => (path, json!({"basicAuth": {"realm": "a", "users": [format!("{user}:x")]}})),
            };
            let route = json!({"host": "a.org", "path": path, "https": true, "redirect": true, "options": options});
            json!({"route": route, "target": {"number": 80}})
        };
        let service = json!({
            "definition": {"ports": [], "routes": Value::from_iter(routes.split(' ').map(route))},
            "instances": {"one": {"address": "127.0.0.1", "ports": [], "state": "ready"}},
        });
        let services = serde_json::from_value(json!({"apps": {"/web": service}})).unwrap();
        render(&services, &EdgeConfig::default(), &NodeConditions::default())
    }

    #[test]
    fn the_reroutes_of_a_leader_of_the_previous_release_are_followed() {
        let instance = |host: u8, ports: Value| {
            let reroute = |port| json!({"target": {"declared": 0}, "port": port});
            let reroutes = Value::from_iter(ports.as_array().unwrap().iter().map(reroute));
            json!({"address": format!("127.0.0.{host}"), "ports": [31000], "state": "ready", "reroutes": reroutes})
        };
        let route = json!({"host": "a.org", "path": "/", "https": false, "redirect": false});
        let service = json!({
            "definition": {
                "labels": {"HAPROXY_GROUP": "x"},
                "ports": [{"port": 10000, "tcp": true, "udp": false}],
                "routes": [{"route": route, "target": {"declared": 0}}],
            },
            "instances": {"new": instance(1, json!([])), "old": instance(2, json!([8000])), "h2": instance(3, json!([0]))},
        });
        let services: Services = serde_json::from_value(json!({"apps": {"/web": service}})).unwrap();
        let backends = render(&services, &EdgeConfig::default(), &NodeConditions::default()).backends;
        let ready = Vec::from_iter(backends.values().map(|backend| format!("{:?}", backend.instances.ready)));
        assert_eq!(ready, ["{127.0.0.1:31000, 127.0.0.2:8000}", "{127.0.0.1:31000, 127.0.0.2:31000}"]);
        let Service { definition, instances } = &*services.apps["/web"];
        let mut drained = instances[&TaskId::new("old")].sockets_for_edge(definition, false);
        assert!(drained.any(|address| address.port() == 8000));
    }

    #[test]
    fn a_loaded_backend_that_lacks_a_password_has_no_instances() {
        for (loaded, desired, served) in [
            ("/", "/=ann", ""),
            ("/", "/ /a=ann", ""),
            ("/ /a=ann", "/ /a=ann /b=ann", ""),
            ("/=ann /a /b", "/=ann /a", ""),
            ("/ /a=ann", "/ /a=bob", "a.org/"),
            ("/=ann", "/", "a.org/"),
            ("/", "/=zip", "a.org/"),
            ("/ /a=ann", "/=zip /b /a=ann", "a.org/ a.org/a? a.org/a/"),
        ] {
            let backends = rendered(loaded).with_instances_of(&rendered(desired)).backends.into_values();
            let hosts = backends.filter(|backend| !backend.instances.ready.is_empty()).flat_map(|backend| backend.hosts);
            assert_eq!(Vec::from_iter(hosts).join(" "), served, "{loaded} to {desired}");
            let [file, running] = [
                rendered(desired).close_outdated(&rendered(loaded).text()),
                rendered(loaded).with_instances_of(&rendered(desired)).text(),
            ];
            assert_eq!(
                file.matches("127.0.0.1:80\n").count(),
                running.matches("127.0.0.1:80\n").count(),
                "{loaded} to {desired}"
            );
        }
    }
}
