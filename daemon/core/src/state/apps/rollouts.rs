//! Records the [rollouts](crate::model::apps::rollout) of apps, and answers what they hold back.

use crate::model::apps::app::{App, Failures};
use crate::model::apps::deployment::{Action, ActionKind};
use crate::model::apps::instance::Instance;
use crate::model::apps::rollout::{Held, Rollout, RolloutPhase, RolloutStep};
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::cluster::secret::SecretRef;
use crate::model::event::EventKind;
use crate::model::ids::{AppId, TaskId};
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, EventSink, Rejection};
use itertools::Itertools;

impl AppRecord {
    /// The instances that the app keeps now; `None`: its rollout, if it has one, may replace instances.
    pub fn held(&self) -> Option<Held> {
        let rollout = self.rollout.as_deref()?;
        let (kept, instances) = (rollout.kept, self.app.instances);
        let held = match rollout.paused {
            _ if self.is_ending_trial() => Held::default(),
            Some(paused) => paused,
            None if rollout.waits || self.preparation().is_some() => kept,
            None => match rollout.phase {
                RolloutPhase::Canary | RolloutPhase::CanaryUp => Held { new: kept.new.max(self.canaries()), ..kept },
                // There is nothing else to run, so the app continues to try, also on nodes that have joined since.
                RolloutPhase::Failed if kept.old == 0 && kept.new >= instances => return None,
                RolloutPhase::Failed if kept.old == 0 && kept.new > 0 && self.app.every_node => return None,
                RolloutPhase::Failed => kept,
                RolloutPhase::Replacing => return None,
            },
        };
        Some(Held { new: held.new.min(self.wanted()), old: held.old.min(instances) })
    }

    /// Number of canaries of a new version.
    pub fn canaries(&self) -> u32 {
        self.app.rollout.canary.min(self.app.instances)
    }

    /// The last definition of which all instances came up, while a rollout has not succeeded.
    pub fn healthy_version(&self) -> Option<&App> {
        self.versions.get(&self.rollout.as_ref()?.healthy?)
    }

    /// The healthy version, while the current one has another configuration that has never come up.
    pub fn fallback(&self) -> Option<&App> {
        self.healthy_version().filter(|_| self.unproven.contains(&self.app.version))
    }

    /// The number of instances that the healthy version would have.
    pub(crate) fn healthy_count(&self) -> u32 {
        let is_scaled = self.rollout.as_ref().is_some_and(|rollout| rollout.is_scaled);
        self.healthy_version().map_or(0, |healthy| if is_scaled { self.app.instances } else { healthy.instances })
    }

    /// Whether all instances of a version have been up. Before cluster version 13, only an unfinished rollout shows that they have not.
    pub fn is_proven(&self, version: Timestamp) -> bool {
        match self.healthy_version().filter(|healthy| healthy.version <= version) {
            Some(healthy) => healthy.version == version,
            None => !self.unproven.contains(&version),
        }
    }

    /// Whether its rollout is held with instances of the healthy version, so that a scaling changes the number of these.
    pub fn keeps_old(&self) -> bool {
        let has_old = self.rollout.as_ref().is_some_and(|rollout| rollout.paused.unwrap_or(rollout.kept).old > 0);
        has_old && self.held().is_some() && self.healthy_version().is_some()
    }

