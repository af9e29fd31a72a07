//! Derives the services from the cluster's state, and updates them by examining only what has changed.

use super::labels::NEEDS_NEWER_EDGE;
use super::ports::{host_ports, in_present_order, same_ports};
use super::reroutes;
use super::routes::{routed_ports, target};
use super::{
    AppName, EarlierDefinition, EarlierPorts, Gap, InstanceState, NetworkPeer, OwnNetwork, STARTING_MAX, Service,
    ServiceChange, ServiceDefinition, ServiceInstance, ServiceNode, ServicePort, ServiceRoute, Services, TaskAddress,
};
use crate::decide::canary_errors;
use crate::decide::settling::{FIRST, Settling};
use crate::model::apps::app::{App, PortDefinition};
use crate::model::apps::deployment::{Action, ActionKind};
use crate::model::apps::end::EndKind;
use crate::model::apps::instance::Instance;
use crate::model::apps::route::Route;
use crate::model::clock::Clock;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::certificate::HostRecord;
use crate::model::cluster::network::{Subnet, Transport};
use crate::model::event::{Event, EventKind};
use crate::model::ids::{AgentId, AppId, JobName, TaskId};
use crate::model::table::Table;
use crate::model::tasks::container::Network;
use crate::model::tasks::health::{Probe, Verdict};
use crate::model::tasks::task::{Task, TaskState, Workload};
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The services as of the last update.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tracker {
    services: Services,
    /// Apps with an instance that becomes ready at this time without any event.
    ready_at: Table<AppId, Timestamp>,
    /// The latest time that it has seen. It is in the future if the clock was set back.
    latest: Timestamp,
    /// The subnets of agents at the last update.
    subnets: Table<AgentId, Subnet>,
    /// The addresses of apps at the last update.
    app_addresses: Table<AppId, Ipv4Addr>,
    /// The host names with certificates at the last update, for edges.
    hosts: Table<String, HostRecord>,
    /// See [`Tracker::set_down_edges`].
    down_edges: BTreeSet<AgentId>,
    /// The agents whose machines were shutting down at the last update.
    stopping: BTreeSet<AgentId>,
    /// See [`Tracker::for_edges`].
    is_for_edges: bool,
    /// See [`Tracker::for_earlier_edges`].
    sends_reroutes: bool,
    /// See [`Tracker::for_clients`].
    is_for_clients: bool,
}

/// The objects that events may have changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangedObjects {
    apps: BTreeSet<AppId>,
    agents: BTreeSet<AgentId>,
    /// Apps and jobs whose definitions have changed, and with them who may reach their tasks.
    definitions: (BTreeSet<AppId>, BTreeSet<JobName>),
    /// Tasks on the cluster network.
    tasks: BTreeSet<TaskId>,
}

impl Tracker {
    /// Derives all services.
    pub fn new(state: &ClusterState, now: Timestamp) -> Self {
        Self::default().with_all(state, now)
    }

    /// Derives all services, and adds the host ports that are about to be closed although no service port leads to them any
    /// more: those of a deleted app, and those that a new version has removed. Requests may still be in progress there, and
    /// edges report when they have finished. Also adds the certificates, and the secrets of routes.
    pub fn for_edges(state: &ClusterState, now: Timestamp) -> Self {
        Self { is_for_edges: true, ..Self::default() }.with_all(state, now)
    }

    /// As [`Tracker::for_edges`], for those that lack [`RouteVersions`](crate::model::cluster::ability::Ability::RouteVersions).
    pub fn for_earlier_edges(state: &ClusterState, now: Timestamp) -> Self {
        Self { is_for_edges: true, sends_reroutes: true, ..Self::default() }.with_all(state, now)
    }

    /// Derives the services of the API. Until the cluster network is in use, these are only the apps with a port or a route.
    pub fn for_clients(state: &ClusterState, now: Timestamp) -> Self {
        Self { is_for_clients: true, ..Self::default() }.with_all(state, now)
    }

