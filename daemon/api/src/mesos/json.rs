//! JSON as Mesos maps it to protobuf messages. It differs from the mapping of proto3: fields keep their names, the numbers of enumerations
//! are names, bytes are base64, and `null` is the same as an unset field. Clients may quote numbers and booleans.
//!
//! [`read`] handles `null` and quoted values of all messages, and [`write`] leaves out unset fields. Enumerations and bytes
//! need an attribute at their field.

use data_encoding::BASE64;
use drover_core::health::cut;
use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, forward_to_deserialize_any};
use serde_json::{Error, Value, map};
use std::marker::PhantomData;

/// Maximum length of an error, in bytes. It may quote a value of any length.
const ERROR_BYTES_MAX: usize = 500;

/// Reads a message. The error names the field. It has only one line, whatever the text contains.
pub(super) fn read<T: DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    let message = serde_json::from_slice(text).and_then(|value| T::deserialize(Json(value)));
    message.map_err(|error| cut(&error.to_string(), ERROR_BYTES_MAX).replace(char::is_control, " "))
}

/// Writes a message without unset fields and empty lists.
pub(super) fn write(message: &impl Serialize) -> Vec<u8> {
    let mut value = serde_json::to_value(message).expect("plain data can be encoded");
    remove_unset(&mut value);
    value.to_string().into_bytes()
}

fn remove_unset(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null() && !field.as_array().is_some_and(Vec::is_empty));
            fields.values_mut().for_each(remove_unset);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_unset),
        _ => {}
    }
}

/// A value that is read according to Mesos' rules.
struct Json(Value);

impl Json {
    /// The number or the boolean in a string.
    fn unquoted(self) -> Self {
        match self.0.as_str().map(str::parse::<Value>) {
            Some(Ok(value)) => Self(value),
            _ => self,
        }
    }
}

impl<'de> IntoDeserializer<'de, Error> for Json {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Json {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(items) => {
                let items = items.into_iter().filter(|item| !item.is_null()).map(Json);
                visitor.visit_seq(SeqDeserializer::new(items))
            }
            Value::Object(fields) => visitor.visit_map(Fields { rest: fields.into_iter(), current: None }),
            value => value.deserialize_any(visitor),
        }
    }

    /// Lists and objects skip `null`, so there is always a value.
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // Not as the others: JSON has no number for the text "Infinity".
        match self.0.as_str().map(str::parse::<f64>) {
            Some(Ok(number)) => visitor.visit_f64(number),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unquoted().deserialize_any(visitor)
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unquoted().deserialize_any(visitor)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unquoted().deserialize_any(visitor)
    }

    fn deserialize_u32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unquoted().deserialize_any(visitor)
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unquoted().deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u128 f32 char str string bytes byte_buf unit unit_struct newtype_struct seq tuple tuple_struct map
        struct identifier ignored_any
    }
}

/// The fields of a message. An error in one of them gets its name.
struct Fields {
    rest: map::IntoIter,
    current: Option<(String, Value)>,
}

impl<'de> MapAccess<'de> for Fields {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        self.current = self.rest.find(|(_, value)| !value.is_null());
        let Some((name, _)) = &self.current else { return Ok(None) };
        seed.deserialize(StrDeserializer::<Error>::new(name)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        let (name, value) = self.current.take().ok_or_else(|| Error::custom("a value was requested before its key"))?;
        seed.deserialize(Json(value)).map_err(|error| Error::custom(format_args!("{name}: {error}")))
    }
}

/// `#[serde(with = "Name::<E>")]`: the number of a value of `E` is its name in JSON.
pub(super) struct Name<E>(PhantomData<E>);

impl<E: Serialize + DeserializeOwned + TryFrom<i32> + Into<i32>> Name<E> {
    pub(super) fn serialize<S: Serializer>(number: &i32, serializer: S) -> Result<S::Ok, S::Error> {
        match E::try_from(*number) {
            Ok(value) => value.serialize(serializer),
            Err(_) => serializer.serialize_i32(*number),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
        E::deserialize(deserializer).map(Into::into)
    }
}

/// [`Name`] for an optional field. A name that drover does not support is the same as an unset field.
pub(super) struct OptionalName<E>(PhantomData<E>);

impl<E: Serialize + DeserializeOwned + TryFrom<i32> + Into<i32>> OptionalName<E> {
    pub(super) fn serialize<S: Serializer>(number: &Option<i32>, serializer: S) -> Result<S::Ok, S::Error> {
        match number {
            Some(number) => Name::<E>::serialize(number, serializer),
            None => serializer.serialize_none(),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i32>, D::Error> {
        let name = Option::<String>::deserialize(deserializer)?;
        Ok(name.and_then(|name| E::deserialize(StrDeserializer::<Error>::new(&name)).ok()).map(Into::into))
    }
}

/// `#[serde(with = "Base64")]`: bytes are base64 in JSON.
pub(super) struct Base64;

impl Base64 {
    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64.decode(text.as_bytes()).map_err(|error| D::Error::custom(format_args!("must be base64: {error}")))
    }
}

/// [`Base64`] for an optional field.
pub(crate) struct OptionalBase64;

impl OptionalBase64 {
    pub(crate) fn serialize<S: Serializer>(bytes: &Option<Vec<u8>>, serializer: S) -> Result<S::Ok, S::Error> {
        match bytes {
            Some(bytes) => Base64::serialize(bytes, serializer),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<u8>>, D::Error> {
        Base64::deserialize(deserializer).map(Some)
    }
}
