//! Backups of a cluster in one file: its authority, and the replicated state.
//!
//! ```text
//! {"format":1,"certificate":"…","key":"…"}    the authority
//! …                                           snapshot of the replicated state, in the masters' format
//! 3f9a…                                       SHA-256 of everything above, in hexadecimal
//! ```
//!
//! With a backup, one can join the cluster as any node. A restored cluster has one master with a new identity. If a previous
//! master returns, it is rejected.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::authority::AuthorityError;
use crate::directory::{self, Credentials, Error as DirectoryError};
use crate::identity::{self, Identity, Role};
use crate::sealing::SealingKey;
use crate::{Authority, files, sha256_hex};

const FORMAT: u32 = 1;

/// Length of the checksum in hexadecimal.
const CHECKSUM: usize = 64;

/// Paths below a master's data directory, from which `drover_consensus` starts.
const RAFT: &str = "master/raft";
const SNAPSHOT: &str = "snapshot";
const RECOVER: &str = "recover";
/// Exists after a master has started with this directory.
const LOG: &str = "raft.json";

/// The file below a data directory from which a master fills its history at its start, with a piece in each line.
pub const RESTORED_HISTORY: &str = "master/restored-history";

/// The file below a data directory with the address and the credentials from which the master was restored, until it has proposed them.
pub const RESTORED_DESTINATION: &str = "master/restored-destination";

/// Why a backup could not be written, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is not a backup, or is incomplete.
    #[error("{path} is not a complete backup of a cluster: {what}")]
    Corrupt {
        /// Path of the file.
        path: PathBuf,
        /// What is wrong.
        what: String,
    },
    /// The snapshot is invalid, or belongs to another cluster.
    #[error(
        "the response is not a snapshot of the cluster to which this machine belongs: use a master of that cluster (--addr)"
    )]
    OtherCluster,
    /// The directory contains the state of another master.
    #[error("{dir} contains the state of a master: stop droverd-master, and move the directory away")]
    DirectoryInUse {
        /// Path of the directory.
        dir: PathBuf,
    },
    /// An error of the identity or of a file.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
}

#[derive(Serialize, Deserialize)]
struct Head {
    format: u32,
    certificate: String,
    key: String,
}

/// The first line of a backup.
pub(crate) fn head_of(authority: &Authority) -> Vec<u8> {
    let head = Head { format: FORMAT, certificate: authority.certificate_pem().to_owned(), key: authority.key_pem() };
    let mut bytes = serde_json::to_vec(&head).expect("plain data can be encoded");
    bytes.push(b'\n');
    bytes
}

/// The cluster of a snapshot, from its header.
fn cluster_of(snapshot: &[u8]) -> Option<uuid::Uuid> {
    #[derive(Deserialize)]
    struct Seal {
        owner: Owner,
    }
    #[derive(Deserialize)]
    struct Owner {
        cluster: uuid::Uuid,
    }
    let seal: Seal = serde_json::from_slice(snapshot.split(|byte| *byte == b'\n').next()?).ok()?;
    Some(seal.owner.cluster)
}

/// Whether a snapshot has secrets. Their [key](crate::sealing) is not part of it.
pub fn has_secrets(snapshot: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct State {
        secrets: Option<serde::de::IgnoredAny>,
    }
    // The state omits an empty table.
    serde_json::from_slice::<State>(state_of(snapshot)).is_ok_and(|state| state.secrets.is_some())
}

/// The state follows the header and the metadata.
fn state_of(snapshot: &[u8]) -> &[u8] {
    snapshot.splitn(3, |byte| *byte == b'\n').nth(2).unwrap_or_default()
}

/// Writes a backup that only this user can read. The file is replaced atomically. `credentials` are those of a master.
pub fn write(path: &Path, credentials: &Credentials, snapshot: &[u8]) -> Result<(), BackupError> {
    let authority = credentials.load_authority()?;
    if cluster_of(snapshot) != Some(authority.cluster()) {
        return Err(BackupError::OtherCluster);
    }
    let mut bytes = head_of(&authority);
    bytes.extend_from_slice(snapshot);
    let checksum = sha256_hex(&bytes);
    bytes.extend_from_slice(checksum.as_bytes());
    Ok(files::write_own(path, &bytes).map_err(directory::io_error("write", path))?)
}

