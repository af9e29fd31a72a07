//! The invariants about backups, restores and rotations. They follow what the destination has, and which directories nodes have written.

use super::Violation;
use crate::keys::has_recovery_key;
use drover_core::leader::work::Work;
use drover_core::model::ids::VolumeId;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

/// What exists outside the state.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    /// The times of the backups, by their subject and the id of their recovery key.
    repositories: BTreeMap<(BackupSubject, String), BTreeSet<Timestamp>>,
    /// The directories that have the whole data of a backup.
    written: BTreeSet<VolumeId>,
    /// The transfers of the restores in progress, each with the number of leaders before its start.
    started: BTreeMap<String, u64>,
    /// Number of leaders so far.
    pub(crate) leaders: u64,
    pub(crate) counts: Counts,
}

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Counts {
    pub(crate) backups: u64,
    pub(crate) restores: u64,
    /// Those that another leader has finished.
    pub(crate) continued_restores: u64,
    pub(crate) rotations: u64,
}

impl Backups {
    pub(crate) fn save(&mut self, subject: &BackupSubject, key: &str, at: Timestamp) {
        self.repositories.entry((subject.clone(), key.to_owned())).or_default().insert(at);
        self.counts.backups += 1;
    }

    /// The oldest first.
    pub(crate) fn times(&self, subject: &BackupSubject, key: &str) -> Vec<Timestamp> {
        self.repositories.get(&(subject.clone(), key.to_owned())).into_iter().flatten().copied().collect()
    }

    pub(crate) fn has(&self, subject: &BackupSubject, key: &str, at: Timestamp) -> bool {
        self.times(subject, key).contains(&at)
    }

    pub(crate) fn prune(&mut self, subject: &BackupSubject, key: &str, expired: &BTreeSet<Timestamp>) -> Result<(), Violation> {
        let Some(times) = self.repositories.get_mut(&(subject.clone(), key.to_owned())) else { return Ok(()) };
        match times.last().filter(|newest| expired.contains(newest)) {
            Some(newest) => Err(("the newest backup is never pruned", format!("that of {subject} at {newest}"))),
            None => {
                times.retain(|at| !expired.contains(at));
                Ok(())
            }
        }
    }

    pub(crate) fn written(&mut self, directory: VolumeId) {
        self.written.insert(directory);
    }

    pub(crate) fn is_written(&self, directory: &VolumeId) -> bool {
        self.written.contains(directory)
    }

    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(
        &mut self,
        command: &Command,
        before: &ClusterState,
        after: &ClusterState,
    ) -> Result<(), Violation> {
        for member in command.members() {
            match member {
                Command::ChangeVolumes { change, .. } => self.a_restore_switches_to_whole_data(change, before)?,
                Command::ChangeKeys { .. } => self.a_rotation_loses_no_backup(before, after)?,
                _ => {}
            }
        }
        self.counts.rotations += u64::from(after.rotation.number() - before.rotation.number());
        Ok(())
    }

    fn a_restore_switches_to_whole_data(&mut self, change: &VolumeChange, before: &ClusterState) -> Result<(), Violation> {
        match change {
            VolumeChange::StartRestore { transfer, .. } | VolumeChange::StartImport { transfer, .. } => {
                self.started.insert(transfer.id.clone(), self.leaders);
            }
            VolumeChange::Switch { transfer: id } if let Some(leaders) = self.started.remove(id) => {
                let mut directories =
                    before.volumes_in_transfer(id).filter_map(|volume| Some(volume.phase.transfer()?.copy_of(&volume.id)));
                if let Some(directory) = directories.find(|directory| !self.is_written(directory)) {
                    return Err(("a restore switches only to whole data", format!("{directory} is not written")));
                }
                self.counts.restores += 1;
                self.counts.continued_restores += u64::from(leaders < self.leaders);
            }
            _ => {}
        }
        Ok(())
    }

    fn a_rotation_loses_no_backup(&self, before: &ClusterState, after: &ClusterState) -> Result<(), Violation> {
        const NAME: &str = "a rotation loses no backup";
        if let Some((subject, key)) = self.repositories.keys().find(|(_, key)| !has_recovery_key(after, key)) {
            return Err((NAME, format!("the key {key} of {subject} is gone")));
        }
        let listed = |state: &ClusterState, subject| {
            state.backups.record_of(subject).map_or(Vec::new(), |it| it.all().copied().collect())
        };
        match before.backups.records.values().find(|record| listed(before, &record.subject) != listed(after, &record.subject)) {
            Some(record) => Err((NAME, format!("the list of {} has changed", record.subject))),
            None => Ok(()),
        }
    }
}

/// `work`: all that one leader runs.
pub(crate) fn a_repository_has_one_user(work: &BTreeSet<Work>) -> Result<(), Violation> {
    let mut subjects = BTreeSet::new();
    match work.iter().find(|work| matches!(work, Work::Backups(request) if !subjects.insert(&request.subject))) {
        Some(second) => Err(("a repository has one user", format!("{second:?}"))),
        None => Ok(()),
    }
}
