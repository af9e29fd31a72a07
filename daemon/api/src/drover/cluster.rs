//! The cluster as a whole: its status, nodes, masters and join tokens.

use super::{ApiVersion, FileSystem, ListCounts, NodeCordon, Pressure, Time, Use, Warning, is_zero};
use drover_core::model::cluster::agent;
use drover_core::model::tasks::resources;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Response of `GET /status`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Cluster id.
    pub cluster: String,
    /// Display name (`[master] cluster_name`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The leader, if this master knows one.
    pub leader: Option<Leader>,
    /// Raft term.
    pub term: u64,
    /// Cluster version; 0 if this master is too old to send it.
    #[serde(default)]
    pub version: u32,
    /// All masters.
    pub masters: Vec<Master>,
    /// Number of agents by state.
    pub agents: AgentCounts,
    /// Resources of the reachable agents, and how much of them is allocated.
    #[serde(default)]
    pub capacity: Capacity,
    /// The most free resources of a single node; `None` without nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<Room>,
    /// Number of apps by state.
    pub apps: AppCounts,
    /// Number of jobs by state.
    pub jobs: JobCounts,
    /// Number of tasks by state.
    pub tasks: TaskCounts,
    /// Resource usage of all tasks, as far as their nodes measure it.
    #[serde(rename = "use", default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Use>,
    /// The backups; missing if the cluster has neither a destination nor volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<super::BackupStatus>,
    /// The standbys; missing if no instance is to have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standbys: Option<super::StandbyStatus>,
    /// The problems of the cluster, the most harmful first.
    #[serde(default)]
    pub warnings: Vec<Warning>,
    /// Number of warnings that are left out: there are at most 20 with one code.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more_warnings: u32,
    /// Whether this master has not caught up with the cluster since its start. The response then has no leader, no version and no counts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_catching_up: bool,
}

/// The leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Leader {
    /// Name of the master.
    pub name: String,
    /// Address of its cluster listener.
    pub address: String,
}

/// A master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Master {
    /// Raft node id.
    pub id: u64,
    /// Name of the master.
    pub name: String,
    /// Address of its cluster listener.
    pub address: String,
    /// Role in the Raft cluster.
    pub role: MasterRole,
    /// Number of log entries that it has not received yet. Only the leader knows this of other masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// Milliseconds since its last response to the leader. Only the leader knows this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen_ago_ms: Option<u64>,
    /// Newest cluster version that it supports. Only the leader knows this of other masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub knows: Option<u32>,
    /// Version of drover. Only the leader knows this of other masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Why it is unresponsive or has no vote yet. Only the leader knows this, and a joining master knows it of itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl Master {
    /// Milliseconds without a response after which a master counts as unresponsive.
    pub const SILENT_MS: u64 = 5_000;

    /// Whether the master has a vote. A joining master has none yet.
    pub fn is_voter(&self) -> bool {
        self.role != MasterRole::Learner
    }

    /// Whether the master responds to the leader, as far as this master knows.
    pub fn responds(&self) -> bool {
        match self.seen_ago_ms {
            Some(ago) => ago <= Self::SILENT_MS,
            // The leader has had no response since its election, or the response is from a follower.
            None => self.reason.is_none(),
        }
    }
}

/// Role of a master in the Raft cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum MasterRole {
    /// Schedules tasks and writes the log.
    Leader,
    /// Receives the log and votes.
    Follower,
    /// Is joining and has no vote. It becomes a follower when the leader reaches it at its address and it has caught up.
    Learner,
}

/// Number of agents by state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AgentCounts {
    /// Reachable agents.
    pub up: u32,
    /// Unreachable agents.
    pub unreachable: u32,
    /// Agents whose daemon is stopped and whose tasks still count as running. Left out if zero, like `down`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub absent: u32,
    /// Agents whose machine was shut down.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub down: u32,
    /// Agents that have not connected since the masters were restored, and are not unreachable yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub awaited: u32,
    /// Those of `up` whose tasks are moved to other nodes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub draining: u32,
    /// Those of `up` on which nothing is launched, without the draining ones.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub cordoned: u32,
    /// Number of agents by [`NodeState`]; reachable ones that are cordoned by [`CordonState`](super::CordonState), and others in
    /// their window as `maintenance`. States without agents are left out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub states: BTreeMap<String, u32>,
}

