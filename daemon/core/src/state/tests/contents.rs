//! Tests for the contents of files: the state has exactly those that are named, and counts each once.

use super::jobs::job;
use crate::decide::change::{self, Edit, Request};
use crate::decide::runs;
use crate::model::apps::app::App;
use crate::model::apps::app_spec;
use crate::model::cluster::agent::test_agent;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, ContentHash, DeploymentId, JobName, TaskId};
use crate::model::jobs::job::{Job, RunState};
use crate::model::json::json_bytes;
use crate::model::tasks::file::{Content, Contents, FileContent, TaskFile};
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::run_spec;
use crate::model::tasks::task::{Program, Reason, TaskSpec, TaskState, TaskStatus};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::time::Timestamp;
use crate::requests::job_change::{Children, DefinitionRules, plan_put, plan_remove};
use crate::state::{Bounds, ClusterState, ClusterVersion, Command, Rejection, RunOutcome};
use proptest::prelude::*;
use std::collections::BTreeSet;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

/// Each content has this size, and a third more in JSON.
const BYTES: usize = 30_000;
const JSON_BYTES: u64 = 40_000;

/// The contents `a` to `f`. Their hash is their letter.
fn given() -> Contents {
    ('a'..='f').map(|letter| (ContentHash::new(letter.to_string()), Content::new(vec![letter as u8; BYTES]))).collect()
}

fn files(letters: &str) -> TaskOptions {
    let file = |(index, letter): (usize, char)| TaskFile {
        path: index.to_string(),
        content: FileContent::Stored(ContentHash::new(letter.to_string())),
        mode: 0o644,
        owner: None,
        is_writable: false,
        store_paths: Vec::new(),
    };
    TaskOptions { files: letters.chars().enumerate().map(file).collect(), ..TaskOptions::default() }
}

fn cluster(app_versions: u32, state_bytes: Option<u64>) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let (info, bounds) = (Box::new(test_agent("node")), Bounds { app_versions, state_bytes, ..Bounds::default() });
    for command in [Command::AdmitAgent { info, at: NOW }, Command::SetBounds { bounds, at: NOW }] {
        state.apply(&command).result.unwrap();
    }
    state
}

fn edit(state: &ClusterState, edits: impl IntoIterator<Item = (AppId, Edit)>) -> Option<Command> {
    let deployment = DeploymentId::new(format!("d{}", state.definitions_changed_at.0));
    let request =
        Request { edits: edits.into_iter().collect(), force: true, kill_first: BTreeSet::new(), deployment, now: NOW };
    Some(change::plan(state, request).ok()?.command())
}

fn put_app(state: &ClusterState, id: &str, letters: &str) -> Command {
    let app = App { options: files(letters), ..App::new(AppId::parse(id).unwrap(), Program::Shell("true".into())) };
    edit(state, [(app.id.clone(), Edit::Put(Box::new(app)))]).unwrap()
}

fn put_job(state: &ClusterState, name: &str, letters: &str) -> Command {
    let job = Job { options: files(letters).into(), ..job(&format!("{name}=R0//PT1H")) };
    plan_put(state, job, DefinitionRules::chronos(100), NOW).unwrap()
}

fn stored(state: &ClusterState) -> String {
    state.contents.keys().map(ContentHash::as_str).collect()
}

/// Applies a command with the contents that it needs, and checks the invariants.
fn check(state: &mut ClusterState, command: Command) -> Result<(), Rejection> {
    let (before, command) = (state.clone(), state.with_contents(command, &given()));
    let result = state.apply(&command).result;
    assert!(result.is_ok() || *state == before, "a rejected command has left a trace: {command:?}");
    let versions = state.apps.values().flat_map(|record| record.versions.values().chain([&record.app]));
    let originals = state.deployments.values().flat_map(|deployment| deployment.originals.values().flatten());
    let options = versions.chain(originals).map(|app| &app.options).chain(state.jobs.values().map(|entry| &*entry.job.options));
    let named = options.chain(state.tasks.values().map(|task| &*task.spec.options)).flat_map(TaskOptions::contents);
    assert_eq!(state.contents.keys().collect::<BTreeSet<_>>(), named.collect::<BTreeSet<_>>(), "after {command:?}");
    assert!(state.index.byte_counts == state.measure(), "wrong sizes after {command:?}");
    result
}

fn finish_deployments(state: &mut ClusterState) {
    for id in state.deployments.keys().cloned().collect::<Vec<_>>() {
        check(state, Command::CancelDeployment { id, at: NOW }).unwrap();
    }
}

