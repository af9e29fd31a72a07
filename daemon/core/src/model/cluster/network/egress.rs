//! What a task on the cluster network may reach outside it. That includes the nodes, with their edges and published ports.
//!
//! Invariant: the rule is part of a task's description and never changes. Its router has the rule before the task has a link.

use super::subnet::Subnet;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;

/// Maximum number of entries in `egress`. Each is a rule in the router.
pub const EGRESS_MAX: usize = 64;

/// The entry for all public addresses.
const INTERNET: &str = "internet";

/// The addresses that are not public, in ascending order: those that RFC 6890 lists as not global, multicast, and Azure's services for its
/// machines.
pub const NOT_PUBLIC: [Subnet; 14] = [
    block([0, 0, 0, 0], 8),
    block([10, 0, 0, 0], 8),
    block([100, 64, 0, 0], 10),
    block([127, 0, 0, 0], 8),
    block([168, 63, 129, 16], 32),
    block([169, 254, 0, 0], 16),
    block([172, 16, 0, 0], 12),
    block([192, 0, 0, 0], 24),
    block([192, 0, 2, 0], 24),
    block([192, 168, 0, 0], 16),
    block([198, 18, 0, 0], 15),
    block([198, 51, 100, 0], 24),
    block([203, 0, 113, 0], 24),
    block([224, 0, 0, 0], 3),
];

/// The addresses outside the cluster network to which a task may open connections. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Egress {
    /// Whether it has the [public](is_public) addresses, except those of nodes.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub has_internet: bool,
    /// Networks, with the nodes in them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub networks: BTreeSet<Subnet>,
}

impl Egress {
    /// Adds an entry of a definition: `internet`, a network or an address.
    ///
    /// # Errors
    /// The rule that it violates.
    pub fn allow(&mut self, entry: &str) -> Result<(), String> {
        let (address, prefix) = entry.split_once('/').unwrap_or((entry, "32"));
        match address.parse::<Ipv4Addr>() {
            _ if entry == INTERNET => self.has_internet = true,
            Ok(_) => _ = self.networks.insert(format!("{address}/{prefix}").parse::<Subnet>().map_err(|bad| bad.0)?),
            Err(_) => {
                let forms = "must be \"internet\", an IPv4 address, or a network such as 10.1.2.0/24";
                return Err(format!("{forms}; host names, ports and IPv6 are not supported"));
            }
        }
        Ok(())
    }

    /// The entries as a definition has them.
    pub fn entries(&self) -> Vec<String> {
        let internet = self.has_internet.then(|| INTERNET.to_owned());
        internet.into_iter().chain(self.networks.iter().map(Subnet::to_string)).collect_vec()
    }

    /// Whether it allows nothing. Then names outside the cluster do not resolve either, because a query would carry data there.
    pub fn is_empty(&self) -> bool {
        !self.has_internet && self.networks.is_empty()
    }
}

/// Formats it as in TOML: `["internet", "10.1.2.0/24"]`.
impl fmt::Display for Egress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}]", self.entries().iter().map(|entry| format!("\"{entry}\"")).join(", "))
    }
}

/// Whether an address is outside [`NOT_PUBLIC`].
pub fn is_public(address: Ipv4Addr) -> bool {
    !NOT_PUBLIC.iter().any(|block| block.contains(address))
}

const fn block([a, b, c, d]: [u8; 4], prefix: u8) -> Subnet {
    Subnet::around(Ipv4Addr::new(a, b, c, d), prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_the_internet_a_network_or_an_address() {
        let mut egress = Egress::default();
        assert!(egress.is_empty());
        for entry in ["10.1.2.0/24", "internet", "10.1.1.7", "10.1.1.7/32"] {
            egress.allow(entry).unwrap();
        }
        for (entry, error) in [
            ("10.1.2.3/24", "write 10.1.2.0/24"),
            ("10.1.2.0/33", "the length of its prefix"),
            ("example.org", "host names"),
            ("10.1.2.3:25", "ports"),
            ("::/0", "IPv6"),
            ("", "must be \"internet\""),
        ] {
            assert!(egress.allow(entry).is_err_and(|why| why.contains(error)), "{entry}");
        }
        assert_eq!(egress.to_string(), r#"["internet", "10.1.1.7/32", "10.1.2.0/24"]"#);
    }

    #[test]
    fn private_networks_and_metadata_services_are_not_public() {
        let check = |text: &str| is_public(text.parse().unwrap());
        let others = "0.1.2.3 10.0.0.1 100.100.100.200 127.0.0.1 168.63.129.16 169.254.169.254 172.31.255.255 192.0.0.192 \
                      192.168.0.1 224.0.0.1 255.255.255.255";
        assert_eq!(others.split(' ').find(|text| check(text)), None);
        assert!("9.255.255.255 11.0.0.0 100.128.0.0 172.32.0.0 223.255.255.255".split(' ').all(check));
    }
}
