//! Decides what to do about a node's units. Compares the whole ledger with all units each time. This file decides about one task.

mod all_tasks;
mod steps;

pub use all_tasks::reconcile;

use super::devices::{self, DeviceGrant, Holders, NoGrant};
use super::facts::NodeFacts;
use super::fetch::Fetch;
use super::lease::LeaseState;
use super::ledger::{Ledger, LedgerTask, Phase};
use super::missing_program::message_with_hint;
use super::name::unit_name;
use super::observed::{ActiveState, JournalResult, ObservedUnit};
use super::plan::{UnitPlan, UnitsPerSlice, plan, plan_with_devices};
use super::predecessors::Predecessors;
use super::status::{
    DerivedStatus, StartError, format_duration, reported_exit, status_of, status_of_leftover_processes, status_of_missing_unit,
    status_of_rejected_start,
};
use crate::model::ids::TaskId;
use crate::model::tasks::health::Health;
use crate::model::tasks::sandbox;
use crate::model::tasks::task::{Reason, Restarts, TaskState, TaskStatus};
use crate::model::time::Timestamp;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The input of a reconciliation.
#[derive(Debug)]
pub struct ReconcileInput<'a> {
    /// The ledger.
    pub ledger: &'a Ledger,
    /// Units by name, including those that were observed and no longer exist.
    pub units: &'a BTreeMap<String, ObservedUnit>,
    /// Units with an operation in progress. No other action is decided for them.
    pub in_progress: &'a BTreeSet<String>,
    /// Results of [`UnitAction::QueryJournal`].
    pub journal_results: &'a BTreeMap<TaskId, JournalResult>,
    /// Tasks that this process asked systemd to start and that may not have been executed. Either systemd's reply was
    /// lost with the D-Bus connection, or a daemon-reload came before the start: a condition in the unit makes systemd
    /// skip it then ([`plan_with_devices`]). They are started again once neither systemd nor the journal has their unit.
    pub unconfirmed_starts: &'a BTreeSet<TaskId>,
    /// Tasks whose start was rejected, by systemd or by the agent itself, and why.
    pub rejected_starts: &'a BTreeMap<TaskId, StartError>,
    /// Health of running tasks, as far as it has changed since the agent's start.
    pub health: &'a BTreeMap<TaskId, Health>,
    /// Tasks whose `STATUS=` text has changed and may be reported for that reason alone.
    pub changed_texts: &'a BTreeSet<TaskId>,
    /// Progress of fetching secrets and files, Nix store paths, an image or downloads, for tasks that are to start and name some.
    pub fetches: &'a BTreeMap<TaskId, Fetch>,
    /// How many tasks may be started now. The others are not recorded as starting, so that a crash leaves no doubt
    /// about them.
    pub starts_max: usize,
    /// Facts about the node.
    pub facts: &'a NodeFacts,
    /// Whether a full assignment has arrived since the agent's start: one that contains all assigned tasks, not only the
    /// changes. Before that, an unknown unit may belong to an assigned task.
    pub has_full_assignment: bool,
    /// How long the node has had no leader; zero if it has one.
    pub leaderless_for: Duration,
    /// The write leases of the tasks that have one. A step has that of its instance.
    pub leases: &'a BTreeMap<TaskId, LeaseState>,
    /// Whether this process has looked for a leader in vain for [`MASTERS_AWAY`](crate::model::apps::restarts::MASTERS_AWAY).
    pub are_masters_away: bool,
    /// The current time.
    pub now: Timestamp,
}

