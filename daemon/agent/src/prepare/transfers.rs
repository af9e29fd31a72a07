//! This node's part in moves, copies, exports and imports of volumes. The agent may not write volumes, and should not parse what tasks
//! and archives contain. So each transfer is a unit that runs `droverd transfer` without a network, and the agent forwards its streams:
//!
//! ```text
//!  standard input and output ◀─▶ the bytes, on a connection to the leader that carries nothing else
//!  standard error             ─▶ the reports, as the reply to the leader's query
//! ```
//!
//! When the leader closes the reply or is lost, or the agent stops, these sockets are closed, and the program exits.

use crate::freezes::{Freezes, Writers};
use crate::prepare::programs;
use crate::streams::StreamOpener;
use bytes::BytesMut;
use drover_api::agent::{NodeTransfer, TRANSFERS_PATH, TransferOrder, TransferReport};
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::time::Millis;
use drover_core::node::unit::{Ledger, NodeFacts, PropertyValue, VolumeRecord, exec, is_volume_id, unit_name, volume_path};
use drover_systemd::cgroup::Tree;
use drover_systemd::{RunResult, Systemd};
use drover_transport::batch::write_line;
use drover_transport::client::{BodyError, ClusterClient, error_chain};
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

/// Most transfers at a time. As many rounds of standbys can run beside them, so that these hold up no deployment and no move.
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

/// How long an export may freeze tasks.
const EXPORT_FREEZE_MAX: Duration = Duration::from_secs(30);

/// The weights of the units of a round, which recurs while the tasks serve. Those of a task with one CPU are 100.
const ROUND_CPU_WEIGHT: u64 = 25;
const ROUND_IO_WEIGHT: u64 = 10;

/// What the agent passes to `droverd transfer`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TransferJob {
    /// The directory of the volume.
    pub directory: PathBuf,
    /// What to do with it.
    pub work: TransferWork,
    /// The directories of the control groups of the running tasks that write it.
    pub writers: Vec<PathBuf>,
    /// What to write beside a new directory.
    pub record: Option<Box<VolumeRecord>>,
}

/// What `droverd transfer` does.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TransferWork {
    /// What the leader has ordered.
    Order(TransferOrder),
    /// Exports several volumes at one moment, as [frames](drover_api::agent::BackupSource).
    Backup {
        /// The directories of the other volumes.
        further: Vec<PathBuf>,
        /// How long their writers may be frozen.
        max_freeze: Millis,
    },
    /// Backs up several volumes at one moment, and asks for the upload of each [batch](crate::BatchOfParts).
    BackupInParts {
        /// The directories of the other volumes.
        further: Vec<PathBuf>,
        /// The names of all volumes.
        names: Vec<String>,
        /// How long their writers may be frozen.
        max_freeze: Millis,
        /// Whether it reads all files.
        is_full: bool,
    },
    /// Imports an archive into its [scratch directory](TransferJob::scratch).
    Check {
        /// Whether the archive may contain files that grant privileges.
        is_privileged: bool,
        /// Whether it gets a tar archive of the archive's parts.
        #[serde(default)]
        is_in_parts: bool,
    },
    /// Imports an archive whatever its size is: where `size` is not enforced, the volume may have had more.
    Restore {
        /// As for a check.
        is_privileged: bool,
        /// Whether it gets a tar archive of the archive's parts.
        #[serde(default)]
        is_in_parts: bool,
    },
    /// Reads the archive of a `cmd`, and fails unless it could be restored.
    Verify,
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
    round_permits: Semaphore,
    freezes: Freezes,
}

/// One order of the leader.
pub(crate) struct Running {
    shared: Arc<Shared>,
    pub(crate) systemd: Systemd,
    /// The name of its streams.
    pub(crate) name: String,
    writers: Arc<Writers>,
    reports: mpsc::Sender<Vec<u8>>,
}

impl TransferJob {
    /// The directory beside the volume in which it makes a copy, and which is removed afterwards.
    pub fn scratch(&self) -> Option<PathBuf> {
        let has_one = matches!(
            self.work,
            TransferWork::Order(TransferOrder::Export | TransferOrder::Snapshot { .. } | TransferOrder::SendRound { .. })
                | TransferWork::Backup { .. }
                | TransferWork::BackupInParts { .. }
                | TransferWork::Check { .. }
        );
        has_one.then(|| self.directory.with_added_extension(self.kind()))
    }

    /// How long it may freeze the writers.
    pub fn max_freeze(&self) -> Duration {
        match self.work {
            TransferWork::Order(TransferOrder::Snapshot { max_freeze, .. } | TransferOrder::SendRound { max_freeze, .. })
            | TransferWork::Backup { max_freeze, .. }
            | TransferWork::BackupInParts { max_freeze, .. } => max_freeze.to_duration(),
            _ => EXPORT_FREEZE_MAX,
        }
    }

