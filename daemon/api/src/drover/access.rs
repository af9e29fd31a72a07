//! Principals and their permissions.

use super::{ApiVersion, Time};
use serde::{Deserialize, Serialize};

/// Permissions of a principal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum AccessRole {
    /// All requests, including those for principals, join tokens and machines.
    Admin,
    /// Reads, and writes apps and groups of jobs below a path. A deployer of `/` writes all jobs.
    Deployer,
    /// Only reads.
    Viewer,
}

/// A client of the API that has a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AccessPrincipal {
    /// Name.
    pub name: String,
    /// Permissions.
    pub role: AccessRole,
    /// For a deployer: the path of its apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// For a deployer: the roles that its frameworks, apps and jobs may have, with their subroles. Empty: it is not restricted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resource_roles: Vec<String>,
    /// For a deployer: whether it may use `exec`, `cp` and `forward`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exec: bool,
    /// When the token was created.
    pub created_at: Time,
    /// When the token expires.
    pub expires_at: Time,
    /// The caller that has created the token. Recorded from cluster version 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
}

/// Response of `GET /access`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AccessList {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Principals by name.
    pub principals: Vec<AccessPrincipal>,
    /// After a revocation: the tokens that were created with the name, and were valid until then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub created: Vec<CreatedToken>,
    /// After a revocation: the machines that have joined with tokens that stem from the name. They stay.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
}

/// Response of `GET /access/{name}/created`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CreatedTokens {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// API tokens by name, then join tokens.
    pub created: Vec<CreatedToken>,
    /// The machines that have joined with tokens that stem from the name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<String>,
}

/// A token that was created with another one, directly or through further tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct CreatedToken {
    /// What it is for.
    pub kind: TokenKind,
    /// The name of an API token, or the id of a join token.
    pub name: String,
    /// Its direct creator.
    pub created_by: String,
    /// Whether it stems from an earlier token with the name, and not from the current one. A recursive revocation leaves it.
    pub is_of_earlier_token: bool,
}

/// What a token is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum TokenKind {
    /// Clients use the API with it.
    Api,
    /// Machines join with it.
    Join,
}

/// Request for an API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AccessRequest {
    /// Name of the new principal.
    pub name: String,
    /// Permissions of the new principal.
    pub role: AccessRole,
    /// For a deployer: the path of its apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// For a deployer: the roles that its frameworks, apps and jobs may have, with their subroles. Empty: it is not restricted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resource_roles: Vec<String>,
    /// Whether it may use `exec`, `cp` and `forward`. An administrator always may, and a viewer never.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exec: bool,
    /// Lifetime of the token, a time span such as `90d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<String>,
}

/// A new principal with its token. The token is returned only once; the masters store its hash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AccessGrant {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The new principal.
    #[serde(flatten)]
    pub principal: AccessPrincipal,
    /// API token.
    pub token: String,
}

/// The principal that a master has recognised.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct WhoAmI {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The principal's name. On the socket the name of the user; `anonymous` without a token.
    pub name: String,
    /// Permissions.
    pub role: AccessRole,
    /// For a deployer: the path of its apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// For a deployer: the roles that its frameworks, apps and jobs may have, with their subroles. Empty: it is not restricted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub resource_roles: Vec<String>,
    /// Whether it may use `exec`, `cp` and `forward`. An administrator always may, and a viewer never.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exec: bool,
    /// How the client was authenticated: `socket`, `token` or `anonymous`.
    pub via: String,
}
