//! The agent's end of the connection to the leader ([`drover_api::agent`]): finds the leader, keeps the session open
//! and finds the next leader when this one stops responding. [`drover_core::node::MasterDetector`] chooses the master to
//! connect to and [`Keepalive`] detects timeouts; this module does their I/O.
//!
//! Messages pass between leader and driver unchanged. Messages to a leader that is gone are lost; the driver sends
//! everything again after the next [`FromLeader::Connected`].
//!
//! One Tokio task, started by the agent's `run` and stopped by its token. Both channels are bounded: if the driver is
//! stuck and its channel is full, the session stops reading from the leader, but sends heartbeats. If that lasts too long, it reconnects.

use crate::config::AgentConfig;
use crate::last_contact::since_boot;
use crate::masters::LearnedMasters;
use crate::metrics;
use crate::prepare::volumes::list_directories;
use crate::services::{Follower, FromSession, Stored, Update};
use crate::streams::{StreamConnection, StreamOpener};
use drover_api::agent::{AgentMessage, MasterMessage, NotLeader, Protocols, SESSION_PATH, TERM_HEADER, inflate_line};
use drover_api::earlier_releases;
use drover_api::membership_status::MembershipStatus;
use drover_core::decide::services::EdgeReport;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume_copy::Directory;
use drover_core::node::{self, Keepalive, MasterDetector, Next, Timer};
use drover_pki::Credentials;
use drover_pki::tls::Expect;
use drover_transport::batch::{LineProgress, Lines, TooLong, batched, write_line};
use drover_transport::client::{ClientError, ClusterClient, error_chain, full};
use drover_transport::configuration::{ConfigurationReport, keep_reported};
use drover_transport::join;
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use std::collections::HashMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// How long to wait for a new certificate.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a session checks its certificate's expiry and sends another Hello. The reply names the current masters. The
/// agent needs them when it loses the leader: by then, all masters that it knew at first may have been replaced.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// How often the other masters are asked whether they lead, while the leader is silent.
const SUCCESSOR_INTERVAL: Duration = Duration::from_millis(500);

/// What the session reports to the driver.
#[derive(Debug)]
pub enum FromLeader {
    /// A leader has admitted this agent. The leader accepts messages from now on and needs the newest status of every task.
    Connected {
        /// How often the leader wants resource usage; `None`: never.
        usage_every: Option<Millis>,
    },
    /// A message that the session does not handle itself.
    Message(MasterMessage),
    /// The connection is lost. Nothing is delivered until the next [`FromLeader::Connected`].
    Lost,
}

/// The part of the next Hello that changes.
#[derive(Debug, Clone)]
pub(crate) struct HelloContent {
    pub(crate) info: AgentInfo,
    /// Generation of the newest assignment.
    pub(crate) generation: u64,
}

/// The driver's handles to the session.
pub struct SessionHandles {
    /// Events and messages of the leader.
    pub from_leader: mpsc::Receiver<FromLeader>,
    /// Messages to the current leader. Nothing reads them while there is no leader, so `send` may block for long.
    pub to_leader: mpsc::Sender<AgentMessage>,
    /// Content of the next Hello. A change of `info` is sent immediately, a new generation alone is not.
    pub(crate) hello: watch::Sender<HelloContent>,
    /// Opens streams to the current leader.
    pub(crate) streams: StreamOpener,
    /// See [`LeaderExpiry`].
    pub(crate) leader_expiry: LeaderExpiry,
    /// Whether there is a leader, and if not, why.
    pub(crate) membership_status: watch::Receiver<MembershipStatus>,
    /// Address at which other nodes reach the present or last leader. Only set on nodes with an edge (HAProxy) or a DNS
    /// server.
    pub(crate) leader_address: watch::Receiver<Option<IpAddr>>,
}

/// When the leader counts as lost unless it sends something, or when it was lost. Uses the clock that includes suspend:
/// an agent that was paused learns from it how long it has been without a leader.
#[derive(Clone, Default)]
pub(crate) struct LeaderExpiry(Arc<AtomicU64>);

