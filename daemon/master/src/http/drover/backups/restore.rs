//! `POST /backups/restore`: finds the backups from the nodes that are to get them, and then starts one transfer for all instances.

use super::{check_grant, unknown};
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::drover::egress;
use crate::http::drover::volumes::{self, node_for_restore};
use crate::http::problem::{ProblemResponse, parse};
use crate::work::backups::listing::{Listing, is_own};
use crate::work::backups::operation::Operation;
use crate::work::backups::remote::{Remote, check_reader};
use crate::work::backups::vault::Vault;
use drover_api::drover::{ApiVersion, BackupOperations, RestoreRequest, Time};
use drover_api::restic::{self, Backup};
use drover_core::decide::backups::{able_nodes, saved_before};
use drover_core::decide::restores::{self, RestorePlan, is_newer_than_masters, is_scaled_away};
use drover_core::decide::transfers::{start_import, start_restore};
use drover_core::model::apps::one_off::OneOffKind;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::AgentId;
use drover_core::model::volumes::backup::{BackupSubject, Generation};
use drover_core::model::volumes::restore::{Archive, Restore, RestoreStep};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::model::volumes::volume_transfer::{Phase, Transfer};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a request waits until nodes have connected or are unreachable: after their crash, or after a restore of the masters.
const NODES_TIMEOUT: Duration = Duration::from_secs(60);

/// The restore of one instance, before it is proposed.
struct Planned {
    restore: Restore,
    warnings: Vec<String>,
    volumes: Vec<(Volume, Transfer)>,
}

pub(in crate::http::drover) async fn start(
    api: &Api,
    caller: &Caller,
    body: &[u8],
) -> Result<BackupOperations, ProblemResponse> {
    let request: RestoreRequest = parse(body)?;
    let pairs = api.read(|state| pairs(state, &request))?;
    pairs.iter().flat_map(|(source, target)| [source, target]).try_for_each(|subject| check_grant(&caller.grant, subject))?;
    let are_nodes_known = |state: &ClusterState| (!state.awaits_nodes()).then_some(());
    let deadline = Instant::now() + NODES_TIMEOUT;
    _ = timeout_at(deadline, api.volume_transfers.wait_for(are_nodes_known)).await;
    loop {
        let mut asked = None;
        let result = plan_and_start(api, caller, &request, &pairs, &mut asked).await;
        // A node that has just crashed counts as up for a while. Then the restore goes to it if it returns, and otherwise to another one.
        let Some(node) = asked.filter(|node| result.is_err() && !api.agents.is_connected(node)) else { return result };
        let (mut connections, is_lost) =
            (api.agents.agent_connected(), |state: &ClusterState| !state.agents.get(&node).is_some_and(Agent::is_up));
        let is_known = async {
            tokio::select! {
                _ = connections.wait_for(|_| api.agents.is_connected(&node)) => {}
                () = api.volume_transfers.wait_for(|state| is_lost(state).then_some(())) => {}
            }
        };
        if Instant::now() >= deadline || timeout_at(deadline, is_known).await.is_err() {
            return result;
        }
    }
}

