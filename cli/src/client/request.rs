//! A request, and how long a master may take for it.

use super::failures::with_unknown_outcome;
use crate::exit::Failure;
use bytes::Bytes;
use drover_api::routes::Id;
use hyper::Method;
use serde::Serialize;
use std::time::Duration;

pub(super) const JSON: &str = "application/json";
pub(super) const LINES: &str = "application/x-ndjson";
pub(super) const EVENTS: &str = "text/event-stream";
pub(super) const FILE: &str = "application/octet-stream";
/// Asks for a WebSocket.
pub(super) const WEBSOCKET: &str = "*/*";

/// The slowest connection on which a large request does not time out, in bytes per second.
const UPLOAD_RATE_MIN: u64 = 32 << 10;

/// For the head of a response that waits for the destination of backups. The leader's limits are shorter.
const SLOW_TIMEOUT: Duration = Duration::from_secs(600);

/// How long the client waits for a master.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    /// For the head of a response, if another master can respond instead. A master without a leader responds after 5 s.
    pub(super) next_master: Duration,
    /// For the head of a response from the last master, and between two parts of a body.
    pub(super) progress: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { next_master: Duration::from_secs(6), progress: Duration::from_secs(30) }
    }
}

/// A request that can be sent to several masters.
#[derive(Debug)]
pub(super) struct RequestTemplate<'a> {
    pub(super) method: Method,
    /// Whether it changes nothing, so that another master may get it too.
    pub(super) is_read: bool,
    pub(super) path: &'a str,
    pub(super) accept: &'static str,
    pub(super) body: Option<Bytes>,
    /// Whether the body is a file that is sent in place of `body`.
    pub(super) is_upload: bool,
    /// Whether the leader may take minutes.
    pub(super) is_slow: bool,
    pub(super) last_event_id: Option<&'a str>,
    pub(super) if_match: Option<&'a str>,
}

/// The body of a request. `()` stands for none.
pub(super) fn encoded(body: &impl Serialize) -> Option<Bytes> {
    let body = Bytes::from(serde_json::to_vec(body).expect("a request is plain data"));
    (body != "null").then_some(body)
}

impl<'a> RequestTemplate<'a> {
    pub(super) fn new(route: Id, path: &'a str, accept: &'static str, body: Option<Bytes>) -> Self {
        let route = route.route();
        let method = route.methods[0].clone();
        let is_read = method == Method::GET || route.only_reads;
        Self {
            method,
            is_read,
            path,
            accept,
            body,
            is_upload: false,
            is_slow: route.is_slow,
            last_event_id: None,
            if_match: None,
        }
    }

    /// The failure if the response was lost.
    pub(super) fn lost(&self, failure: Failure) -> Failure {
        if self.is_read { failure } else { with_unknown_outcome(failure) }
    }

    /// The timeout for the head of the response. `is_last`: there is no other master to try.
    pub(super) fn timeout(&self, is_last: bool, timeouts: Timeouts) -> Duration {
        let upload = self.body.as_ref().map_or(0, |body| body.len() as u64 / UPLOAD_RATE_MIN);
        let upload = Duration::from_secs(upload);
        match self.accept {
            // Every master has events, and sends the head immediately.
            EVENTS => timeouts.next_master,
            _ if self.is_slow => SLOW_TIMEOUT,
            // The master first writes the file.
            FILE if is_last => Duration::MAX,
            FILE => timeouts.progress,
            _ if self.is_read && !is_last => timeouts.next_master + upload,
            _ => timeouts.progress + upload,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::drover::ApplyRequest;
    use drover_api::routes::{Apply, Call};
    use serde_json::json;

    #[test]
    fn a_large_request_has_the_time_that_a_slow_connection_needs() {
        let timeouts = Timeouts::default();
        let timeout = |apps| {
            let body = encoded(&ApplyRequest { apps, ..ApplyRequest::default() });
            RequestTemplate::new(Apply::ID, "/", JSON, body).timeout(true, timeouts)
        };
        assert_eq!(timeout(Vec::new()), timeouts.progress);
        let large = json!("x".repeat(3_600_000));
        assert!(timeout(vec![large]) > Duration::from_secs(120), "3.6 MB at 256 kbit/s");
    }
}
