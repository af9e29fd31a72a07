//! Apps with `everyNode`.

use super::*;
use crate::decide::every_node::left_out;
use crate::model::cluster::agent::Cordon;
use crate::model::tasks::health::Verdict;
use crate::state::Rejection;
use proptest::prelude::*;

const HOUR: Millis = Millis::from_secs(3600);

fn exporter() -> AppId {
    AppId::parse("/exporter").unwrap()
}

fn constraint(field: &str, operator: Operator, value: &str) -> Constraint {
    Constraint { field: field.into(), operator, value: Some(value.into()) }
}

impl Sim {
    fn with_exporter(hosts: &[&str], edit: impl FnOnce(&mut App)) -> Self {
        let mut sim = Self::new(hosts);
        sim.put_exporter(edit);
        sim.settle();
        sim
    }

    fn put_exporter(&mut self, edit: impl FnOnce(&mut App)) {
        self.pass(1);
        let edit = |app: &mut App| {
            app.every_node = true;
            edit(app);
        };
        self.put_app("/exporter", edit, true);
    }

    /// The hosts of the instances that run this program, or any.
    fn exporters(&self, program: Option<&str>) -> String {
        let has_program = |task: &&Task| program.is_none_or(|program| task.spec.program == Program::Shell(program.into()));
        let running = self.state.tasks_of_app(&exporter()).filter(|task| task.is_running()).filter(has_program);
        let mut hosts: Vec<&str> = running.map(|task| task.host.as_str()).collect();
        hosts.sort_unstable();
        hosts.join(" ")
    }

    fn wanted(&self) -> u32 {
        self.state.apps[&exporter()].app.instances
    }

    fn left_out(&self) -> Vec<String> {
        left_out(&self.state, &self.state.apps[&exporter()].app).map(|node| node.to_string()).collect()
    }

    fn set_rack(&mut self, host: &str, rack: &str) {
        let mut info = AgentInfo::clone(&self.state.agents[host].info);
        info.attributes.insert("rack".into(), rack.into());
        assert_eq!(self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now }).result, Ok(()));
    }

    fn remove_node(&mut self, host: &str) {
        self.running.remove(host);
        assert_eq!(self.apply(Command::RemoveAgent { agent: AgentId::new(host), at: self.now }).result, Ok(()));
    }

    pub(super) fn cordon(&mut self, host: &str) {
        let cordon = Some(Box::new(Cordon { since: self.now, drain: None }));
        assert_eq!(self.apply(Command::CordonAgent { agent: AgentId::new(host), cordon, at: self.now }).result, Ok(()));
    }

    fn crash_exporter(&mut self, host: &str) {
        let agent = AgentId::new(host);
        let Some(task) = self.state.instances_on(&agent, &exporter()).first().map(|instance| instance.task().clone()) else {
            return;
        };
        self.running.get_mut(host).unwrap().remove(&task.id);
        self.report(&agent, &task.id, task.seq + 1, TaskState::Failed);
    }

    /// An app that takes these CPUs on one node, with one instance.
    fn fill(&mut self, host: &str, cpus_milli: u64) {
        let edit = |app: &mut App| {
            (app.instances, app.resources.cpus_milli) = (1, cpus_milli);
            app.constraints = vec![constraint("hostname", Operator::Is, host)];
        };
        self.put_app("/filler", edit, true);
        self.settle();
    }
}

fn version(program: &str) -> impl FnOnce(&mut App) {
    move |app| app.program = Program::Shell(program.into())
}

