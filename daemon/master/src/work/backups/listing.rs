//! The backups in a repository: which is restored, and which expire.

use crate::clock;
use drover_api::drover::Time;
use drover_api::restic::{self, Backup};
use drover_core::decide::backups::expired;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject, GENERATIONS_MAX, Generation, Keep};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// Most snapshots that one order removes. Their ids are arguments of restic.
pub(super) const FORGOTTEN_MAX: usize = 1000;

/// What a repository has.
#[derive(Default)]
pub(crate) struct Listing {
    /// The newest first.
    pub(crate) backups: Vec<Backup>,
    /// Set if some may be missing.
    pub(crate) warning: Option<String>,
    /// The time of the newest that [`Self::without_foreign`] has left out.
    pub(crate) foreign_at: Option<Timestamp>,
}

impl Listing {
    /// The newest backup up to a time. Without one, those with a time in the future come last: the clock was wrong.
    pub(crate) fn newest(&self, at: Option<Time>) -> Option<(&Backup, Generation)> {
        let soon = (clock::now() + Millis::from_secs(60)).into();
        restic::newest(&self.backups, at.or(Some(soon))).or_else(|| restic::newest(&self.backups, at))
    }

    /// Leaves out what other copies of this cluster have written since its own first backup. Earlier ones are those of its predecessors.
    pub(crate) fn without_foreign(mut self, state: &ClusterState) -> Self {
        let at = |backup: &Backup| backup.generation.map(|generation| generation.at);
        let is_own = |backup: &Backup| is_own(state, backup);
        let Some(first) = self.backups.iter().filter(|backup| is_own(backup)).filter_map(at).min() else { return self };
        self.foreign_at = self.backups.iter().filter(|backup| !is_own(backup)).filter_map(at).filter(|at| *at > first).max();
        if self.foreign_at.is_some() {
            self.backups.retain(|backup| is_own(backup) || at(backup).is_some_and(|at| at <= first));
        }
        self
    }

    /// What somebody else has done between the backup at `before` and the one with this id.
    pub(super) fn interference(&self, before: Timestamp, id: &str) -> Option<String> {
        let mut others = self.backups.iter().filter(|backup| backup.id != id).filter_map(|backup| backup.generation);
        if self.foreign_at > Some(before) {
            Some("another copy of this cluster writes to the same destination: stop it, or give it another one".to_owned())
        } else {
            (!others.any(|other| other.at >= before))
                .then(|| format!("the backup of {before} has disappeared from the destination"))
        }
    }
}

/// The id of a backup. It begins with a number that differs for each cluster that was restored from a backup of the masters.
pub(super) fn new_id(state: &ClusterState, unique: &str) -> String {
    format!("{}-{unique}", state.first_generation)
}

/// Whether these masters have made a backup since they were last restored.
pub(crate) fn is_own(state: &ClusterState, backup: &Backup) -> bool {
    backup.id.starts_with(&new_id(state, ""))
}

/// The ids of all their snapshots.
pub(super) fn snapshots_of<'a>(backups: impl Iterator<Item = &'a Backup>) -> Vec<String> {
    backups.flat_map(Backup::snapshots).map(|snapshot| snapshot.id.clone()).dedup().collect_vec()
}

pub(super) fn set_generations(record: &mut BackupRecord, backups: &[Backup]) {
    record.generations = backups.iter().filter_map(|backup| backup.generation).take(GENERATIONS_MAX).collect_vec();
    // Somebody has emptied the destination, so a backup is due.
    record.saved_at = record.saved_at.filter(|_| !record.generations.is_empty());
}

/// The snapshots of the backups that have expired or were never completed. Only those count whose volumes are all among the present ones,
/// whose lasting ids are `hosts`: the backups of a deleted volume may be all that is left of it.
pub(super) fn to_forget(
    subject: &BackupSubject,
    backups: &[Backup],
    newest: Generation,
    hosts: &[&str],
    keep: Keep,
) -> Vec<String> {
    let own = backups.iter().filter(|backup| backup.snapshots().all(|snapshot| hosts.contains(&snapshot.hostname.as_str())));
    let expired =
        expired(subject, &own.clone().filter_map(|backup| Some(backup.generation?.at)).collect_vec(), newest.at, keep);
    let forgotten = own
        .filter(|backup| backup.is_useless() || backup.generation.is_some_and(|generation| expired.contains(&generation.at)));
    snapshots_of(forgotten)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::AppId;
    use drover_core::model::volumes::volume::VolumeOwner;
    use serde_json::json;

    #[test]
    fn a_new_volume_expires_no_backup_of_its_predecessor() {
        let generation = |at| Generation { at: Timestamp(at), bytes: 1 };
        // Each has the time of its mark, and the hosts of its archives.
        let stored = [
            (Some(1), "lost"),
            (Some(2), "lost log"),
            (None, "lost"),
            (Some(3), "data"),
            (None, "data"),
            (Some(4), "data log"),
        ];
        let snapshots = stored.iter().enumerate().flat_map(|(id, (at, hosts))| {
            let snapshot = move |host: &str, tags: String| {
                let own = format!("{id}{}", if tags.is_empty() { host } else { "" });
                json!({"id": own, "hostname": host, "tags": format!("backup={id},{tags}").split(',').collect_vec()})
            };
            let mark =
                at.map(|at| snapshot(&hosts[..4], restic::tags_of_mark(generation(at), hosts.split(' ').count(), false)));
            hosts.split(' ').map(move |host| snapshot(host, String::new())).chain(mark)
        });
        let backups = restic::backups(json!(snapshots.collect_vec()).to_string().as_bytes()).unwrap();
        let keep = Keep { within: Millis(0), daily: 0, monthly: 0 };
        let subject = BackupSubject::Instance { owner: VolumeOwner::App(AppId::parse("/db").unwrap()), instance: 0 };
        assert_eq!(to_forget(&subject, &backups, generation(4), &["data", "log"], keep), ["3", "3data", "4data"]);
    }

    #[test]
    fn the_backups_of_another_copy_of_the_cluster_are_reported_and_left_alone() {
        // Each has its writer, of which this is 0, and its time. The last one is new, and the one before it was made at 5.
        for (stored, left, warning) in [
            (&[(7, 1), (0, 5), (0, 9)][..], 3, ""),
            (&[(7, 5), (7, 6), (0, 9)], 3, ""),
            (&[(7, 1), (0, 5), (7, 6), (0, 9)], 3, "another copy"),
            (&[(0, 1), (7, 2), (0, 5), (0, 9)], 3, ""),
            (&[(0, 1), (0, 9)], 2, "has disappeared"),
        ] {
            let snapshots = stored.iter().flat_map(|(writer, at)| {
                let mark = restic::tags_of_mark(Generation { at: Timestamp(*at), bytes: 1 }, 1, false);
                ["", &mark]
                    .map(|tags| json!({"id": "a", "tags": format!("backup={writer}-{at},{tags}").split(',').collect_vec()}))
            });
            let backups = restic::backups(json!(snapshots.collect_vec()).to_string().as_bytes()).unwrap();
            let listing = Listing { backups, warning: None, foreign_at: None }.without_foreign(&ClusterState::default());
            let found = listing.interference(Timestamp(5), "0-9").unwrap_or_default();
            assert!(found.contains(warning) && found.is_empty() == warning.is_empty(), "{stored:?}: {found}");
            assert_eq!(listing.backups.len(), left, "{stored:?}");
        }
    }
}
