//! Tests for commands about frameworks, and for the status updates of their tasks.

use crate::model::cluster::agent::{AgentInfo, test_agent};
use crate::model::cluster::permissions::Permissions;
use crate::model::frameworks::framework::{Capability, FrameworkInfo, Launch, TaskInfo};
use crate::model::frameworks::framework_spec::task_spec;
use crate::model::ids::{AgentId, FrameworkId, FrameworkTaskId, Role, TaskId};
use crate::model::tasks::health::{CheckResult, Checks, Health, HealthCheck, Probe, Verdict};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{ExecutorPart, ExecutorUpdate, Program, Reason, TaskGroup, TaskSpec, TaskState, TaskStatus};
use crate::model::tasks::variables::Variables;
use crate::model::time::{Millis, Timestamp};
use crate::state::frameworks::TASKS_MAX;
use crate::state::{Bounds, ClusterState, ClusterVersion, Command, REMOVED_FRAMEWORKS_KEPT, Rejection};
use std::sync::Arc;

const NOW: Timestamp = Timestamp(1_714_564_800_000);

/// Applies a command and checks the indexes. Returns the kind of the result.
fn apply(state: &mut ClusterState, command: &Command) -> &'static str {
    let before = state.clone();
    let result = state.apply(command).result;
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    assert!(rebuilt == *state, "the indexes or sizes are wrong after {command:?}");
    assert!(result.is_ok() || *state == before, "a rejected command has changed something: {command:?}");
    match result {
        Ok(()) => "applied",
        Err(Rejection::Stale(_)) => "stale",
        Err(Rejection::NotFound(_)) => "unknown",
        Err(Rejection::Exists(_)) => "exists",
        Err(Rejection::Full(_)) => "full",
        Err(other) => panic!("{other}"),
    }
}

fn agent() -> AgentInfo {
    let permissions = Some(Permissions { users: ["alice".to_owned()].into(), ..Permissions::default() });
    AgentInfo { permissions, runs_framework_tasks: true, ..test_agent("node") }
}

fn admit() -> Command {
    Command::AdmitAgent { info: Box::new(agent()), at: NOW }
}

fn subscribe(framework: &str, capabilities: &[Capability], at: Timestamp) -> Command {
    let info = FrameworkInfo {
        name: framework.to_owned(),
        user: "alice".into(),
        roles: [Role::any()].into(),
        failover_timeout: Millis(60_000),
        capabilities: capabilities.iter().copied().collect(),
        ..FrameworkInfo::default()
    };
    Command::SubscribeFramework { id: FrameworkId::new(framework), info: Box::new(info), at }
}

fn disconnect(framework: &str, at: Timestamp) -> Command {
    Command::DisconnectFramework { id: FrameworkId::new(framework), remove_at: at + Millis(60_000), at }
}

fn remove(framework: &str, disconnected_since: Option<Timestamp>) -> Command {
    Command::RemoveFramework { id: FrameworkId::new(framework), disconnected_since, at: NOW }
}

/// A cluster with the agent and the framework `f`.
fn cluster(capabilities: &[Capability]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    for command in [admit(), subscribe("f", capabilities, NOW)] {
        assert_eq!(apply(&mut state, &command), "applied");
    }
    state
}

fn task_info(name: &str) -> TaskInfo {
    let check = HealthCheck {
        probe: Probe::Command("true".into()),
        grace: Millis(0),
        interval: Millis(10_000),
        timeout: Millis(10_000),
        max_failures: 3,
        delay: Millis(0),
    };
    TaskInfo {
        task: FrameworkTaskId::parse(name).unwrap(),
        agent: AgentId::new("node"),
        resources: Scalars::default(),
        reserved: Vec::new(),
        ports: Vec::new(),
        program: Program::Shell("true".into()),
        user: None,
        env: Variables::default(),
        kill_grace: Millis(3000),
        run_time_max: None,
        checks: Checks { health: vec![check], readiness: None },
        executor: None,
        image: None,
        properties: Default::default(),
        options: Default::default(),
    }
}

/// Launches a task whose id is `<name>.<unique>`.
fn launch(framework: &str, name: &str, unique: &str) -> Command {
    let info = task_info(name);
    let spec = task_spec(&info, &FrameworkId::new(framework), &Role::any(), "alice", &agent());
    let launch = Launch {
        task: TaskId::of_framework(&info.task, unique),
        agent: info.agent,
        allocation: Default::default(),
        spec: Arc::new(spec),
    };
    Command::LaunchTask { launch: Box::new(launch), at: NOW }
}

