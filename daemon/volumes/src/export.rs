//! Writes a volume as a tar archive: POSIX pax, with GNU's sparse format 1.0, and extended attributes and ACLs as GNU tar has them.

use std::collections::HashMap;
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;

use rustix::fs::{self, FileType, OFlags, Timespec};
use tar::{EntryType, Header};

use crate::attributes::Holder;
use crate::blocks::{BLOCK_BYTES, identity, next_extent};
use crate::entry::Attributes;
use crate::error::{Context, Error, Result};
use crate::members::{EXTENTS_MAX, RECORD_BYTES};
use crate::partial::check_snapshot_room;
use crate::progress::Progress;
use crate::snapshot::{Source, Stage};
use crate::tree::{self, Entry, Step, Unchanged};
use crate::wire::{BUFFER_BYTES, Output};
use crate::{acl, snapshot};

/// Limit of the memory for files whose other names have not been seen yet, and what each needs besides its path. In bytes.
const LINKS_BYTES_MAX: usize = 32 << 20;
const LINK_BYTES: usize = 64;

/// The largest numbers that fit into the short and the long fields of a header.
const ID_MAX: u32 = 0o7_777_777;
const NUMBER_MAX: u64 = 0o77_777_777_777;

struct Archive<'a> {
    output: Output<'a>,
    progress: &'a Progress,
    /// Set unless the tree is a snapshot.
    unchanged: Option<Unchanged>,
    /// By inode: its first name, and how many more it has.
    links: HashMap<u128, (Vec<u8>, u32)>,
    links_bytes: usize,
    buffer: Vec<u8>,
}

/// The header of a member, and the pax records for what does not fit into it.
struct Head {
    header: Header,
    records: Vec<u8>,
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
    let mut archive = Archive { output, progress, unchanged, links: HashMap::new(), links_bytes: 0, buffer };
    tree::walk(root, &mut |step| archive.add(step))?;
    archive.output.raw(&[0; 2 * RECORD_BYTES]).flush().of_stream()
}

