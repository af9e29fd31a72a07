//! Tasks: a task is one unit on one agent. It has the fourteen states of Mesos, with the same meaning of *terminal*.
//!
//! ```text
//! STAGING ──▶ STARTING ──▶ RUNNING ──▶ FINISHED | FAILED | KILLED
//!    │            │           │  ▲
//!    └──▶ ERROR | DROPPED     ▼  │ (agent reconnects)
//!                         UNREACHABLE ──▶ LOST | GONE
//! ```

use crate::model::cluster::network::Scope;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{AgentId, AppId, FrameworkId, FrameworkTaskId, JobName, Role, RunId, TaskId};
use crate::model::sparse::Sparse;
use crate::model::tasks::health::{Checks, Health, Verdict};
use crate::model::tasks::image::TaskImage;
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::system::Condition;
use crate::model::tasks::task_options::{OneOffKind, TaskOptions};
use crate::model::tasks::variables::Variables;
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

pub use crate::model::tasks::program::Program;

/// The state of a task (Mesos `TaskState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum TaskState {
    /// Launched; the agent has not reported it yet.
    Staging,
    /// The agent has asked systemd to start it.
    Starting,
    /// Its unit is active.
    Running,
    /// Its kill was requested, but it has not exited yet.
    Killing,
    /// It exited successfully.
    Finished,
    /// It exited with an error.
    Failed,
    /// It was killed on request.
    Killed,
    /// Its description is invalid.
    Error,
    /// It was expunged and may still run.
    Lost,
    /// It was never executed.
    Dropped,
    /// Its agent is unreachable.
    Unreachable,
    /// It does not exist any more, because its agent was lost or its node was rebooted.
    Gone,
    /// An operator removed its agent.
    GoneByOperator,
    /// Its agent does not know it.
    Unknown,
}

impl TaskState {
    /// Whether the task will never run again and uses no resources.
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Staging | Self::Starting | Self::Running | Self::Killing | Self::Unreachable => false,
            Self::Finished
            | Self::Failed
            | Self::Killed
            | Self::Error
            | Self::Lost
            | Self::Dropped
            | Self::Gone
            | Self::GoneByOperator
            | Self::Unknown => true,
        }
    }

    /// The name in Mesos and in the API, `TASK_RUNNING`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Staging => "TASK_STAGING",
            Self::Starting => "TASK_STARTING",
            Self::Running => "TASK_RUNNING",
            Self::Killing => "TASK_KILLING",
            Self::Finished => "TASK_FINISHED",
            Self::Failed => "TASK_FAILED",
            Self::Killed => "TASK_KILLED",
            Self::Error => "TASK_ERROR",
            Self::Lost => "TASK_LOST",
            Self::Dropped => "TASK_DROPPED",
            Self::Unreachable => "TASK_UNREACHABLE",
            Self::Gone => "TASK_GONE",
            Self::GoneByOperator => "TASK_GONE_BY_OPERATOR",
            Self::Unknown => "TASK_UNKNOWN",
        }
    }
}

/// Why a task is in its state, as far as the agent knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// No particular reason.
    Normal,
    /// The main process exited with an error status.
    ExitCode,
    /// The main process was killed by a signal that drover did not send.
    Signal,
    /// As [`Reason::Signal`], with a core dump.
    CoreDump,
    /// The kernel killed it because it exceeded its memory limit.
    OutOfMemory,
    /// It exceeded the time limit for its start, stop or run time.
    Timeout,
    /// It did not send systemd's watchdog messages in time.
    Watchdog,
    /// It was started more often than systemd allows.
    StartLimit,
    /// The program, the user or a directory of the unit is missing or not allowed.
    Exec,
    /// systemd rejected the unit's properties.
    BadUnit,
    /// The node lacked a resource for the start, such as memory or processes.
    Resources,
    /// It violated the protocol of its service type.
    Protocol,
    /// An operator stopped the unit on its node.
    StoppedOnNode,
    /// Its kill was requested.
    KillRequested,
    /// Its node was rebooted.
    Reboot,
    /// Its unit does not exist.
    UnitMissing,
    /// Its agent is unreachable.
    AgentUnreachable,
    /// Its agent was removed from the cluster.
    AgentGone,
    /// Its agent is drained: it was killed so that it runs on another one.
    AgentDraining,
    /// It is an instance that has finished, and is not replaced. Only masters know that.
    FinalExit,
}

