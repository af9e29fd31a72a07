//! This node's part in moves, exports and imports of volumes. The agent may not write volumes, and should not parse what tasks and
//! archives contain. So each transfer is a unit that runs `droverd transfer` without a network, and the agent forwards its streams:
//!
//! ```text
//!  standard input and output ◀─▶ the bytes, on a connection to the leader that carries nothing else
//!  standard error             ─▶ the reports, as the reply to the leader's query
//! ```
//!
//! When the leader closes the reply or is lost, or the agent stops, these sockets are closed, and the program exits.

use crate::prepare::programs;
use crate::streams::StreamOpener;
use bytes::BytesMut;
use drover_api::agent::{NodeTransfer, TRANSFERS_PATH, TransferOrder, TransferReport};
use drover_core::model::ids::VolumeId;
use drover_core::model::sandbox::Manager;
use drover_core::model::volume::VolumeRequest;
use drover_core::node::unit::{Ledger, NodeFacts, PropertyValue, VolumeRecord, exec, is_volume_id, unit_name, volume_path};
use drover_pki::batch::write_line;
use drover_pki::client::{BodyError, ClusterClient, error_chain};
use drover_systemd::cgroup::Tree;
use drover_systemd::{RunResult, Systemd};
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::{Request, StatusCode};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream as BlockingStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::{Semaphore, mpsc};
use tracing::{info, warn};

/// Most transfers at a time.
const TRANSFERS_MAX: usize = 8;

/// Most bytes that are read from the unit at a time.
const PIECE_BYTES: usize = 128 << 10;

/// How long to wait for the unit of an earlier transfer to exit, and the time between two attempts.
const EXISTS_TIMEOUT: Duration = Duration::from_secs(5);
const EXISTS_DELAY: Duration = Duration::from_millis(10);

/// The leader stops a transfer that makes no progress, so this only bounds the unit.
const UNIT_TIMEOUT: Duration = Duration::from_secs(30 * 86_400);

/// How long the removal of the snapshot of an export may take, in microseconds.
const CLEAN_UP_TIMEOUT_US: u64 = 3_600_000_000;

/// CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH, CAP_FOWNER, CAP_FSETID, CAP_SYS_ADMIN (for the attributes `trusted.*`), CAP_MKNOD
/// and CAP_SETFCAP.
const CAPABILITIES: u64 = 0b1_1111 | 1 << 21 | 1 << 27 | 1 << 31;

/// What the agent passes to `droverd transfer`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TransferJob {
    /// The directory of the volume.
    pub directory: PathBuf,
    /// What to do with it.
    pub order: TransferOrder,
    /// The directories of the control groups of the running tasks that write it.
    pub writers: Vec<PathBuf>,
    /// What to write beside a new directory.
    pub record: Option<Box<VolumeRecord>>,
}

/// Starts transfers. Clones share their limit.
#[derive(Clone)]
pub(crate) struct Transfers(Arc<Shared>);

struct Shared {
    opener: StreamOpener,
    tree: Option<Tree>,
    facts: NodeFacts,
    droverd: String,
    permits: Semaphore,
}

/// One transfer.
struct Running {
    shared: Arc<Shared>,
    systemd: Systemd,
    /// The name of its streams.
    name: String,
    transfer: NodeTransfer,
    /// The units of the tasks that may write the volume.
    writers: Vec<String>,
    reports: mpsc::Sender<Vec<u8>>,
}

impl Transfers {
    pub(crate) fn new(opener: StreamOpener, tree: Option<Tree>, facts: &NodeFacts) -> Self {
        let droverd = programs::droverd();
        Self(Arc::new(Shared { opener, tree, facts: facts.clone(), droverd, permits: Semaphore::new(TRANSFERS_MAX) }))
    }

    /// Starts a transfer, whose streams have this name.
    pub(crate) fn start(&self, name: String, transfer: NodeTransfer, ledger: &Ledger, systemd: Option<Systemd>) {
        let writes = |request: &VolumeRequest| request.id() == Some(&transfer.volume) && request.may_write();
        let writers = ledger.tasks.iter().filter(|(_, task)| task.spec.options.volumes.iter().any(writes));
        let writers = writers.map(|(task, _)| unit_name(task)).collect_vec();
        let shared = Arc::clone(&self.0);
        tokio::spawn(async move {
            let (reports, lines) = mpsc::channel(4);
            let work = async {
                let Err(last) = match (systemd, shared.permits.try_acquire()) {
                    (None, _) => Err(interrupted("systemd does not respond")),
                    (_, Err(_)) => Err(interrupted(format!("{TRANSFERS_MAX} transfers of volumes are in progress already"))),
                    (Some(systemd), Ok(_permit)) => {
                        let (shared, name, reports) = (Arc::clone(&shared), name.clone(), reports.clone());
                        Running { shared, systemd, name, transfer, writers, reports }.run().await
                    }
                };
                report(&reports, &last).await;
                std::future::pending().await
            };
            tokio::select! {
                () = shared.opener.send(&name, lines) => {}
                () = shared.opener.leader_changed() => {}
                () = work => {}
            }
        });
    }
}

