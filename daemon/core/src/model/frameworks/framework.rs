//! Frameworks: programs that receive [offers](crate::leader::offers) of resources and launch tasks on them (Apache Mesos). The
//! leader contains two, one for apps and one for jobs. Others register over Mesos' scheduler API.
//!
//! ```text
//!             register            stream lost
//! (unknown) ──────────▶ connected ───────────▶ disconnected ── failover timeout ──▶ removed, its tasks are killed
//!                           ▲  ◀── register ───────┘                                   ▲
//!                           └────────────────────────────────── teardown ──────────────┘
//! ```
//! The replicated state contains the frameworks and the status updates that they have not acknowledged. So a framework and its
//! tasks survive the loss of the leader. Offers exist only in the leader's memory.

use crate::model::frameworks::reservation::{NamedResources, ReservationAction};
use crate::model::ids::{AgentId, FrameworkId, FrameworkTaskId, Role, TaskId};
use crate::model::tasks::health::Checks;
use crate::model::tasks::image::TaskImage;
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::{Program, Reason, Task, TaskSpec, TaskState};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::tasks::variables::Variables;
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// A registered framework.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Framework {
    /// Its id.
    pub id: FrameworkId,
    /// What it has sent about itself.
    pub info: FrameworkInfo,
    /// When it registered first.
    pub registered_at: Timestamp,
    /// When it subscribed last.
    pub subscribed_at: Timestamp,
    /// Set while it has no subscription.
    pub disconnected: Option<Disconnection>,
}

/// Since when a framework has had no subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disconnection {
    /// When the leader noticed it.
    pub since: Timestamp,
    /// When the framework is removed, unless it has subscribed again.
    pub remove_at: Timestamp,
}

/// What a framework sends about itself (Mesos `FrameworkInfo`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrameworkInfo {
    /// Its name, for users.
    pub name: String,
    /// The user account of its tasks; empty: a dynamic user of systemd.
    pub user: String,
    /// The roles whose resources it is offered.
    pub roles: BTreeSet<Role>,
    /// How long it may be disconnected before it is removed.
    pub failover_timeout: Millis,
    /// Whether it has asked for checkpointing. Has no effect: tasks always survive a restart of their agent.
    pub checkpoint: bool,
    /// What it supports.
    pub capabilities: BTreeSet<Capability>,
    /// The principal that it has named.
    pub principal: Option<String>,
    /// The host name that it has named.
    pub hostname: Option<String>,
    /// The address of its web page.
    pub webui_url: Option<String>,
    /// Its labels: keys and values.
    pub labels: Vec<(String, Option<String>)>,
}

/// What a framework supports (Mesos `FrameworkInfo.Capability`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Capability {
    /// Resources that may be withdrawn at any time. drover has none.
    RevocableResources,
    /// It understands `TASK_KILLING`.
    TaskKillingState,
    /// It is offered agents with GPUs.
    GpuResources,
    /// Volumes that several tasks use. drover has none.
    SharedResources,
    /// It understands the states that replace `TASK_LOST`, such as `TASK_UNREACHABLE`.
    PartitionAware,
    /// It can have several roles, and offers name the role.
    MultiRole,
    /// It understands reservations of reserved resources.
    ReservationRefinement,
    /// It is offered agents of other regions.
    RegionAware,
}

impl Framework {
    /// Whether it supports something.
    pub fn has(&self, capability: Capability) -> bool {
        self.info.capabilities.contains(&capability)
    }
}

/// The status updates of one task of a framework. Exists until the framework has acknowledged the terminal one.
///
/// The leader sends the first unacknowledged update again and again, and the next one after its acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusUpdates {
    /// The framework.
    pub framework: FrameworkId,
    /// The framework's own id of the task.
    pub task: FrameworkTaskId,
    /// The agent that runs the task.
    pub agent: AgentId,
    /// The framework's own id of the executor that runs the task, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executor: Option<FrameworkTaskId>,
    /// Number of updates so far, including acknowledged ones.
    pub count: u64,
    /// The updates that the framework has not acknowledged, the oldest first.
    pub unacknowledged: Vec<StatusUpdate>,
}

/// A status update for a framework (Mesos `TaskStatus`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusUpdate {
    /// Its number among the updates of the task, starting with 1.
    pub number: u64,
    /// The state of the task.
    pub state: TaskState,
    /// Why the task is in this state.
    pub reason: Reason,
    /// The reason as text.
    pub message: String,
    /// Time of the change, by the clock of the agent or the leader that noticed it.
    pub at: Timestamp,
    /// Whether the task passes its health checks. `None`: it has none, or no result yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// Data of the task's executor, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// See [`ExecutorUpdate::details`](crate::model::tasks::task::ExecutorUpdate::details).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
    /// Where the task ran at that time. The last update outlives the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<TaskContainer>,
}

