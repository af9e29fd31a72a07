//! Limits how often the `STATUS=` texts of programs (sd_notify(3)) are reported to the masters.
//!
//! A program may change its text a thousand times a second. The text is included in every status of a task. A status
//! for the text alone is sent only after a pause, which doubles as long as the text keeps changing.

use crate::model::ids::TaskId;
use std::collections::BTreeMap;
use std::time::Duration;

/// First and longest pause.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(600));

/// The pause is reset when the text has not changed for this long.
const QUIET: Duration = Duration::from_secs(60);

/// Pauses of the tasks that have reported a text. All times are monotonic.
#[derive(Debug, Default)]
pub(super) struct StatusTexts(BTreeMap<TaskId, Pause>);

#[derive(Debug, Clone, Copy)]
struct Pause {
    ends_at: Duration,
    length: Duration,
}

impl StatusTexts {
    /// Whether a status may be sent for the task's text alone.
    pub(super) fn may_report(&self, task: &TaskId, now: Duration) -> bool {
        self.0.get(task).is_none_or(|pause| pause.ends_at <= now)
    }

    /// Records that a task's text was reported.
    pub(super) fn reported(&mut self, task: &TaskId, now: Duration) {
        let length = match self.0.get(task) {
            Some(last) if now < last.ends_at + last.length.max(QUIET) => (last.length * 2).min(PAUSES.1),
            _ => PAUSES.0,
        };
        self.0.insert(task.clone(), Pause { ends_at: now + length, length });
    }

    /// Removes a terminated task.
    pub(super) fn remove(&mut self, task: &TaskId) {
        self.0.remove(task);
    }
}
