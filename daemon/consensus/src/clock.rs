//! The only place in this crate that reads the time of day.

use drover_core::model::time::Timestamp;

/// Now, in whole milliseconds.
pub(crate) fn now() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond())
}
