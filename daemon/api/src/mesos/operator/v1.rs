//! Mesos' operator API (version 1) of a master: its calls, responses and events. Only the JSON encoding.
//!
//! The content is that of the [older endpoints](super), in the format of Mesos' protobuf messages: ids are objects, times are
//! in nanoseconds, and empty lists are left out. Every function returns the response to one type of call.

mod agent;
mod call;
mod event;
mod framework;
mod message;
mod role;
mod task;

#[cfg(test)]
mod tests;

pub use call::{Call, CallError, Change, FileCall, Read, UpdateQuota, read_call, read_form, why_unsupported};
pub use event::{Known, News};

use super::agent::registered_agents;
use super::cluster::{Cluster, MESOS_VERSION, Master, ServerInfo, master_info, seconds};
use super::framework::frameworks_with_tasks;
use super::list_flags;
use super::quota::{quota_status, weight_infos};
use super::role::list_roles;
use crate::mesos::messages::MasterInfo;
use crate::mesos::scheduler::HEARTBEAT_INTERVAL;
use agent::Agent;
use drover_core::state::ClusterState;
use framework::Framework;
use message::{Empty, Message};
use role::Role;
use serde::Serialize;
use std::collections::BTreeMap;
use task::{Executor, TaskList};

/// `GET_HEALTH`.
pub fn health() -> impl Serialize {
    Message { kind: "GET_HEALTH", content: BTreeMap::from([("healthy", true)]) }
}

/// `GET_FLAGS`.
pub fn flags(server: &ServerInfo) -> impl Serialize {
    let flags = list_flags(server).into_iter().map(|(name, value)| Named { name, value });
    Message { kind: "GET_FLAGS", content: list("flags", flags) }
}

/// `GET_VERSION`.
pub fn version() -> impl Serialize {
    let info = BTreeMap::from([("version", MESOS_VERSION)]);
    Message { kind: "GET_VERSION", content: BTreeMap::from([("version_info", info)]) }
}

/// `GET_METRICS` with these metrics.
pub fn metrics(metrics: BTreeMap<String, f64>) -> impl Serialize {
    let metrics = metrics.into_iter().map(|(name, value)| Named { name, value });
    Message { kind: "GET_METRICS", content: list("metrics", metrics) }
}

/// `GET_LOGGING_LEVEL`. The level is that of glog: 0 is normal, and higher ones log more.
pub fn logging_level(level: u32) -> impl Serialize {
    Message { kind: "GET_LOGGING_LEVEL", content: BTreeMap::from([("level", level)]) }
}

#[derive(Debug, Clone, Serialize)]
struct GetMaster {
    master_info: MasterInfo,
    /// When the master started.
    start_time: f64,
}

/// `GET_MASTER`: the master that responds, which is the leader.
pub fn master(server: &ServerInfo) -> impl Serialize {
    let Master { name, host, port } = &server.master;
    let master_info = master_info(name, name, server.master.pid(), host.parse().ok(), *port);
    Message { kind: "GET_MASTER", content: GetMaster { master_info, start_time: seconds(server.started_at) } }
}

#[derive(Debug, Clone, Serialize)]
struct State<'a> {
    get_tasks: Tasks<'a>,
    get_executors: List<Executor<'a>>,
    get_frameworks: List<Framework>,
    get_agents: List<Agent<'a>>,
}

impl<'a> State<'a> {
    fn new(cluster: Cluster<'a>) -> Self {
        Self {
            get_tasks: Tasks::new(cluster),
            get_executors: list_executors(cluster),
            get_frameworks: list_frameworks(cluster),
            get_agents: list_agents(cluster),
        }
    }
}

/// `GET_STATE`.
pub fn state(cluster: Cluster<'_>) -> impl Serialize {
    Message { kind: "GET_STATE", content: State::new(cluster) }
}

#[derive(Debug, Clone, Serialize)]
struct Subscribed<'a> {
    get_state: State<'a>,
    heartbeat_interval_seconds: f64,
}

