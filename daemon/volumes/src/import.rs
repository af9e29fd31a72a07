//! Makes a volume from a tar archive.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, ErrorKind, Read, Seek};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;
use tar::Header;

use crate::acl;
use crate::attributes::{Holder, is_of_node};
use crate::blocks::BLOCK_BYTES;
use crate::entry::Attributes;
use crate::error::{Context, Error, Result, shown};
use crate::members::{Content, Member, Members, RECORD_BYTES, is_header, no_archive};
use crate::partial::{Partial, snapshot_room};
use crate::progress::Progress;
use crate::tree::{self, existing, remove_tree};
use crate::wire::{self, BUFFER_BYTES, Input, Output};

/// What an archive may contain.
#[derive(Debug, Clone, Copy)]
pub struct ImportRules {
    /// Limit of its content without holes, in bytes. Each entry counts as at least 512.
    pub size: Option<u64>,
    /// Whether it may have devices, set-user-ID and set-group-ID files, and extended attributes that only root can set.
    pub is_privileged: bool,
}

struct Unpacker<'a> {
    partial: &'a Partial,
    rules: ImportRules,
    progress: &'a Progress,
    members: Members<'a>,
    /// The directories with their attributes, which they get last: new entries would change their times and inherit their ACLs.
    directories: Output<'a>,
    has_root: bool,
    used: u64,
    /// Set in a check: how many bytes of content it has kept.
    kept: Option<u64>,
    buffer: Vec<u8>,
}

/// Creates `volume` from a tar archive, with or without gzip. Owners are taken by their numbers. If `volume` exists, an earlier
/// attempt has made it, because no name is used twice. Then nothing is read or changed.
///
/// # Errors
/// The archive is not whole or breaks a rule, or the disk is full. Nothing is left then.
pub fn import(volume: &Path, rules: ImportRules, archive: &mut dyn Read, progress: &Progress) -> Result<()> {
    let Some(partial) = Partial::of(volume)? else { return Ok(()) };
    let partial = progress.wait_for_disk(|| partial.clear())?;
    match unpack(&partial, rules, false, archive, progress).and_then(|()| partial.sync(progress)) {
        Ok(()) => partial.publish(volume),
        Err(error) => {
            // Otherwise the deletion of the volume removes it.
            progress.wait_for_disk(|| remove_tree(&partial.path)).ok();
            Err(error)
        }
    }
}

/// Imports an archive into `scratch`, which [`clean_up_snapshot`](crate::clean_up_snapshot) must remove. When that has taken half of the
/// free space, it discards further content after it has written it. So it also works beside a volume that fills most of its disk.
///
/// # Errors
/// As for [`import`].
pub fn check_archive(scratch: &Path, rules: ImportRules, archive: &mut dyn Read, progress: &Progress) -> Result<()> {
    let partial = progress.wait_for_disk(|| Partial::for_snapshot(scratch.to_owned()))?;
    unpack(&partial, rules, true, archive, progress)
}

/// Reads an archive as an import without privileges would, and writes nothing.
///
/// # Errors
/// It is not whole, or breaks a rule. Or it is of another directory than `volume`: both have no name at the top in common.
pub fn verify(volume: &Path, archive: &mut dyn Read, progress: &Progress) -> Result<()> {
    let mut input = decompressed(archive)?;
    let (mut members, mut buffer, mut is_empty) = (Members::new(&mut input), vec![0; BLOCK_BYTES], true);
    let mut is_of_volume = false;
    while let Some(Member { path, attributes, content }) = members.next()? {
        let path = normalised(&path)?;
        reject_privileges(&path, &attributes)?;
        let top = path.split(|byte| *byte == b'/').next().filter(|name| !name.is_empty());
        is_of_volume = is_of_volume || top.is_some_and(|name| volume.join(OsStr::from_bytes(name)).symlink_metadata().is_ok());
        let mut rest: u64 =
            if let Content::File { extents, .. } = content { extents.iter().map(|(_, length)| length).sum() } else { 0 };
        while rest > 0 {
            let length = rest.min(BLOCK_BYTES as u64);
            members.read(&mut buffer[..length as usize])?;
            rest -= length;
        }
        progress.step(|numbers| numbers.files += 1);
        is_empty = false;
    }
    match std::fs::read_dir(volume).cannot("list", b"")?.flatten().next() {
        _ if is_empty => Err(no_members()),
        Some(entry) if !is_of_volume => Err(Error::Failed(format!(
            "it has none of the names at the top of the volume, such as {}; write `tar -C VOLUME -cf - .`",
            shown(entry.file_name().as_bytes())
        ))),
        _ => Ok(()),
    }
}

