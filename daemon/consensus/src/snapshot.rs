//! Snapshots: the replicated state in one file. A master reads its newest snapshot when it starts. The leader sends its own to a follower
//! that needs entries which are no longer in the log.
//!
//! ```text
//! <raft dir>/snapshot                   the newest snapshot, replaced atomically
//! <raft dir>/snapshot-unfinished-<n>    a snapshot that is being written or received; removed at the next start
//! ```
//!
//! The file starts with a header, which has its kind, its cluster and a checksum (see `files.rs`). Then follow the metadata
//! (last entry, membership, cluster version) as one line of JSON, and the state as JSON. The leader sends the whole file with
//! its header, so the receiver can check the transfer.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use drover_core::state::{ClusterState, check_supported};
use openraft::type_config::alias::SnapshotOf;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::files::{self, LogIdentity, StoreError};
use crate::metrics;
use crate::types::{LogId, SnapshotMeta, StoredMembership, Types};

pub(crate) const NAME: &str = "snapshot";
const UNFINISHED: &str = "snapshot-unfinished-";
pub(crate) const KIND: &str = "snapshot";

/// A decoded snapshot.
pub(crate) struct Content {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: ClusterState,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Metadata {
    /// The cluster version when the snapshot was written.
    state_version: u32,
    meta: StoredMeta,
}

/// The end of a snapshot, in its file and on the wire.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredMeta {
    last_log_id: Option<LogId>,
    last_membership: StoredMembership,
    /// Only for logs. Earlier releases require it.
    pub(crate) snapshot_id: String,
}

impl From<SnapshotMeta> for StoredMeta {
    fn from(SnapshotMeta { last_log_id, last_membership }: SnapshotMeta) -> Self {
        Self {
            last_log_id,
            last_membership,
            snapshot_id: last_log_id.map_or_else(|| "empty".to_owned(), |last| last.to_string()),
        }
    }
}

pub(crate) type Snapshot = SnapshotOf<Types, SnapshotFile>;

/// An open snapshot file. Its content stays readable after a newer snapshot has replaced it.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) file: File,
    /// If it was received from another master: its state, and where it is until it is installed.
    received: Option<(Box<ClusterState>, Unfinished)>,
}

/// The path of a snapshot that is being written or received. Dropping it removes the file, unless that was renamed.
#[derive(Debug)]
pub(crate) struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.0)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(path = %self.0.display(), %error, "cannot remove an unused snapshot, ignoring");
        }
    }
}

/// The snapshot files of a master. Clones share the metadata of the newest one.
#[derive(Debug, Clone)]
pub(crate) struct SnapshotDir {
    dir: PathBuf,
    /// Has no node, because a snapshot is the same on every master.
    identity: LogIdentity,
    newest: Arc<Mutex<Option<SnapshotMeta>>>,
}

