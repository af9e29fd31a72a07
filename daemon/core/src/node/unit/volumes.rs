//! How a task gets the volumes of its app or job: where they are on the node, and how its unit mounts them.
//!
//! ```text
//!  <data_dir>/volumes/<id>/               the data; only root can enter `volumes`, and tasks do not see `data_dir`
//!                     <id>.json           whose it is
//!                     .views/<task>/<id>  the volume of another app or job, as a task without an image sees it
//! ```
//!
//! They are not state directories of systemd, which would move them when the kind of user changes, make an empty one in place of a
//! missing one, and give them to each reader.

use super::facts::NodeFacts;
use super::name::{container_name, sandbox_directory, unit_of_key};
use crate::model::cluster::permissions::{is_within, overlaps};
use crate::model::ids::{TaskId, VolumeId};
use crate::model::tasks::sandbox::{Manager, OF_DROVER, PropertyError, PropertyValue, plain_path};
use crate::model::tasks::task::TaskSpec;
use crate::model::volumes::standby::RoundMark;
use crate::model::volumes::volume::{VolumeOwner, VolumeRequest};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The directory among the volumes that has a directory of views for each task.
pub const VIEWS: &str = ".views";

/// Maximum length of an id, which is part of the names of files and units.
const ID_BYTES_MAX: usize = 128;

/// Maximum number of uncovered paths that a message names.
const UNCOVERED_MAX: usize = 8;

/// Where a task without an image cannot have a volume. systemd makes a missing mount point on the node, as root, and in these
/// an empty directory can have a meaning, or a link of any user can redirect it. The sandbox replaces or hides the others.
const OF_SYSTEM: &str = "/bin /boot /dev /efi /etc /fastboot /forcefsck /home /lib /lib32 /lib64 /libx32 /nix /proc /root /run \
                         /sbin /sys /system-update /tmp /usr /var/cache/apt /var/cache/private /var/crash /var/empty \
                         /var/lib/apt /var/lib/dpkg /var/lib/drover /var/lib/drover-apply /var/lib/nixos /var/lib/private \
                         /var/lib/rpm /var/lib/systemd /var/lock /var/log/journal /var/log/private /var/mail /var/run \
                         /var/spool /var/tmp";

/// A volume of a task that is to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedVolume {
    /// Whose it is.
    pub record: VolumeRecord,
    /// Its directory on the node.
    pub directory: String,
    /// Where the task sees it.
    pub path: String,
    /// Whether it belongs to the task's app or job, and not to a sidecar. Otherwise the task changes nothing about it but what it writes.
    pub is_own: bool,
    /// Whether the task may only read it.
    pub is_read_only: bool,
    /// Whether its directory may be made.
    pub is_new: bool,
    /// Whether other tasks may be writing it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_shared: bool,
    /// The part of it that a container mounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sub_path: Option<String>,
    /// Whether it gets none of the image's files.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub omits_image: bool,
}

/// The file beside a volume, for operators who have no masters to ask, and for masters that have lost its record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeRecord {
    /// The name of its directory.
    pub id: VolumeId,
    /// As users write it: `/shop/db:data:0`.
    pub volume: String,
    /// The group of its owner.
    pub group: String,
    /// Its limit.
    pub size_bytes: Option<u64>,
    /// The paths in it at which the task has an entry of `files`. The next start cleans up those that it no longer has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Set for the directory of a standby, until a task starts with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<RoundMark>,
    /// Set for a copy that `keepData` has made, until a task starts with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_kept: bool,
}

/// The directory with the volumes of a node.
pub fn volumes_directory(data_dir: &str) -> String {
    format!("{data_dir}/volumes")
}

/// The directory of a volume, whose id has passed [`is_volume_id`].
pub fn volume_path(data_dir: &str, id: &VolumeId) -> String {
    format!("{}/{id}", volumes_directory(data_dir))
}

/// The directory with the views of a task.
pub fn views_directory(data_dir: &str, task: &TaskId) -> String {
    format!("{}/{VIEWS}/{}", volumes_directory(data_dir), container_name(task))
}

