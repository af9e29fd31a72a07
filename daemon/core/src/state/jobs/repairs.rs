//! Commands about [repairs](crate::model::jobs::repair), and the two places where a repair changes the counts of the regular cycle: a job that it
//! starts uses up the results of its parents for that slot, and a job that it defers gets the results of its runs.

use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::ids::{JobName, RunId};
use crate::model::jobs::job::{Run, RunState};
use crate::model::jobs::job_policies::RunOn;
use crate::model::jobs::repair::{Chain, REPAIRS_MAX, Repair, RepairChange, RepairEnd, RepairKind, RepairTag, Step};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, EventSink, JobEntry, Rejection, RunOutcome};
use itertools::Itertools;
use std::collections::BTreeMap;

impl RepairChange {
    /// The jobs that a client must be allowed to write for this change.
    pub fn jobs<'a>(&'a self, state: &'a ClusterState) -> Vec<&'a JobName> {
        let (tag, repair) = match self {
            Self::Start(repair) => (&repair.tag, Some(repair)),
            Self::StartJob { tag, .. } | Self::FinishSlot { tag, .. } | Self::Cancel { tag } => {
                (tag, state.repairs.get(&tag.job))
            }
        };
        repair.into_iter().flat_map(Repair::jobs_to_start).chain([&tag.job]).collect_vec()
    }
}

impl ClusterState {
    /// The repair in progress that has this job in its chain, or was requested for it.
    pub fn repair_of(&self, job: &JobName) -> Option<&Repair> {
        self.repairs.values().find(|repair| repair.end.is_none() && (repair.tag.job == *job || repair.chain.contains_key(job)))
    }

    /// Whether a job has an unfinished run of this repair.
    pub fn has_run_of_repair(&self, job: &JobName, tag: &RepairTag) -> bool {
        self.runs_of_job(job).any(|run| run.repair.as_ref() == Some(tag))
    }

    /// The repair that has yet to run a job for the slot that its parents would start it for. The regular cycle leaves that slot to the
    /// repair. A job that follows failures does not wait.
    pub fn repair_awaited_by(&self, JobEntry { job, record }: &JobEntry) -> Option<&RepairTag> {
        let run_on = job.policies.run_on;
        let at = record.slot_of_parents().filter(|_| run_on != RunOn::Failure && record.is_released(run_on))?;
        let repair = self.repair_of(&job.name).filter(|repair| repair.chain.contains_key(&job.name))?;
        repair.slots.iter().any(|slot| slot.at == at && !slot.steps.contains_key(&job.name)).then_some(&repair.tag)
    }

    /// The newest slot for which something else than a repair has started a job.
    pub(crate) fn newest_regular_slot(&self, job: &JobName) -> Option<Timestamp> {
        let record = &self.jobs.get(job)?.record;
        let regular = self.runs_of_job(job).chain(record.history.iter()).filter(|run| run.repair.is_none());
        regular.map(|run| run.slot).chain(record.last_slot).max()
    }

    /// Whether the regular cycle of a chain is at this slot.
    pub(crate) fn is_cycle_at(&self, chain: &Chain, slot: Timestamp) -> bool {
        let heads = chain.iter().filter(|(_, parents)| parents.is_empty());
        heads.filter_map(|(head, _)| self.newest_regular_slot(head)).max() == Some(slot)
    }

    pub(in crate::state) fn change_repair(
        &mut self,
        change: &RepairChange,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let tag = match change {
            RepairChange::Start(repair) => self.start_repair(repair).map(|()| &repair.tag),
            // Its run has an event.
            RepairChange::StartJob { tag, slot, job } => return self.start_repair_job(tag, *slot, job),
            RepairChange::FinishSlot { tag, slot } => self.finish_repair_slot(tag, *slot, at).map(|()| tag),
            RepairChange::Cancel { tag } => self.cancel_repair(tag, at, events).map(|()| tag),
        }?;
        events.push(EventKind::JobChanged(tag.job.clone()));
        Ok(())
    }

