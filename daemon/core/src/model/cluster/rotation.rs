//! The rotation of a cluster's keys (docs/operating/keys.md).
//!
//! One command replaces the authority, the key of the secrets and, if asked, the recovery key. It has no steps: what remains to do follows
//! from the state. Nodes whose [`Pins`] are of a former authority renew their certificates, values with a former key are sealed again, and
//! the certificates of host names with one are ordered again.
//!
//! Masters accept no signature of a former authority. Until a node has renewed its certificate, they know it by a pin of its key, which is
//! committed before the node gets that certificate. A new key only goes to pinned masters, and never into a backup with a stolen recovery key.

use crate::model::cluster::secret::{SealedValue, SecretRef};
use crate::model::ids::{SecretKeyId, SecretName};
use crate::model::table::Table;
use crate::model::time::Timestamp;
use crate::model::volumes::backup::Destination;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// What the replicated state has about rotations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// `None` while the cluster has its first.
    pub authority: Option<Arc<Successor>>,
    /// By the id of a master or an agent.
    pub pins: Table<String, Pins>,
    /// What the machines could read that were removed as compromised.
    pub exposure: Option<Arc<Exposure>>,
    /// Whether one of them knows the present keys.
    pub is_due: bool,
    /// Whether no administrator has received the present recovery key.
    pub has_unsaved_key: bool,
}

/// An authority that has replaced another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// Its certificate, as PEM.
    pub certificate: String,
    /// Its key and its links.
    pub key: SealedValue,
    /// The hashes of the keys of all its predecessors. None may return.
    pub predecessors: Vec<String>,
    /// When it was made.
    pub at: Timestamp,
}

/// The keys by which masters recognise a node whose authority has been replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pins {
    /// The number of the newest authority whose certificate the node has shown.
    pub authority: u32,
    /// At most two, because the node may not have received its newest certificate.
    pub keys: Vec<String>,
}

/// What compromised machines could read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    /// Their names, in the order of their removal.
    pub machines: Vec<String>,
    /// When the last was removed.
    pub at: Timestamp,
    /// The secrets, each with the versions whose values they could read.
    pub secrets: BTreeMap<SecretName, BTreeSet<u64>>,
    /// The keys with which the certificates of that time are sealed.
    #[serde(default)]
    pub keys: BTreeSet<SecretKeyId>,
}

/// The content of [`Command::ChangeKeys`](crate::state::Command::ChangeKeys).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum KeyChange {
    /// A node has shown its first certificate of this authority. Rejected unless that is the present one. A further key needs
    /// [`Self::RenewKey`], or a thief of the authority could add one.
    PinKey { node: String, pin: String, authority: u32 },
    /// A node that has the key `present` gets a certificate for `next`.
    RenewKey { node: String, present: String, next: String },
    /// Records what a machine could read, and makes a rotation due. Its removal follows in the same list.
    ExposeMachine { machine: String, was_master: bool },
    /// A rollback has given this version a value that such a machine could read.
    ExposeSecret { secret: SecretRef },
    /// Replaces the authority, and removes all join tokens. The key that seals its key becomes that of the secrets. Only agents and
    /// `masters` keep their pins. Rejected unless it is the next, and the number of compromised machines is still `exposed`.
    ReplaceKeys { authority: Successor, destination: Option<Destination>, masters: BTreeSet<String>, exposed: usize },
    /// Replaces values of secrets by the same ones with the present key.
    ResealSecrets { values: Vec<(SecretRef, SealedValue)> },
    /// An administrator has received the recovery key. Rejected unless it has this id.
    ConfirmKey { id: String },
}

impl Rotation {
    /// The number of the present authority: how many predecessors it has.
    pub fn number(&self) -> u32 {
        self.authority.as_ref().map_or(0, |authority| u32::try_from(authority.predecessors.len()).unwrap_or(u32::MAX))
    }

    /// How many machines were removed as compromised.
    pub fn exposed(&self) -> usize {
        self.exposure.as_ref().map_or(0, |exposure| exposure.machines.len())
    }

    /// Whether a node has shown a certificate of the present authority.
    pub fn is_current(&self, node: &str) -> bool {
        self.pins.get(node).is_some_and(|pins| pins.authority == self.number())
    }

    /// Whether a compromised machine could read the value of a secret's version.
    pub fn is_exposed(&self, name: &SecretName, version: u64) -> bool {
        self.exposure
            .as_ref()
            .and_then(|exposure| exposure.secrets.get(name))
            .is_some_and(|versions| versions.contains(&version))
    }

    /// Whether this is one of a node's keys.
    pub fn has_pin(&self, node: &str, pin: &str) -> bool {
        self.pins.get(node).is_some_and(|pins| pins.keys.iter().any(|key| key == pin))
    }
}

/// For the journal and for events.
impl fmt::Display for KeyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PinKey { node, .. } => write!(f, "the key of node {node} is recorded"),
            Self::RenewKey { node, .. } => write!(f, "node {node} gets a new certificate"),
            Self::ExposeMachine { machine, .. } => write!(f, "{machine} is compromised, so the cluster needs new keys"),
            Self::ExposeSecret { secret } => write!(f, "the secret {} has an exposed value again", secret.name),
            Self::ReplaceKeys { .. } => f.write_str("the cluster has a new authority, and a new key for its secrets"),
            Self::ResealSecrets { values } => write!(f, "{} values of secrets have the new key", values.len()),
            Self::ConfirmKey { id } => write!(f, "the recovery key {id} has been shown"),
        }
    }
}
