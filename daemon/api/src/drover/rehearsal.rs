//! Rehearsals: a change is performed on sealed copies of the running apps and their data.

use super::{ApiVersion, ApplyRequest, RefusedTarget, Time};
use drover_core::model::apps::rehearsal::{self, RehearsalStage};
use drover_core::model::apps::rehearsal_path::id_of;
use serde::{Deserialize, Serialize};

/// Body of `POST /rehearsals`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RehearsalRequest {
    /// The request that would make the change in production.
    pub change: ApplyRequest,
    /// What the copies may reach outside their group, as in `egress`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// Whether the client will run a command in a copy. Then the request is rejected if the caller may not do that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_test: bool,
}

/// Body of `POST /rehearsals/{id}`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RehearsalStep {
    /// What to do.
    pub action: RehearsalAction,
    /// For `change`: the request with which the rehearsal has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<ApplyRequest>,
    /// For `report`: the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<RehearsalReport>,
    /// For `report`: how long the copies stay, in milliseconds. By default they are removed immediately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_ms: Option<u64>,
}

/// The steps of a rehearsal. Each can be repeated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RehearsalAction {
    /// Keep it from expiring. Until its report, a rehearsal expires two minutes after its start or its last renewal.
    #[default]
    Renew,
    /// Deploy the copies of the running apps. Its volumes must have been copied.
    Start,
    /// Deploy the change on the copies.
    Change,
    /// Record the report.
    Report,
    /// Remove the copies now.
    End,
}

/// Response of `POST /rehearsals` and `POST /rehearsals/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RehearsalChanged {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The rehearsal after the step.
    pub rehearsal: Rehearsal,
    /// The deployment of the step, if it has changed a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// The new version of those copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The copies that the step defines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<String>,
    /// The copies that it removes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    /// After `change`: the copy in which a test runs by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test_in: Option<String>,
}

/// Response of `GET /rehearsals`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Rehearsals {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Those that have not ended and the last that have, the newest first.
    pub rehearsals: Vec<Rehearsal>,
}

/// A rehearsal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Rehearsal {
    /// Its id.
    pub id: String,
    /// The group of its copies. The id of a copy is this, followed by the id of its original.
    pub group: String,
    /// `copying` (its volumes), `running`, `kept` (it has its report), `ending` or `ended`.
    pub state: String,
    /// The apps that it copies or creates.
    pub originals: Vec<String>,
    /// What the copies may reach outside their group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
    /// When it has started.
    pub started_at: Time,
    /// When it expires, unless it is ending or has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// Why it ends or has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// What its client has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report: Option<RehearsalReport>,
}

/// The result of a rehearsal. All times are milliseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RehearsalReport {
    /// Whether the change was deployed, and its test has exited with 0.
    pub passed: bool,
    /// What has failed, and then the causes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failure: Vec<String>,
    /// The last lines of the task that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// The time until the volumes were copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_ms: Option<i64>,
    /// The time until the copies of all running apps were up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_ms: Option<i64>,
    /// The time of the whole rehearsal.
    pub elapsed_ms: i64,
    /// Its apps.
    #[serde(default)]
    pub apps: Vec<RehearsedApp>,
    /// The test, if it has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<RehearsalTest>,
}

/// An app in a report. What has not happened is missing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RehearsedApp {
    /// The id of the original.
    pub id: String,
    /// The time from the launch of the running version until all its instances were up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_ms: Option<i64>,
    /// How long its `beforeDeploy` has run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration_ms: Option<i64>,
    /// The same as `startMs`, for the new version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_start_ms: Option<i64>,
    /// Whether the old version has still passed its health checks after `beforeDeploy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_version_passed: Option<bool>,
    /// What the seal has refused to it, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedTarget>,
}

/// The test of a rehearsal. For a viewer, its command and its output are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RehearsalTest {
    /// The app in whose copy it has run.
    pub app: String,
    /// Its command line.
    pub command: String,
    /// Missing if it has not exited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<u8>,
    /// How long it has run.
    pub elapsed_ms: i64,
    /// The end of its standard output and standard error.
    pub output: String,
}

impl From<&rehearsal::Rehearsal> for Rehearsal {
    fn from(record: &rehearsal::Rehearsal) -> Self {
        let state = match record.stage {
            RehearsalStage::Copying => "copying",
            RehearsalStage::Open if record.report.is_none() => "running",
            RehearsalStage::Open => "kept",
            RehearsalStage::Ending => "ending",
            RehearsalStage::Ended => "ended",
        };
        Self {
            id: id_of(&record.group).to_owned(),
            group: record.group.to_string(),
            state: state.to_owned(),
            originals: record.originals.keys().map(ToString::to_string).collect(),
            allow: record.egress.entries(),
            started_at: record.started_at.into(),
            until: record.is_active().then(|| record.until.into()),
            why: (!record.is_active()).then(|| record.why.clone()),
            report: record.report.as_ref().and_then(|report| serde_json::from_str(&report.json).ok()),
        }
    }
}
