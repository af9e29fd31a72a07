//! Details that this master requests from the agent: the unit and the processes of a task, and its resource usage over time. If the agent does not
//! respond in time, the response has the reason instead.

use super::volumes::flag;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::ProblemResponse;
use crate::views;
use drover_api::agent::{NodeQuery, NodeReply};
use drover_api::drover::{Amounts, ApiVersion, TaskDetail, Time, UsageHistory};
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use hyper::StatusCode;
use std::sync::Arc;

/// The values of the parameter `range`.
const RANGES: [(&str, Millis); 3] =
    [("5m", Millis::from_secs(300)), ("1h", Millis::from_secs(3600)), ("24h", Millis::from_secs(24 * 3600))];

/// `GET /tasks/ID`: a task, with what `systemctl status` shows on its node.
pub(super) async fn task_detail(api: &Arc<Api>, caller: &Caller, id: &str) -> Result<TaskDetail, ProblemResponse> {
    let (agent, task) = views::task(api, id)?;
    let with_unit = TaskId::new(task.executor.as_deref().unwrap_or(id));
    let query = NodeQuery::Unit { task: with_unit, arguments: caller.may_read_environments() };
    let detail = TaskDetail { api_version: ApiVersion, task, unit: None, processes: Vec::new(), missing: None };
    Ok(match query_agent(api, &agent, &detail.task.node, query).await {
        Ok(NodeReply::Unit { unit: Some(unit), processes }) => TaskDetail { unit: Some(unit), processes, ..detail },
        Ok(_) => {
            let missing = Some(format!("node {} has no unit of it", detail.task.node));
            TaskDetail { missing, ..detail }
        }
        Err(reason) => TaskDetail { missing: Some(reason), ..detail },
    })
}

/// `GET /usage`: the resource usage of a task, or of all tasks on a node.
pub(super) async fn usage_history(api: &Arc<Api>, parameters: &[(String, String)]) -> Result<UsageHistory, ProblemResponse> {
    let may_have_ended = flag(parameters, "mayHaveEnded")?;
    let UsageRequest { task, range, agent, host, limits } = match api.read(|state| parse(state, parameters)) {
        Err(problem) if may_have_ended && problem.status == StatusCode::NOT_FOUND => {
            return Ok(UsageHistory { missing: Some("an instance has just terminated".to_owned()), ..UsageHistory::default() });
        }
        request => request?,
    };
    let history = UsageHistory { limits, ..UsageHistory::default() };
    Ok(match query_agent(api, &agent, &host, NodeQuery::Usage { task, range }).await {
        Ok(NodeReply::Usage { from_ms, step, series }) => {
            UsageHistory { from: Some(Time::from(Timestamp(from_ms))), step_ms: Some(step.0), series, ..history }
        }
        Ok(_) => UsageHistory { missing: Some(format!("node {host} answered something else")), ..history },
        Err(reason) => UsageHistory { missing: Some(reason), ..history },
    })
}

async fn query_agent(api: &Arc<Api>, agent: &AgentId, host: &str, query: NodeQuery) -> Result<NodeReply, String> {
    api.agents.query(agent, query).await.map_err(|reason| format!("node {host} {reason}"))
}

/// A parsed request for `GET /usage`.
#[derive(Debug, PartialEq)]
struct UsageRequest {
    task: Option<TaskId>,
    range: Millis,
    agent: AgentId,
    host: String,
    limits: Amounts,
}

fn parse(state: &ClusterState, parameters: &[(String, String)]) -> Result<UsageRequest, ProblemResponse> {
    let parameter = |key: &str| parameters.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str());
    let range = parameter("range").unwrap_or("1h");
    let range = RANGES.iter().find(|(word, _)| *word == range).map(|(_, range)| *range);
    let range = range.ok_or_else(|| ProblemResponse::bad_request("range must be 5m, 1h or 24h"))?;
    match (parameter("task"), parameter("node")) {
        (Some(id), None) => {
            let missing = || ProblemResponse::not_found(format!("task {id}")).remedy("drover tasks list");
            let task = state.tasks.get(id).ok_or_else(missing)?;
            let limits = task.spec.template().summed_resources().into();
            Ok(UsageRequest { task: Some(task.id.clone()), range, agent: task.agent.clone(), host: task.host.clone(), limits })
        }
        (None, Some(name)) => {
            let matching = state.agents.values().filter(|agent| agent.info.host == name || agent.info.id.as_str() == name);
            // A node that was reinstalled is listed twice.
            let agent = matching.max_by_key(|agent| agent.is_up());
            let agent = agent.ok_or_else(|| ProblemResponse::not_found(format!("node {name}")).remedy("drover nodes list"))?;
            let info = &agent.info;
            let limits = info.resources.total().into();
            Ok(UsageRequest { task: None, range, agent: info.id.clone(), host: info.host.clone(), limits })
        }
        _ => Err(ProblemResponse::bad_request("name either a task or a node: task=ID or node=NAME")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::agent::unreserved;
    use drover_core::model::tasks::resources::{Ports, Scalars};
    use drover_core::state::Command;
    use serde_json::json;

    #[test]
    fn a_request_names_a_task_or_a_node() {
        let mut state = ClusterState::at_newest_version();
        for id in ["a1", "a2"] {
            let scalars = Scalars { cpus_milli: 1500, mem_bytes: 7, ..Scalars::default() };
            let info = json!({
                "id": id, "host": "n1", "boot_id": id, "resources": unreserved(scalars, Ports::default()),
                "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
            });
            let info = serde_json::from_value(info).unwrap();
            state.apply(&Command::AdmitAgent { info, at: Timestamp(1) }).result.unwrap();
        }
        state.apply(&Command::MarkAgentUnreachable { agent: AgentId::new("a2"), at: Timestamp(2) }).result.unwrap();
        let request = |query: &str| {
            let parameters = query.split('&').filter_map(|pair| pair.split_once('='));
            let parameters: Vec<_> = parameters.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            parse(&state, &parameters).map_err(|error| error.status)
        };
        let found = request("node=n1&range=24h").unwrap();
        assert_eq!((found.agent.as_str(), found.range), ("a1", Millis::from_secs(86_400)), "the one that is up");
        assert_eq!(found.limits, Amounts { cpus: 1.5, mem_bytes: 7 });
        assert_eq!(request("node=a2").unwrap().agent.as_str(), "a2");
        for (query, status) in [
            ("", StatusCode::BAD_REQUEST),
            ("task=x&node=n1", StatusCode::BAD_REQUEST),
            ("node=n1&range=1y", StatusCode::BAD_REQUEST),
            ("node=n2", StatusCode::NOT_FOUND),
            ("task=x", StatusCode::NOT_FOUND),
        ] {
            assert_eq!(request(query).unwrap_err(), status, "{query}");
        }
    }
}
