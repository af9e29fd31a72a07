//! The desired state of a node's network. Root reads it, so all text in it is checked before it becomes part of a command or a rule.

use crate::error::{Error, cannot};
use drover_core::model::cluster::network::{Egress, Subnet};
use drover_files::Durability;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::Path;

/// The prefixes of the subnets in a plan. A subnet needs addresses for its router and its node, and must not be the default route.
const PREFIXES: RangeInclusive<u8> = 1..=30;

/// The directory of the service. It must outlive the service.
pub const DIRECTORY: &str = "/run/drover-network";

/// The network namespace of the router.
pub const ROUTER_NAMESPACE: &str = "/run/drover-network/router";

/// The directory with the network namespace of each [task](Plan::tasks) that is no container, under its name.
pub const TASK_NAMESPACES: &str = "/run/drover-network/tasks";

/// The link between the node and the router.
pub const NODE_LINK: &str = "drover-node";

/// The WireGuard link. It is made in the node's namespace, where its socket stays, and moved into the router.
pub const TUNNEL_LINK: &str = "drover-wg";

/// The router's port at which the resolver must only give the cluster's names. Tasks with an empty `egress` are led there from port 53.
pub const CLUSTER_NAMES_PORT: u16 = 54;

pub(crate) const TASK_LINK_PREFIX: &str = "task-";

/// A plan with a million addresses has about 16 MB.
const PLAN_BYTES_MAX: u64 = 64 << 20;

/// The desired state of a node's network.
///
/// Who may reach whom is stated with *audiences*, which are arbitrary names. A task belongs to some, and may open connections to the
/// addresses that are [reachable](Self::reachable) for one of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The addresses of the whole cluster.
    pub range: Subnet,
    /// Those of this node. Host 1 is the router, and host 2 the node. The last one refuses all clients.
    pub subnet: Subnet,
    /// How packets get to other nodes.
    pub transport: Transport,
    /// The largest packet between tasks. `None`: it follows from the routes to the peers.
    pub mtu: Option<u16>,
    /// Whether the peers reach its WireGuard at another address or port than its own.
    #[serde(default)]
    pub is_behind_nat: bool,
    /// The other nodes, by their subnets.
    pub peers: BTreeMap<Subnet, Peer>,
    /// The subnets of those peers that neither the masters nor this node reach, and those that it has asked for in vain. Their clients are
    /// refused.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lost: BTreeSet<Subnet>,
    /// The node's tasks that have an address, by a name of letters, digits and `_.-+@`. Tasks that leave the plan are disconnected.
    pub tasks: BTreeMap<String, Task>,
    /// The audiences of the tasks in the node's network, by the path of their control group, such as `drover.slice/drover-apps.slice`.
    /// The first contains all others, and the deepest around a process counts.
    /// Processes outside all of them are the node's own, and reach every address.
    pub control_groups: BTreeMap<String, BTreeSet<String>>,
    /// The addresses that each audience may reach, on all nodes. Only the audiences of this node's tasks matter.
    pub reachable: BTreeMap<String, BTreeSet<Ipv4Addr>>,
    /// The part of the range with the addresses of apps.
    #[serde(default)]
    pub app_range: Option<Subnet>,
    /// The instances to which each of these addresses leads. Without one, its clients are refused.
    #[serde(default)]
    pub apps: Apps,
    /// The instances behind these addresses that nothing may reach any more, not even on an open connection.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fenced: Apps,
    /// Whether it only has the apps that the node has asked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
    /// Whether the cluster has nodes that are neither among the `peers` nor `lost`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_nodes: bool,
    /// The public addresses of the cluster's nodes, which do not count as the internet. They only matter if a task may reach that.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub public_nodes: BTreeSet<Ipv4Addr>,
}

/// The addresses of instances, by that of their app. An instance outside the cluster network has the address of its node.
pub(crate) type Apps = BTreeMap<Ipv4Addr, BTreeSet<Ipv4Addr>>;

/// How packets get to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transport {
    /// Encrypted, in UDP.
    Wireguard {
        /// The node's own port.
        port: u16,
    },
    /// As they are, along the route to the peer's address.
    Routes,
}

/// Another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// Its address. Only WireGuard uses the port.
    pub endpoint: SocketAddr,
    /// Its [`Status::public_key`](crate::Status::public_key). WireGuard skips a peer without a valid one.
    pub public_key: Option<String>,
}

/// A task with an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// An address of the node's subnet, from host 3 on.
    pub address: Ipv4Addr,
    /// Whether it has a namespace of its own making, which [`attach`](crate::attach) connects. Otherwise it gets one in [`TASK_NAMESPACES`].
    pub is_container: bool,
    /// The audiences to which it belongs.
    pub audiences: BTreeSet<String>,
    /// Its ports that everybody reaches at the node's addresses.
    pub ports: Vec<PublishedPort>,
    /// What it may reach outside the range. `None`: everything, and also its node at the address in the range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Egress>,
}

/// A port of a task that is published on its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedPort {
    /// Its protocol.
    pub protocol: Protocol,
    /// The port of the node.
    pub host_port: u16,
    /// The port of the task.
    pub task_port: u16,
}

/// The protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

