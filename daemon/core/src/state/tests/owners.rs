//! Tests for commands with an owner: one that was planned on an older state must not change apps or jobs that belong to another
//! owner now.

use super::jobs::job;
use crate::decide::change::{self, Edit, Request};
use crate::model::apps::app::App;
use crate::model::cluster::ownership::Ownership;
use crate::model::event::EventKind;
use crate::model::ids::{AppId, DeploymentId, JobName, OwnerName};
use crate::model::tasks::task::Program;
use crate::model::time::Timestamp;
use crate::state::{AppChange, ClusterState, ClusterVersion, Command, DECLARED_KEPT, JobEntry, OwnerChange, Rejection};
use std::collections::{BTreeMap, BTreeSet};

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn app(id: &str) -> AppId {
    AppId::parse(id).unwrap()
}

fn name(job: &str) -> JobName {
    JobName::parse(job).unwrap()
}

fn of(owner: &str) -> Ownership {
    Ownership { owner: OwnerName::parse(owner).unwrap(), declares_scale: false }
}

fn edit(state: &ClusterState, edit: Edit, owner: Option<&str>) -> Command {
    let request = Request {
        edits: BTreeMap::from([(app("/a"), edit)]),
        force: true,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new(format!("d{}", state.definitions_changed_at.0)),
        now: NOW,
    };
    let mut plan = change::plan(state, request).unwrap();
    plan.changes.iter_mut().for_each(|change| change.ownership = owner.map(of));
    plan.command()
}

fn put_app(state: &ClusterState, instances: u32, owner: Option<&str>) -> Command {
    let app = App { instances, ..App::new(app("/a"), Program::Shell("true".into())) };
    edit(state, Edit::Put(Box::new(app)), owner)
}

fn put_job(state: &ClusterState, retries: u32, owner: Option<&str>) -> Command {
    let before = state.jobs.get("j").map(|entry| entry.job.changed_at);
    let mut job = job("j=R//PT1H");
    (job.retries, job.changed_at) = (retries, before.map_or(NOW, |before| Timestamp(before.0 + 1)));
    Command::PutJob {
        job: Box::new(job),
        next: None,
        remaining: None,
        based_on: before,
        ownership: owner.map(of),
        pending: None,
        at: NOW,
    }
}

fn take(from: Option<&str>, to: &str) -> Command {
    let change = OwnerChange { from: from.map(|owner| of(owner).owner), to: of(to) };
    let (apps, jobs) = (BTreeMap::from([(app("/a"), change.clone())]), BTreeMap::from([(name("j"), change)]));
    Command::SetOwners { apps, jobs, at: NOW }
}

/// An app and a job, both with this owner.
fn owned_by(owner: Option<&str>) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    for command in [put_app(&state, 1, owner), put_job(&state, 1, owner)] {
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    state
}

fn owners(state: &ClusterState) -> [Option<&str>; 2] {
    let app = state.apps.get("/a").and_then(|record| record.ownership.as_ref());
    let job = state.jobs.get("j").and_then(|entry: &JobEntry| entry.record.ownership.as_ref());
    [app, job].map(|ownership| ownership.map(|ownership| ownership.owner.as_str()))
}

#[test]
fn a_command_with_an_owner_only_changes_that_owners_apps_and_jobs() {
    // The current owner, the owner in the command, the owner afterwards.
    for (current, claimed, then) in [
        (None, None, Ok(None)),
        (Some("a"), None, Ok(Some("a"))),
        (Some("a"), Some("a"), Ok(Some("a"))),
        (None, Some("a"), Err(())),
        (Some("b"), Some("a"), Err(())),
    ] {
        let before = owned_by(current);
        let remove_job =
            Command::RemoveJob { name: name("j"), children: vec![], owner: claimed.map(|name| of(name).owner), at: NOW };
        for command in
            [put_app(&before, 2, claimed), put_job(&before, 2, claimed), edit(&before, Edit::Remove, claimed), remove_job]
        {
            let mut state = before.clone();
            let applied = state.apply(&command);
            match then {
                Ok(owner) => {
                    assert_eq!(applied.result, Ok(()), "{current:?} {claimed:?} {command:?}");
                    let remaining = owners(&state);
                    let exists = [state.apps.contains_key("/a"), state.jobs.contains_key("j")];
                    assert_eq!(remaining, exists.map(|exists| owner.filter(|_| exists)), "{command:?}");
                }
                Err(()) => {
                    assert!(matches!(&applied.result, Err(Rejection::Stale(what)) if what.starts_with("the owner of")));
                    assert!(state == before, "{command:?}");
                }
            }
        }
    }
}

