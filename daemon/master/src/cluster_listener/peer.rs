//! The node at the other end of a connection. A connection outlives rotations, so that they interrupt nothing, but only with a pinned key.

use crate::node_certificates::Shown;
use drover_consensus::Consensus;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// How often a connection is checked while its key is not pinned. Requests are checked too, so this only ends open streams.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A peer with a certificate.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) shown: Shown,
    /// The number of the last authority under which it is accepted.
    accepted_until: AtomicU32,
}

impl Peer {
    /// `trusted`: the number of the authority that this master trusted before the handshake.
    pub(super) fn new(shown: Shown, trusted: u32) -> Self {
        Self { shown, accepted_until: AtomicU32::new(trusted) }
    }

    /// Whether the state still accepts its key.
    pub(super) fn is_accepted(&self, consensus: &Consensus) -> bool {
        self.has_been_pinned()
            || consensus.read(|state| {
                if self.shown.is_pinned(state) {
                    self.accepted_until.store(u32::MAX, Ordering::Relaxed);
                }
                state.rotation.number() <= self.accepted_until.load(Ordering::Relaxed)
            })
    }

    /// Waits until it does not.
    pub(super) async fn rejected(&self, consensus: &Consensus) {
        while self.is_accepted(consensus) {
            match self.has_been_pinned() {
                true => std::future::pending().await,
                false => tokio::time::sleep(CHECK_INTERVAL).await,
            }
        }
    }

    fn has_been_pinned(&self) -> bool {
        self.accepted_until.load(Ordering::Relaxed) == u32::MAX
    }
}
