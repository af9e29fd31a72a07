//! Functions that several targets use to read their input.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Parses a `T`, writes it and parses it again. Panics if the two values differ. Returns the value if the bytes are a valid
/// `T`.
pub(crate) fn check_round_trip<T: DeserializeOwned + Serialize + PartialEq + std::fmt::Debug>(bytes: &[u8]) -> Option<T> {
    let read: T = serde_json::from_slice(bytes).ok()?;
    let written = drover_core::model::json::to_vec(&read);
    let again: T = serde_json::from_slice(&written).unwrap_or_else(|error| {
        panic!("a written value cannot be parsed again: {error}: {}", String::from_utf8_lossy(&written))
    });
    assert_eq!(read, again, "the value is different after writing and parsing");
    Some(read)
}

/// The lines that are not empty.
pub(crate) fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
}

/// Decodes the escapes `\n`, `\\`, `\"` and `\xNN` in a line.
pub(crate) fn unescape(line: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(line.len());
    let mut rest = line;
    while let Some((byte, tail)) = rest.split_first() {
        (out, rest) = match (byte, tail) {
            (b'\\', [b'n', tail @ ..]) => ([out, vec![b'\n']].concat(), tail),
            (b'\\', [byte @ (b'\\' | b'"'), tail @ ..]) => ([out, vec![*byte]].concat(), tail),
            (b'\\', [b'x', high, low, tail @ ..]) => {
                let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap_or(0) as u8;
                ([out, vec![digit(high) << 4 | digit(low)]].concat(), tail)
            }
            (byte, tail) => {
                out.push(*byte);
                (out, tail)
            }
        };
    }
    out
}