    fn with_all(mut self, state: &ClusterState, now: Timestamp) -> Self {
        let mut all = ChangedObjects::default();
        all.add_all(state);
        self.update(state, all, now);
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
    ///
    /// A new node is added when it has joined the cluster network, so that it costs the other nodes one change.
    pub fn update(&mut self, state: &ClusterState, mut changed: ChangedObjects, now: Timestamp) -> Vec<ServiceChange> {
        let mut changes = Vec::new();
        let settings = state.network_settings().copied();
        let has_new_settings = self.services.network != settings;
        if has_new_settings {
            changed.add_all(state);
            self.record(ServiceChange::SetNetwork { settings }, &mut changes);
        }
        let ChangedObjects { mut apps, mut agents, definitions, mut tasks } = changed;
        apps.extend(state.app_addresses.changes_since(&self.app_addresses).map(|(app, ..)| app.clone()));
        self.app_addresses = state.app_addresses.clone();
        for id in &agents {
            let has_changed = if state.is_stopping(id) { self.stopping.insert(id.clone()) } else { self.stopping.remove(id) };
            if has_changed {
                apps.extend(state.tasks_of_agent(id).filter_map(|task| task.spec.instance_of()).cloned());
            }
        }
        // A time that is further away than any settling time is from before the clock was set back.
        let is_due = |(app, at): &(&AppId, &Timestamp)| Clock::from(now).end(app.as_str(), **at, FIRST) <= now;
        apps.extend(self.ready_at.iter().filter(is_due).map(|(app, _)| app.clone()));
        self.latest = self.latest.max(now);
        for app in apps {
            self.ready_at.remove(&app);
            let started_at = state.instances_of_app(&app).filter_map(Instance::running_since).max();
            self.latest = started_at.filter(|at| *at > now + FIRST).map_or(self.latest, |at| self.latest.max(at + FIRST));
            // A ready instance does not settle again when the clock reaches its start for the second time.
            let before = self.services.apps.get(&app).filter(|_| now < self.latest).cloned();
            let mut service = state.apps.get(&app).map(|record| {
                let (service, ready_at) = service_of(state, record, before.as_deref(), now);
                if let Some(at) = ready_at {
                    self.ready_at.insert(app.clone(), at);
                }
                service
            });
            service = service.or_else(|| service_of_deleted(state, &app));
            let name = Some(name_of(state, &app)).filter(|name| !crate::is_default(name));
            if self.services.names.get(&app) != name.as_ref() {
                self.record(ServiceChange::SetName { app: app.clone(), name }, &mut changes);
            }
            if self.is_for_edges {
                add_closing_ports(state, &app, &mut service);
                if let Some((record, service)) = state.apps.get(&app).zip(service.as_mut()) {
                    let adapt = if self.sends_reroutes { reroutes::adapt } else { add_versions };
                    adapt(state, record, service);
                    if record.app.routes.iter().any(|route| route.options.are_required()) {
                        service.definition.labels.insert(NEEDS_NEWER_EDGE.to_owned(), String::new());
                    }
                    for task in canary_errors::counted(state, record) {
                        service.instances.entry(task).and_modify(|instance| instance.is_counted = true);
                    }
                }
                let gap =
                    state.apps.get(&app).zip(service.as_ref()).and_then(|(record, service)| gap_of(state, record, service));
                if self.services.gaps.get(&app) != gap.as_ref() {
                    self.record(ServiceChange::SetGap { app: app.clone(), gap }, &mut changes);
                }
            } else if let Some(service) = &mut service {
                service.definition.routes.iter_mut().for_each(|served| served.route.options.remove_secrets());
            }
            let has_way_in = |it: &Service| !it.definition.ports.is_empty() || !it.definition.routes.is_empty();
            let service = service.filter(|it| !self.is_for_clients || settings.is_some() || has_way_in(it)).map(Arc::new);
            changes.extend(Service::changes(&app, self.services.apps.get(&app), service.as_ref()));
            match service {
                Some(service) => drop(self.services.apps.insert(app, service)),
                None => drop(self.services.apps.remove(&app)),
            }
        }
        agents.extend(state.subnets.changes_since(&self.subnets).map(|(agent, ..)| agent.clone()));
        if state.is_range_full() && !agents.is_empty() {
            // Another node may have got the last subnet.
            agents.extend(state.agents.keys().filter(|id| !self.services.nodes.contains_key(*id)).cloned());
        }
        self.subnets = state.subnets.clone();
        for id in agents {
            let (agent, before) = (state.agents.get(&id), self.services.nodes.get(&id));
            if !has_new_settings && before.is_none() && agent.is_some_and(|agent| is_joining(state, agent)) {
                continue;
            }
            let node = agent.and_then(|agent| node_of(state, agent, self.down_edges.contains(&id)));
            if let Some(change) = ServiceNode::change(&id, before, node.as_ref()) {
                self.record(change, &mut changes);
            }
        }
        if settings.is_some() {
            tasks.extend(definitions.0.iter().flat_map(|app| state.tasks_of_app(app)).map(|task| task.id.clone()));
            tasks.extend(definitions.1.iter().flat_map(|job| state.tasks_of_job(job)).map(|task| task.id.clone()));
        }
        for task in tasks {
            let address = state.tasks.get(&task).and_then(|task| address_of(state, task));
            if self.services.addresses.get(&task) != address.as_ref() {
                self.record(ServiceChange::SetAddress { task, address }, &mut changes);
            }
        }
        if self.is_for_edges {
            self.update_certificates(state, &mut changes);
        }
        changes
    }

    fn update_certificates(&mut self, state: &ClusterState, changes: &mut Vec<ServiceChange>) {
        let thumbprint = state.certificates.thumbprint();
        if self.services.thumbprint.as_deref() != thumbprint {
            self.record(ServiceChange::SetThumbprint { thumbprint: thumbprint.map(str::to_owned) }, changes);
        }
        let before = std::mem::replace(&mut self.hosts, state.certificates.hosts.clone());
        for (host, _, record) in state.certificates.hosts.changes_since(&before) {
            let version = record.and_then(HostRecord::version_for_edges);
            if self.services.certificates.get(host).copied() != version {
                self.record(ServiceChange::SetCertificate { host: host.clone(), version }, changes);
            }
        }
    }

    fn record(&mut self, change: ServiceChange, changes: &mut Vec<ServiceChange>) {
        self.services.apply(change.clone());
        changes.push(change);
    }
}

impl ChangedObjects {
    fn add_all(&mut self, state: &ClusterState) {
        self.apps.extend(state.apps.keys().chain(state.apps_with_tasks()).cloned());
        self.agents.extend(state.agents.keys().cloned());
        self.tasks
            .extend(state.tasks.values().filter(|task| task.spec.cluster_address().is_some()).map(|task| task.id.clone()));
    }

