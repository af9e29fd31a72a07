//! What the loss of a node would cost.

use super::{ApiVersion, Time, VolumeStandby, is_zero};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `/losses`. The request changes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Losses {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The loss of each node alone, by name.
    pub nodes: Vec<NodeLoss>,
    /// Number of further nodes, for which the request had no time. Repeat it with a higher `offset`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: u32,
}

/// What happens if one machine is lost, and does not return.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeLoss {
    /// Its name.
    pub node: String,
    /// The worst of what follows.
    pub outcome: LossOutcome,
    /// The masters with a vote. They need a majority.
    pub masters: Remaining,
    /// The admitted edges. One is needed if the cluster has any.
    pub edges: Remaining,
    /// The apps with instances there, without those with `everyNode`.
    pub apps: Vec<LostApp>,
    /// The apps with `everyNode` that have an instance there. It needs no replacement.
    pub every_node: Vec<String>,
    /// The jobs whose runs would fit on no other node.
    pub jobs: Vec<LostJob>,
    /// The volumes there that an app or a job uses.
    pub volumes: Vec<LostVolume>,
    /// Number of runs, one-off tasks and tasks of frameworks that are lost with it.
    pub other_tasks: u32,
}

/// How bad the loss of a node is, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum LossOutcome {
    /// Everything starts again on other nodes.
    #[default]
    Recovers,
    /// The same, except for what waits for its data on the node.
    Waits,
    /// Something else gets no replacement, an app of several instances keeps none that works, or the majority or the last edge is lost.
    Fails,
}

/// How many machines with a role are left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Remaining {
    /// How many the cluster has, also those that are down now.
    pub total: u32,
    /// How many work after the loss.
    pub remaining: u32,
    /// How many have to work.
    pub needed: u32,
}

/// The instances of an app on a lost node. `lost` is the sum of `moves`, `waiting` and `unplaced`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LostApp {
    /// App id.
    pub app: String,
    /// Number of instances on the node.
    pub lost: u32,
    /// Number of instances on other nodes, without the `failing` ones. Without any, the app is down until a replacement is up.
    pub remaining: u32,
    /// Number of instances on other nodes that run, and do not pass their checks now.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub failing: u32,
    /// Number of replacements by the name of their node.
    pub moves: BTreeMap<String, u32>,
    /// How long its `unreachableStrategy` or its `standby.failover` delays these, in milliseconds.
    pub delay_ms: u64,
    /// Number of instances that wait for their data on the node.
    pub waiting: u32,
    /// Number of instances that get no replacement for another reason.
    pub unplaced: u32,
    /// That reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// The paths of the node that the instances write, separated by spaces. No backup has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paths: Option<String>,
}

/// A job that can only run on a lost node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostJob {
    /// Job name.
    pub job: String,
    /// Why it fits on no other node.
    pub because: String,
}

/// A volume on a lost node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LostVolume {
    /// Its name, such as `/shop/db:data:0`.
    pub volume: String,
    /// The moment of its newest backup. Left out if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backed_up_at: Option<Time>,
    /// Its standby, if that has a whole round.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<VolumeStandby>,
    /// Whether the leader promotes that without a command.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_over: bool,
}

impl Remaining {
    /// Whether as many work as are needed.
    pub fn is_enough(self) -> bool {
        self.remaining >= self.needed
    }
}
