//! Files that one program of `droverd image` or the agent writes, and another program reads.

use anyhow::Context;
use std::io;
use std::os::unix::fs::lchown;
use std::path::Path;

pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    // Without serde's message, which may quote the environment of a task.
    serde_json::from_slice(&bytes).ok().with_context(|| format!("{} is of another release of drover", path.display()))
}

/// Gives a tree to a user of a container. Nothing may be writing it, and its depth must be limited.
pub(super) fn give(path: &Path, (uid, gid): (u32, u32)) -> io::Result<()> {
    lchown(path, Some(uid), Some(gid))?;
    if path.symlink_metadata()?.is_dir() {
        path.read_dir()?.try_for_each(|entry| give(&entry?.path(), (uid, gid)))?;
    }
    Ok(())
}
