//! Resource usage as agents report it, and the queries that a leader sends to a node.

use super::files::{FileError, FileList, FilePage, FileQuery};
use super::refusals::TaskRefusals;
use super::transfers::NodeTransfer;
use super::volume_files::{FileComparison, VolumeFilesQuery};
use crate::drover::{FileSystem, ImageOperation, Images, Pressure, PullProgress, TaskProcess, TaskUnit, UsageSeries, Use};
use crate::exec::NodeExec;
use drover_core::decide::services::RequestCounter;
use drover_core::model::cluster::assignment::AssignedInstance;
use drover_core::model::cluster::network::Scope;
use drover_core::model::cluster::node_upgrade::{UpgradeOrder, UpgradeReport};
use drover_core::model::ids::{AppId, TaskId, VolumeId};
use drover_core::model::time::Millis;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

/// Maximum number of routers in one [`NodeQuery::ProbeNetwork`].
pub const PROBED_ROUTERS_MAX: usize = 64;

/// Resource usage of tasks, as far as it has changed since the previous report. The leader keeps the other values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageReport {
    /// All tasks of the node together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<CgroupUsage>,
    /// The condition of the machine, if it has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<NodeCondition>,
    /// Tasks whose usage has changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<(TaskId, CgroupUsage)>,
    /// All volumes of apps and jobs on the node, if one has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volumes: Option<Vec<(VolumeId, VolumeUsage)>>,
}

/// What only an agent can find out about its machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeCondition {
    /// How full its disks are.
    pub file_systems: Vec<FileSystem>,
    /// Whether the disk of its ledger is full, so that it writes to its reserve.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_on_reserve: bool,
    /// Why tasks do not reach other machines, and the remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<(String, String)>,
    /// Why it cannot keep the reservations of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_shortage: Option<String>,
    /// Which ports of tasks it does not publish, because its own programs listen on them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken_ports: Option<String>,
    /// What it cannot measure, and why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmeasured: Option<String>,
}

/// What a volume uses of its node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeUsage {
    /// Bytes of its blocks.
    pub used_bytes: u64,
    /// Whether the file system keeps it within its size.
    pub is_enforced: bool,
    /// When one of its files was last changed. `None`: a task may write it, or it is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_at: Option<drover_core::model::time::Timestamp>,
}

/// Resource usage of a control group. `None` if the kernel does not measure it there, or if it has not changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CgroupUsage {
    /// Thousandths of a CPU, averaged over the last minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_milli: Option<u32>,
    /// Bytes of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_bytes: Option<u64>,
    /// Thousandths of the last minute in which a process waited for a CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_pressure: Option<u16>,
    /// Thousandths of the last minute in which a process waited for memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_pressure: Option<u16>,
    /// Thousandths of the last minute in which a process waited for a disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub io_pressure: Option<u16>,
}

impl CgroupUsage {
    /// Usage in the format of the API; `None` if there is no measurement.
    pub fn to_use(self) -> Option<Use> {
        let Self { cpu_milli, mem_bytes, mem_pressure, .. } = self;
        let usage = Use { cpus: cpu_milli.map(thousandths), mem_bytes, mem_pressure: mem_pressure.map(thousandths) };
        (usage != Use::default()).then_some(usage)
    }

    /// Pressure in the format of the API; `None` if there is no measurement.
    pub fn to_pressure(self) -> Option<Pressure> {
        let Self { cpu_pressure, mem_pressure, io_pressure, .. } = self;
        let [cpu, memory, io] = [cpu_pressure, mem_pressure, io_pressure].map(|share| share.map(thousandths));
        let pressure = Pressure { cpu, memory, io };
        (pressure != Pressure::default()).then_some(pressure)
    }
}

fn thousandths(number: impl Into<f64>) -> f64 {
    number.into() / 1000.0
}

/// The last reading of the control group of a task. `None` if the kernel does not measure it there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TaskCounters {
    /// Task id.
    pub task: TaskId,
    /// Time of the reading, in milliseconds since 1970.
    pub at_ms: i64,
    /// CPU time in user mode since the start, in microseconds.
    pub cpu_user_us: Option<u64>,
    /// CPU time in the kernel since the start, in microseconds.
    pub cpu_system_us: Option<u64>,
    /// Bytes of memory, including the page cache.
    pub mem_bytes: Option<u64>,
}

