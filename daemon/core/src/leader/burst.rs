//! Starts the runs of a *burst* shortly before they are due: the slots of many jobs in the same millisecond, such as midnight. They are
//! launched like any others, and the sessions [keep their tasks](super::session::Session::time_until_due) until the slot.
//! So the decisions and the writes to the log are over by then.

use super::Scheduler;
use super::changes::WorkloadId;
use crate::feature::Feature;
use crate::job::{Job, LEAD_MAX, RunState};
use crate::runs;
use crate::state::{ClusterState, Command, JobEntry};
use crate::time::{Millis, Timestamp};

/// The smallest burst. Fewer slots are decided within a few milliseconds.
pub const BURST_MIN: usize = 100;

/// The runs of the smallest burst are recorded this long before their slot.
const LEAD_MIN: Millis = Millis(75);

/// Each millisecond more is for this many slots.
const SLOTS_PER_MILLI: usize = 4;

impl Scheduler {
    /// When to start the runs of the next timers, if these are a burst, and when they are due.
    pub(super) fn next_burst(&mut self, state: &ClusterState) -> Option<(Timestamp, Timestamp)> {
        let at = self.timers.next().filter(|_| state.has(Feature::Bursts))?;
        let slots_max = BURST_MIN + (LEAD_MAX.0 - LEAD_MIN.0) as usize * SLOTS_PER_MILLI;
        let more = self.timers.count_next(slots_max).checked_sub(BURST_MIN)?;
        Some((at - LEAD_MIN - Millis((more / SLOTS_PER_MILLI) as u64), at))
    }

    /// Starts the runs of the burst that is due `at`, if their decision cannot depend on what other runs do until then.
    pub(super) fn start_burst(&self, state: &ClusterState, at: Timestamp, now: Timestamp) -> Vec<Command> {
        let names = self.timers.next_keys().filter_map(|key| if let WorkloadId::Job(name) = key { Some(name) } else { None });
        let is_due = |JobEntry { job, record }: &&JobEntry| record.next.is_some_and(|next| job.due_at(next) == at);
        let jobs = names.filter_map(|name| state.jobs.get(name)).filter(is_due).map(|entry| &entry.job);
        // The start of a parent resets what its children have counted.
        let (early, others): (Vec<&Job>, Vec<&Job>) = jobs.partition(|job| {
            job.policies.pools.is_empty()
                && state.runs_of_job(&job.name).next().is_none()
                && state.children_of(&job.name).next().is_none()
        });
        // The early runs would take its resources.
        if others.iter().any(|job| job.high_priority) {
            return Vec::new();
        }
        let mut commands = runs::decide(state, early.iter().map(|job| &job.name), at).commands;
        commands.retain_mut(|command| {
            let Command::StartRun { run, at: recorded_at, .. } = command else { return false };
            (run.state, *recorded_at) = (RunState::Queued { not_before: now }, now);
            true
        });
        commands
    }
}
