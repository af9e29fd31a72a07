//! Health and readiness checks: their definitions and results.

use super::error::ValidationErrors;
use super::fields::keyword;
use super::{Decimal, Time};
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, duration, list, object, text, whole, words};
use drover_core::model::apps::app::{App, PortDefinition};
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::health::{
    AddressKind, CheckResult, Endpoint, HealthCheck, HttpRequest, PortRef, Probe, ReadinessCheck, Response, Verdict,
};
use drover_core::model::tasks::kernel_limits;
use drover_core::model::tasks::task;
use drover_core::model::time::Millis;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;

/// Most health checks of one app.
const CHECKS_MAX: usize = 10;

/// Longest interval and timeout of a check, in seconds: one day.
const SECONDS_MAX: f64 = 86_400.0;

/// Longest path of a request, in bytes: the limit of common servers.
const PATH_BYTES_MAX: usize = 4096;

/// The values of `protocol` in health checks, and whether Marathon runs the check itself (otherwise Mesos does).
const PROTOCOLS: [(&str, Kind, bool); 7] = [
    ("HTTP", Kind::Http, true),
    ("HTTPS", Kind::Https, true),
    ("TCP", Kind::Tcp, true),
    ("MESOS_HTTP", Kind::Http, false),
    ("MESOS_HTTPS", Kind::Https, false),
    ("MESOS_TCP", Kind::Tcp, false),
    ("COMMAND", Kind::Command, false),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Http,
    Https,
    Tcp,
    Command,
}

#[rustfmt::skip]
const HEALTH: &[Field<HealthCheck>] = &[
    ("protocol", || words(&PROTOCOLS.map(|(name, ..)| name).join(" ")), "How the instance is checked. The MESOS_ protocols connect to the loopback address. Default: HTTP.", Joint),
    ("path", text, "The path of the request. Status codes from 200 to 399 pass.", Joint),
    ("port", whole, "The number of the port to which the check connects, in place of portIndex.", Joint),
    ("portIndex", whole, "The port to which the check connects, as its position among the app's ports, counted from 0. Default: 0.", Joint),
    ("command", || object([("value", text(), "A command line. Exit status 0 passes.")]), "The command that the check runs, if its protocol is COMMAND.", Joint),
    ("ignoreHttp1xx", boolean, "Whether status codes from 100 to 199 are ignored.", Joint),
    ("ipProtocol", || words("IPv4 IPv6"), "The version of IP with which the check connects. Only for the MESOS_ protocols. Default: IPv4.", Joint),
    ("intervalSeconds", duration, "The time from the end of one check to the start of the next. Default: 1 min.", Joint),
    ("gracePeriodSeconds", duration, "How long failures are ignored after the start, until the first success. Default: 5 min.",
        Any(|at, check, errors| set(&mut check.grace, read_seconds(at, 0.0, errors)))),
    ("timeoutSeconds", duration, "A check that takes longer fails. Default: 20 s.",
        Any(|at, check, errors| set(&mut check.timeout, read_seconds(at, 0.1, errors)))),
    ("delaySeconds", duration, "The time from the start of an instance to its first check. Only for COMMAND and the MESOS_ protocols. Default: 0; in /v2, 15 s.",
        Any(|at, check, errors| set(&mut check.delay, read_seconds(at, 0.0, errors)))),
    ("maxConsecutiveFailures", whole, "How many failures in a row are tolerated. Default: 3.",
        Any(|at, check, errors| set(&mut check.max_failures, at.whole(errors, 0..=1_000_000)))),
];

