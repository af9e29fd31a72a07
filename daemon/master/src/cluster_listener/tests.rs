//! Masters with real TLS on the loopback address, in one process. Also the tests of consensus, which need a listener.

mod consensus;
mod links;
mod members;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use drover_api::agent::{SESSION_PATH, STREAMS_PATH};
use drover_core::model::cluster::agent::{AgentInfo, unreserved};
use drover_core::model::cluster::join_token::{JoinToken as TokenRecord, NodeRole};
use drover_core::model::ids::{AgentId, Role as FrameworkRole};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, Command};
use drover_pki::tls::Expect;
use drover_pki::{Credentials, JoinToken, Role, directory};
use drover_transport::batch::{LineProgress, Lines, batched, write_line};
use drover_transport::client::{self, ClientError, ClusterClient};
use drover_transport::join::{JoinError, JoinOptions, join, renew};
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Request, Response, StatusCode};
use serde_json::json;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{ClientHandler, ClusterListener, Handler};
use crate::agents::{Agents, Piece, Stream};
use crate::clock;
use crate::connections::ConnectionLimiter;
use crate::frameworks::Frameworks;
use drover_consensus::{Consensus, Member, MemberRole, Settings, StartError};

/// Time limit of [`soon`]. Generous, for busy machines.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const SETTINGS: Settings = Settings {
    heartbeat_interval: Duration::from_millis(100),
    election_timeout: Duration::from_millis(600),
    snapshot_every: 10_000,
    snapshot_every_bytes: 1 << 30,
    events_buffered: 1000,
    proposal_bytes: 16 << 20,
};

/// Waits for `future`. Panics with `what` after a timeout.
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(TIMEOUT, future).await {
        Ok(value) => value,
        Err(_) => panic!("timed out: {what}"),
    }
}

/// Closes the connections of clients that agents forward.
fn no_clients() -> ClientHandler {
    Arc::new(|_, _| Box::pin(std::future::ready(())))
}

/// An address to listen on. A socket that is only bound keeps the kernel from giving its port to others, until the tests end.
fn free_address() -> SocketAddr {
    let socket = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket.local_addr().unwrap()
}

/// A machine with a master, which may be stopped.
pub(crate) struct Machine {
    pub(crate) data_dir: tempfile::TempDir,
    pub(crate) address: SocketAddr,
    pub(crate) settings: Settings,
    running: Option<Running>,
}

fn no_agents() -> Arc<crate::agents::Agents> {
    Arc::new(crate::agents::Agents::new(Millis::from_secs(3), 1 << 20, 10))
}

struct Running {
    history: Arc<drover_history::History>,
    consensus: Consensus,
    shutdown: CancellationToken,
    listening: JoinHandle<()>,
}

