//! A simulated master: consensus with a disk, and drover's own decision logic for sessions and scheduling.

mod frameworks;
mod leader;
mod notices;
mod process;
mod proposals;
mod sessions;
mod versions;
mod work;

use crate::client::Client;
use crate::plan::Ms;
use crate::raft::{CallId, Confirmation, OnSynced, PersistentState, Raft, SETTINGS, Snapshot};
use drover_core::decide::backup_queue::Request;
use drover_core::decide::outbox::Batch;
use drover_core::leader::frameworks::FrameworkCall;
use drover_core::leader::session::{Session, SessionInput};
use drover_core::leader::work::Work;
use drover_core::leader::{Decision, LaunchQueue, Scheduler};
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::write_lease::Renewal;
use drover_core::state::{ClusterState, Rejection, STATE_VERSION};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often an agent sends a heartbeat.
pub(crate) const HEARTBEAT: Millis = Millis::from_secs(3);

/// The timeout of leadership checks.
pub(crate) const PEER_TIMEOUT: Ms = SETTINGS.peer_timeout().as_millis() as Ms;

/// The newest version that a simulated master supports. All masters start with the version before it.
pub(crate) const NEWEST: u32 = STATE_VERSION + 1;

/// The machine of a master.
pub(crate) struct Master {
    pub(crate) number: usize,
    /// The synced data.
    disk: PersistentState,
    syncing: Option<Write>,
    pub(crate) proc: Option<Box<Proc>>,
    /// Number of the master's current process. Events for an earlier process are ignored.
    pub(crate) incarnation: u64,
    pub(crate) is_powered: bool,
    pub(crate) clock_offset: i64,
    pub(crate) paused_until: Ms,
    /// Until then, the master does not notice that it has lost its leadership.
    pub(crate) check_leadership_at: Ms,
    pub(crate) disk_fails_until: Ms,
    /// A slow disk: duration of each sync, and until when.
    pub(crate) slow_disk: (Ms, Ms),
    /// The newest version that its release supports.
    pub(crate) supported_version: u32,
    /// Time of its last downgrade.
    pub(crate) downgraded_at: Option<Ms>,
}

/// A write to disk that is in progress.
struct Write {
    persistent: PersistentState,
    on_synced: Vec<OnSynced>,
}

/// A master's process.
#[derive(Debug)]
pub(crate) struct Proc {
    pub(crate) raft: Raft,
    pub(crate) state: ClusterState,
    pub(crate) applied: u64,
    started_at: Ms,
    sessions: BTreeMap<u64, OpenSession>,
    /// Time of the last message from each agent.
    last_contact: BTreeMap<AgentId, Duration>,
    /// When heartbeats were late, since the last decision.
    silences: Vec<(AgentId, Duration)>,
    /// Number of agents that have registered.
    registrations: u64,
    /// Whether a majority has confirmed that this master is the leader.
    pub(crate) leads: bool,
    /// How often that was the case. A scheduler lasts for one term.
    terms: u64,
    pub(crate) subscriptions: Subscriptions,
    /// The launch queue after the last decision.
    pub(crate) launch_queue: LaunchQueue,
    confirming: Option<(Confirmation, Ms)>,
    confirm_again_at: Ms,
    phase: Phase,
    /// Proposals without a result, with their timeout.
    proposals: BTreeMap<u64, (Ms, Proposer)>,
    reads: Vec<Read>,
    /// When it continues with the outbox, and the message that arrives then.
    sending: (Ms, Option<Batch>),
    runner: Runner,
    version_raises: Vec<VersionRaise>,
    wake_at: Option<Ms>,
}

/// The long work in the memory of a leader. It lasts for one term.
#[derive(Debug, Default)]
struct Runner {
    term: u64,
    decide_at: Ms,
    tasks: BTreeMap<Work, Task>,
    queue: Vec<Request>,
}

#[derive(Debug, Clone, Copy)]
struct Task {
    started_at: Ms,
    /// The time of the backup that it has made.
    saved: Option<Timestamp>,
}

