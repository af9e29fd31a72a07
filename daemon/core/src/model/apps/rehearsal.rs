//! A rehearsal performs a change of apps on sealed copies of the running apps, with copies of their volumes. It has
//! [a group of its own](super::rehearsal_path). Its client deploys the copies, and writes the report. The leader copies the volumes, as it
//! does [for a rollout](crate::model::volumes::kept_data), and removes everything at the end.
//!
//! ```text
//! Copying ── the volumes are copied ─▶ Open ─▶ Ending ── no app, task or volume is left ─▶ Ended
//!    └───────────────────────────────────────────▲ its time is over, production needs its resources, or on request
//! ```
//! Invariant: the group only has apps that are sealed, and no jobs. The end of a rehearsal deletes nothing outside its group.

use crate::model::cluster::network::Egress;
use crate::model::ids::{AppId, GroupId, VolumeId};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// How long a rehearsal without a report outlives the last request of its client.
pub const LEASE: Millis = Millis::from_secs(120);

/// The longest time for which a rehearsal is kept after its report.
pub const KEEP_MAX: Millis = Millis::from_secs(7 * 86_400);

/// Most rehearsals that have not ended, and most ended ones whose records stay.
pub const REHEARSALS_MAX: usize = 20;

/// The largest report, in bytes.
pub const REPORT_BYTES_MAX: usize = 256 << 10;

/// A rehearsal in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rehearsal {
    /// The group of its copies.
    pub group: GroupId,
    /// The apps that it copies, with their versions at its start. `None`: the change creates the app.
    pub originals: BTreeMap<AppId, Option<Timestamp>>,
    /// What the copies may reach outside their group.
    pub egress: Egress,
    /// When it has started.
    pub started_at: Timestamp,
    /// When it expires.
    pub until: Timestamp,
    /// How far it is.
    pub stage: RehearsalStage,
    /// Why it ends. Empty before that.
    pub why: String,
    /// Its result.
    pub report: Option<Report>,
}

/// How far a rehearsal is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RehearsalStage {
    /// The nodes copy its volumes.
    Copying,
    /// Its group may have apps.
    Open,
    /// The leader removes its apps and volumes.
    Ending,
    /// Only its record is left.
    Ended,
}

/// What the client of a rehearsal has found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Whether the change was deployed, and has passed its test.
    pub has_passed: bool,
    /// The whole report, as the API has it. Only the API reads it.
    pub json: String,
}

/// The content of [`Command::ChangeRehearsal`](crate::state::Command::ChangeRehearsal).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum RehearsalChange {
    /// Records a rehearsal, and starts to copy these volumes. Rejected if an original has changed.
    StartRehearsal { rehearsal: Rehearsal, volumes: Vec<VolumeId> },
    /// Sets when it expires, and ends it if that is now. Rejected if it has a report.
    ExtendRehearsal { group: GroupId, until: Timestamp, report: Option<Report> },
    /// Lets the leader remove its apps and volumes.
    EndRehearsal { group: GroupId, why: String },
    /// Nothing is left of it.
    ClearRehearsal { group: GroupId },
}

impl Rehearsal {
    /// Whether it has not begun to end.
    pub fn is_active(&self) -> bool {
        matches!(self.stage, RehearsalStage::Copying | RehearsalStage::Open)
    }
}

/// For the journal.
impl fmt::Display for RehearsalChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StartRehearsal { rehearsal, volumes } => {
                write!(
                    f,
                    "start {} with copies of {} apps and {} volumes",
                    rehearsal.group,
                    rehearsal.originals.len(),
                    volumes.len()
                )
            }
            Self::ExtendRehearsal { group, until, .. } => write!(f, "keep {group} until {until}"),
            Self::EndRehearsal { group, why } => write!(f, "end {group}: {why}"),
            Self::ClearRehearsal { group } => write!(f, "nothing is left of {group}"),
        }
    }
}
