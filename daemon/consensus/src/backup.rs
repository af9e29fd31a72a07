//! Snapshots for backups. `drover cluster snapshot save` writes the snapshot after the cluster's certificate authority.

use std::io;

use drover_transport::client::Body;
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftStateMachine;

use crate::handle::Consensus;
use crate::wire;

impl Consensus {
    /// Returns a snapshot file that contains at least every entry that is applied on this master now, and the index of its last.
    ///
    /// # Errors
    /// This master has not caught up since its start, consensus has stopped, or the snapshot cannot be written or read.
    pub async fn backup(&self) -> io::Result<(u64, Body)> {
        if !self.catches_up().await {
            return Err(io::Error::other("this master has not caught up with the cluster since its start"));
        }
        let wanted = *self.applied().borrow();
        let mut metrics = self.inner.raft.metrics();
        while metrics.borrow_and_update().snapshot.is_none_or(|end| end.index < wanted) {
            if self.inner.snapshots.is_disk_full() {
                return self.backup_from_memory().await;
            }
            // Has no effect while a snapshot is being written.
            self.inner.raft.trigger().snapshot().await.map_err(io::Error::other)?;
            metrics.changed().await.map_err(io::Error::other)?;
        }
        let newest = self.inner.snapshots.newest()?.ok_or_else(|| io::Error::other("there is no snapshot"))?;
        Ok((
            newest.meta.last_log_id.map_or(0, |last| last.index),
            wire::file_body(None, tokio::fs::File::from_std(newest.snapshot.file)),
        ))
    }

    /// On a full disk no snapshot is written, and a backup matters most.
    async fn backup_from_memory(&self) -> io::Result<(u64, Body)> {
        let builder = self.inner.raft.with_state_machine(|machine| Box::pin(machine.get_snapshot_builder()));
        let builder = builder.await.map_err(io::Error::other)?;
        let (index, file) = tokio::task::spawn_blocking(move || builder.in_memory()).await?;
        Ok((index, wire::file_body(None, io::Cursor::new(file))))
    }
}
