//! What masters keep outside the replicated state: finished runs, skipped slots, and who has changed what.

use super::{ApiVersion, ChangeKind, Event, Run, Time};
use serde::{Deserialize, Serialize};

/// Maximum of `limit` in requests for the history and for changes.
pub const HISTORY_LIMIT_MAX: usize = 1000;

/// Response of `GET /jobs/{name}/history`. Only the first page has `counts`, `statistics`, `hint` and `buckets`; they cover all
/// pages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct JobHistory {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Job name.
    pub job: String,
    /// When the job was created. An earlier job of this name had a history of its own.
    pub created_at: Time,
    /// The runs, the last to finish first. Without `result` and `until`, the first page starts with the unfinished ones.
    pub runs: Vec<Run>,
    /// The slots that were skipped between these runs, newest first.
    pub skipped: Vec<SkippedSlots>,
    /// The value of `before` for the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// How many match the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<RunCounts>,
    /// Of all finished runs that match the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statistics: Option<RunStatistics>,
    /// A sentence, if `mem` is far from what these runs have used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// With `step`: one for each step from `since` on, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buckets: Vec<HistoryBucket>,
    /// Set if the master may lack records from before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_until: Option<Time>,
}

/// Consecutive slots that had no run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SkippedSlots {
    /// When they were skipped.
    pub at: Time,
    /// The first slot.
    pub first: Time,
    /// The last slot.
    pub last: Time,
    /// Number of slots.
    pub count: u64,
    /// `missed`, `deadline`, `overlap` or `requested`.
    pub reason: String,
    /// Principal that requested it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

/// Numbers of finished runs by their result, and of skipped slots.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunCounts {
    /// Runs whose last attempt has succeeded.
    pub succeeded: u64,
    /// Runs that have failed after all retries.
    pub failed: u64,
    /// Runs that were killed, or removed from the queue.
    pub cancelled: u64,
    /// Slots without a run.
    pub skipped: u64,
}

/// Distributions of what runs have taken. Each is left out if no run has the value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RunStatistics {
    /// From the start to the end of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<Percentiles>,
    /// From the time when the run was due to its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_ms: Option<Percentiles>,
    /// CPU time of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_ms: Option<Percentiles>,
    /// Peak memory of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_peak_bytes: Option<Percentiles>,
}

/// Exact percentiles by nearest rank: each is the value of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Percentiles {
    /// Number of values.
    pub count: u64,
    /// The smallest value.
    pub min: u64,
    /// The median.
    pub p50: u64,
    /// 90% of the values are at most this.
    pub p90: u64,
    /// 95% of the values are at most this.
    pub p95: u64,
    /// 99% of the values are at most this.
    pub p99: u64,
    /// The largest value.
    pub max: u64,
}

/// The runs that have finished, and the slots that were skipped, in one step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HistoryBucket {
    /// Start of the step.
    pub at: Time,
    /// Their numbers.
    pub counts: RunCounts,
    /// What these runs have taken.
    pub statistics: RunStatistics,
}

/// Response of `GET /changes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RecordedChanges {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The changes, newest first.
    pub changes: Vec<RecordedChange>,
    /// The value of `before` for the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Set if the master may lack changes from before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_until: Option<Time>,
}

/// An event that a principal has caused. It names the changed fields, but has none of their values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RecordedChange {
    /// The event, as `/events` has sent it.
    #[serde(flatten)]
    pub event: Event,
    /// What has happened to the definition of an app, a job or a notifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<ChangeKind>,
    /// The changed fields of an update, as paths: `/env/MODE`. At most 50.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// Desired instances of an app before the change, if their number has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances_from: Option<u32>,
    /// Desired instances afterwards, if their number has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances_to: Option<u32>,
}
