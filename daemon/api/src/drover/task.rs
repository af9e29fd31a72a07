//! Tasks: the units that run, or may still run.

use super::{Amounts, ApiVersion, ListCounts, ResourceLimits, Time, Use};
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::task;
use serde::{Deserialize, Serialize};

/// Response of `GET /tasks`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Tasks {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Tasks by id, unless the request has another order.
    pub tasks: Vec<Task>,
    /// Number of tasks. Running tasks whose health checks fail are counted as `failing`.
    #[serde(flatten)]
    pub counts: ListCounts,
}

/// A task: one unit on one node, or a task in an executor there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Task {
    /// Task id.
    pub id: String,
    /// App, if the task is an instance or a one-off task of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// `before-deploy`, `prefetch` or `requested`, if it is a one-off task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub one_off: Option<String>,
    /// Version of the app. If a later version has the same configuration, it is the later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Time>,
    /// Number of the instance (`$DROVER_INSTANCE`), if it has volumes of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<u32>,
    /// The volumes that it mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<TaskVolume>,
    /// Job, if the task is an attempt of a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Run, if the task is an attempt of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// Number of the attempt, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<u32>,
    /// Id of the framework that launched the task, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework: Option<String>,
    /// The name of that framework; `None` if it was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework_name: Option<String>,
    /// The framework's own id of the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework_task: Option<String>,
    /// Whether it is an executor: a program of its framework that runs tasks itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_executor: bool,
    /// The task that is the executor of this one. The unit is that of the executor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executor: Option<String>,
    /// Host name of the node.
    pub node: String,
    /// State of the task.
    pub state: TaskState,
    /// Reason of the state in one word (`exit-code`, `out-of-memory`, …).
    pub reason: String,
    /// Details of the state as text; may be empty.
    #[serde(default)]
    pub message: String,
    /// Why the task is being killed; `None` if it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ending: Option<String>,
    /// Name of its unit.
    pub unit: String,
    /// Invocation id of the unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invocation_id: Option<String>,
    /// Address of its ports: the address or the host name of its node. Empty if the responding master is too old to send it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// Its own address, if it is on the cluster network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_address: Option<String>,
    /// Assigned host ports.
    #[serde(default)]
    pub ports: Vec<u16>,
    /// Allocated CPUs and memory; `None` if the responding master is too old to send them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Amounts>,
    /// What it may use above that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_limits: Option<Box<ResourceLimits>>,
    /// Resource usage, if the node measures it.
    #[serde(rename = "use", default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Use>,
    /// When the task was launched.
    pub staged_at: Time,
    /// When it was first reported as running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// How often its node has restarted it while the masters were away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<u32>,
    /// Whether it is an instance of an app and has passed the settling time.
    #[serde(default)]
    pub up: bool,
    /// Result of its health and readiness checks, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<TaskHealth>,
    /// Reason of the last failed probe, if the task does not pass its checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health_cause: Option<String>,
    /// Its last `STATUS=` message (sd_notify(3)). May be some time old.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub status_text: String,
    /// When its node became unreachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable_since: Option<Time>,
}

/// A volume that a task mounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskVolume {
    /// Id of the volume.
    pub id: String,
    /// The volume as users write it, `/shop/db:data:0`. Only its name if it has been deleted or replaced.
    pub reference: String,
    /// Where the task sees it.
    pub path: String,
    /// Whether the task may only read it.
    #[serde(default)]
    pub read_only: bool,
}

/// Response of `GET /tasks/{id}`: a task with its unit and processes, as its node reports them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskDetail {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The task.
    pub task: Task,
    /// The unit, if it exists on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<TaskUnit>,
    /// At most a few hundred processes, by control group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub processes: Vec<TaskProcess>,
    /// Why the node has sent no unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// The unit of a task, with systemd's names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskUnit {
    /// Unit name.
    pub name: String,
    /// `ActiveState`.
    pub active_state: String,
    /// `SubState`.
    pub sub_state: String,
    /// `MainPID`, if there is a main process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main_pid: Option<u32>,
    /// User that the unit runs as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// `WorkingDirectory`, in which the program starts; `~` is the home directory of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_directory: Option<String>,
    /// `ControlGroup`: empty after the last process has exited.
    pub control_group: String,
    /// `TasksCurrent`: number of processes and threads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks_current: Option<u64>,
}

