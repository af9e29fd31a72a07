//! marathon-lb's labels: `HAPROXY_GROUP`, and `HAPROXY_n_…` for the app's nth port, counted from 0. They are parsed when an app
//! is written, and by each edge.
//!
//! Each value may only contain the characters that it needs, so that no value can become a directive of HAProxy. A port
//! whose labels have an error is not served at all, because the invalid label may be an access restriction.
//!
//! Settings of an edge are not known here: the groups (`HAPROXY_GROUP`) that it serves, the ports that it may open, and the
//! labels that its operator allows.

use super::{RoutingError, ServiceDefinition, ServicePort};
use crate::ids::AppId;
use crate::ordered::Collect;
use crate::route::is_of_path;
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use values::{ValueError, auth, boolean, host, list, path, port, prefix, seconds};

pub use values::{Auth, network};

#[cfg(test)]
mod tests;
mod values;

const PREFIX: &str = "HAPROXY_";

/// Maximum number of combinations of host name and path in one app. Each is a line of a map file on every edge.
const HOSTS_MAX: usize = 1000;

/// Error for a template of marathon-lb.
const IS_TEMPLATE: &str = "is text of HAProxy's configuration, which edges do not take from apps";

/// Error for a label of a port that is only for UDP.
const IS_UDP: &str = "belongs to a port for UDP only, which edges do not serve";

/// Available load balancing algorithms.
const ALGORITHMS: [&str; 7] = ["roundrobin", "static-rr", "leastconn", "random", "first", "source", "uri"];

/// Labels without a port index, which scripts for blue-green deployments use for themselves. They have no effect here.
const OF_SCRIPTS: [&str; 5] =
    ["APP_ID", "DEPLOYMENT_ALT_PORT", "DEPLOYMENT_COLOUR", "DEPLOYMENT_NEW_INSTANCES", "DEPLOYMENT_TARGET_INSTANCES"];

/// The parsed labels of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Labels {
    /// Routes of the ports that are served, by index.
    pub routes: BTreeMap<usize, Route>,
    /// The blue-green deployment to which it belongs.
    pub deployment: Option<DeploymentGroup>,
    /// All errors.
    pub errors: Vec<RoutingError>,
}

/// Apps that share their traffic while one replaces the other: a blue-green deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeploymentGroup {
    /// The group's name.
    pub name: String,
    /// When this app was deployed, as text that sorts by time. The oldest app determines how all are served.
    pub started_at: String,
}

/// HAProxy's mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// HTTP.
    Http,
    /// Plain TCP.
    Tcp,
}

/// Protocol of an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum InstanceProtocol {
    /// HTTP/1.1.
    #[default]
    Http,
    /// HTTP/1.1 or HTTP/2 over TLS. The certificate is not verified, because instances are reached by address.
    Https,
    /// HTTP/2 without TLS, as is common for gRPC within a cluster.
    H2,
}

/// How a port is served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    /// The service port. 0 if none is assigned yet.
    pub service_port: u16,
    /// Port to listen on instead of the service port.
    pub other_port: Option<u16>,
    /// Its groups (`HAPROXY_GROUP`). An edge serves it if the edge serves one of them, or all groups.
    pub groups: BTreeSet<String>,
    /// HTTP or TCP.
    pub mode: Mode,
    /// Host names, in lower case.
    pub hosts: BTreeSet<String>,
    /// Path prefixes on the hosts. Never empty: `/` matches all paths.
    pub paths: BTreeSet<String>,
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
}

/// The labels of a port: full names and values, by the part after the port's index.
type PortLabels<'a> = BTreeMap<&'a str, (&'a str, &'a str)>;