impl Running {
    /// Returns a last report, unless the unit has sent one. Then it continues to forward bytes, until the leader has all of them.
    async fn run(&self) -> Result<Infallible, TransferReport> {
        let job = self.job().await?;
        let (leader, _) = self.shared.opener.leader().await.ok_or_else(|| interrupted("the leader was lost"))?;
        let ((bytes, bytes_of_unit), (reports, reports_of_unit)) = (socket_pair()?, socket_pair()?);
        let connection = leader.for_transfer();
        let (to_unit, from_leader) = self.connect(&connection, bytes).await?;
        let unit = async {
            let result = self.run_unit(&job, &bytes_of_unit, &reports_of_unit).await;
            // systemd may still have them open.
            for socket in [&bytes_of_unit, &reports_of_unit] {
                socket.shutdown(Shutdown::Both).ok();
            }
            result
        };
        // Stays open, because the program exits when it is closed.
        let mut reports = BufReader::new(reports);
        let forwarded = async {
            let (unit, has_reported) = tokio::join!(unit, self.forward_reports(&mut reports));
            if has_reported { std::future::pending().await } else { unit }
        };
        tokio::select! {
            last = forwarded => Err(last),
            never = forward_bytes(from_leader, to_unit) => match never {},
        }
    }

    async fn job(&self) -> Result<TransferJob, TransferReport> {
        let NodeTransfer { volume, order, record } = &self.transfer;
        if !is_volume_id(volume) {
            return Err(TransferReport::Failed { reason: format!("{volume} is not the id of a volume") });
        }
        let mut writers = Vec::new();
        for unit in
            self.writers.iter().filter(|_| matches!(order, TransferOrder::Export | TransferOrder::Send { is_last: true }))
        {
            let details = self.systemd.describe(unit).await.map_err(|error| interrupted(error_chain(&error)))?;
            let Some(group) = details.map(|details| details.control_group).filter(|group| !group.is_empty()) else { continue };
            let missing = || TransferReport::Failed { reason: "tasks cannot be frozen without cgroup v2".to_owned() };
            writers.extend(self.shared.tree.as_ref().ok_or_else(missing)?.directory_if_populated(&group));
        }
        if *order != TransferOrder::Export && !writers.is_empty() {
            return Err(interrupted("a task that writes the volume has not stopped"));
        }
        Ok(TransferJob {
            directory: volume_path(&self.shared.facts.data_dir, volume).into(),
            order: order.clone(),
            writers,
            record: record.clone(),
        })
    }

    /// Opens the stream of bytes, whose request carries what the unit writes to `socket`.
    async fn connect(&self, leader: &ClusterClient, socket: UnixStream) -> Result<(OwnedWriteHalf, Incoming), TransferReport> {
        let (from_unit, to_unit) = socket.into_split();
        let pieces = stream::unfold(from_unit, |mut from_unit| async move {
            let mut piece = BytesMut::with_capacity(PIECE_BYTES);
            // An error ends the stream too. The unit reports whether it is whole.
            from_unit.read_buf(&mut piece).await.ok().filter(|length| *length > 0)?;
            Some((Ok::<_, BodyError>(Frame::data(piece.freeze())), from_unit))
        });
        let request = Request::post(format!("{TRANSFERS_PATH}{}", self.name)).body(StreamBody::new(pieces).boxed_unsync());
        let response = leader.send(request.map_err(|error| interrupted(error.to_string()))?).await;
        match response.map_err(|error| interrupted(error_chain(&error)))? {
            response if response.status() == StatusCode::OK => Ok((to_unit, response.into_body())),
            response => Err(interrupted(format!("the leader responded with {}", response.status()))),
        }
    }

    /// Runs the unit. Returns what to report if it has not.
    async fn run_unit(&self, job: &TransferJob, bytes: &BlockingStream, reports: &BlockingStream) -> TransferReport {
        let (unit, properties) = (unit_of(&self.transfer.volume, &job.order), self.properties(job));
        let (streams, started) = ([Some(bytes.as_fd()), Some(bytes.as_fd()), Some(reports.as_fd())], Instant::now());
        loop {
            match self.systemd.run_with_streams(&unit, &properties, streams).await {
                // One that was cancelled needs a moment to exit.
                Ok(RunResult::Exists) if started.elapsed() < EXISTS_TIMEOUT => tokio::time::sleep(EXISTS_DELAY).await,
                Ok(RunResult::Exists) => return interrupted("another transfer of the volume is in progress"),
                Ok(RunResult::Failed(failed)) if failed.result == "exit-code" => {
                    let reason = format!("{unit} exited with status {}: see the node's journal", failed.exec_main_status);
                    return TransferReport::Failed { reason };
                }
                Ok(_) => return interrupted(format!("{unit} was stopped")),
                Err(error) => return interrupted(error_chain(&error)),
            }
        }
    }

