//! The leader's side of agent sessions: sends and receives the messages. The decisions are made in
//! [`drover_core::leader::session`]. Statuses of agents are proposed to the log, and changes of their assignments are sent to
//! them. The times of last contact are kept only in the memory of the leader.
//!
//! Each session has a Tokio task. It stops when the agent closes the connection or is unresponsive, or when leadership is lost.
//! The channel to the agent is bounded: an agent that does not read its messages loses its session. The next session sends
//! everything again.
//!
//! An *edge* is a node whose HAProxy routes requests to the apps. The *services* are the service discovery data that edges and
//! DNS servers need ([`drover_core::decide::services`]).

pub(crate) mod copies;
mod exec;
mod executors;
pub(crate) mod query;
mod session;
pub(crate) mod transfers;
mod usage;
mod used_services;
mod volumes;

pub(crate) use usage::{Reports, UsageOfNodes, percent, percent_of};

use crate::clock;
use crate::rush::Rush;
use crate::services::{ServicePublisher, ServiceWatcher, Unconfirmed};
use bytes::Bytes;
use drover_api::agent::{EncodedServices, MasterMessage};
use drover_consensus::Consensus;
use drover_core::leader::edges::Edges;
use drover_core::model::ids::AgentId;
use drover_core::model::table::Table;
use drover_core::model::time::Millis;
use drover_core::state::ClusterState;
use drover_transport::client::{self, Body};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Response, StatusCode};
use itertools::Itertools;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

/// A line for an agent.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ToAgent {
    Message(MasterMessage),
    /// A message for an executor.
    Executor {
        #[serde(flatten)]
        message: MasterMessage,
        /// Released when the message has left the channel.
        #[serde(skip)]
        _queued: OwnedSemaphorePermit,
    },
    Services {
        #[serde(flatten)]
        message: EncodedServices,
        /// Whether it is compressed. Those of edges are not: their size would tell something about the passwords in them.
        #[serde(skip)]
        is_deflated: bool,
        /// Released when the message has left the channel.
        #[serde(skip)]
        _queued: OwnedSemaphorePermit,
        /// Set in the last message of a large update for an agent that cannot confirm it. Dropped when the message has left the
        /// channel.
        #[serde(skip)]
        _unconfirmed: Option<Unconfirmed>,
    },
}

impl From<MasterMessage> for ToAgent {
    fn from(message: MasterMessage) -> Self {
        Self::Message(message)
    }
}

/// Maximum number of sessions of an agent. The agent may have closed some that this master has not noticed yet. A further session
/// closes the oldest one, which limits the resources that a malicious node can use.
const SESSIONS_MAX: usize = 4;

/// Maximum number of pieces of a stream that wait for its reader. Then the agent must wait.
const PIECES_MAX: usize = 4;

/// Maximum number of queries that wait for a reply, for all agents together. More could delay other messages.
const QUERIES_MAX: usize = 64;

/// Maximum number of finished pulls that wait for the scheduler's next decision. The oldest is dropped first.
const PULLS_MAX: usize = 1000;

/// Maximum size of the messages to executors that wait for agents, in bytes.
const EXECUTOR_MESSAGES_BYTES_MAX: usize = 64 << 20;

/// The window of the [`Rush`] during which the timeouts of agents do not start.
const FIRST_CONTACTS_WINDOW: Duration = Duration::from_secs(5);

/// For how long an agent is expected back after its last message, or after this master has become the leader.
const RECONNECT_WAIT: Duration = Duration::from_secs(5);

