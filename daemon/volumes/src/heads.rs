//! What precedes the content of a member in the archives that drover writes: POSIX pax, with GNU's sparse format 1.0, and extended
//! attributes and ACLs as GNU tar has them.

use std::collections::HashMap;
use std::fs::File;

use rustix::fs::{self, FileType, Timespec};
use rustix::io::Errno;
use tar::{EntryType, Header};

use crate::acl;
use crate::attributes::Holder;
use crate::blocks::{identity, next_extent};
use crate::entry::Attributes;
use crate::error::{Context, Error, Result};
use crate::members::{EXTENTS_MAX, RECORD_BYTES};
use crate::tree::{self, Entry};

/// The end of an archive.
pub(crate) const END: [u8; 2 * RECORD_BYTES] = [0; 2 * RECORD_BYTES];

/// Limit of the memory for files whose other names have not been seen yet, and what each needs besides its path. In bytes.
const LINKS_BYTES_MAX: usize = 32 << 20;
const LINK_BYTES: usize = 64;

/// The largest numbers that fit into the short and the long fields of a header.
const ID_MAX: u32 = 0o7_777_777;
const NUMBER_MAX: u64 = 0o77_777_777_777;

/// The inodes with several names that a walk has seen.
#[derive(Default)]
pub(crate) struct Links {
    /// By inode: its first name, and how many more it has.
    names: HashMap<u128, (Vec<u8>, u32)>,
    bytes: usize,
}

/// The header of a member, and the pax records for what does not fit into it.
struct Head {
    header: Header,
    records: Vec<u8>,
}

impl Links {
    /// The name under which the archive has this inode already.
    pub(crate) fn first_name(&mut self, Entry { path, status, .. }: Entry) -> Result<Option<Vec<u8>>> {
        if status.stx_nlink < 2 {
            return Ok(None);
        }
        if let Some((first, more)) = self.names.remove(&identity(status)) {
            match more {
                1 => self.bytes -= first.len() + LINK_BYTES,
                _ => _ = self.names.insert(identity(status), (first.clone(), more - 1)),
            }
            return Ok(Some(first));
        }
        self.bytes += path.len() + LINK_BYTES;
        if self.bytes > LINKS_BYTES_MAX {
            return Err(Error::Failed("the names of the volume's files with hard links need more than 32 MiB".to_owned()));
        }
        self.names.insert(identity(status), (path.to_vec(), status.stx_nlink - 1));
        Ok(None)
    }
}

pub(crate) fn of_directory(Entry { directory, path, status, .. }: Entry) -> Result<Vec<u8>> {
    let mut head = Head::new(EntryType::Directory, &Attributes::read(Holder::Open(directory), status, path)?);
    head.set_path(&if path.is_empty() { b"./".to_vec() } else { [b"./", path, b"/"].concat() });
    Ok(head.into_bytes(0))
}

/// For a symbolic link, a device, a FIFO, or another name of the inode that the archive has as `first`. `None` if it has vanished.
pub(crate) fn of_other(Entry { directory, name, path, status }: Entry, first: Option<&[u8]>) -> Result<Option<Vec<u8>>> {
    let (kind, target) = match (first, tree::kind(status)) {
        (Some(first), _) => (EntryType::Link, [b"./", first].concat()),
        (None, FileType::Symlink) => match fs::readlinkat(directory, name, Vec::new()) {
            Err(Errno::NOENT | Errno::INVAL) => return Ok(None),
            target => (EntryType::Symlink, target.cannot("read", path)?.into_bytes()),
        },
        (None, FileType::CharacterDevice) => (EntryType::Char, Vec::new()),
        (None, FileType::BlockDevice) => (EntryType::Block, Vec::new()),
        (None, _) => (EntryType::Fifo, Vec::new()),
    };
    let mut head = Head::new(kind, &Attributes::read(Holder::Named(directory, name), status, path)?);
    head.set_path(&[b"./", path].concat());
    if !fill(&mut head.header.as_old_mut().linkname, &target) {
        head.record(b"linkpath", &target);
    }
    let header = &mut head.header;
    header.set_device_major(status.stx_rdev_major).and(header.set_device_minor(status.stx_rdev_minor)).cannot("read", path)?;
    Ok(Some(head.into_bytes(0)))
}

/// The bytes of the `extents` must follow, and then the [`padding`] for their [length](stored).
pub(crate) fn of_file(path: &[u8], attributes: &Attributes, size: u64, extents: &[(u64, u64)]) -> Vec<u8> {
    let (mut head, mut map) = (Head::new(EntryType::Regular, attributes), Vec::new());
    if stored(extents) == size {
        head.set_path(&[b"./", path].concat());
    } else {
        head.record(b"GNU.sparse.major", b"1");
        head.record(b"GNU.sparse.minor", b"0");
        head.record(b"GNU.sparse.name", &[b"./", path].concat());
        head.record(b"GNU.sparse.realsize", size.to_string().as_bytes());
        // Only for programs that do not know the format.
        fill(&mut head.header.as_old_mut().name, &[b"./GNUSparseFile.0/", tree::split(path).1].concat());
        map = format!("{}\n", extents.len() + 1).into_bytes();
        for (start, end) in extents.iter().chain(&[(size, size)]) {
            map.extend(format!("{start}\n{}\n", end - start).bytes());
        }
        map.resize(map.len().next_multiple_of(RECORD_BYTES), 0);
    }
    [head.into_bytes(map.len() as u64 + stored(extents)), map].concat()
}

