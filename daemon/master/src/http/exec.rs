//! `GET /drover/v1/tasks/{id}/exec`: a stream into a task, with the [frames](drover_api::exec) of `drover exec`, `cp` and `forward`.
//!
//! The master of the client ends the WebSocket. If it does not lead, it forwards the request with the frames as both bodies. The leader
//! reads the first frame, commits the record of the use, and joins the bodies with those of the agent's request. Each hop has a connection
//! of its own and holds at most a window of flow control, so a slow reader slows only its own stream.
//!
//! Invariant: a stream into a task opens only after the record of that use is committed.

use super::api::Api;
use super::body;
use super::caller::{AuthMethod, Caller};
use super::dialect::Dialect;
use super::problem::ProblemResponse;
use super::request::Origin;
use super::response::empty;
use crate::clock;
use bytes::Bytes;
use drover_api::drover::{Problem, code};
use drover_api::exec::{Decoder, Frame, NodeExec, Open, PAYLOAD_BYTES_MAX, websocket_accept};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::exec::{ExecUse, shortened};
use drover_core::model::tasks::task::TaskState;
use drover_core::state::{ClusterState, Command};
use drover_transport::client::{Body, BodyError};
use futures_util::stream::SplitSink;
use futures_util::{SinkExt, StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::{Frame as Piece, Incoming};
use hyper::header::{CONNECTION, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use hyper::http::request::Parts;
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use itertools::Itertools;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tracing::Instrument;

/// How long a client may take to send its first frame.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A quiet stream gets a ping this often, so that proxies keep it and a lost client is noticed.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(20);

/// How often a stream checks that the token of its caller is still valid.
const TOKEN_CHECK: Duration = Duration::from_secs(2);

/// How long a client may take to read the last frames. A connection that is closed while its input arrives would lose them.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const LOST: &str = "the connection to the task's node or to the leader was lost, or another master leads now";

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Handles the request of a client, or that of a master which forwards it.
pub(super) async fn serve(
    api: Arc<Api>,
    caller: &Caller,
    task: TaskId,
    mut request: Request<Incoming>,
    origin: &Origin,
) -> Response<Body> {
    let held = match take_permit(&api, caller) {
        Ok(held) => held,
        Err(problem) => {
            body::discard(request);
            return problem.into();
        }
    };
    if *origin == Origin::Master {
        let input = request.into_body().map_err(BodyError::from).boxed_unsync();
        let hold = move |piece: Piece<Bytes>| {
            let _held = &held;
            piece
        };
        return match open(&api, caller, task, input).await {
            Ok(output) => Response::new(output.map_frame(hold).boxed_unsync()),
            Err(problem) => problem.into(),
        };
    }
    let headers = request.headers();
    let is_websocket = headers.get(UPGRADE).is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"))
        && headers.get(SEC_WEBSOCKET_VERSION).is_some_and(|version| version == "13");
    let Some(accept) = headers.get(SEC_WEBSOCKET_KEY).filter(|_| is_websocket).map(|key| websocket_accept(key.as_bytes()))
    else {
        body::discard(request);
        let remedy = "use drover exec; a proxy must pass on the headers Upgrade and Connection, with HTTP/1.1";
        return ProblemResponse::bad_request("this route is a WebSocket").remedy(remedy).into();
    };
    let (upgrade, caller) = (hyper::upgrade::on(&mut request), caller.clone());
    let mut head = request.into_parts().0;
    head.headers.remove(UPGRADE);
    let session = async move {
        let Ok(connection) = upgrade.await else { return };
        let max = Some(1 + PAYLOAD_BYTES_MAX);
        let config = WebSocketConfig::default().max_message_size(max).max_frame_size(max);
        let socket = WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config)).await;
        relay(&api, &caller, task, &head, socket).await;
        drop(held);
    };
    tokio::spawn(session.in_current_span());
    let mut response = empty(StatusCode::SWITCHING_PROTOCOLS);
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, HeaderValue::try_from(accept).expect("base64 fits into a header"));
    response
}

