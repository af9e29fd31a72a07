//! JSON as Mesos maps it to protobuf messages. It differs from the mapping of proto3: fields keep their names, the numbers of enumerations
//! are names, bytes are base64, and `null` is the same as an unset field. Clients may quote numbers and booleans.
//!
//! [`read`] handles `null` and quoted values of all messages, and [`write`] leaves out unset fields. Enumerations and bytes
//! need an attribute at their field.

use drover_api::json_value;
use drover_core::model::tasks::health::cut;
use serde::de::DeserializeOwned;
use serde::de::value::StrDeserializer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Error, Value};
use std::marker::PhantomData;

/// Maximum length of an error, in bytes. It may quote a value of any length.
const ERROR_BYTES_MAX: usize = 500;

/// Reads a message. The error names the field. It has only one line, whatever the text contains.
pub(super) fn read<T: DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    json_value::read(&parse(text).map_err(one_line)?).map_err(one_line)
}

fn parse(text: &[u8]) -> Result<Value, Error> {
    let mut value = serde_json::from_slice(text)?;
    remove_unset(&mut value, Value::is_null);
    Ok(value)
}

fn one_line(error: Error) -> String {
    cut(&error.to_string(), ERROR_BYTES_MAX).replace(char::is_control, " ")
}

/// Writes a message without unset fields and empty lists.
pub(super) fn write(message: &impl Serialize) -> Vec<u8> {
    let mut value = drover_core::model::json::to_value(message);
    remove_unset(&mut value, |field| field.is_null() || field.as_array().is_some_and(Vec::is_empty));
    value.to_string().into_bytes()
}

/// Removes `null` from lists, and the fields that are unset, at every depth.
fn remove_unset(value: &mut Value, is_unset: fn(&Value) -> bool) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !is_unset(field));
            fields.values_mut().for_each(|field| remove_unset(field, is_unset));
        }
        Value::Array(items) => {
            items.retain(|item| !item.is_null());
            items.iter_mut().for_each(|item| remove_unset(item, is_unset));
        }
        _ => {}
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
