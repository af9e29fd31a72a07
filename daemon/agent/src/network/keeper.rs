//! The Tokio task that keeps the node's part of the cluster network in line with the services and the tasks.

use super::config::NetworkConfig;
use super::daemons::{Daemon, stop};
use super::resolv_conf::{ResolvConfs, Tasks};
use super::resolver::{self, Resolver};
use super::router::Router;
use crate::{programs, services_file};
use drover_core::ids::{AgentId, TaskId};
use drover_core::network::NodeNetwork;
use drover_core::ordered::Collect;
use drover_core::services::{Services, ServicesRevision};
use drover_core::unit::NodeFacts;
use drover_pki::client::error_chain;
use drover_systemd::Systemd;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tracing::{info, warn};

/// Time between two looks at the node's `resolv.conf` and the router's status, if nothing else happens.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time between two checks that a unit still runs. systemd restarts it after a failure, but not after an operator has stopped it.
const UNITS_INTERVAL: Duration = Duration::from_secs(5);

/// The public key, in the agent's directory. With it, the first Hello after a reboot does not take the node off the network.
const PUBLIC_KEY: &str = "network.pub";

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
    /// The tasks that can start.
    pub(super) ready: BTreeSet<TaskId>,
}

pub(super) struct Keeper {
    own: AgentId,
    router: Router,
    resolver: Resolver,
    resolv_confs: ResolvConfs,
    /// The agent's directory on disk.
    directory: PathBuf,
    /// For [`Daemon::ensure`]. It exists while the node has units of the network.
    records: PathBuf,
    /// The units that were found running, and when.
    running: BTreeMap<&'static str, (Daemon, Instant)>,
    pub(super) reached: watch::Sender<Reached>,
}

impl Keeper {
    /// The error says which program is missing.
    pub(super) fn new(config: &NetworkConfig, own: AgentId, facts: &NodeFacts) -> Result<Self, String> {
        let (droverd, directory) = (programs::droverd(), Path::new(&facts.data_dir).join("agent"));
        let services = services_file::names_directory(&directory);
        let public_key = fs::read_to_string(directory.join(PUBLIC_KEY)).ok().filter(|key| !key.is_empty());
        let report = NodeNetwork { public_key, endpoint: config.endpoint, problem: None };
        Ok(Self {
            own,
            router: Router::new(config, &droverd, facts)?,
            resolver: Resolver::new(&droverd, &services, &config.resolver_arguments, &facts.task_slice),
            resolv_confs: ResolvConfs::new(&facts.runtime, &config.domain),
            directory,
            records: records(facts),
            running: BTreeMap::new(),
            reached: watch::Sender::new(Reached { report, ..Reached::default() }),
        })
    }

    /// Runs until the driver has stopped. The network stays.
    pub(super) async fn run(mut self, mut wanted: watch::Receiver<Wanted>, mut services: watch::Receiver<ServicesRevision>) {
        loop {
            // The tasks first: the services that came before their assignment are then published.
            let Wanted { systemd, tasks } = wanted.borrow_and_update().clone();
            let current = services.borrow_and_update().clone();
            // Without a copy on disk, the node waits for the leader's, and does not take the network away from its tasks.
            let is_known = current.is_confirmed() || current.services.subnet.is_some();
            if let (Some(systemd), Some(tasks), true) = (systemd, tasks, is_known) {
                self.reconcile(&current.services, &tasks, &systemd).await;
            }
            tokio::select! {
                changed = wanted.changed() => if changed.is_err() { return },
                Ok(()) = services.changed() => {}
                () = self.router.status_changed() => {}
                () = tokio::time::sleep(INTERVAL) => {}
            }
        }
    }

