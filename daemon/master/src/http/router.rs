//! The path of a request from the listener to the handler of its dialect, on this master or on the leader.

use super::access::{self, session};
use super::api::Api;
use super::caller::{AuthMethod, Caller};
use super::dialect::Dialect;
use super::forward::Forwarded;
use super::mesos_protocol::STREAM_ID;
use super::request::{Origin, PREFER, allows_stale, is_read, request_id, without_double_slash};
use super::routing::{self, Lookup, Match};
use super::shared_responses::{RequestKey, can_wait};
use super::token_shares::TokenShare;
use super::{body, chronos, drover, events, exec, mesos, named_metrics, v2};
use crate::clock;
use crate::metrics;
use crate::scrape;
use bytes::Bytes;
use drover_api::drover::SUPPORTS_HEADER;
use drover_api::request_id::REQUEST_ID_HEADER;
use drover_api::routes::{Direct, Drover, Id, Kind, Mesos, Open};
use drover_consensus::computing;
use drover_core::model::ids::TaskId;
use drover_telemetry::{Format, Samples};
use drover_transport::client::{self, Body};
use drover_transport::records::one_per_chunk;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, Version};
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::OwnedSemaphorePermit;
use tracing::{Instrument, Span, debug, error_span, field};

/// Approximate size of the metrics of one job or app.
const NAMED_METRICS_BYTES: usize = 400;

/// Marks a response whose connection has no idle timeout. Frameworks and tools for Mesos' operators send their calls over one connection, and
/// some exit if it was closed meanwhile. A client that may send none gets an error, and its connection has timeouts as any other.
#[derive(Clone, Copy)]
pub(crate) struct KeepConnection;

impl Api {
    /// Handles one request, with its id, its log line and its metrics.
    pub(crate) async fn serve(self: Arc<Self>, mut request: Request<Incoming>, origin: Origin) -> Response<Body> {
        let started = Instant::now();
        if let Some(uri) = without_double_slash(request.uri()) {
            *request.uri_mut() = uri;
        }
        // The address in an offer has this path.
        let path = request.uri().path();
        let of_agent = path.strip_prefix("/slave(1)").filter(|_| matches!(origin, Origin::MesosAgent(_)));
        let lookup = routing::find(request.method(), of_agent.unwrap_or(path));
        let is_call_of_mesos = matches!(lookup.id, Some(Id::Mesos(Mesos::Scheduler | Mesos::Operator)));
        let labels = [lookup.dialect.label(), metrics::method(request.method()), origin.label()];
        let id = request_id(request.headers());
        let id_value = HeaderValue::from_str(id.as_str()).expect("an id is printable ASCII");
        // The leader uses the same id if the request is forwarded.
        request.headers_mut().insert(HeaderName::from_static(REQUEST_ID_HEADER), id_value.clone());
        // At this level it passes every filter that its lines pass, unless the default is `off`.
        let span = error_span!("request", request_id = %id, principal = field::Empty);
        let has_chunks = request.version() < Version::HTTP_2;
        let in_flight = metrics::REQUESTS_IN_FLIGHT.inc_until_dropped([]);
        let mut response = async {
            let request_line =
                tracing::enabled!(tracing::Level::DEBUG).then(|| (request.method().clone(), request.uri().path().to_owned()));
            let response = self.authenticate_and_handle(request, lookup, origin).await;
            let took = started.elapsed();
            metrics::count_request(labels, response.status(), took);
            if let Some((method, path)) = request_line {
                debug!(%method, path, status = response.status().as_u16(), ?took, "{method} {path} is answered");
            }
            response
        }
        .instrument(span)
        .await;
        drop(in_flight);
        if is_call_of_mesos && response.status().is_success() {
            response.extensions_mut().insert(KeepConnection);
            if has_chunks && response.headers().contains_key(STREAM_ID) {
                response = response.map(one_per_chunk);
            }
        }
        response.headers_mut().insert(HeaderName::from_static(REQUEST_ID_HEADER), id_value);
        // During an upgrade, the leader may have an older release than this master.
        if response.extensions().get::<Forwarded>().is_none() {
            response.headers_mut().insert(SUPPORTS_HEADER, drover_core::state::supported_version().into());
        }
        // Keep pages of other sites from reading the response by loading it as a script or an image.
        response.headers_mut().insert("x-content-type-options", HeaderValue::from_static("nosniff"));
        response.headers_mut().insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
        response
    }

