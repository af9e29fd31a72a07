//! `droverd transfer`: one pass of a move, a copy of one moment, an export, an import, or the same for a backup, in a unit that the
//! agent has started.
//!
//! Standard input and output are one socket for the bytes. Standard error is a socket for the reports, and the process exits when
//! the agent closes that. The work is done by [`drover_volumes`], which can be killed at any time.

use crate::transfer_parts::{self, read_archive};
use crate::volume::{beside, quota, write_record};
use drover_agent::{STARTED_SUFFIX, TransferJob, TransferWork};
use drover_api::agent::{CopiedVolume, TransferOrder, TransferProgress, TransferReport};
use drover_api::exec::{Frame, PAYLOAD_BYTES_MAX};
use drover_core::node::unit::VolumeRecord;
use drover_transport::batch::write_line;
use drover_volumes::{Backup, Error, ImportRules, Numbers, Progress, RoundTarget, Source, Stage};
use std::io::{BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

static PROGRESS: LazyLock<Progress> = LazyLock::new(Progress::default);

/// The arguments of `droverd transfer`.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Only thaw and remove what an export has left.
    #[arg(long)]
    clean_up: bool,
    /// What to do, in JSON.
    #[arg(value_parser = |text: &str| serde_json::from_str::<TransferJob>(text))]
    job: TransferJob,
}

