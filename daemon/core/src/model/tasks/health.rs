//! Health checks and readiness checks of an app's instances, and the meaning of their results.
//!
//! ```text
//! App::checks ──launch──▶ TaskSpec::checks ──▶ node::ProbeSchedule ──ProbeRequest──▶ agent::prober
//!                                                    │     ▲                              │
//!                                                    │     └───────── ProbeResult ────────┘
//! masters ◀── TaskStatus::health ◀── AgentState ◀── Health, when it has changed
//! ```
//!
//! One check of one task ([`CheckState`]):
//!
//! ```text
//!              passes                    fails
//!  UNKNOWN ─────────────▶ HEALTHY ─────────────────▶ FAILING ──fails more often than allowed──▶ FAILED
//!   │    └─fails after the grace period─────────────────▲ │                                       │
//!   └ fails within it: nothing      ▲─────────passes──────┴──────────────────passes───────────────┘
//! ```
//!
//! The agent runs the checks and derives the health. The masters replace instances that failed ([`crate::decide::scaling`]).

mod report;
mod state;

#[cfg(test)]
mod tests;

pub use report::{ProbeReport, replace_output};
pub use state::CheckState;

use crate::model::sparse::unset;
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Minimum time between two probes whose failures count, whatever the definition specifies.
pub const INTERVAL_MIN: Millis = Millis::from_secs(1);

/// Maximum length of the reason of a failure. Longer ones are cut.
pub const CAUSE_BYTES_MAX: usize = 256;

/// Most [notes](Health::start_notes) of a task.
pub const START_NOTES_MAX: usize = 4;

/// How much of a response is kept for a readiness check that preserves it. The prober does not read more.
pub const BODY_BYTES_MAX: usize = 1024;

/// Maximum number of routed ports of an instance that its agent checks.
pub const ROUTED_PORTS_MAX: usize = 32;

/// All checks of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// An instance is healthy while all of these pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub health: Vec<HealthCheck>,
    /// An instance is ready once this has passed for the first time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Box<ReadinessCheck>>,
}

unset!(Checks);

/// A health check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The request, connection or command.
    pub probe: Probe,
    /// Failures before the first success are ignored until the instance has been running for this long.
    pub grace: Millis,
    /// Time from the end of one probe to the start of the next.
    pub interval: Millis,
    /// A probe without a response fails after this time.
    pub timeout: Millis,
    /// `maxConsecutiveFailures` of the definition; see [`HealthCheck::failures_allowed`].
    pub max_failures: u32,
    /// `delaySeconds` of the definition; see [`HealthCheck::first_after`].
    pub delay: Millis,
}

/// A readiness check: an HTTP request that is repeated until the response has one of certain status codes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessCheck {
    /// Its name.
    pub name: String,
    /// The request.
    pub request: HttpRequest,
    /// Name of the port in the definition. The request contains its number.
    pub port_name: String,
    /// Time from the end of one probe to the start of the next.
    pub interval: Millis,
    /// A probe without a response fails after this time.
    pub timeout: Millis,
    /// Status codes that mean ready.
    pub ready_codes: BTreeSet<u16>,
    /// Whether the last response is kept for users.
    pub preserves_response: bool,
}

/// How an instance is checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Probe {
    /// An HTTP request.
    Http {
        /// The request.
        request: HttpRequest,
        /// Whether a status code from 100 to 199 is neither a success nor a failure.
        ignores_1xx: bool,
    },
    /// A TCP connection, which is closed once it is established.
    Tcp(Endpoint),
    /// A command for `/bin/sh -c` that runs with the task's user, sandbox, environment and slice.
    Command(String),
}

/// A GET request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpRequest {
    /// Whether to use TLS. The certificate is not verified, because it contains the app's public host name.
    pub is_tls: bool,
    /// Request target including the query, if one was given; see [`HttpRequest::target`].
    pub path: Option<String>,
    /// Address and port.
    pub endpoint: Endpoint,
}

