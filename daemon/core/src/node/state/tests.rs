//! The guarantees of the agent's decision logic. The simulation tests its behaviour in a cluster.

use super::super::fetches::FetchOutcome;
use super::super::input::CallError;
use super::super::units::OBSERVED_PER_LIST;
use super::*;
use crate::model::tasks::health::{CheckResult, Verdict};
use crate::model::tasks::task::{Program, TaskSpec, TaskState, VolumeMount, Workload};
use crate::node::unit::contents_tests;
use crate::node::unit::{ActiveState, FetchPlan, ListedUnit, UnitChange, unit_name};
use std::convert::Infallible;

mod leases;
mod restarts;
mod sidecars;
mod signals;

fn at(millis: u64) -> Now {
    Now { time: Timestamp(1_000_000), monotonic: Duration::from_millis(millis) }
}

fn spec() -> TaskSpec {
    TaskSpec {
        resources: crate::model::tasks::resources::Scalars::default(),
        kill_grace: Millis(3000),
        ..TaskSpec::new(
            Workload::App { app: crate::model::ids::AppId::parse("/web").unwrap(), version: Timestamp(1) },
            Program::Shell("true".into()),
        )
    }
}

fn agent() -> AgentState {
    let mut agent = AgentState::new(Ledger::default(), NodeFacts::example(), "boot".into(), None, at(0));
    assert_eq!(persist(&mut agent), [Effect::Connect]);
    agent
}

fn persist(agent: &mut AgentState) -> Vec<Effect> {
    agent.persist(|_, _| Ok::<_, Infallible>(())).unwrap()
}

fn assigned(generation: u64, tasks: Vec<TaskAssignment>) -> Input {
    Input::Assigned(Assignment { generation, full: true, tasks, removed: vec![], volumes: BTreeSet::new() })
}

fn assign(agent: &mut AgentState, generation: u64, tasks: &[&str]) -> Result<(), Ignored> {
    let wanted = |id: &&str| TaskAssignment {
        id: TaskId::new(*id),
        spec: spec().into(),
        kill: None,
        committed_seq: 0,
        backoff: None,
        ports: vec![],
    };
    let tasks = tasks.iter().map(wanted).collect();
    agent.handle(assigned(generation, tasks), at(0))
}

/// The unit of a running task.
fn running(task: &TaskId) -> ObservedUnit {
    ObservedUnit {
        name: unit_name(task),
        is_loaded: true,
        active: ActiveState::Active,
        sub: "running".into(),
        result: "success".into(),
        was_active: true,
        invocation: Some("i1".into()),
        task: Some(task.clone()),
        ..ObservedUnit::default()
    }
}

fn signal(unit: &str, change: UnitChange) -> Input {
    Input::UnitsChanged { units: [(unit.to_owned(), change)].into(), must_relist: false }
}

/// The result of a query of the journal about a start whose invocation is unknown.
fn journal_queried(task: &TaskId, result: Option<JournalResult>) -> Completion {
    Completion::JournalQueried { task: task.clone(), unit: unit_name(task), invocation: None, result }
}

#[test]
fn a_killed_task_ends_although_the_signals_of_its_stop_are_lost() {
    let (mut agent, id) = (agent(), TaskId::new("web.1"));
    let unit = unit_name(&id);
    let step = |agent: &mut AgentState, input: Input| {
        agent.handle(input, at(0)).unwrap();
        agent.reconcile(at(0));
        persist(agent)
    };
    let task =
        TaskAssignment { id: id.clone(), spec: spec().into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] };
    step(&mut agent, assigned(1, vec![task.clone()]));
    step(&mut agent, Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![running(&id)] }));
    let stops = step(&mut agent, assigned(2, vec![TaskAssignment { kill: Some("unwanted".into()), ..task }]));
    assert!(matches!(&stops[..], [Effect::Stop { .. }]), "{stops:?}");

    let failed = ObservedUnit { active: ActiveState::Failed, sub: "failed".into(), result: "timeout".into(), ..running(&id) };
    for (observed, is_stopped_again) in [(running(&id), true), (failed, false)] {
        let effects = step(&mut agent, Input::Completed(Completion::Stopped { unit: unit.clone(), outcome: Ok(()) }));
        assert_eq!(effects, [Effect::QueryUnit { unit: unit.clone() }]);
        let observed = Completion::Observed { unit: unit.clone(), outcome: Ok(Some(Box::new(observed))) };
        assert_eq!(step(&mut agent, Input::Completed(observed)) == stops, is_stopped_again);
    }
    assert_eq!(agent.ledger().tasks[&id].status.as_ref().unwrap().state, TaskState::Killed);

    // `reset-failed` also succeeds if an operator has started the unit again.
    let effects = step(&mut agent, Input::Completed(Completion::Stopped { unit: unit.clone(), outcome: Ok(()) }));
    assert_eq!(effects, [Effect::QueryUnit { unit }]);
}

#[test]
fn the_directory_of_a_destroyed_volume_is_removed_once_no_task_uses_it() {
    let mut agent = agent();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    let volume = VolumeKey { reservation: 1, id: "data".into(), created_at: Timestamp(1) };
    let mount = VolumeMount { volume: volume.clone(), path: "data".into() };
    let spec = TaskSpec { volumes: vec![mount], ..spec() };
    let task =
        TaskAssignment { id: TaskId::new("a"), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] };
    for (generation, tasks, volumes, removed) in [
        (1, vec![task.clone()], BTreeSet::from([volume.clone()]), vec![]),
        (2, vec![task], BTreeSet::new(), vec![]),
        (3, vec![], BTreeSet::new(), vec![volume.clone()]),
    ] {
        let assignment = Assignment { generation, full: true, tasks, removed: vec![], volumes };
        agent.handle(Input::Assigned(assignment), at(0)).unwrap();
        if generation == 3 {
            agent.reconcile(at(10));
        }
        (0..GARBAGE_TICKS).for_each(|_| agent.handle(Input::Tick, at(0)).unwrap());
        let found = persist(&mut agent).into_iter().find_map(|effect| match effect {
            Effect::CollectGarbage { volumes, .. } => Some(volumes),
            _ => None,
        });
        assert_eq!(found.unwrap_or_default(), removed, "generation {generation}");
    }
    let removed = Completion::GarbageCollected { tasks: vec![], volumes: vec![volume.clone()], succeeded: true };
    agent.handle(Input::Completed(removed), at(0)).unwrap();
    for (generation, volumes) in [(4, BTreeSet::from([volume.clone()])), (5, BTreeSet::new())] {
        let assignment = Assignment { generation, full: true, tasks: vec![], removed: vec![], volumes };
        agent.handle(Input::Assigned(assignment), at(0)).unwrap();
    }
    let effects = persist(&mut agent);
    let is_removed = |effect: &Effect| matches!(effect, Effect::CollectGarbage { volumes, .. } if *volumes == [volume.clone()]);
    assert!(effects.iter().any(is_removed), "immediately if no task uses it: {effects:?}");
}