/// Exit status of a main process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Exit {
    /// It exited with this status.
    Code(i32),
    /// It was killed by the signal with this number.
    Signal(i32),
}

/// A status update from an agent. `seq` increases with each status of a task, so that masters recognise repeated and late ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskStatus {
    /// The task.
    pub task: TaskId,
    /// Number of the status; increases with each one of this task.
    pub seq: u64,
    /// Its state.
    pub state: TaskState,
    /// Why the task is in this state.
    pub reason: Reason,
    /// The reason as text; may be empty.
    pub message: String,
    /// Time of the change, by the agent's clock.
    pub at: Timestamp,
    /// Exit status of the main process, after it has exited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<Exit>,
    /// The unit's invocation id, 32 hex digits, after it has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invocation: Option<String>,
    /// What the task of a job has used, after it has terminated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The results of its checks.
    #[serde(default, skip_serializing_if = "Health::is_empty")]
    pub health: Health,
    /// What the executor of the task has sent with the status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<Box<ExecutorUpdate>>,
    /// Set once its node has restarted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Box<Restarts>>,
    /// Whether the task has exited, and its node [may still restart it](crate::model::apps::restarts). The masters only record the number of such a status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
}

impl TaskStatus {
    /// Whether it shows that the task with this description has run and passed each of its checks, now or earlier.
    pub(crate) fn shows_readiness(&self, spec: &TaskSpec) -> bool {
        let (checks, health) = (&spec.checks, &self.health);
        let is_ready = checks.readiness.is_none() || health.readiness.as_ref().is_some_and(|it| it.verdict == Verdict::Healthy);
        let has_passed = health.checks.len() == checks.health.len() && health.has_passed();
        health.was_ready || (self.state == TaskState::Running && has_passed && is_ready)
    }
}

/// The [restarts](crate::model::apps::restarts) of a task by its node, and the exit before the last of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restarts {
    /// Their number.
    pub count: u32,
    /// How many of the last ones followed consecutive failures, which determines the back-off.
    pub consecutive: u32,
    /// When the task exited, by the agent's clock.
    pub at: Timestamp,
    /// The terminal state that it would have had.
    pub state: TaskState,
    /// The reason as text.
    pub message: String,
}

/// The part of an executor's status update that is passed to its framework unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutorUpdate {
    /// The id that the executor has given to the update, in base64. Repeated updates have the same.
    pub id: String,
    /// Data for the framework, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Whether the task is healthy, if the executor checks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// The fields that drover does not read, such as labels, in protobuf and base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
}

impl ExecutorUpdate {
    /// The length of the data and the details.
    pub fn data_bytes(&self) -> usize {
        self.data.iter().chain(&self.details).map(String::len).sum()
    }
}

/// What all processes of a terminated task have used, as the kernel has counted it. `None`: unknown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    /// CPU time in nanoseconds.
    pub cpu_nanos: Option<u64>,
    /// The most memory at any time, including the page cache.
    #[serde(rename = "memPeakBytes")]
    pub memory_peak_bytes: Option<u64>,
    /// Bytes read from block devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub io_read_bytes: Option<u64>,
    /// Bytes written to block devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub io_write_bytes: Option<u64>,
}

impl Usage {
    /// CPU time in milliseconds.
    pub fn cpu_ms(&self) -> Option<u64> {
        self.cpu_nanos.map(|nanos| nanos / 1_000_000)
    }

    /// Whether it has bytes read or written, which need [`Feature::RunRecords`](crate::model::cluster::feature::Feature).
    pub fn has_io(&self) -> bool {
        self.io_read_bytes.or(self.io_write_bytes).is_some()
    }
}

