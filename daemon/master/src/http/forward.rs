//! Forwards requests from a follower to the cluster listener of the leader, and streams the response back to the client.

use super::caller::{CALLER_HEADER, Caller};
use super::dialect::Dialect;
use super::mesos_protocol::{STREAM_ID, opens_stream};
use super::problem::CHECK_FIRST;
use super::request::is_read;
use bytes::Bytes;
use drover_api::routes::{Kind, Route};
use drover_consensus::{Consensus, Leader, Leadership};
use drover_pki::Credentials;
use drover_pki::tls::Expect;
use drover_transport::client::{self, Body, ClientError, ClusterClient};
use futures_util::StreamExt;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_LENGTH, COOKIE, EXPECT, HOST, HeaderName, HeaderValue, TRANSFER_ENCODING,
};
use hyper::http::request::Parts;
use hyper::{Request, Response, StatusCode};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use tracing::debug;

/// How long a request waits for the election of a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause before the next attempt to reach a leader that does not respond.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long a write still waits for its response after the leader has changed. A leader that hands over answers all that it has got.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Marks the response of a master that has not handled a forwarded request, because another one leads.
pub(crate) const NOT_LEADER: HeaderName = HeaderName::from_static("drover-not-leader");

/// The cluster listener serves the API below this path.
pub(crate) const FORWARD_PREFIX: &str = "/api";

/// Forwards requests, over one connection to each other master.
pub(crate) struct Forwarder {
    consensus: Consensus,
    credentials: Credentials,
    clients: Mutex<HashMap<String, Arc<ClusterClient>>>,
}

impl Forwarder {
    pub(crate) fn new(credentials: Credentials, consensus: Consensus) -> Self {
        Self { consensus, credentials, clients: Mutex::default() }
    }

    fn client(&self, address: &str) -> Arc<ClusterClient> {
        let mut clients = self.clients.lock().expect("no thread panics while it holds the clients");
        let make = || Arc::new(ClusterClient::new(&self.credentials, address, Expect::AnyMaster));
        Arc::clone(clients.entry(address.to_owned()).or_insert_with(make))
    }

    /// Sends the request and returns the response while its body is still being streamed. Has no timeout: `forward` drops the future when
    /// another master leads.
    async fn send(
        &self,
        leader: &str,
        caller: &Caller,
        head: &Parts,
        body: Body,
        is_streamed: bool,
    ) -> Result<Response<Body>, ClientError> {
        let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::new(body);
        *request.method_mut() = head.method.clone();
        *request.uri_mut() = format!("{FORWARD_PREFIX}{path}").parse().expect("a path behind a prefix is a path");
        *request.headers_mut() = head.headers.clone();
        for hop_by_hop in [HOST, CONNECTION, TRANSFER_ENCODING, CONTENT_LENGTH, AUTHORIZATION, COOKIE, EXPECT] {
            request.headers_mut().remove(hop_by_hop);
        }
        // Replaces a header of this name that the client sent.
        request.headers_mut().insert(CALLER_HEADER, caller.to_header());
        let client = self.client(leader);
        let response = match is_streamed {
            true => client.apart().send(request).await?,
            false => client.send(request).await?,
        };
        let (mut head, body) = response.into_parts();
        head.headers.remove(CONNECTION);
        head.version = hyper::Version::HTTP_11;
        head.extensions.insert(Forwarded);
        Ok(Response::from_parts(head, body.map_err(Into::into).boxed_unsync()))
    }

    /// Drops the connection to a master.
    fn forget(&self, leader: &str) {
        self.clients.lock().expect("no thread panics while it holds the clients").remove(leader);
    }

