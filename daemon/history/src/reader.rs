//! Reads the store as it was at one moment. No method fails: an error is passed to the writer, and makes the result incomplete.

use crate::coverage::Coverage;
use crate::queue::Shared;
use crate::record::{Outcome, Position, Record, Row, Source, finished_at, key, split_key, subject};
use crate::store::{Bytes, COUNTS, Error, INDEX, META, META_KEY, Meta, RECORDS, decode_count, guarded};
use drover_api::drover::Time;
use drover_core::model::jobs::job::Run;
use drover_core::model::time::Timestamp;
use drover_core::state::JobEntry;
use redb::{Database, ReadOnlyTable, ReadableDatabase, ReadableTable};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The range that contains every record.
pub const ALL_TIMES: Range<Timestamp> = Timestamp(i64::MIN)..Timestamp(i64::MAX);

/// A view of the history. The default has no store, so it only returns the runs in the state.
#[derive(Default)]
pub struct Reader {
    shared: Option<Arc<Shared>>,
    tables: Option<ReadTables>,
    /// Whether it has all that the store should have.
    is_current: AtomicBool,
}

pub(crate) struct ReadTables {
    pub(crate) records: ReadOnlyTable<Bytes, Bytes>,
    index: ReadOnlyTable<Bytes, Bytes>,
    counts: ReadOnlyTable<Bytes, Bytes>,
    pub(crate) coverage: Coverage,
}

/// The last record of a page. Its text is `next` in a response.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    pub(crate) at: Timestamp,
    pub(crate) tie: String,
}

impl Cursor {
    /// Reads its text.
    pub fn parse(text: &str) -> Option<Self> {
        let (at, tie) = text.split_once('_')?;
        Some(Self { at: Timestamp(at.parse().ok()?), tie: tie.to_owned() })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.at.0, self.tie)
    }
}

impl ReadTables {
    fn open(database: &Database) -> Result<Self, Error> {
        let transaction = database.begin_read()?;
        let meta = transaction.open_table(META)?;
        let Meta { coverage, .. } = serde_json::from_slice(meta.get(META_KEY)?.ok_or_else(Error::invalid)?.value())?;
        let (records, index) = (transaction.open_table(RECORDS)?, transaction.open_table(INDEX)?);
        Ok(Self { records, index, counts: transaction.open_table(COUNTS)?, coverage })
    }
}

impl Reader {
    pub(crate) fn new(shared: &Arc<Shared>, is_current: bool) -> Self {
        let database = shared.lock().database.clone();
        let mut reader = Self { shared: Some(Arc::clone(shared)), tables: None, is_current: is_current.into() };
        reader.tables = database.and_then(|database| reader.check(guarded(move || ReadTables::open(&database))));
        reader
    }

    /// Whether the store could not be read, or lags behind the state.
    pub fn has_failed(&self) -> bool {
        self.shared.is_some() && (self.tables.is_none() || !self.is_current.load(Ordering::Relaxed))
    }

