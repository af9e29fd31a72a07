//! `drover exec`: a command or a shell in a running task. `cp` and `forward` use the same [`session`].

pub(crate) mod cp;
pub(crate) mod forward;
mod session;

use crate::client::Client;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use drover_api::exec::{Frame, Open, Size, Terminal};
use rustix::termios::{self, OptionalActions, Termios};
use session::{Input, Session};
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::{AsFd, BorrowedFd};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

/// The exit code if drover fails, and not the command. ssh has the same.
const OWN_FAILURE: Exit = Exit::Process(255);

/// So many signals go to the command. The next one disconnects, which stops a command that ignores them.
const SIGNALS_MAX: usize = 2;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
The command has the task's user, environment, files and network. drover exits with its exit code, or with 255 if drover itself fails.

Examples:
  drover exec /shop/web                              a shell in one of its instances
  drover exec /shop/db -- pg_dump shop > shop.sql
  drover exec /shop/db:1 -- psql                     in the instance with the number 1
  drover exec backup -- ps ax                        in the running run of a job")]
pub(crate) struct ExecArgs {
    /// An app, `APP:INSTANCE`, a job, a run or a task
    #[arg(value_name = "APP|TASK")]
    name: String,
    /// Give the command a terminal [default: if standard input and output are one]
    #[arg(short = 't', long)]
    tty: bool,
    /// Give the command no terminal
    #[arg(short = 'T', long, conflicts_with = "tty")]
    no_tty: bool,
    /// Input is always passed on; accepted for those who know `docker exec -it`
    #[arg(short = 'i', long = "interactive", hide = true)]
    _interactive: bool,
    /// The program and its arguments [default: a shell]
    #[arg(trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The terminal of standard input passes on every key until this is dropped.
struct RawMode(Termios);

/// `drover exec`.
pub(crate) async fn run(context: &CommandContext, args: ExecArgs) -> Result<Exit, Failure> {
    let result = async {
        let task = session::running_task(&context.client, &args.name).await?;
        attach(&context.client, &task, args.command, (args.tty || args.no_tty).then_some(args.tty)).await
    };
    result.await.map_err(|failure| Failure { exit: OWN_FAILURE, ..failure })
}

/// Runs a command in a task with the standard streams and the signals of this process. `terminal`: `None` to decide by these streams.
#[allow(clippy::disallowed_methods, reason = "the command's output is passed on as it is")]
pub(crate) async fn attach(client: &Client, task: &str, command: Vec<String>, terminal: Option<bool>) -> Result<Exit, Failure> {
    let has_terminal = terminal.unwrap_or_else(|| io::stdin().is_terminal() && io::stdout().is_terminal());
    let term = std::env::var("TERM").ok().filter(|term| !term.is_empty()).unwrap_or_else(|| "xterm".to_owned());
    let unusable = |error: io::Error| Failure::new(Exit::Failed, "the standard streams cannot be used").caused_by(&error);
    let unbuffered = |stream: BorrowedFd| stream.try_clone_to_owned().map(File::from).map_err(unusable);
    let mut stdin = unbuffered(io::stdin().as_fd())?;
    let (mut stdout, mut stderr) = (unbuffered(io::stdout().as_fd())?, unbuffered(io::stderr().as_fd())?);
    let socket = session::connect(client, task).await?;
    let listen = |number| signal(SignalKind::from_raw(number)).map_err(unusable);
    let (mut hangup, mut interrupt, mut quit, mut terminate) = (listen(1)?, listen(2)?, listen(3)?, listen(15)?);
    let mut resized = signal(SignalKind::window_change()).map_err(unusable)?;
    let open = Open::Command { command, terminal: has_terminal.then(|| Terminal { term, size: size() }) };
    let raw_mode = has_terminal.then(RawMode::enter).flatten();
    let (Session { input, control, mut output }, running) = session::start(socket, open);
    // A read cannot be cancelled, so the thread stays until the process exits.
    let (report, unreadable) = oneshot::channel();
    std::thread::spawn(move || {
        let mut input = Input(input);
        // Dropping it would tell the command that it has all its input.
        if let Err(error) = input.copy_from(&mut stdin) {
            std::mem::forget(input);
            report.send(error).ok();
        }
    });
    let written = tokio::task::spawn_blocking(move || -> io::Result<()> {
        while let Some(frame) = output.blocking_recv() {
            match frame {
                Frame::Stdout(bytes) => stdout.write_all(&bytes)?,
                Frame::Stderr(bytes) => stderr.write_all(&bytes).unwrap_or(()),
                _ => {}
            }
        }
        Ok(())
    });
    let is_raw = raw_mode.is_some();
    let signals = async {
        let mut sent = 0;
        loop {
            let number: u8 = tokio::select! {
                _ = hangup.recv() => return 1,
                _ = interrupt.recv() => 2,
                _ = quit.recv() => 3,
                _ = terminate.recv() => 15,
                _ = resized.recv(), if has_terminal => {
                    send(&control, Frame::Resize(size()));
                    continue;
                }
            };
            // In raw mode the keys go to the command, so a signal is meant for this process.
            if is_raw || sent == SIGNALS_MAX {
                return number;
            }
            sent += 1;
            send(&control, Frame::Signal(number));
        }
    };
    let finished = async {
        let code = running.await;
        match written.await {
            Ok(Err(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Exit::BrokenPipe.code()),
            Ok(Err(error)) => Err(Failure::output_failed(&error)),
            _ => code,
        }
    };
    let code: Result<u8, Failure> = tokio::select! {
        code = finished => code,
        number = signals => Ok(128 + number),
        Ok(error) = unreadable => Err(unusable(error)),
    };
    code.map(Exit::Process)
}

/// Runs a command without input in an instance of an app, and returns its exit code. `output` gets the last `bytes_max` bytes of both streams.
pub(crate) async fn capture(
    client: &Client,
    app: &str,
    command: Vec<String>,
    output: &mut Vec<u8>,
    bytes_max: usize,
) -> Result<u8, Failure> {
    let socket = session::connect(client, &session::running_task(client, app).await?).await?;
    let (Session { input, control: _control, output: mut frames }, running) =
        session::start(socket, Open::Command { command, terminal: None });
    drop(input);
    let collect = async {
        while let Some(frame) = frames.recv().await {
            if let Frame::Stdout(bytes) | Frame::Stderr(bytes) = frame {
                output.extend_from_slice(&bytes);
                output.drain(..output.len().saturating_sub(bytes_max));
            }
        }
    };
    tokio::join!(running, collect).0
}

fn send(control: &mpsc::UnboundedSender<Frame>, frame: Frame) {
    // An error means that the command has exited.
    control.send(frame).ok();
}

fn size() -> Size {
    let size = termios::tcgetwinsize(io::stdin()).ok().filter(|size| size.ws_row > 0 && size.ws_col > 0);
    size.map_or(Size { rows: 24, columns: 80 }, |size| Size { rows: size.ws_row, columns: size.ws_col })
}

impl RawMode {
    /// `None` if standard input is not a terminal.
    fn enter() -> Option<Self> {
        let before = termios::tcgetattr(io::stdin()).ok()?;
        let mut raw = before.clone();
        raw.make_raw();
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &raw).ok().map(|()| Self(before))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // An error means that the terminal is gone.
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.0).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, FromArgMatches};

    #[test]
    fn options_after_the_program_belong_to_the_command() {
        for (line, tty, command) in [
            ("exec -it /db -- sh", true, "sh"),
            ("exec /db -t psql -U shop", true, "psql -U shop"),
            ("exec /db ls -t -- x", false, "ls -t -- x"),
            ("exec /db", false, ""),
        ] {
            let matches = ExecArgs::augment_args(clap::Command::new("exec")).try_get_matches_from(line.split(' ')).unwrap();
            let args = ExecArgs::from_arg_matches(&matches).unwrap();
            assert_eq!((args.name.as_str(), args.tty, args.command.join(" ").as_str()), ("/db", tty, command), "{line}");
        }
    }
}
