//! Deployments in `/v2/deployments` and, in a shorter form, in events.

use super::Time;
use super::checks::{self, ReadinessCheckResult};
use drover_core::model::apps::deployment::{Action, ActionKind, Deployment};
use drover_core::model::ids::{AppId, DeploymentId};
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeSet;

/// An item of `/v2/deployments`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonDeployment"))]
#[serde(rename_all = "camelCase")]
pub struct Progress<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    id: &'a DeploymentId,
    version: Time,
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    affected_apps: BTreeSet<&'a AppId>,
    /// Those of `affectedApps` that are pods.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    affected_pods: Vec<&'a AppId>,
    steps: Vec<Step<'a>>,
    current_actions: Vec<CurrentAction<'a>>,
    /// Number of the current step, from 1.
    current_step: usize,
    total_steps: usize,
}

/// The actions of one step, which run in parallel.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonStep"))]
pub struct Step<'a> {
    actions: Vec<PlannedAction<'a>>,
}

/// An action of a deployment.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPlannedAction"))]
pub struct PlannedAction<'a> {
    action: &'static str,
    #[cfg_attr(test, schemars(with = "String"))]
    app: &'a AppId,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonCurrentAction"))]
#[serde(rename_all = "camelCase")]
struct CurrentAction<'a> {
    #[serde(flatten)]
    action: PlannedAction<'a>,
    readiness_check_results: Vec<ReadinessCheckResult<'a>>,
}

/// The plan of a deployment, for events. `original` and `target` are empty, but must exist for clients to read the event.
#[derive(Debug, Clone, Serialize)]
pub struct Plan<'a> {
    id: &'a DeploymentId,
    version: Time,
    steps: Vec<Step<'a>>,
    original: Empty,
    target: Empty,
}

/// The empty object `{}`.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Empty {}

impl<'a> Progress<'a> {
    /// Converts a deployment in progress.
    pub fn of(state: &'a ClusterState, deployment: &'a Deployment) -> Self {
        let current = deployment.current_actions();
        // As in Marathon, the step that registers new apps is shown alone. It is over with the leader's next decision.
        let takes_time = current.iter().any(|action| action.kind != ActionKind::StartApplication);
        let current = current.iter().chain(deployment.early_actions().filter(|_| takes_time));
        let is_pod = |id: &&AppId| {
            let original = || deployment.originals.get(*id)?.as_ref();
            state.apps.get(*id).map(|record| &record.app).or_else(original).is_some_and(|app| app.pod.is_some())
        };
        Self {
            id: &deployment.id,
            version: Time(deployment.version),
            affected_apps: deployment.apps(),
            affected_pods: deployment.apps().into_iter().filter(is_pod).collect_vec(),
            steps: deployment.steps.iter().map(|step| Step::of(step)).collect_vec(),
            current_actions: current
                .map(|action| CurrentAction {
                    action: PlannedAction::of(action),
                    readiness_check_results: checks::readiness(state, &action.app),
                })
                .collect_vec(),
            current_step: deployment.current + 1,
            total_steps: deployment.steps.len(),
        }
    }
}

impl<'a> Plan<'a> {
    /// Converts the plan of a deployment.
    pub fn of(deployment: &'a Deployment) -> Self {
        Self {
            id: &deployment.id,
            version: Time(deployment.version),
            steps: deployment.steps.iter().map(|step| Step::of(step)).collect_vec(),
            original: Empty {},
            target: Empty {},
        }
    }
}

impl<'a> Step<'a> {
    /// Converts the actions of a step.
    pub fn of(actions: &'a [Action]) -> Self {
        Self { actions: actions.iter().map(PlannedAction::of).collect_vec() }
    }
}

impl<'a> PlannedAction<'a> {
    fn of(action: &'a Action) -> Self {
        let name = match action.kind {
            ActionKind::StopApplication => "StopApplication",
            ActionKind::StartApplication => "StartApplication",
            ActionKind::ScaleApplication => "ScaleApplication",
            ActionKind::RestartApplication => "RestartApplication",
        };
        Self { action: name, app: &action.app }
    }
}
