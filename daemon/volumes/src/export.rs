//! Writes a volume as a tar archive.

use std::io::Write;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;

use rustix::fs::{FileType, OFlags};

use crate::attributes::Holder;
use crate::blocks::BLOCK_BYTES;
use crate::entry::Attributes;
use crate::error::{Context, Result};
use crate::heads::{self, Links};
use crate::partial::check_snapshot_room;
use crate::progress::Progress;
use crate::snapshot::{self, Source, Stage};
use crate::tree::{self, Entry, Step, Unchanged};
use crate::wire::{BUFFER_BYTES, Output};

struct Archive<'a> {
    output: Output<'a>,
    progress: &'a Progress,
    /// Set unless the tree is a snapshot.
    unchanged: Option<Unchanged>,
    links: Links,
    buffer: Vec<u8>,
}

/// Writes the state of one moment as archives, one after the other. [`clean_up_snapshot`](crate::clean_up_snapshot) must follow.
///
/// # Errors
/// There is no such state, or it cannot be read or written. An archive then lacks its end.
pub fn export(source: &Source, output: &mut (dyn Write + Send), announce: &dyn Fn(Stage), progress: &Progress) -> Result<()> {
    let roots = source.open()?;
    let mut write_one =
        |root: BorrowedFd, unchanged| write(root, unchanged, output, progress).map(|()| announce(Stage::Written));
    let expects_writers = source.present_writers.is_some() && check_snapshot_room(&source.volumes[0], 0).is_ok();
    if expects_writers || !source.writers.is_empty() {
        match snapshot::take(source, &roots, announce, progress) {
            // A volume that is too large for a snapshot can still be read while its tasks are stopped.
            Err(_) if source.writers.is_empty() => snapshot::clean_up_snapshot(source.snapshot).of_state()?,
            copies => return copies?.iter().try_for_each(|copy| write_one(copy.data(), None)),
        }
    }
    let unchanged = Some(Unchanged::from_now());
    announce(Stage::Consistent("no task writes the volume, so it was read as it is".to_owned()));
    roots.iter().try_for_each(|root| write_one(root.as_fd(), unchanged))
}

fn write(root: BorrowedFd, unchanged: Option<Unchanged>, output: &mut (dyn Write + Send), progress: &Progress) -> Result<()> {
    let (output, buffer) = (Output::new(output, BUFFER_BYTES), vec![0; BLOCK_BYTES]);
    let mut archive = Archive { output, progress, unchanged, links: Links::default(), buffer };
    tree::walk(root, &mut |step| archive.add(step))?;
    archive.output.raw(&heads::END).flush().of_stream()
}

impl Archive<'_> {
    fn add(&mut self, step: Step) -> Result<()> {
        self.progress.step(|_| {});
        match step {
            Step::Enter(entry) => self.output.raw(&heads::of_directory(entry)?).check().of_stream(),
            Step::Leave(Entry { path, status, .. }) => self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path)),
            Step::Leaf(entry) => self.add_leaf(entry),
        }
    }

    fn add_leaf(&mut self, entry @ Entry { path, status, .. }: Entry) -> Result<()> {
        self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path))?;
        // tar has no sockets, and the program that listens on one creates it.
        if tree::kind(status) == FileType::Socket {
            return Ok(());
        }
        let first = self.links.first_name(entry)?;
        if first.is_none() && tree::kind(status) == FileType::RegularFile {
            return self.add_file(entry);
        }
        let head = heads::of_other(entry, first.as_deref())?.ok_or_else(|| tree::changed(path))?;
        self.output.raw(&head).check().of_stream()
    }

    fn add_file(&mut self, Entry { directory, name, path, .. }: Entry) -> Result<()> {
        let opened = tree::open_file(directory, name, OFlags::RDONLY).cannot("open", path)?;
        let (file, status) = opened.ok_or_else(|| tree::changed(path))?;
        let extents = heads::extents_of(&file, status.stx_size).cannot("read", path)?;
        let attributes = Attributes::read(Holder::Open(file.as_fd()), &status, path)?;
        self.output.raw(&heads::of_file(path, &attributes, status.stx_size, &extents)).check().of_stream()?;
        for (start, end) in extents.iter().copied() {
            for offset in (start..end).step_by(BLOCK_BYTES) {
                let bytes = &mut self.buffer[..(end - offset).min(BLOCK_BYTES as u64) as usize];
                match file.read_exact_at(bytes, offset) {
                    Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => return Err(tree::changed(path)),
                    result => result.cannot("read", path)?,
                }
                self.output.raw(bytes).check().of_stream()?;
                self.progress.step(|_| {});
            }
        }
        self.output.raw(heads::padding(heads::stored(&extents)));
        let status = tree::status(&file, b"").cannot("read", path)?;
        self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(&status, path))
    }
}
