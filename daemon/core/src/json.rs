//! Measures the size of values as the length of their JSON. All size limits for replicated data use it, for the log, snapshots
//! and memory.

use serde::Serialize;
use std::io;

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
