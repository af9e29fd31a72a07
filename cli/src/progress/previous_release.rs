//! [`DeployProgress`] from masters of 0.2.0, which do not send it. Its facts are read from Marathon's API, and judged as the masters would.

use crate::client::Client;
use crate::client::calls::Reply;
use crate::exit::Failure;
use drover_api::drover::{DeployProgress, InstanceProgress, LastFailure, RolloutStatus, Time};
use drover_api::{earlier_releases, routes};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Deserialize)]
struct One {
    app: App,
}

#[derive(Deserialize)]
struct All {
    apps: Vec<App>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct App {
    id: String,
    instances: u32,
    version: Time,
    version_info: VersionInfo,
    #[serde(default)]
    every_node: bool,
    #[serde(default)]
    tasks_finished: u32,
    deployments: Vec<IgnoredAny>,
    tasks: Vec<Task>,
    last_task_failure: Option<TaskFailure>,
    rollout_status: Option<RolloutStatus>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionInfo {
    last_config_change_at: Time,
}

#[derive(Deserialize)]
struct Task {
    id: String,
    node: String,
    state: String,
    version: Time,
    up: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TaskFailure {
    task_id: String,
    host: String,
    state: String,
    message: String,
    timestamp: Time,
}

/// The progress in a response of `GET /v2/apps/{id}?embed=app.settling`.
pub(crate) fn of_app<T>(reply: &Reply<T>) -> Result<DeployProgress, Failure> {
    Ok(convert(reply.decode_as::<One>()?.app))
}

/// Reads all apps of the cluster, and returns these.
pub(super) async fn read_together(
    client: &Client,
    ids: &BTreeSet<&String>,
) -> Result<BTreeMap<String, DeployProgress>, Failure> {
    let embed = ["apps.tasks", "apps.deployments", "apps.lastTaskFailure", "apps.settling"];
    let All { apps } = client.call(routes::GetApps::at().with_all("embed", embed)).await?.decode_as()?;
    Ok(apps.into_iter().filter(|app| ids.contains(&app.id)).map(|app| (app.id.clone(), convert(app))).collect())
}

/// Reads these apps one after the other.
pub(super) async fn read_each(client: &Client, ids: &BTreeSet<&String>) -> Result<BTreeMap<String, DeployProgress>, Failure> {
    let read = async || {
        let mut apps = BTreeMap::new();
        for id in ids {
            if let Some(reply) = client.find(routes::GetApp::at(id).with("embed", "app.settling")).await? {
                apps.insert((*id).clone(), of_app(&reply)?);
            }
        }
        Ok(apps)
    };
    let apps = read().await?;
    // An app fails together with those that depend on it, but it may have been read just before.
    let has_failed = |app: &DeployProgress| app.rollout_status.as_ref().is_some_and(|status| status.failed_version.is_some());
    if apps.len() > 1 && apps.values().any(has_failed) { read().await } else { Ok(apps) }
}

fn convert(app: App) -> DeployProgress {
    let configured_at = app.version_info.last_config_change_at;
    let instance = |task: Task| InstanceProgress {
        is_current: task.version >= configured_at,
        is_up: task.up && task.state == "TASK_RUNNING",
        task: task.id,
        node: task.node,
    };
    let wanted = app.instances.saturating_sub(app.tasks_finished);
    let serves = |task: &Task| task.state == "TASK_RUNNING" && (task.up || app.last_task_failure.is_none());
    let facts = DeployProgress {
        is_down: wanted > 0 && !app.tasks.iter().any(serves),
        version: app.version,
        configured_at,
        wanted,
        finished: app.tasks_finished,
        instances: app.tasks.into_iter().map(instance).collect(),
        last_failure: app.last_task_failure.map(|failure| LastFailure {
            task: failure.task_id,
            node: failure.host,
            at: failure.timestamp,
            message: if failure.message.is_empty() { failure.state } else { failure.message },
        }),
        rollout_status: app
            .rollout_status
            .map(|status| RolloutStatus { is_consequence: earlier_releases::is_consequence(&status), ..status }),
        ..DeployProgress::default()
    };
    facts.judged(app.every_node && app.deployments.is_empty())
}
