//! Schedules of jobs. There are three formats, and each text matches only one of them:
//!
//! | Text | Format |
//! |---|---|
//! | `R[n]/[start]/period` | an ISO 8601 repeating interval, as in Chronos |
//! | `0 3 * * mon-fri`, `@daily`, `CRON_TZ=Europe/Berlin 0 3 * * *` | a crontab line |
//! | `OnCalendar=Mon..Fri 03:00` | a line of a systemd timer |
//!
//! A schedule is a strictly increasing sequence of **slots**. The following rules apply to repeating intervals. The
//! other two formats are a [`Calendar`]; see its module for changes of the clock.
//!
//! Slot `k` is computed from the start, not from the previous slot. Slots therefore do not drift, and a month that is
//! too short does not affect later ones: `R/2024-01-31T00:00Z/P1M` gives 31 January, 29 February, 31 March. `n` is the
//! number of slots that are *run*. It is independent of the sequence, so a missed slot does not count.
//!
//! Years, months, weeks and days are added to the wall time of the schedule's zone; hours, minutes and seconds are
//! elapsed time. In a zone with daylight saving time, `P1D` keeps its wall time and `PT24H` does not. `k` periods are
//! `k` times the calendar parts, followed by `k` times the hours, minutes and seconds.
//!
//! - **Gap**: a wall time that a zone skips is replaced by the end of the gap (02:30 becomes 03:00 when clocks jump
//!   from 02:00 to 03:00). Two slots that coincide there are one slot.
//! - **Fold**: a wall time that occurs twice means the first.
//!
//! The rules of time zones are compiled into drover, so that all masters of one version agree whatever is installed on
//! their machines. The time of a chosen slot is replicated, so masters of different versions cannot disagree about past
//! slots.

mod calendar;
mod cron;
mod on_calendar;
mod parse;
mod words;
mod zone;

#[cfg(test)]
mod tests;

pub use calendar::{Calendar, NumberSet, YearRange};
pub use parse::{Part, ValidationError, parse, parse_duration};

use crate::model::time::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Span};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The schedule of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The text of the definition.
    pub text: String,
    /// The time zone.
    pub zone: Zone,
    /// The parsed text.
    pub rule: Rule,
}

/// The time zone of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Zone {
    /// A fixed offset in seconds east of UTC; 0 if none was given.
    Offset(i32),
    /// A zone of the IANA database, by its canonical name.
    Named(String),
}

/// The kinds of schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Rule {
    /// A repeating interval.
    Repeat(Repeat),
    /// All matching wall times: cron lines and `OnCalendar=`.
    Calendar(Calendar),
}

/// `R[n]/start/period`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    /// Number of slots to run; `None`: no limit.
    pub times: Option<u32>,
    /// Slot 0.
    pub start: Timestamp,
    /// Wall time to which the calendar parts are added. It only differs from `start` if `start` was in a gap.
    pub local: DateTime,
    /// Time between slots. Zero only if `times` is 0 or 1; then slot 0 is the only one.
    pub period: Period,
}

/// An ISO 8601 duration with its parts as written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names explain the fields")]
pub struct Period {
    pub years: u32,
    pub months: u32,
    pub weeks: u32,
    pub days: u32,
    pub hours: u32,
    pub minutes: u32,
    pub seconds: u32,
}

const DAY_MS: i64 = 86_400_000;

/// Exceeds the difference of any two offsets of a zone, and any gap.
const ZONE_SLACK_MS: i64 = 3 * DAY_MS;

impl Schedule {
    /// Number of slots to run; `None`: no limit.
    pub fn repeats(&self) -> Option<u32> {
        match &self.rule {
            Rule::Repeat(repeat) => repeat.times,
            Rule::Calendar(_) => None,
        }
    }

    /// The start in the definition; `None` for a calendar.
    pub fn start(&self) -> Option<Timestamp> {
        match &self.rule {
            Rule::Repeat(repeat) => Some(repeat.start),
            Rule::Calendar(_) => None,
        }
    }

