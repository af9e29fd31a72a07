//! The files in the sandboxes of tasks: `/files/browse`, `/files/read` and `/files/download`, and the calls `LIST_FILES` and
//! `READ_FILE`. In Mesos, agents serve them. Here the leader does, and queries the agent for each page.
//!
//! ```text
//! path ─▶ locate: agent, task, access ─▶ query ─▶ agent ─▶ one page ─▶ response
//! ```

mod download;
mod locate;

#[cfg(test)]
mod tests;

use crate::agents::query::NoReply;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::request::query;
use crate::http::response::ApiResponse;
use crate::http::token_shares::TokenShare;
use download::Page;
use drover_api::agent::{FileEntry, FileError, FileList, FileQuery, NodeReply, PAGE_BYTES_MAX, names_in};
use drover_api::routes::Mesos;
use drover_core::model::ids::AgentId;
use drover_mesos::Encoding;
use drover_mesos::operator::files;
use drover_mesos::operator::v1::{self, Encode, FileCall};
use drover_transport::client::Body;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use locate::{Location, Rejected, locate};
use serde_json::Value;
use std::sync::Arc;

/// Most bytes in one response of `/files/read` and `READ_FILE`, as in Mesos.
const READ_BYTES_MAX: u64 = 64 << 10;

/// Maximum length of `after`, in bytes. A name has 255, and takes three times as many if it is not UTF-8.
const AFTER_BYTES_MAX: usize = 1024;

/// A request for a path.
#[derive(Debug, PartialEq, Eq)]
enum FileRequest {
    Browse {
        after: Option<String>,
    },
    /// Without an offset, the response has the size of the file.
    Read {
        offset: Option<u64>,
        length: Option<u64>,
    },
    Download,
}

/// Handles a request for one of the endpoints. `node`: the agent at which it has arrived.
pub(super) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    node: Option<&AgentId>,
    route: Mesos,
    head: &Parts,
) -> Response<Body> {
    let response = async {
        let (path, request) = parse(route, &query(head))?;
        let location = find(api, caller, node, &path)?;
        let share = take_share(api, caller)?;
        Ok(match request {
            FileRequest::Browse { after } => listed(&list(api, &location, after).await?, |list| {
                ApiResponse::json(StatusCode::OK, &files::browse(&path, list))
            }),
            FileRequest::Read { offset: None, .. } => ok(&files::read(read(api, &location, 0, Some(0)).await?.size, &[])),
            FileRequest::Read { offset: Some(offset), length } => {
                ok(&files::read(offset, &read(api, &location, offset, length).await?.bytes))
            }
            FileRequest::Download => download(api, location, share).await?,
        })
    };
    finish(response.await)
}

/// Handles a call of the operator API.
pub(super) async fn handle_call(
    api: &Arc<Api>,
    caller: &Caller,
    node: Option<&AgentId>,
    call: FileCall,
    encoding: Encoding,
) -> Response<Body> {
    let encoded =
        |body| ApiResponse { body, ..ApiResponse::empty(StatusCode::OK) }.with_header(CONTENT_TYPE, encoding.media_type());
    let response = async {
        let (FileCall::List { path } | FileCall::Read { path, .. }) = &call;
        let location = find(api, caller, node, path)?;
        let _share = take_share(api, caller)?;
        Ok(match call {
            FileCall::List { .. } => {
                listed(&list(api, &location, None).await?, |list| encoded(v1::list_files(path, list).to_bytes(encoding)))
            }
            FileCall::Read { offset, length, .. } => {
                let page = read(api, &location, offset, length).await?;
                encoded(v1::read_file(page.size, page.bytes).to_bytes(encoding)).into()
            }
        })
    };
    finish(response.await)
}

fn find(api: &Api, caller: &Caller, node: Option<&AgentId>, path: &str) -> Result<Location, Rejected> {
    api.read(|state| locate(state, || api.consensus.events().kept(), node, &caller.grant, path))
}

/// A task decides how long its files take, so one token must not use up the downloads, or the queries to agents.
fn take_share(api: &Api, caller: &Caller) -> Result<TokenShare, Rejected> {
    let share = api.file_shares.try_take(caller, 1);
    share.ok_or_else(|| Rejected(StatusCode::SERVICE_UNAVAILABLE, "this token reads too many files already".to_owned()))
}

