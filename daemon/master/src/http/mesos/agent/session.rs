//! Runs a nested container session as a [stream into its task](exec), with the same record, rights and limits.

use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::exec::{self, LOST, PING_INTERVAL};
use crate::http::mesos_sessions::Session;
use crate::http::problem::ProblemResponse;
use bytes::{Bytes, BytesMut};
use drover_api::exec::{Decoder, Frame, Open, PAYLOAD_BYTES_MAX, STDIN_WINDOW_BYTES};
use drover_core::model::ids::AgentId;
use drover_core::requests::access::{Object, Verb, check};
use drover_mesos::Encoding;
use drover_mesos::operator::v1::CallError;
use drover_mesos::operator::v1::node_call::{self, NodeCall};
use drover_transport::client::{Body, BodyError};
use futures_util::StreamExt;
use http_body_util::{BodyExt, StreamBody};
use hyper::StatusCode;
use hyper::body::{Frame as Piece, Incoming};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

/// The status and the text of an error response.
pub(super) type Rejected = (StatusCode, String);

/// Starts a command in the task that has this container on this agent. Returns the records of its output. Dropping them stops it.
pub(super) async fn launch(
    api: &Arc<Api>,
    caller: &Caller,
    agent: &AgentId,
    container: &str,
    id: String,
    open: Open,
    encoding: Encoding,
) -> Result<Body, Rejected> {
    check(&caller.grant, Verb::Write, Object::Exec).map_err(|missing| {
        (StatusCode::FORBIDDEN, format!("{} may not do this, being {}: {missing}", caller.name, caller.grant))
    })?;
    open.check().map_err(bad_request)?;
    let task = api.read(|state| {
        let mut units = state.tasks_of_agent(agent).filter(|task| task.spec.runs_in().is_none());
        units.find(|task| task.invocation.as_deref() == Some(container)).map(|task| task.id.clone())
    });
    let task =
        task.ok_or_else(|| (StatusCode::NOT_FOUND, format!("no task of this node has the container {container:.64}")))?;
    let rejected = |response: ProblemResponse| (response.status, exec::in_one_line(response.problem));
    let permit = exec::take_permit(api, caller).map_err(rejected)?;
    let ((to_task, input), (to_client, records)) = (mpsc::channel(2), mpsc::channel(2));
    let (set_exit, exit) = watch::channel(Err("the command has not started".to_owned()));
    let window = Semaphore::new(STDIN_WINDOW_BYTES);
    let session = api.sessions.add(Session { owner: caller.to_header(), id, input: to_task.downgrade(), window, exit });
    let session = session.ok_or_else(|| bad_request("a session with this container_id runs: choose another one"))?;
    send(&session, &Frame::Open(open)).await;
    let output =
        exec::open(api, caller, task, as_body(input)).await.inspect_err(|_| api.sessions.remove(&session)).map_err(rejected)?;
    let (api, caller) = (Arc::clone(api), caller.clone());
    tokio::spawn(async move {
        let result = tokio::select! {
            result = pass_output(output, &session, &to_client, encoding) => result,
            () = to_client.closed() => Err("the client has closed the session".to_owned()),
            () = exec::token_ends(&api, &caller) => Err("the token has expired or was revoked".to_owned()),
        };
        // The protocol has no record for errors.
        let last = result.as_ref().err().map(|why| node_call::output(encoding, true, format!("drover: {why}\n").as_bytes()));
        set_exit.send_modify(|exit| *exit = result);
        drop((to_task, set_exit, permit));
        if let Some(record) = last {
            // An error means that the client has disconnected.
            to_client.send(record.into()).await.ok();
        }
    });
    Ok(as_body(records))
}

