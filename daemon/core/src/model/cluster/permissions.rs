//! What a node allows its tasks beyond the defaults of the sandbox. The node's configuration lists it. The agent
//! reports it and enforces it whatever the masters assign, and placement treats it as a constraint.
//!
//! A [`Privilege`] gives a task the rights of an account of the node or access beyond its unit.
//! [`crate::model::tasks::sandbox::privileges`] returns those that a task needs.

use crate::model::ids::Role;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// In [`Permissions::users`]: all accounts of the node, including root.
pub const ANY_USER: &str = "*";

/// In [`Permissions::writable`]: all paths of the node. In [`Permissions::credentials`]: also all apps and jobs.
pub const EVERYTHING: &str = "/";

/// What a node allows its tasks. Empty by default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Permissions {
    /// Accounts that tasks may use in addition to a dynamic user; [`ANY_USER`] allows all.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub users: BTreeSet<String>,
    /// Capabilities that tasks may have, out of those with effects beyond the task (`CAP_NET_ADMIN`).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub capabilities: BTreeSet<String>,
    /// Directories that a task may write with the rights of an account of the node, or that are otherwise hidden from
    /// tasks. A directory does not include its subdirectories, because a task could replace one by a link to `/etc`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub writable: BTreeSet<String>,
    /// Files and directory trees that tasks may read as credentials.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub credentials: PathsByScope,
    /// Files and directory trees that containers may read as volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: PathsByScope,
    /// Files and directory trees that containers may read and write as volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub writable_volumes: PathsByScope,
    /// The apps, groups and jobs whose containers may be privileged.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub privileged: BTreeSet<String>,
    /// The apps, groups and jobs that may boot a system.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub systems: BTreeSet<String>,
    /// The apps, groups and jobs that may have a device, by its name. A device that is not listed is for all.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub devices: BTreeMap<String, BTreeSet<String>>,
    /// Directories that all tasks of frameworks with a role may write. Only the agent has them: frameworks place their tasks themselves.
    #[serde(skip)]
    pub shared: BTreeMap<Role, BTreeSet<String>>,
}

/// Paths of a node, by the id of the app or group, or the name of the job, that may use them.
pub type PathsByScope = BTreeMap<String, BTreeSet<String>>;

/// Something that a task needs and its node must allow.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Privilege {
    /// Run as this account.
    User(String),
    /// Have this capability.
    Capability(String),
    /// Write this directory.
    Writable(String),
    /// Read this file as a credential.
    Credential {
        /// Path of the file.
        path: String,
        /// The [scope](crate::model::tasks::template::Template::scope) of the app or job.
        #[serde(rename = "owner")]
        workload: String,
    },
    /// Have this file or directory as a volume of a container.
    Volume {
        /// Its path on the node.
        path: String,
        /// Whether the container may write it.
        #[serde(rename = "writable")]
        is_writable: bool,
        /// The name of the app or job.
        #[serde(rename = "owner")]
        workload: String,
    },
    /// Have a device.
    Device {
        /// Its name.
        name: String,
        /// The name of the app or job.
        #[serde(rename = "owner")]
        workload: String,
    },
    /// Run in a privileged container.
    Container {
        /// The name of the app or job.
        #[serde(rename = "owner")]
        workload: String,
    },
    /// Boot a system, which reaches more of the kernel than another container.
    System {
        /// The name of the app or job.
        #[serde(rename = "owner")]
        workload: String,
    },
}

impl Permissions {
    /// Allows everything, for a machine on which only its own administrator defines tasks.
    pub fn all(capabilities: impl IntoIterator<Item = &'static str>) -> Self {
        let only = |text: &str| std::iter::once(text.to_owned()).collect::<BTreeSet<_>>();
        let everything = || std::iter::once((EVERYTHING.to_owned(), only(EVERYTHING))).collect::<BTreeMap<_, _>>();
        Self {
            users: only(ANY_USER),
            capabilities: capabilities.into_iter().map(str::to_owned).collect(),
            writable: only(EVERYTHING),
            credentials: everything(),
            volumes: PathsByScope::new(),
            writable_volumes: everything(),
            privileged: only(EVERYTHING),
            systems: only(EVERYTHING),
            devices: BTreeMap::new(),
            shared: BTreeMap::new(),
        }
    }

