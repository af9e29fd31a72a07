//! [`History`], the handle that the master feeds and reads.

use crate::coverage::Gap;
use crate::feed::{self, Fact};
use crate::pieces::Piece;
use crate::queue::{Item, Queue, Shared};
use crate::reader::Reader;
use crate::store::Retention;
use crate::writer::{BATCH_BYTES, Writer};
use drover_core::model::event::Event;
use drover_core::model::time::Now;
use drover_core::state::{ClusterState, Replaced};
use std::path::PathBuf;
use std::sync::Arc;
use std::task::Poll;
use std::thread::JoinHandle;
use std::time::Duration;
use tracing::warn;

/// Most bytes of facts in the queue. If the writer falls further behind, they are dropped, and fetched from another master later.
const QUEUE_BYTES_MAX: u64 = 128 << 20;

/// How long a reader waits for the writer.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a snapshot, a fetch or a shutdown waits for the writer.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The history of one master. Dropping it syncs and closes the store.
pub struct History {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
}

impl History {
    /// Starts the thread that opens the store in `dir`. `owner` identifies the master: the store of another one is set aside.
    pub fn start(dir: PathBuf, owner: String, retention: Retention, clock: fn() -> Now) -> Self {
        let shared = Arc::new(Shared::default());
        let writer = Writer::new(Arc::clone(&shared), dir, owner, retention, clock);
        let writer = std::thread::Builder::new().name("drover-history".to_owned()).spawn(move || writer.run());
        Self { shared, writer: Some(writer.expect("a master that starts can start a thread")) }
    }

    /// The log continues after the entry `index`, with this state: at the start, and after a snapshot from the leader.
    pub fn restored(&self, index: u64, state: &ClusterState) {
        self.shared.lock().applied.push((index, index));
        self.seed(index, state.clone());
    }

    /// A command of the current entry was applied. `before` has the definitions before it, if a principal has requested it. Does not block.
    pub fn command_applied(&self, before: Option<&Replaced>, after: &ClusterState, events: &[Event]) {
        let facts = feed::facts(before, after, events);
        if !facts.is_empty() {
            self.shared.lock().current.extend(facts);
        }
    }

    /// An entry was applied, with or without commands. Does not block.
    pub fn entry_applied(&self, index: u64) {
        let mut queue = self.shared.lock();
        let facts = std::mem::take(&mut queue.current);
        if queue.bytes > QUEUE_BYTES_MAX {
            warn!("the history is written too slowly; dropping {} MiB of records", queue.bytes >> 20);
            (queue.items, queue.bytes, queue.applied) = (Vec::new(), 0, vec![(index - 1, index)]);
        }
        if let Some((_, last)) = queue.applied.last_mut() {
            *last = index;
        }
        if facts.is_empty() {
            return;
        }
        queue.bytes += facts.iter().map(Fact::bytes).sum::<u64>();
        queue.items.push(Item::Entry(index, facts));
        if queue.items.len() == 1 || queue.bytes >= BATCH_BYTES {
            self.shared.has_work.notify_one();
        }
    }

    /// Adds the runs of the state after the entry `index`, if entries before it are missing.
    pub fn seed(&self, index: u64, state: ClusterState) {
        self.shared.lock().items.push(Item::Seed(index, Box::new(state)));
        self.shared.has_work.notify_one();
    }

    /// Blocks until the records of all applied entries are on the disk. If that fails, they become a gap.
    pub fn sync(&self) {
        if !self.flush(WRITE_TIMEOUT, |queue| queue.needs_sync = true) {
            warn!("the history is not on the disk after {} s, ignoring", WRITE_TIMEOUT.as_secs());
        }
    }

    /// Blocks until the records of all applied entries can be read.
    pub fn reader(&self) -> Reader {
        let is_current = self.flush(READ_TIMEOUT, |_| ());
        Reader::new(&self.shared, is_current)
    }

    /// The entries that this master lacks, oldest first.
    pub fn gaps(&self) -> Vec<Gap> {
        self.shared.lock().gaps.clone()
    }

