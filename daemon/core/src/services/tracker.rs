//! Derives the services from the cluster's state, and updates them by examining only what has changed.

use super::{InstanceState, Service, ServiceChange, ServiceDefinition, ServiceInstance, ServiceNode, ServicePort, Services};
use crate::agent::Agent;
use crate::app::{App, PortDefinition};
use crate::event::{Event, EventKind};
use crate::health::Probe;
use crate::ids::{AgentId, AppId};
use crate::settling::Settling;
use crate::state::{AppRecord, ClusterState};
use crate::task::{Task, TaskState, Workload};
use crate::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The services as of the last update.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tracker {
    services: Services,
    /// Apps with an instance that becomes ready at this time without any event.
    ready_at: BTreeMap<AppId, Timestamp>,
    /// See [`Tracker::set_down_edges`].
    down_edges: BTreeSet<AgentId>,
}

/// The apps and agents that events may have changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangedObjects {
    apps: BTreeSet<AppId>,
    agents: BTreeSet<AgentId>,
}

impl Tracker {
    /// Derives all services.
    pub fn new(state: &ClusterState, now: Timestamp) -> Self {
        let mut tracker = Self::default();
        let all = ChangedObjects { apps: state.apps.keys().cloned().collect(), agents: state.agents.keys().cloned().collect() };
        tracker.update(state, all, now);
        tracker
    }

    /// The present services.
    pub fn services(&self) -> &Services {
        &self.services
    }

    /// When to call [`Tracker::update`] even without an event.
    pub fn next_at(&self) -> Option<Timestamp> {
        self.ready_at.values().min().copied()
    }

    /// Sets the edges whose HAProxy is down. Edges report that to the leader and it is not replicated. Adds the edges
    /// for which this is new to `changed`.
    pub fn set_down_edges(&mut self, down: BTreeSet<AgentId>, changed: &mut ChangedObjects) {
        changed.agents.extend(self.down_edges.symmetric_difference(&down).cloned());
        self.down_edges = down;
    }

    /// Updates the services of the apps and agents in `changed`, and of apps whose instances have become ready since the last
    /// call. Returns the changes.
    pub fn update(&mut self, state: &ClusterState, changed: ChangedObjects, now: Timestamp) -> Vec<ServiceChange> {
        let ChangedObjects { mut apps, agents } = changed;
        apps.extend(self.ready_at.iter().filter(|(_, at)| **at <= now).map(|(app, _)| app.clone()));
        let mut changes = Vec::new();
        for app in apps {
            self.ready_at.remove(&app);
            let service = state.apps.get(&app).filter(|record| !record.app.ports.is_empty()).map(|record| {
                let (service, ready_at) = service_of(state, record, now);
                if let Some(at) = ready_at {
                    self.ready_at.insert(app.clone(), at);
                }
                Arc::new(service)
            });
            changes.extend(Service::changes(&app, self.services.apps.get(&app), service.as_ref()));
            match service {
                Some(service) => drop(self.services.apps.insert(app, service)),
                None => drop(self.services.apps.remove(&app)),
            }
        }
        for id in agents {
            let node = state.agents.get(&id).and_then(|agent| node_of(agent, self.down_edges.contains(&id)));
            let change = ServiceNode::change(&id, self.services.nodes.get(&id), node.as_ref());
            change.iter().cloned().for_each(|change| self.services.apply(change));
            changes.extend(change);
        }
        changes
    }
}

impl ChangedObjects {
    /// Adds what an event may have changed. When an agent becomes unreachable, stops or gets another address, each of
    /// its tasks has an event too.
    pub fn add(&mut self, event: &Event) {
        match &event.kind {
            EventKind::AppChanged(app) => drop(self.apps.insert(app.id.clone())),
            EventKind::AppRemoved(app) => drop(self.apps.insert(app.clone())),
            EventKind::TaskChanged(task) | EventKind::HealthChanged { task, .. } => match &task.spec.workload {
                Workload::App { app, .. } => drop(self.apps.insert(app.clone())),
                Workload::Run { .. } | Workload::Framework { .. } => {}
            },
            EventKind::AgentChanged { agent, .. } => drop(self.agents.insert(agent.clone())),
            EventKind::DeploymentStarted(_)
            | EventKind::DeploymentStepSucceeded(_)
            | EventKind::DeploymentSucceeded(_)
            | EventKind::DeploymentFailed(_)
            | EventKind::AgentCordoned { .. }
            | EventKind::JobChanged(_)
            | EventKind::JobRemoved(_)
            | EventKind::OwnerChanged { .. }
            | EventKind::FrameworkSubscribed(_)
            | EventKind::FrameworkDisconnected(_)
            | EventKind::FrameworkRemoved(_)
            | EventKind::RunChanged(_)
            | EventKind::MasterRemoved(_)
            | EventKind::VersionRaised(_) => {}
        }
    }
}

