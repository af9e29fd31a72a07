//! The merged layers of an image, in memory.
//!
//! The paths of a layer are only ever looked up in this tree, never on the disk. The tree is written once, when it is complete:
//! each name is created in a directory that was just created, and fails if it exists. That is why no path can leave the root.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustix::fs::{self, AtFlags, CWD, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid, XattrFlags};

use crate::Digest;
use crate::error::{At, Error, printable};
use crate::image::MAX_LINKS;
use crate::store::existing;

/// A file is not shared further when it has this many links. ext4 permits 65000.
const MAX_HARD_LINKS: u64 = 60_000;

/// One component of a path. In a tree it is never empty, `.` or `..`, and contains no `/`.
pub(crate) type Name = Vec<u8>;

/// Layers are numbered from 1.
pub(crate) struct Directory {
    pub(crate) attributes: Attributes,
    /// With the last layer that wrote the entry, or something below it.
    entries: BTreeMap<Name, (usize, Node)>,
    /// The last layer that removed everything here that is older.
    cleared_by: usize,
}

enum Node {
    Directory(Box<Directory>),
    /// Hard links share a leaf.
    Leaf(Rc<Leaf>),
}

pub(crate) enum Leaf {
    File(Content),
    Symlink(Vec<u8>, Attributes),
    Fifo(Attributes),
}

/// A regular file, which is already on the disk with its attributes.
pub(crate) struct Content {
    /// Its name in the directory of staged files.
    pub(crate) number: u64,
    pub(crate) size: u64,
    /// Of the attributes and the bytes.
    pub(crate) digest: Digest,
    /// The file that its names are linked to: the staged one, or an equal one of another image.
    pub(crate) source: OnceCell<PathBuf>,
}

#[derive(Clone, serde::Serialize)]
pub(crate) struct Attributes {
    /// User and group on the node. `None` leaves them as they are.
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) mode: u32,
    /// Seconds since 1970.
    pub(crate) modified: i64,
    pub(crate) extended: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Writes a tree to the disk.
pub(crate) struct Writer<'a> {
    staged: &'a Path,
    shared: &'a Path,
    /// How many different files with each digest the image has so far. They stay different files, because programs compare inodes.
    copies: HashMap<Digest, u64>,
    /// The size of the regular files.
    pub(crate) size: u64,
    /// The staged files that no other image has, and their names among the shared files.
    pub(crate) new_files: Vec<(PathBuf, PathBuf)>,
}

impl Directory {
    pub(crate) fn new(attributes: Attributes) -> Self {
        Self { attributes, entries: BTreeMap::new(), cleared_by: 0 }
    }

    /// Where `path` leads if this is the root, as a path without symbolic links. It need not exist. `None` for a loop.
    /// The second value is whether a link on the way would lead out of a directory that is not a root.
    pub(crate) fn resolve(&self, path: &[&[u8]]) -> Option<(Vec<Name>, bool)> {
        let mut pending: Vec<&[u8]> = path.iter().rev().copied().collect();
        let mut walked: Vec<(&[u8], Option<&Self>)> = Vec::new();
        let (mut links, mut leads_out) = (0, false);
        while let Some(name) = pending.pop() {
            let parent = walked.last().map_or(Some(self), |(_, directory)| *directory);
            match (name, parent.and_then(|parent| parent.entries.get(name))) {
                (b"" | b".", _) => {}
                (b"..", _) => leads_out |= walked.pop().is_none(),
                (_, Some((_, Node::Directory(directory)))) => walked.push((name, Some(directory))),
                (_, Some((_, Node::Leaf(leaf)))) if let Leaf::Symlink(target, _) = &**leaf => {
                    links += 1;
                    if links > MAX_LINKS {
                        return None;
                    }
                    if target.starts_with(b"/") {
                        walked.clear();
                        leads_out = true;
                    }
                    pending.extend(target.rsplit(|byte| *byte == b'/'));
                }
                _ => walked.push((name, None)),
            }
        }
        Some((walked.into_iter().map(|(name, _)| name.to_vec()).collect(), leads_out))
    }

    /// The directory at a resolved path, if there is one.
    pub(crate) fn find(&mut self, path: &[Name]) -> Option<&mut Self> {
        path.iter().try_fold(self, |directory, name| match directory.entries.get_mut(name)? {
            (_, Node::Directory(child)) => Some(&mut **child),
            (_, Node::Leaf(_)) => None,
        })
    }

    /// The entry `name`, unless it is a directory.
    pub(crate) fn leaf(&self, name: &[u8]) -> Option<Rc<Leaf>> {
        match self.entries.get(name)? {
            (_, Node::Leaf(leaf)) => Some(Rc::clone(leaf)),
            (_, Node::Directory(_)) => None,
        }
    }

    /// Makes `name` a directory of `layer`, and says whether it is new. A directory that is there keeps its entries.
    pub(crate) fn enter(&mut self, name: &[u8], layer: usize, attributes: &Attributes) -> (&mut Self, bool) {
        let (directory, is_new) = match self.entries.remove(name) {
            Some((_, Node::Directory(directory))) => (directory, false),
            _ => (Box::new(Self::new(attributes.clone())), true),
        };
        match self.entries.entry(name.to_vec()).or_insert((layer, Node::Directory(directory))) {
            (_, Node::Directory(directory)) => (directory, is_new),
            (_, Node::Leaf(_)) => unreachable!("the entry was just replaced by a directory"),
        }
    }

    /// Replaces whatever `name` is.
    pub(crate) fn put(&mut self, name: &[u8], layer: usize, leaf: Rc<Leaf>) {
        self.entries.insert(name.to_vec(), (layer, Node::Leaf(leaf)));
    }

