//! Permanently removed nodes. Their certificates would be valid for years, so the masters reject them by this list.

use crate::model::cluster::assignment::GENERATIONS_LOST;
use crate::model::cluster::feature::Feature;
use crate::model::ids::AgentId;
use crate::model::time::{Millis, Timestamp};
use crate::state::ClusterState;
use crate::state::index::{ByTime, take_first};
use itertools::Itertools;
use std::sync::Arc;

/// How long a removed node is on the list: longer than any certificate is valid.
pub const REMOVED_KEPT: Millis = Millis::from_secs(6 * 365 * 24 * 3600);

/// By how much the [first generation](ClusterState::first_generation) of a recovered cluster increases with each millisecond.
/// So two recoveries from the same backup do not lead to the same generations.
const GENERATIONS_PER_MS: u64 = 1 << 20;

/// The latest time that counts for this, in the year 2109. Generations must not overflow, whatever the clock says.
const RECOVERED_AT_MAX: u64 = 1 << 42;

/// For how long after a recovery the masters adopt instances. A node can report any, and would get their traffic.
const ADOPTION_PERIOD: Millis = Millis::from_secs(600);

impl ClusterState {
    /// Whether the masters adopt the instances of an agent that connects now.
    pub fn adopts_from(&self, agent: &AgentId, now: Timestamp) -> bool {
        let recovered_at = Timestamp((self.first_generation / GENERATIONS_PER_MS).cast_signed());
        self.copies.unlisted.contains_key(agent) && now.since(recovered_at) < ADOPTION_PERIOD
    }

    /// Whether the certificate with this node id was revoked, because the node was removed.
    pub fn is_revoked(&self, id: &str) -> bool {
        self.removed.contains_key(id)
    }

    pub(in crate::state) fn revoke_node(&mut self, id: &str, at: Timestamp) {
        self.rotation.pins.remove(id);
        self.joined.remove(id);
        let kept = self.expired_kept();
        while self.removed.len() >= kept
            && let Some(expired) = take_first(&mut self.index.removed, |removed_at| at.since(removed_at) >= REMOVED_KEPT)
        {
            self.removed.remove(&expired);
            self.rotation.pins.remove(&expired);
        }
        if let Some(before) = self.removed.insert(id.to_owned(), at) {
            self.index.removed.remove(&(*before, id.to_owned()));
        }
        self.index.removed.insert((at, id.to_owned()));
    }

