//! The free resources of each agent, and the agents ordered by utilization, so that the least used are found first. Derived from
//! the replicated state, without the launches that the leader has decided since, the offers to frameworks, and what is
//! [held](super::holds) for instances.

use super::holds::Hold;
use crate::decide::matcher::utilization_of;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::{Addresses, Subnet};
use crate::model::frameworks::quota::unreserved_part;
use crate::model::frameworks::reservation::Transfer;
use crate::model::ids::{AgentId, AppId, Role};
use crate::model::table::Table;
use crate::model::tasks::resource_sum::ResourceSum;
use crate::model::tasks::resources::{Allocation, Pool, Pools, Ports, Scalars};
use crate::model::tasks::task::TaskSpec;
use crate::state::ClusterState;
use imbl::OrdSet;
use itertools::Itertools;
use std::borrow::Cow;
use std::ops::Bound;
use std::sync::Arc;

/// While an agent has this many more free ports than a hold needs, no dynamic ones are held: another task may request them by number.
const SPARE_PORTS: usize = 100;

/// The free resources of all agents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct AgentCapacities {
    by_id: Table<AgentId, AgentCapacity>,
    /// The agents on which tasks can be launched, the least used first.
    by_utilization: OrdSet<(u64, AgentId)>,
    /// All resources of the reachable agents, free or not.
    total: ResourceSum,
    /// The free unreserved resources of the agents on which tasks can be launched.
    unreserved: ResourceSum,
}

/// The free resources of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AgentCapacity {
    /// Its `bridge_addresses` are the free ones.
    pub(super) agent: Arc<Agent>,
    pub(super) free: Arc<Pools>,
    /// The resources that are offered to frameworks. They do not count as free.
    offered: Option<Arc<Pools>>,
    /// What is held for apps, in the order in which they get it. It does not count as free.
    held: Vec<Held>,
    /// How many more tasks the agent accepts.
    pub(super) free_task_count: u32,
    utilization: u64,
    // Copies from `agent`. A round of offers needs them for every agent, and each pointer that it follows is a cache miss.
    pub(super) total: Scalars,
    is_schedulable: bool,
    /// Whether frameworks can be offered its resources.
    pub(super) may_be_offered: bool,
    pub(super) has_used_ports: bool,
}

/// A hold, and as much of it as the agent has.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Held {
    hold: Hold,
    resources: Pools,
    tasks: u32,
}

impl AgentCapacity {
    /// `known`: its offers and holds continue.
    fn new(state: &ClusterState, mut agent: Arc<Agent>, known: Option<&Self>) -> Self {
        if agent.info.bridge_addresses.is_some() {
            let id = agent.info.id.clone();
            state.tasks_of_agent(&id).for_each(|task| take_bridge_address(&mut agent, &task.spec));
        }
        let (offered, held) = known.map(|known| (known.offered.clone(), known.held.clone())).unwrap_or_default();
        let id = &agent.info.id;
        // No task fits on an unreachable agent anyway. Then the resources that its tasks use are not an additional reason.
        let (free, free_task_count) = match agent.is_up() {
            true => {
                let mut free = state.free_on(id);
                if let Some(offered) = &offered {
                    Arc::make_mut(&mut free).remove(offered);
                }
                (free, agent.free_task_count(state.task_count_of_agent(id)))
            }
            false => (Arc::new(agent.pools().into_owned()), 1),
        };
        let (total, is_schedulable) = (agent.info.resources.total(), agent.is_schedulable());
        let (may_be_offered, has_used_ports) =
            (is_schedulable && agent.info.runs_framework_tasks, !agent.info.used_ports.is_empty());
        let mut capacity = Self {
            agent,
            free,
            offered,
            held,
            free_task_count,
            utilization: 0,
            total,
            is_schedulable,
            may_be_offered,
            has_used_ports,
        };
        capacity.take_held();
        capacity.utilization = utilization_of(&capacity.total, &capacity.free);
        capacity
    }

