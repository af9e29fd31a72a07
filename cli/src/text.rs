//! Formats and parses time spans, sizes and timestamps as systemd does: `2h 3min`, `512M`, `Sun 2026-11-22 11:00:00 CET`.

use drover_api::drover::Time;
pub(crate) use drover_api::units::count;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};

/// Whether a terminal interprets a character instead of showing it: control characters, and those that change the direction of the text
/// behind them.
pub(crate) fn controls_terminal(letter: char) -> bool {
    // C0 and C1 controls, line and paragraph separators, directions, and the characters that `screen` uses for colours.
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fdd0}'..='\u{fdef}')
}

/// Appends a character, escaped if it [controls a terminal](controls_terminal).
pub(crate) fn push_escaped(out: &mut String, letter: char) {
    match letter {
        '\t' | '\n' | '\r' => out.extend(letter.escape_default()),
        _ if !controls_terminal(letter) => out.push(letter),
        _ if letter.is_ascii() => out.push_str(&format!("\\x{:02x}", u32::from(letter))),
        _ => out.extend(letter.escape_unicode()),
    }
}

/// Indents all lines but the first, so that none of them looks like a line of drover's own.
pub(crate) fn hanging(text: &str, indent: usize) -> String {
    text.replace('\n', &format!("\n{:indent$}", ""))
}

/// A time span as systemd formats it, with its two largest units: `2h 3min`, `41s`; short ones as `3.2s` or `120ms`.
pub(crate) fn span(ms: i64) -> String {
    const UNITS: [(i64, &str); 5] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1_000, "s"), (1, "ms")];
    let ms = ms.max(0);
    if ms < 1_000 {
        return if ms == 0 { "0s".to_owned() } else { format!("{ms}ms") };
    }
    if ms < 10_000 {
        let tenths = ms / 100;
        return if tenths % 10 == 0 { format!("{}s", tenths / 10) } else { format!("{}.{}s", tenths / 10, tenths % 10) };
    }
    let first = UNITS.iter().position(|(size, _)| ms >= *size).expect("at least ten seconds");
    let (size, unit) = UNITS[first];
    let mut text = format!("{}{unit}", ms / size);
    if let Some((smaller, unit)) = UNITS[..4].get(first + 1) {
        let rest = ms % size / smaller;
        if rest > 0 {
            text.push_str(&format!(" {rest}{unit}"));
        }
    }
    text
}

/// The largest unit only, for narrow columns: `2h`, `4min`, `3d`.
pub(crate) fn span_short(ms: i64) -> String {
    let text = span(ms);
    text.split_once(' ').map_or(text.clone(), |(first, _)| first.to_owned())
}

/// `2h ago`, `in 4min`.
pub(crate) fn relative(at: Time, now: Timestamp) -> String {
    let ms = now.as_millisecond() - at.millis();
    if ms >= 0 { format!("{} ago", span_short(ms)) } else { format!("in {}", span_short(-ms)) }
}

/// Bytes as systemd formats them: `512M`, `1.5G`, `0B`.
pub(crate) fn size(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    for (size, unit) in UNITS {
        if bytes >= size {
            // Tenths, rounded.
            let tenths = (u128::from(bytes) * 10 + u128::from(size) / 2) / u128::from(size);
            return if tenths % 10 == 0 {
                format!("{}{unit}", tenths / 10)
            } else {
                format!("{}.{}{unit}", tenths / 10, tenths % 10)
            };
        }
    }
    format!("{bytes}B")
}

/// A number without trailing zeros: `2`, `0.25`.
pub(crate) fn number(value: f64) -> String {
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// The names, and how many there are in addition: `n1, n2 and 3 more`.
pub(crate) fn listed<'a>(names: impl Iterator<Item = &'a str>, total: usize) -> String {
    let names: Vec<&str> = names.collect();
    let more = total.saturating_sub(names.len());
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", names.join(", "))
}