/// The app, job or framework that a task belongs to, and which instance or attempt the task is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Workload {
    /// An instance of an app, or one of its [one-off tasks](crate::model::apps::one_off).
    App {
        /// The app.
        app: AppId,
        /// The version of the app that it was launched from.
        version: Timestamp,
    },
    /// An attempt of a job's run.
    Run {
        /// The job.
        job: JobName,
        /// The run.
        run: RunId,
        /// Number of the attempt, starting with 0.
        attempt: u32,
    },
    /// A task of a registered framework.
    Framework {
        /// The framework.
        framework: FrameworkId,
        /// The framework's own id of the task.
        task: FrameworkTaskId,
        /// The role to which the offer was made that the task uses.
        role: Role,
    },
}

impl Workload {
    /// The app's id, the job's name, or the framework's own id of the task. Only the id of an app contains slashes.
    pub fn name(&self) -> &str {
        match self {
            Workload::App { app, .. } => app.as_str(),
            Workload::Run { job, .. } => job.as_str(),
            Workload::Framework { task, .. } => task.as_str(),
        }
    }

    /// Whether it is an attempt of a job's run.
    pub fn is_run(&self) -> bool {
        matches!(self, Workload::Run { .. })
    }

    /// The framework that launched it.
    pub fn framework(&self) -> FrameworkId {
        match self {
            Workload::App { .. } => FrameworkId::apps(),
            Workload::Run { .. } => FrameworkId::jobs(),
            Workload::Framework { framework, .. } => framework.clone(),
        }
    }
}

/// Everything that an agent needs to create the unit of a task. Created at launch; only a resize changes its resources and limits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskSpec {
    /// The app or job that it belongs to. Determines its slice, description and journal fields.
    #[serde(rename = "owner")]
    pub workload: Workload,
    /// The program.
    pub program: Program,
    /// The user account; `None`: a dynamic user of systemd.
    pub user: Option<String>,
    /// The complete environment.
    pub env: Variables,
    /// The resources that it may use.
    pub resources: Scalars,
    /// Time between SIGTERM and SIGKILL.
    pub kill_grace: Millis,
    /// A task that runs longer is killed.
    pub run_time_max: Option<Millis>,
    /// Requested unit properties, which add to drover's defaults or replace them; checked by [`crate::model::tasks::sandbox`].
    pub properties: BTreeMap<String, String>,
    /// How long it may run while its agent has no contact with a leader. Then the agent kills it, so that the masters can start
    /// the next run on another node ([`crate::decide::liveness`]). `None`: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Millis>,
    /// Its health and readiness checks, with its port numbers filled in.
    #[serde(default, skip_serializing_if = "Checks::is_empty")]
    pub checks: Sparse<Checks>,
    /// The persistent volumes that it uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeMount>,
    /// Set if it is an executor, or if one runs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executor: Option<Box<ExecutorPart>>,
    /// Set if it runs in an image. Then `program` is empty and `user` is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Box<TaskImage>>,
    /// Newer fields of its definition.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub options: Sparse<TaskOptions>,
}

/// The version of an instance that restored masters have adopted. They lack its definition, and this is older than all that they have.
pub(crate) const ADOPTED_VERSION: Timestamp = Timestamp(0);

/// Default time between SIGTERM and SIGKILL (`taskKillGracePeriodSeconds`).
pub const KILL_GRACE_DEFAULT: Millis = Millis::from_secs(10);

/// What a task has to do with an executor. An executor is a program that runs tasks of its framework itself (Mesos). It has a
/// unit, like other tasks. The tasks in it have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ExecutorPart {
    /// The task is an executor. The framework's own id of the task is that of the executor.
    Process {
        /// Mesos' `ExecutorInfo`, as the framework has sent it: protobuf in base64.
        info: String,
        /// The name of the framework.
        framework: String,
        /// The user account of the framework.
        user: String,
    },
    /// An executor runs the task.
    Task {
        /// The task that is the executor.
        process: TaskId,
        /// The framework's own id of the executor.
        executor: FrameworkTaskId,
        /// Mesos' `TaskInfo`, as the framework has sent it: protobuf in base64.
        info: String,
        /// Set if the executor gets it together with other tasks.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        group: Option<GroupMember>,
    },
}

/// The place of a task in a group that an executor gets in one event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMember {
    /// The first task of the group, which identifies it. This task may have terminated.
    pub first: TaskId,
    /// The number of tasks before this one.
    pub position: usize,
    /// The number of tasks with which the group was launched.
    pub size: usize,
}

