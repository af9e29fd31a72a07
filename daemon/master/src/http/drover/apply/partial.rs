//! Requests that were applied in part. That only happens if the cluster's version has no atomic changes: then each command has its
//! own result, and the next attempt makes the remaining changes.

use drover_api::drover::{Applied, Change};
use drover_core::model::time::Timestamp;
use drover_core::state::Command;
use itertools::Itertools;
use std::collections::BTreeMap;

/// What the earlier attempts of a request have proposed.
#[derive(Default)]
pub(super) struct EarlierAttempts {
    /// The versions of apps and jobs, with their names. An app's id starts with a slash, and no job's name does.
    versions: BTreeMap<String, Vec<Timestamp>>,
    response: Option<Applied>,
}

impl EarlierAttempts {
    pub(super) fn add(&mut self, commands: &[Command], response: &Applied) {
        let mut add = |name: &str, version| self.versions.entry(name.to_owned()).or_default().push(version);
        for command in commands {
            match command {
                Command::ChangeApps { changes, .. } => {
                    changes.iter().filter_map(|change| change.to.as_ref()).for_each(|app| add(app.id.as_str(), app.version));
                }
                Command::PutJob { job, .. } => add(job.name.as_str(), job.changed_at),
                _ => {}
            }
        }
        self.response = Some(response.clone());
    }

    /// Whether this version of an app or a job is no change by another client.
    pub(super) fn has_written(&self, name: &str, version: Timestamp) -> bool {
        self.versions.get(name).is_some_and(|versions| versions.contains(&version))
    }

    /// Completes the response of the last attempt, so that it has the changes since before the first.
    pub(super) fn complete(&self, last: Applied) -> Applied {
        let Some(first) = self.response.clone() else { return last };
        let merge = |first: Vec<Change>, last: Vec<Change>| -> Vec<Change> {
            let mut first: BTreeMap<String, Change> = first.into_iter().map(|change| (change.name.clone(), change)).collect();
            let since_first = |last: Change| match first.remove(&last.name) {
                Some(first) => Change { before: first.before, owner: first.owner.or(last.owner), ..last },
                None => last,
            };
            let mut merged: Vec<Change> = last.into_iter().map(since_first).collect_vec();
            merged.extend(first.into_values().filter(|change| change.after.is_none()));
            merged
        };
        Applied {
            deployment: last.deployment.or(first.deployment),
            version: last.version.or(first.version),
            apps: merge(first.apps, last.apps),
            jobs: merge(first.jobs, last.jobs),
            ..last
        }
    }
}
