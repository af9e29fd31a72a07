//! Points in time and durations in whole milliseconds, as they are replicated. Nothing here reads a clock.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// Milliseconds since 1970-01-01T00:00:00Z.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(pub i64);

/// A duration in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Millis(pub u64);

/// The current values of a machine's two clocks. An operator can set the time of day forwards or backwards, but not the
/// monotonic clock. Timeouts are therefore measured with the latter.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Now {
    /// The time of day.
    pub time: Timestamp,
    /// The monotonic clock: time since an arbitrary start.
    pub monotonic: Duration,
}

impl Now {
    /// The time of day when the monotonic clock will show `monotonic`, unless the time of day is set before.
    pub fn after(self, monotonic: Duration) -> Timestamp {
        let left = monotonic.saturating_sub(self.monotonic).as_micros().div_ceil(1000);
        self.time + Millis(u64::try_from(left).unwrap_or(u64::MAX))
    }
}

impl Millis {
    /// Converts it for timers.
    pub const fn to_duration(self) -> Duration {
        Duration::from_millis(self.0)
    }

    /// Converts whole seconds.
    pub const fn from_secs(seconds: u64) -> Self {
        Self(seconds.saturating_mul(1000))
    }
}

impl Timestamp {
    /// The duration since `earlier`; zero if `earlier` is later.
    pub fn since(self, earlier: Timestamp) -> Millis {
        Millis(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }

    /// Converts it for calendar calculations. Values that are out of range become the first or last possible time.
    pub fn to_jiff(self) -> jiff::Timestamp {
        jiff::Timestamp::from_millisecond(self.0).unwrap_or(if self.0 < 0 {
            jiff::Timestamp::MIN
        } else {
            jiff::Timestamp::MAX
        })
    }

    /// Parses RFC 3339 text (`2024-01-01T10:00:00.000Z`), rounded down to milliseconds.
    pub fn parse(text: &str) -> Option<Self> {
        text.parse::<jiff::Timestamp>().ok().map(|t| Self(t.as_millisecond()))
    }
}

/// Difference between the clocks of two machines that is considered normal.
const CLOCK_DIFFERENCE_MAX: Millis = Millis::from_secs(60);

/// Whether a recorded time shows that the clock has been set back since. For code without the leader's
/// [`Clock`](crate::model::clock::Clock).
pub fn clock_was_set_back(at: Timestamp, now: Timestamp) -> bool {
    at > now + CLOCK_DIFFERENCE_MAX
}

impl Add<Millis> for Timestamp {
    type Output = Timestamp;
    fn add(self, span: Millis) -> Timestamp {
        Timestamp(self.0.saturating_add(i64::try_from(span.0).unwrap_or(i64::MAX)))
    }
}

impl Sub<Millis> for Timestamp {
    type Output = Timestamp;
    fn sub(self, span: Millis) -> Timestamp {
        Timestamp(self.0.saturating_sub(i64::try_from(span.0).unwrap_or(i64::MAX)))
    }
}

/// Formats it in UTC with exactly three fraction digits, as in all dialects of the API.
impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.3}", self.to_jiff())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milliseconds_are_printed_with_three_digits_and_parsed() {
        let t = Timestamp(1_704_103_200_005);
        assert_eq!(t.to_string(), "2024-01-01T10:00:00.005Z");
        assert_eq!(Timestamp(0).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(Timestamp(i64::MAX).to_string(), "9999-12-30T22:00:00.999Z");
        assert_eq!(Timestamp::parse(&t.to_string()), Some(t));
        assert_eq!(Timestamp::parse("2024-01-01T11:00:00+01:00"), Some(Timestamp(1_704_103_200_000)));
        assert_eq!(Timestamp::parse("yesterday"), None);
    }
}
