//! One-off tasks: a command that runs once, with the definition of an app. It is the app's `beforeDeploy`, or a client has requested it.
//! Such a task belongs to its app, but is no [instance](crate::model::apps::instance): nothing counts, restarts or replaces it, and it gets no traffic.
//!
//! ```text
//! Queued ──▶ Launched ──▶ Running ──▶ Ended
//!    └──────────┴───────────────────────▲
//! ```
//! Its task id is fixed when it is queued, and only a queued one can be launched. So it runs at most once, whoever leads.
//!
//! Invariant: a one-off task starts at most once, and no instance of a version starts before the `beforeDeploy` of that version
//! has succeeded.

use crate::model::ids::TaskId;
use crate::model::tasks::task::{Exit, Program, TaskState};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};

pub use crate::model::tasks::task_options::OneOffKind;

/// The default of [`OneOffCommand::timeout`].
pub const TIMEOUT_DEFAULT: Millis = Millis::from_secs(3600);

/// Most requested one-off tasks of an app that have not ended, and most ended ones that it keeps.
pub const ONE_OFFS_MAX: usize = 8;

/// What a one-off task runs. The member `beforeDeploy` of a definition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneOffCommand {
    /// It replaces the program of the app.
    pub program: Program,
    /// The task fails if it runs longer.
    pub timeout: Millis,
}

/// The record of a one-off task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneOff {
    /// The id of its task.
    pub task: TaskId,
    /// Why it runs.
    pub kind: OneOffKind,
    /// When it was queued. That of a `beforeDeploy` is the version for which it was.
    pub queued_at: Timestamp,
    /// How far it is.
    pub state: OneOffState,
}

/// How far a one-off task is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OneOffState {
    /// It has no node yet.
    Queued(OneOffCommand),
    /// Its node fetches or starts it.
    Launched,
    /// Its command runs.
    Running,
    /// It has terminated, or was cancelled before its launch.
    Ended {
        /// The terminal state of its task.
        state: TaskState,
        /// Exit status of its command.
        exit: Option<Exit>,
        /// The reason as text.
        message: String,
    },
}

impl OneOff {
    /// What it will run, as long as it is queued.
    pub fn command(&self) -> Option<&OneOffCommand> {
        if let OneOffState::Queued(command) = &self.state { Some(command) } else { None }
    }

    /// Whether its task exists.
    pub fn has_task(&self) -> bool {
        matches!(self.state, OneOffState::Launched | OneOffState::Running)
    }

    /// Whether it has ended, for whatever reason.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, OneOffState::Ended { .. })
    }
}
