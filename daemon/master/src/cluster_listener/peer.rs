//! The node at the other end of a connection. A connection outlives rotations, so that they interrupt nothing, but only if its key was
//! pinned and its node is a part of the cluster.

use crate::node_certificates::Shown;
use drover_consensus::Consensus;
use drover_pki::{Credentials, Role};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// How often a connection is checked. Requests are checked too, so this only ends open streams.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A peer with a certificate.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) shown: Shown,
    /// The number of the last authority under which it was accepted.
    accepted_under: AtomicU32,
    /// Its node may have a newer key by now.
    was_pinned: AtomicBool,
}

impl Peer {
    /// `trusted`: the number of the authority that this master trusted before the handshake.
    pub(super) fn new(shown: Shown, trusted: u32) -> Self {
        Self { shown, accepted_under: AtomicU32::new(trusted), was_pinned: AtomicBool::new(false) }
    }

    /// Whether the state still accepts its key.
    pub(super) fn is_accepted(&self, consensus: &Consensus) -> bool {
        consensus.read(|state| {
            let (id, number) = (&self.shown.peer.id, state.rotation.number());
            self.was_pinned.fetch_or(self.shown.is_pinned(state), Relaxed);
            // A removed agent may only get its empty assignment.
            let is_known = state.rotation.pins.contains_key(id) || (self.is_agent() && state.is_revoked(id));
            if is_known && self.was_pinned.load(Relaxed) {
                self.accepted_under.fetch_max(number, Relaxed);
            }
            number <= self.accepted_under.load(Relaxed)
        })
    }

    /// Waits until it does not. Meanwhile the leader pins the key of a session that is older than the cluster's version.
    pub(super) async fn rejected(&self, consensus: &Consensus, credentials: &Credentials) {
        while self.is_accepted(consensus) {
            // There are thousands, and a session ends by itself when its agent is removed.
            if self.is_agent() && self.was_pinned.load(Relaxed) {
                return std::future::pending().await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            if self.is_agent() && consensus.read(|state| self.shown.is_unrecorded(state)) && !self.shown.may_be_renewed() {
                self.shown.record(consensus, credentials).await;
            }
        }
    }

    pub(super) fn is_agent(&self) -> bool {
        self.shown.peer.role == Role::Agent
    }
}
