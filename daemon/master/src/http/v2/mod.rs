//! Marathon's API, `/v2`. [`route::decide`] makes the decision about a request (see [`super::decision`]).

mod apps;
mod context;
mod deployments;
mod groups;
mod plan;
mod pods;
mod request;
mod response;
mod route;
mod tasks;
mod updates;

#[cfg(test)]
mod tests;

pub(super) use plan::change_error;
pub(super) use updates::CurrentApps;

use super::api::Api;
use super::caller::Caller;
use super::decision::{Decision, DecisionError};
use super::dialect::Dialect;
use super::problem::{of_proposal, propose_error_status};
use super::response::{ApiResponse, json, text};
use super::routing::PathParameters;
use crate::clock;
use crate::config::Limits;
use bytes::Bytes;
use context::{HandlerResult, RequestContext, ServerInfo};
use drover_api::routes::Marathon;
use drover_api::v2::Error;
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::DeploymentId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_transport::client::Body;
use hyper::header::{ACCEPT, HeaderMap};
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use request::ParsedRequest;
use response::{error_response, message, with_marathon_headers};
use std::sync::Arc;
use updates::Updates;

/// Handles one request.
pub(super) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    route: Marathon,
    path: &PathParameters,
    head: &Parts,
    body: Bytes,
) -> Response<Body> {
    let request = ParsedRequest::new(route, path, head, &body);
    let server = ServerInfo::new(api);
    let result =
        api.decide_and_propose(caller, &head.method, |state| decide(api, &caller.grant, &request, &server, state)).await;
    let response = match result {
        Ok((response, _)) if matches!(route, Marathon::DeleteLeader) => abdicate(api, caller, response),
        Ok((response, warning)) => response.with_warnings(warning),
        Err(DecisionError::Request(error)) => error_response(&error),
        Err(DecisionError::NoLeader) => return Dialect::Marathon.no_leader(),
        Err(DecisionError::Propose(error)) => {
            let response = message(propose_error_status(&error), &error.to_string());
            return of_proposal(&error, with_marathon_headers(response, &server).into());
        }
        Err(DecisionError::Contended) => error_response(&Error::Contended),
    };
    with_marathon_headers(response, &server).into()
}

fn abdicate(api: &Api, caller: &Caller, response: ApiResponse) -> ApiResponse {
    if !api.consensus.abdicate() {
        return response.with_warnings([
            "no other master can take over, so this one stays the leader: that needs a reachable voter with this release",
        ]);
    }
    tracing::info!(caller = %caller.name, "this master steps down as the leader on request");
    response
}

fn decide(api: &Api, grant: &Grant, request: &ParsedRequest, server: &ServerInfo, state: &ClusterState) -> HandlerResult {
    let launch_queue = &api.launch_queue.borrow().clone();
    let updates = &Updates::read(request, Updates::current_apps(request, state));
    let (now, new_id, limits) = (clock::now(), DeploymentId::new(clock::new_id()), api.config.limits);
    route::decide(request, &RequestContext { state, grant, updates, launch_queue, server, now, new_id, limits })
}

/// `GET /ping`: `pong`, as JSON if the client accepts nothing else.
pub(super) fn ping(headers: &HeaderMap) -> Response<Body> {
    let accept = headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let wants_json = accept.contains("json") && !accept.contains("text/") && !accept.contains("*/*");
    if wants_json { json(StatusCode::OK, &"pong") } else { text(StatusCode::OK, "pong") }
}

/// The response to a request on a given state, and the commands to apply before it is sent.
pub(super) fn decide_on(
    state: &ClusterState,
    route: Marathon,
    path: &PathParameters,
    head: &Parts,
    body: &[u8],
    limits: Limits,
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let server = ServerInfo { host: "localhost".into(), port: 7070, is_leader: true, leader: Some("localhost:7070".into()) };
    let new_id = DeploymentId::new(format!("d{}", now.0));
    let request = ParsedRequest::new(route, path, head, body);
    let updates = Updates::read(&request, Updates::current_apps(&request, state));
    let launch_queue = LaunchQueue::default();
    let context = RequestContext {
        state,
        grant: &Grant::Admin,
        updates: &updates,
        launch_queue: &launch_queue,
        server: &server,
        now,
        new_id,
        limits,
    };
    let (ApiResponse { status, body, .. }, commands) = match route::decide(&request, &context) {
        Err(error) => (error_response(&error), Vec::new()),
        Ok(Decision::Respond(response)) => (response, Vec::new()),
        Ok(Decision::Propose { commands, response }) => (response, commands),
    };
    (status, body, commands)
}
