//! Simulates thousands of agents in one process.
//!
//! The certificate authority in the master's data directory issues their certificates directly, without join tokens. For each
//! line of input, which has the number of agents that are to run, the program prints a line of counters. The agents
//! stop when the input is closed:
//!
//! ```text
//! ──▶ {"identities": 1000, …}       every agent has a certificate
//! 1000 ──▶ {"connected": 0, …}      all start to connect, as after a power failure
//! 1000 ──▶ {"connected": 1000, …}
//! ```

use anyhow::{Context, ensure};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{AgentInfo, TASKS_MAX, unreserved};
use drover_core::model::cluster::network::NodeNetwork;
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_load::{SimulationTotals, simulate};
use drover_pki::{Authority, Credentials, Role, directory};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Maximum number of agents that connect at the same time after the start.
const CONNECTING_MAX: i64 = 256;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The data directory of a master of the cluster, with the addresses of the masters and the certificate authority.
    #[arg(long)]
    master: PathBuf,
    /// The directory for the data of the agents. Existing identities are used again.
    #[arg(long)]
    directory: PathBuf,
    /// Number of agents.
    #[arg(long, default_value_t = 1000)]
    count: usize,
    /// Number of agents with a DNS server. Default: all.
    #[arg(long)]
    dns: Option<usize>,
}

/// Runs the agents until standard input is closed. Returns the last counters.
pub(crate) fn run(options: &Options) -> anyhow::Result<Value> {
    let started_at = Instant::now();
    let master = Credentials::load(&options.master, Role::Master)?;
    let authority = master.load_authority()?;
    let peers = &master.identity.peers;
    let agent = |number| identity(&options.directory.join(node_name(number)), number, &authority, peers);
    let agents: Vec<Credentials> = (0..options.count).map(agent).collect::<anyhow::Result<_>>()?;
    println!("{}", json!({ "identities": agents.len(), "seconds": started_at.elapsed().as_secs_f64() }));

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the runtime")?;
    let totals: &'static SimulationTotals = Box::leak(Box::default());
    let shutdown = CancellationToken::new();
    let mut not_started = agents.into_iter().enumerate().peekable();
    for line in std::io::stdin().lines() {
        let count: usize = line.context("cannot read standard input")?.parse()?;
        let agents = std::iter::from_fn(|| not_started.next_if(|(number, _)| *number < count)).collect();
        runtime.spawn(start(agents, options.dns.unwrap_or(options.count), totals, shutdown.clone()));
        println!("{}", counters(totals));
    }
    shutdown.cancel();
    Ok(counters(totals))
}

/// Starts the agents as fast as the leader admits them. Real nodes have their own processors for TLS handshakes. Here, thousands of
/// simultaneous handshakes would only delay each other until the leader closes the connections.
async fn start(
    agents: Vec<(usize, Credentials)>,
    with_dns: usize,
    totals: &'static SimulationTotals,
    shutdown: CancellationToken,
) {
    for (number, credentials) in agents {
        while number as i64 - totals.connected.load(Ordering::Relaxed) >= CONNECTING_MAX {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let id = AgentId::new(credentials.identity.id.clone());
        let address = Ipv4Addr::from_bits(u32::from(Ipv4Addr::new(127, 1, 0, 0)) + number as u32);
        let abilities = [Ability::SteadyHeartbeats, Ability::LargeNetworks].map(|ability| ability.as_str().to_owned()).into();
        // Any 32 bytes are a key. The handshakes of a real node go to a closed port of its own.
        let (public_key, endpoint) = (Some(format!("{number:A<43}=")), Some((address, 9).into()));
        let network = Some(NodeNetwork { public_key, endpoint, problem: None });
        let info = AgentInfo { address: Some(IpAddr::V4(address)), abilities, network, ..node(id, node_name(number)) };
        tokio::spawn(simulate(credentials, info, number < with_dns, totals, shutdown.clone()));
    }
}

fn node_name(number: usize) -> String {
    format!("node-{number:05}")
}

fn identity(data_dir: &Path, number: usize, authority: &Authority, peers: &[String]) -> anyhow::Result<Credentials> {
    if !directory::exists(data_dir, Role::Agent) {
        directory::add_agent(data_dir, &node_name(number), authority, peers.to_vec())?;
    }
    let credentials = Credentials::load(data_dir, Role::Agent)?;
    ensure!(credentials.identity.cluster == authority.cluster(), "{} belongs to another cluster", data_dir.display());
    Ok(credentials)
}

/// An agent with typical resources.
pub(crate) fn node(id: AgentId, host: String) -> AgentInfo {
    let scalars = Scalars { cpus_milli: 64_000, mem_bytes: 256 << 30, disk_bytes: 1 << 40, ..Scalars::default() };
    AgentInfo {
        resources: unreserved(scalars, Ports::from_ranges([(31_000, 31_999)])),
        tasks_max: TASKS_MAX,
        runs_checks: true,
        runs_framework_tasks: true,
        supports_volumes: true,
        ..AgentInfo::new(id, host)
    }
}

fn counters(totals: &SimulationTotals) -> Value {
    json!({
        "connected": totals.connected.load(Ordering::Relaxed),
        "running": totals.running.load(Ordering::Relaxed),
        "statuses": totals.statuses.load(Ordering::Relaxed),
        "informed": totals.informed.load(Ordering::Relaxed),
        "resolved": totals.resolved.load(Ordering::Relaxed),
    })
}