impl SnapshotDir {
    /// Removes unfinished snapshots, and reads the newest one.
    pub(crate) fn open(dir: &Path, cluster: Uuid) -> Result<(Self, Option<Content>), StoreError> {
        let failed = || StoreError::io("read the directory", dir);
        for entry in std::fs::read_dir(dir).map_err(failed())? {
            let entry = entry.map_err(failed())?;
            if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
                std::fs::remove_file(entry.path()).map_err(StoreError::io("remove", &entry.path()))?;
            }
        }
        let identity = LogIdentity { cluster, node: 0 };
        let path = dir.join(NAME);
        let content = files::read_with_checksum(&path, KIND, Some(identity))?;
        let content = content.map(|content| decode(&path, &content)).transpose()?;
        let newest = content.as_ref().map(|content| content.meta.clone());
        Ok((Self { dir: dir.to_owned(), identity, newest: Arc::new(Mutex::new(newest)) }, content))
    }

    /// Writes a snapshot. It becomes the newest one, unless a newer one was installed in the meantime.
    pub(crate) fn write(&self, meta: &SnapshotMeta, state: &ClusterState) -> Result<(), StoreError> {
        let started = Instant::now();
        let content = encode(meta, state);
        let unfinished = self.unfinished();
        files::write_with_checksum(&unfinished.0, KIND, self.identity, &content)?;
        metrics::SNAPSHOT.observe_duration([], started.elapsed());
        self.replace(&unfinished, meta)
    }

    /// The bytes of a snapshot file, which is not written.
    pub(crate) fn in_memory(&self, meta: &SnapshotMeta, state: &ClusterState) -> Vec<u8> {
        let mut content = encode(meta, state);
        content.splice(..0, files::header_line(KIND, self.identity, &content));
        content
    }

    /// Whether the master writes to its reserve, or the next snapshot would not fit.
    pub(crate) fn is_disk_full(&self) -> bool {
        // The next snapshot is about as large as the last one, and is written beside it.
        let needed = self.dir.join(NAME).metadata().map_or(0, |file| file.len());
        let is_tight = |space: drover_files::space::Space| space.total_bytes - space.used_bytes < needed;
        drover_files::reserve::is_in_use(&self.dir) || drover_files::space::Space::of(&self.dir).is_ok_and(is_tight)
    }

    /// Opens the newest snapshot, if there is one.
    pub(crate) fn newest(&self) -> Result<Option<Snapshot>, StoreError> {
        let newest = self.newest.lock().expect("nothing panics while it holds this");
        let Some(meta) = newest.clone() else { return Ok(None) };
        let path = self.dir.join(NAME);
        let file = File::open(&path).map_err(StoreError::io("open", &path))?;
        Ok(Some(Snapshot { meta, snapshot: SnapshotFile { file, received: None } }))
    }

    /// Creates an empty file for a snapshot that is received.
    pub(crate) fn incoming(&self) -> Result<(File, Unfinished), StoreError> {
        let unfinished = self.unfinished();
        let file = File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(&unfinished.0);
        Ok((file.map_err(StoreError::io("make", &unfinished.0))?, unfinished))
    }

    /// Syncs, checks and decodes a received snapshot.
    pub(crate) fn receive(&self, file: File, unfinished: Unfinished) -> Result<Snapshot, StoreError> {
        file.sync_all().map_err(StoreError::io("sync", &unfinished.0))?;
        let Content { meta, state } = self.read(&file, &unfinished.0)?;
        Ok(Snapshot { meta, snapshot: SnapshotFile { file, received: Some((Box::new(state), unfinished)) } })
    }

    /// Makes another master's snapshot the newest one. Returns its state.
    pub(crate) fn install(&self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> Result<ClusterState, StoreError> {
        let Some((state, unfinished)) = snapshot.received else {
            // Only openraft's test suite passes a file from another master's directory.
            let Content { state, .. } = self.read(&snapshot.file, Path::new(NAME))?;
            return self.write(meta, &state).map(|()| state);
        };
        self.replace(&unfinished, meta).map(|()| *state)
    }

    fn read(&self, mut file: &File, path: &Path) -> Result<Content, StoreError> {
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(0)).and_then(|_| file.read_to_end(&mut bytes)).map_err(StoreError::io("read", path))?;
        decode(path, &files::parse_with_checksum(path, bytes, KIND, Some(self.identity))?)
    }

    fn unfinished(&self) -> Unfinished {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Unfinished(self.dir.join(format!("{UNFINISHED}{}", NEXT.fetch_add(1, Ordering::Relaxed))))
    }

    fn replace(&self, Unfinished(path): &Unfinished, meta: &SnapshotMeta) -> Result<(), StoreError> {
        let mut newest = self.newest.lock().expect("nothing panics while it holds this");
        if newest.as_ref().is_some_and(|newest| newest.last_log_id > meta.last_log_id) {
            return Ok(());
        }
        let target = self.dir.join(NAME);
        let moved = std::fs::rename(path, &target).and_then(|()| drover_files::sync_parent(&target));
        moved.map_err(StoreError::io("replace", &target))?;
        *newest = Some(meta.clone());
        Ok(())
    }
}

fn encode(meta: &SnapshotMeta, state: &ClusterState) -> Vec<u8> {
    let metadata = Metadata { state_version: state.version.0, meta: meta.clone().into() };
    let mut content = drover_core::model::json::to_vec(&metadata);
    content.push(b'\n');
    serde_json::to_writer(&mut content, state).expect("plain data can be encoded");
    content
}

fn decode(path: &Path, content: &[u8]) -> Result<Content, StoreError> {
    #[derive(Deserialize)]
    struct Version {
        state_version: u32,
    }
    let unreadable = |error: serde_json::Error| StoreError::corrupt(path, 0, error.to_string());
    let line = content.iter().position(|byte| *byte == b'\n');
    let line = line.ok_or_else(|| StoreError::corrupt(path, 0, "the metadata are missing"))?;
    // The version first: the metadata of a later version may have other fields.
    let Version { state_version } = serde_json::from_slice(&content[..line]).map_err(unreadable)?;
    check_supported(state_version).map_err(|too_new| StoreError::TooNew { path: path.to_owned(), too_new })?;
    let metadata: Metadata = serde_json::from_slice(&content[..line]).map_err(unreadable)?;
    let mut state: ClusterState = serde_json::from_slice(&content[line + 1..]).map_err(unreadable)?;
    state.rebuild_indexes();
    let StoredMeta { last_log_id, last_membership, .. } = metadata.meta;
    Ok(Content { meta: SnapshotMeta { last_log_id, last_membership }, state })
}
