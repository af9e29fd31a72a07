//! Measures for how long this leader has known that agents are not up, and proposes the [failovers](crate::decide::failovers) that are due.

use crate::decide::failovers;
use crate::model::ids::AgentId;
use crate::model::time::{Now, Timestamp};
use crate::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// For each agent that is not up, since when that is recorded, and when this leader has first seen that record, by its monotonic clock.
#[derive(Debug, Clone, Default)]
pub(super) struct Losses(BTreeMap<AgentId, (Timestamp, Duration)>);

impl Losses {
    /// `now` must be later than the moment at which `state` was read.
    pub(super) fn update(&mut self, state: &ClusterState, changed: &BTreeSet<AgentId>, now: Duration) {
        for id in changed {
            match state.agents.get(id).and_then(|agent| agent.reachability.since()) {
                None => _ = self.0.remove(id),
                Some(since) if self.0.get(id).is_some_and(|(known, _)| *known == since) => {}
                Some(since) => _ = self.0.insert(id.clone(), (since, now)),
            }
        }
    }

    /// The failovers that are due. A leader decides at least once a second, so it needs no timer for them. After a pause of the leader,
    /// which ends at `leading_since`, agents get the whole time again to reconnect.
    pub(super) fn fail_over(&self, state: &ClusterState, leading_since: Duration, now: Now) -> Vec<Command> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let planned = state.standbys.values().filter_map(|standby| failovers::plan(state, &standby.id));
        let due = planned.filter(|failover| {
            let seen = self.0.get(&failover.agent.info.id).filter(|(since, _)| *since == failover.lost_since);
            seen.is_some_and(|(_, at)| now.monotonic >= leading_since.max(*at) + failover.wait.to_duration())
        });
        due.filter_map(|failover| failover.command(now.time)).collect()
    }
}
