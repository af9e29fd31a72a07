//! The agent's configuration, filled in by `droverd`. The defaults are defined here.

use crate::machine::upgrade::UpgradeConfig;
use crate::network::NetworkConfig;
use crate::prepare::downloads::DownloadsConfig;
use crate::prepare::images::ImagesConfig;
use drover_core::model::cluster::agent::TASKS_MAX;
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::Role;
use drover_core::model::tasks::device::NodeDevice;
use drover_core::model::tasks::resources::{CustomResources, Ports};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::time::Millis;
use drover_transport::configuration::ConfigurationReport;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use tokio::sync::watch;

/// A validated configuration.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The node's name, matched by `hostname` constraints.
    pub name: String,
    /// Address at which other machines reach its tasks; `None`: the source address of its own connections.
    pub address: Option<IpAddr>,
    /// Directory that contains `agent/pki` and `agent/ledger`.
    pub data_dir: PathBuf,
    /// Addresses of masters' cluster listeners (`host:port`), where the search for the leader starts.
    pub masters: Vec<String>,
    /// Attributes for constraints.
    pub attributes: BTreeMap<String, String>,
    /// Resources to offer. Missing amounts default to what the machine has (see `facts`).
    pub resources: ResourceOverrides,
    /// The configured ports of drover on this machine, which no task gets on request.
    pub own_ports: Ports,
    /// Parts of `resources` that are reserved for a role.
    pub reserved: BTreeMap<Role, ResourceOverrides>,
    /// The devices that tasks can ask for, by name. `resources` counts them.
    pub devices: BTreeMap<String, NodeDevice>,
    /// The systemd service manager that runs the tasks.
    pub manager: Manager,
    /// The slice that contains all tasks.
    pub task_slice: String,
    /// What tasks may use beyond the defaults of the sandbox.
    pub permissions: Permissions,
    /// Whether `drover exec`, `cp` and `forward` reach its tasks.
    pub allows_exec: bool,
    /// Whether store paths from the masters need no signature that the node's Nix trusts.
    pub trusts_closures: bool,
    /// `None`: it runs no images, even if crun is installed.
    pub images: Option<ImagesConfig>,
    /// Its part of the cluster network.
    pub network: NetworkConfig,
    /// The limits and the proxy for the downloads of tasks.
    pub downloads: DownloadsConfig,
    /// How the machine upgrades itself.
    pub upgrade: UpgradeConfig,
    /// How long tasks count as running after the agent was stopped. They are replaced after that.
    pub absence: Millis,
    /// Address of the metrics listener.
    pub metrics_listen: MetricsListen,
    /// Where programs on this node reach the API of the masters.
    pub api_listen: ApiListen,
    /// The keys of the cluster's settings that this configuration sets itself.
    pub own_settings: std::collections::BTreeSet<String>,
    /// Address of Mesos' agent API, if the node has it.
    pub mesos_listen: Option<SocketAddr>,
    /// This node's limits.
    pub limits: Limits,
    /// What it reports of its configuration file. `None` if it runs without one.
    pub report: Option<watch::Receiver<ConfigurationReport>>,
}

/// Where the agent serves `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricsListen {
    /// No listener.
    Off,
    /// The default address. If it is in use, there is no listener.
    Default(SocketAddr),
    /// A configured address. If it is in use, the agent does not start.
    At(SocketAddr),
}

/// Where programs on this node reach the API of the masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApiListen {
    /// Nowhere.
    Off,
    /// At a master on the same machine, which listens on this loopback address. The agent does not listen.
    AtMaster(SocketAddr),
    /// At the default address of the agent. If it is in use, there is no listener.
    Default(SocketAddr),
    /// At a configured address of the agent. If it is in use, the agent does not start.
    At(SocketAddr),
}

/// Limits of a node. `docs/reference/configuration.md` describes what happens at each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Most tasks. The leader assigns no more.
    pub tasks: u32,
    /// Most log streams at a time. Further streams stay empty.
    pub log_streams: usize,
    /// Most commands, copies and forwarded connections in tasks at a time. Further ones are rejected.
    pub exec_streams: usize,
    /// Most bytes in one message of the leader. A longer one closes the session.
    pub message: usize,
    /// Time between two measurements of a task's resource usage; `None` turns them off.
    pub usage_interval: Option<Millis>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            tasks: TASKS_MAX,
            log_streams: 64,
            exec_streams: 64,
            message: 64 << 20,
            usage_interval: Some(Millis::from_secs(10)),
        }
    }
}

/// Configured amounts of resources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceOverrides {
    /// Thousandths of CPUs.
    pub cpus_milli: Option<u64>,
    /// Bytes of memory.
    pub mem_bytes: Option<u64>,
    /// Bytes of disk.
    pub disk_bytes: Option<u64>,
    /// Whole GPUs.
    pub gpus: Option<u64>,
    /// Custom resources.
    pub custom: CustomResources,
    /// Host ports.
    pub ports: Option<Ports>,
}

impl AgentConfig {
    /// Returns the defaults for a node called `name`.
    pub fn new(name: &str, data_dir: PathBuf, masters: Vec<String>) -> Self {
        Self {
            name: name.to_owned(),
            address: None,
            data_dir,
            masters,
            attributes: BTreeMap::new(),
            resources: ResourceOverrides::default(),
            own_ports: Ports::default(),
            reserved: BTreeMap::new(),
            devices: BTreeMap::new(),
            manager: Manager::System,
            task_slice: "drover.slice".to_owned(),
            permissions: Permissions::default(),
            allows_exec: true,
            trusts_closures: false,
            images: Some(ImagesConfig::default()),
            network: NetworkConfig::default(),
            downloads: DownloadsConfig::default(),
            upgrade: UpgradeConfig::default(),
            absence: Millis::from_secs(600),
            metrics_listen: MetricsListen::Default(SocketAddr::from(([127, 0, 0, 1], 7072))),
            // The port of the masters, so that clients find the API at the same address on every machine.
            own_settings: std::collections::BTreeSet::new(),
            api_listen: ApiListen::Default(SocketAddr::from(([127, 0, 0, 1], 7070))),
            mesos_listen: None,
            limits: Limits::default(),
            report: None,
        }
    }
}

/// The host name up to the first dot.
pub fn host_name() -> String {
    let name = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
    let short = name.split('.').next().unwrap_or_default();
    if short.is_empty() { "localhost".to_owned() } else { short.to_owned() }
}
