//! Small files with a checksum: the vote, the snapshot, the markers in the log directory.
//!
//! A file is one line of JSON, the header, followed by the content. The header has the kind of the file, the cluster and node that it
//! belongs to, and the length and checksum of the content. So a truncated, misplaced or edited file is detected when it is read. Files are
//! replaced atomically.

use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use drover_core::state::TooNew;
use drover_files::{Durability, reserve, sync_parent};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Format of the files in the log directory. This version writes it, and reads it and all earlier ones.
pub(crate) const FORMAT: u32 = 1;

/// The cluster and the node that a log belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogIdentity {
    pub(crate) cluster: Uuid,
    /// Raft node id.
    pub(crate) node: u64,
}

/// Why the log directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process has locked it.
    #[error("{dir} is in use by another process: only one droverd may run on it")]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// This master had a log, and it is missing.
    #[error(
        "this master's log is missing from {dir}, and with it the votes and entries that it acknowledged: restore the directory as it \
         was, or, if it is lost, run `drover masters remove` on another master, remove this machine's identity and let it join again"
    )]
    Lost {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory is a copy.
    #[error(
        "{dir} is a copy, and may lack votes and entries that this master has acknowledged. If the others are lost for good, run \
         `drover cluster recover` here. If the directory was moved while its master was stopped, run `drover cluster accept-copy`. \
         Otherwise remove it and its identity, and let this machine join again (`drover node join`)"
    )]
    Copied {
        /// The directory.
        dir: PathBuf,
    },
    /// Entries are missing between the newest snapshot and the log.
    #[error(
        "the log in {dir} begins behind the newest snapshot, so part of the state is missing: run `drover masters remove` on another \
         master, remove this machine's raft directory and identity and let it join again, or restore both from a backup"
    )]
    Gap {
        /// The directory.
        dir: PathBuf,
    },
    /// It belongs to another cluster or another master.
    #[error(
        "{path} belongs to master {} of cluster {}, and this is master {} of cluster {}: correct `data_dir`, or move the directory away",
        found.node, found.cluster, wanted.node, wanted.cluster
    )]
    #[allow(private_interfaces, reason = "only the message is of use outside")]
    Foreign {
        /// The file whose header was read.
        path: PathBuf,
        /// The identity in the file.
        found: LogIdentity,
        /// The identity of this master.
        wanted: LogIdentity,
    },
    /// The format of a file is of a later version.
    #[error(
        "{path} has format {found} and this version knows formats up to {FORMAT}: install the version of drover that wrote it"
    )]
    Newer {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The content of a file is of a later version.
    #[error("{path} cannot be read")]
    TooNew {
        /// The file or directory.
        path: PathBuf,
        /// The unsupported version.
        #[source]
        too_new: TooNew,
    },
    /// The content is damaged in a way that no crash explains.
    #[error(
        "{path} is corrupt at byte {offset} ({what}): this master's log cannot be trusted; run `drover masters remove` on another \
         master, remove this machine's raft directory and identity and let it join again, or restore both from a backup"
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Position in the file, in bytes.
        offset: u64,
        /// What is wrong.
        what: String,
    },
    /// A system call failed.
    #[error("cannot {doing} {path}")]
    Io {
        /// The operation, as a verb.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
}

impl StoreError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { doing, path, source }
    }

    pub(crate) fn corrupt(path: &Path, offset: u64, what: impl Into<String>) -> Self {
        Self::Corrupt { path: path.to_owned(), offset, what: what.into() }
    }

    /// The message, followed by that of the source.
    pub(crate) fn with_source(&self) -> String {
        match std::error::Error::source(self) {
            Some(source) => format!("{self}: {source}"),
            None => self.to_string(),
        }
    }
}

/// For interfaces that only take an [`io::Error`].
impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        let kind = match &error {
            StoreError::Io { source, .. } => source.kind(),
            _ => io::ErrorKind::InvalidData,
        };
        io::Error::new(kind, error.with_source())
    }
}

/// The first line of a file with a checksum.
#[derive(Serialize, Deserialize)]
pub(super) struct FileHeader {
    format: u32,
    kind: String,
    #[serde(rename = "owner")]
    identity: LogIdentity,
    length: u64,
    crc: u32,
}

/// Creates a directory and its parents with mode 0700, and syncs them.
pub(crate) fn create_dir(path: &Path) -> Result<(), StoreError> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.and_then(|()| sync_parent(path)).map_err(StoreError::io("make the directory", path))
}

