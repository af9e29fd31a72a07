//! The protocol between an agent and the leader: JSON, one message a line, in both directions of one HTTP/2 request (`POST
//! /agent/v1/session`). Unknown fields are ignored. A change that needs more than that gets a new protocol version: each side
//! sends the versions it supports ([`Protocols`]), and both use the newest common one.
//!
//! ```text
//! agent                                   leader
//!   │ Hello ───────────────────────────────▶│  admits it
//!   │◀────────────────────────────── Welcome │
//!   │◀───────────────────── Assign{full:true}│  everything it must run
//!   │ Statuses ────────────────────────────▶│  committed by the masters, then
//!   │◀─────────────────────────── Acknowledge│
//!   │◀──────────────────── Assign{full:false}│  what changed since
//!   │ Heartbeat ───────────────────────────▶│
//!   │ RenewLeases ─────────────────────────▶│  if tasks have a write lease; a majority confirms the leader, then
//!   │◀──────────────────────── LeasesRenewed │
//!   │ Usage ───────────────────────────────▶│  if Welcome requests it
//!   │ ExecutorMessage ─────────────────────▶│  from an executor for its framework, and back
//!   │◀────────────────────── ExecutorMessage │
//!   │◀───────────────────────────────── Ping │
//!   │◀───────────────────────── ListServices │  unless it is an edge
//!   │ UsedServices ────────────────────────▶│  what it has and asks for; again when it asks for more
//!   │◀───────────────────────────── Services │  the addresses of apps that it lacks
//!   │ ServicesApplied ─────────────────────▶│  from an edge: HAProxy uses them; from others on request
//!   │◀───────────────── Services{full:false}│  what changed since
//!   │ Hello{is_stopping} ──────────────────▶│  if the machine shuts down; edges finish their requests, then
//!   │◀──────────────────────────── Withdrawn │
//!   │ Goodbye ─────────────────────────────▶│  if the daemon or the machine is stopped; committed
//!   │◀────────────────────────────── Goodbye │
//! ```
//! A master that is not the leader responds with 421 and [`NotLeader`]. When the leader requests a stream
//! ([`MasterMessage::OpenLogs`]), the agent opens a request `POST /agent/v1/streams/{id}` whose body has one [`LogLine`] a
//! line. The reply to a [`MasterMessage::Query`] is sent in the same way: one [`NodeReply`].

mod backups;
mod contents;
mod deflated;
mod files;
mod refusals;
mod registries;
mod services;
mod transfers;
mod usage;
mod volume_files;

pub use backups::{BackupOrder, BackupSource, BackupTarget, NodeBackup, PartsToRead};
pub use contents::{CONTENTS_PATH, content_head, contents_of, split_contents};
pub use deflated::{deflate_line, inflate_line};
pub use files::{FileEntry, FileError, FileList, FilePage, FileQuery, PAGE_BYTES_MAX, names_in};
pub use refusals::{Refusal, TaskRefusals};
pub use registries::{REGISTRIES_PATH, Registries, RegistryAccess};
pub use services::{EncodedChanges, EncodedServices};
pub use transfers::{CopiedVolume, NodeTransfer, TRANSFERS_PATH, TransferOrder, TransferProgress, TransferReport};
pub use usage::{
    CgroupUsage, NodeCondition, NodeQuery, NodeReply, PROBED_ROUTERS_MAX, PeerProbe, TaskCounters, UsageReport, VolumeUsage,
};
pub use volume_files::{FileComparison, VolumeFilesQuery};

use drover_core::decide::services::{EdgeReport, Inventory, ServiceChange, Topic};
use drover_core::model::apps::app::Backoff;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::cluster::assignment::{Assignment, TaskAssignment};
use drover_core::model::frameworks::reservation::VolumeKey;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::{TaskSpec, TaskStatus};
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume_copy::Directory;
use drover_core::model::volumes::write_lease::Renewal;
use drover_core::state::{STATE_VERSION, supported_version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// The protocol versions that one side supports: all from the oldest to the newest.
///
/// Each release also supports the version before its newest, so that masters and agents can be upgraded and downgraded one
/// after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Protocols {
    /// Oldest supported version.
    pub oldest: u32,
    /// Newest supported version.
    pub newest: u32,
}

