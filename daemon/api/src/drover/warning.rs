//! Warnings for operators.

use super::Time;
use serde::{Deserialize, Serialize};

/// A problem that an operator should check, with its cause and consequences.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Warning {
    /// The problem in one sentence: `/batch/ml waits for memory`.
    pub message: String,
    /// Its kind, in the status: `app_down`, `disk_full`. Later releases add kinds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// A command that helps or shows more: `drover why /batch/ml`.
    #[serde(rename = "try", skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// The affected app, job, task, node or master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<Subject>,
    /// The volume of the subject, in `volume_full`: `/shop/db:data:0`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// How bad the problem is.
    #[serde(rename = "state", skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// When the problem started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// A few more words: `after 3 attempts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Cause, in full sentences.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// What happens without intervention, and what would help. Full sentences.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An app, job, task, node or master, or the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Subject {
    /// Type of the subject.
    pub kind: SubjectKind,
    /// Id or name.
    pub name: String,
}

/// Types of subjects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum SubjectKind {
    /// An app.
    App,
    /// A job.
    Job,
    /// A notifier.
    Notifier,
    /// A task.
    Task,
    /// A node.
    Node,
    /// A master.
    Master,
    /// The whole cluster; the name is empty.
    Cluster,
    /// A type of a later version.
    #[serde(other)]
    Other,
}

/// How bad a problem is, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Severity {
    /// The subject does not work.
    #[serde(rename = "bad")]
    Error,
    /// The subject is unreachable.
    #[serde(rename = "lost")]
    Unreachable,
    /// The subject is waiting, or will soon stop working.
    #[serde(rename = "warn")]
    Warning,
}
