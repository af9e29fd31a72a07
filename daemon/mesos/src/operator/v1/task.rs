//! Tasks in responses and events.

use super::message::{Encode, write_field};
use crate::convert::{origin, wire_state};
use crate::json::{Name, OptionalName};
use crate::messages::{ContainerStatus, ExecutorType, Id, Labels, Reason, Resource, Source, TaskState};
use crate::operator::cluster::Cluster;
use crate::operator::resources::list_allocation;
use crate::operator::task::{Discovery, Limit, Status, Task as OlderTask, task_id, wire_labels};
use drover_core::model::tasks::task;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// The tasks of the cluster.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Tasks<'a> {
    #[serde(skip_serializing_if = "TaskList::is_empty")]
    tasks: TaskList<'a>,
    #[serde(skip_serializing_if = "TaskList::is_empty")]
    unreachable_tasks: TaskList<'a>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    completed_tasks: Vec<Task>,
}

impl<'a> Tasks<'a> {
    pub(super) fn new(cluster: Cluster<'a>) -> Self {
        let ended = cluster.ended.iter().rev().filter(|end| !end.task.spec.is_executor());
        let completed_tasks = ended.map(|end| Task::listed(cluster, end.task)).collect_vec();
        let list = |is_unreachable| TaskList { state: cluster.state, is_unreachable };
        Self { tasks: list(false), unreachable_tasks: list(true), completed_tasks }
    }
}

impl Encode for Tasks<'_> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        for (number, list) in [(2, self.tasks), (5, self.unreachable_tasks)] {
            list.tasks().for_each(|task| write_field(number, &Task::new(list.state, task), to));
        }
        self.completed_tasks.iter().for_each(|task| write_field(3, task, to));
    }
}

/// The tasks of the cluster whose agents are reachable, or the others. Each is converted only when it is written, because there
/// can be a hundred thousand.
#[derive(Debug, Clone, Copy)]
struct TaskList<'a> {
    state: &'a ClusterState,
    is_unreachable: bool,
}

impl<'a> TaskList<'a> {
    fn tasks(self) -> impl Iterator<Item = &'a task::Task> {
        let tasks = self.state.tasks.values().filter(|task| !task.spec.is_executor());
        tasks.filter(move |task| (task.state == task::TaskState::Unreachable) == self.is_unreachable)
    }

    fn is_empty(&self) -> bool {
        self.tasks().next().is_none()
    }
}

impl Serialize for TaskList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.tasks().map(|task| Task::new(self.state, task)))
    }
}

/// A task.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Task {
    #[prost(string, required, tag = "1")]
    name: String,
    #[prost(message, required, tag = "2")]
    task_id: Id,
    #[prost(message, required, tag = "3")]
    framework_id: Id,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    executor_id: Option<Id>,
    #[prost(message, required, tag = "5")]
    agent_id: Id,
    #[prost(enumeration = "TaskState", required, tag = "6")]
    #[serde(with = "Name::<TaskState>")]
    state: i32,
    #[prost(message, repeated, tag = "7")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resources: Vec<Resource>,
    #[prost(message, repeated, tag = "8")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    statuses: Vec<TaskStatus>,
    /// The state in the last update that the framework was sent. drover only shows the latest state.
    #[prost(enumeration = "TaskState", required, tag = "9")]
    #[serde(with = "Name::<TaskState>")]
    status_update_state: i32,
    #[prost(message, optional, tag = "11")]
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<Labels>,
    #[prost(message, optional, tag = "12")]
    #[serde(skip_serializing_if = "Option::is_none")]
    discovery: Option<Discovery>,
    #[prost(string, optional, tag = "14")]
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[prost(btree_map = "string, message", tag = "17")]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    limits: BTreeMap<String, LimitScalar>,
}

/// An amount that may be infinite.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct LimitScalar {
    #[prost(double, required, tag = "1")]
    #[serde(serialize_with = "as_limit")]
    value: f64,
}

fn as_limit<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    Limit(*value).serialize(serializer)
}

impl Task {
    pub(super) fn new(state: &ClusterState, task: &task::Task) -> Self {
        Self::from_older(state, task, OlderTask::new(state, task))
    }

    /// A task that may have terminated.
    pub(super) fn listed(Cluster { state, ended, .. }: Cluster<'_>, task: &task::Task) -> Self {
        Self::from_older(state, task, OlderTask::new(state, task).with_end(ended, task))
    }

