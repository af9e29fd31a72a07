//! Starts the runs of a *burst* shortly before they are due: the slots of many jobs in the same millisecond, such as midnight. They are
//! launched like any others, and the sessions [keep their tasks](time_until_due) until the slot. So the decisions and the writes to the
//! log are over by then.

use super::Scheduler;
use super::changes::WorkloadId;
use crate::feature::Feature;
use crate::ids::JobName;
use crate::job::RunState;
use crate::runs;
use crate::state::{ClusterState, Command, JobEntry};
use crate::time::{Millis, Timestamp};
use crate::unit::Assignment;

/// The smallest burst. Fewer slots are decided within a few milliseconds.
pub const BURST_MIN: usize = 100;

/// The runs of the smallest burst are recorded this long before their slot, and those of any burst at most.
const LEAD_MIN: Millis = Millis(75);
const LEAD_MAX: Millis = Millis(500);

/// Each millisecond more is for this many slots.
const SLOTS_PER_MILLI: usize = 4;

impl Scheduler {
    /// When to start the runs of the next timers, if these are a burst, and when they are due.
    pub(super) fn next_burst(&self, state: &ClusterState) -> Option<(Timestamp, Timestamp)> {
        let at = self.timers.next().filter(|_| state.has(Feature::Bursts))?;
        let slots_max = BURST_MIN + (LEAD_MAX.0 - LEAD_MIN.0) as usize * SLOTS_PER_MILLI;
        let more = self.timers.next_keys().take(slots_max).count().checked_sub(BURST_MIN)?;
        Some((at - LEAD_MIN - Millis((more / SLOTS_PER_MILLI) as u64), at))
    }

    /// Starts the runs of the burst that is due `at`. Where the decision depends on what other runs do until then, it is left for that time:
    /// for jobs with an unfinished run, and for parents, whose start resets what their children have counted.
    pub(super) fn start_burst(&self, state: &ClusterState, at: Timestamp, now: Timestamp) -> Vec<Command> {
        let is_certain = |name: &&JobName| {
            let is_due = |JobEntry { job, record }: &JobEntry| record.next.is_some_and(|next| job.due_at(next) == at);
            state.jobs.get(*name).is_some_and(is_due)
                && state.runs_of_job(name).next().is_none()
                && state.children_of(name).next().is_none()
        };
        let jobs = self.timers.next_keys().filter_map(|key| if let WorkloadId::Job(name) = key { Some(name) } else { None });
        let mut commands = runs::decide(state, jobs.filter(is_certain), at).commands;
        commands.retain_mut(|command| {
            let Command::StartRun { run, at: recorded_at, .. } = command else { return false };
            (run.state, *recorded_at) = (RunState::Queued { not_before: now }, now);
            true
        });
        commands
    }
}

/// How long an assignment must wait, so that no run of a burst starts before its slot. This follows from the state, so it also holds after a
/// change of the leader.
pub fn time_until_due(state: &ClusterState, assignment: &Assignment, now: Timestamp) -> Millis {
    let runs = assignment.tasks.iter().filter(|task| task.committed_seq == 0).filter_map(|task| state.run_of_task(&task.id));
    // A longer time means that the clock was set back.
    runs.map(|run| run.due().since(now)).max().unwrap_or_default().min(LEAD_MAX)
}
