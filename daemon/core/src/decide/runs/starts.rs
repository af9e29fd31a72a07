//! Decides what happens to the slots of a job that are due, and to the results of its parents.
//!
//! Due slots pass these steps in order. Each may skip the oldest of those that are left:
//!
//! 1. `missed`, for those that are more than `epsilon` late. While they wait for a run, this step waits too.
//! 2. `startDeadline`.
//! 3. `overlap`: `skip` drops all while a run is unfinished, and `replace` all but the newest.
//! 4. The rest start, as far as the job may have more runs.
//!
//! With `missed = "all"`, slots that were already due when a run started do not overlap with it: they wait for it. With
//! `overlap = "skip"` such a *backlog* ends at [`backlog_until`](crate::model::jobs::job::JobRecord::backlog_until): step 1 does not apply to it
//! again, and the slots that become due during its runs are skipped after it.

use super::ids::unused_id;
use super::nodes;
use super::slots::{later_than, newest_after, skip};
use crate::model::cluster::feature::Feature;
use crate::model::jobs::job::{Cause, LEAD_MAX, Run, SkipReason, Skipped, StopReason, Trigger};
use crate::model::jobs::job_policies::{Missed, Overlap};
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command, JobEntry};
use itertools::Itertools;

/// The starts of one job.
pub(super) struct Starts<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) entry: &'a JobEntry,
    pub(super) unfinished: &'a [&'a Run],
    /// Whether this decision finishes one of these. Then nothing is skipped because of it.
    pub(super) is_finishing: bool,
    pub(super) now: Timestamp,
}

