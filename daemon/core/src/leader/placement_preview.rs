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
use crate::model::tasks::resources::Scalars;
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
    // The check below does not know these.
    let has_other_cause = |reason: &NoMatchReason| {
        matches!(reason, NoMatchReason::Quota { .. } | NoMatchReason::PortsReleased { .. } | NoMatchReason::Offered)
    };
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
    Preview::new(state, requirements, role_of_app(app)).reasons(state.agents.values(), std::iter::empty())
}

/// Returns for each agent why a run of `job` does not fit there; empty if it does.
pub fn for_job<'a>(state: &'a ClusterState, job: &Job) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
    Preview::of_job(state, job).reasons(state.agents.values(), std::iter::empty())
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
    let placed = others.into_iter().map(|task| (&task.agent, placement::stays(state, task)));
    let held = held_for_others(state, owner.as_str());
    Preview { stays: Some(&stays), held, ..Preview::new(state, requirements, role) }.reasons(state.agents.values(), placed)
}

/// The first of the `wanted` agents that takes one more instance of `app`, wherever its data is. Unlike [`for_app`] it is usually cheap.
pub fn first_for_app<'a>(state: &'a ClusterState, app: &App, wanted: impl Fn(&Agent) -> bool) -> Option<&'a Agent> {
    let placed = state.tasks_of_app(&app.id).map(|task| (&task.agent, placement::stays(state, task)));
    Preview::new(state, Requirements::of_app(app, None, Arc::default()), role_of_app(app)).first(wanted, placed)
}

/// The first agent against which [`for_job`] has no reason.
pub(crate) fn first_for_job<'a>(state: &'a ClusterState, job: &Job) -> Option<&'a Agent> {
    Preview::of_job(state, job).first(|_| true, std::iter::empty())
}

/// One more task, and what the agents have for it. Where a method takes `placed`, that is as for [`count_tasks`].
struct Preview<'a, 'b> {
    state: &'a ClusterState,
    requirements: Requirements,
    role: Role,
    /// Whether a task keeps its resources. `None`: all do.
    stays: Option<&'b dyn Fn(&Task) -> bool>,
    /// The resources and the number of tasks that are not free either.
    held: BTreeMap<AgentId, (Scalars, u32)>,
}

impl<'a> Preview<'a, '_> {
    fn new(state: &'a ClusterState, requirements: Requirements, role: Role) -> Self {
        Self { state, requirements: requirements.under_seal(state), role, stays: None, held: BTreeMap::new() }
    }

    fn of_job(state: &'a ClusterState, job: &Job) -> Self {
        let owner = VolumeOwner::of_job(job);
        let is_own = |task: &Task| VolumeOwner::of_task(&task.spec).as_ref() == Some(&owner);
        let (volumes, service) = (VolumePlaces::of(state, &owner, job.template(), 1, &is_own), ServicePlaces::of(state, job));
        Self::new(state, Requirements { volumes, service, ..Requirements::of_run(job, &[], Arc::default()) }, role_of_jobs())
    }

    fn first(&self, wanted: impl Fn(&Agent) -> bool, placed: impl Iterator<Item = (&'a AgentId, bool)>) -> Option<&'a Agent> {
        let (state, requirements) = (self.state, &self.requirements);
        let offers = state.agents.values().map(|agent| self.offer(agent));
        let counts = count_tasks(requirements, offers, placed, |id| state.agents.get(id), BTreeMap::new());
        let is_allowed =
            |agent: &&Agent| requirements.constraints.iter().all(|rule| counts.allows_if_none_counted(rule, agent));
        let mut offers = state.agents.values().filter(|agent| wanted(agent)).filter(is_allowed).map(|agent| self.offer(agent));
        offers.find(|(agent, free, tasks)| fits(requirements, &counts, agent, free, *tasks)).map(|(agent, ..)| agent)
    }

    fn reasons(
        &self,
        agents: impl Iterator<Item = &'a Agent>,
        placed: impl Iterator<Item = (&'a AgentId, bool)>,
    ) -> Vec<(&'a Agent, Vec<NoMatchReason>)> {
        let (state, offers) = (self.state, agents.map(|agent| self.offer(agent)).collect_vec());
        let counts =
            count_tasks(&self.requirements, offers.iter().cloned(), placed, |id| state.agents.get(id), BTreeMap::new());
        let frees_address = |task: &Task| task.spec.cluster_address().is_some() && !self.stays(task);
        let reasons = |(agent, free, capacity): Offered<'a, '_>| {
            let mut reasons = no_match_reasons(&self.requirements, &counts, agent, &free, capacity);
            let frees_address = !reasons.is_empty() && state.tasks_of_agent(&agent.info.id).any(frees_address);
            placement::name_network_reasons(state, frees_address, &mut reasons);
            // The definition itself starts the network.
            reasons.retain(|reason| *reason != NoMatchReason::Network(NoAddress::NoSubnet));
            (agent, reasons)
        };
        offers.into_iter().map(reasons).collect_vec()
    }

    fn stays(&self, task: &Task) -> bool {
        self.stays.is_none_or(|stays| stays(task))
    }

    fn offer(&self, agent: &'a Agent) -> Offered<'a, 'static> {
        let (state, id) = (self.state, &agent.info.id);
        // The state has the sum of all tasks for each agent that is up.
        let (mut free, tasks) = if self.stays.is_none() && agent.is_up() {
            (state.free_on(id), state.task_count_of_agent(id))
        } else {
            let staying = state.tasks_of_agent(id).filter(|task| self.stays(task)).map(|task| &task.allocation).collect_vec();
            (Arc::new(agent.free(staying.iter().copied())), staying.len())
        };
        let mut capacity = agent.free_task_count(tasks);
        if let Some((scalars, tasks)) = self.held.get(id) {
            Arc::make_mut(&mut free).reduce(scalars.clone());
            capacity = capacity.saturating_sub(*tasks);
        }
        (agent, Cow::Owned(free.offered_to(&self.role).into_owned()), capacity)
    }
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
    let placed = instances.map(|task| (&task.agent, placement::stays(state, task)));
    let is_own_gone = |task: &Task| is_instance(task) && is_gone(task);
    let volumes = VolumePlaces::of(state, &VolumeOwner::App(app.id.clone()), app.template(), app.instances, &is_own_gone);
    let requirements = Requirements {
        volumes,
        ..Requirements::of_app(app, DataNodes::of(state, app, is_gone), Arc::default()).of_instance(app)
    };
    let stays = |task: &Task| !is_own_gone(task);
    Preview { stays: Some(&stays), ..Preview::new(state, requirements, role_of_app(app)) }.reasons(agents, placed)
}
