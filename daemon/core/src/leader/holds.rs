//! The resources that are held for instances that can only run on one node, because their volumes or the paths of an
//! [exclusive](App::is_exclusive) app are there. The same holds for each node of an app with `everyNode`. Whatever took their
//! resources would keep them down.
//!
//! An instance has a hold while it is wanted and has no task that stays: during its back-off, its replacement and a reboot. While its
//! volumes are moved, it also has one on their new node.

use super::launch::role_of_app;
use crate::decide::data_nodes::DataNodes;
use crate::decide::every_node::NodeFit;
use crate::decide::matcher::{PortRequest, port_requests};
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, AppId, Role};
use crate::model::tasks::resources::{Ports, Scalars};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// What the instances of an app need on an agent to return to their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hold {
    pub(super) app: AppId,
    /// Whether the instance has to wait until other tasks have terminated. It does not keep those from starting that fit now.
    pub(super) comes_last: bool,
    /// If the agent has too little for all holds, the app with the oldest definition comes first.
    pub(super) version: Timestamp,
    pub(super) role: Role,
    pub(super) accepted_roles: BTreeSet<Role>,
    pub(super) scalars: Scalars,
    pub(super) ports: Ports,
    /// Number of further ports, which may be any.
    pub(super) dynamic_ports: usize,
    pub(super) tasks: u32,
}

/// What is held on each agent for the apps other than `except`, and for how many tasks. Takes time for each app.
pub fn held_for_others(state: &ClusterState, except: &str) -> BTreeMap<AgentId, (Scalars, u32)> {
    let mut held: BTreeMap<AgentId, (Scalars, u32)> = BTreeMap::new();
    let others = state.apps.values().filter(|record| record.app.id.as_str() != except);
    for (agent, hold) in others.flat_map(|record| holds_of(state, &record.app)) {
        let (scalars, tasks) = held.entry(agent).or_default();
        (*scalars, *tasks) = (scalars.plus(&hold.scalars), *tasks + hold.tasks);
    }
    held
}

pub(super) fn holds_of(state: &ClusterState, app: &App) -> BTreeMap<AgentId, Hold> {
    let mut holds: BTreeMap<AgentId, Hold> = BTreeMap::new();
    let vacancies = vacancies(state, app);
    if vacancies.is_empty() || state.wanted(app) == 0 {
        return holds;
    }
    let room = app.template().room();
    let requests = port_requests(app);
    let fixed = requests.iter().filter_map(|request| match *request {
        PortRequest::Fixed { port, .. } => Some((port, port)),
        PortRequest::Dynamic => None,
    });
    let ports = Ports::from_ranges(fixed);
    let fit = NodeFit::of(state, app);
    for (agent, stopping) in vacancies {
        // Otherwise it would collect all that becomes free there, and never start.
        let could_start =
            |node: &&Agent| node.info.resources.total().contains(&room) && (!app.every_node || fit.fits_alone(node));
        let Some(node) = state.agents.get(&agent).filter(could_start) else { continue };
        let comes_last = app.every_node && !fit.reasons(node).is_empty();
        let hold = holds.entry(agent).or_insert_with(|| Hold {
            app: app.id.clone(),
            comes_last,
            version: app.version,
            role: role_of_app(app),
            accepted_roles: app.accepted_roles.clone(),
            scalars: Scalars::ZERO,
            ports: ports.clone(),
            dynamic_ports: 0,
            tasks: 0,
        });
        hold.scalars = hold.scalars.plus(&room.minus(&stopping.map_or(Scalars::ZERO, |task| task.allocation.total())));
        hold.dynamic_ports +=
            requests.len().saturating_sub(stopping.map_or(0, |task| task.allocation.ports.len()).max(ports.len()));
        hold.tasks += u32::from(stopping.is_none());
    }
    holds
}

/// The node of each instance that needs a hold, with its task that is being stopped there.
fn vacancies<'a>(state: &'a ClusterState, app: &App) -> Vec<(AgentId, Option<&'a Task>)> {
    if app.every_node {
        let nodes = state.open_nodes(&app.id).map(|agent| &agent.info.id).filter(|id| state.is_node_of(&app.id, id));
        let vacancy = |id: &AgentId| {
            let instances = state.instances_on(id, &app.id);
            let is_vacant = instances.iter().all(|instance| instance.is_being_killed());
            is_vacant.then(|| (id.clone(), instances.first().map(|instance| instance.task())))
        };
        return nodes.filter_map(vacancy).collect_vec();
    }
    if app.shares_volumes()
        && let Some(anchor) = state.volume_site(&VolumeOwner::App(app.id.clone()), &app.options.volumes, 0, &|_| true).anchor
    {
        let there = state.tasks_of_app(&app.id).filter(|task| task.agent == anchor.agent);
        let (mut stopping, staying): (Vec<&Task>, Vec<&Task>) = there.partition(|task| task.kill.is_some());
        let missing = (staying.len()..state.wanted(app) as usize).map(|_| (anchor.agent.clone(), stopping.pop()));
        let target = anchor.phase.target().filter(|target| **target != anchor.agent);
        return missing.chain((0..state.wanted(app)).filter_map(|_| Some((target?.clone(), None)))).collect_vec();
    }
    if !app.has_own_volumes() {
        let Some(nodes) = DataNodes::of(state, app, |_| false) else { return Vec::new() };
        let stopping: BTreeMap<&AgentId, &Task> = state.tasks_of_app(&app.id).map(|task| (&task.agent, task)).collect();
        return nodes.vacant().map(|agent| (agent.clone(), stopping.get(agent).copied())).collect_vec();
    }
    let owner = VolumeOwner::App(app.id.clone());
    let mut vacancies = Vec::new();
    let mut last = None;
    let wanted = state.volumes_of(&owner).take_while(|volume| volume.instance < app.instances);
    for volume in wanted.filter(|volume| last.replace(volume.instance) != Some(volume.instance)) {
        let site = state.volume_site(&owner, &app.options.volumes, volume.instance, &|_| false);
        let Some(anchor) = site.anchor.filter(|_| !state.skips_instance(&owner, volume.instance)) else { continue };
        let task = state.task_of_instance(&owner, volume.instance);
        if task.is_none_or(|task| task.kill.is_some()) {
            vacancies.push((anchor.agent.clone(), task.filter(|task| task.agent == anchor.agent)));
        }
        vacancies.extend(anchor.phase.target().filter(|target| **target != anchor.agent).map(|target| (target.clone(), None)));
    }
    vacancies
}
