//! Reads from the destination regularly, so that its failure is a problem long before the next backup. The result is only in memory.

use super::remote::Remote;
use super::{Backups, Reach};
use crate::agents::transfers::TransferError;
use drover_core::decide::backups::node_of;
use drover_core::model::volumes::backup::BackupSubject;
use std::time::Duration;

/// The pause after a success. With the time limit of a test, it is below two minutes.
const PAUSE: Duration = Duration::from_secs(50);

/// The pause after a failure, and while no node can test it.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

impl Backups {
    /// Never returns.
    pub(crate) async fn watch_destination(&self) {
        self.reach.send_replace(Reach::Untested);
        loop {
            let pause = if *self.reach.borrow() == Reach::Works { PAUSE } else { RETRY_PAUSE };
            tokio::time::sleep(pause).await;
            if let Some(reach) = self.probe().await {
                self.reach.send_replace(reach);
            }
        }
    }

    /// `None`: the destination was not asked. Other problems report lost nodes and keys.
    async fn probe(&self) -> Option<Reach> {
        let (vault, remote) = self.consensus.read(|state| {
            let (vault, node) = (self.vault(state).ok()?, node_of(state, &BackupSubject::Masters).ok()?);
            let remote = Remote::new(&self.agents, state, node, vault.repository_of(&BackupSubject::Masters)).ok()?;
            Some((vault, remote))
        })?;
        match remote.test_reads(&vault).await {
            Ok(()) => Some(Reach::Works),
            Err(TransferError::Failed(why) | TransferError::Repository(_, why)) => Some(Reach::Fails(why)),
            Err(TransferError::Interrupted(_) | TransferError::Stalled(_)) => None,
        }
    }
}
