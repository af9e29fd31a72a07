//! The Tokio task that keeps the node's part of the cluster network in line with the services and the tasks.

use super::config::NetworkConfig;
use super::daemons::{Daemon, stop};
use super::lost_peers;
use super::plan::{Tasks, plan};
use super::resolv_conf::ResolvConfs;
use super::resolver::{self, Resolver};
use super::router;
use crate::machine::findings;
use crate::machine::node_sockets::ports_of_node;
use crate::machine::ports::listening_sockets;
use crate::prepare::programs;
use crate::services_file;
use drover_core::decide::services::{Services, ServicesRevision};
use drover_core::model::cluster::network::{NodeNetwork, Subnet};
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::resources::Ports;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{NodeFacts, container_name};
use drover_network::{Plan, Protocol, ROUTER_NAMESPACE, Status, Transport};
use drover_systemd::Systemd;
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};

/// Most ports that the problem of a node names.
const PORTS_NAMED_MAX: usize = 20;

/// Time between two looks at the node's `resolv.conf` and the router's status, if nothing else happens.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time between two checks that a unit still runs. systemd restarts it after a failure, but not after an operator has stopped it.
const UNITS_INTERVAL: Duration = Duration::from_secs(5);

/// How long wireguard-go may take to make its link before that is a problem, and the time between two looks.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(3);
const TUNNEL_INTERVAL: Duration = Duration::from_millis(50);

/// How long containers in the node's network wait for a missing resolver.
const RESOLVER_TIMEOUT: Duration = Duration::from_secs(30);

/// The plan, in the [`runtime_directory`].
const PLAN: &str = "plan.json";

/// The private key, in the agent's directory. Only the router's unit reads it.
const PRIVATE_KEY: &str = "wireguard.key";

/// The public key, in the agent's directory. With it, the first Hello after a reboot does not take the node off the network.
const PUBLIC_KEY: &str = "wireguard.pub";

/// What the keeper gets from the driver. It does nothing before it has both.
#[derive(Debug, Clone, Default)]
pub(super) struct Wanted {
    pub(super) systemd: Option<Systemd>,
    pub(super) tasks: Option<Arc<Tasks>>,
}

/// What it has reached.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Reached {
    /// For the leader.
    pub(super) report: NodeNetwork,
    /// Set while the router and the resolver work.
    pub(super) mtu: Option<u16>,
    /// The tasks that need not wait any longer.
    pub(super) outcomes: BTreeMap<TaskId, FetchOutcome>,
}

pub(super) struct Keeper {
    own: AgentId,
    config: NetworkConfig,
    task_slice: String,
    router: Daemon,
    guard: Daemon,
    resolver: Resolver,
    resolv_confs: ResolvConfs,
    /// Set while the resolver is missing.
    resolver_deadline: Option<Instant>,
    /// The agent's directory on disk.
    directory: PathBuf,
    /// The [`runtime_directory`].
    runtime: PathBuf,
    /// The content of the file [`PLAN`].
    plan: Option<Plan>,
    /// The tasks that it leaves out, each with its port that another program uses.
    conflicts: BTreeMap<String, u16>,
    on_request: Ports,
    /// Those of these ports that tasks have, and on which another program has started to listen. The plan leaves them out.
    yielded: BTreeSet<(Protocol, u16)>,
    /// The subnets of the [lost peers](lost_peers).
    lost: BTreeSet<Subnet>,
    /// What the plan was made from.
    sources: Option<(Arc<Services>, Arc<Tasks>)>,
    /// The units that were found running, and when.
    running: BTreeMap<&'static str, (Daemon, Instant)>,
    pub(super) reached: watch::Sender<Reached>,
}

