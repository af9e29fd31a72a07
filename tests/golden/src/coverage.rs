//! Finds fields and variants without an example. Derived code names all fields of a struct and all variants of an enum when it asks
//! its deserializer for one; the deserializer here notes them, and which of them the JSON has.
//!
//! Enums with a tag inside (`#[serde(tag = "type")]`) and `#[serde(flatten)]` do not ask. The variants of such an enum are read out of
//! the error for an unknown one, if it is the type of the file itself.

use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde::forward_to_deserialize_any;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// For each type and each of its fields or variants, the JSON values that are examples of it.
type Examples<'a> = RefCell<BTreeMap<(String, &'static str), Vec<&'a Value>>>;

/// All fields and variants of `T`, and of the types in it that `values` reach, each with its examples: the value of a field, or that of an
/// enum.
pub(crate) fn examples<T: DeserializeOwned>(values: &[Value]) -> BTreeMap<(String, &'static str), Vec<&Value>> {
    let examples = Examples::default();
    for value in values {
        T::deserialize(Json { value, examples: &examples }).unwrap_or_else(|error| panic!("{error}: {value}"));
    }
    examples.into_inner()
}

/// Names of fields and variants of `T`, and of all types in it, of which an array of values has no example.
pub(crate) fn missing<T: DeserializeOwned>(array: &str) -> Vec<String> {
    let values: Vec<Value> = serde_json::from_str(array).expect("it was read before");
    let nested = examples::<T>(&values).into_iter().filter(|(_, examples)| examples.is_empty());
    nested.map(|((owner, name), _)| format!("{owner}.{name}")).chain(missing_tags::<T>(&values)).collect()
}

fn missing_tags<T: DeserializeOwned>(values: &[Value]) -> Vec<String> {
    let error = |value| serde_json::from_value::<T>(value).err().map(|error| error.to_string()).unwrap_or_default();
    let no_tag = error(json!({}));
    let Some(tag) = no_tag.strip_prefix("missing field `").and_then(|rest| rest.split('`').next()) else { return Vec::new() };
    let unknown = error(json!({ tag: "?" }));
    let Some(variants) = unknown.strip_prefix("unknown variant `?`, expected ") else { return Vec::new() };
    let has_example = |variant: &str| values.iter().any(|value| value[tag] == variant);
    variants.split('`').skip(1).step_by(2).filter(|variant| !has_example(variant)).map(str::to_owned).collect()
}

/// A JSON value that notes what is asked of it.
#[derive(Clone, Copy)]
struct Json<'a, 'e> {
    value: &'a Value,
    examples: &'e Examples<'a>,
}

impl<'a> Json<'a, '_> {
    fn with(self, value: &'a Value) -> Self {
        Self { value, ..self }
    }

    fn note(self, owner: &str, names: &[&'static str], example: impl Fn(&str) -> Option<&'a Value>) {
        let mut examples = self.examples.borrow_mut();
        for name in names {
            examples.entry((owner.to_owned(), name)).or_default().extend(example(name));
        }
    }

    fn deserialize_fields<V: Visitor<'a>>(self, owner: &str, fields: &[&'static str], visitor: V) -> Result<V::Value, Error> {
        let empty = [Value::Null, json!([]), json!({})];
        self.note(owner, fields, |field| self.value.get(field).filter(|value| !empty.contains(value)));
        self.deserialize_any(visitor)
    }
}

impl<'de> Deserializer<'de> for Json<'de, '_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(*value),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => visitor.visit_u64(number),
                (None, Some(number)) => visitor.visit_i64(number),
                (None, None) => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(values) => visitor.visit_seq(SeqDeserializer::new(values.iter().map(|value| self.with(value)))),
            Value::Object(members) => {
                visitor.visit_map(MapDeserializer::new(members.iter().map(|(key, value)| (Key(key), self.with(value)))))
            }
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.value.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        // A `RawValue` needs the text, which serde_json writes.
        if name.starts_with("$serde_json::") {
            return self.value.deserialize_newtype_struct(name, visitor).map_err(de::Error::custom);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_fields(name, fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.note(name, variants, |variant| Some(self.value).filter(|value| *value == variant || value.get(variant).is_some()));
        visitor.visit_enum(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct
        map identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de> for Json<'de, '_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de, 'e> de::EnumAccess<'de> for Json<'de, 'e> {
    type Error = Error;
    type Variant = Variant<'de, 'e>;

    fn variant_seed<S: de::DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Variant<'de, 'e>), Error> {
        let (name, content) = match self.value {
            Value::Object(members) => members.iter().next().ok_or_else(|| de::Error::custom("no variant"))?,
            Value::String(name) => (name, &Value::Null),
            _ => return Err(de::Error::custom("no variant")),
        };
        Ok((seed.deserialize(Key(name))?, Variant { name, content: self.with(content) }))
    }
}

struct Variant<'a, 'e> {
    name: &'a str,
    content: Json<'a, 'e>,
}

impl<'de> de::VariantAccess<'de> for Variant<'de, '_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: de::DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.content)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content.deserialize_any(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        self.content.deserialize_fields(self.name, fields, visitor)
    }
}

/// A member's name: text, or a number in quotes.
#[derive(Clone, Copy)]
struct Key<'a>(&'a str);

impl<'de> Deserializer<'de> for Key<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i64(self.0.parse().map_err(de::Error::custom)?)
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u32(self.0.parse().map_err(de::Error::custom)?)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u64(self.0.parse().map_err(de::Error::custom)?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i128 u8 u16 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct
        map struct enum identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de> for Key<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
