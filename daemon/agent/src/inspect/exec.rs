//! This node's part in `drover exec`, `cp` and `forward` ([`drover_api::exec`]). Each stream is a unit beside its task, in which
//! `droverd exec` does the work with the task's rights. The agent only forwards frames:
//!
//! ```text
//!  leader ◀─ a connection that carries nothing else ─▶ agent ◀─ a socket ─▶ droverd exec ◀─ pipes or a terminal ─▶ the command
//! ```
//!
//! When the leader closes the stream or is lost, or the agent stops, the socket is closed, and the program stops the command and exits.
//! systemd then kills what is left in the unit.

mod plan;

use crate::companion::Companion;
use crate::config::AgentConfig;
use crate::prepare::programs;
use crate::prober::output::Output;
use crate::streams::StreamOpener;
use bytes::Bytes;
use drover_api::agent::{BackupOrder, BackupSource, TRANSFERS_PATH};
use drover_api::exec::{Decoder, Frame, NodeExec, Open};
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::TaskId;
use drover_core::node::AgentState;
use drover_core::node::unit::{EXEC_UNITS, NodeFacts, exec_unit_name, unit_name};
use drover_systemd::{RunResult, Systemd};
use drover_transport::client::{BodyError, error_chain};
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use nix::sys::signal::Signal;
use std::io;
use std::net::{IpAddr, Shutdown};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream as BlockingStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// Most bytes that are read from a unit at a time.
const PIECE_BYTES: usize = 256 << 10;

/// The streams of this node.
pub(crate) struct Execs {
    opener: StreamOpener,
    facts: NodeFacts,
    droverd: String,
    is_enabled: bool,
    streams_max: usize,
    /// The task of each stream, and a token that is cancelled when the stream or the task has stopped.
    open: Vec<(TaskId, CancellationToken)>,
    /// The newest connection.
    systemd: Option<Systemd>,
}

/// The unit of a stream.
pub(crate) struct Unit {
    name: String,
    plan: Companion,
    systemd: Systemd,
    /// Cancelled when its task has terminated.
    stopped: CancellationToken,
}

impl Execs {
    pub(crate) fn new(opener: StreamOpener, facts: &NodeFacts, config: &AgentConfig) -> Self {
        let (facts, droverd, streams_max) = (facts.clone(), programs::droverd(), config.limits.exec_streams);
        Self { opener, facts, droverd, is_enabled: config.allows_exec, streams_max, open: Vec::new(), systemd: None }
    }

    /// Uses this connection for all further streams. Those of the last connection, or of the last agent, have stopped with it.
    pub(crate) fn use_connection(&mut self, systemd: Systemd) {
        let (connection, slice) = (systemd.clone(), self.facts.task_slice.clone());
        tokio::spawn(async move {
            if let Err(error) = stop_leftovers(&connection, &slice).await {
                warn!("cannot stop the units of earlier streams into tasks: {}", error_chain(&error));
            }
        });
        self.systemd = Some(systemd);
    }

    /// Plans further units with these permissions.
    pub(crate) fn set_permissions(&mut self, permissions: Permissions) {
        self.facts.permissions = permissions;
    }

    /// Stops the streams of tasks that have terminated, also if the node starts them again.
    pub(crate) fn update(&self, state: &AgentState) {
        let has_terminated = |task: &TaskId| {
            state.ledger().tasks.get(task).is_none_or(|task| task.is_terminal())
                || state.units().get(&unit_name(task)).is_some_and(|unit| unit.is_loaded && unit.has_exited())
        };
        self.open.iter().filter(|(task, _)| has_terminated(task)).for_each(|(_, stopped)| stopped.cancel());
    }

