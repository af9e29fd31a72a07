//! The messages of calls, with Mesos' names and field numbers. Each type is used for both encodings.

use super::maintenance::{MachineId, Schedule};
use super::quota::QuotaConfig;
use crate::json::OptionalName;
use crate::messages::{Id, Resource};
use crate::operator::quota::{QuotaRequest, WeightInfo};
use serde::{Deserialize, Serialize};

/// A call. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct Fields {
    #[prost(enumeration = "CallType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<CallType>")]
    pub(super) r#type: Option<i32>,
    #[prost(message, optional, tag = "4")]
    pub(super) list_files: Option<ListFiles>,
    #[prost(message, optional, tag = "5")]
    pub(super) read_file: Option<ReadFile>,
    #[prost(message, optional, tag = "6")]
    pub(super) update_weights: Option<UpdateWeights>,
    #[prost(message, optional, tag = "7")]
    pub(super) reserve_resources: Option<AgentResources>,
    #[prost(message, optional, tag = "8")]
    pub(super) unreserve_resources: Option<AgentResources>,
    #[prost(message, optional, tag = "9")]
    pub(super) create_volumes: Option<AgentVolumes>,
    #[prost(message, optional, tag = "10")]
    pub(super) destroy_volumes: Option<AgentVolumes>,
    #[prost(message, optional, tag = "11")]
    pub(super) update_maintenance_schedule: Option<UpdateSchedule>,
    #[prost(message, optional, tag = "12")]
    pub(super) start_maintenance: Option<Machines>,
    #[prost(message, optional, tag = "13")]
    pub(super) stop_maintenance: Option<Machines>,
    #[prost(message, optional, tag = "14")]
    pub(super) set_quota: Option<SetQuota>,
    #[prost(message, optional, tag = "15")]
    pub(super) remove_quota: Option<RemoveQuota>,
    #[prost(message, optional, tag = "16")]
    pub(super) teardown: Option<Teardown>,
    #[prost(message, optional, tag = "17")]
    pub(super) mark_agent_gone: Option<OneAgent>,
    #[prost(message, optional, tag = "20")]
    pub(super) update_quota: Option<Quotas>,
    #[prost(message, optional, tag = "21")]
    pub(super) drain_agent: Option<DrainAgent>,
    #[prost(message, optional, tag = "22")]
    pub(super) deactivate_agent: Option<OneAgent>,
    #[prost(message, optional, tag = "23")]
    pub(super) reactivate_agent: Option<OneAgent>,
}

/// The type of a call.
#[allow(missing_docs, reason = "the names explain them")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum CallType {
    Unknown = 0,
    GetHealth = 1,
    GetFlags = 2,
    GetVersion = 3,
    GetMetrics = 4,
    GetLoggingLevel = 5,
    SetLoggingLevel = 6,
    ListFiles = 7,
    ReadFile = 8,
    GetState = 9,
    GetAgents = 10,
    GetFrameworks = 11,
    GetExecutors = 12,
    GetTasks = 13,
    GetRoles = 14,
    GetWeights = 15,
    UpdateWeights = 16,
    GetMaster = 17,
    Subscribe = 18,
    ReserveResources = 19,
    UnreserveResources = 20,
    CreateVolumes = 21,
    DestroyVolumes = 22,
    GetMaintenanceStatus = 23,
    GetMaintenanceSchedule = 24,
    UpdateMaintenanceSchedule = 25,
    StartMaintenance = 26,
    StopMaintenance = 27,
    GetQuota = 28,
    SetQuota = 29,
    RemoveQuota = 30,
    Teardown = 31,
    MarkAgentGone = 32,
    GetOperations = 33,
    GrowVolume = 34,
    ShrinkVolume = 35,
    UpdateQuota = 36,
    DrainAgent = 37,
    DeactivateAgent = 38,
    ReactivateAgent = 39,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct ListFiles {
    #[prost(string, required, tag = "1")]
    pub(super) path: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct ReadFile {
    #[prost(string, required, tag = "1")]
    pub(super) path: String,
    #[prost(uint64, required, tag = "2")]
    pub(super) offset: u64,
    #[prost(uint64, optional, tag = "3")]
    pub(super) length: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct UpdateWeights {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub(super) weight_infos: Vec<WeightInfo>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct Quotas {
    #[prost(bool, optional, tag = "1")]
    pub(super) force: Option<bool>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub(super) quota_configs: Vec<QuotaConfig>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct SetQuota {
    #[prost(message, required, tag = "1")]
    pub(super) quota_request: QuotaRequest,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct RemoveQuota {
    #[prost(string, required, tag = "1")]
    pub(super) role: String,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct AgentResources {
    #[prost(message, required, tag = "1")]
    pub(super) agent_id: Id,
    #[prost(message, repeated, tag = "3")]
    #[serde(default)]
    pub(super) source: Vec<Resource>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub(super) resources: Vec<Resource>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct AgentVolumes {
    #[prost(message, required, tag = "1")]
    pub(super) agent_id: Id,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub(super) volumes: Vec<Resource>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct OneAgent {
    #[prost(message, required, tag = "1")]
    pub(super) agent_id: Id,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct DrainAgent {
    #[prost(message, required, tag = "1")]
    pub(super) agent_id: Id,
    #[prost(message, optional, tag = "2")]
    pub(super) max_grace_period: Option<Duration>,
    #[prost(bool, optional, tag = "3")]
    pub(super) mark_gone: Option<bool>,
}

/// `google.protobuf.Duration`.
#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct Duration {
    #[prost(int64, optional, tag = "1")]
    pub(super) seconds: Option<i64>,
    #[prost(int32, optional, tag = "2")]
    pub(super) nanos: Option<i32>,
    /// For clients that send Mesos' `DurationInfo` in JSON. In protobuf no client has a field with this number.
    #[prost(int64, optional, tag = "3")]
    pub(super) nanoseconds: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct Teardown {
    #[prost(message, required, tag = "1")]
    pub(super) framework_id: Id,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct UpdateSchedule {
    #[prost(message, required, tag = "1")]
    pub(super) schedule: Schedule,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub(super) struct Machines {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub(super) machines: Vec<MachineId>,
}
