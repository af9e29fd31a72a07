//! Join tokens, with which a new machine requests a certificate. Only the hash of a token's secret is stored.

use crate::model::cluster::creators::Creator;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The role in a node's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    /// Takes part in consensus and issues certificates.
    Master,
    /// Runs tasks.
    Agent,
}

/// A token that has not been used up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The role that a node can join in.
    pub role: NodeRole,
    /// When it expires.
    pub expires_at: Timestamp,
    /// How many more nodes can join with it.
    pub uses_left: u32,
    /// Its creators, the direct one last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub creators: Vec<Creator>,
}

/// A machine that has joined with a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joined {
    /// The name in its certificate.
    pub name: String,
    /// Those of its token.
    pub creators: Vec<Creator>,
}

impl JoinToken {
    /// The expiry of a token that does not expire: the start of the year 9999, which clients of all releases can read.
    pub const NEVER: Timestamp = Timestamp(253_370_764_800_000);

    /// The expiry of a revoked token: so long ago that the clock of no leader is before it.
    pub const REVOKED: Timestamp = Timestamp(0);

    /// A token that does not expire, for more nodes than will ever join.
    pub fn permanent(role: NodeRole) -> Self {
        Self { role, expires_at: Self::NEVER, uses_left: u32::MAX, creators: Vec::new() }
    }

    /// What remains of it after its revocation.
    pub fn revoked(&self) -> Self {
        Self { expires_at: Self::REVOKED, creators: Vec::new(), ..*self }
    }
}
