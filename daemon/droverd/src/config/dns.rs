//! `[dns]`: this node resolves the names of apps.

use super::edge::port;
use super::reader::{Reader, text};
use super::values::{address, unless_off};
use drover_discovery::dns::{DnsConfig, Domain};
use std::convert::identity;

/// The first value is whether the agent's DNS server is on. The resolver of tasks has the same zones in any case.
pub(super) fn dns(reader: &mut Reader<'_>) -> (bool, DnsConfig) {
    let default = DnsConfig::default();
    let listen = reader.value("listen", Some(default.listen), unless_off(address, identity));
    let domain = reader.value("domain", default.domain, domain_name);
    let mesos_domain = reader.value("mesos_domain", default.mesos_domain, unless_off(domain_name, identity));
    if mesos_domain.as_ref() == Some(&domain) {
        reader.error("mesos_domain", "must differ from domain");
    }
    let api_port = reader.value("api_port", default.api_port, port);
    (listen.is_some(), DnsConfig { listen: listen.unwrap_or(default.listen), domain, mesos_domain, api_port })
}

fn domain_name(value: &toml::Value) -> Result<Domain, String> {
    text(value).and_then(|text| Domain::parse(&text))
}
