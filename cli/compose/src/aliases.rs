//! Fixed addresses and the aliases of links. drover gives a service neither, so they are refused where the project is seen to need them.

use crate::field::Field;
use serde_json::Value;
use std::collections::BTreeSet;

/// The keys that can tell a program where another one is.
const SETTINGS: [&str; 7] = ["environment", "command", "entrypoint", "healthcheck", "extra_hosts", "dns", "labels"];

pub(crate) fn check(project: &Field<'_>) {
    let services = project.member("services").members();
    let mut of_all = hosts(&project.value["configs"]);
    for (_, service) in &services {
        let own: BTreeSet<&str> = SETTINGS.iter().flat_map(|key| hosts(&service.value[key])).collect();
        for link in service.member("links").items() {
            if let Some((name, alias)) =
                link.value.as_str().and_then(|text| text.split_once(':')).filter(|(name, alias)| name != alias)
            {
                note(
                    &link,
                    own.contains(alias),
                    &format!("a service has the same names for all others; use {name} in place of {alias}"),
                );
            }
        }
        of_all.extend(own);
    }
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
