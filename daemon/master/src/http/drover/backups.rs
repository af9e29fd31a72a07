//! `/drover/v1/backups`. The handlers check requests and start operations, and [`crate::work::backups`] carries them out.

use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::work::backups::operation::Operation;
use drover_api::drover::{ApiVersion, BackupOperations, BackupRequest};
use drover_consensus::ProposeError;
use drover_core::decide::backups::{Kind, saved_before};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::requests::access::{self, Forbidden, Object, Verb};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::sync::Arc;

pub(super) mod deletion;
pub(super) mod destination;
pub(super) mod restore;

/// Starts backups or checks.
pub(super) fn start(api: &Api, caller: &Caller, kind: Kind, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let BackupRequest { name } = if body.is_empty() { BackupRequest::default() } else { parse(body)? };
    let (_, state) = api.consensus.copy();
    let mut subjects = state.instances_to_back_up().chain([BackupSubject::Masters]).collect_vec();
    if let Some(name) = &name {
        subjects.retain(|subject| subject.is_named(name));
        subjects.first().ok_or_else(|| without_volumes(&state, name))?;
        subjects.iter().try_for_each(|subject| check_grant(&caller.grant, subject))?;
    } else {
        let has_some =
            |subject: &BackupSubject| state.backups.record_of(subject).is_some_and(|record| !record.generations.is_empty());
        subjects.retain(|subject| check_grant(&caller.grant, subject).is_ok() && !state.backup_policy(subject).is_off);
        subjects.retain(|subject| kind == Kind::Backup || has_some(subject));
    }
    api.backups.vault(&state).map_err(ProblemResponse::conflict)?;
    if kind == Kind::Backup {
        reject_rehearsal(&state)?;
    }
    let has_only_earlier = |subject: &&BackupSubject| {
        state.backups.record_of(subject).is_some_and(|record| record.generations.is_empty() && !record.earlier.is_empty())
    };
    if let Some(subject) = subjects.iter().find(has_only_earlier).filter(|_| kind == Kind::Check) {
        return Err(ProblemResponse::conflict(format!("{subject} has no backup with the present recovery key"))
            .remedy(format!("drover backups create {subject}")));
    }
    // An app has more dependencies than each of these.
    subjects.sort_by_cached_key(|subject| (subject.owner().is_none(), saved_before(&state, subject).len()));
    Ok(started(&api.backups.request(kind, subjects, name.is_none())))
}

/// Ends what is in progress.
pub(super) async fn cancel(api: &Api, caller: &Caller, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let BackupRequest { name } = if body.is_empty() { BackupRequest::default() } else { parse(body)? };
    let mut operations = api.backups.operations();
    operations.retain(|one| !one.is_finished());
    if let Some(name) = &name {
        operations.retain(|one| one.request.subject.is_named(name));
        operations.iter().try_for_each(|one| check_grant(&caller.grant, &one.request.subject))?;
        let is_known = |state: &ClusterState| {
            let recorded = state.backups.records.values().map(|record| record.subject.clone());
            recorded.chain(state.instances_to_back_up()).chain([BackupSubject::Masters]).any(|subject| subject.is_named(name))
        };
        if operations.is_empty() && !api.read(is_known) {
            return Err(unknown(name));
        }
    } else {
        operations.retain(|one| check_grant(&caller.grant, &one.request.subject).is_ok());
    }
    Ok(started(&api.backups.cancel(&operations).await))
}

fn started(operations: &[Arc<Operation>]) -> BackupOperations {
    BackupOperations {
        api_version: ApiVersion,
        operations: operations.iter().map(|operation| operation.to_api()).collect_vec(),
    }
}

fn unknown(name: &str) -> ProblemResponse {
    ProblemResponse::not_found(format!("instance {name} with volumes")).remedy("drover backups list")
}

fn without_volumes(state: &ClusterState, name: &str) -> ProblemResponse {
    let is_named = |owner: &VolumeOwner| BackupSubject::Instance { owner: owner.clone(), instance: 0 }.is_named(name);
    unknown(name).because(match state.owners_of_unsaved_paths().find(is_named) {
        Some(owner) => {
            format!("it writes {} on its node, and paths of the node are not backed up", state.unsaved_paths(&owner))
        }
        None => "only an app or a job has backups, once a task has started with a volume of its own".to_owned(),
    })
}

/// Who may write an app or a job may read and change its data.
fn check_grant(grant: &Grant, subject: &BackupSubject) -> Result<(), ProblemResponse> {
    let forbidden = |missing| Forbidden { grant: grant.clone(), objects: vec![format!("the backups of {subject}")], missing };
    access::check(grant, Verb::Write, subject.owner().map_or(Object::Cluster, Object::of_owner))
        .map_err(|missing| ProposeError::from(forbidden(missing)).into())
}

fn reject_rehearsal(state: &ClusterState) -> Result<(), ProblemResponse> {
    match state.backups.is_rehearsal {
        true => Err(ProblemResponse::conflict("this cluster is a rehearsal, and writes no backups")),
        false => Ok(()),
    }
}
