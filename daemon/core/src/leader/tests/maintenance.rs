//! Nodes that only get what fits on no other: during a window of maintenance, and while copies of volumes fill their disk.

use super::*;
use crate::model::cluster::agent::Maintenance;
use crate::model::ids::VolumeId;
use crate::model::volumes::volume::{Volume, VolumeRequest};

impl Sim {
    /// Gives a node a window that starts in this many seconds, and lasts for a minute.
    pub(super) fn schedule_window(&mut self, agent: &str, starts_in: i64) {
        let start_nanos = (self.now.0 + starts_in * 1000) * 1_000_000;
        let entry = Maintenance { hostname: None, ip: None, start_nanos, duration_nanos: Some(60_000_000_000) };
        let command = Command::ScheduleMaintenance { agent: AgentId::new(agent), entry: Some(Box::new(entry)), at: self.now };
        assert_eq!(self.apply(command).result, Ok(()));
    }
}

fn with_volume(app: &mut App, size: Option<u64>) {
    let request = VolumeRequest { name: "data".into(), path: "data".into(), size, ..VolumeRequest::default() };
    (app.instances, app.options.volumes) = (1, vec![request]);
}

#[test]
fn during_its_window_a_node_only_gets_what_fits_nowhere_else() {
    type Edit = fn(&mut App);
    fn by_host(operator: Operator) -> Vec<Constraint> {
        vec![Constraint { field: "hostname".into(), operator, value: None }]
    }
    let cases: [(i64, Edit, &str); 8] = [
        (0, |app| app.instances = 6, "b1 b1 b1 b1 b1 b1"),
        (1, |app| app.instances = 2, "a1 b1"),
        (-60, |app| app.instances = 2, "a1 b1"),
        (-59, |app| with_volume(app, None), "b1"),
        (0, |app| app.constraints = by_host(Operator::GroupBy), "b1 b1 b1"),
        (0, |app| app.constraints = by_host(Operator::Unique), "a1 b1"),
        (0, |app| app.resources.cpus_milli = 2000, "a1 b1 b1"),
        (0, |app| app.every_node = true, "a1 b1"),
    ];
    for (index, (starts_in, edit, expected)) in cases.into_iter().enumerate() {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.schedule_window("a1", starts_in);
        sim.put(edit);
        sim.settle();
        assert_eq!(sim.hosts().join(" "), expected, "case {index}");
    }
}

#[test]
fn runs_and_replacements_avoid_a_window_too() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.schedule_window("a1", 0);
    sim.put(|app| app.instances = 2);
    sim.settle();
    sim.drain("c1", Some(Millis::from_secs(60)));
    sim.start_report();
    assert_eq!(sim.hosts(), ["b1", "b1", "b1"]);
}

#[test]
fn a_copy_keeps_new_volumes_from_its_disk_but_not_its_own_instance() {
    const SIZE: Option<u64> = Some(6 << 30);
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| with_volume(app, SIZE));
    sim.settle();
    sim.put(|app| app.instances = 0);
    sim.settle();
    let copy = Volume { id: VolumeId::new("copy"), ..sim.state.volumes.values().next().unwrap().clone() };
    sim.state.copies.superseded.insert(copy.id.clone(), copy);
    sim.connect("b1");
    sim.put_app("/other", |app| with_volume(app, SIZE), false);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "b1"]);
}

#[test]
fn a_copy_without_a_size_counts_with_what_it_uses() {
    for (used, expected) in [(1 << 30, ["a1"]), (6 << 30, ["b1"])] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| with_volume(app, None));
        sim.settle();
        sim.put(|app| app.instances = 0);
        sim.settle();
        let copy = Volume { id: VolumeId::new("copy"), ..sim.state.volumes.values().next().unwrap().clone() };
        sim.scheduler.set_disks(Disks { copies: [(copy.id.clone(), used)].into(), ..Disks::default() });
        sim.state.copies.superseded.insert(copy.id.clone(), copy);
        sim.connect("b1");
        sim.put_app("/other", |app| with_volume(app, Some(6 << 30)), false);
        sim.settle();
        assert_eq!(sim.hosts(), expected);
    }
}
