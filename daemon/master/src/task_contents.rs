//! Gives an agent the secrets and the files of a task that is assigned to it ([`CONTENTS_PATH`](drover_api::agent::CONTENTS_PATH)).

use crate::http;
use crate::secret_keys::{OpenError, SecretKeys};
use bytes::Bytes;
use drover_api::agent::{content_head, contents_of};
use drover_consensus::Consensus;
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::file::{Content, FileContent};
use drover_core::model::tasks::secret_template::{FILLED_BYTES_MAX, Part, SecretTemplate, parts};
use drover_core::state::ClusterState;
use drover_transport::client::{Body, BodyError, full};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Request, Response, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// All but the unreserved characters of RFC 3986, so that a value fits into each part of an address.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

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
    // Only its node claims that an adopted instance is its own.
    let assigned = |id: &TaskId| {
        state.tasks.get(id).filter(|task| task.agent == *agent && !task.state.is_terminal() && !task.spec.is_adopted())
    };
    let of_step = || {
        let instance = assigned(&TaskId::new(task.as_str().rsplit_once('.')?.0))?;
        instance.spec.steps(&instance.id).into_iter().find(|(id, _)| id == task).map(|(_, step)| contents_of(&step.options))
    };
    let wanted = assigned(task).map(|task| contents_of(&task.spec.options)).or_else(of_step);
    let wanted = wanted.ok_or((StatusCode::NOT_FOUND, String::new()))?;
    let open = |secret: &SecretRef| {
        keys.open(state, secret).map_err(|error| {
            let may_pass = matches!(error, OpenError::NoKey(..));
            (if may_pass { StatusCode::FAILED_DEPENDENCY } else { StatusCode::CONFLICT }, error.to_string())
        })
    };
    let mut bytes_left = FILLED_BYTES_MAX;
    let one = |content: FileContent| match content {
        FileContent::Secret(secret) => open(&secret).map(Content::new),
        FileContent::Template(template) => fill(&template, open, &mut bytes_left).map(Content::new),
        FileContent::Stored(hash) => {
            let missing = || (StatusCode::CONFLICT, "the masters lack one of its files; apply its definition again".to_owned());
            state.contents.get(&hash).cloned().ok_or_else(missing)
        }
    };
    wanted.into_iter().map(one).collect()
}

/// The text of a template with the values of its secrets. Its size is subtracted from `bytes_left`.
fn fill(
    template: &SecretTemplate,
    open: impl Fn(&SecretRef) -> Result<Vec<u8>, Refusal>,
    bytes_left: &mut usize,
) -> Result<Vec<u8>, Refusal> {
    let refusal = |why: &str| (StatusCode::CONFLICT, why.to_owned());
    let value_of = |name: &str| open(template.secrets.get(name).ok_or_else(|| refusal("one of its templates is corrupt"))?);
    let mut filled = Vec::new();
    for part in parts(&template.text).map_err(|why| refusal(&why))? {
        let bytes = match part {
            Part::Text(text) => text.into(),
            Part::Value(name) => value_of(name)?,
            Part::ForUrl(name) => percent_encode(&value_of(name)?, RESERVED).to_string().into_bytes(),
        };
        *bytes_left = bytes_left.checked_sub(bytes.len()).ok_or_else(|| {
            refusal(&format!("with their secrets, its templates have more than {FILLED_BYTES_MAX} bytes; make large secrets files of their own"))
        })?;
        filled.extend(bytes);
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::{GroupId, SecretName};

    #[test]
    fn a_value_is_inserted_once_and_encoded_on_request() {
        let secret = SecretRef { name: SecretName::resolve("/a", &GroupId::root()).unwrap(), version: 1 };
        let filled = |text: &str, mut bytes_left| {
            let template = SecretTemplate { text: text.into(), secrets: [("a".into(), secret.clone())].into() };
            fill(&template, |_| Ok("é@/ -_.~${secret.a}".into()), &mut bytes_left)
                .map(|bytes| String::from_utf8(bytes).unwrap())
        };
        assert_eq!(filled("$${secret.a} ${secret.a}", 99).unwrap(), "${secret.a} é@/ -_.~${secret.a}");
        assert_eq!(filled("u:${secret.a | url}@db", 99).unwrap(), "u:%C3%A9%40%2F%20-_.~%24%7Bsecret.a%7D@db");
        assert!(filled("${secret.a}", 20).is_ok() && filled("${secret.a}.", 20).unwrap_err().1.contains("more than"));
    }
}
