//! Only the event that a rollout waits for releases it, and the old version serves until the new one has come up.

use super::canaries::programs;
use super::*;
use crate::decide::{preparations, rollout_steps};
use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rollout::{RolloutPolicy, RolloutStep};
use crate::model::cluster::secret::{SealedValue, SecretRef};
use crate::model::ids::{GroupId, SecretKeyId, SecretName};
use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
use crate::model::volumes::volume::VolumeRequest;
use crate::requests::secret_change;
use crate::state::Bounds;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Hold {
    Migration,
    Canary,
    Pause,
}

const HOLDS: [Hold; 3] = [Hold::Migration, Hold::Canary, Hold::Pause];

type Operation = fn(&mut Sim);

fn id(app: &str) -> AppId {
    AppId::parse(app).unwrap()
}

pub(super) fn propose(sim: &mut Sim, edits: impl IntoIterator<Item = (AppId, Edit)>, force: bool) {
    sim.pass(1000);
    let (edits, deployment) = (edits.into_iter().collect(), DeploymentId::new(sim.now.to_string()));
    let request = change::Request { edits, force, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(preparations::plan(&sim.state, request).unwrap().command()).result, Ok(()));
}

fn edited(sim: &Sim, app: &str, edit: impl FnOnce(&mut App)) -> (AppId, Edit) {
    let mut to = sim.state.apps.get(app).map_or_else(|| web(&id(app)), |record| record.app.clone());
    edit(&mut to);
    (id(app), Edit::Put(Box::new(to)))
}

fn update(sim: &mut Sim, app: &str, force: bool, edit: impl FnOnce(&mut App)) {
    propose(sim, [edited(sim, app, edit)], force);
    sim.settle();
}

fn scale(sim: &mut Sim, app: &str, instances: u32) {
    update(sim, app, false, |app| app.instances = instances);
}

fn run(program: &str) -> Program {
    Program::Shell(program.into())
}

/// Gives the secret of an app a new value.
pub(super) fn set_secret(sim: &mut Sim, app: &str) -> SecretRef {
    sim.pass(1000);
    let name = SecretName::resolve(&format!("{app}-key"), &GroupId::root()).unwrap();
    let value = SealedValue { key: SecretKeyId::new("k"), sealed: "c2VhbGVk".into(), is_binary: false };
    for command in
        secret_change::plan(&sim.state, &name, value, DeploymentId::new(sim.now.to_string()), sim.now).unwrap().commands
    {
        assert_eq!(sim.apply(command).result, Ok(()));
    }
    SecretRef { name, version: 0 }
}

fn step(sim: &mut Sim, step: RolloutStep) {
    assert_eq!(sim.apply(rollout_steps::command(&sim.state.apps["/web"], step, sim.now)).result, Ok(()));
    sim.settle();
}

/// Terminates one task, if there is such a one.
fn terminate(sim: &mut Sim, is_it: impl Fn(&Task) -> bool, state: TaskState) -> bool {
    let Some(task) = sim.state.tasks.values().find(|task| is_it(task)).cloned() else { return false };
    sim.report(&task.agent, &task.id, task.seq + 1, state);
    sim.settle();
    true
}

/// Each app has two instances of `v1` and a secret. `/worker` depends on `/web`.
fn running(apps: &[&str]) -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    for name in apps {
        let secret = set_secret(&mut sim, name);
        update(&mut sim, name, false, |app| {
            (app.program, app.instances, app.resources.cpus_milli) = (run("v1"), 2, 100);
            app.options.secret_env.insert("KEY".into(), crate::model::tasks::secret_template::SecretVariable::Whole(secret));
            app.dependencies.extend((*name == "/worker").then(|| "/web".to_owned()));
        });
    }
    sim
}

/// One deployment updates all apps to `v2`, and is held by `/web`.
fn held(hold: Hold) -> Sim {
    let apps = ["/web", "/worker", "/third"];
    let mut sim = running(&apps);
    let next = |app: &mut App| {
        app.program = run("v2");
        match (app.id.as_str(), hold) {
            ("/web", Hold::Migration) => {
                app.before_deploy = Some(Box::new(OneOffCommand { program: run("m"), timeout: Millis(1) }))
            }
            ("/web", Hold::Canary) => app.rollout.canary = 1,
            _ => {}
        }
    };
    let edits = apps.map(|app| edited(&sim, app, next));
    propose(&mut sim, edits, false);
    if hold == Hold::Pause {
        step(&mut sim, RolloutStep::Pause);
    }
    sim.settle();
    sim
}

