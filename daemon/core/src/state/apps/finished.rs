//! The instances of an app with `restart = "on-failure"` that have finished. Decisions treat the app as if it had that many fewer.
//!
//! A rollout of such an app has no healthy version, because replacing or restoring the instances of that would repeat their work.

use crate::model::apps::app::App;
use crate::model::tasks::task::{Reason, Task};
use crate::model::volumes::volume::VolumeOwner;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

impl AppRecord {
    /// Number of instances that should run.
    pub fn wanted(&self) -> u32 {
        self.app.instances.saturating_sub(u32::try_from(self.finished.len()).unwrap_or(u32::MAX))
    }

    /// Whether it has instances, and all have finished.
    pub fn has_finished(&self) -> bool {
        !self.finished.is_empty() && self.wanted() == 0
    }

    /// Whether the instance with this number has finished or is given up.
    pub(in crate::state) fn is_over(&self, number: u32) -> bool {
        self.finished.contains(&number) || self.is_given_up(number)
    }

    /// The instances that stay finished with a new definition: those that would keep running.
    pub fn finished_with(&self, app: &App) -> BTreeSet<u32> {
        let keeps_instances = || {
            self.app.last_config_change_at == app.last_config_change_at
                || (self.app.can_keep_instances(app) && !self.app.same_config(app))
        };
        let stay = !self.finished.is_empty() && app.backoff.is_success_final && keeps_instances();
        self.finished.range(..app.instances).copied().filter(|_| stay).collect()
    }
}

impl ClusterState {
    /// [`AppRecord::wanted`] for the current definition of an app.
    pub fn wanted(&self, app: &App) -> u32 {
        self.apps.get(&app.id).map_or(app.instances, AppRecord::wanted)
    }

    /// Whether the next launch leaves out this instance. If all have finished or are given up, that is the launch of a new version.
    pub(crate) fn skips_instance(&self, owner: &VolumeOwner, number: u32) -> bool {
        let VolumeOwner::App(id) = owner else { return false };
        self.apps.get(id).is_some_and(|record| record.is_over(number) && record.launchable() > 0)
    }

    /// Records the successful exit of a task, which still has its status from before. Returns whether that is final for an instance.
    pub(in crate::state) fn record_finish(&mut self, task: &Task) -> bool {
        // Many servers exit with 0 when they are stopped.
        let by_itself = task.kill.is_none() && task.reason != Reason::StoppedOnNode;
        let Some(record) = task.spec.instance_of().filter(|_| by_itself).and_then(|id| self.apps.get_mut(id)) else {
            return false;
        };
        // A canary proves its version by running, and the old instances must stay meanwhile.
        if !record.app.backoff.is_success_final || record.rollout.as_ref().is_some_and(|rollout| rollout.phase.has_canaries()) {
            return false;
        }
        // A broken server can exit with 0 too, for example after it has printed its usage.
        let has_passed = task.spec.checks.health.is_empty() || (!task.health.checks.is_empty() && task.health.has_passed());
        // A check alone makes no server: a seed step often inherits one.
        let has_clients = !(record.app.routes.is_empty() && record.app.mappings().is_empty());
        let replaces_server = (has_clients || !record.app.checks.is_empty()) && record.fallback().is_some();
        if replaces_server || (has_clients && !(has_passed && task.is_ready())) {
            return false;
        }
        if task.app_version() >= Some(record.app.last_config_change_at) || task.app_version() == record.equal_version() {
            // One without a number takes the highest, so that scaling down removes it before one that runs.
            let free = || (0..record.app.instances).rev().find(|number| !record.is_over(*number));
            let number = task.spec.instance_number().or_else(free).filter(|number| *number < record.app.instances);
            record.finished.extend(number);
        }
        let secrets = record.healthy_version().into_iter().flat_map(|app| app.options.secrets()).cloned().collect_vec();
        record.rollout.iter_mut().for_each(|rollout| rollout.healthy = None);
        secrets.iter().for_each(|secret| self.drop_value_if_unused(secret));
        true
    }
}
