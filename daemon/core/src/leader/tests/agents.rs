//! What the leader tells agents, and how they join and leave.

use super::*;

/// The agent takes who listens on another offered port for another program. An app must not be able to hide one from it.
#[test]
fn an_agent_learns_a_task_s_ports_from_the_masters_and_not_from_its_environment() {
    let mut sim = Sim::new(&["a"]);
    sim.put(|app| {
        app.instances = 1;
        app.env = (31000..32000).map(|port| (format!("PORT_{port}"), port.to_string())).collect();
    });
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched");
    let mut session = Session::new(AgentId::new("a"), Millis(1000), sim.clock());
    let hello = SessionInput::Hello(Box::new(sim.state.agents[&AgentId::new("a")].info.as_ref().clone()));
    let Ok(SessionEffect::Send(said)) = session.handle(hello, &sim.state, sim.clock()) else { panic!("it is known") };
    let [SessionOutput::Welcome, SessionOutput::Assign(Assignment { generation, full, tasks, removed, .. })] = &said[..] else {
        panic!("{said:?}")
    };
    let (generation, full, tasks, removed) = (*generation, *full, tasks.clone(), removed.clone());
    let mut ledger = Ledger::default();
    ledger.apply(&Record::Assigned { generation, full, tasks, removed, volumes: None });
    assert_eq!((ledger.tasks[&task.id].ports.len(), &ledger.tasks[&task.id].ports), (1, &task.allocation.ports));
}

/// A deposed leader that has not noticed does not know the newest tasks. Its word that their ends are on record would be a
/// lie: nobody has recorded them.
#[test]
fn a_status_of_an_unknown_task_is_on_record_by_the_word_of_the_log_only() {
    let mut sim = Sim::new(&["a"]);
    let deposed = sim.state.clone();
    sim.put(|app| app.instances = 1);
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched");
    let (id, seq, now) = (&task.id, task.seq, sim.clock());
    let mut session = Session::new(AgentId::new("a"), Millis(1000), now);
    let mut hear = |status, state| session.handle(SessionInput::Statuses(vec![status]), state, now);

    let acknowledged = SessionOutput::Acknowledge(vec![(id.clone(), seq)]);
    assert_eq!(hear(sim.status(id, seq, TaskState::Running), &sim.state), Ok(SessionEffect::Send(vec![acknowledged])));
    let end = sim.status(id, seq + 1, TaskState::Failed);
    let record = Command::RecordStatus { agent: AgentId::new("a"), status: Box::new(end.clone()), at: sim.now };
    assert_eq!(hear(end, &deposed), Ok(SessionEffect::Propose(vec![record])));
    assert_eq!(session.proposed(false, &deposed), Err(SessionError::NotLeader));
}

#[test]
fn an_agent_has_its_host_name_for_itself() {
    let mut sim = Sim::new(&["a", "b"]);
    let calls_itself = |sim: &Sim, id: &str, host: &str| {
        let id = AgentId::new(id);
        let info =
            AgentInfo { id: id.clone(), host: host.to_owned(), ..sim.state.agents[&AgentId::new("b")].info.as_ref().clone() };
        Session::new(id, Millis(1000), sim.clock()).handle(SessionInput::Hello(Box::new(info)), &sim.state, sim.clock())
    };
    let taken = |host: &str| Err(SessionError::NameTaken(host.to_owned(), AgentId::new("a")));
    assert_eq!(calls_itself(&sim, "b", "A"), taken("A"));
    assert_eq!(calls_itself(&sim, "new", "a"), taken("a"));
    assert!(matches!(calls_itself(&sim, "new", "c"), Ok(SessionEffect::Propose(_))));
    // A machine that was set up anew, whose older self is not back.
    assert_eq!(sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("a"), at: sim.now }).result, Ok(()));
    let Ok(SessionEffect::Propose(commands)) = calls_itself(&sim, "new", "a") else { panic!("nobody answers to this name") };
    commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
    assert!(
        matches!(calls_itself(&sim, "a", "a"), Ok(SessionEffect::Propose(_))),
        "whoever took its name does not keep it out"
    );
}

#[test]
fn the_leader_sends_a_heartbeat_after_each_of_the_agent_and_if_that_is_late() {
    let sim = Sim::new(&["a"]);
    let mut now = sim.clock();
    let mut session = Session::new(AgentId::new("a"), Millis(1000), now);
    assert_eq!(session.poll(now), Ok(Some(SessionOutput::Ping)));
    for _ in 0..3 {
        now.monotonic += Duration::from_secs(1);
        let ping = SessionEffect::Send(vec![SessionOutput::Ping]);
        assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, now), Ok(ping));
        assert_eq!(session.poll(now), Ok(None));
    }
    for (passed, expect) in [(1499, None), (1, Some(SessionOutput::Ping)), (999, None), (1, Some(SessionOutput::Ping))] {
        now.monotonic += Duration::from_millis(passed);
        assert_eq!(session.poll(now), Ok(expect));
    }
}