/// The agents that are connected to this leader.
pub(crate) struct Agents {
    contacts: Mutex<HashMap<AgentId, Contact>>,
    /// When this master has become the leader, by the monotonic clock.
    leads_since: Mutex<Duration>,
    /// The agents that have connected to this leader for the first time, and the last time at which that was a rush.
    first_contacts: Mutex<(Rush, Option<Duration>)>,
    /// Changes when an agent has connected, so that the scheduler runs immediately.
    agent_connected: watch::Sender<u64>,
    /// When heartbeats were late, since the scheduler's last decision.
    silences: Mutex<BTreeMap<AgentId, Duration>>,
    /// Notified of each of them.
    pub(crate) silence_recorded: Notify,
    /// Number of the next session.
    next_session: AtomicU64,
    /// Open sessions by agent and number.
    open_sessions: Mutex<BTreeMap<(AgentId, u64), SessionHandle>>,
    /// The streams that agents were asked to open, by name.
    streams: Mutex<HashMap<String, (AgentId, mpsc::Sender<Piece>)>>,
    /// The same for the streams with the bytes of volumes.
    transfers: Mutex<HashMap<String, (AgentId, oneshot::Sender<Opened>)>>,
    /// Which services the connected edges have applied.
    edges: watch::Sender<Arc<Edges>>,
    /// Connected edges whose HAProxy does not run.
    down_edges: watch::Sender<BTreeSet<AgentId>>,
    service_publisher: Arc<ServicePublisher>,
    usage: Reports,
    /// Permits for queries that wait for a reply.
    queries: Semaphore,
    /// The images that agents have pulled on request since the scheduler's last decision.
    pulls: Mutex<VecDeque<(String, AgentId)>>,
    /// One permit for each byte of the messages to executors that wait for agents.
    executor_messages: Arc<Semaphore>,
    heartbeat: Millis,
    /// Maximum length of a message from an agent.
    line_bytes_max: usize,
    /// Maximum number of admitted agents.
    agents_max: usize,
}

/// A handle to the Tokio task of a session.
#[derive(Clone, Default)]
struct SessionHandle {
    /// Closes the session when cancelled.
    superseded: CancellationToken,
    /// Notified when a log entry has changed the agent.
    agent_changed: Arc<Notify>,
}

/// An agent that has sent a Hello to this leader. Kept after its session was closed.
#[cfg_attr(test, derive(Default))]
struct Contact {
    /// Time of the last message, by the monotonic clock.
    last_contact: Duration,
    /// The same, only for the current session.
    last_contact_in_session: Duration,
    /// Number of the current session.
    session: u64,
    to_agent: Option<mpsc::Sender<ToAgent>>,
    /// Whether the session has sent its Welcome. Before that the agent cannot open a stream, so it would not reply.
    is_welcomed: bool,
    answers_queries: bool,
}

/// A stream that an agent sends on request. Dropping it closes the stream.
pub(crate) struct Stream {
    agents: Arc<Agents>,
    name: String,
    pieces: mpsc::Receiver<Piece>,
}

/// A stream with the bytes of a volume, which an agent has opened.
struct Opened {
    from_agent: Body,
    to_agent: oneshot::Sender<Body>,
}

/// A part of a stream.
#[derive(Debug)]
pub(crate) enum Piece {
    /// The first piece: the agent has opened the stream.
    Opened,
    /// Data.
    Data(Bytes),
    /// The last piece: the agent has closed the stream. Without it, the connection was lost.
    End,
}

impl Stream {
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The next piece. `None` if the stream was closed or the connection was lost. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Piece> {
        self.pieces.recv().await
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // If the agent opens the stream later, it gets an error.
        self.agents.streams().remove(&self.name);
    }
}

impl Agents {
    pub(crate) fn new(heartbeat: Millis, line_bytes_max: usize, agents_max: usize) -> Self {
        Self {
            contacts: Mutex::default(),
            leads_since: Mutex::default(),
            first_contacts: Mutex::default(),
            agent_connected: watch::Sender::new(0),
            silences: Mutex::default(),
            silence_recorded: Notify::new(),
            next_session: AtomicU64::new(0),
            open_sessions: Mutex::default(),
            streams: Mutex::default(),
            transfers: Mutex::default(),
            edges: watch::Sender::default(),
            down_edges: watch::Sender::default(),
            service_publisher: Arc::new(ServicePublisher::new(u64::MAX)),
            usage: Reports::default(),
            queries: Semaphore::new(QUERIES_MAX),
            pulls: Mutex::default(),
            executor_messages: Arc::new(Semaphore::new(EXECUTOR_MESSAGES_BYTES_MAX)),
            heartbeat,
            line_bytes_max,
            agents_max,
        }
    }