#[rustfmt::skip]
const READINESS: &[Field<ReadinessCheck>] = &[
    ("protocol", || words("HTTP HTTPS"), "Default: HTTP.",
        Any(|at, check, errors| check.request.is_tls = is_https(at, errors))),
    ("name", text, "The name under which the API shows the results of this check.",
        Any(|at, check, errors| set(&mut check.name, read_name(at, errors)))),
    ("portName", text, "The name of the app's port to which the request goes. Default: http-api.",
        Any(|at, check, errors| set(&mut check.port_name, read_name(at, errors)))),
    ("intervalSeconds", duration, "The time between requests. Default: 30 s.",
        Any(|at, check, errors| set(&mut check.interval, read_seconds(at, 1.0, errors)))),
    ("timeoutSeconds", duration, "A request that takes longer fails. Default: 10 s.",
        Any(|at, check, errors| set(&mut check.timeout, read_seconds(at, 0.1, errors)))),
    ("httpStatusCodesForReady", || list(whole()), "The status codes that pass. Default: 200.",
        Any(|at, check, errors| check.ready_codes = read_codes(at, errors))),
    ("path", text, "The path of the request.",
        Any(|at, check, errors| check.request.path = Some(path_or_root(read_path(at, errors))))),
    ("preserveLastResponse", boolean, "Whether the API shows the last response.",
        Any(|at, check, errors| set(&mut check.preserves_response, at.boolean(errors)))),
];

pub(super) fn health_schema() -> Value {
    field::schema(HEALTH)
}

pub(super) fn readiness_schema() -> Value {
    field::schema(READINESS)
}

