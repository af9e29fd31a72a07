//! [`Consensus`], the handle that the rest of the master uses. Other modules add methods: members, versions, backups.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use drover_core::state::{ClusterState, Command, TooNew};
use drover_pki::Credentials;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::catch_up::CatchUp;
use crate::events::EventLog;
use crate::leadership::{Leader, Leadership};
use crate::network::Network;
use crate::propose::{Proposal, ProposeError, Proposer};
use crate::read_index::{ReadIndexError, read_index};
use crate::settings::Settings;
use crate::snapshot::SnapshotDir;
use crate::state_machine::{self, Raft};
use crate::types::{LogId, Master};
use crate::view::View;

/// How long [`Consensus::shutdown`] waits for the log to be closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// See [`Consensus::lost_predecessor`].
const PREDECESSOR_SILENCE_MAX: Duration = Duration::from_secs(3);

/// Term and indexes, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RaftMetrics {
    /// The current term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log_index: Option<u64>,
    /// Index of the last applied entry.
    pub applied_index: Option<u64>,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// Index of the last entry purged from the log.
    pub purged_index: Option<u64>,
    /// Whether the membership is between the two steps of a change, where a commit needs a majority of the old voters too.
    pub is_joint: bool,
}

/// A running master's consensus. Clones share everything.
#[derive(Clone)]
pub struct Consensus {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) local: Master,
    pub(crate) credentials: Credentials,
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    pub(crate) shared: Arc<state_machine::SharedState>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) disk: crate::disk::Disk,
    pub(crate) proposer: Proposer,
    pub(crate) view: watch::Receiver<View>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) catch_up: CatchUp,
    pub(crate) is_handing_over: watch::Sender<bool>,
    /// See [`Consensus::write_in_progress`]. It is closed, so that its `wait` returns whenever it is empty.
    pub(crate) writes: TaskTracker,
    pub(crate) fatal: watch::Receiver<Option<String>>,
    /// Held while the membership or the cluster's version is changed.
    pub(crate) membership_lock: tokio::sync::Mutex<()>,
    /// Why this master has no vote yet, as the other masters reported it. `None` if it has one, or has not asked yet.
    pub(crate) no_vote_reason: Mutex<Option<String>>,
    pub(crate) settings: Settings,
    pub(crate) stop: CancellationToken,
    pub(crate) tracker: TaskTracker,
    /// Set when another master sends an entry of a version that this build cannot read.
    pub(crate) unsupported_entry: watch::Sender<Option<TooNew>>,
    pub(crate) log_closed: Mutex<Option<oneshot::Receiver<()>>>,
}

impl std::fmt::Debug for Consensus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consensus").field("local", &self.inner.local).finish_non_exhaustive()
    }
}

impl Consensus {
    /// Id, name and address of this master.
    pub fn local_master(&self) -> &Master {
        &self.inner.local
    }

    /// Proposes one command. Returns the index of its entry once it is applied on this master.
    pub async fn propose(&self, command: Command) -> Result<u64, ProposeError> {
        self.propose_all(vec![command]).await.pop().unwrap_or(Err(ProposeError::Unavailable))
    }

    /// Proposes several commands in one entry. Each has its own result.
    pub async fn propose_all(&self, commands: Vec<Command>) -> Vec<Result<u64, ProposeError>> {
        self.submit(commands).results().await
    }

    /// As [`Consensus::propose_all`], but returns immediately. Later proposals follow these commands in the log.
    pub fn submit(&self, commands: Vec<Command>) -> Proposal {
        self.inner.proposer.submit(commands)
    }

    /// Waits, without a timeout, for an entry after all earlier proposals. If this returns `true`, each of them was applied or never
    /// will be, also one that was [unavailable](ProposeError::Unavailable).
    pub async fn flush(&self) -> bool {
        self.inner.proposer.flush().await
    }

    /// Reads this master's copy of the replicated state. No entry is applied until `look` returns, so it must be quick.
    pub fn read<T>(&self, look: impl FnOnce(&ClusterState) -> T) -> T {
        look(&self.inner.shared.read())
    }

    /// Clones this master's copy of the replicated state. Returns it after the index of the last applied entry.
    pub fn copy(&self) -> (u64, ClusterState) {
        self.inner.shared.copy()
    }

