//! openraft's log store. Entries are stored as JSON in the [`wal`](crate::wal), and the latest are cached in memory.
//!
//! ```text
//! Raft core ──append──► cache ──► replication, state machine
//!               └─────► writer thread ──fdatasync──► locations; tells the Raft core
//! ```
//!
//! One thread, `drover-wal`, executes all writes in order: append, truncate, purge and vote. It ends when the last [`LogStore`] is dropped.
//! The core does not wait for an append, so the leader sends an entry while it syncs it, and appends that queue up share one sync.
//! After a write has failed, the content of the disk is unknown. So every further write fails too, until the log is opened again.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock, mpsc};
use std::time::Instant;

use openraft::RaftLogReader;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use tokio::sync::oneshot;

use crate::files::{self, LogIdentity, StoreError};
use crate::metrics;
use crate::types::{self, Entry, LogId, Types, Vote};

use crate::wal::{self, EntryLocation, Opened, Wal};

/// Size limit of the cache, in bytes of JSON. Replication and `apply` find nearly all entries in it.
const CACHE_BYTES: usize = 2 << 20;

/// Number of entries that are cached whatever their size: those in flight.
const CACHE_ENTRIES_MIN: usize = 2;

/// Size limit of the entries in one message to a follower. A single entry may be larger.
const REPLICATION_BYTES: u64 = 1 << 20;

/// The Raft core waits for the disk when more bytes than this are not written yet. Otherwise a leader with a slow disk would fill its memory.
const UNWRITTEN_BYTES_MAX: usize = 4 << 20;

// Names of the small files next to the log. Each also has a kind, such as "raft log". It is stored in the file's header, and
// checked when the file is read.

/// A file without content. Written last by [`create`]: it exists if the log is complete.
pub(crate) const LOG_MARKER: &str = "raft.json";
/// The last vote.
pub(crate) const VOTE: &str = "vote";
/// The id of the last purged entry.
pub(crate) const PURGED: &str = "purged";

/// The log as openraft uses it. Clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    in_memory: Arc<RwLock<InMemoryLog>>,
    writes: mpsc::Sender<Write>,
    /// For error messages.
    dir: Arc<Path>,
}

/// The part of the log that is in memory.
struct InMemoryLog {
    vote: Option<Vote>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// Index of the first entry in `locations`.
    first: u64,
    locations: VecDeque<EntryLocation>,
    /// Number of entries after those in `locations`. They are only in the cache.
    unwritten: usize,
    /// The latest entries, each with its approximate length.
    cache: VecDeque<(Entry, usize)>,
    cached_bytes: usize,
    appended_bytes: u64,
}

/// A queued write.
struct Write {
    operation: Operation,
    reply: Box<dyn FnOnce(io::Result<()>) + Send>,
}

enum Operation {
    Append(Vec<Entry>),
    /// Removes the entries from this index on.
    Truncate(u64),
    Purge(LogId),
    Vote(Vote),
    /// Only waits for the writes before it.
    Flush,
}

/// Whether the directory contains a log. Fails if that is another master's.
pub(crate) fn exists(dir: &Path, identity: LogIdentity) -> Result<bool, StoreError> {
    Ok(files::read_with_checksum(&dir.join(LOG_MARKER), "raft log", Some(identity))?.is_some())
}

/// Creates an empty log.
pub(crate) fn create(dir: &Path, identity: LogIdentity) -> Result<(), StoreError> {
    Wal::create(dir, identity)?;
    files::write_with_checksum(&dir.join(LOG_MARKER), "raft log", identity, b"")
}