/// An action. It is safe to execute one twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnitAction {
    /// Record the start, then call systemd to create and start the unit.
    Start {
        /// The task.
        task: TaskId,
        /// Its unit.
        plan: Box<UnitPlan>,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Fetch the secrets and files, the store paths, the image or the downloads that the task names.
    Fetch {
        /// The task.
        task: TaskId,
    },
    /// Record that this start of the unit belongs to the task.
    Adopt {
        /// The task.
        task: TaskId,
        /// Invocation id of the start.
        invocation: String,
    },
    /// Stop a unit.
    Stop {
        /// The task, or `None` if the unit belongs to no known task.
        task: Option<TaskId>,
        /// The unit.
        unit: String,
        /// Reason for the log.
        reason: String,
    },
    /// Record a status and send it.
    Report {
        /// The status.
        status: Box<TaskStatus>,
    },
    /// Have systemd unload an exited unit.
    Unload {
        /// The unit.
        unit: String,
        /// Whether it failed: a failed unit is reset, any other is stopped.
        has_failed: bool,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Query the journal for the exit of a unit that systemd no longer has.
    QueryJournal {
        /// The task.
        task: TaskId,
        /// Its unit.
        unit: String,
        /// Invocation id of the start, if it is known.
        invocation: Option<String>,
        /// Reason for the log.
        reason: &'static str,
    },
    /// Remove the task from the ledger.
    RemoveTask {
        /// The task.
        task: TaskId,
    },
}

/// Limits of the starts in one reconciliation, updated with each start.
struct StartBudget {
    /// For [`plan_with_devices`], which puts at most [`SLICE_UNITS_MAX`](super::SLICE_UNITS_MAX) units in a slice.
    units_per_slice: UnitsPerSlice,
    /// The devices of the tasks that are started.
    devices: Holders,
    /// How many more tasks may be started.
    starts: usize,
}

/// A task that is ready to start.
struct StartCandidate<'a> {
    task_input: TaskInput<'a>,
    reason: &'static str,
}

/// The input of a reconciliation for one task.
#[derive(Clone, Copy)]
struct TaskInput<'a> {
    id: &'a TaskId,
    task: &'a LedgerTask,
    name: &'a str,
    unit: Option<&'a ObservedUnit>,
    has_operation: bool,
    input: &'a ReconcileInput<'a>,
    /// Only computed if a task is to be started.
    predecessors: &'a OnceCell<Predecessors<'a>>,
}

impl<'a> TaskInput<'a> {
    fn decide(&self, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        match &self.task.phase {
            Phase::NotStarted => self.handle_not_started(starts, actions),
            // The service manager was started again since. None of its earlier units exists.
            Phase::Starting { manager_run } | Phase::Started { manager_run, .. }
                if *manager_run != self.input.facts.manager_run =>
            {
                let message = "the node rebooted";
                let status =
                    self.reported_exit().unwrap_or_else(|| DerivedStatus::new(TaskState::Gone, Reason::Reboot, message));
                actions.extend(self.report(&status, None));
            }
            Phase::Starting { .. } => self.handle_unknown_start(starts, actions),
            Phase::Started { invocation, .. } => self.handle_started(invocation, starts, actions),
            Phase::Terminated { invocation } => self.handle_terminated(invocation.as_deref(), actions),
        }
    }

