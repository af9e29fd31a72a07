//! Gives each volume an owner among the services that mount it. One that several tasks mount is `shared`, which keeps them on one node.

use crate::app::{App, segment};
use crate::mounts::Mount;
use crate::names::name_of;
use crate::service::{Service, Services};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Where a service has the volumes that its program does not use.
const UNUSED: &str = "/.volumes";

/// Writes the `volumes` of all apps. Returns the names of those that are not anonymous.
pub(crate) fn assign(services: &mut Services<'_>) -> Vec<String> {
    tie_users_of_paths(services);
    let mut users: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (name, service) in services.iter() {
        let is_chosen = [service.at.member("x-drover-main").is_true(), service.at.at("x-drover.backup").is_set()];
        for mount in service.mounts.iter().filter(|mount| !mount.is_anonymous) {
            let rank = (!service.runs_once, !mount.is_read_only, is_chosen, service.has_ports());
            users.entry(mount.name.clone()).or_default().push((Reverse(rank), name.clone()));
        }
    }
    users.values_mut().for_each(|users| users.sort());
    for (name, service) in services {
        let mut seen = BTreeSet::new();
        for Mount { name: volume, path, sub_path, is_read_only, is_anonymous, omits_image, at } in &service.mounts {
            if !seen.insert(volume) {
                at.refuse(format!("a task mounts a volume once; use another one than {volume} for this path"));
            } else if *is_anonymous && service.runs_once {
                at.report("what is written here is lost, because the service runs once; give the volume a name");
                continue;
            } else if service.app.0["everyNode"] == true {
                at.refuse("a global service cannot have volumes; use a path of the nodes");
            }
            let mut entry = App(json!({"name": volume, "path": path}));
            if let Some([(_, owner), others @ ..]) = users.get(volume).filter(|_| !is_anonymous).map(Vec::as_slice) {
                let has_replicas = service.app.0["instances"].as_u64() > Some(1);
                if has_replicas {
                    at.report("all replicas share this, and so one node; x-drover.volumes gives each a volume of its own");
                }
                entry.set("of", (owner != name).then(|| segment(owner)));
                entry.set("shared", (!others.is_empty() || has_replicas || service.runs_once).then_some(true));
            }
            entry.set("subPath", sub_path.clone());
            entry.set("nocopy", (*omits_image && sub_path.is_none()).then_some(true));
            entry.set("readOnly", is_read_only.then_some(true));
            service.app.push("volumes", entry.0);
        }
    }
    users.into_keys().collect()
}

/// Services that mount a path of the node, which one of them writes, share an empty volume.
fn tie_users_of_paths(services: &mut Services<'_>) {
    // For each path its services, and whether they write it.
    let mut users: BTreeMap<PathBuf, BTreeMap<String, bool>> = BTreeMap::new();
    for (name, service) in services.iter() {
        for (path, writes) in local_paths(service) {
            *users.entry(path.into()).or_default().entry(name.clone()).or_default() |= writes;
        }
    }
    let written: BTreeSet<&PathBuf> =
        users.iter().filter(|(_, all)| all.values().any(|writes| *writes)).map(|(path, _)| path).collect();
    let mut ties: BTreeMap<String, BTreeMap<String, bool>> = BTreeMap::new();
    for (path, inner) in &users {
        let around = path.ancestors().filter_map(|outer| users.get_key_value(outer));
        if let Some((outer, of_outer)) = around.filter(|(outer, _)| written.contains(outer) || written.contains(path)).last() {
            // Backups know such a volume by this name and its path: `VolumeRequest::is_for_placement`.
            let name = name_of(&outer.to_string_lossy()).replacen("dir", "at", 1);
            let tie = ties.entry(name).or_insert_with(|| of_outer.clone());
            inner.iter().for_each(|(name, writes)| *tie.entry(name.clone()).or_default() |= writes);
        }
    }
    for (volume, tie) in ties {
        // Services with different constraints are meant for different nodes.
        let constraints = tie.keys().map(|name| &services[name].app.0["constraints"]).filter(|all| !all.is_null());
        let is_apart = constraints.map(Value::to_string).collect::<BTreeSet<_>>().len() > 1;
        for (name, writes) in &tie {
            let Some(service) = services.get_mut(name).filter(|service| tie.len() > 1 || service.runs_once) else { continue };
            let (at, path) = (service.at.member("volumes"), format!("{UNUSED}/{volume}"));
            if is_apart {
                at.report(
                    "shares a path of the node with a service that has other constraints, so they can get different nodes",
                );
            } else {
                let (name, is_read_only) = (volume.clone(), !writes);
                service.mounts.push(Mount {
                    name,
                    path,
                    sub_path: None,
                    is_read_only,
                    is_anonymous: false,
                    omits_image: false,
                    at,
                });
            }
        }
    }
}

