//! Schedules the health and readiness checks of a node's tasks and decides which changes of health are reported to the
//! masters. The agent runs the probes.
//!
//! The agent calls [`ProbeSchedule::update`] after the ledger has changed, [`ProbeSchedule::take_due`] and
//! [`ProbeSchedule::take_changes`] at [`ProbeSchedule::next_at`], and [`ProbeSchedule::record`] exactly once for each
//! [`ProbeRequest`], whatever its result. It passes the changes to [`super::AgentState`] as [`super::Input::Health`].

use crate::model::ids::TaskId;
use crate::model::tasks::health::{
    AddressKind, BODY_BYTES_MAX, CAUSE_BYTES_MAX, CheckState, CheckStatus, Checks, Endpoint, Health, HealthCheck, PortRef,
    Probe, ProbeOutcome, ProbeReport, ProbeResult, Response, Verdict, cut,
};
use crate::model::tasks::task::{TaskSpec, TaskState, Workload};
use crate::model::time::{Millis, Now};
use crate::node::unit::{Ledger, LedgerTask};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of network probes that run at a time.
pub const PROBES_MAX: usize = 256;

/// Maximum number of command probes that run at a time. Each is a systemd unit.
pub const COMMANDS_MAX: usize = 8;

/// Minimum time between the starts of two commands.
const COMMAND_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// A probe whose timeout fires this much too late shows that the agent was paused, and does not count against the
/// instance.
const STALLED: Duration = Duration::from_secs(1);

/// A task whose health keeps changing is reported this many times in a row, then once per [`REPORT_INTERVAL`].
const REPORTS_BURST: u32 = 4;
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// How long a routed port may take to accept a connection.
const PORT_TIMEOUT: Millis = Millis::from_secs(1);

/// A probe to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeRequest {
    /// The task.
    pub task: TaskId,
    /// Number of the check, to be returned to [`ProbeSchedule::record`].
    pub check: usize,
    /// The request, connection or command.
    pub probe: Probe,
    /// Time after which the result is [`ProbeResult::TimedOut`].
    pub timeout: Millis,
    /// How many bytes of the response's body to read.
    pub body_bytes: usize,
}

/// The checks of a node's running tasks.
#[derive(Debug, Default)]
pub struct ProbeSchedule {
    tasks: BTreeMap<TaskId, CheckedTask>,
    network: Queue,
    commands: Queue,
    next_command_at: Duration,
    /// When the health of tasks is to be reported.
    reports: BTreeSet<(Duration, TaskId)>,
    /// When the settling times of tasks end.
    settling: BTreeSet<(Duration, TaskId)>,
}

/// When a check of a task is due.
type DueProbe = (Duration, TaskId, usize);

/// Network probes or command probes.
#[derive(Debug, Default)]
struct Queue {
    due: BTreeSet<DueProbe>,
    /// Running probes, with the id of their app or framework, and their start time.
    running: BTreeMap<(TaskId, usize), (Arc<str>, Duration)>,
    /// The apps and frameworks that have running probes.
    shares: BTreeMap<Arc<str>, Share>,
}

/// The running and delayed probes of one app or framework.
#[derive(Debug, Default)]
struct Share {
    running: usize,
    /// Probes that are due once one of the app's running probes has finished.
    delayed: BTreeSet<DueProbe>,
}

#[derive(Debug)]
struct CheckedTask {
    /// The id of its app or framework.
    app: Arc<str>,
    checks: Checks,
    status_check: Option<Box<HealthCheck>>,
    /// The last result of `status_check`.
    status: Option<CheckStatus>,
    /// The routed ports that were closed when this agent first saw the task.
    ports: Vec<u16>,
    /// The end of its settling time, until that is reported.
    settles_at: Option<Duration>,
    /// State of the health checks in their order, then of the readiness check, then of the `ports`, then of the status check.
    states: Vec<CheckState>,
    /// The checks whose running probe was started for an earlier invocation. Its result does not count, but the next probe waits for it:
    /// the unit of a command has the same name each time.
    outdated: BTreeSet<usize>,
    response: Option<Box<Response>>,
    reported: Health,
    /// Rate limit (GCRA): each report moves this [`REPORT_INTERVAL`] ahead. It may be `REPORTS_BURST - 1` intervals ahead of now.
    reports_until: Duration,
    /// Whether it is in [`ProbeSchedule::reports`].
    has_pending_report: bool,
}

