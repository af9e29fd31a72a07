//! Converts between the frames of the agent's socket and the streams of a command, a copy or a connection.
//!
//! Input waits in a queue, which the client's window bounds, so a signal arrives while the command does not read. Output is read only as
//! fast as the socket accepts it.

use super::process;
use anyhow::{Context, ensure};
use drover_api::exec::{Decoder, Frame, PAYLOAD_BYTES_MAX, STDIN_WINDOW_BYTES};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use rustix::process::{Pid, WaitOptions, waitpid};
use std::cell::Cell;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as BlockingStream;
use std::time::{Duration, Instant};
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio_util::bytes::Bytes;
use tokio_util::sync::CancellationToken;

/// How long children that outlive the command may still write, such as the last program of `exec > >(gzip)`.
const LINGER: Duration = Duration::from_millis(500);

/// Most bytes that are sent after that. No pipe holds more, unless root has enlarged it.
const REST_BYTES_MAX: usize = 1 << 20;

/// How long a command may take to exit when its stream is closed, and the time between two steps.
const HANG_UP_TIMEOUT: Duration = Duration::from_secs(1);
const HANG_UP_INTERVAL: Duration = Duration::from_millis(2);

/// The character that a terminal treats as the end of input.
const END_OF_INPUT: u8 = 4;

/// The streams of some work.
pub(super) struct Ends {
    pub(super) input: OwnedFd,
    pub(super) output: OwnedFd,
    pub(super) errors: Option<OwnedFd>,
    pub(super) work: Work,
}

/// What reads and writes them.
pub(super) enum Work {
    /// A child of this process.
    Command { pid: Pid, has_terminal: bool },
    /// A thread, which sends an exit code.
    Copy(oneshot::Receiver<u8>),
    /// The other end of a TCP connection.
    Connection,
}

struct Relay {
    to_agent: Mutex<OwnedWriteHalf>,
    /// The command, until it is reaped. After that its number may be that of another process.
    command: Cell<Option<Pid>>,
    /// Keeps the input open until the client has ended it. After a disconnect the command must not take a part of it for all.
    open_input: Cell<Option<OwnedFd>>,
    has_terminal: bool,
    is_connection: bool,
    /// Bytes of input that have not been reported as consumed.
    queued: Cell<usize>,
    /// Cancelled when no more output is awaited.
    finished: CancellationToken,
}

/// Returns after the last frame, or when the stream is closed or the unit is stopped. Then it stops the command with `hang_up`.
pub(super) fn run(socket: BlockingStream, ends: Ends, hang_up: &dyn Fn(Pid, bool)) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let _context = runtime.enter();
    socket.set_nonblocking(true)?;
    let (from_agent, to_agent) = UnixStream::from_std(socket)?.into_split();
    let (command, has_terminal) = match ends.work {
        Work::Command { pid, has_terminal } => (Some(pid), has_terminal),
        Work::Copy(_) | Work::Connection => (None, false),
    };
    let relay = Relay {
        to_agent: Mutex::new(to_agent),
        command: Cell::new(command),
        open_input: Cell::new(Some(ends.input.try_clone()?)),
        has_terminal,
        is_connection: matches!(ends.work, Work::Connection),
        queued: Cell::new(0),
        finished: CancellationToken::new(),
    };
    // Keeps a terminal open, which would otherwise send a signal of its own.
    let output = watch(ends.output)?;
    let (input, errors) = (watch(ends.input)?, ends.errors.map(watch).transpose()?);
    let result = runtime.block_on(relay.run(from_agent, input, &output, errors.as_ref(), ends.work));
    let (deadline, mut is_first) = (Instant::now() + HANG_UP_TIMEOUT, true);
    while let Some(command) = relay.command.get().filter(|_| Instant::now() < deadline) {
        hang_up(command, std::mem::take(&mut is_first));
        std::thread::sleep(HANG_UP_INTERVAL);
        relay.reap()?;
    }
    // systemd would only do that when this process has exited, and so has closed the input.
    if let Some(command) = relay.command.get() {
        process::signal(command, nix::sys::signal::Signal::SIGKILL as i32);
    }
    result
}

impl Relay {
    async fn run(
        &self,
        from_agent: OwnedReadHalf,
        input: AsyncFd<OwnedFd>,
        output: &AsyncFd<OwnedFd>,
        errors: Option<&AsyncFd<OwnedFd>>,
        work: Work,
    ) -> anyhow::Result<()> {
        let mut stop = signal(SignalKind::terminate())?;
        self.send(Frame::Started).await?;
        let (queue, queued) = mpsc::unbounded_channel();
        let (input_closed, outputs_closed) = (CancellationToken::new(), CancellationToken::new());
        let feeding = async {
            self.feed(queued, input).await?;
            input_closed.cancel();
            std::future::pending::<io::Result<()>>().await
        };
        let outputs = async {
            tokio::try_join!(self.drain(Some(output), Frame::Stdout), self.drain(errors, Frame::Stderr))?;
            outputs_closed.cancel();
            if self.is_connection { self.send(Frame::StdoutEnd).await } else { Ok(()) }
        };
        let exit = async {
            match work {
                Work::Connection => input_closed.cancelled().await,
                Work::Copy(code) => return Ok(code.await.unwrap_or(1)),
                Work::Command { .. } => {
                    let code = self.wait().await?;
                    tokio::time::timeout(LINGER, outputs_closed.cancelled()).await.ok();
                    self.finished.cancel();
                    return Ok(code);
                }
            }
            io::Result::Ok(0)
        };
        let whole = async {
            let (code, ()) = tokio::try_join!(exit, outputs)?;
            self.send(Frame::Exit(code)).await
        };
        tokio::select! {
            result = whole => Ok(result?),
            result = feeding => Ok(result?),
            result = self.receive(from_agent, queue, output) => result,
            _ = stop.recv() => Ok(()),
        }
    }

