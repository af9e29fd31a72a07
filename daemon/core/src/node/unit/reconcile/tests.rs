//! Tests for individual cases, and for a node with random faults.

use super::*;
use crate::model::cluster::assignment::TaskAssignment;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::AppId;
use crate::model::tasks::task::{Exit, Program, TaskSpec, VolumeMount, Workload};
use crate::model::time::Millis;
use crate::node::unit::Record;
use proptest::prelude::*;
use std::sync::Arc;

fn spec() -> TaskSpec {
    TaskSpec {
        kill_grace: Millis(3000),
        ..TaskSpec::new(
            Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) },
            Program::Shell("true".into()),
        )
    }
}

fn facts(boot: &str) -> NodeFacts {
    let gpus = crate::model::tasks::device::NodeDevice {
        shared: vec![],
        exclusive: vec![vec!["/dev/g0".into()], vec!["/dev/g1".into()]],
    };
    NodeFacts { manager_run: boot.into(), systemd: 257, devices: [("gpus".into(), gpus)].into(), ..NodeFacts::example() }
}

fn id(name: &str) -> TaskId {
    TaskId::new(name)
}

fn wanted(name: &str, kill: Option<&str>) -> TaskAssignment {
    TaskAssignment {
        id: id(name),
        spec: spec().into(),
        kill: kill.map(str::to_owned),
        committed_seq: 0,
        backoff: None,
        ports: vec![],
    }
}

fn assigned(tasks: Vec<TaskAssignment>) -> Record {
    Record::Assigned { generation: 1, full: true, tasks, removed: vec![], volumes: None }
}

fn starting(name: &str) -> Record {
    Record::Starting { task: id(name), manager_run: "b1".into() }
}

fn started(name: &str, invocation: &str) -> Record {
    Record::Started { task: id(name), manager_run: "b1".into(), invocation: invocation.into() }
}

fn running(name: &str, invocation: &str) -> ObservedUnit {
    ObservedUnit {
        name: unit_name(&id(name)),
        is_loaded: true,
        active: ActiveState::Active,
        sub: "running".into(),
        result: "success".into(),
        was_active: true,
        invocation: Some(invocation.into()),
        task: Some(id(name)),
        slice: "drover-apps-web.slice".into(),
        ..ObservedUnit::default()
    }
}

fn exited(name: &str, invocation: &str) -> ObservedUnit {
    ObservedUnit { sub: "exited".into(), exec_main_code: 1, ..running(name, invocation) }
}

fn failed(name: &str, invocation: &str, code: i32) -> ObservedUnit {
    ObservedUnit {
        active: ActiveState::Failed,
        sub: "failed".into(),
        result: "exit-code".into(),
        exec_main_code: 1,
        exec_main_status: code,
        ..running(name, invocation)
    }
}

