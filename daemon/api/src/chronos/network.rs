//! The network of a job: drover's `network`, and Chronos' members in `container`.

use super::error::ValidationErrors;
use crate::container::check;
use crate::read::{Dialect, JsonField};
use crate::template::network::{self, NEEDS_IMAGE, NetworkMode};
use drover_core::model::cluster::network::ClusterNetwork;
use drover_core::model::ids::GroupId;
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::image::Container;
use drover_core::model::tasks::task_options::TaskOptions;
use std::collections::BTreeMap;

/// Sets the network of the job `at`, and validates its container. `before`: the network of the job that it replaces.
pub(super) fn read(
    at: &JsonField<'_>,
    before: Option<NetworkMode>,
    mut container: Option<&mut Container>,
    options: &mut TaskOptions,
    properties: &BTreeMap<String, String>,
    errors: &mut ValidationErrors,
) {
    let in_container = at.get("container").and_then(|container| read_in_container(&container, errors));
    let mode = NetworkMode::read(at, in_container, "'container'", errors).unwrap_or(NetworkMode::default_of(at, before));
    match (mode, container.as_deref_mut()) {
        (NetworkMode::Cluster, _) => options.network = Some(ClusterNetwork::default()),
        (NetworkMode::Host, _) => {}
        (NetworkMode::Bridge, Some(container)) => container.options.network = Network::Bridge(Vec::new()),
        (NetworkMode::None, Some(container)) => container.options.network = Network::None,
        (_, None) => errors.push("/network", NEEDS_IMAGE),
    }
    let group = options.group.clone().unwrap_or_else(GroupId::root);
    let reachable_from = at.get_own("reachableFrom").and_then(|list| network::read_reachable_from(&list, &group, errors));
    network::complete(options.network.as_mut(), reachable_from, properties, "", errors);
    if let Some(container) = container {
        let dropped = crate::docker::tolerate(&mut container.options, at, errors);
        let on_bridge = options.network.as_ref().map(|_| network::as_on_bridge(Some(&container.options), &[]));
        check(on_bridge.as_ref().unwrap_or(&container.options), Dialect::Chronos, "/container", "", errors);
        crate::docker::remove(&mut container.options, &dropped);
    }
}

fn read_in_container(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<NetworkMode> {
    let [network, name, infos] =
        ["network", "networkName", "networkInfos"].map(|member| at.get(member).filter(|value| !value.is_blank()));
    name.as_ref().and_then(|name| name.text(errors));
    for info in infos.as_ref().and_then(|infos| infos.list_up_to(1, errors)).unwrap_or_default() {
        check_info(&info, errors);
    }
    let named = name.or(infos);
    let mode = match network.and_then(|network| network.text(errors)).map(str::to_ascii_uppercase).as_deref() {
        None => return named.map(|_| NetworkMode::Cluster),
        Some("USER") => return Some(NetworkMode::Cluster),
        Some("HOST") => NetworkMode::Host,
        Some("BRIDGE") => NetworkMode::Bridge,
        Some("NONE") => NetworkMode::None,
        Some(_) => {
            errors.push("/container/network", "must be HOST, BRIDGE, USER or NONE");
            return None;
        }
    };
    if let Some(named) = named {
        named.error(errors, "means the cluster network: remove it, or use the network USER");
    }
    Some(mode)
}

fn check_info(at: &JsonField<'_>, errors: &mut ValidationErrors) {
    at.is_object(errors);
    let get = |member| at.get(member).filter(|value| !value.is_blank());
    get("name").and_then(|name| name.text(errors));
    if let Some(protocol) = get("protocol").filter(|protocol| *protocol.value != "IPv4") {
        protocol.error(errors, "must be IPv4: the cluster network has no IPv6");
    }
    for (member, why) in [
        ("labels", "is not supported: 'reachableFrom' says who reaches a run"),
        ("portMappings", "is not supported: a job has no host ports, and other tasks reach every port of a run at its address"),
    ] {
        get(member).into_iter().for_each(|value| value.error(errors, why));
    }
}
