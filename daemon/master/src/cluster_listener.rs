//! The cluster listener: HTTP/2 over mutual TLS. Other masters, agents and joining nodes connect to it.
//!
//! | path                  | allowed for        |                                                                  |
//! |-----------------------|--------------------|------------------------------------------------------------------|
//! | `/raft/v1/…`          | masters            | Raft messages                                                    |
//! | `/cluster/v1/members` | masters            | adds the sender to the members                                   |
//! | `/cluster/v1/secret-keys` | masters        | exchanges the keys of the secrets, by the [`Handler`]            |
//! | `/cluster/v1/history` | masters            | returns a piece of the history, by the [`Handler`]               |
//! | `/cluster/v1/closures/…` | masters         | copies store paths, by the [`Handler`]                           |
//! | `/join/v1`            | holders of a token | issues a certificate for a new node; forwarded to the leader     |
//! | `/join/v1/former`     | holders of a token | describes the machine that the token replaces; forwarded too     |
//! | `/configuration/v1`   | any node           | records its configuration                                        |
//! | `/renew/v1`           | any node           | issues a new certificate for the same node                       |
//! | `/renew/v1/show`      | any node           | pins the key of its certificate                                  |
//! | `/agent/…`            | agents             | sessions and log streams, by the [`Handler`]                     |
//! | everything else       | masters            | API requests forwarded by other masters, by the [`Handler`]      |
//!
//! With another application protocol, a connection carries what a client on a node sends to the API, forwarded by its agent
//! ([`ClientHandler`]).
//!
//! TLS accepts peers with a certificate of the cluster, and peers without any. Each request is then checked against this table.
//!
//! There is one task per connection, and one that requests membership for this master until it is a voter.

mod body;
mod join;
mod peer;
mod unauthenticated;

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use drover_api::agent::SESSION_PATH;
use drover_api::drover::code;
use drover_core::model::ids::AgentId;
use drover_pki::{Credentials, PeerIdentity, Role, tls};
use drover_transport::client::{Body, LARGE_FRAME_BYTES};
use drover_transport::configuration::CONFIGURATION_PATH;
use drover_transport::join::{FORMER_PATH, JOIN_PATH, RENEW_PATH, SHOW_PATH};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};

use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::agents::Agents;
use crate::configurations;
use crate::connections::{ConnectionLimiter, LAST_REQUEST_TIMEOUT, accepted};
use crate::http::problem::ProblemResponse;
use crate::http::{self, Origin, json};
use crate::node_certificates::Shown;
use drover_consensus::{AddMasterRequest, AddMasterResponse, Consensus, MEMBERS_PATH, MembershipError, RAFT_PREFIX};
use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use join::Admission;
use peer::Peer;
use unauthenticated::{UnauthenticatedLimiter, UnauthenticatedPermit};

/// Prefix of the paths for agents.
const AGENT_PREFIX: &str = "/agent/";

/// Concurrent requests on one connection. Each log stream and each shell of an agent is a request.
const STREAMS_MAX: u32 = 4096;

/// HTTP/2 flow control window of one request of an agent, in bytes.
const STREAM_WINDOW: u32 = 256 << 10;

/// Flow control window of an agent's connection. Large enough for all its requests, so that one which is not read blocks no other.
const AGENT_WINDOW: u32 = STREAMS_MAX * STREAM_WINDOW;

/// Size limit of the headers of a forwarded request. The forwarding master has checked `[master.limits] head`.
const HEAD_MAX: u32 = 1 << 20;

/// [`STREAMS_MAX`] for a peer without a certificate, which sends only one request.
const UNAUTHENTICATED_STREAMS_MAX: u32 = 1;

/// Time limit of a connection without a certificate. It includes the time to wait for a leader.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_secs(30);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval of HTTP/2 pings, and the timeout after which a connection without a response is closed.
const PING_INTERVAL: Duration = Duration::from_secs(5);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval for agents. Its timer wakes the connection although heartbeats arrive. With the shorter
/// one, it would do so once for each heartbeat.
const AGENT_PING_INTERVAL: Duration = Duration::from_secs(10);

/// How long connections may take to close at shutdown. Sessions do not end by themselves.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Handles the requests that this listener does not handle itself.
pub(crate) type Handler =
    Arc<dyn Fn(PeerIdentity, Request<Incoming>) -> Pin<Box<dyn Future<Output = Response<Body>> + Send>> + Send + Sync>;

