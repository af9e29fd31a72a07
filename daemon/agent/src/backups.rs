//! This node's part in backups, checks and restores. restic has the network and the credentials, and the unit that touches a volume has
//! neither. The agent passes the bytes between them, and parses no archive:
//!
//! ```text
//!  droverd transfer, a command in the task, or the leader ── frames ──▶ agent ──▶ restic backup
//!  droverd transfer, or the leader ◀────────────────────────────────── agent ◀── restic dump, restic snapshots
//! ```
//!
//! For a backup in parts, restic reads a directory that `droverd transfer` has written, and still no volume: see [`batches`].
//!
//! When the leader closes the reply or is lost, all units are stopped, except those of [`restores`].

mod archives;
mod batches;
mod progress;
mod restic;
pub(crate) mod restores;

use crate::inspect::exec;
use crate::prepare::transfers::{Running, TransferJob, TransferWork, Transfers, forward_bytes, socket_pair};
use archives::Archives;
use batches::Batches;
pub use batches::{BatchOfParts, WholeBackup};
use drover_api::agent::{BackupOrder, BackupSource, BackupTarget, NodeBackup, PartsToRead, TransferProgress, TransferReport};
use drover_api::exec::{Frame, Open};
use drover_api::restic::Repository;
use drover_api::restic::errors::{Fault, unread_snapshots};
use drover_api::restic::{MARK, MASTERS_FILE, MASTERS_REPOSITORY, RETIRED, directory_of_parts};
use drover_api::restic::{tag_of_backup, tag_of_change, tags_of_mark, tags_of_parts};
use drover_core::model::ids::VolumeId;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::Generation;
use drover_core::node::unit::Ledger;
use drover_core::node::unit::VolumeRecord;
use drover_systemd::Systemd;
use itertools::Itertools;
use restic::Restic;
use restores::Restores;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// Most bytes that are passed on at a time.
const PIECE_BYTES: usize = 128 << 10;

/// How long restic may take to open a repository. Newer versions try a destination that is gone for 15 minutes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(45);

/// It reads a file for each snapshot, of which an append-only destination can have thousands.
const LIST_TIMEOUT: Duration = Duration::from_secs(480);

const PRUNE_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

/// The leader stops a stream that makes no progress, so this only bounds the unit.
const STREAM_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);

/// The directory that restic saves, in the scratch directory of a backup in parts.
const PARTS_DIRECTORY: &str = "data";

/// One order.
struct Step<'a> {
    running: &'a Running,
    restic: Restic<'a>,
    /// When the snapshot was complete.
    moment: OnceLock<Instant>,
}

/// What the mark of a backup records from its order.
#[derive(Clone, Copy)]
struct Label<'a> {
    id: &'a str,
    /// The leader's time at `started`.
    now: Timestamp,
    started: Instant,
    changed_at: Option<Timestamp>,
}

/// The order to read an archive into a new directory.
struct RestoreOrder {
    repository: Repository,
    snapshot: String,
    file: String,
    record: Box<VolumeRecord>,
    is_privileged: bool,
}

/// Starts an order, whose streams have this name. `command`: the unit for a [`BackupSource::Command`].
pub(crate) fn start(
    transfers: &Transfers,
    restores: Restores,
    name: String,
    backup: NodeBackup,
    command: Option<Result<exec::Unit, String>>,
    ledger: &Ledger,
    systemd: Option<Systemd>,
) {
    if let BackupOrder::Read { snapshot, file, target: BackupTarget::Volume { record, is_privileged } } = backup.order {
        restores.expect(&record.id);
        let order = RestoreOrder { repository: backup.repository, snapshot, file, record, is_privileged };
        return transfers.serve(name, Vec::new(), ledger, systemd, move |running| order.serve(running, restores));
    }
    let volumes = match &backup.order {
        BackupOrder::Save { source: BackupSource::Volumes { volumes, .. }, .. } => {
            volumes.iter().map(|(id, _)| id.clone()).collect_vec()
        }
        _ => Vec::new(),
    };
    transfers.serve(name, volumes, ledger, systemd, move |running| async move {
        let mut fault = Fault::Other;
        let Err(reason) = serve(&running, &backup, command, &mut fault).await;
        TransferReport::Failed { reason, fault: Some(fault) }
    });
}

