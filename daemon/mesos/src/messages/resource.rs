//! Resources of agents.

use super::{Id, Labels, Unread};
use crate::json::{Name, OptionalName};
use serde::{Deserialize, Serialize};

/// A resource of an agent. There are two formats for reservations: `role`, and the newer `reservations`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Resource {
    #[prost(message, optional, tag = "12")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider_id: Option<Id>,
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(enumeration = "ValueType", required, tag = "2")]
    #[serde(with = "Name::<ValueType>")]
    pub r#type: i32,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scalar: Option<Scalar>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ranges: Option<Ranges>,
    #[prost(message, optional, boxed, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set: Option<Box<Set>>,
    #[prost(string, optional, tag = "6", default = "*")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    #[prost(message, optional, tag = "11")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allocation_info: Option<AllocationInfo>,
    /// Set in the older format if the reservation is dynamic.
    #[prost(message, optional, boxed, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reservation: Option<Box<ReservationInfo>>,
    #[prost(message, repeated, tag = "13")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reservations: Vec<ReservationInfo>,
    #[prost(message, optional, boxed, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<Box<DiskInfo>>,
    #[prost(message, optional, tag = "9")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revocable: Option<Unread>,
    #[prost(message, optional, tag = "10")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<Unread>,
}

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum ValueType {
    Scalar = 0,
    Ranges = 1,
    Set = 2,
    Text = 3,
}

/// An amount.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Scalar {
    #[prost(double, required, tag = "1")]
    pub value: f64,
}

/// A set of numbers.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Ranges {
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub range: Vec<Range>,
}

/// A set of names.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Set {
    #[prost(string, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub item: Vec<String>,
}

/// The numbers from `begin` to `end`, including both.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Range {
    #[prost(uint64, required, tag = "1")]
    pub begin: u64,
    #[prost(uint64, required, tag = "2")]
    pub end: u64,
}

/// The role to which resources are allocated.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct AllocationInfo {
    #[prost(string, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}

/// The role for which a resource is reserved. In the older format, only the principal and the labels are set.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ReservationInfo {
    #[prost(enumeration = "ReservationType", optional, tag = "4")]
    #[serde(default, with = "OptionalName::<ReservationType>", skip_serializing_if = "Option::is_none")]
    pub r#type: Option<i32>,
    #[prost(string, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    #[prost(string, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
}

/// Who has made a reservation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum ReservationType {
    Unknown = 0,
    /// The configuration of the agent.
    Static = 1,
    /// A framework or an operator.
    Dynamic = 2,
}

/// What distinguishes disk space from other disk space.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DiskInfo {
    /// Set if it is a persistent volume.
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence: Option<Persistence>,
    /// How a task uses the volume.
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<Volume>,
    /// The disk, if it is not the one of the agent's work directory.
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Unread>,
}

/// The identity of a persistent volume.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Persistence {
    #[prost(string, required, tag = "1")]
    pub id: String,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
}

/// A directory that a task sees.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Volume {
    #[prost(enumeration = "VolumeMode", required, tag = "3")]
    #[serde(with = "Name::<VolumeMode>")]
    pub mode: i32,
    #[prost(string, required, tag = "1")]
    pub container_path: String,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_path: Option<String>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Unread>,
    #[prost(message, optional, boxed, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Box<VolumeSource>>,
}

/// What a volume of a container contains. Only the field for its type is set.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct VolumeSource {
    #[prost(message, optional, tag = "2")]
    pub docker_volume: Option<DockerVolume>,
    #[prost(message, optional, tag = "3")]
    pub sandbox_path: Option<SandboxPath>,
    #[prost(message, optional, tag = "5")]
    pub host_path: Option<HostPath>,
}

/// A volume of Docker. Its driver is not read, because the operator mounts the volume.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DockerVolume {
    #[prost(string, required, tag = "2")]
    pub name: String,
}

/// A path in a sandbox.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct SandboxPath {
    #[prost(enumeration = "SandboxType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<SandboxType>")]
    pub r#type: Option<i32>,
    #[prost(string, required, tag = "2")]
    pub path: String,
}

/// Whose sandbox that is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum SandboxType {
    Unknown = 0,
    #[serde(rename = "SELF")]
    Own = 1,
    Parent = 2,
}

/// A path of the node.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct HostPath {
    #[prost(string, required, tag = "1")]
    pub path: String,
    #[prost(message, optional, tag = "2")]
    pub mount_propagation: Option<Unread>,
}

/// Whether a task can write a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum VolumeMode {
    /// It can.
    Rw = 1,
    /// It cannot.
    Ro = 2,
}