impl LeaderExpiry {
    fn set(&self, at: Duration) {
        self.0.store(u64::try_from(at.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The last time, up to now, at which there was a leader.
    pub(crate) fn last_leader_at(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed)).min(since_boot())
    }
}

impl SessionHandles {
    /// Sets the generation of the newest assignment. It is sent with the next Hello, and does not cause one.
    pub fn set_generation(&self, generation: u64) {
        self.hello.send_if_modified(|hello| {
            hello.generation = generation;
            false
        });
    }
}

/// Starts the session of an agent that has only an identity in `data_dir`: no volumes, and the default configuration.
pub fn start_without_node(
    data_dir: &Path,
    credentials: Credentials,
    info: AgentInfo,
    services: Option<Follower>,
    shutdown: CancellationToken,
) -> SessionHandles {
    let config = AgentConfig::new(&info.host, data_dir.to_owned(), Vec::new());
    start(&config, credentials, LearnedMasters::open(&data_dir.join("agent")), info, None, services, shutdown)
}

pub(crate) fn start(
    config: &AgentConfig,
    credentials: Credentials,
    learned: LearnedMasters,
    info: AgentInfo,
    volumes: Option<PathBuf>,
    services: Option<Follower>,
    shutdown: CancellationToken,
) -> SessionHandles {
    let (to_driver, from_leader) = mpsc::channel(64);
    let (to_leader, from_driver) = mpsc::channel(64);
    let (to_hello, hello) = watch::channel(HelloContent { info, generation: 0 });
    let (to_stream_connection, stream_connection) = watch::channel(None);
    let detector =
        MasterDetector::new(learned.addresses().iter().chain(&config.masters).chain(&credentials.identity.peers).cloned());
    let leader_expiry = LeaderExpiry::default();
    let (to_membership_status, membership_status) =
        watch::channel(MembershipStatus::Waiting("looking for the leader".to_owned()));
    let (to_leader_address, leader_address) = watch::channel(None);
    let session = Session {
        credentials,
        clients: HashMap::new(),
        detector,
        learned,
        to_driver,
        from_driver,
        hello,
        volumes,
        stream_connection: to_stream_connection,
        leader_expiry: leader_expiry.clone(),
        services,
        membership_status: to_membership_status,
        leader_address: to_leader_address,
        address_lookup: JoinSet::new(),
        renewal: JoinSet::new(),
        report: config.report.clone(),
        reporting: JoinSet::new(),
        line_bytes_max: config.limits.message,
    };
    tokio::spawn(async move {
        tokio::select! {
            () = session.run() => {}
            () = shutdown.cancelled() => {}
        }
    });
    let streams = StreamOpener::new(stream_connection);
    SessionHandles { from_leader, to_leader, hello: to_hello, streams, leader_expiry, membership_status, leader_address }
}

struct Session {
    credentials: Credentials,
    /// The masters that were tried since the last session, by address. Their connections stay open: if each attempt took another TLS
    /// handshake, those of thousands of agents would delay the election that they wait for.
    clients: HashMap<String, ClusterClient>,
    detector: MasterDetector,
    learned: LearnedMasters,
    to_driver: mpsc::Sender<FromLeader>,
    from_driver: mpsc::Receiver<AgentMessage>,
    hello: watch::Receiver<HelloContent>,
    report: Option<watch::Receiver<ConfigurationReport>>,
    /// Sends it to the present leader.
    reporting: JoinSet<()>,
    /// The directory with the volumes. See [`start_without_node`] for `None`.
    volumes: Option<PathBuf>,
    stream_connection: watch::Sender<Option<Arc<StreamConnection>>>,
    leader_expiry: LeaderExpiry,
    /// Receives changes of the service discovery data ([`crate::services`]), if an edge or DNS server runs on this node.
    services: Option<Follower>,
    membership_status: watch::Sender<MembershipStatus>,
    leader_address: watch::Sender<Option<IpAddr>>,
    address_lookup: JoinSet<()>,
    /// The renewal of the certificate, if one is in progress. It outlives a session, so that two never write the files at once.
    renewal: JoinSet<()>,
    /// Longest line that a leader may send. An assignment of a few thousand tasks must fit.
    line_bytes_max: usize,
}

/// Why the agent disconnected from a master.
#[derive(Debug, thiserror::Error)]
enum DisconnectReason {
    #[error("it is not the leader")]
    NotLeader(Option<String>),
    #[error("it does not respond")]
    NoReply,
    #[error(transparent)]
    Unreachable(#[from] ClientError),
    #[error("it rejected this agent: {0}")]
    Rejected(String),
    #[error("it rejected this agent: {0}")]
    Removed(String),
    #[error("it responded with {0}")]
    Status(StatusCode),
    #[error("it sent nothing for {0:?}")]
    TimedOut(Duration),
    #[error("it is silent, and another master leads")]
    Superseded,
    #[error("this agent was paused for too long")]
    Paused,
    #[error("it closed the session")]
    Closed,
    #[error("it sent an invalid message")]
    Malformed(#[source] serde_json::Error),
    #[error("it sent a line of more than {0} bytes ([agent.limits] message)")]
    TooLong(usize),
    #[error("the driver has stopped")]
    NoDriver,
}

impl Session {
    async fn run(mut self) {
        // Why the agent disconnected from each master that it has tried since the last wait, and the last warning about it.
        let (mut round, mut logged) = (Vec::new(), String::new());
        loop {
            let (master, timeout) = match self.detector.next(since_boot(), jitter()) {
                Next::Connect { master, timeout } => (master, timeout),
                Next::Wait(wait) => {
                    let reasons = std::mem::take(&mut round).join("; ");
                    if !reasons.is_empty() {
                        let search = format!("no master leads: {reasons}");
                        self.report_waiting(search.clone());
                        if search != logged {
                            warn!("{search}; trying again until one does");
                            logged = search;
                        }
                    }
                    tokio::time::sleep(wait).await;
                    continue;
                }
            };
            let mut connected = false;
            let disconnected = self.run_session(&master, timeout, &mut connected).await;
            self.stream_connection.send_replace(None);
            self.reporting = JoinSet::new();
            metrics::CONNECTED.set([], 0);
            let for_detector = match &disconnected {
                DisconnectReason::NoDriver => return,
                // It would reject the agent again, as it does after the node's removal. Try the other masters first, then wait.
                DisconnectReason::Rejected(_) | DisconnectReason::Removed(_) => node::DisconnectReason::Failed,
                _ if connected => node::DisconnectReason::LeaderLost,
                DisconnectReason::NotLeader(leader) => node::DisconnectReason::NotLeader(leader.clone()),
                _ => node::DisconnectReason::Failed,
            };
            let reason = error_chain(&disconnected);
            if matches!(disconnected, DisconnectReason::Removed(_)) {
                self.membership_status.send_replace(MembershipStatus::Removed(reason.clone()));
            }
            if connected {
                let lost = format!("lost the leader {master}, looking for another: {reason}");
                warn!(master, "{lost}");
                self.report_waiting(lost);
                (round, logged) = (Vec::new(), String::new());
                if self.to_driver.send(FromLeader::Lost).await.is_err() {
                    return;
                }
            } else {
                debug!(master, "no session with {master}: {reason}");
                round.push(if reason.contains(&master) { reason } else { format!("{master}: {reason}") });
            }
            self.detector.disconnected(&master, for_detector, since_boot());
        }
    }

    /// A removal stays in the status until a leader admits the agent.
    fn report_waiting(&self, why: String) {
        self.membership_status.send_modify(|status| {
            *status = match status {
                MembershipStatus::Removed(_) => MembershipStatus::Removed(why),
                MembershipStatus::Member(_) | MembershipStatus::Waiting(_) => MembershipStatus::Waiting(why),
            }
        });
    }

    /// Runs a session with one master until the agent disconnects from it.
    async fn run_session(&mut self, master: &str, timeout: Duration, connected: &mut bool) -> DisconnectReason {
        match self.try_run_session(master, timeout, connected).await {
            Ok(never) => match never {},
            Err(reason) => reason,
        }
    }

    async fn try_run_session(
        &mut self,
        master: &str,
        timeout: Duration,
        connected: &mut bool,
    ) -> Result<std::convert::Infallible, DisconnectReason> {
        let client = self.client_of(master);
        let (to_wire, wire) = mpsc::channel::<AgentMessage>(64);
        let request = Request::post(SESSION_PATH).body(batched(wire, |message, to| write_line(&message, to)));
        let request = request.expect("the path is valid");
        let listed = self.volumes.as_deref().map(|volumes| tokio::task::block_in_place(|| list_directories(volumes)));
        let listed = listed.and_then(|all| all.inspect_err(|error| warn!("cannot list the volumes, ignoring: {error}")).ok());
        send(&to_wire, self.hello_message(listed)).await?;
        // After a timeout the connection stays open, unless its pings fail: a busy master has no time for another TLS handshake.
        let response = tokio::time::timeout(timeout, client.send(request)).await.map_err(|_| DisconnectReason::NoReply)??;
        let term = term_of(&response);
        let mut lines = self.accept(response).await?;

        let mut keepalive = Keepalive::new(since_boot());
        let mut check = tokio::time::interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
        let mut services_stored = Stored::default();
        // The longest message with topics. An older leader accepts none.
        let mut topics_bytes_max = 0;
        let (mut has_said_goodbye, mut wants_usage) = (false, false);
        // A leader that has lost its power closes no connection. One that is only busy must keep its agents.
        let mut successors = JoinSet::new();
        let mut is_late = false;
        loop {
            tokio::select! {
                () = tokio::time::sleep(keepalive.late_at().saturating_sub(since_boot())), if !is_late => {
                    is_late = true;
                    let Some(term) = term else { continue };
                    for other in self.learned.addresses().into_iter().filter(|other| other != master) {
                        successors.spawn(wait_until_it_leads(self.client_of(&other), term).map(|()| other));
                    }
                }
                Some(Ok(successor)) = successors.join_next() => {
                    self.detector.leader_found(&successor, self.learned.addresses());
                    return Err(DisconnectReason::Superseded);
                }
                arrived = lines.next() => {
                    if std::mem::take(&mut is_late) {
                        successors = JoinSet::new();
                        self.clients.clear();
                    }
                    let arrived = arrived.map_err(|TooLong(max)| DisconnectReason::TooLong(max))?.ok_or(DisconnectReason::Closed)?;
                    if !keepalive.record_data(since_boot()) {
                        return Err(DisconnectReason::Paused);
                    }
                    metrics::record_leader_message();
                    if *connected {
                        self.leader_expiry.set(keepalive.expires_at());
                    }
                    let LineProgress::Line(line) = arrived else { continue };
                    let line = inflate_line(&line, self.line_bytes_max).map_err(serde_json::Error::io);
                    match line.and_then(|line| serde_json::from_slice(&line)).map_err(DisconnectReason::Malformed)? {
                        MasterMessage::Ping => {}
                        MasterMessage::Renew { authority } => self.renew(&client, Some(authority)),
                        MasterMessage::Rejected { reason, is_removed } if is_removed || earlier_releases::is_removal(&reason) => {
                            return Err(DisconnectReason::Removed(reason));
                        }
                        MasterMessage::Rejected { reason, .. } => return Err(DisconnectReason::Rejected(reason)),
                        // The reply to a later Hello, or the masters have changed.
                        MasterMessage::Welcome { masters, .. } if *connected => self.learn(master, &masters),
                        MasterMessage::Welcome { protocol, heartbeat, masters, usage_every } => {
                            *connected = true;
                            self.clients.clear();
                            wants_usage = usage_every.is_some();
                            metrics::SESSIONS.inc([]);
                            metrics::CONNECTED.set([], 1);
                            keepalive.start_heartbeats(heartbeat, since_boot());
                            self.leader_expiry.set(keepalive.expires_at());
                            info!(master, protocol, "connected to the leader {master}, protocol version {protocol}");
                            self.membership_status.send_replace(MembershipStatus::Member(format!("connected to the leader {master}")));
                            self.learn(master, &masters);
                            self.look_up_leader_address(master);
                            self.report_configuration(&client);
                            self.stream_connection.send_replace(Some(StreamConnection::for_session(&client)));
                            with_heartbeats(self.notify_driver(FromLeader::Connected { usage_every }), &mut keepalive, &to_wire).await??;
                            self.renew(&client, None);
                        }
                        MasterMessage::ListServices { bytes_max } => {
                            let Some(follower) = &mut self.services else { continue };
                            let inventory = with_heartbeats(follower.inventory(), &mut keepalive, &to_wire).await?;
                            send(&to_wire, follower.used_services(inventory, bytes_max)).await?;
                            topics_bytes_max = bytes_max;
                        }
                        MasterMessage::Services { revision, full, changes, more, confirm } => {
                            if let Some(Follower { updates, .. }) = &self.services {
                                let _stored = Some(services_stored.next());
                                let update = Update { revision, is_full: full, changes, has_more: more, _stored };
                                // The inner error means that nothing on this node uses the services any more.
                                with_heartbeats(updates.send(FromSession::Update(update)), &mut keepalive, &to_wire).await?.ok();
                            }
                            if confirm {
                                let received = EdgeReport { revision, ..EdgeReport::default() };
                                send(&to_wire, AgentMessage::ServicesApplied(received)).await?;
                            }
                        }
                        other => {
                            with_heartbeats(services_stored.wait_before(&other), &mut keepalive, &to_wire).await?;
                            with_heartbeats(self.notify_driver(FromLeader::Message(other)), &mut keepalive, &to_wire).await??;
                        }
                    }
                }
                message = self.from_driver.recv() => {
                    let message = message.ok_or(DisconnectReason::NoDriver)?;
                    // Only Hello may precede the master's Welcome; the driver sends everything else again after it. A
                    // usage report may still be queued for the previous leader, while this one does not support them.
                    if *connected && (wants_usage || !matches!(message, AgentMessage::Usage(_))) {
                        has_said_goodbye |= matches!(message, AgentMessage::Goodbye { .. });
                        send(&to_wire, message).await?;
                    }
                }
                Some(message) = Follower::next_topics(&mut self.services, topics_bytes_max), if topics_bytes_max > 0 => {
                    send(&to_wire, message).await?;
                }
                changed = self.hello.changed() => {
                    changed.map_err(|_| DisconnectReason::NoDriver)?;
                    let hello = self.hello_message(None);
                    send(&to_wire, hello).await?;
                }
                // A Hello after the Goodbye would cancel it.
                _ = check.tick(), if *connected && !has_said_goodbye => {
                    let hello = self.hello_message(None);
                    send(&to_wire, hello).await?;
                    self.renew(&client, None);
                }
                Some(_) = self.renewal.join_next() => {}
                timer = next_timer(&mut keepalive) => match timer {
                    Some(Timer::Heartbeat) => send(&to_wire, AgentMessage::Heartbeat).await?,
                    Some(Timer::TimedOut(elapsed)) => return Err(DisconnectReason::TimedOut(elapsed)),
                    None => {}
                },
            }
        }
    }

    fn client_of(&mut self, master: &str) -> ClusterClient {
        let new = || ClusterClient::new(&self.credentials, master, Expect::AnyMaster).for_session();
        self.clients.entry(master.to_owned()).or_insert_with(new).clone()
    }

    /// Finds the address at which other nodes reach the leader.
    fn look_up_leader_address(&mut self, master: &str) {
        if self.services.is_none() {
            return;
        }
        let (master, sender) = (master.to_owned(), self.leader_address.clone());
        // A leader on this machine may be found under a loopback address, which is useless to other nodes.
        let own = self.hello.borrow().info.address;
        // The lookup runs in its own Tokio task because it may take long and the leader expects heartbeats. An older
        // lookup is for another leader.
        self.address_lookup.abort_all();
        self.address_lookup.spawn(async move {
            let Ok(mut found) = tokio::net::lookup_host(&master).await else { return };
            let address = found.next().map(|address| address.ip().to_canonical());
            sender.send_replace(address.and_then(|address| if address.is_loopback() { own } else { Some(address) }));
        });
    }

    fn report_configuration(&mut self, leader: &ClusterClient) {
        if let Some(report) = &self.report {
            self.reporting.spawn(keep_reported(leader.clone(), report.clone()));
        }
    }

    /// Stores the masters that the leader has named.
    fn learn(&mut self, leader: &str, masters: &[String]) {
        if let Some(unsaved) = self.learned.learn(leader, masters) {
            // Saves in the background because the disk may be slow and the leader expects heartbeats.
            tokio::task::spawn_blocking(|| unsaved.save());
        }
        self.detector.leader_found(leader, self.learned.addresses());
    }

    /// Starts to renew the certificate, for another authority or before it expires. The next connection uses the new one.
    fn renew(&mut self, client: &ClusterClient, authority: Option<u32>) {
        if !(authority.is_some() || self.credentials.is_renewal_due()) || !self.renewal.is_empty() {
            return;
        }
        let (credentials, client) = (self.credentials.clone(), client.clone());
        let renewal = async move {
            match authority {
                Some(number) => join::follow_authority(&credentials, &client, number).await,
                None => join::renew(&credentials, &client).await,
            }
        };
        // In its own Tokio task because the reply may take long and the leader expects heartbeats.
        self.renewal.spawn(async move {
            match tokio::time::timeout(RENEWAL_TIMEOUT, renewal).await {
                Ok(Ok(())) => info!("the node's certificate is current"),
                Ok(Err(error)) => warn!("cannot renew the certificate: {}", error_chain(&error)),
                Err(_) => warn!("cannot renew the certificate: the leader did not reply in time"),
            }
        });
    }

    fn hello_message(&mut self, directories: Option<Vec<Directory>>) -> AgentMessage {
        let HelloContent { info, generation } = self.hello.borrow_and_update().clone();
        let Protocols { oldest, newest } = Protocols::ours();
        let follows_services = self.services.as_ref().is_some_and(|services| services.is_needed);
        AgentMessage::Hello {
            protocol: newest,
            oldest: Some(oldest),
            info: Box::new(info),
            generation,
            follows_services,
            answers_queries: true,
            confirms_services: true,
            lists_services: self.services.as_ref().is_some_and(|services| services.topics.is_some()),
            directories,
        }
    }

    async fn accept(&self, response: Response<Incoming>) -> Result<Lines, DisconnectReason> {
        match response.status() {
            StatusCode::OK => Ok(Lines::new(response.into_body(), self.line_bytes_max)),
            StatusCode::MISDIRECTED_REQUEST => {
                let body = response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
                Err(DisconnectReason::NotLeader(
                    serde_json::from_slice(&body).ok().and_then(|response: NotLeader| response.leader),
                ))
            }
            status => Err(DisconnectReason::Status(status)),
        }
    }

    async fn notify_driver(&self, message: FromLeader) -> Result<(), DisconnectReason> {
        self.to_driver.send(message).await.map_err(|_| DisconnectReason::NoDriver)
    }
}

async fn send(to_wire: &mpsc::Sender<AgentMessage>, message: AgentMessage) -> Result<(), DisconnectReason> {
    to_wire.send(message).await.map_err(|_| DisconnectReason::Closed)
}

fn term_of(response: &Response<Incoming>) -> Option<u64> {
    response.headers().get(TERM_HEADER)?.to_str().ok()?.parse().ok()
}

/// Only a leader accepts a session, which ends here without a Hello. With the term `after` it is the silent one, under another address.
async fn wait_until_it_leads(master: ClusterClient, after: u64) {
    let leads =
        |response: Response<_>| response.status() == StatusCode::OK && term_of(&response).is_none_or(|term| term > after);
    loop {
        let request = Request::post(SESSION_PATH).body(full("")).expect("the path is valid");
        if master.send(request).await.is_ok_and(leads) {
            return;
        }
        tokio::time::sleep(SUCCESSOR_INTERVAL).await;
    }
}

/// Cancel safe.
async fn next_timer(keepalive: &mut Keepalive) -> Option<Timer> {
    tokio::time::sleep(keepalive.next_deadline().saturating_sub(since_boot())).await;
    keepalive.poll(since_boot())
}

/// Waits for another part of the agent. That may be busy for longer than the leader waits for a heartbeat.
async fn with_heartbeats<T>(
    wait: impl Future<Output = T>,
    keepalive: &mut Keepalive,
    to_wire: &mpsc::Sender<AgentMessage>,
) -> Result<T, DisconnectReason> {
    let mut wait = std::pin::pin!(wait);
    loop {
        tokio::select! {
            biased;
            result = &mut wait => return Ok(result),
            timer = next_timer(keepalive) => match timer {
                Some(Timer::Heartbeat) => send(to_wire, AgentMessage::Heartbeat).await?,
                Some(Timer::TimedOut(_)) => return Err(DisconnectReason::Paused),
                None => {}
            },
        }
    }
}

/// Returns any number. Used to spread reconnections.
fn jitter() -> u32 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |now| now.subsec_nanos())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use drover_core::model::ids::AgentId;
    use drover_pki::{Role, directory, tls};
    use futures_util::stream;
    use http_body_util::StreamBody;
    use hyper::body::{Bytes, Frame};
    use hyper::server::conn::http2;
    use hyper::service::service_fn;
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use rcgen::{CertificateParams, DnType, Issuer, KeyPair, SanType};
    use std::convert::Infallible;
    use std::path::Path;
    use std::time::SystemTime;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    /// The session reads no file through it.
    fn config(masters: Vec<String>) -> AgentConfig {
        let mut config = AgentConfig::new("a", PathBuf::new(), masters);
        config.limits.message = 1 << 10;
        config
    }

