//! What each role consumes of its quota: what is reserved for it on agents, whether it is used or not, and the unreserved
//! resources that its tasks use. Only roles without a parent have a quota, so subroles are counted there.
//!
//! As in Mesos, unreachable agents do not count. Otherwise the tasks that replace lost ones could exceed the limit.

use crate::model::cluster::agent::Agent;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::{AgentId, Role};
use crate::model::table::Table;
use crate::model::tasks::resource_sum::ResourceSum;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::Task;
use imbl::OrdSet;
use std::collections::BTreeMap;

/// The consumption of all roles, as an index over agents and tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::state) struct Consumption {
    /// By role without a parent. No sum is zero.
    by_role: Table<Role, ResourceSum>,
    /// What is reserved on each agent that counts. Agents without reservations have no entry.
    reserved: Table<AgentId, BTreeMap<Role, Scalars>>,
    /// The agents that do not count.
    lost: OrdSet<AgentId>,
}

impl Consumption {
    pub(in crate::state) fn of(&self, role: &Role) -> Scalars {
        self.by_role.get(role).map_or_else(Scalars::default, ResourceSum::amounts)
    }

    pub(in crate::state) fn add_task(&mut self, task: &Task) {
        if !self.lost.contains(&task.agent) {
            self.change(task.role(), |sum| sum.add(&unreserved_part(&task.allocation.scalars)));
        }
    }

    pub(in crate::state) fn remove_task(&mut self, task: &Task) {
        if !self.lost.contains(&task.agent) {
            self.change(task.role(), |sum| sum.subtract(&unreserved_part(&task.allocation.scalars)));
        }
    }

    /// Must be called when the reachability, the resources or the reservations of an agent have changed, and when it was
    /// removed.
    pub(in crate::state) fn update_agent<'a>(
        &mut self,
        id: &AgentId,
        agent: Option<&Agent>,
        tasks: impl Iterator<Item = &'a Task>,
    ) {
        let is_lost = agent.is_some_and(|agent| !agent.tasks_count_as_running());
        let reserved = agent.filter(|_| !is_lost).map(reserved_on).unwrap_or_default();
        let has_same_reservations = match self.reserved.get(id) {
            Some(before) => *before == reserved,
            None => reserved.is_empty(),
        };
        if !has_same_reservations {
            for (role, part) in self.reserved.remove(id).iter().flat_map(|before| before.iter()) {
                self.change(role.as_str(), |sum| sum.subtract(part));
            }
            for (role, part) in &reserved {
                self.change(role.as_str(), |sum| sum.add(part));
            }
            if !reserved.is_empty() {
                self.reserved.insert(id.clone(), reserved);
            }
        }
        if is_lost == self.lost.contains(id) {
            return;
        }
        for task in tasks {
            let part = unreserved_part(&task.allocation.scalars);
            self.change(task.role(), |sum| if is_lost { sum.subtract(&part) } else { sum.add(&part) });
        }
        match is_lost {
            true => _ = self.lost.insert(id.clone()),
            false => _ = self.lost.remove(id),
        }
    }

    fn change(&mut self, role: &str, change: impl FnOnce(&mut ResourceSum)) {
        let role = role.split('/').next().unwrap_or_default();
        let sum = match self.by_role.get_known_mut(role) {
            Some(sum) => sum,
            None => self.by_role.get_or_insert_with(Role::new(role), ResourceSum::default),
        };
        change(sum);
        if sum.is_zero() {
            self.by_role.remove(role);
        }
    }
}

/// The reserved resources of an agent by role without a parent.
fn reserved_on(agent: &Agent) -> BTreeMap<Role, Scalars> {
    let mut reserved: BTreeMap<Role, Scalars> = BTreeMap::new();
    for (pool, part) in &agent.pools().scalars {
        if !pool.is_unreserved() && !part.is_zero() {
            let sum = reserved.entry(pool.role().top_level()).or_default();
            *sum = Scalars::sum([&*sum, part]);
        }
    }
    reserved
}
