//! systemd's calendar events, `Mon..Fri *-*-* 03:00:00`, as in systemd.time(7) but without fractions of seconds.

use super::calendar::{Calendar, NumberSet, YEARS, YearRange};
use itertools::Itertools;

const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Maximum day counted from the end of a month, which every month has.
const DAYS_FROM_END_MAX: u16 = 28;

/// Parses an expression. Also returns the time zone at its end, if it has one.
///
/// # Errors
/// Lists everything that is wrong.
pub(super) fn parse(text: &str) -> Result<(Calendar, Option<&str>), Vec<String>> {
    let mut words: Vec<&str> = text.split_whitespace().collect_vec();
    let is_zone = |word: &&str| word.starts_with(|first: char| first.is_ascii_alphabetic()) && weekdays(word).is_err();
    let zone = if words.len() > 1 { words.pop_if(|word| is_zone(&&**word)) } else { None };
    let spelled_out = match words.as_slice() {
        [word] => spelled_out(&word.to_ascii_lowercase()),
        _ => None,
    };
    if let Some(spelled_out) = spelled_out {
        words = spelled_out.split_whitespace().collect_vec();
    }

    let mut calendar = Calendar::daily();
    let mut errors = Vec::new();
    let mut rest = words.as_slice();
    if let [word, others @ ..] = rest
        && word.starts_with(|first: char| first.is_ascii_alphabetic())
    {
        rest = others;
        match weekdays(word) {
            Ok(weekdays) => calendar.weekdays = weekdays,
            Err(why) => errors.push(why),
        }
    }
    if let [word, others @ ..] = rest
        && !word.contains(':')
    {
        rest = others;
        errors.extend(read_date(&mut calendar, word).err().into_iter().flatten());
    }
    if let [word, others @ ..] = rest
        && word.contains(':')
    {
        rest = others;
        errors.extend(read_time(&mut calendar, word).err().into_iter().flatten());
    }
    if words.is_empty() || !rest.is_empty() {
        let what = if words.is_empty() { "it is empty".to_owned() } else { format!("'{}' is none of them", rest.join(" ")) };
        errors.push(format!("must be [weekdays] [date] [time] [zone], like 'Mon..Fri *-*-* 03:00 Europe/Berlin'; {what}"));
    }
    if errors.is_empty() { Ok((calendar, zone)) } else { Err(errors) }
}

/// Expands the keywords.
fn spelled_out(word: &str) -> Option<&'static str> {
    Some(match word {
        "minutely" => "*:*",
        "hourly" => "*:00",
        "daily" => "*-*-*",
        "weekly" => "Mon",
        "monthly" => "*-*-01",
        "quarterly" => "*-01,04,07,10-01",
        "semiannually" | "semi-annually" | "biannually" | "bi-annually" => "*-01,07-01",
        "yearly" | "annually" => "*-01-01",
        _ => return None,
    })
}

/// Parses `Mon..Fri,Sun`.
fn weekdays(text: &str) -> Result<NumberSet, String> {
    let day = |name: &str| {
        let name = name.to_ascii_lowercase();
        let is_it = |day: &&str| *day == name || name.len() == 3 && day.starts_with(&name);
        let found = WEEKDAYS.iter().position(is_it).map(|at| at as u8);
        found.ok_or_else(|| format!("'{name}' is not a weekday: write Mon, Tue, Wed, Thu, Fri, Sat or Sun"))
    };
    // systemd allows a trailing comma, and `-` instead of `..`.
    text.strip_suffix(',').unwrap_or(text).split(',').try_fold(NumberSet::default(), |all, item| {
        let (first, last) = item.split_once("..").or_else(|| item.split_once('-')).unwrap_or((item, item));
        let (first, last) = (day(first)?, day(last)?);
        if first > last {
            return Err(format!("'{item}' goes backwards: the week starts on Monday"));
        }
        Ok(all.with(NumberSet::range(first, last, 1)))
    })
}

