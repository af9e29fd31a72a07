//! Writes or measures plain data.

use crate::names::RAW_VALUE;
use crate::plain::plain_length;
use serde::Serialize;
use serde::ser::{self, Serializer};
use std::fmt::{self, Display, Write};

/// Where [`in_pieces`] ends a piece, at the next item.
const PIECE_BYTES: usize = if cfg!(test) { 16 } else { 64 << 10 };

/// Adds the JSON of a value to `text`.
pub fn append<T: Serialize + ?Sized>(text: &mut Vec<u8>, value: &T) {
    *text = after(std::mem::take(text), &|writer| value.serialize(writer));
}

/// The JSON of a value.
pub fn to_vec<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    after(Vec::with_capacity(1024), &|writer| value.serialize(writer))
}

fn after(text: Vec<u8>, write: &dyn Fn(&mut Writer<'_>) -> Result) -> Vec<u8> {
    let mut writer = Writer { text, ..Writer::default() };
    let Ok(()) = write(&mut writer);
    writer.text
}

/// The JSON of a value.
pub fn to_string<T: Serialize + ?Sized>(value: &T) -> String {
    String::from_utf8(to_vec(value)).expect("it is made of texts")
}

/// The JSON of an object, with line breaks instead of the commas between its members.
pub fn to_lines(object: &impl Serialize) -> Vec<u8> {
    let mut writer = Writer { text: Vec::with_capacity(4096), has_lines: true, ..Writer::default() };
    let Ok(()) = object.serialize(&mut writer);
    writer.text
}

/// Passes on the JSON of a large value, without keeping all of it.
pub fn in_pieces(value: &impl Serialize, take: TakePiece<'_>) {
    let mut writer = Writer { take: Some(take), ..Writer::default() };
    let Ok(()) = value.serialize(&mut writer);
    writer.end_piece(0);
}

/// The length of a value's JSON. All size limits for replicated data use it, for the log, snapshots and memory.
pub fn json_bytes(value: &impl Serialize) -> u64 {
    let mut writer = Writer { counted: Some(0), ..Writer::default() };
    let Ok(()) = value.serialize(&mut writer);
    writer.counted.unwrap_or(0) as u64
}

type TakePiece<'a> = &'a mut dyn FnMut(&[u8]);

#[derive(Default)]
struct Writer<'a> {
    text: Vec<u8>,
    /// Set if the bytes are only counted.
    counted: Option<usize>,
    take: Option<TakePiece<'a>>,
    has_lines: bool,
    depth: usize,
    /// Whether the innermost list or object has an item.
    has_item: bool,
    is_in_key: bool,
    /// A `RawValue` comes as a struct with one field. Only the text of that field is written.
    is_in_raw_value: bool,
}

/// An error without values, so that no code is compiled to pass it on.
#[derive(Debug)]
enum Never {}

type Result<T = ()> = std::result::Result<T, Never>;

impl Display for Never {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl std::error::Error for Never {}

impl ser::Error for Never {
    fn custom<T: Display>(message: T) -> Self {
        panic!("it is not plain data: {message}")
    }
}

impl Writer<'_> {
    #[inline(always)]
    fn put<const N: usize>(&mut self, parts: [&str; N]) {
        match &mut self.counted {
            Some(counted) => *counted += parts.iter().map(|part| part.len()).sum::<usize>(),
            None => parts.iter().for_each(|part| self.text.extend_from_slice(part.as_bytes())),
        }
    }

    #[inline(always)]
    fn open(&mut self, bracket: &str) -> &mut Self {
        assert!(!self.is_in_key, "a key must be a scalar");
        self.put([bracket]);
        (self.depth, self.has_item) = (self.depth + 1, false);
        self
    }

    #[inline(always)]
    fn close(&mut self, brackets: &str) -> Result {
        if !std::mem::take(&mut self.is_in_raw_value) {
            self.put([brackets]);
            (self.depth, self.has_item) = (self.depth - brackets.len(), true);
        }
        Ok(())
    }

    #[inline(always)]
    fn comma(&mut self) {
        if std::mem::replace(&mut self.has_item, true) {
            self.put([if self.has_lines && self.depth == 1 { "\n" } else { "," }]);
        }
    }

    fn item(&mut self) -> &mut Self {
        self.end_piece(PIECE_BYTES);
        self.comma();
        self
    }

    fn member(&mut self, name: &'static str) -> &mut Self {
        debug_assert_eq!(plain_length(name.as_bytes()), name.len(), "the names of fields and variants need no escapes");
        if !self.is_in_raw_value {
            self.comma();
            self.put(["\"", name, "\":"]);
        }
        self
    }

    /// A variant with content is the only member of an object.
    fn variant(&mut self, name: &'static str) -> &mut Self {
        self.open("{").member(name)
    }