    /// The finished runs and skipped slots of a job in a range of times, newest first. Includes the runs in the state.
    pub fn rows(&self, entry: &JobEntry, times: Range<Timestamp>) -> impl Iterator<Item = Row> + use<'_> {
        self.rows_before(entry, times, None)
    }

    /// The run of a row; `None` for skipped slots.
    pub fn run(&self, row: &Row) -> Option<Run> {
        match &row.source {
            Source::State(run) => Some(Run::clone(run)),
            Source::Store(position) => match self.record(*position)? {
                Record::Run { run, .. } => Some(*run),
                Record::Skipped { .. } | Record::Changes(_) => None,
            },
        }
    }

    /// For Chronos' statistics: the milliseconds from queued to finished of a job's successes. Like Chronos, it takes the newest 1028.
    pub fn success_times(&self, entry: &JobEntry) -> Vec<u64> {
        let successes = self.rows(entry, ALL_TIMES).filter(|row| row.outcome == Outcome::Succeeded);
        successes.take(1028).map(|row| row.at.since(row.queued_at).0).collect()
    }

    /// The number of a job's records in the store.
    pub fn count(&self, entry: &JobEntry) -> u64 {
        let subject = subject(&entry.job.name, entry.record.created_at);
        self.read(|tables| Ok(tables.counts.get(subject.as_slice())?.map_or(0, |count| decode_count(count.value()))))
            .unwrap_or(0)
    }

    /// The time before which records may be missing, if it is after `since`.
    pub fn incomplete_until(&self, since: Timestamp, now: Timestamp) -> Option<Time> {
        let tables = self.tables.as_ref().filter(|_| self.is_current.load(Ordering::Relaxed));
        let until = tables.map_or(Some(now), |tables| tables.coverage.incomplete_until());
        until.filter(|until| *until >= since).map(Time::from)
    }

    pub(crate) fn rows_before<'a>(
        &'a self,
        entry: &JobEntry,
        times: Range<Timestamp>,
        before: Option<&Cursor>,
    ) -> impl Iterator<Item = Row> + use<'a> {
        let runs = entry.record.history.iter().filter(|run| times.contains(&finished_at(run)) && !run.is_skipped());
        let mut in_state: Vec<Row> = runs.map(Row::in_state).collect();
        in_state.retain(|row| before.is_none_or(|before| (row.at, &row.tie) < (before.at, &before.tie)));
        in_state.sort_by(|a, b| (a.at, &a.tie).cmp(&(b.at, &b.tie)));
        let mut stored = self.scan(subject(&entry.job.name, entry.record.created_at), times, before, Row::decode).peekable();
        std::iter::from_fn(move || {
            let Some(next) = stored.peek() else { return in_state.pop() };
            // Of a run that both have, only the stored one has the attempts.
            in_state.pop_if(|row| row.at == next.at && row.tie == next.tie);
            in_state.pop_if(|row| (row.at, &row.tie) > (next.at, &next.tie)).or_else(|| stored.next())
        })
    }

    /// The entries of a subject in the index, newest first. `decode` gets their time, tie and value.
    pub(crate) fn scan<'a, T: 'a>(
        &'a self,
        subject: Vec<u8>,
        times: Range<Timestamp>,
        before: Option<&Cursor>,
        decode: fn(Timestamp, &str, &[u8]) -> Option<T>,
    ) -> Box<dyn Iterator<Item = T> + 'a> {
        let (first, mut end) = (key(&subject, times.start, ""), key(&subject, times.end, ""));
        if let Some(before) = before {
            end = end.min(key(&subject, before.at, &before.tie)).max(first.clone());
        }
        let mut range = self.read(|tables| Ok(tables.index.range(first.as_slice()..end.as_slice())?));
        let next = move || {
            let range = range.as_mut()?;
            let decoded = guarded(|| {
                let Some((key, value)) = range.next_back().transpose()? else { return Ok(None) };
                let decoded = split_key(&subject, key.value()).and_then(|(at, tie)| decode(at, tie, value.value()));
                decoded.map(Some).ok_or_else(Error::invalid)
            });
            self.check(decoded)?
        };
        Box::new(std::iter::from_fn(next).fuse())
    }

    pub(crate) fn record(&self, position: Position) -> Option<Record> {
        self.read(|tables| {
            let json = tables.records.get(position.encode().as_slice())?.ok_or_else(Error::invalid)?;
            Ok(serde_json::from_slice(json.value())?)
        })
    }

    pub(crate) fn read<'a, T>(&'a self, read: impl FnOnce(&'a ReadTables) -> Result<T, Error>) -> Option<T> {
        let tables = self.tables.as_ref()?;
        self.check(guarded(|| read(tables)))
    }

    fn check<T>(&self, result: Result<T, Error>) -> Option<T> {
        let report = |error: Error| {
            self.is_current.store(false, Ordering::Relaxed);
            // The writer finds other errors by itself, or has closed the store already.
            if let (Error::Corrupt(_), Some(shared)) = (&error, &self.shared) {
                shared.lock().failure = Some(error);
                shared.has_work.notify_one();
            }
        };
        result.map_err(report).ok()
    }
}