    /// Whether its rollout has failed, and no other has started since.
    pub fn has_failed_rollout(&self) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| rollout.phase == RolloutPhase::Failed)
    }

    /// Whether it has returned to an earlier definition because a rollout has failed, and has got no other since.
    pub(crate) fn is_rolled_back(&self) -> bool {
        !self.has_failed_rollout() && self.failed_rollout.as_ref().is_some_and(|failure| failure.restored.is_some())
    }

    /// Consecutive failures of instances of earlier configurations during the rollout.
    pub fn old_failures(&self) -> Failures {
        let failures = |rollout: &Rollout| Failures { count: rollout.old_failures, last_at: rollout.old_failed_at };
        self.rollout.as_deref().map(failures).unwrap_or_default()
    }

    /// The healthy version, if it may be launched or restored. It is not removed, and neither are its files and secrets.
    pub(in crate::state) fn pinned_version(&self) -> Option<&App> {
        self.healthy_version().filter(|_| self.may_wait() || self.versions_between().next().is_some())
    }

    /// The earlier versions that its rollout may still launch or restore.
    pub(in crate::state) fn needed_versions(&self) -> impl Iterator<Item = &App> {
        self.pinned_version().or(self.fallback()).into_iter().chain(self.versions_between())
    }

    /// Records progress, from which the deadline is measured.
    pub(in crate::state) fn restart_deadline(&mut self, at: Timestamp) {
        self.rollout.iter_mut().for_each(|rollout| rollout.since = at);
    }

    pub(in crate::state) fn record_old_failure(&mut self, at: Timestamp) {
        let failures = self.old_failures().and_one(at, self.app.backoff.consecutive_within());
        self.rollout.iter_mut().for_each(|rollout| (rollout.old_failures, rollout.old_failed_at) = (failures.count, at));
    }

    /// Whether its rollout is held, or may be held or fail later.
    pub(in crate::state) fn may_wait(&self) -> bool {
        self.rollout.is_some() && (!crate::is_default(&self.app.rollout) || self.held().is_some() || self.guard().is_some())
    }

    /// The healthy version, if the app has returned to its configuration and no restart of it was requested since, except one that was rolled back.
    pub(in crate::state) fn equal_version(&self) -> Option<Timestamp> {
        let is_equal = |app: &App| app.can_keep_instances(&self.app);
        let healthy = self.healthy_version().filter(|app| app.version < self.app.last_config_change_at && is_equal(app))?;
        let since = || self.versions.values().filter(|app| app.version >= healthy.version);
        let is_restart = |(before, after): (&App, &App)| {
            let is_undone =
                |later: &App| later.version > after.version && later.last_config_change_at <= before.last_config_change_at;
            before.last_config_change_at < after.last_config_change_at
                && before.same_config(after)
                && is_equal(after)
                && !since().any(is_undone)
        };
        (!since().zip(since().skip(1)).any(is_restart)).then_some(healthy.version)
    }

    fn is_new(&self, instance: Instance<'_>) -> bool {
        instance.version() >= Some(self.app.last_config_change_at)
    }
}

impl ClusterState {
    /// The definition of the next instance of an app. While a rollout is held, missing old instances come first.
    pub fn definition_to_launch(&self, id: &AppId) -> Option<&App> {
        let record = self.apps.get(id)?;
        Some(record.healthy_version().filter(|_| self.launches_old(record)).unwrap_or(&record.app))
    }

    /// Whether the next instance of an app replaces an old one that its rollout keeps.
    pub fn launches_old(&self, record: &AppRecord) -> bool {
        let Some(held) = record.held().filter(|held| held.old > 0 && record.healthy_version().is_some()) else { return false };
        let (active, present) = (self.count_instances(record, Instance::is_active), self.present_instances(record));
        let lacks_new = || self.instances_of_app(&record.app.id).filter(|it| record.is_new(*it)).count() < held.new as usize;
        // An unreachable old instance may come back, and must not delay a canary. Nor must one that cannot be launched.
        active.new >= held.new || (present.old < held.old && !(lacks_new() && self.are_old_seats_closed(record)))
    }

    /// The definition that replaces lost old instances while a rollout is not held. An app with [seats](crate::state::Seats) has none once a new instance has come up.
    pub fn definition_of_lost(&self, id: &AppId) -> Option<&App> {
        let record = self.apps.get(id)?;
        let healthy = record.fallback().filter(|app| record.held().is_none() && self.can_stand_in(record, app))?;
        let is_over = record.app.has_seats() && (record.rollout.as_ref()?.up > 0 || record.has_failed_rollout());
        (!is_over).then_some(healthy)
    }

    /// The definition that replaces the next lost old instance: the version that its seat has had, or else the healthy one.
    pub fn definition_of_replacement(&self, id: &AppId) -> Option<&App> {
        self.definition_between(self.apps.get(id)?).or_else(|| self.definition_of_lost(id))
    }

    /// Whether an instance of an earlier version can take the place of a current one.
    pub(in crate::state) fn can_stand_in(&self, record: &AppRecord, earlier: &App) -> bool {
        record.app.falls_back_to(earlier) && earlier.options.secrets().all(|secret| self.sealed_value(secret).is_some())
    }

