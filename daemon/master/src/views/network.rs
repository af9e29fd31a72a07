//! `GET /network`, and the warnings about the cluster network that follow from the state.

use super::problem_list::{Kind, Problems, warning};
use super::words::sentence;
use drover_api::drover::{ApiVersion, Network, NetworkNode, Severity, SubjectKind, Warning};
use drover_core::decide::network_range;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::network::{NetworkSettings, NoAddress, Transport};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::net::SocketAddr;

const UNSUPPORTED: &str = "it lacks ip, nft, wg or conntrack, has [agent.network] enable = false, or runs an earlier release";

/// `configured`: the settings of this master.
pub(crate) fn network(state: &ClusterState, configured: &NetworkSettings) -> Network {
    let settings = state.network_settings().unwrap_or(configured);
    let to_api = |agent: &Agent| NetworkNode {
        id: agent.info.id.to_string(),
        name: agent.info.host.clone(),
        subnet: agent.addresses.as_ref().map(|addresses| addresses.subnet.to_string()),
        tasks: agent.addresses.as_ref().map_or(0, |addresses| addresses.used()),
        endpoint: endpoint_of(agent, settings),
        public_key: agent.info.network.as_ref().and_then(|network| network.public_key.clone()),
        problem: agent.info.network.as_ref().map_or_else(|| Some(UNSUPPORTED.to_owned()), |_| problem_of(state, agent)),
    };
    let mut nodes: Vec<NetworkNode> = state.agents.values().map(to_api).collect_vec();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    Network {
        api_version: ApiVersion,
        in_use: state.is_network_in_use(),
        range: settings.range.to_string(),
        nodes_max: state.nodes_max(settings),
        tasks_per_node_max: settings.subnet(0).task_count(),
        transport: settings.transport.as_str().to_owned(),
        port: (settings.transport == Transport::Wireguard).then_some(settings.port),
        mtu: settings.mtu,
        nodes,
        warnings: network_warnings(state, configured),
    }
}

/// Where other nodes send the packets for a node.
pub(crate) fn endpoint_of(agent: &Agent, settings: &NetworkSettings) -> Option<String> {
    let own = agent.info.network.as_ref()?.endpoint;
    let address = own.map(|own| own.ip()).or(agent.info.address)?;
    let port = own.map(|own| own.port()).filter(|port| *port != 0).unwrap_or(settings.port);
    Some(match settings.transport {
        Transport::Wireguard => SocketAddr::new(address, port).to_string(),
        Transport::Routes => address.to_string(),
    })
}

/// Settings that do not apply yet, apps without an address, and nodes on which no task gets an address.
pub(crate) fn network_warnings(state: &ClusterState, configured: &NetworkSettings) -> Vec<Warning> {
    let mut problems = Problems::default();
    add(state, configured, &mut problems);
    problems.to_api()
}

pub(super) fn add(state: &ClusterState, configured: &NetworkSettings, problems: &mut Problems) {
    let Some(settings) = state.network_settings() else { return };
    if let (_, Some(obstacle)) = network_range::settings(state, settings, configured) {
        let message =
            format!("the cluster network keeps the range {} with node_prefix {}", settings.range, settings.node_prefix);
        problems.add_named(
            Kind::NetworkBroken,
            "",
            Warning {
                because: Some(format!(
                    "[master.network] has {} with node_prefix {}.",
                    configured.range, configured.node_prefix
                )),
                next: Some(format!("That does not apply, because {obstacle}.")),
                remedy: Some("drover network".to_owned()),
                ..warning(SubjectKind::Cluster, "", Severity::Warning, message)
            },
        );
    }
    let has_none_left =
        state.has(Feature::AppAddresses) && state.app_range.as_ref().is_none_or(|range| range.free_count() == 0);
    let mut on_network = state.apps.values().map(|record| &record.app).filter(|app| app.options.network.is_some());
    if has_none_left && let Some(app) = on_network.find(|app| !state.app_addresses.contains_key(&app.id)) {
        let because = match settings.app_range() {
            Some(range) if state.app_range.is_some() => format!("Other apps have all addresses of {range}."),
            Some(range) => format!("They would be in {range}, where a node has its subnet."),
            None => format!("The range {} has fewer than four subnets.", settings.range),
        };
        let message = format!("apps such as {} have no address of their own", app.id);
        problems.add_named(
            Kind::NetworkBroken,
            "app addresses",
            Warning {
                because: Some(because),
                next: Some(
                    "Their names list the instances, until the network is renumbered with a larger range in [master.network]."
                        .to_owned(),
                ),
                remedy: Some("drover network".to_owned()),
                ..warning(SubjectKind::Cluster, "", Severity::Warning, message)
            },
        );
    }
    let up = state.agents.values().filter(|agent| agent.is_up());
    problems.add(
        Kind::NetworkBroken,
        up.filter_map(|agent| Some((&agent.info, problem_of(state, agent)?))).collect_vec(),
        |(info, problem)| {
            let host = &info.host;
            // A full subnet or range breaks no route.
            let is_broken_edge = info.is_edge && info.network.as_ref().is_some_and(|network| network.problem.is_some());
            let (severity, message, of_edge) = match is_broken_edge {
                true => (
                    Severity::Error,
                    format!("edge {host} may not reach the apps on the cluster network"),
                    "It responds with 503 for those that it does not reach. ",
                ),
                false => (Severity::Warning, format!("node {host} gives no task an address"), ""),
            };
            Some(Warning {
                because: Some(sentence(&problem)),
                next: Some(format!("{of_edge}Tasks on the cluster network start on other nodes, or wait.")),
                remedy: Some("drover network".to_owned()),
                ..warning(SubjectKind::Node, host, severity, message)
            })
        },
    );
}

fn problem_of(state: &ClusterState, agent: &Agent) -> Option<String> {
    let range = state.network_settings()?.range;
    let reason = match agent.no_address()? {
        // Otherwise it is about to get one.
        NoAddress::NoSubnet => state.is_range_full().then_some(NoAddress::RangeFull(range))?,
        reason => reason,
    };
    Some(reason.cause())
}
