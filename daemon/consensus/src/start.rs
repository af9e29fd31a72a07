//! Starts consensus: locks the directory, reads the log and the newest snapshot, starts the tasks.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use drover_pki::{Credentials, PeerIdentity};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use openraft::storage::RaftLogStorage;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::catch_up::CatchUp;
use crate::files::{self, LogIdentity, StoreError};
use crate::handle::{Consensus, Inner};
use crate::log::LogStore;
use crate::network::Network;
use crate::progress::Observer;
use crate::propose::Proposer;
use crate::removal::{self, VoterMarker};
use crate::settings::Settings;
use crate::snapshot::SnapshotDir;
use crate::state_machine::{Raft, StateMachine};
use crate::types::{Master, MasterNode};
use crate::{fatal, leadership, log, promote, recover, view, wal};

/// Shortest time between two checks whether the size of the log calls for a snapshot.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Why consensus did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The log directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The identity cannot be written.
    #[error(transparent)]
    Identity(#[from] drover_pki::Error),
    /// The identity is an agent's, or has no advertised address.
    #[error("consensus needs a master's identity with an advertised address, and got that of {0}")]
    NotAMaster(PeerIdentity),
    /// openraft rejects the combination of heartbeat interval and election timeout.
    #[error("the heartbeat interval and the election timeout do not fit together")]
    Settings(#[from] openraft::ConfigError),
    /// openraft did not start.
    #[error("consensus cannot start")]
    Core(#[source] Box<dyn std::error::Error + Send + Sync>),
}

fn core_error(error: impl std::error::Error + Send + Sync + 'static) -> StartError {
    StartError::Core(Box::new(error))
}

impl Consensus {
    /// Opens the log in `dir`, or creates it at the first start of this master, and starts to take part in consensus.
    ///
    /// The master that creates the cluster bootstraps it with itself as the only member. Every other master waits until the leader has
    /// added it, so its cluster listener has to run. `credentials` records that this identity has a log.
    pub async fn start(
        settings: Settings,
        credentials: &mut Credentials,
        dir: &Path,
        observer: Observer,
    ) -> Result<Self, StartError> {
        let config = settings.raft_config()?;
        let identity = &credentials.identity;
        let (Some(id), Some(address)) = (identity.master_id(), identity.advertise.clone()) else {
            return Err(StartError::NotAMaster(identity.peer()));
        };
        let local = Master { id, name: identity.name.clone(), address };
        let log_identity = LogIdentity { cluster: identity.cluster, node: id };
        let lock = prepare_dir(dir, log_identity, credentials, &local)?;
        let reserve = drover_files::reserve::Reserve::keep(dir);

        let raft_dir = dir.to_owned();
        let opened = tokio::task::spawn_blocking(move || -> Result<_, StoreError> {
            let snapshots = SnapshotDir::open(&raft_dir, log_identity.cluster)?;
            Ok((log::open(&raft_dir, log_identity, lock, wal::SEGMENT_BYTES)?, snapshots))
        });
        let ((mut log, log_closed), (snapshots, newest)) = opened.await.map_err(core_error)??;
        let log_state = log.get_log_state().await.map_err(core_error)?;
        let snapshot_end = newest.as_ref().and_then(|newest| newest.meta.last_log_id);
        if log_state.last_purged_log_id > snapshot_end {
            return Err(StoreError::Gap { dir: dir.to_owned() }.into());
        }
        if let Some(end) = snapshot_end {
            log.continue_after(end).await.map_err(core_error)?;
        }
        let (state_machine, shared) = StateMachine::new(snapshots.clone(), newest, settings.events_buffered, observer);
        let network = Network::new(credentials.clone(), settings);
        let raft = Raft::new(id, Arc::new(config), network.clone(), log.clone(), state_machine).await.map_err(core_error)?;
        network.set_metrics(raft.metrics());
        if credentials.identity.bootstrap {
            bootstrap(&raft, &local).await?;
        }
        // openraft replies only after its first metrics. Until then they list no members, and a voter would ask to be added. If
        // this fails, `fatal::watch` reports it.
        raft.is_initialized().await.ok();

        let stop = CancellationToken::new();
        let tracker = TaskTracker::new();
        tracker.spawn(snapshot_by_size(log, raft.clone(), settings.snapshot_every_bytes, stop.clone()));
        let proposer = Proposer::start(raft.clone(), shared.clone(), &settings, &tracker, stop.clone());
        let view = view::watch(&raft, settings.leader_timeout(), &tracker);
        let marker = VoterMarker::new(dir, log_identity);
        tracker.spawn(removal::watch(view.clone(), network.clone(), marker, stop.clone()));
        let is_handing_over = watch::Sender::new(false);
        let leadership =
            leadership::watch(&raft, &network, &settings, view.clone(), is_handing_over.subscribe(), &tracker, stop.clone());
        let catch_up = CatchUp::watch(&raft, shared.applied.subscribe(), &tracker, stop.clone());
        let writes = TaskTracker::new();
        writes.close();
        let unsupported_entry = watch::Sender::new(None);
        let fatal = fatal::watch(&raft, view.clone(), unsupported_entry.subscribe(), &tracker, stop.clone());
        removal::retire(raft.clone(), network.removed(), &tracker, stop.clone());
        tracker.spawn(recover::cancel_when_led(dir.to_owned(), leadership.clone(), stop.clone()));
        let inner = Inner {
            local,
            credentials: credentials.clone(),
            raft,
            network,
            shared,
            snapshots,
            proposer,
            view,
            leadership,
            catch_up,
            disk: crate::disk::Disk::watch(dir, reserve),
            is_handing_over,
            writes,
            fatal,
            membership_lock: tokio::sync::Mutex::new(()),
            no_vote_reason: Mutex::default(),
            settings,
            stop,
            tracker,
            unsupported_entry,
            log_closed: Mutex::new(Some(log_closed)),
        };
        let consensus = Self { inner: Arc::new(inner) };
        consensus.inner.tracker.spawn(promote::run(consensus.clone()));
        Ok(consensus)
    }
}

/// Locks the directory for this process. Checks that it holds this master's log, or creates the log if this master never had one.
fn prepare_dir(
    dir: &Path,
    log_identity: LogIdentity,
    credentials: &mut Credentials,
    local: &Master,
) -> Result<std::fs::File, StartError> {
    files::create_dir(dir)?;
    let lock = wal::lock(dir)?;
    if !log::exists(dir, log_identity)? {
        if credentials.identity.has_log {
            return Err(StoreError::Lost { dir: dir.to_owned() }.into());
        }
        log::create(dir, log_identity)?;
    }
    let request = recover::read_request(dir)?;
    recover::check_location(dir, log_identity, request.is_some())?;
    if let Some(request) = request {
        if request.alone {
            recover::become_only_member(dir, log_identity, local, request)?;
        }
        recover::remove_request(dir)?;
    }
    // After the log was created: a crash in between must not look like a lost log. Before the first vote: from then on a missing log
    // has to be noticed.
    credentials.update_identity(|identity| identity.has_log = true)?;
    Ok(lock)
}

async fn bootstrap(raft: &Raft, local: &Master) -> Result<(), StartError> {
    let node = MasterNode { name: local.name.clone(), address: local.address.clone() };
    match raft.initialize(BTreeMap::from([(local.id, node)])).await {
        Ok(()) => tracing::info!(master = %local.name, "created a new cluster"),
        // The log has entries: this is not the first start.
        Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => return Err(core_error(error)),
    }
    Ok(())
}

/// Triggers a snapshot whenever `bytes_max` bytes were appended. openraft only counts entries, and each may have megabytes.
async fn snapshot_by_size(log: LogStore, raft: Raft, bytes_max: u64, stop: CancellationToken) {
    let (mut metrics, mut at_last_snapshot) = (raft.metrics(), 0);
    loop {
        let appended = log.appended_bytes();
        if appended - at_last_snapshot > bytes_max {
            at_last_snapshot = appended;
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
        let changed = async {
            tokio::time::sleep(SIZE_CHECK_INTERVAL).await;
            metrics.changed().await
        };
        tokio::select! {
            changed = changed => if changed.is_err() { return },
            () = stop.cancelled() => return,
        }
    }
}
