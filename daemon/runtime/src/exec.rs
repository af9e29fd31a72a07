//! `droverd exec`: the program of the unit of one stream into a task (`drover_agent::inspect::exec`). Its standard input is a socket with the frames
//! of [`drover_api::exec`] in both directions.
//!
//! Without an image, systemd has given it the task's user and sandbox. With an image, `droverd image exec` does the same work from outside
//! the container.

mod process;
mod relay;

pub(crate) use process::{Pipes, Process, Unstarted};

use anyhow::{Context, bail};
use drover_api::exec::{Frame, Open, Terminal};
use relay::{Ends, Work};
use rustix::process::Pid;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// What runs without a command: the first that exists.
pub(crate) const SHELLS: [&str; 5] = ["bash", "sh", "/bin/bash", "/bin/sh", "/busybox/sh"];

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Where the task may listen, besides on its loopback interface.
    #[arg(long)]
    address: Option<IpAddr>,
}

/// Where a task runs: in the sandbox of this process, or in a container.
pub(crate) trait Place {
    /// Starts a program, as a child of this process and as the leader of a new session.
    fn start(&self, command: &[&str], terminal: Option<&Terminal>) -> anyhow::Result<Result<Process, Unstarted>>;

    /// Gives this process the task's files, network and rights. It has only one thread.
    fn enter(&self) -> anyhow::Result<()>;

    /// Asks a command to exit, or makes a step towards that. Called repeatedly, until it has exited.
    fn hang_up(&self, command: Pid, is_first: bool);
}

/// The sandbox of this process.
struct Here;

impl Place for Here {
    fn start(&self, command: &[&str], terminal: Option<&Terminal>) -> anyhow::Result<Result<Process, Unstarted>> {
        process::start(command, terminal)
    }

    fn enter(&self) -> anyhow::Result<()> {
        Ok(())
    }

    fn hang_up(&self, command: Pid, is_first: bool) {
        if is_first {
            process::signal(command, nix::sys::signal::Signal::SIGHUP as i32);
        }
    }
}

/// Serves the stream in a task without an image.
pub fn main(options: Options) -> ExitCode {
    serve(&options, &Here).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        ExitCode::FAILURE
    })
}

/// Serves the stream. The caller prints an error, and the agent sends it to the client.
pub(crate) fn serve(options: &Options, place: &dyn Place) -> anyhow::Result<ExitCode> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let ends = match read_open(&mut socket).context("this command is only for units that the agent starts")? {
        Open::Command { command, terminal } => match start(place, &command, terminal.as_ref())? {
            Ok(Process { pid, input, output, errors }) => {
                Ends { input, output, errors, work: Work::Command { pid, has_terminal: terminal.is_some() } }
            }
            Err(Unstarted { reason, code }) => {
                let message = match terminal {
                    Some(_) => Frame::Stdout(format!("drover: {reason}\r\n").into()),
                    None => Frame::Stderr(format!("drover: {reason}\n").into()),
                };
                [Frame::Started, message, Frame::Exit(code)].iter().try_for_each(|frame| socket.write_all(&frame.encode()))?;
                return Ok(ExitCode::SUCCESS);
            }
        },
        Open::Forward { port } => {
            place.enter()?;
            let connection = connect(options.address, port)?;
            Ends { input: connection.try_clone()?.into(), output: connection.into(), errors: None, work: Work::Connection }
        }
        Open::CopyFrom { path } => {
            copy(place, Box::new(move |_, mut output| Ok(drover_volumes::pack(Path::new(&path), &mut output)?)))?
        }
        Open::CopyTo { path } => {
            copy(place, Box::new(move |mut input, _| Ok(drover_volumes::unpack(Path::new(&path), &mut input)?)))?
        }
    };
    relay::run(socket, ends, &|command, is_first| place.hang_up(command, is_first))?;
    Ok(ExitCode::SUCCESS)
}

/// Reads the first frame, and nothing after it.
fn read_open(socket: &mut UnixStream) -> anyhow::Result<Open> {
    let mut length = [0; 4];
    socket.read_exact(&mut length)?;
    let mut message = Vec::new();
    Read::take(socket, u32::from_be_bytes(length).into()).read_to_end(&mut message)?;
    match Frame::from_message(message.into())? {
        Frame::Open(open) => Ok(open),
        _ => bail!("the first frame is not an order"),
    }
}

fn start(place: &dyn Place, command: &[String], terminal: Option<&Terminal>) -> anyhow::Result<Result<Process, Unstarted>> {
    if !command.is_empty() {
        return place.start(&command.iter().map(String::as_str).collect::<Vec<_>>(), terminal);
    }
    for shell in SHELLS {
        if let Ok(process) = place.start(&[shell], terminal)? {
            return Ok(Ok(process));
        }
    }
    Ok(Err(Unstarted::missing("the task has no shell, neither bash nor sh: name one of its programs after --".to_owned())))
}

fn connect(address: Option<IpAddr>, port: u16) -> anyhow::Result<TcpStream> {
    let connect = |address: IpAddr| TcpStream::connect_timeout(&SocketAddr::new(address, port), CONNECT_TIMEOUT);
    let connection = connect(Ipv4Addr::LOCALHOST.into()).or_else(|error| {
        address.into_iter().chain([Ipv6Addr::LOCALHOST.into()]).find_map(|address| connect(address).ok()).ok_or(error)
    });
    let connection = connection.with_context(|| format!("cannot connect to port {port} of the task"))?;
    connection.set_nodelay(true)?;
    Ok(connection)
}

/// A copy, with its input and its output.
type Job = Box<dyn FnOnce(PipeReader, PipeWriter) -> anyhow::Result<()> + Send>;

/// Starts a copy in a thread, which behaves like a command.
fn copy(place: &dyn Place, job: Job) -> anyhow::Result<Ends> {
    place.enter()?;
    let (own, Pipes { input, output, mut errors }) = Pipes::new()?;
    let (finished, code) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let result = job(input, output);
        // Both only fail if the stream is closed.
        if let Err(error) = &result {
            writeln!(errors, "{error:#}").ok();
        }
        drop(errors);
        finished.send(u8::from(result.is_err())).ok();
    })?;
    let [input, output, errors] = own;
    Ok(Ends { input, output, errors: Some(errors), work: Work::Copy(code) })
}
