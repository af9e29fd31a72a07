//! Client of the cluster listener: one HTTP/2 connection to one master, which is opened when needed and kept.
//!
//! Agents use it for their session with the leader, masters to forward requests and for Raft, and new nodes to join. After a
//! connection has failed, the next request opens a new one. Requests are never repeated here, because only the caller knows
//! which of them may be.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::header::DATE;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::ClientConfig;
use rustls_pki_types::{CertificateDer, IpAddr, ServerName};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use drover_pki::directory::host_of;
use drover_pki::tls::{self, Expect};
use drover_pki::{Credentials, JoinToken};

/// An error while a body is being produced.
pub type BodyError = Box<dyn std::error::Error + Send + Sync>;

/// Body of a request to the cluster listener, or of a response from it.
pub type Body = http_body_util::combinators::UnsyncBoxBody<Bytes, BodyError>;

/// A body with this content.
pub fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// A body without content.
pub fn empty() -> Body {
    full(Bytes::new())
}

/// Timeout for opening a connection, including TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The same for the session of an agent. After a change of the leader, thousands wait for their handshake. If one stopped waiting, the
/// leader would have to start its handshake again, and more would time out behind it.
const SESSION_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for the response to a small request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval of HTTP/2 pings, also on idle connections.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// Timeout for the response to a ping. Together with the interval, it limits the time until a lost peer is detected that has
/// closed nothing (no FIN, no RST).
const PING_TIMEOUT: Duration = Duration::from_secs(5);

/// Flow-control window of a response, in bytes: how much a slow reader may leave unread.
const RESPONSE_WINDOW: u32 = 256 << 10;

/// Flow-control window of a connection, in bytes: large enough for all concurrent responses, so that an unread one does not
/// block the others.
const CONNECTION_WINDOW: u32 = 4096 * RESPONSE_WINDOW;

/// Size limit of the frames of a transfer, in bytes. With HTTP/2's default of 16 KiB, there are four times as many system calls.
pub const LARGE_FRAME_BYTES: u32 = 64 << 10;

