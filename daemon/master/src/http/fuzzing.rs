//! The entry point for the fuzzer: handles a request that is given as bytes on a given state, without a listener and without consensus.

use super::request::{allows_stale, request_id};
use super::{chronos, drover, mesos, routing, v2};
use crate::config::Limits;
use drover_api::routes::Id;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use hyper::Request;
use hyper::body::Bytes;

/// A request as the HTTP parser returns it.
#[derive(Debug, Clone, Copy)]
pub struct FuzzRequest<'a> {
    /// The method.
    pub method: &'a [u8],
    /// Path and query.
    pub target: &'a [u8],
    /// Names and values.
    pub headers: &'a [(&'a [u8], &'a [u8])],
    /// The whole body.
    pub body: &'a [u8],
}

/// The result of a request.
#[derive(Debug)]
pub struct FuzzResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body; empty if the handler needs more than the state to make one.
    pub body: Vec<u8>,
    /// The commands that a master would apply before it responds.
    pub commands: Vec<Command>,
    /// The id of the request.
    pub id: String,
}

/// Handles a request in the dialect of its route. Returns `None` if it is not a valid HTTP request, or reaches the handler of no dialect.
pub fn respond(request: FuzzRequest<'_>, state: &ClusterState, now: Timestamp) -> Option<FuzzResponse> {
    let mut builder = Request::builder().method(request.method).uri(request.target);
    for (name, value) in request.headers {
        builder = builder.header(*name, *value);
    }
    let request = builder.body(Bytes::copy_from_slice(request.body)).ok()?;
    let found = routing::find(request.method(), request.uri().path()).result.ok()?;
    let id = request_id(request.headers()).to_string();
    // Only so that the fuzzer tries it: the result matters to the router.
    allows_stale(&request);
    let (head, body) = request.into_parts();
    let limits = Limits::default();
    let (status, body, commands) = match found.route.id {
        Id::Marathon(route) => v2::decide_on(state, route, &found.parameters, &head, &body, limits, now),
        Id::Chronos(route) => chronos::decide_on(state, route, &found, &head, &body, limits.jobs, now),
        Id::Mesos(route) => mesos::decide_on(state, route, &head, &body, now),
        Id::Drover(route) => drover::decide_on(state, route, &found.parameters, &head, &body, now),
        Id::Open(_) | Id::Direct(_) => return None,
    };
    Some(FuzzResponse { status: status.as_u16(), body, commands, id })
}
