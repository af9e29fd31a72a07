//! A standby is a copy of all volumes of one instance on another node. The leader renews it in *rounds*. Each round writes new directories,
//! which have the data of one moment, so the last whole round stays as it is until one command replaces it.
//!
//! ```text
//!  Begin ─▶ begun ── Complete ──▶ whole ── Promote ──▶ the volumes; the former ones become superseded copies
//!             │                     ├── the next Complete, or End ──▶ discarded
//!             │                     └── its volumes get other data ─▶ discarded; superseded copies if the replaced data is out of reach
//!             └── Fail, or its volumes get other directories ───────▶ discarded
//! ```
//! Each directory names its source, and only counts while that is the directory of the volume. So a round never brings back data that an
//! operator has replaced.

use crate::model::cluster::agent::AgentInfo;
use crate::model::ids::{AgentId, AppId, VolumeId};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The range of [`StandbyPolicy::every`].
pub const EVERY_MIN: Millis = Millis::from_secs(5);
/// See [`EVERY_MIN`].
pub const EVERY_MAX: Millis = Millis::from_secs(86_400);

/// The range of [`StandbyPolicy::failover`].
pub const FAILOVER_MIN: Millis = Millis::from_secs(30);
/// See [`FAILOVER_MIN`].
pub const FAILOVER_MAX: Millis = Millis::from_secs(86_400);

/// So many missed rounds are a problem.
pub const MISSED_ROUNDS_MAX: u64 = 3;

/// A round that is due counts as missed after this time, or when the next is due.
const ROUND_GRACE: Millis = Millis::from_secs(30);

/// `standby` in the definition of an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyPolicy {
    /// The time between the starts of two rounds.
    pub every: Millis,
    /// After how long without contact with the node of an instance the leader promotes its standby; `None`: only an operator does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<Millis>,
}

/// The instance that a standby belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StandbyId {
    /// Its app.
    pub app: AppId,
    /// Its number.
    pub instance: u32,
}

/// The standby of an instance in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// Its instance.
    pub id: StandbyId,
    /// When the last round was tried, or the last whole one was given up. A migration sets it to zero, which makes the next round due.
    pub tried_at: Timestamp,
    /// Since when it should have a whole round.
    pub since: Timestamp,
    /// The last whole round. Only this can be promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole: Option<Round>,
    /// The round in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<Round>,
    /// How many rounds have failed since the last whole one.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub failures: u32,
    /// The last failure. It stays after a whole round, so that the next rounds avoid its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<RoundFailure>,
}

/// The directories that one round writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// Lower-case letters and digits. Never reused.
    pub id: String,
    /// The agent that has them.
    pub agent: AgentId,
    /// Its host name.
    pub host: String,
    /// By the leader's clock: when the round began, and once it is whole, the moment of its data.
    pub at: Timestamp,
    /// One for each volume that a task may have written, by name.
    pub directories: Vec<RoundDirectory>,
    /// Why the instance could not have started on that node. Then no other node could take it either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub misfit: Option<String>,
    /// Whether the masters only know it from the listing of its node. Its source is then a guess, so only an operator promotes or deletes it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_found: bool,
    /// Whether a `beforeDeploy` has succeeded since it began. The new version may not work with its data, so only an operator promotes it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub precedes_migration: bool,
}

/// The copy of one volume in a round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundDirectory {
    /// The record that the volume gets if this directory is promoted.
    pub copy: Volume,
    /// The directory of the volume whose earlier data it has. It follows a move.
    pub source: VolumeId,
    /// Whether it is known to contain nothing.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_empty: bool,
}

/// Why a round has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundFailure {
    /// When.
    pub at: Timestamp,
    /// The agent that was to get it, if one was chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
    /// A sentence.
    pub why: String,
}

/// What a node keeps beside the directory of a round, until a task starts with that directory. So restored masters can tell a standby from a
/// volume that was promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoundMark {
    /// When the round began.
    pub begun_at: Timestamp,
    /// How many directories it has.
    pub directories: u32,
}

/// A step of the leader for one standby.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum StandbyStep {
    /// Records the directories of a round before a node makes them.
    Begin(Round),
    /// The round with this id is whole, with the data of `moment`. Its `empty` directories contain nothing.
    Complete { round: String, moment: Timestamp, empty: Vec<VolumeId> },
    /// The round with this id has failed. Without an id, none could begin.
    Fail { round: Option<String>, why: String },
    /// The standby is no longer needed.
    End,
    /// An agent has listed directories of a round that the masters do not know. `is_whole`: these are all of them.
    Find { round: Round, is_whole: bool },
}