/// Whether an id can be the name of a directory and a part of the name of a unit.
pub fn is_volume_id(id: &VolumeId) -> bool {
    let id = id.as_str();
    (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// Checks where a task wants a volume.
///
/// # Errors
/// The rule that it violates.
pub fn check_volume_path(path: &str, has_image: bool) -> Result<(), String> {
    let (is_absolute, relative) = (path.starts_with('/'), path.strip_prefix('/').unwrap_or(path));
    if relative.split('/').any(|name| matches!(name, "" | "." | "..")) || path.contains(char::is_control) {
        return Err("must be the path of a directory other than /, without '.' and '..'".into());
    }
    if has_image {
        return Ok(());
    }
    // systemd writes mounts to the unit's file without quotes.
    if !path.bytes().all(|b| b.is_ascii_alphanumeric() || b"/_.-+@".contains(&b)) {
        return Err("without an image it may only contain letters, digits and / _ . - + @".into());
    }
    if !is_absolute {
        // The task could replace a directory above the mount point by a link, which systemd would follow for a check.
        return if path.contains('/') { Err("a relative path must be one name, such as data".into()) } else { Ok(()) };
    }
    let hidden = path.starts_with("/.").then_some(path);
    match OF_SYSTEM.split_whitespace().chain(OF_DROVER.iter().copied()).chain(hidden).find(|other| overlaps(path, other)) {
        Some(other) => Err(format!(
            "without an image it cannot be in or above {other}: use a relative path, or one such as /data or /var/lib/NAME"
        )),
        None => Ok(()),
    }
}

/// The volumes of a task whose unit could be planned.
pub fn planned_volumes(spec: &TaskSpec, facts: &NodeFacts) -> Vec<PlannedVolume> {
    let plan = |request: &VolumeRequest| {
        let (bound, owner) = (request.bound.as_ref()?, VolumeOwner::of_task(spec)?);
        let volume = match request.created_for(&owner, spec.instance_number().unwrap_or(0)) {
            Some((owner, instance)) => owner.reference(&request.name, instance),
            None => format!("{}:{}", request.of.as_ref()?, request.name),
        };
        let mounted = spec.options.files.iter().filter(|file| !file.is_writable && request.sub_path.is_none());
        let files = mounted.filter_map(|file| file.path.strip_prefix(&request.path)?.strip_prefix('/'));
        let (group, files) = (owner.group().to_string(), files.map(str::to_owned).collect_vec());
        Some(PlannedVolume {
            record: VolumeRecord {
                id: bound.id.clone(),
                volume,
                group,
                size_bytes: request.size,
                files,
                standby: None,
                is_kept: false,
            },
            directory: volume_path(&facts.data_dir, &bound.id),
            path: request.path.clone(),
            is_own: request.is_own() && spec.owning_sidecar(request).is_none(),
            is_read_only: request.is_read_only,
            is_new: bound.is_new,
            is_shared: request.is_shared,
            sub_path: request.sub_path.clone(),
            omits_image: request.omits_image,
        })
    };
    spec.options.volumes.iter().filter_map(plan).collect_vec()
}

/// The first `VOLUME`s of an image that none of the mounts is at or above. Docker would keep their data.
pub fn uncovered_volumes<'a>(of_image: &'a [String], mounts: &[&str]) -> Vec<&'a str> {
    let is_covered = |path: &str| mounts.iter().any(|mount| std::path::Path::new("/").join(path).starts_with(mount));
    of_image.iter().map(String::as_str).filter(|path| !is_covered(path)).take(UNCOVERED_MAX).collect_vec()
}

/// The unit that holds the dynamic user of a task with volumes, and the one that prepares its directories. All tasks of an instance
/// have the same ones, on every node. The user's name is derived from the first, and systemd derives the id from that, so owners rarely change.
pub fn volume_unit_names(task: &TaskId, spec: &TaskSpec) -> (String, String) {
    let key = spec.user_key(task);
    let is_guest = spec.options.step_of.is_some() && !spec.options.volumes.iter().any(VolumeRequest::is_own);
    (unit_of_key("droverd-user-", key), unit_of_key("droverd-prepare-", if is_guest { task.as_str() } else { key }))
}

/// The limit of a task's own files in bytes, if it asks for one.
pub fn disk_limit(spec: &TaskSpec) -> Option<u64> {
    Some(spec.resources.disk_bytes).filter(|bytes| spec.options.is_disk_enforced && *bytes > 0)
}

/// Returns why this node cannot mount the volumes of a task. `own` are its directories of drover.
pub(super) fn check_volumes(spec: &TaskSpec, facts: &NodeFacts, own: &[&str]) -> Vec<PropertyError> {
    let has_image = spec.image.is_some();
    let check = |request: &VolumeRequest| {
        let path = request.path.as_str();
        check_volume_path(path, has_image)?;
        let written = spec.properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace());
        let is_of_node = !has_image && path.starts_with('/');
        let why = if !request.id().is_some_and(is_volume_id) {
            "the masters have not named a valid volume"
        } else if facts.manager == Manager::User && (is_of_node || request.is_read_only) {
            "this node runs tasks under a user's own systemd, which cannot mount: use a relative path, without readOnly"
        } else if is_of_node && own.iter().any(|own| overlaps(path, own)) {
            "it overlaps with a directory of drover on this node"
        } else if is_of_node && written.map(plain_path).any(|written| is_within(path, &written)) {
            "it cannot be in one of the ReadWritePaths"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    };
    let errors = spec.options.volumes.iter().filter_map(|request| Some(format!("{}: {}", request.path, check(request).err()?)));
    errors.map(|why| PropertyError { property: "volumes".into(), why }).collect_vec()
}

/// Adds the mounts of a task without an image to the properties of its unit.
pub(super) fn mount_volumes(
    properties: &mut BTreeMap<String, PropertyValue>,
    task: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
) {
    for volume in planned_volumes(spec, facts) {
        let source = match volume.is_own && !volume.is_shared {
            true => volume.directory,
            false => format!("{}/{}", views_directory(&facts.data_dir, task), volume.record.id),
        };
        bind(properties, source, &real_sandbox(task, spec, facts), &volume.path, volume.is_read_only);
    }
}

