//! Visits the files of a volume. A task has chosen them and may be changing them, so no link is followed.

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use std::ffi::CStr;
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;

/// Each level needs a descriptor.
const DEPTH_MAX: usize = 512;

/// A file or directory in a tree.
#[derive(Debug)]
pub struct TreeEntry<'a> {
    /// The directory that contains it.
    pub parent: BorrowedFd<'a>,
    /// Its name there.
    pub name: &'a CStr,
    /// Its own attributes, also if it is a link.
    pub stat: Stat,
    /// Its type.
    pub kind: FileType,
}

/// Visits everything below `root`, each directory before its content. What disappears meanwhile is skipped.
///
/// # Errors
/// The first of `visit`, or a directory cannot be read or is too deep.
pub fn walk_tree(root: &Path, visit: &mut dyn FnMut(&TreeEntry<'_>) -> io::Result<()>) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut open = vec![Dir::new(rustix::fs::open(root, flags, Mode::empty())?)?];
    while let Some(directory) = open.last_mut() {
        let Some(entry) = directory.read().transpose()? else {
            open.pop();
            continue;
        };
        let (parent, name) = (directory.fd()?, entry.file_name());
        if name == c"." || name == c".." {
            continue;
        }
        let stat = match rustix::fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => continue,
            stat => stat?,
        };
        let kind = FileType::from_raw_mode(stat.st_mode);
        visit(&TreeEntry { parent, name, stat, kind })?;
        if kind == FileType::Directory {
            match rustix::fs::openat(parent, name, flags, Mode::empty()) {
                Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => {}
                inner => open.push(Dir::new(inner?)?),
            }
            if open.len() > DEPTH_MAX {
                return Err(io::Error::other(format!("it has more than {DEPTH_MAX} levels of directories")));
            }
        }
    }
    Ok(())
}
