//! What the log, the state machine and the network of a simulated master's openraft share with the world.

use super::runtime::Runtime;
use drover_consensus::Settings;
use drover_core::state::Command;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::raft::{AppendEntriesRequest, AppendResult, VoteRequest, VoteResponse};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotOf, VoteOf, WatchReceiverOf};
use openraft::{EntryPayload, Membership, RaftMetrics};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The defaults, with more snapshots.
pub(crate) const SETTINGS: Settings = Settings { snapshot_every: 80, ..Settings::DEFAULT };

openraft::declare_raft_types!(pub(crate) Types: D = Entry, R = (), Node = (), AsyncRuntime = Runtime);

/// The payload of a log entry.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Version of the commands' format. A master that does not support it must not apply the entry.
    pub(crate) version: u32,
    /// Number of the proposal; 0 for the first entry of a new leader.
    pub(crate) proposal: u64,
    /// openraft wants an encoding, and does not use it.
    #[serde(skip)]
    pub(crate) commands: Arc<[Command]>,
}

impl std::fmt::Display for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "proposal {}", self.proposal)
    }
}

/// What consensus asks of the master.
pub(crate) enum Step {
    /// The entry with this index is committed.
    Apply(u64, Entry),
    Install(Arc<Snapshot>),
    TakeSnapshot(oneshot::Sender<Snapshot>),
    /// This proposal was not written to the log.
    Refused(u64),
}

/// Tells openraft that a change is on disk.
pub(crate) type OnSynced = Box<dyn FnOnce() + Send>;

pub(super) type LogId = LogIdOf<Types>;
pub(super) type RaftSnapshot = SnapshotOf<Types, Arc<Snapshot>>;

/// The serialized state after an entry.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) index: u64,
    pub(crate) version: u32,
    pub(crate) bytes: Vec<u8>,
}

/// The data that a master stores on disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct PersistentState {
    pub(super) vote: Option<VoteOf<Types>>,
    pub(super) snapshot: Option<RaftSnapshot>,
    pub(super) purged: Option<LogId>,
    pub(super) log: BTreeMap<u64, Arc<EntryOf<Types>>>,
}

impl PersistentState {
    /// That of a master in a new cluster of `count` masters.
    pub(crate) fn new(count: usize) -> Self {
        let membership = Membership::new_with_defaults(vec![(0..count as u64).collect()], []);
        let log_id = LogId::new(LeaderId { term: 0, node_id: 0 }, 0);
        let first = EntryOf::<Types> { log_id, payload: EntryPayload::Membership(membership) };
        Self { log: BTreeMap::from([(0, Arc::new(first))]), ..Self::default() }
    }

    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref().map(|snapshot| &*snapshot.snapshot)
    }
}

/// The incarnation of the caller's process, and a number that increases within it.
pub(crate) type CallId = (u64, u64);

#[derive(Debug, Clone)]
pub(crate) enum Message {
    Request(CallId, Request),
    /// With the newest version that its sender supports.
    Response(CallId, Response, u32),
}

#[derive(Debug, Clone)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    Snapshot(VoteOf<Types>, RaftSnapshot),
}

#[derive(Debug, Clone)]
pub(crate) enum Response {
    Append(AppendResult<Types>),
    Vote(VoteResponse<Types>),
    Snapshot(VoteOf<Types>),
}

impl Message {
    /// The version that a master has to support to store this.
    pub(crate) fn version(&self) -> u32 {
        match self {
            Self::Request(_, Request::Append(request)) => {
                let version =
                    |payload: &_| if let EntryPayload::Normal(Entry { version, .. }) = payload { *version } else { 0 };
                request.entries.iter().map(|entry| version(&entry.payload)).max().unwrap_or(0)
            }
            Self::Request(_, Request::Snapshot(_, snapshot)) => snapshot.snapshot.version,
            Self::Request(..) | Self::Response(..) => 0,
        }
    }
}

#[derive(Default)]
pub(super) struct Process {
    /// Includes changes that are not on disk yet.
    pub(super) persistent: PersistentState,
    /// One for each change since the last write began.
    pub(super) unsynced: Vec<OnSynced>,
    pub(super) steps: VecDeque<Step>,
    pub(super) outbox: Vec<(usize, Message)>,
    pub(super) metrics: Option<WatchReceiverOf<Types, RaftMetrics<Types>>>,
    pub(super) last_call: CallId,
    pub(super) calls: BTreeMap<CallId, oneshot::Sender<Response>>,
}

#[derive(Clone)]
pub(super) struct Host(pub(super) Arc<Mutex<Process>>);

impl Host {
    pub(super) fn lock(&self) -> MutexGuard<'_, Process> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}
