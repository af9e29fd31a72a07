//! When the next offers are made and rescinded, and where this continues.

use crate::leader::queue::QueuePosition;
use crate::model::frameworks::quota::Limit;
use crate::model::ids::{AgentId, Role};
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The agents whose free resources are offered in the next round.
#[derive(Debug, Clone, Default)]
pub(super) struct Rounds {
    pub(super) agents: BTreeSet<AgentId>,
    /// Whether these are all agents, because a framework has subscribed or wants offers again.
    pub(super) has_all_agents: bool,
    /// When the next round may start.
    pub(super) next_at: Duration,
    /// The first agent that the last round has not examined, if it has stopped early.
    pub(super) next_agent: Option<AgentId>,
    /// The roles whose offers were cut or not made because of quotas, with what they could use after the round.
    pub(super) withheld: BTreeMap<Role, Limit>,
    /// Agents with an offer that was declined without a filter since the last round, and since when they have been offered.
    /// Their next offers count as that old. Otherwise frameworks that take turns could keep them from apps and jobs for ever.
    pub(super) offered_since: BTreeMap<AgentId, Duration>,
}

impl Rounds {
    pub(super) fn add(&mut self, agent: &AgentId) {
        self.agents.insert(agent.clone());
    }

    pub(super) fn add_all(&mut self) {
        self.has_all_agents = true;
    }

    pub(super) fn is_needed(&self) -> bool {
        self.has_all_agents || !self.agents.is_empty()
    }

    pub(super) fn take_agents(&mut self, state: &ClusterState) -> Vec<AgentId> {
        let agents = std::mem::take(&mut self.agents);
        let mut agents: Vec<AgentId> = match std::mem::take(&mut self.has_all_agents) {
            true => {
                self.offered_since.retain(|agent, _| state.agents.contains_key(agent));
                state.agents.keys().cloned().collect_vec()
            }
            false => agents.into_iter().collect_vec(),
        };
        if let Some(next) = self.next_agent.take() {
            let first = agents.partition_point(|agent| *agent < next);
            agents.rotate_left(first);
        }
        agents
    }
}

/// The search for offers to rescind for the launch queue.
#[derive(Debug, Clone, Default)]
pub(super) struct Rescinds {
    /// When the next search may start.
    pub(super) pause_end: Duration,
    /// When to search again even if nothing has changed.
    pub(super) next_at: Option<Duration>,
    /// The first queued launch that the last search has not examined, if it has stopped early.
    pub(super) next_launch: Option<(Role, QueuePosition)>,
    /// When the first offer can be rescinded that a framework may still keep.
    pub(super) held_until: Option<Duration>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_continues_where_the_last_one_has_stopped() {
        let [a, b, c] = ["a", "b", "c"].map(AgentId::new);
        let mut rounds = Rounds { next_agent: Some(b.clone()), ..Rounds::default() };
        [&c, &a, &b].into_iter().for_each(|agent| rounds.add(agent));
        assert_eq!(rounds.take_agents(&ClusterState::default()), [b, c, a]);
        assert!(!rounds.is_needed());
    }
}