/// Checks the first bytes of a file that is to be imported. `is_whole`: it has no more. Reads nothing else, and does not block.
///
/// # Errors
/// They cannot be the start of an archive with a member.
pub fn check_start(start: &[u8], is_whole: bool) -> Result<()> {
    let mut input: Box<dyn Read + '_> = match start {
        [] => return Err(Error::Failed("the file is empty".to_owned())),
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(start)),
        _ => Box::new(start),
    };
    let mut header = Header::new_old();
    match input.read_exact(header.as_mut_bytes()) {
        Ok(()) if is_header(&header) => Ok(()),
        Ok(()) if header.as_bytes() == &[0; RECORD_BYTES] => Err(no_members()),
        // gzip's own header can be long.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof && !is_whole => Ok(()),
        _ => Err(no_archive()),
    }
}

fn no_members() -> Error {
    Error::Failed("the archive has no members".to_owned())
}

fn decompressed(archive: &mut dyn Read) -> Result<Box<dyn BufRead + '_>> {
    let mut start = Vec::new();
    archive.take(2).read_to_end(&mut start).of_stream()?;
    let is_gzip = start == [0x1f, 0x8b];
    let input = BufReader::with_capacity(BUFFER_BYTES, Cursor::new(start).chain(archive));
    Ok(if is_gzip { Box::new(BufReader::with_capacity(BUFFER_BYTES, MultiGzDecoder::new(input))) } else { Box::new(input) })
}

fn reject_privileges(path: &[u8], attributes: &Attributes) -> Result<()> {
    let is_plain = |name: &[u8]| name.starts_with(b"user.") || acl::KINDS.iter().any(|(_, acl)| *acl == name);
    let privilege = match attributes.kind() {
        FileType::CharacterDevice | FileType::BlockDevice => "is a device",
        FileType::RegularFile if attributes.mode & 0o6000 != 0 => "is set-user-ID or set-group-ID",
        _ if attributes.extended.iter().all(|(name, _)| is_plain(name) || is_of_node(name)) => return Ok(()),
        _ => "has an extended attribute that only root can set",
    };
    Err(Error::Failed(format!("{} {privilege}: only an administrator can import that", shown(path))))
}

fn unpack(partial: &Partial, rules: ImportRules, is_check: bool, archive: &mut dyn Read, progress: &Progress) -> Result<()> {
    let mut input = decompressed(archive)?;
    let mut list = File::from(tree::open(&partial.directory, b"directories", OFlags::RDWR | OFlags::CREATE).of_state()?);
    let (members, directories) = (Members::new(&mut input), Output::new(&mut list, BUFFER_BYTES));
    let (buffer, kept) = (vec![0; BLOCK_BYTES], is_check.then_some(0));
    let mut unpacker = Unpacker { partial, rules, progress, members, directories, has_root: false, used: 0, kept, buffer };
    while let Some(member) = unpacker.members.next()? {
        unpacker.add(member)?;
    }
    // tar writes such an archive if it cannot read its operand.
    if !unpacker.has_root {
        return Err(no_members());
    }
    unpacker.directories.byte(wire::END).flush().of_state()?;
    drop(unpacker);

    list.rewind().of_state()?;
    let mut directories = Input::new(&mut list);
    while directories.byte()? != wire::END {
        let path = &directories.path()?;
        let directory = tree::open(partial.data(), path, OFlags::DIRECTORY).cannot("open", path)?;
        directories.attributes()?.write(Holder::Open(directory.as_fd()), path)?;
        progress.step(|_| {});
    }
    Ok(())
}

