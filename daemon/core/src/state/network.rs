//! The cluster network in the replicated state: its settings, and the subnets of agents.

use super::ClusterState;
use crate::ids::AgentId;
use crate::network::{NetworkSettings, Subnet};

impl ClusterState {
    /// The settings of the cluster network. `None` until something has used it.
    pub fn network_settings(&self) -> Option<&NetworkSettings> {
        self.network.as_ref()
    }

    /// Whether something uses the cluster network, or has used it.
    pub fn is_network_in_use(&self) -> bool {
        self.network.is_some()
    }

    /// The subnet of an agent, once it has one.
    pub fn subnet_of(&self, agent: &AgentId) -> Option<Subnet> {
        self.subnets.get(agent).copied()
    }
}
