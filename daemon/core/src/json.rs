//! Measures the size of values as the length of their JSON. All size limits for replicated data use it, for the log, snapshots
//! and memory.
//!
//! Every master measures each definition and each task several times. To write them with serde_json takes three times as long as to
//! count, because it looks at each byte of each name. `apply` depends on the lengths, so they must be exactly those of serde_json.

use serde::Serialize;
use serde::ser::{self, Serializer};
use serde_json::{Error, Result};

/// The length of a value's JSON, in bytes.
pub fn json_bytes(value: &impl Serialize) -> u64 {
    let mut count = Count::default();
    value.serialize(&mut count).expect("plain data can be encoded");
    count.bytes as u64
}

#[derive(Default)]
struct Count {
    bytes: usize,
    /// Whether the innermost list or object has an item.
    has_item: bool,
    /// Whether the last scalar was a text.
    was_text: bool,
}

impl Count {
    #[inline]
    fn add(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        Ok(())
    }

    /// Starts a list or an object, and counts both brackets.
    #[inline]
    fn open(&mut self) -> &mut Self {
        (self.bytes, self.has_item) = (self.bytes + 2, false);
        self
    }

    #[inline]
    fn close(&mut self) -> Result<()> {
        self.has_item = true;
        Ok(())
    }

    #[inline]
    fn item(&mut self) -> &mut Self {
        self.bytes += usize::from(std::mem::replace(&mut self.has_item, true));
        self
    }

    /// The names of fields and variants need no escapes.
    #[inline]
    fn member(&mut self, name: &'static str) -> &mut Self {
        self.bytes += name.len() + r#""":"#.len();
        self.item()
    }

    fn encode(&mut self, scalar: impl Serialize) -> Result<()> {
        self.add(serde_json::to_vec(&scalar)?.len())
    }
}

/// Whether a text needs no escapes. Eight bytes are tested at once.
fn is_plain(text: &[u8]) -> bool {
    const ONES: u64 = u64::MAX / 0xff;
    // Not zero if a byte of the word is smaller: the subtraction then sets its highest bit.
    let has_below = |word: u64, byte: u8| word.wrapping_sub(ONES * u64::from(byte)) & !word & (ONES << 7);
    let has = |word: u64, byte: u8| has_below(word ^ (ONES * u64::from(byte)), 1);
    let Some(last) = text.last_chunk::<8>() else { return text.iter().all(|byte| !matches!(byte, ..b' ' | b'"' | b'\\')) };
    let found = |chunk: &[u8; 8]| {
        let word = u64::from_le_bytes(*chunk);
        has_below(word, b' ') | has(word, b'"') | has(word, b'\\')
    };
    text.as_chunks::<8>().0.iter().fold(found(last), |any, chunk| any | found(chunk)) == 0
}

/// Methods with the same body for several types of scalars.
macro_rules! scalars {
    ($($method:ident($type:ty)),* => $body:expr) => {
        $(fn $method(self, value: $type) -> Result<()> {
            $body(self, value)
        })*
    };
}

/// Methods that start a list or an object. That of a variant is the only member of another object.
macro_rules! open {
    ($($method:ident($($type:ty),*)),*; $($of_variant:ident),*) => {
        $(fn $method(self, $(_: $type),*) -> Result<Self> {
            Ok(self.open())
        })*
        $(fn $of_variant(self, _: &'static str, _: u32, variant: &'static str, _: usize) -> Result<Self> {
            Ok(self.open().member(variant).open())
        })*
    };
}