/// Reads `healthChecks`.
pub(super) fn health_checks(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<HealthCheck>> {
    let items = at.list(errors)?;
    if items.len() > CHECKS_MAX {
        at.error(errors, format!("must have at most {CHECKS_MAX} checks"));
    }
    let checks: Vec<HealthCheck> = items.iter().map(|item| health_check(item, errors)).collect();
    if checks.iter().filter(|check| !check.is_run_by_marathon()).count() > 1 {
        at.error(errors, "must have at most one check with the protocols MESOS_HTTP, MESOS_HTTPS, MESOS_TCP and COMMAND");
    }
    Some(checks)
}

/// Reads one check. If it has errors, a check with defaults is returned, so that the positions of the others stay correct.
fn health_check(at: &JsonField<'_>, errors: &mut ValidationErrors) -> HealthCheck {
    at.is_object(errors);
    let protocol = at.get("protocol").and_then(|protocol| {
        let text = keyword(&protocol, &PROTOCOLS.map(|(name, ..)| name), errors)?;
        let known = PROTOCOLS.into_iter().find(|(name, ..)| *name == text);
        if known.is_none() {
            let names = PROTOCOLS.map(|(name, ..)| name).join(", ");
            protocol.error(errors, format!("must be one of {names}; '{text}' is not"));
        }
        known
    });
    let (_, kind, is_run_by_marathon) = protocol.unwrap_or(PROTOCOLS[0]);
    let is_http = matches!(kind, Kind::Http | Kind::Https);
    let given = |member: &'static str| at.get(member).filter(|value| !value.is_blank());
    for value in ["path", "ignoreHttp1xx"].into_iter().filter(|_| !is_http).filter_map(given) {
        value.tolerate(errors, "is only allowed for HTTP checks");
    }
    for value in ["port", "portIndex"].into_iter().filter(|_| kind == Kind::Command).filter_map(given) {
        value.tolerate(errors, "is not allowed: a command has no port");
    }
    // The protocol was probably forgotten, and the instance would get another check than intended.
    if let Some(command) = given("command").filter(|_| kind != Kind::Command) {
        command.error(errors, "is only allowed with the protocol COMMAND");
    }
    let endpoint = Endpoint { port: read_port(at, errors), address: read_address(at, is_run_by_marathon, errors) };
    let probe = match kind {
        Kind::Http | Kind::Https => Probe::Http {
            request: HttpRequest {
                is_tls: kind == Kind::Https,
                path: at.get("path").and_then(|path| read_path(&path, errors)),
                endpoint,
            },
            ignores_1xx: at.get("ignoreHttp1xx").and_then(|value| value.boolean(errors)).unwrap_or(false),
        },
        Kind::Tcp => Probe::Tcp(endpoint),
        Kind::Command => Probe::Command(read_command(at, errors)),
    };
    let interval = at.get("intervalSeconds").and_then(|value| {
        // Mesos repeats such a check without a pause.
        if !is_run_by_marathon && value.as_number() == Some(0.0) {
            value.tolerate(errors, "is less than the shortest interval, which is 1 second");
            return Some(Millis::from_secs(1));
        }
        read_seconds(&value, 1.0, errors)
    });
    let mut check = HealthCheck { grace: Millis::from_secs(300), max_failures: 3, ..with_default_times(probe) };
    set(&mut check.interval, interval);
    field::read(HEALTH, at, &mut check, errors);
    check
}

/// A check with Marathon's default times, which tolerates no failure.
pub(super) fn with_default_times(probe: Probe) -> HealthCheck {
    let [interval, timeout, delay] = [60, 20, 15].map(Millis::from_secs);
    HealthCheck { probe, grace: Millis(0), interval, timeout, max_failures: 0, delay }
}

/// Reads `readinessChecks`, which may have at most one item.
pub(super) fn readiness_checks(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Option<ReadinessCheck>> {
    let items = at.list(errors)?;
    if items.len() > 1 {
        at.error(errors, "must have at most one check");
    }
    let checks: Vec<ReadinessCheck> = items.iter().filter_map(|item| readiness_check(item, errors)).collect_vec();
    Some(checks.into_iter().next())
}

fn readiness_check(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<ReadinessCheck> {
    if !at.is_object(errors) {
        return None;
    }
    let endpoint = Endpoint { port: PortRef::Index(0), address: AddressKind::Node };
    let mut check = ReadinessCheck {
        name: "readinessCheck".to_owned(),
        request: HttpRequest { is_tls: false, path: Some(path_or_root(None)), endpoint },
        port_name: "http-api".to_owned(),
        interval: Millis::from_secs(30),
        timeout: Millis::from_secs(10),
        ready_codes: [200].into(),
        preserves_response: false,
    };
    field::read(READINESS, at, &mut check, errors);
    if check.timeout >= check.interval {
        errors.push(&format!("{}/timeoutSeconds", at.path), "must be less than 'intervalSeconds'");
    }
    Some(check)
}

fn is_https(at: &JsonField<'_>, errors: &mut ValidationErrors) -> bool {
    let protocol = keyword(at, &["HTTP", "HTTPS"], errors).unwrap_or("HTTP");
    if !["HTTP", "HTTPS"].contains(&protocol) {
        at.error(errors, "must be HTTP or HTTPS");
    }
    protocol == "HTTPS"
}

fn read_name(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    let name = at.text(errors)?;
    if name.is_empty() {
        at.error(errors, "must not be empty");
    }
    Some(name.to_owned())
}

fn read_codes(at: &JsonField<'_>, errors: &mut ValidationErrors) -> BTreeSet<u16> {
    let items = at.list(errors).unwrap_or_default();
    if items.is_empty() {
        at.error(errors, "must have at least one status code");
    }
    items.iter().filter_map(|item| u16::try_from(item.whole(errors, 100..=999)?).ok()).collect()
}

/// The path is returned as it is requested, so a missing or empty one becomes `/`.
pub(super) fn path_or_root(path: Option<String>) -> String {
    path.filter(|path| !path.is_empty()).unwrap_or_else(|| "/".to_owned())
}

pub(super) fn read_seconds(at: &JsonField<'_>, least: f64, errors: &mut ValidationErrors) -> Option<Millis> {
    at.scaled(errors, 1000.0, least..=SECONDS_MAX).map(Millis)
}

pub(super) fn read_port(at: &JsonField<'_>, errors: &mut ValidationErrors) -> PortRef {
    let number = |value: JsonField<'_>, least: u32, errors: &mut ValidationErrors| {
        value.whole(errors, least..=u32::from(u16::MAX)).and_then(|number| u16::try_from(number).ok())
    };
    match (at.get("port"), at.get("portIndex")) {
        (Some(port), index) => {
            if index.is_some() {
                port.error(errors, "must not be combined with 'portIndex'");
            }
            PortRef::Number(number(port, 1, errors).unwrap_or(1))
        }
        (None, Some(index)) => PortRef::Index(number(index, 0, errors).unwrap_or(0)),
        (None, None) => PortRef::Index(0),
    }
}

fn read_address(at: &JsonField<'_>, is_run_by_marathon: bool, errors: &mut ValidationErrors) -> AddressKind {
    let is_v6 = at.get("ipProtocol").is_some_and(|protocol| match keyword(&protocol, &["IPv4", "IPv6"], errors) {
        Some("IPv6") if is_run_by_marathon => {
            protocol.error(errors, "must be IPv4, or the protocol MESOS_HTTP, MESOS_HTTPS or MESOS_TCP");
            false
        }
        Some("IPv6") => true,
        Some("IPv4") | None => false,
        Some(_) => {
            protocol.error(errors, "must be IPv4 or IPv6");
            false
        }
    });
    match (is_run_by_marathon, is_v6) {
        (true, _) => AddressKind::Node,
        (false, false) => AddressKind::Loopback,
        (false, true) => AddressKind::LoopbackV6,
    }
}

pub(super) fn read_path(path: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    let text = path.text(errors)?;
    if text.contains('#') {
        path.tolerate(errors, "has a fragment, which no request contains: remove it, or write '#' as %23");
    }
    let text = text.split('#').next().unwrap_or(text);
    // The path becomes part of the request line. The agent's HTTP client rejects these characters.
    if text.contains(|c: char| !c.is_ascii_graphic() || matches!(c, '"' | '<' | '>' | '`')) {
        path.error(errors, "must be percent-encoded, as in a request: spaces, quotes, '#', '<', '>' and non-ASCII characters");
    }
    if text.starts_with("http://") || text.starts_with("https://") {
        path.error(errors, "must be only the path, such as /health, without the host");
    }
    // Like Marathon, requests `/health` if the definition contains `health`.
    let text = if text.is_empty() || text.starts_with('/') { text.to_owned() } else { format!("/{text}") };
    if text.len() > PATH_BYTES_MAX {
        path.error(errors, format!("must have at most {PATH_BYTES_MAX} bytes"));
    }
    Some(text)
}

fn read_command(at: &JsonField<'_>, errors: &mut ValidationErrors) -> String {
    let value = at.get("command").and_then(|command| if command.is_object(errors) { command.get("value") } else { None });
    let Some(value) = value else {
        errors.push(&format!("{}/command/value", at.path), "must be the command line to run");
        return String::new();
    };
    read_line(&value, errors)
}

/// Reads the command line of a check.
pub(super) fn read_line(value: &JsonField<'_>, errors: &mut ValidationErrors) -> String {
    let text = value.text(errors).unwrap_or_default();
    if text.trim().is_empty() {
        value.error(errors, "must not be empty");
    }
    if text.contains('\0') {
        value.error(errors, "must not contain a zero byte");
    }
    if text.len() >= kernel_limits::STRING_BYTES_MAX {
        value.error(errors, format!("must have less than {} bytes: the limit of the kernel", kernel_limits::STRING_BYTES_MAX));
    }
    text.to_owned()
}

/// Resolves the ports of an app's checks, and reports those that do not exist. `path` is the path of the app.
pub(super) fn resolve_ports(app: &mut App, path: &str, errors: &mut ValidationErrors) {
    let ports = &app.ports;
    let mut check = |port: &PortDefinition, path: String| {
        if port.protocol == "udp" {
            errors.push(&path, format!("must be a TCP port; '{}' is a UDP port", port.name.as_deref().unwrap_or("it")));
        }
    };
    let mut missing = Vec::new();
    let health = app.checks.health.iter().enumerate().map(|(number, check)| (format!("{path}/healthChecks({number})"), check));
    let kind = |check: &HealthCheck| if matches!(check.probe, Probe::Tcp(_)) { "tcp" } else { "http" };
    let status = app.options.status_check.as_deref().map(|check| (format!("{path}/check/{}", kind(check)), check));
    for (parent, health) in health.chain(status) {
        let at = format!("{parent}/portIndex");
        let Some(endpoint) = health.endpoint() else { continue };
        if let Some((member, why)) = check_reachable(app, endpoint) {
            missing.push((format!("{parent}/{member}"), why.to_owned()));
        } else if let PortRef::Index(index) = endpoint.port {
            match ports.get(usize::from(index)) {
                Some(port) => check(port, at),
                None if ports.is_empty() => missing.push((at, "must be replaced by 'port': the app has no ports".to_owned())),
                None if ports.len() == 1 => missing.push((at, "must be 0: the app has one port".to_owned())),
                None => {
                    missing.push((at, format!("must be the index of one of the app's ports, from 0 to {}", ports.len() - 1)))
                }
            }
        }
    }
    if let Some(readiness) = &mut app.checks.readiness {
        let at = format!("{path}/readinessChecks(0)/portName");
        match ports.iter().position(|port| port.name.as_ref() == Some(&readiness.port_name)) {
            Some(index) => {
                check(&ports[index], at);
                readiness.request.endpoint.port = PortRef::Index(u16::try_from(index).unwrap_or(u16::MAX));
            }
            None => {
                let names: Vec<&str> = ports.iter().filter_map(|port| port.name.as_deref()).collect_vec();
                let known = if names.is_empty() { "none has a name".to_owned() } else { names.join(", ") };
                missing.push((
                    at,
                    format!("must be the name of one of the app's ports ({known}); '{}' is not", readiness.port_name),
                ));
            }
        }
    }
    missing.into_iter().for_each(|(path, why)| errors.push(&path, why));
}

/// The member of a check that keeps the node from reaching a container with a network of its own, and what to do.
fn check_reachable(app: &App, endpoint: Endpoint) -> Option<(&'static str, &'static str)> {
    match (app.network(), endpoint.address, endpoint.port) {
        (_, AddressKind::LoopbackV6, _) if app.options.network.is_some() => {
            Some(("ipProtocol", "must be IPv4: the cluster network has no IPv6"))
        }
        (Network::None, ..) => Some(("protocol", "must be COMMAND: the container has no network")),
        (Network::Bridge(_), AddressKind::LoopbackV6, _) => Some(("ipProtocol", "must be IPv4: the bridge has no IPv6")),
        (Network::Bridge(_), AddressKind::Loopback, PortRef::Number(_)) if app.checked_port(endpoint).is_none() => {
            Some(("port", "must be the 'containerPort' of a TCP port mapping: the check comes from the node"))
        }
        _ => None,
    }
}

/// A health check as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonHealthCheck"))]
#[serde(rename_all = "camelCase")]
pub(super) struct HealthCheckView<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<CheckCommand<'a>>,
    delay_seconds: Decimal,
    grace_period_seconds: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    ignore_http1xx: Option<bool>,
    interval_seconds: Decimal,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip_protocol: Option<&'static str>,
    max_consecutive_failures: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    port_index: Option<u16>,
    protocol: &'static str,
    timeout_seconds: Decimal,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonCheckCommand"))]
struct CheckCommand<'a> {
    value: &'a str,
}

impl<'a> HealthCheckView<'a> {
    pub(super) fn of(check: &'a HealthCheck) -> Self {
        let (path, ignore_http1xx, command) = match &check.probe {
            Probe::Http { request, ignores_1xx } => (request.path.as_deref(), Some(*ignores_1xx), None),
            Probe::Tcp(_) => (None, None, None),
            Probe::Command(value) => (None, None, Some(CheckCommand { value })),
        };
        let (port, port_index) = match check.endpoint().map(|endpoint| endpoint.port) {
            Some(PortRef::Number(number)) => (Some(number), None),
            Some(PortRef::Index(index)) => (None, Some(index)),
            None => (None, None),
        };
        Self {
            command,
            delay_seconds: Decimal::milli(check.delay.0),
            grace_period_seconds: Decimal::milli(check.grace.0),
            ignore_http1xx,
            interval_seconds: Decimal::milli(check.interval.0),
            ip_protocol: check.endpoint().and_then(|endpoint| match endpoint.address {
                AddressKind::Node => None,
                AddressKind::Loopback => Some("IPv4"),
                AddressKind::LoopbackV6 => Some("IPv6"),
            }),
            max_consecutive_failures: check.max_failures,
            path,
            port,
            port_index,
            protocol: protocol(check),
            timeout_seconds: Decimal::milli(check.timeout.0),
        }
    }
}

fn protocol(check: &HealthCheck) -> &'static str {
    let kind = match &check.probe {
        Probe::Http { request, .. } if request.is_tls => Kind::Https,
        Probe::Http { .. } => Kind::Http,
        Probe::Tcp(_) => Kind::Tcp,
        Probe::Command(_) => Kind::Command,
    };
    let matches = |(_, other, is_run_by_marathon): &&(&str, Kind, bool)| {
        (*other, *is_run_by_marathon) == (kind, check.is_run_by_marathon())
    };
    PROTOCOLS.iter().find(matches).map_or("COMMAND", |(name, ..)| name)
}

