//! Marathon's event stream. One event of drover becomes any number of Marathon's events.

use super::app::App;
use super::checks;
use super::deployment::{Plan, Step};
use super::embed::Embed;
use super::instance_id;
use super::task::{addresses, app_and_version};
use drover_core::model::apps::deployment::{ActionKind, Deployment};
use drover_core::model::event::{Event, EventKind};
use drover_core::model::tasks::health::Health;
use drover_core::model::tasks::task::{Task, TaskState};
use drover_core::model::time::Timestamp;
use itertools::Itertools;
use serde_json::{Value, json};

/// The first event of a stream, which describes the client: type and data.
pub fn attached(remote_address: &str, now: Timestamp) -> (&'static str, Value) {
    new_event_at("event_stream_attached", now, json!({ "remoteAddress": remote_address }))
}

fn new_event_at(kind: &'static str, at: Timestamp, mut fields: Value) -> (&'static str, Value) {
    fields["eventType"] = kind.into();
    fields["timestamp"] = at.to_string().into();
    (kind, fields)
}

/// Converts an event of drover: types and data of Marathon's events, in order.
pub fn render(event: &Event) -> Vec<(&'static str, Value)> {
    let new_event = |kind, fields| new_event_at(kind, event.at, fields);
    match &event.kind {
        EventKind::AppChanged(app) => {
            let uri = format!("/v2/apps{}", app.id);
            vec![new_event(
                "api_post_event",
                json!({ "clientIp": "", "uri": uri, "appDefinition": drover_core::model::json::to_value(&App::definition(app, &Embed::default())) }),
            )]
        }
        EventKind::DeploymentStarted(deployment) => vec![
            new_event("group_change_success", json!({ "groupId": "/", "version": deployment.version.to_string() })),
            new_event("deployment_info", with_step(deployment)),
        ],
        EventKind::DeploymentStepSucceeded(deployment) => {
            let stopped = deployment.current_actions().iter().filter(|action| action.kind == ActionKind::StopApplication);
            let mut events: Vec<_> =
                stopped.map(|action| new_event("app_terminated_event", json!({ "appId": action.app }))).collect_vec();
            events.push(new_event("deployment_step_success", with_step(deployment)));
            events
        }
        EventKind::DeploymentSucceeded(deployment) => {
            vec![new_event("deployment_success", json!({ "id": deployment.id, "plan": Plan::of(deployment) }))]
        }
        EventKind::DeploymentFailed(deployment) => vec![
            new_event("deployment_step_failure", with_step(deployment)),
            new_event(
                "deployment_failed",
                json!({ "id": deployment.id, "plan": Plan::of(deployment), "reason": deployment.failure.as_deref().unwrap_or("it was cancelled") }),
            ),
        ],
        EventKind::TaskChanged(task) => {
            let Some(fields) = task_fields(task) else { return Vec::new() };
            let [status, instance] = fields;
            let kill = unhealthy_kill(task).map(|fields| new_event("unhealthy_instance_kill_event", fields));
            kill.into_iter()
                .chain([new_event("status_update_event", status), new_event("instance_changed_event", instance)])
                .collect_vec()
        }
        EventKind::HealthChanged { task, before } => health_events(task, before)
            .map_or_else(Vec::new, |events| events.into_iter().map(|(kind, fields)| new_event(kind, fields)).collect_vec()),
        EventKind::AppRemoved(_)
        | EventKind::AgentChanged { .. }
        | EventKind::RolloutChanged { .. }
        | EventKind::AgentCordoned { .. }
        | EventKind::UpgradeChanged { .. }
        | EventKind::JobChanged(_)
        | EventKind::JobRemoved(_)
        | EventKind::VolumeChanged { .. }
        | EventKind::OwnerChanged { .. }
        | EventKind::FrameworkSubscribed(_)
        | EventKind::FrameworkDisconnected(_)
        | EventKind::FrameworkRemoved(_)
        | EventKind::RunChanged(_)
        | EventKind::SlotsSkipped(_)
        | EventKind::SecretChanged { .. }
        | EventKind::ExecOpened { .. }
        | EventKind::OneOffQueued { .. }
        | EventKind::NotifierChanged { .. }
        | EventKind::MasterRemoved(_)
        | EventKind::NetworkChanged { .. }
        | EventKind::CertificateChanged { .. }
        | EventKind::VersionRaised(_) => Vec::new(),
    }
}

