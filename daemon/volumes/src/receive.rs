//! The receiver's part of a pass ([`crate::wire`]). It keeps its lists beside the tree, so that they need no memory:
//!
//! | Name     | Content                                                                                                 |
//! |----------|---------------------------------------------------------------------------------------------------------|
//! | `known`  | For each file that was verified and synced, a checksum of its stamps on both nodes. Others are compared. |
//! | `wanted` | The paths of the files that this pass compares.                                                         |
//! | `links/` | For each inode with several names, a symbolic link whose text is the first of them.                     |

use std::fs::File;
use std::io::{BufWriter, Seek, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::Path;

use rustix::fs::{self, AtFlags, Dir, FallocateFlags, FileType, Mode, OFlags, Statx};
use rustix::io::Errno;

use crate::attributes::Holder;
use crate::base::{Base, Inherited};
use crate::blocks::{BLOCK_BYTES, Blocks, checksum, read_stamps, stamp};
use crate::error::{Context, Error, Result, shown};
use crate::partial::Partial;
use crate::progress::Progress;
use crate::tree::{self, existing, path_in, remove_tree};
use crate::wire::{self, Input, NONE, Output};

/// The list that a pass writes for the next one.
pub(crate) const KNOWN_NEXT: &str = "known.next";

/// Most entries of a directory and its parents together: 32 MiB.
const NAMES_MAX: usize = 1 << 22;

/// Small, so that the sender reads its file while the receiver reads its own.
const WANTS_BUFFER_BYTES: usize = 4 << 10;

/// The disk starts to write a large file after each part of this size, so that the sync at the end has less to do.
const WRITE_OUT_BYTES: u64 = 4 << 20;

/// In `wanted`, what the copy has of a file: nothing, blocks to compare, or the file of the sender's kept snapshot.
const HAS_NOTHING: u8 = 0;
const HAS_BLOCKS: u8 = 1;
const HAS_KEPT: u8 = 2;

/// How the files of the copy get their content.
#[derive(Clone, Copy)]
pub(crate) enum Content<'a> {
    /// The sender sends the blocks that differ.
    Compared,
    /// The sender lets them share its blocks, so they need neither room nor a comparison.
    Cloned,
    /// They start as those of the previous round.
    Inherited(&'a Base),
}

/// The first message of a pass.
#[derive(Clone, Copy)]
pub(crate) struct Hello {
    is_last: bool,
    seed: u64,
}

struct Receiver<'a> {
    partial: &'a Partial,
    progress: &'a Progress,
    hello: Hello,
    content: Content<'a>,
    is_root: bool,
    /// Sorted.
    known: Vec<u128>,
    known_next: BufWriter<File>,
    links: OwnedFd,
    /// Checksums of the names in the open directories.
    names: Vec<u64>,
    wanted_files: u64,
    wanted_bytes: u64,
    /// By how much the copy will grow.
    growth: u64,
    /// What was written since the last check of the free space, in bytes.
    unchecked: u64,
}

/// Receives one pass from [`send`](crate::send()) into the partial copy of `volume`. The last one makes it the volume. If that
/// exists, nothing is changed.
///
/// # Errors
/// The copy cannot be written, or the stream is closed. The next pass continues with what is there.
pub fn receive(volume: &Path, stream: &UnixStream, progress: &Progress) -> Result<()> {
    let hello = read_hello(stream)?;
    let Some(partial) = Partial::of(volume)? else { return (&*stream).write_all(&[wire::COMPLETE]).of_stream() };
    receive_tree(&partial, hello, Content::Compared, stream, progress)?;
    partial.sync(progress)?;
    if hello.is_last { partial.publish(volume) } else { keep_known(&partial) }
}

pub(crate) fn read_hello(mut stream: &UnixStream) -> Result<Hello> {
    // The sender waits for the reply, so the buffer takes nothing else.
    let mut input = Input::new(&mut stream);
    if input.number()? != wire::MAGIC {
        return Err(wire::invalid());
    }
    Ok(Hello { is_last: input.byte()? != 0, seed: input.number()? })
}

