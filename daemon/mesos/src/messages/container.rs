//! The container of a task.

use super::{Id, Labels, Unread, Volume};
use crate::json::OptionalName;
use serde::{Deserialize, Serialize};

/// The image of a task, its network and its volumes.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ContainerInfo {
    #[prost(enumeration = "ContainerType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<ContainerType>")]
    pub r#type: Option<i32>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub volumes: Vec<Volume>,
    #[prost(message, optional, tag = "3")]
    pub docker: Option<DockerInfo>,
    #[prost(string, optional, tag = "4")]
    pub hostname: Option<String>,
    #[prost(message, optional, tag = "5")]
    pub mesos: Option<MesosInfo>,
    #[prost(message, repeated, tag = "7")]
    #[serde(default)]
    pub network_infos: Vec<NetworkInfo>,
    #[prost(message, optional, tag = "8")]
    pub linux_info: Option<LinuxInfo>,
    #[prost(message, optional, tag = "9")]
    pub rlimit_info: Option<RlimitInfo>,
    #[prost(message, optional, tag = "10")]
    pub tty_info: Option<Unread>,
}

/// The limits of setrlimit(2) for a container.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct RlimitInfo {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub rlimits: Vec<Unread>,
}

/// A network that a container joins, or has joined.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct NetworkInfo {
    #[prost(message, repeated, tag = "5")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ip_addresses: Vec<IpAddress>,
    #[prost(string, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[prost(string, repeated, tag = "3")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
    #[prost(message, repeated, tag = "7")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub port_mappings: Vec<PortMapping>,
}

/// An address of a container, or the request for one.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct IpAddress {
    #[prost(enumeration = "IpProtocol", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<IpProtocol>", skip_serializing_if = "Option::is_none")]
    pub protocol: Option<i32>,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip_address: Option<String>,
}

/// The version of the Internet Protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[repr(i32)]
pub enum IpProtocol {
    IPv4 = 1,
    IPv6 = 2,
}

/// Where a task runs.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ContainerStatus {
    /// The invocation id of the unit.
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_id: Option<Id>,
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub network_infos: Vec<NetworkInfo>,
}

/// Settings of Linux for a container.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct LinuxInfo {
    #[prost(message, optional, tag = "1")]
    pub capability_info: Option<Unread>,
    #[prost(message, optional, tag = "2")]
    pub bounding_capabilities: Option<Unread>,
    #[prost(message, optional, tag = "3")]
    pub effective_capabilities: Option<Unread>,
    #[prost(bool, optional, tag = "4")]
    pub share_pid_namespace: Option<bool>,
    #[prost(message, optional, tag = "5")]
    pub seccomp: Option<Unread>,
    #[prost(enumeration = "IpcMode", optional, tag = "6")]
    #[serde(default, with = "OptionalName::<IpcMode>")]
    pub ipc_mode: Option<i32>,
    #[prost(uint32, optional, tag = "7")]
    pub shm_size: Option<u32>,
    /// Mesos only allows limits for a task of a group if this is false.
    #[prost(bool, optional, tag = "8")]
    pub share_cgroups: Option<bool>,
}

/// Whose IPC namespace a container has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum IpcMode {
    Unknown = 0,
    Private = 1,
    ShareParent = 2,
}

/// Which part of Mesos would run a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum ContainerType {
    Docker = 1,
    Mesos = 2,
}

/// A container of the type `DOCKER`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DockerInfo {
    #[prost(string, required, tag = "1")]
    pub image: String,
    #[prost(enumeration = "DockerNetwork", optional, tag = "2")]
    #[serde(default, with = "OptionalName::<DockerNetwork>")]
    pub network: Option<i32>,
    #[prost(message, repeated, tag = "3")]
    #[serde(default)]
    pub port_mappings: Vec<PortMapping>,
    #[prost(bool, optional, tag = "4")]
    pub privileged: Option<bool>,
    #[prost(message, repeated, tag = "5")]
    #[serde(default)]
    pub parameters: Vec<Parameter>,
    #[prost(bool, optional, tag = "6")]
    pub force_pull_image: Option<bool>,
    #[prost(string, optional, tag = "7")]
    pub volume_driver: Option<String>,
}

/// The network of such a container. The default is the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum DockerNetwork {
    Host = 1,
    Bridge = 2,
    None = 3,
    User = 4,
}

/// A port of the node that leads to a port of a container.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct PortMapping {
    #[prost(uint32, required, tag = "1")]
    pub host_port: u32,
    #[prost(uint32, required, tag = "2")]
    pub container_port: u32,
    #[prost(string, optional, tag = "3", default = "tcp")]
    pub protocol: Option<String>,
}

/// An option of `docker run`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Parameter {
    #[prost(string, required, tag = "1")]
    pub key: String,
    #[prost(string, required, tag = "2")]
    pub value: String,
}

/// A container of the type `MESOS`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct MesosInfo {
    #[prost(message, optional, tag = "1")]
    pub image: Option<Image>,
}

/// Its image. Only one of the type `DOCKER` has `docker`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Image {
    /// Executors that read protobuf require it.
    #[prost(enumeration = "ImageType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<ImageType>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "3")]
    pub docker: Option<DockerImage>,
    #[prost(bool, optional, tag = "4", default = "true")]
    pub cached: Option<bool>,
}

/// The format of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum ImageType {
    Appc = 1,
    Docker = 2,
}

/// The reference of an image.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct DockerImage {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(message, optional, tag = "2")]
    pub credential: Option<Unread>,
    #[prost(message, optional, tag = "3")]
    pub config: Option<Unread>,
}