impl Unpacker<'_> {
    fn add(&mut self, Member { path, attributes, content }: Member) -> Result<()> {
        let path = &normalised(&path)?;
        self.check(path, &attributes, &content)?;
        self.progress.step(|numbers| numbers.files += 1);
        if !std::mem::replace(&mut self.has_root, true) {
            self.add_directory(b"", &implied_by(&attributes))?;
        }
        if path.is_empty() && !matches!(content, Content::Directory) {
            return Err(Error::Failed("the archive has a member without a name".to_owned()));
        }
        let (parent, name) = tree::split(path);
        let parent = self.open_directory(parent, path, &attributes)?;
        match (existing(tree::status(&parent, name)).cannot("read", path)?.as_ref().map(tree::kind), &content) {
            (Some(FileType::Directory), Content::Directory) => return self.add_directory(path, &attributes),
            (Some(FileType::Directory), _) => {
                return Err(Error::Failed(format!("the archive has {} as a directory and as a file", shown(path))));
            }
            // GNU tar writes this for a file that is named twice on its command line.
            (Some(_), Content::HardLink(target)) if normalised(target)? == *path => return Ok(()),
            // The last member of a name counts.
            (Some(_), _) => fs::unlinkat(&parent, name, AtFlags::empty()).cannot("replace", path)?,
            (None, _) => {}
        }
        match content {
            Content::Directory => {
                fs::mkdirat(&parent, name, Mode::RWXU).cannot("create", path)?;
                return self.add_directory(path, &attributes);
            }
            Content::File { size, extents } => {
                let file = tree::open(&parent, name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL).cannot("create", path)?;
                let file = File::from(file);
                extents.into_iter().try_for_each(|extent| self.copy(extent, &file, path))?;
                file.set_len(size).cannot("write", path)?;
                return attributes.write(Holder::Open(file.as_fd()), path);
            }
            Content::HardLink(target) => {
                let target = normalised(&target)?;
                let (directory, first) = tree::split(&target);
                let directory = tree::open(self.partial.data(), directory, OFlags::PATH | OFlags::DIRECTORY);
                let linked = directory.and_then(|directory| fs::linkat(directory, first, &parent, name, AtFlags::empty()));
                let missing = || format!("{} is a hard link to {}, which is not in the archive", shown(path), shown(&target));
                return existing(linked).cannot("link", path)?.ok_or_else(|| Error::Failed(missing()));
            }
            Content::SymbolicLink(target) => fs::symlinkat(target, &parent, name),
            Content::Special(device) => fs::mknodat(&parent, name, attributes.kind(), Mode::empty(), device),
        }
        .cannot("create", path)?;
        attributes.write(Holder::Named(parent.as_fd(), name), path)
    }

    fn check(&mut self, path: &[u8], attributes: &Attributes, content: &Content) -> Result<()> {
        if !self.rules.is_privileged {
            reject_privileges(path, attributes)?;
        }
        self.reserve(match content {
            Content::File { extents, .. } => extents.iter().map(|(_, length)| length).sum(),
            _ => 0,
        })
    }

    /// Counts an entry with this many bytes.
    fn reserve(&mut self, bytes: u64) -> Result<()> {
        let bytes = bytes.max(RECORD_BYTES as u64);
        self.used = self.used.saturating_add(bytes);
        match self.rules.size {
            Some(size) if self.used > size => {
                Err(Error::Failed(format!("the archive contains more than the volume's size of {size} bytes")))
            }
            _ => self.partial.check_room(if self.kept.is_some() { 0 } else { bytes }),
        }
    }

    fn add_directory(&mut self, path: &[u8], attributes: &Attributes) -> Result<()> {
        self.directories.byte(wire::ENTER).bytes(path).attributes(attributes).check().of_state()
    }

    /// Opens a directory on the way to `member`, and creates it if the archive has not.
    fn open_directory(&mut self, path: &[u8], member: &[u8], attributes: &Attributes) -> Result<OwnedFd> {
        match tree::open(self.partial.data(), path, OFlags::PATH | OFlags::DIRECTORY) {
            Err(Errno::NOENT) if !path.is_empty() => {
                let (parent, name) = tree::split(path);
                let parent = self.open_directory(parent, member, attributes)?;
                self.reserve(0)?;
                self.add_directory(path, &implied_by(attributes))?;
                fs::mkdirat(&parent, name, Mode::RWXU)
                    .and_then(|()| tree::open(&parent, name, OFlags::PATH))
                    .cannot("create", path)
            }
            Err(Errno::LOOP | Errno::NOTDIR) => {
                Err(Error::Failed(format!("{} leads through a symbolic link or a file of the archive", shown(member))))
            }
            result => result.cannot("open", path),
        }
    }

    fn copy(&mut self, (start, length): (u64, u64), file: &File, path: &[u8]) -> Result<()> {
        for offset in (start..start + length).step_by(BLOCK_BYTES) {
            let bytes = &mut self.buffer[..(start + length - offset).min(BLOCK_BYTES as u64) as usize];
            self.members.read(bytes)?;
            file.write_all_at(bytes, offset).cannot("write", path)?;
            match &mut self.kept {
                Some(kept) if *kept >= snapshot_room(&self.partial.path)? => file.set_len(0).cannot("write", path)?,
                Some(kept) => *kept += bytes.len().next_multiple_of(4096) as u64,
                None => {}
            }
            self.progress.step(|numbers| {
                numbers.bytes += bytes.len() as u64;
                numbers.bytes_written = numbers.bytes;
            });
        }
        Ok(())
    }
}

/// For a directory that only occurs in the path of a member. It belongs to the owner of that.
fn implied_by(member: &Attributes) -> Attributes {
    Attributes { mode: FileType::Directory.as_raw_mode() | 0o755, extended: Vec::new(), ..*member }
}

/// The path of a member, relative to the volume.
fn normalised(path: &[u8]) -> Result<Vec<u8>> {
    if path.starts_with(b"/") {
        return Err(Error::Failed(format!("{} leads out of the volume: it is an absolute path", shown(path))));
    }
    let mut names = path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b"."));
    names.try_fold(Vec::new(), |parent, name| tree::join(&parent, name))
}
