//! The subscribers of the operator API, and what they share: the state that new ones get first, and the encoded events.

use super::encoded_events::EncodedEvents;
use drover_mesos::Encoding;
use drover_mesos::operator::v1::Known;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Maximum number of subscribers, as in Mesos. A further one ends the oldest subscription.
const SUBSCRIBERS_MAX: usize = 1000;

/// New subscribers get the same state for this time. It need not be new, because they also get all events after it.
const SHARED_FOR: Duration = Duration::from_secs(5);

/// Maximum number of states in one encoding in memory. Each can have a hundred megabytes, and exists until its subscribers have read
/// it.
const STATES_MAX: usize = 4;

/// Maximum number of these that the subscribers of one caller are reading. Otherwise a caller that reads slowly could keep all
/// others from subscribing.
const STATES_PER_CALLER_MAX: usize = 2;

/// The subscribers at this leader.
pub(super) struct Subscribers {
    open: Mutex<Open>,
    /// The subscribers that are reading the state. Locked while the next one is encoded.
    readers: tokio::sync::Mutex<Vec<Weak<Reader>>>,
    states: Arc<Semaphore>,
    shared_for: Duration,
    json_events: EncodedEvents<[u8]>,
    protobuf_events: EncodedEvents<[u8]>,
}

#[derive(Default)]
struct Open {
    /// The subscriptions in the order in which they began. Each is cancelled to end it.
    subscriptions: BTreeMap<u64, CancellationToken>,
    /// Number of the next subscription.
    next: u64,
}

/// The first event of a subscription: the state at one entry of the log.
pub(super) struct FirstEvent {
    /// Index of the entry.
    pub(super) index: u64,
    /// What a subscriber knows that has read the event.
    pub(super) known: Known,
    pub(super) bytes: Vec<u8>,
    encoding: Encoding,
    encoded_at: Instant,
    _permit: OwnedSemaphorePermit,
}

/// A subscriber that has not read the first event yet. Must be dropped when it has.
pub(super) struct Reader {
    /// The name of the caller.
    caller: String,
    pub(super) first: Arc<FirstEvent>,
}

impl Default for Subscribers {
    fn default() -> Self {
        Self {
            open: Mutex::default(),
            readers: tokio::sync::Mutex::default(),
            states: Arc::new(Semaphore::new(STATES_MAX + 1)),
            shared_for: SHARED_FOR,
            json_events: EncodedEvents::default(),
            protobuf_events: EncodedEvents::default(),
        }
    }
}

impl Subscribers {
    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().expect("nothing panics while it holds the subscriptions")
    }

    /// The latest events. Each is encoded once for all subscribers with this encoding.
    pub(super) fn events(&self, encoding: Encoding) -> &EncodedEvents<[u8]> {
        match encoding {
            Encoding::Json => &self.json_events,
            Encoding::Protobuf => &self.protobuf_events,
        }
    }

    /// Registers a subscription, until the result is dropped. Ends the oldest one if there are too many.
    pub(super) fn subscribe(&self) -> Subscription<'_> {
        let (mut open, ended) = (self.open(), CancellationToken::new());
        let number = open.next;
        open.next += 1;
        open.subscriptions.insert(number, ended.clone());
        if open.subscriptions.len() > SUBSCRIBERS_MAX
            && let Some((_, oldest)) = open.subscriptions.pop_first()
        {
            oldest.cancel();
        }
        Subscription { subscribers: self, number, ended }
    }

    /// The first event for a new subscriber. `has_events_after`: whether the events after this entry are kept. `encode` returns
    /// the index of the last entry, what a subscriber knows then, and the event. `None`: the maximum number of states is being
    /// read, by all or by this caller, and the caller can get none of them.
    pub(super) async fn first_event(
        &self,
        caller: &str,
        encoding: Encoding,
        has_events_after: impl Fn(u64) -> bool,
        encode: impl FnOnce() -> (u64, Known, Vec<u8>) + Send + 'static,
    ) -> Option<Arc<Reader>> {
        let mut readers = self.readers.lock().await;
        readers.retain(|reader| reader.strong_count() > 0);
        let is_usable = |first: &FirstEvent| first.encoding == encoding && has_events_after(first.index);
        let (current, may_read_another) = newest_for(caller, &readers, is_usable);
        let is_new = current.as_ref().is_some_and(|first| first.encoded_at.elapsed() < self.shared_for);
        // One permit is kept for the other encoding, whose subscribers cannot share these states.
        let states = readers.iter().filter_map(Weak::upgrade).filter(|reader| reader.first.encoding == encoding);
        let is_full = states.map(|reader| reader.first.encoded_at).collect::<BTreeSet<_>>().len() >= STATES_MAX;
        let permit =
            if is_new || is_full || !may_read_another { None } else { Arc::clone(&self.states).try_acquire_owned().ok() };
        let first = match permit {
            None => current?,
            Some(permit) => {
                drop(current);
                let (index, known, bytes) = tokio::task::spawn_blocking(encode).await.expect("encoding does not panic");
                Arc::new(FirstEvent { index, known, bytes, encoding, encoded_at: Instant::now(), _permit: permit })
            }
        };
        let reader = Arc::new(Reader { caller: caller.to_owned(), first });
        readers.push(Arc::downgrade(&reader));
        Some(reader)
    }
}

