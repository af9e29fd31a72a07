//! The JSON of serde_json, with little code to compile for each type.
//!
//! serde_json compiles its handling of brackets, commas and errors again for each type, and all that again for each kind of input and
//! output. This crate has one reader and one writer, whose generic methods only call functions that are compiled once. Escapes, fractions,
//! skipped values and syntax errors are left to serde_json.
//!
//! The bytes are exactly those of serde_json: stored data, and the sizes that `apply` counts, depend on it. The reader differs in two ways.
//! It takes no list for a struct, and it also refuses invalid UTF-8 in what it skips. Use serde_json for what other programs have written.
//!
//! # Panics
//! The writer panics where serde_json returns an error: at a path that is not UTF-8, or a key that is a list or an object.

mod encoded;
mod names;
mod plain;
mod reader;
mod scanner;
#[doc(hidden)]
pub mod tagged;
#[cfg(test)]
mod tests;
mod value;
mod writer;

pub use encoded::{Encoded, WithText};
pub use reader::{from_slice, from_str};
pub use value::to_value;
pub use writer::{append, in_pieces, json_bytes, to_lines, to_string, to_vec};