impl ProbeSchedule {
    /// Adds running tasks that have checks and removes all others.
    pub fn update(&mut self, ledger: &Ledger, now: Now) {
        let is_unchecked = |id: &TaskId, _: &mut CheckedTask| !ledger.tasks.get(id).is_some_and(is_checked);
        let removed: Vec<(TaskId, CheckedTask)> = self.tasks.extract_if(.., is_unchecked).collect_vec();
        for (id, checked) in &removed {
            checked.settles_at.into_iter().for_each(|at| _ = self.settling.remove(&(at, id.clone())));
            // Remove it from the queue now, because its next check may be a day away.
            for (check, state) in checked.states.iter().enumerate() {
                let due = state.next_at().map(|at| (at, id.clone(), check));
                due.into_iter().for_each(|due| self.queue(checked.is_command(check)).remove(&checked.app, &due));
            }
        }
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| is_checked(task)) {
            if !self.tasks.contains_key(id) {
                self.add(id, task, now);
            }
        }
    }

    fn add(&mut self, id: &TaskId, task: &LedgerTask, now: Now) {
        // Runs of jobs have no checks.
        let app = match &task.spec.workload {
            Workload::App { app, .. } => app.as_str(),
            Workload::Framework { framework, .. } => framework.as_str(),
            Workload::Run { .. } => return,
        };
        let Some(status) = &task.status else { return };
        let running_for = now.time.since(status.at);
        let mut checked = CheckedTask::new(id, app.into(), &task.spec, &status.health, running_for, now);
        for check in 0..checked.states.len() {
            if self.queue(checked.is_command(check)).running.contains_key(&(id.clone(), check)) {
                checked.outdated.insert(check);
            } else {
                self.schedule(id, check, &checked);
            }
        }
        self.settling.extend(checked.settles_at.map(|at| (at, id.clone())));
        self.tasks.insert(id.clone(), checked);
    }

    fn schedule(&mut self, id: &TaskId, check: usize, checked: &CheckedTask) {
        if let Some(at) = checked.states[check].next_at() {
            self.queue(checked.is_command(check)).due.insert((at, id.clone(), check));
        }
    }

    fn queue(&mut self, is_command: bool) -> &mut Queue {
        if is_command { &mut self.commands } else { &mut self.network }
    }

    /// When to call [`ProbeSchedule::take_due`] and [`ProbeSchedule::take_changes`].
    pub fn next_at(&self) -> Option<Duration> {
        let network = self.network.next_at(PROBES_MAX);
        let command = self.commands.next_at(COMMANDS_MAX).map(|at| at.max(self.next_command_at));
        let [report, settled] = [&self.reports, &self.settling].map(|times| times.first().map(|(at, _)| *at));
        [network, command, report, settled].into_iter().flatten().min()
    }

    /// Returns the probes to start now. Each counts as running until [`ProbeSchedule::record`].
    pub fn take_due(&mut self, now: Now) -> Vec<ProbeRequest> {
        let mut due = Vec::new();
        while let Some((task, check)) = self.network.take(PROBES_MAX, now.monotonic, &self.tasks) {
            due.extend(self.tasks.get(&task).and_then(|checked| checked.request(&task, check)));
        }
        while self.next_command_at <= now.monotonic
            && let Some((task, check)) = self.commands.take(COMMANDS_MAX, now.monotonic, &self.tasks)
        {
            self.next_command_at = now.monotonic + COMMAND_INTERVAL_MIN;
            due.extend(self.tasks.get(&task).and_then(|checked| checked.request(&task, check)));
        }
        due
    }

    /// Records the result of a probe.
    pub fn record(&mut self, task: &TaskId, check: usize, report: impl Into<ProbeReport>, now: Now) {
        let key = (task.clone(), check);
        let Some(started_at) = self.network.finish(&key).or_else(|| self.commands.finish(&key)) else { return };
        let Some(mut checked) = self.tasks.remove(task) else { return };
        if !checked.outdated.remove(&check) {
            checked.record(check, report.into(), now.monotonic.saturating_sub(started_at), now);
        }
        self.schedule(task, check, &checked);
        if !checked.has_pending_report && !checked.health().has_same_results(&checked.reported) {
            checked.has_pending_report = true;
            let at = checked.reports_until.saturating_sub(REPORT_INTERVAL * (REPORTS_BURST - 1));
            self.reports.insert((at.max(now.monotonic), task.clone()));
        }
        self.tasks.insert(task.clone(), checked);
    }

    /// Returns the tasks whose health has changed in a way that the masters need to know.
    pub fn take_changes(&mut self, now: Now) -> Vec<(TaskId, Health)> {
        let mut reports = Vec::new();
        while self.settling.first().is_some_and(|(at, _)| *at <= now.monotonic)
            && let Some((_, id)) = self.settling.pop_first()
            && let Some(checked) = self.tasks.get_mut(&id)
        {
            checked.settles_at = None;
            checked.reported = checked.health();
            reports.push((id, checked.reported.clone()));
        }
        while self.reports.first().is_some_and(|(at, _)| *at <= now.monotonic)
            && let Some((_, id)) = self.reports.pop_first()
        {
            let Some(checked) = self.tasks.get_mut(&id).filter(|checked| checked.has_pending_report) else { continue };
            checked.has_pending_report = false;
            let health = checked.health();
            // The health may have changed back in the meantime.
            if !health.has_same_results(&checked.reported) {
                // Each port opens once, and requests wait for that.
                if health.closed_ports == checked.reported.closed_ports {
                    checked.reports_until = checked.reports_until.max(now.monotonic) + REPORT_INTERVAL;
                }
                checked.reported = health.clone();
                reports.push((id, health));
            }
        }
        reports
    }
}

