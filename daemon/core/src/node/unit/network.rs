//! What the unit of a task needs for the [cluster network](crate::model::cluster::network) and its names.
//!
//! Before the start, the agent has the task's namespace made, and writes its [`names_directory`]. Without an image, systemd puts the task
//! into that namespace and mounts the files. With an image, `droverd image run` connects the container and copies them. All tasks of
//! an instance with steps are in one namespace, as a task without an image is.

use super::facts::NodeFacts;
use super::name::{container_name, held_network};
use crate::model::apps::sidecar::StepKind;
use crate::model::ids::TaskId;
use crate::model::tasks::sandbox::{PropertyError, PropertyValue, parse_bool};
use crate::model::tasks::task::TaskSpec;
use std::collections::BTreeMap;

/// The configuration of the C library's resolver.
pub const RESOLV_CONF: &str = "/etc/resolv.conf";

/// The names that the C library finds without the resolver.
pub const HOSTS: &str = "/etc/hosts";

/// The file in a [`names_directory`] that replaces it.
pub const NAMES_HOSTS: &str = "hosts";

/// The files in a [`names_directory`], with the same content. They have the names of those of systemd-resolved.
pub const NAMES_FILES: [&str; 2] = ["resolv.conf", "stub-resolv.conf"];

/// Directory below [`NodeFacts::runtime`] with each [`names_directory`].
pub const NAMES: &str = "names";

/// Tasks are ordered after it, and the units of the cluster network before it.
pub const NETWORK_TARGET: &str = "network.target";

/// The directory with the network namespaces of tasks without an image.
const NAMESPACES: &str = "/run/drover-network/tasks";

/// The files of systemd-resolved, to which [`RESOLV_CONF`] may link, and the socket at which nss-resolve would ask it instead.
const OF_RESOLVED: &str = "/run/systemd/resolve";

/// The directory with the [`NAMES_FILES`] of a task. `runtime` is [`NodeFacts::runtime`].
pub fn names_directory(task: &TaskId, runtime: &str) -> String {
    format!("{runtime}/{NAMES}/{}", container_name(task))
}

/// The file that a task without an image sees at `path`: [`RESOLV_CONF`] or [`HOSTS`]. `None`: it has that of its node, or one from its definition.
pub fn mounted_names(path: &str, task: &TaskId, spec: &TaskSpec, runtime: &str) -> Option<String> {
    let has_own = spec.options.files.iter().any(|file| file.path == path || file.path == RESOLV_CONF);
    let is_mounted = spec.uses_cluster_resolver() && spec.image.is_none() && !has_own;
    is_mounted.then(|| path.replacen("/etc", &names_directory(spec.assigned_task(task), runtime), 1))
}

/// Returns why a task cannot be on the cluster network.
pub(super) fn check(spec: &TaskSpec) -> Option<PropertyError> {
    if spec.options.egress.is_some() && spec.options.network.is_none() {
        return Some(PropertyError { property: "egress".into(), why: "it needs the cluster network".into() });
    }
    let why = match spec.options.network.as_ref()?.address {
        None => "the leader has given it no address",
        Some(_) if spec.is_executor() => "an executor must be in its node's network, where it reaches the agent",
        Some(_) if spec.properties.get("PrivateNetwork").is_some_and(|text| parse_bool(text.trim()) == Some(true)) => {
            "a task on the cluster network cannot have PrivateNetwork=yes"
        }
        Some(_) => return None,
    };
    Some(PropertyError { property: "network".into(), why: why.into() })
}

/// The variables with a task's address. The second is that of Mesos.
pub(super) fn variables(spec: &TaskSpec) -> Vec<(String, String)> {
    let Some(address) = spec.cluster_address() else { return Vec::new() };
    ["DROVER_IP", "MESOS_CONTAINER_IP"].map(|name| (name.to_owned(), address.to_string())).into()
}

/// The property with which a task keeps the network while it stops at a shutdown.
pub(super) fn order(spec: &TaskSpec) -> Option<(String, PropertyValue)> {
    spec.uses_cluster_resolver().then(|| ("After".to_owned(), PropertyValue::Texts(vec![NETWORK_TARGET.to_owned()])))
}

/// The network namespace that exists before a task starts. A container that is alone in its instance makes its own.
pub(super) fn namespace(task: &TaskId, spec: &TaskSpec) -> Option<String> {
    match spec.options.network {
        Some(_) if spec.image.is_some() && !spec.is_one_of_several() => None,
        Some(_) => Some(format!("{NAMESPACES}/{}", container_name(spec.assigned_task(task)))),
        None => spec.network_holder(task).map(|holder| held_network(&holder)),
    }
}

/// The properties that put the unit of a task into its [`namespace`], or that make the one which it holds.
pub(super) fn join(task: &TaskId, spec: &TaskSpec) -> Vec<(String, PropertyValue)> {
    let flag = |name: &str, is_set| (name.to_owned(), PropertyValue::Bool(is_set));
    match spec.step_kind() {
        // Since version 254, systemd would also give it mounts of its own, between which no file can be renamed.
        Some(StepKind::Network) => vec![flag("PrivateNetwork", true), flag("PrivateMounts", false)],
        _ => Vec::from_iter(namespace(task, spec).map(|path| ("NetworkNamespacePath".to_owned(), PropertyValue::Text(path)))),
    }
}

