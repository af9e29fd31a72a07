//! The record of a repair: a rerun or a backfill of a chain of jobs. [`repair_plan`](crate::requests::repair_plan) creates it,
//! [`repairs`](crate::decide::repairs) decides its next runs, and `state::repairs` records them.
//!
//! A repair works on one slot at a time. It has its own results of parents, so its runs and those of the regular cycle do not start
//! each other's children.
//!
//! ```text
//! a job in a slot:  pending ──▶ Started ──▶ Succeeded | Tolerated | Cancelled | Failed
//! ```

use crate::model::ids::JobName;
use crate::model::jobs::job_policies::RunOn;
use crate::model::table::Table;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Maximum number of slots in the time range of a backfill.
pub const SLOTS_MAX: usize = 1000;

/// Maximum number of jobs in a chain.
pub const JOBS_MAX: usize = 1000;

/// Maximum of a repair's slots times its jobs.
pub const STEPS_MAX: usize = 10_000;

/// Maximum number of records. The oldest finished repair is removed for a new one.
pub const REPAIRS_MAX: usize = 100;

/// The repairs in progress and the last finished ones, by the job that each was requested for.
pub type Repairs = Table<JobName, Repair>;

/// Jobs, each with those of its parents that are among them.
pub type Chain = BTreeMap<JobName, BTreeSet<JobName>>;

/// What a client has requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RepairKind {
    /// To continue a chain from what failed.
    Rerun,
    /// To continue a chain behind a failed job, as if that had succeeded.
    Skip,
    /// To run past slots of a schedule.
    Backfill,
}

/// Names the repair that a run belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairTag {
    /// Its kind.
    pub kind: RepairKind,
    /// The job that it was requested for.
    pub job: JobName,
    /// When it was requested. Distinguishes the repairs of one job.
    pub at: Timestamp,
}

/// A repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {
    /// Its identity.
    pub tag: RepairTag,
    /// Its jobs, with the dependencies that they had when it was requested.
    pub chain: Chain,
    /// The current slot and those after it. A finished repair keeps only the one at which it has stopped.
    pub slots: Vec<RepairSlot>,
    /// Number of slots at its start.
    pub slots_planned: u32,
    /// Number of slots that are complete.
    pub slots_done: u32,
    /// How and when it has finished.
    pub end: Option<(RepairEnd, Timestamp)>,
}

/// One slot of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairSlot {
    /// The slot that its runs get.
    pub at: Timestamp,
    /// Halfway to the next slot. The results of parents outside the chain belong to this slot if their own is earlier.
    pub horizon: Timestamp,
    /// The jobs of the chain that are not pending.
    pub steps: BTreeMap<JobName, Step>,
}

/// The state of a job in one slot. Of the results of the nodes of one start, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// It does not run in this slot.
    LeftOut,
    /// It also waits for a job that the repair does not run. The regular cycle starts it, and gets the results of the repair for that.
    Deferred,
    /// Its run has been started.
    Started,
    /// It has succeeded, now or before the repair.
    Succeeded,
    /// It has failed, but has `softError`.
    Tolerated,
    /// Its run was killed on request.
    Cancelled,
    /// It has failed.
    Failed,
}

/// How a repair has finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RepairEnd {
    /// All slots are complete.
    Succeeded,
    /// This job has not succeeded for the current slot.
    Failed(JobName),
    /// A client has cancelled it.
    Cancelled,
    /// This job of its chain was removed.
    Removed(JobName),
}

/// A change of a repair. All but `Start` are rejected unless the repair with this tag is in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum RepairChange {
    /// Starts a repair. Rejected while another one has one of its jobs.
    Start(Repair),
    /// A pending job starts for the current slot. Its run follows in the same list of commands.
    StartJob { tag: RepairTag, slot: Timestamp, job: JobName },
    /// Nothing more can run for the current slot. The repair continues with the next one, unless a job has failed.
    FinishSlot { tag: RepairTag, slot: Timestamp },
    /// Starts no more runs, and cancels those that have not been launched.
    Cancel { tag: RepairTag },
}

impl Step {
    /// Whether a job that follows `run_on` counts this result of a parent.
    pub(crate) fn counts_for(self, run_on: RunOn) -> bool {
        match run_on {
            RunOn::Success => matches!(self, Self::Succeeded | Self::Tolerated),
            RunOn::Failure => matches!(self, Self::Tolerated | Self::Failed),
            RunOn::Always => self >= Self::Succeeded,
        }
    }
}

impl RepairSlot {
    /// Whether the results of these parents start a job that follows `run_on`.
    pub(crate) fn releases(&self, parents: &BTreeSet<JobName>, run_on: RunOn) -> bool {
        let counted =
            parents.iter().filter(|parent| self.steps.get(*parent).is_some_and(|step| step.counts_for(run_on))).count();
        counted == parents.len() || (counted > 0 && run_on == RunOn::Failure)
    }

    /// What a job counts as for its children, if the results of these parents can no longer start it.
    pub(crate) fn rules_out(&self, parents: &BTreeSet<JobName>, run_on: RunOn) -> Option<Step> {
        let results = parents.iter().filter_map(|parent| self.steps.get(parent).copied());
        let against = results.filter(|step| *step >= Step::Succeeded && !step.counts_for(run_on));
        match run_on {
            RunOn::Failure => (!parents.is_empty() && against.count() == parents.len()).then_some(Step::Cancelled),
            RunOn::Success | RunOn::Always => against.max(),
        }
    }

    /// Whether a job is in this state.
    pub(crate) fn has(&self, step: Step) -> bool {
        self.steps.values().any(|other| *other == step)
    }
}

impl Repair {
    /// The slot that it works on; `None` if it has finished.
    pub fn current(&self) -> Option<&RepairSlot> {
        self.slots.first().filter(|_| self.end.is_none())
    }

    /// The jobs that it may still start, also through the regular cycle.
    pub fn jobs_to_start(&self) -> impl Iterator<Item = &JobName> {
        let may_start =
            |job: &JobName, slot: &RepairSlot| matches!(slot.steps.get(job), None | Some(Step::Deferred | Step::Started));
        self.chain.keys().filter(move |job| self.slots.iter().any(|slot| may_start(job, slot)))
    }
}

impl fmt::Display for RepairTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            RepairKind::Rerun => write!(f, "the rerun of {}", self.job),
            RepairKind::Skip => write!(f, "the chain behind {}", self.job),
            RepairKind::Backfill => write!(f, "the backfill of {}", self.job),
        }
    }
}
