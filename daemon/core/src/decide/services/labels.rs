//! marathon-lb's labels: `HAPROXY_GROUP`, and `HAPROXY_n_…` for the app's nth port, counted from 0. They are parsed when an app
//! is written, and by each edge. The result are [rules](Rule), also for the app's routes, which take the settings of their port.
//!
//! Each value may only contain the characters that it needs, so that no value can become a directive of HAProxy. A port
//! whose labels have an error is not served at all, because the invalid label may be an access restriction. A label that is only
//! [idle](Tolerance::Idle) is left out.
//!
//! Settings of an edge are not known here: the groups (`HAPROXY_GROUP`) that it serves, the ports that it may open, and the
//! labels that its operator allows.

use super::routing_error::Tolerance;
use super::{RoutingError, ServiceDefinition, ServicePort, Target};
use crate::model::apps::route::is_of_path;
use crate::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::Bound;
use values::{ValueError, auth, boolean, host, list, path, port, prefix, seconds};

pub use rule::{Claim, InstanceProtocol, Mode, Origin, Rule};
pub use values::{Auth, is_hash, network};

mod rule;
#[cfg(test)]
mod tests;
mod values;

const PREFIX: &str = "HAPROXY_";

/// Edges get this label with an app whose routes have required options. Earlier releases would ignore the options, but serve no app
/// with an unknown label, and report its name.
pub(super) const NEEDS_NEWER_EDGE: &str = "HAPROXY_ROUTES_NEED_A_NEWER_EDGE";

/// Maximum number of combinations of host name and path in one app. Each is a line of a map file on every edge.
const HOSTS_MAX: usize = 1000;

/// Error for a template of marathon-lb.
const IS_TEMPLATE: &str = "is text of HAProxy's configuration, which edges do not take from apps";

/// Error for a label of a port that is only for UDP.
const IS_UDP: &str = "belongs to a port for UDP only, which edges do not serve";

/// Errors for labels that have no effect in marathon-lb either.
const NEEDS_HOST: &str = "has no effect without a host name";
const NEEDS_HTTP: &str = "has no effect on a port that is served as plain TCP";

/// Available load balancing algorithms.
const ALGORITHMS: [&str; 7] = ["roundrobin", "static-rr", "leastconn", "random", "first", "source", "uri"];

/// Labels without a port index, which scripts for blue-green deployments use for themselves. They have no effect here.
const OF_SCRIPTS: [&str; 5] =
    ["APP_ID", "DEPLOYMENT_ALT_PORT", "DEPLOYMENT_COLOUR", "DEPLOYMENT_NEW_INSTANCES", "DEPLOYMENT_TARGET_INSTANCES"];

