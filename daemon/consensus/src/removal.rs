//! Notices that this master was removed from the cluster.

use std::path::{Path, PathBuf};

use openraft::RaftMetrics;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::files::{self, LogIdentity, StoreError};
use crate::network::Network;
use crate::tasks;
use crate::types::{MasterNode, Raft, StoredMembership};

/// Notices that this master was removed: it was a voter once, and is not in the membership any more. Having been a voter is persisted in
/// `marker`, because a new master also sees memberships without itself while it catches up.
pub(crate) async fn watch(raft: Raft, network: Network, marker: VoterMarker, stop: CancellationToken) {
    if !marker.is_set() {
        let is_voter = async { raft.metrics().wait_for(is_committed_voter).await.is_ok() };
        if stop.run_until_cancelled(is_voter).await != Some(true) {
            return;
        }
        // Without the marker, this master learns of a later removal only from the other masters.
        match tasks::blocking(move || marker.set()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot persist that this master is a voter, ignoring")
            }
            Err(error) => tracing::warn!(%error, "cannot persist that this master is a voter, ignoring"),
        }
    }
    // Unlike the other metrics, these do not change with each entry.
    let mut metrics = raft.server_metrics();
    let is_removed = async { metrics.wait_for(|known| !may_be_member(known.id, &known.membership_config)).await.is_ok() };
    if stop.run_until_cancelled(is_removed).await == Some(true) {
        network.set_removed();
    }
}

fn is_committed_voter(known: &RaftMetrics<u64, MasterNode>) -> bool {
    let membership = &known.membership_config;
    *membership.log_id() <= known.last_applied && membership.voter_ids().any(|id| id == known.id)
}

/// Whether this master is in the membership, or none was read yet: openraft reports an empty one until it has read the log.
///
/// The membership may be uncommitted. A removed master gets no more messages, so it would never learn that its removal was committed. The
/// first step of the change was committed before.
fn may_be_member(local: u64, membership: &StoredMembership) -> bool {
    membership.log_id().is_none() || membership.nodes().any(|(id, _)| *id == local)
}

/// The file that records that this master was a voter.
#[derive(Debug, Clone)]
pub(crate) struct VoterMarker {
    path: PathBuf,
    identity: LogIdentity,
}

impl VoterMarker {
    pub(crate) fn new(dir: &Path, identity: LogIdentity) -> Self {
        Self { path: dir.join("joined"), identity }
    }

    fn is_set(&self) -> bool {
        self.path.exists()
    }

    fn set(&self) -> Result<(), StoreError> {
        files::write_with_checksum(&self.path, "joined mark", self.identity, b"")
    }
}

/// Starts the task that handles the removal of this master: it starts no more elections, and logs what the operator has to do.
pub(crate) fn retire(raft: Raft, mut removed: watch::Receiver<bool>, tracker: &TaskTracker, stop: CancellationToken) {
    tasks::spawn_in(tracker, async move {
        tokio::select! {
            changed = removed.wait_for(|removed| *removed) => if changed.is_ok() {
                raft.runtime_config().elect(false);
                tracing::warn!(
                    "this master is not a member of its cluster any more: stop droverd here and remove its master \
                     directory; to bring the machine back, let it join with a new token"
                );
            },
            () = stop.cancelled() => {}
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;
    use openraft::{LeaderId, Membership};
    use std::collections::BTreeMap;

    #[test]
    fn an_empty_membership_does_not_mean_that_a_master_was_removed() {
        assert!(may_be_member(7, &StoredMembership::default()), "at the start no membership was read yet");
        let membership = |ids: &[u64]| {
            let nodes = ids.iter().map(|id| (*id, MasterNode::default())).collect::<BTreeMap<_, _>>();
            let membership = Membership::new(vec![ids.iter().copied().collect()], nodes);
            StoredMembership::new(Some(LogId::new(LeaderId::new(1, 1), 5)), membership)
        };
        assert!(may_be_member(7, &membership(&[1, 7])));
        assert!(!may_be_member(7, &membership(&[1])));
    }
}
