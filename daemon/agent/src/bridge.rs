//! The bridge to which containers with a network of their own are connected (docs/reference/images.md#networks). The agent does not change
//! the node's network. Units that run `droverd image` do:
//!
//! ```text
//!  the task's own unit: `droverd image run` records the connection in CONNECTIONS, and then makes it
//!  a connection whose unit has stopped ─▶ droverd-bridge-collect.service: `droverd image disconnect`
//! ```

use crate::prepare::programs;
use drover_core::node::unit::{PropertyValue, container_directory, exec};
use drover_pki::client::error_chain;
use drover_systemd::{RunResult, Systemd};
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
}

impl Collector {
    /// `droverd`: the path of that program. `runtime`: the agent's runtime directory.
    pub(crate) fn new(droverd: &str, runtime: &str, slice: &str) -> Self {
        use PropertyValue as V;
        let text = |text: &str| V::Text(text.to_owned());
        let argv = [droverd, "image", "--runtime", runtime, "disconnect"].map(str::to_owned).into();
        let own = vec![
            ("ExecStart", exec(argv)),
            // CAP_NET_ADMIN and CAP_NET_RAW, for iptables.
            ("CapabilityBoundingSet", V::U64(1 << 12 | 1 << 13)),
            ("NoNewPrivileges", V::Bool(true)),
            ("ProtectHome", text("yes")),
            ("ProtectSystem", text("full")),
        ];
        let properties = programs::oneshot("drover: network of stopped containers", slice, TIMEOUT, own).into();
        Self { properties, due: Arc::new(Mutex::new(Instant::now())) }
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
