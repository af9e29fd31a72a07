//! A volume is written by one instance. So services that write the same one become one app: the main one, with the others as its
//! `sidecars`, or as its `init` if they run once.

use crate::app::{App, segment};
use crate::merge::merge;
use crate::mounts::Mount;
use crate::service::{Service, Services, start_order};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Members that each program of an instance has for itself.
const OWN: [&str; 9] = ["image", "args", "user", "env", "cpus", "mem", "resourceLimits", "unit", "taskKillGracePeriodSeconds"];

/// Lists that only the app has.
const SHARED: [&str; 3] = ["files", "routes", "constraints"];

/// Where the main program sees the volumes that only the others use.
const OTHER_VOLUMES: &str = "/mnt/volumes";

/// Merges the services that share a volume. None of them waits for itself.
pub(crate) fn merge_writers(services: &mut Services<'_>) {
    let order = start_order(services);
    for group in groups(services) {
        let named = named_by_others(&group, services);
        let rank = |name: &&String| {
            let service = &services[*name];
            let is_first = !service.needs.keys().any(|need| group.contains(need) && !services[need].runs_once);
            (
                !service.runs_once,
                service.at.member("x-drover-main").is_true(),
                named.contains(*name),
                service.has_ports(),
                is_first,
                service.at.member("healthcheck").is_set(),
            )
        };
        let Some(name) = group.iter().rev().max_by_key(rank).filter(|name| !services[*name].runs_once) else { continue };
        let Some(mut main) = services.remove(name) else { continue };
        let hosts: Vec<&String> =
            group.iter().filter(|other| services.get(*other).is_none_or(|other| !other.runs_once)).collect();
        add_hosts(&mut main.app, &hosts);
        for (other, mut member) in
            order.iter().filter(|other| group.contains(*other)).filter_map(|other| services.remove_entry(other))
        {
            let joined = format!("shares a volume with {name}, so it runs in its instance");
            match (member.runs_once, named.contains(&other)) {
                (true, _) if let Some(need) = hosts.iter().find(|host| member.needs.contains_key(**host)) => member.at.refuse(format!(
                    "{joined}, before each start, and cannot wait for {need}; mount the volume with :ro, or remove that from depends_on"
                )),
                (true, _) => member.at.report(format!("{joined}, before each start")),
                (false, false) => {
                    member.at.report(format!("{joined}: it starts first, they share their ports, and only they know its name"))
                }
                (false, true) => member.at.refuse(format!("{joined}, where the services that use its name would not find it")),
            }
            add_hosts(&mut member.app, &hosts);
            join(&mut main, &other, member);
        }
        main.needs.retain(|need, _| !group.contains(need));
        for service in services.values_mut() {
            let count = service.needs.len();
            service.needs.retain(|need, _| !group.contains(need));
            service.needs.extend((service.needs.len() < count).then(|| (name.clone(), "service_started")));
        }
        services.insert(name.clone(), main);
    }
}

/// The sets of services that write a common volume. What runs once has no instance to keep a volume, so it joins a reader.
fn groups(services: &Services<'_>) -> Vec<BTreeSet<String>> {
    let mut users: BTreeMap<&str, Vec<(&String, bool)>> = BTreeMap::new();
    for (name, service) in services {
        for mount in service.mounts.iter().filter(|mount| !mount.is_anonymous) {
            users.entry(&mount.name).or_default().push((name, !mount.is_read_only));
        }
    }
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    for users in users.values() {
        let mut group: BTreeSet<String> = users.iter().filter(|(_, writes)| *writes).map(|(name, _)| (*name).clone()).collect();
        if group.iter().all(|name| services[name].runs_once) {
            group.extend(users.iter().map(|(name, _)| (*name).clone()).find(|name| !services[name].runs_once));
        }
        if group.len() > 1 {
            let overlapping: Vec<_> = groups.extract_if(.., |other| !other.is_disjoint(&group)).collect();
            group.extend(overlapping.into_iter().flatten());
            groups.push(group);
        }
    }
    groups
}

/// The members whose names are words in the variables or arguments of the other services.
fn named_by_others(group: &BTreeSet<String>, services: &Services<'_>) -> BTreeSet<String> {
    let apps = services.iter().filter(|(name, _)| !group.contains(*name)).map(|(_, service)| &service.app.0);
    let values = apps.flat_map(|app| {
        app["env"].as_object().into_iter().flat_map(|env| env.values()).chain(app["args"].as_array().into_iter().flatten())
    });
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && !"_-.".contains(letter);
    values
        .filter_map(Value::as_str)
        .flat_map(|text| text.split(is_separator))
        .filter_map(|word| group.get(word).cloned())
        .collect()
}

/// The programs of an instance find each other on loopback, also before it is ready.
fn add_hosts(app: &mut App, names: &[&String]) {
    names.iter().filter(|_| names.len() > 1).for_each(|name| app.parameter("add-host", Some(format!("{name}:127.0.0.1"))));
}

fn join<'a>(main: &mut Service<'a>, name: &str, Service { at, mut app, mounts, needs, runs_once }: Service<'a>) {
    let mut entry = App(json!({"name": segment(name), "inheritEnv": false, "volumes": []}));
    OWN.into_iter().for_each(|member| entry.set(member, app.remove(member)));
    if app.0["files"] != main.app.0["files"] {
        at.report("gets the secrets, configs and mounted files of the other services in its instance, and they get its own");
    }
    let mut container = App(app.remove("container"));
    let lists = SHARED.map(|list| (list, app.remove(list)));
    for (list, mut items) in lists.into_iter().chain([("container.portMappings", container.remove("portMappings"))]) {
        for item in items.as_array_mut().into_iter().flatten() {
            let present = list.split('.').fold(&main.app.0, |value, name| &value[name]);
            if !present.as_array().is_some_and(|present| present.contains(item)) {
                main.app.push(list, item.take());
            }
        }
    }
    entry.set(
        "container",
        Some(container.0).filter(|container| container.as_object().is_some_and(|members| !members.is_empty())),
    );
    if !main.app.0["container"]["portMappings"].is_null() {
        main.app.remove("portDefinitions");
    }
    for (member, value) in app.0.as_object().into_iter().flatten().filter(|(member, value)| main.app.0[member] != **value) {
        match member.as_str() {
            "id" | "portDefinitions" => {}
            "instances" if runs_once && value == 1 => {}
            "instances" | "everyNode" | "network" => {
                at.refuse(format!("must have the same {member} as the service whose volume it writes"))
            }
            _ => at.report(format!("only the main service of an instance has {member}")),
        }
    }
    for mut mount in mounts {
        if mount.is_anonymous {
            mount.name = format!("{}.{}", segment(name), mount.name);
        }
        let mut own = App(json!({"name": mount.name, "path": mount.path}));
        own.set("readOnly", mount.is_read_only.then_some(true));
        entry.push("volumes", own.0);
        match main.mounts.iter_mut().find(|known| known.name == mount.name) {
            Some(known) => known.is_written |= mount.is_written,
            None => main.mounts.push(Mount { path: format!("{OTHER_VOLUMES}/{}", mount.name), is_read_only: true, ..mount }),
        }
    }
    if !at.member("x-drover").members().is_empty() {
        merge(&mut entry.0, at.value["x-drover"].clone(), "");
    }
    main.needs.extend(needs);
    if app.0["instances"] != 0 || !runs_once {
        main.app.push(if runs_once { "init" } else { "sidecars" }, entry.0);
    }
}
