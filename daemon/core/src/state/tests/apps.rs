//! Tests for commands about apps.

use crate::decide::change::{self, Edit, Plan, Request};
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::event::EventKind;
use crate::model::ids::{AppId, DeploymentId};
use crate::model::tasks::task::Program;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppChange, Bounds, ClusterState, ClusterVersion, Command, Rejection};
use std::collections::{BTreeMap, BTreeSet};

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn id(text: &str) -> AppId {
    AppId::parse(text).unwrap()
}

fn app(text: &str) -> App {
    App::new(id(text), Program::Shell("true".into()))
}

fn plan(state: &ClusterState, deployment: &str, force: bool, edits: impl IntoIterator<Item = (AppId, Edit)>) -> Plan {
    let request = Request {
        edits: edits.into_iter().collect(),
        force,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new(deployment),
        now: NOW,
    };
    change::plan(state, request).unwrap()
}

fn put(app: App) -> (AppId, Edit) {
    (app.id.clone(), Edit::Put(Box::new(app)))
}

fn with(apps: &[&str]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let plan = plan(&state, "first", false, apps.iter().map(|text| put(app(text))));
    apply(&mut state, &plan.command()).unwrap();
    finish(&mut state, "first");
    state
}

/// Applies a command and checks the general invariants: a rejected one changes nothing and has no events, and the indexes are
/// the same as after decoding the state. Returns the events.
fn apply(state: &mut ClusterState, command: &Command) -> Result<Vec<String>, Rejection> {
    let before = state.clone();
    let applied = state.apply(command);
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    assert!(rebuilt == *state, "the indexes are wrong after {command:?}");
    match applied.result {
        Err(refusal) => {
            assert!(*state == before && applied.events.is_empty(), "a rejected command changed something: {command:?}");
            Err(refusal)
        }
        Ok(()) => Ok(applied.events.iter().map(|event| describe(&event.kind)).collect()),
    }
}

fn describe(kind: &EventKind) -> String {
    match kind {
        EventKind::AppChanged(app) => format!("changed {}", app.id),
        EventKind::AppRemoved(id) => format!("removed {id}"),
        EventKind::DeploymentStarted(deployment) => format!("started {}", deployment.id),
        EventKind::DeploymentStepSucceeded(deployment) => format!("step {} of {}", deployment.current, deployment.id),
        EventKind::DeploymentSucceeded(deployment) => format!("succeeded {}", deployment.id),
        EventKind::DeploymentFailed(deployment) => format!("failed {}", deployment.id),
        other => format!("{other:?}"),
    }
}

fn finish(state: &mut ClusterState, deployment: &str) {
    while let Some(Deployment { id, current, .. }) = state.deployments.get(deployment).cloned() {
        apply(state, &Command::AdvanceDeployment { id, from_step: current, at: NOW }).unwrap();
    }
}

#[test]
fn each_step_of_a_deployment_has_an_event() {
    let mut state = ClusterState::at_newest_version();
    let create = plan(&state, "d", false, [put(app("/a"))]);
    assert_eq!(apply(&mut state, &create.command()).unwrap(), ["changed /a", "started d"]);
    let advance = |from_step| Command::AdvanceDeployment { id: DeploymentId::new("d"), from_step, at: NOW };
    assert_eq!(apply(&mut state, &advance(0)).unwrap(), ["step 0 of d"]);
    assert_eq!(
        apply(&mut state, &advance(0)),
        Err(Rejection::Stale("deployment d".into())),
        "two leaders may both see a step done"
    );
    assert_eq!(apply(&mut state, &advance(1)).unwrap(), ["step 1 of d", "succeeded d"]);
    assert_eq!(apply(&mut state, &advance(2)), Err(Rejection::NotFound("deployment d".into())));
    assert_eq!(state.deployments_of(&id("/a")).count(), 0);
}

#[test]
fn a_deployment_without_changes_succeeds_immediately() {
    let mut state = with(&["/a"]);
    let before = state.apps.clone();
    let nothing = plan(&state, "d", false, [put(app("/a"))]);
    assert_eq!(apply(&mut state, &nothing.command()).unwrap(), ["started d", "succeeded d"]);
    assert!(state.apps == before && state.deployments.is_empty());
}

#[test]
fn a_change_that_was_planned_on_an_older_state_is_rejected() {
    let state = with(&["/a"]);
    let mut changed = app("/a");
    changed.instances = 5;
    let change = plan(&state, "change", false, [put(changed)]).command();
    let create = plan(&state, "create", false, [put(app("/b"))]).command();
    let remove = plan(&state, "remove", false, [(id("/a"), Edit::Remove)]).command();

    // The first one is applied. The others must be planned again, even if they concern other apps.
    for first in [&change, &create, &remove] {
        for second in [&change, &create, &remove] {
            let mut state = state.clone();
            apply(&mut state, first).unwrap();
            let refusal = apply(&mut state, second).expect_err("it was planned on an older state");
            let name = |command: &Command| match command {
                Command::ChangeApps { deployment, .. } => deployment.id.to_string(),
                _ => unreachable!("all three change apps"),
            };
            let expect = match (name(first).as_str(), name(second).as_str()) {
                ("create", "create") => Rejection::Exists("app /b".into()),
                ("remove", "change" | "remove") => Rejection::NotFound("app /a".into()),
                ("change", "change" | "remove") => Rejection::Stale("app /a".into()),
                _ => Rejection::Stale("the set of apps".into()),
            };
            assert_eq!(refusal, expect);
        }
    }
}

