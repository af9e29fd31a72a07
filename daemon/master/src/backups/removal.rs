//! Removes backups that have expired, or that an operator deletes.

use super::listing::{FORGOTTEN_MAX, Listing, set_generations, snapshots_of};
use super::operation::Operation;
use super::remote::Remote;
use super::{Backups, node_of};
use drover_api::agent::BackupOrder;
use drover_api::drover::Time;
use drover_api::restic::{Backup, is_made_at};
use drover_core::model::backup::{BackupRecord, BackupSubject, Generation};
use drover_core::state::ClusterState;
use itertools::Itertools;

impl Backups {
    /// Removes snapshots, and only if they are gone, the data that no snapshot has: for that, restic uploads before it deletes.
    /// `backups` gets those that remain. `None`: it has given way to a restore.
    pub(super) async fn remove(
        &self,
        (state, subject): (&ClusterState, &BackupSubject),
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
        self.readers.unless_read(subject, removal).await
    }

    /// Deletes the backups of one second, or all, with any recovery key. Records which remain.
    pub(super) async fn delete(&self, operation: &Operation, at: Option<Time>) -> Result<(), String> {
        let ((_, state), subject) = (self.consensus.copy(), &operation.subject);
        let vault = self.vault(&state)?;
        let node = node_of(&state, subject).or_else(|_| node_of(&state, &BackupSubject::Masters))?;
        let present = Remote::new(&self.agents, node, vault.repository_of(subject))?.serving(operation);
        operation.start_on(&node.info.host);
        let mut record = state.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
        let is_meant = |generation: Option<Generation>| at.is_none_or(|at| generation.is_some_and(|one| is_made_at(one, at)));
        let has_any = |known: &[Generation]| at.is_none() || known.iter().any(|one| is_meant(Some(*one)));
        // Returns those that remain, if it could list them.
        let delete_in = async |remote: &Remote| {
            let mut backups = match remote.list_if_any(&vault).await.map(|listing| listing.without_foreign(&state)) {
                Ok(Listing { backups, warning: None, .. }) => backups,
                Ok(Listing { warning: Some(why), .. }) | Err(why) => return (None, Err(why)),
            };
            let snapshots = snapshots_of(backups.iter().filter(|backup| is_meant(backup.generation)));
            if snapshots.is_empty() {
                return (Some(backups), Ok(()));
            }
            if let Err(why) = remote.unlock(false).await {
                return (None, Err(why));
            }
            let removed = self.remove((&state, subject), remote, &snapshots, &mut backups).await;
            (Some(backups), removed.unwrap_or_else(|| Err("a restore reads these backups".to_owned())))
        };
        let mut result = Ok(());
        for (key, known) in record.earlier.iter_mut().filter(|(_, known)| has_any(known)) {
            let former = vault.with_former(key).ok_or_else(|| format!("the masters lack the former recovery key {key}"))?;
            let (left, deleted) = delete_in(&present.beside(former.repository_of(subject))).await;
            known.retain(|one| left.as_ref().is_none_or(|left| left.iter().any(|backup| backup.generation == Some(*one))));
            result = result.and(deleted);
        }
        record.earlier.retain(|(_, known)| !known.is_empty());
        if has_any(&record.generations) {
            let (left, deleted) = delete_in(&present).await;
            left.iter().for_each(|left| set_generations(&mut record, left));
            result = result.and(deleted);
        }
        // The next backup is due as if the deleted ones had never been made.
        if !record.generations.iter().map(|one| Some(one.at)).contains(&record.saved_at) {
            (record.saved_at, record.saved_up_to) = (record.generations.first().map(|newest| newest.at), None);
        }
        self.record(&state, record).await;
        result
    }
}
