//! `/drover/v1/backups`. The handlers check requests and start operations, and [`crate::work::backups`] carries them out.

use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::work::backups::operation::Operation;
use drover_api::drover::{ApiVersion, BackupCheck, BackupOperations, BackupRequest};
use drover_api::restic::is_made_at;
use drover_consensus::ProposeError;
use drover_core::decide::backups::{Kind, saved_before};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::requests::access::{self, Forbidden, Object, Verb};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) mod deletion;
pub(super) mod destination;
pub(super) mod restore;

/// Starts backups.
pub(super) fn create(api: &Api, caller: &Caller, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let BackupRequest { name } = if body.is_empty() { BackupRequest::default() } else { parse(body)? };
    let (_, state) = api.consensus.copy();
    let subjects = select(&state, &caller.grant, name.as_deref(), Vec::new())?;
    api.backups.vault(&state).map_err(ProblemResponse::conflict)?;
    reject_rehearsal(&state)?;
    Ok(started(&api.backups.request(Kind::Backup, subjects, name.is_none())))
}

/// Starts checks.
pub(super) fn check(api: &Api, caller: &Caller, body: &[u8]) -> Result<BackupOperations, ProblemResponse> {
    let request = if body.is_empty() { BackupCheck::default() } else { parse(body)? };
    let (_, state) = api.consensus.copy();
    let subjects = to_check(&state, &caller.grant, &request)?;
    api.backups.vault(&state).map_err(ProblemResponse::conflict)?;
    Ok(started(&match request.at {
        None => api.backups.request(Kind::Check, subjects, request.name.is_none()),
        at => subjects.into_iter().map(|subject| api.backups.request_at(Kind::Check, subject, at)).collect_vec(),
    }))
}

fn to_check(
    state: &ClusterState,
    grant: &Grant,
    BackupCheck { name, at }: &BackupCheck,
) -> Result<Vec<BackupSubject>, ProblemResponse> {
    let has_some = |subject: &BackupSubject| {
        let mut entries = state.backups.record_of(subject).into_iter().flat_map(BackupRecord::entries);
        entries.any(|entry| at.is_none_or(|at| is_made_at(entry.generation, at)))
    };
    let recorded = state.backups.records.values().filter(|record| name.is_some() && record.newest().is_some());
    let mut subjects = select(state, grant, name.as_deref(), recorded.map(|record| record.subject.clone()).collect_vec())?;
    subjects.retain(|subject| (name.is_some() && at.is_none()) || has_some(subject));
    match at.filter(|_| subjects.is_empty()) {
        Some(at) => Err(ProblemResponse::not_found(format!("backup that was made at {at}")).remedy("drover backups list NAME")),
        None => Ok(subjects),
    }
}

/// Those that a request means of the masters, the instances with volumes and `others`, in the order of their backups.
fn select(
    state: &ClusterState,
    grant: &Grant,
    name: Option<&str>,
    others: Vec<BackupSubject>,
) -> Result<Vec<BackupSubject>, ProblemResponse> {
    let all: BTreeSet<BackupSubject> = state.instances_to_back_up().chain([BackupSubject::Masters]).chain(others).collect();
    let mut subjects = Vec::from_iter(all);
    if let Some(name) = name {
        subjects.retain(|subject| subject.is_named(name));
        subjects.first().ok_or_else(|| without_volumes(state, name))?;
        subjects.iter().try_for_each(|subject| check_grant(grant, subject))?;
    } else {
        subjects.retain(|subject| check_grant(grant, subject).is_ok() && !state.backup_policy(subject).is_off);
    }
    // An app has more dependencies than each of these.
    subjects.sort_by_cached_key(|subject| (subject.owner().is_none(), saved_before(state, subject).len()));
    Ok(subjects)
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

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::AppId;
    use drover_core::model::time::Timestamp;
    use drover_core::model::volumes::backup::Generation;

    #[test]
    fn each_listed_backup_of_a_deleted_app_can_be_checked() {
        let mut state = ClusterState::at_newest_version();
        for (instance, at) in [(0, 5000), (1, 7000)] {
            let subject = BackupSubject::Instance { owner: VolumeOwner::App(AppId::parse("/gone").unwrap()), instance };
            let earlier = vec![("former".to_owned(), vec![Generation { at: Timestamp(at), bytes: 1 }])];
            state.backups.records.insert(subject.key(), BackupRecord { earlier, ..BackupRecord::new(subject) });
        }
        for (name, at, expected) in [
            (Some("/gone"), None, Some("/gone:0 /gone:1")),
            (Some("/gone"), Some(7400), Some("/gone:1")),
            (Some("/gone"), Some(6000), None),
            (Some("/other"), None, None),
            (None, None, Some("")),
        ] {
            let request = BackupCheck { name: name.map(str::to_owned), at: at.map(|at| Timestamp(at).into()) };
            let subjects = to_check(&state, &Grant::Admin, &request).ok().map(|subjects| subjects.iter().join(" "));
            assert_eq!(subjects.as_deref(), expected, "{request:?}");
        }
    }
}
