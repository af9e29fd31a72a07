//! Whether an agent can take a task, with every reason why not, and which agent takes it best.

use crate::decide::data_nodes::DataNodes;
use crate::decide::released_ports::ReleasedPorts;
use crate::decide::service_places::ServicePlaces;
use crate::decide::volume_places::VolumePlaces;
use crate::model::apps::app::{App, Failures, PortDefinition};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::NoAddress;
use crate::model::cluster::permissions::Privilege;
use crate::model::ids::{AgentId, AppId, Role};
use crate::model::jobs::job::Job;
use crate::model::tasks::constraint::{CompiledConstraint, TaskCounts};
use crate::model::tasks::device;
use crate::model::tasks::resources::{Allocation, Pools, Ports, Scalars};
use crate::model::tasks::sandbox;
use crate::model::tasks::store_paths::{self, StorePath};
use crate::model::tasks::template::Template;
use crate::model::tasks::way_out::WayOut;
use crate::state::{ClusterState, Seats, VolumeWait};
use itertools::Itertools;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[cfg(test)]
mod tests;

/// A host port that a task requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortRequest {
    /// Any free port.
    Dynamic,
    /// A particular port.
    Fixed {
        /// Its number.
        port: u16,
        /// To listen for TCP.
        tcp: bool,
        /// To listen for UDP.
        udp: bool,
    },
}

/// What a task requires of its agent.
#[derive(Debug, Clone)]
pub struct Requirements {
    /// CPUs, memory, disk, GPUs.
    pub scalars: Scalars,
    /// Host ports.
    pub ports: Vec<PortRequest>,
    /// The app, if the task is an instance of one or `comes_first`. It can immediately reuse ports that it has released itself, if it requests
    /// them by number.
    pub app: Option<AppId>,
    /// Ports that apps have released, as far as the leader knows.
    pub released_ports: Arc<ReleasedPorts>,
    /// Constraints.
    pub constraints: Vec<CompiledConstraint>,
    /// Roles whose resources it may use; empty: all that are offered.
    pub accepted_roles: BTreeSet<Role>,
    /// Oldest version of systemd that supports its unit properties.
    pub systemd_min: u32,
    /// Privileges that its node must grant.
    pub privileges: Vec<Privilege>,
    /// What its agent must support.
    pub abilities: Vec<Ability>,
    /// Why its connections cannot be limited. That only counts if it needs [`Ability::Egress`].
    pub way_out: Option<WayOut>,
    /// Paths of the Nix store in its definition.
    pub store_paths: BTreeSet<StorePath>,
    /// Agents that probably have these paths, or its image. Others have to fetch them.
    pub preferred_agents: BTreeSet<AgentId>,
    /// Where the data of an exclusive app lets it run.
    pub data_nodes: Option<DataNodes>,
    /// Where its volumes let it run. `None`: it has none, or they are not considered.
    pub volumes: Option<VolumePlaces>,
    /// The seats that its rollout lets it take; `None`: all.
    pub seats: Option<Seats>,
    /// Where it can run its service, if that is one of an app. Only a drain keeps it from such a node, as with `every_node`.
    pub service: Option<ServicePlaces>,
    /// The only agent that may take it: that of a run of a job with `everyNode`.
    pub node: Option<AgentId>,
    /// Whether it is an instance of an app with `everyNode`. A cordon does not keep it from its node, only a drain.
    pub every_node: bool,
    /// Whether it is the `beforeDeploy` that all instances of `app` wait for. It may use what is held for them on any agent.
    pub comes_first: bool,
}

/// Added to the utilization of an agent, in thousandths, if it has to fetch store paths or an image that other agents have.
const FETCH_PENALTY: u64 = 250;

