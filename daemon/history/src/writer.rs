//! The thread that owns the store. It writes a batch about once a second, or when a reader waits. It syncs rarely, because the log
//! brings back what a crash undoes.

use crate::coverage::Span;
use crate::feed::Fact;
use crate::queue::{Item, Queue, Shared};
use crate::record::{Changes, Position, Record, finished_at};
use crate::store::{self, Commit, Error, FILE, Retention, Tables, guarded};
use drover_core::model::jobs::job::Run;
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::state::ClusterState;
use redb::Database;
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tracing::{error, info};

/// How long facts are collected, unless they have [`BATCH_BYTES`].
const BATCH_DELAY: Duration = Duration::from_secs(1);
pub(crate) const BATCH_BYTES: u64 = 4 << 20;

/// Interval at which an idle master looks for old records, and at which a store that has failed repeatedly is opened again.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// The store is synced after this number of changed records. Until then, redb keeps a list of their pages in memory.
/// A sync of fewer records is hardly shorter: it writes a page for each job.
const UNSYNCED_MAX: usize = 20_000;

/// The name of the last file that was set aside.
pub(crate) const ASIDE: &str = "records.redb.bad";

pub(crate) struct Writer {
    shared: Arc<Shared>,
    dir: PathBuf,
    owner: String,
    retention: Retention,
    clock: fn() -> Now,
    database: Option<Arc<Database>>,
    /// By the monotonic clock: when the store has last failed, when it may be opened again, and when it was last written.
    failed_at: Option<Duration>,
    open_at: Duration,
    written_at: Duration,
    /// `None` if everything is on the disk, otherwise the number of changed records.
    unsynced: Option<usize>,
}

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>, dir: PathBuf, owner: String, retention: Retention, clock: fn() -> Now) -> Self {
        let now = clock().monotonic;
        Self {
            shared,
            dir,
            owner,
            retention,
            clock,
            database: None,
            failed_at: None,
            open_at: now,
            written_at: now,
            unsynced: None,
        }
    }

    pub(crate) fn run(mut self) {
        let mut is_busy = true;
        loop {
            let batch = self.next_batch(is_busy);
            let (requested, is_stopping) = (batch.requested, batch.is_stopping);
            is_busy = self.handle(batch);
            self.shared.lock().completed = requested;
            self.shared.has_written.notify_all();
            if is_stopping {
                return self.close();
            }
        }
    }

    /// Waits for work, and takes it out of the queue.
    fn next_batch(&self, is_busy: bool) -> Queue {
        let may_wait = |queue: &Queue| !is_busy && queue.requested == queue.completed && queue.failure.is_none();
        let wait = |queue, timeout, is_waiting: &dyn Fn(&Queue) -> bool| {
            let waited = self.shared.has_work.wait_timeout_while(queue, timeout, |queue: &mut Queue| is_waiting(queue));
            waited.expect("nothing panics while it holds the queue").0
        };
        let queue = wait(self.shared.lock(), IDLE_INTERVAL, &|queue| may_wait(queue) && queue.items.is_empty());
        let mut queue = wait(queue, BATCH_DELAY, &|queue| may_wait(queue) && queue.bytes < BATCH_BYTES);
        let applied = take(&mut queue.applied);
        queue.applied.extend(applied.last().map(|&(_, last)| (last, last)));
        queue.bytes = 0;
        Queue {
            items: take(&mut queue.items),
            applied,
            requested: queue.requested,
            needs_sync: take(&mut queue.needs_sync),
            is_stopping: queue.is_stopping,
            failure: queue.failure.take(),
            ..Queue::default()
        }
    }

    /// Writes a batch. If that fails, its entries become a gap. Returns whether there is more to do.
    fn handle(&mut self, mut batch: Queue) -> bool {
        let now = (self.clock)();
        if let Some(error) = batch.failure.take() {
            self.fail(&error, now);
        }
        while self.database.is_none() && now.monotonic >= self.open_at {
            match guarded(|| store::open(&self.dir, &self.owner, now.time)) {
                Ok(database) => self.database = Some(Arc::new(database)),
                Err(error) => self.fail(&error, now),
            }
        }
        let Some(database) = self.database.clone() else { return false };
        let written = guarded(|| self.write(&database, batch, now));
        drop(database);
        written.unwrap_or_else(|error| {
            self.fail(&error, now);
            true
        })
    }

    fn write(&mut self, database: &Arc<Database>, mut batch: Queue, now: Now) -> Result<bool, Error> {
        let elapsed = Millis(u64::try_from(now.monotonic.saturating_sub(self.written_at).as_millis()).unwrap_or(0));
        let (mut has_more, mut gaps) = (false, Vec::new());
        store::write(database, self.retention, &mut |tables| {
            let coverage = tables.meta.coverage.clone();
            for item in take(&mut batch.items) {
                add(tables, item)?;
            }
            for &(after, upto) in &batch.applied {
                tables.meta.coverage.add(Span { after, upto, since: now.time });
            }
            // At twice the speed, the store's clock catches up after a downtime, but a wrong date deletes nothing suddenly.
            tables.meta.clock = now.time.clamp(tables.meta.clock, tables.meta.clock + elapsed + elapsed);
            has_more = tables.prune(now.time)?;
            gaps = tables.meta.coverage.gaps();
            let is_changed = tables.changed > 0 || tables.meta.coverage != coverage;
            if is_changed {
                *self.unsynced.get_or_insert(0) += tables.changed;
            }
            // The log does not bring back what was fetched.
            let has_fetched = gaps.is_empty() && !coverage.gaps().is_empty();
            let is_synced = self.unsynced.take_if(|count| batch.needs_sync || has_fetched || *count > UNSYNCED_MAX).is_some();
            if is_synced || is_changed {
                self.written_at = now.monotonic;
            }
            Ok(match (is_synced, is_changed) {
                (true, _) => Commit::Durable,
                (false, true) => Commit::Visible,
                (false, false) => Commit::No,
            })
        })?;
        let mut queue = self.shared.lock();
        if queue.database.replace(Arc::clone(database)).is_none() && self.failed_at.is_some() {
            info!("the history is recorded again");
        }
        queue.set_gaps(gaps);
        Ok(has_more)
    }

    fn fail(&mut self, error: &Error, now: Now) {
        self.close();
        let is_repeated = self.failed_at.replace(now.monotonic).is_some_and(|last| now.monotonic < last + IDLE_INTERVAL);
        self.open_at = if is_repeated { now.monotonic + IDLE_INTERVAL } else { now.monotonic };
        let (path, aside) = (self.dir.join(FILE), self.dir.join(ASIDE));
        let consequence = match error {
            // To set it aside would lose the records, and free no space.
            Error::Unavailable(_) => "nothing is recorded until it can be opened again".to_owned(),
            Error::Corrupt(_) => match std::fs::rename(&path, &aside) {
                Ok(()) => format!("it is now {ASIDE}, and a new one is filled from the other masters"),
                Err(error) => format!("it cannot be renamed: {error}"),
            },
        };
        error!("the history in {} cannot be used: {error}; {consequence}", path.display());
    }

    fn close(&mut self) {
        let published = {
            let mut queue = self.shared.lock();
            queue.gaps.clear();
            queue.database.take()
        };
        let handles = (published, self.database.take());
        self.unsynced = None;
        let closed = guarded(|| {
            drop(handles);
            Ok(())
        });
        if let Err(error) = closed {
            error!(%error, "the history was not closed cleanly, ignoring");
        }
    }
}

