//! Removes backups that have expired, or that an operator deletes.

use super::Backups;
use super::listing::{FORGOTTEN_MAX, Listing, snapshots_of};
use super::operation::Operation;
use super::remote::Remote;
use drover_api::agent::BackupOrder;
use drover_api::restic::{Backup, is_made_at};
use drover_api::units::count;
use drover_core::decide::backups::node_of;
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject, GENERATIONS_MAX, Generation};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;

impl Backups {
    /// Removes snapshots, and only if they are gone, the data that no snapshot has: for that, restic uploads before it deletes.
    /// `backups` gets those that remain. `None`: it has given way to a restore.
    pub(super) async fn remove(
        &self,
        state: &ClusterState,
        subject: &BackupSubject,
        remote: &Remote,
        snapshots: &[String],
        backups: &mut Vec<Backup>,
    ) -> Option<Result<(), String>> {
        let removal = async {
            for snapshots in snapshots.chunks(FORGOTTEN_MAX) {
                let forgotten = remote.order(BackupOrder::Forget { snapshots: snapshots.to_vec() }).await;
                match remote.open_and_list().await.map(|listing| listing.without_foreign(state)) {
                    Ok(Listing { backups: left, warning: None, .. }) => *backups = left,
                    Ok(Listing { warning: Some(why), .. }) | Err(why) => return forgotten.and(Err(why)),
                }
                forgotten?;
                // Some versions of restic exit with 0 if the destination refuses.
                if backups.iter().flat_map(Backup::snapshots).any(|snapshot| snapshots.contains(&snapshot.id)) {
                    return Err("the destination refuses to delete them".to_owned());
                }
            }
            remote.order(BackupOrder::Forget { snapshots: Vec::new() }).await
        };
        let is_restored = |state: &ClusterState| state.sources_of_restores().contains(subject).then_some(());
        tokio::select! {
            biased;
            () = self.transfers.wait_for(is_restored) => None,
            removed = self.readers.unless_read(subject, removal) => removed,
        }
    }

    /// Deletes the backups of one second, or all, with any recovery key. Records which remain.
    pub(super) async fn delete(&self, operation: &Operation) -> Result<(), String> {
        let ((_, state), subject, at) = (self.consensus.copy(), &operation.request.subject, operation.at);
        let vault = self.vault(&state)?;
        let node = node_of(&state, subject).or_else(|_| node_of(&state, &BackupSubject::Masters))?;
        let present = Remote::new(&self.agents, &state, node, vault.repository_of(subject))?.serving(operation);
        operation.start_on(&node.info.host);
        let before = state.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
        let mut record = before.clone();
        let is_meant = |generation: Option<Generation>| at.is_none_or(|at| generation.is_some_and(|one| is_made_at(one, at)));
        // `None` stands for the present key.
        for key in vault.former.iter().map(|key| Some(key.id())).chain([None]) {
            let known = known_with(&before, key);
            if at.is_some() && !known.iter().any(|one| is_meant(Some(*one))) {
                continue;
            }
            let former = key.and_then(|id| vault.with_former(id));
            // The first keys of all destinations give their repositories the same names, and former keys outlast their destination.
            let may_be_foreign = known.is_empty() && former.as_ref().is_some_and(|former| former.key.suffix().is_empty());
            let remote = former.map_or_else(|| present.clone(), |former| present.beside(former.repository_of(subject)));
            if may_be_foreign && remote.has_other_key().await {
                continue;
            }
            let Listing { mut backups, warning, .. } = remote.list_if_any(&vault).await?.without_foreign(&state);
            warning.map_or(Ok(()), Err)?;
            let exists = remote.unlock(false).await?;
            // If it is interrupted, none is listed that is gone. A repetition without snapshots still removes their data.
            let snapshots = snapshots_of(backups.extract_if(.., |backup| is_meant(backup.generation)).collect_vec().iter());
            set_remaining(&mut record, key, known, &backups);
            self.record(&state, record.clone()).await;
            let removed =
                if exists { self.remove(&state, subject, &remote, &snapshots, &mut backups).await } else { Some(Ok(())) };
            if removed != Some(Ok(())) {
                // Without a listing it is unknown which are left. A later backup or deletion finds them.
                if let Ok(listing) = remote.open_and_list().await {
                    set_remaining(&mut record, key, known, &listing.without_foreign(&state).backups);
                    self.record(&state, record).await;
                }
                return removed.unwrap_or_else(|| Err("a restore reads these backups".to_owned()));
            }
        }
        let left = record.all().count();
        operation.set_message(outcome(before.all().count().saturating_sub(left), left));
        Ok(())
    }
}

/// What a deletion does, in words.
pub(crate) fn outcome(deleted: usize, left: usize) -> String {
    format!("{}, which leaves {left}", count(deleted as u64, "backup"))
}

/// The backups that a record lists with a former key, or else with the present one.
pub(super) fn known_with<'a>(record: &'a BackupRecord, key: Option<&str>) -> &'a [Generation] {
    let Some(key) = key else { return &record.generations };
    record.earlier.iter().find(|(id, _)| id == key).map_or(&[], |(_, known)| known)
}

/// Lists what a repository has. A thief of a former key could have added others to those that were `known`.
pub(super) fn set_remaining(record: &mut BackupRecord, key: Option<&str>, known: &[Generation], left: &[Backup]) {
    let complete = left.iter().filter_map(|backup| backup.generation);
    let generations = complete.filter(|one| key.is_none() || known.contains(one)).take(GENERATIONS_MAX).collect_vec();
    if let Some(key) = key {
        record.earlier.retain(|(id, _)| id != key);
        record.earlier.extend(Some((key.to_owned(), generations)).filter(|(_, known)| !known.is_empty()));
        return record.earlier.sort_by_key(|(_, known)| Reverse(known.first().map(|newest| newest.at)));
    }
    // The next backup is due as if the deleted ones had never been made.
    if generations.first() != record.generations.first() {
        (record.saved_at, record.saved_up_to) = (generations.first().map(|newest| newest.at), None);
    }
    record.generations = generations;
}