    fn handle_not_started(&self, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        if !self.task.is_assigned {
            // If it was started before the ledger was lost, its unit is now an orphan.
            actions.push(UnitAction::RemoveTask { task: self.id.clone() });
        } else if let Some(unit) = self.unit.filter(|unit| unit.is_loaded && self.is_own(unit)) {
            // The ledger does not have its start. The task may have a kill request: then its unit is stopped after this.
            if !self.has_operation {
                actions.extend(self.adopt(unit));
            }
        } else if let Some(failure) = self.reported_exit() {
            // One of its steps has failed.
            actions.extend(self.report(&failure, None));
        } else if let Some(why) = &self.task.kill {
            let message = format!("{why}; it had not been started");
            actions.extend(self.report(&DerivedStatus::new(TaskState::Killed, Reason::KillRequested, message), None));
        } else if let Some(ended) = self.ended_write_lease() {
            actions.extend(self.report(&DerivedStatus { state: TaskState::Lost, ..ended }, None));
        } else if !self.has_operation {
            match self.unit.filter(|unit| unit.is_loaded) {
                // The masters have a status that the ledger does not contain, so the ledger was lost. The task may have run,
                // and must not run twice. It is also reported as lost if that status was only about a fetch of store paths.
                None if self.task.acknowledged_seq > 0 && self.task.status.is_none() => {
                    let message = "it may have run before the node's ledger was lost, and systemd does not have its unit";
                    actions.extend(self.report(&DerivedStatus::new(TaskState::Lost, Reason::UnitMissing, message), None));
                }
                // After a reboot the node may have had no leader for long, and the next run may have started elsewhere. The
                // first full assignment shows whether the task is still assigned.
                None if self.task.spec.lease.is_some() && !self.input.has_full_assignment => {}
                // The instance has waited for its predecessors before its first step.
                None if self.task.is_step() || self.task.waits_for_steps() => self.start_with_paths(starts, actions),
                None if self.waits_for_volume() => {}
                None => match self
                    .predecessors
                    .get_or_init(|| Predecessors::of(self.input.ledger, self.input.units))
                    .before(self.task)
                {
                    Some(other) => {
                        let message = format!("waiting until {other} has stopped");
                        actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
                    }
                    None => self.start_with_paths(starts, actions),
                },
                Some(_) => actions.extend(self.report_name_conflict()),
            }
        }
    }

    /// Whether an earlier task still uses one of its volumes: the masters have expunged that task while the node was
    /// unreachable.
    fn waits_for_volume(&self) -> bool {
        let volumes = &self.task.spec.volumes;
        let is_running = |id: &TaskId, task: &LedgerTask| match task.phase {
            Phase::NotStarted => false,
            Phase::Starting { .. } | Phase::Started { .. } => true,
            Phase::Terminated { .. } => {
                self.input.units.get(&unit_name(id)).is_some_and(|unit| unit.is_loaded && !unit.has_exited())
            }
        };
        let uses_same = |task: &LedgerTask| volumes.iter().any(|mount| task.uses(&mount.volume));
        let mut others = self.input.ledger.tasks.iter().filter(|(id, _)| *id != self.id);
        !volumes.is_empty() && others.any(|(id, task)| uses_same(task) && is_running(id, task))
    }