#[test]
fn effects_and_statuses_wait_until_their_records_are_persisted() {
    let mut agent = agent();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    agent.handle(Input::LeaderConnected, at(0)).unwrap();
    assign(&mut agent, 1, &["a"]).unwrap();
    agent.reconcile_if_due(at(10));
    assert_eq!(agent.take_statuses(at(50)), [], "the status is not persisted yet");
    agent.persist(|_, _| Err("the disk is full")).expect_err("the effects are not returned either");
    let mut written = Vec::new();
    let effects = agent.persist(|records, ledger| {
        written = records.to_vec();
        assert_eq!(ledger.generation, 1);
        Ok::<_, Infallible>(())
    });
    let starting = Record::Starting { task: TaskId::new("a"), manager_run: "boot/1".into() };
    assert!(written.contains(&starting), "{written:?}");
    assert!(matches!(&effects.unwrap()[..], [Effect::Start { task, .. }] if task.as_str() == "a"));
    let states: Vec<TaskState> = agent.take_statuses(at(50)).iter().map(|status| status.state).collect();
    assert_eq!(states, [TaskState::Starting]);
}

#[test]
fn no_status_is_sent_before_the_units_are_known() {
    let mut agent = agent();
    agent.handle(Input::LeaderConnected, at(0)).unwrap();
    assert_eq!(agent.send_at(), None);
    assign(&mut agent, 1, &["a"]).unwrap();
    agent.reconcile_if_due(at(10));
    assert_eq!(persist(&mut agent), []);
    assert_eq!(agent.send_at(), None);
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(20)).unwrap();
    agent.reconcile_if_due(at(20));
    assert_eq!(persist(&mut agent).len(), 1, "a start");
    assert_eq!(agent.send_at(), Some(Duration::from_millis(40)), "statuses are collected for a moment and sent together");
}

/// D-Bus is disconnected during a call to start a unit, and systemd creates the unit while the journal is queried. Its signals
/// are lost.
#[test]
fn a_unit_that_is_created_after_the_reply_was_lost_belongs_to_its_task() {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let unit = unit_name(&task);
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    assign(&mut agent, 1, &["a"]).unwrap();
    agent.reconcile_if_due(at(10));
    assert!(matches!(&persist(&mut agent)[..], [Effect::Start { .. }]));
    agent.handle(Input::BusLost, at(20)).unwrap();
    let outcome = StartOutcome::Unknown;
    agent.handle(Input::Completed(Completion::Started { task: task.clone(), unit: unit.clone(), outcome }), at(20)).unwrap();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(30)).unwrap();
    agent.handle(Input::Tick, at(30)).unwrap();
    agent.reconcile_if_due(at(40));
    assert!(matches!(&persist(&mut agent)[..], [Effect::Connect, Effect::QueryJournal { .. }]));

    agent.handle(Input::Completed(journal_queried(&task, Some(JournalResult::Nothing))), at(60)).unwrap();
    agent.reconcile_if_due(at(70));
    assert!(matches!(&persist(&mut agent)[..], [Effect::Start { .. }]), "{:?}", agent.ledger().tasks[&task].status);
    let outcome = StartOutcome::Exists;
    agent.handle(Input::Completed(Completion::Started { task: task.clone(), unit: unit.clone(), outcome }), at(80)).unwrap();
    assert_eq!(persist(&mut agent), [Effect::QueryUnit { unit: unit.clone() }]);
    agent.handle(Input::Completed(Completion::Observed { unit, outcome: Ok(Some(Box::new(running(&task)))) }), at(90)).unwrap();
    agent.reconcile_if_due(at(100));
    let status = agent.ledger().tasks[&task].status.as_ref();
    assert_eq!(status.map(|status| status.state), Some(TaskState::Running));
}

/// systemd skips a start after a daemon-reload, and reports its job as done.
#[test]
fn a_start_that_systemd_skipped_is_repeated() {
    for (outcome, is_repeated) in [(StartOutcome::Started, true), (StartOutcome::JobFailed, false)] {
        let (mut agent, task) = (agent(), TaskId::new("a"));
        let unit = unit_name(&task);
        agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
        assign(&mut agent, 1, &["a"]).unwrap();
        agent.reconcile_if_due(at(10));
        assert!(matches!(&persist(&mut agent)[..], [Effect::Start { .. }]));
        agent
            .handle(Input::Completed(Completion::Started { task: task.clone(), unit: unit.clone(), outcome }), at(20))
            .unwrap();
        assert_eq!(persist(&mut agent), [Effect::QueryUnit { unit: unit.clone() }]);
        agent.handle(Input::Completed(Completion::Observed { unit: unit.clone(), outcome: Ok(None) }), at(30)).unwrap();
        agent.reconcile_if_due(at(40));
        assert!(matches!(&persist(&mut agent)[..], [Effect::QueryJournal { .. }]));
        agent.handle(Input::Completed(journal_queried(&task, Some(JournalResult::Nothing))), at(50)).unwrap();
        agent.reconcile_if_due(at(60));
        let is_started = matches!(&persist(&mut agent)[..], [Effect::Start { .. }]);
        let state = agent.ledger().tasks[&task].status.as_ref().map(|status| status.state);
        let expected = if is_repeated { TaskState::Starting } else { TaskState::Dropped };
        assert_eq!((is_started, state), (is_repeated, Some(expected)));
    }
}

