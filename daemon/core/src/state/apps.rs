//! Commands about apps and their deployments.

pub(super) mod app_addresses;
pub(super) mod data_guards;
pub(super) mod ends;
pub(super) mod every_node;
pub(super) mod finished;
pub(super) mod groups;
pub(super) mod one_offs;
pub(super) mod resizes;
pub(super) mod rollout_starts;
pub(super) mod rollouts;
pub(super) mod waits;

use super::byte_counts::AppBytes;
use super::cluster::owners::may_change;
use super::{AppChange, AppRecord, ClusterState, EventSink, Rejection};
use crate::model::apps::app::{App, Failures};
use crate::model::apps::deployment::Deployment;
use crate::model::apps::failures_by_agent::FailuresByAgent;
use crate::model::apps::instance::Instance;
use crate::model::apps::rehearsal_path::is_copy;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::event::EventKind;
use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;

impl ClusterState {
    pub(super) fn change_apps(
        &mut self,
        changes: &[AppChange],
        deployment: &Deployment,
        force: bool,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        for change in changes {
            let current = self.apps.get(&change.id).map(|record| record.app.version);
            match (change.based_on, current) {
                (based_on, current) if based_on == current => {}
                (None, Some(_)) => return Err(Rejection::Exists(format!("app {}", change.id))),
                (Some(_), None) => return Err(Rejection::NotFound(format!("app {}", change.id))),
                _ => return Err(Rejection::Stale(format!("app {}", change.id))),
            }
            change.to.iter().try_for_each(|app| self.check_secrets(&app.options))?;
            let ownership = self.apps.get(&change.id).map(|record| record.ownership.as_ref());
            if !may_change(ownership, change.ownership.as_ref().map(|claimed| &claimed.owner)) {
                return Err(Rejection::Stale(format!("the owner of app {}", change.id)));
            }
        }
        // Service ports, app ids and routes were checked against all other apps when this was planned, so any later change of an app or
        // a job is a conflict.
        if deployment.version <= self.definitions_changed_at {
            return Err(Rejection::Stale("the set of apps".into()));
        }
        let deployed = deployment.apps();
        let locks = self.locks_of(deployed.iter().copied()).into_iter().map(|other| other.id.clone());
        let conflicts: Vec<DeploymentId> = locks.filter(|id| !deployment.completes.contains(id)).collect_vec();
        if !conflicts.is_empty() && !force {
            return Err(Rejection::Locked(conflicts));
        }
        if self.deployments.contains_key(&deployment.id) {
            return Err(Rejection::Exists(format!("deployment {}", deployment.id)));
        }
        let measured = changes.iter().map(|change| (change, change.to.as_ref().map(AppBytes::of))).collect_vec();
        self.check_state_size(|counts| {
            measured.iter().map(|(change, bytes)| counts.bytes_added_by_app(&change.id, *bytes)).sum()
        })?;
        for id in &conflicts {
            self.cancel_deployment(id, |app| deployed.contains(app), events).expect("it was found among the deployments");
        }
        // The rollouts of their apps continue: a version that has not settled is none to roll back to.
        for settling in deployment.completes.iter().filter_map(|id| self.deployments.share(id)).collect_vec() {
            self.end_waits(&settling, events.at);
            self.complete_deployment(&settling.id, events);
        }
        self.leave_deployments(&deployed, events.at);
        changes.iter().filter(|change| change.to.is_none()).for_each(|change| self.record_deleted_dependency(&change.id));
        for (change, bytes) in measured {
            self.kill_prefetches(&change.id, events);
            self.index.byte_counts.replace_app_files(self.apps.get(&change.id).map(|record| &record.app), change.to.as_ref());
            match change.to.as_ref().zip(bytes) {
                None => {
                    self.keep_data_nodes(&change.id, events.at);
                    let removed = self.apps.remove(&change.id);
                    // No version of the root group could be restored with a copy.
                    let restorable = removed.iter().filter(|record| !is_copy(record.app.id.as_str()));
                    restorable.for_each(|record| self.keep_for_groups(record, deployment.version));
                    let versions = removed.iter().flat_map(|record| record.versions.values());
                    versions.for_each(|version| self.index.byte_counts.count_version_files(version, -1));
                    self.index.byte_counts.remove_app(&change.id);
                    removed.iter().for_each(|record| self.kill_one_offs(record, events));
                    self.remove_alarm(&Subject::App(change.id.clone()));
                    events.push(EventKind::AppRemoved(change.id.clone()));
                }
                Some((app, bytes)) => {
                    // The moves were planned for the configuration before.
                    if self
                        .apps
                        .get(&app.id)
                        .is_some_and(|record| record.app.last_config_change_at != app.last_config_change_at)
                    {
                        self.cancel_moves(&app.id);
                    }
                    self.move_instances_to(&app.id, app.version, self.instances_to_keep(app));
                    self.reassign_for_backoff(app);
                    let mut record = AppRecord::redefined(self.apps.get(&change.id), app);
                    record.data_nodes.extend(self.left_data.remove(&app.id).iter().flat_map(|left| left.1.clone()));
                    if change.ownership.is_some() {
                        record.ownership.clone_from(&change.ownership);
                    }
                    self.start_rollout(&mut record, change, deployed.contains(&app.id), events.at);
                    self.queue_before_deploy(&mut record, change);
                    // A failed rollout has had its notice.
                    let notifies_rollback = change.notifies_rollback && record.failed_rollout.is_none();
                    let replaced = record.versions.insert(app.version, app.clone());
                    let version = record.versions.share(&app.version).expect("it was just inserted");
                    self.apps.insert(change.id.clone(), record);
                    self.index.byte_counts.define_version(&change.id, app, bytes);
                    replaced.iter().for_each(|replaced| self.index.byte_counts.remove_version(&change.id, replaced));
                    self.remove_old_versions(&change.id);
                    self.cancel_before_deploys(&change.id, events);
                    if notifies_rollback {
                        let notice = Notice::new(Subject::App(change.id.clone()), Cause::RolledBack, events.at);
                        let reason = events.by.as_ref().map(|by| format!("requested by {by}")).unwrap_or_default();
                        self.notify(&notice.because(&self.with_jobs_left_behind(&change.id, &reason)));
                    }
                    events.push(EventKind::AppChanged(version));
                }
            }
        }
        if changes.iter().any(|change| change.to.is_none()) {
            self.limit_former();
        }
        for id in &deployment.kill_first {
            // The scaling of a held rollout has no step that would kill it. It may have a kill request already.
            let app = self.tasks.get(id).and_then(|task| task.spec.instance_of());
            if self.has(Feature::FirmHolds) && app.is_some_and(|app| !deployed.contains(app)) {
                _ = self.kill_task(id, "the app was scaled down", events.at, events);
            }
        }
        self.definitions_changed_at = deployment.version;
        // A change that joins a deployment may have started a new rollout of an app that waits in it.
        let joined: BTreeSet<DeploymentId> =
            changes.iter().filter_map(|change| self.index.locked_by.get(&change.id)).cloned().collect();
        joined.iter().for_each(|id| self.update_waits(id, events.at));
        events.push(EventKind::DeploymentStarted(Box::new(deployment.clone())));
        if deployment.steps.is_empty() {
            events.push(EventKind::DeploymentSucceeded(Box::new(deployment.clone())));
        } else {
            self.index.lock(deployment);
            self.index.byte_counts.add_deployment(deployment);
            self.deployments.insert(deployment.id.clone(), deployment.clone());
            self.update_waits(&deployment.id, events.at);
        }
        Ok(())
    }

