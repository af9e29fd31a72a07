//! One-off tasks of an app: its `beforeDeploy`, and the commands of `drover apps run`.

use super::{ApiVersion, ExitStatus, TaskState, Time};
use drover_core::model::apps::one_off::{self, OneOffKind, OneOffState};
use serde::{Deserialize, Serialize};

/// Body of `POST /one-offs/{id}`. It has `cmd` or `args`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OneOffCommand {
    /// A command line for `/bin/sh -c`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cmd: Option<String>,
    /// A program with its arguments, or the arguments of the image's entry point.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<Vec<String>>,
    /// The task fails if it runs longer, such as `10min`. The default is an hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<String>,
}

/// Response of `POST /one-offs/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OneOffQueued {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The id that its task gets.
    pub task: String,
}

/// A one-off task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OneOff {
    /// The id of its task.
    pub task: String,
    /// `before-deploy` or `requested`.
    pub kind: String,
    /// When it was queued.
    pub queued_at: Time,
    /// The state of its task; missing while it is queued. It is `dropped` if it was cancelled before its launch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<TaskState>,
    /// How its command has terminated.
    #[serde(flatten)]
    pub exit: ExitStatus,
    /// Why it has ended; empty until then.
    pub message: String,
}

impl From<&one_off::OneOff> for OneOff {
    fn from(one: &one_off::OneOff) -> Self {
        let (state, exit, message) = match &one.state {
            OneOffState::Queued(_) => (None, None, ""),
            OneOffState::Launched => (Some(TaskState::Staging), None, ""),
            OneOffState::Running => (Some(TaskState::Running), None, ""),
            OneOffState::Ended { state, exit, message } => (Some((*state).into()), *exit, message.as_str()),
        };
        let (task, kind) = (one.task.to_string(), kind_name(one.kind));
        Self { task, kind, queued_at: one.queued_at.into(), state, exit: exit.into(), message: message.to_owned() }
    }
}

/// The name of a kind in the API.
pub fn kind_name(kind: OneOffKind) -> String {
    match kind {
        OneOffKind::BeforeDeploy => "before-deploy",
        OneOffKind::Requested => "requested",
        OneOffKind::Prefetch => "prefetch",
    }
    .to_owned()
}
