//! The part of openraft's metrics that does not change with each entry: term, leader and membership.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::InstantOf;
use openraft::{Instant, RaftMetrics, RaftTypeConfig, ServerState};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use crate::state_machine::Raft;
use crate::types::{Master, StoredMembership, Types};

/// What this master knows of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) term: u64,
    /// This master if it was elected, or another one from which it has heard recently.
    pub(crate) leader: Option<u64>,
    /// On a leader: the last other leader that it has heard from, and when.
    pub(crate) predecessor: Option<(u64, InstantOf<Types>)>,
    /// The newest membership in the log. It is empty until the task of [`watch()`] has run.
    pub(crate) membership: Arc<StoredMembership>,
    /// The newest one that is known to be committed.
    pub(crate) committed_membership: Arc<StoredMembership>,
}

impl View {
    pub(crate) fn leading_master(&self) -> Option<Master> {
        let id = self.leader?;
        let node = self.membership.get_node(&id)?;
        Some(Master { id, name: node.name.clone(), address: node.address.clone() })
    }

    /// Whether a master is a member, or its removal may still be undone by another leader.
    pub(crate) fn may_have(&self, id: u64) -> bool {
        self.membership.get_node(&id).or(self.committed_membership.get_node(&id)).is_some()
    }
}

/// Starts the task that keeps the view. It closes the channel when openraft has ended.
///
/// A follower that gets no pre-votes stays in its term, so openraft names the last leader for ever. The view does not after `leader_timeout`.
pub(crate) fn watch(raft: &Raft, leader_timeout: Duration, tracker: &TaskTracker) -> watch::Receiver<View> {
    let (sender, receiver) = watch::channel(View::default());
    let mut metrics = raft.server_metrics();
    tracker.spawn(async move {
        let mut followed = None;
        loop {
            let (view, valid_for) = view_of(&metrics.borrow_and_update(), &mut followed, leader_timeout);
            sender.send_if_modified(|known| std::mem::replace(known, view) != *known);
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(valid_for.unwrap_or_default()), if valid_for.is_some() => {}
            }
        }
    });
    receiver
}

/// Also returns the time after which another master does not count as the leader any more. Updates `followed`, the last such leader.
fn view_of(
    known: &RaftServerMetrics<Types>,
    followed: &mut Option<(u64, InstantOf<Types>)>,
    leader_timeout: Duration,
) -> (View, Option<Duration>) {
    *followed =
        known.current_leader.filter(|id| *id != known.id).zip(known.last_leader_contact.as_deref().copied()).or(*followed);
    let valid_for = known.last_leader_contact.and_then(|at| leader_timeout.checked_sub(at.elapsed()));
    let view = View {
        term: known.vote.leader_id.term,
        leader: known.current_leader.filter(|_| known.state == ServerState::Leader || valid_for.is_some()),
        predecessor: followed.filter(|_| known.state == ServerState::Leader),
        membership: known.membership_config.clone(),
        committed_membership: known.committed_membership_config.clone(),
    };
    (view, valid_for)
}

/// Whether a majority has responded to a message that this leader has sent within `limit` before `now`. The simulation uses it too.
pub fn has_majority<C: RaftTypeConfig<NodeId = u64>>(known: &RaftMetrics<C>, now: InstantOf<C>, limit: Duration) -> bool {
    known.last_quorum_acked.is_some_and(|at| now.saturating_duration_since(*at) < limit)
        || known.membership_config.voter_ids().eq([known.id])
}

/// Whether a leader must send no heartbeat now. The simulation uses it too.
///
/// A follower that gets heartbeats votes for no other master, and the others may need its vote. So a leader without a majority
/// alternates between a `period` with heartbeats and one without. openraft's `quorum_loss_probe_interval` would start with the pause, before
/// any follower has timed out, and so turn each short stall into an election.
pub fn must_be_quiet<C: RaftTypeConfig<NodeId = u64>>(
    known: &RaftMetrics<C>,
    elected_at: InstantOf<C>,
    period: Duration,
) -> bool {
    let now: InstantOf<C> = Instant::now();
    let since = known.last_quorum_acked.as_deref().copied().unwrap_or(elected_at);
    !has_majority(known, now, period) && (now.saturating_duration_since(since).as_millis() / period.as_millis()) % 2 == 1
}
