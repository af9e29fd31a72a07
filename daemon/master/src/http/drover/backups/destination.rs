//! `/backups/destination`: tests a destination from the nodes and seals its credentials in the state, or removes it.

use super::reject_rehearsal;
use crate::agents::transfers::TransferError;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::views;
use crate::work::backups::remote::Remote;
use crate::work::backups::vault::Vault;
use drover_api::agent::BackupOrder;
use drover_api::drover::{ApiVersion, DestinationRemoved, DestinationRequest, DestinationSet, UnsavedKey, ValidationError};
use drover_api::restic::errors::Fault;
use drover_api::restic::{Access, Repository};
use drover_consensus::ProposeError;
use drover_core::decide::backups::able_nodes;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::volumes::backup::{BackupChange, BackupSubject, Destination};
use drover_core::state::{ClusterState, Command};
use drover_pki::recovery::RecoveryKey;
use futures_util::future::join_all;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::time::Duration;
use tracing::warn;

/// Most nodes that test it.
const NODES_MAX: usize = 8;

/// The name and the password of the repository for [`can_delete`]. restic cannot remove a repository, so all tests share this one, whatever
/// the recovery key is. It only ever has one constant line.
const DELETION_TEST: &str = "deletion-test";

/// restic 0.14 repeats a deletion that is refused for a minute.
const DELETION_TIMEOUT: Duration = Duration::from_secs(100);

pub(in crate::http::drover) async fn set(api: &Api, caller: &Caller, body: &[u8]) -> Result<DestinationSet, ProblemResponse> {
    let (access, at_home, given) = read_request(body)?;
    let mut unsaved_key = api.backups.setting_up.lock().await;
    let (_, state) = api.consensus.copy();
    ProposeError::require(state.version, Feature::Backups)?;
    reject_rehearsal(&state)?;
    let is_known = state.backups.all_destinations().any(|(known, _)| known.address == access.shown());
    let access = at_home.filter(|_| !is_known).unwrap_or(access);
    let address = access.shown();
    let (before, opened) = continued(api, &state, &address, given.as_ref()).await.unzip();
    let opened = opened.flatten();
    let known = match (given, &opened) {
        // A machine may still declare a key that has been stolen since.
        (Some(key), Some(vault)) if vault.with_former(key.id()).is_some() => Some(vault.key.clone()),
        (None, Some(vault)) if vault.access.shown() == address => Some(vault.key.clone()),
        (given, _) => given,
    };
    let present = api.backups.vault(&state).ok();
    if present.as_ref().is_some_and(|present| known.as_ref().is_none_or(|key| key.id() != present.key.id())) {
        reject_unsaved_key(&state)?;
    }
    let has_same_access = present.is_some_and(|vault| vault.access == access);
    let former = opened.map(|vault| vault.former).unwrap_or_default();
    let is_new = known.is_none();
    let vault = Vault { access, key: known.unwrap_or_else(|| unsaved_key.get_or_init(RecoveryKey::generate).clone()), former };

    let has_backups = test(api, &state, &vault).await?;
    let before = before.filter(|before| before.key_id == vault.key.id());
    if has_backups && before.is_none() {
        return Err(ProblemResponse::conflict(format!("{address} has the backups of another cluster"))
            .because("a restore would find this cluster in its place")
            .remedy("choose another path; or restore that cluster on a new machine: drover cluster init --restore"));
    }
    let nodes_can_delete = if has_same_access { None } else { can_delete(api, &state, &vault).await };
    // If it has been emptied, the list starts again, and all backups are due.
    let is_same = |before: &&Destination| has_backups || (before.address == address && !lists_masters(&state, &address));
    let since = before.filter(is_same).map_or_else(clock::now, |before| before.since);
    let (destination, change) = api.backups.change_to(vault.clone(), since).await.map_err(ProblemResponse::conflict)?;
    api.propose(caller, Command::ChangeBackups { change: Box::new(change), at: clock::now() }).await?;
    let shown = views::backups::destination(&destination, false);
    unsaved_key.take();
    Ok(DestinationSet {
        api_version: ApiVersion,
        destination: shown,
        key: is_new.then(|| vault.key.to_text()),
        nodes_can_delete,
    })
}