    /// Records the result of a start by a repair. `release`: it counts as a success for dependent jobs.
    pub(in crate::state) fn repair_run_ended(&mut self, run: &Run, outcome: RunOutcome, release: bool) {
        let Some(tag) = run.repair.as_ref().filter(|tag| self.repair_at(tag, Some(run.slot)).is_ok()) else { return };
        let step = match outcome {
            RunOutcome::Succeeded => Step::Succeeded,
            RunOutcome::Failed if release => Step::Tolerated,
            RunOutcome::Failed => Step::Failed,
            RunOutcome::Cancelled => Step::Cancelled,
        };
        let mut before = self.results_of(tag);
        before.remove(&run.job);
        self.set_step(tag, &run.job, step);
        for (job, step) in self.results_of(tag).into_iter().filter(|(job, step)| before.get(job) != Some(step)) {
            self.count_for_deferred(tag, &job, step);
        }
    }

    /// The steps of the current slot of a repair, with those of the jobs that are ruled out.
    fn results_of(&self, tag: &RepairTag) -> BTreeMap<JobName, Step> {
        let Ok(Repair { chain, slots, .. }) = self.repair_at(tag, None) else { return BTreeMap::new() };
        if self.has(Feature::RuledOutInRepairs) { self.with_ruled_out(chain, &slots[0]).steps } else { slots[0].steps.clone() }
    }

    pub(in crate::state) fn repairs_job_removed(&mut self, job: &JobName, at: Timestamp) {
        self.repairs.remove(job);
        if let Some(tag) = self.repair_of(job).map(|repair| repair.tag.clone()) {
            self.end_repair(&tag, RepairEnd::Removed(job.clone()), at);
        }
    }

    /// The repair with this tag, if it is in progress, and at `slot`.
    fn repair_at(&self, tag: &RepairTag, slot: Option<Timestamp>) -> Result<&Repair, Rejection> {
        let is_there = |repair: &Repair| repair.current().is_some_and(|current| slot.is_none_or(|slot| slot == current.at));
        let repair = self.repairs.get(&tag.job).filter(|repair| repair.tag == *tag && is_there(repair));
        repair.ok_or_else(|| Rejection::Stale(tag.to_string()))
    }

    fn start_repair(&mut self, repair: &Repair) -> Result<(), Rejection> {
        let tag = &repair.tag;
        let is_repeated = self.repairs.get(&tag.job).is_some_and(|last| last.tag == *tag);
        let is_free = |job: &JobName| self.jobs.contains_key(job) && self.repair_of(job).is_none();
        if is_repeated || repair.current().is_none() || !repair.chain.keys().chain([&tag.job]).all(is_free) {
            return Err(Rejection::Stale(format!("a job of {tag}")));
        }
        if self.is_full() {
            return Err(Rejection::Full("the replicated state has reached its maximum size".to_owned()));
        }
        if self.repairs.len() >= REPAIRS_MAX && !self.repairs.contains_key(&tag.job) {
            let finished = self.repairs.iter().filter_map(|(job, repair)| Some((repair.end.as_ref()?.1, job.clone())));
            let full = || Rejection::LimitReached(format!("{REPAIRS_MAX} repairs are in progress, the maximum"));
            let (_, oldest) = finished.min().ok_or_else(full)?;
            self.repairs.remove(&oldest);
        }
        self.repairs.insert(tag.job.clone(), repair.clone());
        if tag.kind == RepairKind::Skip {
            self.count_for_deferred(tag, &tag.job, Step::Succeeded);
        }
        Ok(())
    }

