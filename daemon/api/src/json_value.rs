//! Reads a type from parsed JSON: the calls of Mesos' APIs, and the responses that the client gets.
//!
//! An error names its member, numbers and booleans may be quoted, and one item may stand for a list.
//! Unlike the readers of `serde_json`, this one does not take a list for a
//! struct, which would be half of the code that is compiled for each type.

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Error as _, Expected, MapAccess, SeqAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Map, Value, map};

/// Reads a `T`.
///
/// # Errors
/// The first member that is missing or has the wrong type, after the names of those around it.
pub fn read<'de, T: Deserialize<'de>>(value: &'de Value) -> Result<T, Error> {
    T::deserialize(Reader(value))
}

struct Reader<'de>(&'de Value);

impl Reader<'_> {
    fn wrong_type(&self, expected: &dyn Expected) -> Error {
        let found = match self.0 {
            Value::Null => Unexpected::Unit,
            Value::Bool(truth) => Unexpected::Bool(*truth),
            Value::Number(number) => match number.as_i64() {
                Some(whole) => Unexpected::Signed(whole),
                None => Unexpected::Float(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => Unexpected::Str(text),
            Value::Array(_) => Unexpected::Seq,
            Value::Object(_) => Unexpected::Map,
        };
        Error::invalid_type(found, expected)
    }
}

/// The methods for types that may be quoted.
macro_rules! unquoted {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0.as_str().map(str::parse::<Value>) {
                Some(Ok(Value::Number(number))) => number.deserialize_any(visitor),
                Some(Ok(Value::Bool(truth))) => visitor.visit_bool(truth),
                _ => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(truth) => visitor.visit_bool(*truth),
            Value::Number(number) => number.clone().deserialize_any(visitor),
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => visitor.visit_seq(Items(items.iter())),
            Value::Object(members) => visitor.visit_map(Members::of(members)),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(items) => visitor.visit_seq(Items(items.iter())),
            Value::Null => Err(self.wrong_type(&visitor)),
            // As in Mesos.
            item => visitor.visit_seq(Items(std::slice::from_ref(item).iter())),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Object(members) => visitor.visit_map(Members::of(members)),
            _ => Err(self.wrong_type(&visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // Not as the others: JSON has no number for the text "Infinity".
        match self.0.as_str().map(str::parse::<f64>) {
            Some(Ok(number)) => visitor.visit_f64(number),
            _ => self.deserialize_any(visitor),
        }
    }

    unquoted! { deserialize_bool deserialize_i32 deserialize_i64 deserialize_u32 deserialize_u64 }

    forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u128 f32 char str string bytes byte_buf unit unit_struct tuple tuple_struct identifier
    }
}

struct Items<'de>(std::slice::Iter<'de, Value>);

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let Some(item) = self.0.next() else { return Ok(None) };
        seed.deserialize(Reader(item)).map(Some)
    }
}

/// The members of an object, with the one that is being read.
struct Members<'de> {
    rest: map::Iter<'de>,
    name: &'de str,
    value: &'de Value,
}

impl<'de> Members<'de> {
    fn of(members: &'de Map<String, Value>) -> Self {
        Self { rest: members.iter(), name: "", value: &Value::Null }
    }

    fn with_name(&self, error: &Error) -> Error {
        Error::custom(format_args!("{}: {error}", self.name))
    }
}

impl<'de> MapAccess<'de> for Members<'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some((name, value)) = self.rest.next() else { return Ok(None) };
        (self.name, self.value) = (name.as_str(), value);
        seed.deserialize(StrDeserializer::<Error>::new(name)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        match seed.deserialize(Reader(self.value)) {
            Err(error) => Err(self.with_name(&error)),
            value => value,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeMap;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Outer {
        points: Vec<Option<f64>>,
        pair: (u16, Name),
        kinds: BTreeMap<String, Kind>,
        inner: Option<Inner>,
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Inner {
        count: u64,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Name(String);

    #[derive(Debug, PartialEq, Deserialize)]
    enum Kind {
        Plain,
        With(Inner),
    }

    #[test]
    fn results_are_those_of_serde_json_and_errors_name_their_member() {
        let kinds = json!({ "a": "Plain", "b": { "With": { "count": 1 } } });
        let mut value = json!({ "points": [1, null, 0.5], "pair": [80, "web"], "kinds": kinds, "more": [{ "x": null }] });
        for inner in [json!(null), json!({ "count": u64::MAX, "unknown": [1] })] {
            value["inner"] = inner;
            assert_eq!(read::<Outer>(&value).unwrap(), Outer::deserialize(&value).unwrap());
        }
        assert_eq!(read::<Vec<Inner>>(&json!({ "count": 1 })).unwrap(), [Inner { count: 1 }]);
        assert_eq!(read::<Vec<String>>(&json!("role")).unwrap(), ["role"]);
        for (inner, expect) in [
            (json!([1]), "inner: invalid type: sequence, expected struct Inner"),
            (json!(7), "inner: invalid type: integer `7`, expected struct Inner"),
            (json!({ "count": "many" }), "inner: count: invalid type: string \"many\", expected u64"),
        ] {
            value["inner"] = inner;
            assert_eq!(read::<Outer>(&value).unwrap_err().to_string(), expect);
        }
    }
}