/// A valid backup.
pub struct Backup {
    authority: Authority,
    bytes: Vec<u8>,
    snapshot_at: usize,
    /// The keys of its secrets, if it has them.
    pub keys: Vec<SealingKey>,
    /// A file with its history, in the file system of the data directory. The restore moves it to [`RESTORED_HISTORY`].
    pub history: Option<PathBuf>,
    /// The content of [`RESTORED_DESTINATION`], if it was read from a destination.
    pub destination: Option<Vec<u8>>,
    /// Whether the restored cluster is a rehearsal.
    pub is_rehearsal: bool,
    /// Whether its tasks reach nothing outside it.
    pub is_sealed: bool,
}

impl Backup {
    /// Reads and validates a backup.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        let corrupt = |what: &str| BackupError::Corrupt { path: path.to_owned(), what: what.to_owned() };
        let mut bytes = std::fs::read(path).map_err(directory::io_error("read", path))?;
        let end = bytes.len().checked_sub(CHECKSUM).ok_or_else(|| corrupt("it is too short"))?;
        if sha256_hex(&bytes[..end]).as_bytes() != &bytes[end..] {
            return Err(corrupt("the checksum is wrong"));
        }
        bytes.truncate(end);
        Self::parse(bytes, path)
    }

    /// Validates a backup without its checksum. `path` is for errors.
    pub fn parse(bytes: Vec<u8>, path: &Path) -> Result<Self, BackupError> {
        let corrupt = |what: &str| BackupError::Corrupt { path: path.to_owned(), what: what.to_owned() };
        let line = bytes.iter().position(|byte| *byte == b'\n').ok_or_else(|| corrupt("the authority is missing"))?;
        let head: Head = serde_json::from_slice(&bytes[..line]).map_err(|error| corrupt(&error.to_string()))?;
        if head.format != FORMAT {
            return Err(corrupt(&format!("its format is {}, and this version of drover supports {FORMAT}", head.format)));
        }
        let authority = Authority::from_pem(&head.certificate, &head.key);
        let authority = authority.map_err(|error: AuthorityError| corrupt(&error.to_string()))?;
        Ok(Self {
            authority,
            bytes,
            snapshot_at: line + 1,
            keys: Vec::new(),
            history: None,
            destination: None,
            is_rehearsal: false,
            is_sealed: false,
        })
    }

    /// Id of the cluster.
    pub fn cluster(&self) -> uuid::Uuid {
        self.authority.cluster()
    }

    /// The cluster addresses of its masters.
    pub fn masters(&self) -> Vec<String> {
        self.of_masters("address")
    }

    /// The names of its masters.
    pub fn master_names(&self) -> Vec<String> {
        self.of_masters("name")
    }

    /// The replicated state, as JSON.
    pub fn state(&self) -> &[u8] {
        state_of(&self.bytes[self.snapshot_at..])
    }

    fn of_masters(&self, member: &str) -> Vec<String> {
        let line = self.bytes[self.snapshot_at..].split(|byte| *byte == b'\n').nth(1).unwrap_or_default();
        let metadata: serde_json::Value = serde_json::from_slice(line).unwrap_or_default();
        let masters = metadata["meta"]["last_membership"]["membership"]["nodes"].as_object().into_iter().flatten();
        masters.filter_map(|(_, master)| master[member].as_str()).map(str::to_owned).collect()
    }

    /// Whether it [has secrets](has_secrets).
    pub fn has_secrets(&self) -> bool {
        has_secrets(&self.bytes[self.snapshot_at..])
    }

    /// Makes this machine the only master of the cluster, from its next start on. Until then this can be repeated, also with
    /// another backup; the identity stays the same.
    pub fn restore(&self, data_dir: &Path, name: &str, advertise: &str) -> Result<Identity, BackupError> {
        identity::check_name(name).map_err(DirectoryError::from)?;
        if let Some(agent) = directory::identity(data_dir, Role::Agent)?.filter(|agent| agent.cluster != self.cluster()) {
            return Err(directory::exists_error(data_dir, agent).into());
        }
        let dir = data_dir.join(RAFT);
        let was_restored = match directory::identity(data_dir, Role::Master)? {
            Some(master) if !master.has_log && !master.bootstrap && master.cluster == self.cluster() && master.name == name => {
                true
            }
            Some(master) => return Err(directory::exists_error(data_dir, master).into()),
            None if dir.join(LOG).exists() => return Err(BackupError::DirectoryInUse { dir }),
            None => false,
        };
        files::create_dir(&dir).map_err(directory::io_error("make the directory", &dir))?;
        let snapshot = dir.join(SNAPSHOT);
        files::write_atomically(&snapshot, &self.bytes[self.snapshot_at..]).map_err(directory::io_error("write", &snapshot))?;
        write_request(
            data_dir,
            &serde_json::json!({ "alone": true, "rehearsal": self.is_rehearsal, "sealed": self.is_sealed }),
        )?;
        self.keys.iter().try_for_each(|key| key.store(data_dir))?;
        if let Some(destination) = &self.destination {
            let file = data_dir.join(RESTORED_DESTINATION);
            files::write_atomically(&file, destination).map_err(directory::io_error("write", &file))?;
        }
        if let Some(file) = &self.history {
            let target = data_dir.join(RESTORED_HISTORY);
            let hand_over = |owner: std::fs::Metadata| match std::fs::metadata(file)?.uid() == owner.uid() {
                true => Ok(()),
                false => std::os::unix::fs::lchown(file, Some(owner.uid()), Some(owner.gid())),
            };
            std::fs::metadata(&dir)
                .and_then(hand_over)
                .and_then(|()| std::fs::rename(file, &target))
                .map_err(directory::io_error("write", &target))?;
        }
        directory::inherit_owner(&dir).map_err(directory::io_error("hand over", &dir))?;
        if was_restored {
            // The other backup may have had another authority.
            let (own, ca) = (Credentials::load(data_dir, Role::Master)?.with_address(advertise)?, &self.authority);
            let (certificate, key) = ca.issue(&own.identity.peer(), &own.hosts()).map_err(DirectoryError::from)?;
            own.replace(&certificate, &key, Some(ca.certificate_pem()), Some(&ca.key_pem()))?;
            return Ok(own.identity);
        }
        // This must be the last step, because the daemon starts once the identity exists.
        let master = directory::new_master(self.cluster(), name, advertise);
        directory::issue_into(data_dir, &self.authority, &master)?;
        Ok(master)
    }
}

