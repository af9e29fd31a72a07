//! [`KeepChange`]: makes the [copies that a rollout keeps](crate::model::volumes::kept_data), returns to them, and lets them expire.

use super::volume_changes::{copy_of, report};
use crate::model::apps::rehearsal::RehearsalStage;
use crate::model::apps::rollout::{Held, RolloutPhase};
use crate::model::cluster::ability::Ability;
use crate::model::ids::{AppId, TaskId, VolumeId};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::{DataGuard, DataOutcome, GuardStage, KeepChange, Keeping, KeptCopy};
use crate::model::volumes::volume::Volume;
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict, VolumeEvent};
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use crate::state::{AppRecord, ClusterState, EventSink};
use itertools::Itertools;
use std::cmp::Reverse;
use std::sync::Arc;

/// The copies that one transfer has made, as far as they are left.
#[derive(Debug, Clone)]
pub struct KeptSet<'a> {
    /// The record of the first. All have the same app, version and times.
    pub kept: &'a KeptCopy,
    /// The copies.
    pub copies: Vec<&'a Volume>,
}

impl KeptSet<'_> {
    /// Whether a rollback can return to it.
    pub fn is_usable(&self) -> bool {
        self.copies.len() == self.kept.count
    }
}

impl ClusterState {
    /// The sets of one app, or of all, by app. The usable ones come first, and among them the newest.
    pub fn kept_sets(&self, app: Option<&AppId>) -> Vec<KeptSet<'_>> {
        let kept = self.copies.kept.iter().filter(|(_, kept)| app.is_none_or(|app| kept.app == *app));
        let mut sets: Vec<KeptSet<'_>> = Vec::new();
        for (id, kept) in kept.sorted_by(|(_, a), (_, b)| a.set.cmp(&b.set)) {
            match sets.last_mut().filter(|set| set.kept.set == kept.set) {
                Some(set) => set.copies.extend(self.copies.get(id)),
                None => sets.push(KeptSet { kept, copies: Vec::from_iter(self.copies.get(id)) }),
            }
        }
        sets.sort_by_key(|set| (set.kept.app.clone(), !set.is_usable(), Reverse(set.kept.at)));
        sets
    }

    /// The set with this id, if a rollback can return to it.
    pub fn usable_set(&self, app: &AppId, id: &str) -> Option<KeptSet<'_>> {
        self.kept_sets(Some(app)).into_iter().find(|set| set.kept.set == id && set.is_usable())
    }

    /// Whether the copies of a rollout are all there, and no move, import, restore or adoption has given their volumes other directories.
    /// An agent that was downgraded would not remember that the new version has been ready.
    pub fn is_set_intact(&self, record: &AppRecord) -> bool {
        let has_source = |copy: &&Volume| {
            let source = self.copies.kept.get(&copy.id).and_then(|kept| self.volumes.get(&kept.source));
            source.is_some_and(|volume| volume.agent == copy.agent && self.can_copy(volume))
        };
        let set = record.guard().and_then(|guard| self.usable_set(&record.app.id, guard.set.as_ref()?));
        set.is_some_and(|set| set.copies.iter().all(has_source))
    }

    /// Whether the copy for the rollout of an app can start.
    ///
    /// # Errors
    /// What it waits for.
    pub fn check_copy(&self, record: &AppRecord) -> Result<(), VolumeConflict> {
        let volumes = self.covered_volumes(&record.app);
        if self.room_for_copies() < volumes.len() {
            return Err(VolumeConflict::TooMany);
        }
        volumes.into_iter().try_for_each(|volume| self.check_copyable(volume))
    }

    /// Whether the node of a volume can start to copy it.
    pub(crate) fn check_copyable(&self, volume: &Volume) -> Result<(), VolumeConflict> {
        self.check_agent_of(self.idle_volume(&volume.id)?)?;
        let (name, host) = (volume.to_string(), volume.host.clone());
        if !self.can_copy(volume) {
            return Err(VolumeConflict::CannotCopy { host });
        }
        if self.is_available(volume) { Ok(()) } else { Err(VolumeConflict::NoDirectory { volume: name, host }) }
    }

    /// Whether a rollout still waits for the transfer of this volume; true for other transfers. Before its stop, an instance must also still be
    /// due for it: another version may not fit, or may lack its image.
    pub fn is_transfer_wanted(&self, volume: &Volume) -> bool {
        let Some(keeping) = volume.phase.keeping() else { return true };
        if let Some(group) = &keeping.rehearsal {
            return self.rehearsals.get(group).is_some_and(|rehearsal| rehearsal.stage == RehearsalStage::Copying);
        }
        let Some(record) = self.apps.get(&keeping.app) else { return false };
        let is_same = |guard: &DataGuard| {
            guard.stage == GuardStage::Due && (guard.version, guard.stops) == (keeping.version, keeping.stops)
        };
        let is_unchanged = record.app.last_config_change_at == keeping.before;
        let is_due = match volume.phase {
            Phase::Finishing(_) => {
                let is_copied = |other: &&Volume| other.phase.keeping() == Some(keeping);
                self.covered_volumes(&record.app).iter().all(is_copied)
            }
            _ if keeping.stops => is_unchanged && self.stops_for_copy(record),
            _ => is_unchanged && self.awaits_copy(record),
        };
        record.guard().is_some_and(is_same) && is_due
    }

    /// Whether a kept copy can be deleted without an operator: nothing uses it, and its volume has data too.
    pub fn may_expire(&self, id: &VolumeId) -> bool {
        let Some((kept, copy)) = self.copies.kept.get(id).zip(self.copies.get(id)) else { return false };
        let guard = self.apps.get(&kept.app).and_then(AppRecord::guard);
        let has_data =
            |volume: &Volume| volume.id.stem() == id.stem() && self.is_available(volume) && !volume.phase.is_being_replaced();
        guard.is_none_or(|guard| guard.set.as_ref() != Some(&kept.set))
            && !self.copies.found.contains_key(id)
            && self.tasks_of_volume(id).next().is_none()
            && self.volume_of(&copy.owner, copy.instance, &copy.name).is_some_and(has_data)
    }

    /// A task that was stopped for the return to this volume's data, and still runs on a node that is up. It could write that data through
    /// the next task of the volume. This looks at all tasks if a transfer has made the directory.
    pub(super) fn undone_task(&self, volume: &Volume, is_gone: &dyn Fn(&Task) -> bool) -> Option<&Task> {
        let why = reason_of_return(volume.id.transfer()?);
        let is_undone = |task: &Task| task.kill.as_ref().is_some_and(|kill| kill.why == why);
        self.tasks.values().find(|task| is_undone(task) && self.is_agent_up(&task.agent) && !is_gone(task))
    }

    pub(super) fn check_keep(&self, change: &KeepChange) -> Result<(), VolumeConflict> {
        let require = |holds: bool| if holds { Ok(()) } else { Err(VolumeConflict::Outdated) };
        let current = |app: &AppId, version: &Timestamp| {
            self.apps.get(app).filter(|record| record.app.version == *version).ok_or(VolumeConflict::Outdated)
        };
        match change {
            KeepChange::StartCopy { app, version, set } => {
                let record = current(app, version)?;
                require(record.guard().is_some_and(|guard| guard.stage == GuardStage::Due) && self.awaits_copy(record))?;
                require(self.volumes_in_transfer(set).next().is_none() && self.copies.kept.values().all(|it| it.set != *set))?;
                self.check_copy(record)?;
                let volumes = self.covered_volumes(&record.app);
                volumes
                    .into_iter()
                    .try_for_each(|volume| self.check_start(&volume.id, &volume.transfer_in_place(set, *version)))
            }
            KeepChange::FinishCopy { set, .. } => {
                require(self.volumes_in_transfer(set).next().is_some())?;
                self.volumes_in_transfer(set).try_for_each(|volume| {
                    let keeping = volume.phase.keeping().ok_or(VolumeConflict::Outdated)?;
                    require(self.is_transfer_wanted(volume) && keeping.stops == matches!(volume.phase, Phase::Finishing(_)))?;
                    if keeping.stops { self.check_unused(volume, false) } else { Ok(()) }
                })
            }
            KeepChange::EndTrial { app, version, .. } | KeepChange::ForbidReturn { app, version } => {
                require(current(app, version)?.guard().is_some_and(DataGuard::is_on_trial))
            }
            KeepChange::ReturnData { app, version, set, is_automatic } => {
                let record = current(app, version)?;
                let is_own = record.guard().is_some_and(|guard| guard.is_on_trial() && guard.set.as_ref() == Some(set));
                require(!is_automatic || (is_own && record.is_ending_trial() && self.is_set_intact(record)))?;
                require(!is_automatic || self.tasks_of_app(app).next().is_none())?;
                let copies = self.usable_set(app, set).ok_or(VolumeConflict::Outdated)?.copies;
                copies
                    .into_iter()
                    .try_for_each(|copy| self.check_volume_change(&VolumeChange::Adopt { volume: copy.id.clone() }))
            }
            KeepChange::ExpireCopy { volume } => require(self.may_expire(volume)),
            KeepChange::FindCopy { agent, volume, .. } => require(self.agents.contains_key(agent) && !self.is_id_taken(volume)),
        }
    }

    /// The change has been checked.
    pub(super) fn change_kept(&mut self, change: &KeepChange, events: &mut EventSink) {
        match change {
            KeepChange::StartCopy { app, set, .. } => self.start_copy(app, set, events),
            KeepChange::FinishCopy { set, moment } => match self.rehearsal_of_transfer(set) {
                Some(group) => self.finish_copy_for_rehearsal(&group, *moment, events),
                None => self.finish_copy(set, *moment, events),
            },
            KeepChange::EndTrial { app, reason, task, .. } => {
                let stage = GuardStage::Ending { reason: reason.clone(), task: task.clone() };
                let guard = self.guard_of(app).map(|guard| DataGuard { stage, ..guard });
                self.set_guard(app, guard);
            }
            KeepChange::ForbidReturn { app, .. } => self.forbid_return(app),
            KeepChange::ReturnData { app, set, is_automatic, .. } => self.return_data(app, set, *is_automatic, events),
            KeepChange::FindCopy { agent, volume, created_at } => {
                let Some((original, node)) = self.volume_with_stem(volume).zip(self.agents.get(agent)) else { return };
                let (id, agent, host) = (volume.clone(), agent.clone(), node.info.host.clone());
                let copy = Volume { id, agent, host, created_at: *created_at, version: None, ..original.clone() };
                self.supersede(copy);
            }
            KeepChange::ExpireCopy { volume } => {
                if let Some(copy) = self.copies.take(volume) {
                    report(&copy, VolumeEvent::CopyDeleted, events);
                    self.discard(copy);
                }
            }
        }
    }

    /// Must be called before a transfer is aborted. A copy that has lost its node or its rollout is no failure: it starts again if it is still due.
    pub(super) fn record_aborted_copy(&mut self, transfer: &str, why: &str) {
        if let Some(group) = self.rehearsal_of_transfer(transfer) {
            return self.end_rehearsal(&group, &format!("its volumes could not be copied: {why}"));
        }
        let has_failed = self.volumes_in_transfer(transfer).all(|it| self.is_available(it) && self.is_transfer_wanted(it));
        let keeping = self.volumes_in_transfer(transfer).next().and_then(|volume| volume.phase.keeping());
        let Some(app) = keeping.filter(|_| has_failed).map(|keeping| keeping.app.clone()) else { return };
        let guard = self.guard_of(&app).filter(|guard| !guard.is_default);
        self.set_guard(&app, guard.map(|guard| DataGuard { stage: GuardStage::NotCopied(why.to_owned()), ..guard }));
    }

    fn can_copy(&self, volume: &Volume) -> bool {
        self.agents.get(&volume.agent).is_some_and(|agent| agent.info.can(Ability::LocalCopies))
    }

    fn guard_of(&self, app: &AppId) -> Option<DataGuard> {
        self.apps.get(app)?.guard().cloned()
    }

    fn start_copy(&mut self, app: &AppId, set: &str, events: &mut EventSink) {
        let Some((record, guard)) = self.apps.share(app).zip(self.guard_of(app)) else { return };
        let before = record.app.last_config_change_at;
        let keeping =
            Arc::new(Keeping { app: app.clone(), before, version: guard.version, stops: guard.stops, rehearsal: None });
        for volume in self.covered_volumes(&record.app).into_iter().cloned().collect_vec() {
            let transfer = Transfer { keeping: Some(Arc::clone(&keeping)), ..volume.transfer_in_place(set, events.at) };
            self.set_phase(&volume.id, Phase::Copying(Box::new(transfer)), events);
        }
    }

    fn finish_copy(&mut self, set: &str, at: Timestamp, events: &mut EventSink) {
        let volumes = self.volumes_in_transfer(set).cloned().collect_vec();
        let Some(app) = volumes.first().and_then(|volume| volume.phase.keeping()).map(|it| it.app.clone()) else { return };
        let Some(guard) = self.guard_of(&app) else { return };
        self.end_waits_for_transfer(events.at);
        let (count, version, until) = (volumes.len(), guard.version, events.at + guard.period);
        for volume in volumes {
            let Some((copy, _)) = copy_of(&volume) else { continue };
            let source = volume.id.clone();
            let kept = KeptCopy { set: set.to_owned(), count, app: app.clone(), version, source, at, until };
            self.copies.kept.insert(copy.id.clone(), kept);
            self.supersede(Volume { created_at: at, ..copy });
            let volume = Volume { phase: Phase::Ready, ..volume };
            report(&volume, VolumeEvent::Kept, events);
            self.insert_volume(volume);
        }
        self.set_guard(&app, Some(DataGuard { set: Some(set.to_owned()), stage: GuardStage::Copied, ..guard }));
    }

    fn return_data(&mut self, app: &AppId, set: &str, is_automatic: bool, events: &mut EventSink) {
        let Some(KeptSet { kept, copies }) = self.usable_set(app, set) else { return };
        let (kept, ids) = (kept.clone(), copies.iter().map(|copy| copy.id.clone()).collect_vec());
        ids.iter().for_each(|id| self.adopt(id, events));
        if let Some(record) = self.apps.share(app).filter(|_| !is_automatic) {
            self.leave_newer_versions(&record, &kept, events);
        }
    }

    /// No newer code may migrate the returned data again or write it: not the tasks that run, and not the replacement of a lost instance.
    fn leave_newer_versions(&mut self, record: &AppRecord, kept: &KeptCopy, events: &mut EventSink) {
        let (app, version, why) = (&record.app, kept.version, reason_of_return(&kept.set));
        let tasks: Vec<TaskId> = self.tasks_of_app(&app.id).map(|task| task.id.clone()).collect_vec();
        let one_offs = record.one_offs.iter().filter(|one| one.has_task()).map(|one| &one.task);
        for task in tasks.iter().chain(one_offs) {
            // It may have a kill request already. The volumes wait for it all the same.
            if self.kill_task(task, &why, events.at, events).is_err()
                && let Some(kill) = self.tasks.get_mut(task).and_then(|task| task.kill.as_mut())
            {
                kill.why.clone_from(&why);
            }
        }
        let is_healthy_newer = record.healthy_version().is_some_and(|healthy| !self.has_program_of(healthy, app));
        let undone = record
            .versions
            .values()
            .filter(|other| other.version > version && other.before_deploy.is_some() && !self.has_program_of(other, app));
        let undone = undone.map(|other| other.version).filter(|it| !record.unprepared.contains(it)).collect_vec();
        let Some(record) = self.apps.get_mut(&app.id) else { return };
        record.unprepared.extend(undone);
        record.failed_rollout.iter_mut().for_each(|failure| failure.data = Some(DataOutcome::Returned));
        let Some(rollout) = record.rollout.as_mut() else { return };
        rollout.guard = None;
        if is_healthy_newer {
            (rollout.healthy, rollout.paused, rollout.phase) = (None, None, RolloutPhase::Replacing);
            rollout.kept = Held { new: app.instances, old: 0 };
            rollout.clear_seats();
        }
    }
}

/// The reason in the kill requests of a return to this set. [`ClusterState::undone_task`] finds the tasks by it, so a change of the text
/// needs a new cluster version.
fn reason_of_return(set: &str) -> String {
    format!("its app returns to the kept data {set}")
}
