//! `/monitor/statistics`. In Mesos, each agent serves it. Here the request names the agent, and the leader queries it.

use crate::agents::query::NoReply;
use crate::http::api::Api;
use crate::http::request::query;
use crate::http::response::{json, text};
use drover_api::agent::{NodeQuery, NodeReply};
use drover_core::model::ids::AgentId;
use drover_mesos::operator::statistics;
use drover_transport::client::Body;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};

/// Handles a request for the endpoint. `node`: the agent at which it has arrived.
pub(super) async fn handle(api: &Api, node: Option<&AgentId>, head: &Parts) -> Response<Body> {
    let named = query(head).into_iter().find(|(name, _)| name == "slave_id").map(|(_, node)| node);
    let Some(node) = node.map(AgentId::to_string).or(named) else {
        return text(StatusCode::BAD_REQUEST, "'slave_id' is missing: it is the id or the name of a node");
    };
    let agent = api.read(|state| {
        let agent = state.agents.get(node.as_str()).or_else(|| state.agent_by_host(&node))?;
        Some((agent.info.id.clone(), agent.info.host.clone()))
    });
    let Some((agent, host)) = agent else { return text(StatusCode::NOT_FOUND, &format!("there is no node {node:?}")) };
    let no_reply = match api.agents.query(&agent, NodeQuery::Counters).await {
        Ok(NodeReply::Counters { tasks }) => {
            return api.read(|state| json(StatusCode::OK, &statistics(state, &agent, &tasks)));
        }
        Ok(_) => NoReply::Malformed,
        Err(no_reply) => no_reply,
    };
    text(StatusCode::SERVICE_UNAVAILABLE, &format!("node {host} {no_reply}"))
}
