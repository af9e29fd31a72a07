//! One walk through a volume, which brings the [plan](super::plan) up to date. It reads the groups whose keys have changed.
//!
//! A large file is a group of its own. Other entries share one, which ends after an entry by the checksum of its path. So a change moves
//! no other boundary, and restic gets few files. Keys are as reliable as the stamps of [`crate::send`], and by the same rules.

use std::fs::File;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, OFlags, Statx};

use super::cutter::{Cutter, Pace};
use super::outbox::Outbox;
use super::parts::{PIECE_BYTES, Section};
use super::plan::{Cloned, Group, Plan};
use crate::attributes::Holder;
use crate::blocks::{checksum, stamp};
use crate::entry::Attributes;
use crate::error::{Context, Result};
use crate::extents::share;
use crate::heads::{self, Links};
use crate::progress::Progress;
use crate::tree::{self, Entry, Step, Unchanged, existing};
use crate::wire::NONE;

/// The size from which a file is large, and the mean size of the groups of other entries.
const GROUP_BYTES: u64 = 1 << 20;

/// The usual size of the head of a member.
const HEAD_BYTES: u64 = 1536;

pub(super) struct Pass<'a, 'b> {
    pub(super) plan: &'a mut Plan,
    pub(super) outbox: &'a mut Outbox<'b>,
    pub(super) progress: &'a Progress,
    pub(super) pace: Pace<'a>,
    /// Greater than that of each earlier pass.
    pub(super) number: u32,
    pub(super) volume: usize,
    pub(super) root: BorrowedFd<'a>,
    /// A part of each key: no key holds with another.
    pub(super) epoch: u128,
    /// The stamps of entries that were last changed before this time are reliable.
    pub(super) quiet_before: i128,
    /// Set in the last pass.
    pub(super) unchanged: Option<Unchanged>,
    /// The directory for clones of large files, if the file system has reflinks.
    pub(super) clones: Option<&'a Path>,
}

/// An entry as the walk has found it.
struct Member {
    path: Vec<u8>,
    status: Statx,
    /// The name under which the archive has its inode already.
    first: Option<Vec<u8>>,
}

/// The members of a group that has not ended.
#[derive(Default)]
struct Pending {
    members: Vec<Member>,
    bytes: u64,
}

/// The clone of a group's only file.
pub(super) fn path_of_clone(clones: &Path, group: u128) -> PathBuf {
    clones.join(format!("{group:x}"))
}

impl Pass<'_, '_> {
    pub(super) fn run(mut self) -> Result<()> {
        let (mut links, mut contents, mut names) = (Links::default(), Pending::default(), Pending::default());
        tree::walk(self.root, &mut |step| {
            let (Step::Enter(entry) | Step::Leave(entry) | Step::Leaf(entry)) = &step;
            self.progress.step(|_| {});
            self.pace.check()?;
            self.unchanged.map_or(Ok(()), |unchanged| unchanged.check(entry.status, entry.path))?;
            // With the real time of access, a file that was only read would make a new part whenever its group is read again.
            let mut status = *entry.status;
            status.stx_atime = status.stx_mtime;
            let member = |first| Member { path: entry.path.to_vec(), status, first };
            match (&step, tree::kind(entry.status)) {
                // tar has no sockets, and the program that listens on one creates it.
                (Step::Leave(_), _) | (_, FileType::Socket) => Ok(()),
                (Step::Enter(_), _) => self.collect(Section::Names, &mut names, member(None)),
                (Step::Leaf(_), _) => match member(links.first_name(*entry)?) {
                    link if link.first.is_some() => self.collect(Section::Names, &mut names, link),
                    large if large.is_large() => self.update(Section::Contents, &[large]),
                    other => self.collect(Section::Contents, &mut contents, other),
                },
            }
        })?;
        self.update(Section::Contents, &contents.members)?;
        self.update(Section::Names, &names.members)
    }

    fn collect(&mut self, section: Section, pending: &mut Pending, member: Member) -> Result<()> {
        let bytes = HEAD_BYTES + if member.is_file() { member.status.stx_size } else { 0 };
        // Without the seed, so that restic also finds the same parts after the plan was lost.
        let is_last = checksum(0, &member.path) as u64 % GROUP_BYTES < bytes;
        pending.members.push(member);
        pending.bytes += bytes;
        if is_last || pending.bytes >= PIECE_BYTES { self.update(section, &std::mem::take(pending).members) } else { Ok(()) }
    }