#[test]
fn owners_change_together_or_not_at_all() {
    for (current, from, is_done) in [
        (None, None, true),
        (Some("a"), Some("a"), true),
        (Some("a"), None, false),
        (None, Some("a"), false),
        (Some("b"), Some("a"), false),
    ] {
        let mut state = owned_by(current);
        let before = state.clone();
        let applied = state.apply(&take(from, "c"));
        assert_eq!(applied.result.is_ok(), is_done, "{current:?} {from:?}");
        match is_done {
            true => {
                assert_eq!(owners(&state), [Some("c"); 2]);
                let changed = EventKind::OwnerChanged { owner: of("c").owner, apps: vec![app("/a")], jobs: vec![name("j")] };
                assert_eq!(applied.events.into_iter().map(|event| event.kind).collect::<Vec<_>>(), [changed]);
            }
            false => assert!(state == before && applied.events.is_empty()),
        }
    }
    // If one of the two does not exist, the other one keeps its owner.
    let mut state = owned_by(Some("a"));
    let remove = Command::RemoveJob { name: name("j"), children: vec![], owner: None, at: NOW };
    assert_eq!(state.apply(&remove).result, Ok(()));
    assert_eq!(state.apply(&take(Some("a"), "c")).result, Err(Rejection::Stale("the owner of job j".into())));
    assert_eq!(owners(&state), [Some("a"), None]);
}

#[test]
fn a_log_of_an_older_version_contains_no_owners() {
    let state = owned_by(Some("a"));
    let old = ClusterState { version: ClusterVersion(4), ..state.clone() };
    let remove = |owner| Command::RemoveJob { name: name("j"), children: vec![], owner, at: NOW };
    for command in [
        put_app(&state, 2, Some("a")),
        put_job(&state, 2, Some("a")),
        edit(&state, Edit::Remove, Some("a")),
        remove(Some(of("a").owner)),
        take(None, "a"),
    ] {
        assert!(state.supports(&command) && !old.supports(&command), "{command:?}");
        let by = Command::By { principal: "root".into(), planned_on: None, command: Box::new(command) };
        assert_eq!(by.since(), 5);
    }
    // Without an owner they have the older format.
    for command in [put_app(&state, 2, None), put_job(&state, 2, None), remove(None)] {
        assert!(old.supports(&command));
        assert!(!serde_json::to_string(&command).unwrap().contains("\"owner\":null"), "{command:?}");
    }
    let change = AppChange { id: app("/a"), based_on: None, to: None, ownership: None, notifies_rollback: false };
    assert_eq!(serde_json::to_value(&change).unwrap().as_object().unwrap().len(), 3);
    let written = serde_json::to_string(&owned_by(None)).unwrap();
    assert!(!written.contains("ownership"), "{written}");
}

#[test]
fn the_time_of_the_last_change_is_kept_for_a_limited_number_of_owners() {
    let mut state = ClusterState::at_newest_version();
    for command in [put_app(&state, 1, None), put_job(&state, 1, None)] {
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    assert_eq!(state.declared.len(), 0, "commands without an owner are not declarations");
    let name = |number: usize| format!("o{number}");
    for number in 0..=DECLARED_KEPT {
        let from = number.checked_sub(1).map(name);
        let Command::SetOwners { apps, jobs, .. } = take(from.as_deref(), &name(number)) else { unreachable!() };
        let at = Timestamp(NOW.0 + i64::try_from(number).unwrap());
        assert_eq!(state.apply(&Command::SetOwners { apps, jobs, at }).result, Ok(()));
    }
    assert_eq!(state.declared.len(), DECLARED_KEPT);
    assert!(!state.declared.contains_key("o0") && state.declared.contains_key("o1"));
    // A rejected command changes nothing.
    let before = state.declared.clone();
    assert!(state.apply(&take(None, "late")).result.is_err());
    assert_eq!(state.declared, before);
}
