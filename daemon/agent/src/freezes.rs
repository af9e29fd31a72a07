//! Which tasks a snapshot has frozen lately. The prober ignores their failures of that time. A task does not start while the other writers
//! of its volumes are frozen.

use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::Ledger;
use itertools::Itertools;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// Longer than the timeout of any usual probe.
const REMEMBERED_FOR: Duration = Duration::from_secs(3600);

/// Clones share their state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Freezes {
    /// The end of each freeze, by task and by the name of the transfer.
    ends: Arc<Mutex<HashMap<(TaskId, String), Instant>>>,
    watched: Arc<Mutex<Vec<Weak<Writers>>>>,
}

/// The tasks that may have written some volumes since a transfer has started.
pub(crate) struct Writers {
    volumes: Vec<VolumeId>,
    /// Locked during a freeze.
    pub(crate) tasks: tokio::sync::Mutex<Vec<TaskId>>,
}

impl Freezes {
    /// Keeps the result up to date until it is dropped.
    pub(crate) fn watch(&self, volumes: Vec<VolumeId>, ledger: &Ledger) -> Arc<Writers> {
        let tasks =
            ledger.tasks.iter().filter(|(_, task)| writes(&task.spec, &volumes)).map(|(id, _)| id.clone()).collect_vec();
        let writers = Arc::new(Writers { volumes, tasks: tasks.into() });
        let mut watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        watched.retain(|other| other.strong_count() > 0);
        watched.push(Arc::downgrade(&writers));
        writers
    }

    /// Must be called before a task starts.
    pub(crate) async fn admit(&self, task: &TaskId, spec: &TaskSpec) {
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for writers in watched {
            let Some(writers) = writers.upgrade().filter(|writers| writes(spec, &writers.volumes)) else { continue };
            let mut tasks = writers.tasks.lock().await;
            if !tasks.contains(task) {
                tasks.push(task.clone());
            }
        }
    }

    /// Records that a transfer keeps tasks frozen for at most this long from now on.
    pub(crate) fn record(&self, tasks: &[TaskId], transfer: &str, longest: Duration) {
        let mut ends = self.ends.lock().unwrap_or_else(PoisonError::into_inner);
        ends.retain(|_, end| end.elapsed() < REMEMBERED_FOR);
        ends.extend(tasks.iter().map(|task| ((task.clone(), transfer.to_owned()), Instant::now() + longest)));
    }

    /// Whether a task has been frozen at any time since `start`.
    pub(crate) fn has_since(&self, task: &TaskId, start: Instant) -> bool {
        self.ends
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .any(|((frozen, _), end)| frozen == task && *end >= start)
    }
}

fn writes(spec: &TaskSpec, volumes: &[VolumeId]) -> bool {
    spec.options.volumes.iter().any(|request| request.id().is_some_and(|id| volumes.contains(id)) && request.may_write())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_freeze_covers_the_probes_that_start_before_its_end() {
        let (freezes, tasks, before) = (Freezes::default(), [TaskId::new("db")], Instant::now());
        let later = before + Duration::from_secs(60);
        ["backup", "export"].into_iter().for_each(|transfer| freezes.record(&tasks, transfer, Duration::from_secs(600)));
        freezes.record(&tasks, "backup", Duration::ZERO);
        assert!(freezes.has_since(&tasks[0], later) && !freezes.has_since(&TaskId::new("web"), later));
        freezes.record(&tasks, "export", Duration::ZERO);
        assert!(freezes.has_since(&tasks[0], before) && !freezes.has_since(&tasks[0], later));
    }
}
