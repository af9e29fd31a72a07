//! Deleting what a set of files defines.

use super::{ApiVersion, ApplyRequest, Time};
use crate::v2::definition::AppUpdate;
use crate::{chronos, notifier, v2};
use drover_core::model::time::Timestamp;
use drover_core::requests::stack_deletion::secrets_of_job;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The names in a set of files. What does not exist is ignored, so the request can be repeated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DeleteRequest {
    /// The ids of the apps to delete.
    #[serde(default)]
    pub apps: BTreeSet<String>,
    /// The names of the jobs to delete, each with its group; `/` for none. A job in another group stays.
    #[serde(default)]
    pub jobs: BTreeMap<String, String>,
    /// The notifiers to delete, unless they serve something else too.
    #[serde(default)]
    pub notifiers: BTreeSet<String>,
    /// The secrets that the definitions name. The response says which of them nothing else needs.
    #[serde(default)]
    pub secrets: BTreeSet<String>,
    /// Further groups whose contents the response lists in `kept`.
    #[serde(default)]
    pub groups: BTreeSet<String>,
    /// The owner with which the files were applied. The request is rejected if an app or a job has another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Only responds with what would be deleted.
    #[serde(default)]
    pub dry_run: bool,
}

/// Response to a [`DeleteRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Deletion {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The apps, jobs and notifiers that the request deletes.
    pub definitions: Vec<StackPart>,
    /// The volumes, backups and secrets that only these use. The request deletes none of them.
    pub data: Vec<StackPart>,
    /// What the request names or its groups contain, and what must stay.
    pub kept: Vec<StackPart>,
    /// The number of tasks that the apps and jobs have on reachable nodes, also after their deletion.
    pub tasks: u64,
}

/// A definition or a piece of data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StackPart {
    /// `app`, `job`, `notifier`, `volume`, `backups` or `secret`.
    pub kind: String,
    /// Its name for users.
    pub name: String,
    /// How the route that deletes it must name it, so that nothing else is meant.
    pub id: String,
    /// The node of a volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The number of backups. With 0, an interrupted deletion may still have left data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// Why it is kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl DeleteRequest {
    /// The names in those definitions of a request for which `is_meant` is true. It gets the id of an app, or the name of a job or
    /// a notifier. Invalid definitions are left out: [`ApplyRequest::check`] reports them.
    pub fn of(files: &ApplyRequest, is_meant: impl Fn(&str) -> bool, now: Time) -> Self {
        let mut request = Self { owner: files.owner.clone(), ..Self::default() };
        for update in v2::definition::read_applied(&files.apps, |_| None).0.iter().filter(|it| is_meant(it.app().as_str())) {
            request.apps.insert(update.app().to_string());
            if let AppUpdate::Definition(app) = update {
                request.secrets.extend(app.options.secrets().map(|secret| secret.name.to_string()));
            }
        }
        let (jobs, _) = chronos::read_applied(&files.jobs, Timestamp(now.millis()));
        for job in jobs.iter().map(|read| &read.job).filter(|job| is_meant(job.name.as_str())) {
            let group = job.options.group.as_ref().map_or("/", |group| group.as_str());
            request.jobs.insert(job.name.to_string(), group.to_owned());
            request.secrets.extend(secrets_of_job(job).map(ToString::to_string));
        }
        for notifier in notifier::read_applied(&files.notifiers).0.iter().filter(|it| is_meant(it.name.as_str())) {
            request.notifiers.insert(notifier.name.to_string());
            request.secrets.extend(notifier.secrets().map(ToString::to_string));
        }
        request
    }
}
