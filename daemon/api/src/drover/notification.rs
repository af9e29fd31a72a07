//! The message that a webhook gets in the format `json`. The other formats, and mail, are texts made from it.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// One message, with one or more notices.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Notification {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The same if a message with the same notices is repeated.
    pub id: String,
    /// The name of the cluster, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The name of the notifier.
    pub notifier: String,
    /// One line: `job backup failed`, or `997 jobs failed, 1 node lost`.
    pub title: String,
    /// The message for a chat, with Slack's escapes.
    pub text: String,
    /// The notices, oldest first.
    pub notices: Vec<NotificationItem>,
    /// The number of earlier notices that were dropped.
    pub dropped: u64,
}

/// A notice in a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NotificationItem {
    /// The same in every message that contains this notice.
    pub id: String,
    /// When it happened.
    pub at: Time,
    /// `app`, `job`, `node` or `cluster`.
    pub kind: String,
    /// The name of the app, job or node.
    pub name: String,
    /// What happened, as one word: `failed`, `recovered`, `down`, and so on.
    pub cause: String,
    /// For the causes `problem` and `resolved`: the kind of the problem, as in the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Whether it reports a problem, and not the end of one.
    pub problem: bool,
    /// What happened: `job backup failed`.
    pub headline: String,
    /// The reason at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// For the cause `rolled_back`: that the old code gets newer data, if the app has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The slot of the run, or the start of the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The id of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The id of the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// The node of the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The exit code of the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// The signal that killed the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signal: Option<i32>,
    /// The number of consecutive failures.
    pub failures: u64,
    /// What `drover why` reports when the message is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The last lines of the task's output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// The command that shows more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}
