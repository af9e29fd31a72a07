//! Compares a recorded response with another.

use serde_json::Value;

/// In place of a value that differs each time, such as a new id.
const VARIES: &str = "<varies>";

/// Marks the values that differ in another recording of the same response.
pub(crate) fn merge(recorded: &mut Value, other: &Value) {
    match (recorded, other) {
        (Value::Object(members), Value::Object(others)) if members.keys().eq(others.keys()) => {
            members.values_mut().zip(others.values()).for_each(|(member, other)| merge(member, other));
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            items.iter_mut().zip(others).for_each(|(item, other)| merge(item, other));
        }
        (recorded, other) if recorded == other => {}
        (recorded @ (Value::String(_) | Value::Number(_)), Value::String(_) | Value::Number(_)) => *recorded = VARIES.into(),
        (recorded, other) => panic!("a response depends on timing; reorder the requests:\n{recorded}\n{other}"),
    }
}

/// The JSON pointer and a description of each value that is removed or changed. New members of objects are no difference.
pub(crate) fn differences(recorded: &Value, given: &Value) -> Vec<(String, String)> {
    let below = |key: String, recorded: &Value, given: Option<&Value>| {
        let found =
            given.map_or_else(|| vec![(String::new(), format!("{recorded} is gone"))], |given| differences(recorded, given));
        found.into_iter().map(move |(pointer, what)| (format!("/{}{pointer}", key.replace('/', "~1")), what))
    };
    match (recorded, given) {
        (Value::Object(members), Value::Object(_)) => {
            members.iter().flat_map(|(key, member)| below(key.clone(), member, given.get(key))).collect()
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            items.iter().enumerate().flat_map(|(index, item)| below(index.to_string(), item, others.get(index))).collect()
        }
        (_, Value::String(_) | Value::Number(_)) if recorded == VARIES => Vec::new(),
        _ if recorded == given => Vec::new(),
        _ => vec![(String::new(), format!("was {recorded}, is {given}"))],
    }
}

#[test]
fn only_new_members_and_varying_values_are_no_difference() {
    use serde_json::json;
    let mut recorded = json!({"id": "a", "n": 1, "list": [{"x": null}]});
    merge(&mut recorded, &json!({"id": "b", "n": 1, "list": [{"x": null}]}));
    for (given, expected) in [
        (json!({"id": "c", "n": 1, "list": [{"x": null, "y": 2}], "new": 3}), &[][..]),
        (json!({"id": null, "n": 2, "list": [{}]}), &["/id", "/list/0/x", "/n"]),
        (json!({"id": "c", "n": "1", "list": []}), &["/list", "/n"]),
    ] {
        let mut pointers: Vec<String> = differences(&recorded, &given).into_iter().map(|(pointer, _)| pointer).collect();
        pointers.sort();
        assert_eq!(pointers, expected);
    }
}
