//! Reads a TOML table key by key. Collects all errors with their paths, so that a user can fix them together. Keys that are
//! never read are unknown, which is also an error.

use drover_api::units;
use drover_core::model::time::Millis;
use std::collections::BTreeMap;
use toml::{Table, Value};

/// An invalid setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationError {
    /// Path of the key, `agent.resources.mem`.
    pub path: String,
    /// What is wrong, and which values are valid.
    pub reason: String,
}

/// A table, from which each read key is removed.
pub(crate) struct Reader<'f> {
    path: String,
    table: Table,
    known_keys: Vec<&'static str>,
    errors: &'f mut Vec<ValidationError>,
    warnings: &'f mut Vec<String>,
}

impl<'f> Reader<'f> {
    /// Reads the whole document.
    pub(crate) fn new(table: Table, errors: &'f mut Vec<ValidationError>, warnings: &'f mut Vec<String>) -> Self {
        Self { path: String::new(), table, known_keys: Vec::new(), errors, warnings }
    }

    fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }

    /// Adds an error for `key`.
    pub(crate) fn error(&mut self, key: &str, reason: impl Into<String>) {
        let path = self.path_of(key);
        self.errors.push(ValidationError { path, reason: reason.into() });
    }

    /// Adds a warning if `doubt` has one for the value of `key`, which is not read yet. This is for values that are probably
    /// wrong, but must not keep a daemon from starting, because releases have accepted them.
    pub(crate) fn warn(&mut self, key: &str, doubt: impl FnOnce(&Value) -> Option<String>) {
        if let Some(why) = self.table.get(key).and_then(doubt) {
            self.warnings.push(format!("{}: {why}", self.path_of(key)));
        }
    }

    fn take(&mut self, key: &'static str) -> Option<Value> {
        self.known_keys.push(key);
        self.table.remove(key)
    }

    /// Reads a value with `read`; returns `default` if it is missing or invalid.
    pub(crate) fn value<T>(&mut self, key: &'static str, default: T, read: impl FnOnce(&Value) -> Result<T, String>) -> T {
        self.optional(key, read).unwrap_or(default)
    }

    /// As [`Reader::value`], without a default.
    pub(crate) fn optional<T>(&mut self, key: &'static str, read: impl FnOnce(&Value) -> Result<T, String>) -> Option<T> {
        let value = self.take(key)?;
        match read(&value) {
            Ok(value) => Some(value),
            Err(why) => {
                self.error(key, why);
                None
            }
        }
    }

    /// Whether the table contains `key`.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.table.contains_key(key)
    }

    /// Reads a table below this one. A missing one is read as an empty table.
    pub(crate) fn table<T>(&mut self, key: &'static str, read: impl FnOnce(&mut Reader<'_>) -> T) -> T {
        let value = self.take(key);
        self.sub_table(key, value, read)
    }

    /// Reads all tables below `key`, whatever their names are.
    pub(crate) fn tables<T>(&mut self, key: &'static str, mut read: impl FnMut(&mut Reader<'_>) -> T) -> BTreeMap<String, T> {
        let Some(value) = self.take(key) else { return BTreeMap::new() };
        let Value::Table(tables) = value else {
            self.error(key, "must be a table of tables");
            return BTreeMap::new();
        };
        let tables = tables.into_iter();
        tables.map(|(name, value)| (name.clone(), self.sub_table(&format!("{key}.{name}"), Some(value), &mut read))).collect()
    }

    /// Reads all values below `key`, whatever their names are; `read` also gets the name. Leaves out invalid ones.
    pub(crate) fn values<T>(
        &mut self,
        key: &'static str,
        read: impl Fn(&str, &Value) -> Result<T, String>,
    ) -> BTreeMap<String, T> {
        let Some(value) = self.take(key) else { return BTreeMap::new() };
        let Value::Table(values) = value else {
            self.error(key, format!("must be a table, [{}]", self.path_of(key)));
            return BTreeMap::new();
        };
        let read = |(name, value): (String, Value)| match read(&name, &value) {
            Ok(value) => Some((name, value)),
            Err(why) => {
                self.error(&format!("{key}.{name}"), why);
                None
            }
        };
        values.into_iter().filter_map(read).collect()
    }

    fn sub_table<T>(&mut self, key: &str, value: Option<Value>, read: impl FnOnce(&mut Reader<'_>) -> T) -> T {
        let table = match value {
            None => Table::new(),
            Some(Value::Table(table)) => table,
            Some(_) => {
                self.error(key, format!("must be a table, [{}]", self.path_of(key)));
                Table::new()
            }
        };
        let mut reader =
            Reader { path: self.path_of(key), table, known_keys: Vec::new(), errors: self.errors, warnings: self.warnings };
        let result = read(&mut reader);
        reader.finish();
        result
    }

    /// Reports the remaining keys as unknown.
    pub(crate) fn finish(mut self) {
        let unknown: Vec<String> = self.table.keys().cloned().collect();
        for key in unknown {
            let near = self.known_keys.iter().min_by_key(|known| strsim::levenshtein(known, &key)).copied();
            let hint =
                near.filter(|known| strsim::levenshtein(known, &key) <= 2).map(|known| format!("; did you mean {known}?"));
            self.error(&key, format!("unknown key{}", hint.unwrap_or_default()));
        }
    }
}

