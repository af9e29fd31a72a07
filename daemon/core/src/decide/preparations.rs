//! Keeps a requested change from passing a `beforeDeploy`, canaries or a pause. Dependencies only order the apps of one deployment, so
//! the change continues the held deployments that it cancels, and an app whose failure has stopped the changed ones tries again.

use crate::decide::change::{self, ChangeError, Edit, Plan, Request};
use crate::decide::rollout_steps::{dependents, restoring};
use crate::model::apps::app::App;
use crate::model::ids::AppId;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppChange, AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// As [`change::plan`], with the apps whose rollouts have to succeed before the changed ones start.
pub(crate) fn plan(state: &ClusterState, mut request: Request) -> Result<Plan, ChangeError> {
    // Most changes have no dependencies, and most clusters have many apps.
    let has_dependencies = request.edits.iter().any(|(id, edit)| {
        let app = if let Edit::Put(app) = edit { Some(&**app) } else { state.apps.get(id).map(|record| &record.app) };
        app.is_some_and(|app| state.dependencies_of(app).next().is_some())
    });
    let is_passed = |record: &&AppRecord| record.held().is_some() && !request.edits.contains_key(&record.app.id);
    let held: Vec<&AppRecord> = state.apps.values().take_while(|_| has_dependencies).filter(is_passed).collect_vec();
    if !held.is_empty() {
        let alone = change::plan(state, request.clone())?;
        for record in held.into_iter().filter(|record| is_awaited(state, &alone, record)) {
            // The same definition only gets a new version after a failure.
            let edit = if record.has_failed_rollout() { Edit::Put(Box::new(record.app.clone())) } else { Edit::Restart };
            request.edits.insert(record.app.id.clone(), edit);
        }
    }
    match request.force && state.locks_of(request.edits.keys()).iter().any(|other| state.is_held(other)) {
        true => continue_held(state, request),
        false => change::plan(state, request),
    }
}

/// Plans a change with the remaining steps of the held deployments that it cancels. If it takes a version back, the apps that wait
/// for that return to their healthy versions too, unless the request names them.
fn continue_held(state: &ClusterState, mut request: Request) -> Result<Plan, ChangeError> {
    let alone = change::plan(state, request.clone())?;
    let held = state.locks_of(alone.deployment.apps()).into_iter().filter(|other| state.is_held(other)).collect_vec();
    let undone = alone.changes.iter().filter(|change| undoes(state, change)).map(|change| &change.id).collect_vec();
    let mut stopped = held.iter().flat_map(|other| dependents(state, other, &undone)).collect_vec();
    stopped.retain(|record| !request.edits.contains_key(&record.app.id));
    request.edits.extend(stopped.iter().filter_map(|record| Some((record.app.id.clone(), restoring(state, record)?))));
    // If one of them cannot return, they keep their old instances as after a failure.
    let mut plan = change::plan(state, request).unwrap_or(alone);
    let stopped: BTreeSet<&AppId> = stopped.iter().map(|record| &record.app.id).collect();
    let remaining = held.iter().flat_map(|other| other.remaining_actions());
    let continues = |app: &AppId| !stopped.contains(app) && state.apps.get(app).is_none_or(|record| record.rollout.is_some());
    plan.continue_actions(state, &mut remaining.filter(|action| continues(&action.app)));
    Ok(plan)
}

/// Whether a change takes back a version whose rollout has not finished.
fn undoes(state: &ClusterState, change: &AppChange) -> bool {
    let Some(record) = state.apps.get(&change.id).filter(|record| record.rollout.is_some()) else { return false };
    let returns = |to: &App| {
        record.healthy_version().cloned().is_some_and(|mut healthy| {
            state.fill_in_secrets(&mut healthy.options);
            healthy.prepares_like(to) && !record.app.prepares_like(to)
        })
    };
    change.notifies_rollback || change.to.as_ref().is_none_or(returns)
}

/// Whether the plan starts instances that need the held rollout of this app.
fn is_awaited(state: &ClusterState, plan: &Plan, record: &AppRecord) -> bool {
    let versions = record.versions.values().rev().map(|app| app.version);
    let since = versions.take_while(|version| record.unprepared.contains(version)).min();
    let since = since.or(record.healthy_version().map(|app| app.version + Millis(1))).unwrap_or(record.app.version);
    // While the command is tried again, the apps that its failure has stopped still wait for it.
    let has_failed = |app: &App| {
        let failure =
            state.apps.get(&app.id).filter(|own| own.has_failed_rollout()).and_then(|own| own.failed_rollout.as_ref());
        match record.preparation() {
            Some(_) => record.has_failed_rollout() || failure.is_some(),
            None => failure.is_some_and(|failure| failure.is_consequence()),
        }
    };
    let changed = plan.deployment.remaining_actions().filter_map(|action| plan.app(&action.app));
    let starting = changed.filter(|app| app.instances > 0 && has_failed(app) && !was_defined_before(state, app, since));
    any_depends_on(state, plan, starting.collect_vec(), &record.app.id)
}

/// Whether a version before this time has the same program, whatever values its secrets had.
fn was_defined_before(state: &ClusterState, app: &App, at: Timestamp) -> bool {
    let versions = state.apps.get(&app.id).into_iter().flat_map(|record| record.versions.values());
    versions.filter(|earlier| earlier.version < at).any(|earlier| state.has_program_of(earlier, app))
}

/// Whether one of these apps depends on `id` after the plan, also through groups and other apps.
fn any_depends_on<'a>(state: &'a ClusterState, plan: &'a Plan, mut unvisited: Vec<&'a App>, id: &AppId) -> bool {
    let mut seen = BTreeSet::new();
    while let Some(app) = unvisited.pop() {
        if app.id == *id {
            return true;
        }
        for path in state.dependencies_of(app).filter(|path| seen.insert(*path)) {
            let records = state.apps.get(path).into_iter().chain(state.apps_below(path));
            unvisited.extend(records.map(|record| plan.app(&record.app.id).unwrap_or(&record.app)));
        }
    }
    false
}
