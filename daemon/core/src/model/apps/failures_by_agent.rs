//! Remembers on which agents the tasks of an app or a job have failed recently. The next ones preferably run on other agents,
//! because the node may be the cause.

use crate::model::apps::app::Failures;
use crate::model::ids::AgentId;
use crate::model::sparse::{Sparse, unset};
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Recent failures by agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FailuresByAgent(Sparse<BTreeMap<AgentId, Failures>>);

unset!(BTreeMap<AgentId, Failures>);

impl FailuresByAgent {
    /// How long a failure counts, in addition to the longest delay before the next attempt.
    const KEPT: Millis = Millis::from_secs(300);

    /// Maximum number of agents. If tasks fail on more agents, these are not the cause. `apply` depends on this number.
    pub(crate) const AGENTS_MAX: usize = 32;

    /// Whether there are no failures.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a failure. `wait`: the longest delay before the next attempt.
    pub fn record(&mut self, agent: &AgentId, at: Timestamp, wait: Millis) {
        self.0.retain(|_, failures| is_recent(failures, at, wait));
        let before = self.0.get(agent).map_or(0, |failures| failures.count);
        self.0.insert(agent.clone(), Failures { count: before.saturating_add(1), last_at: at });
        if self.0.len() > Self::AGENTS_MAX
            && let Some(oldest) = self.0.iter().min_by_key(|(_, failures)| failures.last_at).map(|(agent, _)| agent.clone())
        {
            self.0.remove(&oldest);
        }
    }

    /// The failures that still count at `now`.
    pub fn recent(&self, now: Timestamp, wait: Millis) -> BTreeMap<AgentId, Failures> {
        self.recent_by(|at| at, now, wait)
    }

    /// The same if `convert` gives their times by the present clock.
    pub fn recent_by(
        &self,
        convert: impl Fn(Timestamp) -> Timestamp,
        now: Timestamp,
        wait: Millis,
    ) -> BTreeMap<AgentId, Failures> {
        let recent = self.0.iter().filter(|(_, it)| is_recent(&Failures { last_at: convert(it.last_at), ..**it }, now, wait));
        recent.map(|(agent, failures)| (agent.clone(), *failures)).collect()
    }
}

fn is_recent(failures: &Failures, now: Timestamp, wait: Millis) -> bool {
    !clock_was_set_back(failures.last_at, now)
        && now.since(failures.last_at) <= Millis(FailuresByAgent::KEPT.0.saturating_add(wait.0))
}
