//! The absolute paths that services mount. They are paths of the node, which it must grant. Most only have the app's own data, and with
//! `--paths-as-volumes` these become volumes. Paths that lie in each other have one fate and one volume, so that no service loses sight of
//! what another writes.

use crate::field::Field;
use crate::names::{is_system_path, within};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// What a path becomes with the option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The volume for this path, which may be above it. `has_parts`: services mount different parts of it.
    Volume { root: PathBuf, has_parts: bool },
    /// No service writes it, so it is only of use with what the client's machine has there.
    Read,
    /// It stays a path of the node, for this reason.
    Stays(&'static str),
}

/// A mount of an absolute path.
struct Use<'a> {
    name: &'a str,
    service: &'a Value,
    path: PathBuf,
    writes: bool,
    obstacle: Option<&'static str>,
}

/// The fate of each absolute path outside the project's `directory`.
pub(crate) fn fates(project: &Field<'_>, directory: &Path) -> BTreeMap<PathBuf, Fate> {
    let mut uses = Vec::new();
    for (name, service) in project.member("services").members() {
        for at in service.member("volumes").items() {
            let Some(path) = source_of(&at, project).map(|source| within(directory, &source)) else { continue };
            if path.is_absolute() && path.parent().is_some() {
                let (writes, obstacle) = (!at.member("read_only").is_true(), obstacle(service.value, at.value, &path));
                uses.push(Use { name, service: service.value, path, writes, obstacle });
            }
        }
    }
    let paths: BTreeSet<&Path> = uses.iter().map(|one| one.path.as_path()).collect();
    let mut groups: BTreeMap<&Path, Vec<&Use<'_>>> = BTreeMap::new();
    for one in &uses {
        groups
            .entry(one.path.ancestors().filter(|above| paths.contains(above)).last().unwrap_or(&one.path))
            .or_default()
            .push(one);
    }
    let of_group = |(root, group): (&Path, Vec<&Use<'_>>)| {
        let services: BTreeSet<&str> = group.iter().map(|one| one.name).collect();
        let paths: BTreeSet<&PathBuf> = group.iter().map(|one| &one.path).collect();
        let constraints =
            group.iter().map(|one| &one.service["deploy"]["placement"]["constraints"]).filter(|all| !all.is_null());
        let fate = match group.iter().find_map(|one| one.obstacle) {
            Some(why) => Fate::Stays(why),
            None if !group.iter().any(|one| one.writes) => Fate::Read,
            None if constraints.map(Value::to_string).collect::<BTreeSet<_>>().len() > 1 => {
                Fate::Stays("its services have different constraints")
            }
            None if services.len() < group.len() => Fate::Stays("a service mounts it twice, or also a path in it"),
            None => Fate::Volume { root: root.to_owned(), has_parts: paths.len() > 1 },
        };
        paths.into_iter().map(|path| (path.clone(), fate.clone())).collect::<Vec<_>>()
    };
    groups.into_iter().flat_map(of_group).collect()
}

/// The lines of a node's `drover.toml` that grant the paths which these apps of a group mount.
pub(crate) fn grant<'a>(group: &str, apps: impl Iterator<Item = &'a Value>) -> Vec<String> {
    let mut paths: BTreeMap<&str, bool> = BTreeMap::new();
    for volume in apps.filter_map(|app| app["container"]["volumes"].as_array()).flatten() {
        if let Some(path) = volume["hostPath"].as_str().filter(|path| path.starts_with('/')) {
            *paths.entry(path).or_default() |= volume["mode"] == "RW";
        }
    }
    let line = |(key, is_written): (&str, bool)| {
        let listed = paths.iter().filter(|(_, writes)| **writes == is_written).map(|(path, _)| Value::from(*path).to_string());
        Some(listed.collect::<Vec<_>>().join(", "))
            .filter(|all| !all.is_empty())
            .map(|all| format!("{key}.\"{group}\" = [{all}]"))
    };
    [("volumes", false), ("writable_volumes", true)].into_iter().filter_map(line).collect()
}

/// The path of a bind mount, or of a volume that is one.
fn source_of(at: &Field<'_>, project: &Field<'_>) -> Option<PathBuf> {
    let source = at.value["source"].as_str()?;
    let options = &project.value["volumes"][source]["driver_opts"];
    let path = match at.value["type"].as_str()? {
        "bind" => source,
        _ if options["o"].as_str()?.split(',').any(|flag| flag == "bind") => options["device"].as_str()?,
        _ => return None,
    };
    Some(Path::new(path).join(at.value["volume"]["subpath"].as_str().unwrap_or_default()))
}

fn obstacle(service: &Value, mount: &Value, path: &Path) -> Option<&'static str> {
    let labels = [&service["labels"], &service["x-drover"]["labels"]];
    let mut shared =
        labels.into_iter().filter_map(|labels| labels["DROVER_SHARED_PATHS"].as_str()).flat_map(str::split_whitespace);
    let is_special = path.metadata().is_ok_and(|found| !found.is_dir() && !found.is_file());
    let has_mounts = mount["bind"]["propagation"].as_str().is_some_and(|mode| !mode.ends_with("private"));
    let obstacles = [
        (is_system_path(path) || is_special, "it belongs to the system, or lies in such a mount"),
        (shared.any(|above| path.starts_with(above)), "DROVER_SHARED_PATHS lists it"),
        (service["deploy"]["mode"] == "global", "a global service mounts it"),
        (has_mounts, "it passes mounts on"),
    ];
    obstacles.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
}