/// Lets the next pass rely on what this one has verified.
pub(crate) fn keep_known(partial: &Partial) -> Result<()> {
    fs::renameat(&partial.directory, KNOWN_NEXT, &partial.directory, "known").of_state()
}

/// Lets the next pass compare all files.
pub(crate) fn forget_known(partial: &Partial) -> Result<()> {
    remove_tree(&partial.path.join("known")).of_state()
}

pub(crate) fn receive_tree(
    partial: &Partial,
    hello: Hello,
    content: Content,
    stream: &UnixStream,
    progress: &Progress,
) -> Result<()> {
    let (mut reader, mut writer) = (stream, stream);
    let mut input = Input::new(&mut reader);
    let mut receiver = Receiver::new(partial, hello, content, progress)?;
    writer.write_all(&[wire::READY]).of_stream()?;

    let mut list = create(partial, "wanted")?;
    let mut wanted = Output::new(&mut list, wire::BUFFER_BYTES);
    if input.byte()? != wire::ENTER || !input.path()?.is_empty() {
        return Err(wire::invalid());
    }
    receiver.receive_directory(partial.data(), b"", &mut input, &mut wanted)?;
    wanted.bytes(b"").flush().of_state()?;
    drop(wanted);
    list.rewind().of_state()?;
    (receiver.known, receiver.names) = (Vec::new(), Vec::new());
    progress.step(|numbers| numbers.bytes_total = Some(numbers.bytes.saturating_add(receiver.wanted_bytes)));
    let is_cloned = matches!(content, Content::Cloned);
    partial.check_room(if is_cloned { 0 } else { receiver.growth })?;

    let stop_other = |_: &Error| _ = stream.shutdown(Shutdown::Both);
    let seed = (!is_cloned).then_some(hello.seed);
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| ask(partial.data(), &mut list, seed, stream, progress).inspect_err(stop_other));
        let received = receiver.receive_files(&mut input).inspect_err(stop_other);
        first_cause(received, asking.join().expect("it does not panic"))
    })?;
    receiver.known_next.flush().of_state()
}

/// The result of two threads, each of which closes the other's stream when it fails.
pub(crate) fn first_cause<T>(one: Result<T>, other: Result<()>) -> Result<T> {
    match other {
        Err(error @ (Error::Failed(_) | Error::FullDisk(_))) => Err(error),
        other => one.and_then(|value| other.map(|()| value)),
    }
}

/// Asks for the files in `list`. With a `seed`, it sends the checksums of what they contain now.
fn ask(root: BorrowedFd, list: &mut File, seed: Option<u64>, mut stream: &UnixStream, progress: &Progress) -> Result<()> {
    let (mut paths, mut output) = (Input::new(list), Output::new(&mut stream, WANTS_BUFFER_BYTES));
    let mut buffer = vec![0; BLOCK_BYTES];
    loop {
        let path = &paths.path()?;
        if path.is_empty() {
            return output.byte(wire::END).flush().of_stream();
        }
        let has = paths.byte()?;
        if has == HAS_KEPT {
            output.byte(wire::WANT_CHANGES).bytes(path).check().of_stream()?;
            continue;
        }
        output.byte(wire::WANT).bytes(path);
        if let Some(seed) = seed.filter(|_| has == HAS_BLOCKS)
            && let Some((file, status)) = tree::open_file(root, path, OFlags::RDONLY).cannot("open", path)?
        {
            let mut blocks = Blocks::new(&file, status.stx_size, seed);
            while let Some(block) = blocks.next(&mut buffer).cannot("read", path)? {
                output.byte(wire::HAVE).block(block).check().of_stream()?;
                progress.step(|_| {});
            }
        }
        output.byte(wire::END).check().of_stream()?;
    }
}

fn create(partial: &Partial, name: &str) -> Result<File> {
    tree::open(&partial.directory, name.as_bytes(), OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC).map(File::from).of_state()
}