fn release(sim: &mut Sim, hold: Hold) {
    match hold {
        Hold::Migration => while terminate(sim, |task| task.spec.program == run("m"), TaskState::Finished) {},
        Hold::Canary => step(sim, RolloutStep::Promote),
        Hold::Pause => step(sim, RolloutStep::Resume),
    }
}

/// The numbers of old and new instances.
fn counts(sim: &Sim, app: &str) -> [usize; 2] {
    ["v1", "v2"].map(|program| programs(sim, app).matches(program).count())
}

fn cancel(sim: &mut Sim) {
    let id = sim.state.deployments.keys().next().unwrap().clone();
    assert_eq!(sim.apply(Command::CancelDeployment { id, at: sim.now }).result, Ok(()));
}

#[test]
fn no_other_change_releases_a_hold() {
    let operations: [(&str, Operation); 12] = [
        ("scale it by force", |sim| update(sim, "/web", true, |app| app.instances = 3)),
        ("stop and start it", |sim| [0, 2].into_iter().for_each(|count| scale(sim, "/web", count))),
        ("restart it", |sim| propose(sim, [(id("/web"), Edit::Restart)], true)),
        ("its secret", |sim| _ = set_secret(sim, "/web")),
        ("its secret while it is stopped", |sim| {
            scale(sim, "/web", 0);
            set_secret(sim, "/web");
            scale(sim, "/web", 2);
        }),
        ("scale the dependent by force", |sim| update(sim, "/worker", true, |app| app.instances = 3)),
        ("restart the dependent", |sim| propose(sim, [(id("/worker"), Edit::Restart)], true)),
        ("the dependent's secret", |sim| _ = set_secret(sim, "/worker")),
        ("restart a neighbour by force", |sim| propose(sim, [(id("/third"), Edit::Restart)], true)),
        ("delete a neighbour", |sim| propose(sim, [(id("/third"), Edit::Remove)], false)),
        ("a neighbour's secret", |sim| _ = set_secret(sim, "/third")),
        ("cancel, and restart the dependent", |sim| {
            cancel(sim);
            sim.settle();
            propose(sim, [(id("/worker"), Edit::Restart)], false);
        }),
    ];
    for (hold, (name, operation)) in HOLDS.into_iter().cartesian_product(operations) {
        let mut sim = held(hold);
        operation(&mut sim);
        sim.new_leader();
        sim.settle();
        let [web, worker] = ["/web", "/worker"].map(|app| counts(&sim, app));
        assert_eq!([web[1], worker[1]], [usize::from(hold == Hold::Canary), 0], "{hold:?}: {name}");
        assert!(web[0] >= 2 && worker[0] >= 2, "{hold:?}: {name}");
        release(&mut sim, hold);
        for app in ["/web", "/worker"] {
            assert_eq!(counts(&sim, app), [0, sim.state.apps[app].app.instances as usize], "{hold:?}: {name}");
        }
        assert!(sim.state.deployments.is_empty(), "{hold:?}: {name}");
    }
}

#[test]
fn a_dependent_stays_old_if_the_version_is_taken_back() {
    let operations: [(&str, Operation); 4] = [
        ("rollback", |sim| {
            let healthy = sim.state.apps["/web"].healthy_version().unwrap().clone();
            update(sim, "/web", true, |app| *app = healthy);
        }),
        ("the old file", |sim| update(sim, "/web", true, |app| (app.program, app.before_deploy) = (run("v1"), None))),
        ("delete", |sim| propose(sim, [(id("/web"), Edit::Remove)], true)),
        ("scale and revert", |sim| {
            scale(sim, "/worker", 1);
            let edits = change::edits_to_revert(&sim.state, sim.state.deployments.values().next().unwrap());
            propose(sim, edits, true);
        }),
    ];
    for (hold, (name, operation)) in HOLDS.into_iter().cartesian_product(operations) {
        let mut sim = held(hold);
        operation(&mut sim);
        sim.settle();
        scale(&mut sim, "/worker", 3);
        assert_eq!((counts(&sim, "/worker"), counts(&sim, "/web")[1]), ([3, 0], 0), "{hold:?}: {name}");
        assert_eq!(sim.state.apps["/worker"].app.program, run("v1"), "{hold:?}: {name}");
        assert!(sim.state.deployments.is_empty(), "{hold:?}: {name}");
    }
}

