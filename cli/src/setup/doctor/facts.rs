//! Collects facts about this machine, and about the masters as seen from it. A fact that cannot be read is kept as its error.

use crate::client::{Access, Client};
use crate::context::CommandContext;
use crate::endpoint::LOOPBACK;
use crate::exit::{Exit, Failure};
use crate::setup::machine::host_name;
use crate::setup::service::{Service, UnitState, is_nixos, run, systemctl};
use drover_api::agent::{JOURNAL_ERROR_FILE, MEMORY_SHORTAGE_FILE};
use drover_api::drover::{Masters, NetworkTest};
use drover_api::routes;
use drover_files::reflinks::has_reflinks;
use drover_files::volume_file::Layout;
use drover_pki::directory::{self, host_of};
use drover_pki::tls::Expect;
use drover_pki::{Credentials, Identity, Role};
use drover_transport::client::{ClientError, ClusterClient};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The group whose members administer the cluster, and the user that masters run as.
pub(super) const GROUP: &str = "drover";

/// The bridge that containers are connected to.
pub(super) const BRIDGE: &str = "drover0";

/// Where systemd keeps the directories of dynamic users, and so those of tasks.
pub(super) const PRIVATE: &str = "/var/lib/private";

/// The link of a node that is on the cluster network.
const NETWORK_LINK: &str = "/sys/class/net/drover-node";

/// The warnings of the cluster network and of the bridge. Each line has a message, a tab and the remedy.
const NETWORK_WARNINGS: [&str; 2] = ["/run/drover-network/warnings", "/run/drover/bridge/warnings"];

/// Everything that the checks need.
#[derive(Debug)]
pub(super) struct Facts {
    /// The version of the systemd that runs this machine, `252.39-1~deb12u1`.
    pub(super) systemd: Result<String, String>,
    /// Whether the machine runs NixOS.
    pub(super) is_nixos: bool,
    /// Why the agent cannot read the journal, as it has saved it.
    pub(super) journal_error: Option<String>,
    /// Why the node cannot keep the reservations of memory, as the agent has saved it.
    pub(super) memory_shortage: Option<String>,
    /// Why the master lacks the key of the secrets, as it has saved it.
    pub(super) key_error: Option<String>,
    /// The output of `nft list ruleset`, if the machine has nft and the [`BRIDGE`].
    pub(super) ruleset: Option<String>,
    /// The controllers of cgroup v2; `None` without cgroup v2.
    pub(super) controllers: Option<Vec<String>>,
    /// Whether there is a group [`GROUP`].
    pub(super) has_group: bool,
    /// The text of `/etc/nsswitch.conf`.
    pub(super) nsswitch: Option<String>,
    /// The mode of [`PRIVATE`] with its file type, its owner and its group; `None` until it exists.
    pub(super) private: Option<(u32, u32, u32)>,
    /// Free bytes for the data directory.
    pub(super) free_bytes: Option<u64>,
    /// Where the volumes are; `None` unless the machine is a node.
    pub(super) volumes: Option<Result<Volumes, String>>,
    /// Each node without reflinks on which apps need them, with these apps. Only a machine that reaches the API has any.
    pub(super) needs_reflinks: Result<Vec<(String, Vec<String>)>, Failure>,
    /// Data directory of droverd.
    pub(super) data_dir: PathBuf,
    /// The roles for which this machine has an identity.
    pub(super) nodes: Vec<Node>,
    /// The name by which other machines reach this one, and whether it resolves here.
    pub(super) name: Option<(String, Result<(), String>)>,
    /// The masters, as seen from here.
    pub(super) masters: Vec<Master>,
    /// The list of masters from the API; `None` where no API is expected.
    pub(super) api: Option<Result<Masters, Failure>>,
    /// Whether a master responds through the agent of this machine; `None` where the machine's own master serves the API.
    pub(super) agent_api: Option<Result<(), Failure>>,
    /// The result of a test from node to node; `None` where neither an API nor the cluster network is expected.
    pub(super) network: Option<Result<NetworkTest, Failure>>,
    /// The text of [`NETWORK_WARNINGS`].
    pub(super) network_warnings: String,
    /// Current time.
    pub(super) now: SystemTime,
}

/// A role for which this machine has an identity.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) role: Role,
    /// The identity, and when its certificate expires.
    pub(super) identity: Result<(Identity, SystemTime), directory::Error>,
    /// State of the daemon's unit; `None` if systemd does not respond.
    pub(super) unit: Option<UnitState>,
    /// A file of the identity that belongs to another user than the daemon's.
    pub(super) foreign_file: Option<PathBuf>,
}

