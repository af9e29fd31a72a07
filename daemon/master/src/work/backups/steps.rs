//! The orders with which a node makes a backup, and the record of a backup or a [check](super::check). Each error is a sentence.

use super::Backups;
use super::check::{check, with_unsaved_paths};
use super::listing::{Listing, new_id, set_generations, snapshots_of, to_forget};
use super::operation::Operation;
use super::remote::Remote;
use super::vault::Vault;
use crate::clock;
use drover_api::agent::{BackupOrder, BackupSource, PartsToRead};
use drover_api::restic::{MASTERS_REPOSITORY, is_made_at};
use drover_core::decide::backups::{Kind, are_in_parts, checking_node, must_read_all, node_of};
use drover_core::model::tasks::task::TaskState;
use drover_core::model::volumes::backup::{BackupChange, BackupFailure, BackupRecord, BackupSubject};
use drover_core::state::ClusterState;
use drover_transport::client::empty;
use futures_util::TryFutureExt;
use itertools::Itertools;
use tokio::sync::watch;
use tracing::warn;

/// What a failed backup has uploaded is removed immediately if it is larger. Otherwise each attempt would fill the destination further.
const LEFTOVER_BYTES_MAX: u64 = 64 << 20;

/// Longest reason in the state.
const REASON_CHARS_MAX: usize = 1000;

impl Backups {
    /// Records the result too.
    pub(super) async fn back_up_or_check(&self, operation: &Operation) -> Result<(), String> {
        let ((_, state), subject) = (self.consensus.copy(), &operation.request.subject);
        let is_backup = operation.request.kind == Kind::Backup;
        let mut record = state.backups.record_of(subject).cloned().unwrap_or_else(|| BackupRecord::new(subject.clone()));
        let result = async {
            let vault = self.vault(&state)?;
            let node = if is_backup { node_of(&state, subject) } else { checking_node(&state, subject) }?;
            let remote = Remote::new(&self.agents, &state, node, vault.repository_of(subject))?.serving(operation);
            operation.start_on(&node.info.host);
            match is_backup {
                true => self.back_up(&state, &vault, &remote, operation, &mut record).await,
                false => check(&state, &vault, &remote, operation, &mut record).await,
            }
        };
        let result = result.await.map_err(|why| why.chars().take(REASON_CHARS_MAX).collect::<String>());
        // An operator has caused that, so it is no problem. What was due still is.
        let cause = |now: &ClusterState| changed_policy(&state, now, subject).or_else(|| changed_volume(&state, now, subject));
        if let Some(why) = result.as_ref().err().and_then(|_| self.consensus.read(cause)) {
            return Err(why);
        }
        // The record says whether the newest backup is whole.
        if operation.at.is_some_and(|at| !record.newest().is_some_and(|newest| is_made_at(*newest, at))) {
            return result;
        }
        let failure = if is_backup { &mut record.failure } else { &mut record.check_failure };
        *failure = result.clone().err().map(|why| BackupFailure::after(failure.as_ref(), clock::now(), why));
        self.record(&state, record).await;
        result
    }

