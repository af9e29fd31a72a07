//! The configuration of a master, and all its defaults. `droverd` fills it from the configuration file.

use drover_core::leader::frameworks::OFFER_TIMEOUT;
use drover_core::model::cluster::certificate::AcmeSettings;
use drover_core::model::cluster::network::NetworkSettings;
use drover_core::model::ids::Role;
use drover_core::model::time::Millis;
use drover_core::state::{Bounds, ClusterState};
use drover_history::Retention;
use drover_transport::configuration::ConfigurationReport;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;

/// Default port of the HTTP API.
pub(crate) const API_PORT: u16 = 7070;

/// The validated configuration of a master.
#[derive(Debug, Clone)]
pub struct MasterConfig {
    /// Name of the node, unique among the masters.
    pub name: String,
    /// Name of the cluster, for people.
    pub cluster_name: Option<String>,
    /// Directory with `master/pki`, `master/raft`, `master/history` and `master/closures`.
    pub data_dir: PathBuf,
    /// Unix socket of the HTTP API. Root and the members of the group `drover` have full access through it.
    pub api_socket: Option<PathBuf>,
    /// Address of the HTTP API on the network.
    pub api_listen: Option<SocketAddr>,
    /// Access to the API on the network, and its protection.
    pub api: ApiAccess,
    /// Address of the cluster listener, for masters, agents and joining nodes.
    pub cluster_listen: SocketAddr,
    /// Address, `host:port`, at which other nodes reach the cluster listener.
    pub advertise: String,
    /// Interval of the Raft heartbeats.
    pub heartbeat_interval: Duration,
    /// Shortest time without a heartbeat after which a follower starts an election; the longest is a third more.
    pub election_timeout: Duration,
    /// Number of log entries between two snapshots.
    pub snapshot_every: u64,
    /// Time without a message after which an agent is marked unreachable.
    pub agent_timeout: Millis,
    /// The same for an agent that was connected to this leader. `None`: `agent_timeout`.
    pub silence_timeout: Option<Millis>,
    /// Interval of the heartbeats between agents and the leader.
    pub agent_heartbeat: Millis,
    /// Time after which an offer of resources to a framework is rescinded.
    pub offer_timeout: Duration,
    /// Time after which one instance of an app moves if all are on one node. `None`: never.
    pub spread_after: Option<Millis>,
    /// Weights of the roles, in thousandths.
    pub weights_milli: BTreeMap<Role, u64>,
    /// The settings of the cluster network. Those of the leader apply.
    pub network: NetworkSettings,
    /// The authority for the certificates of routed host names. That of the leader applies.
    pub acme: Option<AcmeSettings>,
    /// The keys of the cluster's settings that this configuration sets itself.
    pub own_settings: BTreeSet<String>,
    /// Which runs and changes are kept outside the replicated state.
    pub history: Retention,
    /// How many store paths this master keeps for the nodes.
    pub closures: ClosureLimits,
    /// What it reports of its configuration file. `None` if it runs without one.
    pub report: Option<watch::Receiver<ConfigurationReport>>,
    /// Limits for clients and other nodes.
    pub limits: Limits,
}

/// Limits for the closures on a master's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClosureLimits {
    /// Bytes of all store paths.
    pub size: u64,
    /// Bytes that they leave free on their file system, which also has Raft's log.
    pub keep_free: u64,
    /// How long a path stays after nothing names it any more.
    pub grace: Duration,
}

/// Access to the HTTP API over TCP, and its protection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiAccess {
    /// Access of a request without a token.
    pub anonymous: Anonymous,
    /// Additional host names of this master for clients. Its own name, its addresses and `localhost` are always accepted.
    pub names: Vec<String>,
    /// Protection of the connections.
    pub protection: Protection,
}

/// The access of a request without a token.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Anonymous {
    /// Only `GET /ping`.
    #[default]
    None,
    /// The access of a viewer.
    Viewer,
    /// Full access.
    Admin,
}

/// The protection of connections to the API.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Protection {
    /// TLS with the node's certificate from the cluster's authority, except on a loopback address.
    #[default]
    Default,
    /// TLS with this certificate on every address.
    Certificate {
        /// PEM file with the certificate chain.
        certificate: PathBuf,
        /// PEM file with the private key.
        key: PathBuf,
    },
    /// No protection.
    Insecure,
}