impl Keeper {
    /// The error says which program is missing.
    pub(super) fn new(config: &NetworkConfig, on_request: &Ports, own: AgentId, facts: &NodeFacts) -> Result<Self, String> {
        let (droverd, directory, runtime) =
            (programs::droverd(), Path::new(&facts.data_dir).join("agent"), runtime_directory(facts));
        let services = services_file::names_directory(&directory);
        let public_key = fs::read_to_string(directory.join(PUBLIC_KEY)).ok().filter(|key| !key.is_empty());
        let report = NodeNetwork { public_key, endpoint: config.endpoint, problem: None };
        Ok(Self {
            own,
            config: config.clone(),
            task_slice: facts.task_slice.clone(),
            router: router::router(config, &droverd, &runtime.join(PLAN), &directory.join(PRIVATE_KEY))?,
            guard: router::guard(config, &droverd)?,
            resolver: Resolver::new(&droverd, &services, &config.resolver_arguments),
            resolv_confs: ResolvConfs::new(&facts.runtime, &config.domain),
            plan: fs::read(runtime.join(PLAN)).ok().and_then(|text| serde_json::from_slice(&text).ok()),
            conflicts: BTreeMap::new(),
            on_request: on_request.clone(),
            yielded: BTreeSet::new(),
            lost: BTreeSet::new(),
            sources: None,
            resolver_deadline: None,
            directory,
            runtime,
            running: BTreeMap::new(),
            reached: watch::Sender::new(Reached { report, ..Reached::default() }),
        })
    }

    /// Runs until the driver has stopped. The network stays.
    pub(super) async fn run(mut self, mut wanted: watch::Receiver<Wanted>, mut services: watch::Receiver<ServicesRevision>) {
        let mut lost = lost_peers::watch(services.clone(), self.plan.iter().flat_map(|plan| plan.lost.clone()).collect());
        loop {
            if self.lost != *lost.borrow_and_update() {
                (self.lost, self.sources) = (lost.borrow().clone(), None);
            }
            // The tasks first: the services that came before their assignment are then published.
            let Wanted { systemd, tasks } = wanted.borrow_and_update().clone();
            let current = services.borrow_and_update().clone();
            let is_known = match current.services.subnet {
                // The leader sends a subnet immediately, and its settings with the next services.
                Some(subnet) => current.services.network.is_some_and(|settings| settings.range.contains(subnet.address())),
                // Without a copy on disk, the node waits for the leader's, and does not take the network away from its tasks.
                None => current.is_confirmed(),
            };
            if let (Some(systemd), Some(tasks), true) = (systemd, tasks, is_known) {
                self.reconcile(&current.services, &tasks, &systemd).await;
            }
            tokio::select! {
                changed = wanted.changed() => if changed.is_err() { return },
                Ok(()) = services.changed() => {}
                Ok(()) = lost.changed() => {}
                () = tokio::time::sleep(INTERVAL) => {}
            }
        }
    }

    async fn reconcile(&mut self, services: &Arc<Services>, tasks: &Arc<Tasks>, systemd: &Systemd) {
        let status = self.set_up(services, tasks, systemd).await;
        let mut status = status.unwrap_or_else(|problem| Status { problem: Some(problem), ..Status::default() });
        // Most problems do not affect the resolver.
        let resolver = services.subnet.filter(|_| self.runtime.join(resolver::SOCKET).exists()).map(|subnet| subnet.router());
        let written = self.resolv_confs.update(tasks, services, resolver);
        if let Err(error) = &written {
            status.problem.get_or_insert(format!("cannot write the resolv.conf of a task: {error}"));
        }
        if resolver.is_some() || services.subnet.is_none() {
            self.resolver_deadline = None;
        } else {
            self.resolver_deadline.get_or_insert_with(|| Instant::now() + RESOLVER_TIMEOUT);
        }
        let is_awaited = self.resolver_deadline.is_some_and(|deadline| Instant::now() < deadline);
        // A container copies its files once, so it would never get the resolver.
        let is_early = |spec: &TaskSpec| is_awaited && spec.template().images().next().is_some();
        let named = tasks.iter().filter(|(_, spec)| spec.uses_cluster_resolver() && written.is_ok() && !is_early(spec));
        let outcomes = named
            .filter_map(|(task, spec)| Some((task.clone(), self.outcome(task, spec, &status)?)))
            .collect::<BTreeMap<_, _>>();
        let reached = Reached { mtu: status.mtu, report: self.report(status), outcomes };
        self.reached.send_if_modified(|known| std::mem::replace(known, reached) != *known);
        self.resolv_confs.heal_mounts(tasks, systemd).await;
    }

    /// `None`: the task waits.
    fn outcome(&self, task: &TaskId, spec: &TaskSpec, status: &Status) -> Option<FetchOutcome> {
        // A task in the node's network also starts if the cluster's is out of order. It gets the resolver when that works.
        if spec.options.network.is_none() {
            return Some(FetchOutcome::Present);
        }
        let name = container_name(spec.assigned_task(task));
        if let Some(port) = self.conflicts.get(&name) {
            return Some(FetchOutcome::Failed(format!("port {port} of its node is used by another program")));
        }
        let can_start = status.has_router && status.problem.is_none() && self.plan.as_ref()?.tasks.contains_key(&name);
        can_start.then(|| status.failed_tasks.get(&name).cloned().map_or(FetchOutcome::Present, FetchOutcome::Failed))
    }

