//! The tasks that have terminated. The state does not keep them, so they are read from this master's latest events.

use drover_consensus::EntryEvents;
use drover_core::model::event::EventKind;
use drover_core::state::ClusterState;
use drover_mesos::operator::Ended;
use itertools::Itertools;
use std::sync::Arc;

/// How many are listed. Mesos has this limit for each framework.
const ENDED_MAX: usize = 1000;

/// The latest ones that `state` does not have, the newest first.
pub(super) fn ended<'a>(entries: &'a [Arc<EntryEvents>], state: &ClusterState) -> Vec<Ended<'a>> {
    let events = entries.iter().flat_map(|entry| &entry.events).rev();
    let ends = events.filter_map(|event| match &event.kind {
        EventKind::TaskChanged(task) if task.state.is_terminal() && !state.tasks.contains_key(&task.id) => {
            Some((&**task, event.at))
        }
        _ => None,
    });
    ends.unique_by(|&(task, _)| task.id.as_str()).take(ENDED_MAX).map(|(task, at)| Ended { task, at }).collect()
}