#[test]
fn a_removed_agent_is_told_to_run_nothing_whenever_it_comes() {
    let mut sim = Sim::new(&["a", "b"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    let task = sim.state.tasks.values().next().expect("it was launched").clone();
    let (agent, now) = (task.agent.clone(), sim.clock());
    let info = sim.state.agents[&agent].info.as_ref().clone();
    let mut lasting = Session::new(agent.clone(), Millis(1000), now);
    let hello = || SessionInput::Hello(Box::new(info.clone()));
    assert!(lasting.handle(hello(), &sim.state, now).is_ok());
    assert_eq!(sim.apply(Command::RemoveAgent { agent: agent.clone(), at: sim.now }).result, Ok(()));
    assert!(sim.state.is_revoked(agent.as_str()) && !sim.state.agents.contains_key(&agent));

    let (tasks, removed, volumes) = (vec![], vec![], BTreeSet::new());
    let nothing = SessionOutput::Assign(Assignment { generation: u64::MAX, full: true, tasks, removed, volumes });
    assert_eq!(lasting.applied(&sim.state), Some(nothing.clone()));
    assert_eq!(lasting.applied(&sim.state), None, "once is enough");
    let mut later = Session::new(agent, Millis(1000), now);
    assert_eq!(
        later.handle(hello(), &sim.state, now),
        Ok(SessionEffect::Send(vec![SessionOutput::Welcome, nothing])),
        "it is not admitted again"
    );
    for session in [&mut lasting, &mut later] {
        let end = sim.status(&task.id, task.seq + 1, TaskState::Killed);
        let acknowledged = SessionOutput::Acknowledge(vec![(task.id.clone(), end.seq)]);
        assert_eq!(
            session.handle(SessionInput::Statuses(vec![end]), &sim.state, now),
            Ok(SessionEffect::Send(vec![acknowledged]))
        );
        assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, now), Err(SessionError::Removed));
    }
}

/// Seconds after the goodbye of an agent until its instance is replaced, whatever the app says of silent nodes.
#[test]
fn the_tasks_of_a_stopped_agent_count_as_running_for_as_long_as_it_said() {
    let minutes = |minutes: u64| Some(Millis::from_secs(60 * minutes));
    for (absence, is_new_leader, expect) in [
        (minutes(10), false, Some(615)),
        (minutes(10), true, Some(615)),
        (Some(Millis(0)), false, Some(15)),
        (None, false, Some(0)),
        (None, true, Some(0)),
    ] {
        let mut sim = Sim::new(&["a", "b", "c"]);
        let never = UnreachableStrategy::Disabled;
        sim.put(|app| (app.instances, app.unreachable) = (2, if absence.is_none() { never } else { app.unreachable }));
        sim.settle();
        let (agent, now) = (sim.state.tasks.values().next().expect("it was launched").agent.clone(), sim.clock());
        let mut session = Session::new(agent.clone(), Millis(1000), now);
        let Ok(SessionEffect::Propose(commands)) = session.handle(SessionInput::Goodbye(absence), &sim.state, now) else {
            panic!("it is up")
        };
        for command in commands {
            assert_eq!(sim.apply(command).result, Ok(()));
        }
        assert_eq!(session.proposed(true, &sim.state), Ok(vec![SessionOutput::Goodbye(absence)]));
        sim.cut.insert(agent.clone());
        if is_new_leader {
            sim.new_leader();
        }
        let counts = |sim: &Sim| sim.hosts().iter().filter(|host| **host != agent.as_str()).count();
        let replaced = (0..1000).find(|_| {
            sim.settle();
            let is_replaced = counts(&sim) == 2;
            if !is_replaced {
                assert_eq!(counts(&sim), 1, "nothing is placed on it or moved");
                sim.pass(1000);
            }
            is_replaced
        });
        assert_eq!(replaced, expect, "{absence:?}, new leader {is_new_leader}");

        // It comes back as any other.
        sim.connect(agent.as_str());
        assert!(sim.state.agents[&agent].is_up() && sim.state.agents[&agent].absence == Millis(0));
    }
}

#[test]
fn an_agent_cannot_ask_for_more_absence_than_there_is() {
    let sim = Sim::new(&["a"]);
    let mut session = Session::new(AgentId::new("a"), Millis(1000), sim.clock());
    let answer = session.handle(SessionInput::Goodbye(Some(Millis(u64::MAX))), &sim.state, sim.clock());
    let absence = Some(crate::model::cluster::agent::ABSENCE_MAX);
    let command = Command::MarkAgentAbsent { agent: AgentId::new("a"), absence, at: sim.now };
    assert_eq!(answer, Ok(SessionEffect::Propose(vec![command])));
    // Masters of the release before know no absence: it falls silent, and is told so.
    let mut older = sim.state.clone();
    older.version = ClusterVersion(2);
    let answer = session.handle(SessionInput::Goodbye(absence), &older, sim.clock());
    assert_eq!(answer, Ok(SessionEffect::Send(vec![SessionOutput::Goodbye(None)])));
}

#[test]
fn tasks_move_with_the_address_of_their_agent() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    let address = |sim: &Sim| sim.state.tasks.values().next().unwrap().reachable_address().into_owned();
    assert_eq!(address(&sim), address_of("a1").to_string());
    let mut info = sim.state.agents[&AgentId::new("a1")].info.as_ref().clone();
    info.address = Some(address_of("a2"));
    let told = sim.apply(Command::AdmitAgent { info: Box::new(info.clone()), at: sim.now }).events;
    assert_eq!(address(&sim), address_of("a2").to_string());
    let is_about_task = |event: &crate::model::event::Event| matches!(event.kind, EventKind::TaskChanged(_));
    assert_eq!(told.iter().filter(|event| is_about_task(event)).count(), 1);
    let told = sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).events;
    assert!(!told.iter().any(is_about_task), "nothing is new");
}
