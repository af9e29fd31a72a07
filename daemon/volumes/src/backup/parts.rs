//! The files in which a backup has an archive. In the order of their names, their contents are that archive. Users and later releases
//! read this layout, so it must not change.
//!
//! A part is named `G/GROUP-INDEX-CHECKSUM`, in hexadecimal digits. `G` is the first digit of its group. A group is one or more whole
//! members of the archive, and the first bits of its number are its [`Section`]. The checksum is that of the part's content, with the low
//! half of the group's number as its seed. The number of the last group is a checksum of the names of all other parts. So a reader notices
//! each part that is wrong, missing or out of order.

use std::io::{self, BufReader, Cursor, Read};

use crate::blocks::checksum;
use crate::error::{Error, Result, shown};
use crate::members::{Content, Member, Members};
use crate::wire::BUFFER_BYTES;

/// A large file is cut at the multiples of this offset.
pub(super) const PIECE_BYTES: u64 = 4 << 20;

/// No part is larger. The largest is the head of a sparse file, with the list of its extents.
const PART_BYTES_MAX: u64 = 64 << 20;

/// The groups of a section are in no order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    /// The first name of each inode that is no directory.
    Contents,
    /// Their further names, and the directories.
    Names,
    /// The end of the archive.
    End,
}

/// Ordered as their names are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Part {
    /// The index of its volume in the backup.
    pub(super) volume: usize,
    pub(super) group: u128,
    pub(super) index: u64,
    pub(super) checksum: u128,
    pub(super) length: u64,
}

/// The checksum of the names of parts.
#[derive(Default)]
pub(super) struct Digest(u128);

/// The archive in a tar archive of its parts.
struct Joined<'a> {
    members: Members<'a>,
    content: Cursor<Vec<u8>>,
    digest: Digest,
    has_end: bool,
    is_read: bool,
    failure: Option<Error>,
}

impl Section {
    /// The number of a group in it.
    pub(super) fn group(self, hash: u128) -> u128 {
        match self {
            Self::Contents => hash >> 1,
            Self::Names => 0b10 << 126 | hash >> 2,
            Self::End => 0b11 << 126 | hash >> 2,
        }
    }
}

impl Part {
    pub(super) fn of(volume: usize, group: u128, index: u64, content: &[u8]) -> Self {
        Self { volume, group, index, checksum: checksum(group as u64, content), length: content.len() as u64 }
    }

    pub(super) fn directory(&self) -> String {
        format!("{:x}", self.group >> 124)
    }

    pub(super) fn name(&self) -> String {
        format!("{:032x}-{:016x}-{:032x}", self.group, self.index, self.checksum)
    }
}

impl Digest {
    pub(super) fn add(&mut self, part: &Part) {
        self.0 = checksum(0, &[&self.0.to_le_bytes()[..], part.name().as_bytes()].concat());
    }

    /// The number of the group that ends an archive with the parts so far.
    pub(super) fn last_group(&self) -> u128 {
        Section::End.group(self.0)
    }
}

/// Lets `read` read the archive of a volume. `dump` is a tar archive of the directory with its parts, as `restic dump` writes it.
///
/// # Errors
/// That of `read`. Or a part is wrong or missing, which `read` gets as an error before the end of the archive.
pub fn read_parts(dump: &mut dyn Read, read: impl FnOnce(&mut dyn Read) -> Result<()>) -> Result<()> {
    let mut dump = BufReader::with_capacity(BUFFER_BYTES, dump);
    let (content, digest) = Default::default();
    let mut joined =
        Joined { members: Members::new(&mut dump), content, digest, has_end: false, is_read: false, failure: None };
    let result = read(&mut joined);
    joined.failure.map_or(result, Err)
}

impl Joined<'_> {
    fn read_member(&mut self) -> Result<()> {
        let corrupt = |what: String| Error::Failed(format!("the backup is corrupt: {what}"));
        let incomplete = || corrupt("some of its parts are missing".to_owned());
        let (path, size) = match self.members.next()? {
            Some(Member { content: Content::Directory, .. }) => return Ok(()),
            Some(Member { path, content: Content::File { size, .. }, .. }) if size <= PART_BYTES_MAX && !self.has_end => {
                (path, size)
            }
            Some(Member { path, .. }) => return Err(corrupt(format!("{} is none of its parts", shown(&path)))),
            None if self.has_end => {
                self.is_read = true;
                return Ok(());
            }
            None => return Err(incomplete()),
        };
        let mut content = std::mem::take(self.content.get_mut());
        content.resize(size as usize, 0);
        self.members.read(&mut content)?;
        let name = String::from_utf8_lossy(crate::tree::split(&path).1);
        let mut numbers = name.split('-').map(|digits| u128::from_str_radix(digits, 16).unwrap_or_default());
        let part = Part::of(0, numbers.next().unwrap_or_default(), numbers.next().unwrap_or_default() as u64, &content);
        if part.name() != name {
            return Err(corrupt(format!("{} does not have its checksum", shown(&path))));
        }
        self.has_end = part.group >= Section::End.group(0);
        if self.has_end && part.group != self.digest.last_group() {
            return Err(incomplete());
        }
        self.digest.add(&part);
        self.content = Cursor::new(content);
        Ok(())
    }
}

impl Read for Joined<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        while self.failure.is_none() {
            match self.content.read(bytes)? {
                0 if !self.is_read && !bytes.is_empty() => self.failure = self.read_member().err(),
                length => return Ok(length),
            }
        }
        Err(io::ErrorKind::InvalidData.into())
    }
}
