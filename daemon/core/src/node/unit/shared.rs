//! The directories that a node shares with the frameworks of a role (`[agent.tasks.shared]`). A framework cannot send unit properties, so
//! each of its tasks without an image can write them without asking. A task may also name one as a volume.
//! An app without an image mounts paths of its node in the same way, if the node grants exactly these.

use super::facts::NodeFacts;
use super::volumes::{bind, check_volume_path, real_sandbox};
use crate::model::cluster::permissions::{EVERYTHING, Permissions, is_within, overlaps};
use crate::model::ids::TaskId;
use crate::model::tasks::container::HostVolume;
use crate::model::tasks::sandbox::{self, Manager, OF_DROVER, PropertyError, PropertyValue, SERVICES, plain_path};
use crate::model::tasks::task::{TaskSpec, Workload};
use itertools::Itertools;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// What the sandbox replaces or protects, besides the files of drover and the sockets of services.
const OF_SANDBOX: &[&str] = &["/dev", "/proc", "/sys", "/tmp", "/var/tmp", "/var/lib/drover", "/var/lib/private"];

/// Checks an absolute and normalised path that a node is to share.
///
/// # Errors
/// The rule that it violates.
pub fn check_shared_directory(path: &str) -> Result<(), String> {
    // systemd writes mounts to the unit's file without quotes.
    if !path.bytes().all(|b| b.is_ascii_alphanumeric() || b"/_.-+@".contains(&b)) {
        return Err(format!("{path:?} may only contain letters, digits and / _ . - + @"));
    }
    match OF_DROVER.iter().chain(OF_SANDBOX).chain(SERVICES).find(|other| overlaps(path, other)) {
        Some(other) => Err(format!("{path:?} cannot be in or above {other}: use a directory such as /srv/shared")),
        None => Ok(()),
    }
}

/// Checks a volume of a task without an image, as far as that does not depend on its node.
///
/// # Errors
/// The field with the rule that it violates.
pub fn check_host_volume(HostVolume { container_path, host_path, .. }: &HostVolume) -> Result<(), (&'static str, String)> {
    if !host_path.starts_with('/') {
        return Err(("host_path", "without an image it must be a directory that the node shares with the role".to_owned()));
    }
    if container_path == host_path {
        Ok(())
    } else {
        check_volume_path(container_path, false).map_err(|why| ("container_path", why))
    }
}

/// Returns the errors of the paths of the node that a program of an app mounts without an image, as far as they do not depend on its node.
pub fn check_paths_of_node(spec: &TaskSpec) -> Vec<String> {
    let options = &spec.options;
    let check = |index: usize, HostVolume { container_path, host_path, .. }: &HostVolume| {
        if !host_path.starts_with('/') {
            return Err("without an image the path of the node must be absolute".to_owned());
        }
        check_volume_path(host_path, true)?;
        check_shared_directory(host_path)?;
        if container_path != host_path {
            check_volume_path(container_path, false)?;
        }
        // The task could put a link in the way, which systemd would follow as root.
        let written = spec.properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace());
        let mut others: Vec<String> = written.map(plain_path).collect_vec();
        others.extend(options.host_volumes[..index].iter().map(|other| other.container_path.clone()));
        others.extend(options.volumes.iter().map(|other| other.path.clone()));
        others.extend(options.files.iter().map(|other| other.path.clone()));
        others.extend(spec.scratch_mounts().into_iter().map(|other| other.path));
        match others.iter().find(|other| !other.is_empty() && overlaps(container_path, other)) {
            Some(other) => {
                Err(format!("must not overlap with {other}, which is another mount, a file or one of the ReadWritePaths"))
            }
            None => Ok(()),
        }
    };
    let error = |(index, volume): (usize, &HostVolume)| {
        Some(format!("{} at {}: {}", volume.host_path, volume.container_path, check(index, volume).err()?))
    };
    options.host_volumes.iter().enumerate().filter_map(error).collect_vec()
}

/// What the node grants this task. Its container may have what is in a shared directory as a volume.
pub(super) fn permissions<'a>(spec: &TaskSpec, facts: &'a NodeFacts) -> Cow<'a, Permissions> {
    let mut permissions = Cow::Borrowed(&facts.permissions);
    for path in directories(spec, facts).into_iter().filter(|_| spec.image.is_some()) {
        permissions.to_mut().writable_volumes.entry(EVERYTHING.to_owned()).or_default().insert(path.to_owned());
    }
    permissions
}

