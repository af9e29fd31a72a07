//! Determines the privileges that a task needs from its node: an account, capabilities with effects beyond the task,
//! access to paths that only the sandbox protects from such a task, and credentials.

use super::capabilities::{CAPABILITIES_KEPT, capabilities, is_capability_of_its_own};
use super::paths::{SERVICES, plain};
use super::property::{credentials, look_up};
use super::value::{PropertyValue, parse_bool};
use crate::model::cluster::permissions::Privilege;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Protections that keep root and other privileged tasks from writing, with the path that each protects. Unprivileged
/// tasks may turn them off, because file permissions still stop a dynamic user.
const PROTECTIONS: &[(&str, &str)] = &[
    // Contains the disks.
    ("PrivateDevices", "/dev"),
    ("ProtectControlGroups", "/sys/fs/cgroup"),
    // With only ProtectSystem=strict, home directories are writable. Root's contains the SSH keys that the machine
    // trusts.
    ("ProtectHome", "/home"),
    ("ProtectKernelLogs", "/dev"),
    // `core_pattern` names a program that the kernel runs as root.
    ("ProtectKernelTunables", "/proc/sys"),
    ("ProtectSystem", "/"),
    // A set-user-id program that the task leaves behind would give root to any user who runs it.
    ("RestrictSUIDSGID", "/"),
];

/// Returns the privileges that a task needs. `workload` is the name of its app or job
/// ([`Template::scope`](crate::model::tasks::template::Template::scope)). Most tasks need none.
pub fn privileges(workload: &str, user: Option<&str>, properties: &BTreeMap<String, String>) -> Vec<Privilege> {
    let credential = |(_, path)| Privilege::Credential { path, workload: workload.to_owned() };
    let credentials: BTreeSet<Privilege> = credentials(properties).into_iter().map(credential).collect();
    besides_credentials(user, properties).into_iter().chain(credentials).collect_vec()
}

fn besides_credentials(user: Option<&str>, properties: &BTreeMap<String, String>) -> Vec<Privilege> {
    let held =
        |name: &str| match properties.get(name).and_then(|text| look_up(name, text).ok()).as_ref().map(|found| &found.1[..]) {
            Some([(_, PropertyValue::U64(mask))]) => *mask,
            _ => 0,
        };
    // For a dynamic user the bounding set grants nothing; root gets all capabilities in it.
    let of_account = if user.is_some() { held("CapabilityBoundingSet") & !mask_of(CAPABILITIES_KEPT) } else { 0 };
    let held = held("AmbientCapabilities") | of_account;
    let mut needed: BTreeSet<Privilege> = user.map(|user| Privilege::User(user.to_owned())).into_iter().collect();
    needed.extend(
        capabilities()
            .filter(|(name, bit)| held & (1 << bit) != 0 && !is_capability_of_its_own(name))
            .map(|(name, _)| Privilege::Capability(name.to_owned())),
    );
    let paths = properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace()).map(plain);
    if needed.is_empty() {
        return paths.filter(|path| SERVICES.contains(&path.as_str())).map(Privilege::Writable).collect_vec();
    }
    let is_off = |(name, _): &&(&str, &str)| {
        properties.get(*name).is_some_and(|text| match *name {
            "ProtectSystem" => text.trim() != "strict",
            _ => parse_bool(text.trim()) == Some(false),
        })
    };
    needed.extend(PROTECTIONS.iter().filter(is_off).map(|(_, path)| Privilege::Writable((*path).to_owned())));
    needed.extend(paths.map(Privilege::Writable));
    needed.into_iter().collect_vec()
}

fn mask_of(names: &str) -> u64 {
    capabilities()
        .filter(|(name, _)| names.split_whitespace().any(|other| other == *name))
        .fold(0, |mask, (_, bit)| mask | (1 << bit))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed(user: Option<&str>, pairs: &[(&str, &str)]) -> Vec<String> {
        let properties = pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        let name = |privilege| match privilege {
            Privilege::User(name) | Privilege::Capability(name) | Privilege::Writable(name) => name,
            Privilege::Credential { path, workload } => format!("{path} of {workload}"),
            other => unreachable!("no property needs {other:?}"),
        };
        privileges("/web", user, &properties).into_iter().map(name).collect()
    }

    #[test]
    fn a_dynamic_user_needs_no_privileges_for_its_own_files() {
        for own in [
            ("AmbientCapabilities", "CAP_NET_BIND_SERVICE CAP_IPC_LOCK"),
            ("CapabilityBoundingSet", "CAP_NET_ADMIN"),
            ("ReadWritePaths", "/srv /"),
            ("PrivateDevices", "no"),
            ("ProtectKernelTunables", "no"),
        ] {
            assert_eq!(needed(None, &[own]), [""; 0], "{own:?}");
        }
    }

    #[test]
    fn access_beyond_the_task_needs_privileges() {
        for (user, properties, expect) in [
            (Some("root"), &[][..], &["root"][..]),
            (Some("root"), &[("CapabilityBoundingSet", "CAP_KILL CAP_NET_ADMIN")], &["root", "CAP_NET_ADMIN"]),
            (Some("root"), &[("ProtectSystem", "strict"), ("ProtectHome", "read-only"), ("PrivateDevices", "yes")], &["root"]),
            (
                Some("root"),
                &[("ProtectSystem", "full"), ("ProtectHome", "off"), ("PrivateDevices", "0")],
                &["root", "/", "/dev", "/home"],
            ),
            (Some("backup"), &[("ReadWritePaths", "-/srv//backup/ +/srv/b")], &["backup", "/srv/b", "/srv/backup"]),
            (None, &[("AmbientCapabilities", "CAP_DAC_OVERRIDE"), ("ReadWritePaths", "/etc")], &["CAP_DAC_OVERRIDE", "/etc"]),
            (None, &[("ReadWritePaths", "/srv -/run/dbus")], &["/run/dbus"]),
            (
                None,
                &[
                    ("LoadCredential", "a:/s/1 b:/s/2 c:/s/1"),
                    ("LoadCredentialEncrypted", "d:/s/3"),
                    ("ReadWritePaths", "/srv"),
                ],
                &["/s/1 of /web", "/s/2 of /web", "/s/3 of /web"],
            ),
            (None, &[("AmbientCapabilities", "CAP_SETUID"), ("ProtectKernelTunables", "no")], &["CAP_SETUID", "/proc/sys"]),
        ] {
            assert_eq!(needed(user, properties), expect, "{user:?} {properties:?}");
        }
        let without_one = needed(None, &[("AmbientCapabilities", "~CAP_KILL")]);
        assert!(without_one.contains(&"CAP_CHOWN".to_owned()) && !without_one.contains(&"CAP_KILL".to_owned()));
    }
}
