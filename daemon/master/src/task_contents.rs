//! Gives an agent the secrets and the files of a task that is assigned to it ([`CONTENTS_PATH`](drover_api::agent::CONTENTS_PATH)).

use crate::http;
use crate::secret_keys::{OpenError, SecretKeys};
use bytes::Bytes;
use drover_api::agent::{content_head, contents_of};
use drover_consensus::Consensus;
use drover_core::model::file::{Content, FileContent};
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::state::ClusterState;
use drover_pki::client::{Body, BodyError, full};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Request, Response, StatusCode};

/// Longest id of a task in a request.
const ID_BYTES_MAX: usize = 16 << 10;

/// Why an agent gets no contents: the status of the response, and its text.
type Refusal = (StatusCode, String);

/// Responds to the request of `agent`.
pub(crate) async fn serve(
    consensus: &Consensus,
    keys: &SecretKeys,
    agent: &AgentId,
    request: Request<Incoming>,
) -> Response<Body> {
    let Some(id) = name_in(request).await else { return http::empty(StatusCode::BAD_REQUEST) };
    let task = TaskId::new(id);
    match consensus.read(|state| contents(state, keys, agent, &task)) {
        Ok(contents) => {
            // The responses to all agents share the bytes of a file with the state.
            let frames = contents.into_iter().flat_map(|content| {
                [Bytes::copy_from_slice(&content_head(content.bytes())), Bytes::from_owner(Shared(content))]
            });
            let frames = futures_util::stream::iter(frames.map(|bytes| Ok::<_, BodyError>(Frame::data(bytes))));
            Response::new(Body::new(StreamBody::new(frames)))
        }
        Err((status, why)) => {
            let mut response = Response::new(full(why));
            *response.status_mut() = status;
            response
        }
    }
}

/// The body of a request that consists of an id or a name.
pub(crate) async fn name_in(request: Request<Incoming>) -> Option<String> {
    let body = Limited::new(request.into_body(), ID_BYTES_MAX).collect().await.ok()?;
    String::from_utf8(body.to_bytes().to_vec()).ok()
}

struct Shared(Content);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        self.0.bytes()
    }
}

fn contents(state: &ClusterState, keys: &SecretKeys, agent: &AgentId, task: &TaskId) -> Result<Vec<Content>, Refusal> {
    let assigned = |id: &TaskId| state.tasks.get(id).filter(|task| task.agent == *agent && !task.state.is_terminal());
    let of_step = || {
        let instance = assigned(&TaskId::new(task.as_str().rsplit_once('.')?.0))?;
        instance.spec.steps(&instance.id).into_iter().find(|(id, _)| id == task).map(|(_, step)| contents_of(&step.options))
    };
    let wanted = assigned(task).map(|task| contents_of(&task.spec.options)).or_else(of_step);
    let wanted = wanted.ok_or((StatusCode::NOT_FOUND, String::new()))?;
    let one = |content: FileContent| match content {
        FileContent::Secret(secret) => keys.open(state, &secret).map(Content::new).map_err(|error| {
            let may_pass = matches!(error, OpenError::NoKey(..));
            (if may_pass { StatusCode::FAILED_DEPENDENCY } else { StatusCode::CONFLICT }, error.to_string())
        }),
        FileContent::Stored(hash) => {
            let missing = || (StatusCode::CONFLICT, "the masters lack one of its files; apply its definition again".to_owned());
            state.contents.get(&hash).cloned().ok_or_else(missing)
        }
    };
    wanted.into_iter().map(one).collect()
}
