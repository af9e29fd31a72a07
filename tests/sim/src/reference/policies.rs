//! The invariants about the policies of jobs. They follow the manual, and use none of the functions that decide about runs: only the
//! slots of a single schedule, and the delay that `spread` gives a job.

use super::Violation;
use drover_core::leader::Decision;
use drover_core::model::clock::Clock;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Cause, Job, Run, RunState, SkipReason, Skipped, StopReason, Trigger};
use drover_core::model::jobs::job_policies::{Missed, Overlap};
use drover_core::model::tasks::task::{TaskState, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, Command, JobEntry, RunOutcome};
use std::collections::BTreeMap;
use std::iter::successors;

/// A decision runs and skips exactly the slots that the policies of their jobs state, in their order. It does so as soon as they are
/// due, and retries attempts after the stated delay.
pub(crate) fn runs_follow_their_policies(state: &ClusterState, decision: &Decision, clock: Clock<'_>) -> Result<(), Violation> {
    let now = clock.now;
    let mut by_job: BTreeMap<&JobName, Vec<&Command>> = BTreeMap::new();
    for command in decision.commands.iter().flat_map(Command::members) {
        if let Some(job) = job_of(state, command) {
            by_job.entry(job).or_default().push(command);
        }
    }
    for (name, JobEntry { job, record }) in &state.jobs {
        let mut judge = Judge { state, job, next: record.next, unfinished: state.runs_of_job(name).collect(), now, clock };
        let verdict = match by_job.get(name) {
            Some(commands) => commands.iter().try_for_each(|command| judge.command(command)),
            None => judge.nothing_is_due(decision.wake_at),
        };
        verdict.map_err(|why| ("runs follow the policies of their job", format!("{name} at {now}: {why}")))?;
    }
    Ok(())
}

/// `before`: the state before the launch of an attempt of `job`.
pub(super) fn no_pool_exceeds_its_size(before: &ClusterState, job: &JobName) -> Result<(), Violation> {
    let job = &before.jobs[job].job;
    for (pool, size) in &job.policies.pools {
        let shares = |other: &Job| other.options.group == job.options.group && other.policies.pools.contains_key(pool);
        let is_active = |run: &&Run| matches!(run.state, RunState::Active { .. }) && shares(&before.jobs[&run.job].job);
        let active = before.runs.values().filter(is_active).count();
        if active >= *size as usize {
            return Err(("no pool exceeds its size", format!("{} is launched while {pool} has {active} runs", job.name)));
        }
    }
    Ok(())
}

/// A backlog starts with the run of a slot if the next one is due too, and consists of the slots that are due then. It stays until a
/// slot after it runs, or the policies change. The judge of decisions relies on this invariant when it reads the end from the state.
pub(super) fn backlogs_end_as_stated(command: &Command, before: &ClusterState, after: &ClusterState) -> Result<(), Violation> {
    for (name, old, new) in after.jobs.changes_since(&before.jobs) {
        let Some(JobEntry { job, record }) = new else { continue };
        let has_backlogs = job.policies.missed == Missed::All && job.policies.overlap == Overlap::Skip && !job.concurrent;
        let kept = old.filter(|old| has_backlogs && old.job.policies == job.policies);
        let mut end = kept.and_then(|old| old.record.backlog_until);
        for command in command.members() {
            if let Command::StartRun { run, next, at, .. } = command
                && (has_backlogs && run.job == *name && run.cause == Cause::Slot)
                && end.is_none_or(|end| end < run.slot)
            {
                let delay = job.due_at(run.slot).since(run.slot);
                end = next.filter(|next| job.due_at(*next) <= *at).map(|_| *at - delay);
            }
        }
        if record.backlog_until != end {
            let details = format!("{name}: it ends at {:?}, not at {end:?}", record.backlog_until);
            return Err(("a backlog only has the slots that were due at its start", details));
        }
    }
    Ok(())
}

fn job_of<'a>(state: &'a ClusterState, command: &'a Command) -> Option<&'a JobName> {
    match command {
        Command::StartRun { run, .. } => Some(&run.job),
        Command::SkipSlots { skipped, .. } => Some(&skipped.job),
        Command::RetryRun { run, .. }
        | Command::FinishRun { run, .. }
        | Command::StopRun { run, .. }
        | Command::AssignNodes { run, .. } => state.runs.get(run).map(|run| &run.job),
        Command::LaunchTask { launch, .. } => match &launch.spec.workload {
            Workload::Run { job, .. } => Some(job),
            _ => None,
        },
        _ => None,
    }
}

/// Follows the commands of a decision for one job.
struct Judge<'a> {
    state: &'a ClusterState,
    job: &'a Job,
    /// The first slot that has neither run nor been skipped.
    next: Option<Timestamp>,
    unfinished: Vec<&'a Run>,
    now: Timestamp,
    clock: Clock<'a>,
}

fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why()) }
}

