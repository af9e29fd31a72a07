//! Tests for the size of the state: it is computed correctly and stays within its limit, and commands that reduce it are always
//! applied.

use super::jobs::job;
use crate::decide::change::{self, Edit, Request};
use crate::decide::runs;
use crate::model::apps::app::App;
use crate::model::apps::app_spec;
use crate::model::cluster::agent::test_agent;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, DeploymentId, JobName, TaskId};
use crate::model::jobs::job::{Job, RunState};
use crate::model::json::json_bytes;
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::run_spec;
use crate::model::tasks::task::{Program, Reason, Task, TaskSpec, TaskState, TaskStatus};
use crate::model::time::Timestamp;
use crate::requests::job_change::{Children, DefinitionRules, plan_put, plan_remove};
use crate::state::{Applied, Bounds, ClusterState, Command, Rejection, RunOutcome, StateSize};
use proptest::prelude::*;
use std::collections::BTreeSet;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

/// A cluster with one node and this maximum size of the state.
fn cluster(max: Option<u64>) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let (info, bounds) = (Box::new(test_agent("node")), Bounds { state_bytes: max, ..Bounds::default() });
    for command in [Command::AdmitAgent { info, at: NOW }, Command::SetBounds { bounds, at: NOW }] {
        apply(&mut state, &command).unwrap();
    }
    state
}

/// Applies a command and checks the general invariants.
fn apply(state: &mut ClusterState, command: &Command) -> Result<(), Rejection> {
    let Applied { result, .. } = state.apply(command);
    assert!(state.index.byte_counts == state.measure(), "wrong sizes after {command:?}");
    let StateSize { needed, old_versions, max } = state.size();
    let records = 4096 + 1024 * (state.apps.len() + state.jobs.len()) as u64;
    assert!(json_bytes(state) <= needed + old_versions + records, "the state is larger than computed after {command:?}");
    assert!(old_versions == 0 || max.is_none_or(|max| needed + old_versions <= max), "old versions are kept in a full state");
    result
}

fn put(state: &ClusterState, id: &str, env_bytes: usize, instances: u32, turn: usize) -> Command {
    let mut app = App::new(AppId::parse(id).unwrap(), Program::Shell("true".into()));
    app.env = [("X".to_owned(), "x".repeat(env_bytes))].into();
    app.instances = instances;
    edit(state, app.id.clone(), Edit::Put(Box::new(app)), turn)
}

fn edit(state: &ClusterState, id: AppId, edit: Edit, turn: usize) -> Command {
    let deployment = DeploymentId::new(format!("d{turn}"));
    let request = Request { edits: [(id, edit)].into(), force: true, kill_first: BTreeSet::new(), deployment, now: NOW };
    change::plan(state, request).unwrap().command()
}

