//! The state of a node's tasks, and the decisions about them.

use super::effect::{Effect, ExecutorEffect};
use super::executors::{Decision, Executors};
use super::fetches::{Fetches, Needs};
use super::input::{Completion, Ignored, Input, StartOutcome};
use super::leases::Leases;
use super::resizes::Resizes;
use super::status_texts::StatusTexts;
use super::units::Units;
use crate::model::apps::restarts::MASTERS_AWAY;
use crate::model::cluster::assignment::{Assignment, TaskAssignment};
use crate::model::cluster::permissions::Permissions;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::TaskId;
use crate::model::tasks::health::Health;
use crate::model::tasks::sandbox;
use crate::model::tasks::store_paths::StorePath;
use crate::model::tasks::task::{TaskState, TaskStatus};
use crate::model::time::{Millis, Now, Timestamp};
use crate::model::volumes::write_lease::Renewal;
use crate::node::unit::{
    JournalResult, LEFTOVER_PROCESSES_GRACE, Ledger, LedgerTask, ListedUnit, NodeFacts, ObservedUnit, ReconcileInput, Record,
    StartError, UnitAction, counting_slice, reconcile,
};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Maximum number of starts in progress. More would only add latency, because PID 1 handles them one by one.
pub const STARTS_MAX: usize = 8;

/// Ticks between two comparisons with systemd's list of units, because a D-Bus signal may be lost.
const RESYNC_TICKS: u64 = 15;

/// Ticks between two removals of old directories.
const GARBAGE_TICKS: u64 = 60;

/// How long a task's directory is kept for inspection after the task was removed from the ledger, and how many directories of
/// tasks and of volumes are removed at a time.
const DIRECTORY_KEPT: Millis = Millis::from_secs(24 * 3600);
const GARBAGE_TASKS_MAX: usize = 64;

/// How long statuses are collected before they are sent. A start causes two, and only a task's newest counts.
const STATUS_DELAY: Duration = Duration::from_millis(20);

/// Maximum number of statuses in one message.
const STATUSES_PER_MESSAGE: usize = 256;

/// Size of the data of executors after which a message has no further statuses. That of its last task may exceed this.
const DATA_BYTES_PER_MESSAGE: usize = 1 << 20;

/// Failed queries of the journal, a second apart, after which it is assumed to have no entry.
const JOURNAL_QUERIES_MAX: u64 = 10;

/// Minimum time between two reconciliations. Each examines every task, and a single start causes a dozen inputs.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Maximum number of passes of one reconciliation. Actions change the ledger, which may require further actions.
const PASSES_MAX: usize = 4;

/// How much longer than its grace period a task that can extend its stop timeout may take.
const STOP_EXTENSION_MAX: Duration = Duration::from_secs(5);

/// The state of a node's tasks.
#[derive(Debug)]
pub struct AgentState {
    /// The ledger, including the records in `unsynced_records`.
    ledger: Ledger,
    /// Records that are not on disk yet.
    unsynced_records: Vec<Record>,
    /// Effects that wait for these records.
    pending_effects: Vec<Effect>,
    facts: NodeFacts,
    /// The kernel's boot id.
    boot_id: String,
    units: Units,
    journal_results: BTreeMap<TaskId, JournalResult>,
    /// Number of failed queries of the journal per task, since its last start.
    failed_queries: BTreeMap<TaskId, u64>,
    /// See [`ReconcileInput::unconfirmed_starts`].
    unconfirmed_starts: BTreeSet<TaskId>,
    /// See [`ReconcileInput::rejected_starts`].
    rejected_starts: BTreeMap<TaskId, StartError>,
    /// Health of running tasks, as determined since the agent's start.
    health: BTreeMap<TaskId, Health>,
    /// Rate limits for the `STATUS=` texts of tasks.
    status_texts: StatusTexts,
    fetches: Fetches,
    resizes: Resizes,
    leases: Leases,
    executors: Executors,
    has_full_assignment: bool,
    has_leader: bool,
    /// When the leader was lost. A restart of the agent does not reset it, because the masters' timeouts continue too.
    leaderless_since: Option<Duration>,
    /// When this process last started to look for a leader.
    searching_since: Duration,
    /// Whether the units were reconciled at least once.
    has_reconciled: bool,
    /// Tasks whose newest status has not been sent to this leader.
    outbox: BTreeSet<TaskId>,
    /// Number of the last status that this leader was sent of each task in an executor.
    sent: BTreeMap<TaskId, u64>,
    /// When to send the outbox.
    send_at: Option<Duration>,
    reconciled_at: Duration,
    /// Time of the next reconciliation.
    reconcile_at: Option<Duration>,
    /// Starts in progress.
    starting: usize,
    is_collecting_garbage: bool,
    /// Whether the agent is shutting down. It starts no more tasks.
    is_shutting_down: bool,
    ticks: u64,
}