impl AgentCounts {
    /// Number of all agents.
    pub fn total(&self) -> u32 {
        self.up + self.unreachable + self.absent + self.down + self.awaited
    }
}

/// Total and allocated resources.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Capacity {
    /// All resources.
    pub total: Resources,
    /// Resources allocated to tasks.
    pub used: Resources,
}

/// The most free resources of a single node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Room {
    /// CPUs.
    pub cpus: MostFree<f64>,
    /// Bytes of memory.
    pub mem_bytes: MostFree<u64>,
}

/// The largest free amount of a resource, and the node that has it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub struct MostFree<T> {
    /// Host name of the node.
    pub node: String,
    /// Free amount.
    pub amount: T,
}

/// Name and state of an app or a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cell {
    /// App id or job name.
    pub name: String,
    /// State as text.
    pub state: String,
}

/// Number of apps by state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AppCounts {
    /// All apps.
    pub total: u32,
    /// Apps with all desired instances up and no deployment.
    pub healthy: u32,
    /// Apps with a deployment.
    pub deploying: u32,
    /// At most ten apps that are not healthy, the worst first.
    #[serde(default)]
    pub unsettled: Vec<AppProgress>,
    /// Number of apps in each [`AppState`](super::AppState).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub states: BTreeMap<String, u32>,
    /// All apps, the worst first, if there are at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cells: Vec<Cell>,
    /// Number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances: Option<InstanceCounts>,
}

/// Number of instances of all apps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InstanceCounts {
    /// Desired instances.
    pub wanted: u32,
    /// Instances that are up.
    pub up: u32,
}

/// Progress of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AppProgress {
    /// App id.
    pub id: String,
    /// Running instances.
    pub running: u32,
    /// Instances of the current configuration that have passed the settling time.
    #[serde(default)]
    pub up: u32,
    /// Desired number of instances.
    pub instances: u32,
    /// Whether a deployment changes the app.
    pub deploying: bool,
}

/// Number of jobs by state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JobCounts {
    /// All jobs.
    pub total: u32,
    /// Jobs whose last run failed.
    #[serde(default)]
    pub failing: u32,
    /// The earliest future slot.
    pub next: Option<NextRun>,
    /// Number of jobs in each [`JobState`](super::JobState).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub states: BTreeMap<String, u32>,
    /// All jobs, the worst first, if there are at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cells: Vec<Cell>,
    /// The next eight runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub upcoming: Vec<NextRun>,
    /// The same, but each job only once.
    #[serde(rename = "nextOfEach", default, skip_serializing_if = "Vec::is_empty")]
    pub next_of_each: Vec<NextRun>,
}

/// A future run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NextRun {
    /// Job name.
    pub job: String,
    /// Time of the run. With `after`, the earliest time of a run of the parents.
    pub at: Time,
    /// The schedule in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meaning: Option<String>,
    /// The time zone of the times in `meaning`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The parents of a dependent job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
}

/// Number of tasks by state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TaskCounts {
    /// Running tasks.
    pub running: u32,
    /// Tasks that have been launched but do not run yet.
    pub staging: u32,
    /// Tasks that restored masters only know from their backup, because their nodes have not connected yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub awaited: u32,
}

/// Amounts of resources.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Resources {
    /// CPUs.
    pub cpus: f64,
    /// Bytes of memory.
    pub mem_bytes: u64,
    /// Bytes of disk.
    pub disk_bytes: u64,
    /// GPUs.
    pub gpus: u64,
    /// Port ranges, `31000-32000`, or single ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<String>,
    /// Custom resources by name. Sums of several nodes only have those that are numbers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub custom: BTreeMap<String, CustomAmount>,
}

