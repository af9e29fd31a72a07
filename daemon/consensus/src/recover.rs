//! Two kinds of start that an operator has to request, because drover cannot know what happened to the other masters or to other copies of
//! the log directory:
//!
//! - `drover cluster recover`: a majority of the masters is lost permanently. This master becomes the only member, with the content of its
//!   log. Agents accept its assignments even if an earlier leader sent newer ones. The lost masters are rejected if they come back.
//! - `drover cluster accept-copy`: the log directory was moved, and there is no newer copy.
//!
//! Both commands write a file into the log directory, and the next start handles and removes it. Without that file, a master does not start
//! from a copy: the copy may lack votes and entries that this master has acknowledged. The file is also removed when there is a leader again:
//! the masters that seemed lost are back, and the next start may have another reason, such as an upgrade.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use drover_core::model::cluster::feature::Feature;
use drover_core::model::volumes::backup::BackupChange;
use drover_core::state::{ClusterState, ClusterVersion, Command};
use openraft::{EntryPayload, Membership};
use serde::Deserialize;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::files::{self, LogIdentity, StoreError};
use crate::leadership::Leadership;
use crate::snapshot::{Content, SnapshotDir};
use crate::types::{Master, MasterNode, SnapshotMeta, StoredMembership};
use crate::{log, wal};

/// Name of the file that `drover cluster recover` and `drover cluster accept-copy` write.
const REQUEST: &str = "recover";

/// Name of the file with the [`file_id`] of the log. The log file of a copy has another id.
const LOCATION: &str = "place";

/// Number of entries in memory at a time. Each may have megabytes.
const ENTRIES_PER_READ: usize = 32;

/// A recovery keeps the cluster version, so that the masters can still return to the previous release. But below this one, the lost masters
/// would not be rejected, used join tokens would be valid again, or agents that are newer than the state would ignore their assignments.
const VERSION_MIN: ClusterVersion = ClusterVersion(Feature::FirstGeneration.version());

/// What an operator requests for the next start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) struct Request {
    /// Whether this master becomes the only member.
    pub(crate) alone: bool,
    /// Whether the cluster then is a rehearsal.
    #[serde(default)]
    pub(crate) rehearsal: bool,
    /// Whether it then is sealed.
    #[serde(default)]
    pub(crate) sealed: bool,
}

pub(crate) fn read_request(dir: &Path) -> Result<Option<Request>, StoreError> {
    let path = dir.join(REQUEST);
    match std::fs::read(&path) {
        Ok(text) => serde_json::from_slice(&text).map(Some).map_err(|error| StoreError::corrupt(&path, 0, error.to_string())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io("read", &path)(error)),
    }
}

/// Cancels a requested recovery whenever there is a leader.
pub(crate) async fn cancel_when_led(dir: PathBuf, mut leadership: watch::Receiver<Leadership>, stop: CancellationToken) {
    let cancel = async {
        while leadership.wait_for(|known| known.leader.is_some()).await.is_ok() {
            match tokio::fs::remove_file(dir.join(REQUEST)).await {
                Ok(()) => {
                    tracing::warn!("cancelled the recovery that `drover cluster recover` requested, because there is a leader")
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    tracing::error!(%error, "cannot remove the request of `drover cluster recover` from {}", dir.display())
                }
            }
            if leadership.wait_for(|known| known.leader.is_none()).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = cancel => {}
        () = stop.cancelled() => {}
    }
}

pub(crate) fn remove_request(dir: &Path) -> Result<(), StoreError> {
    let path = dir.join(REQUEST);
    std::fs::remove_file(&path).and_then(|()| drover_files::sync_parent(&path)).map_err(StoreError::io("remove", &path))
}

/// Checks that the directory is not a copy, unless a copy is accepted.
pub(crate) fn check_location(dir: &Path, identity: LogIdentity, is_copy_accepted: bool) -> Result<(), StoreError> {
    let (file, location) = (dir.join(log::LOG_MARKER), dir.join(LOCATION));
    let current = file_id(&file).map_err(StoreError::io("read the metadata of", &file))?;
    match files::read_with_checksum(&location, "place", Some(identity))? {
        Some(id) if id == current.as_bytes() => Ok(()),
        Some(_) if !is_copy_accepted => Err(StoreError::Copied { dir: dir.to_owned() }),
        _ => files::write_with_checksum(&location, "place", identity, current.as_bytes()),
    }
}

/// The inode number and creation time of a file. File systems reuse the inode numbers of deleted files.
fn file_id(file: &Path) -> io::Result<String> {
    let metadata = std::fs::metadata(file)?;
    // Some file systems have no creation time.
    let created = metadata.created().ok().and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok()).unwrap_or_default();
    Ok(format!("{} {}", metadata.ino(), created.as_nanos()))
}

