//! DNS server for the names of apps and nodes. The module `zones` defines the names.
//!
//! The agent's server ([`run`]) is authoritative for its own zones and refuses all other names, so it cannot be used as an open
//! resolver. The resolver of tasks ([`resolve`]) forwards those to the node's name servers, and only responds to the node's own subnet
//! of the cluster network. At any other port than that of these servers, it denies such names instead. There is one task for each socket; all of them stop with the function that has started them.

use drover_core::decide::services::{Services, ServicesRevision};
use drover_systemd::kept_sockets;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hickory_proto::rr::Name;
use listenfd::ListenFd;
use message::{Recursion, Transport};
use questions::{Knowledge, Questions};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use upstream::Upstream;
use zones::Zones;

mod message;
mod questions;
mod upstream;
mod zones;

pub use questions::Ask;

/// The name under which systemd keeps the sockets while the agent restarts, so that queries wait for the next one.
const KEPT: &str = "dns";

/// Time between attempts to bind a port that another program uses.
const BIND_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after an error of a socket, so that a permanent error does not consume CPU time.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// Longest query in a packet, in bytes. Longer ones are truncated and therefore invalid.
const QUERY_BYTES_MAX: usize = 4096;

/// Longest response to another machine, in bytes. It avoids IP fragmentation, and limits amplification attacks.
const REMOTE_PACKET_MAX: u16 = 1232;

/// Longest response within the machine, in bytes.
const LOCAL_PACKET_MAX: u16 = 8192;

/// Most connections of a socket. A further one closes the oldest, so that no client can block others for long.
const CONNECTIONS_MAX: usize = 64;

/// Longest time for receiving a query on a connection, and for sending the response.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Most queries that wait for a name from the leader. Further ones get no response, so their clients repeat them.
const WAITING_MAX: usize = 256;

/// Shortest time between two attempts of such a query.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(2);

/// Configuration of the DNS server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsConfig {
    /// Listening address for UDP and TCP.
    pub listen: SocketAddr,
    /// Zone of all names.
    pub domain: Domain,
    /// Zone with names in the format of mesos-dns.
    pub mesos_domain: Option<Domain>,
    /// Port of the masters' HTTP API, for their SRV records in that zone.
    pub api_port: u16,
}

impl Default for DnsConfig {
    fn default() -> Self {
        let domain = |text| Domain::parse(text).expect("the default is a valid domain");
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 8653)),
            // ICANN has reserved `internal` for private use, and validating resolvers know that it is unsigned.
            domain: domain("drover.internal"),
            mesos_domain: Some(domain("mesos")),
            api_port: 7070,
        }
    }
}

impl DnsConfig {
    /// The arguments with which `droverd resolver` has the same zones.
    pub fn resolver_arguments(&self) -> Vec<String> {
        let mut arguments = vec![format!("--domain={}", self.domain), format!("--api-port={}", self.api_port)];
        arguments.extend(self.mesos_domain.iter().map(|domain| format!("--mesos-domain={domain}")));
        arguments
    }
}

/// Returns the present services; `None` while there are none.
pub type ReadServices = Box<dyn FnMut() -> Option<Arc<Services>> + Send>;

/// Gets the address of a task, and a name outside the cluster that it was denied. Must not wait.
pub type ReportDenial = Arc<dyn Fn(Ipv4Addr, &str) + Send + Sync>;

/// The name servers of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameServers {
    /// The resolv.conf(5) that lists them. It may change at any time.
    pub file: PathBuf,
    /// Their port.
    pub port: u16,
}

/// The domain of a zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Domain(Name);

impl Domain {
    /// Longest domain, in bytes: the longest id of an app and that of an instance must fit in front of it.
    const BYTES_MAX: usize = 36;

    /// Parses a domain such as `drover.internal`.
    ///
    /// # Errors
    /// The domain is invalid, with the reason.
    pub fn parse(text: &str) -> Result<Self, String> {
        let is_label = |label: &str| {
            let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
            !label.is_empty() && label.bytes().all(is_plain) && !label.starts_with('-') && !label.ends_with('-')
        };
        if text.len() > Self::BYTES_MAX || !text.split('.').all(is_label) {
            let most = Self::BYTES_MAX;
            return Err(format!(
                "must be at most {most} lower-case letters, digits, hyphens and dots, such as \"drover.internal\""
            ));
        }
        Name::from_ascii(format!("{text}.")).map(Self).map_err(|error| error.to_string())
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.to_ascii().trim_end_matches('.'))
    }
}

/// Sockets that systemd has opened for this process, because it lacks the privilege to use port 53, or has kept for it. With their names.
#[derive(Debug, Default)]
pub struct InheritedSockets {
    packets: Vec<(String, std::net::UdpSocket)>,
    streams: Vec<(String, std::net::TcpListener)>,
}

