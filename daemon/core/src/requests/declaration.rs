//! Compares the files of one owner with the state: which apps and jobs get this owner, which are removed because they are
//! missing from the files, and which belong to other owners. Called by [`crate::requests::definition_change`]; `apply` checks
//! the owners again.
//!
//! ```text
//!                    without owner   of this owner   of another owner
//! in the files       gets the owner  unchanged       error, unless it is taken over
//! not in the files   ignored         removed         ignored
//! ```

use crate::model::cluster::ownership::Ownership;
use crate::model::ids::{AppId, JobName, NotifierName, OwnerName};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, OwnerChange};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of apps and jobs in a warning.
const NAMED_MAX: usize = 3;

/// The apps, jobs and notifiers in the files of one owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declaration {
    /// The owner.
    pub owner: OwnerName,
    /// Take over apps and jobs of other owners.
    pub take_over: bool,
    /// The apps, and whether the files declare their number of instances.
    pub apps: BTreeMap<AppId, bool>,
    /// The jobs, and whether the files declare if they are disabled.
    pub jobs: BTreeMap<JobName, bool>,
    /// The notifiers.
    pub notifiers: BTreeSet<NotifierName>,
}

impl Declaration {
    /// The current owner of an app or a job in the files, if it is another one and `take_over` is not set.
    pub fn conflict<'a>(&self, current: Option<&'a Ownership>) -> Option<&'a OwnerName> {
        current.map(|current| &current.owner).filter(|owner| **owner != self.owner && !self.take_over)
    }

    /// The apps of this owner that are missing from the files.
    pub fn removed_apps<'a>(&'a self, state: &'a ClusterState) -> impl Iterator<Item = &'a AppId> {
        let removed = state.apps.iter().filter(|(id, record)| self.owns(&record.ownership) && !self.apps.contains_key(*id));
        removed.map(|(id, _)| id)
    }

    /// The jobs of this owner that are missing from the files.
    pub fn removed_jobs<'a>(&'a self, state: &'a ClusterState) -> impl Iterator<Item = &'a JobName> {
        let is_removed =
            |(name, ownership): &(&JobName, &Option<Ownership>)| self.owns(ownership) && !self.jobs.contains_key(*name);
        state.jobs.iter().map(|(name, entry)| (name, &entry.record.ownership)).filter(is_removed).map(|(name, _)| name)
    }

    /// The notifiers of this owner that are missing from the files.
    pub(crate) fn removed_notifiers<'a>(&'a self, state: &'a ClusterState) -> impl Iterator<Item = &'a NotifierName> {
        let own = state.notifiers.values().filter(|notifier| notifier.owner.as_ref() == Some(&self.owner));
        own.map(|notifier| &notifier.name).filter(|name| !self.notifiers.contains(*name))
    }

    pub(crate) fn owns(&self, ownership: &Option<Ownership>) -> bool {
        ownership.as_ref().is_some_and(|ownership| ownership.owner == self.owner)
    }

    /// A command that sets the owner of all its apps and jobs to the same value again. It is used to check the permissions of a
    /// client: a client that applies files for this owner must be allowed to write all of them. Otherwise one client could add
    /// something that another one cannot remove, and the files of the latter could not be applied.
    pub fn all_of_owner(&self, state: &ClusterState, at: Timestamp) -> Command {
        let change = |current: &Option<Ownership>| {
            let current = current.as_ref().filter(|current| current.owner == self.owner)?;
            Some(OwnerChange { from: Some(current.owner.clone()), to: current.clone() })
        };
        let apps = state
            .apps
            .iter()
            .filter_map(|(id, record)| Some((id.clone(), change(&record.ownership)?)))
            .collect::<BTreeMap<_, _>>();
        let jobs = state
            .jobs
            .iter()
            .filter_map(|(name, entry)| Some((name.clone(), change(&entry.record.ownership)?)))
            .collect::<BTreeMap<_, _>>();
        Command::SetOwners { apps, jobs, at }
    }

    /// The command that sets the owner of existing apps and jobs in the files. It must be proposed before the commands that
    /// change them.
    pub fn set_owners_command(&self, state: &ClusterState, at: Timestamp) -> Option<Command> {
        let apps = self.apps.iter().filter_map(|(id, declares_scale)| {
            let change = self.change(state.apps.get(id)?.ownership.as_ref(), *declares_scale)?;
            Some((id.clone(), change))
        });
        let jobs = self.jobs.iter().filter_map(|(name, declares_scale)| {
            let change = self.change(state.jobs.get(name)?.record.ownership.as_ref(), *declares_scale)?;
            Some((name.clone(), change))
        });
        let (apps, jobs): (BTreeMap<_, _>, BTreeMap<_, _>) =
            (apps.collect::<BTreeMap<_, _>>(), jobs.collect::<BTreeMap<_, _>>());
        (!apps.is_empty() || !jobs.is_empty()).then_some(Command::SetOwners { apps, jobs, at })
    }

    fn change(&self, current: Option<&Ownership>, declares_scale: bool) -> Option<OwnerChange> {
        let to = self.ownership(declares_scale);
        (current != Some(&to)).then(|| OwnerChange { from: current.map(|current| current.owner.clone()), to })
    }

    fn ownership(&self, declares_scale: bool) -> Ownership {
        Ownership { owner: self.owner.clone(), declares_scale }
    }

    /// Adds this owner to commands. `apply` then rejects a change of an app or a job with another owner, and new ones get this
    /// owner. An app that changes although it is not in the files, as for a secret, keeps its own.
    pub fn add_owner_to(&self, commands: &mut [Command]) {
        for command in commands {
            match command {
                Command::ChangeApps { changes, .. } => {
                    for change in changes.iter_mut().filter(|change| change.to.is_none() || self.apps.contains_key(&change.id))
                    {
                        change.ownership = Some(self.ownership(self.apps.get(&change.id).copied().unwrap_or_default()));
                    }
                }
                Command::PutJob { job, ownership, .. } => {
                    *ownership = Some(self.ownership(self.jobs.get(&job.name).copied().unwrap_or_default()));
                }
                Command::RemoveJob { owner, .. } => *owner = Some(self.owner.clone()),
                Command::Atomic(commands) => self.add_owner_to(commands),
                _ => {}
            }
        }
    }
}

