//! Formats amounts and durations for messages: `11.2 GiB`, `1 h 4 min`.

pub(crate) use drover_api::units::count;
use drover_core::model::time::Millis;

/// Bytes, with one decimal place below 100.
pub(crate) fn bytes(bytes: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match UNITS.iter().find(|(size, _)| bytes >= *size) {
        // Rounded down: if a message says that 11.2 GiB are free, a task can get them.
        Some((size, unit)) => format!("{} {unit}", tenths(u128::from(bytes) * 10 / u128::from(*size))),
        None => format!("{bytes} B"),
    }
}

/// CPUs, from thousandths.
pub(crate) fn cpus(milli: u64) -> String {
    if milli.is_multiple_of(100) || milli >= 10_000 {
        tenths(u128::from(milli / 100))
    } else {
        format!("{}", milli as f64 / 1000.0)
    }
}

fn tenths(tenths: u128) -> String {
    let (whole, tenth) = (tenths / 10, tenths % 10);
    if tenth == 0 || whole >= 100 { whole.to_string() } else { format!("{whole}.{tenth}") }
}

/// A duration in its two largest units. Rounds up to seconds, so that nothing happens `in 0 s`.
pub(crate) fn span(span: Millis) -> String {
    let seconds = span.0.div_ceil(1000).max(1);
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let two = |first: String, rest: u64, unit: &str| if rest == 0 { first } else { format!("{first} {rest} {unit}") };
    match () {
        () if days > 0 => two(count(days, "day"), hours % 24, "h"),
        () if hours > 0 => two(format!("{hours} h"), minutes % 60, "min"),
        () if minutes >= 10 => format!("{minutes} min"),
        () if minutes > 0 => two(format!("{minutes} min"), seconds % 60, "s"),
        () => format!("{seconds} s"),
    }
}

/// `third`, and from 11 on `11th`.
pub(crate) fn ordinal(n: u32) -> String {
    const WORDS: [&str; 10] = ["first", "second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth"];
    let word = usize::try_from(n).ok().and_then(|n| WORDS.get(n.checked_sub(1)?));
    let end = match (n % 10, n % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    word.map_or_else(|| format!("{n}{end}"), |word| (*word).to_owned())
}

/// Turns a text into a sentence: with a capital letter and a full stop.
pub(crate) fn sentence(text: &str) -> String {
    let text = text.trim();
    let mut letters = text.chars();
    let Some(first) = letters.next() else { return String::new() };
    // Only a plain word gets a capital letter, not a path, a name or an amount.
    let word = text.split(' ').next().unwrap_or_default().trim_end_matches([',', ':', '.', '!', '?']);
    let is_word = word.chars().all(|letter| letter.is_ascii_lowercase());
    let begin = if is_word { first.to_ascii_uppercase() } else { first };
    let end = if text.ends_with(['.', '!', '?']) { "" } else { "." };
    format!("{begin}{}{end}", letters.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_read_well() {
        for (is, expect) in [
            (bytes(0), "0 B"),
            (bytes(512 << 20), "512 MiB"),
            (bytes(12_025_908_428), "11.1 GiB"),
            (bytes(16 << 30), "16 GiB"),
            (bytes(u64::MAX), "16777215 TiB"),
            (cpus(4100), "4.1"),
            (cpus(250), "0.25"),
            (cpus(6000), "6"),
            (span(Millis(0)), "1 s"),
            (span(Millis(7_100)), "8 s"),
            (span(Millis(81_000)), "1 min 21 s"),
            (span(Millis(120_000)), "2 min"),
            (span(Millis(700_000)), "11 min"),
            (span(Millis(3_840_000)), "1 h 4 min"),
            (span(Millis(90_000_000)), "1 day 1 h"),
            (count(1, "node"), "1 node"),
            (ordinal(3), "third"),
            (ordinal(21), "21st"),
            (ordinal(112), "112th"),
            (sentence("exited with status 1"), "Exited with status 1."),
            (sentence("n04 has none"), "n04 has none."),
            (sentence("why?"), "Why?"),
            (sentence(""), ""),
        ] {
            assert_eq!(is, expect);
        }
    }
}
