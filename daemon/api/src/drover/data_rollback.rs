//! The return of an app to the data that `rollout.keepData` has kept.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// Body of `POST /rollbacks/{id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DataRollbackRequest {
    /// The version to return to, or the start of it. Default: that of the newest kept data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The `id` of the kept data. A client that has shown a dry run sends it, so that no newer copy takes its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Also cancels a deployment that has other apps, and returns while tasks may still run on a node that is not up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Only responds with what would happen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// Response of `POST /rollbacks/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DataRollback {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The data that returns.
    pub data: KeptData,
    /// The other kept data of the app, the newest first.
    #[serde(default)]
    pub others: Vec<KeptData>,
    /// What is not covered, and which other apps are affected.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The new version of the app. Missing if it has the definition already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Time>,
    /// The deployment that starts that version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
}

/// The copies that were made before one new version of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct KeptData {
    /// Its id.
    pub id: String,
    /// The version of the app that it belongs to.
    pub version: Time,
    /// When the volumes had this data.
    pub at: Time,
    /// When it expires.
    pub until: Time,
    /// The volumes, as users write them.
    pub volumes: Vec<String>,
}
