//! The command that sets the owner of apps and jobs, and the check of the owner in other commands.

use crate::model::cluster::ownership::Ownership;
use crate::model::event::EventKind;
use crate::model::ids::{AppId, JobName, OwnerName};
use crate::state::{ClusterState, Command, EventSink, OwnerChange, Rejection};
use std::collections::BTreeMap;

/// Maximum number of owners in [`ClusterState::declared`]. Those with the latest changes are kept.
pub const DECLARED_KEPT: usize = 1000;

/// Whether a command for the owner `claimed` may change an app or a job: it has that owner, or it does not exist yet (`current`
/// is `None`). A command without an owner may change everything.
pub(in crate::state) fn may_change(current: Option<Option<&Ownership>>, claimed: Option<&OwnerName>) -> bool {
    match (current, claimed) {
        (_, None) | (None, Some(_)) => true,
        (Some(current), Some(claimed)) => current.is_some_and(|current| current.owner == *claimed),
    }
}

/// The owner that a command is for.
fn claimed_by(command: &Command) -> Option<&OwnerName> {
    match command {
        Command::ChangeApps { changes, .. } => changes.iter().find_map(|change| Some(&change.ownership.as_ref()?.owner)),
        Command::PutJob { ownership, .. } => ownership.as_ref().map(|ownership| &ownership.owner),
        Command::RemoveJob { owner, .. } | Command::ChangeNotifier { owner, .. } => owner.as_ref(),
        Command::SetOwners { apps, jobs, .. } => apps.values().chain(jobs.values()).next().map(|change| &change.to.owner),
        _ => None,
    }
}

impl ClusterState {
    /// Records the time of a command that was proposed for an owner.
    pub(in crate::state) fn record_declaration(&mut self, command: &Command) {
        let Some(owner) = claimed_by(command) else { return };
        self.declared.insert(owner.clone(), command.at());
        if self.declared.len() > DECLARED_KEPT {
            let oldest = self.declared.iter().min_by_key(|(_, at)| **at).map(|(owner, _)| owner.clone());
            oldest.iter().for_each(|owner| _ = self.declared.remove(owner));
        }
    }

    pub(in crate::state) fn set_owners(
        &mut self,
        apps: &BTreeMap<AppId, OwnerChange>,
        jobs: &BTreeMap<JobName, OwnerChange>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let is_from = |current: &Option<Ownership>, change: &OwnerChange| {
            current.as_ref().map(|current| &current.owner) == change.from.as_ref()
        };
        if let Some((id, _)) =
            apps.iter().find(|(id, change)| !self.apps.get(*id).is_some_and(|record| is_from(&record.ownership, change)))
        {
            return Err(Rejection::Stale(format!("the owner of app {id}")));
        }
        if let Some((name, _)) = jobs
            .iter()
            .find(|(name, change)| !self.jobs.get(*name).is_some_and(|entry| is_from(&entry.record.ownership, change)))
        {
            return Err(Rejection::Stale(format!("the owner of job {name}")));
        }
        let mut changed: BTreeMap<&OwnerName, (Vec<AppId>, Vec<JobName>)> = BTreeMap::new();
        let is_new = |change: &OwnerChange| change.from.as_ref() != Some(&change.to.owner);
        for (id, change) in apps {
            self.apps.get_mut(id).expect("checked above").ownership = Some(change.to.clone());
            if is_new(change) {
                changed.entry(&change.to.owner).or_default().0.push(id.clone());
            }
        }
        for (name, change) in jobs {
            self.jobs.get_mut(name).expect("checked above").record.ownership = Some(change.to.clone());
            if is_new(change) {
                changed.entry(&change.to.owner).or_default().1.push(name.clone());
            }
        }
        for (owner, (apps, jobs)) in changed {
            events.push(EventKind::OwnerChanged { owner: owner.clone(), apps, jobs });
        }
        Ok(())
    }
}