/// Returns why a task cannot have its shared directories. `own` are the node's directories of drover.
pub(super) fn check(spec: &TaskSpec, facts: &NodeFacts, own: &[&str]) -> Vec<PropertyError> {
    let shared = directories(spec, facts);
    let is_own = |path: &str| own.iter().any(|own| overlaps(path, own));
    let is_of_framework = matches!(spec.workload, Workload::Framework { .. });
    let is_granted = |volume: &HostVolume| {
        let privilege = volume.privilege(&spec.template().scope());
        privilege.is_some_and(|privilege| facts.permissions.granted_tree(&privilege) == Some(volume.host_path.as_str()))
    };
    let check = |volume: &HostVolume| {
        let HostVolume { container_path, host_path, .. } = volume;
        // A task could replace what is in a shared directory by a link, which systemd would follow as root.
        let why = if let Err((field, why)) = check_host_volume(volume) {
            format!("{field} {why}")
        } else if !is_of_framework && !is_granted(volume) {
            format!(
                "without an image, this node must grant exactly {host_path}, and no directory above it ([agent.tasks] volumes or \
                 writable_volumes in its drover.toml)"
            )
        } else if !is_of_framework && is_own(host_path) {
            format!("{host_path} overlaps with a directory of drover on this node")
        } else if is_of_framework && !shared.contains(host_path.as_str()) {
            format!(
                "this node does not share exactly {host_path} with the role of the task ([agent.tasks.shared] in its drover.toml)"
            )
        } else if spec.options.host_volumes.iter().filter(|other| volume.overlaps(other)).count() > 1 {
            format!("{container_path} overlaps with another volume")
        } else if is_own(container_path) {
            format!("{container_path} overlaps with a directory of drover on this node")
        } else if facts.manager == Manager::User {
            "this node runs tasks under a user's own systemd, which cannot mount".to_owned()
        } else {
            return None;
        };
        Some(why)
    };
    let of_drover = shared.iter().filter(|path| is_own(path)).map(|path| format!("{path} overlaps with a directory of drover"));
    // systemd makes a missing mount point on the node, and would follow such a link, too.
    let moved = spec.options.host_volumes.iter().filter(|volume| volume.container_path != volume.host_path);
    let volumes = moved.map(|volume| &volume.container_path).chain(spec.options.volumes.iter().map(|volume| &volume.path));
    let mount_points = volumes.chain(spec.options.scratch.iter().map(|mount| &mount.path)).filter(|_| spec.image.is_none());
    let is_shared = |point: &&String| facts.permissions.shared.values().flatten().any(|path| is_within(point, path));
    let inside = mount_points.filter(is_shared).map(|point| format!("{point} is in a shared directory"));
    let of_app = if is_of_framework { Vec::new() } else { check_paths_of_node(spec) };
    let errors = spec.options.host_volumes.iter().filter_map(check).chain(of_app).chain(inside).chain(of_drover);
    errors.map(|why| PropertyError { property: "shared".into(), why }).collect_vec()
}

/// Adds the shared directories of a task without an image to the properties of its unit.
pub(super) fn add(properties: &mut BTreeMap<String, PropertyValue>, task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) {
    let mut unnamed = directories(spec, facts);
    for HostVolume { container_path, host_path, is_writable } in &spec.options.host_volumes {
        unnamed.remove(container_path.as_str());
        bind(properties, host_path.clone(), &real_sandbox(task, spec, facts), container_path, !is_writable);
    }
    if !unnamed.is_empty() {
        sandbox::append(properties, "ReadWritePaths", unnamed.into_iter().map(str::to_owned));
    }
}

