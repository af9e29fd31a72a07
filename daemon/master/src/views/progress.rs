//! The progress of the deployment that changes an app: its steps, and which instance of the app replaces which.

use super::app_states::{AppRow, AppStates};
use super::closest_match::ClosestMatch;
use super::words;
use crate::http::listing::{Listed, count};
use drover_api::drover::{AppState, Instance, Replacement, Rollout, RolloutStep, StepAction, StepApp, StepState, health_cause};
use drover_core::decide::scaling::progress::{InstanceReplacement, WaitsFor, replacements};
use drover_core::decide::ways_back::warn_of_revert;
use drover_core::model::apps::deployment::{Action, ActionKind, Deployment};
use drover_core::model::apps::instance;
use drover_core::model::ids::AppId;
use drover_core::model::tasks::system::Condition;
use drover_core::model::time::Millis;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Maximum number of apps in one step.
const APPS_MAX: usize = 20;

/// Maximum number of replaced instances.
const REPLACEMENTS_MAX: usize = 100;

/// Maximum number of apps that are named as the reason for waiting.
const NAMED_MAX: usize = 2;

/// The deployment that changes an app, if there is one.
pub(super) fn rollout(states: &AppStates<'_>, row: &AppRow<'_>, restart_pause: Millis) -> Option<Rollout> {
    let app = &row.record.app;
    let deployment = states.state.deployments_of(&app.id).next()?;
    let steps = deployment.steps.iter().enumerate().filter_map(|(index, actions)| {
        // Registering an app takes no time, so users do not see it as a step.
        let actions: Vec<&Action> = actions.iter().filter(|action| action.kind != ActionKind::StartApplication).collect_vec();
        (!actions.is_empty()).then(|| (index, step(states, deployment, index, actions, &app.id)))
    });
    let steps: Vec<(usize, RolloutStep)> = steps.collect_vec();
    let done = steps.iter().filter(|(index, _)| *index < deployment.current);
    let replacements = replacements(states.state, row.record, restart_pause, states.now);
    let first_open = replacements.iter().position(|replacement| replacement.waits_for.is_some()).unwrap_or(0);
    let skipped = first_open.min(replacements.len().saturating_sub(REPLACEMENTS_MAX));
    let mut failed = row.record.current_failure();
    let to_api = |replacement: &InstanceReplacement<'_>| {
        let mut new = replacement.new.map(instance);
        if let (None, Some(WaitsFor::BackOff { .. })) = (&new, replacement.waits_for) {
            let failure = failed.take();
            new = failure.map(|last| Instance { task: last.task.to_string(), node: last.host, state: "failed".into() });
        }
        let waits_for = replacement.waits_for.map(|what| describe_wait(states, row, replacement, what));
        Replacement { old: replacement.old.map(instance), new, waits_for }
    };
    Some(Rollout {
        deployment: deployment.id.to_string(),
        started_at: deployment.started_at.into(),
        step: 1 + count(done),
        revert_warning: warn_of_revert(states.state, deployment),
        instances: replacements.iter().skip(skipped).take(REPLACEMENTS_MAX).map(to_api).collect_vec(),
        steps: steps.into_iter().map(|(_, step)| step).collect_vec(),
    })
}

fn step(
    states: &AppStates<'_>,
    deployment: &Deployment,
    index: usize,
    mut actions: Vec<&Action>,
    requested: &AppId,
) -> RolloutStep {
    let is_running = |action: &Action| deployment.begun_action(&action.app).is_some() && !deployment.has_completed(&action.app);
    let is_now = index == deployment.current || actions.iter().any(|action| is_running(action));
    let is_stuck = |action: &&Action| {
        let row = states.state.apps.get(&action.app).map(|record| states.one(record));
        row.is_some_and(|row| matches!(row.state, AppState::Failing | AppState::Waiting))
    };
    let stuck: BTreeSet<&AppId> =
        actions.iter().filter(|action| is_running(action) && is_stuck(action)).map(|action| &action.app).collect();
    actions.sort_by_key(|action| Reverse((action.app == *requested, stuck.contains(&action.app))));
    let more = u32::try_from(actions.len().saturating_sub(APPS_MAX)).unwrap_or(u32::MAX);
    RolloutStep {
        state: match () {
            () if index < deployment.current => StepState::Done,
            () if !is_now && actions.iter().all(|action| deployment.has_completed(&action.app)) => StepState::Done,
            () if !is_now => StepState::Later,
            () if stuck.is_empty() => StepState::Now,
            () => StepState::Stuck,
        },
        apps: actions.into_iter().take(APPS_MAX).map(|action| step_app(states, deployment, action)).collect_vec(),
        more,
    }
}

