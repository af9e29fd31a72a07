//! What becomes of instances whose checks fail, and of deployments that wait for checks.

use super::*;
use crate::model::tasks::health::{
    AddressKind, CheckResult, Endpoint, Health, HealthCheck, HttpRequest, PortRef, Probe, ReadinessCheck, Response, Verdict,
};
use crate::state::Rejection;
use proptest::prelude::*;

pub(super) fn tcp() -> HealthCheck {
    HealthCheck {
        probe: Probe::Tcp(Endpoint { port: PortRef::Index(0), address: AddressKind::Node }),
        grace: Millis::from_secs(300),
        interval: Millis::from_secs(60),
        timeout: Millis::from_secs(20),
        max_failures: 3,
        delay: Millis(0),
    }
}

impl Sim {
    /// An app with a health check whose instances are all healthy.
    fn with_checks(instances: u32, min_health_milli: u32) -> Self {
        let mut sim = Self::new(&["a1", "b1"]);
        sim.put(|app| {
            app.instances = instances;
            app.settling = None;
            app.upgrade = UpgradeStrategy { min_health_milli, max_over_milli: 0 };
            app.checks.health = vec![tcp()];
            app.resources.cpus_milli = 100;
        });
        sim.settle();
        assert!(!sim.state.deployments.is_empty(), "running is not enough");
        sim.check(|_| Verdict::Healthy);
        sim.settle();
        assert!(sim.state.deployments.is_empty());
        sim
    }

    /// The agents check every running instance.
    pub(super) fn check(&mut self, verdict: impl Fn(&Task) -> Verdict) {
        let running: Vec<Task> = self.state.tasks.values().filter(|task| task.is_running()).cloned().collect();
        for task in running {
            let last = task.health.checks.first().cloned().unwrap_or_default();
            let verdict = verdict(&task);
            let first_success = last.first_success.or((verdict == Verdict::Healthy).then_some(self.now));
            let cause = Some("connection refused".to_owned());
            let result = CheckResult { verdict, first_success, last_failure_cause: cause, ..last };
            self.tell_health(&task, Health { checks: vec![result], ..task.health.clone() });
        }
    }

    pub(super) fn tell_health(&mut self, task: &Task, health: Health) {
        let status = TaskStatus { health, ..self.status(&task.id, task.seq + 1, TaskState::Running) };
        self.running.get_mut(&task.agent).unwrap().insert(task.id.clone(), task.seq + 1);
        let command = Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at: self.now };
        assert_eq!(self.apply(command).result, Ok(()));
    }

    fn up(&self) -> BTreeSet<TaskId> {
        self.state.tasks.values().filter(|task| task.is_running()).map(|task| task.id.clone()).collect()
    }
}

#[test]
fn a_broken_checker_cannot_take_an_app_down() {
    for (min_health, stay) in [(1000, 3), (500, 2), (0, 0)] {
        let mut sim = Sim::with_checks(4, min_health);
        let first = sim.up();
        for _ in 0..50 {
            sim.check(|_| Verdict::Failed);
            sim.settle();
            assert!(sim.up().len() >= stay, "{} up with {min_health}", sim.up().len());
            sim.pass(400_000);
        }
        let left = sim.up().intersection(&first).count();
        assert_eq!(left, stay, "with {min_health}: only the replacements are replaced");
        let failure = sim.state.apps.values().next().unwrap().last_failure.clone().unwrap();
        assert_eq!(failure.message, "Task was killed since health check failed. Reason: connection refused");
    }
}

#[test]
fn hung_instances_are_replaced_one_after_the_other() {
    let mut sim = Sim::with_checks(4, 1000);
    let hung = sim.up();
    let mut rounds = 0;
    while !sim.up().is_disjoint(&hung) {
        sim.check(|task| if hung.contains(&task.id) { Verdict::Failed } else { Verdict::Healthy });
        sim.settle();
        sim.settle();
        rounds += 1;
        assert_eq!(sim.up().intersection(&hung).count(), 4 - rounds, "the next goes once the replacement is healthy");
        sim.pass(1000);
    }
    assert_eq!(sim.state.apps.values().next().unwrap().failures.count, 0, "a hung instance is no failed start: nothing waits");
}

