//! The agents on which one more task of an app or a job would fit, for clients that ask before they change its definition.
//! It uses the same checks as the scheduler.

use super::drains::capacities_and_quotas;
use super::holds::held_for_others;
use super::launch::{role_of_app, role_of_jobs};
use super::placement;
use crate::decide::data_nodes::DataNodes;
use crate::decide::matcher::{NoMatchReason, Offered, Requirements, count_tasks, fits, no_match_reasons};
use crate::decide::service_places::ServicePlaces;
use crate::decide::volume_places::VolumePlaces;
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::NoAddress;
use crate::model::frameworks::quota::{QuotaReason, unreserved_part};
use crate::model::ids::{AgentId, Role};
use crate::model::jobs::job::Job;
use crate::model::tasks::resources::{Pools, Scalars};
use crate::model::tasks::task::Task;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::ClusterState;
use itertools::Itertools;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns for each agent why one more instance of `app` does not fit there; empty if it does. The definition need not be the
/// current one, and the app need not exist. `without_instances` ignores the current instances, because they terminate before
/// their replacements start.
pub fn for_app<'a>(state: &'a ClusterState, app: &App, without_instances: bool) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let mut reasons = reasons_for_app(state, app, &mut state.agents.values(), &|_| without_instances);
    let is_kept = state.apps.get(&app.id).is_some_and(|record| record.app.can_keep_instances(app));
    let is_old = |task: &Task| !without_instances && (task.kill.is_some() || !(is_kept || app.stops_first()));
    name_old_instances(state, app, is_old, reasons.iter_mut().map(|(agent, reasons)| (&agent.info.id, reasons)));
    reasons
}

/// Why the quotas do not allow `count` more tasks of a role, which need `each`. `released`: tasks that terminate before.
pub fn quota_reason<'a>(
    state: &ClusterState,
    role: &Role,
    each: &Scalars,
    count: usize,
    released: impl Iterator<Item = &'a Task>,
) -> Option<QuotaReason> {
    if state.roles.values().all(|record| record.quota.is_none()) {
        return None;
    }
    let (capacities, quotas) = capacities_and_quotas(state);
    let released = released.fold(Scalars::ZERO, |sum, task| sum.plus(&unreserved_part(&task.allocation.scalars)));
    let wanted = (0..count).fold(Scalars::ZERO, |sum, _| sum.plus(each)).minus(&released);
    // Quotas do not limit the use of reserved resources.
    let is_reserved = capacities.reserved_for(role).iter().any(|reserved| reserved.contains(each));
    quotas.reason(role, &wanted, &capacities.unreserved()).filter(|_| !is_reserved)
}

/// If no agent takes one more instance, adds [`NoMatchReason::OldInstance`] to those that would without their old instances.
pub(super) fn name_old_instances<'a>(
    state: &ClusterState,
    app: &App,
    is_old: impl Fn(&Task) -> bool,
    reasons: impl Iterator<Item = (&'a AgentId, &'a mut Vec<NoMatchReason>)>,
) {
    let old: BTreeMap<&AgentId, &Task> =
        state.tasks_of_app(&app.id).filter(|task| is_old(task)).map(|task| (&task.agent, task)).collect();
    if old.is_empty() {
        return;
    }
    let mut reasons: BTreeMap<&AgentId, &mut Vec<NoMatchReason>> = reasons.collect();
    if reasons.values().any(|reasons| reasons.is_empty()) {
        return;
    }
    // The check below does not know these two.
    let has_other_cause =
        |reason: &NoMatchReason| matches!(reason, NoMatchReason::Quota { .. } | NoMatchReason::PortsReleased { .. });
    for (agent, without) in reasons_for_app(state, app, &mut old.keys().filter_map(|id| state.agents.get(*id)), &is_old) {
        if let Some(reasons) = reasons.get_mut(&agent.info.id)
            && without.is_empty()
            && !reasons.iter().any(has_other_cause)
        {
            reasons.insert(0, NoMatchReason::OldInstance { is_stopping: old[&agent.info.id].kill.is_some() });
        }
    }
}