    async fn authenticate_and_handle(
        self: Arc<Self>,
        request: Request<Incoming>,
        lookup: Lookup,
        origin: Origin,
    ) -> Response<Body> {
        let Lookup { dialect, id, result } = lookup;
        // The port of an agent serves nothing without a token.
        let is_at_agent = matches!(origin, Origin::MesosAgent(_));
        if !is_at_agent && let Some(Id::Open(route)) = id {
            return match route {
                Open::Ping => v2::ping(request.headers()),
                Open::Version => mesos::version(),
                Open::SignIn | Open::SignOut | Open::NotOnSession => {
                    Box::pin(session::serve(&self, route, request, &origin)).await
                }
            };
        }
        if !is_at_agent && let Some(response) = self.ui.respond(&request) {
            body::discard(request);
            return response;
        }
        let (caller, found) = match access::admit(&self, &request, &origin, result).await {
            Ok(admitted) => admitted,
            Err(rejection) => {
                let mut response = rejection.into_response(dialect);
                if response.status() == StatusCode::UNAUTHORIZED {
                    session::adapt_unauthorized(&self, &request, id, &origin, &mut response);
                }
                body::discard(request);
                return response;
            }
        };
        Span::current().record("principal", caller.name.as_str());
        // The future is large, and each caller would copy it.
        let response = Box::pin(Arc::clone(&self).handle(&caller, found, request, dialect, &origin)).await;
        // A forwarded stream is closed by the master that the client is connected to.
        if origin == Origin::Master { response } else { access::close_with_token(&self, &caller, response) }
    }

    async fn handle(
        self: Arc<Self>,
        caller: &Caller,
        found: Match,
        mut request: Request<Incoming>,
        dialect: Dialect,
        origin: &Origin,
    ) -> Response<Body> {
        let route = found.route;
        // It only reads, so it gets the confirmed state, and is repeated at the next leader.
        if matches!(route.id, Id::Mesos(_)) && route.methods.contains(&Method::GET) && request.method() == Method::POST {
            *request.method_mut() = Method::GET;
        }
        let is_local = route.kind == Kind::Local || allows_stale(&request);
        if is_local && shows_state(route.id, &request) && !self.consensus.catches_up().await {
            body::discard(request);
            return dialect.catching_up();
        }
        if let Id::Direct(route) = route.id
            && !matches!(origin, Origin::MesosAgent(_))
        {
            return match route {
                Direct::Events | Direct::MarathonEvents => events::serve(&self, &request, caller, dialect),
                Direct::Exec => {
                    Box::pin(exec::serve(self, caller, TaskId::new(found.parameters[0].as_str()), request, origin)).await
                }
                Direct::Metrics => self.metrics(&request),
                Direct::OpenApi => {
                    let mut response = Response::new(client::full(Bytes::from_static(drover_api::OPENAPI.as_bytes())));
                    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
                    response
                }
            };
        }
        let Some(permit) = self.request_permit(caller) else {
            let message = format!(
                "this master handles {} requests at a time, three quarters of them for one token",
                self.config.limits.requests
            );
            body::discard(request);
            return dialect.limit_reached("requests", &message);
        };
        if let Origin::MesosAgent(agent) = origin {
            return Box::pin(mesos::agent::handle(&self, caller, agent, route.id, request)).await;
        }
        // Requests that wait use up this limit, here and at the leader.
        if self.requests.available_permits() < self.config.limits.requests / 2 {
            request.headers_mut().remove(PREFER);
        }
        let (mut head, mut body) = request.into_parts();
        if route.kind == Kind::Upload {
            let body = body::upload(&head.headers, body, self.config.limits.body_timeout);
            return match Box::pin(self.forwarder.forward_upload(caller, &head, body, dialect, *origin == Origin::Master)).await
            {
                ControlFlow::Break(response) => response,
                ControlFlow::Continue(_) if self.consensus.read_index().await.is_err() => dialect.no_leader(),
                ControlFlow::Continue(body) => {
                    Box::pin(drover::upload(&self, caller, route.id, &found.parameters, &head, body)).await
                }
            };
        }
        let (body, _permits) = match self.read_body(caller, route.body_limit, &mut head.headers, &mut body).await {
            Ok(read) => read,
            Err(error) => {
                body::discard_rest(&head.headers, body);
                return error.into_response(dialect, self.config.limits);
            }
        };
        let mut _write = None;
        if !is_local {
            if let Some(response) =
                self.forwarder.forward(caller, route, &head, &body, dialect, *origin == Origin::Master).await
            {
                return response;
            }
            _write = (!is_read(&head.method)).then(|| self.consensus.write_in_progress());
            // Handlers of drover's own writes read the state first, too. Those of Marathon and Chronos confirm the leadership only for writes that
            // propose nothing (see `decide_and_propose`).
            if (is_read(&head.method) || dialect == Dialect::Drover) && self.consensus.read_index().await.is_err() {
                return dialect.no_leader();
            }
        }
        // hyper leaves out the body of the response.
        if head.method == Method::HEAD {
            head.method = Method::GET;
        }
        let Some(key) = RequestKey::new(route, &head.uri, caller) else {
            return self.respond(caller, &found, &head, body).await;
        };
        let can_wait = can_wait(&head.headers);
        let (api, caller) = (Arc::clone(&self), caller.clone());
        // Otherwise this large future would be a part of each write's.
        let compute = Box::pin(async move {
            // Held until the response is computed, even if the client disconnects.
            let _permit = permit;
            let (head, body) = api.respond(&caller, &found, &head, body).await.into_parts();
            Response::from_parts(head, body.collect().await.expect("the body is in memory").to_bytes())
        });
        let version = || self.state_version();
        self.shared_responses.get(key, can_wait, version, compute.in_current_span()).await.map(client::full)
    }

