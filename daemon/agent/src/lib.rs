//! The drover agent: runs the tasks assigned to this node as systemd units and reports their status to the leading
//! master.
//!
//! The agent is not a supervisor. Each task is a unit of PID 1, so the agent may stop, crash or be upgraded at any
//! time. Its own actions are recorded in the ledger, systemd knows the running units, and the leader sends the
//! assignment. [`drover_core::node::unit::reconcile`] compares the three, after start-up exactly as later. All decisions are
//! made in [`drover_core::node`], which does no I/O; this crate feeds it events and executes its effects.
//!
//! Tokio tasks, all started by [`run`] and stopped by its cancellation token:
//! * The driver (`driver`) owns the agent's state. It receives messages of the session (channel of 64), results of
//!   operations (channel of 256) and systemd's changes (merged, one entry per unit). While the driver is busy the
//!   session stops reading, which the leader notices.
//! * `address` checks the node's address every few seconds.
//! * `session` maintains the connection to the leader. The driver sends it messages over a channel of 64. It renews the
//!   node's certificate in a further Tokio task, which ends with the connection.
//! * An operation (`operations`) is one call to systemd or one query of the journal. At most 8 starts and 512 other
//!   calls run at a time.
//! * `contents` gets the secrets and the files of a task from the leader, 8 tasks at a time.
//! * `store` looks up the Nix store paths that a task names, and fetches missing ones in a unit, 8 at a time. `closures` passes it
//!   those of the masters.
//! * `images` pulls the image of a task in a unit, 8 at a time, and removes unused ones in another. It does both for operators, too.
//! * `transfers` runs the units that copy, export and import volumes, at most 8, and forwards their streams.
//! * `backups` runs restic for the leader, and connects it to such a unit or to a command in a task.
//! * `exec` runs a unit for each command, copy and forwarded connection in a task, 64 by default, and forwards its frames.
//! * `volumes` prepares and deletes volumes in units, and measures them on a blocking thread.
//! * `devices` copies the device nodes of a task in a unit, as a part of its start.
//! * `reservations` protects the reserved memory of tasks, in one Tokio task at a time.
//! * `network` describes the node's part of the cluster network, and keeps its units running.
//! * `bridge` closes the ports of stopped containers in a unit.
//! * A probe (`prober`) is one request, connection or command of a health or readiness check. At most 256 run at a
//!   time, 8 of them commands. The driver starts due probes and collects results in batches, at most 50 times a second.
//! * `api_listener` forwards the connections of local clients to the API of the leader, at most 64, each in a Tokio task.
//! * `executor_listener` serves Mesos' executor API, at most 4096 connections, each in a Tokio task. It passes calls to the
//!   driver over a channel of 64.
//! * `services` holds a copy of the cluster's services for the edge, the DNS server and the cluster network. The session updates
//!   it over a channel of 64.
//! * `usage` measures what tasks use. The driver calls it at each tick for a tenth of the tasks.
//! * `queries` answers the leader's queries about a task's unit from systemd and `/proc`, 16 at a time. Simultaneous
//!   queries about one task share a response.
//! * `files` reads the sandboxes of tasks for the leader's queries, on at most 4 blocking threads.
//! * `upgrade` starts the unit that upgrades the machine, and reboots it. It carries out one order of the leader at a time.
//! * `journal_health` checks that the journal can be read, on a blocking thread.
//! * A log stream (`logs`) is a blocking reader and a sender, at most 64. All of them share one connection to the
//!   leader (`streams`).

mod asked_topics;
mod backups;
mod bridge;
mod certificates;
mod clock;
mod companion;
mod config;
mod driver;
mod executors;
mod freezes;
mod inspect;
mod last_contact;
mod leases;
mod ledger;
mod listeners;
mod machine;
mod masters;
mod metrics;
mod network;
mod operations;
mod prepare;
mod prober;
mod services;
mod services_file;
mod session;
mod streams;
mod withdrawal;

