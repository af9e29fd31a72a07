//! Rollouts: how the instances of one app get to its newest definition. A [deployment](crate::model::apps::deployment) orders the rollouts of
//! several apps. [`crate::decide::rollout_steps`] decides about their steps.
//!
//! ```text
//! a change ─▶ Canary ── promote ─▶ Replacing ── all instances are up ─▶ no rollout
//!               └──────────┬──────────┘
//!                        Failed ── a change other than a scaling ─▶ the next rollout
//! ```
//! A rollout belongs to its app, so it continues when its deployment is cancelled or replaced.

use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::table::Table;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::kept_data::{DataGuard, DataOutcome};
use serde::{Deserialize, Serialize};

/// The start of the reason of an app that has only failed because it has waited for another one. Clients of 0.2.0 look for it.
pub const NOT_UPDATED: &str = "not updated, because";

/// The member `rollout` of a definition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutPolicy {
    /// The rollout fails after this time without progress.
    pub deadline: Option<Millis>,
    /// Number of instances of a new version that run in addition to the old ones until they are promoted.
    pub canary: u32,
    /// The canaries are promoted when they have been up for this time; `None`: on request.
    pub promote: Option<Millis>,
    /// Whether a failed rollout restores the last healthy definition.
    pub rollback: bool,
    /// The rollout fails if its canaries fail more than this share of their requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_errors: Option<BasisPoints>,
    /// How long [the data from before each new version](crate::model::volumes::kept_data) is kept. Zero: not even by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_data: Option<Millis>,
}

/// A share in hundredths of a percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BasisPoints(pub u16);

/// The HTTP requests that edges have sent to an instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requests {
    /// Those that have a result.
    pub total: u64,
    /// Those with a status of 5xx, or without a complete response.
    pub failed: u64,
    /// Whether an edge cannot connect to the instance now, and therefore sends it none.
    pub down: bool,
}

/// A rollout that has not succeeded yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// The last version of which all instances came up.
    pub healthy: Option<Timestamp>,
    /// How far it is.
    pub phase: RolloutPhase,
    /// The instances that stay before the replacement starts, or after it has failed.
    pub kept: Held,
    /// The instances that stay while it is paused.
    pub paused: Option<Held>,
    /// Whether it waits for an earlier step that may take any time.
    pub waits: bool,
    /// Whether it returns to an earlier version.
    pub is_rollback: bool,
    /// Whether the app was scaled meanwhile. Then its number of instances also applies to the healthy version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scaled: bool,
    /// Whether the masters were recovered meanwhile. The lost ones may have finished it, so it is not rolled back by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovered: bool,
    /// The time of the last progress. In [`RolloutPhase::CanaryUp`], since when the canaries have been up.
    pub since: Timestamp,
    /// The highest number of new instances that were up together. Only counted with a deadline, or if a seat is lost.
    pub up: u32,
    /// How often the canaries were up and then failed.
    pub breaks: u32,
    /// Consecutive failures of old instances, for the back-off of their replacements.
    pub old_failures: u32,
    /// Time of the last of these.
    pub old_failed_at: Timestamp,
    /// What has happened in the [seats](crate::state::Seats) of an app that stops first, by the number of the instance or the id of the agent.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub seats: Table<String, SeatUse>,
    /// The version that was last launched in each seat that is [`SeatUse::Updated`], if that is known.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub launched: Table<String, Timestamp>,
    /// A dependency that was deleted while this rollout has waited for its `beforeDeploy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_dependency: Option<AppId>,
    /// What it does for the data of its app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guard: Option<Box<DataGuard>>,
}

/// What has happened in a seat during a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SeatUse {
    /// A newer version than the healthy one was launched there.
    Updated,
    /// Its old instance has failed or was drained, and has no replacement yet.
    Lost,
}

/// How far a rollout is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RolloutPhase {
    /// Not all canaries are up.
    Canary,
    /// The canaries are up, and wait for their promotion.
    CanaryUp,
    /// Instances are launched and replaced by the upgrade strategy.
    Replacing,
    /// No further instance is replaced.
    Failed,
}

