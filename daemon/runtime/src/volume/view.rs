//! Shows a task the volume of another app or job. An id-mapped mount makes the owner's files appear as the task's own, so it can read a
//! directory with mode 0700, and nothing changes for the owner.

use super::owners::{Owner, main_owner};
use anyhow::{Context, ensure};
use drover_syscalls::bind;
use nix::sched::{CloneFlags, unshare};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// The argument of `droverd volume` that selects [`hold_namespace`].
pub(crate) const NAMESPACE_ORDER: &str = "namespace";

/// Mounts `part` of the volume in `directory` at `target`, which exists, for `guest`.
pub(crate) fn mount(directory: &Path, part: &Path, target: &Path, guest: &Owner, is_read_only: bool) -> anyhow::Result<()> {
    let (source, target) = (File::open(part)?, File::open(target)?);
    let plain = || bind(&source, &target, is_read_only, None).context("cannot mount it");
    let (uid, gid) = main_owner(directory)?;
    if guest.can_use(uid) {
        return plain();
    }
    let ids = namespace([("uid_map", uid, guest.uid), ("gid_map", gid, guest.gid)]).context("cannot make a user namespace")?;
    match bind(&source, &target, is_read_only, Some(&ids)) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            let why = "the node's file system has no id-mapped mounts, as ext4, XFS and Btrfs have";
            let is_public = source.metadata()?.mode() & 0o005 == 0o005;
            ensure!(is_read_only && is_public, "it belongs to another user, and {why}: run both as the same user");
            eprintln!("drover: warning: it can only read the public files of {}, because {why}", directory.display());
            plain()
        }
        result => result.context("cannot mount it"),
    }
}

/// Enters a new user namespace, reports that with a line, and stays until the end of the input.
pub(crate) fn hold_namespace() -> anyhow::Result<()> {
    unshare(CloneFlags::CLONE_NEWUSER)?;
    println!();
    io::copy(&mut io::stdin(), &mut io::sink())?;
    Ok(())
}

/// Returns a user namespace with these maps, each of one id inside and one outside. It only needs a process until it is open.
fn namespace(maps: [(&str, u32, u32); 2]) -> io::Result<File> {
    let mut command = Command::new("/proc/self/exe");
    let mut child = command.args(["volume", NAMESPACE_ORDER]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let process = Path::new("/proc").join(child.id().to_string());
    let opened = child.stdout.take().map_or(Ok(()), |mut output| output.read_exact(&mut [0])).and_then(|()| {
        for (name, inside, outside) in maps {
            fs::write(process.join(name), format!("{inside} {outside} 1"))?;
        }
        File::open(process.join("ns/user"))
    });
    // This closes its input.
    child.wait()?;
    opened
}
