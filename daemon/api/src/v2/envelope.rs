//! The objects around apps and tasks in requests and responses.

use super::DeploymentResult;
use super::app::App;
use super::task::Task;
use serde::{Deserialize, Serialize};

/// A list of apps.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonApps"))]
pub struct Apps<'a> {
    /// The apps.
    pub apps: Vec<App<'a>>,
}

/// The apps below a group.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonAppsBelow"))]
pub struct AppsBelow<'a> {
    /// The apps.
    #[serde(rename = "*")]
    pub apps: Vec<App<'a>>,
}

/// One app.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonOneApp"))]
pub struct OneApp<'a> {
    /// The app.
    pub app: App<'a>,
}

/// The versions of an app.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonVersions"))]
pub struct Versions {
    /// Newest first.
    pub versions: Vec<String>,
    /// drover's own: the versions of which all instances have never been up, if the app has others. A rollback should pass over them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unproven: Vec<String>,
}

/// A list of tasks.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonTasks"))]
pub struct Tasks<'a> {
    /// The tasks.
    pub tasks: Vec<Task<'a>>,
}

/// One task.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonOneTask"))]
pub struct OneTask<'a> {
    /// The task.
    pub task: Option<Task<'a>>,
}

/// The tasks to kill.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonTaskIds"))]
pub struct TaskIds {
    /// Their ids.
    pub ids: Vec<String>,
}

/// The response to a request that kills tasks.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(untagged)]
pub enum Killed<T> {
    /// What is killed.
    Tasks(T),
    /// With `scale=true`: the deployment that removes the instances.
    Scaled(DeploymentResult),
}
