//! The Raft state machine: applies entries to the replicated state, publishes the events, writes snapshots.
//!
//! The state is in memory, behind a lock. `apply` holds the lock for one entry at a time, readers while they read. After a restart the state
//! is rebuilt from the newest snapshot and the log.

use std::io;
use std::sync::{Arc, RwLock, RwLockReadGuard};

use drover_core::state::{ClusterState, Command, Replaced, check_supported};
use openraft::storage::RaftStateMachine;
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder, StorageIOError};
use tokio::sync::watch;

use crate::computing::{LARGE, computing};
use crate::events::EventLog;
use crate::files::StoreError;
use crate::progress::{Observer, Progress};
use crate::snapshot::{Content, SnapshotDir};
use crate::tasks;
use crate::types::{
    Entry, EntryCommands, EntryResults, LogId, SnapshotFile, SnapshotMeta, StorageError, StoredMembership, Types,
};

/// Number of entries applied before the task yields to others.
const ENTRIES_PER_YIELD: usize = 32;

type Snapshot = openraft::Snapshot<Types>;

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

    fn apply_entry(&mut self, entry: Entry) -> Result<EntryResults, StorageError> {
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

    fn apply_commands(&mut self, log_id: LogId, payload: &EntryCommands) -> Result<EntryResults, StorageError> {
        // A master that does not support the version which this entry sets must not apply it: it could not read the next entries.
        let version = self.shared.read().version_after(payload.batch.commands());
        check_supported(version.0.max(payload.version)).map_err(|too_new| {
            let error = io::Error::other(format!("the log cannot be followed beyond entry {}: {too_new}", log_id.index - 1));
            StorageError::from(StorageIOError::apply(log_id, &error))
        })?;
        let mut events = Vec::new();
        let mut results = Vec::with_capacity(payload.batch.commands().len());
        let mut apply = |state: &mut ClusterState| {
            for command in payload.batch.commands() {
                let before = matches!(command, Command::By { .. }).then(|| Replaced::by(command, state));
                let applied = state.apply(command);
                let (index, before) = (log_id.index, before.as_ref());
                (self.observer)(Progress::Command { index, before, after: state, events: &applied.events });
                events.extend(applied.events);
                results.push(applied.result);
            }
        };
        // Readers would block the threads of the runtime while they wait for the lock. So a large entry is applied to a copy.
        let bytes = payload.batch.bytes();
        let changed = (bytes > LARGE).then(|| {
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

fn newest(snapshots: &SnapshotDir) -> Result<Option<Snapshot>, StorageError> {
    let newest = snapshots.newest().map_err(snapshot_error(ErrorVerb::Read))?;
    Ok(newest.map(|(meta, file)| Snapshot { meta, snapshot: Box::new(file) }))
}

fn snapshot_error(verb: ErrorVerb) -> impl FnOnce(StoreError) -> StorageError {
    move |error| StorageIOError::new(ErrorSubject::Snapshot(None), verb, &io::Error::from(error)).into()
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<EntryResults>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut outcomes = Vec::new();
        for (at, entry) in entries.into_iter().enumerate() {
            outcomes.push(self.apply_entry(entry)?);
            if at % ENTRIES_PER_YIELD == ENTRIES_PER_YIELD - 1 {
                tokio::task::yield_now().await;
            }
        }
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            state: self.shared.read().clone(),
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
                snapshot_id: self.applied.map_or_else(|| "empty".to_owned(), |applied| applied.to_string()),
            },
            snapshots: self.snapshots.clone(),
            observer: Arc::clone(&self.observer),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError> {
        self.snapshots.incoming().map(Box::new).map_err(snapshot_error(ErrorVerb::Write))
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Box<SnapshotFile>) -> Result<(), StorageError> {
        let state = match snapshot.decoded_state {
            Some(state) => state,
            // Only openraft's test suite installs a snapshot that was not received by `serve`.
            None => {
                let (_, received) = self.snapshots.receive(*snapshot).map_err(snapshot_error(ErrorVerb::Write))?;
                received.decoded_state.expect("`receive` has decoded it")
            }
        };
        let index = meta.last_log_id.map_or(0, |last| last.index);
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        let mut current = self.shared.state.write().expect("apply is total: it does not panic");
        let before = std::mem::replace(&mut *current, *state);
        (self.observer)(Progress::Restored { index, state: &current });
        self.shared.events.reset(index);
        self.shared.applied.send_replace(index);
        drop(current);
        // Freeing a large state takes time: not while the lock is held.
        drop(before);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        newest(&self.snapshots)
    }
}

/// Writes a snapshot of a copy of the state, while the state machine applies further entries.
pub(crate) struct Builder {
    state: ClusterState,
    meta: SnapshotMeta,
    snapshots: SnapshotDir,
    observer: Observer,
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        let state = std::mem::take(&mut self.state);
        let (meta, snapshots, observer) = (self.meta.clone(), self.snapshots.clone(), Arc::clone(&self.observer));
        let write = move || {
            observer(Progress::BeforeSnapshot);
            snapshots.write(&meta, &state)
        };
        tasks::blocking(write)
            .await
            .map_err(|error| StorageIOError::write_snapshot(Some(self.meta.signature()), &error))?
            .map_err(snapshot_error(ErrorVerb::Write))?;
        let newest = newest(&self.snapshots)?.ok_or_else(|| {
            let error = io::Error::other("the snapshot just written is missing");
            StorageError::from(StorageIOError::read_snapshot(Some(self.meta.signature()), &error))
        })?;
        // openraft purges the log up to the index returned here. A newer snapshot that openraft has not got yet may be on disk already.
        Ok(Snapshot { meta: self.meta.clone(), ..newest })
    }
}

#[cfg(test)]
#[path = "state_machine_tests.rs"]
mod tests;
