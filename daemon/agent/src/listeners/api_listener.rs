//! Serves the API of the masters to the programs on this node: its tasks, and `drover` with a token.
//!
//! ```text
//! client ── HTTP, 127.0.0.1:7070 ──▶ agent ── TLS, cluster listener ──▶ leader
//! ```
//! The agent does not read the requests. It forwards the bytes of each client over a connection of their own, and the
//! leader applies its limits and timeouts there. To the leader this is an unknown client: the agent's certificate gives it
//! no rights, and its requests need a token.
//!
//! A second listener, `[agent] mesos_listen`, works in the same way. Its clients get Mesos' agent API from the leader.
//!
//! A connection is closed soon after the leader has changed. So a framework notices that it has to subscribe again.

use crate::config::ApiListen;
use crate::listeners::listening::{Responder, accept, serve};
use crate::streams::StreamOpener;
use anyhow::Context;
use bytes::Bytes;
use drover_api::drover::{PROBLEM_JSON, Problem, code};
use drover_pki::tls::ForwardedApi;
use drover_systemd::kept_sockets;
use drover_transport::client::{error_chain, full};
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::server::conn::http1;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioTimer;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// The name under which systemd keeps the listening socket while the agent restarts.
pub(super) const API_SOCKET: &str = "api";

/// The same for Mesos' agent API.
pub(super) const MESOS_SOCKET: &str = "mesos";

/// Most clients at a time. Further ones are disconnected.
const CLIENTS_MAX: usize = 64;

/// How long a client waits for the election of a leader, as at a master.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection stays open after the leader has changed. One that hands over still responds, and tells the client to connect again.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a client may take to send a request that the agent rejects, and to read the response.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens the listener, if this node needs one. `kept`: the socket of this agent before it was restarted. If there were none,
/// a task could take the port in the meantime, and would receive the tokens of others.
///
/// # Errors
/// The configured address cannot be used.
pub(crate) async fn open(
    api: ForwardedApi,
    listen: ApiListen,
    kept: Option<std::net::TcpListener>,
) -> anyhow::Result<Option<TcpListener>> {
    let (name, what) = match api {
        ForwardedApi::Masters => (API_SOCKET, "the API of the masters"),
        ForwardedApi::MesosAgent => (MESOS_SOCKET, "Mesos' agent API"),
    };
    let address = match listen {
        ApiListen::Off | ApiListen::AtMaster(_) => None,
        ApiListen::Default(address) | ApiListen::At(address) => Some(address),
    };
    if let Some(kept) = kept {
        if address.is_some() && kept.local_addr().ok() == address {
            kept.set_nonblocking(true)?;
            return Ok(Some(TcpListener::from_std(kept)?));
        }
        // Another address is configured, or a master on this machine needs the port now.
        kept_sockets::remove(name)?;
    }
    let Some(address) = address else { return Ok(None) };
    let listener = match TcpListener::bind(address).await {
        Ok(listener) => listener,
        Err(error) if matches!(listen, ApiListen::Default(_)) => {
            warn!(%address, %error, "no API for tasks: cannot listen on the default address; set [agent] api_listen");
            return Ok(None);
        }
        Err(error) => return Err(error).with_context(|| format!("cannot serve the API on {address} ([agent] {name}_listen)")),
    };
    info!(%address, "{what} is at http://{address}");
    if let Err(error) = kept_sockets::keep(name, &listener) {
        warn!("while the agent restarts, another program can take the port of the API: {error}");
    }
    Ok(Some(listener))
}

/// Serves clients until `shutdown`.
pub(crate) async fn run(api: ForwardedApi, listener: TcpListener, leaders: StreamOpener, shutdown: CancellationToken) {
    let permits = Arc::new(Semaphore::new(CLIENTS_MAX));
    while let Some(client) = shutdown.run_until_cancelled(accept(&listener)).await {
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };
        let (leaders, shutdown) = (leaders.clone(), shutdown.clone());
        tokio::spawn(async move {
            shutdown.run_until_cancelled(forward(api, client, &leaders)).await;
            drop(permit);
        });
    }
}

/// Forwards a connection until the client or the leader closes it, or another master leads.
async fn forward(api: ForwardedApi, mut client: TcpStream, leaders: &StreamOpener) {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let ((mut from_leader, mut to_leader), mut current) = loop {
        let Ok(Some((leader, mut current))) = timeout_at(deadline, leaders.leader()).await else {
            return reject(client, "this node has no connection to a leader".to_owned()).await;
        };
        match leader.connect_to_api(api).await {
            Ok(connection) => break (tokio::io::split(connection), current),
            Err(error) if error.is_about_release() => {
                let address = leader.address();
                let reason =
                    format!("the leader {address} runs an earlier release, which serves no clients of agents: upgrade it");
                return reject(client, reason).await;
            }
            // The leader may just have stopped. It has nothing of the request, so its successor can get it.
            Err(error) => {
                if !matches!(timeout_at(deadline, current.changed()).await, Ok(Ok(()))) {
                    return reject(client, error_chain(&error)).await;
                }
            }
        }
    };
    if let Err(error) = client.set_nodelay(true) {
        debug!(%error, "cannot switch off Nagle's algorithm, ignoring");
    }
    let (mut from_client, mut to_client) = client.split();
    let requests = async {
        // An error means that one of the two has disconnected. The leader then closes its end, after the last response.
        tokio::io::copy(&mut from_client, &mut to_leader).await.ok();
        to_leader.shutdown().await.ok();
        std::future::pending::<()>().await;
    };
    let is_outdated = async {
        // An error means that the session has stopped, and the leader is lost with it.
        current.changed().await.ok();
        tokio::time::sleep(LAST_RESPONSE_TIMEOUT).await;
    };
    tokio::select! {
        _ = tokio::io::copy(&mut from_leader, &mut to_client) => {}
        () = requests => {}
        () = is_outdated => debug!("closing the connection of a client: the leader has changed"),
    }
}

