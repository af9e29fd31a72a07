//! Signals and replies that are late, outdated or about another invocation of a unit.

use super::*;

/// What the agent receives after it has called systemd to start its task.
#[derive(Debug, Clone)]
enum Event {
    /// systemd signals this state.
    Signal(ObservedUnit),
    /// systemd signals `UnitRemoved`.
    Removed,
    Started(StartOutcome),
    /// The reply to a query.
    Reply(Option<ObservedUnit>),
    NoReply,
    /// The journal has nothing about a start whose invocation is unknown.
    EmptyJournal,
    Reconnected(ObservedUnit),
    Tick,
}
use Event::*;

/// `calls`: what the agent does after the start. `state`: that of the task afterwards.
fn check(events: Vec<Event>, calls: &str, state: TaskState) -> Result<(), String> {
    let (mut agent, task) = (agent(), TaskId::new("a"));
    let name = unit_name(&task);
    let connected = |units| Input::Completed(Completion::Connected { manager_started_at: 1, units });
    agent.handle(connected(vec![]), at(0)).unwrap();
    assign(&mut agent, 1, &["a"]).unwrap();
    agent.reconcile(at(0));
    assert!(matches!(&persist(&mut agent)[..], [Effect::Start { .. }]));
    let mut made = Vec::new();
    for event in events {
        let (task, unit) = (task.clone(), name.clone());
        let input = match event {
            Signal(state) => signal(&unit, UnitChange::of(state)),
            Removed => signal(&unit, UnitChange::UNKNOWN),
            Started(outcome) => Input::Completed(Completion::Started { task, unit, outcome }),
            Reply(state) => Input::Completed(Completion::Observed { unit, outcome: Ok(state.map(Box::new)) }),
            NoReply => Input::Completed(Completion::Observed { unit, outcome: Err(CallError::Other) }),
            EmptyJournal => {
                let result = Some(JournalResult::Nothing);
                Input::Completed(Completion::JournalQueried { task, unit, invocation: None, result })
            }
            Reconnected(state) => connected(vec![state]),
            Tick => Input::Tick,
        };
        agent.handle(input, at(0)).unwrap();
        agent.reconcile(at(0));
        made.extend(persist(&mut agent).into_iter().map(|effect| match effect {
            Effect::QueryUnit { .. } => "query",
            Effect::QueryJournal { .. } => "journal",
            Effect::Start { .. } => "start",
            _ => "other",
        }));
    }
    let (made, status) = (made.join(" "), agent.ledger().tasks[&task].status.clone().unwrap());
    if (made.as_str(), status.state) == (calls, state) {
        return Ok(());
    }
    Err(format!("[{made}], {:?}: {}", status.state, status.message))
}

#[test]
fn only_an_observation_of_its_invocation_decides_about_a_task() {
    use TaskState::{Killing, Running, Starting};
    let first = || running(&TaskId::new("a"));
    let second = || ObservedUnit { invocation: Some("i2".into()), ..first() };
    let stopping = ObservedUnit { active: ActiveState::Deactivating, has_job: true, ..first() };
    let queued = ObservedUnit { has_job: true, ..ObservedUnit::default() };
    let (started, unknown) = (|| Started(StartOutcome::Started), || Started(StartOutcome::Unknown));
    let run = |later: Vec<Event>| [vec![Signal(first()), started()], later].concat();
    let lost_start = |later: Vec<Event>| [vec![unknown(), Reply(None), Tick], later].concat();
    let cases = [
        ("a start needs no query", vec![Signal(queued), Signal(first()), started()], "", Running),
        ("a daemon-reload removes the unit for a moment", run(vec![Removed, Reply(Some(first()))]), "query", Running),
        ("the unit is unloaded", run(vec![Removed, Reply(None)]), "query journal", Running),
        ("a request loads a missing unit", vec![unknown(), Reply(None), Removed, Removed], "query", Starting),
        ("a failed query is repeated", run(vec![Removed, NoReply, Tick]), "query query", Running),
        ("an operator restarts the unit", run(vec![Signal(second()), Reply(Some(second()))]), "query journal", Running),
        ("a reply is older than a signal", run(vec![Removed, Signal(stopping), Reply(Some(first()))]), "query query", Killing),
        (
            "a daemon-reexec begins before the program has sent READY=1",
            vec![started(), NoReply, Signal(first()), Tick, Reply(Some(first()))],
            "query query",
            Running,
        ),
        (
            "a daemon-reexec interrupts the start and its query",
            vec![Signal(first()), unknown(), NoReply, Tick, Reply(Some(first()))],
            "query query",
            Running,
        ),
        (
            "the unit is created during a query of the journal",
            lost_start(vec![Signal(first()), EmptyJournal, Reply(Some(first())), Removed, Reply(None)]),
            "query journal query query journal",
            Running,
        ),
        (
            "the unit is adopted during a query of the journal",
            lost_start(vec![Reconnected(first()), EmptyJournal, Removed, Reply(None)]),
            "query journal query journal",
            Running,
        ),
    ];
    let failures =
        cases.into_iter().filter_map(|(name, events, calls, state)| Some((name, check(events, calls, state).err()?)));
    assert_eq!(failures.collect_vec(), []);
}