impl<'a> Receiver<'a> {
    fn new(partial: &'a Partial, hello: Hello, content: Content<'a>, progress: &'a Progress) -> Result<Self> {
        let links = partial.path.join("links");
        progress.wait_for_disk(|| remove_tree(&links)).and_then(|()| std::fs::create_dir(&links)).of_state()?;
        Ok(Self {
            partial,
            progress,
            hello,
            content,
            is_root: tree::is_root(),
            known: read_stamps(&partial.path.join("known")),
            known_next: BufWriter::new(create(partial, KNOWN_NEXT)?),
            links: tree::open_root(&links)?,
            names: Vec::new(),
            wanted_files: 0,
            wanted_bytes: 0,
            growth: 0,
            unchecked: 0,
        })
    }

    /// Handles the messages after an `ENTER`, up to its `LEAVE`.
    fn receive_directory(&mut self, directory: BorrowedFd, path: &[u8], input: &mut Input, wanted: &mut Output) -> Result<()> {
        if !self.is_root {
            fs::fchmod(directory, Mode::RWXU).cannot("write", path)?;
        }
        let first = self.names.len();
        loop {
            let message = input.byte()?;
            if message == wire::LEAVE {
                self.remove_others(directory, path, first)?;
                return input.attributes()?.write(Holder::Open(directory), path);
            }
            let name = &input.path()?;
            let child = &tree::join(path, name)?;
            if self.names.len() == NAMES_MAX {
                return Err(Error::Failed(format!("{} has more than {NAMES_MAX} entries", shown(path))));
            }
            self.names.push(checksum(self.hello.seed, name) as u64);
            self.progress.step(|numbers| numbers.files += 1);
            let found = existing(tree::status(directory, name)).cannot("read", child)?;
            let place = Place { directory, name, path: child, found };
            match message {
                wire::ENTER => {
                    if place.keep_if(self.progress, |found| tree::kind(found) == FileType::Directory)?.is_none() {
                        fs::mkdirat(directory, name, Mode::RWXU).cannot("create", child)?;
                    }
                    let opened = tree::open(directory, name, OFlags::DIRECTORY).cannot("open", child)?;
                    self.receive_directory(opened.as_fd(), child, input, wanted)?;
                }
                wire::FILE => self.receive_name_of_file(&place, input, wanted)?,
                wire::OTHER => self.receive_other(&place, input)?,
                _ => return Err(wire::invalid()),
            }
        }
    }

    /// Removes the entries that the sender has not named. `first` is the index of the directory's first name.
    fn remove_others(&mut self, directory: BorrowedFd, path: &[u8], first: usize) -> Result<()> {
        let names = &mut self.names[first..];
        names.sort_unstable();
        for entry in Dir::read_from(directory).cannot("list", path)? {
            let entry = entry.cannot("list", path)?;
            let name = entry.file_name().to_bytes();
            if !matches!(name, b"." | b"..") && names.binary_search(&(checksum(self.hello.seed, name) as u64)).is_err() {
                self.progress.wait_for_disk(|| remove_tree(&path_in(directory, name))).cannot("remove an entry of", path)?;
            }
        }
        self.names.truncate(first);
        Ok(())
    }

    fn receive_name_of_file(&mut self, place: &Place, input: &mut Input, wanted: &mut Output) -> Result<()> {
        let (shared, source_stamp, size, allocated) = (input.wide()?, input.wide()?, input.number()?, input.number()?);
        if self.link(place, shared)? {
            return Ok(());
        }
        let is_usable = match &place.found {
            Some(found) if tree::kind(found) == FileType::RegularFile => self.claim(found)?,
            _ => false,
        };
        let found = place.keep_if(self.progress, |_| is_usable)?;
        match found.map(|found| stamp(found, source_stamp)) {
            Some(both) if self.known.binary_search(&both).is_ok() => {
                return self.known_next.write_all(&both.to_le_bytes()).of_state();
            }
            Some(_) if self.is_root => Ok(()),
            Some(_) => fs::chmodat(place.directory, place.name, Mode::RUSR | Mode::WUSR, AtFlags::empty()),
            None => fs::mknodat(place.directory, place.name, FileType::RegularFile, Mode::RUSR | Mode::WUSR, 0),
        }
        .cannot("create", place.path)?;
        let inherited = match self.content {
            Content::Inherited(base) => base.inherit(self.partial.data(), place.path, self.progress)?,
            Content::Compared | Content::Cloned => None,
        };
        let found = inherited.as_ref().map(|inherited| &inherited.status).or(found);
        let has = match inherited {
            Some(Inherited { is_kept: true, .. }) => HAS_KEPT,
            _ if found.is_some_and(|found| found.stx_size > 0) => HAS_BLOCKS,
            _ => HAS_NOTHING,
        };
        let more = allocated.min(size).saturating_sub(found.map_or(0, |found| found.stx_blocks * 512));
        self.growth = self.growth.saturating_add(more);
        self.wanted_files += 1;
        self.wanted_bytes = self.wanted_bytes.saturating_add(size);
        wanted.bytes(place.path).byte(has).check().of_state()
    }

