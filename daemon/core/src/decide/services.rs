//! Service discovery: the address of each app's instances, and the nodes. This is the only source for edges (HAProxy),
//! DNS, the [cluster network](crate::model::cluster::network) and everything else that routes traffic to tasks.
//!
//! ```text
//! ClusterState ──Tracker──▶ Services and each ServiceChange ──the agent's session──▶ Services on an edge ──▶ HAProxy, DNS
//! ```
//!
//! The leader derives the services from apps, tasks, their health and the addresses that agents report. Edges have a
//! copy and receive the changes. An edge that has lost the leader continues with its copy. So does each other node, which in a large
//! cluster only has a [selection](Selection).
//!
//! Agents and clients of earlier releases ignore what concerns the cluster network. They see each instance at its node's address,
//! with its published ports.

use crate::model::apps::rollout::Requests;
use crate::model::apps::route::Route;
use crate::model::cluster::certificate::CertificateReport;
use crate::model::cluster::network::{NetworkSettings, Scope, Subnet, is_public};
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::table::Table;
use crate::model::time::Timestamp;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

mod circles;
mod holds;
pub mod labels;
mod part;
mod parts;
mod ports;
mod reroutes;
mod resolv_conf;
mod routes;
mod routing_error;
mod selection;
mod topic;
mod tracker;
mod versions;

pub use circles::Holdings;
pub use holds::{HOLD_MAX, Holds};
pub use part::Part;
pub use parts::Parts;
pub(crate) use ports::kept_service_ports;
pub use ports::{host_ports, renamed_port};
pub use resolv_conf::resolv_conf;
pub(crate) use routes::routed_port;
pub use routes::{certified_hosts, route_errors, routed_ports};
pub use routing_error::{RoutingError, Tolerance};
pub use selection::{Interest, Inventory, Selection};
pub use topic::{Topic, dns_name, mesos_label, node_name};
pub use tracker::{ChangedObjects, Tracker};
pub use versions::{Served, Way, Ways, served};

/// All services of the cluster. Clones share unchanged parts, so cloning and comparing them is cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Services {
    /// All apps. A deleted one stays, with an empty definition, until its instances have terminated.
    pub apps: BTreeMap<AppId, Arc<Service>>,
    /// All nodes that have reported an address. A partial copy only has all if it [covers](Self::covers) [`Topic::nodes`].
    #[serde(default)]
    pub nodes: Arc<BTreeMap<AgentId, ServiceNode>>,
    /// Address of the leading master. Each node determines it itself; masters do not send it.
    #[serde(default)]
    pub leader: Option<IpAddr>,
    /// The settings of the cluster network, once it is in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkSettings>,
    /// The subnet of the node that has this copy. `None`: it is not on the cluster network, and cannot reach the addresses there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<Subnet>,
    /// All tasks on the cluster network, of apps, jobs and frameworks, from their launch until they have terminated.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub addresses: Table<TaskId, TaskAddress>,
    /// What the names of `apps` give besides their instances.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub names: Table<AppId, AppName>,
    /// The thumbprint of the cluster's ACME account, with which edges respond to challenges. Only edges get it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thumbprint: Option<String>,
    /// The host names for which the cluster orders certificates, with the version of the certificate; 0 until there is one. Only
    /// edges get them.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub certificates: Table<String, u64>,
    /// The apps that are to have instances, and have none that takes requests. Only edges get them.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub gaps: Table<AppId, Gap>,
    /// Whether this copy only has what its node uses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
    /// The topics for which its node has asked, and the lists of nodes that it needs. Each says whether the cluster has anything for it,
    /// and the copy is complete for them.
    #[serde(default, skip_serializing_if = "Table::is_empty")]
    pub topics: Table<Topic, bool>,
}