/// Ten failed queries are enough to start the task again, but not one more after that start.
#[test]
fn failed_queries_of_the_journal_count_for_one_start() {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let unit = unit_name(&task);
    assign(&mut agent, 1, &["a"]).unwrap();
    let mut millis = 0;
    let mut complete = |completion| {
        millis += 1000;
        agent.handle(Input::Completed(completion), at(millis)).unwrap();
        agent.handle(Input::Tick, at(millis)).unwrap();
        agent.reconcile_if_due(at(millis + 20));
        persist(&mut agent).pop()
    };
    let mut effect = complete(Completion::Connected { manager_started_at: 1, units: vec![] });
    for _ in 0..2 {
        assert!(matches!(effect, Some(Effect::Start { .. })), "{effect:?}");
        complete(Completion::Started { task: task.clone(), unit: unit.clone(), outcome: StartOutcome::Started });
        effect = complete(Completion::Observed { unit: unit.clone(), outcome: Ok(None) });
        for _ in 0..JOURNAL_QUERIES_MAX {
            assert!(matches!(effect, Some(Effect::QueryJournal { .. })), "{effect:?}");
            effect = complete(journal_queried(&task, None));
        }
    }
}

#[test]
fn an_older_assignment_is_ignored_and_the_same_one_writes_no_record() {
    let mut agent = agent();
    assign(&mut agent, 2, &["a"]).unwrap();
    assert_eq!(assign(&mut agent, 1, &[]), Err(Ignored::OlderAssignment { received: 1, current: 2 }));
    persist(&mut agent);
    assign(&mut agent, 2, &["a"]).unwrap();
    agent.persist(|records, _| -> Result<(), Infallible> { panic!("{records:?}") }).unwrap();
}

#[test]
fn processes_that_outlive_the_main_process_are_stopped_after_a_while() {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let unit = ObservedUnit { exec_main_code: 1, main_exited_at: Some(at(0).time), ..running(&task) };
    assign(&mut agent, 1, &["a"]).unwrap();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![unit] }), at(0)).unwrap();
    agent.reconcile_if_due(at(10));
    assert_eq!(persist(&mut agent), []);
    let again = agent.reconcile_at().expect("a reconciliation is scheduled");
    assert!(again <= at(10).monotonic + LEFTOVER_PROCESSES_GRACE.to_duration());
    agent.handle(Input::Acknowledged(vec![]), at(20)).unwrap();
    assert_eq!(agent.reconcile_at(), Some(at(20).monotonic), "other changes do not wait for it");
    agent.reconcile_if_due(Now { time: at(0).time + LEFTOVER_PROCESSES_GRACE, monotonic: again });
    assert!(matches!(&persist(&mut agent)[..], [Effect::Stop { .. }]), "{:?}", agent.ledger().tasks[&task].status);
}

/// The main process exits while the unit is being queried. systemd's list does not show the difference.
#[test]
fn a_unit_that_changes_during_a_query_is_queried_again() {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let unit = unit_name(&task);
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    let seen = |exec_main_code| ObservedUnit { exec_main_code, ..running(&task) };
    let reply = |code| Input::Completed(Completion::Observed { unit: unit.clone(), outcome: Ok(Some(Box::new(seen(code)))) });
    let query = || [Effect::QueryUnit { unit: unit.clone() }];
    agent.handle(signal(&unit, UnitChange::of(seen(0))), at(10)).unwrap();
    assert_eq!(persist(&mut agent), query());
    agent.handle(signal(&unit, UnitChange::of(seen(1))), at(20)).unwrap();
    agent.handle(reply(0), at(30)).unwrap();
    assert_eq!(persist(&mut agent), query());
    agent.handle(reply(1), at(40)).unwrap();
    assert_eq!(persist(&mut agent), []);
    assert_eq!(agent.units()[&unit].exec_main_code, 1);
}

/// The masters' timeout starts with the last contact, and so does the node's, however often its agent restarts in the meantime.
#[test]
fn a_restart_of_the_agent_does_not_prolong_a_lease() {
    let (task, minute) = (TaskId::new("a"), 60_000);
    let leased = TaskSpec { lease: Some(Millis(5 * minute)), ..spec() };
    let wanted =
        TaskAssignment { id: task.clone(), spec: leased.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] };
    let mut ledger = Ledger::default();
    ledger.apply(&Record::Assigned { generation: 1, full: true, tasks: vec![wanted], removed: vec![], volumes: None });
    ledger.apply(&Record::Started { task: task.clone(), manager_run: "boot/1".into(), invocation: "i1".into() });
    let unit = running(&task);
    let restarted = at(14 * minute);
    for (last_contact, expected) in [(10, TaskState::Running), (9, TaskState::Killing)] {
        let facts = agent().facts;
        let mut agent =
            AgentState::new(ledger.clone(), facts, "boot".into(), Some(at(last_contact * minute).monotonic), restarted);
        agent
            .handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![unit.clone()] }), restarted)
            .unwrap();
        agent.reconcile_if_due(at(14 * minute + 10));
        let status = agent.ledger().tasks[&task].status.as_ref();
        assert_eq!(status.map(|status| status.state), Some(expected), "last contact at minute {last_contact}");
    }
}

