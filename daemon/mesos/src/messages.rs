//! Messages of Mesos' scheduler API and executor API (version 1), with Mesos' names and field numbers. Each type is used for
//! both encodings.
//!
//! What belongs to features that drover does not have is missing, such as inverse offers. Both encodings skip
//! unknown fields. [`Unread`] stands for a message of which only the presence matters.
//!
//! In a request `null` is the same as an unset field. So only types that drover sends leave unset fields out of their JSON.
#![allow(missing_docs, reason = "the names of the fields explain them; each message is documented")]

pub mod call;
mod container;
pub mod event;
pub mod executor;
mod offer;
mod resource;
mod status;
mod task;

pub use call::Call;
pub use container::{
    ContainerInfo, ContainerStatus, ContainerType, DockerImage, DockerInfo, DockerNetwork, Image, IpAddress, IpProtocol,
    LinuxInfo, MesosInfo, NetworkInfo, Parameter, PortMapping,
};
pub use event::Event;
pub use offer::{
    Attribute, Filters, Launch, LaunchGroup, Offer, Operation, OperationType, Reserve, TaskGroupInfo, Text, Unreserve, Url,
    Volumes,
};
pub use resource::{
    AllocationInfo, DiskInfo, DockerVolume, HostPath, Persistence, Range, Ranges, ReservationInfo, ReservationType, Resource,
    SandboxPath, SandboxType, Scalar, Set, ValueType, Volume, VolumeMode, VolumeSource,
};
pub use status::{OperationState, OperationStatus, Reason, Source, TaskState, TaskStatus};
pub use task::{
    CheckType, CommandInfo, Environment, ExecutorInfo, ExecutorType, HealthCheck, HttpCheck, KillPolicy, TaskInfo, TcpCheck,
    Uri, Variable, VariableType,
};

use super::json::OptionalName;
use serde::{Deserialize, Serialize};

/// An id. Mesos has a type with this format for each kind: `FrameworkID`, `AgentID`, `TaskID`, `OfferID` and others.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Id {
    #[prost(string, required, tag = "1")]
    pub value: String,
}

impl From<&str> for Id {
    fn from(value: &str) -> Self {
        Self { value: value.to_owned() }
    }
}

/// A message whose fields drover does not read.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Unread {}

/// A point in time or a duration: Mesos' `TimeInfo` and `DurationInfo`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Nanoseconds {
    #[prost(int64, required, tag = "1")]
    pub nanoseconds: i64,
}

/// What a framework sends about itself.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct FrameworkInfo {
    #[prost(string, required, tag = "1")]
    pub user: String,
    #[prost(string, required, tag = "2")]
    pub name: String,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Id>,
    /// In seconds.
    #[prost(double, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_timeout: Option<f64>,
    #[prost(bool, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<bool>,
    #[prost(string, optional, tag = "6", default = "*")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    #[prost(string, optional, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[prost(string, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    #[prost(string, optional, tag = "9")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webui_url: Option<String>,
    #[prost(message, repeated, tag = "10")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub capabilities: Vec<Capability>,
    #[prost(message, optional, tag = "11")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
    #[prost(string, repeated, tag = "12")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
}

/// Something that a framework supports.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Capability {
    #[prost(enumeration = "CapabilityType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<CapabilityType>")]
    pub r#type: Option<i32>,
}

/// See [`drover_core::model::frameworks::framework::Capability`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum CapabilityType {
    Unknown = 0,
    RevocableResources = 1,
    TaskKillingState = 2,
    GpuResources = 3,
    SharedResources = 4,
    PartitionAware = 5,
    MultiRole = 6,
    ReservationRefinement = 7,
    RegionAware = 8,
}

/// Labels of a framework, a reservation, a task or an executor.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Labels {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub labels: Vec<Label>,
}

/// One label.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Label {
    #[prost(string, required, tag = "1")]
    pub key: String,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// The leader.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct MasterInfo {
    #[prost(string, required, tag = "1")]
    pub id: String,
    /// The IPv4 address: its first byte is the lowest byte of the number. 0 if it has only an IPv6 address.
    #[prost(uint32, required, tag = "2")]
    pub ip: u32,
    #[prost(uint32, required, tag = "3")]
    pub port: u32,
    /// `master@<address>:<port>`
    #[prost(string, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<String>,
    #[prost(string, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[prost(string, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    #[prost(message, optional, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<Address>,
    #[prost(message, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<DomainInfo>,
}

/// Where a master or an agent is reached.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Address {
    #[prost(string, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    #[prost(int32, required, tag = "3")]
    pub port: i32,
}

/// Where a machine is.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DomainInfo {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_domain: Option<FaultDomain>,
}

/// Machines in the same zone may fail together.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct FaultDomain {
    #[prost(message, required, tag = "1")]
    pub region: DomainName,
    #[prost(message, required, tag = "2")]
    pub zone: DomainName,
}

/// A region or a zone: Mesos' `RegionInfo` and `ZoneInfo`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DomainName {
    #[prost(string, required, tag = "1")]
    pub name: String,
}
