//! What operators do with volumes, and the steps of the leader that follow. [`crate::model::volumes::volume_transfer`] has the phases.

use crate::model::ids::{AgentId, TaskId, VolumeId};
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::KeepChange;
use crate::model::volumes::standby::{Promotion, StandbyId, StandbyStep};
use crate::model::volumes::volume::{VOLUMES_MAX, Volume};
use crate::model::volumes::volume_transfer::Transfer;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The content of [`Command::ChangeVolumes`](crate::state::Command::ChangeVolumes). `transfer` is the [id](Transfer::id) of one in progress,
/// unless it starts one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum VolumeChange {
    /// Removes the record of a volume or a copy that no task uses, and discards its directory. `is_forced`: also if its agent is not up, with
    /// tasks that are unreachable.
    DeleteVolume { volume: VolumeId, is_forced: bool },
    /// The same whatever uses it: kills its tasks, and aborts its transfer (Marathon's `wipe`).
    Wipe { volume: VolumeId },
    /// The agent has deleted a discarded directory.
    ConfirmDeletion { volume: VolumeId },
    /// Starts to move volumes of one agent together.
    StartMove { volumes: Vec<VolumeId>, transfer: Transfer },
    /// Gives volumes of a removed agent to the one that has their directories: the same machine, which has joined again.
    Reattach { volumes: Vec<VolumeId>, to: AgentId },
    /// Starts to replace a volume, and kills its tasks.
    StartImport { volume: VolumeId, transfer: Transfer },
    /// Starts the import of a volume that does not exist yet.
    StartFirstImport { volume: Volume, transfer: Transfer },
    /// Starts to restore a volume while its tasks run.
    StartRestore { volume: VolumeId, transfer: Transfer },
    /// A step of the copies that a rollout keeps.
    Keep(KeepChange),
    /// Most of a move is copied, or all of a restore: kills the tasks of its volumes.
    StopTasks { transfer: String },
    /// The new directories are complete: they replace the old ones, which a move discards and an import or a restore supersedes.
    Switch { transfer: String },
    /// Keeps the old directories, and discards the new ones. `why` is the cause.
    Abort { transfer: String, why: String },
    /// A step of a [standby](crate::model::volumes::standby).
    ChangeStandby { of: StandbyId, step: StandbyStep },
    /// The leader has waited until the [write leases](crate::model::volumes::write_lease) of an instance have ended, whose agent has not been
    /// up since that time. Its tasks are expunged. Only together with the promotion.
    EndLeases { of: StandbyId, lost_since: Timestamp },
    /// Makes the standby of an instance its volumes. The former ones are superseded, and their tasks killed.
    Promote(Promotion),
    /// An agent has the directories of these [copies](crate::model::volumes::volume_copy), and lacks the `missing` ones.
    RecordListing { agent: AgentId, copies: Vec<Volume>, missing: Vec<VolumeId> },
    /// An awaited agent has connected, and has not listed its directories.
    RecordNoListing { agent: AgentId },
    /// Makes a directory the volume of its name, unless it is that already. All others are superseded, and their tasks killed.
    Adopt { volume: VolumeId },
}

/// What has happened to a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "`VolumeChange` documents them")]
pub enum VolumeEvent {
    Moving,
    Stopping,
    Moved,
    Keeping,
    Kept,
    Importing,
    Imported,
    Restoring,
    Restored,
    Promoted,
    Aborted,
    Deleted,
    Adopted,
    CopyDeleted,
}

/// Why a change cannot be applied. `volume` is how users write it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages document them")]
pub enum VolumeConflict {
    #[error("the volume or its transfer has changed meanwhile")]
    Outdated,
    #[error("{task} uses {volume}")]
    InUse { volume: String, task: TaskId },
    #[error("{volume} is on {host}, which {}", if *is_removed { "was removed" } else { "is not up" })]
    NodeLost { volume: String, host: String, is_removed: bool },
    #[error("{volume} {phase}")]
    Busy { volume: String, phase: String },
    #[error("the drover on {host} is too old for keepData and rehearsals: install the newer one there")]
    CannotCopy { host: String },
    #[error("{host} is not up")]
    TargetLost { host: String },
    #[error("{volume} is on {host}, which is up")]
    NodeUp { volume: String, host: String },
    #[error("{host} has a copy of {volume}, which may be newer than its standby")]
    InDoubt { volume: String, host: String },
    #[error("{host} has reported no directory of {volume}")]
    NoDirectory { volume: String, host: String },
    #[error("the cluster has {VOLUMES_MAX} volumes, or as many copies, which is the limit")]
    TooMany,
}

impl VolumeEvent {
    /// Text in events.
    pub fn label(self) -> &'static str {
        match self {
            Self::Moving => "moving",
            Self::Stopping => "stopping",
            Self::Moved => "moved",
            Self::Keeping => "keeping",
            Self::Kept => "kept",
            Self::Importing => "importing",
            Self::Imported => "imported",
            Self::Restoring => "restoring",
            Self::Restored => "restored",
            Self::Promoted => "promoted",
            Self::Aborted => "aborted",
            Self::Deleted => "deleted",
            Self::Adopted => "adopted",
            Self::CopyDeleted => "copy-deleted",
        }
    }
}

/// For the journal.
impl fmt::Display for VolumeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DeleteVolume { volume, .. } | Self::Wipe { volume } => write!(f, "volume {volume} is deleted"),
            Self::ConfirmDeletion { volume } => write!(f, "the directory {volume} of a volume is deleted"),
            Self::StartMove { volumes, transfer } => {
                let volumes: Vec<&str> = volumes.iter().take(10).map(VolumeId::as_str).collect_vec();
                write!(f, "transfer {} moves the volumes {} to {}", transfer.id, volumes.join(" "), transfer.host)
            }
            Self::Reattach { volumes, to } => {
                let volumes: Vec<&str> = volumes.iter().take(10).map(VolumeId::as_str).collect_vec();
                write!(f, "agent {to} has the lost volumes {}", volumes.join(" "))
            }
            Self::StartImport { volume, transfer }
            | Self::StartRestore { volume, transfer }
            | Self::StartFirstImport { volume: Volume { id: volume, .. }, transfer } => {
                let verb = if transfer.restore.is_some() { "restores" } else { "imports" };
                write!(f, "transfer {} {verb} volume {volume} on {}", transfer.id, transfer.host)
            }
            Self::Keep(change) => write!(f, "{change}"),
            Self::StopTasks { transfer } => write!(f, "transfer {transfer} stops the tasks of its volumes"),
            Self::Switch { transfer } => write!(f, "transfer {transfer} is complete"),
            Self::Abort { transfer, why } => write!(f, "transfer {transfer} is aborted: {why}"),
            Self::ChangeStandby { of, step } => write!(f, "the standby of {of} {step}"),
            Self::EndLeases { of, .. } => write!(f, "the leases of {of} have ended"),
            Self::Promote(Promotion { of, round, .. }) => write!(f, "round {round} of the standby of {of} is promoted"),
            Self::RecordListing { agent, copies, missing } => {
                write!(f, "agent {agent} has {} copies of volumes, and lacks {} directories", copies.len(), missing.len())
            }
            Self::RecordNoListing { agent } => write!(f, "agent {agent} does not list its volumes"),
            Self::Adopt { volume } => write!(f, "the directory {volume} is adopted"),
        }
    }
}
