//! Lost nodes with the default timeouts.

use super::*;

/// What happens to the leader, in milliseconds after the last heartbeat of all silent agents.
#[derive(Clone, Copy)]
enum Step {
    Late(&'static str),
    /// It is the node of the previous leader, which has been silent for 1.2 s.
    LostLeader(&'static str),
    Message(&'static str),
    /// It does not run until then.
    PausedUntil(u64),
}

/// Runs a leader of the agents `a`, `b`, `c` and `old` for 30 s. Returns which of them it marks unreachable, and when. An agent that
/// has no step, or has sent a message, is reachable from then on.
fn check(timeout: Option<Millis>, steps: &[(u64, Step)]) -> Vec<(String, u64)> {
    let mut sim = Sim::new(&["a", "b", "c"]);
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(test_agent("old")), at: sim.now }).result, Ok(()));
    let start = sim.now;
    let clock = |at: u64| Now { time: start + Millis(at), monotonic: Duration::from_millis(at) };
    let mut scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, clock(0));
    scheduler.set_silence_timeout(timeout);
    let silent = |(_, step): &(u64, Step)| if let Step::Late(id) | Step::LostLeader(id) = step { Some(*id) } else { None };
    let mut silent: BTreeSet<&str> = steps.iter().filter_map(silent).collect();
    let (mut marked, mut decide_at, mut paused_until) = (Vec::new(), 0, 0);
    for at in (0..30_000).step_by(100) {
        for (_, step) in steps.iter().filter(|(due, _)| *due == at) {
            match *step {
                Step::Late(id) => scheduler.record_silence(AgentId::new(id), clock(at).monotonic),
                Step::LostLeader(id) => scheduler.record_lost_leader(AgentId::new(id), Duration::from_millis(1200)),
                Step::Message(id) => _ = silent.remove(id),
                Step::PausedUntil(until) => paused_until = until,
            }
            decide_at = at;
        }
        if at < decide_at.max(paused_until) {
            continue;
        }
        let last_contact = |id: &AgentId| Some(clock(if silent.contains(id.as_str()) { 0 } else { at }).monotonic);
        let mut decision = scheduler.decide(&sim.state, &last_contact, clock(at), &mut || unreachable!("nothing is launched"));
        let commands = decision.take_commands();
        if let Next::Wait(wait) = decision.next_step(commands.len(), clock(at)) {
            decide_at = at + u64::try_from(wait.as_millis()).unwrap();
        }
        for command in commands {
            let Command::MarkAgentUnreachable { agent, .. } = &command else { panic!("{command:?}") };
            marked.push((agent.to_string(), at));
            assert_eq!(sim.apply(command).result, Ok(()));
        }
    }
    marked
}

#[test]
fn a_connected_agent_is_lost_after_the_short_timeout_unless_the_leader_may_be_at_fault() {
    use Step::{Late, LostLeader, Message, PausedUntil};
    type Case = (&'static str, &'static [(u64, Step)], &'static [(&'static str, u64)]);
    let cases: &[Case] = &[
        ("a power failure", &[(4500, Late("a"))], &[("a", 7000)]),
        ("a power failure of the previous leader", &[(0, LostLeader("a"))], &[("a", 5800)]),
        ("only its master has failed", &[(0, LostLeader("a")), (4000, Message("a"))], &[]),
        ("two of four", &[(4500, Late("a")), (4500, Late("b"))], &[("a", 7000), ("b", 7000)]),
        ("a pause of 3 s just before a heartbeat", &[(4500, Late("a")), (6000, Message("a"))], &[]),
        ("the session reports it again", &[(4500, Late("a")), (6000, Late("a"))], &[("a", 7000)]),
        ("a report that is too early", &[(1000, Late("a"))], &[("a", 7000)]),
        ("an agent of an earlier release", &[(4500, Late("old"))], &[("old", 15_000)]),
        ("the leader notices it after its own pause", &[(0, PausedUntil(9000)), (9000, Late("a")), (9100, Message("a"))], &[]),
        ("the leader is paused meanwhile", &[(4500, Late("a")), (5000, PausedUntil(9000)), (9100, Message("a"))], &[]),
        ("the same, and the node is lost", &[(4500, Late("a")), (5000, PausedUntil(9000))], &[("a", 11_500)]),
        (
            "most nodes are silent, and return one by one",
            &[(4500, Late("a")), (4500, Late("b")), (4500, Late("c")), (8000, Message("a")), (14_000, Message("b"))],
            &[("c", 15_000)],
        ),
    ];
    for (name, steps, expect) in cases {
        let expect: Vec<(String, u64)> = expect.iter().map(|(id, at)| ((*id).to_owned(), *at)).collect();
        assert_eq!(check(Some(Millis::from_secs(7)), steps), expect, "{name}");
    }
}

#[test]
fn many_silent_agents_get_the_long_timeout_although_they_are_a_minority() {
    let hosts: Vec<String> = (0..140).map(|number| format!("n{number}")).collect();
    let mut state = ClusterState::at_newest_version();
    for host in &hosts {
        let info =
            AgentInfo { abilities: crate::model::cluster::ability::Ability::names_of_this_release(), ..test_agent(host) };
        state.apply(&Command::AdmitAgent { info: Box::new(info), at: Timestamp(0) }).result.unwrap();
    }
    let marked = |silent: usize| {
        let mut scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, Now::default());
        scheduler.set_silence_timeout(Some(Millis::from_secs(7)));
        hosts[..silent].iter().for_each(|host| scheduler.record_silence(AgentId::new(host.as_str()), Duration::ZERO));
        let decide = |second: u64| {
            let now = Now { time: Timestamp(0) + Millis::from_secs(second), monotonic: Duration::from_secs(second) };
            scheduler.decide(&state, &|_| None, now, &mut || unreachable!("nothing is launched")).commands.len()
        };
        (0..=7).map(decide).sum::<usize>()
    };
    assert_eq!([marked(64), marked(65)], [64, 0]);
}

#[test]
fn a_configured_timeout_is_the_only_one() {
    let marked = check(None, &[(2000, Step::Late("a")), (4500, Step::Late("b"))]);
    assert_eq!(marked, [("a".to_owned(), 15_000), ("b".to_owned(), 15_000)]);
}

#[test]
fn a_status_that_arrives_after_the_loss_of_its_agent_leaves_the_task_unreachable() {
    let mut sim = Sim::new(&["a"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    let task = sim.state.tasks.values().next().unwrap().clone();
    let mut session = Session::new(task.agent.clone(), Millis(1000), sim.clock());
    let statuses = SessionInput::Statuses(vec![sim.status(&task.id, task.seq + 1, TaskState::Running)]);
    let Ok(SessionEffect::Propose(commands)) = session.handle(statuses, &sim.state, sim.clock()) else { panic!("it is new") };
    assert_eq!(sim.apply(Command::MarkAgentUnreachable { agent: task.agent.clone(), at: sim.now }).result, Ok(()));
    assert!(sim.apply(commands[0].clone()).result.is_err());
    assert_eq!(session.proposed(false, &sim.state), Err(SessionError::MarkedUnreachable));
    assert_eq!(sim.state.tasks[&task.id].state, TaskState::Unreachable);
    sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
    assert!(!sim.state.tasks.contains_key(&task.id));
}