/// The paths of the node with data that only this node has, and whether the service writes them.
fn local_paths<'a>(service: &'a Service<'_>) -> impl Iterator<Item = (&'a Path, bool)> {
    let app = &service.app.0;
    let labels = [&app["labels"], &service.at.value["x-drover"]["labels"]];
    let listed = labels.into_iter().filter_map(|labels| labels["DROVER_SHARED_PATHS"].as_str()).flat_map(str::split_whitespace);
    let everywhere: Vec<&str> = listed.chain(["/dev", "/proc", "/sys"]).collect();
    let volumes = app["container"]["volumes"].as_array().filter(|_| app["everyNode"] != true).into_iter().flatten();
    let paths = volumes.filter_map(|volume| Some((Path::new(volume["hostPath"].as_str()?), volume["mode"] == "RW")));
    paths.filter(move |(path, _)| !everywhere.iter().any(|other| path.starts_with(other)))
}

/// A volume that the cluster has for the first instance of an app.
#[derive(Debug, Clone, Copy)]
pub struct Stored<'a> {
    /// The id of the app.
    pub app: &'a str,
    /// The name of the volume.
    pub name: &'a str,
    /// Whether the current definition of the app lacks it.
    pub is_orphaned: bool,
}

/// Leaves each volume with the app that has its data, whichever owner the translation has chosen. `apps`: those of the project, by their ids.
/// `is_named`: whether a name is in [`Translation::volumes`](crate::Translation::volumes).
///
/// 0.1.0 made one app of services that wrote the same volume. That app also has their other volumes, the anonymous ones as `SERVICE.NAME`.
pub fn keep_volumes(apps: &mut BTreeMap<&str, &mut Value>, is_named: &dyn Fn(&str) -> bool, stored: &[Stored<'_>]) {
    let service_of = |app: &str| app.rsplit('/').next().unwrap_or_default().to_owned();
    let is_own = |entry: &Value, name: &str| entry["name"] == name && entry["of"].is_null();
    // For each volume by its owner and its name in the translation, the one that has its data.
    let mut kept: BTreeMap<(String, String), Stored<'_>> = BTreeMap::new();
    let mut by_name: BTreeMap<&str, Vec<Stored<'_>>> = BTreeMap::new();
    stored.iter().for_each(|volume| by_name.entry(volume.name).or_default().push(*volume));
    for (id, app) in apps.iter() {
        for name in entries(app).filter(|entry| entry["of"].is_null()).filter_map(|entry| entry["name"].as_str()) {
            let own = by_name.get(name).into_iter().flatten().find(|volume| volume.app == *id);
            let former = if is_named(name) { name.to_owned() } else { format!("{}.{name}", service_of(id)) };
            let is_left =
                |volume: &&Stored<'_>| apps.get(volume.app).is_some_and(|app| !entries(app).any(|it| is_own(it, &former)));
            let left = by_name.get(former.as_str()).into_iter().flatten().filter(is_left);
            let (orphaned, used): (Vec<Stored<'_>>, Vec<Stored<'_>>) = left.partition(|volume| volume.is_orphaned);
            match (own, used.as_slice(), orphaned.as_slice()) {
                (None | Some(Stored { is_orphaned: true, .. }), [holder], _) | (None, [], [holder]) => {
                    kept.insert((service_of(id), name.to_owned()), *holder);
                }
                _ => {}
            }
        }
    }
    for (id, app) in apps.iter_mut() {
        for entry in app.get_mut("volumes").and_then(Value::as_array_mut).into_iter().flatten() {
            let key = (service_of(entry["of"].as_str().unwrap_or(id)), entry["name"].as_str().unwrap_or_default().to_owned());
            let Some((holder, entry)) = kept.get(&key).zip(entry.as_object_mut()) else { continue };
            entry.remove("of");
            entry.extend([("name".into(), holder.name.into()), ("shared".into(), true.into())]);
            entry.extend((holder.app != *id).then(|| ("of".into(), service_of(holder.app).into())));
        }
    }
    // Otherwise the volume would be orphaned, and in no backup.
    for Stored { app, name, .. } in kept.into_values() {
        let Some(app) = apps.get_mut(app).filter(|app| !entries(app).any(|entry| is_own(entry, name))) else { continue };
        let entry = json!({"name": name, "path": format!("{UNUSED}/{name}"), "shared": true, "readOnly": true});
        app["volumes"] = entries(app).cloned().chain([entry]).collect();
    }
}

fn entries(app: &Value) -> impl Iterator<Item = &Value> {
    app["volumes"].as_array().into_iter().flatten()
}
