//! What the writer shares with those who feed it and read after it. The lock is never held during I/O.

use crate::coverage::{Gap, Span};
use crate::feed::Fact;
use crate::record::{Position, Record};
use crate::store::Error;
use drover_core::state::ClusterState;
use redb::Database;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::task::Waker;

/// Work for the writer.
pub(crate) enum Item {
    /// The facts of a log entry.
    Entry(u64, Vec<Fact>),
    /// The state after an entry. Its runs are taken if entries before it are missing.
    Seed(u64, Box<ClusterState>),
    /// Records from another master, and the entries that they complete.
    Fetched(Span, Vec<(Position, Record)>),
}

#[derive(Default)]
pub(crate) struct Queue {
    /// The facts of the entry that is being applied.
    pub(crate) current: Vec<Fact>,
    pub(crate) items: Vec<Item>,
    /// The [size](Fact::bytes) of the facts in `items`.
    pub(crate) bytes: u64,
    /// The entries whose facts are in `items`, as the index before the first and the last index. A snapshot starts another pair.
    pub(crate) applied: Vec<(u64, u64)>,
    /// The number of the last request to write now, and that of the last one that the writer has completed.
    pub(crate) requested: u64,
    pub(crate) completed: u64,
    pub(crate) needs_sync: bool,
    pub(crate) is_stopping: bool,
    /// An error that a reader has found.
    pub(crate) failure: Option<Error>,
    /// `None` while it cannot be used.
    pub(crate) database: Option<Arc<Database>>,
    pub(crate) gaps: Vec<Gap>,
    /// The task that waits for other gaps.
    pub(crate) gaps_waker: Option<Waker>,
}

impl Queue {
    pub(crate) fn set_gaps(&mut self, gaps: Vec<Gap>) {
        if gaps != self.gaps {
            self.gaps = gaps;
            self.gaps_waker.take().into_iter().for_each(Waker::wake);
        }
    }
}

#[derive(Default)]
pub(crate) struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the writer.
    pub(crate) has_work: Condvar,
    /// Wakes those who wait for [`Queue::completed`].
    pub(crate) has_written: Condvar,
}

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("nothing panics while it holds the queue")
    }
}