    fn add_definition(&mut self, app: &AppId) {
        self.apps.insert(app.clone());
        self.definitions.0.insert(app.clone());
    }

    fn add_deleted<'a>(&mut self, actions: impl Iterator<Item = &'a Action>) {
        actions.filter(|action| action.kind == ActionKind::StopApplication).for_each(|action| self.add_definition(&action.app));
    }

    /// Adds what an event may have changed. When an agent becomes unreachable, stops or gets another address, each of
    /// its tasks has an event too.
    pub fn add(&mut self, event: &Event) {
        match &event.kind {
            EventKind::AppChanged(app) => self.add_definition(&app.id),
            EventKind::AppRemoved(app) => self.add_definition(app),
            EventKind::RolloutChanged { app, .. } => drop(self.apps.insert(app.clone())),
            EventKind::JobChanged(job) | EventKind::JobRemoved(job) => drop(self.definitions.1.insert(job.clone())),
            EventKind::TaskChanged(task) | EventKind::HealthChanged { task, .. } => {
                if let Workload::App { app, .. } = &task.spec.workload {
                    self.apps.insert(app.clone());
                }
                self.tasks.extend(task.spec.cluster_address().map(|_| task.id.clone()));
            }
            EventKind::AgentChanged { agent, .. } => drop(self.agents.insert(agent.clone())),
            EventKind::NetworkChanged { node, .. } => self.agents.extend(node.iter().map(|(agent, _)| agent.clone())),
            EventKind::DeploymentStepSucceeded(it) => self.add_deleted(it.steps.get(it.current + 1).into_iter().flatten()),
            EventKind::DeploymentFailed(it) => self.add_deleted(it.remaining_actions()),
            EventKind::DeploymentStarted(_)
            | EventKind::DeploymentSucceeded(_)
            | EventKind::OneOffQueued { .. }
            | EventKind::AgentCordoned { .. }
            | EventKind::UpgradeChanged { .. }
            | EventKind::VolumeChanged { .. }
            | EventKind::OwnerChanged { .. }
            | EventKind::FrameworkSubscribed(_)
            | EventKind::FrameworkDisconnected(_)
            | EventKind::FrameworkRemoved(_)
            | EventKind::RunChanged(_)
            | EventKind::SlotsSkipped(_)
            | EventKind::SecretChanged { .. }
            | EventKind::ExecOpened { .. }
            | EventKind::CertificateChanged { .. }
            | EventKind::NotifierChanged { .. }
            | EventKind::MasterRemoved(_)
            | EventKind::VersionRaised(_) => {}
        }
    }
}

