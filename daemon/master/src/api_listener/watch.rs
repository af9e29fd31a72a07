//! Closes connections that only hold memory and a descriptor: without a complete head of a request for too long, or with a client that does
//! not read the response. A connection on which a framework has sent a call may be without a request for any time.
//!
//! ```text
//!  no request ──idle──▶ close     response in progress, the master's turn: wait
//!                                 response in progress, the client's turn ──stalled──▶ close
//! ```
//! Bodies are given to hyper in small pieces, and only when it has room for one; between two of them it is the client's turn.

use bytes::Bytes;
use drover_transport::client::{Body, BodyError};
use http_body_util::BodyExt;
use hyper::Version;
use hyper::body::{Frame, SizeHint};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Instant;

/// Bytes of a body given to hyper at a time.
const PIECE_BYTES: usize = 64 << 10;

/// How long a connection may wait for its client.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// Until the head of the first request is complete. With HTTP/1.1, also until that of the next one, if that is shorter than `idle`.
    pub(super) head: Duration,
    /// Between requests.
    pub(super) idle: Duration,
    /// Until the client reads the next piece of a response.
    pub(super) stall: Duration,
}

/// The requests of one connection; clones share them.
#[derive(Clone)]
pub(super) struct Activity {
    inner: Arc<Mutex<Inner>>,
    timeouts: Timeouts,
}

struct Inner {
    requests: usize,
    /// How long the connection may be without a request. `None`: as long as its client lives.
    idle_timeout: Option<Duration>,
    /// Since when there is no request.
    idle_since: Instant,
    /// Responses with a piece that the client has not read, and since when.
    unread: BTreeMap<u64, Instant>,
    next: u64,
}

impl Activity {
    pub(super) fn new(timeouts: Timeouts) -> Self {
        let idle_timeout = Some(timeouts.head);
        let inner = Inner { requests: 0, idle_timeout, idle_since: Instant::now(), unread: BTreeMap::new(), next: 0 };
        Self { inner: Arc::new(Mutex::new(inner)), timeouts }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        self.inner.lock().expect("nothing panics while it holds this")
    }

    /// Registers a request, whose head is complete.
    pub(super) fn start(&self, version: Version) -> InFlight {
        let mut inner = self.lock();
        inner.requests += 1;
        if let Some(timeout) = &mut inner.idle_timeout {
            let Timeouts { head, idle, .. } = self.timeouts;
            *timeout = if version == Version::HTTP_2 { idle } else { idle.min(head) };
        }
        inner.next += 1;
        InFlight { activity: self.clone(), number: inner.next }
    }

    /// When to check the connection again, or the reason to close it.
    fn check(&self, now: Instant) -> Result<Instant, &'static str> {
        let inner = self.lock();
        if inner.requests == 0 {
            // The next request may begin at any time, and its response may stall.
            let Some(timeout) = inner.idle_timeout else { return Ok(now + self.timeouts.stall) };
            let at = inner.idle_since + timeout;
            return if at <= now { Err("idle") } else { Ok(at) };
        }
        // Pieces given to hyper from now on are due later.
        let at = inner.unread.values().min().copied().unwrap_or(now) + self.timeouts.stall;
        if at <= now { Err("stalled") } else { Ok(at) }
    }

    /// Waits until the connection is to be closed; returns the reason.
    pub(super) async fn expired(&self) -> &'static str {
        loop {
            match self.check(Instant::now()) {
                Ok(at) => tokio::time::sleep_until(at).await,
                Err(reason) => return reason,
            }
        }
    }
}

/// A request in progress, until its response is sent.
pub(super) struct InFlight {
    activity: Activity,
    number: u64,
}

impl InFlight {
    /// The body of its response, with every piece registered.
    pub(super) fn watch(self, body: Body) -> Body {
        Watched { body, rest: Bytes::new(), in_flight: self }.boxed_unsync()
    }

    /// From now on the connection may be without a request for any time.
    pub(super) fn keep_connection(&self) {
        self.activity.lock().idle_timeout = None;
    }

