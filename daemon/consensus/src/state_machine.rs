//! The Raft state machine: applies entries to the replicated state, publishes the events, writes snapshots.
//!
//! The state is in memory, behind a lock. `apply` holds the lock for one entry at a time, readers while they read. After a restart the state
//! is rebuilt from the newest snapshot and the log.

use std::io;
use std::sync::{Arc, RwLock, RwLockReadGuard};

use drover_core::state::{ClusterState, Command, Replaced, check_supported};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use tokio::sync::watch;

use crate::computing::{LARGE_ENTRY, computing};
use crate::events::EventLog;
use crate::progress::{Observer, Progress};
use crate::snapshot::{Content, Snapshot, SnapshotDir, SnapshotFile};
use crate::types::{Entry, EntryCommands, EntryResults, LogId, SnapshotMeta, StoredMembership, Types};

pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// Number of entries applied before the task yields to others.
const ENTRIES_PER_YIELD: usize = 32;

/// The part of the state machine that readers share.
#[derive(Debug)]
pub(crate) struct SharedState {
    state: RwLock<ClusterState>,
    pub(crate) events: EventLog,
    /// Index of the last applied entry. Changes only while the state is locked, so a reader of both sees matching values.
    pub(crate) applied: watch::Sender<u64>,
}

impl SharedState {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, ClusterState> {
        self.state.read().expect("apply is total: it does not panic")
    }

    /// Clones the state. Returns it after the index of the last applied entry.
    pub(crate) fn copy(&self) -> (u64, ClusterState) {
        let state = self.read();
        (*self.applied.borrow(), state.clone())
    }
}

/// The state machine. openraft owns it.
pub(crate) struct StateMachine {
    shared: Arc<SharedState>,
    snapshots: SnapshotDir,
    applied: Option<LogId>,
    membership: StoredMembership,
    observer: Observer,
}

impl StateMachine {
    /// Starts with the state of a snapshot, or an empty one.
    pub(crate) fn new(
        snapshots: SnapshotDir,
        newest: Option<Content>,
        events_max: usize,
        observer: Observer,
    ) -> (Self, Arc<SharedState>) {
        let (meta, state) = newest.map(|content| (content.meta, content.state)).unwrap_or_default();
        let index = meta.last_log_id.map_or(0, |last| last.index);
        observer(Progress::Restored { index, state: &state });
        let shared = Arc::new(SharedState {
            state: RwLock::new(state),
            events: EventLog::new(events_max, index),
            applied: watch::Sender::new(index),
        });
        (
            Self { shared: shared.clone(), snapshots, applied: meta.last_log_id, membership: meta.last_membership, observer },
            shared,
        )
    }

    fn apply_entry(&mut self, entry: Entry) -> io::Result<EntryResults> {
        let index = entry.log_id.index;
        let outcome = match entry.payload {
            EntryPayload::Blank => self.skip(index),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership);
                self.skip(index)
            }
            EntryPayload::Normal(payload) => self.apply_commands(entry.log_id, &payload)?,
        };
        self.applied = Some(entry.log_id);
        Ok(outcome)
    }

    /// Applies an entry without commands.
    fn skip(&self, index: u64) -> EntryResults {
        let _state = self.shared.state.write().expect("apply is total: it does not panic");
        (self.observer)(Progress::Entry(index));
        self.shared.events.publish(index, Vec::new());
        self.shared.applied.send_replace(index);
        EntryResults::default()
    }

    fn apply_commands(&mut self, log_id: LogId, payload: &EntryCommands) -> io::Result<EntryResults> {
        let mut commands = payload.batch.take_commands();
        // A master that does not support the version which this entry sets must not apply it: it could not read the next entries.
        let version = self.shared.read().version_after(&commands);
        check_supported(version.0.max(payload.version)).map_err(|too_new| {
            io::Error::other(format!("the log cannot be followed beyond entry {}: {too_new}", log_id.index - 1))
        })?;
        let mut events = Vec::new();
        let mut results = Vec::with_capacity(payload.batch.len());
        let mut apply = |state: &mut ClusterState| {
            for command in commands.drain(..) {
                let before = matches!(command, Command::By { .. }).then(|| Replaced::by(&command, state));
                let applied = state.apply(&command);
                (self.observer)(Progress::Command { before: before.as_ref(), after: state, events: &applied.events });
                events.extend(applied.events);
                results.push(applied.result);
            }
        };
        // Readers would block the threads of the runtime while they wait for the lock. So a large entry is applied to a copy.
        let bytes = payload.batch.bytes();
        let changed = (bytes > LARGE_ENTRY).then(|| {
            let mut copy = self.shared.read().clone();
            computing(bytes, || apply(&mut copy));
            copy
        });
        let mut state = self.shared.state.write().expect("apply is total: it does not panic");
        match changed {
            Some(changed) => *state = changed,
            None => apply(&mut state),
        }
        (self.observer)(Progress::Entry(log_id.index));
        self.shared.events.publish(log_id.index, events);
        self.shared.applied.send_replace(log_id.index);
        drop(state);
        Ok(EntryResults { results })
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        let mut count = 0;
        while let Some((entry, responder)) = entries.try_next().await? {
            let results = self.apply_entry(entry)?;
            if let Some(responder) = responder {
                responder.send(results);
            }
            count += 1;
            if count % ENTRIES_PER_YIELD == 0 {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// On a full disk a snapshot would use up the reserve, and its failure would stop the master.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        if force || !self.snapshots.is_disk_full() { Some(self.get_snapshot_builder().await) } else { None }
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            state: self.shared.read().clone(),
            meta: SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() },
            snapshots: self.snapshots.clone(),
            observer: Arc::clone(&self.observer),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let (snapshots, end) = (self.snapshots.clone(), meta.clone());
        let state = tokio::task::spawn_blocking(move || snapshots.install(&end, snapshot)).await??;
        let index = meta.last_log_id.map_or(0, |last| last.index);
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        let mut current = self.shared.state.write().expect("apply is total: it does not panic");
        let before = std::mem::replace(&mut *current, state);
        (self.observer)(Progress::Restored { index, state: &current });
        self.shared.events.reset(index);
        self.shared.applied.send_replace(index);
        drop(current);
        // Freeing a large state takes time: not while the lock is held.
        drop(before);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.newest()?)
    }
}

/// Writes a snapshot of a copy of the state, while the state machine applies further entries.
pub(crate) struct Builder {
    state: ClusterState,
    meta: SnapshotMeta,
    snapshots: SnapshotDir,
    observer: Observer,
}

impl Builder {
    /// The index of the last entry, and the bytes of the snapshot file. Blocks.
    pub(crate) fn in_memory(&self) -> (u64, Vec<u8>) {
        (self.meta.last_log_id.map_or(0, |last| last.index), self.snapshots.in_memory(&self.meta, &self.state))
    }
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let state = std::mem::take(&mut self.state);
        let (meta, snapshots, observer) = (self.meta.clone(), self.snapshots.clone(), Arc::clone(&self.observer));
        let write = move || {
            observer(Progress::BeforeSnapshot);
            snapshots.write(&meta, &state)
        };
        tokio::task::spawn_blocking(write).await??;
        let newest = self.snapshots.newest()?.ok_or_else(|| io::Error::other("the snapshot just written is missing"))?;
        // openraft purges the log up to the index returned here. A newer snapshot may have been installed in the meantime.
        Ok(Snapshot { meta: self.meta.clone(), ..newest })
    }
}

#[cfg(test)]
mod tests;
