//! Parses JSON, TOML and YAML into JSON values.

use super::shape::Shape;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::Path;
use toml::de::{DeTable, DeValue};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Toml,
    Yaml,
}

impl Format {
    /// The format that the extension names, in upper or lower case.
    pub(super) fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_ascii_lowercase().as_str() {
            "json" => Some(Self::Json),
            "toml" => Some(Self::Toml),
            "yaml" | "yml" => Some(Self::Yaml),
            _ => None,
        }
    }

    /// The format of the first line that is not a comment.
    pub(super) fn of_text(text: &str) -> Self {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.starts_with('#'));
        let Some(first) = lines.find(|line| !line.is_empty()) else {
            return if text.trim().is_empty() { Self::Json } else { Self::Toml };
        };
        let is_table = first.trim_start_matches(['[', ' ', '"', '\'']).starts_with(char::is_alphabetic);
        match first.chars().next() {
            Some('[') if is_table => Self::Toml,
            Some('[' | '{' | '/') => Self::Json,
            Some('-' | '%') => Self::Yaml,
            _ if first.chars().find(|c| [':', '='].contains(c)) == Some(':') => Self::Yaml,
            _ => Self::Toml,
        }
    }

    /// Returns the documents in a text; none if it has only comments.
    pub(crate) fn parse(self, text: &str) -> Result<Vec<Value>, String> {
        self.parse_as(text, Shape::of_file())
    }

    /// `shape` says which values stay as they are written.
    pub(super) fn parse_as(self, text: &str, shape: &'static Shape) -> Result<Vec<Value>, String> {
        // Otherwise the carriage returns in a command of several lines would reach the shell.
        let text = text.replace("\r\n", "\n");
        match self {
            Self::Json => match serde_json::from_str(&text) {
                Ok(UniqueKeys(mut value)) => {
                    if shape.is_text() || value.get("vars").is_some() {
                        keep_numbers_of_variables(&mut value, &text, shape.is_text());
                    }
                    Ok(vec![value])
                }
                Err(error) => {
                    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
                    let is_comment = matches!(line.as_bytes().get(error.column().saturating_sub(1)), Some(b'/' | b'#'));
                    Err(format!("{error}{}", if is_comment { "; JSON has no comments, but TOML and YAML have" } else { "" }))
                }
            },
            Self::Toml => {
                let table = DeTable::parse(&text).map_err(|error| error.to_string())?.into_inner();
                Ok((!table.is_empty()).then(|| from_toml(DeValue::Table(table), "", &text, shape)).into_iter().collect())
            }
            Self::Yaml => super::yaml::parse(&text, shape),
        }
    }
}

/// Replaces the numbers in `vars` by what is `written`: the tag 1.10 is not 1.1.
fn keep_numbers_of_variables(value: &mut Value, written: &str, is_text: bool) {
    if value.is_number() {
        *value = written.into();
    }
    for (key, raw) in serde_json::from_str::<BTreeMap<String, &RawValue>>(written).unwrap_or_default() {
        if is_text || key == "vars" {
            keep_numbers_of_variables(&mut value[key], raw.get(), true);
        }
    }
}

/// Converts a value of the file `text` that is `written` so. Dates, and numbers that JSON does not have, become strings.
fn from_toml(value: DeValue<'_>, written: &str, text: &str, shape: &'static Shape) -> Value {
    let inner = |value: toml::Spanned<DeValue<'_>>, shape| {
        let written = text.get(value.span()).unwrap_or_default();
        from_toml(value.into_inner(), written, text, shape)
    };
    let converted = match value {
        DeValue::String(text) => Some(text.into()),
        DeValue::Array(items) => Some(items.into_iter().map(|item| inner(item, shape)).collect()),
        DeValue::Table(table) => {
            let members = table.into_iter().map(|(key, value)| (key.into_inner(), value));
            Some(members.map(|(key, value)| (key.to_string(), inner(value, shape.member(&key)))).collect())
        }
        DeValue::Datetime(at) => Some(at.to_string().into()),
        DeValue::Integer(_) if shape.is_text() => Some(written.replace('_', "").into()),
        _ if shape.is_text() => None,
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix()).ok().map(Value::from),
        DeValue::Float(number) => number.as_str().parse().ok().and_then(serde_json::Number::from_f64).map(Value::Number),
        DeValue::Boolean(truth) => Some(truth.into()),
    };
    converted.unwrap_or_else(|| written.into())
}

/// JSON in which no object has two different values for one key. `serde_json` would keep the last one.
struct UniqueKeys(Value);

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(UniqueKeysVisitor).map(Self)
    }
}

struct UniqueKeysVisitor;

impl<'de> Visitor<'de> for UniqueKeysVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).map(|item| item.map(|UniqueKeys(value)| value)).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut map = Map::new();
        while let Some((key, UniqueKeys(value))) = members.next_entry::<String, _>()? {
            if map.get(&key).is_some_and(|first| *first != value) {
                return Err(A::Error::custom(format!("{key:?} is given twice")));
            }
            map.insert(key, value);
        }
        Ok(map.into())
    }
}