    /// Agents only get the services that they use if whole copies for all would have more bytes.
    pub(crate) fn with_whole_copies_max(self, bytes: u64) -> Self {
        Self { service_publisher: Arc::new(ServicePublisher::new(bytes)), ..self }
    }

    /// Records for the scheduler that an agent has pulled an image on request.
    pub(crate) fn record_pull(&self, reference: String, agent: AgentId) {
        let mut pulls = self.pulls.lock().expect("nothing panics while it holds the lock");
        if pulls.len() == PULLS_MAX {
            pulls.pop_front();
        }
        pulls.push_back((reference, agent));
    }

    /// The pulls that were recorded since the last call.
    pub(crate) fn take_pulls(&self) -> VecDeque<(String, AgentId)> {
        std::mem::take(&mut self.pulls.lock().expect("nothing panics while it holds the lock"))
    }

    fn record_silence(&self, agent: &AgentId, at: Duration) {
        self.silences.lock().expect("nothing panics while it holds the lock").insert(agent.clone(), at);
        self.silence_recorded.notify_one();
    }

    /// The silences that were recorded since the last call.
    pub(crate) fn take_silences(&self) -> BTreeMap<AgentId, Duration> {
        std::mem::take(&mut self.silences.lock().expect("nothing panics while it holds the lock"))
    }

    /// Number of agents with a session.
    pub(crate) fn connected(&self) -> usize {
        self.contacts().values().filter(|contact| contact.to_agent.is_some()).count()
    }

    /// Whether an agent gets messages.
    pub(crate) fn is_connected(&self, agent: &AgentId) -> bool {
        self.contacts().get(agent).is_some_and(|contact| contact.is_welcomed && contact.to_agent.is_some())
    }

    /// Waits for an agent that is expected back. Its node still counts as up, so a request should not fail meanwhile.
    async fn wait_for_reconnect(&self, agent: &AgentId) {
        let last_contact = self.contacts().get(agent).map(|contact| contact.last_contact);
        let since = last_contact.unwrap_or(*self.leads_since.lock().expect("nothing panics while it holds the lock"));
        let mut connected = self.agent_connected();
        let is_back = connected.wait_for(|_| self.is_connected(agent));
        tokio::time::timeout_at(clock::instant(since + RECONNECT_WAIT), is_back).await.ok();
    }

    /// The time of the last message of each agent, by the monotonic clock.
    pub(crate) fn last_contacts(&self) -> BTreeMap<AgentId, Duration> {
        self.contacts().iter().map(|(id, contact)| (id.clone(), contact.last_contact)).collect()
    }

    /// When the timeout of an agent starts, by the monotonic clock: at its last message.
    ///
    /// While thousands of agents connect, one may be waiting behind the others, even after its Hello: it tries again if the reply
    /// is late. So no timeout starts before that rush is over. Otherwise the leader would replace healthy tasks, and this work would
    /// delay even more agents. Each agent has only one first contact, so nobody can prolong the rush at will.
    pub(crate) fn timeout_start(&self, agent: &AgentId) -> Option<Duration> {
        let last_contact = self.contacts().get(agent).map(|contact| contact.last_contact);
        last_contact.max(self.first_contacts().1)
    }

    /// Records the Hello of an agent that was accepted.
    fn add_contact(&self, agent: AgentId, contact: Contact) {
        let now = contact.last_contact;
        if self.contacts().insert(agent, contact).is_none() {
            let (rush, seen_at) = &mut *self.first_contacts();
            rush.add(now);
            if rush.continues(FIRST_CONTACTS_WINDOW, now) {
                *seen_at = Some(now);
            }
        }
    }

