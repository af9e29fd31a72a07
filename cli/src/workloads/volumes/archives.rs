//! `drover volumes export` and `import`. An archive passes through in pieces, so it may have any size.

use super::progress::Progress;
use super::view::amount;
use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::retry::{AttemptError, HANDOVER_TIMEOUT, retry};
use crate::text;
use crate::warning::warn;
use bytes::Bytes;
use drover_api::drover::{ARCHIVE_START_BYTES, CONSISTENCY_HEADER, ProblemReason, Volume};
use drover_api::routes;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::linkat;
use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// Stands for standard input or output.
const STANDARD: &str = "-";

/// How often an archive is sent at most.
const UPLOADS_MAX: u32 = 3;

/// Bytes of an archive that are read at a time.
const PIECE_BYTES: usize = 256 << 10;

#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    /// `OWNER:NAME[:INSTANCE]`, or its id
    volume: String,
    /// The archive; - is standard output
    #[arg(default_value = STANDARD)]
    file: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ImportArgs {
    /// `OWNER:NAME[:INSTANCE]`, or its id
    pub(crate) volume: String,
    /// A tar archive, which may be compressed with gzip; - is standard input
    #[arg(default_value = STANDARD)]
    pub(crate) file: PathBuf,
    /// Replace what the volume contains now. That stays on its node as a superseded copy
    #[arg(long)]
    pub(crate) replace: bool,
    /// Delete that copy when the import has succeeded. Other copies stay
    #[arg(long, requires = "replace")]
    pub(crate) discard: bool,
    /// The complete name or id of the node that gets it [default: where it is, or the best node that fits]
    #[arg(long)]
    pub(crate) node: Option<String>,
}

pub(super) async fn export(context: &CommandContext, ExportArgs { volume, file }: ExportArgs) -> Result<(), Failure> {
    let screen = &context.screen;
    let is_standard = file == Path::new(STANDARD);
    if is_standard && screen.out.terminal {
        return Err(Failure::new(Exit::Usage, "an archive is not written to a terminal")
            .remedy(format!("drover volumes export {volume} FILE")));
    }
    let Volume { id, reference, used_bytes, .. } = context.client.read(routes::ShowVolume::at(&volume)).await?.volume;
    let cannot_write =
        |error: io::Error| Failure::new(Exit::Failed, format!("{} cannot be written", file.display())).caused_by(&error);
    let mut output = if is_standard { None } else { Some(Output::create(&file).map_err(cannot_write)?) };
    let (mut progress, mut written) = (Progress::new(screen, &reference), 0);
    let copy = async {
        let mut archive = context.client.open_file(routes::ExportVolume::at(&id)).await?;
        archive.header(CONSISTENCY_HEADER).into_iter().for_each(|sentence| screen.notice(&format!("{reference}: {sentence}")));
        let incomplete = |failure: Failure| {
            Failure { error: format!("the export of {reference} is incomplete"), ..failure.clone() }
                .because(failure.error)
                .remedy("run the command again; the journal of the leader has the reason")
        };
        while let Some(bytes) = archive.next().await.map_err(incomplete)? {
            match &mut output {
                Some(output) => output.file.write_all(&bytes).map_err(cannot_write)?,
                None => screen.write(&bytes)?,
            }
            written += bytes.len() as u64;
            progress.report("", || amount(written, used_bytes.filter(|used| *used >= written)));
        }
        Ok::<(), Failure>(())
    };
    // Without this, ^C could leave the incomplete file.
    tokio::select! {
        result = copy => result?,
        _ = tokio::signal::ctrl_c() => return Err(Failure::new(Exit::Detached, "the export was interrupted")),
    }
    output.map(Output::finish).transpose().map_err(cannot_write)?;
    screen.notice(&format!("{reference}: exported {} in {}", text::size(written), progress.elapsed()));
    Ok(())
}

/// A finished import.
pub(crate) struct Uploaded {
    before: Volume,
    after: Volume,
    json: serde_json::Value,
    bytes: u64,
    took: String,
}

