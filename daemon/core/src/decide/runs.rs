//! Decides which runs of jobs are started, retried and finished, and which may be launched now. A decision depends only on the
//! replicated state and `now`, so a new leader decides the same as the previous one.
//!
//! ```text
//! slot is due  ┐
//! on request   ┼─▶ Queued ──▶ Active ──▶ AttemptEnded ──▶ Done
//! parents done ┘     ▲                       │
//!                    └── retry after a delay ┘
//! ```
//! **Slots** (`starts`). Each slot starts at most one run, or is skipped: `StartRun` and `SkipSlots` advance the job's next slot, and
//! are rejected if it has already been advanced. By default, a slot that is at most `epsilon` late gets its own run, and of the later
//! ones only the newest. So an outage is followed by one late run, not by a burst. Skipped slots do not count as runs
//! of a finite schedule. A disabled job has no slots; after it has been enabled, it continues with future ones.
//!
//! **Overlap.** While a job that is not `concurrent` has a queued or active run, its next slots wait by default. When the run has
//! finished, the rule above applies to them. The successes of its parents also wait, but each only until that parent starts
//! again. Runs on request wait in the queue. The tasks of a job that is not `concurrent` have a lease ([`crate::decide::liveness`]), so
//! runs do not overlap on a node that has lost contact either. Slots also wait while a job has
//! [`Bounds::runs_live`](crate::state::Bounds::runs_live) unfinished runs; runs on request are then rejected.
//!
//! **Pools** are applied when the leader launches, so that a run which fits nowhere keeps no other one waiting.

use crate::model::clock::Clock;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{JobName, RunId};
use crate::model::jobs::job::{Cause, Job, LEASE_DEFAULT, Run, RunState};
use crate::model::jobs::job_policies::NODE_WAIT_MAX;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command, JobEntry};
use itertools::Itertools;
use starts::Starts;
use std::cmp::Reverse;
use std::collections::BTreeMap;

mod callbacks;
mod chains;
mod ids;
mod nodes;
mod redefinition;
mod results;
mod slots;
mod starts;
mod waits;

#[cfg(test)]
mod tests;

pub use callbacks::{ReportError, report};
pub(crate) use ids::unused_id;
pub use redefinition::{PastStart, first_slot, redefine, rewritten_schedule};
pub use results::RELAUNCHES_MAX;
pub use slots::{SkipError, skip_next};
pub use waits::{Wait, wait_of};

/// The decision about some jobs.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RunDecision<'a> {
    /// Commands to propose, in this order.
    pub commands: Vec<Command>,
    /// The jobs that they concern.
    pub acting: Vec<JobName>,
    /// Attempts that may be launched now, the most urgent first.
    pub requests: Vec<RunRequest<'a>>,
    /// Attempts that wait for their retry delay: run, job, and the end of the delay.
    pub delayed: Vec<(RunId, JobName, Timestamp)>,
    /// Runs that wait until another run of their job has finished, or for their nodes.
    pub blocked: Vec<(RunId, JobName)>,
    /// The requests that have waited too long for their node. They are stopped as soon as they are found not to fit.
    pub overdue: Vec<RunId>,
    /// When to decide about a job again even if its state has not changed.
    pub wakes: Vec<(Timestamp, JobName)>,
}

/// An attempt that can be launched. There may be thousands, so its task is only described once an agent has been chosen
/// ([`run_spec`](crate::model::tasks::run_spec)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunRequest<'a> {
    /// The job, with the resources, constraints and priority of the run.
    pub job: &'a Job,
    /// The run. Its current `attempt` is to be launched.
    pub run: &'a Run,
    /// The [lease](crate::model::tasks::task::TaskSpec::lease) of its task.
    pub lease: Option<Millis>,
}

