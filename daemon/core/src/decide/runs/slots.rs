//! Which slots get no run.

use crate::model::ids::JobName;
use crate::model::jobs::job::{Job, SkipReason, Skipped};
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command};

/// Why a client cannot skip slots.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SkipError {
    /// The job does not exist.
    #[error("the job does not exist")]
    Unknown,
    /// It has no schedule, or that is exhausted.
    #[error("the job has no next slot; to keep its parents from starting it, disable it")]
    NoSlot,
    /// It runs no slots anyway.
    #[error("the job is disabled, so it runs no slot; enable it first")]
    Disabled,
    /// Its next slot is after the given time.
    #[error("the job has no slot until then")]
    NoneUntil {
        /// That slot.
        next: Timestamp,
    },
}

/// The command that skips the next slot of a job, or all its slots up to and including `until`.
///
/// # Errors
/// There is no such slot.
pub fn skip_next(state: &ClusterState, job: &JobName, until: Option<Timestamp>, now: Timestamp) -> Result<Command, SkipError> {
    let entry = state.jobs.get(job).ok_or(SkipError::Unknown)?;
    let next = entry.record.next.ok_or(SkipError::NoSlot)?;
    if entry.job.disabled {
        return Err(SkipError::Disabled);
    }
    let last = newest_after(&entry.job, next, until.unwrap_or(next), 0).ok_or(SkipError::NoneUntil { next })?;
    Ok(skip(&entry.job, next, last, SkipReason::Requested, now))
}

/// The command that skips the slots from `first` to `last`.
pub(super) fn skip(job: &Job, first: Timestamp, last: Timestamp, reason: SkipReason, now: Timestamp) -> Command {
    let skipped = Skipped { job: job.name.clone(), first, last, count: job.count_slots(first, last).max(1), reason };
    Command::SkipSlots { skipped, next: job.slot_after(last), at: now }
}

/// The newest of the slots from `first` to `until`, after `kept` of them have been set aside. The time depends only on `kept`.
pub(super) fn newest_after(job: &Job, first: Timestamp, until: Timestamp, kept: u32) -> Option<Timestamp> {
    if first > until {
        return None;
    }
    job.slots_back_from(until).take_while(|slot| *slot > first).chain([first]).nth(kept as usize)
}

/// The newest time that is more than `lateness` before `now`.
pub(super) fn later_than(lateness: Millis, now: Timestamp) -> Timestamp {
    now - lateness - Millis(1)
}
