//! `POST /drover/v1/rollouts/{id}`: promotes the canaries of an app, or pauses or resumes its rollout.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{ApiVersion, RolloutAction, RolloutChanged, RolloutRequest};
use drover_consensus::ProposeError;
use drover_core::decide::rollout_steps;
use drover_core::model::apps::rollout::{RolloutPhase, RolloutStep};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::AppId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};

pub(super) async fn handle(api: &Api, caller: &Caller, path: &str, body: &[u8]) -> Result<RolloutChanged, ProblemResponse> {
    let (command, response) = api.read(|state| plan(state, path, body, clock::now()))?;
    if let Some(command) = command {
        api.propose(caller, command).await?;
    }
    Ok(response)
}

/// The command of a request, unless the rollout is as requested already, and the response once that is applied.
pub(super) fn plan(
    state: &ClusterState,
    path: &str,
    body: &[u8],
    now: Timestamp,
) -> Result<(Option<Command>, RolloutChanged), ProblemResponse> {
    ProposeError::require(state.version, Feature::Rollouts)?;
    let RolloutRequest { action } = parse(body)?;
    let record = AppId::parse(path).ok().and_then(|id| state.apps.get(&id));
    let record = record.ok_or_else(|| ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list"))?;
    let id = &record.app.id;
    let conflict =
        |error: &str, verb: &str| ProblemResponse::conflict(format!("{id} {error}")).remedy(format!("drover {verb} {id}"));
    let rollout = record.rollout.as_deref().ok_or_else(|| conflict("has no rollout in progress", "apps show"))?;
    let is_paused = rollout.paused.is_some();
    let step = match (action, rollout.phase) {
        (_, RolloutPhase::Failed) => {
            return Err(conflict("has a rollout that has failed; apply it again, or roll it back", "why"));
        }
        (RolloutAction::Pause, _) => (!is_paused).then_some(RolloutStep::Pause),
        (RolloutAction::Resume, _) => is_paused.then_some(RolloutStep::Resume),
        (RolloutAction::Promote, RolloutPhase::Replacing) => return Err(conflict("has no canaries to promote", "apps show")),
        (RolloutAction::Promote, _) if is_paused => return Err(conflict("has a rollout that is paused", "apps resume")),
        (RolloutAction::Promote, RolloutPhase::Canary) => return Err(conflict("has canaries that are not up", "why")),
        (RolloutAction::Promote, RolloutPhase::CanaryUp) => Some(RolloutStep::Promote),
    };
    let deployment = state.deployments_of(id).next().map(|deployment| deployment.id.to_string());
    let response = RolloutChanged { api_version: ApiVersion, version: record.app.version.into(), deployment };
    Ok((step.map(|step| rollout_steps::command(record, step, now)), response))
}
