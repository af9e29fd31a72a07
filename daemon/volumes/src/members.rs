//! Reads the members of a tar archive in the formats of GNU tar: v7, ustar, gnu and pax, each with its kinds of sparse files.
//!
//! The crate `tar` parses the headers. Its reader knows neither the sparse files of pax nor records that contain a line break, as
//! ACLs do, and it accepts an archive that lacks its end.

use std::io::{BufRead, ErrorKind};

use rustix::fs::{Dev, FileType, Timespec, makedev};
use tar::{EntryType, GnuExtSparseHeader, GnuSparseHeader, Header};

use crate::acl;
use crate::entry::{Attributes, EXTENDED_BYTES_MAX};
use crate::error::{Error, Result, shown};

/// The unit of an archive.
pub(crate) const RECORD_BYTES: usize = 512;

/// Most extents of a sparse file: 8 MiB.
pub(crate) const EXTENTS_MAX: usize = 1 << 19;

/// Limit of the pax records or the long name of a member, in bytes.
const EXTENSION_BYTES_MAX: u64 = 2 << 20;

pub(crate) struct Member {
    /// As the archive has it.
    pub(crate) path: Vec<u8>,
    pub(crate) attributes: Attributes,
    pub(crate) content: Content,
}

pub(crate) enum Content {
    Directory,
    /// The offset and the length of each extent. Their bytes follow in the archive.
    File {
        size: u64,
        extents: Vec<(u64, u64)>,
    },
    HardLink(Vec<u8>),
    SymbolicLink(Vec<u8>),
    /// A FIFO, or a device with its number.
    Special(Dev),
}

pub(crate) struct Members<'a> {
    input: &'a mut dyn BufRead,
    position: u64,
}

/// What the headers before a member say about it.
#[derive(Default)]
struct Extensions {
    long_path: Option<Vec<u8>>,
    long_target: Option<Vec<u8>>,
    records: Vec<(Vec<u8>, Vec<u8>)>,
}

impl<'a> Members<'a> {
    pub(crate) fn new(input: &'a mut dyn BufRead) -> Self {
        Self { input, position: 0 }
    }

    /// The next member; `None` at the end of a whole archive. The bytes of the previous one must have been read.
    pub(crate) fn next(&mut self) -> Result<Option<Member>> {
        let mut extensions = Extensions::default();
        loop {
            self.skip_padding()?;
            let mut header = Header::new_old();
            self.read(header.as_mut_bytes())?;
            if header.as_bytes() == &[0; RECORD_BYTES] {
                return self.read_end().map(|()| None);
            }
            if !is_header(&header) {
                return Err(match self.position == RECORD_BYTES as u64 {
                    true => no_archive(),
                    false => self.corrupt(),
                });
            }
            match header.entry_type() {
                EntryType::XHeader => extensions.records = records(&self.extension(&header)?).ok_or_else(|| self.corrupt())?,
                EntryType::GNULongName => extensions.long_path = Some(until_zero(self.extension(&header)?)),
                EntryType::GNULongLink => extensions.long_target = Some(until_zero(self.extension(&header)?)),
                // Comments, and the label of a tape.
                kind if kind == EntryType::XGlobalHeader || kind.as_byte() == b'V' => _ = self.extension(&header)?,
                _ => return self.member(&header, &extensions).map(Some),
            }
        }
    }

    pub(crate) fn read(&mut self, bytes: &mut [u8]) -> Result<()> {
        self.position += bytes.len() as u64;
        self.input.read_exact(bytes).map_err(|error| unreadable(&error))
    }

    fn skip_padding(&mut self) -> Result<()> {
        let padding = self.position.next_multiple_of(RECORD_BYTES as u64) - self.position;
        self.read(&mut [0; RECORD_BYTES][..padding as usize])
    }

    /// Reads all that is left, so that gzip compares its checksum.
    fn read_end(&mut self) -> Result<()> {
        let mut second = [0; RECORD_BYTES];
        self.read(&mut second)?;
        let mut is_zero = second == [0; RECORD_BYTES];
        while is_zero {
            let rest = self.input.fill_buf().map_err(|error| unreadable(&error))?;
            if rest.is_empty() {
                return Ok(());
            }
            let length = rest.len();
            is_zero = rest.iter().all(|byte| *byte == 0);
            self.input.consume(length);
        }
        Err(Error::Failed("the archive has data after its end".to_owned()))
    }

    fn corrupt(&self) -> Error {
        Error::Failed(format!("the archive is corrupt before byte {}", self.position))
    }

    fn extension(&mut self, header: &Header) -> Result<Vec<u8>> {
        let size = if header.as_old().size == [0; 12] { 0 } else { header.entry_size().map_err(|_| self.corrupt())? };
        if size > EXTENSION_BYTES_MAX {
            return Err(Error::Failed("the archive has a header of more than 2 MiB".to_owned()));
        }
        let mut bytes = vec![0; size as usize];
        self.read(&mut bytes).map(|()| bytes)
    }

