//! Removes what an entry of `files` has left in a volume, before the first task without that entry starts.

use drover_core::node::unit::{CONTENTS_VIEW, FILES_VIEW};
use rustix::fs::{AtFlags, FileType, Mode, OFlags, ResolveFlags, open, openat2, readlinkat, renameat, statat, unlinkat};
use rustix::io::{Errno, Result};
use std::path::Path;

/// Removes the link or the mount point at `path` in `volume`, and gives the file that the link has replaced its name back. Anything else
/// is data. Tasks have written the volume, so no link in it is followed.
pub(super) fn remove(volume: &Path, path: &Path) -> Result<()> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };
    let (flags, how) = (OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS);
    let parent = openat2(open(volume, flags, Mode::empty())?, Path::new(".").join(parent), flags, Mode::empty(), how);
    let (found, parent) = match parent.and_then(|parent| Ok((statat(&parent, name, AtFlags::SYMLINK_NOFOLLOW)?, parent))) {
        Err(Errno::NOENT) => return Ok(()),
        result => result?,
    };
    match FileType::from_raw_mode(found.st_mode) {
        FileType::Symlink if is_of_files(&readlinkat(&parent, name, Vec::new())?.to_string_lossy()) => {
            let mut replaced = name.to_owned();
            replaced.push(".replaced");
            // The link goes first, because a directory cannot be renamed over it.
            unlinkat(&parent, name, AtFlags::empty())?;
            renameat(&parent, &replaced, &parent, name).or_else(|error| if error == Errno::NOENT { Ok(()) } else { Err(error) })
        }
        // crun makes a mount point executable, which an empty marker of a program is not.
        FileType::RegularFile if found.st_size == 0 && found.st_mode & 0o100 != 0 => unlinkat(&parent, name, AtFlags::empty()),
        _ => Ok(()),
    }
}

/// Whether a link leads to the files of a task. Under a user's own systemd, the task sees them where the agent has written them.
fn is_of_files(target: &str) -> bool {
    Path::new(target).starts_with(FILES_VIEW)
        || (target.contains(&format!("/{CONTENTS_VIEW}/task/")) && target.contains("/contents"))
}
