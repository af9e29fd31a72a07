//! `/drover/v1/nodes/{id}/images`, and the progress of pulls. The agent is asked for each request; nothing is written to the log.

use super::drains;
use crate::agents::query::NoReply;
use crate::clock;
use crate::http::api::Api;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::agent::{NodeQuery, NodeReply};
use drover_api::drover::{ImageOperation, Images, PullRequest, Rollout, ValidationError, code};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::image::check_reference;
use futures_util::future::join_all;
use hyper::StatusCode;
use std::time::Duration;

/// How long a response waits for the progress of a pull. Then it is sent without.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Most tasks of a deployment whose nodes are asked for their progress.
const PROGRESS_QUERIES_MAX: usize = 8;

pub(super) async fn list(api: &Api, node: &str) -> Result<Images, ProblemResponse> {
    match ask(api, node, NodeQuery::Images).await? {
        (_, NodeReply::Images(images)) => Ok(images),
        (host, _) => Err(no_reply(&host, &NoReply::Malformed)),
    }
}

pub(super) async fn pull(api: &Api, node: &str, body: &[u8]) -> Result<ImageOperation, ProblemResponse> {
    let image = read_request(body)?;
    let operation = ask_for_operation(api, node, NodeQuery::PullImage { id: clock::new_id(), image: image.clone() }).await?;
    api.agents.record_pull(image, AgentId::new(node));
    Ok(operation)
}

/// The reference in a request for a pull.
pub(super) fn read_request(body: &[u8]) -> Result<String, ProblemResponse> {
    let PullRequest { image } = parse(body)?;
    check_reference(&image)
        .map_err(|message| ProblemResponse::invalid(vec![ValidationError { path: "/image".into(), message }]))?;
    Ok(image)
}

pub(super) async fn prune(api: &Api, node: &str) -> Result<ImageOperation, ProblemResponse> {
    ask_for_operation(api, node, NodeQuery::PruneImages { id: clock::new_id() }).await
}

/// The state of a pull or a prune.
pub(super) async fn operation(api: &Api, node: &str, id: &str) -> Result<ImageOperation, ProblemResponse> {
    ask_for_operation(api, node, NodeQuery::ImageOperation { id: id.to_owned() }).await
}

/// Appends to `text` how far the pull or the download is that a task waits for, if its node knows that.
pub(super) async fn add_progress(api: &Api, task: &str, text: &mut String) {
    let Some((agent, task)) = api.read(|state| {
        let task = state.tasks.get(task).filter(|task| task.is_fetching());
        let task = task.filter(|task| task.spec.image.is_some() || !task.spec.options.downloads.is_empty())?;
        Some((task.agent.clone(), task.id.clone()))
    }) else {
        return;
    };
    let reply = tokio::time::timeout(PROGRESS_TIMEOUT, api.agents.query(&agent, NodeQuery::PullProgress { task })).await;
    if let Ok(Ok(NodeReply::PullProgress { progress: Some(progress) })) = reply {
        text.push_str(&format!(" ({progress})"));
    }
}

/// [`add_progress`] for what the first new instances wait for.
pub(super) async fn add_progress_to_rollout(api: &Api, rollout: Option<&mut Rollout>) {
    let mut queries = Vec::new();
    for replacement in rollout.into_iter().flat_map(|rollout| &mut rollout.instances) {
        if let (Some(new), Some(text)) = (&replacement.new, &mut replacement.waits_for)
            && queries.len() < PROGRESS_QUERIES_MAX
            && api.read(|state| state.tasks.get(new.task.as_str()).is_some_and(|task| task.is_fetching()))
        {
            queries.push(add_progress(api, &new.task, text));
        }
    }
    join_all(queries).await;
}

async fn ask_for_operation(api: &Api, node: &str, query: NodeQuery) -> Result<ImageOperation, ProblemResponse> {
    match ask(api, node, query).await? {
        (_, NodeReply::ImageOperation { operation: Some(operation) }) => Ok(operation),
        (host, NodeReply::ImageOperation { operation: None }) => {
            Err(ProblemResponse::not_found(format!("such pull or prune on node {host}"))
                .because("its agent has restarted, or newer ones have replaced it")
                .remedy("request it again"))
        }
        (host, _) => Err(no_reply(&host, &NoReply::Malformed)),
    }
}

/// Returns the name of the node with this id, and its reply.
async fn ask(api: &Api, node: &str, query: NodeQuery) -> Result<(String, NodeReply), ProblemResponse> {
    let info = api.read(|state| drains::find(state, node).map(|agent| agent.info.clone()))?;
    if !info.runs_images {
        return Err(ProblemResponse::conflict(format!("node {} runs no images", info.host))
            .because("that needs crun, and a release of drover with images"));
    }
    let reply = match query {
        NodeQuery::Images => api.agents.query(&info.id, query).await,
        // Only administrators can send the others. They must not fail because many clients read.
        _ => api.agents.query_in_turn(&info.id, query).await,
    };
    Ok((info.host.clone(), reply.map_err(|reason| no_reply(&info.host, &reason))?))
}

fn no_reply(host: &str, reason: &NoReply) -> ProblemResponse {
    ProblemResponse::new(StatusCode::BAD_GATEWAY, code::NODE_SILENT, format!("node {host} {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_names_a_valid_reference() {
        let read = |body: &str| read_request(body.as_bytes()).map_err(|error| error.status.as_u16());
        assert_eq!(read(r#"{"image": "nginx:1.27"}"#), Ok("nginx:1.27".to_owned()));
        assert_eq!(read(r#"{"image": "--force"}"#), Err(422));
        assert_eq!(read("{}"), Err(422));
    }
}