/// The newest state in memory that a further subscriber of this caller may read, and whether it may also read a new one.
fn newest_for(
    caller: &str,
    readers: &[Weak<Reader>],
    is_usable: impl Fn(&FirstEvent) -> bool,
) -> (Option<Arc<FirstEvent>>, bool) {
    let readers: Vec<Arc<Reader>> = readers.iter().filter_map(Weak::upgrade).collect_vec();
    let own = readers.iter().filter(|reader| reader.caller == caller);
    let own: BTreeSet<Instant> = own.map(|reader| reader.first.encoded_at).collect();
    let may_read_another = own.len() < STATES_PER_CALLER_MAX;
    let may_read = |first: &&Arc<FirstEvent>| may_read_another || own.contains(&first.encoded_at);
    let states = readers.iter().map(|reader| &reader.first).filter(may_read).filter(|first| is_usable(first));
    (states.max_by_key(|first| first.encoded_at).cloned(), may_read_another)
}

/// A subscription.
pub(super) struct Subscription<'a> {
    subscribers: &'a Subscribers,
    number: u64,
    ended: CancellationToken,
}

impl Subscription<'_> {
    /// Waits until the master ends it because there are too many.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        self.subscribers.open().subscriptions.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn a_further_subscriber_ends_the_oldest_subscription() {
        let subscribers = Subscribers::default();
        let mut open: Vec<Subscription<'_>> = (0..SUBSCRIBERS_MAX).map(|_| subscribers.subscribe()).collect();
        drop(open.remove(1));
        open.push(subscribers.subscribe());
        assert!(open[0].ended().now_or_never().is_none(), "one has left meanwhile");
        open.push(subscribers.subscribe());
        let ended: Vec<usize> = (0..open.len()).filter(|at| open[*at].ended().now_or_never().is_some()).collect();
        assert_eq!(ended, [0]);
        drop(open);
        assert!(subscribers.open().subscriptions.is_empty());
    }

    /// The state at `index`, if the events after `oldest` are kept.
    async fn subscribe_as(caller: &str, subscribers: &Subscribers, index: u64, oldest: u64) -> Option<Arc<Reader>> {
        let encode = move || (index, Known::default(), Vec::new());
        subscribers.first_event(caller, Encoding::Json, |after| after >= oldest, encode).await
    }

    fn index(reader: &Option<Arc<Reader>>) -> Option<u64> {
        reader.as_ref().map(|reader| reader.first.index)
    }

    #[tokio::test]
    async fn only_subscribers_with_the_same_encoding_share_the_state() {
        let subscribers = Subscribers::default();
        let json = subscribe_as("ann", &subscribers, 1, 0).await;
        let protobuf = subscribers.first_event("ann", Encoding::Protobuf, |_| true, || (2, Known::default(), Vec::new())).await;
        assert_eq!([&json, &protobuf, &subscribe_as("bob", &subscribers, 3, 0).await].map(index), [Some(1), Some(2), Some(1)]);
    }

    #[tokio::test]
    async fn a_caller_that_reads_slowly_does_not_keep_others_from_subscribing() {
        let subscribers = Subscribers { shared_for: Duration::ZERO, ..Subscribers::default() };
        let slow = [subscribe_as("slow", &subscribers, 1, 0).await, subscribe_as("slow", &subscribers, 2, 0).await];
        assert_eq!(slow.each_ref().map(index), [Some(1), Some(2)]);
        assert_eq!(index(&subscribe_as("slow", &subscribers, 3, 2).await), Some(2), "it shares one that it reads already");
        let other = subscribe_as("other", &subscribers, 4, 3).await;
        assert_eq!(index(&other), Some(4));
        assert_eq!(index(&subscribe_as("slow", &subscribers, 5, 3).await), None);
        drop(slow);
        assert_eq!(index(&subscribe_as("slow", &subscribers, 5, 3).await), Some(5));
    }

    #[tokio::test]
    async fn subscribers_share_the_state_and_slow_ones_do_not_fill_the_memory() {
        // The state at `index`, if the events after `oldest` are kept. Each subscriber is another caller.
        let first = async |subscribers: &Subscribers, index: u64, oldest: u64| {
            subscribe_as(&index.to_string(), subscribers, index, oldest).await
        };
        let subscribers = Subscribers::default();
        let events = [first(&subscribers, 1, 0).await, first(&subscribers, 2, 1).await, first(&subscribers, 3, 2).await];
        assert_eq!(events.each_ref().map(index), [Some(1), Some(1), Some(3)]);

        let subscribers = Subscribers { shared_for: Duration::ZERO, ..Subscribers::default() };
        let mut read = Vec::new();
        for number in 1..=STATES_MAX as u64 {
            read.push(first(&subscribers, number, 0).await);
            assert_eq!(read.last().and_then(index), Some(number));
        }
        let newest = STATES_MAX as u64;
        assert_eq!(index(&first(&subscribers, 9, newest).await), Some(newest), "there is no room for another state");
        assert_eq!(index(&first(&subscribers, 9, 9).await), None);
        let other = subscribers.first_event("9", Encoding::Protobuf, |_| true, || (9, Known::default(), Vec::new())).await;
        assert_eq!(index(&other), Some(9), "there is room for another encoding");
        read.clear();
        assert_eq!(index(&first(&subscribers, 9, 9).await), Some(9));
    }
}
