//! The session of an agent: receives its messages, and sends it assignments and services when they change.

use super::executors::ExecutorEvent;
use super::used_services::UsedServices;
use super::{Agents, Contact, SESSIONS_MAX, SessionHandle, ToAgent, status, usage};
use crate::frameworks::Frameworks;
use crate::rush::RUSH_AGENTS;
use crate::services::{EncodedUpdate, ServiceSubscription, ServiceWatcher, Unconfirmed};
use crate::{clock, metrics};
use drover_api::agent::{
    AgentMessage, EncodedChanges, EncodedServices, MasterMessage, NoSharedProtocol, NodeQuery, NodeReply, NotLeader, Protocols,
    TERM_HEADER, deflate_line,
};
use drover_api::drover as api;
use drover_consensus::Consensus;
use drover_core::decide::services::{Interest, Part, ServiceChange};
use drover_core::leader::adoption;
use drover_core::leader::edges::next_revision;
use drover_core::leader::session::{self, SessionEffect, SessionInput, SessionOutput};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::network::Subnet;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::task::TaskState;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume_copy::Directory;
use drover_core::state::{ClusterState, Command};
use drover_pki::own_agent::{is_agent_of, is_heir_of_edge};
use drover_transport::batch::{LineProgress, Lines, TooLong, interruptible, write_line};
use drover_transport::client::{self, Body};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use itertools::Itertools;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tracing::{Instrument, debug, info, info_span, warn};

impl Agents {
    /// Accepts or rejects a new session. `agent`: the id in the agent's certificate. `frameworks` get messages of its
    /// executors.
    pub(crate) fn serve(
        self: &Arc<Self>,
        consensus: &Consensus,
        frameworks: &Arc<Frameworks>,
        agent: AgentId,
        request: Request<Incoming>,
    ) -> Response<Body> {
        let leadership = consensus.leadership().borrow().clone();
        if !leadership.is_me {
            let leader = leadership.leader.map(|leader| leader.address);
            let body = drover_core::model::json::to_vec(&NotLeader { leader });
            let mut response = Response::new(client::full(body));
            *response.status_mut() = StatusCode::MISDIRECTED_REQUEST;
            return response;
        }
        let is_limit_reached =
            consensus.read(|state| !state.agents.contains_key(&agent) && state.agents.len() >= self.agents_max);
        if is_limit_reached {
            metrics::LIMITS_HIT.inc(["agents"]);
            warn!(agent_id = %agent, "an agent is rejected: there are {} already, the maximum of [master.limits] agents", self.agents_max);
            return status(StatusCode::SERVICE_UNAVAILABLE);
        }
        let (to_agent, messages) = mpsc::channel(TO_AGENT_MAX);
        let number = self.next_session.fetch_add(1, Ordering::Relaxed);
        metrics::SESSIONS.inc([]);
        let session = Session {
            handle: self.register(&agent, number),
            agents: Arc::clone(self),
            consensus: consensus.clone(),
            frameworks: Arc::clone(frameworks),
            number,
            to_agent,
            logic: session::Session::new(agent.clone(), self.heartbeat, clock::time_and_monotonic()),
            protocol: Protocols::ours().oldest,
            claims_edge: false,
            serves_versions: false,
            can_inflate: false,
            services: ServiceFeed::None,
            used_services: None,
            unsent_services: VecDeque::new(),
            service_permits: Arc::new(Semaphore::new(SERVICES_QUEUED_MAX)),
            confirms_services: false,
            unconfirmed: None,
            revision: 0,
            services_entry: None,
            subnet: None,
            sent_subnet: None,
            hold: None,
            sent_membership: None,
            turn: number,
        };
        let span = info_span!("session", agent_id = %agent, number);
        tokio::spawn(session.run(request.into_body()).instrument(span));
        // The agent stays connected while it receives data. So the response must stop soon after this master has closed the session.
        let mut response = Response::new(interruptible(messages, |message, to| {
            let before = to.len();
            write_line(&message, to);
            if let ToAgent::Services { is_deflated: true, .. } = message {
                deflate_line(to, before);
            }
            metrics::SENT_BYTES.add([], (to.len() - before) as u64);
        }));
        if consensus.read(Self::ask_for_successor) {
            response.headers_mut().insert(TERM_HEADER, leadership.term.into());
        }
        response
    }

    /// Whether the agents are few enough to get the [`TERM_HEADER`]. Otherwise they stay with a silent leader for three heartbeats.
    pub(crate) fn ask_for_successor(state: &ClusterState) -> bool {
        state.agents.len() < RUSH_AGENTS
    }
}

