//! Where launches go, and whose turn it is, beyond what one task at a time shows.

use super::*;
use proptest::prelude::*;

fn by_rack(operator: Operator) -> Vec<Constraint> {
    vec![Constraint { field: "rack".into(), operator, value: None }]
}

#[test]
fn instances_are_spread_over_the_nodes_of_a_group_too() {
    for instances in [4, 8] {
        let mut sim = Sim::new(&["a1", "a2", "b1", "b2"]);
        sim.put(|app| (app.instances, app.constraints) = (instances, by_rack(Operator::GroupBy)));
        sim.settle();
        let each = instances as usize / 4;
        assert_eq!(sim.hosts(), ["a1", "a2", "b1", "b2"].map(|host| vec![host; each]).concat());
    }
}

#[test]
fn a_node_with_repeated_failures_gets_only_the_instance_that_group_by_requires() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    let three_racks = Constraint { field: "rack".into(), operator: Operator::GroupBy, value: Some("3".into()) };
    sim.put(|app| (app.instances, app.constraints) = (0, vec![three_racks]));
    sim.settle();
    let failures = &mut sim.state.apps.get_mut("/web").unwrap().failures_by_agent;
    (0..2).for_each(|_| failures.record(&AgentId::new("c1"), sim.now, Millis(0)));
    sim.put(|app| app.instances = 4);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1", "b1", "c1"]);
}

#[test]
fn a_node_that_moves_to_another_rack_makes_room_in_the_first() {
    let mut sim = Sim::new(&["a1", "a2", "c1"]);
    sim.put(|app| app.constraints = by_rack(Operator::Unique));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "c1"]);
    let mut info = sim.state.agents["a1"].info.as_ref().clone();
    info.attributes.insert("rack".into(), "x".into());
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a2", "c1"]);
}

#[test]
fn a_decision_fits_into_a_proposal_and_the_next_one_continues() {
    const BYTES: u64 = 2000;
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.resources) = (40, Scalars::default()));
    sim.settle();
    sim.put(|app| app.instances = 0);
    sim.scheduler.limit_proposals(BYTES);
    let (now, mut decisions) = (sim.clock(), 0);
    while sim.state.tasks.values().any(|task| task.kill.is_none()) {
        let mut decision = sim.scheduler.decide(&sim.state, &|_| Some(now.monotonic), now, &mut || unreachable!("no launches"));
        let commands = decision.take_commands();
        assert!(!commands.is_empty() && json_bytes(&commands) <= BYTES, "{} bytes", json_bytes(&commands));
        commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
        decisions += 1;
    }
    assert!(decisions > 1);
}

#[test]
fn every_app_has_an_instance_before_one_has_two() {
    const APPS: usize = LAUNCHES_MAX + 100;
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.ports, app.resources) = (2, vec![], Scalars::default()));
    let Sim { mut state, .. } = sim;
    Arc::make_mut(&mut state.agents.get_mut("a1").unwrap().info).tasks_max = 10_000;
    let record = state.apps["/web"].clone();
    for n in 1..APPS {
        let mut record = record.clone();
        record.app.id = AppId::parse(&format!("/app-{n}")).unwrap();
        state.apps.insert(record.app.id.clone(), record);
    }
    state.deployments.clear();
    state.rebuild_indexes();
    let now = clock_at(Timestamp(1_000_000));
    let (mut scheduler, mut ids) = (Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, now), 0);
    scheduler.launch_bytes_max = u64::MAX;
    let mut new_id = || {
        ids += 1;
        format!("id{ids}")
    };
    for _ in 0..2 {
        let mut decision = scheduler.decide(&state, &|_| Some(now.monotonic), now, &mut new_id);
        let launches = decision.take_commands();
        assert_eq!(launches.len(), LAUNCHES_MAX);
        launches.iter().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
    }
    assert!(state.apps.keys().all(|app| state.tasks_of_app(app).next().is_some()));
}

#[test]
fn an_earlier_proposal_may_be_applied_instead_of_the_last_one() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let job = job("etl", "R1/2099-01-01T00:00:00Z/PT1H", sim.now);
    let put = Command::PutJob {
        job: Box::new(job.clone()),
        next: None,
        remaining: None,
        based_on: None,
        ownership: None,
        pending: None,
        at: sim.now,
    };
    assert_eq!(sim.apply(put).result, Ok(()));
    sim.settle();
    let start = runs::manual_run(&sim.state, &job.name, vec![], sim.now).expect("the job exists");
    assert_eq!(sim.apply(start).result, Ok(()));
    let mut scheduler = sim.scheduler.clone();
    let (mut decision, _) = sim.decide(&mut scheduler, sim.clock());
    sim.scheduler = scheduler;
    for mut command in decision.take_commands() {
        if let Command::LaunchTask { launch, .. } = &mut command {
            launch.agent = AgentId::new(if launch.agent.as_str() == "a1" { "b1" } else { "a1" });
        }
        assert_eq!(sim.apply(command).result, Ok(()));
    }
    assert_eq!(sim.state.tasks.len(), 1);
    // It needs all of the node that the last proposal named.
    sim.put(|app| (app.instances, app.resources.cpus_milli) = (1, 4000));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]
    /// Each decision is compared with that of a leader that knows only the state.
    #[test]
    fn launches_that_no_agent_has_reported_yet_are_not_decided_again(
        steps in prop::collection::vec((0usize..8, 0u32..12), 1..30),
    ) {
        let mut sim = Sim::new(&["a1", "a2", "b1", "c1"]);
        sim.scheduler.limit_proposals(4000);
        let job = Job { concurrent: true, ..job("etl", "R1/2099-01-01T00:00:00Z/PT1H", sim.now) };
        let put = Command::PutJob { job: Box::new(job.clone()), next: None, remaining: None, based_on: None, ownership: None, pending: None, at: sim.now };
        prop_assert_eq!(sim.apply(put).result, Ok(()));
        for (what, number) in steps {
            let app = ["/web", "/other", "/third"][number as usize % 3];
            match what {
                0 | 1 => sim.put_app(app, |app| app.instances = number, true),
                2 => sim.put_app(app, |app| (app.instances, app.constraints) = (number, by_rack(Operator::GroupBy)), true),
                3 => {
                    let start = runs::manual_run(&sim.state, &job.name, vec![], sim.now).expect("the job exists");
                    prop_assert_eq!(sim.apply(start).result, Ok(()));
                }
                4 => sim.fail(app),
                5 => _ = sim.agents_act(),
                _ => sim.pass(u64::from(number) * 700),
            }
            sim.decide_and_apply();
        }
    }
}
