//! Apps and jobs with default settings, under changes of nodes, leaders and clocks.

use super::*;

#[test]
fn three_instances_spread_over_three_nodes_and_scale() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|_| {});
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1", "c1"]);
    assert!(sim.state.deployments.is_empty(), "the deployment is over");
    for task in sim.state.tasks.values() {
        assert!(task.spec.env.iter().any(|(name, value)| name == "HOST" && value == task.reachable_address()), "{task:?}");
    }
    sim.pass(1000);
    sim.put(|app| app.instances = 10);
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (10, 10));
    sim.pass(1000);
    sim.put(|app| app.instances = 0);
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (0, 0));
}

#[test]
fn an_update_never_falls_below_the_minimum() {
    for (min, over, least) in [(1000, 1000, 4), (1000, 0, 4), (500, 0, 2), (500, 500, 2), (0, 0, 0)] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| {
            app.instances = 4;
            app.upgrade = UpgradeStrategy { min_health_milli: min, max_over_milli: over };
        });
        sim.settle();
        let old: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
        sim.pass(1000);
        sim.put(|app| app.program = Program::Shell("exec web2".into()));
        let most = 4 + 4 * over as usize / 1000 + usize::from(min == 1000 && over == 0);
        while sim.step() {
            let up = sim.state.tasks.values().filter(|task| task.is_running()).count();
            assert!(up >= least, "{up} up with {min}/{over}");
            assert!(sim.state.tasks.len() <= most, "{} at once with {min}/{over}", sim.state.tasks.len());
        }
        assert_eq!(sim.really_running(), 4);
        assert!(sim.state.tasks.keys().all(|id| !old.contains(id)), "every instance was replaced");
        assert!(sim.state.deployments.is_empty());
    }
}

#[test]
fn a_lost_node_s_instances_run_elsewhere_and_its_return_leaves_no_duplicate() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|_| {});
    sim.settle();
    let lost = AgentId::new("a1");
    sim.cut.insert(lost.clone());
    sim.pass(10_000);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1", "c1"], "ten seconds are no loss");
    sim.pass(10_000);
    sim.settle();
    assert!(!sim.hosts().contains(&"a1"));
    assert_eq!(sim.state.tasks.len(), 3);
    assert_eq!(sim.really_running(), 4, "the lost node still runs its own");
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (3, 3));
}

#[test]
fn a_patient_app_keeps_its_instance_when_the_node_returns_in_time() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let after = |inactive, expunge| UnreachableStrategy::After { inactive: Millis(inactive), expunge: Millis(expunge) };
    sim.put(|app| {
        app.instances = 2;
        app.unreachable = after(60_000, 120_000);
    });
    sim.settle();
    let before: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(20);
    assert!(sim.state.tasks.values().any(|task| task.state == TaskState::Unreachable));
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!(sim.state.tasks.keys().cloned().collect::<BTreeSet<_>>(), before, "nothing was replaced");
    // Longer than inactive: replaced; back before expunge: the surplus is ended.
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(90);
    assert_eq!(sim.state.tasks.len(), 3);
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!((sim.state.tasks.len(), sim.really_running()), (2, 2));
}

#[test]
fn a_dying_app_waits_longer_each_time() {
    let mut sim = Sim::new(&["a1"]);
    sim.crashing = true;
    sim.put(|app| app.instances = 1);
    let mut launches = Vec::new();
    let start = sim.now;
    // It looks at each full second, and a millisecond before it.
    for millis in [999, 1].repeat(16) {
        let before = sim.ids;
        sim.settle();
        if sim.ids > before && sim.state.apps.values().any(|r| r.failures.count as usize > launches.len()) {
            launches.push(sim.now.since(start).0);
        }
        sim.pass(millis);
    }
    assert_eq!(launches, [0, 1000, 3000, 7000, 15_000], "delays of 1, 2, 4, 8 seconds");
    assert!(sim.waiting().0.delayed_until.is_some(), "and it says what it waits for");
}

#[test]
fn an_app_that_fails_in_a_row_is_not_launched_at_every_moment_whatever_its_back_off_says() {
    let mut sim = Sim::new(&["a1"]);
    sim.crashing = true;
    sim.put(|app| {
        app.instances = 1;
        app.backoff = Backoff::new(Millis(0), 1000, Millis(0));
    });
    for _ in 0..1000 {
        sim.settle();
        sim.pass(10);
    }
    let launches = sim.ids;
    assert!((10..20).contains(&launches), "{launches} launches in ten seconds");
}

