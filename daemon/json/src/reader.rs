//! Connects the scanner with serde. These methods are compiled for each type, so each calls as few methods of its visitor as it can.

use crate::names::{RAW_VALUE, WITH_TEXT};
use crate::scanner::Scanner;
use serde::de::value::{BorrowedStrDeserializer, MapDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, Error as _, MapAccess, SeqAccess, Unexpected, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Result};
use std::borrow::Cow;
use std::iter::once;

/// Like `?`, which compiles two more functions for each type.
macro_rules! or_return {
    ($result:expr) => {
        match $result {
            Ok(value) => value,
            Err(error) => return Err(error),
        }
    };
}

/// Reads a `T`.
///
/// # Errors
/// The text is not JSON, or not that of a `T`.
pub fn from_str<'de, T: Deserialize<'de>>(text: &'de str) -> Result<T> {
    let mut scanner = Scanner::new(text);
    let error = match T::deserialize(&mut scanner) {
        Ok(value) => match scanner.end() {
            Ok(()) => return Ok(value),
            Err(error) => error,
        },
        Err(error) => error,
    };
    Err(scanner.locate(error))
}

/// Reads a `T`.
///
/// # Errors
/// As for [`from_str`], or the text is not UTF-8.
pub fn from_slice<'de, T: Deserialize<'de>>(text: &'de [u8]) -> Result<T> {
    from_str(or_return!(str::from_utf8(text).map_err(Error::custom)))
}

/// Lets a visitor read what is between two brackets.
macro_rules! between {
    ($scanner:ident, $open:literal, $visitor:ident.$visit:ident, $close:literal) => {{
        or_return!($scanner.open($open, &$visitor));
        let value = $visitor.$visit(Inside($scanner));
        if let Ok(_) = value {
            or_return!($scanner.close($close));
        }
        value
    }};
}

macro_rules! numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            match self.is_in_key || matches!(self.peek(), Some(b'0'..=b'9')) {
                true => or_return!(self.number()).deserialize_any(visitor),
                false => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Scanner<'de> {
    type Error = Error;

    forward_to_deserialize_any! { bytes byte_buf char unit unit_struct }
    numbers! { deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 }
    numbers! { deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_f64 }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.peek() {
            Some(b'"') => self.deserialize_str(visitor),
            Some(b'[') => self.deserialize_seq(visitor),
            Some(b'{') => self.deserialize_map(visitor),
            _ if self.take_null() => visitor.visit_unit(),
            _ => match self.take_bool() {
                Some(value) => visitor.visit_bool(value),
                None => or_return!(self.number()).deserialize_any(visitor),
            },
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.is_in_key { visitor.visit_bool(self.scalar()?) } else { self.deserialize_any(visitor) }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u128(self.scalar()?)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i128(self.scalar()?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match or_return!(self.string(&visitor)) {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_str(or_return!(self.name()))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.take_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value> {
        match name {
            RAW_VALUE => {
                visitor.visit_map(MapDeserializer::new(once((name, BorrowedStrDeserializer::new(or_return!(self.skip()))))))
            }
            WITH_TEXT => visitor.visit_map(Text { from: self.start(), scanner: self }),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        between!(self, b'[', visitor.visit_seq, b']')
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &'static str, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        between!(self, b'{', visitor.visit_map, b'}')
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value> {
        between!(self, b'{', visitor.visit_map, b'}')
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value> {
        let has_content = or_return!(self.open_variant(&visitor));
        let value = visitor.visit_enum(Variant { scanner: self, has_content });
        if let (true, Ok(_)) = (has_content, &value) {
            or_return!(self.close(b'}'));
        }
        value
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        or_return!(self.skip());
        visitor.visit_unit()
    }
}

/// The scanner within a list or an object.
struct Inside<'a, 'de>(&'a mut Scanner<'de>);

// The methods without a seed save two functions for each type.
impl<'de> SeqAccess<'de> for Inside<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        Ok(if self.0.go_to_item() { Some(or_return!(seed.deserialize(&mut *self.0))) } else { None })
    }

    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>> {
        Ok(if self.0.go_to_item() { Some(or_return!(T::deserialize(&mut *self.0))) } else { None })
    }
}

impl<'de> MapAccess<'de> for Inside<'_, 'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        Ok(if self.0.go_to_key() { Some(or_return!(seed.deserialize(&mut *self.0))) } else { None })
    }

    fn next_key<K: Deserialize<'de>>(&mut self) -> Result<Option<K>> {
        Ok(if self.0.go_to_key() { Some(or_return!(K::deserialize(&mut *self.0))) } else { None })
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        or_return!(self.0.colon());
        seed.deserialize(&mut *self.0)
    }

    #[inline(never)]
    fn next_value<V: Deserialize<'de>>(&mut self) -> Result<V> {
        or_return!(self.0.colon());
        V::deserialize(&mut *self.0)
    }
}

/// For a `WithText`: one entry, from a value to its text.
struct Text<'a, 'de> {
    from: usize,
    scanner: &'a mut Scanner<'de>,
}

impl<'de> MapAccess<'de> for Text<'_, 'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        seed.deserialize(&mut *self.scanner).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(BorrowedStrDeserializer::new(self.scanner.since(self.from)))
    }
}

/// A name, or an object with the name as its only member.
struct Variant<'a, 'de> {
    scanner: &'a mut Scanner<'de>,
    has_content: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    fn content(self, expected: &str) -> Result<&'a mut Scanner<'de>> {
        if !self.has_content {
            return Err(Error::invalid_type(Unexpected::UnitVariant, &expected));
        }
        self.scanner.colon()?;
        Ok(self.scanner)
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((or_return!(seed.deserialize(&mut *self.scanner)), self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        if self.has_content { <()>::deserialize(self.content("unit variant")?) } else { Ok(()) }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(or_return!(self.content("newtype variant")))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        or_return!(self.content("tuple variant")).deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], visitor: V) -> Result<V::Value> {
        let scanner = or_return!(self.content("struct variant"));
        between!(scanner, b'{', visitor.visit_map, b'}')
    }
}