/// `asked` is set to the node that lists the backups, while it does.
async fn plan_and_start(
    api: &Api,
    caller: &Caller,
    request: &RestoreRequest,
    pairs: &[(BackupSubject, BackupSubject)],
    asked: &mut Option<AgentId>,
) -> Result<BackupOperations, ProblemResponse> {
    // Each instance is planned on the state with the imports of those before it.
    let (_, mut state) = api.consensus.copy();
    let vault = api.backups.vault(&state).map_err(ProblemResponse::conflict)?;
    let (present, id, now) = (state.clone(), clock::new_id(), clock::now());
    let command = |change| Command::ChangeVolumes { change: Box::new(change), at: now };
    let (mut readers, mut planned, mut skipped) = (Vec::new(), Vec::new(), Vec::new());
    let is_other = |name: &String| request.dry_run && pairs.iter().all(|(_, target)| target.to_string() != *name);
    request.planned.iter().filter(|(name, _)| is_other(name)).for_each(|(name, node)| _ = reserve(&mut state, name, node));
    for (source, target) in pairs.iter().cloned() {
        let BackupSubject::Instance { owner, instance } = &target else { continue };
        let cannot = |why: String| ProblemResponse::conflict(format!("{target} cannot be restored")).because(why);
        readers.extend((!request.dry_run).then(|| api.backups.readers.add(&source)));
        let planned_node = request.planned.get(&target.to_string()).map(String::as_str);
        let node = node_for(api, &state, &source, (owner, *instance), request.node.as_deref(), planned_node)?.clone();
        *asked = Some(node.info.id.clone());
        let (key_id, listing) = open(api, &state, &vault, &node, &source, request.at).await.map_err(cannot)?;
        *asked = None;
        let listing = if request.of_any_cluster { listing } else { listing.without_foreign(&state) };
        let Some((backup, generation)) = listing.newest(request.at) else {
            listing.warning.clone().map_or(Ok(()), |why| Err(cannot(why)))?;
            let until = request.at.map(|at| format!(" up to {at}")).unwrap_or_default();
            let why = format!("{source} has no backup{until}");
            let failure = cannot(why.clone()).remedy(format!("drover backups list {source}"));
            skipped.push((format!("{why}, so {target} stays as it is"), failure));
            continue;
        };
        backup.archives.iter().try_for_each(|archive| check_reader(&node.info, archive.file())).map_err(cannot)?;
        let before = state.clone();
        let archives = backup.archives.iter().filter_map(|archive| Some((archive.volume()?, archive)));
        let archives = archives.filter(|(name, _)| drover_api::check_volume_name(name).is_ok()).collect_vec();
        let saved = archives.iter().map(|(name, _)| *name).collect_vec();
        let plan = restores::plan(&before, (owner, *instance), &saved, request.into.is_none());
        // The name is probably misspelt.
        if saved.is_empty() || (request.into.is_some() && !plan.is_used && !is_undefined(&state, owner)) {
            return Err(cannot(format!(
                "the backup has the volumes {}, and {owner} has none of these names",
                saved.join(", ")
            )));
        }
        let mut warnings = about_backup(&state, &source, &listing, (backup, generation), request.at);
        warnings.extend(
            (request.into.is_none() && source != target).then(|| "it is from when the job had another group".to_owned()),
        );
        warnings.extend(newer_dependencies(&state, &source, generation, request.at));
        warnings.extend(about_target(&state, (owner, *instance), &plan));
        warnings.extend(
            (source.owner() != Some(owner) && request.into.is_some()).then(|| egress::about_copy(&state, owner)).flatten(),
        );
        let host = &node.info.host;
        warnings.extend(
            node.cordon
                .is_some()
                .then(|| format!("{host} is cordoned, so it stays down after the restore, until `drover nodes resume {host}`")),
        );
        let (archives_of_backup, is_privileged) = (archives, !backup.is_of_command);
        let (mut archives, mut replaced) = (BTreeMap::new(), Vec::new());
        for (name, from) in plan.volumes {
            let (volume, transfer) =
                volumes::to_restore(&state, owner, *instance, name, Transfer::new(&id, &node.info, now), clock::new_id())?;
            let import = command(start_import(&volume, transfer.clone()));
            api.check_access(caller, std::slice::from_ref(&import))?;
            state.apply(&import).result.map_err(|rejection| cannot(rejection.to_string()))?;
            if let Some((_, archive)) = archives_of_backup.iter().find(|(name, _)| Some(*name) == from) {
                archives.insert(name.to_owned(), Archive { snapshot: archive.id.clone(), file: archive.file().to_owned() });
            }
            replaced.push((volume, transfer));
        }
        let restore = Restore { source, key_id, generation, archives, is_privileged, warnings: None };
        planned.push(Planned { restore, warnings, volumes: replaced });
    }
    // Instances that were added since must not keep the others from their backups.
    let Some(first) = planned.first_mut() else {
        return Err(skipped.into_iter().next().map_or_else(|| unknown(&request.name), |(_, failure)| failure));
    };
    first.warnings.extend(skipped.into_iter().map(|(warning, _)| warning));
    let (mut commands, mut volumes) = (Vec::new(), Vec::new());
    for Planned { restore, warnings, volumes: replaced } in planned {
        let restore = Arc::new(Restore { warnings: (!warnings.is_empty()).then(|| warnings.join("; ")), ..restore });
        for (volume, transfer) in replaced {
            commands.push(command(start_restore(&present, &volume, transfer.clone(), &restore)));
            let transfer = Transfer { restore: Some(Arc::clone(&restore)), ..transfer };
            volumes.push(Volume { phase: Phase::Importing(Box::new(transfer)), ..volume });
        }
    }
    let statuses = volumes.iter().filter_map(|volume| volume.restore_status(RestoreStep::Reading)).dedup();
    let operations = statuses.map(|status| Operation::of_restore(status, false));
    let operations = operations.map(|one| if request.dry_run { one.to_plan() } else { one.to_api() }).collect_vec();
    let start = async { api.propose(caller, Command::Atomic(commands)).await.map(drop) };
    match present.has(Feature::Restores) {
        _ if request.dry_run => {}
        true => start.await?,
        false => api.backups.restore_as_import(volumes, start).await?,
    }
    Ok(BackupOperations { api_version: ApiVersion, operations })
}

