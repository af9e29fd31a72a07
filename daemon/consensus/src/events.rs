//! The latest events, each with the index of the log entry that caused it.
//!
//! Events are in a ring buffer of limited size. A subscriber has a position in it rather than a queue of its own, so a slow one costs
//! nothing. A subscriber whose position was overwritten gets a [`Gap`], and has to read the state instead.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use drover_core::model::event::Event;
use tokio::sync::watch;

/// How long [`EventSubscriber::catch_up`] waits. An index that this master does not reach by then is treated as if it belonged
/// to another cluster.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// Size limit of the kept events as JSON: each may contain an app of a megabyte.
const BYTES_MAX: u64 = 64 << 20;

/// The events of one log entry. They are always delivered together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryEvents {
    /// Index of the entry, the same on every master.
    pub index: u64,
    /// In the order in which they happened. Never empty.
    pub events: Vec<Event>,
}

/// The events after a subscriber's position are no longer kept, or the position is beyond the last applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("events are kept after entry {dropped_upto} and up to entry {last_applied}: read the state, and subscribe again")]
pub struct Gap {
    /// The events of entries up to this index are no longer kept.
    pub dropped_upto: u64,
    /// Index of the last applied entry.
    pub last_applied: u64,
}

/// The ring buffer. Clones share it.
#[derive(Debug, Clone)]
pub struct EventLog {
    ring: Arc<Mutex<Ring>>,
    /// See [`EventLog::last_index`].
    last_index: watch::Sender<u64>,
}

#[derive(Debug)]
struct Ring {
    /// Each with its size in bytes.
    entries: VecDeque<(Arc<EntryEvents>, u64)>,
    events: usize,
    events_max: usize,
    bytes: u64,
    /// The events of entries up to this index are not in the ring.
    dropped_upto: u64,
    /// Index of the last applied entry, with or without events.
    last_applied: u64,
}

impl EventLog {
    /// An empty ring for at most `events_max` events; the newest entry is kept even if it has more. `index` is the last entry
    /// applied to the state so far.
    pub(crate) fn new(events_max: usize, index: u64) -> Self {
        let ring = Ring { entries: VecDeque::new(), events: 0, events_max, bytes: 0, dropped_upto: index, last_applied: index };
        Self { ring: Arc::new(Mutex::new(ring)), last_index: watch::Sender::new(index) }
    }

    /// Adds the events of an entry. Called for every entry, in order.
    pub(crate) fn publish(&self, index: u64, events: Vec<Event>) {
        let bytes: u64 = events.iter().map(Event::bytes).sum();
        let mut ring = self.ring.lock().expect("nothing panics while it holds the ring");
        ring.last_applied = index;
        if events.is_empty() {
            return;
        }
        ring.events += events.len();
        ring.bytes += bytes;
        ring.entries.push_back((Arc::new(EntryEvents { index, events }), bytes));
        while ring.entries.len() > 1
            && (ring.events > ring.events_max || ring.bytes > BYTES_MAX)
            && let Some((oldest, bytes)) = ring.entries.pop_front()
        {
            ring.events -= oldest.events.len();
            ring.bytes -= bytes;
            ring.dropped_upto = oldest.index;
        }
        drop(ring);
        self.last_index.send_replace(index);
    }

    /// Drops all events and continues after `index`. Called when a snapshot is installed: it contains no events.
    pub(crate) fn reset(&self, index: u64) {
        let mut ring = self.ring.lock().expect("nothing panics while it holds the ring");
        ring.entries.clear();
        (ring.events, ring.bytes, ring.dropped_upto, ring.last_applied) = (0, 0, index, index);
        drop(ring);
        self.last_index.send_replace(index);
    }

    /// Index of the last entry with events. If there was none since the start or the last installed snapshot, the index of the
    /// snapshot.
    pub fn last_index(&self) -> u64 {
        *self.last_index.borrow()
    }

    fn last_applied(&self) -> u64 {
        self.ring.lock().expect("nothing panics while it holds the ring").last_applied
    }