    fn colon(&mut self) -> &mut Self {
        self.is_in_key = false;
        self.put([":"]);
        self
    }

    fn scalar(&mut self, json: &str) -> Result {
        match self.is_in_key {
            true => self.put(["\"", json, "\""]),
            false => self.put([json]),
        }
        Ok(())
    }

    fn display(&mut self, value: &dyn Display) -> Result {
        self.put(["\""]);
        write!(self, "{value}").expect("plain data can be displayed");
        self.put(["\""]);
        Ok(())
    }

    fn end_piece(&mut self, least_bytes: usize) {
        if let Some(take) = &mut self.take
            && self.text.len() >= least_bytes
        {
            take(&self.text);
            self.text.clear();
        }
    }
}

fn by_serde_json(scalar: impl Serialize) -> String {
    serde_json::to_string(&scalar).expect("a scalar can be encoded")
}

/// Writes a part of a string.
impl Write for Writer<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if plain_length(text.as_bytes()) == text.len() {
            self.put([text]);
        } else {
            let quoted = by_serde_json(text);
            self.put([&quoted[1..quoted.len() - 1]]);
        }
        Ok(())
    }
}

/// Methods that differ only in the type of their scalar.
macro_rules! scalars {
    ($value:ident => $json:expr; $($method:ident($type:ty))*) => {
        $(fn $method(self, $value: $type) -> Result {
            self.scalar($json)
        })*
    };
}

impl Serializer for &mut Writer<'_> {
    type Ok = ();
    type Error = Never;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars!(value => if value { "true" } else { "false" }; serialize_bool(bool));
    scalars!(value => &by_serde_json(value); serialize_f32(f32) serialize_f64(f64) serialize_bytes(&[u8]));
    scalars!(value => itoa::Buffer::new().format(value);
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128));

    fn serialize_str(self, text: &str) -> Result {
        if self.is_in_raw_value {
            self.put([text]);
        } else if plain_length(text.as_bytes()) == text.len() {
            self.put(["\"", text, "\""]);
        } else {
            self.put([&by_serde_json(text)]);
        }
        Ok(())
    }

    fn serialize_char(self, character: char) -> Result {
        self.display(&character)
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result {
        self.display(&value)
    }

    fn serialize_unit(self) -> Result {
        self.scalar("null")
    }

    fn serialize_none(self) -> Result {
        self.serialize_unit()
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Result {
        self.serialize_str(name)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Result {
        let Ok(()) = value.serialize(self.variant(name));
        ser::SerializeMap::end(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        Ok(self.open("["))
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        self.serialize_seq(None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self> {
        self.serialize_seq(None)
    }

    fn serialize_tuple_variant(self, _: &'static str, _: u32, name: &'static str, _: usize) -> Result<Self> {
        self.variant(name).serialize_seq(None)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        Ok(self.open("{"))
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self> {
        self.is_in_raw_value = name == RAW_VALUE;
        if self.is_in_raw_value { Ok(self) } else { self.serialize_map(None) }
    }

    fn serialize_struct_variant(self, _: &'static str, _: u32, name: &'static str, _: usize) -> Result<Self> {
        self.variant(name).serialize_map(None)
    }

    // serde's own versions of these two compile half a dozen functions for each type.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result {
        let Ok(list) = self.serialize_seq(None);
        for item in items {
            let Ok(()) = item.serialize(list.item());
        }
        ser::SerializeSeq::end(list)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(self, members: I) -> Result {
        let Ok(mut object) = self.serialize_map(None);
        for (key, value) in members {
            let Ok(()) = ser::SerializeMap::serialize_key(&mut object, &key);
            let Ok(()) = value.serialize(object.colon());
        }
        ser::SerializeMap::end(object)
    }
}

/// Implements the trait for the items of a list or the members of an object.
macro_rules! compound {
    ($kind:ident, $method:ident($($name:ident)?), $start:ident, $end:literal $(, $more:item)?) => {
        impl ser::$kind for &mut Writer<'_> {
            type Ok = ();
            type Error = Never;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                value.serialize(self.$start($($name)?))
            }

            fn end(self) -> Result {
                self.close($end)
            }

            $($more)?
        }
    };
}

compound!(SerializeSeq, serialize_element(), item, "]");
compound!(SerializeTuple, serialize_element(), item, "]");
compound!(SerializeTupleStruct, serialize_field(), item, "]");
compound!(SerializeTupleVariant, serialize_field(), item, "]}");
compound!(SerializeStruct, serialize_field(name), member, "}");
compound!(SerializeStructVariant, serialize_field(name), member, "}}");
compound!(
    SerializeMap,
    serialize_value(),
    colon,
    "}",
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.is_in_key = true;
        key.serialize(self.item())
    }
);
