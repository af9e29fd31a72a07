//! Quotas in calls and responses.

use crate::messages::Resource;
use crate::operator::quota;
use drover_core::state::ClusterState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// All quotas.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(super) struct QuotaStatus {
    /// The older format, which only has the guarantees.
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    infos: Vec<QuotaInfo>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    configs: Vec<QuotaConfig>,
}

impl QuotaStatus {
    /// The content of `/quota`. As in Mesos, empty lists are left out here.
    pub(super) fn new(state: &ClusterState) -> Self {
        let shown = serde_json::to_value(quota::quota_status(state));
        shown.and_then(|shown| drover_api::json_value::read(&shown)).expect("both have the same format")
    }
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
struct QuotaInfo {
    #[prost(string, required, tag = "1")]
    role: String,
    #[prost(message, repeated, tag = "3")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    guarantee: Vec<Resource>,
}

/// The quota of a role.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(super) struct QuotaConfig {
    #[prost(string, required, tag = "1")]
    role: String,
    #[prost(btree_map = "string, message", tag = "2")]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    guarantees: BTreeMap<String, Amount>,
    #[prost(btree_map = "string, message", tag = "3")]
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    limits: BTreeMap<String, Amount>,
}

/// Mesos' `Scalar` in a map. prost leaves out values of maps that equal their default, but clients require the number even if it is 0.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
struct Amount {
    #[prost(double, optional, tag = "1")]
    value: Option<f64>,
}

impl From<QuotaConfig> for quota::QuotaConfig {
    fn from(QuotaConfig { role, guarantees, limits }: QuotaConfig) -> Self {
        // A missing number is rejected as an invalid one.
        let scalar = |(name, Amount { value })| (name, quota::Scalar { value: value.unwrap_or(f64::NAN) });
        Self {
            role,
            guarantees: guarantees.into_iter().map(scalar).collect(),
            limits: limits.into_iter().map(scalar).collect(),
        }
    }
}