/// The first event of a subscription.
pub fn subscribed(cluster: Cluster<'_>) -> impl Serialize {
    let (get_state, heartbeat_interval_seconds) = (State::new(cluster), HEARTBEAT_INTERVAL.as_secs_f64());
    Message { kind: "SUBSCRIBED", content: Subscribed { get_state, heartbeat_interval_seconds } }
}

fn list_agents(cluster: Cluster<'_>) -> List<Agent<'_>> {
    list("agents", registered_agents(cluster).map(Agent::from))
}

/// `GET_AGENTS`. In Mesos, unreachable agents are not registered.
pub fn agents(cluster: Cluster<'_>) -> impl Serialize {
    Message { kind: "GET_AGENTS", content: list_agents(cluster) }
}

fn list_frameworks(cluster: Cluster<'_>) -> List<Framework> {
    list("frameworks", frameworks_with_tasks(cluster).map(Framework::from))
}

/// `GET_FRAMEWORKS`: the two that are part of the leader, and the registered ones.
pub fn frameworks(cluster: Cluster<'_>) -> impl Serialize {
    Message { kind: "GET_FRAMEWORKS", content: list_frameworks(cluster) }
}

/// The tasks that have not terminated.
#[derive(Debug, Clone, Serialize)]
struct Tasks<'a> {
    #[serde(skip_serializing_if = "TaskList::is_empty")]
    tasks: TaskList<'a>,
    #[serde(skip_serializing_if = "TaskList::is_empty")]
    unreachable_tasks: TaskList<'a>,
}

impl<'a> Tasks<'a> {
    fn new(Cluster { state, .. }: Cluster<'a>) -> Self {
        let list = |is_unreachable| TaskList { state, is_unreachable };
        Self { tasks: list(false), unreachable_tasks: list(true) }
    }
}

/// `GET_TASKS`.
pub fn tasks(cluster: Cluster<'_>) -> impl Serialize {
    Message { kind: "GET_TASKS", content: Tasks::new(cluster) }
}

fn list_executors(Cluster { state, .. }: Cluster<'_>) -> List<Executor<'_>> {
    let executors = state.tasks.values().filter(|task| task.spec.is_executor());
    list("executors", executors.map(|executor| Executor::new(state, executor)))
}

/// `GET_EXECUTORS`: the executors of frameworks.
pub fn executors(cluster: Cluster<'_>) -> impl Serialize {
    Message { kind: "GET_EXECUTORS", content: list_executors(cluster) }
}

/// `GET_OPERATIONS`: drover has none that take time.
pub fn operations() -> impl Serialize {
    Message { kind: "GET_OPERATIONS", content: Empty {} }
}

/// `GET_ROLES`.
pub fn roles(cluster: Cluster<'_>) -> impl Serialize {
    let roles = list_roles(cluster).into_iter().map(|role| Role::new(cluster.state, role));
    Message { kind: "GET_ROLES", content: list("roles", roles) }
}

/// `GET_WEIGHTS`.
pub fn weights(state: &ClusterState) -> impl Serialize {
    Message { kind: "GET_WEIGHTS", content: list("weight_infos", weight_infos(state)) }
}

/// `GET_QUOTA`.
pub fn quota(state: &ClusterState) -> impl Serialize {
    Message { kind: "GET_QUOTA", content: BTreeMap::from([("status", quota_status(state))]) }
}

/// `GET_MAINTENANCE_STATUS` and `GET_MAINTENANCE_SCHEDULE`: there are no machines in the schedule.
pub fn maintenance(read: Read) -> impl Serialize {
    let field = if read == Read::MaintenanceStatus { "status" } else { "schedule" };
    Message { kind: read.as_str(), content: BTreeMap::from([(field, Empty {})]) }
}

/// A message with one list. As all empty lists, it is left out if it is empty.
type List<T> = BTreeMap<&'static str, Vec<T>>;

fn list<T>(name: &'static str, items: impl IntoIterator<Item = T>) -> List<T> {
    let items: Vec<T> = items.into_iter().collect();
    [(name, items)].into_iter().filter(|(_, items)| !items.is_empty()).collect()
}

/// A name with its value.
#[derive(Debug, Clone, Serialize)]
struct Named<N, V> {
    name: N,
    value: V,
}