    /// The directories that are shared with a role, or with one that contains it.
    pub fn shared_with(&self, role: &Role) -> BTreeSet<&str> {
        let own = self.shared.iter().filter(|(granted, _)| role.is_within(granted));
        own.flat_map(|(_, paths)| paths).map(String::as_str).collect()
    }

    /// Whether a task may have the privilege.
    pub fn grant(&self, privilege: &Privilege) -> bool {
        match privilege {
            Privilege::User(user) => self.users.contains(ANY_USER) || self.users.contains(user),
            Privilege::Capability(name) => self.capabilities.contains(name),
            Privilege::Writable(path) => self.writable.contains(EVERYTHING) || self.writable.contains(path),
            Privilege::Credential { .. } | Privilege::Volume { .. } => self.granted_tree(privilege).is_some(),
            Privilege::Device { name, workload } => {
                self.devices.get(name).is_none_or(|scopes| scopes.iter().any(|scope| is_within(workload, scope)))
            }
            Privilege::Container { workload } => self.privileged.iter().any(|scope| is_within(workload, scope)),
            Privilege::System { workload } => self.systems.iter().any(|scope| is_within(workload, scope)),
        }
    }

    /// The largest listed tree that has the path of a credential or a volume; `None`: the privilege is not granted, or is another.
    pub fn granted_tree(&self, privilege: &Privilege) -> Option<&str> {
        let (lists, path, workload): (&[&PathsByScope], _, _) = match privilege {
            Privilege::Credential { path, workload } => (&[&self.credentials], path, workload),
            Privilege::Volume { path, is_writable: true, workload } => (&[&self.writable_volumes], path, workload),
            Privilege::Volume { path, workload, .. } => (&[&self.volumes, &self.writable_volumes], path, workload),
            _ => return None,
        };
        let own = lists.iter().copied().flatten().filter(|(scope, _)| is_within(workload, scope));
        own.flat_map(|(_, trees)| trees).map(String::as_str).filter(|tree| is_within(path, tree)).min_by_key(|tree| tree.len())
    }
}

impl Privilege {
    /// The key in `[agent.tasks]` that allows it; for a device, the table in `[agent]`.
    pub fn key(&self) -> &'static str {
        match self {
            Self::User(_) => "users",
            Self::Capability(_) => "capabilities",
            Self::Writable(_) => "writable",
            Self::Credential { .. } => "credentials",
            Self::Volume { is_writable: false, .. } => "volumes",
            Self::Volume { is_writable: true, .. } => "writable_volumes",
            Self::Container { .. } => "privileged",
            Self::System { .. } => "systems",
            Self::Device { .. } => "devices",
        }
    }
}