/// Serves the API to a client on a node, whose connection an agent forwards.
pub(crate) type ClientHandler =
    Arc<dyn Fn(TlsStream<TcpStream>, Origin) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync>;

/// The cluster listener. Connections share it.
pub(crate) struct ClusterListener {
    consensus: Consensus,
    admission: Admission,
    tls: Arc<ServerConfig>,
    handler: Handler,
    client_handler: ClientHandler,
    limiter: ConnectionLimiter,
    unauthenticated: UnauthenticatedLimiter,
}

impl ClusterListener {
    pub(crate) fn new(
        consensus: Consensus,
        agents: Arc<Agents>,
        credentials: Credentials,
        handler: Handler,
        client_handler: ClientHandler,
        limiter: ConnectionLimiter,
        unauthenticated_max: usize,
    ) -> Result<Arc<Self>, drover_pki::Error> {
        // A master that could admit no node does not start.
        credentials.load_authority()?;
        let tls = tls::server_config(&credentials);
        let unauthenticated = UnauthenticatedLimiter::new(unauthenticated_max);
        let admission = Admission { consensus: consensus.clone(), agents, credentials };
        Ok(Arc::new(Self { consensus, admission, tls, handler, client_handler, limiter, unauthenticated }))
    }

    /// Accepts connections until `shutdown`, and requests membership for this master.
    pub(crate) async fn run(self: Arc<Self>, listener: TcpListener, shutdown: CancellationToken) {
        let tracker = TaskTracker::new();
        let (consensus, stop) = (self.consensus.clone(), shutdown.clone());
        tracker.spawn(async move {
            tokio::select! {
                () = consensus.request_membership() => {}
                () = stop.cancelled() => {}
            }
        });
        loop {
            let next = tokio::select! {
                () = shutdown.cancelled() => break,
                next = listener.accept() => next,
            };
            let Some((stream, peer)) = accepted(next).await else { continue };
            // Every peer is unauthenticated until the TLS handshake is complete.
            let permit = tokio::select! {
                () = shutdown.cancelled() => break,
                permit = self.unauthenticated.acquire() => permit,
            };
            let (shared, shutdown) = (self.clone(), shutdown.clone());
            tracker.spawn(shared.serve_connection(stream, peer.ip(), permit, shutdown));
        }
        drop(listener);
        tracker.close();
        tracker.wait().await;
    }