impl Protocols {
    /// The versions that this process supports. If it plays the next release, it supports one more.
    pub fn ours() -> Self {
        Self { oldest: 1, newest: 1 + (supported_version() - STATE_VERSION) }
    }

    /// The versions in an agent's `Hello`. An agent that sends no oldest version supports only one.
    pub fn of_hello(protocol: u32, oldest: Option<u32>) -> Self {
        Self { oldest: oldest.unwrap_or(protocol), newest: protocol }
    }

    /// The newest version that both sides support.
    ///
    /// # Errors
    /// There is no common version; the text says which side must be upgraded.
    pub fn shared_with(self, agent: Self) -> Result<u32, NoSharedProtocol> {
        let shared = self.newest.min(agent.newest);
        if shared >= self.oldest.max(agent.oldest) { Ok(shared) } else { Err(NoSharedProtocol { master: self, agent }) }
    }
}

impl fmt::Display for Protocols {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.oldest == self.newest {
            true => write!(f, "version {}", self.newest),
            false => write!(f, "versions {} to {}", self.oldest, self.newest),
        }
    }
}

/// An agent and a master have no protocol version in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the agent supports protocol {agent}, this master {master}: install the newer drover on the {}",
    if agent.newest < master.oldest { "agent's machine" } else { "masters first" }
)]
pub struct NoSharedProtocol {
    /// Versions that the master supports.
    pub master: Protocols,
    /// Versions that the agent supports.
    pub agent: Protocols,
}

/// Path of the session request.
pub const SESSION_PATH: &str = "/agent/v1/session";

/// Header of an accepted session, with the leader's term. It allows the agent to ask the other masters for a later term while this one is
/// silent. The leader of a large cluster omits it: all these connections would delay the followers that it waits for.
pub const TERM_HEADER: &str = "drover-term";

/// Where an edge posts a host name to get its newest certificate: the chain and then the key, as PEM.
pub const CERTIFICATE_PATH: &str = "/agent/v1/certificate";

/// Path prefix of the streams that an agent opens on request.
pub const STREAMS_PATH: &str = "/agent/v1/streams/";

/// Messages from an agent to the leader.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum AgentMessage {
    /// The first message; sent again when `info` changes.
    Hello {
        /// The newest supported protocol version, see [`Protocols`].
        protocol: u32,
        /// The oldest supported protocol version; `None` if it is the newest, too.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        oldest: Option<u32>,
        /// Resources, attributes and versions of the agent.
        info: Box<AgentInfo>,
        /// Generation of the agent's current assignment.
        generation: u64,
        /// Whether the agent wants [`MasterMessage::Services`]. Edges and agents with a subnet always get them.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        follows_services: bool,
        /// Whether the agent replies to [`MasterMessage::Query`]. Older agents close the session when they receive one.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        answers_queries: bool,
        /// Whether the agent replies to [`MasterMessage::Services`] with `confirm`. Older agents ignore that field.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        confirms_services: bool,
        /// Whether the agent replies to [`MasterMessage::ListServices`]. Other agents get all services in each session.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        lists_services: bool,
        /// The directories of volumes on the node. Only in the first `Hello` of a session, and not from older agents.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        directories: Option<Vec<Directory>>,
    },
    /// Sent at the interval of [`MasterMessage::Welcome`].
    Heartbeat,
    /// Requests the renewal of write leases. Only sent for tasks that have one, which older masters never assign.
    RenewLeases(Renewal),
    /// Status updates, repeated until they are acknowledged. After `Welcome` the agent sends the newest status of each task,
    /// acknowledged or not.
    Statuses {
        /// Oldest first.
        statuses: Vec<TaskStatus>,
    },
    /// An edge has applied [`MasterMessage::Services`], or an instance that is being stopped there has no connections left.
    /// Another agent has received [`MasterMessage::Services`] with `confirm`; its report only contains the revision.
    ServicesApplied(EdgeReport),
    /// The reply to [`MasterMessage::ListServices`]. Afterwards the agent sends it whenever its topics change.
    UsedServices {
        /// All that the node's programs have asked for; at most [`Topic::ASKED_MAX`].
        topics: BTreeSet<Topic>,
        /// Only in the reply, and only if it fits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inventory: Option<Inventory>,
    },
    /// Resource usage of tasks. Only sent if [`MasterMessage::Welcome`] requests it: older masters close the session when they
    /// receive it.
    Usage(UsageReport),
    /// An executor has sent this to its framework. Only sent by agents that [run executors](AgentInfo::runs_executors).
    ExecutorMessage(ExecutorMessage),
    /// The last message: the agent stops. Older masters close the session when they receive it, and wait for the agent timeout.
    Goodbye {
        /// How long the agent's tasks count as running in the meantime; `None` if they stop with the agent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        absence: Option<Millis>,
    },
}

