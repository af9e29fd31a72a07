//! Runs the command of a health check in a container.
//!
//! At the timeout systemd sends SIGTERM to this process only. If it killed all processes together, the children would fall to
//! process 1 of the container, which may never reap them. So they are killed from the leaves up, and each parent reaps its own.

use super::crun::{ID, crun_beside, keep_mounts_private};
use super::files::read_json;
use super::login::set_command;
use anyhow::Context;
use drover_agent::NodeImages;
use drover_core::node::unit::container_directory;
use nix::sys::signal::{SigSet, Signal, raise};
use rustix::process::{Pid, Resource, Rlimit, kill_process, prlimit};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, ExitCode};
use std::time::Duration;

/// Time in which a parent can reap a child, before the next one is killed.
const KILL_INTERVAL: Duration = Duration::from_millis(1);

/// Runs a shell command with the user, the environment and the sandbox of the container's program.
pub(super) fn run(node: &NodeImages, container: &str, number: usize, command: &str) -> anyhow::Result<ExitCode> {
    let directory = container_directory(container);
    let mut process = process_of(&directory)?;
    set_command(&mut process, &directory, &["/bin/sh", "-c", command]);
    let path = directory.join(format!("check-{number}.json"));
    fs::write(&path, process.to_string())?;
    // crun mounts its own program for a moment. PID 1 would read all mounts again at each check.
    keep_mounts_private()?;
    let mut child =
        crun_beside(node, &directory).args(["exec", "--process"]).arg(path).arg(ID).spawn().context("cannot start crun")?;
    // Only now, because crun would inherit the mask.
    let signals = Signal::SIGCHLD | Signal::SIGTERM;
    SigSet::thread_block(&signals)?;
    loop {
        if let Some(status) = child.try_wait()? {
            let code = status.code().or(status.signal().map(|signal| 128 + signal));
            return Ok(code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from));
        }
        if signals.wait()? == Signal::SIGTERM {
            kill_command(&mut child)?;
            raise(Signal::SIGKILL)?;
        }
    }
}

/// What crun needs to start a process like the first of the container with this directory.
pub(super) fn process_of(directory: &Path) -> anyhow::Result<serde_json::Value> {
    let mut process = read_json::<serde_json::Value>(&directory.join("config.json"))?["process"].take();
    // The terminal of a task is only for its program.
    process["terminal"] = false.into();
    Ok(process)
}

/// Kills one descendant of `root` that has no children.
pub(super) fn kill_a_leaf(root: Pid) {
    // One at a time, the oldest first: a shell waits for its newest child, and reaps the others meanwhile.
    let mut next = oldest_child(root);
    while let Some(pid) = next {
        // A shell must not continue with its next command. Both calls fail if the process has exited.
        prlimit(Some(pid), Resource::Nproc, Rlimit { current: Some(0), maximum: Some(0) }).ok();
        next = oldest_child(pid);
        if next.is_none() {
            kill_process(pid, rustix::process::Signal::KILL).ok();
        }
    }
}

/// Returns when crun has exited. If a process does not reap its children, systemd kills the unit meanwhile.
pub(super) fn kill_command(crun: &mut Child) -> anyhow::Result<()> {
    while crun.try_wait()?.is_none() {
        kill_a_leaf(Pid::from_child(crun));
        std::thread::sleep(KILL_INTERVAL);
    }
    Ok(())
}

/// It may have exited without being reaped (proc(5)).
fn oldest_child(pid: Pid) -> Option<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero())).ok()?.flatten();
    let mut lists = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    lists.find_map(|list| Pid::from_raw(list.split(' ').next()?.parse().ok()?))
}