impl InheritedSockets {
    /// Takes the sockets from the environment (sd_listen_fds(3)) and changes it. Call this before other threads are started.
    pub fn take() -> Self {
        let names = std::env::var("LISTEN_FDNAMES").unwrap_or_default();
        let mut names = names.split(':');
        let mut inherited = ListenFd::from_env();
        let mut sockets = Self::default();
        for index in 0..inherited.len() {
            let name = names.next().unwrap_or_default().to_owned();
            if let Ok(Some(socket)) = inherited.take_udp_socket(index) {
                sockets.packets.push((name, socket));
            } else if let Ok(Some(socket)) = inherited.take_tcp_listener(index) {
                sockets.streams.push((name, socket));
            }
        }
        sockets
    }

    /// As if systemd had opened these.
    pub fn of(pairs: impl IntoIterator<Item = (std::net::UdpSocket, std::net::TcpListener)>) -> Self {
        let named = pairs.into_iter().map(|(packets, streams)| ((String::new(), packets), (String::new(), streams)));
        let (packets, streams) = named.unzip();
        Self { packets, streams }
    }

    /// Removes the TCP socket with this name, which is not for the DNS server.
    pub fn remove(&mut self, name: &str) -> Option<std::net::TcpListener> {
        let index = self.streams.iter().position(|(known, _)| known == name)?;
        Some(self.streams.swap_remove(index).1)
    }

    /// Closes the kept sockets unless both have this address. Returns whether they stay.
    pub fn keep_only_at(&mut self, address: Option<SocketAddr>) -> bool {
        let packets = self.packets.iter().filter(|(name, _)| name == KEPT).map(|(_, socket)| socket.local_addr().ok());
        let streams = self.streams.iter().filter(|(name, _)| name == KEPT).map(|(_, socket)| socket.local_addr().ok());
        let kept: Vec<_> = packets.chain(streams).collect();
        if kept != [address; 2] && !kept.is_empty() {
            self.packets.retain(|(name, _)| name != KEPT);
            self.streams.retain(|(name, _)| name != KEPT);
            if let Err(error) = kept_sockets::remove(KEPT) {
                warn!("systemd keeps the former port of the DNS server open: {error}");
            }
        }
        kept == [address; 2]
    }

    fn open(self) -> io::Result<(Vec<UdpSocket>, Vec<TcpListener>)> {
        let packets = self.packets.into_iter().map(|(_, socket)| {
            socket.set_nonblocking(true)?;
            UdpSocket::from_std(socket)
        });
        let streams = self.streams.into_iter().map(|(_, listener)| {
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        });
        Ok((packets.collect::<io::Result<_>>()?, streams.collect::<io::Result<_>>()?))
    }
}

/// Serves the names of `services` until `shutdown`. If another program uses the port, waits until it is free.
pub async fn run(
    config: DnsConfig,
    mut sockets: InheritedSockets,
    services: watch::Receiver<ServicesRevision>,
    ask: Ask,
    shutdown: CancellationToken,
) {
    let source = Source::new(&config, Role::Server(services), ask);
    // Dropping it stops the tasks.
    let mut tasks = JoinSet::new();
    let is_kept = sockets.keep_only_at(Some(config.listen));
    match sockets.open() {
        Ok((packets, streams)) => source.serve(&mut tasks, packets, streams),
        Err(error) => warn!("cannot use the DNS sockets that systemd has opened: {error}"),
    }
    if !is_kept && let Some((packets, streams)) = shutdown.run_until_cancelled(listen(config.listen)).await {
        if let Err(error) = kept_sockets::keep(KEPT, &packets).and_then(|()| kept_sockets::keep(KEPT, &streams)) {
            warn!("while the agent restarts, names will not resolve: {error}");
        }
        source.serve(&mut tasks, vec![packets], vec![streams]);
    }
    shutdown.cancelled().await;
}

/// Resolves all names for the node's tasks on `sockets`, until the future is dropped. It calls `services` for each query, so a
/// response is never older than they are. `config.listen` is not used.
///
/// # Errors
/// The sockets cannot be used, or there is none for UDP.
pub async fn resolve(
    config: DnsConfig,
    sockets: InheritedSockets,
    services: ReadServices,
    ask: Ask,
    servers: NameServers,
    report: ReportDenial,
) -> io::Result<()> {
    let (packets, streams) = sockets.open()?;
    let port = servers.port;
    let forwards = |address: io::Result<SocketAddr>| address.is_ok_and(|address| address.port() == port);
    let (packets, closed_packets): (Vec<_>, Vec<_>) = packets.into_iter().partition(|socket| forwards(socket.local_addr()));
    let (streams, closed_streams): (Vec<_>, Vec<_>) = streams.into_iter().partition(|socket| forwards(socket.local_addr()));
    let own = packets.first().ok_or_else(|| io::Error::other("systemd has passed no socket for UDP"))?.local_addr()?;
    let (services, upstream) = (Arc::new(Mutex::new(services)), Arc::new(Upstream::new(servers.file, port, own)));
    let source = Source::new(&config, Role::Resolver(Arc::clone(&services), OtherNames::Forwarded(upstream)), ask);
    let closed = Source { role: Role::Resolver(services, OtherNames::Denied(report)), ..source.clone() };
    let mut tasks = JoinSet::new();
    closed.serve(&mut tasks, closed_packets, closed_streams);
    source.serve(&mut tasks, packets, streams);
    info!("the resolver listens on {own}");
    tasks.join_next().await.transpose().map(drop).map_err(io::Error::other)
}

