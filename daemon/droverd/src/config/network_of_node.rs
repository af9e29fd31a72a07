//! `[agent.network]`: this node's part of the cluster network.

use super::reader::{Reader, boolean, text, texts};
use drover_agent::NetworkConfig;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

pub(super) fn network(reader: &mut Reader<'_>) -> NetworkConfig {
    let (is_enabled, endpoint) = (reader.value("enable", true, boolean), reader.optional("endpoint", endpoint));
    let path = reader.value("path", Vec::new(), |value| {
        let is_directory = |text: &String| text.starts_with('/') && !text.contains(':');
        let paths = texts(value).ok().filter(|paths| paths.iter().all(is_directory));
        paths
            .map(|paths| paths.into_iter().map(PathBuf::from).collect())
            .ok_or_else(|| "must be a list of absolute paths without ':'".to_owned())
    });
    NetworkConfig { is_enabled, endpoint, path, ..NetworkConfig::default() }
}

/// Port 0 stands for that of the cluster.
fn endpoint(value: &toml::Value) -> Result<SocketAddr, String> {
    let text = text(value)?;
    let endpoint =
        text.parse::<SocketAddr>().or_else(|_| text.parse::<IpAddr>().map(|address| SocketAddr::new(address, 0))).ok();
    let endpoint = endpoint.filter(|at| !(at.ip().is_unspecified() || at.ip().is_multicast() || at.ip().is_loopback()));
    endpoint.ok_or_else(|| {
        "must be the IP address at which other nodes reach this one, such as \"203.0.113.7\" or \"203.0.113.7:7072\"".to_owned()
    })
}
