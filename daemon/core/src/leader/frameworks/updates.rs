//! Which status updates of their tasks the frameworks have been sent. The leader repeats the first unacknowledged update of a
//! task until it is acknowledged, and then sends the next one.

use super::messages::FrameworkEvent;
use crate::leader::timers::Timers;
use crate::model::frameworks::framework::StatusUpdates;
use crate::model::ids::TaskId;
use crate::model::table::Table;
use crate::state::ClusterState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Time until an unacknowledged update is repeated. Doubles with each repetition, up to [`REPEAT_AFTER_MAX`]. As in Mesos.
const REPEAT_AFTER: Duration = Duration::from_secs(10);

/// Maximum time until an update is repeated.
const REPEAT_AFTER_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(super) struct SentUpdates {
    /// All updates at the last decision.
    last: Table<TaskId, StatusUpdates>,
    /// For each task: the number of the last update that was sent, and how often it was repeated.
    sent: Table<TaskId, (u64, u32)>,
    repeats: Timers<TaskId, Duration>,
}

impl SentUpdates {
    /// The tasks whose updates have changed since the last call or are to be repeated.
    pub(super) fn take_due(&mut self, state: &ClusterState, now: Duration) -> BTreeSet<TaskId> {
        let before = std::mem::replace(&mut self.last, state.status_updates.clone());
        let changes = state.status_updates.changes_since(&before);
        let mut due: BTreeSet<TaskId> = changes.map(|(task, ..)| task.clone()).collect();
        while let Some(task) = self.repeats.pop(now) {
            if let Some((_, count)) = self.sent.get_mut(&task) {
                *count += 1;
            }
            due.insert(task);
        }
        due
    }

    /// The event with the first unacknowledged update of a task. `None` if there is none, or if it was sent and is not to be
    /// repeated yet.
    pub(super) fn send(&mut self, task: &TaskId, updates: &Arc<StatusUpdates>, now: Duration) -> Option<FrameworkEvent> {
        let Some(first) = updates.unacknowledged.first() else {
            self.forget(task);
            return None;
        };
        let repeated = match self.sent.get(task) {
            Some((number, _)) if *number == first.number && self.repeats.contains(task) => return None,
            Some((number, count)) if *number == first.number => *count,
            _ => 0,
        };
        self.sent.insert(task.clone(), (first.number, repeated));
        let pause = REPEAT_AFTER.saturating_mul(1 << repeated.min(10)).min(REPEAT_AFTER_MAX);
        self.repeats.set(task, Some(now + pause));
        Some(FrameworkEvent::Update(task.clone(), Arc::clone(updates)))
    }

    /// The framework has not received the updates of this task.
    pub(super) fn forget(&mut self, task: &TaskId) {
        self.sent.remove(task);
        self.repeats.set(task, None);
    }

    /// When the next update is to be repeated.
    pub(super) fn next_repeat(&self) -> Option<Duration> {
        self.repeats.next()
    }
}