fn step_app(states: &AppStates<'_>, deployment: &Deployment, Action { kind, app: id }: &Action) -> StepApp {
    let is_new = deployment.originals.get(id).is_none_or(Option::is_none);
    let action = match kind {
        ActionKind::StopApplication => StepAction::Stop,
        ActionKind::RestartApplication => StepAction::Restart,
        ActionKind::ScaleApplication if !is_new => StepAction::Scale,
        ActionKind::ScaleApplication | ActionKind::StartApplication => StepAction::Start,
    };
    let (up, instances) = match states.state.apps.get(id) {
        Some(record) => (states.one(record).tasks.up_new, record.wanted()),
        None => (count(states.state.instances_of_app(id)), 0),
    };
    StepApp { app: id.to_string(), action, up, instances }
}

fn instance(instance: instance::Instance<'_>) -> Instance {
    let task = instance.task();
    let state = if instance.is_being_killed() { "ending" } else { task.state() };
    Instance { task: task.id.to_string(), node: task.host.clone(), state: state.to_owned() }
}

/// Describes what an instance waits for.
fn describe_wait(states: &AppStates<'_>, row: &AppRow<'_>, replacement: &InstanceReplacement<'_>, what: WaitsFor) -> String {
    let (now, new_task) = (states.now, replacement.new.map(instance::Instance::task));
    match what {
        _ if new_task.is_none() && row.record.given_up() > 0 => "a restart of the app".to_owned(),
        WaitsFor::EarlierStep => {
            let others = states.state.awaited_by(&row.record.app.id).collect_vec();
            let named: Vec<&str> = others.iter().take(NAMED_MAX).map(|app| app.as_str()).collect_vec();
            let more = others.len().saturating_sub(NAMED_MAX);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            let are_removed = others.iter().all(|app| !states.state.apps.contains_key(*app));
            match others.is_empty() {
                true => "other apps".to_owned(),
                false => format!("{}{more} to {}", named.join(", "), if are_removed { "end" } else { "be up" }),
            }
        }
        WaitsFor::Held if row.record.preparation().is_some() => "beforeDeploy".to_owned(),
        WaitsFor::Held => "the rollout to continue".to_owned(),
        WaitsFor::Others { stay_up: 0 } => "its turn".to_owned(),
        WaitsFor::Others { stay_up } => format!("others to be up: {stay_up} of {} stay up", row.record.app.instances),
        WaitsFor::Termination if replacement.old.is_some() => "the old one to end".to_owned(),
        WaitsFor::Termination => "an old one to end".to_owned(),
        WaitsFor::Node => match ClosestMatch::new(states.state, &states.no_match_reasons(&row.record.app.id)) {
            Some(closest) => format!("{}: {}", closest.awaited(), closest.summary()),
            None => "a node".to_owned(),
        },
        WaitsFor::BackOff { until, failures } => {
            let (wait, next) = (words::span(until.since(now)), words::ordinal(failures.saturating_add(1)));
            format!("{wait}, then a {next} attempt")
        }
        WaitsFor::Start => match new_task.filter(|task| task.is_fetching() || task.waits_for_step()) {
            Some(task) => format!("its node, which is {}", task.message),
            None if let Some(Condition::Waits(units)) = new_task.and_then(|task| task.condition()) => {
                format!("{units} in its system")
            }
            None => "its unit to start".to_owned(),
        },
        WaitsFor::Stop => "its unit to stop".to_owned(),
        WaitsFor::Checks => match new_task.and_then(health_cause) {
            Some(cause) => format!("its checks to pass: {cause}"),
            None => "its checks to pass".to_owned(),
        },
        WaitsFor::Settling { .. } if let Some(Condition::Recovers(unit)) = new_task.and_then(|task| task.condition()) => {
            format!("its system, which restarts {unit}")
        }
        WaitsFor::Settling { .. } if let Some(Condition::Fails(reason)) = new_task.and_then(|task| task.condition()) => {
            format!("its system to shut down, because {reason}")
        }
        WaitsFor::Settling { until } => format!("{} more without an end", words::span(until.since(now))),
        WaitsFor::Reconnection => format!("{} to answer", new_task.map_or("its node", |task| &task.host)),
    }
}
