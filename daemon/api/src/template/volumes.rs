//! Reads, checks and shows the `volumes` of an app or a job. Whether the owner that `of` names exists is checked by
//! `drover_core::requests::definition_change`, which knows the other definitions.

use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{Dialect, JsonField, set};
use crate::schema::parts::{boolean, object, required, size, text, word};
use crate::units;
use crate::validation::ValidationErrors;
use drover_core::model::apps::sidecar::Mount;
use drover_core::model::cluster::permissions::{is_within, overlaps};
use drover_core::model::ids::{GroupId, JobName};
use drover_core::model::tasks::image::Container;
use drover_core::model::volumes::volume::{REQUESTS_MAX, VolumeOwner, VolumeRequest};
use drover_core::node::unit::check_volume_path;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;

/// Longest name of a volume, in bytes.
const NAME_BYTES_MAX: usize = 63;

/// Largest volume, in MiB: one pebibyte.
const MEBIBYTES_MAX: f64 = 1_073_741_824.0;

/// A volume as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DefinedVolume"))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RequestView<'a> {
    name: &'a str,
    path: &'a str,
    /// In MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    of: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    read_only: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shared: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sub_path: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nocopy: Option<bool>,
}

impl<'a> RequestView<'a> {
    /// Without Marathon's persistent volumes, which are shown in `container`.
    pub(crate) fn of(requests: &'a [VolumeRequest]) -> Vec<Self> {
        let view = |request: &'a VolumeRequest| Self {
            name: &request.name,
            path: &request.path,
            size: request.size.map(|bytes| bytes >> 20),
            of: request.of.as_deref(),
            read_only: request.is_read_only.then_some(true),
            shared: request.is_shared.then_some(true),
            sub_path: request.sub_path.as_deref(),
            nocopy: request.omits_image.then_some(true),
        };
        requests.iter().filter(|request| !request.is_persistent).map(view).collect_vec()
    }
}

#[rustfmt::skip]
const FIELDS: &[Field<VolumeRequest>] = &[
    ("name", text, "Its name among the volumes of the app or job. Another name is another volume.", Joint),
    ("path", text, "Where the task sees it. Without an image, a relative path is in the task's directory.", Joint),
    ("readOnly", boolean, "Whether the task may only read it. Then it can run beside the task that writes it.", Joint),
    ("size", size, "Its limit, which also counts as disk for placement: \"10G\", or a number of MiB. Default: none.", Joint),
    ("of", word, "The app or job of the same group whose volume is mounted. The task runs on that node.", Joint),
    ("shared", boolean, "Whether all instances, and the apps and jobs that set this too, write one volume together.",
        Any(|at, request, errors| set(&mut request.is_shared, at.boolean(errors)))),
    ("subPath", text, "With an image: the file or directory in the volume that is mounted. Default: the whole volume.",
        Any(|at, request, errors| request.sub_path = read_sub_path(at, errors))),
    ("nocopy", boolean, "With an image: whether a new volume starts without the files that the image has at its path.",
        Any(|at, request, errors| set(&mut request.omits_image, at.boolean(errors)))),
];

/// The schema of one volume.
pub(super) fn schema() -> Value {
    required(field::schema(FIELDS), &["name", "path"])
}

/// Whether a document in the API of Marathon or Chronos has drover's `volumes`. Neither has such a member, so anything else of that
/// name is ignored there, like every unknown member.
pub(crate) fn is_given(document: &Value) -> bool {
    document["volumes"].as_array().is_some_and(|items| items.iter().all(|item| item.get("path").is_some()))
}

/// `at` is the app or job. Items with errors are kept, so that the errors of the others have their positions.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<VolumeRequest>> {
    let list = (at.is_own() || is_given(at.value)).then(|| at.get("volumes"))??;
    Some(list.list_up_to(REQUESTS_MAX, errors)?.iter().map(|item| read_request(item, errors)).collect())
}

/// Checks the name of a volume.
///
/// # Errors
/// The rule for names.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    let why =
        || format!("must be at most {NAME_BYTES_MAX} letters, digits, '_', '.' and '-', beginning with a letter or a digit");
    if is_valid { Ok(()) } else { Err(why()) }
}