    fn first_contacts(&self) -> std::sync::MutexGuard<'_, (Rush, Option<Duration>)> {
        self.first_contacts.lock().expect("no thread panics while it has this lock")
    }

    /// The resource usage of the tasks of connected agents.
    pub(crate) fn usage(&self) -> UsageOfNodes {
        self.usage.now()
    }

    /// Changes when an agent has connected.
    pub(crate) fn agent_connected(&self) -> watch::Receiver<u64> {
        self.agent_connected.subscribe()
    }

    /// Removes the times of last contact of all agents without a session, when this master becomes the leader: they may have been
    /// connected to another leader since. A session stays open if it was busy until this master led again.
    pub(crate) fn start_leading(&self) {
        *self.leads_since.lock().expect("nothing panics while it holds the lock") = clock::time_and_monotonic().monotonic;
        self.contacts().retain(|_, contact| contact.to_agent.is_some());
    }

    /// Which services the connected edges have applied.
    pub(crate) fn edges(&self) -> Arc<Edges> {
        self.edges.borrow().clone()
    }

    /// The same, with notifications of changes.
    pub(crate) fn follow_edges(&self) -> watch::Receiver<Arc<Edges>> {
        self.edges.subscribe()
    }

    /// Adds all edges that are reachable or announced a short absence, when this master becomes the leader. They will
    /// connect soon.
    pub(crate) fn add_reconnecting_edges(&self, state: &ClusterState) {
        let now = clock::time_and_monotonic().monotonic;
        let edges = state.admitted_edges().filter(|agent| agent.tasks_count_as_running());
        self.update_edges(|all| edges.for_each(|edge| all.add_reconnecting(&edge.info.id, now)));
    }

    fn update_edges(&self, update: impl FnOnce(&mut Edges)) {
        // Both while the edges are locked: another update must not be overwritten.
        self.edges.send_modify(|edges| {
            update(Arc::make_mut(edges));
            let down = edges.down().cloned().collect::<BTreeSet<_>>();
            self.down_edges.send_if_modified(|before| std::mem::replace(before, down) != *before);
        });
    }

    /// Subscribes to the services. They depend on the state and on the edges whose HAProxy does not run.
    pub(crate) fn follow_services(&self, consensus: &Consensus) -> ServiceWatcher {
        ServiceWatcher::new(consensus.clone(), self.down_edges.subscribe())
    }

    /// Sends a message to an agent. Returns `false` if it is not connected or its channel is full.
    pub(crate) fn send(&self, agent: &AgentId, message: MasterMessage) -> bool {
        let to_agent = self.contacts().get(agent).filter(|contact| contact.is_welcomed).and_then(|it| it.to_agent.clone());
        to_agent.is_some_and(|to_agent| to_agent.try_send(message.into()).is_ok())
    }

    /// Records that a session has sent its Welcome, and wakes those who wait for an agent.
    fn record_welcome(&self, agent: &AgentId, session: u64) {
        if let Some(contact) = self.contacts().get_mut(agent).filter(|contact| contact.session == session) {
            contact.is_welcomed = true;
        }
        self.agent_connected.send_modify(|count| *count += 1);
    }

    /// Creates a stream. Only this agent can open it, by its name.
    pub(crate) fn expect_stream(self: &Arc<Self>, agent: &AgentId) -> Stream {
        let (to_reader, pieces) = mpsc::channel(PIECES_MAX);
        let name = clock::new_id();
        self.streams().insert(name.clone(), (agent.clone(), to_reader));
        Stream { agents: Arc::clone(self), name, pieces }
    }

    fn streams(&self) -> std::sync::MutexGuard<'_, HashMap<String, (AgentId, mpsc::Sender<Piece>)>> {
        self.streams.lock().expect("no thread panics while it has this lock")
    }

    /// The reader of a stream that this agent was asked to open.
    fn take_stream(&self, agent: &AgentId, name: &str) -> Option<mpsc::Sender<Piece>> {
        let mut streams = self.streams();
        streams.get(name).filter(|(asked, _)| asked == agent)?;
        streams.remove(name).map(|(_, reader)| reader)
    }

    /// Forwards the body of a stream that an agent has opened to its reader.
    pub(crate) async fn accept_stream(&self, agent: &AgentId, name: &str, mut body: Incoming) -> Response<Body> {
        let Some(reader) = self.take_stream(agent, name) else { return status(StatusCode::NOT_FOUND) };
        let forward = async {
            let mut piece = Piece::Opened;
            loop {
                let is_end = matches!(piece, Piece::End);
                if reader.send(piece).await.is_err() || is_end {
                    return;
                }
                piece = match body.frame().await {
                    Some(Ok(frame)) => Piece::Data(frame.into_data().unwrap_or_default()),
                    Some(Err(_)) => return,
                    None => Piece::End,
                };
            }
        };
        // Stop when the reader is dropped, even if the agent sends no data.
        tokio::select! {
            () = forward => status(StatusCode::NO_CONTENT),
            () = reader.closed() => status(StatusCode::GONE),
        }
    }

    fn open_sessions(&self) -> std::sync::MutexGuard<'_, BTreeMap<(AgentId, u64), SessionHandle>> {
        self.open_sessions.lock().expect("no thread panics while it has this lock")
    }

    /// Registers a session. Closes the oldest one of the agent if there are too many.
    fn register(&self, agent: &AgentId, number: u64) -> SessionHandle {
        let mut open = self.open_sessions();
        let session = SessionHandle::default();
        open.insert((agent.clone(), number), session.clone());
        let own: Vec<u64> = open.range(sessions_of(agent)).map(|((_, number), _)| *number).collect_vec();
        if own.len() > SESSIONS_MAX
            && let Some(oldest) = open.remove(&(agent.clone(), own[0]))
        {
            oldest.superseded.cancel();
        }
        session
    }

    /// After each log entry, notifies only the sessions whose agent it has changed. Runs until consensus stops.
    pub(crate) async fn notify_sessions(&self, consensus: &Consensus) {
        let (mut applied, mut before) = (consensus.applied(), (Table::default(), Table::default()));
        loop {
            let (agents, subnets) = consensus.read(|state| (state.agents.clone(), state.subnets.clone()));
            let with_new_subnet = subnets.changes_since(&before.1).map(|(agent, ..)| agent);
            for agent in agents.changes_since(&before.0).map(|(agent, ..)| agent).chain(with_new_subnet) {
                self.open_sessions().range(sessions_of(agent)).for_each(|(_, session)| session.agent_changed.notify_one());
            }
            before = (agents, subnets);
            if applied.changed().await.is_err() {
                return;
            }
        }
    }

    fn contacts(&self) -> std::sync::MutexGuard<'_, HashMap<AgentId, Contact>> {
        self.contacts.lock().expect("no thread panics while it has this lock")
    }

    /// Records that an agent has sent data.
    fn record_contact(&self, agent: &AgentId, session: u64) {
        if let Some(contact) = self.contacts().get_mut(agent) {
            contact.last_contact = clock::time_and_monotonic().monotonic;
            if contact.session == session {
                contact.last_contact_in_session = contact.last_contact;
            }
        }
    }

    /// Another open session of an agent, and the time of the last message there.
    fn other_session(&self, agent: &AgentId, session: u64) -> Option<(u64, Duration)> {
        let contacts = self.contacts();
        let contact = contacts.get(agent).filter(|contact| contact.session != session && contact.to_agent.is_some())?;
        Some((contact.session, contact.last_contact_in_session))
    }
}

