//! `GET /nodes`: the nodes, with their resources and usage.

use crate::agents::UsageOfNodes;
use crate::clock;
use crate::http::api::Api;
use crate::http::listing::{ListQuery, Listed, contains, count};
use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, Node, NodeCordon, NodeMaintenance, NodeState, Nodes, Resources, Use};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::{Now, Timestamp};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) fn nodes(api: &Api, parameters: &[(String, String)]) -> Result<Nodes, ProblemResponse> {
    let query = ListQuery::read::<Row<'_>>(parameters)?;
    // Those of a former leader are old.
    let is_leader = api.consensus.leadership().borrow().is_me;
    let last_contact = if is_leader { api.agents.last_contacts() } else { BTreeMap::new() };
    let usage = api.agents.usage();
    let Now { time, monotonic: now } = clock::time_and_monotonic();
    let seen_ago_ms = |at: &Duration| u64::try_from(now.saturating_sub(*at).as_millis()).unwrap_or(u64::MAX);
    Ok(api.read(|state| {
        let mut rows: Vec<Row<'_>> =
            state.agents.values().map(|agent| Row::new(state, agent, query.is_by_field(), time)).collect_vec();
        rows.sort_by(|a, b| a.name().cmp(b.name()));
        let (selected, counts) = query.select(rows);
        let node = |Row { agent, .. }: Row<'_>| {
            let id = &agent.info.id;
            to_api(state, agent, last_contact.get(id).map(seen_ago_ms), &usage, time)
        };
        Nodes { api_version: ApiVersion, nodes: selected.into_iter().map(node).collect_vec(), counts }
    }))
}

/// A node in the list. Its allocated resources are computed only if the list is ordered by them.
struct Row<'a> {
    agent: &'a Agent,
    state: &'static str,
    used: Scalars,
    tasks: u32,
}

impl<'a> Row<'a> {
    fn new(state: &ClusterState, agent: &'a Agent, has_usage: bool, now: Timestamp) -> Self {
        let (used, tasks) = match has_usage {
            true => (used_on(state, agent), count(state.tasks_of_agent(&agent.info.id))),
            false => (Scalars::default(), 0),
        };
        Self { agent, state: state_of(state, agent, now), used, tasks }
    }
}

impl Listed for Row<'_> {
    const STATES: &'static [&'static str] =
        &["unreachable", "down", "absent", "awaited", "draining", "cordoned", "drained", NodeMaintenance::STATE, "up"];
    const ORDERS: &'static [&'static str] = &["tasks", "cpus", "memory"];

    fn state(&self) -> &'static str {
        self.state
    }

    fn name(&self) -> &str {
        &self.agent.info.host
    }

    fn id(&self) -> &str {
        self.agent.info.id.as_str()
    }

    fn matches(&self, search: &str) -> bool {
        let info = &self.agent.info;
        [info.host.as_str(), info.id.as_str()].into_iter().any(|text| contains(text, search))
    }

    fn compare(&self, other: &Self, order: &str) -> Ordering {
        match order {
            "cpus" => self.used.cpus_milli.cmp(&other.used.cpus_milli),
            "memory" => self.used.mem_bytes.cmp(&other.used.mem_bytes),
            _ => self.tasks.cmp(&other.tasks),
        }
    }
}

/// The state of a node in lists and counts: whether it is cordoned or in maintenance if it is up, and whether it is up otherwise.
pub(super) fn state_of(state: &ClusterState, agent: &Agent, now: Timestamp) -> &'static str {
    if state.is_awaited(agent) {
        return "awaited";
    } else if agent.is_schedulable() && agent.is_in_maintenance(now) {
        return NodeMaintenance::STATE;
    }
    let cordon = cordon_of(state, agent).filter(|_| agent.is_up());
    cordon.map_or_else(|| NodeState::from(agent.reachability).label(), |cordon| cordon.state.label())
}

fn cordon_of(state: &ClusterState, agent: &Agent) -> Option<NodeCordon> {
    NodeCordon::of(agent, || state.task_count_of_agent(&agent.info.id))
}

fn to_api(state: &ClusterState, agent: &Agent, seen_ago_ms: Option<u64>, reports: &UsageOfNodes, now: Timestamp) -> Node {
    let (info, usage) = (&agent.info, reports.of_node(&agent.info.id));
    let all_ports = Ports::from_ranges(info.resources.ports.values().flat_map(|ports| ports.ranges().iter().copied()));
    let used_ports = state.tasks_of_agent(&info.id).flat_map(|task| task.allocation.ports.iter().map(|port| (*port, *port)));
    let reserved = agent.pools().by_role().into_iter().filter(|(role, _)| !role.is_any());
    let reserved = reserved.map(|(role, (scalars, ports))| (role.to_string(), Resources::from(scalars).with_ports(&ports)));
    Node {
        id: info.id.to_string(),
        name: info.host.clone(),
        address: info.address,
        subnet: state.subnet_of(&info.id).map(|subnet| subnet.to_string()),
        state: NodeState::from(agent.reachability),
        is_awaited: state.is_awaited(agent),
        unreachable_since: agent.reachability.since().map(Into::into),
        cordon: cordon_of(state, agent),
        maintenance: NodeMaintenance::of(agent, now),
        resources: Resources::from(info.resources.total()).with_custom(&info.resources.custom()).with_ports(&all_ports),
        used: Resources::from(used_on(state, agent)).with_ports(&Ports::from_ranges(used_ports)),
        reserved: reserved.collect(),
        attributes: info.attributes.clone(),
        tasks: count(state.tasks_of_agent(&info.id)),
        systemd: info.systemd,
        version: info.version.clone(),
        enforces: info.enforces.iter().cloned().collect_vec(),
        has_reflinks: info.has_reflinks(),
        needs_reflinks: super::reflinks::needed_on(state, info),
        boot_id: info.boot_id.clone(),
        seen_ago_ms,
        usage: usage.to_use().map(|usage| Use { mem_pressure: None, ..usage }),
        pressure: usage.to_pressure(),
        file_systems: reports.condition_of(&info.id).map(|condition| condition.file_systems.clone()).unwrap_or_default(),
    }
}

/// The resources that tasks on a node have been allocated.
fn used_on(state: &ClusterState, agent: &Agent) -> Scalars {
    let tasks = state.tasks_of_agent(&agent.info.id);
    tasks.flat_map(|task| task.allocation.scalars.values()).fold(Scalars::ZERO, |sum, part| sum.plus(part))
}
