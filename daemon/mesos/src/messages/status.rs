//! The states of tasks and operations.

use super::{CheckType, ContainerStatus, Id, Labels, Nanoseconds, Resource};
use crate::json::{Name, OptionalName};
use drover_api::base64::OptionalBase64;
use serde::{Deserialize, Serialize};

/// The state of a task.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct TaskStatus {
    #[prost(message, required, tag = "1")]
    pub task_id: Id,
    #[prost(enumeration = "TaskState", required, tag = "2")]
    #[serde(with = "Name::<TaskState>")]
    pub state: i32,
    /// From its executor.
    #[prost(bytes = "vec", optional, tag = "3")]
    #[serde(default, with = "OptionalBase64", skip_serializing_if = "Option::is_none")]
    pub data: Option<Vec<u8>>,
    #[prost(string, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[prost(enumeration = "Source", optional, tag = "9")]
    #[serde(default, with = "OptionalName::<Source>", skip_serializing_if = "Option::is_none")]
    pub source: Option<i32>,
    #[prost(enumeration = "Reason", optional, tag = "10")]
    #[serde(default, with = "OptionalName::<Reason>", skip_serializing_if = "Option::is_none")]
    pub reason: Option<i32>,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<Id>,
    /// Seconds since 1970-01-01T00:00:00Z.
    #[prost(double, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<f64>,
    #[prost(message, optional, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executor_id: Option<Id>,
    /// Set if the framework must acknowledge the update.
    #[prost(bytes = "vec", optional, tag = "11")]
    #[serde(default, with = "OptionalBase64", skip_serializing_if = "Option::is_none")]
    pub uuid: Option<Vec<u8>>,
    #[prost(bool, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    #[prost(message, optional, tag = "14")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreachable_time: Option<Nanoseconds>,
    #[prost(message, optional, boxed, tag = "13")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_status: Option<Box<ContainerStatus>>,
    /// From its executor, like the next two.
    #[prost(message, optional, tag = "12")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
    #[prost(message, optional, boxed, tag = "15")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_status: Option<Box<CheckStatus>>,
    #[prost(message, optional, tag = "16")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limitation: Option<Limitation>,
}

/// The result of a check that an executor runs. The field for its type is empty until there is one.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct CheckStatus {
    #[prost(enumeration = "CheckType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<CheckType>", skip_serializing_if = "Option::is_none")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandResult>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpResult>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<TcpResult>,
}

/// The result of a check with a command.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct CommandResult {
    #[prost(int32, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
}

/// The result of a check with a request.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct HttpResult {
    #[prost(uint32, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_code: Option<u32>,
}

/// The result of a check with a connection.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct TcpResult {
    #[prost(bool, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeeded: Option<bool>,
}

/// The resources whose limit a task has exceeded.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Limitation {
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<Resource>,
}

/// See [`drover_core::model::tasks::task::TaskState`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum TaskState {
    TaskStarting = 0,
    TaskRunning = 1,
    TaskFinished = 2,
    TaskFailed = 3,
    TaskKilled = 4,
    TaskLost = 5,
    TaskStaging = 6,
    TaskError = 7,
    TaskKilling = 8,
    TaskDropped = 9,
    TaskUnreachable = 10,
    TaskGone = 11,
    TaskGoneByOperator = 12,
    TaskUnknown = 13,
}

/// Which part of Mesos reports a status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum Source {
    SourceMaster = 0,
    SourceAgent = 1,
    /// In drover also systemd, for tasks without an executor.
    SourceExecutor = 2,
}

/// Why a task is in its state. drover sends few of them itself, and passes on those of executors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum Reason {
    ReasonCommandExecutorFailed = 0,
    ReasonExecutorTerminated = 1,
    ReasonExecutorUnregistered = 2,
    ReasonFrameworkRemoved = 3,
    ReasonGcError = 4,
    ReasonInvalidFrameworkid = 5,
    ReasonInvalidOffers = 6,
    ReasonMasterDisconnected = 7,
    ReasonContainerLimitationMemory = 8,
    ReasonReconciliation = 9,
    ReasonAgentDisconnected = 10,
    ReasonAgentRemoved = 11,
    ReasonAgentRestarted = 12,
    ReasonAgentUnknown = 13,
    ReasonTaskInvalid = 14,
    ReasonTaskUnauthorized = 15,
    ReasonTaskUnknown = 16,
    ReasonContainerPreempted = 17,
    ReasonResourcesUnknown = 18,
    ReasonContainerLimitation = 19,
    ReasonContainerLimitationDisk = 20,
    ReasonContainerLaunchFailed = 21,
    ReasonContainerUpdateFailed = 22,
    ReasonExecutorRegistrationTimeout = 23,
    ReasonExecutorReregistrationTimeout = 24,
    ReasonTaskGroupInvalid = 25,
    ReasonTaskGroupUnauthorized = 26,
    ReasonIoSwitchboardExited = 27,
    ReasonTaskCheckStatusUpdated = 28,
    ReasonTaskHealthCheckStatusUpdated = 29,
    ReasonTaskKilledDuringLaunch = 30,
    ReasonAgentRemovedByOperator = 31,
    ReasonAgentReregistered = 32,
    ReasonMaxCompletionTimeReached = 33,
    ReasonAgentDraining = 34,
}

/// The result of an operation.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct OperationStatus {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operation_id: Option<Id>,
    #[prost(enumeration = "OperationState", required, tag = "2")]
    #[serde(with = "Name::<OperationState>")]
    pub state: i32,
    #[prost(string, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[prost(message, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<Id>,
}

/// The state of an operation. Only those that drover sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum OperationState {
    OperationFinished = 2,
    OperationError = 4,
    OperationDropped = 5,
    OperationUnknown = 9,
}
