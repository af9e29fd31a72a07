//! The orders with which a node makes, checks and restores a backup. Each error is a sentence.

use super::listing::{Listing, new_id, set_generations, to_forget};
use super::operation::Operation;
use super::{Backups, Vault, node_of};
use crate::agents::Agents;
use crate::clock;
use crate::leading::propose_until_decided;
use crate::volume_transfers::place_of_copy;
use drover_api::agent::{BackupOrder, BackupSource, BackupTarget, NodeBackup, TransferProgress};
use drover_api::restic::{self, Backup, MASTERS_REPOSITORY, Repository, Snapshot};
use drover_core::decide::backups::Work;
use drover_core::model::ability::Ability;
use drover_core::model::agent::{Agent, AgentInfo};
use drover_core::model::backup::{BackupChange, BackupFailure, BackupRecord, BackupSubject, MAX_FREEZE_DEFAULT};
use drover_core::model::task::TaskState;
use drover_core::model::volume::Volume;
use drover_core::model::volume_change::VolumeChange;
use drover_core::model::volume_transfer::{Phase, Transfer};
use drover_core::state::{ClusterState, Command};
use drover_pki::client::{Body, empty};
use drover_pki::recovery::Opener;
use futures_util::TryFutureExt;
use itertools::Itertools;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tracing::warn;

/// Size limit of a list of snapshots. One takes about 700 bytes.
const LIST_BYTES_MAX: usize = 32 << 20;

/// What a failed backup has uploaded is removed immediately if it is larger. Otherwise each attempt would fill the destination further.
const LEFTOVER_BYTES_MAX: u64 = 64 << 20;

/// Longest reason in the state.
const REASON_CHARS_MAX: usize = 1000;

/// A repository, as one node reaches it.
pub(crate) struct Remote {
    agents: Arc<Agents>,
    node: Arc<AgentInfo>,
    repository: Repository,
}

/// A volume that a restore replaces or creates. Its import has been proposed.
pub(crate) struct Replaced {
    pub(crate) volume: Volume,
    pub(crate) transfer: Transfer,
    pub(crate) archive: Snapshot,
    /// Keeps the import from being aborted.
    pub(crate) progress: watch::Sender<TransferProgress>,
}

impl Remote {
    pub(crate) fn new(agents: &Arc<Agents>, node: &Agent, repository: Repository) -> Result<Self, String> {
        if !node.info.can(Ability::Backups) {
            return Err(format!("node {} lacks {}", node.info.host, Ability::Backups));
        }
        Ok(Self { agents: Arc::clone(agents), node: Arc::clone(&node.info), repository })
    }

    /// Gives an order that has no streams.
    pub(crate) async fn order(&self, order: BackupOrder) -> Result<(), String> {
        self.stream(order, empty(), &watch::Sender::default(), |_| Ok(())).await.map(drop)
    }

    /// As [`Self::list`], for a destination that may be gone.
    pub(crate) async fn open_and_list(&self) -> Result<Listing, String> {
        self.order(BackupOrder::Test { writes: false }).await?;
        self.list().await
    }

    pub(crate) async fn list(&self) -> Result<Listing, String> {
        let mut json = Vec::new();
        let collect = |bytes: &[u8]| {
            json.extend_from_slice(bytes);
            if json.len() <= LIST_BYTES_MAX {
                Ok(())
            } else {
                Err(format!("its list of snapshots exceeds {} MiB", LIST_BYTES_MAX >> 20))
            }
        };
        let warning = self.stream(BackupOrder::List, empty(), &watch::Sender::default(), collect).await?;
        Ok(Listing { backups: restic::backups(&json)?, warning, foreign_at: None })
    }

    async fn stream(
        &self,
        order: BackupOrder,
        input: Body,
        progress: &watch::Sender<TransferProgress>,
        output: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Option<String>, String> {
        let backup = NodeBackup { repository: self.repository.clone(), order };
        self.agents.run_backup(&self.node, backup, input, progress, output).await.map_err(|error| error.to_string())
    }
}

impl Backups {
    /// Records the result too.
    pub(super) async fn back_up_or_check(&self, work: Work, operation: &Operation) -> Result<(), String> {
        let ((_, state), subject) = (self.consensus.copy(), &operation.subject);
        let mut record = state.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
        let result = async {
            let (vault, node) = (self.vault(&state)?, node_of(&state, subject)?);
            let remote = Remote::new(&self.agents, node, vault.repository_of(subject))?;
            operation.start_on(&node.info.host);
            match work {
                Work::Backup => self.back_up(&state, &vault, &remote, operation, &mut record).await,
                Work::Check => check(&state, &vault, &remote, operation, &mut record).await,
            }
        };
        let result = result.await.map_err(|why| why.chars().take(REASON_CHARS_MAX).collect::<String>());
        // An operator has caused that, so it is no problem. What was due still is.
        let cause = |now: &ClusterState| changed_policy(&state, now, subject).or_else(|| changed_volume(&state, now, subject));
        if let Some(why) = result.as_ref().err().and_then(|_| self.consensus.read(cause)) {
            return Err(why);
        }
        let failure = if work == Work::Backup { &mut record.failure } else { &mut record.check_failure };
        *failure = result.clone().err().map(|why| BackupFailure::after(failure.as_ref(), clock::now(), why));
        self.record(&state, record).await;
        result
    }