/// Opens the log and starts the writer thread. The thread keeps `lock`, the file from [`wal::lock`], so that no other process
/// opens the log. The receiver resolves when the thread has ended.
pub(crate) fn open(
    dir: &Path,
    identity: LogIdentity,
    lock: File,
    segment_bytes: u64,
) -> Result<(LogStore, oneshot::Receiver<()>), StoreError> {
    // Whatever is read from here on must survive a power cut, also a vote that was renamed into place just before a crash.
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(StoreError::io("sync", dir))?;
    let (vote, purged) = read_vote_and_purged(dir, identity)?;
    let first_kept = first_kept(dir, purged)?;
    let Opened { wal, first, locations } = Wal::open(dir, identity, first_kept, segment_bytes)?;
    let appended_bytes = locations.iter().map(|location| u64::from(location.length())).sum();
    let (cache, cached_bytes) = (VecDeque::new(), 0);
    let mut in_memory =
        InMemoryLog { vote, purged, last: purged, first, locations, unwritten: 0, cache, cached_bytes, appended_bytes };
    if let Some(location) = in_memory.locations.back() {
        let bytes = wal::read(std::slice::from_ref(location))?;
        in_memory.last = Some(decode(dir, &bytes[0])?.log_id);
    }
    let in_memory = Arc::new(RwLock::new(in_memory));
    let (writes, queue) = mpsc::channel();
    let writer = Writer { wal, dir: dir.to_owned(), identity, in_memory: in_memory.clone(), failure: None, _lock: lock };
    let (thread_end, ended) = oneshot::channel::<()>();
    std::thread::Builder::new()
        .name("drover-wal".to_owned())
        .spawn(move || {
            writer.run(&queue);
            drop(thread_end);
        })
        .map_err(StoreError::io("start the writer of", dir))?;
    Ok((LogStore { in_memory, writes, dir: dir.into() }, ended))
}

/// For `drover cluster recover`: makes the log start after entry `last`, in a new term. The master must not be running.
pub(crate) fn restart_after(dir: &Path, identity: LogIdentity, last: LogId) -> Result<(), StoreError> {
    let (vote, _) = read_vote_and_purged(dir, identity)?;
    let term = vote.map_or(0, |vote| vote.leader_id.term).max(last.leader_id.term);
    write_value(dir, identity, VOTE, "vote", &Vote::new(term + 1, identity.node))?;
    write_value(dir, identity, PURGED, "purge mark", &last)
}

/// Reads the last vote, and the last purged entry.
pub(crate) fn read_vote_and_purged(dir: &Path, identity: LogIdentity) -> Result<(Option<Vote>, Option<LogId>), StoreError> {
    Ok((read_value(&dir.join(VOTE), "vote", identity)?, read_value(&dir.join(PURGED), "purge mark", identity)?))
}

/// Index of the first entry that is not purged.
pub(crate) fn first_kept(dir: &Path, purged: Option<LogId>) -> Result<u64, StoreError> {
    let Some(purged) = purged else { return Ok(0) };
    let out_of_range = || StoreError::corrupt(&dir.join(PURGED), 0, "the index is out of range");
    purged.index.checked_add(1).ok_or_else(out_of_range)
}

fn read_value<T: serde::de::DeserializeOwned>(path: &Path, kind: &str, identity: LogIdentity) -> Result<Option<T>, StoreError> {
    let Some(bytes) = files::read_with_checksum(path, kind, Some(identity))? else { return Ok(None) };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| StoreError::corrupt(path, 0, error.to_string()))
}

fn write_value(
    dir: &Path,
    identity: LogIdentity,
    name: &str,
    kind: &str,
    value: &impl serde::Serialize,
) -> Result<(), StoreError> {
    let bytes = drover_core::model::json::to_vec(value);
    files::write_with_checksum(&dir.join(name), kind, identity, &bytes)
}

/// Decodes an entry. Fails if it is of a later version, even if it could be decoded.
pub(crate) fn decode(dir: &Path, bytes: &[u8]) -> Result<Entry, StoreError> {
    let entry: Entry = serde_json::from_slice(bytes).map_err(|error| match types::too_new(bytes) {
        Some(too_new) => StoreError::TooNew { path: dir.to_owned(), too_new },
        None => StoreError::corrupt(dir, 0, format!("an entry of the log cannot be read: {error}")),
    })?;
    let known = types::check_entry_version(&entry);
    known.map_err(|too_new| StoreError::TooNew { path: dir.to_owned(), too_new })?;
    Ok(entry)
}