impl Starts<'_> {
    /// The commands, and when to decide again.
    pub(super) fn decide(&self) -> (Vec<Command>, Option<Timestamp>) {
        let JobEntry { job, record } = self.entry;
        match (&job.trigger, record.next) {
            _ if job.disabled => (Vec::new(), None),
            (Trigger::Parents(_), _) if self.state.repair_awaited_by(self.entry).is_some() => (Vec::new(), None),
            (Trigger::Parents(_), _) if record.is_released(job.policies.run_on) => (self.after_parents(), None),
            (Trigger::Schedule(_), Some(next)) if job.due_at(next) <= self.now => self.for_slots(next),
            (_, next) => (Vec::new(), next.map(|next| job.due_at(next))),
        }
    }

    /// How many runs may start now.
    fn allowed(&self) -> usize {
        let job = &self.entry.job;
        let unfinished_max = if job.concurrent { self.state.unfinished_runs_max() } else { 1 };
        if job.policies.every_node {
            return nodes::takes_start(self.state, job, self.unfinished, unfinished_max).into();
        }
        unfinished_max.saturating_sub(self.unfinished.len())
    }

    fn overlap(&self) -> Overlap {
        match self.entry.job.policies.overlap {
            _ if self.entry.job.concurrent => Overlap::Wait,
            Overlap::Skip if self.is_finishing => Overlap::Wait,
            // A repair costs no slot.
            _ if !self.unfinished.is_empty() && self.unfinished.iter().all(|run| run.repair.is_some()) => Overlap::Wait,
            overlap => overlap,
        }
    }

    /// Stops the runs that a start replaces. It waits for those of a repair.
    fn replace(&self) -> impl Iterator<Item = Command> {
        let runs = self.unfinished.iter().filter(|run| run.stopped.is_none() && run.repair.is_none() && !run.has_succeeded());
        runs.map(|run| Command::StopRun { run: run.id.clone(), reason: StopReason::Replaced, at: self.now })
    }

    fn after_parents(&self) -> Vec<Command> {
        let (JobEntry { job, record }, now) = (self.entry, self.now);
        let slot = record.slot_of_parents().unwrap_or(now);
        let mut commands = if self.overlap() == Overlap::Replace { self.replace().collect_vec() } else { Vec::new() };
        if self.allowed() > 0 {
            let id = unused_id(self.entry, self.unfinished.iter().copied(), now);
            let run = Run { due_at: (slot != now).then_some(now), ..Run::new(&job.name, id, slot, Cause::Parents, now) };
            let (next, remaining) = (record.next, record.remaining);
            commands.push(Command::StartRun { run: Box::new(run), expected_next: next, next, remaining, at: now });
        } else if self.overlap() == Overlap::Skip {
            let skipped = Skipped { job: job.name.clone(), first: slot, last: slot, count: 1, reason: SkipReason::Overlap };
            commands.push(Command::SkipSlots { skipped, next: None, at: now });
        }
        commands
    }

    fn for_slots(&self, first: Timestamp) -> (Vec<Command>, Option<Timestamp>) {
        let (JobEntry { job, record }, now) = (self.entry, self.now);
        let (policies, overlap, allowed, delay) = (&job.policies, self.overlap(), self.allowed(), job.start_delay());
        // The slots up to this time are due.
        let clock = now - delay;
        let (mut commands, mut next) = (Vec::new(), Some(first));
        let is_recorded = self.state.has(Feature::RunRecords);
        // Returns the next slot afterwards.
        let mut skip_until = |until, kept, reason| {
            let first = next?;
            if let Some(last) = newest_after(job, first, until, kept) {
                commands.extend(is_recorded.then(|| skip(job, first, last, reason, now)));
                next = job.slot_after(last);
            }
            next
        };
        let mut oldest = Some(first);
        let is_in_backlog = record
            .backlog_until
            .and_then(|until| newest_after(job, first, until, 0))
            .is_some_and(|last| policies.start_deadline.is_none_or(|deadline| last > later_than(deadline, clock)));
        let skips_missed = !is_in_backlog && (allowed > 0 || overlap != Overlap::Wait);
        if skips_missed {
            oldest = skip_until(later_than(job.epsilon, clock), policies.missed_kept(), SkipReason::Missed);
        }
        if let Some(deadline) = policies.start_deadline {
            oldest = skip_until(later_than(deadline, clock), 0, SkipReason::Deadline);
        }
        let due_before =
            |run: &&Run| record.backlog_until.filter(|_| run.cause == Cause::Slot).unwrap_or(run.queued_at - delay);
        let backlog_end = self.unfinished.iter().map(due_before).min();
        let is_backlog = |slot| policies.missed == Missed::All && backlog_end.is_none_or(|end| slot <= end);
        match (overlap, oldest.filter(|slot| *slot <= clock)) {
            (Overlap::Skip, Some(oldest)) if allowed == 0 && !is_backlog(oldest) => {
                _ = skip_until(clock, 0, SkipReason::Overlap)
            }
            // A run that hangs is replaced also in the middle of a backlog.
            (Overlap::Replace, Some(oldest)) if !newest_after(job, oldest, clock, 0).is_some_and(is_backlog) => {
                skip_until(clock, 1, SkipReason::Overlap);
                commands.extend(self.replace());
            }
            _ => {}
        }

        // Without the commands for them, skipped slots are passed by the start.
        let mut expected_next = if is_recorded { next } else { Some(first) };
        let mut remaining = record.remaining;
        for _ in 0..allowed {
            let Some(slot) = next.filter(|slot| *slot <= clock) else { break };
            remaining = remaining.map(|left| left.saturating_sub(1));
            next = if remaining == Some(0) { None } else { job.slot_after(slot) };
            let started = commands.iter().filter_map(|command| match command {
                Command::StartRun { run, .. } => Some(&**run),
                _ => None,
            });
            // A slot before the job was created may have been run by an older job with the same name, and so may one shortly after.
            let time = if slot <= record.created_at + LEAD_MAX { record.created_at } else { slot };
            let id = unused_id(self.entry, self.unfinished.iter().copied().chain(started), time);
            let due_at = (delay > Millis(0)).then_some(slot + delay);
            let run = Box::new(Run { due_at, ..Run::new(&job.name, id, slot, Cause::Slot, now) });
            commands.push(Command::StartRun { run, expected_next, next, remaining, at: now });
            expected_next = next;
        }

        let wake = match next {
            // A slot that waits is also considered again when a run finishes.
            Some(waiting) if waiting <= clock => {
                let expires_at = policies.start_deadline.map(|deadline| waiting + deadline + Millis(1));
                let superseded_at = (overlap == Overlap::Replace).then(|| job.slot_after(clock)).flatten();
                let in_time = job.slot_after(later_than(job.epsilon, clock)).filter(|_| skips_missed);
                let missed_at = in_time.map(|slot| slot.max(waiting) + job.epsilon + Millis(1));
                [expires_at, superseded_at, missed_at].into_iter().flatten().min()
            }
            next => next,
        };
        (commands, wake.map(|at| at + delay))
    }
}
