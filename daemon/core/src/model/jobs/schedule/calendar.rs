//! Calendar schedules, with a slot at every matching wall time. Cron lines and systemd's `OnCalendar=` are two formats
//! of them, so both have the same slots when clocks change:
//!
//! - A schedule that matches **every hour** follows elapsed time. It runs in both occurrences of a repeated hour, and
//!   not in a skipped one.
//! - A schedule that **names hours** runs once per wall time: at the first occurrence of a repeated time, and at the
//!   end of the gap for a skipped time. Several slots that coincide there are one.
//!
//! (cron makes the same distinction. systemd drops a skipped time, so a nightly job would not run once a year.)

use super::Zone;
use crate::model::time::Timestamp;
use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};
use serde::{Deserialize, Serialize};

/// Years with slots, as in systemd.
pub(super) const YEARS: std::ops::RangeInclusive<i16> = 1970..=2199;

/// A set of numbers from 0 to 63.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NumberSet(u64);

impl NumberSet {
    /// Every `step`-th number from `first` to `last`.
    pub(super) fn range(first: u8, last: u8, step: u8) -> Self {
        Self((first..=last).step_by(step.max(1).into()).fold(0, |bits, number| bits | 1 << number))
    }

    pub(super) fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn has(self, number: i8) -> bool {
        self.0 >> number & 1 == 1
    }

    pub(super) fn iter(self) -> impl Iterator<Item = i8> {
        (0..64).filter(move |number| self.has(*number))
    }

    fn count(self) -> u64 {
        self.0.count_ones().into()
    }

    /// The numbers below `number`.
    fn below(self, number: i8) -> Self {
        Self(self.0 & ((1 << number) - 1))
    }

    /// The smallest number that is at least `number`.
    fn at_or_after(self, number: i8) -> Option<i8> {
        let rest = self.0 >> number << number;
        (rest != 0).then(|| rest.trailing_zeros() as i8)
    }
}

/// Every `step`-th year from `first` to `last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names explain the fields")]
pub struct YearRange {
    pub first: i16,
    pub last: i16,
    pub step: i16,
}

/// The wall times that have slots. This is the parsed form, so that a later version of drover that parses a text
/// differently does not change existing jobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Calendar {
    /// Empty for all years.
    pub years: Vec<YearRange>,
    /// From 1.
    pub months: NumberSet,
    /// From 1.
    pub days: NumberSet,
    /// Whether days are counted from the end of the month, whose last day is 1.
    pub days_from_end: bool,
    /// From 0, Monday.
    pub weekdays: NumberSet,
    /// Whether either the day or the weekday must match instead of both: cron's rule if both are given.
    pub either_day: bool,
    /// From 0.
    pub hours: NumberSet,
    /// From 0.
    pub minutes: NumberSet,
    /// From 0.
    pub seconds: NumberSet,
}

impl Calendar {
    /// Every day at midnight.
    pub(super) fn daily() -> Self {
        Self {
            years: Vec::new(),
            months: NumberSet::range(1, 12, 1),
            days: NumberSet::range(1, 31, 1),
            days_from_end: false,
            weekdays: NumberSet::range(0, 6, 1),
            either_day: false,
            hours: NumberSet::range(0, 0, 1),
            minutes: NumberSet::range(0, 0, 1),
            seconds: NumberSet::range(0, 0, 1),
        }
    }

    /// Whether it matches every hour, and therefore follows elapsed time when clocks change.
    pub(super) fn is_hourly(&self) -> bool {
        self.hours == NumberSet::range(0, 23, 1)
    }

    /// The first slot at or after `t`; `None` if there is none until 2199.
    pub(super) fn slot_at_or_after(&self, zone: &Zone, t: Timestamp) -> Option<Timestamp> {
        let t = t.max(Timestamp(0));
        if self.is_hourly() { self.slot_by_elapsed_time(zone, t) } else { self.slot_by_wall_time(zone, t) }
    }

