//! Mesos' operator API (version 1): tools read the cluster, change it and subscribe to its events. In JSON or protobuf.
//!
//! ```text
//! call ─▶ read ─┬─ GET_… ─────▶ response; clients that wait for the same one share it
//!               ├─ SUBSCRIBE ─▶ stream ◀── events of the log
//!               ├─ …_FILE(S) ─▶ files, with access rules of their own
//!               └─ others ────▶ changes ─▶ commands
//! ```
//! The type of a call is in its body, so the [rule](drover_api::routes::Rule) of the route only requires that the caller may
//! read. Whoever changes something needs the role `admin`, as in drover's own API.

mod stream;

#[cfg(test)]
mod tests;

use super::changes;
use super::metrics::snapshot;
use super::server_info::server_info;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::mesos::ended::ended;
use crate::http::mesos::files;
use crate::http::mesos_protocol::{ENCODINGS, accepted_encoding, content_encoding};
use crate::http::shared_responses::{RequestKey, can_wait};
use bytes::Bytes;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_mesos::Encoding;
use drover_mesos::operator::Cluster;
use drover_mesos::operator::v1::{self, Call, CallError, Encode, Read, read_call};
use drover_transport::client::{self, Body};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::{Response, StatusCode};
use std::sync::Arc;
use tracing::level_filters::LevelFilter;

/// Handles a call.
pub(in crate::http::mesos) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    headers: &HeaderMap,
    body: &[u8],
) -> Response<Body> {
    let (call, encoding) = match read(headers, body) {
        Ok(read) => read,
        Err((status, message)) => return Dialect::Mesos.error(status, &message, ""),
    };
    // The router does this only for requests that read.
    if api.consensus.read_index().await.is_err() {
        return Dialect::Mesos.no_leader();
    }
    match call {
        Call::Read(read) => respond(api, headers, read, encoding).await,
        Call::Subscribe => stream::open(api, caller, encoding).await,
        Call::Files(call) => files::handle_call(api, caller, None, call, encoding).await,
        Call::Change(change) => changes::make(api, caller, &change).await,
    }
}

/// Reads a call, with the checks and the status codes of Mesos. Returns also the encoding of the response.
fn read(headers: &HeaderMap, body: &[u8]) -> Result<(Call, Encoding), (StatusCode, String)> {
    let call = read_call(content_encoding(headers)?, body).map_err(|error| match error {
        CallError::Invalid(why) => (StatusCode::BAD_REQUEST, why),
        CallError::Unsupported(why) => (StatusCode::NOT_IMPLEMENTED, why),
    })?;
    let not_acceptable = || (StatusCode::NOT_ACCEPTABLE, format!("the client must accept {ENCODINGS}"));
    Ok((call, accepted_encoding(headers).ok_or_else(not_acceptable)?))
}

/// For the fuzzer: reads a call, and plans its change on a given state.
pub(in crate::http::mesos) fn plan_on(state: &ClusterState, headers: &HeaderMap, body: &[u8], now: Timestamp) -> Vec<Command> {
    match read(headers, body) {
        Ok((Call::Change(change), _)) => changes::plan(state, &change, now).unwrap_or_default(),
        _ => Vec::new(),
    }
}

/// The response to a call that reads something. Clients that wait for the same one share it.
async fn respond(api: &Arc<Api>, headers: &HeaderMap, read: Read, encoding: Encoding) -> Response<Body> {
    let compute = {
        let (server, api) = (server_info(api).await, Arc::clone(api));
        async move {
            // With many tasks this takes long, so other requests must not wait for it.
            let compute = move || {
                let (offers, (_, state)) = (api.frameworks.offers(), api.consensus.copy());
                let entries =
                    if matches!(read, Read::State | Read::Tasks) { api.consensus.events().kept() } else { Vec::new() };
                let ended = ended(&entries, &state);
                encode(read, Cluster { state: &state, offers: &offers, ended: &ended, server: &server }, encoding)
            };
            let body = tokio::task::spawn_blocking(compute).await.expect("views do not panic");
            let mut response = Response::new(Bytes::from(body));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(encoding.media_type()));
            response
        }
    };
    let key = RequestKey::of_call(format!("{read:?} {encoding:?}"));
    api.shared_responses.get(key, can_wait(headers), || api.state_version(), compute).await.map(client::full)
}

fn encode(read: Read, cluster: Cluster<'_>, encoding: Encoding) -> Vec<u8> {
    match read {
        Read::Health => v1::health().to_bytes(encoding),
        Read::Flags => v1::flags(cluster.server).to_bytes(encoding),
        Read::Version => v1::version().to_bytes(encoding),
        Read::Metrics => v1::metrics(snapshot(cluster, clock::now())).to_bytes(encoding),
        Read::LoggingLevel => v1::logging_level(logging_level()).to_bytes(encoding),
        Read::Master => v1::master(cluster.server).to_bytes(encoding),
        Read::State => v1::state(cluster).to_bytes(encoding),
        Read::Agents => v1::agents(cluster).to_bytes(encoding),
        Read::Frameworks => v1::frameworks(cluster).to_bytes(encoding),
        Read::Tasks => v1::tasks(cluster).to_bytes(encoding),
        Read::Executors => v1::executors(cluster).to_bytes(encoding),
        Read::Operations => v1::operations().to_bytes(encoding),
        Read::Roles => v1::roles(cluster).to_bytes(encoding),
        Read::Weights => v1::weights(cluster.state).to_bytes(encoding),
        Read::Quota => v1::quota(cluster.state).to_bytes(encoding),
        Read::MaintenanceStatus => v1::maintenance_status(cluster.state).to_bytes(encoding),
        Read::MaintenanceSchedule => v1::maintenance_schedule(cluster.state).to_bytes(encoding),
    }
}

/// drover's log level as that of glog, which Mesos uses: 0 is normal, and higher ones log more.
fn logging_level() -> u32 {
    let level = LevelFilter::current();
    u32::from(level >= LevelFilter::DEBUG) + u32::from(level >= LevelFilter::TRACE)
}
