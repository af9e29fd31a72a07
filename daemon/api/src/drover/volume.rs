//! The volumes of apps and jobs.

use super::{ApiVersion, ListCounts, Time, VolumeStandby};
use serde::{Deserialize, Serialize};

/// Media type of an export and an import.
pub const TAR: &str = "application/x-tar";

/// How much of an archive the leader checks before an import stops any task. A dry run may send that much of it.
pub const ARCHIVE_START_BYTES: usize = 16 << 10;

/// The header of an export that says in a sentence how consistent it is.
pub const CONSISTENCY_HEADER: &str = "drover-consistency";

/// Response of `GET /volumes`, and of a move: the volumes that move together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Volumes {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The volumes.
    pub volumes: Vec<Volume>,
    /// Their number.
    #[serde(flatten)]
    pub counts: ListCounts,
    /// What a user should know about a move.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Response about one volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct VolumeDetail {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The volume.
    pub volume: Volume,
    /// The copies that an adoption has made of the other directories of this volume.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub superseded: Vec<Volume>,
}

/// Response about a volume that may be mounted as one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OnlyFile {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The name of the file; `None` unless the volume has exactly one entry, which is a regular file.
    pub name: Option<String>,
}

/// A volume of an app or a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// Its id. Moves and imports keep it.
    pub id: String,
    /// How users write it: `/shop/db:data:0`, and a copy `/shop/db:data:0@c1f90ae7`. Routes accept this in place of the id.
    pub reference: String,
    /// The app that owns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// The job that owns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Its name in the definition.
    pub name: String,
    /// The number of its instance; 0 for a job.
    pub instance: u32,
    /// Whether its owner no longer exists, no longer names it, or has fewer instances.
    #[serde(default)]
    pub is_orphaned: bool,
    /// Host name of its node.
    pub node: String,
    /// Id of its node.
    pub node_id: String,
    /// The name of its directory there. Each move and each import makes a new one.
    pub directory: String,
    /// Its state.
    pub state: VolumeState,
    /// Its limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
    /// What it contained when its node last measured it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// Whether its file system enforces the limit, if it has one and its node has reported that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_size_enforced: Option<bool>,
    /// The tasks that mount it.
    #[serde(default)]
    pub tasks: Vec<String>,
    /// When it was created.
    pub created_at: Time,
    /// When one of its files was last changed. Missing while a task may write it, and unless its node has reported that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<Time>,
    /// The version of its app that was last launched with this data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Time>,
    /// The standby of its instance, if that has one or is to have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<VolumeStandby>,
    /// When it expires, if it is a copy that `rollout.keepData` has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_until: Option<Time>,
    /// The rollback that returns to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_for: Option<KeptFor>,
    /// The move or import in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer: Option<VolumeTransfer>,
    /// Why its last move or import has not succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// What an operator can do if it is `lost`, `unreachable` or `found`, in sentences.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_out: Option<String>,
}

/// The app and the version that a kept copy belongs to. The volume may be that of a dependency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct KeptFor {
    /// The id of the app.
    pub app: String,
    /// Its version.
    pub version: Time,
}

/// The state of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum VolumeState {
    /// Its node was removed.
    Lost,
    /// Its node is unreachable or down.
    Unreachable,
    /// Its node has not connected since the masters were restored.
    Awaited,
    /// It is moved to another node.
    Moving,
    /// It is replaced with an archive or a backup.
    Importing,
    /// A directory that no volume has any more, until its node has deleted it.
    Deleting,
    /// A copy that may be newer than the volume. No task starts with either until one is adopted.
    Found,
    /// A copy that an import or an adoption has replaced. It stays until it is deleted, unless it has `keptUntil`.
    Superseded,
    /// No task mounts it.
    Unused,
    /// A task mounts it.
    InUse,
    /// A state that only later versions have.
    #[serde(other)]
    Unknown,
}

impl VolumeState {
    /// Whether it is that of a copy, which no task gets unless it is adopted.
    pub fn is_copy(self) -> bool {
        matches!(self, Self::Found | Self::Superseded)
    }

    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Unreachable => "unreachable",
            Self::Awaited => "awaited",
            Self::Moving => "moving",
            Self::Importing => "importing",
            Self::Deleting => "deleting",
            Self::Found => "found",
            Self::Superseded => "superseded",
            Self::Unused => "unused",
            Self::InUse => "in-use",
            Self::Unknown => "unknown",
        }
    }
}

/// A move or an import in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct VolumeTransfer {
    /// Host name of the node that gets the volume.
    pub to: String,
    /// `node` for a move, `archive` for an import, `backup` for a restore, `keep` for a copy before a new version. Masters of 0.2.0 leave it out.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
    /// Of a move: `fetching` images and programs, `copying` while the tasks run, `stopping` them, `finishing` the copy. Of an import: `receiving`.
    /// Of a restore: `receiving`, and then `stopping` and `finishing`.
    pub step: String,
    /// When it was requested.
    pub since: Time,
    /// What the current pass has compared or copied.
    #[serde(default)]
    pub bytes: u64,
    /// What it has to, once that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_bytes: Option<u64>,
}

/// Request to move a volume. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MoveRequest {
    /// The name or id of a node. Default: the best one that fits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Only responds with what would move, and where to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}
