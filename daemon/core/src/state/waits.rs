//! Held deployments. While an earlier step may take any time, the apps of later steps keep their instances, and their deadlines do not run.
//! Only the end of that step releases them: a deployment that replaces theirs continues the wait, and otherwise their rollouts fail.

use super::{AppRecord, ClusterState, EventSink, Rejection};
use crate::model::deployment::Deployment;
use crate::model::feature::Feature;
use crate::model::ids::{AppId, DeploymentId};
use crate::model::rollout::{NOT_UPDATED, Rollout, RolloutFailure, RolloutStep};
use crate::model::time::Timestamp;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl ClusterState {
    /// Whether the rollout of an app is held that the deployment has yet to update.
    pub(crate) fn is_held(&self, deployment: &Deployment) -> bool {
        let mut records = deployment.remaining_actions().filter_map(|action| self.apps.get(&action.app));
        self.has(Feature::FirmHolds) && records.any(|record| record.held().is_some())
    }

    /// The deployments that a change of these apps conflicts with. One that is held does not lock the apps that it has updated.
    pub fn locks_of<'a>(&self, apps: impl IntoIterator<Item = &'a AppId>) -> Vec<&Deployment> {
        let mut found: BTreeMap<&DeploymentId, (&Deployment, bool)> = BTreeMap::new();
        for app in apps {
            for deployment in self.deployments_of(app) {
                let is_updated = self.apps.get(app).is_some_and(|record| record.rollout.is_none());
                found.entry(&deployment.id).or_insert((deployment, true)).1 &= is_updated;
            }
        }
        let locks = found.into_values().filter(|(deployment, are_updated)| !(*are_updated && self.is_held(deployment)));
        locks.map(|(deployment, _)| deployment).collect_vec()
    }

    /// Takes apps out of the deployments that no longer [lock](Self::locks_of) them.
    pub(super) fn leave_deployments(&mut self, apps: &BTreeSet<&AppId>) {
        let ids: BTreeSet<_> = apps.iter().filter_map(|app| self.index.locked_by.remove(*app)).collect();
        for id in ids {
            let Some(deployment) = self.deployments.get_mut(&*id) else { continue };
            self.index.byte_counts.remove_deployment(deployment);
            let mut steps = deployment.steps.to_vec();
            steps.iter_mut().for_each(|step| step.retain(|action| !apps.contains(&action.app)));
            deployment.steps = steps.into();
            Arc::make_mut(&mut deployment.originals).retain(|app, _| !apps.contains(app));
            self.index.byte_counts.add_deployment(deployment);
        }
    }

    /// `continues`: whether the deployment that replaces it has an app.
    pub(super) fn cancel_deployment(
        &mut self,
        id: &DeploymentId,
        continues: impl Fn(&AppId) -> bool,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let apps = self.deployments.get(id).filter(|_| self.has(Feature::FirmHolds)).into_iter().flat_map(Deployment::apps);
        let left = apps.filter(|app| !continues(app)).filter_map(|app| self.apps.share(app)).collect_vec();
        self.fail_deployment(id, None, events)?;
        for record in left {
            let Some(rollout) = record.rollout.as_deref().filter(|rollout| rollout.waits) else { continue };
            let (version, reason) = (record.app.version, format!("{NOT_UPDATED} its deployment was cancelled"));
            let failure =
                RolloutFailure { version, deployment: Some(id.clone()), at: events.at, reason, task: None, restored: None };
            let step = RolloutStep::FailRollout { failure: Box::new(failure), kept: rollout.kept };
            // It may have failed already.
            _ = self.change_rollout(&record.app.id, version, &step, events);
        }
        Ok(())
    }

    /// Must be called when a deployment has started, and when one of its apps is changed or paused.
    pub(super) fn update_waits(&mut self, id: &DeploymentId, at: Timestamp) {
        let Some(deployment) = self.deployments.share(id).filter(|deployment| deployment.steps.len() > 1) else { return };
        let apps = deployment.apps();
        if apps.iter().any(|app| self.apps.get(*app).is_some_and(AppRecord::may_wait)) {
            apps.into_iter().for_each(|app| self.set_waits(app, deployment.is_waiting(app), at));
        }
    }

    /// Must be called when a deployment has made a step.
    pub(super) fn end_waits_of_step(&mut self, id: &DeploymentId, at: Timestamp) {
        let Some(deployment) = self.deployments.share(id) else { return };
        let started = deployment.current_actions().iter().filter(|action| !deployment.is_waiting(&action.app));
        started.for_each(|action| self.set_waits(&action.app, false, at));
    }

    /// Must be called when a deployment is cancelled.
    pub(super) fn end_waits(&mut self, deployment: &Deployment, at: Timestamp) {
        deployment.apps().into_iter().for_each(|app| self.set_waits(app, false, at));
    }

    fn set_waits(&mut self, app: &AppId, waits: bool, at: Timestamp) {
        let Some(record) = self.apps.get(app) else { return };
        // A deployment that continues another one can have new steps before an app whose new instances run already.
        let has_begun = |now: &Rollout| {
            self.has(Feature::FirmHolds) && now.kept.old > 0 && self.present_instances(record).new > now.kept.new
        };
        let differs = record.rollout.as_deref().is_some_and(|now| now.waits != waits && !(waits && has_begun(now)));
        if differs && let Some(record) = self.apps.get_mut(app) {
            record.rollout.iter_mut().for_each(|rollout| rollout.waits = waits);
            record.restart_deadline(at);
        }
    }
}
