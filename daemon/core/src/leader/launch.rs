//! What the leader launches: instances and one-off tasks of apps, and runs of jobs.

use crate::model::apps::app::{App, Failures};
use crate::model::ids::{AgentId, AppId, Role, RunId, TaskId};
use crate::model::jobs::job_policies::PoolId;
use crate::model::tasks::resources::Scalars;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Identifies a launch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LaunchKey {
    /// Instances of an app.
    App(AppId),
    /// A job's run.
    Run(RunId),
    /// A one-off task of an app.
    OneOff(AppId, TaskId),
    /// Replacements for the [lost old instances](ClusterState::definition_of_replacement) of an app.
    Lost(AppId),
}

/// The definition of a launch of instances.
pub(super) fn definition_of<'a>(state: &'a ClusterState, key: &LaunchKey) -> Option<&'a App> {
    match key {
        LaunchKey::App(id) => state.definition_to_launch(id),
        LaunchKey::Lost(id) => state.definition_of_replacement(id),
        LaunchKey::Run(_) | LaunchKey::OneOff(..) => None,
    }
}

/// The role to which the resources of an app's tasks are charged; `apps` if the app has the role `*`.
pub fn role_of_app(app: &App) -> Role {
    app.charged_role()
}

/// The role to which the resources of all jobs are charged.
pub fn role_of_jobs() -> Role {
    Role::jobs()
}

/// The agents on which tasks of the app, or attempts of the run's job, have failed recently. Other agents are preferred to them.
pub fn recent_failures(state: &ClusterState, key: &LaunchKey, now: Timestamp) -> BTreeMap<AgentId, Failures> {
    match key {
        LaunchKey::App(id) | LaunchKey::Lost(id) | LaunchKey::OneOff(id, _) => {
            state.apps.get(id).map(|record| record.failures_by_agent.recent(now, record.app.backoff.max)).unwrap_or_default()
        }
        LaunchKey::Run(id) => {
            let entry = state.runs.get(id).and_then(|run| state.jobs.get(&run.job));
            entry.map(|entry| entry.record.failures_by_agent.recent(now, entry.job.retry_delay)).unwrap_or_default()
        }
    }
}

/// The pools of a launch, with their sizes.
pub(super) fn pools_of(state: &ClusterState, key: &LaunchKey) -> Vec<(PoolId, u32)> {
    let LaunchKey::Run(id) = key else { return Vec::new() };
    let entry = state.runs.get(id).and_then(|run| state.jobs.get(&run.job));
    entry.map(|entry| entry.job.pools().collect_vec()).unwrap_or_default()
}

/// Whether the tasks of a launch need host ports.
pub(super) fn has_ports(state: &ClusterState, key: &LaunchKey) -> bool {
    definition_of(state, key).is_some_and(|app| !app.ports.is_empty())
}

/// The role to which the resources of a launch are charged.
pub(super) fn role_of(state: &ClusterState, key: &LaunchKey) -> Option<Role> {
    match key {
        LaunchKey::App(_) | LaunchKey::Lost(_) => definition_of(state, key).map(role_of_app),
        LaunchKey::Run(_) => Some(role_of_jobs()),
        LaunchKey::OneOff(id, _) => Some(role_of_app(&state.apps.get(id)?.app)),
    }
}

/// The resources that each task of a launch needs.
pub(super) fn scalars_of(state: &ClusterState, key: &LaunchKey) -> Option<Scalars> {
    match key {
        LaunchKey::App(_) | LaunchKey::Lost(_) => Some(definition_of(state, key)?.template().room()),
        LaunchKey::Run(id) => Some(state.jobs.get(&state.runs.get(id)?.job)?.job.template().room()),
        LaunchKey::OneOff(id, task) => Some(state.definition_of_one_off(id, task)?.0.template().room()),
    }
}
