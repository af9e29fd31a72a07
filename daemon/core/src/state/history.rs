//! Old versions of apps and finished runs of jobs, and when they are removed.

use super::{AppRecord, Bounds, ClusterState, JobEntry};
use crate::model::apps::app::App;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AppId, JobName};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use itertools::Itertools;
use std::collections::BTreeSet;

impl ClusterState {
    /// Lower limits also remove entries that exist already.
    pub(super) fn set_bounds(&mut self, bounds: Bounds) {
        self.bounds = bounds;
        let apps: Vec<AppId> = self.apps.keys().cloned().collect_vec();
        apps.iter().for_each(|app| self.remove_old_versions(app));
        let has_too_many = |entry: &JobEntry| entry.record.history.len() > bounds.run_history as usize;
        let jobs: Vec<JobName> =
            self.jobs.iter().filter(|(_, entry)| has_too_many(entry)).map(|(name, _)| name.clone()).collect_vec();
        jobs.iter().for_each(|job| self.remove_old_runs(job));
    }

    /// The ids of runs for slots before the creation of a job count up from that time, so they must not reach one that was removed.
    pub(super) fn remove_old_runs(&mut self, job: &JobName) {
        const EARLY_MS: i64 = 3_600_000;
        let Some(JobEntry { record, .. }) = self.jobs.get_mut(job) else { return };
        for removed in record.history.keep_newest(self.bounds.run_history as usize) {
            self.index.byte_counts.remove_run(job, &removed);
            if self.version.has(Feature::EarlyRunNumbers)
                && removed.id.number() < Some(record.created_at.0.saturating_add(EARLY_MS))
            {
                record.last_run_number = record.last_run_number.max(removed.id.number());
            }
        }
    }

    pub(super) fn remove_old_versions(&mut self, app: &AppId) {
        let kept = self.bounds.app_versions.max(1) as usize;
        while self.apps.get(app).is_some_and(|record| record.versions.len() > kept) && self.remove_least_useful_version(app) {}
    }

    /// Removes an old version of an app: one that was only scaled or restarted, else the oldest. Those that are in use go last,
    /// and those that its rollout has pinned or that have kept data stay. Returns whether there was one.
    pub(super) fn remove_least_useful_version(&mut self, app: &AppId) -> bool {
        let Some(record) = self.apps.get(app).filter(|record| record.versions.len() > 1) else { return false };
        let superseded = if self.version.has(Feature::SupersededVersions) { record.oldest_superseded() } else { None };
        let (pinned, current) = (record.pinned_version().map(|app| app.version), record.app.version);
        let with_data = self.versions_with_data(record);
        let is_in_seat = |at: &Timestamp| record.rollout.as_ref().is_some_and(|rollout| rollout.launched.values().contains(at));
        let is_removable = |at: &Timestamp| Some(*at) != pinned && *at != current && !with_data.contains(at) && !is_in_seat(at);
        let fallback = record.fallback().map(|app| app.version);
        // Instances take their ports and routes from their version, or from the one that has superseded it.
        let tasks = self.tasks_of_app(app).take_while(|_| self.has(Feature::FirmHolds));
        let launched: BTreeSet<Timestamp> = tasks.filter_map(Task::app_version).collect();
        let running = launched.into_iter().filter_map(|at| Some(*record.versions.range(at..).next()?.0)).collect_vec();
        let all = || record.versions.keys().copied();
        let unused = superseded.into_iter().chain(all().filter(|at| !running.contains(at))).filter(|at| Some(*at) != fallback);
        let removable = unused.chain(all()).find(is_removable);
        let Some(record) = self.apps.get_mut(app) else { return false };
        let removed = removable.and_then(|at| record.versions.remove(&at));
        let successor = removable.and_then(|at| record.versions.keys().copied().find(|next| *next > at));
        removed.iter().for_each(|removed| self.index.byte_counts.remove_version(app, removed));
        successor.into_iter().for_each(|until| self.forget_until(app.as_str(), until));
        removed.is_some()
    }
}

impl AppRecord {
    /// The oldest version with the same configuration as its successor, which only scaled or restarted the app.
    fn oldest_superseded(&self) -> Option<Timestamp> {
        let mut versions = self.versions.values();
        let mut older: &App = versions.next()?;
        for newer in versions {
            if older.last_config_change_at == newer.last_config_change_at || older.same_config(newer) {
                return Some(older.version);
            }
            older = newer;
        }
        None
    }
}