/// Whether a task is running and has checks.
fn is_checked(task: &LedgerTask) -> bool {
    let is_running = || task.status.as_ref().is_some_and(|status| status.state == TaskState::Running);
    task.spec.is_probed() && is_running() && task.kill_reason().is_none()
}

impl Queue {
    fn next_at(&self, max: usize) -> Option<Duration> {
        self.due.first().map(|(at, ..)| *at).filter(|_| self.running.len() < max)
    }

    /// Returns the next probe. An app gets another one only while more are free than it uses. An app whose instances
    /// never reply thus takes at most half of them, and the next such app half of the rest.
    fn take(&mut self, max: usize, now: Duration, tasks: &BTreeMap<TaskId, CheckedTask>) -> Option<(TaskId, usize)> {
        while self.next_at(max).is_some_and(|at| at <= now) {
            let due = self.due.pop_first()?;
            let Some(app) = tasks.get(&due.1).map(|checked| &checked.app) else { continue };
            let share = self.shares.entry(app.clone()).or_default();
            if share.running >= max - self.running.len() {
                share.delayed.insert(due);
                continue;
            }
            share.running += 1;
            let (_, task, check) = due;
            self.running.insert((task.clone(), check), (app.clone(), now));
            return Some((task, check));
        }
        None
    }

    /// Records the end of a probe. Returns its start time, or `None` if it was not running.
    fn finish(&mut self, key: &(TaskId, usize)) -> Option<Duration> {
        let (app, started_at) = self.running.remove(key)?;
        let share = self.shares.get_mut(&app)?;
        share.running -= 1;
        self.due.extend(share.delayed.pop_first());
        if share.running == 0 {
            // No running probe is left that could release these when it finishes.
            self.due.extend(std::mem::take(&mut share.delayed));
            self.shares.remove(&app);
        }
        Some(started_at)
    }

    /// Removes a scheduled probe.
    fn remove(&mut self, app: &Arc<str>, due: &DueProbe) {
        if !self.due.remove(due)
            && let Some(share) = self.shares.get_mut(app)
        {
            share.delayed.remove(due);
        }
    }
}

impl CheckedTask {
    fn new(id: &TaskId, app: Arc<str>, spec: &TaskSpec, last: &Health, running_for: Millis, now: Now) -> Self {
        let (checks, status_check) = (&spec.checks, &spec.options.status_check);
        let seed = |check: usize| id.as_str().bytes().fold(check as u64 + 1, |seed, byte| mix(seed ^ u64::from(byte)));
        let health = checks.health.iter().enumerate();
        let health =
            health.map(|(n, check)| CheckState::for_health_check(check, running_for, last.checks.get(n), seed(n), now));
        let readiness = checks.readiness.iter();
        let readiness = readiness.map(|check| {
            CheckState::for_readiness_check(check, running_for, last.readiness.as_deref(), seed(checks.health.len()), now)
        });
        let status = status_check.iter().map(|check| CheckState::for_health_check(check, running_for, None, seed(0), now));
        let ports = last.closed_ports.iter().map(|port| CheckState::for_port(running_for, seed(usize::from(*port)), now));
        let settling = spec.options.settling.filter(|_| last.is_settling);
        let mut checked = Self {
            app,
            settles_at: settling.map(|time| now.monotonic + time.to_duration().saturating_sub(running_for.to_duration())),
            ports: last.closed_ports.clone(),
            states: health.chain(readiness).chain(ports).chain(status).collect(),
            outdated: BTreeSet::new(),
            status_check: status_check.clone(),
            status: last.status_check,
            checks: Checks::clone(checks),
            response: last.response.clone(),
            reported: Health::default(),
            reports_until: now.monotonic,
            has_pending_report: false,
        };
        checked.reported = checked.health();
        checked
    }