/// The input of a reconciliation. `check` compares the resulting actions as text.
#[derive(Default)]
struct Given {
    records: Vec<Record>,
    units: Vec<ObservedUnit>,
    in_progress: Vec<&'static str>,
    journal_results: Vec<(&'static str, JournalResult)>,
    unconfirmed_starts: Vec<&'static str>,
    rejected_starts: Vec<(&'static str, StartError)>,
    fetches: Vec<(&'static str, Fetch)>,
    has_full_assignment: bool,
    boot: Option<&'static str>,
    leaderless_for: Duration,
}

impl Given {
    fn check(self, expect: &[&str]) {
        let actual: Vec<String> = self.actions().iter().map(describe).collect();
        assert_eq!(actual, expect);
    }

    fn actions(self) -> Vec<UnitAction> {
        let mut ledger = Ledger::default();
        self.records.iter().for_each(|record| ledger.apply(record));
        reconcile(&ReconcileInput {
            ledger: &ledger,
            units: &self.units.into_iter().map(|unit| (unit.name.clone(), unit)).collect(),
            in_progress: &self.in_progress.iter().map(|name| unit_name(&id(name))).collect(),
            journal_results: &self
                .journal_results
                .into_iter()
                .map(|(name, journal_results)| (id(name), journal_results))
                .collect(),
            unconfirmed_starts: &self.unconfirmed_starts.into_iter().map(id).collect(),
            rejected_starts: &self.rejected_starts.into_iter().map(|(name, rejection)| (id(name), rejection)).collect(),
            health: &BTreeMap::new(),
            changed_texts: &BTreeSet::new(),
            fetches: &self.fetches.into_iter().map(|(name, fetch)| (id(name), fetch)).collect(),
            starts_max: 200,
            facts: &facts(self.boot.unwrap_or("b1")),
            has_full_assignment: self.has_full_assignment,
            leaderless_for: self.leaderless_for,
            leases: &BTreeMap::new(),
            are_masters_away: false,
            now: Timestamp(9),
        })
    }
}

fn describe(action: &UnitAction) -> String {
    match action {
        UnitAction::Start { task, plan, .. } => format!("start {task} in {}{}", plan.slice, plan.devices.concat()),
        UnitAction::Adopt { task, invocation } => format!("adopt {task} {invocation}"),
        UnitAction::Stop { task, unit, reason } => {
            format!("stop {}: {reason}", task.as_ref().map_or(unit.as_str(), |task| task.as_str()))
        }
        UnitAction::Report { status } => {
            format!("report {} #{} {:?} {:?}", status.task, status.seq, status.state, status.reason)
        }
        UnitAction::Unload { unit, has_failed, .. } => format!("unload {unit} failed={has_failed}"),
        UnitAction::QueryJournal { task, invocation, .. } => format!("query journal of {task} {invocation:?}"),
        UnitAction::RemoveTask { task } => format!("remove {task}"),
        UnitAction::Fetch { task } => format!("fetch {task}"),
    }
}

#[test]
fn a_new_task_is_started_once() {
    Given { records: vec![assigned(vec![wanted("a", None)])], ..Given::default() }
        .check(&["start a in drover-apps-web.slice", "report a #1 Starting Normal"]);
    Given { records: vec![assigned(vec![wanted("a", None)]), starting("a")], in_progress: vec!["a"], ..Given::default() }
        .check(&[]);
}

#[test]
fn an_exclusive_device_is_used_by_one_task_at_a_time() {
    let with_gpu = |name: &str| {
        let mut spec = spec();
        spec.resources.gpus = 1;
        TaskAssignment { spec: spec.into(), ..wanted(name, None) }
    };
    let records = vec![assigned(vec![with_gpu("a"), with_gpu("b")])];
    let [first, second] = ["start a in drover-apps-web.slice/dev/g0", "start b in drover-apps-web.slice/dev/g1"];
    Given { records: records.clone(), ..Given::default() }.check(&[
        first,
        "report a #1 Starting Normal",
        second,
        "report b #1 Starting Normal",
    ]);
    // The ledger does not have its task.
    let stopping = ObservedUnit { active: ActiveState::Deactivating, devices: vec!["/dev/g0".into()], ..running("old", "i1") };
    Given { records, units: vec![stopping], ..Given::default() }.check(&[
        "start a in drover-apps-web.slice/dev/g1",
        "report a #1 Starting Normal",
        "report b #1 Staging Normal",
    ]);
}

#[test]
fn a_volume_is_used_by_one_task_at_a_time() {
    let with_volume = |name: &str| {
        let volume = VolumeKey { reservation: 1, id: "data".into(), created_at: Timestamp(1) };
        let spec = TaskSpec { volumes: vec![VolumeMount { volume, path: "data".into() }], ..spec() };
        TaskAssignment { spec: spec.into(), ..wanted(name, None) }
    };
    // The masters have expunged the task `a` while the node was unreachable.
    let later = Record::Assigned { generation: 2, full: true, tasks: vec![with_volume("b")], removed: vec![], volumes: None };
    let records = vec![assigned(vec![with_volume("a")]), starting("a"), started("a", "i1"), later];
    Given { records: records.clone(), units: vec![running("a", "i1")], ..Given::default() }
        .check(&["stop a: it is no longer assigned to this node", "report a #1 Killing KillRequested"]);
    let ended = TaskStatus {
        task: id("a"),
        seq: 1,
        state: TaskState::Killed,
        reason: Reason::KillRequested,
        message: String::new(),
        at: Timestamp(1),
        exit: None,
        invocation: None,
        usage: None,
        health: Health::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    let records = [records, vec![Record::Status(Box::new(ended))]].concat();
    Given { records, ..Given::default() }.check(&["start b in drover-apps-web.slice", "report b #1 Starting Normal"]);
}

#[test]
fn a_task_waits_for_one_that_is_being_stopped_and_holds_what_it_needs() {
    let task = |name: &str, app: &str, path: &str, port: u16| {
        let workload = Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(1) };
        let properties = (!path.is_empty()).then(|| ("ReadWritePaths".to_owned(), path.to_owned())).into_iter().collect();
        TaskAssignment { spec: TaskSpec { workload, properties, ..spec() }.into(), ports: vec![port], ..wanted(name, None) }
    };
    let old = task("a", "/db", "/srv/db", 1);
    let (stays, killed) = (vec![old.clone()], vec![TaskAssignment { kill: Some("deleted".into()), ..old.clone() }]);
    let is_started = |records: Vec<Record>| {
        let actions =
            Given { records, units: vec![running("a", "i1")], has_full_assignment: true, ..Given::default() }.actions();
        let actions: Vec<String> = actions.iter().map(describe).collect();
        let is_started = actions.iter().any(|action| action.starts_with("start b"));
        assert_eq!(actions.contains(&"report b #1 Staging Normal".to_owned()), !is_started, "{actions:?}");
        is_started
    };
    for (others, new, expect) in [
        (&stays, task("b", "/backup", "/srv/db", 2), true),
        (&killed, task("b", "/renamed", "/srv/db/wal", 2), false),
        (&killed, task("b", "/db", "/srv/other", 2), true),
        // The masters have expunged it.
        (&vec![], task("b", "/renamed", "/srv", 2), false),
        (&vec![], task("b", "/db", "", 2), false),
        (&vec![], task("b", "/web", "", 1), false),
        (&vec![], task("b", "/web", "/srv/web", 2), true),
    ] {
        let tasks = [others.clone(), vec![new]].concat();
        let later = Record::Assigned { generation: 2, full: true, tasks: tasks.clone(), removed: vec![], volumes: None };
        assert_eq!(
            is_started(vec![assigned(vec![old.clone()]), starting("a"), started("a", "i1"), later]),
            expect,
            "{tasks:?}"
        );
    }
    // The ledger was lost, so nothing is known about the paths of the unit.
    assert!(!is_started(vec![assigned(vec![task("b", "/web", "/srv/web", 2)])]));
    assert!(is_started(vec![assigned(vec![task("b", "/web", "", 2)])]));
}

#[test]
fn a_kill_before_the_start_starts_nothing() {
    Given { records: vec![assigned(vec![wanted("a", Some("scaled down"))])], ..Given::default() }
        .check(&["report a #1 Killed KillRequested"]);
    let gone = Record::Assigned { generation: 2, full: false, tasks: vec![], removed: vec![id("a")], volumes: None };
    Given { records: vec![assigned(vec![wanted("a", None)]), gone], ..Given::default() }.check(&["remove a"]);
}

#[test]
fn a_task_starts_when_its_store_paths_exist() {
    let given =
        |fetch| Given { records: vec![assigned(vec![wanted("a", None)])], fetches: vec![("a", fetch)], ..Given::default() };
    given(Fetch::Wanted).check(&["fetch a"]);
    given(Fetch::Started).check(&[]);
    given(Fetch::Slow { count: 2 }).check(&["report a #1 Staging Normal"]);
    given(Fetch::Failed { reason: "no cache has it".into() }).check(&["report a #1 Failed Resources"]);
    given(Fetch::Present).check(&["start a in drover-apps-web.slice", "report a #1 Starting Normal"]);
    // A status that reports the wait does not mean that the task was started before.
    let waiting = TaskStatus {
        task: id("a"),
        seq: 1,
        state: TaskState::Staging,
        reason: Reason::Normal,
        message: "fetching 2 store paths with their dependencies".into(),
        at: Timestamp(1),
        exit: None,
        invocation: None,
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    let reported = [Record::Status(Box::new(waiting)), Record::Acknowledged { task: id("a"), seq: 1 }];
    let later = |fetch| {
        let given = given(fetch);
        Given { records: given.records.iter().chain(&reported).cloned().collect(), ..given }
    };
    later(Fetch::Slow { count: 2 }).check(&[]);
    later(Fetch::Present).check(&["start a in drover-apps-web.slice", "report a #2 Starting Normal"]);
}

#[test]
fn an_invalid_description_is_an_error() {
    let mut task = wanted("a", None);
    Arc::make_mut(&mut task.spec).properties.insert("Slice".into(), "x".into());
    Given { records: vec![assigned(vec![task])], ..Given::default() }.check(&["report a #1 Error BadUnit"]);
}

#[test]
fn a_restarted_agent_adopts_units_and_stops_none() {
    let records =
        || vec![assigned(vec![wanted("a", None), wanted("b", None)]), starting("a"), starting("b"), started("b", "i2")];
    Given {
        records: records(),
        units: vec![running("a", "i1"), running("b", "i2"), running("orphan", "i3")],
        ..Given::default()
    }
    .check(&["adopt a i1", "report b #1 Running Normal"]);
}

#[test]
fn an_agent_with_an_empty_ledger_adopts_units_and_repeats_no_start() {
    let known = |name| TaskAssignment { committed_seq: 2, ..wanted(name, None) };
    let records = || vec![assigned(vec![known("a"), known("b"), wanted("c", None)])];
    Given { records: records(), units: vec![running("a", "i1")], ..Given::default() }.check(&[
        "adopt a i1",
        "report b #3 Lost UnitMissing",
        "start c in drover-apps-web.slice",
        "report c #1 Starting Normal",
    ]);
    let adopted = [records(), vec![started("a", "i1")]].concat();
    Given { records: adopted, units: vec![failed("a", "i1", 3)], in_progress: vec!["b", "c"], ..Given::default() }
        .check(&["report a #3 Failed ExitCode"]);
}

#[test]
fn a_task_with_a_kill_request_that_runs_although_the_ledger_is_empty_is_adopted_and_stopped() {
    let records = vec![assigned(vec![wanted("a", Some("scaled down"))])];
    Given { records: records.clone(), units: vec![running("a", "i1")], ..Given::default() }.check(&["adopt a i1"]);
    Given { records, ..Given::default() }.check(&["report a #1 Killed KillRequested"]);
}

#[test]
fn orphans_are_only_stopped_after_a_full_assignment() {
    let mut foreign = running("foreign", "i9");
    foreign.task = None;
    let mut misnamed = running("x", "i8");
    misnamed.task = Some(id("y"));
    let units = || {
        vec![running("orphan", "i3"), failed("orphan2", "i4", 1), exited("orphan3", "i5"), foreign.clone(), misnamed.clone()]
    };
    Given { units: units(), ..Given::default() }.check(&[]);
    Given { units: units(), has_full_assignment: true, ..Given::default() }.check(&[
        "stop drover-orphan.service: its task orphan is neither in the ledger nor assigned",
        "unload drover-orphan2.service failed=true",
        "unload drover-orphan3.service failed=false",
    ]);
}

#[test]
fn an_exited_unit_is_reported_then_unloaded_and_its_task_removed() {
    let mut records = vec![assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1")];
    Given { records: records.clone(), units: vec![failed("a", "i1", 7)], ..Given::default() }
        .check(&["report a #1 Failed ExitCode"]);
    let status = TaskStatus {
        task: id("a"),
        seq: 1,
        state: TaskState::Failed,
        reason: Reason::ExitCode,
        message: String::new(),
        at: Timestamp(1),
        exit: None,
        invocation: Some("i1".into()),
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    records.push(Record::Status(Box::new(status)));
    for (invocation, why) in [("i1", "reported as lost"), ("i2", "started manually after its task had terminated")] {
        let why = if invocation == "i1" { format!("its task was {why}") } else { format!("it was {why}") };
        Given { records: records.clone(), units: vec![running("a", invocation)], ..Given::default() }
            .check(&[&format!("stop a: {why}")]);
    }
    Given { records: records.clone(), units: vec![failed("a", "i1", 7)], ..Given::default() }
        .check(&["unload drover-a.service failed=true"]);
    Given { records: records.clone(), ..Given::default() }.check(&[]);
    records.push(Record::Acknowledged { task: id("a"), seq: 1 });
    // A stale assignment must not start a terminated task again, so it stays in the ledger until it is no longer
    // assigned.
    Given { records: records.clone(), ..Given::default() }.check(&[]);
    records.push(Record::Assigned { generation: 2, full: false, tasks: vec![], removed: vec![id("a")], volumes: None });
    Given { records, ..Given::default() }.check(&["remove a"]);
}

#[test]
fn a_kill_stops_the_recorded_start_only() {
    let records = || vec![assigned(vec![wanted("a", Some("scaled down"))]), starting("a"), started("a", "i1")];
    Given { records: records(), units: vec![running("a", "i1")], ..Given::default() }
        .check(&["stop a: scaled down", "report a #1 Killing KillRequested"]);
    Given { records: records(), units: vec![running("a", "i1")], in_progress: vec!["a"], ..Given::default() }
        .check(&["report a #1 Killing KillRequested"]);
    // Another start under its name is not drover's to stop. The journal is queried about the task's own start.
    Given { records: records(), units: vec![running("a", "i2")], ..Given::default() }
        .check(&["query journal of a Some(\"i1\")"]);
    let mut ghost = running("a", "i1");
    (ghost.is_loaded, ghost.active) = (false, ActiveState::Inactive);
    Given { records: records(), units: vec![ghost], ..Given::default() }.check(&["report a #1 Killed KillRequested"]);
}

#[test]
fn a_task_that_is_no_longer_assigned_is_stopped() {
    let gone = Record::Assigned { generation: 2, full: true, tasks: vec![], removed: vec![], volumes: None };
    let records = vec![assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1"), gone];
    Given { records, units: vec![running("a", "i1")], ..Given::default() }
        .check(&["stop a: it is no longer assigned to this node", "report a #1 Killing KillRequested"]);
}

/// The main process has exited like this, and a process that it started has not.
fn leaving(name: &str, invocation: &str, code: i32, status: i32, at: Timestamp) -> ObservedUnit {
    let main_exited_at = Some(at);
    ObservedUnit { exec_main_code: code, exec_main_status: status, main_exited_at, ..running(name, invocation) }
}

#[test]
fn a_task_terminates_when_its_last_process_has_exited() {
    let mut records = vec![assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1")];
    let long_ago = Timestamp(-1000);
    // The last process of a pipe may still be writing.
    Given { records: records.clone(), units: vec![leaving("a", "i1", 1, 0, Timestamp(8))], ..Given::default() }.check(&[]);
    // Setting the clock back does not extend that time.
    Given { records: records.clone(), units: vec![leaving("a", "i1", 1, 0, Timestamp(10))], ..Given::default() }
        .check(&["report a #1 Killing Normal"]);
    let unit = || leaving("a", "i1", 1, 0, long_ago);
    Given { records: records.clone(), units: vec![unit()], ..Given::default() }.check(&["report a #1 Killing Normal"]);
    let status = |state, reason, exit| TaskStatus {
        task: id("a"),
        seq: 1,
        state,
        reason,
        message: "why it terminated".into(),
        at: long_ago,
        exit: Some(exit),
        invocation: Some("i1".into()),
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    records.push(Record::Status(Box::new(status(TaskState::Killing, Reason::Normal, Exit::Code(0)))));
    let stop = "stop a: its main process has exited";
    Given { records: records.clone(), units: vec![unit()], ..Given::default() }.check(&[stop]);
    Given { records: records.clone(), units: vec![unit()], in_progress: vec!["a"], ..Given::default() }.check(&[]);
    let stopping = ObservedUnit { active: ActiveState::Deactivating, sub: "stop-sigterm".into(), ..unit() };
    Given { records: records.clone(), units: vec![stopping], ..Given::default() }.check(&[]);
    // However the remaining processes exit, and whether or not an agent observes it, the task's exit is that of the
    // main process, with its time.
    let killed = ObservedUnit { active: ActiveState::Failed, sub: "failed".into(), result: "timeout".into(), ..unit() };
    let gone = ObservedUnit { active: ActiveState::Inactive, is_loaded: false, ..unit() };
    for units in [vec![killed], vec![gone], vec![], vec![exited("a", "i1")]] {
        let seen = format!("{units:?}");
        let actions = Given { records: records.clone(), units, ..Given::default() }.actions();
        let [UnitAction::Report { status }] = &actions[..] else { panic!("{seen}: {actions:?}") };
        let end = (status.state, status.at, status.exit, status.message.as_str());
        assert_eq!(end, (TaskState::Finished, long_ago, Some(Exit::Code(0)), "why it terminated"), "{seen}");
    }
    // A reboot does not change it either.
    Given { records: records.clone(), boot: Some("b2"), ..Given::default() }.check(&["report a #2 Finished Normal"]);
    // systemd stops a unit whose main process failed. The failure is already reported during the stop.
    let failing = ObservedUnit {
        active: ActiveState::Deactivating,
        sub: "stop-sigterm".into(),
        result: "exit-code".into(),
        ..leaving("a", "i1", 1, 3, long_ago)
    };
    records.pop();
    Given { records: records.clone(), units: vec![failing], ..Given::default() }.check(&["report a #1 Killing ExitCode"]);
    records.push(Record::Status(Box::new(status(TaskState::Killing, Reason::ExitCode, Exit::Code(3)))));
    Given { records, units: vec![failed("a", "i1", 3)], ..Given::default() }.check(&["report a #2 Failed ExitCode"]);
}

#[test]
fn statuses_contain_the_times_of_the_main_process() {
    let records = vec![assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1")];
    let (started_at, exited_at) = (Some(Timestamp(-500)), Some(Timestamp(-100)));
    let times = |unit: ObservedUnit| ObservedUnit { main_started_at: started_at, main_exited_at: exited_at, ..unit };
    let slow = ObservedUnit { active_since: Some(Timestamp(-200)), ..running("a", "i1") };
    for (unit, at) in [
        (running("a", "i1"), started_at),
        (slow, Some(Timestamp(-200))),
        (exited("a", "i1"), exited_at),
        (failed("a", "i1", 7), exited_at),
    ] {
        let actions = Given { records: records.clone(), units: vec![times(unit)], ..Given::default() }.actions();
        let [UnitAction::Report { status }] = &actions[..] else { panic!("{actions:?}") };
        assert_eq!(Some(status.at), at, "{:?}: the time does not depend on the agent", status.state);
    }
}

#[test]
fn a_reboot_terminates_all_tasks() {
    let records = vec![assigned(vec![wanted("a", None), wanted("b", None)]), starting("a"), starting("b"), started("b", "i2")];
    Given { records, boot: Some("b2"), ..Given::default() }.check(&["report a #1 Gone Reboot", "report b #1 Gone Reboot"]);
}

#[test]
fn the_journal_is_queried_before_a_missing_unit_is_reported() {
    let records = || vec![assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1")];
    Given { records: records(), ..Given::default() }.check(&["query journal of a Some(\"i1\")"]);
    Given { records: records(), journal_results: vec![("a", JournalResult::Stopped)], ..Given::default() }
        .check(&["report a #1 Killed StoppedOnNode"]);
    Given { records: records(), journal_results: vec![("a", JournalResult::Nothing)], ..Given::default() }
        .check(&["report a #1 Lost UnitMissing"]);
    let before_the_call = vec![assigned(vec![wanted("a", None)]), starting("a")];
    Given { records: before_the_call.clone(), journal_results: vec![("a", JournalResult::Nothing)], ..Given::default() }
        .check(&["report a #1 Dropped UnitMissing"]);
    Given { records: before_the_call.clone(), unconfirmed_starts: vec!["a"], ..Given::default() }
        .check(&["query journal of a None"]);
    let nothing = vec![("a", JournalResult::Nothing)];
    Given { records: before_the_call, unconfirmed_starts: vec!["a"], journal_results: nothing, ..Given::default() }
        .check(&["start a in drover-apps-web.slice", "report a #1 Starting Normal"]);
}

#[test]
fn errors_of_systemd_are_reported() {
    let records = || vec![assigned(vec![wanted("a", None)]), starting("a")];
    let rejection = StartError::BadUnit("no such property".into());
    Given { records: records(), rejected_starts: vec![("a", rejection)], ..Given::default() }
        .check(&["report a #1 Error BadUnit"]);
    let rejection = StartError::Resources("out of memory".into());
    Given { records: records(), rejected_starts: vec![("a", rejection)], ..Given::default() }
        .check(&["report a #1 Failed Resources"]);
}

#[test]
fn units_of_others_are_not_touched() {
    let mut foreign = running("a", "i1");
    foreign.task = None;
    Given {
        records: vec![assigned(vec![wanted("a", None)])],
        units: vec![foreign],
        has_full_assignment: true,
        ..Given::default()
    }
    .check(&["report a #1 Error BadUnit"]);
}

/// A job that must not run twice, on a node without a leader. The next run may be about to start elsewhere.
#[test]
fn a_task_is_stopped_when_its_lease_expires() {
    let mut leased = wanted("a", None);
    Arc::make_mut(&mut leased.spec).lease = Some(Millis::from_secs(30));
    let records = vec![assigned(vec![leased.clone()]), starting("a"), started("a", "i1")];
    let up = || vec![running("a", "i1")];
    let (soon, over) = (Duration::from_millis(29_999), Duration::from_secs(30));
    let given = |records: &[Record], units, leaderless_for| Given {
        records: records.to_vec(),
        units,
        leaderless_for,
        has_full_assignment: true,
        ..Given::default()
    };
    given(&records, up(), soon).check(&["report a #1 Running Normal"]);
    given(&records, up(), over).check(&["report a #1 Killing AgentUnreachable"]);
    // A run that has exited by itself does not count as lost because of its remaining processes.
    let left = |at| vec![leaving("a", "i1", 1, 0, Timestamp(at))];
    given(&records, left(8), over).check(&[]);
    given(&records, left(-10_000), over).check(&["report a #1 Killing Normal"]);
    // A task without a lease keeps running.
    let unleased = [assigned(vec![wanted("a", None)]), starting("a"), started("a", "i1")];
    given(&unleased, up(), Duration::from_secs(1 << 20)).check(&["report a #1 Running Normal"]);
    // Even the shortest lease never expires while there is a leader.
    let mut shortest = leased.clone();
    Arc::make_mut(&mut shortest.spec).lease = Some(Millis(0));
    let started_once = [assigned(vec![shortest]), starting("a"), started("a", "i1")];
    given(&started_once, up(), Duration::ZERO).check(&["report a #1 Running Normal"]);
    // No task with a lease is started any more.
    given(&[assigned(vec![leased.clone()])], vec![], over).check(&["report a #1 Lost AgentUnreachable"]);
    given(&[assigned(vec![leased.clone()])], vec![], soon)
        .check(&["start a in drover-apps-web.slice", "report a #1 Starting Normal"]);
    // After its start, the agent also waits for a full assignment.
    Given { records: vec![assigned(vec![leased])], ..Given::default() }.check(&[]);

    let status = TaskStatus {
        task: id("a"),
        seq: 1,
        state: TaskState::Killing,
        reason: Reason::AgentUnreachable,
        message: "no master".into(),
        at: Timestamp(8),
        exit: None,
        invocation: Some("i1".into()),
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    };
    let finished = TaskStatus { reason: Reason::Normal, exit: Some(Exit::Code(0)), ..status.clone() };
    let finished = [&records[..], &[Record::Status(Box::new(finished))]].concat();
    given(&finished, left(-10_000), over).check(&["stop a: its main process has exited"]);
    let being_killed = [&records[..], &[Record::Status(Box::new(status))]].concat();
    // The task is stopped after that has been recorded, even if the agent has found a leader by then.
    given(&being_killed, up(), over).check(&["stop a: no master"]);
    given(&being_killed, up(), Duration::ZERO).check(&["stop a: no master"]);
    let gone =
        || vec![ObservedUnit { active: ActiveState::Inactive, is_loaded: false, was_active: true, ..running("a", "i1") }];
    given(&being_killed, gone(), Duration::ZERO).check(&["report a #2 Lost AgentUnreachable"]);
    // The task was also killed on request, so it is not repeated.
    let killed = [&being_killed[..], &[assigned(vec![wanted("a", Some("a client asked"))])]].concat();
    given(&killed, gone(), Duration::ZERO).check(&["report a #2 Killed KillRequested"]);
}

#[test]
fn simultaneous_starts_are_spread_over_slices() {
    let names: Vec<String> = (0..130).map(|n| format!("t{n:03}")).collect();
    let mut ledger = Ledger::default();
    ledger.apply(&assigned(names.iter().map(|name| wanted(name, None)).collect()));
    let input = ReconcileInput {
        ledger: &ledger,
        units: &BTreeMap::new(),
        in_progress: &BTreeSet::new(),
        journal_results: &BTreeMap::new(),
        unconfirmed_starts: &BTreeSet::new(),
        rejected_starts: &BTreeMap::new(),
        health: &BTreeMap::new(),
        changed_texts: &BTreeSet::new(),
        fetches: &BTreeMap::new(),
        starts_max: 200,
        facts: &facts("b1"),
        has_full_assignment: true,
        leaderless_for: Duration::ZERO,
        leases: &BTreeMap::new(),
        are_masters_away: false,
        now: Timestamp(1),
    };
    let actions = reconcile(&input);
    let second = actions.iter().filter(|action| describe(action).ends_with("drover-apps-web-_1.slice")).count();
    assert_eq!(second, 30);
    let few: Vec<String> = reconcile(&ReconcileInput { starts_max: 1, ..input }).iter().map(describe).collect();
    assert_eq!(
        few,
        ["start t000 in drover-apps-web.slice", "report t000 #1 Starting Normal"],
        "the other tasks wait without a status"
    );
}

#[test]
fn the_oldest_tasks_start_first_and_owners_take_turns() {
    let of = |app: &str, name: &str| {
        let mut task = wanted(name, None);
        Arc::make_mut(&mut task.spec).workload = Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(1) };
        task
    };
    let check = |assigned: &[&[TaskAssignment]], in_progress: &[&str], starts_max: usize, expect: &[&str]| {
        let mut ledger = Ledger::default();
        for (generation, tasks) in (1..).zip(assigned) {
            ledger.apply(&Record::Assigned { generation, full: false, tasks: tasks.to_vec(), removed: vec![], volumes: None });
        }
        in_progress.iter().for_each(|name| ledger.apply(&starting(name)));
        let actions = reconcile(&ReconcileInput {
            ledger: &ledger,
            units: &BTreeMap::new(),
            in_progress: &in_progress.iter().map(|name| unit_name(&id(name))).collect(),
            journal_results: &BTreeMap::new(),
            unconfirmed_starts: &BTreeSet::new(),
            rejected_starts: &BTreeMap::new(),
            health: &BTreeMap::new(),
            changed_texts: &BTreeSet::new(),
            fetches: &BTreeMap::new(),
            starts_max,
            facts: &facts("b1"),
            has_full_assignment: true,
            leaderless_for: Duration::ZERO,
            leases: &BTreeMap::new(),
            are_masters_away: false,
            now: Timestamp(1),
        });
        let started = actions.iter().filter_map(|action| match action {
            UnitAction::Start { task, .. } => Some(task.as_str()),
            _ => None,
        });
        assert_eq!(started.collect::<Vec<_>>(), expect, "after {in_progress:?}");
    };
    check(&[&[of("/a", "z")], &[of("/a", "b"), of("/a", "c")]], &[], 2, &["z", "b"]);
    let many: Vec<TaskAssignment> = ["a1", "a2", "a3", "a4"].map(|name| of("/a", name)).into();
    check(&[&many, &[of("/b", "b1"), of("/c", "c1")]], &[], 4, &["a1", "b1", "c1", "a2"]);
    check(&[&many, &[of("/b", "b1"), of("/c", "c1")]], &["a1", "a2"], 3, &["b1", "c1", "a3"]);
}

/// A machine, its journal and the masters, as far as this test needs them.
#[derive(Default)]
struct Node {
    /// On disk.
    records: Vec<Record>,
    /// State of systemd.
    units: BTreeMap<String, ObservedUnit>,
    journal: BTreeMap<String, JournalResult>,
    boot: u32,
    invocations: u32,
    /// Number of times that each task's program was executed.
    executed: BTreeMap<TaskId, u32>,
    /// State of the leader.
    generation: u64,
    desired: BTreeMap<TaskId, Option<String>>,
    statuses: BTreeMap<TaskId, TaskStatus>,
    /// Lost when the agent's process stops.
    journal_results: BTreeMap<TaskId, JournalResult>,
    unconfirmed_starts: BTreeSet<TaskId>,
    has_full_assignment: bool,
}

#[derive(Debug, Clone)]
enum Step {
    Assign(u8),
    Kill(u8),
    Expunge(u8),
    Exit(u8, i32),
    StopManually(u8),
    RestartManually(u8),
    /// One reconciliation that is interrupted after this many actions, in the middle of the next one.
    Reconcile(u8, bool),
    Acknowledge,
    FullAssignment,
    AgentCrash,
    BusLoss,
    Reboot,
    Compact,
}

impl Node {
    fn boot(&self) -> String {
        format!("boot{}", self.boot)
    }

    fn ledger(&self) -> Ledger {
        let mut ledger = Ledger::default();
        self.records.iter().for_each(|record| ledger.apply(record));
        ledger
    }

    fn step(&mut self, step: &Step) {
        let task = |n: u8| id(&format!("t{n}"));
        match step {
            Step::Assign(n) => {
                // Task ids are never reused.
                if !self.statuses.contains_key(&task(*n)) && !self.desired.contains_key(&task(*n)) {
                    self.desired.insert(task(*n), None);
                    self.generation += 1;
                }
            }
            Step::Kill(n) => {
                if let Some(kill) = self.desired.get_mut(&task(*n)) {
                    *kill = Some("asked".into());
                    self.generation += 1;
                }
            }
            Step::Expunge(n) => {
                if self.desired.remove(&task(*n)).is_some() {
                    self.generation += 1;
                    let status = TaskStatus { state: TaskState::Gone, ..blank(task(*n)) };
                    self.statuses.entry(task(*n)).or_insert(status);
                }
            }
            Step::Exit(n, code) => {
                if let Some(unit) = self.units.get_mut(&unit_name(&task(*n))).filter(|unit| unit.sub == "running") {
                    let invocation = unit.invocation.clone().unwrap();
                    *unit = if *code == 0 {
                        exited(task(*n).as_str(), &invocation)
                    } else {
                        failed(task(*n).as_str(), &invocation, *code)
                    };
                }
            }
            Step::StopManually(n) => {
                if let Some(unit) = self.units.remove(&unit_name(&task(*n))) {
                    self.journal.insert(unit.name, JournalResult::Stopped);
                    self.journal.insert(unit.invocation.unwrap(), JournalResult::Stopped);
                }
            }
            Step::RestartManually(n) => {
                if let Some(unit) = self.units.remove(&unit_name(&task(*n))) {
                    self.journal.insert(unit.invocation.unwrap(), JournalResult::Stopped);
                    self.invocations += 1;
                    let again = running(task(*n).as_str(), &format!("i{}", self.invocations));
                    self.units.insert(again.name.clone(), again);
                }
            }
            Step::Reconcile(count, call_is_made) => self.reconcile(usize::from(*count), *call_is_made),
            Step::Acknowledge => self.acknowledge(),
            Step::FullAssignment => self.receive_full_assignment(),
            Step::AgentCrash => self.crash(),
            Step::BusLoss => self.journal_results.clear(),
            Step::Reboot => {
                self.crash();
                self.boot += 1;
                self.units.clear();
            }
            Step::Compact => self.records = self.ledger().compacted(),
        }
    }

    fn crash(&mut self) {
        self.journal_results.clear();
        self.unconfirmed_starts.clear();
        self.has_full_assignment = false;
    }

    fn receive_full_assignment(&mut self) {
        self.has_full_assignment = true;
        let tasks = self.desired.iter().map(|(id, kill)| wanted(id.as_str(), kill.as_deref())).collect();
        let generation = self.generation;
        if self.ledger().accepts(generation) {
            self.records.push(Record::Assigned { generation, full: true, tasks, removed: vec![], volumes: None });
        }
    }

    fn acknowledge(&mut self) {
        for (id, task) in self.ledger().tasks {
            let Some(status) = task.status else { continue };
            if let Some(known) = self.statuses.get(&id)
                && known.state.is_terminal()
            {
                assert!(status.state.is_terminal() || known.state == TaskState::Gone, "{id} left a terminal state: {status:?}");
            }
            if status.state.is_terminal() && self.desired.remove(&id).is_some() {
                self.generation += 1;
            }
            self.records.push(Record::Acknowledged { task: id.clone(), seq: status.seq });
            self.statuses.insert(id, status);
        }
    }

    fn reconcile(&mut self, count: usize, call_is_made: bool) {
        let ledger = self.ledger();
        let actions = reconcile(&ReconcileInput {
            ledger: &ledger,
            units: &self.units,
            in_progress: &BTreeSet::new(),
            journal_results: &self.journal_results,
            unconfirmed_starts: &self.unconfirmed_starts,
            rejected_starts: &BTreeMap::new(),
            health: &BTreeMap::new(),
            changed_texts: &BTreeSet::new(),
            fetches: &BTreeMap::new(),
            starts_max: 2,
            facts: &facts(&self.boot()),
            has_full_assignment: self.has_full_assignment,
            leaderless_for: Duration::ZERO,
            leases: &BTreeMap::new(),
            are_masters_away: false,
            now: Timestamp(1),
        });
        for (at, action) in actions.iter().enumerate() {
            let is_last = at == count;
            match action {
                UnitAction::Fetch { .. } => unreachable!("no task here names store paths"),
                UnitAction::Start { task, plan, .. } => {
                    self.records.push(Record::Starting { task: task.clone(), manager_run: self.boot() });
                    self.journal_results.remove(task);
                    self.unconfirmed_starts.remove(task);
                    if !is_last || call_is_made {
                        self.start(task, &plan.name);
                    }
                    // The reply is lost with the D-Bus connection, while the agent keeps running. It is unknown whether
                    // the call arrived.
                    if is_last {
                        self.unconfirmed_starts.insert(task.clone());
                    }
                }
                UnitAction::Adopt { task, invocation } => {
                    let (task, invocation) = (task.clone(), invocation.clone());
                    self.records.push(Record::Started { task, manager_run: self.boot(), invocation });
                }
                UnitAction::Stop { task, unit, .. } => {
                    if let Some(task) = task
                        && let Phase::Started { invocation, .. } = &ledger.tasks[task].phase
                    {
                        assert_eq!(
                            self.units[unit].invocation.as_ref(),
                            Some(invocation),
                            "stopped an invocation that was not recorded"
                        );
                    }
                    assert!(task.is_some() || self.has_full_assignment, "stopped an orphan before a full assignment");
                    let stopped = self.units.remove(unit).unwrap();
                    self.journal.insert(stopped.invocation.unwrap(), JournalResult::Stopped);
                }
                UnitAction::Report { status } => {
                    let last = ledger.tasks[&status.task].status.as_ref();
                    assert_eq!(status.seq, last.map_or(1, |last| last.seq + 1));
                    self.records.push(Record::Status(status.clone()));
                }
                UnitAction::Unload { unit, .. } => {
                    let unit = self.units.remove(unit).unwrap();
                    let recorded = ledger.tasks.get(unit.task.as_ref().unwrap());
                    assert!(recorded.is_none_or(LedgerTask::is_terminal), "a unit was unloaded before its exit was recorded");
                }
                UnitAction::QueryJournal { task, invocation, .. } => {
                    let name = unit_name(task);
                    let found = self.journal.get(invocation.as_ref().unwrap_or(&name));
                    self.journal_results.insert(task.clone(), found.cloned().unwrap_or(JournalResult::Nothing));
                }
                UnitAction::RemoveTask { task } => {
                    self.records.push(Record::TaskRemoved { task: task.clone(), at: Timestamp(1) });
                }
            }
            if is_last {
                break;
            }
        }
        for (id, task) in &self.ledger().tasks {
            if task.is_terminal() {
                self.journal_results.remove(id);
            }
        }
    }

    fn start(&mut self, task: &TaskId, name: &str) {
        if self.units.contains_key(name) {
            return;
        }
        self.invocations += 1;
        self.units.insert(name.to_owned(), running(task.as_str(), &format!("i{}", self.invocations)));
        *self.executed.entry(task.clone()).or_default() += 1;
        assert_eq!(self.executed[task], 1, "{task} was executed twice");
    }

    fn recover(&mut self) {
        for _ in 0..15 {
            self.receive_full_assignment();
            self.reconcile(usize::MAX, true);
            self.acknowledge();
        }
        let ledger = self.ledger();
        for (id, kill) in &self.desired {
            assert_eq!(kill, &None, "{id} was never killed");
            let unit = &self.units[&unit_name(id)];
            assert_eq!((unit.sub.as_str(), self.statuses[id].state), ("running", TaskState::Running), "{id}");
        }
        for unit in self.units.values() {
            assert!(self.desired.contains_key(unit.task.as_ref().unwrap()), "{} was not stopped", unit.name);
        }
        assert!(ledger.tasks.keys().eq(self.desired.keys()), "the ledger contains removed tasks: {:?}", ledger.tasks.keys());
    }
}

fn blank(task: TaskId) -> TaskStatus {
    TaskStatus {
        task,
        seq: 0,
        state: TaskState::Staging,
        reason: Reason::Normal,
        message: String::new(),
        at: Timestamp(0),
        exit: None,
        invocation: None,
        usage: None,
        health: Default::default(),
        update: None,
        restarts: None,
        is_provisional: false,
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..6u8).prop_map(Step::Assign),
        2 => (0..6u8).prop_map(Step::Kill),
        1 => (0..6u8).prop_map(Step::Expunge),
        3 => ((0..6u8), (0..2i32)).prop_map(|(n, code)| Step::Exit(n, code)),
        1 => (0..6u8).prop_map(Step::StopManually),
        1 => (0..6u8).prop_map(Step::RestartManually),
        8 => ((0..6u8), any::<bool>()).prop_map(|(count, made)| Step::Reconcile(count, made)),
        4 => Just(Step::Acknowledge),
        4 => Just(Step::FullAssignment),
        2 => Just(Step::AgentCrash),
        1 => Just(Step::BusLoss),
        1 => Just(Step::Reboot),
        1 => Just(Step::Compact),
    ]
}

proptest! {
    /// Whatever happens, no task runs twice and no exit is unrecorded. Without further faults, the desired state is
    /// reached.
    #[test]
    fn faults_neither_lose_nor_double_a_task(steps in prop::collection::vec(step(), 1..80)) {
        let mut node = Node::default();
        for step in &steps {
            node.step(step);
        }
        node.recover();
    }
}
