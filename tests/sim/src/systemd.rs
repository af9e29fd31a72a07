//! A model of a node's systemd and journal, as far as an agent can observe them: units that take time to start and to stop, and
//! that stay loaded until they are stopped or reset. Each call returns an [`Output`]: replies, signals, and later actions
//! ([`Scheduled`]).

use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::Usage;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{
    ActiveState, FIELD_TASK, JournalResult, ListedUnit, ObservedUnit, PropertyValue, StartError, UnitChange, UnitPlan,
};
use drover_core::node::{CallError, Completion, Effect, StartOutcome};
use std::collections::{BTreeMap, BTreeSet};

/// Behaviour of a task's program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Behaviour {
    /// Exits by itself: after this many milliseconds, with this status.
    pub(crate) exits: Option<(u64, i32)>,
    /// Starts another process, which still runs after the main process has exited.
    pub(crate) leaves_process: bool,
    /// Ignores SIGTERM, or the other process does.
    pub(crate) is_stubborn: bool,
    /// Cannot be executed.
    pub(crate) is_missing: bool,
    /// systemd rejects the unit.
    pub(crate) is_rejected: bool,
}

impl Behaviour {
    /// Parses the command line, for example `exit 3 after 2000 leaving`, `stubborn`, `missing`, `refused` or `forever`.
    fn parse(line: &str) -> Self {
        // The step that makes the volumes of an instance with sidecars runs the shell's empty command.
        let words: Vec<&str> = if line == ":" { "exit 0 after 1" } else { line }.split(' ').collect();
        let number = |word: &str| {
            let at = words.iter().position(|other| *other == word)?;
            words.get(at + 1)?.parse::<i64>().ok()
        };
        Self {
            exits: number("after").map(|after| (after as u64, number("exit").unwrap_or(0) as i32)),
            leaves_process: words.contains(&"leaving"),
            is_stubborn: words.contains(&"stubborn"),
            is_missing: words.contains(&"missing"),
            is_rejected: words.contains(&"refused"),
        }
    }
}

/// Number of an agent's call to systemd.
pub(crate) type CallId = u64;

#[derive(Debug)]
struct Unit {
    observed: ObservedUnit,
    behaviour: Behaviour,
    /// Whether the unit is inactive when its main process has exited, even if other processes still run (`ExitType=main`).
    stops_with_main: bool,
    has_processes: bool,
    /// Milliseconds from SIGTERM to SIGKILL.
    grace: u64,
    /// `MemoryMax=`; 0 without a limit.
    memory_max: u64,
    frozen_until: u64,
    /// The unit of its write lease.
    lease: Option<String>,
    /// The call that started the unit, while its unit job runs.
    starter: Option<(CallId, TaskId)>,
    /// The calls that stop the unit, while their unit job runs.
    stoppers: Vec<CallId>,
}

/// An action that systemd performs later, without another call.
#[derive(Debug, Clone)]
pub(crate) struct Scheduled {
    pub(crate) after: u64,
    pub(crate) unit: String,
    pub(crate) invocation: String,
    pub(crate) action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Execute the program.
    Execute,
    /// The main process exits by itself.
    Exit,
    /// All processes exit because of SIGTERM.
    Terminate,
    /// Send SIGKILL, because the processes have ignored SIGTERM.
    Kill,
}

/// The results of a call or of a scheduled action.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) replies: Vec<(CallId, Completion)>,
    pub(crate) signals: Vec<(String, UnitChange)>,
    pub(crate) scheduled: Vec<Scheduled>,
    /// The task whose unit was started.
    pub(crate) started: Option<TaskId>,
    /// The task whose running unit the agent stops.
    pub(crate) stopped: Option<TaskId>,
    /// The task whose main process has exited with 0.
    pub(crate) succeeded: Option<TaskId>,
    /// Whether a program was executed.
    pub(crate) executed: bool,
    /// Whether a main process exited and left another process running.
    pub(crate) left_process: bool,
}

/// The service manager of a node.
#[derive(Debug, Default)]
pub(crate) struct Systemd {
    units: BTreeMap<String, Unit>,
    /// The units of write leases that run.
    pub(crate) leases: BTreeSet<String>,
    /// Results by invocation id, and the newest result of each unit by its name.
    journal: BTreeMap<String, JournalResult>,
    invocations: u64,
    pub(crate) boot: u64,
    pub(crate) manager_started_at: u64,
    /// Treats each unit as inactive when its main process has exited: see [`Mutant::CountsMainOnly`](crate::Mutant).
    counts_main_only: bool,
}

