//! Events for a framework's scheduler.

use super::call::Message;
use super::{Id, MasterInfo, Offer, OperationStatus, TaskStatus};
use crate::json::OptionalName;
use serde::{Deserialize, Serialize};

/// An event. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Event {
    #[prost(enumeration = "Type", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<Type>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscribed: Option<Subscribed>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offers: Option<Offers>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rescind: Option<Rescind>,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<Update>,
    #[prost(message, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<Message>,
    #[prost(message, optional, tag = "7")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    #[prost(message, optional, tag = "8")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    #[prost(message, optional, tag = "11")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update_operation_status: Option<UpdateOperationStatus>,
}

/// The type of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum Type {
    Unknown = 0,
    Subscribed = 1,
    Offers = 2,
    Rescind = 3,
    Update = 4,
    Message = 5,
    Failure = 6,
    Error = 7,
    Heartbeat = 8,
    UpdateOperationStatus = 11,
}

/// The framework is registered.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Subscribed {
    #[prost(message, required, tag = "1")]
    pub framework_id: Id,
    #[prost(double, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat_interval_seconds: Option<f64>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_info: Option<MasterInfo>,
}

/// New offers.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Offers {
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<Offer>,
}

/// An offer is no longer valid.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Rescind {
    #[prost(message, required, tag = "1")]
    pub offer_id: Id,
}

/// The state of a task.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Update {
    #[prost(message, required, tag = "1")]
    pub status: TaskStatus,
}

/// An executor has terminated.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Failure {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<Id>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executor_id: Option<Id>,
    /// As `wait` returns it. -1: unknown.
    #[prost(int32, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<i32>,
}

/// The subscription ends.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Error {
    #[prost(string, required, tag = "1")]
    pub message: String,
}

/// The result of an operation to which the framework has given an id.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct UpdateOperationStatus {
    #[prost(message, required, tag = "1")]
    pub status: OperationStatus,
}