/// An agent that was paused for minutes, or whose machine was suspended, has lost its leader. The masters' timeout has
/// continued.
#[test]
fn a_pause_of_the_agent_does_not_prolong_a_lease() {
    let (task, minute) = (TaskId::new("a"), 60_000);
    let leased = TaskSpec { lease: Some(Millis(5 * minute)), ..spec() };
    for (since, expected) in [(10, TaskState::Running), (9, TaskState::Killing)] {
        let mut agent = agent();
        agent
            .handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![running(&task)] }), at(0))
            .unwrap();
        agent.handle(Input::LeaderConnected, at(0)).unwrap();
        let tasks = vec![TaskAssignment {
            id: task.clone(),
            spec: leased.clone().into(),
            kill: None,
            committed_seq: 0,
            backoff: None,
            ports: vec![],
        }];
        agent.handle(assigned(1, tasks), at(0)).unwrap();
        agent.reconcile_if_due(at(10));
        agent.handle(Input::LeaderLost { since: at(since * minute).monotonic }, at(14 * minute)).unwrap();
        agent.reconcile_if_due(at(14 * minute + 10));
        let status = agent.ledger().tasks[&task].status.as_ref();
        assert_eq!(status.map(|status| status.state), Some(expected), "without a leader since minute {since}");
    }
}

/// A main process exits while another process of its unit keeps running, and systemd's signal is lost. The list of
/// units does not change.
#[test]
fn the_regular_query_finds_an_exit_whose_signal_was_lost() {
    let mut agent = agent();
    let tasks: Vec<TaskId> = (0..OBSERVED_PER_LIST + 4).map(|n| TaskId::new(format!("{n:02}"))).collect();
    let names: Vec<&str> = tasks.iter().map(TaskId::as_str).collect();
    assign(&mut agent, 1, &names).unwrap();
    agent
        .handle(
            Input::Completed(Completion::Connected { manager_started_at: 1, units: tasks.iter().map(running).collect() }),
            at(0),
        )
        .unwrap();
    agent.reconcile_if_due(at(10));
    persist(&mut agent);
    let mut seen = BTreeSet::new();
    for _ in 0..2 {
        (0..RESYNC_TICKS).for_each(|_| agent.handle(Input::Tick, at(20)).unwrap());
        assert_eq!(persist(&mut agent), [Effect::List]);
        let list = |task| ListedUnit { name: unit_name(task), active: "active".into(), sub: "running".into() };
        agent.handle(Input::Completed(Completion::Listed { units: Some(tasks.iter().map(list).collect()) }), at(20)).unwrap();
        let queries = persist(&mut agent);
        assert_eq!(queries.len(), OBSERVED_PER_LIST);
        for query in queries {
            let Effect::QueryUnit { unit } = query else { panic!("{query:?}") };
            let task = tasks.iter().find(|task| unit_name(task) == unit).unwrap();
            let ended = ObservedUnit { exec_main_code: 1, ..running(task) };
            let found = if *task == tasks[OBSERVED_PER_LIST] { ended } else { running(task) };
            agent
                .handle(
                    Input::Completed(Completion::Observed { unit: unit.clone(), outcome: Ok(Some(Box::new(found))) }),
                    at(20),
                )
                .unwrap();
            seen.insert(unit);
        }
    }
    assert_eq!(seen.len(), tasks.len(), "each unit is queried");
    agent.reconcile_if_due(at(40));
    let stopped = Some(tasks[OBSERVED_PER_LIST].clone());
    assert!(matches!(&persist(&mut agent)[..], [Effect::Stop { task, .. }] if *task == stopped));
}

/// The list in progress may be from before the signals that were lost.
#[test]
fn units_are_listed_again_if_signals_are_lost_during_a_list() {
    let mut agent = agent();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    let lost = || Input::UnitsChanged { units: BTreeMap::new(), must_relist: true };
    let listed = || Input::Completed(Completion::Listed { units: Some(vec![]) });
    for (input, effects) in [(lost(), vec![Effect::List]), (lost(), vec![]), (listed(), vec![Effect::List]), (listed(), vec![])]
    {
        agent.handle(input, at(10)).unwrap();
        assert_eq!(persist(&mut agent), effects);
    }
}

#[test]
fn a_change_of_health_is_reported_once() {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    agent.handle(Input::LeaderConnected, at(0)).unwrap();
    assign(&mut agent, 1, &["a"]).unwrap();
    agent
        .handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![running(&task)] }), at(0))
        .unwrap();
    agent.reconcile_if_due(at(10));
    persist(&mut agent);
    let first = agent.take_statuses(at(50)).pop().unwrap();
    assert_eq!((first.state, first.health.is_empty()), (TaskState::Running, true));
    let failing = CheckResult { verdict: Verdict::Failing, consecutive_failures: 1, ..CheckResult::default() };
    let health = |result: &CheckResult| Health { checks: vec![result.clone()], ..Health::default() };
    let mut report = |result: &CheckResult, millis: u64| {
        let health = Box::new(health(result));
        agent.handle(Input::Health { task: task.clone(), health }, at(millis)).unwrap();
        agent.reconcile_if_due(at(millis + 20));
        persist(&mut agent);
        agent.take_statuses(at(millis + 50))
    };
    let statuses = report(&failing, 100);
    assert_eq!(
        (statuses[0].seq, statuses[0].state, statuses[0].health.verdict()),
        (first.seq + 1, TaskState::Running, Verdict::Failing)
    );
    assert_eq!(report(&CheckResult { consecutive_failures: 2, ..failing }, 200), [], "the verdict is the same");
}

/// A node with one running task that sends notifications to systemd.
fn with_notifying_task() -> (AgentState, TaskId) {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let spec = TaskSpec { properties: [("Type".to_owned(), "notify".to_owned())].into(), ..spec() };
    let tasks = vec![TaskAssignment {
        id: task.clone(),
        spec: spec.into(),
        kill: None,
        committed_seq: 0,
        backoff: None,
        ports: vec![],
    }];
    agent.handle(Input::LeaderConnected, at(0)).unwrap();
    agent.handle(assigned(1, tasks), at(0)).unwrap();
    agent
        .handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![running(&task)] }), at(0))
        .unwrap();
    agent.reconcile_if_due(at(10));
    persist(&mut agent);
    agent.take_statuses(at(50));
    (agent, task)
}