impl<'a> Judge<'a> {
    fn command(&mut self, command: &'a Command) -> Result<(), String> {
        let state = self.state;
        match command {
            Command::StartRun { run, next, remaining, .. } if run.cause == Cause::Slot => {
                self.start(run)?;
                let following = self.slot_after(run.slot).filter(|_| *remaining != Some(0));
                self.unfinished.push(run);
                self.advance(*next, following)
            }
            Command::StartRun { run, .. } => {
                self.unfinished.push(run);
                Ok(())
            }
            Command::SkipSlots { skipped, next, .. } if matches!(self.job.trigger, Trigger::Schedule(_)) => {
                self.skip(skipped)?;
                self.advance(*next, self.slot_after(skipped.last))
            }
            Command::StopRun { run, reason: StopReason::Deadline, .. } => {
                let run = &state.runs[run];
                require(run.attempt == 0 && self.is_past_deadline(run.due()), || {
                    format!("{} has not missed a deadline", run.id)
                })
            }
            Command::StopRun { run, reason: StopReason::Replaced, .. } => {
                let has_successor = self.next.is_none_or(|slot| self.due(slot) <= self.now) || self.job.policies.every_node;
                require(self.overlap() == Some(Overlap::Replace) && has_successor, || format!("nothing replaces {run}"))
            }
            Command::RetryRun { run, not_before, .. } => self.retry(&state.runs[run], Some(*not_before)),
            Command::FinishRun { run, outcome: RunOutcome::Failed, .. } => self.retry(&state.runs[run], None),
            Command::LaunchTask { launch, .. } => {
                let Workload::Run { run, .. } = &launch.spec.workload else { return Ok(()) };
                let run = &state.runs[run];
                require(run.node.as_ref().is_none_or(|node| *node == launch.agent), || format!("{} leaves its node", run.id))?;
                self.launch(run)
            }
            _ => Ok(()),
        }
    }

    fn advance(&mut self, next: Option<Timestamp>, following: Option<Timestamp>) -> Result<(), String> {
        self.next = next;
        require(next == following, || format!("it continues with {next:?}, not with {following:?}"))
    }

    fn start(&self, run: &Run) -> Result<(), String> {
        let (slot, due) = (run.slot, self.due(run.slot));
        require(Some(slot) == self.next, || format!("{slot} runs, but {:?} is next", self.next))?;
        require(due <= self.now && run.due() == due && !self.job.disabled, || format!("{slot} is not due"))?;
        require(due >= slot && due.since(slot) <= self.job.policies.spread.unwrap_or(Millis(0)), || {
            format!("{due} is not in the spread")
        })?;
        let is_missed = Some(slot) > self.backlog_until() && self.is_dropped_as_missed(slot);
        require(!self.is_past_deadline(due) && !is_missed, || format!("{slot} is too late to run"))?;
        require(!self.is_busy() || self.job.policies.every_node, || format!("{slot} overlaps"))
    }

    fn skip(&self, skipped: &Skipped) -> Result<(), String> {
        let slots: Vec<Timestamp> = self.slots_from(self.next).take_while(|slot| *slot <= skipped.last).collect();
        // Beyond 1000 slots, one that two schedules share may be counted for both.
        let (exactly, schedules) = (slots.len() as u64, 1 + self.job.policies.more_schedules.len() as u64);
        let count = skipped.count.clamp(exactly, exactly + exactly.saturating_sub(1000) * (schedules - 1));
        let range = (slots.first(), slots.last(), count);
        require(range == (Some(&skipped.first), Some(&skipped.last), skipped.count), || format!("{skipped:?}, not {range:?}"))?;
        let has_reason = |slot: &Timestamp| match skipped.reason {
            SkipReason::Missed => self.is_dropped_as_missed(*slot),
            SkipReason::Deadline => self.is_past_deadline(self.due(*slot)),
            SkipReason::Overlap => match self.overlap() {
                Some(Overlap::Skip) => self.is_busy() && self.due(*slot) <= self.now,
                // The next slot would replace it immediately.
                Some(Overlap::Replace) => self.slot_after(*slot).is_some_and(|next| self.due(next) <= self.now),
                Some(Overlap::Wait) | None => false,
            },
            SkipReason::Requested => false,
        };
        require(slots.iter().all(has_reason), || format!("the reason does not hold for all of {skipped:?}"))
    }

    /// `not_before`: when the next attempt is to be launched; `None` if there is none.
    fn retry(&self, run: &Run, not_before: Option<Timestamp>) -> Result<(), String> {
        let RunState::AttemptEnded { state, at } = run.state else { return Ok(()) };
        require(run.stopped.is_none() || not_before.is_none(), || format!("{} was stopped, and is retried", run.id))?;
        let is_uncounted = state == TaskState::Dropped || run.unexecuted + run.interrupted > 0;
        if is_uncounted || run.stopped.is_some() || self.job.disabled {
            return Ok(());
        }
        let (first, policies) = (self.job.retry_delay.0, &self.job.policies);
        let longest = policies.retry_delay_max.map_or(3_600_000, |longest| longest.0);
        let factor = u64::from(policies.retry_backoff_milli.unwrap_or(1000));
        let delay = (0..run.attempt).fold(first, |delay, _| (delay * factor / 1000).min(longest));
        let stated = (run.attempt < self.job.retries).then(|| at.min(self.now) + Millis(delay));
        require(not_before == stated, || format!("{} is retried at {not_before:?}, not at {stated:?}", run.id))
    }