/// Returns a node's entry, if the node has reported an address. An unreachable node keeps its name but does not count
/// as an edge.
fn node_of(state: &ClusterState, agent: &Agent, is_down: bool) -> Option<ServiceNode> {
    let is_edge = agent.info.is_edge && state.admits_as_edge(agent) && agent.tasks_count_as_running();
    let (name, peer) = (agent.info.host.clone(), peer_of(state, agent));
    Some(ServiceNode { name, address: agent.info.address?, is_edge, is_down: is_edge && is_down, peer })
}

fn peer_of(state: &ClusterState, agent: &Agent) -> Option<NetworkPeer> {
    let reported = agent.info.network.as_ref()?;
    let is_complete = reported.public_key.is_some() || state.network_settings()?.transport != Transport::Wireguard;
    let subnet = state.subnet_of(&agent.info.id).filter(|_| is_complete)?;
    let is_unreachable = !agent.tasks_count_as_running();
    Some(NetworkPeer { subnet, public_key: reported.public_key.clone(), endpoint: reported.endpoint, is_unreachable })
}

/// Whether a node is about to become a peer: nothing prevents it from getting a subnet and reporting its key.
fn is_joining(state: &ClusterState, agent: &Agent) -> bool {
    let Some((settings, reported)) = state.network_settings().zip(agent.info.network.as_ref()) else { return false };
    let gets_subnet = state.subnet_of(&agent.info.id).is_some() || state.subnets.len() < state.nodes_max(settings) as usize;
    gets_subnet && reported.problem.is_none() && agent.is_up() && peer_of(state, agent).is_none()
}

/// Returns the entry of a task that is on the cluster network.
fn address_of(state: &ClusterState, task: &Task) -> Option<TaskAddress> {
    let launched = task.spec.options.network.as_ref()?;
    let options = match &task.spec.workload {
        Workload::App { app, .. } => serving_definition(state, app).map(|app| &app.options),
        Workload::Run { job, .. } => state.jobs.get(job).map(|record| &*record.job.options),
        Workload::Framework { .. } => Some(&*task.spec.options),
    };
    // Without a definition, what it was launched with may have been withdrawn since.
    let reachable_from =
        options.map(|options| options.network.as_ref().unwrap_or(launched).reachable_from.clone()).unwrap_or_default();
    let is_instance = task.spec.instance_of().is_some();
    let number = task.spec.instance_number().filter(|_| is_instance);
    Some(TaskAddress { address: launched.address?, scope: task.spec.network_scope(), reachable_from, is_instance, number })
}

