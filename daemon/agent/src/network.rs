//! The node's part of the cluster network (docs/operating/network.md). The agent changes no network itself. It describes the network, and has
//! systemd run the units that make it and that outlive the agent.
//!
//! ```text
//!  services, ledger ─▶ keeper ─▶ plan ─▶ droverd-network.service ─▶ status ─▶ keeper ─▶ tasks may start; key and problem, for the leader
//!                        └─▶ droverd-resolver.socket, and each task's resolv.conf and hosts
//! ```
//!
//! Invariant: a node's network follows only from its copy of the services and from its ledger. Nodes get no keys and no routes
//! from each other. No packet passes through drover, and the resolver keeps running without the agent.

mod config;
mod daemons;
mod hosts;
mod keeper;
mod lost_peers;
mod other_nodes;
mod plan;
mod probe;
mod refusals;
mod resolv_conf;
mod resolver;
mod router;

pub use config::NetworkConfig;
pub use refusals::report_denied_name;
pub(crate) use resolv_conf::bypass_nscd;

use crate::services_file::names_directory;
use drover_api::agent::{NodeReply, PROBED_ROUTERS_MAX};
use drover_core::decide::services::ServicesRevision;
use drover_core::model::cluster::network::{NodeNetwork, Scope};
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::resources::Ports;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{Ledger, NodeFacts};
use drover_systemd::Systemd;
use keeper::{Keeper, Reached, Wanted};
use other_nodes::OtherNodes;
use refusals::Refusals;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tracing::{info, warn};

/// After this time, the driver decides again whether a task still waits.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Access to the keeper. The default is that of a node which is not on the network.
#[derive(Debug, Clone, Default)]
pub(crate) struct Network {
    wanted: watch::Sender<Wanted>,
    /// `None`: the node cannot be on the network.
    reached: Option<watch::Receiver<Reached>>,
    other_nodes: Option<OtherNodes>,
    refusals: Refusals,
}

impl Network {
    /// Nothing happens on the node before the `services` have a subnet for it.
    pub(crate) fn start(
        config: &NetworkConfig,
        on_request: &Ports,
        own: AgentId,
        facts: &NodeFacts,
        services: Option<watch::Receiver<ServicesRevision>>,
    ) -> Self {
        let (wanted, mut from_driver) = watch::channel(Wanted::default());
        let keeper = match services.filter(|_| config.is_enabled && facts.manager == Manager::System) {
            Some(services) => Keeper::new(config, on_request, own, facts).map(|keeper| (keeper, services)),
            None => Err("it is turned off, or the tasks run in a user's service manager".to_owned()),
        };
        match keeper {
            Ok((keeper, services)) => {
                let reached = Some(keeper.reached.subscribe());
                let names = names_directory(&Path::new(&facts.data_dir).join("agent"));
                let other_nodes = Some(OtherNodes::start(services.clone(), &names));
                tokio::spawn(keeper.run(from_driver, services));
                let refusals = Refusals::start(&names, keeper::runtime_directory(facts).join("refusals.json"));
                Self { wanted, reached, other_nodes, refusals }
            }
            Err(reason) => {
                info!("this node takes no part in the cluster network: {reason}");
                let records = keeper::runtime_directory(facts);
                tokio::spawn(async move {
                    // Tasks that an earlier agent has put on the network keep it until they have terminated.
                    let is_unused = |wanted: &Wanted| {
                        wanted.systemd.is_some()
                            && wanted
                                .tasks
                                .as_ref()
                                .is_some_and(|tasks| !tasks.values().any(|spec| spec.uses_cluster_resolver()))
                    };
                    let systemd = from_driver.wait_for(is_unused).await.ok().and_then(|wanted| wanted.systemd.clone());
                    if let Some(systemd) = systemd
                        && let Err(error) = keeper::remove(&records, &systemd).await
                    {
                        warn!("{error}; the next agent tries again");
                    }
                });
                Self { wanted, ..Self::default() }
            }
        }
    }

    /// Uses this connection for all further calls.
    pub(crate) fn use_connection(&self, systemd: Systemd) {
        self.wanted.send_modify(|wanted| wanted.systemd = Some(systemd));
    }

    /// Gives the tasks of a reconciled ledger their place on the network, and removes all others.
    pub(crate) fn update(&self, ledger: &Ledger) {
        let tasks = || ledger.tasks.iter().filter(|(_, task)| !task.is_terminal());
        self.wanted.send_if_modified(|wanted| {
            let is_changed = !wanted.tasks.as_ref().is_some_and(|known| known.keys().eq(tasks().map(|(id, _)| id)));
            if is_changed {
                let tasks = tasks().map(|(id, task)| (id.clone(), task.spec.clone())).collect::<BTreeMap<_, _>>();
                self.refusals.follow(&tasks);
                wanted.tasks = Some(Arc::new(tasks));
            }
            is_changed
        });
    }

    /// A task in the node's network has started. Its rules need its control group, which exists only now.
    pub(crate) fn look_again(&self) {
        self.wanted.send_modify(|_| {});
    }

    /// What the leader needs to know; `None`: the node cannot be on the network.
    pub(crate) fn report(&self) -> Option<NodeNetwork> {
        self.reached.as_ref().map(|reached| reached.borrow().report.clone())
    }

    /// Waits until the report has a key of WireGuard. Returns `false` if it will never have one.
    pub(crate) async fn wait_for_key(&mut self) -> bool {
        let Some(reached) = &mut self.reached else { return false };
        reached.wait_for(|reached| reached.report.public_key.is_some()).await.is_ok()
    }

    /// Waits until a task can start.
    pub(crate) async fn join(self, task: &TaskId) -> FetchOutcome {
        let Some(mut reached) = self.reached else {
            return FetchOutcome::Failed(
                "its node takes no part in it; the agent has logged the reason at its start".to_owned(),
            );
        };
        match tokio::time::timeout(JOIN_TIMEOUT, reached.wait_for(|reached| reached.outcomes.contains_key(task))).await {
            Ok(Ok(reached)) => reached.outcomes[task].clone(),
            _ => FetchOutcome::NotRun,
        }
    }

    /// What their `egress` has refused to the tasks within a scope.
    pub(crate) async fn refusals(self, within: Scope) -> NodeReply {
        match self.refusals.within(&within).await {
            Ok(tasks) => NodeReply::Refusals { tasks },
            Err(reason) => NodeReply::Failed { reason },
        }
    }

    /// Tests the way to these routers.
    pub(crate) async fn probe(self, routers: Vec<Ipv4Addr>) -> NodeReply {
        let mtu = self.reached.and_then(|reached| reached.borrow().mtu);
        match mtu {
            _ if routers.len() > PROBED_ROUTERS_MAX => {
                NodeReply::Failed { reason: format!("it tests at most {PROBED_ROUTERS_MAX} nodes at a time") }
            }
            None => NodeReply::Failed { reason: "it is not on the cluster network".to_owned() },
            Some(mtu) => {
                if let Some(others) = self.other_nodes {
                    others.meet(&routers).await;
                }
                NodeReply::NetworkProbed { mtu, peers: probe::probe(&routers, mtu).await }
            }
        }
    }
}
