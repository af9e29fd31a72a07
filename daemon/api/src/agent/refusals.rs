//! What the `egress` of tasks has refused, as their nodes remember it.

use drover_core::model::cluster::network::{Egress, Scope};
use drover_core::model::ids::TaskId;
use drover_core::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The refusals of one task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TaskRefusals {
    /// The task. It may have terminated.
    pub task: TaskId,
    /// What it belongs to.
    pub scope: Scope,
    /// Its rule.
    pub egress: Egress,
    /// One for each target, the newest last.
    pub refusals: Vec<Refusal>,
}

/// The attempts of a task to reach one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Refusal {
    /// `192.0.2.1:25/tcp`, `192.0.2.1/icmp`, or a name that was not resolved.
    pub target: String,
    /// Their number.
    pub count: u64,
    /// When the agent learned of the last one, by its clock.
    pub last_at: Timestamp,
}
