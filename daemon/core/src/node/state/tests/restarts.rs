//! Restarts without masters, and resizes of running units.

use super::*;
use crate::model::apps::app::Backoff;
use crate::model::tasks::sandbox::PropertyValue;
use std::sync::Arc;

/// An agent with one task, and a systemd that does what it is asked.
struct Node {
    agent: AgentState,
    now: u64,
    task: TaskAssignment,
    unit: Option<ObservedUnit>,
    /// When the unit was started, in seconds.
    starts: Vec<u64>,
    /// The limits of memory that the running unit has got.
    resizes: Vec<PropertyValue>,
    /// How many more of those calls fail.
    failing_resizes: u32,
    /// Signals that only arrive during the next start.
    late_signals: Vec<UnitChange>,
    /// Whether systemd skips the next start, as after a daemon-reload.
    skips_start: bool,
    /// What the journal has about the unit.
    journal: JournalResult,
}

impl Node {
    fn new(backoff: Option<Backoff>) -> Self {
        let task =
            TaskAssignment { id: TaskId::new("a"), spec: spec().into(), kill: None, committed_seq: 0, backoff, ports: vec![] };
        let (starts, resizes, failing_resizes, late_signals, skips_start) = Default::default();
        let (agent, journal) = (agent(), JournalResult::Stopped);
        let mut node =
            Self { agent, now: 0, task, unit: None, starts, resizes, failing_resizes, late_signals, skips_start, journal };
        node.connect();
        node.handle(Input::LeaderConnected);
        node.assign();
        node.acknowledge();
        node
    }

    fn restartable() -> Self {
        Self::new(Some(Backoff::new(Millis(2000), 2000, Millis(10_000))))
    }

    fn clock(&self) -> Now {
        Now { time: Timestamp(1_000_000) + Millis(self.now * 1000), monotonic: Duration::from_secs(self.now) }
    }

    fn connect(&mut self) {
        self.handle(Input::Completed(Completion::Connected {
            manager_started_at: 1,
            units: self.unit.iter().cloned().collect(),
        }));
    }

    fn assign(&mut self) {
        self.handle(assigned(1, vec![self.task.clone()]));
    }

    fn status(&self) -> &TaskStatus {
        self.agent.ledger().tasks[&self.task.id].status.as_ref().unwrap()
    }

    fn acknowledge(&mut self) {
        self.handle(Input::Acknowledged(vec![(self.task.id.clone(), self.status().seq)]));
    }

    fn lose_leader(&mut self) {
        self.handle(Input::LeaderLost { since: self.clock().monotonic });
    }

    fn restart_agent(&mut self, boot: &str) {
        let read = crate::node::unit::read_ledger(&crate::node::unit::ledger_text(&self.agent.ledger().compacted())).unwrap();
        self.agent = AgentState::new(read.ledger, NodeFacts::example(), boot.into(), Some(Duration::ZERO), self.clock());
        self.connect();
    }

    fn change_unit(&mut self, change: impl FnOnce(&mut ObservedUnit)) {
        change(self.unit.as_mut().unwrap());
        self.handle(self.observed());
    }

    fn observed(&self) -> Input {
        Input::Completed(Completion::Observed { unit: unit_name(&self.task.id), outcome: Ok(self.unit.clone().map(Box::new)) })
    }