/// A process of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct TaskProcess {
    /// Control group: that of the unit or one below it.
    pub control_group: String,
    /// Process id on the node.
    pub pid: u32,
    /// Command line, shortened. Arguments may contain secrets, so they are only returned to clients that may read environment
    /// variables.
    pub command: String,
}

/// Combined result of the health and readiness checks of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TaskHealth {
    /// All checks pass.
    Healthy,
    /// Some checks have no valid result yet.
    Unknown,
    /// The health checks pass, but the readiness check has not passed yet.
    NotReady,
    /// The last probe of a health check failed.
    Failing,
    /// More consecutive probes failed than the check allows. The task is replaced as soon as the other instances of the app
    /// allow it.
    Failed,
    /// A result of a later version.
    #[serde(other)]
    Other,
}

impl TaskHealth {
    /// Combines the results of a task's checks.
    pub fn of(task: &task::Task) -> Self {
        match task.verdict() {
            Verdict::Healthy if task.is_ready() => Self::Healthy,
            Verdict::Healthy => Self::NotReady,
            Verdict::Unknown => Self::Unknown,
            Verdict::Failing => Self::Failing,
            Verdict::Failed => Self::Failed,
        }
    }

    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Unknown => "unknown",
            Self::NotReady => "not-ready",
            Self::Failing => "failing",
            Self::Failed => "failed",
            Self::Other => "other",
        }
    }
}

/// Reason of the last failed probe, if the task does not pass its checks.
pub fn health_cause(task: &task::Task) -> Option<&str> {
    let readiness = task.health.readiness.as_deref().filter(|_| !task.is_ready());
    task.health.failure().or(readiness)?.last_failure_cause.as_deref()
}

/// Response to a request to stop a task: the masters have committed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Stopped {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Task id.
    pub task: String,
}

/// State of a task: the fourteen states of Mesos in lower case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "drover_core::model::tasks::task::TaskState documents them")]
pub enum TaskState {
    Staging,
    Starting,
    Running,
    Killing,
    Finished,
    Failed,
    Killed,
    Error,
    Lost,
    Dropped,
    Unreachable,
    Gone,
    GoneByOperator,
    Unknown,
}

impl TaskState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Staging => "staging",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Killing => "killing",
            Self::Finished => "finished",
            Self::Failed => "failed",
            Self::Killed => "killed",
            Self::Error => "error",
            Self::Lost => "lost",
            Self::Dropped => "dropped",
            Self::Unreachable => "unreachable",
            Self::Gone => "gone",
            Self::GoneByOperator => "gone-by-operator",
            Self::Unknown => "unknown",
        }
    }
}

impl From<task::TaskState> for TaskState {
    fn from(state: task::TaskState) -> Self {
        match state {
            task::TaskState::Staging => Self::Staging,
            task::TaskState::Starting => Self::Starting,
            task::TaskState::Running => Self::Running,
            task::TaskState::Killing => Self::Killing,
            task::TaskState::Finished => Self::Finished,
            task::TaskState::Failed => Self::Failed,
            task::TaskState::Killed => Self::Killed,
            task::TaskState::Error => Self::Error,
            task::TaskState::Lost => Self::Lost,
            task::TaskState::Dropped => Self::Dropped,
            task::TaskState::Unreachable => Self::Unreachable,
            task::TaskState::Gone => Self::Gone,
            task::TaskState::GoneByOperator => Self::GoneByOperator,
            task::TaskState::Unknown => Self::Unknown,
        }
    }
}

/// How a process terminated. At most one of the fields is set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ExitStatus {
    /// Exit code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Number of the signal that killed the process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signal: Option<i32>,
}

impl From<Option<task::Exit>> for ExitStatus {
    fn from(exit: Option<task::Exit>) -> Self {
        match exit {
            None => Self::default(),
            Some(task::Exit::Code(code)) => Self { exit_code: Some(code), signal: None },
            Some(task::Exit::Signal(signal)) => Self { exit_code: None, signal: Some(signal) },
        }
    }
}