struct Writer {
    wal: Wal,
    dir: PathBuf,
    identity: LogIdentity,
    in_memory: Arc<RwLock<InMemoryLog>>,
    /// The first failed write.
    failure: Option<String>,
    _lock: File,
}

impl Writer {
    fn run(mut self, queue: &mpsc::Receiver<Write>) {
        let mut deferred = None;
        while let Some(Write { mut operation, reply }) = deferred.take().or_else(|| queue.recv().ok()) {
            let mut replies = vec![reply];
            while let (Operation::Append(entries), None) = (&mut operation, &deferred) {
                match queue.try_recv() {
                    Ok(Write { operation: Operation::Append(more), reply }) => {
                        entries.extend(more);
                        replies.push(reply);
                    }
                    Ok(other) => deferred = Some(other),
                    Err(_) => break,
                }
            }
            let result = match &self.failure {
                Some(failure) => Err(format!("an earlier write failed: {failure}")),
                None => self.execute(operation).map_err(|error| self.failure.insert(error.with_source()).clone()),
            };
            for reply in replies {
                reply(result.clone().map_err(io::Error::other));
            }
        }
    }

    fn execute(&mut self, operation: Operation) -> Result<(), StoreError> {
        match operation {
            Operation::Append(entries) => self.append(&entries),
            Operation::Truncate(since) => self.truncate(since),
            Operation::Purge(upto) => {
                write_value(&self.dir, self.identity, PURGED, "purge mark", &upto)?;
                let purged = self.in_memory_mut().purge(upto);
                self.wal.remove_purged(upto.index + 1)?;
                // To free the entries and close their files takes a tenth of a second, for which every write would wait.
                std::thread::Builder::new().spawn(move || drop(purged)).ok();
                Ok(())
            }
            Operation::Vote(vote) => {
                let before = self.in_memory_mut().vote.map(|before| self.stored(before));
                if before != Some(self.stored(vote)) {
                    write_value(&self.dir, self.identity, VOTE, "vote", &self.stored(vote))?;
                }
                self.in_memory_mut().vote = Some(vote);
                Ok(())
            }
            Operation::Flush => Ok(()),
        }
    }

    /// The disk never says that this master has won its election. After a crash, followers may have entries of its term that it has lost.
    /// An earlier release would continue to lead in that term, and write other entries with the same ids.
    fn stored(&self, vote: Vote) -> Vote {
        Vote { committed: vote.committed && vote.leader_id.node_id != self.identity.node, ..vote }
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError> {
        let encode = |entry| {
            let mut bytes = Vec::with_capacity(types::room_for(entry));
            serde_json::to_writer(&mut bytes, entry).expect("plain data can be encoded");
            bytes
        };
        let bytes: Vec<Vec<u8>> = entries.iter().map(encode).collect();
        let started = Instant::now();
        let locations = self.wal.append(entries[0].log_id.index, &bytes)?;
        metrics::APPEND.observe_duration([], started.elapsed());
        let mut log = self.in_memory_mut();
        log.appended_bytes += bytes.iter().map(|bytes| bytes.len() as u64).sum::<u64>();
        log.unwritten -= locations.len();
        log.locations.extend(locations);
        let evicted = log.evict();
        drop(log);
        drop(evicted);
        Ok(())
    }

    fn truncate(&mut self, since: u64) -> Result<(), StoreError> {
        if since >= self.in_memory_mut().next_index() {
            return Ok(());
        }
        self.wal.truncate(since)?;
        let last = self.log_id_before(since)?;
        self.in_memory_mut().truncate(since, last);
        Ok(())
    }

    fn log_id_before(&self, index: u64) -> Result<Option<LogId>, StoreError> {
        let (purged, found) = {
            let known = self.in_memory.read().expect("no writer panics");
            (known.purged, index.checked_sub(1).and_then(|before| known.look_up(before..index).pop()))
        };
        match found {
            None => Ok(purged),
            Some(LocatedEntry::Cached(entry)) => Ok(Some(entry.log_id)),
            Some(LocatedEntry::OnDisk(location)) => {
                let bytes = wal::read(&[location])?;
                Ok(Some(decode(&self.dir, &bytes[0])?.log_id))
            }
        }
    }

    fn in_memory_mut(&self) -> std::sync::RwLockWriteGuard<'_, InMemoryLog> {
        self.in_memory.write().expect("nothing panics while it holds the lock")
    }
}