    fn exit(&mut self, status: i32) {
        let (active, sub, result) =
            if status == 0 { (ActiveState::Active, "exited", "success") } else { (ActiveState::Failed, "failed", "exit-code") };
        self.change_unit(|unit| {
            (unit.active, unit.sub, unit.result) = (active, sub.into(), result.into());
            (unit.exec_main_code, unit.exec_main_status) = (1, status);
        });
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += 1;
            self.handle(Input::Tick);
        }
    }

    fn handle(&mut self, input: Input) {
        let now = self.clock();
        self.agent.handle(input, now).unwrap();
        self.agent.reconcile(now);
        for effect in persist(&mut self.agent) {
            let completion = match effect {
                Effect::Start { task, plan, .. } if std::mem::take(&mut self.skips_start) => {
                    Completion::Started { task, unit: plan.name, outcome: StartOutcome::Started }
                }
                Effect::QueryJournal { task, unit, invocation, .. } => {
                    Completion::JournalQueried { task, unit, invocation, result: Some(self.journal.clone()) }
                }
                Effect::Start { task, plan, .. } => {
                    assert_eq!(self.unit, None, "the last start is unloaded first");
                    for change in std::mem::take(&mut self.late_signals) {
                        self.handle(signal(&plan.name, change));
                    }
                    self.starts.push(self.now);
                    self.unit = Some(ObservedUnit { invocation: Some(format!("i{}", self.starts.len())), ..running(&task) });
                    Completion::Started { task, unit: plan.name, outcome: StartOutcome::Started }
                }
                Effect::Stop { unit, .. } | Effect::Unload { unit, .. } => {
                    self.unit = None;
                    Completion::Stopped { unit, outcome: Err(CallError::NoSuchUnit) }
                }
                Effect::Resize { task, unit, limits } if self.failing_resizes == 0 => {
                    self.resizes.extend(limits.into_iter().filter(|(name, _)| name == "MemoryMax").map(|(_, bytes)| bytes));
                    Completion::Resized { task, unit, outcome: Ok(()) }
                }
                Effect::Resize { task, unit, .. } => {
                    self.failing_resizes -= 1;
                    Completion::Resized { task, unit, outcome: Err(CallError::Other) }
                }
                Effect::QueryUnit { unit } => Completion::Observed { unit, outcome: Ok(self.unit.clone().map(Box::new)) },
                _ => continue,
            };
            self.handle(Input::Completed(completion));
        }
    }
}

#[test]
fn a_final_success_is_not_restarted() {
    for (status, expect) in [(0, (1, TaskState::Finished)), (1, (2, TaskState::Running))] {
        let mut node = Node::new(Some(Backoff { is_success_final: true, ..Backoff::new(Millis(0), 1000, Millis(0)) }));
        node.lose_leader();
        node.exit(status);
        node.pass(20);
        assert_eq!((node.starts.len(), node.status().state), expect);
    }
}

/// systemd replies to calls before it sends the signals about their effects.
#[test]
fn late_signals_about_a_crashed_unit_do_not_end_its_restart() {
    let mut node = Node::restartable();
    node.lose_leader();
    node.exit(3);
    let inactive = ObservedUnit { active: ActiveState::Inactive, ..running(&node.task.id) };
    node.late_signals = vec![UnitChange::of(inactive), UnitChange::UNKNOWN];
    node.pass(6);
    assert_eq!((&node.starts[..], node.status().state), (&[0, 5][..], TaskState::Running));
}

#[test]
fn a_daemon_reload_does_not_replace_the_unloading_of_a_crashed_unit() {
    let mut node = Node::restartable();
    node.lose_leader();
    node.exit(3);
    node.handle(signal(&unit_name(&node.task.id), UnitChange::UNKNOWN));
    node.pass(6);
    assert_eq!((&node.starts[..], node.status().state), (&[0, 5][..], TaskState::Running));
}

#[test]
fn the_journal_of_an_exited_unit_does_not_decide_about_a_restart_that_systemd_has_skipped() {
    let failed = JournalResult::Failed { result: "exit-code".into(), code: 1, status: 3, during_start: false };
    for (status, journal) in [(0, JournalResult::Stopped), (3, failed)] {
        let mut node = Node::restartable();
        node.lose_leader();
        node.exit(status);
        (node.skips_start, node.journal) = (true, journal);
        node.pass(20);
        assert_eq!((node.starts.len(), node.status().state), (2, TaskState::Running));
        assert!(node.status().message.ends_with("systemd did not execute its restart"), "{}", node.status().message);
    }
}

