//! Mesos' operator API (version 1) of a master: its calls, responses and events, in JSON and protobuf.
//!
//! The content is that of the [older endpoints](super), in the format of Mesos' protobuf messages: ids are objects, times are
//! in nanoseconds, and empty lists are left out. Every function returns the response to one type of call.

mod agent;
mod call;
mod call_fields;
mod event;
mod files;
mod framework;
pub mod maintenance;
pub(super) mod message;
pub mod node;
pub mod node_call;
mod quota;
mod role;
mod task;

#[cfg(test)]
mod tests;

pub use call::{Call, CallError, Change, FileCall, Read, UpdateQuota, read_call, read_form, why_unsupported};
pub use call_fields::CallType;
pub use event::{Known, News, heartbeat};
pub use files::{list_files, read_file};
pub use message::Encode;

use super::agent::registered_agents;
use super::cluster::{Cluster, MESOS_VERSION, Master, ServerInfo, master_info, seconds};
use super::framework::frameworks_with_tasks;
use super::list_flags;
use super::quota::weight_infos;
use super::role::list_roles;
use crate::messages::{MasterInfo, Unread};
use crate::scheduler::HEARTBEAT_INTERVAL;
use agent::Agent;
use drover_core::state::ClusterState;
use framework::Framework;
use message::{List, Message, One, list, write_field};
use quota::QuotaStatus;
use role::Role;
use serde::Serialize;
use std::collections::BTreeMap;
use task::{Executor, Tasks};

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Health {
    #[prost(bool, required, tag = "1")]
    healthy: bool,
}

/// `GET_HEALTH`.
pub fn health() -> impl Encode {
    Message(("GET_HEALTH", 1), Health { healthy: true })
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Flag {
    #[prost(string, required, tag = "1")]
    name: String,
    #[prost(string, required, tag = "2")]
    value: String,
}

/// `GET_FLAGS`.
pub fn flags(server: &ServerInfo) -> impl Encode {
    let flags = list_flags(server).into_iter().map(|(name, value)| Flag { name: name.to_owned(), value });
    Message(("GET_FLAGS", 2), list("flags", flags))
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct VersionInfo {
    #[prost(string, required, tag = "1")]
    version: String,
}

/// `GET_VERSION`.
pub fn version() -> impl Encode {
    Message(("GET_VERSION", 3), One("version_info", VersionInfo { version: MESOS_VERSION.to_owned() }))
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Metric {
    #[prost(string, required, tag = "1")]
    name: String,
    #[prost(double, required, tag = "2")]
    value: f64,
}

/// `GET_METRICS` with these metrics.
pub fn metrics(metrics: BTreeMap<String, f64>) -> impl Encode {
    Message(("GET_METRICS", 4), list("metrics", metrics.into_iter().map(|(name, value)| Metric { name, value })))
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct LoggingLevel {
    #[prost(uint32, required, tag = "1")]
    level: u32,
}

/// `GET_LOGGING_LEVEL`. The level is that of glog: 0 is normal, and higher ones log more.
pub fn logging_level(level: u32) -> impl Encode {
    Message(("GET_LOGGING_LEVEL", 5), LoggingLevel { level })
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct GetMaster {
    #[prost(message, required, tag = "1")]
    master_info: MasterInfo,
    /// When the master started.
    #[prost(double, required, tag = "2")]
    start_time: f64,
}

/// `GET_MASTER`: the master that responds, which is the leader.
pub fn master(server: &ServerInfo) -> impl Encode {
    let Master { name, host, port } = &server.master;
    let master_info = master_info(name, name, server.master.pid(), host.parse().ok(), *port);
    Message(("GET_MASTER", 15), GetMaster { master_info, start_time: seconds(server.started_at) })
}

#[derive(Debug, Clone, Serialize)]
struct State<'a> {
    get_tasks: Tasks<'a>,
    get_executors: List<Executor>,
    get_frameworks: List<Framework>,
    get_agents: List<Agent>,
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

impl Encode for State<'_> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        write_field(1, &self.get_tasks, to);
        write_field(2, &self.get_executors, to);
        write_field(3, &self.get_frameworks, to);
        write_field(4, &self.get_agents, to);
    }
}

/// `GET_STATE`.
pub fn state(cluster: Cluster<'_>) -> impl Encode {
    Message(("GET_STATE", 8), State::new(cluster))
}

#[derive(Debug, Clone, Serialize)]
struct Subscribed<'a> {
    get_state: State<'a>,
    heartbeat_interval_seconds: f64,
}

impl Encode for Subscribed<'_> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        write_field(1, &self.get_state, to);
        prost::encoding::double::encode(2, &self.heartbeat_interval_seconds, to);
    }
}

