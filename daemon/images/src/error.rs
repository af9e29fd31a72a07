//! Why an image cannot be used.

use std::io;
use std::path::Path;

/// Why an operation failed. Each message is one line for users and includes its cause. It does not repeat the image's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A reference or a digest is malformed.
    #[error("{0}")]
    Reference(String),
    /// The node's settings cannot be used.
    #[error("{0}")]
    Settings(String),
    /// The registry has no such image, or none for this node's architecture.
    #[error("{0}")]
    NotFound(String),
    /// The registry refuses access, or asks for a long pause.
    #[error("{0}")]
    Denied(String),
    /// The registry is unreachable, too slow, or does not follow the protocol.
    #[error("{0}")]
    Registry(String),
    /// What the registry sent does not have the digest or the size that it should have.
    #[error("{0}")]
    Corrupt(String),
    /// The image is malformed, or uses something that is not supported.
    #[error("{0}")]
    Invalid(String),
    /// The image or its pull exceeds one of the [`Limits`](crate::Limits).
    #[error("{what}; the node's limit `{setting}` is {limit}")]
    Limit {
        /// What is too large.
        what: String,
        /// The name of the field of `Limits`.
        setting: &'static str,
        /// Its value.
        limit: u64,
    },
    /// The store's file system is too full. [`Store::collect`](crate::Store::collect) may help.
    #[error("no room in the image store: {0}")]
    NoRoom(String),
    /// The store cannot be read or written.
    #[error("{0}")]
    Store(String),
    /// The image does not have the user or the group.
    #[error("{0}")]
    User(String),
}

/// Fails if `amount` is above `limit`.
pub(crate) fn within(amount: u64, limit: u64, setting: &'static str, what: &str) -> Result<(), Error> {
    if amount > limit { Err(Error::Limit { what: what.to_owned(), setting, limit }) } else { Ok(()) }
}

/// Text from a registry or an image, as part of a message: short, and without control characters.
pub(crate) fn printable(text: impl AsRef<[u8]>) -> String {
    const MAX_CHARACTERS: usize = 200;
    let text = String::from_utf8_lossy(text.as_ref());
    let mut characters = text.trim().chars().map(|character| if character.is_control() { ' ' } else { character });
    let start: String = characters.by_ref().take(MAX_CHARACTERS).collect();
    if characters.next().is_some() { start + "..." } else { start }
}

/// The innermost cause of an error. Unlike the others, it has no URL.
pub(crate) fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| printable(error.to_string()), root_cause)
}

/// Turns the error of a file operation into one of the store.
pub(crate) trait At<T> {
    /// `path` is the file that was used.
    fn at(self, path: &Path) -> Result<T, Error>;
}

impl<T, E: Into<io::Error>> At<T> for Result<T, E> {
    fn at(self, path: &Path) -> Result<T, Error> {
        self.map_err(|error| {
            let (error, path) = (error.into(), printable(path.as_os_str().as_encoded_bytes()));
            match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::NoRoom(format!("{path}: {error}")),
                _ => Error::Store(format!("the image store cannot use {path}: {error}")),
            }
        })
    }
}
