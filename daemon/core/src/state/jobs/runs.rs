//! Commands that start, retry and finish runs, and what their results mean for the job and its dependents.

use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::{self, Notice, Subject};
use crate::model::event::EventKind;
use crate::model::ids::{JobName, RunId};
use crate::model::jobs::job::{Cause, JobRecord, Run, RunResult, RunState, SkipReason, Skipped, StopReason};
use crate::model::jobs::job_policies::{Missed, Overlap, RunOn};
use crate::model::tasks::task::TaskState;
use crate::model::time::Timestamp;
use crate::state::byte_counts::JobBytes;
use crate::state::{ClusterState, EventSink, JobEntry, Rejection, RunOutcome};
use itertools::Itertools;
use std::sync::Arc;

impl ClusterState {
    /// The most unfinished runs of a job, or with `everyNode` of a job on one node. While the state has reached its maximum size,
    /// each job has one run at a time.
    pub(crate) fn unfinished_runs_max(&self) -> usize {
        if self.is_full() { 1 } else { self.bounds.runs_live as usize }
    }

    pub(in crate::state) fn start_run(
        &mut self,
        run: &Run,
        expected_next: Option<Timestamp>,
        next: Option<Timestamp>,
        remaining: Option<u32>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        // The runs that belong to nodes are limited when they get them.
        let live = self.runs_of_job(&run.job).filter(|other| other.node.is_none()).count();
        let is_full = self.is_full();
        let entry = self.jobs.get_mut(&run.job).ok_or_else(|| Rejection::NotFound(format!("job {}", run.job)))?;
        if self.runs.contains_key(&run.id) || entry.record.history.iter().any(|ended| ended.id == run.id) {
            return Err(Rejection::Exists(format!("run {}", run.id)));
        }
        if live >= self.bounds.runs_live as usize {
            return Err(Rejection::LimitReached(format!("job {} has {live} queued or active runs, the maximum", run.job)));
        }
        let stale = || Rejection::Stale(format!("job {}", run.job));
        match run.cause {
            Cause::Manual => self.check_state_size(|byte_counts| byte_counts.bytes_added_by_run(run))?,
            _ if entry.job.disabled || (live > 0 && (is_full || !entry.job.concurrent)) => return Err(stale()),
            Cause::Slot => {
                if entry.record.next.is_none() || entry.record.next != expected_next {
                    return Err(stale());
                }
                // It was decided together with the skip of a slot that has run, or with the run of one that was skipped.
                let is_miscounted =
                    entry.record.remaining.zip(remaining).is_some_and(|(left, after)| left.saturating_sub(1) != after);
                if is_miscounted && self.version.has(Feature::RunRecords) {
                    return Err(stale());
                }
                entry.record.next = next;
                entry.record.remaining = remaining;
                entry.record.last_slot = entry.record.last_slot.max(Some(run.slot));
                let policies = &entry.job.policies;
                let has_backlogs = policies.missed == Missed::All && policies.overlap == Overlap::Skip && !entry.job.concurrent;
                if has_backlogs && entry.record.backlog_until < Some(run.slot) {
                    let due_until = run.queued_at - entry.job.start_delay();
                    entry.record.backlog_until = next.is_some_and(|next| next <= due_until).then_some(due_until);
                }
            }
            Cause::Parents => {
                if !entry.record.is_released(entry.job.policies.run_on) {
                    return Err(stale());
                }
                entry.record.parent_successes.values_mut().for_each(|count| *count = 0);
            }
        }
        let own_time = if run.cause == Cause::Slot { run.slot } else { run.queued_at };
        if self.has(Feature::RunNumbers)
            && run.id.number() > Some(own_time.0)
            && let Some(entry) = self.jobs.get_known_mut(&run.job)
        {
            entry.record.last_run_number = entry.record.last_run_number.max(run.id.number());
        }
        if self.has(Feature::ParentCycles) && run.repair.is_none() {
            for child in self.index.children.get(&run.job).cloned().unwrap_or_default() {
                self.forget_parent(&child, &run.job);
                if self.has(Feature::LateResults) {
                    self.forget_late_results(&child);
                }
            }
        }
        events.push(EventKind::RunChanged(Box::new(run.clone())));
        self.index.byte_counts.start_run(run);
        self.runs.insert(run.id.clone(), run.clone());
        Ok(())
    }