async fn listen(address: SocketAddr) -> (UdpSocket, TcpListener) {
    let mut is_reported = false;
    loop {
        let streams = TcpListener::bind(address).await;
        match (UdpSocket::bind(address).await, streams) {
            (Ok(packets), Ok(streams)) => {
                info!("DNS server listens on {address}");
                return (packets, streams);
            }
            (Err(error), _) | (_, Err(error)) if !is_reported => {
                warn!("DNS server cannot listen on {address}, trying again: {error}");
                is_reported = true;
            }
            _ => {}
        }
        tokio::time::sleep(BIND_INTERVAL).await;
    }
}

async fn serve_packets(socket: UdpSocket, source: Source) {
    let (socket, mut later) = (Arc::new(socket), JoinSet::new());
    let mut query = vec![0; QUERY_BYTES_MAX];
    loop {
        let Ok((length, client)) = socket.recv_from(&mut query).await else {
            tokio::time::sleep(ERROR_PAUSE).await;
            continue;
        };
        let most = if client.ip().to_canonical().is_loopback() { LOCAL_PACKET_MAX } else { REMOTE_PACKET_MAX };
        while later.try_join_next().is_some() {}
        // If a response is lost, the client repeats its query.
        match source.answer(&query[..length], Transport::Packet(most), client.ip().to_canonical()) {
            Some(Reply::Own(answer)) => drop(socket.send_to(&answer, client).await),
            Some(Reply::Later(answer)) => {
                let socket = Arc::clone(&socket);
                later.spawn(async move { socket.send_to(&answer.await?, client).await.ok() });
            }
            None => {}
        }
    }
}

async fn serve_streams(listener: TcpListener, source: Source) {
    let mut connections = JoinSet::new();
    let mut oldest_first: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            tokio::time::sleep(ERROR_PAUSE).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        oldest_first.retain(|connection| !connection.is_finished());
        if oldest_first.len() >= CONNECTIONS_MAX
            && let Some(oldest) = oldest_first.pop_front()
        {
            oldest.abort();
        }
        oldest_first.push_back(connections.spawn(serve_connection(stream, client.ip().to_canonical(), source.clone())));
    }
}

/// Serves one query after the other, until the client closes the connection or is too slow.
async fn serve_connection(mut stream: TcpStream, client: IpAddr, source: Source) {
    while let Ok(Ok(query)) = tokio::time::timeout(QUERY_TIMEOUT, message::read(&mut stream)).await {
        let Some(reply) = source.answer(&query, Transport::Stream, client) else { return };
        let Some(answer) = reply.wait().await else { return };
        if !matches!(tokio::time::timeout(QUERY_TIMEOUT, message::write(&mut stream, &answer)).await, Ok(Ok(()))) {
            return;
        }
    }
}

/// The data that all sockets use.
#[derive(Clone)]
struct Source {
    names: Arc<Mutex<(Zones, Questions)>>,
    /// A permit for each of [`WAITING_MAX`].
    waiting: Arc<Semaphore>,
    role: Role,
}

#[derive(Clone)]
enum Role {
    /// The agent's server.
    Server(watch::Receiver<ServicesRevision>),
    /// The resolver of tasks.
    Resolver(Arc<Mutex<ReadServices>>, OtherNames),
}

/// What the resolver does with names outside the cluster.
#[derive(Clone)]
enum OtherNames {
    Forwarded(Arc<Upstream>),
    /// For tasks with an empty `egress`.
    Denied(ReportDenial),
}

enum Reply {
    Own(Vec<u8>),
    Later(BoxFuture<'static, Option<Vec<u8>>>),
}

impl Reply {
    async fn wait(self) -> Option<Vec<u8>> {
        match self {
            Self::Own(answer) => Some(answer),
            Self::Later(answer) => answer.await,
        }
    }
}

impl Source {
    fn new(config: &DnsConfig, role: Role, ask: Ask) -> Self {
        let zones = Zones::new(config.domain.0.clone(), config.mesos_domain.clone().map(|domain| domain.0), config.api_port);
        Self { names: Arc::new(Mutex::new((zones, Questions::new(ask)))), waiting: Arc::new(Semaphore::new(WAITING_MAX)), role }
    }

