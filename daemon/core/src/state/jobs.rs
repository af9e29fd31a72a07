//! Commands about the definitions of jobs.

mod pending;
pub(super) mod pools;
pub(super) mod repairs;
pub(super) mod ruled_out;
pub(super) mod run_policies;
pub(super) mod runs;

use super::byte_counts::JobBytes;
use super::cluster::owners::may_change;
use super::{ClusterState, EventSink, JobChange, JobEntry, Rejection};
use crate::model::apps::failures_by_agent::FailuresByAgent;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::Subject;
use crate::model::cluster::ownership::Ownership;
use crate::model::event::EventKind;
use crate::model::ids::{JobName, OwnerName, RunId, TaskId};
use crate::model::jobs::job::{Job, JobRecord, PendingChange, Run, Trigger};
use crate::model::time::Timestamp;
use itertools::Itertools;

impl ClusterState {
    /// The runs of a job that are not finished.
    pub fn runs_of_job<'a>(&'a self, job: &JobName) -> impl Iterator<Item = &'a Run> + use<'a> {
        self.runs.range(RunId::range_of(job)).map(|(_, run)| run)
    }

    pub(super) fn put_job(
        &mut self,
        job: &Job,
        (next, remaining): (Option<Timestamp>, Option<u32>),
        based_on: Option<Timestamp>,
        ownership: Option<&Ownership>,
        change: Option<&PendingChange>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let current = self.jobs.get(&job.name);
        if current.map(|entry| entry.job.changed_at) != based_on {
            return Err(Rejection::Stale(format!("job {}", job.name)));
        }
        self.check_secrets(&job.options)?;
        if !may_change(current.map(|entry| entry.record.ownership.as_ref()), ownership.map(|claimed| &claimed.owner)) {
            return Err(Rejection::Stale(format!("the owner of job {}", job.name)));
        }
        let (job, pending) = self.with_pending(job, change, events);
        let job = &*job;
        let (next, remaining) = match current {
            Some(JobEntry { record, .. }) if matches!(change, Some(PendingChange::Await(_))) && !record.is_held() => {
                (record.next, record.remaining)
            }
            // The change was planned before its next slot was skipped.
            Some(JobEntry { job: before, record })
                if next.zip(record.last_skipped.as_ref()).is_some_and(|(next, skipped)| next <= skipped.last)
                    && before.schedules().eq(job.schedules())
                    && (job.disabled || !before.disabled) =>
            {
                (record.next, record.remaining)
            }
            // The change was planned before its next slot fired.
            Some(entry) if next.is_some() && next <= entry.record.last_slot => {
                // The same schedule continues. Otherwise a list with many jobs would be rejected at every attempt.
                if !self.has(Feature::AtomicChanges) || !entry.job.schedules().eq(job.schedules()) {
                    return Err(Rejection::Stale(format!("job {}", job.name)));
                }
                (entry.record.next, entry.record.remaining)
            }
            _ => (next, remaining),
        };
        let bytes = JobBytes::of(job);
        self.check_state_size(|byte_counts| {
            byte_counts.bytes_added_by_job(&job.name, bytes) + byte_counts.bytes_added_by_pending(&job.name, pending.as_deref())
        })?;
        self.define_job(job, bytes, next, remaining, events);
        self.set_pending(&job.name, pending);
        if ownership.is_some()
            && let Some(entry) = self.jobs.get_known_mut(&job.name)
        {
            entry.record.ownership = ownership.cloned();
        }
        Ok(())
    }

    fn define_job(
        &mut self,
        job: &Job,
        bytes: JobBytes,
        next: Option<Timestamp>,
        remaining: Option<u32>,
        events: &mut EventSink,
    ) {
        // A new entry, because changing the one that readers share would first copy the old definition.
        let (before, mut record) = match self.jobs.get(&job.name) {
            Some(entry) => (Some(&entry.job), entry.record.clone()),
            None => (None, JobRecord { created_at: job.changed_at, ..JobRecord::default() }),
        };
        self.index.byte_counts.replace_job_files(before, Some(job));
        let before = before.unwrap_or(job);
        self.index.remove_job(before, &self.runs);
        self.index.add_job(job, &self.runs);
        self.index.byte_counts.define_job(&job.name, bytes);
        record.failures_by_agent = FailuresByAgent::default();
        record.next = next;
        record.remaining = remaining;
        self.index.remove_child(&job.name, &record.parent_successes);
        record.redefine(before, job);
        self.index.add_child(&job.name, &record.parent_successes);
        self.jobs.insert(job.name.clone(), JobEntry { job: job.clone(), record });
        self.definitions_changed_at = self.definitions_changed_at.max(job.changed_at);
        events.push(EventKind::JobChanged(job.name.clone()));
    }

    pub(super) fn remove_job(
        &mut self,
        name: &JobName,
        children: &[JobChange],
        owner: Option<&OwnerName>,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let entry = self.jobs.get(name).ok_or_else(|| Rejection::NotFound(format!("job {name}")))?;
        if !may_change(Some(entry.record.ownership.as_ref()), owner) {
            return Err(Rejection::Stale(format!("the owner of job {name}")));
        }
        let is_current =
            |child: &JobChange| self.jobs.get(&child.job.name).is_some_and(|entry| entry.job.changed_at == child.based_on);
        if let Some(stale) = children.iter().find(|child| !is_current(child)) {
            return Err(Rejection::Stale(format!("job {}", stale.job.name)));
        }
        // A dependent job that was created in the meantime would wait for a parent that does not exist.
        let is_included = |child: &JobName| child == name || children.iter().any(|change| change.job.name == *child);
        if let Some(child) = self.children_of(name).find(|child| !is_included(child)) {
            return Err(Rejection::Stale(format!("job {child}")));
        }
        self.set_pending(name, None);
        let removed = self.jobs.remove(name).expect("checked above");
        self.index.byte_counts.replace_job_files(Some(&removed.job), None);
        self.index.remove_child(name, &removed.record.parent_successes);
        self.index.remove_job(&removed.job, &self.runs);
        for child in children {
            self.define_job(&child.job, JobBytes::of(&child.job), child.next, child.remaining, events);
        }
        let runs: Vec<RunId> = self.runs_of_job(name).map(|run| run.id.clone()).collect_vec();
        runs.iter().for_each(|run| _ = self.runs.remove(run));
        self.index.byte_counts.remove_job(name);
        let tasks = self.index.by_job.get(name).into_iter().flatten();
        let tasks: Vec<TaskId> = tasks.filter(|task| self.tasks[*task].kill.is_none()).cloned().collect_vec();
        for task in tasks {
            self.kill_task(&task, "its job was removed", at, events).expect("the task exists and has no kill request");
        }
        self.repairs_job_removed(name, at);
        self.remove_alarm(&Subject::Job(name.clone()));
        events.push(EventKind::JobRemoved(name.clone()));
        Ok(())
    }

    /// The jobs that depend on `parent`, which need not exist.
    pub fn children_of<'a>(&'a self, parent: &JobName) -> impl Iterator<Item = &'a JobName> + use<'a> {
        self.index.children.get(parent).into_iter().flatten()
    }
}

