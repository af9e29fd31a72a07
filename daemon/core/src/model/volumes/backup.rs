//! Backups of volumes and of the masters. The destination has the backups; the state has its address, and what the leader last saw there.
//!
//! A backup counts only with its mark, which follows its last whole archive. A repository is only created if it is proved missing, and only
//! pruned after its snapshots are gone. Agents run restic in a unit that sees no volume, with the password of one repository. The client only
//! runs restic to restore the masters.

use crate::model::cluster::feature::Feature;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::SecretKeyId;
use crate::model::jobs::schedule::Schedule;
use crate::model::sparse::unset;
use crate::model::table::Table;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::restore::RestoreStatus;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

pub use super::backup_subject::{BackupSubject, Generation, MASTERS};

/// Default of [`BackupPolicy::max_freeze`].
const MAX_FREEZE_DEFAULT: Millis = Millis::from_secs(5);

/// Default of [`BackupPolicy::check`].
pub const CHECK_DEFAULT: Millis = Millis::from_secs(30 * 86_400);

/// Most generations in a record.
pub const GENERATIONS_MAX: usize = 400;

/// The `backup` of an app or a job. `None` means the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupPolicy {
    /// Whether its volumes get no backups.
    #[serde(skip_serializing_if = "crate::is_default")]
    pub is_off: bool,
    /// A calendar. Default: each midnight in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// Which backups stay.
    pub keep: Keep,
    /// How long its tasks may be frozen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_freeze: Option<Millis>,
    /// A command line that prints the archive of its only volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The time between two checks; zero for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<Millis>,
}

unset!(BackupPolicy);

impl BackupPolicy {
    /// How long its tasks may be frozen, also if the definition does not say.
    pub fn freeze_limit(&self) -> Millis {
        self.max_freeze.unwrap_or(MAX_FREEZE_DEFAULT)
    }
}

/// Which backups stay besides the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// All that are at most this much older than the newest.
    pub within: Millis,
    /// The last of each of this many days.
    pub daily: u32,
    /// The last of each of this many months.
    pub monthly: u32,
}

impl Default for Keep {
    fn default() -> Self {
        Self { within: Millis::from_secs(86_400), daily: 14, monthly: 6 }
    }
}

/// The backups in the replicated state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// Where they go.
    pub destination: Option<Arc<Destination>>,
    /// By the [key](BackupSubject::key) of their subject. They outlive their volumes.
    pub records: Table<String, BackupRecord>,
    /// Whether the cluster is a copy of one that still runs. It has no schedules, notices, orders of certificates or new backups.
    pub is_rehearsal: bool,
    /// Whether that copy has a [seal](crate::state::ClusterState::seal).
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_sealed: bool,
    /// When a definition, a secret or a token has last changed. It increases with each change, whatever the clock says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Timestamp>,
    /// The [last change](crate::state::ClusterState::last_change) when the masters were last restored. They lack what their predecessors changed after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_up_to: Option<Timestamp>,
    /// The last restores that have finished, the oldest first. A client learns its result from here, whichever master leads by then.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub finished_restores: Arc<Vec<RestoreStatus>>,
    /// The destinations that were removed, by their addresses.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub removed: Table<String, RemovedDestination>,
}

/// What the backups at a removed destination need, until it is set again. Only the masters may have a former recovery key, and only the
/// records say which backups with such a key are the cluster's own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedDestination {
    /// Its settings have the recovery keys, and no credentials.
    pub destination: Destination,
    /// They only list backups.
    pub records: Table<String, BackupRecord>,
}

/// Where backups go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// Its address without a password.
    pub address: String,
    /// The id of the recovery key.
    pub key_id: String,
    /// The whole address, the credentials and the recovery key.
    pub settings: SealedValue,
    /// When it got its first backup, or will get it.
    pub since: Timestamp,
}

/// The backups of one subject.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    /// Whose they are.
    pub subject: BackupSubject,
    /// The complete ones, the newest first.
    pub generations: Vec<Generation>,
    /// Those in the repositories of former recovery keys, with the ids of these keys. The newest are first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<(String, Vec<Generation>)>,
    /// When the last one was made. Unless the clock was set back, that is the first of `generations`.
    pub saved_at: Option<Timestamp>,
    /// Set if the last backup has failed.
    pub failure: Option<BackupFailure>,
    /// When a check has last succeeded.
    pub checked_at: Option<Timestamp>,
    /// Set if the last check has failed.
    pub check_failure: Option<BackupFailure>,
    /// Why expired backups were not removed after the last one.
    pub prune_error: Option<String>,
    /// What the last one has found that somebody else has done to the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// When a restore, an import or an adoption has last replaced one of its volumes. A new record keeps this of the old one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_at: Option<Timestamp>,
    /// Until then no backup or check starts by itself, because an operator has cancelled one. A new record keeps this too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused_until: Option<Timestamp>,
    /// For the masters: the [last change](Backups::changed_at) in their last backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_up_to: Option<Timestamp>,
    /// The moments of its backups, each with the [version](super::volume::Volume::version) of its data, as far as that is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<(Timestamp, Timestamp)>,
}