/// After a success it continues to forward bytes, until the leader has all of them.
async fn serve(
    running: &Running,
    backup: &NodeBackup,
    command: Option<Result<exec::Unit, String>>,
    fault: &mut Fault,
) -> Result<Infallible, String> {
    let (mut leader, of_leader) = UnixStream::pair().map_err(|error| format!("a socket cannot be created: {error}"))?;
    let (_connection, to_socket, from_leader) = running.connect(of_leader).await?;
    let may_be_empty = matches!(backup.order, BackupOrder::Open { may_be_empty: true, .. } | BackupOrder::TestApart);
    let restic = Restic::new(running, &backup.repository, may_be_empty).await?;
    let step = Step { running, restic, moment: OnceLock::new() };
    let result = async {
        tokio::select! {
            result = step.carry_out(&backup.order, &mut leader, command) => result.inspect_err(|_| *fault = step.restic.last_fault())?,
            never = step.report_progress() => match never {},
        }
        leader.shutdown().await.ok();
        running.report(&TransferReport::Done { progress: step.progress().0 }).await;
        std::future::pending().await
    };
    tokio::select! {
        result = result => result,
        never = forward_bytes(from_leader, to_socket) => match never {},
    }
}

impl Label<'_> {
    /// The tags of the mark, besides the id.
    fn tags(self, moment: Instant, bytes: u64, archives: usize, is_of_command: bool) -> String {
        let at = self.now + Millis(moment.saturating_duration_since(self.started).as_millis() as u64);
        let tags = tags_of_mark(Generation { at, bytes }, archives, is_of_command);
        [tags].into_iter().chain(self.changed_at.map(tag_of_change)).join(",")
    }
}

impl RestoreOrder {
    /// Starts the restore, unless an earlier order has, and sends its reports.
    async fn serve(self, running: Running, restores: Restores) -> TransferReport {
        // The leader gets no bytes, but expects their stream.
        let _connection = match async { running.connect(socket_pair()?.0).await }.await {
            Ok(connection) => connection,
            Err(reason) => return TransferReport::Interrupted { reason },
        };
        restores
            .follow(
                &self.record.id.clone(),
                &running,
                |running| async move { self.read(&running).await.unwrap_or_else(failed) },
            )
            .await;
        failed("its directory is being deleted".to_owned())
    }

    /// Returns the last report of the unit, unless restic fails first. If an earlier attempt has finished the directory, that is immediately.
    async fn read(self, running: &Running) -> Result<TransferReport, String> {
        let step = Step { running, restic: Restic::new(running, &self.repository, false).await?, moment: OnceLock::new() };
        let (directory, is_in_parts) = (running.directory_of(&self.record.id)?, directory_of_parts(&self.file).is_some());
        let work = TransferWork::Restore { is_privileged: self.is_privileged, is_in_parts };
        let job = TransferJob { directory, work, writers: Vec::new(), record: Some(self.record) };
        let (mut own, of_unit) = socket_pair()?;
        tokio::select! {
            Err(reason) = step.dump(&self.snapshot, &self.file, &mut own) => Err(reason),
            last = step.last_report_of(&job, of_unit) => Ok(match last {
                TransferReport::Done { .. } => TransferReport::Done { progress: step.progress().0 },
                other => other,
            }),
            never = step.report_progress() => match never {},
        }
    }
}