#[test]
fn what_failed_on_a_node_is_tried_on_another_whoever_leads() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    // Both would be first there: the tasks below are started on the first of equals.
    sim.broken = [AgentId::new("a1")].into();
    sim.put(|app| app.instances = 1);
    sim.settle();
    let web = AppId::parse("/web").unwrap();
    let failures = recent_failures(&sim.state, &LaunchKey::App(web.clone()), sim.now);
    assert_eq!(failures[&AgentId::new("a1")].count, 1, "and `why` says so");
    sim.new_leader();
    sim.pass(1000);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1"]);

    // Its attempts go elsewhere, too; and once it is defined anew nothing speaks against any node.
    sim.broken = ["a1", "c1"].map(AgentId::new).into();
    let mut definition = job("report", "R1//PT1S", sim.now);
    let Trigger::Schedule(schedule) = &definition.trigger else { panic!("it has a schedule") };
    let (next, remaining) = runs::first_slot(schedule, runs::PastStart::Runs, sim.now);
    let put = |job: &Job, next, remaining, based_on| Command::PutJob {
        job: Box::new(job.clone()),
        next,
        remaining,
        based_on,
        ownership: None,
        pending: None,
        at: job.changed_at,
    };
    assert_eq!(sim.apply(put(&definition, next, remaining, None)).result, Ok(()));
    for _ in 0..3 {
        sim.settle();
        sim.pass(60_000);
    }
    let name = definition.name.clone();
    assert_eq!(sim.state.tasks.values().filter(|task| matches!(task.spec.workload, Workload::Run { .. })).count(), 1);
    assert_eq!(sim.hosts(), ["b1", "b1"]);
    assert!(!sim.state.jobs[&name].record.failures_by_agent.is_empty());
    let before = definition.changed_at;
    definition.changed_at = sim.now;
    assert_eq!(sim.apply(put(&definition, None, None, Some(before))).result, Ok(()));
    assert!(sim.state.jobs[&name].record.failures_by_agent.is_empty());

    // The same holds for the app; and a while later all is forgotten by itself.
    let failures = |sim: &Sim, now: Timestamp| sim.state.apps[&web].failures_by_agent.recent(now, Millis(0)).len();
    assert_eq!((failures(&sim, sim.now), failures(&sim, sim.now + Millis::from_secs(600))), (1, 0));
    sim.put(|app| app.program = Program::Shell("exec web2".into()));
    assert_eq!(failures(&sim, sim.now), 0);
}

#[test]
fn what_has_no_place_says_why_for_each_node() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| {
        app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
    });
    sim.settle();
    let (waiting, agents) = sim.waiting();
    assert!(waiting.count == 1 && waiting.fits_nowhere);
    assert_eq!(agents.len(), 2);
    assert!(agents.values().all(|reasons| matches!(reasons.as_slice(), [NoMatchReason::Constraint { .. }])));
}

#[test]
fn a_node_is_given_no_more_tasks_than_it_takes_and_says_so() {
    let mut sim = Sim::new(&["a1", "b1"]);
    for (id, most) in [("a1", 2), ("b1", 3)] {
        let mut info = sim.state.agents[&AgentId::new(id)].info.as_ref().clone();
        info.tasks_max = most;
        assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    }
    sim.put(|app| app.instances = 7);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1", "b1", "b1", "b1"]);
    let (waiting, agents) = sim.waiting();
    assert_eq!(waiting.count, 2);
    let reasons: Vec<_> = agents.values().flatten().collect();
    assert_eq!(reasons, [&NoMatchReason::Tasks { most: 2 }, &NoMatchReason::Tasks { most: 3 }]);
}

#[test]
fn constraints_count_the_other_runs_of_a_job() {
    use crate::model::apps::app::{Constraint, Operator};
    let mut sim = Sim::new(&["a1", "b1"]);
    let constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
    let job = Job { concurrent: true, constraints, ..job("etl", "R1/2099-01-01T00:00:00Z/PT1H", sim.now) };
    let (name, at) = (job.name.clone(), job.changed_at);
    let put =
        Command::PutJob { job: Box::new(job), next: None, remaining: None, based_on: None, ownership: None, pending: None, at };
    assert_eq!(sim.apply(put).result, Ok(()));
    for _ in 0..5 {
        let start = runs::manual_run(&sim.state, &name, vec![], sim.now).expect("the job exists");
        assert_eq!(sim.apply(start).result, Ok(()));
    }
    for hosts in [&["a1", "b1"][..], &["a1", "b1"], &["a1"], &[]] {
        sim.settle();
        assert_eq!(sim.hosts(), hosts);
        sim.finish_runs();
    }
}