pub(super) async fn import(context: &CommandContext, args: ImportArgs) -> Result<(), Failure> {
    let (screen, replace, discard) = (&context.screen, args.replace, args.discard);
    let Uploaded { before: Volume { reference, directory, .. }, after, json, bytes, took } = upload(context, args).await?;
    let Volume { node, is_orphaned, .. } = after;
    if is_orphaned {
        let warning = format!(
            "{reference} is orphaned: no task gets the data until an app with this volume has such an instance, or a job names it. If \
             the name is a mistake: drover volumes delete {reference}"
        );
        warn(screen, &[warning]);
    }
    // The import has succeeded, whether or not this request does.
    let replaced = if replace {
        context.client.read(routes::ListVolumes::at().with("copies", true).with("search", &directory)).await.ok()
    } else {
        None
    };
    for copy in replaced.iter().flat_map(|list| &list.volumes).filter(|volume| volume.state.is_copy()) {
        let stays = format!("its former content stays on {} as {}", copy.node, copy.reference);
        if discard {
            warn(screen, &[format!("{stays}, because the masters do not support --discard")])
        } else {
            screen.notice(&stays)
        }
    }
    let size = text::size(bytes);
    screen.object(&json, &reference, || format!("{reference}: imported {size} on {node} in {took}\n"))
}

pub(crate) async fn upload(context: &CommandContext, args: ImportArgs) -> Result<Uploaded, Failure> {
    let ImportArgs { volume, file, replace, discard, node } = args;
    let screen = &context.screen;
    let cannot_read = |error: io::Error| {
        Failure::new(Exit::Usage, format!("{} cannot be read", file.display())).caused_by(&error).code(own_code::BAD_FILE)
    };
    let (mut input, total) = open(&file).map_err(cannot_read)?;
    let target = routes::ImportVolume::at(&volume).with("replace", replace).with_all("node", node);
    let target = target.with_all("discard", discard.then_some(true));
    // A master that rejects the request while the archive is sent may close the connection before its reason arrives.
    let (dry_run, mut start) = (target.clone().with("dryRun", true), Vec::new());
    let mut check = async || {
        // This also finds a master that responds.
        let before = context.client.read(dry_run.clone()).await?.volume;
        let missing = ARCHIVE_START_BYTES - start.len();
        input.by_ref().take(missing as u64).read_to_end(&mut start).map_err(cannot_read)?;
        let frame = Ok::<_, io::Error>(Frame::data(Bytes::from(start.clone())));
        context.client.upload(dry_run.clone(), StreamBody::new(stream::iter([frame])).boxed_unsync()).await.map(|_| before)
    };
    let attempt = async || check().await.map_err(|failure| AttemptError::temporary_if_handover(vec![failure]));
    let before = retry(screen, Some(HANDOVER_TIMEOUT), attempt).await?;
    let Volume { reference, directory, .. } = before.clone();
    input = Box::new(io::Cursor::new(start).chain(input));
    let mut progress = Progress::new(screen, &reference);
    // A pipe can only be read once.
    let mut uploads_left = if total.is_some() { UPLOADS_MAX } else { 1 };
    let (reply, read) = loop {
        let read = Arc::new(AtomicU64::new(0));
        let mut pieces = read_in_pieces(input, Arc::clone(&read));
        let body = StreamBody::new(stream::poll_fn(move |context| pieces.poll_recv(context))).boxed_unsync();
        let upload = context.client.upload(target.clone(), body);
        tokio::pin!(upload);
        let reply = loop {
            tokio::select! {
                reply = &mut upload => break reply,
                () = tokio::time::sleep(Duration::from_secs(1)) => progress.report("", || amount(read.load(Ordering::Relaxed), total)),
            }
        };
        let failure = match reply {
            Err(failure) if failure.is_transient() || failure.reason == Some(ProblemReason::LeaderChanged) => failure,
            reply => break (reply?, read),
        };
        uploads_left -= 1;
        if uploads_left == 0 || !is_unchanged(context, &reference, &directory).await {
            return Err(failure.remedy(format!("drover volumes show {reference}   # whether the import has failed, and why")));
        }
        screen.notice(&format!("{reference}: the upload was interrupted; sending the archive again"));
        input = open(&file).map_err(cannot_read)?.0;
    };
    let (after, bytes) = (reply.decode()?.volume, read.load(Ordering::Relaxed));
    Ok(Uploaded { before, after, json: reply.json, bytes, took: progress.elapsed() })
}