impl AgentState {
    /// Starts with the ledger's content. The first effect connects to systemd, which also supplies `facts.manager_run`.
    /// `last_contact` is the time of the previous agent's last contact with a leader in this boot, on the clock of
    /// `now.monotonic`.
    pub fn new(ledger: Ledger, facts: NodeFacts, boot_id: String, last_contact: Option<Duration>, now: Now) -> Self {
        Self {
            ledger,
            unsynced_records: Vec::new(),
            pending_effects: vec![Effect::Connect],
            facts,
            boot_id,
            units: Units::default(),
            journal_results: BTreeMap::new(),
            failed_queries: BTreeMap::new(),
            unconfirmed_starts: BTreeSet::new(),
            rejected_starts: BTreeMap::new(),
            health: BTreeMap::new(),
            status_texts: StatusTexts::default(),
            fetches: Fetches::default(),
            resizes: Resizes::default(),
            leases: Leases::default(),
            searching_since: now.monotonic,
            executors: Executors::default(),
            has_full_assignment: false,
            has_leader: false,
            leaderless_since: Some(last_contact.map_or(now.monotonic, |at| at.min(now.monotonic))),
            has_reconciled: false,
            outbox: BTreeSet::new(),
            sent: BTreeMap::new(),
            send_at: None,
            reconciled_at: now.monotonic,
            reconcile_at: None,
            starting: 0,
            is_collecting_garbage: false,
            is_shutting_down: false,
            ticks: 0,
        }
    }

    /// Continues the write leases that the previous agent of this boot has left, with their ends on the monotonic clock.
    #[must_use]
    pub fn with_leases(mut self, ends: BTreeMap<TaskId, Duration>) -> Self {
        self.leases.ends = ends;
        self
    }

    /// Replaces what tasks may use. Those that run are not affected.
    pub fn set_permissions(&mut self, permissions: Permissions) {
        self.facts.permissions = permissions;
    }

