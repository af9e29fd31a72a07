//! Deployments: reading, reverting and stopping them.

use super::context::{HandlerResult, RequestContext};
use super::plan::{group_error, plan_change};
use super::request::ParsedRequest;
use super::response::deployment_started;
use crate::http::decision::Decision;
use crate::http::response::ApiResponse;
use drover_api::v2::Error;
use drover_api::v2::deployment::Progress;
use drover_core::decide::change::{self, Edit};
use drover_core::model::apps::deployment::Deployment;
use drover_core::model::cluster::ownership::Ownership;
use drover_core::model::ids::OwnerName;
use drover_core::requests::group_change;
use drover_core::state::{AppChange, ClusterState, Command};
use hyper::StatusCode;
use itertools::Itertools;
use std::collections::BTreeSet;

pub(super) fn list(context: &RequestContext<'_>) -> HandlerResult {
    let deployments = context.state.deployments.values().map(|deployment| Progress::of(context.state, deployment));
    ApiResponse::json(StatusCode::OK, &deployments.collect_vec()).into()
}

pub(super) fn show(context: &RequestContext<'_>, id: &str) -> HandlerResult {
    ApiResponse::json(StatusCode::OK, &Progress::of(context.state, find(context, id)?)).into()
}

/// Cancels a deployment. With `force` it stops after what it has done so far; otherwise a new deployment reverts its changes.
pub(super) fn cancel(request: &ParsedRequest, context: &RequestContext<'_>, id: &str) -> HandlerResult {
    let deployment = find(context, id)?;
    let stop = Command::CancelDeployment { id: deployment.id.clone(), at: context.now };
    let mut edits = change::edits_to_revert(context.state, deployment);
    let is_stop = request.flag("force", false);
    if is_stop {
        // The definitions keep their changes. Only restarts have to be cancelled, or the instances would still be replaced.
        edits.retain(|_, edit| matches!(edit, Edit::UndoRestart(_)));
        if edits.is_empty() {
            return Ok(Decision::Propose { commands: vec![stop], response: ApiResponse::empty(StatusCode::ACCEPTED) });
        }
    }
    let change = change::Request {
        edits,
        force: true,
        kill_first: BTreeSet::new(),
        deployment: context.new_id.clone(),
        now: context.now,
    };
    if is_stop {
        let mut plan = plan_change(context.state, context.limits, change, &|_| String::new())?;
        (plan.deployment.steps, plan.deployment.order) = (Vec::new().into(), None);
        return Ok(Decision::Propose {
            commands: vec![stop, plan.command()],
            response: ApiResponse::empty(StatusCode::ACCEPTED),
        });
    }
    let planned = group_change::plan_revert(context.state, context.limits.of_apps(), deployment, change);
    let mut plan = planned.map_err(|error| group_error(error, &|_| String::new()))?;
    let mut originals = deployment.originals.values().flatten().filter(|_| plan.apps.changes.is_empty());
    if let Some(name) = originals.find_map(|app| context.state.replaced_secrets(&app.options).next()) {
        return Err(Error::BadRequest(format!(
            "This deployment cannot be reverted: the secret {name} has a new value. Return to the former one with `drover secrets rollback {name}`."
        )));
    }
    return_to_owner(context.state, deployment, &mut plan.apps.changes);
    let mut commands = vec![plan.command()];
    // The new deployment replaces the old one only if both change the same app.
    if context.state.locks_of(plan.apps.deployment.apps()).iter().all(|other| other.id != deployment.id) {
        commands.push(stop);
    }
    Ok(Decision::Propose { commands, response: deployment_started(StatusCode::OK, &plan.apps) })
}

/// Gives restored apps their owner back. The state does not contain the owner of a removed app, but files change only apps of one owner: the
/// other apps of the deployment still have it.
fn return_to_owner(state: &ClusterState, deployment: &Deployment, changes: &mut [AppChange]) {
    let records = deployment.originals.keys().filter_map(|app| state.apps.get(app));
    let owners: BTreeSet<Option<&OwnerName>> =
        records.map(|record| record.ownership.as_ref().map(|ownership| &ownership.owner)).collect();
    let (Some(Some(owner)), 1) = (owners.first(), owners.len()) else { return };
    for change in changes.iter_mut().filter(|change| !state.apps.contains_key(&change.id)) {
        change.ownership = Some(Ownership { owner: (*owner).clone(), declares_scale: false });
    }
}

fn find<'a>(context: &RequestContext<'a>, id: &str) -> Result<&'a Deployment, Error> {
    let unknown = || Error::NotFound(format!("DeploymentPlan {id} does not exist"));
    context.state.deployments.get(id).ok_or_else(unknown)
}
