//! Moves of instances on request.

use super::{ApiVersion, is_zero};
use serde::{Deserialize, Serialize};

/// Request of `POST /rebalance`. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RebalanceRequest {
    /// The ids of the apps, at most 1,000. Default: all that the caller may change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<String>,
    /// Only returns the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// Cancels the moves of earlier requests instead. Instances that have not been stopped yet stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancel: bool,
}

/// Response of `POST /rebalance`: the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RebalancePlan {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The apps of the request. If it names none: those with moves, and those with several instances together that cannot move.
    pub apps: Vec<RebalancedApp>,
    /// Whether the plan has reached its limit, so that a later one may have more moves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The plan for one app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RebalancedApp {
    /// App id.
    pub app: String,
    /// The instances that are moved.
    pub moves: Vec<InstanceMove>,
    /// Number of instances that stay up meanwhile.
    pub minimum: u32,
    /// Why no instance is moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// Number of instances whose moves were in progress before the request.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub moving: u32,
}

/// The move of one instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct InstanceMove {
    /// The task that is replaced.
    pub task: String,
    /// The name of its node.
    pub from: String,
    /// The name of the node that its replacement is expected to get. The leader decides that when it launches it.
    pub to: String,
}
