//! Instances that are newer than the backup of the masters.

use super::*;
use crate::decide::services::{InstanceState, Tracker};
use crate::leader::adoption;
use crate::model::cluster::assignment::{AssignedInstance, TaskAssignment};
use crate::model::cluster::network::{ClusterNetwork, NodeNetwork};
use crate::model::volumes::volume::VolumeRequest;

/// Deploys `/web` twice, and restores the state between the two. Returns what each node has.
fn restored(hosts: &[&str], edit: impl FnOnce(&mut App)) -> (Sim, BTreeMap<AgentId, Vec<AssignedInstance>>) {
    let mut sim = Sim::new(hosts);
    for host in hosts {
        let info = AgentInfo { network: Some(NodeNetwork::default()), ..AgentInfo::clone(&sim.state.agents[*host].info) };
        assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    }
    sim.pass(10_000_000);
    sim.new_leader();
    sim.put(edit);
    sim.pass_with_decisions(10);
    let backup = sim.state.clone();
    sim.put(|app| app.program = Program::Shell("exec newer".into()));
    sim.pass_with_decisions(30);
    assert!(!sim.state.tasks.is_empty() && sim.state.tasks.keys().all(|id| !backup.tasks.contains_key(id)));
    let listed = sim.state.agents.keys().map(|agent| (agent.clone(), ledger_of(&sim, agent).instances())).collect();
    sim.state = backup;
    assert_eq!(sim.apply(Command::RecoverCluster { lost: Vec::new(), at: sim.now }).result, Ok(()));
    sim.new_leader();
    sim.last_contact.clear();
    sim.cut = sim.state.agents.keys().cloned().collect();
    (sim, listed)
}

fn ledger_of(sim: &Sim, agent: &AgentId) -> Ledger {
    let mut ledger = Ledger::default();
    for task in sim.state.tasks_of_agent(agent) {
        let (id, spec, ports) = (task.id.clone(), task.spec.clone(), task.allocation.ports.clone());
        let tasks = vec![TaskAssignment { id, spec, kill: None, committed_seq: 0, backoff: None, ports }];
        ledger.apply(&Record::Assigned { generation: 1, full: false, tasks, removed: Vec::new(), volumes: None });
        ledger.apply(&Record::Status(Box::new(sim.status(&task.id, task.seq, task.state))));
    }
    ledger
}

/// Returns the number of adopted instances.
fn reconnect(sim: &mut Sim, agent: &AgentId, instances: &[AssignedInstance]) -> usize {
    assert!(sim.state.adopts_from(agent, sim.now));
    for command in adoption::plan(sim.state.clone(), agent, instances, sim.now) {
        assert_eq!(sim.apply(command).result, Ok(()));
    }
    let change = Box::new(sim.state.plan_listing(agent, Some(&[])).unwrap());
    assert_eq!(sim.apply(Command::ChangeVolumes { change, at: sim.now }).result, Ok(()));
    sim.cut.remove(agent);
    sim.state.tasks_of_agent(agent).filter(|task| task.spec.is_adopted()).count()
}

/// How many instances get traffic and exist.
fn serving(sim: &Sim) -> usize {
    let tracker = Tracker::new(&sim.state, sim.now);
    let instances = tracker.services().apps.values().flat_map(|service| &service.instances);
    let exists = |task: &TaskId| sim.running[&sim.state.tasks[task].agent].contains_key(task);
    instances.filter(|(task, instance)| instance.state == InstanceState::Ready && exists(task)).count()
}

#[test]
fn newer_instances_serve_until_their_replacements_are_up() {
    for (hosts, is_on_network) in [(&["a1"][..], false), (&["a1", "b1", "c1"], false), (&["a1", "b1"], true)] {
        let (mut sim, listed) = restored(hosts, |app| {
            app.settling = None;
            if is_on_network {
                (app.ports, app.options.network) = (Vec::new(), Some(ClusterNetwork::default()));
            }
        });
        for (agent, instances) in &listed {
            sim.pass_with_decisions(2);
            assert_eq!(reconnect(&mut sim, agent, instances), instances.len(), "{hosts:?}");
        }
        for _ in 0..40 {
            assert!(serving(&sim) >= 3, "{hosts:?}: {}", serving(&sim));
            sim.pass_with_decisions(1);
        }
        assert!(sim.state.tasks.values().all(|task| !task.spec.is_adopted()), "{hosts:?}");
        assert_eq!(sim.really_running(), 3);
    }
}

#[test]
fn an_instance_that_only_the_backup_has_replaces_none() {
    let (mut sim, listed) = restored(&["a1", "b1"], |app| app.instances = 1);
    let (with, without): (Vec<_>, Vec<_>) = listed.iter().partition(|(_, instances)| !instances.is_empty());
    assert_eq!(sim.state.task_count_of_agent(without[0].0), 1);
    for (agent, instances) in with.into_iter().chain(without) {
        reconnect(&mut sim, agent, instances);
        assert_eq!(serving(&sim), 1);
        sim.pass_with_decisions(2);
    }
}

#[test]
fn only_a_serving_instance_that_fits_the_definition_is_adopted() {
    type Edit = fn(&mut AssignedInstance);
    let cases: [(Edit, usize); 8] = [
        (|_| {}, 1),
        (|it| it.serving = None, 0),
        (|it| it.app = AppId::parse("/newer").unwrap(), 0),
        (|it| it.ports.clear(), 0),
        (|it| it.address = Some([10, 9, 0, 2].into()), 0),
        (|it| it.resources.cpus_milli = 5000, 0),
        (|it| it.task = TaskId::new("other.1"), 0),
        (|it| it.task = TaskId::new("web.1 2"), 0),
    ];
    for (index, (edit, expected)) in cases.into_iter().enumerate() {
        let (mut sim, mut listed) = restored(&["a1"], |app| app.instances = 1);
        let (agent, mut instances) = listed.pop_first().unwrap();
        edit(&mut instances[0]);
        assert_eq!(reconnect(&mut sim, &agent, &instances), expected, "case {index}");
    }
}

#[test]
fn an_instance_with_a_volume_is_left_to_its_agent() {
    let (sim, listed) = restored(&["a1"], |app| {
        app.instances = 1;
        app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
    });
    let (agent, instances) = listed.first_key_value().unwrap();
    assert_eq!(adoption::plan(sim.state, agent, instances, sim.now), []);
}

#[test]
fn a_node_only_has_instances_adopted_once_and_soon_after_the_restore() {
    let (mut sim, listed) = restored(&["a1"], |_| {});
    let (agent, instances) = listed.first_key_value().unwrap();
    assert!(!sim.state.adopts_from(agent, sim.now + Millis::from_secs(601)));
    reconnect(&mut sim, agent, &[]);
    assert!(!sim.state.adopts_from(agent, sim.now));
    assert_eq!(adoption::plan(sim.state, agent, instances, sim.now), []);
}
