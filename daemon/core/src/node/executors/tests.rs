//! An agent with a running executor `e.1`.

use super::*;
use crate::model::cluster::assignment::{Assignment, TaskAssignment};
use crate::model::ids::{AgentId, FrameworkId, Role};
use crate::model::tasks::task::{ExecutorPart, GroupMember, Program, TaskSpec};
use crate::model::time::{Millis, Timestamp};
use crate::node::unit::{NodeFacts, Record};
use crate::node::{AgentState, Completion, Effect, Input};
use std::convert::Infallible;

const SECOND: u64 = 1000;

fn name(text: &str) -> FrameworkTaskId {
    FrameworkTaskId::parse(text).unwrap()
}

/// The executor, or a task that runs in it. `kill`: it is to be killed.
fn assignment(id: &str, kill: bool) -> TaskAssignment {
    let executor = match id {
        "e" => ExecutorPart::Process { info: String::new(), framework: "f".into(), user: String::new() },
        _ => ExecutorPart::Task { process: TaskId::new("e.1"), executor: name("e"), info: String::new(), group: None },
    };
    let spec = TaskSpec {
        resources: Scalars { cpus_milli: 100, ..Scalars::default() },
        kill_grace: Millis(3000),
        executor: Some(Box::new(executor)),
        ..TaskSpec::new(
            Workload::Framework { framework: FrameworkId::new("f"), task: name(id), role: Role::any() },
            Program::Shell("true".into()),
        )
    };
    let (id, kill) = (TaskId::new(format!("{id}.1")), kill.then(|| "why".to_owned()));
    TaskAssignment { id, spec: spec.into(), kill, committed_seq: 0, backoff: None, ports: vec![] }
}

/// The agent, and the time of its clocks in milliseconds.
struct Node {
    agent: AgentState,
    now: u64,
}

impl Node {
    /// The executor has just been started by an earlier process of the agent.
    fn new() -> Self {
        let (task, manager_run, invocation) = (TaskId::new("e.1"), "boot/1".to_owned(), "i1".to_owned());
        let mut ledger = Ledger::default();
        for record in [
            Record::Opened { format: 1, agent: AgentId::new("a") },
            Record::Assigned { generation: 1, full: true, tasks: vec![assignment("e", false)], removed: vec![], volumes: None },
            Record::Started { task, manager_run, invocation },
        ] {
            ledger.apply(&record);
        }
        Self::start(ledger, ActiveState::Active)
    }

    /// Starts the agent. The unit of the executor has this state.
    fn start(ledger: Ledger, active: ActiveState) -> Self {
        let now = Now { time: Timestamp(0), monotonic: Duration::ZERO };
        let agent = AgentState::new(ledger, NodeFacts::example(), "boot".into(), None, now);
        let mut node = Self { agent, now: 0 };
        let units = vec![unit(active)];
        node.after(0, Input::Completed(Completion::Connected { manager_started_at: 1, units }));
        node.after(0, Input::LeaderConnected);
        node
    }

