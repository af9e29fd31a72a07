//! Apps that write a path of their node, and what a task holds until it has terminated.

use super::*;
use crate::model::tasks::written_paths::SHARED_LABEL;
use crate::state::Rejection;

fn writer(app: &mut App) {
    app.instances = 1;
    app.properties.insert("ReadWritePaths".into(), "/srv/db".into());
}

fn rule(field: &str, operator: Operator, value: Option<&str>) -> Vec<Constraint> {
    vec![Constraint { field: field.into(), operator, value: value.map(str::to_owned) }]
}

/// A writer on `b1`. Without data, the leader would launch it on `a1`.
fn database() -> Sim {
    let mut sim = Sim::new(&["b1"]);
    sim.put(writer);
    sim.settle();
    sim.connect("a1");
    sim.connect("c1");
    sim.pass(1000);
    sim
}

impl Sim {
    pub(super) fn stop_on(&mut self, host: &str) {
        let task = self.state.tasks.values().find(|task| task.host == host).unwrap().id.clone();
        assert_eq!(self.apply(Command::KillTask { task, why: "requested".into(), at: self.now }).result, Ok(()));
    }

    pub(super) fn edit(&mut self, edit: Edit) {
        self.ids += 1;
        let (edits, deployment) = ([(AppId::parse("/web").unwrap(), edit)].into(), DeploymentId::new(format!("d{}", self.ids)));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: self.now };
        assert_eq!(self.apply(change::plan(&self.state, request).unwrap().command()).result, Ok(()));
    }

    /// Decides while no agent acts, so that every task is slow to stop.
    pub(super) fn decide_all(&mut self) {
        while self.decide_and_apply() {}
    }
}

#[test]
fn no_waiting_app_takes_the_room_of_a_writer_that_has_crashed() {
    for is_deleted in [false, true] {
        let mut sim = database();
        let task = sim.state.tasks.values().next().unwrap().clone();
        sim.put_app("/batch", |app| app.instances = 30, false);
        sim.settle();
        let batch = |sim: &Sim| sim.state.instance_count_of_app(&AppId::parse("/batch").unwrap());
        assert_eq!(batch(&sim), 23);
        sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
        sim.settle();
        sim.new_leader();
        sim.settle();
        assert_eq!((batch(&sim), sim.state.tasks.len()), (23, 23));
        if is_deleted {
            sim.edit(Edit::Remove);
        }
        sim.pass_with_decisions(2);
        assert_eq!((batch(&sim), sim.state.tasks.len()), (23 + usize::from(is_deleted), 24));
    }
}

#[test]
fn the_next_writer_starts_on_the_same_node_after_the_last_has_terminated() {
    let ends: [fn(&mut Sim); 6] = [
        |sim| sim.put(|app| app.resources.mem_bytes /= 2),
        |sim| sim.edit(Edit::Restart),
        |sim| sim.stop_on("b1"),
        |sim| {
            let task = sim.state.tasks.values().next().unwrap().clone();
            sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
            sim.pass(2000);
        },
        |sim| {
            sim.put(|app| app.instances = 0);
            sim.settle();
            sim.put(|app| app.instances = 1);
        },
        |sim| {
            sim.edit(Edit::Remove);
            sim.decide_all();
            sim.put_by_force(writer);
        },
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let mut sim = database();
        let first = sim.state.tasks.keys().next().unwrap().clone();
        end(&mut sim);
        sim.decide_all();
        assert_eq!(sim.hosts(), ["b1"], "{number}");
        sim.agents_act();
        sim.new_leader();
        sim.settle();
        assert_eq!(sim.hosts(), ["b1"], "{number}");
        assert!(!sim.state.tasks.contains_key(&first) && sim.state.deployments.is_empty(), "{number}");
    }
}

#[test]
fn a_shared_path_changes_nothing() {
    let mut sim = database();
    sim.put(|app| _ = app.labels.insert(SHARED_LABEL.into(), "/srv".into()));
    sim.decide_all();
    assert_eq!(sim.hosts(), ["a1", "b1"]);
}

#[test]
fn a_writer_continues_while_its_node_is_unreachable() {
    let mut sim = database();
    let before: Vec<TaskId> = sim.state.tasks.keys().cloned().collect();
    sim.cut.insert(AgentId::new("b1"));
    sim.pass_with_decisions(30);
    assert_eq!(sim.state.tasks.values().map(|task| task.state).collect::<Vec<_>>(), [TaskState::Unreachable]);
    sim.cut.clear();
    sim.connect("b1");
    sim.settle();
    assert!(sim.state.tasks.values().filter(|task| task.is_running()).map(|task| &task.id).eq(&before));
}

