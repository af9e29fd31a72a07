//! The choice of a network, and who may reach a task on the cluster network, for apps and jobs.

use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::network::{ClusterNetwork, REACHABLE_FROM_MAX, Scope};
use drover_core::model::ids::GroupId;
use drover_core::model::tasks::container::{ContainerOptions, Network, PortMapping};
use drover_core::model::tasks::image::Container;
use drover_core::model::tasks::sandbox;
use drover_core::model::tasks::task_options::TaskOptions;
use std::collections::{BTreeMap, BTreeSet};

/// The name of the cluster network, for the APIs in which networks have names. In a request, every name means it.
pub const CLUSTER_NETWORK: &str = "cluster";

/// A network, without its ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NetworkMode {
    Cluster,
    Host,
    Bridge,
    None,
}

impl NetworkMode {
    /// That of an app or a job.
    pub(crate) fn of(container: Option<&Container>, options: &TaskOptions) -> Self {
        match container.map(|container| &container.options.network) {
            _ if options.network.is_some() => Self::Cluster,
            None | Some(Network::Host) => Self::Host,
            Some(Network::Bridge(_)) => Self::Bridge,
            Some(Network::None) => Self::None,
        }
    }

    /// That of a definition `at` that names none. `image` means the cluster network, unless the cluster lacks it, or the app or job was
    /// in its node's network `before`: applying the same file again must not move it. Neither does a change to the longer spelling of its image.
    /// `system` always means the cluster network.
    pub(crate) fn default_of(at: &JsonField<'_>, before: Option<Self>) -> Self {
        let has_long_image =
            || ["/container/image", "/container/docker/image"].iter().any(|path| at.value.pointer(path).is_some());
        let is_for_cluster = match at.get_own("image") {
            _ if super::system::member(at).is_some() => true,
            Some(_) => at.cluster_has(Feature::ClusterNetwork) && before != Some(Self::Host),
            None => at.is_own() && before == Some(Self::Cluster) && has_long_image(),
        };
        if is_for_cluster { Self::Cluster } else { Self::Host }
    }

    /// Reads `network` of the app or job `at`. `other`: what the members of Marathon or Chronos say, which have the name `other_name`.
    pub(crate) fn read(
        at: &JsonField<'_>,
        other: Option<Self>,
        other_name: &str,
        errors: &mut ValidationErrors,
    ) -> Option<Self> {
        let Some(network) = at.get_own("network") else { return other };
        let mode = match network.text(errors) {
            None => return other,
            Some(CLUSTER_NETWORK) => Self::Cluster,
            Some("host") => Self::Host,
            Some("bridge") => Self::Bridge,
            Some("none") => Self::None,
            Some(_) => {
                network.error(errors, "must be cluster, host, bridge or none; there is one cluster network, for all groups");
                // The one that causes no further errors.
                return other.or(Some(Self::Cluster));
            }
        };
        if other.is_some_and(|other| other != mode) {
            network.error(errors, format!("must be the same network as in {other_name}; remove one of them"));
        }
        Some(mode)
    }
}

/// The error of a `network` that needs an image.
pub(crate) const NEEDS_IMAGE: &str = "must be cluster or host: only a task with an image has a bridge, or no network";

/// Reads `reachableFrom` of an app or a job in `group`.
pub(crate) fn read_reachable_from(at: &JsonField<'_>, group: &GroupId, errors: &mut ValidationErrors) -> Option<Vec<Scope>> {
    let items = at.list_up_to(REACHABLE_FROM_MAX, errors)?;
    let read = |item: &JsonField<'_>| Scope::resolve(item.text(errors)?, group).map_err(|bad| item.error(errors, bad.0)).ok();
    Some(items.iter().filter_map(read).collect::<BTreeSet<_>>().into_iter().collect())
}

/// Sets who may reach the app or job at `path`, and rejects what its `network` excludes.
pub(crate) fn complete(
    network: Option<&mut ClusterNetwork>,
    reachable_from: Option<Vec<Scope>>,
    properties: &BTreeMap<String, String>,
    path: &str,
    errors: &mut ValidationErrors,
) {
    let Some(network) = network else {
        if reachable_from.is_some_and(|scopes| !scopes.is_empty()) {
            let why = "needs network = \"cluster\": in another network, drover does not limit who reaches a task";
            errors.push(&format!("{path}/reachableFrom"), why);
        }
        return;
    };
    if let Some(scopes) = reachable_from {
        network.reachable_from = scopes;
    }
    if sandbox::has_private_network(properties) {
        errors.push(&format!("{path}/unit/PrivateNetwork"), "must be left out: it would cut the task off the cluster network");
    }
}

/// The options to validate for a task on the cluster network: the rules for ports and parameters are those of a bridge.
pub fn as_on_bridge(options: Option<&ContainerOptions>, mappings: &[PortMapping]) -> ContainerOptions {
    ContainerOptions { network: Network::Bridge(mappings.to_vec()), ..options.cloned().unwrap_or_default() }
}
