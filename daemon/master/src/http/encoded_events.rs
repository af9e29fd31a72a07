//! The latest events, encoded for drover's clients that may read environment variables. Open pages get the same events within a second.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// An event as sent to clients: its type, and its frame without the id.
pub(super) type EncodedEvent<T = str> = (&'static str, Arc<T>);

/// The latest events. Each is encoded only once for all clients.
pub(super) struct EncodedEvents<T: ?Sized = str>(Mutex<VecDeque<(EventPosition, EncodedEvent<T>)>>);

impl<T: ?Sized> Default for EncodedEvents<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

/// The index of the log entry that caused an event, and the position of the event among those of the entry.
pub(super) type EventPosition = (u64, usize);

impl<T: ?Sized> EncodedEvents<T> {
    /// Number of events that are kept.
    const KEPT: usize = 128;

    /// Larger events are encoded for each client, so that the kept ones take at most 2 MiB.
    const BYTES_MAX: usize = 16 << 10;

    /// Returns an event. Encodes it if it is not kept.
    pub(super) fn get(&self, position: EventPosition, encode: impl FnOnce() -> EncodedEvent<T>) -> EncodedEvent<T> {
        let mut events = self.0.lock().expect("nothing panics while it holds the events");
        if let Some((_, event)) = events.iter().rev().find(|(kept, _)| *kept == position) {
            return event.clone();
        }
        let event = encode();
        if size_of_val(&*event.1) <= Self::BYTES_MAX {
            events.push_back((position, event.clone()));
            let excess = events.len().saturating_sub(Self::KEPT);
            events.drain(..excess);
        }
        event
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_encoded_once_for_all_clients() {
        let (events, mut encoded) = (<EncodedEvents>::default(), 0);
        let mut get = |position, bytes| {
            let event = events.get(position, || {
                encoded += 1;
                ("task-changed", "x".repeat(bytes).into())
            });
            (event.1.len(), encoded)
        };
        let small = [((7, 0), 1, (1, 1)), ((7, 1), 2, (2, 2)), ((7, 0), 9, (1, 2)), ((8, 0), 3, (3, 3)), ((7, 1), 9, (2, 3))];
        for (position, bytes, expect) in small {
            assert_eq!(get(position, bytes), expect, "{position:?}");
        }
        let large = <EncodedEvents>::BYTES_MAX + 1;
        assert_eq!((get((9, 0), large), get((9, 0), large)), ((large, 4), (large, 5)), "it is not kept");
        (0..<EncodedEvents>::KEPT as u64).for_each(|index| _ = get((100 + index, 0), 1));
        assert_eq!(get((7, 0), 4).0, 4, "it was removed");
        assert_eq!(events.0.lock().unwrap().len(), <EncodedEvents>::KEPT);
    }
}
