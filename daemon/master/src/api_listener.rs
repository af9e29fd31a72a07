//! The HTTP API on the network: HTTP/1.1 and HTTP/2, by default on the loopback address. On other addresses it uses TLS. Clients on the same
//! machine can also use [`crate::api_socket`].
//!
//! A connection is closed by its client, at shutdown, or when it is unused ([`watch`]). TCP keepalive closes it if the client has disappeared.
//! At the limit of connections, a new one gets a 503
//! response before it has sent a request. Plain HTTP from another machine gets a 400 response if the port uses TLS.

mod watch;

use crate::connections::{ConnectionLimiter, LAST_REQUEST_TIMEOUT, LimitReached, accepted};
use crate::http::{Api, KeepConnection, Origin};
use crate::metrics;
use drover_api::drover::{PROBLEM_JSON, Problem, code};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::service::service_fn;
use hyper::{Request, StatusCode, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use socket2::{SockRef, TcpKeepalive};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tracing::debug;
use watch::{Activity, Timeouts};

/// Concurrent requests on one HTTP/2 connection.
const STREAMS_MAX: u32 = 128;

/// Size of HTTP/2's send buffer for one request, in bytes.
const SEND_BUFFER: usize = 64 << 10;

/// How often an HTTP/2 client is pinged.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// When the connection of a client is closed that has disappeared (no FIN, no RST).
const LOST_AFTER: Duration = Duration::from_secs(120);

/// The kernel asks an idle client for a sign of life, so that it notices within [`LOST_AFTER`] that it has disappeared.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(15)).with_retries(4);

/// How long requests may take to finish at shutdown. Event streams never do.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of rejected connections that get a response at the same time. Further ones are closed without a response.
const REJECTED_MAX: usize = 64;

/// A permit for each of them, whichever listener has accepted the connection.
static REJECTIONS: Semaphore = Semaphore::const_new(REJECTED_MAX);

/// A connection over TCP, TLS or the socket. With one type for all of them, the HTTP servers are compiled once.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Accepts connections until `shutdown`. Without `tls`, they are not encrypted.
pub(crate) async fn run(listener: TcpListener, tls: Option<TlsAcceptor>, api: Arc<Api>, shutdown: CancellationToken) {
    let limits = api.config.limits;
    let limiter = ConnectionLimiter::new("api", limits.connections, limits.connections_per_peer);
    loop {
        let next = tokio::select! {
            () = shutdown.cancelled() => return,
            next = listener.accept() => next,
        };
        let Some((stream, peer)) = accepted(next).await else { continue };
        let permit = match limiter.try_acquire(peer.ip()) {
            Ok(permit) => permit,
            Err(limit) => {
                // A TLS client could not read the response.
                if tls.is_none() {
                    tokio::spawn(reject(stream, limit));
                }
                continue;
            }
        };
        if let Err(error) = stream.set_nodelay(true) {
            debug!(%error, "TCP_NODELAY not set, ignoring");
        }
        if let Err(error) = notice_lost_client(&stream, limits.stall_timeout) {
            debug!(%error, "TCP keepalive not set, ignoring");
        }
        let (api, tls, shutdown) = (Arc::clone(&api), tls.clone(), shutdown.clone());
        tokio::spawn(async move {
            let deadline = tokio::time::Instant::now() + limits.head_timeout;
            // If the client sends nothing in time, the TLS handshake below fails.
            let is_plain = tls.is_some() && tokio::time::timeout_at(deadline, is_plain_http(&stream)).await.unwrap_or(false);
            match tls.filter(|_| !is_plain) {
                // No other machine can read what is sent over the loopback address.
                None if is_plain && !peer.ip().to_canonical().is_loopback() => reject_plain_http(stream).await,
                None => serve(Box::new(stream), api, Origin::Client { is_tls: false }, shutdown).await,
                Some(tls) => match tokio::time::timeout_at(deadline, tls.accept(stream)).await {
                    Ok(Ok(stream)) => serve(Box::new(stream), api, Origin::Client { is_tls: true }, shutdown).await,
                    Ok(Err(error)) => debug!(%peer, %error, "TLS handshake failed"),
                    Err(_) => debug!(%peer, "TLS handshake timed out"),
                },
            }
            drop(permit);
        });
    }
}

/// Serves a client on a node, whose connection an agent forwards.
pub(crate) async fn serve_on_node(
    stream: TlsStream<TcpStream>,
    origin: Origin,
    api: Arc<Api>,
    limiter: ConnectionLimiter,
    shutdown: CancellationToken,
) {
    let connection = stream.get_ref().0;
    // An error means that it is closed.
    let Ok(agent) = connection.peer_addr() else { return };
    if let Err(error) = notice_lost_client(connection, api.config.limits.stall_timeout) {
        debug!(%error, "TCP keepalive not set, ignoring");
    }
    match limiter.try_acquire(agent.ip()) {
        Ok(permit) => {
            serve(Box::new(stream), api, origin, shutdown).await;
            drop(permit);
        }
        Err(limit) => reject(stream, limit).await,
    }
}

/// Lets the kernel close the connection when the client has disappeared. A client that only reads slowly has `stall_timeout`.
fn notice_lost_client(stream: &TcpStream, stall_timeout: Duration) -> io::Result<()> {
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&KEEPALIVE)?;
    // For data that the client does not acknowledge, such as the heartbeats of a stream. Then the client is not idle.
    socket.set_tcp_user_timeout(Some(LOST_AFTER.max(stall_timeout * 2)))
}