/// Starts the restore that another plan has named on a copy of the state. `None` if that is no longer possible, and so needs no room.
fn reserve(state: &mut ClusterState, name: &str, host: &str) -> Option<()> {
    let (owner, instance) = volumes::instance_named(state, name).ok()?;
    let (at, instance) = (clock::now(), instance.unwrap_or(0));
    let transfer = Transfer::new(&clock::new_id(), &state.agent_by_host(host)?.info, at);
    let own = state.requests_of(&owner).iter().filter(|request| request.is_own() && (!request.is_shared || instance == 0));
    for name in own.map(|request| request.name.clone()).collect_vec() {
        let (volume, transfer) = volumes::to_restore(state, &owner, instance, &name, transfer.clone(), clock::new_id()).ok()?;
        state.apply(&Command::ChangeVolumes { change: Box::new(start_import(&volume, transfer)), at }).result.ok()?;
    }
    Some(())
}

/// The node that gets the data of an instance. One that its app no longer has needs none where it could run.
fn node_for<'a>(
    api: &Api,
    state: &'a ClusterState,
    source: &BackupSubject,
    (owner, instance): (&VolumeOwner, u32),
    wanted: Option<&str>,
    planned: Option<&str>,
) -> Result<&'a Agent, ProblemResponse> {
    let bytes = state.backups.record_of(source).and_then(|record| record.newest()).map_or(0, |last| last.bytes);
    let disks = api.launch_queue.borrow().disks();
    node_for_restore(state, owner, instance, wanted.or(planned), bytes, &disks, clock::now()).or_else(|problem| {
        let nodes = able_nodes(state).filter(|agent| planned.is_none_or(|host| agent.info.host == host));
        let roomiest = nodes.max_by_key(|agent| state.free_on(&agent.info.id).total().disk_bytes);
        roomiest.filter(|_| wanted.is_none() && is_scaled_away(state, owner, instance)).ok_or(problem)
    })
}

/// Lists the repository with the newest backup up to a time: that of the present recovery key, or else that of a former one. Returns the id
/// of that key too.
async fn open(
    api: &Api,
    state: &ClusterState,
    vault: &Vault,
    node: &Agent,
    source: &BackupSubject,
    at: Option<Time>,
) -> Result<(String, Listing), String> {
    let list = async |with_key: &Vault| {
        let remote = Remote::new(&api.agents, state, node, with_key.repository_of(source))?;
        remote.list_if_any(vault).await.map(|listing| (with_key.key.id().to_owned(), listing))
    };
    let has_one = |generations: &[Generation]| generations.iter().any(|generation| restic::is_up_to(*generation, at));
    let record = state.backups.record_of(source).filter(|record| !has_one(&record.generations));
    let earlier = record.and_then(|record| record.earlier.iter().find(|(_, generations)| has_one(generations)));
    // The masters may be older than the first backup with the present key.
    let present = list(vault).await;
    let is_found = present.as_ref().is_ok_and(|(_, listing)| listing.newest(at).is_some());
    let former = earlier.filter(|_| !is_found).and_then(|(id, known)| Some((vault.with_former(id)?, known)));
    let Some((former, known)) = former else { return present };
    let (key_id, mut listing) = list(&former).await?;
    // A thief of that key could add others.
    listing.backups.retain(|backup| backup.generation.is_some_and(|generation| known.contains(&generation)));
    let unread = present
        .err()
        .map(|why| format!("it was made with a former recovery key; backups with the present key cannot be read: {why}"));
    listing.warning = listing.warning.or(unread);
    Ok((key_id, listing))
}

