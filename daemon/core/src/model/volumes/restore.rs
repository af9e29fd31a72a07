//! A restore is a [transfer](super::volume_transfer) whose source is a backup. The state has all that a leader needs to continue it, and
//! keeps its result for the client that waits.

use super::backup_subject::{BackupSubject, Generation};
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most finished restores of instances that the state keeps, unless the last restore alone has more.
pub(crate) const FINISHED_RESTORES_MAX: usize = 1000;

/// The backup that the volumes of one instance get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Whose repository has the backup.
    pub source: BackupSubject,
    /// The id of the recovery key that opens this repository. A rotation does not change it.
    pub key_id: String,
    /// Which backup it is.
    pub generation: Generation,
    /// By the name of the volume that gets the archive. A volume without an archive becomes empty.
    pub archives: BTreeMap<String, Archive>,
    /// Whether the archives may have files that grant privileges. Those that a `cmd` has written may not.
    pub is_privileged: bool,
    /// What the user should know about this restore.
    pub warnings: Option<String>,
}

/// Where the content of one volume is in a repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// The id of restic's snapshot.
    pub snapshot: String,
    /// The name of the file in that snapshot.
    pub file: String,
}

/// The restore of one instance, as clients follow it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreStatus {
    /// The id of the transfer, which all instances of one request share.
    pub transfer: String,
    /// The instance that gets the data.
    pub target: BackupSubject,
    /// The node that gets the data.
    pub host: String,
    /// When the restore was requested.
    pub since: Timestamp,
    /// See [`Restore::generation`].
    pub generation: Generation,
    /// See [`Restore::warnings`].
    pub warnings: Option<String>,
    /// How far it is.
    pub step: RestoreStep,
}

/// How far a restore is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Nodes read the backups.
    Reading,
    /// All data has arrived, and the tasks are being stopped.
    Stopping,
    /// The volumes have the data of the backup.
    Switched,
    /// The volumes are unchanged, for this reason.
    Aborted(String),
}

impl RestoreStatus {
    /// Differs for all restores of instances.
    pub fn id(&self) -> String {
        let number = if let BackupSubject::Instance { instance, .. } = self.target { instance } else { 0 };
        format!("{}-{number}", self.transfer)
    }
}
