//! Entry points for the fuzzer: writes the files of a master with any content, and reads them as a start does.

use std::path::Path;

use drover_core::state::{ClusterState, Command};
use uuid::Uuid;

use crate::files::{self, LogIdentity, StoreError};
use crate::snapshot::SnapshotDir;
use crate::wal::Wal;
use crate::{log, wal};

/// A frame of the log: its kind (`H`, `E` or `T`) and its payload.
pub type Frame<'a> = (u8, &'a [u8]);

/// A file with a checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckedFile {
    /// The marker that a log exists.
    Log,
    /// The last vote.
    Vote,
    /// The last purged entry.
    Purged,
    /// The newest snapshot.
    Snapshot,
}

impl CheckedFile {
    /// Name of the file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Log => log::LOG_MARKER,
            Self::Vote => log::VOTE,
            Self::Purged => log::PURGED,
            Self::Snapshot => crate::snapshot::NAME,
        }
    }

    fn kind(self) -> &'static str {
        match self {
            Self::Log => "raft log",
            Self::Vote => "vote",
            Self::Purged => "purge mark",
            Self::Snapshot => crate::snapshot::KIND,
        }
    }

    /// The bytes of the file with a valid header and any content.
    pub fn with_content(self, cluster: Uuid, node: u64, content: &[u8]) -> Vec<u8> {
        let node = if self == Self::Snapshot { 0 } else { node };
        [files::header_line(self.kind(), LogIdentity { cluster, node }, content), content.to_vec()].concat()
    }
}

/// The content of a log directory.
#[derive(Debug, Clone, PartialEq)]
pub struct DirectoryContent {
    /// Index of the first entry.
    pub first: u64,
    /// The encoded entries.
    pub entries: Vec<Vec<u8>>,
    /// The state in the newest snapshot.
    pub state: Option<ClusterState>,
}

/// The bytes of a log segment that consists of these frames, each with a valid checksum.
pub fn segment(frames: &[Frame<'_>]) -> Vec<u8> {
    frames.iter().flat_map(|(kind, payload)| wal::frame(*kind, &[payload])).collect()
}

/// Reads a log directory as a start does, with repairs after a power cut, and then every entry of the log.
///
/// # Errors
/// The error with which a master would not start.
pub fn read_directory(dir: &Path, cluster: Uuid, node: u64) -> Result<DirectoryContent, StoreError> {
    let identity = LogIdentity { cluster, node };
    log::exists(dir, identity)?;
    let (_, newest) = SnapshotDir::open(dir, cluster)?;
    let (_vote, purged) = log::read_vote_and_purged(dir, identity)?;
    let wal::Opened { first, locations, .. } = Wal::open(dir, identity, log::first_kept(dir, purged)?, wal::SEGMENT_BYTES)?;
    let locations: Vec<_> = locations.into_iter().collect();
    let entries = wal::read(&locations)?;
    Ok(DirectoryContent { first, entries, state: newest.map(|content| content.state) })
}

/// Applies an encoded log entry to a state, as every master does. Returns its commands, or `None` if it is another kind of entry.
///
/// # Errors
/// The entry cannot be decoded.
pub fn apply_entry(entry: &[u8], state: &mut ClusterState) -> Result<Option<Vec<Command>>, String> {
    let entry = log::decode(Path::new("the log"), entry).map_err(|error| error.to_string())?;
    let openraft::EntryPayload::Normal(payload) = entry.payload else { return Ok(None) };
    let commands = payload.batch.take_commands();
    for command in &commands {
        // Applied or rejected: both are fine here.
        let _applied = state.apply(command);
    }
    Ok(Some(commands))
}