    /// Restores the archives, and then switches all volumes. They have one transfer.
    pub(crate) async fn restore(&self, remote: Remote, volumes: Vec<Replaced>, is_privileged: bool) -> Result<(), String> {
        let Some(Replaced { volume: first, transfer, .. }) = volumes.first() else { return Ok(()) };
        let receive = async {
            for Replaced { volume, transfer, archive, progress } in &volumes {
                let record = place_of_copy(volume, transfer).record.expect("a new directory has a record");
                remote
                    .stream(read(archive, BackupTarget::Volume { record, is_privileged }), empty(), progress, |_| Ok(()))
                    .await?;
            }
            let is_unused = |state: &ClusterState| volumes.iter().all(|one| state.last_user_of(&one.volume, true).is_none());
            self.transfers.wait_for(|state| is_unused(state).then_some(())).await;
            let is_switched = self.transfers.propose(VolumeChange::Switch { transfer: transfer.id.clone() }).await;
            if is_switched { Ok(()) } else { Err(format!("{} has become unreachable", transfer.host)) }
        };
        let has_ended = |state: &ClusterState| {
            state.volumes.get(&first.id).and_then(|volume| volume.phase.transfer()).is_none_or(|other| other.id != transfer.id)
        };
        let failure = tokio::select! {
            received = receive => received.err(),
            () = self.transfers.wait_for(|state| has_ended(state).then_some(())) => None,
        };
        if let Some(why) = &failure {
            self.transfers.propose(VolumeChange::Abort { transfer: transfer.id.clone(), why: why.clone() }).await;
        }
        self.consensus.read(|state| match state.volumes.get(&first.id).map(|old| &old.phase) {
            _ if state.volumes.contains_key(&transfer.copy_of(&first.id)) => Ok(()),
            Some(Phase::Aborted(why)) => Err(failure.unwrap_or_else(|| why.clone())),
            _ => Err(failure.unwrap_or_else(|| "it was aborted".to_owned())),
        })
    }

    async fn back_up(
        &self,
        state: &ClusterState,
        vault: &Vault,
        remote: &Remote,
        operation: &Operation,
        record: &mut BackupRecord,
    ) -> Result<(), String> {
        let (subject, progress) = (&operation.subject, watch::Sender::default());
        remote.order(BackupOrder::Open { may_be_empty: false }).await?;
        operation.count(&progress);
        let (now, source) = (clock::now(), source_of(state, subject));
        let has_command = matches!(source, BackupSource::Command { .. });
        let id = new_id(state, &operation.id);
        let order = BackupOrder::Save { id: id.clone(), now, source };
        let saved = match subject {
            BackupSubject::Masters => {
                let (archive, sealing) = self.archive_of_masters(&vault.key).await?;
                tokio::try_join!(sealing, remote.stream(order, archive, &progress, |_| Ok(()))).map(|((), saved)| saved)
            }
            // That is how a user ends a `cmd` that hangs.
            BackupSubject::Instance { .. } => tokio::select! {
                saved = remote.stream(order, empty(), &progress, |_| Ok(())) => saved,
                why = self.transfers.wait_for(|now| changed_policy(state, now, subject)) => Err(why),
            },
        };
        let forget = |snapshots| self.readers.unless_read(subject, remote.order(BackupOrder::Forget { snapshots }));
        let has_leftovers = saved.is_err() && progress.borrow().bytes > LEFTOVER_BYTES_MAX;
        if has_leftovers && let Ok(Listing { backups, warning: None, .. }) = remote.open_and_list().await {
            let own = backups.iter().filter(|backup| backup.id == id && backup.is_useless());
            let snapshots = own.flat_map(Backup::snapshots).map(|snapshot| snapshot.id.clone()).collect_vec();
            record.prune_error = forget(snapshots).await.and_then(Result::err);
        }
        let consistency = saved?.or_else(|| has_command.then(|| "cmd has written the archive".to_owned()));
        let listing = remote.list().await?.without_foreign(state);
        record.warning = record.saved_at.and_then(|before| listing.interference(before, &id));
        record.checked_at = record.checked_at.filter(|_| record.warning.is_none());
        let Listing { mut backups, warning, .. } = listing;
        let made = backups.iter().find(|backup| backup.id == id).and_then(|backup| backup.generation);
        let made = made.ok_or("the destination does not list the backup that it has accepted")?;
        operation.set_backup(made, consistency);
        if *subject == BackupSubject::Masters
            && record.generations.is_empty()
            && let Some(former) = record.earlier.first().and_then(|(id, _)| vault.with_former(id))
        {
            let former = Remote::new(&self.agents, node_of(state, subject)?, former.repository_of(subject))?;
            // The test has a short time limit.
            let retired = former.order(BackupOrder::Test { writes: false }).and_then(|()| former.order(BackupOrder::Retire));
            if let Err(why) = retired.await {
                warn!("cannot mark the backups with the former recovery key as outdated, ignoring: {why}");
            }
        }
        // A new backup shares the data of older ones, also if that is damaged.
        let doubt = warning.or_else(|| record.check_failure.is_some().then(|| "the last check has failed".to_owned()));
        (record.saved_at, record.failure, record.prune_error) = (Some(made.at), None, doubt);
        set_generations(record, &backups);

        let volumes = state.volumes_to_back_up(subject);
        let hosts = volumes.iter().map(|volume| volume.id.stem()).chain([MASTERS_REPOSITORY]).collect_vec();
        let snapshots = to_forget(&backups, made, &hosts, state.backup_policy(subject).keep);
        if !snapshots.is_empty() && record.prune_error.is_none() {
            // The backup counts even if the leader is lost now.
            self.record(state, record.clone()).await;
            let forgotten = forget(snapshots.clone()).await;
            backups = remote.list().await.map_or(backups, |listing| listing.without_foreign(state).backups);
            // Some versions of restic exit with 0 if the destination refuses.
            let is_left = backups.iter().flat_map(Backup::snapshots).any(|snapshot| snapshots.contains(&snapshot.id));
            record.prune_error = forgotten
                .and_then(|result| result.err().or_else(|| is_left.then(|| "the destination has kept them".to_owned())));
            set_generations(record, &backups);
        }
        Ok(())
    }