/// Messages from the leader to an agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum MasterMessage {
    /// The master is the leader and has admitted the agent.
    Welcome {
        /// Protocol version of this session.
        #[serde(default = "first_protocol")]
        protocol: u32,
        /// Interval of the agent's `Heartbeat` and of the leader's `Ping`.
        heartbeat: Millis,
        /// Cluster-listener addresses of all masters, for when this one becomes unresponsive.
        masters: Vec<String>,
        /// Interval of usage reports; `None` if the leader wants none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        usage_every: Option<Millis>,
    },
    /// The master rejects the agent and closes the session.
    #[serde(rename = "refused")]
    Rejected {
        /// Reason as text.
        #[serde(rename = "why")]
        reason: String,
        /// Whether its node was removed from the cluster. Masters of 0.2.0 do not send it.
        #[serde(rename = "isRemoved", default, skip_serializing_if = "std::ops::Not::not")]
        is_removed: bool,
    },
    /// Sent after each [`AgentMessage::Heartbeat`], and also if that is late.
    Ping,
    /// The agent must get a certificate of a newer authority, and show it. Repeated until it has; only for agents with the ability.
    Renew {
        /// The number of the authority.
        authority: u32,
    },
    /// The tasks that the agent must run from now on.
    Assign {
        /// Version of the assignment; the agent ignores an older one than its own.
        generation: u64,
        /// Whether `tasks` is the whole assignment. Otherwise it contains the new and changed tasks.
        full: bool,
        /// Assigned tasks.
        tasks: Vec<AssignedTask>,
        /// Tasks that are no longer assigned: the agent kills them and removes them from the ledger.
        removed: Vec<TaskId>,
        /// All volumes of the agent, even if not `full`. It deletes the directories of those that are missing.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        volumes: BTreeSet<VolumeKey>,
    },
    /// The agent must send [`AgentMessage::UsedServices`].
    ListServices {
        /// The longest message that the leader accepts.
        bytes_max: u64,
    },
    /// The addresses of apps. Edges receive changes immediately; other agents, which only resolve names, receive them at
    /// intervals and without labels.
    Services {
        /// Increases with each change, also across a change of leader.
        revision: u64,
        /// Whether the changes start from an empty set.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        full: bool,
        /// Changes, in the order in which to apply them.
        changes: Vec<ServiceChange>,
        /// Whether the next message continues this one. The agent must apply all of them together.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        more: bool,
        /// Whether the agent must reply with [`AgentMessage::ServicesApplied`] when it has received this message. The leader
        /// requests this for large updates, which it sends to few agents at a time, and never from edges.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        confirm: bool,
    },
    /// The masters have committed these status updates. The agent may remove terminated tasks.
    Acknowledge {
        /// Task and sequence number of its newest committed status.
        statuses: Vec<(TaskId, u64)>,
    },
    /// The reply to [`AgentMessage::RenewLeases`], with the tasks that may keep writing. There is none if no majority confirms the leader.
    LeasesRenewed(Renewal),
    /// Edges have no more requests for the agent's instances. Only sent after a `Hello` with [`AgentInfo::is_stopping`].
    Withdrawn,
    /// The masters have committed the agent's `Goodbye`.
    Goodbye {
        /// How long the agent's tasks count as running; `None` if the agent timeout applies.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        absence: Option<Millis>,
    },
    /// Open a stream and send journal entries on it.
    OpenLogs {
        /// Id of the stream.
        stream: String,
        /// Selects the entries.
        query: LogQuery,
    },
    /// Open a stream and send the reply on it. Only sent to agents whose [`AgentMessage::Hello`] has `answers_queries`.
    Query {
        /// Id of the stream.
        stream: String,
        /// The query.
        query: NodeQuery,
    },
    /// A framework has sent this to one of its executors. Only sent to agents that [run executors](AgentInfo::runs_executors).
    ExecutorMessage(ExecutorMessage),
    /// The reader has closed this stream.
    CloseStream {
        /// Id of the stream.
        stream: String,
    },
}

