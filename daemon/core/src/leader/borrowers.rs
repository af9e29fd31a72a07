//! The apps and jobs that mount volumes of others with `of`. What they wait for changes with the owner, so the leader decides about them
//! whenever it decides about the owner.

use super::changes::{Changes, WorkloadId};
use crate::model::table::Table;
use crate::model::volume::VolumeOwner;
use crate::state::ClusterState;
use imbl::OrdSet;

/// Owners and borrowers, in both directions. No list or set is empty.
#[derive(Debug, Clone, Default)]
pub(super) struct Borrowers {
    owners: Table<WorkloadId, Vec<WorkloadId>>,
    by_owner: Table<WorkloadId, OrdSet<WorkloadId>>,
}

impl Borrowers {
    /// Follows the changed definitions, and adds the borrowers of what has changed to `changes`.
    pub(super) fn add_to(&mut self, changes: &mut Changes, state: &ClusterState) {
        for user in std::mem::take(&mut changes.borrowers) {
            let mut owners = Vec::new();
            // A held rollout still launches old instances.
            let old = match &user {
                VolumeOwner::App(id) => state.apps.get(id).and_then(|record| record.healthy_version()),
                _ => None,
            };
            for of in state
                .requests_of(&user)
                .iter()
                .chain(old.iter().flat_map(|app| &app.options.volumes))
                .filter_map(|request| request.of.as_deref())
            {
                owners.extend(user.neighbours(of).iter().map(WorkloadId::of_owner));
            }
            self.set(&WorkloadId::of_owner(&user), owners);
        }
        if self.by_owner.is_empty() {
            return;
        }
        let apps = changes.apps.iter().cloned().map(WorkloadId::App);
        let mut woken = Vec::new();
        for owner in apps.chain(changes.jobs.iter().cloned().map(WorkloadId::Job)) {
            woken.extend(self.by_owner.get(&owner).cloned().unwrap_or_default());
        }
        woken.into_iter().for_each(|borrower| changes.add(borrower));
    }

    fn set(&mut self, borrower: &WorkloadId, owners: Vec<WorkloadId>) {
        for owner in self.owners.remove(borrower).as_deref().into_iter().flatten() {
            let Some(borrowers) = self.by_owner.get_known_mut(owner) else { continue };
            borrowers.remove(borrower);
            if borrowers.is_empty() {
                self.by_owner.remove(owner);
            }
        }
        for owner in &owners {
            self.by_owner.get_or_insert_with(owner.clone(), OrdSet::default).insert(borrower.clone());
        }
        if !owners.is_empty() {
            self.owners.insert(borrower.clone(), owners);
        }
    }
}