/// Maximum number of messages that wait for an agent.
const TO_AGENT_MAX: usize = 256;

/// Maximum number of messages with services that wait in the channel to an agent. They may be large, and other messages must
/// not wait behind many of them.
const SERVICES_QUEUED_MAX: usize = 2;

/// How often [`Session::check_is_only_machine`] checks another session for new messages.
const CHECKS_PER_HEARTBEAT: u32 = 10;

/// How often agents report the resource usage of their tasks. Ten thousand agents send a thousand reports per second.
const USAGE_EVERY: Millis = Millis::from_secs(10);

/// About this many agents renew their certificates in one heartbeat interval. Each takes two TLS handshakes.
const RENEWALS_MAX: usize = 250;

/// How often a session checks whether all nodes have connected to restored masters.
const NODES_POLL: Duration = Duration::from_millis(500);

/// How long an assignment waits for the services at most.
const HOLD_MAX: Duration = Duration::from_secs(5);

/// Messages wait until the agent has been sent the services. So a new task knows all names and addresses that existed at its
/// launch, such as those of its dependencies.
struct Hold {
    /// The last log entry whose events the services must take into account.
    entry: u64,
    until: Instant,
    /// An assignment, and all that follows it.
    messages: Vec<MasterMessage>,
}

struct Session {
    agents: Arc<Agents>,
    consensus: Consensus,
    frameworks: Arc<Frameworks>,
    number: u64,
    handle: SessionHandle,
    to_agent: mpsc::Sender<ToAgent>,
    /// Makes the decisions.
    logic: session::Session,
    /// The protocol version of this session.
    protocol: u32,
    /// Whether the agent is configured as an edge.
    claims_edge: bool,
    /// Whether it has [`Ability::RouteVersions`].
    serves_versions: bool,
    /// Whether it has [`Ability::LargeNetworks`].
    can_inflate: bool,
    services: ServiceFeed,
    /// `None` for an agent of an earlier release, which gets all.
    used_services: Option<UsedServices>,
    /// Messages with services that were not sent yet. There may be more than the channel can hold.
    unsent_services: VecDeque<EncodedServices>,
    /// Permits for messages with services in the channel.
    service_permits: Arc<Semaphore>,
    /// Whether the agent confirms services on request. Earlier releases do not.
    confirms_services: bool,
    /// The last update of the services, until the agent has confirmed it. The next one waits for that. Always `None` for edges
    /// and after small updates.
    unconfirmed: Option<Unconfirmed>,
    /// The revision of the last services that were sent.
    revision: u64,
    /// The last log entry whose events they take into account. `None` before the first.
    services_entry: Option<u64>,
    /// The agent's subnet, if it is on the cluster network.
    subnet: Option<Subnet>,
    /// The subnet that was sent with the services.
    sent_subnet: Option<Subnet>,
    hold: Option<Hold>,
    /// The [`Consensus::membership_index`] at the last `Welcome`, which names the masters.
    sent_membership: Option<u64>,
    /// Increases with each heartbeat, and differs between sessions.
    turn: u64,
}

/// How a connected agent gets the services.
enum ServiceFeed {
    None,
    /// It only needs them once it has a subnet.
    Deferred,
    /// An edge: it forwards requests to the services. Kill requests and the reuse of ports wait for it.
    Edge(Box<ServiceWatcher>),
    /// Another agent: it needs them for its DNS server or for the cluster network.
    Subscription(Box<ServiceSubscription>),
}

/// Why a session was closed.
#[derive(Debug, thiserror::Error)]
enum CloseReason {
    #[error("the agent closed it")]
    Closed,
    #[error(transparent)]
    Logic(#[from] session::SessionError),
    #[error("the agent does not read its messages")]
    Slow,
    #[error("the agent has {SESSIONS_MAX} newer sessions: do two machines have the same identity?")]
    Superseded,
    #[error(
        "another machine that has this node's identity is connected: remove the agent's directory on the one that is a copy, and let it join with a new token"
    )]
    Copied,
    #[error(transparent)]
    Protocol(#[from] NoSharedProtocol),
    #[error("the agent sent an invalid message")]
    Malformed(#[source] serde_json::Error),
    #[error("the agent sent a message of more than {0} bytes ([master.limits] agent_message)")]
    TooLong(usize),
}

impl CloseReason {
    /// The label in metrics.
    fn label(&self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Logic(session::SessionError::TimedOut(_)) => "silent",
            Self::Logic(session::SessionError::NotLeader) => "not-leading",
            Self::Logic(session::SessionError::MarkedUnreachable) => "given-up",
            Self::Logic(session::SessionError::IdentityMismatch(_)) => "impostor",
            Self::Logic(session::SessionError::NameTaken(..) | session::SessionError::NameAwaited(_)) => "name-taken",
            Self::Logic(session::SessionError::Removed) => "removed",
            Self::Slow => "slow",
            Self::Superseded => "superseded",
            Self::Copied => "copied",
            Self::Protocol(_) => "protocol",
            Self::Malformed(_) => "malformed",
            Self::TooLong(_) => "too-long",
        }
    }
}

