//! The URLs at which visitors reach apps.

use super::ApiVersion;
use serde::{Deserialize, Serialize};

/// Response of `GET /urls`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Urls {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// By app, and in the order of its routes and ports. Apps without instances have none.
    pub urls: Vec<AppUrl>,
}

/// A route, a host name or a service port of an app. drover does not check where a host name leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AppUrl {
    /// App id.
    pub app: String,
    /// The URL that works now; none if none does. That of a wildcard has a `*` in place of the name.
    pub url: Option<String>,
    /// Why there is no URL, or why it has no HTTPS.
    pub reason: Option<String>,
    /// What helps.
    pub remedy: Option<String>,
    /// Whether the reason usually passes within seconds: a certificate is being ordered, or an edge reloads.
    pub is_pending: bool,
    /// Whether the definition asks edges to serve it. If not, it is a service port without labels.
    pub is_published: bool,
}
