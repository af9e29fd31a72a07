//! Derives the services from the cluster's state, and updates them by examining only what has changed.

use super::ports::host_ports;
use super::routes::target;
use super::{
    InstanceState, Service, ServiceChange, ServiceDefinition, ServiceInstance, ServiceNode, ServicePort, ServiceRoute, Services,
};
use crate::agent::Agent;
use crate::app::{App, PortDefinition};
use crate::event::{Event, EventKind};
use crate::health::Probe;
use crate::ids::{AgentId, AppId};
use crate::ordered::Collect;
use crate::route::Route;
use crate::settling::Settling;
use crate::state::{AppRecord, ClusterState};
use crate::table::Table;
use crate::task::{TaskState, Workload};
use crate::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The services as of the last update.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tracker {
    services: Services,
    /// Apps with an instance that becomes ready at this time without any event.
    ready_at: Table<AppId, Timestamp>,
    /// See [`Tracker::set_down_edges`].
    down_edges: BTreeSet<AgentId>,
    /// See [`Tracker::for_edges`].
    is_for_edges: bool,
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
        Self::default().with_all(state, now)
    }

    /// Derives all services, and adds the host ports that are about to be closed although no service port leads to them any
    /// more: those of a deleted app, and those that a new version has removed. Requests may still be in progress there, and
    /// edges report when they have finished.
    pub fn for_edges(state: &ClusterState, now: Timestamp) -> Self {
        Self { is_for_edges: true, ..Self::default() }.with_all(state, now)
    }

    fn with_all(mut self, state: &ClusterState, now: Timestamp) -> Self {
        let apps = state.apps.keys().chain(state.apps_with_tasks()).cloned().collect_set();
        self.update(state, ChangedObjects { apps, agents: state.agents.keys().cloned().collect_set() }, now);
        self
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
            let mut service = state.apps.get(&app).filter(|record| !record.app.ports.is_empty()).map(|record| {
                let (service, ready_at) = service_of(state, record, now);
                if let Some(at) = ready_at {
                    self.ready_at.insert(app.clone(), at);
                }
                service
            });
            if self.is_for_edges {
                add_closing_ports(state, &app, &mut service);
            }
            let service = service.map(Arc::new);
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
            | EventKind::VolumeChanged { .. }
            | EventKind::JobChanged(_)
            | EventKind::JobRemoved(_)
            | EventKind::OwnerChanged { .. }
            | EventKind::FrameworkSubscribed(_)
            | EventKind::FrameworkDisconnected(_)
            | EventKind::FrameworkRemoved(_)
            | EventKind::RunChanged(_)
            | EventKind::SlotsSkipped(_)
            | EventKind::SecretChanged { .. }
            | EventKind::NotifierChanged { .. }
            | EventKind::MasterRemoved(_)
            | EventKind::VersionRaised(_) => {}
        }
    }
}

/// Returns a node's entry, if the node has reported an address. An unreachable node keeps its name but does not count
/// as an edge.
fn node_of(agent: &Agent, is_down: bool) -> Option<ServiceNode> {
    let is_edge = agent.info.is_edge && agent.tasks_count_as_running();
    Some(ServiceNode {
        name: agent.info.host.clone(),
        address: agent.info.address?,
        is_edge,
        is_down: is_edge && is_down,
        peer: None,
    })
}

/// Returns the service of an app, and when an instance becomes ready without any event.
fn service_of(state: &ClusterState, record: &AppRecord, now: Timestamp) -> (Service, Option<Timestamp>) {
    let app = &record.app;
    let settling = Settling::for_traffic(app);
    let mut service = Service { definition: ServiceDefinition::of(app), instances: BTreeMap::new() };
    let (mut ready_at, mut unreachable) = (None, Vec::new());
    for instance in state.instances_of_app(&app.id).filter(|instance| instance.has_started()) {
        let task = instance.task();
        let Some(address) = task.address else { continue };
        let is_down = || state.agents.get(&task.agent).is_some_and(|agent| agent.is_down());
        if let Some(at) = settling.settling_until(instance, now) {
            ready_at = Some(ready_at.map_or(at, |earlier: Timestamp| earlier.min(at)));
        }
        let state = match instance.state() {
            _ if instance.is_being_killed() => InstanceState::Draining,
            TaskState::Killing => InstanceState::Draining,
            TaskState::Running if settling.is_up(instance, now) => InstanceState::Ready,
            TaskState::Unreachable if instance.passes_checks() && !is_down() => {
                unreachable.push(instance.id().clone());
                InstanceState::NotReady
            }
            _ => InstanceState::NotReady,
        };
        service.instances.insert(instance.id().clone(), ServiceInstance::new(address, host_ports(record, task), state));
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

/// Gives each draining instance all its host ports. If the app has no service, all its instances are draining.
fn add_closing_ports(state: &ClusterState, app: &AppId, service: &mut Option<Service>) {
    let has_service = service.is_some();
    for task in state.tasks_of_app(app).filter(|task| task.started_at.is_some() && !task.allocation.ports.is_empty()) {
        let Some(address) = task.address.filter(|_| !has_service || task.kill.is_some()) else { continue };
        let draining = || ServiceInstance::new(address, Vec::new(), InstanceState::Draining);
        let ports = &mut service.get_or_insert_default().instances.entry(task.id.clone()).or_insert_with(draining).ports;
        let known: BTreeSet<u16> = ports.iter().copied().collect_set();
        ports.extend(task.allocation.ports.iter().filter(|port| !known.contains(port)));
    }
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
            .collect_set();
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
        let route = |route: &Route| Some(ServiceRoute { route: route.clone(), target: target(app, route).ok()? });
        let routes = app.routes.iter().filter_map(route).collect();
        Self { labels: app.labels.clone(), ports: app.ports.iter().enumerate().map(port).collect(), routes }
    }
}
