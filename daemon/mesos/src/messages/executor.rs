//! Calls of an executor, and the events for it.

use super::{ExecutorInfo, FrameworkInfo, Id, TaskGroupInfo, TaskInfo, TaskStatus};
use crate::json::OptionalName;
use drover_api::base64::Base64;
use serde::{Deserialize, Serialize};

/// A call. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Call {
    #[prost(message, required, tag = "1")]
    pub executor_id: Id,
    #[prost(message, required, tag = "2")]
    pub framework_id: Id,
    #[prost(enumeration = "CallType", optional, tag = "3")]
    #[serde(default, with = "OptionalName::<CallType>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "4")]
    pub subscribe: Option<Subscribe>,
    #[prost(message, optional, tag = "5")]
    pub update: Option<Update>,
    #[prost(message, optional, tag = "6")]
    pub message: Option<MessageToFramework>,
}

/// The type of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum CallType {
    Unknown = 0,
    Subscribe = 1,
    Update = 2,
    Message = 3,
    Heartbeat = 4,
}

/// Connects to the agent, with what it has not acknowledged.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Subscribe {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub unacknowledged_tasks: Vec<ReceivedTask>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub unacknowledged_updates: Vec<Update>,
}

/// A task that the executor has received: the part of its [`TaskInfo`] that the agent reads.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ReceivedTask {
    #[prost(message, required, tag = "2")]
    pub task_id: Id,
}

/// Reports the state of a task.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Update {
    #[prost(message, required, tag = "1")]
    pub status: TaskStatus,
}

/// A message to the framework.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct MessageToFramework {
    #[prost(bytes = "vec", required, tag = "2")]
    #[serde(with = "Base64")]
    pub data: Vec<u8>,
}

/// An event. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Event {
    #[prost(enumeration = "EventType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<EventType>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "2")]
    pub subscribed: Option<Subscribed>,
    #[prost(message, optional, tag = "3")]
    pub acknowledged: Option<Acknowledged>,
    #[prost(message, optional, tag = "4")]
    pub launch: Option<Launch>,
    #[prost(message, optional, tag = "5")]
    pub kill: Option<Kill>,
    #[prost(message, optional, tag = "6")]
    pub message: Option<MessageToExecutor>,
    #[prost(message, optional, tag = "8")]
    pub launch_group: Option<LaunchGroup>,
}

/// The type of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum EventType {
    Unknown = 0,
    Subscribed = 1,
    Launch = 2,
    Kill = 3,
    Acknowledged = 4,
    Message = 5,
    Shutdown = 7,
    LaunchGroup = 8,
}

/// The executor is connected.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Subscribed {
    #[prost(message, required, tag = "1")]
    pub executor_info: ExecutorInfo,
    #[prost(message, required, tag = "2")]
    pub framework_info: FrameworkInfo,
    #[prost(message, required, tag = "3")]
    pub agent_info: AgentInfo,
}

/// The agent of an executor.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct AgentInfo {
    #[prost(string, required, tag = "1")]
    pub hostname: String,
    #[prost(message, optional, tag = "6")]
    pub id: Option<Id>,
}

/// The agent has persisted a status update.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Acknowledged {
    #[prost(message, required, tag = "1")]
    pub task_id: Id,
    #[prost(bytes = "vec", required, tag = "2")]
    #[serde(with = "Base64")]
    pub uuid: Vec<u8>,
}

/// A task that the executor is to run.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Launch {
    #[prost(message, required, tag = "1")]
    pub task: TaskInfo,
}

/// Tasks that the executor is to run together.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct LaunchGroup {
    #[prost(message, required, tag = "1")]
    pub task_group: TaskGroupInfo,
}

/// A task that the executor is to kill.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Kill {
    #[prost(message, required, tag = "1")]
    pub task_id: Id,
}

/// A message of the framework.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct MessageToExecutor {
    #[prost(bytes = "vec", required, tag = "1")]
    #[serde(with = "Base64")]
    pub data: Vec<u8>,
}
