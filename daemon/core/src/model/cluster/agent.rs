//! Agents: the machines that run tasks.

use crate::model::cluster::network::{Addresses, NoAddress, NodeNetwork};
use crate::model::cluster::permissions::Permissions;
use crate::model::frameworks::reservation::{self, Reservation};
use crate::model::ids::AgentId;
use crate::model::tasks::resources::{Allocation, Pool, Pools, Ports, Scalars};
use crate::model::time::{Millis, Timestamp};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// What an agent reports about itself and its machine when it connects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentInfo {
    /// Its id, from its certificate.
    pub id: AgentId,
    /// Its host name.
    pub host: String,
    /// The address at which other machines reach its tasks. Earlier releases do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// The kernel's boot id, which changes with each reboot.
    pub boot_id: String,
    /// The resources that it offers, by the role that they are reserved for.
    pub resources: Pools,
    /// Configured attributes, which constraints refer to.
    pub attributes: BTreeMap<String, String>,
    /// The version of systemd, such as 252.
    pub systemd: u32,
    /// The version of drover.
    pub version: String,
    /// The available cgroup controllers (`cpu`, `memory`, `pids`, `io`, …).
    pub enforces: BTreeSet<String>,
    /// Maximum number of tasks, because systemd gets slower with every unit.
    #[serde(default = "tasks_max_default")]
    pub tasks_max: u32,
    /// The ports among its resources that other programs use.
    #[serde(default, skip_serializing_if = "UsedPorts::is_empty")]
    pub used_ports: UsedPorts,
    /// The rights that tasks can get on this node. `None`: an earlier release, which grants all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permissions: Option<Permissions>,
    /// Whether it supports health checks; earlier releases do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_checks: bool,
    /// Whether it is configured as an edge, which routes traffic to the [services](crate::decide::services). That grants nothing
    /// without [`Agent::may_be_edge`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_edge: bool,
    /// Whether it can fetch paths of the Nix store. `None`: an earlier release, which accepts all tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_nix: Option<bool>,
    /// Whether it supports tasks of registered frameworks; earlier releases do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_framework_tasks: bool,
    /// Whether tasks can use [persistent volumes](crate::model::frameworks::reservation::Volume) there; earlier releases ignore them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub supports_volumes: bool,
    /// Whether it runs executors of frameworks; earlier releases do not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_executors: bool,
    /// Whether it passes task groups to executors; earlier releases would pass each task alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_executor_groups: bool,
    /// Whether it runs tasks with [images](crate::model::tasks::image).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub runs_images: bool,
    /// Whether it supports the [options of containers](crate::model::tasks::container); earlier releases ignore them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub supports_container_options: bool,
    /// Whether it can connect containers to a bridge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_bridge: bool,
    /// How many containers that bridge takes, if these are fewer than `tasks_max`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bridge_addresses: Option<u32>,
    /// The names of its newer [abilities](crate::model::cluster::ability). Masters keep those that they do not know.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub abilities: BTreeSet<String>,
    /// The keys of the cluster's [settings](crate::model::cluster::settings) that its own configuration sets.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_settings: BTreeSet<String>,
    /// Set if it can connect tasks to the cluster network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NodeNetwork>,
    /// Whether its machine shuts down. Its tasks stop when edges send them no more requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopping: bool,
}

impl AgentInfo {
    /// An agent without resources and abilities.
    pub fn new(id: AgentId, host: String) -> Self {
        Self {
            id,
            host,
            address: None,
            boot_id: "boot".into(),
            resources: unreserved(Scalars::default(), Ports::default()),
            attributes: BTreeMap::new(),
            systemd: 252,
            version: "0".into(),
            enforces: BTreeSet::new(),
            tasks_max: TASKS_MAX,
            used_ports: UsedPorts::default(),
            permissions: None,
            runs_checks: false,
            is_edge: false,
            has_nix: None,
            runs_framework_tasks: false,
            supports_volumes: false,
            runs_executors: false,
            runs_executor_groups: false,
            runs_images: false,
            supports_container_options: false,
            has_bridge: false,
            bridge_addresses: None,
            abilities: BTreeSet::new(),
            own_settings: BTreeSet::new(),
            network: None,
            is_stopping: false,
        }
    }
}

/// Ports on which programs listen that are not tasks of drover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedPorts {
    /// TCP ports.
    #[serde(default)]
    pub tcp: Ports,
    /// UDP ports.
    #[serde(default)]
    pub udp: Ports,
}

