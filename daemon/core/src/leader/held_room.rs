//! Keeps the [holds](super::holds) of apps up to date, and computes only those of the examined apps.
//! [`capacities`](super::capacities) subtracts them from what is free for other apps, jobs and offers.

use super::Scheduler;
use super::holds::holds_of;
use crate::model::ids::{AgentId, AppId};
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;

impl Scheduler {
    /// Updates the holds of these apps. Returns the agents on which a task may fit now that did not fit before.
    pub(super) fn hold_room(&mut self, state: &ClusterState, apps: &BTreeSet<AppId>) -> Vec<AgentId> {
        let mut freed = Vec::new();
        for id in apps {
            let holds = state.apps.get(id).map(|record| holds_of(state, &record.app)).unwrap_or_default();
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