    pub(in crate::state) fn retry_run(
        &mut self,
        id: &RunId,
        attempt: u32,
        not_before: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let run = self.runs.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("run {id}")))?;
        let ended = match run.state {
            RunState::AttemptEnded { state, .. } if run.attempt + 1 == attempt => state,
            _ => return Err(Rejection::Stale(format!("run {id}"))),
        };
        if self.version.has(Feature::Relaunches) && ended == TaskState::Dropped {
            run.unexecuted += 1;
        }
        run.attempt = attempt;
        run.state = RunState::Queued { not_before };
        run.callback = None;
        let run = Box::new(run.clone());
        self.leave_pools(&run.job, id);
        events.push(EventKind::RunChanged(run));
        Ok(())
    }

    pub(in crate::state) fn finish_run(
        &mut self,
        id: &RunId,
        outcome: RunOutcome,
        release: bool,
        disable: bool,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let run = self.runs.get(id).ok_or_else(|| Rejection::NotFound(format!("run {id}")))?;
        let state = match &run.state {
            RunState::AttemptEnded { .. } if run.awaits_callback() && run.stopped.is_some() => TaskState::Killed,
            RunState::AttemptEnded { state, .. } if !run.awaits_callback() => *state,
            RunState::Queued { .. } if outcome == RunOutcome::Cancelled => TaskState::Dropped,
            RunState::Queued { .. } if run.stopped.is_some() => TaskState::Error,
            _ => return Err(Rejection::Stale(format!("run {id}"))),
        };
        let mut run = self.runs.remove(id).map(Arc::unwrap_or_clone).expect("it was just found");
        self.leave_pools(&run.job, id);
        if let Some(reason) = run.stopped.filter(|_| outcome == RunOutcome::Cancelled || state == TaskState::Error) {
            reason.as_str().clone_into(&mut run.message);
        }
        run.state = RunState::Done { state, at };
        if !run.env.is_empty() {
            self.index.byte_counts.remove_run(&run.job, &run);
            run.env.clear();
            self.index.byte_counts.add_ended_run(&run.job, &run);
        }
        let own = match outcome {
            RunOutcome::Succeeded => RunResult::Succeeded,
            RunOutcome::Failed => RunResult::Failed,
            RunOutcome::Cancelled => match run.stopped {
                Some(StopReason::NodeLost) => RunResult::Omitted,
                Some(StopReason::Requested) => RunResult::Killed,
                None if state == TaskState::Killed => RunResult::Killed,
                _ => RunResult::Withdrawn,
            },
        };
        let result = self.result_of_start(&run, own);
        let counted = match result {
            Some(RunResult::Succeeded) => RunOutcome::Succeeded,
            Some(RunResult::Failed) => RunOutcome::Failed,
            _ => RunOutcome::Cancelled,
        };
        let entry = self.jobs.get(&run.job);
        let is_soft = counted == RunOutcome::Failed && entry.is_some_and(|entry| entry.job.soft_error);
        let release = if run.siblings.is_some() { is_soft || counted == RunOutcome::Succeeded } else { release };
        let disabled_after =
            entry.filter(|_| counted == RunOutcome::Failed && run.repair.is_none()).and_then(failures_at_limit);
        let is_up_to_date = entry.is_none_or(|entry| !entry.record.has_failed_after(&run));
        if let Some(failures) = disabled_after {
            let message = format!("the job is disabled after {failures} consecutive failures");
            if outcome == RunOutcome::Failed {
                let message = format!("{message}; {}", run.message);
                self.notify_of_outcome(&run.job, Some(&Run { message, ..run.clone() }), outcome, at);
            } else {
                // The run on another node has failed, and has had its notice.
                self.notify(&Notice {
                    failures,
                    ..Notice::new(Subject::Job(run.job.clone()), notice::Cause::Failed, at).because(&message)
                });
            }
        } else if outcome == RunOutcome::Failed {
            self.notify_of_outcome(&run.job, Some(&run), outcome, at);
        } else if counted == RunOutcome::Succeeded && is_up_to_date {
            self.notify_of_outcome(&run.job, Some(&run), counted, at);
        }
        if let Some(entry) = self.jobs.get_mut(&run.job) {
            let record = &mut entry.record;
            match counted {
                RunOutcome::Succeeded if is_up_to_date => record.count_success(at),
                RunOutcome::Succeeded => record.success_count += 1,
                RunOutcome::Failed => {
                    record.error_count += 1;
                    record.errors_since_success += 1;
                    record.errors_excused += u64::from(run.repair.is_some());
                    record.last_error = Some(at);
                }
                RunOutcome::Cancelled => {}
            }
            if (disable || disabled_after.is_some()) && !entry.job.disabled {
                entry.job.disabled = true;
                record.disabled_after = disabled_after;
                self.index.byte_counts.define_job(&run.job, JobBytes::of(&entry.job));
            }
            self.index.byte_counts.end_run(&run);
            let attempts = std::mem::take(&mut run.attempts);
            record.history.push(run.clone());
            run.attempts = attempts;
            self.remove_old_runs(&run.job);
        }
        match result {
            Some(_) if run.repair.is_some() => self.repair_run_ended(&run, counted, release),
            Some(result) => self.count_for_children(&run.job, run.slot, result, release),
            None => {}
        }
        let skipped = run.is_skipped().then(|| Skipped {
            job: run.job.clone(),
            first: run.slot,
            last: run.slot,
            count: 1,
            reason: SkipReason::Deadline,
        });
        events.push(EventKind::RunChanged(Box::new(run)));
        skipped.into_iter().for_each(|skipped| self.record_skip(skipped, events));
        Ok(())
    }

    /// The result of the start that has made a finished run; `None` while one of its siblings is unfinished.
    fn result_of_start(&mut self, run: &Run, own: RunResult) -> Option<RunResult> {
        let Some(siblings) = &run.siblings else { return Some(own) };
        let worst = siblings.worst.map_or(own, |worst| worst.max(own));
        let is_sibling = |other: &&Run| other.siblings.as_ref().is_some_and(|theirs| theirs.first == siblings.first);
        let Some(heir) = self.runs_of_job(&run.job).find(is_sibling).map(|heir| heir.id.clone()) else { return Some(worst) };
        let theirs = self.runs.get_mut(&heir)?.siblings.as_mut()?;
        theirs.worst = theirs.worst.max(Some(worst));
        None
    }

    pub(in crate::state) fn mark_job_success(
        &mut self,
        name: &JobName,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        self.notify_of_outcome(name, None, RunOutcome::Succeeded, at);
        let record = &mut self.jobs.get_mut(name).ok_or_else(|| Rejection::NotFound(format!("job {name}")))?.record;
        // The success takes the place of a failed run, so the chain continues with its slot.
        let slot = record.history.last().filter(|_| record.errors_since_success > 0).map_or(at, |run| run.slot);
        record.count_success(at);
        record.parent_successes.values_mut().for_each(|count| *count = 0);
        self.count_for_children(name, slot, RunResult::Succeeded, true);
        events.push(EventKind::JobChanged(name.clone()));
        Ok(())
    }

    fn count_for_children(&mut self, parent: &JobName, slot: Timestamp, result: RunResult, release: bool) {
        if matches!(result, RunResult::Succeeded | RunResult::Killed | RunResult::Failed) || release {
            for child in self.index.children.get(parent).cloned().unwrap_or_default() {
                self.count_for_child(&child, parent, slot, release, result == RunResult::Failed);
            }
            if self.has(Feature::RuledOutJobs) {
                self.count_ruled_out(parent, slot, release, result == RunResult::Failed);
            }
        }
    }

    /// Counts the result of a run of `parent` for a job that follows such results. With `softError` a run has both succeeded and
    /// failed; one that was killed has done neither.
    pub(in crate::state) fn count_for_child(
        &mut self,
        child: &JobName,
        parent: &JobName,
        slot: Timestamp,
        succeeded: bool,
        failed: bool,
    ) {
        let has_slots = self.has(Feature::RunRecords);
        let follows = |run_on, _| match run_on {
            RunOn::Success => succeeded,
            RunOn::Failure => failed,
            RunOn::Always => true,
        };
        let Some(record) = self.affected_child(child, parent, &follows) else { return };
        let Some(count) = record.parent_successes.get_mut(parent) else { return };
        if has_slots {
            let newest = record.parent_slots.entry(parent.clone()).or_insert(slot);
            *newest = if *count > 0 { slot.max(*newest) } else { slot };
        }
        *count = count.saturating_add(1);
    }

    /// Earlier results of a parent that starts no longer count. Otherwise a job with several parents would start after the fast
    /// parents of this cycle and the slow ones of the last. A job that follows failures needs only one, so that stays.
    pub(in crate::state) fn forget_parent(&mut self, child: &JobName, parent: &JobName) {
        if let Some(record) = self.affected_child(child, parent, &|run_on, count| count > 0 && run_on != RunOn::Failure) {
            record.parent_successes.insert(parent.clone(), 0);
        }
    }

    /// Forgets the results for slots that a job has already run for. Otherwise the result of a long branch that was late once would
    /// start the job in the next cycle, before that branch has run, and so in every later cycle.
    fn forget_late_results(&mut self, child: &JobName) {
        let Some(JobEntry { record, .. }) = self.jobs.get(child) else { return };
        let runs = self.runs_of_job(child).chain(record.history.iter());
        let newest = runs.filter(|run| run.cause == Cause::Parents || run.repair.is_some()).map(|run| run.slot).max();
        let late = record.parent_slots.iter().filter(|(_, slot)| Some(**slot) <= newest);
        for parent in late.map(|(parent, _)| parent.clone()).collect_vec() {
            self.forget_parent(child, &parent);
        }
    }

    /// The record of a job, if its `runOn` and its count for `parent` pass `is_affected`. A disabled job misses results like slots.
    fn affected_child(
        &mut self,
        child: &JobName,
        parent: &JobName,
        is_affected: &dyn Fn(RunOn, u32) -> bool,
    ) -> Option<&mut JobRecord> {
        let JobEntry { job, record } = self.jobs.get(child)?;
        // `get_mut` copies the job, so only do that for a change.
        if job.disabled || !is_affected(job.policies.run_on, *record.parent_successes.get(parent)?) {
            return None;
        }
        Some(&mut self.jobs.get_known_mut(child)?.record)
    }
}

/// The number of consecutive failures with one more, if `disableAfter` then disables the job.
fn failures_at_limit(JobEntry { job, record }: &JobEntry) -> Option<u64> {
    let failures = record.errors_since_success.saturating_sub(record.errors_excused) + 1;
    (!job.disabled && failures >= u64::from(job.policies.disable_after?)).then_some(failures)
}

impl JobRecord {
    /// Whether a run is that of a repair, and the job has failed for a later slot. Then its success is no recovery.
    fn has_failed_after(&self, run: &Run) -> bool {
        if run.repair.is_none() || self.errors_since_success == 0 {
            return false;
        }
        // A long backfill removes the failure from the history.
        let newest_regular = || self.parent_slots.values().copied().max().max(self.last_slot);
        self.failures_since_success().map(|(failed, _)| failed.slot).max().or_else(newest_regular) > Some(run.slot)
    }

    fn count_success(&mut self, at: Timestamp) {
        self.success_count += 1;
        self.errors_since_success = 0;
        self.errors_excused = 0;
        self.last_success = Some(at);
    }
}
