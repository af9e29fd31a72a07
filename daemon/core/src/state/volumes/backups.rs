//! The command about [backups](crate::model::volumes::backup), and what a rehearsal leaves out.

use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::Outbox;
use crate::model::event::{Event, EventKind};
use crate::model::ids::{AppId, JobName};
use crate::model::jobs::job::StopReason;
use crate::model::jobs::repair::RepairChange;
use crate::model::sparse::Unset;
use crate::model::table::Table;
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::backup::{BackupChange, BackupPolicy, BackupRecord, BackupSubject, Destination, RemovedDestination};
use crate::model::volumes::restore::{FINISHED_RESTORES_MAX, RestoreStatus, RestoreStep};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_transfer::{Phase, Source};
use crate::state::{ClusterState, Command, EventSink, Rejection};
use itertools::Itertools;
use std::sync::Arc;

impl ClusterState {
    /// The `backup` of a subject's definition; the default if there is none.
    pub fn backup_policy(&self, subject: &BackupSubject) -> &BackupPolicy {
        let policy = match subject.owner() {
            Some(VolumeOwner::App(id)) => self.apps.get(id).map(|record| &*record.app.backup),
            Some(VolumeOwner::Job { name, .. }) => self.jobs.get(name).map(|entry| &*entry.job.backup),
            None => None,
        };
        policy.unwrap_or(BackupPolicy::unset())
    }

    /// The volumes in the next backup of a subject: those that its definition names for data, and that a task may have written.
    pub fn volumes_to_back_up(&self, subject: &BackupSubject) -> Vec<&Volume> {
        let BackupSubject::Instance { owner, instance } = subject else { return Vec::new() };
        let has_data = |volume: &Volume| self.requests_of(owner).iter().any(|it| it.names(volume) && !it.is_for_placement());
        self.volumes_of_instance(owner, *instance).filter(|volume| !volume.is_new && has_data(volume)).collect_vec()
    }

    /// The paths of its nodes that an app or a job writes. They are in no backup.
    pub fn unsaved_paths(&self, owner: &VolumeOwner) -> WrittenPaths {
        let paths = match owner {
            VolumeOwner::App(id) => self.apps.get(id).map(|record| WrittenPaths::with_data_of_app(&record.app)),
            VolumeOwner::Job { name, .. } => {
                self.options_of(owner).and(self.jobs.get(name)).map(|entry| WrittenPaths::with_data_of_job(&entry.job))
            }
        };
        paths.unwrap_or_default()
    }

    /// The apps and jobs that have such paths. Takes time for each app and job.
    pub fn owners_of_unsaved_paths(&self) -> impl Iterator<Item = VolumeOwner> {
        let apps = self.apps.values().map(|record| &record.app).filter(|app| !WrittenPaths::with_data_of_app(app).is_empty());
        let jobs = self.jobs.values().map(|entry| &entry.job).filter(|job| !WrittenPaths::with_data_of_job(job).is_empty());
        apps.map(|app| VolumeOwner::App(app.id.clone())).chain(jobs.map(VolumeOwner::of_job))
    }

    /// When a definition, a secret or a token has last changed. `None` if the cluster does not record that.
    pub fn last_change(&self) -> Option<Timestamp> {
        let is_recorded = self.backups.destination.is_some() && self.has(Feature::PromptBackups);
        is_recorded.then(|| self.backups.changed_at.unwrap_or(self.definitions_changed_at))
    }

    /// The instances that have volumes to back up, in their order. Takes time for each volume.
    pub fn instances_to_back_up(&self) -> impl Iterator<Item = BackupSubject> {
        let numbers = self.index.volumes.iter().flat_map(|(owner, ids)| ids.keys().map(move |(number, _)| (owner, *number)));
        let instances = numbers.dedup().map(|(owner, instance)| BackupSubject::Instance { owner: owner.clone(), instance });
        instances.filter(|subject| !self.volumes_to_back_up(subject).is_empty())
    }

    /// The restores of instances that have finished lately, and those in progress.
    pub fn restores(&self) -> impl Iterator<Item = RestoreStatus> {
        let status = |volume: &Volume| {
            let is_read = matches!(volume.phase, Phase::Finishing(_));
            volume.restore_status(if is_read { RestoreStep::Stopping } else { RestoreStep::Reading })
        };
        let in_progress = self.transfers().flat_map(|id| self.volumes_in_transfer(id)).filter_map(status);
        self.backups.finished_restores.iter().cloned().chain(in_progress.sorted_by_cached_key(RestoreStatus::id).dedup())
    }

