//! Registered frameworks, and the resources that they are offered.

use super::{ApiVersion, Resources, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `GET /frameworks`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Frameworks {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Frameworks by id.
    pub frameworks: Vec<Framework>,
}

/// A registered framework: a program that launches tasks itself, with the resources that the leader offers to it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Framework {
    /// Framework id.
    pub id: String,
    /// The name that it has given itself. Other frameworks may have the same one.
    pub name: String,
    /// The roles whose resources it is offered.
    pub roles: Vec<String>,
    /// The roles for which it has sent `SUPPRESS`, so that it gets no offers. Only the leader knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suppressed_roles: Vec<String>,
    /// The user account of its tasks on nodes that allow it; `None`: a dynamic user of systemd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The principal that it has named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The address of its web page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webui_url: Option<String>,
    /// Whether it has a subscription.
    pub state: FrameworkState,
    /// Since when it is in this state.
    pub since: Time,
    /// When a disconnected framework is removed, unless it subscribes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remove_at: Option<Time>,
    /// When it registered first.
    pub registered_at: Time,
    /// Number of its tasks by state, as in [`ListCounts`](super::ListCounts). States without tasks are left out.
    #[serde(default)]
    pub tasks: BTreeMap<String, u32>,
    /// Resources allocated to its tasks, without ports.
    #[serde(default)]
    pub used: Resources,
    /// Number of outstanding offers. Only the leader knows them.
    #[serde(default)]
    pub offers: u32,
    /// Number of status updates that it has not acknowledged.
    #[serde(default)]
    pub unacknowledged: u32,
}

/// Whether a framework has a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum FrameworkState {
    /// It receives offers and status updates.
    Connected,
    /// It has lost its subscription. Its tasks continue to run until it is removed.
    Disconnected,
}

impl FrameworkState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Connected => "connected",
            Self::Disconnected => "disconnected",
        }
    }
}

/// Response of `GET /offers`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Offers {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Outstanding offers, the oldest first.
    pub offers: Vec<Offer>,
}

/// An outstanding offer: resources of one node that a framework may use.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Offer {
    /// Offer id.
    pub id: String,
    /// Framework id.
    pub framework: String,
    /// The name of the framework; `None` if it was just removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework_name: Option<String>,
    /// The role for which the framework may use the resources.
    pub role: String,
    /// Agent id.
    pub agent: String,
    /// Host name of the node.
    pub node: String,
    /// The resources, reserved ones included.
    pub resources: Resources,
    /// Milliseconds since the offer was made.
    pub age_ms: u64,
}

/// Response of `GET /why/frameworks/{id}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct FrameworkWhy {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Framework id.
    pub framework: String,
    /// Its name.
    pub name: String,
    /// Whether it has a subscription.
    pub state: FrameworkState,
    /// Number of outstanding offers.
    pub offers: u32,
    /// The nodes that are not offered to it, by their reason. The reasons that are easiest to overcome come first.
    #[serde(default)]
    pub nodes: Vec<NodesWithoutOffer>,
    /// Why it gets no offers, or what it is offered, in one or two sentences.
    pub summary: String,
    /// What would help, in a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Nodes that are not offered to a framework, for the same reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodesWithoutOffer {
    /// Type of the reason in one word: `next`, `others`, `declined`, `quota`, `guarantees`, `resources`, `tasks`, `gpus`, `cordoned`,
    /// `unreachable` or `unsupported`.
    pub kind: String,
    /// The reason as text.
    pub message: String,
    /// Number of nodes.
    pub count: u32,
    /// Host names of the first nodes, at most [`NodesWithoutOffer::NAMES_MAX`].
    pub names: Vec<String>,
    /// When the first of the declined resources are offered again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

impl NodesWithoutOffer {
    /// Maximum number of host names for each reason.
    pub const NAMES_MAX: usize = 20;
}