impl Session {
    async fn run(mut self, body: Incoming) {
        let reason = self.handle_events(body).await;
        self.agents.open_sessions().remove(&(self.logic.agent().clone(), self.number));
        self.agents.usage.remove(self.logic.agent(), self.number);
        if let CloseReason::Logic(
            session::SessionError::Removed | session::SessionError::NameTaken(..) | session::SessionError::NameAwaited(_),
        )
        | CloseReason::Copied = &reason
        {
            // Ignore an error: the agent may have closed the connection.
            let is_removed = matches!(reason, CloseReason::Logic(session::SessionError::Removed));
            self.send(MasterMessage::Rejected { reason: reason.to_string(), is_removed }.into()).ok();
        }
        if let ServiceFeed::Edge(_) = self.services {
            self.agents.update_edges(|edges| {
                edges.disconnected(self.logic.agent(), self.number, clock::time_and_monotonic().monotonic)
            });
        }
        metrics::SESSIONS_ENDED.inc([reason.label()]);
        match reason {
            CloseReason::Closed | CloseReason::Logic(session::SessionError::NotLeader) => debug!("session closed"),
            reason => warn!(why = %reason, "session closed"),
        }
        let mut contacts = self.agents.contacts();
        if let Some(contact) = contacts.get_mut(self.logic.agent())
            && contact.session == self.number
        {
            contact.to_agent = None;
        }
    }

    /// Handles messages and events until the session must be closed.
    async fn handle_events(&mut self, body: Incoming) -> CloseReason {
        let mut lines = Lines::new(body, self.agents.line_bytes_max);
        let mut leadership = self.consensus.leadership();
        let mut edges = self.agents.edges.subscribe();
        // These wait across the iterations. Otherwise each heartbeat of each agent would register them again, under a shared lock.
        let mut superseded = pin!(self.handle.superseded.clone().cancelled_owned());
        let mut deposed =
            pin!(async move { while leadership.changed().await.is_ok() && leadership.borrow_and_update().is_me {} });
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        loop {
            if let Err(reason) = self.send_what_is_due() {
                return reason;
            }
            // The services of restored masters lack the instances that they have yet to adopt. A node keeps its copy meanwhile.
            let awaits_nodes = self.services_entry.is_none() && self.consensus.read(ClusterState::awaits_nodes);
            let deadline = clock::instant(self.logic.next_deadline());
            timer.as_mut().reset(if awaits_nodes { deadline.min(Instant::now() + NODES_POLL) } else { deadline });
            let needed = self.hold.as_ref().map(|hold| hold.entry);
            let held_until = self.hold.as_ref().map(|hold| hold.until);
            let is_ready = self.is_ready_for_services() && !awaits_nodes;
            let result = tokio::select! {
                () = async { tokio::time::sleep_until(held_until.expect("the guard has checked it")).await }, if held_until.is_some() => Ok(()),
                arrived = lines.next() => match arrived {
                    Ok(Some(LineProgress::Line(line))) => self.handle_message(&line).await,
                    Ok(Some(LineProgress::Part)) => {
                        self.agents.record_contact(self.logic.agent(), self.number);
                        self.logic.record_data(clock::time_and_monotonic());
                        Ok(())
                    }
                    Ok(None) => Err(CloseReason::Closed),
                    Err(TooLong(max)) => Err(CloseReason::TooLong(max)),
                },
                () = self.handle.agent_changed.notified() => self.assign(),
                () = &mut timer => {
                    match self.logic.poll(clock::time_and_monotonic()) {
                        Ok(Some(ping)) => {
                            if self.logic.has_heartbeats() {
                                self.agents.record_silence(self.logic.agent(), clock::time_and_monotonic().monotonic);
                            }
                            self.send_message(ping).and_then(|()| self.assign())
                        }
                        Ok(None) => self.assign(),
                        Err(reason) => Err(reason.into()),
                    }
                }
                changed = edges.changed(), if self.logic.is_draining() => {
                    changed.expect("the sender exists as long as the session");
                    self.assign()
                }
                update = self.services.next(needed), if is_ready => {
                    self.queue_services(update);
                    Ok(())
                }
                permit = Arc::clone(&self.service_permits).acquire_owned(), if !self.unsent_services.is_empty() => {
                    let message = self.unsent_services.pop_front().expect("the queue is not empty");
                    let is_last = self.unsent_services.is_empty();
                    let unconfirmed = if is_last && !self.confirms_services { self.unconfirmed.take() } else { None };
                    let permit = permit.expect("the semaphore is never closed");
                    let is_deflated = self.can_inflate && !self.claims_edge;
                    self.send(ToAgent::Services { message, is_deflated, _queued: permit, _unconfirmed: unconfirmed })
                }
                () = &mut superseded => Err(CloseReason::Superseded),
                () = &mut deposed => Err(session::SessionError::NotLeader.into()),
            };
            if let Err(reason) = result {
                return reason;
            }
        }
    }