impl TaskSpec {
    /// A task that only has a program.
    pub fn new(workload: Workload, program: Program) -> Self {
        Self {
            workload,
            program,
            user: None,
            env: Variables::default(),
            resources: Scalars::default(),
            kill_grace: KILL_GRACE_DEFAULT,
            run_time_max: None,
            properties: BTreeMap::new(),
            lease: None,
            checks: Sparse::default(),
            volumes: Vec::new(),
            executor: None,
            image: None,
            options: Sparse::default(),
        }
    }

    /// Whether the `STATUS=` text of its unit has the notes of its start. The program in a container cannot notify systemd.
    pub(crate) fn has_notes_as_text(&self) -> bool {
        self.image.as_ref().is_some_and(|image| !image.source.is_system)
    }

    /// Whether its agent runs any check for it.
    pub fn is_probed(&self) -> bool {
        let options = &self.options;
        !self.checks.is_empty()
            || options.status_check.is_some()
            || !options.routed_ports.is_empty()
            || options.settling.is_some()
    }

    /// What it fetches, if that is [all it does](OneOffKind::Prefetch): the reference of an image, or store paths.
    pub fn prefetched(&self) -> Option<&str> {
        let what = || self.image.as_ref().map_or("store paths", |image| image.source.reference.as_str());
        (self.options.one_off == Some(OneOffKind::Prefetch)).then(what)
    }

    /// The app of which it is an instance. A [one-off task](crate::model::apps::one_off) is none.
    pub fn instance_of(&self) -> Option<&AppId> {
        match &self.workload {
            Workload::App { app, .. } if self.options.one_off.is_none() => Some(app),
            _ => None,
        }
    }

    /// Whether restored masters have made this description for an instance that was already running.
    pub fn is_adopted(&self) -> bool {
        matches!(self.workload, Workload::App { version: ADOPTED_VERSION, .. })
    }

    /// Whether it takes an address of its node's bridge.
    pub fn is_on_bridge(&self) -> bool {
        self.image
            .as_ref()
            .is_some_and(|image| matches!(image.options.network, crate::model::tasks::container::Network::Bridge(_)))
    }

    /// Its address on the cluster network, if it is on that.
    pub fn cluster_address(&self) -> Option<Ipv4Addr> {
        self.options.network.as_ref()?.address
    }

    /// What it belongs to on the cluster network, also if it is in its node's network. Its [group](Scope::group) is its search domain.
    pub fn network_scope(&self) -> Scope {
        match &self.workload {
            Workload::App { app, .. } => Scope::of_app(app),
            Workload::Run { job, .. } => Scope::of_job(job, self.options.group.as_ref()),
            Workload::Framework { role, .. } => Scope::of_role(role),
        }
    }

    /// Whether its name server is the cluster's resolver.
    pub fn uses_cluster_resolver(&self) -> bool {
        self.options.network.is_some() || self.options.has_cluster_names
    }

    /// Whether it is an executor.
    pub fn is_executor(&self) -> bool {
        matches!(self.executor.as_deref(), Some(ExecutorPart::Process { .. }))
    }

    /// The task that is its executor, and the framework's own id of that executor. `None`: it has a unit of its own.
    pub fn runs_in(&self) -> Option<(&TaskId, &FrameworkTaskId)> {
        match self.executor.as_deref()? {
            ExecutorPart::Process { .. } => None,
            ExecutorPart::Task { process, executor, .. } => Some((process, executor)),
        }
    }

    /// Its place in a group that an executor runs.
    pub fn group_member(&self) -> Option<&GroupMember> {
        match self.executor.as_deref()? {
            ExecutorPart::Process { .. } => None,
            ExecutorPart::Task { group, .. } => group.as_ref(),
        }
    }
}

/// A persistent volume that a task uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeMount {
    /// The volume.
    pub volume: VolumeKey,
    /// The name under which the task sees it in its working directory.
    pub path: String,
}

/// The request to kill a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KillRequest {
    /// Time of the request.
    pub at: Timestamp,
    /// The reason, for messages and logs.
    pub why: String,
    /// Whether failed health checks are the reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_for_health: bool,
    /// Whether the reason is that its agent is drained.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_for_drain: bool,
}

