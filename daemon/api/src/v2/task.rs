//! Tasks in responses.

use super::Time;
use super::checks::{self, HealthCheckResult};
use drover_core::decide::services::host_ports;
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AgentId, AppId, TaskId};
use drover_core::model::tasks::task::{TaskState, Workload};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::VolumeRequest;
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use serde::Serialize;
use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

/// An instance of an app as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonTask"))]
#[serde(rename_all = "camelCase")]
pub struct Task<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    id: &'a TaskId,
    #[cfg_attr(test, schemars(with = "String"))]
    app_id: &'a AppId,
    /// Host name or address to which clients connect.
    host: Cow<'a, str>,
    #[cfg_attr(test, schemars(with = "String"))]
    slave_id: &'a AgentId,
    state: &'static str,
    /// Host ports, in the order of the app's port definitions.
    ports: &'a [u16],
    service_ports: Vec<u16>,
    ip_addresses: Vec<IpAddress>,
    staged_at: Time,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_at: Option<Time>,
    version: Time,
    health_check_results: Vec<HealthCheckResult<'a>>,
    /// The last result of the app's `check`.
    #[serde(skip_serializing_if = "Option::is_none")]
    check_result: Option<serde_json::Value>,
    local_volumes: Vec<LocalVolume<'a>>,
    /// Number of the instance, if it has volumes of its own. An extension of drover.
    #[serde(skip_serializing_if = "Option::is_none")]
    instance: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    region: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<&'a str>,
    /// An extension of drover; only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    up: Option<bool>,
    /// Host name of the node. An extension of drover; only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<&'a str>,
}

/// A volume of an instance.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonLocalVolume"))]
#[serde(rename_all = "camelCase")]
struct LocalVolume<'a> {
    /// Its name.
    container_path: &'a str,
    persistence_id: &'a str,
}

/// An address of a task.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonIpAddress"))]
#[serde(rename_all = "camelCase")]
pub struct IpAddress {
    ip_address: IpAddr,
    protocol: &'static str,
}

impl<'a> Task<'a> {
    /// Converts a task; `None` if it is not an instance of an app.
    pub fn of(state: &'a ClusterState, task: &'a drover_core::model::tasks::task::Task) -> Option<Self> {
        let (app, version) = app_and_version(task)?;
        let definition = state.apps.get(app).map(|record| definition(record, version));
        let agent = state.agents.get(&task.agent);
        let attribute = |field: &str| agent.and_then(|agent| agent.attribute(field));
        let own = task.spec.options.volumes.iter().filter(|mount| mount.is_own());
        let local_volume =
            |mount: &'a VolumeRequest| Some(LocalVolume { container_path: &mount.name, persistence_id: mount.id()?.stem() });
        Some(Self {
            id: &task.id,
            app_id: app,
            host: task.reachable_address(),
            slave_id: &task.agent,
            state: task.visible_state().as_str(),
            ports: &task.allocation.ports,
            service_ports: definition.map(|app| app.ports.iter().map(|port| port.port).collect()).unwrap_or_default(),
            ip_addresses: addresses(task),
            staged_at: Time(task.staged_at),
            started_at: task.started_at.map(Time),
            version: Time(version),
            health_check_results: checks::results(task),
            check_result: task.health.status_check.map(super::status_check::result),
            local_volumes: own.filter_map(local_volume).collect_vec(),
            instance: task.spec.instance_number(),
            region: attribute("@region"),
            zone: attribute("@zone"),
            up: None,
            node: None,
        })
    }

    /// Adds the host name of the node, and whether the task has passed the settling time.
    #[must_use]
    pub fn with_own(self, node: &'a str, up: bool) -> Self {
        Self { up: Some(up), node: Some(node), ..self }
    }
}

/// The app that a task is an instance of, and the version.
pub fn app_and_version(task: &drover_core::model::tasks::task::Task) -> Option<(&AppId, Timestamp)> {
    match &task.spec.workload {
        Workload::App { app, .. } => Some((app, task.app_version()?)),
        Workload::Run { .. } | Workload::Framework { .. } => None,
    }
}

/// Its address on the cluster network, or else that of its node.
pub(super) fn addresses(task: &drover_core::model::tasks::task::Task) -> Vec<IpAddress> {
    let address = task.spec.cluster_address().map(IpAddr::V4).or(task.address).or_else(|| task.host.parse().ok());
    let named = |ip_address: IpAddr| {
        let protocol = if ip_address.is_ipv4() { "IPv4" } else { "IPv6" };
        IpAddress { ip_address, protocol }
    };
    address.map(named).into_iter().collect()
}

/// `host:port` for URLs; IPv6 addresses get brackets.
fn host_and_port(task: &drover_core::model::tasks::task::Task, port: u16) -> String {
    match task.address {
        Some(address) => SocketAddr::new(address, port).to_string(),
        None => format!("{}:{port}", task.host),
    }
}

fn definition(record: &AppRecord, version: Timestamp) -> &App {
    record.versions.get(&version).unwrap_or(&record.app)
}

/// `GET /v2/tasks` as text, for load balancers that are configured by scripts: one line for each app and service port, with the
/// `host:port` of each running task.
pub fn text<'a>(state: &ClusterState, apps: impl Iterator<Item = &'a App>) -> String {
    let mut out = String::new();
    for app in apps {
        let name = app.id.task_prefix();
        let running = state.tasks_of_app(&app.id).filter(|task| task.visible_state() == TaskState::Running).collect_vec();
        let mut line = |cell: String, mut cells: Vec<String>| {
            cells.sort();
            out.push_str(&format!("{name}\t{cell}\t"));
            cells.iter().for_each(|cell| out.push_str(&format!("{cell}\t")));
            out.push('\n');
        };
        if app.ports.is_empty() {
            line(" ".into(), running.iter().map(|task| task.reachable_address().into_owned()).collect());
        }
        let Some(record) = state.apps.get(&app.id) else { continue };
        let ports: Vec<Vec<u16>> = running.iter().map(|task| host_ports(record, task)).collect();
        for (index, port) in app.ports.iter().enumerate() {
            // An instance of another version may lack the port.
            let found = running.iter().zip(&ports).filter_map(|(task, ports)| Some((task, *ports.get(index)?)));
            let cells = found.filter(|(_, port)| *port != 0).map(|(task, port)| host_and_port(task, port));
            line(port.port.to_string(), cells.collect_vec());
        }
    }
    out
}
