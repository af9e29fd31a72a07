//! Explains why an app, job or task is not running, with the reasons of each node.

use super::{ApiVersion, End, Subject, Time, Warning};
use serde::{Deserialize, Serialize};

/// Response of `GET /why/…`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Why {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The requested app, job or task.
    pub subject: Subject,
    /// Desired number of instances or runs.
    pub wanted: u32,
    /// Running instances or runs.
    pub running: u32,
    /// Instances of the current configuration that have passed the settling time.
    #[serde(default)]
    pub up: u32,
    /// Launches that wait for resources.
    #[serde(default)]
    pub waiting: Vec<Waiting>,
    /// Why edges do not serve the app.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_served: Vec<NotServed>,
    /// Problems that do not stop its tasks: with its certificates, and with `test=true` those of the cluster network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// How the last instances of the app have ended, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<End>,
    /// What the present `egress` has refused to its tasks, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedTarget>,
    /// The reason in one or two sentences.
    pub summary: String,
}

/// Something outside the cluster network that tasks have tried to reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RefusedTarget {
    /// `192.0.2.1:25/tcp`, `192.0.2.1/icmp`, or a name that was not resolved.
    pub target: String,
    /// Host name of the node that has this address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The number of attempts. There may have been more.
    pub count: u64,
    /// The time of the last attempt, to within some seconds.
    pub last_at: Time,
}

/// A reason why an edge does not serve an app as its labels ask.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NotServed {
    /// Path in the app's definition, `/labels/HAPROXY_0_PATH`.
    pub path: String,
    /// What is wrong, and how to fix it.
    pub message: String,
    /// Host names of the affected edges. Empty if the reason applies to all edges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<String>,
}

/// Identical launches that wait for resources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Waiting {
    /// Requirements: `cpus 4, mem 16G, rack unlike r2`.
    pub request: String,
    /// Number of launches.
    #[serde(default = "one")]
    pub count: u32,
    /// When they were requested.
    pub since: Time,
    /// Why drover does not look for a node yet, if so: back-off, another run of the job, or no nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<String>,
    /// The nodes that cannot run it, and those where it failed lately.
    #[serde(default)]
    pub nodes: Vec<NodeReasons>,
}

fn one() -> u32 {
    1
}

/// The reasons against a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeReasons {
    /// Host name.
    pub node: String,
    /// At least one reason.
    pub reasons: Vec<NodeReason>,
}

/// A reason against a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeReason {
    /// Type of the reason in one word: `cpus`, `mem`, `disk`, `gpus`, `device`, `ports`, `constraint`, `role`, `unreachable`, `cordoned`,
    /// `systemd`, `tasks`. With `failures` the node is still used if no other can run the task.
    pub kind: String,
    /// The reason as text: `mem: 16384 MiB needed, 11468 MiB free`.
    pub message: String,
}