    async fn serve_connection(
        self: Arc<Self>,
        stream: TcpStream,
        address: IpAddr,
        unauthenticated: UnauthenticatedPermit,
        shutdown: CancellationToken,
    ) {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "TCP_NODELAY not set, ignoring");
        }
        let from = stream.peer_addr().map_or_else(|_| "unknown".to_owned(), |address| address.to_string());
        let trusted = self.admission.credentials.trusted_number();
        let handshake = async {
            // While thousands of nodes connect, some time out in the kernel's queue. A handshake for them would delay the others.
            if stream.ready(Interest::READABLE).await?.is_read_closed() {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            TlsAcceptor::from(self.tls.clone()).accept(stream).await
        };
        let stream = tokio::select! {
            // An agent completes its side of the handshake first, and then sends the request of its client.
            () = shutdown.cancelled().then(|()| tokio::time::sleep(LAST_REQUEST_TIMEOUT)) => return,
            () = unauthenticated.must_close() => return,
            accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake) => match accepted {
                Ok(Ok(stream)) => stream,
                Ok(Err(error)) => return tracing::debug!(%from, %error, "TLS handshake failed"),
                Err(_) => return tracing::debug!(%from, "TLS handshake timed out"),
            },
        };
        // A certificate without an identity is treated like none.
        let shown = stream.get_ref().1.peer_certificates().and_then(|chain| Shown::of(chain.first()?.clone()));
        let peer = shown.map(|shown| Arc::new(Peer::new(shown, trusted)));
        if let Some(api) = tls::ForwardedApi::of(stream.get_ref().1) {
            drop(unauthenticated);
            // The certificate only shows that the client is on a node. Clients have a limit of their own, so that they cannot lock out nodes.
            if let Ok(agent) = self.check(peer.as_deref(), AGENT_PREFIX) {
                let origin = match api {
                    tls::ForwardedApi::Masters => Origin::Node,
                    tls::ForwardedApi::MesosAgent => Origin::MesosAgent(AgentId::new(agent.shown.peer.id.as_str())),
                };
                (self.client_handler)(stream, origin).await;
            }
            return;
        }
        // Authenticated peers have their own limit. At the limit the connection is closed, and the peer tries again.
        let (unauthenticated, _permit) = match &peer {
            None => (Some(unauthenticated), None),
            Some(_) => {
                unauthenticated.authenticated();
                let Ok(permit) = self.limiter.try_acquire(address) else { return };
                (None, Some(permit))
            }
        };
        let streams_max = if unauthenticated.is_some() { UNAUTHENTICATED_STREAMS_MAX } else { STREAMS_MAX };
        let is_agent = peer.as_ref().is_some_and(|peer| peer.is_agent());
        let (closing, listener, watched) = (shutdown.clone(), self.clone(), peer.clone());
        let rejected = OptionFuture::from(
            watched.as_ref().map(|peer| peer.rejected(&listener.consensus, &listener.admission.credentials)),
        );
        let service = service_fn(move |request| {
            let (shared, peer, closing) = (self.clone(), peer.clone(), closing.clone());
            async move { Ok::<_, Infallible>(shared.handle(peer.as_deref(), request, &closing).await) }
        });
        let mut http = http2::Builder::new(TokioExecutor::new());
        http.timer(TokioTimer::new()).max_concurrent_streams(streams_max).keep_alive_timeout(PING_TIMEOUT);
        if is_agent {
            http.keep_alive_interval(AGENT_PING_INTERVAL);
            http.initial_stream_window_size(STREAM_WINDOW).initial_connection_window_size(AGENT_WINDOW);
            http.max_frame_size(LARGE_FRAME_BYTES);
        } else {
            http.keep_alive_interval(PING_INTERVAL);
            // This sets the window of the connection to that of a single stream. That is fine where everything is read immediately.
            http.adaptive_window(true);
            if unauthenticated.is_none() {
                http.max_header_list_size(HEAD_MAX);
            }
        }
        let connection = http.serve_connection(TokioIo::new(stream), service);
        tokio::pin!(connection);
        let result = tokio::select! {
            result = connection.as_mut() => result,
            Some(()) = rejected => return tracing::info!(%from, "closing a connection with a key that a rotation has not kept"),
            () = must_close(unauthenticated.as_ref()) => return tracing::debug!(%from, "closing a connection without a certificate"),
            () = shutdown.cancelled() => {
                connection.as_mut().graceful_shutdown();
                tokio::time::timeout(DRAIN_TIMEOUT, connection).await.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = result {
            tracing::debug!(%from, error = &error as &dyn std::error::Error, "connection failed");
        }
    }

    async fn handle(&self, peer: Option<&Peer>, request: Request<Incoming>, closing: &CancellationToken) -> Response<Body> {
        let path = request.uri().path();
        if [JOIN_PATH, FORMER_PATH].contains(&path) {
            return self.admission.admit(request).await;
        }
        // An old state admits removed nodes, and lacks tasks, keys and tokens. These paths lead to a leader.
        let needs_state =
            !path.starts_with(RAFT_PREFIX) && ![MEMBERS_PATH, SESSION_PATH, RENEW_PATH, SHOW_PATH].contains(&path);
        if peer.is_some() && needs_state && !self.consensus.catches_up().await {
            http::body::discard(request);
            return catching_up();
        }
        let node = match self.check(peer, path) {
            Ok(peer) => peer,
            Err(problem) => {
                http::body::discard(request);
                return problem.into();
            }
        };
        let response = self.route(&node.shown, request, closing).await;
        // It may contain a key that is newer than the check.
        if node.is_accepted(&self.consensus) { response } else { former_authority().into() }
    }

    async fn route(&self, shown: &Shown, request: Request<Incoming>, closing: &CancellationToken) -> Response<Body> {
        let (path, peer) = (request.uri().path(), shown.peer.clone());
        if [SESSION_PATH, RENEW_PATH, SHOW_PATH].contains(&path) {
            shown.record(&self.consensus, &self.admission.credentials).await;
        }
        if path == SHOW_PATH {
            return body::read::<()>(request).await.map_or_else(Response::from, |()| json(StatusCode::OK, &()));
        }
        if path == RENEW_PATH {
            return self.admission.renew(shown, request).await;
        }
        if path == CONFIGURATION_PATH {
            return self.record_configuration(&peer, request).await.unwrap_or_else(Response::from);
        }
        if path.starts_with(RAFT_PREFIX) {
            return self.consensus.serve(&peer, request, closing).await;
        }
        if path == MEMBERS_PATH {
            return self.add_master(&peer, request).await;
        }
        (self.handler)(peer, request).await
    }

    /// Returns the peer if its certificate permits this path.
    fn check<'a>(&self, node: Option<&'a Peer>, path: &str) -> Result<&'a Peer, ProblemResponse> {
        let node = node.ok_or_else(|| ProblemResponse::forbidden("this needs a certificate of the cluster"))?;
        let peer = node.is_accepted(&self.consensus).then_some(&node.shown.peer).ok_or_else(former_authority)?;
        // Raft messages have their own response for a removed master, and a leader that removes itself has to complete the change. A removed
        // agent gets an empty assignment in its session.
        let is_handled_there = path.starts_with(RAFT_PREFIX) || path == SESSION_PATH;
        if !is_handled_there && self.consensus.read(|state| state.is_revoked(&peer.id)) {
            return Err(ProblemResponse::new(StatusCode::GONE, code::FORBIDDEN, "this node was removed from the cluster")
                .because(format!("the peer is {peer}"))
                .remedy("delete only `agent` or `master` in its data directory, which also has the volumes, and let it join with a new token"));
        }
        let wanted = if path.starts_with(AGENT_PREFIX) { Role::Agent } else { Role::Master };
        if ![RENEW_PATH, SHOW_PATH, CONFIGURATION_PATH].contains(&path) && peer.role != wanted {
            return Err(ProblemResponse::forbidden(format!("{path} is for a {wanted}'s certificate"))
                .because(format!("the peer is {peer}")));
        }
        Ok(node)
    }

    async fn record_configuration(
        &self,
        peer: &PeerIdentity,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, ProblemResponse> {
        let report = body::parse(&body::read_up_to(request, body::CONFIGURATION_LIMIT).await?)?;
        configurations::record(&self.consensus, peer, &report).await?;
        Ok(json(StatusCode::OK, &()))
    }

    /// Adds a master to the members, at its own request.
    async fn add_master(&self, peer: &PeerIdentity, request: Request<Incoming>) -> Response<Body> {
        let request: AddMasterRequest = match body::read(request).await {
            Ok(request) => request,
            Err(problem) => return problem.into(),
        };
        if peer.master_id() != Some(request.id) || peer.name != request.name {
            return answer(StatusCode::FORBIDDEN, format!("{peer} asks for another master"), None);
        }
        let AddMasterRequest { id, name, address, supported_version } = request;
        let added = self.consensus.add_master(id, &name, &address, supported_version).await;
        match added {
            Ok(()) => {
                let members = self.consensus.members();
                let reason = members.into_iter().find(|member| member.id == id).and_then(|member| member.reason);
                answer(StatusCode::OK, reason.unwrap_or_default(), None)
            }
            Err(MembershipError::NotLeader { leader }) => {
                let leader = leader.map(|leader| leader.address);
                answer(StatusCode::MISDIRECTED_REQUEST, "this master does not lead".to_owned(), leader)
            }
            Err(error @ MembershipError::Removed(_)) => answer(StatusCode::GONE, error.to_string(), None),
            Err(
                error @ (MembershipError::Conflict { .. }
                | MembershipError::TooOld { .. }
                | MembershipError::Unreachable { .. }),
            ) => answer(StatusCode::CONFLICT, error.to_string(), None),
            Err(error) => answer(StatusCode::SERVICE_UNAVAILABLE, error.to_string(), None),
        }
    }
}

/// Waits until an unauthenticated connection has to be closed. Never returns for another one.
async fn must_close(permit: Option<&UnauthenticatedPermit>) {
    match permit {
        None => std::future::pending().await,
        Some(permit) => tokio::time::timeout(UNAUTHENTICATED_TIMEOUT, permit.must_close()).await.unwrap_or(()),
    }
}

/// A master that has forwarded a request sends it to the next leader.
fn catching_up() -> Response<Body> {
    let mut response =
        Response::from(ProblemResponse::no_leader("this master has not caught up with the cluster since its start"));
    response.headers_mut().insert(http::forward::NOT_LEADER, hyper::header::HeaderValue::from_static("true"));
    response
}

fn former_authority() -> ProblemResponse {
    ProblemResponse::forbidden("the authority of this certificate has been replaced")
}

fn answer(status: StatusCode, error: String, leader: Option<String>) -> Response<Body> {
    json(status, &AddMasterResponse { error, leader })
}

#[cfg(test)]
pub(crate) mod tests;
