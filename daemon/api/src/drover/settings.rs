//! The settings of the cluster. They name secrets, and never have their values.

use super::ApiVersion;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `GET /settings` and `POST /settings`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The keys that the cluster or the configuration of a machine sets, in their order.
    pub settings: Vec<Setting>,
    /// Why a setting has no effect somewhere, and which masters could not be asked.
    pub warnings: Vec<String>,
}

/// One setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Setting {
    /// Such as `acme.contact`.
    pub key: String,
    /// The cluster's value; none if only machines set the key.
    pub value: Option<String>,
    /// The machines whose `drover.toml` sets the key, which takes precedence there.
    pub overridden_on: Vec<String>,
}

/// Request of `POST /settings`. All of it is applied, or nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct SettingsRequest {
    /// The new values by key.
    pub set: BTreeMap<String, String>,
    /// The keys to remove first. A table, such as `acme`, stands for all its keys.
    pub unset: Vec<String>,
}