/// A command about one of a few apps and jobs, if one is possible.
fn command(state: &ClusterState, kind: u8, which: u8, letters: &str, turn: usize) -> Option<Command> {
    let (app, name) = (format!("/app{}", which % 2), JobName::parse(&format!("job{}", which % 2)).unwrap());
    let record = state.apps.get(app.as_str());
    let launch = |spec: TaskSpec, task: TaskId| {
        let launch = Launch { task, agent: AgentId::new("node"), allocation: Allocation::default(), spec: spec.into() };
        Command::LaunchTask { launch: Box::new(launch), at: NOW }
    };
    Some(match kind {
        0 | 1 => put_app(state, &app, letters),
        2 => put_job(state, name.as_str(), letters),
        3 => Command::Atomic(vec![put_app(state, &app, letters), put_job(state, name.as_str(), letters.get(1..)?)]),
        4 => edit(state, [(record?.app.id.clone(), Edit::Remove)])?,
        5 => edit(state, [(record?.app.id.clone(), Edit::Put(Box::new(record?.versions.values().next()?.clone())))])?,
        6 => edit(state, change::edits_to_revert(state, state.deployments.values().next()?))?,
        7 => plan_remove(state, &name, Children::Refuse, NOW).ok()?,
        8 => runs::manual_run(state, &name, Vec::new(), NOW)?,
        9 => {
            let id = TaskId::of_app(&record?.app.id, &turn.to_string());
            launch(app_spec::task_spec(&record?.app, &id, &[], "node"), id)
        }
        10 => {
            let run = state.runs_of_job(&name).find(|run| matches!(run.state, RunState::Queued { .. }))?;
            launch(run_spec::task_spec(&state.jobs[&name].job, run, None, "node"), run_spec::task_id(run))
        }
        11 => {
            let task = state.tasks.values().nth(usize::from(which) % state.tasks.len().max(1))?;
            let status = TaskStatus {
                task: task.id.clone(),
                seq: task.seq + 1,
                state: TaskState::Finished,
                reason: Reason::Normal,
                message: String::new(),
                at: NOW,
                exit: None,
                invocation: None,
                usage: None,
                health: crate::model::tasks::health::Health::default(),
                update: None,
                restarts: None,
                is_provisional: false,
            };
            Command::RecordStatus { agent: AgentId::new("node"), status: Box::new(status), at: NOW }
        }
        12 => {
            let run = state.runs.keys().next()?.clone();
            Command::FinishRun { run, outcome: RunOutcome::Cancelled, release: false, disable: true, at: NOW }
        }
        13 => {
            let deployment = state.deployments.values().next()?;
            Command::AdvanceDeployment { id: deployment.id.clone(), from_step: deployment.current, at: NOW }
        }
        14 => Command::PutContents { contents: given(), at: NOW },
        _ => Command::SetBounds { bounds: Bounds { app_versions: which.into(), ..state.bounds }, at: NOW },
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn the_state_has_exactly_the_contents_that_are_named(
        steps in prop::collection::vec((0u8..16, 0u8..4, prop::collection::vec(b'a'..=b'f', 0..3)), 1..50),
        max in prop::option::of(50_000u64..250_000),
    ) {
        let mut state = cluster(3, max);
        for (turn, (kind, which, letters)) in steps.into_iter().enumerate() {
            let Some(command) = command(&state, kind, which, str::from_utf8(&letters).unwrap(), turn) else { continue };
            let before = stored(&state);
            let result = check(&mut state, command);
            prop_assert_ne!(result, Err(Rejection::Stale("the content of a file".into())));
            let has_new = stored(&state).chars().any(|letter| !before.contains(letter));
            let size = state.size();
            prop_assert!(!has_new || max.is_none_or(|max| size.needed <= max + JSON_BYTES * before.len() as u64));
        }
    }
}

#[test]
fn a_content_is_stored_and_counted_once_while_something_names_it() {
    let mut state = cluster(2, None);
    for (name, letters, expect, needed) in [
        ("/a", "aab", "ab", 2),
        ("/b", "a", "ab", 2),
        ("job", "ac", "abc", 3),
        ("/a", "d", "abcd", 3),
        ("/a", "e", "acde", 3),
        ("job", "", "ade", 2),
        ("/b", "", "ade", 1),
        ("/b", "e", "de", 1),
    ] {
        let command = if name == "job" { put_job(&state, name, letters) } else { put_app(&state, name, letters) };
        check(&mut state, command).unwrap();
        finish_deployments(&mut state);
        let size = state.size();
        let counts = (size.needed / JSON_BYTES, (size.needed + size.old_versions) / JSON_BYTES);
        assert_eq!((stored(&state).as_str(), counts), (expect, (needed, expect.len() as u64)), "{name}: {letters}");
    }
    let size = state.size();
    assert!(json_bytes(&state) <= size.needed + size.old_versions + 10_000, "the state is larger than computed");
    let decoded: ClusterState = serde_json::from_str(&serde_json::to_string(&state).unwrap()).unwrap();
    assert_eq!(decoded.contents, state.contents);
}

#[test]
fn a_definition_is_rejected_without_its_contents_and_only_missing_ones_are_sent() {
    let mut state = cluster(2, None);
    for command in [put_app(&state, "/a", "a"), put_job(&state, "job", "a")] {
        assert!(matches!(state.apply(&command).result, Err(Rejection::Stale(_))));
    }
    let first = put_app(&state, "/a", "a");
    check(&mut state, first).unwrap();
    let known = put_job(&state, "job", "a");
    assert_eq!(state.with_contents(known.clone(), &given()), known);
    let new = state.with_contents(put_job(&state, "job", "abb"), &given());
    let [Command::PutContents { contents, .. }, Command::PutJob { .. }] = new.members() else { panic!("{new:?}") };
    assert_eq!(contents.keys().map(ContentHash::as_str).collect::<String>(), "b");
    assert!(!ClusterState { version: ClusterVersion(11), ..state }.supports(&new.members()[0]));
}

#[test]
fn contents_count_for_the_limit_and_those_of_old_versions_are_removed_first() {
    let mut state = cluster(50, Some(JSON_BYTES * 7 / 2));
    for (id, letters) in [("/small", ""), ("/small", "a"), ("/big", "b"), ("/big", "c"), ("/big", "d"), ("/big", "e")] {
        let command = put_app(&state, id, letters);
        check(&mut state, command).unwrap();
        finish_deployments(&mut state);
    }
    assert_eq!((stored(&state).as_str(), state.apps["/small"].versions.len()), ("ade", 2));
    let too_much = put_job(&state, "job", "bc");
    let Err(Rejection::Full(why)) = check(&mut state, too_much) else { panic!("four contents exceed the limit") };
    assert!(why.contains("app /big (4"), "{why}");
    // The new content of a job can use what its old one frees.
    for letters in ["b", "c"] {
        let command = put_job(&state, "job", letters);
        check(&mut state, command).unwrap();
    }
    assert_eq!(stored(&state), "ace");
}
