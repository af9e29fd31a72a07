//! Keeps a requested change from passing a `beforeDeploy` that has failed. Dependencies only order the apps of one deployment, so the app
//! with that command becomes part of the deployment, and tries again.

use crate::decide::change::{self, ChangeError, Edit, Plan, Request};
use crate::model::app::App;
use crate::model::ids::AppId;
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// As [`change::plan`], with the apps whose `beforeDeploy` has to succeed before the changed ones start.
pub(crate) fn plan(state: &ClusterState, mut request: Request) -> Result<Plan, ChangeError> {
    // Most changes have no dependencies, and most clusters have many apps.
    let has_dependencies = request.edits.iter().any(|(id, edit)| {
        let app = if let Edit::Put(app) = edit { Some(&**app) } else { state.apps.get(id).map(|record| &record.app) };
        app.is_some_and(|app| state.dependencies_of(app).next().is_some())
    });
    let is_passed = |record: &&AppRecord| record.preparation().is_some() && !request.edits.contains_key(&record.app.id);
    let unprepared: Vec<&AppRecord> = state.apps.values().take_while(|_| has_dependencies).filter(is_passed).collect_vec();
    if !unprepared.is_empty() {
        let alone = change::plan(state, request.clone())?;
        for record in unprepared.into_iter().filter(|record| is_awaited(state, &alone, record)) {
            // The same definition only gets a new version after a failure.
            let edit = if record.has_failed_rollout() { Edit::Put(Box::new(record.app.clone())) } else { Edit::Restart };
            request.edits.insert(record.app.id.clone(), edit);
        }
    }
    change::plan(state, request)
}

/// Whether the plan starts instances that need the `beforeDeploy` of this app.
fn is_awaited(state: &ClusterState, plan: &Plan, record: &AppRecord) -> bool {
    let versions = record.versions.values().rev().map(|app| app.version);
    let since = versions.take_while(|version| record.unprepared.contains(version)).min().unwrap_or(record.app.version);
    // While the command is tried again, the apps that its failure has stopped still wait for it.
    let has_failed =
        |app: &App| record.has_failed_rollout() || state.apps.get(&app.id).is_some_and(AppRecord::has_failed_rollout);
    let changed = plan.changes.iter().filter_map(|change| change.to.as_ref());
    let starting = changed.filter(|app| app.instances > 0 && has_failed(app) && !was_defined_before(state, app, since));
    any_depends_on(state, plan, starting.collect_vec(), &record.app.id)
}

/// Whether a version before this time has the same program, whatever values its secrets had.
fn was_defined_before(state: &ClusterState, app: &App, at: Timestamp) -> bool {
    let versions = state.apps.get(&app.id).into_iter().flat_map(|record| record.versions.values());
    versions.filter(|earlier| earlier.version < at).cloned().any(|mut earlier| {
        state.fill_in_secrets(&mut earlier.options);
        earlier.runs_same_program(app)
    })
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