/// The amount of a custom resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum CustomAmount {
    /// A number.
    Number(f64),
    /// The items of a set, or ranges such as `1-4`.
    Items(Vec<String>),
}

impl CustomAmount {
    /// The amount, if it is a number.
    pub fn number(&self) -> Option<f64> {
        if let Self::Number(number) = self { Some(*number) } else { None }
    }
}

/// For people: `2.5`, `a, b`.
impl std::fmt::Display for CustomAmount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Items(items) => f.write_str(&items.join(", ")),
        }
    }
}

fn range_texts(ranges: &resources::Ports) -> Vec<String> {
    let range = |(low, high): &(u16, u16)| if low == high { low.to_string() } else { format!("{low}-{high}") };
    ranges.ranges().iter().map(range).collect_vec()
}

impl From<resources::Scalars> for Resources {
    fn from(scalars: resources::Scalars) -> Self {
        Self {
            // Exact up to 2^53 thousandths of a CPU.
            cpus: scalars.cpus_milli as f64 / 1000.0,
            mem_bytes: scalars.mem_bytes,
            disk_bytes: scalars.disk_bytes,
            gpus: scalars.gpus,
            ..Self::default()
        }
        .with_custom(&scalars.custom)
    }
}

impl Resources {
    /// Replaces the custom resources.
    #[must_use]
    pub fn with_custom(mut self, custom: &resources::CustomResources) -> Self {
        let amount = |value: &resources::CustomValue| match value {
            resources::CustomValue::Milli(milli) => CustomAmount::Number(*milli as f64 / 1000.0),
            resources::CustomValue::Ranges(ranges) => CustomAmount::Items(range_texts(ranges)),
            resources::CustomValue::Set(items) => CustomAmount::Items(items.iter().cloned().collect_vec()),
        };
        self.custom = custom.iter().map(|(name, value)| (name.to_string(), amount(value))).collect();
        self
    }

    /// Adds port ranges.
    #[must_use]
    pub fn with_ports(mut self, ports: &resources::Ports) -> Self {
        self.ports = range_texts(ports);
        self
    }
}

/// Response of `GET /nodes`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Nodes {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Nodes by name, unless the request has another order.
    pub nodes: Vec<Node>,
    /// Number of nodes.
    #[serde(flatten)]
    pub counts: ListCounts,
}

/// A machine that runs tasks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Node {
    /// Agent id.
    pub id: String,
    /// Host name.
    pub name: String,
    /// Address of the tasks' ports; `None` if the agent is too old to send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The addresses of its tasks on the cluster network: `10.208.2.0/23`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<String>,
    /// Whether the agent is reachable.
    pub state: NodeState,
    /// Whether it has not connected since the masters were restored. Then `state` is that of their backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_awaited: bool,
    /// When the agent became unreachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable_since: Option<Time>,
    /// Set if nothing is launched on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cordon: Option<NodeCordon>,
    /// Its present or next window of maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<super::NodeMaintenance>,
    /// Resources that the agent offers.
    pub resources: Resources,
    /// Resources allocated to tasks.
    pub used: Resources,
    /// Resources reserved for a role.
    #[serde(default)]
    pub reserved: BTreeMap<String, Resources>,
    /// Attributes for constraints.
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
    /// Number of tasks that run or may still run.
    pub tasks: u32,
    /// Version of systemd.
    pub systemd: u32,
    /// Version of drover.
    #[serde(default)]
    pub version: String,
    /// cgroup controllers that are available for tasks, and `disk` if their directories can have a quota.
    #[serde(default)]
    pub enforces: Vec<String>,
    /// Whether its volumes are on a file system with reflinks. Agents of 0.2.0 do not report that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_reflinks: bool,
    /// If it has none: up to 20 apps that run on it and need them, for a standby, for `keepData`, or because their backup has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs_reflinks: Vec<String>,
    /// Kernel boot id.
    pub boot_id: String,
    /// Milliseconds since the last contact; `None` if this leader has had none.
    pub seen_ago_ms: Option<u64>,
    /// Resource usage of all tasks, if the agent measures it.
    #[serde(rename = "use", default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Use>,
    /// Pressure of all tasks, if the agent measures it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pressure: Option<Pressure>,
    /// How full its disks are, if the agent has reported that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub file_systems: Vec<FileSystem>,
}

