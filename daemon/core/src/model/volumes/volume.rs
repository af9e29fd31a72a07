//! Volumes of apps and jobs: directories that drover makes on a node and that outlive tasks. Those of frameworks are in
//! [`crate::model::frameworks::reservation`].
//!
//! Each instance of an app has a number, and one volume of each name. A job has those of instance 0. The launch of an instance's
//! first task creates their records. Only an operator removes one.
//!
//! A *shared* volume is that of instance 0 for all instances of its app. All tasks that mount it as shared may write it together, and the
//! first of them creates it.

use super::backup_subject::BackupSubject;
use super::restore::{RestoreStatus, RestoreStep};
use crate::model::ids::{AgentId, VolumeId};
use crate::model::time::Timestamp;
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use serde::{Deserialize, Serialize};
use std::fmt;

pub use super::volume_owner::VolumeOwner;

/// The variable with the number of an instance that has volumes of its own.
pub const INSTANCE_VARIABLE: &str = "DROVER_INSTANCE";

/// How the names of [volumes for placement](VolumeRequest::is_for_placement) start.
pub(crate) const PLACEMENT_PREFIX: &str = "at.";

/// Maximum number of entries of `volumes` in a definition.
pub const REQUESTS_MAX: usize = 32;

/// Maximum number of volumes in a cluster. They outlive their owners, so the limit of the state's size does not bound them.
pub const VOLUMES_MAX: usize = 100_000;

/// An entry of `volumes` in a definition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRequest {
    /// Its name among the volumes of its owner.
    pub name: String,
    /// Where the task sees it. Without an image, a relative path is in the task's directory.
    pub path: String,
    /// Its limit in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// The app or job of the same group that owns it, as the definition names it; `None`: this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// Whether the task may only read it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_read_only: bool,
    /// Whether it may be written together with other tasks that have this too.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_shared: bool,
    /// The file or directory in the volume that a container mounts; `None`: the whole volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sub_path: Option<String>,
    /// Whether a new volume lacks what the image has at its path.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub omits_image: bool,
    /// Whether the definition has it as one of Marathon's persistent volumes, and so shows it in that form.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_persistent: bool,
    /// The volume itself. Only set in the description of a launched task, and always there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound: Option<BoundVolume>,
}

/// The volume that the leader has chosen for a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundVolume {
    /// The volume.
    pub id: VolumeId,
    /// Whether no task can have written it yet. Only then may the agent make its directory; otherwise a missing one fails the start.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_new: bool,
}

/// A volume in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "ManagedVolume")]
pub struct Volume {
    /// Its id.
    pub id: VolumeId,
    /// Its owner.
    pub owner: VolumeOwner,
    /// Its name among the volumes of its instance.
    pub name: String,
    /// The number of its instance.
    pub instance: u32,
    /// The agent that has it. An operator may have removed that.
    pub agent: AgentId,
    /// The agent's host name when it got the volume.
    pub host: String,
    /// Its limit in bytes, as the last task of its owner had it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// When it was created.
    pub created_at: Timestamp,
    /// The version of its app that was last launched with this data. A copy keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Timestamp>,
    /// Whether no task that has terminated can have written it, and none is known to have started. Its directory need not exist.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_new: bool,
    /// Whether it is moved or imported.
    pub phase: Phase,
}

impl VolumeRequest {
    /// Whether the volume belongs to the app or job whose definition this is.
    pub fn is_own(&self) -> bool {
        self.of.is_none()
    }

    /// Whether it stays empty, and only keeps services of Compose together that share a path of their node.
    pub fn is_for_placement(&self) -> bool {
        self.name.starts_with(PLACEMENT_PREFIX) && self.path.strip_prefix("/.volumes/") == Some(&self.name)
    }

    /// Whether its task may change the volume. The start of an owner may change the owners of all files, even if it only reads.
    pub fn may_write(&self) -> bool {
        self.is_own() || !self.is_read_only
    }

    /// The owner and the instance of the volume that a launch of this `instance` of `user` creates if it is missing.
    pub fn created_for(&self, user: &VolumeOwner, instance: u32) -> Option<(VolumeOwner, u32)> {
        let Some(of) = &self.of else { return Some((user.clone(), if self.is_shared { 0 } else { instance })) };
        let app = user.neighbours(of).into_iter().find(|owner| self.is_shared && matches!(owner, VolumeOwner::App(_)))?;
        Some((app, 0))
    }

    /// The app that owns it, if it is shared.
    pub fn sharing_owner(&self, user: &VolumeOwner) -> Option<VolumeOwner> {
        self.is_shared.then(|| self.created_for(user, 0))?.map(|(owner, _)| owner)
    }

    /// Whether this entry of an owner's definition means one of its volumes.
    pub fn names(&self, volume: &Volume) -> bool {
        self.is_own() && self.name == volume.name && (!self.is_shared || volume.instance == 0)
    }

    /// The id of the volume, in a launched task.
    pub fn id(&self) -> Option<&VolumeId> {
        self.bound.as_ref().map(|bound| &bound.id)
    }
}

impl Volume {
    /// Its instance, whose volumes are backed up together.
    pub fn backup_subject(&self) -> BackupSubject {
        BackupSubject::Instance { owner: self.owner.clone(), instance: self.instance }
    }

    /// A transfer to its own node.
    pub(crate) fn transfer_in_place(&self, id: &str, since: Timestamp) -> Transfer {
        let (id, to, host) = (id.to_owned(), self.agent.clone(), self.host.clone());
        Transfer { id, to, host, since, is_first: false, restore: None, keeping: None }
    }

    /// The status of the restore that replaces it, if there is one.
    pub fn restore_status(&self, step: RestoreStep) -> Option<RestoreStatus> {
        let transfer = self.phase.transfer()?;
        let restore = transfer.restore.as_ref()?;
        Some(RestoreStatus {
            transfer: transfer.id.clone(),
            target: self.backup_subject(),
            host: transfer.host.clone(),
            since: transfer.since,
            generation: restore.generation,
            warnings: restore.warnings.clone(),
            step,
        })
    }
}

/// As users write it.
impl fmt::Display for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.owner.reference(&self.name, self.instance))
    }
}
