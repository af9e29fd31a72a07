//! `POST /backups/delete`: deletes backups that the masters list.

use super::{check_grant, reject_rehearsal};
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::work::backups::operation::{Operation, generation_to_api};
use crate::work::backups::removal::outcome;
use drover_api::drover::{ApiVersion, BackupDeletion, BackupOperation, BackupOperations, ValidationError};
use drover_api::restic::is_made_at;
use drover_core::decide::backups::Kind;
use drover_core::model::volumes::backup::{BackupSubject, Generation};
use drover_core::state::ClusterState;
use itertools::Itertools;

pub(in crate::http::drover) fn start(api: &Api, caller: &Caller, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let (request, (_, state)): (BackupDeletion, _) = (parse(body)?, api.consensus.copy());
    let planned = plan(&state, &request)?;
    planned.iter().try_for_each(|(subject, _)| check_grant(&caller.grant, subject))?;
    reject_rehearsal(&state)?;
    if state.sources_of_restores().any(|source| planned.iter().any(|(subject, _)| subject == source)) {
        return Err(ProblemResponse::conflict(format!("a restore reads the backups of {}", request.name))
            .remedy("repeat the deletion when `drover backups list` shows that the restore has finished"));
    }
    let start = |(subject, doomed): (BackupSubject, Vec<Generation>)| {
        if !request.dry_run {
            return api.backups.request_at(Kind::Deletion, subject, request.at).to_api();
        }
        let left = state.backups.record_of(&subject).map_or(0, |record| record.all().count()) - doomed.len();
        let (backup, message) = (doomed.first().copied().map(generation_to_api), Some(outcome(doomed.len(), left)));
        BackupOperation { backup, message, ..Operation::of_second(Kind::Deletion, subject, request.at).to_plan() }
    };
    Ok(BackupOperations { api_version: ApiVersion, operations: planned.into_iter().map(start).collect_vec() })
}

/// The subjects of a request, each with the backups that it loses, the newest first.
pub(in crate::http::drover) fn plan(
    state: &ClusterState,
    BackupDeletion { name, at, all, .. }: &BackupDeletion,
) -> Result<Vec<(BackupSubject, Vec<Generation>)>, ProblemResponse> {
    if at.is_some() == *all {
        let message = "must be given, or else `all`, but not both".to_owned();
        return Err(ProblemResponse::invalid(vec![ValidationError { path: "/at".to_owned(), message }]));
    }
    let named = state.backups.records.values().filter(|record| record.subject.is_named(name));
    let doomed = named.map(|record| {
        let generations = record.entries().map(|entry| entry.generation).filter(|one| at.is_none_or(|at| is_made_at(*one, at)));
        (record.subject.clone(), generations.collect_vec())
    });
    // Without listed ones, `all` still removes what an interrupted deletion has left.
    let doomed = doomed.filter(|(_, generations)| *all || !generations.is_empty()).collect_vec();
    if !doomed.iter().map(|(subject, _)| subject.owner().map(|owner| owner.as_str())).all_equal() {
        return Err(ProblemResponse::bad_request(format!("{name} is the name of an app and of a job"))
            .remedy(format!("for the app, write /{name}; for the job, choose one of its backups with --at")));
    }
    let when = at.map(|at| format!(" that was made at {at}")).unwrap_or_default();
    let none = || ProblemResponse::not_found(format!("backup of {name}{when}")).remedy(format!("drover backups list {name}"));
    Some(doomed).filter(|doomed| !doomed.is_empty()).ok_or_else(none)
}
