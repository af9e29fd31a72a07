//! Records the [pending definitions](PendingJob) of jobs.

use crate::model::ids::{AppId, JobName};
use crate::model::jobs::job::{Job, PendingChange, PendingJob};
use crate::state::{ClusterState, EventSink, JobEntry};
use itertools::Itertools;
use std::borrow::Cow;
use std::sync::Arc;

/// Most jobs that a notice names.
const NAMED_MAX: usize = 3;

impl ClusterState {
    /// The definition that is in effect after a command with `job`, and the pending one.
    pub(super) fn with_pending<'a>(
        &self,
        job: &'a Job,
        change: Option<&PendingChange>,
        events: &EventSink,
    ) -> (Cow<'a, Job>, Option<Arc<PendingJob>>) {
        let current = self.jobs.get(&job.name);
        let apps = match change {
            None => return (Cow::Borrowed(job), None),
            Some(PendingChange::Keep) => return (Cow::Borrowed(job), current.and_then(|entry| entry.record.pending.clone())),
            Some(PendingChange::Await(apps)) => apps.clone(),
        };
        let before = current.filter(|entry| !entry.record.is_held()).map(|entry| &entry.job);
        let mut active = match before {
            Some(before) => Job { notify: job.notify.clone(), changed_at: job.changed_at, ..before.clone() },
            None => Job { disabled: true, ..job.clone() },
        };
        if self.replaced_secrets(&active.options).next().is_some() {
            self.fill_in_secrets(&mut active.options);
        }
        let (is_new, sets_disabled) = (before.is_none(), active.disabled != job.disabled);
        let pending = PendingJob { job: job.clone(), apps, since: events.at, is_new, sets_disabled, by: events.by.clone() };
        (Cow::Owned(active), Some(Arc::new(pending)))
    }

    pub(super) fn set_pending(&mut self, name: &JobName, pending: Option<Arc<PendingJob>>) {
        if self.jobs.get(name).is_some_and(|entry| entry.record.pending != pending)
            && let Some(entry) = self.jobs.get_known_mut(name)
        {
            self.index.byte_counts.replace_pending(name, entry.record.pending.as_deref(), pending.as_deref());
            entry.record.pending = pending;
        }
    }

    /// The reason in the notice that an app has failed or was rolled back, with the jobs that have waited for it. They come first, because a
    /// long reason is cut off.
    pub(in crate::state) fn with_jobs_left_behind(&self, app: &AppId, reason: &str) -> String {
        let awaits = |entry: &&JobEntry| entry.record.pending.as_ref().is_some_and(|pending| pending.apps.contains_key(app));
        let names = self.jobs.values().filter(awaits).map(|entry| entry.job.name.as_str()).collect_vec();
        let jobs = match names.as_slice() {
            [] => return reason.to_owned(),
            [name] => format!("job {name} does not get its new definition"),
            _ => {
                let more = (names.len() > NAMED_MAX).then(|| format!(" and {} more", names.len() - NAMED_MAX));
                let named = names.iter().take(NAMED_MAX).join(", ");
                format!("jobs {named}{} do not get their new definitions", more.unwrap_or_default())
            }
        };
        if reason.is_empty() { jobs } else { format!("{jobs}; {reason}") }
    }
}