/// Adds the properties of a task without an image. What the sandbox hides must be in them already.
pub(super) fn add(properties: &mut BTreeMap<String, PropertyValue>, task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) {
    use PropertyValue as V;
    let mounted = |path: &str| mounted_names(path, task, spec, &facts.runtime);
    let Some(file) = mounted(RESOLV_CONF) else { return };
    if let V::Binds(binds) = properties.entry("BindReadOnlyPaths".to_owned()).or_insert_with(|| V::Binds(Vec::new())) {
        // A mount over one of systemd-resolved's files would end when it replaces that file.
        if let Some((source, ..)) = binds.iter_mut().find(|(_, target, _)| target == OF_RESOLVED) {
            *source = names_directory(spec.assigned_task(task), &facts.runtime);
        }
        binds.push((file, RESOLV_CONF.to_owned(), false));
        // After an upgrade, a check can start before the agent has written it.
        binds.extend(mounted(HOSTS).map(|file| (file, HOSTS.to_owned(), true)));
    }
}

/// Gives the unit with the downloads of a task the same names. It has neither the task's image nor its files.
pub(super) fn add_to_download(
    properties: &mut BTreeMap<String, PropertyValue>,
    task: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
) {
    if spec.uses_cluster_resolver() {
        let mut plain = TaskSpec { image: None, ..spec.clone() };
        plain.options.files.clear();
        add(properties, task, &plain, facts);
        // nscd would resolve them with the node's file.
        if let Some(PropertyValue::Texts(hidden)) = properties.get_mut("InaccessiblePaths") {
            hidden.push("-/run/nscd".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::contents_tests::{facts, in_image, spec};
    use super::super::{ContainerPlan, UnitPlan, UnitsPerSlice, plan};
    use super::*;
    use crate::model::cluster::network::ClusterNetwork;

    fn planned(spec: &TaskSpec) -> Result<UnitPlan, Vec<PropertyError>> {
        let facts = NodeFacts { api: Some("127.0.0.1:7070".into()), ..facts() };
        plan(&TaskId::new("t.1"), spec, &facts, &UnitsPerSlice::new())
    }

    fn on_network() -> TaskSpec {
        let mut spec = spec(&[], &[]);
        spec.options.network = Some(ClusterNetwork { address: Some([10, 208, 0, 3].into()), ..ClusterNetwork::default() });
        spec
    }

    #[test]
    fn a_task_without_an_image_gets_a_namespace_and_the_resolver_as_far_as_it_uses_them() {
        let mut with_names = spec(&[], &[]);
        with_names.options.has_cluster_names = true;
        for (spec, has_namespace, has_names) in
            [(spec(&[], &[]), false, false), (with_names, false, true), (on_network(), true, true)]
        {
            let UnitPlan { properties, environment, .. } = planned(&spec).unwrap();
            let properties: BTreeMap<_, _> = properties.into_iter().collect();
            let PropertyValue::Binds(binds) = &properties["BindReadOnlyPaths"] else { panic!("{properties:?}") };
            let own = binds.iter().filter(|(source, ..)| source.starts_with("/run/drover/names/t.1"));
            let targets: Vec<&str> = own.map(|(_, target, _)| target.as_str()).collect();
            assert_eq!(targets, if has_names { vec![OF_RESOLVED, RESOLV_CONF, HOSTS] } else { Vec::new() });
            assert_eq!(properties.contains_key("NetworkNamespacePath"), has_namespace);
            assert_eq!(properties.contains_key("After"), has_names);
            assert_eq!(environment.content.contains("DROVER_IP=\"10.208.0.3\""), has_namespace);
            assert_eq!(environment.content.contains("DROVER_ADDR"), !has_namespace, "it is on the node's loopback interface");
        }
    }

    #[test]
    fn the_program_that_starts_a_container_stays_in_the_network_of_the_node() {
        let unit = planned(&in_image(on_network())).unwrap();
        assert!(unit.properties.iter().all(|(name, _)| name != "NetworkNamespacePath"));
        let read: ContainerPlan = serde_json::from_str(&unit.environment.content).unwrap();
        assert_eq!(read.cluster_address, Some([10, 208, 0, 3].into()));
        assert_eq!(read.resolv_conf.as_deref(), Some("/run/drover/names/t.1/resolv.conf"));
        assert!(read.env.contains_key("DROVER_IP") && !read.env.contains_key("DROVER_ADDR"));
    }

    #[test]
    fn a_task_has_only_one_network() {
        let spec = TaskSpec { properties: [("PrivateNetwork".to_owned(), "yes".to_owned())].into(), ..on_network() };
        assert_eq!(planned(&spec).unwrap_err()[0].property, "network");
    }
}