/// Replaces a file durably. Returns the new file, open for reading and writing.
pub(crate) fn write_atomically(path: &Path, parts: &[&[u8]]) -> Result<File, StoreError> {
    let write = |file: &mut File| parts.iter().try_for_each(|part| file.write_all(part));
    let replace =
        || drover_files::replace_with(path, &path.with_added_extension("new"), 0o600, Durability::ContentAndName, write);
    reserve::draw(path, parts.iter().map(|part| part.len()).sum(), replace).map_err(StoreError::io("write", path))
}

/// Replaces a file with a checksum. `kind` is stored in its header, and checked when it is read.
pub(crate) fn write_with_checksum(path: &Path, kind: &str, identity: LogIdentity, content: &[u8]) -> Result<(), StoreError> {
    write_atomically(path, &[&header_line(kind, identity, content), content]).map(drop)
}

/// The header of a file with this content, with its line break.
pub(crate) fn header_line(kind: &str, identity: LogIdentity, content: &[u8]) -> Vec<u8> {
    let header = FileHeader {
        format: FORMAT,
        kind: kind.to_owned(),
        identity,
        length: content.len() as u64,
        crc: crc32fast::hash(content),
    };
    let mut line = drover_core::model::json::to_vec(&header);
    line.push(b'\n');
    line
}

/// Reads and checks a file, if it exists. Without an `identity`, the file may belong to any cluster and node.
pub(crate) fn read_with_checksum(
    path: &Path,
    kind: &str,
    identity: Option<LogIdentity>,
) -> Result<Option<Vec<u8>>, StoreError> {
    match std::fs::read(path) {
        Ok(bytes) => parse_with_checksum(path, bytes, kind, identity).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io("read", path)(error)),
    }
}

/// Checks the header of a file, and returns the content.
pub(crate) fn parse_with_checksum(
    path: &Path,
    mut bytes: Vec<u8>,
    kind: &str,
    identity: Option<LogIdentity>,
) -> Result<Vec<u8>, StoreError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let corrupt = |offset: usize, what: &str| StoreError::corrupt(path, offset as u64, what);
    let line = bytes.iter().position(|byte| *byte == b'\n').ok_or_else(|| corrupt(0, "the header is missing"))?;
    // The format first: the header of a later format may have other fields.
    let Format { format } = serde_json::from_slice(&bytes[..line]).map_err(|_| corrupt(0, "the header is missing"))?;
    if format > FORMAT {
        return Err(StoreError::Newer { path: path.to_owned(), found: format });
    }
    let header: FileHeader = serde_json::from_slice(&bytes[..line]).map_err(|error| corrupt(0, &error.to_string()))?;
    if header.kind != kind {
        return Err(corrupt(0, &format!("it is a {}, not a {kind}", header.kind)));
    }
    if let Some(wanted) = identity.filter(|wanted| *wanted != header.identity) {
        return Err(StoreError::Foreign { path: path.to_owned(), found: header.identity, wanted });
    }
    bytes.drain(..=line);
    if bytes.len() as u64 != header.length {
        return Err(corrupt(line + 1, &format!("{} bytes instead of {}", bytes.len(), header.length)));
    }
    if crc32fast::hash(&bytes) != header.crc {
        return Err(corrupt(line + 1, "the checksum is wrong"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDENTITY: LogIdentity = LogIdentity { cluster: Uuid::from_u128(1), node: 2 };

    #[test]
    fn only_a_complete_file_of_the_right_kind_and_identity_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("vote");
        let read = || read_with_checksum(&path, "vote", Some(IDENTITY));
        assert!(read().unwrap().is_none());
        write_with_checksum(&path, "vote", IDENTITY, b"old").unwrap();
        write_with_checksum(&path, "vote", IDENTITY, b"new\ncontent").unwrap();
        assert_eq!(read().unwrap().unwrap(), b"new\ncontent");

        let foreign = LogIdentity { node: 3, ..IDENTITY };
        assert!(matches!(read_with_checksum(&path, "vote", Some(foreign)), Err(StoreError::Foreign { .. })));
        assert!(read_with_checksum(&path, "vote", None).unwrap().is_some());
        assert!(matches!(read_with_checksum(&path, "snapshot", None), Err(StoreError::Corrupt { .. })));

        let good = std::fs::read(&path).unwrap();
        for cut in 0..good.len() {
            std::fs::write(&path, &good[..cut]).unwrap();
            assert!(matches!(read(), Err(StoreError::Corrupt { .. })), "cut at {cut}");
        }
        let mut flipped = good.clone();
        *flipped.last_mut().unwrap() ^= 1;
        std::fs::write(&path, flipped).unwrap();
        assert!(matches!(read(), Err(StoreError::Corrupt { .. })));
        std::fs::write(&path, "{\"format\":2,\"anything\":\"else\"}\n").unwrap();
        assert!(matches!(read(), Err(StoreError::Newer { found: 2, .. })));
    }
}