    fn start_repair_job(&mut self, tag: &RepairTag, slot: Timestamp, job: &JobName) -> Result<(), Rejection> {
        let repair = self.repair_at(tag, Some(slot))?;
        let current = &repair.slots[0];
        let (Some(parents), Some(entry), None) = (repair.chain.get(job), self.jobs.get(job), current.steps.get(job)) else {
            return Err(Rejection::Stale(tag.to_string()));
        };
        // Otherwise these results would start the job a second time.
        let is_used = |parent: &&JobName| match entry.record.parent_slots.get(*parent) {
            Some(counted) if parents.contains(*parent) => *counted == slot,
            counted => counted.is_none_or(|counted| *counted < current.horizon),
        };
        let used: Vec<JobName> = entry.record.parent_successes.keys().filter(is_used).cloned().collect_vec();
        for parent in used {
            if let Some(count) = self.jobs.get_mut(job).and_then(|entry| entry.record.parent_successes.get_mut(&parent)) {
                *count = 0;
            }
        }
        self.set_step(tag, job, Step::Started);
        Ok(())
    }

    fn finish_repair_slot(&mut self, tag: &RepairTag, slot: Timestamp, at: Timestamp) -> Result<(), Rejection> {
        let current = &self.repair_at(tag, Some(slot))?.slots[0];
        if current.has(Step::Started) {
            return Err(Rejection::Stale(tag.to_string()));
        }
        if let Some(failed) = current.steps.iter().find(|(_, step)| **step >= Step::Cancelled).map(|(job, _)| job.clone()) {
            self.end_repair(tag, RepairEnd::Failed(failed), at);
        } else if let Some(repair) = self.repairs.get_mut(&tag.job) {
            repair.slots.remove(0);
            repair.slots_done = repair.slots_done.saturating_add(1);
            if repair.slots.is_empty() {
                self.end_repair(tag, RepairEnd::Succeeded, at);
            }
        }
        Ok(())
    }

    fn cancel_repair(&mut self, tag: &RepairTag, at: Timestamp, events: &mut EventSink) -> Result<(), Rejection> {
        let runs = self.repair_at(tag, None)?.chain.keys().flat_map(|job| self.runs_of_job(job));
        let queued = runs.filter(|run| run.repair.as_ref() == Some(tag) && matches!(run.state, RunState::Queued { .. }));
        let queued: Vec<RunId> = queued.map(|run| run.id.clone()).collect_vec();
        self.end_repair(tag, RepairEnd::Cancelled, at);
        queued.iter().try_for_each(|run| self.finish_run(run, RunOutcome::Cancelled, false, false, at, events))
    }

    fn end_repair(&mut self, tag: &RepairTag, end: RepairEnd, at: Timestamp) {
        if let Some(repair) = self.repairs.get_mut(&tag.job) {
            repair.end = Some((end, at));
            repair.slots.truncate(1);
        }
    }

    fn set_step(&mut self, tag: &RepairTag, job: &JobName, step: Step) {
        if let Some(current) = self.repairs.get_mut(&tag.job).and_then(|repair| repair.slots.first_mut()) {
            current.steps.insert(job.clone(), step);
        }
    }

    /// Counts a result for the deferred children of a job, unless the regular cycle has started them or its next slot.
    fn count_for_deferred(&mut self, tag: &RepairTag, parent: &JobName, step: Step) {
        let Ok(repair) = self.repair_at(tag, None) else { return };
        let (current, slot) = (&repair.slots[0], repair.slots[0].at);
        let is_waiting = |child: &&JobName| {
            current.steps.get(*child) == Some(&Step::Deferred)
                && self.is_cycle_at(&repair.chain, slot)
                && self.newest_regular_slot(child).is_none_or(|newest| newest < slot)
        };
        let children: Vec<JobName> = self.children_of(parent).filter(is_waiting).cloned().collect_vec();
        for child in children {
            if let Some(entry) = self.jobs.get_mut(&child)
                && !entry.job.disabled
                && step.counts_for(entry.job.policies.run_on)
            {
                entry.record.parent_successes.insert(parent.clone(), 1);
                entry.record.parent_slots.insert(parent.clone(), slot);
            }
        }
    }
}
