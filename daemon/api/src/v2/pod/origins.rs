//! Where a pod has the members of its app, so that errors name the paths of the pod.

use crate::read::JsonField;
use crate::v2::error::{Error, ValidationErrors};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Paths in a pod, by the paths in its app. Members without an entry have the same path in both.
#[derive(Debug, Default)]
pub struct Origins(BTreeMap<String, String>);

/// An object in the document of the app, while it is being made.
pub(super) struct Part {
    pub(super) path: String,
    pub(super) value: Value,
}

impl Part {
    pub(super) fn new(path: String) -> Self {
        Self { path, value: json!({}) }
    }

    /// The value at a path such as `container/docker`. Missing objects on the way are made.
    pub(super) fn member(&mut self, path: &str) -> &mut Value {
        path.split('/').fold(&mut self.value, |parent, name| &mut parent[name])
    }
}

impl Origins {
    /// Gives the paths of the pod to an error about its app.
    pub fn locate(&self, error: Error) -> Error {
        let Error::Invalid(of_app) = error else { return error };
        let mut errors = ValidationErrors::default();
        self.add_errors(&of_app, &mut errors);
        Error::Invalid(errors)
    }

    /// Adds the errors of the app. What several containers take from the pod is reported once.
    pub(super) fn add_errors(&self, of_app: &ValidationErrors, errors: &mut ValidationErrors) {
        let mut seen = BTreeSet::new();
        for (path, why) in of_app.iter().map(|(path, why)| (self.in_pod(path), why)) {
            if seen.insert((path.clone(), why)) {
                errors.push(&path, why);
            }
        }
    }

    pub(super) fn in_pod(&self, path: &str) -> String {
        let mut ends = [path.len()].into_iter().chain(path.rmatch_indices(['/', '(']).map(|(end, _)| end));
        let found = ends.find_map(|end| Some([self.0.get(&path[..end])?.as_str(), &path[end..]].concat()));
        found.unwrap_or_else(|| path.to_owned())
    }

    /// Records that the member of `part` at `path` comes from this path of the pod.
    pub(super) fn add(&mut self, part: &Part, path: &str, origin: &str) {
        let separator = if path.is_empty() { "" } else { "/" };
        self.0.insert([part.path.as_str(), separator, path].concat(), origin.to_owned());
    }

    /// Sets a member to a value of the pod, if that has it.
    pub(super) fn copy(&mut self, part: &mut Part, path: &str, from: Option<JsonField<'_>>) {
        if let Some(from) = from {
            *part.member(path) = from.known();
            self.add(part, path, &from.path);
        }
    }

    /// Appends an item to a list. `members`: those of the item, each with its path within `origin`.
    pub(super) fn append(&mut self, part: &mut Part, list: &str, item: Value, origin: &str, members: &[(&str, &str)]) {
        let mut items = part.member(list).as_array_mut().map(std::mem::take).unwrap_or_default();
        let path = format!("{list}({})", items.len());
        items.push(item);
        *part.member(list) = items.into();
        self.add(part, &path, origin);
        for (name, below) in members {
            self.add(part, &format!("{path}/{name}"), &[origin, below].concat());
        }
    }
}