    fn member(&mut self, header: &Header, extensions: &Extensions) -> Result<Member> {
        let path = extensions.get(b"GNU.sparse.name").or(extensions.get(b"path")).or(extensions.long_path.as_deref());
        let path = path.map_or_else(|| header.path_bytes().into_owned(), <[u8]>::to_vec);
        let target = extensions.get(b"linkpath").or(extensions.long_target.as_deref());
        let target = target.map_or_else(|| header.link_name_bytes().unwrap_or_default().into_owned(), <[u8]>::to_vec);
        let stored = extensions.number(b"size", header.entry_size().ok()).ok_or_else(|| self.corrupt())?;
        let device = || Some(makedev(header.device_major().ok()??, header.device_minor().ok()??));
        let (kind, content) = match header.entry_type() {
            // Old archives mark directories only with a slash.
            EntryType::Regular if path.ends_with(b"/") => (FileType::Directory, Content::Directory),
            EntryType::Directory => (FileType::Directory, Content::Directory),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                (FileType::RegularFile, self.file(header, extensions, stored)?)
            }
            EntryType::Link => (FileType::RegularFile, Content::HardLink(target)),
            EntryType::Symlink => (FileType::Symlink, Content::SymbolicLink(target)),
            EntryType::Fifo => (FileType::Fifo, Content::Special(0)),
            EntryType::Char => (FileType::CharacterDevice, Content::Special(device().ok_or_else(|| self.corrupt())?)),
            EntryType::Block => (FileType::BlockDevice, Content::Special(device().ok_or_else(|| self.corrupt())?)),
            _ => return Err(Error::Failed(format!("{} is of an incremental archive, or of an unknown kind", shown(&path)))),
        };
        if stored > 0 && !matches!(content, Content::File { .. }) {
            return Err(self.corrupt());
        }
        let mut attributes = extensions.attributes(header, kind).ok_or_else(|| self.corrupt())?;
        for (keyword, name) in acl::KINDS {
            if let Some(text) = extensions.get(keyword).filter(|text| !text.is_empty())
                && !attributes.extended.iter().any(|(has, _)| has == name)
            {
                let reason =
                    || format!("the ACL of {} has names in place of ids: create the archive with --xattrs", shown(&path));
                attributes.extended.push((name.to_vec(), acl::from_text(text).ok_or_else(|| Error::Failed(reason()))?));
            }
        }
        if attributes.extended.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > EXTENDED_BYTES_MAX {
            return Err(Error::Failed(format!("{} has more than 512 KiB of extended attributes", shown(&path))));
        }
        Ok(Member { path, attributes, content })
    }

    /// Reads the list of a file's extents. `stored` is the size of the member in the archive.
    fn file(&mut self, header: &Header, extensions: &Extensions, mut stored: u64) -> Result<Content> {
        let (size, extents) = if let Some(gnu) = header.as_gnu().filter(|_| header.entry_type() == EntryType::GNUSparse) {
            let parse = |extent: &GnuSparseHeader| (!extent.is_empty()).then(|| extent.offset().ok().zip(extent.length().ok()));
            let (mut extents, mut has_more) = (gnu.sparse.iter().filter_map(parse).collect::<Vec<_>>(), gnu.is_extended());
            while has_more && extents.len() <= EXTENTS_MAX {
                let mut more = GnuExtSparseHeader::new();
                self.read(more.as_mut_bytes())?;
                extents.extend(more.sparse.iter().filter_map(parse));
                has_more = more.is_extended();
            }
            (gnu.real_size().ok(), extents.into_iter().collect())
        } else if extensions.get(b"GNU.sparse.major").is_some() {
            let start = self.position;
            let count = self.line()?.min(EXTENTS_MAX as u64 + 1);
            let extents = (0..count).map(|_| Ok((self.line()?, self.line()?))).collect::<Result<Vec<_>>>()?;
            self.skip_padding()?;
            stored = stored.checked_sub(self.position - start).ok_or_else(|| self.corrupt())?;
            (extensions.number(b"GNU.sparse.realsize", None), Some(extents))
        } else if extensions.get(b"GNU.sparse.size").is_some() {
            // Format 0.0 has a record for each number, 0.1 one list.
            let keywords: [&[u8]; 3] = [b"GNU.sparse.offset", b"GNU.sparse.numbytes", b"GNU.sparse.map"];
            let lists = extensions.records.iter().filter(|(keyword, _)| keywords.contains(&keyword.as_slice()));
            let numbers: Option<Vec<u64>> = lists.flat_map(|(_, list)| list.split(|byte| *byte == b',')).map(number).collect();
            let extents =
                numbers.map(|numbers| numbers.as_chunks().0.iter().map(|[offset, length]| (*offset, *length)).collect());
            (extensions.number(b"GNU.sparse.size", None), extents)
        } else {
            (Some(stored), Some(vec![(0, stored)]))
        };
        let (size, extents): (u64, Vec<(u64, u64)>) = size.zip(extents).ok_or_else(|| self.corrupt())?;
        if extents.len() > EXTENTS_MAX {
            return Err(Error::Failed(format!("the archive has a sparse file with more than {EXTENTS_MAX} parts")));
        }
        let end = extents.iter().try_fold(0, |end, (offset, length)| offset.checked_add(*length).filter(|_| *offset >= end));
        if end.is_none_or(|end| end > size) || extents.iter().map(|(_, length)| length).sum::<u64>() != stored {
            return Err(self.corrupt());
        }
        Ok(Content::File { size, extents })
    }

    /// A number in the list of extents of format 1.0.
    fn line(&mut self) -> Result<u64> {
        let mut digits = [0; 21];
        for length in 0..digits.len() {
            self.read(&mut digits[length..=length])?;
            if digits[length] == b'\n' {
                return number(&digits[..length]).ok_or_else(|| self.corrupt());
            }
        }
        Err(self.corrupt())
    }
}