impl Serializer for &mut Count {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars!(serialize_i8(i8), serialize_i16(i16), serialize_i32(i32) => |to: Self, number| to.serialize_i64(i64::from(number)));
    scalars!(serialize_u8(u8), serialize_u16(u16), serialize_u32(u32) => |to: Self, number| to.serialize_u64(u64::from(number)));
    scalars!(serialize_i128(i128), serialize_u128(u128), serialize_f32(f32), serialize_f64(f64), serialize_bytes(&[u8]) => Count::encode);
    open!(
        serialize_seq(Option<usize>), serialize_tuple(usize), serialize_tuple_struct(&'static str, usize), serialize_map(Option<usize>),
        serialize_struct(&'static str, usize); serialize_tuple_variant, serialize_struct_variant
    );

    fn serialize_u64(self, number: u64) -> Result<()> {
        self.add(number.checked_ilog10().unwrap_or(0) as usize + 1)
    }

    fn serialize_i64(self, number: i64) -> Result<()> {
        self.bytes += usize::from(number < 0);
        self.serialize_u64(number.unsigned_abs())
    }

    fn serialize_bool(self, value: bool) -> Result<()> {
        self.add(if value { "true" } else { "false" }.len())
    }

    fn serialize_str(self, text: &str) -> Result<()> {
        self.was_text = true;
        if is_plain(text.as_bytes()) { self.add(text.len() + 2) } else { self.encode(text) }
    }

    fn serialize_char(self, character: char) -> Result<()> {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    fn serialize_unit(self) -> Result<()> {
        self.add("null".len())
    }

    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<()> {
        self.serialize_str(variant)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        value.serialize(self.open().member(variant))?;
        self.close()
    }
}

/// Implements the trait for the items of a list or the fields of an object.
macro_rules! compound {
    ($kind:ident, $method:ident($($name:ident)?), $start:ident) => {
        impl ser::$kind for &mut Count {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                value.serialize(self.$start($($name)?))
            }

            fn end(self) -> Result<()> {
                self.close()
            }
        }
    };
}

compound!(SerializeSeq, serialize_element(), item);
compound!(SerializeTuple, serialize_element(), item);
compound!(SerializeTupleStruct, serialize_field(), item);
compound!(SerializeTupleVariant, serialize_field(), item);
compound!(SerializeStruct, serialize_field(name), member);
compound!(SerializeStructVariant, serialize_field(name), member);

impl ser::SerializeMap for &mut Count {
    type Ok = ();
    type Error = Error;

    /// A number gets quotes.
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.was_text = false;
        key.serialize(self.item())?;
        self.add(if self.was_text { ":" } else { r#""":"# }.len())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(&mut **self)
    }

    fn end(self) -> Result<()> {
        self.close()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// The golden files test the types of the state.
    #[derive(Debug, Clone, Serialize)]
    enum Form {
        Unit,
        Text(String),
        Scalars(i64, u64, i8, u16, f32, f64, bool, char),
        Empty {},
        Struct {
            list: Vec<Form>,
            #[serde(skip_serializing_if = "Option::is_none")]
            skipped: Option<Pair>,
            null: Option<()>,
        },
        Maps(BTreeMap<String, Form>, BTreeMap<i32, (Form, String)>),
    }

    #[derive(Debug, Clone, Serialize)]
    struct Pair(u8, Box<Form>);

    fn form() -> impl Strategy<Value = Form> {
        let character = prop_oneof![20 => Just('a'), 1 => (0..0x80_u8).prop_map(char::from), 1 => any::<char>()];
        let text = vec(character, 0..40).prop_map(String::from_iter);
        let scalars = (any::<(i64, u64, i8, u16, f32, f64, bool, char)>(), 0..64_u32)
            .prop_map(|((a, b, c, d, e, f, g, h), shift)| Form::Scalars(a >> shift, b >> shift, c, d, e, f, g, h));
        let leaf = prop_oneof![Just(Form::Unit), Just(Form::Empty {}), text.clone().prop_map(Form::Text), scalars];
        leaf.prop_recursive(3, 30, 3, move |inner| {
            let pair = proptest::option::of(inner.clone().prop_map(|form| Pair(0, Box::new(form))));
            let maps = (btree_map(text.clone(), inner.clone(), 0..3), btree_map(-20..20, (inner.clone(), text.clone()), 0..3));
            prop_oneof![
                (vec(inner, 0..3), pair).prop_map(|(list, skipped)| Form::Struct { list, skipped, null: None }),
                maps.prop_map(|(by_text, by_number)| Form::Maps(by_text, by_number)),
            ]
        })
    }

    #[test]
    fn each_escape_is_found_at_each_position() {
        for (length, at) in (1..20).flat_map(|length| (0..length).map(move |at| (length, at))) {
            for byte in 0..=u8::MAX {
                let mut text = vec![b'#'; length];
                text[at] = byte;
                assert_eq!(is_plain(&text), byte >= b' ' && !br#""\"#.contains(&byte), "{text:?}");
            }
        }
    }

    proptest! {
        #[test]
        fn the_length_is_that_of_serde_json(form in form()) {
            prop_assert_eq!(json_bytes(&form), serde_json::to_vec(&form).unwrap().len() as u64);
        }
    }
}