/// A query from the leader to a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum NodeQuery {
    /// The usage history of a task or of the node.
    Usage {
        /// The task; `None` means all tasks of the node together.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        task: Option<TaskId>,
        /// How far back the history goes.
        range: Millis,
    },
    /// The unit of a task and its processes.
    Unit {
        /// Task id.
        task: TaskId,
        /// Whether to include the arguments of processes.
        #[serde(default)]
        arguments: bool,
    },
    /// The counters of all tasks.
    Counters,
    /// A directory or a file in the sandbox of a task.
    Files {
        /// Task id. The task may have terminated.
        task: TaskId,
        /// Relative to the sandbox.
        path: String,
        /// What to return.
        query: FileQuery,
    },
    /// Sends or receives the contents of a volume. The reply consists of [`TransferReport`](super::TransferReport)s.
    Transfer(NodeTransfer),
    /// Runs restic. The reply consists of [`TransferReport`](super::TransferReport)s.
    Backup(Box<super::backups::NodeBackup>),
    /// Opens a stream into a task. It has no reply: see [`exec`](crate::exec).
    Exec(NodeExec),
    /// The images in the node's store.
    Images,
    /// Starts to pull an image. The reply does not wait for the end.
    PullImage {
        /// Identifies the operation. It is valid in the name of a unit.
        id: String,
        /// The reference.
        image: String,
    },
    /// Starts to remove the images that no task uses. The reply does not wait for the end.
    PruneImages {
        /// Identifies the operation.
        id: String,
    },
    /// The state of a pull or a prune that one of these queries has started.
    ImageOperation {
        /// Identifies the operation.
        id: String,
    },
    /// Deletes the directory of a volume of an app or a job, and its partial copies. Nothing else makes an agent do that.
    DeleteVolume {
        /// The volume.
        volume: VolumeId,
    },
    /// The writable files in a volume.
    VolumeFiles {
        /// The volume.
        volume: VolumeId,
        /// What to do.
        query: VolumeFilesQuery,
    },
    /// Upgrades or reboots the machine, if its configuration allows that. The reply does not wait for the end.
    Upgrade {
        /// The order.
        order: UpgradeOrder,
    },
    /// How far the pull is that a task waits for.
    PullProgress {
        /// Task id.
        task: TaskId,
    },
    /// Tests the cluster network between the node and others. The reply takes at most 1.5 s.
    ProbeNetwork {
        /// The addresses of their routers.
        routers: Vec<Ipv4Addr>,
    },
    /// What their `egress` has refused to tasks. The reply takes at most 2 s.
    Refusals {
        /// The app, job or group of the tasks.
        within: Scope,
    },
    /// The instances that are assigned to the node. Restored masters ask before their first assignment.
    Instances,
    /// What an edge has counted for an app.
    Requests {
        /// The app.
        app: AppId,
    },
    /// A query of a later release.
    #[serde(other)]
    Unknown,
}

/// What passes through the cluster network to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PeerProbe {
    /// The address of its router.
    pub router: Ipv4Addr,
    /// The size of the largest packet that got a response, in bytes. `None`: none did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_packet: Option<u16>,
    /// The time until that response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_micros: Option<u64>,
}

/// A node's reply to a [`NodeQuery`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum NodeReply {
    /// Usage history.
    Usage {
        /// Start of the first step, in milliseconds since 1970.
        from_ms: i64,
        /// Length of a step.
        step: Millis,
        /// One value for each step.
        series: UsageSeries,
    },
    /// Unit and processes of a task.
    Unit {
        /// `None` if the node has no unit for the task.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unit: Option<TaskUnit>,
        /// Processes of the unit.
        processes: Vec<TaskProcess>,
    },
    /// The counters of all tasks that have been measured.
    Counters {
        /// One entry for each task.
        tasks: Vec<TaskCounters>,
    },
    /// Entries of a directory.
    Files(FileList),
    /// A part of a file.
    File(FilePage),
    /// The agent does not serve the path.
    NoFile {
        /// The reason.
        error: FileError,
    },
    /// The images in the store.
    Images(Images),
    /// A pull or a prune.
    ImageOperation {
        /// `None` if the agent does not know it.
        operation: Option<ImageOperation>,
    },
    /// The node has nothing of the volume.
    VolumeDeleted,
    /// What a start would do with the files of a volume.
    FileComparison(FileComparison),
    /// The versions of its files are recorded.
    FilesRecorded,
    /// The only entry of a volume.
    OnlyFile {
        /// `None` unless the volume has exactly one entry, which is a regular file.
        name: Option<String>,
    },
    /// Whether a volume has no entry.
    IsEmpty {
        /// The result.
        #[serde(rename = "isEmpty")]
        is_empty: bool,
    },
    /// How far the upgrade of the machine is.
    Upgrade {
        /// The report.
        report: UpgradeReport,
    },
    /// How far a pull is.
    PullProgress {
        /// `None` unless its download has begun.
        progress: Option<PullProgress>,
    },
    /// The results of a test of the cluster network.
    NetworkProbed {
        /// The size of the largest packet that the node's tasks send, in bytes.
        mtu: u16,
        /// In the order of the query.
        peers: Vec<PeerProbe>,
    },
    /// What was refused to tasks.
    Refusals {
        /// Those with the newest refusals.
        tasks: Vec<TaskRefusals>,
    },
    /// The instances that are assigned to the node.
    Instances {
        /// All of them.
        instances: Vec<AssignedInstance>,
    },
    /// What an edge has counted for an app.
    Requests {
        /// `None` if it serves no HTTP port of the app.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        counter: Option<RequestCounter>,
    },
    /// The query failed.
    Failed {
        /// Reason as text. It follows "node n1 has no result: ", so "it" is the node.
        reason: String,
    },
}
