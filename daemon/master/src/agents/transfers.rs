//! The leader's part in moves, exports and imports of volumes: it gives the orders, connects the streams of the bytes, and
//! follows the agents' reports.
//!
//! ```text
//!  source ── request body ──▶ leader ── response body ──▶ target      differences
//!  source ◀─ response body ── leader ◀── request body ─── target      checksums
//! ```
//!
//! The body of one agent's request is the body of the response to the other. So the leader holds at most a flow control window
//! of each, and a slow disk slows the sender. Agents use a connection of its own for each transfer.
//!
//! Dropping a future or the body of an export closes the streams of the reports, which stops the agents.

use super::{Agents, Opened, Piece, Stream, status};
use bytes::{Bytes, BytesMut};
use drover_api::agent::{MasterMessage, NodeBackup, NodeQuery, NodeTransfer, TransferOrder, TransferProgress, TransferReport};
use drover_api::earlier_releases::fault_of_restic;
use drover_api::restic::errors::Fault;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::ids::{AgentId, VolumeId};
use drover_core::node::unit::VolumeRecord;
use drover_transport::client::{self, Body, BodyError};
use futures_util::future::select_all;
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use hyper::{Response, StatusCode};
use itertools::Itertools;
use std::collections::HashMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// How long an agent may send no report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a transfer may make no progress, and how long while a node waits for its disk.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
const DISK_TIMEOUT: Duration = Duration::from_secs(1800);

/// How long to wait for the reason of one agent after the other has lost its stream.
const REASON_TIMEOUT: Duration = Duration::from_secs(3);

/// Size limit of a report, in bytes.
const REPORT_BYTES_MAX: usize = 64 << 10;

/// The directory of a volume on a node.
#[derive(Debug, Clone)]
pub(crate) struct Place {
    pub(crate) agent: AgentId,
    /// The node's name, for errors.
    pub(crate) host: String,
    pub(crate) volume: VolumeId,
    /// Set for a directory that the transfer makes.
    pub(crate) record: Option<Box<VolumeRecord>>,
}

/// Why a transfer has stopped. The sentence names the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TransferError {
    /// Another attempt may succeed.
    #[error("{0}")]
    Interrupted(String),
    /// The node responds, but makes no progress.
    #[error("{0}")]
    Stalled(String),
    /// Another attempt would fail too.
    #[error("{0}")]
    Failed(String),
    /// restic cannot open the repository: it is missing, or has another password.
    #[error("{1}")]
    Repository(Fault, String),
}

impl From<TransferError> for String {
    fn from(error: TransferError) -> Self {
        error.to_string()
    }
}

/// An export whose archive is ready to be read.
pub(crate) struct Export {
    /// What the node has done to make it consistent.
    pub(crate) consistency: String,
    /// The archive. It ends with an error unless it is whole.
    pub(crate) body: Body,
}

/// One agent's part of a transfer.
pub(super) struct Side {
    host: String,
    reports: Stream,
    unread: BytesMut,
    reported_at: Instant,
    steps: u64,
    waits_for_disk: bool,
    /// Why the destination of backups holds it up.
    obstacle: watch::Sender<Option<String>>,
    is_done: bool,
}

impl Agents {
    /// Returns when the node has a consistent state of the volume.
    pub(crate) async fn export_volume(self: &Arc<Self>, from: &Place) -> Result<Export, TransferError> {
        let (side, Opened { from_agent, to_agent }) = self.order(from, TransferOrder::Export).await?;
        to_agent.send(client::empty()).ok();
        let (mut sides, progress) = ([side], watch::Sender::default());
        let consistency = follow(&mut sides, &progress, true).await?.unwrap_or_default();
        let (to_body, result) = oneshot::channel();
        let (reading, is_read) = oneshot::channel::<()>();
        // In a task of its own, because nothing polls the body while its client is stalled.
        tokio::spawn(async move {
            let followed = async {
                let result = follow(&mut sides, &progress, false).await;
                let has_failed = result.is_err();
                to_body.send(result).ok();
                if !has_failed {
                    // The agent still has the end of the archive.
                    tokio::time::sleep(STALL_TIMEOUT).await;
                }
            };
            tokio::select! {
                () = followed => {}
                _ = is_read => {}
            }
        });
        // The reports say whether the archive is whole, and if not, why.
        let last = stream::once(async move {
            let result = result.await;
            drop(reading);
            match result {
                Ok(Ok(_)) => Ok(Frame::data(Bytes::new())),
                Ok(Err(error)) => Err(BodyError::from(error)),
                Err(error) => Err(error.into()),
            }
        });
        Ok(Export { consistency, body: StreamBody::new(BodyStream::new(from_agent).chain(last)).boxed_unsync() })
    }