/// What an executor and its framework send each other. It is lost if one of them is not connected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutorMessage {
    /// The task that is the executor.
    pub executor: TaskId,
    /// In base64, at most [`EXECUTOR_DATA_BYTES_MAX`](drover_core::model::frameworks::framework::EXECUTOR_DATA_BYTES_MAX) before that.
    pub data: String,
}

/// Protocol version of a master that does not send one.
fn first_protocol() -> u32 {
    1
}

/// A task that an agent must run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssignedTask {
    /// Task id.
    pub id: TaskId,
    /// Definition of the task.
    pub spec: Arc<TaskSpec>,
    /// Reason for killing the task; `None` if it is to run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill: Option<String>,
    /// Sequence number of the newest status that the masters have committed. An agent that has lost its ledger continues from
    /// it.
    #[serde(default, rename = "told")]
    pub committed_seq: u64,
    /// The back-off with which the agent restarts the task while the masters are away; `None`: it never does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// Assigned host ports. The agent does not report them as taken by another program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
}

impl From<Assignment> for MasterMessage {
    fn from(assignment: Assignment) -> Self {
        let Assignment { generation, full, tasks, removed, volumes } = assignment;
        let tasks = tasks
            .into_iter()
            .map(|TaskAssignment { id, spec, kill, committed_seq, backoff, ports }| AssignedTask {
                id,
                spec,
                kill,
                committed_seq,
                backoff,
                ports,
            })
            .collect();
        MasterMessage::Assign { generation, full, tasks, removed, volumes }
    }
}

impl From<AssignedTask> for TaskAssignment {
    fn from(AssignedTask { id, spec, kill, committed_seq, backoff, ports }: AssignedTask) -> Self {
        TaskAssignment { id, spec, kill, committed_seq, backoff, ports }
    }
}

/// Body of the 421 response of a master that is not the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotLeader {
    /// Cluster-listener address of the leader, if this master knows it.
    pub leader: Option<String>,
}

/// Selects the journal entries to send.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogQuery {
    /// Names and values of `DROVER_…` fields; an entry needs to match one of them. Empty selects the entries of all tasks.
    pub matches: Vec<(String, String)>,
    /// Start with this many of the newest entries; `None` means all.
    pub lines: Option<u64>,
    /// Only entries from this time on, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// Keep the stream open and send new entries.
    pub follow: bool,
    /// Start after the entry with this cursor; `lines` and `since_ms` are then ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// When the first of the selected tasks was started on this node, in milliseconds since 1970. If the journal starts later,
    /// entries are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began_ms: Option<i64>,
    /// Only entries with this syslog priority (0 to 7) or a more important one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Only the output of programs, without systemd's messages about their units.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub programs_only: bool,
    /// Only entries of this unit of a system, or of this entry of `init` or `sidecars`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// Whether the reader accepts lines with a [`LogLine::note`].
    pub notes: bool,
}

/// A journal entry of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogLine {
    /// Milliseconds since 1970.
    pub at_ms: i64,
    /// Microseconds within the millisecond, so that the lines of one node keep their order.
    pub at_us: u32,
    /// Host name of the node.
    pub node: String,
    /// Task id.
    pub task: String,
    /// App, if the task is an instance of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// Job, if the task is an attempt of a run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Run, if the task is an attempt of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// syslog priority, 0 to 7.
    pub priority: u8,
    /// Process id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<u32>,
    /// Text of the entry.
    pub message: String,
    /// What the program wrote, if that is not UTF-8, so that `message` has replacement characters. In JSON it is base64.
    #[serde(default, with = "crate::base64::OptionalBase64", skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Vec<u8>>,
    /// journald split a long line here; the next entry of this process continues it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub continues: bool,
    /// The entry of `init` or `sidecars` that wrote it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sidecar: Option<String>,
    /// The unit of a system that wrote it, or that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// journald's cursor of the entry: identifies the entry permanently, so that a reader can continue after it and recognise
    /// duplicates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Set if the line is not an entry but information about the stream. Only sent if [`LogQuery::notes`] is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<LogNote>,
    /// With [`LogNote::Failed`]: whether another attempt would fail too, because the node cannot read its journal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_lasting: bool,
}