/// The warning for commands without an owner that change apps or jobs with an owner: the next apply of the owner's files
/// reverts them. `None` if it does not, for example because the files do not declare the number of instances.
pub fn warn_if_owned(state: &ClusterState, commands: &[Command]) -> Option<String> {
    let mut reverted = Vec::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => {
                for change in changes.iter().filter(|change| change.ownership.is_none()) {
                    let Some(record) = state.apps.get(&change.id) else { continue };
                    let Some(ownership) = &record.ownership else { continue };
                    let is_kept = change.to.as_ref().is_some_and(|app| {
                        let is_same_scale = app.instances == record.app.instances || !ownership.declares_scale;
                        // Files name no version of a secret.
                        let mut declared = record.app.clone();
                        state.fill_in_secrets(&mut declared.options);
                        is_same_scale && declared.same_config(app)
                    });
                    if !is_kept {
                        reverted.push(format!("app {} belongs to {}", change.id, ownership.owner));
                    }
                }
            }
            Command::PutJob { job, ownership: None, .. } => reverted.extend(reverted_job(state, &job.name, Some(job))),
            Command::RemoveJob { name, children, owner: None, .. } => {
                reverted.extend(reverted_job(state, name, None));
                reverted.extend(children.iter().filter_map(|child| reverted_job(state, &child.job.name, Some(&child.job))));
            }
            Command::ChangeNotifier { name, owner: None, .. } => {
                let owner = state.notifiers.get(name).and_then(|notifier| notifier.owner.as_ref());
                reverted.extend(owner.map(|owner| format!("notifier {name} belongs to {owner}")));
            }
            _ => {}
        }
    }
    let more = match reverted.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        more => format!(", and {more} more have owners"),
    };
    let named = reverted.iter().take(NAMED_MAX).map(String::as_str).collect_vec().join(", ");
    (!reverted.is_empty())
        .then(|| format!("{named}{more}: the next apply of the owner's files undoes this change, so make it in the files"))
}

fn reverted_job(state: &ClusterState, name: &JobName, to: Option<&crate::model::jobs::job::Job>) -> Option<String> {
    let entry = state.jobs.get(name)?;
    let ownership = entry.record.ownership.as_ref()?;
    let is_kept = to.is_some_and(|job| {
        let disabled = if ownership.declares_scale { job.disabled } else { entry.job.disabled };
        entry.job == crate::model::jobs::job::Job { changed_at: entry.job.changed_at, disabled, ..job.clone() }
    });
    (!is_kept).then(|| format!("job {name} belongs to {}", ownership.owner))
}

#[cfg(test)]
mod tests;
