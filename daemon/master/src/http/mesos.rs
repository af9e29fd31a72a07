//! Mesos' HTTP APIs: the [scheduler API](scheduler), with which frameworks register and launch tasks, the [operator API](operator::v1), and
//! older [endpoints for tools](operator), also those of agents ([`files`], [`statistics`]). Errors are one sentence of plain text.

pub(super) mod agent;
mod ended;
mod files;
mod operator;
mod quota;
mod record_stream;
mod scheduler;
mod statistics;

use super::api::Api;
use super::caller::Caller;
use super::dialect::Dialect;
use super::response::{empty, json};
use super::routing::PathParameters;
use bytes::Bytes;
use drover_api::routes::Mesos;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_mesos::operator::MESOS_VERSION;
use drover_mesos::operator::v1::CallType;
use drover_transport::client::Body;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use operator::forms;
use std::sync::Arc;

/// Handles a request that the rule of its route allows.
pub(super) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    route: Mesos,
    [parameter, _]: &PathParameters,
    head: &Parts,
    body: Bytes,
) -> Response<Body> {
    match route {
        Mesos::Scheduler => scheduler::handle(api, caller, &head.headers, &body).await,
        Mesos::Operator => operator::v1::handle(api, caller, &head.headers, &body).await,
        Mesos::Health => empty(StatusCode::OK),
        Mesos::Version => version(),
        Mesos::State
        | Mesos::StateJson
        | Mesos::StateSummary
        | Mesos::Frameworks
        | Mesos::Agents
        | Mesos::Tasks
        | Mesos::Roles
        | Mesos::Weights
        | Mesos::Quota
        | Mesos::Maintenance
        | Mesos::MaintenanceStatus
        | Mesos::Sandboxes
        | Mesos::Flags
        | Mesos::Redirect
        | Mesos::Metrics => operator::handle(api, route, head).await,
        Mesos::PutWeights => quota::put_weights(api, caller, &body).await,
        Mesos::SetQuota => quota::post(api, caller, &body).await,
        Mesos::RemoveQuota => quota::remove(api, caller, parameter).await,
        Mesos::Teardown => forms::change(api, caller, "teardown", &body).await,
        Mesos::Reserve => forms::change(api, caller, "reserve", &body).await,
        Mesos::Unreserve => forms::change(api, caller, "unreserve", &body).await,
        Mesos::CreateVolumes => forms::change(api, caller, "create-volumes", &body).await,
        Mesos::DestroyVolumes => forms::change(api, caller, "destroy-volumes", &body).await,
        Mesos::ScheduleMaintenance => forms::change_maintenance(api, caller, "schedule", &body).await,
        Mesos::Machine if parameter == "down" || parameter == "up" => {
            forms::change_maintenance(api, caller, parameter, &body).await
        }
        Mesos::Machine => Dialect::Mesos.error(StatusCode::NOT_FOUND, &format!("there is no {}", head.uri.path()), ""),
        Mesos::ToggleLogging => forms::unsupported(CallType::SetLoggingLevel),
        Mesos::Statistics => statistics::handle(api, None, head).await,
        Mesos::BrowseFiles | Mesos::ReadFile | Mesos::DownloadFile => files::handle(api, caller, None, route, head).await,
    }
}

/// `GET /version`. Needs no authentication, because clients send none.
pub(super) fn version() -> Response<Body> {
    json(StatusCode::OK, &serde_json::json!({ "version": MESOS_VERSION }))
}

/// For the fuzzer: reads a call, plans what an operator changes, or responds to a tool.
pub(super) fn decide_on(
    state: &ClusterState,
    route: Mesos,
    head: &Parts,
    body: &[u8],
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let mut commands = Vec::new();
    if route == Mesos::Scheduler {
        scheduler::read(state, &head.headers, body);
    } else if route == Mesos::Operator {
        commands = operator::v1::plan_on(state, &head.headers, body, now);
    } else if let Some(response) = operator::respond_on(state, route, head) {
        return (response.status, response.body, commands);
    }
    (StatusCode::OK, Vec::new(), commands)
}