/// For clients that cannot make a key themselves. With a key that they have saved first, a lost response of [`set`] loses nothing.
pub(in crate::http::drover) fn new_key() -> UnsavedKey {
    let key = RecoveryKey::generate();
    UnsavedKey { api_version: ApiVersion, id: key.id().to_owned(), key: Some(key.to_text()) }
}

pub(in crate::http::drover) async fn remove(api: &Api, caller: &Caller) -> Result<DestinationRemoved, ProblemResponse> {
    let _no_rotation = api.backups.setting_up.lock().await;
    let (_, state) = api.consensus.copy();
    let destination =
        state.backups.destination.as_deref().ok_or_else(|| ProblemResponse::not_found("destination of backups"))?;
    ProposeError::require(state.version, Feature::RemovedDestinations)?;
    reject_unsaved_key(&state)?;
    if let Some(source) = state.sources_of_restores().next() {
        return Err(ProblemResponse::conflict(format!("a restore reads the backups of {source}"))
            .remedy("drover backups cancel   # or wait until it has finished"));
    }
    let change = Box::new(BackupChange::RemoveDestination { kept: Vault::keys_only(&api.secret_keys, destination) });
    api.propose(caller, Command::ChangeBackups { change, at: clock::now() }).await?;
    api.backups.end_all("the destination was removed");
    Ok(DestinationRemoved { api_version: ApiVersion, destination: views::backups::destination(destination, false) })
}

/// The destination whose keys a request continues with: one that has the given key, else one with the address, else the present one.
/// It comes with its settings if this master can open them.
async fn continued<'a>(
    api: &Api,
    state: &'a ClusterState,
    address: &str,
    given: Option<&RecoveryKey>,
) -> Option<(&'a Destination, Option<Vault>)> {
    let mut candidates = Vec::new();
    for destination in state.backups.all_destinations().map(|(destination, _)| destination).collect_vec() {
        api.secret_keys.look_for(&destination.settings.key).await;
        let vault = Vault::of(&api.secret_keys, destination).ok();
        let has_key = |id: &str| destination.key_id == id || vault.as_ref().is_some_and(|it| it.with_former(id).is_some());
        let is_present = state.backups.destination.as_deref() == Some(destination);
        let rank = [given.map(RecoveryKey::id).is_some_and(has_key), destination.address == address, is_present];
        candidates.extend(rank.contains(&true).then_some((rank, destination, vault)));
    }
    candidates.into_iter().max_by_key(|(rank, ..)| *rank).map(|(_, destination, vault)| (destination, vault))
}

fn reject_unsaved_key(state: &ClusterState) -> Result<(), ProblemResponse> {
    if !state.rotation.has_unsaved_key {
        return Ok(());
    }
    Err(ProblemResponse::conflict("only the masters have the present recovery key")
        .because("the newest backups at the present destination cannot be read without it")
        .remedy("drover cluster rotate --follow --save-key NEW_FILE"))
}

/// Whether nodes can delete backups, as far as that can be found out. The test has a repository of its own, so that it locks no other.
async fn can_delete(api: &Api, state: &ClusterState, vault: &Vault) -> Option<bool> {
    if vault.access.directory().is_some() {
        return Some(true);
    }
    let repository = Repository { access: vault.access.clone(), name: DELETION_TEST.into(), password: DELETION_TEST.into() };
    let remote = Remote::new(&api.agents, state, able_nodes(state).next()?, repository).ok()?;
    let result = tokio::time::timeout(DELETION_TIMEOUT, remote.test_deletion()).await.map_err(|error| error.to_string());
    result.flatten().inspect_err(|why| warn!("cannot test whether nodes can delete backups, ignoring: {why}")).ok()
}

