//! How crun is called.

use anyhow::Context;
use drover_agent::NodeImages;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::path::Path;
use std::process::Command;

/// crun's name of the container. Each has a directory of its own for crun's state.
pub(super) const ID: &str = "task";

/// The pipe through which a system sends its journal, in the container's directory.
pub(super) const JOURNAL: &str = "journal";

/// An argument of mount(2) that is not used.
pub(super) const NONE: Option<&str> = None;

/// crun without control groups of its own: the container stays in that of the unit. It does not get `NOTIFY_SOCKET`, which it
/// would pass to the container.
pub(super) fn crun(node: &NodeImages, directory: &Path) -> Command {
    crun_with_state(node, directory, &directory.join("state"))
}

/// crun for a container that may stop at any time. crun makes the directory of its state with all parents. If it made that of a stopped
/// container again, the container would count as running for ever.
pub(super) fn crun_beside(node: &NodeImages, directory: &Path) -> Command {
    crun_with_state(node, directory, Path::new("/proc/self/cwd/state"))
}

pub(super) fn keep_mounts_private() -> anyhow::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("cannot create a mount namespace")?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE).context("cannot keep its mounts from the node")
}

fn crun_with_state(node: &NodeImages, directory: &Path, state: &Path) -> Command {
    let mut command = Command::new(&node.crun);
    command.env_clear().current_dir(directory).arg("--cgroup-manager=disabled").arg("--root").arg(state);
    command
}