    /// Only one unit has this name at a time. The deletion of a volume stops these units.
    fn unit(&self) -> String {
        format!("droverd-transfer-{}-{}.service", self.directory.file_name().unwrap_or_default().display(), self.kind())
    }

    fn kind(&self) -> &'static str {
        match self.work {
            TransferWork::Order(TransferOrder::Send { .. }) => "send",
            TransferWork::Order(TransferOrder::Receive | TransferOrder::ReceiveRound { .. }) => "receive",
            TransferWork::Order(TransferOrder::Copy { .. } | TransferOrder::Snapshot { .. }) => "copy",
            TransferWork::Order(TransferOrder::SendRound { .. }) => "round",
            TransferWork::Order(TransferOrder::Export) => "export",
            TransferWork::Order(TransferOrder::Import { .. }) | TransferWork::Restore { .. } => "import",
            TransferWork::Verify => "verify",
            // They take turns, and each removes what a power failure has left of the other.
            TransferWork::Backup { .. } | TransferWork::BackupInParts { .. } | TransferWork::Check { .. } => "backup",
        }
    }
}

impl Transfers {
    pub(crate) fn new(opener: StreamOpener, tree: Option<Tree>, facts: &NodeFacts, freezes: Freezes) -> Self {
        let (facts, droverd) = (facts.clone(), programs::droverd());
        let [permits, round_permits] = [TRANSFERS_MAX; 2].map(Semaphore::new);
        Self(Arc::new(Shared { opener, tree, facts, droverd, permits, round_permits, freezes }))
    }

    /// Starts a transfer, whose streams have this name.
    pub(crate) fn start(&self, name: String, transfer: NodeTransfer, ledger: &Ledger, systemd: Option<Systemd>) {
        let copied = transfer.order.volumes().iter().map(|volume| &volume.from);
        let volumes = copied.chain([&transfer.volume]).cloned().collect_vec();
        self.serve(name, volumes, ledger, systemd, move |running| async move {
            let permits = match transfer.order {
                TransferOrder::SendRound { .. } | TransferOrder::ReceiveRound { .. } => &running.shared.round_permits,
                _ => &running.shared.permits,
            };
            let Ok(_permit) = permits.try_acquire() else {
                return interrupted(format!("{TRANSFERS_MAX} transfers of volumes are in progress already"));
            };
            let Err(last) = running.transfer(transfer).await;
            last
        });
    }