    pub(crate) fn info() -> AgentInfo {
        AgentInfo {
            boot_id: "b1".into(),
            tasks_max: 1,
            used_ports: drover_core::model::cluster::agent::UsedPorts::default(),
            runs_checks: true,
            ..AgentInfo::new(AgentId::new("a"), "a".into())
        }
    }

    /// Creates a cluster whose only node is a master and an agent. Returns its data directory, and the master's listener with
    /// its address and TLS.
    async fn new_cluster() -> (tempfile::TempDir, TcpListener, String, TlsAcceptor) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let directory = tempfile::tempdir().unwrap();
        let address = listener.local_addr().unwrap().to_string();
        directory::init_cluster(directory.path(), "n1", &address, true).unwrap();
        let master = Credentials::load(directory.path(), Role::Master).unwrap();
        (directory, listener, address, TlsAcceptor::from(tls::server_config(&master)))
    }

    /// Gives the agent a certificate that has to be renewed.
    fn issue_short_certificate(data_dir: &Path) {
        let [master, agent] = [Role::Master, Role::Agent].map(|role| Credentials::load(data_dir, role).unwrap());
        let read = |name: &str| std::fs::read_to_string(master.dir().join(name)).unwrap();
        let issuer = Issuer::from_ca_cert_pem(&read("ca.pem"), KeyPair::from_pem(&read("ca.key")).unwrap()).unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, agent.identity.name.as_str());
        params.subject_alt_names = vec![SanType::URI(agent.identity.peer().uri().try_into().unwrap())];
        params.not_after = (SystemTime::now() + Duration::from_secs(3600)).into();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &issuer).unwrap();
        agent.replace_certificate(&certificate.pem(), &key.serialize_pem()).unwrap();
        assert!(agent.is_renewal_due());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_leader_is_not_lost_while_a_long_message_arrives() {
        receive_slowly(|_| {}).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_leader_is_not_lost_while_it_does_not_renew_the_certificate() {
        receive_slowly(issue_short_certificate).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn services_are_confirmed_on_request() {
        let (directory, listener, address, acceptor) = new_cluster().await;
        let (confirmed, mut confirmations) = mpsc::channel(8);
        let master = tokio::spawn(async move {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let session = service_fn(move |request: Request<Incoming>| {
                let (confirmed, (to_agent, messages)) = (confirmed.clone(), mpsc::channel(8));
                async move {
                    let heartbeat = Millis::from_secs(10);
                    let welcome = MasterMessage::Welcome { protocol: 1, heartbeat, masters: Vec::new(), usage_every: None };
                    to_agent.send(welcome).await.unwrap();
                    for (revision, confirm) in [(7, false), (8, true)] {
                        let services =
                            MasterMessage::Services { revision, full: true, changes: Vec::new(), more: false, confirm };
                        to_agent.send(services).await.unwrap();
                    }
                    tokio::spawn(async move {
                        let mut lines = Lines::new(request.into_body(), 1 << 20);
                        while let Ok(Some(arrived)) = lines.next().await {
                            if let LineProgress::Line(line) = arrived
                                && let AgentMessage::ServicesApplied(report) = serde_json::from_slice(&line).unwrap()
                            {
                                confirmed.send(report).await.unwrap();
                            }
                        }
                        // Until now, this has kept the session open.
                        drop(to_agent);
                    });
                    Ok::<_, Infallible>(Response::new(batched(messages, |message, to| write_line(&message, to))))
                }
            });
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), session).await
        });

        let agent = Credentials::load(directory.path(), Role::Agent).unwrap();
        let (learned, shutdown) = (LearnedMasters::open(directory.path()), CancellationToken::new());
        let (to_services, mut updates) = mpsc::channel(8);
        let follower = Follower { updates: to_services, is_needed: true, topics: None };
        let session = start(&config(vec![address]), agent, learned, info(), None, Some(follower), shutdown.clone());
        let confirmation = tokio::time::timeout(Duration::from_secs(60), confirmations.recv()).await.unwrap();
        assert_eq!(confirmation, Some(EdgeReport { revision: 8, ..EdgeReport::default() }));
        for revision in [7, 8] {
            assert!(matches!(updates.recv().await, Some(FromSession::Update(update)) if update.revision == revision));
        }
        shutdown.cancel();
        drop(session);
        master.abort();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_master_that_is_busy_or_does_not_lead_yet_is_tried_again_over_the_same_connection() {
        let (directory, listener, address, acceptor) = new_cluster().await;
        let master = tokio::spawn(async move {
            // It accepts no second connection.
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let attempts = AtomicU64::new(0);
            let session = service_fn(move |_request: Request<Incoming>| {
                let attempt = attempts.fetch_add(1, Ordering::Relaxed);
                async move {
                    if attempt == 0 {
                        std::future::pending::<()>().await;
                    }
                    if attempt == 1 {
                        let mut response = Response::new(full(serde_json::to_vec(&NotLeader { leader: None }).unwrap()));
                        *response.status_mut() = StatusCode::MISDIRECTED_REQUEST;
                        return Ok::<_, Infallible>(response);
                    }
                    let (to_agent, messages) = mpsc::channel(1);
                    let heartbeat = Millis::from_secs(10);
                    let welcome = MasterMessage::Welcome { protocol: 1, heartbeat, masters: Vec::new(), usage_every: None };
                    to_agent.send(welcome).await.unwrap();
                    // Keeps the session open.
                    tokio::spawn(async move { to_agent.closed().await });
                    Ok(Response::new(batched(messages, |message, to| write_line(&message, to))))
                }
            });
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), session).await
        });

        let agent = Credentials::load(directory.path(), Role::Agent).unwrap();
        let (learned, shutdown) = (LearnedMasters::open(directory.path()), CancellationToken::new());
        let mut session = start(&config(vec![address]), agent, learned, info(), None, None, shutdown.clone());
        let first = tokio::time::timeout(Duration::from_secs(60), session.from_leader.recv()).await;
        assert!(matches!(first, Ok(Some(FromLeader::Connected { .. }))), "{first:?}");
        shutdown.cancel();
        master.abort();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_silent_leader_is_left_when_another_master_leads() {
        let (directory, listener, address, acceptor) = new_cluster().await;
        let other = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let masters = vec![address.clone(), other.local_addr().unwrap().to_string()];
        let mut running = JoinSet::new();
        // Each sends nothing after its Welcome. The second refuses, then responds in the term of the first, and then in the next.
        let terms = [1, 0].map(|first| Arc::new(AtomicU64::new(first)));
        for (listener, terms) in [listener, other].into_iter().zip(terms.clone()) {
            let (acceptor, masters) = (acceptor.clone(), masters.clone());
            running.spawn(async move {
                let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
                let session = service_fn(move |_request: Request<Incoming>| {
                    let (term, masters) = (terms.fetch_add(1, Ordering::Relaxed), masters.clone());
                    async move {
                        let (to_agent, messages) = mpsc::channel(1);
                        let welcome =
                            MasterMessage::Welcome { protocol: 1, heartbeat: Millis(3000), masters, usage_every: None };
                        to_agent.send(welcome).await.unwrap();
                        tokio::spawn(async move { to_agent.closed().await });
                        let mut response = Response::new(batched(messages, |message, to| write_line(&message, to)));
                        *response.status_mut() = if term > 0 { StatusCode::OK } else { StatusCode::MISDIRECTED_REQUEST };
                        response.headers_mut().insert(TERM_HEADER, term.into());
                        Ok::<_, Infallible>(response)
                    }
                });
                http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), session).await
            });
        }

        let agent = Credentials::load(directory.path(), Role::Agent).unwrap();
        let (learned, shutdown) = (LearnedMasters::open(directory.path()), CancellationToken::new());
        let mut session = start(&config(vec![address]), agent, learned, info(), None, None, shutdown.clone());
        let lost = session.membership_status.wait_for(|status| status.to_string().contains("lost the leader"));
        let lost = tokio::time::timeout(Duration::from_secs(60), lost).await.unwrap().unwrap().to_string();
        assert!(lost.ends_with("it is silent, and another master leads"), "{lost}");
        assert!(terms[1].load(Ordering::Relaxed) > 2, "it has left before the next term");
        shutdown.cancel();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn heartbeats_continue_while_the_driver_reads_nothing() {
        let (directory, listener, address, acceptor) = new_cluster().await;
        let (received, mut heartbeats) = mpsc::channel(64);
        let master = tokio::spawn(async move {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let session = service_fn(move |request: Request<Incoming>| {
                let received = received.clone();
                async move {
                    let (to_agent, messages) = mpsc::channel(256);
                    let heartbeat = Millis::from_secs(1);
                    let welcome = MasterMessage::Welcome { protocol: 1, heartbeat, masters: Vec::new(), usage_every: None };
                    to_agent.try_send(welcome).unwrap();
                    (0..200).for_each(|_| to_agent.try_send(MasterMessage::Acknowledge { statuses: Vec::new() }).unwrap());
                    tokio::spawn(async move {
                        let mut lines = Lines::new(request.into_body(), 1 << 20);
                        while let Ok(Some(arrived)) = lines.next().await {
                            if let LineProgress::Line(line) = arrived
                                && let AgentMessage::Heartbeat = serde_json::from_slice(&line).unwrap()
                            {
                                received.send(()).await.unwrap();
                            }
                        }
                        drop(to_agent);
                    });
                    Ok::<_, Infallible>(Response::new(batched(messages, |message, to| write_line(&message, to))))
                }
            });
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), session).await
        });

        let agent = Credentials::load(directory.path(), Role::Agent).unwrap();
        let (learned, shutdown) = (LearnedMasters::open(directory.path()), CancellationToken::new());
        let _session = start(&config(vec![address]), agent, learned, info(), None, None, shutdown.clone());
        // One may precede the Welcome, and one follows it immediately.
        for _ in 0..3 {
            assert_eq!(tokio::time::timeout(Duration::from_secs(20), heartbeats.recv()).await, Ok(Some(())));
        }
        shutdown.cancel();
        master.abort();
    }

    /// Receives a message from a leader that replies to no other request. Over a slow link a large assignment takes much
    /// longer than the heartbeat timeout.
    async fn receive_slowly(prepare: impl FnOnce(&Path)) {
        let heartbeat = Millis(400);
        let (directory, listener, address, acceptor) = new_cluster().await;
        prepare(directory.path());
        let master = tokio::spawn(async move {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let session = service_fn(|request: Request<Incoming>| async move {
                if request.uri().path() != SESSION_PATH {
                    std::future::pending::<()>().await;
                }
                let mut welcome = Vec::new();
                let message = MasterMessage::Welcome { protocol: 1, heartbeat, masters: Vec::new(), usage_every: None };
                write_line(&message, &mut welcome);
                let mut message = Vec::new();
                write_line(&MasterMessage::Acknowledge { statuses: Vec::new() }, &mut message);
                // One byte every 80 ms, then nothing.
                let bytes = message.into_iter().map(|byte| vec![byte]);
                let pieces = stream::unfold([welcome].into_iter().chain(bytes), |mut pieces| async move {
                    let Some(piece) = pieces.next() else { return std::future::pending().await };
                    tokio::time::sleep(Duration::from_millis(80)).await;
                    Some((Ok::<_, Infallible>(Frame::data(Bytes::from(piece))), pieces))
                });
                Ok::<_, Infallible>(Response::new(StreamBody::new(pieces)))
            });
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), session).await
        });

        let agent = Credentials::load(directory.path(), Role::Agent).unwrap();
        let (learned, shutdown) = (LearnedMasters::open(directory.path()), CancellationToken::new());
        let mut session = start(&config(vec![address]), agent, learned, info(), None, None, shutdown.clone());
        let mut next = async || tokio::time::timeout(Duration::from_secs(60), session.from_leader.recv()).await.unwrap();
        assert!(matches!(next().await, Some(FromLeader::Connected { .. })));
        let connected = Instant::now();
        let message = next().await;
        assert!(matches!(message, Some(FromLeader::Message(MasterMessage::Acknowledge { .. }))), "{message:?}");
        assert!(connected.elapsed() > heartbeat.to_duration() * 3, "the message must arrive slowly: {:?}", connected.elapsed());
        assert!(matches!(next().await, Some(FromLeader::Lost)), "the leader must be lost after the last byte");
        shutdown.cancel();
        master.abort();
    }
}
