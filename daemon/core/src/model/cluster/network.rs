//! The cluster's private network (docs/operating/network.md): its settings, what nodes report about it, and a task's place in it.
//!
//! ```text
//! a definition uses it ──▶ the leader replicates its settings ──▶ each able agent gets a subnet ──▶ each launch gets an address
//! ```
//!
//! Until then no node's network is touched.

mod addresses;
mod egress;
mod numbers;
mod scope;
mod settings;
mod subnet;

#[cfg(test)]
mod tests;

pub use addresses::Addresses;
pub(crate) use addresses::{Holder, Lost};
pub use egress::{EGRESS_MAX, Egress, NOT_PUBLIC, is_public};
pub use numbers::Numbers;
pub use scope::Scope;
pub use settings::{NODE_PREFIXES, NetworkSettings, Transport};
pub use subnet::{BadSubnet, Subnet};

use crate::model::tasks::container::PortMapping;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

/// Maximum number of scopes in [`ClusterNetwork::reachable_from`]. Every node gets them.
pub const REACHABLE_FROM_MAX: usize = 64;

/// The place of a task on the cluster network, with or without an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterNetwork {
    /// Its address. The leader sets it at the launch; a definition has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
    /// Who may [reach](Scope::may_reach) it besides its own zone. A task has the list of its launch, and that of its app or job replaces it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reachable_from: Vec<Scope>,
    /// The ports that are published on its node. An app has one for each of its [`ports`](crate::model::apps::app::App::ports), in the same order and
    /// with the same protocol.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mappings: Vec<PortMapping>,
    /// The indexes of the mappings that only name a port of the task. They take no host port, and theirs stays 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unpublished: Vec<usize>,
}

/// What an agent reports that has the programs for the cluster network, and on which it is enabled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNetwork {
    /// Its WireGuard key in base64. `None` until the node has set the network up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Where other nodes reach its WireGuard, if not at the agent's address. Port 0 means the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<SocketAddr>,
    /// Why the network does not work on the node, with the remedy. No task on the network is launched there meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Why a task cannot get an address on a node that supports its network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoAddress {
    /// The leader has not given the node a subnet yet.
    NoSubnet,
    /// Other nodes have all subnets of this range.
    RangeFull(Subnet),
    /// The node reports this [problem](NodeNetwork::problem).
    Problem(String),
    /// Tasks have all addresses of the node's subnet.
    SubnetFull(Subnet),
    /// Containers have all addresses of the node's bridge.
    BridgeFull,
}

impl fmt::Display for NoAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} network: {}", if *self == Self::BridgeFull { "bridge" } else { "cluster" }, self.cause())
    }
}

impl NoAddress {
    /// The reason, without the name of the network.
    pub fn cause(&self) -> String {
        match self {
            Self::NoSubnet => "the node has no subnet yet".to_owned(),
            Self::RangeFull(range) => format!(
                "other nodes have all subnets of {range}; remove nodes that are gone, or set a larger range in [master.network]"
            ),
            Self::BridgeFull => "all its addresses are taken; set a larger subnet in [agent.images.bridge]".to_owned(),
            Self::Problem(problem) => problem.to_string(),
            Self::SubnetFull(subnet) => format!("all {} addresses of its subnet {subnet} are taken", subnet.task_count()),
        }
    }
}
