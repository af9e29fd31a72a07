//! An action of a deployment waits only for its own dependencies.

use super::*;
use crate::model::cluster::feature::Feature;
use crate::model::volumes::volume::VolumeRequest;
use itertools::Itertools;

/// Apps as `ID<-DEPENDENCY,…`. `-ID` is deleted, `0ID` is stopped, `!ID` fits on no node, and `=ID` has a volume.
fn propose(sim: &mut Sim, apps: &str) {
    sim.pass(1000);
    let edit = |text: &str| {
        let (path, dependencies) = text.split_once("<-").unwrap_or((text, ""));
        let (mark, path) = path.split_at(path.find('/').unwrap());
        let id = AppId::parse(path).unwrap();
        let mut app = App { instances: 1, program: Program::Shell(sim.now.to_string()), ..web(&id) };
        app.dependencies = dependencies.split_terminator(',').map(str::to_owned).collect();
        app.resources.cpus_milli = if mark == "!" { 9000 } else { 10 };
        app.options.volumes.extend((mark == "=").then(|| VolumeRequest {
            name: "d".into(),
            path: "d".into(),
            ..Default::default()
        }));
        match mark {
            "-" => (id, Edit::Remove),
            "0" => (id, Edit::Put(Box::new(App { instances: 0, ..sim.state.apps[path].app.clone() }))),
            _ => (id, Edit::Put(Box::new(app))),
        }
    };
    let (edits, deployment) = (apps.split_whitespace().map(edit).collect(), DeploymentId::new(sim.now.to_string()));
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
}

/// The apps that wait, each with those that it waits for.
fn waits(sim: &Sim) -> String {
    let waiting = sim.state.deployments.values().flat_map(|deployment| deployment.waiting_apps());
    waiting.map(|app| format!("{app}<-{}", sim.state.awaited_by(app).sorted().join(","))).join(" ")
}

/// The apps with an instance that has been launched since the last change.
fn started(sim: &Sim) -> String {
    let new = sim.state.tasks.values().filter(|task| task.staged_at == sim.now);
    new.map(|task| task.spec.workload.name()).sorted().dedup().join(" ")
}

fn running(apps: &str) -> Sim {
    let mut sim = Sim::new(&["a1"]);
    propose(&mut sim, apps);
    sim.settle();
    sim
}

#[test]
fn an_app_that_does_not_come_up_only_holds_up_those_that_depend_on_it() {
    for (before, change, expect_started, expect_waits) in [
        ("", "!/a/broken /b/db /b/web<-/b/db", "/b/db /b/web", ""),
        ("/a /db /web<-/db", "!/a /db /web<-/db", "/db /web", ""),
        ("", "!/a /x<-/a /db /api<-/db /web<-/api", "/api /db /web", "/x<-/a"),
        ("", "!/a /db /web<-/a,/db /top<-/web", "/db", "/top<-/web /web<-/a"),
        // Through groups, and through an app that does not change.
        ("", "!/g/a /g/b /h/a /x<-/g /y<-/h", "/g/b /h/a /y", "/x<-/g/a"),
        ("/db /api<-/db /web<-/api /o /p<-/o", "!/db /web<-/api /o /p<-/o", "/o /p", "/web<-/db"),
    ] {
        let mut sim = running(before);
        propose(&mut sim, change);
        sim.settle();
        assert_eq!((started(&sim).as_str(), waits(&sim).as_str()), (expect_started, expect_waits), "{change}");
        let mut up = expect_started.split(' ');
        assert!(up.all(|app| sim.state.apps[app].rollout.is_none()), "their rollouts are over: {change}");
        let deployment = sim.state.deployments.values().next().unwrap();
        let held_up = deployment.held_up(&|app| sim.state.apps[app].app.resources.cpus_milli > 4000);
        assert_eq!(held_up.into_keys().collect::<BTreeSet<_>>(), deployment.waiting_apps(), "{change}");
    }
}

#[test]
fn a_stop_only_waits_for_the_stops_of_its_dependents() {
    for (before, change, expect) in [
        ("/db /web<-/db /o /p<-/o", "-/db -/web -/o -/p", "/db<-/web /o<-/p"),
        ("/db /web<-/db /alone", "0/db 0/web 0/alone", "/db<-/web"),
        ("/g/db /api<-/g /web<-/api", "-/g/db -/web", "/g/db<-/web"),
        ("/db /web<-/db /o", "/db -/web /o /new", "/db<-/web"),
        // It may be the deleted app under another name.
        ("=/old /plain", "-/old -/plain =/new /other", "/new<-/old"),
    ] {
        let mut sim = running(before);
        propose(&mut sim, change);
        assert_eq!(waits(&sim), expect, "{change}");
        sim.settle();
        assert!(sim.state.deployments.is_empty(), "{change}");
    }
}

#[test]
fn a_deployment_of_an_earlier_cluster_version_continues_step_by_step() {
    let mut sim = Sim::new(&["a1"]);
    sim.state.version = ClusterVersion(Feature::OwnDependencies.version() - 1);
    propose(&mut sim, "!/a /db /web<-/db");
    sim.settle();
    assert_eq!(sim.apply(Command::RaiseVersion { to: ClusterVersion::NEWEST, at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!((started(&sim).as_str(), waits(&sim).as_str()), ("/db", "/web<-/a,/db"));
    sim.put_app("/a", |app| app.instances = 0, false);
    sim.settle();
    assert_eq!((started(&sim).as_str(), sim.state.deployments.len()), ("/db /web", 0));
}

#[test]
fn an_action_that_still_waits_is_not_completed() {
    let mut sim = running("!/a /web<-/a");
    let (id, apps) = (sim.state.deployments.keys().next().unwrap().clone(), vec![AppId::parse("/web").unwrap()]);
    assert!(sim.apply(Command::CompleteActions { id, apps, at: sim.now }).result.is_err());
}