impl Requirements {
    /// What every kind of task requires.
    fn new(template: Template<'_>, store_paths: BTreeSet<StorePath>, released_ports: Arc<ReleasedPorts>) -> Self {
        let privileges = template.privileges();
        let way_out = template.ways_out(&privileges).next();
        Self {
            scalars: template.room(),
            ports: Vec::new(),
            app: None,
            released_ports,
            constraints: template.constraints.iter().map(CompiledConstraint::new).collect(),
            accepted_roles: BTreeSet::new(),
            systemd_min: (template.options.all_sidecars().map(|one| sandbox::systemd_needed(&one.properties)))
                .fold(sandbox::systemd_needed(template.properties), Ord::max),
            privileges,
            abilities: template.abilities(),
            way_out,
            store_paths,
            preferred_agents: BTreeSet::new(),
            data_nodes: None,
            volumes: None,
            seats: None,
            service: None,
            node: None,
            every_node: false,
            comes_first: false,
        }
    }

    /// The requirements of one more instance of an app.
    pub fn of_app(app: &App, data_nodes: Option<DataNodes>, released_ports: Arc<ReleasedPorts>) -> Self {
        Self {
            ports: port_requests(app),
            app: Some(app.id.clone()),
            accepted_roles: app.accepted_roles.clone(),
            data_nodes,
            ..Self::new(app.template(), store_paths::of_app(app), released_ports)
        }
    }

    /// The requirements of a run. `arguments` are appended to those of the job.
    pub fn of_run(job: &Job, arguments: &[String], released_ports: Arc<ReleasedPorts>) -> Self {
        Self::new(job.template(), store_paths::of_run(job, arguments), released_ports)
    }

    /// Adds what the [seal](ClusterState::seal) requires, if there is one.
    #[must_use]
    pub(crate) fn under_seal(mut self, state: &ClusterState) -> Self {
        if state.seal().is_some() && !self.abilities.contains(&Ability::Egress) {
            self.abilities.push(Ability::Egress);
        }
        self
    }

    /// Adds what only holds for the instances of an app.
    #[must_use]
    pub fn of_instance(self, app: &App) -> Self {
        Self { every_node: app.every_node, ..self }
    }

    fn is_cordoned(&self, agent: &Agent) -> bool {
        if self.every_node || self.service.is_some() { agent.drain().is_some() } else { agent.cordon.is_some() }
    }

    fn data_allows(&self, agent: &Agent) -> bool {
        self.node.as_ref().is_none_or(|node| *node == agent.info.id)
            && self.seats.as_ref().is_none_or(|seats| seats.allows_node(&agent.info.id))
            && self.data_nodes.as_ref().is_none_or(|nodes| nodes.allows(&agent.info.id))
            && self.volumes.as_ref().is_none_or(|places| places.allows(&agent.info.id))
            && self.service.as_ref().is_none_or(|places| places.instances.contains_key(&agent.info.id))
    }

    /// The app, if the task may use what is held for it on this agent: it returns to its data there, or has `every_node` or `comes_first`.
    pub fn returning_to(&self, agent: &AgentId) -> Option<&AppId> {
        let has_data = self.volumes.as_ref().is_some_and(|places| places.returns_to(agent))
            || self.data_nodes.as_ref().is_some_and(|nodes| nodes.is_vacant(agent));
        self.app.as_ref().filter(|_| has_data || self.every_node || self.comes_first)
    }

    fn fetch_penalty(&self) -> u64 {
        if self.preferred_agents.is_empty() { 0 } else { FETCH_PENALTY }
    }

    /// Whether one of its constraints is `GROUP_BY`, which depends on all agents.
    pub fn has_group_by(&self) -> bool {
        self.constraints.iter().any(CompiledConstraint::is_group_by)
    }
}

/// The host ports that each instance of an app requests.
pub fn port_requests(app: &App) -> Vec<PortRequest> {
    let mappings = app.mappings();
    let request = |(index, port): (usize, &PortDefinition)| {
        let fixed = match mappings.get(index) {
            Some(mapping) => Some(mapping.host_port).filter(|port| *port != 0),
            None => app.require_ports.then_some(port.port),
        };
        let has = |wanted| port.protocol.split(',').any(|protocol| protocol == wanted);
        fixed.map_or(PortRequest::Dynamic, |port| PortRequest::Fixed { port, tcp: has("tcp"), udp: has("udp") })
    };
    app.ports.iter().enumerate().filter(|(index, _)| app.has_host_port(*index)).map(request).collect_vec()
}