    /// Makes a volume from a tar archive. After a success it is on disk, and has the name of its volume.
    pub(crate) async fn import_volume(
        self: &Arc<Self>,
        to: &Place,
        size: Option<u64>,
        is_privileged: bool,
        archive: Body,
        progress: &watch::Sender<TransferProgress>,
    ) -> Result<TransferProgress, TransferError> {
        let (side, Opened { from_agent: _open, to_agent }) =
            self.order(to, TransferOrder::Import { size, is_privileged }).await?;
        to_agent.send(archive).ok();
        follow(&mut [side], progress, false).await?;
        Ok(*progress.borrow())
    }

    /// Has a node carry out a step of a backup. `output` gets the bytes that it sends. Returns what it has done for a consistent state.
    /// `obstacle` has a sentence while the destination holds it up.
    pub(crate) async fn run_backup(
        self: &Arc<Self>,
        node: &AgentInfo,
        backup: NodeBackup,
        input: Body,
        progress: &watch::Sender<TransferProgress>,
        obstacle: &watch::Sender<Option<String>>,
        mut output: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Option<String>, TransferError> {
        let (mut side, Opened { mut from_agent, to_agent }) =
            self.ask(&node.id, &node.host, NodeQuery::Backup(Box::new(backup))).await?;
        side.obstacle = obstacle.clone();
        to_agent.send(input).ok();
        let mut sides = [side];
        let reports = async {
            let consistency = follow(&mut sides, progress, true).await?;
            follow(&mut sides, progress, false).await.map(|_| consistency)
        };
        let (has_ended, ended) = oneshot::channel();
        let bytes = async {
            while let Some(frame) = from_agent.frame().await {
                // The reports have the reason.
                let Ok(frame) = frame else { return Ok(false) };
                output(&frame.into_data().unwrap_or_default()).map_err(TransferError::Failed)?;
            }
            Ok(true)
        };
        let reports = async {
            let consistency = reports.await?;
            // The agent still has the end of its output.
            timeout(STALL_TIMEOUT, ended)
                .await
                .ok()
                .and_then(Result::ok)
                .filter(|is_whole| *is_whole)
                .map(|_| consistency)
                .ok_or_else(|| TransferError::Interrupted(format!("the connection to node {} was lost", node.host)))
        };
        tokio::try_join!(reports, async { bytes.await.map(|is_whole| has_ended.send(is_whole)) })
            .map(|(consistency, _)| consistency)
    }

    /// Responds to an agent that opens a stream of bytes.
    pub(crate) async fn accept_transfer(&self, agent: &AgentId, name: &str, from_agent: Body) -> Response<Body> {
        let waiting = {
            let mut expected = self.transfers();
            expected.get(name).is_some_and(|(asked, _)| asked == agent).then(|| expected.remove(name)).flatten()
        };
        let Some((_, waiting)) = waiting else { return status(StatusCode::NOT_FOUND) };
        let (to_agent, body) = oneshot::channel();
        waiting.send(Opened { from_agent, to_agent }).ok();
        body.await.map_or_else(|_| status(StatusCode::GONE), Response::new)
    }

    pub(super) fn transfers(&self) -> MutexGuard<'_, HashMap<String, (AgentId, oneshot::Sender<Opened>)>> {
        self.transfers.lock().expect("no thread panics while it has this lock")
    }

    pub(super) async fn order(self: &Arc<Self>, place: &Place, order: TransferOrder) -> Result<(Side, Opened), TransferError> {
        let query = NodeQuery::Transfer(NodeTransfer { volume: place.volume.clone(), order, record: place.record.clone() });
        self.ask(&place.agent, &place.host, query).await
    }

