//! Ranges of IPv4 addresses: that of the cluster, and those of its nodes.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

/// The hosts of a node's subnet before that of its first task: the subnet's own address, the router and the node.
const HOSTS_RESERVED: u32 = 3;

/// An address without host bits and the length of its prefix, `10.208.2.0/23`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Subnet {
    address: Ipv4Addr,
    prefix: u8,
}

/// Text that is no subnet. Contains the rule that it violates, for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadSubnet(pub String);

impl Subnet {
    /// The subnet with this prefix that contains `address`. A prefix above 32 counts as 32.
    pub const fn around(address: Ipv4Addr, prefix: u8) -> Self {
        let prefix = if prefix > 32 { 32 } else { prefix };
        Self { address: Ipv4Addr::from_bits(address.to_bits() & (u64::MAX << (32 - prefix)) as u32), prefix }
    }

    /// Its first address.
    pub fn address(self) -> Ipv4Addr {
        self.address
    }

    /// The length of its prefix, in bits.
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// Whether `address` is in it.
    pub fn contains(self, address: Ipv4Addr) -> bool {
        Self::around(address, self.prefix) == self
    }

    /// Whether all addresses of `other` are in it.
    pub fn includes(self, other: Self) -> bool {
        self.prefix <= other.prefix && self.contains(other.address)
    }

    /// Whether the two have an address in common.
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.address) || other.contains(self.address)
    }

    /// Host 1 of a node's subnet: the gateway and the name server of its tasks.
    pub fn router(self) -> Ipv4Addr {
        self.host(1)
    }

    /// Host 2 of a node's subnet: the node's own programs, and its tasks that are in the node's network.
    pub fn node(self) -> Ipv4Addr {
        self.host(2)
    }

    /// The last address of a node's subnet. Its router refuses every connection to it.
    pub fn refusing(self) -> Ipv4Addr {
        self.task_address(self.task_count())
    }

    /// How many tasks have an address in a node's subnet. The last address is left out, because programs take it for a broadcast.
    pub fn task_count(self) -> u32 {
        ((1u64 << (32 - self.prefix)) - 1).saturating_sub(HOSTS_RESERVED.into()) as u32
    }

    /// The address for tasks with this index, which is below [`Subnet::task_count`].
    pub fn task_address(self, index: u32) -> Ipv4Addr {
        self.host(HOSTS_RESERVED + index)
    }

    /// Reverses [`Subnet::task_address`]. `None`: no task can have this address here.
    pub fn task_index(self, address: Ipv4Addr) -> Option<u32> {
        let index = address.to_bits().checked_sub(self.address.to_bits())?.checked_sub(HOSTS_RESERVED)?;
        (index < self.task_count()).then_some(index)
    }

    fn host(self, number: u32) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.address.to_bits().wrapping_add(number))
    }
}

impl FromStr for Subnet {
    type Err = BadSubnet;

    fn from_str(text: &str) -> Result<Self, BadSubnet> {
        let parts = text.split_once('/').and_then(|(address, prefix)| Some((address.parse().ok()?, prefix.parse().ok()?)));
        let Some((address, prefix @ 0..=32u8)) = parts else {
            return Err(BadSubnet("must be an IPv4 address with the length of its prefix, such as 10.208.0.0/12".into()));
        };
        let subnet = Self::around(address, prefix);
        if subnet.address != address {
            return Err(BadSubnet(format!("must be the first address of its range: write {subnet}")));
        }
        Ok(subnet)
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

impl TryFrom<String> for Subnet {
    type Error = BadSubnet;

    fn try_from(text: String) -> Result<Self, BadSubnet> {
        text.parse()
    }
}

impl From<Subnet> for String {
    fn from(subnet: Subnet) -> Self {
        subnet.to_string()
    }
}
