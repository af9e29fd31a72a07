//! Merges an override into a file, or a service into the one that it extends. Both have their long forms.

use crate::field::text_of;
use crate::forms::OVERRIDE;
use serde_json::Value;
use std::collections::BTreeMap;

/// The key of the map that stands for a value with the tag `!reset`.
pub(crate) const RESET: &str = "!reset";

/// `key` is the one under which both values are.
pub(crate) fn merge(base: &mut Value, over: Value, key: &str) {
    match (base, over) {
        (_, Value::Null) if key != "command" && key != "entrypoint" => {}
        (Value::Object(base), Value::Object(over)) if ![base as &_, &over].into_iter().any(has_tag) => {
            for (name, value) in over {
                match base.get_mut(&name) {
                    Some(below) if !["environment", "labels"].contains(&key) => merge(below, value, &name),
                    _ => _ = base.insert(name, value),
                }
            }
        }
        (Value::Array(base), Value::Array(over)) if !["command", "entrypoint", "test"].contains(&key) => base.extend(over),
        (base, over) => *base = over,
    }
}

/// Resolves the tags, after the value has been merged.
pub(crate) fn untag(value: &mut Value) {
    if let Some(inner) = value.get_mut(OVERRIDE) {
        *value = inner.take();
    }
    match value {
        Value::Object(members) => {
            members.retain(|_, member| member.get(RESET).is_none());
            members.values_mut().for_each(untag);
        }
        Value::Array(items) => {
            items.retain(|item| item.get(RESET).is_none());
            items.iter_mut().for_each(untag);
        }
        _ => {}
    }
}

/// Of the items of a list that mean the same place or port, the last one takes the position of the first.
pub(crate) fn drop_repeated(service: &mut Value) {
    for (key, value) in service.as_object_mut().into_iter().flatten() {
        let Some(items) = value.as_array_mut().filter(|_| key != "command" && key != "entrypoint") else { continue };
        let mut positions = BTreeMap::new();
        for item in std::mem::take(items) {
            let text = |member: &str| text_of(&item[member]);
            let identity = match key.as_str() {
                "tmpfs" => item.as_str().and_then(|text| text.split(':').next()).unwrap_or_default().to_owned(),
                _ if !item.is_object() => item.to_string(),
                "volumes" => text("target").unwrap_or_default().trim_end_matches('/').to_owned(),
                "secrets" | "configs" => {
                    let target = text("target").or(text("source")).unwrap_or_default();
                    target.trim_start_matches(if key == "secrets" { "/run/secrets/" } else { "/" }).to_owned()
                }
                "devices" => text("target").or(text("source")).unwrap_or_default(),
                "ports" => format!("{:?}", ["host_ip", "published", "target", "protocol"].map(text)),
                _ => item.to_string(),
            };
            match *positions.entry(identity).or_insert(items.len()) {
                position if position < items.len() => items[position] = item,
                _ => items.push(item),
            }
        }
    }
}

fn has_tag(map: &serde_json::Map<String, Value>) -> bool {
    map.contains_key(OVERRIDE) || map.contains_key(RESET)
}