#[test]
fn instances_follow_the_nodes_that_fit_the_constraints() {
    let mut sim = Sim::with_exporter(&["a1", "a2", "b1"], |app| app.constraints = vec![constraint("rack", Operator::Is, "a")]);
    type Change = fn(&mut Sim);
    let steps: [(Change, &str); 7] = [
        (|_| {}, "a1 a2"),
        (|sim| sim.connect("a3"), "a1 a2 a3"),
        (|sim| sim.connect("b2"), "a1 a2 a3"),
        (|sim| sim.remove_node("a2"), "a1 a3"),
        (|sim| sim.set_rack("b1", "a"), "a1 a3 b1"),
        (|sim| sim.set_rack("a1", "c"), "a3 b1"),
        (|sim| sim.put_exporter(|app| app.constraints = vec![constraint("rack", Operator::Is, "z")]), ""),
    ];
    for (change, expected) in steps {
        change(&mut sim);
        sim.settle();
        let count = expected.split_whitespace().count();
        assert_eq!((sim.exporters(None).as_str(), sim.wanted() as usize, sim.really_running()), (expected, count, count));
        assert!(sim.state.deployments.is_empty(), "{expected}");
    }
}

#[test]
fn the_state_rejects_a_second_instance_on_a_node() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put_exporter(|app| (app.ports, app.constraints) = (Vec::new(), vec![constraint("rack", Operator::Is, "a")]));
    sim.decide_and_apply();
    let (decision, _) = sim.decide(&mut sim.scheduler.without_derived(), sim.clock());
    let is_launch = |command: &Command| matches!(command, Command::LaunchTask { .. });
    let Some(Command::LaunchTask { launch, at }) = decision.commands.into_iter().find(is_launch) else { panic!("no launch") };
    for (task, agent, is_applied) in [("exporter.1", "b1", false), ("exporter.2", "a1", true), ("exporter.3", "a1", false)] {
        let launch = Box::new(crate::model::frameworks::framework::Launch {
            task: TaskId::new(task),
            agent: AgentId::new(agent),
            ..*launch.clone()
        });
        let expected = if is_applied { Ok(()) } else { Err(Rejection::Stale("app /exporter".into())) };
        assert_eq!(sim.apply(Command::LaunchTask { launch, at }).result, expected, "{task}");
    }
}

#[test]
fn a_join_only_opens_its_own_node() {
    let mut sim = Sim::with_exporter(&["a1", "a2", "a3"], |_| {});
    let open = |sim: &Sim| sim.state.open_nodes(&exporter()).map(|agent| agent.info.host.clone()).collect::<Vec<_>>();
    assert_eq!(open(&sim), [""; 0]);
    sim.connect("b1");
    assert_eq!(open(&sim), ["b1"]);
    sim.settle();
    assert_eq!(open(&sim), [""; 0]);
}

#[test]
fn a_new_version_comes_in_waves() {
    let hosts = ["a1", "a2", "a3", "b1", "b2", "b3"];
    for (min_health_milli, wave) in [(1000, 1), (900, 1), (500, 3), (0, 6)] {
        let mut sim = Sim::with_exporter(&hosts, |app| app.upgrade.min_health_milli = min_health_milli);
        sim.put_exporter(version("2"));
        let mut most_down = 0;
        while sim.step() {
            sim.new_leader();
            most_down = most_down.max(hosts.len() - sim.exporters(None).split_whitespace().count());
            assert!(hosts.iter().all(|host| sim.state.task_count_of_agent(&AgentId::new(*host)) <= 1));
        }
        assert_eq!((most_down, sim.exporters(Some("2")), sim.state.deployments.len()), (wave, hosts.join(" "), 0));

        sim.crashing = true;
        sim.put_exporter(version("bad"));
        sim.pass_with_decisions(20);
        assert_eq!((sim.exporters(Some("2")).split_whitespace().count(), sim.state.deployments.len()), (6 - wave, 1));
        sim.crashing = false;
        sim.put_exporter(version("3"));
        sim.settle();
        assert_eq!((sim.exporters(Some("3")), sim.state.deployments.len()), (hosts.join(" "), 0));
    }
}

