//! The file with the records, and what is deleted from it.
//!
//! | table     | key                          | value                                    |
//! |-----------|------------------------------|------------------------------------------|
//! | `records` | position in the log          | the record, as JSON                      |
//! | `index`   | subject, time, tie           | the position, and what filters need      |
//! | `counts`  | subject: a job, or `CHANGES` | its number of records, or of changes     |
//! | `meta`    | empty                        | [`Meta`], as JSON                        |

use crate::coverage::Coverage;
use crate::paced::Paced;
use crate::record::{CHANGES, Position, Record, key};
use drover_core::model::jobs::job::Run;
use drover_core::model::time::{Millis, Timestamp, clock_was_set_back};
use redb::backends::FileBackend;
use redb::{Database, Durability, ReadableTable, Table, TableDefinition};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::os::unix::fs::DirBuilderExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

/// All tables have this type of keys and values, so redb's generic code is compiled once.
pub(crate) type Bytes = &'static [u8];

pub(crate) const RECORDS: TableDefinition<'static, Bytes, Bytes> = TableDefinition::new("records");
pub(crate) const INDEX: TableDefinition<'static, Bytes, Bytes> = TableDefinition::new("index");
pub(crate) const COUNTS: TableDefinition<'static, Bytes, Bytes> = TableDefinition::new("counts");
pub(crate) const META: TableDefinition<'static, Bytes, Bytes> = TableDefinition::new("meta");
pub(crate) const META_KEY: &[u8] = &[];

pub(crate) const FILE: &str = "records.redb";

/// The version of the tables and records. A file with another one is set aside.
const FORMAT: u32 = 1;

const CACHE_BYTES: usize = 16 << 20;

/// Most changes that are kept.
const CHANGES_MAX: u64 = 100_000;

/// What a record counts towards [`Retention::bytes`] besides its JSON: about its keys and its row.
const OVERHEAD_BYTES: u64 = 160;

/// Most records that one transaction looks at to delete old ones.
const PRUNED_MAX: usize = 2000;

/// What is kept. A record is deleted when it is beyond one of these limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Age of a record.
    pub max_age: Millis,
    /// Number of records of one job.
    pub runs_per_job: u64,
    /// Size of all records.
    pub bytes: u64,
}

impl Default for Retention {
    fn default() -> Self {
        Self { max_age: Millis::from_secs(30 * 86_400), runs_per_job: 50_000, bytes: 1 << 30 }
    }
}

/// Why the store cannot be used.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The file is of no further use.
    #[error("{0}")]
    Corrupt(String),
    /// The file may be fine, but the disk is full, for example.
    #[error("{0}")]
    Unavailable(String),
}

/// What the store knows about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meta {
    format: u32,
    /// The master whose log the positions refer to.
    owner: String,
    pub(crate) coverage: Coverage,
    bytes: u64,
    /// The time by which records age. It never goes back, and follows a step of the clock only slowly.
    pub(crate) clock: Timestamp,
}

/// The tables in a write transaction.
pub(crate) struct Tables<'t> {
    records: Table<'t, Bytes, Bytes>,
    index: Table<'t, Bytes, Bytes>,
    counts: Table<'t, Bytes, Bytes>,
    pub(crate) meta: Meta,
    retention: Retention,
    /// Number of records that were added or deleted.
    pub(crate) changed: usize,
}

/// How a transaction ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Commit {
    /// It has changed nothing.
    No,
    /// Readers see it, but a crash undoes it.
    Visible,
    /// It is on the disk, with all before it.
    Durable,
}

impl Error {
    pub(crate) fn invalid() -> Self {
        Self::Corrupt("a record is invalid".to_owned())
    }

    fn of(error: redb::Error) -> Self {
        use redb::Error::{DatabaseAlreadyOpen, DatabaseClosed, Io, PreviousIo};
        const EIO: i32 = 5;
        match &error {
            Io(io) if io.raw_os_error().is_some_and(|code| code != EIO) => Self::Unavailable(error.to_string()),
            DatabaseAlreadyOpen | DatabaseClosed | PreviousIo => Self::Unavailable(error.to_string()),
            _ => Self::Corrupt(error.to_string()),
        }
    }
}