/// Makes this master the only member of the cluster, and writes a snapshot with the content of its log. Safe to repeat after a crash.
///
/// The last entries of the log may not have been committed. They are applied too, because no other master can tell any more.
pub(crate) fn become_only_member(
    dir: &Path,
    identity: LogIdentity,
    local: &Master,
    request: Request,
) -> Result<(), StoreError> {
    let (snapshots, newest) = SnapshotDir::open(dir, identity.cluster)?;
    let Content { meta, mut state } =
        newest.unwrap_or_else(|| Content { meta: SnapshotMeta::default(), state: ClusterState::default() });
    let (mut last, mut nodes) = (meta.last_log_id, nodes_of(&meta.last_membership));
    let (_vote, purged) = log::read_vote_and_purged(dir, identity)?;
    let wal::Opened { locations, .. } = wal::Wal::open(dir, identity, log::first_kept(dir, purged)?, wal::SEGMENT_BYTES)?;
    let locations: Vec<_> = locations.into_iter().collect();
    for locations in locations.chunks(ENTRIES_PER_READ) {
        for bytes in wal::read(locations)? {
            let entry = log::decode(dir, &bytes)?;
            if Some(entry.log_id) <= last {
                continue;
            }
            if entry.log_id.index != last.map_or(0, |last| last.index + 1) {
                return Err(StoreError::Gap { dir: dir.to_owned() });
            }
            last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(membership) => nodes = nodes_of(&StoredMembership::new(last, membership)),
                EntryPayload::Normal(payload) => {
                    for command in &payload.batch.take_commands() {
                        // A command that was rejected is rejected again.
                        let _applied = state.apply(command);
                    }
                }
            }
        }
    }
    let at = clock::now();
    let lost: Vec<String> = nodes.keys().filter(|id| **id != local.id).map(ToString::to_string).collect();
    let version_min = if request.sealed { ClusterVersion(Feature::Egress.version()) } else { VERSION_MIN };
    if state.version < version_min {
        tracing::warn!(
            from = state.version.0,
            to = version_min.0,
            "raising the cluster version, because a recovery needs that"
        );
        let _raised = state.apply(&Command::RaiseVersion { to: version_min, at });
    }
    let _recovered = state.apply(&Command::RecoverCluster { lost: lost.clone(), at });
    if request.rehearsal {
        let _started = state.apply(&Command::ChangeBackups { change: Box::new(BackupChange::Rehearse), at });
    }
    if request.sealed {
        let sealed = state.apply(&Command::ChangeBackups { change: Box::new(BackupChange::Seal), at }).result;
        sealed.map_err(|why| StoreError::corrupt(dir, 0, format!("the cluster cannot be sealed: {why}")))?;
    }
    // This master may itself have been removed earlier.
    state.removed.remove(&local.id.to_string());
    let node = MasterNode { name: local.name.clone(), address: local.address.clone() };
    let alone = Membership::new(vec![[local.id].into()], BTreeMap::from([(local.id, node)])).expect("the voter has a node");
    let last_membership = StoredMembership::new(last, alone);
    snapshots.write(&SnapshotMeta { last_log_id: last, last_membership }, &state)?;
    // These changes of the state are in no log entry, so new masters have to start from the snapshot.
    if let Some(last) = last {
        log::restart_after(dir, identity, last)?;
    }
    tracing::warn!(entry = last.map(|last| last.index), ?lost, "this master is now the only member, as an operator requested");
    Ok(())
}

fn nodes_of(membership: &StoredMembership) -> BTreeMap<u64, MasterNode> {
    membership.nodes().map(|(id, node)| (*id, node.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_with_the_inode_number_of_the_original_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let identity = LogIdentity { cluster: uuid::Uuid::from_u128(1), node: 2 };
        log::create(dir, identity).unwrap();
        check_location(dir, identity, false).unwrap();
        check_location(dir, identity, false).unwrap();
        let current = file_id(&dir.join(log::LOG_MARKER)).unwrap();
        let earlier = format!("{} 1", current.split(' ').next().unwrap());
        files::write_with_checksum(&dir.join(LOCATION), "place", identity, earlier.as_bytes()).unwrap();
        assert!(matches!(check_location(dir, identity, false), Err(StoreError::Copied { .. })));
        check_location(dir, identity, true).unwrap();
        check_location(dir, identity, false).unwrap();
    }
}
