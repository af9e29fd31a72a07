//! Authentication and authorisation. [`admit`] checks every request before its body is read. The commands that a write leads to are checked
//! again before they are proposed ([`Api::check_access`]).
//!
//! ```text
//! GET /ping, /version ───────────────────────────────────────────────▶ response
//! sent by a page of another site ─────────────────────────────────────▶ 403
//! token in Authorization, or in a session cookie ([`session`])
//!              ─▶ hash in the state? ─ no ─▶ known to the leader? ─ no ─▶ 401
//! no token ─▶ over the socket: admin;  through an agent: 401;  over TCP: [master.api] anonymous ─▶ 401 if that is none
//! route ─▶ its rule in the table ─▶ core::access::check ──────────────▶ 403
//! ```
//! A master that forwards a request names the caller in [`CALLER_HEADER`], over a connection that only masters can open, and removes the
//! client's own header of that name. The leader looks up the token again, in its newer state.

mod authenticate;
mod redact;
pub(super) mod session;
mod site;

pub(super) use redact::{as_seen_by, without_outputs};

use super::api::Api;
use super::caller::{AuthMethod, CALLER_HEADER, Caller};
use super::mesos_protocol::STREAM_ID;
use super::rejection::Rejection;
use super::request::Origin;
use super::routing::Match;
use crate::clock;
use crate::config::Anonymous;
use authenticate::token_in_headers;
use drover_api::drover::NDJSON;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::time::Timestamp;
use drover_core::requests::access::check;
use drover_core::state::ClusterState;
use drover_transport::client::Body;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::header::{AUTHORIZATION, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderMap, HeaderValue, UPGRADE};
use hyper::{Method, Request, Response};
use site::SiteCheck;
use std::sync::Arc;
use std::time::Duration;

/// How often a stream checks that the token of its caller is still valid.
const STREAM_CHECK: Duration = Duration::from_secs(2);

/// Authenticates the caller of a request and checks that it may use the route. Only an authenticated caller gets 404 or 405.
pub(super) async fn admit<B>(
    api: &Arc<Api>,
    request: &Request<B>,
    origin: &Origin,
    found: Result<Match, Rejection>,
) -> Result<(Caller, Match), Rejection> {
    let caller = match origin {
        Origin::Master => api.read(|state| forwarded_caller(request.headers(), state, clock::now()))?,
        Origin::Client { .. } | Origin::Node | Origin::MesosAgent(_) | Origin::Socket(_) => {
            let anonymous = if origin.is_through_agent() { Anonymous::None } else { api.config.api.anonymous };
            let site = SiteCheck { config: &api.config, uri: request.uri(), headers: request.headers() };
            site.check_browser()?;
            let mut token = token_in_headers(request.headers(), anonymous)?;
            if !request.headers().contains_key(AUTHORIZATION)
                && let Some(session_token) = session::token_of(api.cluster, request, origin)
            {
                // A WebSocket starts with `GET`, and can write.
                site.check_session(if request.headers().contains_key(UPGRADE) { &Method::POST } else { request.method() })?;
                token = Some(session_token);
            }
            match (token, origin) {
                (Some(token), _) => api.authenticate(&drover_pki::sha256_hex(token.as_bytes())).await?,
                (None, Origin::Socket(name)) => Caller::at_socket(name),
                (None, _) => {
                    let caller = Caller::anonymous(anonymous).ok_or(Rejection::Unauthenticated("this needs a token"))?;
                    site.check_host()?;
                    caller
                }
            }
        }
    };
    let found = found?;
    if let Some((verb, object)) = found.route.rule.requires() {
        check(&caller.grant, verb, object).map_err(|missing| {
            Rejection::Forbidden(format!("{} may not do this, being {}: {missing}", caller.name, caller.grant))
        })?;
    }
    Ok((caller, found))
}

/// The caller that the forwarding master has named.
fn forwarded_caller(headers: &HeaderMap, state: &ClusterState, now: Timestamp) -> Result<Caller, Rejection> {
    match headers.get(CALLER_HEADER).map(HeaderValue::to_str) {
        Some(Ok(value)) => {
            Caller::from_header(value, state, now).ok_or(Rejection::Unauthenticated("this token is unknown or has expired"))
        }
        // The forwarding master runs a release without access control.
        // With this feature, every master names the caller.
        None if !state.has(Feature::Principals) => Ok(Caller::at_socket("unknown")),
        None | Some(Err(_)) => Err(Rejection::Unauthenticated("the master that forwarded this does not say whose it is")),
    }
}

/// Closes a streamed response when the token of its caller expires or is revoked.
pub(super) fn close_with_token(api: &Arc<Api>, caller: &Caller, response: Response<Body>) -> Response<Body> {
    let AuthMethod::Token(hash) = &caller.auth_method else { return response };
    let headers = response.headers();
    let is_event_stream = headers.get(CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream" || kind == NDJSON);
    if !is_event_stream && !headers.contains_key(STREAM_ID) && !headers.contains_key(CONTENT_DISPOSITION) {
        return response;
    }
    let (api, hash) = (Arc::clone(api), hash.clone());
    let invalid = Box::pin(async move {
        // The first check comes after a pause: a new token that the leader knows may not have been replicated to this master yet.
        loop {
            tokio::time::sleep(STREAM_CHECK).await;
            if api.find_caller(&hash).is_none() {
                return;
            }
        }
    });
    response.map(|body| {
        let frames = stream::unfold(Some((BodyStream::new(body), invalid)), |rest| async {
            let (mut frames, mut invalid) = rest?;
            tokio::select! {
                frame = frames.next() => Some((frame?, Some((frames, invalid)))),
                // An error tells the client that the stream is incomplete.
                () = &mut invalid => Some((Err("the token has expired or was revoked".into()), None)),
            }
        });
        StreamBody::new(frames).boxed_unsync()
    })
}
