//! `beforeDeploy` and requested one-off tasks. The leader is lost after every step.

use super::*;
use crate::model::apps::one_off::{ONE_OFFS_MAX, OneOffCommand, OneOffState};
use crate::model::tasks::task::Task;
use crate::model::volumes::volume::VolumeRequest;

fn command(line: &str) -> OneOffCommand {
    OneOffCommand { program: Program::Shell(line.into()), timeout: Millis(60_000) }
}

fn settle(sim: &mut Sim) {
    for _ in 0..1000 {
        sim.new_leader();
        if !sim.step() {
            return;
        }
    }
    panic!("it never settles");
}

fn change(sim: &mut Sim, edit: impl FnOnce(&mut App)) {
    sim.pass(1000);
    sim.put_by_force(edit);
    settle(sim);
}

fn deploy(sim: &mut Sim, version: &str) {
    change(sim, |app| (app.program, app.before_deploy) = (Program::Shell(version.into()), Some(Box::new(command("m")))));
}

fn one_off(sim: &Sim) -> Task {
    sim.state.tasks.values().find(|task| task.spec.options.one_off.is_some()).expect("a one-off task runs").clone()
}

fn end(sim: &mut Sim, state: TaskState) {
    let task = one_off(sim);
    sim.report(&task.agent, &task.id, task.seq + 1, state);
    settle(sim);
}

/// The programs of all tasks.
fn programs(sim: &Sim) -> String {
    let name = |task: &Task| match &task.spec.program {
        Program::Shell(line) => line.clone(),
        Program::Argv(words) => words.join(" "),
    };
    let mut names: Vec<String> = sim.state.tasks.values().map(name).collect();
    names.sort_unstable();
    names.join(" ")
}

/// Three instances of `v1`, whose `beforeDeploy` is `m`.
fn running() -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    deploy(&mut sim, "v1");
    assert_eq!(programs(&sim), "m");
    end(&mut sim, TaskState::Finished);
    assert_eq!(programs(&sim), "v1 v1 v1");
    sim
}

fn request(sim: &mut Sim, name: &str) -> Applied {
    let app = AppId::parse("/web").unwrap();
    let task = TaskId::of_app(&app, name);
    sim.apply(Command::QueueOneOff { app, task, command: command("run"), at: sim.now })
}

#[test]
fn only_a_success_lets_the_new_version_start() {
    for (state, instances, definition) in
        [(TaskState::Finished, "v2 v2 v2", "v2"), (TaskState::Failed, "v1 v1 v1", "v1"), (TaskState::Gone, "v1 v1 v1", "v1")]
    {
        let mut sim = running();
        deploy(&mut sim, "v2");
        assert_eq!(programs(&sim), "m v1 v1 v1");
        end(&mut sim, state);
        assert_eq!(programs(&sim), instances, "{state:?}");
        assert_eq!(sim.state.apps["/web"].app.program, Program::Shell(definition.into()));
        assert!(sim.state.deployments.is_empty());
    }
}

#[test]
fn a_rollback_is_remembered_until_the_configuration_changes() {
    let mut sim = running();
    deploy(&mut sim, "v2");
    end(&mut sim, TaskState::Failed);
    change(&mut sim, |app| app.instances = 2);
    assert_eq!(programs(&sim), "v1 v1");
    assert!(sim.state.apps["/web"].failed_rollout.as_ref().is_some_and(|failure| failure.restored.is_some()));
    deploy(&mut sim, "v3");
    assert_eq!(sim.state.apps["/web"].failed_rollout, None);
}

#[test]
fn a_scaling_neither_repeats_it_nor_passes_it() {
    let mut sim = running();
    change(&mut sim, |app| app.instances = 2);
    assert_eq!(programs(&sim), "v1 v1");
    deploy(&mut sim, "v2");
    change(&mut sim, |app| app.instances = 3);
    assert_eq!(programs(&sim), "m v1 v1 v1");
    end(&mut sim, TaskState::Finished);
    assert_eq!(programs(&sim), "v2 v2 v2");
}

#[test]
fn a_newer_version_waits_for_the_one_that_runs_and_runs_its_own() {
    let mut sim = running();
    deploy(&mut sim, "v2");
    let first = one_off(&sim).id;
    deploy(&mut sim, "v3");
    deploy(&mut sim, "v4");
    assert_eq!((programs(&sim), one_off(&sim).id), ("m v1 v1 v1".to_owned(), first));
    end(&mut sim, TaskState::Finished);
    assert_eq!(programs(&sim), "m v1 v1 v1");
    end(&mut sim, TaskState::Finished);
    assert_eq!(programs(&sim), "v4 v4 v4");
}

