//! A transfer gives volumes new directories. It has a [`Source`], and a node as its target. It is in the replicated state, so any leader can
//! continue it.
//!
//! ```text
//!  a move, or a restore      the tasks run           the tasks stop            switch
//!  whose tasks run ────────▶ Copying ──────────────▶ Finishing ──────────┬───▶ Ready, with the new directory
//!                                                        ▲ a restore     │
//!  an import, or another ──▶ Importing ──────────────────┘───────────────┘
//!  restore                   no task runs
//!
//!  An abort in any phase ──▶ Aborted, with the old directory; the new directory is discarded
//! ```
//! A transfer writes a directory with a new id, and never changes the original. One command switches all its volumes. A move then discards
//! the old directory, while an import or a restore keeps it as a [copy](super::volume_copy). A discarded id is never used again. So an order
//! that arrives late or twice, also from a former leader, concerns no directory that is still needed.
//!
//! A volume has one writer unless all its writers share it, and only an operator deletes it. A task is never expunged while its volume has a
//! record. An agent makes a directory only for a volume that no task can have written, and before it records the start of that task.

use super::kept_data::Keeping;
use super::restore::Restore;
use super::volume_owner::VolumeOwner;
use crate::model::cluster::agent::AgentInfo;
use crate::model::ids::{AgentId, GroupId, VolumeId};
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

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
    /// Its new directory is written while its tasks run.
    Copying(Box<Transfer>),
    /// Its tasks are stopped for the switch. Then a move copies the rest.
    Finishing(Box<Transfer>),
    /// Its new directory is written from an archive or a backup, and no task may run.
    Importing(Box<Transfer>),
    /// Nothing, and its last transfer has not succeeded. Contains a sentence with the reason.
    Aborted(String),
}

/// Where the new directory of a volume gets its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source<'a> {
    /// From the present directory: a move.
    Node,
    /// From a client's request: an import. It ends with that request.
    Archive,
    /// From the destination of backups: a restore.
    Backup(&'a Restore),
}

/// A move, an import or a restore. Volumes that are switched together have the same id.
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
    /// The backup that it reads. Without [`Feature::Restores`](crate::model::cluster::feature::Feature::Restores), only the leader's memory
    /// has that, and the state shows an import.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Arc<Restore>>,
    /// Set if the new directory is not for the volume, but [a copy for a rollout](super::kept_data).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeping: Option<Arc<Keeping>>,
}

impl Phase {
    /// The transfer that is in progress.
    pub fn transfer(&self) -> Option<&Transfer> {
        match self {
            Self::Copying(transfer) | Self::Finishing(transfer) | Self::Importing(transfer) => Some(transfer),
            Self::Ready | Self::Aborted(_) => None,
        }
    }

    /// The source of the transfer that is in progress.
    pub fn source(&self) -> Option<Source<'_>> {
        Some(match (&self.transfer()?.restore, self) {
            (Some(restore), _) => Source::Backup(restore),
            (None, Self::Importing(_)) => Source::Archive,
            (None, _) => Source::Node,
        })
    }

    /// The rollout for which the transfer in progress makes a copy.
    pub fn keeping(&self) -> Option<&Keeping> {
        self.transfer()?.keeping.as_deref()
    }

    /// The group of the rehearsal for which the transfer in progress makes a copy.
    pub fn rehearsal(&self) -> Option<&GroupId> {
        self.transfer()?.rehearsal()
    }

    /// Whether a transfer is in progress that ends with another directory for the volume.
    pub fn changes_directory(&self) -> bool {
        self.transfer().is_some_and(|transfer| transfer.keeping.is_none())
    }

    /// Whether a transfer is about to give the volume other data. Such a transfer does not need the present directory or its node.
    pub fn is_being_replaced(&self) -> bool {
        self.source().is_some_and(|source| source != Source::Node)
    }

    /// Whether a task that mounts the volume may be launched. During a restore it would only write, or migrate, data that is about to be replaced.
    pub fn allows_launches(&self) -> bool {
        self.allows_tasks() && !self.is_being_replaced()
    }

    /// Whether the tasks that mount the volume may keep running.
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
        if let Some(group) = self.rehearsal() {
            return write!(f, "is being copied for {group}");
        }
        if let Some(keeping) = self.keeping() {
            return write!(f, "is being copied for a new version of {}", keeping.app);
        }
        match self.source().zip(self.transfer()) {
            None => f.write_str("is ready"),
            Some((Source::Node, transfer)) => write!(f, "is being moved to {}", transfer.host),
            Some((Source::Archive, transfer)) => write!(f, "is being imported on {}", transfer.host),
            Some((Source::Backup(_), transfer)) => write!(f, "is being restored on {}", transfer.host),
        }
    }
}

impl Transfer {
    /// The id for a new UUID: only its last part, which is random. The whole would make the names of directories and units long.
    pub(crate) fn id_for(uuid: &str) -> String {
        uuid.rsplit('-').next().unwrap_or_default().to_owned()
    }

    /// A transfer to an agent, of a volume that exists. `uuid` is new.
    pub fn new(uuid: &str, to: &AgentInfo, since: Timestamp) -> Self {
        let id = Self::id_for(uuid);
        Self { id, to: to.id.clone(), host: to.host.clone(), since, is_first: false, restore: None, keeping: None }
    }

    /// The id of the directory that it writes for a volume. That for a rehearsal has another [stem](VolumeId::stem), so that it is never
    /// taken for a directory of the original.
    pub fn copy_of(&self, volume: &VolumeId) -> VolumeId {
        match self.rehearsal() {
            Some(_) => VolumeId::new(format!("{}-{}", self.id, volume.stem())),
            None => VolumeId::new(format!("{}{SEPARATOR}{}", volume.stem(), self.id)),
        }
    }

    /// The owner of the directory that it writes for a volume of `owner`.
    pub fn owner_of_copy(&self, owner: &VolumeOwner) -> VolumeOwner {
        match (self.rehearsal(), owner) {
            (None, _) => owner.clone(),
            (Some(group), VolumeOwner::App(id)) => VolumeOwner::App(id.below(group)),
            (Some(group), VolumeOwner::Job { name, .. }) => {
                VolumeOwner::Job { name: name.clone(), group: Some(owner.group().below(group)) }
            }
        }
    }

    fn rehearsal(&self) -> Option<&GroupId> {
        self.keeping.as_ref()?.rehearsal.as_ref()
    }
}

impl VolumeId {
    /// The part that transfers keep. Clients know the volume by it.
    pub fn stem(&self) -> &str {
        self.as_str().split(SEPARATOR).next().unwrap_or_default()
    }

    /// The id of the transfer or the round that has made the directory.
    pub(crate) fn transfer(&self) -> Option<&str> {
        self.as_str().split_once(SEPARATOR).map(|(_, id)| id)
    }
}