/// Address and port at which an instance is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The port.
    pub port: PortRef,
    /// The address.
    pub address: AddressKind,
}

/// A port of an instance. Always a number in a [`crate::model::tasks::task::TaskSpec`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PortRef {
    /// The nth port of the app, from 0.
    Index(u16),
    /// A port number.
    Number(u16),
}

/// The address at which an instance is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AddressKind {
    /// The node's address, which edges also use (Marathon's `HTTP`, `HTTPS` and `TCP`).
    Node,
    /// 127.0.0.1 (`MESOS_HTTP`, `MESOS_HTTPS` and `MESOS_TCP`).
    Loopback,
    /// ::1 (the same with `ipProtocol` IPv6).
    LoopbackV6,
}

/// Result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeResult {
    /// An HTTP response was received.
    Response(Response),
    /// The TCP connection was established.
    Connected,
    /// The command exited with this status.
    Exited(i32),
    /// No response within [`crate::node::ProbeRequest::timeout`]. The prober itself may have been slow: see
    /// [`crate::node::ProbeSchedule::record`].
    TimedOut,
    /// Any other failure as text: refused, reset, killed by a signal, not HTTP.
    Failed(String),
    /// The agent could not run the probe. It is repeated.
    NotRun,
}

/// What the result of a probe means for its check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The instance passed.
    Passed,
    /// The result does not count.
    Ignored,
    /// The instance failed, for this reason.
    Failed(String),
}

/// An HTTP response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Response {
    /// Its status code.
    pub status: u16,
    /// Its `Content-Type`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// Start of the body, up to [`crate::node::ProbeRequest::body_bytes`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub body: String,
}

/// Health of a task according to one check, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The last probe passed.
    Healthy,
    /// No probe has counted yet.
    #[default]
    Unknown,
    /// The last probe failed.
    Failing,
    /// More probes in a row have failed than allowed. The instance is replaced.
    Failed,
}

/// The combined results of one check of one task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckResult {
    /// The resulting health.
    pub verdict: Verdict,
    /// Failures since the last success.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub consecutive_failures: u32,
    /// Time of the first success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_success: Option<Timestamp>,
    /// Time of the last success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Timestamp>,
    /// Time of the last failure, whether it counted or not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<Timestamp>,
    /// Reason of the last failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure_cause: Option<String>,
}

/// The health of a task. It is part of the task's status, which is replicated when [`Health::has_same_results`] returns `false`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Results of the health checks, in the order of [`Checks::health`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckResult>,
    /// Result of the readiness check: [`Verdict::Healthy`] means ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Box<CheckResult>>,
    /// The last response to the readiness check, if the check preserves it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<Box<Response>>,
    /// The last result of [Marathon's `check`](crate::model::tasks::task_options::TaskOptions::status_check). No decision depends on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_check: Option<CheckStatus>,
    /// The [routed ports](crate::model::tasks::task_options::TaskOptions::routed_ports) that have not accepted a connection yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed_ports: Vec<u16>,
    /// Whether its agent has not yet seen it run for its [settling time](crate::model::tasks::task_options::TaskOptions::settling).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_settling: bool,
    /// The program's `STATUS=` text (sd_notify(3)). A change of it alone is rarely replicated: see [`crate::node`].
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub status_text: Box<str>,
    /// For a task with volumes of its own: the `VOLUME`s of its image that nothing covers, with commas between them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unkept_paths: Option<Box<str>>,
    /// What the containers of the task have got differently from what their images or its definition ask for, such as another user. One
    /// text for each container, and at most [`START_NOTES_MAX`]. Every later status repeats them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub start_notes: Vec<String>,
    /// In a terminal status: whether processes were killed, because they had not exited in the time that a stop gives them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stop_forced: bool,
    /// For an instance with volumes of its own: whether it was ready before this status. The masters may have missed that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_ready: bool,
}