#[test]
fn a_hung_instance_is_replaced_although_another_has_no_place() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|app| {
        app.instances = 5;
        app.settling = None;
        app.checks.health = vec![tcp()];
        app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
    });
    sim.settle();
    sim.check(|_| Verdict::Healthy);
    sim.settle();
    let first = sim.up();
    assert_eq!(first.len(), 3, "there are no more nodes");
    let hung = first.iter().next().unwrap().clone();
    sim.check(|task| if task.id == hung { Verdict::Failed } else { Verdict::Healthy });
    sim.settle();
    assert_eq!((sim.up().len(), sim.up().intersection(&first).count()), (3, 2));
    // All of them, for whatever reason: one is tried, and the next only if that was of use.
    sim.pass(400_000);
    let then = sim.up();
    for is_of_use in [false, true] {
        for _ in 0..5 {
            sim.check(|task| if !then.contains(&task.id) && is_of_use { Verdict::Healthy } else { Verdict::Failed });
            sim.step();
            assert!(sim.up().len() >= 2);
            sim.settle();
            sim.pass(2000);
        }
        assert_eq!(sim.up().intersection(&then).count(), if is_of_use { 0 } else { 2 });
    }
}

#[test]
fn what_stays_as_it_is_for_ever_keeps_no_other_instance_from_being_replaced() {
    type Change = fn(&mut Sim, &Task);
    let fails_without_end: Change = |sim, task| {
        let mut health = task.health.clone();
        health.checks[1].verdict = Verdict::Failing;
        sim.tell_health(task, health);
    };
    let is_silent: Change = |sim, task| {
        sim.cut.insert(task.agent.clone());
        sim.pass(100_000);
        sim.settle();
    };
    for change in [fails_without_end, is_silent] {
        let mut sim = Sim::new(&["a1", "b1", "c1"]);
        sim.put(|app| {
            app.settling = None;
            app.unreachable = UnreachableStrategy::Disabled;
            app.checks.health = vec![tcp(), HealthCheck { max_failures: 0, ..tcp() }];
        });
        sim.settle();
        let running: Vec<Task> = sim.state.tasks.values().cloned().collect();
        let passed = CheckResult { verdict: Verdict::Healthy, first_success: Some(sim.now), ..CheckResult::default() };
        for task in &running {
            sim.tell_health(task, Health { checks: vec![passed.clone(), passed.clone()], ..Health::default() });
        }
        sim.settle();
        assert!(sim.state.deployments.is_empty());
        let changed = sim.state.tasks[&running[0].id].clone();
        change(&mut sim, &changed);
        let hung = sim.state.tasks[&running[1].id].clone();
        let failed = CheckResult { verdict: Verdict::Failed, ..passed.clone() };
        sim.tell_health(&hung, Health { checks: vec![failed, passed], ..Health::default() });
        sim.settle();
        assert!(!sim.state.tasks.contains_key(&hung.id) && sim.state.tasks.contains_key(&running[0].id));
    }
}

#[test]
fn the_loss_of_a_node_completes_no_deployment_whose_instance_has_never_passed_its_checks() {
    for has_passed in [false, true] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| {
            (app.instances, app.settling, app.unreachable) = (1, None, UnreachableStrategy::Disabled);
            app.checks.health = vec![tcp()];
        });
        sim.settle();
        if has_passed {
            sim.check(|_| Verdict::Healthy);
        }
        let agent = sim.state.tasks.values().next().unwrap().agent.clone();
        sim.cut.insert(agent.clone());
        sim.apply(Command::MarkAgentUnreachable { agent, at: sim.now }).result.unwrap();
        sim.settle();
        assert_eq!(sim.state.deployments.is_empty(), has_passed);
    }
}

#[test]
fn one_failed_check_holds_up_no_deployment() {
    let mut sim = Sim::with_checks(4, 1000);
    let flaky = sim.up().pop_first();
    sim.put(|app| app.instances = 5);
    sim.settle();
    sim.check(|task| if Some(&task.id) == flaky.as_ref() { Verdict::Failing } else { Verdict::Healthy });
    sim.settle();
    assert!(sim.state.deployments.is_empty());
    assert!(
        !crate::decide::deployment_steps::is_fully_up(&sim.state, &AppId::parse("/web").unwrap(), sim.now),
        "people are told all the same"
    );
}

#[test]
fn a_failure_that_is_not_one_too_many_ends_nothing() {
    let mut sim = Sim::with_checks(4, 0);
    let first = sim.up();
    sim.check(|_| Verdict::Failing);
    sim.settle();
    assert_eq!(sim.up(), first);
    // What recovered before its end was decided stays, too.
    let task = sim.state.tasks.values().next().unwrap().id.clone();
    let command = Command::KillUnhealthy { task, why: "late".into(), at: sim.now };
    assert!(matches!(sim.apply(command).result, Err(Rejection::Stale(_))));
}