    /// The instances for [`RolloutStep::KeepEqual`]. None while the rollout is held, because it counts them as old ones.
    pub fn equal_instances(&self, record: &AppRecord) -> Vec<TaskId> {
        let Some(version) = record.equal_version().filter(|_| record.held().is_none()) else { return Vec::new() };
        let instances =
            self.instances_of_app(&record.app.id).filter(|it| it.version() == Some(version) && !it.is_being_killed());
        instances.map(|instance| instance.id().clone()).collect_vec()
    }

    /// The instances that have no kill request and stay on their node.
    pub fn present_instances(&self, record: &AppRecord) -> Held {
        let is_replaced = |since| record.app.unreachable_strategy().inactive_at(since) == Some(since);
        self.count_instances(record, |instance| {
            !instance.is_being_killed() && !instance.unreachable_since().is_some_and(is_replaced)
        })
    }

    fn count_instances<'a>(&'a self, record: &AppRecord, counts: impl Fn(Instance<'a>) -> bool) -> Held {
        let mut count = Held::default();
        for instance in self.instances_of_app(&record.app.id).filter(|it| counts(*it) && !self.is_leaving(it.task())) {
            *(if record.is_new(instance) { &mut count.new } else { &mut count.old }) += 1;
        }
        count
    }

    /// Rejects the launch of an instance that was planned before its rollout was held, or that another leader has launched.
    /// Returns whether it is an old one.
    pub(in crate::state) fn check_held(&self, record: &AppRecord, version: Timestamp) -> Result<bool, Rejection> {
        let is_old = version != record.app.version;
        if is_old && self.definition_between(record).is_some_and(|app| app.version == version) {
            return Ok(true);
        }
        let held = match record.held() {
            Some(held) => held,
            None if is_old && self.definition_of_lost(&record.app.id).is_some() => Held { new: 0, old: record.healthy_count() },
            None => return Ok(false),
        };
        let active = self.count_instances(record, Instance::is_active);
        let is_needed = match is_old {
            // A node that joins needs one more.
            true if record.app.every_node => held.old > 0,
            true => active.old < held.old,
            false => active.new < held.new,
        };
        let is_known = !is_old || record.healthy_version().is_some_and(|app| app.version == version);
        if is_needed && is_known { Ok(is_old) } else { Err(Rejection::Stale(format!("app {}", record.app.id))) }
    }

    /// Whether a rollout may still launch instances with this value of a secret. Looks at all apps.
    pub(in crate::state) fn is_pinned(&self, secret: &SecretRef) -> bool {
        let mut launched = self.apps.values().flat_map(AppRecord::needed_versions);
        launched.any(|app| app.options.secrets().any(|own| own == secret))
    }

    /// Must be called when a step of a deployment is complete.
    pub(in crate::state) fn finish_rollouts(&mut self, step: &[Action]) {
        for action in step.iter().filter(|action| action.kind != ActionKind::StartApplication) {
            self.finish_rollout(&action.app);
        }
    }

    pub(super) fn finish_rollout(&mut self, id: &AppId) {
        if self.apps.get(id).is_none_or(|record| record.rollout.is_none()) {
            return;
        }
        self.note_finished_rollout();
        let Some(record) = self.apps.get_mut(id) else { return };
        let since_healthy = record.healthy_version().into_iter().flat_map(|healthy| record.versions.range(healthy.version..));
        let secrets: Vec<SecretRef> = since_healthy.flat_map(|(_, app)| app.options.secrets()).cloned().collect_vec();
        if record.has_failed_rollout() {
            record.failed_rollout = None;
        }
        record.rollout = None;
        record.prefetched.clear();
        if record.app.instances > 0 {
            record.unproven.retain(|version| *version < record.app.last_config_change_at);
        }
        secrets.iter().for_each(|secret| self.drop_value_if_unused(secret));
        self.remove_old_versions(id);
    }

