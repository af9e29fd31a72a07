//! Principals: the holders of API tokens. [`crate::requests::access`] decides what their grants allow.

use crate::model::cluster::creators::Creator;
use crate::model::ids::{GroupId, Role};
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The rights of a principal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Grant {
    /// Reads everything except environments and principals.
    Viewer,
    /// Reads everything except principals, and writes apps at or below a path.
    Deployer {
        /// The path; `/` also includes jobs.
        path: GroupId,
        /// The roles that its frameworks, apps and jobs may have, with their subroles. Empty: all, but frameworks need the path
        /// `/`.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        resource_roles: BTreeSet<Role>,
        /// Whether it may open streams into the tasks that it may write.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        exec: bool,
    },
    /// Reads and writes everything.
    Admin,
}

/// The holder of an API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// Its rights.
    pub grant: Grant,
    /// SHA-256 of its token, in hex. The token itself is not stored.
    pub token_hash: String,
    /// When it was created.
    pub created_at: Timestamp,
    /// When its token expires.
    pub expires_at: Timestamp,
    /// Its creators, the direct one last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub creators: Vec<Creator>,
}

impl Grant {
    /// The role's name, without its path.
    pub fn role(&self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Deployer { .. } => "deployer",
            Self::Admin => "admin",
        }
    }

    /// Whether it is a deployer that may open streams into tasks. An admin always may.
    pub fn has_exec(&self) -> bool {
        matches!(self, Self::Deployer { exec: true, .. })
    }

    /// The path of a deployer.
    pub fn path(&self) -> Option<&GroupId> {
        match self {
            Self::Deployer { path, .. } => Some(path),
            Self::Viewer | Self::Admin => None,
        }
    }

    /// The roles to which a deployer is restricted. None if it is not.
    pub fn resource_roles(&self) -> impl Iterator<Item = &Role> {
        let roles = match self {
            Self::Deployer { resource_roles, .. } => Some(resource_roles),
            Self::Viewer | Self::Admin => None,
        };
        roles.into_iter().flatten()
    }
}

/// `a deployer of /shop`.
impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Viewer => f.write_str("a viewer"),
            Self::Deployer { path, .. } => write!(f, "a deployer of {path}"),
            Self::Admin => f.write_str("an admin"),
        }
    }
}
