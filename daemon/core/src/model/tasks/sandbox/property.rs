//! The unit properties in a definition, one by one.

use super::table::{KNOWN, Known, REFUSED, known};
use super::value::PropertyValue;
use crate::model::time::Millis;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Properties that contain credentials.
const PROPERTIES: &[&str] = &["LoadCredential", "LoadCredentialEncrypted"];

/// An error in one property. `why` is shown to the author of the definition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{property}: {why}")]
pub struct PropertyError {
    /// Name of the property, as written.
    pub property: String,
    /// Why it is rejected, or what it must be.
    pub why: String,
}

/// Whether systemd accepts notifications of a task: that it is ready, alive, or its `STATUS=` text. Such a task can
/// also extend systemd's timeouts.
pub fn may_notify(properties: &BTreeMap<String, String>) -> bool {
    notifies_ready(properties) || properties.contains_key("NotifyAccess") || properties.contains_key("WatchdogSec")
}

/// Whether a task only counts as started once it has sent `READY=1`.
pub fn notifies_ready(properties: &BTreeMap<String, String>) -> bool {
    properties.get("Type").is_some_and(|text| text.trim() == "notify")
}

/// The start timeout in the properties, if there is one.
pub(crate) fn start_timeout(properties: &BTreeMap<String, String>) -> Option<Millis> {
    let (_, values) = look_up("TimeoutStartSec", properties.get("TimeoutStartSec")?).ok()?;
    values.into_iter().find_map(|(_, value)| match value {
        PropertyValue::U64(micros) => Some(Millis(micros / 1000)),
        _ => None,
    })
}

/// The soft stack limit in a definition, in bytes.
pub(crate) fn stack_limit(properties: &BTreeMap<String, String>) -> Option<u64> {
    let (_, values) = look_up("LimitSTACK", properties.get("LimitSTACK")?).ok()?;
    values.into_iter().find_map(|(name, value)| match value {
        PropertyValue::U64(bytes) if name == "LimitSTACKSoft" => Some(bytes),
        _ => None,
    })
}

/// Returns the names and paths of a definition's credentials. Invalid properties are ignored.
pub fn credentials(properties: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let of_property = |name: &&str| look_up(name, properties.get(*name)?).ok();
    let values = PROPERTIES.iter().filter_map(of_property).flat_map(|(_, values)| values);
    let pairs = values.filter_map(|(_, value)| if let PropertyValue::Pairs(pairs) = value { Some(pairs) } else { None });
    pairs.flatten().collect_vec()
}

pub(super) type Values = Vec<(String, PropertyValue)>;

/// How much of an invalid value an error repeats.
const QUOTED_BYTES_MAX: usize = 120;

/// Looks up a property and parses its value.
pub(super) fn look_up(name: &str, text: &str) -> Result<(&'static Known, Values), PropertyError> {
    let error = |why: String| PropertyError { property: name.to_owned(), why };
    let Some(entry) = known(name) else { return Err(error(rejection_reason(name))) };
    let start = &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)];
    let more = if start.len() < text.len() { "…" } else { "" };
    let values = entry.kind.parse(entry.name, text.trim()).map_err(|why| error(format!("{why}; {start:?}{more} is not")))?;
    Ok((entry, values))
}

fn rejection_reason(name: &str) -> String {
    if let Some((_, why)) = REFUSED.iter().find(|(prefix, _)| match prefix.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => *prefix == name,
    }) {
        return (*why).to_owned();
    }
    // D-Bus spells some properties differently from unit files.
    if let Some(twin) = name.strip_suffix("USec").map(|stem| format!("{stem}Sec")).filter(|twin| known(twin).is_some()) {
        return format!("write {twin}, as in a unit file");
    }
    if let Some(twin) = KNOWN.iter().find(|entry| entry.name.eq_ignore_ascii_case(name)) {
        return format!("write {}: property names are spelled exactly", twin.name);
    }
    let unknown = "is not a unit property that drover lets a task set";
    match KNOWN.iter().map(|entry| (strsim::levenshtein(entry.name, name), entry.name)).min() {
        Some((..=2, near)) => format!("{unknown}; did you mean {near}?"),
        _ => unknown.to_owned(),
    }
}