/// The destination, what it means [unless it is the present one](Access::at_home), and the key if the request has one.
pub(in crate::http::drover) fn read_request(
    body: &[u8],
) -> Result<(Access, Option<Access>, Option<RecoveryKey>), ProblemResponse> {
    let DestinationRequest { repository, env, key } = parse(body)?;
    let (access, parsed) = (Access::new(&repository, env), key.as_deref().and_then(RecoveryKey::parse));
    let of_key = (key.is_some() && parsed.is_none()).then(|| ValidationError {
        path: "/key".to_owned(),
        message: "must be a recovery key as `drover backups init` or `drover backups key` prints it".to_owned(),
    });
    match (access, of_key) {
        (Ok(access), None) => Ok((access.clone(), access.at_home(&repository), parsed)),
        (access, of_key) => Err(ProblemResponse::invalid(access.err().into_iter().flatten().chain(of_key).collect_vec())),
    }
}

/// Whether the state knows a backup of the masters at this address, with the last key that it had there.
fn lists_masters(state: &ClusterState, address: &str) -> bool {
    let known = state.backups.all_destinations().find(|(destination, _)| destination.address == address);
    known.and_then(|(_, records)| records.get(&BackupSubject::Masters.key())).is_some_and(|it| !it.generations.is_empty())
}

/// Creates the masters' repository, which is missing. If it had backups, a new repository first has to prove that the destination shows its files.
async fn create(state: &ClusterState, vault: &Vault, remote: &Remote) -> Result<(), String> {
    const CREATE: BackupOrder = BackupOrder::Open { may_be_empty: true, must_exist: false };
    if lists_masters(state, &vault.access.shown()) {
        let name = format!("test-{}", clock::new_id());
        let test = remote.beside(Repository { access: vault.access.clone(), password: vault.key.password_of(&name), name });
        test.order(CREATE).await?;
        if !test.unlock(true).await? {
            return Err("it does not show a file that it has just accepted, so it may hide the backups too".to_owned());
        }
    }
    remote.order(CREATE).await
}

/// One node opens or creates the masters' repository, and then all read it and write to it. Returns whether it has a backup.
async fn test(api: &Api, state: &ClusterState, vault: &Vault) -> Result<bool, ProblemResponse> {
    let unusable = || ProblemResponse::conflict(format!("{} cannot be used for backups", vault.access.shown()));
    let failed = |why: String| unusable().because(why);
    let with_volumes: BTreeSet<_> = state.volumes.values().map(|volume| &volume.agent).collect();
    let nodes = able_nodes(state).sorted_by_key(|agent| !with_volumes.contains(&agent.info.id)).take(NODES_MAX);
    let remotes = nodes.map(|node| Remote::new(&api.agents, state, node, vault.repository_of(&BackupSubject::Masters)));
    let remotes = remotes.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    let first =
        remotes.first().ok_or_else(|| failed("nodes make the backups, and none is up that supports them".to_owned()))?;
    // With several nodes, the others show that it is not a directory of the first alone.
    if remotes.len() == 1 {
        first.order(BackupOrder::TestApart).await.map_err(failed)?;
    }
    match first.unlock(true).await {
        Ok(true) => {}
        Ok(false) => create(state, vault, first).await.map_err(failed)?,
        Err(TransferError::Repository(Fault::WrongPassword, _)) => {
            return Err(unusable()
                .because("it has backups with another recovery key")
                .remedy("the same command with their --key-file, or with an empty path"));
        }
        Err(error) => return Err(failed(error.into())),
    }
    let tests = join_all(remotes.iter().map(|remote| remote.order(BackupOrder::Test { writes: false }))).await;
    let errors = tests.into_iter().filter_map(Result::err).join("\n");
    if !errors.is_empty() {
        return Err(failed(errors));
    }
    // One at a time. Each writes a lock, and restic 0.14 tries for a minute to read one that another has just removed.
    for remote in &remotes {
        remote.order(BackupOrder::Test { writes: true }).await.map_err(failed)?;
    }
    // Only now, because it has a long time limit.
    Ok(first.list().await.map_err(failed)?.backups.iter().any(|backup| backup.generation.is_some()))
}