/// Why a task cannot be placed on an agent (Marathon's `NoOfferMatchReason`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoMatchReason {
    /// The agent is unreachable.
    Unreachable,
    /// The agent is cordoned.
    Cordoned,
    /// A constraint does not allow it.
    Constraint {
        /// The constraint, such as `rack UNIQUE`.
        rule: String,
        /// Why the agent violates it.
        why: String,
        /// Whether it would also violate it with fewer tasks.
        excludes: bool,
    },
    /// The data of an exclusive app is on other nodes.
    DataElsewhere {
        /// Their names.
        hosts: String,
    },
    /// Another instance of an exclusive app writes its paths there.
    DataHeld,
    /// Its volumes are on other nodes.
    VolumeElsewhere {
        /// Their names.
        hosts: String,
    },
    /// It cannot use a volume now.
    Volume(VolumeWait),
    /// The other reasons only exist because of an instance of the same app that the task is to replace.
    OldInstance {
        /// Whether its kill was requested. Otherwise the upgrade strategy keeps it.
        is_stopping: bool,
    },
    /// It would fit with the resources that are offered to frameworks.
    Offered,
    /// The free resources are reserved for other roles.
    Role {
        /// The roles the task may use.
        accepted: Vec<Role>,
    },
    /// Not enough free CPUs, in thousandths.
    Cpus {
        /// Wanted.
        wanted_milli: u64,
        /// Free there.
        free_milli: u64,
    },
    /// Not enough free memory.
    Memory {
        /// Wanted bytes.
        wanted: u64,
        /// Free there.
        free: u64,
    },
    /// Not enough free disk space.
    Disk {
        /// Wanted bytes.
        wanted: u64,
        /// Free there.
        free: u64,
    },
    /// Not enough free GPUs.
    Gpus {
        /// Wanted.
        wanted: u64,
        /// Free there.
        free: u64,
    },
    /// Not enough free devices with a name.
    Device {
        /// The name.
        name: String,
        /// Wanted.
        wanted: u64,
        /// Free there.
        free: u64,
        /// Whether the node has any.
        is_offered: bool,
    },
    /// Not enough free host ports.
    Ports {
        /// Number of requested ports.
        wanted: usize,
        /// Number of free ports.
        free: usize,
        /// Requested ports that tasks have, or that are reserved.
        missing: Vec<u16>,
    },
    /// The agent does not offer requested host ports.
    PortsNotOffered {
        /// The ports.
        ports: Vec<u16>,
    },
    /// The agent publishes all ports on request, except for some like these.
    PortsKept {
        /// The ports.
        ports: Vec<u16>,
    },
    /// A program that is not a task of drover listens on requested host ports.
    PortsUsed {
        /// The ports.
        ports: Vec<u16>,
    },
    /// An app has just released the host ports, and edges may still send its traffic to them.
    PortsReleased {
        /// Number of these ports that the task needs.
        wanted: usize,
    },
    /// A unit property needs a newer systemd.
    Systemd {
        /// The minimum version.
        wanted: u32,
        /// The version on the agent.
        is: u32,
    },
    /// The node does not grant a privilege that the task needs.
    Privilege {
        /// The privilege.
        needed: Privilege,
    },
    /// Its agent does not support something that the task needs.
    Lacks(Ability),
    /// It cannot get an address of the cluster network there.
    Network(NoAddress),
    /// The cluster is sealed, and the task would get out, on any agent.
    Seal(WayOut),
    /// The node has no Nix, so it cannot fetch store paths.
    Nix,
    /// The agent has its maximum number of tasks.
    Tasks {
        /// The maximum.
        most: u32,
    },
    /// The quotas do not allow the role of the task to use more unreserved resources, on any agent.
    Quota {
        /// Which quota, and what its role uses.
        why: String,
    },
}

