//! Completes changes of the membership. The leader does this by itself:
//!
//! ```text
//! learner ──reachable, has caught up, majority of the new voters reachable──► voter
//! joint membership ──► final membership
//! listed as removed, and still a member ──► no member
//! ```
//!
//! So a change is completed even if its caller timed out, or if a leader failed between the two steps of the change.

use std::collections::BTreeSet;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;

use crate::handle::Consensus;
use crate::membership::{MembershipError, membership_error};
use crate::types::Metrics;

/// Runs until consensus stops.
pub(crate) async fn run(consensus: Consensus) {
    tokio::select! {
        () = watch(&consensus) => {}
        () = consensus.inner.stop.cancelled() => {}
    }
}

async fn watch(consensus: &Consensus) {
    let metrics = consensus.inner.raft.metrics();
    loop {
        // To wait for a change of the metrics would wake this task several times for each entry.
        let due =
            Some(metrics.borrow_watched()).filter(|known| consensus.is_change_due(known)).map(|known| known.last_log_index);
        tokio::time::sleep(consensus.inner.settings.heartbeat_interval).await;
        let Some(log_end) = due else { continue };
        if let Err(error) = consensus.change_exclusively(consensus.complete_membership(log_end)).await {
            tracing::debug!(%error, "the membership cannot be changed yet");
        }
    }
}

impl Consensus {
    fn is_change_due(&self, known: &Metrics) -> bool {
        let membership = known.membership_config.membership();
        let leads = known.state.is_leader();
        let is_joint = || membership.get_joint_config().len() > 1;
        leads && (is_joint() || membership.non_write_voter_ids().next().is_some() || self.partly_removed(known).is_some())
    }

    /// A member that the replicated state lists as removed: its removal was not completed.
    fn partly_removed(&self, known: &Metrics) -> Option<String> {
        self.read(|state| {
            let mut members = known.membership_config.nodes();
            members.find(|(id, _)| state.is_revoked(&id.to_string())).map(|(_, node)| node.name.clone())
        })
    }

    /// Completes an unfinished change, or makes voters of the learners that are reachable and have the log up to `log_end`. That was the end of
    /// the log one heartbeat interval ago, so a new voter is fast enough not to delay commits.
    async fn complete_membership(&self, log_end: Option<u64>) -> Result<(), MembershipError> {
        let raft = &self.inner.raft;
        let known = raft.metrics().borrow_watched().clone();
        if !self.is_change_due(&known) {
            return Ok(());
        }
        let membership = known.membership_config.membership();
        if membership.get_joint_config().len() > 1 {
            tracing::info!("completing an unfinished change of the membership");
            // Adds no voter. openraft continues with the newer of the two memberships, and removes the masters that are not in it.
            let change = ChangeMembers::AddVoterIds(BTreeSet::new());
            return raft.change_membership(change, false).await.map(drop).map_err(membership_error);
        }
        if let Some(name) = self.partly_removed(&known) {
            // The command that revoked its certificate has the name of who requested it.
            return self.remove(&name, None).await;
        }
        let matched = |id: &u64| known.replication.as_ref().and_then(|all| all.get(id).copied().flatten());
        let has_caught_up = |id: &u64| matched(id).is_some_and(|matched| Some(matched.index) >= log_end);
        let ready: BTreeSet<u64> =
            membership.non_write_voter_ids().filter(|id| self.is_reachable(*id) && has_caught_up(id)).collect();
        if ready.is_empty() {
            return Ok(());
        }
        self.check_majority(&membership.voter_ids().chain(ready.iter().copied()).collect())?;
        raft.change_membership(ChangeMembers::AddVoterIds(ready.clone()), true).await.map_err(membership_error)?;
        for id in ready {
            let name = membership.get_node(&id).map_or("", |node| &node.name);
            tracing::info!(master = name, id, "a new master has its vote");
        }
        Ok(())
    }
}
