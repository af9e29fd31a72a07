//! Resources of tasks and nodes, and their usage as the kernel measures it for control groups. Values that a kernel does not measure are left
//! out; they are not zero.

use super::{ApiVersion, Time};
use drover_core::model::tasks::resources;
use serde::{Deserialize, Serialize};

/// CPUs and memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Amounts {
    /// CPUs.
    pub cpus: f64,
    /// Bytes of memory.
    pub mem_bytes: u64,
}

impl From<resources::Scalars> for Amounts {
    fn from(scalars: resources::Scalars) -> Self {
        // Exact up to 2^53 thousandths of a CPU.
        Self { cpus: scalars.cpus_milli as f64 / 1000.0, mem_bytes: scalars.mem_bytes }
    }
}

/// Current resource usage of a task, or of all tasks of a node or of the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Use {
    /// CPUs, averaged over the last minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpus: Option<f64>,
    /// Bytes of memory including the page cache, averaged over the last minute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_bytes: Option<u64>,
    /// Share of the last minute in which the task waited for memory, from 0 to 1. Only for single tasks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_pressure: Option<f64>,
}

/// Share of the last minute in which a task of the node waited for a resource, from 0 to 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Pressure {
    /// Waiting for a CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<f64>,
    /// Waiting for memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<f64>,
    /// Waiting for a disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub io: Option<f64>,
}

/// A file system in which a node keeps volumes, images, the directories of tasks or its own data. All its files count.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FileSystem {
    /// The first of these directories that is in it.
    pub path: String,
    /// Whether it has the volumes.
    pub has_volumes: bool,
    /// Bytes in use.
    pub used_bytes: u64,
    /// Its size, without what only root may use.
    pub total_bytes: u64,
    /// Inodes in use.
    pub used_inodes: u64,
    /// All inodes; 0 if their number has no limit.
    pub total_inodes: u64,
}

/// Response of `GET /usage`: the resource usage of a task, or of all tasks of a node, over time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct UsageHistory {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Start of the first step, by the clock of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Time>,
    /// Length of a step, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_ms: Option<u64>,
    /// Averages of each step.
    pub series: UsageSeries,
    /// Resources allocated to the task, or offered by the node.
    pub limits: Amounts,
    /// Why the node has sent no data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<String>,
}

/// One value for each step; `null` if there is no measurement, for example because the agent was not running. Series that the
/// node does not measure are left out.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct UsageSeries {
    /// CPUs in use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cpus: Vec<Option<f32>>,
    /// Bytes of memory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mem_bytes: Vec<Option<f32>>,
    /// Bytes read from and written to disks, per second.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub io_bytes: Vec<Option<f32>>,
    /// Share of the time in which a process waited for a CPU, from 0 to 1.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cpu_pressure: Vec<Option<f32>>,
    /// Share of the time in which a process waited for memory, from 0 to 1.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mem_pressure: Vec<Option<f32>>,
    /// Share of the time in which a process waited for a disk, from 0 to 1.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub io_pressure: Vec<Option<f32>>,
}
