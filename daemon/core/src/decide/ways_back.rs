//! How an app returns from a version that does not come up, and what it finds then. Called by the views and the HTTP handlers.
//!
//! A rollback restores a definition and no data, unless that was [kept](crate::model::volumes::kept_data). Every other way back warns of that with the same sentence, [`NEWER_DATA`].

use crate::decide::alarms;
use crate::decide::settling::Settling;
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::cluster::secret::SecretRef;
use crate::model::ids::SecretName;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::DataOutcome;
use crate::state::{AppChange, AppRecord, ClusterState, Command, KeptSet};
use itertools::Itertools;

/// The warning about the rollback of an app that has data.
pub const NEWER_DATA: &str =
    "a rollback restores the definition, not the data: the old code gets whatever a newer version has written or migrated";

/// The same warning if the data from before the failed version is kept.
const KEPT_DATA: &str = "without --with-data a rollback restores the definition, not the data that keepData has kept: the old code gets \
                         whatever a newer version has written or migrated";

/// Most apps that a warning names.
const NAMED_MAX: usize = 5;

/// What returns an app to its last healthy version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WayBack {
    /// The version to roll back to. `None` if only the values of secrets have changed.
    pub version: Option<Timestamp>,
    /// The warning about that rollback.
    pub warning: Option<&'static str>,
    /// The secrets that need their previous values, because the rollback of an app brings no value back.
    pub secrets: Vec<SecretName>,
}

/// Whether no instance of an app serves. A new instance that keeps failing does not count in the moments in which it runs.
pub fn is_down(state: &ClusterState, record: &AppRecord, now: Timestamp) -> bool {
    let (app, settling) = (&record.app, Settling::of(state, &record.app));
    let keeps_failing = record.wanted() > 0 && record.failures.count > 0;
    alarms::is_down(state, app) || (keeps_failing && !state.instances_of_app(&app.id).any(|one| settling.is_up(one, now)))
}

/// Whether the rollout of an app has its turn, and nothing has failed in it. Such an app may be down, and needs no rollback yet.
pub fn is_starting(state: &ClusterState, record: &AppRecord) -> bool {
    let id = &record.app.id;
    let has_failed = record.failures.count > 0 || record.failed_rollout.is_some();
    record.rollout.is_some() && !has_failed && !state.deployments_of(id).any(|deployment| deployment.is_waiting(id))
}

/// The way back from a version that has not come up. `None` also if no version has, or if the values that it had are gone.
pub fn way_back(state: &ClusterState, record: &AppRecord) -> Option<WayBack> {
    let healthy = record.fallback()?;
    let version = (!with_current_secrets(state, healthy).can_keep_instances(&record.app)).then_some(healthy.version);
    let age = |secret: &SecretRef| state.secrets.get(&secret.name).and_then(|now| now.version.checked_sub(secret.version));
    let replaced = healthy.options.secrets().filter(|secret| age(secret) != Some(0)).collect_vec();
    let are_previous = replaced.iter().all(|secret| age(secret) == Some(1));
    let secrets = replaced.iter().filter(|_| are_previous).map(|secret| secret.name.clone()).sorted().dedup().collect_vec();
    let warning = version.and_then(|version| newer_data_since(record, version));
    let warning = warning.map(|plain| if record.guard().is_some_and(|guard| guard.set.is_some()) { KEPT_DATA } else { plain });
    (version.is_some() || !secrets.is_empty()).then_some(WayBack { version, warning, secrets })
}

/// The warning about a return to `version`, if that or a later version has data.
pub fn newer_data_since(record: &AppRecord, version: Timestamp) -> Option<&'static str> {
    record.versions.range(version..).any(|(_, app)| has_data(app)).then_some(NEWER_DATA)
}

/// The warning in the plan of a change that gives an app new code. A return to earlier code has [`warn_of_newer_data`] instead.
pub fn newer_data_after(state: &ClusterState, to: &App) -> Option<&'static str> {
    let record = state.apps.get(&to.id).filter(|record| has_data(to) || has_data(&record.app))?;
    (!has_code_of(state, &record.app, to) && !returns_to_newer_data(state, to)).then_some(NEWER_DATA)
}

/// The warning in a notice of a rollback.
pub fn newer_data_in(state: &ClusterState, notice: &Notice) -> Option<&'static str> {
    let (Subject::App(id), Cause::RolledBack) = (&notice.subject, notice.cause) else { return None };
    let record = state.apps.get(id)?;
    let has_returned = match record.failed_rollout.as_ref().filter(|failure| failure.at == notice.at) {
        Some(failure) => failure.data == Some(DataOutcome::Returned),
        // The rollback of an operator records no outcome. If it has returned data, it has superseded what it replaced.
        None => state.copies.superseded.values().any(|copy| copy.created_at == notice.at),
    };
    if has_returned {
        return None;
    }
    let undone = record.versions.keys().copied().take_while(|version| *version < notice.at).last();
    newer_data_since(record, undone.unwrap_or(notice.at))
}

/// The warning about commands that return apps with data to earlier code. Files that were changed back count as a rollback too.
pub fn warn_of_newer_data(state: &ClusterState, commands: &[Command]) -> Option<String> {
    let changes = commands.iter().flat_map(Command::app_changes);
    warn_about(state, &mut changes.filter_map(|AppChange { to, .. }| to.as_ref()))
}

/// The warning that reverting a deployment would have.
pub fn warn_of_revert(state: &ClusterState, deployment: &Deployment) -> Option<String> {
    warn_about(state, &mut deployment.originals.values().flatten())
}

fn warn_about(state: &ClusterState, definitions: &mut dyn Iterator<Item = &App>) -> Option<String> {
    let apps = definitions.filter(|to| returns_to_newer_data(state, to)).map(|to| &to.id).collect_vec();
    let is_kept = apps.iter().any(|id| state.kept_sets(Some(id)).iter().any(KeptSet::is_usable));
    let warning = if is_kept { KEPT_DATA } else { NEWER_DATA };
    let more = apps.len().saturating_sub(NAMED_MAX);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!apps.is_empty()).then(|| format!("{}{more}: {warning}", apps.iter().take(NAMED_MAX).join(", ")))
}

fn returns_to_newer_data(state: &ClusterState, to: &App) -> bool {
    let Some(record) = state.apps.get(&to.id).filter(|record| record.versions.values().any(has_data)) else { return false };
    let last = record.versions.values().rev().find(|app| has_code_of(state, app, to));
    last.is_some_and(|app| app.version != record.app.version && newer_data_since(record, app.version).is_some())
}

/// Whether something that an app writes or migrates outlasts its version.
fn has_data(app: &App) -> bool {
    !app.options.volumes.is_empty() || app.is_exclusive() || app.before_deploy.is_some()
}

/// Whether both run the same, whatever their resources and the values of their secrets.
pub(super) fn has_code_of(state: &ClusterState, app: &App, other: &App) -> bool {
    // The first comparisons avoid the copies.
    app.program == other.program
        && app.env == other.env
        && with_current_secrets(state, app).prepares_like(&with_current_secrets(state, other))
}

pub(super) fn with_current_secrets(state: &ClusterState, app: &App) -> App {
    let mut app = app.clone();
    state.fill_in_secrets(&mut app.options);
    app
}
