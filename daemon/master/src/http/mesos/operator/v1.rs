//! Mesos' operator API (version 1): tools read the cluster, change it and subscribe to its events. Only the JSON encoding.
//!
//! ```text
//! call ─▶ read ─┬─ GET_… ─────▶ response; clients that wait for the same one share it
//!               ├─ SUBSCRIBE ─▶ stream ◀── events of the log
//!               ├─ …_FILE(S) ─▶ files, with access rules of their own
//!               └─ others ────▶ changes ─▶ commands
//! ```
//! The type of a call is in its body, so the [rule](crate::http::access::rules) of the route only requires that the caller may
//! read. Whoever changes something needs the role `admin`, as in drover's own API.

mod stream;
mod subscribers;

#[cfg(test)]
mod tests;

pub(in crate::http) use subscribers::Subscribers;

use super::changes;
use super::metrics::snapshot;
use super::server_info::server_info;
use crate::clock;
use crate::http::access::Caller;
use crate::http::api::Api;
use crate::http::dialect::Dialect;
use crate::http::mesos::files;
use crate::http::mesos::protocol::accepts;
use crate::http::shared_responses::{RequestKey, can_wait};
use bytes::Bytes;
use drover_api::mesos::Encoding;
use drover_api::mesos::operator::Cluster;
use drover_api::mesos::operator::v1::{self, Call, CallError, Read, read_call};
use drover_core::state::{ClusterState, Command};
use drover_core::time::Timestamp;
use drover_pki::client::{self, Body};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;
use std::sync::Arc;
use tracing::level_filters::LevelFilter;

/// Handles a call.
pub(in crate::http::mesos) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    headers: &HeaderMap,
    body: &[u8],
) -> Response<Body> {
    let call = match read(headers, body) {
        Ok(call) => call,
        Err((status, message)) => return Dialect::Mesos.error(status, &message, ""),
    };
    // The router does this only for requests that read.
    if api.consensus.read_index().await.is_err() {
        return Dialect::Mesos.no_leader();
    }
    match call {
        Call::Read(read) => respond(api, headers, read).await,
        Call::Subscribe => stream::open(api, caller).await,
        Call::Files(call) => files::handle_call(api, caller, call).await,
        Call::Change(change) => changes::make(api, caller, &change).await,
    }
}

/// Reads a call, with the checks and the status codes of Mesos.
fn read(headers: &HeaderMap, body: &[u8]) -> Result<Call, (StatusCode, String)> {
    let content_type = headers.get(CONTENT_TYPE).map(|kind| kind.to_str().ok().and_then(Encoding::from_media_type));
    let (status, message) = match content_type {
        Some(Some(Encoding::Json)) => match read_call(body) {
            Ok(call) if accepts(headers, Encoding::Json) => return Ok(call),
            Ok(_) => (StatusCode::NOT_ACCEPTABLE, "the client must accept application/json".to_owned()),
            Err(CallError::Invalid(why)) => (StatusCode::BAD_REQUEST, why),
            Err(CallError::Unsupported(why)) => (StatusCode::NOT_IMPLEMENTED, why),
        },
        Some(Some(Encoding::Protobuf)) => {
            let message = "the operator API has no protobuf encoding here: send JSON, with the Content-Type application/json";
            (StatusCode::UNSUPPORTED_MEDIA_TYPE, message.to_owned())
        }
        Some(None) => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "the Content-Type must be application/json".to_owned()),
        None => (StatusCode::BAD_REQUEST, "the header Content-Type is missing".to_owned()),
    };
    Err((status, message))
}

/// For the fuzzer: reads a call, and plans its change on a given state.
pub(in crate::http::mesos) fn plan_on(state: &ClusterState, headers: &HeaderMap, body: &[u8], now: Timestamp) -> Vec<Command> {
    match read(headers, body) {
        Ok(Call::Change(change)) => changes::plan(state, &change, now).unwrap_or_default(),
        _ => Vec::new(),
    }
}

/// The response to a call that reads something. Clients that wait for the same one share it.
async fn respond(api: &Arc<Api>, headers: &HeaderMap, read: Read) -> Response<Body> {
    let compute = {
        let (server, api) = (server_info(api).await, Arc::clone(api));
        async move {
            // With many tasks this takes long, so other requests must not wait for it.
            let compute = move || {
                let (offers, (_, state)) = (api.frameworks.offers(), api.consensus.copy());
                to_json(read, Cluster { state: &state, offers: &offers, server: &server })
            };
            let body = tokio::task::spawn_blocking(compute).await.expect("views do not panic");
            let mut response = Response::new(Bytes::from(body));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(Encoding::Json.media_type()));
            response
        }
    };
    let key = RequestKey::of_call(read.as_str());
    api.shared_responses.get(key, can_wait(headers), || api.state_version(), compute).await.map(client::full)
}

fn to_json(read: Read, cluster: Cluster<'_>) -> Vec<u8> {
    fn encode(response: impl Serialize) -> Vec<u8> {
        serde_json::to_vec(&response).expect("plain data encodes")
    }
    match read {
        Read::Health => encode(v1::health()),
        Read::Flags => encode(v1::flags(cluster.server)),
        Read::Version => encode(v1::version()),
        Read::Metrics => encode(v1::metrics(snapshot(cluster, clock::now()))),
        Read::LoggingLevel => encode(v1::logging_level(logging_level())),
        Read::Master => encode(v1::master(cluster.server)),
        Read::State => encode(v1::state(cluster)),
        Read::Agents => encode(v1::agents(cluster)),
        Read::Frameworks => encode(v1::frameworks(cluster)),
        Read::Tasks => encode(v1::tasks(cluster)),
        Read::Executors => encode(v1::executors(cluster)),
        Read::Operations => encode(v1::operations()),
        Read::Roles => encode(v1::roles(cluster)),
        Read::Weights => encode(v1::weights(cluster.state)),
        Read::Quota => encode(v1::quota(cluster.state)),
        Read::MaintenanceStatus | Read::MaintenanceSchedule => encode(v1::maintenance(read)),
    }
}

/// drover's log level as that of glog, which Mesos uses: 0 is normal, and higher ones log more.
fn logging_level() -> u32 {
    let level = LevelFilter::current();
    u32::from(level >= LevelFilter::DEBUG) + u32::from(level >= LevelFilter::TRACE)
}