    async fn send(&self, frame: Frame) -> io::Result<()> {
        self.to_agent.lock().await.write_all(&frame.encode()).await
    }

    /// Reads frames until the agent closes the socket.
    async fn receive(
        &self,
        mut from_agent: OwnedReadHalf,
        queue: mpsc::UnboundedSender<Bytes>,
        terminal: &AsyncFd<OwnedFd>,
    ) -> anyhow::Result<()> {
        let (mut decoder, mut piece, mut queue) = (Decoder::default(), Vec::with_capacity(2 * PAYLOAD_BYTES_MAX), Some(queue));
        while let Ok(1..) = from_agent.read_buf(&mut piece).await {
            decoder.push(&piece);
            piece.clear();
            while let Some(frame) = decoder.next_frame()? {
                match (frame, self.command.get()) {
                    (Frame::Stdin(bytes), _) if !bytes.is_empty() => {
                        self.queued.set(self.queued.get() + bytes.len());
                        ensure!(self.queued.get() <= STDIN_WINDOW_BYTES, "the client has sent more input than it may");
                        queue.as_ref().context("the client has sent input after its end")?.send(bytes)?;
                    }
                    (Frame::StdinEnd, _) => queue = None,
                    (Frame::Resize(size), _) if self.has_terminal => process::resize(terminal.get_ref(), size)?,
                    (Frame::Signal(number), Some(command)) => process::signal(command, number.into()),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Writes the queue to the input, and closes that at its end.
    async fn feed(&self, mut queue: mpsc::UnboundedReceiver<Bytes>, input: AsyncFd<OwnedFd>) -> io::Result<()> {
        // Each error of a write means that the reader has closed its end. The rest of the input is then dropped.
        while let Some(bytes) = queue.recv().await {
            write_all(&input, &bytes).await.ok();
            self.queued.set(self.queued.get() - bytes.len());
            self.send(Frame::Consumed(bytes.len() as u32)).await?;
        }
        self.open_input.set(None);
        if self.has_terminal {
            write_all(&input, &[END_OF_INPUT]).await.ok();
        } else if self.is_connection {
            rustix::net::shutdown(&input, rustix::net::Shutdown::Write).ok();
        }
        Ok(())
    }

    /// Sends an output until its end. When none is awaited any more, it still sends what has been written.
    async fn drain(&self, output: Option<&AsyncFd<OwnedFd>>, frame: fn(Bytes) -> Frame) -> io::Result<()> {
        let Some(output) = output else { return Ok(()) };
        let (mut piece, mut rest) = (vec![0; PAYLOAD_BYTES_MAX], REST_BYTES_MAX);
        while rest > 0 {
            let read = tokio::select! {
                biased;
                () = self.finished.cancelled() => None,
                read = output.async_io(Interest::READABLE, |from| Ok(nix::unistd::read(from, &mut piece)?)) => Some(read.ok()),
            };
            let length = read.unwrap_or_else(|| nix::unistd::read(output, &mut piece).ok());
            // A terminal reports its end as an error.
            let Some(length @ 1..) = length else { break };
            if read.is_none() {
                rest = rest.saturating_sub(length);
            }
            self.send(frame(Bytes::copy_from_slice(&piece[..length]))).await?;
        }
        Ok(())
    }

    async fn wait(&self) -> io::Result<u8> {
        let mut children = signal(SignalKind::child())?;
        loop {
            match self.reap()? {
                Some(code) => return Ok(code),
                None => _ = children.recv().await,
            }
        }
    }

    /// Returns the exit code of the command if it has exited.
    fn reap(&self) -> io::Result<Option<u8>> {
        let Some((_, status)) = waitpid(self.command.get(), WaitOptions::NOHANG)? else { return Ok(None) };
        self.command.set(None);
        let code = status.exit_status().or(status.terminating_signal().map(|signal| 128 + signal));
        Ok(Some(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)))
    }
}

#[expect(deprecated, reason = "an OwnedFd keeps its descriptor, which is all that the unsafe replacement requires")]
fn watch(stream: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    fcntl(&stream, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    AsyncFd::new(stream)
}

async fn write_all(to: &AsyncFd<OwnedFd>, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        let mut guard = to.writable().await?;
        // A full terminal without a reader would be ready for ever.
        if guard.ready().is_write_closed() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        if let Ok(written) = guard.try_io(|to| Ok(nix::unistd::write(to, bytes)?)) {
            bytes = &bytes[written?..];
        }
    }
    Ok(())
}
