//! `POST /backups/delete`: deletes backups that the masters list.

use super::{check_grant, reject_rehearsal, started};
use crate::backups::operation::{Kind, Operation};
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{BackupDeletion, BackupOperations, ValidationError};
use drover_api::restic::is_made_at;
use drover_api::units::count;
use drover_core::model::backup::{BackupSubject, Generation};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::sync::Arc;

pub(in crate::http::drover) fn start(api: &Api, caller: &Caller, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let (request, (_, state)): (BackupDeletion, _) = (parse(body)?, api.consensus.copy());
    let planned = plan(&state, &request)?;
    planned.iter().try_for_each(|(subject, _)| check_grant(&caller.grant, subject))?;
    reject_rehearsal(&state)?;
    let start = |(subject, doomed): (BackupSubject, Vec<Generation>)| {
        let left = state.backups.record_of(&subject).map_or(0, |record| record.all().count()) - doomed.len();
        let operation = match request.dry_run {
            true => Arc::new(Operation::new(Kind::Deletion, subject.clone(), subject)),
            false => api.backups.start_deletion(subject, request.at),
        };
        (operation, doomed[0], format!("{}, which leaves {left}", count(doomed.len() as u64, "backup")))
    };
    let mut response = started(&[]);
    for (operation, newest, what) in planned.into_iter().map(start) {
        operation.set_backup(newest, Some(what));
        response.operations.push(if request.dry_run { operation.to_plan() } else { operation.to_api() });
    }
    Ok(response)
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
        let generations = record.all().copied().filter(|one| at.is_none_or(|at| is_made_at(*one, at)));
        (record.subject.clone(), generations.collect_vec())
    });
    let doomed = doomed.filter(|(_, generations)| !generations.is_empty()).collect_vec();
    if !doomed.iter().map(|(subject, _)| subject.owner().map(|owner| owner.as_str())).all_equal() {
        return Err(ProblemResponse::bad_request(format!("{name} is the name of an app and of a job"))
            .remedy("the same command with the first slash of the app; for the job, with the --at of one backup"));
    }
    let when = at.map(|at| format!(" that was made at {at}")).unwrap_or_default();
    let none = || ProblemResponse::not_found(format!("backup of {name}{when}")).remedy(format!("drover backups list {name}"));
    Some(doomed).filter(|doomed| !doomed.is_empty()).ok_or_else(none)
}
