//! Sends journal entries to the leader on request. Each stream has its own blocking reader; their number is limited.
//!
//! At most two batches are queued per stream. A leader that reads slowly blocks only that stream's reader.

use crate::inspect::journal_health::JournalHealth;
use crate::metrics;
use crate::streams::StreamOpener;
use drover_api::agent::{LogLine, LogNote, LogQuery};
use drover_systemd::journal::{self, Entry, Gap, Item, Query};
use drover_systemd::journald;
use drover_transport::batch::{BATCH_BYTES, write_line};
use itertools::Itertools;
use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

/// Batches that are queued for the leader.
const BATCHES_WAITING: usize = 2;

/// How long after a task's exit its last lines may be missing from the journal.
const JOURNAL_DELAY_MAX: Duration = Duration::from_secs(30);

/// How long journald may take to write its queued messages.
const SYNCHRONIZE_TIMEOUT: Duration = Duration::from_secs(3);

/// The open log streams.
pub(crate) struct Logs {
    node: String,
    opener: StreamOpener,
    streams: HashMap<String, CancellationToken>,
    /// Most open streams. Each occupies a thread while it follows the journal.
    streams_max: usize,
    /// When a task last terminated.
    last_exit: Option<Instant>,
    journal: JournalHealth,
}

impl Logs {
    pub(crate) fn new(node: String, opener: StreamOpener, streams_max: usize, journal: JournalHealth) -> Self {
        Self { node, opener, streams: HashMap::new(), streams_max, last_exit: None, journal }
    }

    /// Records that a task has just terminated. The journal may still lack its last lines, so new streams wait for journald,
    /// unless they follow the journal.
    pub(crate) fn task_terminated(&mut self) {
        self.last_exit = Some(Instant::now());
    }

    /// Whether the journal may still lack the last lines of a terminated task.
    pub(crate) fn is_journal_late(&self) -> bool {
        self.last_exit.is_some_and(|at| at.elapsed() < JOURNAL_DELAY_MAX)
    }

    /// Sends the result of `query` as stream `name`. The stream ends with the last entry, or when it is no longer read.
    pub(crate) fn open(&mut self, name: String, mut query: LogQuery) {
        self.streams.retain(|_, closed| !closed.is_cancelled());
        let is_one_too_many = self.streams.len() >= self.streams_max;
        let closed = CancellationToken::new();
        let (to_wire, batches) = mpsc::channel(BATCHES_WAITING);
        let mut sender = Sender {
            node: self.node.clone(),
            supports_notes: query.notes,
            has_caught_up: false,
            batch: Vec::new(),
            to_wire,
            closed: closed.clone(),
        };
        if is_one_too_many {
            metrics::LOG_STREAMS_REFUSED.inc([]);
            warn!(stream = name, "too many log streams are open, this one stays empty");
        } else {
            self.streams.insert(name.clone(), closed.clone());
        }
        // A stream that follows the journal gets late entries anyway.
        let must_synchronize = !query.follow && self.is_journal_late();
        let health = self.journal.clone();
        tokio::task::spawn_blocking(move || {
            sender.note(LogLine::default(), LogNote::Opens);
            sender.send();
            if is_one_too_many {
                sender.fail("it sends too many log streams already ([agent.limits] log_streams)".into());
                return;
            }
            let synchronized = if must_synchronize { journald::synchronize(SYNCHRONIZE_TIMEOUT) } else { Ok(()) };
            // Older entries may still be readable, as when the disk is full. They are sent before the error.
            let unreadable = health.error();
            query.follow &= unreadable.is_none();
            let read = journal::read(&to_query(query), |item| sender.handle(item));
            if let Some(error) = unreadable {
                let line = LogLine { is_lasting: true, ..LogLine::default() };
                sender.note(line, LogNote::Failed(format!("its journal cannot be read: {error}")));
                sender.send();
            } else if let Err(error) = read {
                warn!(%error, "cannot read the journal");
                sender.fail(format!("reading its journal failed: {error}"));
            } else if let Err(error) = synchronized {
                warn!(%error, "journald did not write its queued messages in time");
                sender.note_possible_gap();
            }
        });
        let guard = metrics::LOG_STREAMS.inc_until_dropped([]);
        let opener = self.opener.clone();
        tokio::spawn(async move {
            let _guard = guard;
            tokio::select! {
                () = opener.send(&name, batches) => {}
                () = opener.leader_changed() => {}
                () = closed.cancelled() => {}
            }
            debug!(stream = name, "log stream closed");
            closed.cancel();
        });
    }

