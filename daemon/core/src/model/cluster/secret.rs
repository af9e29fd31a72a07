//! Secrets: values that the masters store encrypted, and that definitions name. This crate never sees a value: the leader seals it before
//! it is proposed.

use crate::model::ids::{SecretKeyId, SecretName};
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Largest value, in bytes. It is half of what the kernel allows for one variable.
pub const VALUE_BYTES_MAX: usize = 64 << 10;

/// Most secrets of a cluster.
pub const SECRETS_MAX: usize = 10_000;

/// A secret that a definition names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SecretRef {
    /// Its name.
    pub name: SecretName,
    /// The version of its value; 0 until the leader has filled it in.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub version: u64,
}

/// A secret in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretRecord {
    /// The version of its current value.
    pub version: u64,
    /// When that was set.
    pub changed_at: Timestamp,
    /// The current value, the one before it, and the replaced ones that tasks were launched with, by version.
    pub values: BTreeMap<u64, SealedValue>,
}

/// An encrypted value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedValue {
    /// The key that opens it.
    pub key: SecretKeyId,
    /// Nonce, ciphertext and tag, in Base64.
    pub sealed: String,
    /// Whether it has a zero byte or is not UTF-8. Then it cannot be a variable.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_binary: bool,
}

/// How an app in Marathon's form has written its secrets, so that it is returned in the same way. It has no effect on tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretNotation {
    /// The entries of `secrets`: the names by which the rest of the definition refers to secrets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub aliases: BTreeMap<String, SecretName>,
    /// The paths of the files that are written as volumes, each with its `containerPath`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, String>,
}

/// Why a definition cannot have a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// There is no such secret.
    #[error("the secret {name} does not exist: set it with `drover secrets set {name}`, or `drover secrets generate {name}`")]
    Missing {
        /// The path of the member that names it, in the definition.
        member: String,
        /// The secret.
        name: SecretName,
    },
    /// A variable would have a binary value.
    #[error("the value of {name} has a zero byte or is not UTF-8, so it cannot be a variable: give it to the task in `files`")]
    Binary {
        /// The path of the variable in the definition.
        member: String,
        /// The secret.
        name: SecretName,
    },
}

impl SecretRecord {
    /// Its current value. Only a corrupt state has none.
    pub fn current(&self) -> Option<&SealedValue> {
        self.values.get(&self.version)
    }
}

impl SecretError {
    /// The path of the member in the definition.
    pub fn member(&self) -> &str {
        let (Self::Missing { member, .. } | Self::Binary { member, .. }) = self;
        member
    }
}
