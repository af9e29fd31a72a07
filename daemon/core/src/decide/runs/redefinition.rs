//! The next slot of a job that is created or updated.

use crate::model::jobs::job::{Job, JobRecord, SkipReason, Trigger};
use crate::model::jobs::schedule::Schedule;
use crate::model::time::{Millis, Timestamp};
use crate::state::JobEntry;

/// What a job with a new schedule does if the start of that schedule has passed. Only applies to repeating intervals: cron
/// lines and `OnCalendar=` always wait for their next slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PastStart {
    /// Run immediately, for the latest slot that has passed, as in Chronos.
    Runs,
    /// Wait for the next slot.
    Waits,
}

/// The first slot of a new job, and the number of slots to run.
pub fn first_slot(schedule: &Schedule, past_start: PastStart, now: Timestamp) -> (Option<Timestamp>, Option<u32>) {
    let remaining = schedule.repeats();
    if remaining == Some(0) {
        return (None, remaining);
    }
    let passed = if runs_passed_slot(schedule, past_start) { schedule.latest_slot_at_or_before(now) } else { None };
    (passed.or_else(|| schedule.slot_at_or_after(now)), remaining)
}

fn runs_passed_slot(schedule: &Schedule, past_start: PastStart) -> bool {
    past_start == PastStart::Runs && schedule.start().is_some()
}

/// The next slot of a job that is created or updated as `job`, and the number of slots left. An update does not repeat slots
/// that were run:
///
/// - The same schedule, or the rewritten form that the API returns, continues at its next slot and keeps its start. If that
///   slot is already due, it still runs. Exception, as in Chronos: an exhausted schedule with an empty start begins again now
///   ([`PastStart::Runs`]).
/// - A different schedule starts with its first slot that is at most the job's `epsilon` late and after the last slot that was
///   run. With [`PastStart::Waits`] it starts with its first slot from now on.
/// - A job that the update enables starts with its first slot from now on, even if a client has skipped that.
pub fn redefine(
    before: Option<&JobEntry>,
    job: &mut Job,
    past_start: PastStart,
    now: Timestamp,
) -> (Option<Timestamp>, Option<u32>) {
    if job.schedules().nth(1).is_some() {
        return (redefine_several(before, job, now), None);
    }
    let Trigger::Schedule(schedule) = &mut job.trigger else { return (None, None) };
    let Some(before) = before else { return first_slot(schedule, past_start, now) };
    let JobEntry { job: old_job, record } = before;
    let starts_again = |old: &Schedule| {
        past_start == PastStart::Runs && record.next.is_none() && old.text == schedule.text && old.has_empty_start()
    };
    if let Trigger::Schedule(old) = &old_job.trigger
        && old_job.policies.more_schedules.is_empty()
        && old.zone.name() == schedule.zone.name()
        && (old.text == schedule.text || rewritten(before, old) == schedule.text)
        && !starts_again(old)
    {
        *schedule = old.clone();
        let next = match record.next {
            Some(next) if old_job.disabled && !job.disabled => schedule.slot_at_or_after(resumes_at(record, next, now)),
            next => next,
        };
        return (next, record.remaining);
    }
    let remaining = schedule.repeats();
    if remaining == Some(0) {
        return (None, remaining);
    }
    let may_be_late = !old_job.disabled && runs_passed_slot(schedule, past_start);
    let lateness = if may_be_late { job.epsilon } else { Millis(0) };
    let unused = record.last_slot.map_or(Timestamp(i64::MIN), |slot| slot + Millis(1));
    (schedule.slot_at_or_after((now - lateness).max(unused)), remaining)
}

/// The next slot of a job with several schedules. Each that it had before keeps its start. None of them is finite, and a change
/// never runs a slot that has passed.
fn redefine_several(before: Option<&JobEntry>, job: &mut Job, now: Timestamp) -> Option<Timestamp> {
    let Some(JobEntry { job: old_job, record }) = before else { return job.slot_at_or_after(now) };
    let Trigger::Schedule(first) = &mut job.trigger else { return None };
    for schedule in std::iter::once(first).chain(&mut job.policies.more_schedules) {
        if let Some(old) = old_job.schedules().find(|old| old.text == schedule.text && old.zone.name() == schedule.zone.name())
        {
            schedule.clone_from(old);
        }
    }
    if !old_job.schedules().eq(job.schedules()) {
        return job.slot_at_or_after(record.last_slot.map_or(now, |slot| now.max(slot + Millis(1))));
    }
    if old_job.disabled && !job.disabled { job.slot_at_or_after(resumes_at(record, record.next?, now)) } else { record.next }
}

/// From when on a job has slots if it is enabled now.
fn resumes_at(record: &JobRecord, next: Timestamp, now: Timestamp) -> Timestamp {
    let is_skipping =
        record.last_skipped.as_ref().is_some_and(|skipped| skipped.reason == SkipReason::Requested && skipped.last >= now);
    if is_skipping { record.last_slot.map_or(now, |slot| now.max(slot + Millis(1))) } else { next.max(now) }
}

/// The job's schedule as Chronos returns it: the remaining runs, starting with the next slot. `None` for a dependent job.
pub fn rewritten_schedule(entry: &JobEntry) -> Option<String> {
    match &entry.job.trigger {
        // The next slot may be that of another schedule.
        Trigger::Schedule(schedule) if !entry.job.policies.more_schedules.is_empty() => Some(schedule.text.clone()),
        Trigger::Schedule(schedule) => Some(rewritten(entry, schedule)),
        Trigger::Parents(_) => None,
    }
}

fn rewritten(entry: &JobEntry, schedule: &Schedule) -> String {
    let record = &entry.record;
    // For an exhausted schedule, Chronos returns the slot that would come next.
    let after_last = || record.last_slot.and_then(|slot| schedule.slot_after(slot).or(Some(slot)));
    schedule.remaining_from(record.next.or_else(after_last), record.remaining)
}