/// Counts a stream until the result is dropped.
pub(super) fn take_permit(api: &Api, caller: &Caller) -> Result<impl Send + Sync + use<>, ProblemResponse> {
    api.exec_shares.try_take(caller, 1).zip(Arc::clone(&api.execs).try_acquire_owned().ok()).ok_or_else(|| {
        let max = super::api::EXECS_MAX;
        let error = format!("this master has {max} streams into tasks at a time, three quarters of them for one token");
        ProblemResponse::limit(StatusCode::SERVICE_UNAVAILABLE, error).remedy("close some of them")
    })
}

/// Passes frames in both directions until the client disconnects, or has received the last one.
async fn relay(api: &Api, caller: &Caller, task: TaskId, head: &Parts, socket: Socket) {
    let (mut to_client, mut from_client) = socket.split();
    let (to_task, input) = mpsc::channel(2);
    let input =
        StreamBody::new(ReceiverStream::new(input).map(|bytes: Bytes| Ok::<_, BodyError>(Piece::data(bytes)))).boxed_unsync();
    let receive = async {
        while let Some(Ok(message)) = from_client.next().await {
            let frame = match message {
                Message::Binary(bytes) => Frame::from_message(bytes).map_err(|error| error.to_string())?,
                Message::Text(_) => return Err("frames are binary messages".to_owned()),
                _ => continue,
            };
            // If the stream has ended, the other direction has the reason.
            to_task.send(frame.encode()).await.ok();
        }
        Ok::<(), String>(())
    };
    let send = async {
        let output = connect(api, caller, task, head, input).await?;
        pass_output(output, &mut to_client).await
    };
    let result = tokio::select! {
        result = receive => result,
        result = send => result,
        () = token_ends(api, caller) => Err("the token has expired or was revoked".to_owned()),
    };
    // This stops the command.
    drop(to_task);
    let close = async {
        if let Err(reason) = result {
            to_client.send(Message::Binary(Frame::Error(reason).to_message())).await.ok();
        }
        to_client.close().await.ok();
    };
    let drain = async { while let Some(Ok(_)) = from_client.next().await {} };
    timeout(CLOSE_TIMEOUT, futures_util::future::join(close, drain)).await.ok();
}

/// Returns after the last frame.
async fn pass_output(mut output: Body, to_client: &mut SplitSink<Socket, Message>) -> Result<(), String> {
    let mut decoder = Decoder::default();
    loop {
        while let Some(message) = decoder.next_message().map_err(|error| error.to_string())? {
            let is_last = Frame::from_message(message.clone()).is_ok_and(|frame| frame.is_last());
            if to_client.send(Message::Binary(message)).await.is_err() || is_last {
                return Ok(());
            }
        }
        match timeout(PING_INTERVAL, output.frame()).await {
            Ok(Some(Ok(piece))) => decoder.push(&piece.into_data().unwrap_or_default()),
            Ok(_) => return Err(LOST.to_owned()),
            Err(_) => to_client.send(Message::Ping(Bytes::new())).await.map_err(|error| error.to_string())?,
        }
    }
}

pub(super) async fn token_ends(api: &Api, caller: &Caller) {
    let AuthMethod::Token(hash) = &caller.auth_method else { return std::future::pending().await };
    loop {
        sleep(TOKEN_CHECK).await;
        if api.read(|state| Caller::with_token(state, hash, clock::now())).is_none() {
            return;
        }
    }
}

/// Opens the stream here or at the leader. Returns the agent's frames.
async fn connect(api: &Api, caller: &Caller, task: TaskId, head: &Parts, input: Body) -> Result<Body, String> {
    let problem = match api.forwarder.forward_upload(caller, head, input, Dialect::Drover, false).await {
        ControlFlow::Continue(input) => match open(api, caller, task, input).await {
            Ok(output) => return Ok(output),
            Err(response) => response.problem,
        },
        ControlFlow::Break(response) if response.status() == StatusCode::OK => return Ok(response.into_body()),
        ControlFlow::Break(response) => {
            let body = response.into_body().collect().await.map_err(|_| LOST.to_owned())?;
            serde_json::from_slice::<Problem>(&body.to_bytes()).map_err(|_| LOST.to_owned())?
        }
    };
    Err(in_one_line(problem))
}