    /// Handles an event. [`AgentState::reconcile_if_due`] decides what to do about it.
    ///
    /// # Errors
    /// The input was ignored. The caller logs the reason.
    pub fn handle(&mut self, input: Input, now: Now) -> Result<(), Ignored> {
        if !matches!(input, Input::UnitsChanged { .. }) {
            self.reconcile_soon();
        }
        // The leader and the network respond within the interval, which a single start would wait for. A burst keeps to it.
        if self.starting == 0
            && matches!(
                input,
                Input::Completed(
                    Completion::ContentsFetched { .. } | Completion::VolumesPrepared { .. } | Completion::NetworkJoined { .. }
                )
            )
        {
            self.reconcile_at = Some(now.monotonic);
        }
        match input {
            Input::LeaderConnected => {
                self.has_leader = true;
                self.leaderless_since = None;
                self.leases.request_now();
                let tasks = self.ledger.tasks.iter();
                self.outbox =
                    tasks.filter(|(_, task)| task.status.is_some() && !task.is_step()).map(|(id, _)| id.clone()).collect();
                self.sent.clear();
                self.send_at = (!self.outbox.is_empty()).then_some(now.monotonic);
            }
            Input::LeaderLost { since } => {
                if std::mem::take(&mut self.has_leader) {
                    self.searching_since = now.monotonic;
                }
                self.leaderless_since.get_or_insert(since.min(now.monotonic));
                self.outbox.clear();
                self.send_at = None;
            }
            Input::Assigned(assignment) => return self.handle_assignment(assignment, now.time),
            Input::Acknowledged(statuses) => {
                let tasks = &self.ledger.tasks;
                let is_new = |(task, seq): &(TaskId, u64)| tasks.get(task).is_some_and(|task| task.acknowledged_seq < *seq);
                let newer = statuses.into_iter().filter(is_new).collect_vec();
                newer.into_iter().for_each(|(task, seq)| self.append(Record::Acknowledged { task, seq }));
            }
            Input::LeasesRenewed(renewal) => self.leases.renew(renewal, &self.ledger, now.monotonic),
            Input::UnitsChanged { units, must_relist } => {
                // A new `STATUS=` text alone is handled at the next tick.
                if self.units.apply(units) {
                    self.reconcile_soon();
                }
                if must_relist {
                    self.units.relist(&mut self.pending_effects);
                }
            }
            Input::BusLost => {
                self.units.disconnect();
                self.pending_effects.push(Effect::Connect);
            }
            Input::TasksMaxReached(units) => units.iter().for_each(|name| self.units.set_tasks_max_hit(name)),
            Input::LacksMemory(lacks) => self.units.set_node_lacks_memory(lacks),
            Input::Completed(completion) => self.handle_completion(completion),
            Input::Health { task, health } => {
                if self.ledger.tasks.get(&task).is_some_and(|task| !task.is_terminal()) {
                    self.health.insert(task, *health);
                }
            }
            Input::Executor { executor, event } => {
                let decision = self.executors.handle(&executor, event, &self.ledger, now);
                self.execute_decision(decision, now);
            }
            Input::Tick => self.tick(now.time),
        }
        self.units.query_outdated(&mut self.pending_effects);
        Ok(())
    }

    fn reconcile_soon(&mut self) {
        let soon = self.reconciled_at + RECONCILE_INTERVAL_MIN;
        self.reconcile_at = Some(self.reconcile_at.map_or(soon, |at| at.min(soon)));
    }

    /// Reconciles if it is due.
    pub fn reconcile_if_due(&mut self, now: Now) {
        if self.reconcile_at.is_some_and(|at| at <= now.monotonic) {
            self.reconcile(now);
        }
    }

    /// Writes new records with `write`, which gets the records and the ledger that includes them. Returns the effects
    /// that depended on them. Must follow [`AgentState::handle`] and [`AgentState::reconcile_if_due`]; one call is enough
    /// after several of them.
    ///
    /// # Errors
    /// `write` failed. The agent must stop, because the content of the disk is unknown.
    pub fn persist<E>(&mut self, write: impl FnOnce(&[Record], &Ledger) -> Result<(), E>) -> Result<Vec<Effect>, E> {
        if !self.unsynced_records.is_empty() {
            write(&self.unsynced_records, &self.ledger)?;
            self.unsynced_records.clear();
        }
        Ok(std::mem::take(&mut self.pending_effects))
    }

    /// What executors are to be sent, in this order. Nothing while records are unwritten, so it must follow
    /// [`AgentState::persist`].
    pub fn take_executor_effects(&mut self) -> Vec<(TaskId, ExecutorEffect)> {
        if self.unsynced_records.is_empty() { self.executors.take_effects() } else { Vec::new() }
    }

    /// The new ends of write leases on the monotonic clock; `None`: the lease is no longer needed. They must be in their
    /// [files](crate::node::unit::lease_file) before the effects of [`AgentState::persist`] are executed.
    pub fn take_lease_changes(&mut self) -> BTreeMap<TaskId, Option<Duration>> {
        std::mem::take(&mut self.leases.changes)
    }

    /// The request to renew write leases that is to be sent to the leader now. To be called after each input.
    pub fn take_lease_request(&mut self, now: Now) -> Option<Renewal> {
        if self.has_leader { self.leases.take_request(&self.ledger, now.monotonic) } else { None }
    }

    /// When to call [`AgentState::reconcile_if_due`].
    pub fn reconcile_at(&self) -> Option<Duration> {
        self.reconcile_at
    }

