//! Jobs that cannot run for a slot, because their parents have other results than their `runOn` needs. For its children such a job has
//! finished, and it has failed if a failure rules it out. A disabled job passes nothing on.

use crate::model::ids::JobName;
use crate::model::jobs::job_policies::RunOn;
use crate::model::jobs::repair::{Chain, RepairSlot, Step};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::collections::BTreeSet;

impl ClusterState {
    /// The slot of a repair in which the jobs that are ruled out have failed, or else count as cancelled.
    pub(crate) fn with_ruled_out(&self, chain: &Chain, slot: &RepairSlot) -> RepairSlot {
        let mut played = slot.clone();
        // Failures first: a job that follows them is only ruled out if none reaches it.
        for step in [Step::Failed, Step::Cancelled] {
            let mut open = chain.keys().collect_vec();
            while let Some(name) = open.pop() {
                let pending = self.jobs.get(name).filter(|entry| !entry.job.disabled && !played.steps.contains_key(name));
                if pending.and_then(|entry| played.rules_out(chain.get(name)?, entry.job.policies.run_on)) == Some(step) {
                    played.steps.insert(name.clone(), step);
                    open.extend(self.children_of(name));
                }
            }
        }
        played
    }

    /// Counts the jobs that a result of `origin` rules out in the regular cycle, once for each slot. Its children have counted the result.
    pub(in crate::state) fn count_ruled_out(&mut self, origin: &JobName, slot: Timestamp, succeeded: bool, failed: bool) {
        let (mut open, mut seen) = (vec![(origin.clone(), succeeded, failed)], BTreeSet::new());
        while let Some((parent, succeeded, failed)) = open.pop() {
            for child in self.children_of(&parent).cloned().collect_vec() {
                let Some(JobEntry { job, record }) = self.jobs.get(&child).filter(|entry| !entry.job.disabled) else {
                    continue;
                };
                let (run_on, is_counted) = (job.policies.run_on, record.parent_slots.get(&parent) == Some(&slot));
                let has_run = self.runs_of_job(&child).chain(record.history.iter()).any(|run| run.slot == slot);
                let is_ruled_out = match run_on {
                    RunOn::Success => !succeeded,
                    RunOn::Failure if !failed => !has_run && self.record_no_failure(&child, &parent, slot),
                    _ if parent == *origin || (is_counted && (has_run || run_on == RunOn::Always)) => false,
                    RunOn::Failure | RunOn::Always => {
                        self.count_for_child(&child, &parent, slot, false, failed);
                        self.forget_older_results(&child, origin, slot);
                        false
                    }
                };
                if is_ruled_out && seen.insert((child.clone(), failed)) {
                    open.push((child, false, failed));
                }
            }
        }
    }

    /// Records for a job that follows failures that a parent has none for this slot. Returns whether that holds for all.
    fn record_no_failure(&mut self, child: &JobName, parent: &JobName, slot: Timestamp) -> bool {
        let Some(JobEntry { record, .. }) = self.jobs.get_mut(child) else { return false };
        if record.is_released(RunOn::Failure) {
            return false;
        }
        record.parent_slots.insert(parent.clone(), slot);
        record.parent_successes.keys().all(|parent| record.parent_slots.get(parent) == Some(&slot))
    }

    /// The other parents behind `origin` have yet to start for this slot. Until then, their earlier results would start the job.
    fn forget_older_results(&mut self, child: &JobName, origin: &JobName, slot: Timestamp) {
        let record = &self.jobs[child].record;
        let is_older = |parent: &JobName| record.parent_slots.get(parent).is_some_and(|counted| *counted < slot);
        let counted = record.parent_successes.iter().filter(|(_, count)| **count > 0).map(|(parent, _)| parent);
        for parent in counted.filter(|parent| is_older(parent) && self.is_behind(parent, origin)).cloned().collect_vec() {
            self.forget_parent(child, &parent);
        }
    }

    fn is_behind(&self, job: &JobName, origin: &JobName) -> bool {
        let (mut open, mut reached) = (vec![origin], BTreeSet::new());
        while let Some(parent) = open.pop() {
            open.extend(self.children_of(parent).filter(|child| reached.insert(*child)));
        }
        reached.contains(job)
    }
}