/// The instances whose backups are read, each with the one that gets the data.
pub(in crate::http::drover) fn pairs(
    state: &ClusterState,
    RestoreRequest { name, into, at, .. }: &RestoreRequest,
) -> Result<Vec<(BackupSubject, BackupSubject)>, ProblemResponse> {
    if BackupSubject::Masters.is_named(name) {
        return Err(ProblemResponse::conflict("the masters are only restored as a new cluster")
            .remedy("drover cluster init --restore REPOSITORY --key-file FILE   # on a new machine"));
    }
    let recorded =
        state.backups.records.values().filter(|record| record.newest().is_some()).map(|record| record.subject.clone());
    let mut sources =
        recorded.chain(state.instances_to_back_up()).filter(|one| one.is_named(name)).sorted().dedup().collect_vec();
    let is_defined = |subject: &BackupSubject| subject.owner().is_some_and(|owner| !state.requests_of(owner).is_empty());
    let is_job = |subject: &BackupSubject| matches!(subject.owner(), Some(VolumeOwner::Job { .. }));
    let mut into = into.as_deref();
    if sources.iter().all(is_job) {
        // A job that has changed its group has left backups with its name behind. They count if the time is theirs, or there is no other.
        let rank = |subject: &BackupSubject| {
            let generations = state.backups.record_of(subject).into_iter().flat_map(|record| record.all());
            let newest = generations.copied().find(|one| restic::is_up_to(*one, *at));
            let is_exact = newest.zip(*at).is_some_and(|(newest, at)| restic::is_made_at(newest, at));
            (is_exact, newest.is_some(), is_defined(subject), newest.map(|newest| newest.at))
        };
        sources = Vec::from_iter(sources.into_iter().max_by_key(rank));
        into = into.or(Some(name.as_str()).filter(|name| state.jobs.contains_key(*name)));
    } else if sources.iter().any(is_defined) {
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
    let Some((owner, number)) = into.map(|into| volumes::instance_named(state, into)).transpose()? else {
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

/// What a user should know about the backup that was chosen.
fn about_backup(
    state: &ClusterState,
    source: &BackupSubject,
    listing: &Listing,
    (backup, generation): (&Backup, Generation),
    at: Option<Time>,
) -> Vec<String> {
    let mut warnings = Vec::from_iter(listing.warning.clone());
    let skipped = restic::newest(&listing.backups, at).map(|(_, newest)| newest.at).filter(|at| *at > generation.at);
    warnings.extend(skipped.map(|at| format!("there is one of {at}, which is in the future and needs --at")));
    let newer = listing.foreign_at.filter(|at| *at > generation.at);
    warnings.extend(newer.map(|at| format!("another copy of this cluster has made one at {at}, which needs --of-any-cluster")));
    if !is_own(state, backup) && is_newer_than_masters(state, source, generation.at, backup.changed_at) {
        let lacked = backup.changed_at.map_or("any later change".to_owned(), |at| format!("a change of {at}"));
        warnings.push(format!(
            "this data is newer than the restored definitions and secrets, which lack {lacked}: apply your newest files, and set newer \
             secrets again"
        ));
    }
    warnings
}

/// Warns of dependencies that are lost too, and whose restore would bring a later moment.
fn newer_dependencies(state: &ClusterState, source: &BackupSubject, own: Generation, at: Option<Time>) -> Vec<String> {
    let volumes = saved_before(state, source).into_iter().flat_map(|id| state.volumes_of(&VolumeOwner::App(id.clone())));
    let lost = volumes.filter(|volume| !state.agents.get(&volume.agent).is_some_and(Agent::is_up));
    let subjects = lost.map(Volume::backup_subject);
    let warning = |subject: BackupSubject| {
        let newest = state.backups.record_of(&subject)?.all().find(|one| restic::is_up_to(**one, at))?;
        (newest.at > own.at).then(|| {
            format!("the backup of its dependency {subject} is newer, and can refer to files that this one lacks; `--at {}` gives both older data that matches", own.at)
        })
    };
    subjects.dedup().filter_map(warning).collect_vec()
}

/// What else a restore does to the instance that gets it, and to others.
fn about_target(state: &ClusterState, (owner, instance): (&VolumeOwner, u32), plan: &RestorePlan<'_>) -> Vec<String> {
    let mut warnings = match is_undefined(state, owner) {
        true => vec![format!("no app {owner} is defined, so the volumes wait for one")],
        false => plan.notes.clone(),
    };
    let volumes = plan.volumes.iter().filter_map(|(name, _)| state.volume_of(owner, instance, name));
    let others = volumes.flat_map(|volume| state.tasks_of_volume(&volume.id)).filter_map(|task| {
        let name = task.spec.workload.name();
        match task.spec.options.one_off {
            Some(OneOffKind::BeforeDeploy) => Some(format!("the beforeDeploy of {name}, so that its deployment fails")),
            Some(_) => Some(format!("a command of {name}")),
            None => (task.spec.workload.is_run() || name != owner.as_str()).then(|| name.to_owned()),
        }
    });
    warnings.extend(others.unique().map(|other| format!("it also stops {other}")));
    warnings
}

fn is_undefined(state: &ClusterState, owner: &VolumeOwner) -> bool {
    matches!(owner, VolumeOwner::App(app) if !state.apps.contains_key(app))
}
