//! Marathon's persistent volumes and `residency`, which are another spelling of drover's [volumes](crate::template::volumes).
//!
//! An entry of `container.volumes` with `persistent` makes a volume whose name is its `containerPath`. The task finds it in its
//! sandbox, unless a second entry has that name as its `hostPath`: then it is at the `containerPath` of that entry.

use super::error::ValidationErrors;
use crate::read::JsonField;
use crate::schema::parts::{Member, ignored, object, size, unsupported, words};
use crate::template::volumes::{check_name, read_size};
use drover_core::model::apps::app::App;
use drover_core::model::tasks::image::SANDBOX;
use drover_core::model::volumes::volume::VolumeRequest;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;

/// Members of `persistent` that are only accepted if they are blank.
const UNSUPPORTED: [&str; 3] = ["maxSize", "profileName", "constraints"];

/// Members of `residency` without effect.
const IGNORED: [&str; 1] = ["relaunchEscalationTimeoutSeconds"];

/// The only behaviour that drover has: an instance waits for the node with its volumes.
const WAIT_FOREVER: &str = "WAIT_FOREVER";

/// The member `persistent` in the schema of an entry of `container.volumes`.
pub(super) fn member() -> Member {
    let options =
        object([("type", words("root"), "The kind of disk. drover has only this one."), ("size", size(), "Its limit in MiB.")]);
    let description =
        "Marathon's spelling of a volume. containerPath is its name, which another entry can have as its hostPath.";
    ("persistent", unsupported(options, &UNSUPPORTED), description)
}

/// Reads the persistent volumes of the app `at`. `None`: it has no `container`. The reader of the container reports entries that
/// are not objects.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<VolumeRequest>> {
    let items = at.get("container")?.get("volumes").and_then(|list| list.list(&mut ValidationErrors::default()));
    let items = items.unwrap_or_default();
    let text = |item: &JsonField<'_>, member| item.get(member).and_then(|at| at.value.as_str()).unwrap_or_default().to_owned();
    let mut requests = Vec::new();
    for item in &items {
        let Some(persistent) = item.get("persistent").filter(|persistent| !persistent.is_blank()) else { continue };
        let name = text(item, "containerPath");
        if let Err(why) = check_name(&name) {
            errors.push(&format!("{}/containerPath", item.path), format!("is the name of the persistent volume, and {why}"));
        }
        if let Some(host_path) = item.get("hostPath").filter(|path| !path.is_blank()) {
            host_path.error(errors, "must be left out in an entry with `persistent`");
        }
        let is_below =
            |other: &&JsonField<'_>| text(other, "hostPath").split('/').next() == Some(name.as_str()) && !name.is_empty();
        let mut mounts = items.iter().filter(is_below).peekable();
        let mount = mounts.next_if(|mount| text(mount, "hostPath").trim_end_matches('/') == name);
        for other in mounts {
            let why = format!("must be the only entry for the persistent volume {name}, and name all of it");
            errors.push(&format!("{}/hostPath", other.path), why);
        }
        requests.push(VolumeRequest {
            path: mount.map_or_else(|| name.clone(), |mount| text(mount, "containerPath").trim_end_matches('/').to_owned()),
            size: read_options(&persistent, errors),
            is_read_only: text(mount.unwrap_or(item), "mode").eq_ignore_ascii_case("RO"),
            is_persistent: true,
            name,
            ..VolumeRequest::default()
        });
    }
    Some(requests)
}

pub(super) fn residency_schema() -> Value {
    ignored(object([("taskLostBehavior", words(WAIT_FOREVER), "An instance waits for the node with its volumes.")]), &IGNORED)
}

/// Checks `residency`, which changes nothing. Returns whether the app has one.
pub(super) fn read_residency(at: &JsonField<'_>, errors: &mut ValidationErrors) -> bool {
    let Some(residency) = at.get("residency").filter(|value| !value.is_blank() && value.is_object(errors)) else {
        return false;
    };
    residency.ignore(&IGNORED);
    if let Some(behavior) = residency.get("taskLostBehavior").filter(|behavior| !behavior.is_keyword(WAIT_FOREVER)) {
        behavior.error(errors, "must be WAIT_FOREVER: drover never replaces a volume with an empty one");
    }
    true
}

