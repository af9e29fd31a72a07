//! Transfers of the contents of volumes: a pass of a move, a copy of one moment, an export, an import.
//!
//! The leader sends a [`TransferOrder`] as a query. The agent replies with lines of [`TransferReport`], and opens
//! `POST /agent/v1/transfers/{stream}` for the bytes, which flow in both directions. It stops when the leader closes the reply.

use drover_core::model::ids::VolumeId;
use drover_core::model::time::Millis;
use drover_core::node::unit::VolumeRecord;
use serde::{Deserialize, Serialize};

/// Path prefix of the requests that carry the bytes.
pub const TRANSFERS_PATH: &str = "/agent/v1/transfers/";

/// What an agent does with the directory of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum TransferOrder {
    /// Sends what another agent's copy lacks.
    Send {
        /// Whether the volume has no writer any more, and the copy is to be completed.
        is_last: bool,
    },
    /// Updates a partial copy. The last pass makes it the volume.
    Receive,
    /// Sends a tar archive.
    Export,
    /// Makes the volume from a tar archive.
    Import {
        /// Limit of its contents, in bytes.
        size: Option<u64>,
        /// Whether the archive may contain files that grant privileges.
        is_privileged: bool,
    },
    /// Runs a pass of a move within the node. This and the following orders need the ability `local-copies`.
    Copy {
        /// The first new directory is the volume of the transfer.
        volumes: Vec<CopiedVolume>,
        /// Whether the volumes have no writer any more, and the copies are to be completed.
        is_last: bool,
    },
    /// Makes new directories on the node with the state of one moment.
    Snapshot {
        /// The first new directory is the volume of the transfer.
        volumes: Vec<CopiedVolume>,
        /// How long their writers may be frozen.
        max_freeze: Millis,
    },
    /// Sends the state of one moment to another agent.
    SendRound {
        /// The first is the volume of the transfer.
        volumes: Vec<CopiedVolume>,
        /// How long their writers may be frozen.
        max_freeze: Millis,
        /// How long the node keeps the snapshot for the next round.
        keep_snapshot: Millis,
    },
    /// Makes new directories from what another agent sends, and from their bases.
    ReceiveRound {
        /// The first new directory is the volume of the transfer.
        volumes: Vec<CopiedVolume>,
    },
}

/// One of several volumes that are copied together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedVolume {
    /// Its directory.
    pub from: VolumeId,
    /// The new directory.
    pub to: VolumeId,
    /// The directory that the previous round has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<VolumeId>,
    /// Whose the new directory is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<Box<VolumeRecord>>,
}

/// A transfer on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTransfer {
    /// The volume on that node.
    pub volume: VolumeId,
    /// What to do.
    pub order: TransferOrder,
    /// For a new directory: whose it is. Masters that are restored before its first task could not tell otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<Box<VolumeRecord>>,
}

/// How far a pass, an export or an import is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TransferProgress {
    /// Entries of any kind that were seen.
    pub files: u64,
    /// Bytes that were compared or copied.
    pub bytes: u64,
    /// The value of `bytes` at the end; `None` while it is unknown.
    pub bytes_total: Option<u64>,
    /// The part of `bytes` that was written.
    pub bytes_sent: u64,
}

/// A line of the reply to a [`NodeTransfer`]. A reason is a sentence about the volume, without the node's name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum TransferReport {
    /// Sent twice a second.
    Running {
        /// The progress.
        progress: TransferProgress,
        /// Increases with any work, also with that which `progress` does not count.
        steps: u64,
        /// Whether it waits for the disk in a call that shows no progress.
        waits_for_disk: bool,
        /// Set while the destination of backups holds it up: the cause.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        obstacle: Option<String>,
    },
    /// The writers are about to be frozen. The agent does not pass this on.
    Freezing,
    /// The node has the state of one moment, and the writers run. The archive of an export follows.
    Exporting {
        /// What was done to make it consistent.
        consistency: String,
    },
    /// The last line after a success.
    Done {
        /// The final numbers.
        progress: TransferProgress,
    },
    /// The last line if another attempt may succeed.
    Interrupted {
        /// The reason.
        reason: String,
    },
    /// The last line if another attempt would fail too. An agent that does not support transfers sends the same.
    Failed {
        /// The reason.
        reason: String,
        /// Set for every failed order of a backup, except by agents of 0.2.0.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fault: Option<crate::restic::errors::Fault>,
    },
}

impl TransferOrder {
    /// The volumes of an order that has several.
    pub fn volumes(&self) -> &[CopiedVolume] {
        match self {
            Self::Copy { volumes, .. }
            | Self::Snapshot { volumes, .. }
            | Self::SendRound { volumes, .. }
            | Self::ReceiveRound { volumes } => volumes,
            Self::Send { .. } | Self::Receive | Self::Export | Self::Import { .. } => &[],
        }
    }
}

impl TransferReport {
    /// A failure in which restic has no part.
    pub fn failed(reason: impl Into<String>) -> Self {
        Self::Failed { reason: reason.into(), fault: None }
    }
}