#[test]
fn status_texts_are_reported_less_and_less_often() {
    let (mut agent, task) = with_notifying_task();
    let mut reported = Vec::new();
    for second in 1..=3600 {
        for n in 0..10 {
            let now = at(second * 1000 + n);
            let status_text = format!("{second}.{n} {}", "é".repeat(200));
            let change = UnitChange::of(ObservedUnit { status_text, ..running(&task) });
            let is_due = agent.reconcile_at().is_some();
            agent.handle(signal(&unit_name(&task), change), now).unwrap();
            assert_eq!(agent.reconcile_at().is_some(), is_due, "a new text alone does not cause a reconciliation");
        }
        agent.handle(Input::Tick, at(second * 1000 + 20)).unwrap();
        agent.reconcile_if_due(at(second * 1000 + 40));
        persist(&mut agent);
        reported.extend(agent.take_statuses(at(second * 1000 + 80)).into_iter().map(|status| (second, status)));
    }
    let seconds: Vec<u64> = reported.iter().map(|(second, _)| *second).collect();
    assert_eq!(seconds, [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1624, 2224, 2824, 3424]);
    assert!(reported.iter().all(|(_, status)| (255..=256).contains(&status.health.status_text.len())));
}

#[test]
fn a_task_that_can_extend_its_stop_timeout_is_killed_in_time() {
    let (mut agent, task) = with_notifying_task();
    assign(&mut agent, 2, &[]).unwrap();
    agent.reconcile_if_due(at(100));
    let expect = Some(Duration::from_secs(8));
    assert!(matches!(&persist(&mut agent)[..], [Effect::Stop { kill_after, .. }] if *kill_after == expect));
    // The agent restarts while the task stops.
    let ledger = agent.ledger().clone();
    let mut agent = AgentState::new(ledger, agent.facts.clone(), "boot".into(), None, at(0));
    let ending = ObservedUnit { active: ActiveState::Deactivating, sub: "stop-sigterm".into(), ..running(&task) };
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![ending] }), at(0)).unwrap();
    agent.reconcile_if_due(at(10));
    let effects = persist(&mut agent);
    assert!(matches!(&effects[..], [Effect::Connect, Effect::Stop { kill_after, .. }] if *kill_after == expect), "{effects:?}");
}

/// A node with Nix and these tasks, each with the store paths that it names.
fn with_store(tasks: &[(&str, &str)]) -> AgentState {
    let mut agent = agent();
    agent.facts.nix_store = Some("/usr/bin/nix-store".into());
    agent.handle(Input::LeaderConnected, at(0)).unwrap();
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    assign_with_paths(&mut agent, 1, tasks);
    agent.reconcile_if_due(at(10));
    agent
}

fn assign_with_paths(agent: &mut AgentState, generation: u64, tasks: &[(&str, &str)]) {
    let wanted = |(id, paths): &(&str, &str)| {
        let paths: Vec<String> = paths.chars().map(|hash| crate::model::tasks::store_paths::tests::path(hash, "x")).collect();
        let spec = TaskSpec { program: Program::Shell(paths.join(" ")), ..spec() };
        TaskAssignment { id: TaskId::new(*id), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] }
    };
    let tasks = tasks.iter().map(wanted).collect();
    agent.handle(assigned(generation, tasks), at(0)).unwrap();
}

/// The effects as text, and the plans of fetches.
fn describe(effects: Vec<Effect>) -> (Vec<String>, Vec<FetchPlan>) {
    let mut plans = Vec::new();
    let describe_effect = |effect| match effect {
        Effect::Start { task, .. } => format!("start {task}"),
        Effect::Stop { unit, .. } => format!("stop {}", unit.split_inclusive("fetch").next().unwrap()),
        Effect::Fetch { task, plan } => {
            plans.push(*plan);
            format!("fetch for {task}")
        }
        Effect::Download { task, .. } => format!("download for {task}"),
        Effect::PrepareVolumes { task } => format!("volumes for {task}"),
        Effect::JoinNetwork { task } => format!("network for {task}"),
        Effect::FetchContents { task, .. } => format!("contents for {task}"),
        Effect::Pull { task, plan } => format!("pull for {task} with {:?}", plan.secret.map(|(_, file)| file)),
        other => format!("{other:?}"),
    };
    (effects.into_iter().map(describe_effect).collect(), plans)
}

fn fetched(agent: &mut AgentState, plan: &FetchPlan, outcome: FetchOutcome, millis: u64) -> Vec<String> {
    agent.handle(Input::Completed(Completion::Fetched { paths: plan.paths.clone(), outcome }), at(millis)).unwrap();
    agent.reconcile_if_due(at(millis + 10));
    describe(persist(agent)).0
}

fn states(agent: &AgentState) -> Vec<(TaskState, String)> {
    agent.ledger().tasks.values().filter_map(|task| task.status.clone()).map(|status| (status.state, status.message)).collect()
}

#[test]
fn tasks_with_the_same_store_paths_share_one_fetch() {
    let mut agent = with_store(&[("a", "ab"), ("b", "ba"), ("c", ""), ("d", "d")]);
    let (done, plans) = describe(persist(&mut agent));
    assert_eq!(done, ["fetch for a", "fetch for d", "start c"]);
    assert_eq!(agent.store_paths().len(), 3);
    assert_eq!(fetched(&mut agent, &plans[0], FetchOutcome::Present, 100), ["start a", "start b"]);
    assert_eq!(fetched(&mut agent, &plans[1], FetchOutcome::Failed("no cache has it".into()), 200), [""; 0]);
    let why = "its store paths cannot be fetched: no cache has it".to_owned();
    assert_eq!(states(&agent)[3], (TaskState::Failed, why));
    agent.handle(Input::Tick, at(300)).unwrap();
    assert_eq!(agent.store_paths().len(), 2, "paths that no task needs are not protected");
}

