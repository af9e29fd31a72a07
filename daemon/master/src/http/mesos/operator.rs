//! The older JSON endpoints of a Mesos master, for tools such as mesos-dns, mesos_exporter and the Mesos CLI. The responses are
//! described in [`drover_mesos::operator`]. Each endpoint except `/metrics/snapshot` also exists below `/master`.
//!
//! No response contains an environment variable, so all callers get the same one.

mod changes;
pub(super) mod forms;
mod maintenance;
mod metrics;
pub(super) mod server_info;
pub(super) mod v1;

#[cfg(test)]
mod tests;

use super::ended::ended;
use crate::clock;
use crate::http::api::Api;
use crate::http::request::query;
use crate::http::response::ApiResponse;
use drover_api::routes::Mesos;
use drover_core::model::tasks::task::Task;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use drover_mesos::operator::{self, Cluster, Ended, Master, ServerInfo, task_id};
use drover_transport::client::Body;
use hyper::header::LOCATION;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use itertools::Itertools;
use serde::Serialize;
use server_info::server_info;
use std::sync::Arc;

/// Number of tasks in `/tasks` without `limit`.
const TASKS_DEFAULT: usize = 100;

/// The parameters of a query.
type Parameters = [(String, String)];

/// Computes the response of an endpoint.
type View = fn(Cluster<'_>, &Parameters) -> ApiResponse;

/// Handles a request for one of the endpoints.
pub(super) async fn handle(api: &Arc<Api>, route: Mesos, head: &Parts) -> Response<Body> {
    let view = find_view(route).expect("the caller names the routes that have a view");
    let (server, parameters, api) = (server_info(api).await, query(head), Arc::clone(api));
    // With many tasks this takes long, so other requests must not wait for it.
    let respond = move || {
        let (offers, (_, state)) = (api.frameworks.offers(), api.consensus.copy());
        let has_tasks = matches!(route, Mesos::State | Mesos::StateJson | Mesos::Frameworks | Mesos::Tasks | Mesos::Sandboxes);
        let entries = if has_tasks { api.consensus.events().kept() } else { Vec::new() };
        let ended = ended(&entries, &state);
        view(Cluster { state: &state, offers: &offers, ended: &ended, server: &server }, &parameters)
    };
    tokio::task::spawn_blocking(respond).await.expect("views do not panic").into()
}

/// For the fuzzer: the response on a given state.
pub(super) fn respond_on(state: &ClusterState, route: Mesos, head: &Parts) -> Option<ApiResponse> {
    let view = find_view(route)?;
    let master = Master { name: "n1".to_owned(), host: "10.0.0.1".to_owned(), port: 7070 };
    let server =
        ServerInfo { leader: Some(master.clone()), master, cluster_name: None, webui_url: None, started_at: Timestamp(0) };
    Some(view(Cluster { state, offers: &[], ended: &[], server: &server }, &query(head)))
}

fn find_view(route: Mesos) -> Option<View> {
    let view: View = match route {
        Mesos::Redirect => |cluster, _| redirect(cluster.server),
        Mesos::State | Mesos::StateJson => |cluster, _| ok(&operator::state(cluster)),
        Mesos::StateSummary => |cluster, _| ok(&operator::state_summary(cluster)),
        Mesos::Frameworks => |cluster, parameters| ok(&operator::frameworks(cluster, find(parameters, "framework_id"))),
        Mesos::Agents => |cluster, parameters| ok(&operator::agents(cluster, find(parameters, "slave_id"))),
        Mesos::Tasks => {
            |cluster, parameters| ok(&operator::tasks(cluster, select_tasks(cluster.state, cluster.ended, parameters)))
        }
        Mesos::Roles => |cluster, _| ok(&operator::roles(cluster)),
        Mesos::Weights => |cluster, _| ok(&operator::weight_infos(cluster.state)),
        Mesos::Quota => |cluster, _| ok(&operator::quota_status(cluster.state)),
        Mesos::Maintenance => |cluster, _| ok(&operator::v1::maintenance::schedule(cluster.state)),
        Mesos::MaintenanceStatus => |cluster, _| ok(&operator::v1::maintenance::status(cluster.state)),
        Mesos::Sandboxes => |cluster, _| ok(&operator::node::sandboxes(cluster, cluster.state.agents.values())),
        Mesos::Flags => |cluster, _| ok(&operator::flags(cluster.server)),
        Mesos::Metrics => |cluster, _| ok(&metrics::snapshot(cluster, clock::now())),
        _ => return None,
    };
    Some(view)
}

fn ok(body: &impl Serialize) -> ApiResponse {
    ApiResponse::json(StatusCode::OK, body)
}

/// The leader's address, without the scheme.
fn redirect(server: &ServerInfo) -> ApiResponse {
    match &server.leader {
        Some(leader) => {
            let location = format!("//{}", leader.address());
            ApiResponse::empty(StatusCode::TEMPORARY_REDIRECT).with_header(LOCATION, &location)
        }
        None => ApiResponse::empty(StatusCode::SERVICE_UNAVAILABLE),
    }
}

/// The value of a parameter.
fn find<'a>(parameters: &'a Parameters, name: &str) -> Option<&'a str> {
    parameters.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
}

/// The tasks that `/tasks` returns: the newest first, unless `order` is `asc`. As in Mesos, a negative `limit` means all, and
/// numbers that cannot be read are ignored.
fn select_tasks<'a>(state: &'a ClusterState, ended: &'a [Ended<'a>], parameters: &Parameters) -> Vec<&'a Task> {
    let (id, framework) = (find(parameters, "task_id"), find(parameters, "framework_id"));
    let is_requested = |task: &&Task| {
        !task.spec.is_executor()
            && id.is_none_or(|id| task_id(task) == id)
            && framework.is_none_or(|id| task.spec.workload.framework().as_str() == id)
    };
    let mut tasks: Vec<&Task> = state.tasks.values().chain(ended.iter().map(|end| end.task)).filter(is_requested).collect_vec();
    tasks.sort_by(|a, b| (b.staged_at, &b.id).cmp(&(a.staged_at, &a.id)));
    if find(parameters, "order") == Some("asc") {
        tasks.reverse();
    }
    let number = |name: &str| find(parameters, name).and_then(|text| text.parse::<i64>().ok());
    let offset = number("offset").and_then(|offset| usize::try_from(offset).ok()).unwrap_or(0);
    let limit = number("limit").map_or(TASKS_DEFAULT, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    tasks.into_iter().skip(offset).take(limit).collect_vec()
}
