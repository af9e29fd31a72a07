//! The record of a stream into a task. It is committed before the stream opens, and only causes an event.

use serde::{Deserialize, Serialize};

/// Most characters of a command or a path in a record.
const TEXT_CHARS_MAX: usize = 1000;

/// What a principal does in a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecUse {
    /// Runs this command line. Empty for a shell.
    Command(String),
    /// Connects to this port.
    Forward(u16),
    /// Reads this path.
    CopyFrom(String),
    /// Writes this path.
    CopyTo(String),
}

/// A command or a path as a record has it: a long one ends with `…`.
pub fn shortened(text: &str) -> String {
    text.char_indices().nth(TEXT_CHARS_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}
