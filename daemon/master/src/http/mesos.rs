//! Mesos' HTTP APIs: the [scheduler API](scheduler), with which frameworks register and launch tasks, the [operator API](operator::v1), and
//! older [endpoints for tools](operator), also those of agents ([`files`], [`statistics`]). Errors are one sentence of plain text.

mod files;
mod operator;
mod protocol;
mod quota;
mod record_stream;
mod scheduler;
mod statistics;

pub(super) use operator::v1::Subscribers;
pub(crate) use protocol::is_mesos_api;
pub(super) use protocol::{STREAM_ID, is_scheduler_api, opens_stream, version};

use super::access::Caller;
use super::api::Api;
use super::dialect::Dialect;
use bytes::Bytes;
use drover_core::state::{ClusterState, Command};
use drover_core::time::Timestamp;
use drover_pki::client::Body;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use protocol::is_operator_api;
use std::sync::Arc;

/// Handles a request that [`rules`](super::access::rules) allow.
pub(super) async fn handle(api: &Arc<Api>, caller: &Caller, head: &Parts, body: Bytes) -> Response<Body> {
    let path = head.uri.path();
    if is_scheduler_api(path) {
        return scheduler::handle(api, caller, &head.headers, &body).await;
    }
    if is_operator_api(path) {
        return operator::v1::handle(api, caller, &head.headers, &body).await;
    }
    if let Some(response) = quota::handle(api, caller, head, &body).await {
        return response;
    }
    if let Some(response) = operator::forms::handle(api, caller, head, &body).await {
        return response;
    }
    if let Some(response) = files::handle(api, caller, head).await {
        return response;
    }
    if let Some(response) = statistics::handle(api, head).await {
        return response;
    }
    let response = operator::handle(api, head).await;
    response.unwrap_or_else(|| Dialect::Mesos.error(StatusCode::NOT_FOUND, &format!("there is no {path}"), ""))
}

/// For the fuzzer: reads a call, plans what an operator changes, or responds to a tool.
pub(super) fn decide_on(
    state: &ClusterState,
    head: &Parts,
    body: &[u8],
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let mut commands = Vec::new();
    if is_scheduler_api(head.uri.path()) {
        scheduler::read(state, &head.headers, body);
    } else if is_operator_api(head.uri.path()) {
        commands = operator::v1::plan_on(state, &head.headers, body, now);
    } else if let Some(response) = operator::respond_on(state, head) {
        return (response.status, response.body, commands);
    }
    (StatusCode::OK, Vec::new(), commands)
}
