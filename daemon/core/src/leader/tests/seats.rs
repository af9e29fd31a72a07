//! Instances that stop before their replacements start: which version gets their place, and what that finds there.

use super::holds::{propose, set_secret};
use super::*;
use crate::decide::rollout_steps;
use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rollout::RolloutStep;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::NoAddress;
use crate::model::tasks::container::{ContainerOptions, Network};
use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
use crate::model::tasks::secret_template::SecretVariable;
use crate::model::volumes::volume::VolumeRequest;
use crate::state::ClusterVersion;

fn with_volume(app: &mut App) {
    app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
}

fn with_path(app: &mut App) {
    app.properties.insert("ReadWritePaths".into(), "/srv/data".into());
    app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }];
}

fn on_every_node(app: &mut App) {
    app.every_node = true;
}

fn without_minimum(app: &mut App) {
    app.upgrade = UpgradeStrategy { min_health_milli: 0, max_over_milli: 0 };
}

fn with_image(app: &mut App, network: Network) {
    let (source, options) =
        (ImageSource { force_pull: true, ..ImageSource::new("db") }, ContainerOptions { network, ..Default::default() });
    app.container = Some(Box::new(Container { source, kind: ContainerKind::Docker, options }));
}

fn cluster(hosts: &[&str], edit: impl Fn(&mut AgentInfo)) -> Sim {
    let mut sim = Sim::new(hosts);
    for host in hosts {
        let mut info = AgentInfo { runs_images: true, ..sim.state.agents[*host].info.as_ref().clone() };
        edit(&mut info);
        assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    }
    sim
}

fn change(sim: &mut Sim, edit: impl FnOnce(&mut App)) {
    sim.pass(1000);
    sim.put(edit);
    sim.settle();
}

/// An app of `v1` on two nodes, whose instances take 20 s to come up.
fn running(kind: fn(&mut App), instances: u32) -> Sim {
    let mut sim = cluster(&["a1", "b1"], |_| {});
    change(&mut sim, |app| {
        (app.program, app.instances, app.settling) = (Program::Shell("v1".into()), instances, Some(Millis(20_000)));
        app.backoff.factor_milli = 1000;
        kind(app);
    });
    sim.pass_with_decisions(20);
    sim
}

/// The instance on `a1` has just been replaced by `v2`.
fn half_updated(kind: fn(&mut App)) -> Sim {
    let mut sim = running(kind, 2);
    change(&mut sim, |app| app.program = Program::Shell("v2".into()));
    assert_eq!(placed(&sim), "a1:v2 b1:v1");
    sim
}

fn pause(sim: &mut Sim) {
    assert_eq!(sim.apply(rollout_steps::command(&sim.state.apps["/web"], RolloutStep::Pause, sim.now)).result, Ok(()));
}

fn placed(sim: &Sim) -> String {
    let name = |task: &Task| match &sim.state.apps[task.spec.workload.name()].versions[&task.app_version().unwrap()].program {
        Program::Shell(line) => format!("{}:{line}", task.host),
        Program::Argv(_) => unreachable!(),
    };
    sim.state.tasks.values().filter(|task| task.spec.instance_of().is_some()).map(name).sorted().join(" ")
}

fn terminate(sim: &mut Sim, is_it: impl Fn(&Task) -> bool, state: TaskState) {
    let tasks = sim.state.tasks.values().filter(|task| is_it(task)).cloned().collect_vec();
    assert!(!tasks.is_empty());
    tasks.iter().for_each(|task| sim.report(&task.agent, &task.id, task.seq + 1, state));
    sim.pass_with_decisions(2);
}

fn is_prefetch(task: &Task) -> bool {
    task.spec.prefetched().is_some()
}