    /// When to call [`AgentState::take_statuses`]. Not before the first reconciliation: until then the ledger contains
    /// statuses from before the agent's start. After a power failure a leader would believe that the lost tasks run,
    /// and stop their replacements.
    pub fn send_at(&self) -> Option<Duration> {
        self.send_at.filter(|_| self.has_leader && self.has_reconciled)
    }

    /// Returns the newest status of each task in the outbox, or nothing while records are unwritten. Of a task in an executor,
    /// it returns all that this leader has not been sent and the masters have not acknowledged.
    pub fn take_statuses(&mut self, now: Now) -> Vec<TaskStatus> {
        let (mut statuses, mut data_bytes) = (Vec::new(), 0);
        if !self.unsynced_records.is_empty() {
            return statuses;
        }
        while statuses.len() < STATUSES_PER_MESSAGE
            && data_bytes < DATA_BYTES_PER_MESSAGE
            && let Some(id) = self.outbox.pop_first()
        {
            let Some(task) = self.ledger.tasks.get(&id) else { continue };
            // The leader acknowledges what it was sent, or ends the session.
            let sent = self.sent.get(&id).copied().unwrap_or_default();
            for status in task.earlier.iter().filter(|status| status.seq > sent).chain(&task.status) {
                data_bytes += status.update.as_ref().map_or(0, |update| update.data_bytes());
                statuses.push(status.clone());
            }
            if let (Some(newest), Some(_)) = (&task.status, task.spec.runs_in()) {
                self.sent.insert(id, newest.seq);
            }
        }
        self.send_at = (!self.outbox.is_empty()).then_some(now.monotonic);
        statuses
    }

    /// Starts no more tasks. Once no start is in progress, the agent can stop without leaving one with an unknown
    /// result.
    pub fn start_no_more_tasks(&mut self) {
        self.is_shutting_down = true;
    }

    /// Number of starts to which systemd has not replied.
    pub fn starts_in_progress(&self) -> usize {
        self.starting
    }

    /// Number of tasks whose newest status has not been sent to the current leader; 0 if there is none.
    pub fn unsent(&self) -> usize {
        self.outbox.len()
    }

    /// The ledger.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// The units by name, as last observed.
    pub fn units(&self) -> &BTreeMap<String, ObservedUnit> {
        self.units.known()
    }

    /// Whether the units were reconciled at least once.
    pub fn has_reconciled(&self) -> bool {
        self.has_reconciled
    }

    /// Whether a leader has admitted this agent.
    pub fn has_leader(&self) -> bool {
        self.has_leader
    }

    /// Whether systemd is connected.
    pub fn has_bus(&self) -> bool {
        self.units.has_bus()
    }

    /// Changes whenever [`store_paths`](Self::store_paths) changes.
    pub fn store_paths_revision(&self) -> u64 {
        self.fetches.revision()
    }

    /// All Nix store paths that tasks of this node name, without those of terminated tasks.
    pub fn store_paths(&self) -> BTreeSet<&StorePath> {
        self.fetches.paths()
    }

    fn append(&mut self, record: Record) {
        self.ledger.apply(&record);
        self.unsynced_records.push(record);
    }

    fn handle_assignment(&mut self, assignment: Assignment, now: Timestamp) -> Result<(), Ignored> {
        let Assignment { generation, full, .. } = assignment;
        if !self.ledger.accepts(generation) {
            return Err(Ignored::OlderAssignment { received: generation, current: self.ledger.generation });
        }
        self.has_full_assignment |= full;
        if assignment.tasks.iter().any(|task| task.spec.options.write_lease.is_some()) {
            self.leases.request_now();
        }
        if let Some(record) = self.changes_of(assignment) {
            let has_new_volumes = matches!(&record, Record::Assigned { volumes: Some(_), .. });
            self.append(record);
            // Whoever has destroyed a volume may need its disk space.
            if has_new_volumes {
                self.collect_garbage(now);
            }
        }
        Ok(())
    }

