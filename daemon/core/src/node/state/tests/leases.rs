//! Write leases: a task starts only with one, and nothing but a reply of a leader prolongs it.

use super::*;
use crate::model::tasks::task::Reason;
use crate::model::volumes::write_lease::WriteLease;
use crate::node::unit::{PropertyValue, lease_unit_name, plan_lease};

const TERM: u64 = 60_000;

fn task() -> TaskId {
    TaskId::new("db.1")
}

fn step(agent: &mut AgentState, input: Input, millis: u64) -> Vec<Effect> {
    agent.handle(input, at(millis)).unwrap();
    agent.reconcile(at(millis));
    persist(agent)
}

fn reply(requested_at: u64) -> Input {
    Input::LeasesRenewed(Renewal { requested_at: Millis(requested_at), tasks: vec![task()] })
}

fn connected(units: Vec<ObservedUnit>) -> Input {
    Input::Completed(Completion::Connected { manager_started_at: 1, units })
}

fn assignment() -> Input {
    let mut spec = spec();
    spec.options.write_lease = Some(WriteLease::new(Millis(TERM), spec.kill_grace));
    assigned(
        1,
        vec![TaskAssignment { id: task(), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] }],
    )
}

fn status(agent: &AgentState) -> (TaskState, Reason) {
    agent.ledger().tasks[&task()].status.as_ref().map(|status| (status.state, status.reason)).unwrap()
}

/// A new agent at `millis` that finds the unit of the task, and the end of its lease.
fn restarted(unit: ObservedUnit, end: Option<u64>, millis: u64) -> AgentState {
    let mut before = agent();
    step(&mut before, assignment(), 0);
    let mut ledger = before.ledger().clone();
    ledger.apply(&Record::Started { task: task(), manager_run: "boot/1".into(), invocation: "i1".into() });
    let ends = end.map(|end| (task(), at(end).monotonic)).into_iter().collect();
    let mut agent = AgentState::new(ledger, NodeFacts::example(), "boot".into(), None, at(millis)).with_leases(ends);
    step(&mut agent, connected(vec![unit]), millis);
    step(&mut agent, Input::LeaderConnected, millis);
    agent
}

#[test]
fn a_task_starts_after_the_first_renewal_which_counts_from_its_request() {
    let mut agent = agent();
    step(&mut agent, connected(Vec::new()), 0);
    step(&mut agent, Input::LeaderConnected, 0);
    assert_eq!(agent.take_lease_request(at(0)), None);
    assert_eq!(step(&mut agent, assignment(), 100), []);
    assert_eq!(agent.take_lease_request(at(100)), Some(Renewal { requested_at: Millis(100), tasks: vec![task()] }));
    assert_eq!(agent.take_lease_request(at(101)), None);
    assert_eq!(step(&mut agent, reply(100), TERM + 100), [], "that reply is too late");

    let effects = step(&mut agent, reply(50_000), TERM + 200);
    assert_eq!(agent.take_lease_changes(), [(task(), Some(at(50_000 + TERM).monotonic))].into());
    let [Effect::Start { plan, .. }] = &effects[..] else { panic!("{effects:?}") };
    assert!(plan.properties.contains(&("BindsTo".to_owned(), PropertyValue::Texts(vec![lease_unit_name(&task())]))));
    step(&mut agent, reply(49_000), TERM + 300);
    assert!(agent.take_lease_changes().is_empty(), "an older reply changes nothing");
}

#[test]
fn a_restart_of_the_agent_neither_ends_nor_prolongs_a_lease() {
    let stopping = (TaskState::Killing, Reason::AgentUnreachable);
    for (end, expected) in [(Some(TERM + 1), (TaskState::Running, Reason::Normal)), (Some(TERM), stopping), (None, stopping)] {
        let mut agent = restarted(running(&task()), end, TERM);
        assert_eq!(status(&agent), expected, "{end:?}");
        assert_eq!(agent.take_lease_request(at(TERM)).is_some(), expected != stopping);
        step(&mut agent, reply(TERM), TERM);
        assert_eq!(agent.take_lease_changes().is_empty(), expected == stopping, "an ended lease is never renewed");
    }
}

#[test]
fn a_task_that_systemd_has_killed_for_its_lease_is_lost_and_has_not_failed() {
    let killed = ObservedUnit { active: ActiveState::Failed, result: "signal".into(), exec_main_code: 2, ..running(&task()) };
    for (end, expected) in
        [(TERM, (TaskState::Lost, Reason::AgentUnreachable)), (2 * TERM, (TaskState::Failed, Reason::Signal))]
    {
        let mut agent = restarted(killed.clone(), Some(end), TERM);
        assert_eq!((status(&agent), agent.take_lease_changes()), (expected, [(task(), None)].into()));
    }
}

/// Otherwise `/proc` would let such a task read the secrets of all tasks, and keep the program from ending the lease.
#[test]
fn the_unit_of_a_lease_has_a_capability_that_a_task_of_root_lacks() {
    let mut spec = spec();
    spec.options.write_lease = Some(WriteLease::new(Millis(TERM), spec.kill_grace));
    let (_, properties) = plan_lease(&task(), &spec, &NodeFacts::example(), "/bin/droverd").unwrap();
    assert!(properties.contains(&("CapabilityBoundingSet".to_owned(), PropertyValue::U64(1 << 26))));
}
