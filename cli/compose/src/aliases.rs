//! The further names and the fixed addresses of services. One that drover cannot give is refused where the project is seen to need it.

use crate::app::segment;
use crate::field::Field;
use crate::service::{Service, Services};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The limits of an app's `aliases`.
const ALIASES_MAX: usize = 16;
const LABEL_BYTES_MAX: usize = 63;

/// The keys that can tell a program where another one is.
const SETTINGS: [&str; 7] = ["environment", "command", "entrypoint", "healthcheck", "extra_hosts", "dns", "labels"];

/// Writes the `aliases` of all apps. All services find each, so the alias of a link must not mean another service elsewhere.
pub(crate) fn assign(services: &mut Services<'_>) {
    let (mut meanings, mut links) = (BTreeMap::<String, BTreeSet<String>>::new(), Vec::new());
    for (name, service) in services.iter_mut() {
        let mut define = |alias: &str, name: &str| meanings.entry(segment(alias)).or_default().insert(name.to_owned());
        define(name, name);
        let (networks, used) = (service.at.member("networks").members(), used_hosts(&service.at));
        let of_networks = networks.iter().flat_map(|(_, network)| network.member("aliases").items());
        for at in ["container_name", "hostname"].map(|key| service.at.member(key)).into_iter().chain(of_networks) {
            let Some(alias) = at.word().filter(|_| is_on_cluster_network(service)) else { continue };
            define(&alias, name);
            if !add(name, &alias, service) {
                at.report(format!(
                    "other services only find {ALIASES_MAX} further names, and none with a dot; let them use {name}"
                ));
            }
        }
        for at in service.at.member("links").items() {
            if let Some((target, alias)) = at.value.as_str().and_then(|text| text.split_once(':')).filter(|(a, b)| a != b) {
                define(alias, target);
                links.push((at, target, alias, used.contains(alias)));
            }
        }
    }
    for (at, target, alias, is_used) in links {
        let Some(service) = services.get_mut(target) else { continue };
        let cause = match meanings[&segment(alias)].len() {
            1 if is_on_cluster_network(service) && add(target, alias, service) => continue,
            1 => format!("a service has {ALIASES_MAX} further names, on the cluster network and without a dot"),
            _ => "the name also means another service".to_owned(),
        };
        note(&at, is_used, &format!("{cause}; use {target} in place of {alias}"));
    }
}

pub(crate) fn check_addresses(project: &Field<'_>) {
    let services = project.member("services").members();
    let mut of_all = hosts(&project.value["configs"]);
    of_all.extend(services.iter().flat_map(|(_, service)| used_hosts(service)));
    for (name, service) in &services {
        for (network, at) in service.member("networks").members() {
            let is_for_machines = matches!(project.value["networks"][network]["driver"].as_str(), Some("macvlan" | "ipvlan"));
            for at in ["ipv4_address", "ipv6_address"].map(|key| at.member(key)) {
                if let Some(address) = at.word() {
                    let remedy =
                        format!("drover assigns the addresses; use the name {name} or a published port in place of {address}");
                    note(&at, is_for_machines || of_all.contains(address.as_str()), &remedy);
                }
            }
        }
    }
}

fn is_on_cluster_network(service: &Service<'_>) -> bool {
    service.app.0["network"] == "cluster" && service.at.value["x-drover"].get("network").is_none_or(|own| own == "cluster")
}

/// Returns whether the service `name` has the alias now.
fn add(name: &str, alias: &str, service: &mut Service<'_>) -> bool {
    let (label, known) = (segment(alias), service.app.0["aliases"].as_array().map_or(&[][..], Vec::as_slice));
    if label == segment(name) || known.iter().any(|other| *other == label) {
        return true;
    }
    let is_plain = alias.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let fits = is_plain && (1..=LABEL_BYTES_MAX).contains(&label.len()) && known.len() < ALIASES_MAX;
    if fits {
        service.app.push("aliases", label.into());
    }
    fits
}

fn used_hosts<'a>(service: &Field<'a>) -> BTreeSet<&'a str> {
    SETTINGS.iter().flat_map(|key| hosts(&service.value[key])).collect()
}

fn note(at: &Field<'_>, is_needed: bool, remedy: &str) {
    match is_needed {
        true => at.refuse(format!("is not supported: {remedy}, and remove this")),
        false => at.report(format!("has no effect: {remedy}, also in files and in the defaults of images")),
    }
}

/// What can be a name or an address in the texts of a value. A colon is a separator, or a part of an address of IPv6.
fn hosts(value: &Value) -> BTreeSet<&str> {
    match value {
        Value::String(text) => {
            let words = text.split(|letter: char| !letter.is_alphanumeric() && !"._-:".contains(letter));
            words.flat_map(|word| word.split(':').chain(word.splitn(2, ':')).chain([word])).collect()
        }
        Value::Array(items) => items.iter().flat_map(hosts).collect(),
        Value::Object(members) => members.values().flat_map(hosts).collect(),
        _ => BTreeSet::new(),
    }
}
