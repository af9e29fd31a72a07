//! Notifiers, with the state of their deliveries.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// A notifier in a list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NotifierItem {
    /// Its name.
    pub name: String,
    /// `webhook`, `mail` or `job`.
    pub kind: String,
    /// The owner whose files declare it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The apps that name it.
    pub apps: Vec<String>,
    /// The jobs that name it.
    pub jobs: Vec<String>,
    /// Whether it gets notices about nodes.
    pub nodes: bool,
    /// The paths whose apps and jobs it gets notices about.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub covers: Vec<String>,
    /// The number of notices that are not delivered yet.
    pub waiting: u32,
    /// The time of the oldest of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_since: Option<Time>,
    /// The number of notices that were dropped, and that no message has mentioned yet.
    pub dropped: u64,
    /// Whether notices wait for another attempt, because the last one has failed.
    pub failing: bool,
    /// The last message that a receiver has accepted from the current leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_delivery: Option<DeliveryAttempt>,
    /// The last attempt of the current leader that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<DeliveryAttempt>,
}

/// An attempt to deliver a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeliveryAttempt {
    /// When it was over.
    pub at: Time,
    /// The response of the receiver, or the reason why there is none. It contains no URL, address or password of the notifier.
    pub response: String,
}

/// Response of `GET /notifiers`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Notifiers {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Notifiers by name.
    pub notifiers: Vec<NotifierItem>,
}

/// One notifier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NotifierDetail {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// As in the list.
    pub notifier: NotifierItem,
    /// As in a definition file. A viewer gets `(hidden)` for its URL, addresses, user and password.
    pub definition: serde_json::Value,
    /// The newest 20 notices that are not delivered yet, oldest first.
    pub notices: Vec<WaitingNotice>,
}

/// A notice that is not delivered yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WaitingNotice {
    /// The id that its message will have.
    pub id: String,
    /// When it happened.
    pub at: Time,
    /// What happened: `job backup failed`.
    pub headline: String,
}

/// The result of a test message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NotifierTest {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Whether the receiver has accepted it. For a job: whether the run is queued.
    pub delivered: bool,
    /// The response of the receiver, or the reason why there is none.
    pub response: String,
    /// For a job: the id of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}