/// Reads a size, and rounds it up to MiB.
pub(crate) fn read_size(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u64> {
    let mebibytes = at.value.as_f64().or_else(|| units::convert("disk", at.value.as_str()?)?.as_f64());
    let mebibytes = mebibytes.filter(|number| *number > 0.0 && *number <= MEBIBYTES_MAX);
    if mebibytes.is_none() {
        at.error(errors, "must be a number of MiB, or a size such as \"10G\": more than 0, and at most 1 PiB");
    }
    mebibytes.map(|number| (number.ceil() as u64) << 20)
}

/// Checks the volumes of a complete job of this group.
pub(crate) fn check_job(
    name: &JobName,
    group: Option<&GroupId>,
    requests: &[VolumeRequest],
    container: Option<&Container>,
    errors: &mut ValidationErrors,
) {
    if requests.is_empty() {
        return;
    }
    let user = VolumeOwner::Job { name: name.clone(), group: group.cloned() };
    check(&user, requests, container, "", errors);
}

/// Checks the volumes of the complete app or job at `path` together.
pub(crate) fn check(
    user: &VolumeOwner,
    requests: &[VolumeRequest],
    container: Option<&Container>,
    path: &str,
    errors: &mut ValidationErrors,
) {
    let (dialect, persistent) = match user {
        VolumeOwner::App(_) => (Dialect::Marathon, format!("{path}/container/volumes")),
        VolumeOwner::Job { .. } => (Dialect::Chronos, String::new()),
    };
    let list = format!("{path}/volumes");
    if requests.len() > REQUESTS_MAX {
        return errors.push(&persistent, format!("must have at most {REQUESTS_MAX} volumes, together with `volumes`"));
    }
    let of_node = || container.into_iter().flat_map(|container| &container.options.volumes);
    for (index, request @ VolumeRequest { name, path, of, .. }) in requests.iter().enumerate() {
        let mut error = |member: &str, why: String| match request.is_persistent {
            true => errors.push(&persistent, format!("the {member} of the persistent volume {name} {why}")),
            false => errors.push(&format!("{}/{member}", dialect.item_path(&list, index)), why),
        };
        let earlier = || requests[..index].iter();
        let owners = of.as_deref().map(|of| user.neighbours(of));
        let has_same_owner = |other: &&VolumeRequest| match (&owners, other.of.as_deref()) {
            (Some(owners), Some(of)) => user.neighbours(of).iter().any(|owner| owners.contains(owner)),
            (owners, of) => owners.is_none() && of.is_none(),
        };
        if !name.is_empty() && earlier().filter(has_same_owner).any(|other| other.name == *name) {
            error("name", "must not be that of another volume in the list".to_owned());
        }
        match owners.as_deref() {
            Some([]) => error("of", format!("must be an app or a job of the same group, {}", user.group())),
            Some([only]) if only == user => {
                error("of", "must be another app or job; leave it out for a volume of its own".into())
            }
            _ => {}
        }
        if request.is_shared && !matches!(request.sharing_owner(user), Some(VolumeOwner::App(_))) {
            error("shared", "needs an app as the owner of the volume; name one with `of`".to_owned());
        }
        if request.sub_path.is_some() && container.is_none() {
            error("subPath", "needs an image; mount the whole volume".to_owned());
        }
        // The reader has reported a missing one.
        if path.is_empty() {
            continue;
        }
        let collides =
            |other: &&str| if container.is_some() { path == other } else { !other.is_empty() && overlaps(path, other) };
        let mut others = earlier().map(|other| other.path.as_str());
        if container.is_some() && (!path.starts_with('/') || is_within(path, "/proc")) {
            error("path", "must be an absolute path outside /proc, because the task runs in an image".to_owned());
        } else if let Err(why) = check_volume_path(path, container.is_some()) {
            error("path", why);
        } else if let Some(other) = others.find(collides) {
            error("path", format!("must not overlap with {other}, the path of another volume"));
        } else if of_node().any(|volume| volume.container_path.trim_end_matches('/') == path) {
            error("path", "must not be the containerPath of a path of the node".to_owned());
        }
    }
}

pub(crate) fn mount_schema() -> Value {
    let mount = object([
        ("name", text(), "The name of the volume or directory."),
        ("path", text(), "Where the program sees it. A relative path is in the program's directory."),
        ("readOnly", boolean(), "Whether the program may only read it."),
    ]);
    required(mount, &["name", "path"])
}

/// Reads what volumes and scratch directories have in common. `None`: it is not an object.
pub(crate) fn read_mount(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mount> {
    if !at.is_object(errors) {
        return None;
    }
    // With a misspelt `of` the task would get an empty volume of its own.
    at.reject_unknown();
    let [name, path] = ["name", "path"].map(|member| at.required_text(member, errors));
    if let Some(Err(why)) = (!name.is_empty()).then(|| check_name(name)) {
        errors.push(&format!("{}/name", at.path), why);
    }
    Some(Mount {
        name: name.to_owned(),
        path: path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path).to_owned(),
        is_read_only: at.get("readOnly").and_then(|value| value.boolean(errors)).unwrap_or(false),
    })
}

fn read_request(at: &JsonField<'_>, errors: &mut ValidationErrors) -> VolumeRequest {
    let Some(Mount { name, path, is_read_only }) = read_mount(at, errors) else { return VolumeRequest::default() };
    let (size, of) = (at.get("size"), at.get("of"));
    if let (Some(size), Some(_)) = (&size, &of) {
        size.error(errors, "must be left out with `of`: the owner of a volume sets its size");
    }
    let (size, of) = (size.and_then(|size| read_size(&size, errors)), of.and_then(|of| of.word(errors)));
    let mut request = VolumeRequest { name, path, size, of, is_read_only, ..VolumeRequest::default() };
    field::read(FIELDS, at, &mut request, errors);
    request
}

fn read_sub_path(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    super::files::normalised(at.text(errors)?.trim_matches('/')).map_err(|why| at.error(errors, why)).ok()
}