/// An error with all its causes in one line: `n2:7071 cannot be reached: Connection refused`.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Why a request to a master failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Not `host:port`.
    #[error("{0:?} is not an address: write host:port")]
    BadAddress(String),
    /// The host name cannot be resolved.
    #[error("the name in {address} has no address")]
    NoAddress {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The connection cannot be opened.
    #[error("{address} cannot be reached")]
    Unreachable {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The peer is not the expected master, or does not accept the client's certificate.
    #[error("{address} refused TLS, or is not a master of this cluster")]
    Handshake {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// There was no response within the timeout.
    #[error("{address} did not answer in time")]
    Timeout {
        /// Address of the master.
        address: String,
    },
    /// The connection was closed, and the master has not got the request.
    #[error("the connection to {address} was closed before the request")]
    Closed {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: hyper::Error,
    },
    /// The connection failed before the response.
    #[error("the connection to {address} broke")]
    Broken {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: hyper::Error,
    },
    /// The body of the response could not be read.
    #[error("cannot read the response of {address}")]
    Answer {
        /// Address of the master.
        address: String,
        /// Cause.
        #[source]
        source: BodyError,
    },
    /// The response exceeds the caller's limit.
    #[error("the response of {address} is too long")]
    TooLong {
        /// Address of the master.
        address: String,
    },
}

impl ClientError {
    /// Whether the master's certificate was rejected because it is not valid at the time of this machine's clock.
    pub fn is_about_time(&self) -> bool {
        use rustls::CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
        let Some(rustls::Error::InvalidCertificate(why)) = self.tls_error() else { return false };
        matches!(why, Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
    }

    /// Whether the peer's certificate was rejected. Other handshakes fail because the peer stops, or does not use TLS.
    pub fn is_about_certificate(&self) -> bool {
        matches!(self.tls_error(), Some(rustls::Error::InvalidCertificate(_)))
    }

    /// Whether the master does not support [`ClusterClient::connect_to_api`], because it runs an earlier release.
    pub fn is_about_release(&self) -> bool {
        matches!(self.tls_error(), Some(rustls::Error::AlertReceived(rustls::AlertDescription::NoApplicationProtocol)))
    }

    fn tls_error(&self) -> Option<&rustls::Error> {
        let Self::Handshake { source, .. } = self else { return None };
        source.get_ref()?.downcast_ref()
    }
}

/// A client of one master, with its connection. Clones share the connection.
#[derive(Clone)]
pub struct ClusterClient {
    inner: Arc<Inner>,
}

struct Inner {
    address: String,
    tls: Arc<ClientConfig>,
    /// Size limit of the frames that it receives; `None`: the default.
    frame_bytes: Option<u32>,
    connect_timeout: Duration,
    connection: Mutex<Option<SendRequest<Body>>>,
}

impl ClusterClient {
    /// Creates a client of the master at `address` (`host:port`). Does not connect yet.
    pub fn new(credentials: &Credentials, address: impl Into<String>, expect: Expect) -> Self {
        Self::with_tls(address, tls::client_config(credentials, expect))
    }

    /// Creates a client of the master at `address`, for a node that only has a token.
    pub fn joining(token: &JoinToken, address: impl Into<String>) -> Self {
        Self::with_tls(address, tls::joining_config(token))
    }

    /// Creates a client that accepts a master of any cluster at `address`, to test whether one responds. Do not send secrets
    /// with it.
    pub fn unauthenticated(address: impl Into<String>) -> Self {
        Self::with_tls(address, tls::unauthenticated_config())
    }

    fn with_tls(address: impl Into<String>, tls: Arc<ClientConfig>) -> Self {
        Self::with_limits(address.into(), tls, None, CONNECT_TIMEOUT)
    }

    fn with_limits(address: String, tls: Arc<ClientConfig>, frame_bytes: Option<u32>, connect_timeout: Duration) -> Self {
        Self { inner: Arc::new(Inner { address, tls, frame_bytes, connect_timeout, connection: Mutex::new(None) }) }
    }

    /// A client of the same master with its own connection. For large or slowly read responses, which must not delay others.
    #[must_use]
    pub fn apart(&self) -> Self {
        Self::with_tls(self.inner.address.clone(), self.inner.tls.clone())
    }

    /// As [`Self::apart`], with frames of [`LARGE_FRAME_BYTES`]. For a connection that carries one large stream.
    #[must_use]
    pub fn for_transfer(&self) -> Self {
        Self::with_limits(self.inner.address.clone(), self.inner.tls.clone(), Some(LARGE_FRAME_BYTES), CONNECT_TIMEOUT)
    }

    /// As [`Self::apart`], but it waits longer for a master that has accepted the TCP connection. For the session of an agent.
    #[must_use]
    pub fn for_session(&self) -> Self {
        Self::with_limits(self.inner.address.clone(), self.inner.tls.clone(), None, SESSION_CONNECT_TIMEOUT)
    }

    /// Address of the master.
    pub fn address(&self) -> &str {
        &self.inner.address
    }

    /// Sends a request, and opens a connection if there is none. The URI of the request only needs a path.
    ///
    /// Waits for the head of the response without a timeout. Dropping the future cancels the request.
    pub async fn send(&self, mut request: Request<Body>) -> Result<Response<Incoming>, ClientError> {
        // HTTP/2 requires scheme and authority. TLS has already verified the master.
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        *request.uri_mut() = hyper::Uri::builder()
            .scheme("https")
            .authority(self.inner.address.as_str())
            .path_and_query(path)
            .build()
            .map_err(|_| ClientError::BadAddress(self.inner.address.clone()))?;
        send_on(self.sender().await?, &self.inner.address, request).await
    }

    /// Sends a request and reads the whole response, with at most `limit` bytes.
    pub async fn call(&self, request: Request<Body>, limit: usize) -> Result<Response<Bytes>, ClientError> {
        let (head, body) = self.send(request).await?.into_parts();
        let body = Limited::new(body, limit).collect().await.map_err(|source| {
            let address = self.inner.address.clone();
            match source.is::<LengthLimitError>() {
                true => ClientError::TooLong { address },
                false => ClientError::Answer { address, source },
            }
        })?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Opens a connection to the master's API, for a client whose bytes this node forwards. The certificate of this node gives
    /// the client no rights. Needs the credentials of an agent.
    pub async fn connect_to_api(&self, api: tls::ForwardedApi) -> Result<TlsStream<TcpStream>, ClientError> {
        let mut config = ClientConfig::clone(&self.inner.tls);
        config.alpn_protocols = vec![api.alpn().to_vec()];
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, self.connect_tls(config.into())).await;
        connected.map_err(|_| ClientError::Timeout { address: self.inner.address.clone() })?
    }

    /// The certificate of the authority that the master shows in the TLS handshake. Sends no request.
    pub async fn authority(&self) -> Result<CertificateDer<'static>, ClientError> {
        let address = || self.inner.address.clone();
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, self.connect_tls(self.inner.tls.clone())).await;
        let stream = connected.map_err(|_| ClientError::Timeout { address: address() })??;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.get(1)).cloned();
        certificate.ok_or_else(|| ClientError::Handshake { address: address(), source: std::io::Error::other("no authority") })
    }

    /// By how many seconds this machine's clock is ahead of the master's; negative if it is behind. Uses the `Date` header,
    /// which every response has.
    pub async fn clock_ahead(&self) -> Result<i64, ClientError> {
        let request = Request::get("/").body(empty()).expect("a constant path makes a request");
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.send(request)).await;
        let response = response.map_err(|_| ClientError::Timeout { address: self.inner.address.clone() })??;
        let here = SystemTime::now();
        let there = response.headers().get(DATE).and_then(|date| date.to_str().ok());
        let there = there.and_then(|date| httpdate::parse_http_date(date).ok()).unwrap_or(here);
        let seconds = |span: Duration| i64::try_from(span.as_secs()).unwrap_or(i64::MAX);
        Ok(here.duration_since(there).map_or_else(|behind| -seconds(behind.duration()), seconds))
    }

    /// Drops the connection, so that the next request opens a new one. For callers whose request has timed out.
    pub fn disconnect(&self) {
        // If the lock is held, a new connection is already being opened.
        if let Ok(mut connection) = self.inner.connection.try_lock() {
            connection.take();
        }
    }

    async fn sender(&self) -> Result<SendRequest<Body>, ClientError> {
        if let Ok(slot) = self.inner.connection.try_lock()
            && let Some(sender) = slot.as_ref().filter(|sender| !sender.is_closed())
        {
            return Ok(sender.clone());
        }
        self.clone()
            .start_connecting()
            .await
            .unwrap_or_else(|_| Err(ClientError::Timeout { address: self.inner.address.clone() }))
    }

    /// In its own task, because a caller with a very short timeout would otherwise never get a connection.
    fn start_connecting(self) -> JoinHandle<Result<SendRequest<Body>, ClientError>> {
        tokio::spawn(async move { self.connected().await })
    }

    async fn connected(&self) -> Result<SendRequest<Body>, ClientError> {
        // The lock is held while connecting, so that concurrent requests use the same connection.
        let mut slot = self.inner.connection.lock().await;
        if let Some(sender) = slot.as_ref().filter(|sender| !sender.is_closed()) {
            return Ok(sender.clone());
        }
        *slot = None;
        let address = || self.inner.address.clone();
        let sender = tokio::time::timeout(self.inner.connect_timeout, self.connect())
            .await
            .map_err(|_| ClientError::Timeout { address: address() })??;
        *slot = Some(sender.clone());
        Ok(sender)
    }

    async fn connect_tls(&self, config: Arc<ClientConfig>) -> Result<TlsStream<TcpStream>, ClientError> {
        let address = || self.inner.address.clone();
        let name = server_name(&self.inner.address).ok_or_else(|| ClientError::BadAddress(address()))?;
        let tcp = async {
            let found = lookup_host(&self.inner.address).await;
            let found: Vec<SocketAddr> =
                found.map_err(|source| ClientError::NoAddress { address: address(), source })?.collect();
            TcpStream::connect(found.as_slice()).await.map_err(|source| ClientError::Unreachable { address: address(), source })
        };
        // Also for a session: the kernel's pauses between its attempts grow, and would delay the return after a partition.
        let tcp =
            tokio::time::timeout(CONNECT_TIMEOUT, tcp).await.map_err(|_| ClientError::Timeout { address: address() })??;
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%error, "cannot switch off Nagle's algorithm, ignoring");
        }
        let connected = TlsConnector::from(config).connect(name, tcp).await;
        connected.map_err(|error| {
            let source = match error.get_ref().and_then(|error| error.downcast_ref()) {
                // The verifier's own reason, which rustls would call an unexpected error.
                Some(rustls::Error::General(reason)) => std::io::Error::other(reason.clone()),
                _ => error,
            };
            ClientError::Handshake { address: address(), source }
        })
    }

    async fn connect(&self) -> Result<SendRequest<Body>, ClientError> {
        let address = || self.inner.address.clone();
        let stream = self.connect_tls(self.inner.tls.clone()).await?;
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(RESPONSE_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_frame_size(self.inner.frame_bytes)
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|source| ClientError::Closed { address: address(), source })?;
        let address = address();
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%address, error = &error as &dyn std::error::Error, "connection closed");
            }
        });
        Ok(sender)
    }
}

