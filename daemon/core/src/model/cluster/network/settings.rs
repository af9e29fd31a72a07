//! The settings of the cluster network: `[master.network]` of the leader, replicated once something uses the network.

use super::subnet::Subnet;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

/// The lengths of the prefix of a node's subnet: for 4,092 to 12 tasks.
pub const NODE_PREFIXES: RangeInclusive<u8> = 20..=28;

/// The ranges whose addresses no kernel routes like others: this network, loopback, link-local, and multicast with all above it.
const SPECIAL: [Subnet; 4] = [
    Subnet::around(Ipv4Addr::UNSPECIFIED, 8),
    Subnet::around(Ipv4Addr::LOCALHOST, 8),
    Subnet::around(Ipv4Addr::new(169, 254, 0, 0), 16),
    Subnet::around(Ipv4Addr::new(224, 0, 0, 0), 3),
];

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
    /// The range with which the network has begun, if it has grown since. The numbers of subnets and the addresses of
    /// apps follow from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_range: Option<Subnet>,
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
        Self { range, node_prefix: 23, transport: Transport::default(), port: 7072, mtu: None, first_range: None }
    }
}

impl NetworkSettings {
    /// Returns all errors of the range, each with what to do.
    pub fn check(&self) -> Vec<String> {
        let special = SPECIAL.iter().filter(|special| special.overlaps(self.range));
        let mut errors: Vec<String> = special
            .map(|special| format!("must not overlap {special}: take a private range, such as 10.208.0.0/12"))
            .collect_vec();
        if self.range.prefix() < 8 {
            errors.push("must have a prefix of at least 8".to_owned());
        } else if self.range.prefix() > self.node_prefix {
            errors.push(format!("is smaller than one subnet with node_prefix {}: take a shorter prefix", self.node_prefix));
        }
        errors
    }

    /// Whether a subnet that both have has the same number in both, and apps have the same addresses.
    pub fn has_same_subnets(&self, other: &Self) -> bool {
        (self.first(), self.node_prefix) == (other.first(), other.node_prefix)
    }

    /// These settings with the [same subnets](Self::has_same_subnets) as `current`. `None`: their range lacks the first one of `current`, or
    /// their subnets have another size.
    pub(crate) fn continuing(&self, current: &Self) -> Option<Self> {
        let first_range = Some(current.first()).filter(|first| *first != self.range);
        (self.range.includes(current.first()) && self.node_prefix == current.node_prefix)
            .then_some(Self { first_range, ..*self })
    }

    /// Reverses [`NetworkSettings::subnet`]. `None`: no node can have this subnet.
    pub(crate) fn subnet_index(&self, subnet: Subnet) -> Option<u32> {
        let offset = subnet.address().to_bits() ^ self.first().address().to_bits();
        let index = offset.checked_shr(32u8.saturating_sub(self.node_prefix).into())?;
        (subnet.prefix() == self.node_prefix && index < self.subnet_count()).then_some(index)
    }

    /// The part of the range for the addresses of apps: the last 32nd of the first range, but at least one subnet and at most a /16. `None`:
    /// the range has fewer than four subnets. If only the first range has so few, it is the fourth subnet.
    pub fn app_range(&self) -> Option<Subnet> {
        let first = Self { range: self.first(), ..*self };
        let prefix = (first.range.prefix() + 5).max(16).min(self.node_prefix);
        (self.subnet_count() >= 4).then(|| Subnet::around(self.subnet(first.subnet_count().max(4) - 1).address(), prefix))
    }

    /// How many subnets the range has.
    pub fn subnet_count(&self) -> u32 {
        self.subnets_in(self.range)
    }

    /// How many subnets fit into a block.
    pub(crate) fn subnets_in(&self, block: Subnet) -> u32 {
        self.node_prefix.checked_sub(block.prefix()).and_then(|bits| 1u32.checked_shl(bits.into())).unwrap_or(0)
    }

    /// The subnet with this index, which is below [`NetworkSettings::subnet_count`]. Those of the first range come first, and then the other
    /// half of each range around it.
    pub fn subnet(&self, index: u32) -> Subnet {
        let offset = u64::from(index) << 32u8.saturating_sub(self.node_prefix);
        Subnet::around(Ipv4Addr::from_bits(self.first().address().to_bits() ^ offset as u32), self.node_prefix)
    }

    fn first(&self) -> Subnet {
        self.first_range.unwrap_or(self.range)
    }
}

impl fmt::Display for NetworkSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { range, node_prefix, transport, port, mtu, first_range: _ } = self;
        write!(f, "range {range}, node_prefix {node_prefix}, transport {}, port {port}", transport.as_str())?;
        mtu.map_or(Ok(()), |mtu| write!(f, ", mtu {mtu}"))
    }
}
