//! The owner of an app or a job. It is not part of the definition, so a client that writes a new definition cannot remove it.

use crate::model::ids::OwnerName;
use serde::{Deserialize, Serialize};

/// The owner of an app or a job. The owner's files declare all its apps and jobs. When one is missing from the files, it is
/// removed ([`crate::requests::declaration`]).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The owner.
    pub owner: OwnerName,
    /// Whether the files also declare the number of instances of an app, or whether a job is disabled. If not, other clients
    /// can change that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declares_scale: bool,
}