    /// Handles an input after some milliseconds. Returns what is sent to the executor and to the leader, and stopped units.
    fn after(&mut self, millis: u64, input: Input) -> Vec<String> {
        self.now += millis;
        let now = |millis: u64| Now { time: Timestamp(millis as i64), monotonic: Duration::from_millis(millis) };
        let started = self.agent.ledger().tasks.iter().filter(|(_, task)| task.phase != Phase::NotStarted);
        let started: BTreeSet<TaskId> = started.map(|(id, _)| id.clone()).collect();
        let is_new = |(_, effect): &(TaskId, ExecutorEffect)| match effect {
            ExecutorEffect::Launch { task } => !started.contains(task),
            ExecutorEffect::LaunchGroup { tasks } => !tasks.iter().all(|task| started.contains(task)),
            _ => false,
        };
        let (mut stops, mut sent, mut next) = (Vec::new(), Vec::new(), Some(input));
        while let Some(input) = next.take() {
            self.agent.handle(input, now(self.now)).unwrap();
            self.now += 20;
            self.agent.reconcile_if_due(now(self.now));
            let mut effects = self.agent.take_executor_effects();
            assert!(!effects.iter().any(is_new), "its record is not persisted yet");
            let operations = self.agent.persist(|_, _| Ok::<_, Infallible>(())).unwrap();
            let is_stop = |effect: &&Effect| matches!(effect, Effect::Stop { .. });
            stops.extend(operations.iter().filter(is_stop).map(|_| "stop".to_owned()));
            effects.extend(self.agent.take_executor_effects());
            if let Some((executor, _)) = effects.iter().find(|(_, effect)| matches!(effect, ExecutorEffect::Limit { .. })) {
                next = Some(Input::Completed(Completion::LimitsAdjusted { executor: executor.clone() }));
            }
            sent.extend(effects);
        }
        let sent = sent.into_iter().map(|(executor, effect)| {
            assert_eq!(executor.as_str(), "e.1");
            match effect {
                ExecutorEffect::Launch { task } => format!("launch {task}"),
                ExecutorEffect::LaunchGroup { tasks } => {
                    format!("group {}", tasks.iter().map(TaskId::as_str).collect::<Vec<_>>().join(" "))
                }
                ExecutorEffect::Kill { task } => format!("kill {task}"),
                ExecutorEffect::Acknowledge { task, id } => format!("acknowledge {task} {id}"),
                ExecutorEffect::ShutDown => "shut down".to_owned(),
                ExecutorEffect::Limit { resources, .. } => format!("limit {}", resources.cpus_milli),
            }
        });
        let statuses = self.agent.take_statuses(now(self.now)).into_iter();
        let of_tasks = statuses.filter(|status| status.task.as_str() != "e.1").map(|status| {
            let data = status.update.and_then(|update| update.data).unwrap_or_default();
            format!("{} {:?} {:?} {}{data}", status.task, status.state, status.reason, status.message)
        });
        stops.into_iter().chain(sent).chain(of_tasks).collect()
    }

    /// Assigns tasks. The executor stays assigned.
    fn assign(&mut self, generation: u64, tasks: Vec<TaskAssignment>) -> Vec<String> {
        let assignment = Assignment { generation, full: false, tasks, removed: vec![], volumes: BTreeSet::new() };
        self.after(0, Input::Assigned(assignment))
    }

    /// The executor subscribes, and names the tasks that it has received.
    fn subscribe(&mut self, subscription: u64, tasks: &[&str]) -> Vec<String> {
        let tasks = tasks.iter().map(|task| name(task)).collect();
        self.send(ExecutorEvent::Subscribed { subscription, tasks })
    }

    /// The executor reports a state, with an id that is also the data.
    fn update(&mut self, task: &str, state: TaskState, id: &str) -> Vec<String> {
        let update = ExecutorUpdate { id: id.to_owned(), data: Some(id.to_owned()), healthy: None, details: None };
        self.send(ExecutorEvent::Updated(Box::new(ExecutorStatus { task: name(task), state, message: String::new(), update })))
    }

    fn send(&mut self, event: ExecutorEvent) -> Vec<String> {
        self.after(0, Input::Executor { executor: TaskId::new("e.1"), event })
    }

    /// Restarts the agent.
    fn restart(self, active: ActiveState) -> Self {
        Self::start(self.agent.ledger().clone(), active)
    }
}

/// The unit of the executor.
fn unit(active: ActiveState) -> ObservedUnit {
    let is_running = active == ActiveState::Active;
    let result = if is_running { "success" } else { "exit-code" };
    ObservedUnit {
        name: unit_name(&TaskId::new("e.1")),
        is_loaded: true,
        active,
        sub: "running".into(),
        result: result.into(),
        exec_main_code: i32::from(!is_running),
        exec_main_status: i32::from(!is_running) * 3,
        was_active: true,
        invocation: Some("i1".into()),
        task: Some(TaskId::new("e.1")),
        ..ObservedUnit::default()
    }
}

