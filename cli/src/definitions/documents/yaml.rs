//! Converts YAML 1.2 to JSON values, with anchors and merge keys. Whether a scalar without quotes is a text depends on its member, so
//! that `VERSION: 1.10` and `UMask: 0027` stay as they are written.

use super::shape::Shape;
use drover_compose::yaml::{self, Node};
use serde_json::Value;

/// Most memory for the copies that anchors and aliases make, in bytes.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// Returns the documents that are not empty.
pub(super) fn parse(text: &str, shape: &'static Shape) -> Result<Vec<Value>, String> {
    let documents = yaml::load(text, &[], COPIED_BYTES_MAX).map_err(|error| error.to_string())?;
    Ok(documents.into_iter().map(|node| into_value(node, shape)).filter(|value| !value.is_null()).collect())
}

fn into_value(node: Node, shape: &'static Shape) -> Value {
    match node {
        Node::Plain(text) => match text.as_str() {
            "" | "~" | "null" | "Null" | "NULL" => Value::Null,
            _ if shape.is_text() => text.into(),
            "true" | "True" | "TRUE" => true.into(),
            "false" | "False" | "FALSE" => false.into(),
            number => {
                let decimal = || number.parse().ok().and_then(serde_json::Number::from_f64).map(Value::Number);
                number.parse::<i64>().ok().map(Value::from).or_else(decimal).unwrap_or_else(|| number.into())
            }
        },
        Node::Quoted(text) => text.into(),
        Node::Tagged(_, inner) => into_value(*inner, shape),
        Node::List(items) => items.into_iter().map(|item| into_value(item, shape)).collect(),
        Node::Map(members) => {
            let member = |(key, value): (String, Node)| {
                let shape = shape.member(&key);
                (key, into_value(value, shape))
            };
            members.into_iter().map(member).collect()
        }
    }
}
