//! Gives more resources to the instances whose new version differs only in these, where their node has the difference. The others are
//! [replaced](crate::decide::scaling).

use super::Scheduler;
use super::capacities::{AgentCapacities, AgentCapacity};
use super::drains::capacities_and_quotas;
use super::launch::role_of_app;
use super::quotas::Quotas;
use crate::model::apps::app::App;
use crate::model::frameworks::quota::{Limit, unreserved_part};
use crate::model::ids::TaskId;
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::Task;
use crate::state::ClusterState;
use itertools::Itertools;

/// The instances that would keep running if `app` became the definition now. Other changes of the same request are not counted.
pub fn preview(state: &ClusterState, app: &App) -> Vec<TaskId> {
    let tasks = state.apps.get(&app.id).map(|record| state.instances_to_resize(record, app)).unwrap_or_default();
    if tasks.is_empty() {
        return Vec::new();
    }
    let (mut capacities, mut quotas) = capacities_and_quotas(state);
    let fitting = tasks.into_iter().filter(|task| take_resources(&mut capacities, &mut quotas, app, task).is_some());
    fitting.map(|task| task.id.clone()).collect_vec()
}

impl Scheduler {
    /// The new allocation of an instance, if it fits. What it needs in addition is then no longer free.
    pub(super) fn resize(&mut self, app: &App, task: &Task) -> Option<Allocation> {
        if self.only_fits_without_offers(app, task) {
            self.rescind_offers_of(&task.agent);
        }
        let allocation = take_resources(&mut self.capacities, &mut self.quotas, app, task)?;
        self.recheck.agents.insert(task.agent.clone());
        Some(allocation)
    }

    fn only_fits_without_offers(&self, app: &App, task: &Task) -> bool {
        let (agent, role) = (&task.agent, role_of_app(app));
        let fits = |capacity: &AgentCapacity, allowance| new_allocation(capacity, &allowance, app, task).is_some();
        self.capacities.offered_of(agent).is_some()
            && self.capacities.get(agent).is_some_and(|capacity| !fits(capacity, self.allowance(&role)))
            && self
                .capacities
                .without_offers(agent)
                .is_some_and(|capacity| fits(&capacity, self.allowance_without_offers(&role, agent)))
    }
}

/// The [new allocation](new_allocation) of an instance. What it needs in addition is then no longer free.
fn take_resources(capacities: &mut AgentCapacities, quotas: &mut Quotas, app: &App, task: &Task) -> Option<Allocation> {
    let role = role_of_app(app);
    let allocation =
        new_allocation(capacities.get(&task.agent)?, &quotas.allowance(&role, &capacities.unreserved()), app, task)?;
    let growth = allocation.beyond(&task.allocation);
    capacities.record_growth(&task.agent, &growth);
    quotas.record_launch(&role, &growth);
    Some(allocation)
}

/// The allocation of an instance with the CPUs and the memory of `app`, if its agent and the quotas allow it.
fn new_allocation(agent: &AgentCapacity, allowance: &Limit, app: &App, task: &Task) -> Option<Allocation> {
    let role = role_of_app(app);
    let free = agent.free_after(&task.allocation);
    let accepted = free.only(|pool| app.accepted_roles.is_empty() || app.accepted_roles.contains(pool.role()));
    let wanted = Scalars { cpus_milli: app.resources.cpus_milli, mem_bytes: app.resources.mem_bytes, ..Scalars::default() };
    let mut allocation = Allocation { ports: task.allocation.ports.clone(), ..accepted.allocate(&role, &wanted, &[])? };
    for (pool, part) in &task.allocation.scalars {
        let rest = Scalars { cpus_milli: 0, mem_bytes: 0, ..part.clone() };
        if !rest.is_zero() {
            let sum = allocation.scalars.get(pool).unwrap_or(&Scalars::ZERO).plus(&rest);
            allocation.scalars.insert(pool.clone(), sum);
        }
    }
    let growth = allocation.beyond(&task.allocation);
    allowance.allows(&unreserved_part(&growth.scalars)).then_some(allocation)
}
