//! Launches what is in the queue: decides which role is next, which of its launches, and whether the quotas allow it.
//! [`LaunchRequest`] chooses the agent.

use super::changes::ProposedLaunch;
use super::launch::{LaunchKey, pools_of, scalars_of};
use super::placement::LaunchRequest;
use super::queue::QueuePosition;
use super::{LAUNCHES_MAX, Scheduler};
use crate::decide::volume_places::VolumePlaces;
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::Limit;
use crate::model::ids::{AgentId, AppId, Role};
use crate::model::jobs::job_policies::PoolId;
use crate::model::json::json_bytes;
use crate::model::tasks::resources::Scalars;
use crate::model::time::Timestamp;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Upper limit for the size of a `LaunchTask` command without the values of its launch, in bytes of JSON.
const COMMAND_BYTES: u64 = 100;

/// The launches of a decision.
#[derive(Default)]
pub(super) struct Launched {
    pub(super) commands: Vec<Command>,
    /// Upper limit for the size of the commands, in bytes of JSON. Measuring each command again would take longer than
    /// launching it.
    pub(super) bytes_max: u64,
}

impl Launched {
    /// `spec_bytes`: the size of its description.
    fn add(&mut self, launch: Launch, spec_bytes: u64, at: Timestamp) {
        let other_bytes = json_bytes(&(&launch.task, &launch.agent, &launch.allocation));
        self.bytes_max += spec_bytes + other_bytes + COMMAND_BYTES;
        self.commands.push(Command::LaunchTask { launch: Box::new(launch), at });
    }
}

/// The apps and runs that have got a task in this decision and need more, by role.
type PartlyLaunched<'a> = LiteMap<Role, VecDeque<(QueuePosition, Box<LaunchRequest<'a>>)>>;

impl Scheduler {
    /// Must be called at the beginning of each decision.
    pub(super) fn update_quotas(&mut self, state: &ClusterState) {
        let mut quotas = std::mem::take(&mut self.quotas);
        quotas.update(state, self.offers().map(|offer| &**offer));
        self.quotas = quotas;
    }

    /// The unreserved resources that a role may use in addition.
    pub(super) fn allowance(&self, role: &Role) -> Limit {
        self.quotas.allowance(role, &self.capacities.unreserved())
    }