/// The first event of a subscription.
pub fn subscribed(cluster: Cluster<'_>) -> impl Encode {
    let (get_state, heartbeat_interval_seconds) = (State::new(cluster), HEARTBEAT_INTERVAL.as_secs_f64());
    Message(("SUBSCRIBED", 1), Subscribed { get_state, heartbeat_interval_seconds })
}

fn list_agents(cluster: Cluster<'_>) -> List<Agent> {
    list("agents", registered_agents(cluster).map(Agent::from))
}

/// `GET_AGENTS`. In Mesos, unreachable agents are not registered.
pub fn agents(cluster: Cluster<'_>) -> impl Encode {
    Message(("GET_AGENTS", 9), list_agents(cluster))
}

fn list_frameworks(cluster: Cluster<'_>) -> List<Framework> {
    list("frameworks", frameworks_with_tasks(cluster).map(Framework::from))
}

/// `GET_FRAMEWORKS`: the two that are part of the leader, and the registered ones.
pub fn frameworks(cluster: Cluster<'_>) -> impl Encode {
    Message(("GET_FRAMEWORKS", 10), list_frameworks(cluster))
}

/// `GET_TASKS`.
pub fn tasks(cluster: Cluster<'_>) -> impl Encode {
    Message(("GET_TASKS", 12), Tasks::new(cluster))
}

fn list_executors(Cluster { state, .. }: Cluster<'_>) -> List<Executor> {
    let executors = state.tasks.values().filter(|task| task.spec.is_executor());
    list("executors", executors.map(|executor| Executor::new(state, executor)))
}

/// `GET_EXECUTORS`: the executors of frameworks.
pub fn executors(cluster: Cluster<'_>) -> impl Encode {
    Message(("GET_EXECUTORS", 11), list_executors(cluster))
}

/// `GET_OPERATIONS`: drover has none that take time.
pub fn operations() -> impl Encode {
    Message(("GET_OPERATIONS", 19), Unread {})
}

/// `GET_ROLES`.
pub fn roles(cluster: Cluster<'_>) -> impl Encode {
    let roles = list_roles(cluster).into_iter().map(|role| Role::new(cluster.state, role));
    Message(("GET_ROLES", 13), list("roles", roles))
}

/// `GET_WEIGHTS`.
pub fn weights(state: &ClusterState) -> impl Encode {
    Message(("GET_WEIGHTS", 14), list("weight_infos", weight_infos(state)))
}

/// `GET_QUOTA`.
pub fn quota(state: &ClusterState) -> impl Encode {
    Message(("GET_QUOTA", 18), One("status", QuotaStatus::new(state)))
}

/// `GET_MAINTENANCE_STATUS`.
pub fn maintenance_status(state: &ClusterState) -> impl Encode {
    Message(("GET_MAINTENANCE_STATUS", 16), One("status", maintenance::status(state)))
}

/// `GET_MAINTENANCE_SCHEDULE`.
pub fn maintenance_schedule(state: &ClusterState) -> impl Encode {
    Message(("GET_MAINTENANCE_SCHEDULE", 17), One("schedule", maintenance::schedule(state)))
}
