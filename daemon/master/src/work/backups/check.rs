//! The orders with which a node checks a backup. Each error is a sentence.

use super::listing::set_generations;
use super::operation::Operation;
use super::remote::Remote;
use super::removal::{known_with, set_remaining};
use super::vault::Vault;
use crate::clock;
use drover_api::agent::{BackupOrder, BackupTarget};
use drover_api::restic::{Backup, Snapshot, is_made_at};
use drover_api::units::count;
use drover_core::model::ids::VolumeId;
use drover_core::model::volumes::backup::{BackupRecord, BackupSubject};
use drover_core::state::ClusterState;
use drover_pki::recovery::Opener;
use drover_transport::client::empty;
use itertools::Itertools;
use tokio::sync::watch;

/// The name beside which a node checks the backups of an instance without volumes. The next check removes what a power failure has left.
const SCRATCH: &str = "check";

/// Checks the backup of the operation's second, or else the newest. `present`: the repository of the present recovery key.
pub(super) async fn check(
    state: &ClusterState,
    vault: &Vault,
    present: &Remote,
    operation: &Operation,
    record: &mut BackupRecord,
) -> Result<(), String> {
    let (subject, before) = (&operation.request.subject, record.clone());
    let chosen = before.entries().find(|entry| operation.at.is_none_or(|at| is_made_at(entry.generation, at)));
    if let (Some(at), None) = (operation.at, chosen) {
        return Err(format!("its backup of {at} is no longer listed"));
    }
    let former_key = chosen.and_then(|entry| entry.former_key);
    let own = former_key.map_or_else(|| Ok(vault.clone()), |id| former(vault, id))?;
    let remote = present.beside(own.repository_of(subject));
    let listing = if former_key.is_some() { remote.list_if_any(vault).await } else { remote.open_and_list().await };
    let listing = listing?.without_foreign(state);
    listing.warning.clone().map_or(Ok(()), Err)?;
    match former_key {
        Some(_) => set_remaining(record, former_key, known_with(&before, former_key), &listing.backups),
        None => set_generations(record, &listing.backups),
    }
    // A thief of a former key could have added newer ones than those that are listed.
    let (backup, generation) = match chosen.filter(|_| operation.at.is_some() || former_key.is_some()) {
        Some(entry) => {
            let found = listing.backups.iter().find(|backup| backup.generation == Some(entry.generation));
            (
                found.ok_or_else(|| format!("the destination no longer has its backup of {}", entry.generation.at))?,
                entry.generation,
            )
        }
        None => listing.newest(None).ok_or("the destination has no backup of it")?,
    };
    operation.set_backup(generation, with_unsaved_paths(state, subject, None));
    read_all(state, &own, &remote, operation, backup).await?;
    // The first backup with a new key needs a check of its own.
    record.checked_at = former_key.is_none().then(clock::now);
    let mut notes = Vec::new();
    for (id, _) in before.earlier.iter().filter(|(id, _)| operation.at.is_none() && Some(id.as_str()) != former_key) {
        let listed = list_former(state, vault, present, id, record).await;
        notes.extend(
            listed.unwrap_or_else(|why| Some(format!("those with the former recovery key {id} cannot be listed: {why}"))),
        );
    }
    operation.set_backup(generation, with_unsaved_paths(state, subject, (!notes.is_empty()).then(|| notes.join("; "))));
    Ok(())
}

/// Adds what the backups of a subject lack to a message.
pub(super) fn with_unsaved_paths(state: &ClusterState, subject: &BackupSubject, message: Option<String>) -> Option<String> {
    let paths = subject.owner().map(|owner| state.unsaved_paths(owner)).unwrap_or_default();
    let unsaved = paths.iter().map(|path| format!("{path} is a path of the node, and not backed up"));
    Some(message.into_iter().chain(unsaved).join("; ")).filter(|message| !message.is_empty())
}

async fn read_all(
    state: &ClusterState,
    vault: &Vault,
    remote: &Remote,
    operation: &Operation,
    backup: &Backup,
) -> Result<(), String> {
    let subject = &operation.request.subject;
    let beside = state.volumes_to_back_up(subject).first().map_or_else(|| VolumeId::new(SCRATCH), |volume| volume.id.clone());
    for archive in &backup.archives {
        let progress = watch::Sender::default();
        operation.count(&progress);
        if *subject != BackupSubject::Masters {
            let target = BackupTarget::Scratch { beside: beside.clone(), is_privileged: !backup.is_of_command };
            remote.stream(read(archive, target), empty(), &progress, |_| Ok(())).await?;
        } else {
            let mut opener = Opener::new(&vault.key);
            let open = |bytes: &[u8]| opener.push(bytes).map(drop).map_err(|error| error.to_string());
            remote.stream(read(archive, BackupTarget::Leader), empty(), &progress, open).await?;
            opener.finish().map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

/// Takes the backups with a former key off the list if the destination no longer has them, and says so.
async fn list_former(
    state: &ClusterState,
    vault: &Vault,
    present: &Remote,
    id: &str,
    record: &mut BackupRecord,
) -> Result<Option<String>, String> {
    let remote = present.beside(former(vault, id)?.repository_of(&record.subject));
    let listing = remote.list_if_any(vault).await?.without_foreign(state);
    listing.warning.map_or(Ok(()), Err)?;
    let known = known_with(record, Some(id)).to_vec();
    set_remaining(record, Some(id), &known, &listing.backups);
    let gone = known.len().saturating_sub(known_with(record, Some(id)).len());
    Ok((gone > 0)
        .then(|| format!("the destination no longer has {} with the former recovery key {id}", count(gone as u64, "backup"))))
}

fn former(vault: &Vault, id: &str) -> Result<Vault, String> {
    vault.with_former(id).ok_or_else(|| format!("the masters no longer have the recovery key {id}"))
}

fn read(archive: &Snapshot, target: BackupTarget) -> BackupOrder {
    BackupOrder::Read { snapshot: archive.id.clone(), file: archive.file().to_owned(), target }
}