#[test]
fn every_slot_of_a_job_runs_once_whoever_leads() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let definition = job("tick", "R//PT1S", sim.now);
    let Trigger::Schedule(schedule) = &definition.trigger else { panic!("it has a schedule") };
    let (next, remaining) = runs::first_slot(schedule, runs::PastStart::Runs, sim.now);
    let put = Command::PutJob {
        job: Box::new(definition),
        next,
        remaining,
        based_on: None,
        ownership: None,
        pending: None,
        at: sim.now,
    };
    assert_eq!(sim.apply(put).result, Ok(()));
    for tick in 0..120u64 {
        // Now and then nobody leads for up to five seconds, and then somebody else does.
        if tick % 20 == 19 {
            sim.pass(tick % 7 * 700);
            sim.new_leader();
        }
        sim.settle();
        sim.finish_runs();
        sim.settle();
        sim.pass(500);
    }
    for _ in 0..20 {
        sim.settle();
        sim.finish_runs();
    }
    let slot = |task: &TaskId| task.as_str().split(':').nth(1).and_then(|ms| ms.parse::<i64>().ok()).expect("ct:<slot>:…");
    let slots: Vec<i64> = sim.run_starts.iter().map(slot).collect();
    assert!(slots.len() > 50, "{} slots", slots.len());
    for pair in slots.windows(2) {
        assert_eq!(pair[1] - pair[0], 1000, "slots follow each other without gap or repeat");
    }
}

#[test]
fn what_the_first_version_does_not_know_is_not_on_record_there() {
    let used_ports = UsedPorts { tcp: Ports::from_ranges([(31000, 31000)]), udp: Ports::default() };
    for version in [1, 2] {
        let mut sim = Sim::new(&["a1"]);
        sim.state.version = ClusterVersion(version);
        sim.crashing = true;
        sim.put(|app| app.instances = 1);
        sim.settle();
        assert_eq!(sim.state.apps.values().all(|record| record.failures_by_agent.is_empty()), version == 1);
        let id = AgentId::new("a1");
        let known = Arc::make_mut(&mut sim.state.agents.get_mut(&id).unwrap().info);
        (known.runs_checks, known.address) = (false, None);
        known.abilities.clear();
        let info = AgentInfo { used_ports: used_ports.clone(), ..sim.state.agents[&id].info.as_ref().clone() };
        let mut session = Session::new(id, Millis(1000), sim.clock());
        let answer = session.handle(SessionInput::Hello(Box::new(info)), &sim.state, sim.clock()).unwrap();
        let SessionEffect::Propose(commands) = answer else {
            assert_eq!(version, 1, "{answer:?}");
            continue;
        };
        assert!(commands.iter().all(|command| command.since() == 2 && sim.state.supports(command)), "{commands:?}");
    }
}

#[test]
fn a_leader_proposes_nothing_that_the_cluster_s_version_does_not_know() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|_| {});
    sim.state.version = ClusterVersion(0);
    assert!(!sim.step(), "nothing is known to version 0");
    sim.state.version = ClusterVersion(1);
    assert!(sim.step());
}

#[test]
fn a_clock_that_is_set_makes_nobody_wait_and_nobody_silent() {
    let hour = Millis::from_secs(3600);
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    // The clock jumps; agents were heard of a moment ago by the one that does not.
    let ahead = Now { time: sim.now + hour, ..sim.clock() };
    assert!(sim.decide(&mut sim.scheduler.clone(), ahead).0.commands.is_empty());
    // An end recorded while the leader's clock was ahead, then the clock is right again.
    let right = sim.now;
    sim.now = right + hour;
    let (task, agent) = sim.state.tasks.values().map(|task| (task.id.clone(), task.agent.clone())).next().unwrap();
    sim.report(&agent, &task, 9, TaskState::Failed);
    sim.running.values_mut().for_each(BTreeMap::clear);
    sim.now = right;
    sim.settle();
    sim.pass_with_decisions(1);
    assert_eq!(sim.really_running(), 1, "no back-off of an hour");
}

#[test]
fn a_leader_that_got_no_turn_gives_nobody_up() {
    let mut sim = Sim::new(&["a1"]);
    let at = |seconds: u64| Now { time: sim.now, monotonic: Duration::from_secs(seconds) };
    let mut scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, at(0));
    let last_contact = |_: &AgentId| Some(Duration::from_secs(1));
    let mut decide = |sim: &Sim, now: Now| {
        scheduler.decide(&sim.state, &last_contact, now, &mut || unreachable!("nothing is launched")).commands
    };
    for seconds in [1, 6, 11, 14] {
        assert_eq!(decide(&sim, at(seconds)), []);
    }
    // It was paused: what it did not hear meanwhile is no silence. When nothing comes after that either, it is.
    assert_eq!(decide(&sim, at(100)), []);
    assert_eq!(decide(&sim, at(110)), []);
    let given_up = decide(&sim, at(115));
    assert!(matches!(&given_up[..], [Command::MarkAgentUnreachable { .. }]), "{given_up:?}");
    sim.settle();
}