#[test]
fn a_new_app_whose_command_has_failed_starts_nothing_until_it_is_applied_again() {
    let mut sim = Sim::new(&["a1"]);
    deploy(&mut sim, "v1");
    end(&mut sim, TaskState::Failed);
    assert_eq!(programs(&sim), "");
    assert!(sim.state.apps["/web"].has_failed_rollout());
    deploy(&mut sim, "v1");
    end(&mut sim, TaskState::Finished);
    assert_eq!(programs(&sim), "v1 v1 v1");
}

#[test]
fn it_waits_for_a_dependency_of_another_deployment() {
    let mut sim = Sim::new(&["a1"]);
    let db = |cpus| {
        move |app: &mut App| (app.program, app.instances, app.resources.cpus_milli) = (Program::Shell("db".into()), 1, cpus)
    };
    sim.put_app("/db", db(1_000_000), false);
    sim.pass(1000);
    sim.put(|app| (app.dependencies, app.before_deploy) = (["/db".to_owned()].into(), Some(Box::new(command("m")))));
    sim.settle();
    assert_eq!(programs(&sim), "");
    sim.pass(1000);
    sim.put_app("/db", db(100), true);
    sim.settle();
    assert_eq!(programs(&sim), "db m");
}

#[test]
fn it_leaves_the_room_of_a_dependency_that_exits_while_it_is_queued() {
    let mut sim = Sim::new(&["a1"]);
    sim.put_app(
        "/db",
        |app| (app.program, app.instances, app.resources.cpus_milli) = (Program::Shell("db".into()), 1, 3000),
        false,
    );
    sim.settle();
    sim.pass(1000);
    sim.put(|app| {
        (app.dependencies, app.before_deploy) = (["/db".to_owned()].into(), Some(Box::new(command("m"))));
        app.resources.cpus_milli = 3000;
    });
    sim.settle();
    let db = sim.state.tasks.values().next().unwrap().clone();
    sim.report(&db.agent, &db.id, db.seq + 1, TaskState::Failed);
    sim.pass_with_decisions(3);
    assert_eq!(programs(&sim), "db");
}

#[test]
fn it_starts_when_a_dependency_on_every_node_has_settled() {
    let mut sim = Sim::new(&["a1"]);
    sim.put_app("/db", |app| (app.program, app.every_node, app.settling) = (Program::Shell("db".into()), true, None), false);
    sim.pass_with_decisions(3);
    let db = sim.state.tasks.values().next().unwrap().clone();
    sim.report(&db.agent, &db.id, db.seq + 1, TaskState::Failed);
    sim.put(|app| (app.dependencies, app.before_deploy) = (["/db".to_owned()].into(), Some(Box::new(command("m")))));
    sim.pass_with_decisions(1);
    assert_eq!(programs(&sim), "db");
    sim.pass_with_decisions(1);
    assert_eq!(programs(&sim), "db m");
}

#[test]
fn a_requested_task_only_writes_the_volume_of_a_stopped_app() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let data = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
    change(&mut sim, |app| (app.instances, app.options.volumes) = (1, vec![data]));
    let volume = sim.state.volumes.values().next().unwrap().clone();
    for (instances, is_read_only) in [(1, true), (0, false)] {
        change(&mut sim, |app| app.instances = instances);
        assert_eq!(request(&mut sim, &instances.to_string()).result, Ok(()));
        settle(&mut sim);
        let task = one_off(&sim);
        let mount = &task.spec.options.volumes[0];
        assert_eq!((&task.agent, mount.id(), mount.is_read_only), (&volume.agent, Some(&volume.id), is_read_only));
        assert_eq!(sim.state.tasks.len(), instances as usize + 1);
        end(&mut sim, TaskState::Failed);
        assert_eq!(sim.state.apps["/web"].failures.count, 0);
    }
}

#[test]
fn one_that_does_not_start_in_time_is_killed() {
    let mut sim = running();
    assert_eq!(request(&mut sim, "late").result, Ok(()));
    sim.decide_and_apply();
    for (seconds, why) in [(299, None), (2, Some("it did not start in time"))] {
        for _ in 0..seconds {
            sim.pass(1000);
            sim.decide_and_apply();
        }
        assert_eq!(one_off(&sim).kill.as_ref().map(|kill| &*kill.why), why);
    }
}

#[test]
fn requests_are_bounded_and_dropped_if_no_node_takes_them() {
    let mut sim = Sim::new(&["a1"]);
    change(&mut sim, |app| (app.instances, app.resources.cpus_milli) = (0, 1_000_000));
    for round in 0..2 {
        let accepted = (0..=ONE_OFFS_MAX).filter(|n| request(&mut sim, &format!("{round}-{n}")).result.is_ok());
        assert_eq!(accepted.count(), ONE_OFFS_MAX);
        sim.pass_with_decisions(301);
        let kept = &sim.state.apps["/web"].one_offs;
        assert_eq!(kept.len(), ONE_OFFS_MAX);
        assert!(kept.iter().all(|one| matches!(one.state, OneOffState::Ended { state: TaskState::Dropped, .. })), "{kept:?}");
    }
}