    async fn back_up(
        &self,
        state: &ClusterState,
        vault: &Vault,
        remote: &Remote,
        operation: &Operation,
        record: &mut BackupRecord,
    ) -> Result<(), String> {
        let (subject, progress) = (&operation.request.subject, watch::Sender::default());
        operation.count(&progress);
        let source = source_of(state, record);
        let has_command = matches!(source, BackupSource::Command { .. });
        let id = new_id(state, &operation.request.id);
        let order = |changed_at| BackupOrder::Save { id: id.clone(), now: clock::now(), changed_at, source: source.clone() };
        let (saved, up_to) = match subject {
            BackupSubject::Masters => {
                remote.open_or_create(vault).await?;
                // Before the snapshot of the masters, which then has at least these changes.
                let (changed_at, up_to) = self.consensus.read(|state| (state.last_change(), state.backups.changed_at));
                let order = order(changed_at);
                let (archive, sealing) = self.archive_of_masters(&vault.key).await?;
                let saved = tokio::try_join!(sealing, remote.stream(order, archive, &progress, |_| Ok(())));
                (saved.map(|((), saved)| saved), up_to)
            }
            BackupSubject::Instance { .. } => {
                // A `cmd` must not run in vain.
                let is_expected = !has_command && record.saved_at.is_some() && record.failure.is_none();
                let last_change = || self.consensus.read(|state| state.last_change());
                let save = || remote.run(order(last_change()), empty(), &progress, |_| Ok(()));
                // A `cmd` that hangs ends when a user corrects it.
                let saved = tokio::select! {
                    saved = remote.open_for(vault, is_expected, save) => saved,
                    why = self.transfers.wait_for(|now| changed_policy(state, now, subject)) => Err(why),
                };
                (saved, None)
            }
        };
        // A destination that has refused the last removal would only get more by another.
        let has_leftovers = saved.is_err() && progress.borrow().bytes > LEFTOVER_BYTES_MAX && record.prune_error.is_none();
        if has_leftovers && let Ok(Listing { mut backups, warning: None, .. }) = remote.open_and_list().await {
            let snapshots = snapshots_of(backups.iter().filter(|backup| backup.id == id && backup.is_useless()));
            record.prune_error = self.remove(state, subject, remote, &snapshots, &mut backups).await.and_then(Result::err);
        }
        let consistency = saved?.or_else(|| has_command.then(|| "cmd has written the archive".to_owned()));
        let listing = remote.list().await?.without_foreign(state);
        record.warning = record.saved_at.and_then(|before| listing.interference(before, &id));
        record.checked_at = record.checked_at.filter(|_| record.warning.is_none());
        let Listing { mut backups, warning, .. } = listing;
        let made = backups.iter().find(|backup| backup.id == id).and_then(|backup| backup.generation);
        let made = made.ok_or("the destination does not list the backup that it has accepted")?;
        operation.set_backup(made, with_unsaved_paths(state, subject, consistency));
        if *subject == BackupSubject::Masters
            && record.generations.is_empty()
            && let Some(former) = record.earlier.first().and_then(|(id, _)| vault.with_former(id))
        {
            let former = remote.beside(former.repository_of(subject));
            // The test has a short time limit.
            let retired = former.order(BackupOrder::Test { writes: false }).and_then(|()| former.order(BackupOrder::Retire));
            if let Err(why) = retired.await {
                warn!("cannot mark the backups with the former recovery key as outdated, ignoring: {why}");
            }
        }
        // A new backup shares the data of older ones, also if that is damaged.
        let doubt = warning.or_else(|| record.check_failure.is_some().then(|| "the last check has failed".to_owned()));
        (record.saved_at, record.failure, record.prune_error) = (Some(made.at), None, doubt);
        let version = state.volumes_to_back_up(subject).iter().filter_map(|volume| volume.version).max();
        record.versions.extend(version.map(|version| (made.at, version)));
        record.saved_up_to = up_to;

        // Also those for placement, which the backups of 0.2.0 have.
        let volumes = subject.owner().into_iter().flat_map(|owner| state.volumes_of(owner));
        let hosts = volumes
            .filter(|volume| !volume.is_new && state.is_volume_named(volume))
            .map(|volume| volume.id.stem())
            .chain([MASTERS_REPOSITORY])
            .collect_vec();
        let snapshots = to_forget(subject, &backups, made, &hosts, state.backup_policy(subject).keep);
        if !snapshots.is_empty() && record.prune_error.is_none() {
            // Even if the leader is lost now, the backup counts, and none is listed that is gone.
            backups.retain(|backup| !backup.snapshots().any(|snapshot| snapshots.contains(&snapshot.id)));
            set_generations(record, &backups);
            self.record(state, record.clone()).await;
            record.prune_error = self.remove(state, subject, remote, &snapshots, &mut backups).await.and_then(Result::err);
        }
        set_generations(record, &backups);
        Ok(())
    }

    /// `state`: the one with the destination that the record is about.
    pub(super) async fn record(&self, state: &ClusterState, record: BackupRecord) {
        let Some(since) = state.backups.destination.as_ref().map(|destination| destination.since) else { return };
        self.propose(BackupChange::Record { record: Box::new(record), since }).await;
    }
}

fn changed_policy(before: &ClusterState, now: &ClusterState, subject: &BackupSubject) -> Option<String> {
    let (before, now) = (before.backup_policy(subject), now.backup_policy(subject));
    (before.is_off != now.is_off || before.command != now.command).then(|| "its `backup` has been changed".to_owned())
}

fn changed_volume(before: &ClusterState, now: &ClusterState, subject: &BackupSubject) -> Option<String> {
    before.volumes_to_back_up(subject).into_iter().find_map(|volume| match now.volumes.get(&volume.id) {
        Some(same) => same.phase.changes_directory().then(|| format!("{volume} {}", same.phase)),
        None => Some(format!("{volume} has been moved, replaced or deleted")),
    })
}

fn source_of(state: &ClusterState, record: &BackupRecord) -> BackupSource {
    let subject = &record.subject;
    let BackupSubject::Instance { owner, instance } = subject else { return BackupSource::Leader };
    let policy = state.backup_policy(subject);
    let volumes =
        state.volumes_to_back_up(subject).into_iter().map(|volume| (volume.id.clone(), volume.name.clone())).collect_vec();
    let task = state.task_of_instance(owner, *instance).filter(|task| task.state == TaskState::Running);
    match (&policy.command, task, &volumes[..]) {
        (Some(line), Some(task), [volume]) => {
            BackupSource::Command { volume: volume.clone(), task: task.id.clone(), line: line.clone() }
        }
        _ => {
            let to_read = if must_read_all(record) { PartsToRead::All } else { PartsToRead::Changed };
            let max_freeze = policy.freeze_limit();
            BackupSource::Volumes { volumes, max_freeze, parts: are_in_parts(state).then_some(to_read) }
        }
    }
}