    /// Opens the stream with this name, also to reject the order. `address` is that of this node.
    pub(crate) fn start(&mut self, name: String, order: NodeExec, state: &AgentState, address: IpAddr) {
        let (task, verb, by) = (&order.task, plan::verb(&order.open), &order.by);
        let unit = self.unit(&name, &order, state, address);
        match &unit {
            Ok(unit) => info!(task_id = %task, by, unit = unit.name, "{verb} in {task} for {by}"),
            Err(reason) => info!(task_id = %task, by, "rejected {verb} in {task} for {by}: {reason}"),
        }
        let opener = self.opener.clone();
        tokio::spawn(async move {
            let Some((leader, mut connection)) = opener.leader().await else { return };
            let leader = leader.for_transfer();
            let (to_leader, frames) = mpsc::channel::<Bytes>(2);
            let body = stream::unfold(frames, |mut frames| async move {
                Some((Ok::<_, BodyError>(hyper::body::Frame::data(frames.recv().await?)), frames))
            });
            let serving = async {
                let request = Request::post(format!("{TRANSFERS_PATH}{name}")).body(StreamBody::new(body).boxed_unsync())?;
                let response = leader.send(request).await?;
                anyhow::ensure!(response.status() == StatusCode::OK, "the leader responded with {}", response.status());
                anyhow::Ok(serve(&unit, Frame::Open(order.open), response.into_body(), to_leader).await?)
            };
            tokio::select! {
                result = serving => result.unwrap_or_else(|error| warn!("a stream into a task has failed: {error:#}")),
                _ = connection.changed() => {}
            }
        });
    }

    fn unit(&mut self, name: &str, order: &NodeExec, state: &AgentState, address: IpAddr) -> Result<Unit, String> {
        let node = self.facts.name.as_deref().unwrap_or_default();
        if !self.is_enabled {
            return Err(format!("the node {node} does not allow exec, cp and forward: it has `exec = false` in [agent]"));
        }
        self.open.retain(|(_, stopped)| !stopped.is_cancelled());
        if self.open.len() >= self.streams_max {
            return Err(format!(
                "the node {node} has {} commands, copies and forwarded connections, which is its limit (`exec_streams` of \
                 [agent.limits]): close one",
                self.streams_max
            ));
        }
        self.plan(name, order, state, address)
    }

    /// The unit for the `cmd` of a backup. That is part of a definition, like a command check, so the settings for clients do not apply.
    pub(crate) fn unit_of_backup(
        &mut self,
        name: &str,
        order: &BackupOrder,
        state: &AgentState,
        address: IpAddr,
    ) -> Option<Result<Unit, String>> {
        let BackupOrder::Save { source: BackupSource::Command { task, .. }, .. } = order else { return None };
        let open = Open::Command { command: Vec::new(), terminal: None };
        self.open.retain(|(_, stopped)| !stopped.is_cancelled());
        Some(self.plan(name, &NodeExec { task: task.clone(), open, by: String::new() }, state, address))
    }

    fn plan(&mut self, name: &str, order: &NodeExec, state: &AgentState, address: IpAddr) -> Result<Unit, String> {
        let node = self.facts.name.as_deref().unwrap_or_default();
        let systemd = self.systemd.clone().ok_or_else(|| format!("the systemd of the node {node} does not respond"))?;
        let (task, unit) = (state.ledger().tasks.get(&order.task), state.units().get(&unit_name(&order.task)));
        let plan = plan::plan(order, task, unit, &self.droverd, address, &self.facts)?;
        let stopped = CancellationToken::new();
        self.open.push((order.task.clone(), stopped.clone()));
        Ok(Unit { name: exec_unit_name(&order.task, name), plan, systemd, stopped })
    }
}

/// Returns when the leader closes its response. Before that, it may not have the last output yet.
async fn serve(unit: &Result<Unit, String>, open: Frame, input: Incoming, to_leader: mpsc::Sender<Bytes>) -> io::Result<()> {
    let (own, of_unit) = BlockingStream::pair()?;
    own.set_nonblocking(true)?;
    let (from_unit, to_unit) = UnixStream::from_std(own)?.into_split();
    let output = async move {
        let running = async {
            let reason = match unit {
                Ok(unit) => unit.run(&of_unit).await,
                Err(reason) => reason.clone(),
            };
            // systemd may still have it open. What the unit has written can still be read.
            of_unit.shutdown(Shutdown::Both).ok();
            reason
        };
        let (reason, is_complete) = tokio::join!(running, forward_output(from_unit, &to_leader));
        if !is_complete {
            // An error means that the leader has closed the stream.
            to_leader.send(Frame::Error(reason).encode()).await.ok();
        }
        drop(to_leader);
        std::future::pending().await
    };
    tokio::select! {
        () = forward_input(open, input, to_unit) => Ok(()),
        never = output => never,
    }
}