enum LocatedEntry {
    Cached(Entry),
    OnDisk(EntryLocation),
}

impl InMemoryLog {
    /// Index of the entry that has to be appended next. An empty log accepts any index.
    fn next_index(&self) -> u64 {
        self.first + (self.locations.len() + self.unwritten) as u64
    }

    fn look_up(&self, range: std::ops::Range<u64>) -> Vec<LocatedEntry> {
        let range = range.start.max(self.first)..range.end.min(self.next_index());
        let cached_from = self.next_index() - self.cache.len() as u64;
        range
            .map(|index| match index.checked_sub(cached_from) {
                Some(at) => LocatedEntry::Cached(self.cache[at as usize].0.clone()),
                None => LocatedEntry::OnDisk(self.locations[(index - self.first) as usize].clone()),
            })
            .collect()
    }

    /// Approximate length of an entry that the log has.
    fn length(&self, index: u64) -> u64 {
        match self.locations.get((index - self.first) as usize) {
            Some(location) => location.length().into(),
            None => self.cache[self.cache.len() - (self.next_index() - index) as usize].1 as u64,
        }
    }

    /// Adds entries that are not written yet. Returns the size of all such entries.
    fn push(&mut self, entries: &[Entry]) -> io::Result<usize> {
        for entry in entries {
            let index = entry.log_id.index;
            if self.next_index() == self.first {
                self.first = index;
            } else if self.next_index() != index {
                return Err(io::Error::other(format!("entry {index} cannot follow entry {}", self.next_index() - 1)));
            }
            let bytes = types::entry_bytes(entry);
            self.cache.push_back((entry.clone(), bytes));
            self.cached_bytes += bytes;
            self.unwritten += 1;
            self.last = Some(entry.log_id);
        }
        Ok(self.cache.iter().rev().take(self.unwritten).map(|(_, bytes)| bytes).sum())
    }

    /// Shrinks the cache to its limit. Returns what it has removed.
    fn evict(&mut self) -> Vec<Entry> {
        let mut evicted = Vec::new();
        while self.cached_bytes > CACHE_BYTES && self.cache.len() > CACHE_ENTRIES_MIN.max(self.unwritten) {
            evicted.extend(self.evict_oldest());
        }
        evicted
    }

    fn evict_oldest(&mut self) -> Option<Entry> {
        let (entry, bytes) = self.cache.pop_front()?;
        self.cached_bytes -= bytes;
        Some(entry)
    }

    /// The core waits for this and for `purge`, so all entries are written.
    fn truncate(&mut self, since: u64, last: Option<LogId>) {
        while self.next_index() > since && self.locations.pop_back().is_some() {
            if let Some((_, bytes)) = self.cache.pop_back() {
                self.cached_bytes -= bytes;
            }
        }
        self.last = last;
    }

    /// Returns what it has removed.
    fn purge(&mut self, upto: LogId) -> Vec<(Option<Entry>, Option<EntryLocation>)> {
        let mut purged = Vec::new();
        while self.first <= upto.index && !self.locations.is_empty() {
            let cached = if self.cache.len() == self.locations.len() { self.evict_oldest() } else { None };
            purged.push((cached, self.locations.pop_front()));
            self.first += 1;
        }
        self.first = self.first.max(upto.index + 1);
        self.purged = Some(upto);
        self.last = self.last.max(Some(upto));
        purged
    }
}