/// Launches an executor, or a task in one.
fn launch_with(name: &str, unique: &str, executor: ExecutorPart) -> Command {
    let Command::LaunchTask { mut launch, at } = launch("f", name, unique) else { panic!("it launches nothing") };
    launch.spec = Arc::new(TaskSpec { executor: Some(Box::new(executor)), ..TaskSpec::clone(&launch.spec) });
    Command::LaunchTask { launch, at }
}

fn process() -> ExecutorPart {
    ExecutorPart::Process { info: "info".into(), framework: "f".into(), user: String::new() }
}

/// `process`: the task that is the executor `e`.
fn in_executor(process: &str) -> ExecutorPart {
    let executor = FrameworkTaskId::parse("e").unwrap();
    ExecutorPart::Task { process: TaskId::new(process), executor, info: String::new(), group: None }
}

fn status(task: &str, seq: u64, state: TaskState) -> Command {
    status_with(task, seq, state, Health::default())
}

fn status_with(task: &str, seq: u64, state: TaskState, health: Health) -> Command {
    let status = TaskStatus {
        task: TaskId::new(task),
        seq,
        state,
        reason: Reason::Normal,
        message: String::new(),
        at: NOW,
        exit: None,
        invocation: None,
        usage: None,
        health,
        update: None,
        restarts: None,
        is_provisional: false,
    };
    Command::RecordStatus { agent: AgentId::new("node"), status: Box::new(status), at: NOW }
}

fn acknowledge(task: &str, number: u64) -> Command {
    Command::AcknowledgeUpdate { task: TaskId::new(task), number, at: NOW }
}

/// The unacknowledged updates of a task: `1 Starting, 2 Running`. `none` if the task has no updates any more.
fn updates_of(state: &ClusterState, task: &str) -> String {
    let Some(updates) = state.status_updates.get(&TaskId::new(task)) else { return "none".to_owned() };
    let updates = updates.unacknowledged.iter().map(|update| format!("{} {:?}", update.number, update.state));
    updates.collect::<Vec<_>>().join(", ")
}

/// Applies each command, and compares the kind of the result and the unacknowledged updates of a task.
fn check(state: &mut ClusterState, task: &str, steps: &[(Command, &str, &str)]) {
    for (command, result, updates) in steps {
        assert_eq!((apply(state, command), updates_of(state, task).as_str()), (*result, *updates), "{command:?}");
    }
}

#[test]
fn a_framework_subscribes_is_disconnected_and_is_removed() {
    let at = |seconds: i64| Timestamp(NOW.0 + seconds * 1000);
    let mut state = ClusterState::at_newest_version();
    for (command, result, is_known, disconnected_since) in [
        (disconnect("f", at(1)), "unknown", false, None),
        (remove("f", None), "unknown", false, None),
        (subscribe("f", &[], at(10)), "applied", true, None),
        // The leader has decided this before the subscription.
        (disconnect("f", at(9)), "stale", true, None),
        (disconnect("f", at(20)), "applied", true, Some(at(20))),
        (disconnect("f", at(21)), "stale", true, Some(at(20))),
        (subscribe("f", &[], at(30)), "applied", true, None),
        (remove("f", Some(at(20))), "stale", true, None),
        (disconnect("f", at(40)), "applied", true, Some(at(40))),
        (remove("f", Some(at(40))), "applied", false, None),
        (subscribe("f", &[], at(50)), "unknown", false, None),
        // An operator has set the clock back since the subscription.
        (subscribe("g", &[], at(1000)), "applied", false, None),
        (disconnect("g", at(900)), "applied", false, None),
    ] {
        assert_eq!(apply(&mut state, &command), result, "{command:?}");
        let framework = state.frameworks.get(&FrameworkId::new("f"));
        let disconnection = framework.and_then(|framework| framework.disconnected);
        let found = (framework.is_some(), disconnection.map(|disconnection| disconnection.since));
        assert_eq!(found, (is_known, disconnected_since), "after {command:?}");
        assert!(framework.is_none_or(|framework| framework.registered_at == at(10)), "it registered once");
    }
    assert!(state.frameworks[&FrameworkId::new("g")].disconnected.is_some());
}

