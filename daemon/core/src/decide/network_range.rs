//! Which of the configured settings the cluster network can get, for the leader and for problems.
//!
//! A range can be replaced by one that includes the network's first range and all subnets of nodes. All addresses then stay. Any other
//! range renumbers the network, and waits until no task has an address.

use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::AgentInfo;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::NetworkSettings;
use crate::state::ClusterState;
use std::net::IpAddr;

/// Why the network keeps its range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The configured range has other subnets.
    #[error(
        "tasks have addresses that would change. Set a range that includes the present one, with the same node_prefix, or stop these tasks"
    )]
    Addresses,
    /// The masters would not agree on the subnets.
    #[error("the cluster version is too old for a range that grows. Raise it with `drover cluster raise-version`")]
    ClusterVersion,
    /// This node would disconnect its tasks.
    #[error("the drover of node {0} is too old for a range that grows. Upgrade it")]
    OldNode(String),
    /// Other nodes would no longer reach this node.
    #[error("node {0} has its own address {1} in that range. Set a range without the addresses of nodes")]
    NodeInside(String, IpAddr),
}

/// The settings that a network with the `current` ones is to get, and why they lack the `configured` range.
pub fn settings(
    state: &ClusterState,
    current: &NetworkSettings,
    configured: &NetworkSettings,
) -> (NetworkSettings, Option<Obstacle>) {
    let obstacle = match configured.continuing(current).filter(|continued| state.keeps_addresses(continued)) {
        Some(continued) => match (continued.range != current.range).then(|| obstacle(state, &continued)).flatten() {
            Some(obstacle) => obstacle,
            None => return (continued, None),
        },
        None => Obstacle::Addresses,
    };
    // A renumbering needs neither the cluster version nor the nodes' release, but no task must have an address.
    if !state.has_task_addresses() && !matches!(obstacle, Obstacle::NodeInside(..)) {
        return (*configured, None);
    }
    let NetworkSettings { range, node_prefix, first_range, .. } = *current;
    (NetworkSettings { range, node_prefix, first_range, ..*configured }, Some(obstacle))
}

/// Keeps the tasks of the network away from a node that connects with an older release after the range has grown. That node expects the
/// addresses of apps in another part of the range.
pub(crate) fn exclude_old_node(state: &ClusterState, info: &mut AgentInfo) {
    if state.network.is_some_and(|settings| settings.first_range.is_some())
        && !info.can(Ability::LargeNetworks)
        && let Some(network) = &mut info.network
    {
        network.problem = Some("its drover is too old for a range that has grown; install the newer one there".to_owned());
    }
}

fn obstacle(state: &ClusterState, settings: &NetworkSettings) -> Option<Obstacle> {
    if !state.has(Feature::GrownNetworks) {
        return Some(Obstacle::ClusterVersion);
    }
    state.agents.values().find_map(|agent| {
        let (info, endpoint) = (&agent.info, agent.info.network.as_ref().and_then(|network| network.endpoint));
        let mut addresses = info.address.into_iter().chain(endpoint.map(|endpoint| endpoint.ip()));
        match addresses.find(|address| matches!(address, IpAddr::V4(address) if settings.range.contains(*address))) {
            Some(address) => Some(Obstacle::NodeInside(info.host.clone(), address)),
            None => (info.network.is_some() && !info.can(Ability::LargeNetworks)).then(|| Obstacle::OldNode(info.host.clone())),
        }
    })
}