/// Replaces the volumes of an app with those of a request: `own` from `volumes`, and `persistent`. `None`: these stay as they are. A
/// relative path in an image is in its sandbox.
pub(super) fn set_volumes(app: &mut App, own: Option<Vec<VolumeRequest>>, persistent: Option<Vec<VolumeRequest>>) {
    let (had_persistent, had_own): (Vec<_>, Vec<_>) =
        std::mem::take(&mut app.options.volumes).into_iter().partition(|request| request.is_persistent);
    let mut persistent = persistent.unwrap_or(had_persistent);
    for request in persistent.iter_mut().filter(|request| app.container.is_some() && !request.path.starts_with('/')) {
        request.path = format!("{SANDBOX}/{}", request.path);
    }
    app.options.volumes = own.unwrap_or(had_own).into_iter().chain(persistent).collect();
}

/// Removes the entries for persistent volumes from the paths of the node, after their errors have been reported with their positions.
pub(super) fn remove_entries(app: &mut App) {
    let names: Vec<&str> = of(app.options.volumes.as_slice()).map(|request| request.name.as_str()).collect_vec();
    if let Some(container) = &mut app.container {
        container.options.volumes.retain(|volume| !names.contains(&volume.host_path.trim_end_matches('/')));
    }
}

/// An entry of `container.volumes` for a persistent volume.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPersistentVolume"))]
#[serde(rename_all = "camelCase")]
pub(super) struct PersistentView<'a> {
    container_path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    host_path: Option<&'a str>,
    mode: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    persistent: Option<Options>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonPersistentOptions"))]
struct Options {
    r#type: &'static str,
    size: u64,
    #[cfg_attr(test, schemars(with = "Vec<Vec<String>>"))]
    constraints: [(); 0],
}

impl<'a> PersistentView<'a> {
    /// One entry for each volume in the sandbox, and two for each other one.
    pub(super) fn of(app: &'a App) -> Vec<Self> {
        let mut entries = Vec::new();
        for VolumeRequest { name, path, size, is_read_only, .. } in of(&app.options.volumes) {
            let mode = if *is_read_only { "RO" } else { "RW" };
            let is_in_sandbox = app.container.is_none() || *path == format!("{SANDBOX}/{name}");
            let persistent = Some(Options { r#type: "root", size: size.unwrap_or_default() >> 20, constraints: [] });
            entries.push(Self {
                container_path: name,
                host_path: None,
                mode: if is_in_sandbox { mode } else { "RW" },
                persistent,
            });
            entries.extend((!is_in_sandbox).then_some(Self {
                container_path: path,
                host_path: Some(name),
                mode,
                persistent: None,
            }));
        }
        entries
    }
}

/// `residency` as Marathon returns it for an app with persistent volumes.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonResidency"))]
#[serde(rename_all = "camelCase")]
pub(super) struct ResidencyView {
    relaunch_escalation_timeout_seconds: u32,
    task_lost_behavior: &'static str,
}

impl ResidencyView {
    pub(super) fn of(app: &App) -> Option<Self> {
        of(&app.options.volumes).next()?;
        Some(Self { relaunch_escalation_timeout_seconds: 3600, task_lost_behavior: WAIT_FOREVER })
    }
}

fn of(requests: &[VolumeRequest]) -> impl Iterator<Item = &VolumeRequest> {
    requests.iter().filter(|request| request.is_persistent)
}

/// Returns the size.
pub(super) fn read_options(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    if !at.is_object(errors) {
        return None;
    }
    let other_disks = at.get("type").filter(|kind| !kind.is_keyword("root")).into_iter();
    for member in other_disks.chain(UNSUPPORTED.into_iter().filter_map(|name| at.get(name))).filter(|value| !value.is_blank()) {
        member.error(errors, "is not supported: a node keeps all volumes on one disk, which is Marathon's type root");
    }
    let Some(size) = at.get("size") else {
        errors.push(&format!("{}/size", at.path), "must be given");
        return None;
    };
    read_size(&size, errors)
}
