//! Mesos' RecordIO: the format of a stream of events. Each record is the length of its message in bytes, as decimal text, a line feed
//! and the message. Nothing separates the records.

/// The record of a message.
pub(super) fn encode(message: &[u8]) -> Vec<u8> {
    [format!("{}\n", message.len()).as_bytes(), message].concat()
}