impl Labels {
    /// Parses the labels of an app.
    pub fn read(service: &ServiceDefinition) -> Self {
        let mut errors = Vec::new();
        let mut labels_by_port = vec![PortLabels::new(); service.ports.len()];
        let (mut group, mut deployment, mut started_at) = (None, None, "");
        let mut affects_all_ports = false;
        for (label, value) in haproxy(&service.labels) {
            let rest = &label[PREFIX.len()..];
            let indexed = rest.split_once('_').and_then(|(index, name)| Some((index.parse::<usize>().ok()?, name)));
            match indexed {
                Some((index, name)) if index < service.ports.len() => {
                    labels_by_port[index].insert(name, (label, value));
                }
                Some((index, _)) => errors.push(RoutingError::of_label(
                    label,
                    format!("the app has no port {index}"),
                    format!("ports count from 0, and this app has {}", service.ports.len()),
                )),
                None if rest == "GROUP" => group = Some(value),
                None if rest == "DEPLOYMENT_GROUP" && is_name(value) => deployment = Some(value.to_owned()),
                None if rest == "DEPLOYMENT_GROUP" => {
                    affects_all_ports = true;
                    errors.push(RoutingError::of_label(label, "is not a name", "use up to 63 letters, digits and . _ -"));
                }
                None if rest == "DEPLOYMENT_STARTED_AT" => started_at = value,
                None if OF_SCRIPTS.contains(&rest) => {}
                None => {
                    affects_all_ports = true;
                    errors.push(unknown_label(label));
                }
            }
        }
        let mut routes = BTreeMap::new();
        for (index, (port, labels)) in service.ports.iter().zip(labels_by_port).enumerate() {
            // Without a group for the whole app, only ports with a label are served.
            if group.is_none() && labels.is_empty() {
                continue;
            }
            match route(port, group, &labels) {
                // The port is disabled.
                Ok(None) => {}
                _ if !port.tcp => errors.extend(
                    labels
                        .values()
                        .map(|(label, _)| RoutingError::of_label(label, IS_UDP, "leave it out, or change the port's protocol")),
                ),
                Ok(Some(route)) if !affects_all_ports => drop(routes.insert(index, route)),
                Ok(_) => {}
                Err(found) => errors.extend(found),
            }
        }
        remove_conflicts(&mut routes, &mut errors);
        let deployment = deployment.map(|name| DeploymentGroup { name, started_at: started_at.to_owned() });
        Self { routes, deployment, errors }
    }

    /// What this app claims for itself, with the index of the port.
    pub fn claims(&self) -> impl Iterator<Item = (usize, Claim<'_>)> {
        self.routes.iter().flat_map(|(index, route)| route.claims().map(move |claim| (*index, claim)))
    }
}

impl DeploymentGroup {
    /// Identifies the apps of one blue-green deployment: by the group's name, their parent group, and the part of their
    /// names before the first `-`. Users without write access to the parent group therefore cannot join by naming the
    /// group.
    pub fn key(&self, app: &AppId) -> String {
        let (folder, name) = app.as_str().rsplit_once('/').unwrap_or_default();
        format!("{folder}/{}:{}", name.split('-').next().unwrap_or_default(), self.name)
    }
}

impl Route {
    /// The port of the edges that only this app uses.
    pub fn port(&self) -> u16 {
        self.other_port.unwrap_or(self.service_port)
    }

    /// What this route claims for itself.
    pub fn claims(&self) -> impl Iterator<Item = Claim<'_>> {
        let hosts = self.hosts.iter().flat_map(|host| self.paths.iter().map(move |path| Claim::Host(host, path)));
        let port = Some(self.port()).filter(|port| *port > 0);
        port.map(Claim::Port).into_iter().chain(hosts)
    }

    /// The error that the app's port `index` cannot use this port of the edges.
    pub fn port_error(&self, index: usize, reason: impl Into<String>, remedy: impl Into<String>) -> RoutingError {
        match self.other_port {
            Some(_) => RoutingError::of_label(&format!("{PREFIX}{index}_PORT"), reason, remedy),
            None => RoutingError::of_port(index, reason, remedy),
        }
    }

    /// The error that the app's port `index` cannot use `claim`, because it belongs to `holder`.
    pub fn claim_error(&self, index: usize, claim: Claim<'_>, holder: impl fmt::Display) -> RoutingError {
        let reason = format!("{claim} belongs to {holder}");
        match claim {
            Claim::Port(_) => self.port_error(index, reason, format!("choose another port (HAPROXY_{index}_PORT)")),
            Claim::Host(..) => {
                let remedy = format!("choose another host name, or another path (HAPROXY_{index}_PATH)");
                RoutingError::of_label(&format!("{PREFIX}{index}_VHOST"), reason, remedy)
            }
        }
    }
}

impl fmt::Display for Claim<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Port(port) => write!(f, "port {port}"),
            Self::Host(host, path) => write!(f, "{host}{path}"),
        }
    }
}

/// Ports that the labels request by number, whether the app gets them or not.
pub fn ports_named(labels: &BTreeMap<String, String>) -> impl Iterator<Item = u16> {
    haproxy(labels).filter(|(label, _)| label.ends_with("_PORT")).filter_map(|(_, value)| value.trim().parse().ok())
}