/// The current definition of an app, or the last one of a deleted app whose instances wait for the stop of its dependents.
fn serving_definition<'a>(state: &'a ClusterState, id: &'a AppId) -> Option<&'a App> {
    let last = || state.deployments_of(id).find(|it| it.is_waiting(id))?.originals.get(id)?.as_ref();
    state.apps.get(id).map(|record| &record.app).or_else(|| last().filter(|_| state.instance_count_of_app(id) > 0))
}

/// A deleted app keeps its names until its last instance has terminated.
fn name_of(state: &ClusterState, id: &AppId) -> AppName {
    let (address, current) = (state.app_addresses.get(id).copied(), state.apps.get(id).map(|record| &record.app));
    let last = || state.deployments_of(id).find_map(|it| it.originals.get(id)?.as_ref());
    let Some(app) = current.or_else(|| last().filter(|_| state.instance_count_of_app(id) > 0)) else {
        return AppName { address, ..AppName::default() };
    };
    let network = app.options.network.as_ref();
    let is_single = network.is_some() && app.instances <= 1 && !app.every_node;
    let numbered = app.options.volumes.iter().any(|volume| volume.is_own()).then_some(app.instances);
    // Only the resolver of tasks gives those without a number.
    let is_named = network.is_none() && (numbered.is_some() || state.is_network_in_use());
    let instances = is_named.then(|| state.instances_of_app(id)).into_iter().flatten();
    let starting = instances.filter(|instance| !instance.has_started()).map(|instance| instance.task());
    let starting = starting.filter(|task| task.spec.cluster_address().is_none());
    AppName {
        address,
        is_on_nodes: address.is_some() && network.is_none(),
        is_stable: is_single || app.has_stable_address,
        is_single,
        aliases: app.aliases.clone(),
        numbered,
        reachable_from: serving_definition(state, id).and(network).map(|it| it.reachable_from.clone()).unwrap_or_default(),
        starting: starting.filter_map(|task| Some((task.address?, task.spec.instance_number()))).take(STARTING_MAX).collect(),
        last_ports: if current.is_none() { ServiceDefinition::of(app).ports } else { Vec::new() },
    }
}

/// The instances of a deleted app serve the apps that depend on it until these have stopped.
fn service_of_deleted(state: &ClusterState, app: &AppId) -> Option<Service> {
    let entry = |instance: Instance<'_>| {
        let is_ready = instance.is_running() && !instance.is_being_killed() && instance.passes_checks();
        let (task, state) = (instance.task(), if is_ready { InstanceState::Ready } else { InstanceState::Draining });
        Some((task.id.clone(), instance_as_launched(task, task.address?, state)))
    };
    let instances: BTreeMap<_, _> =
        state.instances_of_app(app).filter(|instance| instance.has_started()).filter_map(entry).collect();
    (!instances.is_empty()).then(|| Service { instances, ..Service::default() })
}

/// Returns the entry of an instance with the ports of its own version, whatever the present definition has.
fn instance_as_launched(task: &Task, address: IpAddr, state: InstanceState) -> ServiceInstance {
    let mut entry = instance_of(task, address, task.allocation.ports.clone(), state);
    if let Some((own, network)) = entry.own.as_mut().zip(task.spec.options.network.as_ref()) {
        (entry.ports, own.ports) = network.mappings.iter().map(|one| (one.host_port, one.container_port)).unzip();
    }
    entry
}

/// Returns the entry of an instance that has these host ports.
fn instance_of(task: &Task, address: IpAddr, ports: Vec<u16>, state: InstanceState) -> ServiceInstance {
    let of_container =
        task.spec.image.as_ref().map(|image| &image.options.network).filter(|network| **network != Network::Host);
    let mappings = task.spec.options.network.as_ref().map(|network| &network.mappings[..]);
    let own = mappings.or(of_container.map(Network::mappings)).map(|mappings| {
        let inner = |port: &u16| mappings.iter().find(|mapping| *port != 0 && mapping.host_port == *port);
        let ports = ports.iter().map(|port| inner(port).map_or(0, |mapping| mapping.container_port)).collect();
        OwnNetwork { address: task.spec.cluster_address(), ports }
    });
    let (number, is_fenced) = (task.spec.instance_number(), is_fenced(task));
    ServiceInstance { own, number, is_fenced, ..ServiceInstance::new(address, ports, state) }
}

