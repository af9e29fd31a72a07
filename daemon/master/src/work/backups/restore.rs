//! Carries out a restore whose imports have been proposed.

use super::Backups;
use super::operation::{CANCELLED, Operation};
use super::remote::Remote;
use super::steps::read;
use crate::work::volume_transfers::place_of_copy;
use drover_api::agent::{BackupTarget, TransferProgress};
use drover_api::restic::Snapshot;
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::{Phase, Transfer};
use drover_core::state::ClusterState;
use drover_transport::client::{empty, full};
use tokio::sync::watch;

/// A volume that a restore replaces or creates.
pub(crate) struct Replaced {
    pub(crate) volume: Volume,
    pub(crate) transfer: Transfer,
    /// `None`: it becomes empty.
    pub(crate) archive: Option<Snapshot>,
    /// Keeps the import from being aborted.
    pub(crate) progress: watch::Sender<TransferProgress>,
}

impl Backups {
    /// Restores the archives, and then switches all volumes. They have one transfer. The error is a sentence.
    pub(crate) async fn restore(
        &self,
        operation: &Operation,
        remote: Remote,
        volumes: Vec<Replaced>,
        is_privileged: bool,
    ) -> Result<(), String> {
        let Some(Replaced { volume: first, transfer, .. }) = volumes.first() else { return Ok(()) };
        let receive = async {
            for one in &volumes {
                self.receive(&remote, one, is_privileged).await?;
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
            () = operation.cancellation.cancelled() => Some(CANCELLED.to_owned()),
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

    /// Writes the new directory of a volume.
    async fn receive(&self, remote: &Remote, replaced: &Replaced, is_privileged: bool) -> Result<(), String> {
        let (place, progress) = (place_of_copy(&replaced.volume, &replaced.transfer), &replaced.progress);
        let Some(archive) = &replaced.archive else {
            let imported = self.agents.import_volume(&place, None, false, full(empty_archive()), progress).await;
            return imported.map(drop).map_err(|error| error.to_string());
        };
        let record = place.record.expect("a new directory has a record");
        remote
            .stream(read(archive, BackupTarget::Volume { record, is_privileged }), empty(), progress, |_| Ok(()))
            .await
            .map(drop)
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