/// Why no instance of an app takes requests. Edges derive their [`Holds`] from it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Gap {
    /// Whether an instance is being stopped on purpose.
    pub is_planned: bool,
    /// Whether the last instance was stopped on purpose, and nothing has failed since. This is for an edge that has missed the stop.
    pub follows_stop: bool,
    /// When an instance of the app has last failed.
    pub failed_at: Timestamp,
}

/// A task on the cluster network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TaskAddress {
    /// Its address.
    pub address: Ipv4Addr,
    /// What it belongs to.
    pub scope: Scope,
    /// Who [may reach](Scope::may_reach) it besides its zone, according to the present definition of its app or job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reachable_from: Vec<Scope>,
    /// Whether it is an instance of the app that `scope` names.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_instance: bool,
    /// The [number](crate::model::apps::instance::Instance::number) of that instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
}

/// What the names of an app give besides its instances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AppName {
    /// [Its own address](crate::state::ClusterState::app_addresses).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
    /// Whether that address leads to the nodes of its instances, because it is not on the cluster network. Every task reaches those.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_on_nodes: bool,
    /// Whether its name gives that address also while instances are ready.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_stable: bool,
    /// Whether it is to have at most one instance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_single: bool,
    /// How many instances it is to have, if they have numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub numbered: Option<u32>,
    /// Its [further names](crate::model::apps::app::App::aliases).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<AppId>,
    /// As in [`TaskAddress`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reachable_from: Vec<Scope>,
    /// Its instances outside the cluster network that were launched and have not started; at most [`STARTING_MAX`]. Each has the address
    /// of its node, and its number.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub starting: Vec<(IpAddr, Option<u32>)>,
    /// The ports of a deleted app. Its service has none, so that edges release them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub last_ports: Vec<ServicePort>,
}

/// Maximum length of [`AppName::starting`].
pub const STARTING_MAX: usize = 32;

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceNode {
    /// Its host name.
    pub name: String,
    /// Address at which others reach it.
    pub address: IpAddr,
    /// Whether it is an edge, whose HAProxy routes traffic to apps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_edge: bool,
    /// Whether its HAProxy is down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_down: bool,
    /// Set once it is on the cluster network: it has a subnet, and a key if the transport needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<NetworkPeer>,
}

/// What other nodes need to reach the tasks of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPeer {
    /// Its subnet.
    pub subnet: Subnet,
    /// Its WireGuard key in base64. Always set with that transport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Where its WireGuard is reached, if not at the node's address and the network's port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<SocketAddr>,
    /// Whether the masters cannot reach it, or it has shut down. Other nodes then test whether they reach its tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unreachable: bool,
}

/// The service of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    /// The part from the app's definition.
    pub definition: ServiceDefinition,
    /// All instances that have an address, whatever their state.
    pub instances: BTreeMap<TaskId, ServiceInstance>,
}

/// The part of an app's definition that concerns its service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceDefinition {
    /// The app's labels. Those starting with `HAPROXY_` are marathon-lb's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Its ports, in the order of the app's definition.
    pub ports: Vec<ServicePort>,
    /// Its routes, in the order of the app's definition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<ServiceRoute>,
    /// The other definitions of which instances run, the newest first. Only edges get them, and [serve](served) them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierDefinition>,
}

/// The service of an earlier version of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EarlierDefinition {
    /// The version.
    pub version: Timestamp,
    /// Its labels, ports and routes.
    pub definition: ServiceDefinition,
    /// For each port of the present definition, the index of the same port in this one.
    pub same_ports: Vec<Option<usize>>,
}

/// A route of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRoute {
    /// The route, as in the app's definition.
    pub route: Route,
    /// The port to which it leads.
    pub target: Target,
}

/// A port of an instance; see [`ServiceInstance::socket`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// The declared port with this index.
    Declared(usize),
    /// The port with this number in the instance's network.
    Number(u16),
}