    /// A volume of an app that a restore is about to replace.
    pub fn restored_volume_of(&self, app: &AppId) -> Option<&Volume> {
        self.volumes_of(&VolumeOwner::App(app.clone())).find(|volume| matches!(volume.phase.source(), Some(Source::Backup(_))))
    }

    /// The subjects whose repositories are needed by restores in progress.
    pub fn sources_of_restores(&self) -> impl Iterator<Item = &BackupSubject> {
        let volumes = self.transfers().flat_map(|id| self.volumes_in_transfer(id));
        volumes.filter_map(|volume| Some(&volume.phase.transfer()?.restore.as_ref()?.source))
    }

    /// The volumes of one instance have the same status, which is recorded once.
    pub(super) fn record_end_of_restore(&mut self, status: Option<RestoreStatus>) {
        let Some(status) = status.filter(|status| !self.backups.finished_restores.contains(status)) else { return };
        let finished = Arc::make_mut(&mut self.backups.finished_restores);
        // The client of this restore needs the results of all its instances.
        let of_others = finished.iter().take_while(|other| other.transfer != status.transfer).count();
        finished.push(status);
        finished.drain(..finished.len().saturating_sub(FINISHED_RESTORES_MAX).min(of_others));
    }

    pub(in crate::state) fn change_backups(&mut self, change: &BackupChange, events: &mut EventSink) -> Result<(), Rejection> {
        let known_since = self.backups.destination.as_ref().map(|destination| destination.since);
        match change {
            BackupChange::SetDestination { key_before, .. } if *key_before != self.secret_key => {
                return Err(Rejection::Stale("the key of the secrets".to_owned()));
            }
            BackupChange::SetDestination { destination, .. } => {
                if known_since != Some(destination.since) {
                    self.backups.records.clear();
                    self.resume_removed(destination);
                }
                self.rotation.has_unsaved_key &=
                    self.backups.destination.as_ref().is_some_and(|old| old.key_id == destination.key_id);
                self.secret_key = Some(destination.settings.key.clone());
                self.backups.destination = Some(Arc::new(destination.clone()));
            }
            BackupChange::Record { since, .. } | BackupChange::RemoveDestination { kept: Destination { since, .. } }
                if known_since != Some(*since) =>
            {
                return Err(Rejection::Stale("the destination of backups".to_owned()));
            }
            BackupChange::RemoveDestination { .. } if self.sources_of_restores().next().is_some() => {
                return Err(Rejection::Stale("the restores in progress".to_owned()));
            }
            BackupChange::RemoveDestination { kept } => self.remove_destination(kept),
            BackupChange::Record { record, .. } => {
                let old = self.backups.record_of(&record.subject);
                let (replaced_at, paused_until) = (old.and_then(|old| old.replaced_at), old.and_then(|old| old.paused_until));
                let versions = record.entries().filter_map(|entry| Some((entry.generation.at, entry.version?))).collect_vec();
                let record = BackupRecord { replaced_at, paused_until, versions, ..(**record).clone() };
                self.backups.records.insert(record.subject.key(), record);
            }
            BackupChange::Pause { subject, until } => {
                let old = self.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
                self.backups.records.insert(subject.key(), BackupRecord { paused_until: Some(*until), ..old });
            }
            BackupChange::Rehearse => self.start_rehearsal(events),
            BackupChange::Seal => self.backups.is_sealed = true,
        }
        Ok(())
    }

    /// The records lose their times and failures, so that all backups are due when the destination returns.
    fn remove_destination(&mut self, kept: &Destination) {
        let mut removed = RemovedDestination { destination: kept.clone(), records: Table::default() };
        for (key, record) in &std::mem::take(&mut self.backups.records) {
            let BackupRecord { subject, generations, earlier, versions, .. } = record.clone();
            removed.records.insert(key.clone(), BackupRecord { generations, earlier, versions, ..BackupRecord::new(subject) });
        }
        self.backups.removed.insert(kept.address.clone(), removed);
        (self.backups.destination, self.backups.changed_at, self.rotation.has_unsaved_key) = (None, None, false);
    }