#[test]
fn a_long_fetch_is_reported_and_an_incomplete_one_repeated() {
    let mut agent = with_store(&[("a", "a")]);
    let (_, plans) = describe(persist(&mut agent));
    agent.handle(Input::Tick, at(1000)).unwrap();
    agent.reconcile_if_due(at(1010));
    assert_eq!((describe(persist(&mut agent)).0, states(&agent)), (vec![], vec![]));
    assert_eq!(fetched(&mut agent, &plans[0], FetchOutcome::NotRun, 1500), [""; 0]);
    agent.handle(Input::Tick, at(3000)).unwrap();
    agent.reconcile_if_due(at(3010));
    assert_eq!(describe(persist(&mut agent)).0, ["fetch for a"]);
    assert_eq!(states(&agent), [(TaskState::Staging, "fetching 1 store path with its dependencies".to_owned())]);
    // The agent restarts during the fetch.
    let mut agent = AgentState::new(agent.ledger().clone(), agent.facts.clone(), "boot".into(), None, at(0));
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    agent.reconcile_if_due(at(10));
    let (done, plans) = describe(persist(&mut agent));
    assert_eq!(done, ["Connect", "fetch for a"]);
    assert_eq!(fetched(&mut agent, &plans[0], FetchOutcome::Present, 100), ["start a"]);
}

#[test]
fn a_fetch_is_stopped_when_no_task_needs_it() {
    let mut agent = with_store(&[("a", "a")]);
    let (_, plans) = describe(persist(&mut agent));
    assign_with_paths(&mut agent, 2, &[]);
    agent.reconcile_if_due(at(100));
    agent.handle(Input::Tick, at(1000)).unwrap();
    assert_eq!(describe(persist(&mut agent)).0, ["stop droverd-fetch"]);
    assert_eq!(fetched(&mut agent, &plans[0], FetchOutcome::NotRun, 1100), [""; 0]);
    agent.handle(Input::Tick, at(2000)).unwrap();
    assert_eq!(describe(persist(&mut agent)).0, [""; 0]);
}

#[test]
fn stopping_a_fetch_is_repeated_at_intervals() {
    let mut agent = with_store(&[("a", "a")]);
    persist(&mut agent);
    assign_with_paths(&mut agent, 2, &[]);
    agent.reconcile_if_due(at(100));
    let stops = (1..=61).filter(|second| {
        agent.handle(Input::Tick, at(1000 * second)).unwrap();
        describe(persist(&mut agent)).0.iter().any(|effect| effect == "stop droverd-fetch")
    });
    // Each call waits for systemd's reply, and their number is limited.
    assert_eq!(stops.collect::<Vec<_>>(), [1, 31, 61]);
}

fn with_contents(tasks: Vec<(&str, TaskSpec)>) -> AgentState {
    let mut agent = AgentState::new(Ledger::default(), contents_tests::facts(), "boot".into(), None, at(0));
    persist(&mut agent);
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    let wanted = |(id, spec): (&str, TaskSpec)| TaskAssignment {
        id: TaskId::new(id),
        spec: spec.into(),
        kill: None,
        committed_seq: 0,
        backoff: None,
        ports: vec![],
    };
    agent.handle(assigned(1, tasks.into_iter().map(wanted).collect()), at(0)).unwrap();
    agent
}

/// The effects of an input.
fn after(agent: &mut AgentState, input: Input, millis: u64) -> Vec<String> {
    agent.handle(input, at(millis)).unwrap();
    agent.reconcile_if_due(at(millis + 10));
    describe(persist(agent)).0
}

fn contents_fetched(task: &str, outcome: FetchOutcome) -> Input {
    Input::Completed(Completion::ContentsFetched { task: TaskId::new(task), outcome })
}

#[test]
fn a_task_waits_for_its_contents_through_a_restart_of_the_agent() {
    let spec = || contents_tests::spec(&["A"], &[]);
    let mut agent = with_contents(vec![("a", spec()), ("b", spec()), ("c", spec()), ("d", contents_tests::spec(&[], &[]))]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["contents for a", "contents for b", "contents for c", "start d"]);
    assert_eq!(after(&mut agent, contents_fetched("a", FetchOutcome::NotRun), 100), [""; 0]);
    assert_eq!(after(&mut agent, contents_fetched("b", FetchOutcome::Failed("no key".into())), 200), [""; 0]);
    assert_eq!(after(&mut agent, contents_fetched("c", FetchOutcome::Present), 300), ["start c"]);
    assert_eq!(after(&mut agent, Input::Tick, 3000), ["contents for a"]);
    let waiting = (TaskState::Staging, "waiting for its secrets and files from the leader".to_owned());
    assert_eq!(states(&agent)[..2], [waiting, (TaskState::Failed, "it cannot get its secrets and files: no key".to_owned())]);

    let mut agent = AgentState::new(agent.ledger().clone(), agent.facts.clone(), "boot".into(), None, at(0));
    let units = ["c", "d"].map(|task| running(&TaskId::new(task))).into();
    let connected = Input::Completed(Completion::Connected { manager_started_at: 1, units });
    assert_eq!(after(&mut agent, connected, 0), ["Connect", "contents for a"], "a task that runs has its contents");
    assert_eq!(after(&mut agent, contents_fetched("a", FetchOutcome::Present), 100), ["start a"]);
}

#[test]
fn a_single_start_follows_its_contents_immediately() {
    let spec = || contents_tests::spec(&["A"], &[]);
    let mut agent = with_contents(vec![("a", spec()), ("b", spec())]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["contents for a", "contents for b"]);
    for (task, millis, expected) in [("a", 11, &["start a"][..]), ("b", 12, &[])] {
        agent.handle(contents_fetched(task, FetchOutcome::Present), at(millis)).unwrap();
        agent.reconcile_if_due(at(millis));
        assert_eq!(describe(persist(&mut agent)).0, expected);
    }
    assert_eq!(agent.reconcile_at(), Some(at(21).monotonic));
}

#[test]
fn a_task_that_waits_for_its_contents_can_be_killed() {
    let spec = contents_tests::spec(&[], &["a"]);
    let mut agent = with_contents(vec![("a", spec.clone())]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["contents for a"]);
    let kill = Some("scaled down".to_owned());
    let killed =
        TaskAssignment { id: TaskId::new("a"), spec: spec.into(), kill, committed_seq: 0, backoff: None, ports: vec![] };
    assert_eq!(after(&mut agent, assigned(2, vec![killed]), 100), [""; 0]);
    assert_eq!(states(&agent)[0].0, TaskState::Killed);
    assert_eq!(after(&mut agent, Input::Tick, 1000), [""; 0]);
    assert_eq!(after(&mut agent, contents_fetched("a", FetchOutcome::Present), 1100), [""; 0]);
}

