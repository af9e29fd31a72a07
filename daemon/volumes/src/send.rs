//! The sender's part of a pass ([`crate::wire`]).
//!
//! A later pass does not read a file whose [stamp] is unchanged. That is only right if every change alters the stamp, and three
//! kinds do not: a change within the same tick of the clock, the end of a write that had started before, and a store to a mapped
//! page that is dirty already. So a pass first syncs the file system, after which a store to any page faults and sets the time.
//! Then it only vouches for the stamps of files whose last change was [`QUIET_NANOSECONDS`] before that. A pass that
//! clones needs no such sync, because it writes the dirty pages of each file when it clones that.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::{self, FileType, OFlags, Statx};
use rustix::io::Errno;

use crate::attributes::Holder;
use crate::blocks::{BLOCK_BYTES, Block, Blocks, boot, identity, stamp};
use crate::entry::Attributes;
use crate::error::{Context, Result};
use crate::extents::{Differences, XFS, share};
use crate::progress::Progress;
use crate::tree::{self, Entry, Step, Unchanged};
use crate::wire::{self, Input, NONE, Output};

const QUIET_NANOSECONDS: i128 = 2_000_000_000;

/// ext4, XFS and Btrfs, on which the first store to a clean page sets the time. On others, each pass reads all files.
const NOTICE_STORES: [u32; 3] = [0xef53, XFS, 0x9123_683e];

/// What the sender knows about the copy.
#[derive(Clone, Copy)]
pub(crate) enum Peer<'a> {
    /// Only what the receiver sends.
    Remote,
    /// It is this tree on the same file system, and can share blocks.
    Beside(BorrowedFd<'a>),
    /// It may have files of this tree, which is an earlier snapshot.
    WithBase(BorrowedFd<'a>),
}

struct Sender<'a> {
    root: BorrowedFd<'a>,
    peer: Peer<'a>,
    input: Input<'a>,
    output: Output<'a>,
    progress: &'a Progress,
    seed: u64,
    /// A part of each stamp.
    boot: u128,
    /// Set in the last pass.
    unchanged: Option<Unchanged>,
    /// The stamps of files that were last changed before this time are reliable.
    quiet_before: i128,
    buffer: Vec<u8>,
}

/// Sends one pass to [`receive`](crate::receive()) at the other end of `stream`. Tasks may change the volume, unless `is_last`.
///
/// # Errors
/// The volume cannot be read, it changes during the last pass, or the stream is closed.
pub fn send(volume: &Path, is_last: bool, stream: &UnixStream, progress: &Progress) -> Result<()> {
    send_tree(tree::open_root(volume)?.as_fd(), Peer::Remote, is_last.then(Unchanged::from_now), stream, progress).map(drop)
}

/// Returns how long the pass has taken after its sync. `unchanged` is set in the last one.
pub(crate) fn send_tree(
    root: BorrowedFd,
    peer: Peer,
    unchanged: Option<Unchanged>,
    stream: &UnixStream,
    progress: &Progress,
) -> Result<Duration> {
    let (mut reader, mut writer, is_last) = (stream, stream, unchanged.is_some());
    let mut sender = Sender {
        root,
        peer,
        input: Input::new(&mut reader),
        output: Output::new(&mut writer, wire::BUFFER_BYTES),
        progress,
        seed: RandomState::new().hash_one(0),
        boot: boot(),
        unchanged,
        quiet_before: i128::MIN,
        buffer: vec![0; BLOCK_BYTES],
    };
    sender.output.number(wire::MAGIC).byte(is_last.into()).number(sender.seed).flush().of_stream()?;
    match sender.input.byte()? {
        wire::READY => {}
        wire::COMPLETE => return Ok(Duration::ZERO),
        _ => return Err(wire::invalid()),
    }
    if !is_last && NOTICE_STORES.contains(&(fs::fstatfs(root).cannot("read", b"")?.f_type as u32)) {
        sender.quiet_before = tree::now() - QUIET_NANOSECONDS;
        if !matches!(peer, Peer::Beside(_)) {
            progress.wait_for_disk(|| fs::syncfs(root)).cannot("sync", b"")?;
        }
    }
    let started = Instant::now();
    tree::walk(root, &mut |step| sender.send_step(step))?;
    sender.output.flush().of_stream()?;
    loop {
        match sender.input.byte()? {
            wire::WANT => sender.send_file()?,
            wire::WANT_CHANGES => sender.send_changes()?,
            wire::END => return sender.output.byte(wire::END).flush().of_stream().map(|()| started.elapsed()),
            _ => return Err(wire::invalid()),
        }
    }
}