    fn masters_turn(&self) {
        self.activity.lock().unread.remove(&self.number);
    }

    fn clients_turn(&self) {
        self.activity.lock().unread.insert(self.number, Instant::now());
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let mut inner = self.activity.lock();
        inner.unread.remove(&self.number);
        inner.requests -= 1;
        inner.idle_since = Instant::now();
    }
}

struct Watched {
    body: Body,
    /// What is left of the last frame.
    rest: Bytes,
    in_flight: InFlight,
}

impl hyper::body::Body for Watched {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        self.in_flight.masters_turn();
        if self.rest.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.rest = data,
                    Err(trailers) => return Poll::Ready(Some(Ok(trailers))),
                },
                other => return Poll::Ready(other),
            }
        }
        let piece = self.rest.len().min(PIECE_BYTES);
        let piece = self.rest.split_to(piece);
        self.in_flight.clients_turn();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (body, rest) = (self.body.size_hint(), self.rest.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(body.lower() + rest);
        if let Some(upper) = body.upper() {
            hint.set_upper(upper + rest);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_transport::client;

    const TIMEOUTS: Timeouts =
        Timeouts { head: Duration::from_secs(1), idle: Duration::from_secs(5), stall: Duration::from_secs(3) };

    /// The reason to close the connection after `wait`.
    fn expired_after(activity: &Activity, wait: Duration) -> Option<&'static str> {
        activity.check(Instant::now() + wait).err()
    }

    #[test]
    fn a_connection_without_requests_is_closed() {
        let activity = Activity::new(TIMEOUTS);
        assert_eq!(expired_after(&activity, TIMEOUTS.head / 2), None);
        assert_eq!(expired_after(&activity, TIMEOUTS.head), Some("idle"), "there was no request");
        for (version, timeout) in [(Version::HTTP_2, TIMEOUTS.idle), (Version::HTTP_11, TIMEOUTS.head)] {
            let request = activity.start(version);
            assert_eq!(expired_after(&activity, Duration::from_secs(3600)), None, "a slow response is not the client's fault");
            drop(request);
            assert_eq!(expired_after(&activity, timeout / 2), None, "{version:?}");
            assert_eq!(expired_after(&activity, timeout), Some("idle"), "{version:?}");
        }
    }

    #[tokio::test]
    async fn the_connection_of_a_framework_stays_open_between_its_calls() {
        let activity = Activity::new(TIMEOUTS);
        let call = activity.start(Version::HTTP_11);
        call.keep_connection();
        drop(call);
        assert_eq!(expired_after(&activity, Duration::from_secs(3600)), None);
        let mut response = activity.start(Version::HTTP_11).watch(client::full("text"));
        assert!(response.frame().await.is_some());
        assert_eq!(expired_after(&activity, TIMEOUTS.stall), Some("stalled"), "it has to read responses");
        drop(response);
        assert_eq!(expired_after(&activity, Duration::from_secs(3600)), None);
    }

    #[tokio::test]
    async fn a_client_that_does_not_read_is_stalled_and_a_slow_one_is_not() {
        let activity = Activity::new(TIMEOUTS);
        let long = vec![7_u8; 3 * PIECE_BYTES + 1];
        let mut body = activity.start(Version::HTTP_2).watch(client::full(long.clone()));
        assert_eq!(hyper::body::Body::size_hint(&body).exact(), Some(long.len() as u64));
        let mut taken = Vec::new();
        while let Some(frame) = body.frame().await {
            let data = frame.unwrap().into_data().unwrap();
            assert!(data.len() <= PIECE_BYTES);
            taken.extend_from_slice(&data);
            assert_eq!(expired_after(&activity, TIMEOUTS.stall / 2), None, "slow is not stalled");
            assert_eq!(expired_after(&activity, TIMEOUTS.stall), Some("stalled"));
        }
        assert_eq!(taken, long);
        drop(body);
        assert_eq!(expired_after(&activity, TIMEOUTS.idle), Some("idle"), "the response is complete");
    }
}
