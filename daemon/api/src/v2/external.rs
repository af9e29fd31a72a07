//! Marathon's external volumes. drover runs no storage driver: the operator mounts the volume on nodes, and it is a path of the node.
//!
//! The data is in the directory `data` of the volume, where REX-Ray keeps it. So a mount point without its volume fails the start.

use super::error::ValidationErrors;
use crate::read::JsonField;
use crate::template::volumes::check_name;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::permissions::is_within;
use drover_core::model::tasks::container::{EXTERNAL_VOLUMES, HostVolume};
use drover_core::model::tasks::written_paths::{SHARED_LABEL, WrittenPaths};

/// The path of the node that an entry of `container.volumes` means, if it is an external volume.
pub(super) fn host_path(item: &JsonField<'_>) -> Option<String> {
    let name = of(item)?.value["name"].as_str().filter(|name| check_name(name).is_ok());
    // Any valid name, so that there is no second error.
    Some(format!("{EXTERNAL_VOLUMES}/{}/data", name.unwrap_or("NAME")))
}

/// Reports the errors of an entry of `container.volumes`, or else what becomes of it.
pub(super) fn report(item: &JsonField<'_>, errors: &mut ValidationErrors) {
    let Some((external, path)) = of(item).zip(host_path(item)) else { return };
    if let Some(given) = item.get("hostPath").filter(|path| !path.is_blank()) {
        given.error(errors, "must be left out in an entry with `external`");
    } else if external.value["provider"] != "dvdi" {
        external.error(errors, "must have the provider dvdi; or use drover's `volumes`, or a path of the node in `hostPath`");
    } else if let Err(why) = check_name(external.value["name"].as_str().unwrap_or_default()) {
        errors.push(&format!("{}/name", external.path), why);
    } else {
        let why =
            format!("stands for the hostPath {path}, which a node must have and grant: drover creates and attaches no volume");
        external.tolerate(errors, why);
    }
}

/// In Mesos an external volume with a relative path is in the sandbox, and other entries mount it from there. `volumes` has one for
/// each of the `items`.
pub(super) fn resolve_paths(items: &[JsonField<'_>], volumes: &mut [HostVolume]) {
    for (index, item) in items.iter().enumerate() {
        let Some(path) = host_path(item) else { continue };
        let name = volumes[index].container_path.trim_end_matches('/').to_owned();
        let is_in_it = |other: &&mut HostVolume| !other.host_path.starts_with('/') && is_within(&other.host_path, &name);
        for other in volumes.iter_mut().filter(|_| !name.is_empty()).filter(is_in_it) {
            other.host_path.replace_range(..name.len(), &path);
        }
    }
}

/// As in Marathon, an external volume has one writer. `path` is that of the app.
pub(super) fn check_instances(app: &App, path: &str, errors: &mut ValidationErrors) {
    if (app.instances > 1 || app.every_node)
        && let Some(volume) = WrittenPaths::of_app(app).iter().find(|written| is_within(written, EXTERNAL_VOLUMES))
    {
        let why =
            format!("must be at most 1, because each instance would write {volume}; or list that in the label {SHARED_LABEL}");
        errors.push(&format!("{path}/instances"), why);
    }
}

fn of<'a>(item: &JsonField<'a>) -> Option<JsonField<'a>> {
    item.get("external").filter(|external| !external.is_blank())
}