/// A port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServicePort {
    /// The service port: unique in the cluster and the same for all instances. Edges listen on it.
    pub port: u16,
    /// Its name, unique within the app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether it is for TCP.
    pub tcp: bool,
    /// Whether it is for UDP.
    pub udp: bool,
    /// Whether an HTTP health check uses this port. Edges then treat it as HTTP unless a label overrides that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_http_check: bool,
    /// The port's labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
}

/// An instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceInstance {
    /// The address of its node.
    pub address: IpAddr,
    /// Its host ports, in the order of [`ServiceDefinition::ports`]. 0 if it does not have the port, because it runs
    /// another version. [Edges](Tracker::for_edges) also get the remaining host ports of a draining instance, at the end.
    pub ports: Vec<u16>,
    /// Whether it receives traffic.
    pub state: InstanceState,
    /// Set if it is not in its node's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<OwnNetwork>,
    /// Its [number](crate::model::apps::instance::Instance::number).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// Set if it has one of the [earlier definitions](ServiceDefinition::earlier). Only edges get that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Box<EarlierPorts>>,
    /// Takes the place of `earlier` if the leader or the edge is of 0.2.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reroutes: Vec<Reroute>,
    /// Its [closed ports](crate::model::tasks::health::Health::closed_ports). Only edges get them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub closed_ports: Vec<u16>,
    /// Whether edges treat it as draining although it is ready: its node shuts down, and other tasks may need it to finish their requests.
    /// Only edges get that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_withdrawn: bool,
    /// Whether edges report its [requests](EdgeReport::requests). Only edges get that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counted: bool,
    /// Whether edges and routers also close its open connections. It has a [write lease](crate::model::volumes::write_lease) and its node
    /// is unreachable, so a failover would lose what it confirms now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_fenced: bool,
}

/// The ports of an instance in the order of its own version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierPorts {
    /// See [`EarlierDefinition::version`].
    pub version: Timestamp,
    /// As [`ServiceInstance::ports`].
    pub ports: Vec<u16>,
    /// As [`ServiceInstance::own`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<OwnNetwork>,
}

/// What an edge does with a target for an instance of an earlier version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reroute {
    /// The target in the definition.
    pub target: Target,
    /// The port in the instance's network to which its own version has led these routes. 0: it gets no traffic for this target, because
    /// it speaks another protocol.
    pub port: u16,
}

/// The network of an instance that has its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnNetwork {
    /// Its address, if it is on the cluster network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
    /// For each of [`ServiceInstance::ports`], the port to which it leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
}

/// The responses that an edge has sent for an app, as one process of its HAProxy has counted them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCounter {
    /// The id of that process.
    pub process: u32,
    /// All responses.
    pub total: u64,
    /// Those with a status of 5xx.
    pub failed: u64,
}

/// Whether an instance receives traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum InstanceState {
    /// It is running, healthy and ready.
    Ready,
    /// It is about to be stopped. It gets no new connections; existing ones may finish.
    #[serde(rename = "leaving")]
    Draining,
    /// It is starting, or a check fails. It gets no traffic. This also stands for states that a later release adds.
    #[serde(other)]
    NotReady,
}

