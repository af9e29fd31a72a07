//! Apps in lists, and the progress of their deployments. Their definitions have Marathon's format (`GET /v2/apps/{id}`).

use super::{
    ApiVersion, DeployProgress, End, ListCounts, OneOff, ResourceLimits, RolloutStatus, Task, Time, Use, Warning, is_zero,
};
use serde::{Deserialize, Serialize};

/// Response of `GET /apps`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Apps {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Apps by id, unless the request has another order.
    pub apps: Vec<AppItem>,
    /// Number of apps.
    #[serde(flatten)]
    pub counts: ListCounts,
}

/// An app and its status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AppItem {
    /// App id.
    pub id: String,
    /// Status.
    pub state: AppState,
    /// Reason of the status, in a few words: `needs 16 GiB, n04 has 11.2 GiB`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Time since when the status has been the same, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Desired number of instances.
    pub instances: u32,
    /// Whether it has one on each node that fits its constraints. Then it cannot be scaled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// Running instances of all versions.
    pub running: u32,
    /// Running instances that have passed the settling time and their health checks.
    pub up: u32,
    /// Instances by status, including missing ones.
    pub cells: AppCells,
    /// CPUs per instance.
    pub cpus: f64,
    /// Memory per instance, in bytes.
    pub mem_bytes: u64,
    /// What an instance may use above that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_limits: Option<Box<ResourceLimits>>,
    /// Resource usage of all instances, as far as their nodes measure it.
    #[serde(rename = "use", default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<Use>,
    /// Version of the definition.
    pub version: Time,
    /// Owner, if the app belongs to a set of files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// How far it is from its definition; only with `progress=true`. Masters of 0.2.0 lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Box<DeployProgress>>,
}

/// Status of an app. The first of these that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum AppState {
    /// No instances are desired, and none exist.
    Suspended,
    /// All instances have exited successfully, and are not restarted.
    Finished,
    /// Instances exit or fail their health checks repeatedly, or `restart` does not let a failed one start again.
    Failing,
    /// No node can run a desired instance.
    Waiting,
    /// An instance is on an unreachable node, no live edge serves the routes of the app, or no instance listens where they lead.
    Unreachable,
    /// Instances are being started, stopped or replaced.
    Deploying,
    /// All desired instances are up, and there are no others.
    Healthy,
    /// A status of a later version.
    #[serde(other)]
    Other,
}

impl AppState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Suspended => "suspended",
            Self::Finished => "finished",
            Self::Failing => "failing",
            Self::Waiting => "waiting",
            Self::Unreachable => "unreachable",
            Self::Deploying => "deploying",
            Self::Healthy => "healthy",
            Self::Other => "other",
        }
    }
}

/// Instances of an app by status, including missing ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct AppCells {
    /// Up.
    pub healthy: u32,
    /// Failing their health checks, or terminated and waiting for the next attempt.
    pub failing: u32,
    /// Waiting for a node that can run them.
    pub waiting: u32,
    /// On unreachable nodes.
    pub unreachable: u32,
    /// About to start, or started but not up yet.
    pub starting: u32,
}

/// Response of `GET /apps/{id}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct AppDetail {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The app.
    pub app: AppItem,
    /// Warnings about the app.
    pub warnings: Vec<Warning>,
    /// The deployment that changes the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// The state of its rollout, if that has a policy, is paused or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout_status: Option<RolloutStatus>,
    /// Its one-off tasks that have not ended and the last that have, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub one_offs: Vec<OneOff>,
    /// How its last instances have ended, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<End>,
    /// At most 100 instances, those with problems first. `GET /tasks?app=` has all of them.
    pub tasks: Vec<Task>,
}

/// Progress of a deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// Deployment id.
    pub deployment: String,
    /// When the deployment was started.
    pub started_at: Time,
    /// Number of the current step, from 1.
    pub step: u32,
    /// All steps, in their order.
    pub steps: Vec<RolloutStep>,
    /// The instances of the requested app, finished replacements first. At most 100; finished ones are left out first.
    pub instances: Vec<Replacement>,
    /// That old code gets newer data if the deployment is reverted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert_warning: Option<String>,
}

/// A step of a deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RolloutStep {
    /// Progress of the step.
    pub state: StepState,
    /// The actions of the step, which run in parallel. At most 20, starting with the requested app.
    pub apps: Vec<StepApp>,
    /// Number of actions that are left out.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub more: u32,
}

/// Progress of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum StepState {
    /// The step is finished.
    Done,
    /// The step is in progress.
    Now,
    /// The step is in progress, and one of its apps is failing or waiting.
    Stuck,
    /// The step has not started yet.
    Later,
}

/// An action of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StepApp {
    /// App id.
    pub app: String,
    /// Type of action.
    pub action: StepAction,
    /// Instances of the current configuration that are up; for `stop`, instances that still exist.
    pub up: u32,
    /// Desired number of instances.
    pub instances: u32,
}

/// Types of actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum StepAction {
    /// Starts a new app.
    Start,
    /// Changes the number of instances.
    Scale,
    /// Replaces the instances.
    Restart,
    /// Kills all instances and deletes the app.
    Stop,
}

/// An old instance and the new one that replaces it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// Instance of an older configuration; `None` after it has terminated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old: Option<Instance>,
    /// Instance of the current configuration; `None` before it is launched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new: Option<Instance>,
    /// What the replacement waits for, `8 s, then a third attempt`; `None` if it is finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
}

/// An instance in short form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Instance {
    /// Task id.
    pub task: String,
    /// Host name of the node.
    pub node: String,
    /// State of the task; `failing` if it runs and fails its health checks; `ending` while it is being killed.
    pub state: String,
}