pub use asked_topics::Asker;
pub use backups::{BatchOfParts, WholeBackup};
pub use bridge::{BridgeConfig, BridgeSettings, CONNECTIONS, NodeBridge, of_stopped_containers};
pub use certificates::certificates_directory;
pub use config::{AgentConfig, ApiListen, Limits, MetricsListen, ResourceOverrides, host_name};
pub use drover_core::model::tasks::sandbox::Manager;
pub use inspect::edge_counters::EdgeCounters;
pub use inspect::logs::{to_line, to_query};
pub use leases::lease_left_and_over;
pub use listeners::Sockets;
pub use machine::ports::listening_tcp_ports;
pub use machine::upgrade::UpgradeConfig;
pub use metrics::AGENT as METRICS;
pub use network::{NetworkConfig, report_denied_name};
pub use prepare::downloads::DownloadsConfig;
pub use prepare::executable::Execution;
pub use prepare::images::{DIGEST_FILE, IMAGES_FILE, ImagesConfig, NodeImages, PROGRESS_FILE};
pub use prepare::transfers::{TransferJob, TransferWork};
pub use prepare::volumes::{CopiedFiles, FILES_MARK, VolumeFiles, content_of};
pub use prepare::volumes::{STARTED_SUFFIX, TreeEntry, VOLUME_SUFFIXES, VolumeOrder, VolumeUser, walk_tree};
#[doc(hidden)]
pub use prober::check_tasks;
pub use services::{Discovery, SERVICES_CONFIRMED};
pub use services_file::{ServicesReader, names_directory};
pub use withdrawal::wait_for_withdrawal;
// For `./bench agents`, whose simulated agents have real sessions.
#[doc(hidden)]
pub use {
    services::{Follower, FromSession, Update},
    session::{FromLeader, SessionHandles, start_without_node},
};

use anyhow::Context;
use driver::{Driver, Node, Persisted};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::AgentId;
use drover_core::node::unit::{NodeFacts, NodeMemory};
use drover_pki::tls::ForwardedApi;
use drover_pki::{Credentials, Role};
use drover_systemd::{Systemd, cgroup, runtime};
use drover_transport::client::error_chain;
use itertools::Itertools;
use last_contact::LastContact;
use ledger::LedgerFile;
use masters::LearnedMasters;
use std::path::Path;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, info, info_span, warn};

