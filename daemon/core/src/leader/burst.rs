//! Plans a *burst* before it is due: the slots of many jobs in the same millisecond, such as midnight. When it is due, the leader only
//! has to propose the starts and the launches, and need not wait for the results of the first to decide about the second.
//!
//! A copy of the scheduler plans it. To the scheduler itself, the commands are like those of an earlier leader.

use super::{LAUNCHES_MAX, Scheduler};
use crate::ids::{AgentId, JobName};
use crate::job_policies::LATENESS_MIN;
use crate::state::{ClusterState, Command};
use crate::task::Workload;
use crate::time::{Millis, Now, Timestamp};
use std::collections::BTreeSet;
use std::time::Duration;

/// The smallest burst. Fewer slots are decided within a few milliseconds.
pub const BURST_MIN: usize = 100;

/// The planned commands of a burst.
#[derive(Debug)]
pub struct Burst {
    /// When it is due.
    pub at: Timestamp,
    planned_on: ClusterState,
    starts: Vec<Command>,
    launches: Vec<Command>,
}

/// How long before a burst of this size its planning starts. The leader decides nothing else in that time.
fn lead(slots: usize) -> Millis {
    Millis(20 + slots as u64 / 10)
}

impl Scheduler {
    /// When to [plan](Self::plan_burst) the next burst, if the next timers are one and that is not after `until`. Slots that need more
    /// than one decision to be launched are not planned.
    pub fn burst_planned_at(&self, now: Timestamp, until: Timestamp) -> Option<Timestamp> {
        let at = self.timers.next().filter(|at| *at > now && *at - lead(LAUNCHES_MAX) <= until)?;
        let slots = self.timers.count_next(LAUNCHES_MAX + 1);
        (BURST_MIN..=LAUNCHES_MAX).contains(&slots).then(|| at - lead(slots)).filter(|planned_at| *planned_at <= until)
    }

    /// Decides as it would when the next timer is due, and keeps the commands that start and launch runs.
    pub fn plan_burst(
        &self,
        state: &ClusterState,
        last_contact: &dyn Fn(&AgentId) -> Option<Duration>,
        now: Now,
        new_id: &mut dyn FnMut() -> String,
    ) -> Burst {
        let at = self.timers.next().unwrap_or(now.time);
        let then = Now { time: at, monotonic: now.monotonic + at.since(now.time).to_duration() };
        let (mut scheduler, mut started) = (self.clone(), state.clone());
        let mut starts = scheduler.decide(state, last_contact, then, new_id).commands;
        starts.retain(|command| {
            matches!(command, Command::StartRun { .. } | Command::SkipSlots { .. }) && started.apply(command).result.is_ok()
        });
        let mut launches = scheduler.decide(&started, last_contact, then, new_id).commands;
        launches.retain(|command| matches!(command, Command::LaunchTask { .. }) && job_of(command).is_some());
        Burst { at, planned_on: state.clone(), starts, launches }
    }
}

impl Burst {
    /// The starts and the launches, to be proposed in this order. Omits those of jobs that have changed since the plan, and all if the
    /// clock was changed. The next decision takes care of these.
    pub fn into_proposals(self, state: &ClusterState, now: Timestamp) -> [Vec<Command>; 2] {
        let Self { at, planned_on, starts, launches } = self;
        if now < at || now.since(at) >= LATENESS_MIN {
            return [Vec::new(), Vec::new()];
        }
        let mut changed = BTreeSet::new();
        for (name, _, entry) in state.jobs.changes_since(&planned_on.jobs) {
            changed.insert(name);
            // A job that has become ready must start before its parents start again.
            changed.extend(entry.into_iter().flat_map(|entry| entry.record.parent_successes.keys()));
        }
        changed.extend(state.runs.changes_since(&planned_on.runs).filter_map(|(_, old, new)| Some(&new.or(old)?.job)));
        [starts, launches].map(|mut commands| {
            commands.retain(|command| job_of(command).is_some_and(|job| !changed.contains(job)));
            commands
        })
    }
}

fn job_of(command: &Command) -> Option<&JobName> {
    match command {
        Command::StartRun { run, .. } => Some(&run.job),
        Command::SkipSlots { skipped, .. } => Some(&skipped.job),
        Command::LaunchTask { launch, .. } => match &launch.spec.workload {
            Workload::Run { job, .. } => Some(job),
            Workload::App { .. } | Workload::Framework { .. } => None,
        },
        _ => None,
    }
}
