//! Notices when the state of a master that has started is at least as new as any that it had before.
//!
//! A master starts with its last snapshot, which may be months old, or empty. Its own disk cannot say how much of the log it had applied:
//! the committed index is not persisted, and a power cut can take entries that were applied. So it waits for the word of a leader.
//!
//! Invariant: a master that has started shows nothing of its state until it has caught up. Until then it checks no token and
//! deletes no closure, and it serves other nodes nothing but Raft and the address of the leader. Only the response of a leader
//! proves that something does not exist.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::state_machine::Raft;

/// How long [`CatchUp::wait`] waits. That is enough for an election.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether this master has caught up since its start. It never falls back.
pub(crate) struct CatchUp(watch::Receiver<bool>);

impl CatchUp {
    /// Starts the task that watches for it. `applied`: the index of the last applied entry.
    pub(crate) fn watch(raft: &Raft, applied: watch::Receiver<u64>, tracker: &TaskTracker, stop: CancellationToken) -> Self {
        let (sender, receiver) = watch::channel(false);
        let caught_up = stop.run_until_cancelled_owned(caught_up(raft.clone(), applied));
        tracker.spawn(async move {
            if let Some(index) = caught_up.await.flatten() {
                tracing::info!(entry = index, "this master has caught up with the cluster");
                sender.send_replace(true);
            }
        });
        Self(receiver)
    }

    pub(crate) fn is_done(&self) -> bool {
        *self.0.borrow()
    }

    /// Returns when it is done, or after a few seconds.
    pub(crate) async fn wait(&self) {
        // The caller checks the result.
        tokio::time::timeout(TIMEOUT, self.0.clone().wait_for(|is_done| *is_done)).await.ok();
    }
}

/// Returns the index that it has waited for, or `None` if consensus has stopped.
async fn caught_up(raft: Raft, mut applied: watch::Receiver<u64>) -> Option<u64> {
    let mut metrics = raft.metrics();
    let index = loop {
        // Only an entry of the present leader follows all that earlier leaders have committed. The vote is persisted, so that leader is
        // not older than any that this master has followed.
        let committed = {
            let known = metrics.borrow_and_update();
            known.cluster_committed.filter(|committed| committed.leader_id == known.vote.leader_id)
        };
        match committed {
            Some(committed) => break committed.index,
            None => metrics.changed().await.ok()?,
        }
    };
    applied.wait_for(|applied| *applied >= index).await.ok()?;
    Some(index)
}