#[test]
fn the_ids_of_the_last_removed_frameworks_are_remembered() {
    let mut state = ClusterState::at_newest_version();
    let names: Vec<String> = (0..=REMOVED_FRAMEWORKS_KEPT).map(|number| format!("f{number}")).collect();
    for name in &names {
        assert_eq!(apply(&mut state, &subscribe(name, &[], NOW)), "applied");
        assert_eq!(apply(&mut state, &remove(name, None)), "applied");
    }
    assert_eq!(state.removed_frameworks.len(), REMOVED_FRAMEWORKS_KEPT);
    let results: Vec<&str> = names.iter().map(|name| apply(&mut state, &subscribe(name, &[], NOW))).collect();
    assert_eq!(results.iter().filter(|result| **result == "unknown").count(), REMOVED_FRAMEWORKS_KEPT);
    assert_eq!(results[0], "applied");
}

#[test]
fn tasks_of_a_removed_framework_are_killed_without_acknowledgements() {
    let mut state = cluster(&[]);
    let id = FrameworkId::new("f");
    for command in [launch("f", "web", "1"), launch("f", "old", "1"), status("web.1", 1, TaskState::Running)] {
        assert_eq!(apply(&mut state, &command), "applied");
    }
    assert_eq!(state.tasks_of_framework(&id).count(), 2);
    assert_eq!(apply(&mut state, &status("old.1", 1, TaskState::Finished)), "applied");
    assert_eq!((state.tasks_of_framework(&id).count(), state.status_updates_of(&id).count()), (1, 2));

    assert_eq!(apply(&mut state, &remove("f", None)), "applied");
    assert!(state.tasks[&TaskId::new("web.1")].kill.is_some());
    assert!(state.status_updates.is_empty());
    check(&mut state, "web.1", &[(status("web.1", 2, TaskState::Killed), "applied", "none")]);
    assert!(state.tasks.is_empty());
    assert_eq!(state.size().needed, 0);
}

#[test]
fn updates_are_numbered_and_acknowledged_in_their_order() {
    check(
        &mut cluster(&[]),
        "web.1",
        &[
            (acknowledge("web.1", 1), "unknown", "none"),
            (launch("f", "web", "1"), "applied", ""),
            (acknowledge("web.1", 0), "stale", ""),
            (status("web.1", 1, TaskState::Starting), "applied", "1 Starting"),
            (status("web.1", 2, TaskState::Running), "applied", "1 Starting, 2 Running"),
            (status("web.1", 3, TaskState::Running), "applied", "1 Starting, 2 Running"),
            (acknowledge("web.1", 2), "stale", "1 Starting, 2 Running"),
            (acknowledge("web.1", 1), "applied", "2 Running"),
            (acknowledge("web.1", 1), "stale", "2 Running"),
            (status("web.1", 4, TaskState::Finished), "applied", "2 Running, 3 Finished"),
            (acknowledge("web.1", 2), "applied", "3 Finished"),
            (acknowledge("web.1", 3), "applied", "none"),
            (acknowledge("web.1", 3), "unknown", "none"),
        ],
    );
}

#[test]
fn a_framework_can_use_the_id_of_a_terminated_task_again() {
    let mut state = cluster(&[]);
    check(
        &mut state,
        "web.1",
        &[
            (subscribe("g", &[], NOW), "applied", "none"),
            (launch("h", "web", "1"), "unknown", "none"),
            (launch("f", "web", "1"), "applied", ""),
            (launch("f", "web", "2"), "exists", ""),
            (launch("f", "web2", "2"), "applied", ""),
            (launch("g", "web", "2"), "applied", ""),
            (status("web.1", 1, TaskState::Failed), "applied", "1 Failed"),
            (launch("f", "web", "3"), "applied", "1 Failed"),
            (launch("f", "web", "4"), "exists", "1 Failed"),
        ],
    );
    let (f, web) = (FrameworkId::new("f"), FrameworkTaskId::parse("web").unwrap());
    let tasks = |state: &ClusterState| -> Vec<String> {
        state.status_updates_of_task(&f, &web).map(|(task, _)| task.to_string()).collect()
    };
    assert_eq!(tasks(&state), ["web.1", "web.3"]);
    check(&mut state, "web.1", &[(acknowledge("web.1", 1), "applied", "none")]);
    assert_eq!(tasks(&state), ["web.3"]);
}

