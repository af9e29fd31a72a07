//! Runs the probes of health and readiness checks when [`ProbeSchedule`] says that they are due, and returns their
//! results to it. The schedule decides what a result means.
//!
//! ```text
//!  ledger ─▶ ProbeSchedule ─ProbeRequest─▶ `http` (and TCP) or `command`, with a timeout
//!                 │  ▲                          │
//!                 │  └───────ProbeResult────────┘
//!                 └─▶ Health, when it has changed ─▶ driver
//! ```

mod command;
mod http;
pub(crate) mod output;
mod standalone;

#[cfg(test)]
mod tests;

pub use standalone::check_tasks;
#[cfg(test)]
pub(crate) use standalone::{facts, ledger, spec};

use crate::clock::{now, sleep_until};
use crate::freezes::Freezes;
use crate::metrics;
use command::Command;
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::health::{Endpoint, Health, PortRef, Probe, ProbeReport, ProbeResult};
use drover_core::model::tasks::task::TaskSpec;
use drover_core::model::time::Now;
use drover_core::node::unit::{Ledger, LedgerTask, NodeFacts, ObservedUnit, unit_name};
use drover_core::node::{ProbeRequest, ProbeSchedule};
use drover_systemd::Systemd;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::HttpClient;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// Probes that are due and results that arrive within this time are handled together, because each wake-up of the
/// driver costs as much as a probe.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// The checks of this node's tasks.
pub(crate) struct Prober {
    schedule: ProbeSchedule,
    /// Changes that the driver has not read yet.
    changes: VecDeque<(TaskId, Health)>,
    checked_at: Instant,
    /// Results of finished probes. Their number is limited by the schedule's limit on running probes.
    results: (mpsc::UnboundedSender<FinishedProbe>, mpsc::UnboundedReceiver<FinishedProbe>),
    http: Arc<HttpClient>,
    /// Address of the tasks, unless a check uses the loopback address.
    address: watch::Receiver<IpAddr>,
    facts: Arc<NodeFacts>,
    /// The newest connection, if there is one.
    systemd: Option<Systemd>,
    /// The addresses of tasks on the cluster network. All their checks go there.
    own_addresses: HashMap<TaskId, IpAddr>,
    /// Running tasks that have a command check.
    command_contexts: HashMap<TaskId, CommandContext>,
    /// Transfers record their freezes here.
    pub(crate) freezes: Freezes,
}

/// Properties of the task that its command checks share.
struct CommandContext {
    spec: Arc<TaskSpec>,
    slice: String,
    /// The paths of its devices.
    devices: Vec<String>,
    /// With the permissions at the time when this agent first saw the task.
    facts: Arc<NodeFacts>,
}

/// Result of a probe.
struct FinishedProbe {
    task: TaskId,
    check: usize,
    started_at: Instant,
    report: ProbeReport,
}

/// A running probe. Sends its result when it is dropped, so that the schedule always gets one.
struct RunningProbe {
    finished: Option<FinishedProbe>,
    results: mpsc::UnboundedSender<FinishedProbe>,
}

impl Prober {
    pub(crate) fn new(facts: NodeFacts, address: watch::Receiver<IpAddr>) -> Self {
        Self {
            schedule: ProbeSchedule::default(),
            changes: VecDeque::new(),
            checked_at: Instant::now(),
            results: mpsc::unbounded_channel(),
            http: Arc::new(HttpClient::new()),
            address,
            facts: Arc::new(facts),
            systemd: None,
            own_addresses: HashMap::new(),
            command_contexts: HashMap::new(),
            freezes: Freezes::default(),
        }
    }

    /// Uses this connection for all further commands.
    pub(crate) fn use_connection(&mut self, systemd: Systemd) {
        self.systemd = Some(systemd);
    }

    /// Plans the commands of further tasks with these permissions.
    pub(crate) fn set_permissions(&mut self, permissions: Permissions) {
        Arc::make_mut(&mut self.facts).permissions = permissions;
    }

