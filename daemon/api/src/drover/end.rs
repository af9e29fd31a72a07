//! How the last instances of an app have ended.

use super::{ExitStatus, TaskState, Time};
use drover_core::model::apps::end::{self, EndKind};
use drover_core::state::AppRecord;
use serde::{Deserialize, Serialize};

pub use drover_core::model::tasks::system::failed_unit;

/// The end of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct End {
    /// Task id.
    pub task: String,
    /// Host name of the node.
    pub node: String,
    /// The version of the app that it ran.
    pub version: Time,
    /// Its number, if it had volumes of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<u32>,
    /// `failed`, `stopped` (on request), `killed` (its stop has ended in SIGKILL), `finished` or `lost`.
    pub outcome: String,
    /// The terminal state of its task.
    pub state: TaskState,
    /// How its main process has terminated.
    #[serde(flatten)]
    pub exit: ExitStatus,
    /// The reason as text.
    pub message: String,
    /// When it started to run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    pub at: Time,
    /// For a failure: the number of consecutive failures of its version, including this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// If its stop has ended in SIGKILL: the time that it had been given, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub killed_after_ms: Option<u64>,
    /// How to avoid that, unless the app allows a longer time by now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// What its containers got differently from what their images or its definition ask for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl End {
    /// What helps an app whose stop has ended in SIGKILL.
    pub const ADVICE: &str = "raise `taskKillGracePeriodSeconds`, or let its program exit at SIGTERM";

    /// Those of an app, the newest first.
    pub fn of_app(record: &AppRecord) -> impl Iterator<Item = Self> {
        record.ends.iter().rev().map(|end| Self::of(record, end))
    }

    /// One end of an app.
    pub fn of(record: &AppRecord, end: &end::End) -> Self {
        let outcome = match end.kind {
            EndKind::Failed => "failed",
            EndKind::Stopped if end.killed_after.is_some() => "killed",
            EndKind::Stopped => "stopped",
            EndKind::Finished => "finished",
            EndKind::Lost => "lost",
        };
        Self {
            task: end.task.to_string(),
            node: end.host.clone(),
            version: end.version.into(),
            instance: end.number,
            outcome: outcome.to_owned(),
            state: end.state.into(),
            exit: end.exit.into(),
            message: end.message.clone(),
            started_at: end.started_at.map(Into::into),
            at: end.at.into(),
            attempts: Some(end.attempts).filter(|count| *count > 0),
            killed_after_ms: end.killed_after.map(|time| time.0),
            advice: record.may_be_forced_again(end).then(|| Self::ADVICE.to_owned()),
            notes: end.notes.clone(),
        }
    }
}