/// Requests recovery at the master's next start: the master then accepts that its directory is a copy, and with `alone`,
/// continues without the other masters.
pub fn request_recovery(data_dir: &Path, alone: bool) -> Result<(), BackupError> {
    write_request(data_dir, &serde_json::json!({ "alone": alone }))
}

fn write_request(data_dir: &Path, request: &serde_json::Value) -> Result<(), BackupError> {
    let (mark, text) = (data_dir.join(RAFT).join(RECOVER), request.to_string());
    Ok(files::write_atomically(&mark, text.as_bytes()).map_err(directory::io_error("write", &mark))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    /// A snapshot, as far as it is relevant for backups.
    fn snapshot(cluster: uuid::Uuid, content: &str) -> Vec<u8> {
        format!("{}\n{content}", serde_json::json!({ "kind": "snapshot", "owner": { "cluster": cluster, "node": 0 } })).into()
    }

    /// Creates a master's data directory, and in it a backup with this content. Returns the directory and the path of the
    /// backup.
    fn backup(content: &str) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let cluster = directory::init_cluster(dir.path(), "n1", "n1:7071", false).unwrap().cluster;
        let path = dir.path().join("backup");
        write(&path, &Credentials::load(dir.path(), Role::Master).unwrap(), &snapshot(cluster, content)).unwrap();
        (dir, path)
    }

    #[test]
    fn a_restored_cluster_has_a_new_master() {
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let first = directory::init_cluster(old.path(), "n1", "n1:7071", false).unwrap();
        let path = old.path().join("backup");
        let state = snapshot(first.cluster, "some\nstate");
        write(&path, &Credentials::load(old.path(), Role::Master).unwrap(), &state).unwrap();

        let backup = Backup::read(&path).unwrap();
        assert!(matches!(
            backup.restore(old.path(), "n1", "n1:7071"),
            Err(BackupError::Directory(DirectoryError::Exists { .. }))
        ));
        let restored = backup.restore(new.path(), "n1", "n1:7071").unwrap();
        assert_eq!((restored.cluster, restored.bootstrap), (first.cluster, false));
        assert_ne!(restored.id, first.id, "the lost master may return");
        assert_eq!(backup.restore(new.path(), "n1", "n1:7071").unwrap(), restored, "restoring can be repeated");
        assert_eq!(std::fs::read(new.path().join("master/raft/snapshot")).unwrap(), state);
        assert!(new.path().join("master/raft/recover").exists());
        Credentials::load(new.path(), Role::Master).unwrap().load_authority().unwrap();
    }

    #[test]
    fn an_incomplete_backup_is_rejected() {
        let (_dir, path) = backup("state");
        let whole = std::fs::read(&path).unwrap();
        for cut in [0, 10, CHECKSUM, whole.len() / 2, whole.len() - 1] {
            std::fs::write(&path, &whole[..cut]).unwrap();
            assert!(matches!(Backup::read(&path), Err(BackupError::Corrupt { .. })), "cut at {cut}");
        }
    }

    #[test]
    fn until_the_master_has_started_another_backup_can_be_restored() {
        let (old, path) = backup("of yesterday");
        let credentials = Credentials::load(old.path(), Role::Master).unwrap();
        let new = tempfile::tempdir().unwrap();
        let restored = Backup::read(&path).unwrap().restore(new.path(), "n1", "n1:7071").unwrap();
        let newer = snapshot(credentials.identity.cluster, "of today");
        write(&path, &credentials, &newer).unwrap();
        assert_eq!(Backup::read(&path).unwrap().restore(new.path(), "n1", "n1:7071").unwrap(), restored);
        assert_eq!(std::fs::read(new.path().join("master/raft/snapshot")).unwrap(), newer);
    }

    #[test]
    fn the_snapshot_of_another_cluster_is_rejected() {
        let (dir, path) = backup("state");
        let credentials = Credentials::load(dir.path(), Role::Master).unwrap();
        std::fs::remove_file(&path).unwrap();
        for other_snapshot in [snapshot(uuid::Uuid::nil(), "state"), b"502 Bad Gateway".to_vec()] {
            assert!(matches!(write(&path, &credentials, &other_snapshot), Err(BackupError::OtherCluster)));
            assert!(!path.exists());
        }
    }

    /// The owner of the directory may be a user whose tasks run on this machine.
    #[test]
    fn only_the_writer_can_read_a_backup_in_any_directory() {
        let (dir, path) = backup("before");
        let credentials = Credentials::load(dir.path(), Role::Master).unwrap();
        let directory = dir.path().join("place");
        std::fs::create_dir(&directory).unwrap();
        let is_root = std::fs::metadata(&directory).unwrap().uid() == 0;
        if is_root {
            std::os::unix::fs::chown(&directory, Some(12345), None).unwrap();
        }
        // Created by an attacker, and open.
        std::fs::write(directory.join("backup.new"), "").unwrap();
        let mut trap = std::fs::File::open(directory.join("backup.new")).unwrap();
        write(&directory.join("backup"), &credentials, &snapshot(credentials.identity.cluster, "state")).unwrap();
        assert_eq!(std::io::read_to_string(&mut trap).unwrap(), "");
        let written = std::fs::metadata(directory.join("backup")).unwrap();
        assert_eq!((written.mode() & 0o777, written.uid()), (0o600, std::fs::metadata(&path).unwrap().uid()));
    }
}
