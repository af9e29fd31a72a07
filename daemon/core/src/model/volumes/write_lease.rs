//! The lease of a task that writes volumes whose app has `standby.failover`. Its node's systemd stops the task when the lease ends, so the
//! leader can promote the standby without any reply from that node ([`crate::decide::failovers`]).
//!
//! ```text
//! the agent sends a request that a leader grants                SIGTERM          SIGKILL
//!     ├──────────────────────────── term ──────────────────────────┼──── grace ────┤
//! ```
//! The [lease of a run](crate::model::tasks::task::TaskSpec::lease) is weaker: only the agent enforces it, and it lasts through the absence of
//! an agent that was stopped.

use crate::model::ids::TaskId;
use crate::model::time::Millis;
use serde::{Deserialize, Serialize};

/// How long a task may write without a renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteLease {
    /// How long it runs after the request for its last renewal.
    pub term: Millis,
    /// The time in which all its programs must stop after that.
    pub grace: Millis,
}

impl WriteLease {
    /// The lease of a task with this grace period. A longer one than the term would mainly delay the failover.
    pub fn new(term: Millis, kill_grace: Millis) -> Self {
        Self { term, grace: kill_grace.min(term) }
    }
}

/// An agent's request to renew leases, or the leader's reply with those that it has renewed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Renewal {
    /// When the agent made the request, by its monotonic clock. The reply repeats it, so a delay only shortens the leases.
    pub requested_at: Millis,
    /// The tasks.
    pub tasks: Vec<TaskId>,
}
