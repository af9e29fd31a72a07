//! Turns plain data into a [`Value`] by way of its text.

use crate::reader::from_str;
use crate::scanner::Scanner;
use crate::writer::to_string;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Result, Value};

/// Like `serde_json::to_value`, which is faster, but compiles the type and all types in it once more.
///
/// # Panics
/// If it is nested more than 127 times.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Value {
    read(&mut Scanner::new(&to_string(value))).expect("it is JSON")
}

/// `Value::deserialize` would round long fractions, and take a user's key for the mark of a `RawValue`.
fn read(scanner: &mut Scanner<'_>) -> Result<Value> {
    match scanner.peek() {
        Some(b'[') => {
            let mut items = Vec::new();
            scanner.open(b'[', &"a list")?;
            while scanner.go_to_item() {
                items.push(read(scanner)?);
            }
            scanner.close(b']').map(|()| Value::Array(items))
        }
        Some(b'{') => {
            let mut members = Map::new();
            scanner.open(b'{', &"an object")?;
            while scanner.go_to_key() {
                let name = scanner.name()?.to_owned();
                scanner.colon()?;
                members.insert(name, read(scanner)?);
            }
            scanner.close(b'}').map(|()| Value::Object(members))
        }
        Some(b'-' | b'0'..=b'9') => match scanner.skip()? {
            fraction if fraction.contains(['.', 'e']) => Ok(fraction.parse::<f64>().ok().into()),
            whole => from_str(whole),
        },
        _ => Value::deserialize(scanner),
    }
}