/// Parses `Y-M-D` or `M-D`. `~` before the day counts from the end of the month.
fn read_date(calendar: &mut Calendar, text: &str) -> Result<(), Vec<String>> {
    let (before, day) = match text.rsplit_once(['-', '~']) {
        Some(parts) => parts,
        None => return Err(vec![format!("'{text}' is not a date like *-*-01 or 12-24, nor a time like 03:00")]),
    };
    let from_end = text.as_bytes()[before.len()] == b'~';
    let (year, month) = before.split_once('-').unwrap_or(("*", before));
    let mut errors = Vec::new();
    let mut take = |read: Result<Vec<Item>, String>| read.map_err(|why| errors.push(why)).unwrap_or_default();

    let years = take(items("year", year, *YEARS.start() as u16, *YEARS.end() as u16));
    let is_every = |item: &Item| item.step == 1 && item.first == *YEARS.start() as u16 && item.last == *YEARS.end() as u16;
    if !years.iter().any(is_every) {
        let years =
            years.iter().map(|item| YearRange { first: item.first as i16, last: item.last as i16, step: item.step as i16 });
        calendar.years = years.collect();
    }
    calendar.months = numbers(&take(items("month", month, 1, 12)));
    if from_end && day != "*" {
        // The earliest day of a range has the highest number, and steps go forward in time.
        let towards_end = |item: Item| {
            let (early, late) = if item.is_open { (item.first, 1) } else { (item.last, item.first) };
            (late..=early).rev().step_by(item.step.into()).map(|day| Item { first: day, last: day, step: 1, is_open: false })
        };
        let days = take(items("day before the end of the month", day, 1, DAYS_FROM_END_MAX));
        calendar.days = numbers(&days.into_iter().flat_map(towards_end).collect_vec());
        calendar.days_from_end = true;
    } else {
        calendar.days = numbers(&take(items("day", day, 1, 31)));
    }
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Parses `H:M` or `H:M:S`.
fn read_time(calendar: &mut Calendar, text: &str) -> Result<(), Vec<String>> {
    let parts: Vec<&str> = text.split(':').collect_vec();
    let (hour, minute, second) = match parts.as_slice() {
        [hour, minute] => (*hour, *minute, "0"),
        [hour, minute, second] => (*hour, *minute, *second),
        _ => return Err(vec![format!("'{text}' is not a time like 03:00 or 03:00:30")]),
    };
    let mut errors = Vec::new();
    let mut read = |name: &str, text: &str, last: u16| match items(name, text, 0, last) {
        Ok(items) => numbers(&items),
        Err(why) => {
            errors.push(why);
            NumberSet::default()
        }
    };
    calendar.hours = read("hour", hour, 23);
    calendar.minutes = read("minute", minute, 59);
    calendar.seconds = read("second", second, 59);
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// An item of a list, `8..18/2`.
struct Item {
    first: u16,
    last: u16,
    step: u16,
    /// Whether it has a step but no end, `0/15`.
    is_open: bool,
}

fn items(name: &str, text: &str, min: u16, max: u16) -> Result<Vec<Item>, String> {
    let number = |text: &str| {
        if text.contains('.') {
            return Err(format!("{name}: '{text}' has a fraction: drover schedules whole seconds"));
        }
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = text.parse::<u16>().ok().filter(|_| is_number);
        // Years may have two digits.
        let number = number.map(|number| match number {
            0..70 if min > 1000 => number + 2000,
            70..100 if min > 1000 => number + 1900,
            _ => number,
        });
        let number = number.filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| format!("{name}: '{text}' is not a number from {min} to {max}"))
    };
    if text == "*" {
        return Ok(vec![Item { first: min, last: max, step: 1, is_open: false }]);
    }
    let item = |item: &str| {
        if item.starts_with("*/") {
            return Err(format!("{name}: '{item}' is the syntax of cron: write '{min}{}'", &item[1..]));
        }
        let (range, step) = match item.split_once('/') {
            Some((range, step)) => (range, Some(step)),
            None => (item, None),
        };
        let step = match step.map(str::parse::<u16>) {
            None => None,
            Some(Ok(step)) if step > 0 && step <= max => Some(step),
            Some(_) => return Err(format!("{name}: '{item}' must have a step from 1 to {max}")),
        };
        let (first, last) = match range.split_once("..") {
            Some((first, last)) => (number(first)?, Some(number(last)?)),
            None => (number(range)?, None),
        };
        match (last, step) {
            (Some(last), _) if first > last => Err(format!("{name}: '{range}' goes backwards")),
            (Some(last), step) => Ok(Item { first, last, step: step.unwrap_or(1), is_open: false }),
            (None, Some(step)) if first + step > max => Err(format!("{name}: '{item}' has a step beyond {max}")),
            (None, Some(step)) => Ok(Item { first, last: max, step, is_open: true }),
            (None, None) => Ok(Item { first, last: first, step: 1, is_open: false }),
        }
    };
    text.split(',').map(item).collect()
}

fn numbers(items: &[Item]) -> NumberSet {
    let range = |item: &Item| NumberSet::range(item.first as u8, item.last as u8, item.step as u8);
    items.iter().fold(NumberSet::default(), |all, item| all.with(range(item)))
}