/// Time between attempts to reach systemd at start-up.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Runs an agent until `shutdown`, and sets `ready` after the first reconciliation with systemd. Tasks keep running
/// when the agent stops, and the leader is informed of that. `discovery` is the edge or DNS server on this node, if
/// there is one. A new value of `permissions` replaces those of `config`.
///
/// # Errors
/// The node has no agent identity, its volume file is not mounted, its ledger cannot be read or written, or the kernel does not report
/// the boot id.
pub async fn run(
    config: AgentConfig,
    permissions: watch::Receiver<Permissions>,
    discovery: Option<Discovery>,
    sockets: Sockets,
    ready: watch::Sender<bool>,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    let credentials = Credentials::load(&config.data_dir, Role::Agent).context("this node is not an agent of a cluster")?;
    machine::facts::check_volume_file(&config.data_dir)?;
    credentials.complete_renewal();
    let id = AgentId::new(credentials.identity.id.clone());
    let (ledger, recorded) = LedgerFile::open(&config.data_dir.join("agent"), &id)?;
    let metrics_socket = listeners::metrics_listener::open(&config.metrics_listen).await?;
    let api_socket = listeners::api_listener::open(ForwardedApi::Masters, config.api_listen, sockets.api).await?;
    let mesos_listen = config.mesos_listen.map_or(ApiListen::Off, ApiListen::At);
    let mesos_socket = listeners::api_listener::open(ForwardedApi::MesosAgent, mesos_listen, sockets.mesos).await?;
    let api = match (&api_socket, config.api_listen) {
        (Some(socket), _) => Some(socket.local_addr()?),
        (None, ApiListen::AtMaster(address)) => Some(address),
        (None, _) => None,
    };
    let executor_socket = listeners::executor_listener::open(sockets.executors).await;
    let executor_api = executor_socket.as_ref().and_then(|socket| socket.local_addr().ok());
    let is_edge = discovery.as_ref().is_some_and(|discovery| discovery.applied.is_some());
    let edge = discovery.as_ref().and_then(|discovery| discovery.counters.clone());
    let other_metrics = discovery.as_ref().map_or(&[][..], |discovery| discovery.metrics);
    let nodes = discovery.as_ref().map(|discovery| discovery.services.subscribe());
    // Available immediately: a node without a connection to the masters uses the services it knew last.
    let (service_copy, services) = discovery.map(|discovery| services::open(discovery, &config.data_dir.join("agent"))).unzip();
    let Some(systemd) = find_systemd(config.manager, &shutdown).await else { return Ok(()) };
    let (store, nix_store) = prepare::store::find(config.manager).unzip();
    let runtime_dir = last_contact::directory(config.data_dir.join("agent"));
    let resources = machine::facts::resources(&config);
    let mut facts = NodeFacts {
        name: Some(config.name.clone()),
        // Set once systemd is connected. Nothing is decided before that.
        manager_run: String::new(),
        systemd,
        is_nixos: Path::new("/etc/NIXOS").exists(),
        manager: config.manager,
        task_slice: config.task_slice.clone(),
        state_root: machine::facts::state_root(config.manager, systemd)?,
        runtime: to_text(&runtime_dir)?,
        contents: to_text(&prepare::contents::directory(&runtime_dir, config.manager, &id))?,
        data_dir: to_text(&config.data_dir)?,
        enforces: cgroup::enforced_controllers(machine::facts::manager_cgroup(config.manager).as_deref()),
        memory: NodeMemory { offered_bytes: resources.total().mem_bytes, total_bytes: machine::facts::machine_memory() },
        devices: config.devices.clone(),
        failed_devices: Vec::new(),
        permissions: config.permissions.clone(),
        nix_store,
        cat: prepare::programs::find("cat", None).ok().map(|path| path.to_string_lossy().into_owned()),
        images: None,
        api: api.map(|address| address.to_string()),
        executor_api: executor_api.map(|address| address.to_string()),
    };
    runtime::prepare(&facts).context("cannot prepare the directory that hides systemd's sockets from tasks")?;
    facts.enforces.extend(prepare::volumes::has_project_quotas(&facts.state_root).then(|| "disk".to_owned()));
    let images = prepare::images::Images::open(config.images.as_ref(), &mut facts);
    // Cancelled after the driver has stopped, because the driver still informs the leader of the shutdown.
    let stop_helpers = CancellationToken::new();
    let helpers_guard = stop_helpers.clone().drop_guard();
    let learned = LearnedMasters::open(&config.data_dir.join("agent"));
    let masters = config.masters.iter().chain(&credentials.identity.peers).cloned().collect_vec();
    let of_edge = nodes.clone().filter(|_| is_edge);
    let network = network::Network::start(&config.network, &resources.ports_on_request, id.clone(), &facts, nodes.clone());
    let address = machine::address::follow(config.address, masters, learned.subscribe(), nodes, stop_helpers.clone()).await;
    let bridge = config.images.as_ref().and_then(|images| images.bridge.as_ref());
    let mut info = AgentInfo {
        id,
        host: config.name.clone(),
        boot_id: machine::facts::boot_id().context("cannot read the boot id of the kernel")?,
        used_ports: machine::ports::PortWatch::first_report(&resources, &recorded),
        resources,
        attributes: config.attributes.clone(),
        systemd,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        enforces: facts.enforces.clone(),
        tasks_max: config.limits.tasks,
        permissions: Some(config.permissions.clone()),
        runs_checks: true,
        is_edge,
        address: Some(*address.borrow()),
        has_nix: Some(store.is_some()),
        runs_framework_tasks: true,
        supports_volumes: true,
        runs_executors: executor_api.is_some(),
        runs_executor_groups: executor_api.is_some(),
        runs_images: images.is_some(),
        supports_container_options: images.is_some(),
        has_bridge: facts.images.as_ref().is_some_and(|images| images.has_bridge),
        bridge_addresses: bridge.and_then(|bridge| bridge.settings.addresses()).filter(|count| *count < config.limits.tasks),
        abilities: Ability::names_of_this_release(),
        own_settings: config.own_settings.clone(),
        network: network.report(),
        is_stopping: false,
    };
    info.abilities.retain(|name| config.allows_exec || name != Ability::Exec.as_str());
    info.abilities.extend(config.upgrade.abilities().chain(machine::facts::reflinks(&facts.data_dir)));
    let mesos_state = drover_mesos::operator::state_of_agent(&info);
    // All log lines of the driver carry the agent's id, as the master's lines about this agent do.
    let span = info_span!("agent", agent_id = %info.id);
    let known = recorded.tasks.len();
    info!(agent_id = %info.id, host = info.host, address = %*address.borrow(), systemd, enforces = ?info.enforces, known, "agent started");
    metrics::TASKS_MAX.set([], i64::from(config.limits.tasks));
    if let Some(listener) = metrics_socket {
        tokio::spawn(listeners::metrics_listener::run(listener, other_metrics, stop_helpers.clone()));
    }
    let (last_contact, last_contact_at) = LastContact::open(&runtime_dir, &info.boot_id, last_contact::since_boot())
        .context("cannot save the time of last contact with a master")?;
    let volumes = drover_core::node::unit::volumes_directory(&facts.data_dir).into();
    let session = session::start(&config, credentials, learned, info, Some(volumes), services, stop_helpers.clone());
    let (leader, membership) = (session.leader_address.clone(), session.membership_status.clone());
    let service_copy = service_copy.map(|copy| tokio::spawn(copy.run(session.to_leader.clone(), leader, membership)));
    certificates::start(&config.data_dir, of_edge, session.streams.clone(), stop_helpers.clone());
    for (api, socket) in [(ForwardedApi::Masters, api_socket), (ForwardedApi::MesosAgent, mesos_socket)] {
        let Some(listener) = socket else { continue };
        tokio::spawn(listeners::api_listener::run(api, listener, session.streams.clone(), stop_helpers.clone()));
    }
    let closures = prepare::closures::Closures { leaders: session.streams.clone(), are_trusted: config.trusts_closures };
    let store = store.map(|store| store.with_closures(closures));
    images.iter().for_each(|images| images.connect(session.streams.clone()));
    let persisted = Persisted { ledger, recorded, last_contact, last_contact_at };
    let node = Node { facts, address, permissions, store, images, network, edge };
    let mut driver = Driver::new(persisted, node, session, ready, &config);
    if let Some(listener) = executor_socket {
        let (to_driver, requests) = mpsc::channel(64);
        driver.serve_executors(requests);
        tokio::spawn(listeners::executor_listener::run(listener, mesos_state.into(), to_driver, stop_helpers.clone()));
    }
    let result = driver.run(shutdown).instrument(span).await;
    drop(helpers_guard);
    if let Some(service_copy) = service_copy {
        // Waits until the last update is saved.
        service_copy.await.ok();
    }
    result
}

fn to_text(path: &Path) -> anyhow::Result<String> {
    path.to_str().map(str::to_owned).with_context(|| format!("{} is not UTF-8", path.display()))
}

/// Returns systemd's version once systemd responds, or `None` after `shutdown`.
async fn find_systemd(manager: Manager, shutdown: &CancellationToken) -> Option<u32> {
    loop {
        let version = async {
            let (systemd, _changes) = Systemd::connect(manager).await?;
            systemd.version().await
        };
        match version.await {
            Ok(version) => return Some(machine::facts::leading_number(&version)),
            Err(error) => warn!("cannot reach systemd yet, trying again: {}", error_chain(&error)),
        }
        tokio::select! {
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
            () = shutdown.cancelled() => return None,
        }
    }
}
