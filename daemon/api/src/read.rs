//! The reader of definitions, for all APIs. It collects all errors instead of stopping at the first one, and records the members
//! that it is asked for, so that [`crate::members`] finds the unknown ones. `null` means absent.

use crate::members::{Asked, Search, Unknown};
use crate::units;
use crate::validation::{ITEMS_MAX, ValidationErrors};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{GroupId, SecretName};
use drover_core::model::jobs::schedule;
use drover_core::model::time::Millis;
use drover_core::state::ClusterVersion;
use itertools::Itertools;
use serde_json::Value;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Replaces a field, unless its member is missing or invalid.
pub(crate) fn set<T>(field: &mut T, new: Option<T>) {
    if let Some(new) = new {
        *field = new;
    }
}

/// The system whose rules a definition follows, also in drover's own API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Apps. Each value must have its type. The path of an item is `/constraints(0)`.
    Marathon,
    /// Jobs. Numbers and booleans may be text, and the reverse in places such as the value of an environment variable. The path
    /// of an item is `/constraints/0`.
    Chronos,
}

impl Dialect {
    /// The path of an item in the list at `path`.
    pub(crate) fn item_path(self, path: &str, index: usize) -> String {
        match self {
            Self::Marathon => format!("{path}({index})"),
            Self::Chronos => format!("{path}/{index}"),
        }
    }
}

/// The reading of one definition.
#[derive(Debug)]
pub(crate) struct Reading {
    dialect: Dialect,
    /// Whether it is in drover's own API, which also has the names that apps and jobs share, and units.
    is_own: bool,
    /// Some defaults depend on it.
    version: ClusterVersion,
    pub(crate) asked: Asked,
    secret_scope: OnceCell<SecretScope>,
    /// The members without effect, with paths within the definition.
    tolerated: RefCell<Vec<Unknown>>,
    /// Length of the path of the definition.
    root_bytes: Cell<usize>,
}

/// What the names of secrets mean in one definition.
#[derive(Debug)]
pub(crate) struct SecretScope {
    /// Relative names are below it.
    pub(crate) group: GroupId,
    /// Marathon's `secrets`.
    pub(crate) aliases: BTreeMap<String, SecretName>,
}

impl Reading {
    /// For the API of Marathon or Chronos.
    pub(crate) fn original(dialect: Dialect) -> Self {
        Self {
            dialect,
            is_own: false,
            version: ClusterVersion::NEWEST,
            asked: Asked::default(),
            secret_scope: OnceCell::new(),
            tolerated: RefCell::default(),
            root_bytes: Cell::new(0),
        }
    }

    /// For drover's own API.
    pub(crate) fn own(dialect: Dialect) -> Self {
        Self { is_own: true, ..Self::original(dialect) }
    }

    /// For a cluster of this version.
    pub(crate) fn for_version(self, version: ClusterVersion) -> Self {
        Self { version, ..self }
    }

    /// The definition, at a given path.
    pub(crate) fn root<'a>(&'a self, value: &'a Value, path: String) -> JsonField<'a> {
        self.root_bytes.set(path.len());
        JsonField { path, value, reading: self }
    }

    /// The members of the definition that have no effect, and then those that were not asked for.
    pub(crate) fn unknown_in(&self, document: &Value, search: &mut Search) -> Vec<Unknown> {
        let mut found = self.tolerated.take();
        found.append(&mut search.unknown_in(document, &self.asked, &|path, index| self.dialect.item_path(path, index)));
        found
    }
}

/// A JSON value with its path.
#[derive(Debug, Clone)]
pub(crate) struct JsonField<'a> {
    pub(crate) path: String,
    pub(crate) value: &'a Value,
    reading: &'a Reading,
}

impl<'a> JsonField<'a> {
    pub(crate) fn dialect(&self) -> Dialect {
        self.reading.dialect
    }

