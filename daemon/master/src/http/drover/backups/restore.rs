//! `POST /backups/restore`: finds the backups from the nodes that are to get them, and only then stops the instances, all together.

use super::{check_grant, started, unknown};
use crate::backups::Vault;
use crate::backups::listing::Listing;
use crate::backups::operation::{Kind, Operation};
use crate::backups::steps::{Remote, Replaced};
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::drover::volumes::{self, node_for_restore};
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{BackupOperations, RestoreRequest, Time};
use drover_api::restic::{self, Backup};
use drover_core::model::agent::Agent;
use drover_core::model::backup::{BackupSubject, Generation};
use drover_core::model::one_off::OneOffKind;
use drover_core::model::volume::VolumeOwner;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::sync::Arc;
use std::time::Duration;

/// How long a request waits, after a restore of the masters, until the former nodes have connected or are unreachable.
const NODES_TIMEOUT: Duration = Duration::from_secs(60);

pub(in crate::http::drover) async fn start(
    api: &Api,
    caller: &Caller,
    body: &[u8],
) -> Result<BackupOperations, ProblemResponse> {
    let request: RestoreRequest = parse(body)?;
    let pairs = api.read(|state| pairs(state, &request))?;
    pairs.iter().flat_map(|(source, target)| [source, target]).try_for_each(|subject| check_grant(&caller.grant, subject))?;
    let are_nodes_known = |state: &ClusterState| (!state.awaits_nodes()).then_some(());
    _ = tokio::time::timeout(NODES_TIMEOUT, api.volume_transfers.wait_for(are_nodes_known)).await;

    // Each instance is planned on the state with the imports of those before it.
    let (_, mut state) = api.consensus.copy();
    let vault = api.backups.vault(&state).map_err(ProblemResponse::conflict)?;
    let (mut commands, mut planned) = (Vec::new(), Vec::new());
    for (source, target) in pairs {
        let BackupSubject::Instance { owner, instance } = &target else { continue };
        let cannot = |why: String| ProblemResponse::conflict(format!("{target} cannot be restored")).because(why);
        let reader = (!request.dry_run).then(|| api.backups.readers.add(&source));
        let bytes = state.backups.record_of(&source).and_then(|record| record.newest()).map_or(0, |last| last.bytes);
        let node = node_for_restore(&state, owner, *instance, request.node.as_deref(), bytes)?.clone();
        let (remote, listing) = open(api, &state, &vault, &node, &source, request.at).await.map_err(|why| match bytes {
            0 => cannot(format!("the masters know no backup of {source}, and {why}")).remedy("drover backups list"),
            _ => cannot(why),
        })?;
        let listing = if request.of_any_cluster { listing } else { listing.without_foreign(&state) };
        let (backup, generation) = listing.newest(request.at).ok_or_else(|| {
            let until = request.at.map(|at| format!(" up to {at}")).unwrap_or_default();
            cannot(format!("{source} has no backup{until}")).remedy(format!("drover backups list {source}"))
        })?;
        let mut warnings = warnings(&state, (owner, *instance), backup)?;
        warnings.extend(listing.warning.clone());
        let skipped =
            restic::newest(&listing.backups, request.at).map(|(_, newest)| newest.at).filter(|at| *at > generation.at);
        warnings.extend(skipped.map(|at| format!("there is one of {at}, which is in the future and needs --at")));
        let newer = listing.foreign_at.filter(|at| *at > generation.at);
        warnings
            .extend(newer.map(|at| format!("another copy of this cluster has made one at {at}, which needs --of-any-cluster")));
        let (id, mut replaced) = (clock::new_id(), Vec::new());
        for archive in &backup.archives {
            let name = archive.file().strip_suffix(".tar").filter(|name| is_wanted(&state, owner, name));
            let Some(name) = name else { continue };
            let (volume, transfer, change) =
                volumes::start_restore(&state, (owner, *instance, name), &node, (&id, clock::new_id(), clock::now()))?;
            let command = Command::ChangeVolumes { change: Box::new(change), at: clock::now() };
            api.check_access(caller, std::slice::from_ref(&command))?;
            state.apply(&command).result.map_err(|rejection| cannot(rejection.to_string()))?;
            commands.push(command);
            let progress = api.volume_transfers.track(transfer.copy_of(&volume.id));
            replaced.push(Replaced { volume, transfer, archive: archive.clone(), progress });
        }
        let operation = Arc::new(Operation::new(Kind::Restore, target, source));
        operation.start_on(&node.info.host);
        operation.set_backup(generation, (!warnings.is_empty()).then(|| warnings.join("; ")));
        replaced.iter().for_each(|one| operation.count(&one.progress));
        planned.push((operation, reader, remote, replaced, !backup.is_of_command));
    }
    let mut response = started(&planned.iter().map(|(operation, ..)| Arc::clone(operation)).collect_vec());
    if request.dry_run {
        response.operations.iter_mut().for_each(|operation| "planned".clone_into(&mut operation.step));
        return Ok(response);
    }
    api.propose(caller, Command::Atomic(commands)).await?;
    for (operation, reader, remote, replaced, is_privileged) in planned {
        let backups = Arc::clone(&api.backups);
        api.backups.spawn(&operation, async move {
            let _reader = reader;
            backups.restore(remote, replaced, is_privileged).await
        });
    }
    Ok(response)
}