impl Machine {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { data_dir: tempfile::tempdir().unwrap(), address: free_address(), settings, running: None }
    }

    /// Creates a cluster. Returns its first master as soon as it leads.
    pub(crate) async fn bootstrap(name: &str, settings: Settings) -> Self {
        Self::bootstrap_at(name, settings, |address| address.to_string()).await
    }

    /// The same, with another advertised address.
    pub(crate) async fn bootstrap_at(name: &str, settings: Settings, advertise: impl FnOnce(SocketAddr) -> String) -> Self {
        let mut machine = Self::new(settings);
        directory::init_cluster(machine.data_dir.path(), name, &advertise(machine.address), false).unwrap();
        machine.start().await.unwrap();
        machine.leads().await;
        machine
    }

    /// Adds a master, which joins at the master `through`. Returns it as soon as it has a vote.
    pub(crate) async fn join(through: &Machine, token: &JoinToken, name: &str) -> Self {
        let machine = Self::join_at(through, token, name, |address| address.to_string()).await;
        machine.votes().await;
        machine
    }

    /// The same, with another advertised address. Does not wait for the vote.
    pub(crate) async fn join_at(
        through: &Machine,
        token: &JoinToken,
        name: &str,
        advertise: impl FnOnce(SocketAddr) -> String,
    ) -> Self {
        let mut machine = Self::new(through.settings);
        let advertise = advertise(machine.address);
        let options = JoinOptions { data_dir: machine.data_dir.path(), role: Role::Master, name, advertise: Some(&advertise) };
        join(token, &through.address.to_string(), options).await.unwrap();
        machine.start().await.unwrap();
        machine
    }

    /// Waits until this master is a voter, and that change is complete. Before that, it still needs both of two earlier masters.
    pub(crate) async fn votes(&self) {
        let id = self.consensus().local_master().id;
        let is_voter = |members: &[Member]| members.iter().any(|m| m.id == id && m.role != MemberRole::Learner);
        let is_complete = |members: &[Member]| is_voter(members) && !self.consensus().metrics().is_joint;
        soon("a new master becomes a voter", self.members_are(is_complete)).await;
    }

    /// Waits until the members are as wanted.
    pub(crate) async fn members_are(&self, wanted: impl Fn(&[Member]) -> bool) {
        while !wanted(&self.consensus().members()) {
            tokio::time::sleep(self.settings.heartbeat_interval).await;
        }
    }

    pub(crate) async fn start(&mut self) -> Result<(), StartError> {
        let mut credentials = Credentials::load(self.data_dir.path(), Role::Master)?;
        let (history, observer) = crate::history::start(self.data_dir.path(), &credentials, crate::Retention::default());
        let consensus = Consensus::start(self.settings, &mut credentials, &self.raft_dir(), observer).await?;
        let handler: Handler = Arc::new(|peer, request| {
            Box::pin(async move { Response::new(client::full(format!("{} requests {}", peer.role, request.uri().path()))) })
        });
        let limiter = ConnectionLimiter::new("test", 1000, 1000);
        let listener = ClusterListener::new(consensus.clone(), no_agents(), credentials, handler, no_clients(), limiter, 8)?;
        let socket = TcpListener::bind(self.address).await.unwrap();
        let shutdown = CancellationToken::new();
        let listening = tokio::spawn(listener.run(socket, shutdown.clone()));
        self.running = Some(Running { consensus, history, shutdown, listening });
        Ok(())
    }

    pub(crate) fn history(&self) -> Arc<drover_history::History> {
        Arc::clone(&self.running.as_ref().unwrap().history)
    }

    pub(crate) async fn stop(&mut self) {
        let Running { consensus, shutdown, listening, history: _history } = self.running.take().unwrap();
        shutdown.cancel();
        consensus.shutdown().await;
        soon("the listener ends", listening).await.unwrap();
    }

    /// Changes the advertised address, as a new configuration does.
    pub(crate) fn change_address(&mut self) {
        self.address = free_address();
        let advertise = Some(self.address.to_string());
        self.credentials().update_identity(|identity| identity.advertise = advertise).unwrap();
    }

    pub(crate) fn raft_dir(&self) -> std::path::PathBuf {
        self.data_dir.path().join("master/raft")
    }

    pub(crate) fn credentials(&self) -> Credentials {
        Credentials::load(self.data_dir.path(), Role::Master).unwrap()
    }

    pub(crate) fn consensus(&self) -> &Consensus {
        &self.running.as_ref().unwrap().consensus
    }

    pub(crate) fn state(&self) -> ClusterState {
        self.consensus().read(ClusterState::clone)
    }

    pub(crate) async fn leads(&self) {
        let mut leadership = self.consensus().leadership();
        soon("this master leads", leadership.wait_for(|leadership| leadership.is_me)).await.unwrap();
    }

    pub(crate) async fn has_applied(&self, index: u64) {
        let mut applied = self.consensus().applied();
        soon("an entry is applied", applied.wait_for(|applied| *applied >= index)).await.unwrap();
    }

    pub(crate) async fn token(&self, role: NodeRole, expires_at: Timestamp, uses_left: u32) -> JoinToken {
        let token = JoinToken::generate(&self.credentials().ca_certificate());
        let record = TokenRecord { role, expires_at, uses_left, creators: Vec::new() };
        let put = Command::PutJoinToken { hash: token.hash(), token: record, at: clock::now() };
        self.consensus().propose(put).await.unwrap();
        token
    }

    /// Starts another cluster listener of this master, with its own handler and connection limit.
    async fn listen(&self, handler: Handler, connections_max: usize) -> (SocketAddr, CancellationToken) {
        let limiter = ConnectionLimiter::new("test", connections_max, connections_max);
        let (consensus, credentials) = (self.consensus().clone(), self.credentials());
        let listener =
            ClusterListener::new(consensus, no_agents(), credentials, handler, no_clients(), limiter, connections_max).unwrap();
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, shutdown) = (socket.local_addr().unwrap(), CancellationToken::new());
        tokio::spawn(listener.run(socket, shutdown.clone()));
        (address, shutdown)
    }

    /// A client without an open connection.
    pub(crate) fn client(&self, credentials: &Credentials) -> ClusterClient {
        ClusterClient::new(credentials, self.address.to_string(), Expect::AnyMaster)
    }
}

