//! Gives a container the volumes of its app or job. The agent has made sure that they exist.

use super::oci::Bundle;
use super::volume_files;
use super::volumes::OpenVolume;
use crate::volume::owners::{self, Owner};
use crate::volume::{beside, take_turn, view};
use anyhow::{Context, ensure};
use drover_agent::NodeImages;
use drover_core::model::tasks::container::HostVolume;
use drover_core::model::volumes::writable_files::NOT_COPIED;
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

/// Mounts a volume at the new path `target`, with owners that the container can use. Returns a warning.
pub(super) fn mount(
    node: &NodeImages,
    image: &Image,
    bundle: &Bundle<'_>,
    volume: &PlannedVolume,
    target: &Path,
) -> anyhow::Result<Option<String>> {
    let (directory, user) = (Path::new(&volume.directory), owner(node, bundle));
    let warning = if volume.is_own || volume.is_shared { prepare(node, image, bundle, volume)? } else { None };
    if volume.is_own || volume.is_shared || !volume.is_read_only {
        volume_files::make_mount_points(bundle.plan, volume).context("cannot make the mount points in it")?;
    }
    let part = OpenVolume::open(directory, Path::new(volume.sub_path.as_deref().unwrap_or_default()), false, &[])?;
    let (source, is_directory) = (part.path(), part.path().is_dir());
    ensure!(is_directory || source.is_file(), "its subPath is neither a file nor a directory");
    let keeps_owners = if volume.is_shared { owners::is_arranged_for(directory, &user)? } else { volume.is_own };
    if keeps_owners {
        return part.mount(target, !volume.is_read_only, false).map(|()| warning);
    }
    if is_directory { fs::create_dir(target) } else { fs::write(target, "") }?;
    view::mount(directory, &source, target, &user, volume.is_read_only).map(|()| warning)
}

/// Gives a volume that is its own, or shared, its first content and its owner. Returns a warning.
pub(super) fn prepare(
    node: &NodeImages,
    image: &Image,
    bundle: &Bundle<'_>,
    volume: &PlannedVolume,
) -> anyhow::Result<Option<String>> {
    let (directory, user, base) = (Path::new(&volume.directory), owner(node, bundle), bundle.id_base());
    let _turn = take_turn(volume)?;
    let is_alone = !volume.is_shared || owners::is_unclaimed(directory)?;
    let files = volume_files::writable_in(bundle.plan, volume)?;
    if volume.sub_path.is_none() {
        seed(node, image, volume, files.is_empty() && !volume.omits_image).context("cannot copy the directory of the image")?;
    }
    if is_alone || owners::has_other_range(directory, base)? {
        // Root can use the files of all users, so for it their owners are only shifted.
        let keeps_owners = volume.is_shared && (volume.is_read_only || !is_alone);
        let owner = if keeps_owners { Owner { uid: base, gid: base, ..user } } else { user };
        owners::give(directory, &owner).context("cannot change the owner of its files")?;
    }
    let obstacles = volume_files::copy(directory, &files, volume.is_shared).context("cannot copy its files")?;
    Ok((!obstacles.is_empty()).then(|| {
        format!(
            "the changed {NOT_COPIED} to {}, because a task has changed or keeps open {}",
            volume.path,
            obstacles.join(", ")
        )
    }))
}

fn owner(node: &NodeImages, bundle: &Bundle<'_>) -> Owner {
    let ((uid, gid), base) = (bundle.owner(), bundle.id_base());
    Owner { uid, gid, ids: Some(base..base + node.settings.id_count) }
}

/// As in Docker, a new volume gets the owner, the mode and the content of the directory that it covers. A shared one gets those of
/// the first image that has any content there. It gets no content if the definition has `nocopy` or files for it.
fn seed(node: &NodeImages, image: &Image, volume: &PlannedVolume, takes_content: bool) -> anyhow::Result<()> {
    let directory = Path::new(&volume.directory);
    // It exists until the copy is whole.
    let marker = beside(directory, ".seeding");
    let was_given = !marker.exists() && owners::was_given(directory);
    if !marker.exists() && ((was_given && !volume.is_shared) || directory.read_dir()?.next().is_some()) {
        return Ok(());
    }
    let covered =
        volume.path.strip_prefix('/').and_then(|path| OpenVolume::open(&image.root, Path::new(path), false, &[]).ok());
    let source = covered.map(|covered| covered.path().read_link()).transpose()?.filter(|source| source.is_dir());
    let sync_parent = || drover_files::sync_parent(directory);
    let has_content =
        takes_content && source.as_ref().map(fs::read_dir).transpose()?.is_some_and(|mut all| all.next().is_some());
    // The interrupted copy may be that of another image.
    if volume.is_shared && !has_content && (was_given || marker.exists()) {
        return Ok(());
    }
    if let Some(source) = source {
        if has_content {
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