/// The labels that are parsed here.
fn haproxy(labels: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    let from = labels.range::<str, _>((Bound::Included(PREFIX), Bound::Unbounded));
    from.map(|(label, value)| (label.as_str(), value.as_str())).take_while(|(label, _)| label.starts_with(PREFIX))
}

/// Whether the error only prevents edges from serving the port, while a separate marathon-lb may serve it. Apps may have such
/// labels.
pub fn is_accepted(error: &RoutingError) -> bool {
    [IS_TEMPLATE, IS_UDP].contains(&error.reason.as_str())
}

/// Removes routes that claim the same as another port of the app, and those that exceed the limit on host names.
fn remove_conflicts(routes: &mut BTreeMap<usize, Route>, errors: &mut Vec<RoutingError>) {
    let mut total = 0;
    let mut wrong: LiteMap<usize, Vec<RoutingError>> = LiteMap::new();
    let mut holders = BTreeMap::new();
    for (index, route) in routes.iter() {
        let combinations = route.hosts.len() * route.paths.len();
        if total + combinations > HOSTS_MAX {
            let remedy = format!("an app can have {HOSTS_MAX} combinations at most: split it");
            let label = format!("{PREFIX}{index}_VHOST");
            wrong.insert(*index, vec![RoutingError::of_label(&label, "has too many host names with too many paths", remedy)]);
            continue;
        }
        total += combinations;
        for claim in route.claims() {
            let holder = *holders.entry(claim).or_insert(*index);
            if holder != *index {
                let error = route.claim_error(*index, claim, format_args!("port {holder} of this app"));
                wrong.entry(*index).or_default().push(error);
            }
        }
    }
    routes.retain(|index, _| !wrong.contains_key(index));
    errors.extend(wrong.into_iter().flat_map(|(_, errors)| errors));
}

fn unknown_label(label: &str) -> RoutingError {
    let is_template = ["HEAD", "OPTIONS", "GLUE", "ACL", "MAP", "FRONTEND", "BACKEND"].iter().any(|part| label.contains(part));
    let reason = if is_template { IS_TEMPLATE } else { "is not known" };
    RoutingError::of_label(label, reason, "docs/traffic.md lists the available labels")
}

/// Parses the labels of a port. `None`: the port is disabled.
fn route(port: &ServicePort, group: Option<&str>, labels: &PortLabels<'_>) -> Result<Option<Route>, Vec<RoutingError>> {
    let mut route = Route {
        service_port: port.port,
        other_port: None,
        groups: groups(group.unwrap_or_default()),
        mode: if labels.contains_key("VHOST") || port.has_http_check { Mode::Http } else { Mode::Tcp },
        hosts: BTreeSet::new(),
        paths: BTreeSet::new(),
        balance: ALGORITHMS[0],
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
    };
    let (mut is_enabled, mut errors) = (true, Vec::new());
    for (name, (label, value)) in labels {
        match apply_label(&mut route, &mut is_enabled, name, value.trim()) {
            Ok(true) => {}
            Ok(false) => errors.push(unknown_label(label)),
            Err(ValueError(reason, remedy)) => errors.push(RoutingError::of_label(label, reason, remedy)),
        }
    }
    let label = |name: &str| labels.get(name).map_or(name, |(label, _)| *label).to_owned();
    if route.mode == Mode::Tcp {
        let http_only = [
            ("VHOST", !route.hosts.is_empty()),
            ("PATH", !route.paths.is_empty()),
            ("BALANCE", route.balance == "uri"),
            ("INSTANCE_PROTOCOL", route.protocol != InstanceProtocol::Http),
            ("STICKY", route.is_sticky),
            ("REDIRECT_TO_HTTPS", route.redirects_to_https),
            ("USE_HSTS", route.has_hsts),
            ("AUTH", route.auth.is_some()),
            ("HTTP_BACKEND_PROXYPASS_PATH", route.strip.is_some()),
            ("HTTP_BACKEND_REVPROXY_PATH", route.prepend.is_some()),
            ("HTTP_BACKEND_REDIR", route.home.is_some()),
        ];
        for (name, _) in http_only.into_iter().filter(|(_, is_set)| *is_set) {
            errors.push(RoutingError::of_label(
                &label(name),
                "is for HTTP, and this port is served as plain TCP",
                "set HAPROXY_n_MODE to http",
            ));
        }
    }
    // An invalid host name has its own error.
    if labels.get("VHOST").is_none_or(|(_, hosts)| hosts.trim().is_empty()) {
        let needs_host = [("PATH", !route.paths.is_empty()), ("REDIRECT_TO_HTTPS", route.redirects_to_https)];
        for (name, _) in needs_host.into_iter().filter(|(_, is_set)| *is_set) {
            errors.push(RoutingError::of_label(
                &label(name),
                "has no effect without a host name",
                "set HAPROXY_n_VHOST as well",
            ));
        }
    }
    if route.paths.is_empty() {
        route.paths.insert("/".to_owned());
    }
    if errors.is_empty() { Ok(is_enabled.then_some(route)) } else { Err(errors) }
}

