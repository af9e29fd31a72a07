//! Tasks in responses.

use super::cluster::{Ended, seconds};
use super::resources::Resources;
use crate::convert::{container_status, is_healthy, wire_state};
use crate::json::Name;
use crate::messages::{self as wire, ContainerStatus, Labels};
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AgentId, AppId, FrameworkId, Role};
use drover_core::model::tasks::container::PortMapping;
use drover_core::model::tasks::resource_limits::{ResourceLimits, UNLIMITED};
use drover_core::model::tasks::task::{self, TaskState, Workload};
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// A list of tasks. Each is converted only when it is written, because there can be a hundred thousand.
#[derive(Debug, Clone)]
pub(super) struct TaskList<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) ended: &'a [Ended<'a>],
    pub(super) tasks: Vec<&'a task::Task>,
}

impl Serialize for TaskList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.tasks.iter().map(|task| Task::new(self.state, task).with_end(self.ended, task)))
    }
}

/// A task.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Task<'a> {
    pub(super) id: &'a str,
    pub(super) name: String,
    pub(super) framework_id: FrameworkId,
    /// Empty for a task without an executor, as in Mesos.
    pub(super) executor_id: &'a str,
    slave_id: &'a AgentId,
    pub(super) state: wire::TaskState,
    resources: Resources,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) limits: BTreeMap<&'static str, Limit>,
    pub(super) role: Role,
    pub(super) statuses: Vec<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) user: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) labels: Vec<Label<&'a str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) discovery: Option<Discovery>,
}

/// The limit of a resource.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit(pub(super) f64);

/// JSON has no number for an infinite one.
impl Serialize for Limit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_finite() { serializer.serialize_f64(self.0) } else { serializer.serialize_str("Infinity") }
    }
}

fn limits(ResourceLimits { cpus_milli, mem_bytes }: ResourceLimits) -> BTreeMap<&'static str, Limit> {
    let limit = |amount: u64, unit: f64| Limit(if amount == UNLIMITED { f64::INFINITY } else { amount as f64 / unit });
    let all = [("cpus", cpus_milli, 1000.0), ("mem", mem_bytes, f64::from(1 << 20))];
    all.into_iter().filter_map(|(name, amount, unit)| Some((name, limit(amount?, unit)))).collect()
}

/// A label. Only [`Discovery`] has them in a further object, as Mesos does.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Label<T> {
    pub(super) key: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<T>,
}

/// The latest status update with a state.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Status {
    pub(super) state: wire::TaskState,
    pub(super) timestamp: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) healthy: Option<bool>,
    pub(super) container_status: ContainerStatus,
}

/// The name and the ports under which clients find an instance of an app, as Marathon sets them.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub(super) struct Discovery {
    #[prost(enumeration = "Visibility", required, tag = "1")]
    #[serde(with = "Name::<Visibility>")]
    visibility: i32,
    #[prost(string, required, tag = "2")]
    name: String,
    #[prost(message, required, tag = "6")]
    ports: DiscoveryPorts,
}

