//! Held deployments. While an action may take any time, the apps that wait for it keep their instances, and their deadlines do not run.
//! Only the end of that action releases them: a deployment that replaces theirs continues the wait, and otherwise their rollouts fail.
//!
//! New code waits in the same way for the `beforeDeploy` of a dependency that an earlier request has started.
//!
//! Invariant: only the event that a rollout waits for releases the rollout. If a deployment is cancelled and no other deployment
//! continues it, `apply` fails the rollouts that have waited in it.

use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::apps::one_off::OneOff;
use crate::model::apps::rollout::{NOT_UPDATED, Rollout, RolloutFailure, RolloutStep};
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AppId, DeploymentId};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::{AppRecord, ClusterState, EventSink, Rejection};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl ClusterState {
    /// Whether the rollout of an app is held that the deployment has yet to update.
    pub(crate) fn is_held(&self, deployment: &Deployment) -> bool {
        let mut records = deployment.remaining_actions().filter_map(|action| self.apps.get(&action.app));
        self.has(Feature::FirmHolds) && records.any(|record| record.held().is_some())
    }

    /// The apps that an app waits for in its deployment.
    pub fn awaited_by<'a>(&'a self, app: &'a AppId) -> impl Iterator<Item = &'a AppId> {
        self.deployments_of(app).flat_map(move |deployment| deployment.awaited_by(app))
    }

    /// Whether a transfer of volumes keeps the rollout of an app from launching an instance, or its `beforeDeploy`.
    pub fn awaits_transfer(&self, record: &AppRecord) -> bool {
        let (app, owner) = (&record.app, VolumeOwner::App(record.app.id.clone()));
        let volumes =
            || self.volumes_of(&owner).chain(app.options.volumes.iter().filter_map(|it| self.borrowed_volume(&owner, it)));
        let others = || self.dependencies_of(app).flat_map(|path| self.apps.get(path).into_iter().chain(self.apps_below(path)));
        self.transfers().next().is_some()
            && (volumes().any(|volume| !volume.phase.allows_launches())
                || (self.awaits_copy(record) && self.covered_volumes(app).iter().any(|it| it.phase.transfer().is_some()))
                || (record.preparation().is_some() && others().any(|other| self.restored_volume_of(&other.app.id).is_some())))
    }

    /// Must be called before a transfer ends. The rollouts that have waited for one get their whole deadline.
    pub(in crate::state) fn end_waits_for_transfer(&mut self, at: Timestamp) {
        let waiting = self.apps.values().filter(|record| record.rollout.is_some() && self.awaits_transfer(record));
        for id in waiting.filter(|_| self.has(Feature::Restores)).map(|record| record.app.id.clone()).collect_vec() {
            self.apps.get_mut(&id).into_iter().for_each(|record| record.restart_deadline(at));
        }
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
    pub(in crate::state) fn leave_deployments(&mut self, apps: &BTreeSet<&AppId>, at: Timestamp) {
        let ids: BTreeSet<_> = apps.iter().filter_map(|app| self.index.locked_by.remove(*app)).collect();
        for id in ids {
            let Some(deployment) = self.deployments.get_mut(&*id) else { continue };
            self.index.byte_counts.remove_deployment(deployment);
            let mut steps = deployment.steps.to_vec();
            steps.iter_mut().for_each(|step| step.retain(|action| !apps.contains(&action.app)));
            deployment.steps = steps.into();
            Arc::make_mut(&mut deployment.originals).retain(|app, _| !apps.contains(app));
            self.index.byte_counts.add_deployment(deployment);
            let released = deployment.complete(apps.iter().copied());
            self.release(&released, at);
        }
    }

    /// `continues`: whether the deployment that replaces it has an app.
    pub(in crate::state) fn cancel_deployment(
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
            let has_waited = self.has(Feature::FailureCauses);
            let failure = RolloutFailure {
                version,
                deployment: Some(id.clone()),
                at: events.at,
                reason,
                task: None,
                restored: None,
                has_waited,
                data: None,
            };
            let step = RolloutStep::FailRollout { failure: Box::new(failure), kept: rollout.kept };
            // It may have failed already.
            _ = self.change_rollout(&record.app.id, version, &step, events);
        }
        Ok(())
    }

    /// Must be called when a deployment has started, and when one of its apps is changed or paused.
    pub(in crate::state) fn update_waits(&mut self, id: &DeploymentId, at: Timestamp) {
        let Some(deployment) = self.deployments.share(id) else { return };
        let apps = deployment.apps();
        let holds_others = |app: &AppId| deployment.steps.len() > 1 && self.apps.get(app).is_some_and(AppRecord::may_wait);
        if apps.iter().any(|app| holds_others(app) || self.awaits_preparation(app)) {
            apps.into_iter()
                .for_each(|app| self.set_waits(app, deployment.is_waiting(app) || self.awaits_preparation(app), at));
        }
    }

    /// Whether an app has new code that must not start before the `beforeDeploy` of a dependency has ended.
    pub(crate) fn awaits_preparation(&self, id: &AppId) -> bool {
        let Some(record) = self.apps.get(id) else { return false };
        // The command that replaces the awaited one is newer than the app.
        let waits = record.rollout.as_ref().is_some_and(|rollout| rollout.waits);
        let is_earlier = |one: &OneOff| waits || one.queued_at < record.app.last_config_change_at;
        self.needed_dependency(record, |other| other.preparation().is_some_and(is_earlier) && !other.has_failed_rollout())
            .is_some()
            || self.restored_dependency(record).is_some()
    }

    /// A dependency that had been restored after a failed `beforeDeploy` when the app got its new code. That code may not need the migration, so
    /// it starts if it is requested again.
    pub(crate) fn restored_dependency<'a>(&'a self, record: &'a AppRecord) -> Option<&'a AppId> {
        let app = &record.app;
        self.needed_dependency(record, |other| {
            let Some((failure, one)) = other.failed_rollout.as_deref().zip(other.last_before_deploy()) else { return false };
            let counts = |it: &&App| it.version < app.version && (it.version > failure.at || record.is_proven(it.version));
            let was_repeated = || other.versions.get(&failure.version).is_some_and(|failed| failed.same_config(&other.app));
            failure.restored.is_some()
                && !was_repeated()
                && failure.task.as_ref() == Some(&one.task)
                && failure.at < app.last_config_change_at
                && !record.versions.values().filter(counts).any(|earlier| self.has_program_of(earlier, app))
        })
    }

    /// Must be called before a change that deletes an app.
    pub(in crate::state) fn record_deleted_dependency(&mut self, id: &AppId) {
        if self.apps.get(id).and_then(AppRecord::preparation).is_none() {
            return;
        }
        let waiting = self.apps.values().filter(|record| record.rollout.as_ref().is_some_and(|rollout| rollout.waits));
        let waiting = waiting.filter(|record| self.needed_dependency(record, |other| other.app.id == *id).is_some());
        for app in waiting.map(|record| record.app.id.clone()).collect_vec() {
            if let Some(rollout) = self.apps.get_mut(&app).and_then(|record| record.rollout.as_mut()) {
                rollout.deleted_dependency = Some(id.clone());
            }
        }
    }

    /// A dependency whose `beforeDeploy` has failed or was taken back while the app has waited for it.
    pub(crate) fn unprepared_dependency<'a>(&'a self, record: &'a AppRecord) -> Option<&'a AppId> {
        if let Some(deleted) = &record.rollout.as_ref()?.deleted_dependency {
            return Some(deleted);
        }
        let (app, since) = (&record.app, record.rollout.as_ref().filter(|rollout| rollout.waits)?.since);
        self.needed_dependency(record, |other| {
            let is_taken_back = || {
                other.preparation().is_none()
                    && other.app.last_config_change_at > app.last_config_change_at
                    && !self.deployments_of(&app.id).any(|deployment| deployment.is_waiting(&app.id))
            };
            other.last_before_deploy().is_some_and(|one| other.unprepared.contains(&one.queued_at))
                && (other.failed_rollout.as_ref().is_some_and(|failure| failure.at > since) || is_taken_back())
        })
    }

    /// Finds a direct or indirect dependency of an app whose rollout starts other code than that of its healthy version.
    fn needed_dependency<'a>(&'a self, record: &'a AppRecord, is_it: impl Fn(&AppRecord) -> bool) -> Option<&'a AppId> {
        let app = &record.app;
        if app.instances == 0 || record.rollout.as_ref()?.is_rollback || !record.unproven.contains(&app.version) {
            return None;
        }
        let (mut seen, mut unvisited) = (BTreeSet::new(), vec![record]);
        let found = loop {
            let next = unvisited.pop()?;
            if next.app.id != app.id && is_it(next) {
                break next;
            }
            let paths = self.dependencies_of(&next.app).filter(|path| seen.insert(*path));
            let others = paths.flat_map(|path| self.apps.get(path).into_iter().chain(self.apps_below(path)));
            // Those of its own request precede it in their deployment.
            unvisited.extend(others.filter(|other| other.app.last_config_change_at != app.last_config_change_at));
        };
        let is_same = record.healthy_version().is_some_and(|healthy| self.has_program_of(healthy, app));
        (!is_same).then_some(&found.app.id)
    }

    /// Whether an earlier version has the program of `app`, whatever values its secrets had.
    pub(crate) fn has_program_of(&self, earlier: &App, app: &App) -> bool {
        let mut earlier = earlier.clone();
        self.fill_in_secrets(&mut earlier.options);
        earlier.runs_same_program(app)
    }

    /// Whether a rollout only waits for [`RolloutStep::EndWait`].
    pub(crate) fn is_wait_over(&self, record: &AppRecord) -> bool {
        let id = &record.app.id;
        self.has(Feature::FirmHolds)
            && record.rollout.as_ref().is_some_and(|rollout| rollout.waits)
            && !self.deployments_of(id).any(|deployment| deployment.is_waiting(id))
            && !self.awaits_preparation(id)
            && self.unprepared_dependency(record).is_none()
    }

    /// Must be called with the apps that no longer wait in their deployment.
    pub(in crate::state) fn release(&mut self, apps: &[AppId], at: Timestamp) {
        apps.iter().for_each(|app| self.set_waits(app, self.awaits_preparation(app), at));
    }

    /// Must be called when a deployment is cancelled.
    pub(in crate::state) fn end_waits(&mut self, deployment: &Deployment, at: Timestamp) {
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
