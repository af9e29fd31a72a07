//! What a node does with a [repository](crate::restic). The streams are those of a [transfer](super::transfers).

use crate::restic::Repository;
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::node::unit::VolumeRecord;
use serde::{Deserialize, Serialize};

/// One step of a backup, a check or a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBackup {
    /// The repository.
    pub repository: Repository,
    /// What to do with it.
    pub order: BackupOrder,
}

/// What a node has restic do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum BackupOrder {
    /// Removes the locks of killed processes, or creates the repository if it [is missing](crate::restic::errors::Fault::Missing).
    Open {
        /// Whether the destination may be empty. Otherwise an empty directory is taken for one whose file system is not mounted.
        may_be_empty: bool,
        /// Whether it fails in place of creating the repository.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        must_exist: bool,
    },
    /// Reads the repository. It fails sooner than other orders if the destination is gone.
    Test {
        /// Whether it also writes a lock.
        writes: bool,
    },
    /// Fails if the destination is a directory on the mount that has the node's volumes.
    TestApart,
    /// Marks the repository as [retired](crate::restic::RETIRED).
    Retire,
    /// Sends the output of `restic snapshots --json`. If that lacks snapshots, [`Exporting`](super::TransferReport::Exporting) says so.
    List,
    /// Makes a backup.
    Save {
        /// Its id.
        id: String,
        /// The leader's time.
        now: Timestamp,
        /// The last change of a definition, a secret or a token. The mark records it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        changed_at: Option<Timestamp>,
        /// What its archives are.
        source: BackupSource,
    },
    /// Removes snapshots. Without any, it removes all data that no snapshot has, for which it may have to upload some again.
    Forget {
        /// Their ids.
        snapshots: Vec<String>,
    },
    /// Reads an archive.
    Read {
        /// The id of its snapshot.
        snapshot: String,
        /// The name of its [file](crate::restic::Snapshot::file).
        file: String,
        /// Where it goes.
        target: BackupTarget,
    },
}

/// Where the archives of a backup come from. Each source sends them as [frames](crate::exec::Frame): `Stdout`, and `Exit(0)` after each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum BackupSource {
    /// A snapshot of volumes.
    Volumes {
        /// Their ids and names.
        volumes: Vec<(VolumeId, String)>,
        /// How long their writers may be frozen.
        max_freeze: Millis,
        /// Set for a backup in [parts](crate::restic). Agents of 0.2.0 ignore it, and send archives.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        parts: Option<PartsToRead>,
    },
    /// A command in a task.
    Command {
        /// The id and the name of the volume whose content it prints.
        volume: (VolumeId, String),
        /// The task.
        task: TaskId,
        /// For `/bin/sh -c`.
        line: String,
    },
    /// The leader, with the encrypted archive of the masters.
    Leader,
}

/// Which files a node reads for a backup in parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartsToRead {
    /// Those that have changed since its last backup, if the repository still has that.
    Changed,
    /// All of them.
    All,
}

/// Where an archive is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum BackupTarget {
    /// In a new directory, as by an [import](super::TransferOrder::Import).
    Volume {
        /// The directory, and whose it is.
        record: Box<VolumeRecord>,
        /// Whether the archive may contain files that grant privileges.
        is_privileged: bool,
    },
    /// In a directory beside a volume, which is then removed.
    Scratch {
        /// The volume.
        beside: VolumeId,
        /// As for a volume.
        is_privileged: bool,
    },
    /// The leader gets it.
    Leader,
}