/// Tasks of a framework that were launched together on one agent (Mesos `TaskGroupInfo`). Each has a unit of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskGroup {
    /// The first of its tasks, which identifies it. This task may have terminated.
    pub first: TaskId,
    /// The framework's own id of the executor. It is only a name: no process runs for it.
    pub executor: FrameworkTaskId,
}

/// A task in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// Its id.
    pub id: TaskId,
    /// The agent that runs it.
    pub agent: AgentId,
    /// The agent's host name at launch.
    pub host: String,
    /// The agent's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// Its description.
    pub spec: Arc<TaskSpec>,
    /// The resources that it uses.
    pub allocation: Allocation,
    /// Its state.
    pub state: TaskState,
    /// Why it is in this state.
    pub reason: Reason,
    /// The reason as text.
    pub message: String,
    /// Number of the last recorded status.
    pub seq: u64,
    /// When it was launched.
    pub staged_at: Timestamp,
    /// When it started to run, by the agent's clock.
    pub started_at: Option<Timestamp>,
    /// When the masters recorded that it runs, by the leader's clock. Used for all durations, because an agent's clock may be
    /// wrong by hours. `None` for tasks from before version 2, and for adopted ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_since: Option<Timestamp>,
    /// The unit's invocation id.
    pub invocation: Option<Box<str>>,
    /// The request to kill it, if there is one.
    pub kill: Option<Box<KillRequest>>,
    /// Since when its agent has been unreachable.
    pub unreachable_since: Option<Timestamp>,
    /// Exit status of its main process, after it has exited.
    pub exit: Option<Exit>,
    /// The later version of its app that it has become an instance of, because nothing changed that concerns instances, or it was resized.
    #[serde(default, rename = "kept_by", skip_serializing_if = "Option::is_none")]
    pub moved_to_version: Option<Timestamp>,
    /// Set once its node has restarted it while the masters were away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Box<Restarts>>,
    /// Whether a client has requested that an instance on another node replaces it.
    #[serde(default, rename = "moving", skip_serializing_if = "std::ops::Not::not")]
    pub is_moving: bool,
    /// The role of its app when it was launched, if the app has a role of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_role: Option<Box<Role>>,
    /// The group in which it was launched, unless an executor runs that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<Box<TaskGroup>>,
    /// The results of its checks at the last change of a verdict.
    #[serde(default, skip_serializing_if = "Health::is_empty")]
    pub health: Health,
}

impl Task {
    /// Whether it runs the `beforeDeploy` of an app.
    pub fn is_migration(&self) -> bool {
        self.spec.options.one_off == Some(crate::model::apps::one_off::OneOffKind::BeforeDeploy)
    }

    /// Whether its node has reported that it fetches its store paths, pulls its image or waits for another task. The message says which.
    pub fn is_fetching(&self) -> bool {
        self.state == TaskState::Staging && !self.message.is_empty()
    }

    /// What its system reports; `None`: it has none.
    pub fn condition(&self) -> Option<Condition> {
        self.spec.image.as_ref().filter(|image| image.source.is_system).map(|_| Condition::parse(&self.health.status_text))
    }

    /// The [notes of its start](Health::start_notes).
    pub fn start_notes(&self) -> Vec<String> {
        let Health { start_notes, status_text, .. } = &self.health;
        // That is all that agents of 0.2.0 report, and all that a cluster below version 14 keeps.
        let is_only_text = start_notes.is_empty() && self.started_at.is_some() && self.spec.has_notes_as_text();
        if is_only_text && !status_text.is_empty() { vec![status_text.to_string()] } else { start_notes.clone() }
    }

    /// Whether it is an instance that has exited without an error and without a request. That is a failure, unless it is final.
    pub fn has_quit(&self) -> bool {
        self.spec.instance_of().is_some()
            && self.state == TaskState::Finished
            && self.kill.is_none()
            && self.reason != Reason::FinalExit
    }

    /// Its message after it has terminated. Agents report an exit with status 0 as a success, which it is not for an app.
    pub fn termination_message(&self) -> String {
        match self.exit {
            _ if !self.has_quit() => self.message.clone(),
            Some(Exit::Code(code)) => format!("exited with status {code}, but an app must keep running"),
            Some(Exit::Signal(_)) | None => "exited, but an app must keep running".to_owned(),
        }
    }

