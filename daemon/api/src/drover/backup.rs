//! The backups of volumes and of the masters.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `GET /backups`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Backups {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Where backups go; missing before `drover backups init`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<BackupDestination>,
    /// The masters, each instance that has volumes or backups, and each app or job that writes paths of its node.
    pub backups: Vec<BackupSet>,
    /// What this leader works on, and the last that it has finished.
    pub operations: Vec<BackupOperation>,
}

/// Where backups go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupDestination {
    /// Its address, without a password.
    pub repository: String,
    /// The public part of the recovery key.
    pub key_id: String,
    /// Whether this cluster is a rehearsal, which only reads it.
    #[serde(default)]
    pub is_rehearsal: bool,
    /// Why the last regular test of it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The backups of one instance, or of the masters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupSet {
    /// How requests name it: `/shop/db:0`, the name of a job, or `@masters`.
    pub name: String,
    /// The app of the instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// The job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Its state.
    pub state: BackupState,
    /// The name of its restic repository below the destination.
    pub repository: String,
    /// The node that has its volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Whether that node is unreachable, down or removed.
    #[serde(default)]
    pub is_node_lost: bool,
    /// Its backups, the newest first.
    pub generations: Vec<BackupGeneration>,
    /// When the next one is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Time>,
    /// When a check has last succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_at: Option<Time>,
    /// Why the destination holds up an operation in progress, or else why the last backup or check has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Why expired backups were not removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prune_error: Option<String>,
    /// What the last backup has found that somebody else has done to the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The paths of its node that it writes. No backup has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsaved_paths: Vec<String>,
}

/// The state of a [`BackupSet`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum BackupState {
    /// Its last backup or check has failed, or the destination holds up the present one.
    Failed,
    /// A backup has been due for an hour.
    Late,
    /// It has no backup yet.
    Missing,
    /// Its last backup has succeeded.
    Saved,
    /// Its last backup has succeeded, but it also has `unsavedPaths`.
    Partial,
    /// It has `unsavedPaths`, and no volume with data.
    Unsaved,
    /// Its definition has `backup = false`.
    Off,
    /// Its volumes or its definition no longer exist. Its backups stay.
    Kept,
    /// A state that only later versions have.
    #[serde(other)]
    Unknown,
}

impl BackupState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Late => "late",
            Self::Missing => "missing",
            Self::Saved => "saved",
            Self::Partial => "partial",
            Self::Unsaved => "unsaved",
            Self::Off => "off",
            Self::Kept => "kept",
            Self::Unknown => "unknown",
        }
    }
}

/// One backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BackupGeneration {
    /// The moment whose data it has.
    pub at: Time,
    /// The size of its archives, before deduplication and compression.
    pub bytes: u64,
    /// The version of the app whose data it has, if the list of backups knows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Time>,
}

/// A backup, a check, a restore or a deletion for one instance. A change of the leader aborts it, and the new leader does not list it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupOperation {
    /// Its id.
    pub id: String,
    /// `backup`, `check`, `restore` or `deletion`.
    pub kind: String,
    /// The name of its [`BackupSet`]; for a restore, that of the target.
    pub name: String,
    /// `waiting`, `running`, `succeeded` or `failed`. A dry run has `planned`.
    pub step: String,
    /// The node that does the work, once that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The backup that it reads, or has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupGeneration>,
    /// What it has transferred.
    #[serde(default)]
    pub bytes: u64,
    /// What it waits for, how a backup was made consistent, warnings about a restore, or why the operation has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Why the destination holds it up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// Whether a restore has all its data, and waits for its tasks to stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopping_tasks: bool,
}

/// The operations that a request has started. `GET /backups` has their progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupOperations {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// One for each instance.
    pub operations: Vec<BackupOperation>,
}

/// Request to set the destination.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DestinationRequest {
    /// `s3:…`, `rest:…`, `sftp:…`, or a directory that all nodes have mounted.
    pub repository: String,
    /// Variables for restic, such as `AWS_ACCESS_KEY_ID`.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The recovery key. Default: the present one for the same repository, otherwise a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Response to a [`DestinationRequest`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DestinationSet {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The destination.
    pub destination: BackupDestination,
    /// The recovery key, if this request has made it. No other response has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Whether a node can delete backups there. Missing if the address and the credentials are unchanged, or the test had no result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes_can_delete: Option<bool>,
}

/// Response of `DELETE /backups/destination`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DestinationRemoved {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The former destination, which keeps its backups.
    pub destination: BackupDestination,
}

/// Request to check backups. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupCheck {
    /// An app, also a deleted one, `APP:INSTANCE`, a job, or `@masters`. Default: all that have volumes and that the caller may write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The backup of exactly this second is checked. Default: the newest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
}

/// Request to make backups, or to cancel what is in progress. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BackupRequest {
    /// An app, `APP:INSTANCE`, a job, or `@masters`. Default: all that the caller may write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// Request to restore volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreRequest {
    /// Whose backups: an app with all its instances, `APP:INSTANCE`, or a job.
    pub name: String,
    /// The app or job that gets the data. Default: the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub into: Option<String>,
    /// The newest backup up to this second is restored. Default: the newest of all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// The name or id of a node. Default: that of the volumes if it is up, otherwise the best one that fits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The nodes that earlier plans have chosen, by the `name` of their operations. The instances of this request get exactly these, and
    /// a dry run leaves room for the others.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub planned: std::collections::BTreeMap<String, String>,
    /// Whether it may be a backup that another copy of this cluster has made meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_any_cluster: bool,
    /// Only responds with the backups and the nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// Request to delete backups. It needs either `at` or `all`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupDeletion {
    /// Whose backups: an app with all its instances, `APP:INSTANCE`, a job, or `@masters`.
    pub name: String,
    /// Those that were made in exactly this second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// All, also incomplete ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
    /// Only responds with what would be deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The backups in the [status](super::Status).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// Where backups go; missing before `drover backups init`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<BackupDestination>,
    /// The time of the oldest among the last backups of the instances and the masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_at: Option<Time>,
    /// The first instances whose volumes have no backup, without those that opt out.
    pub missing: Vec<String>,
    /// The number of all these.
    pub missing_count: u32,
    /// The first paths of nodes that apps and jobs write, and that no backup has: `/srv/photos of /photos/app`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsaved: Vec<String>,
    /// The number of all these.
    #[serde(default)]
    pub unsaved_count: u32,
}