/// A readiness check as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonReadinessCheck"))]
#[serde(rename_all = "camelCase")]
pub(super) struct ReadinessCheckView<'a> {
    http_status_codes_for_ready: &'a BTreeSet<u16>,
    interval_seconds: Decimal,
    name: &'a str,
    path: &'a str,
    port_name: &'a str,
    preserve_last_response: bool,
    protocol: &'static str,
    timeout_seconds: Decimal,
}

impl<'a> ReadinessCheckView<'a> {
    pub(super) fn of(check: &'a ReadinessCheck) -> Self {
        Self {
            http_status_codes_for_ready: &check.ready_codes,
            interval_seconds: Decimal::milli(check.interval.0),
            name: &check.name,
            path: check.request.target(),
            port_name: &check.port_name,
            preserve_last_response: check.preserves_response,
            protocol: if check.request.is_tls { "HTTPS" } else { "HTTP" },
            timeout_seconds: Decimal::milli(check.timeout.0),
        }
    }
}

/// An item of `healthCheckResults` of a task.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonHealthCheckResult"))]
#[serde(rename_all = "camelCase")]
pub(super) struct HealthCheckResult<'a> {
    alive: bool,
    consecutive_failures: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_success: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_success: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_failure: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_failure_cause: Option<&'a str>,
    instance_id: String,
    #[cfg_attr(test, schemars(with = "String"))]
    task_id: &'a TaskId,
}