#[test]
fn an_instance_that_is_stopped_by_hand_is_not_the_one_to_keep() {
    let mut sim = Sim::new(&["a", "b"]);
    sim.put(|app| app.instances = 2);
    sim.settle();
    // By age it would stay: the youngest go first.
    let of_age = |task: &&Task| (task.staged_at, std::cmp::Reverse(task.id.clone()));
    let (oldest, youngest) = (sim.state.tasks.values().min_by_key(of_age), sim.state.tasks.values().max_by_key(of_age));
    let (oldest, stays) = (oldest.expect("there are two").clone(), youngest.expect("there are two").id.clone());
    sim.report(&oldest.agent, &oldest.id, oldest.seq + 1, TaskState::Killing);
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(sim.state.tasks.keys().collect::<Vec<_>>(), [&stays]);
}

#[test]
fn one_kill_is_told_as_one() {
    for before in [TaskState::Staging, TaskState::Running] {
        let mut sim = Sim::new(&["a"]);
        sim.put(|app| app.instances = 1);
        // Placed, and its agent hears of nothing yet.
        sim.cut.insert(AgentId::new("a"));
        sim.settle();
        let task = sim.state.tasks.values().next().expect("it is placed").clone();
        let mut told = Vec::new();
        let statuses = [TaskState::Starting, TaskState::Running, TaskState::Killing, TaskState::Killed];
        for (seq, state) in (1..).zip(statuses) {
            if seq == if before == TaskState::Staging { 1 } else { 3 } {
                let kill = Command::KillTask { task: task.id.clone(), why: "asked".into(), at: sim.now };
                told.extend(sim.apply(kill).events);
            }
            let status = Box::new(sim.status(&task.id, seq, state));
            told.extend(sim.apply(Command::RecordStatus { agent: task.agent.clone(), status, at: sim.now }).events);
        }
        let states: Vec<TaskState> = told
            .iter()
            .filter_map(|event| match &event.kind {
                EventKind::TaskChanged(task) => Some(task.visible_state()),
                _ => None,
            })
            .collect();
        let expect = match before {
            TaskState::Staging => vec![TaskState::Killing, TaskState::Killed],
            _ => statuses.to_vec(),
        };
        assert_eq!(states, expect, "killed while {before:?}");
    }
}

#[test]
fn the_dependents_in_a_deleted_group_stop_first() {
    use crate::model::ids::GroupId;
    use crate::requests::group_change::{GroupEdit, Request, plan};
    let mut sim = Sim::new(&["a1"]);
    ["/shop/db", "/shop/back/worker"].into_iter().for_each(|path| sim.put_app(path, |app| app.instances = 1, false));
    sim.pass_with_decisions(1);
    let changes = [(GroupId::parse("/shop/back").unwrap(), Some(["/shop/db".to_owned()].into()))].into();
    assert_eq!(sim.apply(Command::ChangeGroups { changes, version: sim.now, at: sim.now }).result, Ok(()));
    sim.pass(1000);
    let (id, deployment) = (GroupId::parse("/shop").unwrap(), DeploymentId::new("delete"));
    let limits = change::Limits { apps: 9, instances: 9, instances_total: 9, kill_grace: Millis(0) };
    let request = Request { id, edit: GroupEdit::Remove, force: false, deployment, now: sim.now };
    assert_eq!(sim.apply(plan(&sim.state, limits, request).unwrap().command()).result, Ok(()));
    while sim.decide_and_apply() {}
    let killed = sim.state.tasks.values().filter(|task| task.kill.is_some()).map(|task| task.spec.workload.name());
    assert_eq!(killed.collect::<Vec<_>>(), ["/shop/back/worker"]);
    sim.settle();
    assert!(sim.state.tasks.is_empty() && sim.state.deployments.is_empty());
}

#[test]
fn a_stop_does_not_wait_for_a_dependency_that_cannot_come_up() {
    let mut sim = Sim::new(&["a1"]);
    sim.put_app("/db", |_| {}, false);
    sim.put(|app| app.dependencies = ["/db".to_owned()].into());
    sim.settle();
    sim.crashing = true;
    let edits = sim.state.apps.keys().map(|id| (id.clone(), Edit::Restart)).collect();
    let deployment = DeploymentId::new("restart");
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    sim.put(|app| app.instances = 0);
    sim.settle();
    assert_eq!(sim.state.instance_count_of_app(&AppId::parse("/web").unwrap()), 0);
}