/// Where a task runs (Mesos `ContainerStatus`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskContainer {
    /// The invocation of its unit, or of that of its executor. `None`: it has not started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<Box<str>>,
    /// Its own address on the cluster network, or else that of its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// Whether the address is its own.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_on_cluster_network: bool,
}

impl TaskContainer {
    /// That of a task.
    pub fn of(task: &Task) -> Self {
        let own = task.spec.cluster_address();
        let address = own.map(IpAddr::V4).or(task.address).or_else(|| task.host.parse().ok());
        Self { id: task.invocation.clone(), address, is_on_cluster_network: own.is_some() }
    }
}

/// Maximum size of what an executor and its framework exchange, in bytes: the descriptions of the executor and of a task, the
/// data and the details of a status update, and a message. All but messages are replicated.
pub const EXECUTOR_DATA_BYTES_MAX: usize = 256 << 10;

/// Maximum number of tasks in a group. One command launches all of them.
pub const GROUP_TASKS_MAX: usize = 256;

/// What a framework does with offered resources (Mesos `Offer.Operation`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// It launches a task.
    Launch(Box<TaskInfo>),
    /// It launches all tasks of a group, or none.
    LaunchGroup(GroupInfo),
    /// It changes reservations or volumes.
    Change(ReservationRequest),
}

/// A change of reservations or volumes that a framework requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReservationRequest {
    /// The framework's own id of the operation; `None`: it does not want to know the result.
    pub id: Option<String>,
    /// What is requested.
    pub action: ReservationAction,
    /// For which resources.
    pub resources: Vec<NamedResources>,
}

/// A task that a framework wants to launch with offered resources (Mesos `TaskInfo`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskInfo {
    /// The framework's own id of the task.
    pub task: FrameworkTaskId,
    /// The agent that is to run it. Must be the one of the offers.
    pub agent: AgentId,
    /// The resources that it needs.
    pub resources: Scalars,
    /// The part of them that it takes from certain reservations and volumes.
    pub reserved: Vec<NamedResources>,
    /// The host ports that it needs.
    pub ports: Vec<u16>,
    /// The program.
    pub program: Program,
    /// The user account; `None`: a dynamic user of systemd.
    pub user: Option<String>,
    /// Its environment.
    pub env: Variables,
    /// Time between SIGTERM and SIGKILL.
    pub kill_grace: Millis,
    /// It is killed when it has run this long.
    pub run_time_max: Option<Millis>,
    /// Its health checks.
    pub checks: Checks,
    /// The executor that runs it. `None`: it is a program that drover runs.
    pub executor: Option<Box<ExecutorInfo>>,
    /// The image that it runs in. Then `program` is empty and `user` is `None`.
    pub image: Option<Box<TaskImage>>,
    /// The properties of its unit, which parameters of Docker stand for.
    pub properties: BTreeMap<String, String>,
    /// Newer fields that go to the task.
    pub options: TaskOptions,
}

/// Tasks that a framework wants to launch together (Mesos `TaskGroupInfo`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupInfo {
    /// The framework's own id of the executor.
    pub executor: FrameworkTaskId,
    /// The tasks. Their ids are different, and none has an executor of its own.
    pub tasks: Vec<TaskInfo>,
    /// Set if the executor has the type `CUSTOM`. Otherwise systemd runs the tasks, so the executor needs no resources.
    pub custom: Option<Box<CustomGroup>>,
}

/// What a group needs that an executor of its framework runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CustomGroup {
    /// The executor. Its `task_info` is empty.
    pub executor: ExecutorInfo,
    /// That of each task, in their order.
    pub task_infos: Vec<String>,
}

/// The executor that a framework has chosen for a task (Mesos `ExecutorInfo`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecutorInfo {
    /// The executor as a task. It is launched if it does not run on the agent yet.
    pub process: TaskInfo,
    /// See [`ExecutorPart::Process`](crate::model::tasks::task::ExecutorPart::Process).
    pub info: String,
    /// See [`ExecutorPart::Task`](crate::model::tasks::task::ExecutorPart::Task).
    pub task_info: String,
}

/// A task that a framework launches on an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Launch {
    /// The id of the new task.
    pub task: TaskId,
    /// The agent that runs it.
    pub agent: AgentId,
    /// The resources that it gets there.
    pub allocation: Allocation,
    /// Its description.
    pub spec: Arc<TaskSpec>,
}