impl Step<'_> {
    async fn carry_out(
        &self,
        order: &BackupOrder,
        leader: &mut UnixStream,
        command: Option<Result<exec::Unit, String>>,
    ) -> Result<(), String> {
        match order {
            BackupOrder::Open { must_exist, .. } => match self.restic.run(&["unlock"], OPEN_TIMEOUT).await {
                // `init` of restic 0.14 overwrites a repository whose `config` it cannot read, for whatever reason.
                Err(_) if !must_exist && self.restic.last_fault() == Fault::Missing => {
                    self.restic.run(&["init", "--quiet"], OPEN_TIMEOUT).await
                }
                result => result,
            },
            BackupOrder::Test { writes } => {
                self.restic.run(&["cat", "config", &format!("--no-lock={}", !writes)], OPEN_TIMEOUT).await
            }
            BackupOrder::TestApart => self.restic.check_apart().await,
            BackupOrder::Retire => self.mark(MASTERS_REPOSITORY, RETIRED, RETIRED, "There is a newer recovery key.\n").await,
            BackupOrder::List => {
                let errors =
                    self.restic.read(&["snapshots", "--no-lock", "--json"], LIST_TIMEOUT, |from| self.copy(from, leader));
                if let Some(consistency) = unread_snapshots(&errors.await?) {
                    self.running.report(&TransferReport::Exporting { consistency }).await;
                }
                Ok(())
            }
            BackupOrder::Forget { snapshots } if snapshots.is_empty() => self.restic.run(&["prune"], PRUNE_TIMEOUT).await,
            BackupOrder::Forget { snapshots } => {
                let arguments = ["forget", "--"].into_iter().chain(snapshots.iter().map(String::as_str));
                self.restic.run(&arguments.collect_vec(), PRUNE_TIMEOUT).await
            }
            BackupOrder::Save { id, now, changed_at, source } => {
                let label = Label { id, now: *now, started: Instant::now(), changed_at: *changed_at };
                match source {
                    BackupSource::Volumes { volumes, max_freeze, parts: Some(to_read) } => {
                        self.save_parts(label, volumes, *max_freeze, *to_read).await
                    }
                    _ => self.save(label, source, leader, command).await,
                }
            }
            BackupOrder::Read { snapshot, file, target } => self.read(snapshot, file, target, leader).await,
        }
    }

    async fn save_parts(
        &self,
        label: Label<'_>,
        volumes: &[(VolumeId, String)],
        max_freeze: Millis,
        to_read: PartsToRead,
    ) -> Result<(), String> {
        let names = volumes.iter().map(|(_, name)| name.as_str()).collect_vec();
        if let Some(name) = names.iter().find(|name| drover_api::check_volume_name(name).is_err()) {
            return Err(format!("{name:?} is not the name of a volume"));
        }
        let work = |further| TransferWork::BackupInParts {
            further,
            names: volumes.iter().map(|(_, name)| name.clone()).collect_vec(),
            max_freeze,
            is_full: to_read == PartsToRead::All,
        };
        let (job, (mut own, of_unit)) = (self.job_for(volumes, work).await?, socket_pair()?);
        let (directory, tag) = (job.scratch().unwrap_or_default().join(PARTS_DIRECTORY), tag_of_backup(label.id, true));
        let (restic, host) = (&self.restic, volumes[0].0.stem());
        let batches = Batches { restic, directory: &directory, names: &names, host, tag: &tag, timeout: STREAM_TIMEOUT };
        // The unit cleans up while the mark is written.
        let uploaded = async {
            let (snapshot, moment, WholeBackup { bytes, consistency, .. }) = batches.serve(&mut own).await?;
            self.running.report(&TransferReport::Exporting { consistency }).await;
            let tags =
                [tag.clone(), label.tags(moment, bytes, names.len(), false), tags_of_parts(&snapshot, volumes)].join(",");
            self.mark(host, MARK, &tags, &(names.join("\n") + "\n")).await
        };
        tokio::try_join!(self.run_transfer(&job, of_unit), uploaded).map(drop)
    }

    /// The job that reads these volumes. `work` gets the directories of all but the first.
    async fn job_for(
        &self,
        volumes: &[(VolumeId, String)],
        work: impl FnOnce(Vec<PathBuf>) -> TransferWork,
    ) -> Result<TransferJob, String> {
        let directories = volumes.iter().map(|(id, _)| self.running.directory_of(id)).collect::<Result<Vec<_>, _>>()?;
        let (directory, further) = directories.split_first().ok_or("the order has no volumes")?;
        let writers = self.running.groups_of_writers().await.map_err(reason_of)?;
        Ok(TransferJob { directory: directory.clone(), work: work(further.to_vec()), writers, record: None })
    }

    async fn save(
        &self,
        label @ Label { id, started, .. }: Label<'_>,
        source: &BackupSource,
        leader: &mut UnixStream,
        command: Option<Result<exec::Unit, String>>,
    ) -> Result<(), String> {
        let is_of_command = command.is_some();
        let (mut own, of_unit) = socket_pair()?;
        let file_of = |(id, name): &(VolumeId, String)| (id.stem().to_owned(), format!("{name}.tar"));
        let files = match source {
            BackupSource::Volumes { volumes, .. } => volumes.iter().map(file_of).collect_vec(),
            BackupSource::Command { volume, .. } => vec![file_of(volume)],
            BackupSource::Leader => vec![(MASTERS_REPOSITORY.to_owned(), MASTERS_FILE.to_owned())],
        };
        match source {
            BackupSource::Volumes { volumes, max_freeze, .. } => {
                let job = self.job_for(volumes, |further| TransferWork::Backup { further, max_freeze: *max_freeze }).await?;
                tokio::try_join!(self.run_transfer(&job, of_unit), self.upload(id, &files, Archives::of_drover(&mut own)))?;
            }
            BackupSource::Command { line, volume: (volume, _), .. } => {
                let unit = command.ok_or("the order has no task")??;
                let open = Open::Command { command: ["/bin/sh", "-c", line].map(str::to_owned).into(), terminal: None };
                let input = [Frame::Open(open).encode(), Frame::StdinEnd.encode()].concat();
                own.write_all(&input).await.map_err(|error| format!("cmd cannot be started: {error}"))?;
                let exited = async {
                    let reason = unit.run(&of_unit).await;
                    // Its last frames are read first. This one only counts if they lack an end.
                    let mut last = UnixStream::from_std(of_unit.set_nonblocking(true).map(|()| of_unit)?)?;
                    last.write_all(&Frame::Error(reason).encode()).await?;
                    last.shutdown().await
                };
                // A pipe hides the failure of all its commands but the last.
                let (verifier, of_verifier) = socket_pair()?;
                let job = TransferJob {
                    directory: self.running.directory_of(volume)?,
                    work: TransferWork::Verify,
                    writers: Vec::new(),
                    record: None,
                };
                let verified = async {
                    let result = self.run_transfer(&job, of_verifier).await;
                    result.map_err(|why| format!("the output of cmd is no whole tar archive of the volume's content: {why}"))
                };
                let upload =
                    async { tokio::try_join!(self.upload(id, &files, Archives::of_command(&mut own, verifier)), verified) };
                tokio::select! {
                    result = upload => result.map(drop)?,
                    never = async { _ = exited.await; std::future::pending::<Infallible>().await } => match never {},
                }
            }
            BackupSource::Leader => {
                self.moment.get_or_init(|| started);
                self.upload(id, &files, Archives::of_drover(leader)).await?;
            }
        }
        // The archive of a command can have data up to its end.
        let moment = *self.moment.get_or_init(Instant::now);
        let tags =
            [tag_of_backup(id, false), label.tags(moment, self.progress().0.bytes, files.len(), is_of_command)].join(",");
        let names = files.iter().map(|(_, file)| format!("{file}\n")).join("");
        self.mark(&files[0].0, MARK, &tags, &names).await
    }

    /// Makes a snapshot of a short text.
    async fn mark(&self, host: &str, file: &str, tags: &str, text: &str) -> Result<(), String> {
        let write = |mut to: UnixStream| async move { to.write_all(text.as_bytes()).await.map_err(|error| error.to_string()) };
        self.restic.back_up(host, file, tags, STREAM_TIMEOUT, write).await
    }

    /// `files`: the host and the name of each archive.
    async fn upload(&self, id: &str, files: &[(String, String)], mut archives: Archives<'_>) -> Result<(), String> {
        for (host, file) in files {
            // restic only starts, and locks the repository, when there is something to save.
            let mut piece = archives.next_piece().await?;
            let archives = &mut archives;
            let write = |mut to: UnixStream| async move {
                while let Some(bytes) = piece {
                    to.write_all(&bytes).await.map_err(|error| format!("restic does not read: {error}"))?;
                    self.restic.progress.advance(bytes.len());
                    piece = self.restic.progress.aside(archives.next_piece()).await?;
                }
                Ok(())
            };
            self.restic.back_up(host, file, &tag_of_backup(id, false), STREAM_TIMEOUT, write).await?;
        }
        Ok(())
    }

    async fn read(&self, snapshot: &str, file: &str, target: &BackupTarget, leader: &mut UnixStream) -> Result<(), String> {
        let BackupTarget::Scratch { beside, is_privileged } = target else { return self.dump(snapshot, file, leader).await };
        let work = TransferWork::Check { is_privileged: *is_privileged, is_in_parts: directory_of_parts(file).is_some() };
        let job = TransferJob { directory: self.running.directory_of(beside)?, work, writers: Vec::new(), record: None };
        let (mut own, of_unit) = socket_pair()?;
        tokio::try_join!(self.dump(snapshot, file, &mut own), self.run_transfer(&job, of_unit)).map(drop)
    }

    /// Writes a file of a snapshot, or a tar archive of the parts for which it stands.
    async fn dump(&self, snapshot: &str, file: &str, to: &mut UnixStream) -> Result<(), String> {
        // Without a lock it works with any credentials, and after a node has died with the lock of a prune.
        let arguments = ["dump", "--no-lock", "--", snapshot, &format!("/{}", directory_of_parts(file).unwrap_or(file))];
        self.restic.read(&arguments, STREAM_TIMEOUT, |from| self.copy(from, to)).await?;
        // Only now, so that the reason of a failure is restic's, and not that the archive is cut off.
        to.shutdown().await.ok();
        Ok(())
    }

    async fn run_transfer(&self, job: &TransferJob, bytes: std::os::unix::net::UnixStream) -> Result<(), String> {
        match self.last_report_of(job, bytes).await {
            TransferReport::Done { .. } => Ok(()),
            last => Err(reason_of(last)),
        }
    }

    async fn last_report_of(&self, job: &TransferJob, bytes: std::os::unix::net::UnixStream) -> TransferReport {
        let mut steps_of_unit = 0;
        let last = self.running.run_job(job, bytes, |report| match report {
            TransferReport::Running { steps, .. } => {
                if std::mem::replace(&mut steps_of_unit, *steps) != *steps {
                    self.restic.progress.step();
                }
                false
            }
            // A backup in parts can start again, so only its last batch has the moment.
            TransferReport::Exporting { .. } if !matches!(job.work, TransferWork::BackupInParts { .. }) => {
                self.moment.get_or_init(Instant::now);
                true
            }
            _ => false,
        });
        last.await
    }

    /// A receiver that has stopped reports why, and one that has the end of an archive needs no more. So the rest is dropped.
    async fn copy(&self, mut from: UnixStream, to: &mut UnixStream) -> Result<(), String> {
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match from.read(&mut piece).await.map_err(|error| format!("the output of restic cannot be read: {error}"))? {
                0 => return Ok(()),
                length => {
                    self.restic.progress.advance(length);
                    self.restic.progress.aside(to.write_all(&piece[..length])).await.ok();
                }
            }
        }
    }

    async fn report_progress(&self) -> Infallible {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            let ((progress, steps), obstacle) = (self.progress(), self.restic.progress.obstacle());
            // restic takes no bytes while it sends a pack, which can take minutes.
            self.running.report(&TransferReport::Running { progress, steps, waits_for_disk: true, obstacle }).await;
        }
    }

    fn progress(&self) -> (TransferProgress, u64) {
        let (bytes, steps) = self.restic.progress.bytes_and_steps();
        (TransferProgress { bytes, ..TransferProgress::default() }, steps)
    }
}

fn failed(reason: String) -> TransferReport {
    TransferReport::Failed { reason, fault: Some(Fault::Other) }
}

fn reason_of(report: TransferReport) -> String {
    match report {
        TransferReport::Failed { reason, .. } | TransferReport::Interrupted { reason } => reason,
        other => format!("the transfer has ended with {other:?}"),
    }
}
