//! Keeps the [holds](super::holds) of apps up to date, and computes only those of apps that have changed.
//! [`capacities`](super::capacities) subtracts them from what is free for other apps, jobs and offers.

use super::Scheduler;
use super::changes::ChangedApp;
use super::holds::holds_of;
use crate::model::ids::AgentId;
use crate::state::ClusterState;
use itertools::Itertools;

impl Scheduler {
    /// Updates the holds of the changed apps. Returns the agents on which a task may fit now that did not fit before.
    pub(super) fn hold_room(&mut self, state: &ClusterState, apps: &[ChangedApp<'_>]) -> Vec<AgentId> {
        let mut freed = Vec::new();
        for (id, record) in apps {
            let holds = record.map(|record| holds_of(state, &record.app)).unwrap_or_default();
            let before = match holds.is_empty() {
                true => self.held_on.remove(id),
                false => self.held_on.insert(id.clone(), holds.keys().cloned().collect_vec()),
            };
            let mut set = |agent: &AgentId, hold| {
                if self.capacities.set_hold(agent, id, hold) {
                    freed.push(agent.clone());
                }
            };
            for agent in before.as_deref().into_iter().flatten().filter(|agent| !holds.contains_key(*agent)) {
                set(agent, None);
            }
            for (agent, hold) in holds {
                set(&agent, Some(hold));
            }
        }
        freed
    }
}
