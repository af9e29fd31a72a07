//! Where apps can be reached: for users, for Prometheus, and for load balancers other than drover's edges.

use super::drains::find;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::problem::ProblemResponse;
use crate::http::response::json;
use crate::services::{ServiceWatcher, Update};
use drover_api::drover::{
    ApiVersion, Edge, EdgeList, NDJSON, ServiceLine, ServiceList, ServiceMark, TargetFilter, TargetGroup, targets,
};
use drover_core::decide::entrances::Entrances;
use drover_core::decide::services::{APPS_WITH_ERRORS_MAX, EdgeReport, RoutingError, Tracker};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::state::{ClusterState, Command};
use drover_transport::batch::{batched, write_line};
use drover_transport::client::Body;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum number of updates that a client has not read yet.
const UNREAD_UPDATES_MAX: usize = 4;

/// An idle stream gets an empty update at this interval, so that the client does not take the connection for dead.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// `GET /services`: all services. With `follow=1`, a stream that continues with their changes.
pub(super) fn services(api: &Arc<Api>, parameters: &[(String, String)]) -> Result<Response<Body>, ProblemResponse> {
    if !parameters.iter().any(|(key, value)| key == "follow" && value != "0") {
        let list = api.read(|state| ServiceList::from(Tracker::for_clients(state, clock::now()).services()));
        return Ok(json(StatusCode::OK, &list));
    }
    let Ok(permit) = Arc::clone(&api.event_streams).try_acquire_owned() else {
        let message = format!("this master serves {} event streams already", api.config.limits.event_subscribers);
        return Ok(Dialect::Drover.limit_reached("event_subscribers", &message));
    };
    let (client, updates) = mpsc::channel(UNREAD_UPDATES_MAX);
    let (watcher, stall_timeout) = (api.agents.follow_services(&api.consensus).for_client(), api.config.limits.stall_timeout);
    tokio::spawn(async move {
        tokio::select! {
            () = send_updates(watcher, &client, stall_timeout) => {}
            () = client.closed() => {}
        }
        drop(permit);
    });
    let mut response = Response::new(batched(updates, write_update));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(NDJSON));
    Ok(response)
}

/// Sends updates until the client has read nothing for `stall_timeout`.
async fn send_updates(mut watcher: ServiceWatcher, client: &mpsc::Sender<Update>, stall_timeout: Duration) {
    let mut heartbeat_at = tokio::time::Instant::now();
    loop {
        let update = match tokio::time::timeout_at(heartbeat_at, watcher.next()).await {
            Ok(mut update) => {
                // Nodes and the cluster network have routes of their own.
                update.changes.retain(|change| change.app().is_some());
                if update.changes.is_empty() && !update.is_full {
                    continue;
                }
                update
            }
            Err(_) => Update { is_full: false, changes: Vec::new(), index: 0 },
        };
        if client.send_timeout(update, stall_timeout).await.is_err() {
            return;
        }
        heartbeat_at = tokio::time::Instant::now() + HEARTBEAT;
    }
}

fn write_update(update: Update, to: &mut Vec<u8>) {
    if update.is_full {
        write_line(&ServiceLine::Mark(ServiceMark::Begin), to);
    }
    update.changes.into_iter().for_each(|change| write_line(&ServiceLine::Change(change), to));
    write_line(&ServiceLine::Mark(ServiceMark::Complete), to);
}

/// `GET /edges`: what the edges report about their configuration. Edges are the nodes whose HAProxy forwards requests to apps.
pub(super) fn edges(api: &Api) -> EdgeList {
    let connected = api.agents.edges();
    let edges = api.read(|state| {
        let edge = |(id, report, is_current): (&AgentId, &EdgeReport, bool)| {
            let agent = state.agents.get(id).filter(|agent| state.admits_as_edge(agent))?;
            let info = &agent.info;
            Some(Edge {
                id: id.clone(),
                host: info.host.clone(),
                address: info.address,
                is_current: is_current && report.error.is_none(),
                is_down: report.is_down,
                error: report.error.clone(),
                faults: errors_of(state, agent, report),
            })
        };
        connected.reports().filter_map(edge).collect_vec()
    });
    let waiting = api.read(|state| state.waiting_edges().map(|it| (it.info.id.to_string(), it.info.host.clone())).collect());
    EdgeList { api_version: ApiVersion, edges, waiting }
}

/// The errors that an edge reports, and the routes that are closed for it.
fn errors_of(state: &ClusterState, edge: &Agent, report: &EdgeReport) -> BTreeMap<AppId, Vec<RoutingError>> {
    let (entrance, now) = (Entrances::new(state, std::iter::once(edge), |_| Some(report)), clock::now());
    let mut errors = report.routing_errors.clone();
    let closed = state
        .apps
        .iter()
        .flat_map(|(id, record)| entrance.closed_routes(state, &record.app).into_iter().map(move |it| (id, it)));
    for (id, route) in closed.filter(|(_, route)| route.is_problem(now)).take(APPS_WITH_ERRORS_MAX) {
        errors.entry(id.clone()).or_default().push(route.error());
    }
    errors
}

/// `POST /edges/{id}/admit` and `/withdraw`.
pub(super) async fn admit_edge(api: &Api, caller: &Caller, id: &str, is_admitted: bool) -> Result<EdgeList, ProblemResponse> {
    let agent = api.read(|state| find(state, id).map(|agent| agent.info.id.clone()))?;
    api.propose(caller, Command::AdmitEdge { agent, is_admitted, at: clock::now() }).await?;
    Ok(edges(api))
}

/// `GET /discovery/prometheus`: targets for Prometheus' `http_sd_configs`.
pub(super) fn prometheus(api: &Api, parameters: &[(String, String)]) -> Result<Vec<TargetGroup>, ProblemResponse> {
    let mut filter = TargetFilter::default();
    for (key, value) in parameters {
        match (key.as_str(), value.as_str()) {
            ("label", label) => filter.labels.push(match label.split_once('=') {
                Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                None => (label.to_owned(), None),
            }),
            ("port", name) => filter.ports.push(name.to_owned()),
            ("health", "ready") => filter.is_ready = true,
            ("health", "any") => filter.is_ready = false,
            ("health", _) => return Err(ProblemResponse::bad_request("health must be ready or any")),
            // This API ignores unknown parameters.
            _ => {}
        }
    }
    Ok(api.read(|state| targets(Tracker::new(state, clock::now()).services(), &filter)))
}
