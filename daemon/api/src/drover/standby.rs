//! Standbys: the copies of the volumes of an instance that another node keeps.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// The standby of the instance of a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct VolumeStandby {
    /// Host name of the node with the last whole round. Missing until there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The moment of the data in that round.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Host name of the node that gets the round in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copying_to: Option<String>,
    /// Whether it has missed three rounds.
    #[serde(default)]
    pub is_late: bool,
    /// Why the last round has failed, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The standbys of all instances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// Number of instances that are to have one.
    pub instances: u32,
    /// Number of those that have a whole round.
    pub whole: u32,
    /// Number of those that have missed three rounds.
    pub late: u32,
    /// The earliest moment among the whole rounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_at: Option<Time>,
}

/// Response of a promotion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Promotion {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The instance: `/shop/db:0`.
    pub instance: String,
    /// Host name of the node on which it starts.
    pub node: String,
    /// The moment of the data with which it starts.
    pub at: Time,
    /// Host name of the node that had its volumes.
    pub former_node: String,
    /// The copies that the former directories become: `/shop/db:data:0@c1f90ae7`.
    pub superseded: Vec<String>,
    /// What a user should know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