/// The directories that the node shares with a task. Apps and jobs ask for what they need.
fn directories<'a>(spec: &TaskSpec, facts: &'a NodeFacts) -> BTreeSet<&'a str> {
    match &spec.workload {
        Workload::Framework { role, .. } => facts.permissions.shared_with(role),
        Workload::App { .. } | Workload::Run { .. } => BTreeSet::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::contents::tests::{facts, in_image, spec};
    use super::super::{ContainerPlan, UnitPlan, plan};
    use super::*;
    use crate::model::ids::{FrameworkId, FrameworkTaskId, Role};

    /// Plans a task of a framework, on a node that shares a directory with `eng`.
    fn check(role: &str, has_image: bool, volumes: &[(&str, &str, bool)]) -> Result<UnitPlan, String> {
        let (mut facts, mut spec) = (facts(), spec(&[], &[]));
        facts.permissions.shared = [(Role::new("eng"), ["/srv/eng".to_owned()].into())].into();
        let task = FrameworkTaskId::parse("t").unwrap();
        spec.workload = Workload::Framework { framework: FrameworkId::new("f"), task, role: Role::new(role) };
        let volume = |(inside, outside, is_writable): &(&str, &str, bool)| HostVolume {
            container_path: (*inside).to_owned(),
            host_path: (*outside).to_owned(),
            is_writable: *is_writable,
        };
        let volumes = volumes.iter().map(volume).collect();
        if has_image {
            spec = in_image(spec);
            spec.image.as_mut().unwrap().options.volumes = volumes;
        } else {
            spec.options.host_volumes = volumes;
        }
        plan(&TaskId::new("t.1"), &spec, &facts, &BTreeMap::new()).map_err(|errors| errors[0].why.clone())
    }

    /// The properties that name the directory.
    fn uses(plan: &UnitPlan) -> Vec<&str> {
        let all = plan.properties.iter().filter(|(_, value)| format!("{value:?}").contains("/srv/eng"));
        all.map(|(name, _)| name.as_str()).collect()
    }

    #[test]
    fn only_tasks_of_the_role_and_its_subroles_write_a_shared_directory() {
        for (role, expect) in [("eng", &["ReadWritePaths"][..]), ("eng/web", &["ReadWritePaths"]), ("engine", &[]), ("*", &[])]
        {
            assert_eq!(uses(&check(role, false, &[]).unwrap()), expect, "{role}");
        }
        let (mut facts, app) = (facts(), spec(&[], &[]));
        facts.permissions.shared = ["*", "apps"].map(|role| (Role::new(role), ["/srv/eng".to_owned()].into())).into();
        assert_eq!(uses(&plan(&TaskId::new("web.1"), &app, &facts, &BTreeMap::new()).unwrap()), [""; 0]);
    }

    #[test]
    fn a_task_without_an_image_mounts_exactly_a_shared_directory() {
        assert_eq!(uses(&check("eng", false, &[("data", "/srv/eng", true)]).unwrap()), ["BindPaths", "ReadWritePaths"]);
        assert_eq!(uses(&check("eng", false, &[("/srv/eng", "/srv/eng", false)]).unwrap()), ["BindReadOnlyPaths"]);
        for (role, inside, outside, expect) in [
            ("ops", "data", "/srv/eng", "this node does not share exactly /srv/eng"),
            ("eng", "data", "/srv/eng/a", "this node does not share exactly /srv/eng/a"),
            ("eng", "/srv/eng/a", "/srv/eng", "/srv/eng/a is in a shared directory"),
            ("eng", "/etc/a", "/srv/eng", "container_path without an image it cannot be in or above /etc"),
        ] {
            let error = check(role, false, &[(inside, outside, true)]).unwrap_err();
            assert!(error.starts_with(expect), "{error}");
        }
        let nested = check("eng", false, &[("/data", "/srv/eng", true), ("/data/l/new", "/srv/eng", true)]);
        assert_eq!(nested.unwrap_err(), "/data overlaps with another volume");
    }

    #[test]
    fn an_app_without_an_image_mounts_exactly_what_its_node_grants() {
        let mut facts = facts();
        facts.permissions.volumes = [("/".to_owned(), ["/srv/eng".to_owned()].into())].into();
        for (host_path, is_writable, expect) in [
            ("/srv/eng", false, "BindReadOnlyPaths"),
            ("/srv/eng", true, "may not write /srv/eng"),
            ("/srv/other", false, "may not read /srv/other"),
            ("/srv/eng/link", false, "must grant exactly /srv/eng/link"),
        ] {
            let mut app = spec(&[], &[]);
            app.options.host_volumes =
                vec![HostVolume { container_path: "in".into(), host_path: host_path.into(), is_writable }];
            let result = plan(&TaskId::new("web.1"), &app, &facts, &BTreeMap::new());
            let result = result.map_or_else(|errors| errors[0].why.clone(), |plan| uses(&plan).concat());
            assert!(result.contains(expect), "{result}");
        }
    }

    #[test]
    fn a_container_has_volumes_in_a_shared_directory() {
        let volumes = [("/data", "/srv/eng/a", true)];
        let plan: ContainerPlan = serde_json::from_str(&check("eng", true, &volumes).unwrap().environment.content).unwrap();
        assert_eq!(plan.trees, [Some("/srv/eng".to_owned())]);
        assert!(check("ops", true, &volumes).unwrap_err().contains("may not write /srv/eng/a"));
    }

    #[test]
    fn what_the_sandbox_protects_cannot_be_shared() {
        for path in ["/", "/etc", "/run", "/run/dbus", "/tmp/a", "/var/lib", "/var/lib/drover/a", "/srv/a b"] {
            assert!(check_shared_directory(path).is_err(), "{path}");
        }
        assert_eq!(check_shared_directory("/srv/shared"), Ok(()));
    }
}