#[test]
fn each_wave_waits_for_the_settling_time() {
    let mut sim = Sim::with_exporter(&["a1", "b1"], |app| app.settling = Some(Millis(2000)));
    for (seconds, deployments) in [(1, 1), (1, 0)] {
        sim.pass_with_decisions(seconds);
        assert_eq!(sim.state.deployments.len(), deployments);
    }
    sim.put_exporter(version("2"));
    sim.settle();
    for (replaced, deployments) in [(1, 1), (2, 1), (2, 1), (2, 0)] {
        sim.pass_with_decisions(1);
        assert_eq!((sim.exporters(Some("2")).split_whitespace().count(), sim.state.deployments.len()), (replaced, deployments));
    }
}

#[test]
fn a_rollout_ends_after_the_settling_time_if_its_deployment_is_cancelled() {
    let mut sim = Sim::with_exporter(&["a1"], |app| app.settling = Some(Millis(2000)));
    let id = sim.state.deployments.keys().next().unwrap().clone();
    assert_eq!(sim.apply(Command::CancelDeployment { id, at: sim.now }).result, Ok(()));
    for has_rollout in [true, false] {
        sim.pass_with_decisions(1);
        assert_eq!(sim.state.apps[&exporter()].rollout.is_some(), has_rollout);
    }
}

#[test]
fn a_deployment_ends_after_the_settling_time_of_an_instance_whose_agent_restarts() {
    let mut sim = Sim::with_exporter(&["a1"], |app| app.settling = Some(Millis(3000)));
    sim.pass_with_decisions(1);
    let absent = Command::MarkAgentAbsent { agent: AgentId::new("a1"), absence: Some(HOUR), at: sim.now };
    assert_eq!(sim.apply(absent).result, Ok(()));
    sim.new_leader();
    for deployments in [1, 0] {
        sim.pass_with_decisions(1);
        assert_eq!(sim.state.deployments.len(), deployments);
    }
}

#[test]
fn a_deployment_leaves_out_an_unreachable_node_until_it_is_back() {
    let mut sim = Sim::with_exporter(&["a1", "b1", "c1"], |_| {});
    sim.cut.insert(AgentId::new("b1"));
    sim.pass_with_decisions(20);
    assert_eq!((sim.hosts(), sim.wanted()), (vec!["a1", "b1", "c1"], 3), "it is neither expunged nor replaced");
    sim.put_exporter(version("2"));
    sim.settle();
    assert_eq!((sim.exporters(Some("2")).as_str(), sim.state.deployments.len()), ("a1 c1", 0));
    assert_eq!(sim.left_out(), ["b1 keeps the old version: the node does not answer"]);
    sim.cut.clear();
    sim.connect("b1");
    sim.settle();
    assert_eq!((sim.exporters(Some("2")).as_str(), sim.really_running()), ("a1 b1 c1", 3));
}

#[test]
fn a_full_node_keeps_the_old_version_until_the_new_one_fits() {
    let mut sim = Sim::with_exporter(&["a1", "b1"], |_| {});
    sim.fill("a1", 3500);
    sim.put_exporter(|app| (app.program, app.resources.cpus_milli) = (Program::Shell("2".into()), 1000));
    sim.settle();
    assert_eq!(
        (sim.exporters(None).as_str(), sim.exporters(Some("2")).as_str(), sim.state.deployments.len()),
        ("a1 b1", "b1", 0)
    );
    assert_eq!(sim.left_out(), ["a1 keeps the old version: cpus: 1 needed, 0.5 free"]);
    sim.put_app("/filler", |app| app.instances = 0, true);
    sim.settle();
    assert_eq!(sim.exporters(Some("2")), "a1 b1");

    sim.put_exporter(|app| (app.program, app.resources.cpus_milli) = (Program::Shell("3".into()), 9000));
    sim.settle();
    assert_eq!((sim.exporters(Some("2")).as_str(), sim.state.deployments.len()), ("a1 b1", 1), "it runs nowhere");
}