/// The milliseconds of a duration, for [`span`].
pub(crate) fn millis(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// `Sun 2026-11-22 11:00:00 CET`.
pub(crate) fn instant(at: Time, zone: &TimeZone) -> String {
    zoned(at, zone).strftime("%a %Y-%m-%d %H:%M:%S %Z").to_string()
}

/// `Nov 22 10:51:02`, as the journal prints it.
pub(crate) fn journal(at: Time, zone: &TimeZone) -> String {
    zoned(at, zone).strftime("%b %d %H:%M:%S").to_string()
}

fn zoned(at: Time, zone: &TimeZone) -> Zoned {
    Timestamp::from_microsecond(at.0).unwrap_or(Timestamp::UNIX_EPOCH).to_zoned(zone.clone())
}

/// Parses a time span as systemd does: `90`, `2h`, `5min 20s`, `1.5h`, `1h30min`. A number without a unit is in seconds.
pub(crate) fn parse_span(text: &str) -> Result<std::time::Duration, String> {
    const UNITS: [(&str, f64); 22] = [
        ("ms", 0.001),
        ("msec", 0.001),
        ("", 1.0),
        ("s", 1.0),
        ("sec", 1.0),
        ("second", 1.0),
        ("seconds", 1.0),
        ("m", 60.0),
        ("min", 60.0),
        ("minute", 60.0),
        ("minutes", 60.0),
        ("h", 3_600.0),
        ("hr", 3_600.0),
        ("hour", 3_600.0),
        ("hours", 3_600.0),
        ("d", 86_400.0),
        ("day", 86_400.0),
        ("days", 86_400.0),
        ("w", 604_800.0),
        ("week", 604_800.0),
        ("weeks", 604_800.0),
        ("y", 31_557_600.0),
    ];
    let bad = || format!("{text:?} is not a time span: write `90s`, `5min` or `1h 30min`");
    let mut rest = text.trim();
    let mut seconds = 0.0;
    if rest.is_empty() {
        return Err(bad());
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(rest.len());
        let (number, tail) = rest.split_at(digits);
        let tail = tail.trim_start();
        let letters = tail.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        let number: f64 = number.parse().map_err(|_| bad())?;
        let (_, size) = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(bad)?;
        seconds += number * size;
        rest = tail.trim_start();
    }
    std::time::Duration::try_from_secs_f64(seconds).map_err(|_| bad())
}

/// Parses a timestamp, in the most used formats of systemd.time(7): `-10min`, `10min ago`, `now`, `today`, `yesterday`, `2026-11-22`,
/// `2026-11-22 10:00`, `10:00`; and RFC 3339. A time span alone, `2h`, means that long ago.
pub(crate) fn parse_instant(text: &str, now: &Zoned) -> Result<Timestamp, String> {
    let bad = || format!("{text:?} is not a time: write `-10min`, `yesterday`, `10:30` or `2026-11-22 10:30:00`");
    let trimmed = text.trim();
    if let Ok(at) = trimmed.parse::<Timestamp>() {
        return Ok(at);
    }
    let midnight = |day: Zoned| day.start_of_day().map(|at| at.timestamp()).map_err(|_| bad());
    match trimmed {
        "now" => return Ok(now.timestamp()),
        "today" => return midnight(now.clone()),
        "yesterday" => return midnight(now.checked_sub(1.day()).map_err(|_| bad())?),
        _ => {}
    }
    let ago = trimmed.strip_prefix('-').or_else(|| trimmed.strip_suffix("ago")).unwrap_or(trimmed);
    if let Ok(span) = parse_span(ago) {
        return now.timestamp().checked_sub(span).map_err(|_| bad());
    }
    // As `instant` prints it. Only the abbreviation of the local zone is known.
    if let Some((time, zone)) = trimmed.rsplit_once(' ')
        && let Ok(time) = jiff::civil::DateTime::strptime("%a %Y-%m-%d %H:%M:%S", time)
    {
        let local = now.time_zone().to_ambiguous_zoned(time);
        let mut candidates = [local.clone().earlier(), local.later(), time.to_zoned(TimeZone::UTC)].into_iter().flatten();
        return candidates.find(|at| at.strftime("%Z").to_string() == zone).map(|at| at.timestamp()).ok_or_else(bad);
    }
    // The date first: jiff also parses a time of day out of a date with a time.
    let written = trimmed.parse::<jiff::civil::DateTime>().or_else(|_| trimmed.parse::<jiff::civil::Date>().map(Into::into));
    let time_of_day = || trimmed.parse::<jiff::civil::Time>().map(|time| now.date().to_datetime(time));
    let at = written.or_else(|_| time_of_day()).and_then(|at| at.to_zoned(now.time_zone().clone()));
    at.map(|at| at.timestamp()).map_err(|_| bad())
}

/// A time as the APIs write it, such as the version of an app.
pub(crate) fn api_time(text: &str) -> Option<Time> {
    text.parse::<Timestamp>().ok().map(|at| Time(at.as_microsecond()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn spans_have_their_two_largest_units() {
        for (ms, text) in [
            (-5, "0s"),
            (0, "0s"),
            (120, "120ms"),
            (3_000, "3s"),
            (3_240, "3.2s"),
            (41_900, "41s"),
            (60_000, "1min"),
            (7_380_000, "2h 3min"),
            (7_200_000, "2h"),
            (93_600_000, "1d 2h"),
        ] {
            assert_eq!(span(ms), text, "{ms}");
        }
        assert_eq!(span_short(7_380_000), "2h");
    }

    #[test]
    fn sizes_and_numbers_are_short() {
        for (bytes, text) in
            [(0, "0B"), (512 << 20, "512M"), (3 << 29, "1.5G"), (1 << 40, "1T"), (1000, "1000B"), ((1 << 30) - 1, "1024M")]
        {
            assert_eq!(size(bytes), text);
        }
        assert_eq!(number(2.0), "2");
        assert_eq!(number(0.25), "0.25");
        assert_eq!(number(100.0), "100");
    }

    #[test]
    fn spans_are_read() {
        for (text, ms) in [
            ("90", 90_000),
            ("250ms", 250),
            ("5min 20s", 320_000),
            ("1h30min", 5_400_000),
            ("1.5h", 5_400_000),
            ("2 d", 172_800_000),
        ] {
            assert_eq!(parse_span(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "min", "5 parsecs", "1..2s", "-5s"] {
            assert!(parse_span(text).is_err(), "{text}");
        }
    }

    #[test]
    fn instants_are_read() {
        let now: Zoned = "2026-11-22T10:30:00[Europe/Berlin]".parse().unwrap();
        for (text, expect) in [
            ("-10min", "2026-11-22T09:20:00Z"),
            ("10min ago", "2026-11-22T09:20:00Z"),
            ("10min", "2026-11-22T09:20:00Z"),
            ("today", "2026-11-21T23:00:00Z"),
            ("yesterday", "2026-11-20T23:00:00Z"),
            ("08:15", "2026-11-22T07:15:00Z"),
            ("2026-11-01", "2026-10-31T23:00:00Z"),
            ("2026-11-01 12:00:00", "2026-11-01T11:00:00Z"),
            ("2026-11-01T12:00:00Z", "2026-11-01T12:00:00Z"),
            ("Sun 2026-11-01 12:00:00 UTC", "2026-11-01T12:00:00Z"),
            ("Sun 2026-10-25 02:30:00 CEST", "2026-10-25T00:30:00Z"),
            ("Sun 2026-10-25 02:30:00 CET", "2026-10-25T01:30:00Z"),
        ] {
            assert_eq!(parse_instant(text, &now).map(|at| at.to_string()), Ok(expect.to_owned()), "{text}");
        }
        assert!(parse_instant("soon", &now).is_err());
    }

    #[test]
    fn instants_are_shown_in_the_zone() {
        let at = Time::from_parts(1_795_341_600_000, 0);
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        assert_eq!(instant(at, &zone), "Sun 2026-11-22 11:00:00 CET");
        assert_eq!(journal(at, &TimeZone::UTC), "Nov 22 10:00:00");
        let now = Timestamp::from_millisecond(1_795_341_600_000 - 250_000).unwrap();
        assert_eq!(relative(at, now), "in 4min");
    }
}
