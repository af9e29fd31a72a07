//! Assignments: the tasks that the leader sends to an agent.

use crate::model::apps::app::Backoff;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{AppId, TaskId};
use crate::model::tasks::resource_limits::ResourceLimits;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::TaskSpec;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// By how much the generations of assignments increase when the masters are recovered from a backup. Exceeds the number of
/// generations that can have been lost.
pub(crate) const GENERATIONS_LOST: u64 = 1 << 32;

/// A task of an assignment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskAssignment {
    /// Its id.
    pub id: TaskId,
    /// What to run.
    pub spec: Arc<TaskSpec>,
    /// Reason for killing the task, if it is to be killed.
    pub kill: Option<String>,
    /// Number of the newest status that the masters have recorded, or 0 if there is none. It shows an agent with a new
    /// ledger that the task may have been started before.
    #[serde(default, rename = "told", skip_serializing_if = "crate::is_default")]
    pub committed_seq: u64,
    /// Set if the node may [restart](crate::model::apps::restarts) it while the masters are away: the back-off of its app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// Host ports of the task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
}

/// The tasks that a leader assigns to an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Version of the assignment. An agent ignores an older one than it has.
    pub generation: u64,
    /// Whether `tasks` is complete. Otherwise it contains new and changed tasks.
    pub full: bool,
    /// Assigned tasks.
    pub tasks: Vec<TaskAssignment>,
    /// Tasks that are no longer assigned. Unused if `full`.
    pub removed: Vec<TaskId>,
    /// All volumes of the agent, even if not `full`. It deletes the directories of those that are missing.
    pub volumes: BTreeSet<VolumeKey>,
}

/// An instance that is assigned to a node, as the node reports it to restored masters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignedInstance {
    /// Its task.
    pub task: TaskId,
    /// Its app.
    pub app: AppId,
    /// The number of its newest status, if it runs and passes its checks.
    pub serving: Option<u64>,
    /// Its resources.
    pub resources: Scalars,
    /// Its limits.
    pub limits: ResourceLimits,
    /// Its host ports.
    pub ports: Vec<u16>,
    /// Its address on the cluster network.
    pub address: Option<Ipv4Addr>,
}