/// See [`ServiceInstance::is_fenced`]. An obstacle to the failover changes nothing: it can vanish, and an operator can promote despite it.
fn is_fenced(task: &Task) -> bool {
    task.spec.options.write_lease.is_some() && task.unreachable_since.is_some()
}

/// Returns the service of an app, and when an instance becomes ready without any event. The ready instances of `before` have settled.
fn service_of(
    state: &ClusterState,
    record: &AppRecord,
    before: Option<&Service>,
    now: Timestamp,
) -> (Service, Option<Timestamp>) {
    let app = &record.app;
    let mut service = Service { definition: ServiceDefinition::of(app), instances: BTreeMap::new() };
    let (mut ready_at, mut unreachable) = (None, Vec::new());
    for instance in state.instances_of_app(&app.id).filter(|instance| instance.has_started()) {
        let task = instance.task();
        let Some(address) = task.address else { continue };
        let is_down = || state.agents.get(&task.agent).is_some_and(|agent| agent.is_down());
        let entry = before.and_then(|service| service.instances.get(&task.id)).filter(|_| task.restarts.is_none());
        let was_ready = entry.is_some_and(|entry| entry.state == InstanceState::Ready);
        let settling = if was_ready { Settling::NONE } else { Settling::for_traffic(app) };
        if let Some(at) = settling.settling_until(instance, now) {
            ready_at = Some(ready_at.map_or(at, |earlier: Timestamp| earlier.min(at)));
        }
        let state = match instance.state() {
            _ if instance.is_being_killed() => InstanceState::Draining,
            TaskState::Killing => InstanceState::Draining,
            _ if is_fenced(task) => InstanceState::NotReady,
            TaskState::Running if settling.is_up(instance, now) => InstanceState::Ready,
            TaskState::Unreachable if instance.passes_checks() && !is_down() && !task.is_shut_down() => {
                unreachable.push(instance.id().clone());
                InstanceState::NotReady
            }
            _ => InstanceState::NotReady,
        };
        let mut entry = instance_of(task, address, host_ports(record, task), state);
        // No host port leads to a port that is not published.
        if let Some((own, network)) = entry.own.as_mut().zip(task.spec.options.network.as_ref()) {
            own.ports = in_present_order(record, task, network.mappings.iter().map(|mapping| mapping.container_port).collect());
        }
        service.instances.insert(instance.id().clone(), entry);
    }
    // If masters cannot reach any instance, they themselves are more likely to be disconnected. Traffic then goes to
    // the instances that were healthy last.
    if !service.instances.values().any(|instance| instance.state == InstanceState::Ready) {
        for task in unreachable {
            service.instances.entry(task).and_modify(|instance| instance.state = InstanceState::Ready);
        }
    }
    withdraw(state, &mut service);
    (service, ready_at)
}

/// Makes the instances on machines that shut down draining. If the app has no other, they stay ready for the tasks that still need them.
fn withdraw(state: &ClusterState, service: &mut Service) {
    let is_stopping = |id: &TaskId| state.tasks.get(id).is_some_and(|task| state.is_stopping(&task.agent));
    let has_other = service.instances.iter().any(|(id, instance)| instance.state == InstanceState::Ready && !is_stopping(id));
    for (_, instance) in service.instances.iter_mut().filter(|(id, _)| is_stopping(id)) {
        if has_other || instance.state != InstanceState::Ready {
            instance.state = InstanceState::Draining;
        }
    }
}

