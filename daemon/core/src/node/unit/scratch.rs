//! The scratch directories of a task ([`Mount`]). They are in the directory of an id that no task has, and are removed like that of a task.
//! Every user may write them; only root can enter the directory above.

use super::facts::NodeFacts;
use super::name::sandbox_directory;
use super::volumes::{bind, check_volume_path, real_sandbox};
use crate::model::apps::sidecar::{Mount, SCRATCH, SCRATCH_VARIABLE};
use crate::model::cluster::permissions::{is_within, overlaps};
use crate::model::ids::TaskId;
use crate::model::tasks::image::SANDBOX;
use crate::model::tasks::sandbox::{Manager, PropertyError, PropertyValue, plain_path};
use crate::model::tasks::task::TaskSpec;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Each scratch directory of a task on the node, and where the task sees it.
pub fn planned_scratch(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Vec<(String, Mount)> {
    let Some(holder) = spec.scratch_holder(task) else { return Vec::new() };
    let private = if facts.manager == Manager::System { "/private" } else { "" };
    let directory = format!("{}{private}/{}", facts.state_root, sandbox_directory(&holder));
    spec.scratch_mounts().into_iter().map(|mount| (format!("{directory}/{}", mount.name), mount)).collect()
}

/// Returns why this node cannot mount them. `own` are its directories of drover.
pub(super) fn check(spec: &TaskSpec, facts: &NodeFacts, own: &[&str]) -> Vec<PropertyError> {
    let check = |Mount { name, path, .. }: &Mount| {
        check_volume_path(name, false).and(check_volume_path(path, spec.image.is_some()))?;
        let written = spec.properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace());
        let is_of_node = spec.image.is_none() && path.starts_with('/');
        let why = if name.contains('/') {
            "its name is invalid"
        } else if facts.manager == Manager::User {
            "this node runs tasks under a user's own systemd, which cannot mount: use $DROVER_SCRATCH"
        } else if is_of_node && own.iter().any(|own| overlaps(path, own)) {
            "it overlaps with a directory of drover on this node"
        } else if is_of_node && written.map(plain_path).any(|written| is_within(path, &written)) {
            "it cannot be in one of the ReadWritePaths"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    };
    let errors = spec.options.scratch.iter().filter_map(|mount| Some(format!("{}: {}", mount.path, check(mount).err()?)));
    errors.map(|why| PropertyError { property: "scratch".into(), why }).collect_vec()
}

/// The variable with the path of the directory that all programs of an instance have.
pub(super) fn variable(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Option<(String, String)> {
    let (directory, Mount { path, .. }) =
        planned_scratch(task, spec, facts).into_iter().find(|(_, mount)| mount.name == SCRATCH)?;
    let path = match spec.image {
        _ if facts.manager == Manager::User => directory,
        _ if path.starts_with('/') => path,
        Some(_) => format!("{SANDBOX}/{path}"),
        None => format!("{}/{}/{path}", facts.state_root, sandbox_directory(task)),
    };
    Some((SCRATCH_VARIABLE.to_owned(), path))
}

/// Adds the mounts of a task without an image to the properties of its unit.
pub(super) fn mount(properties: &mut BTreeMap<String, PropertyValue>, task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) {
    for (source, Mount { path, is_read_only, .. }) in planned_scratch(task, spec, facts) {
        bind(properties, source, &real_sandbox(task, spec, facts), &path, is_read_only);
    }
}
