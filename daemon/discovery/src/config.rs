//! Configuration of an edge. `droverd` fills it in; each default is defined once, here.

use drover_core::model::tasks::resources::Ports;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// Validated configuration of an edge.
#[derive(Debug, Clone)]
pub struct EdgeConfig {
    /// Directory with HAProxy's configuration and its socket. HAProxy reads it as root.
    pub directory: PathBuf,
    /// HAProxy's program, for validating its configuration. A name without a slash is searched in `PATH`.
    pub program: PathBuf,
    /// The installed unit of HAProxy. drover starts it once there is a configuration; afterwards systemd manages it. `None` if
    /// HAProxy is started in another way.
    pub unit: Option<String>,
    /// Directory with a PEM file for each certificate of `https_port`, including its key. Changed files are loaded
    /// automatically.
    pub certificates: PathBuf,
    /// Directory in which the agent stores the certificates that the cluster has ordered.
    pub managed_certificates: Option<PathBuf>,
    /// Addresses of this node on which HAProxy listens.
    pub listen: Vec<IpAddr>,
    /// Port for all apps with a host name. `None` if there is no such port.
    pub http_port: Option<u16>,
    /// As `http_port`, with TLS. The port is only open if there is a certificate.
    pub https_port: Option<u16>,
    /// Service ports that may be opened.
    pub ports: Ports,
    /// Groups of apps (`HAPROXY_GROUP`) that this edge serves. `None` means all.
    pub haproxy_groups: Option<BTreeSet<String>>,
    /// Networks of load balancers in front of this edge. They must send the client's address with the PROXY protocol.
    pub proxies: BTreeSet<String>,
    /// Networks of load balancers whose `X-Forwarded-…` and `Forwarded` headers reach the apps. `None` means private networks
    /// and `proxies`.
    pub trusted_balancers: Option<BTreeSet<String>>,
    /// Target of `/.well-known/acme-challenge/` on `http_port`, for host names whose certificates the cluster does not order: an ACME
    /// client.
    pub acme_challenges: Option<SocketAddr>,
    /// Log each request and connection in HAProxy's journal.
    pub log_requests: bool,
    /// How long connections from before a reload may continue.
    pub hard_stop_after: Duration,
    /// Address of HAProxy's statistics and metrics.
    pub statistics: Option<SocketAddr>,
    /// User and group of HAProxy's workers. `None` means those of the process that starts it.
    pub user: Option<String>,
    /// Labels that affect more than the app itself.
    pub permissions: LabelPermissions,
}

/// Labels that only take effect if the operator allows them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LabelPermissions {
    /// `HAPROXY_n_SSL_CERT`: the path of any file that HAProxy can read.
    pub certificate_paths: bool,
    /// `HAPROXY_n_BIND_OPTIONS`: any option of HAProxy's `bind`.
    pub bind_options: bool,
}

impl Default for EdgeConfig {
    fn default() -> Self {
        Self {
            // The unit file contains this path.
            directory: PathBuf::from("/run/drover/edge"),
            program: PathBuf::from("haproxy"),
            unit: Some("droverd-haproxy.service".to_owned()),
            certificates: PathBuf::from("/etc/drover/certificates"),
            managed_certificates: None,
            listen: vec![IpAddr::V4(Ipv4Addr::UNSPECIFIED)],
            http_port: Some(80),
            https_port: Some(443),
            ports: Ports::from_ranges([(10_000, 20_000)]),
            haproxy_groups: None,
            proxies: BTreeSet::new(),
            trusted_balancers: None,
            acme_challenges: None,
            log_requests: false,
            hard_stop_after: Duration::from_secs(300),
            statistics: Some(SocketAddr::from(([127, 0, 0, 1], 9090))),
            user: Some("haproxy".to_owned()),
            permissions: LabelPermissions::default(),
        }
    }
}