/// Whether a client uses HTTP without TLS.
async fn is_plain_http(stream: &TcpStream) -> bool {
    const TLS_HANDSHAKE: u8 = 22;
    let mut first = [0];
    matches!(stream.peek(&mut first).await, Ok(1)) && first[0] != TLS_HANDSHAKE
}

/// Serves one connection until it is closed.
pub(crate) async fn serve(stream: Box<dyn Stream>, api: Arc<Api>, origin: Origin, shutdown: CancellationToken) {
    let limits = api.config.limits;
    let timeouts = Timeouts { head: limits.head_timeout, idle: limits.idle_timeout, stall: limits.stall_timeout };
    let activity = Activity::new(timeouts);
    let (watched, is_of_node) = (activity.clone(), origin.is_through_agent());
    let service = service_fn(move |request: Request<Incoming>| {
        let (api, origin, in_flight) = (Arc::clone(&api), origin.clone(), watched.start(request.version()));
        async move {
            let leadership = api.consensus.leadership();
            let is_http1 = request.version() < Version::HTTP_2;
            let mut response = api.serve(request, origin).await;
            // The agent is about to close this connection, perhaps during the next request.
            if is_of_node && is_http1 && !leadership.borrow().is_me && response.status() != StatusCode::SWITCHING_PROTOCOLS {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            if response.extensions().get::<KeepConnection>().is_some() {
                in_flight.keep_connection();
            }
            Ok::<_, Infallible>(response.map(|body| in_flight.watch(body)))
        }
    });
    let mut server = auto::Builder::new(TokioExecutor::new());
    // `activity` closes connections without a complete head in time. hyper's timer would also close those of frameworks.
    server
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(None::<Duration>)
        .max_headers(limits.headers)
        .max_buf_size(limits.head)
        .keep_alive(true);
    server
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .max_header_list_size(u32::try_from(limits.head).unwrap_or(u32::MAX))
        .max_concurrent_streams(STREAMS_MAX)
        .max_send_buf_size(SEND_BUFFER);
    let connection = server.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::pin!(connection);
    let stopping = async {
        shutdown.cancelled().await;
        if is_of_node {
            tokio::time::sleep(LAST_REQUEST_TIMEOUT).await;
        }
    };
    let result = tokio::select! {
        result = connection.as_mut() => result,
        reason = activity.expired() => {
            metrics::CONNECTIONS_ENDED.inc([reason]);
            debug!(reason, "closing an unused connection");
            Ok(())
        }
        () = stopping => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(DRAIN_TIMEOUT, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = result {
        debug!(%error, "connection failed");
    }
}

async fn reject(stream: impl AsyncRead + AsyncWrite + Unpin, limit: LimitReached) {
    let problem = Problem {
        reason: None,
        error: "this master has too many connections".to_owned(),
        because: Some(format!("[master.limits] {} is reached", limit.key())),
        remedy: Some("try again in a moment, or use another master".to_owned()),
        code: code::LIMIT.to_owned(),
        ..Problem::default()
    };
    respond_and_close(stream, "503 Service Unavailable\r\nRetry-After: 1", &problem).await;
}

async fn reject_plain_http(stream: TcpStream) {
    let problem = Problem {
        reason: None,
        error: "this port uses TLS: use https".to_owned(),
        because: Some("plain HTTP from other machines needs [master.api] insecure = true".to_owned()),
        remedy: Some("the same with https:// in place of http://".to_owned()),
        code: code::BAD_REQUEST.to_owned(),
        ..Problem::default()
    };
    respond_and_close(stream, "400 Bad Request", &problem).await;
}

/// Sends a response without reading the request, and then keeps reading for a moment. If the connection were closed while the client is
/// still sending, the client would lose the response. `head` is the status, with any further headers.
async fn respond_and_close(mut stream: impl AsyncRead + AsyncWrite + Unpin, head: &str, problem: &Problem) {
    let Ok(_permit) = REJECTIONS.try_acquire() else { return };
    let body = drover_core::model::json::to_string(problem);
    let response = format!(
        "HTTP/1.1 {head}\r\nContent-Type: {PROBLEM_JSON}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    let sent = async {
        stream.write_all(response.as_bytes()).await?;
        stream.shutdown().await?;
        let mut rest = [0; 4096];
        while stream.read(&mut rest).await? > 0 {}
        Ok::<_, io::Error>(())
    };
    // Nothing more can be done for a client that has disconnected, or keeps sending.
    let _result = tokio::time::timeout(Duration::from_secs(1), sent).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn few_connections_get_a_response_when_they_are_rejected() {
        let permits = REJECTIONS.try_acquire_many(REJECTED_MAX as u32).unwrap();
        for (permits, has_response) in [(Some(permits), false), (None, true)] {
            let (mut client, server) = tokio::io::duplex(4096);
            client.shutdown().await.unwrap();
            reject(server, LimitReached::Total).await;
            drop(permits);
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert_eq!(response.starts_with("HTTP/1.1 503"), has_response, "{response}");
        }
    }
}