/// Waits until an interrupted import is over, and returns whether it certainly had no effect. After one that has succeeded, a second
/// would delete what tasks have written since.
async fn is_unchanged(context: &CommandContext, reference: &str, directory: &str) -> bool {
    let attempt = async || match context.client.read(routes::ShowVolume::at(reference)).await {
        Ok(shown) if shown.volume.transfer.is_none() => Ok(shown.volume.directory == directory),
        Ok(_) => Err(AttemptError::Temporary(vec![Failure::new(Exit::Failed, "the interrupted import is still in progress")])),
        Err(failure) if failure.is_transient() => Err(AttemptError::Temporary(vec![failure])),
        // Nothing is left of a first import that was aborted.
        Err(failure) => Ok(failure.exit == Exit::NotFound),
    };
    // The state of a follower may lack the end of the import.
    !context.client.is_stale() && retry(&context.screen, Some(HANDOVER_TIMEOUT), attempt).await == Ok(true)
}

/// The archive to import, and its size if that is known.
fn open(path: &Path) -> io::Result<(Box<dyn Read + Send>, Option<u64>)> {
    if path == Path::new(STANDARD) {
        return match io::stdin().is_terminal() {
            true => Err(io::Error::other("it is a terminal; name a file")),
            false => Ok((Box::new(io::stdin()), None)),
        };
    }
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.is_dir() {
        return Err(io::Error::other("it is a directory; `tar -C DIRECTORY -c .` makes an archive of it"));
    }
    Ok((Box::new(file), metadata.is_file().then_some(metadata.len())))
}

/// Reads in a thread of its own, and counts the bytes. An error is passed on, so that the master does not see a regular end.
fn read_in_pieces(mut input: Box<dyn Read + Send>, count: Arc<AtomicU64>) -> mpsc::Receiver<io::Result<Frame<Bytes>>> {
    let (sender, receiver) = mpsc::channel(2);
    std::thread::spawn(move || {
        loop {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            let frame = match input.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece) {
                Ok(0) => return,
                Ok(length) => {
                    count.fetch_add(length as u64, Ordering::Relaxed);
                    Ok(Frame::data(piece.into()))
                }
                Err(error) => Err(error),
            };
            let has_failed = frame.is_err();
            if sender.blocking_send(frame).is_err() || has_failed {
                return;
            }
        }
    });
    receiver
}

/// A file that only gets its name when it is complete, and that only its owner can read.
struct Output {
    file: File,
    path: PathBuf,
    /// The name from which it is renamed. `None` for a device or a pipe.
    partial: Option<PathBuf>,
    /// Whether it lacks even that name while it is written, so that a killed client leaves nothing.
    is_unnamed: bool,
}

impl Output {
    fn create(path: &Path) -> io::Result<Self> {
        if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
            return Ok(Self {
                file: OpenOptions::new().write(true).open(path)?,
                path: path.to_owned(),
                partial: None,
                is_unnamed: false,
            });
        }
        // A link, such as /dev/stdout, stays a link.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let partial = path.with_added_extension(format!("{}.partial", std::process::id()));
        let mut options = OpenOptions::new();
        options.write(true).mode(0o600);
        // NFS and FAT have no such files, and only /proc can give one a name.
        let unnamed: Option<File> = cfg_select! {
            target_os = "linux" => options.clone().custom_flags(nix::libc::O_TMPFILE).open(drover_files::parent_of(&path)).ok(),
            _ => None,
        };
        let (file, is_unnamed) = match unnamed {
            Some(file) if path_in_proc(&file).exists() && matches!(partial.try_exists(), Ok(false)) => (file, true),
            _ => (options.create_new(true).open(&partial)?, false),
        };
        Ok(Self { file, path, partial: Some(partial), is_unnamed })
    }

    fn finish(self) -> io::Result<()> {
        let Some(partial) = &self.partial else { return Ok(()) };
        self.file.sync_all()?;
        if self.is_unnamed {
            linkat(AT_FDCWD, &path_in_proc(&self.file), AT_FDCWD, partial, AtFlags::AT_SYMLINK_FOLLOW)?;
        }
        fs::rename(partial, &self.path)?;
        drover_files::sync_parent(&self.path)
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // After `finish` there is none.
        self.partial.iter().for_each(|partial| _ = fs::remove_file(partial));
    }
}

fn path_in_proc(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