    fn receive_other(&mut self, place: &Place, input: &mut Input) -> Result<()> {
        let (shared, attributes, device, target) = (input.wide()?, input.attributes()?, input.number()?, input.path()?);
        let (Place { directory, name, path, .. }, kind) = (*place, attributes.kind());
        if self.link(place, shared)? {
            return Ok(());
        }
        let is_same = |found: &Statx| {
            tree::kind(found) == kind
                && found.stx_nlink == 1
                && fs::makedev(found.stx_rdev_major, found.stx_rdev_minor) == device
                && fs::readlinkat(directory, name, Vec::new()).unwrap_or_default().as_bytes() == target
        };
        match kind {
            FileType::RegularFile | FileType::Directory | FileType::Unknown => return Err(wire::invalid()),
            _ if place.keep_if(self.progress, is_same)?.is_some() => Ok(()),
            FileType::Symlink => fs::symlinkat(&target, directory, name),
            _ => fs::mknodat(directory, name, kind, Mode::empty(), device),
        }
        .cannot("create", path)?;
        attributes.write(Holder::Named(directory, name), path)
    }

    /// If this pass has seen another name of the sender's inode `shared`, makes `place` a hard link to it and returns true.
    fn link(&self, place: &Place, shared: u128) -> Result<bool> {
        if shared == NONE {
            return Ok(false);
        }
        let (key, root) = (format!("{shared:x}"), self.partial.data());
        let Some(first) = existing(fs::readlinkat(&self.links, &key, Vec::new())).of_state()? else {
            return fs::symlinkat(place.path, &self.links, &key).of_state().map(|()| false);
        };
        let (parent, name) = tree::split(first.as_bytes());
        let parent = tree::open(root, parent, OFlags::PATH | OFlags::DIRECTORY).cannot("link", place.path)?;
        let inode = tree::status(&parent, name).cannot("link", place.path)?.stx_ino;
        if place.keep_if(self.progress, |found| found.stx_ino == inode)?.is_none() {
            fs::linkat(&parent, name, place.directory, place.name, AtFlags::empty()).cannot("link", place.path)?;
        }
        Ok(true)
    }

    /// Whether no other file of the sender uses this inode of the copy. Two names may have been one file in an earlier pass.
    fn claim(&self, found: &Statx) -> Result<bool> {
        if found.stx_nlink == 1 {
            return Ok(true);
        }
        match fs::symlinkat("-", &self.links, format!("own-{}", found.stx_ino)) {
            Err(Errno::EXIST) => Ok(false),
            claimed => claimed.of_state().map(|()| true),
        }
    }

    fn receive_files(&mut self, input: &mut Input) -> Result<()> {
        let (mut buffer, mut files) = (vec![0; BLOCK_BYTES], 0);
        loop {
            match input.byte()? {
                wire::OPEN => self.receive_file(input, &mut buffer)?,
                wire::END if files == self.wanted_files || !self.hello.is_last => return Ok(()),
                _ => return Err(wire::invalid()),
            }
            files += 1;
        }
    }

