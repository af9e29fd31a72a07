//! What all responses and events have in common, and how they are written in both encodings.
//!
//! Most messages derive both. Those that only wrap others use the types here, so that a long list can be written without having
//! all its items in memory.

use crate::Encoding;
use crate::messages::Nanoseconds;
use drover_core::model::time::Timestamp;
use itertools::Itertools;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

/// A response, an event, or a message in one of them.
pub trait Encode: Serialize {
    /// Appends its fields in protobuf.
    fn write_fields(&self, to: &mut Vec<u8>);

    /// Its bytes in an encoding.
    fn to_bytes(&self, encoding: Encoding) -> Vec<u8> {
        let mut bytes = Vec::new();
        match encoding {
            Encoding::Json => serde_json::to_writer(&mut bytes, self).expect("plain data can be encoded"),
            Encoding::Protobuf => self.write_fields(&mut bytes),
        }
        bytes
    }
}

impl<T: prost::Message + Serialize> Encode for T {
    fn write_fields(&self, to: &mut Vec<u8>) {
        self.encode(to).expect("a vector has room for any message");
    }
}

/// Appends a message as the field with this number. Its length precedes it, but is only known afterwards.
pub(super) fn write_field(number: u32, message: &impl Encode, to: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, to);
    let start = to.len();
    message.write_fields(to);
    let length = to.len() - start;
    encode_varint(length as u64, to);
    let length_bytes = to.len() - start - length;
    to[start..].rotate_right(length_bytes);
}

/// The type of a response or an event: its name and its number.
pub(super) type Kind = (&'static str, u32);

/// A response or an event: its type, and its content. That is in the field with the name of the type in lower case, and with
/// the number after that of the type.
#[derive(Debug, Clone)]
pub(super) struct Message<T>(pub(super) Kind, pub(super) T);

impl<T: Serialize> Serialize for Message<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self((name, _), content) = self;
        let mut fields = serializer.serialize_map(Some(2))?;
        fields.serialize_entry("type", name)?;
        fields.serialize_entry(&name.to_lowercase(), content)?;
        fields.end()
    }
}

impl<T: Encode> Encode for Message<T> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        let Self((_, number), content) = self;
        encode_key(1, WireType::Varint, to);
        encode_varint(u64::from(*number), to);
        write_field(number + 1, content, to);
    }
}

/// A message with one field: its name and its value. Its number is 1.
#[derive(Debug, Clone)]
pub(crate) struct One<T>(pub(crate) &'static str, pub(crate) T);

impl<T: Serialize> Serialize for One<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([(self.0, &self.1)])
    }
}

impl<T: Encode> Encode for One<T> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        write_field(1, &self.1, to);
    }
}

/// [`One`] whose field is a list. As all empty lists, it is left out if it is empty.
#[derive(Debug, Clone)]
pub(super) struct List<T>(&'static str, Vec<T>);

pub(super) fn list<T>(name: &'static str, items: impl IntoIterator<Item = T>) -> List<T> {
    List(name, items.into_iter().collect_vec())
}

impl<T: Serialize> Serialize for List<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map((!self.1.is_empty()).then_some((self.0, &self.1)))
    }
}

impl<T: Encode> Encode for List<T> {
    fn write_fields(&self, to: &mut Vec<u8>) {
        self.1.iter().for_each(|item| write_field(1, item, to));
    }
}

pub(super) fn time(at: Timestamp) -> Nanoseconds {
    Nanoseconds { nanoseconds: at.0.saturating_mul(1_000_000) }
}