    /// Whether the definition omits the start, which then is the time of the definition.
    pub fn has_empty_start(&self) -> bool {
        matches!(self.rule, Rule::Repeat(_)) && self.text.split('/').nth(1).is_some_and(|start| start.trim().is_empty())
    }

    /// The first slot at or after `t`; `None` after the end of the calendar (the year 9999, or 2199 for a
    /// [`Calendar`]).
    pub fn slot_at_or_after(&self, t: Timestamp) -> Option<Timestamp> {
        match &self.rule {
            Rule::Repeat(repeat) => repeat.slot(&self.zone, repeat.index_at_or_after(&self.zone, t)),
            Rule::Calendar(calendar) => calendar.slot_at_or_after(&self.zone, t),
        }
    }

    /// The first slot after `t`.
    pub fn slot_after(&self, t: Timestamp) -> Option<Timestamp> {
        self.slot_at_or_after(Timestamp(t.0.checked_add(1)?))
    }

    /// The last slot at or before `t`, if there is one.
    pub fn latest_slot_at_or_before(&self, t: Timestamp) -> Option<Timestamp> {
        match &self.rule {
            Rule::Repeat(repeat) => {
                let after = repeat.index_at_or_after(&self.zone, Timestamp(t.0.saturating_add(1)));
                (after > 0).then(|| repeat.slot(&self.zone, after - 1))?
            }
            Rule::Calendar(calendar) => calendar.latest_slot_at_or_before(&self.zone, t),
        }
    }

    /// Number of slots from `from` until before `to`. The time this takes depends on the number of days with slots, not
    /// on the number of slots. For a [`Calendar`], days with a change of the clock are counted like others.
    pub fn count_slots(&self, from: Timestamp, to: Timestamp) -> u64 {
        match &self.rule {
            Rule::Repeat(repeat) => {
                let index = |t| repeat.index_at_or_after(&self.zone, t);
                u64::try_from(index(to) - index(from)).unwrap_or(0)
            }
            Rule::Calendar(calendar) => calendar.count_slots(&self.zone, from, to),
        }
    }

    /// The schedule in the form to which Chronos rewrites it after each launch: the remaining runs, starting with the
    /// next slot, `R4/2008-03-02T13:00:00.000Z/P1D`. A calendar is returned unchanged.
    pub fn remaining_from(&self, next: Option<Timestamp>, remaining: Option<u32>) -> String {
        match &self.rule {
            Rule::Repeat(repeat) => {
                let count = remaining.map(|n| n.to_string()).unwrap_or_default();
                format!("R{count}/{}/{}", self.zone.print(next.unwrap_or(repeat.start)), repeat.period)
            }
            Rule::Calendar(_) => self.text.clone(),
        }
    }
}

impl Repeat {
    /// The smallest `k` whose slot is at or after `t`. Slots after the end of the calendar count as later than any
    /// time.
    fn index_at_or_after(&self, zone: &Zone, t: Timestamp) -> i64 {
        if t <= self.start {
            return 0;
        }
        if self.period.is_zero() {
            return 1;
        }
        // Slots increase with `k`. Bound `k` by the shortest and longest possible period, then bisect.
        let distance = t.0.saturating_sub(self.start.0);
        let (mut low, mut high) = match self.period.has_only_time_parts() {
            true => (distance / self.period.time_part_ms(), distance / self.period.time_part_ms() + 1),
            false => (
                distance.saturating_sub(ZONE_SLACK_MS) / self.period.longest_ms(),
                distance.saturating_add(ZONE_SLACK_MS) / self.period.shortest_ms() + 1,
            ),
        };
        low = low.max(0);
        while low < high {
            let middle = low + (high - low) / 2;
            match self.slot(zone, middle) {
                Some(slot) if slot < t => low = middle + 1,
                _ => high = middle,
            }
        }
        low
    }

