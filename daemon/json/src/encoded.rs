//! JSON that is passed on as it is.

use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

/// The name by which a [`RawValue`] makes itself known. serde_json does not export it; a test fails if it changes.
pub(crate) const RAW_VALUE: &str = "$serde_json::private::RawValue";

/// Like a [`RawValue`], which can only be made of a text by parsing it again.
#[derive(Debug, Clone)]
pub struct Encoded(Box<str>);

impl Encoded {
    /// The JSON of a value.
    pub fn new<T: Serialize + ?Sized>(value: &T) -> Self {
        Self(crate::to_string(value).into())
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
