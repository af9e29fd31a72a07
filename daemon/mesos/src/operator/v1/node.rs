//! The responses of a Mesos agent to the calls that read its state.

use super::framework::framework_info;
use super::message::{Encode, Message, list};
use super::node_call::NodeRead;
use super::task::{Executor, ExecutorInfo, Task};
use crate::Encoding;
use crate::convert::container_status;
use crate::messages::{ContainerStatus, FrameworkInfo, Id};
use crate::operator::cluster::Cluster;
use crate::operator::framework::list_frameworks;
use crate::operator::node::{by_state, tasks_of};
use crate::operator::task::task_id;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::tasks::task;
use serde::Serialize;
use std::collections::BTreeSet;

/// The response to a call.
pub fn respond(read: NodeRead, cluster: Cluster<'_>, agent: &Agent, encoding: Encoding) -> Vec<u8> {
    let [running, ended] = by_state(&tasks_of(cluster, agent));
    let tasks = |all: &[&task::Task]| {
        all.iter().filter(|task| !task.spec.is_executor()).map(|task| Task::listed(cluster, task)).collect()
    };
    let get_tasks = Tasks { launched_tasks: tasks(&running), completed_tasks: tasks(&ended) };
    let units = || running.iter().copied().filter(|task| task.spec.runs_in().is_none());
    let executors = units().map(|unit| OneExecutor { executor_info: Executor::new(cluster.state, unit).executor_info });
    let get_executors = Executors { executors: executors.collect() };
    let ids: BTreeSet<_> = units().map(|unit| unit.spec.workload.framework()).collect();
    let frameworks = list_frameworks(cluster).filter(|one| ids.contains(&one.id));
    let frameworks = frameworks.map(|one| OneFramework { framework_info: framework_info(&one.id, one.info) });
    let get_frameworks = Frameworks { frameworks: frameworks.collect() };
    match read {
        NodeRead::State => Message(("GET_STATE", 8), State { get_tasks, get_executors, get_frameworks }).to_bytes(encoding),
        NodeRead::Containers => {
            Message(("GET_CONTAINERS", 9), list("containers", units().filter_map(container))).to_bytes(encoding)
        }
        NodeRead::Frameworks => Message(("GET_FRAMEWORKS", 10), get_frameworks).to_bytes(encoding),
        NodeRead::Executors => Message(("GET_EXECUTORS", 11), get_executors).to_bytes(encoding),
        NodeRead::Tasks => Message(("GET_TASKS", 12), get_tasks).to_bytes(encoding),
    }
}

fn container(unit: &task::Task) -> Option<Container> {
    Some(Container {
        framework_id: unit.spec.workload.framework().as_str().into(),
        executor_id: task_id(unit).into(),
        container_id: unit.invocation.as_deref()?.into(),
        container_status: container_status(unit),
    })
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct State {
    #[prost(message, required, tag = "1")]
    get_tasks: Tasks,
    #[prost(message, required, tag = "2")]
    get_executors: Executors,
    #[prost(message, required, tag = "3")]
    get_frameworks: Frameworks,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Tasks {
    #[prost(message, repeated, tag = "3")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    launched_tasks: Vec<Task>,
    #[prost(message, repeated, tag = "5")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    completed_tasks: Vec<Task>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Executors {
    #[prost(message, repeated, tag = "1")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    executors: Vec<OneExecutor>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct OneExecutor {
    #[prost(message, required, tag = "1")]
    executor_info: ExecutorInfo,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Frameworks {
    #[prost(message, repeated, tag = "1")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    frameworks: Vec<OneFramework>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct OneFramework {
    #[prost(message, required, tag = "1")]
    framework_info: FrameworkInfo,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Container {
    #[prost(message, required, tag = "1")]
    framework_id: Id,
    #[prost(message, required, tag = "2")]
    executor_id: Id,
    #[prost(message, required, tag = "4")]
    container_id: Id,
    #[prost(message, required, tag = "5")]
    container_status: ContainerStatus,
}