    fn serve(&self, tasks: &mut JoinSet<()>, packets: Vec<UdpSocket>, streams: Vec<TcpListener>) {
        packets.into_iter().for_each(|socket| drop(tasks.spawn(serve_packets(socket, self.clone()))));
        streams.into_iter().for_each(|listener| drop(tasks.spawn(serve_streams(listener, self.clone()))));
    }

    /// `None`: the client gets no response.
    fn answer(&self, query: &[u8], transport: Transport, client: IpAddr) -> Option<Reply> {
        let (answer, knowledge) = self.attempt(query, transport, client)?;
        if knowledge != Knowledge::Awaited {
            return Some(self.reply(answer, knowledge, query, transport, client));
        }
        let (permit, source, query) = (Arc::clone(&self.waiting).try_acquire_owned().ok()?, self.clone(), query.to_vec());
        let started_at = Instant::now();
        Some(Reply::Later(Box::pin(async move {
            loop {
                tokio::time::sleep(ATTEMPT_INTERVAL + started_at.elapsed() / 4).await;
                let (answer, knowledge) = source.attempt(&query, transport, client)?;
                if knowledge == Knowledge::Awaited {
                    if started_at.elapsed() < questions::WAIT_MAX {
                        continue;
                    }
                    source.names.lock().unwrap_or_else(PoisonError::into_inner).1.time_out();
                }
                drop(permit);
                return source.reply(answer, knowledge, &query, transport, client).wait().await;
            }
        })))
    }

    /// Responds from the present copy.
    fn attempt(&self, query: &[u8], transport: Transport, client: IpAddr) -> Option<(Vec<u8>, Knowledge)> {
        // A panic caused by one query must not stop the server.
        std::panic::catch_unwind(AssertUnwindSafe(|| self.try_attempt(query, transport, client))).unwrap_or_default()
    }

    fn try_attempt(&self, query: &[u8], transport: Transport, client: IpAddr) -> Option<(Vec<u8>, Knowledge)> {
        let (zones, questions) = &mut *self.names.lock().unwrap_or_else(PoisonError::into_inner);
        let (services, is_known) = match &self.role {
            Role::Server(current) => {
                let current = current.borrow();
                let services = Arc::clone(&current.services);
                zones.set_client_on_network(services.subnet.is_some() && client.is_loopback());
                // An agent that has never been connected to a leader does not know which names exist.
                let is_saved = services.is_partial || !services.apps.is_empty() || !services.nodes.is_empty();
                (services, current.is_confirmed() || is_saved)
            }
            Role::Resolver(read, _) => {
                let services = (read.lock().unwrap_or_else(PoisonError::into_inner))()?;
                let IpAddr::V4(task) = client else { return None };
                if !services.subnet?.contains(task) {
                    return None;
                }
                zones.set_task(task);
                (services, true)
            }
        };
        zones.set_services(&services);
        let answer = message::answer(is_known.then_some(&*zones), query, transport);
        answer.zip(Some(questions.judge(zones.take_lookups(), &services)))
    }

    fn reply(&self, mut answer: Vec<u8>, knowledge: Knowledge, query: &[u8], transport: Transport, client: IpAddr) -> Reply {
        // A task gets no SERVFAIL: that would end its search before a name that it may reach, all of which the node has.
        let Role::Resolver(_, other_names) = &self.role else {
            if knowledge != Knowledge::Complete {
                message::doubt(&mut answer);
            }
            return Reply::Own(answer);
        };
        match (message::offer_recursion(&mut answer), other_names) {
            (Recursion::Needless, _) => Reply::Own(answer),
            (Recursion::Needed, OtherNames::Forwarded(upstream)) => {
                match upstream.forward(query, transport == Transport::Stream, client) {
                    Some(response) => Reply::Later(response.map(|response| response.or(Some(answer))).boxed()),
                    None => Reply::Own(answer),
                }
            }
            (Recursion::Needed, OtherNames::Denied(report)) => {
                message::deny(&mut answer);
                self.report_denial(report, query, client);
                Reply::Own(answer)
            }
        }
    }

    fn report_denial(&self, report: &ReportDenial, query: &[u8], client: IpAddr) {
        let (Some(name), IpAddr::V4(task)) = (message::wanted_name(query), client) else { return };
        let zones = &mut self.names.lock().unwrap_or_else(PoisonError::into_inner).0;
        zones.set_task(task);
        if !zones.is_found_by_search(&name) {
            report(task, name.trim_end_matches('.'));
        }
    }
}