#[test]
fn a_writer_waits_for_its_node_until_an_operator_decides() {
    type Operation = fn(&mut Sim);
    let ways_out: [(Operation, &[&str]); 5] = [
        (|sim| sim.connect("b1"), &["b1"]),
        (|sim| sim.put(|app| app.constraints = rule("hostname", Operator::Is, Some("c1"))), &["c1"]),
        (|sim| sim.put(|app| app.constraints = rule("hostname", Operator::Unlike, Some("b1"))), &["a1"]),
        (|sim| sim.apply(Command::RemoveAgent { agent: AgentId::new("b1"), at: sim.now }).result.unwrap(), &["a1"]),
        (|sim| sim.put(|app| app.constraints = rule("rack", Operator::Is, Some("c"))), &[]),
    ];
    for (way_out, expect) in ways_out {
        let mut sim = database();
        sim.apply(Command::MarkAgentAbsent { agent: AgentId::new("b1"), absence: None, at: sim.now }).result.unwrap();
        sim.decide_all();
        sim.pass_with_decisions(3);
        assert_eq!(sim.waiting().1[&AgentId::new("a1")], [NoMatchReason::DataElsewhere { hosts: "b1".into() }]);
        way_out(&mut sim);
        sim.settle();
        assert_eq!(sim.hosts(), expect);
    }
}

#[test]
fn a_node_on_which_it_could_not_start_has_no_data() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(writer);
    sim.decide_all();
    let task = sim.state.tasks.values().next().unwrap().clone();
    let status = Box::new(TaskStatus { reason: Reason::Exec, ..sim.status(&task.id, 1, TaskState::Failed) });
    sim.apply(Command::RecordStatus { agent: task.agent, status, at: sim.now }).result.unwrap();
    sim.pass_with_decisions(2);
    assert_eq!((task.host.as_str(), sim.hosts()), ("a1", vec!["b1"]));
}

#[test]
fn writers_with_one_for_each_node_are_replaced_one_at_a_time_and_keep_their_nodes() {
    let one_per_node: [fn(&mut App); 3] = [
        |app| app.constraints = rule("hostname", Operator::Unique, None),
        |app| app.constraints = rule("rack", Operator::MaxPer, Some("1")),
        |app| (app.require_ports, app.ports[0].port) = (true, 31_005),
    ];
    for limit in one_per_node {
        let mut sim = Sim::new(&["b1", "c1", "d1"]);
        sim.put(|app| {
            writer(app);
            limit(app);
            app.instances = 3;
        });
        sim.settle();
        sim.connect("a1");
        sim.pass(1000);
        sim.edit(Edit::Restart);
        while sim.step() {
            assert!(sim.state.tasks.values().filter(|task| task.is_running()).count() >= 2);
        }
        assert_eq!((sim.hosts(), sim.state.deployments.len()), (vec!["b1", "c1", "d1"], 0));

        // The one that was to stay is stopped while the others are still stopping.
        sim.put(|app| app.instances = 1);
        sim.decide_all();
        let kept = sim.state.tasks.values().find(|task| task.kill.is_none()).unwrap().host.clone();
        sim.stop_on(&kept);
        sim.settle();
        assert_eq!(sim.hosts(), [kept]);
        sim.put(|app| app.instances = 3);
        sim.settle();
        assert_eq!(sim.hosts(), ["b1", "c1", "d1"]);

        sim.drain("b1", Some(Millis::from_secs(60)));
        sim.settle();
        assert_eq!(sim.hosts(), ["c1", "d1"]);
        sim.put(|app| app.instances = 4);
        sim.settle();
        assert_eq!(sim.hosts(), ["a1", "c1", "d1"]);
        sim.drain("b1", None);
        sim.settle();
        assert_eq!(sim.hosts(), ["a1", "b1", "c1", "d1"]);
    }
}