/// A change of [`Services`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum ServiceChange {
    /// An app was added or changed. Its instances are kept.
    Define {
        /// The app.
        app: AppId,
        /// The new definition.
        definition: ServiceDefinition,
    },
    /// An app was removed with all its instances.
    Remove {
        /// The app.
        app: AppId,
    },
    /// An instance was added or changed.
    SetInstance {
        /// Its app.
        app: AppId,
        /// Its task.
        task: TaskId,
        /// Its new state.
        instance: ServiceInstance,
    },
    /// An instance was removed.
    RemoveInstance {
        /// Its app.
        app: AppId,
        /// Its task.
        task: TaskId,
    },
    /// A node was added or changed.
    SetNode {
        /// The node's agent.
        agent: AgentId,
        /// Its new state.
        node: ServiceNode,
    },
    /// A node was removed.
    RemoveNode {
        /// The node's agent.
        agent: AgentId,
    },
    /// The settings of the cluster network have changed.
    SetNetwork {
        /// See [`Services::network`].
        settings: Option<NetworkSettings>,
    },
    /// The subnet of the receiver has changed. No other node gets this.
    SetSubnet {
        /// See [`Services::subnet`].
        subnet: Option<Subnet>,
    },
    /// A task on the cluster network was launched, has changed or has terminated.
    SetAddress {
        /// The task.
        task: TaskId,
        /// `None`: it has terminated.
        address: Option<TaskAddress>,
    },
    /// An entry of [`Services::names`] has changed.
    SetName {
        /// The app.
        app: AppId,
        /// `None`: it was removed.
        name: Option<AppName>,
    },
    /// An entry of [`Services::gaps`] has changed.
    SetGap {
        /// The app.
        app: AppId,
        /// `None`: it was removed.
        gap: Option<Gap>,
    },
    /// The ACME account has changed.
    SetThumbprint {
        /// See [`Services::thumbprint`].
        thumbprint: Option<String>,
    },
    /// A host name was added, has another certificate or was removed.
    SetCertificate {
        /// The host name.
        host: String,
        /// See [`Services::certificates`]. `None`: it was removed.
        version: Option<u64>,
    },
    /// The receiver gets only what it uses from now on, or everything.
    SetPartial {
        /// See [`Services::is_partial`].
        is_partial: bool,
    },
    /// An entry of the receiver's [`Services::topics`] has changed.
    SetTopic {
        /// The topic.
        topic: Topic,
        /// `None`: the receiver no longer asks for it.
        exists: Option<bool>,
    },
    /// Parts of the receiver's [`Inventory`] are outdated or unused.
    RemoveParts {
        /// Their names.
        parts: BTreeSet<Part>,
    },
    /// A change that a later release has added. It is ignored.
    #[serde(other)]
    Unknown,
}

/// A revision of the services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServicesRevision {
    /// Increases with each change, also across changes of the leader. 0: read from disk, not yet confirmed by a leader.
    pub number: u64,
    /// The services.
    pub services: Arc<Services>,
}

impl ServicesRevision {
    /// Whether the services come from a leader. Otherwise they were read from disk and may be outdated.
    pub fn is_confirmed(&self) -> bool {
        self.number > 0
    }
}

/// What an edge reports to the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EdgeReport {
    /// Its HAProxy uses the instances of this revision or of a later one. New apps may still wait for a reload.
    pub revision: u64,
    /// Instances that are [draining](InstanceState::Draining) and have no more connections on this edge.
    #[serde(default, rename = "idle", skip_serializing_if = "BTreeSet::is_empty")]
    pub drained: BTreeSet<TaskId>,
    /// The requests to each [counted](ServiceInstance::is_counted) instance, and to the last ones that were counted; at most [`COUNTED_MAX`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<TaskId, Requests>,
    /// Errors of apps that this edge does not serve or not as configured; at most [`APPS_WITH_ERRORS_MAX`].
    #[serde(default, rename = "faults", skip_serializing_if = "BTreeMap::is_empty")]
    pub routing_errors: BTreeMap<AppId, Vec<RoutingError>>,
    /// The ports of routes on which no ready instance accepts its connections; at most [`APPS_WITH_ERRORS_MAX`] apps.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub closed_routes: BTreeMap<AppId, BTreeSet<Target>>,
    /// The apps with a route of which it will know that within seconds; as many at most.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unchecked_routes: BTreeSet<AppId>,
    /// The groups of apps (`HAPROXY_GROUP`) that it serves. `None`: all, or the edge does not report it.
    #[serde(default, rename = "groups", skip_serializing_if = "Option::is_none")]
    pub haproxy_groups: Option<BTreeSet<String>>,
    /// Its ports for host names. `None`: the edge does not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ports: Option<WebPorts>,
    /// Whether its HAProxy is down, so that it has no connections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_down: bool,
    /// Why it is stuck: a reload has failed, or it has not applied the newest services for long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The challenges to which it responds, and the certificates of its operator. `None`: it is of a release without ACME.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<CertificateReport>,
}

