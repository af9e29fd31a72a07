//! Limits the number of unauthenticated connections: those of joining nodes, those whose TLS handshake is not complete, and those of unknown
//! clients.
//!
//! At the limit, the next connection waits in the kernel's queue. It is accepted when another one ends, or when the oldest is older than
//! [`MIN_TIME`] and no node has completed a handshake for [`STALL_TIME`]; the oldest is then closed. So ten thousand nodes can connect at the
//! same time, and clients that keep connections open cannot block the port.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFuture};

/// A connection is not closed before this time, however many others wait. Enough for a TLS handshake over a slow link.
const MIN_TIME: Duration = Duration::from_secs(2);

/// No connection is closed for this time after a node has completed its handshake. The others may only be slow because this master is
/// busy, and it would have to repeat their handshakes.
const STALL_TIME: Duration = Duration::from_secs(1);

/// The limit of one listener.
pub(super) struct UnauthenticatedLimiter {
    max: usize,
    connections: Arc<Connections>,
}

#[derive(Default)]
struct Connections {
    /// By number. The lowest is the oldest.
    open: Mutex<BTreeMap<u64, Connection>>,
    one_closed: Notify,
    /// When a node has last completed its handshake.
    authenticated_at: Mutex<Option<Instant>>,
}

struct Connection {
    opened_at: Instant,
    must_close: CancellationToken,
}

/// Permission for one connection. Returned when dropped.
pub(super) struct UnauthenticatedPermit {
    number: u64,
    must_close: CancellationToken,
    connections: Arc<Connections>,
}

impl UnauthenticatedLimiter {
    pub(super) fn new(max: usize) -> Self {
        Self { max, connections: Arc::default() }
    }

    /// Waits for a permit.
    pub(super) async fn acquire(&self) -> UnauthenticatedPermit {
        loop {
            let retry_at = match self.try_acquire(Instant::now()) {
                Ok(permit) => return permit,
                Err(retry_at) => retry_at,
            };
            tokio::select! {
                () = tokio::time::sleep_until(retry_at) => {}
                () = self.connections.one_closed.notified() => {}
            }
        }
    }

    /// Returns a permit, or the time at which the oldest connection may be closed.
    fn try_acquire(&self, now: Instant) -> Result<UnauthenticatedPermit, Instant> {
        let mut open = self.connections.open.lock().expect("nothing panics while it holds this");
        if open.len() >= self.max
            && let Some((_, oldest)) = open.first_key_value()
        {
            let authenticated_at = *self.connections.authenticated_at.lock().expect("nothing panics while it holds this");
            let retry_at =
                authenticated_at.map(|at| at + STALL_TIME).into_iter().fold(oldest.opened_at + MIN_TIME, Instant::max);
            if retry_at > now {
                return Err(retry_at);
            }
            crate::metrics::CONNECTIONS_REFUSED.inc(["cluster", "cluster_strangers"]);
            oldest.must_close.cancel();
            open.pop_first();
        }
        let (number, must_close) = (open.last_key_value().map_or(0, |(last, _)| last + 1), CancellationToken::new());
        open.insert(number, Connection { opened_at: now, must_close: must_close.clone() });
        Ok(UnauthenticatedPermit { number, must_close, connections: Arc::clone(&self.connections) })
    }
}

impl UnauthenticatedPermit {
    /// Returns the permit because the peer has shown the certificate of a node.
    pub(super) fn authenticated(self) {
        *self.connections.authenticated_at.lock().expect("nothing panics while it holds this") = Some(Instant::now());
    }

    /// Waits until the connection has to be closed to make room for another one.
    pub(super) fn must_close(&self) -> WaitForCancellationFuture<'_> {
        self.must_close.cancelled()
    }
}

impl Drop for UnauthenticatedPermit {
    fn drop(&mut self) {
        // If the permit was revoked, another connection may have the same number by now.
        if !self.must_close.is_cancelled() {
            self.connections.open.lock().expect("nothing panics while it holds this").remove(&self.number);
            self.connections.one_closed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_connection_is_closed_after_its_minimum_time_and_not_before() {
        let limiter = UnauthenticatedLimiter::new(2);
        let now = Instant::now();
        let acquire = |after: Duration| limiter.try_acquire(now + after).map_err(|at| at - now);
        let first = acquire(Duration::ZERO).ok().unwrap();
        let second = acquire(MIN_TIME / 2).ok().unwrap();
        assert_eq!(acquire(MIN_TIME / 2).err(), Some(MIN_TIME), "it waits for the first");
        drop(second);
        let third = acquire(MIN_TIME / 2).expect("the second has returned its permit");
        assert!(!first.must_close.is_cancelled());
        let fourth = acquire(MIN_TIME).ok().unwrap();
        assert!(first.must_close.is_cancelled() && !third.must_close.is_cancelled());
        drop(first);
        assert_eq!(acquire(MIN_TIME).err(), Some(MIN_TIME + MIN_TIME / 2), "the fourth has the permit of the first");
        drop((third, fourth));
        assert!(limiter.connections.open.lock().unwrap().is_empty());
    }

    #[test]
    fn no_connection_is_closed_while_nodes_complete_their_handshakes() {
        let limiter = UnauthenticatedLimiter::new(2);
        let (before, long_ago) = (Instant::now(), Instant::now() - MIN_TIME * 2);
        let slow = limiter.try_acquire(long_ago).ok().unwrap();
        limiter.try_acquire(long_ago).ok().unwrap().authenticated();
        let _next = limiter.try_acquire(before).ok().unwrap();
        let retry_at = limiter.try_acquire(before).err().unwrap();
        assert!(!slow.must_close.is_cancelled());
        assert!(limiter.try_acquire(retry_at).is_ok() && slow.must_close.is_cancelled());
    }
}