#[test]
fn a_crash_loop_on_one_node_delays_no_other() {
    let mut sim = Sim::with_exporter(&["a1", "b1"], |_| {});
    sim.broken.insert(AgentId::new("a1"));
    sim.crash_exporter("a1");
    sim.pass_with_decisions(40);
    assert_eq!(sim.state.apps[&exporter()].failures.count, 6, "after 1, 2, 4, 8 and 16 s");
    sim.connect("c1");
    sim.settle();
    assert_eq!(sim.exporters(None), "b1 c1");
    sim.crash_exporter("b1");
    sim.pass_with_decisions(1);
    assert_eq!(sim.exporters(None), "b1 c1");
}

#[test]
fn unhealthy_instances_are_replaced_one_wave_at_a_time() {
    let mut sim = Sim::with_exporter(&["a1", "b1", "c1"], |app| app.checks.health = vec![health::tcp()]);
    sim.check(|_| Verdict::Healthy);
    sim.settle();
    let before = sim.state.tasks.clone();
    let survivors = |sim: &Sim| before.keys().filter(|id| sim.state.tasks.contains_key(*id)).count();
    sim.check(|_| Verdict::Failed);
    for left in [2, 1, 0] {
        sim.settle();
        assert_eq!((survivors(&sim), sim.exporters(None).as_str()), (left, "a1 b1 c1"));
        sim.check(|task| if before.contains_key(&task.id) { Verdict::Failed } else { Verdict::Healthy });
    }
}

#[test]
fn a_drain_stops_it_last_and_a_cordon_keeps_it() {
    let mut sim = Sim::with_exporter(&["a1", "b1"], |_| {});
    sim.put(|app| app.instances = 2);
    sim.fill("a1", 100);
    sim.cordon("a1");
    sim.crash_exporter("a1");
    sim.pass_with_decisions(1);
    assert_eq!((sim.exporters(None).as_str(), sim.wanted()), ("a1 b1", 2));

    sim.drain("a1", Some(HOUR));
    let a1 = AgentId::new("a1");
    while sim.step() {
        let has_others = sim.state.tasks_of_agent(&a1).any(|task| !sim.state.is_on_every_node(task));
        assert!(!has_others || sim.exporters(None) == "a1 b1");
    }
    assert_eq!((sim.state.task_count_of_agent(&a1), sim.wanted()), (0, 1));
    sim.drain("a1", None);
    sim.settle();
    assert_eq!((sim.exporters(None).as_str(), sim.wanted()), ("a1 b1", 2));
}

#[test]
fn other_apps_do_not_take_its_resources() {
    let mut sim = Sim::with_exporter(&["a1"], |_| {});
    // It comes first in the queue, and wants more than there is.
    sim.put_app("/a", |app| (app.instances, app.resources.cpus_milli) = (30, 500), true);
    sim.settle();
    let others = |sim: &Sim| sim.state.instance_count_of_app(&AppId::parse("/a").unwrap());
    sim.crash_exporter("a1");
    sim.settle();
    assert_eq!((sim.exporters(None).as_str(), others(&sim)), ("", 7), "during its back-off");
    sim.pass_with_decisions(1);
    sim.put_exporter(version("2"));
    sim.connect("b1");
    sim.settle();
    assert_eq!((sim.exporters(Some("2")).as_str(), others(&sim)), ("a1 b1", 14));
}

#[test]
fn room_that_is_no_longer_held_is_used_on_a_cordoned_node_too() {
    let mut sim = Sim::new(&["a1"]);
    sim.put_app("/first", |app| (app.every_node, app.resources.cpus_milli) = (true, 3000), true);
    sim.settle();
    sim.put_exporter(|app| app.resources.cpus_milli = 3000);
    sim.cordon("a1");
    sim.fail("/first");
    sim.settle();
    assert_eq!(sim.exporters(None), "");
    sim.put_app("/first", |app| app.resources.cpus_milli = 500, true);
    sim.settle();
    assert_eq!(sim.exporters(None), "a1");
}