/// The parsed labels of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Labels {
    /// The rules of its routes, and then those of the ports that are served.
    pub rules: Vec<Rule>,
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
                Some((index, _)) => errors.push(
                    RoutingError::of_label(
                        label,
                        format!("the app has no port {index}"),
                        format!("ports count from 0, and this app has {}", service.ports.len()),
                    )
                    .tolerated(Tolerance::Idle),
                ),
                None if rest == "GROUP" => group = Some(value),
                None if rest == "DEPLOYMENT_GROUP" && is_name(value) => deployment = Some(value.to_owned()),
                None if rest == "DEPLOYMENT_GROUP" => {
                    affects_all_ports = true;
                    errors.push(RoutingError::of_label(label, "is not a name", "use up to 63 letters, digits and . _ -"));
                }
                None if rest == "DEPLOYMENT_STARTED_AT" => started_at = value,
                None if OF_SCRIPTS.contains(&rest) || label == NEEDS_NEWER_EDGE => {}
                None => {
                    affects_all_ports = true;
                    errors.push(unknown_label(label));
                }
            }
        }
        let groups = groups(group.unwrap_or_default());
        let (mut of_ports, mut settings) = (Vec::new(), Vec::new());
        for (index, (port, labels)) in service.ports.iter().zip(labels_by_port).enumerate() {
            let is_routed = service.routes.iter().any(|route| route.target == Target::Declared(index));
            // Without a group for the whole app, only ports with a label are served.
            let is_served = group.is_some() || !labels.is_empty();
            if !is_served && !is_routed {
                continue;
            }
            let (default, mut idle) = (Rule::new(Origin::Labels(index), Target::Declared(index), groups.clone()), Vec::new());
            let read = rule(default, port, is_routed, &labels, &mut idle);
            errors.extend(idle.into_iter().filter(|_| port.tcp));
            settings.extend(read.as_ref().ok().filter(|_| is_routed).map(|(rule, _)| rule.clone()));
            match read {
                // The port is disabled.
                Ok((_, false)) => {}
                _ if !port.tcp => errors.extend(labels.values().map(|(label, _)| {
                    RoutingError::of_label(label, IS_UDP, "leave it out, or change the port's protocol")
                        .tolerated(Tolerance::Accepted)
                })),
                Ok((rule, true)) => of_ports.extend(is_served.then_some(rule)),
                Err(found) => errors.extend(found),
            }
        }
        let mut rules = Vec::new();
        for (index, route) in service.routes.iter().enumerate() {
            let settings = match route.target {
                Target::Declared(_) => settings.iter().find(|rule| rule.target == route.target).cloned(),
                Target::Number(_) => Some(Rule::new(Origin::Route(index), route.target, groups.clone())),
            };
            rules.extend(settings.map(|settings| settings.for_route(index, &route.route)));
        }
        rules.append(&mut of_ports);
        if affects_all_ports {
            rules.clear();
        }
        remove_conflicts(&mut rules, &mut errors);
        let deployment = deployment.map(|name| DeploymentGroup { name, started_at: started_at.to_owned() });
        Self { rules, deployment, errors }
    }

    /// What this app claims for itself.
    pub fn claims(&self) -> impl Iterator<Item = (&Rule, Claim<'_>)> {
        self.rules.iter().flat_map(|rule| rule.claims().into_iter().map(move |claim| (rule, claim)))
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

/// Ports that the labels request by number, whether the app gets them or not.
pub fn ports_named(labels: &BTreeMap<String, String>) -> impl Iterator<Item = u16> {
    haproxy(labels).filter(|(label, _)| label.ends_with("_PORT")).filter_map(|(_, value)| value.trim().parse().ok())
}

/// The labels that are parsed here.
fn haproxy(labels: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    let from = labels.range::<str, _>((Bound::Included(PREFIX), Bound::Unbounded));
    from.map(|(label, value)| (label.as_str(), value.as_str())).take_while(|(label, _)| label.starts_with(PREFIX))
}

/// Whether an app has any of the labels that are parsed here.
pub(super) fn has_any(labels: &BTreeMap<String, String>) -> bool {
    haproxy(labels).next().is_some()
}

/// Whether the app's nth port has a label of its own.
pub(super) fn has_labels(labels: &BTreeMap<String, String>, index: usize) -> bool {
    let prefix = format!("{PREFIX}{index}_");
    haproxy(labels).any(|(label, _)| label.starts_with(&prefix))
}

/// Removes the rules of ports that claim the same as another rule of the app, and those that exceed the limit on host names.
/// Routes are compared with each other when they are written.
fn remove_conflicts(rules: &mut Vec<Rule>, errors: &mut Vec<RoutingError>) {
    let (mut total, mut wrong, mut holders) = (0, Vec::new(), BTreeMap::new());
    for rule in rules.iter() {
        let combinations = rule.hosts.len() * rule.paths.len();
        if total + combinations > HOSTS_MAX {
            let remedy = format!("an app can have {HOSTS_MAX} combinations at most: split it");
            errors.push(rule.error("VHOST", "has too many host names with too many paths", remedy));
            wrong.push(rule.origin);
            continue;
        }
        total += combinations;
        for claim in rule.claims() {
            let holder = *holders.entry(claim.key()).or_insert(rule.origin);
            if holder != rule.origin && !rule.is_route() {
                errors.push(rule.claim_error(claim, &format_args!("{holder} of this app")));
                wrong.push(rule.origin);
            }
        }
    }
    wrong.dedup();
    rules.retain(|rule| !wrong.contains(&rule.origin));
}

fn unknown_label(label: &str) -> RoutingError {
    let is_template = ["HEAD", "OPTIONS", "GLUE", "ACL", "MAP", "FRONTEND", "BACKEND"].iter().any(|part| label.contains(part));
    let (reason, tolerance) = if is_template { (IS_TEMPLATE, Tolerance::Accepted) } else { ("is not known", Tolerance::None) };
    RoutingError::of_label(label, reason, "docs/reference/edges.md lists the available labels").tolerated(tolerance)
}

/// Applies the labels of a port to the defaults. Also returns whether the port is enabled. `idle` gets the labels without effect.
fn rule(
    mut rule: Rule,
    port: &ServicePort,
    is_routed: bool,
    labels: &PortLabels<'_>,
    idle: &mut Vec<RoutingError>,
) -> Result<(Rule, bool), Vec<RoutingError>> {
    rule.service_port = port.port;
    if !(labels.contains_key("VHOST") || port.has_http_check || is_routed) {
        rule.mode = Mode::Tcp;
    }
    let (mut is_enabled, mut errors) = (true, Vec::new());
    for (name, (label, value)) in labels {
        match apply_label(&mut rule, &mut is_enabled, name, value.trim()) {
            Ok(true) => {}
            Ok(false) => errors.push(unknown_label(label)),
            Err(ValueError(reason, remedy)) => errors.push(RoutingError::of_label(label, reason, remedy)),
        }
    }
    let label = |name: &str| labels.get(name).map_or(name, |(label, _)| *label).to_owned();
    let mut report = |name: &str, was_set: bool, reason: &str, remedy: &str| {
        idle.extend(was_set.then(|| RoutingError::of_label(&label(name), reason, remedy).tolerated(Tolerance::Idle)));
    };
    // An invalid host name has its own error.
    if labels.get("VHOST").is_none_or(|(_, hosts)| hosts.trim().is_empty()) {
        report("PATH", !take(&mut rule.paths).is_empty(), NEEDS_HOST, "set HAPROXY_n_VHOST as well");
        report("REDIRECT_TO_HTTPS", take(&mut rule.redirects_to_https), NEEDS_HOST, "set HAPROXY_n_VHOST as well");
    }
    if rule.mode == Mode::Tcp {
        report("STICKY", take(&mut rule.is_sticky), NEEDS_HTTP, "set HAPROXY_n_MODE to http");
        report("USE_HSTS", take(&mut rule.has_hsts), NEEDS_HTTP, "set HAPROXY_n_MODE to http");
        let http_only = [
            ("VHOST", !rule.hosts.is_empty()),
            ("PATH", !rule.paths.is_empty()),
            ("BALANCE", rule.balance == "uri"),
            ("INSTANCE_PROTOCOL", rule.protocol != InstanceProtocol::Http),
            ("REDIRECT_TO_HTTPS", rule.redirects_to_https),
            ("AUTH", rule.auth.is_some()),
            ("HTTP_BACKEND_PROXYPASS_PATH", rule.strip.is_some()),
            ("HTTP_BACKEND_REVPROXY_PATH", rule.prepend.is_some()),
            ("HTTP_BACKEND_REDIR", rule.home.is_some()),
        ];
        for (name, _) in http_only.into_iter().filter(|(_, is_set)| *is_set) {
            errors.push(RoutingError::of_label(
                &label(name),
                "is for HTTP, and this port is served as plain TCP",
                "set HAPROXY_n_MODE to http",
            ));
        }
    }
    if rule.paths.is_empty() {
        rule.paths.insert("/".to_owned());
    }
    if errors.is_empty() { Ok((rule, is_enabled)) } else { Err(errors) }
}

/// Applies a label. `Ok(false)`: the label is unknown.
fn apply_label(rule: &mut Rule, is_enabled: &mut bool, name: &str, value: &str) -> Result<bool, ValueError> {
    match name {
        // Not needed: the longest path comes first, and drover checks the health.
        "BACKEND_WEIGHT" | "BACKEND_HEALTHCHECK_PORT_INDEX" => {}
        "GROUP" => rule.groups = groups(value),
        "ENABLED" => *is_enabled = boolean(value)?,
        "VHOST" => rule.hosts = list(value, host)?,
        "PATH" => rule.paths = list(value, path)?,
        "PORT" => rule.other_port = Some(port(value)?),
        "MODE" => {
            rule.mode = match value {
                "http" => Mode::Http,
                "tcp" => Mode::Tcp,
                _ => return Err(ValueError::new(format!("{value:?} is not a mode"), "use http or tcp")),
            }
        }
        "BALANCE" => {
            let known = ALGORITHMS.into_iter().find(|known| *known == value);
            rule.balance = known.ok_or_else(|| {
                ValueError::new(format!("{value:?} cannot be chosen"), format!("use one of {}", ALGORITHMS.join(", ")))
            })?;
        }
        "INSTANCE_PROTOCOL" => {
            rule.protocol = match value {
                "http" => InstanceProtocol::Http,
                "https" => InstanceProtocol::Https,
                "h2" => InstanceProtocol::H2,
                _ => return Err(ValueError::new(format!("{value:?} is not a protocol"), "use http, https or h2")),
            }
        }
        "TIMEOUT" => rule.timeout = Some(seconds(value)?),
        "STICKY" => rule.is_sticky = boolean(value)?,
        "REDIRECT_TO_HTTPS" => rule.redirects_to_https = boolean(value)?,
        "USE_HSTS" => rule.has_hsts = boolean(value)?,
        "AUTH" => rule.auth = Some(auth(value)?),
        "BACKEND_NETWORK_ALLOWED_ACL" => {
            rule.networks = list(value, |network| {
                self::network(network).map_err(|reason| ValueError::new(reason, "use addresses or networks such as 10.0.0.0/8"))
            })?;
            if rule.networks.is_empty() {
                return Err(ValueError::new("names no network", "name those that may connect, or leave the label out for all"));
            }
        }
        "HTTP_BACKEND_PROXYPASS_PATH" => rule.strip = Some(prefix(value)?),
        "HTTP_BACKEND_REVPROXY_PATH" => rule.prepend = Some(prefix(value)?),
        "HTTP_BACKEND_REDIR" => rule.home = Some(path(value)?),
        "SSL_CERT" => {
            let is_plain = value.starts_with('/') && value.bytes().all(is_of_path);
            if !is_plain {
                return Err(ValueError::new(
                    format!("{value:?} is not a plain absolute path"),
                    "name a file with key and certificates",
                ));
            }
            rule.certificate = Some(value.to_owned());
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
            rule.bind_options = Some(value.to_owned());
        }
        "BIND_ADDR" => {
            return Err(ValueError::new(
                "only the operator chooses the addresses on which edges listen",
                "leave it out, or see [edge] in docs/reference/configuration.md",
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
    value.split(',').map(str::trim).filter(|group| !group.is_empty()).map(str::to_owned).collect()
}
