//! The phases of a volume while it is moved to another node, or replaced with an archive. Both are transfers.
//!
//! ```text
//!          move            stop              switch
//! Ready ─┬──────▶ Copying ──────▶ Finishing ──┬─────▶ Ready, with a new directory; a move discards the old one
//!        │ import                             │ abort
//!        └──────▶ Importing ──────────────────┴─────▶ Aborted, with the old directory; the new one is discarded
//! ```
//! A transfer writes a directory with a new id, and never changes the original. A discarded id is never used again. So an order that
//! arrives late or twice, also from a former leader, concerns no directory that is still needed.

use crate::model::ids::{AgentId, VolumeId};
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Separates the first id of a volume from the id of the transfer that has made its directory.
const SEPARATOR: &str = "--";

/// The variable that tells the prefetch for a move from one for a rollout.
pub(crate) const MOVE_VARIABLE: &str = "DROVER_MOVE";

/// What happens to a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Nothing.
    #[default]
    Ready,
    /// It is copied to another node while its tasks run.
    Copying(Box<Transfer>),
    /// Its tasks are stopped, and then the rest is copied.
    Finishing(Box<Transfer>),
    /// Its tasks are stopped, and an archive is unpacked that replaces it.
    Importing(Box<Transfer>),
    /// Nothing, and its last transfer has not succeeded. Contains a sentence with the reason.
    Aborted(String),
}

/// A move or an import. Volumes that move together have the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// Lower-case letters and digits. Never reused.
    pub id: String,
    /// The agent that gets the new directory.
    pub to: AgentId,
    /// Its host name.
    pub host: String,
    /// When it was requested.
    pub since: Timestamp,
    /// Whether an import creates the volume. Then nothing is left of it if the import fails.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_first: bool,
}

impl Phase {
    /// The transfer that is in progress.
    pub fn transfer(&self) -> Option<&Transfer> {
        match self {
            Self::Copying(transfer) | Self::Finishing(transfer) | Self::Importing(transfer) => Some(transfer),
            Self::Ready | Self::Aborted(_) => None,
        }
    }

    /// Whether a task that mounts the volume may be launched.
    pub fn allows_tasks(&self) -> bool {
        !matches!(self, Self::Finishing(_) | Self::Importing(_))
    }

    /// The agent on which a copy of the volume needs its size, in addition to the original.
    pub fn target(&self) -> Option<&AgentId> {
        self.transfer().filter(|transfer| !transfer.is_first).map(|transfer| &transfer.to)
    }
}

/// Continues "the volume".
impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready | Self::Aborted(_) => f.write_str("is ready"),
            Self::Copying(transfer) | Self::Finishing(transfer) => write!(f, "is being moved to {}", transfer.host),
            Self::Importing(transfer) => write!(f, "is being imported on {}", transfer.host),
        }
    }
}

impl Transfer {
    /// The id of the directory that it writes for a volume.
    pub fn copy_of(&self, volume: &VolumeId) -> VolumeId {
        VolumeId::new(format!("{}{SEPARATOR}{}", volume.stem(), self.id))
    }
}

impl VolumeId {
    /// The part that transfers keep. Clients know the volume by it.
    pub fn stem(&self) -> &str {
        self.as_str().split(SEPARATOR).next().unwrap_or_default()
    }
}