#[test]
fn only_frameworks_that_know_killing_are_sent_it() {
    for (capabilities, killing, killed) in [
        (&[][..], "1 Running", "1 Running, 2 Killed"),
        (&[Capability::TaskKillingState][..], "1 Running, 2 Killing", "1 Running, 2 Killing, 3 Killed"),
    ] {
        check(
            &mut cluster(capabilities),
            "web.1",
            &[
                (launch("f", "web", "1"), "applied", ""),
                (status("web.1", 1, TaskState::Running), "applied", "1 Running"),
                (Command::KillTask { task: TaskId::new("web.1"), why: "test".into(), at: NOW }, "applied", "1 Running"),
                (status("web.1", 2, TaskState::Killing), "applied", killing),
                (status("web.1", 3, TaskState::Killed), "applied", killed),
            ],
        );
    }
}

#[test]
fn a_framework_is_sent_that_a_task_is_unreachable_and_that_it_is_back() {
    let node = AgentId::new("node");
    check(
        &mut cluster(&[]),
        "web.1",
        &[
            (launch("f", "web", "1"), "applied", ""),
            (status("web.1", 1, TaskState::Running), "applied", "1 Running"),
            (Command::MarkAgentUnreachable { agent: node.clone(), at: NOW }, "applied", "1 Running, 2 Unreachable"),
            (admit(), "applied", "1 Running, 2 Unreachable"),
            (status("web.1", 1, TaskState::Running), "applied", "1 Running, 2 Unreachable, 3 Running"),
            (Command::RemoveAgent { agent: node, at: NOW }, "applied", "1 Running, 2 Unreachable, 3 Running, 4 GoneByOperator"),
        ],
    );
}

#[test]
fn further_updates_replace_the_newest_of_sixteen() {
    let mut state = cluster(&[]);
    assert_eq!(apply(&mut state, &launch("f", "web", "1")), "applied");
    for seq in 1..=20 {
        let verdict = if seq % 2 == 0 { Verdict::Healthy } else { Verdict::Failing };
        let result = CheckResult { verdict, ..CheckResult::default() };
        let health = Health { checks: vec![result], ..Health::default() };
        assert_eq!(apply(&mut state, &status_with("web.1", seq, TaskState::Running, health)), "applied");
        let updates = &state.status_updates[&TaskId::new("web.1")];
        let newest = updates.unacknowledged.last().expect("it is new");
        assert_eq!((updates.count, newest.number, newest.healthy), (seq, seq, Some(seq % 2 == 0)));
    }
    assert_eq!(apply(&mut state, &status("web.1", 21, TaskState::Finished)), "applied");
    let updates = &state.status_updates[&TaskId::new("web.1")];
    let numbers: Vec<u64> = updates.unacknowledged.iter().map(|update| update.number).collect();
    assert_eq!(numbers, (1..16).chain([21]).collect::<Vec<u64>>());
    for number in numbers {
        assert_eq!(apply(&mut state, &acknowledge("web.1", number)), "applied");
    }
    assert!(state.status_updates.is_empty());
}

#[test]
fn a_full_state_has_no_room_for_frameworks_and_their_tasks() {
    let mut state = cluster(&[]);
    let bounds = Bounds { state_bytes: Some(1), ..Bounds::default() };
    for (command, result) in [
        (Command::SetBounds { bounds, at: NOW }, "applied"),
        (subscribe("g", &[], NOW), "full"),
        (launch("f", "web", "1"), "full"),
        (subscribe("f", &[], NOW), "applied"),
        (disconnect("f", NOW), "applied"),
        (remove("f", None), "applied"),
    ] {
        assert_eq!(apply(&mut state, &command), result, "{command:?}");
    }
}

#[test]
fn a_framework_that_acknowledges_nothing_does_not_fill_the_state() {
    let mut state = cluster(&[]);
    let name = FrameworkTaskId::parse("old").unwrap();
    let ended = (0..TASKS_MAX).map(|number| (name.clone(), TaskId::new(number.to_string())));
    state.index.by_framework.insert(FrameworkId::new("f"), ended.collect());
    let result = state.apply(&launch("f", "web", "1")).result;
    assert!(matches!(result, Err(Rejection::LimitReached(_))), "{result:?}");
    state.index.by_framework.remove(&FrameworkId::new("f"));
    assert_eq!(apply(&mut state, &launch("f", "web", "1")), "applied");
}

