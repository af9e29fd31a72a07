//! The client's side of a [stream into a task](drover_api::exec). Callers see channels, which threads and tasks can both use.

use crate::client::{Client, own_code};
use crate::exit::{Exit, Failure};
use crate::names;
use bytes::Bytes;
use drover_api::drover::{TaskState, code};
use drover_api::exec::{Frame, Open, PAYLOAD_BYTES_MAX, STDIN_WINDOW_BYTES};
use drover_api::routes;
use drover_api::system::Condition;
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use rustix::event::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, Read, Write};
use tokio::sync::{Semaphore, mpsc};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

/// Pieces that wait in each direction.
const QUEUED_MAX: usize = 8;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// The ends of a stream.
pub(super) struct Session {
    /// Pieces of at most [`PAYLOAD_BYTES_MAX`]. Dropping it ends the input.
    pub(super) input: mpsc::Sender<Bytes>,
    /// Signals and sizes. They overtake input that waits.
    pub(super) control: mpsc::UnboundedSender<Frame>,
    /// `Stdout`, `Stderr` and `StdoutEnd`.
    pub(super) output: mpsc::Receiver<Frame>,
}

/// [`Session::input`] for a thread.
pub(super) struct Input(pub(super) mpsc::Sender<Bytes>);

/// The id of the task that a complete name means: for an app or a job, one that runs.
pub(super) async fn running_task(client: &Client, name: &str) -> Result<String, Failure> {
    if names::split_instance(name).is_some() {
        return names::exact_task_of(client, name).await.map(|task| task.id);
    }
    let app = format!("/{}", name.trim_matches('/'));
    let target = routes::ListTasks::at();
    // `forward` asks for each connection, so the master filters. The id of a run is `JOB@SLOT`.
    let search = name.split(['@', '/']).next().unwrap_or_default();
    let all = client.read(if name.starts_with('/') { target.with("app", &app) } else { target.with("search", search) }).await?;
    let named = all.tasks.iter().filter(|task| {
        (task.app.as_ref() == Some(&app) && task.one_off.is_none())
            || [&task.job, &task.run].iter().any(|other| other.as_deref() == Some(name))
    });
    // A system that is still starting reports what it waits for, and that is when users need a shell in it.
    let is_booting = |state, text: &str| state == TaskState::Starting && !matches!(Condition::parse(text), Condition::Runs(_));
    let named: Vec<_> =
        named.filter(|task| task.state == TaskState::Running || is_booting(task.state, &task.status_text)).collect();
    if named.iter().any(|task| task.app.is_some()) && named.iter().any(|task| task.job.is_some()) {
        return Err(Failure::new(Exit::NotFound, format!("{name:?} is an app and a job"))
            .remedy(format!("{app} for the app, or the job's task from `drover tasks list`"))
            .code(own_code::AMBIGUOUS));
    }
    if let Some(task) = named.iter().min_by_key(|task| (task.ending.is_some(), !task.up, task.state != TaskState::Running)) {
        return Ok(task.id.clone());
    }
    match names::exact_task_of(client, name).await {
        Err(failure) if failure.code.as_deref() == Some(code::NOT_FOUND) => {
            // The name of a similar app helps more than the ids of its tasks.
            let of_apps = names::exact_app(client, name).await.err();
            let of_apps = of_apps.filter(|other| other.code == failure.code && !other.because.is_empty());
            Err(Failure { error: format!("no task of {name:?} is running"), ..of_apps.unwrap_or(failure) })
        }
        result => result.map(|task| task.id),
    }
}

/// Connects to a master.
pub(super) async fn connect(client: &Client, task: &str) -> Result<Socket, Failure> {
    let connection = client.open_websocket(routes::Exec::at(task)).await?;
    Ok(WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Client, None).await)
}

/// The future moves the frames, and returns the exit code. Dropping it stops the command.
pub(super) fn start(socket: Socket, open: Open) -> (Session, impl Future<Output = Result<u8, Failure>>) {
    let (input, mut pieces) = mpsc::channel::<Bytes>(QUEUED_MAX);
    let (control, mut controls) = mpsc::unbounded_channel();
    let (to_output, output) = mpsc::channel(QUEUED_MAX);
    let running = async move {
        open.check().map_err(|error| Failure::new(Exit::Usage, error))?;
        let (mut to_master, mut from_master) = socket.split();
        let window = Semaphore::new(STDIN_WINDOW_BYTES);
        let send = async {
            let (mut frame, mut has_input) = (Frame::Open(open), true);
            while to_master.send(Message::Binary(frame.to_message())).await.is_ok() {
                let next_piece = async {
                    let mut room = window.acquire_many(PAYLOAD_BYTES_MAX as u32).await.ok()?;
                    let piece = pieces.recv().await?;
                    room.split(piece.len())?.forget();
                    Some(piece)
                };
                frame = tokio::select! {
                    biased;
                    Some(control) = controls.recv() => control,
                    piece = next_piece, if has_input => piece.map_or(Frame::StdinEnd, Frame::Stdin),
                    else => break,
                };
                has_input &= frame != Frame::StdinEnd;
            }
            // The other direction has the result.
            std::future::pending::<Result<u8, Failure>>().await
        };
        let receive = async {
            while let Some(Ok(message)) = from_master.next().await {
                let Message::Binary(message) = message else { continue };
                match Frame::from_message(message).map_err(|error| Failure::new(Exit::Failed, error.to_string()))? {
                    Frame::Exit(code) => return Ok(code),
                    Frame::Error(reason) => {
                        let (error, remedy) = drover_api::exec::error_parts(&reason);
                        return Err(Failure { remedy: remedy.map(str::to_owned), ..Failure::new(Exit::Failed, error) });
                    }
                    Frame::Consumed(bytes) => {
                        window.add_permits((bytes as usize).min(STDIN_WINDOW_BYTES.saturating_sub(window.available_permits())));
                    }
                    frame @ (Frame::Stdout(_) | Frame::Stderr(_) | Frame::StdoutEnd) => {
                        to_output.send(frame).await.map_err(|_| Failure::broken_pipe())?;
                    }
                    _ => {}
                }
            }
            Err(Failure::new(Exit::Unavailable, "the connection to the master was lost").code(own_code::UNREACHABLE))
        };
        tokio::select! {
            result = receive => result,
            result = send => result,
        }
    };
    (Session { input, control, output }, running)
}

impl Input {
    /// Sends each piece when it has been read, until the source or the stream ends.
    pub(super) fn copy_from(&mut self, source: &mut File) -> io::Result<()> {
        let mut buffer = vec![0; PAYLOAD_BYTES_MAX];
        loop {
            match source.read(&mut buffer) {
                Ok(length @ 1..) if self.write_all(&buffer[..length]).is_ok() => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // Another process that shares the stream has made it non-blocking.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&*source, PollFlags::IN)], None))?;
                }
                // nohup leaves an input that is only open for writing.
                Err(error) if error.raw_os_error() != Some(rustix::io::Errno::BADF.raw_os_error()) => return Err(error),
                _ => return Ok(()),
            }
        }
    }
}

impl Write for Input {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PAYLOAD_BYTES_MAX)];
        self.0.blocking_send(Bytes::copy_from_slice(piece)).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