/// Stops the unit. Its program exits by itself, unless a process of the task has suspended it.
impl Drop for Unit {
    fn drop(&mut self) {
        let (name, systemd, stopped) = (self.name.clone(), self.systemd.clone(), self.stopped.clone());
        tokio::spawn(async move {
            if let Err(error) = systemd.stop(&name).await {
                debug!(unit = name, "not stopped: {}", error_chain(&error));
            }
            stopped.cancel();
        });
    }
}

impl Unit {
    /// Runs it until it has stopped. Returns the error for the client, in case that the unit has sent no last frame.
    pub(crate) async fn run(&self, socket: &BlockingStream) -> String {
        let (output, pipe) = match Output::new() {
            Ok(ends) => ends,
            Err(error) => return format!("a pipe cannot be created: {error}"),
        };
        let running = async {
            let properties = self.plan.complete(&self.systemd).await?;
            self.systemd.run_service(&self.name, &properties, [Some(socket.as_fd()), None, Some(pipe.as_fd())]).await
        };
        let (result, output) = tokio::select! {
            result = output.of(running) => result,
            () = self.stopped.cancelled() => {
                // Immediately, because the next task may get the same volumes.
                if let Err(error) = self.systemd.kill(&self.name, Signal::SIGKILL as i32).await {
                    debug!(unit = self.name, "not killed: {}", error_chain(&error));
                }
                return "the task has terminated".to_owned();
            }
        };
        match result {
            Ok(RunResult::Failed(unit)) if unit.result == "oom-kill" => {
                "the kernel killed the command because it or its node was out of memory; the task is not affected".to_owned()
            }
            Ok(RunResult::Failed(unit)) if unit.result == "exit-code" => match output.lines().last() {
                Some(line) => line.to_owned(),
                None => format!(
                    "{} exited with status {}: see the node's journal; the sandbox of the task must allow it to execute droverd",
                    self.name, unit.exec_main_status
                ),
            },
            Ok(_) => format!("{} was stopped on its node", self.name),
            Err(error) => error_chain(&error),
        }
    }
}

/// Writes the leader's response to the unit, and returns at its end.
async fn forward_input(open: Frame, mut input: Incoming, mut to_unit: OwnedWriteHalf) {
    let mut piece = open.encode();
    loop {
        // An error means that the unit has stopped, which the other direction reports.
        to_unit.write_all(&piece).await.ok();
        let Some(Ok(next)) = input.frame().await else { return };
        piece = next.into_data().unwrap_or_default();
    }
}

/// Sends whole frames, so that an error can follow if the unit is killed. Returns whether it has sent a last frame.
async fn forward_output(mut from_unit: OwnedReadHalf, to_leader: &mpsc::Sender<Bytes>) -> bool {
    let (mut decoder, mut piece) = (Decoder::default(), Vec::with_capacity(PIECE_BYTES));
    while let Ok(1..) = from_unit.read_buf(&mut piece).await {
        decoder.push(&piece);
        piece.clear();
        while let Some(frame) = decoder.next_frame().transpose() {
            let frame = frame.unwrap_or_else(|error| Frame::Error(error.to_string()));
            if to_leader.send(frame.encode()).await.is_err() || frame.is_last() {
                return true;
            }
        }
    }
    false
}

/// Stops the units of earlier streams below `slice`. Others belong to another agent of this machine.
async fn stop_leftovers(systemd: &Systemd, slice: &str) -> Result<(), drover_systemd::Error> {
    let below = format!("{}-", slice.trim_end_matches(".slice"));
    for listed in systemd.list(&[EXEC_UNITS]).await? {
        if systemd.observe(&listed.name).await?.is_some_and(|unit| unit.slice.starts_with(&below))
            && let Err(error) = systemd.stop(&listed.name).await
            && !error.is_no_such_unit()
        {
            return Err(error);
        }
    }
    Ok(())
}