#[test]
fn clusters_of_earlier_versions_have_no_frameworks() {
    let state_at = |version| ClusterState { version: ClusterVersion(version), ..ClusterState::default() };
    for command in
        [subscribe("f", &[], NOW), disconnect("f", NOW), remove("f", None), acknowledge("t", 1), launch("f", "t", "1"), admit()]
    {
        assert!(!state_at(6).supports(&command) && state_at(7).supports(&command), "{command:?}");
    }
    let written = serde_json::to_value(state_at(6)).unwrap();
    assert!(written.get("status_updates").is_none() && written.get("removed_frameworks").is_none(), "{written}");
}

#[test]
fn a_task_runs_as_the_user_of_its_framework_if_the_node_allows_it() {
    let (framework, role) = (FrameworkId::new("f"), Role::new("web"));
    let own = TaskInfo { user: Some("bob".into()), ..task_info("t") };
    for (info, user, expected) in [
        (&task_info("t"), "alice", Some("alice")),
        (&task_info("t"), "bob", None),
        (&task_info("t"), "", None),
        (&own, "alice", Some("bob")),
    ] {
        assert_eq!(task_spec(info, &framework, &role, user, &agent()).user.as_deref(), expected);
    }
    let env = [("MESOS_EXECUTOR_ID".to_owned(), "x".to_owned()), ("MESOS_ALLOCATION_ROLE".to_owned(), "x".to_owned())];
    let spec = task_spec(&TaskInfo { env: env.into(), ..own }, &framework, &role, "", &agent());
    let values = ["MESOS_FRAMEWORK_ID", "MESOS_EXECUTOR_ID", "MESOS_SLAVE_ID", "MESOS_ALLOCATION_ROLE"];
    assert_eq!(values.map(|name| spec.env.get(name).unwrap()), ["f", "x", "node", "web"]);
}

#[test]
fn a_task_is_launched_in_a_running_executor() {
    let mut state = cluster(&[]);
    for (command, result) in [
        (launch_with("t", "1", in_executor("e.1")), "unknown"),
        (launch_with("e", "1", process()), "applied"),
        (launch_with("e", "2", process()), "exists"),
        // A task can have the id of an executor.
        (launch("f", "e", "3"), "applied"),
        (launch_with("t", "1", in_executor("e.3")), "unknown"),
        (launch_with("t", "1", in_executor("e.1")), "applied"),
        (status("e.1", 1, TaskState::Running), "applied"),
        (Command::KillTask { task: TaskId::new("e.1"), why: "test".into(), at: NOW }, "applied"),
        (launch_with("u", "1", in_executor("e.1")), "unknown"),
        (status("e.1", 2, TaskState::Killed), "applied"),
        (launch_with("e", "4", process()), "applied"),
    ] {
        assert_eq!(apply(&mut state, &command), result, "{command:?}");
    }
    assert_eq!(state.status_updates[&TaskId::new("t.1")].executor, FrameworkTaskId::parse("e").ok());
    assert_eq!((updates_of(&state, "e.1"), updates_of(&state, "e.4")), ("none".to_owned(), "none".to_owned()));
    assert_eq!(apply(&mut state, &remove("f", None)), "applied");
    assert!(state.tasks[&TaskId::new("e.4")].kill.is_some());
}

#[test]
fn the_data_of_an_update_is_kept_until_it_is_acknowledged() {
    let mut state = cluster(&[]);
    for command in [launch_with("e", "1", process()), launch_with("t", "1", in_executor("e.1"))] {
        assert_eq!(apply(&mut state, &command), "applied");
    }
    let size = state.size().needed;
    let with_data = |seq: u64| {
        let Command::RecordStatus { agent, mut status, at } = status("t.1", seq, TaskState::Running) else {
            panic!("no status")
        };
        status.update = Some(Box::new(ExecutorUpdate {
            id: seq.to_string(),
            data: Some("AQI=".into()),
            healthy: None,
            details: Some("YgA=".into()),
        }));
        Command::RecordStatus { agent, status, at }
    };
    let full = Bounds { state_bytes: Some(1), ..Bounds::default() };
    for (command, updates, data) in [
        (with_data(1), "1 Running", 8),
        (with_data(2), "1 Running, 2 Running", 16),
        (acknowledge("t.1", 1), "2 Running", 8),
        (Command::SetBounds { bounds: full, at: NOW }, "2 Running", 8),
        // Without its data and details, because the state is full.
        (with_data(3), "2 Running, 3 Running", 8),
        (acknowledge("t.1", 2), "3 Running", 0),
    ] {
        assert_eq!(apply(&mut state, &command), "applied");
        assert_eq!((updates_of(&state, "t.1").as_str(), state.size().needed), (updates, size + data), "after {command:?}");
    }
}

