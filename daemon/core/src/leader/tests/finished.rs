//! Apps with `restart = "on-failure"`: which exits are final, and what starts such an instance again.

use super::*;
use crate::decide::alarms::is_down;
use crate::model::volumes::volume::VolumeRequest;

type Operation = fn(&mut Sim);

fn started(edit: impl FnOnce(&mut App)) -> Sim {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| {
        (app.instances, app.backoff.is_success_final) = (1, true);
        edit(app);
    });
    sim.settle();
    sim
}

fn first(sim: &Sim) -> Task {
    sim.state.tasks.values().min_by_key(|task| (task.app_version(), task.spec.instance_number())).unwrap().clone()
}

fn exit(sim: &mut Sim, state: TaskState) {
    let task = first(sim);
    sim.report(&task.agent, &task.id, task.seq + 1, state);
}

/// The tasks that were launched at any time.
fn launches(sim: &Sim) -> usize {
    let tasks = sim.events.iter().filter_map(|event| match &event.kind {
        EventKind::TaskChanged(task) => Some(&task.id),
        _ => None,
    });
    tasks.collect::<BTreeSet<_>>().len()
}

#[test]
fn only_a_success_that_nothing_has_caused_is_final() {
    let kill: Operation = |sim| _ = sim.apply(Command::KillTask { task: first(sim).id, why: String::new(), at: sim.now });
    let shut_down: Operation = |sim| {
        let task = first(sim);
        let status = TaskStatus { reason: Reason::StoppedOnNode, ..sim.status(&task.id, task.seq + 1, TaskState::Killing) };
        sim.apply(Command::RecordStatus { agent: task.agent, status: Box::new(status), at: sim.now }).result.unwrap();
    };
    let cases: [(&str, Operation, TaskState, usize); 6] = [
        ("success", |_| {}, TaskState::Finished, 0),
        ("failure", |_| {}, TaskState::Failed, 1),
        ("reboot", |_| {}, TaskState::Gone, 1),
        ("kill", kill, TaskState::Finished, 1),
        ("shutdown", shut_down, TaskState::Finished, 1),
        ("always", |sim| sim.put(|app| app.backoff.is_success_final = false), TaskState::Finished, 1),
    ];
    for (name, before, state, running) in cases {
        let mut sim = started(|_| {});
        before(&mut sim);
        exit(&mut sim, state);
        sim.pass_with_decisions(5);
        assert_eq!(sim.state.tasks.len(), running, "{name}");
        assert!(!is_down(&sim.state, &sim.state.apps["/web"].app), "{name}");
    }
}

#[test]
fn a_finished_instance_runs_again_when_a_running_one_would_be_replaced() {
    let cases: [(&str, Operation, usize); 7] = [
        ("new leader", Sim::new_leader, 0),
        ("agent", |sim| sim.connect("a1"), 0),
        ("field of the masters", |sim| sim.put(|app| app.kill_selection = KillSelection::OldestFirst), 0),
        ("more instances", |sim| sim.put(|app| app.instances = 3), 2),
        ("new version", |sim| deploy(sim, "other", KillSelection::YoungestFirst), 1),
        ("always", |sim| sim.put(|app| app.backoff.is_success_final = false), 1),
        ("stop and start", |sim| [0, 1].into_iter().for_each(|count| sim.put_by_force(|app| app.instances = count)), 1),
    ];
    for (name, change, more) in cases {
        let mut sim = started(|app| app.settling = Some(Millis(5000)));
        assert!(!sim.state.deployments.is_empty());
        exit(&mut sim, TaskState::Finished);
        sim.settle();
        assert!(sim.state.deployments.is_empty());
        change(&mut sim);
        sim.pass_with_decisions(8);
        assert_eq!((launches(&sim), sim.state.deployments.len()), (1 + more, 0), "{name}");
    }
}

#[test]
fn an_old_instance_that_finishes_in_a_rollout_is_not_replaced_and_does_not_count_for_the_new_version() {
    let mut sim = started(|_| {});
    deploy(&mut sim, "other", KillSelection::YoungestFirst);
    sim.settle();
    exit(&mut sim, TaskState::Finished);
    sim.pass_with_decisions(8);
    assert_eq!((launches(&sim), sim.state.tasks.len(), sim.state.deployments.len()), (2, 1, 0));
}

#[test]
fn a_check_that_has_never_passed_only_repeats_an_instance_that_has_clients() {
    for routes in [0, 1] {
        let mut sim = started(|app| {
            app.checks.health = vec![super::health::tcp()];
            app.routes.extend(vec![crate::model::apps::route::Route::new("a.org".into()); routes]);
        });
        exit(&mut sim, TaskState::Finished);
        sim.pass_with_decisions(5);
        let is_final = sim
            .events
            .iter()
            .any(|event| matches!(&event.kind, EventKind::TaskChanged(task) if task.reason == Reason::FinalExit));
        assert_eq!((launches(&sim), is_final), (1 + routes, routes == 0));
    }
}

#[test]
fn a_new_version_of_a_server_does_not_replace_the_old_one_by_exiting() {
    let mut sim = started(|app| app.routes.push(crate::model::apps::route::Route::new("a.org".into())));
    let old = first(&sim).id;
    deploy(&mut sim, "usage", KillSelection::YoungestFirst);
    sim.settle();
    let new = sim.state.tasks.values().find(|task| task.id != old).unwrap().clone();
    sim.report(&new.agent, &new.id, new.seq + 1, TaskState::Finished);
    sim.settle();
    assert_eq!((first(&sim).id, sim.state.apps["/web"].failures.count), (old, 1));
}

#[test]
fn the_instance_that_has_failed_returns_to_its_own_volume() {
    let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
    let mut sim = started(|app| (app.instances, app.options.volumes) = (2, vec![volume]));
    exit(&mut sim, TaskState::Finished);
    exit(&mut sim, TaskState::Failed);
    sim.pass_with_decisions(5);
    assert_eq!((sim.state.tasks.len(), first(&sim).spec.instance_number()), (1, Some(1)));
}