    /// Sends a query, and waits until the agent has opened the stream of bytes.
    async fn ask(self: &Arc<Self>, agent: &AgentId, host: &str, query: NodeQuery) -> Result<(Side, Opened), TransferError> {
        self.wait_for_reconnect(agent).await;
        let mut side = Side::new(host, self.expect_stream(agent));
        let stream = side.reports.name().to_owned();
        let (waiting, mut opened) = oneshot::channel();
        self.transfers().insert(stream.clone(), (agent.clone(), waiting));
        if self.contacts().get(agent).is_some_and(|contact| !contact.answers_queries) {
            return Err(TransferError::Failed(side.sentence("its version of drover does not support volumes")));
        }
        if !self.send(agent, MasterMessage::Query { stream, query }) {
            return Err(TransferError::Interrupted(format!("node {host} is not connected")));
        }
        // The agent only starts when it has the response. Until then, it can only report that it refuses.
        tokio::select! {
            biased;
            Ok(opened) = &mut opened => Ok((side, opened)),
            report = side.next() => {
                report?;
                Err(TransferError::Failed(side.sentence("its report is invalid")))
            }
        }
    }
}

impl Side {
    fn new(host: &str, reports: Stream) -> Self {
        let (host, unread, reported_at) = (host.to_owned(), BytesMut::new(), Instant::now());
        Self {
            host,
            reports,
            unread,
            reported_at,
            steps: 0,
            waits_for_disk: false,
            obstacle: watch::Sender::default(),
            is_done: false,
        }
    }

    fn sentence(&self, reason: &str) -> String {
        format!("on node {}, {reason}", self.host)
    }

    /// The next report, unless it is one of a failure. Cancel safe.
    async fn next(&mut self) -> Result<TransferReport, TransferError> {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                self.reported_at = Instant::now();
                return match serde_json::from_slice(&self.unread.split_to(end + 1)) {
                    Ok(TransferReport::Interrupted { reason }) => Err(TransferError::Interrupted(self.sentence(&reason))),
                    Ok(TransferReport::Failed { reason, fault }) => {
                        Err(match fault.unwrap_or_else(|| fault_of_restic(&reason)) {
                            Fault::Other => TransferError::Failed(self.sentence(&reason)),
                            fault => TransferError::Repository(fault, self.sentence(&reason)),
                        })
                    }
                    Ok(report) => Ok(report),
                    Err(_) => Err(TransferError::Failed(self.sentence("its report is invalid"))),
                };
            }
            match timeout_at(self.reported_at + REPORT_TIMEOUT, self.reports.next()).await {
                Ok(Some(Piece::Opened)) => {}
                Ok(Some(Piece::Data(bytes))) if self.unread.len() < REPORT_BYTES_MAX => self.unread.extend_from_slice(&bytes),
                Ok(_) => return Err(TransferError::Interrupted(format!("the connection to node {} was lost", self.host))),
                Err(_) => return Err(TransferError::Interrupted(format!("node {} does not respond", self.host))),
            }
        }
    }
}

impl Drop for Side {
    fn drop(&mut self) {
        self.reports.agents.transfers().remove(self.reports.name());
        self.obstacle.send_replace(None);
    }
}

/// Reads reports until all sides are done. `progress` gets that of the last side. With `until_exporting`, it returns the
/// sentence of that report.
pub(super) async fn follow(
    sides: &mut [Side],
    progress: &watch::Sender<TransferProgress>,
    until_exporting: bool,
) -> Result<Option<String>, TransferError> {
    let mut advanced_at = Instant::now();
    while let Some((index, report)) = next_of_any(sides).await {
        let is_shown = index + 1 == sides.len();
        let side = &mut sides[index];
        let reported = match report {
            Ok(TransferReport::Running { progress, steps, waits_for_disk, obstacle }) => {
                side.obstacle.send_replace(obstacle.map(|cause| side.sentence(&cause)));
                if (steps, waits_for_disk) != (side.steps, side.waits_for_disk) {
                    (side.steps, side.waits_for_disk, advanced_at) = (steps, waits_for_disk, Instant::now());
                }
                progress
            }
            Ok(TransferReport::Done { progress }) => {
                (side.is_done, side.waits_for_disk, advanced_at) = (true, false, Instant::now());
                progress
            }
            Ok(TransferReport::Exporting { consistency }) if until_exporting => return Ok(Some(consistency)),
            Ok(_) => continue,
            Err(error @ (TransferError::Failed(_) | TransferError::Repository(..))) => return Err(error),
            Err(error) => {
                // An agent that fails closes its stream, which the other may notice and report first.
                side.is_done = true;
                return Err(timeout(REASON_TIMEOUT, failure_of(sides)).await.ok().flatten().unwrap_or(error));
            }
        };
        if is_shown {
            progress.send_if_modified(|before| std::mem::replace(before, reported) != reported);
        }
        let limit = if sides.iter().any(|side| side.waits_for_disk) { DISK_TIMEOUT } else { STALL_TIMEOUT };
        if advanced_at.elapsed() > limit {
            let hosts = sides.iter().map(|side| side.host.as_str()).collect_vec().join(" and ");
            let minutes = limit.as_secs() / 60;
            let obstacle = sides.iter().find_map(|side| side.obstacle.borrow().clone());
            let stalled = || format!("the transfer on {hosts} made no progress for {minutes} minutes");
            return Err(TransferError::Stalled(obstacle.unwrap_or_else(stalled)));
        }
    }
    Ok(None)
}

