//! Has nodes read the backups of a restore into new directories. A node continues that without a leader, so an order that is repeated after
//! an election only follows what is in progress.

use super::Backups;
use super::operation::Operation;
use super::remote::Remote;
use crate::agents::transfers::TransferError;
use crate::work::volume_transfers::{Interruptions, place_of_copy};
use drover_api::agent::{BackupOrder, BackupTarget, TransferProgress};
use drover_core::model::volumes::restore::{Archive, Restore, RestoreStep};
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::Transfer;
use drover_transport::client::{empty, full};
use futures_util::future::{Either, select, try_join_all};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::watch;

/// The restore of one instance, while this leader follows it.
pub(super) struct Reading {
    pub(super) operation: Arc<Operation>,
    pub(super) restore: Arc<Restore>,
    pub(super) transfer: Transfer,
    pub(super) volumes: Vec<Volume>,
    /// For each of the volumes.
    progress: Vec<watch::Sender<TransferProgress>>,
}

impl Backups {
    /// Reads the backups of a transfer, and then stops the tasks of all its instances together.
    pub(crate) async fn restore(&self, transfer: String) {
        let volumes = self.consensus.copy().1.volumes_in_transfer(&transfer).cloned().collect_vec();
        let readings = self.readings(volumes, true);
        self.add_all(readings.iter().map(|one| Arc::clone(&one.operation)));
        // Then they are no longer listed, and the state says how far the restore is.
        let _unless_finished = readings.iter().map(|one| one.operation.fail_on_drop()).collect_vec();
        let change = match self.read_all(&readings).await {
            Ok(()) => VolumeChange::StopTasks { transfer },
            Err(error) => VolumeChange::Abort { transfer, why: error.to_string() },
        };
        self.transfers.conclude(change).await;
    }

    /// One for each instance of these volumes.
    pub(super) fn readings(&self, volumes: Vec<Volume>, is_in_state: bool) -> Vec<Reading> {
        let reading = |volumes: Vec<Volume>| {
            let status = volumes.first()?.restore_status(RestoreStep::Reading)?;
            let transfer = volumes.first()?.phase.transfer()?.clone();
            let (restore, operation) = (transfer.restore.clone()?, Arc::new(Operation::of_restore(status, is_in_state)));
            let progress = volumes.iter().map(|volume| self.transfers.track(transfer.copy_of(&volume.id))).collect_vec();
            progress.iter().for_each(|progress| operation.count(progress));
            Some(Reading { operation, restore, transfer, volumes, progress })
        };
        let sorted = volumes.into_iter().sorted_by_key(Volume::backup_subject).chunk_by(Volume::backup_subject);
        sorted.into_iter().filter_map(|(_, volumes)| reading(volumes.collect_vec())).collect_vec()
    }

    pub(super) async fn read_all(&self, readings: &[Reading]) -> Result<(), TransferError> {
        let read = |reading| async move {
            self.read(reading).await.map_err(|error| match readings {
                [_] => error,
                _ => TransferError::Failed(format!("for {}, {error}", reading.operation.request.subject)),
            })
        };
        try_join_all(readings.iter().map(read)).await.map(drop)
    }

    /// Writes the new directories of one instance, while its node fetches what that needs.
    async fn read(&self, reading: &Reading) -> Result<(), TransferError> {
        let leaving = reading.volumes.iter().filter(|volume| volume.agent != reading.transfer.to || reading.transfer.is_first);
        let leaving = leaving.cloned().collect_vec();
        let fetch = async {
            // Data may be restored for a version that cannot start.
            if let Err(why) = self.transfers.prefetch(&leaving, &reading.transfer, &mut BTreeSet::new()).await {
                tracing::warn!("the restore of {} continues, ignoring: {why}", reading.operation.request.subject);
            }
        };
        match select(pin!(self.read_volumes(reading)), pin!(fetch)).await {
            Either::Left((Ok(()), fetch)) if leaving.iter().any(|volume| volume.phase.allows_tasks()) => {
                fetch.await;
                Ok(())
            }
            // An instance that is down loses nothing if it waits for the rest of the fetch itself.
            Either::Left((read, _)) => read,
            Either::Right(((), read)) => read.await,
        }
    }

    async fn read_volumes(&self, reading: &Reading) -> Result<(), TransferError> {
        let mut interruptions = Interruptions::default();
        for (volume, progress) in reading.volumes.iter().zip(&reading.progress) {
            while let Err(error) = self.read_volume(reading, volume, progress).await {
                // The node has waited long enough, and would only continue to wait.
                if let TransferError::Stalled(_) = error {
                    return Err(error);
                }
                interruptions.pause(volume, error).await?;
            }
        }
        Ok(())
    }

    async fn read_volume(
        &self,
        reading: &Reading,
        volume: &Volume,
        progress: &watch::Sender<TransferProgress>,
    ) -> Result<(), TransferError> {
        let place = place_of_copy(volume, &reading.transfer);
        let Some(Archive { snapshot, file }) = reading.restore.archives.get(&volume.name).cloned() else {
            return self.agents.import_volume(&place, None, false, full(empty_archive()), progress).await.map(drop);
        };
        let record = place.record.expect("a new directory has a record");
        let target = BackupTarget::Volume { record, is_privileged: reading.restore.is_privileged };
        let remote = self.remote_of(reading).await?;
        remote.run(BackupOrder::Read { snapshot, file, target }, empty(), progress, |_| Ok(())).await.map(drop)
    }

    async fn remote_of(&self, Reading { operation, restore, transfer, .. }: &Reading) -> Result<Remote, TransferError> {
        let (_, state) = self.consensus.copy();
        // A new leader may have to get the key of the secrets from another master.
        if let Some(destination) = &state.backups.destination {
            self.keys.look_for(&destination.settings.key).await;
        }
        let vault = self.vault(&state).map_err(TransferError::Interrupted)?;
        let vault = if vault.key.id() == restore.key_id { Some(vault) } else { vault.with_former(&restore.key_id) };
        let vault = vault.ok_or_else(|| TransferError::Failed("the destination of backups has changed".to_owned()))?;
        let node =
            state.agents.get(&transfer.to).ok_or_else(|| TransferError::Failed(format!("{} was removed", transfer.host)))?;
        Ok(Remote::new(&self.agents, &state, node, vault.repository_of(&restore.source))
            .map_err(TransferError::Failed)?
            .serving(operation))
    }
}

/// A tar archive of a directory like that of a new volume.
fn empty_archive() -> Vec<u8> {
    let (mut header, mut archive) = (tar::Header::new_gnu(), tar::Builder::new(Vec::new()));
    header.set_entry_type(tar::EntryType::Directory);
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    archive.append_data(&mut header, ".", std::io::empty()).and_then(|()| archive.into_inner()).expect("memory can be written")
}