/// Lets a unit mount `source` at `path`. A relative one is in `sandbox`.
pub(super) fn bind(
    properties: &mut BTreeMap<String, PropertyValue>,
    source: String,
    sandbox: &str,
    path: &str,
    is_read_only: bool,
) {
    let target = if path.starts_with('/') { path.to_owned() } else { format!("{sandbox}/{path}") };
    let name = if is_read_only { "BindReadOnlyPaths" } else { "BindPaths" };
    if let PropertyValue::Binds(binds) = properties.entry(name.into()).or_insert_with(|| PropertyValue::Binds(Vec::new())) {
        binds.push((source, target, false));
    }
}

/// Where the directory of a task without an image is on the node. That of a dynamic user is behind a link.
pub fn real_sandbox(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> String {
    let private = if spec.user.is_none() && facts.manager == Manager::System { "/private" } else { "" };
    format!("{}{private}/{}", facts.state_root, sandbox_directory(task))
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::{UnitsPerSlice, plan};
    use super::*;
    use crate::model::ids::AppId;
    use crate::model::tasks::task::{Program, Workload};
    use crate::model::time::Timestamp;
    use crate::model::volumes::volume::BoundVolume;

    pub(in crate::node::unit) fn request(id: &str, path: &str, of: Option<&str>) -> VolumeRequest {
        VolumeRequest {
            name: "data".into(),
            path: path.into(),
            of: of.map(str::to_owned),
            is_read_only: of.is_some(),
            bound: Some(BoundVolume { id: VolumeId::new(id), is_new: false }),
            ..VolumeRequest::default()
        }
    }

    fn spec(volumes: Vec<VolumeRequest>) -> TaskSpec {
        let workload = Workload::App { app: AppId::parse("/shop/db").unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        spec.options.volumes = volumes;
        spec
    }

    #[test]
    fn a_unit_mounts_its_own_volumes_and_views_of_others() {
        let spec = spec(vec![request("a", "data", None), request("b", "/var/lib/x", None), request("c", "/in", Some("dump"))]);
        let unit = plan(&TaskId::new("db.1"), &spec, &NodeFacts::example(), &UnitsPerSlice::new()).unwrap();
        let properties: BTreeMap<_, _> = unit.properties.into_iter().collect();
        let bind = |from: &str, to: &str| (format!("/var/lib/droverd/volumes/{from}"), to.to_owned(), false);
        let own = vec![bind("a", "/var/lib/private/drover/db.1/data"), bind("b", "/var/lib/x")];
        assert_eq!(properties["BindPaths"], PropertyValue::Binds(own));
        let PropertyValue::Binds(read_only) = &properties["BindReadOnlyPaths"] else { panic!() };
        assert!(read_only.contains(&bind(".views/db.1/c", "/in")) && read_only.len() > 1, "{read_only:?}");
    }

    #[test]
    fn no_volume_covers_the_system() {
        for path in ["data", ".cache", "/data", "/srv", "/var/lib/redis", "/var/lib/postgresql/17/main", "/etcd"] {
            assert_eq!(check_volume_path(path, false), Ok(()), "{path}");
        }
        for path in ["a/b", "/etc/nologin", "/var", "/var/lib", "/var/lib/droverd/x", "/run/x", "/.autorelabel", "/a:b", "/a b"]
        {
            assert!(check_volume_path(path, false).is_err() && check_volume_path(path, true).is_ok(), "{path}");
        }
        for path in ["", "/", "..", "//etc", "/srv/../etc", "/a\nb"] {
            assert!(check_volume_path(path, false).is_err() && check_volume_path(path, true).is_err(), "{path}");
        }
    }

    #[test]
    fn the_node_checks_what_the_masters_assign() {
        let facts = NodeFacts { data_dir: "/srv/drover".into(), ..NodeFacts::example() };
        let of_user = NodeFacts { manager: Manager::User, ..NodeFacts::example() };
        for (facts, volume, why) in [
            (&facts, request("../agent", "data", None), "valid volume"),
            (&facts, VolumeRequest { bound: None, ..request("a", "data", None) }, "valid volume"),
            (&facts, request("a", "/srv", None), "a directory of drover"),
            (&facts, request("a", "/etc", None), "in or above /etc"),
            (&of_user, request("a", "/data", None), "cannot mount"),
            (&of_user, request("a", "data", Some("dump")), "cannot mount"),
        ] {
            let errors = plan(&TaskId::new("db.1"), &spec(vec![volume]), facts, &UnitsPerSlice::new()).unwrap_err();
            assert!(errors.len() == 1 && errors[0].why.contains(why), "{errors:?}");
        }
    }

    #[test]
    fn an_instance_keeps_its_user_when_it_moves_and_a_reader_has_another() {
        let user = |task: &str, id: &str, of| volume_unit_names(&TaskId::new(task), &spec(vec![request(id, "data", of)])).0;
        assert_eq!(user("db.1", "a", None), user("db.2", "a--1", None));
        assert_ne!(user("db.1", "a", None), user("db.1", "b", None));
        assert_ne!(user("db.1", "a", None), user("dump.1", "a", Some("db")));
    }
}