/// The subscriptions of frameworks, by the numbers of their streams.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    current: BTreeMap<FrameworkId, u64>,
    /// Those that the scheduler has got.
    scheduled: BTreeMap<FrameworkId, u64>,
    /// Calls for the scheduler, with the stream of their subscription.
    calls: VecDeque<(u64, FrameworkCall)>,
}

#[derive(Debug)]
struct OpenSession {
    session: Session,
    inbox: VecDeque<SessionInput>,
    /// Whether a proposal of the session has no result yet.
    is_proposing: bool,
    /// The requests for leases that wait for a majority.
    renewals: Vec<(Confirmation, Renewal)>,
}

/// What the leader's loop does.
#[derive(Debug)]
enum Phase {
    Idle,
    /// `launches`: those of frameworks, with their positions among the commands.
    Proposing {
        scheduler: Box<Scheduler>,
        decision: Box<Decision>,
        launches: Vec<(usize, Launch)>,
        input: Input,
        /// Whether such a launch has timed out, so that the leader waits for an empty entry after it.
        is_in_doubt: bool,
    },
    Waiting {
        scheduler: Box<Scheduler>,
        until: Ms,
        input: Input,
    },
}

/// What a decision was based on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Input {
    term: u64,
    applied: u64,
    registrations: u64,
}

/// Where the result of a proposal goes.
#[derive(Debug)]
pub(crate) enum Proposer {
    Leader,
    Session(u64),
    Client(Client),
    /// The subscription with this stream.
    Subscription(u64),
    /// Nobody waits for the result.
    Nobody,
}

/// The result of a proposal.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// Index of the entry, and the result of each command.
    Applied(u64, Vec<Result<(), Rejection>>),
    NotLeader,
    Unavailable,
}

#[derive(Debug)]
struct Read {
    confirmation: Confirmation,
    /// Index of the newest entry that was acknowledged before the read.
    acknowledged: u64,
    until: Ms,
}

/// A request to raise the cluster version. It waits until all masters have replied that they support the new version.
#[derive(Debug)]
struct VersionRaise {
    to: u32,
    /// The last call to another master before the request.
    after: CallId,
    started_at: Ms,
    until: Ms,
    client: Client,
}

impl Master {
    pub(crate) fn new(number: usize, count: usize) -> Self {
        Self {
            number,
            disk: PersistentState::new(count),
            syncing: None,
            proc: None,
            incarnation: 0,
            is_powered: false,
            clock_offset: 0,
            paused_until: 0,
            check_leadership_at: 0,
            disk_fails_until: 0,
            slow_disk: (0, 0),
            supported_version: NEWEST - 1,
            downgraded_at: None,
        }
    }
}

impl Proc {
    pub(crate) fn has_proposals(&self) -> bool {
        !self.proposals.is_empty()
    }

    fn new(master: &Master, now: Ms, seed: u64) -> Self {
        let (state, applied) = match master.disk.snapshot() {
            Some(snapshot) => (decode(snapshot), snapshot.index),
            None => (ClusterState::at_newest_version(), 0),
        };
        Self {
            raft: Raft::new(master.number, master.incarnation, master.supported_version, master.disk.clone(), now, seed),
            state,
            applied,
            started_at: now,
            sessions: BTreeMap::new(),
            last_contact: BTreeMap::new(),
            silences: Vec::new(),
            registrations: 0,
            leads: false,
            terms: 0,
            subscriptions: Subscriptions::default(),
            launch_queue: LaunchQueue::default(),
            confirming: None,
            confirm_again_at: 0,
            phase: Phase::Idle,
            proposals: BTreeMap::new(),
            reads: Vec::new(),
            sending: (0, None),
            runner: Runner::default(),
            version_raises: Vec::new(),
            wake_at: None,
        }
    }
}

fn decode(snapshot: &Snapshot) -> ClusterState {
    let mut state: ClusterState = serde_json::from_slice(&snapshot.bytes).expect("a snapshot is valid");
    state.rebuild_indexes();
    state
}

impl std::fmt::Display for Master {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.proc {
            Some(proc) => write!(f, "master {}: applied {}, is leader: {}", self.number, proc.applied, proc.leads),
            None => write!(f, "master {}: down", self.number),
        }
    }
}