    /// Starts the task once its secrets and files, its image or all store paths that it names, its downloads and its network are present.
    fn start_with_paths(&self, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        let image = self.task.spec.image.as_ref().map(|image| &image.source);
        match self.input.fetches.get(self.id) {
            None | Some(Fetch::Present) if let Some(what) = self.task.spec.prefetched() => {
                actions.extend(
                    self.report(&DerivedStatus::new(TaskState::Finished, Reason::Normal, format!("fetched {what}")), None),
                );
            }
            None | Some(Fetch::Present) => {
                starts.push(StartCandidate { task_input: *self, reason: "it is assigned to this node" })
            }
            // Downloads have the rights of the task, so the node must grant these first.
            Some(Fetch::Wanted)
                if !self.task.spec.options.downloads.is_empty()
                    && let Err(errors) = plan(self.id, &self.task.spec, self.input.facts, &UnitsPerSlice::new()) =>
            {
                actions.extend(self.report_invalid(&errors));
            }
            Some(Fetch::Wanted) => actions.push(UnitAction::Fetch { task: self.id.clone() }),
            Some(Fetch::Started) => {}
            Some(Fetch::SlowContents) => {
                let message = "waiting for its secrets and files from the leader";
                actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
            }
            Some(Fetch::NoContents { reason }) => {
                let message = format!("it cannot get its secrets and files: {reason}");
                actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, message), None));
            }
            Some(Fetch::SlowDownloads) => {
                let message = match &self.task.spec.options.downloads[..] {
                    [only] if let Ok(source) = only.source() => format!("downloading from {source}"),
                    all => format!("downloading {} files", all.len()),
                };
                actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
            }
            Some(Fetch::NoDownloads { reason }) => {
                let message = format!("it cannot get its downloads: {reason}");
                actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, message), None));
            }
            Some(Fetch::NoVolumes { reason }) => {
                actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, reason.clone()), None));
            }
            Some(Fetch::SlowNetwork) => {
                let message = "waiting for the cluster network of its node";
                actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
            }
            Some(Fetch::NoNetwork { reason }) => {
                let message = format!("it cannot be connected to the cluster network: {reason}");
                actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, message), None));
            }
            Some(Fetch::Slow { count }) => {
                let what = if *count == 1 { "path with its" } else { "paths with their" };
                let message = match image {
                    Some(image) if image.is_system => format!("fetching the system {}", image.reference),
                    Some(image) => format!("pulling the image {}", image.reference),
                    None => format!("fetching {count} store {what} dependencies"),
                };
                actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
            }
            Some(Fetch::Failed { reason }) => {
                let message = match image {
                    Some(image) if image.is_system => format!("its system {} cannot be used: {reason}", image.reference),
                    Some(image) => format!("its image {} cannot be pulled: {reason}", image.reference),
                    None => format!("its store paths cannot be fetched: {reason}"),
                };
                actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, message), None));
            }
        }
    }

    fn report_invalid(&self, errors: &[sandbox::PropertyError]) -> Option<UnitAction> {
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        self.report(&DerivedStatus::new(TaskState::Error, Reason::BadUnit, errors.join("; ")), None)
    }

    fn report_name_conflict(&self) -> Option<UnitAction> {
        let message = format!("the node has a unit {} that is not drover's", self.name);
        self.report(&DerivedStatus::new(TaskState::Error, Reason::BadUnit, message), None)
    }

    /// How the main process exited by itself, if that was reported while other processes of the task were still
    /// running.
    fn reported_exit(&self) -> Option<DerivedStatus> {
        self.task.status.as_ref().and_then(reported_exit)
    }

    /// Why the node itself must stop an assigned task: its lease has expired, so the masters may be starting the next
    /// run elsewhere.
    fn expired_lease(&self) -> Option<DerivedStatus> {
        self.ended_write_lease().or_else(|| self.expired_lease_of_run())
    }

    /// systemd stops such a task even without the agent. A step only follows its instance.
    fn ended_write_lease(&self) -> Option<DerivedStatus> {
        let lease =
            self.task.spec.options.write_lease.filter(|_| self.input.leases.get(self.id) == Some(&LeaseState::Ended))?;
        let term = format_duration(lease.term);
        let message = format!("no leader renewed its lease for {term}, so a standby may have replaced its volumes");
        Some(DerivedStatus::new(TaskState::Killing, Reason::AgentUnreachable, message))
    }

    fn expired_lease_of_run(&self) -> Option<DerivedStatus> {
        let leaderless_for = self.input.leaderless_for;
        let lease = self.task.spec.lease.filter(|lease| !leaderless_for.is_zero() && leaderless_for >= lease.to_duration())?;
        let message =
            format!("the node had no contact with a master for {}, and this job must not run twice", format_duration(lease));
        Some(DerivedStatus::new(TaskState::Killing, Reason::AgentUnreachable, message))
    }

    fn start(&self, reason: &'static str, budget: &mut StartBudget, actions: &mut Vec<UnitAction>) {
        if let Some(expired) = self.expired_lease() {
            return actions.extend(self.report(&DerivedStatus { state: TaskState::Lost, ..expired }, None));
        }
        let lease = self.input.leases.get(self.task.spec.assigned_task(self.id));
        if self.task.spec.options.write_lease.is_some() && lease != Some(&LeaseState::Held) {
            return;
        }
        let restart = self.next_restart().map(Box::new);
        let has_run = restart.is_some() || self.task.restarts().is_some();
        let spec = if has_run { self.task.spec_for_restart() } else { self.task.spec.clone() };
        let grant = match self.grant_devices(budget) {
            Ok(grant) => grant,
            // The status with its exit must stay the last one.
            Err(NoGrant::Taken(_)) if restart.is_some() => return,
            // Its status shows that steps have started.
            Err(NoGrant::Taken(_)) if self.task.waits_for_steps() => return,
            Err(NoGrant::Taken(message)) => {
                return actions.extend(self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), None));
            }
            Err(NoGrant::Missing(message)) => {
                return actions.extend(self.report(&DerivedStatus::new(TaskState::Failed, Reason::Resources, message), None));
            }
        };
        match plan_with_devices(self.id, &spec, self.input.facts, &budget.units_per_slice, &grant) {
            Ok(plan) => {
                budget.devices.extend(grant.paths.into_iter().map(|path| (path, plan.name.clone())));
                budget.starts -= 1;
                *budget.units_per_slice.entry(plan.slice.clone()).or_default() += 1;
                actions.push(UnitAction::Start { task: self.id.clone(), plan: Box::new(plan), reason });
                if let Some(mut status) = self.next_status(&DerivedStatus::new(TaskState::Starting, Reason::Normal, ""), None) {
                    if let Some(restarts) = restart {
                        (status.message, status.invocation) = (restarts.to_string(), None);
                        status.restarts = Some(restarts);
                    }
                    actions.push(UnitAction::Report { status: Box::new(status) });
                }
            }
            Err(errors) => actions.extend(self.report_invalid(&errors)),
        }
    }

    fn grant_devices(&self, budget: &StartBudget) -> Result<DeviceGrant, NoGrant> {
        if !devices::wants_devices(&self.task.spec) {
            return Ok(DeviceGrant::default());
        }
        let ReconcileInput { ledger, units, journal_results, facts, .. } = self.input;
        // The journal is only queried about a unit that systemd does not have.
        let others = ledger.tasks.iter().filter(|(id, _)| *id != self.id && !journal_results.contains_key(*id));
        let mut holders = devices::holders(others, units, facts);
        holders.extend(budget.devices.clone());
        devices::grant(&self.task.spec, facts, &holders)
    }

    /// Handles a task whose start was recorded without a result. The call to systemd is in progress, was rejected or got
    /// no reply, or the agent stopped during it.
    fn handle_unknown_start(&self, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        match self.unit {
            Some(unit) if unit.is_loaded && self.is_own(unit) => {
                actions.extend(self.adopt(unit));
            }
            _ if self.reported_exit().is_some() => self.handle_missing_unit(None, starts, actions),
            Some(unit) if !unit.is_loaded && unit.invocation.is_some() && unit.has_exited() => {
                let derived = status_of(unit, &self.task.spec, self.task.kill_reason());
                if let Some(derived) = derived {
                    self.report_or_restart(&derived, Some(unit), starts, actions);
                }
            }
            _ if self.has_operation => {}
            _ if let Some(error) = self.input.rejected_starts.get(self.id) => {
                self.report_or_restart(&status_of_rejected_start(error), None, starts, actions);
            }
            Some(unit) if unit.is_loaded => actions.extend(self.report_name_conflict()),
            // This process made the call, so nothing was lost in a crash. Without any trace of the unit, the task was
            // not started.
            _ if self.input.unconfirmed_starts.contains(self.id)
                && self.input.journal_results.get(self.id) == Some(&JournalResult::Nothing) =>
            {
                match self.task.kill_reason() {
                    Some(why) => {
                        let derived = DerivedStatus::new(TaskState::Killed, Reason::KillRequested, why);
                        actions.extend(self.report(&derived, None));
                    }
                    None => {
                        let reason = "systemd did not execute it: its reply was lost, or a daemon-reload came before the start";
                        starts.push(StartCandidate { task_input: *self, reason });
                    }
                }
            }
            _ => self.handle_missing_unit(None, starts, actions),
        }
    }

    fn handle_started(&self, invocation: &str, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        // The last state of a unit that no longer exists is only used if it includes the exit.
        let current =
            self.unit.filter(|unit| unit.invocation.as_deref() == Some(invocation) && (unit.is_loaded || unit.has_exited()));
        let Some(unit) = current else {
            if !self.has_operation {
                self.handle_missing_unit(Some(invocation), starts, actions);
            }
            return;
        };
        let main_has_exited = unit.has_leftover_processes() || self.reported_exit().is_some();
        let derived = match self.expired_lease() {
            // A run whose main process has exited by itself is complete. Only its remaining processes must be stopped.
            Some(expired) if self.task.kill_reason().is_none() && !unit.has_exited() && !main_has_exited => Some(expired),
            _ => self.derive(unit),
        };
        let is_up = unit.is_loaded
            && match unit.active {
                ActiveState::Active | ActiveState::Reloading | ActiveState::Activating => true,
                // A program that notifies systemd can extend its stop timeout, so the agent kills it after a maximum time. If
                // the agent's process was replaced during the stop, the new one must stop the unit again to do that.
                ActiveState::Deactivating => sandbox::may_notify(&self.task.spec.properties),
                ActiveState::Inactive | ActiveState::Failed => false,
            };
        let is_terminal = derived.as_ref().is_some_and(|derived| derived.state.is_terminal());
        // What it has used is being read, or will be after this operation.
        if is_terminal && self.has_operation && unit.usage.is_none() && self.task.spec.workload.is_run() {
            return;
        }
        let exit_reason = || self.reported_exit().map(|_| "its main process has exited");
        if let Some(why) = self.task.kill_reason().or_else(exit_reason)
            && is_up
            && !is_terminal
            && !self.has_operation
        {
            actions.push(UnitAction::Stop { task: Some(self.id.clone()), unit: self.name.to_owned(), reason: why.to_owned() });
        }
        if let Some(derived) = derived {
            self.report_or_restart(&derived, Some(unit), starts, actions);
        }
    }

    /// Reports a status. But after a crash, an instance that [may be restarted](crate::model::apps::restarts) only gets its terminal status when a leader has
    /// acknowledged its exit.
    fn report_or_restart(
        &self,
        derived: &DerivedStatus,
        unit: Option<&ObservedUnit>,
        starts: &mut Vec<StartCandidate<'a>>,
        actions: &mut Vec<UnitAction>,
    ) {
        let loaded = self.unit.filter(|unit| unit.is_loaded);
        let may_finish = self.task.backoff.is_some_and(|backoff| backoff.is_success_final);
        let is_crash = (derived.state == TaskState::Failed || (derived.state == TaskState::Finished && !may_finish))
            && self.task.kill_reason().is_none()
            && self.task.status.as_ref().is_none_or(|last| last.reason != Reason::StoppedOnNode)
            // Otherwise an operator has started the unit again.
            && loaded.is_none_or(|unit| unit.has_exited() && self.is_own(unit));
        let Some(backoff) = self.task.backoff.filter(|_| is_crash) else { return actions.extend(self.report(derived, unit)) };
        let Some(restarts) = self.next_restart() else {
            let status = self.next_status(&DerivedStatus { state: TaskState::Killing, ..derived.clone() }, unit);
            let status = status.map(|status| Box::new(TaskStatus { is_provisional: true, ..status }));
            return actions.extend(status.map(|status| UnitAction::Report { status }));
        };
        if self.input.leaderless_for.is_zero() && self.task.unacknowledged().is_none() {
            actions.extend(self.report(derived, unit));
        } else if self.input.are_masters_away && restarts.is_due(backoff, self.input.now) && !self.has_operation {
            match loaded {
                Some(unit) => actions.push(UnitAction::Unload {
                    unit: self.name.to_owned(),
                    has_failed: unit.active == ActiveState::Failed,
                    reason: "it is started again",
                }),
                None => starts.push(StartCandidate { task_input: *self, reason: "it has exited, and the masters are away" }),
            }
        }
    }

    /// Its restarts with one more, if its exit is recorded and it may be restarted.
    fn next_restart(&self) -> Option<Restarts> {
        let exit = self.reported_exit()?;
        Some(Restarts::after(self.task.restarts(), self.task.backoff?, exit.at?, exit.state, &exit.message))
    }

    /// Derives the status of a started task from its unit. `None`: nothing has changed.
    fn derive(&self, unit: &ObservedUnit) -> Option<DerivedStatus> {
        if let Some(exit) = self.reported_exit() {
            return (!unit.is_loaded || unit.has_exited()).then_some(exit);
        }
        // Whether the main process exited without being stopped.
        let exited_by_itself =
            self.task.kill_reason().is_none() && (unit.active != ActiveState::Deactivating || unit.result != "success");
        match unit.has_leftover_processes() && exited_by_itself {
            true if unit.has_recent_leftover_processes(self.input.now) => None,
            true => Some(status_of_leftover_processes(unit, &self.task.spec)),
            false => status_of(unit, &self.task.spec, self.task.kill_reason()),
        }
    }

    fn handle_terminated(&self, invocation: Option<&str>, actions: &mut Vec<UnitAction>) {
        let own_unit = self.unit.filter(|unit| unit.is_loaded && self.is_own(unit));
        match own_unit {
            Some(_) if self.has_operation => {}
            Some(unit) => match unit.active {
                ActiveState::Failed => actions.push(UnitAction::Unload {
                    unit: self.name.to_owned(),
                    has_failed: true,
                    reason: "its exit is recorded",
                }),
                ActiveState::Active if unit.sub == "exited" => actions.push(UnitAction::Unload {
                    unit: self.name.to_owned(),
                    has_failed: false,
                    reason: "its exit is recorded",
                }),
                ActiveState::Active | ActiveState::Reloading | ActiveState::Activating => {
                    let reason = if unit.invocation.as_deref() == invocation {
                        "its task was reported as lost"
                    } else {
                        "it was started manually after its task had terminated"
                    };
                    let reason = reason.to_owned();
                    actions.push(UnitAction::Stop { task: Some(self.id.clone()), unit: self.name.to_owned(), reason });
                }
                ActiveState::Inactive | ActiveState::Deactivating => {}
            },
            None if !self.task.is_assigned && self.task.unacknowledged().is_none() && !self.has_operation => {
                actions.push(UnitAction::RemoveTask { task: self.id.clone() });
            }
            None => {}
        }
    }

    fn handle_missing_unit(
        &self,
        invocation: Option<&str>,
        starts: &mut Vec<StartCandidate<'a>>,
        actions: &mut Vec<UnitAction>,
    ) {
        if let Some(exit) = self.reported_exit() {
            return self.report_or_restart(&exit, None, starts, actions);
        }
        let is_unknown_restart = invocation.is_none() && self.task.restarts().is_some() && self.task.kill_reason().is_none();
        match self.input.journal_results.get(self.id) {
            // Without an invocation, the entries may be those of the start before. As a crash, it is restarted again.
            Some(_) if is_unknown_restart => {
                let failed = DerivedStatus::new(TaskState::Failed, Reason::Resources, "systemd did not execute its restart");
                self.report_or_restart(&failed, None, starts, actions);
            }
            Some(result) => {
                let derived = status_of_missing_unit(result, &self.task.spec, self.task.kill_reason(), invocation.is_some());
                self.report_or_restart(&derived, None, starts, actions);
            }
            None => actions.push(UnitAction::QueryJournal {
                task: self.id.clone(),
                unit: self.name.to_owned(),
                invocation: invocation.map(str::to_owned),
                reason: "systemd no longer has its unit",
            }),
        }
    }

    /// Whether drover started the unit for this task.
    fn is_own(&self, unit: &ObservedUnit) -> bool {
        unit.task.as_ref() == Some(self.id)
    }

    fn adopt(&self, unit: &ObservedUnit) -> Option<UnitAction> {
        // Without an invocation id systemd has not executed the start yet. A D-Bus signal will report it.
        let invocation = unit.invocation.clone()?;
        Some(UnitAction::Adopt { task: self.id.clone(), invocation })
    }

    fn report(&self, derived: &DerivedStatus, unit: Option<&ObservedUnit>) -> Option<UnitAction> {
        self.next_status(derived, unit).map(|status| UnitAction::Report { status: Box::new(status) })
    }

    /// Returns the task's next status, unless it equals the last one.
    fn next_status(&self, derived: &DerivedStatus, unit: Option<&ObservedUnit>) -> Option<TaskStatus> {
        let last = self.task.status.as_ref();
        // A kill because of an expired lease is reported to the masters as a lost task, not as a requested kill.
        let has_failed = matches!(derived.state, TaskState::Failed | TaskState::Killed | TaskState::Dropped);
        let derived = &match self.ended_write_lease().filter(|_| has_failed && self.task.kill_reason().is_none()) {
            // systemd has stopped it before the agent could.
            Some(ended) => DerivedStatus { state: TaskState::Lost, exit: derived.exit, at: derived.at, ..ended },
            None if self.task.is_killed_by_node() => derived.clone().by_node(),
            None => derived.clone(),
        };
        let invocation = match (&self.task.phase, unit) {
            (Phase::Started { invocation, .. }, _) => Some(invocation.clone()),
            (_, Some(unit)) => unit.invocation.clone(),
            (_, None) => None,
        };
        let mut health = match derived.state {
            TaskState::Running => self.input.health.get(self.id).cloned().unwrap_or_else(|| {
                let mut health = last.map(|last| last.health.clone()).unwrap_or_default();
                if last.is_none_or(|last| last.state != TaskState::Running) {
                    health.closed_ports.clone_from(&self.task.spec.options.routed_ports);
                    health.is_settling = self.task.spec.options.settling.is_some();
                }
                health
            }),
            _ => Health::default(),
        };
        if matches!(derived.state, TaskState::Starting | TaskState::Running) {
            health.status_text = unit.map(|unit| unit.status_text.as_str().into()).unwrap_or_default();
        }
        health.start_notes = last.map(|last| last.health.start_notes.clone()).unwrap_or_default();
        // Until its program is executed, the text of a container may become the error of its start.
        let was_executed = !matches!(derived.state, TaskState::Staging | TaskState::Starting) && derived.reason != Reason::Exec;
        if let Some(unit) = unit.filter(|_| was_executed && self.task.spec.has_notes_as_text()) {
            health.add_start_note(&unit.status_text);
        }
        health.is_stop_forced = derived.is_stop_forced;
        let spec = &self.task.spec;
        // Without checks, the unit may have been ready while no agent was running.
        let was_active =
            spec.checks.is_empty() && derived.state != TaskState::Running && unit.is_some_and(|unit| unit.was_active);
        health.was_ready =
            spec.instance_number().is_some() && (was_active || last.is_some_and(|last| last.shows_readiness(spec)));
        let has_progress =
            derived.state == TaskState::Staging || (derived.state == TaskState::Starting && self.task.spec.options.has_steps());
        let is_last = |last: &TaskStatus| {
            last.state == derived.state
                && last.reason == derived.reason
                && (!has_progress || last.message == derived.message)
                && (derived.state != TaskState::Running || last.health.has_same_results(&health))
                && !(self.input.changed_texts.contains(self.id) && last.health.status_text != health.status_text)
        };
        let is_new = !last.is_some_and(is_last);
        is_new.then(|| TaskStatus {
            task: self.id.clone(),
            seq: last.map_or(self.task.acknowledged_seq, |last| last.seq) + 1,
            state: derived.state,
            reason: derived.reason,
            message: match self.task.restarts() {
                Some(restarts) if derived.message.is_empty() => restarts.to_string(),
                _ => message_with_hint(derived, &self.task.spec, self.input.facts),
            },
            at: derived.at.unwrap_or(self.input.now),
            exit: derived.exit,
            invocation,
            usage: unit.filter(|_| derived.state.is_terminal()).and_then(|unit| unit.usage),
            health,
            update: None,
            restarts: last.and_then(|last| last.restarts.clone()),
            is_provisional: false,
        })
    }
}

#[cfg(test)]
mod tests;
