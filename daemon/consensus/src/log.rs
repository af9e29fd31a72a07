//! openraft's log store. Entries are stored as JSON in the [`wal`](crate::wal), and the latest are cached in memory.
//!
//! ```text
//! Raft core ──write──► writer thread ──fdatasync──► memory (locations, cache) ──► Raft core, replication streams
//! ```
//!
//! One thread, `drover-wal`, executes all writes in order: append, truncate, purge and vote. It ends when the last [`LogStore`] is dropped.
//! After a write has failed, the content of the disk is unknown. So every further write fails too, until the log is opened again.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, RwLock, mpsc};
use std::time::{Duration, Instant};

use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, StorageIOError};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::files::{self, LogIdentity, StoreError};
use crate::metrics;
use crate::tasks;
use crate::types::{self, Entry, LogId, Raft, StorageError, Types, Vote};

use crate::wal::{self, EntryLocation, Opened, Wal};

/// Size limit of the cache, in bytes of JSON. Replication and `apply` find nearly all entries in it. The decoded commands take several
/// times as much memory, and writes are faster if they reuse it soon.
const CACHE_BYTES: usize = 2 << 20;

/// Number of entries that are cached whatever their size: those in flight.
const CACHE_ENTRIES_MIN: usize = 2;

/// Size limit of the entries in one message to a follower. A single entry may be larger.
const REPLICATION_BYTES: u64 = 1 << 20;

/// Shortest time between two checks whether the size of the log calls for a snapshot.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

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
    /// The latest entries, each with its length. The last one belongs to the last location.
    cache: VecDeque<(Entry, usize)>,
    cached_bytes: usize,
    /// Total size of the entries that were in the log at the start, and of those appended since.
    appended_bytes: u64,
}

/// A queued write.
struct Write {
    operation: Operation,
    reply: oneshot::Sender<Result<(), StoreError>>,
}