    pub(in crate::state) fn change_rollout(
        &mut self,
        id: &AppId,
        version: Timestamp,
        step: &RolloutStep,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let stale = || Rejection::Stale(format!("the rollout of {id}"));
        let record = self.apps.get(id).filter(|record| record.app.version == version).ok_or_else(stale)?;
        if *step == RolloutStep::AcceptRollback {
            let is_rolled_back = record.is_rolled_back();
            self.apps.get_mut(id).filter(|_| is_rolled_back).ok_or_else(stale)?.failed_rollout = None;
            return Ok(());
        }
        let mut rollout = record.rollout.clone().ok_or_else(stale)?;
        let deployment = self.deployments_of(id).next().map(|deployment| deployment.id.clone());
        let (phase, is_paused) = (rollout.phase, rollout.paused.is_some());
        let (state, message) = match step {
            RolloutStep::Finish if record.held().is_none() => {
                self.finish_rollout(id);
                return Ok(());
            }
            RolloutStep::KeepEqual => {
                self.move_instances_to(id, version, self.equal_instances(record));
                return Ok(());
            }
            _ if phase == RolloutPhase::Failed => return Err(stale()),
            RolloutStep::Progress(up) => {
                rollout.up = *up;
                ("", String::new())
            }
            RolloutStep::EndWait if self.is_wait_over(record) => {
                rollout.waits = false;
                ("", String::new())
            }
            RolloutStep::CanariesUp if phase == RolloutPhase::Canary => {
                rollout.phase = RolloutPhase::CanaryUp;
                ("canary", "the canaries are up".to_owned())
            }
            RolloutStep::CanaryDown if phase == RolloutPhase::CanaryUp => {
                // For a move or a restore of its volume, a drain or a client: that says nothing about its version.
                let is_stopped = |it: Instance<'_>| {
                    it.version() >= Some(record.app.last_config_change_at)
                        && it.task().kill.as_ref().is_some_and(|kill| !kill.is_for_health)
                };
                let is_excused = self.has(Feature::FirmHolds) && self.instances_of_app(id).any(is_stopped);
                (rollout.phase, rollout.breaks) = (RolloutPhase::Canary, rollout.breaks.saturating_add((!is_excused).into()));
                ("canary", "a canary is no longer up".to_owned())
            }
            RolloutStep::Promote if phase == RolloutPhase::CanaryUp && !is_paused => {
                rollout.phase = RolloutPhase::Replacing;
                ("promoted", String::new())
            }
            RolloutStep::Pause if !is_paused => {
                let present = self.present_instances(record);
                let old = record.held().map_or(present.old + self.lost_seats(record), |held| held.old);
                // An instance that has been stopped for its replacement still gets it.
                let count = rollout.kept.new.saturating_add(rollout.kept.old).min(record.app.instances);
                rollout.paused = Some(Held { new: present.new.max(count.saturating_sub(old)), old });
                ("paused", String::new())
            }
            RolloutStep::Resume if is_paused => {
                rollout.paused = None;
                ("resumed", String::new())
            }
            RolloutStep::FailRollout { failure, kept } => {
                (rollout.phase, rollout.kept, rollout.paused) = (RolloutPhase::Failed, *kept, None);
                // A secret keeps the definition from being restored, so only its instances return.
                if record.policy().rollback && kept.new == 0 {
                    rollout.clear_seats();
                }
                (if failure.restored.is_some() { "rolled-back" } else { "failed" }, failure.summary())
            }
            _ => return Err(stale()),
        };
        rollout.since = events.at;
        let record = self.apps.get_mut(id).ok_or_else(stale)?;
        record.rollout = Some(rollout);
        if *step == RolloutStep::Resume {
            // Nodes may have collected it meanwhile.
            record.prefetched.clear();
        }
        if !state.is_empty() {
            events.push(EventKind::RolloutChanged { app: id.clone(), state: state.to_owned(), message });
        }
        if let RolloutStep::FailRollout { failure, .. } = step {
            record.failed_rollout = Some(failure.clone());
            self.reopen_updated_seats(id);
            self.cancel_before_deploys(id, events);
            let cause = if failure.restored.is_some() { Cause::RolledBack } else { Cause::Failed };
            let notice = Notice { task: failure.task.clone(), ..Notice::new(Subject::App(id.clone()), cause, events.at) };
            self.notify(&notice.because(&self.with_jobs_left_behind(id, &failure.reason)));
            if let Some(deployment) = &deployment {
                self.fail_deployment(deployment, Some(format!("{id}: {}", failure.summary())), events)
                    .expect("it has locked the app");
            }
        } else if let (RolloutStep::Pause, Some(deployment)) = (step, &deployment) {
            self.update_waits(deployment, events.at);
        }
        Ok(())
    }
}