    fn launch(&self, run: &Run) -> Result<(), String> {
        let RunState::Queued { not_before } = run.state else { return Err(format!("{} is not queued", run.id)) };
        let has_waited = self.clock.end(run.id.as_str(), not_before, Millis(u64::MAX)) <= self.now;
        require(has_waited && run.stopped.is_none(), || format!("{} is launched too early, or was stopped", run.id))?;
        require(!self.has_deadline(run) || !self.is_past_deadline(run.due()), || format!("{} has missed its deadline", run.id))
    }

    /// Checks a decision that has no command for the job. `wake_at`: when the leader decides again.
    fn nothing_is_due(&self, wake_at: Option<Timestamp>) -> Result<(), String> {
        if self.job.disabled {
            return Ok(());
        }
        let deadline = |due: Timestamp| Some(due + self.job.policies.start_deadline? + Millis(1));
        let queued = self.unfinished.iter().filter(|run| self.has_deadline(run)).filter_map(|run| deadline(run.due()));
        let is_full = self.unfinished.len() >= self.state.bounds.runs_live as usize;
        // Missed slots that are all to run do not overlap with the run that has started before them.
        let is_backlog =
            |due| self.job.policies.missed == Missed::All && self.unfinished.iter().any(|run| due <= run.queued_at);
        // With `everyNode`, the run that began the backlog may finish before an older one on another node.
        let is_in_backlog = self.next.is_some_and(|slot| Some(slot) <= self.backlog_until());
        // One start at a time waits for its nodes, and none while there is no node for it.
        let has_node = self.state.agents.values().any(|agent| agent.tasks_count_as_running() && agent.cordon.is_none());
        let lacks_nodes = self.job.policies.every_node && self.unfinished.iter().any(|run| run.node.is_none() || !has_node);
        let waits = |due| match self.overlap() {
            None => is_full || lacks_nodes,
            _ if !self.is_busy() => false,
            _ if self.unfinished.iter().any(|run| run.repair.is_some()) => true,
            Some(Overlap::Wait) => true,
            Some(Overlap::Skip) => is_backlog(due) || is_in_backlog,
            Some(Overlap::Replace) => is_backlog(due) || self.unfinished.iter().all(|run| run.stopped.is_some()),
        };
        let slot = self.next.map(|slot| self.due(slot)).and_then(|due| if waits(due) { deadline(due) } else { Some(due) });
        let Some(first) = queued.chain(slot).min() else { return Ok(()) };
        require(first > self.now, || format!("nothing happens, although it is due since {first}; next is {:?}", self.next))?;
        require(wake_at.is_some_and(|at| at <= first), || format!("it is due at {first}, but the leader waits for {wake_at:?}"))
    }

    /// `None`: runs may overlap.
    fn overlap(&self) -> Option<Overlap> {
        (!self.job.concurrent).then_some(self.job.policies.overlap)
    }

    /// The end of the slots that `missed` has already let run. [`backlogs_end_as_stated`] has checked it.
    fn backlog_until(&self) -> Option<Timestamp> {
        self.state.jobs[&self.job.name].record.backlog_until
    }

    fn is_busy(&self) -> bool {
        !self.job.concurrent && !self.unfinished.is_empty()
    }

    fn due(&self, slot: Timestamp) -> Timestamp {
        self.job.due_at(slot)
    }

    fn has_deadline(&self, run: &Run) -> bool {
        run.cause == Cause::Slot && run.attempt == 0 && run.stopped.is_none() && matches!(run.state, RunState::Queued { .. })
    }

    fn is_past_deadline(&self, due: Timestamp) -> bool {
        self.job.policies.start_deadline.is_some_and(|deadline| self.now > due + deadline)
    }

    /// Whether a slot is more than `epsilon` late, and not one of the newest of these that run nevertheless.
    fn is_dropped_as_missed(&self, slot: Timestamp) -> bool {
        let running = match self.job.policies.missed {
            Missed::Skip => 0,
            Missed::Latest => 1,
            Missed::All => self.job.policies.missed_max.unwrap_or(100) as usize,
        };
        self.slots_from(Some(slot)).nth(running).is_some_and(|newer| self.now > self.due(newer) + self.job.epsilon)
    }

    fn slots_from(&self, first: Option<Timestamp>) -> impl Iterator<Item = Timestamp> {
        successors(first, |slot| self.slot_after(*slot))
    }

    fn slot_after(&self, slot: Timestamp) -> Option<Timestamp> {
        let Trigger::Schedule(first) = &self.job.trigger else { return None };
        self.job.policies.more_schedules.iter().chain([first]).filter_map(|schedule| schedule.slot_after(slot)).min()
    }
}
