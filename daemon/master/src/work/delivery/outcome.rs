//! The result of an attempt to deliver a message.

use std::time::Duration;

/// Size limit of a receiver's response in an [`Outcome`], in bytes.
pub(super) const RESPONSE_BYTES_MAX: usize = 300;

/// The response of a receiver that has accepted the message, or the failure. Neither contains a setting of the notifier.
pub(super) type Outcome = Result<String, Failure>;

/// Why a message was not delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) message: String,
    pub(super) kind: FailureKind,
}

/// What follows from a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// Another attempt may succeed, but not before this time has passed.
    Temporary(Duration),
    /// The receiver has an internal error, which the content of the message may cause.
    ServerError,
    /// The receiver accepts no message at this address.
    WrongAddress,
    /// The receiver has rejected the message, perhaps for its content.
    Rejected,
    /// The receiver may accept fewer notices.
    TooLarge,
    /// A message has arrived, but the receiver has rejected some addresses or a notice permanently.
    Partial,
}

impl Failure {
    pub(super) fn temporary(message: impl Into<String>) -> Self {
        Self { message: message.into(), kind: FailureKind::Temporary(Duration::ZERO) }
    }

    /// Whether nothing has arrived, and the same message would fail again.
    pub(super) fn is_permanent(&self) -> bool {
        matches!(self.kind, FailureKind::WrongAddress | FailureKind::Rejected | FailureKind::TooLarge)
    }

    pub(super) fn timeout(after: Duration) -> Self {
        Self::temporary(format!("no response within {} s", after.as_secs()))
    }
}

/// The innermost cause of an error. The outer ones name the URL.
pub(crate) fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
