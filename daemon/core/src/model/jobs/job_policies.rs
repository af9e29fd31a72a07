//! The policies of a job: what happens to missed slots, overlapping runs and failures, and where and when runs start. Each default is
//! the behaviour of Chronos. [`runs`](crate::decide::runs) applies them.

use crate::model::ids::GroupId;
use crate::model::jobs::schedule::Schedule;
use crate::model::sparse::unset;
use crate::model::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Default of [`Policies::missed_max`].
pub const MISSED_MAX_DEFAULT: u32 = 100;

/// Maximum of [`Policies::missed_max`].
pub const MISSED_MAX: u32 = 1000;

/// Default of [`Policies::retry_delay_max`].
pub const RETRY_DELAY_MAX_DEFAULT: Millis = Millis::from_secs(3600);

/// Most schedules of a job, including the first.
pub const SCHEDULES_MAX: usize = 16;

/// Most pools of a job.
pub const POOLS_MAX: usize = 16;

/// Longest name of a pool, in bytes.
pub const POOL_NAME_BYTES_MAX: usize = 64;

/// Maximum of [`Policies::spread`].
pub const SPREAD_MAX: Millis = Millis::from_secs(31 * 86_400);

/// Minimum of [`Policies::start_deadline`], and of `epsilon` with [`Missed::Skip`]. No slot starts in the millisecond when it is due.
pub const LATENESS_MIN: Millis = Millis::from_secs(1);

/// How long a run that belongs to one node waits for free resources there.
pub const NODE_WAIT_MAX: Millis = Millis::from_secs(600);

/// Part of [`Job`](crate::model::jobs::job::Job), which omits it while it has its default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policies {
    /// Which of the slots run that are more than `epsilon` late.
    pub missed: Missed,
    /// How many of them run with [`Missed::All`]; `None`: [`MISSED_MAX_DEFAULT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_max: Option<u32>,
    /// A slot is skipped if its first attempt has not been launched this long after it was due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_deadline: Option<Millis>,
    /// What a start does while a run is unfinished, unless the job is `concurrent`.
    pub overlap: Overlap,
    /// Each retry waits this many thousandths of the delay before the previous one; `None`: 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_backoff_milli: Option<u32>,
    /// The delay stops growing here; `None`: [`RETRY_DELAY_MAX_DEFAULT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_delay_max: Option<Millis>,
    /// The job is disabled after this number of consecutive failed runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disable_after: Option<u32>,
    /// An attempt is only launched while each of these pools has fewer active runs than its number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pools: BTreeMap<String, u32>,
    /// Each slot is due later by the same part of this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<Millis>,
    /// The schedules besides that of the trigger.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub more_schedules: Vec<Schedule>,
    /// Whether each start makes one run for each node.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub every_node: bool,
    /// Which results of its parents start the job.
    pub run_on: RunOn,
    /// Whether an attempt waits for a callback after its process has succeeded.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_async: bool,
    /// Whether its attempts may report the number of processed elements: Chronos' `dataProcessingJobType`.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub counts_elements: bool,
}

unset!(Policies);

/// Which missed slots run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Missed {
    /// The newest.
    #[default]
    Latest,
    /// None.
    Skip,
    /// The newest [`Policies::missed_max`], oldest first.
    All,
}

/// What a start does while a run is unfinished.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Overlap {
    /// It waits for the run.
    #[default]
    Wait,
    /// It is skipped.
    Skip,
    /// It stops the run, and waits for it.
    Replace,
}

/// Which results of its parents start a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunOn {
    /// All have succeeded, or have failed with `softError`.
    #[default]
    Success,
    /// One has failed after its last retry.
    Failure,
    /// All have succeeded, failed or been killed on request.
    Always,
}

/// A pool. Jobs of different groups never share one, so they cannot block each other.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolId {
    /// The group of its jobs.
    pub group: Option<GroupId>,
    /// Its name.
    pub name: String,
}

impl Policies {
    /// How many missed slots run.
    pub fn missed_kept(&self) -> u32 {
        match self.missed {
            Missed::Latest => 1,
            Missed::Skip => 0,
            Missed::All => self.missed_max.unwrap_or(MISSED_MAX_DEFAULT).min(MISSED_MAX),
        }
    }
}