/// Limits for clients and other nodes. `docs/reference/configuration.md` describes the effect of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a request's line and headers. Response: 431.
    pub head: usize,
    /// Number of headers of a request. Response: 431.
    pub headers: usize,
    /// Bytes of a request's body. Response: 413.
    pub body: usize,
    /// Bytes of the bodies of all requests in progress, at least `body`. Response: 503.
    pub bodies: usize,
    /// Time to receive the headers of a request. The connection is closed after it.
    pub head_timeout: Duration,
    /// Time to receive the body of a request. Response: 408.
    pub body_timeout: Duration,
    /// Time without a request after which a connection is closed, unless a framework uses it.
    pub idle_timeout: Duration,
    /// Time without progress after which a connection is closed whose client does not read the response.
    pub stall_timeout: Duration,
    /// Number of connections to the API. Response: 503, and the connection is closed.
    pub connections: usize,
    /// Number of connections to the API from one address.
    pub connections_per_peer: usize,
    /// Number of requests in progress, without streams. Response: 503.
    pub requests: usize,
    /// Number of events kept for `Last-Event-ID`. A client that needs older ones gets `resync`.
    pub events_buffered: usize,
    /// Number of event streams on one master. Response: 503.
    pub event_subscribers: usize,
    /// Bytes of unread events of one subscriber. If it does not read for `stall_timeout`, its stream is closed.
    pub event_backlog: usize,
    /// Number of log streams on one master. Response: 503.
    pub log_streams: usize,
    /// Number of jobs, of apps and of volumes that have metrics with their name. Further ones are only counted.
    pub named_metrics: usize,
    /// The percentage from which a disk or a volume is a problem.
    pub disk_warning: usize,
    /// Number of registered frameworks. A further one replaces a disconnected one without tasks. Response if there is none: 503.
    pub frameworks: usize,
    /// Number of apps. Response: 403.
    pub apps: usize,
    /// Number of jobs. Response: 403.
    pub jobs: usize,
    /// Number of instances of one app. Response: 422.
    pub instances: usize,
    /// Longest kill grace period of an app, or of a framework's task. Response: 422, or `TASK_ERROR`.
    pub kill_grace: Millis,
    /// Number of instances of all apps. Response: 403.
    pub instances_total: usize,
    /// Number of join tokens that can still be used. Response: 403.
    pub tokens: usize,
    /// Number of principals with an API token. Response: 403.
    pub principals: usize,
    /// Number of agents. Further ones are not admitted.
    pub agents: usize,
    /// Bytes of one change of the replicated state. Response: 413.
    pub proposal_bytes: usize,
    /// Number of connections to the cluster listener without a certificate. The oldest is closed for a new one.
    pub cluster_strangers: usize,
    /// Number of authenticated connections to the cluster listener. Further ones are closed.
    pub cluster_connections: usize,
    /// Number of authenticated connections to the cluster listener from one address. A follower opens one for each framework, each
    /// subscriber of Mesos' operator API and each log stream that it forwards.
    pub cluster_connections_per_peer: usize,
    /// Shortest delay before a failing app is launched again, even if its back-off is shorter.
    pub restart_pause: Millis,
    /// Bytes of one message from an agent. Its session is closed.
    pub agent_message: usize,
    /// Bytes of all services, times the number of nodes. Beyond that, each node only gets what it uses.
    pub whole_copies: u64,
    /// The replicated limits: history, runs of a job, size of the state. Those of the leader apply.
    pub bounds: Bounds,
}

impl Limits {
    /// Those that a change of apps is planned with.
    pub(crate) fn of_apps(self) -> drover_core::decide::change::Limits {
        let Self { apps, instances, instances_total, kill_grace, .. } = self;
        drover_core::decide::change::Limits { apps, instances, instances_total, kill_grace }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            head: 64 << 10,
            headers: 100,
            body: 4 << 20,
            bodies: 64 << 20,
            head_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(60),
            idle_timeout: Duration::from_secs(120),
            stall_timeout: Duration::from_secs(30),
            connections: 4096,
            connections_per_peer: 2048,
            requests: 1024,
            events_buffered: 10_000,
            event_subscribers: 1000,
            event_backlog: 1 << 20,
            log_streams: 256,
            named_metrics: 1000,
            disk_warning: 90,
            frameworks: 1000,
            apps: 10_000,
            jobs: 200_000,
            instances: 10_000,
            kill_grace: Millis::from_secs(3600),
            instances_total: 200_000,
            tokens: 1000,
            principals: 1000,
            agents: 20_000,
            proposal_bytes: drover_api::drover::APPLY_BYTES_DEFAULT,
            cluster_strangers: 512,
            cluster_connections: 32_768,
            cluster_connections_per_peer: 4096,
            restart_pause: Millis::from_secs(1),
            agent_message: 16 << 20,
            whole_copies: 64 << 20,
            bounds: Bounds { state_bytes: Some(256 << 20), ..Bounds::default() },
        }
    }
}