/// Returns for each agent why a one-off task of `app` does not fit there beside the instances. `one_off` is its own definition.
pub(crate) fn for_one_off<'a>(state: &'a ClusterState, app: &App, one_off: &App) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let requirements = placement::requirements_of_one_off(state, app, one_off, Arc::default());
    let (agents, placed) = (&mut state.agents.values(), &mut std::iter::empty());
    reasons_by_agent(state, agents, &requirements, &role_of_app(app), placed, &|_| true, &BTreeMap::new())
}

/// Returns for each agent why a run of `job` does not fit there; empty if it does.
pub fn for_job<'a>(state: &'a ClusterState, job: &Job) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let owner = VolumeOwner::of_job(job);
    let volumes =
        VolumePlaces::of(state, &owner, job.template(), 1, &|task| VolumeOwner::of_task(&task.spec).as_ref() == Some(&owner));
    let service = ServicePlaces::of(state, job);
    let requirements = Requirements { volumes, service, ..Requirements::of_run(job, &[], Arc::default()) };
    reasons_by_agent(
        state,
        &mut state.agents.values(),
        &requirements,
        &role_of_jobs(),
        &mut std::iter::empty(),
        &|_| true,
        &BTreeMap::new(),
    )
}

/// Returns for each agent why an instance would not fit there if its volumes were moved there. Nothing speaks against an agent if the
/// owner has no definition. `room`: the resources of all that moves, including this instance.
pub fn for_move<'a>(
    state: &'a ClusterState,
    owner: &VolumeOwner,
    instance: u32,
    room: &Scalars,
) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let moved = state.task_of_instance(owner, instance).map(|task| &task.id);
    let stays = |task: &Task| Some(&task.id) != moved;
    let defined = match owner {
        VolumeOwner::App(id) => state.apps.get(id).map(|record| {
            let others: Vec<&Task> = state.tasks_of_app(id).filter(|task| stays(task)).collect_vec();
            // Those that share a path of the node with it would lose that.
            let data_nodes = DataNodes::of(state, &record.app, |_| true).filter(|_| record.app.shares_volumes());
            (Requirements::of_app(&record.app, data_nodes, Arc::default()), role_of_app(&record.app), others)
        }),
        VolumeOwner::Job { name, .. } => {
            let job = state.jobs.get(name).map(|entry| &entry.job).filter(|job| VolumeOwner::of_job(job) == *owner);
            job.map(|job| (Requirements::of_run(job, &[], Arc::default()), role_of_jobs(), Vec::new()))
        }
    };
    let Some((requirements, role, others)) = defined else {
        return state.agents.values().map(|agent| (agent, Vec::new())).collect_vec();
    };
    let requirements = Requirements { scalars: room.clone(), ..requirements };
    let mut placed = others.into_iter().map(|task| (&task.agent, placement::stays(state, task)));
    reasons_by_agent(
        state,
        &mut state.agents.values(),
        &requirements,
        &role,
        &mut placed,
        &stays,
        &held_for_others(state, owner.as_str()),
    )
}

/// The first of the `wanted` agents that takes one more instance of `app`, wherever its data is. Unlike [`for_app`] it is usually cheap.
pub fn first_for_app<'a>(state: &'a ClusterState, app: &App, wanted: impl Fn(&Agent) -> bool) -> Option<&'a Agent> {
    let mut placed = state.tasks_of_app(&app.id).map(|task| (&task.agent, placement::stays(state, task)));
    first_agent(state, &Requirements::of_app(app, None, Arc::default()), &role_of_app(app), &mut placed, &wanted)
}

/// The same for a run of `job`.
pub(crate) fn first_for_job<'a>(state: &'a ClusterState, job: &Job) -> Option<&'a Agent> {
    first_agent(state, &Requirements::of_run(job, &[], Arc::default()), &role_of_jobs(), &mut std::iter::empty(), &|_| true)
}