macro_rules! from_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for Error {
            fn from(error: $error) -> Self {
                Self::of(error.into())
            }
        }
    )*};
}
from_errors!(std::io::Error, redb::DatabaseError, redb::StorageError, redb::TableError);
from_errors!(redb::TransactionError, redb::SetDurabilityError, redb::CommitError);

impl From<serde_json::Error> for Error {
    fn from(_: serde_json::Error) -> Self {
        Self::invalid()
    }
}

/// Runs code that uses redb, which may panic on a corrupt page.
pub(crate) fn guarded<T>(run: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(Error::Corrupt("a page is invalid".to_owned())))
}

/// Opens the store of the master `owner`, or creates it.
pub(crate) fn open(dir: &Path, owner: &str, now: Timestamp) -> Result<Database, Error> {
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let file = File::options().read(true).write(true).create(true).truncate(false).open(dir.join(FILE))?;
    let database = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(Paced::new(FileBackend::new(file)))?;
    write(&database, Retention::default(), &mut |Tables { meta, .. }| match meta.format {
        0 => {
            *meta = Meta { format: FORMAT, owner: owner.to_owned(), clock: now, ..Meta::default() };
            Ok(Commit::Durable)
        }
        FORMAT if meta.owner == owner => Ok(Commit::No),
        FORMAT => Err(Error::Corrupt("it belongs to another master".to_owned())),
        format => Err(Error::Corrupt(format!("it has the format {format} of a later release"))),
    })?;
    Ok(database)
}

/// Runs one transaction.
pub(crate) fn write(
    database: &Database,
    retention: Retention,
    change: &mut dyn FnMut(&mut Tables<'_>) -> Result<Commit, Error>,
) -> Result<(), Error> {
    let mut transaction = database.begin_write()?;
    let commit = {
        let mut meta_table = transaction.open_table(META)?;
        let meta: Option<Meta> = meta_table.get(META_KEY)?.map(|json| serde_json::from_slice(json.value())).transpose()?;
        let mut tables = Tables {
            records: transaction.open_table(RECORDS)?,
            index: transaction.open_table(INDEX)?,
            counts: transaction.open_table(COUNTS)?,
            meta: meta.unwrap_or_default(),
            retention,
            changed: 0,
        };
        let commit = change(&mut tables)?;
        if commit != Commit::No {
            meta_table.insert(META_KEY, drover_core::model::json::to_vec(&tables.meta).as_slice())?;
        }
        commit
    };
    match commit {
        Commit::No => return Ok(transaction.abort()?),
        Commit::Visible => transaction.set_durability(Durability::None)?,
        // Otherwise the first start after a crash reads the whole file.
        Commit::Durable => transaction.set_quick_repair(true),
    }
    Ok(transaction.commit()?)
}

/// For benchmarks: adds finished runs to the history in `dir`, whose master has stopped. Each comes with the `created_at` of its
/// job. They count as older than all others.
///
/// # Errors
/// There is no history, or it cannot be written.
pub fn fill(dir: &Path, runs: &mut dyn Iterator<Item = (Timestamp, Run)>) -> Result<(), Error> {
    let database = Database::builder().set_cache_size(64 * CACHE_BYTES).open(dir.join(FILE))?;
    write(&database, Retention { runs_per_job: u64::MAX, ..Retention::default() }, &mut |tables| {
        let first = u32::try_from(redb::ReadableTableMetadata::len(&tables.records)?).map_err(|_| Error::invalid())?;
        for (number, (created_at, run)) in (first..Position::FIRST_SEED).zip(&mut *runs) {
            tables.insert(Position(0, number), &Record::Run { created_at, run: Box::new(run) })?;
        }
        Ok(Commit::Durable)
    })
}

/// A value of the table of counts.
pub(crate) fn decode_count(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |count| u64::from_be_bytes(*count))
}

