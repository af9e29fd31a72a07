//! The operations that [`AgentState`](super::AgentState) requests.

use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{FrameworkTaskId, TaskId};
use crate::model::tasks::resources::Scalars;
use crate::node::unit::{ContentsPlan, DownloadPlan, FetchPlan, PropertyValue, PullPlan, UnitPlan};
use std::time::Duration;

/// An operation to execute. Each results in one [`Completion`](super::Completion) and may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Connect to systemd, however many attempts that takes.
    Connect,
    /// Start a unit.
    Start {
        /// The task.
        task: TaskId,
        /// Its unit.
        plan: Box<UnitPlan>,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Stop a unit.
    Stop {
        /// The task, or `None` if the unit belongs to no known task.
        task: Option<TaskId>,
        /// The unit.
        unit: String,
        /// Reason for the log.
        reason: String,
        /// When to kill all processes of a task that can extend systemd's stop timeout
        /// ([`may_notify`](crate::model::tasks::sandbox::may_notify)).
        kill_after: Option<Duration>,
    },
    /// Change the limits of a running unit.
    Resize {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// The properties to set.
        limits: Vec<(String, PropertyValue)>,
    },
    /// Have systemd unload an exited unit.
    Unload {
        /// The unit.
        unit: String,
        /// Whether it failed: a failed unit is reset, any other is stopped.
        has_failed: bool,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Query a unit's state.
    QueryUnit {
        /// The unit.
        unit: String,
    },
    /// Read what the exited task of a job has used.
    ReadUsage {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
    },
    /// List all units.
    List,
    /// Query the unit again. If systemd no longer has this start of it ([`is_start`](crate::node::unit::ObservedUnit::is_start)),
    /// query the journal for its exit.
    QueryJournal {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// Invocation id of the start, if it is known.
        invocation: Option<String>,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Remove the directories of old tasks and of destroyed volumes.
    CollectGarbage {
        /// Name of the unit that removes them.
        unit: String,
        /// Slice of that unit.
        slice: String,
        /// The tasks.
        tasks: Vec<TaskId>,
        /// The volumes.
        volumes: Vec<VolumeKey>,
    },
    /// Fetch store paths and keep them for as long as [`store_paths`](super::AgentState::store_paths) contains them.
    Fetch {
        /// The first task that needs them.
        task: TaskId,
        /// The unit that fetches them.
        plan: Box<FetchPlan>,
    },
    /// Get the secrets and the files of a task from the leader, and write them.
    FetchContents {
        /// The task.
        task: TaskId,
        /// Where they are written.
        plan: Box<ContentsPlan>,
    },
    /// Put the downloads of a task into its directory.
    Download {
        /// The task.
        task: TaskId,
        /// The unit that does it.
        plan: Box<DownloadPlan>,
    },
    /// Make and sync the directories of the new volumes of a task, and compare its volumes with those of its image.
    PrepareVolumes {
        /// The task.
        task: TaskId,
    },
    /// Wait until the node's part of the cluster network is ready for a task, and write the files with which it resolves names.
    JoinNetwork {
        /// The task.
        task: TaskId,
    },
    /// Make sure that an image is present.
    Pull {
        /// The first task that needs it.
        task: TaskId,
        /// The unit that pulls it.
        plan: Box<PullPlan>,
    },
}

/// What an executor is sent, or gets. What it is sent may be lost with its connection: after the next subscription, the agent
/// sends what is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutorEffect {
    /// Send it a task that it is to run.
    Launch {
        /// The task.
        task: TaskId,
    },
    /// Send it the tasks of a group that it is to run, in one event.
    LaunchGroup {
        /// The tasks, in their order.
        tasks: Vec<TaskId>,
    },
    /// Request that it kills a task.
    Kill {
        /// The framework's own id of the task.
        task: FrameworkTaskId,
    },
    /// Confirm a status update, which is persisted.
    Acknowledge {
        /// The framework's own id of the task.
        task: FrameworkTaskId,
        /// The id of the update.
        id: String,
    },
    /// Request that it kills its tasks and exits.
    ShutDown,
    /// Adjust the limits of its unit to its own resources and those of its tasks. Results in
    /// [`Completion::LimitsAdjusted`](super::Completion::LimitsAdjusted).
    Limit {
        /// The unit.
        unit: String,
        /// The resources.
        resources: Scalars,
    },
}