    /// Reads a group, unless the plan has it.
    fn update(&mut self, section: Section, members: &[Member]) -> Result<()> {
        let Some(first) = members.first() else { return Ok(()) };
        let number = section.group(checksum(self.plan.seed, &[&self.volume.to_le_bytes()[..], &first.path].concat()));
        let key = members.iter().fold(self.epoch, |key, member| member.key(self.plan.seed, key));
        if let Some(group) = self.plan.groups.get_mut(&number).filter(|group| group.key == key && key != NONE) {
            group.pass = self.number;
            return Ok(());
        }
        // Its parts are about to be replaced.
        self.plan.groups.remove(&number);
        let clone = self.clones.filter(|_| first.is_large()).map(|clones| path_of_clone(clones, number));
        let mut group = Group { key, pass: self.number, parts: Vec::new(), clone: None };
        let mut cutter = Cutter::new(self.outbox, self.pace, self.progress, self.volume, number);
        for member in members {
            self.pace.check()?;
            let after = match &clone {
                Some(clone) if let Some((cloned, after)) = member.clone_to(self.root, self.volume, clone, self.progress)? => {
                    group.clone = Some(Box::new(cloned));
                    Some(after)
                }
                _ => member.read(self.root, &mut cutter)?,
            };
            // The path may also lead to another file by now.
            let is_same = after.is_some_and(|after| stamp(&after, NONE) == stamp(&member.status, NONE));
            if !is_same && self.unchanged.is_some() {
                return Err(tree::changed(&member.path));
            }
            if !is_same || tree::changed_at(&member.status) >= self.quiet_before {
                group.key = NONE;
            }
        }
        group.parts = cutter.finish()?;
        self.plan.groups.insert(number, group);
        Ok(())
    }
}

impl Member {
    /// Whether the archive has its content.
    fn is_file(&self) -> bool {
        tree::kind(&self.status) == FileType::RegularFile && self.first.is_none()
    }

    fn is_large(&self) -> bool {
        self.is_file() && self.status.stx_size >= GROUP_BYTES
    }

    /// The key of a group up to this member.
    fn key(&self, seed: u64, before: u128) -> u128 {
        let (numbers, first) = ([before, stamp(&self.status, NONE)].map(u128::to_le_bytes), self.first.as_deref());
        checksum(seed, &[numbers.as_flattened(), &self.path, &[0], first.unwrap_or_default()].concat())
    }

    /// Adds it to its group. Returns the status of what it has read, from afterwards; `None` if it has vanished or shrunk.
    fn read(&self, root: BorrowedFd, cutter: &mut Cutter) -> Result<Option<Statx>> {
        let (path, status) = (&self.path[..], &self.status);
        if self.is_file() {
            let Some((file, _)) = tree::open_file(root, path, OFlags::RDONLY).cannot("open", path)? else { return Ok(None) };
            let attributes = Attributes::read(Holder::Open(file.as_fd()), status, path)?;
            let is_whole = cutter.add_file(&file, path, &attributes, status.stx_size)?;
            return Ok(Some(tree::status(&file, b"").cannot("read", path)?).filter(|_| is_whole));
        }
        let is_directory = tree::kind(status) == FileType::Directory;
        let (directory, name) = if is_directory { (path, &b""[..]) } else { tree::split(path) };
        let Some(directory) = existing(tree::open(root, directory, OFlags::DIRECTORY)).cannot("open", path)? else {
            return Ok(None);
        };
        let entry = Entry { directory: directory.as_fd(), name, path, status };
        let head =
            if is_directory { Some(heads::of_directory(entry)?) } else { heads::of_other(entry, self.first.as_deref())? };
        let Some(head) = head else { return Ok(None) };
        cutter.add(&head)?;
        existing(tree::status(&directory, name)).cannot("read", path)
    }

    /// Lets `clone` share its blocks, and returns its status from afterwards too. `None` if it must be read: Btrfs does not share the blocks
    /// of all files.
    fn clone_to(&self, root: BorrowedFd, volume: usize, clone: &Path, progress: &Progress) -> Result<Option<(Cloned, Statx)>> {
        let path = &self.path[..];
        let Some((file, _)) = tree::open_file(root, path, OFlags::RDONLY).cannot("open", path)? else { return Ok(None) };
        // What an earlier pass has cloned stays, so that the freeze only lasts for the extents that differ.
        let copy = File::options().write(true).create(true).truncate(false).open(clone).of_state()?;
        if !share(&file, &copy, progress).of_state()? {
            return Ok(None);
        }
        let attributes = Attributes::read(Holder::Open(file.as_fd()), &self.status, path)?;
        let cloned = Cloned { volume, path: path.to_vec(), attributes, size: self.status.stx_size };
        Ok(Some((cloned, tree::status(&file, b"").cannot("read", path)?)))
    }
}
