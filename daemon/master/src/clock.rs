//! The only place in the master that reads the system clock and generates random ids. Everything else gets them as arguments.

use drover_core::model::time::{Now, Timestamp};
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

/// Zero of the monotonic clock.
fn start() -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(Instant::now)
}

/// The system time, in milliseconds.
pub(crate) fn now() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond())
}

/// The system time and the monotonic clock.
pub(crate) fn time_and_monotonic() -> Now {
    Now { time: now(), monotonic: start().elapsed() }
}

/// Converts a time of the monotonic clock, to wait for it.
pub(crate) fn instant(monotonic: Duration) -> Instant {
    start() + monotonic
}

/// A unique id for a new task, deployment or stream.
pub(crate) fn new_id() -> String {
    uuid::Uuid::new_v4().to_string()
}