    /// A whiteout: removes what the layers before `layer` have put at `name`.
    pub(crate) fn hide(&mut self, name: &[u8], layer: usize) {
        match self.entries.get_mut(name) {
            Some((written, _)) if *written < layer => _ = self.entries.remove(name),
            Some((_, Node::Directory(directory))) => directory.hide_all(layer),
            _ => {}
        }
    }

    /// An opaque whiteout: removes what the layers before `layer` have put here, at any depth.
    pub(crate) fn hide_all(&mut self, layer: usize) {
        if std::mem::replace(&mut self.cleared_by, layer) < layer {
            self.entries.retain(|_, (written, _)| *written == layer);
            for (_, node) in self.entries.values_mut() {
                if let Node::Directory(directory) = node {
                    directory.hide_all(layer);
                }
            }
        }
    }
}

impl Attributes {
    /// Those of something that this process makes now.
    pub(crate) fn of_now(mode: u32) -> Self {
        Self { owner: None, mode, modified: jiff::Timestamp::now().as_second(), extended: Vec::new() }
    }

    /// Without shifted ids the store is used without privileges. Its user could not remove a directory that is closed to the owner.
    pub(crate) fn for_directory(self) -> Self {
        Self { mode: if self.owner.is_none() { self.mode | 0o700 } else { self.mode }, ..self }
    }

    /// Gives them to a regular file or a directory.
    pub(crate) fn apply(&self, file: &File) -> io::Result<()> {
        for (name, value) in &self.extended {
            fs::fsetxattr(file, name.as_slice(), value, XattrFlags::empty()).map_err(|error| {
                io::Error::other(format!("the extended attribute `{}` cannot be set: {error}", printable(name)))
            })?;
        }
        if let Some((uid, gid)) = self.owner {
            std::os::unix::fs::fchown(file, Some(uid), Some(gid))?;
        }
        fs::fchmod(file, Mode::from_raw_mode(self.mode))?;
        Ok(fs::futimens(file, &self.times())?)
    }

    /// Gives owner and time to something that cannot be opened.
    fn apply_at(&self, parent: BorrowedFd, name: &[u8]) -> io::Result<()> {
        if let Some((uid, gid)) = self.owner {
            fs::chownat(parent, name, Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)), AtFlags::SYMLINK_NOFOLLOW)?;
        }
        Ok(fs::utimensat(parent, name, &self.times(), AtFlags::SYMLINK_NOFOLLOW)?)
    }

    fn times(&self) -> Timestamps {
        let time = Timespec { tv_sec: self.modified, tv_nsec: 0 };
        Timestamps { last_access: time, last_modification: time }
    }
}

impl<'a> Writer<'a> {
    pub(crate) fn new(staged: &'a Path, shared: &'a Path) -> Self {
        Self { staged, shared, copies: HashMap::new(), size: 0, new_files: Vec::new() }
    }

    /// Creates the directory `name`, with its entries. `go_on` is asked before each directory and each entry.
    pub(crate) fn write(
        &mut self,
        parent: BorrowedFd,
        name: &[u8],
        directory: &Directory,
        go_on: &impl Fn() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let shown = |name: &[u8]| PathBuf::from(format!("`{}`", printable(name)));
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let opened = fs::mkdirat(parent, name, Mode::RWXU).and_then(|()| fs::openat(parent, name, flags, Mode::empty()));
        let opened = File::from(opened.at(&shown(name))?);
        for (name, (_, node)) in &directory.entries {
            go_on()?;
            match node {
                Node::Directory(directory) => self.write(opened.as_fd(), name, directory, go_on)?,
                Node::Leaf(leaf) => self.write_leaf(opened.as_fd(), name, leaf).or_else(|error| Err(error).at(&shown(name)))?,
            }
        }
        directory.attributes.apply(&opened).at(&shown(name))
    }

    fn write_leaf(&mut self, parent: BorrowedFd, name: &[u8], leaf: &Rc<Leaf>) -> io::Result<()> {
        match &**leaf {
            Leaf::File(content) => {
                let source = match content.source.get() {
                    Some(source) => source,
                    None => {
                        let source = self.choose_source(content, Rc::strong_count(leaf) as u64)?;
                        content.source.get_or_init(|| source)
                    }
                };
                Ok(fs::linkat(CWD, source, parent, name, AtFlags::empty())?)
            }
            Leaf::Symlink(target, attributes) => {
                fs::symlinkat(target.as_slice(), parent, name)?;
                attributes.apply_at(parent, name)
            }
            Leaf::Fifo(attributes) => {
                fs::mknodat(parent, name, FileType::Fifo, Mode::empty(), 0)?;
                fs::chmodat(parent, name, Mode::from_raw_mode(attributes.mode), AtFlags::empty())?;
                attributes.apply_at(parent, name)
            }
        }
    }

    /// The equal file of another image if it can take `links` more names, or else the staged file.
    fn choose_source(&mut self, content: &Content, links: u64) -> io::Result<PathBuf> {
        self.size += content.size;
        let copies = self.copies.entry(content.digest.clone()).or_default();
        loop {
            *copies += 1;
            let shared = self.shared.join(format!("{}-{copies}", content.digest.hex()));
            match existing(shared.metadata())? {
                Some(metadata) if metadata.nlink() + links <= MAX_HARD_LINKS => return Ok(shared),
                Some(_) => {}
                None => {
                    let staged = self.staged.join(content.number.to_string());
                    self.new_files.push((staged.clone(), shared));
                    return Ok(staged);
                }
            }
        }
    }
}