#[test]
fn a_second_writer_from_an_outdated_decision_is_rejected() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| {
        writer(app);
        (app.instances, app.constraints) = (2, rule("hostname", Operator::Unique, None));
        // Otherwise the port would be taken.
        app.ports.clear();
    });
    // The first step of the deployment launches nothing.
    sim.decide_and_apply();
    let (outdated, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
    sim.ids += 100;
    sim.settle();
    let launches = outdated.commands.into_iter().filter(|command| matches!(command, Command::LaunchTask { .. }));
    let results: Vec<_> = launches.map(|command| sim.apply(command).result).collect();
    assert!(results.iter().all(|result| matches!(result, Err(Rejection::Stale(_)))) && !results.is_empty(), "{results:?}");
}

#[test]
fn an_app_that_is_deleted_and_defined_again_returns_to_its_data() {
    for (version, host) in [(ClusterVersion::NEWEST, "b1"), (ClusterVersion(12), "a1")] {
        let mut sim = database();
        sim.state.version = version;
        sim.edit(Edit::Remove);
        sim.settle();
        sim.pass_with_decisions(2);
        assert!(sim.state.tasks.is_empty());
        sim.put(writer);
        sim.settle();
        assert_eq!(sim.hosts(), [host]);
        assert!(sim.state.left_data.is_empty());
    }
}

#[test]
fn an_older_cluster_version_records_no_nodes() {
    let mut sim = database();
    sim.state.version = ClusterVersion(11);
    sim.stop_on("b1");
    sim.decide_all();
    assert_eq!(sim.hosts(), ["b1"], "it is still the only writer");
    sim.settle();
    assert!(sim.state.apps["/web"].data_nodes.is_empty());
}

#[test]
fn an_instance_that_is_being_stopped_counts_for_limits_only() {
    for (constraints, expect) in [
        (rule("hostname", Operator::Unique, None), 1),
        (rule("rack", Operator::MaxPer, Some("1")), 1),
        (rule("rack", Operator::GroupBy, None), 2),
    ] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| (app.instances, app.constraints) = (1, constraints));
        sim.settle();
        sim.stop_on("a1");
        sim.decide_all();
        assert_eq!(sim.state.tasks.len(), expect);
        if expect == 1 {
            assert_eq!(sim.waiting().1[&AgentId::new("a1")][0], NoMatchReason::OldInstance { is_stopping: true });
        }
        sim.settle();
        assert_eq!((sim.state.tasks.len(), sim.really_running()), (1, 1));
    }
}

#[test]
fn an_app_can_be_scaled_up_as_soon_as_its_instances_run() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.settling) = (2, None));
    sim.settle();
    assert_eq!((sim.really_running(), sim.state.deployments.len()), (2, 1));
    sim.put(|app| app.instances = 4);
    sim.pass_with_decisions(1);
    assert_eq!((sim.really_running(), sim.state.deployments.len()), (4, 1), "the deployment waits for the new ones");
    sim.pass_with_decisions(1);
    assert!(sim.state.deployments.is_empty());
}

#[test]
fn the_drain_of_a_writer_does_not_wait_for_other_agents() {
    let mut sim = database();
    sim.apply(Command::MarkAgentAbsent { agent: AgentId::new("c1"), absence: None, at: sim.now }).result.unwrap();
    sim.drain("b1", Some(Millis::from_secs(60)));
    sim.settle();
    assert!(sim.state.tasks.is_empty());
}

#[test]
fn scaling_a_writer_up_is_warned_of() {
    let sim = database();
    for (instances, is_warned) in [(0, false), (2, true)] {
        let app = App { instances, ..App::clone(&sim.state.apps["/web"].app) };
        let (edits, deployment) = ([(app.id.clone(), Edit::Put(Box::new(app)))].into(), DeploymentId::new("scale"));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
        let command = change::plan(&sim.state, request).unwrap().command();
        assert_eq!(crate::decide::data_nodes::warn_if_unprotected(&sim.state, &[command]).is_some(), is_warned);
    }
}

#[test]
fn a_writer_keeps_running_until_its_replacement_fits() {
    let mut sim = database();
    let before = sim.state.tasks.clone();
    sim.put(|app| (app.program, app.resources.cpus_milli) = (Program::Shell("v2".into()), 100_000));
    sim.settle();
    assert_eq!(sim.state.tasks, before);
    sim.put_by_force(|app| app.resources.cpus_milli = 4000);
    sim.settle();
    assert_eq!((sim.hosts(), super::canaries::programs(&sim, "/web").as_str()), (vec!["b1"], "v2"));
}