#[test]
fn new_code_of_a_later_request_waits_for_the_migration_of_its_dependency() {
    let ends: [(Operation, [usize; 2]); 3] = [
        (|sim| release(sim, Hold::Migration), [0, 2]),
        (|sim| while terminate(sim, |task| task.spec.program == run("m"), TaskState::Failed) {}, [2, 0]),
        (|sim| update(sim, "/web", true, |app| (app.program, app.before_deploy) = (run("v1"), None)), [2, 0]),
    ];
    for ((end, after), is_mended) in ends.into_iter().cartesian_product([false, true]) {
        let mut sim = running(&["/web", "/worker", "/third"]);
        let migration = Box::new(OneOffCommand { program: run("m"), timeout: Millis(1) });
        update(&mut sim, "/web", false, |app| (app.program, app.before_deploy) = (run("v2"), Some(migration)));
        set_secret(&mut sim, "/worker");
        sim.settle();
        assert!(sim.state.apps["/worker"].rollout.is_none(), "a secret is no new code");
        update(&mut sim, "/worker", false, |app| app.program = run("v2"));
        update(&mut sim, "/third", false, |app| (app.program, app.dependencies) = (run("v2"), ["/worker".to_owned()].into()));
        if is_mended {
            update(&mut sim, "/web", true, |app| app.labels = [("mended".into(), "yes".into())].into());
        }
        sim.new_leader();
        sim.pass_with_decisions(1);
        assert_eq!(["/worker", "/third"].map(|app| counts(&sim, app)), [[2, 0]; 2]);
        end(&mut sim);
        sim.pass_with_decisions(2);
        assert_eq!(["/web", "/worker", "/third"].map(|app| counts(&sim, app)), [after; 3]);
        assert!(sim.state.deployments.is_empty());
    }
}

#[test]
fn a_held_app_is_scaled_without_force() {
    for (hold, is_cancelled) in HOLDS.into_iter().cartesian_product([false, true]) {
        let (mut sim, canaries) = (held(hold), usize::from(hold == Hold::Canary));
        if is_cancelled {
            cancel(&mut sim);
        }
        let deployments = sim.state.deployments.clone();
        for (instances, web) in [(5, [5 - canaries, canaries]), (1, [1, canaries]), (0, [0, 0])] {
            ["/web", "/worker"].into_iter().for_each(|app| scale(&mut sim, app, instances));
            assert_eq!([counts(&sim, "/web"), counts(&sim, "/worker")], [web, [instances as usize, 0]], "{hold:?}");
        }
        assert_eq!(sim.state.deployments, deployments);
    }
}

#[test]
fn a_failure_keeps_the_number_of_a_scaling() {
    for (hold, program) in [(Hold::Migration, "m"), (Hold::Canary, "v2")] {
        let mut sim = held(hold);
        scale(&mut sim, "/web", 4);
        while terminate(
            &mut sim,
            |task| task.spec.program == run(program) && task.spec.workload.name() == "/web",
            TaskState::Failed,
        ) {
            sim.pass_with_decisions(5);
        }
        assert_eq!([counts(&sim, "/web"), counts(&sim, "/worker")], [[4, 0], [2, 0]], "{hold:?}");
    }
}

#[test]
fn a_canary_outlives_the_changes_of_other_apps() {
    let mut sim = held(Hold::Canary);
    let tasks = |sim: &Sim| sim.state.tasks_of_app(&id("/web")).map(|task| task.id.clone()).collect_vec();
    let before = tasks(&sim);
    update(&mut sim, "/third", false, |app| app.program = run("v3"));
    let edits = [edited(&sim, "/new", |_| {}), (id("/worker"), Edit::Restart)];
    propose(&mut sim, edits, true);
    sim.settle();
    assert_eq!((tasks(&sim), programs(&sim, "/third").as_str()), (before, "v3 v3"));
}