/// Reads the parameters of an endpoint.
fn parse(route: Mesos, parameters: &[(String, String)]) -> Result<(String, FileRequest), Rejected> {
    let find = |name: &str| parameters.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str());
    let path = find("path").unwrap_or_default();
    let mut errors =
        if path.is_empty() { vec!["'path' is missing".to_owned()] } else { names_in(path).err().unwrap_or_default() };
    // As in Mesos, -1 is the same as no value.
    let mut number = |name: &str| {
        let number = find(name).filter(|text| *text != "-1")?.parse::<u64>().ok();
        errors.extend(number.is_none().then(|| format!("'{name}' must be a number of bytes, or -1")));
        number
    };
    let request = match route {
        Mesos::BrowseFiles => FileRequest::Browse { after: find("after").map(str::to_owned) },
        Mesos::ReadFile => FileRequest::Read { offset: number("offset"), length: number("length") },
        _ => FileRequest::Download,
    };
    if matches!(&request, FileRequest::Browse { after: Some(after) } if after.len() > AFTER_BYTES_MAX) {
        errors.push(format!("'after' must have at most {AFTER_BYTES_MAX} bytes"));
    }
    if errors.is_empty() { Ok((path.to_owned(), request)) } else { Err(Rejected::invalid(&errors)) }
}

async fn list(api: &Api, location: &Location, after: Option<String>) -> Result<FileList, Rejected> {
    match api.agents.query(&location.agent, location.query(FileQuery::List { after })).await {
        Ok(NodeReply::Files(list)) => Ok(list),
        other => Err(rejection(location, other)),
    }
}

async fn read(api: &Api, location: &Location, offset: u64, length: Option<u64>) -> Result<Page, Rejected> {
    let length = length.unwrap_or(u64::MAX).min(READ_BYTES_MAX);
    page(location, length, api.agents.query(&location.agent, location.query(FileQuery::Read { offset, length })).await)
}

async fn download(api: &Arc<Api>, location: Location, share: TokenShare) -> Result<Response<Body>, Rejected> {
    let Ok(permit) = Arc::clone(&api.downloads).try_acquire_owned() else {
        return Err(Rejected(StatusCode::SERVICE_UNAVAILABLE, "the leader serves too many downloads already".to_owned()));
    };
    let name = location.path.rsplit('/').next().unwrap_or_default().to_owned();
    let shared = Arc::new((Arc::clone(&api.agents), location, (permit, share)));
    let fetch = move |offset: u64| {
        let shared = Arc::clone(&shared);
        async move {
            let ((agents, location, _permit), length) = (&*shared, PAGE_BYTES_MAX);
            page(
                location,
                length,
                agents.query_in_turn(&location.agent, location.query(FileQuery::Read { offset, length })).await,
            )
        }
    };
    Ok(download::response(&name, fetch(0).await?, fetch))
}

/// The page in a reply, if it has at most `length` bytes.
fn page(location: &Location, length: u64, reply: Result<NodeReply, NoReply>) -> Result<Page, Rejected> {
    if let Ok(NodeReply::File(page)) = &reply
        && let Some(bytes) = page.bytes().filter(|bytes| bytes.len() as u64 <= length)
    {
        return Ok(Page { size: page.size, identity: page.identity, bytes });
    }
    Err(rejection(location, reply))
}

/// The response for a reply that does not have what was requested.
fn rejection(location: &Location, reply: Result<NodeReply, NoReply>) -> Rejected {
    let no_reply = match reply {
        Ok(NodeReply::NoFile { error }) => {
            let status = match error {
                FileError::NoSandbox | FileError::NotFound => StatusCode::NOT_FOUND,
                FileError::Directory | FileError::SymbolicLink | FileError::Special | FileError::Foreign => {
                    StatusCode::BAD_REQUEST
                }
            };
            return Rejected(status, format!("{:?} of task {} {error}", format!("./{}", location.path), location.task));
        }
        Ok(_) => NoReply::Malformed,
        Err(no_reply) => no_reply,
    };
    Rejected(StatusCode::SERVICE_UNAVAILABLE, format!("node {} {no_reply}", location.host))
}

fn ok(body: &Value) -> Response<Body> {
    ApiResponse::json(StatusCode::OK, body).into()
}

/// The formats of Mesos have no place to say that a list is incomplete, so a header does.
fn listed(list: &FileList, format: impl FnOnce(&[FileEntry]) -> ApiResponse) -> Response<Body> {
    let warning = "the directory has more entries: /files/browse returns them with after=NAME of the last one";
    format(&list.entries).with_warnings(list.more.then_some(warning)).into()
}

/// Files may contain secrets, so no cache may keep them.
fn finish(response: Result<Response<Body>, Rejected>) -> Response<Body> {
    let mut response = response.unwrap_or_else(|Rejected(status, message)| ApiResponse::text(status, message).into());
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
