//! Agents in responses.

use super::cluster::{Cluster, MESOS_VERSION, host_and_port, nanoseconds, seconds};
use super::framework::StateCounts;
use super::resources::{Resources, list};
use crate::convert::{self, AGENT_PORT};
use crate::json::Name;
use crate::messages::{DomainInfo, Nanoseconds, Resource};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent;
use drover_core::model::ids::{AgentId, FrameworkId, Role};
use drover_core::model::tasks::resources::{Pool, Pools};
use drover_core::model::tasks::task::Task;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What drover's agents support, of the things for which Mesos has names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub(super) enum Capability {
    MultiRole = 1,
    HierarchicalRole = 2,
    ReservationRefinement = 3,
    AgentDraining = 7,
    TaskResourceLimits = 8,
}

/// Those of an agent.
pub(super) fn capabilities(agent: &agent::Agent) -> Vec<Capability> {
    let of_all =
        [Capability::MultiRole, Capability::HierarchicalRole, Capability::ReservationRefinement, Capability::AgentDraining];
    of_all.into_iter().chain(agent.info.can(Ability::ResourceLimits).then_some(Capability::TaskResourceLimits)).collect_vec()
}

/// An agent with what the responses about it are made of.
pub(super) struct AgentRow<'a> {
    pub(super) agent: &'a agent::Agent,
    tasks: Vec<&'a Task>,
    pub(super) used: Pools,
    pub(super) offered: Pools,
}

impl<'a> AgentRow<'a> {
    /// `offered`: what is offered of its resources.
    pub(super) fn new(state: &'a ClusterState, agent: &'a agent::Agent, offered: Pools) -> Self {
        let tasks: Vec<&Task> = state.tasks_of_agent(&agent.info.id).collect_vec();
        let mut used = agent.pools().into_owned();
        used.remove(&agent.free(tasks.iter().map(|task| &task.allocation)));
        Self { agent, tasks, used, offered }
    }

    /// `slave(1)@host:port`. Contains the address of its tasks, which mesos-dns reads here.
    pub(super) fn pid(&self) -> String {
        pid(&self.agent.info)
    }

    /// How far it is drained, and since when. `None`: no operator has requested that.
    pub(super) fn drain(&self) -> Option<(DrainInfo, Timestamp)> {
        let drain = self.agent.drain()?;
        let max_grace_period = nanoseconds(drain.deadline.since(drain.since));
        let state = if self.tasks.is_empty() { DrainState::Drained } else { DrainState::Draining };
        Some((DrainInfo { state: state.into(), config: DrainConfig { max_grace_period, mark_gone: false } }, drain.since))
    }
}

fn pid(info: &agent::AgentInfo) -> String {
    let address = info.address.map_or_else(|| info.host.clone(), |address| address.to_string());
    format!("slave(1)@{}", host_and_port(&address, AGENT_PORT))
}

/// `/state` of an agent, in JSON. Every program on the node can read it, so it has no frameworks and no tasks.
pub fn state_of_agent(info: &agent::AgentInfo) -> Vec<u8> {
    without_tasks(info).to_string().into_bytes()
}

pub(super) fn without_tasks(info: &agent::AgentInfo) -> serde_json::Value {
    let pools = &info.resources;
    serde_json::json!({
        "id": info.id,
        "hostname": info.host,
        "pid": pid(info),
        "version": MESOS_VERSION,
        "attributes": info.attributes,
        "resources": Resources::from(pools),
        "reserved_resources": reserved(pools, |role| Resources::of_role(pools, role)),
        "unreserved_resources": Resources::of_role(pools, &Role::any()),
        "flags": {},
        "frameworks": [],
        "completed_frameworks": [],
    })
}

/// The registered agents. In Mesos, unreachable ones are not.
pub(super) fn registered_agents(cluster: Cluster<'_>) -> impl Iterator<Item = AgentRow<'_>> {
    let mut offered: BTreeMap<&AgentId, Pools> = BTreeMap::new();
    for offer in cluster.offers {
        offered.entry(&offer.agent).or_default().add(&offer.resources);
    }
    let agents = cluster.state.agents.values().filter(|agent| agent.tasks_count_as_running());
    agents.map(move |agent| AgentRow::new(cluster.state, agent, offered.remove(&agent.info.id).unwrap_or_default()))
}

/// How far an agent is drained.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct DrainInfo {
    #[prost(enumeration = "DrainState", required, tag = "1")]
    #[serde(with = "Name::<DrainState>")]
    state: i32,
    #[prost(message, required, tag = "2")]
    config: DrainConfig,
}

