//! Access to a tree of files that never follows a symbolic link.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::fs::{self, AtFlags, Dir, FileType, Mode, OFlags, ResolveFlags, Statx, StatxFlags};
use rustix::io::Errno;

use crate::entry::DEPTH_MAX;
use crate::error::{Context, Error, Result, shown};

/// Linux' `PATH_MAX`, without the zero byte.
pub(crate) const PATH_BYTES_MAX: usize = 4095;

/// An entry of a tree.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    /// For a directory, that directory; otherwise its parent.
    pub(crate) directory: BorrowedFd<'a>,
    pub(crate) name: &'a [u8],
    /// Relative to the root, whose path is empty.
    pub(crate) path: &'a [u8],
    pub(crate) status: &'a Statx,
}

/// What [`walk`] reports.
pub(crate) enum Step<'a> {
    Enter(Entry<'a>),
    Leave(Entry<'a>),
    /// Anything but a directory.
    Leaf(Entry<'a>),
}

/// A time from which on a tree must not change.
#[derive(Clone, Copy)]
pub(crate) struct Unchanged(i128);

impl Unchanged {
    pub(crate) fn from_now() -> Self {
        Self(now())
    }

    /// To be called after an entry was read. If no entry fails, all have the state of one moment.
    pub(crate) fn check(self, status: &Statx, path: &[u8]) -> Result<()> {
        // A time in the future is from before the clock was set back.
        let at = changed_at(status);
        if at > self.0 && at <= now() { Err(changed(path)) } else { Ok(()) }
    }
}

pub(crate) fn changed(path: &[u8]) -> Error {
    Error::Interrupted(format!("a process has changed {} while the volume was read", shown(path)))
}

/// Nanoseconds since 1970.
pub(crate) fn now() -> i128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_nanos().cast_signed())
}

/// The time of the last change of content or attributes, which no program can set. In nanoseconds since 1970.
pub(crate) fn changed_at(status: &Statx) -> i128 {
    i128::from(status.stx_ctime.tv_sec) * 1_000_000_000 + i128::from(status.stx_ctime.tv_nsec)
}

pub(crate) fn kind(status: &Statx) -> FileType {
    FileType::from_raw_mode(status.stx_mode.into())
}

/// The status of `name` in `directory`, or of that descriptor itself if the name is empty.
pub(crate) fn status(directory: impl AsFd, name: &[u8]) -> Result<Statx, Errno> {
    fs::statx(directory, name, AtFlags::SYMLINK_NOFOLLOW | AtFlags::EMPTY_PATH, StatxFlags::BASIC_STATS)
}

/// `None` if the entry was removed, or replaced by one of another kind.
pub(crate) fn existing<T>(result: Result<T, Errno>) -> Result<Option<T>, Errno> {
    match result {
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
        result => result.map(Some),
    }
}

/// Opens the directory of a volume.
pub(crate) fn open_root(path: &Path) -> Result<OwnedFd> {
    match fs::open(path, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()) {
        Err(Errno::NOENT) => Err(Error::Failed(format!("the volume's directory {} does not exist", path.display()))),
        result => result.cannot("open", b""),
    }
}

/// Opens a path below `root` that contains no symbolic link. Reading it does not change its time of access.
pub(crate) fn open(root: impl AsFd, path: &[u8], flags: OFlags) -> Result<OwnedFd, Errno> {
    let (path, resolve) = (if path.is_empty() { b"." } else { path }, ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS);
    let mode = if flags.contains(OFlags::CREATE) { Mode::RUSR | Mode::WUSR } else { Mode::empty() };
    let open = |flags| fs::openat2(&root, path, flags | OFlags::CLOEXEC, mode, resolve);
    if flags.contains(OFlags::PATH) { open(flags) } else { without_access_time(flags, open) }
}

/// Opens a regular file with `flags`. `None` if the path is something else, which is not opened: that could block, or affect a
/// device.
pub(crate) fn open_file(root: impl AsFd, path: &[u8], flags: OFlags) -> Result<Option<(File, Statx)>, Errno> {
    let Some(handle) = existing(open(root, path, OFlags::PATH))? else { return Ok(None) };
    let status = status(&handle, b"")?;
    if kind(&status) != FileType::RegularFile {
        return Ok(None);
    }
    let link = path_of(handle.as_fd());
    let file = without_access_time(flags, |flags| fs::open(&link, flags | OFlags::CLOEXEC, Mode::empty()))?;
    Ok(Some((file.into(), status)))
}

