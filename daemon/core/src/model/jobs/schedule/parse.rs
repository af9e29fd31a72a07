//! Parses schedules in all formats. All errors are returned together.

use super::{Period, Repeat, Rule, Schedule, Zone, cron, on_calendar, zone};
use crate::model::time::{Millis, Timestamp};
use itertools::Itertools;
use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use std::fmt;

/// A mistake in a schedule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ValidationError {
    /// The part of the schedule.
    pub part: Part,
    /// What is wrong, for users.
    pub reason: String,
}

/// Parts of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The format as a whole.
    Format,
    /// The days of a calendar, none of which ever comes.
    Days,
    /// `R[n]`.
    Repeats,
    /// The first slot.
    Start,
    /// Time between slots.
    Period,
    /// The time zone.
    Zone,
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Part::Format | Part::Days => "format",
            Part::Repeats => "repeats",
            Part::Start => "start",
            Part::Period => "period",
            Part::Zone => "zone",
        })
    }
}

/// Chronos' lower limit for a start.
const START_MIN: Timestamp = Timestamp(1000);

/// Maximum number of years in a period.
const YEARS_MAX: u32 = 9_999;

/// Maximum number of each other unit in a period. With larger numbers, its length in milliseconds could exceed 64 bits.
const COUNT_MAX: u32 = 999_999_999;

/// Prefix of an expression of a systemd timer.
const ON_CALENDAR: &str = "OnCalendar=";

/// Prefixes of the time zone of a cron line.
const CRON_ZONES: [&str; 2] = ["CRON_TZ=", "TZ="];

/// Maximum length of a cron line or an `OnCalendar=` expression. The search for the next slot takes longer for longer lists.
const CALENDAR_BYTES_MAX: usize = 1024;

/// Parses a schedule. `zone` is the name of a time zone, or empty. If it is empty, the zone in the text applies, or
/// else UTC. An omitted start is `now`.
///
/// # Errors
/// Lists everything that is wrong.
pub fn parse(text: &str, zone: &str, now: Timestamp) -> Result<Schedule, Vec<ValidationError>> {
    let text = text.trim();
    let mut errors = Vec::new();
    let mut resolve = |name: &str| match name {
        "" => None,
        name => zone::resolve(name)
            .map(Zone::Named)
            .map_err(|reason| errors.push(ValidationError { part: Part::Zone, reason }))
            .ok(),
    };
    let zone = resolve(zone.trim());
    if text.starts_with('R') {
        return read_repeat(text, zone, now, errors);
    }
    if text.len() > CALENDAR_BYTES_MAX {
        errors.push(ValidationError { part: Part::Format, reason: format!("must have at most {CALENDAR_BYTES_MAX} bytes") });
        return Err(errors);
    }

    let (read, own_zone) = if let Some(expression) = text.strip_prefix(ON_CALENDAR) {
        match on_calendar::parse(expression) {
            Ok((calendar, own_zone)) => (Ok(calendar), own_zone.unwrap_or_default()),
            Err(reasons) => (Err(reasons), ""),
        }
    } else {
        let named = CRON_ZONES.iter().find_map(|prefix| text.strip_prefix(prefix));
        let (own_zone, line) = named.map_or(("", text), |rest| rest.split_once(char::is_whitespace).unwrap_or((rest, "")));
        if !line.trim_start().starts_with(|first: char| first.is_ascii_digit() || "*@".contains(first)) || is_on_calendar(line)
        {
            errors.push(ValidationError { part: Part::Format, reason: unknown_format(text) });
            return Err(errors);
        }
        (cron::parse(line.trim()), own_zone)
    };
    let own_zone = resolve(own_zone.trim_matches('"'));
    if let (Some(Zone::Named(given)), Some(Zone::Named(own))) = (&zone, &own_zone)
        && given != own
    {
        let reason = format!("is '{given}', and the schedule itself names '{own}': give one of them");
        errors.push(ValidationError { part: Part::Zone, reason });
    }
    let calendar = match read {
        Ok(calendar) => calendar,
        Err(reasons) => {
            errors.extend(reasons.into_iter().map(|reason| ValidationError { part: Part::Format, reason }));
            return Err(errors);
        }
    };
    // Joins the lines: in a crontab the zone is on a line of its own.
    let text = text.split_whitespace().collect_vec().join(" ");
    let schedule = Schedule { text, zone: zone.or(own_zone).unwrap_or(Zone::Offset(0)), rule: Rule::Calendar(calendar) };
    if schedule.slot_at_or_after(Timestamp(0)).is_none() {
        errors.push(ValidationError { part: Part::Days, reason: "names a day that never comes".into() });
    }
    if errors.is_empty() { Ok(schedule) } else { Err(errors) }
}