/// Returns a node's entry, if the node has reported an address. An unreachable node keeps its name but does not count
/// as an edge.
fn node_of(agent: &Agent, is_down: bool) -> Option<ServiceNode> {
    let is_edge = agent.info.is_edge && agent.tasks_count_as_running();
    Some(ServiceNode { name: agent.info.host.clone(), address: agent.info.address?, is_edge, is_down: is_edge && is_down })
}

/// Returns the service of an app, and when an instance becomes ready without any event.
fn service_of(state: &ClusterState, record: &AppRecord, now: Timestamp) -> (Service, Option<Timestamp>) {
    let app = &record.app;
    let settling = Settling::for_traffic(app);
    let mut service = Service { definition: ServiceDefinition::of(app), instances: BTreeMap::new() };
    let (mut ready_at, mut unreachable) = (None, Vec::new());
    for task in state.tasks_of_app(&app.id).filter(|task| task.started_at.is_some()) {
        let Some(address) = task.address else { continue };
        let is_down = || state.agents.get(&task.agent).is_some_and(|agent| agent.is_down());
        if let Some(at) = settling.settling_until(task, now) {
            ready_at = Some(ready_at.map_or(at, |earlier: Timestamp| earlier.min(at)));
        }
        let state = match task.state {
            _ if task.kill.is_some() => InstanceState::Draining,
            TaskState::Killing => InstanceState::Draining,
            TaskState::Running if settling.is_up(task, now) => InstanceState::Ready,
            TaskState::Unreachable if task.passes_checks() && !is_down() => {
                unreachable.push(task.id.clone());
                InstanceState::NotReady
            }
            _ => InstanceState::NotReady,
        };
        service.instances.insert(task.id.clone(), ServiceInstance { address, ports: ports_of(record, task), state });
    }
    // If masters cannot reach any instance, they themselves are more likely to be disconnected. Traffic then goes to
    // the instances that were healthy last.
    if !service.instances.values().any(|instance| instance.state == InstanceState::Ready) {
        for task in unreachable {
            service.instances.entry(task).and_modify(|instance| instance.state = InstanceState::Ready);
        }
    }
    (service, ready_at)
}

impl ServiceDefinition {
    /// Extracts the service from an app's definition.
    pub fn of(app: &App) -> Self {
        let asked: BTreeSet<usize> = app
            .checks
            .health
            .iter()
            .filter_map(|check| match &check.probe {
                Probe::Http { request, .. } if !request.is_tls => app.checked_port(request.endpoint),
                Probe::Http { .. } | Probe::Tcp(_) | Probe::Command(_) => None,
            })
            .collect();
        let port = |(index, port): (usize, &PortDefinition)| {
            let has_protocol = |wanted| port.protocol.split(',').any(|protocol| protocol.trim() == wanted);
            ServicePort {
                port: port.port,
                name: port.name.clone(),
                tcp: has_protocol("tcp"),
                udp: has_protocol("udp"),
                has_http_check: asked.contains(&index),
                labels: port.labels.clone(),
            }
        };
        Self { labels: app.labels.clone(), ports: app.ports.iter().enumerate().map(port).collect() }
    }
}

/// Returns the instance's host ports in the order of the app's present ports. An instance of another version may have
/// them in another order, or lack some, and traffic must not reach the wrong port.
fn ports_of(record: &AppRecord, task: &Task) -> Vec<u16> {
    let ports = &task.allocation.ports;
    let launched_from = match &task.spec.workload {
        Workload::App { version, .. } => record.versions.get(version),
        Workload::Run { .. } | Workload::Framework { .. } => None,
    };
    let Some(before) = launched_from.map(|app| &app.ports).filter(|before| **before != record.app.ports) else {
        return ports.clone();
    };
    let position = |port: &PortDefinition| {
        let same_port = before.iter().position(|known| known.port == port.port);
        let same_name = || before.iter().position(|known| port.name.is_some() && known.name == port.name);
        let only_one = || (before.len() == 1 && record.app.ports.len() == 1).then_some(0);
        same_port.or_else(same_name).or_else(only_one)
    };
    let host_port = |port| position(port).and_then(|index| ports.get(index)).copied().unwrap_or(0);
    record.app.ports.iter().map(host_port).collect()
}
