//! Gives a volume to the user of its next task. The owner of its top directory decides whether anything changes, so a usual start
//! reads one inode.
//!
//! | The top directory belongs to | Change |
//! |---|---|
//! | the task's user, or any user of the container whose root the task is | none: many images give their data to another user |
//! | the same, in another range of ids | all owners are shifted into this range |
//! | another user | all files go to the task's user |

use anyhow::Context;
use drover_agent::walk_tree;
use nix::unistd::{Uid as AccountId, User};
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Uid, XattrFlags, chmod, chownat, fstat, openat};
use std::fs::File;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

/// The attribute of the top directory with the id of root among its files, so that it moves with them. A task can change it, and
/// then gets other owners within its own range.
const MARK: &str = "user.drover.ids";

/// Ends the mark while owners change, so that the next start repeats a change that was interrupted.
const CHANGING: &str = " changing";

/// The ids of systemd's dynamic users. They mean nothing in an image.
const DYNAMIC: RangeInclusive<u32> = 61_184..=65_519;

/// The usual number of ids of a container, and the usual alignment of the first.
const ID_COUNT: u32 = 1 << 16;

/// The user of a task, with the ids that it has on the node.
#[derive(Debug, Clone)]
pub(crate) struct Owner {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    /// The ids of its container, from that of root.
    pub(crate) ids: Option<Range<u32>>,
}

impl Owner {
    /// An account of the node, by its name or number.
    pub(crate) fn of_account(name: &str) -> anyhow::Result<Self> {
        let found = name.parse().map_or_else(|_| User::from_name(name), |id| User::from_uid(AccountId::from_raw(id)))?;
        let found = found.with_context(|| format!("the node has no user {name}"))?;
        Ok(Self { uid: found.uid.as_raw(), gid: found.gid.as_raw(), ids: None })
    }

    /// Whether it can use the files of this user as they are.
    pub(crate) fn can_use(&self, uid: u32) -> bool {
        uid == self.uid || self.ids.as_ref().is_some_and(|ids| ids.start == self.uid && ids.contains(&uid))
    }

    /// The id in its container's range for one of files whose root is `base`, or which come from an archive and are not shifted.
    fn shift(&self, id: u32, base: u32) -> Option<u32> {
        let ids = self.ids.as_ref().filter(|_| !DYNAMIC.contains(&id))?;
        let is_inner = |inner: &u32| *inner < ids.end - ids.start;
        let inner = [ids.start, base, 0].into_iter().find_map(|base| id.checked_sub(base).filter(is_inner))?;
        Some(ids.start + inner)
    }
}

/// Gives the volume in `directory` to `owner`. No task may be writing it.
pub(crate) fn give(directory: &Path, owner: &Owner) -> io::Result<()> {
    let top = directory.symlink_metadata()?;
    let (mark, base) = (mark_of(directory), base_of(directory, top.uid()));
    let shifted = owner.shift(top.uid(), base).filter(|uid| owner.can_use(*uid));
    let change = |uid: u32, gid: u32| match shifted {
        Some(_) => (owner.shift(uid, base).unwrap_or(owner.uid), owner.shift(gid, base).unwrap_or(owner.gid)),
        None => (owner.uid, owner.gid),
    };
    let (uid, gid) = change(top.uid(), top.gid());
    if uid != top.uid() || mark.as_ref().is_some_and(|mark| mark.ends_with(CHANGING)) {
        // An empty volume changes in one step.
        if directory.read_dir()?.next().is_some() {
            set_mark(directory, &format!("{base}{CHANGING}"));
        }
        walk_tree(directory, &mut |entry| {
            let (old, mode) = ((entry.stat.st_uid, entry.stat.st_gid), Mode::from_raw_mode(entry.stat.st_mode));
            let (uid, gid) = change(old.0, old.1);
            if (uid, gid) != old {
                chownat(
                    entry.parent,
                    entry.name,
                    Some(Uid::from_raw(uid)),
                    Some(Gid::from_raw(gid)),
                    AtFlags::SYMLINK_NOFOLLOW,
                )?;
                // The kernel has cleared these bits. For another user they stay cleared, and so they do for root of the node.
                let has_bits = entry.kind == FileType::RegularFile && mode.intersects(Mode::SUID | Mode::SGID);
                if has_bits && shifted.is_some() && owner.ids.as_ref().is_some_and(|ids| ids.start > 0) {
                    // chmod(2) follows links, and a task may have put one in place of the file.
                    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                    let file = openat(entry.parent, entry.name, flags, Mode::empty())?;
                    let found = fstat(&file)?;
                    if found.st_ino == entry.stat.st_ino && FileType::from_raw_mode(found.st_mode) == FileType::RegularFile {
                        chmod(format!("/proc/self/fd/{}", file.as_raw_fd()), mode)?;
                    }
                }
            }
            Ok(())
        })?;
        lchown(directory, Some(uid), Some(gid))?;
    }
    let new = owner.ids.as_ref().map_or(0, |ids| ids.start).to_string();
    if mark_of(directory).as_ref() != Some(&new) {
        set_mark(directory, &new);
    }
    Ok(())
}

/// Whether a task of its owner has had the volume. False where the file system has no attributes.
pub(crate) fn was_given(directory: &Path) -> bool {
    mark_of(directory).is_some()
}

/// Whether no task can be using a shared volume yet, so that its owners may change.
pub(crate) fn is_unclaimed(directory: &Path) -> io::Result<bool> {
    match rustix::fs::lgetxattr(directory, MARK, &mut [0_u8; 0][..]) {
        Err(rustix::io::Errno::NOTSUP) => Ok(directory.symlink_metadata()?.uid() == 0),
        _ => Ok(mark_of(directory).is_none_or(|mark| mark.ends_with(CHANGING))),
    }
}

