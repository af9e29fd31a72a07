//! What lets a task open connections that no [`Egress`](crate::model::cluster::network::Egress) limits.

use crate::model::cluster::permissions::{Privilege, overlaps};
use crate::model::tasks::container::Network;
use crate::model::tasks::sandbox::{SERVICES, in_run};
use crate::model::tasks::task_options::OneOffKind;
use crate::model::tasks::template::Template;
use std::fmt;

/// The first makes links into the node's network. With the second, a task enters the node's other processes.
const CAPABILITIES: [&str; 2] = ["CAP_NET_ADMIN", "CAP_SETUID"];

/// Whoever writes these controls the node's disks, its kernel or its processes.
const OF_KERNEL: [&str; 3] = ["/dev", "/proc/sys", "/sys/fs/cgroup"];

/// Why the connections of a task cannot be limited.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WayOut {
    /// It is in the network of its node.
    NodeNetwork,
    /// It is on a bridge of its node.
    Bridge,
    /// It is a privileged container, or has one beside it.
    Privileged,
    /// It has this capability.
    Capability(String),
    /// With this path of its node, it can have the node act for it.
    Path(String),
}

impl Template<'_> {
    /// Whether it has no network to limit: it has only loopback, runs in the instance of an app, or runs no program.
    pub fn opens_no_connections(&self) -> bool {
        let has_only_loopback = self.container_options().is_some_and(|options| options.network == Network::None);
        (has_only_loopback && self.options.network.is_none())
            || self.options.app_of_service().is_some()
            || self.options.one_off == Some(OneOffKind::Prefetch)
    }

    /// Its ways out. `privileges` are [its own](Self::privileges).
    pub fn ways_out<'a>(&self, privileges: &'a [Privilege]) -> impl Iterator<Item = WayOut> + use<'a> {
        let network = match self.container_options().map(|options| &options.network) {
            _ if self.options.network.is_some() || self.opens_no_connections() => None,
            Some(Network::Bridge(_)) => Some(WayOut::Bridge),
            _ => Some(WayOut::NodeNetwork),
        };
        network.into_iter().chain(privileges.iter().filter_map(way_out_of))
    }
}

/// Formats what the task has, and the remedy.
impl fmt::Display for WayOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodeNetwork => {
                f.write_str("drover cannot limit a task in the network of its node; set network = \"cluster\"")
            }
            Self::Bridge => f.write_str("drover cannot limit a task on a bridge; set network = \"cluster\""),
            Self::Privileged => f.write_str("a privileged container could change the rules; remove 'privileged'"),
            Self::Capability(name) => write!(f, "a task with {name} could get around the rules; remove that capability"),
            Self::Path(path) => write!(f, "a task with the node's {path} could get around the rules; remove that path"),
        }
    }
}

fn way_out_of(privilege: &Privilege) -> Option<WayOut> {
    let has_service = |path: &str| SERVICES.iter().any(|service| overlaps(in_run(path), service));
    match privilege {
        Privilege::Container { .. } => Some(WayOut::Privileged),
        Privilege::Capability(name) if CAPABILITIES.contains(&name.as_str()) => Some(WayOut::Capability(name.clone())),
        Privilege::Writable(path) if OF_KERNEL.contains(&path.as_str()) => Some(WayOut::Path(path.clone())),
        // A socket also takes requests in a mount that is read-only.
        Privilege::Writable(path) | Privilege::Volume { path, .. } if has_service(path) => Some(WayOut::Path(path.clone())),
        _ => None,
    }
}