    /// Runs `work` and sends its result as the last report, until the leader closes the reply with this name or is lost.
    pub(crate) fn serve<F: Future<Output = TransferReport> + Send>(
        &self,
        name: String,
        volumes: Vec<VolumeId>,
        ledger: &Ledger,
        systemd: Option<Systemd>,
        work: impl FnOnce(Running) -> F + Send + 'static,
    ) {
        let (shared, writers) = (Arc::clone(&self.0), self.0.freezes.watch(volumes, ledger));
        tokio::spawn(async move {
            let (reports, lines) = mpsc::channel(4);
            let work = async {
                let running = |systemd| Running {
                    shared: Arc::clone(&shared),
                    systemd,
                    name: name.clone(),
                    writers,
                    reports: reports.clone(),
                };
                let last = match systemd.map(running) {
                    Some(running) => work(running).await,
                    None => interrupted("systemd does not respond"),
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
    pub(crate) fn facts(&self) -> &NodeFacts {
        &self.shared.facts
    }

    pub(crate) async fn report(&self, next: &TransferReport) {
        report(&self.reports, next).await;
    }

    /// Sends a report that is a line already.
    pub(crate) async fn forward_report(&self, line: Vec<u8>) {
        // An error means that the leader has closed the reply.
        self.reports.send(line).await.ok();
    }

    /// The same order, with another receiver of its reports.
    pub(crate) fn reporting_to(&self, reports: mpsc::Sender<Vec<u8>>) -> Self {
        let (shared, writers) = (Arc::clone(&self.shared), Arc::clone(&self.writers));
        Self { shared, systemd: self.systemd.clone(), name: self.name.clone(), writers, reports }
    }

    /// Returns a last report, unless the unit has sent one. Then it continues to forward bytes, until the leader has all of them.
    async fn transfer(&self, NodeTransfer { volume, order, record }: NodeTransfer) -> Result<Infallible, TransferReport> {
        let directory = self.directory_of(&volume).map_err(TransferReport::failed)?;
        for id in order.volumes().iter().flat_map(|copied| [&copied.from, &copied.to].into_iter().chain(&copied.base)) {
            self.directory_of(id).map_err(TransferReport::failed)?;
        }
        let is_last = matches!(order, TransferOrder::Send { is_last: true } | TransferOrder::Copy { is_last: true, .. });
        // A copy of one moment asks for its writers when it freezes them.
        let writers = if is_last || order == TransferOrder::Export { self.groups_of_writers().await? } else { Vec::new() };
        if is_last && !writers.is_empty() {
            return Err(interrupted("a task that writes the volume has not stopped"));
        }
        let job = TransferJob { directory, work: TransferWork::Order(order), writers, record };
        let (bytes, bytes_of_unit) = socket_pair().map_err(interrupted)?;
        let (_connection, to_unit, from_leader) = self.connect(bytes).await.map_err(interrupted)?;
        let mut has_reported = false;
        let forwarded = async {
            let last = self.run_job(&job, bytes_of_unit, |report| {
                has_reported |= !matches!(report, TransferReport::Running { .. } | TransferReport::Exporting { .. });
                true
            });
            let last = last.await;
            if has_reported { std::future::pending().await } else { last }
        };
        tokio::select! {
            last = forwarded => Err(last),
            never = forward_bytes(from_leader, to_unit) => match never {},
        }
    }

    pub(crate) fn directory_of(&self, volume: &VolumeId) -> Result<PathBuf, String> {
        let directory = is_volume_id(volume).then(|| volume_path(&self.shared.facts.data_dir, volume).into());
        directory.ok_or_else(|| format!("{volume} is not the id of a volume"))
    }

    /// The directories of the control groups of the writers that run.
    pub(crate) async fn groups_of_writers(&self) -> Result<Vec<PathBuf>, TransferReport> {
        self.groups_of(&self.writers.tasks.lock().await).await
    }

    async fn groups_of(&self, tasks: &[TaskId]) -> Result<Vec<PathBuf>, TransferReport> {
        let mut groups = Vec::new();
        for task in tasks {
            let details = self.systemd.describe(&unit_name(task)).await.map_err(|error| interrupted(error_chain(&error)))?;
            let Some(group) = details.map(|details| details.control_group).filter(|group| !group.is_empty()) else { continue };
            let missing = || TransferReport::failed("tasks cannot be frozen without cgroup v2");
            groups.extend(self.shared.tree.as_ref().ok_or_else(missing)?.directory_if_populated(&group));
        }
        Ok(groups)
    }

    /// Opens the stream of bytes on a connection of its own. Its request carries what arrives at `socket`.
    pub(crate) async fn connect(&self, socket: UnixStream) -> Result<(ClusterClient, OwnedWriteHalf, Incoming), String> {
        let leader = self.shared.opener.leader().await.ok_or("the leader was lost")?.0.for_transfer();
        let (from_unit, to_unit) = socket.into_split();
        let pieces = stream::unfold(from_unit, |mut from_unit| async move {
            let mut piece = BytesMut::with_capacity(PIECE_BYTES);
            // An error ends the stream too. The unit reports whether it is whole.
            from_unit.read_buf(&mut piece).await.ok().filter(|length| *length > 0)?;
            Some((Ok::<_, BodyError>(Frame::data(piece.freeze())), from_unit))
        });
        let request = Request::post(format!("{TRANSFERS_PATH}{}", self.name)).body(StreamBody::new(pieces).boxed_unsync());
        let response = leader.send(request.map_err(|error| error.to_string())?).await;
        match response.map_err(|error| error_chain(&error))? {
            response if response.status() == StatusCode::OK => Ok((leader, to_unit, response.into_body())),
            response => Err(format!("the leader responded with {}", response.status())),
        }
    }

    /// Runs the unit of a job until it has stopped, and returns the last report. The leader gets those that `is_forwarded` selects.
    pub(crate) async fn run_job(
        &self,
        job: &TransferJob,
        bytes: BlockingStream,
        is_forwarded: impl FnMut(&TransferReport) -> bool,
    ) -> TransferReport {
        let (reports, reports_of_unit) = match socket_pair() {
            Ok(pair) => pair,
            Err(reason) => return interrupted(reason),
        };
        let unit = async {
            let result = self.run_unit(job, &bytes, &reports_of_unit).await;
            // systemd may still have them open.
            for socket in [&bytes, &reports_of_unit] {
                socket.shutdown(Shutdown::Both).ok();
            }
            result
        };
        // Stays open, because the program exits when it is closed.
        let mut reports = BufReader::new(reports);
        let (of_systemd, last) = tokio::join!(unit, self.read_reports(job, &mut reports, is_forwarded));
        last.unwrap_or(of_systemd)
    }

    /// Runs the unit. Returns what to report if it has not.
    async fn run_unit(&self, job: &TransferJob, bytes: &BlockingStream, reports: &BlockingStream) -> TransferReport {
        let (unit, properties) = (job.unit(), self.properties(job));
        let (streams, started) = ([Some(bytes.as_fd()), Some(bytes.as_fd()), Some(reports.as_fd())], Instant::now());
        loop {
            match self.systemd.run_with_streams(&unit, &properties, streams).await {
                // One that was cancelled needs a moment to exit.
                Ok(RunResult::Exists) if started.elapsed() < EXISTS_TIMEOUT => tokio::time::sleep(EXISTS_DELAY).await,
                Ok(RunResult::Exists) => return interrupted("another transfer of the volume is in progress"),
                Ok(RunResult::Failed(failed)) if failed.result == "exit-code" => {
                    let reason = format!("{unit} exited with status {}: see the node's journal", failed.exec_main_status);
                    return TransferReport::failed(reason);
                }
                Ok(_) => return interrupted(format!("{unit} was stopped")),
                Err(error) => return interrupted(error_chain(&error)),
            }
        }
    }

    /// Returns the last report, if the unit sends one.
    async fn read_reports(
        &self,
        job: &TransferJob,
        reports: &mut BufReader<UnixStream>,
        mut is_forwarded: impl FnMut(&TransferReport) -> bool,
    ) -> Option<TransferReport> {
        let (unit, mut line, mut frozen) = (job.unit(), Vec::new(), None);
        while reports.read_until(b'\n', &mut line).await.is_ok_and(|length| length > 0) {
            let line = std::mem::take(&mut line);
            let Ok(next) = serde_json::from_slice::<TransferReport>(&line) else {
                warn!(unit, "a transfer of a volume: {}", String::from_utf8_lossy(&line).trim_end());
                continue;
            };
            if next == TransferReport::Freezing {
                let tasks = if let Some(tasks) = frozen.take() { tasks } else { self.writers.tasks.lock().await };
                self.shared.freezes.record(&tasks, &self.name, job.max_freeze());
                let mut reply = Vec::new();
                match self.groups_of(&tasks).await {
                    Ok(groups) => write_line(&groups, &mut reply),
                    Err(last) => {
                        // This ends the program.
                        reports.get_mut().shutdown().await.ok();
                        return Some(last);
                    }
                }
                // It may have exited.
                reports.get_mut().write_all(&reply).await.ok();
                frozen = Some(tasks);
                continue;
            }
            if let Some(tasks) = frozen.take_if(|_| !matches!(next, TransferReport::Running { .. })) {
                self.shared.freezes.record(&tasks, &self.name, Duration::ZERO);
            }
            if is_forwarded(&next) {
                self.report(&next).await;
            }
            if !matches!(next, TransferReport::Running { .. } | TransferReport::Exporting { .. }) {
                info!(unit, result = ?next, "a transfer of a volume has finished");
                return Some(next);
            }
        }
        None
    }

    fn properties(&self, job: &TransferJob) -> Vec<(String, PropertyValue)> {
        use PropertyValue as V;
        let Shared { facts, droverd, .. } = &*self.shared;
        let job_text = drover_core::model::json::to_string(job);
        let command = |words: &[&str]| exec(words.iter().map(|word| (*word).to_owned()).collect_vec());
        let mut all = vec![("ExecStart", command(&[droverd, "transfer", &job_text]))];
        if job.scratch().is_some() {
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
        if matches!(job.work, TransferWork::Order(TransferOrder::SendRound { .. } | TransferOrder::ReceiveRound { .. })) {
            all.extend([("CPUWeight", V::U64(ROUND_CPU_WEIGHT)), ("IOWeight", V::U64(ROUND_IO_WEIGHT))]);
        }
        // If the memory of all tasks runs out, a transfer can be repeated.
        all.push(("OOMScoreAdjust", V::I32(1000)));
        programs::oneshot("drover: a transfer of a volume", &facts.task_slice, UNIT_TIMEOUT, all)
    }
}

/// Writes the leader's response to the unit, which then reads the end of its input.
pub(crate) async fn forward_bytes(mut from_leader: Incoming, mut to_unit: OwnedWriteHalf) -> Infallible {
    while let Some(Ok(frame)) = from_leader.frame().await
        && to_unit.write_all(&frame.into_data().unwrap_or_default()).await.is_ok()
    {}
    drop(to_unit);
    // Dropping the response would reset the request, which may have more to send.
    std::future::pending().await
}

/// The agent's end, and the unit's.
pub(crate) fn socket_pair() -> Result<(UnixStream, BlockingStream), String> {
    let pair = BlockingStream::pair().and_then(|(own, other)| {
        own.set_nonblocking(true)?;
        Ok((UnixStream::from_std(own)?, other))
    });
    pair.map_err(|error| format!("a socket cannot be created: {error}"))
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
