//! The directory in which a copy or an import grows. Only root can enter it, and only one process writes it.
//!
//! A volume gets its name by a rename of the complete tree. Nothing here opens a tree by that name, so a transfer that comes too
//! late cannot change a volume.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::ErrorKind;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self, CWD};

use crate::error::{Context, Error, Result};
use crate::progress::Progress;
use crate::tree::{self, remove_tree};

/// A transfer leaves this much of the disk to the tasks of the node, in bytes.
const RESERVE_BYTES: u64 = 32 << 20;

/// A snapshot leaves this percentage, because it lies beside a volume in use.
const SNAPSHOT_RESERVE_PERCENT: u64 = 5;

/// The name of the tree in the directory.
pub(crate) const DATA: &str = "data";

pub(crate) struct Partial {
    pub(crate) path: PathBuf,
    /// The directory itself.
    pub(crate) directory: Locked,
    /// The tree.
    pub(crate) data: OwnedFd,
    /// Whether it leaves as much of the disk as a snapshot.
    has_reserve: bool,
}

/// A locked directory. Closing it would not be enough: a child that any thread has just forked shares the lock until it executes its program.
pub(crate) struct Locked(File);

impl AsFd for Locked {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        self.0.unlock().ok();
    }
}

impl Partial {
    /// Opens or creates the directory from which `volume` is made. `None` if the volume exists.
    pub(crate) fn of(volume: &Path) -> Result<Option<Self>> {
        let path = volume.with_added_extension("partial");
        let directory = lock(&path)?;
        if volume.try_exists().cannot("read", b"")? {
            // The process that has renamed it may have been killed right afterwards.
            finish(&path)?;
            return Ok(None);
        }
        Self::with_lock(path, directory).map(Some)
    }

    /// Creates the directory of a snapshot, or empties it.
    pub(crate) fn for_snapshot(path: PathBuf) -> Result<Self> {
        let directory = lock(&path)?;
        Self::cleared(path, directory).map(Self::with_reserve)
    }

    /// The same as [`Partial::of`] for volumes that must have the state of one moment. `None` if all exist.
    pub(crate) fn of_one_moment(volumes: &[PathBuf]) -> Result<Option<Vec<Self>>> {
        Self::publish_remaining(volumes)?;
        let all = volumes.iter().filter_map(|volume| Self::of(volume).transpose());
        let all = all.map(|partial| partial.map(Self::with_reserve)).collect::<Result<Vec<_>>>()?;
        match all.len() {
            0 => Ok(None),
            missing if missing == volumes.len() => Ok(Some(all)),
            _ => Err(only_some()),
        }
    }

    /// Gives the remaining volumes of one moment their names, if an earlier attempt was interrupted between its renames. It has synced all
    /// trees before the first. Must precede [`Partial::of`], which creates an empty tree where there is none.
    fn publish_remaining(volumes: &[PathBuf]) -> Result<()> {
        let (named, remaining): (Vec<&PathBuf>, Vec<&PathBuf>) = volumes.iter().partition(|volume| volume.exists());
        if named.is_empty() {
            return Ok(());
        }
        if !remaining.iter().all(|volume| volume.with_added_extension("partial").join(DATA).exists()) {
            return Err(only_some());
        }
        remaining.into_iter().try_for_each(|volume| Self::of(volume)?.map_or(Ok(()), |partial| partial.publish(volume)))
    }

    pub(crate) fn with_reserve(self) -> Self {
        Self { has_reserve: true, ..self }
    }

    /// Removes what earlier attempts have left.
    pub(crate) fn clear(self) -> Result<Self> {
        Self::cleared(self.path, self.directory)
    }

    fn cleared(path: PathBuf, directory: Locked) -> Result<Self> {
        path.read_dir().and_then(|mut entries| entries.try_for_each(|entry| remove_tree(&entry?.path()))).of_state()?;
        Self::with_lock(path, directory)
    }

    fn with_lock(path: PathBuf, directory: Locked) -> Result<Self> {
        create(&path.join(DATA))?;
        Ok(Self { data: tree::open_root(&path.join(DATA))?, path, directory, has_reserve: false })
    }

