//! Gives a container the secrets and the files that the agent has written for its task.

use super::files::read_json;
use super::volume_files;
use anyhow::Context;
use drover_core::model::tasks::file::TaskFile;
use drover_core::model::tasks::image::SANDBOX;
use drover_core::node::unit::{CONTENTS_FILES, CONTENTS_VARIABLES, ContainerPlan};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::chown;
use std::path::Path;

/// Adds the variables that are secrets to the plan.
pub(super) fn add_variables(plan: &mut ContainerPlan) -> anyhow::Result<()> {
    if let Some(directory) = &plan.contents {
        plan.env.extend(read_json::<BTreeMap<String, String>>(&Path::new(directory).join(CONTENTS_VARIABLES))?);
    }
    Ok(())
}

/// Copies the files to `mounts`, which is in memory and allows their execution, and gives them to `owner`. Adds their mounts to
/// `config`, after all others, because a file may be in a volume.
pub(super) fn add_files(plan: &ContainerPlan, mounts: &str, (uid, gid): (u32, u32), config: &mut Value) -> anyhow::Result<()> {
    let (Some(directory), Some(all)) = (&plan.contents, config["mounts"].as_array_mut()) else { return Ok(()) };
    let is_mounted = |file: &TaskFile| !file.is_writable || volume_files::place_of(plan, &file.path).is_none();
    for (index, file) in plan.files.iter().enumerate().filter(|(_, file)| is_mounted(file)) {
        let source = format!("{mounts}/file-{index}");
        // A copy keeps the mode.
        let copied = fs::copy(format!("{directory}/{CONTENTS_FILES}/{index}"), &source);
        copied.and_then(|_| chown(&source, Some(uid), Some(gid))).with_context(|| format!("cannot provide {}", file.path))?;
        // A system gives the copy to its owner, whose id only it knows.
        let access = if file.owner.is_some() { "rw" } else { "ro" };
        let (destination, options) = (Path::new(SANDBOX).join(&file.path), ["bind", access, "nosuid", "nodev"]);
        all.push(json!({ "destination": destination, "type": "bind", "source": source, "options": options }));
    }
    Ok(())
}
