//! The bridge to which containers with a network of their own are connected (docs/reference/images.md#networks). The agent does not change
//! the node's network. Units that run `droverd image` do:
//!
//! ```text
//!  the task's own unit: `droverd image run` records the connection in CONNECTIONS, and then makes it
//!  a connection whose unit has stopped ─▶ droverd-bridge-collect.service: `droverd image disconnect`
//!  any connection ─▶ droverd-bridge-heal.service: `droverd image heal-bridge`, which outlives the agent
//! ```

use crate::prepare::programs;
use drover_core::model::tasks::sandbox::GUARD_CAPABILITY;
use drover_core::node::unit::{PropertyValue, container_directory, exec};
use drover_systemd::{RunResult, Systemd};
use drover_transport::client::error_chain;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tracing::warn;

/// The directory with a file for each container that has an address or published ports. It has the container's name.
pub const CONNECTIONS: &str = "/run/drover/bridge/connections";

/// Where distributions and the plugins' own releases install them.
const PLUGIN_DIRECTORIES: &[&str] = &["/usr/lib/cni", "/usr/libexec/cni", "/opt/cni/bin"];
const PLUGINS: &[&str] = &["bridge", "host-local", "portmap"];

/// Time between two searches for stopped containers, and the delay after a unit that has failed.
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// How long one unit may take. It keeps what it has done.
const TIMEOUT: Duration = Duration::from_secs(600);

const UNIT: &str = "droverd-bridge-collect.service";
const HEALER: &str = "droverd-bridge-heal.service";

/// `[agent.images.bridge]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BridgeConfig {
    /// The directory of the CNI plugins; `None`: it is looked for.
    pub plugins: Option<PathBuf>,
    /// Path of iptables; `None`: it is looked for.
    pub iptables: Option<PathBuf>,
    /// The network.
    pub settings: BridgeSettings,
}

/// The network of the bridge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BridgeSettings {
    /// The IPv4 addresses of containers. The node has the first.
    pub subnet: String,
    /// The size of the largest packet, in bytes.
    pub mtu: u32,
    /// The name servers of containers; empty: those of the node that a container can reach.
    pub name_servers: Vec<IpAddr>,
}

impl BridgeSettings {
    /// The number of addresses for containers: all but those of the network, the node and broadcasts.
    pub(crate) fn addresses(&self) -> Option<u32> {
        u32::MAX.checked_shr(self.subnet.split_once('/')?.1.parse().ok()?)?.checked_sub(2)
    }
}

impl Default for BridgeSettings {
    fn default() -> Self {
        Self { subnet: "172.27.64.0/20".to_owned(), mtu: 1500, name_servers: Vec::new() }
    }
}

/// What `droverd image` needs to connect containers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeBridge {
    /// The directory of the CNI plugins.
    pub plugins: PathBuf,
    /// Path of iptables.
    pub iptables: PathBuf,
    /// The network.
    pub settings: BridgeSettings,
}

impl NodeBridge {
    /// Finds the programs, or returns which one is missing.
    pub(crate) fn find(config: &BridgeConfig) -> Result<Self, String> {
        let directories =
            config.plugins.clone().map_or_else(|| PLUGIN_DIRECTORIES.iter().map(Into::into).collect_vec(), |one| vec![one]);
        let plugins = directories.iter().find(|directory| PLUGINS.iter().all(|name| directory.join(name).exists()));
        let plugins = plugins.ok_or_else(|| format!("the CNI plugins {} are not in {directories:?}", PLUGINS.join(", ")))?;
        let iptables = programs::find("iptables", config.iptables.as_deref())?;
        Ok(Self { plugins: plugins.clone(), iptables, settings: config.settings.clone() })
    }
}

/// The names in `directory` whose container has stopped: it has no [`container_directory`].
pub fn of_stopped_containers(directory: &Path) -> impl Iterator<Item = String> {
    let names = directory.read_dir().into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.filter(|name| matches!(container_directory(name).try_exists(), Ok(false)))
}