impl LogStore {
    fn queue(&self, operation: Operation, reply: impl FnOnce(io::Result<()>) + Send + 'static) -> io::Result<()> {
        self.writes.send(Write { operation, reply: Box::new(reply) }).map_err(writer_has_ended)
    }

    /// Queues a write, and waits until it is on disk.
    async fn write(&self, operation: Operation) -> io::Result<()> {
        let (reply, result) = oneshot::channel();
        // The caller may have been cancelled.
        self.queue(operation, |result| drop(reply.send(result)))?;
        result.await.map_err(writer_has_ended)?
    }

    /// Removes the entries that a snapshot replaces, if the log does not have its last entry. That is so after a crash during its installation.
    pub(crate) async fn continue_after(&self, snapshot_end: LogId) -> io::Result<()> {
        let found = self.read(snapshot_end.index..snapshot_end.index.saturating_add(1)).await?.pop().map(|entry| entry.log_id);
        if found.or(self.in_memory().purged) == Some(snapshot_end) {
            return Ok(());
        }
        // Another entry with that index was never committed, nor were those after it.
        self.write(Operation::Truncate(snapshot_end.index)).await?;
        self.write(Operation::Purge(snapshot_end)).await
    }

    /// Total size of the entries that were in the log at the start, and of those written since.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.in_memory().appended_bytes
    }

    fn in_memory(&self) -> std::sync::RwLockReadGuard<'_, InMemoryLog> {
        self.in_memory.read().expect("nothing panics while it holds the lock")
    }

    async fn read(&self, range: std::ops::Range<u64>) -> io::Result<Vec<Entry>> {
        let found = self.in_memory().look_up(range);
        let first_cached = found.iter().position(|found| matches!(found, LocatedEntry::Cached(_))).unwrap_or(found.len());
        let mut found = found.into_iter();
        let locations: Vec<EntryLocation> = found
            .by_ref()
            .take(first_cached)
            .filter_map(|found| match found {
                LocatedEntry::OnDisk(location) => Some(location),
                LocatedEntry::Cached(_) => None,
            })
            .collect();
        let mut entries = Vec::new();
        if !locations.is_empty() {
            let dir = self.dir.clone();
            let read = move || wal::read(&locations)?.iter().map(|bytes| decode(&dir, bytes)).collect();
            let read: Result<_, StoreError> = tokio::task::spawn_blocking(read).await?;
            entries = read?;
        }
        entries.extend(found.filter_map(|found| match found {
            LocatedEntry::Cached(entry) => Some(entry),
            LocatedEntry::OnDisk(_) => None,
        }));
        Ok(entries)
    }
}

fn writer_has_ended<E>(_: E) -> io::Error {
    io::Error::other("the writer thread of the log has ended")
}

impl RaftLogReader<Types> for LogStore {
    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.in_memory().vote)
    }

    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + Send>(&mut self, range: RB) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start..end).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let end = {
            let log = self.in_memory();
            let mut bytes = 0;
            let fitting = (start.max(log.first)..end.min(log.next_index())).take_while(|index| {
                bytes += log.length(*index);
                bytes <= REPLICATION_BYTES
            });
            end.min(start + (fitting.count() as u64).max(1))
        };
        self.read(start..end).await
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.in_memory();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.write(Operation::Vote(*vote)).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let unwritten_bytes = self.in_memory.write().expect("nothing panics while it holds the lock").push(&entries)?;
        let operation = if entries.is_empty() { Operation::Flush } else { Operation::Append(entries) };
        self.queue(operation, |result| callback.io_completed(result))?;
        if unwritten_bytes > UNWRITTEN_BYTES_MAX { self.write(Operation::Flush).await } else { Ok(()) }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.write(Operation::Truncate(last.map_or(0, |last| last.index + 1))).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.write(Operation::Purge(upto)).await
    }
}

#[cfg(test)]
mod tests;