    /// Launches queued tasks until none is left that fits and that the quotas allow, or until a limit of the decision is
    /// reached. The role with the smallest share comes first; within a role, apps and runs take turns. If the role of a
    /// framework comes before them, it is offered what has become free.
    pub(super) fn launch(
        &mut self,
        state: &ClusterState,
        agents_to_retry: &[AgentId],
        now: Timestamp,
        new_id: &mut dyn FnMut() -> String,
    ) -> Launched {
        self.retry_unplaced(state, agents_to_retry, now);
        self.retry_reserved(agents_to_retry);
        self.queue_state.retry_pooled(state);
        self.retry_refused();
        let mut freed = self.freed_agents(state, agents_to_retry);
        let (mut launched, mut bytes) = (Launched::default(), 0);
        // The free resources of each agent when the first launch did not fit. They only decrease during a decision, so
        // whatever did not fit into them does not fit later either.
        let mut free: Option<Vec<Scalars>> = None;
        // The same for reserved resources, for roles that may not use more unreserved ones.
        let mut reserved: LiteMap<Role, Vec<Scalars>> = LiteMap::new();
        let mut partly_launched = PartlyLaunched::default();
        // The owners of the volumes that the launched tasks write.
        let mut written: BTreeSet<VolumeOwner> = BTreeSet::new();
        // The apps of the launched instances. The constraints of their other version would not count these.
        let mut apps: BTreeSet<AppId> = BTreeSet::new();
        // The number of launched runs in each pool.
        let mut pooled: BTreeMap<PoolId, u32> = BTreeMap::new();
        while launched.commands.len() < LAUNCHES_MAX && bytes < self.launch_bytes_max {
            self.retry_refused();
            let Some(role) = self.next_role(state, &partly_launched) else { break };
            self.offer_before_launch(state, &mut freed, &role, new_id);
            // Round-robin: each app and run of the role gets one task before any of them gets a second one. But an app with
            // `highPriority` gets all its tasks before one without.
            let begun = partly_launched.get(&role).and_then(VecDeque::front).map(|(position, _)| position.is_high_priority);
            let is_passed = begun.zip(self.queue_state.peek(&role)).is_some_and(|(begun, next)| begun < next.is_high_priority);
            let position = if is_passed { None } else { self.queue_state.next(&role) };
            let pools = position.as_ref().map(|position| pools_of(state, &position.key)).unwrap_or_default();
            let used = |pool: &PoolId| state.pool_use(pool) + pooled.get(pool).unwrap_or(&0);
            let full = position.as_ref().and_then(|position| self.closed_pool(state, position, &pools, &used, now));
            if let Some((full, position)) = full.zip(position.as_ref()) {
                self.queue_state.mark_pooled(full.clone(), position.key.clone());
                continue;
            }
            let next = match position {
                Some(position) => self.request(state, &position.key, now).map(|request| (position, Box::new(request))),
                None => partly_launched.get_mut(&role).and_then(VecDeque::pop_front),
            };
            if partly_launched.get(&role).is_some_and(VecDeque::is_empty) {
                partly_launched.remove(&role);
            }
            let Some((mut position, mut request)) = next else { continue };
            let writes: Vec<VolumeOwner> =
                request.requirements.volumes.iter().flat_map(VolumePlaces::written).cloned().collect_vec();
            let app = if let LaunchKey::App(id) | LaunchKey::Lost(id) = &position.key { Some(id.clone()) } else { None };
            let is_second = app.iter().any(|id| apps.contains(id)) || writes.iter().any(|owner| written.contains(owner));
            if is_second && !request.has_launched() {
                self.queue_state.mark_unplaced(role, position);
                continue;
            }
            let wanted = request.requirements.scalars.clone();
            request.uses_unreserved = self.allowance(&role).allows(&wanted);
            let may_fit = match request.uses_unreserved {
                true => free.as_ref().is_none_or(|free| free.iter().any(|free| free.contains(&wanted))),
                false => {
                    let reserved = reserved.entry(role.clone()).or_insert_with(|| self.capacities.reserved_for(&role));
                    reserved.iter().any(|free| free.contains(&wanted))
                }
            };
            let has_hold = matches!(&position.key, LaunchKey::App(id) | LaunchKey::Lost(id) | LaunchKey::OneOff(id, _) if self.held_on.contains_key(id));
            let launch = if may_fit || has_hold { request.launch(&mut self.capacities, new_id) } else { None };
            let Some(launch) = launch else {
                if request.uses_unreserved {
                    // This takes time for each agent.
                    if !request.requirements.every_node {
                        free.get_or_insert_with(|| self.capacities.free());
                    }
                    self.queue_state.mark_unplaced(role, position);
                } else {
                    self.queue_state.mark_refused(role, position, wanted);
                }
                continue;
            };
            let (workload, resources) = (request.workload(), launch.allocation.total());
            written.extend(writes);
            apps.extend(app);
            pools.into_iter().for_each(|(pool, _)| *pooled.entry(pool).or_default() += 1);
            self.change_usage(workload.clone(), &role, &resources, &Scalars::ZERO);
            self.quotas.record_launch(&role, &launch.allocation);
            self.update_freed_shares(state, &mut freed, &role);
            let proposed = ProposedLaunch { workload, agent: launch.agent.clone(), resources };
            self.proposed_launches.insert(launch.task.clone(), proposed);
            if let Some(fetched) = request.fetched() {
                self.fetch_locations.record(fetched, &launch.agent);
            }
            let spec_bytes = json_bytes(&launch.spec);
            bytes += spec_bytes;
            launched.add(launch, spec_bytes, now);
            self.queue_state.set_count(&position.key, request.left);
            if request.left > 0 {
                position.instances += 1;
                partly_launched.entry(role).or_default().push_back((position, request));
            }
        }
        self.queue_state.mark_pooled_if_full(state, &pooled);
        for (role, requests) in partly_launched {
            requests.into_iter().for_each(|(position, _)| self.queue_state.mark_untried(role.clone(), position));
        }
        launched
    }

