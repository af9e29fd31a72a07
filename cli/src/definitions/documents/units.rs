//! Converts values with units, such as `512M` and `30s`, to those of the API. The client does this, so that it works with masters of
//! every release. What it cannot convert stays, and the masters reject it.

use super::shape::Shape;
use drover_api::units;
use serde_json::Value;

/// Converts the values in a definition or in a part of it.
pub(super) fn convert(value: &mut Value, shape: &'static Shape) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| convert(item, shape)),
        Value::Object(members) => {
            for (key, value) in members {
                let Some(field) = shape.field(key).filter(|field| !field.is_text()) else { continue };
                match value.as_str().and_then(|text| units::convert(key, text)) {
                    Some(converted) => *value = converted,
                    None => convert(value, field),
                }
            }
        }
        _ => {}
    }
}