    /// Returns whether the unit has sent a last report.
    async fn forward_reports(&self, reports: &mut BufReader<UnixStream>) -> bool {
        let (volume, order, mut line) = (&self.transfer.volume, &self.transfer.order, Vec::new());
        while reports.read_until(b'\n', &mut line).await.is_ok_and(|length| length > 0) {
            match serde_json::from_slice(&line) {
                Ok(next @ (TransferReport::Running { .. } | TransferReport::Exporting { .. })) => {
                    report(&self.reports, &next).await
                }
                Ok(last) => {
                    info!(%volume, ?order, result = ?last, "a transfer of the volume {volume} has finished");
                    report(&self.reports, &last).await;
                    return true;
                }
                Err(_) => warn!(%volume, "the transfer of the volume {volume}: {}", String::from_utf8_lossy(&line).trim_end()),
            }
            line.clear();
        }
        false
    }

    fn properties(&self, job: &TransferJob) -> Vec<(String, PropertyValue)> {
        use PropertyValue as V;
        let Shared { facts, droverd, .. } = &*self.shared;
        let job_text = drover_core::model::json::to_string(job);
        let command = |words: &[&str]| exec(words.iter().map(|word| (*word).to_owned()).collect_vec());
        let mut all = vec![("ExecStart", command(&[droverd, "transfer", &job_text]))];
        if job.order == TransferOrder::Export {
            // systemd runs it however the program has ended, so no task stays frozen.
            let clean_up = command(&[droverd, "transfer", "--clean-up", &job_text]);
            all.extend([("ExecStopPost", clean_up), ("TimeoutStopUSec", V::U64(CLEAN_UP_TIMEOUT_US))]);
        }
        if facts.manager == Manager::System {
            all.extend([
                ("CapabilityBoundingSet", V::U64(CAPABILITIES)),
                ("NoNewPrivileges", V::Bool(true)),
                ("ProtectSystem", V::Text("strict".to_owned())),
                // The directory of the volumes may not exist yet.
                ("ReadWritePaths", V::Texts(vec![facts.data_dir.clone()])),
                ("InaccessiblePaths", V::Texts(["agent", "master"].map(|role| format!("-{}/{role}", facts.data_dir)).into())),
                ("RestrictAddressFamilies", V::Filter(true, vec!["AF_UNIX".to_owned()])),
                // Otherwise systemd compiles the filter for each architecture, in the last pass while the tasks are stopped.
                ("SystemCallArchitectures", V::Texts(vec!["native".to_owned()])),
                ("SystemCallFilter", V::Filter(true, vec!["@system-service".to_owned(), "quotactl_fd".to_owned()])),
                ("SystemCallErrorNumber", V::I32(nix::libc::EPERM)),
            ]);
        }
        // If the memory of all tasks runs out, a transfer can be repeated.
        all.push(("OOMScoreAdjust", V::I32(1000)));
        programs::oneshot("drover: a transfer of a volume", &facts.task_slice, UNIT_TIMEOUT, all)
    }
}

/// Only one unit has this name at a time. The deletion of a volume stops these units.
fn unit_of(volume: &VolumeId, order: &TransferOrder) -> String {
    let kind = match order {
        TransferOrder::Send { .. } => "send",
        TransferOrder::Receive => "receive",
        TransferOrder::Export => "export",
        TransferOrder::Import { .. } => "import",
    };
    format!("droverd-transfer-{volume}-{kind}.service")
}

/// Writes the leader's response to the unit, which then reads the end of its input.
async fn forward_bytes(mut from_leader: Incoming, mut to_unit: OwnedWriteHalf) -> Infallible {
    while let Some(Ok(frame)) = from_leader.frame().await
        && to_unit.write_all(&frame.into_data().unwrap_or_default()).await.is_ok()
    {}
    drop(to_unit);
    // Dropping the response would reset the request, which may have more to send.
    std::future::pending().await
}

/// The agent's end, and the unit's.
fn socket_pair() -> Result<(UnixStream, BlockingStream), TransferReport> {
    let pair = BlockingStream::pair().and_then(|(own, other)| {
        own.set_nonblocking(true)?;
        Ok((UnixStream::from_std(own)?, other))
    });
    pair.map_err(|error| interrupted(format!("a socket cannot be created: {error}")))
}

fn interrupted(reason: impl Into<String>) -> TransferReport {
    TransferReport::Interrupted { reason: reason.into() }
}

async fn report(reports: &mpsc::Sender<Vec<u8>>, report: &TransferReport) {
    let mut line = Vec::new();
    write_line(report, &mut line);
    // An error means that the leader has closed the reply, which stops the transfer.
    reports.send(line).await.ok();
}
