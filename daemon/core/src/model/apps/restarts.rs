//! Restarts of an instance by its node while the masters are away (docs/reference/promises.md). The task keeps its id, so for the masters it is a task
//! that has kept running. [`crate::node::unit::reconcile`] decides about restarts, and `apply` records them.
//!
//! ```text
//!                                     ┌─ a leader acknowledges it ───────────▶ terminal status: the masters replace the task
//!  the unit exits ─▶ provisional status
//!                                     └─ no leader, and the back-off is over ─▶ the unit is unloaded and started again
//! ```
//!
//! A terminal status that was sent may have been committed, so nothing is restarted after it. The provisional one keeps the decision open
//! until a leader has proved that it still commits.

use crate::model::apps::app::{Backoff, Failures};
use crate::model::tasks::task::{Restarts, TaskState};
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use std::fmt;
use std::time::Duration;

/// How long an agent looks for a leader before it restarts anything. An election usually takes less.
pub const MASTERS_AWAY: Duration = Duration::from_secs(5);

/// The shortest back-off on a node.
const DELAY_MIN: Millis = Millis::from_secs(1);

impl Restarts {
    /// Adds the restart after an exit to those `before`.
    pub(crate) fn after(before: Option<&Self>, backoff: Backoff, at: Timestamp, state: TaskState, message: &str) -> Self {
        // The back-off itself is not a time in which the task has worked.
        let failures = before.map_or_else(Failures::default, |before| Failures {
            count: before.consecutive,
            last_at: before.restart_at(backoff),
        });
        Self {
            count: before.map_or(0, |before| before.count).saturating_add(1),
            consecutive: failures.and_one(at, backoff.consecutive_within()).count,
            at,
            state,
            message: message.to_owned(),
        }
    }

    /// Whether the back-off before the last restart is over.
    pub(crate) fn is_due(&self, backoff: Backoff, now: Timestamp) -> bool {
        self.restart_at(backoff) <= now || clock_was_set_back(self.at, now)
    }

    fn restart_at(&self, backoff: Backoff) -> Timestamp {
        self.at + backoff.delay(self.consecutive).max(DELAY_MIN)
    }
}

/// Formats the message of a task that runs again.
impl fmt::Display for Restarts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = if self.count == 1 { "once".to_owned() } else { format!("{} times", self.count) };
        write!(f, "its node restarted it {times} while the masters were away; last exit: {}", self.message)
    }
}