impl Extensions {
    fn get(&self, keyword: &[u8]) -> Option<&[u8]> {
        self.records.iter().rfind(|(has, _)| has == keyword).map(|(_, value)| value.as_slice())
    }

    fn number(&self, keyword: &[u8], of_header: Option<u64>) -> Option<u64> {
        self.get(keyword).map_or(of_header, number)
    }

    #[allow(clippy::useless_conversion, reason = "a mode has 16 bits on macOS")]
    fn attributes(&self, header: &Header, kind: FileType) -> Option<Attributes> {
        let id = |keyword, of_header| u32::try_from(self.number(keyword, of_header)?).ok().filter(|id| *id != u32::MAX);
        let of_header = || Some(Timespec { tv_sec: header.mtime().ok()?.cast_signed(), tv_nsec: 0 });
        let modified = self.get(b"mtime").map_or_else(of_header, time)?;
        let extended = self.records.iter().filter_map(|(keyword, value)| {
            Some((unescape(keyword.strip_prefix(b"SCHILY.xattr.").filter(|name| !name.is_empty())?), value.clone()))
        });
        Some(Attributes {
            mode: u32::from(kind.as_raw_mode()) | header.mode().ok()? & 0o7777,
            user: id(b"uid", header.uid().ok())?,
            group: id(b"gid", header.gid().ok())?,
            accessed: self.get(b"atime").map_or(Some(modified), time)?,
            modified,
            extended: extended.collect(),
        })
    }
}

/// Whether a record has the checksum of a header.
pub(crate) fn is_header(header: &Header) -> bool {
    let mut summed = header.clone();
    summed.set_cksum();
    header.cksum().ok() == summed.cksum().ok()
}

pub(crate) fn no_archive() -> Error {
    Error::Failed("the file is not a tar archive, with or without gzip".to_owned())
}

fn unreadable(error: &std::io::Error) -> Error {
    Error::Failed(match error.kind() {
        ErrorKind::UnexpectedEof => "the archive is truncated".to_owned(),
        _ => format!("the archive cannot be read: {error}"),
    })
}

/// Splits pax records: `LENGTH KEYWORD=VALUE\n`.
fn records(mut bytes: &[u8]) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let space = bytes.iter().position(|byte| *byte == b' ')?;
        let (record, rest) = bytes.split_at_checked(usize::try_from(number(&bytes[..space])?).ok()?)?;
        let record = record.get(space + 1..)?.strip_suffix(b"\n")?;
        let (keyword, value) = record.split_at(record.iter().position(|byte| *byte == b'=')?);
        records.push((keyword.to_vec(), value[1..].to_vec()));
        bytes = rest;
    }
    Some(records)
}

fn until_zero(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.truncate(bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len()));
    bytes
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Seconds since 1970, with a sign and a fraction.
fn time(text: &[u8]) -> Option<Timespec> {
    let text = str::from_utf8(text).ok()?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanoseconds: i128 = format!("{seconds}{fraction:0<9.9}").parse().ok()?;
    let (seconds, rest) = (nanoseconds.div_euclid(1_000_000_000), nanoseconds.rem_euclid(1_000_000_000));
    Some(Timespec { tv_sec: seconds.try_into().ok()?, tv_nsec: rest.try_into().ok()? })
}

/// The name of an extended attribute from its keyword.
fn unescape(mut keyword: &[u8]) -> Vec<u8> {
    let mut name = Vec::new();
    loop {
        let (byte, rest) = match keyword {
            [] => return name,
            [b'%', b'2', b'5', rest @ ..] => (b'%', rest),
            [b'%', b'3', b'D', rest @ ..] => (b'=', rest),
            [byte, rest @ ..] => (*byte, rest),
        };
        name.push(byte);
        keyword = rest;
    }
}