/// Responds to the request of a client. The masters have received nothing of it.
async fn reject(client: TcpStream, reason: String) {
    let problem = Problem {
        reason: None,
        error: "no master can be reached through the agent of this node".to_owned(),
        because: Some(reason),
        remedy: Some("try again in a few seconds; or look for the cause: drover doctor".to_owned()),
        code: code::NO_LEADER.to_owned(),
        ..Problem::default()
    };
    let body = Bytes::from(drover_core::model::json::to_vec(&problem));
    let respond: Responder = Box::new(move |_| {
        let mut response = Response::new(full(body.clone()));
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        Box::pin(std::future::ready(response))
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).keep_alive(false);
    // An error means that the client has disconnected.
    tokio::time::timeout(REJECTION_TIMEOUT, serve(&server, client, respond)).await.ok();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::streams::StreamConnection;
    use drover_pki::tls::{self, Expect};
    use drover_pki::{Credentials, Role, directory};
    use drover_transport::client::ClusterClient;
    use tokio::io::AsyncReadExt;
    use tokio::sync::watch;
    use tokio_rustls::TlsAcceptor;
    use tokio_rustls::rustls::ServerConfig;

    #[derive(PartialEq)]
    enum Leader {
        Usual,
        OfEarlierRelease,
        /// It takes over from one that closes the connection during the handshake.
        Successor,
    }

    /// Connects a client through an agent to a leader that returns all bytes. Returns also the agent's present leader.
    async fn connect(kind: Leader) -> (TcpStream, watch::Sender<Option<Arc<StreamConnection>>>) {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (master, former, listener) = (bind().await, bind().await, bind().await);
        let (address, api) = (master.local_addr().unwrap().to_string(), listener.local_addr().unwrap());
        let directory = tempfile::tempdir().unwrap();
        directory::init_cluster(directory.path(), "n1", &address, true).unwrap();
        let credentials = |role| Credentials::load(directory.path(), role).unwrap();
        let mut config = ServerConfig::clone(&tls::server_config(&credentials(Role::Master)));
        if kind == Leader::OfEarlierRelease {
            config.alpn_protocols.truncate(1);
        }
        tokio::spawn(async move {
            let accepted = TlsAcceptor::from(Arc::new(config)).accept(master.accept().await.unwrap().0).await;
            let Ok(stream) = accepted else { return };
            assert_eq!(ForwardedApi::of(stream.get_ref().1), Some(ForwardedApi::Masters));
            let (mut received, mut sent) = tokio::io::split(stream);
            tokio::io::copy(&mut received, &mut sent).await.ok();
        });
        let session = |address: String| {
            Some(StreamConnection::for_session(&ClusterClient::new(&credentials(Role::Agent), address, Expect::AnyMaster)))
        };
        let first = if kind == Leader::Successor { former.local_addr().unwrap().to_string() } else { address.clone() };
        let (leader, leaders) = watch::channel(session(first));
        tokio::spawn(run(ForwardedApi::Masters, listener, StreamOpener::new(leaders), CancellationToken::new()));
        let client = TcpStream::connect(api).await.unwrap();
        if kind == Leader::Successor {
            drop(former.accept().await.unwrap());
            leader.send_replace(session(address));
        }
        (client, leader)
    }

    #[tokio::test]
    async fn a_client_is_connected_to_the_leader_until_another_master_leads() {
        let (mut client, leader) = connect(Leader::Usual).await;
        let mut received = [0; 5];
        client.write_all(b"bytes").await.unwrap();
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"bytes");
        leader.send_replace(None);
        client.write_all(b"later").await.unwrap();
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"later", "a request that meets the handover gets its response");
        assert_eq!(client.read(&mut received).await.unwrap(), 0, "the connection is closed");
    }

    #[tokio::test]
    async fn a_client_that_is_too_late_for_a_leader_gets_its_successor() {
        let (mut client, _leader) = connect(Leader::Successor).await;
        let (request, mut received) = (b"GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n", [0; 12]);
        client.write_all(request).await.unwrap();
        client.read_exact(&mut received).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&received), "GET /ping HT");
    }

    #[tokio::test]
    async fn a_leader_that_does_not_support_this_is_named() {
        let (mut client, _leader) = connect(Leader::OfEarlierRelease).await;
        client.write_all(b"GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("runs an earlier release"), "{response}");
    }

    #[tokio::test]
    async fn a_kept_socket_is_used_again_if_its_address_is_still_configured() {
        let kept = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = kept.local_addr().unwrap();
        let again =
            open(ForwardedApi::Masters, ApiListen::Default(address), Some(kept.try_clone().unwrap())).await.unwrap().unwrap();
        assert_eq!(again.local_addr().unwrap(), address);
        assert!(
            open(ForwardedApi::Masters, ApiListen::Default(address), None).await.unwrap().is_none(),
            "another program uses the port"
        );
        let error = open(ForwardedApi::Masters, ApiListen::At(address), None).await.unwrap_err().to_string();
        assert!(error.contains("[agent] api_listen"), "{error}");
        assert!(open(ForwardedApi::Masters, ApiListen::AtMaster(address), Some(kept)).await.unwrap().is_none());
    }
}