    fn is_ready_for_services(&self) -> bool {
        let is_known =
            matches!(self.services, ServiceFeed::Edge(_)) || self.used_services.as_ref().is_none_or(UsedServices::is_known);
        is_known && self.unsent_services.is_empty() && self.unconfirmed.is_none()
    }

    fn subscribe(&mut self) -> ServiceFeed {
        self.outdate_used_services();
        ServiceFeed::Subscription(
            self.agents.service_publisher.subscribe(|| self.agents.follow_services(&self.consensus)).into(),
        )
    }

    fn outdate_used_services(&mut self) {
        self.used_services.iter_mut().for_each(|used| used.is_outdated = true);
    }

    fn follow_used_services(&mut self) -> Result<(), CloseReason> {
        let (Some(used), ServiceFeed::Subscription(subscription)) = (&mut self.used_services, &mut self.services) else {
            return Ok(());
        };
        used.update(subscription, || {
            let agent = self.logic.agent();
            let is_of_master = self.consensus.members().iter().any(|master| is_agent_of(agent.as_str(), master.id));
            self.consensus.read(|state| Interest::needed_by(state, agent, is_of_master))
        });
        // The request makes the agent discard an incomplete update.
        if !self.unsent_services.is_empty() || std::mem::replace(&mut used.is_requested, true) {
            return Ok(());
        }
        self.send(MasterMessage::ListServices { bytes_max: self.agents.line_bytes_max as u64 }.into())
    }

    fn is_edge(&self) -> bool {
        let is_admitted =
            |state: &ClusterState| state.agents.get(self.logic.agent()).is_some_and(|it| state.admits_as_edge(it));
        self.claims_edge && self.consensus.read(is_admitted)
    }

    fn edge_feed(&self) -> ServiceFeed {
        ServiceFeed::Edge(Box::new(self.agents.follow_services(&self.consensus).for_edge(self.serves_versions)))
    }

    /// Changes the feed if the node's admission as an edge has changed. Each feed starts with all services, so a former edge drops
    /// its routes and keys.
    fn follow_admission(&mut self) {
        self.services = match (&self.services, self.is_edge()) {
            (ServiceFeed::Subscription(_), true) => self.edge_feed(),
            (ServiceFeed::Edge(_), false) => {
                self.agents.update_edges(|edges| _ = edges.remove(self.logic.agent(), self.number));
                self.subscribe()
            }
            _ => return,
        };
        (self.unconfirmed, self.services_entry) = (None, None);
    }

    /// Admits an edge on the machine of a master, which has all keys anyway. That master may become a member later than its agent
    /// connects, so every message is an occasion. Also admits the successor of an admitted edge.
    async fn admit_edge_of_master(&self) {
        let agent = self.logic.agent();
        let is_undecided = |state: &ClusterState| {
            state.agents.get(agent).is_some_and(|it| it.may_be_edge.is_none() && !state.admits_as_edge(it))
        };
        if self.claims_edge
            && self.consensus.read(is_undecided)
            && (is_heir_of_edge(agent.as_str())
                || self.consensus.members().iter().any(|master| is_agent_of(agent.as_str(), master.id)))
        {
            info!("admitting an edge, because its machine is a master or replaces an admitted edge");
            self.propose(vec![Command::AdmitEdge { agent: agent.clone(), is_admitted: true, at: clock::now() }]).await;
        }
    }