impl MasterConfig {
    /// The default configuration of the node `name`.
    pub fn new(name: &str, data_dir: PathBuf) -> Self {
        Self {
            name: name.to_owned(),
            cluster_name: None,
            data_dir,
            api_socket: Some(PathBuf::from("/run/droverd/api.sock")),
            api_listen: Some(SocketAddr::from(([127, 0, 0, 1], API_PORT))),
            api: ApiAccess::default(),
            cluster_listen: SocketAddr::from(([0, 0, 0, 0], 7071)),
            advertise: format!("{name}:7071"),
            heartbeat_interval: Duration::from_millis(250),
            election_timeout: Duration::from_secs(1),
            snapshot_every: 10_000,
            agent_timeout: Millis::from_secs(15),
            spread_after: Some(Millis::from_secs(600)),
            // One heartbeat interval, a pause of 3 s, and a second in reserve.
            silence_timeout: Some(Millis::from_secs(7)),
            agent_heartbeat: Millis::from_secs(3),
            offer_timeout: OFFER_TIMEOUT,
            weights_milli: BTreeMap::new(),
            network: NetworkSettings::default(),
            acme: None,
            own_settings: BTreeSet::new(),
            history: Retention::default(),
            closures: ClosureLimits { size: 32 << 30, keep_free: 2 << 30, grace: Duration::from_secs(3600) },
            report: None,
            limits: Limits::default(),
        }
    }

    /// The authority for certificates, from this configuration and from the settings of the cluster.
    pub(crate) fn acme_in(&self, state: &ClusterState) -> Option<AcmeSettings> {
        state.settings.acme(self.acme.as_ref(), &self.own_settings)
    }

    /// Address at which programs on this machine reach the API without TLS. `None` if it is not on a loopback address.
    pub fn loopback_api(&self) -> Option<SocketAddr> {
        let address = self.api_listen?;
        match address.ip() {
            ip if ip.is_unspecified() => Some(SocketAddr::from(([127, 0, 0, 1], address.port()))),
            ip => ip.is_loopback().then_some(address),
        }
    }

    /// URL of this master for browsers, if the API is on this address.
    pub(crate) fn page_address(&self, address: SocketAddr) -> String {
        let scheme = if self.speaks_tls(address) { "https" } else { "http" };
        if !address.ip().is_unspecified() {
            return format!("{scheme}://{address}");
        }
        let host = self.advertise.rsplit_once(':').map_or(self.advertise.as_str(), |(host, _)| host);
        format!("{scheme}://{host}:{}", address.port())
    }

    /// Whether clients use TLS on this address.
    pub(crate) fn speaks_tls(&self, address: SocketAddr) -> bool {
        match self.api.protection {
            Protection::Default => !address.ip().to_canonical().is_loopback(),
            Protection::Certificate { .. } => true,
            Protection::Insecure => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_on_the_machine_use_a_loopback_address() {
        let at = |address: &str| {
            let api_listen = Some(address.parse().unwrap());
            MasterConfig { api_listen, ..MasterConfig::new("m1", PathBuf::new()) }.loopback_api().map(|found| found.to_string())
        };
        assert_eq!(at("127.0.0.1:7070").as_deref(), Some("127.0.0.1:7070"));
        assert_eq!(at("0.0.0.0:80").as_deref(), Some("127.0.0.1:80"));
        assert_eq!(at("[::]:7070").as_deref(), Some("127.0.0.1:7070"));
        assert_eq!(at("10.0.0.7:7070"), None);
    }

    #[test]
    fn one_follower_can_forward_all_streams() {
        let limits = Limits::default();
        // The operator API of Mesos has at most 1000 subscribers.
        assert!(limits.cluster_connections_per_peer > limits.frameworks + 1000 + limits.log_streams + 100);
    }
}