    /// Converts an assignment to a record of its changes. Most of a full assignment is already known.
    fn changes_of(&self, assignment: Assignment) -> Option<Record> {
        let Assignment { generation, full, tasks, removed, volumes } = assignment;
        let ledger = &self.ledger;
        let listed: BTreeSet<&TaskId> = tasks.iter().map(|task| &task.id).collect();
        let removed: Vec<TaskId> = if full {
            ledger
                .tasks
                .iter()
                .filter(|(id, task)| task.is_assigned && !task.is_step() && !listed.contains(id))
                .map(|(id, _)| id.clone())
                .collect_vec()
        } else {
            removed
        };
        let is_new = |assigned: &TaskAssignment| {
            ledger.tasks.get(&assigned.id).is_none_or(|known| {
                !known.is_assigned
                    || known.kill.is_none() && assigned.kill.is_some()
                    || known.backoff != assigned.backoff
                    || known.is_resized_by(assigned)
            })
        };
        let tasks: Vec<TaskAssignment> = tasks.into_iter().filter(is_new).collect_vec();
        let volumes = (volumes != ledger.volumes).then_some(volumes);
        let is_unchanged = generation == ledger.generation && tasks.is_empty() && removed.is_empty() && volumes.is_none();
        (!is_unchanged).then_some(Record::Assigned { generation, full: false, tasks, removed, volumes })
    }

    fn handle_completion(&mut self, completion: Completion) {
        match completion {
            Completion::Connected { manager_started_at, units } => {
                // The kernel's boot id is not enough: a container may see its host's, and a user's service manager
                // stops without a reboot.
                self.facts.manager_run = format!("{}/{manager_started_at}", self.boot_id);
                self.units.connect(units);
                self.executors.repeat_limits();
            }
            Completion::Started { task, unit, outcome } => self.handle_start_result(task, unit, outcome),
            Completion::Stopped { unit, outcome } => {
                self.units.end_operation(&unit);
                if let Err(error) = outcome {
                    self.units.handle_error(unit, error);
                }
            }
            Completion::Resized { task, unit, outcome } => {
                self.units.end_operation(&unit);
                if outcome.is_err() {
                    self.resizes.repeat(&task);
                    self.units.back_off(unit);
                }
            }
            Completion::Observed { unit, outcome } => self.units.record_observation(unit, outcome),
            Completion::UsageRead { unit, usage } => self.units.record_usage(&unit, usage),
            Completion::Listed { units } => {
                self.stop_abandoned_slices(units.as_deref().unwrap_or_default());
                self.units.compare(units, &mut self.pending_effects);
            }
            Completion::JournalQueried { task, unit, invocation, result } => {
                self.units.end_operation(&unit);
                match result {
                    _ if self.ledger.tasks.get(&task).is_none_or(|task| task.phase.invocation() != invocation.as_deref()) => {}
                    Some(result) => drop(self.journal_results.insert(task, result)),
                    None => {
                        let tries = self.failed_queries.entry(task.clone()).or_default();
                        *tries += 1;
                        if *tries < JOURNAL_QUERIES_MAX {
                            self.units.back_off(unit);
                        } else {
                            self.journal_results.insert(task, JournalResult::Nothing);
                        }
                    }
                }
            }
            Completion::GarbageCollected { tasks, volumes, succeeded } => {
                self.is_collecting_garbage = false;
                if succeeded {
                    self.append(Record::GarbageCollected { tasks, volumes });
                }
            }
            Completion::LimitsAdjusted { executor } => self.executors.limits_adjusted(&executor),
            Completion::Fetched { paths, outcome } => self.fetches.finish(&Needs::Paths(paths), outcome),
            Completion::Pulled { source, secret, outcome } => self.fetches.finish(&Needs::Image(source, secret), outcome),
            Completion::Downloaded { task, outcome } => self.fetches.finish(&Needs::Downloads(task), outcome),
            Completion::VolumesPrepared { task, outcome, unkept_paths } => {
                self.fetches.finish_volumes(task, outcome, unkept_paths)
            }
            Completion::NetworkJoined { task, outcome } => self.fetches.finish(&Needs::Network(task), outcome),
            Completion::ContentsFetched { task, outcome } => self.fetches.finish(&Needs::Contents(task), outcome),
        }
    }