/// The repository with the newest backup up to a time: that of the present recovery key, or else that of a former one.
async fn open(
    api: &Api,
    state: &ClusterState,
    vault: &Vault,
    node: &Agent,
    source: &BackupSubject,
    at: Option<Time>,
) -> Result<(Remote, Listing), String> {
    let list = async |vault: &Vault| {
        let remote = Remote::new(&api.agents, node, vault.repository_of(source))?;
        remote.open_and_list().await.map(|listing| (remote, listing))
    };
    let has_one = |generations: &[Generation]| generations.iter().any(|generation| restic::is_up_to(*generation, at));
    let record = state.backups.record_of(source).filter(|record| !has_one(&record.generations));
    let earlier = record.and_then(|record| record.earlier.iter().find(|(_, generations)| has_one(generations)));
    // The masters may be older than the first backup with the present key.
    let present = list(vault).await;
    let is_found = present.as_ref().is_ok_and(|(_, listing)| listing.newest(at).is_some());
    let former = earlier.filter(|_| !is_found).and_then(|(id, known)| Some((vault.with_former(id)?, known)));
    let Some((former, known)) = former else { return present };
    let (remote, mut listing) = list(&former).await?;
    // A thief of that key could add others.
    listing.backups.retain(|backup| backup.generation.is_some_and(|generation| known.contains(&generation)));
    let unread = present
        .err()
        .filter(|why| !restic::is_missing(why))
        .map(|why| format!("it has a former recovery key, and none with the present key can be read: {why}"));
    listing.warning = listing.warning.or(unread);
    Ok((remote, listing))
}