    /// Whether this master has applied all that was committed when it started. Until then its state, its events and its history may be
    /// much older than before the start, so nothing may be concluded from them. A leader has always caught up.
    pub fn has_caught_up(&self) -> bool {
        self.inner.catch_up.is_done() || self.inner.leadership.borrow().is_me
    }

    /// As [`Consensus::has_caught_up`], but waits for that for up to five seconds.
    pub async fn catches_up(&self) -> bool {
        if !self.has_caught_up() {
            self.inner.catch_up.wait().await;
        }
        self.has_caught_up()
    }

    /// The latest events, and subscriptions to new ones.
    pub fn events(&self) -> &EventLog {
        &self.inner.shared.events
    }

    /// Index of the last applied entry.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.inner.shared.applied.subscribe()
    }

    /// The leader that this master knows of.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// If this master has just been elected because the leader was silent: the name of that master, and for how long it has been. `None`
    /// after a handover, and after a longer time without a leader, in which the machine may have returned.
    pub fn lost_predecessor(&self) -> Option<(String, Duration)> {
        let (view, timeout) = (self.inner.view.borrow(), self.inner.settings.election_timeout);
        let (id, contact) = view.predecessor?;
        let (name, silence) = (&view.membership.get_node(&id)?.name, contact.elapsed());
        (timeout * 2 / 3..PREDECESSOR_SILENCE_MAX).contains(&silence).then(|| (name.clone(), silence))
    }

    /// Waits for a leader until `deadline`.
    pub async fn find_leader(&self, deadline: Instant) -> Option<Leader> {
        let find = |now: &Leadership| if now.is_me { Some(Leader::Me) } else { now.leader.clone().map(Leader::Other) };
        let mut leadership = self.leadership();
        let known = leadership.wait_for(|now| find(now).is_some());
        let known = tokio::time::timeout_at(deadline, known).await.ok()?.ok()?;
        find(&known)
    }

    /// Makes the next [`Consensus::read`] linearizable: checks with a majority that this master still leads, and waits until everything
    /// acknowledged before is applied. Returns the index up to which that is. Concurrent callers share one round trip.
    pub async fn read_index(&self) -> Result<u64, ReadIndexError> {
        read_index(&self.inner.raft, self.inner.settings.peer_timeout()).await
    }

    /// The reason for a fatal error, once there is one. The process should then exit with it.
    pub fn fatal(&self) -> watch::Receiver<Option<String>> {
        self.inner.fatal.clone()
    }

    /// Whether this master was removed from the cluster.
    pub fn removed(&self) -> watch::Receiver<bool> {
        self.inner.network.removed()
    }

    pub(crate) fn no_vote_reason(&self) -> std::sync::MutexGuard<'_, Option<String>> {
        self.inner.no_vote_reason.lock().expect("nothing panics while it holds this")
    }

    /// Term and indexes, for metrics.
    pub fn metrics(&self) -> RaftMetrics {
        let metrics = self.inner.raft.metrics();
        let known = metrics.borrow_watched();
        RaftMetrics {
            term: known.current_term,
            last_log_index: known.last_log_index,
            applied_index: known.last_applied.map(|id| id.index),
            snapshot_index: known.snapshot.map(|id| id.index),
            purged_index: known.purged.map(|id| id.index),
            is_joint: known.membership_config.membership().get_joint_config().len() > 1,
        }
    }

    /// Term, leader and index of the last entry in the log. Of two logs, the one with the greater triple is newer. The longer one need not
    /// be: its last entries may never have been committed.
    pub fn log_end(&self) -> Option<(u64, u64, u64)> {
        let last = self.last_log_id()?;
        Some((last.leader_id.term, last.leader_id.node_id, last.index))
    }

    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.inner.raft.data_metrics().borrow_watched().last_log
    }

    /// Stops all tasks, and returns when the log is closed.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not shut down cleanly");
        }
        self.inner.tracker.close();
        self.inner.tracker.wait().await;
        let closed = self.inner.log_closed.lock().expect("nothing panics while it holds this").take();
        if let Some(closed) = closed
            && tokio::time::timeout(CLOSE_TIMEOUT, closed).await.is_err()
        {
            tracing::warn!("the log is still in use after the shutdown of consensus");
        }
    }
}