impl Archive<'_> {
    fn add(&mut self, step: Step) -> Result<()> {
        self.progress.step(|_| {});
        match step {
            Step::Enter(Entry { directory, path, status, .. }) => {
                let mut head = Head::new(EntryType::Directory, &Attributes::read(Holder::Open(directory), status, path)?);
                head.set_path(&if path.is_empty() { b"./".to_vec() } else { [b"./", path, b"/"].concat() });
                self.write_head(head, 0)
            }
            Step::Leave(Entry { path, status, .. }) => self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path)),
            Step::Leaf(entry) => self.add_leaf(entry),
        }
    }

    fn add_leaf(&mut self, entry: Entry) -> Result<()> {
        let Entry { directory, name, path, status } = entry;
        self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(status, path))?;
        let (kind, target) = match tree::kind(status) {
            // tar has no sockets, and the program that listens on one creates it.
            FileType::Socket => return Ok(()),
            _ if let Some(first) = self.first_name(entry)? => (EntryType::Link, [b"./", &first[..]].concat()),
            FileType::RegularFile => return self.add_file(entry),
            FileType::Symlink => {
                (EntryType::Symlink, fs::readlinkat(directory, name, Vec::new()).cannot("read", path)?.into_bytes())
            }
            FileType::CharacterDevice => (EntryType::Char, Vec::new()),
            FileType::BlockDevice => (EntryType::Block, Vec::new()),
            _ => (EntryType::Fifo, Vec::new()),
        };
        let mut head = Head::new(kind, &Attributes::read(Holder::Named(directory, name), status, path)?);
        head.set_path(&[b"./", path].concat());
        if !fill(&mut head.header.as_old_mut().linkname, &target) {
            head.record(b"linkpath", &target);
        }
        let header = &mut head.header;
        header
            .set_device_major(status.stx_rdev_major)
            .and(header.set_device_minor(status.stx_rdev_minor))
            .cannot("read", path)?;
        self.write_head(head, 0)
    }

    /// The name under which the archive has this inode already.
    fn first_name(&mut self, Entry { path, status, .. }: Entry) -> Result<Option<Vec<u8>>> {
        if status.stx_nlink < 2 {
            return Ok(None);
        }
        if let Some((first, more)) = self.links.remove(&identity(status)) {
            match more {
                1 => self.links_bytes -= first.len() + LINK_BYTES,
                _ => _ = self.links.insert(identity(status), (first.clone(), more - 1)),
            }
            return Ok(Some(first));
        }
        self.links_bytes += path.len() + LINK_BYTES;
        if self.links_bytes > LINKS_BYTES_MAX {
            return Err(Error::Failed("the names of the volume's files with hard links need more than 32 MiB".to_owned()));
        }
        self.links.insert(identity(status), (path.to_vec(), status.stx_nlink - 1));
        Ok(None)
    }

    fn add_file(&mut self, Entry { directory, name, path, .. }: Entry) -> Result<()> {
        let opened = tree::open_file(directory, name, OFlags::RDONLY).cannot("open", path)?;
        let (file, status) = opened.ok_or_else(|| tree::changed(path))?;
        let (size, extents) = (status.stx_size, extents_of(&file, status.stx_size).cannot("read", path)?);
        let mut head = Head::new(EntryType::Regular, &Attributes::read(Holder::Open(file.as_fd()), &status, path)?);
        let (stored, mut map) = (extents.iter().map(|(start, end)| end - start).sum::<u64>(), Vec::new());
        if stored == size {
            head.set_path(&[b"./", path].concat());
        } else {
            head.record(b"GNU.sparse.major", b"1");
            head.record(b"GNU.sparse.minor", b"0");
            head.record(b"GNU.sparse.name", &[b"./", path].concat());
            head.record(b"GNU.sparse.realsize", size.to_string().as_bytes());
            // Only for programs that do not know the format.
            fill(&mut head.header.as_old_mut().name, &[b"./GNUSparseFile.0/", name].concat());
            map = format!("{}\n", extents.len() + 1).into_bytes();
            for (start, end) in extents.iter().chain(&[(size, size)]) {
                map.extend(format!("{start}\n{}\n", end - start).bytes());
            }
            map.resize(map.len().next_multiple_of(RECORD_BYTES), 0);
        }
        self.write_head(head, map.len() as u64 + stored)?;
        self.output.raw(&map);
        for (start, end) in extents {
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
        self.pad(stored);
        let status = tree::status(&file, b"").cannot("read", path)?;
        self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(&status, path))
    }

    fn write_head(&mut self, mut head: Head, size: u64) -> Result<()> {
        if size > NUMBER_MAX {
            head.record(b"size", size.to_string().as_bytes());
        }
        let mut pax = Header::new_ustar();
        pax.set_entry_type(EntryType::XHeader);
        fill(&mut pax.as_old_mut().name, b"./PaxHeaders/entry");
        pax.set_mode(0o644);
        pax.set_size(head.records.len() as u64);
        pax.set_cksum();
        self.output.raw(pax.as_bytes()).raw(&head.records);
        self.pad(head.records.len() as u64);
        head.header.set_size(if size > NUMBER_MAX { 0 } else { size });
        head.header.set_cksum();
        self.output.raw(head.header.as_bytes()).check().of_stream()
    }

    fn pad(&mut self, bytes: u64) {
        self.output.raw(&[0; RECORD_BYTES][..(bytes.next_multiple_of(RECORD_BYTES as u64) - bytes) as usize]);
    }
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

/// If there are too many, the last one includes the rest of the file.
fn extents_of(file: &File, size: u64) -> std::io::Result<Vec<(u64, u64)>> {
    let mut extents: Vec<(u64, u64)> = Vec::new();
    while let Some((start, end)) = next_extent(file, extents.last().map_or(0, |(_, end)| *end), size)? {
        extents.push((start, if extents.len() + 2 == EXTENTS_MAX { size } else { end }));
    }
    Ok(extents)
}