    /// The resources that a task of `role` may use, and how many more tasks the agent takes. With what is held for `app`.
    pub(super) fn offered_to(&self, role: &Role, app: Option<&AppId>) -> (Cow<'_, Pools>, u32) {
        let free = self.free.offered_to(role);
        let Some(held) = self.held.iter().find(|held| Some(&held.hold.app) == app) else { return (free, self.free_task_count) };
        let mut free = free.into_owned();
        free.add(&held.resources.offered_to(role));
        (Cow::Owned(free), self.free_task_count + held.tasks)
    }

    /// No task gets more than this.
    pub(super) fn free_or_held(&self) -> Scalars {
        self.held.iter().fold(self.free.total(), |sum, held| sum.plus(&held.resources.total()))
    }

    /// What its replacement can get after a task has terminated.
    pub(super) fn free_after(&self, allocation: &Allocation) -> Pools {
        let ports = Ports::from_ranges(allocation.ports.iter().map(|port| (*port, *port)));
        let mut free = Pools::clone(&self.free);
        self.held.iter().filter(|held| held.hold.comes_last).for_each(|held| free.add(&held.resources));
        free.add(&Pools { scalars: allocation.scalars.clone(), ..ports_among(&self.agent.pools(), &ports) });
        free
    }

    /// Moves what the holds need from the free resources to them.
    fn take_held(&mut self) {
        let is_up = self.agent.is_up();
        for held in &mut self.held {
            (held.resources, held.tasks) = (Pools::default(), 0);
            if !is_up {
                continue;
            }
            let Hold { role, accepted_roles, scalars, ports, tasks, .. } = &held.hold;
            let accepted = self.free.only(|pool| accepted_roles.is_empty() || accepted_roles.contains(pool.role()));
            let allocation = accepted.allocate(role, &scalars.min(&accepted.usable_by(role)), &[]).unwrap_or_default();
            held.resources = Pools { scalars: allocation.scalars, ..ports_among(&accepted, ports) };
            held.tasks = self.free_task_count.min(*tasks);
            Arc::make_mut(&mut self.free).remove(&held.resources);
            self.free_task_count -= held.tasks;
        }
        // These come last, so that they are not the fixed ports of another hold.
        for Held { hold, resources, .. } in self.held.iter_mut().filter(|held| is_up && held.hold.dynamic_ports > 0) {
            let (offered, used) = (self.free.offered_to(&hold.role), &self.agent.info.used_ports);
            let accepted = offered.only(|pool| hold.accepted_roles.is_empty() || hold.accepted_roles.contains(pool.role()));
            let open =
                accepted.ports.values().fold(Ports::default(), |all, ports| all.plus(ports)).minus(&used.tcp).minus(&used.udp);
            if open.len() < hold.dynamic_ports + SPARE_PORTS {
                let last = open.iter().skip(open.len().saturating_sub(hold.dynamic_ports));
                let taken = ports_among(&accepted, &Ports::from_ranges(last.map(|port| (port, port))));
                Arc::make_mut(&mut self.free).remove(&taken);
                resources.add(&taken);
            }
        }
    }

    /// Reverses [`Self::take_held`].
    fn return_held(&mut self) {
        for held in &self.held {
            Arc::make_mut(&mut self.free).add(&held.resources);
            self.free_task_count += held.tasks;
        }
    }

    /// Whether both have the same position in the order of agents and contribute the same to the total.
    fn is_equivalent_to(&self, other: &Self) -> bool {
        (self.agent.is_up(), self.is_schedulable, self.utilization, &self.total)
            == (other.agent.is_up(), other.is_schedulable, other.utilization, &other.total)
    }

    /// The unreserved resources that are free or held, if tasks can be launched on the agent. Quotas count those that are held when
    /// they are used.
    fn unreserved(&self) -> Scalars {
        if !self.is_schedulable {
            return Scalars::default();
        }
        let held = self.held.iter().map(|held| unreserved_part(&held.resources.scalars));
        held.fold(unreserved_part(&self.free.scalars), |sum, part| sum.plus(&part))
    }