impl NoMatchReason {
    /// Whether the definition or the data of the task rules the agent out, whatever runs there.
    pub fn excludes_node(&self) -> bool {
        matches!(self, Self::Constraint { excludes: true, .. } | Self::DataElsewhere { .. } | Self::VolumeElsewhere { .. })
    }
}

/// An agent, the resources that it offers to a role, and how many more tasks it accepts.
pub type Offered<'a, 'b> = (&'a Agent, Cow<'b, Pools>, u32);

/// Counts the tasks of an app or job on the agents where they are `placed`, each with whether it stays there; `find` returns an
/// agent. `offered` is only used if a constraint is `GROUP_BY`.
pub fn count_tasks<'a, 'b, 'c>(
    requirements: &Requirements,
    mut offered: impl Iterator<Item = Offered<'a, 'b>>,
    mut placed: impl Iterator<Item = (&'c AgentId, bool)>,
    find: impl Fn(&AgentId) -> Option<&'a Agent>,
    failures_by_agent: BTreeMap<AgentId, Failures>,
) -> TaskCounts<'a> {
    let mut counts = TaskCounts::new(&requirements.constraints, &mut placed, &find, failures_by_agent);
    if requirements.has_group_by() {
        let open = open_agents(requirements, &counts, &mut offered);
        counts.set_open(&requirements.constraints, open);
    }
    counts
}

/// The agents that could run one more task if no constraint depended on the other tasks.
fn open_agents<'a, 'b>(
    requirements: &Requirements,
    counts: &TaskCounts<'_>,
    offered: &mut dyn Iterator<Item = Offered<'a, 'b>>,
) -> Vec<&'a Agent> {
    let is_open = |(agent, free, free_task_count): &Offered<'_, '_>| {
        agent.is_schedulable()
            && *free_task_count > 0
            && requirements.data_allows(agent)
            && requirements.constraints.iter().all(|compiled| counts.allows_if_none_counted(compiled, agent))
            && missing_resources(requirements, agent, free).is_empty()
    };
    offered.filter(is_open).map(|(agent, ..)| agent).collect_vec()
}

/// Whether one more task fits on `agent`, which offers `free` and accepts `free_task_count` more tasks.
pub fn fits(requirements: &Requirements, counts: &TaskCounts<'_>, agent: &Agent, free: &Pools, free_task_count: u32) -> bool {
    let mut constraints = requirements.constraints.iter().enumerate();
    // The cheapest checks come first, because most agents do not match.
    agent.is_up()
        && !requirements.is_cordoned(agent)
        && free_task_count > 0
        && requirements.data_allows(agent)
        && free.total().contains(&requirements.scalars)
        && constraints.all(|(index, compiled)| counts.check(index, compiled, agent).is_ok())
        && missing_resources(requirements, agent, free).is_empty()
}