    fn from_older(state: &ClusterState, task: &task::Task, older: OlderTask<'_>) -> Self {
        let agent = state.agents.get(&task.agent);
        let OlderTask { id, name, framework_id, executor_id, state, role, statuses, user, labels, discovery, limits, .. } =
            older;
        Self {
            name,
            task_id: id.into(),
            framework_id: framework_id.as_str().into(),
            executor_id: (!executor_id.is_empty()).then(|| executor_id.into()),
            agent_id: task.agent.as_str().into(),
            state: state.into(),
            resources: agent.map(|agent| list_allocation(&task.allocation, agent, &role)).unwrap_or_default(),
            statuses: statuses.into_iter().map(|status| TaskStatus::new(task, status)).collect_vec(),
            status_update_state: state.into(),
            labels: wire_labels(labels),
            discovery,
            user: user.map(str::to_owned),
            limits: limits.into_iter().map(|(name, Limit(value))| (name.to_owned(), LimitScalar { value })).collect(),
        }
    }
}

/// An executor of a framework, with its agent.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Executor {
    #[prost(message, required, tag = "2")]
    agent_id: Id,
    #[prost(message, required, tag = "1")]
    pub(super) executor_info: ExecutorInfo,
}

/// An executor. The rest of what its framework has sent about it is left out, because it may contain secrets.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct ExecutorInfo {
    #[prost(enumeration = "ExecutorType", required, tag = "15")]
    #[serde(with = "Name::<ExecutorType>")]
    r#type: i32,
    #[prost(message, required, tag = "1")]
    executor_id: Id,
    #[prost(message, required, tag = "8")]
    framework_id: Id,
    #[prost(message, repeated, tag = "5")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    resources: Vec<Resource>,
}

impl Executor {
    pub(super) fn new(state: &ClusterState, executor: &task::Task) -> Self {
        let Task { task_id, framework_id, agent_id, resources, .. } = Task::new(state, executor);
        let executor_info = ExecutorInfo { r#type: ExecutorType::Custom.into(), executor_id: task_id, framework_id, resources };
        Self { agent_id, executor_info }
    }
}

/// A status update of a task. Only events have its source, its reason and its message.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct TaskStatus {
    #[prost(message, required, tag = "1")]
    task_id: Id,
    #[prost(message, required, tag = "5")]
    agent_id: Id,
    #[prost(enumeration = "TaskState", required, tag = "2")]
    #[serde(with = "Name::<TaskState>")]
    state: i32,
    #[prost(double, required, tag = "6")]
    timestamp: f64,
    #[prost(bool, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    healthy: Option<bool>,
    #[prost(message, required, tag = "13")]
    container_status: ContainerStatus,
    #[prost(enumeration = "Source", optional, tag = "9")]
    #[serde(with = "OptionalName::<Source>", skip_serializing_if = "Option::is_none")]
    source: Option<i32>,
    #[prost(enumeration = "Reason", optional, tag = "10")]
    #[serde(with = "OptionalName::<Reason>", skip_serializing_if = "Option::is_none")]
    reason: Option<i32>,
    #[prost(string, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}

impl TaskStatus {
    fn new(task: &task::Task, Status { state, timestamp, healthy, container_status }: Status) -> Self {
        let (task_id, agent_id) = (task_id(task).into(), task.agent.as_str().into());
        Self { task_id, agent_id, state: state.into(), timestamp, healthy, container_status, ..Self::default() }
    }
}

/// The event about a new state of a task, or of its health.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct TaskUpdated {
    #[prost(message, required, tag = "1")]
    framework_id: Id,
    #[prost(message, required, tag = "2")]
    status: TaskStatus,
    #[prost(enumeration = "TaskState", required, tag = "3")]
    #[serde(with = "Name::<TaskState>")]
    state: i32,
}

impl TaskUpdated {
    pub(super) fn new(task: &task::Task, at: Timestamp) -> Self {
        let (state, (source, reason)) = (task.visible_state(), origin(task.reason));
        let status = TaskStatus {
            source: Some(source.into()),
            reason: reason.map(Into::into),
            message: (!task.message.is_empty()).then(|| task.message.clone()),
            ..TaskStatus::new(task, Status::new(task, state, at))
        };
        Self { framework_id: task.spec.workload.framework().as_str().into(), status, state: wire_state(state).into() }
    }
}
