//! Applying sets of app and job definitions.

use super::{ApiVersion, Time, ValidationError};
use crate::{chronos, notifier, template, v2};
use drover_core::model::time::Timestamp;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// Default of `[master.limits] proposal`: the largest [`ApplyRequest`] that masters accept, in bytes.
pub const APPLY_BYTES_DEFAULT: usize = 16 << 20;

/// The desired apps, jobs and notifiers. Everything is validated before anything is changed.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApplyRequest {
    /// Complete app definitions: as in `/v2`, and with `image` and units. Without `instances`, the current number is kept. An app with only `id` and
    /// `version` restores the configuration of that version.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Vec<crate::openapi::mirrors::AppDefinition>"))]
    pub apps: Vec<Value>,
    /// Complete job definitions, in any order: as in `/v1/scheduler`, or with the names and units of apps. Without `disabled`, the current value is kept.
    /// A job with empty `parents` and no `schedule` only runs on request; one with neither member runs once, immediately.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Vec<crate::openapi::mirrors::JobDefinition>"))]
    pub jobs: Vec<Value>,
    /// Complete definitions of notifiers. Only administrators can change them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<crate::openapi::mirrors::NotifierDefinition>"))]
    pub notifiers: Vec<Value>,
    /// Values of secrets, by their paths. New ones are set together with the definitions, and all apps that name them are part of the
    /// deployment. Secrets have no owner.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, super::SecretValue>"))]
    pub secrets: BTreeMap<String, Value>,
    /// Cancel conflicting deployments.
    #[serde(default)]
    pub force: bool,
    /// Owner of the definitions. They are then the owner's complete set: its other apps, jobs and notifiers are removed, and definitions
    /// that belong to another owner are rejected. Masters that do not support owners reject the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Take over apps and jobs that belong to other owners.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub take_over: bool,
    /// How long the request has waited for a master that accepts it, in milliseconds. It is rejected as outdated if it would
    /// change something, and newer definitions of the same owner have been applied since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_ms: Option<u64>,
    /// Writable files that stay as a task has changed them, although the definitions change them too. Each entry is the path of a file or a
    /// directory in the task, perhaps after `APP:` or `JOB:`. Without a choice for such a file, the request is rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keep_files: Vec<String>,
    /// The same, for files that get the version of the definitions, and lose what a task has written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overwrite_files: Vec<String>,
    /// The id of a rehearsal of this request. Apps are only changed if it has passed, and if none of its originals has changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<String>,
    /// Only validate, and return the changes. [`Plan`](super::Plan) is more detailed.
    #[serde(default)]
    pub dry_run: bool,
}

impl ApplyRequest {
    /// Returns the errors of the definitions that can be found without knowing the state of a cluster.
    pub fn check(&self, now: Time) -> Vec<ValidationError> {
        let (_, apps) = v2::definition::read_applied(&self.apps, |_| None);
        let (_, jobs) = chronos::read_applied(&self.jobs, Timestamp(now.millis()));
        let (_, notifiers) = notifier::read_applied(&self.notifiers);
        let to_error = |(path, message): (&str, &str)| ValidationError { path: path.to_owned(), message: message.to_owned() };
        apps.iter().chain(jobs.iter()).chain(notifiers.iter()).map(to_error).collect_vec()
    }

    /// Warns of valid values that are probably read in another way than they were meant.
    pub fn doubts(&self) -> Vec<String> {
        let apps = self.apps.iter().map(|app| ("app", &app["id"], app));
        let all = apps.chain(self.jobs.iter().map(|job| ("job", &job["name"], job)));
        let doubts = all.flat_map(|(kind, name, definition)| {
            let name = name.as_str().unwrap_or_default();
            template::backup::doubts(&definition["backup"]).map(move |doubt| format!("{kind} {name}: {doubt}"))
        });
        doubts.collect_vec()
    }
}

/// The changes that were made, or with `dry_run`, would be made.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Applied {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The deployment that makes the change: a new one, or one that was already in progress. `None` if no app has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// New version of the changed apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Apps in the order of the request, followed by removed ones.
    pub apps: Vec<Change>,
    /// Jobs in the order of the request, followed by removed ones.
    pub jobs: Vec<Change>,
    /// Notifiers in the order of the request, followed by removed ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notifiers: Vec<Change>,
    /// The secrets that get a new value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// Settings that are valid but probably not intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A change of an app or job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// App id or job name.
    pub name: String,
    /// Previous definition; `None` for a new app or job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::mirrors::Definition>"))]
    pub before: Option<Value>,
    /// New definition; `None` if the app or job is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::mirrors::Definition>"))]
    pub after: Option<Value>,
    /// Change of the owner of an existing app or job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<OwnerChange>,
    /// The apps whose new versions must be up before the job gets its new definition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
}

/// A change of owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct OwnerChange {
    /// Previous owner, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// New owner.
    pub after: String,
}
