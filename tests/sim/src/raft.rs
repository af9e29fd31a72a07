//! The consensus of a simulated master: openraft with drover's settings, on a runtime, a disk and a network that the world drives.

mod host;
mod network;
mod runtime;
mod storage;

pub(crate) use host::{CallId, Entry, Message, OnSynced, PersistentState, SETTINGS, Snapshot, Step};

use crate::plan::Ms;
use drover_consensus::has_majority;
use host::{Host, Process, Types};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{RaftMetrics, ReadPolicy};
use runtime::{Executor, Instant};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use storage::Machine;
use tokio::sync::oneshot;

/// Number of entries before a snapshot that stay in the log.
const KEPT_ENTRIES: u64 = 20;

/// Is set when a majority has confirmed the leader, and it has applied all that was acknowledged.
pub(crate) type Confirmation = Arc<OnceLock<()>>;

pub(crate) struct Raft {
    raft: openraft::Raft<Types, Machine>,
    metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    executor: Executor,
    host: Host,
    /// The newest version that this master supports.
    supported_version: u32,
    /// For each other master, the newest call that it has responded to, and the version that it supported then.
    responses: BTreeMap<usize, (CallId, u32)>,
}

impl std::fmt::Debug for Raft {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Raft").finish_non_exhaustive()
    }
}

impl Raft {
    pub(crate) fn new(
        me: usize,
        incarnation: u64,
        supported_version: u32,
        persistent: PersistentState,
        now: Ms,
        seed: u64,
    ) -> Self {
        let host = Host(Arc::new(Mutex::new(Process { persistent, last_call: (incarnation, 0), ..Process::default() })));
        let config = SETTINGS.raft_config().expect("the settings are valid");
        let config = Arc::new(openraft::Config { max_in_snapshot_log_to_keep: KEPT_ENTRIES, ..config });
        let start = openraft::Raft::new(me as u64, config, host.clone(), host.clone(), Machine::new(host.clone()));
        let (mut executor, (sender, mut started)) = (Executor::new(seed), oneshot::channel());
        executor.spawn(async { drop(sender.send(start.await)) });
        executor.run(now);
        let raft = started.try_recv().expect("a start does not wait for the disk").expect("openraft accepts the disk");
        host.lock().metrics = Some(raft.metrics());
        Self { metrics: raft.metrics(), raft, executor, host, supported_version, responses: BTreeMap::new() }
    }

    /// Runs openraft until it waits. Returns the next thing that it wants done.
    pub(crate) fn next_step(&mut self, now: Ms) -> Option<Step> {
        self.executor.run(now);
        assert_eq!(self.metrics.borrow_watched().running_state, Ok(()));
        self.host.lock().steps.pop_front()
    }

    /// Whether [`Raft::next_step`] has work to do before time passes.
    pub(crate) fn is_busy(&self) -> bool {
        self.executor.has_ready_tasks()
    }

    pub(crate) fn wake_at(&self) -> Option<Ms> {
        self.executor.next_timer()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.metrics.borrow_watched().state.is_leader()
    }

    /// The other master that leads, if this one has heard from it recently.
    pub(crate) fn other_leader(&self, now: Ms) -> Option<usize> {
        let known = self.metrics.borrow_watched();
        let is_recent = known.last_leader_contact.is_some_and(|at| Instant::at(now) - *at <= SETTINGS.leader_timeout());
        known.current_leader.filter(|leader| is_recent && *leader != known.id).map(|leader| leader as usize)
    }

    /// Whether a majority has responded recently.
    pub(crate) fn has_majority(&self, now: Ms) -> bool {
        has_majority(&self.metrics.borrow_watched(), Instant::at(now), SETTINGS.peer_timeout())
    }

    /// Starts a linearizable read.
    pub(crate) fn read(&self) -> Confirmation {
        let (raft, confirmation) = (self.raft.clone(), Confirmation::default());
        let confirmed = Arc::downgrade(&confirmation);
        self.executor.spawn(async move {
            while confirmed.strong_count() > 0 {
                match raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                    Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {}
                    Err(_) => return,
                    Ok(_) => return confirmed.upgrade().into_iter().for_each(|confirmed| *confirmed.get_or_init(|| ())),
                }
            }
        });
        confirmation
    }

    /// Appends an entry once a majority has responded recently, as `drover-consensus` does.
    pub(crate) fn propose(&self, entry: Entry) {
        let (raft, mut metrics, host, proposal) = (self.raft.clone(), self.metrics.clone(), self.host.clone(), entry.proposal);
        let must_wait = |known: &RaftMetrics<Types>| {
            known.state.is_leader() && !has_majority(known, openraft::Instant::now(), SETTINGS.write_lease())
        };
        self.executor.spawn(async move {
            while must_wait(&metrics.borrow_and_update()) && metrics.changed().await.is_ok() {}
            if let Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) = raft.client_write(entry).await {
                host.lock().steps.push_back(Step::Refused(proposal));
            }
        });
    }

    pub(crate) fn last_call(&self) -> CallId {
        self.host.lock().last_call
    }

    /// Returns the newest version that all masters support. `None` until each has responded to a call after this one.
    pub(crate) fn supported_by_all(&self, after: CallId) -> Option<u32> {
        let versions = self.responses.values().filter(|(call, _)| *call > after).map(|(_, version)| *version);
        let versions: Vec<u32> = versions.chain([self.supported_version]).collect();
        versions.iter().copied().min().filter(|_| versions.len() == self.raft.voter_ids().count())
    }

    pub(crate) fn receive(&mut self, from: usize, message: Message) {
        match message {
            Message::Request(call, request) => {
                let (raft, host, version) = (self.raft.clone(), self.host.clone(), self.supported_version);
                self.executor.spawn(async move {
                    let response = network::serve(&raft, request).await;
                    host.lock().outbox.extend(response.map(|response| (from, Message::Response(call, response, version))));
                });
            }
            Message::Response(call, response, version) => {
                let Some(caller) = self.host.lock().calls.remove(&call) else { return };
                self.responses.insert(from, (call, version));
                caller.send(response).ok();
            }
        }
    }

    pub(crate) fn take_messages(&self) -> Vec<(usize, Message)> {
        std::mem::take(&mut self.host.lock().outbox)
    }

    /// What waits for the next write. There is nothing to write if this is empty.
    pub(crate) fn take_unsynced(&self) -> Vec<OnSynced> {
        std::mem::take(&mut self.host.lock().unsynced)
    }

    /// Includes changes that are not on disk yet.
    pub(crate) fn persistent(&self) -> PersistentState {
        self.host.lock().persistent.clone()
    }
}
