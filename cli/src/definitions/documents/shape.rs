//! What the schema says about a place in a file of definitions. It decides whether a value without quotes, or a variable, is a text that stays
//! as it is written, such as `1.10` and `0027`, or a number or a boolean.

use drover_api::schema;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The members at the top of a file that contain definitions.
const LISTS: [&str; 4] = ["apps", "jobs", "notifiers", "definition"];

/// Files are read before it is known what they define, so this is an app, a job and a notifier together.
static DEFINITION: LazyLock<Shape> = LazyLock::new(|| {
    let mut shape = Shape::default();
    [schema::app(), schema::job(), schema::notifier()].iter().for_each(|schema| shape.add(schema));
    shape.members.entry("vars".to_owned()).or_default().takes_text = true;
    shape
});

/// A place at and below which everything is a text.
pub(super) static TEXT: Shape = Shape { takes_text: true, takes_typed: false, members: BTreeMap::new(), others: None };

/// A place that the schema does not have.
static UNKNOWN: Shape = Shape { takes_text: false, takes_typed: false, members: BTreeMap::new(), others: None };

/// All alternatives of a place. A list has the shape of its items.
#[derive(Debug, Default)]
pub(super) struct Shape {
    takes_text: bool,
    takes_typed: bool,
    members: BTreeMap<String, Shape>,
    /// That of the members whose names the user chooses.
    others: Option<Box<Shape>>,
}

impl Shape {
    /// That of a whole file, and of each definition in it.
    pub(super) fn of_file() -> &'static Self {
        &DEFINITION
    }

    pub(super) fn member(&'static self, name: &str) -> &'static Self {
        match self.field(name).or(self.others.as_deref()) {
            Some(shape) => shape,
            None if self.is_text() => &TEXT,
            None => &UNKNOWN,
        }
    }

    /// A member whose name is drover's.
    pub(super) fn field(&'static self, name: &str) -> Option<&'static Self> {
        if LISTS.contains(&name) && std::ptr::eq(self, Self::of_file()) { Some(self) } else { self.members.get(name) }
    }

    pub(super) fn is_text(&self) -> bool {
        self.takes_text && !self.takes_typed
    }

    /// Whether it takes a number or a boolean as such.
    pub(super) fn is_typed(&self) -> bool {
        self.takes_typed
    }

    fn add(&mut self, schema: &Value) {
        // Of several types the first decides: a mode is a text that needs no quotes, and a port is a number or else a name.
        match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
            // No number is one of a few words, or has such a form.
            Some("string") => self.takes_text |= schema.get("enum").or(schema.get("pattern")).is_none(),
            Some("integer" | "number" | "boolean") => self.takes_typed = true,
            _ => {}
        }
        for (name, member) in schema["properties"].as_object().into_iter().flatten() {
            self.members.entry(name.clone()).or_default().add(member);
        }
        if schema["additionalProperties"].is_object() {
            self.others.get_or_insert_default().add(&schema["additionalProperties"]);
        }
        let alternatives = ["anyOf", "prefixItems"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
        alternatives.chain(schema.get("items")).for_each(|inner| self.add(inner));
    }
}