    /// All entries in the ring, the oldest first.
    pub fn kept(&self) -> Vec<Arc<EntryEvents>> {
        let ring = self.ring.lock().expect("nothing panics while it holds the ring");
        ring.entries.iter().map(|(entry, _)| Arc::clone(entry)).collect()
    }

    /// Subscribes to new events.
    pub fn subscribe(&self) -> EventSubscriber {
        self.subscribe_after(self.last_applied())
    }

    /// Subscribes to events. Returns the last `count` kept events first (or a few more, because an entry's events stay
    /// together), then new ones.
    pub fn subscribe_with_last(&self, count: usize) -> EventSubscriber {
        let ring = self.ring.lock().expect("nothing panics while it holds the ring");
        let mut events = 0;
        let older = ring.entries.iter().rev().find(|(entry, _)| {
            let is_enough = events >= count;
            events += entry.events.len();
            is_enough
        });
        let after = older.map_or(ring.dropped_upto, |(entry, _)| entry.index);
        drop(ring);
        self.subscribe_after(after)
    }

    /// Subscribes to the events of all entries after `index`. If they are not kept, the first read returns a [`Gap`].
    pub fn subscribe_after(&self, index: u64) -> EventSubscriber {
        EventSubscriber { log: self.clone(), changed: self.last_index.subscribe(), after: index }
    }

    fn next_after(&self, after: u64) -> Result<Option<Arc<EntryEvents>>, Gap> {
        let ring = self.ring.lock().expect("nothing panics while it holds the ring");
        if after < ring.dropped_upto || after > ring.last_applied {
            return Err(Gap { dropped_upto: ring.dropped_upto, last_applied: ring.last_applied });
        }
        let at = ring.entries.partition_point(|(entry, _)| entry.index <= after);
        Ok(ring.entries.get(at).map(|(entry, _)| Arc::clone(entry)))
    }
}

/// A position in the event log.
#[derive(Debug)]
pub struct EventSubscriber {
    log: EventLog,
    changed: watch::Receiver<u64>,
    after: u64,
}

impl EventSubscriber {
    /// Waits until this master has applied the entry at the subscriber's position. A client may resume here with an index that
    /// it received from another master, which is ahead of this one.
    pub async fn catch_up(&mut self) {
        let (log, after) = (&self.log, self.after);
        // Not `last_index >= after`: the last applied entries may have no events.
        let reached = self.changed.wait_for(|_last_index| log.last_applied() >= after);
        // If the entry is still not applied after a timeout, the next read returns a `Gap`.
        tokio::time::timeout(CATCH_UP_TIMEOUT, reached).await.ok();
    }

    /// Waits for the next entry with events. Cancel safe.
    pub async fn next(&mut self) -> Result<Arc<EntryEvents>, Gap> {
        loop {
            self.changed.mark_unchanged();
            if let Some(entry) = self.log.next_after(self.after)? {
                self.after = entry.index;
                return Ok(entry);
            }
            self.changed.changed().await.expect("the subscriber holds the sender");
        }
    }

    /// The next entry with events, if there is one already.
    pub fn try_next(&mut self) -> Result<Option<Arc<EntryEvents>>, Gap> {
        let entry = self.log.next_after(self.after)?;
        if let Some(entry) = &entry {
            self.after = entry.index;
        }
        Ok(entry)
    }

    /// Index of the last entry that was read. Before the first read, the index after which the subscription starts.
    pub fn position(&self) -> u64 {
        self.after
    }
}

#[cfg(test)]
mod tests {
    use drover_core::model::event::EventKind;
    use drover_core::model::ids::AppId;
    use drover_core::model::time::Timestamp;
    use futures_util::FutureExt;

    use super::*;

    fn events(count: usize) -> Vec<Event> {
        let app = AppId::parse("/a").unwrap();
        (0..count).map(|at| Event { at: Timestamp(at as i64), by: None, kind: EventKind::AppRemoved(app.clone()) }).collect()
    }

    fn indexes(subscriber: &mut EventSubscriber) -> Vec<u64> {
        std::iter::from_fn(|| subscriber.try_next().unwrap()).map(|entry| entry.index).collect()
    }