impl UsedPorts {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.tcp.is_empty() && self.udp.is_empty()
    }
}

/// Default of [`AgentInfo::tasks_max`]. With this number of units, systemd's daemon-reload and starts are still fast.
pub const TASKS_MAX: u32 = 1500;

fn tasks_max_default() -> u32 {
    TASKS_MAX
}

/// Maximum number of attributes of a node.
pub const ATTRIBUTES_MAX: usize = 100;

/// Maximum length of the name and of the value of an attribute, in bytes.
pub const ATTRIBUTE_BYTES_MAX: usize = 1024;

/// Maximum length of a host name in DNS and in an agent's certificate, in bytes.
pub const HOST_BYTES_MAX: usize = 253;

/// Whether an agent is connected, and since when it is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reachability {
    /// It is reachable.
    Up,
    /// It has not sent a message for too long. The time is when it was marked unreachable.
    Unreachable(Timestamp),
    /// The agent announced at this time that its daemon stops. Its tasks keep running, and count as running for
    /// [`Agent::absence`].
    Absent(Timestamp),
    /// The agent announced at this time that it stops together with its tasks, usually because the machine is shut down.
    Down(Timestamp),
}

impl Reachability {
    /// Since when it is not reachable.
    pub fn since(self) -> Option<Timestamp> {
        match self {
            Self::Up => None,
            Self::Unreachable(since) | Self::Absent(since) | Self::Down(since) => Some(since),
        }
    }
}

/// Maximum of [`Agent::absence`]. Longer requests are reduced to it.
pub const ABSENCE_MAX: Millis = Millis::from_secs(7 * 86_400);

/// An admitted agent in the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// The last information that it sent. Shared, because each launch makes a new copy of this record.
    pub info: Arc<AgentInfo>,
    /// Whether it is reachable.
    pub reachability: Reachability,
    /// Extra time before it is marked unreachable, because it has announced that it stops. Zero after it has reconnected.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub absence: Millis,
    /// Version of its assignment. Increases with each change, and never decreases.
    pub generation: u64,
    /// When it was first admitted.
    pub admitted_at: Timestamp,
    /// Set while nothing is launched on it, because an operator has requested that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cordon: Option<Box<Cordon>>,
    /// Its dynamic reservations by their number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reservations: BTreeMap<u32, Reservation>,
    /// Its subnet of the cluster network, once it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Arc<Addresses>>,
    /// Whether it may be an edge. `None`: it was never admitted, and no administrator has ruled that out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub may_be_edge: Option<bool>,
    /// Set if the agent is in Mesos' maintenance schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Box<Maintenance>>,
}

/// An operator has requested that nothing is launched on an agent (Mesos: deactivated).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cordon {
    /// Since when.
    pub since: Timestamp,
    /// Set if its tasks are to be moved to other agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Drain>,
}

/// The entry of an agent in Mesos' maintenance schedule. Clients read it back as they have sent it. During its window, the agent only gets
/// the tasks and volumes that fit on no other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    /// The name by which the client knows the machine.
    pub hostname: Option<String>,
    /// The address by which it does.
    pub ip: Option<String>,
    /// The start of the window, since 1970.
    pub start_nanos: i64,
    /// Its length. `None`: it has no end.
    pub duration_nanos: Option<i64>,
}

/// The tasks of an agent are moved to other agents (Mesos: draining).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    /// Since when. The agent may have been cordoned for longer.
    pub since: Timestamp,
    /// When the tasks are killed that are still on the agent.
    pub deadline: Timestamp,
}

impl Maintenance {
    /// The start of the window.
    pub fn start(&self) -> Timestamp {
        Timestamp(self.start_nanos / 1_000_000)
    }

    /// Its end, if it has one.
    pub fn end(&self) -> Option<Timestamp> {
        self.duration_nanos.map(|nanos| Timestamp(self.start().0 + nanos / 1_000_000))
    }

    /// Whether the window has passed.
    pub fn is_over(&self, now: Timestamp) -> bool {
        self.end().is_some_and(|end| end <= now)
    }
}

impl Agent {
    /// Whether its window of maintenance has begun and is not over.
    pub fn is_in_maintenance(&self, now: Timestamp) -> bool {
        self.maintenance.as_ref().is_some_and(|window| window.start() <= now && !window.is_over(now))
    }

    /// Whether it is reachable.
    pub fn is_up(&self) -> bool {
        self.reachability == Reachability::Up
    }