    /// The free resources that are reserved for a role or those that contain it, if tasks can be launched on the agent.
    pub(super) fn reserved_for(&self, role: &Role) -> Scalars {
        let usable = if self.is_schedulable { self.free.usable_by(role) } else { Scalars::default() };
        usable.minus(&unreserved_part(&self.free.scalars))
    }

    /// The same with those that are held.
    pub(super) fn reserved_or_held_for(&self, role: &Role) -> Scalars {
        let reserved = |Held { resources, .. }: &Held| resources.usable_by(role).minus(&unreserved_part(&resources.scalars));
        self.held.iter().fold(self.reserved_for(role), |sum, held| sum.plus(&reserved(held)))
    }

    /// Whether a task may fit on the agent now that did not fit before.
    fn has_improved(&self, before: &Self) -> bool {
        let has_more = |(pool, free): (&Pool, &Scalars)| !before.free.scalars.get(pool).is_some_and(|had| had.contains(free));
        !before.is_schedulable
            || self.agent.info != before.agent.info
            || self.free.scalars.iter().any(has_more)
            || self.free_task_count > before.free_task_count
            || self.free.port_count() > before.free.port_count()
            || !self.free.ports_on_request.minus(&before.free.ports_on_request).is_empty()
            || self.held != before.held
            || self.agent.free_address_count() > before.agent.free_address_count()
    }
}

impl AgentCapacities {
    pub(super) fn get(&self, id: &AgentId) -> Option<&AgentCapacity> {
        self.by_id.get(id)
    }