    /// One of the `pools` of a run that is full, or whose last place an earlier run needs as soon as all its pools admit it.
    fn closed_pool<'p>(
        &self,
        state: &ClusterState,
        position: &QueuePosition,
        pools: &'p [(PoolId, u32)],
        used: &dyn Fn(&PoolId) -> u32,
        now: Timestamp,
    ) -> Option<&'p (PoolId, u32)> {
        let is_full = |(pool, size): &(PoolId, u32)| used(pool) >= *size;
        let fits = |key: &LaunchKey| {
            self.request(state, key, now).is_some_and(|mut request| {
                request.uses_unreserved = self.allowance(&request.role).allows(&request.requirements.scalars);
                self.capacities.iter().any(|(_, capacity)| request.fits_on(capacity))
            })
        };
        let is_kept = |pool: &PoolId| {
            self.queue_state.pooled_before(position, used).any(|earlier| {
                let needed = pools_of(state, earlier);
                let is_last = needed.iter().any(|(own, size)| own == pool && used(pool) + 1 >= *size);
                is_last && needed.iter().any(is_full) && fits(earlier)
            })
        };
        let kept = || pools.iter().find(|(pool, _)| is_kept(pool)).filter(|_| fits(&position.key));
        pools.iter().find(|pool| is_full(pool)).or_else(kept)
    }

    /// The role that gets the next task.
    fn next_role(&self, state: &ClusterState, partly_launched: &PartlyLaunched<'_>) -> Option<Role> {
        let waiting = self.queue_state.roles().chain(partly_launched.iter().map(|(role, _)| role));
        let first = waiting.clone().next()?;
        // Usually there is only one role, so its share does not matter.
        if waiting.clone().all(|role| role == first) {
            return Some(first.clone());
        }
        waiting.min_by_key(|role| (self.share_of_role(state, role), *role)).cloned()
    }

    /// Marks launches to be tried again if they did not fit on any agent before and fit on one of `agents_to_retry` now. So they get
    /// what has become free in the order of the queue, even if more launches wait than one decision examines.
    fn retry_unplaced(&mut self, state: &ClusterState, agents_to_retry: &[AgentId], now: Timestamp) {
        if self.queue_state.unplaced.is_empty() {
            return;
        }
        let capacities = agents_to_retry.iter().filter_map(|id| self.capacities.get(id)).collect_vec();
        let largest = capacities.iter().fold(Scalars::default(), |largest, capacity| largest.max(&capacity.free_or_held()));
        if capacities.is_empty() {
            return;
        }
        let fits = |(_, position): &&(Role, QueuePosition)| {
            scalars_of(state, &position.key).is_some_and(|wanted| largest.contains(&wanted))
                && self.request(state, &position.key, now).is_some_and(|request| {
                    // `GROUP_BY` compares the number of tasks per attribute value, which depends on all agents.
                    request.requirements.has_group_by() || capacities.iter().any(|capacity| request.fits_on(capacity))
                })
        };
        let fitting: Vec<(Role, QueuePosition)> = self.queue_state.unplaced.iter().filter(fits).cloned().collect_vec();
        for (role, position) in fitting {
            self.queue_state.unplaced.remove(&(role.clone(), position.clone()));
            self.queue_state.mark_untried(role, position);
        }
    }

    /// Marks launches to be tried again that the quotas did not allow, if they may fit into what is reserved for their role on one
    /// of `agents_to_retry`.
    fn retry_reserved(&mut self, agents_to_retry: &[AgentId]) {
        let Self { queue_state, capacities, .. } = self;
        queue_state.retry_reserved(|role| {
            let agents = agents_to_retry.iter().filter_map(|id| capacities.get(id));
            let reserved = agents.map(|agent| agent.reserved_or_held_for(role));
            reserved.fold(Scalars::ZERO, |largest, part| largest.max(&part))
        });
    }

    /// Marks the next launch of each role to be tried that the quotas did not allow before and allow now.
    fn retry_refused(&mut self) {
        let Self { queue_state, capacities, quotas, .. } = self;
        queue_state.retry_refused(|role| quotas.allowance(role, &capacities.unreserved()));
    }

    pub(super) fn request<'a>(&self, state: &'a ClusterState, key: &LaunchKey, now: Timestamp) -> Option<LaunchRequest<'a>> {
        let count = self.queue_state.entries.get(key)?.count;
        let mut request = LaunchRequest::new(state, &self.capacities, key, count, &self.released_ports, Some(now), |_| false)?;
        if let (LaunchKey::App(id), 1) = (key, count) {
            request.requirements.node = self.crowding.target(state, id).cloned();
        }
        if let Some(fetched) = request.fetched() {
            request.prefer(self.fetch_locations.agents_with(&fetched));
        }
        if let LaunchKey::App(id) = key
            && let Some(nodes) = self.due_nodes.get(id)
        {
            request.due_nodes.clone_from(nodes);
        } else if let (LaunchKey::Lost(id), Some(seats)) = (key, &request.requirements.seats) {
            let open = state.open_nodes(id).map(|agent| &agent.info.id);
            let is_due = |node: &&AgentId| {
                seats.allows_node(node) && state.is_node_of(id, node) && state.instances_on(node, id).is_empty()
            };
            request.due_nodes = open.filter(is_due).cloned().collect();
        }
        request.consider(&self.disks);
        request.count_other_runs(self.proposed_launches.values().map(|launch| (&launch.workload, &launch.agent)));
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::App;
    use crate::model::apps::app_spec::task_spec;
    use crate::model::ids::TaskId;
    use crate::model::tasks::resources::{Allocation, Pool};
    use crate::model::tasks::task::Program;
    use std::sync::Arc;

    #[test]
    fn the_size_of_the_commands_is_not_underestimated() {
        let app = App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into()));
        let spec = Arc::new(task_spec(&app, &TaskId::new("web.1"), &[], "a"));
        let scalars = [(Pool::unreserved(), Scalars::default())].into_iter().collect();
        let allocation = Allocation { scalars, ports: vec![31000] };
        let launch = Launch { task: TaskId::new("web.1"), agent: AgentId::new("a"), allocation, spec };
        let mut launched = Launched::default();
        launched.add(launch.clone(), json_bytes(&launch.spec), Timestamp(i64::MAX));
        // With a comma.
        let bytes = json_bytes(&launched.commands[0]) + 1;
        assert!((bytes..bytes + 50).contains(&launched.bytes_max), "{} is not a limit for {bytes}", launched.bytes_max);
    }
}