/// Every reason why one more task does not fit on `agent`, which offers `free` and accepts `free_task_count` more tasks. Empty
/// if it fits.
pub fn no_match_reasons(
    requirements: &Requirements,
    counts: &TaskCounts<'_>,
    agent: &Agent,
    free: &Pools,
    free_task_count: u32,
) -> Vec<NoMatchReason> {
    let mut reasons = Vec::new();
    if !agent.is_up() {
        reasons.push(NoMatchReason::Unreachable);
    }
    if requirements.is_cordoned(agent) {
        reasons.push(NoMatchReason::Cordoned);
    }
    if free_task_count == 0 {
        reasons.push(NoMatchReason::Tasks { most: agent.info.tasks_max });
    }
    for (index, compiled) in requirements.constraints.iter().enumerate() {
        if let Err(violation) = counts.check(index, compiled, agent) {
            let (why, excludes) = (violation.to_string(), violation.excludes_agent());
            reasons.push(NoMatchReason::Constraint { rule: compiled.to_string(), why, excludes });
        }
    }
    if requirements.node.as_ref().is_some_and(|node| *node != agent.info.id) {
        let (rule, why) = ("everyNode".to_owned(), "this run belongs to another node".to_owned());
        reasons.push(NoMatchReason::Constraint { rule, why, excludes: true });
    }
    if let Some(places) = requirements.service.as_ref().filter(|places| !places.instances.contains_key(&agent.info.id)) {
        let (rule, why) = (format!("app {}", places.app), "its system does not run on this node".to_owned());
        reasons.push(NoMatchReason::Constraint { rule, why, excludes: true });
    }
    if requirements.seats.as_ref().is_some_and(|seats| !seats.allows_node(&agent.info.id)) {
        let (rule, why) = ("of its rollout".to_owned(), "this node is kept for another version until it continues".to_owned());
        reasons.push(NoMatchReason::Constraint { rule, why, excludes: false });
    }
    if let Some(nodes) = &requirements.data_nodes {
        reasons.extend(nodes.is_held(&agent.info.id).then_some(NoMatchReason::DataHeld));
        reasons.extend(nodes.elsewhere(&agent.info.id).map(|hosts| NoMatchReason::DataElsewhere { hosts: hosts.to_owned() }));
    }
    if let Some(places) = requirements.volumes.as_ref().filter(|places| !places.allows(&agent.info.id)) {
        let elsewhere = || NoMatchReason::VolumeElsewhere { hosts: places.hosts().to_owned() };
        reasons.push(places.wait_on(&agent.info.id).cloned().map_or_else(elsewhere, NoMatchReason::Volume));
    }
    reasons.extend(missing_resources(requirements, agent, free));
    reasons
}

/// The reasons that concern what the agent offers: resources, ports, privileges and features.
fn missing_resources(requirements: &Requirements, agent: &Agent, free: &Pools) -> Vec<NoMatchReason> {
    let mut reasons = Vec::new();
    if agent.info.systemd < requirements.systemd_min {
        reasons.push(NoMatchReason::Systemd { wanted: requirements.systemd_min, is: agent.info.systemd });
    }
    if let Some(permissions) = &agent.info.permissions {
        let refused = requirements.privileges.iter().filter(|privilege| !permissions.grant(privilege));
        reasons.extend(refused.map(|needed| NoMatchReason::Privilege { needed: needed.clone() }));
    }
    reasons.extend(agent.info.lacks(&requirements.abilities).map(NoMatchReason::Lacks));
    if requirements.abilities.contains(&Ability::ClusterNetwork) {
        reasons.extend(agent.no_address().map(NoMatchReason::Network));
    }
    if requirements.abilities.contains(&Ability::Egress) {
        reasons.extend(requirements.way_out.clone().map(NoMatchReason::Seal));
    }
    if agent.info.bridge_addresses == Some(0) && requirements.abilities.contains(&Ability::Bridge) {
        reasons.push(NoMatchReason::Network(NoAddress::BridgeFull));
    }
    if !requirements.store_paths.is_empty() && agent.info.has_nix == Some(false) {
        reasons.push(NoMatchReason::Nix);
    }
    let accepted = accepted(requirements, free);
    let (total, wanted) = (accepted.total(), &requirements.scalars);
    if !total.contains(wanted) && free.total().contains(wanted) {
        reasons.push(NoMatchReason::Role { accepted: requirements.accepted_roles.iter().cloned().collect_vec() });
    } else {
        if wanted.cpus_milli > total.cpus_milli {
            reasons.push(NoMatchReason::Cpus { wanted_milli: wanted.cpus_milli, free_milli: total.cpus_milli });
        }
        if wanted.mem_bytes > total.mem_bytes {
            reasons.push(NoMatchReason::Memory { wanted: wanted.mem_bytes, free: total.mem_bytes });
        }
        if wanted.disk_bytes > total.disk_bytes {
            reasons.push(NoMatchReason::Disk { wanted: wanted.disk_bytes, free: total.disk_bytes });
        }
        if wanted.gpus > 0 && agent.info.resources.total().gpus == 0 {
            reasons.push(NoMatchReason::Device {
                name: device::GPUS.to_owned(),
                wanted: wanted.gpus,
                free: 0,
                is_offered: false,
            });
        } else if wanted.gpus > total.gpus {
            reasons.push(NoMatchReason::Gpus { wanted: wanted.gpus, free: total.gpus });
        }
        for (name, wanted) in device::named_in(wanted) {
            let free = device::count_in(&total, name);
            if wanted > free {
                let is_offered = device::count_in(&agent.info.resources.total(), name) > 0;
                reasons.push(NoMatchReason::Device { name: name.to_owned(), wanted, free, is_offered });
            }
        }
    }
    if let Err(ports) = open_ports(requirements, &accepted, agent) {
        reasons.extend(ports);
    }
    reasons
}