    /// All agents, including the unreachable ones.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&AgentId, &AgentCapacity)> {
        self.by_id.iter()
    }

    /// All resources of the reachable agents, free or not.
    pub(super) fn total(&self) -> Scalars {
        self.total.amounts()
    }

    /// The free unreserved resources of the agents on which tasks can be launched.
    pub(super) fn unreserved(&self) -> Scalars {
        self.unreserved.amounts()
    }

    /// The free resources of each agent on which tasks can be launched.
    pub(super) fn free(&self) -> Vec<Scalars> {
        self.by_id.values().filter(|capacity| capacity.is_schedulable).map(|capacity| capacity.free.total()).collect_vec()
    }

    /// What is free on each agent of the resources that are reserved for a role, without agents that have none.
    pub(super) fn reserved_for(&self, role: &Role) -> Vec<Scalars> {
        let reserved = self.by_id.values().map(|capacity| capacity.reserved_for(role));
        reserved.filter(|reserved| !reserved.is_zero()).collect_vec()
    }

    /// The next agent on which tasks can be launched, after a position in the order by utilization.
    pub(super) fn next_after(&self, position: &Bound<(u64, AgentId)>) -> Option<&(u64, AgentId)> {
        match position {
            // Each new launch starts here.
            Bound::Unbounded => self.by_utilization.get_min(),
            _ => self.by_utilization.range((position.clone(), Bound::Unbounded)).next(),
        }
    }

    /// Updates an agent from the state. Returns whether a task may fit on it now that did not fit before.
    pub(super) fn update(&mut self, state: &ClusterState, id: &AgentId) -> bool {
        let Some(agent) = state.agents.share(id) else {
            self.remove(id);
            return false;
        };
        let Some(known) = self.by_id.get_known_mut(id) else {
            let now = AgentCapacity::new(state, agent, None);
            let is_schedulable = now.is_schedulable;
            self.insert(id, now);
            return is_schedulable;
        };
        let now = AgentCapacity::new(state, agent, Some(known));
        let has_improved = now.is_schedulable && now.has_improved(known);
        // Usually only the launches of the last decision were applied, which `record_launch` has taken into account.
        if known.is_equivalent_to(&now) {
            self.unreserved.subtract(&known.unreserved());
            self.unreserved.add(&now.unreserved());
            *known = now;
        } else {
            self.remove(id);
            self.insert(id, now);
        }
        has_improved
    }

    /// The resources of an agent that are offered to frameworks.
    pub(super) fn offered_of(&self, id: &AgentId) -> Option<&Pools> {
        self.by_id.get(id)?.offered.as_deref()
    }

    /// What would be free on an agent if none of its resources were offered.
    pub(super) fn free_without_offers(&self, id: &AgentId) -> Scalars {
        let free = self.by_id.get(id).map_or(Scalars::default(), AgentCapacity::free_or_held);
        free.plus(&self.offered_of(id).map_or(Scalars::ZERO, Pools::total))
    }

    /// The agent as if none of its resources were offered.
    pub(super) fn without_offers(&self, id: &AgentId) -> Option<AgentCapacity> {
        let mut capacity = self.by_id.get(id)?.clone();
        if let Some(offered) = self.offered_of(id) {
            Arc::make_mut(&mut capacity.free).add(offered);
        }
        Some(capacity)
    }

    /// Subtracts resources that are offered from now on.
    pub(super) fn record_offer(&mut self, id: &AgentId, resources: &Arc<Pools>) {
        self.change(id, |capacity| {
            match &mut capacity.offered {
                Some(offered) => Arc::make_mut(offered).add(resources),
                None => capacity.offered = Some(Arc::clone(resources)),
            }
            Arc::make_mut(&mut capacity.free).remove(resources);
        });
    }

    /// Adds resources whose offer has ended to the free ones.
    pub(super) fn end_offer(&mut self, id: &AgentId, resources: &Pools) {
        self.change(id, |capacity| {
            // Usually it was the only offer. Then its resources need not be copied to subtract them from themselves.
            capacity.offered.take_if(|offered| **offered == *resources);
            capacity.offered.iter_mut().for_each(|offered| Arc::make_mut(offered).remove(resources));
            capacity.offered.take_if(|offered| offered.is_empty());
            Arc::make_mut(&mut capacity.free).add(resources);
        });
    }

    /// Subtracts resources that are about to be moved to another pool. They are free there once the state contains the change.
    pub(super) fn withhold(&mut self, id: &AgentId, transfer: &Transfer) {
        self.change(id, |capacity| Arc::make_mut(&mut capacity.free).remove(&transfer.moved()));
    }

    /// Sets or ends the hold of an app. Returns whether a task may fit on the agent now that did not fit before.
    pub(super) fn set_hold(&mut self, id: &AgentId, app: &AppId, hold: Option<Hold>) -> bool {
        let Some(known) = self.by_id.get(id) else { return false };
        if known.held.iter().map(|held| &held.hold).find(|hold| hold.app == *app) == hold.as_ref() {
            return false;
        }
        // An app with `everyNode` is launched on cordoned agents too.
        let is_up = known.agent.is_up();
        self.change(id, |capacity| {
            capacity.held.retain(|held| held.hold.app != *app);
            capacity.held.extend(hold.map(|hold| Held { hold, resources: Pools::default(), tasks: 0 }));
            capacity.held.sort_by(|a, b| {
                (a.hold.comes_last, a.hold.version, &a.hold.app).cmp(&(b.hold.comes_last, b.hold.version, &b.hold.app))
            });
        });
        is_up
    }

    /// Subtracts the resources of a task that is about to be launched on the agent. `held_for`: it uses the hold of this app.
    pub(super) fn record_launch(&mut self, id: &AgentId, allocation: &Allocation, held_for: Option<&AppId>) {
        self.change(id, |capacity| {
            if let Some(Held { hold, .. }) = capacity.held.iter_mut().find(|held| Some(&held.hold.app) == held_for) {
                hold.scalars = hold.scalars.minus(&allocation.total());
                hold.tasks = hold.tasks.saturating_sub(1);
                hold.dynamic_ports = hold.dynamic_ports.saturating_sub(allocation.ports.len().saturating_sub(hold.ports.len()));
            }
            Arc::make_mut(&mut capacity.free).subtract(allocation);
            capacity.free_task_count = capacity.free_task_count.saturating_sub(1);
        });
    }

    /// Subtracts what a task that is about to be resized needs in addition.
    pub(super) fn record_growth(&mut self, id: &AgentId, growth: &Allocation) {
        self.change(id, |capacity| _ = Arc::make_mut(&mut capacity.free).subtract(growth));
    }

    /// Gives an agent the subnet that is about to be assigned to it.
    pub(super) fn record_subnet(&mut self, id: &AgentId, subnet: Subnet) {
        if let Some(capacity) = self.by_id.get_known_mut(id) {
            Arc::make_mut(&mut capacity.agent).addresses = Some(Arc::new(Addresses::new(subnet)));
        }
    }

    /// Marks the address of a task as used that is about to be launched on the agent, if it has one.
    pub(super) fn record_address(&mut self, id: &AgentId, spec: &TaskSpec) {
        if spec.is_on_bridge()
            && let Some(capacity) = self.by_id.get_known_mut(id)
        {
            take_bridge_address(&mut capacity.agent, spec);
        }
        if let Some(address) = spec.cluster_address()
            && let Some(capacity) = self.by_id.get_known_mut(id)
            && let Some(addresses) = &mut Arc::make_mut(&mut capacity.agent).addresses
        {
            Arc::make_mut(addresses).take(address);
        }
    }

    fn change(&mut self, id: &AgentId, change: impl FnOnce(&mut AgentCapacity)) {
        let Some(capacity) = self.by_id.get_known_mut(id) else { return };
        self.unreserved.subtract(&capacity.unreserved());
        capacity.return_held();
        change(capacity);
        capacity.take_held();
        self.unreserved.add(&capacity.unreserved());
        let before = std::mem::replace(&mut capacity.utilization, utilization_of(&capacity.total, &capacity.free));
        if capacity.is_schedulable && capacity.utilization != before {
            let now = (capacity.utilization, id.clone());
            self.by_utilization.remove(&(before, id.clone()));
            self.by_utilization.insert(now);
        }
    }

    fn remove(&mut self, id: &AgentId) -> Option<Arc<AgentCapacity>> {
        let capacity = self.by_id.remove(id)?;
        if capacity.is_schedulable {
            self.by_utilization.remove(&(capacity.utilization, id.clone()));
            self.unreserved.subtract(&capacity.unreserved());
        }
        if capacity.agent.is_up() {
            self.total.subtract(&capacity.total);
        }
        Some(capacity)
    }

    fn insert(&mut self, id: &AgentId, capacity: AgentCapacity) {
        if capacity.is_schedulable {
            self.by_utilization.insert((capacity.utilization, id.clone()));
            self.unreserved.add(&capacity.unreserved());
        }
        if capacity.agent.is_up() {
            self.total.add(&capacity.total);
        }
        self.by_id.insert(id.clone(), capacity);
    }
}

fn take_bridge_address(agent: &mut Arc<Agent>, spec: &TaskSpec) {
    if let Some(free) = agent.info.bridge_addresses.filter(|_| spec.is_on_bridge()) {
        Arc::make_mut(&mut Arc::make_mut(agent).info).bridge_addresses = Some(free.saturating_sub(1));
    }
}

/// Those of `ports` that each pool has.
fn ports_among(pools: &Pools, ports: &Ports) -> Pools {
    let mut parts = pools.ports.clone();
    parts.iter_mut().for_each(|(_, own)| *own = ports.minus(&ports.minus(own)));
    parts.retain(|_, part| !part.is_empty());
    Pools { ports: parts, ports_on_request: ports.minus(&ports.minus(&pools.ports_on_request)), ..Pools::default() }
}