    /// Assigns instances that already run the new configuration to the new version. After a rollback these are the instances
    /// that had not been replaced yet. If only fields that masters use have changed, it is all of them.
    pub(super) fn move_instances_to(&mut self, app: &AppId, version: Timestamp, instances: Vec<TaskId>) {
        for id in instances {
            let task = self.take_task(&id).expect("it was just found");
            let agent = task.agent.clone();
            self.insert_task(Task { moved_to_version: Some(version), ..task });
            // No event names the task.
            self.update_open(app, &agent);
        }
    }

    /// Agents [restart](crate::model::apps::restarts) instances with the back-off in their assignment.
    fn reassign_for_backoff(&mut self, app: &App) {
        if self.has(Feature::Restarts) && self.apps.get(&app.id).is_some_and(|record| record.app.backoff != app.backoff) {
            let agents = self.tasks_of_app(&app.id).map(|task| task.agent.clone()).collect::<BTreeSet<_>>();
            agents.iter().for_each(|agent| self.raise_generation(agent));
        }
    }

    /// The instances that need no replacement if the configuration of their app changes to that of `app`.
    pub fn instances_to_keep(&self, app: &App) -> Vec<TaskId> {
        let Some(record) = self.apps.get(&app.id).filter(|_| self.index.by_app.contains_key(&app.id)) else {
            return Vec::new();
        };
        // The app was only scaled or restarted. A restart replaces all instances although their configuration is the same.
        if !self.has(Feature::KeptInstances) || record.app.same_config(app) {
            return Vec::new();
        }
        // Only instances of the last version with this configuration: if that was a restart, older ones still have to be
        // replaced.
        let Some(last_match) = record.versions.values().rev().find(|version| version.can_keep_instances(app)) else {
            return Vec::new();
        };
        let versions = Some(last_match.last_config_change_at)..=Some(last_match.version);
        let is_kept = |instance: &Instance<'_>| !instance.is_being_killed() && versions.contains(&instance.version());
        self.instances_of_app(&app.id).filter(is_kept).map(|instance| instance.task().id.clone()).collect_vec()
    }