    /// Logs and saves what has changed.
    fn report(&self, Status { public_key, problem, .. }: Status) -> NodeNetwork {
        let before = self.reached.borrow().report.clone();
        match &problem {
            Some(problem) if before.problem.as_ref() != Some(problem) => warn!("the cluster network does not work: {problem}"),
            None if before.problem.is_some() => info!("the cluster network works again"),
            _ => {}
        }
        if let Some(key) = public_key.as_ref().filter(|_| public_key != before.public_key)
            && let Err(error) = fs::write(self.directory.join(PUBLIC_KEY), key)
        {
            warn!(%error, "cannot save the public key of the cluster network, ignoring: {error}");
        }
        NodeNetwork { public_key: public_key.or(before.public_key), endpoint: before.endpoint, problem }
    }

    /// The error is the node's problem.
    async fn set_up(&mut self, services: &Arc<Services>, tasks: &Arc<Tasks>, systemd: &Systemd) -> Result<Status, String> {
        let Some(subnet) = services.subnet else {
            (self.plan, self.sources) = (None, None);
            self.running.clear();
            return remove(&self.runtime, systemd).await.map(|()| Status::default());
        };
        self.yield_ports().map_err(|error| format!("cannot read the ports in use: {error}"))?;
        self.write_plan(services, tasks)?;
        self.ensure(self.router.clone(), systemd).await?;
        let mut status = refresh().await?;
        if status.needs_wireguard_go {
            let is_new = !self.running.contains_key(router::TUNNEL);
            self.ensure(router::tunnel(&self.config)?, systemd).await?;
            let deadline = Instant::now() + TUNNEL_TIMEOUT;
            while is_new && status.problem.is_some() && Instant::now() < deadline {
                tokio::time::sleep(TUNNEL_INTERVAL).await;
                status = refresh().await?;
            }
        } else if status.problem.is_none() && self.runtime.join(router::TUNNEL).exists() {
            self.running.remove(router::TUNNEL);
            stop(router::TUNNEL, systemd)
                .await
                .map_err(|error| format!("cannot stop wireguard-go: {}", error_chain(&error)))?;
            // If the record stays, the stop is repeated.
            fs::remove_file(self.runtime.join(router::TUNNEL)).ok();
        }
        if status.has_router {
            // Only now, so that an upgrade does not replace both together.
            self.ensure(self.guard.clone(), systemd).await?;
            self.ensure(self.resolver.at(subnet.router(), Path::new(ROUTER_NAMESPACE)), systemd).await?;
        }
        Ok(status)
    }

    fn write_plan(&mut self, services: &Arc<Services>, tasks: &Arc<Tasks>) -> Result<(), String> {
        if self.sources.as_ref().is_some_and(|known| Arc::ptr_eq(&known.0, services) && Arc::ptr_eq(&known.1, tasks)) {
            return Ok(());
        }
        let new = plan(services, &self.own, tasks, &self.task_slice, self.plan.as_ref());
        let mut new = new.ok_or("the leader has sent no valid settings for it")?;
        // A node that has returned to the masters need not wait for the next probe.
        new.lost.extend(&self.lost & &lost_peers::suspects(services));
        self.conflicts = self.find_conflicts(&new).map_err(|error| format!("cannot read the ports in use: {error}"))?;
        new.tasks.retain(|name, _| !self.conflicts.contains_key(name));
        let mut taken = BTreeSet::new();
        for task in new.tasks.values_mut() {
            taken.extend(
                task.ports
                    .extract_if(.., |port| self.yielded.contains(&(port.protocol, port.host_port)))
                    .map(|port| port.host_port),
            );
        }
        let taken = Some(taken.iter().take(PORTS_NAMED_MAX).join(", ")).filter(|ports| !ports.is_empty());
        findings::save(&self.runtime.join(findings::TAKEN_PORTS), taken.as_deref());
        if self.plan.as_ref() != Some(&new) {
            fs::create_dir_all(&self.runtime).map_err(|error| format!("cannot create {}: {error}", self.runtime.display()))?;
            new.write(&self.runtime.join(PLAN)).map_err(|error| error.to_string())?;
        }
        (self.plan, self.sources) = (Some(new), Some((Arc::clone(services), Arc::clone(tasks))));
        Ok(())
    }

