//! The request with which an agent gets the cluster's settings for a registry before a pull: `POST /agent/v1/registries`, with the host of
//! the registry as its body, and a further line for each mirror in the node's configuration. The response has the settings of these hosts
//! and of the registry's mirrors, without the keys that the node sets itself.
//! A leader of 0.2.0 responds with 404.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Path of the request.
pub const REGISTRIES_PATH: &str = "/agent/v1/registries";

/// The response, by host.
pub type Registries = BTreeMap<String, RegistryAccess>;

/// How to reach a registry. It has no `Debug`, because of the credentials.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RegistryAccess {
    /// The registries that are tried first.
    pub mirrors: Vec<String>,
    /// Whether it has no TLS.
    pub insecure: bool,
    /// Further trusted certificates, as PEM.
    pub ca: Option<String>,
    /// The value of the secret with its credentials.
    pub credentials: Option<String>,
    /// Why the leader cannot read that secret.
    pub error: Option<String>,
}