fn without_access_time(flags: OFlags, open: impl Fn(OFlags) -> Result<OwnedFd, Errno>) -> Result<OwnedFd, Errno> {
    match open(flags | OFlags::NOATIME) {
        // Only root and the owner may.
        Err(Errno::PERM) => open(flags),
        result => result,
    }
}

/// A path for calls that take no descriptor.
pub(crate) fn path_of(descriptor: BorrowedFd) -> PathBuf {
    format!("/proc/self/fd/{}", descriptor.as_raw_fd()).into()
}

/// The same for a name in a directory.
pub(crate) fn path_in(directory: BorrowedFd, name: &[u8]) -> PathBuf {
    path_of(directory).join(std::ffi::OsStr::from_bytes(name))
}

/// The parent and the name of a path.
pub(crate) fn split(path: &[u8]) -> (&[u8], &[u8]) {
    path.iter().rposition(|byte| *byte == b'/').map_or((b"", path), |at| (&path[..at], &path[at + 1..]))
}

/// Appends a name to a path.
pub(crate) fn join(parent: &[u8], name: &[u8]) -> Result<Vec<u8>> {
    let path = if parent.is_empty() { name.to_vec() } else { [parent, b"/", name].concat() };
    if matches!(name, b"" | b"." | b"..") || name.iter().any(|byte| matches!(byte, b'/' | 0)) {
        return Err(Error::Failed(format!("{} leads out of the volume, or is not a path", shown(&path))));
    }
    if path.len() > PATH_BYTES_MAX || path.iter().filter(|byte| **byte == b'/').count() >= DEPTH_MAX {
        return Err(Error::Failed(format!("{} has more than {PATH_BYTES_MAX} bytes or {DEPTH_MAX} levels", shown(&path))));
    }
    Ok(path)
}

/// Visits a tree depth first, in no order of names. Skips entries that vanish.
pub(crate) fn walk(root: BorrowedFd, visit: &mut dyn FnMut(Step) -> Result<()>) -> Result<()> {
    walk_directory(open(root, b"", OFlags::DIRECTORY).cannot("open", b"")?, b"", visit)
}

fn walk_directory(directory: OwnedFd, path: &[u8], visit: &mut dyn FnMut(Step) -> Result<()>) -> Result<()> {
    let (name, mut entries) = (split(path).1, Dir::new(directory).cannot("list", path)?);
    let directory = entries.fd().cannot("list", path)?;
    visit(Step::Enter(Entry { directory, name, path, status: &status(directory, b"").cannot("read", path)? }))?;
    while let Some(entry) = entries.read() {
        let (entry, directory) = (entry.cannot("list", path)?, entries.fd().cannot("list", path)?);
        let name = entry.file_name().to_bytes();
        if matches!(name, b"." | b"..") {
            continue;
        }
        let path = &join(path, name)?;
        let Some(status) = &existing(status(directory, name)).cannot("read", path)? else { continue };
        if kind(status) != FileType::Directory {
            visit(Step::Leaf(Entry { directory, name, path, status }))?;
        } else if let Some(child) = existing(open(directory, name, OFlags::DIRECTORY)).cannot("open", path)? {
            walk_directory(child, path, visit)?;
        }
    }
    let directory = entries.fd().cannot("list", path)?;
    visit(Step::Leave(Entry { directory, name, path, status: &status(directory, b"").cannot("read", path)? }))
}

/// Removes a file or a tree, without following symbolic links. A missing one is no error.
pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == ErrorKind::IsADirectory => match std::fs::remove_dir_all(path) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied && !is_root() => {
                open_to_owner(path)?;
                std::fs::remove_dir_all(path)
            }
            result => result,
        },
        result => result,
    }
}

/// Only root can empty a directory that is closed to its owner.
fn open_to_owner(directory: &Path) -> io::Result<()> {
    std::fs::set_permissions(directory, PermissionsExt::from_mode(0o700))?;
    for entry in directory.read_dir()? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            open_to_owner(&entry.path())?;
        }
    }
    Ok(())
}

/// False for the agent of a user's systemd.
pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
