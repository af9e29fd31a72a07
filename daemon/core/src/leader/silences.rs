//! Finds lost nodes before `agent_timeout`, which has to be long enough for agents to find a new leader.
//!
//! An agent that was connected to this leader needs no such time. Its session reports a late heartbeat, and the agent is lost if it
//! then sends nothing:
//!
//! ```text
//! last heartbeat            it is late              lost
//!       ├───────── 4.5 s ─────────┼───── CONFIRMATION ─┤
//!       ├─────────────────── timeout ──────────────────┤
//! ```
//! The node of a leader that was lost is silent since that leader's last message.
//!
//! A leader that is paused or overloaded does not read what agents send, so the confirmation starts again whenever the scheduler is
//! late. In every case that is not decided here, `agent_timeout` still applies. So it does after a closed connection: only a running
//! kernel closes one, so the tasks probably run too.

use crate::model::cluster::ability::Ability;
use crate::model::ids::AgentId;
use crate::model::time::Millis;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the leader must have run without a delay, and without a message of the silent agent.
const CONFIRMATION: Duration = Duration::from_millis(2500);

/// Longest time between two decisions while an agent is silent. After twice this time the scheduler is late.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// With more silent agents than this, or than half of all, the leader is probably overloaded or its own network has failed. To replace
/// their tasks would only add load.
const SILENT_MAX: usize = 64;

/// The agents that may be lost.
#[derive(Debug, Clone, Default)]
pub(super) struct Silences {
    /// `None`: only `agent_timeout` applies.
    pub(super) timeout: Option<Millis>,
    agents: BTreeMap<AgentId, Silence>,
    checked_at: Duration,
    /// No agent is lost before this time.
    suspended_until: Duration,
}

#[derive(Debug, Clone)]
struct Silence {
    /// When it was reported.
    since: Duration,
    /// The part of the timeout that had passed before this master was the leader.
    passed: Duration,
    /// When the agent is lost at the earliest.
    lost_at: Duration,
}

impl Silences {
    pub(super) fn add(&mut self, agent: AgentId, since: Duration, passed: Duration) {
        if self.timeout.is_none() {
            return;
        }
        if self.agents.is_empty() {
            self.checked_at = since;
        }
        // A session repeats its report with each ping. That must not start the confirmation again.
        self.agents.entry(agent).or_insert(Silence { since, passed, lost_at: since + CONFIRMATION });
    }

    /// Removes and returns the agents that are lost. `reachable`: the number of agents whose tasks count as running.
    pub(super) fn take_lost(
        &mut self,
        state: &ClusterState,
        last_contact: &dyn Fn(&AgentId) -> Duration,
        reachable: usize,
        agent_timeout: Millis,
        now: Duration,
    ) -> Vec<AgentId> {
        let Some(timeout) = self.timeout else { return Vec::new() };
        let is_late = now > std::mem::replace(&mut self.checked_at, now) + CHECK_INTERVAL * 2;
        let earliest = self.suspended_until.max(if is_late { now + CONFIRMATION } else { Duration::ZERO });
        self.agents.retain(|id, Silence { since, passed, lost_at }| {
            let contact = last_contact(id);
            *lost_at = earliest.max(*lost_at).max(contact + timeout.to_duration().saturating_sub(*passed));
            contact <= *since
                && state.agents.get(id).is_some_and(|agent| agent.is_up() && agent.info.can(Ability::SteadyHeartbeats))
        });
        if self.agents.len() > SILENT_MAX.min(reachable / 2) {
            self.suspended_until = now + agent_timeout.to_duration();
            self.agents.clear();
        }
        self.agents.extract_if(.., |_, silence| silence.lost_at <= now).map(|(id, _)| id).collect_vec()
    }

    /// When to call [`Silences::take_lost`] again.
    pub(super) fn next_check(&self) -> Option<Duration> {
        let lost_at = self.agents.values().map(|silence| silence.lost_at).min()?;
        Some(lost_at.min(self.checked_at + CHECK_INTERVAL))
    }
}