/// Whether `path` is `above` or below it. Both are absolute and normalised.
pub fn is_within(path: &str, above: &str) -> bool {
    above == EVERYTHING || path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether one of two paths [is within](is_within) the other.
pub fn overlaps(path: &str, other: &str) -> bool {
    is_within(path, other) || is_within(other, path)
}

/// Formats the message that a node does not allow it.
impl std::fmt::Display for Privilege {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::User(user) => write!(f, "tasks may not run as {user} on this node")?,
            Self::Capability(name) => write!(f, "tasks may not have {name} on this node")?,
            Self::Writable(path) => write!(f, "tasks may not write {path} on this node")?,
            Self::Credential { path, workload } => {
                write!(f, "tasks of {workload} may not have {path} as a credential on this node")?;
            }
            Self::Volume { path, is_writable, workload } => {
                let verb = if *is_writable { "write" } else { "read" };
                write!(f, "containers of {workload} may not {verb} {path} on this node")?;
            }
            Self::Device { name, workload } => {
                let key = format!("`for` of [agent.devices.{name}]");
                return write!(f, "tasks of {workload} may not have the device {name} on this node ({key} in its drover.toml)");
            }
            Self::Container { workload } => write!(f, "containers of {workload} may not be privileged on this node")?,
            Self::System { workload } => write!(f, "{workload} may not boot a system on this node")?,
        }
        write!(f, " ([agent.tasks] {} in its drover.toml)", self.key())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_only_grants_the_listed_privileges() {
        let user = |name: &str| Privilege::User(name.into());
        let writable = |path: &str| Privilege::Writable(path.into());
        let capability = |name: &str| Privilege::Capability(name.into());
        let credential = |workload: &str, path: &str| Privilege::Credential { path: path.into(), workload: workload.into() };
        let some = Permissions {
            users: ["backup".into()].into(),
            capabilities: ["CAP_NET_ADMIN".into()].into(),
            writable: ["/srv/backup".into()].into(),
            credentials: [
                ("/shop".into(), ["/run/secrets/shop".into()].into()),
                ("backup".into(), ["/etc/backup.key".into()].into()),
            ]
            .into(),
            volumes: [("/shop".into(), ["/etc/ssl".into()].into())].into(),
            writable_volumes: [("/shop".into(), ["/srv/shop".into()].into())].into(),
            privileged: ["/infra".into()].into(),
            systems: ["/git".into()].into(),
            devices: [("gpus".into(), ["/ml".into()].into())].into(),
            shared: BTreeMap::new(),
        };
        let volume = |workload: &str, path: &str, is_writable| Privilege::Volume {
            path: path.into(),
            is_writable,
            workload: workload.into(),
        };
        let container = |workload: &str| Privilege::Container { workload: workload.into() };
        let all = Permissions::all(["CAP_KILL"]);
        for (privilege, by_some, by_all) in [
            (user("backup"), true, true),
            (user("root"), false, true),
            (user("0"), false, true),
            (capability("CAP_NET_ADMIN"), true, false),
            (capability("CAP_KILL"), false, true),
            (writable("/srv/backup"), true, true),
            (writable("/srv/backup/daily"), false, true),
            (writable("/srv"), false, true),
            (credential("/shop/web", "/run/secrets/shop/db"), true, true),
            (credential("/shop", "/run/secrets/shop"), true, true),
            (credential("/shop/web", "/run/secrets/shopping"), false, true),
            (credential("/shop/web", "/run/secrets"), false, true),
            (credential("/shopping/web", "/run/secrets/shop/db"), false, true),
            (credential("/shop/web", "/etc/backup.key"), false, true),
            (credential("backup", "/etc/backup.key"), true, true),
            (credential("backup2", "/etc/backup.key"), false, true),
            (credential("shop", "/run/secrets/shop/db"), false, true),
            (volume("/shop/web", "/etc/ssl/certs", false), true, true),
            (volume("/shop/web", "/etc/ssl/certs", true), false, true),
            (volume("/shop/web", "/srv/shop", false), true, true),
            (volume("/shop/web", "/srv/shop/a", true), true, true),
            (volume("/blog", "/srv/shop", false), false, true),
            (container("/infra/vpn"), true, true),
            (container("/shop/web"), false, true),
        ] {
            assert!(!Permissions::default().grant(&privilege), "{privilege:?}");
            assert_eq!((some.grant(&privilege), all.grant(&privilege)), (by_some, by_all), "{privilege:?}");
        }
        for (name, workload, expect) in [("gpus", "/ml/train", true), ("gpus", "/shop", false), ("fuse", "/shop", true)] {
            assert_eq!(
                some.grant(&Privilege::Device { name: name.into(), workload: workload.into() }),
                expect,
                "{name} {workload}"
            );
        }
        assert_eq!(user("root").to_string(), "tasks may not run as root on this node ([agent.tasks] users in its drover.toml)");
        assert_eq!(
            credential("/blog", "/run/secrets/shop/db").to_string(),
            "tasks of /blog may not have /run/secrets/shop/db as a credential on this node ([agent.tasks] credentials in its drover.toml)"
        );
    }
}