fn is_on_calendar(text: &str) -> bool {
    on_calendar::parse(text).is_ok()
}

fn unknown_format(text: &str) -> String {
    if is_on_calendar(text) {
        return format!("is an expression of a systemd timer: write '{ON_CALENDAR}{text}'");
    }
    format!(
        "'{text}' is none of the three forms: a cron line like '0 3 * * mon-fri', a systemd timer's like \
         '{ON_CALENDAR}Mon..Fri 03:00', or a repeat R[n]/[start]/period like 'R/2024-05-01T03:00:00Z/P1D'"
    )
}

/// Parses `R[n]/[start]/period`. If there is a zone, the wall time of the start is kept and its offset is ignored, as
/// in Chronos. Otherwise the offset of the start applies. A date without a time means midnight.
fn read_repeat(
    text: &str,
    zone: Option<Zone>,
    now: Timestamp,
    mut errors: Vec<ValidationError>,
) -> Result<Schedule, Vec<ValidationError>> {
    let mut error = |part, reason: String| errors.push(ValidationError { part, reason });
    let parts = text.strip_prefix('R').and_then(|rest| {
        let (count, rest) = rest.split_once('/')?;
        let (start, period) = rest.rsplit_once('/')?;
        Some((count, start.trim(), period.trim()))
    });
    let Some((count, start, period)) = parts else {
        let reason = "must have the three parts R[n]/[start]/period, like R/2024-05-01T03:00:00Z/P1D or R5//PT1H".to_owned();
        error(Part::Format, reason);
        return Err(errors);
    };

    let times = match count {
        "" => None,
        _ if !count.bytes().all(|b| b.is_ascii_digit()) => {
            error(Part::Repeats, format!("must be R (for ever) or R and a number of runs, not 'R{count}'"));
            None
        }
        _ => match count.parse::<u32>() {
            Ok(times) => Some(times),
            Err(_) => {
                error(
                    Part::Repeats,
                    format!("must repeat at most {} times; leave the number out to repeat for ever", u32::MAX),
                );
                None
            }
        },
    };

    let period = match read_period(period) {
        Ok(period) if period.is_zero() && times.is_none_or(|times| times > 1) => {
            error(
                Part::Period,
                "must be at least one second: a period of zero would fire without end (only R0 and R1 may have it)".into(),
            );
            period
        }
        Ok(period) => period,
        Err(_) if start.starts_with('P') => {
            let reason = "the start must come before the period, R[n]/[start]/period; giving an end instead is not supported";
            error(Part::Period, reason.to_owned());
            return Err(errors);
        }
        Err(reason) => {
            error(Part::Period, reason);
            Period::default()
        }
    };

    let (start, local, zone) = match read_start(start, zone.as_ref(), now, &period) {
        Ok(read) => read,
        Err(reason) => {
            error(Part::Start, reason);
            return Err(errors);
        }
    };
    if start < START_MIN {
        error(Part::Start, format!("must not be before {START_MIN}"));
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    Ok(Schedule { text: text.to_owned(), zone, rule: Rule::Repeat(Repeat { times, start, local, period }) })
}

/// Parses a duration such as `PT60S` or `PT1H30M`, also `P1D` and `P1W` with 24 hours per day.
///
/// # Errors
/// Returns what is wrong.
pub fn parse_duration(text: &str) -> Result<Millis, String> {
    let period = read_period(text.trim())?;
    if period.months_total() > 0 {
        return Err("must not be in years or months, whose length varies".into());
    }
    let ms = period.days_total().saturating_mul(super::DAY_MS).saturating_add(period.time_part_ms());
    Ok(Millis(u64::try_from(ms).expect("its parts are not negative")))
}

fn read_start(
    text: &str,
    zone: Option<&Zone>,
    now: Timestamp,
    period: &Period,
) -> Result<(Timestamp, jiff::civil::DateTime, Zone), String> {
    let out_of_range = || "is outside the calendar".to_owned();
    if text.is_empty() {
        let zone = zone.cloned().unwrap_or(Zone::Offset(0));
        let local = zone.wall_time(now).ok_or_else(out_of_range)?;
        let start = if period.has_only_time_parts() { now } else { zone.instant(local).ok_or_else(out_of_range)? };
        return Ok((start, local, zone));
    }
    let pieces = Pieces::parse(text).map_err(|_| {
        format!("'{text}' is not a date and time like 2024-05-01T03:00:00Z or 2024-05-01T03:00+02:00, a date, or empty for now")
    })?;
    if pieces.time_zone_annotation().is_some() {
        return Err("must not name a zone in brackets: give it as the time zone of the schedule".into());
    }
    let time = pieces.time().unwrap_or(Time::midnight());
    let millis = time.with().microsecond(0).nanosecond(0).build().expect("whole milliseconds of a time are a time");
    let local = pieces.date().to_datetime(millis);
    let offset = pieces.to_numeric_offset().map_or(0, |offset| offset.seconds());
    let zone = zone.cloned().unwrap_or(Zone::Offset(offset));
    let start = zone.instant(local).ok_or_else(out_of_range)?;
    // Years, months, weeks and days are added to the given wall time, even if daylight saving time skips it on the first day.
    let local = if period.has_only_time_parts() { zone.wall_time(start).ok_or_else(out_of_range)? } else { local };
    Ok((start, local, zone))
}

/// Parses `P[nY][nM][nW][nD][T[nH][nM][nS]]`; `P` alone is zero.
fn read_period(text: &str) -> Result<Period, String> {
    let not_one = || format!("'{text}' is not an ISO 8601 period like P1D, P1M, PT90M or P1DT12H");
    let rest = text.strip_prefix('P').ok_or_else(not_one)?;
    let (date, time) = match rest.split_once('T') {
        Some((_, "")) => return Err(not_one()),
        Some((date, time)) => (date, time),
        None => (rest, ""),
    };
    let mut period = Period::default();
    let Period { years, months, weeks, days, hours, minutes, seconds } = &mut period;
    let halves = [
        (date, vec![('Y', years), ('M', months), ('W', weeks), ('D', days)]),
        (time, vec![('H', hours), ('M', minutes), ('S', seconds)]),
    ];
    for (mut rest, units) in halves {
        let mut units = units.into_iter();
        while !rest.is_empty() {
            let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
            let (number, tail) = rest.split_at(digits);
            if tail.starts_with(['.', ',']) && digits > 0 {
                return Err(format!("'{text}' has a fraction: drover schedules whole seconds"));
            }
            let unit = tail.chars().next().ok_or_else(not_one)?;
            // Units must come in this order, each at most once.
            let (_, value) = units.find(|(name, _)| *name == unit).ok_or_else(not_one)?;
            if number.is_empty() {
                return Err(not_one());
            }
            let max = if unit == 'Y' { YEARS_MAX } else { COUNT_MAX };
            *value =
                number.parse().ok().filter(|n| *n <= max).ok_or_else(|| format!("'{number}{unit}' is too long a period"))?;
            rest = &tail[unit.len_utf8()..];
        }
    }
    Ok(period)
}
