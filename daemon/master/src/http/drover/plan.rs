//! `POST /drover/v1/plan`: what `/apply` would do with the same request. Uses the same planning function and reports the same errors, but
//! proposes nothing.

mod effect;
mod other_writers;
mod risks;
#[cfg(test)]
mod tests;

use super::apply::{self, ApplyPlan};
use crate::http::access::Caller;
use crate::http::api::Api;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{
    ApiVersion, Change, ChangeKind, FieldChange, OwnerChange, Plan, PlannedChange, SubjectKind, changed_fields,
};
use drover_core::state::{ClusterState, Command};
use effect::Effects;
use std::collections::BTreeSet;

pub(super) use risks::risks;

pub(super) fn plan(api: &Api, caller: &Caller, body: &[u8]) -> Result<Plan, ProblemResponse> {
    let request = parse(body)?;
    let plan = (0..apply::ATTEMPTS)
        .find_map(|_| apply::plan_now(api, &request, &Preconditions::default(), &apply::Versions::new()))
        .ok_or_else(apply::contended)??;
    api.check_access(caller, plan.owner_scope.as_slice())?;
    api.check_access(caller, &plan.commands)?;
    api.check_state_size(&plan.commands)?;
    Ok(api.read(|state| describe(state, &plan)))
}

/// Describes the effects of a plan. `state` is the one that it was made on, or slightly newer.
pub(super) fn describe(state: &ClusterState, ApplyPlan { commands, response, .. }: &ApplyPlan) -> Plan {
    let mut effects = Effects::new(state, commands);
    let changed: BTreeSet<&str> = commands.iter().flat_map(names_changed_by).collect();
    let mut planned = |kind, change: &Change| {
        let is_changed = changed.contains(change.name.as_str());
        let (change_kind, fields) = match (&change.before, &change.after) {
            (_, None) => (ChangeKind::Remove, Vec::new()),
            _ if !is_changed => (if change.owner.is_some() { ChangeKind::Update } else { ChangeKind::None }, Vec::new()),
            (None, _) => (ChangeKind::Create, Vec::new()),
            (Some(before), Some(after)) => (ChangeKind::Update, changed_fields(before, after)),
        };
        let mut effect = match (kind, change_kind) {
            (SubjectKind::Job, ChangeKind::Remove) => effects.removed_job(&change.name),
            (_, ChangeKind::Remove) => effects.removed_app(&change.name),
            _ if !is_changed => Vec::new(),
            (SubjectKind::Job, _) => effects.job(&change.name),
            _ => effects.app(&change.name),
        };
        effect.extend(change.owner.as_ref().map(|OwnerChange { before, after }| match before {
            None => format!("it had no owner: {after} adopts it"),
            Some(before) => format!("{after} takes it over from {before}"),
        }));
        let fields = fields.into_iter().map(FieldChange::shortened).collect();
        PlannedChange { kind, name: change.name.clone(), change: change_kind, fields, effect }
    };
    let apps = response.apps.iter().map(|change| (SubjectKind::App, change));
    let jobs = response.jobs.iter().map(|change| (SubjectKind::Job, change));
    let changes = apps.chain(jobs).map(|(kind, change)| planned(kind, change)).collect();
    Plan { api_version: ApiVersion, changes, warnings: response.warnings.clone() }
}

/// The apps and jobs that a command changes. They cannot be confused: the id of an app begins with a slash.
fn names_changed_by(command: &Command) -> Vec<&str> {
    match command {
        Command::ChangeApps { changes, .. } => changes.iter().map(|change| change.id.as_str()).collect(),
        Command::PutJob { job, .. } => vec![job.name.as_str()],
        Command::RemoveJob { name, .. } => vec![name.as_str()],
        _ => Vec::new(),
    }
}