/// The file in an agent's directory that says why it cannot read the journal. It only exists then. `drover doctor` reads it.
pub const JOURNAL_ERROR_FILE: &str = "journal-error";

/// The same for why the node cannot keep the reservations of memory.
pub const MEMORY_SHORTAGE_FILE: &str = "memory-shortage";

/// Information about a stream of entries, at its position in the stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogNote {
    /// The first line, sent before the journal is opened, which can take long. It shows that the agent sends notes.
    Opens,
    /// Sent before the first entry. If the query limits the number of entries: how many there are.
    Begins(Option<u64>),
    /// All existing entries have been sent.
    CaughtUp,
    /// Entries are missing from the journal here, with the reason.
    Gap(String),
    /// The node cannot send the stream, with the reason.
    Failed(String),
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::decide::services::{InstanceState, ServiceInstance};
    use serde_json::json;

    #[test]
    fn both_sides_use_the_newest_common_version() {
        let supports = |oldest, newest| Protocols { oldest, newest };
        for (master, agent, shared) in [
            (supports(1, 1), supports(1, 1), Some(1)),
            (supports(1, 1), supports(1, 2), Some(1)),
            (supports(1, 2), supports(1, 1), Some(1)),
            (supports(1, 2), supports(1, 2), Some(2)),
            (supports(2, 3), supports(1, 2), Some(2)),
            (supports(2, 3), supports(1, 1), None),
            (supports(1, 1), supports(2, 3), None),
        ] {
            assert_eq!(master.shared_with(agent).ok(), shared, "{master} and {agent}");
        }
        let too_old = supports(2, 3).shared_with(supports(1, 1)).unwrap_err().to_string();
        assert!(too_old.ends_with("install the newer drover on the agent's machine"), "{too_old}");
        let too_new = supports(1, 1).shared_with(supports(2, 3)).unwrap_err().to_string();
        assert!(too_new.contains("protocol versions 2 to 3") && too_new.ends_with("on the masters first"), "{too_new}");
    }

    /// Messages of the first release, which had no protocol versions. Add examples, never edit one.
    #[test]
    fn messages_of_the_first_version_are_readable() {
        let info = json!({
            "id": "a1", "host": "n1", "resources": {"scalars": {}, "ports": {}}, "attributes": {}, "systemd": 252,
            "boot_id": "b", "version": "0.1.0", "enforces": [],
        });
        let hello = json!({"type": "hello", "protocol": 1, "info": info, "generation": 7});
        let AgentMessage::Hello { protocol, oldest, .. } = serde_json::from_value(hello).unwrap() else { panic!() };
        assert_eq!(Protocols::ours().shared_with(Protocols::of_hello(protocol, oldest)), Ok(1));
        // A change of services that only a later release has does not close the session.
        let services = br#"{"type":"services","revision":7,"tide":1,"changes":[{"type":"set-moon","phase":"new"}]}"#;
        let MasterMessage::Services { changes, .. } = serde_json::from_slice(services).unwrap() else { panic!() };
        assert_eq!(changes, [ServiceChange::Unknown]);
        let instance: ServiceInstance =
            serde_json::from_value(json!({"address": "::1", "ports": [], "state": "warming"})).unwrap();
        assert_eq!(instance.state, InstanceState::NotReady);
        let welcome = json!({"type": "welcome", "heartbeat": 1000, "masters": ["n1:7071"]});
        let MasterMessage::Welcome { protocol, usage_every, .. } = serde_json::from_value(welcome).unwrap() else { panic!() };
        assert_eq!((protocol, usage_every), (1, None));
        // Neither does an unknown query.
        let query = json!({"type": "query", "stream": "s", "query": {"type": "weather", "place": "n1"}});
        let MasterMessage::Query { query, .. } = serde_json::from_value(query).unwrap() else { panic!() };
        assert_eq!(query, NodeQuery::Unknown);
    }
}