    fn slot(&self, zone: &Zone, k: i64) -> Option<Timestamp> {
        if self.period.is_zero() {
            return (k == 0).then_some(self.start);
        }
        let time_part_ms = self.period.time_part_ms().checked_mul(k)?;
        let from = match self.period.has_only_time_parts() {
            true => self.start,
            false => {
                let months = self.period.months_total().checked_mul(k)?;
                let days = self.period.days_total().checked_mul(k)?;
                let span = Span::new().try_months(months).ok()?.try_days(days).ok()?;
                zone.instant(self.local.checked_add(span).ok()?)?
            }
        };
        let slot = Timestamp(from.0.checked_add(time_part_ms)?);
        (slot.0 <= jiff::Timestamp::MAX.as_millisecond()).then_some(slot)
    }
}

impl Zone {
    /// The zone's name in the API. Empty for a fixed offset, which is part of the start's text.
    pub fn name(&self) -> &str {
        match self {
            Zone::Offset(_) => "",
            Zone::Named(name) => name,
        }
    }

    /// Formats `t` in this zone, with milliseconds and offset (`Z` for zero).
    pub fn print(&self, t: Timestamp) -> String {
        match self.time_zone().filter(|zone| zone.to_offset(t.to_jiff()) != Offset::UTC) {
            Some(zone) => t.to_jiff().to_zoned(zone).strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string(),
            None => t.to_string(),
        }
    }

    /// The zone's rules. `None` only if a later zone database had removed the name, which has not happened yet. Such a
    /// schedule has no slots.
    pub fn time_zone(&self) -> Option<TimeZone> {
        match self {
            Zone::Offset(seconds) => Some(TimeZone::fixed(Offset::from_seconds(*seconds).ok()?)),
            Zone::Named(name) => zone::find(name),
        }
    }

    fn wall_time(&self, t: Timestamp) -> Option<DateTime> {
        Some(self.time_zone()?.to_datetime(t.to_jiff()))
    }

    /// Converts a wall time to an instant: the first of two, or the end of the gap.
    fn instant(&self, local: DateTime) -> Option<Timestamp> {
        let zone = self.time_zone()?;
        let instant = match zone.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
                offset.to_timestamp(local).ok()?
            }
            AmbiguousOffset::Gap { after, .. } => {
                // With the offset that applies after the gap, a skipped wall time is an instant just before the gap.
                let before_gap = after.to_timestamp(local).ok()?;
                zone.following(before_gap.checked_sub(SignedDuration::from_secs(1)).ok()?).next()?.timestamp()
            }
        };
        Some(Timestamp(instant.as_millisecond()))
    }
}

impl Period {
    /// Whether its length is zero.
    pub fn is_zero(&self) -> bool {
        *self == Period::default()
    }

    /// Whether it only has hours, minutes and seconds, and no calendar parts.
    pub fn has_only_time_parts(&self) -> bool {
        self.months_total() == 0 && self.days_total() == 0
    }

    fn months_total(&self) -> i64 {
        i64::from(self.years) * 12 + i64::from(self.months)
    }

    fn days_total(&self) -> i64 {
        i64::from(self.weeks) * 7 + i64::from(self.days)
    }

    /// Length of the hours, minutes and seconds.
    fn time_part_ms(&self) -> i64 {
        ((i64::from(self.hours) * 60 + i64::from(self.minutes)) * 60 + i64::from(self.seconds)) * 1000
    }

    fn shortest_ms(&self) -> i64 {
        (self.months_total() * 28 + self.days_total()) * DAY_MS + self.time_part_ms()
    }

    fn longest_ms(&self) -> i64 {
        (self.months_total() * 31 + self.days_total()) * DAY_MS + self.time_part_ms()
    }
}

/// Formats it as ISO 8601, `P1M`, `PT24H`; `PT0S` for zero.
impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_zero() {
            return f.write_str("PT0S");
        }
        f.write_str("P")?;
        for (count, unit) in [(self.years, 'Y'), (self.months, 'M'), (self.weeks, 'W'), (self.days, 'D')] {
            if count > 0 {
                write!(f, "{count}{unit}")?;
            }
        }
        if self.time_part_ms() > 0 {
            f.write_str("T")?;
        }
        for (count, unit) in [(self.hours, 'H'), (self.minutes, 'M'), (self.seconds, 'S')] {
            if count > 0 {
                write!(f, "{count}{unit}")?;
            }
        }
        Ok(())
    }
}