#[test]
fn a_task_is_launched_once_and_all_its_updates_are_reported() {
    let mut node = Node::new();
    assert_eq!(node.assign(2, vec![assignment("a", false)]), ["limit 200"]);
    assert_eq!(node.subscribe(1, &[]), ["launch a.1"]);
    assert_eq!(node.after(SECOND, Input::Tick), [""; 0]);
    let starting = "a.1 Starting Normal u1".to_owned();
    assert_eq!(node.update("a", TaskState::Starting, "u1"), ["acknowledge a u1", &starting]);
    let running = ["u2", "u3"].map(|id| format!("a.1 Running Normal {id}"));
    assert_eq!(node.update("a", TaskState::Running, "u2"), ["acknowledge a u2", &running[0]]);
    assert_eq!(node.update("a", TaskState::Running, "u3"), ["acknowledge a u3", &running[1]]);
    // The next leader gets all that the masters have not acknowledged.
    assert_eq!(node.after(0, Input::LeaderLost { since: Duration::ZERO }), [""; 0]);
    assert_eq!(node.after(0, Input::LeaderConnected), [starting.as_str(), &running[0], &running[1]]);
    assert_eq!(node.update("a", TaskState::Running, "u2"), ["acknowledge a u2"], "it is repeated");
    node.after(0, Input::Acknowledged(vec![(TaskId::new("a.1"), 2)]));
    assert_eq!(node.update("a", TaskState::Finished, "u4"), ["acknowledge a u4", "limit 100", "a.1 Finished Normal u4"]);
    assert_eq!(node.update("a", TaskState::Running, "u5"), ["acknowledge a u5"], "its end is final");
    assert_eq!(node.update("b", TaskState::Running, "u6"), ["acknowledge b u6"], "there is no such task");
}

#[test]
fn an_executor_that_subscribes_again_gets_what_it_has_not_received() {
    let rows: [(bool, &[&str], &[&str]); 3] = [(false, &["a"], &[]), (false, &[], &["launch a.1"]), (true, &[], &[])];
    for (has_reported, received, launched) in rows {
        let mut node = Node::new();
        node.assign(2, vec![assignment("a", false)]);
        node.subscribe(1, &[]);
        if has_reported {
            node.update("a", TaskState::Running, "u1");
        }
        let mut node = node.restart(ActiveState::Active);
        assert_eq!(node.subscribe(1, received), launched, "{has_reported} {received:?}");
        assert_eq!(node.subscribe(2, &["a"]), [""; 0]);
    }
}

#[test]
fn a_kill_request_is_passed_on_unless_the_task_was_not_launched() {
    let mut node = Node::new();
    let killed = "a.1 Killed KillRequested why; its executor had not received it";
    assert_eq!(node.assign(2, vec![assignment("a", true)]), ["limit 200", "limit 100", killed]);
    node.subscribe(1, &[]);
    assert_eq!(node.assign(3, vec![assignment("b", false)]), ["limit 200", "launch b.1"], "not before it has more memory");
    assert_eq!(node.assign(4, vec![assignment("b", true)]), ["kill b"]);
    assert_eq!(node.after(SECOND, Input::Tick), [""; 0], "once");
    assert_eq!(node.subscribe(2, &["b"]), ["kill b"], "it may not have received the first request");
    assert_eq!(node.update("b", TaskState::Killed, "u1").last().unwrap(), "b.1 Killed KillRequested u1");
}

#[test]
fn tasks_end_with_their_executor() {
    for (kill, end) in [
        (false, "a.1 Failed UnitMissing its executor has terminated: exited with status 3"),
        (true, "a.1 Killed KillRequested why"),
    ] {
        let mut node = Node::new();
        node.subscribe(1, &[]);
        node.assign(2, vec![assignment("a", false)]);
        node.assign(3, vec![assignment("a", kill)]);
        let node = node.restart(ActiveState::Failed);
        let status = node.agent.ledger().tasks[&TaskId::new("a.1")].status.clone().unwrap();
        assert_eq!(format!("{} {:?} {:?} {}", status.task, status.state, status.reason, status.message), end);
    }
}

#[test]
fn an_executor_that_is_killed_stops_its_tasks_first() {
    let mut node = Node::new();
    node.subscribe(1, &[]);
    node.assign(2, vec![assignment("a", false)]);
    let stopped = node.assign(3, vec![assignment("a", true), assignment("e", true)]);
    assert_eq!(stopped, ["stop", "kill a", "shut down"]);
    assert_eq!(node.assign(4, vec![assignment("b", false)]), ["limit 300"], "it gets no further task");
}

