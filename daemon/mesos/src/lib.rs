//! Mesos' HTTP APIs: the scheduler API and the executor API (version 1), and the endpoints for operators ([`operator`]).
//!
//! Their messages have two encodings. Those of the first two are converted to and from the types of `drover_core`:
//!
//! ```text
//! request ── scheduler::decode_call ──▶ Call ── convert::framework_info, task_info ──▶ core
//! stream  ◀── Event::to_record ── Event ◀── convert::offer, status, … ── core
//! ```
//! [`executor`] does the same for executors, at the agent.

pub mod convert;
mod decode;
pub mod executor;
pub(crate) mod json;
pub mod messages;
pub mod operator;
mod record;
pub mod scheduler;

#[cfg(test)]
mod tests;

/// Length of the id of a status update, in bytes.
const UUID_BYTES: usize = 16;

/// How messages are encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// JSON, as Mesos maps it to protobuf messages.
    Json,
    /// Protobuf.
    Protobuf,
}

impl Encoding {
    /// The encoding with this media type. Parameters are not accepted, as in Mesos.
    pub fn from_media_type(text: &str) -> Option<Self> {
        [Self::Json, Self::Protobuf].into_iter().find(|encoding| encoding.media_type() == text)
    }

    /// Whether a client with these headers `Accept` accepts responses with this encoding.
    pub fn is_accepted<'a>(self, headers: impl Iterator<Item = &'a str>) -> bool {
        let ranges = headers.flat_map(|list| list.split(',')).map(|range| range.split(';').next().unwrap_or_default().trim());
        let mut ranges = ranges.filter(|range| !range.is_empty()).peekable();
        ranges.peek().is_none() || ranges.any(|range| ["*/*", "application/*", self.media_type()].contains(&range))
    }

    /// Its media type.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Protobuf => "application/x-protobuf",
        }
    }
}
