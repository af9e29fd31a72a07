//! The API of a Mesos agent. The leader serves it for each node that has `[agent] mesos_listen`.
//!
//! ```text
//! client ── :5051 ──▶ agent ── the same bytes, in TLS ──▶ leader: token, route ─▶ state, files, session
//! ```
//! The certificate of the connection names the node. Its paths are those of a master, so they have the same rows and rules.

mod session;

use super::ended::ended;
use super::operator::server_info::server_info;
use super::{files, statistics};
use crate::http::api::Api;
use crate::http::body;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::mesos_protocol::{ENCODINGS, accepted_encoding, content_encoding};
use crate::http::response::{empty, json};
use drover_api::exec::Frame;
use drover_api::routes::{BodyLimit, Id, Mesos, Open};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::AgentId;
use drover_mesos::Encoding;
use drover_mesos::operator::v1::node_call::{self, NodeCall};
use drover_mesos::operator::v1::{self, Encode};
use drover_mesos::operator::{Cluster, MESOS_VERSION, node};
use drover_transport::client::{Body, full};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, EXPECT, HeaderMap, HeaderValue};
use hyper::{Request, Response, StatusCode};
use session::{Rejected, bad_request, invalid_call};
use std::sync::Arc;

/// The media type of a stream. Then two further headers have that of its records.
const RECORDIO: &str = "application/recordio";
const MESSAGE_CONTENT_TYPE: &str = "message-content-type";
const MESSAGE_ACCEPT: &str = "message-accept";

/// Handles a request that the rule of its route allows.
pub(in crate::http) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    agent: &AgentId,
    route: Id,
    request: Request<Incoming>,
) -> Response<Body> {
    let (mut head, mut body) = request.into_parts();
    let is_leader = api.consensus.read_index().await.is_ok();
    let result = match route {
        _ if !is_leader => Ok(Dialect::Mesos.no_leader()),
        Id::Open(Open::Version) => Ok(json(StatusCode::OK, &serde_json::json!({ "version": MESOS_VERSION }))),
        Id::Mesos(Mesos::Health) => Ok(empty(StatusCode::OK)),
        Id::Mesos(Mesos::State | Mesos::StateJson) => {
            view(api, agent, |cluster, agent| json(StatusCode::OK, &node::state(cluster, agent))).await
        }
        Id::Mesos(Mesos::Sandboxes) => {
            view(api, agent, |cluster, agent| json(StatusCode::OK, &node::sandboxes(cluster, [agent]))).await
        }
        Id::Mesos(Mesos::Statistics) => Ok(statistics::handle(api, Some(agent), &head).await),
        Id::Mesos(route @ (Mesos::BrowseFiles | Mesos::ReadFile | Mesos::DownloadFile)) => {
            Ok(files::handle(api, caller, Some(agent), route, &head).await)
        }
        Id::Mesos(Mesos::Operator) => call(api, caller, agent, &mut head.headers, &mut body).await,
        _ => Err((StatusCode::NOT_FOUND, format!("an agent has no {}: send the request to a master", head.uri.path()))),
    };
    body::discard_rest(&head.headers, body);
    result.unwrap_or_else(|(status, message)| Dialect::Mesos.error(status, &message, ""))
}

async fn call(
    api: &Arc<Api>,
    caller: &Caller,
    agent: &AgentId,
    headers: &mut HeaderMap,
    body: &mut Incoming,
) -> Result<Response<Body>, Rejected> {
    if headers.get(CONTENT_TYPE).is_some_and(|kind| kind == RECORDIO) {
        let unsupported = || (StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("the Message-Content-Type must be {ENCODINGS}"));
        let encoding = encoding_in(headers, MESSAGE_CONTENT_TYPE).ok_or_else(unsupported)?;
        // The first read sends `100 Continue`, so the rest of the body will arrive and must be discarded.
        headers.remove(EXPECT);
        return session::attach(api, caller, body, encoding).await.map(|()| empty(StatusCode::OK));
    }
    let call = match api.read_body(caller, BodyLimit::Body, headers, body).await {
        Ok((bytes, _permits)) => node_call::read(content_encoding(headers)?, &bytes).map_err(invalid_call)?,
        Err(error) => return Ok(error.into_response(Dialect::Mesos, api.config.limits)),
    };
    let wants_records = headers.get(ACCEPT).is_some_and(|kind| kind == RECORDIO);
    let encoding = match wants_records {
        true => encoding_in(headers, MESSAGE_ACCEPT).unwrap_or(Encoding::Json),
        false => accepted_encoding(headers)
            .ok_or_else(|| (StatusCode::NOT_ACCEPTABLE, format!("the client must accept {ENCODINGS}")))?,
    };
    let bytes = match call {
        NodeCall::Health => v1::health().to_bytes(encoding),
        NodeCall::Version => v1::version().to_bytes(encoding),
        NodeCall::Read(read) => {
            view(api, agent, move |cluster, agent| v1::node::respond(read, cluster, agent, encoding)).await?
        }
        NodeCall::Files(call) => return Ok(files::handle_call(api, caller, Some(agent), call, encoding).await),
        NodeCall::Launch { session, container, open } => {
            let records = session::launch(api, caller, agent, &container, session, open, encoding).await?;
            let mut response = with_type(records, if wants_records { RECORDIO } else { encoding.media_type() });
            response.headers_mut().insert(MESSAGE_CONTENT_TYPE, HeaderValue::from_static(encoding.media_type()));
            return Ok(response);
        }
        NodeCall::Wait { session, is_nested } => {
            let code = session::find(api, caller, &session)?.result().await.map_err(|why| (StatusCode::CONFLICT, why))?;
            node_call::exited(code, is_nested).to_bytes(encoding)
        }
        NodeCall::Kill { session, signal } => {
            session::send(&*session::find(api, caller, &session)?, &Frame::Signal(signal)).await;
            return Ok(empty(StatusCode::OK));
        }
        NodeCall::Attach(_) | NodeCall::Input(_) => {
            return Err(bad_request("this call needs the Content-Type application/recordio"));
        }
    };
    Ok(with_type(full(bytes), encoding.media_type()))
}

/// Computes a response about the tasks of an agent, without delaying other requests.
async fn view<T: Send + 'static>(
    api: &Arc<Api>,
    agent: &AgentId,
    view: impl FnOnce(Cluster<'_>, &Agent) -> T + Send + 'static,
) -> Result<T, Rejected> {
    let (server, api, agent) = (server_info(api).await, Arc::clone(api), agent.clone());
    let compute = move || {
        api.read(|state| {
            let entries = api.consensus.events().kept();
            Some(view(
                Cluster { state, offers: &[], ended: &ended(&entries, state), server: &server },
                state.agents.get(&agent)?,
            ))
        })
    };
    let found = tokio::task::spawn_blocking(compute).await.expect("views do not panic");
    found.ok_or_else(|| (StatusCode::SERVICE_UNAVAILABLE, "the masters have not admitted this agent yet".to_owned()))
}

fn encoding_in(headers: &HeaderMap, name: &str) -> Option<Encoding> {
    Encoding::from_media_type(headers.get(name)?.to_str().ok()?)
}

fn with_type(body: Body, media_type: &'static str) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}