    /// Must be called before another destination is set.
    fn resume_removed(&mut self, new: &Destination) {
        let with_key = self.backups.removed.values().filter(|removed| removed.destination.key_id == new.key_id).cloned();
        for RemovedDestination { destination, records } in with_key.collect_vec() {
            // A rotation only replaces the recovery key of the present destination.
            let is_exposed = self.rotation.exposure.as_ref().is_some_and(|it| it.keys.contains(&destination.settings.key));
            self.rotation.is_due |= is_exposed;
            if destination.since == new.since {
                self.backups.removed.remove(&destination.address);
                self.backups.records = records;
            }
        }
    }

    /// Makes a backup of the masters due if a command that was applied has changed what a user would miss after their restore.
    pub(in crate::state) fn note_unsaved_change(&mut self, command: &Command) {
        let would_be_missed = matches!(
            command,
            Command::ChangeApps { .. }
                | Command::ChangeGroups { .. }
                | Command::PutJob { .. }
                | Command::RemoveJob { .. }
                | Command::SetOwners { .. }
                | Command::ChangeNotifier { .. }
                | Command::SetQuotas { .. }
                | Command::ChangeSettings { .. }
                | Command::SetConfiguration { .. }
                | Command::AdmitEdge { .. }
                | Command::SetRoleWeight { .. }
                | Command::PutSecret { .. }
                | Command::RemoveSecret { .. }
                | Command::PutPrincipal { .. }
                | Command::RemovePrincipal { .. }
        ) || matches!(command, Command::ChangeVolumes { change, .. } if matches!(**change, VolumeChange::Promote(_)));
        if would_be_missed && self.last_change().is_some() {
            self.backups.changed_at = self.backups.changed_at.map(|before| before + Millis(1)).max(Some(command.at()));
        }
    }

    /// Makes a backup of the masters due. The one after the change has the rollout in progress, and restored masters would roll that back.
    pub(in crate::state) fn note_finished_rollout(&mut self) {
        if let Some(before) = self.last_change() {
            self.backups.changed_at = Some(before + Millis(1));
        }
    }

    /// The lost masters may have had later changes, and backups of data that belongs to these.
    pub(in crate::state) fn note_restore_of_masters(&mut self) {
        self.backups.restored_up_to = self.last_change();
    }

    /// Sets the same destination with other keys. Another recovery key has empty repositories, so all backups are due.
    pub(in crate::state) fn rotate_destination(&mut self, destination: &Destination) {
        let before = self.backups.destination.replace(Arc::new(destination.clone()));
        let Some(before) = before.filter(|before| before.key_id != destination.key_id) else { return };
        self.rotation.has_unsaved_key = true;
        for (key, record) in &self.backups.records.clone() {
            let last = (!record.generations.is_empty()).then(|| (before.key_id.clone(), record.generations.clone()));
            let earlier = last.into_iter().chain(record.earlier.clone()).collect_vec();
            let (versions, empty) = (record.versions.clone(), BackupRecord::new(record.subject.clone()));
            self.backups.records.insert(key.clone(), BackupRecord { earlier, versions, ..empty });
        }
    }

    /// The last backup has what this volume replaces, so the next one must not wait for its slot.
    pub(in crate::state) fn note_replacement(&mut self, volume: &Volume, at: Timestamp) {
        if let Some(record) = self.backups.records.get_mut(&volume.backup_subject().key()) {
            record.replaced_at = Some(at);
        }
    }

    /// In a rehearsal, no job gets a next slot, also not from a new definition.
    pub(in crate::state) fn drop_slots_of_rehearsal(&mut self, events: &[Event]) {
        if self.backups.is_rehearsal {
            for event in events {
                if let EventKind::JobChanged(name) = &event.kind {
                    self.drop_slot(name);
                }
            }
        }
    }

    /// The original finishes what was in progress at its backup.
    fn start_rehearsal(&mut self, events: &mut EventSink) {
        self.backups.is_rehearsal = true;
        for tag in self.repairs.values().map(|repair| repair.tag.clone()).collect_vec() {
            // It is rejected if the repair has stopped already.
            _ = self.change_repair(&RepairChange::Cancel { tag }, events.at, events);
        }
        for run in self.runs.values().filter(|run| run.stopped.is_none()).map(|run| run.id.clone()).collect_vec() {
            self.stop_run(&run, StopReason::Requested, events).expect("it exists and is not stopped");
        }
        self.jobs.keys().cloned().collect_vec().iter().for_each(|name| self.drop_slot(name));
        self.outbox = Outbox { last_number: self.outbox.last_number, ..Outbox::default() };
    }

    fn drop_slot(&mut self, job: &JobName) {
        if let Some(entry) = self.jobs.get_mut(job) {
            entry.record.next = None;
        }
    }
}
