//! The cluster network: its settings, the subnets of the nodes, and tests from node to node.

use super::{ApiVersion, Warning};
use serde::{Deserialize, Serialize};

/// Response of `GET /network`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Network {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Whether something has used it. Until then no node has a subnet, and the settings are those that the leader would apply.
    pub in_use: bool,
    /// Its addresses: `10.208.0.0/12`.
    pub range: String,
    /// Number of nodes for which the range has a subnet.
    pub nodes_max: u32,
    /// Number of tasks for which a subnet has an address.
    pub tasks_per_node_max: u32,
    /// How packets get from node to node: `wireguard` or `routes`.
    pub transport: String,
    /// WireGuard's UDP port, if that is the transport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The configured MTU. `None`: each node derives it from its routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u16>,
    /// All nodes, by name.
    pub nodes: Vec<NetworkNode>,
    /// The problems that the leader knows without a test.
    pub warnings: Vec<Warning>,
}

/// A node's part of the cluster network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NetworkNode {
    /// Agent id.
    pub id: String,
    /// Host name.
    pub name: String,
    /// The addresses of its tasks: `10.208.2.0/23`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<String>,
    /// Number of tasks that have an address, including expunged ones that may still be running.
    pub tasks: u32,
    /// Where other nodes send its packets: an address, with WireGuard also a port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Its WireGuard key in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Why no further task on the network can be launched there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// Response of `GET /network/test`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NetworkTest {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// What was tested. In a large cluster, these are not all pairs of nodes.
    pub paths: Vec<NetworkPath>,
    /// The problems that the test has found, and those that the leader knows without it.
    pub warnings: Vec<Warning>,
}

/// The result of a test from one node to another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NetworkPath {
    /// Host name of the node that has sent packets.
    pub from: String,
    /// Host name of the other node.
    pub to: String,
    /// The size of the largest packet that tasks on the first node send, in bytes.
    pub mtu: u16,
    /// The largest of the tested sizes that got a response. `None`: none did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_packet: Option<u16>,
    /// The time until that response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_micros: Option<u64>,
}
