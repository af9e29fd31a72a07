//! Gives a container the volumes of its app or job. The agent has made sure that they exist.

use super::oci::Bundle;
use super::volumes::OpenVolume;
use crate::volume::owners::{self, Owner};
use crate::volume::{beside, view};
use anyhow::{Context, ensure};
use drover_agent::NodeImages;
use drover_core::model::container::HostVolume;
use drover_core::node::unit::PlannedVolume;
use drover_images::Image;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// The volume as crun's configuration takes it.
pub(super) fn as_host_volume(volume: &PlannedVolume) -> HostVolume {
    HostVolume { container_path: volume.path.clone(), host_path: volume.directory.clone(), is_writable: !volume.is_read_only }
}

/// Mounts a volume at the new path `target`, with owners that the container can use.
pub(super) fn mount(
    node: &NodeImages,
    image: &Image,
    bundle: &Bundle<'_>,
    volume: &PlannedVolume,
    target: &Path,
) -> anyhow::Result<()> {
    let directory = Path::new(&volume.directory);
    if !volume.is_own {
        fs::create_dir(target)?;
        return view::mount(directory, target, &owner(node, bundle), volume.is_read_only);
    }
    prepare(node, image, bundle, volume)?;
    OpenVolume::open(directory, Path::new(""), false, &[])?.mount(target, !volume.is_read_only, false)
}

/// Gives a volume of its own to the user of a container.
pub(super) fn prepare(node: &NodeImages, image: &Image, bundle: &Bundle<'_>, volume: &PlannedVolume) -> anyhow::Result<()> {
    seed(node, image, volume).context("cannot copy the directory of the image")?;
    owners::give(Path::new(&volume.directory), &owner(node, bundle)).context("cannot change the owner of its files")
}

fn owner(node: &NodeImages, bundle: &Bundle<'_>) -> Owner {
    let ((uid, gid), base) = (bundle.owner(), bundle.id_base());
    Owner { uid, gid, ids: Some(base..base + node.settings.id_count) }
}

/// As in Docker, a new volume gets the owner, the mode and the content of the directory that it covers.
fn seed(node: &NodeImages, image: &Image, volume: &PlannedVolume) -> anyhow::Result<()> {
    let directory = Path::new(&volume.directory);
    // It exists until the copy is whole.
    let marker = beside(directory, ".seeding");
    if !marker.exists() && (owners::was_given(directory) || directory.read_dir()?.next().is_some()) {
        return Ok(());
    }
    let covered =
        volume.path.strip_prefix('/').and_then(|path| OpenVolume::open(&image.root, Path::new(path), false, &[]).ok());
    let source = covered.map(|covered| covered.path().read_link()).transpose()?.filter(|source| source.is_dir());
    let sync_parent = || drover_files::sync_parent(directory);
    if let Some(source) = source {
        if source.read_dir()?.next().is_some() {
            File::create(&marker)?;
            sync_parent()?;
            // Equal files of an image are hard links, which they must not be where a task writes.
            let mut copy = Command::new(node.rm.with_file_name("cp"));
            copy.args(["--archive", "--no-preserve=links", "--remove-destination", "--no-target-directory", "--"]);
            let copied = copy.arg(&source).arg(directory).output().context("cannot start cp")?;
            ensure!(copied.status.success(), "{}", String::from_utf8_lossy(&copied.stderr).lines().next().unwrap_or_default());
            rustix::fs::syncfs(File::open(directory)?)?;
        }
        let top = source.metadata()?;
        std::os::unix::fs::chown(directory, Some(top.uid()), Some(top.gid()))?;
        fs::set_permissions(directory, top.permissions())?;
        owners::set_base(directory, node.settings.id_base);
    }
    if marker.exists() {
        fs::remove_file(marker)?;
        sync_parent()?;
    }
    Ok(())
}