#[test]
fn a_pull_with_a_secret_follows_the_contents_and_serves_no_task_without_it() {
    let public = contents_tests::in_image(contents_tests::spec(&[], &[]));
    let (mut private, secret) = (public.clone(), Some(contents_tests::secret("/registry")));
    private.options.pull_secret = secret.clone();
    let source = public.image.as_ref().unwrap().source.clone();
    let mut agent = with_contents(vec![("a", private), ("b", public)]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["contents for a", "pull for b with None"]);
    assert_eq!(after(&mut agent, Input::Tick, 3000), [""; 0]);
    let pull = r#"pull for a with Some("/run/drover/contents/a/registry")"#;
    assert_eq!(after(&mut agent, contents_fetched("a", FetchOutcome::Present), 3100), [pull]);
    assert_eq!(after(&mut agent, Input::Tick, 6000), [""; 0]);
    assert_eq!(states(&agent)[0].1, "pulling the image shop");
    let pulled = Completion::Pulled { source, secret, outcome: FetchOutcome::Present };
    assert_eq!(after(&mut agent, Input::Completed(pulled), 6100), ["start a"]);
}

#[test]
fn the_archive_of_an_image_is_fetched_first_and_kept() {
    let mut spec = contents_tests::in_image(contents_tests::spec(&[], &[]));
    let (archive, inside) = (
        crate::model::tasks::store_paths::tests::path('a', "web.tar.gz"),
        crate::model::tasks::store_paths::tests::path('b', "web"),
    );
    let image = spec.image.as_mut().unwrap();
    (image.source.reference, image.arguments) = (archive.clone(), vec![inside]);
    let source = image.source.clone();
    let mut agent = with_contents(Vec::new());
    agent.facts.nix_store = Some("/usr/bin/nix-store".into());
    let task =
        TaskAssignment { id: TaskId::new("a"), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] };
    assert_eq!(after(&mut agent, assigned(2, vec![task]), 100), ["fetch for a"]);
    let paths = std::sync::Arc::new(source.store_path().into_iter().collect());
    let fetched = Completion::Fetched { paths, outcome: FetchOutcome::Present };
    assert_eq!(after(&mut agent, Input::Completed(fetched), 200), ["pull for a with None"]);
    let pulled = Completion::Pulled { source, secret: None, outcome: FetchOutcome::Present };
    assert_eq!(after(&mut agent, Input::Completed(pulled), 300), ["start a"]);
    assert_eq!(agent.store_paths().iter().map(ToString::to_string).collect::<Vec<_>>(), [archive]);
}

#[test]
fn downloads_come_last_need_the_grants_of_their_task_and_stop_with_it() {
    let mut spec = contents_tests::spec(&[], &[]);
    spec.options.downloads = vec![crate::model::tasks::download::Download::new("http://me:s3cret@files/s3cret")];
    let (image, not_granted) = (contents_tests::in_image(spec.clone()), TaskSpec { user: Some("www".into()), ..spec.clone() });
    let source = image.image.as_ref().unwrap().source.clone();
    let mut agent = with_contents(vec![("a", image), ("b", spec.clone()), ("c", spec.clone()), ("d", not_granted)]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["pull for a with None", "download for b", "download for c"]);
    let pulled = Completion::Pulled { source, secret: None, outcome: FetchOutcome::Present };
    assert_eq!(after(&mut agent, Input::Completed(pulled), 100), ["download for a"]);
    let downloaded = |task: &str, outcome| Input::Completed(Completion::Downloaded { task: TaskId::new(task), outcome });
    assert_eq!(after(&mut agent, downloaded("a", FetchOutcome::Present), 200), ["start a"]);
    assert_eq!(after(&mut agent, downloaded("b", FetchOutcome::Failed("404".into())), 3000), [""; 0]);
    let expected = [(TaskState::Failed, "it cannot get its downloads: 404"), (TaskState::Staging, "downloading from files")];
    assert_eq!(states(&agent)[1..3], expected.map(|(state, message)| (state, message.to_owned())));
    assert_eq!(states(&agent)[3].0, TaskState::Error);
    let kill = Some("scaled down".to_owned());
    let killed =
        TaskAssignment { id: TaskId::new("c"), spec: spec.into(), kill, committed_seq: 0, backoff: None, ports: vec![] };
    after(&mut agent, assigned(2, vec![killed]), 3100);
    assert!(after(&mut agent, Input::Tick, 4000).contains(&"stop droverd-fetch".to_owned()));
}

#[test]
fn a_start_is_only_recorded_after_its_new_volumes_are_made() {
    use crate::model::volumes::volume::{BoundVolume, VolumeRequest};
    let with_volume = |id: &'static str, is_new| {
        let (mut spec, bound) =
            (contents_tests::spec(&[], &[]), Some(BoundVolume { id: crate::model::ids::VolumeId::new(id), is_new }));
        spec.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), bound, ..Default::default() }];
        (id, spec)
    };
    let prepared = |outcome| {
        Input::Completed(Completion::VolumesPrepared { task: TaskId::new("a"), outcome, unkept_paths: Some("/db".into()) })
    };
    assert_eq!(after(&mut with_contents(vec![with_volume("a", false)]), Input::Tick, 0), ["start a"]);
    for (outcome, expected) in
        [(FetchOutcome::Present, TaskState::Starting), (FetchOutcome::Failed("no space".into()), TaskState::Failed)]
    {
        let mut agent = with_contents(vec![with_volume("a", true)]);
        assert_eq!(after(&mut agent, Input::Tick, 0), ["volumes for a"]);
        assert_eq!(agent.ledger().tasks[&TaskId::new("a")].phase, crate::node::unit::Phase::NotStarted);
        after(&mut agent, prepared(outcome), 100);
        let status = agent.ledger().tasks[&TaskId::new("a")].status.as_ref().unwrap();
        assert_eq!((status.state, status.health.unkept_paths.as_deref()), (expected, Some("/db")));
    }
}