/// A boolean.
pub(crate) fn boolean(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| "must be true or false".to_owned())
}

/// A text that is not empty.
pub(crate) fn text(value: &Value) -> Result<String, String> {
    match value.as_str() {
        Some(text) if !text.is_empty() => Ok(text.to_owned()),
        _ => Err("must be a text and not empty".into()),
    }
}

/// A list of texts that are not empty.
pub(crate) fn texts(value: &Value) -> Result<Vec<String>, String> {
    let list = value.as_array().ok_or("must be a list of texts")?;
    list.iter().map(|item| text(item).map_err(|_| "must be a list of texts that are not empty".to_owned())).collect()
}

/// A table of texts. Numbers and booleans are converted to text.
pub(crate) fn text_map(value: &Value) -> Result<BTreeMap<String, String>, String> {
    let table = value.as_table().ok_or("must be a table of texts")?;
    let mut texts = BTreeMap::new();
    for (key, value) in table {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => value.to_string(),
            _ => return Err(format!("{key} must be a text")),
        };
        texts.insert(key.clone(), text);
    }
    Ok(texts)
}

/// An integer within a range.
pub(crate) fn count(bounds: std::ops::RangeInclusive<u64>) -> impl FnOnce(&Value) -> Result<u64, String> {
    move |value| {
        let given = value.as_integer().and_then(|n| u64::try_from(n).ok()).filter(|n| bounds.contains(n));
        given.ok_or_else(|| format!("must be a whole number from {} to {}", bounds.start(), bounds.end()))
    }
}

/// A number that is not negative, converted to thousandths.
pub(crate) fn milli(value: &Value) -> Result<u64, String> {
    let number = value.as_float().or_else(|| value.as_integer().map(|n| n as f64));
    match number {
        Some(number) if number.is_finite() && (0.0..=1e9).contains(&number) => Ok((number * 1000.0).round() as u64),
        _ => Err("must be a number from 0 to 1000000000".into()),
    }
}

/// A duration: `"250ms"`, `"5min 20s"`, or a number of seconds. Zero is invalid.
pub(crate) fn duration(value: &Value) -> Result<Millis, String> {
    let wrong = || "must be a duration such as \"250ms\", \"15s\" or \"5min 20s\"".to_owned();
    let millis = match value {
        Value::Integer(seconds) => u64::try_from(*seconds).ok().map(|s| s.saturating_mul(1000)),
        Value::String(text) => units::duration(text).and_then(|duration| u64::try_from(duration.as_millis()).ok()),
        _ => None,
    };
    millis.filter(|ms| *ms > 0).map(Millis).ok_or_else(wrong)
}

/// A size in bytes: `"512M"`, `"4G"` (powers of 1024, as in systemd), or a number of bytes.
pub(crate) fn size(value: &Value) -> Result<u64, String> {
    let wrong = || "must be a size such as \"512M\", \"4G\" or a number of bytes".to_owned();
    match value {
        Value::Integer(bytes) => u64::try_from(*bytes).map_err(|_| wrong()),
        Value::String(text) => units::size(text).ok_or_else(wrong),
        _ => Err(wrong()),
    }
}
