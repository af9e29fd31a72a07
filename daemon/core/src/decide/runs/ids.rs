//! The ids of new runs. An id is never used twice, because that of a task is made from it.

use crate::model::ids::RunId;
use crate::model::jobs::job::Run;
use crate::model::time::Timestamp;
use crate::state::JobEntry;
use std::collections::BTreeSet;

/// An id for a run, made from `time` or the next millisecond that no other run of the job uses. A run on request may have
/// started in the same millisecond as a slot, and all slots before the creation of the job have the same `time`.
pub(crate) fn unused_id<'a>(entry: &'a JobEntry, unfinished: impl Iterator<Item = &'a Run>, time: Timestamp) -> RunId {
    unused_ids(entry, unfinished, time).next().expect("a job has a finite number of runs")
}

/// Different ids, starting with [`unused_id`].
pub(super) fn unused_ids<'a>(
    entry: &'a JobEntry,
    unfinished: impl Iterator<Item = &'a Run>,
    time: Timestamp,
) -> impl Iterator<Item = RunId> {
    let first = entry.record.last_run_number.map_or(time.0, |last| time.0.max(last.saturating_add(1)));
    let taken = unfinished.map(|run| &run.id).collect::<BTreeSet<_>>();
    let is_unused = move |id: &RunId| !taken.contains(id) && entry.record.history.iter().all(|run| run.id != *id);
    (first..).map(|ms| RunId::of(&entry.job.name, ms)).filter(is_unused)
}