    /// Handles the messages after an `OPEN`. Each block of the file is read from it, and has the sender's checksum: either when it
    /// was asked for, or here after it was written.
    fn receive_file(&mut self, input: &mut Input, buffer: &mut [u8]) -> Result<()> {
        let path = &input.path()?;
        let opened = tree::open_file(self.partial.data(), path, OFlags::RDWR).cannot("open", path)?;
        // A directory that is changed while it is listed can have a name twice, with different kinds.
        let (file, _) = opened.ok_or_else(|| tree::changed(path))?;
        let (mut done, mut written_out) = (0, 0);
        let progress = self.progress;
        let mut advance = |to: u64, written: usize| {
            let more = to.saturating_sub(std::mem::replace(&mut done, to));
            progress.step(|numbers| {
                numbers.bytes = numbers.bytes.saturating_add(more);
                numbers.bytes_written += written as u64;
            });
        };
        loop {
            match input.byte()? {
                wire::DATA => {
                    let block = input.block()?;
                    let bytes = &mut buffer[..block.length];
                    input.raw(bytes)?;
                    self.check_room_for(block.length)?;
                    file.write_all_at(bytes, block.offset).cannot("write", path)?;
                    file.read_exact_at(bytes, block.offset).cannot("read", path)?;
                    if checksum(self.hello.seed, bytes) != block.checksum {
                        return Err(Error::Failed(format!(
                            "the copy of {} does not have the checksum of the original",
                            shown(path)
                        )));
                    }
                    if let Some(length) = std::num::NonZero::new(block.end().saturating_sub(written_out))
                        && length.get() >= WRITE_OUT_BYTES
                    {
                        // Only a hint.
                        fs::fadvise(&file, written_out, Some(length), fs::Advice::DontNeed).ok();
                        written_out = block.end();
                    }
                    advance(block.end(), block.length);
                }
                wire::HOLE => make_hole(&file, input.number()?, input.number()?, buffer).cannot("write", path)?,
                wire::CLOSE => {
                    let (size, source_stamp, attributes) = (input.number()?, input.wide()?, input.attributes()?);
                    if tree::status(&file, b"").cannot("read", path)?.stx_size != size {
                        file.set_len(size).cannot("write", path)?;
                    }
                    attributes.write(Holder::Open(file.as_fd()), path)?;
                    advance(size, 0);
                    let status = || tree::status(&file, b"").cannot("read", path);
                    let entry = match self.content {
                        Content::Inherited(base) => base.next_entry(path, &status()?),
                        _ if source_stamp == NONE => return Ok(()),
                        _ => stamp(&status()?, source_stamp),
                    };
                    return self.known_next.write_all(&entry.to_le_bytes()).of_state();
                }
                _ => return Err(wire::invalid()),
            }
        }
    }

    /// The check at the start of a pass covers neither what tasks write meanwhile, nor the shared blocks that it replaces.
    fn check_room_for(&mut self, bytes: usize) -> Result<()> {
        self.unchecked += bytes as u64;
        if self.unchecked < WRITE_OUT_BYTES {
            return Ok(());
        }
        self.unchecked = 0;
        self.partial.check_room(0)
    }
}

/// A name in the copy.
#[derive(Clone, Copy)]
struct Place<'a> {
    directory: BorrowedFd<'a>,
    name: &'a [u8],
    path: &'a [u8],
    /// What an earlier pass has left there.
    found: Option<Statx>,
}

impl Place<'_> {
    /// Returns what is there if it is usable, and otherwise removes it.
    fn keep_if(&self, progress: &Progress, is_usable: impl FnOnce(&Statx) -> bool) -> Result<Option<&Statx>> {
        match &self.found {
            Some(found) if !is_usable(found) => {
                progress.wait_for_disk(|| remove_tree(&path_in(self.directory, self.name))).cannot("remove", self.path)?;
                Ok(None)
            }
            found => Ok(found.as_ref()),
        }
    }
}

fn make_hole(file: &File, start: u64, end: u64, buffer: &mut [u8]) -> std::io::Result<()> {
    match fs::fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, start, end.saturating_sub(start)) {
        Err(Errno::NOTSUP) => {
            buffer.fill(0);
            let end = end.min(file.metadata()?.len());
            let length = |offset: u64| (end - offset).min(BLOCK_BYTES as u64) as usize;
            (start..end).step_by(BLOCK_BYTES).try_for_each(|offset| file.write_all_at(&buffer[..length(offset)], offset))
        }
        result => Ok(result?),
    }
}