#[test]
fn a_crash_is_only_restarted_if_no_leader_can_have_its_terminal_status() {
    use TaskState::{Failed, Gone, Killing, Running};
    let alone = |node: &mut Node| {
        node.lose_leader();
        node.exit(3);
    };
    type Story<'a> = &'a dyn Fn(&mut Node);
    let cases: [(&str, Story<'_>, Story<'_>, &[u64], TaskState); 10] = [
        ("the masters are away", &alone, &|_| {}, &[0, 5], Running),
        ("it exits successfully", &Node::lose_leader, &|node| node.exit(0), &[0, 5], Running),
        ("the agent notices their absence later", &|node| node.exit(3), &Node::lose_leader, &[0, 6], Running),
        ("the leader does not reply", &|node| node.exit(3), &|_| {}, &[0], Killing),
        (
            "the terminal status was sent",
            &|node| node.exit(3),
            &|node| {
                node.acknowledge();
                node.lose_leader();
            },
            &[0],
            Failed,
        ),
        (
            "another leader is elected",
            &alone,
            &|node| {
                node.handle(Input::LeaderConnected);
                node.acknowledge();
            },
            &[0],
            Failed,
        ),
        (
            "its kill is requested",
            &|node| node.exit(3),
            &|node| {
                node.task.kill = Some("scaled down".into());
                node.assign();
                node.lose_leader();
            },
            &[0],
            Failed,
        ),
        ("a new agent first looks for a leader", &alone, &|node| node.restart_agent("boot"), &[0, 6], Running),
        (
            "an operator stops it",
            &|node| {
                node.lose_leader();
                node.change_unit(|unit| (unit.active, unit.has_job) = (ActiveState::Deactivating, true));
            },
            &|node| node.exit(143),
            &[0],
            Failed,
        ),
        ("the node reboots", &|node| node.unit = None, &|node| node.restart_agent("next boot"), &[0], Gone),
    ];
    for (name, first, second, starts, state) in cases {
        let mut node = Node::restartable();
        first(&mut node);
        node.pass(1);
        second(&mut node);
        node.pass(12);
        assert_eq!((&node.starts[..], node.status().state), (starts, state), "{name}");
        assert_eq!(node.status().is_provisional, state == Killing, "{name}");
    }
}

#[test]
fn a_task_without_a_back_off_terminates_immediately() {
    let mut node = Node::new(None);
    node.lose_leader();
    node.exit(3);
    node.pass(12);
    assert_eq!((&node.starts[..], node.status().state, node.status().seq), (&[0][..], TaskState::Failed, 3));
}

#[test]
fn the_back_off_grows_until_the_task_has_worked_and_the_last_status_has_the_count() {
    let mut node = Node::restartable();
    node.lose_leader();
    node.pass(5);
    for (runs_for, delay) in [(0, 2), (1, 4), (1, 8), (1, 10), (1, 10), (11, 2)] {
        node.pass(runs_for);
        node.exit(3);
        node.pass(delay - 1);
        assert_eq!(node.status().state, TaskState::Killing);
        node.pass(1);
        assert_eq!(node.starts.last(), Some(&node.now));
    }
    assert_eq!(
        node.status().message,
        "its node restarted it 6 times while the masters were away; last exit: exited with status 3"
    );
    node.handle(Input::LeaderConnected);
    node.exit(4);
    node.acknowledge();
    let status = node.status();
    assert_eq!((status.state, status.message.as_str()), (TaskState::Failed, "exited with status 4"));
    assert_eq!((status.invocation.as_deref(), status.restarts.as_ref().map(|restarts| restarts.count)), (Some("i7"), Some(6)));
}

#[test]
fn a_unit_gets_new_limits_once_from_each_agent_and_again_after_an_error() {
    let mut node = Node::restartable();
    node.restart_agent("boot");
    Arc::make_mut(&mut node.task.spec).resources.mem_bytes = 99;
    node.failing_resizes = 1;
    node.assign();
    assert_eq!(node.resizes, []);
    node.pass(3);
    assert_eq!(node.resizes, [PropertyValue::U64(99)]);
    node.restart_agent("boot");
    node.pass(3);
    assert_eq!((node.resizes.len(), node.starts.len()), (2, 1));
}
