//! What is said about an app whose new version does not come up, and about its return.

use super::*;
use crate::decide::ways_back::{self, NEWER_DATA, WayBack};
use crate::model::apps::one_off::OneOffCommand;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::cluster::secret::{SealedValue, SecretRef};
use crate::model::ids::{GroupId, SecretKeyId, SecretName};
use crate::model::volumes::volume::VolumeRequest;
use crate::requests::secret_change;

type Change = fn(&mut App);

fn plain(_: &mut App) {}

fn with_volume(app: &mut App) {
    app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
}

fn with_path(app: &mut App) {
    app.properties.insert("ReadWritePaths".into(), "/srv/data".into());
}

fn with_migration(app: &mut App) {
    app.before_deploy = Some(Box::new(OneOffCommand { program: Program::Shell("migrate".into()), timeout: Millis(60_000) }));
}

fn runs(line: &str) -> impl Fn(&mut App) {
    move |app| app.program = Program::Shell(line.into())
}

fn change(sim: &mut Sim, edit: impl FnOnce(&mut App)) {
    sim.pass(1000);
    sim.put_by_force(edit);
    sim.settle();
}

/// One instance of `v1` is up. Instances take 20 s to come up.
fn start(sim: &mut Sim, kind: impl FnOnce(&mut App)) -> App {
    change(sim, |app| {
        (app.program, app.instances, app.settling) = (Program::Shell("v1".into()), 1, Some(Millis(20_000)));
        kind(app);
    });
    sim.pass_with_decisions(20);
    sim.state.apps["/web"].app.clone()
}

fn way_back(sim: &Sim) -> Option<WayBack> {
    ways_back::way_back(&sim.state, &sim.state.apps["/web"])
}

/// Whether the change is warned of as a rollback, and as one that a rollback would not undo.
fn warnings(sim: &Sim, to: App) -> (bool, bool) {
    let edits = [(to.id.clone(), Edit::Put(Box::new(to)))].into();
    let deployment = DeploymentId::new("planned");
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    let plan = change::plan(&sim.state, request).unwrap();
    let later = plan.changes.iter().find_map(|change| ways_back::newer_data_after(&sim.state, change.to.as_ref()?));
    let now = ways_back::warn_of_newer_data(&sim.state, &[plan.command()]);
    assert!(now.as_ref().is_none_or(|text| *text == format!("/web: {NEWER_DATA}")), "{now:?}");
    (now.is_some(), later.is_some())
}

#[test]
fn a_bad_version_takes_down_an_app_that_stops_first() {
    for (kind, is_down) in [(plain as Change, false), (with_volume, true), (with_path, true)] {
        let mut sim = Sim::new(&["a1"]);
        let good = start(&mut sim, kind);
        let check = |sim: &Sim| ways_back::is_down(&sim.state, &sim.state.apps["/web"], sim.now);
        assert_eq!((check(&sim), way_back(&sim)), (false, None));
        for line in ["bad", "worse"] {
            change(&mut sim, runs(line));
            assert!(!check(&sim), "it runs, and has not failed");
            assert!(ways_back::is_starting(&sim.state, &sim.state.apps["/web"]));
            let task = sim.state.tasks.values().find(|task| task.app_version() > Some(good.version)).unwrap().clone();
            sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
            assert_eq!(check(&sim), is_down);
            sim.pass_with_decisions(3);
            assert!(!ways_back::is_starting(&sim.state, &sim.state.apps["/web"]));
            assert_eq!(check(&sim), is_down, "also while the next attempt runs");
            let warning = is_down.then_some(NEWER_DATA);
            assert_eq!(way_back(&sim), Some(WayBack { version: Some(good.version), warning, secrets: Vec::new() }));
        }
        change(&mut sim, runs("v1"));
        assert_eq!(way_back(&sim), None, "it is on its way");
    }
}

#[test]
fn every_way_back_warns_if_a_version_has_data() {
    for (old, new, has_data) in [
        (plain as Change, plain as Change, false),
        (with_volume, plain, true),
        (with_path, plain, true),
        (plain, with_volume, true),
        (plain, with_migration, true),
    ] {
        let mut sim = Sim::new(&["a1"]);
        let good = start(&mut sim, old);
        let next = |app: &mut App| {
            runs("v2")(app);
            new(app);
        };
        let mut planned = good.clone();
        planned.resources.mem_bytes *= 2;
        assert_eq!(warnings(&sim, planned.clone()), (false, false), "the code is the same");
        next(&mut planned);
        assert_eq!(warnings(&sim, planned), (false, has_data));

        change(&mut sim, next);
        let from_files = App { version: Timestamp::default(), ..good.clone() };
        assert_eq!([warnings(&sim, good.clone()), warnings(&sim, from_files)], [(has_data, false); 2]);
        assert_eq!(warnings(&sim, App { instances: 0, ..sim.state.apps["/web"].app.clone() }), (false, false));
        let deployment = sim.state.deployments.values().next().unwrap();
        assert_eq!(ways_back::warn_of_revert(&sim.state, deployment).is_some(), has_data);

        change(&mut sim, |app| *app = good.clone());
        let of = |cause| ways_back::newer_data_in(&sim.state, &Notice::new(Subject::App(good.id.clone()), cause, sim.now));
        assert_eq!((of(Cause::RolledBack), of(Cause::Down)), (has_data.then_some(NEWER_DATA), None));
    }
}

#[test]
fn the_way_back_from_a_bad_value_is_the_previous_value() {
    let (mut sim, name) = (Sim::new(&["a1"]), SecretName::resolve("/key", &GroupId::root()).unwrap());
    let set = |sim: &mut Sim| {
        sim.pass(1000);
        let value = SealedValue { key: SecretKeyId::new("k"), sealed: "x".into(), is_binary: false };
        let plan = secret_change::plan(&sim.state, &name, value, DeploymentId::new(sim.now.to_string()), sim.now).unwrap();
        plan.commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
        sim.settle();
    };
    set(&mut sim);
    start(&mut sim, |app| {
        with_volume(app);
        app.options.pull_secret = Some(SecretRef { name: name.clone(), version: 0 });
    });
    set(&mut sim);
    assert_eq!(way_back(&sim), Some(WayBack { version: None, warning: None, secrets: vec![name.clone()] }));
    let good = sim.state.apps["/web"].fallback().map(|app| app.version);
    change(&mut sim, runs("v2"));
    assert_eq!(way_back(&sim), Some(WayBack { version: good, warning: Some(NEWER_DATA), secrets: vec![name.clone()] }));
    change(&mut sim, runs("v1"));
    set(&mut sim);
    assert_eq!(way_back(&sim), None, "the previous value has not come up either");
}
