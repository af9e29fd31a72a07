//! Machines. A machine has an identity as a master, as an agent, or both, and all have its name.

use crate::model::ids::AgentId;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Size limit of one [`Configuration`], in bytes.
pub const CONFIGURATION_BYTES_MAX: usize = 16 << 10;

/// Size limit of the configurations of all machines together, in bytes.
pub const CONFIGURATIONS_BYTES_MAX: usize = 32 << 20;

/// The `drover.toml` that a daemon has reported. The cluster only keeps it for the machine that replaces this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The name of the machine.
    pub machine: String,
    /// Whether the daemon is a master. A recovery forgets the lost masters, except for this.
    pub is_of_master: bool,
    /// The file, without comments and without the `omitted` keys.
    pub text: String,
    /// The keys that it lacks, because their values can contain secrets or are too large.
    pub omitted: Vec<String>,
    /// When it was first reported.
    pub since: Timestamp,
}

/// What the state has about a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Its name.
    pub name: String,
    /// Whether it is a master, or was one until a recovery.
    pub is_master: bool,
    /// Whether it is an admitted edge.
    pub is_edge: bool,
    /// Its agents. It has several if it was installed again.
    pub agents: Vec<AgentId>,
    /// The ids of its daemons that have reported a configuration.
    pub reporters: Vec<String>,
    /// The configuration of its master, or else the newest one.
    pub configuration: Option<Configuration>,
}

impl Configuration {
    /// Its size for the limits.
    pub fn bytes(&self) -> usize {
        self.text.len() + self.omitted.iter().map(|key| key.len() + 1).sum::<usize>()
    }
}
