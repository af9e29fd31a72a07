//! Limits the size of directories with project quotas, which XFS and ext4 can have. The project is an attribute of the files, and the
//! limit is stored in the file system, so drover keeps no list.

use drover_agent::walk_tree;
use drover_syscalls::{Project, files_of_project, limit_project, project_of, set_project};
use rustix::fs::{FileType, Mode, OFlags, openat};
use std::collections::HashMap;
use std::fs::{DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

/// The projects that drover uses, far above those that operators choose.
const PROJECTS: Range<u32> = 0x4000_0000..0x4010_0000;

/// Whoever chooses a project locks this directory of systemd. It is the same for all agents of a machine, and only root can open it.
const LOCK: &str = "/var/lib/private";

/// Limits the bytes of directories together, on each file system that has project quotas. Without `bytes`, a limit is removed.
pub(crate) fn limit(directories: &[&Path], bytes: Option<u64>) -> io::Result<()> {
    let mut projects = HashMap::new();
    for path in directories {
        let directory = File::open(path)?;
        if files_of_project(&directory, PROJECTS.start).is_err() {
            continue;
        }
        let own = project_of(&directory)?;
        if bytes.is_none() && !PROJECTS.contains(&own.id) {
            continue;
        }
        let device = directory.metadata()?.dev();
        let id = match projects.get(&device) {
            Some(id) => *id,
            None if PROJECTS.contains(&own.id) => own.id,
            None => claim(&directory)?,
        };
        projects.insert(device, id);
        // The top directory comes last, so that the next start repeats what was interrupted.
        if own != (Project { id, is_inherited: true }) {
            // What is there must be counted, even if it is too much.
            limit_project(&directory, id, None)?;
            add_files(path, id)?;
            set_project(&directory, Project { id, is_inherited: true })?;
        }
        limit_project(&directory, id, bytes)?;
    }
    Ok(())
}

/// Makes the directory in which a copy of a volume grows, with a project that its files inherit. Then the first start need not visit
/// them, and links have it too, which cannot get it later.
pub(crate) fn create_with_project(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let directory = File::open(path)?;
    if files_of_project(&directory, PROJECTS.start).is_ok() && path.read_dir()?.next().is_none() {
        set_project(&directory, Project { id: claim(&directory)?, is_inherited: true })?;
    }
    Ok(())
}

/// Gives a directory the first project without files.
fn claim(directory: &File) -> io::Result<u32> {
    DirBuilder::new().recursive(true).mode(0o700).create(LOCK)?;
    let lock = File::open(LOCK)?;
    lock.lock()?;
    for id in PROJECTS {
        if files_of_project(directory, id)? == 0 {
            limit_project(directory, id, None)?;
            return set_project(directory, Project { id, is_inherited: false }).map(|()| id);
        }
    }
    Err(io::Error::other("all projects are in use"))
}

fn add_files(directory: &Path, id: u32) -> io::Result<()> {
    walk_tree(directory, &mut |entry| {
        // Only these can be opened without an effect.
        if matches!(entry.kind, FileType::RegularFile | FileType::Directory) {
            let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let file = File::from(openat(entry.parent, entry.name, flags, Mode::empty())?);
            set_project(&file, Project { id, is_inherited: entry.kind == FileType::Directory })?;
        }
        Ok(())
    })
}
