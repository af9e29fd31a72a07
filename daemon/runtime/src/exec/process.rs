//! Starts the command of a stream, with pipes or a terminal.

use anyhow::Context;
use drover_api::exec::{Size, Terminal};
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::stat::{Mode, fchmod};
use rustix::process::Pid;
use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, OwnedFd};
use std::process::Command;

/// Capacity of the pipes for data. With the default, there are four times as many system calls.
const PIPE_BYTES: i32 = 256 << 10;

/// A command that runs, with the other ends of its streams.
pub(crate) struct Process {
    pub(crate) pid: Pid,
    pub(crate) input: OwnedFd,
    pub(crate) output: OwnedFd,
    /// `None` with a terminal.
    pub(crate) errors: Option<OwnedFd>,
}

/// A command that cannot be executed.
pub(crate) struct Unstarted {
    pub(crate) reason: String,
    /// The exit code that a shell has for it.
    pub(crate) code: u8,
}

/// The streams of a command without a terminal.
pub(crate) struct Pipes {
    pub(crate) input: PipeReader,
    pub(crate) output: PipeWriter,
    pub(crate) errors: PipeWriter,
}

impl Process {
    pub(crate) fn with_pipes(pid: Pid, [input, output, errors]: [OwnedFd; 3]) -> Self {
        Self { pid, input, output, errors: Some(errors) }
    }

    pub(crate) fn with_terminal(pid: Pid, master: OwnedFd, size: Size) -> io::Result<Self> {
        resize(&master, size)?;
        Ok(Self { pid, input: master.try_clone()?, output: master, errors: None })
    }
}

impl Unstarted {
    pub(crate) fn missing(reason: String) -> Self {
        Self { reason, code: 127 }
    }
}

impl Pipes {
    /// Returns the other ends too, in the same order.
    pub(crate) fn new() -> io::Result<([OwnedFd; 3], Self)> {
        let ((input, to_input), (from_output, output), (from_errors, errors)) = (io::pipe()?, io::pipe()?, io::pipe()?);
        let own: [OwnedFd; 3] = [to_input.into(), from_output.into(), from_errors.into()];
        // The command may have another user, and open `/dev/stdin` or `/dev/stdout`.
        own.iter().try_for_each(|pipe| fchmod(pipe, Mode::from_bits_truncate(0o666)))?;
        for pipe in &own[..2] {
            // A user with many pipes keeps the default.
            fcntl(pipe, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES)).ok();
        }
        Ok((own, Self { input, output, errors }))
    }

    pub(crate) fn give_to(self, command: &mut Command) {
        command.stdin(self.input).stdout(self.output).stderr(self.errors);
    }
}

/// Starts a command in the sandbox of this process.
pub(super) fn start(words: &[&str], terminal: Option<&Terminal>) -> anyhow::Result<Result<Process, Unstarted>> {
    let (program, arguments) = words.split_first().context("the command is empty")?;
    let mut command = Command::new(program);
    drover_syscalls::lead_session(command.args(arguments), terminal.is_some());
    let spawn = |mut command: Command| {
        command.spawn().map(|child| Pid::from_child(&child)).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Unstarted::missing(format!("{program} is not found in the task")),
            _ => Unstarted { reason: format!("{program} cannot be executed: {error}"), code: 126 },
        })
    };
    let Some(Terminal { term, size }) = terminal else {
        let (own, pipes) = Pipes::new()?;
        pipes.give_to(&mut command);
        return Ok(spawn(command).map(|pid| Process::with_pipes(pid, own)));
    };
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = openpt(flags).context("cannot open a terminal")?;
    unlockpt(&master)?;
    resize(&master, *size)?;
    let slave = ioctl_tiocgptpeer(&master, flags).context("cannot open a terminal")?;
    command.env("TERM", term).stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave);
    Ok(match spawn(command) {
        Ok(pid) => Ok(Process::with_terminal(pid, master, *size)?),
        Err(unstarted) => Err(unstarted),
    })
}

pub(super) fn resize(master: &dyn AsFd, Size { rows, columns }: Size) -> io::Result<()> {
    Ok(tcsetwinsize(master, Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })?)
}

/// Sends a signal to the process group of a command, as a terminal does. Real-time signals are ignored.
pub(super) fn signal(command: Pid, number: i32) {
    if let Some(signal) = rustix::process::Signal::from_named_raw(number) {
        // A command that crun has started without a terminal does not lead its group. The calls fail if the command has exited.
        match rustix::process::getpgid(Some(command)) {
            Ok(group) if group != rustix::process::getpgrp() => rustix::process::kill_process_group(group, signal).ok(),
            _ => rustix::process::kill_process(command, signal).ok(),
        };
    }
}
