//! The network of a service, and its published ports.

use crate::app::{App, segment};
use crate::field::{Field, number, text_of};
use crate::forms::PORTS_MAX;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

pub(crate) fn translate(service: &Field<'_>, app: &mut App) {
    let mode = service.member("network_mode");
    let network = match mode.word().as_deref() {
        None | Some("bridge" | "default") => "cluster",
        Some("host") => "host",
        Some("none") => "none",
        Some(_) => {
            mode.refuse("only host, none and bridge are supported; remove it and connect to the other service by its name, or make this one its sidecar");
            "cluster"
        }
    };
    app.set("network", network);
    app.set("portVariables", false);
    match network {
        "cluster" => ports(service, app),
        _ if service.member("ports").items().is_empty() => {}
        _ => service.member("ports").report("has no effect with this network_mode, as in Docker"),
    }
    // Otherwise drover would assign a port.
    let names_port = ["args", "healthChecks"].iter().any(|member| app.0[member].to_string().contains("PORT"));
    if app.0["container"]["portMappings"].is_null() && (network == "host" || names_port) {
        app.set("portDefinitions", json!([]));
    }
    for (key, parameter) in [("dns", "dns"), ("dns_opt", "dns-option"), ("dns_search", "dns-search")] {
        let values = service.member(key).texts();
        if key != "dns_opt" && !values.is_empty() {
            service
                .member(key)
                .report("replaces that of the cluster, so the service does not find the others by their short names");
        }
        values.into_iter().for_each(|value| app.parameter(parameter, Some(value)));
    }
    for host in service.member("extra_hosts").items() {
        let text = host.text().unwrap_or_default();
        match text.split_once('=').or(text.split_once(':')) {
            Some((_, "host-gateway")) => {
                host.report("has no effect: a task can run on any node; use NODE.node.drover.internal")
            }
            Some((name, address)) => app.parameter("add-host", Some(format!("{name}:{}", address.trim_matches(['[', ']'])))),
            None => host.refuse("must be NAME=ADDRESS"),
        }
    }
}

/// Gives an empty `egress` to the apps whose services have only internal networks, unless they have one. Returns the names of these services.
pub(crate) fn limit_internal(project: &Field<'_>, apps: &mut BTreeMap<String, Value>) -> BTreeSet<String> {
    // Release 0.2.0 has accepted any value.
    let is_true =
        |value: &Value| text_of(value).is_some_and(|text| ["true", "yes", "y", "on"].contains(&&*text.to_ascii_lowercase()));
    let is_internal = |name: &str| {
        let network = &project.value["networks"][name];
        is_true(&network["internal"]) && !network["external"].is_object() && !is_true(&network["external"])
    };
    let mut limited = BTreeSet::new();
    for (name, app) in apps.iter_mut().filter(|(_, app)| app["network"] == "cluster" && app["egress"].is_null()) {
        let service = &project.value["services"][name];
        let has_only_internal = match service["networks"].as_object().filter(|own| !own.is_empty()) {
            Some(own) => own.keys().all(|name| is_internal(name)),
            None => service["network_mode"].is_null() && is_internal("default"),
        };
        if has_only_internal {
            app["egress"] = json!([]);
            limited.insert(name.clone());
        }
    }
    limited
}

/// The ports on which the service says that it listens with TCP.
pub(crate) fn listening(service: &Field<'_>) -> Vec<u16> {
    let exposed = service.member("expose").texts().into_iter().filter_map(|port| port.trim_end_matches("/tcp").parse().ok());
    let published = service.member("ports").value.as_array().into_iter().flatten().filter(|port| port["protocol"] != "udp");
    let mut all: Vec<u16> =
        exposed.chain(published.filter_map(|port| port["target"].to_string().trim_matches('"').parse().ok())).collect();
    all.sort_unstable();
    all.dedup();
    all
}

fn ports(service: &Field<'_>, app: &mut App) {
    let at = service.member("ports");
    let has_order = service.at("deploy.update_config.order").is_set() || service.at("x-drover.upgradeStrategy").is_set();
    let items = at.items();
    if items.len() > PORTS_MAX {
        return at.refuse(format!("may have {PORTS_MAX} ports at most; use network_mode: host"));
    }
    let mut mappings: Vec<Value> = Vec::new();
    for mapping in items.iter().filter_map(mapping) {
        // One mapping has both protocols of a port of the node.
        let is_twin = |other: &&mut Value| ["containerPort", "hostPort"].iter().all(|port| other[port] == mapping[port]);
        match mappings.iter_mut().find(is_twin) {
            Some(twin) if twin["protocol"] != mapping["protocol"] => twin["protocol"] = "udp,tcp".into(),
            Some(_) => {}
            None => mappings.push(mapping),
        }
    }
    // Otherwise the old instance would keep the port until the new one is up.
    if mappings.iter().any(|mapping| mapping["hostPort"] != 0) && app.0["everyNode"].is_null() && !has_order {
        let instances = app.0["instances"].as_u64().unwrap_or(1).max(1);
        let share = app.0["upgradeStrategy"]["maximumOverCapacity"].as_f64().unwrap_or(1.0 / instances as f64);
        let minimum = ((1.0 - share) * 1e3).floor() / 1e3;
        app.set("upgradeStrategy", json!({"minimumHealthCapacity": number(minimum), "maximumOverCapacity": 0}));
    }
    app.set("container.portMappings", Some(mappings).filter(|all| !all.is_empty()));
}

fn mapping(port: &Field<'_>) -> Option<Value> {
    if !port.member("target").is_set() {
        port.refuse("must be [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL], or have a target");
    }
    let target = port.member("target").parsed("a port", |text| text.parse::<u16>().ok().filter(|port| *port > 0))?;
    let protocol = port.member("protocol").choice(&["tcp", "udp"]).unwrap_or("tcp");
    port.member("mode").choice(&["host", "ingress"]);
    match port.member("host_ip").parsed("an address", |text| text.parse::<IpAddr>().ok()) {
        Some(address) if address.is_loopback() => {
            port.report(format!("is not published, because it is only for {address}; use drover forward"));
            return None;
        }
        Some(address) if !address.is_unspecified() => {
            port.refuse("a port is published on all addresses of a node; remove the address")
        }
        _ => {}
    }
    let published = port.member("published").parsed("a port or a range", |text| match text.split_once('-') {
        Some((first, last)) => Some((first.parse::<u16>().and(last.parse::<u16>()).ok()?, true)),
        None => Some((if text.is_empty() { 0 } else { text.parse().ok()? }, false)),
    });
    let host_port = match published.unwrap_or_default() {
        (_, true) => {
            port.report("gets any free port of the node, also outside the range");
            0
        }
        (number, false) => number,
    };
    let mut mapping = App(json!({"containerPort": target, "hostPort": host_port, "protocol": protocol}));
    mapping.set("name", port.member("name").word().map(|name| segment(&name).replace(' ', "-")));
    Some(mapping.0)
}