/// Applies a label. `Ok(false)`: the label is unknown.
fn apply_label(route: &mut Route, is_enabled: &mut bool, name: &str, value: &str) -> Result<bool, ValueError> {
    match name {
        // Not needed: the longest path comes first, and drover checks the health.
        "BACKEND_WEIGHT" | "BACKEND_HEALTHCHECK_PORT_INDEX" => {}
        "GROUP" => route.groups = groups(value),
        "ENABLED" => *is_enabled = boolean(value)?,
        "VHOST" => route.hosts = list(value, host)?,
        "PATH" => route.paths = list(value, path)?,
        "PORT" => route.other_port = Some(port(value)?),
        "MODE" => {
            route.mode = match value {
                "http" => Mode::Http,
                "tcp" => Mode::Tcp,
                _ => return Err(ValueError::new(format!("{value:?} is not a mode"), "use http or tcp")),
            }
        }
        "BALANCE" => {
            let known = ALGORITHMS.into_iter().find(|known| *known == value);
            route.balance = known.ok_or_else(|| {
                ValueError::new(format!("{value:?} cannot be chosen"), format!("use one of {}", ALGORITHMS.join(", ")))
            })?;
        }
        "INSTANCE_PROTOCOL" => {
            route.protocol = match value {
                "http" => InstanceProtocol::Http,
                "https" => InstanceProtocol::Https,
                "h2" => InstanceProtocol::H2,
                _ => return Err(ValueError::new(format!("{value:?} is not a protocol"), "use http, https or h2")),
            }
        }
        "TIMEOUT" => route.timeout = Some(seconds(value)?),
        "STICKY" => route.is_sticky = boolean(value)?,
        "REDIRECT_TO_HTTPS" => route.redirects_to_https = boolean(value)?,
        "USE_HSTS" => route.has_hsts = boolean(value)?,
        "AUTH" => route.auth = Some(auth(value)?),
        "BACKEND_NETWORK_ALLOWED_ACL" => {
            route.networks = list(value, |network| {
                self::network(network).map_err(|reason| ValueError::new(reason, "use addresses or networks such as 10.0.0.0/8"))
            })?;
            if route.networks.is_empty() {
                return Err(ValueError::new("names no network", "name those that may connect, or leave the label out for all"));
            }
        }
        "HTTP_BACKEND_PROXYPASS_PATH" => route.strip = Some(prefix(value)?),
        "HTTP_BACKEND_REVPROXY_PATH" => route.prepend = Some(prefix(value)?),
        "HTTP_BACKEND_REDIR" => route.home = Some(path(value)?),
        "SSL_CERT" => {
            let is_plain = value.starts_with('/') && value.bytes().all(is_of_path);
            if !is_plain {
                return Err(ValueError::new(
                    format!("{value:?} is not a plain absolute path"),
                    "name a file with key and certificates",
                ));
            }
            route.certificate = Some(value.to_owned());
        }
        "BIND_OPTIONS" => {
            // Operators only allow this label to trusted authors. A mistake must still not affect other lines.
            let is_plain = value.bytes().all(|byte| is_of_path(byte) || b" ,".contains(&byte));
            if !is_plain {
                return Err(ValueError::new(
                    "has characters that no option of bind needs",
                    "write options as in HAProxy's manual",
                ));
            }
            route.bind_options = Some(value.to_owned());
        }
        "BIND_ADDR" => {
            return Err(ValueError::new(
                "only the operator chooses the addresses on which edges listen",
                "leave it out, or see [edge] in docs/traffic.md",
            ));
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Whether it is valid in a name of HAProxy's configuration.
fn is_name(value: &str) -> bool {
    (1..=63).contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn groups(value: &str) -> BTreeSet<String> {
    value.split(',').map(str::trim).filter(|group| !group.is_empty()).map(str::to_owned).collect_set()
}