    /// Waits until the gaps differ from `known`. Only one task may wait.
    pub async fn other_gaps(&self, known: &[Gap]) {
        std::future::poll_fn(|context| {
            let mut queue = self.shared.lock();
            queue.gaps_waker = Some(context.waker().clone());
            if queue.gaps == known { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    /// Whether the store is not open, so that nothing is recorded.
    pub fn has_failed(&self) -> bool {
        self.shared.lock().database.is_none()
    }

    /// Blocks until a piece from another master is written. Returns whether it is.
    pub fn add(&self, piece: Piece) -> bool {
        let item = Item::Fetched(piece.span, piece.records);
        self.flush(WRITE_TIMEOUT, |queue| queue.items.push(item)) && self.shared.lock().database.is_some()
    }

    /// Changes the queue, and waits until the writer has handled all of it. Returns whether it has.
    fn flush(&self, timeout: Duration, change: impl FnOnce(&mut Queue)) -> bool {
        let mut queue = self.shared.lock();
        change(&mut queue);
        queue.requested += 1;
        let number = queue.requested;
        self.shared.has_work.notify_one();
        let waited = self.shared.has_written.wait_timeout_while(queue, timeout, |queue| queue.completed < number);
        !waited.expect("nothing panics while it holds the queue").1.timed_out()
    }
}

impl Drop for History {
    fn drop(&mut self) {
        let has_written = self.flush(WRITE_TIMEOUT, |queue| (queue.needs_sync, queue.is_stopping) = (true, true));
        if !has_written || self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            warn!("the history was not closed, ignoring");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::apps::app::App;
    use drover_core::model::event::EventKind;
    use drover_core::model::ids::AppId;
    use drover_core::model::tasks::task::Program;
    use drover_core::model::time::Timestamp;
    use std::pin::pin;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Context, Wake, Waker};

    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::SeqCst);
        }
    }

    fn start(dir: PathBuf) -> History {
        let history =
            History::start(dir, "m1".into(), Retention::default(), || Now { time: Timestamp(1), monotonic: Duration::ZERO });
        history.sync();
        history
    }

    #[test]
    fn a_new_gap_wakes_the_task_that_waits() {
        let dir = tempfile::tempdir().unwrap();
        let (history, woken) = (start(dir.path().to_owned()), Arc::new(Woken(AtomicBool::new(false))));
        let waker = Waker::from(Arc::clone(&woken));
        let (mut waiting, mut context) = (pin!(history.other_gaps(&[])), Context::from_waker(&waker));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        history.restored(7, &ClusterState::default());
        history.sync();
        assert!(woken.0.load(Ordering::SeqCst) && waiting.poll(&mut context).is_ready());
    }

    #[test]
    fn a_store_that_cannot_be_opened_has_failed() {
        let (dir, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        assert_eq!([dir.path(), file.path()].map(|path| start(path.join("history")).has_failed()), [false, true]);
    }

    #[test]
    fn large_facts_that_wait_for_the_writer_become_a_gap() {
        for (length, gaps) in [(1, 0), (1 << 20, 1)] {
            let (dir, state) = (tempfile::tempdir().unwrap(), ClusterState::default());
            let mut history = History { shared: Arc::default(), writer: None };
            history.restored(0, &state);
            let app = App::new(AppId::parse("/web").unwrap(), Program::Shell("x".repeat(length)));
            let events = [Event { at: Timestamp(1), by: None, kind: EventKind::AppChanged(Arc::new(app)) }];
            for index in 1..=200 {
                history.command_applied(Some(&Replaced::default()), &state, &events);
                history.entry_applied(index);
            }
            let clock = || Now { time: Timestamp(1), monotonic: Duration::ZERO };
            let writer =
                Writer::new(Arc::clone(&history.shared), dir.path().to_owned(), "m1".into(), Retention::default(), clock);
            history.writer = Some(std::thread::spawn(move || writer.run()));
            history.sync();
            assert_eq!(history.gaps().len(), gaps);
        }
    }
}
