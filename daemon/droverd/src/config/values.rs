//! Reads and validates values that several tables use.

use super::reader::{duration, size, text, texts};
use drover_core::model::tasks::resources::Ports;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

pub(super) fn absolute(value: &toml::Value) -> Result<String, String> {
    text(value).ok().filter(|path| path.starts_with('/')).ok_or_else(|| "must be an absolute path".to_owned())
}

pub(super) fn address(value: &toml::Value) -> Result<SocketAddr, String> {
    let wrong = || "must be an address and a port such as \"127.0.0.1:7070\"".to_owned();
    text(value).ok().and_then(|text| text.parse().ok()).ok_or_else(wrong)
}

pub(super) fn host_and_port(text: &str) -> Result<(), String> {
    let wrong = || format!("{text:?} must be a host and a port such as \"n1:7071\"");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    if host.is_empty() || port.parse::<u16>().is_err() { Err(wrong()) } else { Ok(()) }
}

/// A warning about an address of a master, or a list of them, that no other machine can connect to.
pub(super) fn unreachable_address(value: &toml::Value) -> Option<String> {
    let addresses = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    addresses.iter().filter_map(toml::Value::as_str).find_map(|text| {
        let why = match text.parse::<SocketAddr>() {
            Ok(address) if address.ip().is_unspecified() => "is for listening; write an address or a name of the master",
            _ if text.contains('/') => "is a URL; write only a host and a port, such as \"n1:7071\"",
            _ if text.contains([',', ';']) => "has several addresses; write each in its own quotes",
            _ if text.contains(char::is_whitespace) => "contains a space; remove it",
            _ => return None,
        };
        Some(format!("{text:?} {why}"))
    })
}

/// A warning about a size without a unit that is too small to be meant as bytes. Apps and jobs count in MB.
pub(super) fn meant_as_megabytes(value: &toml::Value) -> Option<String> {
    let number = value.as_integer().or_else(|| value.as_str()?.trim().parse().ok())?;
    (1..16 << 20).contains(&number).then(|| format!("{number} means {number} bytes; for megabytes write \"{number}M\""))
}

/// A warning about a duration without a unit that is at least `least` seconds.
pub(super) fn meant_as_milliseconds(least: i64) -> impl FnOnce(&toml::Value) -> Option<String> {
    move |value| {
        let number = value.as_integer().filter(|number| *number >= least)?;
        Some(format!("{number} means {number} seconds; write \"{number}ms\", or \"{number}s\" if that is intended"))
    }
}

pub(super) fn span(value: &toml::Value) -> Result<Duration, String> {
    duration(value).map(|millis| Duration::from_millis(millis.0))
}

/// Reads a value that can also be `"off"`.
pub(super) fn unless_off<T, U>(
    read: impl FnOnce(&toml::Value) -> Result<T, String>,
    convert: impl FnOnce(T) -> U,
) -> impl FnOnce(&toml::Value) -> Result<Option<U>, String> {
    move |value| match value.as_str() {
        Some("off") => Ok(None),
        _ => read(value).map(|read| Some(convert(read))).map_err(|why| format!("{why}, or \"off\"")),
    }
}

pub(super) fn fit(n: u64) -> usize {
    usize::try_from(n).unwrap_or(usize::MAX)
}

/// Reads a size within a range. `low` and `high` are the texts of its limits for the error message.
pub(super) fn size_within(
    least: u64,
    most: u64,
    low: &'static str,
    high: &'static str,
) -> impl FnOnce(&toml::Value) -> Result<u64, String> {
    move |value| {
        let within = size(value).ok().filter(|n| (least..=most).contains(n));
        within.ok_or_else(|| format!("must be a size from {low} to {high}"))
    }
}

/// Reads a list of texts and validates each.
pub(super) fn set(value: &toml::Value, check: impl Fn(&str) -> Result<(), String>) -> Result<BTreeSet<String>, String> {
    let texts = texts(value)?;
    texts.iter().try_for_each(|text| check(text)).map(|()| texts.into_iter().collect::<BTreeSet<_>>())
}

pub(super) fn ports(value: &toml::Value) -> Result<Ports, String> {
    let wrong = |text: &str| format!("{text:?} must be a port or a range such as \"31000-32000\"");
    let mut ranges = Vec::new();
    for text in texts(value)? {
        let (low, high) = text.split_once('-').unwrap_or((&text, &text));
        match (low.trim().parse::<u16>(), high.trim().parse::<u16>()) {
            (Ok(low), Ok(high)) if low > 0 && low <= high => ranges.push((low, high)),
            _ => return Err(wrong(&text)),
        }
    }
    Ok(Ports::from_ranges(ranges))
}