    async fn reconcile(&mut self, services: &Services, tasks: &Tasks, systemd: &Systemd) {
        let set_up = self.set_up(services, tasks, systemd).await;
        let resolver = match &set_up {
            Ok(resolver) => *resolver,
            // Tasks that run keep their resolver: most problems do not affect it.
            Err(_) => services.subnet.filter(|_| self.running.contains_key(resolver::SOCKET)).map(|subnet| subnet.router()),
        };
        let written = self.resolv_confs.update(tasks, resolver).map_err(|error| format!("cannot write the resolv.conf of a task: {error}"));
        let (status, before) = (self.router.status(), self.reached.borrow().report.clone());
        let problem = set_up.err().or(written.clone().err()).or(status.problem.clone());
        // A task in the node's network does not wait for a network that is out of order. It gets the resolver when that works.
        let is_out_of_order = problem.is_some() || services.subnet.is_none();
        let ready = tasks.iter().filter(|(task, spec)| match spec.options.network {
            _ if written.is_err() => false,
            None => is_out_of_order || (resolver.is_some() && self.router.has(task)),
            Some(_) => resolver.is_some() && self.router.has(task),
        });
        let ready = ready.map(|(task, _)| task.clone()).collect_set();
        match &problem {
            Some(problem) if before.problem.as_ref() != Some(problem) => warn!("the cluster network does not work: {problem}"),
            None if before.problem.is_some() => info!("the cluster network works again"),
            _ => {}
        }
        if let Some(key) = status.public_key.as_ref().filter(|_| status.public_key != before.public_key)
            && let Err(error) = fs::write(self.directory.join(PUBLIC_KEY), key)
        {
            warn!(%error, "cannot save the public key of the cluster network, ignoring: {error}");
        }
        let report = NodeNetwork { public_key: status.public_key.clone().or(before.public_key), endpoint: before.endpoint, problem };
        let reached = Reached { report, mtu: resolver.and(status.mtu), ready };
        self.reached.send_if_modified(|known| std::mem::replace(known, reached) != *known);
        self.resolv_confs.heal_mounts(tasks, systemd).await;
    }

    /// Returns the address of the resolver once it listens. The error is the node's problem.
    async fn set_up(&mut self, services: &Services, tasks: &Tasks, systemd: &Systemd) -> Result<Option<Ipv4Addr>, String> {
        let (Some(settings), Some(subnet)) = (services.network, services.subnet) else {
            self.running.clear();
            self.router.forget();
            return remove(&self.records, systemd).await.map(|()| None);
        };
        fs::create_dir_all(&self.records).map_err(|error| format!("cannot create {}: {error}", self.records.display()))?;
        for daemon in self.router.plan(settings, subnet, services, &self.own, tasks)? {
            self.ensure(daemon, systemd).await?;
        }
        let Some(namespace) = self.router.namespace() else { return Ok(None) };
        self.ensure(self.resolver.at(subnet.router(), &namespace), systemd).await?;
        Ok(Some(subnet.router()))
    }

    async fn ensure(&mut self, daemon: Daemon, systemd: &Systemd) -> Result<(), String> {
        let known = self.running.get(daemon.unit).filter(|(known, _)| *known == daemon);
        if known.is_some_and(|(_, at)| at.elapsed() < UNITS_INTERVAL) {
            return Ok(());
        }
        match daemon.ensure(&self.records, systemd).await {
            // A restart of the bus, or a busy one, is no problem of the network.
            Err(error) if known.is_some() && systemd.version().await.is_err() => warn!("{error}; trying again"),
            Err(error) => return Err(error),
            Ok(()) => {}
        }
        self.running.insert(daemon.unit, (daemon, Instant::now()));
        Ok(())
    }
}

/// The directory for [`Daemon::ensure`].
pub(super) fn records(facts: &NodeFacts) -> PathBuf {
    Path::new(&facts.runtime).join("network-units")
}

/// Takes the node off the network, if `records` shows that it is on it.
pub(super) async fn remove(records: &Path, systemd: &Systemd) -> Result<(), String> {
    if !records.exists() {
        return Ok(());
    }
    info!("removing this node's part of the cluster network");
    for unit in [resolver::SOCKET, resolver::SERVICE] {
        stop(unit, systemd).await.map_err(|error| format!("cannot stop {unit}: {}", error_chain(&error)))?;
    }
    Router::remove(systemd).await?;
    fs::remove_dir_all(records).map_err(|error| format!("cannot remove {}: {error}", records.display()))
}
