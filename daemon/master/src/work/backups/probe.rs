//! Reads from the destination regularly, so that its failure is a problem long before the next backup. The result is only in memory.

use super::remote::Remote;
use super::{Backups, Reach, node_of};
use crate::agents::transfers::TransferError;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::state::ClusterState;
use std::time::Duration;

/// The pause after a success. With the time limit of a test, it is below two minutes.
const PAUSE: Duration = Duration::from_secs(50);

/// The pause after a failure, and while no node can test it.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

impl Backups {
    /// Never returns.
    pub(super) async fn probe_destination(&self) {
        loop {
            self.reach.send_replace(Reach::Untested);
            let tested = self.consensus.read(|state| state.backups.destination.clone());
            let tests = async {
                loop {
                    tokio::time::sleep(if *self.reach.borrow() == Reach::Works { PAUSE } else { RETRY_PAUSE }).await;
                    if let Some(reach) = self.probe().await {
                        self.reach.send_replace(reach);
                    }
                }
            };
            let has_changed = |state: &ClusterState| (state.backups.destination != tested).then_some(());
            tokio::select! {
                () = self.transfers.wait_for(has_changed) => {}
                _ = tests, if tested.is_some() => {}
            }
        }
    }

    /// `None`: the destination was not asked. Other problems report lost nodes and keys.
    async fn probe(&self) -> Option<Reach> {
        let (vault, remote) = self.consensus.read(|state| {
            let (vault, node) = (self.vault(state).ok()?, node_of(state, &BackupSubject::Masters).ok()?);
            let remote = Remote::new(&self.agents, node, vault.repository_of(&BackupSubject::Masters)).ok()?;
            (!state.backups.is_rehearsal).then_some((vault, remote))
        })?;
        match remote.test_reads(&vault).await {
            Ok(()) => Some(Reach::Works),
            Err(TransferError::Failed(why) | TransferError::Repository(_, why)) => Some(Reach::Fails(why)),
            Err(TransferError::Interrupted(_)) => None,
        }
    }
}
