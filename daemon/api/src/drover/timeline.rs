//! Past, current and future runs in a time span.

use super::{ApiVersion, Run, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `GET /runs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Timeline {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Start of the time span.
    pub from: Time,
    /// End of the time span, exclusive.
    pub to: Time,
    /// Runs that overlap the time span, oldest first.
    pub runs: Vec<Run>,
    /// Jobs whose history does not reach back to the start of the time span, with the start of their oldest run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub kept_since: BTreeMap<String, Time>,
    /// Future slots, earliest first.
    pub upcoming: Vec<Slot>,
    /// For each 48th of the time span, the largest number of concurrent runs of all jobs, whether requested or not. Future runs
    /// are assumed to take as long as usual. Empty if the cluster has more than 10,000 jobs, or if evaluating their schedules
    /// takes too long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub at_once: Vec<u32>,
    /// Whether the oldest runs or the latest slots are left out because of `limit`.
    #[serde(default)]
    pub truncated: bool,
}

/// A future run of a job, or several whose distance is less than a 200th of the time span.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Slot {
    /// Job name.
    pub job: String,
    /// Time of the run; of several, of the first.
    pub at: Time,
    /// Time of the last of several runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// Number of runs, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// Usual duration of the job, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usual_ms: Option<u64>,
}