/// Whether containers have used a volume on a node with another range of ids than the one from `base`.
pub(crate) fn has_other_range(directory: &Path, base: u32) -> io::Result<bool> {
    Ok(base != 0 && ![0, base].contains(&base_of(directory, directory.symlink_metadata()?.uid())))
}

/// Whether containers have arranged the owners and modes of a volume for this one, as they would under Docker.
pub(crate) fn is_arranged_for(directory: &Path, guest: &Owner) -> io::Result<bool> {
    const ENTRIES_MAX: usize = 256;
    let top = directory.symlink_metadata()?;
    let is_open = top.mode() & 0o002 != 0 || (top.gid() == guest.gid && top.mode() & 0o020 != 0);
    let mut entries = directory.read_dir()?.take(ENTRIES_MAX).flat_map(|entry| entry?.metadata());
    let is_in_range = guest.ids.as_ref().is_some_and(|ids| ids.contains(&top.uid()));
    Ok(is_in_range && (is_open || entries.any(|entry| entry.uid() == guest.uid)))
}

/// Notes that `base` is the id of root among the files of a volume.
pub(crate) fn set_base(directory: &Path, base: u32) {
    set_mark(directory, &base.to_string());
}

/// The user and the group whose data a volume has. Below a top directory of root, that is the first other owner of a directory: the
/// root of an image often makes one for the user to which it then changes.
pub(crate) fn main_owner(directory: &Path) -> io::Result<(u32, u32)> {
    const LEVELS: usize = 2;
    const ENTRIES_MAX: usize = 32;
    let top = directory.symlink_metadata()?;
    let mut level = if top.uid() == base_of(directory, top.uid()) { vec![directory.to_owned()] } else { Vec::new() };
    for _ in 0..LEVELS {
        let entries = level.iter().filter_map(|path| path.read_dir().ok()).flat_map(|entries| entries.take(ENTRIES_MAX));
        let inner = entries.flatten().filter_map(|entry| Some((entry.path(), entry.metadata().ok().filter(|of| of.is_dir())?)));
        let inner: Vec<_> = inner.collect();
        if let Some((_, other)) = inner.iter().find(|(_, found)| found.uid() != top.uid()) {
            return Ok((other.uid(), other.gid()));
        }
        level = inner.into_iter().map(|(path, _)| path).collect();
    }
    Ok((top.uid(), top.gid()))
}

fn base_of(directory: &Path, top_uid: u32) -> u32 {
    let marked = mark_of(directory).and_then(|mark| mark.trim_end_matches(CHANGING).parse().ok());
    marked.unwrap_or(top_uid - top_uid % ID_COUNT)
}

fn mark_of(directory: &Path) -> Option<String> {
    let mut value = [0_u8; 32];
    let length = rustix::fs::lgetxattr(directory, MARK, &mut value[..]).ok()?;
    String::from_utf8(value[..length].to_vec()).ok()
}

/// Without attributes, or without room for one, the owner of the top directory still decides: it changes last.
fn set_mark(directory: &Path, value: &str) {
    if rustix::fs::lsetxattr(directory, MARK, value.as_bytes(), XattrFlags::empty()).is_ok() {
        File::open(directory).and_then(|directory| directory.sync_all()).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const A: u32 = 0x7000_0000;
    const B: u32 = 100_000;

    fn plain(uid: u32) -> Owner {
        Owner { uid, gid: uid, ids: None }
    }

    fn of_image(base: u32, uid: u32) -> Owner {
        Owner { ids: Some(base..base + ID_COUNT), ..plain(base + uid) }
    }

    /// `before` and `after` are the owners of the top directory and of a file.
    fn check(mark: &str, before: [u32; 2], owner: &Owner, after: [u32; 2]) {
        let node = tempfile::tempdir().unwrap();
        let (top, outside) = (node.path().join("volume"), node.path().join("outside"));
        let file = top.join("inner/file");
        [&top.join("inner"), &outside].into_iter().try_for_each(fs::create_dir_all).unwrap();
        fs::write(&file, "").unwrap();
        std::os::unix::fs::symlink(&outside, top.join("link")).unwrap();
        [&top, &file].into_iter().zip(before).try_for_each(|(path, id)| lchown(path, Some(id), Some(id))).unwrap();
        set_mark(&top, mark);
        give(&top, owner).unwrap();
        let ids = [&top, &file, &outside].map(|path| path.metadata().map(|of| (of.uid(), of.gid())).unwrap());
        assert_eq!(ids, [after[0], after[1], 0].map(|id| (id, id)), "{mark} {before:?} {owner:?}");
        assert!(mark_of(&top).is_none_or(|mark| !mark.ends_with(CHANGING)));
    }

    #[test]
    #[ignore = "needs root"]
    fn a_volume_is_usable_for_its_next_task() {
        check("0", [62_000, 7], &plain(62_000), [62_000, 7]);
        check("0", [62_000, 7], &plain(63_000), [63_000; 2]);
        check("0 changing", [62_000, 63_000], &plain(62_000), [62_000; 2]);
        check("0", [62_000; 2], &of_image(A, 0), [A; 2]);
        check("0", [62_000; 2], &of_image(0, 0), [0; 2]);
        check("0", [999, 0], &of_image(A, 0), [A + 999, A]);
        check("1879048192", [A + 999, A], &of_image(A, 0), [A + 999, A]);
        check("1879048192", [A + 999, A], &of_image(A, 33), [A + 33; 2]);
        check("1879048192", [A + 999, A], &plain(33), [33; 2]);
        check("", [A + 999, A + 1], &of_image(B, 999), [B + 999, B + 1]);
        check("100000", [B + 999, B + 1], &of_image(A, 0), [A + 999, A + 1]);
    }
}
