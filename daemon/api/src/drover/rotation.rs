//! The rotation of the cluster's keys.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// Request to replace the keys. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RotationRequest {
    /// The content of a new file `authority` of `drover cluster secrets`, whose tokens the cluster then accepts. Default: a random key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
    /// Also replace the recovery key. Backups then start again in new repositories.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovery_key: bool,
    /// Also if the keys of some machines are not recorded. These must join again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Request for the recovery key that a rotation has made. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RecoveryKeyRequest {
    /// The id of the key, once it is saved. No response has that key afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<String>,
}

/// A recovery key that nobody has saved yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnsavedKey {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Its id.
    pub id: String,
    /// The key itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The last rotation, and what remains of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RotationStatus {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// How often the keys were replaced.
    pub rotations: u32,
    /// When that has last happened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotated_at: Option<Time>,
    /// The certificate of the authority that it has made, as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
    /// What still has a former key.
    pub pending: Vec<PendingKey>,
    /// Whether there is a recovery key that nobody has saved yet.
    pub has_unsaved_key: bool,
    /// Set if a machine was ever removed as compromised.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exposed: Option<Exposed>,
}

/// Something that still has a former key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PendingKey {
    /// `cluster`, `master`, `node`, `secret`, `backup` or `certificate`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// What it waits for.
    pub reason: String,
    /// Whether it is a machine that is away, or runs an earlier release. Nothing else waits for it.
    pub is_away: bool,
}

/// What compromised machines could read, and only an operator can replace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Exposed {
    /// Their names.
    pub machines: Vec<String>,
    /// The secrets that have not been changed since.
    pub secrets: Vec<String>,
    /// The names of the API tokens from before that are still valid. The machines have only seen those that were used there.
    pub tokens: Vec<String>,
    /// The address of the backups. The machines had the credentials of that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<String>,
}
