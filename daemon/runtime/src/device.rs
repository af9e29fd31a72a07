//! Copies of the device nodes that a task gets, which every user may open. `droverd device` makes those of a task without an image, in a
//! unit that the agent starts.

use anyhow::{Context, bail, ensure};
use drover_core::node::unit::DEVICE_COPIES;
use nix::errno::Errno;
use nix::sys::stat::{Mode, SFlag, mknod};
use std::fs::{self, DirBuilder, Metadata};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Maximum number of device nodes of a task.
const NODES_MAX: usize = 1024;

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Device nodes, and directories of them.
    paths: Vec<String>,
}

/// Makes the copies, and prints the path of each original. The last line of a failure is its reason, which the agent reports.
pub fn main(Options { paths }: Options) -> ExitCode {
    match copy(&paths, Path::new(DEVICE_COPIES), 0o700) {
        Ok(nodes) => {
            nodes.iter().for_each(|(node, _)| println!("{}", node.display()));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Copies the device nodes at and below `paths` into `directory`, which gets `mode`. Returns each original with its copy.
pub(crate) fn copy(paths: &[String], directory: &Path, mode: u32) -> anyhow::Result<Vec<(PathBuf, PathBuf)>> {
    let mut nodes = Vec::new();
    for path in paths {
        let before = nodes.len();
        // A configured path may be a link, as those in /dev/serial/by-id are.
        let found = fs::metadata(path).map_err(anyhow::Error::from).and_then(|found| find(Path::new(path), found, &mut nodes));
        found.with_context(|| format!("the device {path} of [agent.devices] cannot be used on this node"))?;
        ensure!(nodes.len() > before, "{path} of [agent.devices] is no device on this node, and contains none");
    }
    nodes.sort_by(|a, b| a.0.cmp(&b.0));
    nodes.dedup_by(|a, b| a.0 == b.0);
    DirBuilder::new().recursive(true).mode(mode).create(directory)?;
    let copy_one = |(node, original): (PathBuf, Metadata)| {
        let copy = directory.join(node.strip_prefix("/")?);
        make(&copy, &original).with_context(|| format!("cannot make a copy of the device {}", node.display()))?;
        Ok((node, copy))
    };
    nodes.into_iter().map(copy_one).collect()
}

/// Links in a directory are left out, because they may lead to any other device.
fn find(path: &Path, metadata: Metadata, nodes: &mut Vec<(PathBuf, Metadata)>) -> anyhow::Result<()> {
    if metadata.is_dir() {
        for entry in path.read_dir()? {
            let entry = entry?;
            find(&entry.path(), entry.metadata()?, nodes)?;
        }
    } else if metadata.file_type().is_char_device() || metadata.file_type().is_block_device() {
        if nodes.len() == NODES_MAX {
            bail!("a task can have at most {NODES_MAX} device nodes");
        }
        nodes.push((path.to_owned(), metadata));
    }
    Ok(())
}

/// Other starts may make the same copy at the same time. Tasks that have mounted a replaced one keep it.
fn make(copy: &Path, original: &Metadata) -> anyhow::Result<()> {
    let is_outdated = |old: Metadata| (old.file_type(), old.rdev()) != (original.file_type(), original.rdev());
    if copy.symlink_metadata().is_ok_and(is_outdated) {
        fs::remove_file(copy)?;
    }
    fs::create_dir_all(copy.parent().context("it has no parent")?)?;
    let kind = if original.file_type().is_block_device() { SFlag::S_IFBLK } else { SFlag::S_IFCHR };
    match mknod(copy, kind, Mode::empty(), original.rdev()) {
        Ok(()) | Err(Errno::EEXIST) => Ok(fs::set_permissions(copy, PermissionsExt::from_mode(0o666))?),
        Err(error) => Err(error.into()),
    }
}