/// If there are too many, the last one includes the rest of the file.
pub(crate) fn extents_of(file: &File, size: u64) -> std::io::Result<Vec<(u64, u64)>> {
    let mut extents: Vec<(u64, u64)> = Vec::new();
    while let Some((start, end)) = next_extent(file, extents.last().map_or(0, |(_, end)| *end), size)? {
        extents.push((start, if extents.len() + 2 == EXTENTS_MAX { size } else { end }));
    }
    Ok(extents)
}

/// How many bytes these extents have.
pub(crate) fn stored(extents: &[(u64, u64)]) -> u64 {
    extents.iter().map(|(start, end)| end - start).sum()
}

/// What fills the last record after this many bytes.
pub(crate) fn padding(bytes: u64) -> &'static [u8] {
    &[0; RECORD_BYTES][..(bytes.next_multiple_of(RECORD_BYTES as u64) - bytes) as usize]
}

impl Head {
    fn new(kind: EntryType, attributes: &Attributes) -> Self {
        let mut header = Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(attributes.mode & 0o7777);
        header.set_uid(attributes.user.min(ID_MAX).into());
        header.set_gid(attributes.group.min(ID_MAX).into());
        header.set_mtime(u64::try_from(attributes.modified.tv_sec).unwrap_or(0).min(NUMBER_MAX));
        let mut head = Self { header, records: Vec::new() };
        head.record(b"mtime", decimal(attributes.modified).as_bytes());
        head.record(b"atime", decimal(attributes.accessed).as_bytes());
        for (keyword, id) in [(b"uid", attributes.user), (b"gid", attributes.group)] {
            if id > ID_MAX {
                head.record(keyword, id.to_string().as_bytes());
            }
        }
        for (name, value) in attributes.extended.iter().filter(|_| kind != EntryType::Link) {
            let escaped = name.iter().flat_map(|byte| match byte {
                b'%' => b"%25",
                b'=' => b"%3D",
                _ => std::slice::from_ref(byte),
            });
            head.record(&b"SCHILY.xattr.".iter().chain(escaped).copied().collect::<Vec<u8>>(), value);
            if let Some((keyword, _)) = acl::KINDS.iter().find(|(_, attribute)| attribute == name)
                && let Some(text) = acl::to_text(value)
            {
                head.record(keyword, text.as_bytes());
            }
        }
        head
    }

    /// `size`: how many bytes follow it.
    fn into_bytes(mut self, size: u64) -> Vec<u8> {
        if size > NUMBER_MAX {
            self.record(b"size", size.to_string().as_bytes());
        }
        let mut pax = Header::new_ustar();
        pax.set_entry_type(EntryType::XHeader);
        fill(&mut pax.as_old_mut().name, b"./PaxHeaders/entry");
        pax.set_mode(0o644);
        pax.set_size(self.records.len() as u64);
        pax.set_cksum();
        self.header.set_size(if size > NUMBER_MAX { 0 } else { size });
        self.header.set_cksum();
        [&pax.as_bytes()[..], &self.records, padding(self.records.len() as u64), self.header.as_bytes()].concat()
    }

    fn set_path(&mut self, path: &[u8]) {
        if !fill(&mut self.header.as_old_mut().name, path) {
            self.record(b"path", path);
        }
    }

    /// A record starts with its length, which includes the digits of that.
    fn record(&mut self, keyword: &[u8], value: &[u8]) {
        let (rest, digits) = (keyword.len() + value.len() + 3, |number: usize| number.ilog10() as usize + 1);
        let length = rest + digits(rest + digits(rest));
        self.records.extend([format!("{length} ").as_bytes(), keyword, b"=", value, b"\n"].concat());
    }
}

/// Copies as much as fits into a field of a header. Returns whether that is all.
fn fill(field: &mut [u8], bytes: &[u8]) -> bool {
    let length = bytes.len().min(field.len());
    field[..length].copy_from_slice(&bytes[..length]);
    length == bytes.len()
}

fn decimal(time: Timespec) -> String {
    let nanoseconds = i128::from(time.tv_sec) * 1_000_000_000 + i128::from(time.tv_nsec);
    let (sign, size) = (if nanoseconds < 0 { "-" } else { "" }, nanoseconds.unsigned_abs());
    format!("{sign}{}.{:09}", size / 1_000_000_000, size % 1_000_000_000)
}
