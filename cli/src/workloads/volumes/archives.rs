//! `drover volumes export` and `import`. An archive passes through in pieces, so it may have any size.

use super::progress::Progress;
use super::view::amount;
use crate::client::own_code;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::text;
use crate::warning::warn;
use bytes::Bytes;
use drover_api::drover::{ARCHIVE_START_BYTES, CONSISTENCY_HEADER, Volume};
use drover_api::routes;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use std::fs::{self, File, OpenOptions};
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// Stands for standard input or output.
const STANDARD: &str = "-";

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
    volume: String,
    /// A tar archive, which may be compressed with gzip; - is standard input
    #[arg(default_value = STANDARD)]
    file: PathBuf,
    /// Delete what the volume contains now
    #[arg(long)]
    replace: bool,
    /// The complete name or id of the node that gets it [default: where it is, or the best node that fits]
    #[arg(long)]
    node: Option<String>,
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
    // Without this, ^C would leave the incomplete file.
    tokio::select! {
        result = copy => result?,
        _ = tokio::signal::ctrl_c() => return Err(Failure::new(Exit::Detached, "the export was interrupted")),
    }
    output.map(Output::finish).transpose().map_err(cannot_write)?;
    screen.notice(&format!("{reference}: exported {} in {}", text::size(written), progress.elapsed()));
    Ok(())
}

pub(super) async fn import(context: &CommandContext, args: ImportArgs) -> Result<(), Failure> {
    let ImportArgs { volume, file, replace, node } = args;
    let screen = &context.screen;
    let cannot_read = |error: io::Error| {
        Failure::new(Exit::Usage, format!("{} cannot be read", file.display())).caused_by(&error).code(own_code::BAD_FILE)
    };
    let (mut input, total) = open(&file).map_err(cannot_read)?;
    let target = routes::ImportVolume::at(&volume).with("replace", replace).with_all("node", node);
    // A master that rejects the request while the archive is sent may close the connection before its reason arrives.
    let (dry_run, mut start) = (target.clone().with("dryRun", true), Vec::new());
    let reference = context.client.read(dry_run.clone()).await?.volume.reference;
    input.by_ref().take(ARCHIVE_START_BYTES as u64).read_to_end(&mut start).map_err(cannot_read)?;
    let frame = Ok::<_, io::Error>(Frame::data(Bytes::from(start.clone())));
    context.client.upload(dry_run, StreamBody::new(stream::iter([frame])).boxed_unsync()).await?;
    let read = Arc::new(AtomicU64::new(0));
    let mut pieces = read_in_pieces(Box::new(io::Cursor::new(start).chain(input)), Arc::clone(&read));
    let body = StreamBody::new(stream::poll_fn(move |context| pieces.poll_recv(context))).boxed_unsync();
    let mut progress = Progress::new(screen, &reference);
    let upload = context.client.upload(target, body);
    tokio::pin!(upload);
    let reply = loop {
        tokio::select! {
            reply = &mut upload => break reply,
            () = tokio::time::sleep(Duration::from_secs(1)) => progress.report("", || amount(read.load(Ordering::Relaxed), total)),
        }
    };
    let reply = reply.map_err(|failure| match failure.is_transient() {
        true => failure.remedy(format!("drover volumes show {reference}   # whether the import has failed, and why")),
        false => failure,
    })?;
    let Volume { node, is_orphaned, .. } = reply.decode()?.volume;
    if is_orphaned {
        let warning = format!(
            "{reference} is orphaned: no app or job has this volume, so no task gets the data until a definition names it. If the \
             name is a mistake: drover volumes delete {reference}"
        );
        warn(screen, &[warning]);
    }
    let size = text::size(read.load(Ordering::Relaxed));
    screen.object(&reply.json, &reference, || format!("{reference}: imported {size} on {node} in {}\n", progress.elapsed()))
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
    /// Its name until then. `None` for a device or a pipe.
    partial: Option<PathBuf>,
}

impl Output {
    fn create(path: &Path) -> io::Result<Self> {
        if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
            return Ok(Self { file: OpenOptions::new().write(true).open(path)?, path: path.to_owned(), partial: None });
        }
        // A link, such as /dev/stdout, stays a link.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let partial = path.with_added_extension(format!("{}.partial", std::process::id()));
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&partial)?;
        Ok(Self { file, path, partial: Some(partial) })
    }

    fn finish(self) -> io::Result<()> {
        let Some(partial) = &self.partial else { return Ok(()) };
        self.file.sync_all()?;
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