/// Waits until one of the running masters leads. Returns its position.
pub(crate) async fn leader(machines: &[Machine]) -> usize {
    let running = machines.iter().enumerate().filter(|(_, machine)| machine.running.is_some());
    let waiting = running.map(|(at, machine)| {
        Box::pin(async move {
            machine.consensus().leadership().wait_for(|leadership| leadership.is_me).await.unwrap();
            at
        })
    });
    soon("there is a leader", futures_util::future::select_all(waiting)).await.0
}

/// Creates a cluster of three masters.
pub(crate) async fn three(settings: Settings) -> Vec<Machine> {
    three_at(settings, |address| address.to_string()).await
}

/// The same, with other advertised addresses.
pub(crate) async fn three_at(settings: Settings, advertise: impl Fn(SocketAddr) -> String) -> Vec<Machine> {
    let first = Machine::bootstrap_at("n1", settings, &advertise).await;
    let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 2).await;
    let second = Machine::join_at(&first, &token, "n2", &advertise).await;
    second.votes().await;
    // At a follower, which forwards the request.
    let third = Machine::join_at(&second, &token, "n3", &advertise).await;
    third.votes().await;
    vec![first, second, third]
}

/// A command that changes the state. Each `weight_milli` has a different effect.
pub(crate) fn weight(weight_milli: u64) -> Command {
    let role = FrameworkRole::new(format!("role-{}", weight_milli % 50));
    Command::SetRoleWeight { role, weight_milli, at: Timestamp(weight_milli as i64) }
}

