//! `[agent.network]`.

use std::net::SocketAddr;
use std::path::PathBuf;

/// This node's part of the cluster network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkConfig {
    /// Whether the node takes part.
    pub is_enabled: bool,
    /// Where other nodes reach its WireGuard, if not at its address. Port 0 means the cluster's.
    pub endpoint: Option<SocketAddr>,
    /// Directories in which its programs are looked for first.
    pub path: Vec<PathBuf>,
    /// The zone of the cluster's names, from `[dns]`.
    pub domain: String,
    /// The arguments of `droverd resolver` that follow from `[dns]`.
    pub resolver_arguments: Vec<String>,
}

impl Default for NetworkConfig {
    fn default() -> Self {
        let (domain, resolver_arguments) = ("drover.internal".to_owned(), Vec::new());
        Self { is_enabled: true, endpoint: None, path: Vec::new(), domain, resolver_arguments }
    }
}
