//! Finds fields and variants that were added without a gate, so that a process of an earlier release could be sent them.

use crate::coverage;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ptr;

/// Checks the examples of a golden `file` against the list of `members`. Each line of that has the name of a type, and its fields or variants.
/// One that is newer than its type has its version: `lease@2`.
///
/// - Every field and variant is in the list.
/// - An example with such a member needs at least its version, according to `needs`, also without all other newer fields.
/// - A newer field is not written while it is not set.
///
/// # Panics
/// If the check fails.
pub fn check_versions<T: Serialize + DeserializeOwned>(file: &str, members: &str, needs: impl Fn(&T) -> Option<u32>) {
    let read = |file: &str| std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file}: {error}"));
    let (list, values): (_, Vec<Value>) = (read(members), serde_json::from_str(&read(file)).expect("it is an array"));
    let mut versions: BTreeMap<(&str, &str), u32> = BTreeMap::new();
    for (owner, names) in list.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' ')) {
        for (name, version) in names.split(' ').map(|name| name.split_once('@').unwrap_or((name, "0"))) {
            versions.insert((owner, name), version.parse().expect("a version is a number"));
        }
    }
    let mut errors = BTreeSet::new();
    let mut newer: Vec<(String, u32, &Value)> = Vec::new();
    for ((owner, name), examples) in coverage::examples::<T>(&values) {
        match versions.get(&(owner.as_str(), name)) {
            None => {
                _ = errors
                    .insert(format!("{owner}.{name} is missing in {members}: add it, with @VERSION unless its type is new too"))
            }
            Some(0) => {}
            Some(version) => newer.extend(examples.into_iter().map(|example| (format!("{owner}.{name}"), *version, example))),
        }
    }
    for value in &values {
        for (member, version, example) in newer.iter().filter(|(.., example)| contains(value, example)) {
            // A variant cannot be left out. The fields around the example stay, and those in it that are not newer.
            let is_other = |field: &Value| {
                let found = newer.iter().find(|(name, _, other)| ptr::eq(*other, field) && !is_variant(name, other));
                found.is_some_and(|(_, since, _)| !contains(field, example) && (since > version || !contains(example, field)))
            };
            let alone = without(value, &is_other);
            let decoded = T::deserialize(&alone).unwrap_or_else(|error| panic!("a newer field is required: {error}: {alone}"));
            if needs(&decoded).is_some_and(|needed| needed < *version) {
                errors.insert(format!("{member} has no gate for version {version} in {}", outline(value)));
            }
            if serde_json::to_value(&decoded).expect("it is plain data") != alone {
                errors.insert(format!("a newer field is written although it is not set in {}", outline(value)));
            }
        }
    }
    assert!(errors.is_empty(), "{}", Vec::from_iter(errors).join("\n"));
}

/// Whether `example` is the value of an enum with the variant `Type.variant`.
fn is_variant(member: &str, example: &Value) -> bool {
    member.split_once('.').is_some_and(|(_, name)| example == name || example.get(name).is_some())
}

/// Whether `part` is this very value, or is in it.
fn contains(value: &Value, part: &Value) -> bool {
    ptr::eq(value, part)
        || match value {
            Value::Array(items) => items.iter().any(|item| contains(item, part)),
            Value::Object(fields) => fields.values().any(|field| contains(field, part)),
            _ => false,
        }
}

fn without(value: &Value, is_left_out: &dyn Fn(&Value) -> bool) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| without(item, is_left_out)).collect(),
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(_, field)| !is_left_out(field));
            kept.map(|(name, field)| (name.clone(), without(field, is_left_out))).collect()
        }
        _ => value.clone(),
    }
}

fn outline(value: &Value) -> String {
    value.to_string().chars().take(60).collect()
}