    /// Closes a stream that is no longer read.
    pub(crate) fn close(&mut self, name: &str) {
        if let Some(closed) = self.streams.remove(name) {
            closed.cancel();
        }
    }
}

/// The blocking side of a stream. Fills a batch and sends it when it is full or when the journal has no more entries
/// for now.
struct Sender {
    node: String,
    supports_notes: bool,
    has_caught_up: bool,
    batch: Vec<u8>,
    to_wire: mpsc::Sender<Vec<u8>>,
    /// Cancelled when the stream is closed or the leader has changed.
    closed: CancellationToken,
}

impl Sender {
    /// Handles one item. Returns whether the stream is still read.
    fn handle(&mut self, item: Item) -> bool {
        match item {
            Item::Entry(entry) => write_line(&to_line(entry, &self.node), &mut self.batch),
            Item::Start(entry_count) => self.note(LogLine::default(), LogNote::Begins(entry_count)),
            Item::Gap(Gap { at_us, cursor, reason }) => {
                let at = to_line(Entry { at_us, ..Entry::default() }, &self.node);
                self.note(LogLine { cursor, ..at }, LogNote::Gap(reason));
            }
            Item::Skipped => return self.is_read(),
            Item::Pause => {
                if !std::mem::replace(&mut self.has_caught_up, true) {
                    self.note(LogLine::default(), LogNote::CaughtUp);
                }
                return self.send() && self.is_read();
            }
        }
        self.batch.len() < BATCH_BYTES || self.send()
    }

    fn is_read(&self) -> bool {
        !self.to_wire.is_closed() && !self.closed.is_cancelled()
    }

    fn note_possible_gap(&mut self) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let at_us = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
        let reason = "journald is behind: lines that were written last may be missing".to_owned();
        self.handle(Item::Gap(Gap { at_us, cursor: None, reason }));
        self.send();
    }

    fn fail(&mut self, reason: String) {
        self.note(LogLine::default(), LogNote::Failed(reason));
        self.send();
    }

    fn note(&mut self, line: LogLine, note: LogNote) {
        if self.supports_notes {
            write_line(&LogLine { note: Some(note), ..line }, &mut self.batch);
        }
    }

    /// Waits for space in the channel. Returns `false` if the stream is no longer read.
    fn send(&mut self) -> bool {
        self.batch.is_empty()
            || (!self.closed.is_cancelled() && self.to_wire.blocking_send(std::mem::take(&mut self.batch)).is_ok())
    }
}

/// Converts a query for the journal. Only entries of tasks can be queried.
pub fn to_query(query: LogQuery) -> Query {
    let microseconds = |ms: i64| u64::try_from(ms).unwrap_or(0).saturating_mul(1000);
    Query {
        // Other entries of the node's journal must not leave the node.
        any_of: query.matches.into_iter().filter(|(field, _)| field.starts_with("DROVER_")).collect_vec(),
        lines: query.lines,
        since_us: query.since_ms.map(microseconds),
        started_us: query.began_ms.map(microseconds),
        after: query.after,
        follow: query.follow,
        priority: query.priority,
        programs_only: query.programs_only,
        unit: query.unit,
    }
}

/// Converts a journal entry of this node for the leader.
pub fn to_line(entry: Entry, node: &str) -> LogLine {
    LogLine {
        at_ms: i64::try_from(entry.at_us / 1000).unwrap_or(i64::MAX),
        at_us: u32::try_from(entry.at_us % 1000).unwrap_or(0),
        node: node.to_owned(),
        task: entry.task,
        sidecar: entry.sidecar,
        unit: entry.unit,
        app: entry.app,
        job: entry.job,
        run: entry.run,
        priority: entry.priority,
        pid: entry.pid,
        message: entry.message,
        bytes: entry.bytes,
        continues: entry.continues,
        cursor: Some(entry.cursor).filter(|cursor| !cursor.is_empty()),
        note: None,
        is_lasting: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_of_tasks_can_be_queried() {
        let selected =
            |field: &str| to_query(LogQuery { matches: vec![(field.into(), "x".into())], ..LogQuery::default() }).any_of.len();
        assert_eq!((selected("DROVER_TASK"), selected("_UID"), selected("MESSAGE")), (1, 0, 0));
    }

    #[test]
    fn microseconds_are_split() {
        let line = to_line(Entry { at_us: 1_700_000_000_123_456, ..Entry::default() }, "n1");
        assert_eq!((line.at_ms, line.at_us, line.node.as_str()), (1_700_000_000_123, 456, "n1"));
    }
}