impl JobRecord {
    /// Adapts it to a new definition.
    fn redefine(&mut self, before: &Job, job: &Job) {
        if before.disabled && !job.disabled {
            self.disabled_after = None;
            self.errors_excused = if job.policies.disable_after.is_some() { self.errors_since_success } else { 0 };
            self.last_skipped.take_if(|skipped| skipped.last >= job.changed_at);
        }
        if before.policies != job.policies || job.concurrent {
            self.backlog_until = None;
        }
        if self.last_skipped.is_some() && !before.schedules().eq(job.schedules()) {
            self.last_skipped = None;
        }
        // The counts of parents that remain are kept. New parents start at zero, and so do all parents of a disabled job.
        let old = std::mem::take(&mut self.parent_successes);
        if let Trigger::Parents(parents) = &job.trigger {
            let is_reset = job.disabled || job.policies.run_on != before.policies.run_on;
            let kept = |parent: &JobName| if is_reset { 0 } else { old.get(parent).copied().unwrap_or(0) };
            self.parent_successes = parents.iter().map(|parent| (parent.clone(), kept(parent))).collect();
        }
        // `retain` would allocate an empty map.
        if !self.parent_slots.is_empty() {
            self.parent_slots.retain(|parent, _| self.parent_successes.contains_key(parent));
        }
    }
}
