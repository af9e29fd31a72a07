//! The HTTP requests that edges have counted for an app.

use super::ApiVersion;
use drover_core::decide::services::RequestCounter;
use serde::{Deserialize, Serialize};

/// Response of `GET /traffic/{id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Traffic {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// All admitted edges.
    pub edges: Vec<EdgeTraffic>,
    /// The requests to the app's canaries, while it has some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canaries: Option<CanaryTraffic>,
}

/// What one edge has counted. With neither `counter` nor `missing`, it serves no HTTP port of the app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EdgeTraffic {
    /// Host name of the edge.
    pub node: String,
    /// Its counter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counter: Option<TrafficCounter>,
    /// Why its requests are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// The responses that an edge has sent for an app since its HAProxy was last reloaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TrafficCounter {
    /// The process that counts. Only readings of the same process can be subtracted from each other.
    pub process: u32,
    /// All responses.
    pub total: u64,
    /// Those with a status of 5xx, also if the edge itself has responded because no instance did.
    pub failed: u64,
}

impl From<RequestCounter> for TrafficCounter {
    fn from(RequestCounter { process, total, failed }: RequestCounter) -> Self {
        Self { process, total, failed }
    }
}

/// The requests to all canaries of a rollout since their start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CanaryTraffic {
    /// Those that have a result.
    pub total: u64,
    /// Those with a status of 5xx, or without a complete response.
    pub failed: u64,
    /// Whether edges cannot connect to the canaries, and therefore send them none.
    pub is_unreachable: bool,
    /// Host names of the edges whose requests are missing in these figures.
    pub unknown_edges: Vec<String>,
    /// The app's `rollout.maxErrors`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_errors: Option<String>,
}