fn first_agent<'a>(
    state: &'a ClusterState,
    requirements: &Requirements,
    role: &Role,
    placed: &mut dyn Iterator<Item = (&'a AgentId, bool)>,
    wanted: &dyn Fn(&Agent) -> bool,
) -> Option<&'a Agent> {
    let offer = |agent: &'a Agent| -> Offered<'a, 'a> {
        let free = state.free_on(&agent.info.id).offered_to(role).into_owned();
        (agent, Cow::Owned(free), agent.free_task_count(state.task_count_of_agent(&agent.info.id)))
    };
    let counts =
        count_tasks(requirements, state.agents.values().map(offer), placed, |id| state.agents.get(id), BTreeMap::new());
    let is_allowed = |agent: &&Agent| requirements.constraints.iter().all(|rule| counts.allows_if_none_counted(rule, agent));
    let mut offered = state.agents.values().filter(|agent| wanted(agent)).filter(is_allowed).map(offer);
    offered.find(|(agent, free, tasks)| fits(requirements, &counts, agent, free, *tasks)).map(|(agent, ..)| agent)
}

/// `placed`: as for [`count_tasks`]. `stays`: whether a task keeps its resources. `held` is not free either.
fn reasons_by_agent<'a>(
    state: &'a ClusterState,
    agents: &mut dyn Iterator<Item = &'a Agent>,
    requirements: &Requirements,
    role: &Role,
    placed: &mut dyn Iterator<Item = (&'a AgentId, bool)>,
    stays: &dyn Fn(&Task) -> bool,
    held: &BTreeMap<AgentId, (Scalars, u32)>,
) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let free = |agent: &'a Agent| {
        let tasks: Vec<&Task> = state.tasks_of_agent(&agent.info.id).filter(|task| stays(task)).collect_vec();
        let (scalars, held_tasks) = held.get(&agent.info.id).cloned().unwrap_or_default();
        let mut free = agent.free(tasks.iter().map(|task| &task.allocation));
        free.reduce(scalars);
        (agent, free, agent.free_task_count(tasks.len()).saturating_sub(held_tasks))
    };
    let agents: Vec<(&Agent, Pools, u32)> = agents.map(free).collect_vec();
    let offered =
        || agents.iter().map(|(agent, free, capacity)| -> Offered<'_, '_> { (agent, free.offered_to(role), *capacity) });
    let counts = count_tasks(requirements, offered(), placed, |id| state.agents.get(id), BTreeMap::new());
    let reasons = |(agent, free, capacity): Offered<'a, '_>| {
        let mut reasons = no_match_reasons(requirements, &counts, agent, &free, capacity);
        let frees_address = !reasons.is_empty()
            && state.tasks_of_agent(&agent.info.id).any(|task| task.spec.cluster_address().is_some() && !stays(task));
        placement::name_network_reasons(state, frees_address, &mut reasons);
        // The definition itself starts the network.
        reasons.retain(|reason| *reason != NoMatchReason::Network(NoAddress::NoSubnet));
        (agent, reasons)
    };
    offered().map(reasons).collect_vec()
}

/// `is_gone`: whether an instance is taken to have terminated.
fn reasons_for_app<'a>(
    state: &'a ClusterState,
    app: &App,
    agents: &mut dyn Iterator<Item = &'a Agent>,
    is_gone: &dyn Fn(&Task) -> bool,
) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    let is_instance = |task: &Task| task.spec.instance_of() == Some(&app.id);
    let instances = state.tasks_of_app(&app.id).filter(|task| !is_gone(task));
    let mut placed = instances.map(|task| (&task.agent, placement::stays(state, task)));
    let is_own_gone = |task: &Task| is_instance(task) && is_gone(task);
    let volumes = VolumePlaces::of(state, &VolumeOwner::App(app.id.clone()), app.template(), app.instances, &is_own_gone);
    let requirements = Requirements {
        volumes,
        ..Requirements::of_app(app, DataNodes::of(state, app, is_gone), Arc::default()).of_instance(app)
    };
    reasons_by_agent(state, agents, &requirements, &role_of_app(app), &mut placed, &|task| !is_own_gone(task), &BTreeMap::new())
}
