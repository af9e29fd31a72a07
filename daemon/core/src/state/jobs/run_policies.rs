//! The commands and checks that the [policies](crate::model::jobs::job_policies) of jobs add.

use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, RunId, TaskId};
use crate::model::jobs::job::{AttemptReport, Callback, Run, RunState, Siblings, SkipReason, Skipped, StopReason, Trigger};
use crate::model::jobs::job_policies::Missed;
use crate::model::tasks::run_spec::task_id;
use crate::model::tasks::task::TaskState;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, EventSink, Rejection};
use std::collections::BTreeSet;

impl ClusterState {
    /// The unfinished run whose current attempt was launched as this task. The task may have terminated.
    pub fn run_of_task(&self, task: &TaskId) -> Option<&Run> {
        self.runs.get(&task.run()?).filter(|run| !matches!(run.state, RunState::Queued { .. }) && task_id(run) == *task)
    }

    /// Checks that the policies allow a queued run to be launched on an agent.
    pub(in crate::state) fn check_run_launch(&self, run: &Run, agent: &AgentId) -> Result<(), Rejection> {
        let Some(job) = self.jobs.get(&run.job).map(|entry| &entry.job) else { return Ok(()) };
        let is_misplaced = run.node.as_ref().map_or(job.policies.every_node && run.attempt == 0, |node| node != agent);
        if is_misplaced || run.stopped.is_some() {
            return Err(Rejection::Stale(format!("run {}", run.id)));
        }
        match job.pools().find(|(pool, size)| self.pool_use(pool) >= *size) {
            Some((pool, _)) => Err(Rejection::LimitReached(format!("pool {} is full", pool.name))),
            None => Ok(()),
        }
    }

    /// Records what the launch of an attempt means for the policies.
    pub(in crate::state) fn record_run_launch(&mut self, id: &RunId) {
        let Some(job) = self.runs.get(id).and_then(|run| self.jobs.get(&run.job)).map(|entry| &entry.job) else { return };
        if job.policies.is_async
            && let Some(run) = self.runs.get_known_mut(id)
        {
            run.callback = Some(Callback::Awaited);
        }
        let name = job.name.clone();
        self.enter_pools(&name, id);
    }

    pub(in crate::state) fn skip_slots(
        &mut self,
        skipped: &Skipped,
        next: Option<Timestamp>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let entry = self.jobs.get(&skipped.job).ok_or_else(|| Rejection::NotFound(format!("job {}", skipped.job)))?;
        let is_current = match entry.job.trigger {
            Trigger::Schedule(_) => entry.record.next == Some(skipped.first) && next.is_none_or(|next| next > skipped.last),
            Trigger::Parents(_) => {
                next.is_none()
                    && entry.record.is_released(entry.job.policies.run_on)
                    && entry.record.slot_of_parents().is_none_or(|slot| slot == skipped.first)
            }
        };
        if !is_current || entry.job.disabled || skipped.last < skipped.first {
            return Err(Rejection::Stale(format!("job {}", skipped.job)));
        }
        if let Some(entry) = self.jobs.get_known_mut(&skipped.job) {
            entry.record.next = next;
            entry.record.parent_successes.values_mut().for_each(|count| *count = 0);
        }
        self.record_skip(skipped.clone(), events);
        Ok(())
    }

    /// Reports skipped slots. Those that the definition does not expect cause a notice, one for each reason and hour.
    pub(in crate::state) fn record_skip(&mut self, skipped: Skipped, events: &mut EventSink) {
        let Some(entry) = self.jobs.get_mut(&skipped.job) else { return };
        let hour = |slot: Timestamp| slot.0.div_euclid(3_600_000);
        let is_repeated = entry
            .record
            .last_skipped
            .as_ref()
            .is_some_and(|before| before.reason == skipped.reason && hour(before.last) == hour(skipped.last));
        if entry.record.last_skipped.as_ref().is_none_or(|before| before.last <= skipped.last) {
            entry.record.last_skipped = Some(Box::new(skipped.clone()));
        }
        let reason = match skipped.reason {
            SkipReason::Missed if entry.job.policies.missed != Missed::Latest => Some("missed by more than epsilon"),
            SkipReason::Deadline => Some("not launched before the startDeadline"),
            SkipReason::Missed | SkipReason::Overlap | SkipReason::Requested => None,
        };
        if let Some(reason) = reason.filter(|_| !is_repeated && !self.notifiers.is_empty()) {
            let detail = match skipped.count {
                1 => format!("its slot was {reason}"),
                count => format!("{count} slots until {} were {reason}", skipped.last),
            };
            let notice = Notice::new(Subject::Job(skipped.job.clone()), Cause::Skipped, events.at).because(&detail);
            self.notify(&Notice { since: Some(skipped.first), ..notice });
        }
        events.push(EventKind::SlotsSkipped(skipped));
    }