#[test]
fn each_version_of_a_paused_rollout_returns_to_its_own_data() {
    for kind in [with_volume, with_path] {
        let mut sim = half_updated(kind);
        pause(&mut sim);
        terminate(&mut sim, |_| true, TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v2 b1:v1");
        [0, 2].into_iter().for_each(|count| change(&mut sim, |app| app.instances = count));
        assert_eq!(placed(&sim), "a1:v2 b1:v1");
    }
}

/// Deploys `v3`, which has to wait.
const WAITS: [fn(&mut Sim); 3] = [
    |sim| {
        pause(sim);
        sim.put_by_force(|app| app.program = Program::Shell("v3".into()));
    },
    |sim| {
        let migration = OneOffCommand { program: Program::Shell("m".into()), timeout: Millis(60_000) };
        sim.put_by_force(|app| (app.program, app.before_deploy) = (Program::Shell("v3".into()), Some(Box::new(migration))));
        sim.settle();
        terminate(sim, |task| task.spec.instance_of().is_none(), TaskState::Failed);
    },
    |sim| {
        let mut next = App { program: Program::Shell("v3".into()), ..sim.state.apps["/web"].app.clone() };
        next.dependencies.insert("/db".into());
        let mut database = web(&AppId::parse("/db").unwrap());
        database.resources.cpus_milli = 100_000;
        propose(sim, [next, database].map(|app| (app.id.clone(), Edit::Put(Box::new(app)))), true);
    },
];

#[test]
fn a_version_in_between_returns_to_its_data_while_the_next_one_waits() {
    for (kind, (index, wait)) in [with_volume, with_path].into_iter().cartesian_product(WAITS.into_iter().enumerate()) {
        let mut sim = half_updated(kind);
        sim.state.bounds.app_versions = 1;
        sim.pass(1000);
        wait(&mut sim);
        sim.settle();
        for hosts in [["a1"].as_slice(), &["a1", "b1"]] {
            terminate(&mut sim, |task| hosts.contains(&task.host.as_str()), TaskState::Failed);
            assert_eq!(placed(&sim), "a1:v2 b1:v1", "{index} {hosts:?}");
        }
    }
}

#[test]
fn an_instance_that_was_launched_before_the_upgrade_returns_to_its_version_in_between() {
    let to = ClusterVersion(Feature::KeptData.version());
    for (kind, (index, wait)) in [with_volume, with_path].into_iter().cartesian_product(WAITS.into_iter().enumerate()) {
        let mut sim = running(kind, 2);
        sim.state.version = ClusterVersion(to.0 - 1);
        change(&mut sim, |app| app.program = Program::Shell("v2".into()));
        sim.pass(1000);
        wait(&mut sim);
        assert!(sim.state.apps["/web"].rollout.as_ref().unwrap().launched.is_empty());
        assert_eq!(sim.apply(Command::RaiseVersion { to, at: sim.now }).result, Ok(()));
        sim.settle();
        terminate(&mut sim, |task| task.host == "a1", TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v2 b1:v1", "{index}");
    }
}

/// The lost masters may have let the next version migrate its data, unless its rollout had failed before the backup.
#[test]
fn a_version_in_between_only_returns_after_a_recovery_if_the_next_one_had_failed() {
    for (index, (wait, has_failed)) in WAITS.into_iter().zip([false, true, false]).enumerate() {
        // An instance with a volume would first wait for the listing of its node.
        let mut sim = half_updated(with_path);
        sim.pass(1000);
        wait(&mut sim);
        assert_eq!(sim.state.apps["/web"].has_failed_rollout(), has_failed, "{index}");
        assert_eq!(sim.apply(Command::RecoverCluster { lost: Vec::new(), at: sim.now }).result, Ok(()));
        terminate(&mut sim, |task| task.host == "a1", TaskState::Failed);
        assert_eq!(placed(&sim).contains("a1:v2"), has_failed, "{index}");
    }
}

#[test]
fn each_of_three_versions_returns_to_its_own_data() {
    for (first, second) in [("a1", "b1"), ("b1", "a1")] {
        let mut sim = cluster(&["a1", "b1", "c1"], |_| {});
        change(&mut sim, |app| {
            (app.program, app.instances, app.settling) = (Program::Shell("v1".into()), 3, Some(Millis(20_000)));
            app.backoff.factor_milli = 1000;
            with_volume(app);
        });
        sim.pass_with_decisions(20);
        change(&mut sim, |app| app.program = Program::Shell("v2".into()));
        sim.pass_with_decisions(21);
        sim.put_by_force(|app| app.program = Program::Shell("v3".into()));
        sim.settle();
        pause(&mut sim);
        let before = placed(&sim);
        assert!(["v1", "v2", "v3"].iter().all(|version| before.contains(version)), "{before}");
        for host in [first, second] {
            sim.drain(host, Some(Millis(1000)));
            sim.pass_with_decisions(2);
        }
        for host in [first, second] {
            sim.drain(host, None);
            sim.pass_with_decisions(2);
        }
        assert_eq!(placed(&sim), before);
    }
}

#[test]
fn a_version_in_between_keeps_the_values_of_its_secrets_until_the_rollout_ends() {
    let mut sim = running(with_volume, 2);
    let secret = set_secret(&mut sim, "/web");
    change(&mut sim, |app| {
        app.program = Program::Shell("v2".into());
        app.options.secret_env.insert("KEY".into(), SecretVariable::Whole(secret.clone()));
    });
    pause(&mut sim);
    (0..3).for_each(|_| _ = set_secret(&mut sim, "/web"));
    let before = sim.state.tasks.values().find(|task| task.host == "a1").unwrap().spec.options.secret_env.clone();
    terminate(&mut sim, |task| task.host == "a1", TaskState::Failed);
    assert_eq!(
        sim.state.tasks.values().find(|task| task.host == "a1").map(|task| &task.spec.options.secret_env),
        Some(&before)
    );

    assert_eq!(sim.apply(rollout_steps::command(&sim.state.apps["/web"], RolloutStep::Resume, sim.now)).result, Ok(()));
    sim.pass_with_decisions(60);
    assert_eq!(sim.state.secrets[&secret.name].values.keys().collect_vec(), [&3, &4]);
}

#[test]
fn a_new_instance_does_not_wait_for_an_old_one_whose_node_is_drained() {
    for kind in [with_volume, with_path] {
        let mut sim = half_updated(kind);
        pause(&mut sim);
        sim.drain("b1", Some(Millis(60_000)));
        sim.settle();
        terminate(&mut sim, |_| true, TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v2");
    }
}

#[test]
fn a_crashed_old_instance_keeps_its_version_until_a_new_one_has_come_up() {
    for kind in [with_volume, with_path, on_every_node] {
        let mut sim = half_updated(kind);
        terminate(&mut sim, |task| task.host == "b1", TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v2 b1:v1");
        terminate(&mut sim, |_| true, TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v2 b1:v1");
        sim.pass_with_decisions(45);
        assert_eq!((placed(&sim).as_str(), sim.state.deployments.len()), ("a1:v2 b1:v2", 0));
    }
}

#[test]
fn an_old_instance_that_keeps_crashing_gets_the_new_version() {
    let mut sim = half_updated(with_volume);
    (0..6).for_each(|_| terminate(&mut sim, |task| task.host == "b1", TaskState::Failed));
    assert_eq!(placed(&sim), "a1:v2 b1:v2");
}

#[test]
fn a_drained_old_instance_returns_with_the_new_version_once_that_has_come_up() {
    for (seconds, expected) in [(10, "a1:v2 b1:v1"), (25, "a1:v2 b1:v2")] {
        let mut sim = half_updated(with_volume);
        sim.drain("b1", Some(Millis(1000)));
        sim.pass_with_decisions(seconds);
        assert_eq!(placed(&sim), "a1:v2");
        sim.drain("b1", None);
        sim.decide_and_apply();
        assert_eq!(placed(&sim), expected);
    }
}

fn deploy_image(sim: &mut Sim) {
    change(sim, |app| {
        app.program = Program::Shell("v2".into());
        with_image(app, Network::Host);
    });
}

#[test]
fn an_only_instance_restarts_with_its_version_while_the_new_image_is_missing() {
    let mut sim = running(with_volume, 1);
    deploy_image(&mut sim);
    terminate(&mut sim, |task| !is_prefetch(task), TaskState::Failed);
    assert_eq!(placed(&sim), "a1:v1");
    terminate(&mut sim, is_prefetch, TaskState::Finished);
    assert_eq!(placed(&sim), "a1:v2");
}

#[test]
fn no_instance_stops_before_the_pull_and_its_replacement_does_not_pull_again() {
    let pulls =
        |sim: &Sim| sim.state.tasks.values().any(|task| task.spec.image.as_ref().is_some_and(|it| it.source.force_pull));
    for (kind, after) in
        [with_volume, on_every_node, without_minimum].into_iter().zip(["a1:v2 b1:v1", "a1:v2 b1:v1", "a1:v2 b1:v2"])
    {
        let mut sim = running(kind, 2);
        deploy_image(&mut sim);
        terminate(&mut sim, is_prefetch, TaskState::Failed);
        assert_eq!(placed(&sim), "a1:v1 b1:v1");
        terminate(&mut sim, is_prefetch, TaskState::Finished);
        assert_eq!((placed(&sim).as_str(), pulls(&sim)), (after, false));
        terminate(&mut sim, |task| task.host == "a1", TaskState::Failed);
        assert!(pulls(&sim), "a later start asks the registry");
    }
}

#[test]
fn a_node_that_was_left_out_pulls_before_it_stops_its_instance() {
    let mut sim = running(on_every_node, 2);
    let info = Box::new(AgentInfo::clone(&sim.state.agents["b1"].info));
    sim.cut.insert(AgentId::new("b1"));
    sim.pass_with_decisions(20);
    deploy_image(&mut sim);
    terminate(&mut sim, is_prefetch, TaskState::Finished);
    sim.pass_with_decisions(25);
    assert!(sim.state.apps["/web"].rollout.is_none());
    sim.cut.clear();
    assert_eq!(sim.apply(Command::AdmitAgent { info, at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!(placed(&sim), "a1:v2 b1:v1");
    terminate(&mut sim, is_prefetch, TaskState::Failed);
    assert_eq!(placed(&sim), "a1:v2 b1:v1");
    terminate(&mut sim, is_prefetch, TaskState::Finished);
    assert_eq!((placed(&sim).as_str(), sim.state.apps["/web"].prefetched.len()), ("a1:v2 b1:v2", 0));
}

#[test]
fn instances_without_a_minimum_stay_if_no_replacement_fits() {
    let mut sim = running(without_minimum, 2);
    change(&mut sim, |app| app.resources.cpus_milli = 100_000);
    assert_eq!(placed(&sim), "a1:v1 b1:v1");
}

#[test]
fn a_replacement_gets_the_node_that_has_fetched_its_image() {
    let mut sim = running(without_minimum, 1);
    deploy_image(&mut sim);
    sim.scheduler.record_pull("db".into(), &AgentId::new("b1"));
    terminate(&mut sim, is_prefetch, TaskState::Finished);
    assert_eq!(placed(&sim), "a1:v2");
}

#[test]
fn a_dynamic_port_is_held_for_an_instance_with_a_volume() {
    let mut sim =
        cluster(&["a1"], |info| info.resources = unreserved(info.resources.total(), Ports::from_ranges([(31000, 31001)])));
    change(&mut sim, |app| {
        app.instances = 1;
        with_volume(app);
    });
    sim.put_app("/other", |app| app.program = Program::Shell("other".into()), false);
    sim.settle();
    let task = sim.state.tasks.values().find(|task| task.spec.instance_number().is_some()).unwrap().clone();
    sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
    sim.settle();
    sim.pass_with_decisions(2);
    assert_eq!(placed(&sim), "a1:exec web a1:other");
}

#[test]
fn a_full_bridge_gets_no_container() {
    let mut sim = cluster(&["a1"], |info| {
        (info.supports_container_options, info.has_bridge, info.bridge_addresses) = (true, true, Some(2))
    });
    change(&mut sim, |app| {
        app.ports.clear();
        with_image(app, Network::Bridge(Default::default()));
    });
    for _ in 0..2 {
        assert_eq!(sim.state.tasks.len(), 2);
        assert_eq!(sim.waiting().1[&AgentId::new("a1")], [NoMatchReason::Network(NoAddress::BridgeFull)]);
        terminate(&mut sim, |_| true, TaskState::Failed);
    }
}

#[test]
fn a_nearly_full_disk_only_gets_what_fits_nowhere_else() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.scheduler.set_disks(Disks { full: [AgentId::new("a1")].into(), ..Disks::default() });
    change(&mut sim, |app| (app.instances, app.resources.cpus_milli) = (2, 2000));
    assert_eq!(sim.hosts(), ["b1", "b1"]);
    change(&mut sim, |app| app.instances = 3);
    assert_eq!(sim.hosts(), ["a1", "b1", "b1"]);
}