/// The ports on which an edge serves host names. `None`: it is off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebPorts {
    /// For plain HTTP.
    pub http: Option<u16>,
    /// For HTTPS.
    pub https: Option<u16>,
}

/// Maximum number of instances whose requests an edge counts.
pub const COUNTED_MAX: usize = 2000;

/// Maximum number of apps whose errors an edge reports, in the order of their ids.
pub const APPS_WITH_ERRORS_MAX: usize = 100;

impl Services {
    /// Returns the changes that lead to `next`, in an order in which they can be applied.
    pub fn changes_to(&self, next: &Self) -> Vec<ServiceChange> {
        let apps: BTreeSet<&AppId> = self.apps.keys().chain(next.apps.keys()).collect();
        let apps = apps.into_iter().flat_map(|app| Service::changes(app, self.apps.get(app), next.apps.get(app)));
        let nodes: BTreeSet<&AgentId> = self.nodes.keys().chain(next.nodes.keys()).collect();
        let nodes = nodes.into_iter().filter_map(|id| ServiceNode::change(id, self.nodes.get(id), next.nodes.get(id)));
        let mut changes: Vec<ServiceChange> = apps.chain(nodes).collect_vec();
        changes.extend((self.network != next.network).then_some(ServiceChange::SetNetwork { settings: next.network }));
        changes.extend((self.subnet != next.subnet).then_some(ServiceChange::SetSubnet { subnet: next.subnet }));
        for (task, _, address) in next.addresses.changes_since(&self.addresses) {
            changes.push(ServiceChange::SetAddress { task: task.clone(), address: address.cloned() });
        }
        for (app, _, name) in next.names.changes_since(&self.names) {
            changes.push(ServiceChange::SetName { app: app.clone(), name: name.cloned() });
        }
        for (app, _, gap) in next.gaps.changes_since(&self.gaps) {
            changes.push(ServiceChange::SetGap { app: app.clone(), gap: gap.copied() });
        }
        if self.thumbprint != next.thumbprint {
            changes.push(ServiceChange::SetThumbprint { thumbprint: next.thumbprint.clone() });
        }
        for (host, _, version) in next.certificates.changes_since(&self.certificates) {
            changes.push(ServiceChange::SetCertificate { host: host.clone(), version: version.copied() });
        }
        changes
            .extend((self.is_partial != next.is_partial).then_some(ServiceChange::SetPartial { is_partial: next.is_partial }));
        for (topic, _, exists) in next.topics.changes_since(&self.topics) {
            changes.push(ServiceChange::SetTopic { topic: topic.clone(), exists: exists.copied() });
        }
        changes
    }

    /// Whether the cluster has nothing for this topic that the copy lacks.
    pub fn covers(&self, topic: &Topic) -> bool {
        !self.is_partial || self.topics.contains_key(topic)
    }