    /// Whether tasks can be launched on it: it is reachable and not cordoned.
    pub fn is_schedulable(&self) -> bool {
        self.is_up() && self.cordon.is_none()
    }

    /// Set while its tasks are moved to other agents, and afterwards until it is resumed.
    pub fn drain(&self) -> Option<Drain> {
        self.cordon.as_ref().and_then(|cordon| cordon.drain)
    }

    /// Whether its tasks count as running: it is reachable, or its announced absence has not expired.
    pub fn tasks_count_as_running(&self) -> bool {
        matches!(self.reachability, Reachability::Up | Reachability::Absent(_))
    }

    /// Whether it stopped together with its tasks.
    pub fn is_down(&self) -> bool {
        matches!(self.reachability, Reachability::Down(_))
    }

    /// How many more tasks it accepts if it has `tasks` already.
    pub fn free_task_count(&self, tasks: usize) -> u32 {
        self.info.tasks_max.saturating_sub(u32::try_from(tasks).unwrap_or(u32::MAX))
    }

    /// Why one more task cannot get an address of the cluster network on it. `None` too if it lacks the ability.
    pub fn no_address(&self) -> Option<NoAddress> {
        match (&self.info.network.as_ref()?.problem, &self.addresses) {
            (Some(problem), _) => Some(NoAddress::Problem(problem.clone())),
            (None, None) => Some(NoAddress::NoSubnet),
            (None, Some(addresses)) => (addresses.free_count() == 0).then_some(NoAddress::SubnetFull(addresses.subnet)),
        }
    }

    /// How many more tasks get an address of the cluster network on it.
    pub fn free_address_count(&self) -> u32 {
        self.addresses.as_ref().map_or(0, |addresses| addresses.free_count())
    }

    /// Its resources by pool: those that it reports, with its dynamic reservations.
    pub fn pools(&self) -> Cow<'_, Pools> {
        if self.reservations.is_empty() {
            return Cow::Borrowed(&self.info.resources);
        }
        let mut pools = self.info.resources.clone();
        reservation::divide(&mut pools, &self.reservations);
        Cow::Owned(pools)
    }

    /// Its resources without those that are allocated.
    pub fn free<'a>(&self, allocated: impl IntoIterator<Item = &'a Allocation>) -> Pools {
        let mut free = self.pools().into_owned();
        let missing =
            allocated.into_iter().fold(Scalars::default(), |missing, allocation| missing.plus(&free.subtract(allocation)));
        // An agent that has registered again with fewer resources may have tasks without resources of their own. They use what
        // is reserved. Releases without dynamic reservations did not take that into account, and had no custom resources.
        free.reduce(if self.reservations.is_empty() { Scalars { custom: missing.custom, ..Scalars::ZERO } } else { missing });
        free
    }

    /// The value of a constraint's field: the host name for `hostname` and `@hostname`, else an attribute.
    pub fn attribute(&self, field: &str) -> Option<&str> {
        match field {
            "hostname" | "@hostname" => Some(&self.info.host),
            "@region" => self.info.attributes.get("region").map(String::as_str),
            "@zone" => self.info.attributes.get("zone").map(String::as_str),
            _ => self.info.attributes.get(field).map(String::as_str),
        }
    }

    /// Whether [the value](Agent::attribute) of `field` passes `test`. For `hostname`, the node's address may pass it instead,
    /// because Mesos agents often use their address as host name.
    pub fn has(&self, field: &str, test: impl Fn(&str) -> bool) -> bool {
        let address = self.info.address.filter(|_| matches!(field, "hostname" | "@hostname"));
        self.attribute(field).is_some_and(&test) || address.is_some_and(|address| test(&address.to_string()))
    }
}

/// Resources without reservations.
pub fn unreserved(scalars: Scalars, ports: Ports) -> Pools {
    let pool = Pool::unreserved();
    Pools {
        scalars: [(pool.clone(), scalars)].into_iter().collect(),
        ports: [(pool, ports)].into_iter().collect(),
        ..Pools::default()
    }
}

/// An agent without resources, for tests. Its id is its host name.
#[cfg(test)]
pub(crate) fn test_agent(host: &str) -> AgentInfo {
    AgentInfo {
        resources: unreserved(Scalars::default(), Ports::default()),
        tasks_max: 1000,
        runs_checks: true,
        ..AgentInfo::new(AgentId::new(host), host.to_owned())
    }
}
