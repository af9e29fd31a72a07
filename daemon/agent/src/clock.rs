//! Current times, in the form that `drover_core` takes.

use crate::last_contact::since_boot;
use drover_core::model::time::{Now, Timestamp};
use std::time::Duration;

pub(crate) fn now() -> Now {
    Now { time: Timestamp(jiff::Timestamp::now().as_millisecond()), monotonic: since_boot() }
}

/// Sleeps until a monotonic time, or for ever if there is none.
pub(crate) async fn sleep_until(at: Option<Duration>) {
    match at {
        Some(at) => tokio::time::sleep(at.saturating_sub(since_boot())).await,
        None => std::future::pending().await,
    }
}
