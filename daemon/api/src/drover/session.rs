//! Sessions of the web interface.

use super::{ApiVersion, Time, WhoAmI};
use serde::{Deserialize, Serialize};

/// Body of `POST /session`: the credentials.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum SignIn {
    /// An API token.
    Token(String),
    /// The secret of a sign-in link, which works only once.
    Link(String),
}

/// Response to a successful sign-in. The response also sets a cookie, which is useless without the key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SignedIn {
    /// The signed-in principal.
    #[serde(flatten)]
    pub who: WhoAmI,
    /// Session key, to be sent with each request in the header `Drover-Session-Key` or in the query parameter `session-key`.
    pub key: String,
}

/// Request for a sign-in link.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LinkRequest {
    /// The API token that the link stands for.
    pub token: String,
}

/// A link that signs in one browser: `…/ui/#link=LINK`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct SessionLink {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Address of the web interface with the secret of the link, `http://m1:7070/ui/#link=SECRET`. Without scheme and host if the API is
    /// not on the network.
    pub link: String,
    /// When the link expires.
    pub expires_at: Time,
}

/// Request for the token of a link. Invalidates the link.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LinkUse {
    /// Secret of the link.
    pub link: String,
}

/// The token of a link. The other masters request it from the leader.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LinkToken {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The API token.
    pub token: String,
}