/// The next report of a side that is not done, with the index of that side.
async fn next_of_any(sides: &mut [Side]) -> Option<(usize, Result<TransferReport, TransferError>)> {
    let running = sides.iter_mut().enumerate().filter(|(_, side)| !side.is_done);
    let reports = running.map(|(index, side)| side.next().map(move |report| (index, report)).boxed()).collect_vec();
    if reports.is_empty() { None } else { Some(select_all(reports).await.0) }
}

/// Waits for the end of all sides. Returns a permanent failure if there is one.
async fn failure_of(sides: &mut [Side]) -> Option<TransferError> {
    loop {
        match next_of_any(sides).await? {
            (_, Err(error @ (TransferError::Failed(_) | TransferError::Repository(..)))) => return Some(error),
            (index, Err(_) | Ok(TransferReport::Done { .. })) => sides[index].is_done = true,
            (_, Ok(_)) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::copies::{MomentLimits, VolumeCopy};
    use super::super::{Contact, ToAgent};
    use super::*;
    use drover_core::model::time::Millis;
    use drover_transport::batch::write_line;
    use tokio::sync::mpsc;

    /// The session of an agent, as a test plays it.
    struct Node {
        agents: Arc<Agents>,
        place: Place,
        messages: mpsc::Receiver<ToAgent>,
    }

    /// The stream of an agent's reports.
    struct Reports(mpsc::Sender<Piece>);

    impl Node {
        fn connect(agents: &Arc<Agents>, host: &str) -> Self {
            let (to_agent, messages) = mpsc::channel(8);
            let to_agent = Some(to_agent);
            let contact = Contact { session: 1, to_agent, is_welcomed: true, answers_queries: true, ..Contact::default() };
            agents.add_contact(AgentId::new(host), contact);
            let place = Place { agent: AgentId::new(host), host: host.to_owned(), volume: VolumeId::new("v"), record: None };
            Self { agents: Arc::clone(agents), place, messages }
        }

        /// Accepts the next order, sends `bytes`, and returns what it receives.
        async fn obey(&mut self, bytes: &'static str) -> (Reports, Bytes) {
            let Some(ToAgent::Message(MasterMessage::Query { stream, .. })) = self.messages.recv().await else { panic!() };
            let stranger = AgentId::new("stranger");
            assert_eq!(self.agents.accept_transfer(&stranger, &stream, client::empty()).await.status(), StatusCode::NOT_FOUND);
            assert!(self.agents.take_stream(&stranger, &stream).is_none());
            let reports = Reports(self.agents.take_stream(&self.place.agent, &stream).unwrap());
            let response = self.agents.accept_transfer(&self.place.agent, &stream, client::full(bytes)).await;
            (reports, response.into_body().collect().await.unwrap().to_bytes())
        }
    }

    impl Reports {
        async fn send(&self, report: TransferReport) {
            let mut line = Vec::new();
            write_line(&report, &mut line);
            self.0.send(Piece::Data(line.into())).await.unwrap();
        }
    }

    fn agents() -> Arc<Agents> {
        Arc::new(Agents::new(Millis(1000), 1 << 20, 10))
    }

    /// Runs a pass whose agents end with these reports.
    async fn copy(of_source: TransferReport, of_target: TransferReport) -> Result<TransferProgress, TransferError> {
        let (agents, progress) = (agents(), watch::Sender::default());
        let (mut source, mut target) = (Node::connect(&agents, "n1"), Node::connect(&agents, "n2"));
        let (from, to) = (source.place.clone(), target.place.clone());
        let nodes = async {
            let ((source, at_source), (target, at_target)) = tokio::join!(source.obey("blocks"), target.obey("checksums"));
            assert_eq!((&*at_source, &*at_target), (&b"checksums"[..], &b"blocks"[..]));
            source.send(of_source).await;
            target.send(of_target).await;
            tokio::join!(source.0.closed(), target.0.closed());
        };
        tokio::join!(agents.copy_volume(&from, &to, true, &progress), nodes).0
    }

    #[tokio::test]
    async fn a_pass_succeeds_only_on_both_nodes_and_names_the_first_cause() {
        let progress = TransferProgress { files: 3, ..TransferProgress::default() };
        let done = || TransferReport::Done { progress };
        let lost = || TransferReport::Interrupted { reason: "the stream was closed".into() };
        assert_eq!(copy(done(), done()).await, Ok(progress));
        assert_eq!(copy(done(), lost()).await, Err(TransferError::Interrupted("on node n2, the stream was closed".into())));
        let full = TransferReport::failed("the disk is full");
        assert_eq!(copy(lost(), full).await, Err(TransferError::Failed("on node n2, the disk is full".into())));
    }

    #[tokio::test]
    async fn a_copy_of_one_moment_only_has_a_moment_if_this_call_has_taken_it() {
        let limits = MomentLimits { max_freeze: Millis(1000), keep_snapshot: Millis(1000) };
        for (is_local, is_new) in [(true, true), (true, false), (false, true), (false, false)] {
            let (agents, progress) = (agents(), watch::Sender::default());
            let (mut source, mut target) = (Node::connect(&agents, "n1"), Node::connect(&agents, "n2"));
            let node = if is_local { &source } else { &target };
            let to = Place { volume: VolumeId::new("w"), ..node.place.clone() };
            let copies = [VolumeCopy { from: source.place.clone(), to, base: None }];
            let nodes = async {
                let at_target = async { if is_local { None } else { Some(target.obey("checksums").await.0) } };
                let ((source, received), target) = tokio::join!(source.obey("blocks"), at_target);
                assert_eq!(received, if is_local { "" } else { "checksums" });
                let frozen_at = crate::clock::now();
                while crate::clock::now() == frozen_at {
                    tokio::task::yield_now().await;
                }
                if is_new {
                    source.send(TransferReport::Exporting { consistency: "frozen".into() }).await;
                }
                let done =
                    |bytes_sent| TransferReport::Done { progress: TransferProgress { bytes_sent, ..Default::default() } };
                source.send(done(1)).await;
                if let Some(target) = &target {
                    target.send(done(2)).await;
                }
                source.0.closed().await;
                frozen_at
            };
            let (copied, frozen_at) = tokio::join!(agents.copy_at_one_moment(&copies, limits, &progress), nodes);
            let copied = copied.unwrap();
            assert!(copied.moment <= Some(frozen_at), "it has the time of the report");
            assert_eq!((copied.moment.is_some(), copied.bytes_sent), (is_new, if is_local { 1 } else { 2 }));
        }
    }

    #[tokio::test]
    async fn the_archive_of_an_export_that_fails_ends_with_an_error() {
        for is_whole in [true, false] {
            let agents = agents();
            let mut node = Node::connect(&agents, "n1");
            let from = node.place.clone();
            let started = async {
                let (reports, _) = node.obey("archive").await;
                reports.send(TransferReport::Exporting { consistency: "frozen".into() }).await;
                reports
            };
            let (export, reports) = tokio::join!(agents.export_volume(&from), started);
            let Export { consistency, body } = export.unwrap();
            assert_eq!(consistency, "frozen");
            let done = TransferReport::Done { progress: TransferProgress::default() };
            reports.send(if is_whole { done } else { TransferReport::failed("it changed") }).await;
            let read = body.collect().await.map(|body| body.to_bytes()).map_err(|error| error.to_string());
            assert_eq!(read, if is_whole { Ok("archive".into()) } else { Err("on node n1, it changed".to_owned()) });
            reports.0.closed().await;
        }
    }
}