/// The result of a probe, without a verdict. `None`: it had no response or exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CheckStatus {
    /// The status code.
    Http(Option<u16>),
    /// Whether the connection was established.
    Tcp(bool),
    /// The exit status.
    Command(Option<i32>),
}

impl CheckStatus {
    pub(crate) fn of(probe: &Probe, result: &ProbeResult) -> Self {
        match (probe, result) {
            (Probe::Http { .. }, ProbeResult::Response(response)) => Self::Http(Some(response.status)),
            (Probe::Http { .. }, _) => Self::Http(None),
            (Probe::Tcp(_), result) => Self::Tcp(*result == ProbeResult::Connected),
            (Probe::Command(_), ProbeResult::Exited(status)) => Self::Command(Some(*status)),
            (Probe::Command(_), _) => Self::Command(None),
        }
    }
}

impl Checks {
    /// Whether there are no checks.
    pub fn is_empty(&self) -> bool {
        self.health.is_empty() && self.readiness.is_none()
    }

    /// Returns the checks of an instance with these `ports`, which are in the order of the app's ports. Each port
    /// becomes a number.
    pub fn of_instance(mut self, ports: &[u16]) -> Self {
        self.endpoints_mut().for_each(|endpoint| {
            if let PortRef::Index(index) = endpoint.port {
                // A definition with an invalid index is rejected when it is written.
                endpoint.port = PortRef::Number(ports.get(usize::from(index)).copied().unwrap_or_default());
            }
        });
        self
    }

    /// Where its checks over the network reach an instance.
    pub fn endpoints_mut(&mut self) -> impl Iterator<Item = &mut Endpoint> {
        let health = self.health.iter_mut().filter_map(|check| match &mut check.probe {
            Probe::Http { request, .. } => Some(&mut request.endpoint),
            Probe::Tcp(endpoint) => Some(endpoint),
            Probe::Command(_) => None,
        });
        health.chain(self.readiness.as_mut().map(|check| &mut check.request.endpoint))
    }
}

impl HealthCheck {
    /// Where the instance is checked; `None` for a command.
    pub fn endpoint(&self) -> Option<Endpoint> {
        match &self.probe {
            Probe::Http { request, .. } => Some(request.endpoint),
            Probe::Tcp(endpoint) => Some(*endpoint),
            Probe::Command(_) => None,
        }
    }

    /// Whether Marathon itself would run this check instead of Mesos, whose rules differ.
    pub fn is_run_by_marathon(&self) -> bool {
        self.endpoint().is_some_and(|endpoint| endpoint.address == AddressKind::Node)
    }

    /// Time from the start of the instance to the first probe. Marathon does not wait.
    pub fn first_after(&self) -> Millis {
        if self.is_run_by_marathon() { Millis(0) } else { self.delay }
    }

    /// How many probes may fail in a row before the instance is replaced; `None`: any number.
    ///
    /// For checks that Marathon runs itself, the instance is replaced after one failure more than
    /// `maxConsecutiveFailures`, and 0 means never. For checks that Mesos runs, it is replaced after that number of
    /// failures, and 0 means after the first.
    pub fn failures_allowed(&self) -> Option<u32> {
        match self.max_failures {
            0 if self.is_run_by_marathon() => None,
            max if self.is_run_by_marathon() => Some(max),
            max => Some(max.saturating_sub(1)),
        }
    }

    /// Evaluates a result.
    pub(crate) fn evaluate(&self, result: &ProbeResult) -> ProbeOutcome {
        match (result, &self.probe) {
            (ProbeResult::Response(response), Probe::Http { ignores_1xx, .. }) => match response.status {
                200..=399 => ProbeOutcome::Passed,
                100..=199 if *ignores_1xx => ProbeOutcome::Ignored,
                status => ProbeOutcome::Failed(format!("it answered with the status code {status}")),
            },
            (result, _) => evaluate_other(result),
        }
    }
}

