//! Hands the leadership to another master, without the wait for an election timeout.
//!
//! ```text
//! leader      takes no more requests ─► commits what is queued ─► transfer ───► votes for the successor
//! successor                                                       starts an election ─► leads
//! ```

use openraft::async_runtime::WatchReceiver;
use tokio::time::timeout;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::handle::Consensus;

impl Consensus {
    /// If this master leads, makes another one the leader. Returns once that is known, or after an election timeout. If no other master
    /// was elected, this one is a candidate again.
    pub async fn hand_over(&self) {
        if self.successor().is_none() {
            return;
        }
        let handover = async {
            let _lock = self.inner.membership_lock.lock().await;
            let _guard = HandingOver::start(self);
            self.transfer().await
        };
        if timeout(self.inner.settings.election_timeout, handover).await != Ok(Some(())) {
            tracing::warn!("no other master has taken over the leadership");
        }
    }

    /// Starts [`Consensus::hand_over`]. Returns false, and does nothing, if this master does not lead or no other one can take over.
    pub fn abdicate(&self) -> bool {
        let (consensus, has_successor) = (self.clone(), self.successor().is_some());
        if has_successor {
            self.inner.tracker.spawn(async move { consensus.hand_over().await });
        }
        has_successor
    }

    /// For a request that this leader has accepted, and that may still propose something. A handover waits a moment until it is dropped.
    pub fn write_in_progress(&self) -> TaskTrackerToken {
        self.inner.writes.token()
    }

    /// If this master leads, the voter with the longest log among those that can take over.
    fn successor(&self) -> Option<u64> {
        let known = self.inner.raft.metrics().borrow_watched().clone();
        let is_available = |id: &u64| {
            *id != known.id && self.inner.network.can_take_over(*id) && self.is_reachable(*id) && !self.is_unreachable(*id)
        };
        let matched = known.replication?;
        known.membership_config.voter_ids().filter(is_available).max_by_key(|id| matched.get(id))
    }

    async fn transfer(&self) -> Option<()> {
        let mut leadership = self.leadership();
        leadership.wait_for(|now| !now.is_me).await.ok()?;
        // A write that takes longer fails with `NotLeader`.
        timeout(self.inner.settings.heartbeat_interval, self.inner.writes.wait()).await.ok();
        self.inner.proposer.flush().await;
        self.inner.raft.trigger().transfer_leader(self.successor()?).await.ok()?;
        leadership.wait_for(|now| now.leader.is_some()).await.ok().map(drop)
    }
}

/// While it exists, this master does not present itself as the leader.
struct HandingOver<'a>(&'a Consensus);

impl<'a> HandingOver<'a> {
    fn start(consensus: &'a Consensus) -> Self {
        consensus.inner.is_handing_over.send_replace(true);
        Self(consensus)
    }
}

impl Drop for HandingOver<'_> {
    fn drop(&mut self) {
        self.0.inner.is_handing_over.send_replace(false);
    }
}