#[test]
fn the_last_update_says_where_its_task_ran() {
    for (version, expect) in [(11, None), (12, Some("c1"))] {
        let mut state = cluster(&[]);
        state.version = crate::state::ClusterVersion(version);
        assert_eq!(apply(&mut state, &launch("f", "t", "1")), "applied");
        let Command::RecordStatus { agent, mut status, at } = status("t.1", 1, TaskState::Finished) else {
            panic!("no status")
        };
        status.invocation = Some("c1".into());
        assert_eq!(apply(&mut state, &Command::RecordStatus { agent, status, at }), "applied");
        let container = &state.status_updates[&TaskId::new("t.1")].unacknowledged[0].container;
        assert!(state.tasks.is_empty());
        assert_eq!(container.as_ref().and_then(|container| container.id.as_deref()), expect, "version {version}");
    }
}

/// Launches a group of tasks whose ids are `<name>.<unique>`. All groups name the executor `e`.
fn launch_group(names: &[&str], unique: &str) -> Command {
    let launches: Vec<Launch> = names.iter().flat_map(|name| launch("f", name, unique).launches().next().cloned()).collect();
    let group = TaskGroup { first: launches[0].task.clone(), executor: FrameworkTaskId::parse("e").unwrap() };
    Command::LaunchGroup { group: Box::new(group), launches, at: NOW }
}

#[test]
fn all_tasks_of_a_group_are_launched_or_none() {
    let mut state = cluster(&[]);
    for (command, result, tasks) in [
        (launch("f", "c", "1"), "applied", 1),
        (launch_group(&["a", "b", "c"], "2"), "exists", 1),
        (launch_group(&["a", "a"], "3"), "exists", 1),
        (launch_group(&["a", "b"], "4"), "applied", 3),
        (launch_group(&["a", "b"], "4"), "exists", 3),
    ] {
        assert_eq!((apply(&mut state, &command), state.tasks.len()), (result, tasks), "{command:?}");
    }
    assert_eq!(state.status_updates[&TaskId::new("b.4")].executor, FrameworkTaskId::parse("e").ok());
}

#[test]
fn the_rest_of_a_group_is_killed_when_a_task_terminates_without_success() {
    let kill = |task: &str| Command::KillTask { task: TaskId::new(task), why: "test".into(), at: NOW };
    for (commands, killed, why) in [
        (vec![status("a.1", 1, TaskState::Finished)], "", ""),
        (vec![status("single.3", 1, TaskState::Failed)], "", ""),
        (vec![status("a.1", 1, TaskState::Failed)], "b c", "task a of its group is TASK_FAILED"),
        (vec![status("c.1", 1, TaskState::Error)], "a b", "task c of its group is TASK_ERROR"),
        (vec![kill("b.1")], "b", "test"),
        (vec![kill("b.1"), status("b.1", 1, TaskState::Killed)], "a c", "task b of its group is TASK_KILLED"),
        // The group outlives the task that identifies it.
        (
            vec![status("a.1", 1, TaskState::Finished), status("b.1", 1, TaskState::Gone)],
            "c",
            "task b of its group is TASK_GONE",
        ),
        // The first reason stays.
        (
            vec![status("a.1", 1, TaskState::Failed), status("b.1", 1, TaskState::Killed)],
            "c",
            "task a of its group is TASK_FAILED",
        ),
    ] {
        let mut state = cluster(&[]);
        let launches = [
            launch_group(&["a", "b", "c"], "1"),
            launch_group(&["x", "y"], "2"),
            launch("f", "single", "3"),
            launch("f", "z", "4"),
        ];
        for command in launches.iter().chain(&commands) {
            assert_eq!(apply(&mut state, command), "applied", "{command:?}");
        }
        let requests =
            state.tasks.values().filter_map(|task| Some((task.spec.workload.name(), task.kill.as_ref()?.why.as_str())));
        let expected: Vec<(&str, &str)> = killed.split_whitespace().map(|name| (name, why)).collect();
        assert_eq!(requests.collect::<Vec<_>>(), expected, "{commands:?}");
    }
}
