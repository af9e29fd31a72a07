//! The definition of an app while it is being written.

use serde_json::{Value, json};

#[derive(Debug, Clone, Default)]
pub(crate) struct App(pub(crate) Value);

impl App {
    /// Sets the member at a path such as `resourceLimits.mem`, unless the value is null.
    pub(crate) fn set(&mut self, path: &str, value: impl Into<Value>) {
        let value = value.into();
        if !value.is_null() {
            *self.at(path) = value;
        }
    }

    pub(crate) fn push(&mut self, path: &str, item: Value) {
        match self.at(path) {
            Value::Array(items) => items.push(item),
            place => *place = Value::Array(vec![item]),
        }
    }

    /// Adds an option of `docker run`.
    pub(crate) fn parameter(&mut self, key: &str, value: Option<String>) {
        if let Some(value) = value {
            self.push("container.docker.parameters", json!({"key": key, "value": value}));
        }
    }

    pub(crate) fn remove(&mut self, member: &str) -> Value {
        self.0.as_object_mut().and_then(|members| members.remove(member)).unwrap_or_default()
    }

    fn at(&mut self, path: &str) -> &mut Value {
        path.split('.').fold(&mut self.0, |value, name| &mut value[name])
    }
}

/// The segment of an id for the name of a project or service. The resolver finds `my_db` as `my-db`.
pub(crate) fn segment(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '.'], "-").trim_matches('-').to_owned()
}
