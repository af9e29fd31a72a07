//! Which tasks a snapshot has frozen lately. The prober ignores their failures of that time.

use drover_core::model::ids::TaskId;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Longer than the timeout of any usual probe.
const REMEMBERED_FOR: Duration = Duration::from_secs(3600);

/// The end of each freeze, by task and by the name of the transfer. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Freezes(Arc<Mutex<HashMap<(TaskId, String), Instant>>>);

impl Freezes {
    /// Records that a transfer keeps tasks frozen for at most this long from now on.
    pub(crate) fn record(&self, tasks: &[TaskId], transfer: &str, longest: Duration) {
        let mut ends = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        ends.retain(|_, end| end.elapsed() < REMEMBERED_FOR);
        ends.extend(tasks.iter().map(|task| ((task.clone(), transfer.to_owned()), Instant::now() + longest)));
    }

    /// Whether a task has been frozen at any time since `start`.
    pub(crate) fn has_since(&self, task: &TaskId, start: Instant) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().any(|((frozen, _), end)| frozen == task && *end >= start)
    }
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
