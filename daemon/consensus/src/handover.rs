//! Hands the leadership to another master, without the wait for an election timeout.
//!
//! ```text
//! leader     takes no more requests ─► commits what is queued ─► transfer ──────► votes for the follower
//! follower                                                       starts an election ─► leads
//! ```
//!
//! In openraft 0.9, a follower that has just heard from its leader grants no vote, but a candidate does, and so does the leader once
//! its own election is that long ago. So it asks as many followers as make a majority with it, in the order of their ids: within a term,
//! the highest id wins.

use std::time::Duration;

use drover_core::ordered::Collect;
use tokio::time::{sleep_until, timeout};
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::handle::Consensus;
use crate::tasks;
use crate::wire::Transfer;

impl Consensus {
    /// If this master leads, makes another one the leader. Returns once that is known, or after an election timeout. If no other master
    /// was elected, this one leads again.
    pub async fn hand_over(&self) {
        if !self.has_successor() {
            return;
        }
        let elected_at = self.inner.raft.with_raft_state(|state| state.vote_last_modified()).await;
        if let Ok(Some(at)) = elected_at {
            sleep_until(at + Duration::from_millis(self.inner.raft.config().election_timeout_max)).await;
        }
        let handover = async {
            let _lock = self.inner.membership_lock.lock().await;
            let _guard = HandingOver::start(self);
            self.transfer().await
        };
        if timeout(self.inner.election_timeout, handover).await != Ok(Some(())) {
            tracing::warn!("no other master has taken over the leadership");
        }
    }

    /// Starts [`Consensus::hand_over`]. Returns false, and does nothing, if this master does not lead or no other one has a vote.
    pub fn abdicate(&self) -> bool {
        let (consensus, has_successor) = (self.clone(), self.has_successor());
        if has_successor {
            tasks::spawn_in(&self.inner.tracker, async move { consensus.hand_over().await });
        }
        has_successor
    }

    /// For a request that this leader has accepted, and that may still propose something. A handover waits a moment until it is dropped.
    pub fn write_in_progress(&self) -> TaskTrackerToken {
        self.inner.writes.token()
    }

    fn has_successor(&self) -> bool {
        let voters = self.inner.raft.server_metrics().borrow().membership_config.voter_ids().count();
        voters > 1 && self.inner.leadership.borrow().is_me
    }

    async fn transfer(&self) -> Option<()> {
        let mut leadership = self.leadership();
        leadership.wait_for(|now| !now.is_me).await.ok()?;
        // A write that takes longer fails with `NotLeader`.
        timeout(self.inner.heartbeat, self.inner.writes.wait()).await.ok();
        // With a longer log than the candidate's, this master would not vote for it.
        let paused = self.inner.proposer.pause().await;
        let transfer = Transfer::current(&self.inner.raft).await.ok()?;
        let voters = self.inner.raft.server_metrics().borrow().membership_config.voter_ids().collect_set();
        let mut missing = voters.len() / 2;
        let is_available = |id: &u64| *id != self.inner.local.id && self.is_reachable(*id) && !self.is_unreachable(*id);
        let followers: Vec<u64> = voters.into_iter().filter(is_available).collect();
        for id in followers {
            if missing > 0 && self.inner.network.transfer(id, &transfer).await {
                missing -= 1;
            }
        }
        // An election may have started although its response was late.
        if missing > 0 && Transfer::current(&self.inner.raft).await.ok()?.vote == transfer.vote {
            return None;
        }
        leadership.wait_for(|now| now.leader.is_some()).await.ok()?;
        drop(paused);
        Some(())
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
