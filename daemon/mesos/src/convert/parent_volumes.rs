//! Reads the directories that the tasks of a group share. Mesos has them in the sandbox of the executor, as volumes with a `SANDBOX_PATH`
//! of the type `PARENT`. No process runs for that executor here, so they are [scratch directories](Mount) of the group.

use super::{Errors, wire};
use drover_api::check_volume_name;
use drover_core::model::apps::sidecar::{ENTRIES_MAX, Mount};
use drover_core::model::cluster::permissions::overlaps;
use drover_core::node::unit::check_volume_path;

/// Removes these volumes from the container of a task, and returns them.
pub(super) fn take(task: &mut wire::TaskInfo, errors: &mut Errors) -> Vec<Mount> {
    let Some(container) = task.container.as_deref_mut() else { return Vec::new() };
    let has_image = container.docker.is_some() || container.mesos.as_ref().is_some_and(|mesos| mesos.image.is_some());
    let plain = |path: &str| path.trim_start_matches("./").trim_end_matches('/').to_owned();
    let paths: Vec<String> = container.volumes.iter().map(|volume| plain(&volume.container_path)).collect();
    let mut mounts = Vec::new();
    for (index, (volume, path)) in container.volumes.iter().zip(&paths).enumerate() {
        let Some(name) = path_in_parent(volume).map(plain) else { continue };
        if mounts.len() == ENTRIES_MAX {
            errors.add("container.volumes", format_args!("must have at most {ENTRIES_MAX} of the type PARENT"));
            break;
        }
        let field = |name: &str| format!("container.volumes[{index}].{name}");
        errors.check(&field("source.sandbox_path.path"), check_volume_name(&name));
        errors.check(&field("container_path"), check_volume_path(path, has_image));
        let collides = |(at, other): (usize, &String)| at != index && overlaps(path, other);
        errors.add_if(paths.iter().enumerate().any(collides), &field("container_path"), "must not overlap with another volume");
        mounts.push(Mount { name, path: path.clone(), is_read_only: volume.mode != i32::from(wire::VolumeMode::Rw) });
    }
    container.volumes.retain(|volume| path_in_parent(volume).is_none());
    mounts
}

fn path_in_parent(volume: &wire::Volume) -> Option<&str> {
    let source = volume.source.as_deref().filter(|source| source.host_path.is_none())?;
    let sandbox = source.sandbox_path.as_ref().filter(|sandbox| sandbox.r#type() == wire::SandboxType::Parent)?;
    (volume.host_path.is_none() && volume.image.is_none()).then_some(&sandbox.path)
}
