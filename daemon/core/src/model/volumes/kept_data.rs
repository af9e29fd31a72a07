//! `rollout.keepData`: a rollout copies the data that its version may migrate, so that code and data can return together.
//!
//! ```text
//!  a new version ─▶ Due ── the copy is whole ─▶ Copied ── the rollout fails, and `may_return` ─▶ Ending ── no task is left ─▶ code and data return
//!                    └── it fails ─▶ NotCopied     ▲───────────── the version was ready after all ──┘
//! ```
//! The copy is a [transfer](super::volume_transfer) to the volume's own node. Unlike a move, it leaves the volume its directory, and the new
//! directory becomes a [superseded copy](super::volume_copy) with an end. The copies of one transfer are a *set*, and only return together.
//!
//! Invariants:
//! * No instance or `beforeDeploy` of a new version starts while its copy is due.
//! * Data only returns by itself if nothing but that version has had it since the copy, and that version has never been ready.
//! * What a return replaces stays as a copy. It has no end, because even a version that has never been ready may have done real work.
//! * Only a copy with a [`KeptCopy`] expires, and only while its volume is available and no rollout needs it.

use crate::model::ids::{AgentId, AppId, GroupId, TaskId, VolumeId};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Most sets of copies that an app keeps.
pub const SETS_MAX: usize = 2;

/// The value of `keepData` that turns it off.
pub const OFF: Millis = Millis(0);

/// The `keepData` of a system on a node with reflinks.
pub const PERIOD_DEFAULT: Millis = Millis::from_secs(3 * 86_400);

/// The deadline of such a system without a `rollout`. It only counts once an instance has failed, so it ends no slow start.
pub const DEADLINE_DEFAULT: Millis = Millis::from_secs(300);

/// What a rollout does for the data of its app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataGuard {
    /// How long the copies stay.
    pub period: Millis,
    /// Whether the definition does not ask for it. Then it never fails or holds a rollout that would otherwise continue.
    pub is_default: bool,
    /// Whether the copy is made between the old instance and the new one. Otherwise it precedes `beforeDeploy`, while all tasks run.
    pub stops: bool,
    /// The version of the app that the data belongs to.
    pub version: Timestamp,
    /// Whether the data may return by itself. It never becomes true again.
    pub may_return: bool,
    /// The set, once it is whole.
    pub set: Option<String>,
    /// How far it is.
    pub stage: GuardStage,
}

/// How far a [`DataGuard`] is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardStage {
    /// The new version waits for the copy.
    Due,
    /// The copy has failed for this reason, and so does the rollout.
    NotCopied(String),
    /// The new version may start.
    Copied,
    /// The rollout is about to fail. Its instance is stopped first, because only its last status proves that it has never been ready.
    Ending {
        /// Why it fails.
        reason: String,
        /// The task whose log shows the cause.
        task: Option<TaskId>,
    },
}

/// The purpose of a transfer that makes a set of copies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keeping {
    /// The app whose rollout waits for it.
    pub app: AppId,
    /// The last change of its configuration at the start.
    pub before: Timestamp,
    /// As in the [`DataGuard`].
    pub version: Timestamp,
    /// As in the [`DataGuard`].
    pub stops: bool,
    /// Set if the copy is for [the rehearsal](crate::model::apps::rehearsal) with this group. Then no rollout waits for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<GroupId>,
}

/// What makes a superseded copy one that expires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptCopy {
    /// Its set.
    pub set: String,
    /// The number of copies in the whole set.
    pub count: usize,
    /// The app that it is kept for. The volume may be that of a dependency.
    pub app: AppId,
    /// The version of that app which the data belongs to.
    pub version: Timestamp,
    /// The directory that it was copied from.
    pub source: VolumeId,
    /// When the volume had this data.
    pub at: Timestamp,
    /// When it expires.
    pub until: Timestamp,
}

/// What has become of the kept data when a rollout has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataOutcome {
    /// It is still a copy.
    Kept,
    /// It has returned with its version.
    Returned,
}

/// The content of [`VolumeChange::Keep`](super::volume_change::VolumeChange::Keep). `version` is the current one of `app`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum KeepChange {
    /// Starts the transfer with the id `set`, for all volumes that the rollout covers.
    StartCopy { app: AppId, version: Timestamp, set: String },
    /// The new directories of that transfer are whole, and have the data of `moment`.
    FinishCopy { set: String, moment: Timestamp },
    /// Stops the instance of a version that has failed, and has not been ready so far.
    EndTrial { app: AppId, version: Timestamp, reason: String, task: Option<TaskId> },
    /// The data can no longer return by itself.
    ForbidReturn { app: AppId, version: Timestamp },
    /// Makes the copies of a set the volumes. The same list of commands restores the definition: after this one if it `is_automatic`, and
    /// otherwise before.
    ReturnData { app: AppId, version: Timestamp, set: String, is_automatic: bool },
    /// Discards a copy that has reached its end, or is one too many.
    ExpireCopy { volume: VolumeId },
    /// An agent has listed a kept copy that the masters do not know. No task has had it, so it is superseded and not found.
    FindCopy { agent: AgentId, volume: VolumeId, created_at: Timestamp },
}

impl DataGuard {
    /// Whether the new version may have the data, and a failure would bring the copy back.
    pub fn is_on_trial(&self) -> bool {
        self.may_return && self.set.is_some()
    }

    /// Whether the instance is stopped for the return.
    pub fn is_ending(&self) -> bool {
        matches!(self.stage, GuardStage::Ending { .. })
    }
}

/// For the journal.
impl fmt::Display for KeepChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartCopy { app, set, .. } => write!(f, "transfer {set} copies the data of {app} before its new version"),
            Self::FinishCopy { set, .. } => write!(f, "transfer {set} is complete, and its copies are kept"),
            Self::EndTrial { app, .. } => write!(f, "the new version of {app} has never been ready, and is stopped"),
            Self::ForbidReturn { app, .. } => write!(f, "the data of {app} can no longer return by itself"),
            Self::ReturnData { app, set, .. } => write!(f, "{app} returns to the data of transfer {set}"),
            Self::ExpireCopy { volume } => write!(f, "the kept copy {volume} expires"),
            Self::FindCopy { agent, volume, .. } => write!(f, "agent {agent} has the unknown kept copy {volume}"),
        }
    }
}