/// The file system of the volumes of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Volumes {
    WithReflinks,
    WithoutReflinks,
    /// A volume file that is not mounted.
    Unmounted,
    /// A volume file that lacks so many bytes of its disk.
    Overcommitted(u64),
}

/// A master that this machine connects to.
#[derive(Debug)]
pub(super) struct Master {
    pub(super) address: String,
    /// Whether it must respond: it was named on the command line, or is the only known one. If there are several, one may fail.
    pub(super) is_required: bool,
    /// By how many seconds the clock here is ahead of the master's.
    pub(super) clock_ahead: Result<i64, ClientError>,
}

impl Facts {
    /// Collects all facts. `master`: check this one instead of the known ones.
    pub(super) async fn collect(context: &CommandContext, data_dir: &Path, master: Option<String>) -> Self {
        let version = systemctl(&["show", "--property=Version"]).await;
        let mut nodes = Vec::new();
        for role in [Role::Master, Role::Agent] {
            nodes.extend(Node::read(data_dir, role).await);
        }
        let is_master = nodes.iter().any(|node| node.role == Role::Master);
        let is_node = nodes.iter().any(|node| node.role == Role::Agent);
        let agent_api = if is_node && !is_master { Some(ping().await) } else { None };
        let api = if is_master || context.client.has_custom_addresses() { Some(members(context).await) } else { None };
        let identities = || nodes.iter().filter_map(|node| node.identity.as_ref().ok().map(|(identity, _)| identity));
        let name = match identities().next() {
            Some(identity) => identity.advertise.as_deref().and_then(host_of).or_else(|| Some(identity.name.clone())),
            None => host_name().ok(),
        };
        let name = match name {
            Some(name) => {
                let address = tokio::net::lookup_host((name.as_str(), 0)).await.map(drop).map_err(|error| error.to_string());
                Some((name, address))
            }
            None => None,
        };
        let members = api.as_ref().and_then(|api| api.as_ref().ok());
        let masters = master.map_or_else(|| known_masters(data_dir, members, identities()), |master| vec![master]);
        let is_required = masters.len() == 1;
        let is_on_network = matches!(agent_api, Some(Ok(()))) && Path::new(NETWORK_LINK).exists();
        let network = match members.is_some() || is_on_network {
            true if members.is_none() && context.client.token().is_none() => {
                Some(Err(Failure::new(Exit::Failed, "on a node without a master, that needs an API token")))
            }
            true => {
                let own = identities().find(|identity| identity.role == Role::Agent && !is_master);
                let test = routes::TestNetwork::at();
                Some(context.client.read(if let Some(own) = own { test.with("node", &own.id) } else { test }).await)
            }
            false => None,
        };
        Self {
            systemd: version.map(|text| text.trim_start_matches("Version=").to_owned()),
            is_nixos: is_nixos(),
            journal_error: std::fs::read_to_string(data_dir.join("agent").join(JOURNAL_ERROR_FILE)).ok(),
            memory_shortage: std::fs::read_to_string(data_dir.join("agent").join(MEMORY_SHORTAGE_FILE)).ok(),
            key_error: std::fs::read_to_string(data_dir.join(drover_pki::sealing::ERROR_FILE)).ok(),
            ruleset: match Path::new("/sys/class/net").join(BRIDGE).exists() {
                true => run("nft", &["--terse", "list", "ruleset"]).await.ok(),
                false => None,
            },
            controllers: std::fs::read_to_string("/sys/fs/cgroup/cgroup.controllers")
                .ok()
                .map(|text| text.split_whitespace().map(str::to_owned).collect()),
            has_group: nix::unistd::Group::from_name(GROUP).ok().flatten().is_some(),
            nsswitch: std::fs::read_to_string("/etc/nsswitch.conf").ok(),
            private: std::fs::symlink_metadata(PRIVATE).ok().map(|found| (found.mode(), found.uid(), found.gid())),
            free_bytes: free_bytes(data_dir),
            volumes: is_node.then(|| volumes(&Layout::of(data_dir)).map_err(|error| error.to_string())),
            needs_reflinks: if members.is_some() { needs_reflinks(context).await } else { Ok(Vec::new()) },
            data_dir: data_dir.to_owned(),
            name,
            masters: probe(data_dir, &nodes, masters, is_required).await,
            nodes,
            api,
            agent_api,
            network,
            network_warnings: NETWORK_WARNINGS.iter().filter_map(|file| std::fs::read_to_string(file).ok()).collect(),
            now: SystemTime::now(),
        }
    }
}

