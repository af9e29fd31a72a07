//! Instances stay spread: after scaling, deployments and drains, and by the leader's own move. Also the order of apps in the queue.

use super::*;
use crate::model::volumes::volume::VolumeRequest;

const DELAY: u64 = 30;

impl Sim {
    /// `/web` has all its instances on `a1`, and `b1` has just joined.
    fn crowded(edit: impl FnOnce(&mut App)) -> Self {
        let mut sim = Self::new(&["a1"]);
        sim.scheduler.set_spread_after(Some(Millis::from_secs(DELAY)));
        sim.put(edit);
        sim.settle();
        sim.pass_with_decisions(DELAY);
        sim.connect("b1");
        sim.settle();
        sim
    }

    /// The number of tasks that have ever been on a node.
    fn launches_on(&self, host: &str) -> usize {
        let tasks = self.events.iter().filter_map(|event| match &event.kind {
            EventKind::TaskChanged(task) if task.host == host => Some(&task.id),
            _ => None,
        });
        tasks.unique().count()
    }

    /// Lets time pass until the replacement is launched on `b1`. Its agent reports nothing.
    fn await_replacement(&mut self) {
        self.pass_with_decisions(DELAY - 1);
        self.pass(1000);
        while self.decide_and_apply() {}
        assert_eq!(self.hosts(), ["a1", "a1", "a1", "b1"]);
    }
}

#[test]
fn one_instance_moves_once_to_a_node_that_has_been_up_for_the_whole_delay() {
    let mut sim = Sim::crowded(|app| app.instances = 4);
    sim.pass_with_decisions(DELAY - 5);
    sim.drain("b1", Some(Millis(0)));
    sim.settle();
    sim.drain("b1", None);
    sim.settle();
    sim.pass_with_decisions(DELAY - 1);
    assert_eq!(sim.launches_on("b1"), 0);
    // It has the most free resources, but is too young.
    sim.connect("a2");
    sim.pass_with_decisions(4 * DELAY);
    assert_eq!((sim.hosts(), sim.launches_on("a1"), sim.launches_on("b1")), (vec!["a1", "a1", "a1", "b1"], 4, 1));
}

#[test]
fn the_replacement_is_up_first_even_if_the_minimum_allows_less() {
    let mut sim = Sim::crowded(|app| app.upgrade.min_health_milli = 0);
    sim.await_replacement();
    assert!(sim.state.tasks.values().all(|task| task.kill.is_none()));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1", "b1"]);
}

#[test]
fn a_failed_move_is_cancelled_and_not_repeated() {
    let mut sim = Sim::crowded(|_| {});
    let before = sim.state.tasks.clone();
    sim.broken.insert(AgentId::new("b1"));
    sim.pass_with_decisions(10 * DELAY);
    assert!(sim.state.tasks == before && sim.queue.is_empty());
    assert_eq!(sim.launches_on("b1"), 1);
    // A node that has been away gets another try.
    sim.broken.clear();
    sim.drain("b1", Some(Millis(0)));
    sim.settle();
    sim.drain("b1", None);
    sim.pass_with_decisions(2 * DELAY);
    assert_eq!(sim.hosts(), ["a1", "a1", "b1"]);
}

#[test]
fn the_loss_of_either_node_ends_a_move() {
    for (lost, other) in [("a1", "b1"), ("b1", "a1")] {
        let mut sim = Sim::crowded(|_| {});
        sim.await_replacement();
        sim.cut.insert(AgentId::new(lost));
        assert_eq!(sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new(lost), at: sim.now }).result, Ok(()));
        sim.pass_with_decisions(5);
        assert_eq!(sim.hosts(), [other; 3]);
        assert!(sim.state.tasks.values().all(|task| task.is_running() && !task.is_moving));
    }
}

