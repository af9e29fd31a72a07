//! Decides which rules of which apps this edge serves, and which of them share a backend.

use super::conditions::NodeConditions;
use super::names::name_of;
use super::options::Options;
use super::passwords::Passwords;
use crate::config::EdgeConfig;
use crate::files::digest_of;
use drover_core::decide::services::labels::{Labels, Mode, Rule};
use drover_core::decide::services::{RoutingError, Served, ServicePort, Services, Target, Ways, served};
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

/// A port of an app while the configuration is rendered.
pub(super) struct Entry<'a> {
    pub(super) app: &'a AppId,
    /// Further apps of the same deployment group, with their ports.
    pub(super) group: Vec<(&'a AppId, Target, Ways)>,
    pub(super) rule: Rule,
    pub(super) ways: Ways,
    /// Whether only an earlier version of the app has it.
    pub(super) is_earlier: bool,
    /// Further routes of the app that only differ from `rule` in host name and path.
    pub(super) similar: Vec<Rule>,
    pub(super) options: Options<'a>,
    pub(super) name: String,
    pub(super) identity: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) hosts: Vec<String>,
}

impl Entry<'_> {
    pub(super) fn rules(&self) -> impl Iterator<Item = &Rule> {
        std::iter::once(&self.rule).chain(&self.similar)
    }
}

pub(super) type RoutingErrors = BTreeMap<AppId, Vec<RoutingError>>;

pub(super) fn entries<'a>(
    services: &'a Services,
    config: &EdgeConfig,
    node: &NodeConditions,
    errors: &mut RoutingErrors,
) -> Vec<Entry<'a>> {
    let mut apps = Vec::new();
    for (app, service) in &services.apps {
        if let Some(reason) = node.rejected_apps.get(app) {
            let error = RoutingError {
                tolerance: drover_core::decide::services::Tolerance::None,
                path: "/labels".to_owned(),
                label: None,
                reason: format!("HAProxy rejects the configuration that the labels require: {reason}"),
                remedy: "change the label that the message names".to_owned(),
            };
            errors.insert(app.clone(), vec![error]);
            continue;
        }
        let Labels { rules, deployment, errors: mut found } = Labels::read(&service.definition);
        found.extend(rules.iter().flat_map(|rule| operator_only(rule, config)));
        if !found.is_empty() {
            errors.insert(app.clone(), found);
        }
        let mut served = served(&service.definition, rules);
        served.retain(|Served { rule, .. }| {
            let is_of_group = config.haproxy_groups.as_ref().is_none_or(|groups| !groups.is_disjoint(&rule.groups));
            is_of_group && operator_only(rule, config).is_empty()
        });
        apps.push((app, &service.definition, served, deployment));
    }
    drop_lost_hosts(apps.iter_mut().map(|(_, _, served, _)| served).collect());
    // The oldest app of a deployment group defines the settings and the names of the backends, and all provide instances.
    apps.sort_by_key(|(.., deployment)| deployment.as_ref().map(|group| group.started_at.clone()));
    let mut oldest: HashMap<String, &Vec<ServicePort>> = HashMap::new();
    let mut entries: Vec<Entry<'_>> = Vec::new();
    let mut positions: HashMap<String, usize> = HashMap::new();
    // The entry for each route of a deployment group. Later apps share it whatever their options, unless they would lose a password.
    let mut routes_of_groups = HashMap::new();
    for (app, present, served, deployment) in apps.into_iter().filter(|(_, _, served, _)| !served.is_empty()) {
        let key = deployment.map(|group| group.key(app));
        let group = key.as_ref().map(|key| *oldest.entry(key.clone()).or_insert(&present.ports));
        let passwords = [false, true].map(|with_earlier| Rc::new(Passwords::of(app, present, &served, with_earlier)));
        let mut first_ways: HashMap<String, Ways> = HashMap::new();
        for Served { rule, definition, is_earlier, is_part, ways } in served {
            let group = key.as_deref().zip(group);
            let (mut name, identity) = name_of(app, &definition.ports, group, &rule, config);
            let options = Options::of(&passwords[usize::from(is_earlier)], &definition.routes, &rule);
            let suffix = if rule.mode == Mode::Http { options.suffix() } else { String::new() };
            // Host names only share a backend if they lead to the same port in each version.
            if is_earlier || is_part || *first_ways.entry(name.clone() + &suffix).or_insert_with(|| ways.clone()) != ways {
                name += &format!("::versions-{}", digest_of(format!("{is_earlier} {ways:?}").as_bytes()));
            }
            name += &suffix;
            let route =
                key.as_ref().filter(|_| rule.is_route()).map(|key| (key.clone(), rule.hosts.clone(), rule.paths.clone()));
            let shared = route.as_ref().and_then(|route| routes_of_groups.get(route).copied());
            let shared = shared.filter(|_| options.passwords.section().is_none());
            let position = shared.unwrap_or_else(|| *positions.entry(name.clone()).or_insert(entries.len()));
            routes_of_groups.extend(route.map(|route| (route, position)));
            match entries.get_mut(position) {
                Some(first) if first.app == app && (rule.is_route() || is_part) => first.similar.push(rule),
                Some(first) => first.group.push((app, rule.target, ways)),
                None => {
                    let (group, similar, hosts, identity) = (Vec::new(), Vec::new(), Vec::new(), identity.filter(|_| !is_part));
                    entries.push(Entry {
                        app,
                        group,
                        rule,
                        ways,
                        is_earlier,
                        similar,
                        options,
                        name,
                        identity,
                        port: None,
                        hosts,
                    });
                }
            }
        }
    }
    // A host name that has moved to another app belongs to that app.
    entries.sort_by_key(|entry| entry.is_earlier);
    entries
}

/// Takes from the earlier rules of each app the host names that it has given up, if another app has them now. Otherwise its old instances
/// would get the cookies and the passwords of that app.
fn drop_lost_hosts(apps: Vec<&mut Vec<Served<'_>>>) {
    fn present_hosts(served: &[Served<'_>]) -> BTreeSet<String> {
        served.iter().filter(|served| !served.is_earlier).flat_map(|served| served.rule.hosts.iter().cloned()).collect()
    }
    if !apps.iter().any(|served| served.iter().any(|served| served.is_earlier)) {
        return;
    }
    let taken: BTreeSet<String> = apps.iter().flat_map(|served| present_hosts(served)).collect();
    for served in apps {
        let own = present_hosts(served);
        for earlier in served.iter_mut().filter(|served| served.is_earlier) {
            earlier.rule.hosts.retain(|host| own.contains(host) || !taken.contains(host));
        }
        served.retain(|served| !served.is_earlier || !served.rule.hosts.is_empty());
    }
}

/// Settings of a rule that only the operator may make on this edge.
fn operator_only(rule: &Rule, config: &EdgeConfig) -> Vec<RoutingError> {
    let mut errors = Vec::new();
    if rule.certificate.is_some() && !config.permissions.certificate_paths {
        errors.push(rule.error(
            "SSL_CERT",
            "only the operator can choose certificates",
            "give the app a host name (HAPROXY_n_VHOST), and its certificate to the edge's directory of certificates",
        ));
    }
    if rule.bind_options.is_some() && !config.permissions.bind_options {
        errors.push(rule.error(
            "BIND_OPTIONS",
            "only the operator can set options of ports",
            "leave it out, or see [edge] in docs/reference/configuration.md",
        ));
    }
    errors
}