/// The instances whose backups are read, each with the one that gets the data.
pub(in crate::http::drover) fn pairs(
    state: &ClusterState,
    RestoreRequest { name, into, .. }: &RestoreRequest,
) -> Result<Vec<(BackupSubject, BackupSubject)>, ProblemResponse> {
    if BackupSubject::Masters.is_named(name) {
        return Err(ProblemResponse::conflict("the masters are only restored as a new cluster")
            .remedy("drover cluster init --restore REPOSITORY --key-file FILE   # on a new machine"));
    }
    let recorded =
        state.backups.records.values().filter(|record| record.newest().is_some()).map(|record| record.subject.clone());
    let mut sources =
        recorded.chain(state.instances_to_back_up()).filter(|one| one.is_named(name)).sorted().dedup().collect_vec();
    // A job that has changed its group has left backups with its name behind.
    let is_defined = |subject: &BackupSubject| subject.owner().is_some_and(|owner| !state.requests_of(owner).is_empty());
    if sources.iter().any(is_defined) {
        sources.retain(is_defined);
    }
    if sources.is_empty() {
        // The masters may be older than its first backup.
        let (owner, instance) = volumes::instance_named(state, name).map_err(|_| unknown(name))?;
        sources.push(BackupSubject::Instance { owner, instance: instance.unwrap_or(0) });
    }
    if !sources.iter().map(BackupSubject::owner).all_equal() {
        return Err(ProblemResponse::bad_request(format!("{name} does not say whose backups are meant"))
            .remedy("the same command with the first slash of the app; for a job, define it first"));
    }
    let Some((owner, number)) = into.as_deref().map(|into| volumes::instance_named(state, into)).transpose()? else {
        return Ok(sources.into_iter().map(|source| (source.clone(), source)).collect_vec());
    };
    if number.is_some() && sources.len() > 1 {
        return Err(ProblemResponse::bad_request(format!("{name} has {} instances, and the target is one", sources.len()))
            .remedy(format!("the same command with {}", sources[0])));
    }
    let target_of = |source: &BackupSubject| match source {
        BackupSubject::Instance { instance, .. } => {
            BackupSubject::Instance { owner: owner.clone(), instance: number.unwrap_or(*instance) }
        }
        BackupSubject::Masters => BackupSubject::Masters,
    };
    Ok(sources.iter().map(|source| (source.clone(), target_of(source))).collect_vec())
}

/// What else the restore of a backup into an instance does. Fails if the instance would not get one moment of all its volumes.
fn warnings(
    state: &ClusterState,
    (owner, instance): (&VolumeOwner, u32),
    backup: &Backup,
) -> Result<Vec<String>, ProblemResponse> {
    let cannot = |why: String| ProblemResponse::conflict(format!("{owner} cannot be restored")).because(why);
    let saved = backup.archives.iter().filter_map(|archive| archive.file().strip_suffix(".tar"));
    let (wanted, unwanted): (Vec<&str>, Vec<&str>) = saved.partition(|name| is_wanted(state, owner, name));
    if wanted.is_empty() {
        return Err(cannot(format!("the backup has the volumes {}, and {owner} has none of these names", unwanted.join(", "))));
    }
    let mut warnings = unwanted
        .iter()
        .map(|name| format!("its volume {name} is left out, because {owner} has none of that name"))
        .collect_vec();
    for request in
        state.requests_of(owner).iter().filter(|request| request.is_own() && !wanted.contains(&request.name.as_str()))
    {
        if let Some(volume) = state.volume_of(owner, instance, &request.name) {
            let remedy = format!("choose another backup, or take {volume} out of the definition, or export and delete it");
            return Err(cannot(format!("the backup lacks {volume}, which would keep data of another moment")).remedy(remedy));
        }
        warnings.push(format!("it lacks the volume {}, which starts empty", request.name));
    }
    warnings.extend(is_undefined(state, owner).then(|| format!("no app {owner} is defined, so the volumes wait for one")));
    let volumes = wanted.iter().filter_map(|name| state.volume_of(owner, instance, name));
    let others = volumes.flat_map(|volume| state.tasks_of_volume(&volume.id)).filter_map(|task| {
        let name = task.spec.workload.name();
        match task.spec.options.one_off {
            Some(OneOffKind::BeforeDeploy) => Some(format!("the beforeDeploy of {name}, so that its deployment fails")),
            Some(_) => Some(format!("a command of {name}")),
            None => (task.spec.workload.is_run() || name != owner.as_str()).then(|| name.to_owned()),
        }
    });
    warnings.extend(others.unique().map(|other| format!("it also stops {other}")));
    Ok(warnings)
}

fn is_undefined(state: &ClusterState, owner: &VolumeOwner) -> bool {
    matches!(owner, VolumeOwner::App(app) if !state.apps.contains_key(app))
}

/// An app that is not defined yet gets all volumes.
fn is_wanted(state: &ClusterState, owner: &VolumeOwner, name: &str) -> bool {
    let is_named = state.requests_of(owner).iter().any(|request| request.is_own() && request.name == name);
    is_named || (is_undefined(state, owner) && drover_api::check_volume_name(name).is_ok())
}