fn migration(version: &str) -> App {
    App { instances: 0, before_deploy: Some(Box::new(command("m"))), ..service("/migrate", version, &[]) }
}

fn service(id: &str, version: &str, dependencies: &[&str]) -> App {
    let dependencies = dependencies.iter().map(ToString::to_string).collect();
    App { instances: 1, dependencies, program: Program::Shell(version.into()), ..web(&AppId::parse(id).unwrap()) }
}

fn edit_together(sim: &mut Sim, edits: BTreeMap<AppId, Edit>) {
    sim.pass(1000);
    let deployment = DeploymentId::new(format!("at-{}", sim.now.0));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let limits = change::Limits { apps: 9, instances: 9, instances_total: 9, kill_grace: Millis(0) };
    let command = change::plan_within(&sim.state, limits, request).unwrap().command();
    assert_eq!(sim.apply(command).result, Ok(()));
    settle(sim);
}

fn put_together(sim: &mut Sim, apps: &[App]) {
    edit_together(sim, apps.iter().map(|app| (app.id.clone(), Edit::Put(Box::new(app.clone())))).collect());
}

fn restart(sim: &mut Sim, id: &str) {
    edit_together(sim, [(AppId::parse(id).unwrap(), Edit::Restart)].into());
}

fn scale(sim: &mut Sim, id: &str, instances: u32) {
    let app = App { instances, ..sim.state.apps[id].app.clone() };
    put_together(sim, &[app]);
}

#[test]
fn a_restart_repeats_the_command_of_an_app_that_has_never_had_instances() {
    let mut sim = running();
    scale(&mut sim, "/web", 0);
    restart(&mut sim, "/web");
    assert_eq!(programs(&sim), "");
    put_together(&mut sim, &[migration("v1")]);
    end(&mut sim, TaskState::Finished);
    for state in [TaskState::Finished, TaskState::Failed, TaskState::Failed] {
        restart(&mut sim, "/migrate");
        assert_eq!(programs(&sim), "m");
        end(&mut sim, state);
        assert_eq!((programs(&sim).as_str(), sim.state.deployments.len()), ("", 0), "{state:?}");
    }
    put_together(&mut sim, &[migration("v1"), service("/api", "v1", &["/migrate"])]);
    assert_eq!(programs(&sim), "v1");
}

#[test]
fn the_apps_that_waited_for_a_failed_migration_return_to_their_versions() {
    for is_first_migration in [false, true] {
        let mut sim = Sim::new(&["a1", "b1"]);
        if !is_first_migration {
            put_together(&mut sim, &[migration("v1")]);
            end(&mut sim, TaskState::Finished);
        }
        put_together(&mut sim, &[service("/web", "v1", &["/migrate"])]);
        put_together(&mut sim, &[migration("v2"), service("/web", "v2", &["/migrate"])]);
        assert_eq!(programs(&sim), "m v1");
        end(&mut sim, TaskState::Failed);
        restart(&mut sim, "/web");
        scale(&mut sim, "/web", 2);
        assert_eq!(programs(&sim), "v1 v1", "{is_first_migration}");
        assert_eq!(sim.state.apps["/migrate"].has_failed_rollout(), is_first_migration);
    }
}

#[test]
fn a_new_app_only_starts_after_the_migration_that_it_waited_for() {
    for is_first_migration in [true, false] {
        let mut sim = Sim::new(&["a1", "b1"]);
        if !is_first_migration {
            put_together(&mut sim, &[migration("v1")]);
            end(&mut sim, TaskState::Finished);
        }
        put_together(&mut sim, &[migration("v2"), service("/web", "v2", &["/migrate"]), service("/worker", "v2", &["/web"])]);
        end(&mut sim, TaskState::Failed);
        for id in ["/web", "/worker"] {
            restart(&mut sim, id);
            assert_eq!(programs(&sim), "m", "{id} {is_first_migration}");
            end(&mut sim, TaskState::Failed);
            scale(&mut sim, id, 0);
            assert_eq!(programs(&sim), "");
        }
        scale(&mut sim, "/web", 2);
        assert_eq!(programs(&sim), "m");
        end(&mut sim, TaskState::Finished);
        assert_eq!(programs(&sim), "v2 v2");
    }
}

#[test]
fn the_command_of_a_new_app_uses_the_room_that_is_held_for_its_instance() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.every_node, app.resources.cpus_milli, app.before_deploy) = (true, 3000, Some(Box::new(command("m")))));
    // It would take what the command leaves.
    sim.put_app("/a", |app| (app.program, app.instances) = (Program::Shell("a".into()), 8), true);
    sim.settle();
    assert_eq!(programs(&sim), "a a m");
    end(&mut sim, TaskState::Finished);
    assert_eq!((sim.state.instance_count_of_app(&AppId::parse("/web").unwrap()), sim.state.tasks.len()), (1, 3));
}