#[test]
fn a_new_version_that_does_not_get_healthy_replaces_nothing() {
    let mut sim = Sim::with_checks(4, 1000);
    let old = sim.up();
    sim.pass(1000);
    sim.put(|app| app.program = Program::Shell("exec broken".into()));
    for _ in 0..20 {
        sim.check(|task| if old.contains(&task.id) { Verdict::Healthy } else { Verdict::Failed });
        sim.settle();
        sim.pass(400_000);
        assert!(old.is_subset(&sim.up()));
    }
    assert!(!sim.state.deployments.is_empty());
    // Its mended successor does.
    sim.put_by_force(|app| app.program = Program::Shell("exec mended".into()));
    for _ in 0..20 {
        sim.settle();
        assert!(sim.up().len() >= 4);
        sim.check(|_| Verdict::Healthy);
    }
    assert!(sim.state.deployments.is_empty());
    assert!(sim.up().is_disjoint(&old) && sim.up().len() == 4);
}

#[test]
fn an_unhealthy_version_makes_way_where_there_is_no_room_for_more() {
    let mut sim = Sim::with_checks(4, 500);
    let old = sim.up();
    sim.check(|_| Verdict::Failing);
    sim.pass(1000);
    sim.put(|app| app.program = Program::Shell("exec mended".into()));
    for _ in 0..20 {
        sim.settle();
        assert!(sim.up().len() >= 2);
        sim.check(|task| if old.contains(&task.id) { Verdict::Failing } else { Verdict::Healthy });
    }
    assert!(sim.state.deployments.is_empty() && sim.up().is_disjoint(&old));
}

fn readiness() -> ReadinessCheck {
    let endpoint = Endpoint { port: PortRef::Index(0), address: AddressKind::Node };
    ReadinessCheck {
        name: "readinessCheck".into(),
        request: HttpRequest { is_tls: false, path: None, endpoint },
        port_name: "http-api".into(),
        interval: Millis::from_secs(30),
        timeout: Millis::from_secs(10),
        ready_codes: [200].into(),
        preserves_response: false,
    }
}

impl Sim {
    /// Those of the running instances that `which` names pass their readiness check.
    fn get_ready(&mut self, which: impl Fn(&Task) -> bool) {
        let running: Vec<Task> = self.state.tasks.values().filter(|task| task.is_running() && which(task)).cloned().collect();
        for task in running {
            let ready = CheckResult { verdict: Verdict::Healthy, ..CheckResult::default() };
            self.tell_health(&task, Health { readiness: Some(ready.into()), ..Health::default() });
        }
    }
}

#[test]
fn a_deployment_waits_until_instances_are_ready() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.settling, app.checks.readiness) = (None, Some(readiness().into())));
    sim.settle();
    sim.pass(60_000);
    sim.settle();
    assert!(!sim.state.deployments.is_empty());
    sim.get_ready(|_| true);
    sim.settle();
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn a_version_that_never_gets_ready_makes_way_where_there_is_no_room_for_more() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| {
        (app.instances, app.settling, app.checks.readiness) = (2, None, Some(readiness().into()));
        app.upgrade = UpgradeStrategy { min_health_milli: 500, max_over_milli: 0 };
    });
    sim.settle();
    sim.pass(60_000);
    let old = sim.up();
    sim.put_by_force(|app| app.program = Program::Shell("exec mended".into()));
    for _ in 0..5 {
        sim.settle();
        assert!(!sim.up().is_empty());
        sim.get_ready(|task| !old.contains(&task.id));
    }
    assert!(sim.state.deployments.is_empty() && sim.up().is_disjoint(&old));
}

#[test]
fn only_agents_that_check_health_get_instances_with_checks() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let mut older = sim.state.agents[&AgentId::new("a1")].info.as_ref().clone();
    older.runs_checks = false;
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(older), at: sim.now }).result, Ok(()));
    sim.put(|app| app.checks.health = vec![tcp()]);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1", "b1", "b1"]);
    // Its checks ask the port that the instance was given.
    let task = sim.state.tasks.values().next().unwrap();
    let port = task.spec.checks.health[0].endpoint().unwrap().port;
    assert_eq!(port, PortRef::Number(task.allocation.ports[0]));
}