fn with_step(deployment: &Deployment) -> Value {
    json!({ "plan": Plan::of(deployment), "currentStep": Step::of(deployment.current_actions()) })
}

/// The two events of a changed task; `None` if the task is not an instance of an app.
fn task_fields(task: &Task) -> Option<[Value; 2]> {
    let (app, version) = app_and_version(task)?;
    let state = task.visible_state();
    let status = json!({
        "slaveId": task.agent,
        "taskId": task.id,
        "taskStatus": state.as_str(),
        "message": task.message,
        "appId": app,
        "host": task.reachable_address(),
        "ipAddresses": addresses(task),
        "ports": task.allocation.ports,
        "version": version.to_string(),
    });
    let instance = json!({
        "instanceId": instance_id(task.id.as_str()),
        "condition": condition(state),
        "runSpecId": app,
        "agentId": task.agent,
        "host": task.reachable_address(),
        "runSpecVersion": version.to_string(),
    });
    Some([status, instance])
}

/// The event of a task that is about to be killed because of its health checks.
fn unhealthy_kill(task: &Task) -> Option<Value> {
    let kill = task.kill.as_ref().filter(|kill| kill.is_for_health && task.state == TaskState::Running)?;
    let (app, version) = app_and_version(task)?;
    Some(json!({
        "appId": app,
        "taskId": task.id,
        "instanceId": instance_id(task.id.as_str()),
        "version": version.to_string(),
        "reason": kill.why,
        "host": task.reachable_address(),
        "slaveId": task.agent,
    }))
}

/// The events of changed health checks; `None` if the task is not an instance of an app. drover only reports the first failure
/// after a success, and the one that exceeds the limit.
fn health_events(task: &Task, before: &Health) -> Option<Vec<(&'static str, Value)>> {
    let (app, version) = app_and_version(task)?;
    let (version, instance) = (version.to_string(), instance_id(task.id.as_str()));
    let mut events = Vec::new();
    for (number, (check, now)) in task.spec.checks.health.iter().zip(&task.health.checks).enumerate() {
        let last = before.checks.get(number).cloned().unwrap_or_default();
        if now.verdict != last.verdict && now.alive() == Some(false) {
            let check = checks::HealthCheckView::of(check);
            events.push(("failed_health_check_event", json!({ "appId": app, "taskId": task.id, "healthCheck": check })));
        }
        if let Some(alive) = now.alive().filter(|_| now.alive() != last.alive()) {
            events.push((
                "health_status_changed_event",
                json!({ "appId": app, "taskId": task.id, "instanceId": instance, "version": version, "alive": alive }),
            ));
        }
    }
    let healthy = checks::aggregate(&task.health.checks);
    if healthy != checks::aggregate(&before.checks) {
        events.push((
            "instance_health_changed_event",
            json!({ "instanceId": instance, "runSpecId": app, "healthy": healthy, "runSpecVersion": version }),
        ));
    }
    Some(events)
}

pub(super) fn condition(state: TaskState) -> &'static str {
    match state {
        TaskState::Staging => "Staging",
        TaskState::Starting => "Starting",
        TaskState::Running => "Running",
        TaskState::Killing => "Killing",
        TaskState::Finished => "Finished",
        TaskState::Failed => "Failed",
        TaskState::Killed => "Killed",
        TaskState::Error => "Error",
        TaskState::Lost | TaskState::Unknown => "Unknown",
        TaskState::Dropped => "Dropped",
        TaskState::Unreachable => "Unreachable",
        TaskState::Gone | TaskState::GoneByOperator => "Gone",
    }
}
