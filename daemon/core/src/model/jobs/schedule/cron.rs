//! Cron lines: `minute hour day month weekday`, or a keyword such as `@daily`. The rules of crontab(5) apply, including
//! that a job with a day and a weekday runs when either matches.

use super::calendar::{Calendar, NumberSet};
use itertools::Itertools;

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// A field and its valid values.
struct Field {
    name: &'static str,
    first: u8,
    last: u8,
    /// Names of the numbers, starting with `first`.
    names: &'static [&'static str],
}

const FIELDS: [Field; 5] = [
    Field { name: "minute", first: 0, last: 59, names: &[] },
    Field { name: "hour", first: 0, last: 23, names: &[] },
    Field { name: "day", first: 1, last: 31, names: &[] },
    Field { name: "month", first: 1, last: 12, names: &MONTHS },
    // Sunday is 0 and 7.
    Field { name: "weekday", first: 0, last: 7, names: &WEEKDAYS },
];

/// Parses a line without its time zone.
///
/// # Errors
/// Lists everything that is wrong.
pub(super) fn parse(line: &str) -> Result<Calendar, Vec<String>> {
    let line = match line.to_ascii_lowercase().as_str() {
        "@yearly" | "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" | "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        "@reboot" => {
            return Err(vec!["'@reboot' does not exist in a cluster: a program that must always run is an app".into()]);
        }
        word if word.starts_with("@every") => {
            return Err(vec![format!("'{word}' is not known: write R//PT90M for every 90 minutes from now on")]);
        }
        word if word.starts_with('@') => {
            let known = "@hourly, @daily, @midnight, @weekly, @monthly, @yearly and @annually";
            return Err(vec![format!("'{word}' is not known; there are {known}")]);
        }
        _ => line,
    };
    let texts: Vec<&str> = line.split_whitespace().collect_vec();
    let Ok([minute, hour, day, month, weekday]) = <[&str; 5]>::try_from(texts.as_slice()) else {
        let count = texts.len();
        return Err(vec![format!("a cron line has five fields, minute hour day month weekday; this one has {count}")]);
    };
    let mut errors = Vec::new();
    let [minutes, hours, days, months, weekdays] = [minute, hour, day, month, weekday].map(|text| text.to_ascii_lowercase());
    let mut read = |field: &Field, text: &str| {
        field.read(text).unwrap_or_else(|why| {
            errors.push(format!("{}: {why}", field.name));
            NumberSet::default()
        })
    };
    let [minutes, hours, days, months, weekdays] = [
        read(&FIELDS[0], &minutes),
        read(&FIELDS[1], &hours),
        read(&FIELDS[2], &days),
        read(&FIELDS[3], &months),
        read(&FIELDS[4], &weekdays),
    ];
    if !errors.is_empty() {
        return Err(errors);
    }
    // Convert from Sunday = 0 or 7 to Monday = 0.
    let weekdays = weekdays.iter().map(|number| (number as u8 + 6) % 7);
    let weekdays = weekdays.fold(NumberSet::default(), |all, number| all.with(NumberSet::range(number, number, 1)));
    let either_day = !day.starts_with('*') && !weekday.starts_with('*');
    Ok(Calendar { months, days, weekdays, either_day, hours, minutes, ..Calendar::daily() })
}

impl Field {
    /// Parses `*`, `5`, `1-5`, `*/10`, `8-18/2`, and lists of them.
    fn read(&self, text: &str) -> Result<NumberSet, String> {
        text.split(',').try_fold(NumberSet::default(), |all, item| Ok(all.with(self.item(item)?)))
    }

    fn item(&self, item: &str) -> Result<NumberSet, String> {
        let (range, step) = match item.split_once('/') {
            Some((range, step)) => (range, Some(step)),
            None => (item, None),
        };
        let (first, last) = match range.split_once('-') {
            _ if range == "*" => (self.first, self.last),
            Some((first, last)) => {
                let (first, mut last) = (self.number(first)?, self.number(last)?);
                // In `fri-sun`, Sunday is the last day.
                if self.last == 7 && last == 0 && first > 0 {
                    last = 7;
                }
                if first > last {
                    return Err(format!("'{range}' goes backwards: write two ranges"));
                }
                (first, last)
            }
            None => {
                let number = self.number(range)?;
                if let Some(step) = step {
                    return Err(format!("'{item}' has a step without a range: write '{number}-{}/{step}'", self.last));
                }
                (number, number)
            }
        };
        let step = match step {
            None => 1,
            Some(step) => match step.parse::<u8>() {
                Ok(step) if step > 0 && step <= self.last => step,
                _ => return Err(format!("'{item}' must have a step from 1 to {}", self.last)),
            },
        };
        Ok(NumberSet::range(first, last, step))
    }

    fn number(&self, text: &str) -> Result<u8, String> {
        if let Some(at) = self.names.iter().position(|name| *name == text) {
            return Ok(self.first + at as u8);
        }
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let number = text.parse().ok().filter(|number| is_number && (self.first..=self.last).contains(number));
        number.ok_or_else(|| {
            let names = match self.names {
                [] => String::new(),
                names => format!(" or {} to {}", names[0], names[names.len() - 1]),
            };
            format!("'{text}' is not a number from {} to {}{names}", self.first, self.last)
        })
    }
}