/// What the cluster knows about one backup. The list, checks and deletions all read this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Its moment and its size.
    pub generation: Generation,
    /// Its place: the id of the former recovery key whose repository has it. `None`: the repository of the present key.
    pub former_key: Option<&'a str>,
    /// The version of the app whose data it has.
    pub version: Option<Timestamp>,
}

/// Consecutive failures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFailure {
    /// The time of the last.
    pub at: Timestamp,
    /// Their number.
    pub count: u32,
    /// The reason of the last.
    pub why: String,
}

/// The content of [`Command::ChangeBackups`](crate::state::Command::ChangeBackups).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum BackupChange {
    /// With another `since`, the records of the former destination are removed; with that of a removed destination, its records return.
    /// The key of its settings becomes that of the cluster. Rejected unless that is `key_before`.
    SetDestination { destination: Destination, key_before: Option<SecretKeyId> },
    /// Replaces a record. Rejected unless the destination has this `since`.
    Record { record: Box<BackupRecord>, since: Timestamp },
    /// Makes the destination a [removed](RemovedDestination) one, with the settings of `kept`. Rejected unless it has the same `since`.
    RemoveDestination { kept: Destination },
    /// Makes the cluster a rehearsal, permanently.
    Rehearse,
    /// Seals the cluster, permanently. It only concerns later launches, so it is part of a restore.
    Seal,
    /// Sets [`BackupRecord::paused_until`].
    Pause { subject: BackupSubject, until: Timestamp },
}

impl BackupChange {
    /// What a cluster needs for it.
    pub(crate) fn feature(&self) -> Feature {
        match self {
            Self::RemoveDestination { .. } => Feature::RemovedDestinations,
            Self::Record { record, .. } if !record.versions.is_empty() => Feature::DataVersions,
            Self::Pause { .. } => Feature::PromptBackups,
            Self::Seal => Feature::Egress,
            Self::Record { record, .. } if record.paused_until.or(record.saved_up_to).is_some() => Feature::PromptBackups,
            Self::SetDestination { .. } | Self::Record { .. } | Self::Rehearse => Feature::Backups,
        }
    }
}

impl Backups {
    /// The record of a subject.
    pub fn record_of(&self, subject: &BackupSubject) -> Option<&BackupRecord> {
        self.records.get(&subject.key())
    }

    /// The present destination and the removed ones, each with its records.
    pub fn all_destinations(&self) -> impl Iterator<Item = (&Destination, &Table<String, BackupRecord>)> {
        let removed = self.removed.values().map(|removed| (&removed.destination, &removed.records));
        self.destination.as_deref().map(|present| (present, &self.records)).into_iter().chain(removed)
    }
}

impl BackupRecord {
    /// The record of a subject without backups.
    pub fn new(subject: BackupSubject) -> Self {
        Self {
            subject,
            generations: Vec::new(),
            earlier: Vec::new(),
            saved_at: None,
            failure: None,
            checked_at: None,
            check_failure: None,
            prune_error: None,
            warning: None,
            replaced_at: None,
            paused_until: None,
            saved_up_to: None,
            versions: Vec::new(),
        }
    }

    /// Its backups with any key, the newest first.
    pub fn all(&self) -> impl Iterator<Item = &Generation> {
        self.generations.iter().chain(self.earlier.iter().flat_map(|(_, generations)| generations))
    }

    /// The same with their places and versions.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let earlier = self.earlier.iter().flat_map(|(id, all)| all.iter().map(move |one| (Some(id.as_str()), one)));
        self.generations.iter().map(|one| (None, one)).chain(earlier).map(|(former_key, generation)| {
            let version = self.versions.iter().find(|(at, _)| *at == generation.at).map(|(_, version)| *version);
            Entry { generation: *generation, former_key, version }
        })
    }

    /// The first of these.
    pub fn newest(&self) -> Option<&Generation> {
        self.all().next()
    }
}

impl BackupFailure {
    /// The failure that follows `before`.
    pub fn after(before: Option<&Self>, at: Timestamp, why: String) -> Self {
        Self { at, count: before.map_or(0, |before| before.count).saturating_add(1), why }
    }
}

/// For the journal.
impl fmt::Display for BackupChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetDestination { destination, .. } => write!(f, "backups go to {}", destination.address),
            Self::Record { record, .. } => write!(f, "{} has {} backups", record.subject, record.generations.len()),
            Self::RemoveDestination { .. } => f.write_str("backups have no destination any more"),
            Self::Rehearse => f.write_str("the cluster is a rehearsal"),
            Self::Seal => f.write_str("the cluster is sealed"),
            Self::Pause { subject, until } => write!(f, "the backups of {subject} pause until {until}"),
        }
    }
}