enum Operation {
    Append(Vec<Entry>),
    Truncate(LogId),
    Purge(LogId),
    Vote(Vote),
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
    let mut in_memory = InMemoryLog { vote, purged, last: purged, first, locations, cache, cached_bytes, appended_bytes };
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
    let bytes = serde_json::to_vec(value).expect("votes and log ids are plain data");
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
        while let Ok(Write { operation, reply }) = queue.recv() {
            let result = match &self.failure {
                Some(failure) => Err(StoreError::Io {
                    doing: "write to",
                    path: self.dir.clone(),
                    source: io::Error::other(format!("an earlier write failed: {failure}")),
                }),
                None => self.execute(operation),
            };
            if let Err(error) = &result {
                self.failure.get_or_insert_with(|| error.with_source());
            }
            // The caller may have been cancelled.
            reply.send(result).ok();
        }
    }

    fn execute(&mut self, operation: Operation) -> Result<(), StoreError> {
        match operation {
            Operation::Append(entries) => self.append(entries),
            Operation::Truncate(since) => {
                self.wal.truncate(since.index)?;
                let last = self.log_id_before(since.index)?;
                self.in_memory_mut().truncate(since.index, last);
                Ok(())
            }
            Operation::Purge(upto) => {
                // openraft purges the entries that an installed snapshot replaces. If the local entry at `upto` differs from
                // the snapshot's, it and all later ones were never committed.
                if self.log_id_before(upto.index + 1)?.is_some_and(|entry| entry.index == upto.index && entry != upto) {
                    self.wal.truncate(upto.index)?;
                    let last = self.log_id_before(upto.index)?;
                    self.in_memory_mut().truncate(upto.index, last);
                }
                write_value(&self.dir, self.identity, PURGED, "purge mark", &upto)?;
                let purged = self.in_memory_mut().purge(upto);
                self.wal.remove_purged(upto.index + 1)?;
                // To free the entries and close their files takes a tenth of a second, for which every write would wait.
                std::thread::Builder::new().spawn(move || drop(purged)).ok();
                Ok(())
            }
            Operation::Vote(vote) => {
                write_value(&self.dir, self.identity, VOTE, "vote", &vote)?;
                self.in_memory_mut().vote = Some(vote);
                Ok(())
            }
        }
    }

    fn append(&mut self, entries: Vec<Entry>) -> Result<(), StoreError> {
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else { return Ok(()) };
        let bytes: Vec<Vec<u8>> =
            entries.iter().map(|entry| serde_json::to_vec(entry).expect("an entry is plain data")).collect();
        let next_index = self.in_memory.read().ok().filter(|log| !log.locations.is_empty()).map(|log| log.next_index());
        if let Some(next_index) = next_index.filter(|next_index| *next_index != first) {
            let source = io::Error::other(format!("entry {first} cannot follow entry {}", next_index - 1));
            return Err(StoreError::Io { doing: "append to the log in", path: self.dir.clone(), source });
        }
        let started = Instant::now();
        let locations = self.wal.append(first, &bytes)?;
        metrics::APPEND.observe_duration([], started.elapsed());
        let mut log = self.in_memory_mut();
        if log.locations.is_empty() {
            log.first = first;
        }
        log.locations.extend(locations);
        for (entry, bytes) in entries.into_iter().zip(bytes) {
            log.last = Some(entry.log_id);
            log.appended_bytes += bytes.len() as u64;
            log.cache_entry(entry, bytes.len());
        }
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
    /// Index of the entry that has to be appended next. If there are no locations, `append` accepts any index.
    fn next_index(&self) -> u64 {
        self.first + self.locations.len() as u64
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

    fn cache_entry(&mut self, entry: Entry, bytes: usize) {
        self.cached_bytes += bytes;
        self.cache.push_back((entry, bytes));
        while self.cached_bytes > CACHE_BYTES && self.cache.len() > CACHE_ENTRIES_MIN {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) -> Option<Entry> {
        let (entry, bytes) = self.cache.pop_front()?;
        self.cached_bytes -= bytes;
        Some(entry)
    }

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
    /// Queues a write, and waits until it is on disk.
    async fn write(&self, operation: Operation) -> Result<(), StoreError> {
        let (reply, result) = oneshot::channel();
        let stopped = |_| StoreError::Io {
            doing: "write",
            path: PathBuf::from("the log"),
            source: io::Error::other("the writer thread has ended"),
        };
        self.writes.send(Write { operation, reply }).map_err(|_| stopped(()))?;
        result.await.map_err(|_| stopped(()))?
    }

    /// Triggers a snapshot whenever `bytes_max` bytes were appended. openraft only counts entries, and each may have megabytes.
    pub(crate) async fn snapshot_by_size(self, raft: Raft, bytes_max: u64, stop: CancellationToken) {
        let (mut metrics, mut at_last_snapshot) = (raft.metrics(), 0);
        loop {
            let appended = self.in_memory().appended_bytes;
            if appended - at_last_snapshot > bytes_max {
                at_last_snapshot = appended;
                if raft.trigger().snapshot().await.is_err() {
                    return;
                }
            }
            let changed = async {
                sleep(SIZE_CHECK_INTERVAL).await;
                metrics.changed().await
            };
            tokio::select! {
                changed = changed => if changed.is_err() { return },
                () = stop.cancelled() => return,
            }
        }
    }

    fn in_memory(&self) -> std::sync::RwLockReadGuard<'_, InMemoryLog> {
        self.in_memory.read().expect("nothing panics while it holds the lock")
    }

    async fn read(&self, range: std::ops::Range<u64>) -> Result<Vec<Entry>, StorageError> {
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
            let read: Result<_, StoreError> = tasks::blocking(read).await.map_err(|error| StorageIOError::read_logs(&error))?;
            entries = read.map_err(|error| StorageIOError::read_logs(&io::Error::from(error)))?;
        }
        entries.extend(found.filter_map(|found| match found {
            LocatedEntry::Cached(entry) => Some(entry),
            LocatedEntry::OnDisk(_) => None,
        }));
        Ok(entries)
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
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

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, StorageError> {
        let end = {
            let log = self.in_memory();
            let mut bytes = 0;
            let lengths = log.locations.iter().skip(start.saturating_sub(log.first) as usize).map(EntryLocation::length);
            let fitting = lengths.take_while(|length| {
                bytes += u64::from(*length);
                bytes <= REPLICATION_BYTES
            });
            end.min(start + (fitting.count() as u64).max(1))
        };
        self.read(start..end).await
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let log = self.in_memory();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let saved = self.write(Operation::Vote(*vote)).await;
        saved.map_err(|error| StorageIOError::write_vote(&io::Error::from(error)).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.in_memory().vote)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        for entry in &entries {
            if let EntryPayload::Normal(payload) = &entry.payload {
                // From here on the proposer must not report `NotLeader`: another master may commit the entry.
                payload.may_be_committed.store(true, Ordering::Relaxed);
            }
        }
        // openraft 0.9 waits for the callback before it does anything else, so nothing is lost by waiting here.
        let appended = self.write(Operation::Append(entries)).await;
        callback.log_io_completed(appended.map_err(io::Error::from));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let truncated = self.write(Operation::Truncate(log_id)).await;
        truncated.map_err(|error| StorageIOError::write_logs(&io::Error::from(error)).into())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let purged = self.write(Operation::Purge(log_id)).await;
        purged.map_err(|error| StorageIOError::write_logs(&io::Error::from(error)).into())
    }
}

#[cfg(test)]
mod tests {
    use drover_core::state::TooNew;
    use openraft::Membership;
    use uuid::Uuid;

    use super::*;

    /// Entries on disk in format 1 (`files::FORMAT`, not the cluster version). Add new ones, but never edit these: that would
    /// change the format.
    const ENTRIES: [&str; 3] = [
        r#"{"log_id":{"leader_id":{"term":0,"node_id":0},"index":0},"payload":{"Membership":{"configs":[[7]],"nodes":{"7":{"name":"n1","address":"n1:7071"}}}}}"#,
        r#"{"log_id":{"leader_id":{"term":1,"node_id":7},"index":1},"payload":"Blank"}"#,
        r#"{"log_id":{"leader_id":{"term":1,"node_id":7},"index":2},"payload":{"Normal":{"version":1,"commands":[{"SetRoleWeight":{"role":"apps","weight_milli":2000,"at":5}}]}}}"#,
    ];
    const VOTE_VALUE: &str = r#"{"leader_id":{"term":3,"node_id":7},"committed":true}"#;

    #[test]
    fn a_log_of_format_1_is_read() {
        let entries: Vec<Entry> = ENTRIES.iter().map(|text| decode(Path::new("log"), text.as_bytes()).unwrap()).collect();
        let EntryPayload::Membership(membership) = &entries[0].payload else { panic!("{:?}", entries[0]) };
        let expected: Membership<u64, crate::types::MasterNode> = membership.clone();
        assert_eq!(expected.get_node(&7).unwrap().address, "n1:7071");
        let EntryPayload::Normal(payload) = &entries[2].payload else { panic!("{:?}", entries[2]) };
        assert_eq!(payload.batch.commands().len(), 1);
        for (entry, text) in entries.iter().zip(ENTRIES) {
            assert_eq!(serde_json::to_string(entry).unwrap(), text);
        }
        let vote: Vote = serde_json::from_str(VOTE_VALUE).unwrap();
        assert_eq!(serde_json::to_string(&vote).unwrap(), VOTE_VALUE);
    }

    #[test]
    fn an_entry_of_a_later_version_is_rejected_even_if_it_can_be_decoded() {
        for commands in [r#"{"SetRoleWeight":{"role":"apps","weight_milli":2000,"at":5}}"#, r#"{"Unheard":{"of":5}}"#] {
            let text = ENTRIES[2].replace(r#""version":1"#, r#""version":999"#);
            let (from, to) = (text.find("{\"SetRole").unwrap(), text.rfind(']').unwrap());
            let text = format!("{}{commands}{}", &text[..from], &text[to..]);
            let error = decode(Path::new("log"), text.as_bytes()).unwrap_err();
            assert!(matches!(&error, StoreError::TooNew { too_new: TooNew(999), .. }), "{error}");
            let message = format!(r#"{{"vote":{VOTE_VALUE},"entries":[{text}]}}"#);
            assert_eq!(types::too_new(message.as_bytes()), Some(TooNew(999)));
        }
        let unknown = ENTRIES[2].replace("SetRoleWeight", "Unheard");
        assert!(matches!(decode(Path::new("log"), unknown.as_bytes()), Err(StoreError::Corrupt { .. })));
    }

    #[tokio::test]
    async fn everything_written_is_there_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let identity = LogIdentity { cluster: Uuid::from_u128(1), node: 7 };
        create(dir.path(), identity).unwrap();
        let entries: Vec<Entry> = ENTRIES.iter().map(|text| decode(dir.path(), text.as_bytes()).unwrap()).collect();
        let open = || open(dir.path(), identity, wal::lock(dir.path()).unwrap(), 1).unwrap();

        let (mut log, ended) = open();
        log.write(Operation::Append(entries)).await.unwrap();
        let vote: Vote = serde_json::from_str(VOTE_VALUE).unwrap();
        log.save_vote(&vote).await.unwrap();
        let first = log.try_get_log_entries(0..1).await.unwrap().remove(0).log_id;
        log.purge(first).await.unwrap();
        drop(log);
        ended.await.unwrap_err();

        let (mut log, ended) = open();
        assert_eq!(log.read_vote().await.unwrap(), Some(vote));
        let state = log.get_log_state().await.unwrap();
        assert_eq!((state.last_purged_log_id, state.last_log_id.map(|last| last.index)), (Some(first), Some(2)));
        let indexes = async |log: &mut LogStore| -> Vec<u64> {
            log.try_get_log_entries(..).await.unwrap().iter().map(|entry| entry.log_id.index).collect()
        };
        // From the disk, and after an append partly from memory.
        assert_eq!(indexes(&mut log).await, [1, 2]);
        let second = log.try_get_log_entries(2..=2).await.unwrap().remove(0);
        log.truncate(second.log_id).await.unwrap();
        assert_eq!(log.get_log_state().await.unwrap().last_log_id.map(|last| last.index), Some(1));
        log.write(Operation::Append(vec![second.clone()])).await.unwrap();
        assert_eq!(indexes(&mut log).await, [1, 2]);
        let gap = Entry { log_id: LogId::new(second.log_id.leader_id, 9), ..second };
        assert!(log.write(Operation::Append(vec![gap])).await.is_err());
        let later = log.save_vote(&vote).await.unwrap_err().to_string();
        assert!(later.contains("an earlier write failed"), "{later}");
        drop(log);
        ended.await.unwrap_err();
        assert_eq!(indexes(&mut open().0).await, [1, 2]);
    }
}