/// A command about one of a few apps and jobs, if one is possible, and whether it adds something for a user.
fn command(state: &ClusterState, kind: u8, which: u8, bytes: usize, turn: usize) -> Option<(Command, bool)> {
    let app = format!("/app{}", which % 3);
    let name = JobName::parse(&format!("job{}", which % 2)).unwrap();
    let current = state.apps.get(app.as_str()).map(|record| &record.app);
    let launch = |spec: TaskSpec, id: &TaskId| {
        let launch =
            Launch { task: id.clone(), agent: AgentId::new("node"), allocation: Allocation::default(), spec: spec.into() };
        Command::LaunchTask { launch: Box::new(launch), at: NOW }
    };
    let own = match kind {
        0 | 1 => return Some((put(state, &app, bytes, u32::from(which), turn), true)),
        2 => {
            let job =
                Job { concurrent: true, env: [("X".into(), "x".repeat(bytes))].into(), ..job(&format!("{name}=R0//PT1H")) };
            return Some((plan_put(state, job, DefinitionRules::chronos(100), NOW).ok()?, true));
        }
        3 => return Some((runs::manual_run(state, &name, vec!["x".repeat(bytes / 10)], NOW)?, true)),
        4 => edit(state, current?.id.clone(), Edit::Remove, turn),
        5 => {
            let current = current.filter(|app| app.instances > 0)?;
            let smaller = App { instances: current.instances - 1, ..current.clone() };
            edit(state, current.id.clone(), Edit::Put(Box::new(smaller)), turn)
        }
        6 => edit(state, current?.id.clone(), Edit::Restart, turn),
        7 => plan_remove(state, &name, Children::Refuse, NOW).ok()?,
        8 | 9 => {
            let id = TaskId::of_app(&current?.id, &turn.to_string());
            launch(app_spec::task_spec(current?, &id, &[], "node"), &id)
        }
        10 => {
            let run = state.runs_of_job(&name).find(|run| matches!(run.state, RunState::Queued { .. }))?;
            launch(run_spec::task_spec(&state.jobs[&name].job, run, None, "node"), &run_spec::task_id(run))
        }
        11 | 12 => {
            let task: &Task = state.tasks.values().nth(usize::from(which) % state.tasks.len().max(1))?;
            let status = TaskStatus {
                task: task.id.clone(),
                seq: task.seq + 1,
                state: if kind == 11 { TaskState::Running } else { TaskState::Finished },
                reason: Reason::Normal,
                message: "as it should".into(),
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
        13 => {
            let run =
                state.runs.values().find(|run| matches!(run.state, RunState::AttemptEnded { .. } | RunState::Queued { .. }))?;
            let (run, outcome) = (run.id.clone(), RunOutcome::Cancelled);
            Command::FinishRun { run, outcome, release: false, disable: which.is_multiple_of(2), at: NOW }
        }
        14 => {
            let deployment = state.deployments.values().next()?;
            Command::AdvanceDeployment { id: deployment.id.clone(), from_step: deployment.current, at: NOW }
        }
        _ => {
            let bounds = Bounds { app_versions: 1 + u32::from(which), run_history: which.into(), ..state.bounds };
            Command::SetBounds { bounds, at: NOW }
        }
    };
    Some((own, false))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn the_state_stays_within_its_limit_and_only_rejects_additions_of_users(
        steps in prop::collection::vec((0u8..16, 0u8..6, 0usize..4_000), 1..80),
        max in prop::option::of(3_000u64..60_000),
    ) {
        let mut state = cluster(max);
        for (turn, (kind, which, bytes)) in steps.into_iter().enumerate() {
            let Some((command, adds)) = command(&state, kind, which, bytes, turn) else { continue };
            let before = state.clone();
            let has_room = state.check_size_limit(std::slice::from_ref(&command)).is_ok();
            let result = apply(&mut state, &command);
            prop_assert_eq!(has_room, !matches!(result, Err(Rejection::Full(_))), "{:?}", command);
            if matches!(result, Err(Rejection::Full(_))) {
                prop_assert!(adds, "rejected because the state is full: {:?}", command);
                prop_assert!(state == before);
            } else if adds && let Some(max) = max {
                let (before, after) = (before.size().needed, state.size().needed);
                // Deployments and tasks contain the replaced definitions until they have finished.
                let replaced = state.deployments.values().map(|deployment| json_bytes(deployment) + 1024).sum::<u64>()
                    + state.tasks.values().map(|task| json_bytes(task) + 1024).sum::<u64>();
                prop_assert!(after <= before || after <= max + replaced, "{before} became {after} of {max}: {command:?}");
            }
        }
    }
}

#[test]
fn old_versions_of_the_largest_app_are_removed_first() {
    let mut state = cluster(Some(200_000));
    let versions = |state: &ClusterState| ["/small", "/big"].map(|id| state.apps.get(id).map_or(0, |app| app.versions.len()));
    for turn in 0..10 {
        let small = put(&state, "/small", 1000 + turn, 0, 2 * turn);
        apply(&mut state, &small).unwrap();
        let big = put(&state, "/big", 30_000 + turn, 0, 2 * turn + 1);
        apply(&mut state, &big).unwrap();
    }
    let [small, big] = versions(&state);
    assert!(small == 10 && (2..6).contains(&big), "{small} and {big} versions are kept");
    assert_eq!(state.apps["/big"].versions.values().last().unwrap(), &state.apps["/big"].app);

    // Instances are counted before they are launched.
    let wide = put(&state, "/wide", 20_000, 10, 100);
    let Err(Rejection::Full(why)) = apply(&mut state, &wide) else { panic!("ten copies exceed the limit") };
    assert!(why.contains("the largest are app /big (") && why.contains("[master.limits] state"), "{why}");
    assert_eq!(versions(&state), [small, big], "a rejected command removes no versions");
    let narrow = put(&state, "/wide", 20_000, 1, 101);
    apply(&mut state, &narrow).unwrap();
}

#[test]
fn a_cluster_of_an_older_version_has_no_size_limit() {
    let bounds = Bounds { state_bytes: Some(5), ..Bounds::default() };
    let set = |bounds| Command::SetBounds { bounds, at: NOW };
    let before = ClusterState { version: crate::state::ClusterVersion(3), ..ClusterState::default() };
    assert!(!before.supports(&set(bounds)) && before.supports(&set(bounds.known_to(before.version))));
    let written = serde_json::to_value(&before).unwrap();
    assert!(written["bounds"].get("state_bytes").is_none(), "{written}");
}
