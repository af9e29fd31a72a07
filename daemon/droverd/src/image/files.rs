//! Files that one program of `droverd image` or the agent writes, and another reads.

use anyhow::Context;
use std::path::Path;

pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    // Without serde's message, which may quote the environment of a task.
    serde_json::from_slice(&bytes).ok().with_context(|| format!("{} is of another release of drover", path.display()))
}