/// Whether an agent still has tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
enum DrainState {
    Draining = 1,
    Drained = 2,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct DrainConfig {
    /// Time from the request until the last tasks are killed.
    #[prost(message, required, tag = "1")]
    max_grace_period: Nanoseconds,
    /// Whether the agent is removed when it is drained. drover does not do that.
    #[prost(bool, required, tag = "2")]
    mark_gone: bool,
}

/// An agent.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Agent<'a> {
    id: &'a AgentId,
    hostname: &'a str,
    port: u16,
    pid: String,
    attributes: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    domain: Option<DomainInfo>,
    registered_time: f64,
    resources: Resources,
    used_resources: Resources,
    offered_resources: Resources,
    reserved_resources: BTreeMap<Role, Resources>,
    unreserved_resources: Resources,
    /// Whether it is connected, and tasks can be launched on it.
    pub(super) active: bool,
    /// Whether an operator has requested that nothing is launched on it.
    deactivated: bool,
    version: &'static str,
    capabilities: Vec<Capability>,
    #[serde(skip_serializing_if = "Option::is_none")]
    drain_info: Option<DrainInfo>,
    #[serde(skip_serializing_if = "Option::is_none")]
    estimated_drain_start_time_seconds: Option<f64>,
}

impl<'a> From<&AgentRow<'a>> for Agent<'a> {
    fn from(row: &AgentRow<'a>) -> Self {
        let (info, pools) = (&row.agent.info, row.agent.pools());
        let (drain_info, drained_since) = row.drain().unzip();
        Self {
            id: &info.id,
            hostname: &info.host,
            port: AGENT_PORT,
            pid: row.pid(),
            attributes: &info.attributes,
            domain: convert::domain(row.agent),
            registered_time: seconds(row.agent.admitted_at),
            resources: Resources::from(&*pools),
            used_resources: Resources::from(&row.used),
            offered_resources: Resources::from(&row.offered),
            reserved_resources: reserved(&pools, |role| Resources::of_role(&pools, role)),
            unreserved_resources: Resources::of_role(&pools, &Role::any()),
            active: row.agent.is_schedulable(),
            deactivated: row.agent.cordon.is_some(),
            version: MESOS_VERSION,
            capabilities: capabilities(row.agent),
            drain_info,
            estimated_drain_start_time_seconds: drained_since.map(seconds),
        }
    }
}

impl<'a> From<AgentRow<'a>> for Agent<'a> {
    fn from(row: AgentRow<'a>) -> Self {
        Self::from(&row)
    }
}

/// What is reserved, by role.
fn reserved<T>(pools: &Pools, view: impl Fn(&Role) -> T) -> BTreeMap<Role, T> {
    let roles: BTreeSet<&Role> = pools.scalars.keys().map(Pool::role).filter(|role| !role.is_any()).collect();
    roles.into_iter().map(|role| (role.clone(), view(role))).collect()
}

/// An agent in `/slaves`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct AgentDetails<'a> {
    #[serde(flatten)]
    agent: Agent<'a>,
    reserved_resources_full: BTreeMap<Role, Vec<Resource>>,
    unreserved_resources_full: Vec<Resource>,
    used_resources_full: Vec<Resource>,
    offered_resources_full: Vec<Resource>,
}

impl<'a> From<AgentRow<'a>> for AgentDetails<'a> {
    fn from(row: AgentRow<'a>) -> Self {
        let (agent, pools) = (row.agent, row.agent.pools());
        let of_role = |role: &Role| list(&pools.only(|pool| pool.role() == role), agent, None);
        Self {
            agent: Agent::from(&row),
            reserved_resources_full: reserved(&pools, of_role),
            unreserved_resources_full: of_role(&Role::any()),
            used_resources_full: list(&row.used, agent, None),
            offered_resources_full: list(&row.offered, agent, None),
        }
    }
}

/// An agent in `/state-summary`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct AgentSummary<'a> {
    #[serde(flatten)]
    agent: Agent<'a>,
    #[serde(flatten)]
    task_counts: StateCounts,
    framework_ids: BTreeSet<FrameworkId>,
}

impl<'a> From<AgentRow<'a>> for AgentSummary<'a> {
    fn from(row: AgentRow<'a>) -> Self {
        Self {
            agent: Agent::from(&row),
            task_counts: StateCounts::new(&row.tasks),
            framework_ids: row.tasks.iter().map(|task| task.spec.workload.framework()).collect(),
        }
    }
}