impl Plan {
    /// Replaces the file `path` with this plan.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        let text = serde_json::to_vec(self).expect("plain data can be encoded");
        drover_files::replace(path, &path.with_extension("new"), 0o666, Durability::Unsynced, &text)
            .map_err(cannot("write the plan of the network"))
    }

    /// Reads and checks a plan. `None`: there is no such file.
    pub(crate) fn read(path: &Path) -> Result<Option<Self>, Error> {
        let mut text = Vec::new();
        match File::open(path).and_then(|file| file.take(PLAN_BYTES_MAX + 1).read_to_end(&mut text)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(cannot("read the plan of the network"))?,
        };
        let plan = match text.len() as u64 > PLAN_BYTES_MAX {
            true => Err(format!("it has more than {PLAN_BYTES_MAX} bytes")),
            false => serde_json::from_slice::<Self>(&text).map_err(|error| error.to_string()),
        };
        let checked = plan.and_then(|plan| match plan.errors() {
            errors if errors.is_empty() => Ok(Some(plan)),
            errors => Err(errors.join("; ")),
        });
        checked.map_err(|why| Error::Problem(format!("{} is invalid: {why}", path.display())))
    }

    /// What is wrong with the node's own part. What other nodes report must not make a plan invalid: see [`Self::usable_peers`].
    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let unusable =
            [self.range, self.subnet].into_iter().chain(self.app_range).filter(|block| !PREFIXES.contains(&block.prefix()));
        errors.extend(unusable.map(|block| format!("{block} has a prefix that no subnet can have")));
        if !self.range.includes(self.subnet) {
            errors.push(format!("the subnet {} is not in the range {}", self.subnet, self.range));
        }
        if let Some(apps) = self.app_range.filter(|apps| !self.range.includes(*apps) || self.subnet.overlaps(*apps)) {
            errors.push(format!("apps cannot have the addresses {apps}"));
        }
        let (mut addresses, mut ports) = (BTreeSet::new(), BTreeSet::new());
        for (name, task) in &self.tasks {
            if !is_name(name, b"_.-+@") {
                errors.push(format!("{name:?} is no name of a task"));
            }
            if self.subnet.task_index(task.address).is_none() || !addresses.insert(task.address) {
                errors.push(format!("{name:?} cannot have the address {}", task.address));
            }
            let taken = task.ports.iter().filter(|port| !ports.insert((port.protocol, port.host_port)));
            errors.extend(taken.map(|port| format!("{name:?} is not the only task with the port {}", port.host_port)));
        }
        let bad = self.control_groups.keys().filter(|path| !path.split('/').all(|name| is_name(name, b"_.-:@\\")));
        errors.extend(bad.map(|path| format!("{path:?} is no path of a control group")));
        errors
    }

    /// The peers whose subnets are in the range and beside the node's, and whose addresses are not.
    pub(crate) fn usable_peers(&self) -> impl Iterator<Item = (&Subnet, &Peer)> {
        self.peers.iter().filter(|(subnet, peer)| {
            let is_inside = matches!(peer.endpoint, SocketAddr::V4(endpoint) if self.range.contains(*endpoint.ip()));
            PREFIXES.contains(&subnet.prefix())
                && self.range.includes(**subnet)
                && !self.subnet.overlaps(**subnet)
                && !is_inside
        })
    }
}

impl Protocol {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

/// The router's link to the task with this address.
pub(crate) fn link_name(address: Ipv4Addr) -> String {
    format!("{TASK_LINK_PREFIX}{:08x}", address.to_bits())
}

/// Whether `text` can name a file, and has only letters, digits and `others`.
pub(crate) fn is_name(text: &str, others: &[u8]) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || others.contains(&byte);
    text.len() <= 255 && text.bytes().all(is_allowed) && !["", ".", ".."].contains(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(range: &str, subnet: &str, peers: &[&str]) -> Plan {
        let peer = Peer { endpoint: ([192, 0, 2, 1], 7072).into(), public_key: None };
        Plan {
            range: range.parse().unwrap(),
            subnet: subnet.parse().unwrap(),
            transport: Transport::Routes,
            mtu: None,
            is_behind_nat: false,
            peers: peers.iter().map(|subnet| (subnet.parse().unwrap(), peer.clone())).collect(),
            lost: BTreeSet::new(),
            tasks: BTreeMap::new(),
            control_groups: BTreeMap::new(),
            reachable: BTreeMap::new(),
            app_range: None,
            apps: Apps::default(),
            fenced: Apps::default(),
            is_partial: false,
            has_other_nodes: false,
            public_nodes: BTreeSet::new(),
        }
    }

    #[test]
    fn subnets_are_in_the_range_and_have_addresses_for_a_router_and_a_node() {
        for (range, subnet, errors) in [
            ("10.0.0.0/16", "10.0.0.0/30", &[][..]),
            ("10.0.0.0/16", "10.0.0.0/31", &["10.0.0.0/31 has a prefix that no subnet can have"]),
            ("0.0.0.0/0", "10.0.0.0/24", &["0.0.0.0/0 has a prefix that no subnet can have"]),
            ("10.0.0.0/16", "10.0.0.0/15", &["the subnet 10.0.0.0/15 is not in the range 10.0.0.0/16"]),
        ] {
            assert_eq!(plan(range, subnet, &[]).errors(), errors);
        }
        let plan = plan("10.0.0.0/16", "10.0.0.0/24", &["10.0.0.0/23", "10.0.2.0/24", "10.0.3.0/31", "10.1.0.0/24"]);
        assert_eq!(plan.usable_peers().map(|(subnet, _)| subnet.to_string()).collect::<Vec<_>>(), ["10.0.2.0/24"]);
    }
}