/// Decides about the runs of these jobs, which are in the order of their names. Ignores jobs that do not exist.
pub fn decide<'a, 'b>(
    state: &'a ClusterState,
    jobs: impl IntoIterator<Item = &'b JobName>,
    clock: Clock<'_>,
) -> RunDecision<'a> {
    let (mut decision, now) = (RunDecision::default(), clock.now);
    let (mut starting, mut starts) = (Vec::new(), Vec::new());
    for (name, entry) in jobs.into_iter().filter_map(|name| state.jobs.get_key_value(name)) {
        let unfinished: Vec<&Run> = state.runs_of_job(name).collect_vec();
        // The runs that this decision leaves as they are.
        let mut idle = Vec::new();
        let mut is_finishing = false;
        for &run in &unfinished {
            let command = results::advance(state, entry, run, &unfinished, clock);
            is_finishing |= matches!(command, Some(Command::FinishRun { .. }));
            idle.extend(command.is_none().then_some(run));
            decision.commands.extend(command);
        }
        let (started, wake) = Starts { state, entry, unfinished: &unfinished, is_finishing, now }.decide();
        let is_replacing = started.iter().any(|command| matches!(command, Command::StopRun { .. }));
        decision.acting.extend((idle.len() < unfinished.len() || !started.is_empty()).then(|| name.clone()));
        if !started.is_empty() {
            starting.push(name);
            starts.push(started);
        }
        let expiries = idle.iter().filter_map(|run| results::expires_at(&entry.job, run, clock));
        decision.wakes.extend(wake.into_iter().chain(expiries).min().map(|at| (at, name.clone())));
        // The commands change the job's runs, so the rest follows in the next decision.
        if is_replacing {
            continue;
        }
        if let Some(run) = idle.iter().filter(|run| nodes::needs_node(&entry.job, run)).min_by_key(|run| run.queued_at) {
            let command = nodes::assign(state, entry, run, &unfinished, now);
            decision.acting.extend(command.is_some().then(|| name.clone()));
            decision.commands.extend(command);
        }
        decision.request_launches(
            &entry.job,
            &idle,
            &waits::blockers(&entry.job, &unfinished),
            lease(state, &entry.job),
            clock,
        );
    }
    // Starts come before finishes. The start of a run sets the job's successes to zero in the records of its dependents, and
    // the success of a run that finishes now must remain.
    decision.commands.splice(0..0, chains::children_first(state, &starting, starts));
    decision.requests.sort_by_key(|open| (Reverse(open.job.high_priority), open.run.queued_at, &open.run.id));
    decision
}

/// Whether a job has a run that is not launched or has not been finished, or a start that is due. A disabled job has no starts.
pub(crate) fn is_waiting(state: &ClusterState, name: &JobName, now: Timestamp) -> bool {
    let Some(entry @ JobEntry { job, record }) = state.jobs.get(name) else { return false };
    let is_due = record.next.is_some_and(|next| job.due_at(next) <= now) || record.is_released(job.policies.run_on);
    state.repair_awaited_by(entry).is_some()
        || state.runs_of_job(name).any(|run| (is_due && !job.disabled) || !matches!(run.state, RunState::Active { .. }))
}

/// The [lease](crate::model::tasks::task::TaskSpec::lease) of a job's runs.
pub fn lease(state: &ClusterState, job: &Job) -> Option<Millis> {
    let is_leased = !job.concurrent && state.has(Feature::Leases);
    is_leased.then(|| job.lease.unwrap_or(LEASE_DEFAULT))
}

/// The command that starts a run on request, with arguments to append to those of the job; `None` if the job does not exist.
/// Also works for a disabled job.
pub fn manual_run(state: &ClusterState, job: &JobName, arguments: Vec<String>, now: Timestamp) -> Option<Command> {
    let entry = state.jobs.get(job)?;
    let id = unused_id(entry, state.runs_of_job(job), now);
    let run = Run { arguments, ..Run::new(job, id, now, Cause::Manual, now) };
    let (next, remaining) = (entry.record.next, entry.record.remaining);
    Some(Command::StartRun { run: Box::new(run), expected_next: next, next, remaining, at: now })
}

impl<'a> RunDecision<'a> {
    /// Sorts the queued runs into those that may be launched now, those that are delayed and those that are blocked.
    fn request_launches(
        &mut self,
        job: &'a Job,
        runs: &[&'a Run],
        blockers: &BTreeMap<&RunId, &Run>,
        lease: Option<Millis>,
        clock: Clock<'_>,
    ) {
        for &run in runs {
            let RunState::Queued { not_before } = run.state else { continue };
            let longest = if run.attempt == 0 { Millis(0) } else { job.retry_delay_after(run.attempt) };
            let not_before = clock.end(run.id.as_str(), not_before, longest);
            if blockers.contains_key(&run.id) || nodes::needs_node(job, run) {
                self.blocked.push((run.id.clone(), job.name.clone()));
            } else if not_before > clock.now {
                self.delayed.push((run.id.clone(), job.name.clone(), not_before));
                self.wakes.push((not_before, job.name.clone()));
            } else {
                self.requests.push(RunRequest { job, run, lease });
                if run.node.is_some() {
                    match not_before + NODE_WAIT_MAX {
                        limit if limit > clock.now => self.wakes.push((limit, job.name.clone())),
                        _ => self.overdue.push(run.id.clone()),
                    }
                }
            }
        }
    }
}
