//! Serves Mesos' executor API to the executors on this node, and what they read about their agent.
//!
//! ```text
//! executor ── HTTP, 127.0.0.1:7073 ──▶ listener ── ExecutorRequest ──▶ driver
//!          ◀──────────────────────── events ────────────────────────── driver
//! ```
//! Executors need no credentials: existing ones send none. Instead, the kernel knows the user of each connection, which must be
//! that of the executor's unit. Every task has a user of its own, unless its framework has chosen an account or an image.

use crate::listeners::listening::{Responder, accept, serve};
use bytes::Bytes;
use drover_core::model::ids::TaskId;
use drover_core::node::unit::unit_name;
use drover_mesos::Encoding;
use drover_mesos::executor::{Request as ExecutorCall, decode_call, request as read_request};
use drover_mesos::operator::MESOS_VERSION;
use drover_network::{Ends, owners};
use drover_systemd::cgroup::Tree;
use drover_systemd::{Systemd, kept_sockets};
use drover_transport::batch::batched;
use drover_transport::client::{Body, error_chain, full};
use drover_transport::records::one_per_chunk;
use futures_util::FutureExt;
use http_body_util::{BodyExt, Limited};
use hyper::body::{Body as _, Incoming};
use hyper::header::{ACCEPT, ALLOW, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::server::conn::http1;
use hyper::{Method, Request, Response, StatusCode};
use itertools::Itertools;
use std::collections::{HashMap, HashSet};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// The name under which systemd keeps the listening socket while the agent restarts.
pub(super) const EXECUTOR_SOCKET: &str = "executors";

/// Where the API is. Only programs on this machine reach it.
const ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7073);

const PATH: &str = "/api/v1/executor";

/// Most connections at a time, and most of one user. An executor has two.
const CONNECTIONS_MAX: (usize, usize) = (4096, 1024);

/// Most connections whose users are looked up together.
const LOOKUPS_MAX: usize = 256;

/// Maximum size of a call. One that subscribes contains tasks and updates.
const BODY_BYTES_MAX: usize = 16 << 20;

/// Larger calls wait until there is room for them in [`BODIES_BYTES_MAX`].
const SMALL_BODY_BYTES_MAX: usize = 64 << 10;

/// Maximum size of all larger calls that are being read.
const BODIES_BYTES_MAX: usize = 64 << 20;

/// How long a client may take to send a call.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the response to a call that can be repeated is delayed: some executors repeat it without a pause.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A request to the driver.
#[derive(Debug)]
pub(crate) enum ExecutorRequest {
    /// Find a running executor.
    Find {
        /// The framework's id, and its id of the executor.
        name: Name,
        /// Gets the task that is the executor, and whether it has an image.
        reply: oneshot::Sender<Option<((TaskId, bool), Systemd)>>,
    },
    /// Handle the call of an executor.
    Handle {
        /// The task that is the executor.
        executor: TaskId,
        call: ExecutorCall,
        /// The encoding of events for it.
        encoding: Encoding,
        /// Closes the connection when cancelled.
        connection: CancellationToken,
        reply: oneshot::Sender<Reply>,
    },
}

/// The framework's id, and its id of the executor.
pub(crate) type Name = (String, String);