/// Whether an agent is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The agent has contact with the leader.
    Up,
    /// The agent has lost contact, and may come back.
    Unreachable,
    /// The daemon was stopped; its tasks keep running.
    Absent,
    /// The machine was shut down.
    Down,
    /// An operator has removed the node.
    Gone,
}

impl NodeState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Unreachable => "unreachable",
            Self::Absent => "absent",
            Self::Down => "down",
            Self::Gone => "gone",
        }
    }
}

impl From<agent::Reachability> for NodeState {
    fn from(reachability: agent::Reachability) -> Self {
        match reachability {
            agent::Reachability::Up => Self::Up,
            agent::Reachability::Unreachable(_) => Self::Unreachable,
            agent::Reachability::Absent(_) => Self::Absent,
            agent::Reachability::Down(_) => Self::Down,
        }
    }
}

/// Response of `GET /masters`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Masters {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Raft term.
    pub term: u64,
    /// Cluster version; 0 if this master is too old to send it.
    #[serde(default)]
    pub version: u32,
    /// Masters by name.
    pub masters: Vec<Master>,
    /// Last log entry of the responding master; `None` if it is too old to send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_end: Option<LogEnd>,
}

/// Id of the last entry in a master's log. The log with the greater id is newer; the fields are compared in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LogEnd {
    /// Raft term of the entry.
    pub term: u64,
    /// Raft node id of the leader that wrote the entry.
    pub leader: u64,
    /// Index of the entry.
    pub index: u64,
}

/// Request to remove a node. The body is optional.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NodeRemoval {
    /// Remove the node even if it is reachable, and kill its tasks.
    #[serde(default)]
    pub force: bool,
}

/// Request to raise the cluster version. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RaiseRequest {
    /// The new version; `None` means the newest that this master supports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u32>,
}

/// Digest of a master's state. Two masters that have applied the same log entries have the same state, so the digests for the
/// same `applied` index are equal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HeldState {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Name of the master.
    pub master: String,
    /// Raft term.
    pub term: u64,
    /// Index of the last applied log entry.
    pub applied: u64,
    /// SHA-256 of the state, in hexadecimal.
    pub digest: String,
}

/// Request for a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenRequest {
    /// Role of the nodes that join with the token.
    pub role: NodeRole,
    /// Lifetime of the token.
    pub ttl_seconds: u64,
    /// Number of nodes that can join with the token.
    pub uses: u32,
    /// The machine that the new one replaces. It then joins with the configuration of that machine, retires it, and is an admitted edge if
    /// that machine was one. `uses` must be 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// Response of `GET /tokens`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Tokens {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The tokens that can still be used, the next to expire first.
    pub tokens: Vec<UnusedToken>,
}

/// A join token that can still be used, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UnusedToken {
    /// Prefix of the token's hash; identifies the token in requests.
    pub id: String,
    /// Role of the nodes that join with the token.
    pub role: NodeRole,
    /// Number of nodes that can still join with the token.
    pub uses_left: u32,
    /// When the token expires.
    pub expires_at: Time,
    /// The machine that the token replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The caller that has created the token. Recorded from cluster version 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
}

impl UnusedToken {
    /// Whether it neither expires nor is used up, as those of `drover cluster secrets`.
    pub fn is_permanent(&self) -> bool {
        self.expires_at == drover_core::model::cluster::join_token::JoinToken::NEVER.into()
    }
}

/// Role of a node in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    /// A member of the Raft cluster.
    Master,
    /// Runs tasks.
    Agent,
}

/// A new join token. The token is returned only once; the masters store its hash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Join token, `drover1.…`.
    pub token: String,
    /// When the token expires.
    pub expires_at: Time,
}
