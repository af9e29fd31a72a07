//! `[agent.network]`.

use std::net::SocketAddr;
use std::path::PathBuf;

/// This node's part of the cluster network. A program without a path is looked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkConfig {
    /// Whether the node takes part.
    pub is_enabled: bool,
    /// Where other nodes reach its WireGuard, if not at its address. Port 0 means the cluster's.
    pub endpoint: Option<SocketAddr>,
    /// Path of ip(8).
    pub ip: Option<PathBuf>,
    /// Path of nft(8).
    pub nft: Option<PathBuf>,
    /// Path of wg(8).
    pub wg: Option<PathBuf>,
    /// Path of wireguard-go, for a kernel without WireGuard.
    pub wireguard_go: Option<PathBuf>,
    /// The zone of the cluster's names, from `[dns]`.
    pub domain: String,
    /// The arguments of `droverd resolver` that follow from `[dns]`.
    pub resolver_arguments: Vec<String>,
}

impl Default for NetworkConfig {
    fn default() -> Self {
        let (domain, resolver_arguments) = ("drover.internal".to_owned(), Vec::new());
        Self { is_enabled: true, endpoint: None, ip: None, nft: None, wg: None, wireguard_go: None, domain, resolver_arguments }
    }
}