/// Makes the whole round with the id `round` the volumes of its instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The instance.
    pub of: StandbyId,
    /// The id of the round.
    pub round: String,
    /// Why the old instance does not write any more.
    pub fence: Fence,
}

/// Why the old instance of a promotion does not write any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fence {
    /// No task has its volumes.
    NoTask,
    /// An operator vouches for that.
    Vouched,
    /// Its lease has ended.
    LeaseEnded {
        /// Since when its agent is [not reachable](crate::model::cluster::agent::Reachability::since). With another time, the agent has
        /// been back, and the promotion is rejected.
        lost_since: Timestamp,
    },
}

impl StandbyId {
    /// The instance of a volume; `None` for that of a job.
    pub fn of(volume: &Volume) -> Option<Self> {
        let VolumeOwner::App(app) = &volume.owner else { return None };
        Some(Self { app: app.clone(), instance: volume.instance })
    }

    /// The owner of its volumes.
    pub fn owner(&self) -> VolumeOwner {
        VolumeOwner::App(self.app.clone())
    }
}

/// As users write it: `/shop/db:0`. This is also its key in the state.
impl fmt::Display for StandbyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.app, self.instance)
    }
}

impl Standby {
    /// One without a round.
    pub fn new(id: StandbyId, at: Timestamp) -> Self {
        Self { id, tried_at: at, since: at, whole: None, begun: None, failures: 0, last_failure: None }
    }

    /// The whole round, and that in progress.
    pub fn rounds(&self) -> impl Iterator<Item = &Round> {
        self.whole.iter().chain(&self.begun)
    }

    /// Why the last round has failed, if it has.
    pub fn error(&self) -> Option<&str> {
        self.last_failure.as_ref().filter(|_| self.failures > 0).map(|failure| failure.why.as_str())
    }

    /// A volume that is among the `empty` directories of the round in progress, although the whole round has data of it.
    pub(crate) fn emptied_volume(&self, empty: &[VolumeId]) -> Option<&Volume> {
        let (whole, begun) = self.whole.as_ref().zip(self.begun.as_ref())?;
        let mut copies = begun.directories.iter().map(|directory| &directory.copy).filter(|copy| empty.contains(&copy.id));
        copies.find(|copy| !whole.is_found && whole.directory_of(&copy.name).is_some_and(|before| !before.is_empty))
    }

    /// How many rounds should have been whole since the last one.
    pub fn missed_rounds(&self, policy: StandbyPolicy, now: Timestamp) -> u64 {
        let last = self.whole.as_ref().map_or(self.since, |round| round.at);
        now.since(last + ROUND_GRACE.min(policy.every)).0 / policy.every.0.max(1)
    }
}

impl Round {
    /// A round of these volumes. `uuid` is new.
    pub fn new(uuid: &str, volumes: &[&Volume], to: &AgentInfo, at: Timestamp) -> Self {
        let transfer = Transfer::new(uuid, to, at);
        let directory = |volume: &&Volume| {
            let (id, agent, host) = (transfer.copy_of(&volume.id), to.id.clone(), to.host.clone());
            let copy = Volume { id, agent, host, phase: Phase::Ready, ..(*volume).clone() };
            RoundDirectory { copy, source: volume.id.clone(), is_empty: false }
        };
        let directories = volumes.iter().map(directory).collect();
        Self {
            id: transfer.id,
            agent: transfer.to,
            host: transfer.host,
            at,
            directories,
            misfit: None,
            is_found: false,
            precedes_migration: false,
        }
    }

    /// Its directory for the volume with this name.
    pub fn directory_of(&self, name: &str) -> Option<&RoundDirectory> {
        self.directories.iter().find(|directory| directory.copy.name == name)
    }

    /// What its node keeps beside its directories.
    pub fn mark(&self) -> RoundMark {
        RoundMark { begun_at: self.at, directories: u32::try_from(self.directories.len()).unwrap_or(u32::MAX) }
    }
}

/// Continues "the standby of an instance".
impl fmt::Display for StandbyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Begin(round) => write!(f, "begins round {} on {}", round.id, round.host),
            Self::Complete { round, moment, .. } => write!(f, "has the data of {moment}, from round {round}"),
            Self::Fail { why, .. } => write!(f, "is not renewed: {why}"),
            Self::End => f.write_str("is no longer needed"),
            Self::Find { round, .. } => write!(f, "has directories of the unknown round {} on {}", round.id, round.host),
        }
    }
}