    /// The status check, if it has this number.
    fn status_check(&self, check: usize) -> Option<&HealthCheck> {
        self.status_check.as_deref().filter(|_| check + 1 == self.states.len())
    }

    /// The port, if this is the number of its check.
    fn port(&self, check: usize) -> Option<u16> {
        let before = self.checks.health.len() + usize::from(self.checks.readiness.is_some());
        self.ports.get(check.checked_sub(before)?).copied()
    }

    fn is_command(&self, check: usize) -> bool {
        self.checks.health.get(check).or(self.status_check(check)).is_some_and(|check| matches!(check.probe, Probe::Command(_)))
    }

    fn request(&self, task: &TaskId, check: usize) -> Option<ProbeRequest> {
        if let Some(port) = self.port(check) {
            let probe = Probe::Tcp(Endpoint { port: PortRef::Number(port), address: AddressKind::Node });
            return Some(ProbeRequest { task: task.clone(), check, probe, timeout: PORT_TIMEOUT, body_bytes: 0 });
        }
        let (probe, timeout, body_bytes) =
            match (self.checks.health.get(check).or(self.status_check(check)), &self.checks.readiness) {
                (Some(check), _) => (check.probe.clone(), check.timeout, 0),
                (None, Some(check)) => {
                    let probe = Probe::Http { request: check.request.clone(), ignores_1xx: false };
                    (probe, check.timeout, if check.preserves_response { BODY_BYTES_MAX } else { 0 })
                }
                (None, None) => return None,
            };
        Some(ProbeRequest { task: task.clone(), check, probe, timeout, body_bytes })
    }

    fn record(&mut self, check: usize, report: ProbeReport, took: Duration, now: Now) {
        let status = self.status_check(check).map(|check| CheckStatus::of(&check.probe, &report.result));
        let is_port = self.port(check).is_some();
        let Some(state) = self.states.get_mut(check) else { return };
        if is_port {
            let is_open = report.result == ProbeResult::Connected;
            return state.record(if is_open { ProbeOutcome::Passed } else { ProbeOutcome::Ignored }, now);
        }
        if status.is_some() {
            if report.result != ProbeResult::NotRun {
                self.status = status;
            }
            return state.record(ProbeOutcome::Ignored, now);
        }
        let (timeout, request, evaluated) = match (self.checks.health.get(check), &self.checks.readiness) {
            (Some(check), _) => {
                let request = if let Probe::Http { request, .. } = &check.probe { Some(request) } else { None };
                (check.timeout, request, check.evaluate(&report.result))
            }
            (None, Some(check)) => (check.timeout, Some(&check.request), check.evaluate(&report.result)),
            (None, None) => return,
        };
        let is_stalled = report.result == ProbeResult::TimedOut && took > timeout.to_duration() + STALLED;
        let outcome = match evaluated {
            _ if is_stalled => ProbeOutcome::Ignored,
            ProbeOutcome::Failed(why) => ProbeOutcome::Failed(report.cause(request, &why)),
            other => other,
        };
        state.record(outcome, now);
        let preserves = self.checks.readiness.as_ref().is_some_and(|check| check.preserves_response);
        if let ProbeResult::Response(response) = report.result
            && preserves
            && check == self.checks.health.len()
        {
            let content_type = response.content_type.map(|kind| cut(&kind, CAUSE_BYTES_MAX).to_owned());
            let body = cut(&response.body, BODY_BYTES_MAX).to_owned();
            self.response = Some(Box::new(Response { content_type, body, ..response }));
        }
    }

    fn health(&self) -> Health {
        let (health, readiness) = self.states.split_at(self.checks.health.len());
        let closed = self.states.iter().enumerate().filter(|(_, state)| state.result().verdict != Verdict::Healthy);
        Health {
            closed_ports: closed.filter_map(|(check, _)| self.port(check)).collect(),
            is_settling: self.settles_at.is_some(),
            checks: health.iter().map(|state| state.result().clone()).collect(),
            readiness: readiness
                .first()
                .filter(|_| self.checks.readiness.is_some())
                .map(|state| Box::new(state.result().clone())),
            response: self.response.clone(),
            status_check: self.status,
            // Set from the unit's state, not by a probe.
            ..Health::default()
        }
    }
}

/// Spreads neighbouring numbers over the whole range (the last step of SplitMix64).
fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests;