#[test]
fn a_new_step_before_an_app_stops_none_of_its_promoted_instances() {
    let mut sim = held(Hold::Canary);
    assert_eq!(sim.apply(rollout_steps::command(&sim.state.apps["/web"], RolloutStep::Promote, sim.now)).result, Ok(()));
    let canary = sim.state.tasks_of_app(&id("/web")).find(|task| task.spec.program == run("v2")).unwrap().id.clone();
    let edits = [edited(&sim, "/new", |_| {}), (id("/worker"), Edit::Restart)];
    propose(&mut sim, edits, true);
    sim.settle();
    assert!(sim.state.tasks.contains_key(&canary) && sim.state.deployments.is_empty());
}

#[test]
fn a_revert_does_not_bring_back_a_deleted_neighbour() {
    let mut sim = held(Hold::Canary);
    propose(&mut sim, [(id("/third"), Edit::Remove)], false);
    let edits = change::edits_to_revert(&sim.state, sim.state.deployments_of(&id("/web")).next().unwrap());
    assert_eq!(edits.keys().join(" "), "/web /worker");
}

#[test]
fn killing_and_scaling_does_not_start_a_failed_version() {
    let mut sim = held(Hold::Canary);
    cancel(&mut sim);
    let [first, second] = sim.state.tasks_of_app(&id("/worker")).map(|task| task.id.clone()).collect_array().unwrap();
    let (edits, deployment) = ([edited(&sim, "/worker", |app| app.instances = 1)].into(), DeploymentId::new("kill"));
    let request = change::Request { edits, force: false, kill_first: [first].into(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    sim.settle();
    assert_eq!(sim.state.tasks_of_app(&id("/worker")).map(|task| &task.id).collect_vec(), [&second]);
}

#[test]
fn a_rollback_to_a_version_that_was_never_promoted_has_canaries() {
    let mut sim = held(Hold::Canary);
    let [first, second] = [0, 1].map(|at| sim.state.apps["/web"].versions.values().nth(at).unwrap().clone());
    update(&mut sim, "/web", true, |app| app.clone_from(&first));
    assert_eq!([first.version, second.version].map(|version| sim.state.apps["/web"].is_proven(version)), [true, false]);
    update(&mut sim, "/web", false, |app| app.clone_from(&second));
    assert_eq!(counts(&sim, "/web"), [2, 1]);
    release(&mut sim, Hold::Canary);
    [first, second].into_iter().for_each(|version| update(&mut sim, "/web", false, |app| *app = version));
    assert_eq!(counts(&sim, "/web"), [0, 2]);
}

fn is_good(task: &Task) -> bool {
    task.spec.program == run("v1") && task.spec.options.secrets().all(|secret| secret.version == 1)
}

/// Each instance of another version than the first exits before it has settled.
fn pass_with_crashes(sim: &mut Sim, seconds: u64) {
    for _ in 0..seconds {
        sim.pass_with_decisions(1);
        while terminate(sim, |task| !is_good(task), TaskState::Failed) {}
    }
}

#[test]
fn a_lost_instance_is_replaced_by_the_healthy_version_until_a_new_one_has_come_up() {
    let operations: [(&str, Operation); 4] = [
        ("a command", |sim| update(sim, "/web", false, |app| app.program = run("v2"))),
        ("two wrong secrets", |sim| (0..2).for_each(|_| _ = set_secret(sim, "/web"))),
        ("too large", |sim| update(sim, "/web", false, |app| app.resources.cpus_milli = 100_000)),
        ("with the dependent", |sim| {
            propose(sim, ["/web", "/worker"].map(|app| edited(sim, app, |app| app.program = run("v2"))), false)
        }),
    ];
    for (name, operation) in operations {
        let mut sim = running(&["/web", "/worker"]);
        update(&mut sim, "/web", false, |app| app.settling = Some(Millis(500)));
        let first = sim.state.tasks.clone();
        operation(&mut sim);
        while terminate(&mut sim, |task| first.contains_key(&task.id) || !is_good(task), TaskState::Failed) {}
        pass_with_crashes(&mut sim, 5);
        assert_eq!(["/web", "/worker"].map(|app| counts(&sim, app)), [[2, 0]; 2], "{name}");
        update(&mut sim, "/web", true, |app| (app.program, app.resources.cpus_milli) = (run("v3"), 100));
        sim.pass_with_decisions(2);
        assert_eq!(programs(&sim, "/web"), "v3 v3", "{name}");
    }
}

#[test]
fn a_resized_instance_is_not_lost() {
    let mut sim = running(&["/web"]);
    let before = sim.state.tasks.keys().cloned().collect_vec();
    update(&mut sim, "/web", false, |app| (app.resources.cpus_milli, app.settling) = (200, Some(Millis(60_000))));
    assert!(terminate(&mut sim, |task| task.id == before[0], TaskState::Failed));
    assert_eq!(sim.state.tasks.len(), 1, "the back-off applies");
    sim.pass_with_decisions(5);
    assert!(sim.state.tasks.len() == 2 && sim.state.tasks.contains_key(&before[1]));
}

#[test]
fn the_new_version_gets_the_only_place_before_the_old_one() {
    let mut sim = Sim::new(&["a1"]);
    let unique = Constraint { field: "hostname".into(), operator: Operator::Unique, value: None };
    update(&mut sim, "/web", false, |app| (app.instances, app.constraints, app.settling) = (1, vec![unique], None));
    sim.pass_with_decisions(2);
    update(&mut sim, "/web", false, |app| app.program = run("v2"));
    sim.stop_on("a1");
    sim.settle();
    assert_eq!(programs(&sim, "/web"), "v2");
}

#[test]
fn an_app_with_a_volume_returns_to_its_former_secret_at_the_deadline() {
    let mut sim = running(&["/web"]);
    update(&mut sim, "/web", false, |app| {
        app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
        app.rollout = RolloutPolicy { deadline: Some(Millis(15_000)), rollback: true, ..RolloutPolicy::default() };
        (app.instances, app.settling) = (1, Some(Millis(500)));
    });
    sim.pass_with_decisions(2);
    set_secret(&mut sim, "/web");
    pass_with_crashes(&mut sim, 20);
    assert_eq!(programs(&sim, "/web"), "v1");
    scale(&mut sim, "/web", 2);
    assert_eq!(sim.state.tasks.values().filter(|task| is_good(task)).count(), 2);
}

fn alone(app: &mut App) {
    (app.program, app.instances, app.upgrade.min_health_milli, app.upgrade.max_over_milli) = (run("v1"), 1, 0, 0);
}

#[test]
fn the_only_instance_stays_until_its_replacement_fits_on_any_node() {
    let mut sim = Sim::new(&["a1", "b1"]);
    update(&mut sim, "/web", false, alone);
    let host = sim.state.tasks.values().next().unwrap().host.clone();
    for (operator, value, expected) in [(Operator::Like, "nowhere", "v1"), (Operator::Unlike, host.as_str(), "v2")] {
        let constraint = Constraint { field: "hostname".into(), operator, value: Some(value.into()) };
        update(&mut sim, "/web", true, |app| (app.program, app.constraints) = (run("v2"), vec![constraint]));
        assert_eq!(programs(&sim, "/web"), expected);
    }
}

#[test]
fn the_only_instance_stops_when_its_node_has_what_the_replacement_needs() {
    let image: fn(&mut App) = |app| {
        let source = ImageSource::new("postgress:17");
        app.container = Some(Box::new(Container { source, kind: ContainerKind::Docker, options: Default::default() }));
    };
    let closure: fn(&mut App) = |app| app.program = run("/nix/store/0123456789abcdfghijklmnpqrsvwxyz-db/bin/db");
    let with_volume: fn(&mut App) = |app| {
        app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
        app.instances = 1;
    };
    let edits = [(image, "postgress:17"), (closure, "store paths")];
    for ((edit, what), first) in edits.into_iter().cartesian_product([with_volume, alone]) {
        let mut sim = Sim::new(&["a1"]);
        let info = AgentInfo { runs_images: true, has_nix: Some(true), ..sim.state.agents["a1"].info.as_ref().clone() };
        assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
        update(&mut sim, "/web", false, first);
        let old = sim.state.tasks.clone();
        update(&mut sim, "/web", false, edit);
        assert!(terminate(&mut sim, |task| task.spec.prefetched() == Some(what), TaskState::Failed));
        assert_eq!((&sim.state.tasks, sim.state.apps["/web"].failures.count), (&old, 1));
        sim.new_leader();
        sim.pass_with_decisions(1);
        assert!(terminate(&mut sim, |task| task.spec.prefetched() == Some(what), TaskState::Finished));
        assert!(sim.state.deployments.is_empty() && sim.state.tasks.keys().all(|task| !old.contains_key(task)));
    }
}

#[test]
fn the_history_keeps_the_versions_that_are_in_use() {
    let mut sim = running(&["/web"]);
    let bounds = Bounds { app_versions: 3, ..Bounds::default() };
    assert_eq!(sim.apply(Command::SetBounds { bounds, at: sim.now }).result, Ok(()));
    let history = |sim: &Sim| sim.state.apps["/web"].versions.values().map(|app| app.program.clone()).collect_vec();
    update(&mut sim, "/web", false, |app| (app.program, app.rollout.canary) = (run("v2"), 1));
    // Without a decision the canary stays, and nothing replaces the old instances.
    for task in sim.state.tasks.values().filter(|task| is_good(task)).cloned().collect_vec() {
        sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
    }
    for program in ["v3", "v4", "v5"] {
        let edit = edited(&sim, "/web", |app| (app.program, app.rollout.canary) = (run(program), 0));
        propose(&mut sim, [edit], true);
    }
    assert_eq!(history(&sim), ["v1", "v2", "v5"].map(run));
}

fn migrate(sim: &mut Sim) {
    let migration = Box::new(OneOffCommand { program: run("m"), timeout: Millis(1) });
    update(sim, "/web", false, |app| (app.program, app.before_deploy) = (run("v2"), Some(migration)));
}

#[test]
fn new_code_after_a_failed_migration_only_starts_if_it_is_requested_again() {
    let mut sim = running(&["/web", "/worker"]);
    migrate(&mut sim);
    assert!(terminate(&mut sim, |task| task.spec.program == run("m"), TaskState::Failed));
    for expected in [[2, 0], [0, 2]] {
        update(&mut sim, "/worker", false, |app| app.program = run("v2"));
        assert_eq!(counts(&sim, "/worker"), expected);
        assert!(sim.state.deployments.is_empty());
    }
}

#[test]
fn new_code_does_not_start_if_its_dependency_is_deleted_during_the_migration() {
    let mut sim = running(&["/web", "/worker"]);
    migrate(&mut sim);
    update(&mut sim, "/worker", false, |app| app.program = run("v2"));
    propose(&mut sim, [(id("/web"), Edit::Remove)], true);
    sim.pass_with_decisions(1);
    assert_eq!((counts(&sim, "/worker"), sim.state.deployments.len()), ([2, 0], 0));
}

#[test]
fn a_migration_waits_for_that_of_a_deleted_app() {
    let mut sim = Sim::new(&["a1"]);
    migrate(&mut sim);
    let former = sim.state.tasks.keys().cloned().collect_vec();
    sim.cut.insert(AgentId::new("a1"));
    propose(&mut sim, [(id("/web"), Edit::Remove)], true);
    sim.settle();
    migrate(&mut sim);
    assert_eq!(sim.state.tasks.keys().cloned().collect_vec(), former);
    sim.cut.clear();
    sim.settle();
    release(&mut sim, Hold::Migration);
    assert_eq!(counts(&sim, "/web"), [0, 3]);
}

#[test]
fn a_secret_stays_until_a_version_without_it_has_come_up() {
    let mut sim = running(&["/web"]);
    let name = sim.state.secrets.keys().next().unwrap().clone();
    update(&mut sim, "/web", false, |app| (app.options.secret_env, app.settling) = (BTreeMap::new(), Some(Millis(500))));
    assert_eq!(sim.state.users_of_secret(&name).0.len(), 1);
    sim.pass_with_decisions(1);
    assert_eq!(sim.state.users_of_secret(&name).0.len(), 0);
}

#[test]
fn dependents_stop_first_during_a_deployment() {
    let mut unheld = running(&["/web", "/worker"]);
    let edits = ["/web", "/worker"].map(|app| edited(&unheld, app, |app| app.resources.cpus_milli = 100_000));
    propose(&mut unheld, edits, false);
    for mut sim in HOLDS.map(held).into_iter().chain([unheld]) {
        let edits = ["/web", "/worker"].map(|app| edited(&sim, app, |app| app.instances = 0));
        propose(&mut sim, edits, false);
        sim.decide_and_apply();
        assert!(sim.state.tasks_of_app(&id("/web")).all(Task::is_running));
        sim.settle();
        assert_eq!(["/web", "/worker"].map(|app| counts(&sim, app)), [[0, 0]; 2]);
    }
}
