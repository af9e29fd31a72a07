//! Cordoned and draining nodes, and windows of maintenance.

use super::{ApiVersion, Time, is_zero};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Set for a node on which nothing is launched because an operator has requested that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeCordon {
    /// Whether its tasks are moved to other nodes.
    pub state: CordonState,
    /// Since when the node is cordoned; if it is draining, since when it is.
    pub since: Time,
    /// When the tasks are killed that are still on the node. Only for a draining or drained node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
}

/// Whether the tasks of a cordoned node are moved to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum CordonState {
    /// Its tasks stay.
    Cordoned,
    /// Its tasks are moved.
    Draining,
    /// It had to be drained and has no task any more.
    Drained,
}

impl CordonState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Cordoned => "cordoned",
            Self::Draining => "draining",
            Self::Drained => "drained",
        }
    }
}

impl NodeCordon {
    /// `None` if the agent is not cordoned. `task_count`: returns the number of tasks on the agent.
    pub fn of(agent: &Agent, task_count: impl FnOnce() -> usize) -> Option<Self> {
        let cordon = agent.cordon.as_ref()?;
        let state = match cordon.drain {
            None => CordonState::Cordoned,
            Some(_) if task_count() > 0 => CordonState::Draining,
            Some(_) => CordonState::Drained,
        };
        let since = cordon.drain.filter(|_| state == CordonState::Draining).map_or(cordon.since, |drain| drain.since);
        Some(Self { state, since: since.into(), deadline: cordon.drain.map(|drain| drain.deadline.into()) })
    }
}

/// A window of maintenance, from Mesos' schedule. While it lasts, the node only gets what fits on no other node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct NodeMaintenance {
    /// When it starts.
    pub start: Time,
    /// When it is over. Left out if it has no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Time>,
    /// Whether it has started, by the clock of the master.
    pub has_started: bool,
}

impl NodeMaintenance {
    /// The state of a node that is up and not cordoned, while its window lasts.
    pub const STATE: &str = "maintenance";

    /// `None` if the agent has no window, or that is over.
    pub fn of(agent: &Agent, now: Timestamp) -> Option<Self> {
        let window = agent.maintenance.as_ref().filter(|window| !window.is_over(now))?;
        Some(Self {
            start: window.start().into(),
            end: window.end().map(Into::into),
            has_started: agent.is_in_maintenance(now),
        })
    }
}

/// Request to drain a node. The body is optional.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainRequest {
    /// The time after which the tasks are killed that are still on the node, such as `30min`. `0s`: immediately. Default: `1h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<String>,
}

/// Response of `GET /nodes/{id}/drain`: what leaves the node if it is drained, or what is left to move if it is draining.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainPreview {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Host name of the node.
    pub node: String,
    /// Apps with instances on the node: first those whose instances do not all fit on other nodes.
    pub apps: Vec<DrainedApp>,
    /// Number of apps that are left out.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more_apps: u32,
    /// Apps with `everyNode` that have an instance on the node. These are stopped last. At most 200.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub every_node: Vec<String>,
    /// Jobs with a run on the node. The runs may finish until the deadline.
    #[serde(default)]
    pub jobs: Vec<String>,
    /// Number of tasks of frameworks. They are killed immediately.
    #[serde(default)]
    pub framework_tasks: u32,
    /// What a drain that is in progress waits for, such as `a run of backup to finish`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// Apps that have written paths of the node, whether an instance runs there now or not. At most 200.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_of: Vec<String>,
}

/// The instances of an app on a node that is to be drained.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DrainedApp {
    /// App id.
    pub app: String,
    /// Number of instances on the node.
    pub instances: u32,
    /// Number of these that fit on no other node now. Unless that changes, they are killed last.
    #[serde(default)]
    pub immovable: u32,
    /// Why they fit on no other node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// Number of instances of the app that are up after they were killed.
    pub remaining: u32,
    /// Number of instances that have to stay up while instances are replaced.
    pub minimum: u32,
    /// The paths of the node that the instances write, separated by spaces. Instances that move leave this data behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
    /// Names the apps that depend on it, if its instances stop before others replace them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl DrainedApp {
    /// Whether too few instances are up after the drain.
    pub fn falls_below_minimum(&self) -> bool {
        self.immovable > 0 && self.remaining < self.minimum
    }
}