#[test]
fn nothing_else_is_moved() {
    type Edit = fn(&mut App);
    let apps: [Edit; 6] = [
        |app| app.instances = 1,
        |app| {
            app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }]
        },
        |app| _ = app.properties.insert("ReadWritePaths".into(), "/srv/web".into()),
        |app| app.upgrade = UpgradeStrategy { min_health_milli: 500, max_over_milli: 0 },
        |app| app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Cluster, value: None }],
        // Its deployment has not finished.
        |app| app.settling = Some(Millis::from_secs(3600)),
    ];
    let clusters: [fn(&mut Sim); 3] = [
        |sim| sim.scheduler.set_spread_after(None),
        |sim| sim.schedule_window("b1", 10),
        |sim| sim.scheduler.set_disks(Disks { full: [AgentId::new("b1")].into(), ..Disks::default() }),
    ];
    let changed = clusters.into_iter().map(|change| {
        let mut sim = Sim::crowded(|_| {});
        change(&mut sim);
        sim
    });
    for (index, mut sim) in apps.into_iter().map(Sim::crowded).chain(changed).enumerate() {
        sim.pass_with_decisions(2 * DELAY);
        assert_eq!(sim.launches_on("b1"), 0, "case {index}");
    }
}

#[test]
fn scaling_down_takes_from_the_fullest_node() {
    for (has_group_by, instances, expected) in [(false, 3, "a1 a2 b1"), (false, 4, "a1 a1 a2 b1"), (true, 3, "a1 a2 b1")] {
        // The youngest are alone on their nodes.
        let mut sim = Sim::uneven(&["a1"], &["a2", "b1"], |_| {});
        sim.pass(1000);
        sim.put(|app| app.instances = 5);
        sim.settle();
        assert_eq!(sim.hosts(), ["a1", "a1", "a1", "a2", "b1"]);
        let by_rack = Constraint { field: "rack".into(), operator: Operator::GroupBy, value: None };
        sim.state.apps.get_mut("/web").unwrap().app.constraints.extend(has_group_by.then_some(by_rack));
        sim.pass(1000);
        sim.put(|app| app.instances = instances);
        sim.settle();
        assert_eq!(sim.hosts().join(" "), expected);
    }
}

#[test]
fn a_new_version_is_spread_although_one_node_is_much_emptier() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| (app.instances, app.resources.cpus_milli) = (2, 100));
    sim.put_app("/filler", |app| (app.instances, app.resources.cpus_milli) = (2, 2000), false);
    sim.settle();
    sim.connect("c1");
    sim.pass(1000);
    sim.put(|app| app.program = Program::Shell("2".into()));
    sim.settle();
    assert_eq!(sim.state.tasks_of_app(&AppId::parse("/web").unwrap()).map(|task| &task.host).unique().count(), 2);
}

#[test]
fn an_app_is_spread_after_each_node_was_drained() {
    for hosts in [&["a1", "b1"][..], &["a1", "b1", "c1"]] {
        let mut sim = Sim::new(hosts);
        sim.scheduler.set_spread_after(Some(Millis::from_secs(DELAY)));
        sim.put(|app| app.instances = 2);
        sim.settle();
        for host in hosts {
            sim.drain(host, Some(Millis::from_secs(60)));
            sim.pass_with_decisions(2);
            assert_eq!(sim.hosts().iter().unique().count(), hosts.len() - 1);
            sim.drain(host, None);
        }
        sim.pass_with_decisions(DELAY + 11);
        assert_eq!(sim.hosts().iter().unique().count(), 2);
    }
}

#[test]
fn an_app_with_high_priority_gets_all_its_instances_first_and_displaces_nothing() {
    let counts = |sim: &Sim| ["/staging", "/web"].map(|id| sim.state.instance_count_of_app(&AppId::parse(id).unwrap()));
    for (high_priority, expected) in [(false, [2, 2]), (true, [1, 3])] {
        let mut sim = Sim::new(&[]);
        sim.put_app("/staging", |app| app.resources.cpus_milli = 1000, false);
        sim.put(|app| (app.resources.cpus_milli, app.high_priority) = (1000, high_priority));
        sim.settle();
        sim.connect("a1");
        sim.settle();
        assert_eq!(counts(&sim), expected);
        let before = sim.state.tasks.keys().cloned().collect_vec();
        sim.pass(1000);
        sim.put_by_force(|app| app.high_priority = !high_priority);
        sim.settle();
        assert_eq!(sim.state.tasks.keys().cloned().collect_vec(), before);
    }
}