impl std::fmt::Debug for ClusterClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterClient").field("address", &self.inner.address).finish_non_exhaustive()
    }
}

/// A master that stops answers the requests that it has accepted. Its GOAWAY refuses the later ones, so they can be sent to another.
async fn send_on(
    mut sender: SendRequest<Body>,
    address: &str,
    request: Request<Body>,
) -> Result<Response<Incoming>, ClientError> {
    sender.try_send_request(request).await.map_err(|mut error| {
        let (address, is_unsent, source) = (address.to_owned(), error.take_message().is_some(), error.into_error());
        let cause = std::error::Error::source(&source).and_then(|cause| cause.downcast_ref::<h2::Error>());
        let is_refused = cause.is_some_and(|it| it.is_remote() && it.is_go_away() && it.reason() == Some(h2::Reason::NO_ERROR));
        if is_unsent || is_refused { ClientError::Closed { address, source } } else { ClientError::Broken { address, source } }
    })
}

/// Whether a text is a valid `host:port`.
pub fn is_address(text: &str) -> bool {
    let port = text.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    port.is_some_and(|port| port != 0) && server_name(text).is_some()
}

/// The server name for the TLS handshake. It must be valid, but is not verified.
fn server_name(address: &str) -> Option<ServerName<'static>> {
    let host = host_of(address)?;
    if let Ok(address) = host.parse::<std::net::IpAddr>() {
        return Some(ServerName::IpAddress(IpAddr::from(address)));
    }
    ServerName::try_from(host).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn pair() -> (SendRequest<Body>, tokio::io::DuplexStream) {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(near)).await.unwrap();
        tokio::spawn(connection);
        (sender, far)
    }

    async fn post(sender: SendRequest<Body>, body: Body) -> Result<(), ClientError> {
        send_on(sender, "n1:7071", Request::post("https://n1/").body(body).unwrap()).await.map(drop)
    }

    #[tokio::test]
    async fn a_master_that_stops_leaves_no_request_in_doubt() {
        for (clients, before_stop) in [(1, 1), (2, 3), (8, 5), (8, 20)] {
            let (sender, far) = pair().await;
            let mut answered = tokio::task::JoinSet::new();
            for delay in 0..clients {
                let sender = sender.clone();
                answered.spawn(async move {
                    let mut count = 0;
                    loop {
                        for _ in 0..delay {
                            tokio::task::yield_now().await;
                        }
                        match post(sender.clone(), empty()).await {
                            Ok(()) => count += 1,
                            Err(ClientError::Closed { .. }) => return count,
                            Err(error) => panic!("{error:?}"),
                        }
                    }
                });
            }
            let (mut server, mut received) = (h2::server::handshake(far).await.unwrap(), 0);
            while let Some(Ok((_, mut respond))) = server.accept().await {
                respond.send_response(Response::new(()), true).unwrap();
                received += 1;
                if received == before_stop {
                    server.graceful_shutdown();
                }
            }
            drop(server);
            assert_eq!(answered.join_all().await.iter().sum::<u32>(), received);
        }
    }

    #[tokio::test]
    async fn a_goaway_leaves_a_request_in_doubt_only_if_the_master_has_accepted_it() {
        for is_accepted in [true, false] {
            let (sender, far) = pair().await;
            let (sent, mut is_sent) = tokio::sync::watch::channel(false);
            let body = full(Bytes::from_static(b"write")).map_frame(move |frame| {
                sent.send_replace(true);
                frame
            });
            let server = async {
                is_sent.wait_for(|it| *it).await.unwrap();
                let mut server = h2::server::handshake(far).await.unwrap();
                let _accepted = if is_accepted { server.accept().await } else { None };
                server.abrupt_shutdown(h2::Reason::NO_ERROR);
                while server.accept().await.is_some() {}
                server
            };
            let (result, _server) = tokio::join!(post(sender, body.boxed_unsync()), server);
            let error = result.unwrap_err();
            assert_eq!(matches!(error, ClientError::Broken { .. }), is_accepted, "{error:?}");
        }
    }

    #[test]
    fn addresses() {
        for good in ["n1:7071", "10.0.0.1:1", "[::1]:7071", "n1.example.org:7071"] {
            assert!(server_name(good).is_some() && is_address(good), "{good}");
        }
        for bad in ["", "n1", ":7071", "a b:1"] {
            assert!(server_name(bad).is_none() && !is_address(bad), "{bad}");
        }
        for bad in ["n1:", "n1:0", "n1:x", "n1:70710"] {
            assert!(!is_address(bad), "{bad}");
        }
    }
}