impl Systemd {
    pub(crate) fn new(counts_main_only: bool) -> Self {
        Self { counts_main_only, ..Self::default() }
    }

    /// Whether this invocation of a unit has processes.
    pub(crate) fn has_processes(&self, unit: &str, invocation: &str) -> bool {
        self.units.get(unit).is_some_and(|unit| unit.has_processes && unit.observed.invocation.as_deref() == Some(invocation))
    }

    /// The machine reboots.
    pub(crate) fn reboot(&mut self, manager_started_at: u64) {
        self.units.clear();
        self.leases.clear();
        self.boot += 1;
        self.manager_started_at = manager_started_at;
    }

    pub(crate) fn observe_all(&self) -> Vec<ObservedUnit> {
        self.units.values().map(|unit| unit.observed.clone()).collect()
    }

    /// Tasks whose unit is starting, running or stopping.
    pub(crate) fn up(&self) -> impl Iterator<Item = &TaskId> {
        let is_up = |unit: &&Unit| match unit.observed.active {
            ActiveState::Active => unit.observed.sub == "running",
            ActiveState::Activating | ActiveState::Deactivating => true,
            _ => false,
        };
        self.units.values().filter(is_up).filter_map(|unit| unit.observed.task.as_ref())
    }

    /// The limit of a unit's memory.
    pub(crate) fn memory_max(&self, unit: &str) -> Option<u64> {
        self.units.get(unit).map(|unit| unit.memory_max)
    }

    /// Number of loaded units.
    pub(crate) fn loaded(&self) -> usize {
        self.units.len()
    }

    pub(crate) fn journal_result(&self, unit: &str, invocation: Option<&str>) -> JournalResult {
        self.journal.get(invocation.unwrap_or(unit)).cloned().unwrap_or(JournalResult::Nothing)
    }

    /// Executes a call. `random`, from 0 to 999, determines how long the start or stop of a unit takes.
    pub(crate) fn call(&mut self, call: CallId, effect: Effect, random: u64) -> Output {
        let mut output = Output::default();
        match effect {
            Effect::Start { task, plan, .. } => self.start(call, task, *plan, random, &mut output),
            Effect::Stop { unit, .. } => self.stop(Some(call), &unit, random, &mut output),
            Effect::Unload { unit, has_failed: false, .. } => self.stop(Some(call), &unit, random, &mut output),
            Effect::Unload { unit, has_failed: true, .. } => {
                let outcome = match self.units.get(&unit) {
                    None => Err(CallError::NoSuchUnit),
                    Some(existing) => {
                        if existing.observed.active == ActiveState::Failed {
                            self.unload(&unit, &mut output);
                        }
                        Ok(())
                    }
                };
                output.replies.push((call, Completion::Stopped { unit, outcome }));
            }
            Effect::Resize { task, unit, limits } => {
                let outcome = self.units.get_mut(&unit).map(|known| known.memory_max = memory_max(&limits));
                output.replies.push((call, Completion::Resized { task, unit, outcome: outcome.ok_or(CallError::NoSuchUnit) }));
            }
            Effect::QueryUnit { unit } => {
                let outcome = Ok(self.observe(&unit));
                output.replies.push((call, Completion::Observed { unit, outcome }));
            }
            Effect::ReadUsage { unit, .. } => {
                let usage = Usage { cpu_nanos: self.units.contains_key(&unit).then_some(1), ..Usage::default() };
                output.replies.push((call, Completion::UsageRead { unit, usage }));
            }
            Effect::List => {
                let units = self.units.values().map(|unit| ListedUnit {
                    name: unit.observed.name.clone(),
                    active: label(unit.observed.active).to_owned(),
                    sub: unit.observed.sub.clone(),
                });
                output.replies.push((call, Completion::Listed { units: Some(units.collect()) }));
            }
            Effect::CollectGarbage { tasks, volumes, .. } => {
                output.replies.push((call, Completion::GarbageCollected { tasks, volumes, succeeded: true }))
            }
            Effect::Connect
            | Effect::QueryJournal { .. }
            | Effect::Fetch { .. }
            | Effect::FetchContents { .. }
            | Effect::Download { .. }
            | Effect::JoinNetwork { .. }
            | Effect::PrepareVolumes { .. }
            | Effect::Pull { .. } => {
                unreachable!("these effects do not call systemd")
            }
        }
        output
    }

    /// The properties of a unit.
    pub(crate) fn observe(&self, unit: &str) -> Option<Box<ObservedUnit>> {
        self.units.get(unit).map(|unit| Box::new(unit.observed.clone()))
    }

