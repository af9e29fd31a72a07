//! The description of a task, and of its executor.

use super::{ContainerInfo, Id, IpProtocol, Labels, Nanoseconds, Resource, Scalar, Unread};
use crate::json::OptionalName;
use drover_api::base64::OptionalBase64;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A task that a framework wants to launch. Large fields are boxed, because a call can contain a million empty tasks.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct TaskInfo {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "2")]
    pub task_id: Id,
    #[prost(message, required, tag = "3")]
    pub agent_id: Id,
    #[prost(message, repeated, tag = "4")]
    #[serde(default)]
    pub resources: Vec<Resource>,
    /// What runs the task. `None`: it is a command.
    #[prost(message, optional, boxed, tag = "5")]
    pub executor: Option<Box<ExecutorInfo>>,
    /// For the executor.
    #[prost(bytes = "vec", optional, tag = "6")]
    #[serde(default, with = "OptionalBase64")]
    pub data: Option<Vec<u8>>,
    #[prost(message, optional, boxed, tag = "7")]
    pub command: Option<Box<CommandInfo>>,
    #[prost(message, optional, boxed, tag = "8")]
    pub health_check: Option<Box<HealthCheck>>,
    #[prost(message, optional, boxed, tag = "9")]
    pub container: Option<Box<ContainerInfo>>,
    #[prost(message, optional, boxed, tag = "10")]
    pub labels: Option<Box<Labels>>,
    #[prost(message, optional, boxed, tag = "12")]
    pub kill_policy: Option<Box<KillPolicy>>,
    #[prost(message, optional, tag = "13")]
    pub check: Option<Unread>,
    #[prost(message, optional, tag = "14")]
    pub max_completion_time: Option<Nanoseconds>,
    #[prost(btree_map = "string, message", tag = "15")]
    #[serde(default)]
    pub limits: BTreeMap<String, Scalar>,
}

/// A program of a framework that runs its tasks.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ExecutorInfo {
    #[prost(message, required, tag = "1")]
    pub executor_id: Id,
    #[prost(bytes = "vec", optional, tag = "4")]
    #[serde(default, with = "OptionalBase64")]
    pub data: Option<Vec<u8>>,
    #[prost(message, repeated, tag = "5")]
    #[serde(default)]
    pub resources: Vec<Resource>,
    #[prost(message, optional, tag = "7")]
    pub command: Option<CommandInfo>,
    #[prost(message, optional, tag = "8")]
    pub framework_id: Option<Id>,
    #[prost(string, optional, tag = "9")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "10")]
    pub source: Option<String>,
    #[prost(message, optional, boxed, tag = "11")]
    pub container: Option<Box<ContainerInfo>>,
    /// Time between the request to exit and SIGKILL.
    #[prost(message, optional, tag = "13")]
    pub shutdown_grace_period: Option<Nanoseconds>,
    #[prost(message, optional, tag = "14")]
    pub labels: Option<Labels>,
    #[prost(enumeration = "ExecutorType", optional, tag = "15")]
    #[serde(default, with = "OptionalName::<ExecutorType>")]
    pub r#type: Option<i32>,
}

/// Who provides an executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum ExecutorType {
    Unknown = 0,
    /// Mesos.
    Default = 1,
    /// The framework.
    Custom = 2,
}

/// A command.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct CommandInfo {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub uris: Vec<Uri>,
    #[prost(message, optional, tag = "2")]
    pub environment: Option<Environment>,
    /// The command line for `/bin/sh -c`; without `shell` the program.
    #[prost(string, optional, tag = "3")]
    pub value: Option<String>,
    #[prost(string, optional, tag = "5")]
    pub user: Option<String>,
    #[prost(bool, optional, tag = "6", default = "true")]
    pub shell: Option<bool>,
    /// Without `shell`: all arguments, including the one before the first parameter (`argv[0]`).
    #[prost(string, repeated, tag = "7")]
    #[serde(default)]
    pub arguments: Vec<String>,
}

/// A file that is downloaded before a command starts.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Uri {
    #[prost(string, required, tag = "1")]
    pub value: String,
    #[prost(bool, optional, tag = "2")]
    pub executable: Option<bool>,
    #[prost(bool, optional, tag = "3", default = "true")]
    pub extract: Option<bool>,
    #[prost(bool, optional, tag = "4")]
    pub cache: Option<bool>,
    /// Its path in the sandbox.
    #[prost(string, optional, tag = "5")]
    pub output_file: Option<String>,
}

/// Environment variables.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Environment {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub variables: Vec<Variable>,
}

/// An environment variable.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Variable {
    #[prost(string, required, tag = "1")]
    pub name: String,
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
    #[prost(enumeration = "VariableType", optional, tag = "3", default = "Value")]
    #[serde(default, with = "OptionalName::<VariableType>")]
    pub r#type: Option<i32>,
}

/// Where the value of a variable comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum VariableType {
    Unknown = 0,
    Value = 1,
    Secret = 2,
}

/// How a task is killed.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct KillPolicy {
    /// Time between SIGTERM and SIGKILL.
    #[prost(message, optional, tag = "1")]
    pub grace_period: Option<Nanoseconds>,
}

/// A health check. A task that fails it too often is killed.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct HealthCheck {
    #[prost(message, optional, tag = "1")]
    pub http: Option<HttpCheck>,
    #[prost(double, optional, tag = "2", default = "15")]
    pub delay_seconds: Option<f64>,
    #[prost(double, optional, tag = "3", default = "10")]
    pub interval_seconds: Option<f64>,
    /// 0: no timeout.
    #[prost(double, optional, tag = "4", default = "20")]
    pub timeout_seconds: Option<f64>,
    #[prost(uint32, optional, tag = "5", default = "3")]
    pub consecutive_failures: Option<u32>,
    #[prost(double, optional, tag = "6", default = "10")]
    pub grace_period_seconds: Option<f64>,
    #[prost(message, optional, tag = "7")]
    pub command: Option<CommandInfo>,
    #[prost(enumeration = "CheckType", optional, tag = "8")]
    #[serde(default, with = "OptionalName::<CheckType>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "9")]
    pub tcp: Option<TcpCheck>,
}

/// How a task is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum CheckType {
    Unknown = 0,
    Command = 1,
    Http = 2,
    Tcp = 3,
}

/// A request to a task. It passes if the status code of the response is from 200 to 399.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct HttpCheck {
    #[prost(uint32, required, tag = "1")]
    pub port: u32,
    #[prost(string, optional, tag = "2")]
    pub path: Option<String>,
    #[prost(string, optional, tag = "3", default = "http")]
    pub scheme: Option<String>,
    #[prost(enumeration = "IpProtocol", optional, tag = "5")]
    #[serde(default, with = "OptionalName::<IpProtocol>")]
    pub protocol: Option<i32>,
}

/// A connection to a task.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct TcpCheck {
    #[prost(uint32, required, tag = "1")]
    pub port: u32,
    #[prost(enumeration = "IpProtocol", optional, tag = "2")]
    #[serde(default, with = "OptionalName::<IpProtocol>")]
    pub protocol: Option<i32>,
}
