//! The parts that schemas are made of. They import no reader, so that a reader can name them.

use itertools::Itertools;
use serde_json::{Map, Value, json};

/// The name of a member, its schema, and its description.
pub(crate) type Member = (&'static str, Value, &'static str);

pub(crate) fn object(members: impl IntoIterator<Item = Member>) -> Value {
    let mut properties = Map::new();
    for (name, mut schema, description) in members {
        schema["description"] = description.into();
        properties.insert(name.to_owned(), schema);
    }
    json!({ "type": "object", "properties": properties, "additionalProperties": false })
}

pub(crate) fn required(mut object: Value, names: &[&str]) -> Value {
    object["required"] = json!(names);
    object
}

pub(crate) fn list(items: Value) -> Value {
    json!({ "type": "array", "items": items })
}

pub(crate) fn map(values: Value) -> Value {
    json!({ "type": "object", "additionalProperties": values })
}

pub(crate) fn text() -> Value {
    json!({ "type": "string" })
}

/// Text that may be a number or a boolean in JSON too. The client reads a value without quotes as the first type of its schema.
pub(crate) fn word() -> Value {
    json!({ "type": ["string", "number", "boolean"] })
}

pub(crate) fn words(all: &str) -> Value {
    json!({ "type": "string", "enum": all.split(' ').collect_vec() })
}

pub(crate) fn boolean() -> Value {
    json!({ "type": "boolean" })
}

pub(crate) fn whole() -> Value {
    json!({ "type": "integer", "minimum": 0 })
}

/// A number, or a text with a unit.
fn amount(pattern: &str) -> Value {
    json!({ "type": ["number", "string"], "minimum": 0, "pattern": pattern })
}

/// CPUs, or a text such as `500m`.
pub(crate) fn cpus() -> Value {
    amount("^\\s*[0-9.]+m?\\s*$")
}

/// MiB, or a text such as `512M`.
pub(crate) fn size() -> Value {
    amount("^\\s*[0-9.]+\\s*([KMGTPkmgtp][Ii]?)?[Bb]?\\s*$")
}

/// Seconds, or a text such as `5min`.
pub(crate) fn duration() -> Value {
    amount("^\\s*[0-9Pp]")
}

/// A period of ISO 8601, or a text such as `90s`.
pub(crate) fn period() -> Value {
    json!({ "type": "string", "pattern": "^\\s*([0-9Pp]|$)" })
}

/// Adds members that are only accepted if they are blank.
pub(crate) fn unsupported(object: Value, names: &[&str]) -> Value {
    with_deprecated(object, names, "Not supported; it must be empty.")
}

/// Adds members that are accepted without effect.
pub(crate) fn ignored(object: Value, names: &[&str]) -> Value {
    with_deprecated(object, names, "Accepted, so that a definition from the API can be applied.")
}

fn with_deprecated(mut object: Value, names: &[&str], description: &str) -> Value {
    for name in names {
        let member = &mut object["properties"][*name];
        if member.is_null() {
            *member = json!({ "deprecated": true, "description": description });
        }
    }
    object
}
