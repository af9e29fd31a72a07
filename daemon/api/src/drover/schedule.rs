//! Meaning and next times of a schedule.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// Response of `GET /schedule`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Upcoming {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Job name, if the request has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Schedule as its author wrote it; `None` for a dependent job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// All schedules, if the job has several. `schedule` is the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<String>,
    /// Schedule in words: `at 03:00 on Monday to Friday`.
    pub meaning: String,
    /// Time zone of the schedule: a name from the IANA database, `UTC` or `UTC+02:00`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Further remarks about the schedule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// Next times. For a job with `spread` these are the delayed starts.
    #[serde(default)]
    pub next: Vec<Time>,
}
