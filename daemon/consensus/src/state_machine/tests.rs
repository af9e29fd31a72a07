//! openraft's own test suite, run on drover's log store and state machine.

use drover_core::state::{ClusterVersion, STATE_VERSION};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use uuid::Uuid;

use super::*;
use crate::files::{LogIdentity, StoreError};
use crate::log::{self, LogStore};
use crate::wal;

struct Stores;

impl StoreBuilder<Types, LogStore, StateMachine, tempfile::TempDir> for Stores {
    async fn build(&self) -> Result<(tempfile::TempDir, LogStore, StateMachine), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let identity = LogIdentity { cluster: Uuid::from_u128(1), node: 2 };
        log::create(dir.path(), identity).unwrap();
        let lock = wal::lock(dir.path()).unwrap();
        let (log, _ended) = log::open(dir.path(), identity, lock, 1000).unwrap();
        let (snapshots, newest) = SnapshotDir::open(dir.path(), identity.cluster).unwrap();
        let (machine, _shared) = StateMachine::new(snapshots, newest, 100, Arc::new(|_| ()));
        Ok((dir, log, machine))
    }
}

#[test]
fn a_snapshot_is_of_the_clusters_version_and_a_later_one_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let open = || SnapshotDir::open(dir.path(), Uuid::from_u128(1));
    let at = |version| {
        let mut state = ClusterState::default();
        state.version = ClusterVersion(version);
        state
    };
    open().unwrap().0.write(&SnapshotMeta::default(), &at(1)).unwrap();
    let text = std::fs::read_to_string(dir.path().join("snapshot")).unwrap();
    assert!(text.contains(r#""state_version":1,"#), "{text}");
    assert_eq!(open().unwrap().1.unwrap().state, at(1));
    open().unwrap().0.write(&SnapshotMeta::default(), &at(STATE_VERSION + 1)).unwrap();
    let error = open().err().unwrap();
    assert!(matches!(error, StoreError::TooNew { too_new, .. } if too_new.0 == STATE_VERSION + 1), "{error}");
}

#[tokio::test]
async fn a_snapshot_is_postponed_while_it_would_not_fit() {
    let (dir, _log, mut machine) = Stores.build().await.unwrap();
    machine.try_create_snapshot_builder(false).await.unwrap().build_snapshot().await.unwrap();
    let file = std::fs::File::options().write(true).open(dir.path().join("snapshot")).unwrap();
    // The file is sparse, so it takes no space.
    file.set_len(drover_files::space::Space::of(dir.path()).unwrap().total_bytes).unwrap();
    assert!(machine.try_create_snapshot_builder(false).await.is_none());
    assert!(machine.try_create_snapshot_builder(true).await.is_some());
    file.set_len(100).unwrap();
    assert!(machine.try_create_snapshot_builder(false).await.is_some());
}

#[tokio::test]
async fn the_store_is_what_openraft_expects() {
    Suite::test_all(Stores).await.unwrap();
}