    /// Queues a new subnet, and sends the messages that need not wait any longer.
    fn send_what_is_due(&mut self) -> Result<(), CloseReason> {
        self.follow_admission();
        if matches!(self.services, ServiceFeed::Deferred) && self.subnet.is_some() {
            self.services = self.subscribe();
        }
        if let ServiceFeed::Subscription(subscription) = &mut self.services {
            subscription.set_subnet(self.subnet);
        }
        self.follow_used_services()?;
        if let Some(index) = self.services_entry
            && self.subnet != self.sent_subnet
            && self.unsent_services.is_empty()
        {
            let unconfirmed = self.unconfirmed.take();
            self.queue_services(EncodedUpdate { is_full: false, changes: Vec::new(), index, unconfirmed });
        }
        let lacks_some = matches!(&self.services, ServiceFeed::Subscription(subscription) if subscription.has_new_interest());
        let sent = self.services_entry.filter(|_| self.unsent_services.is_empty() && !lacks_some);
        let due = self.hold.take_if(|hold| sent >= Some(hold.entry) || Instant::now() >= hold.until);
        due.into_iter().flat_map(|hold| hold.messages).try_for_each(|message| self.send(message.into()))
    }

    /// Sends the changes of the agent's assignment, if there are any, and the end of its withdrawal.
    fn assign(&mut self) -> Result<(), CloseReason> {
        let messages = self.with_state(|logic, state| [logic.applied(state), logic.withdrawn(state)]);
        messages.into_iter().flatten().try_for_each(|message| self.send_message(message))
    }

    /// Calls the session logic with the current state and edges.
    fn with_state<T>(&mut self, call: impl FnOnce(&mut session::Session, &ClusterState) -> T) -> T {
        let edges = Arc::clone(&self.agents.edges.borrow());
        let events = self.consensus.events();
        self.consensus.read(|state| {
            self.logic.set_edges(edges, events.last_index(), clock::time_and_monotonic());
            let agent = state.agents.get(self.logic.agent()).filter(|agent| agent.info.network.is_some());
            let subnet = agent.and_then(|agent| state.subnet_of(&agent.info.id));
            self.used_services.iter_mut().for_each(|used| used.is_outdated |= subnet != self.subnet);
            self.subnet = subnet;
            call(&mut self.logic, state)
        })
    }

    /// Queues changes of the services for the agent.
    fn queue_services(&mut self, EncodedUpdate { is_full, mut changes, index, unconfirmed }: EncodedUpdate) {
        // A removed node may still be connected. The services are none of its business, and their labels may contain passwords.
        if !self.consensus.read(|state| state.agents.contains_key(self.logic.agent())) {
            if let ServiceFeed::Edge(_) = self.services {
                self.agents.update_edges(|edges| _ = edges.remove(self.logic.agent(), self.number));
            }
            // If the node is admitted again, it gets all services again.
            (self.services, self.services_entry) = (ServiceFeed::None, None);
            return;
        }
        // The copy from an earlier session can have any subnet.
        let is_resumed = self.services_entry.replace(index).is_none() && !is_full;
        if is_resumed || self.subnet != self.sent_subnet.filter(|_| !is_full) {
            changes.extend(EncodedChanges::encode(&[ServiceChange::SetSubnet { subnet: self.subnet }]));
        }
        self.sent_subnet = self.subnet;
        if !changes.is_empty() {
            self.revision = next_revision(self.revision, index);
            let confirm = self.confirms_services && unconfirmed.is_some();
            self.unsent_services = EncodedServices::messages(self.revision, is_full, changes, confirm).collect();
            self.unconfirmed = unconfirmed;
        }
        // Kill requests and the reuse of ports wait only for edges.
        if let ServiceFeed::Edge(_) = self.services {
            self.agents.update_edges(|edges| edges.sent(self.logic.agent(), self.number, self.revision, index));
            self.agents.service_publisher.set_held(self.subnet, || [Part::all_nodes()].into());
        }
    }

