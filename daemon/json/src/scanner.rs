//! The steps through a text, which are the same for all types.

use crate::plain::plain_length;
use serde::de::{DeserializeOwned, Error as _, Expected, IgnoredAny, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Error, Number, Result};
use std::borrow::Cow;
use std::fmt;

/// Most lists and objects within each other, as in serde_json.
const DEPTH_MAX: u8 = 127;

pub(crate) struct Scanner<'de> {
    text: &'de str,
    at: usize,
    depth: u8,
    name: Cow<'de, str>,
    /// Whether the innermost list or object had an item.
    has_item: bool,
    /// A key has quotes, even if it is a number.
    pub(crate) is_in_key: bool,
}

/// [`Scanner::locate`] replaces it with the words of serde_json.
#[cold]
fn invalid() -> Error {
    Error::custom("invalid JSON")
}

impl<'de> Scanner<'de> {
    pub(crate) fn new(text: &'de str) -> Self {
        Self { text, at: 0, depth: 0, name: Cow::Borrowed(""), has_item: false, is_in_key: false }
    }

    /// The next byte that is not white space.
    pub(crate) fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.at)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Passes `null`, `true` or `false`, if that is next.
    #[inline(always)]
    fn take_word(&mut self, word: &str) -> bool {
        let is_next = self.peek().is_some() && self.text.as_bytes()[self.at..].starts_with(word.as_bytes());
        self.at += if is_next { word.len() } else { 0 };
        is_next
    }

    pub(crate) fn take_null(&mut self) -> bool {
        self.take_word("null")
    }

    pub(crate) fn take_bool(&mut self) -> Option<bool> {
        if self.take_word("true") { Some(true) } else { self.take_word("false").then_some(false) }
    }

    pub(crate) fn open(&mut self, bracket: u8, expected: &dyn Expected) -> Result<()> {
        if !self.take(bracket) {
            return Err(self.wrong_type(expected));
        }
        if self.depth == DEPTH_MAX {
            return Err(Error::custom("recursion limit exceeded"));
        }
        (self.depth, self.has_item) = (self.depth + 1, false);
        Ok(())
    }

    pub(crate) fn close(&mut self, bracket: u8) -> Result<()> {
        (self.depth, self.has_item) = (self.depth - 1, true);
        if self.take(bracket) { Ok(()) } else { Err(Error::custom("trailing characters")) }
    }

    /// Goes to the next item, if there is one. Anything else is an error for [`Self::close`].
    pub(crate) fn go_to_item(&mut self) -> bool {
        if std::mem::replace(&mut self.has_item, true) { self.take(b',') } else { !matches!(self.peek(), Some(b']' | b'}')) }
    }

    /// Likewise for the next member. A comma without a key stays for [`Self::close`].
    pub(crate) fn go_to_key(&mut self) -> bool {
        let before = self.at;
        self.is_in_key = self.go_to_item() && self.peek() == Some(b'"');
        if !self.is_in_key {
            self.at = before;
        }
        self.is_in_key
    }

    pub(crate) fn colon(&mut self) -> Result<()> {
        self.is_in_key = false;
        if self.take(b':') { Ok(()) } else { Err(invalid()) }
    }

    pub(crate) fn string(&mut self, expected: &dyn Expected) -> Result<Cow<'de, str>> {
        if self.peek() != Some(b'"') {
            return Err(self.wrong_type(expected));
        }
        let start = self.at + 1;
        let end = start + plain_length(&self.text.as_bytes()[start..]);
        if self.text.as_bytes().get(end) != Some(&b'"') {
            return self.by_serde_json().map(Cow::Owned);
        }
        self.at = end + 1;
        Ok(Cow::Borrowed(&self.text[start..end]))
    }

    /// That of a field or a variant. It is kept here, so that no code to free it is compiled for each type.
    pub(crate) fn name(&mut self) -> Result<&str> {
        self.name = self.string(&"a name")?;
        Ok(&self.name)
    }

    /// Returns whether the variant has a content, and so is an object.
    pub(crate) fn open_variant(&mut self, expected: &dyn Expected) -> Result<bool> {
        if self.peek() == Some(b'"') { Ok(false) } else { self.open(b'{', expected).map(|()| true) }
    }

    pub(crate) fn number(&mut self) -> Result<Number> {
        if self.is_in_key {
            return self.scalar();
        }
        let rest = &self.text.as_bytes()[self.at..];
        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let is_simple = digits == 1 || (2..=19).contains(&digits) && rest[0] != b'0';
        if !is_simple || matches!(rest.get(digits), Some(b'.' | b'e' | b'E')) {
            return self.by_serde_json();
        }
        self.at += digits;
        Ok(rest[..digits].iter().fold(0, |number, digit| number * 10 + u64::from(digit - b'0')).into())
    }

    /// A rare type, or one in the quotes of a key.
    pub(crate) fn scalar<T: DeserializeOwned>(&mut self) -> Result<T> {
        if !self.is_in_key {
            return self.by_serde_json();
        }
        match self.string(&"a key")? {
            Cow::Borrowed(key) if key.trim_ascii() == key => serde_json::from_str(key).ok(),
            _ => None,
        }
        .ok_or_else(|| Error::custom("a key has the wrong type"))
    }

    /// Where the next value starts.
    pub(crate) fn start(&mut self) -> usize {
        self.peek();
        self.at
    }

    pub(crate) fn since(&self, start: usize) -> &'de str {
        &self.text[start..self.at]
    }

    /// Passes a value, and returns its text.
    pub(crate) fn skip(&mut self) -> Result<&'de str> {
        let start = self.start();
        let IgnoredAny = self.by_serde_json()?;
        Ok(self.since(start))
    }

    #[inline(never)]
    fn by_serde_json<T: Deserialize<'de>>(&mut self) -> Result<T> {
        let mut values = serde_json::Deserializer::from_str(&self.text[self.at..]).into_iter();
        let Some(Ok(value)) = values.next() else { return Err(invalid()) };
        self.at += values.byte_offset();
        Ok(value)
    }

    pub(crate) fn end(&mut self) -> Result<()> {
        if self.peek().is_none() { Ok(()) } else { Err(invalid()) }
    }

    #[cold]
    fn wrong_type(&mut self, expected: &dyn Expected) -> Error {
        struct Refuse<'a>(&'a dyn Expected);
        impl Visitor<'_> for Refuse<'_> {
            type Value = std::convert::Infallible;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
        let Err(error) = self.deserialize_any(Refuse(expected));
        error
    }

    /// The first syntax error of the text, or else this error with its position.
    #[cold]
    pub(crate) fn locate(&self, error: Error) -> Error {
        match serde_json::from_str::<IgnoredAny>(self.text) {
            Err(syntax) => syntax,
            Ok(_) if error.line() > 0 => error,
            Ok(_) => {
                let (line, start) = self.text[..self.at].split('\n').enumerate().last().unwrap_or_default();
                Error::custom(format_args!("{error} at line {} column {}", line + 1, start.len()))
            }
        }
    }
}
