//! Lines of `/logs`: the journal entries of tasks, merged from all nodes.

use super::{ExitStatus, TaskState, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Body of `POST /logs`: the position after which to continue. With many nodes it would not fit into a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogPosition {
    /// [`LogEntry::cursor`] of the last received entry, by node.
    pub after: BTreeMap<String, String>,
}

/// One line of `/logs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum LogItem {
    /// The requested task, or the last attempt of the requested run, has terminated.
    Ended {
        /// Result.
        ended: Ended,
    },
    /// Entries are missing at this position.
    Missing {
        /// Which entries, and the reason.
        missing: Missing,
    },
    /// A journal entry.
    Entry(LogEntry),
}

/// How a task or run terminated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Ended {
    /// Task id.
    pub task: String,
    /// Final state; `finished` means success.
    pub state: TaskState,
    /// Details as text.
    #[serde(default)]
    pub message: String,
    /// Exit status of the process.
    #[serde(flatten)]
    pub exit: ExitStatus,
}

/// Journal entries that could not be sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Missing {
    /// Host name of the node.
    pub node: String,
    /// Reason as text.
    pub because: String,
    /// Set if the entries are missing from the node's journal: the time of the gap. Otherwise they may exist, but could not be
    /// read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Position of the gap in the node's journal, as [`LogEntry::cursor`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// A journal entry of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LogEntry {
    /// Time of the entry, in microseconds.
    pub at: Time,
    /// Host name.
    pub node: String,
    /// Task id.
    pub task: String,
    /// The name of the entry of `init` or `sidecars` that wrote it. Those of drover's own units begin with `_`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sidecar: Option<String>,
    /// The unit of a system that wrote it, or that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// App, if the task is an instance of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// Job, if the task is an attempt of a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Run, if the task is an attempt of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// syslog priority, 0 to 7.
    pub priority: u8,
    /// Process id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pid: Option<u32>,
    /// Text of the entry.
    pub message: String,
    /// What the program wrote, if that is not UTF-8, so that `message` has replacement characters. In JSON it is base64.
    #[serde(default, with = "crate::base64::OptionalBase64", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub bytes: Option<Vec<u8>>,
    /// journald split a long line here; the next entry of this process continues it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues: bool,
    /// Identifies the entry in the journal of its node, for [`LogPosition`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

impl LogItem {
    /// Reads a line. It is here because the client's own crate is not optimised.
    ///
    /// # Errors
    /// The line is not an item.
    pub fn parse(line: &str) -> serde_json::Result<Self> {
        /// For the enum, serde would copy the members and try each variant.
        #[derive(Deserialize)]
        struct Other {
            ended: Option<Ended>,
            missing: Option<Missing>,
        }
        serde_json::from_str(line).map(Self::Entry).or_else(|error| match serde_json::from_str(line)? {
            Other { ended: Some(ended), .. } => Ok(Self::Ended { ended }),
            Other { missing: Some(missing), .. } => Ok(Self::Missing { missing }),
            _ => Err(error),
        })
    }
}

impl From<crate::agent::LogLine> for LogEntry {
    fn from(line: crate::agent::LogLine) -> Self {
        Self {
            at: Time::from_parts(line.at_ms, line.at_us),
            node: line.node,
            task: line.task,
            sidecar: line.sidecar,
            unit: line.unit,
            app: line.app,
            job: line.job,
            run: line.run,
            priority: line.priority,
            pid: line.pid,
            message: line.message,
            bytes: line.bytes,
            continues: line.continues,
            cursor: line.cursor,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn types_of_log_lines_are_distinguished() {
        let ended = json!({"ended": {"task": "a.1", "state": "failed", "message": "exit 3", "exitCode": 3}});
        let LogItem::Ended { ended: end } = serde_json::from_value(ended.clone()).unwrap() else { panic!("not ended") };
        assert_eq!(end.exit, ExitStatus { exit_code: Some(3), signal: None });
        assert_eq!(serde_json::to_value(LogItem::Ended { ended: end }).unwrap(), ended);
        let entry = json!({"at": "2024-01-01T10:00:00.000007Z", "node": "n1", "task": "a.1", "app": "/a", "priority": 6, "pid": 7, "message": "hello"});
        let item: LogItem = serde_json::from_value(entry.clone()).unwrap();
        assert!(matches!(&item, LogItem::Entry(line) if line.at.0 % 1000 == 7));
        assert_eq!(serde_json::to_value(item).unwrap(), entry);
    }
}
