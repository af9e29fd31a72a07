//! Which [rollout](crate::model::apps::rollout) a new definition of an app starts, and what that keeps of an unfinished one.

use crate::model::apps::app::{App, Failures};
use crate::model::apps::rollout::{Held, Rollout, RolloutPhase, SeatUse};
use crate::model::cluster::feature::Feature;
use crate::model::time::Timestamp;
use crate::state::{AppChange, AppRecord, ClusterState};

impl ClusterState {
    /// Gives the record with a new definition its rollout. To be called while the state has the record before, and after instances
    /// were moved to the new version. `has_steps`: whether the deployment of the change has an action for it.
    pub(in crate::state) fn start_rollout(&self, record: &mut AppRecord, change: &AppChange, has_steps: bool, at: Timestamp) {
        if !self.has(Feature::Rollouts) {
            return;
        }
        let (before, is_firm) = (self.apps.get(&change.id), self.has(Feature::FirmHolds));
        if is_firm {
            record.record_unproven(before);
        }
        let scaled = before.filter(|before| is_firm && !change.notifies_rollback && record.app.only_scales(&before.app));
        if let Some(before) = scaled.filter(|before| before.held().is_some() && !(before.has_failed_rollout() && has_steps)) {
            return record.scale_held(before, at);
        }
        let app = &record.app;
        let keeps_instances = |earlier: &App| {
            earlier.last_config_change_at == app.last_config_change_at
                || (earlier.can_keep_instances(app) && !earlier.same_config(app))
        };
        let is_rollback = change.notifies_rollback && (!is_firm || before.is_none_or(|before| self.has_proved(before, app)));
        let unfinished = before.and_then(|before| before.rollout.as_deref());
        let healthy = match (before, unfinished) {
            (Some(before), None) => Some(&before.app).filter(|app| app.instances > 0 && before.finished.is_empty()),
            (before, _) => before.and_then(AppRecord::healthy_version),
        };
        // The same instances are on their way.
        let continued = unfinished.filter(|rollout| {
            !is_rollback && rollout.phase != RolloutPhase::Failed && before.is_some_and(|before| keeps_instances(&before.app))
        });
        let present = self.present_instances(record);
        let is_scaled = unfinished.is_some_and(|rollout| rollout.is_scaled || scaled.and_then(AppRecord::fallback).is_some());
        let count = healthy.map_or(present.old, |it| if is_scaled { app.instances } else { it.instances }).min(app.instances);
        let kept = match healthy {
            Some(healthy) if keeps_instances(healthy) && present.old == 0 => Held { new: count, old: 0 },
            // It was stopped in a rollout, and starts with what that has kept.
            _ if let Some(rollout) = unfinished.filter(|_| is_scaled && app.instances == 0) => rollout.kept,
            _ => Held { new: present.new, old: count.min(present.old.max(count.saturating_sub(present.new))) },
        };
        let returns =
            |healthy: &App| healthy.can_keep_instances(app) && before.is_some_and(|before| !before.app.can_keep_instances(app));
        // More resources are no risk, and instances get them without a restart.
        let is_tried = |healthy: &App| {
            keeps_instances(healthy) || returns(healthy) || (healthy.grows_into(app) && !healthy.same_config(app))
        };
        let has_canaries = app.rollout.canary > 0
            && !is_rollback
            && !app.stops_first()
            && kept.old > 0
            && healthy.is_some_and(|healthy| !is_tried(healthy))
            && continued.is_none_or(|rollout| rollout.phase.has_canaries());
        let is_undone = change.notifies_rollback || healthy.is_some_and(|healthy| keeps_instances(healthy) || returns(healthy));
        let stays_paused = is_firm && !is_undone && unfinished.is_some_and(|rollout| rollout.paused.is_some());
        let inherited = unfinished.filter(|_| !is_undone);
        let seats = inherited.into_iter().flat_map(|rollout| &rollout.seats);
        let seats = seats.filter(|(_, used)| continued.is_some() || **used == SeatUse::Updated);
        let rollout = Rollout {
            healthy: healthy.map(|healthy| healthy.version),
            phase: if has_canaries { RolloutPhase::Canary } else { RolloutPhase::Replacing },
            kept: match continued.filter(|rollout| rollout.phase.has_canaries()) {
                Some(rollout) => rollout.kept,
                None => kept,
            },
            paused: continued.and_then(|rollout| rollout.paused).or(stays_paused.then_some(kept)),
            waits: false,
            is_rollback: continued.map_or(is_rollback, |rollout| rollout.is_rollback),
            is_scaled,
            is_recovered: continued.is_some_and(|rollout| rollout.is_recovered),
            since: at,
            up: 0,
            breaks: 0,
            old_failures: 0,
            old_failed_at: Timestamp::default(),
            seats: seats.map(|(seat, used)| (seat.clone(), *used)).collect(),
            launched: inherited.map(|rollout| rollout.launched.clone()).unwrap_or_default(),
            deleted_dependency: None,
            guard: self.guard_for(change).map(Box::new),
        };
        record.rollout = Some(Box::new(rollout));
        let Some(before) = before else { return };
        if before.has_failed_rollout() {
            record.failures = Failures::default();
        }
        // After a scaling or a restart, the last other configuration is still the one that has failed.
        let is_kept = |restored: bool| restored && (before.has_failed_rollout() || before.app.same_config(&record.app));
        record.failed_rollout = before.failed_rollout.clone().filter(|failure| is_kept(failure.restored.is_some()));
    }

    /// Whether all instances of a version with this configuration have been up, whatever values its secrets had.
    fn has_proved(&self, record: &AppRecord, app: &App) -> bool {
        record.versions.values().filter(|earlier| record.is_proven(earlier.version)).cloned().any(|mut earlier| {
            self.fill_in_secrets(&mut earlier.options);
            earlier.can_keep_instances(app)
        })
    }
}

impl AppRecord {
    /// Must be called with a new definition. It only counts as proven if it has the instances of a version that does.
    fn record_unproven(&mut self, before: Option<&Self>) {
        let proven = before.and_then(|it| if it.is_proven(it.app.version) { Some(&it.app) } else { it.healthy_version() });
        self.unproven.retain(|version| self.versions.contains_key(version));
        if !proven.is_some_and(|proven| proven.can_keep_instances(&self.app)) {
            self.unproven.push(self.app.version);
        }
    }

    /// Continues the held rollout of `before` with another number of instances.
    fn scale_held(&mut self, before: &Self, at: Timestamp) {
        let Some(mut rollout) = before.rollout.clone() else { return };
        let instances = self.app.instances;
        let canaries = if rollout.phase.has_canaries() { self.canaries() } else { 0 };
        let may_start = !rollout.waits && rollout.paused.is_none() && before.preparation().is_none();
        let scaled = |held: Held| match instances > before.app.instances {
            true => held.grown(instances, if may_start { held.new.max(canaries) } else { held.new }),
            // Otherwise the old version would later get the data of a new instance.
            false if self.app.stops_first() => held,
            false => held.shrunk(instances, canaries),
        };
        // A pause of an app without instances has had none to count.
        rollout.paused = rollout.paused.map(|held| scaled(if held == Held::default() { rollout.kept } else { held }));
        (rollout.kept, rollout.is_scaled) = (scaled(rollout.kept), true);
        if rollout.phase.has_canaries() && canaries != before.canaries() {
            (rollout.phase, rollout.since) = (RolloutPhase::Canary, at);
        }
        self.rollout = Some(rollout);
        self.failed_rollout.clone_from(&before.failed_rollout);
    }
}