    /// Adds running tasks that have checks and removes all others. Called when the ledger or the units may have
    /// changed.
    pub(crate) fn update(&mut self, ledger: &Ledger, units: &BTreeMap<String, ObservedUnit>) {
        self.schedule.update(ledger, now());
        let checked = ledger.tasks.iter().filter(|(_, task)| task.spec.is_probed());
        self.own_addresses = checked.filter_map(|(id, task)| Some((id.clone(), task.spec.cluster_address()?.into()))).collect();
        self.command_contexts.retain(|id, _| ledger.tasks.get(id).is_some_and(|task| !task.is_terminal()));
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| has_command(task)) {
            if let Some(unit) = units.get(&unit_name(id)).filter(|unit| unit.is_loaded && !unit.slice.is_empty()) {
                let facts = self.command_contexts.get(id).map_or(&self.facts, |known| &known.facts).clone();
                // A restart chooses these again.
                let (slice, devices) = (unit.slice.clone(), unit.devices.clone());
                self.command_contexts.insert(id.clone(), CommandContext { spec: task.spec.clone(), slice, devices, facts });
            }
        }
    }

    /// Runs probes until a task's health has changed in a way that the masters need to know, and returns it.
    ///
    /// Cancel safe: no probe, result or change is lost.
    pub(crate) async fn next(&mut self) -> (TaskId, Health) {
        loop {
            if let Some(change) = self.changes.pop_front() {
                return change;
            }
            tokio::time::sleep_until(self.checked_at + BATCH_INTERVAL).await;
            self.checked_at = Instant::now();
            let moment = now();
            while let Ok(finished) = self.results.1.try_recv() {
                self.record(finished, moment);
            }
            let due = self.schedule.take_due(moment);
            let requests: FuturesUnordered<_> = due.into_iter().filter_map(|request| self.start(request)).collect();
            if !requests.is_empty() {
                // One Tokio task for all due probes, because each further task would wake another thread.
                tokio::spawn(requests.collect::<()>());
            }
            self.changes.extend(self.schedule.take_changes(moment));
            if self.changes.is_empty() {
                tokio::select! {
                    Some(finished) = self.results.1.recv() => self.record(finished, now()),
                    () = sleep_until(self.schedule.next_at()) => {}
                }
            }
        }
    }

    fn record(&mut self, FinishedProbe { task, check, started_at, mut report }: FinishedProbe, now: Now) {
        if matches!(report.result, ProbeResult::TimedOut | ProbeResult::Failed(_) | ProbeResult::Exited(1..))
            && self.freezes.has_since(&task, started_at)
        {
            report = ProbeResult::NotRun.into();
        }
        metrics::PROBES.inc([label(&report.result)]);
        self.schedule.record(&task, check, report, now);
    }

    /// Starts a command in the background. For a network probe it returns the future that runs it. Results of both
    /// arrive on the same channel.
    fn start(&self, request: ProbeRequest) -> Option<impl Future<Output = ()> + Send + use<>> {
        let deadline = Instant::now() + request.timeout.to_duration();
        let mut running = RunningProbe::new(&request, self.results.0.clone());
        let (endpoint, message) = match request.probe {
            Probe::Http { request: message, .. } => (message.endpoint, Some(message)),
            Probe::Tcp(endpoint) => (endpoint, None),
            Probe::Command(ref line) => {
                let (systemd, task) = (self.systemd.clone()?, self.command_contexts.get(&request.task)?);
                match Command::new(&request, line, &task.spec, &task.slice, &task.devices, &task.facts) {
                    Ok(command) => drop(tokio::spawn(async move { running.finish(command.run(systemd).await) })),
                    Err(reason) => running.finish(ProbeResult::Failed(reason).into()),
                }
                return None;
            }
        };
        let (http, address) = (self.http.clone(), self.socket_address(&request.task, endpoint));
        Some(async move {
            let result = match message {
                Some(message) => http.get(&message, address, request.body_bytes, deadline).await,
                None => match tokio::time::timeout_at(deadline, http::connect(address)).await {
                    Ok(Ok(_)) => ProbeResult::Connected,
                    Ok(Err(result)) => result,
                    Err(_) => ProbeResult::TimedOut,
                },
            };
            running.finish(ProbeReport { address: Some(address), ..result.into() });
        })
    }

    fn socket_address(&self, task: &TaskId, endpoint: Endpoint) -> SocketAddr {
        let port = match endpoint.port {
            PortRef::Number(port) => port,
            // Assigned tasks contain port numbers only. Nothing listens on port 0.
            PortRef::Index(_) => 0,
        };
        let own = self.own_addresses.get(task).copied();
        SocketAddr::new(own.unwrap_or_else(|| endpoint.address.address(*self.address.borrow())), port)
    }
}

impl RunningProbe {
    fn new(request: &ProbeRequest, results: mpsc::UnboundedSender<FinishedProbe>) -> Self {
        let finished = FinishedProbe {
            task: request.task.clone(),
            check: request.check,
            started_at: Instant::now(),
            report: ProbeResult::NotRun.into(),
        };
        Self { finished: Some(finished), results }
    }

    fn finish(&mut self, report: ProbeReport) {
        if let Some(finished) = &mut self.finished {
            finished.report = report;
        }
    }
}

impl Drop for RunningProbe {
    fn drop(&mut self) {
        if let Some(finished) = self.finished.take() {
            // The receiver is gone once the driver has stopped.
            let _ = self.results.send(finished);
        }
    }
}

fn has_command(task: &LedgerTask) -> bool {
    let mut checks = task.spec.checks.health.iter().chain(task.spec.options.status_check.as_deref());
    !task.is_terminal() && checks.any(|check| matches!(check.probe, Probe::Command(_)))
}

/// Label value for metrics.
fn label(result: &ProbeResult) -> &'static str {
    match result {
        ProbeResult::Response(_) | ProbeResult::Connected | ProbeResult::Exited(_) => "answered",
        ProbeResult::TimedOut => "timed-out",
        ProbeResult::Failed(_) => "failed",
        ProbeResult::NotRun => "not-made",
    }
}
