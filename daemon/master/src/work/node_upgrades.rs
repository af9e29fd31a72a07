//! Carries out the upgrade of nodes while this master leads: sends the orders, passes the replies and the status of the masters to
//! [`upgrades::decide`], and proposes the result. Every order can be repeated.

use crate::agents::Agents;
use crate::agents::query::NoReply;
use crate::clock;
use crate::work::proposals::propose_once;
use drover_api::agent::{NodeQuery, NodeReply};
use drover_consensus::{Consensus, Member, MemberRole};
use drover_core::leader::upgrades::{self, Observations, Voter};
use drover_core::model::cluster::node_upgrade::{Upgrade, UpgradeOrder};
use drover_core::model::ids::AgentId;
use drover_core::model::time::Millis;
use futures_util::future::join_all;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// Pause between two decisions. No event says that a master has caught up, and an agent only replies to its order.
const INTERVAL: Duration = Duration::from_millis(500);

/// A master that lacks at most this many entries has caught up. In a busy cluster, some are always in flight.
const LAG_MAX: u64 = 64;

/// The revision of an upgrade, and what its nodes wait for at that revision.
type Waits = (u64, BTreeMap<AgentId, String>);

/// The upgrades of this master.
pub(crate) struct NodeUpgrades {
    consensus: Consensus,
    agents: Arc<Agents>,
    election_timeout: Duration,
    waits: Mutex<Waits>,
}

impl NodeUpgrades {
    pub(crate) fn new(consensus: Consensus, agents: Arc<Agents>, election_timeout: Duration) -> Self {
        Self { consensus, agents, election_timeout, waits: Mutex::default() }
    }

    /// The masters with a vote. Only the leader knows their status.
    pub(crate) fn voters(&self) -> Vec<Voter> {
        let voter = |member: Member| {
            let is_leader = member.role == MemberRole::Leader;
            let responds = member.reason.is_none()
                && member.seen_ago_ms.is_some_and(|ms| Duration::from_millis(ms) < self.election_timeout);
            let is_current = is_leader || responds && member.lag.is_some_and(|lag| lag <= LAG_MAX);
            Voter { name: member.name, is_leader, is_current }
        };
        self.consensus.members().into_iter().filter(|member| member.role != MemberRole::Learner).map(voter).collect_vec()
    }

    /// What the nodes of an upgrade wait for, as of the last decision.
    pub(crate) fn waits(&self, upgrade: &Upgrade) -> BTreeMap<AgentId, String> {
        let waits = self.lock();
        if upgrade.is_in_progress() && waits.0 == upgrade.revision { waits.1.clone() } else { BTreeMap::new() }
    }

    /// Returns when no upgrade is in progress.
    pub(crate) async fn carry_out(&self, leading_since: Instant) {
        *self.lock() = Waits::default();
        while let Some(upgrade) = self.consensus.read(|state| state.upgrade.clone()).filter(|upgrade| upgrade.is_in_progress())
        {
            self.step(&upgrade, leading_since).await;
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn step(&self, upgrade: &Arc<Upgrade>, leading_since: Instant) {
        let orders: Vec<(AgentId, UpgradeOrder)> = upgrade.orders().map(|(agent, order)| (agent.clone(), order)).collect_vec();
        let mut replies = Vec::new();
        for (agent, order) in orders {
            replies.push(async move {
                let report = match self.agents.query_in_turn(&agent, NodeQuery::Upgrade { order }).await {
                    Ok(NodeReply::Upgrade { report }) => Ok(report),
                    Ok(_) => Err(NoReply::Malformed.to_string()),
                    Err(error) => Err(error.to_string()),
                };
                (agent, report)
            });
        }
        let reports = join_all(replies).await.into_iter().collect::<BTreeMap<_, _>>();
        let leading_for = Millis::from_secs(leading_since.elapsed().as_secs());
        let (_, state) = self.consensus.copy();
        // The replies belong to the orders of this record.
        if state.upgrade.as_ref() != Some(upgrade) {
            return;
        }
        let decision = upgrades::decide(&state, &Observations { voters: self.voters(), reports, leading_for }, clock::now());
        *self.lock() = (upgrade.revision, decision.waits);
        drop(state);
        if !decision.commands.is_empty() {
            propose_once(&self.consensus, decision.commands).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waits> {
        self.waits.lock().expect("nothing panics while it holds this")
    }
}
