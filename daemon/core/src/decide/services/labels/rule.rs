//! What edges do for an app. marathon-lb's labels and routes both become rules, and edges know nothing else.

use super::values::Auth;
use crate::decide::services::{RoutingError, Target};
use crate::model::apps::route::Route;
use std::collections::BTreeSet;
use std::fmt;

/// HAProxy's mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// HTTP.
    Http,
    /// Plain TCP.
    Tcp,
}

/// Protocol of an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum InstanceProtocol {
    /// HTTP/1.1.
    #[default]
    Http,
    /// HTTP/1.1 or HTTP/2 over TLS. The certificate is not verified, because instances are reached by address.
    Https,
    /// HTTP/2 without TLS, as is common for gRPC within a cluster.
    H2,
}

/// The part of an app's definition from which a rule follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The labels of the port with this index.
    Labels(usize),
    /// The route with this index.
    Route(usize),
}

/// Which requests go to a port of an app, and how.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// Where it is written.
    pub origin: Origin,
    /// The port of the instances.
    pub target: Target,
    /// The service port. 0 if none is assigned yet, and for a route.
    pub service_port: u16,
    /// Port to listen on instead of the service port.
    pub other_port: Option<u16>,
    /// Its groups (`HAPROXY_GROUP`). An edge serves it if the edge serves one of them, or all groups.
    pub groups: BTreeSet<String>,
    /// HTTP or TCP.
    pub mode: Mode,
    /// Host names, in lower case.
    pub hosts: BTreeSet<String>,
    /// Path prefixes on the hosts. Never empty: `/` matches all paths. That of a route ends with `/`, and also matches the path
    /// without it.
    pub paths: BTreeSet<String>,
    /// Whether apps of other top-level groups may use other paths of the hosts.
    pub is_shared: bool,
    /// Load balancing algorithm.
    pub balance: &'static str,
    /// Protocol of its instances.
    pub protocol: InstanceProtocol,
    /// Seconds without data after which a response times out. `None`: the edge's default.
    pub timeout: Option<u32>,
    /// Whether a client stays with one instance.
    pub is_sticky: bool,
    /// Whether plain HTTP is redirected to HTTPS.
    pub redirects_to_https: bool,
    /// Whether responses have an HSTS header.
    pub has_hsts: bool,
    /// Basic authentication.
    pub auth: Option<Auth>,
    /// Networks that may connect. Empty: all.
    pub networks: BTreeSet<String>,
    /// Prefix that is removed from request paths.
    pub strip: Option<String>,
    /// Prefix that is added to the paths of the app's redirects.
    pub prepend: Option<String>,
    /// Target of a redirect from `/`.
    pub home: Option<String>,
    /// File with key and certificates. The edge's operator must allow this label.
    pub certificate: Option<String>,
    /// Options of HAProxy's `bind`. The edge's operator must allow this label.
    pub bind_options: Option<String>,
}

/// Something that only one app may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim<'a> {
    /// A port of the edges.
    Port(u16),
    /// A host name with a path prefix.
    Host(&'a str, &'a str),
    /// A host name with a route's path, without the paths below it. It conflicts with the same prefix.
    Exact(&'a str, &'a str),
}

impl Rule {
    /// A rule without host names and ports, with the defaults of all settings.
    pub(super) fn new(origin: Origin, target: Target, groups: BTreeSet<String>) -> Self {
        Self {
            origin,
            target,
            service_port: 0,
            other_port: None,
            groups,
            mode: Mode::Http,
            hosts: BTreeSet::new(),
            paths: BTreeSet::new(),
            is_shared: true,
            balance: "roundrobin",
            protocol: InstanceProtocol::Http,
            timeout: None,
            is_sticky: false,
            redirects_to_https: false,
            has_hsts: false,
            auth: None,
            networks: BTreeSet::new(),
            strip: None,
            prepend: None,
            home: None,
            certificate: None,
            bind_options: None,
        }
    }

    /// The rule of the app's nth route, with the settings of this rule.
    pub(super) fn for_route(self, index: usize, route: &Route) -> Self {
        Self {
            origin: Origin::Route(index),
            service_port: 0,
            other_port: None,
            mode: Mode::Http,
            hosts: [route.host.clone()].into(),
            paths: [format!("{}/", route.path.trim_end_matches('/'))].into(),
            is_shared: route.shared,
            redirects_to_https: route.redirect,
            certificate: None,
            bind_options: None,
            ..self
        }
    }

    /// Whether it follows from a route.
    pub fn is_route(&self) -> bool {
        matches!(self.origin, Origin::Route(_))
    }

    /// The port of the edges that only this app uses; 0 if there is none.
    pub fn port(&self) -> u16 {
        self.other_port.unwrap_or(self.service_port)
    }

    /// What this rule claims for itself.
    pub fn claims(&self) -> Vec<Claim<'_>> {
        let mut claims = Vec::from_iter((self.port() > 0).then(|| Claim::Port(self.port())));
        for host in &self.hosts {
            for path in &self.paths {
                let exact = path.strip_suffix('/').filter(|exact| self.is_route() && !exact.is_empty());
                claims.extend(exact.map(|exact| Claim::Exact(host, exact)));
                claims.push(Claim::Host(host, path));
            }
        }
        claims
    }

    /// An error in the port's label `name`, or in the route's host name.
    pub fn error(&self, name: &str, reason: impl Into<String>, remedy: impl Into<String>) -> RoutingError {
        match self.origin {
            Origin::Labels(index) => RoutingError::of_label(&format!("HAPROXY_{index}_{name}"), reason, remedy),
            Origin::Route(index) => RoutingError::of_route(index, "host", reason, remedy),
        }
    }

    /// The error that it cannot use its port of the edges.
    pub fn port_error(&self, reason: impl Into<String>, remedy: impl Into<String>) -> RoutingError {
        match (self.origin, self.other_port) {
            (Origin::Labels(index), None) => RoutingError::of_port(index, reason, remedy),
            _ => self.error("PORT", reason, remedy),
        }
    }

    /// The error that it cannot use `claim`, because that belongs to `holder`.
    pub fn claim_error(&self, claim: Claim<'_>, holder: &dyn fmt::Display) -> RoutingError {
        let reason = format!("{claim} belongs to {holder}");
        match (self.origin, claim) {
            // Both claims of a route have the same error.
            (Origin::Route(_), _) => {
                let reason = format!("{} belongs to {holder}", claim.to_string().trim_end_matches('/'));
                self.error("VHOST", reason, "choose another host name, or another path")
            }
            (Origin::Labels(index), Claim::Port(_)) => {
                self.port_error(reason, format!("choose another port (HAPROXY_{index}_PORT)"))
            }
            (Origin::Labels(index), _) => {
                self.error("VHOST", reason, format!("choose another host name, or another path (HAPROXY_{index}_PATH)"))
            }
        }
    }
}

impl Claim<'_> {
    /// The same value for claims that conflict.
    pub fn key(self) -> Self {
        match self {
            Self::Exact(host, path) => Self::Host(host, path),
            other => other,
        }
    }
}

impl fmt::Display for Claim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Port(port) => write!(f, "port {port}"),
            Self::Host(host, path) | Self::Exact(host, path) => write!(f, "{host}{path}"),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Labels(index) => write!(f, "port {index}"),
            Self::Route(index) => write!(f, "route {index}"),
        }
    }
}
