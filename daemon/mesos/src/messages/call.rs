//! Calls of a framework's scheduler.

use super::{Filters, FrameworkInfo, Id, Operation, Unread};
use crate::json::OptionalName;
use drover_api::base64::Base64;
use serde::{Deserialize, Serialize};

/// A call. It has the field that belongs to its type.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Call {
    #[prost(message, optional, tag = "1")]
    pub framework_id: Option<Id>,
    #[prost(enumeration = "Type", optional, tag = "2")]
    #[serde(default, with = "OptionalName::<Type>")]
    pub r#type: Option<i32>,
    #[prost(message, optional, tag = "3")]
    pub subscribe: Option<Subscribe>,
    #[prost(message, optional, tag = "4")]
    pub accept: Option<Accept>,
    #[prost(message, optional, tag = "5")]
    pub decline: Option<Decline>,
    #[prost(message, optional, tag = "6")]
    pub kill: Option<Kill>,
    #[prost(message, optional, tag = "7")]
    pub shutdown: Option<Shutdown>,
    #[prost(message, optional, tag = "8")]
    pub acknowledge: Option<Acknowledge>,
    #[prost(message, optional, tag = "9")]
    pub reconcile: Option<Reconcile>,
    #[prost(message, optional, tag = "10")]
    pub message: Option<Message>,
    #[prost(message, optional, tag = "11")]
    pub request: Option<Unread>,
    #[prost(message, optional, tag = "13")]
    pub accept_inverse_offers: Option<Unread>,
    #[prost(message, optional, tag = "14")]
    pub decline_inverse_offers: Option<Unread>,
    #[prost(message, optional, tag = "15")]
    pub revive: Option<Roles>,
    #[prost(message, optional, tag = "16")]
    pub suppress: Option<Roles>,
    #[prost(message, optional, tag = "17")]
    pub acknowledge_operation_status: Option<AcknowledgeOperationStatus>,
    #[prost(message, optional, tag = "18")]
    pub reconcile_operations: Option<ReconcileOperations>,
    #[prost(message, optional, tag = "19")]
    pub update_framework: Option<Subscribe>,
}

/// The type of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
pub enum Type {
    Unknown = 0,
    Subscribe = 1,
    Teardown = 2,
    Accept = 3,
    Decline = 4,
    Revive = 5,
    Kill = 6,
    Shutdown = 7,
    Acknowledge = 8,
    Reconcile = 9,
    Message = 10,
    Request = 11,
    Suppress = 12,
    AcceptInverseOffers = 13,
    DeclineInverseOffers = 14,
    AcknowledgeOperationStatus = 15,
    ReconcileOperations = 16,
    UpdateFramework = 17,
}

/// Registers a framework, or changes what it has sent about itself.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Subscribe {
    #[prost(message, required, tag = "1")]
    pub framework_info: FrameworkInfo,
    #[prost(string, repeated, tag = "2")]
    #[serde(default)]
    pub suppressed_roles: Vec<String>,
}

/// Uses the resources of offers.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Accept {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub offer_ids: Vec<Id>,
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    pub operations: Vec<Operation>,
    #[prost(message, optional, tag = "3")]
    pub filters: Option<Filters>,
}

/// Returns the resources of offers.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Decline {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub offer_ids: Vec<Id>,
    #[prost(message, optional, tag = "2")]
    pub filters: Option<Filters>,
}

/// The roles for which a framework wants offers again, or no longer. Empty: all of its roles.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Roles {
    #[prost(string, repeated, tag = "1")]
    #[serde(default)]
    pub roles: Vec<String>,
}

/// Kills a task.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Kill {
    #[prost(message, required, tag = "1")]
    pub task_id: Id,
    #[prost(message, optional, tag = "2")]
    pub agent_id: Option<Id>,
}

/// Stops an executor.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Shutdown {
    #[prost(message, required, tag = "1")]
    pub executor_id: Id,
    #[prost(message, required, tag = "2")]
    pub agent_id: Id,
}

/// A message to an executor, or from one.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Message {
    #[prost(message, required, tag = "1")]
    pub agent_id: Id,
    #[prost(message, required, tag = "2")]
    pub executor_id: Id,
    #[prost(bytes = "vec", required, tag = "3")]
    #[serde(with = "Base64")]
    pub data: Vec<u8>,
}

/// Acknowledges a status update.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Acknowledge {
    #[prost(message, required, tag = "1")]
    pub agent_id: Id,
    #[prost(message, required, tag = "2")]
    pub task_id: Id,
    #[prost(bytes = "vec", required, tag = "3")]
    #[serde(with = "Base64")]
    pub uuid: Vec<u8>,
}

/// Acknowledges a status update of an operation.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct AcknowledgeOperationStatus {
    #[prost(message, optional, tag = "1")]
    pub agent_id: Option<Id>,
    #[prost(bytes = "vec", required, tag = "3")]
    #[serde(with = "Base64")]
    pub uuid: Vec<u8>,
}

/// Requests the states of operations.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ReconcileOperations {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub operations: Vec<ReconciledOperation>,
}

/// An operation whose state is requested.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ReconciledOperation {
    #[prost(message, required, tag = "1")]
    pub operation_id: Id,
    #[prost(message, optional, tag = "2")]
    pub agent_id: Option<Id>,
}

/// Requests the states of tasks. Empty: of all tasks of the framework.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Reconcile {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub tasks: Vec<ReconciledTask>,
}

/// A task whose state is requested.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct ReconciledTask {
    #[prost(message, required, tag = "1")]
    pub task_id: Id,
    #[prost(message, optional, tag = "2")]
    pub agent_id: Option<Id>,
}