    fn start(&mut self, call: CallId, task: TaskId, plan: UnitPlan, random: u64, output: &mut Output) {
        let UnitPlan { name, slice, properties, .. } = plan;
        if self.units.contains_key(&name) {
            let outcome = StartOutcome::Exists;
            return output.replies.push((call, Completion::Started { task, unit: name, outcome }));
        }
        let property = |wanted: &str| properties.iter().find(|(name, _)| name == wanted).map(|(_, value)| value);
        let Some(PropertyValue::Exec { argv, .. }) = property("ExecStart") else { panic!("a unit has no ExecStart") };
        let behaviour = Behaviour::parse(argv.last().expect("ExecStart has arguments"));
        if behaviour.is_rejected {
            let outcome = StartOutcome::Rejected(StartError::BadUnit("no such property".into()));
            return output.replies.push((call, Completion::Started { task, unit: name, outcome }));
        }
        let lease = match property("BindsTo") {
            Some(PropertyValue::Texts(units)) => units.iter().find(|unit| unit.starts_with("droverd-lease-")).cloned(),
            _ => None,
        };
        if lease.as_ref().is_some_and(|lease| !self.leases.contains(lease)) {
            let outcome = StartOutcome::Rejected(StartError::Resources("its lease has ended".into()));
            return output.replies.push((call, Completion::Started { task, unit: name, outcome }));
        }
        let grace = match property("TimeoutStopUSec") {
            Some(PropertyValue::U64(micros)) => micros / 1000,
            _ => 10_000,
        };
        let by_group = matches!(property("ExitType"), Some(PropertyValue::Text(text)) if text == "cgroup");
        let stops_with_main = self.counts_main_only || !by_group;
        let field = format!("{FIELD_TASK}={task}").into_bytes();
        assert!(
            matches!(property("LogExtraFields"), Some(PropertyValue::ByteTexts(fields)) if fields.contains(&field)),
            "the log entries of a unit have the task id as a field"
        );
        let invocation = self.next_invocation();
        let observed = ObservedUnit {
            name: name.clone(),
            is_loaded: true,
            active: ActiveState::Activating,
            sub: "start".into(),
            result: "success".into(),
            has_job: true,
            invocation: Some(invocation.clone()),
            task: Some(task.clone()),
            slice,
            ..ObservedUnit::default()
        };
        output.started = Some(task.clone());
        let starter = Some((call, task));
        let unit = Unit {
            observed,
            behaviour,
            stops_with_main,
            has_processes: false,
            grace,
            memory_max: memory_max(&properties),
            frozen_until: 0,
            lease,
            starter,
            stoppers: Vec::new(),
        };
        self.units.insert(name.clone(), unit);
        self.signal_change(&name, output);
        // Most programs start quickly. Some take seconds, as on a machine under load.
        let after = if random > 980 { random * 5 } else { 1 + random % 20 };
        output.scheduled.push(Scheduled { after, unit: name, invocation, action: Action::Execute });
    }

    /// Stops the units that are bound to a lease.
    pub(crate) fn end_lease(&mut self, lease: &str, random: u64) -> Output {
        self.leases.remove(lease);
        let bound = self.units.iter().filter(|(_, unit)| unit.lease.as_deref() == Some(lease));
        let names: Vec<String> = bound.map(|(name, _)| name.clone()).collect();
        let mut output = Output::default();
        for name in &names {
            self.stop(None, name, random, &mut output);
        }
        output
    }

    fn next_invocation(&mut self) -> String {
        self.invocations += 1;
        format!("b{}i{}", self.boot, self.invocations)
    }

    /// `call` is `None` if an operator or the end of a lease stops the unit.
    fn stop(&mut self, call: Option<CallId>, name: &str, random: u64, output: &mut Output) {
        let Some(unit) = self.units.get_mut(name) else {
            let outcome = Err(CallError::NoSuchUnit);
            return output.replies.extend(call.map(|call| (call, Completion::Stopped { unit: name.to_owned(), outcome })));
        };
        let is_up = unit.observed.active != ActiveState::Failed && unit.observed.sub != "exited";
        if !is_up {
            if unit.observed.active != ActiveState::Failed {
                self.write_journal(name, JournalResult::Stopped);
                self.unload(name, output);
            }
            return output
                .replies
                .extend(call.map(|call| (call, Completion::Stopped { unit: name.to_owned(), outcome: Ok(()) })));
        }
        // Processes that an exited main process has left may always be killed.
        if call.is_some() && unit.observed.exec_main_code == 0 {
            output.stopped.clone_from(&unit.observed.task);
        }
        unit.stoppers.extend(call);
        if unit.observed.active == ActiveState::Deactivating {
            return;
        }
        if let Some((starter, task)) = unit.starter.take() {
            let completion = Completion::Started { task, unit: name.to_owned(), outcome: StartOutcome::JobFailed };
            output.replies.push((starter, completion));
        }
        unit.observed.has_job = true;
        self.terminate_processes(name, random, output);
    }