    /// Whether its message names the entry of `init` or `sidecars` that it waits for.
    pub fn waits_for_step(&self) -> bool {
        self.state == TaskState::Starting && self.spec.options.has_steps() && !self.message.is_empty()
    }

    /// The version of its app that it is an instance of; `None` for other tasks.
    pub fn app_version(&self) -> Option<Timestamp> {
        match &self.spec.workload {
            Workload::App { version, .. } => self.spec.instance_of().map(|_| self.moved_to_version.unwrap_or(*version)),
            Workload::Run { .. } | Workload::Framework { .. } => None,
        }
    }

    /// The role whose resources it uses. It stays the same when its app gets another role or is removed, so that nobody gets more
    /// than a quota allows in this way.
    pub fn role(&self) -> &str {
        match &self.spec.workload {
            Workload::App { .. } => self.app_role.as_deref().map_or(Role::APPS, Role::as_str),
            Workload::Run { .. } => Role::JOBS,
            Workload::Framework { role, .. } => role.as_str(),
        }
    }

    /// The framework's own id of the executor that it has named for this task or its group.
    pub fn executor_id(&self) -> Option<&FrameworkTaskId> {
        let of_group = self.group.as_ref().map(|group| &group.executor);
        of_group.or_else(|| self.spec.runs_in().map(|(_, executor)| executor))
    }

    /// The address for other machines: the agent's address, or its host name if the agent has not sent one.
    pub fn reachable_address(&self) -> Cow<'_, str> {
        self.address.map_or(Cow::Borrowed(&self.host), |address| Cow::Owned(address.to_string()))
    }

    /// Whether it runs or is starting: it has no kill request and its agent is reachable.
    pub fn is_active(&self) -> bool {
        self.kill.is_none() && matches!(self.state, TaskState::Staging | TaskState::Starting | TaskState::Running)
    }

    /// The state for clients: a task with a kill request is immediately `TASK_KILLING`, so that load balancers stop sending
    /// requests to it.
    pub fn visible_state(&self) -> TaskState {
        match self.state {
            TaskState::Staging | TaskState::Starting | TaskState::Running if self.kill.is_some() => TaskState::Killing,
            state => state,
        }
    }

    /// The worst result of its health checks; healthy if it has none.
    pub fn verdict(&self) -> Verdict {
        if self.health.checks.len() == self.spec.checks.health.len() { self.health.verdict() } else { Verdict::Unknown }
    }

    /// Whether it has passed its readiness check or has none.
    pub fn is_ready(&self) -> bool {
        let has_passed = || self.health.readiness.as_ref().is_some_and(|result| result.verdict == Verdict::Healthy);
        self.spec.checks.readiness.is_none() || has_passed()
    }

    /// Whether it is healthy and ready.
    pub fn passes_checks(&self) -> bool {
        self.verdict() == Verdict::Healthy && self.is_ready()
    }

    /// The message of a task whose agent has reported the shutdown of its node.
    pub(crate) const SHUT_DOWN: &str = "its node stopped, and its tasks with it";

    /// Whether it has stopped with its node. That stays so after the node's return, until the agent has sent its status.
    pub(crate) fn is_shut_down(&self) -> bool {
        self.state == TaskState::Unreachable && self.message == Self::SHUT_DOWN
    }

    /// Whether it is killed because its agent is drained.
    pub fn is_drained(&self) -> bool {
        self.kill.as_ref().is_some_and(|kill| kill.is_for_drain)
    }

    /// Whether it runs, as far as the masters know, and has no kill request.
    pub fn is_running(&self) -> bool {
        self.kill.is_none() && self.state == TaskState::Running
    }
}

/// The last task of an app that terminated without a kill request or was unhealthy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFailure {
    /// The task.
    pub task: TaskId,
    /// The agent that ran it.
    pub agent: AgentId,
    /// The agent's host name.
    pub host: String,
    /// Its terminal state.
    pub state: TaskState,
    /// The reason as text.
    pub message: String,
    /// When it terminated.
    pub at: Timestamp,
    /// The version of the app that it was an instance of.
    pub version: Timestamp,
}
