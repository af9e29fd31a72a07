//! JSON that is passed on as it is.

use crate::names::{RAW_VALUE, WITH_TEXT};
use crate::reader::from_str;
use crate::writer::to_string;
use serde::de::{DeserializeOwned, Error, MapAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use std::fmt;
use std::marker::PhantomData;

/// Like a [`RawValue`], which can only be made of a text by parsing it again.
#[derive(Debug, Clone)]
pub struct Encoded(Box<str>);

impl Encoded {
    /// The JSON of a value.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Self {
        Self(to_string(value).into())
    }

    /// One list with the items of all these.
    ///
    /// # Panics
    /// If one of them is not a list.
    pub fn concat(lists: &[&Self]) -> Self {
        let mut text = String::with_capacity(lists.iter().map(|list| list.0.len()).sum());
        text.push('[');
        for list in lists {
            let items = list.0.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).expect("it is a list").trim_ascii();
            if text.len() > 1 && !items.is_empty() {
                text.push(',');
            }
            text.push_str(items);
        }
        text.push(']');
        Self(text.into())
    }

    /// Its text.
    pub fn get(&self) -> &str {
        &self.0
    }
}

impl Serialize for Encoded {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut raw = serializer.serialize_struct(RAW_VALUE, 1)?;
        raw.serialize_field(RAW_VALUE, self.get())?;
        raw.end()
    }
}

impl<'de> Deserialize<'de> for Encoded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Box::<RawValue>::deserialize(deserializer)?.into()))
    }
}

/// A value with the text from which it was read. Only this crate's reader gets both in one pass.
#[derive(Debug)]
pub struct WithText<T>(pub T, pub Encoded);

impl<'de, T: DeserializeOwned> Deserialize<'de> for WithText<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(WITH_TEXT, Both(PhantomData))
    }
}

struct Both<T>(PhantomData<T>);

impl<'de, T: DeserializeOwned> Visitor<'de> for Both<T> {
    type Value = WithText<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut both: A) -> Result<WithText<T>, A::Error> {
        let value = both.next_key()?.ok_or_else(|| A::Error::invalid_length(0, &self))?;
        Ok(WithText(value, Encoded(both.next_value()?)))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<WithText<T>, D::Error> {
        let text = Encoded::deserialize(deserializer)?;
        Ok(WithText(from_str(text.get()).map_err(D::Error::custom)?, text))
    }
}
