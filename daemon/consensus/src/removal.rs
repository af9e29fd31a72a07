//! Notices that this master was removed from the cluster.

use std::path::{Path, PathBuf};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::files::{self, LogIdentity, StoreError};
use crate::network::Network;
use crate::state_machine::Raft;
use crate::view::View;

/// Notices that this master was removed: it was a voter once, and is not in the membership any more. Having been a voter is persisted in
/// `marker`, because a new master also sees memberships without itself while it catches up.
pub(crate) async fn watch(mut view: watch::Receiver<View>, network: Network, marker: VoterMarker, stop: CancellationToken) {
    let local = marker.identity.node;
    if !marker.is_set() {
        let is_voter =
            async { view.wait_for(|known| known.committed_membership.voter_ids().any(|id| id == local)).await.is_ok() };
        if stop.run_until_cancelled(is_voter).await != Some(true) {
            return;
        }
        // Without the marker, this master learns of a later removal only from the other masters.
        match tokio::task::spawn_blocking(move || marker.set()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot persist that this master is a voter, ignoring")
            }
            Err(error) => tracing::warn!(%error, "cannot persist that this master is a voter, ignoring"),
        }
    }
    // A master that does not learn that its removal was committed asks for votes, and is told then.
    let is_removed = async { view.wait_for(|known| is_removed(local, known)).await.is_ok() };
    if stop.run_until_cancelled(is_removed).await == Some(true) {
        network.set_removed();
    }
}

fn is_removed(local: u64, known: &View) -> bool {
    known.membership.log_id().is_some() && !known.may_have(local)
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
    tracker.spawn(async move {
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
    use crate::types::{LogId, StoredMembership};
    use openraft::Membership;
    use openraft::impls::leader_id_adv::LeaderId;
    use std::sync::Arc;

    #[test]
    fn a_master_is_removed_when_a_membership_without_it_is_committed() {
        assert!(!is_removed(7, &View::default()), "at the start no membership was read yet");
        let membership = |ids: &[u64]| {
            let membership = Membership::new_with_defaults(vec![ids.iter().copied().collect()], []);
            Arc::new(StoredMembership::new(Some(LogId::new(LeaderId { term: 1, node_id: 1 }, 5)), membership))
        };
        for (newest, committed, expected) in [(&[1, 7][..], &[1][..], false), (&[1], &[1, 7], false), (&[1], &[1], true)] {
            let view = View { membership: membership(newest), committed_membership: membership(committed), ..View::default() };
            assert_eq!(is_removed(7, &view), expected, "{newest:?} after {committed:?}");
        }
    }
}
