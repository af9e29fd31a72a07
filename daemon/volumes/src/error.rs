//! Errors, as sentences for the operator.

use std::io::{self, ErrorKind};

/// A part of each error that reflinks would have prevented. Masters recognise such errors by it, also those of earlier releases, so it must
/// not change.
pub const WITH_REFLINKS: &str = "XFS or Btrfs";

/// Why a transfer has stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another attempt may succeed.
    #[error("{0}")]
    Interrupted(String),
    /// Another attempt would fail too.
    #[error("{0}")]
    Failed(String),
    /// Another attempt would fail too, until there is more space.
    #[error("{0}")]
    FullDisk(String),
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Adds what was being done to the error of a system call.
pub(crate) trait Context<T> {
    /// `path` is relative to the volume.
    fn cannot(self, verb: &str, path: &[u8]) -> Result<T>;

    /// For the files in which a transfer keeps its own state.
    fn of_state(self) -> Result<T>;

    fn of_stream(self) -> Result<T>;
}

impl<T, E: Into<io::Error>> Context<T> for Result<T, E> {
    fn cannot(self, verb: &str, path: &[u8]) -> Result<T> {
        self.map_err(|error| failed(&format!("cannot {verb} {}", shown(path)), &error.into()))
    }

    fn of_state(self) -> Result<T> {
        self.map_err(|error| failed("cannot write beside the volume", &error.into()))
    }

    fn of_stream(self) -> Result<T> {
        self.map_err(|_| Error::Interrupted("the stream of the transfer was closed".to_owned()))
    }
}

fn failed(action: &str, error: &io::Error) -> Error {
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Error::FullDisk(format!("the disk is full: {action}")),
        _ => Error::Failed(format!("{action}: {error}")),
    }
}

/// A path in a volume, short and without control characters.
pub(crate) fn shown(path: &[u8]) -> String {
    match path.len() {
        0 => "the volume's directory".to_owned(),
        1..=200 => format!("`{}`", path.escape_ascii()),
        _ => format!("`{}...`", path[..200].escape_ascii()),
    }
}