    /// Stops the listed [`counting_slice`]s that have neither a task nor a unit. An agent or a call may have ended before it did that.
    fn stop_abandoned_slices(&mut self, listed: &[ListedUnit]) {
        let slices = listed.iter().filter(|unit| unit.name.ends_with(".slice") && unit.active == "active");
        let mut abandoned = slices.map(|slice| slice.name.clone()).collect::<BTreeSet<_>>();
        if abandoned.is_empty() || !self.has_full_assignment {
            return;
        }
        let of_tasks = self.ledger.tasks.iter().filter_map(|(id, task)| counting_slice(id, &task.spec, &self.facts));
        for slice in of_tasks.chain(self.units.known().values().map(|unit| unit.slice.clone())) {
            abandoned.remove(&slice);
        }
        let stop = |unit| Effect::Unload { unit, has_failed: false, reason: "it has no task" };
        self.pending_effects.extend(abandoned.into_iter().map(stop));
    }

    fn handle_start_result(&mut self, task: TaskId, unit: String, outcome: StartOutcome) {
        self.starting -= 1;
        self.units.end_operation(&unit);
        if let (StartOutcome::JobFailed | StartOutcome::Rejected(_), Some(failed)) = (&outcome, self.units.known().get(&unit)) {
            self.facts.failed_devices.retain(|path| !failed.devices.contains(path));
            // Reversed, so that a task with several does not keep getting the first of them.
            self.facts.failed_devices.extend(failed.devices.iter().rev().cloned());
        }
        match outcome {
            StartOutcome::Started | StartOutcome::JobFailed => {
                if self.units.confirm_start(&unit, &task) {
                    return;
                }
                // systemd's D-Bus signals about the unit were lost or are late, or its start was skipped.
                if outcome == StartOutcome::Started {
                    self.unconfirmed_starts.insert(task);
                }
            }
            // The query shows which task the unit belongs to.
            StartOutcome::Exists => self.units.doubt_start(&unit),
            StartOutcome::Rejected(error) => {
                self.units.doubt_start(&unit);
                self.units.mark_unloaded(&unit);
                self.rejected_starts.insert(task, error);
                return;
            }
            // The query shows whether the unit was created.
            StartOutcome::Unknown => {
                self.unconfirmed_starts.insert(task);
                self.units.doubt_start(&unit);
                self.units.back_off(unit.clone());
            }
        }
        self.units.query_unit(unit, &mut self.pending_effects);
    }

    fn tick(&mut self, now: Timestamp) {
        self.ticks += 1;
        self.units.retry();
        if self.units.has_bus() {
            let effects = self.fetches.tick(&self.ledger, &self.facts);
            self.pending_effects.extend(effects);
        }
        self.units.remove_stale(&self.ledger);
        if self.ticks.is_multiple_of(RESYNC_TICKS) {
            self.units.list(&mut self.pending_effects);
        }
        if self.ticks.is_multiple_of(GARBAGE_TICKS) {
            self.collect_garbage(now);
        }
    }