    /// Returns the response of the leader, or `None` if this master leads. If the leader changes meanwhile, the request is sent to the new
    /// one, unless it is a write that may have reached the old one.
    pub(super) async fn forward(
        &self,
        caller: &Caller,
        route: &Route,
        head: &Parts,
        body: &Bytes,
        dialect: Dialect,
        is_forwarded: bool,
    ) -> Option<Response<Body>> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            let address = match self.consensus.find_leader(deadline).await {
                Some(Leader::Me) => return None,
                Some(Leader::Other(_)) if is_forwarded => {
                    let mut response = dialect.no_leader();
                    response.headers_mut().insert(NOT_LEADER, HeaderValue::from_static("true"));
                    return Some(response);
                }
                Some(Leader::Other(leader)) => {
                    let address = leader.address;
                    debug!(leader = address, "forwarding the request to the leader at {address}");
                    address
                }
                None if *self.consensus.removed().borrow() => return Some(dialect.removed()),
                None => return Some(dialect.no_leader()),
            };
            let gives_up = async {
                self.leader_changes(&address).await;
                if !is_read(&head.method) {
                    tokio::time::sleep(LAST_RESPONSE_TIMEOUT).await;
                }
            };
            // The future is large, and the leader's own requests do not need it.
            let sent = Box::pin(self.send(&address, caller, head, client::full(body.clone()), is_streamed(route, head, body)));
            let result = tokio::select! {
                result = sent => Some(result),
                () = gives_up => None,
            };
            let (may_be_received, reason) = match result {
                Some(Ok(response)) if response.headers().contains_key(STREAM_ID) => {
                    return Some(response.map(|stream| end_with(stream, self.leader_changes(&address))));
                }
                Some(Ok(response)) if response.headers().contains_key(NOT_LEADER) => (false, "it does not lead".to_owned()),
                Some(Ok(response)) => return Some(response),
                Some(Err(error)) => (may_be_received(&error), error.to_string()),
                None => (true, "it does not lead any more".to_owned()),
            };
            self.forget(&address);
            if may_be_received && !is_read(&head.method) {
                return Some(unknown_outcome(dialect, &reason));
            }
            if Instant::now() >= deadline {
                let message = format!("the leader at {address} does not answer: {reason}");
                let hint = "try again in a few seconds: another master will lead by then";
                return Some(dialect.error(StatusCode::BAD_GATEWAY, &message, hint));
            }
            // The other masters need a moment to elect a new leader.
            tokio::select! {
                () = self.leader_changes(&address) => {}
                () = tokio::time::sleep(RETRY_PAUSE) => {}
            }
        }
    }

    /// As [`Forwarder::forward`], for a body that can only be read once. So there is one attempt. Returns the body if this master leads.
    pub(super) async fn forward_upload(
        &self,
        caller: &Caller,
        head: &Parts,
        body: Body,
        dialect: Dialect,
        is_forwarded: bool,
    ) -> ControlFlow<Response<Body>, Body> {
        let address = match self.consensus.find_leader(Instant::now() + LEADER_TIMEOUT).await {
            Some(Leader::Me) => return ControlFlow::Continue(body),
            Some(Leader::Other(leader)) if !is_forwarded => leader.address,
            Some(Leader::Other(_)) | None => return ControlFlow::Break(dialect.no_leader()),
        };
        ControlFlow::Break(tokio::select! {
            result = self.send(&address, caller, head, body, true) => {
                result.unwrap_or_else(|error| unknown_outcome(dialect, &error.to_string()))
            }
            () = self.leader_changes(&address) => unknown_outcome(dialect, "it does not lead any more"),
        })
    }

    /// Waits until the master at `address` is no longer the leader.
    fn leader_changes(&self, address: &str) -> impl Future<Output = ()> + Send + use<> {
        let (mut leadership, address) = (self.consensus.leadership(), address.to_owned());
        async move {
            let differs = |now: &Leadership| now.is_me || now.leader.as_ref().is_none_or(|leader| leader.address != address);
            // Consensus has stopped, so no other master will lead. `send` still returns.
            if leadership.wait_for(differs).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Marks a response that another master has made.
#[derive(Clone, Copy)]
pub(super) struct Forwarded;

fn unknown_outcome(dialect: Dialect, reason: &str) -> Response<Body> {
    let message = format!("the leader did not complete the request, so it is unknown whether it took effect: {reason}");
    dialect.error(StatusCode::GATEWAY_TIMEOUT, &message, CHECK_FIRST)
}

/// Ends a subscription to Mesos' APIs when the leader changes: the client has to subscribe at the next one. A leader that has lost its
/// power or its network closes no connection, and pings take more than ten seconds to show that.
fn end_with(stream: Body, leader_changes: impl Future<Output = ()> + Send + 'static) -> Body {
    StreamBody::new(BodyStream::new(stream).take_until(leader_changes)).boxed_unsync()
}

/// Whether the response is a stream. The client may read it slowly, so it gets a connection of its own and delays no other request.
fn is_streamed(route: &Route, head: &Parts, body: &[u8]) -> bool {
    route.kind == Kind::Stream || opens_stream(route.id, &head.headers, body)
}

/// Whether the leader may have received a request that failed.
pub(crate) fn may_be_received(error: &ClientError) -> bool {
    match error {
        ClientError::BadAddress(_)
        | ClientError::NoAddress { .. }
        | ClientError::Unreachable { .. }
        | ClientError::Handshake { .. }
        | ClientError::Closed { .. }
        | ClientError::Timeout { .. } => false,
        ClientError::Broken { .. } | ClientError::Answer { .. } | ClientError::TooLong { .. } => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt, stream};
    use hyper::body::Frame;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_subscription_ends_when_the_leader_changes_although_its_connection_stays_open() {
        let first = stream::iter([Ok(Frame::data(Bytes::from_static(b"offers")))]);
        let open: Body = StreamBody::new(first.chain(stream::pending())).boxed_unsync();
        let (leader, changes) = oneshot::channel::<()>();
        let mut subscription = end_with(open, changes.map(|_| ()));
        assert!(subscription.frame().await.is_some_and(|frame| frame.is_ok()));
        assert!(subscription.frame().now_or_never().is_none());
        drop(leader);
        assert!(subscription.frame().await.is_none());
    }
}