    /// Revokes the lost masters and removes all join tokens, because some may have been used since the backup. Before version 4
    /// the tokens stay.
    ///
    /// Agents may have received assignments that were lost. Increasing the generations makes them accept the next ones, keep
    /// the volumes that the masters have lost, and ignore lost masters that are started again. This includes agents that were
    /// admitted after the backup: the masters do not know them, and admit them as new ones.
    pub(in crate::state) fn recover_cluster(&mut self, lost: &[String], at: Timestamp) {
        for id in lost {
            self.revoke_node(id, at);
        }
        self.forget_transfers();
        self.forbid_all_returns();
        // The lost masters may have replaced or promoted each round. The listings of the nodes show what is left.
        self.standbys.clear();
        self.note_restore_of_masters();
        self.forget_present_pins();
        self.app_range.iter_mut().for_each(|range| Arc::make_mut(range).record_recovery());
        if self.has(Feature::TokenUpkeep) {
            self.tokens.clear();
            self.index.tokens = ByTime::default();
        }
        if self.has(Feature::FirstGeneration) {
            let by_time = u64::try_from(at.0).unwrap_or_default().min(RECOVERED_AT_MAX) * GENERATIONS_PER_MS;
            self.first_generation = self.first_generation.saturating_add(GENERATIONS_LOST).max(by_time);
        }
        let agents: Vec<AgentId> = self.agents.keys().cloned().collect_vec();
        let awaits_listings = self.has(Feature::VolumeCopies);
        for id in agents {
            self.await_listing(&id, false);
            let agent = self.agents.get_mut(&id).expect("it was just found");
            // It was announced before the backup. Instances with volumes wait for this agent, and would be down for all of it.
            if awaits_listings {
                agent.absence = Millis(0);
            }
            agent.generation = agent.generation.saturating_add(GENERATIONS_LOST).max(self.first_generation);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::test_agent;
    use crate::model::cluster::join_token::{JoinToken, NodeRole};
    use crate::state::ClusterVersion;
    use crate::state::Command;

    fn revoke(state: &mut ClusterState, id: &str, at: i64) {
        state.apply(&Command::RevokeNode { id: id.to_owned(), master: None, at: Timestamp(at) }).result.unwrap();
    }

    #[test]
    fn a_removed_node_stays_on_the_list_while_its_certificate_may_be_valid() {
        let mut state = ClusterState { version: ClusterVersion(3), ..ClusterState::default() };
        let kept = i64::try_from(REMOVED_KEPT.0).unwrap();
        for (id, at) in [("7", 0), ("8", kept - 1)] {
            revoke(&mut state, id, at);
        }
        assert!(state.is_revoked("7") && state.is_revoked("8") && !state.is_revoked("9"));
        revoke(&mut state, "9", kept);
        assert!(!state.is_revoked("7") && state.is_revoked("8") && state.is_revoked("9"));
    }

    #[test]
    fn a_recovered_cluster_rejects_older_join_tokens() {
        let token = JoinToken { role: NodeRole::Agent, expires_at: Timestamp(10), uses_left: 1, creators: Vec::new() };
        for version in [3, 4] {
            let mut state = ClusterState { version: ClusterVersion(version), ..ClusterState::default() };
            for command in [
                Command::PutJoinToken { hash: "a".into(), token: token.clone(), at: Timestamp(1) },
                Command::RecoverCluster { lost: vec!["7".into()], at: Timestamp(2) },
            ] {
                state.apply(&command).result.unwrap();
            }
            let is_valid = state.check_join_token("a", NodeRole::Agent, Timestamp(3)).is_ok();
            assert_eq!(is_valid, version == 3, "masters of the previous release keep it, and all must have the same state");
            let mut rebuilt = state.clone();
            rebuilt.rebuild_indexes();
            assert!(rebuilt == state && state.is_revoked("7"));
        }
    }

    #[test]
    fn an_agent_accepts_recovered_masters_even_if_the_backup_does_not_have_it() {
        let admit = |state: &mut ClusterState, id: &str| {
            let admit = Command::AdmitAgent { info: Box::new(test_agent(id)), at: Timestamp(1) };
            state.apply(&admit).result.unwrap();
            state.agents[&AgentId::new(id)].generation
        };
        let recover = |mut state: ClusterState, at: i64| {
            state.apply(&Command::RecoverCluster { lost: vec![], at: Timestamp(at) }).result.unwrap();
            state
        };
        let mut backup = ClusterState::at_newest_version();
        assert_eq!(admit(&mut backup, "known"), 0);
        // The newest generation in a ledger. With such a distance from it, the agent keeps its volumes.
        let mut before = 1000;
        for at in [1_704_103_200_000, 1_704_103_260_000, i64::MAX] {
            let mut state = recover(backup.clone(), at);
            for id in ["known", "new"] {
                assert!(admit(&mut state, id) >= before + GENERATIONS_LOST, "{id} at {at}");
            }
            before = state.first_generation + 1000;
        }
        assert!(before < u64::MAX / 2, "there is room for further ones");
    }

    #[test]
    fn a_state_without_removed_nodes_is_written_in_the_older_format() {
        let written = serde_json::to_value(ClusterState::default()).unwrap();
        assert!(written.get("removed").is_none(), "{written}");
        let before = ClusterState { version: ClusterVersion(2), ..ClusterState::default() };
        assert!(!before.supports(&Command::RevokeNode { id: "7".into(), master: None, at: Timestamp(0) }));
    }
}