#[test]
fn an_executor_without_a_connection_is_stopped_after_a_minute() {
    let mut node = Node::new();
    assert_eq!(node.after(59 * SECOND, Input::Tick), [""; 0]);
    node.subscribe(1, &[]);
    assert_eq!(node.after(100 * SECOND, Input::Tick), [""; 0], "it may have had tasks");
    node.send(ExecutorEvent::Disconnected { subscription: 0 });
    node.after(100 * SECOND, Input::Tick);
    assert_eq!(node.after(SECOND, Input::Tick), [""; 0], "another subscription has ended");
    node.send(ExecutorEvent::Disconnected { subscription: 1 });
    assert_eq!(node.after(59 * SECOND, Input::Tick), [""; 0]);
    node.after(2 * SECOND, Input::Tick);
    assert_eq!(node.after(SECOND, Input::Tick), ["stop"]);
}

#[test]
fn an_executor_is_not_stopped_because_the_ledger_was_lost() {
    let mut node = Node::start(Ledger::default(), ActiveState::Active);
    let known = |id: &str| TaskAssignment { committed_seq: 2, ..assignment(id, false) };
    let tasks = vec![known("e"), known("a")];
    let now = Now { time: Timestamp(0), monotonic: Duration::ZERO };
    let assigned = Assignment { generation: 1, full: true, tasks, removed: vec![], volumes: BTreeSet::new() };
    node.agent.handle(Input::Assigned(assigned), now).unwrap();
    // It is faster than the first reconciliation.
    assert_eq!(node.subscribe(1, &[]), ["limit 200"]);
    node.after(61 * SECOND, Input::Tick);
    assert_eq!(node.after(SECOND, Input::Tick), [""; 0]);
}

/// The tasks `b` and `a` of a group, in this order. `kill`: whether `b` is to be killed.
fn group(kill: bool) -> Vec<TaskAssignment> {
    let member = |(position, mut task): (usize, TaskAssignment)| {
        if let Some(ExecutorPart::Task { group, .. }) = std::sync::Arc::make_mut(&mut task.spec).executor.as_deref_mut() {
            *group = Some(GroupMember { first: TaskId::new("b.1"), position, size: 2 });
        }
        task
    };
    [assignment("b", kill), assignment("a", false)].into_iter().enumerate().map(member).collect()
}

#[test]
fn a_group_is_sent_whole_and_only_again_if_none_of_its_tasks_was_received() {
    let rows: [(Option<TaskState>, &[&str], &[&str]); 5] = [
        (None, &[], &["group b.1 a.1"]),
        (None, &["a", "b"], &[]),
        (None, &["a"], &[]),
        (Some(TaskState::Running), &[], &[]),
        (Some(TaskState::Finished), &[], &[]),
    ];
    for (reported, received, launched) in rows {
        let mut node = Node::new();
        assert_eq!(node.assign(2, group(false)), ["limit 300"]);
        assert_eq!(node.subscribe(1, &[]), ["group b.1 a.1"]);
        assert_eq!(node.after(SECOND, Input::Tick), [""; 0]);
        if let Some(state) = reported {
            node.update("a", state, "u1");
        }
        let mut node = node.restart(ActiveState::Active);
        assert_eq!(node.subscribe(1, received), launched, "{reported:?} {received:?}");
        assert_eq!(node.assign(3, group(true)), ["kill b"], "the executor has it, and decides about the other");
    }
}

#[test]
fn a_task_of_a_received_group_is_killed_by_its_executor_even_if_that_does_not_name_it() {
    let mut node = Node::new();
    node.assign(2, group(false));
    node.subscribe(1, &[]);
    node.send(ExecutorEvent::Disconnected { subscription: 1 });
    assert_eq!(node.assign(3, group(true)), [""; 0]);
    assert_eq!(node.subscribe(2, &["a"]), ["kill b"]);
}

#[test]
fn a_group_is_killed_whole_if_its_executor_has_not_received_it() {
    let killed = |task: &str, why: &str| format!("{task} Killed KillRequested {why}; its executor had not received it");
    let (a, b) = (killed("a.1", "another task of its group was killed"), killed("b.1", "why"));
    let without_limits = |sent: Vec<String>| sent.into_iter().filter(|line| !line.starts_with("limit")).collect::<Vec<_>>();
    let mut node = Node::new();
    node.assign(2, group(false));
    assert_eq!(without_limits(node.assign(3, group(true))), [a.as_str(), &b]);
    assert_eq!(without_limits(node.subscribe(1, &[])), [""; 0]);

    // The masters have expunged `b` before the agent got to know it.
    let mut node = Node::new();
    node.subscribe(1, &[]);
    assert_eq!(without_limits(node.assign(2, group(false).split_off(1))), [a]);
}
