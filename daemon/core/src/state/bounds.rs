//! Limits that `apply` enforces. They are part of the state, because all masters must enforce the same ones: the leader
//! proposes those of its configuration.

use super::ClusterVersion;
use crate::model::cluster::feature::Feature;
use serde::{Deserialize, Serialize};

/// The replicated limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// Number of versions kept of each app, including the current one, which is always kept. Since cluster version 2, versions
    /// that only differ in scaling or a restart are removed first, so that frequent scaling does not displace older
    /// configurations.
    pub app_versions: u32,
    /// Number of finished runs kept of each job.
    pub run_history: u32,
    /// Maximum number of queued and active runs of one job.
    pub runs_live: u32,
    /// Maximum size of the state in bytes of JSON, as measured by [`ClusterState::size`](super::ClusterState::size); `None`: no
    /// limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_bytes: Option<u64>,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { app_versions: 50, run_history: 20, runs_live: 100, state_bytes: None }
    }
}

impl Bounds {
    /// Without the limits that a cluster version does not support.
    #[must_use]
    pub fn known_to(self, version: ClusterVersion) -> Self {
        Self { state_bytes: self.state_bytes.filter(|_| version.has(Feature::StateSizeLimit)), ..self }
    }
}
