//! Names of time zones: the IANA database compiled into drover, and Java's old three-letter names.

use itertools::Itertools;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// Three-letter names whose common meaning equals Java's. The others are rejected with Java's meaning in the error,
/// because a job that runs five hours late is worse than an error. (`EST`, `MST`, `HST`, `CET` and similar names are in
/// the IANA database.)
const SHORT: [(&str, &str); 4] =
    [("PST", "America/Los_Angeles"), ("JST", "Asia/Tokyo"), ("CAT", "Africa/Harare"), ("EAT", "Africa/Addis_Ababa")];

/// Java's meaning of its other short names.
const AMBIGUOUS: [(&str, &str); 21] = [
    ("ACT", "Australia/Darwin"),
    ("AET", "Australia/Sydney"),
    ("AGT", "America/Argentina/Buenos_Aires"),
    ("ART", "Africa/Cairo"),
    ("AST", "America/Anchorage"),
    ("BET", "America/Sao_Paulo"),
    ("BST", "Asia/Dhaka"),
    ("CNT", "America/St_Johns"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("ECT", "Europe/Paris"),
    ("IET", "America/Indiana/Indianapolis"),
    ("IST", "Asia/Kolkata"),
    ("MIT", "Pacific/Apia"),
    ("NET", "Asia/Yerevan"),
    ("NST", "Pacific/Auckland"),
    ("PLT", "Asia/Karachi"),
    ("PNT", "America/Phoenix"),
    ("PRT", "America/Puerto_Rico"),
    ("SST", "Pacific/Guadalcanal"),
    ("VST", "Asia/Ho_Chi_Minh"),
];

/// Abbreviations that clocks show, with a zone that uses them. They are no zones: most are valid for half of the year.
const ABBREVIATIONS: [(&str, &str); 11] = [
    ("AEDT", "Australia/Sydney"),
    ("AEST", "Australia/Sydney"),
    ("CDT", "America/Chicago"),
    ("CEST", "Europe/Berlin"),
    ("EDT", "America/New_York"),
    ("EEST", "Europe/Athens"),
    ("MDT", "America/Denver"),
    ("MESZ", "Europe/Berlin"),
    ("MEZ", "Europe/Berlin"),
    ("PDT", "America/Los_Angeles"),
    ("WEST", "Europe/Lisbon"),
];

/// Returns the zone with this name, ignoring case.
pub(super) fn find(name: &str) -> Option<TimeZone> {
    TimeZoneDatabase::bundled().get(name).ok()
}

/// Returns the canonical name of a zone.
///
/// # Errors
/// Why the name is invalid, with similar names.
pub(super) fn resolve(text: &str) -> Result<String, String> {
    let listed =
        |list: &[(&str, &'static str)]| list.iter().find(|(short, _)| short.eq_ignore_ascii_case(text)).map(|(_, zone)| *zone);
    if let Some(zone) = listed(&SHORT) {
        return Ok(zone.to_owned());
    }
    if let Some(zone) = listed(&AMBIGUOUS) {
        return Err(format!("'{text}' is ambiguous; Java took it for '{zone}': write the zone's full name"));
    }
    if let Some(name) = find(text).filter(|zone| !zone.is_unknown()).and_then(|zone| zone.iana_name().map(str::to_owned)) {
        return Ok(name);
    }
    if let Some(zone) = listed(&ABBREVIATIONS) {
        return Err(format!("'{text}' is an abbreviation, not a zone; write the name of a place, such as '{zone}'"));
    }
    if let Some(hint) = offset_hint(text) {
        return Err(format!("'{text}' is an offset, not a zone; write the name of a place, such as 'Europe/Berlin'{hint}"));
    }
    match similar_names(text).as_slice() {
        [] => Err(format!("'{text}' is not a zone of the IANA database; an example of one is 'Europe/Berlin'")),
        near => Err(format!("'{text}' is not a zone of the IANA database; did you mean {}?", quoted(near))),
    }
}

/// For an offset such as `GMT+1` or `UTC-05:00`: the end of a message that names the zone with this offset, if there is one. The
/// most similar name would be wrong, because the database counts hours west of Greenwich.
fn offset_hint(text: &str) -> Option<String> {
    let text = text.to_ascii_uppercase().replace(' ', "");
    let (prefix, amount) = text.split_once(['+', '-'])?;
    if !["", "GMT", "UTC", "UT"].contains(&prefix) || !amount.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let hours = amount.strip_suffix(":00").or(amount.strip_suffix("00")).unwrap_or(amount).parse::<u8>().ok();
    let sign = if text[prefix.len()..].starts_with('+') { '-' } else { '+' };
    let zone = hours.map(|hours| format!("Etc/GMT{sign}{hours}")).filter(|zone| find(zone).is_some());
    Some(zone.map(|zone| format!(", or '{zone}' for this offset all year (its sign is inverted)")).unwrap_or_default())
}

fn quoted(names: &[String]) -> String {
    names.iter().map(|name| format!("'{name}'")).collect::<Vec<_>>().join(" or ")
}

/// Returns at most three similar names: with few different letters in total or in the last part, or containing the
/// text.
fn similar_names(text: &str) -> Vec<String> {
    let wanted = text.to_ascii_lowercase().replace(' ', "_");
    let wanted_city = wanted.rsplit('/').next().unwrap_or(&wanted).to_owned();
    if wanted_city.len() < 3 || wanted.len() > 40 {
        return Vec::new();
    }
    let mut found: Vec<(usize, String)> = TimeZoneDatabase::bundled()
        .available()
        .filter_map(|name| {
            let name = name.as_str().to_owned();
            let lower = name.to_ascii_lowercase();
            let city = lower.rsplit('/').next().unwrap_or(&lower);
            let distance = strsim::levenshtein(&wanted, &lower).min(strsim::levenshtein(&wanted_city, city));
            let close = distance <= 1 + wanted_city.len() / 5 || lower.contains(&wanted);
            close.then_some((distance, name))
        })
        .collect_vec();
    found.sort();
    found.truncate(3);
    found.into_iter().map(|(_, name)| name).collect()
}
