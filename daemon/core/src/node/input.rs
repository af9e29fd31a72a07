//! The events that [`AgentState`](super::AgentState) handles.

use super::fetches::FetchOutcome;
use crate::model::cluster::assignment::Assignment;
use crate::model::cluster::secret::SecretRef;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{FrameworkTaskId, TaskId};
use crate::model::tasks::health::Health;
use crate::model::tasks::image::ImageSource;
use crate::model::tasks::store_paths::StorePath;
use crate::model::tasks::task::{ExecutorUpdate, TaskState, Usage};
use crate::model::volumes::write_lease::Renewal;
use crate::node::unit::{JournalResult, ListedUnit, ObservedUnit, StartError, UnitChange};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Interval of [`Input::Tick`], at which failed operations are repeated.
pub const TICK: Duration = Duration::from_secs(1);

/// An event that the agent handles.
#[derive(Debug, Clone)]
pub enum Input {
    /// A leader has admitted this agent. It receives statuses from now on, and needs the newest of every task.
    LeaderConnected,
    /// The connection to the leader is lost. Nothing is delivered until the next [`Input::LeaderConnected`].
    LeaderLost {
        /// Monotonic time of the loss. An agent that was paused notices it late.
        since: Duration,
    },
    /// The leader has sent an assignment.
    Assigned(Assignment),
    /// The masters have committed these statuses and all before them.
    Acknowledged(Vec<(TaskId, u64)>),
    /// The leader has replied to a [request for leases](super::AgentState::take_lease_request).
    LeasesRenewed(Renewal),
    /// Changes of units, merged from systemd's signals.
    UnitsChanged {
        /// Changes by unit.
        units: BTreeMap<String, UnitChange>,
        /// Whether signals were lost and all units must be listed again.
        must_relist: bool,
    },
    /// The connection to systemd is lost.
    BusLost,
    /// A fork failed in these units because of `TasksMax=`.
    TasksMaxReached(Vec<String>),
    /// Whether the node has less memory for its tasks than they have reserved.
    LacksMemory(bool),
    /// An effect was executed.
    Completed(Completion),
    /// A running task's health has changed ([`take_changes`](super::ProbeSchedule::take_changes)).
    Health {
        /// The task.
        task: TaskId,
        /// Its new health.
        health: Box<Health>,
    },
    /// An executor has connected, has disconnected or has sent something.
    Executor {
        /// The task that is the executor.
        executor: TaskId,
        /// What has happened.
        event: ExecutorEvent,
    },
    /// [`TICK`] has passed.
    Tick,
}

/// An event of an executor.
#[derive(Debug, Clone)]
pub enum ExecutorEvent {
    /// It has subscribed. An earlier subscription has ended.
    Subscribed {
        /// Identifies the subscription.
        subscription: u64,
        /// The tasks that it has received and of which no update was acknowledged.
        tasks: BTreeSet<FrameworkTaskId>,
    },
    /// A subscription has ended.
    Disconnected {
        /// The subscription.
        subscription: u64,
    },
    /// It reports the state of a task.
    Updated(Box<ExecutorStatus>),
}

/// A status update of an executor.
#[derive(Debug, Clone)]
pub struct ExecutorStatus {
    /// The framework's own id of the task.
    pub task: FrameworkTaskId,
    /// The state.
    pub state: TaskState,
    /// The reason as text. May be empty.
    pub message: String,
    /// What is passed to the framework unchanged.
    pub update: ExecutorUpdate,
}

/// Result of an effect.
#[derive(Debug, Clone)]
pub enum Completion {
    /// Connected to systemd.
    Connected {
        /// When the service manager started, in microseconds since 1970. Only identifies its run.
        manager_started_at: u64,
        /// All units of tasks, listed after subscribing to signals.
        units: Vec<ObservedUnit>,
    },
    /// systemd has replied to a start.
    Started {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// The result.
        outcome: StartOutcome,
    },
    /// A unit was stopped or unloaded.
    Stopped {
        /// The unit.
        unit: String,
        /// The result.
        outcome: Result<(), CallError>,
    },
    /// The limits of a unit were changed.
    Resized {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// The result.
        outcome: Result<(), CallError>,
    },
    /// A unit was queried.
    Observed {
        /// The unit.
        unit: String,
        /// Its state; `None` if it does not exist.
        outcome: Result<Option<Box<ObservedUnit>>, CallError>,
    },
    /// What an exited unit has used was read. Also the result of a successful stop of a job's task, whose unit systemd then unloads.
    UsageRead {
        /// The unit.
        unit: String,
        /// Its usage, as far as it is known.
        usage: Usage,
    },
    /// All units were listed.
    Listed {
        /// The units; `None` if the call failed.
        units: Option<Vec<ListedUnit>>,
    },
    /// The journal was queried.
    JournalQueried {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// The invocation that the query was about, if it was known.
        invocation: Option<String>,
        /// The result; `None` if the query failed.
        result: Option<JournalResult>,
    },
    /// Directories of old tasks and of destroyed volumes were removed.
    GarbageCollected {
        /// The tasks.
        tasks: Vec<TaskId>,
        /// The volumes.
        volumes: Vec<VolumeKey>,
        /// Whether the removal succeeded.
        succeeded: bool,
    },
    /// The limits of an executor's unit were adjusted, or this failed.
    LimitsAdjusted {
        /// The task that is the executor.
        executor: TaskId,
    },
    /// A request for the secrets and the files of a task has finished.
    ContentsFetched {
        /// The task.
        task: TaskId,
        /// The result.
        outcome: FetchOutcome,
    },
    /// The downloads of a task have finished.
    Downloaded {
        /// The task.
        task: TaskId,
        /// The result.
        outcome: FetchOutcome,
    },
    /// The preparation of volumes has finished.
    VolumesPrepared {
        /// The task.
        task: TaskId,
        /// The result.
        outcome: FetchOutcome,
        /// For [`Health::unkept_paths`].
        unkept_paths: Option<Box<str>>,
    },
    /// The wait for the cluster network has finished.
    NetworkJoined {
        /// The task.
        task: TaskId,
        /// The result.
        outcome: FetchOutcome,
    },
    /// A pull of an image has finished.
    Pulled {
        /// The image.
        source: ImageSource,
        /// The secret with which it was pulled.
        secret: Option<SecretRef>,
        /// The result.
        outcome: FetchOutcome,
    },
    /// A fetch of store paths has finished.
    Fetched {
        /// The paths.
        paths: Arc<BTreeSet<StorePath>>,
        /// The result.
        outcome: FetchOutcome,
    },
}

/// Result of starting a unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartOutcome {
    /// The start job succeeded. The program may still not have been executed: see
    /// [`unconfirmed_starts`](crate::node::unit::ReconcileInput::unconfirmed_starts).
    Started,
    /// The start job failed or was cancelled.
    JobFailed,
    /// A unit with this name exists already.
    Exists,
    /// systemd rejected the unit.
    Rejected(StartError),
    /// systemd did not reply, so the result is unknown.
    Unknown,
}

/// Why a call to systemd failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallError {
    /// The unit does not exist.
    NoSuchUnit,
    /// Any other error. The call is repeated.
    Other,
}

/// An input that was ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Ignored {
    /// The sender no longer leads and does not know it yet.
    #[error("the leader sent assignment {received}, which is older than this node's assignment {current}")]
    OlderAssignment {
        /// Generation of the assignment that was sent.
        received: u64,
        /// Generation of the assignment that this node has.
        current: u64,
    },
}