/// The rank of an agent for a task; the smallest is the best. Compared in this order: a window of maintenance, recent repeated
/// failures of the same app or job there, a nearly full disk, its number of tasks of the same configuration there, its number of all tasks
/// there, its recent failures there, and the utilization of the agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    is_in_maintenance: bool,
    repeated_failures: u32,
    has_full_disk: bool,
    current_tasks: u32,
    tasks: u32,
    failures: u32,
    utilization: u64,
}

impl Rank {
    /// The rank of an agent on which the task fits, and which has `tasks` of the same app. An agent that has the store paths or
    /// the image of the task is preferred to slightly less used ones.
    pub fn new(requirements: &Requirements, counts: &TaskCounts<'_>, tasks: u32, agent: &Agent, free: &Pools) -> Self {
        let id = &agent.info.id;
        let penalty = if requirements.preferred_agents.contains(id) { 0 } else { requirements.fetch_penalty() };
        Self {
            repeated_failures: counts.repeated_failures(id),
            tasks,
            failures: counts.failures(id),
            utilization: utilization(agent, free) + penalty,
            ..Self::default()
        }
    }

    /// Adds whether the agent is in its window of maintenance.
    pub(crate) fn with_maintenance(self, is_in_maintenance: bool) -> Self {
        Self { is_in_maintenance, ..self }
    }

    /// Adds how many of the tasks have the configuration of the new one. These remain after a deployment, so they decide its spread.
    pub(crate) fn with_current(self, current_tasks: u32) -> Self {
        Self { current_tasks, ..self }
    }

    /// Adds whether the disk of the agent is nearly full, or too full for the task.
    pub(crate) fn with_disk(self, has_full_disk: bool) -> Self {
        Self { has_full_disk, ..self }
    }

    /// The best possible rank of an agent with this utilization that is not one of [`Requirements::preferred_agents`].
    pub fn best_with_utilization(requirements: &Requirements, utilization: u64) -> Self {
        Self { utilization: utilization + requirements.fetch_penalty(), ..Self::default() }
    }
}

/// The used part of an agent's CPUs or memory, whichever is larger, in thousandths.
pub fn utilization(agent: &Agent, free: &Pools) -> u64 {
    utilization_of(&agent.info.resources.total(), free)
}

/// The [`utilization`] of an agent that has `all`.
pub(crate) fn utilization_of(all: &Scalars, free: &Pools) -> u64 {
    let free = free.total();
    let part =
        |free: u64, all: u64| if all == 0 { 0 } else { 1000 - (u128::from(free) * 1000 / u128::from(all)).min(1000) as u64 };
    part(free.cpus_milli, all.cpus_milli).max(part(free.mem_bytes, all.mem_bytes))
}

/// Allocates the task's resources from those that `agent` offers to `role`. `None`: it does not fit.
pub fn allocate(requirements: &Requirements, agent: &Agent, role: &Role, free: &Pools) -> Option<Allocation> {
    let pools = accepted(requirements, free);
    let ports = pick_ports(requirements, &pools, agent).ok()?;
    pools.allocate(role, &requirements.scalars, &ports)
}