    fn send_message(&mut self, message: SessionOutput) -> Result<(), CloseReason> {
        let message = match message {
            SessionOutput::Ping => return self.send(MasterMessage::Ping.into()),
            SessionOutput::LeasesRenewed(renewal) => return self.send(MasterMessage::LeasesRenewed(renewal).into()),
            SessionOutput::Assign(assignment) => {
                metrics::ASSIGNMENTS.inc([]);
                self.outdate_used_services();
                for task in &assignment.tasks {
                    let (agent, generation, kill_reason) = (self.logic.agent(), assignment.generation, task.kill.as_deref());
                    debug!(task_id = %task.id, generation, ends = kill_reason, "{} is assigned to {agent}", task.id);
                }
                let is_staging =
                    |id| self.consensus.read(|state| state.tasks.get(id).is_some_and(|task| task.state == TaskState::Staging));
                if assignment.tasks.iter().any(|task| task.spec.uses_cluster_resolver() && is_staging(&task.id)) {
                    let (entry, until) = (self.consensus.events().last_index(), Instant::now() + HOLD_MAX);
                    self.hold.get_or_insert(Hold { entry, until, messages: Vec::new() }).entry = entry;
                }
                assignment.into()
            }
            SessionOutput::Acknowledge(statuses) => MasterMessage::Acknowledge { statuses },
            SessionOutput::Withdrawn => MasterMessage::Withdrawn,
            SessionOutput::Goodbye(absence) => MasterMessage::Goodbye { absence },
            SessionOutput::Welcome => {
                self.send_welcome()?;
                self.agents.record_welcome(self.logic.agent(), self.number);
                return Ok(());
            }
        };
        let Some(hold) = &mut self.hold else { return self.send(message.into()) };
        hold.messages.push(message);
        Ok(())
    }

    /// Asks the agent for a certificate of the present authority, until it has shown one.
    fn ask_to_renew(&mut self) -> Result<(), CloseReason> {
        self.turn += 1;
        let authority = self.consensus.read(|state| {
            let (id, turns) = (self.logic.agent(), state.agents.len().div_ceil(RENEWALS_MAX) as u64);
            let is_due =
                self.turn.is_multiple_of(turns) && state.has(Feature::Rotations) && !state.rotation.is_current(id.as_str());
            (is_due && state.agents.get(id)?.info.can(Ability::Rotations)).then(|| state.rotation.number())
        });
        authority.map_or(Ok(()), |authority| self.send(MasterMessage::Renew { authority }.into()))
    }

    fn send_welcome(&mut self) -> Result<(), CloseReason> {
        self.sent_membership = self.consensus.membership_index();
        let masters = self.consensus.members().into_iter().map(|member| member.address).collect_vec();
        let (protocol, heartbeat) = (self.protocol, self.agents.heartbeat);
        self.send(MasterMessage::Welcome { protocol, heartbeat, masters, usage_every: Some(USAGE_EVERY) }.into())
    }