    pub(crate) fn data(&self) -> BorrowedFd<'_> {
        self.data.as_fd()
    }

    /// Fails unless the disk has room for this many more bytes.
    pub(crate) fn check_room(&self, bytes: u64) -> Result<()> {
        if self.has_reserve {
            return check_snapshot_room(&self.path, bytes);
        }
        let disk = fs::fstatvfs(&self.directory).of_state()?;
        let (free, needed) = (disk.f_bavail.saturating_mul(disk.f_frsize), bytes.saturating_add(RESERVE_BYTES));
        if bytes == 0 || needed <= free {
            return Ok(());
        }
        let (free, needed) = (free >> 20, needed.div_ceil(1 << 20));
        Err(Error::FullDisk(format!("the disk is full: the copy needs {needed} MiB, and {free} MiB are free")))
    }

    pub(crate) fn sync(&self, progress: &Progress) -> Result<()> {
        progress.wait_for_disk(|| fs::syncfs(&self.directory)).cannot("sync", b"")
    }

    /// Makes the tree, which was synced, the volume.
    pub(crate) fn publish(self, volume: &Path) -> Result<()> {
        // CephFS and ZFS before 2.2 reject `RENAME_NOREPLACE`. The lock keeps other transfers out, and no rename replaces a directory
        // that has content.
        if volume.try_exists().cannot("read", b"")? {
            return Err(ErrorKind::AlreadyExists).cannot("create", b"");
        }
        fs::renameat(&self.directory, DATA, CWD, volume).cannot("create", b"")?;
        finish(&self.path)
    }
}

/// Fails if this many more bytes would take the part of the disk of `directory` that snapshots and checks leave free.
///
/// # Errors
/// They would.
pub fn check_snapshot_room(directory: &Path, bytes: u64) -> Result<()> {
    let disk = fs::statvfs(directory).of_state()?;
    check_reserve(bytes, disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize))
}

/// How many more bytes [`check_snapshot_room`] allows.
pub(crate) fn snapshot_room(directory: &Path) -> Result<u64> {
    let disk = fs::statvfs(directory).of_state()?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(reserve_of(disk.f_blocks.saturating_mul(disk.f_frsize))))
}

fn reserve_of(size: u64) -> u64 {
    (size / 100 * SNAPSHOT_RESERVE_PERCENT).max(RESERVE_BYTES)
}

fn check_reserve(bytes: u64, free: u64, size: u64) -> Result<()> {
    let reserve = reserve_of(size);
    if bytes.saturating_add(reserve) <= free {
        return Ok(());
    }
    let needs = if bytes > 0 { format!("needs {} MiB and ", bytes.div_ceil(1 << 20)) } else { String::new() };
    Err(Error::Failed(format!(
        "the disk is full: the copy {needs}must leave {} MiB to the tasks, and {} MiB are free",
        reserve.div_ceil(1 << 20),
        free >> 20
    )))
}

fn only_some() -> Error {
    Error::Failed("an earlier attempt has made only some directories of the copy".to_owned())
}

/// Persists the name of the volume, and removes the directory in which it was made.
fn finish(path: &Path) -> Result<()> {
    File::open(path.join("..")).and_then(|parent| parent.sync_all()).cannot("sync", b"")?;
    remove_tree(path).of_state()
}

fn create(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).of_state()
}

fn lock(path: &Path) -> Result<Locked> {
    let busy = || Error::Interrupted("another transfer of the volume is in progress".to_owned());
    create(path)?;
    let directory = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Err(busy()),
        directory => directory.of_state()?,
    };
    match directory.try_lock() {
        // Its last owner may have removed it since it was opened.
        Ok(()) if tree::status(&directory, b"").of_state()?.stx_nlink > 0 => Ok(Locked(directory)),
        Ok(()) | Err(TryLockError::WouldBlock) => Err(busy()),
        Err(TryLockError::Error(error)) => Err(error).of_state(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_snapshot_leaves_a_twentieth_of_the_disk() {
        for (needed, free, fits) in [(0, 501, true), (0, 499, false), (1000, 1501, true), (1000, 1499, false)] {
            assert_eq!(super::check_reserve(needed << 20, free << 20, 10_000 << 20).is_ok(), fits, "{needed} of {free}");
        }
    }

    #[test]
    fn an_inherited_descriptor_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let locked = super::lock(directory.path()).unwrap();
        let _inherited = locked.0.try_clone().unwrap();
        assert!(super::lock(directory.path()).is_err());
        drop(locked);
        assert!(super::lock(directory.path()).is_ok());
    }

    #[test]
    fn a_volume_that_has_appeared_meanwhile_is_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let volume = directory.path().join("volume");
        let partial = super::Partial::of(&volume).unwrap().unwrap();
        std::fs::create_dir(&volume).unwrap();
        assert!(partial.publish(&volume).unwrap_err().to_string().contains("exists"));
    }
}
