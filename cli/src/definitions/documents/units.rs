//! Converts values with units, such as `512M` and `30s`, to those of the API. The client does this, so that it works with masters of
//! every release. What it cannot convert stays, and the masters reject it.

use super::texts::TEXTS;
use drover_api::units;
use serde_json::Value;

/// Converts the values in a definition or in a part of it.
pub(super) fn convert(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(convert),
        Value::Object(members) => {
            for (key, value) in members.iter_mut().filter(|(key, _)| !TEXTS.contains(&key.as_str())) {
                match value.as_str().and_then(|text| units::convert(key, text)) {
                    Some(converted) => *value = converted,
                    None => convert(value),
                }
            }
        }
        _ => {}
    }
}