    /// Applies a change. Has no effect if its app or instance does not exist.
    pub fn apply(&mut self, change: ServiceChange) {
        match change {
            ServiceChange::Define { app, definition } => {
                Arc::make_mut(self.apps.entry(app).or_default()).definition = definition;
            }
            ServiceChange::Remove { app } => drop(self.apps.remove(&app)),
            ServiceChange::SetInstance { app, task, instance } => {
                if let Some(service) = self.apps.get_mut(&app) {
                    Arc::make_mut(service).instances.insert(task, instance);
                }
            }
            ServiceChange::RemoveInstance { app, task } => {
                if let Some(service) = self.apps.get_mut(&app) {
                    Arc::make_mut(service).instances.remove(&task);
                }
            }
            ServiceChange::SetNode { agent, node } => drop(Arc::make_mut(&mut self.nodes).insert(agent, node)),
            ServiceChange::RemoveNode { agent } => drop(Arc::make_mut(&mut self.nodes).remove(&agent)),
            ServiceChange::SetNetwork { settings } => self.network = settings,
            ServiceChange::SetSubnet { subnet } => self.subnet = subnet,
            ServiceChange::SetAddress { task, address: Some(address) } => drop(self.addresses.insert(task, address)),
            ServiceChange::SetAddress { task, address: None } => drop(self.addresses.remove(&task)),
            ServiceChange::SetName { app, name: Some(name) } => drop(self.names.insert(app, name)),
            ServiceChange::SetName { app, name: None } => drop(self.names.remove(&app)),
            ServiceChange::SetGap { app, gap: Some(gap) } => drop(self.gaps.insert(app, gap)),
            ServiceChange::SetGap { app, gap: None } => drop(self.gaps.remove(&app)),
            ServiceChange::SetThumbprint { thumbprint } => self.thumbprint = thumbprint,
            ServiceChange::SetCertificate { host, version: Some(version) } => drop(self.certificates.insert(host, version)),
            ServiceChange::SetCertificate { host, version: None } => drop(self.certificates.remove(&host)),
            ServiceChange::SetPartial { is_partial } => self.is_partial = is_partial,
            ServiceChange::SetTopic { topic, exists: Some(exists) } => drop(self.topics.insert(topic, exists)),
            ServiceChange::SetTopic { topic, exists: None } => drop(self.topics.remove(&topic)),
            ServiceChange::RemoveParts { parts } => self.remove_parts(&parts),
            ServiceChange::Unknown => {}
        }
    }
}

impl ServiceNode {
    /// Its public addresses of IPv4, also that in front of a NAT. They do not count as the internet for `egress`.
    pub fn public_addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        let endpoint = self.peer.as_ref().and_then(|peer| peer.endpoint).map(|endpoint| endpoint.ip());
        [self.address].into_iter().chain(endpoint).filter_map(|address| match address {
            IpAddr::V4(address) => is_public(address).then_some(address),
            IpAddr::V6(_) => None,
        })
    }
}

impl ServiceChange {
    /// The app whose service it changes.
    pub fn app(&self) -> Option<&AppId> {
        match self {
            Self::Define { app, .. }
            | Self::Remove { app }
            | Self::SetInstance { app, .. }
            | Self::RemoveInstance { app, .. } => Some(app),
            _ => None,
        }
    }
}

impl ServiceInstance {
    /// An instance in its node's network.
    pub fn new(address: IpAddr, ports: Vec<u16>, state: InstanceState) -> Self {
        Self {
            address,
            ports,
            state,
            own: None,
            number: None,
            earlier: None,
            reroutes: Vec::new(),
            closed_ports: Vec::new(),
            is_withdrawn: false,
            is_counted: false,
            is_fenced: false,
        }
    }

    /// Its address on the cluster network, if it is on that.
    pub fn cluster_address(&self) -> Option<Ipv4Addr> {
        self.own.as_ref()?.address
    }

    /// Whether edges send it no new requests, and report when it has none left.
    pub fn is_leaving_edges(&self) -> bool {
        self.state == InstanceState::Draining || self.is_withdrawn
    }

    /// Whether edges send requests to a port of its own version.
    pub fn takes_requests(&self, target: Target) -> bool {
        let is_closed = || self.socket_for_edge(target, true).is_some_and(|at| self.closed_ports.contains(&at.port()));
        self.state == InstanceState::Ready && !self.is_withdrawn && !is_closed()
    }

    /// The port that its [`Self::reroutes`] give for the target of a route or a service port. `None`: it does not take these requests.
    pub fn rerouted(&self, target: Target, is_route: bool) -> Option<Target> {
        match self.reroutes.iter().find(|reroute| reroute.target == target).map(|reroute| reroute.port) {
            Some(0) => None,
            Some(port) if is_route => Some(Target::Number(port)),
            _ => Some(target),
        }
    }