    pub(in crate::state) fn assign_nodes(
        &mut self,
        id: &RunId,
        first: &AgentId,
        others: &[(RunId, AgentId)],
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let run = self.runs.get(id).ok_or_else(|| Rejection::NotFound(format!("run {id}")))?;
        let entry = self.jobs.get(&run.job).ok_or_else(|| Rejection::NotFound(format!("job {}", run.job)))?;
        let (own, mut ids) = (RunId::range_of(&run.job), BTreeSet::new());
        let are_new = others.iter().all(|(other, _)| {
            own.contains(other)
                && other.number() > entry.record.last_run_number
                && !self.runs.contains_key(other)
                && entry.record.history.iter().all(|ended| ended.id != *other)
                && ids.insert(other)
        });
        let is_waiting = matches!(run.state, RunState::Queued { .. }) && run.node.is_none() && run.stopped.is_none();
        if !(are_new && is_waiting && entry.job.policies.every_node) {
            return Err(Rejection::Stale(format!("run {id}")));
        }
        let shared = Run { siblings: Some(Siblings { first: id.clone(), worst: None }), ..run.clone() };
        if let Some(entry) = self.jobs.get_known_mut(&shared.job) {
            let numbers = ids.into_iter().chain([id]).map(RunId::number);
            entry.record.last_run_number = numbers.fold(entry.record.last_run_number, Ord::max);
        }
        for (id, node) in std::iter::once((id, first)).chain(others.iter().map(|(id, node)| (id, node))) {
            let host = self.agents.get(node).map(|agent| agent.info.host.clone());
            let run = Run { id: id.clone(), node: Some(node.clone()), host, ..shared.clone() };
            if self.runs.insert(id.clone(), run.clone()).is_none() {
                self.index.byte_counts.start_run(&run);
            }
            events.push(EventKind::RunChanged(Box::new(run)));
        }
        Ok(())
    }

    pub(in crate::state) fn stop_run(
        &mut self,
        id: &RunId,
        reason: StopReason,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let run = self.runs.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("run {id}")))?;
        let is_queued = matches!(run.state, RunState::Queued { .. });
        let is_allowed = match reason {
            StopReason::Replaced | StopReason::Requested => true,
            StopReason::Deadline => is_queued && run.attempt == 0,
            StopReason::NodeLost | StopReason::NodeFull => is_queued,
        };
        if !is_allowed || run.stopped.is_some() {
            return Err(Rejection::Stale(format!("run {id}")));
        }
        run.stopped = Some(reason);
        if let RunState::Active { task } = run.state.clone()
            && self.tasks.get(&task).is_some_and(|task| task.kill.is_none())
        {
            self.kill_task(&task, reason.as_str(), events.at, events).expect("the task exists and has no kill request");
        }
        Ok(())
    }

    pub(in crate::state) fn report_attempt(
        &mut self,
        task: &TaskId,
        report: AttemptReport,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let id = self.run_of_task(task).map(|run| run.id.clone());
        let run = id.and_then(|id| self.runs.get_mut(&id)).ok_or_else(|| Rejection::NotFound(format!("task {task}")))?;
        match report {
            // Progress may be frequent, and is no change of the state of the run.
            AttemptReport::Progress { elements } => {
                run.elements = Some(run.elements.unwrap_or(0).saturating_add(elements));
                return Ok(());
            }
            AttemptReport::Ended { code } if run.callback == Some(Callback::Awaited) => {
                run.callback = Some(Callback::Code(code));
                run.heed_callback();
            }
            AttemptReport::TimedOut if run.awaits_callback() => {
                run.overrule_success(TaskState::Failed, None, "its callback did not arrive within maxCompletionTime");
            }
            AttemptReport::Ended { .. } | AttemptReport::TimedOut => return Err(Rejection::Stale(format!("task {task}"))),
        }
        // The attempt has lasted until now, and not only until its process exited.
        if let RunState::AttemptEnded { at, .. } = &mut run.state {
            run.ended_at = run.ended_at.map(|ended_at| ended_at + events.at.since(*at));
            *at = events.at;
            if let Some((attempt, ended_at)) = run.attempts.last_mut().zip(run.ended_at) {
                attempt.ended_at = ended_at;
            }
        }
        events.push(EventKind::RunChanged(Box::new(run.clone())));
        Ok(())
    }
}