/// The driver's reply to a call.
#[derive(Debug)]
pub(crate) enum Reply {
    /// It is persisted. The executor has to wait this long for the response.
    Accepted(Duration),
    /// The events for the executor.
    Subscribed(mpsc::Receiver<UnreadRecord>),
    Rejected(StatusCode, &'static str),
}

/// An encoded event, with a permit for its size until the executor has read it.
pub(crate) type UnreadRecord = (Vec<u8>, OwnedSemaphorePermit);

/// An error response.
type CallError = (StatusCode, String);

/// Opens the listener. `kept`: the socket of this agent before it was restarted. If there were none, a task could take the port
/// in the meantime, and would receive the calls of executors. `None`: another program uses the port.
pub(crate) async fn open(kept: Option<std::net::TcpListener>) -> Option<TcpListener> {
    let kept = kept.filter(|kept| kept.local_addr().is_ok_and(|address| address == SocketAddr::V4(ADDRESS)));
    let kept = kept.filter(|kept| kept.set_nonblocking(true).is_ok()).and_then(|kept| TcpListener::from_std(kept).ok());
    if kept.is_some() {
        return kept;
    }
    let opened = TcpListener::bind(ADDRESS).await;
    let listener = opened
        .inspect_err(|error| warn!(%error, "this node runs no executors of frameworks: cannot listen on {ADDRESS}"))
        .ok()?;
    info!("the API for executors of frameworks is at http://{ADDRESS}");
    if let Err(error) = kept_sockets::keep(EXECUTOR_SOCKET, &listener) {
        warn!("while the agent restarts, another program can take the port of the API for executors: {error}");
    }
    Some(listener)
}

/// Serves executors until `shutdown`. `state`: the response to `/state`.
pub(crate) async fn run(
    listener: TcpListener,
    state: Bytes,
    driver: mpsc::Sender<ExecutorRequest>,
    shutdown: CancellationToken,
) {
    let Ok(SocketAddr::V4(server)) = listener.local_addr() else { return };
    let (bodies, mut open) = (Arc::new(Semaphore::new(BODIES_BYTES_MAX)), Connections::default());
    while let Some(first) = shutdown.run_until_cancelled(accept(&listener)).await {
        let mut clients = vec![first];
        while clients.len() < LOOKUPS_MAX
            && let Some(client) = accept(&listener).now_or_never()
        {
            clients.push(client);
        }
        let clients = with_users(server, clients).await;
        open.remove_closed();
        for (client, uid) in clients {
            let Some(closed) = open.add(uid, &shutdown) else {
                debug!(uid, "too many connections of executors, closing a new one");
                continue;
            };
            let (driver, bodies) = (driver.clone(), Arc::clone(&bodies));
            let connection =
                Connection { uid, state: state.clone(), driver, bodies, closed: closed.clone(), executor: OnceLock::new() };
            tokio::spawn(async move {
                closed.run_until_cancelled(connection.serve(client)).await;
                closed.cancel();
            });
        }
    }
}

/// The open connections by user. Each is closed when its token is cancelled, and the other way round.
#[derive(Default)]
struct Connections(HashMap<u32, Vec<CancellationToken>>);

impl Connections {
    fn remove_closed(&mut self) {
        self.0.retain(|_, connections| {
            connections.retain(|connection| !connection.is_cancelled());
            !connections.is_empty()
        });
    }