    /// Whether it is a part of a job.
    pub(crate) fn is_job(&self) -> bool {
        self.dialect() == Dialect::Chronos
    }

    /// Whether it is in drover's own API.
    pub(crate) fn is_own(&self) -> bool {
        self.reading.is_own
    }

    pub(crate) fn cluster_has(&self, feature: Feature) -> bool {
        self.reading.version.has(feature)
    }

    /// Sets the scope of the definition, before its first secret is read.
    pub(crate) fn set_secret_scope(&self, scope: SecretScope) {
        self.reading.secret_scope.get_or_init(|| scope);
    }

    pub(crate) fn secret_scope(&self) -> &'a SecretScope {
        self.reading.secret_scope.get_or_init(|| SecretScope { group: GroupId::root(), aliases: BTreeMap::new() })
    }

    /// The name of this member.
    pub(crate) fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// A member of an object; `None` if it is missing or `null`.
    pub(crate) fn get(&self, name: &'static str) -> Option<Self> {
        Some(self.member(name, self.reading.asked.get(self.value, name)?))
    }

    /// A member that only drover's own API has. In the others it stays unknown.
    pub(crate) fn get_own(&self, name: &'static str) -> Option<Self> {
        self.is_own().then(|| self.get(name))?
    }

    /// Accepts these members of the object without reading them.
    pub(crate) fn ignore(&self, names: &'static [&'static str]) {
        self.reading.asked.ignore(self.value, names);
    }

    /// Makes unknown members of the object errors in every API.
    pub(crate) fn reject_unknown(&self) {
        self.reading.asked.reject_others(self.value);
    }

    /// Whether the object has one of the members that were asked for so far, other than `except`.
    pub(crate) fn has_any(&self, except: &str) -> bool {
        self.reading.asked.has_any(self.value, except)
    }

    /// A copy without the members that were not asked for so far; see [`Asked::known`].
    pub(crate) fn known(&self) -> Value {
        self.reading.asked.known(self.value)
    }

    /// Whether it is this value of an enumeration. Marathon's API ignores the case.
    pub(crate) fn is_keyword(&self, word: &str) -> bool {
        self.value.as_str().is_some_and(|text| text == word || !self.is_own() && text.eq_ignore_ascii_case(word))
    }

    pub(crate) fn is_object(&self, errors: &mut ValidationErrors) -> bool {
        self.expect_type(self.value.as_object(), errors, "an object").is_some()
    }

    /// Whether the value is empty: `""`, `[]`, `{}`, `0` or `false`. In a job also spaces, `"false"`, and lists and objects of
    /// such values.
    pub(crate) fn is_blank(&self) -> bool {
        is_blank(self.value, self.is_job())
    }

    pub(crate) fn is_empty_text(&self) -> bool {
        self.value.as_str().is_some_and(str::is_empty)
    }

    pub(crate) fn text(&self, errors: &mut ValidationErrors) -> Option<&'a str> {
        let text = self.expect_type(self.value.as_str(), errors, if self.is_job() { "text" } else { "a string" })?;
        if self.is_job() && text.contains('\0') {
            self.error(errors, "must not contain a zero byte");
            return None;
        }
        errors.check_length(&self.path, text).then_some(text)
    }

    /// The text of a member that must be given. Empty after an error.
    pub(crate) fn required_text(&self, member: &'static str, errors: &mut ValidationErrors) -> &'a str {
        let value = self.get(member).filter(|value| !value.is_empty_text());
        if value.is_none() {
            errors.push(&format!("{}/{member}", self.path), "must be given");
        }
        value.and_then(|value| value.text(errors)).unwrap_or_default()
    }

    /// Text; in a job also a number or a boolean, as it is written.
    pub(crate) fn word(&self, errors: &mut ValidationErrors) -> Option<String> {
        match self.value {
            Value::Number(_) | Value::Bool(_) if self.is_job() => Some(self.value.to_string()),
            _ => self.text(errors).map(str::to_owned),
        }
    }

    pub(crate) fn boolean(&self, errors: &mut ValidationErrors) -> Option<bool> {
        let value = match self.value {
            Value::String(text) if self.is_job() => text.to_ascii_lowercase().parse().ok(),
            Value::Number(number) if self.is_job() => number.as_u64().filter(|number| *number <= 1).map(|number| number == 1),
            value => value.as_bool(),
        };
        self.expect_type(value, errors, "true or false")
    }

    /// The number, in the unit of its member, if it is one.
    pub(crate) fn as_number(&self) -> Option<f64> {
        let Value::String(text) = self.value else { return self.value.as_f64() };
        let with_unit = self.is_own().then(|| units::convert(self.name(), text)?.as_f64()).flatten();
        with_unit.or_else(|| text.trim().parse().ok().filter(|number: &f64| self.is_job() && number.is_finite()))
    }

    /// A number, multiplied by `unit` and rounded.
    pub(crate) fn scaled(&self, errors: &mut ValidationErrors, unit: f64, range: RangeInclusive<f64>) -> Option<u64> {
        let number = self.number(errors)?;
        if !range.contains(&number) {
            self.error(errors, format!("must be from {} to {}", range.start(), range.end()));
            return None;
        }
        // The range excludes negative numbers and overflow.
        Some((number * unit).round() as u64)
    }

    /// A period of ISO 8601; in drover's own API also a duration such as `90s`. An empty text is none.
    pub(crate) fn period(&self, errors: &mut ValidationErrors) -> Option<Millis> {
        if self.is_own() && self.value.is_number() {
            self.error(errors, format!("must be a duration with its unit, such as \"{}s\"", self.value));
            return None;
        }
        let text = self.text(errors).filter(|text| !text.is_empty())?;
        let span = match units::duration(text) {
            _ if !self.is_own() || text.trim_start().starts_with('P') => schedule::parse_duration(text),
            // The limits of a period apply, because the job is shown with one.
            Some(span) => schedule::parse_duration(&format!("PT{}S", span.as_secs_f64())),
            None => Err("must be a duration such as \"90s\", \"5min\" or \"PT5M\"".to_owned()),
        };
        span.map_err(|why| self.error(errors, why)).ok()
    }

    /// A period after which something is given up or done.
    pub(crate) fn timeout(&self, errors: &mut ValidationErrors) -> Option<Millis> {
        let time = self.period(errors)?;
        if !(Millis::from_secs(1)..=Millis::from_secs(30 * 86_400)).contains(&time) {
            self.error(errors, "must be from 1 second to 30 days");
        }
        Some(time)
    }

    /// An integer.
    pub(crate) fn whole(&self, errors: &mut ValidationErrors, range: RangeInclusive<u32>) -> Option<u32> {
        let number = if self.is_job() { Some(self.number(errors)?) } else { self.as_number() };
        let whole = number.filter(|number| number.fract() == 0.0);
        let whole = whole.filter(|number| (f64::from(*range.start())..=f64::from(*range.end())).contains(number));
        if whole.is_none() {
            self.error(errors, format!("must be a whole number from {} to {}", range.start(), range.end()));
        }
        whole.map(|number| number as u32)
    }

    pub(crate) fn list(&self, errors: &mut ValidationErrors) -> Option<Vec<Self>> {
        self.list_up_to(ITEMS_MAX, errors)
    }

    pub(crate) fn list_up_to(&self, max: usize, errors: &mut ValidationErrors) -> Option<Vec<Self>> {
        let items = self.expect_type(self.value.as_array(), errors, "a list")?;
        let item = |(index, value)| Self { path: self.dialect().item_path(&self.path, index), value, reading: self.reading };
        errors.check_count(&self.path, items.len(), max).then(|| items.iter().enumerate().map(item).collect_vec())
    }

    /// A list of [words](Self::word).
    pub(crate) fn words(&self, errors: &mut ValidationErrors) -> Option<Vec<String>> {
        Some(self.list(errors)?.iter().filter_map(|item| item.word(errors)).collect_vec())
    }

    /// The members of an object that is used as a map, without those that are `null`.
    pub(crate) fn entries(&self, errors: &mut ValidationErrors) -> Option<Vec<(&'a str, Self)>> {
        let members = self.expect_type(self.value.as_object(), errors, "an object")?;
        let entries = members.iter().filter(|(_, value)| !value.is_null());
        let entries = entries.map(|(name, value)| (name.as_str(), self.member(name, value)));
        errors.check_count(&self.path, members.len(), ITEMS_MAX).then(|| entries.collect_vec())
    }

    /// A map of [words](Self::word).
    pub(crate) fn texts(&self, errors: &mut ValidationErrors) -> Option<BTreeMap<String, String>> {
        let entries = self.entries(errors)?.into_iter();
        Some(entries.filter_map(|(name, value)| Some((name.to_owned(), value.word(errors)?))).collect::<BTreeMap<_, _>>())
    }

    /// One of two spellings of a field. Having both is an error. `older_name` is how the message names `older`.
    pub(crate) fn either(
        newer: Option<Self>,
        older: Option<Self>,
        older_name: &str,
        errors: &mut ValidationErrors,
    ) -> Option<Self> {
        if let (Some(newer), Some(_)) = (&newer, &older) {
            newer.error(
                errors,
                format!("'{}' and '{older_name}' are two spellings of one field; remove one of them", newer.name()),
            );
        }
        newer.or(older)
    }

    pub(crate) fn error(&self, errors: &mut ValidationErrors, why: impl Into<String>) {
        errors.push(&self.path, why);
    }

    /// Reports a member that the original system accepts, and that has no effect: a warning in its API, and an error in drover's own.
    pub(crate) fn tolerate(&self, errors: &mut ValidationErrors, why: impl Into<String>) {
        self.tolerate_below("", errors, why.into());
    }

    /// As [`Self::tolerate`], for the member at the path `below` this one.
    pub(crate) fn tolerate_below(&self, below: &str, errors: &mut ValidationErrors, why: String) {
        if self.is_own() {
            return errors.push(&[self.path.as_str(), below].concat(), why);
        }
        let path = [self.path.get(self.reading.root_bytes.get()..).unwrap_or_default(), below].concat();
        self.reading.tolerated.borrow_mut().push(Unknown { path, near: None, is_rejected: false, reason: Some(why) });
    }

    fn member(&self, name: &str, value: &'a Value) -> Self {
        Self { path: [self.path.as_str(), "/", name].concat(), value, reading: self.reading }
    }

    fn number(&self, errors: &mut ValidationErrors) -> Option<f64> {
        if let Some(number) = self.as_number() {
            return Some(number);
        }
        let kind = match (self.name(), self.is_own()) {
            ("mem" | "disk", false) => "a number of MB",
            ("mem" | "disk", true) => "a number of MiB, or a size such as \"512M\"",
            (name, false) if units::is_in_seconds(name) => "a number of seconds",
            (name, true) if units::is_in_seconds(name) => "a number of seconds, or a duration such as \"5min\"",
            _ => "a number",
        };
        self.expect_type(None, errors, kind)
    }

    fn expect_type<T>(&self, found: Option<T>, errors: &mut ValidationErrors, kind: &str) -> Option<T> {
        if found.is_none() {
            self.error(errors, format!("must be {kind}"));
        }
        found
    }
}

fn is_blank(value: &Value, is_lenient: bool) -> bool {
    let is_blank_item = |value| is_lenient && is_blank(value, true);
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) if is_lenient => text.trim().is_empty() || text.eq_ignore_ascii_case("false"),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.iter().all(is_blank_item),
        Value::Object(members) => members.values().all(is_blank_item),
    }
}
