//! The settings of the cluster network: `[master.network]` of the leader, replicated once something uses the network.

use super::subnet::Subnet;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

/// What all nodes must agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkSettings {
    /// The addresses of the whole network.
    pub range: Subnet,
    /// The length of the prefix of each node's subnet.
    pub node_prefix: u8,
    /// How packets get from node to node.
    pub transport: Transport,
    /// WireGuard's UDP port on every node.
    pub port: u16,
    /// The MTU of the tasks' interfaces. `None`: each node derives it from its own interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u16>,
}

/// How packets get from node to node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// Encrypted, in UDP.
    #[default]
    Wireguard,
    /// As they are, with a route to each node. The nodes must be neighbours on one network.
    Routes,
}

impl Transport {
    /// Its name in the configuration.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Wireguard => "wireguard",
            Self::Routes => "routes",
        }
    }
}

impl Default for NetworkSettings {
    fn default() -> Self {
        let range = Subnet::around(Ipv4Addr::new(10, 208, 0, 0), 12);
        Self { range, node_prefix: 23, transport: Transport::default(), port: 7072, mtu: None }
    }
}

impl NetworkSettings {
    /// How many nodes can get a subnet.
    pub fn subnet_count(&self) -> u32 {
        self.node_prefix.checked_sub(self.range.prefix()).and_then(|bits| 1u32.checked_shl(bits.into())).unwrap_or(0)
    }

    /// The subnet with this index, which is below [`NetworkSettings::subnet_count`].
    pub fn subnet(&self, index: u32) -> Subnet {
        let offset = u64::from(index) << 32u8.saturating_sub(self.node_prefix);
        Subnet::around(self.range.host(offset as u32), self.node_prefix)
    }
}
