//! `GET /traffic/{id}`: the requests of an app. The edges are queried each time, so nothing is counted or sent while nobody looks.

use crate::agents::query::NoReply;
use crate::http::api::Api;
use crate::http::problem::ProblemResponse;
use drover_api::agent::{NodeQuery, NodeReply};
use drover_api::drover::{ApiVersion, CanaryTraffic, EdgeTraffic, Traffic};
use drover_core::decide::canary_errors::CanaryRequests;
use drover_core::model::ids::{AgentId, AppId};
use futures_util::{StreamExt, stream};
use itertools::Itertools;

/// Most edges that one request queries at a time.
const QUERIES_MAX: usize = 16;

pub(super) async fn of_app(api: &Api, path: &str) -> Result<Traffic, ProblemResponse> {
    let missing = || ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list");
    let id = AppId::parse(path).map_err(|_| missing())?;
    let reports = api.agents.edges();
    let found = api.read(|state| {
        let record = state.apps.get(&id)?;
        let canaries = CanaryRequests::of(state, record, &|task| reports.requests(task), &|edge| reports.is_counting(edge));
        let canaries = canaries.map(|CanaryRequests { requests, unknown, .. }| CanaryTraffic {
            total: requests.total,
            failed: requests.failed,
            is_unreachable: requests.down,
            unknown_edges: unknown,
            max_errors: record.app.rollout.max_errors.map(|share| share.to_string()),
        });
        let edges = state.admitted_edges().map(|edge| (edge.is_up().then(|| edge.info.id.clone()), edge.info.host.clone()));
        Some((edges.collect_vec(), canaries))
    });
    let (edges, canaries) = found.ok_or_else(missing)?;
    let queries = edges.into_iter().map(|(agent, node)| of_edge(api, agent, node, id.clone())).collect_vec();
    Ok(Traffic { api_version: ApiVersion, edges: stream::iter(queries).buffered(QUERIES_MAX).collect().await, canaries })
}

/// `agent` is `None` if the edge is not up.
async fn of_edge(api: &Api, agent: Option<AgentId>, node: String, app: AppId) -> EdgeTraffic {
    let reply = match agent {
        Some(agent) => api.agents.query(&agent, NodeQuery::Requests { app }).await,
        None => Err(NoReply::NotConnected),
    };
    let reason = match reply {
        Ok(NodeReply::Requests { counter }) => return EdgeTraffic { node, counter: counter.map(Into::into), missing: None },
        Ok(_) => NoReply::Malformed,
        Err(reason) => reason,
    };
    EdgeTraffic { missing: Some(format!("edge {node} {reason}")), node, counter: None }
}
