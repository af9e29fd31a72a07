//! Accepts connections for all listeners, and limits their number, in total and per client address. A connection beyond the limit is
//! rejected immediately; in the kernel's queue, its client would wait without an error message.

use crate::metrics;
use drover_telemetry::GaugeGuard;
use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tracing::warn;

/// Length of the kernel's queue of connections. A client that finds it full tries again a second later. With a longer one, thousands of
/// agents return no sooner, and the connections of other masters time out behind them.
pub(crate) const BACKLOG: u32 = 1024;

/// Minimum time between two log lines about rejected connections. The metrics count all of them.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Pause after `accept` failed. The usual cause is that there are no free file descriptors; retrying immediately would be a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a master that stops still waits for the request of a client on a node. Its agent may not know of the stop yet, and cannot send
/// the request again. Agents close the connections to a former leader after two seconds.
pub(crate) const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of `accept`; `None`, after a pause, if it failed.
pub(crate) async fn accepted<T>(result: io::Result<T>) -> Option<T> {
    match result {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            warn!(%error, "connection not accepted");
            tokio::time::sleep(ACCEPT_PAUSE).await;
            None
        }
    }
}

/// The limits of one listener; clones share them.
#[derive(Clone)]
pub(crate) struct ConnectionLimiter {
    inner: Arc<Inner>,
}

struct Inner {
    /// Name of the listener, for metrics.
    listener: &'static str,
    total_max: usize,
    peer_max: usize,
    open: Mutex<Open>,
}

/// Open connections.
#[derive(Default)]
struct Open {
    total: usize,
    by_peer: HashMap<IpAddr, usize>,
    /// When a rejected connection was last logged.
    logged_at: Option<Instant>,
}

impl Open {
    /// Whether to log a connection that is rejected now. A client that connects again and again could fill the journal.
    fn is_log_due(&mut self, now: Instant) -> bool {
        let is_due = self.logged_at.is_none_or(|at| now.duration_since(at) >= LOG_INTERVAL);
        if is_due {
            self.logged_at = Some(now);
        }
        is_due
    }
}

/// Permission for one connection; returned when dropped.
pub(crate) struct ConnectionPermit {
    inner: Arc<Inner>,
    peer: IpAddr,
    _guard: GaugeGuard<1>,
}

/// Why there is no permit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LimitReached {
    /// The limit for all connections of the listener.
    Total,
    /// The limit for connections from one address.
    Peer,
}

impl LimitReached {
    /// The key in `[master.limits]` of the API listener.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Total => "connections",
            Self::Peer => "connections_per_peer",
        }
    }
}

impl ConnectionLimiter {
    pub(crate) fn new(listener: &'static str, total_max: usize, peer_max: usize) -> Self {
        let inner = Inner { listener, total_max, peer_max, open: Mutex::default() };
        Self { inner: Arc::new(inner) }
    }

    /// A permit for a connection from `peer`.
    pub(crate) fn try_acquire(&self, peer: IpAddr) -> Result<ConnectionPermit, LimitReached> {
        let inner = &self.inner;
        // One machine is one peer, whichever way its address is written.
        let peer = peer.to_canonical();
        let (acquired, is_log_due) = {
            let mut open = inner.open.lock().expect("nothing panics while it holds this");
            let from_peer = open.by_peer.get(&peer).copied().unwrap_or(0);
            let acquired = if open.total >= inner.total_max {
                Err(LimitReached::Total)
            } else if from_peer >= inner.peer_max {
                Err(LimitReached::Peer)
            } else {
                open.total += 1;
                open.by_peer.insert(peer, from_peer + 1);
                Ok(())
            };
            (acquired, acquired.is_err() && open.is_log_due(Instant::now()))
        };
        match acquired {
            Ok(()) => {
                let guard = metrics::CONNECTIONS.inc_until_dropped([inner.listener]);
                Ok(ConnectionPermit { inner: Arc::clone(inner), peer, _guard: guard })
            }
            Err(limit) => {
                metrics::CONNECTIONS_REFUSED.inc([inner.listener, limit.key()]);
                if is_log_due {
                    warn!(listener = inner.listener, %peer, limit = limit.key(), "connections rejected: limit reached");
                }
                Err(limit)
            }
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.inner.open.lock().expect("nothing panics while it holds this");
        open.total -= 1;
        if let Some(from_peer) = open.by_peer.get_mut(&self.peer) {
            *from_peer -= 1;
            if *from_peer == 0 {
                open.by_peer.remove(&self.peer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_and_all_together_have_a_limit_and_permits_come_back() {
        let limiter = ConnectionLimiter::new("test", 3, 2);
        let peer = |last: u8| IpAddr::from([10, 0, 0, last]);
        let first = limiter.try_acquire(peer(1)).map_err(drop).unwrap();
        // The same machine, as an IPv6 socket sees it.
        let _second = limiter.try_acquire("::ffff:10.0.0.1".parse().unwrap()).map_err(drop).unwrap();
        assert_eq!(limiter.try_acquire(peer(1)).err(), Some(LimitReached::Peer));
        let _third = limiter.try_acquire(peer(2)).map_err(drop).unwrap();
        assert_eq!(limiter.try_acquire(peer(3)).err(), Some(LimitReached::Total));
        drop(first);
        assert!(limiter.try_acquire(peer(1)).is_ok());
    }

    #[test]
    fn rejected_connections_do_not_fill_the_journal() {
        let (mut open, now) = (Open::default(), Instant::now());
        let logged = [0, 1, 59, 60, 61, 120].map(|second| open.is_log_due(now + Duration::from_secs(second)));
        assert_eq!(logged, [true, false, false, true, false, true]);
    }
}
