//! Plans a new value of a secret, as one command with all apps and jobs that name it. Called by the leader's HTTP handlers.
//!
//! The apps get a new version, in an ordinary deployment. It replaces deployments that are in its way and continues their steps: a value
//! must be able to replace one with which an app never becomes healthy. Owners stay, because their files name no version.

use crate::change::{self, ChangeError, Edit};
use crate::ids::{DeploymentId, SecretName};
use crate::job::Job;
use crate::ordered::Collect;
use crate::secret::{SECRETS_MAX, SealedValue};
use crate::state::{ClusterState, Command, NewSecret, Rejection};
use crate::time::{Millis, Timestamp};
use std::collections::BTreeSet;

#[cfg(test)]
mod tests;

/// What a new value changes.
#[derive(Debug)]
pub struct Plan {
    /// What to propose: one command.
    pub commands: Vec<Command>,
    /// The changes of apps, and their deployment.
    pub apps: change::Plan,
}

/// Why a secret cannot get a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is new, and the cluster has [`SECRETS_MAX`].
    #[error("there are {SECRETS_MAX} secrets already, the most that a cluster may have")]
    TooMany,
    /// The value is binary, and this app or job has it in a variable.
    #[error("has a zero byte or is not UTF-8, and {0} has this secret in a variable")]
    Binary(String),
    /// The state rejects the value.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The apps cannot be changed.
    #[error(transparent)]
    Apps(#[from] ChangeError),
}

/// Plans a value that is sealed for [the next version](ClusterState::next_secret_version). `deployment`: the id for a new deployment.
///
/// # Errors
/// The first problem found.
pub fn plan(
    state: &ClusterState,
    name: &SecretName,
    value: SealedValue,
    deployment: DeploymentId,
    now: Timestamp,
) -> Result<Plan, Error> {
    if state.secrets.len() >= SECRETS_MAX && !state.secrets.contains_key(name) {
        return Err(Error::TooMany);
    }
    let (apps, jobs) = state.users_of_secret(name);
    let apps: Vec<_> = apps.into_iter().filter(|app| app.options.secrets().any(|secret| secret.name == *name)).collect();
    let of_apps = apps.iter().map(|app| (app.id.as_str(), &app.options));
    let mut users = of_apps.chain(jobs.iter().map(|job| (job.name.as_str(), &*job.options))).filter(|_| value.is_binary);
    if let Some((user, _)) = users.find(|(_, options)| options.secret_variables().any(|secret| secret.name == *name)) {
        return Err(Error::Binary(user.to_owned()));
    }
    let (version, key_before) = (state.next_secret_version(name), state.secret_key.clone());
    let secret = NewSecret { name: name.clone(), version, value, key_before, planned_on: state.definitions_changed_at };
    let put = Command::PutSecret { secret: Box::new(secret), at: now };
    let mut after = state.clone();
    after.apply(&put).result?;

    let edits = apps.into_iter().map(|app| (app.id.clone(), Edit::Put(Box::new(app.clone())))).collect_map();
    let mut apps = change::plan(&after, change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now })?;
    apps.take_over_steps(&after);
    let mut commands = vec![put];
    commands.extend((!apps.changes.is_empty()).then(|| apps.command()));
    let changed_at = now.max(state.definitions_changed_at + Millis(1));
    for entry in jobs.into_iter().filter_map(|job| state.jobs.get(&job.name)) {
        let mut job = Box::new(Job { changed_at, ..entry.job.clone() });
        // Its other secrets have not changed, and this one was checked above.
        after.fill_in_secrets(&mut job.options);
        let (next, remaining, based_on) = (entry.record.next, entry.record.remaining, Some(entry.job.changed_at));
        commands.push(Command::PutJob { job, next, remaining, based_on, ownership: None, at: now });
    }
    Ok(Plan { commands: state.atomic(commands), apps })
}
