//! Reads JSON documents and collects all errors instead of stopping at the first one.

use super::error::{Error, ValidationErrors};
use crate::members::Asked;
use crate::validation::{ITEMS_MAX, number_kind};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Parses the body of a request.
///
/// # Errors
/// The body is not JSON.
pub fn parse(body: &[u8]) -> Result<Value, Error> {
    crate::encoding::json(body).map_err(Error::NotJson)
}

/// The path of an item in the list at `path`.
pub(super) fn item_path(path: &str, index: usize) -> String {
    format!("{path}({index})")
}

/// A JSON value with its path.
#[derive(Debug, Clone)]
pub(super) struct JsonField<'a> {
    pub(super) path: String,
    pub(super) value: &'a Value,
    asked: &'a Asked,
}

impl<'a> JsonField<'a> {
    /// A document at a given path. `asked` records the members that are read.
    pub(super) fn new(value: &'a Value, path: String, asked: &'a Asked) -> Self {
        Self { path, value, asked }
    }

    /// A member of an object; `None` if it is missing or `null`.
    pub(super) fn get(&self, key: &'static str) -> Option<JsonField<'a>> {
        let value = self.asked.get(self.value, key)?;
        Some(JsonField { path: format!("{}/{key}", self.path), value, asked: self.asked })
    }

    /// Whether the object has one of the members that were asked for so far, other than `except`.
    pub(super) fn has_any(&self, except: &str) -> bool {
        self.asked.has_any(self.value, except)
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
        self.expect_type(self.value.as_str(), errors, "a string").filter(|text| errors.check_length(&self.path, text))
    }

    pub(super) fn boolean(&self, errors: &mut ValidationErrors) -> Option<bool> {
        self.expect_type(self.value.as_bool(), errors, "true or false")
    }

    /// A number, multiplied by `unit` and rounded.
    pub(super) fn scaled(&self, errors: &mut ValidationErrors, unit: f64, range: RangeInclusive<f64>) -> Option<u64> {
        let number = self.expect_type(self.value.as_f64(), errors, number_kind(&self.path))?;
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
        self.list_up_to(ITEMS_MAX, errors)
    }

    pub(super) fn list_up_to(&self, max: usize, errors: &mut ValidationErrors) -> Option<Vec<JsonField<'a>>> {
        let items = self.expect_type(self.value.as_array(), errors, "a list")?;
        let item = |(index, value)| JsonField { path: item_path(&self.path, index), value, asked: self.asked };
        errors.check_count(&self.path, items.len(), max).then(|| items.iter().enumerate().map(item).collect())
    }

    /// The members of an object that is used as a map, without those that are `null`.
    pub(super) fn entries(&self, errors: &mut ValidationErrors) -> Option<Vec<(&'a str, JsonField<'a>)>> {
        let members = self.expect_type(self.value.as_object(), errors, "an object")?;
        let entry = |(key, value): (&'a String, _)| {
            (key.as_str(), JsonField { path: format!("{}/{key}", self.path), value, asked: self.asked })
        };
        let entries = members.iter().filter(|(_, value)| !value.is_null()).map(entry);
        errors.check_count(&self.path, members.len(), ITEMS_MAX).then(|| entries.collect())
    }

    /// Makes unknown members of this object errors, also in `/v2`.
    pub(super) fn reject_unknown(&self) {
        self.asked.reject_others(self.value);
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