async fn join_as(machine: &Machine, token: &JoinToken, role: Role, dir: &Path) -> Result<Credentials, JoinError> {
    let advertise = (role == Role::Master).then_some("127.0.0.1:9");
    let options = JoinOptions { data_dir: dir, role, name: "newcomer", advertise };
    soon("a response to a join", join(token, &machine.address.to_string(), options)).await?;
    Ok(Credentials::load(dir, role).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_valid_for_its_uses_and_its_time() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let rejected = |result: Result<Credentials, JoinError>, reason: &str| {
        let error = result.expect_err("must be rejected").to_string();
        assert!(error.contains(reason), "{error}");
    };

    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 2).await;
    let first = join_as(&master, &token, Role::Agent, &at("1")).await.unwrap();
    let second = join_as(&master, &token, Role::Agent, &at("2")).await.unwrap();
    assert_ne!(first.identity.id, second.identity.id);
    assert_eq!(first.identity.peers, [master.address.to_string()]);
    assert!(!first.dir().join("ca.key").exists(), "an agent must not be able to issue certificates");
    rejected(join_as(&master, &token, Role::Agent, &at("3")).await, "unknown, used up or expired");

    let expired = master.token(NodeRole::Agent, Timestamp(1), 1).await;
    rejected(join_as(&master, &expired, Role::Agent, &at("4")).await, "has expired; make a new one with `drover token create`");
    let for_agents = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    // When a token is created, the masters delete those that have expired.
    let deleted = "unknown, used up or expired; make a new one with `drover token create`";
    rejected(join_as(&master, &expired, Role::Agent, &at("4")).await, deleted);
    rejected(join_as(&master, &for_agents, Role::Master, &at("5")).await, "other role");
    let unknown = JoinToken::generate(&master.credentials().ca_certificate());
    rejected(join_as(&master, &unknown, Role::Agent, &at("6")).await, "unknown");

    let other = Machine::bootstrap("n1", SETTINGS).await;
    let foreign = other.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let error = join_as(&master, &foreign, Role::Agent, &at("7")).await.unwrap_err();
    assert!(matches!(error, JoinError::Client(ClientError::Handshake { .. })), "{error}");

    rejected(join_as(&other, &foreign, Role::Agent, &at("1")).await, "this machine is agent newcomer");
    // A node that has joined already can use the same token again: nothing changes.
    let again = join_as(&master, &token, Role::Agent, &at("1")).await.unwrap();
    assert_eq!(again.identity, first.identity);
    for rejected in 3..=7 {
        assert!(!at(&rejected.to_string()).exists(), "a rejected node has written nothing");
    }
    join_as(&master, &for_agents, Role::Agent, &at("8")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_gets_the_name_of_a_reachable_one() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let info = json!({
        "id": "a1", "host": "newcomer", "boot_id": "b", "resources": unreserved(Scalars::default(), Ports::default()),
        "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
    });
    let info: Box<AgentInfo> = serde_json::from_value(info).unwrap();
    master.consensus().propose(Command::AdmitAgent { info, at: clock::now() }).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let error = join_as(&master, &token, Role::Agent, dir.path()).await.unwrap_err().to_string();
    assert!(error.contains("there is a node newcomer already, and it is reachable"), "{error}");
    // Its machine was installed again. The token has not been used.
    master.consensus().propose(Command::MarkAgentUnreachable { agent: AgentId::new("a1"), at: clock::now() }).await.unwrap();
    join_as(&master, &token, Role::Agent, dir.path()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_path_needs_the_right_certificate() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let dir = tempfile::tempdir().unwrap();
    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let agent = join_as(&master, &token, Role::Agent, dir.path()).await.unwrap();
    let as_agent = master.client(&agent);
    let as_master = master.client(&master.credentials());
    let without_certificate = ClusterClient::joining(&token, master.address.to_string());
    let ask = async |client: &ClusterClient, path: &str| {
        let request = Request::post(path).body(client::full("{}")).unwrap();
        let response = soon("a response", client.call(request, 1 << 16)).await.unwrap();
        (response.status(), String::from_utf8(response.body().to_vec()).unwrap())
    };

    assert_eq!(ask(&as_agent, "/agent/v1/session").await, (StatusCode::OK, "agent requests /agent/v1/session".into()));
    assert_eq!(ask(&as_master, "/api/v2/apps").await, (StatusCode::OK, "master requests /api/v2/apps".into()));
    for (client, path) in [
        (&as_agent, "/api/v2/apps"),
        (&as_agent, "/raft/v1/vote"),
        (&as_agent, "/cluster/v1/members"),
        (&as_agent, "/agent"),
        (&as_master, "/agent/v1/session"),
        (&without_certificate, "/agent/v1/session"),
        (&without_certificate, "/api/v2/apps"),
        (&without_certificate, "/raft/v1/append"),
        (&without_certificate, "/renew/v1"),
    ] {
        let (status, body) = ask(client, path).await;
        assert_eq!(status, StatusCode::FORBIDDEN, "{path}: {body}");
    }
    for (path, expected) in [("/raft/v1/vote", StatusCode::BAD_REQUEST), ("/raft/v1/else", StatusCode::NOT_FOUND)] {
        assert_eq!(ask(&as_master, path).await.0, expected);
    }
    assert_eq!(ask(&without_certificate, "/join/v1").await.0, StatusCode::BAD_REQUEST);

    let before = agent.certificate();
    renew(&agent, &as_agent).await.unwrap();
    assert_ne!(agent.certificate(), before);
    assert_eq!(ask(&master.client(&agent), "/agent/v1/session").await.0, StatusCode::OK);
}

/// Many clients lose the response if their request is reset before they have sent all of it, such as curl 7.88.
#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_request_is_read_to_its_end() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let (answered, wait_for_answer) = tokio::sync::oneshot::channel();
    let (sent, wait_until_sent) = tokio::sync::oneshot::channel();
    let first = stream::once(async { Ok(Frame::data(Bytes::from_static(b"{"))) });
    let rest = stream::once(async {
        let _ = wait_for_answer.await;
        Ok(Frame::data(Bytes::from_static(b"}")))
    });
    // If the body is not read, this stream is dropped before its end.
    let end = stream::once(async move { sent.send(()).unwrap() }).filter_map(async |()| None);
    let body = StreamBody::new(first.chain(rest).chain(end)).boxed_unsync();
    let client = ClusterClient::unauthenticated(master.address.to_string());
    let response = soon("a response", client.call(Request::post("/raft/v1/vote").body(body).unwrap(), 1 << 16)).await.unwrap();
    assert_eq!(response.status(), StatusCode::FORBIDDEN);
    answered.send(()).expect("the request is still being read");
    soon("the rest of the request", wait_until_sent).await.expect("it is read");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_connects_only_to_the_expected_master() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let other = Machine::bootstrap("n1", SETTINGS).await;
    let call = async |credentials: &Credentials, expect: Expect| {
        let client = ClusterClient::new(credentials, master.address.to_string(), expect);
        soon("a response", client.call(Request::get("/api").body(client::empty()).unwrap(), 1000)).await
    };
    let id = master.credentials().identity.master_id().unwrap();
    assert!(call(&master.credentials(), Expect::Master(id)).await.is_ok());
    assert!(matches!(call(&master.credentials(), Expect::Master(id + 1)).await, Err(ClientError::Handshake { .. })));
    assert!(matches!(call(&other.credentials(), Expect::AnyMaster).await, Err(ClientError::Handshake { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_connection_is_opened_again() {
    let mut master = Machine::bootstrap("n1", SETTINGS).await;
    let client = master.client(&master.credentials());
    let ask = async || client.call(Request::get("/api").body(client::empty()).unwrap(), 1000).await;
    assert!(soon("a response", ask()).await.is_ok());
    master.stop().await;
    assert!(soon("a failure", ask()).await.is_err());
    master.start().await.unwrap();
    assert!(soon("a response", ask()).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_that_is_not_read_blocks_no_other() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let handler: Handler = Arc::new(|_, request| {
        let bytes = if request.uri().path() == "/api/large" { 1 << 20 } else { 1 };
        Box::pin(async move { Response::new(client::full(vec![b'x'; bytes])) })
    });
    let (address, shutdown) = master.listen(handler, 1).await;
    let client = ClusterClient::new(&master.credentials(), address.to_string(), Expect::AnyMaster);
    let request = |path: &str| Request::get(path).body(client::empty()).unwrap();

    // Clients that do not read their large responses.
    let mut unread = Vec::new();
    for _ in 0..64 {
        unread.push(soon("a head", client.send(request("/api/large"))).await.unwrap());
    }
    let response = soon("a response next to those that are not read", client.call(request("/api/small"), 10)).await.unwrap();
    assert_eq!(response.body().len(), 1);
    let read = soon("the rest", unread.pop().unwrap().into_body().collect()).await.unwrap().to_bytes();
    assert_eq!(read.len(), 1 << 20);

    // Headers as large as the API accepts.
    let mut long = request("/api/small");
    for at in 0..60 {
        let name = HeaderName::try_from(format!("x-{at}")).unwrap();
        long.headers_mut().insert(name, HeaderValue::try_from("y".repeat(1000)).unwrap());
    }
    let response = soon("a response to a request with large headers", client.call(long, 10)).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_that_are_not_read_block_no_other_of_their_connection() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let dir = tempfile::tempdir().unwrap();
    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let credentials = join_as(&master, &token, Role::Agent, dir.path()).await.unwrap();
    let agents = Arc::new(Agents::new(Millis(1000), 1 << 20, 10));
    let receiving = Arc::clone(&agents);
    let handler: Handler = Arc::new(move |_, request| {
        let agents = Arc::clone(&receiving);
        Box::pin(async move {
            let (head, body) = request.into_parts();
            agents.accept_stream(&AgentId::new("a"), head.uri.path().strip_prefix(STREAMS_PATH).unwrap(), body).await
        })
    });
    let (address, shutdown) = master.listen(handler, 1).await;
    let client = ClusterClient::new(&credentials, address.to_string(), Expect::AnyMaster);

    let mut streams: Vec<Stream> = (0..=64).map(|_| agents.expect_stream(&AgentId::new("a"))).collect();
    for stream in &mut streams {
        let frames = futures_util::stream::repeat_with(|| Ok(Frame::data(Bytes::from_static(&[b'x'; 16 << 10]))));
        let request = Request::post(format!("{STREAMS_PATH}{}", stream.name())).body(StreamBody::new(frames).boxed_unsync());
        let (client, request) = (client.clone(), request.unwrap());
        tokio::spawn(async move { client.send(request).await });
        assert!(matches!(soon("a stream is opened", stream.next()).await, Some(Piece::Opened)));
    }
    let mut read = streams.pop().unwrap();
    let mut bytes = 0;
    while bytes < 16 << 20 {
        match soon("more data of the stream that is read", read.next()).await {
            Some(Piece::Data(data)) => bytes += data.len(),
            other => panic!("{other:?} after {bytes} bytes"),
        }
    }
    shutdown.cancel();
}

/// A master with sessions for agents, the id of an agent, and a client with its certificate.
async fn master_with_agent(heartbeat: Millis) -> (Machine, String, ClusterClient, CancellationToken) {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let dir = tempfile::tempdir().unwrap();
    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let credentials = join_as(&master, &token, Role::Agent, dir.path()).await.unwrap();
    let agents = Arc::new(Agents::new(heartbeat, 1 << 20, 10));
    let (consensus, frameworks) = (master.consensus().clone(), Arc::new(Frameworks::new(1)));
    let handler: Handler = Arc::new(move |peer, request| {
        let response = agents.serve(&consensus, &frameworks, AgentId::new(peer.id), request);
        Box::pin(async move { response })
    });
    let (address, shutdown) = master.listen(handler, 1).await;
    let client = ClusterClient::new(&credentials, address.to_string(), Expect::AnyMaster);
    (master, credentials.identity.id, client, shutdown)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_oldest_sessions_of_an_agent_are_closed() {
    // The heartbeat interval is so long that no session times out.
    let (_master, _, client, shutdown) = master_with_agent(Millis::from_secs(3600)).await;
    let mut sessions = Vec::new();
    for _ in 0..6 {
        let empty = StreamBody::new(futures_util::stream::pending()).boxed_unsync();
        let response = soon("a session", client.send(Request::post(SESSION_PATH).body(empty).unwrap())).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        sessions.push(response.into_body());
    }
    for oldest in &mut sessions[..2] {
        while let Some(Ok(_ping)) = soon("the session is closed", oldest.frame()).await {}
    }
    for other in &mut sessions[2..] {
        while let Some(frame) = other.frame().now_or_never() {
            assert!(matches!(frame, Some(Ok(_ping))), "four sessions stay open");
        }
    }
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_machines_with_one_identity_the_second_is_rejected() {
    let (_master, id, client, shutdown) = master_with_agent(Millis(500)).await;
    // Sends a Hello message and then heartbeats, until `power` is cancelled. Then cancels `off`, and keeps the session open.
    let machine = async |boot_id: &str, power: CancellationToken, off: CancellationToken| {
        let info = json!({
            "id": id, "host": "newcomer", "boot_id": boot_id, "resources": unreserved(Scalars::default(), Ports::default()),
            "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
        });
        let hello = format!("{}\n", json!({ "type": "hello", "protocol": 1, "info": info, "generation": 0 }));
        let lines = stream::unfold(Some(hello), move |hello| {
            let (power, off) = (power.clone(), off.clone());
            async move {
                let Some(hello) = hello else {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    if power.is_cancelled() {
                        off.cancel();
                        std::future::pending::<()>().await;
                    }
                    return Some((Ok(Frame::data(Bytes::from_static(b"{\"type\":\"heartbeat\"}\n"))), None));
                };
                Some((Ok(Frame::data(Bytes::from(hello))), None))
            }
        });
        let request = Request::post(SESSION_PATH).body(StreamBody::new(lines).boxed_unsync()).unwrap();
        soon("a session", client.send(request)).await.unwrap().into_body()
    };
    // The first message of the master that is not a ping.
    let first_message = async |messages: &mut Incoming| loop {
        let frame = soon("a message", messages.frame()).await.unwrap().unwrap().into_data().unwrap();
        let text = String::from_utf8(frame.to_vec()).unwrap();
        if let Some(line) = text.lines().find(|line| !line.contains("\"ping\"")) {
            return line.to_owned();
        }
    };
    let never = CancellationToken::new;
    let (power, off) = (CancellationToken::new(), CancellationToken::new());
    let mut first = machine("boot-1", power.clone(), off.clone()).await;
    assert!(first_message(&mut first).await.contains("welcome"));
    let mut copy = machine("boot-2", never(), never()).await;
    let rejection = first_message(&mut copy).await;
    assert!(rejection.contains("another machine that has this node's identity is connected"), "{rejection}");
    // After a power cut the session is still open, but no messages arrive. The machine boots immediately.
    power.cancel();
    soon("the power is cut", off.cancelled()).await;
    let mut rebooted = machine("boot-3", never(), never()).await;
    assert!(first_message(&mut rebooted).await.contains("welcome"));
    shutdown.cancel();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_has_confirmed_a_large_update_of_the_services_gets_the_next() {
    let (master, id, client, shutdown) = master_with_agent(Millis::from_secs(3600)).await;
    master.consensus().raise_version(None, None, Timestamp(0)).await.unwrap();
    let info = |id: &str, host: &str| {
        json!({
            "id": id, "host": host, "address": "192.0.2.1", "boot_id": "b",
            "resources": unreserved(Scalars::default(), Ports::default()),
            "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
        })
    };
    let admit = async |node: usize| {
        // The names are so long that five nodes are a large update.
        let info = serde_json::from_value(info(&format!("a{node}"), &format!("n{node:01000}"))).unwrap();
        master.consensus().propose(Command::AdmitAgent { info, at: clock::now() }).await.unwrap();
    };
    for node in 0..5 {
        admit(node).await;
    }
    let (to_master, messages) = mpsc::channel(8);
    let hello = json!({
        "type": "hello", "protocol": 1, "info": info(&id, "newcomer"), "generation": 0,
        "followsServices": true, "confirmsServices": true,
    });
    to_master.send(hello).await.unwrap();
    let request = Request::post(SESSION_PATH).body(batched(messages, |message, to| write_line(&message, to))).unwrap();
    let mut lines = Lines::new(soon("a session", client.send(request)).await.unwrap().into_body(), 1 << 20);
    let mut next_services = async || loop {
        let arrived = soon("services", lines.next()).await.unwrap().expect("the session stays open");
        let LineProgress::Line(line) = arrived else { continue };
        let message: serde_json::Value = serde_json::from_slice(&line).unwrap();
        if message["type"] == "services" {
            return message;
        }
    };
    let all = next_services().await;
    assert_eq!((&all["full"], &all["confirm"]), (&json!(true), &json!(true)));
    admit(5).await;
    to_master.send(json!({ "type": "services-applied", "revision": all["revision"] })).await.unwrap();
    let change = next_services().await;
    assert_eq!((&change["changes"][0]["agent"], &change["confirm"]), (&json!("a5"), &json!(null)));
    shutdown.cancel();
}

/// Over a slow connection, a message can take much longer than the timeout of the session.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_does_not_time_out_while_a_long_message_arrives() {
    let master = Machine::bootstrap("n1", SETTINGS).await;
    let dir = tempfile::tempdir().unwrap();
    let token = master.token(NodeRole::Agent, Timestamp(i64::MAX), 1).await;
    let credentials = join_as(&master, &token, Role::Agent, dir.path()).await.unwrap();
    // The session times out after four heartbeat intervals.
    let agents = Arc::new(Agents::new(Millis(400), 1 << 20, 10));
    let (consensus, frameworks) = (master.consensus().clone(), Arc::new(Frameworks::new(1)));
    let handler: Handler = Arc::new(move |peer, request| {
        let response = agents.serve(&consensus, &frameworks, AgentId::new(peer.id), request);
        Box::pin(async move { response })
    });
    let (address, shutdown) = master.listen(handler, 1).await;
    let client = ClusterClient::new(&credentials, address.to_string(), Expect::AnyMaster);
    // A byte every 100 ms for three seconds, and nothing after them.
    let bytes = stream::unfold(0, |sent| async move {
        if sent == 30 {
            return std::future::pending().await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        Some((Ok(Frame::data(Bytes::from_static(b" "))), sent + 1))
    });
    let request = Request::post(SESSION_PATH).body(StreamBody::new(bytes).boxed_unsync()).unwrap();
    let start = std::time::Instant::now();
    let mut messages = soon("a session", client.send(request)).await.unwrap().into_body();
    while let Some(Ok(_ping)) = soon("the timeout of the session", messages.frame()).await {}
    assert!(start.elapsed() > Duration::from_secs(3), "it was closed after {:?}", start.elapsed());
    shutdown.cancel();
}