#[test]
fn a_cluster_of_an_older_version_gets_no_checks_in_its_log() {
    let mut sim = Sim::with_checks(1, 1000);
    let record = sim.state.apps.values().next().unwrap();
    let task = sim.state.tasks.values().next().unwrap();
    let change = crate::state::AppChange {
        id: record.app.id.clone(),
        based_on: None,
        to: Some(record.app.clone()),
        ownership: None,
        notifies_rollback: false,
    };
    let deployment = crate::model::apps::deployment::Deployment {
        id: DeploymentId::new("d"),
        version: sim.now,
        started_at: sim.now,
        steps: vec![].into(),
        current: 0,
        order: None,
        originals: BTreeMap::new().into(),
        kill_first: BTreeSet::new(),
        completes: Default::default(),
        failure: None,
    };
    let status = TaskStatus { health: task.health.clone(), ..sim.status(&task.id, 9, TaskState::Running) };
    let at = sim.now;
    let (agent, task) = (task.agent.clone(), task.id.clone());
    for command in [
        Command::ChangeApps { changes: vec![change], deployment: Box::new(deployment), force: false, at },
        Command::RecordStatus { agent: agent.clone(), status: Box::new(status.clone()), at },
        Command::KillUnhealthy { task, why: String::new(), at },
    ] {
        assert_eq!(command.since(), 4, "{command:?}");
    }
    // An agent that comes from a newer cluster is understood all the same: masters take what they can write.
    sim.state.version = ClusterVersion(3);
    let mut session = Session::new(agent, Millis(1000), sim.clock());
    let answer = session.handle(SessionInput::Statuses(vec![status]), &sim.state, sim.clock()).unwrap();
    let SessionEffect::Propose(commands) = answer else { panic!("{answer:?}") };
    assert!(commands.iter().all(|command| sim.state.supports(command)), "{commands:?}");
}

#[test]
fn a_node_that_lies_cannot_fill_the_masters_memory() {
    let sim = Sim::with_checks(1, 1000);
    let task = sim.state.tasks.values().next().unwrap().clone();
    let long = "é".repeat(10_000);
    let result = CheckResult { last_failure_cause: Some(long.clone()), ..CheckResult::default() };
    let response = Response { status: 200, content_type: Some(long.clone()), body: long.clone() };
    let health = Health {
        checks: vec![result.clone(); 1000],
        readiness: Some(result.into()),
        response: Some(response.into()),
        status_check: None,
        status_text: long.as_str().into(),
        unkept_paths: None,
        ..Health::default()
    };
    let status = TaskStatus { health, message: long, ..sim.status(&task.id, 9, TaskState::Running) };
    let mut session = Session::new(task.agent, Millis(1000), sim.clock());
    let answer = session.handle(SessionInput::Statuses(vec![status]), &sim.state, sim.clock()).unwrap();
    let SessionEffect::Propose(commands) = answer else { panic!("{answer:?}") };
    assert!(serde_json::to_vec(&commands).unwrap().len() < 12_000);
}

#[test]
fn what_an_agent_can_do_is_known_once_the_version_is_raised() {
    let mut sim = Sim::new(&["a1"]);
    let id = AgentId::new("a1");
    let info = sim.state.agents[&id].info.as_ref().clone();
    sim.state.version = ClusterVersion(3);
    let mut session = Session::new(id.clone(), Millis(1000), sim.clock());
    let hello = session.handle(SessionInput::Hello(Box::new(info)), &sim.state, sim.clock()).unwrap();
    let admit = |sim: &mut Sim, session: &mut Session, answer: SessionEffect| {
        let SessionEffect::Propose(commands) = answer else { panic!("{answer:?}") };
        commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
        session.proposed(true, &sim.state).unwrap();
    };
    admit(&mut sim, &mut session, hello);
    assert!(!sim.state.agents[&id].info.runs_checks && sim.state.agents[&id].info.address.is_none());
    let ping = SessionEffect::Send(vec![SessionOutput::Ping]);
    assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, sim.clock()), Ok(ping.clone()));
    sim.state.version = ClusterVersion(4);
    let again = session.handle(SessionInput::Heartbeat, &sim.state, sim.clock()).unwrap();
    admit(&mut sim, &mut session, again);
    assert!(sim.state.agents[&id].info.runs_checks && sim.state.agents[&id].info.address.is_some());
    assert_eq!(session.handle(SessionInput::Heartbeat, &sim.state, sim.clock()), Ok(ping));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    /// Whatever the checkers say, and however it changes: no more instances are missing at once than the app allows.
    #[test]
    fn checkers_never_end_more_than_allowed(
        instances in 1u32..7,
        min_health in 0u32..=1000,
        rounds in proptest::collection::vec(proptest::collection::vec(0usize..4, 8), 1..30),
    ) {
        let mut sim = Sim::with_checks(instances, min_health);
        let minimum = (instances * min_health).div_ceil(1000).min(instances - 1) as usize;
        for verdicts in rounds {
            let order: Vec<TaskId> = sim.up().into_iter().collect();
            let of = |task: &Task| verdicts[order.iter().position(|id| *id == task.id).unwrap() % verdicts.len()];
            sim.check(|task| [Verdict::Healthy, Verdict::Unknown, Verdict::Failing, Verdict::Failed][of(task)]);
            for _ in 0..3 {
                sim.step();
                prop_assert!(sim.up().len() >= minimum, "{} of {instances} up with {min_health}", sim.up().len());
            }
            sim.pass(400_000);
        }
    }
}
