//! Repairs of chains of jobs: reruns, skips and backfills.
//!
//! A time in a request is RFC 3339, or a date with an optional time of day (`2026-12-24`, `2026-12-24 02:30`) in the zone of the
//! job's schedule.

use super::{ApiVersion, Time};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::repair::{self, RepairEnd};
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Request to continue a chain from what failed. An empty body means `{}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct RerunRequest {
    /// The slot, as a time or as the date of a day with one slot. Default: the newest with a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<String>,
    /// Runs only this job.
    pub only: bool,
    /// Changes nothing.
    pub dry_run: bool,
}

/// Request to skip the next slots of a job, or its failed run. An empty body skips the next slot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct SkipRequest {
    /// Skips all slots up to this time or date, which is included.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Skips no slot, but continues the chain behind the job's failed run.
    pub failed: bool,
    /// With `failed`: the slot of that run. Default: the newest in which the job has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slot: Option<String>,
    /// Changes nothing.
    pub dry_run: bool,
}

/// Request to run past slots of a job's schedule, with the jobs that depend on it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackfillRequest {
    /// The first time or date.
    pub from: String,
    /// The last time or date, which is included.
    pub to: String,
    /// Runs only this job.
    pub only: bool,
    /// Also runs the jobs that have succeeded for a slot.
    pub all: bool,
    /// Changes nothing.
    pub dry_run: bool,
}

/// Response to a rerun or a backfill: what it runs if every run succeeds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RepairPlan {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The job of the request.
    pub job: String,
    /// The time zone of the chain's schedule.
    pub zone: String,
    /// The slots, oldest first, including those in which nothing runs.
    pub slots: Vec<PlannedSlot>,
    /// How often a job is started, in all slots.
    pub runs: u64,
    /// The expected duration. Absent if one of the jobs has no recent success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub estimated_ms: Option<u64>,
    /// Runs before this time may be missing in the leader's history, so jobs may run again although they have succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_until: Option<Time>,
    /// The repair that has started. Absent for a dry run, and if there is nothing to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<Repair>,
}

/// The jobs of a chain in one slot of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PlannedSlot {
    /// The slot.
    pub slot: Time,
    /// Those that run, parents first.
    pub runs: Vec<String>,
    /// Those that have succeeded already, or whose failure is skipped.
    pub succeeded: Vec<String>,
    /// Those that also wait for a job outside the repair, and start when that has ended.
    pub deferred: Vec<String>,
    /// The others: disabled, still running, or their parents do not start them.
    pub left_out: Vec<String>,
}

/// Response to a skip.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SkipResult {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The job of the request.
    pub job: String,
    /// Number of slots that are skipped.
    pub count: u64,
    /// The first of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<Time>,
    /// The last of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Time>,
    /// The next slot that runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Time>,
    /// With `failed`: what runs behind the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RepairPlan>,
}

/// Response to the cancellation of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RepairCancelled {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The repair.
    pub repair: Repair,
}

/// The progress of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Repair {
    /// What was requested.
    pub kind: RepairKind,
    /// The job that it was requested for.
    pub job: String,
    /// Its state.
    pub state: RepairState,
    /// When it was requested.
    pub started_at: Time,
    /// When it has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Number of slots in which it has something to do.
    pub slots: u32,
    /// Number of those that are complete.
    pub slots_done: u32,
    /// The slot that it works on, or has stopped at.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<Time>,
    /// The jobs that have a queued or active run of it.
    pub active: Vec<String>,
    /// The job that has not succeeded, if it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_job: Option<String>,
    /// All that as a sentence.
    pub summary: String,
}

/// The kind of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum RepairKind {
    /// It continues a chain from what failed.
    Rerun,
    /// It continues a chain behind a failed job.
    Skip,
    /// It runs past slots.
    Backfill,
}

/// The state of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum RepairState {
    /// It is in progress.
    Running,
    /// All its slots are complete.
    Succeeded,
    /// It has stopped because a job has not succeeded.
    Failed,
    /// A client has cancelled it, or removed one of its jobs.
    Cancelled,
}

impl From<repair::RepairKind> for RepairKind {
    fn from(kind: repair::RepairKind) -> Self {
        match kind {
            repair::RepairKind::Rerun => Self::Rerun,
            repair::RepairKind::Skip => Self::Skip,
            repair::RepairKind::Backfill => Self::Backfill,
        }
    }
}

impl Repair {
    /// The repair in progress that has the job in its chain, or else the last one that was requested for the job.
    pub fn of_job(state: &ClusterState, job: &JobName) -> Option<Self> {
        state.repair_of(job).or_else(|| state.repairs.get(job)).map(|repair| Self::new(state, repair))
    }

    /// Describes a repair, with its runs in `state`.
    pub fn new(state: &ClusterState, repair: &repair::Repair) -> Self {
        let (tag, slot) = (&repair.tag, repair.slots.first());
        let started = slot.into_iter().flat_map(|slot| slot.steps.keys());
        let active: Vec<String> =
            started.filter(|job| state.has_run_of_repair(job, tag)).map(ToString::to_string).collect_vec();
        let (done, planned) = (repair.slots_done, repair.slots_planned);
        let place = slot.map(|slot| format!(" at slot {}", slot.at)).unwrap_or_default();
        let place = if planned > 1 { format!("{place}, with {done} of {planned} slots complete") } else { place };
        let (progress, failed_job, text) = match repair.end.as_ref().map(|(end, _)| end) {
            None if active.is_empty() => (RepairState::Running, None, format!("is{place}")),
            None => (RepairState::Running, None, format!("runs {}{place}", active.join(", "))),
            Some(RepairEnd::Succeeded) => (RepairState::Succeeded, None, "is complete".to_owned()),
            Some(RepairEnd::Failed(job)) => {
                (RepairState::Failed, Some(job.to_string()), format!("has stopped{place}: {job} has not succeeded"))
            }
            Some(RepairEnd::Cancelled) => (RepairState::Cancelled, None, format!("was cancelled{place}")),
            Some(RepairEnd::Removed(job)) => (RepairState::Cancelled, None, format!("has stopped{place}: {job} was removed")),
        };
        Self {
            kind: tag.kind.into(),
            job: tag.job.to_string(),
            state: progress,
            started_at: tag.at.into(),
            ended_at: repair.end.as_ref().map(|(_, at)| (*at).into()),
            slots: planned,
            slots_done: done,
            slot: slot.map(|slot| slot.at.into()),
            active,
            failed_job,
            summary: format!("{tag} {text}"),
        }
    }
}
