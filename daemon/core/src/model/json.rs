//! The JSON of plain data, and its size. All size limits for replicated data use that size, for the log, snapshots and memory.
//!
//! # Panics
//! A path that is not UTF-8 is not plain data, nor is a map whose keys are lists or objects.

use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;
use std::io;

/// A value's JSON, as bytes.
pub fn to_vec<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data can be encoded")
}

/// A value's JSON, as a text.
pub fn to_string<T: Serialize + ?Sized>(value: &T) -> String {
    serde_json::to_string(value).expect("plain data can be encoded")
}

/// A value's JSON, as a tree.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Value {
    serde_json::to_value(value).expect("plain data can be encoded")
}

/// A value's JSON, to be embedded in other JSON.
pub fn to_raw_value<T: Serialize + ?Sized>(value: &T) -> Box<RawValue> {
    serde_json::value::to_raw_value(value).expect("plain data can be encoded")
}

/// One list with the items of all these.
///
/// # Panics
/// If one of them is not a list.
pub fn concat<'a>(lists: impl Iterator<Item = &'a RawValue>) -> Box<RawValue> {
    let items = lists.map(|list| list.get().strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).expect("it is a list"));
    let items = items.filter(|items| !items.trim_ascii().is_empty()).join(",");
    RawValue::from_string(format!("[{items}]")).expect("the items are JSON")
}

/// The length of a value's JSON, in bytes.
pub fn json_bytes(value: &impl Serialize) -> u64 {
    let mut count = Count(0);
    serde_json::to_writer(&mut count, value).expect("plain data can be encoded");
    count.0
}

/// Counts the bytes that are written to it.
struct Count(u64);

impl io::Write for Count {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