    /// Reconciles until no more actions follow.
    fn reconcile(&mut self, now: Now) {
        self.reconciled_at = now.monotonic;
        self.reconcile_at = None;
        // Without systemd the known units are outdated, and no operation is possible.
        if !self.units.has_bus() {
            return;
        }
        self.units.read_usage(&self.ledger, &mut self.pending_effects);
        self.fetches.update(&self.ledger, &self.facts);
        let changed_texts = self.changed_texts(now.monotonic);
        let leases = self.leases.states(&self.ledger, now.monotonic);
        for pass in 1..=PASSES_MAX {
            let actions = reconcile(&ReconcileInput {
                ledger: &self.ledger,
                units: self.units.known(),
                in_progress: &self.units.unavailable(),
                journal_results: &self.journal_results,
                unconfirmed_starts: &self.unconfirmed_starts,
                rejected_starts: &self.rejected_starts,
                health: &self.health,
                changed_texts: &changed_texts,
                fetches: &self.fetches.of_waiting(&self.ledger, now.monotonic),
                starts_max: if self.is_shutting_down { 0 } else { STARTS_MAX.saturating_sub(self.starting) },
                facts: &self.facts,
                has_full_assignment: self.has_full_assignment,
                leaderless_for: self.leaderless_since.map_or(Duration::ZERO, |since| now.monotonic.saturating_sub(since)),
                leases: &leases,
                are_masters_away: !self.has_leader && now.monotonic >= self.searching_since + MASTERS_AWAY,
                now: now.time,
            });
            if actions.is_empty() {
                break;
            }
            actions.into_iter().for_each(|action| self.execute(action, now));
            // The steps of an instance follow each other without an input between them.
            if pass == PASSES_MAX && self.ledger.tasks.values().any(LedgerTask::is_step) {
                self.reconcile_soon();
            }
        }
        self.leases.release(&self.ledger, self.has_full_assignment);
        self.resizes.reconcile(&self.ledger, &mut self.units, &self.facts, &mut self.pending_effects);
        let decision = self.executors.reconcile(&self.ledger, &self.units, now);
        self.execute_decision(decision, now);
        if self.units.have_recent_leftover_processes(now.time) {
            self.reconcile_at = Some(now.monotonic + LEFTOVER_PROCESSES_GRACE.to_duration());
        }
        self.has_reconciled = true;
    }

    /// Records what was decided about executors and their tasks.
    fn execute_decision(&mut self, Decision { started, actions }: Decision, now: Now) {
        for task in started {
            let manager_run = self.facts.manager_run.clone();
            self.append(Record::Starting { task, manager_run });
        }
        actions.into_iter().for_each(|action| self.execute(action, now));
    }

    /// Converts an action to records and effects.
    fn execute(&mut self, action: UnitAction, now: Now) {
        let manager_run = self.facts.manager_run.clone();
        match action {
            UnitAction::Start { task, plan, reason } => {
                self.append(Record::Starting { task: task.clone(), manager_run });
                self.unconfirmed_starts.remove(&task);
                self.rejected_starts.remove(&task);
                self.health.remove(&task);
                self.journal_results.remove(&task);
                self.failed_queries.remove(&task);
                self.units.add_planned(&plan);
                self.starting += 1;
                self.pending_effects.push(Effect::Start { task, plan, reason });
            }
            UnitAction::Adopt { task, invocation } => {
                self.journal_results.remove(&task);
                self.append(Record::Started { task, manager_run, invocation });
            }
            UnitAction::Stop { task, unit, reason } => {
                self.units.begin_stop(&unit);
                let spec = task.as_ref().and_then(|task| self.ledger.tasks.get(task)).map(|task| &task.spec);
                let kill_after = spec.filter(|spec| sandbox::may_notify(&spec.properties));
                let kill_after = kill_after.map(|spec| spec.kill_grace.to_duration().saturating_add(STOP_EXTENSION_MAX));
                self.pending_effects.push(Effect::Stop { task, unit, reason, kill_after });
            }
            UnitAction::Report { mut status } => {
                status.health.unkept_paths = self.fetches.unkept_paths(&status.task, &self.ledger);
                if status.state.is_terminal() {
                    self.journal_results.remove(&status.task);
                    self.failed_queries.remove(&status.task);
                    self.unconfirmed_starts.remove(&status.task);
                    self.rejected_starts.remove(&status.task);
                    self.health.remove(&status.task);
                    self.status_texts.remove(&status.task);
                } else if self.has_booted(&status) {
                    // The texts of its boot must not delay that of a crash, for which a deployment waits.
                    self.status_texts.remove(&status.task);
                } else if self.reported_text(&status.task) != &*status.health.status_text {
                    self.status_texts.reported(&status.task, now.monotonic);
                }
                if self.ledger.tasks.get(&status.task).is_some_and(LedgerTask::is_step) {
                    return self.append(Record::Status(status));
                }
                self.outbox.insert(status.task.clone());
                // The replacement of a crashed instance waits for two statuses, one after the other.
                let last = self.ledger.tasks.get(&status.task).and_then(|task| task.status.as_ref());
                let is_urgent = status.is_provisional || last.is_some_and(|last| last.is_provisional);
                let at = if is_urgent { now.monotonic } else { now.monotonic + STATUS_DELAY };
                self.send_at = Some(self.send_at.map_or(at, |earlier| earlier.min(at)));
                self.append(Record::Status(status));
            }
            UnitAction::Unload { unit, has_failed, reason } => {
                self.units.begin_stop(&unit);
                self.pending_effects.push(Effect::Unload { unit, has_failed, reason });
            }
            UnitAction::QueryJournal { task, unit, invocation, reason } => {
                self.units.begin_journal_query(&unit);
                self.pending_effects.push(Effect::QueryJournal { task, unit, invocation, reason });
            }
            UnitAction::Fetch { task } => {
                let effect = self.fetches.start(&task, &self.ledger, &self.facts, now.monotonic);
                self.pending_effects.extend(effect);
            }
            UnitAction::RemoveTask { task } => {
                self.sent.remove(&task);
                let terminated = self.ledger.tasks.get(&task).filter(|known| known.is_terminal());
                if let Some(unit) = terminated.and_then(|known| counting_slice(&task, &known.spec, &self.facts)) {
                    self.pending_effects.push(Effect::Unload { unit, has_failed: false, reason: "its task has terminated" });
                }
                self.append(Record::TaskRemoved { task, at: now.time });
            }
        }
    }