/// The offered resources that belong to roles which the task accepts, without volumes.
fn accepted<'a>(requirements: &Requirements, free: &'a Pools) -> Cow<'a, Pools> {
    let roles = &requirements.accepted_roles;
    free.only(|pool| pool.volume_id().is_none() && (roles.is_empty() || roles.contains(pool.role())))
}

/// Selects a port for each request, or returns why that is impossible.
fn pick_ports(requirements: &Requirements, free: &Pools, agent: &Agent) -> Result<Vec<u16>, Vec<NoMatchReason>> {
    let open = open_ports(requirements, free, agent)?;
    let dynamic = requirements.ports.iter().filter(|request| **request == PortRequest::Dynamic).count();
    let mut picked = requirements.released_ports.longest_free(agent, &open, dynamic).into_iter();
    let pick = |request: &PortRequest| match request {
        PortRequest::Fixed { port, .. } => *port,
        PortRequest::Dynamic => picked.next().expect("there are as many open ports as are asked for"),
    };
    Ok(requirements.ports.iter().map(pick).collect())
}

/// The ports that are available for dynamic requests, or why the requests cannot be satisfied.
fn open_ports(requirements: &Requirements, free: &Pools, agent: &Agent) -> Result<Ports, Vec<NoMatchReason>> {
    let (requests, used) = (&requirements.ports, &agent.info.used_ports);
    if requests.is_empty() {
        return Ok(Ports::default());
    }
    let waiting: Vec<(u16, &AppId)> = requirements.released_ports.waiting_ports(&agent.info.id).collect_vec();
    let is_released = |port: u16| waiting.iter().any(|(own, app)| *own == port && requirements.app.as_ref() != Some(*app));
    let mut left = Ports::from_ranges(free.ports.values().flat_map(|ports| ports.ranges().iter().copied()));
    let may_request = requirements.abilities.contains(&Ability::ClusterNetwork);
    let on_request = Some(&agent.info.resources.ports_on_request).filter(|ports| may_request && !ports.is_empty());
    let mut left_on_request = on_request.map(|_| free.ports_on_request.clone()).unwrap_or_default();
    let (mut missing, mut in_use, mut released) = (Vec::new(), Vec::new(), 0);
    for request in requests {
        if let PortRequest::Fixed { port, tcp, udp } = *request {
            if !left.contains(port) && !left_on_request.contains(port) {
                missing.push(port);
            } else if (tcp && used.tcp.contains(port)) || (udp && used.udp.contains(port)) {
                in_use.push(port);
            } else if is_released(port) {
                released += 1;
            }
            left.remove(port);
            left_on_request.remove(port);
        }
    }
    used.tcp.iter().chain(used.udp.iter()).for_each(|port| left.remove(port));
    let dynamic = requests.iter().filter(|request| **request == PortRequest::Dynamic).count();
    let mut reasons = Vec::new();
    if !missing.is_empty() || left.len() < dynamic {
        let free = left.len() + requests.len() - dynamic - missing.len() - in_use.len();
        let is_offered = |port: &u16| agent.info.resources.ports.values().chain(on_request).any(|ports| ports.contains(*port));
        let (missing, not_offered): (Vec<u16>, Vec<u16>) = missing.into_iter().partition(is_offered);
        if !missing.is_empty() || not_offered.is_empty() {
            reasons.push(NoMatchReason::Ports { wanted: requests.len(), free, missing });
        }
        if !not_offered.is_empty() {
            reasons.push(match on_request {
                Some(_) => NoMatchReason::PortsKept { ports: not_offered },
                None => NoMatchReason::PortsNotOffered { ports: not_offered },
            });
        }
    } else {
        // This also applies to the app's own ports: its instances may use the port for another service than before.
        waiting.iter().for_each(|(port, _)| left.remove(*port));
        released += dynamic.saturating_sub(left.len());
    }
    if !in_use.is_empty() {
        reasons.push(NoMatchReason::PortsUsed { ports: in_use });
    }
    if released > 0 {
        reasons.push(NoMatchReason::PortsReleased { wanted: released });
    }
    if reasons.is_empty() { Ok(left) } else { Err(reasons) }
}