pub(super) fn in_one_line(problem: Problem) -> String {
    let error = [Some(problem.error), problem.because].into_iter().flatten().join("; ");
    drover_api::exec::error_text(&error, problem.remedy.as_deref())
}

/// The leader's part. Nothing reaches the agent unless its record is committed.
pub(super) async fn open(api: &Api, caller: &Caller, task: TaskId, input: Body) -> Result<Body, ProblemResponse> {
    let first = timeout(OPEN_TIMEOUT, read_open(input)).await;
    let (open, input) = first.map_err(|_| ProblemResponse::bad_request("the first frame did not arrive within 10 s"))??;
    open.check().map_err(ProblemResponse::bad_request)?;
    let record = Command::RecordExec { task: task.clone(), what: use_of(&open), at: clock::now() };
    let (agent, host) = api.read(|state| node_of(state, &task))?;
    api.propose(caller, record).await?;
    let opened = api.agents.open_exec(&agent, NodeExec { task, open, by: caller.name.clone() }, input).await;
    opened.ok_or_else(|| {
        ProblemResponse::new(StatusCode::BAD_GATEWAY, code::UNKNOWN, format!("node {host} does not respond"))
            .remedy("drover nodes list")
    })
}

/// The first frame, and the body after it.
async fn read_open(mut input: Body) -> Result<(Open, Body), ProblemResponse> {
    let mut decoder = Decoder::default();
    loop {
        match decoder.next_frame().map_err(|error| ProblemResponse::bad_request(error.to_string()))? {
            Some(Frame::Open(open)) => {
                let read = stream::iter([Ok::<_, BodyError>(Piece::data(decoder.into_rest()))]);
                return Ok((open, StreamBody::new(read.chain(BodyStream::new(input))).boxed_unsync()));
            }
            None if let Some(Ok(piece)) = input.frame().await => decoder.push(&piece.into_data().unwrap_or_default()),
            _ => return Err(ProblemResponse::bad_request("the first frame must be of kind 0, and say what to open")),
        }
    }
}

/// The agent of a task that can be entered, and its host name.
fn node_of(state: &ClusterState, id: &TaskId) -> Result<(AgentId, String), ProblemResponse> {
    if !state.has(Feature::Exec) {
        let error = "the cluster's version has no exec, cp and forward yet";
        return Err(ProblemResponse::new(StatusCode::CONFLICT, code::VERSION, error).remedy("drover cluster raise-version"));
    }
    let task =
        state.tasks.get(id).ok_or_else(|| ProblemResponse::not_found(format!("task {id}")).remedy("drover tasks list"))?;
    let is_booting = task.visible_state() == TaskState::Starting && task.condition().is_some();
    if ![TaskState::Running, TaskState::Killing].contains(&task.visible_state()) && !is_booting {
        return Err(ProblemResponse::conflict(format!("task {id} is not running")).remedy(format!("drover why {id}")));
    }
    let can = |ability| state.agents.get(&task.agent).is_some_and(|agent| agent.info.can(ability));
    if !can(Ability::Exec) {
        // Both came with the same release, and no configuration turns off restarts.
        let why = if can(Ability::Restarts) { "it has `exec = false` in [agent]" } else { "its drover is too old" };
        return Err(ProblemResponse::conflict(format!("node {} does not allow exec, cp and forward: {why}", task.host)));
    }
    Ok((task.agent.clone(), task.host.clone()))
}

fn use_of(open: &Open) -> ExecUse {
    match open {
        Open::Command { command, .. } => {
            ExecUse::Command(shortened(&shlex::try_join(command.iter().map(String::as_str)).unwrap_or_default()))
        }
        Open::Forward { port } => ExecUse::Forward(*port),
        Open::CopyFrom { path } => ExecUse::CopyFrom(shortened(path)),
        Open::CopyTo { path } => ExecUse::CopyTo(shortened(path)),
    }
}
