//! Describes schedules in English.

use super::calendar::{Calendar, NumberSet, YearRange};
use super::{Period, Repeat, Rule, Schedule, Zone};
use itertools::Itertools;

const WEEKDAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

const MONTHS: [&str; 12] =
    ["January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"];

/// Maximum number of times of a day that are listed individually.
const TIMES_LISTED_MAX: usize = 6;

impl Schedule {
    /// Describes when it runs: `at 03:00 on Monday to Friday`.
    pub fn in_words(&self) -> String {
        match &self.rule {
            Rule::Repeat(repeat) => repeat.in_words(&self.zone),
            Rule::Calendar(calendar) => calendar.in_words(),
        }
    }

    /// Describes the time zone.
    pub fn zone_in_words(&self) -> String {
        match &self.zone {
            Zone::Named(name) => name.clone(),
            Zone::Offset(0) => "UTC".to_owned(),
            Zone::Offset(_) => {
                let printed = self.zone.print(crate::model::time::Timestamp(0));
                format!("UTC{}", printed.rsplit_once(".000").map_or("", |(_, offset)| offset))
            }
        }
    }

    /// Returns a warning if the offset of a start is ignored, as in Chronos, because the schedule has a time zone.
    pub fn ignored_offset(&self) -> Option<String> {
        let (Rule::Repeat(repeat), Zone::Named(zone)) = (&self.rule, &self.zone) else { return None };
        let offset = written_offset(&self.text)?;
        let start = self.zone.print(repeat.start);
        let why =
            format!("the start's '{offset}' is not applied: with a time zone the start is a wall time in {zone}, {start}");
        (!start.ends_with(offset)).then_some(why)
    }

    /// Returns that warning and a remark on changes of the clock, if they apply.
    pub fn remarks(&self) -> Vec<String> {
        let clock_changes = match (&self.rule, &self.zone) {
            (Rule::Calendar(calendar), Zone::Named(_)) if calendar.is_hourly() => {
                Some("when clocks change, it runs in each elapsed hour")
            }
            (Rule::Calendar(_), Zone::Named(_)) => {
                Some("when clocks change, a skipped time runs at the end of the gap and a repeated time runs once")
            }
            _ => None,
        };
        self.ignored_offset().into_iter().chain(clock_changes.map(str::to_owned)).collect()
    }
}

/// Returns the offset at the end of an interval's start, `Z` or `+02:00`.
fn written_offset(text: &str) -> Option<&str> {
    let start = text.split('/').nth(1)?.trim();
    let (_, time) = start.split_once(['T', 't', ' '])?;
    time.find(['Z', 'z', '+', '-']).map(|at| &time[at..])
}

impl Repeat {
    fn in_words(&self, zone: &Zone) -> String {
        let start = zone.print(self.start);
        let start = format!("{} {}", &start[..10], &start[11..19]);
        match self.times {
            Some(0) => "never".to_owned(),
            Some(1) => format!("once, at {start}"),
            Some(times) => format!("{times} times, {} from {start} on", self.period.in_words()),
            None => format!("{} from {start} on", self.period.in_words()),
        }
    }
}

impl Period {
    fn in_words(&self) -> String {
        let Self { years, months, weeks, days, hours, minutes, seconds } = *self;
        let units = [
            (years, "year"),
            (months, "month"),
            (weeks, "week"),
            (days, "day"),
            (hours, "hour"),
            (minutes, "minute"),
            (seconds, "second"),
        ];
        let parts: Vec<(u32, &str)> = units.into_iter().filter(|(count, _)| *count > 0).collect_vec();
        if let [(1, unit)] = parts.as_slice() {
            return format!("every {unit}");
        }
        let part = |(count, unit): &(u32, &str)| format!("{count} {unit}{}", if *count == 1 { "" } else { "s" });
        format!("every {}", parts.iter().map(part).collect::<Vec<_>>().join(" "))
    }
}

impl Calendar {
    fn in_words(&self) -> String {
        let months = (self.months != NumberSet::range(1, 12, 1)).then(|| format!("in {}", names(self.months, 1, &MONTHS)));
        let years = (!self.years.is_empty()).then(|| format!("in {}", years(&self.years)));
        [Some(self.time_in_words()), Some(self.day_in_words()), months, years].into_iter().flatten().collect_vec().join(" ")
    }