/// The numbers of instances that an app keeps while its rollout does not replace any.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// Instances of the current configuration.
    pub new: u32,
    /// Instances of earlier ones. Missing ones are launched with the last healthy version.
    pub old: u32,
}

/// The outcome of a failed rollout. It stays until the app is changed again, except by its rollback and by later scalings and restarts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutFailure {
    /// The version that has failed.
    pub version: Timestamp,
    /// The deployment that has failed with it.
    pub deployment: Option<DeploymentId>,
    /// When it has failed.
    pub at: Timestamp,
    /// The reason, as one line.
    pub reason: String,
    /// The task whose log shows the cause.
    pub task: Option<TaskId>,
    /// The version whose definition was restored.
    pub restored: Option<Timestamp>,
    /// Whether the app has only failed because it has waited for another app. Read it with [`Self::is_consequence`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_waited: bool,
    /// What has become of the data from before that version, if it was copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<DataOutcome>,
}

/// A step of a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutStep {
    /// This number of new instances are up. The times of the rollout start again.
    Progress(u32),
    /// All canaries are up.
    CanariesUp,
    /// One of them no longer is.
    CanaryDown,
    /// The canaries are accepted, and the replacement starts.
    Promote,
    /// No instance is added or replaced.
    Pause,
    /// The pause is over.
    Resume,
    /// No `beforeDeploy` of a dependency is in progress any more.
    EndWait,
    /// The old instances that were launched while it was held have the configuration of the new version, and stay.
    KeepEqual,
    /// It has failed, and so has its deployment.
    FailRollout {
        /// The outcome.
        failure: Box<RolloutFailure>,
        /// The instances that stay.
        kept: Held,
    },
    /// All instances have come up, and its deployment is held, has failed or was cancelled.
    Finish,
    /// The definition to which it was rolled back has been applied, so its failure is no longer reported.
    AcceptRollback,
}

impl std::fmt::Display for BasisPoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}%", f64::from(self.0) / 100.0)
    }
}

impl Requests {
    /// The sum of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            total: self.total.saturating_add(other.total),
            failed: self.failed.saturating_add(other.failed),
            down: self.down || other.down,
        }
    }
}

impl Rollout {
    /// Lets any version have any seat.
    pub(crate) fn clear_seats(&mut self) {
        self.seats.clear();
        self.launched.clear();
    }
}

impl RolloutPhase {
    /// Whether the canaries have not been promoted yet.
    pub fn has_canaries(self) -> bool {
        matches!(self, Self::Canary | Self::CanaryUp)
    }
}

impl Held {
    /// The numbers after the app is scaled up to `instances`, of which `new` may run the new version. The additional instances get the old
    /// version, because the new version has not proved itself. Only if the app keeps no old instance do they get the new version.
    pub(crate) fn grown(self, instances: u32, new: u32) -> Self {
        match self {
            Self { new: 0, old: 0 } => self,
            Self { old: 0, .. } => Self { new: self.new.max(instances), old: 0 },
            _ => Self { old: self.old.max(instances.saturating_sub(new)), ..self },
        }
    }

    /// The numbers after the app is scaled down to `instances`. New instances only stay if they are canaries, or if the old instances are
    /// too few. The number of old instances does not change, so that the app can grow to that number again.
    pub(crate) fn shrunk(self, instances: u32, canaries: u32) -> Self {
        match self.old {
            0 => self,
            old => Self { new: self.new.min(instances.saturating_sub(old).max(canaries)), old },
        }
    }
}

impl RolloutFailure {
    /// Whether the app has only failed because it has waited for another app.
    pub fn is_consequence(&self) -> bool {
        // A failure that was recorded below cluster version 14 has only its sentence.
        self.has_waited || self.reason.starts_with(NOT_UPDATED)
    }

    /// The reason, and what has become of the app.
    pub fn summary(&self) -> String {
        let restored = self.restored.map(|version| format!("; rolled back to version {version}")).unwrap_or_default();
        let data = match self.data {
            Some(DataOutcome::Returned) => ", with its data",
            Some(DataOutcome::Kept) => {
                "; the data has not returned, because that may lose writes: see `drover apps rollback --with-data`"
            }
            None => "",
        };
        format!("{}{restored}{data}", self.reason)
    }
}
