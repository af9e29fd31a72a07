//! Makes an app of each service, and settles what depends on several of them: the order of starts, services that run once, and who owns
//! a volume.

use crate::app::{App, segment};
use crate::field::Field;
use crate::merge::merge;
use crate::mounts::Mounts;
use crate::restart::{COMPLETED, find_one_offs, run_once};
use crate::service::{Service, Services, start_order};
use crate::{aliases, deploy, network, program, protections, traefik, volumes};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The apps, by the names of their services.
pub(crate) fn translate<'a>(
    project: &Field<'a>,
    mounts: &mut Mounts<'a>,
    portless_routes: &mut BTreeMap<String, usize>,
) -> BTreeMap<String, Value> {
    let middlewares = traefik::middlewares(project);
    let (mut services, mut names) = (Services::new(), BTreeMap::new());
    for (name, at) in project.member("services").members() {
        if let Some(other) = names.insert(segment(name), name) {
            at.refuse(format!("would be the same app as the service {other}; rename one of them"));
        }
        let id = format!("{}/{}", mounts.group, segment(name));
        let mut app = App(json!({ "id": id }));
        protections::check_sandbox(&at);
        program::translate(&at, &mut app);
        deploy::translate(&at, &mut app);
        network::translate(&at, &mut app);
        if traefik::translate(&at, &middlewares, &mut app) {
            portless_routes.insert(id, app.0["routes"].as_array().map_or(0, Vec::len));
        }
        let (mounts, needs) = (mounts.translate(&at, &mut app), needs(&at, project));
        services.insert(name.to_owned(), Service { at, app, mounts, needs, runs_once: false });
    }
    if services.is_empty() {
        project.member("services").refuse("there is no service, or each needs a --profile");
    }
    protections::check_networks(project, &services);
    aliases::assign(&mut services);
    if services.values().any(|service| !service.app.0["routes"].is_null()) {
        services.values().for_each(|service| traefik::check_entry_points(&service.at, &service.app));
    }
    find_one_offs(&mut services);
    check_order(&services);
    services.values().for_each(check_proxy);
    for name in volumes::assign(&mut services) {
        mounts.volumes.entry(name).or_default();
    }
    services.into_iter().map(|(name, service)| (name, finish(service))).collect()
}

fn needs(service: &Field<'_>, project: &Field<'_>) -> BTreeMap<String, &'static str> {
    let mut needs = BTreeMap::new();
    let mut add = |name: &str, condition, at: &Field<'_>| match project.value["services"].get(name) {
        Some(_) => _ = needs.insert(name.to_owned(), condition),
        None if at.member("required").boolean() == Some(false) => {}
        None => at.refuse(format!("there is no service {name}, or it needs a --profile")),
    };
    for at in ["links", "volumes_from"].into_iter().flat_map(|key| service.member(key).items()) {
        let text = at.text().unwrap_or_default();
        add(text.split(':').next().unwrap_or_default(), "service_started", &at);
    }
    for (name, at) in service.member("depends_on").members() {
        let condition = at.member("condition").choice(&["service_started", "service_healthy", COMPLETED]);
        add(name, condition.unwrap_or("service_started"), &at);
    }
    needs
}

fn check_order(services: &Services<'_>) {
    let order: BTreeSet<String> = start_order(services).into_iter().collect();
    for (_, service) in services.iter().filter(|(name, _)| !order.contains(*name)) {
        service.at.member("depends_on").refuse("waits for itself, or for services that wait for each other");
    }
}

/// These look a name up only when they start. Docker hides that, because a new container usually gets the address of the old one.
fn check_proxy(service: &Service<'_>) {
    let image = service.app.0["image"].as_str().and_then(|image| image.rsplit('/').next()).unwrap_or_default();
    let proxy = ["nginx", "openresty", "haproxy"].into_iter().find(|proxy| image.starts_with(proxy));
    if let Some(proxy) = proxy.filter(|_| !service.needs.is_empty() || !service.app.0["files"].is_null()) {
        service.at.member("image").report(format!(
            "if {proxy} forwards to another service without a resolver in its configuration, it loses that service at its next update \
             or failover; give that service a route instead"
        ));
    }
}

fn finish(Service { at, mut app, needs, runs_once, .. }: Service<'_>) -> Value {
    needs.keys().for_each(|name| app.push("dependencies", segment(name).into()));
    if runs_once {
        run_once(&mut app);
    }
    let own = at.member("x-drover");
    if !own.members().is_empty() {
        merge(&mut app.0, own.value.clone(), "");
    }
    // In Docker, a container keeps its address, so programs look the name of a service up only once.
    if app.0["network"] == "cluster" && app.0["stableAddress"].is_null() {
        app.set("stableAddress", true);
    }
    app.0
}