fn add(tables: &mut Tables<'_>, item: Item) -> Result<(), Error> {
    match item {
        Item::Entry(index, _) if tables.meta.coverage.contains(index) => Ok(()),
        Item::Entry(index, facts) => add_facts(tables, index, facts),
        Item::Seed(index, _) if tables.meta.coverage.is_complete_upto(index) => Ok(()),
        Item::Seed(index, state) => {
            seeds(&state).into_iter().zip(Position::FIRST_SEED..).try_for_each(|((created_at, run), number)| {
                tables.insert(Position(index, number), &Record::Run { created_at, run: Box::new(run.clone()) })
            })
        }
        Item::Fetched(span, records) => {
            tables.meta.coverage.add(span);
            records.iter().try_for_each(|(position, record)| tables.insert(*position, record))
        }
    }
}

fn add_facts(tables: &mut Tables<'_>, index: u64, facts: Vec<Fact>) -> Result<(), Error> {
    let mut facts = facts.into_iter().zip(0..u32::MAX).peekable();
    while let Some((fact, number)) = facts.next() {
        match fact {
            Fact::Record(record) => tables.insert(Position(index, number), &record)?,
            Fact::Change(first) => {
                let times = first.at()..first.at() + Changes::SPAN;
                let mut list = Vec::with_capacity(Changes::MAX.min(1 + facts.len()));
                list.push(first.into_recorded(index));
                while list.len() < Changes::MAX
                    && let Some((Fact::Change(next), _)) =
                        facts.next_if(|(next, _)| matches!(next, Fact::Change(next) if times.contains(&next.at())))
                {
                    list.push(next.into_recorded(index));
                }
                tables.insert(Position(index, number), &Record::Changes(Changes::new(&list)))?;
            }
            Fact::JobRemoved(subject) => tables.remove_oldest(&subject, usize::MAX)?,
        }
    }
    Ok(())
}

/// The finished runs in a state, oldest first, each with the `created_at` of its job.
fn seeds(state: &ClusterState) -> Vec<(Timestamp, &Run)> {
    let records = state.jobs.values().map(|entry| &entry.record);
    let runs = records.flat_map(|record| record.history.iter().map(|run| (record.created_at, run)));
    let mut runs: Vec<_> = runs.filter(|(_, run)| !run.is_skipped()).collect();
    runs.sort_by_key(|(_, run)| finished_at(run));
    runs
}