    /// Sends SIGTERM to all processes of a unit, and later SIGKILL.
    fn terminate_processes(&mut self, name: &str, random: u64, output: &mut Output) {
        let unit = self.units.get_mut(name).expect("the unit exists");
        unit.observed.active = ActiveState::Deactivating;
        unit.observed.sub = "stop-sigterm".into();
        unit.frozen_until = 0;
        let (action, after) = match unit.behaviour.is_stubborn {
            true => (Action::Kill, unit.grace.max(1)),
            false => (Action::Terminate, 1 + random / 5),
        };
        let invocation = unit.observed.invocation.clone().expect("a started unit has an invocation id");
        output.scheduled.push(Scheduled { after, unit: name.to_owned(), invocation, action });
        self.signal_change(name, output);
    }

    /// Performs a scheduled action. `time` is the wall clock of the machine.
    pub(crate) fn run_action(&mut self, scheduled: &Scheduled, now: u64, time: Timestamp) -> Output {
        let mut output = Output::default();
        let Some(unit) = self.units.get_mut(&scheduled.unit) else { return output };
        if unit.observed.invocation.as_deref() != Some(&*scheduled.invocation) {
            return output;
        }
        if unit.frozen_until > now {
            output.scheduled.push(Scheduled { after: unit.frozen_until - now, ..scheduled.clone() });
            return output;
        }
        let state = unit.observed.active;
        match scheduled.action {
            Action::Execute if state == ActiveState::Activating => {
                unit.observed.has_job = false;
                if unit.behaviour.is_missing {
                    self.fail(&scheduled.unit, "exit-code", 1, 203, &mut output);
                } else {
                    unit.observed.active = ActiveState::Active;
                    unit.observed.sub = "running".into();
                    unit.observed.was_active = true;
                    unit.observed.main_started_at = Some(time);
                    unit.has_processes = true;
                    output.executed = true;
                    if let Some((after, _)) = unit.behaviour.exits {
                        output.scheduled.push(Scheduled { after, action: Action::Exit, ..scheduled.clone() });
                    }
                    self.signal_change(&scheduled.unit, &mut output);
                }
                let unit = self.units.get_mut(&scheduled.unit).expect("the unit exists");
                if let Some((call, task)) = unit.starter.take() {
                    let outcome = if unit.behaviour.is_missing { StartOutcome::JobFailed } else { StartOutcome::Started };
                    let completion = Completion::Started { task, unit: scheduled.unit.clone(), outcome };
                    output.replies.push((call, completion));
                }
            }
            Action::Exit if state == ActiveState::Active && unit.observed.sub == "running" => {
                let (_, status) = unit.behaviour.exits.expect("the program exits by itself");
                unit.has_processes = unit.behaviour.leaves_process;
                output.left_process = unit.has_processes;
                (unit.observed.exec_main_code, unit.observed.exec_main_status) = (1, status);
                unit.observed.main_exited_at = Some(time);
                if status == 0 {
                    output.succeeded.clone_from(&unit.observed.task);
                    if !unit.has_processes || unit.stops_with_main {
                        unit.observed.sub = "exited".into();
                    }
                    self.signal_change(&scheduled.unit, &mut output);
                } else if unit.has_processes {
                    unit.observed.result = "exit-code".into();
                    self.terminate_processes(&scheduled.unit, now % 1000, &mut output);
                } else {
                    self.fail(&scheduled.unit, "exit-code", 1, status, &mut output);
                }
            }
            Action::Terminate | Action::Kill if state == ActiveState::Deactivating => {
                let stoppers = std::mem::take(&mut unit.stoppers);
                unit.observed.has_job = false;
                unit.has_processes = false;
                let main_has_exited = unit.observed.exec_main_code != 0;
                let (code, status) = (unit.observed.exec_main_code, unit.observed.exec_main_status);
                if unit.observed.result != "success" {
                    let result = unit.observed.result.clone();
                    self.fail(&scheduled.unit, &result, code, status, &mut output);
                } else if scheduled.action == Action::Kill {
                    let (code, status) = if main_has_exited { (code, status) } else { (2, 9) };
                    self.fail(&scheduled.unit, "timeout", code, status, &mut output);
                } else {
                    self.write_journal(&scheduled.unit, JournalResult::Stopped);
                    self.unload(&scheduled.unit, &mut output);
                }
                let completion = |call| (call, Completion::Stopped { unit: scheduled.unit.clone(), outcome: Ok(()) });
                output.replies.extend(stoppers.into_iter().map(completion));
            }
            Action::Execute | Action::Exit | Action::Terminate | Action::Kill => {}
        }
        output
    }