/// Removes the connections of stopped containers. It does not wait for the collection of images, which can take minutes.
#[derive(Debug)]
pub(crate) struct Collector {
    properties: Arc<[(String, PropertyValue)]>,
    /// When the next search is due. Locked while the unit runs.
    due: Arc<Mutex<Instant>>,
    /// The same two for the [`HEALER`].
    healer: Arc<[(String, PropertyValue)]>,
    healer_due: Arc<Mutex<Instant>>,
}

impl Collector {
    /// `droverd`: the path of that program. `runtime`: the agent's runtime directory.
    pub(crate) fn new(droverd: &str, runtime: &str, slice: &str) -> Self {
        use PropertyValue as V;
        let text = |text: &str| V::Text(text.to_owned());
        let own = |action: &str| {
            vec![
                ("ExecStart", exec([droverd, "image", "--runtime", runtime, action].map(str::to_owned).into())),
                // CAP_NET_ADMIN and CAP_NET_RAW, for iptables.
                ("CapabilityBoundingSet", V::U64(1 << 12 | 1 << 13 | GUARD_CAPABILITY)),
                ("NoNewPrivileges", V::Bool(true)),
                ("ProtectHome", text("yes")),
                ("ProtectSystem", text("full")),
            ]
        };
        let properties = programs::oneshot("drover: network of stopped containers", slice, TIMEOUT, own("disconnect")).into();
        let mut healer = programs::oneshot("drover: rules of the bridge", slice, TIMEOUT, own("heal-bridge"));
        healer.retain(|(name, _)| name != "Type");
        healer.push(("Environment".to_owned(), V::Texts(vec![format!("PATH={}", programs::DIRECTORIES.join(":"))])));
        let [due, healer_due] = [(); 2].map(|()| Arc::new(Mutex::new(Instant::now())));
        Self { properties, due, healer: healer.into(), healer_due }
    }

    /// Starts the unit that restores the rules of the bridge, if that has containers.
    pub(crate) fn heal_if_due(&self, systemd: &Systemd) {
        let is_used = || Path::new(CONNECTIONS).read_dir().is_ok_and(|mut entries| entries.next().is_some());
        let due = Arc::clone(&self.healer_due).try_lock_owned().ok();
        let Some(mut due) = due.filter(|due| **due <= Instant::now() && is_used()) else { return };
        let (properties, systemd) = (Arc::clone(&self.healer), systemd.clone());
        tokio::spawn(async move {
            match systemd.run_service(HEALER, &properties, [None; 3]).await {
                Ok(RunResult::Succeeded) => return,
                Ok(RunResult::Cancelled(_) | RunResult::Exists) => {}
                Ok(RunResult::Failed(_)) => warn!("cannot restore the rules of the bridge: see `journalctl --unit={HEALER}`"),
                Err(error) => warn!("cannot run {HEALER}, trying again later: {}", error_chain(&error)),
            }
            *due = Instant::now() + RETRY_DELAY;
        });
    }

    pub(crate) fn collect_if_due(&self, systemd: &Systemd) {
        let Some(mut due) = Arc::clone(&self.due).try_lock_owned().ok().filter(|due| **due <= Instant::now()) else { return };
        let (properties, systemd) = (Arc::clone(&self.properties), systemd.clone());
        tokio::spawn(async move {
            let mut delay = INTERVAL;
            if tokio::task::block_in_place(|| of_stopped_containers(Path::new(CONNECTIONS)).next().is_some()) {
                match systemd.run(UNIT, &properties).await {
                    Ok(RunResult::Succeeded | RunResult::Cancelled(_) | RunResult::Exists) => {}
                    Ok(RunResult::Failed(_)) => {
                        warn!(
                            "cannot close the ports of stopped containers, trying again later: see `journalctl --unit={UNIT}`"
                        );
                        delay = RETRY_DELAY;
                    }
                    // The bus rejects calls while hundreds of units are being stopped, which is just when this is needed.
                    Err(error) => warn!("cannot run {UNIT}, trying again: {}", error_chain(&error)),
                }
            }
            *due = Instant::now() + delay;
        });
    }
}
