//! Decides when a run is retried, stopped or finished.
//!
//! A successful attempt finishes the run. An attempt that was killed on request (`KILLED`) or replaced cancels the run: no retry,
//! and no success for dependents. Every other terminal state, including a lost or drained agent, leads to a retry after the job's delay until
//! the retries are used up; then the run has failed. An attempt that was never executed (`DROPPED`) is launched again immediately
//! and uses up no retry, but only [`RELAUNCHES_MAX`] times per run. One that was stopped for a change of a volume uses up none either.
//! The job of a finite schedule is disabled when the runs of all its slots have finished and the one for the last slot has succeeded.

use super::{callbacks, nodes};
use crate::model::clock::Clock;
use crate::model::cluster::feature::Feature;
use crate::model::jobs::job::{AttemptReport, Cause, Job, Run, RunState, StopReason};
use crate::model::tasks::run_spec::task_id;
use crate::model::tasks::task::TaskState;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command, JobEntry, RunOutcome};

/// How many attempts of a run may be dropped before their execution without using up a retry. After that the cause is probably
/// permanent, and further attempts wait like failures.
pub const RELAUNCHES_MAX: u32 = 3;

/// When a run stops waiting for its first launch or its callback, if ever.
pub(super) fn expires_at(job: &Job, run: &Run, clock: Clock<'_>) -> Option<Timestamp> {
    match run.state {
        RunState::Queued { .. } if run.attempt == 0 && run.cause != Cause::Manual => {
            Some(run.due() + job.policies.start_deadline? + Millis(1))
        }
        RunState::AttemptEnded { at, .. } if run.awaits_callback() => {
            callbacks::deadline(job, run, clock.start(run.id.as_str(), at))
        }
        _ => None,
    }
}

/// The command that finishes, stops or retries a run, if one is due. `unfinished`: all runs of the job that are not finished,
/// including this one.
pub(super) fn advance(
    cluster: &ClusterState,
    entry: &JobEntry,
    run: &Run,
    unfinished: &[&Run],
    clock: Clock<'_>,
) -> Option<Command> {
    let (job, now) = (&entry.job, clock.now);
    let is_cancelled = job.disabled && run.cause != Cause::Manual;
    // `release`: the run counts as a success for the dependents of the job.
    let finish = |outcome, release, disable| Command::FinishRun { run: run.id.clone(), outcome, release, disable, at: now };
    let stop = |reason| Command::StopRun { run: run.id.clone(), reason, at: now };
    let has_expired = expires_at(job, run, clock).is_some_and(|at| at <= now);
    let (state, ended_at) = match &run.state {
        RunState::Queued { .. } => {
            let has_lost_node = run.node.as_ref().is_some_and(|node| !cluster.agents.get(node).is_some_and(nodes::is_usable));
            return match run.stopped {
                Some(reason) if is_failure(run, reason) => Some(finish(RunOutcome::Failed, job.soft_error, false)),
                _ if is_cancelled || run.stopped.is_some() => Some(finish(RunOutcome::Cancelled, false, false)),
                _ if has_lost_node => Some(stop(StopReason::NodeLost)),
                _ => has_expired.then(|| stop(StopReason::Deadline)),
            };
        }
        RunState::AttemptEnded { .. } if run.awaits_callback() && run.stopped.is_none() => {
            return has_expired.then(|| Command::ReportAttempt {
                task: task_id(run),
                report: AttemptReport::TimedOut,
                at: now,
            });
        }
        // Its process has exited before the kill, but its work is not complete.
        RunState::AttemptEnded { at, .. } if run.awaits_callback() => (TaskState::Killed, *at),
        RunState::AttemptEnded { state, at } => (*state, *at),
        RunState::Active { .. } | RunState::Done { .. } => return None,
    };
    // Disabling the job cancels its queued runs, so it must wait for the last of them: runs of a `concurrent` job may overlap.
    let is_last = run.cause == Cause::Slot
        && entry.record.remaining == Some(0)
        && unfinished.iter().all(|other| other.id == run.id || other.cause != Cause::Slot || other.has_succeeded());
    // The order in which the runs finish does not matter, only the result of the one for the last slot.
    let is_for_last_slot = |run: &&Run| run.cause == Cause::Slot && Some(run.slot) == entry.record.last_slot;
    let is_success = |run: &Run| run.has_succeeded() || matches!(run.state, RunState::Done { state: TaskState::Finished, .. });
    let mut runs = unfinished.iter().copied().chain(entry.record.history.iter());
    // A run that is no longer in the history counts as successful, unless this one has failed.
    let disable = is_last && runs.find(is_for_last_slot).map_or(state == TaskState::Finished, is_success);
    match state {
        TaskState::Finished => Some(finish(RunOutcome::Succeeded, true, disable)),
        _ if run.stopped.is_some() => Some(finish(RunOutcome::Cancelled, false, disable)),
        TaskState::Killed => Some(finish(RunOutcome::Cancelled, false, disable)),
        TaskState::Failed
        | TaskState::Error
        | TaskState::Lost
        | TaskState::Dropped
        | TaskState::Gone
        | TaskState::GoneByOperator
        | TaskState::Unknown => {
            // `unexecuted` counts the earlier attempts that were `Dropped`.
            let is_relaunch =
                state == TaskState::Dropped && cluster.has(Feature::Relaunches) && run.unexecuted < RELAUNCHES_MAX;
            let retries_used = run.attempt.saturating_sub(run.unexecuted.min(RELAUNCHES_MAX));
            if is_cancelled || !(is_relaunch || retries_used < job.retries.saturating_add(run.interrupted)) {
                return Some(finish(RunOutcome::Failed, job.soft_error, disable));
            }
            // The time was recorded by another leader, whose clock may have been ahead.
            let not_before = ended_at.min(now) + if is_relaunch { Millis(0) } else { job.retry_delay_after(retries_used) };
            Some(Command::RetryRun { run: run.id.clone(), attempt: run.attempt + 1, not_before, at: now })
        }
        // These states are not terminal.
        TaskState::Staging | TaskState::Starting | TaskState::Running | TaskState::Killing | TaskState::Unreachable => None,
    }
}

/// Whether a run that is stopped in the queue has failed: its work is missing on a node that still counts, or it needed a retry.
fn is_failure(run: &Run, reason: StopReason) -> bool {
    match reason {
        StopReason::NodeFull => true,
        StopReason::Deadline => run.node.is_some(),
        StopReason::NodeLost => run.attempt > run.unexecuted,
        StopReason::Replaced | StopReason::Requested => false,
    }
}
