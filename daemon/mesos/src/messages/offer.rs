//! Offers, and the operations on them.

use super::{Address, AllocationInfo, DomainInfo, ExecutorInfo, Id, Resource, TaskInfo, ValueType};
use crate::json::{Name, OptionalName};
use serde::{Deserialize, Serialize};

/// Resources of one agent that a framework may use.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Offer {
    #[prost(message, required, tag = "1")]
    pub id: Id,
    #[prost(message, required, tag = "2")]
    pub framework_id: Id,
    #[prost(message, required, tag = "3")]
    pub agent_id: Id,
    #[prost(string, required, tag = "4")]
    pub hostname: String,
    #[prost(message, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<Url>,
    #[prost(message, optional, tag = "11")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<DomainInfo>,
    #[prost(message, repeated, tag = "5")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<Resource>,
    #[prost(message, repeated, tag = "7")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<Attribute>,
    /// The framework's executors on the agent.
    #[prost(message, repeated, tag = "6")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub executor_ids: Vec<Id>,
    #[prost(message, optional, tag = "10")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allocation_info: Option<AllocationInfo>,
}

/// The address of an agent.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Url {
    #[prost(string, required, tag = "1")]
    pub scheme: String,
    #[prost(message, required, tag = "2")]
    pub address: Address,
    #[prost(string, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// An attribute of an agent. drover has only text.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Attribute {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(enumeration = "ValueType", required, tag = "2")]
    #[serde(with = "Name::<ValueType>")]
    pub r#type: i32,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<Text>,
}

/// A text.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Text {
    #[prost(string, required, tag = "1")]
    pub value: String,
}

/// How long resources are not offered again.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Filters {
    #[prost(double, optional, tag = "1", default = "5")]
    pub refuse_seconds: Option<f64>,
}

/// An operation on offered resources. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Operation {
    #[prost(enumeration = "OperationType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<OperationType>")]
    pub r#type: Option<i32>,
    /// Set if the framework wants to know the result.
    #[prost(message, optional, tag = "12")]
    pub id: Option<Id>,
    #[prost(message, optional, tag = "2")]
    pub launch: Option<Launch>,
    #[prost(message, optional, tag = "3")]
    pub reserve: Option<Reserve>,
    #[prost(message, optional, tag = "4")]
    pub unreserve: Option<Unreserve>,
    #[prost(message, optional, tag = "5")]
    pub create: Option<Volumes>,
    #[prost(message, optional, tag = "6")]
    pub destroy: Option<Volumes>,
    #[prost(message, optional, tag = "7")]
    pub launch_group: Option<LaunchGroup>,
}

/// The type of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum OperationType {
    Unknown = 0,
    Launch = 1,
    Reserve = 2,
    Unreserve = 3,
    Create = 4,
    Destroy = 5,
    LaunchGroup = 6,
    GrowVolume = 11,
    ShrinkVolume = 12,
    CreateDisk = 13,
    DestroyDisk = 14,
}

/// Launches tasks.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Launch {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub task_infos: Vec<TaskInfo>,
}

/// Reserves resources.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Reserve {
    /// The resources before the operation. Only for operators.
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub source: Vec<Resource>,
    /// The resources after the operation.
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub resources: Vec<Resource>,
}

/// Removes the last reservation of resources.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Unreserve {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub resources: Vec<Resource>,
}

/// The volumes that an operation creates or destroys.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Volumes {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub volumes: Vec<Resource>,
}

/// Launches tasks that belong together.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct LaunchGroup {
    #[prost(message, optional, boxed, tag = "1")]
    pub executor: Option<Box<ExecutorInfo>>,
    #[prost(message, required, tag = "2")]
    pub task_group: TaskGroupInfo,
}

/// Tasks that belong together.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct TaskGroupInfo {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub tasks: Vec<TaskInfo>,
}