    /// As [`Self::socket`], for a port of its own version.
    pub fn socket_for_edge(&self, target: Target, is_on_network: bool) -> Option<SocketAddr> {
        match self.earlier.as_deref() {
            Some(EarlierPorts { ports, own, .. }) => self.socket_among(ports, own.as_ref(), target, is_on_network),
            None => self.socket(target, is_on_network),
        }
    }

    /// The addresses of all ports and routes that its version has in `definition`.
    pub fn sockets_for_edge(&self, definition: &ServiceDefinition, is_on_network: bool) -> impl Iterator<Item = SocketAddr> {
        let version = self.earlier.as_ref().map(|earlier| earlier.version);
        let own = definition.earlier.iter().find(|it| Some(it.version) == version).map_or(definition, |it| &it.definition);
        let routed = own.routes.iter().filter_map(|route| self.rerouted(route.target, true));
        let targets = (0..own.ports.len()).map(Target::Declared).chain(routed);
        targets.filter_map(move |target| self.socket_for_edge(target, is_on_network))
    }

    /// Where a client reaches one of its ports. A client that `is_on_network` ([`Services::subnet`]) uses the address on the cluster
    /// network, and others use the published port. `None`: the instance lacks the port, or has not published it.
    pub fn socket(&self, target: Target, is_on_network: bool) -> Option<SocketAddr> {
        self.socket_among(&self.ports, self.own.as_ref(), target, is_on_network)
    }

    fn socket_among(&self, ports: &[u16], own: Option<&OwnNetwork>, target: Target, is_on_network: bool) -> Option<SocketAddr> {
        let direct = self.cluster_address().filter(|_| is_on_network).map(IpAddr::from);
        let port = match (target, own) {
            (Target::Declared(index), Some(own)) if direct.is_some() => *own.ports.get(index)?,
            (Target::Declared(index), _) => *ports.get(index)?,
            (Target::Number(number), Some(own)) if direct.is_none() => {
                *ports.get(own.ports.iter().position(|port| *port == number)?)?
            }
            (Target::Number(number), _) => number,
        };
        (port != 0).then(|| SocketAddr::new(direct.unwrap_or(self.address), port))
    }
}

impl ServiceNode {
    /// Returns the change from one state of a node to the next.
    fn change(agent: &AgentId, before: Option<&Self>, after: Option<&Self>) -> Option<ServiceChange> {
        let agent = agent.clone();
        (before != after).then(|| match after {
            Some(node) => ServiceChange::SetNode { agent, node: node.clone() },
            None => ServiceChange::RemoveNode { agent },
        })
    }
}

impl Service {
    /// Returns the changes from one state of an app's service to the next, in an order in which they can be applied.
    fn changes(app: &AppId, before: Option<&Arc<Self>>, after: Option<&Arc<Self>>) -> Vec<ServiceChange> {
        if before == after {
            return Vec::new();
        }
        let Some(after) = after else {
            return before.map(|_| ServiceChange::Remove { app: app.clone() }).into_iter().collect();
        };
        let mut changes = Vec::new();
        if before.is_none_or(|before| before.definition != after.definition) {
            changes.push(ServiceChange::Define { app: app.clone(), definition: after.definition.clone() });
        }
        let instances = before.map(|before| &before.instances);
        let gone = instances.into_iter().flatten().filter(|(task, _)| !after.instances.contains_key(*task));
        changes.extend(gone.map(|(task, _)| ServiceChange::RemoveInstance { app: app.clone(), task: task.clone() }));
        let is_new = |task: &TaskId, instance| instances.and_then(|instances| instances.get(task)) != Some(instance);
        let changed = after.instances.iter().filter(|(task, instance)| is_new(task, instance));
        changes.extend(changed.map(|(task, instance)| ServiceChange::SetInstance {
            app: app.clone(),
            task: task.clone(),
            instance: instance.clone(),
        }));
        changes
    }
}
