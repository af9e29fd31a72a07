//! `POST /drover/v1/plan`: what `/apply` would do with the same request. Uses the same planning function and reports the same errors, but
//! proposes nothing.

mod differences;
mod effect;
pub(super) mod node_losses;
mod pulls;
#[cfg(test)]
mod tests;

use super::apply::{self, ApplyPlan};
use super::writable_files;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{
    ApiVersion, Change, ChangeKind, FieldChange, OwnerChange, Plan, PlannedChange, SubjectKind, changed_fields,
};
use drover_consensus::computing;
use drover_core::decide::data_nodes::with_data;
use drover_core::decide::pending_jobs::describe_wait;
use drover_core::model::jobs::job::JobRecord;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::requests::definition_change::losses;
use drover_core::state::{ClusterState, Command};
use effect::{Effects, Room};
use itertools::Itertools;
use std::collections::BTreeSet;

pub(super) async fn plan(api: &Api, caller: &Caller, body: &[u8]) -> Result<Plan, ProblemResponse> {
    let (_, state) = api.consensus.copy();
    // Its time also grows with the cluster.
    let (request, planned, mut plan) = computing(usize::MAX, || {
        let request = parse(body)?;
        let planned = apply::preview(api, caller, &request, &Preconditions::default(), &state)?;
        let plan = describe(&state, &planned);
        Ok::<_, ProblemResponse>((request, planned, plan))
    })?;
    plan.warnings.extend(writable_files::check(api, &state, &request, (&planned.commands, &planned.response), false).await?);
    Ok(plan)
}

/// Describes the effects of a plan on the state that it was made on.
pub(super) fn describe(state: &ClusterState, ApplyPlan { commands, response, fits, .. }: &ApplyPlan) -> Plan {
    let mut effects = Effects::new(state, commands, fits.clone());
    let mut differences = differences::of_commands(state, commands);
    let changed: BTreeSet<&str> = commands.iter().flat_map(Command::members).flat_map(names_changed_by).collect();
    let mut planned = |kind, change: &Change| {
        let is_notifier = kind == SubjectKind::Notifier;
        let is_changed = if is_notifier { change.before != change.after } else { changed.contains(change.name.as_str()) };
        let (change_kind, fields) = match (&change.before, &change.after) {
            (_, None) => (ChangeKind::Remove, Vec::new()),
            _ if !is_changed => (if change.owner.is_some() { ChangeKind::Update } else { ChangeKind::None }, Vec::new()),
            (None, _) => (ChangeKind::Create, Vec::new()),
            (Some(before), Some(after)) => (ChangeKind::Update, changed_fields(before, after)),
        };
        let mut effect = match (kind, change_kind) {
            (SubjectKind::Notifier, _) => Vec::new(),
            (SubjectKind::Job, ChangeKind::Remove) => effects.removed_job(&change.name),
            (_, ChangeKind::Remove) => effects.removed_app(&change.name),
            (SubjectKind::Job, _) if !is_changed => effects.unchanged_job(&change.name),
            _ if !is_changed => effects.unchanged_app(&change.name),
            (SubjectKind::Job, _) => effects.job(&change.name),
            _ => effects.app(&change.name),
        };
        if kind == SubjectKind::Job && change_kind != ChangeKind::Remove {
            effect.splice(0..0, wait_of_job(state, change));
        }
        effect.extend(change.owner.as_ref().map(|OwnerChange { before, after }| match before {
            None => format!("it had no owner: {after} adopts it"),
            Some(before) => format!("{after} takes it over from {before}"),
        }));
        let fields = fields.into_iter().map(FieldChange::shortened).collect_vec();
        let files = if is_notifier { Vec::new() } else { differences.remove(change.name.as_str()).unwrap_or_default() };
        let may_cancel = kind == SubjectKind::App && (is_changed || change_kind == ChangeKind::Remove);
        let cancels = if may_cancel { effects.cancels(&change.name) } else { Vec::new() };
        PlannedChange { kind, name: change.name.clone(), change: change_kind, fields, files, effect, cancels }
    };
    let apps = response.apps.iter().map(|change| (SubjectKind::App, change));
    let jobs = response.jobs.iter().map(|change| (SubjectKind::Job, change));
    let notifiers = response.notifiers.iter().map(|change| (SubjectKind::Notifier, change));
    let changes = apps.chain(jobs).chain(notifiers).map(|(kind, change)| planned(kind, change)).collect_vec();
    let (secrets, pulls) = (response.secrets.clone(), pulls::of_commands(state, commands));
    let warnings = response.warnings.iter().cloned().chain(effects.warning()).collect_vec();
    let new_volumes = effects.new_volumes();
    let data_on_nodes =
        response.apps.iter().filter_map(|app| Some((app.name.clone(), nodes_with_data(state, &app.name)?))).collect();
    let Room { unplaced, unplaced_next, is_incomplete } = effects.room;
    Plan {
        api_version: ApiVersion,
        changes,
        secrets,
        pulls,
        warnings,
        new_volumes,
        data_on_nodes,
        to_confirm: losses(state, commands),
        fits: Some(unplaced.is_empty()).filter(|fits| !(*fits && is_incomplete)),
        unplaced: Vec::from_iter(unplaced),
        unplaced_next: Vec::from_iter(unplaced_next),
    }
}

/// That the new definition of a job waits for apps, or replaces one that does.
fn wait_of_job(state: &ClusterState, change: &Change) -> Option<String> {
    let record = state.jobs.get(change.name.as_str()).map(|entry| &entry.record);
    if change.waits_for.is_empty() {
        return record?.pending.as_ref().map(|pending| format!("this replaces its pending definition of {}", pending.since));
    }
    Some(describe_wait(&change.waits_for.iter().map(String::as_str).collect_vec(), record.is_none_or(JobRecord::is_held)))
}

/// The nodes on which an app has written paths, if there are any.
fn nodes_with_data(state: &ClusterState, id: &str) -> Option<Vec<String>> {
    let left = state.left_data.get(id).into_iter().flat_map(|(_, nodes)| nodes).filter_map(|node| state.agents.get(node));
    let mut names: BTreeSet<&String> = left.map(|agent| &agent.info.host).collect();
    if let Some(app) = state.apps.get(id).map(|record| &record.app).filter(|app| !WrittenPaths::of_app(app).is_empty()) {
        names.extend(with_data(state, app).into_iter().map(|agent| &agent.info.host));
        let (owner, ties) = (VolumeOwner::App(app.id.clone()), app.options.volumes.iter().filter(|it| it.is_for_placement()));
        names.extend(ties.filter_map(|tie| state.volume_of(&owner, 0, &tie.name)).map(|volume| &volume.host));
    }
    (!names.is_empty()).then(|| names.into_iter().cloned().collect_vec())
}

/// The apps and jobs that a command changes. They cannot be confused: the id of an app begins with a slash.
fn names_changed_by(command: &Command) -> Vec<&str> {
    match command {
        Command::ChangeApps { changes, .. } => changes.iter().map(|change| change.id.as_str()).collect_vec(),
        Command::PutJob { job, .. } => vec![job.name.as_str()],
        Command::RemoveJob { name, .. } => vec![name.as_str()],
        _ => Vec::new(),
    }
}
