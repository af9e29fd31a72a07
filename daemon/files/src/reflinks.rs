//! Finds out whether a file system has reflinks. It writes nothing, because the agent's sandbox only lets it read the volumes.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Whether the file system of a directory is Btrfs, or XFS with reflinks. A missing directory would be made in its parent.
///
/// # Errors
/// The directory cannot be opened, or its file system has failed.
pub fn has_reflinks(directory: &Path) -> io::Result<bool> {
    match (File::open(directory), directory.parent()) {
        (Err(error), Some(parent)) if error.kind() == ErrorKind::NotFound => has_reflinks(parent),
        (opened, _) => of_file_system(&opened?),
    }
}

#[cfg(target_os = "linux")]
fn of_file_system(directory: &File) -> io::Result<bool> {
    // linux/magic.h
    const BTRFS: u32 = 0x9123_683e;
    const XFS: u32 = 0x5846_5342;
    match rustix::fs::fstatfs(directory)?.f_type as u32 {
        XFS => drover_syscalls::xfs_has_reflinks(directory),
        other => Ok(other == BTRFS),
    }
}

/// Only Linux has nodes.
#[cfg(not(target_os = "linux"))]
fn of_file_system(_: &File) -> io::Result<bool> {
    Err(ErrorKind::Unsupported.into())
}
