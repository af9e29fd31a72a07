//! The older JSON endpoints of a Mesos master, which tools read: `/state`, `/state-summary`, `/frameworks`, `/slaves`,
//! `/tasks`, `/roles`, `/weights`, `/quota` and `/flags`. Every function returns the response of one endpoint. The [operator
//! API](v1) returns the same in another format.
//!
//! Apps and jobs appear as two frameworks with the names of Marathon and Chronos. Registered frameworks follow them. Masters do
//! not keep removed frameworks, so the list of these is empty.

mod agent;
mod cluster;
pub mod files;
mod framework;
pub mod node;
mod quota;
mod resources;
mod role;
mod statistics;
mod task;
pub mod v1;

#[cfg(test)]
mod tests;

pub use agent::state_of_agent;
pub use cluster::{Cluster, Ended, MESOS_VERSION, Master, ServerInfo, master_info};
pub use quota::{QuotaConfig, QuotaRequest, QuotaStatus, Scalar, WeightInfo, quota_status, role_field_name, weight_infos};
pub use statistics::statistics;
pub use task::task_id;

use agent::{Agent, AgentDetails, AgentSummary, registered_agents};
use cluster::{Empty, seconds};
use drover_core::model::ids::FrameworkId;
use framework::{Framework, FrameworkSummary, frameworks_with_tasks};
use itertools::Itertools;
use role::list_roles;
use serde::Serialize;
use std::collections::BTreeMap;
use task::TaskList;
use v1::message::One;

#[derive(Debug, Clone, Serialize)]
struct State<'a> {
    version: &'static str,
    start_time: f64,
    id: &'a str,
    pid: String,
    hostname: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader_info: Option<LeaderInfo<'a>>,
    flags: BTreeMap<&'static str, String>,
    activated_slaves: usize,
    deactivated_slaves: usize,
    unreachable_slaves: usize,
    slaves: Vec<Agent<'a>>,
    recovered_slaves: Empty,
    frameworks: Vec<Framework<'a>>,
    completed_frameworks: Empty,
    unregistered_frameworks: Empty,
    orphan_tasks: Empty,
}

#[derive(Debug, Clone, Serialize)]
struct LeaderInfo<'a> {
    id: &'a str,
    pid: String,
    hostname: &'a str,
    port: u16,
}

/// `/state`.
pub fn state(cluster: Cluster<'_>) -> impl Serialize {
    let ServerInfo { master, leader, cluster_name, started_at, .. } = cluster.server;
    let slaves: Vec<Agent<'_>> = registered_agents(cluster).map(Agent::from).collect_vec();
    let activated_slaves = slaves.iter().filter(|agent| agent.active).count();
    State {
        version: MESOS_VERSION,
        start_time: seconds(*started_at),
        id: &master.name,
        pid: master.pid(),
        hostname: &master.name,
        cluster: cluster_name.as_deref(),
        leader: leader.as_ref().map(Master::pid),
        leader_info: leader.as_ref().map(|leader| LeaderInfo {
            id: &leader.name,
            pid: leader.pid(),
            hostname: &leader.name,
            port: leader.port,
        }),
        flags: list_flags(cluster.server),
        activated_slaves,
        deactivated_slaves: slaves.len() - activated_slaves,
        unreachable_slaves: cluster.state.agents.len() - slaves.len(),
        slaves,
        recovered_slaves: [],
        frameworks: frameworks_with_tasks(cluster).map(Framework::from).collect_vec(),
        completed_frameworks: [],
        unregistered_frameworks: [],
        orphan_tasks: [],
    }
}

#[derive(Debug, Clone, Serialize)]
struct Summary<'a> {
    hostname: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<&'a str>,
    slaves: Vec<AgentSummary<'a>>,
    frameworks: Vec<FrameworkSummary<'a>>,
}

/// `/state-summary`.
pub fn state_summary(cluster: Cluster<'_>) -> impl Serialize {
    Summary {
        hostname: &cluster.server.master.name,
        cluster: cluster.server.cluster_name.as_deref(),
        slaves: registered_agents(cluster).map(AgentSummary::from).collect_vec(),
        frameworks: frameworks_with_tasks(cluster).map(FrameworkSummary::from).collect_vec(),
    }
}

#[derive(Debug, Clone, Serialize)]
struct Frameworks<'a> {
    frameworks: Vec<Framework<'a>>,
    completed_frameworks: Empty,
    unregistered_frameworks: Empty,
}

/// `/frameworks`. `id`: only this one.
pub fn frameworks(cluster: Cluster<'_>, id: Option<&str>) -> impl Serialize {
    let is_requested = |framework: &FrameworkId| id.is_none_or(|id| framework.as_str() == id);
    let frameworks = frameworks_with_tasks(cluster).filter(|row| is_requested(&row.framework.id));
    Frameworks {
        frameworks: frameworks.map(Framework::from).collect_vec(),
        completed_frameworks: [],
        unregistered_frameworks: [],
    }
}

#[derive(Debug, Clone, Serialize)]
struct Agents<'a> {
    slaves: Vec<AgentDetails<'a>>,
    recovered_slaves: Empty,
}

/// `/slaves`. `id`: only this one.
pub fn agents(cluster: Cluster<'_>, id: Option<&str>) -> impl Serialize {
    let agents = registered_agents(cluster).filter(|row| id.is_none_or(|id| row.agent.info.id.as_str() == id));
    Agents { slaves: agents.map(AgentDetails::from).collect_vec(), recovered_slaves: [] }
}

/// `/tasks` with these tasks.
pub fn tasks<'a>(
    Cluster { state, ended, .. }: Cluster<'a>,
    tasks: Vec<&'a drover_core::model::tasks::task::Task>,
) -> impl Serialize {
    One("tasks", TaskList { state, ended, tasks })
}

/// `/roles`: the roles that have frameworks, tasks, reserved resources or a weight.
pub fn roles(cluster: Cluster<'_>) -> impl Serialize {
    One("roles", list_roles(cluster))
}

/// `/flags`.
pub fn flags(server: &ServerInfo) -> impl Serialize {
    One("flags", list_flags(server))
}

/// The settings that Mesos has, too.
fn list_flags(server: &ServerInfo) -> BTreeMap<&'static str, String> {
    let master = &server.master;
    let cluster = server.cluster_name.iter().map(|name| ("cluster", name.clone()));
    cluster.chain([("hostname", master.name.clone()), ("port", master.port.to_string())]).collect()
}