/// For people.
impl std::fmt::Display for NoMatchReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mib = |bytes: &u64| format!("{} MiB", bytes >> 20);
        let list = |ports: &[u16]| ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        let cpus = |milli: &u64| {
            format!("{}.{:03}", milli / 1000, milli % 1000).trim_end_matches('0').trim_end_matches('.').to_owned()
        };
        match self {
            Self::Unreachable => write!(f, "the node does not answer"),
            Self::Cordoned => write!(f, "the node is cordoned"),
            Self::Constraint { rule, why, .. } => write!(f, "constraint {rule}: {why}"),
            Self::DataElsewhere { hosts } => write!(f, "its data is on {hosts}"),
            Self::DataHeld => write!(f, "another instance writes its data there"),
            Self::VolumeElsewhere { hosts } => write!(f, "its volumes are on {hosts}"),
            Self::Volume(wait) => write!(f, "{wait}"),
            Self::OldInstance { is_stopping: true } => write!(f, "the instance before it has not stopped yet"),
            Self::OldInstance { is_stopping: false } => {
                write!(f, "its own old instance holds what it needs, and upgradeStrategy keeps that until a new one is up")
            }
            Self::Offered => write!(f, "offers to frameworks hold what it needs"),
            Self::Role { accepted } => {
                let roles = accepted.iter().map(Role::as_str).collect_vec();
                write!(f, "what is free is not for the accepted roles {}", roles.join(", "))
            }
            Self::Cpus { wanted_milli, free_milli } => {
                write!(f, "cpus: {} needed, {} free", cpus(wanted_milli), cpus(free_milli))
            }
            Self::Memory { wanted, free } => write!(f, "mem: {} needed, {} free", mib(wanted), mib(free)),
            Self::Disk { wanted, free } => write!(f, "disk: {} needed, {} free", mib(wanted), mib(free)),
            Self::Gpus { wanted, free } => write!(f, "gpus: {wanted} needed, {free} free"),
            Self::Device { name, wanted, free, is_offered: true } => write!(f, "device {name}: {wanted} needed, {free} free"),
            Self::Device { name, .. } => {
                write!(
                    f,
                    "device {name}: it has none; add [agent.devices.{name}] to its drover.toml, and restart droverd-agent"
                )
            }
            Self::Ports { wanted, free, missing } if missing.is_empty() => write!(f, "ports: {wanted} needed, {free} free"),
            Self::Ports { missing, .. } => write!(f, "ports: {} taken", list(missing)),
            Self::PortsNotOffered { ports } => {
                write!(f, "ports: {} not offered ([agent.resources] ports in its drover.toml)", list(ports))
            }
            Self::PortsKept { ports } => {
                write!(f, "ports: {} kept for drover, its edge or SSH; publish another port, or use a route", list(ports))
            }
            Self::PortsUsed { ports } => {
                let (noun, verb) = if ports.len() == 1 { ("port", "is") } else { ("ports", "are") };
                write!(f, "{noun} {} {verb} used there by another program", list(ports))
            }
            Self::PortsReleased { wanted } => write!(
                f,
                "ports: {wanted} more needed than are free; an app has just released some, which wait until no edge sends its \
                 visitors there any more"
            ),
            Self::Systemd { wanted, is } => write!(f, "systemd: {wanted} needed, {is} there"),
            Self::Privilege { needed } => write!(f, "{needed}"),
            Self::Lacks(ability) => write!(f, "{ability}"),
            Self::Network(why) => write!(f, "{why}"),
            Self::Seal(way_out) => write!(f, "the cluster is sealed: {way_out}"),
            Self::Nix => {
                write!(f, "store paths: there is no nix with a daemon; install it there, and restart droverd-agent")
            }
            Self::Tasks { most: 0 } => write!(f, "tasks: it takes none now"),
            Self::Tasks { most } => write!(f, "tasks: it has {most} already, the most it takes"),
            Self::Quota { why } => write!(f, "{why}"),
        }
    }
}