    fn time_in_words(&self) -> String {
        let count = |numbers: NumberSet| numbers.iter().count();
        let on_the_minute = self.seconds == NumberSet::range(0, 0, 1);
        if count(self.hours) * count(self.minutes) * count(self.seconds) <= TIMES_LISTED_MAX {
            let times = self.hours.iter().flat_map(|hour| self.minutes.iter().map(move |minute| (hour, minute)));
            let times = times.flat_map(|(hour, minute)| self.seconds.iter().map(move |second| (hour, minute, second)));
            let time = |(hour, minute, second)| match on_the_minute {
                true => format!("{hour:02}:{minute:02}"),
                false => format!("{hour:02}:{minute:02}:{second:02}"),
            };
            return format!("at {}", list(times.map(time).collect_vec()));
        }
        let seconds = (!on_the_minute).then(|| steps(self.seconds, 60, "second"));
        let minutes = match &seconds {
            Some(_) if count(self.minutes) == 60 => None,
            _ => Some(steps(self.minutes, 60, "minute")),
        };
        let hours = (!self.is_hourly()).then(|| format!("of {}", steps(self.hours, 24, "hour")));
        let is_at_hours = on_the_minute && count(self.minutes) == 1 && self.is_hourly();
        let hours = hours.or_else(|| is_at_hours.then(|| "of every hour".to_owned()));
        [seconds, minutes, hours].into_iter().flatten().collect_vec().join(" ")
    }

    fn day_in_words(&self) -> String {
        let weekdays =
            (self.weekdays != NumberSet::range(0, 6, 1)).then(|| format!("on {}", names(self.weekdays, 0, &WEEKDAYS)));
        let days = (self.days_from_end || self.days != NumberSet::range(1, 31, 1)).then(|| {
            let days =
                list(ranges(self.days).into_iter().map(|(first, last)| range(first, last, &|day| day.to_string())).collect());
            match (self.days_from_end, days.as_str()) {
                (false, days) => format!("on day {days} of the month"),
                (true, "1") => "on the last day of the month".to_owned(),
                (true, days) => format!("on day {days} counted from the end of the month"),
            }
        });
        match (days, weekdays) {
            (None, None) => "every day".to_owned(),
            // `1-31` with a weekday: either must match, and the day always does.
            (None, _) | (_, None) if self.either_day => "every day".to_owned(),
            (Some(one), None) | (None, Some(one)) => one,
            (Some(days), Some(weekdays)) if self.either_day => format!("{days} and {weekdays}"),
            (Some(days), Some(weekdays)) => format!("{days} if that is {}", &weekdays["on ".len()..]),
        }
    }
}

/// Returns `every minute`, `every 15 minutes`, or `minute 5 and 20 to 30`.
fn steps(numbers: NumberSet, all: u8, unit: &str) -> String {
    if numbers == NumberSet::range(0, all - 1, 1) {
        return format!("every {unit}");
    }
    let step = (2..=all / 2).find(|step| all.is_multiple_of(*step) && numbers == NumberSet::range(0, all - 1, *step));
    match step {
        Some(step) => format!("every {step} {unit}s"),
        None => {
            let ranges = ranges(numbers).into_iter().map(|(first, last)| range(first, last, &|number| number.to_string()));
            format!("{unit} {}", list(ranges.collect()))
        }
    }
}

fn names(numbers: NumberSet, first: i8, names: &[&str]) -> String {
    let name = |number: i8| names[(number - first) as usize].to_owned();
    list(ranges(numbers).into_iter().map(|(first, last)| range(first, last, &name)).collect())
}

fn range(first: i8, last: i8, name: &dyn Fn(i8) -> String) -> String {
    if first == last { name(first) } else { format!("{} to {}", name(first), name(last)) }
}

/// Combines three or more consecutive numbers to a range.
fn ranges(numbers: NumberSet) -> Vec<(i8, i8)> {
    let mut rows: Vec<(i8, i8)> = Vec::new();
    for number in numbers.iter() {
        match rows.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            _ => rows.push((number, number)),
        }
    }
    let apart =
        |(first, last): (i8, i8)| if last - first == 1 { vec![(first, first), (last, last)] } else { vec![(first, last)] };
    rows.into_iter().flat_map(apart).collect_vec()
}

fn years(years: &[YearRange]) -> String {
    let words = |years: &YearRange| match (years.step, years.first == years.last) {
        (_, true) => years.first.to_string(),
        (1, false) => format!("{} to {}", years.first, years.last),
        (step, false) => format!("every {step} years from {} to {}", years.first, years.last),
    };
    list(years.iter().map(words).collect())
}

/// Joins as `a, b and c`.
fn list(mut items: Vec<String>) -> String {
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}