/// Who may find a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
enum Visibility {
    Framework = 0,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct DiscoveryPorts {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<DiscoveryPort>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct DiscoveryPort {
    #[prost(uint32, required, tag = "1")]
    number: u32,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[prost(string, required, tag = "3")]
    protocol: String,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    labels: Option<Labels>,
}

/// Labels in a message; `None` if there are none.
pub(super) fn wire_labels(labels: Vec<Label<&str>>) -> Option<Labels> {
    let label = |Label { key, value }: Label<&str>| wire::Label { key: key.to_owned(), value: value.map(str::to_owned) };
    (!labels.is_empty()).then(|| Labels { labels: labels.into_iter().map(label).collect_vec() })
}

impl<'a> Task<'a> {
    /// Gives the last status of a terminated task its time.
    pub(super) fn with_end(mut self, ended: &[Ended<'_>], task: &task::Task) -> Self {
        if task.state.is_terminal()
            && let Some(end) = ended.iter().find(|end| end.task.id == task.id)
            && let Some(last) = self.statuses.last_mut()
        {
            last.timestamp = seconds(end.at);
        }
        self
    }

    pub(super) fn new(state: &'a ClusterState, task: &'a task::Task) -> Self {
        let definition = definition_of(state, task);
        let (name, discovery) = match &task.spec.workload {
            Workload::App { app, .. } => {
                (name_of_app(app), task.spec.instance_of().map(|app| Discovery::new(app, definition, task)))
            }
            Workload::Run { job, .. } => (format!("ChronosTask:{job}"), None),
            Workload::Framework { task, .. } => (task.to_string(), None),
        };
        Self {
            id: task_id(task),
            name,
            framework_id: task.spec.workload.framework(),
            executor_id: task.executor_id().map_or("", |executor| executor.as_str()),
            slave_id: &task.agent,
            state: wire_state(task.visible_state()),
            resources: Resources::of_task(&task.allocation),
            limits: limits(task.spec.options.limits),
            role: Role::new(task.role()),
            statuses: statuses(task),
            user: task.spec.user.as_deref(),
            labels: definition.map(|app| labels(&app.labels)).unwrap_or_default(),
            discovery,
        }
    }
}

/// The id of a task as its framework knows it.
pub fn task_id(task: &task::Task) -> &str {
    match &task.spec.workload {
        Workload::App { .. } | Workload::Run { .. } => task.id.as_str(),
        Workload::Framework { task, .. } => task.as_str(),
    }
}

/// The definition of the app that a task is an instance of.
fn definition_of<'a>(state: &'a ClusterState, task: &task::Task) -> Option<&'a App> {
    let Workload::App { app, .. } = &task.spec.workload else { return None };
    let record = state.apps.get(app)?;
    let version = task.app_version().and_then(|version| record.versions.get(&version));
    Some(version.unwrap_or(&record.app))
}

/// `/shop/web` → `web.shop`, the name that Marathon gives to the tasks of this app.
fn name_of_app(app: &AppId) -> String {
    let mut segments: Vec<&str> = app.segments().collect_vec();
    segments.reverse();
    segments.join(".")
}

fn labels<'a>(labels: impl IntoIterator<Item = (&'a String, &'a String)>) -> Vec<Label<&'a str>> {
    labels.into_iter().map(|(key, value)| Label { key: key.as_str(), value: Some(value.as_str()) }).collect_vec()
}

impl Discovery {
    fn new(app: &AppId, definition: Option<&App>, task: &task::Task) -> Self {
        let definitions = definition.map(|app| app.ports.as_slice()).unwrap_or_default();
        // As in Marathon, a port that is not published is announced with the task's own number.
        let number = |to: &PortMapping| if to.host_port == 0 { to.container_port } else { to.host_port };
        let mapped: Option<Vec<u16>> =
            task.spec.options.network.as_ref().map(|network| network.mappings.iter().map(number).collect_vec());
        let ports = definitions.iter().zip(mapped.as_ref().unwrap_or(&task.allocation.ports)).flat_map(|(port, number)| {
            // A port for `udp,tcp` appears once for each.
            port.protocol.split(',').map(move |protocol| DiscoveryPort {
                number: (*number).into(),
                name: port.name.clone(),
                protocol: protocol.to_owned(),
                labels: wire_labels(labels(&port.labels)),
            })
        });
        Self {
            visibility: Visibility::Framework.into(),
            name: name_of_app(app),
            ports: DiscoveryPorts { ports: ports.collect_vec() },
        }
    }
}

impl Status {
    /// The status update with which a task reached a state.
    pub(super) fn new(task: &task::Task, state: TaskState, at: Timestamp) -> Self {
        Self {
            state: wire_state(state),
            timestamp: seconds(at),
            healthy: is_healthy(task).filter(|_| state == TaskState::Running),
            container_status: container_status(task),
        }
    }
}

/// The status updates that follow from the state of a task: when it started to run, and when it reached its current state.
fn statuses(task: &task::Task) -> Vec<Status> {
    let state = task.visible_state();
    let latest = match state {
        // No agent has reported a staging task yet. The update of a running one is `running`.
        TaskState::Staging | TaskState::Running => None,
        TaskState::Killing => Some(task.kill.as_ref().map_or(task.staged_at, |kill| kill.at)),
        TaskState::Unreachable => Some(task.unreachable_since.unwrap_or(task.staged_at)),
        _ => Some(task.staged_at),
    };
    let running = task.started_at.map(|at| Status::new(task, TaskState::Running, at));
    running.into_iter().chain(latest.map(|at| Status::new(task, state, at))).collect_vec()
}