    async fn respond(self: &Arc<Self>, caller: &Caller, found: &Match, head: &Parts, body: Bytes) -> Response<Body> {
        let handler = pin!(async {
            match found.route.id {
                Id::Marathon(route) => v2::handle(self, caller, route, &found.parameters, head, body).await,
                Id::Chronos(route) => chronos::handle(self, caller, route, found, head, body).await,
                // These futures are large, and each request would copy them several times.
                Id::Mesos(route) => Box::pin(mesos::handle(self, caller, route, &found.parameters, head, body)).await,
                Id::Drover(route) => Box::pin(drover::handle(self, caller, route, &found.parameters, head, body)).await,
                Id::Open(_) | Id::Direct(_) => unreachable!("these are served before a body is read"),
            }
        });
        // Responses of Mesos' endpoints are the same for all callers, and some are endless.
        if matches!(found.route.id, Id::Mesos(_)) { handler.await } else { access::as_seen_by(caller, handler).await }
    }

    /// A permit for one request; `None` if `[master.limits] requests` is reached, or the share of the caller.
    fn request_permit(&self, caller: &Caller) -> Option<(OwnedSemaphorePermit, TokenShare)> {
        let share = self.request_shares.try_take(caller, 1)?;
        let requests = if caller.auth_method == AuthMethod::Socket { &self.socket_requests } else { &self.requests };
        Some((Arc::clone(requests).try_acquire_owned().ok()?, share))
    }

    /// `GET /metrics`: the metrics of this master, for Prometheus. Marathon's JSON of the same path describes its JVM and is not supported.
    fn metrics(&self, request: &Request<Incoming>) -> Response<Body> {
        let accept = accept_of(request);
        if accepts_only_json(accept) {
            return chronos::metrics(self);
        }
        let format = Format::accepted(accept);
        let ((_, state), is_leader) = (self.consensus.copy(), self.consensus.leadership().borrow().is_me);
        let page = computing(
            (state.jobs.len() + state.apps.len() + state.volumes.len() + state.agents.len()) * NAMED_METRICS_BYTES,
            || {
                let mut samples = Samples::default();
                if is_leader {
                    let max = self.config.limits.named_metrics;
                    named_metrics::observe(
                        &mut samples,
                        &state,
                        &self.agents.usage(),
                        &mut self.task_index.lock(),
                        max,
                        clock::now(),
                    );
                    for (code, count) in crate::views::problems(self, &state, |_| 0).counts() {
                        samples.put(&metrics::PROBLEMS, [code], count as f64);
                    }
                }
                samples.put(&metrics::HISTORY_FAILED, [], f64::from(u8::from(self.history.has_failed())));
                samples.put(&metrics::HISTORY_GAPS, [], self.history.gaps().len() as f64);
                scrape::page(samples, &self.consensus, &self.agents, &self.launch_queue, &self.config, format)
            },
        );
        let mut response = Response::new(client::full(page));
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(format.content_type()));
        response
    }
}

/// Whether a request that this master handles itself needs its state. The others explain a cluster without a leader, and leave out what
/// they do not know.
fn shows_state(route: Id, request: &Request<Incoming>) -> bool {
    match route {
        Id::Direct(Direct::Metrics) => accepts_only_json(accept_of(request)),
        Id::Direct(Direct::OpenApi)
        | Id::Drover(Drover::ShowStatus | Drover::ListMasters | Drover::ShowState)
        | Id::Mesos(Mesos::Flags | Mesos::Health | Mesos::Redirect | Mesos::Version | Mesos::Metrics) => false,
        _ => true,
    }
}

fn accept_of(request: &Request<Incoming>) -> &str {
    request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or("*/*")
}

fn accepts_only_json(accept: &str) -> bool {
    accept.contains("json") && !accept.contains("text/") && !accept.contains("*/*") && !accept.contains("openmetrics")
}