#[test]
fn an_app_can_get_and_lose_every_node() {
    let mut sim = Sim::new(&["a1"]);
    sim.put_app("/exporter", |app| app.instances = 3, false);
    sim.settle();
    sim.connect("b1");
    sim.put_exporter(|_| {});
    sim.settle();
    assert_eq!((sim.hosts(), sim.state.deployments.len()), (vec!["a1", "b1"], 0));
    sim.put_exporter(|app| (app.every_node, app.instances) = (false, 1));
    sim.settle();
    sim.connect("c1");
    sim.settle();
    assert_eq!((sim.hosts().len(), sim.state.deployments.len()), (1, 0));
}

#[test]
fn a_node_that_joins_after_a_failed_rollout_gets_an_instance() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.broken.insert(AgentId::new("b1"));
    sim.put_exporter(|app| app.rollout.deadline = Some(Millis::from_secs(20)));
    sim.pass_with_decisions(30);
    assert!(sim.state.apps[&exporter()].has_failed_rollout());
    sim.connect("c1");
    sim.settle();
    assert_eq!(sim.exporters(None), "a1 c1");
}

#[test]
fn a_failed_rollout_keeps_the_version_that_was_defined_before_the_nodes_joined() {
    let mut sim = Sim::with_exporter(&[], |app| app.rollout.deadline = Some(Millis::from_secs(20)));
    ["a1", "b1", "c1"].iter().for_each(|host| sim.connect(host));
    sim.settle();
    sim.crashing = true;
    sim.put_exporter(|app| app.program = Program::Shell("v2".into()));
    sim.pass_with_decisions(30);
    sim.crashing = false;
    sim.pass_with_decisions(40);
    // Without `rollback`, the instance of the first wave stays replaced.
    assert_eq!((sim.exporters(Some("v2")), sim.exporters(Some("exec web"))), ("a1".to_owned(), "b1 c1".to_owned()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    /// [`Sim`] also compares the indexes with rebuilt ones, and each decision with that of a new leader.
    #[test]
    fn each_node_ends_with_exactly_one_instance(changes in prop::collection::vec((0..9u8, 0..4usize, 0..4u8), 1..12)) {
        let hosts = ["a1", "a2", "a3", "b1"];
        let mut sim = Sim::with_exporter(&hosts, |app| {
            app.constraints = vec![constraint("rack", Operator::Unlike, "b")];
            app.backoff.max = Millis(1000);
        });
        let mut program = "exec web".to_owned();
        for (number, (kind, host, steps)) in changes.into_iter().enumerate() {
            let host = hosts[host];
            match kind {
                0 => sim.set_rack(host, "a"),
                1 => sim.set_rack(host, "b"),
                2 => sim.drain(host, Some(HOUR)),
                3 => sim.drain(host, None),
                4 => sim.cordon(host),
                5 => sim.crash_exporter(host),
                6 => sim.new_leader(),
                7 => sim.put_by_force(|app| app.instances = number as u32),
                _ => {
                    program = number.to_string();
                    sim.put_exporter(version(&program));
                }
            }
            for _ in 0..steps {
                sim.step();
                prop_assert!(hosts.iter().all(|host| sim.state.instances_on(&AgentId::new(*host), &exporter()).len() <= 1));
            }
        }
        sim.pass_with_decisions(5);
        let is_wanted = |host: &&str| sim.state.agents[*host].drain().is_none() && sim.state.agents[*host].info.attributes["rack"] != "b";
        let wanted: Vec<&str> = hosts.into_iter().filter(is_wanted).collect();
        let is_full = |host: &&str| sim.left_out().iter().any(|node| node.starts_with(&format!("{host} has no instance: cpus")));
        let running: Vec<&str> = wanted.iter().copied().filter(|host| !is_full(host)).collect();
        prop_assert_eq!((sim.exporters(Some(&program)), sim.wanted() as usize), (running.join(" "), wanted.len()));
        prop_assert_eq!(sim.state.instance_count_of_app(&exporter()), running.len());
        prop_assert!(sim.state.deployments_of(&exporter()).next().is_none() || running.is_empty());
    }
}