/// `ATTACH_CONTAINER_INPUT`: passes on the records of a request, until it or the session is closed.
pub(super) async fn attach(api: &Api, caller: &Caller, body: &mut Incoming, encoding: Encoding) -> Result<(), Rejected> {
    // Each holds a record in memory.
    let _permit = exec::take_permit(api, caller).map_err(|response| (response.status, exec::in_one_line(response.problem)))?;
    let mut buffer = BytesMut::new();
    let first = timeout(api.config.limits.body_timeout, next_call(body, &mut buffer, encoding)).await;
    let Some(NodeCall::Attach(id)) = first.unwrap_or(Ok(None))? else {
        return Err(bad_request("the first record must be ATTACH_CONTAINER_INPUT with a container_id"));
    };
    let session = find(api, caller, &id)?;
    let pass = async {
        while let Some(call) = next_call(body, &mut buffer, encoding).await? {
            match call {
                NodeCall::Input(Some(Frame::Stdin(bytes))) => {
                    for piece in bytes.chunks(PAYLOAD_BYTES_MAX) {
                        session.window.acquire_many(piece.len() as u32).await.expect("it is never closed").forget();
                        send(&session, &Frame::Stdin(bytes.slice_ref(piece))).await;
                    }
                }
                NodeCall::Input(Some(frame)) => send(&session, &frame).await,
                NodeCall::Input(None) => {}
                _ => return Err(bad_request("further records must be ATTACH_CONTAINER_INPUT with process_io")),
            }
        }
        Ok(())
    };
    tokio::select! {
        result = pass => result,
        _ = session.result() => Ok(()),
    }
}

pub(super) fn find(api: &Api, caller: &Caller, id: &str) -> Result<Arc<Session>, Rejected> {
    api.sessions.find(caller, id).ok_or_else(|| (StatusCode::NOT_FOUND, format!("this token has launched no session {id:.64}")))
}

/// Sends a frame to the command, unless that has exited.
pub(super) async fn send(session: &Session, frame: &Frame) {
    if let Some(input) = session.input.upgrade() {
        input.send(frame.encode()).await.ok();
    }
}

pub(super) fn invalid_call(error: CallError) -> Rejected {
    match error {
        CallError::Invalid(why) => (StatusCode::BAD_REQUEST, why),
        CallError::Unsupported(why) => (StatusCode::NOT_IMPLEMENTED, why),
    }
}

pub(super) fn bad_request(why: &str) -> Rejected {
    (StatusCode::BAD_REQUEST, why.to_owned())
}

async fn next_call(body: &mut Incoming, buffer: &mut BytesMut, encoding: Encoding) -> Result<Option<NodeCall>, Rejected> {
    loop {
        if let Some(call) = node_call::take_record(encoding, buffer).map_err(invalid_call)? {
            return Ok(Some(call));
        }
        match body.frame().await {
            Some(Ok(piece)) => buffer.extend_from_slice(&piece.into_data().unwrap_or_default()),
            None if buffer.is_empty() => return Ok(None),
            _ => return Err(bad_request("the last record is incomplete")),
        }
    }
}

/// Returns the exit code.
async fn pass_output(
    mut output: Body,
    session: &Session,
    to_client: &mpsc::Sender<Bytes>,
    encoding: Encoding,
) -> Result<u8, String> {
    let mut decoder = Decoder::default();
    loop {
        let record = match decoder.next_frame().map_err(|error| error.to_string())? {
            Some(Frame::Stdout(bytes)) if !bytes.is_empty() => node_call::output(encoding, false, &bytes),
            Some(Frame::Stderr(bytes)) if !bytes.is_empty() => node_call::output(encoding, true, &bytes),
            Some(Frame::Exit(code)) => return Ok(code),
            Some(Frame::Error(why)) => return Err(why),
            Some(Frame::Consumed(bytes)) => {
                session.window.add_permits(STDIN_WINDOW_BYTES.min(bytes as usize));
                continue;
            }
            Some(_) => continue,
            None => match timeout(PING_INTERVAL, output.frame()).await {
                Ok(Some(Ok(piece))) => {
                    decoder.push(&piece.into_data().unwrap_or_default());
                    continue;
                }
                Ok(_) => return Err(LOST.to_owned()),
                Err(_) => node_call::heartbeat(encoding),
            },
        };
        to_client.send(record.into()).await.map_err(|error| error.to_string())?;
    }
}

fn as_body(pieces: mpsc::Receiver<Bytes>) -> Body {
    StreamBody::new(ReceiverStream::new(pieces).map(|bytes| Ok::<_, BodyError>(Piece::data(bytes)))).boxed_unsync()
}
