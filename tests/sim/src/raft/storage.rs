//! The log and the state machine of a simulated master. The world writes the disk, and applies the entries.

use super::host::{Entry, Host, LogId, PersistentState, RaftSnapshot, Snapshot, Step, Types};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder};
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;
use tokio::sync::oneshot;

type Meta = SnapshotMetaOf<Types>;

impl Host {
    /// Changes the persistent state. `on_synced` is called when the change is on disk.
    fn write(&self, change: impl FnOnce(&mut PersistentState), on_synced: impl FnOnce() + Send + 'static) {
        let mut process = self.lock();
        change(&mut process.persistent);
        process.unsynced.push(Box::new(on_synced));
    }

    async fn write_and_wait(&self, change: impl FnOnce(&mut PersistentState)) -> io::Result<()> {
        let (sender, synced) = oneshot::channel();
        self.write(change, || sender.send(()).unwrap_or_default());
        synced.await.map_err(io::Error::other)
    }
}

impl RaftLogReader<Types> for Host {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        let process = self.lock();
        let entries = process.persistent.log.range((range.start_bound().cloned(), range.end_bound().cloned()));
        Ok(entries.map(|(_, entry)| EntryOf::<Types>::clone(entry)).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.lock().persistent.vote)
    }
}

impl RaftLogStorage<Types> for Host {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let PersistentState { purged, log, .. } = &self.lock().persistent;
        Ok(LogState { last_purged_log_id: *purged, last_log_id: log.values().next_back().map(|last| last.log_id).or(*purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.write_and_wait(|persistent| persistent.vote = Some(*vote)).await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>>>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        let entries = entries.into_iter().map(|entry| (entry.log_id.index, Arc::new(entry)));
        self.write(|persistent| persistent.log.extend(entries), || callback.io_completed(Ok(())));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.write(|persistent| persistent.log.retain(|index, _| Some(*index) <= last.map(|last| last.index)), || ());
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let purge = |persistent: &mut PersistentState| {
            persistent.log.retain(|index, _| *index > upto.index);
            persistent.purged = Some(upto);
        };
        self.write(purge, || ());
        Ok(())
    }
}

/// Passes what is committed to the world.
pub(super) struct Machine {
    host: Host,
    applied: Meta,
}

impl Machine {
    pub(super) fn new(host: Host) -> Self {
        let applied = host.lock().persistent.snapshot.as_ref().map(|snapshot| snapshot.meta.clone()).unwrap_or_default();
        Self { host, applied }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Arc<Snapshot>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembershipOf<Types>)> {
        Ok((self.applied.last_log_id, self.applied.last_membership.clone()))
    }

    async fn apply<S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin>(&mut self, mut entries: S) -> io::Result<()> {
        while let Some((entry, responder)) = entries.try_next().await? {
            let log_id = Some(entry.log_id);
            self.applied.last_log_id = log_id;
            let commands = match entry.payload {
                EntryPayload::Normal(commands) => commands,
                EntryPayload::Blank => Entry::default(),
                EntryPayload::Membership(first) => {
                    self.applied.last_membership = StoredMembershipOf::<Types>::new(log_id, first);
                    continue;
                }
            };
            self.host.lock().steps.push_back(Step::Apply(entry.log_id.index, commands));
            responder.into_iter().for_each(|responder| responder.send(()));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let (sender, snapshot) = oneshot::channel();
        self.host.lock().steps.push_back(Step::TakeSnapshot(sender));
        Builder { host: self.host.clone(), meta: self.applied.clone(), snapshot }
    }

    async fn install_snapshot(&mut self, meta: &Meta, snapshot: Arc<Snapshot>) -> io::Result<()> {
        let stored = RaftSnapshot { meta: meta.clone(), snapshot: snapshot.clone() };
        self.host.write_and_wait(|persistent| persistent.snapshot = Some(stored)).await?;
        self.applied = meta.clone();
        self.host.lock().steps.push_back(Step::Install(snapshot));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        Ok(self.host.lock().persistent.snapshot.clone())
    }
}

pub(super) struct Builder {
    host: Host,
    meta: Meta,
    snapshot: oneshot::Receiver<Snapshot>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Arc<Snapshot>;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let snapshot = Arc::new((&mut self.snapshot).await.map_err(io::Error::other)?);
        let built = RaftSnapshot { meta: self.meta.clone(), snapshot };
        let store = |persistent: &mut PersistentState| {
            if persistent.snapshot().is_none_or(|installed| installed.index < built.snapshot.index) {
                persistent.snapshot = Some(built.clone());
            }
        };
        self.host.write_and_wait(store).await?;
        Ok(built)
    }
}
