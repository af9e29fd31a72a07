//! `POST /drover/v1/one-offs/{id}`: queues a one-off task of an app.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{ApiVersion, OneOffQueued, ValidationError};
use drover_api::read_one_off;
use drover_consensus::ProposeError;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

pub(super) async fn handle(api: &Api, caller: &Caller, path: &str, body: &[u8]) -> Result<OneOffQueued, ProblemResponse> {
    let (command, task) = api.read(|state| plan(state, path, body, &clock::new_id(), clock::now()))?;
    api.propose(caller, command).await?;
    Ok(OneOffQueued { api_version: ApiVersion, task: task.to_string() })
}

/// The command of a request, and the id of its task.
pub(super) fn plan(
    state: &ClusterState,
    path: &str,
    body: &[u8],
    unique: &str,
    at: Timestamp,
) -> Result<(Command, TaskId), ProblemResponse> {
    ProposeError::require(state.version, Feature::OneOffs)?;
    let command = read_one_off(&parse(body)?).map_err(|errors| {
        let error = |(path, why): (&str, &str)| ValidationError { path: path.to_owned(), message: why.to_owned() };
        ProblemResponse::invalid(errors.iter().map(error).collect_vec())
    })?;
    let app = AppId::parse(path).ok().filter(|id| state.apps.contains_key(id));
    let app = app.ok_or_else(|| ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list"))?;
    if state.apps[&app].app.template().system().is_some() {
        let rescue =
            format!("if its boot fails, add {}=1 to its env first", drover_core::model::tasks::system::RESCUE_VARIABLE);
        let error = format!("{app} is a system, whose commands need its services");
        return Err(ProblemResponse::bad_request(error).remedy(format!("drover exec {app} -- COMMAND   # {rescue}")));
    }
    let task = TaskId::of_app(&app, unique);
    Ok((Command::QueueOneOff { app, task: task.clone(), command, at }, task))
}

/// The command that cancels the one-off task with this id, if it is queued. Looks at all apps.
pub(super) fn cancel_queued(state: &ClusterState, task: &TaskId, why: &str, at: Timestamp) -> Option<Command> {
    let record = state.apps.values().find(|record| record.one_off(task).is_some_and(|one| one.command().is_some()))?;
    Some(Command::CancelOneOff { app: record.app.id.clone(), task: task.clone(), why: why.to_owned(), at })
}
