//! Sizes and durations as people write them in `drover.toml` and in files of definitions, and counts in messages.

use drover_core::model::time::Millis;
use jiff::{Span, SpanRelativeTo};
use serde_json::Value;
use std::time::Duration;

/// `1 instance`, `3 instances`.
pub fn count(n: u64, noun: &str) -> String {
    if n == 1 { format!("1 {noun}") } else { format!("{n} {noun}s") }
}

/// Reads a size in bytes: `512M`, `512Mi`, `0.5 GB`, `8g`. All units are powers of 1024, as in systemd and Docker. A number
/// without a unit is in bytes.
pub fn size(text: &str) -> Option<u64> {
    let text = text.trim();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match text[digits.len()..].to_ascii_lowercase().trim_end_matches('b') {
        "" => 0,
        "k" | "ki" => 10,
        "m" | "mi" => 20,
        "g" | "gi" => 30,
        "t" | "ti" => 40,
        "p" | "pi" => 50,
        _ => return None,
    };
    let bytes = digits.trim().parse::<f64>().ok()? * (1u64 << shift) as f64;
    (0.0..9e18).contains(&bytes).then_some(bytes as u64)
}

/// Reads a duration: `250ms`, `5min 20s`, `1d`, `PT30S`. A day has 24 hours. Months and years are invalid.
pub fn duration(text: &str) -> Option<Duration> {
    let span: Span = text.trim().parse().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// Writes a period of ISO 8601.
pub(crate) fn period(span: Millis) -> String {
    // Chronos writes its default of one minute like this.
    if span == Millis::from_secs(60) {
        return "PT60S".to_owned();
    }
    jiff::SignedDuration::from_millis(i64::try_from(span.0).unwrap_or(i64::MAX)).to_string()
}

/// Converts the text in the member `name` of a definition to what the APIs of Marathon and Chronos have there: a number of MiB, CPUs
/// or seconds, or a period of ISO 8601. `None` if the member has no unit, or the text is not a value of it.
pub fn convert(name: &str, text: &str) -> Option<Value> {
    let text = text.trim();
    let with_unit = match name {
        "mem" | "disk" => size(text).map(|bytes| bytes as f64 / f64::from(1 << 20)),
        "cpus" => text.strip_suffix('m').and_then(|milli| milli.parse::<f64>().ok()).map(|milli| milli / 1000.0),
        "epsilon" | "lease" | "retryDelay" if !text.starts_with(['P', 'p']) => {
            return duration(text).map(|duration| format!("PT{}S", duration.as_secs_f64()).into());
        }
        _ if is_in_seconds(name) => duration(text).map(|duration| duration.as_secs_f64()),
        "instances" => None,
        _ => return None,
    };
    // A number in quotes has the unit of the member.
    let number = text.parse().ok().or(with_unit).filter(|number: &f64| number.is_finite())?;
    Some(if number == f64::from(number as u32) { (number as u32).into() } else { number.into() })
}

/// Whether a number in the member `name` of a definition is in seconds.
pub(crate) fn is_in_seconds(name: &str) -> bool {
    name.ends_with("Seconds") || name == "maxCompletionTime" || name == "notifyAfter"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_durations_are_read_in_their_usual_forms() {
        for text in ["512M", "512m", "512Mi", "512 MiB", "512MB", "0.5G", "524288k", "536870912", "536870912B"] {
            assert_eq!(size(text), Some(512 << 20), "{text}");
        }
        for text in ["", "M", "-1G", "1,5G", "1X", "inf", "8i"] {
            assert_eq!(size(text), None, "{text}");
        }
        for text in ["1d", "24h", "1440m", "23h 60min", "0.5h", "P1D", "86400 seconds"] {
            assert_eq!(duration(text), Some(Duration::from_secs(if text == "0.5h" { 1800 } else { 86_400 })), "{text}");
        }
        for text in ["", "30", "-1s", "1 month", "1y", "soon"] {
            assert_eq!(duration(text), None, "{text}");
        }
    }
}