/// Adds what edges need to know of each instance, and the definitions of those that differ from the present one.
fn add_versions(state: &ClusterState, record: &AppRecord, service: &mut Service) {
    let mut definitions: BTreeMap<Timestamp, Option<EarlierDefinition>> = BTreeMap::new();
    for (id, instance) in &mut service.instances {
        let Some(task) = state.tasks.get(id) else { continue };
        instance.closed_ports.clone_from(&task.health.closed_ports);
        instance.is_withdrawn = instance.state == InstanceState::Ready && state.is_stopping(&task.agent);
        let version =
            task.app_version().filter(|version| *version < record.app.last_config_change_at && !task.spec.is_adopted());
        // The history drops a version that was only scaled first. The next one has the same service.
        let Some((&version, own)) = version.and_then(|version| record.versions.range(version..).next()) else { continue };
        let earlier = definitions.entry(version).or_insert_with(|| {
            let definition = Some(ServiceDefinition::of(own)).filter(|definition| *definition != service.definition)?;
            Some(EarlierDefinition { version, definition, same_ports: same_ports(own, &record.app) })
        });
        if earlier.is_some() {
            let entry = instance_as_launched(task, instance.address, instance.state);
            instance.earlier = Some(Box::new(EarlierPorts { version, ports: entry.ports, own: entry.own }));
        }
    }
    service.definition.earlier = definitions.into_values().rev().flatten().collect();
}

/// Set if an app is to have instances, and edges can use none.
fn gap_of(state: &ClusterState, record: &AppRecord, service: &Service) -> Option<Gap> {
    let instances = || service.instances.iter().filter_map(|(id, instance)| Some((state.tasks.get(id)?, instance)));
    let listens = |task: &Task| {
        let closed = &task.health.closed_ports;
        closed.is_empty()
            || routed_ports(&record.app, &task.spec, &task.allocation.ports).iter().any(|port| !closed.contains(port))
    };
    let takes_requests = instances().any(|(task, it)| it.state == InstanceState::Ready && !it.is_withdrawn && listens(task));
    let is_planned = |task: &Task| {
        let is_requested = task.kill.as_ref().is_some_and(|kill| !kill.is_for_health);
        task.unreachable_since.is_none() && (is_requested || state.is_stopping(&task.agent))
    };
    (record.wanted() > 0 && !takes_requests).then(|| Gap {
        is_planned: instances().any(|(task, _)| is_planned(task)),
        follows_stop: follows_stop(state, record),
        failed_at: record.failures.last_at.max(record.old_failures().last_at),
    })
}

/// See [`Gap::follows_stop`].
fn follows_stop(state: &ClusterState, record: &AppRecord) -> bool {
    let tasks = || state.instances_of_app(&record.app.id).map(Instance::task);
    let is_broken =
        |task: &Task| task.verdict() >= Verdict::Failing || (task.unreachable_since.is_some() && !task.is_shut_down());
    let has_stopped = record.ends.last().is_some_and(|end| end.kind == EndKind::Stopped) || tasks().any(Task::is_shut_down);
    has_stopped && !tasks().any(is_broken)
}

/// Gives each draining instance all its host ports. If the app has no service, all its instances are draining.
fn add_closing_ports(state: &ClusterState, app: &AppId, service: &mut Option<Service>) {
    let has_service = service.is_some();
    // A route of a deleted app may have led to an instance without host ports.
    let had_traffic = |task: &&Task| !task.allocation.ports.is_empty() || !state.apps.contains_key(app);
    for task in state.tasks_of_app(app).filter(|task| task.started_at.is_some()).filter(had_traffic) {
        let Some(address) = task.address.filter(|_| !has_service || task.kill.is_some()) else { continue };
        let instances = &mut service.get_or_insert_default().instances;
        let mut ports = instances.remove(&task.id).map_or_else(Vec::new, |instance| instance.ports);
        let known: BTreeSet<u16> = ports.iter().copied().collect();
        ports.extend(task.allocation.ports.iter().filter(|port| !known.contains(port)));
        instances.insert(task.id.clone(), instance_of(task, address, ports, InstanceState::Draining));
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
        let route = |route: &Route| Some(ServiceRoute { route: route.clone(), target: target(app, route).ok()? });
        let routes = app.routes.iter().filter_map(route).collect_vec();
        Self {
            labels: app.labels.clone(),
            ports: app.ports.iter().enumerate().map(port).collect(),
            routes,
            earlier: Vec::new(),
        }
    }
}