    /// `state`: the one with the destination that the record is about.
    async fn record(&self, state: &ClusterState, record: BackupRecord) {
        let Some(since) = state.backups.destination.as_ref().map(|destination| destination.since) else { return };
        let change = Box::new(BackupChange::Record { record, since });
        let command = || Command::ChangeBackups { change: change.clone(), at: clock::now() };
        propose_until_decided(&self.consensus, Duration::from_secs(1), command).await;
    }
}

async fn check(
    state: &ClusterState,
    vault: &Vault,
    remote: &Remote,
    operation: &Operation,
    record: &mut BackupRecord,
) -> Result<(), String> {
    let listing = remote.open_and_list().await?.without_foreign(state);
    listing.warning.clone().map_or(Ok(()), Err)?;
    set_generations(record, &listing.backups);
    let (backup, generation) = listing.newest(None).ok_or("the destination has no backup of it")?;
    operation.set_backup(generation, None);
    for archive in &backup.archives {
        let progress = watch::Sender::default();
        operation.count(&progress);
        if operation.subject != BackupSubject::Masters {
            let beside = *state.volumes_to_back_up(&operation.subject).first().ok_or("it has no volume")?;
            let target = BackupTarget::Scratch { beside: beside.id.clone(), is_privileged: !backup.is_of_command };
            remote.stream(read(archive, target), empty(), &progress, |_| Ok(())).await?;
        } else {
            let mut opener = Opener::new(&vault.key);
            let open = |bytes: &[u8]| opener.push(bytes).map(drop).map_err(|error| error.to_string());
            remote.stream(read(archive, BackupTarget::Leader), empty(), &progress, open).await?;
            opener.finish().map_err(|error| error.to_string())?;
        }
    }
    record.checked_at = Some(clock::now());
    Ok(())
}

fn changed_policy(before: &ClusterState, now: &ClusterState, subject: &BackupSubject) -> Option<String> {
    let (before, now) = (before.backup_policy(subject), now.backup_policy(subject));
    (before.is_off != now.is_off || before.command != now.command).then(|| "its `backup` has been changed".to_owned())
}

fn changed_volume(before: &ClusterState, now: &ClusterState, subject: &BackupSubject) -> Option<String> {
    before.volumes_to_back_up(subject).into_iter().find_map(|volume| match now.volumes.get(&volume.id) {
        Some(same) => same.phase.transfer().map(|_| format!("{volume} {}", same.phase)),
        None => Some(format!("{volume} has been moved, replaced or deleted")),
    })
}

fn source_of(state: &ClusterState, subject: &BackupSubject) -> BackupSource {
    let BackupSubject::Instance { owner, instance } = subject else { return BackupSource::Leader };
    let policy = state.backup_policy(subject);
    let volumes =
        state.volumes_to_back_up(subject).into_iter().map(|volume| (volume.id.clone(), volume.name.clone())).collect_vec();
    let task = state.task_of_instance(owner, *instance).filter(|task| task.state == TaskState::Running);
    match (&policy.command, task, &volumes[..]) {
        (Some(line), Some(task), [volume]) => {
            BackupSource::Command { volume: volume.clone(), task: task.id.clone(), line: line.clone() }
        }
        _ => BackupSource::Volumes { volumes, max_freeze: policy.max_freeze.unwrap_or(MAX_FREEZE_DEFAULT) },
    }
}

fn read(archive: &Snapshot, target: BackupTarget) -> BackupOrder {
    BackupOrder::Read { snapshot: archive.id.clone(), file: archive.file().to_owned(), target }
}