    fn fail(&mut self, name: &str, result: &str, code: i32, status: i32, output: &mut Output) {
        let unit = self.units.get_mut(name).expect("the unit exists");
        unit.observed.active = ActiveState::Failed;
        unit.observed.sub = "failed".into();
        unit.observed.result = result.to_owned();
        unit.has_processes = false;
        (unit.observed.exec_main_code, unit.observed.exec_main_status) = (code, status);
        let during_start = !unit.observed.was_active;
        self.write_journal(name, JournalResult::Failed { result: result.to_owned(), code, status, during_start });
        self.signal_change(name, output);
    }

    fn write_journal(&mut self, name: &str, result: JournalResult) {
        let invocation = self.units[name].observed.invocation.clone().expect("a started unit has an invocation id");
        self.journal.insert(invocation, result.clone());
        self.journal.insert(name.to_owned(), result);
    }

    fn unload(&mut self, name: &str, output: &mut Output) {
        let unit = self.units.remove(name).expect("the unit exists");
        let last = ObservedUnit { active: ActiveState::Inactive, sub: "dead".into(), has_job: false, ..unit.observed };
        output.signals.extend([UnitChange::of(last), UnitChange::UNKNOWN].map(|change| (name.to_owned(), change)));
    }

    fn signal_change(&self, name: &str, output: &mut Output) {
        output.signals.push((name.to_owned(), UnitChange::of(self.units[name].observed.clone())));
    }

    fn nth_up(&self, nth: usize) -> Option<String> {
        let running: Vec<&String> =
            self.units.iter().filter(|(_, unit)| unit.observed.sub == "running").map(|(name, _)| name).collect();
        (!running.is_empty()).then(|| running[nth % running.len()].clone())
    }

    /// An operator runs `systemctl stop` on the `nth` running unit. `None` if no unit runs.
    pub(crate) fn operator_stop(&mut self, nth: usize, random: u64) -> Option<Output> {
        let name = self.nth_up(nth)?;
        let mut output = Output::default();
        self.stop(None, &name, random, &mut output);
        Some(output)
    }

    /// An operator runs `systemctl kill -s KILL`.
    pub(crate) fn operator_kill(&mut self, nth: usize) -> Option<Output> {
        let name = self.nth_up(nth)?;
        let mut output = Output::default();
        let unit = self.units.get_mut(&name).expect("the unit runs");
        if unit.observed.exec_main_code == 0 {
            self.fail(&name, "signal", 2, 9, &mut output);
        } else {
            // The main process has exited before, and its result remains the result of the unit.
            unit.has_processes = false;
            unit.observed.sub = "exited".into();
            self.signal_change(&name, &mut output);
        }
        Some(output)
    }

    /// An operator runs `systemctl restart`.
    pub(crate) fn operator_restart(&mut self, nth: usize) -> Option<Output> {
        let name = self.nth_up(nth)?;
        let mut output = Output::default();
        self.write_journal(&name, JournalResult::Stopped);
        let invocation = self.next_invocation();
        let unit = self.units.get_mut(&name).expect("the unit runs");
        unit.observed.invocation = Some(invocation.clone());
        (unit.observed.exec_main_code, unit.observed.exec_main_status) = (0, 0);
        if let Some((after, _)) = unit.behaviour.exits {
            output.scheduled.push(Scheduled { after, unit: name.clone(), invocation, action: Action::Exit });
        }
        self.signal_change(&name, &mut output);
        Some(output)
    }

    /// An operator runs `systemctl freeze`.
    pub(crate) fn operator_freeze(&mut self, nth: usize, until: u64) {
        if let Some(name) = self.nth_up(nth) {
            self.units.get_mut(&name).expect("the unit runs").frozen_until = until;
        }
    }
}

fn memory_max(properties: &[(String, PropertyValue)]) -> u64 {
    match properties.iter().find(|(name, _)| name == "MemoryMax") {
        Some((_, PropertyValue::U64(bytes))) => *bytes,
        _ => 0,
    }
}

fn label(state: ActiveState) -> &'static str {
    match state {
        ActiveState::Active => "active",
        ActiveState::Reloading => "reloading",
        ActiveState::Inactive => "inactive",
        ActiveState::Failed => "failed",
        ActiveState::Activating => "activating",
        ActiveState::Deactivating => "deactivating",
    }
}
