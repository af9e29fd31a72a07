//! `[edge]`: HAProxy on this node forwards requests to the apps.

use super::reader::{Reader, boolean, duration, text, texts};
use super::values::{absolute, address, ports, set, unless_off};
use drover_core::decide::services::labels::network;
use drover_core::model::time::Millis;
use drover_discovery::{EdgeConfig, LabelPermissions};
use std::collections::BTreeSet;
use std::convert::identity;
use std::net::IpAddr;
use std::path::PathBuf;

pub(super) fn edge(reader: &mut Reader<'_>) -> EdgeConfig {
    let default = EdgeConfig::default();
    let config = EdgeConfig {
        listen: reader.value("listen", default.listen, addresses),
        http_port: reader.value("http_port", default.http_port, unless_off(port, identity)),
        https_port: reader.value("https_port", default.https_port, unless_off(port, identity)),
        ports: reader.value("ports", default.ports, ports),
        haproxy_groups: reader.optional("groups", |value| {
            set(value, |group| match group.contains([',', ' ']) {
                true => Err(format!("{group:?} must be one group, without commas and spaces")),
                false => Ok(()),
            })
        }),
        proxies: reader.value("proxies", default.proxies, networks),
        trusted_balancers: reader.optional("trusted_balancers", networks),
        acme_challenges: reader.optional("acme_challenges", address),
        log_requests: reader.value("log_requests", default.log_requests, boolean),
        hard_stop_after: reader
            .value("hard_stop_after", default.hard_stop_after, |value| duration(value).map(Millis::to_duration)),
        statistics: reader.value("statistics", default.statistics, unless_off(address, identity)),
        certificates: reader.value("certificates", default.certificates, |value| absolute(value).map(PathBuf::from)),
        user: reader.value("user", default.user, |value| text(value).map(Some)),
        permissions: reader.table("allow", |reader| LabelPermissions {
            certificate_paths: reader.value("certificate_paths", false, boolean),
            bind_options: reader.value("bind_options", false, boolean),
        }),
        ..EdgeConfig::default()
    };
    let used: Vec<u16> =
        [config.http_port, config.https_port, config.statistics.map(|at| at.port())].into_iter().flatten().collect();
    if used.iter().copied().collect::<BTreeSet<_>>().len() < used.len() {
        reader.error("http_port", "must differ from https_port and from the port of statistics");
    }
    config
}

pub(super) fn port(value: &toml::Value) -> Result<u16, String> {
    let port = value.as_integer().and_then(|port| u16::try_from(port).ok()).filter(|port| *port > 0);
    port.ok_or_else(|| "must be a port".to_owned())
}

fn networks(value: &toml::Value) -> Result<BTreeSet<String>, String> {
    texts(value)?.iter().map(|text| network(text).map_err(|why| format!("{why}, such as \"10.0.0.0/8\""))).collect()
}

fn addresses(value: &toml::Value) -> Result<Vec<IpAddr>, String> {
    let wrong = |text: &String| format!("{text:?} must be an IP address of this machine, or \"0.0.0.0\" or \"::\" for all");
    let addresses: Vec<IpAddr> =
        texts(value)?.iter().map(|text| text.parse().map_err(|_| wrong(text))).collect::<Result<_, _>>()?;
    if addresses.is_empty() { Err("must have at least one address".to_owned()) } else { Ok(addresses) }
}
