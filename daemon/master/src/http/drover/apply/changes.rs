//! The changes of apps and jobs in the response: each definition before and after.

use super::definitions::Definitions;
use drover_api::chronos::{self, Version};
use drover_api::drover::{ApiVersion, Applied, Change, OwnerChange};
use drover_api::notifier::NotifierDefinition;
use drover_api::v2::app::App;
use drover_core::decide::change::Plan;
use drover_core::model::cluster::notifier::Notifier;
use drover_core::model::cluster::ownership::Ownership;
use drover_core::model::ids::{AppId, JobName, NotifierName};
use drover_core::model::jobs::job::{Job, PendingChange};
use drover_core::model::tasks::task::Program;
use drover_core::requests::declaration::Declaration;
use drover_core::requests::definition_change;
use drover_core::state::{ClusterState, Command, JobEntry};
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The apps and jobs in the order of the request, and then those that are removed.
pub(super) fn response(state: &ClusterState, definitions: &Definitions, plan: &definition_change::Plan) -> Applied {
    let (apps, declaration) = (&plan.apps, definitions.valid.declaration.as_ref());
    let removed_apps = apps.changes.iter().filter(|change| change.to.is_none()).map(|change| &change.id);
    let commands = plan.commands.iter().flat_map(Command::members).filter_map(|command| match command {
        Command::PutJob { job, .. } => Some((&job.name, command)),
        Command::RemoveJob { name, .. } => Some((name, command)),
        _ => None,
    });
    let commands: BTreeMap<&JobName, &Command> = commands.collect();
    let removed_jobs =
        commands.iter().filter(|(_, command)| matches!(command, Command::RemoveJob { .. })).map(|(name, _)| *name);
    let jobs = definitions.valid.jobs.iter().flatten().map(|job| &job.name).chain(removed_jobs);
    let secrets = plan.commands.iter().flat_map(Command::members).filter_map(|command| match command {
        Command::PutSecret { secret, .. } => Some(secret.name.to_string()),
        _ => None,
    });
    let has_deployment = !apps.changes.is_empty();
    Applied {
        api_version: ApiVersion,
        deployment: has_deployment.then(|| apps.awaited_deployment().to_string()),
        version: has_deployment.then(|| apps.deployment.version.to_string()),
        apps: definitions.app_ids.iter().chain(removed_apps).map(|id| app_change(state, apps, id, declaration)).collect_vec(),
        jobs: jobs.map(|name| job_change(state, name.as_str(), commands.get(name).copied(), declaration)).collect_vec(),
        notifiers: notifier_changes(state, definitions, plan),
        secrets: secrets.collect_vec(),
        warnings: plan.warnings.clone(),
    }
}

fn notifier_changes(state: &ClusterState, definitions: &Definitions, plan: &definition_change::Plan) -> Vec<Change> {
    let changed = plan.commands.iter().flat_map(Command::members).filter_map(|command| match command {
        Command::ChangeNotifier { name, to, .. } => Some((name, to.as_deref())),
        _ => None,
    });
    let changed: BTreeMap<&NotifierName, Option<&Notifier>> = changed.collect();
    let removed = changed.iter().filter(|(_, to)| to.is_none()).map(|(name, _)| *name);
    let change = |name: &NotifierName| {
        let before = state.notifiers.get(name);
        let after = changed.get(name).copied().unwrap_or(before);
        let owner = before.zip(after).filter(|(before, after)| before.owner != after.owner).and_then(|(before, after)| {
            Some(OwnerChange {
                before: before.owner.as_ref().map(ToString::to_string),
                after: after.owner.as_ref()?.to_string(),
            })
        });
        let definition = |notifier: &Notifier| to_json(&NotifierDefinition::from(notifier));
        Change {
            name: name.to_string(),
            before: before.map(definition),
            after: after.map(definition),
            owner,
            waits_for: Vec::new(),
        }
    };
    definitions.valid.notifiers.iter().flatten().map(|notifier| &notifier.name).chain(removed).map(change).collect_vec()
}

fn app_change(state: &ClusterState, plan: &Plan, id: &AppId, declaration: Option<&Declaration>) -> Change {
    let definition = |app| to_json(&App::whole_definition(app));
    let record = state.apps.get(id);
    let before = record.map(|record| &record.app);
    let is_changed = plan.changes.binary_search_by(|change| change.id.cmp(id)).is_ok();
    let after = if is_changed { plan.app(id) } else { before };
    let owner = declaration.and_then(|declaration| owner_change(declaration, record?.ownership.as_ref()));
    Change {
        name: id.to_string(),
        before: before.map(definition),
        after: after.map(definition),
        owner: owner.filter(|_| after.is_some()),
        waits_for: Vec::new(),
    }
}

/// `command` is the one that changes the job, if any does.
fn job_change(state: &ClusterState, name: &str, command: Option<&Command>, declaration: Option<&Declaration>) -> Change {
    let definition = |entry: &JobEntry| to_json(&chronos::job(entry, Version::Three));
    let before = state.jobs.get(name);
    let after = match command {
        Some(Command::PutJob { job, next, remaining, .. }) => {
            let mut record = before.map(|entry| entry.record.clone()).unwrap_or_default();
            (record.next, record.remaining) = (*next, *remaining);
            Some(definition(&JobEntry { job: job.as_ref().clone(), record }))
        }
        Some(Command::RemoveJob { .. }) => None,
        _ => before.map(definition),
    };
    let owner = declaration.and_then(|declaration| owner_change(declaration, before?.record.ownership.as_ref()));
    let owner = owner.filter(|_| after.is_some());
    let before = before.map(|entry| match entry.job.program {
        // Cluster version 1 has made the arguments part of the command line, and the new definition does not.
        Program::Shell(_) if matches!(command, Some(Command::PutJob { .. })) => {
            definition(&JobEntry { job: Job { arguments: Vec::new(), ..entry.job.clone() }, record: entry.record.clone() })
        }
        _ => definition(entry),
    });
    let awaited = match command {
        Some(Command::PutJob { pending: Some(PendingChange::Await(apps)), .. }) => Some(apps),
        Some(_) => None,
        None => state.jobs.get(name).and_then(|entry| Some(&entry.record.pending.as_ref()?.apps)),
    };
    let waits_for = awaited.into_iter().flat_map(BTreeMap::keys).map(ToString::to_string).collect_vec();
    Change { name: name.to_owned(), before, after, owner, waits_for }
}

/// The change of the owner of an existing app or job, if it changes.
fn owner_change(declaration: &Declaration, current: Option<&Ownership>) -> Option<OwnerChange> {
    let before = current.map(|current| &current.owner);
    (before != Some(&declaration.owner))
        .then(|| OwnerChange { before: before.map(ToString::to_string), after: declaration.owner.to_string() })
}

/// Leaves out definitions that do not change. In place of each there is an empty object, because a missing one means that the app or job is
/// created or removed.
pub(in crate::http::drover) fn without_unchanged(mut applied: Applied) -> Applied {
    for change in applied.apps.iter_mut().chain(&mut applied.jobs).chain(&mut applied.notifiers) {
        if change.before.is_some() && change.before == change.after {
            let empty = Some(Value::Object(Map::new()));
            (change.before, change.after) = (empty.clone(), empty);
        }
    }
    applied
}

fn to_json(definition: &impl Serialize) -> Value {
    drover_core::model::json::to_value(&definition)
}