    /// A published port has no socket, so a program of the node can bind it later, as after a reboot. It must still get its clients.
    /// Another task that binds it gets none.
    fn yield_ports(&mut self) -> std::io::Result<()> {
        let published = self.plan.iter().flat_map(|plan| plan.tasks.values()).flat_map(|task| &task.ports);
        let requested =
            published.map(|port| (port.protocol, port.host_port)).filter(|(_, port)| self.on_request.contains(*port));
        let watched: BTreeSet<(Protocol, u16)> = requested.chain(self.yielded.iter().copied()).collect();
        let mut used = if watched.is_empty() { watched } else { &watched & &listening_sockets()? };
        for protocol in used.iter().map(|socket| socket.0).dedup().collect_vec() {
            match ports_of_node(protocol, &self.task_slice) {
                Ok(ports) => used.retain(|socket| socket.0 != protocol || ports.contains(&socket.1)),
                Err(error) if !used.is_subset(&self.yielded) => {
                    warn!("cannot find the owner of a socket, assuming the node: {error}")
                }
                Err(_) => {}
            }
        }
        for (_, port) in used.difference(&self.yielded) {
            warn!("a task's port {port} is not published while another program listens on it");
        }
        if used != self.yielded {
            (self.yielded, self.sources) = (used, None);
        }
        Ok(())
    }

    /// A published port would take the clients of a program that listens there, and the leader learns of a new one only after seconds.
    fn find_conflicts(&self, new: &Plan) -> std::io::Result<BTreeMap<String, u16>> {
        let added = new.tasks.iter().filter(|(name, _)| self.plan.as_ref().is_none_or(|plan| !plan.tasks.contains_key(*name)));
        let mut ports = added.flat_map(|(name, task)| task.ports.iter().map(move |port| (name, port))).peekable();
        let mut used = ports.peek().map(|_| listening_sockets()).transpose()?.unwrap_or_default();
        if let Transport::Wireguard { port } = new.transport {
            used.insert((Protocol::Udp, port));
        }
        let taken = ports.filter(|(_, port)| used.contains(&(port.protocol, port.host_port)));
        Ok(taken.map(|(name, port)| (name.clone(), port.host_port)).collect())
    }

    async fn ensure(&mut self, daemon: Daemon, systemd: &Systemd) -> Result<(), String> {
        let known = self.running.get(daemon.unit).filter(|(known, _)| *known == daemon);
        if known.is_some_and(|(_, at)| at.elapsed() < UNITS_INTERVAL) {
            return Ok(());
        }
        match daemon.ensure(&self.runtime, systemd).await {
            // A restart of the bus, or a busy one, is no problem of the network.
            Err(error) if known.is_some() && systemd.version().await.is_err() => warn!("{error}; trying again"),
            Err(error) => return Err(error),
            Ok(()) => {}
        }
        self.running.insert(daemon.unit, (daemon, Instant::now()));
        Ok(())
    }
}

/// The directory with the plan, and with the records of [`Daemon::ensure`]. It exists while the node is on the network.
pub(super) fn runtime_directory(facts: &NodeFacts) -> PathBuf {
    Path::new(&facts.runtime).join("network")
}

/// Takes the node off the network, if it has the [`runtime_directory`].
pub(super) async fn remove(runtime: &Path, systemd: &Systemd) -> Result<(), String> {
    if !runtime.exists() {
        return Ok(());
    }
    info!("removing this node's part of the cluster network");
    if fs::remove_file(runtime.join(PLAN)).is_ok()
        && let Err(error) = refresh().await
    {
        warn!("{error}; `droverd network remove` removes the links and the rules");
    }
    for unit in [resolver::SOCKET, resolver::SERVICE, router::SERVICE, router::GUARD, router::TUNNEL] {
        stop(unit, systemd).await.map_err(|error| format!("cannot stop {unit}: {}", error_chain(&error)))?;
    }
    fs::remove_dir_all(runtime).map_err(|error| format!("cannot remove {}: {error}", runtime.display()))
}

/// Has the router's unit apply the plan.
async fn refresh() -> Result<Status, String> {
    let status = tokio::task::spawn_blocking(drover_network::refresh).await.map_err(|error| error.to_string())?;
    status.map_err(|error| error.to_string())
}