    fn send(&self, message: ToAgent) -> Result<(), CloseReason> {
        self.to_agent.try_send(message).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => CloseReason::Slow,
            mpsc::error::TrySendError::Closed(_) => CloseReason::Closed,
        })
    }

    async fn handle_message(&mut self, line: &[u8]) -> Result<(), CloseReason> {
        let message: AgentMessage = serde_json::from_slice(line).map_err(CloseReason::Malformed)?;
        // A complete Hello only updates the time of last contact once the agent was accepted, see below.
        if !matches!(message, AgentMessage::Hello { .. }) {
            self.agents.record_contact(self.logic.agent(), self.number);
        }
        // The agent needs masters that have joined meanwhile to find the next leader, and its own address.
        if self.sent_membership.is_some_and(|sent| Some(sent) != self.consensus.membership_index()) {
            self.send_welcome()?;
        }
        let (mut gets_services, mut can_reply, mut listed) = (false, false, None);
        let message = match message {
            AgentMessage::Hello {
                protocol,
                oldest,
                info,
                follows_services,
                answers_queries,
                confirms_services,
                lists_services,
                directories,
                ..
            } => {
                (gets_services, can_reply, listed) = (follows_services || info.is_edge, answers_queries, directories);
                (self.confirms_services, self.claims_edge) = (confirms_services, info.is_edge);
                (self.serves_versions, self.can_inflate) = (info.can(Ability::RouteVersions), info.can(Ability::LargeNetworks));
                if lists_services {
                    self.used_services.get_or_insert_default();
                }
                self.protocol = self.negotiate(Protocols::of_hello(protocol, oldest))?;
                self.check_is_only_machine(&info.boot_id).await?;
                SessionInput::Hello(info)
            }
            AgentMessage::Heartbeat => {
                self.ask_to_renew()?;
                SessionInput::Heartbeat
            }
            AgentMessage::Statuses { statuses } => SessionInput::Statuses(statuses),
            AgentMessage::RenewLeases(request) => SessionInput::RenewLeases(request),
            AgentMessage::Goodbye { absence } => SessionInput::Goodbye(absence),
            AgentMessage::ServicesApplied(report) => {
                // Every report of an edge wakes the scheduler and the sessions that wait for edges.
                match self.services {
                    ServiceFeed::Edge(_) => {
                        self.agents.update_edges(|edges| edges.received(self.logic.agent(), self.number, report));
                    }
                    ServiceFeed::Subscription(_) | ServiceFeed::Deferred | ServiceFeed::None => self.unconfirmed = None,
                }
                return Ok(());
            }
            AgentMessage::UsedServices { topics, inventory } => {
                self.used_services.get_or_insert_default().set_asked(topics);
                // It does not include what this session has sent.
                if let (ServiceFeed::Subscription(subscription), Some(inventory), 0) =
                    (&mut self.services, inventory, self.revision)
                {
                    subscription.resume(inventory);
                }
                return Ok(());
            }
            AgentMessage::Usage(mut report) => {
                report.tasks.truncate(usage::TASKS_MAX);
                let usage = &self.agents.usage;
                self.consensus.read(|state| usage.record(self.logic.agent(), self.number, report, state));
                return Ok(());
            }
            AgentMessage::ExecutorMessage(message) => {
                let event = self.consensus.read(|state| ExecutorEvent::message(&message, self.logic.agent(), state));
                event.into_iter().for_each(|event| event.send(&self.frameworks));
                return Ok(());
            }
        };
        let is_hello = matches!(message, SessionInput::Hello(_));
        let effect = self.with_state(|logic, state| logic.handle(message, state, clock::time_and_monotonic()))?;
        if is_hello {
            let now = clock::time_and_monotonic().monotonic;
            let contact = Contact {
                last_contact: now,
                last_contact_in_session: now,
                session: self.number,
                to_agent: Some(self.to_agent.clone()),
                is_welcomed: self.sent_membership.is_some(),
                answers_queries: can_reply,
            };
            self.agents.add_contact(self.logic.agent().clone(), contact);
        }
        let messages = self.execute(effect).await?;
        let is_first = is_hello && self.sent_membership.is_none();
        if is_first && self.consensus.read(|state| state.adopts_from(self.logic.agent(), clock::now())) {
            self.logic.discard_assignment();
            self.send_message(SessionOutput::Welcome)?;
            self.adopt_instances().await;
            self.assign()?;
        } else {
            messages.into_iter().try_for_each(|message| self.send_message(message))?;
        }
        // The next session lists them again.
        if is_hello && !self.record_directories(listed.as_deref()).await {
            return Err(session::SessionError::NotLeader.into());
        }
        self.admit_edge_of_master().await;
        if let ServiceFeed::None = self.services {
            self.services = match (is_hello && self.is_edge(), gets_services) {
                (true, _) => self.edge_feed(),
                (false, true) => self.subscribe(),
                (false, false) if is_hello => ServiceFeed::Deferred,
                (false, false) => ServiceFeed::None,
            };
        }
        Ok(())
    }

    /// Records the directories of volumes that the masters do not know. Returns whether that has succeeded.
    async fn record_directories(&self, listed: Option<&[Directory]>) -> bool {
        let agent = self.logic.agent();
        let changes = self.consensus.read(|state| {
            let mut changes = state.plan_found_rounds(agent, listed.unwrap_or_default());
            changes.extend(state.plan_found_kept(agent, listed.unwrap_or_default()));
            changes.extend(state.plan_listing(agent, listed));
            changes
        });
        for change in changes {
            let command = Command::ChangeVolumes { change: Box::new(change), at: clock::now() };
            if self.propose(vec![command]).await.contains(&false) {
                return false;
            }
        }
        true
    }

    /// Returns the messages to send afterwards.
    async fn execute(&mut self, effect: SessionEffect) -> Result<Vec<SessionOutput>, CloseReason> {
        Ok(match effect {
            SessionEffect::Send(messages) => messages,
            SessionEffect::Propose(commands) => {
                let ends: Vec<_> =
                    self.consensus.read(|state| commands.iter().map(|it| ExecutorEvent::end(it, state)).collect_vec());
                let applied = self.propose(commands).await;
                let recorded = ends.into_iter().zip(&applied).filter_map(|(end, is_applied)| end.filter(|_| *is_applied));
                recorded.for_each(|end| end.send(&self.frameworks));
                let is_applied = !applied.contains(&false);
                self.with_state(|logic, state| logic.proposed(is_applied, state))?
            }
            SessionEffect::Confirm(request) => match self.consensus.read_index().await {
                Ok(_) => vec![self.consensus.read(|state| self.logic.confirmed(request, state))],
                Err(error) => {
                    debug!(%error, "no lease is renewed; the agent repeats its request");
                    Vec::new()
                }
            },
        })
    }

    /// Adopts the instances that are newer than the backup of the masters. The assignment stops those for which that fails.
    async fn adopt_instances(&self) {
        let agent = self.logic.agent();
        match self.agents.query_in_turn(agent, NodeQuery::Instances).await.map_err(|no_reply| no_reply.to_string()) {
            Ok(NodeReply::Instances { instances }) => {
                let (_, state) = self.consensus.copy();
                let commands = adoption::plan(state, agent, &instances, clock::now());
                if !commands.is_empty() {
                    self.propose(commands).await;
                }
            }
            other => {
                warn!(why = other.err(), "instances that are newer than the backup stop, because the node does not list them")
            }
        }
    }

    /// Returns the protocol version for this session. If there is no common version, sends the reason to the agent.
    fn negotiate(&self, agent: Protocols) -> Result<u32, CloseReason> {
        let shared = Protocols::ours().shared_with(agent);
        if let Err(error) = &shared {
            self.send(MasterMessage::Rejected { reason: error.to_string(), is_removed: false }.into())?;
        }
        Ok(shared?)
    }

    /// Rejects a copy of a machine: both would run all tasks of the node. After a reboot, the old session of a machine may still be
    /// open, but receives no messages.
    async fn check_is_only_machine(&self, boot_id: &str) -> Result<(), CloseReason> {
        let agent = self.logic.agent();
        let has_rebooted = |state: &ClusterState| state.agents.get(agent).is_some_and(|agent| agent.info.boot_id != boot_id);
        let Some(before) = self.agents.other_session(agent, self.number) else { return Ok(()) };
        if !self.consensus.read(has_rebooted) {
            return Ok(());
        }
        // A connected agent sends a message at least once per heartbeat interval.
        for _ in 0..2 * CHECKS_PER_HEARTBEAT {
            tokio::time::sleep(self.agents.heartbeat.to_duration() / CHECKS_PER_HEARTBEAT).await;
            match self.agents.other_session(agent, self.number) {
                Some(now) if now == before => {}
                Some((session, _)) if session == before.0 => return Err(CloseReason::Copied),
                _ => break,
            }
        }
        Ok(())
    }

    /// Proposes commands. Returns whether each of them was applied.
    async fn propose(&self, commands: Vec<Command>) -> Vec<bool> {
        if let [Command::AdmitAgent { info, .. }] = &commands[..] {
            info!(host = %info.host, "agent connected");
        }
        let statuses = commands.iter().map(status_in).collect_vec();
        let results = self.consensus.propose_all(commands).await;
        let applied = results.iter().map(Result::is_ok).collect_vec();
        for (status, result) in statuses.into_iter().zip(results) {
            match (status, result) {
                (Some((task, state)), Ok(index)) => {
                    metrics::STATUSES.inc([api::TaskState::from(state).label()]);
                    debug!(task_id = %task, index, state = state.as_str(), "{task} is {}: committed and acknowledged", state.as_str());
                }
                (None, Ok(_)) => {}
                (status, Err(error)) => {
                    let task = status.map(|(task, _)| task.to_string());
                    debug!(task_id = task, %error, "a message of the agent was not committed");
                }
            }
        }
        applied
    }
}

impl ServiceFeed {
    /// The next change. Never returns if the agent does not follow the services. `needed`: a log entry whose events are needed
    /// immediately. Cancel safe.
    async fn next(&mut self, needed: Option<u64>) -> EncodedUpdate {
        match (self, needed) {
            (Self::None | Self::Deferred, _) => std::future::pending().await,
            (Self::Edge(watcher), _) => watcher.next().await.into(),
            (Self::Subscription(subscription), Some(entry)) => subscription.up_to(entry).await,
            (Self::Subscription(subscription), None) => subscription.next().await,
        }
    }
}

/// The task and the state in a `RecordStatus` command.
fn status_in(command: &Command) -> Option<(TaskId, TaskState)> {
    match command {
        Command::RecordStatus { status, .. } => Some((status.task.clone(), status.state)),
        _ => None,
    }
}