    pub(super) fn advance_deployment(
        &mut self,
        id: &DeploymentId,
        from_step: usize,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let deployment = self.deployments.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("deployment {id}")))?;
        if deployment.current != from_step {
            return Err(Rejection::Stale(format!("deployment {id}")));
        }
        events.push(EventKind::DeploymentStepSucceeded(Box::new(deployment.clone())));
        let completed = deployment.current_actions().to_vec();
        let released = deployment.advance();
        let is_done = deployment.current >= deployment.steps.len();
        self.release(&released, events.at);
        self.finish_rollouts(&completed);
        if is_done {
            self.complete_deployment(id, events);
        }
        Ok(())
    }

    pub(super) fn complete_actions(&mut self, id: &DeploymentId, apps: &[AppId], at: Timestamp) -> Result<(), Rejection> {
        let deployment = self.deployments.get(id).ok_or_else(|| Rejection::NotFound(format!("deployment {id}")))?;
        let may_complete = |app: &AppId| {
            deployment.begun_action(app).is_some() && self.apps.get(app).is_none_or(|record| record.held().is_none())
        };
        if deployment.order.is_none() || !apps.iter().all(may_complete) {
            return Err(Rejection::Stale(format!("deployment {id}")));
        }
        let released = self.deployments.get_mut(id).map(|deployment| deployment.complete(apps.iter())).unwrap_or_default();
        self.release(&released, at);
        apps.iter().for_each(|app| self.finish_rollout(app));
        Ok(())
    }

    fn complete_deployment(&mut self, id: &DeploymentId, events: &mut EventSink) {
        let Some(done) = self.deployments.remove(id).map(Arc::unwrap_or_clone) else { return };
        self.index.unlock(&done);
        self.index.byte_counts.remove_deployment(&done);
        events.push(EventKind::DeploymentSucceeded(Box::new(Deployment { current: done.steps.len(), ..done })));
    }

    /// `failure`: the reason; `None` if it is cancelled.
    pub(super) fn fail_deployment(
        &mut self,
        id: &DeploymentId,
        failure: Option<String>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let deployment = self
            .deployments
            .remove(id)
            .map(Arc::unwrap_or_clone)
            .ok_or_else(|| Rejection::NotFound(format!("deployment {id}")))?;
        self.index.unlock(&deployment);
        self.index.byte_counts.remove_deployment(&deployment);
        self.end_waits(&deployment, events.at);
        events.push(EventKind::DeploymentFailed(Box::new(Deployment { failure, ..deployment })));
        Ok(())
    }

    pub(super) fn reset_failures(&mut self, id: &AppId) -> Result<(), Rejection> {
        let resets_old = self.has(Feature::Ends);
        let record = self.apps.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("app {id}")))?;
        record.rollout.iter_mut().filter(|_| resets_old).for_each(|rollout| rollout.old_failures = 0);
        record.failures = Failures::default();
        record.failures_by_agent = FailuresByAgent::default();
        Ok(())
    }
}

impl AppRecord {
    /// The record with a new definition. Changing the one that readers share would first copy the old definition.
    fn redefined(before: Option<&Self>, app: &App) -> Self {
        let same_config = before.filter(|record| record.app.last_config_change_at == app.last_config_change_at);
        Self {
            app: app.clone(),
            versions: before.map(|record| record.versions.clone()).unwrap_or_default(),
            failures: same_config.map(|record| record.failures).unwrap_or_default(),
            last_failure: before.and_then(|record| record.last_failure.clone()),
            ends: before.map(|record| record.ends.clone()).unwrap_or_default(),
            failed_exits: Vec::new(),
            is_rerun_due: false,
            failures_by_agent: same_config.map(|record| record.failures_by_agent.clone()).unwrap_or_default(),
            ownership: before.and_then(|record| record.ownership.clone()),
            data_nodes: before.map(|record| record.data_nodes.clone()).unwrap_or_default(),
            finished: before.map(|record| record.finished_with(app)).unwrap_or_default(),
            prefetched: BTreeSet::new(),
            rollout: None,
            failed_rollout: None,
            one_offs: before.map(|record| record.one_offs.clone()).unwrap_or_default(),
            unprepared: before.map(|record| record.unprepared.clone()).unwrap_or_default(),
            unproven: before.map(|record| record.unproven.clone()).unwrap_or_default(),
        }
    }
}
