//! The instances of pods in responses. The masters know one state for an instance, which all its containers share.

use super::view::{view, written};
use crate::template::network::CLUSTER_NETWORK;
use crate::v2::app::App as AppView;
use crate::v2::embed::Embed;
use crate::v2::event::condition;
use crate::v2::task::Task as TaskView;
use crate::v2::{Decimal, Time, checks};
use drover_core::model::apps::app::App;
use drover_core::model::apps::sidecar::step_id;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use serde_json::{Value, json};

/// The id of the instance that a task is.
pub fn instance_id(task: &Task) -> String {
    crate::v2::instance_id(task.id.as_str())
}

/// A pod with its instances; `None` for another app.
pub fn status(state: &ClusterState, record: &AppRecord) -> Option<Value> {
    let (app, spec) = (&record.app, view(&record.app)?);
    let tasks = || state.tasks_of_app(&app.id);
    let stable = tasks().filter(|task| instance_state(task) == "STABLE").count();
    let failed_at = record.last_failure.as_ref().map(|failure| failure.at);
    let since = Time(tasks().map(|task| since(task).0).chain(failed_at).fold(app.version, Ord::max));
    let terminations = record.last_failure.iter().map(|failure| {
        json!({
            "instanceID": crate::v2::instance_id(failure.task.as_str()),
            "terminatedAt": Time(failure.at),
            "message": failure.message,
            "containers": [{ "containerId": failure.task, "lastKnownState": failure.state.as_str() }],
        })
    });
    let status = json!({
        "id": app.id,
        "spec": spec,
        "status": if stable >= app.instances as usize { "STABLE" } else { "DEGRADED" },
        "instances": tasks().map(|task| instance(state, record, task)).collect::<Value>(),
        "terminationHistory": terminations.collect::<Value>(),
    });
    Some(completed(status, since))
}

/// The response to a request that kills an instance of `app`.
pub fn killed_instance(app: &App, task: &Task) -> Value {
    json!({
        "instanceId": instance_id(task),
        "agentInfo": { "host": task.reachable_address(), "agentId": task.agent, "attributes": [] },
        "state": { "condition": condition(task.visible_state()), "since": since(task), "goal": "Running" },
        "runSpecVersion": Time(task.app_version().unwrap_or(app.version)),
        "unreachableStrategy": drover_core::model::json::to_value(&AppView::definition(app, &Embed::default()))["unreachableStrategy"],
    })
}

fn instance(state: &ClusterState, record: &AppRecord, task: &Task) -> Value {
    let version = task.app_version().unwrap_or(record.app.version);
    // The history drops a version that was only scaled first. The next one has the same containers.
    let app = record.versions.range(version..).next().map_or(&record.app, |(_, app)| app);
    let of_task = drover_core::model::json::to_value(&TaskView::of(state, task));
    let resources = task.allocation.total();
    let addresses: Value = of_task["ipAddresses"].as_array().into_iter().flatten().map(|it| it["ipAddress"].clone()).collect();
    let mut network = json!({ "addresses": addresses });
    if task.spec.options.network.is_some() {
        network["name"] = CLUSTER_NETWORK.into();
    }
    let status = json!({
        "id": instance_id(task),
        "status": instance_state(task),
        "message": Some(&task.message).filter(|message| !message.is_empty()),
        "conditions": [],
        "agentHostname": of_task["host"],
        "agentId": task.agent,
        "agentRegion": of_task["region"],
        "agentZone": of_task["zone"],
        "resources": {
            "cpus": Decimal::milli(resources.cpus_milli),
            "mem": Decimal::mebibytes(resources.mem_bytes),
            "disk": Decimal::mebibytes(resources.disk_bytes),
            "gpus": resources.gpus,
        },
        "networks": [network],
        "containers": containers(app, task),
        "specReference": format!("/v2/pods{}::versions/{}", app.id, app.version),
        "localVolumes": of_task["localVolumes"],
        "role": app.role,
    });
    completed(status, since(task))
}

fn containers(app: &App, task: &Task) -> Vec<Value> {
    let pod = written(app).unwrap_or_default();
    let published = app.ports.iter().enumerate().filter(|(index, _)| app.has_host_port(*index));
    let host_ports = published.map(|(_, port)| port.name.as_deref()).zip(&task.allocation.ports).collect_vec();
    // The app has the checks in the order of their containers.
    let mut results = task.health.checks.iter();
    let container = |container: &Value| {
        let (name, check) = (container["name"].as_str().unwrap_or_default(), &container["healthCheck"]);
        let is_healthy = check.is_object().then(|| results.next().and_then(|result| result.alive()));
        let endpoint = |endpoint: &Value| {
            let name = &endpoint["name"];
            let port = host_ports.iter().find(|(other, _)| *other == name.as_str()).map(|(_, port)| port);
            let is_checked = ["http", "tcp"].iter().any(|kind| check[kind]["endpoint"] == *name);
            without_null(
                json!({ "name": name, "allocatedHostPort": port, "healthy": is_healthy.flatten().filter(|_| is_checked) }),
            )
        };
        let condition = is_healthy.filter(|_| task.state == TaskState::Running).map(|is_healthy| {
            json!({
                "name": "healthy",
                "value": is_healthy.unwrap_or(false).to_string(),
                "reason": if is_healthy.is_some() { "health-reported-by-mesos" } else { "health-unreported-by-mesos" },
                "lastChanged": since(task),
                "lastUpdated": since(task),
            })
        });
        let sidecar = app.options.sidecars.iter().find(|one| one.name.eq_ignore_ascii_case(name));
        let status = json!({
            "name": name,
            "status": task.visible_state().as_str(),
            "containerId": sidecar.map_or_else(|| task.id.clone(), |one| step_id(&task.id, &one.name)),
            "conditions": condition.into_iter().collect::<Value>(),
            "endpoints": container["endpoints"].as_array().into_iter().flatten().map(endpoint).collect::<Value>(),
            "resources": container["resources"],
        });
        completed(status, since(task))
    };
    pod["containers"].as_array().into_iter().flatten().map(container).collect_vec()
}

fn instance_state(task: &Task) -> &'static str {
    match task.visible_state() {
        TaskState::Staging | TaskState::Starting => "STAGING",
        TaskState::Running if task.spec.checks.health.is_empty() || checks::aggregate(&task.health.checks) == Some(true) => {
            "STABLE"
        }
        TaskState::Running | TaskState::Unreachable => "DEGRADED",
        _ => "TERMINAL",
    }
}

fn since(task: &Task) -> Time {
    Time(task.unreachable_since.or(task.running_since).unwrap_or(task.staged_at))
}

/// Adds the times that each status has.
fn completed(mut status: Value, since: Time) -> Value {
    for name in ["statusSince", "lastUpdated", "lastChanged"] {
        status[name] = json!(since);
    }
    without_null(status)
}

fn without_null(mut object: Value) -> Value {
    object.as_object_mut().into_iter().for_each(|members| members.retain(|_, value| !value.is_null()));
    object
}