impl Node {
    async fn read(data_dir: &Path, role: Role) -> Option<Self> {
        let identity = match directory::identity(data_dir, role) {
            Ok(None) => return None,
            Ok(Some(identity)) => Credentials::load(data_dir, role).map(|credentials| (identity, credentials.not_after())),
            Err(error) => Err(error),
        };
        let foreign_file = foreign_file(&directory::pki_dir(data_dir, role));
        Some(Self { role, identity, unit: Service::new(role).read_state().await.ok(), foreign_file })
    }
}

/// systemd changes the owner of a daemon's files only if the directory itself has another owner.
fn foreign_file(pki: &Path) -> Option<PathBuf> {
    let owner = std::fs::metadata(pki.parent()?).ok()?.uid();
    let files = std::fs::read_dir(pki).ok()?.filter_map(|file| Some(file.ok()?.path()));
    files.chain([pki.to_owned()]).find(|file| std::fs::metadata(file).is_ok_and(|file| file.uid() != owner))
}

fn free_bytes(data_dir: &Path) -> Option<u64> {
    let existing = data_dir.ancestors().find(|dir| dir.exists())?;
    let system = rustix::fs::statvfs(existing).ok()?;
    Some(system.f_bavail * system.f_frsize)
}

fn volumes(layout: &Layout) -> std::io::Result<Volumes> {
    if layout.awaits_mount()? {
        return Ok(Volumes::Unmounted);
    }
    let file = layout.is_mounted()?.then(|| std::fs::metadata(&layout.file)).transpose()?;
    Ok(match file.map_or(0, |file| file.len().saturating_sub(file.blocks() * 512)) {
        0 if has_reflinks(&layout.volumes)? => Volumes::WithReflinks,
        0 => Volumes::WithoutReflinks,
        missing => Volumes::Overcommitted(missing),
    })
}

/// Any master's state is recent enough for that, so it also works without a leader.
async fn needs_reflinks(context: &CommandContext) -> Result<Vec<(String, Vec<String>)>, Failure> {
    let nodes = context.client.read(routes::ListNodes::at().with("stale", 1)).await?.nodes;
    Ok(nodes.into_iter().filter(|node| !node.needs_reflinks.is_empty()).map(|node| (node.name, node.needs_reflinks)).collect())
}

/// The masters, as reported by the API. Without a leader, the state of the master that responds.
async fn members(context: &CommandContext) -> Result<Masters, Failure> {
    match context.client.read(routes::ListMasters::at()).await {
        Err(failure) if failure.is_transient() => {
            context.client.read(routes::ListMasters::at().with("stale", 1)).await.map_err(|_| failure)
        }
        response => response,
    }
}

/// Sends a request to the agent of this machine, which forwards it.
async fn ping() -> Result<(), Failure> {
    let client = Client::new(&Access { addr: Some(LOOPBACK.to_owned()), ..Access::default() })?;
    client.call(routes::Ping::at()).await.map(drop)
}

/// The addresses of the other masters, from the best source available: the API, what the agent learned, the identity.
fn known_masters<'a>(data_dir: &Path, api: Option<&Masters>, identities: impl Iterator<Item = &'a Identity>) -> Vec<String> {
    let identities: Vec<&Identity> = identities.collect();
    let own = identities.iter().find_map(|identity| identity.advertise.clone());
    let learned = std::fs::read_to_string(data_dir.join("agent/masters")).unwrap_or_default();
    let sources = [
        api.into_iter().flat_map(|api| &api.masters).map(|master| master.address.clone()).collect::<Vec<_>>(),
        learned.lines().map(str::to_owned).collect(),
        identities.iter().flat_map(|identity| identity.peers.clone()).collect(),
    ];
    let mut known = sources.into_iter().find(|source| !source.is_empty()).unwrap_or_default();
    known.retain(|address| Some(address) != own.as_ref());
    known.sort();
    known.dedup();
    known
}

/// Connects to all of them concurrently.
async fn probe(data_dir: &Path, nodes: &[Node], masters: Vec<String>, is_required: bool) -> Vec<Master> {
    let usable = nodes.iter().find(|node| node.identity.is_ok());
    let credentials = usable.and_then(|node| Credentials::load(data_dir, node.role).ok());
    let probe = |address: String| {
        let client = match &credentials {
            Some(credentials) => ClusterClient::new(credentials, address.as_str(), Expect::AnyMaster),
            None => ClusterClient::unauthenticated(address.as_str()),
        };
        tokio::spawn(async move { Master { clock_ahead: client.clock_ahead().await, address, is_required } })
    };
    let probes: Vec<_> = masters.into_iter().map(probe).collect();
    let mut probed = Vec::new();
    for probe in probes {
        probed.push(probe.await.expect("a probe does not panic"));
    }
    probed
}