impl ReadinessCheck {
    /// Like [`HealthCheck::evaluate`].
    pub(crate) fn evaluate(&self, result: &ProbeResult) -> ProbeOutcome {
        match result {
            ProbeResult::Response(response) if self.ready_codes.contains(&response.status) => ProbeOutcome::Passed,
            ProbeResult::Response(response) => {
                ProbeOutcome::Failed(format!("it answered with the status code {}", response.status))
            }
            other => evaluate_other(other),
        }
    }
}

fn evaluate_other(result: &ProbeResult) -> ProbeOutcome {
    match result {
        ProbeResult::Connected | ProbeResult::Exited(0) => ProbeOutcome::Passed,
        ProbeResult::Exited(status) => ProbeOutcome::Failed(format!("the command exited with status {status}")),
        ProbeResult::TimedOut => ProbeOutcome::Failed("it did not answer in time".to_owned()),
        ProbeResult::Failed(why) => ProbeOutcome::Failed(cut(why, CAUSE_BYTES_MAX).to_owned()),
        ProbeResult::NotRun => ProbeOutcome::Ignored,
        ProbeResult::Response(response) => {
            ProbeOutcome::Failed(format!("an HTTP response ({}) to something else", response.status))
        }
    }
}

/// Returns at most this many bytes of a text, cut at a character boundary.
pub fn cut(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

impl HttpRequest {
    /// The request target, `/` if no path was given.
    pub fn target(&self) -> &str {
        self.path.as_deref().filter(|path| !path.is_empty()).unwrap_or("/")
    }
}

impl AddressKind {
    /// The address to connect to, on a node whose own address is `node`.
    pub fn address(self, node: IpAddr) -> IpAddr {
        match self {
            Self::Node => node,
            Self::Loopback => Ipv4Addr::LOCALHOST.into(),
            Self::LoopbackV6 => Ipv6Addr::LOCALHOST.into(),
        }
    }
}

impl CheckResult {
    /// Whether the last probe that counted has passed. Marathon's `alive`.
    pub fn alive(&self) -> Option<bool> {
        match self.verdict {
            Verdict::Unknown => None,
            Verdict::Healthy => Some(true),
            Verdict::Failing | Verdict::Failed => Some(false),
        }
    }
}

impl Health {
    /// Whether there are no results.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a note, unless it has that one or enough others.
    pub(crate) fn add_start_note(&mut self, note: &str) {
        let note = cut(note, CAUSE_BYTES_MAX);
        if !note.is_empty() && self.start_notes.len() < START_NOTES_MAX && !self.start_notes.iter().any(|known| known == note) {
            self.start_notes.push(note.to_owned());
        }
    }

    /// The worst result of all health checks; [`Verdict::Healthy`] if there are none.
    pub fn verdict(&self) -> Verdict {
        self.checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::Healthy)
    }

    /// The worst health check that does not pass.
    pub fn failure(&self) -> Option<&CheckResult> {
        self.checks.iter().filter(|check| check.verdict != Verdict::Healthy).max_by_key(|check| check.verdict)
    }

    /// Whether every health check has passed at least once.
    pub fn has_passed(&self) -> bool {
        self.checks.iter().all(|check| check.first_success.is_some())
    }

    /// Whether the masters do not need to know the difference. Changes of times, counts and texts alone are not
    /// replicated.
    pub fn has_same_results(&self, other: &Self) -> bool {
        self.has_same_verdicts(other) && self.status_check == other.status_check
    }

    /// Whether the health checks, the readiness check, the checks of ports and the settling time have the same results.
    pub fn has_same_verdicts(&self, other: &Self) -> bool {
        // The first failure of a starting instance is also replicated, because it explains why the start takes long.
        let essence = |check: &CheckResult| (check.verdict, check.verdict == Verdict::Unknown && check.last_failure.is_some());
        self.checks.iter().map(essence).eq(other.checks.iter().map(essence))
            && self.readiness.as_deref().map(essence) == other.readiness.as_deref().map(essence)
            && self.closed_ports == other.closed_ports
            && self.is_settling == other.is_settling
    }
}