#[test]
fn a_start_waits_for_the_cluster_network_and_reports_that() {
    let mut spec = contents_tests::spec(&[], &[]);
    spec.options.network =
        Some(crate::model::cluster::network::ClusterNetwork { address: Some([10, 208, 0, 3].into()), ..Default::default() });
    let mut agent = with_contents(vec![("a", spec.clone()), ("b", spec)]);
    assert_eq!(after(&mut agent, Input::Tick, 0), ["network for a", "network for b"]);
    let joined = |task: &str, outcome| Input::Completed(Completion::NetworkJoined { task: TaskId::new(task), outcome });
    assert_eq!(after(&mut agent, joined("a", FetchOutcome::NotRun), 2900), [""; 0]);
    assert_eq!(after(&mut agent, joined("b", FetchOutcome::Failed("it is off".into())), 3000), [""; 0]);
    let expected = [
        (TaskState::Staging, "waiting for the cluster network of its node"),
        (TaskState::Failed, "it cannot be connected to the cluster network: it is off"),
    ];
    assert_eq!(states(&agent), expected.map(|(state, message)| (state, message.to_owned())));
    assert_eq!(after(&mut agent, Input::Tick, 4000), ["network for a"]);
    assert_eq!(after(&mut agent, joined("a", FetchOutcome::Present), 4100), ["start a"]);
}

#[test]
fn the_terminal_status_of_a_run_waits_for_its_usage_and_its_slice_goes_with_it() {
    let facts = NodeFacts { enforces: ["memory".to_owned()].into(), ..NodeFacts::example() };
    let mut agent = AgentState::new(Ledger::default(), facts, "boot".into(), None, at(0));
    let (id, job) = (TaskId::new("a"), crate::model::ids::JobName::parse("backup").unwrap());
    let spec = TaskSpec { workload: Workload::Run { run: crate::model::ids::RunId::of(&job, 1), job, attempt: 0 }, ..spec() };
    let task = TaskAssignment { id: id.clone(), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] };
    let step = |agent: &mut AgentState, input: Input| {
        agent.handle(input, at(0)).unwrap();
        agent.reconcile(at(0));
        persist(agent)
    };
    let status = |agent: &AgentState| agent.ledger().tasks[&id].status.clone().unwrap();
    step(&mut agent, assigned(1, vec![task]));
    step(&mut agent, Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![running(&id)] }));
    let exited = ObservedUnit { sub: "exited".into(), exec_main_code: 1, ..running(&id) };
    let effects = step(&mut agent, Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![exited] }));
    assert_eq!(effects, [Effect::ReadUsage { task: id.clone(), unit: unit_name(&id) }]);
    assert_eq!(status(&agent).state, TaskState::Running);
    let usage = crate::model::tasks::task::Usage { memory_peak_bytes: Some(7), ..Default::default() };
    step(&mut agent, Input::Completed(Completion::UsageRead { unit: unit_name(&id), usage }));
    assert_eq!((status(&agent).state, status(&agent).usage), (TaskState::Finished, Some(usage)));

    let own = counting_slice(&id, &agent.ledger().tasks[&id].spec, &agent.facts).unwrap();
    step(&mut agent, Input::Completed(Completion::Stopped { unit: unit_name(&id), outcome: Err(CallError::NoSuchUnit) }));
    let abandoned = "drover-jobs-backup-_0123456789abcdef.slice";
    let listed = [own, abandoned.to_owned()].map(|name| ListedUnit { name, active: "active".into(), sub: "active".into() });
    let effects = step(&mut agent, Input::Completed(Completion::Listed { units: Some(listed.into()) }));
    assert!(matches!(&effects[..], [Effect::Unload { unit, .. }] if unit == abandoned), "{effects:?}");

    let acknowledged = Input::Acknowledged(vec![(id.clone(), status(&agent).seq)]);
    assert_eq!(step(&mut agent, acknowledged), []);
    let effects = step(&mut agent, assigned(2, vec![]));
    assert!(matches!(&effects[..], [Effect::Unload { unit, .. }] if unit.starts_with("drover-jobs-backup-_")), "{effects:?}");
}

#[test]
fn a_device_with_which_a_start_has_failed_is_granted_last() {
    let exclusive = ["/dev/g0", "/dev/g1"].map(|path| vec![path.to_owned()]).into();
    let devices = [("gpus".to_owned(), crate::model::tasks::device::NodeDevice { shared: Vec::new(), exclusive })].into();
    let mut agent =
        AgentState::new(Ledger::default(), NodeFacts { devices, ..NodeFacts::example() }, "boot".into(), None, at(0));
    agent.handle(Input::Completed(Completion::Connected { manager_started_at: 1, units: vec![] }), at(0)).unwrap();
    let mut spec = spec();
    spec.resources.gpus = 1;
    for (generation, name, expect) in [(1, "a", "/dev/g0"), (2, "b", "/dev/g1"), (3, "c", "/dev/g0")] {
        let task = TaskId::new(name);
        let wanted = TaskAssignment {
            id: task.clone(),
            spec: spec.clone().into(),
            kill: None,
            committed_seq: 0,
            backoff: None,
            ports: vec![],
        };
        agent.handle(assigned(generation, vec![wanted]), at(0)).unwrap();
        agent.reconcile(at(0));
        let effects = persist(&mut agent);
        let has_it = |effect: &Effect| matches!(effect, Effect::Start { plan, .. } if plan.devices == [expect]);
        assert!(effects.iter().any(has_it), "{name}: {effects:?}");
        let outcome = StartOutcome::Rejected(StartError::Missing("the device is missing".into()));
        agent.handle(Input::Completed(Completion::Started { unit: unit_name(&task), task, outcome }), at(0)).unwrap();
        agent.reconcile(at(0));
    }
}