impl Tables<'_> {
    /// Adds a record, unless the store has it. It replaces a seed of the same run.
    pub(crate) fn insert(&mut self, position: Position, record: &Record) -> Result<(), Error> {
        let (subject, index_key, row) = record.index_entry(position);
        let known = self.index.get(index_key.as_slice())?.and_then(|row| Position::decode(row.value()));
        if known.is_some_and(|known| position.is_seed() || !known.is_seed())
            || self.records.get(position.encode().as_slice())?.is_some()
        {
            return Ok(());
        }
        if let Some(seed) = known {
            self.remove(seed)?;
        }
        let json = drover_core::model::json::to_vec(record);
        self.records.insert(position.encode().as_slice(), json.as_slice())?;
        self.index.insert(index_key.as_slice(), row.as_slice())?;
        self.meta.bytes += json.len() as u64 + OVERHEAD_BYTES;
        self.changed += 1;
        let most = if subject == CHANGES { CHANGES_MAX } else { self.retention.runs_per_job };
        let mut count = self.count(&subject, record.count())?;
        while count > most {
            self.remove_oldest(&subject, 1)?;
            let left = self.counts.get(subject.as_slice())?.map_or(0, |count| decode_count(count.value()));
            count = Some(left).filter(|left| *left < count).ok_or_else(Error::invalid)?;
        }
        Ok(())
    }

    pub(crate) fn remove_oldest(&mut self, subject: &[u8], count: usize) -> Result<(), Error> {
        let (first, end) = (key(subject, Timestamp(i64::MIN), ""), key(subject, Timestamp(i64::MAX), ""));
        let mut positions = Vec::new();
        for entry in self.index.range(first.as_slice()..end.as_slice())?.take(count) {
            positions.push(Position::decode(entry?.1.value()).ok_or_else(Error::invalid)?);
        }
        positions.into_iter().try_for_each(|position| self.remove(position))
    }

    /// Deletes the first records of the log while they are too old, or all are too large. Returns whether more may be due.
    pub(crate) fn prune(&mut self, now: Timestamp) -> Result<bool, Error> {
        let cutoff = self.meta.clock.min(now) - self.retention.max_age;
        self.meta.coverage.close_gaps_before(cutoff);
        let (mut bytes, mut positions) = (self.meta.bytes, Vec::new());
        for entry in self.records.iter()?.take(PRUNED_MAX) {
            let (position, json) = entry?;
            if bytes <= self.retention.bytes {
                match serde_json::from_slice::<Record>(json.value())?.at() {
                    // It must not keep those after it until its time has come.
                    at if clock_was_set_back(at, now) => continue,
                    at if at >= cutoff => break,
                    _ => {}
                }
            }
            bytes = bytes.saturating_sub(json.value().len() as u64 + OVERHEAD_BYTES);
            positions.push(Position::decode(position.value()).ok_or_else(Error::invalid)?);
        }
        positions.iter().try_for_each(|position| self.remove(*position))?;
        Ok(positions.len() > PRUNED_MAX / 2)
    }

    fn remove(&mut self, position: Position) -> Result<(), Error> {
        let json = self.records.remove(position.encode().as_slice())?.ok_or_else(Error::invalid)?.value().to_vec();
        let record: Record = serde_json::from_slice(&json)?;
        let (subject, index_key, _) = record.index_entry(position);
        self.index.remove(index_key.as_slice())?.ok_or_else(Error::invalid)?;
        self.meta.bytes = self.meta.bytes.saturating_sub(json.len() as u64 + OVERHEAD_BYTES);
        self.changed += 1;
        self.count(&subject, -record.count()).map(drop)
    }

    /// Changes the number of records of a subject, and returns it.
    fn count(&mut self, subject: &[u8], more: i64) -> Result<u64, Error> {
        let count = self.counts.get(subject)?.map_or(0, |count| decode_count(count.value())).saturating_add_signed(more);
        if count == 0 {
            self.counts.remove(subject)?;
        } else {
            self.counts.insert(subject, count.to_be_bytes().as_slice())?;
        }
        Ok(count)
    }
}