    /// Adds a connection. If there are too many, the user with the most of them loses one, so that nobody can lock others out.
    /// `None`: the new one must be closed.
    fn add(&mut self, uid: u32, shutdown: &CancellationToken) -> Option<CancellationToken> {
        let own = self.0.get(&uid).map_or(0, Vec::len);
        if own >= CONNECTIONS_MAX.1 {
            return None;
        }
        if self.0.values().map(Vec::len).sum::<usize>() >= CONNECTIONS_MAX.0 {
            let most = self.0.values_mut().max_by_key(|connections| connections.len());
            most.filter(|connections| connections.len() > own + 1)?.pop()?.cancel();
        }
        let connection = shutdown.child_token();
        self.0.entry(uid).or_default().push(connection.clone());
        Some(connection)
    }
}

/// Looks up the users of clients. Those that have closed their connection are dropped.
async fn with_users(server: SocketAddrV4, clients: Vec<TcpStream>) -> Vec<(TcpStream, u32)> {
    let address = |client: &TcpStream| match client.peer_addr() {
        Ok(SocketAddr::V4(address)) => Some((address, server)),
        _ => None,
    };
    let addresses: HashSet<Ends> = clients.iter().filter_map(address).collect();
    let users = match tokio::task::spawn_blocking(move || owners(&addresses)).await.unwrap_or_else(|panic| Err(panic.into())) {
        Ok(users) => users,
        Err(error) => {
            warn!(%error, "cannot look up the users of executors, closing their connections: {error}");
            return Vec::new();
        }
    };
    clients.into_iter().filter_map(|client| users.get(&address(&client)?).copied().map(|uid| (client, uid))).collect_vec()
}

/// A connection of a client.
struct Connection {
    /// The user of the client.
    uid: u32,
    /// The response to `/state`.
    state: Bytes,
    driver: mpsc::Sender<ExecutorRequest>,
    /// One permit for each byte of large calls.
    bodies: Arc<Semaphore>,
    /// Closes the connection when cancelled.
    closed: CancellationToken,
    /// The executor that has sent the first call.
    executor: OnceLock<(Name, TaskId)>,
}

impl Connection {
    async fn serve(self, client: TcpStream) {
        if let Err(error) = client.set_nodelay(true) {
            debug!(%error, "cannot switch off Nagle's algorithm, ignoring");
        }
        let connection = Arc::new(self);
        let respond: Responder = Box::new(move |request| {
            let connection = Arc::clone(&connection);
            Box::pin(async move { connection.respond(request).await })
        });
        let mut server = http1::Builder::new();
        // Executors keep a connection for all calls, and some fail if it was closed meanwhile.
        server.header_read_timeout(None::<Duration>).max_buf_size(64 << 10);
        if let Err(error) = serve(&server, client, respond).await {
            debug!(%error, "the connection of an executor has failed");
        }
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Body> {
        let (status, message) = match self.handle(request).await {
            Ok(response) => return response,
            Err(error) => error,
        };
        if status == StatusCode::SERVICE_UNAVAILABLE {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        let mut response = Response::new(full(message + "\n"));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        if status == StatusCode::METHOD_NOT_ALLOWED {
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
        }
        response
    }

    async fn handle(&self, request: Request<Incoming>) -> Result<Response<Body>, CallError> {
        let (head, body) = request.into_parts();
        let path = head.uri.path().trim_end_matches('/');
        // The name of an agent's process in Mesos may precede each path.
        let path = ["/slave(1)", "/slave%281%29"].iter().find_map(|name| path.strip_prefix(*name)).unwrap_or(path);
        match path {
            PATH => {}
            "/state" | "/state.json" => return Ok(json(self.state.clone())),
            "/version" => return Ok(json(serde_json::json!({ "version": MESOS_VERSION }).to_string().into())),
            "/health" => return Ok(Response::new(full(Bytes::new()))),
            _ => return Err((StatusCode::NOT_FOUND, format!("an agent only serves {PATH}, /state, /version and /health"))),
        }
        if head.method != Method::POST {
            return Err((StatusCode::METHOD_NOT_ALLOWED, "calls are sent with POST".to_owned()));
        }
        let (encoding, accepted) = encodings(&head.headers)?;
        let (body, _room) = self.read_body(body).await?;
        let (name, call) = {
            // Without a pause in this block: the decoded call may take much more memory than the request in it.
            let call = decode_call(encoding, &body).map_err(bad_request)?;
            let request = read_request(&call).map_err(bad_request)?;
            ((call.framework_id.value, call.executor_id.value), request)
        };
        let executor = self.authenticate(name).await?;
        let (reply, replied) = oneshot::channel();
        let connection = self.closed.clone();
        let request = ExecutorRequest::Handle { executor, call, encoding: accepted, connection, reply };
        self.driver.send(request).await.map_err(stopping)?;
        match replied.await.map_err(stopping)? {
            Reply::Accepted(delay) => {
                tokio::time::sleep(delay).await;
                let mut response = Response::new(full(Bytes::new()));
                *response.status_mut() = StatusCode::ACCEPTED;
                Ok(response)
            }
            Reply::Subscribed(events) => {
                let write = |(record, _permit): UnreadRecord, to: &mut Vec<u8>| to.extend_from_slice(&record);
                let mut response = Response::new(one_per_chunk(batched(events, write)));
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(accepted.media_type()));
                Ok(response)
            }
            Reply::Rejected(status, message) => Err((status, message.to_owned())),
        }
    }

    /// Reads a call. Returns also the permits for its size.
    async fn read_body(&self, body: Incoming) -> Result<(Bytes, Option<OwnedSemaphorePermit>), CallError> {
        let length = body.size_hint().upper().map_or(BODY_BYTES_MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let too_large = || (StatusCode::PAYLOAD_TOO_LARGE, format!("a call must have at most {BODY_BYTES_MAX} bytes"));
        let permits = u32::try_from(length).ok().filter(|_| length <= BODY_BYTES_MAX).ok_or_else(too_large)?;
        let read = async {
            let room = if length > SMALL_BODY_BYTES_MAX {
                Some(Arc::clone(&self.bodies).acquire_many_owned(permits).await.expect("the semaphore is never closed"))
            } else {
                None
            };
            Ok::<_, drover_transport::client::BodyError>((Limited::new(body, length).collect().await?.to_bytes(), room))
        };
        match tokio::time::timeout(BODY_TIMEOUT, read).await {
            Ok(Ok(read)) => Ok(read),
            Ok(Err(error)) => Err(bad_request(format!("the call cannot be read: {error}"))),
            // Other executors may have sent large calls. Some exit after any other status.
            Err(_) => Err((StatusCode::SERVICE_UNAVAILABLE, "the call was not received in time, try again".to_owned())),
        }
    }

    /// The executor with this name, if this is its connection.
    async fn authenticate(&self, name: Name) -> Result<TaskId, CallError> {
        if let Some((known, executor)) = self.executor.get()
            && *known == name
        {
            return Ok(executor.clone());
        }
        let (reply, found) = oneshot::channel();
        self.driver.send(ExecutorRequest::Find { name: name.clone(), reply }).await.map_err(stopping)?;
        // The same response for an unknown executor, so that it does not tell which there are.
        let forbidden = || (StatusCode::FORBIDDEN, "this user runs no such executor on this node".to_owned());
        let ((executor, has_image), systemd) = found.await.map_err(stopping)?.ok_or_else(forbidden)?;
        let is_own = runs_as(&systemd, &unit_name(&executor), has_image, self.uid).await.map_err(|error| {
            let message = format!("systemd does not report the user of the executor: {}", error_chain(&error));
            (StatusCode::SERVICE_UNAVAILABLE, message)
        })?;
        if !is_own {
            return Err(forbidden());
        }
        self.executor.get_or_init(|| (name, executor.clone()));
        Ok(executor)
    }
}

/// Whether the executor with this unit runs as this user.
async fn runs_as(systemd: &Systemd, unit: &str, has_image: bool, uid: u32) -> Result<bool, drover_systemd::Error> {
    if !has_image {
        // Without a user of its own, a unit runs as the user of systemd, which is also that of the agent.
        return Ok(systemd.uid_of(unit).await?.unwrap_or_else(|| nix::unistd::geteuid().as_raw()) == uid);
    }
    // The image chooses the user, and its entry point may change to another one.
    let group = systemd.describe(unit).await?.map(|details| details.control_group).filter(|group| !group.is_empty());
    let has_user = move || group.zip(Tree::find()).is_some_and(|(group, tree)| tree.has_user(&group, uid));
    Ok(tokio::task::spawn_blocking(has_user).await.unwrap_or(false))
}

/// The encodings of a call and of the events for its client.
fn encodings(headers: &HeaderMap) -> Result<(Encoding, Encoding), CallError> {
    let content_type = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).and_then(Encoding::from_media_type);
    let both = "application/json or application/x-protobuf";
    let content_type =
        content_type.ok_or_else(|| (StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("the Content-Type must be {both}")))?;
    let accept = || headers.get_all(ACCEPT).iter().filter_map(|list| list.to_str().ok());
    let accepted = [Encoding::Json, Encoding::Protobuf].into_iter().find(|encoding| encoding.is_accepted(accept()));
    let accepted = accepted.ok_or_else(|| (StatusCode::NOT_ACCEPTABLE, format!("the client must accept {both}")))?;
    Ok((content_type, accepted))
}

fn json(body: Bytes) -> Response<Body> {
    let mut response = Response::new(full(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(Encoding::Json.media_type()));
    response
}

fn bad_request(message: String) -> CallError {
    (StatusCode::BAD_REQUEST, message)
}

fn stopping<E>(_: E) -> CallError {
    (StatusCode::SERVICE_UNAVAILABLE, "the agent is being stopped".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn nobody_can_lock_others_out_with_many_connections() {
        let (mut open, shutdown) = (Connections::default(), CancellationToken::new());
        let greedy = (0..6).flat_map(|uid| std::iter::repeat_n(uid, CONNECTIONS_MAX.1 + 1));
        let greedy: Vec<CancellationToken> = greedy.filter_map(|uid| open.add(uid, &shutdown)).collect();
        let count = || greedy.iter().filter(|connection| !connection.is_cancelled()).count();
        assert_eq!(count(), CONNECTIONS_MAX.0);
        let executor = [open.add(7, &shutdown).unwrap(), open.add(7, &shutdown).unwrap()];
        assert!(executor.iter().all(|connection| !connection.is_cancelled()));
        assert_eq!(count(), CONNECTIONS_MAX.0 - 2);
        greedy.iter().for_each(CancellationToken::cancel);
        open.remove_closed();
        assert_eq!(open.0.into_keys().collect::<Vec<_>>(), [7]);
    }

    #[tokio::test]
    async fn only_valid_calls_of_running_executors_are_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (driver, mut requests) = mpsc::channel(4);
        let state = drover_mesos::operator::state_of_agent(&crate::session::tests::info());
        tokio::spawn(run(listener, state.into(), driver, CancellationToken::new()));
        tokio::spawn(async move {
            while let Some(ExecutorRequest::Find { name, reply }) = requests.recv().await {
                assert_eq!(name, ("f".to_owned(), "e".to_owned()));
                reply.send(None).unwrap();
            }
        });
        let (api, json) = ("POST /api/v1/executor", "Content-Type: application/json\r\n");
        let html = format!("{json}Accept: text/html\r\n");
        let large = format!("{json}Content-Length: {}\r\n", BODY_BYTES_MAX + 1);
        let call = r#"{"framework_id":{"value":"f"},"executor_id":{"value":"e"},"type":"HEARTBEAT"}"#;
        for (request, headers, body, status) in [
            ("GET /api/v1/executor", "", "", 405),
            ("POST /api/v1/scheduler", json, "", 404),
            (api, "", "", 415),
            (api, &html, "", 406),
            (api, &large, "", 413),
            (api, json, "{", 400),
            (api, json, call, 403),
            ("POST /slave(1)/api/v1/executor", json, call, 403),
            ("GET /state", "", "", 200),
            ("POST /slave(1)/state.json", "", "", 200),
            ("GET /version", "", "", 200),
            ("GET /health", "", "", 200),
        ] {
            let length = if headers.contains("Length") { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
            let request = format!("{request} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n{headers}{length}\r\n{body}");
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            client.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{request}: {response}");
            if request.contains("/state") {
                let state: serde_json::Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
                assert_eq!(state["id"], crate::session::tests::info().id.as_str());
            }
        }
    }
}