    #[test]
    fn a_subscriber_resumes_at_its_position_or_gets_a_gap() {
        let log = EventLog::new(5, 10);
        for index in 11..=15 {
            log.publish(index, events(usize::from(index != 12)));
        }
        assert_eq!(indexes(&mut log.subscribe_after(10)), [11, 13, 14, 15]);
        assert_eq!(indexes(&mut log.subscribe_after(12)), [13, 14, 15]);
        assert!(indexes(&mut log.subscribe()).is_empty());
        assert_eq!(log.subscribe_after(9).try_next(), Err(Gap { dropped_upto: 10, last_applied: 15 }));

        for (count, expected) in [(0, vec![]), (1, vec![15]), (3, vec![13, 14, 15]), (99, vec![11, 13, 14, 15])] {
            assert_eq!(indexes(&mut log.subscribe_with_last(count)), expected, "the newest {count}");
        }

        log.publish(16, events(3));
        assert_eq!(indexes(&mut log.subscribe_with_last(1)), [16]);
        assert_eq!(log.subscribe_after(12).try_next(), Err(Gap { dropped_upto: 13, last_applied: 16 }));
        assert_eq!(indexes(&mut log.subscribe_after(13)), [14, 15, 16]);
        log.publish(17, events(9));
        assert_eq!(indexes(&mut log.subscribe_after(16)), [17], "the newest entry is kept, whatever its size");
        assert_eq!(log.subscribe_after(15).try_next(), Err(Gap { dropped_upto: 16, last_applied: 17 }));
        log.reset(40);
        assert_eq!(log.subscribe_after(17).try_next(), Err(Gap { dropped_upto: 40, last_applied: 40 }));
        assert_eq!(log.subscribe().position(), 40);
    }

    #[test]
    fn long_events_push_out_the_older_ones_sooner() {
        let log = EventLog::new(100, 0);
        let long = |index: u64| {
            let by = Some("x".repeat(BYTES_MAX as usize / 4));
            log.publish(index, events(1).into_iter().map(|event| Event { by: by.clone(), ..event }).collect());
        };
        (1..=5).for_each(long);
        assert_eq!(log.subscribe_after(1).try_next(), Err(Gap { dropped_upto: 2, last_applied: 5 }));
        assert_eq!(indexes(&mut log.subscribe_after(2)), [3, 4, 5]);
    }

    #[tokio::test]
    async fn an_index_from_elsewhere_is_a_gap_and_one_from_a_master_ahead_is_waited_for() {
        let log = EventLog::new(100, 10);
        log.publish(11, events(1));
        let mut foreign = log.subscribe_after(999_999_999);
        foreign.catch_up().await;
        assert_eq!(foreign.next().await, Err(Gap { dropped_upto: 10, last_applied: 11 }));

        let mut early = log.subscribe_after(13);
        let early = tokio::spawn(async move {
            early.catch_up().await;
            early.next().await.map(|entry| entry.index)
        });
        tokio::task::yield_now().await;
        (12..=14).for_each(|index| log.publish(index, events(1)));
        assert_eq!(early.await.unwrap(), Ok(14));
    }

    #[tokio::test]
    async fn a_position_at_an_applied_entry_without_events_is_not_waited_for() {
        let log = EventLog::new(100, 10);
        log.publish(11, events(1));
        log.publish(12, Vec::new());
        let mut subscriber = log.subscribe();
        assert_eq!((subscriber.position(), log.last_index()), (12, 11));
        assert!(subscriber.catch_up().now_or_never().is_some(), "it waits, although entry 12 is applied");
        assert_eq!(subscriber.try_next(), Ok(None));
    }

    #[tokio::test]
    async fn a_subscriber_waits_for_new_events() {
        let log = EventLog::new(100, 0);
        let mut subscriber = log.subscribe();
        let waiting = tokio::spawn(async move { subscriber.next().await.unwrap().index });
        tokio::task::yield_now().await;
        log.publish(1, Vec::new());
        log.publish(2, events(1));
        assert_eq!(waiting.await.unwrap(), 2);
    }
}
