//! Reads JSON documents and collects all errors instead of stopping at the first one.

use super::error::{Error, ValidationErrors};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Parses the body of a request.
///
/// # Errors
/// The body is not JSON.
pub fn parse(body: &[u8]) -> Result<Value, Error> {
    serde_json::from_slice(body).map_err(|error| Error::NotJson(error.to_string()))
}

/// A JSON value with its path.
#[derive(Debug, Clone)]
pub(super) struct JsonField<'a> {
    pub(super) path: String,
    value: &'a Value,
}

impl<'a> JsonField<'a> {
    /// The whole document.
    pub(super) fn root(value: &'a Value) -> Self {
        Self { path: String::new(), value }
    }

    /// An item in a list of documents.
    pub(super) fn item(value: &'a Value, index: usize) -> Self {
        Self::inside(value, format!("/({index})"))
    }

    /// A value at a given path.
    pub(super) fn inside(value: &'a Value, path: String) -> Self {
        Self { path, value }
    }

    /// A member of an object; `None` if it is missing or `null`.
    pub(super) fn get(&self, key: &str) -> Option<JsonField<'a>> {
        let value = self.value.get(key).filter(|value| !value.is_null())?;
        Some(JsonField { path: format!("{}/{key}", self.path), value })
    }

    pub(super) fn is_object(&self, errors: &mut ValidationErrors) -> bool {
        self.expect_type(self.value.as_object(), errors, "an object").is_some()
    }

    /// Whether the value is empty: `""`, `[]`, `{}`, `0` or `false`.
    pub(super) fn is_blank(&self) -> bool {
        match self.value {
            Value::Null => true,
            Value::Bool(value) => !value,
            Value::Number(number) => number.as_f64() == Some(0.0),
            Value::String(text) => text.is_empty(),
            Value::Array(items) => items.is_empty(),
            Value::Object(members) => members.is_empty(),
        }
    }

    pub(super) fn is_empty_text(&self) -> bool {
        self.value.as_str().is_some_and(str::is_empty)
    }

    pub(super) fn text(&self, errors: &mut ValidationErrors) -> Option<&'a str> {
        self.expect_type(self.value.as_str(), errors, "a string")
    }

    pub(super) fn boolean(&self, errors: &mut ValidationErrors) -> Option<bool> {
        self.expect_type(self.value.as_bool(), errors, "true or false")
    }

    /// A number, multiplied by `unit` and rounded.
    pub(super) fn scaled(&self, errors: &mut ValidationErrors, unit: f64, range: RangeInclusive<f64>) -> Option<u64> {
        let number = self.expect_type(self.value.as_f64(), errors, "a number")?;
        if !range.contains(&number) {
            self.error(errors, format!("must be from {} to {}", range.start(), range.end()));
            return None;
        }
        // The range excludes negative numbers and overflow.
        Some((number * unit).round() as u64)
    }

    /// An integer.
    pub(super) fn whole(&self, errors: &mut ValidationErrors, range: RangeInclusive<u32>) -> Option<u32> {
        let whole = self.value.as_f64().filter(|number| number.fract() == 0.0);
        let whole = whole.filter(|number| (f64::from(*range.start())..=f64::from(*range.end())).contains(number));
        if whole.is_none() {
            self.error(errors, format!("must be a whole number from {} to {}", range.start(), range.end()));
        }
        whole.map(|number| number as u32)
    }

    pub(super) fn list(&self, errors: &mut ValidationErrors) -> Option<Vec<JsonField<'a>>> {
        let items = self.expect_type(self.value.as_array(), errors, "a list")?.iter().enumerate();
        Some(items.map(|(index, value)| JsonField { path: format!("{}({index})", self.path), value }).collect())
    }

    /// The members of an object that is used as a map, without those that are `null`.
    pub(super) fn entries(&self, errors: &mut ValidationErrors) -> Option<Vec<(&'a str, JsonField<'a>)>> {
        let members =
            self.expect_type(self.value.as_object(), errors, "an object")?.iter().filter(|(_, value)| !value.is_null());
        Some(members.map(|(key, value)| (key.as_str(), JsonField { path: format!("{}/{key}", self.path), value })).collect())
    }

    /// Reports the members of an object that are not `known`.
    pub(super) fn reject_unknown(&self, known: &[&str], errors: &mut ValidationErrors) {
        let names = self.value.as_object().into_iter().flat_map(|members| members.keys());
        for value in names.filter(|name| !known.contains(&name.as_str())).filter_map(|name| self.get(name)) {
            value.error(errors, format!("is unknown; use {}", known.join(", ")));
        }
    }

    /// A map of strings.
    pub(super) fn texts(&self, errors: &mut ValidationErrors) -> Option<BTreeMap<String, String>> {
        let entries = self.entries(errors)?.into_iter();
        Some(entries.filter_map(|(key, value)| Some((key.to_owned(), value.text(errors)?.to_owned()))).collect())
    }

    pub(super) fn error(&self, errors: &mut ValidationErrors, why: impl Into<String>) {
        errors.push(&self.path, why);
    }

    fn expect_type<T>(&self, found: Option<T>, errors: &mut ValidationErrors, kind: &str) -> Option<T> {
        if found.is_none() {
            self.error(errors, format!("must be {kind}"));
        }
        found
    }
}
