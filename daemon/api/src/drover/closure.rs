//! The closures of Nix store paths that the masters keep for the nodes.

use super::ApiVersion;
use serde::{Deserialize, Serialize};

/// What Nix records of a store path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PathInfo {
    /// `/nix/store/HASH-NAME`.
    pub path: String,
    /// The hash of its archive (NAR): `sha256:` and 52 characters in Nix's base 32.
    pub nar_hash: String,
    /// The size of its archive, in bytes.
    pub nar_size: u64,
    /// The store paths that it refers to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<String>,
    /// Its signatures, each `KEY:BASE64`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<String>,
    /// Its content address, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
}

/// Store paths with all that they refer to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClosureOffer {
    /// The paths, in any order.
    pub paths: Vec<PathInfo>,
}

/// What the masters have of an offer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ClosureReceipt {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The paths to upload before the offer is repeated.
    pub missing: Vec<String>,
    /// Whether a majority of the masters has persisted all paths. If not, and none is missing, they are still copying: repeat the offer.
    pub is_stored: bool,
}

/// The closures on a master.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Closures {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The store paths that apps, jobs and tasks name now.
    pub closures: Vec<Closure>,
    /// Number of all paths that the master has.
    pub paths: u64,
    /// Their size.
    pub size_bytes: u64,
    /// `[master.closures] size`.
    pub limit_bytes: u64,
}

/// A store path that an app, a job or a task names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Closure {
    /// `/nix/store/HASH-NAME`.
    pub path: String,
    /// The size of its closure. Missing unless the master has all of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
}
