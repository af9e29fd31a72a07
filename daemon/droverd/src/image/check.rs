//! Runs the command of a health check in a container.
//!
//! At the timeout systemd sends SIGTERM to this process only. If it killed all processes together, the children would fall to
//! process 1 of the container, which may never reap them. So they are killed from the leaves up, and each parent reaps its own.

use super::container::{ID, crun, keep_mounts_private};
use super::files::read_json;
use anyhow::Context;
use drover_agent::NodeImages;
use drover_core::unit::container_directory;
use nix::sys::signal::{SigSet, Signal, kill, raise};
use nix::unistd::Pid;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, ExitCode};
use std::time::Duration;

/// Time between two searches for processes without children. A shell in a loop is one only for a moment.
const KILL_INTERVAL: Duration = Duration::from_micros(100);

/// Runs a shell command with the user, the environment and the sandbox of the container's program.
pub(super) fn run(node: &NodeImages, container: &str, number: usize, command: &str) -> anyhow::Result<ExitCode> {
    let directory = container_directory(container);
    let mut process = read_json::<serde_json::Value>(&directory.join("config.json"))?["process"].take();
    process["args"] = ["/bin/sh", "-c", command].as_slice().into();
    let path = directory.join(format!("check-{number}.json"));
    fs::write(&path, process.to_string())?;
    // crun mounts its own program for a moment. PID 1 would read all mounts again at each check.
    keep_mounts_private()?;
    let mut child =
        crun(node, &directory).args(["exec", "--process"]).arg(path).arg(ID).spawn().context("cannot start crun")?;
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

/// Returns when crun has exited. If a process does not reap its children, systemd kills the unit meanwhile.
fn kill_command(crun: &mut Child) -> anyhow::Result<()> {
    // Then a shell cannot continue with its next command. The node may lack this controller.
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    if let Some(group) = groups.lines().find_map(|line| line.strip_prefix("0::")) {
        fs::write(format!("/sys/fs/cgroup{group}/pids.max"), "0").ok();
    }
    while crun.try_wait()?.is_none() {
        let mut pending = children(crun.id().cast_signed());
        while let Some(pid) = pending.pop() {
            // Only a process that has stopped cannot fork between this look and its signal.
            let (is_stopped, below) = (is_stopped(pid), children(pid));
            let signal = match (is_stopped, below.is_empty()) {
                (false, true) => Some(Signal::SIGSTOP),
                (true, true) => Some(Signal::SIGKILL),
                (true, false) => Some(Signal::SIGCONT),
                (false, false) => None,
            };
            // It may have exited.
            kill(Pid::from_raw(pid), signal).ok();
            pending.extend(below);
        }
        std::thread::sleep(KILL_INTERVAL);
    }
    Ok(())
}

fn is_stopped(pid: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    status.contains("\nState:\tT")
}

/// The children of a process, including those that have exited and were not reaped (proc(5)).
fn children(pid: i32) -> Vec<i32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let lists: String = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}