    /// The last slot at or before `t`, since 1970.
    pub(super) fn latest_slot_at_or_before(&self, zone: &Zone, t: Timestamp) -> Option<Timestamp> {
        // Slots are whole seconds. A slot exists between second `low` and `t`, and none between `high` and `t`.
        let comes_by_t = |second: i64| self.slot_at_or_after(zone, Timestamp(second * 1000)).is_some_and(|slot| slot <= t);
        let (mut low, mut high) = (0, t.0.div_euclid(1000) + 1);
        if high <= low || !comes_by_t(low) {
            return None;
        }
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            if comes_by_t(middle) {
                low = middle;
            } else {
                high = middle;
            }
        }
        Some(Timestamp(low * 1000))
    }

    /// Number of matching wall times from `from` until before `to`.
    pub(super) fn count_slots(&self, zone: &Zone, from: Timestamp, to: Timestamp) -> u64 {
        // Slots are whole seconds.
        let wall_time = |t: Timestamp| zone.wall_time(Timestamp(t.0.saturating_add(999).div_euclid(1000) * 1000));
        let (Some(from), Some(to)) = (wall_time(from), wall_time(to)) else { return 0 };
        let mut count = 0;
        let mut next = Some(from.date());
        while let Some(day) = next.and_then(|day| self.day_at_or_after(day)).filter(|day| *day <= to.date()) {
            let before = if day == from.date() { self.times_before(from.time()) } else { 0 };
            let until = if day == to.date() { self.times_before(to.time()) } else { self.hours.count() * self.times_in_hour() };
            count += until.saturating_sub(before);
            next = day.tomorrow().ok();
        }
        count
    }

    fn times_in_hour(&self) -> u64 {
        self.minutes.count() * self.seconds.count()
    }

    /// Number of slots before `time` on a day that has slots.
    fn times_before(&self, time: Time) -> u64 {
        let in_minute = if self.minutes.has(time.minute()) { self.seconds.below(time.second()).count() } else { 0 };
        let in_hour = self.minutes.below(time.minute()).count() * self.seconds.count() + in_minute;
        let in_hour = if self.hours.has(time.hour()) { in_hour } else { 0 };
        self.hours.below(time.hour()).count() * self.times_in_hour() + in_hour
    }

    fn slot_by_wall_time(&self, zone: &Zone, t: Timestamp) -> Option<Timestamp> {
        // A skipped time runs at the end of its gap. If `t` is that end, the wall time just before it was earlier than
        // the gap.
        let mut local = self.time_at_or_after(zone.wall_time(Timestamp(t.0 - 1))?)?;
        loop {
            let slot = zone.instant(local)?;
            if slot >= t {
                return Some(slot);
            }
            // `t` is in the second occurrence of a repeated hour, whose times have run in the first.
            local = self.time_at_or_after(local.checked_add(SignedDuration::from_secs(1)).ok()?)?;
        }
    }

    fn slot_by_elapsed_time(&self, zone: &Zone, t: Timestamp) -> Option<Timestamp> {
        let rules = zone.time_zone()?;
        let mut from = t.to_jiff();
        loop {
            let offset = rules.to_offset(from);
            let slot = offset.to_timestamp(self.time_at_or_after(offset.to_datetime(from))?).ok()?;
            match rules.following(from).next() {
                // The clock changes before this wall time.
                Some(change) if change.timestamp() <= slot => from = change.timestamp(),
                _ => return Some(Timestamp(slot.as_millisecond())),
            }
        }
    }

    /// The first matching wall time at or after `from`.
    fn time_at_or_after(&self, from: DateTime) -> Option<DateTime> {
        let from = match from.subsec_nanosecond() {
            0 => from,
            part => from.checked_add(SignedDuration::from_nanos(1_000_000_000 - i64::from(part))).ok()?,
        };
        let day = self.day_at_or_after(from.date())?;
        if day == from.date()
            && let Some(time) = self.time_of_day_at_or_after(from.time())
        {
            return Some(day.to_datetime(time));
        }
        let day = if day == from.date() { self.day_at_or_after(day.tomorrow().ok()?)? } else { day };
        Some(day.to_datetime(self.time_of_day_at_or_after(Time::midnight())?))
    }

    fn time_of_day_at_or_after(&self, from: Time) -> Option<Time> {
        let (hour, minute, second) = (from.hour(), from.minute(), from.second());
        let (first_minute, first_second) = (self.minutes.at_or_after(0)?, self.seconds.at_or_after(0)?);
        let in_this_minute = || Some((hour, minute, self.seconds.at_or_after(second)?));
        let in_this_hour = || Some((hour, self.minutes.at_or_after(minute + 1)?, first_second));
        let is_now = self.hours.has(hour);
        let found = (is_now && self.minutes.has(minute)).then(in_this_minute).flatten();
        let found = found.or_else(|| is_now.then(in_this_hour).flatten());
        let (hour, minute, second) = found.or_else(|| Some((self.hours.at_or_after(hour + 1)?, first_minute, first_second)))?;
        Time::new(hour, minute, second, 0).ok()
    }

    fn day_at_or_after(&self, from: Date) -> Option<Date> {
        let mut day = from;
        while day.year() <= *YEARS.end() {
            if !self.has_year(day.year()) {
                day = date(day.year() + 1, 1, 1);
            } else if !self.months.has(day.month()) {
                day = day.last_of_month().tomorrow().ok()?;
            } else if !self.has_day(day) {
                day = day.tomorrow().ok()?;
            } else {
                return Some(day);
            }
        }
        None
    }

    fn has_year(&self, year: i16) -> bool {
        let is_in =
            |years: &YearRange| (years.first..=years.last).contains(&year) && (year - years.first) % years.step.max(1) == 0;
        self.years.is_empty() || self.years.iter().any(is_in)
    }

    fn has_day(&self, day: Date) -> bool {
        let number = if self.days_from_end { day.days_in_month() - day.day() + 1 } else { day.day() };
        let fits = (self.days.has(number), self.weekdays.has(day.weekday().to_monday_zero_offset()));
        if self.either_day { fits.0 || fits.1 } else { fits.0 && fits.1 }
    }
}
