//! Why the network cannot be set up. The messages are shown to operators as they are.

use std::io;

/// An error of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A system call failed.
    #[error("cannot {action}: {cause}")]
    Io {
        /// What was attempted.
        action: String,
        /// The kernel's error.
        cause: io::Error,
    },
    /// A sentence that says what is wrong.
    #[error("{0}")]
    Problem(String),
}

/// For `map_err`.
pub(crate) fn cannot<E: Into<io::Error>>(action: &str) -> impl Fn(E) -> Error {
    move |cause| Error::Io { action: action.to_owned(), cause: cause.into() }
}
