//! Directories with data that no volume has: those that were replaced, and those that the masters did not know. Only an operator deletes one,
//! unless [`keepData`](super::kept_data) has made it.
//!
//! ```text
//!  an agent lists an unknown directory ─▶ Found ── adopt ──▶ the volume ── import, or adopt another ──▶ Superseded
//!                                           └───────────────────────────── import, or adopt another ──────┘
//! ```

use crate::model::ids::{AgentId, AppId, GroupId, JobName, VolumeId};
use crate::model::table::Table;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::KeptCopy;
use crate::model::volumes::standby::RoundMark;
use crate::model::volumes::volume::{Volume, VolumeOwner};
use serde::{Deserialize, Serialize};

/// Maximum number of directories that an agent lists.
pub const DIRECTORIES_MAX: usize = 20_000;

/// Maximum length of the name of a volume or of its directory in a listing.
pub(crate) const NAME_BYTES_MAX: usize = 128;

/// How much of the end of a directory's name distinguishes the copies of a volume. It is random.
const TAG_BYTES: usize = 8;

/// The copies in the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    /// Those that may be newer than the volume of their name. No task starts with that name.
    pub found: Table<VolumeId, Volume>,
    /// Those that an operator has replaced. After a recovery they are also `found`, because the lost masters may have adopted them.
    pub superseded: Table<VolumeId, Volume>,
    /// The superseded ones that expire.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub kept: Table<VolumeId, KeptCopy>,
    /// The agents that have not listed their directories since a recovery, and whether each has connected.
    pub unlisted: Table<AgentId, bool>,
    /// The volumes whose agents lacked their directories then.
    pub missing: Table<VolumeId, ()>,
    /// One superseded copy of each failover, with the moment of the data that has replaced it.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub failed_over: Table<VolumeId, Timestamp>,
}

/// A directory, as its agent lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Directory {
    /// Its name.
    pub id: VolumeId,
    /// Its volume as users write it, from the record beside it; empty without one.
    pub volume: String,
    /// The group of the owner, from the same record.
    pub group: String,
    /// When it was made.
    pub created_at: Timestamp,
    /// Set for that of a standby, from the same record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<RoundMark>,
    /// Whether `keepData` has made it and no task has started with it, from the same record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_kept: bool,
}

impl Copies {
    /// The copy in this directory.
    pub fn get(&self, id: &VolumeId) -> Option<&Volume> {
        self.found.get(id).or_else(|| self.superseded.get(id))
    }

    /// Each copy once.
    pub fn all(&self) -> impl Iterator<Item = &Volume> {
        self.found.values().chain(self.superseded.values().filter(|copy| !self.found.contains_key(&copy.id)))
    }

    /// Higher for the copy that more probably has the newest data.
    pub(crate) fn age_rank(&self, copy: &Volume) -> (bool, Timestamp) {
        (!self.superseded.contains_key(&copy.id), copy.created_at)
    }

    pub(crate) fn take(&mut self, id: &VolumeId) -> Option<Volume> {
        self.failed_over.remove(id);
        self.kept.remove(id);
        self.found.remove(id).or(self.superseded.remove(id)).map(std::sync::Arc::unwrap_or_clone)
    }
}

impl Directory {
    /// The owner, the instance and the name in its record.
    pub(crate) fn slot(&self) -> Option<(VolumeOwner, u32, &str)> {
        let (owner, rest) = self.volume.split_once(':').filter(|(_, rest)| rest.len() <= NAME_BYTES_MAX)?;
        let (name, instance) = rest.split_once(':').unwrap_or((rest, "0"));
        let owner = if owner.starts_with('/') {
            VolumeOwner::App(AppId::parse(owner).ok()?)
        } else {
            let group = GroupId::parse(&self.group).ok().filter(|group| *group != GroupId::root());
            VolumeOwner::Job { name: JobName::parse(owner).ok()?, group }
        };
        Some((owner, instance.parse().ok()?, name))
    }
}

impl Volume {
    /// The owner, the instance and the name, which a volume shares with its copies.
    pub fn slot(&self) -> (&VolumeOwner, u32, &str) {
        (&self.owner, self.instance, &self.name)
    }

    /// What follows the `@` in the name of a copy.
    pub fn tag(&self) -> &str {
        let id = self.id.as_str();
        id.get(id.len().saturating_sub(TAG_BYTES)..).unwrap_or(id)
    }

    /// How users write it if it is a copy: `/shop/db:data:0@c1f90ae7`.
    pub fn name_as_copy(&self) -> String {
        format!("{self}@{}", self.tag())
    }
}
