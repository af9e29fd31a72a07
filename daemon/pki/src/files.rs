//! Writes files atomically, so that they are also complete after a power failure, and with access only for their owner.

use drover_files::{Durability, parent_of};
use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::Path;

/// Creates a directory that only its owner can enter. Missing parents can be entered by all users, because they contain the
/// directories of roles that run as different users. Existing directories keep their modes.
pub(crate) fn create_dir(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o755).create(parent)?;
    }
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        made => made,
    }
}

/// Replaces a file (mode 0600) atomically, also in case of a power failure. The file gets the owner of the directory, because
/// root may write files that a daemon reads.
pub(crate) fn write_atomically(path: &Path, content: &[u8]) -> io::Result<()> {
    let parent = std::fs::metadata(parent_of(path))?;
    replace(path, content, |file| match file.metadata()?.uid() == parent.uid() {
        true => Ok(()),
        false => fchown(file, Some(parent.uid()), Some(parent.gid())),
    })
}

/// As [`write_atomically`], but the file always belongs to this user, whoever owns the directory.
pub(crate) fn write_own(path: &Path, content: &[u8]) -> io::Result<()> {
    replace(path, content, |_| Ok(()))
}

fn replace(path: &Path, content: &[u8], set_owner: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    let write = |file: &mut File| set_owner(file).and_then(|()| file.write_all(content));
    drover_files::replace_with(path, &path.with_added_extension("new"), 0o600, Durability::ContentAndName, write).map(drop)
}
