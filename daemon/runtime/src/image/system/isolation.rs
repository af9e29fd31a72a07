//! What keeps a system within its limits, although it has `CAP_SYS_ADMIN` in its user namespace.

use crate::image::crun::NONE;
use anyhow::Context;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl::set_child_subreaper;
use nix::unistd::{fchdir, pivot_root};
use std::fs::{self, File};
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};

/// Most control groups of a system. The kernel's memory for them is not all counted.
const GROUPS_MAX: u32 = 2048;

/// So much of `TasksMax=` is kept for the threads and commands of this process. Without it, a system could not be stopped cleanly.
const OWN_PROCESSES: u32 = 32;

/// The control group of this unit, while this process is in the part that the system gets.
#[derive(Debug)]
pub(in crate::image) struct ControlGroup(PathBuf);

impl ControlGroup {
    /// Moves this process to a new group that `root` manages. A container that it then creates sees only that group, and is its child.
    pub(in crate::image) fn enter(root: u32) -> anyhow::Result<Self> {
        let enter = || {
            let own = fs::read_to_string("/proc/self/cgroup")?;
            let own = own.lines().find_map(|line| line.strip_prefix("0::/")).context("the node has no cgroup v2")?;
            let unit = Path::new("/sys/fs/cgroup").join(own);
            let system = move_to(&unit.join("system"))?;
            fs::write(system.join("cgroup.max.descendants"), GROUPS_MAX.to_string())?;
            for name in [".", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"] {
                chown(system.join(name), Some(root), Some(root))?;
            }
            set_child_subreaper(true)?;
            anyhow::Ok(Self(unit))
        };
        enter().context("cannot make a control group for its system")
    }

    /// Leaves the group to the system, with the controllers that the unit has.
    pub(in crate::image) fn leave(self) -> anyhow::Result<()> {
        let leave = || {
            set_child_subreaper(false)?;
            move_to(&self.0.join("supervisor"))?;
            let controllers = fs::read_to_string(self.0.join("cgroup.controllers"))?;
            for name in controllers.split_whitespace().filter(|name| ["cpu", "memory", "pids"].contains(name)) {
                fs::write(self.0.join("cgroup.subtree_control"), format!("+{name}"))?;
            }
            // The file is missing without its controller, and has no number without a limit.
            if let Some(most) =
                fs::read_to_string(self.0.join("pids.max")).ok().and_then(|text| text.trim().parse::<u32>().ok())
            {
                fs::write(self.0.join("system/pids.max"), (most - OWN_PROCESSES.min(most / 2)).to_string())?;
            }
            anyhow::Ok(())
        };
        leave().context("cannot delegate a control group to its system")
    }
}

fn move_to(group: &Path) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(group)?;
    fs::write(group.join("cgroup.procs"), "0")?;
    Ok(group.to_owned())
}

/// Locks the mounts of the container whose first process waits for its start: none can be removed, or lose a flag such as read-only.
///
/// The kernel locks the mounts that it copies to a namespace with another owner (mount_namespaces(7)). So they are copied to one of the
/// node, and a copy of that copy becomes the container's root.
pub(in crate::image) fn lock_mounts(pid: u32) -> anyhow::Result<()> {
    let namespace = File::open(format!("/proc/{pid}/ns/mnt"))?;
    let lock = || {
        unshare(CloneFlags::CLONE_FS)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        unshare(CloneFlags::CLONE_NEWNS)?;
        let locked = drover_syscalls::copy_mount(&File::open("/")?, true)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
        drover_syscalls::attach_mount(&locked, &File::open("/")?)?;
        fchdir(&locked)?;
        // This also changes the root of the waiting process.
        pivot_root(".", ".")?;
        umount2(".", MntFlags::MNT_DETACH)?;
        // Otherwise the credentials of services would not reach them. systemd only does this outside containers.
        anyhow::Ok(mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SHARED, NONE)?)
    };
    // In a thread, because this process keeps its own namespace.
    let locked = std::thread::scope(|scope| scope.spawn(lock).join());
    locked.ok().context("a thread has panicked")?.context("cannot lock the mounts of its system")
}