    /// Whether this is the first status in which a system runs.
    fn has_booted(&self, status: &TaskStatus) -> bool {
        let Some(task) = self.ledger.tasks.get(&status.task) else { return false };
        let was_starting = task.status.as_ref().is_some_and(|last| last.state == TaskState::Starting);
        was_starting && status.state == TaskState::Running && task.spec.template().system().is_some()
    }

    /// The `STATUS=` text in a task's last status.
    fn reported_text(&self, task: &TaskId) -> &str {
        let status = self.ledger.tasks.get(task).and_then(|task| task.status.as_ref());
        status.map_or("", |status| &status.health.status_text)
    }

    /// Tasks whose `STATUS=` text has changed since their last status and may be reported for that reason alone.
    fn changed_texts(&self, now: Duration) -> BTreeSet<TaskId> {
        let units = self.units.known().values().filter(|unit| unit.is_loaded);
        let texts = units.filter_map(|unit| Some((unit.task.as_ref()?, &unit.status_text)));
        texts
            .filter(|(task, text)| self.reported_text(task) != **text)
            .map(|(task, _)| task)
            .filter(|task| self.status_texts.may_report(task, now))
            .cloned()
            .collect()
    }

    fn collect_garbage(&mut self, now: Timestamp) {
        let is_due = |at: &Timestamp| *at + DIRECTORY_KEPT <= now;
        // Other tasks of a group may still use the scratch directories of a removed one.
        let in_use = self.ledger.tasks.iter().filter_map(|(id, task)| task.spec.scratch_holder(id)).collect::<BTreeSet<_>>();
        let kept = self.ledger.kept_directories.iter().filter(|(id, _)| !in_use.contains(*id));
        let tasks: Vec<TaskId> =
            kept.filter(|(_, at)| is_due(at)).map(|(id, _)| id.clone()).take(GARBAGE_TASKS_MAX).collect_vec();
        // A task that the masters have expunged may still use the volume.
        let is_used = |volume: &&VolumeKey| self.ledger.tasks.values().any(|task| task.uses(volume));
        let destroyed = self.ledger.destroyed_volumes.iter().filter(|volume| !is_used(volume));
        let volumes: Vec<VolumeKey> = destroyed.take(GARBAGE_TASKS_MAX).cloned().collect_vec();
        if self.units.has_bus() && !(tasks.is_empty() && volumes.is_empty()) && !self.is_collecting_garbage {
            self.is_collecting_garbage = true;
            let unit = format!("drover-sweep-{}.service", self.ticks);
            self.pending_effects.push(Effect::CollectGarbage { unit, slice: self.facts.task_slice.clone(), tasks, volumes });
        }
    }
}

#[cfg(test)]
mod tests;