#[test]
fn a_deployment_locks_its_apps_unless_forced() {
    let mut state = with(&["/a", "/b", "/c"]);
    let both = plan(&state, "both", false, [(id("/a"), Edit::Restart), (id("/b"), Edit::Restart)]);
    apply(&mut state, &both.command()).unwrap();
    let c = plan(&state, "c", false, [(id("/c"), Edit::Restart)]);
    apply(&mut state, &c.command()).unwrap();

    let unforced = Plan { force: false, ..plan(&state, "d", true, [(id("/b"), Edit::Remove), (id("/c"), Edit::Restart)]) };
    let locked = vec![DeploymentId::new("both"), DeploymentId::new("c")];
    assert_eq!(apply(&mut state, &unforced.command()), Err(Rejection::Locked(locked)));
    let forced = Plan { force: true, ..unforced };
    assert_eq!(
        apply(&mut state, &forced.command()).unwrap(),
        ["failed both", "failed c", "removed /b", "changed /c", "started d"]
    );
    assert_eq!(state.deployments_of(&id("/a")).count(), 0, "a cancelled deployment locks nothing");
    assert_eq!(state.deployments_of(&id("/b")).count(), 1, "a removed app is locked until its instances have terminated");
}

#[test]
fn the_newest_versions_are_kept() {
    let mut state = with(&["/a"]);
    for instances in 2..70 {
        let mut app = app("/a");
        app.instances = instances;
        let plan = plan(&state, &format!("d{instances}"), true, [put(app)]);
        apply(&mut state, &plan.command()).unwrap();
    }
    let record = &state.apps["/a"];
    assert_eq!(record.versions.len(), 50);
    assert_eq!(record.versions.values().last().unwrap(), &record.app);
    assert_eq!(record.app.version, NOW + Millis(68), "changes in the same millisecond have different versions");
    assert_eq!(record.app.last_config_change_at, NOW);

    let bounds = Bounds { app_versions: 3, ..Bounds::default() };
    apply(&mut state, &Command::SetBounds { bounds, at: NOW }).unwrap();
    let record = &state.apps["/a"];
    assert_eq!(record.versions.len(), 3, "a lower limit removes existing versions");
    assert!(record.versions.contains_key(&record.app.version));
}

#[test]
fn frequent_scaling_does_not_displace_older_configurations() {
    let at_version = |version: ClusterVersion| {
        let mut state = with(&["/a"]);
        state.version = version;
        let mut write = |name: String, edit: &dyn Fn(&mut App)| {
            let mut app = state.apps["/a"].app.clone();
            edit(&mut app);
            let plan =
                plan(&state, &name, true, [if name.starts_with("restart") { (id("/a"), Edit::Restart) } else { put(app) }]);
            apply(&mut state, &plan.command()).unwrap();
        };
        for config in 1..5 {
            write(format!("config{config}"), &|app| app.env = [("V".to_owned(), config.to_string())].into());
            for turn in 0..100 {
                write(format!("scale{config}-{turn}"), &|app| {
                    app.instances = if app.instances == 9 { 1 } else { app.instances + 1 }
                });
            }
            write(format!("restart{config}"), &|_| ());
        }
        let versions = &state.apps["/a"].versions;
        assert_eq!(versions.len(), 50);
        assert_eq!(versions.values().last().unwrap(), &state.apps["/a"].app);
        let mut configs: Vec<String> = versions.values().map(|app| app.env.get("V").cloned().unwrap_or_default()).collect();
        configs.dedup();
        configs
    };
    assert_eq!(at_version(ClusterVersion(2)), ["", "1", "2", "3", "4"]);
    assert_eq!(at_version(ClusterVersion(1)), ["4"], "masters of the previous release remove the oldest");
}

#[test]
fn a_new_configuration_resets_the_failures() {
    let mut state = with(&["/a"]);
    let fail = |state: &mut ClusterState| state.apps.get_mut(&id("/a")).unwrap().failures.count = 7;
    let failures = |state: &ClusterState| state.apps["/a"].failures.count;

    fail(&mut state);
    let mut bigger = app("/a");
    bigger.instances = 2;
    let scale = plan(&state, "scale", true, [put(bigger)]);
    apply(&mut state, &scale.command()).unwrap();
    assert_eq!(failures(&state), 7);

    let restart = plan(&state, "restart", true, [(id("/a"), Edit::Restart)]);
    apply(&mut state, &restart.command()).unwrap();
    assert_eq!(failures(&state), 0);

    fail(&mut state);
    apply(&mut state, &Command::ResetFailures { app: id("/a"), at: NOW }).unwrap();
    assert_eq!(failures(&state), 0);
    let unknown = Command::ResetFailures { app: id("/b"), at: NOW };
    assert_eq!(apply(&mut state, &unknown), Err(Rejection::NotFound("app /b".into())));
}

#[test]
fn invalid_commands_are_rejected() {
    let mut state = with(&["/a"]);
    let restart = plan(&state, "first", false, [(id("/a"), Edit::Restart)]);
    apply(&mut state, &restart.command()).unwrap();
    // Two changes with the same deployment id.
    let again = Plan { force: false, ..plan(&state, "first", true, [put(app("/b"))]) };
    assert_eq!(apply(&mut state, &again.command()), Err(Rejection::Exists("deployment first".into())));
    // The removal of an app that never existed.
    let nothing = Plan {
        changes: vec![AppChange { id: id("/x"), based_on: Some(NOW), to: None, ownership: None, notifies_rollback: false }],
        deployment: Deployment { originals: BTreeMap::new().into(), ..again.deployment.clone() },
        ..again
    };
    assert_eq!(apply(&mut state, &nothing.command()), Err(Rejection::NotFound("app /x".into())));
    let cancel = Command::CancelDeployment { id: DeploymentId::new("none"), at: NOW };
    assert_eq!(apply(&mut state, &cancel), Err(Rejection::NotFound("deployment none".into())));
}
