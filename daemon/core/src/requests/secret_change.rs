//! Plans a new value of a secret, as one command with all apps and jobs that name it. Called by the leader's HTTP handlers.
//! [`crate::requests::definition_change`] uses its parts for the values in an apply.
//!
//! The apps get a new version, in an ordinary deployment. It replaces deployments that are in its way and continues their steps: a value
//! must be able to replace one with which an app never becomes healthy. Owners stay, because their files name no version.

use crate::decide::change::{self, ChangeError, Edit};
use crate::decide::preparations;
use crate::model::cluster::secret::{SECRETS_MAX, SealedValue};
use crate::model::ids::{AppId, DeploymentId, JobName, SecretName};
use crate::model::jobs::job::{Job, PendingChange};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, NewSecret, Rejection};
use std::collections::{BTreeMap, BTreeSet};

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
    let mut after = state.clone();
    let mut commands = vec![put(&mut after, name, value, now)?];
    let edits = edits_of_apps(&after, name).collect::<BTreeMap<_, _>>();
    let mut apps =
        preparations::plan(&after, change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now })?;
    apps.take_over_steps(&after, |_| true);
    commands.extend((!apps.changes.is_empty()).then(|| apps.command()));
    commands.extend(after.users_of_secret(name).1.into_iter().filter_map(|job| update_job(&after, &job.name, now)));
    Ok(Plan { commands: state.atomic(commands), apps })
}

/// Applies a value to a copy of the state, and returns the command. The apps and jobs that name the secret must follow in the same list.
pub(crate) fn put(copy: &mut ClusterState, name: &SecretName, value: SealedValue, now: Timestamp) -> Result<Command, Error> {
    if copy.secrets.len() >= SECRETS_MAX && !copy.secrets.contains_key(name) {
        return Err(Error::TooMany);
    }
    let (apps, jobs) = copy.users_of_secret(name);
    let of_apps = apps.iter().map(|app| (app.id.as_str(), &app.options));
    let mut users = of_apps.chain(jobs.iter().map(|job| (job.name.as_str(), &*job.options))).filter(|_| value.is_binary);
    if let Some((user, _)) = users.find(|(_, options)| options.secret_variables().any(|secret| secret.name == *name)) {
        return Err(Error::Binary(user.to_owned()));
    }
    let (version, key_before) = (copy.next_secret_version(name), copy.secret_key.clone());
    let secret = NewSecret { name: name.clone(), version, value, key_before, planned_on: copy.definitions_changed_at };
    let put = Command::PutSecret { secret: Box::new(secret), at: now };
    copy.apply(&put).result?;
    Ok(put)
}

/// The edits that give the current value to the apps that name a secret.
pub(crate) fn edits_of_apps(state: &ClusterState, name: &SecretName) -> impl Iterator<Item = (AppId, Edit)> {
    let apps = state.users_of_secret(name).0.into_iter().filter(|app| app.options.secrets().any(|secret| secret.name == *name));
    apps.map(|app| (app.id.clone(), Edit::Put(Box::new(app.clone()))))
}

/// The command that gives a job the current values of its secrets.
pub(crate) fn update_job(state: &ClusterState, name: &JobName, now: Timestamp) -> Option<Command> {
    let entry = state.jobs.get(name)?;
    let mut job = Box::new(Job { changed_at: change::next_version(state, now), ..entry.job.clone() });
    // `put` has checked the new values.
    state.fill_in_secrets(&mut job.options);
    let (next, remaining, based_on) = (entry.record.next, entry.record.remaining, Some(entry.job.changed_at));
    let pending = entry.record.pending.is_some().then_some(PendingChange::Keep);
    Some(Command::PutJob { job, next, remaining, based_on, ownership: None, pending, at: now })
}