/// Carries out one job, and reports its result to the agent.
pub fn main(Options { clean_up, job }: Options) -> ExitCode {
    let result =
        if clean_up { job.scratch().map_or(Ok(()), |scratch| drover_volumes::clean_up_snapshot(&scratch)) } else { run(&job) };
    result.map_or_else(
        |error| {
            // The agent may have closed the socket.
            writeln!(std::io::stderr(), "error: {error}").ok();
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

/// A transfer that fails is reported, and no error here.
fn run(job @ TransferJob { directory, work, writers, record }: &TransferJob) -> std::io::Result<()> {
    let mut stream = &UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned()?);
    let agent = UnixStream::from(std::io::stderr().as_fd().try_clone_to_owned()?);
    agent.set_read_timeout(Some(REPORT_INTERVAL))?;
    let scratch = job.scratch().unwrap_or_default();
    let watched = if matches!(work, TransferWork::Restore { .. }) { beside(directory, ".partial") } else { scratch.clone() };
    let (to_export, replies) = mpsc::channel::<Vec<PathBuf>>();
    std::thread::spawn(move || {
        let (mut agent, mut line) = (BufReader::new(agent), Vec::new());
        loop {
            // The agent only replies to `Freezing`, with the present writers.
            match agent.read_until(b'\n', &mut line) {
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                Ok(_) if let Ok(writers) = serde_json::from_slice(&line) => {
                    to_export.send(writers).ok();
                    line.clear();
                }
                _ => break,
            }
            let numbers @ Numbers { steps, waits_for_disk, .. } = PROGRESS.numbers();
            report(&TransferReport::Running { progress: shown(numbers), steps, waits_for_disk, obstacle: None });
            // Tasks fill the disk too, and with reflinks each block that they overwrite counts twice.
            if let Err(error) = drover_volumes::check_snapshot_room(&watched, 0)
                && watched.is_dir()
            {
                report(&TransferReport::failed(error.to_string()));
                break;
            }
        }
        std::process::exit(0);
    });
    if matches!(work, TransferWork::Order(TransferOrder::Receive | TransferOrder::Import { .. }) | TransferWork::Restore { .. })
    {
        prepare_new(directory, record.as_deref());
    }
    let ask = || replies.recv().expect("its thread ends with the process");
    let copied = if let TransferWork::Order(order) = work { order.volumes() } else { &[] };
    let originals: Vec<PathBuf> = copied.iter().map(|volume| directory.with_file_name(volume.from.as_str())).collect();
    // A task can start at any time, so the writers are only known at the freeze.
    let source =
        Source { volumes: &originals, snapshot: &scratch, writers, present_writers: Some(&ask), max_freeze: job.max_freeze() };
    let export = |further: &[PathBuf], output: &mut (dyn Write + Send), written: &dyn Fn()| {
        let volumes = [std::slice::from_ref(directory), further].concat();
        let is_shared = volumes.iter().any(|volume| beside(volume, STARTED_SUFFIX).exists());
        let present_writers = is_shared.then_some(&ask as &dyn Fn() -> _);
        let source = Source { volumes: &volumes, snapshot: &scratch, writers, present_writers, max_freeze: job.max_freeze() };
        drover_volumes::export(
            &source,
            output,
            &|stage| if stage == Stage::Written { written() } else { announce(stage) },
            &PROGRESS,
        )
    };
    let result = match *work {
        TransferWork::Order(TransferOrder::Send { is_last }) => drover_volumes::send(directory, is_last, stream, &PROGRESS),
        TransferWork::Order(TransferOrder::Receive) => drover_volumes::receive(directory, stream, &PROGRESS),
        TransferWork::Order(TransferOrder::Export) => export(&[], &mut stream, &|| ()),
        TransferWork::Order(TransferOrder::Import { size, is_privileged }) => {
            drover_volumes::import(directory, ImportRules { size, is_privileged }, &mut stream, &PROGRESS)
        }
        TransferWork::Order(TransferOrder::Copy { is_last, .. }) => {
            drover_volumes::copy_pass(&originals, &prepare_copies(directory, copied), is_last, &PROGRESS)
        }
        TransferWork::Order(TransferOrder::Snapshot { .. }) => {
            drover_volumes::copy_moment(&source, &prepare_copies(directory, copied), &announce, &PROGRESS)
        }
        TransferWork::Order(TransferOrder::SendRound { keep_snapshot, .. }) => {
            drover_volumes::send_round(&source, keep_snapshot.to_duration(), stream, &announce, &PROGRESS)
        }
        TransferWork::Order(TransferOrder::ReceiveRound { .. }) => {
            drover_volumes::receive_round(&prepare_round(directory, copied), stream, &PROGRESS)
        }
        // If the end of an archive cannot be sent, the agent does not count it.
        TransferWork::Backup { ref further, .. } => {
            export(further, &mut Framed(stream), &|| _ = { stream }.write_all(&Frame::Exit(0).encode()))
        }
        TransferWork::BackupInParts { ref further, ref names, is_full, .. } => {
            let (volumes, saved) = ([std::slice::from_ref(directory), further].concat(), beside(directory, ".saved"));
            // An upload can precede the freeze, and a task can be replaced meanwhile.
            let may_be_written = !writers.is_empty() || volumes.iter().any(|volume| beside(volume, STARTED_SUFFIX).exists());
            let source =
                Source { volumes: &volumes, present_writers: source.present_writers.filter(|_| may_be_written), ..source };
            transfer_parts::back_up(&Backup { source, names, saved: &saved, is_full }, stream, &announce, &PROGRESS)
        }
        TransferWork::Restore { is_privileged, is_in_parts } => read_archive(stream, is_in_parts, |archive| {
            drover_volumes::import(directory, ImportRules { size: None, is_privileged }, archive, &PROGRESS)
        }),
        TransferWork::Verify => drover_volumes::verify(directory, &mut stream, &PROGRESS),
        TransferWork::Check { is_privileged, is_in_parts } => {
            // A power failure may have left the last one.
            drover_volumes::clean_up_snapshot(&scratch)?;
            read_archive(stream, is_in_parts, |archive| {
                drover_volumes::check_archive(&scratch, ImportRules { size: None, is_privileged }, archive, &PROGRESS)
            })
        }
    };
    report(&match result {
        Ok(()) => TransferReport::Done { progress: shown(PROGRESS.numbers()) },
        Err(Error::Interrupted(reason)) => TransferReport::Interrupted { reason },
        Err(Error::Failed(reason) | Error::FullDisk(reason)) => TransferReport::failed(reason),
    });
    // Otherwise the stream would only end with the unit.
    stream.shutdown(Shutdown::Both).ok();
    Ok(())
}

/// Gives a new directory its project and its record. The transfer reports a directory that cannot be made, and the first start sets a
/// project that is missing.
fn prepare_new(directory: &Path, record: Option<&VolumeRecord>) {
    // An order that comes too late must not replace the record of a volume in use.
    if !directory.exists() {
        quota::create_with_project(&beside(directory, ".partial")).ok();
        record.into_iter().for_each(|record| write_record(directory, record));
    }
}

/// The same for the copies of volumes. Returns their directories, which are beside `neighbour`.
fn prepare_copies(neighbour: &Path, volumes: &[CopiedVolume]) -> Vec<PathBuf> {
    let prepare = |volume: &CopiedVolume| {
        let directory = neighbour.with_file_name(volume.to.as_str());
        prepare_new(&directory, volume.record.as_deref());
        directory
    };
    volumes.iter().map(prepare).collect()
}

fn prepare_round(neighbour: &Path, volumes: &[CopiedVolume]) -> Vec<RoundTarget> {
    let bases = volumes.iter().map(|volume| volume.base.as_ref().map(|base| neighbour.with_file_name(base.as_str())));
    prepare_copies(neighbour, volumes).into_iter().zip(bases).map(|(directory, base)| RoundTarget { directory, base }).collect()
}

fn announce(stage: Stage) {
    match stage {
        Stage::Freezing => report(&TransferReport::Freezing),
        Stage::Consistent(consistency) => report(&TransferReport::Exporting { consistency }),
        Stage::Written => {}
    }
}

/// Writes bytes as frames.
struct Framed<'a>(&'a UnixStream);

impl Write for Framed<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PAYLOAD_BYTES_MAX)];
        self.0.write_all(&Frame::Stdout(piece.to_vec().into()).encode()).map(|()| piece.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn shown(Numbers { files, bytes, bytes_total, bytes_written, .. }: Numbers) -> TransferProgress {
    TransferProgress { files, bytes, bytes_total, bytes_sent: bytes_written }
}

fn report(report: &TransferReport) {
    let mut line = Vec::new();
    write_line(report, &mut line);
    // After an error, the other thread finds the socket closed.
    std::io::stderr().write_all(&line).ok();
}
