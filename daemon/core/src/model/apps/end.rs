//! How an instance of an app has ended. `apply` records the last ends of each app, and the views print them.

use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::health::cut;
use crate::model::tasks::task::{Exit, Reason, Task, TaskFailure, TaskState};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Longest message, in bytes. `apply` depends on this number.
const MESSAGE_BYTES_MAX: usize = 1000;

/// What an end means for the app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EndKind {
    /// It has terminated although it should run, or was killed for its health checks.
    Failed,
    /// It was stopped on request, or by a shutdown of its node.
    Stopped,
    /// It has exited successfully, and is not replaced.
    Finished,
    /// Its node has not reported what became of it.
    Lost,
}

/// The end of one instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// Its task.
    pub task: TaskId,
    /// The agent that ran it.
    pub agent: AgentId,
    /// The agent's host name.
    pub host: String,
    /// The version of the app that it was an instance of.
    pub version: Timestamp,
    /// Its number, if it had volumes of its own.
    pub number: Option<u32>,
    /// What the end means.
    pub kind: EndKind,
    /// Its terminal state.
    pub state: TaskState,
    /// Why it is in that state. Unknown after a restart by its node, and for a failure from before cluster version 14.
    pub reason: Option<Reason>,
    /// Exit status of its main process.
    pub exit: Option<Exit>,
    /// The reason as text.
    pub message: String,
    /// When it started to run, by the clock of its node.
    pub started_at: Option<Timestamp>,
    /// When it ended, by the same clock if its node has reported that.
    pub at: Timestamp,
    /// The number of consecutive failures of its version, including this one. 0 if it does not count as one.
    pub attempts: u32,
    /// If its stop has ended in SIGKILL: the time that it had been given. With a time of 0, its definition has asked for the kill.
    pub killed_after: Option<Millis>,
    /// The [notes of its start](crate::model::tasks::health::Health::start_notes).
    pub notes: Vec<String>,
}

impl End {
    /// The end of a task with its terminal state, its reason and its exit status.
    pub(crate) fn of(task: &Task, version: Timestamp, kind: EndKind, at: Timestamp) -> Self {
        let message = match &task.kill {
            Some(kill) if task.message.is_empty() => kill.why.clone(),
            _ => task.termination_message(),
        };
        Self {
            task: task.id.clone(),
            agent: task.agent.clone(),
            host: task.host.clone(),
            version,
            number: task.spec.instance_number(),
            kind,
            state: task.state,
            reason: Some(task.reason),
            exit: task.exit,
            message: cut(&message, MESSAGE_BYTES_MAX).to_owned(),
            started_at: task.started_at,
            at,
            attempts: 0,
            killed_after: Some(task.spec.kill_grace).filter(|time| task.health.is_stop_forced && time.0 > 0),
            notes: task.start_notes(),
        }
    }

    /// The message, followed by the notes.
    pub fn explanation(&self) -> String {
        let message = if self.message.is_empty() { self.state.as_str() } else { &self.message };
        self.notes.iter().fold(message.to_owned(), |text, note| format!("{text}; at its start: {note}"))
    }
}

/// A cluster below version 14 only records that much.
impl From<&TaskFailure> for End {
    fn from(failure: &TaskFailure) -> Self {
        let TaskFailure { task, agent, host, state, message, at, version } = failure.clone();
        Self {
            task,
            agent,
            host,
            version,
            number: None,
            kind: EndKind::Failed,
            state,
            reason: None,
            exit: None,
            message,
            started_at: None,
            at,
            attempts: 0,
            killed_after: None,
            notes: Vec::new(),
        }
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}: {}", self.task, self.host, self.explanation())
    }
}