/// The results of all checks that have one. Marathon returns the time of each probe, drover the time of the last change.
pub(super) fn results(task: &task::Task) -> Vec<HealthCheckResult<'_>> {
    task.health.checks.iter().filter_map(|check| HealthCheckResult::of(task, check)).collect_vec()
}

impl<'a> HealthCheckResult<'a> {
    fn of(task: &'a task::Task, check: &'a CheckResult) -> Option<Self> {
        Some(Self {
            alive: check.alive()?,
            consecutive_failures: check.consecutive_failures,
            first_success: check.first_success.map(Time),
            last_success: check.last_success.map(Time),
            last_failure: check.last_failure.map(Time),
            last_failure_cause: check.last_failure_cause.as_deref(),
            instance_id: super::instance_id(task.id.as_str()),
            task_id: &task.id,
        })
    }
}

/// An item of `readinessCheckResults`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonReadinessCheckResult"))]
#[serde(rename_all = "camelCase")]
pub(super) struct ReadinessCheckResult<'a> {
    name: &'a str,
    #[cfg_attr(test, schemars(with = "String"))]
    task_id: &'a TaskId,
    ready: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::mirrors::CheckResponse>"))]
    last_response: Option<&'a Response>,
}

/// The readiness of all running instances that have a readiness check.
pub(super) fn readiness<'a>(state: &'a ClusterState, app: &AppId) -> Vec<ReadinessCheckResult<'a>> {
    let tasks = state.tasks_of_app(app).filter(|task| task.is_running());
    let result = |task: &'a task::Task| {
        Some(ReadinessCheckResult {
            name: &task.spec.checks.readiness.as_ref()?.name,
            task_id: &task.id,
            ready: task.is_ready(),
            last_response: task.health.response.as_deref(),
        })
    };
    tasks.filter_map(result).collect_vec()
}

/// Whether all known results of a running task are good; `None` if there is none.
pub(super) fn is_healthy(task: &task::Task) -> Option<bool> {
    let alive: Vec<bool> = task.health.checks.iter().filter_map(CheckResult::alive).collect_vec();
    (!alive.is_empty()).then(|| alive.iter().all(|alive| *alive))
}

/// The combined result of all checks, as Marathon defines it: `None` while one of them has no result.
pub(super) fn aggregate(checks: &[CheckResult]) -> Option<bool> {
    match checks.iter().map(|check| check.verdict).max() {
        None => None,
        Some(_) if checks.iter().any(|check| check.verdict == Verdict::Unknown) => None,
        Some(worst) => Some(worst == Verdict::Healthy),
    }
}
