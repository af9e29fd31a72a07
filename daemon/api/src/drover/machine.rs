//! Machines: the master and the agent with one name, and the configuration that they have reported.

use super::{ApiVersion, NodeRole, Time};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::machine::{self, Configuration};
use drover_core::model::ids::AgentId;
use drover_core::model::table::Table;
use drover_core::state::{ClusterState, ClusterVersion};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A machine of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Its name.
    pub name: String,
    /// Whether it is a master, or was one until the cluster was recovered or restored.
    pub is_master: bool,
    /// Whether it is a node.
    pub is_agent: bool,
    /// Whether it is an admitted edge.
    pub is_edge: bool,
    /// Its last known `drover.toml`. Recorded from cluster version 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<MachineConfiguration>,
}

/// The `drover.toml` of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct MachineConfiguration {
    /// The file, without comments and without the `omitted` keys.
    pub text: String,
    /// The keys that the machine has not reported, because their values can contain secrets or are too large.
    pub omitted: Vec<String>,
    /// Whether a master has reported it. An agent's report is not trusted to configure a master.
    pub is_of_master: bool,
    /// When the machine first reported it.
    pub since: Time,
}

/// Request to retire a machine. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MachineRetirement {
    /// The ids of a master and of a node that stay, because they belong to a new machine with the same name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<String>,
}

/// What a machine takes over if it joins with a token that replaces another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Succession {
    /// The role of the token.
    pub role: NodeRole,
    /// `None` if the machine has been removed since the token was created.
    pub former: Option<Machine>,
}

/// The machines in a backup of the masters.
#[derive(Debug)]
pub struct SavedMachines {
    /// Only what concerns machines.
    state: ClusterState,
    masters: Vec<String>,
}

impl From<machine::Machine> for Machine {
    fn from(machine: machine::Machine) -> Self {
        let to_api = |it: Configuration| MachineConfiguration {
            text: it.text,
            omitted: it.omitted,
            is_of_master: it.is_of_master,
            since: it.since.into(),
        };
        Self {
            api_version: ApiVersion,
            name: machine.name,
            is_master: machine.is_master,
            is_agent: !machine.agents.is_empty(),
            is_edge: machine.is_edge,
            configuration: machine.configuration.map(to_api),
        }
    }
}

impl SavedMachines {
    /// Reads them from the JSON of a replicated state. `masters`: the names of its members.
    ///
    /// # Errors
    /// It is no state.
    pub fn parse(state: &[u8], masters: Vec<String>) -> Result<Self, serde_json::Error> {
        #[derive(Deserialize)]
        struct Saved {
            #[serde(default)]
            version: ClusterVersion,
            agents: Table<AgentId, Agent>,
            #[serde(default)]
            configurations: Table<String, Configuration>,
        }
        let Saved { version, agents, configurations } = serde_json::from_slice(state)?;
        let mut state = ClusterState::default();
        (state.version, state.agents, state.configurations) = (version, agents, configurations);
        state.rebuild_indexes();
        Ok(Self { state, masters })
    }

    /// Their names, those of masters first.
    pub fn names(&self) -> Vec<&str> {
        let reported = self.state.configurations.values().filter(|it| it.is_of_master).map(|it| &it.machine);
        let masters: BTreeSet<&String> = self.masters.iter().chain(reported).collect();
        let nodes: BTreeSet<&String> = self.state.agents.values().map(|agent| &agent.info.host).collect();
        masters.iter().chain(nodes.difference(&masters)).map(|name| String::as_str(name)).collect()
    }

    /// The one with this name.
    pub fn get(&self, name: &str) -> Option<Machine> {
        let member = self.masters.iter().find(|master| master.eq_ignore_ascii_case(name));
        self.state.machine(name, member.map(String::as_str), &[]).map(Machine::from)
    }
}