/// Syncs the file system of a tree, and returns the time before which its stamps are reliable from now on.
pub(crate) fn quiet_before(root: BorrowedFd, progress: &Progress) -> Result<i128> {
    if !NOTICE_STORES.contains(&(fs::fstatfs(root).cannot("read", b"")?.f_type as u32)) {
        return Ok(i128::MIN);
    }
    let before = tree::now() - QUIET_NANOSECONDS;
    progress.wait_for_disk(|| fs::syncfs(root)).cannot("sync", b"").map(|()| before)
}

impl Sender<'_> {
    fn send_step(&mut self, step: Step) -> Result<()> {
        self.progress.step(|_| {});
        match step {
            Step::Enter(Entry { name, .. }) => _ = self.output.byte(wire::ENTER).bytes(name),
            Step::Leave(Entry { directory, path, status, .. }) => {
                self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path))?;
                self.output.byte(wire::LEAVE).attributes(&Attributes::read(Holder::Open(directory), status, path)?);
            }
            Step::Leaf(Entry { directory, name, path, status }) => {
                self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path))?;
                let shared = if status.stx_nlink > 1 { identity(status) } else { NONE };
                let target = match tree::kind(status) {
                    FileType::RegularFile => {
                        self.output.byte(wire::FILE).bytes(name).wide(shared).wide(stamp(status, self.boot));
                        return self.output.number(status.stx_size).number(status.stx_blocks * 512).check().of_stream();
                    }
                    FileType::Symlink => match fs::readlinkat(directory, name, Vec::new()) {
                        Err(Errno::NOENT | Errno::INVAL) => return Ok(()),
                        target => target.cannot("read", path)?.into_bytes(),
                    },
                    _ => Vec::new(),
                };
                let attributes = Attributes::read(Holder::Named(directory, name), status, path)?;
                self.output.byte(wire::OTHER).bytes(name).wide(shared).attributes(&attributes);
                self.output.number(fs::makedev(status.stx_rdev_major, status.stx_rdev_minor)).bytes(&target);
            }
        }
        self.output.check().of_stream()
    }

    /// Replies to a `WANT`.
    fn send_file(&mut self) -> Result<()> {
        let path = &self.input.path()?;
        let mut theirs = self.next_of_receiver()?;
        let opened = tree::open_file(self.root, path, OFlags::RDONLY).cannot("open", path)?;
        let (has_content, mut end) = (theirs.is_some(), 0);
        if let Some((file, status)) = &opened {
            self.output.byte(wire::OPEN).bytes(path);
            let mut blocks = Blocks::new(file, if self.clone_file(file, path)? { 0 } else { status.stx_size }, self.seed);
            while let Some(block) = blocks.next(&mut self.buffer).cannot("read", path)? {
                while theirs.is_some_and(|theirs| theirs.offset < block.offset) {
                    theirs = self.next_of_receiver()?;
                }
                if has_content && end < block.offset {
                    self.output.byte(wire::HOLE).number(end).number(block.offset);
                }
                if theirs != Some(block) {
                    self.output.byte(wire::DATA).block(block).raw(&self.buffer[..block.length]).check().of_stream()?;
                }
                end = block.end();
                self.progress.step(|_| {});
            }
        }
        while theirs.is_some() {
            theirs = self.next_of_receiver()?;
        }
        self.progress.step(|_| {});
        let Some((file, status)) = &opened else {
            return if self.unchanged.is_some() { Err(tree::changed(path)) } else { Ok(()) };
        };
        if has_content && end < status.stx_size {
            self.output.byte(wire::HOLE).number(end).number(status.stx_size);
        }
        self.close(file, status, path)
    }

    /// Replies to a `WANT_CHANGES`.
    fn send_changes(&mut self) -> Result<()> {
        let path = &self.input.path()?;
        let Peer::WithBase(kept) = self.peer else { return Err(wire::invalid()) };
        let open = |root| tree::open_file(root, path, OFlags::RDONLY).cannot("open", path);
        let ((file, status), old) = (open(self.root)?.ok_or_else(|| tree::changed(path))?, open(kept)?);
        // The kept snapshot can be removed at any time. Then it has nothing in common with the file.
        let (old, old_size) = old.as_ref().map_or((&file, 0), |(old, status)| (old, status.stx_size));
        let mut differences = Differences::new((&file, status.stx_size), (old, old_size));
        let (mut blocks, mut old_bytes) = (Blocks::new(&file, status.stx_size, self.seed), Vec::new());
        self.output.byte(wire::OPEN).bytes(path);
        while let Some(range) = differences.next() {
            let mut end = range.start;
            blocks.limit_to(range.clone());
            while let Some(block) = blocks.next(&mut self.buffer).cannot("read", path)? {
                if end < block.offset {
                    self.output.byte(wire::HOLE).number(end).number(block.offset);
                }
                let bytes = &self.buffer[..block.length];
                let is_same = differences.has_doubt() && block.end() <= old_size && {
                    old_bytes.resize(block.length, 0);
                    old.read_exact_at(&mut old_bytes, block.offset).is_ok() && old_bytes == bytes
                };
                if !is_same {
                    self.output.byte(wire::DATA).block(block).raw(bytes).check().of_stream()?;
                }
                end = block.end();
                self.progress.step(|_| {});
            }
            if end < range.end {
                self.output.byte(wire::HOLE).number(end).number(range.end);
            }
        }
        self.progress.step(|_| {});
        self.close(&file, &status, path)
    }

    /// `status` is from before the file was read.
    fn close(&mut self, file: &File, status: &Statx, path: &[u8]) -> Result<()> {
        let attributes = Attributes::read(Holder::Open(file.as_fd()), status, path)?;
        if let Some(unchanged) = self.unchanged {
            unchanged.check(&tree::status(file, b"").cannot("read", path)?, path)?;
        }
        // From before the file was read, so a change since then alters it.
        let stamp = if tree::changed_at(status) < self.quiet_before { stamp(status, self.boot) } else { NONE };
        self.output.byte(wire::CLOSE).number(status.stx_size).wide(stamp).attributes(&attributes).check().of_stream()
    }

    /// The next block that the receiver has of the current file.
    fn next_of_receiver(&mut self) -> Result<Option<Block>> {
        match self.input.byte()? {
            wire::HAVE => self.input.block().map(Some),
            wire::END => Ok(None),
            _ => Err(wire::invalid()),
        }
    }

    /// Returns whether the copy now shares the blocks of `file`. Otherwise they are sent.
    fn clone_file(&self, file: &File, path: &[u8]) -> Result<bool> {
        let Peer::Beside(root) = self.peer else { return Ok(false) };
        let copy = tree::open(root, path, OFlags::WRONLY).cannot("write", path)?.into();
        let is_shared = share(file, &copy, self.progress).cannot("write", path)?;
        if !is_shared && self.unchanged.is_none() {
            // In place of the sync at the start of the pass.
            self.progress.wait_for_disk(|| file.sync_data()).cannot("sync", path)?;
        }
        Ok(is_shared)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    #[test]
    fn the_stamp_of_a_file_only_holds_for_one_boot() {
        let directory = tempfile::tempdir().unwrap();
        let file = File::create(directory.path().join("row")).unwrap();
        let ((stream, mut receiver), mut sent) = (UnixStream::pair().unwrap(), Vec::new());
        receiver.write_all(&[wire::READY, wire::END]).unwrap();
        send(directory.path(), true, &stream, &Progress::default()).unwrap();
        stream.shutdown(std::net::Shutdown::Write).unwrap();
        receiver.read_to_end(&mut sent).unwrap();
        let expected = stamp(&tree::status(&file, b"").unwrap(), boot()).to_le_bytes();
        assert!(sent.windows(expected.len()).any(|bytes| bytes == expected));
    }
}