fn sessions_of(agent: &AgentId) -> std::ops::RangeInclusive<(AgentId, u64)> {
    (agent.clone(), 0)..=(agent.clone(), u64::MAX)
}

fn status(code: StatusCode) -> Response<Body> {
    let mut response = Response::new(client::empty());
    *response.status_mut() = code;
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rush::RUSH_AGENTS;

    #[test]
    fn the_timeouts_of_agents_start_after_the_rush() {
        let agents = Agents::new(Millis(1000), 1 << 20, 1000);
        let connect = |numbers: std::ops::Range<usize>, second| {
            let at = Duration::from_secs(second);
            let contact = || Contact { last_contact: at, last_contact_in_session: at, session: 1, ..Contact::default() };
            numbers.for_each(|number| agents.add_contact(AgentId::new(number.to_string()), contact()));
            agents.timeout_start(&AgentId::new("waiting")).map(|at| at.as_secs())
        };
        assert_eq!(connect(0..RUSH_AGENTS - 1, 1), None, "a small cluster has no rush");
        assert_eq!(connect(100..200, 10), Some(10));
        assert_eq!(connect(200..300, 20), Some(20));
        assert_eq!(connect(100..300, 30), Some(20), "agents that connect again do not prolong it");
        assert_eq!(connect(300..303, 40), Some(20), "it is over");
        assert_eq!(agents.timeout_start(&AgentId::new("0")), Some(Duration::from_secs(20)), "it may have missed the reply");
        assert_eq!(agents.timeout_start(&AgentId::new("300")), Some(Duration::from_secs(40)));
    }

    #[test]
    fn an_agent_gets_no_request_before_its_welcome() {
        let (agents, agent) = (Agents::new(Millis(1000), 1 << 20, 10), AgentId::new("a"));
        let (to_agent, messages) = mpsc::channel(8);
        agents.add_contact(agent.clone(), Contact { session: 2, to_agent: Some(to_agent), ..Contact::default() });
        let request = || agents.send(&agent, MasterMessage::CloseStream { stream: "s".to_owned() });
        assert!(!request());
        agents.record_welcome(&agent, 1);
        assert!(!request(), "that was its former session");
        let connected = agents.agent_connected();
        agents.record_welcome(&agent, 2);
        assert!(connected.has_changed().unwrap() && request());
        assert_eq!(messages.len(), 1);
    }

    #[tokio::test]
    async fn a_query_to_a_new_leader_waits_until_its_agent_has_connected() {
        let (agents, agent) = (Arc::new(Agents::new(Millis(1000), 1 << 20, 10)), AgentId::new("a"));
        agents.start_leading();
        let (to_agent, mut messages) = mpsc::channel(1);
        let connect = async {
            let contact = Contact { session: 1, to_agent: Some(to_agent), answers_queries: true, ..Contact::default() };
            agents.add_contact(agent.clone(), contact);
            agents.record_welcome(&agent, 1);
            messages.recv().await
        };
        tokio::select! {
            biased;
            reply = agents.query(&agent, drover_api::agent::NodeQuery::Images) => panic!("{reply:?}"),
            sent = connect => assert!(matches!(sent, Some(ToAgent::Message(MasterMessage::Query { .. })))),
        }
    }

    #[test]
    fn an_agent_whose_session_stays_open_keeps_its_last_contact_in_a_new_term() {
        let agents = Agents::new(Millis(1000), 1 << 20, 10);
        let (to_agent, _messages) = mpsc::channel(1);
        for (id, to_agent) in [("connected", Some(to_agent)), ("gone", None)] {
            agents.contacts().insert(AgentId::new(id), Contact { session: 1, to_agent, ..Contact::default() });
        }
        agents.start_leading();
        let connected = AgentId::new("connected");
        agents.record_contact(&connected, 1);
        assert!(agents.timeout_start(&connected).unwrap() > Duration::ZERO);
        assert_eq!(agents.timeout_start(&AgentId::new("gone")), None);
    }
}
