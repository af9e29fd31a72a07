//! `droverd standalone`: a whole cluster in one process, for a single machine with systemd as PID 1. The first start creates
//! the cluster and its certificate authority; later starts continue with the same data. An unprivileged user's tasks run in the
//! systemd manager of that user.

use anyhow::Context;
use drover_agent::{AgentConfig, ApiListen, Manager};
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::tasks::sandbox;
use drover_discovery::dns::DnsConfig;
use drover_master::MasterConfig;
use drover_pki::{Role, directory};
use droverd::config::Config;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// Directory for persistent data [default: /var/lib/droverd, or ~/.local/state/drover for an unprivileged user].
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// Address of the HTTP API.
    #[arg(long, default_value = "127.0.0.1:7070")]
    api_listen: SocketAddr,
    /// Address of the cluster listener, which the agent of this process uses.
    #[arg(long, default_value = "127.0.0.1:7071")]
    cluster_listen: SocketAddr,
}

/// Creates the cluster if it does not exist, and returns its configuration.
pub(crate) fn prepare(options: &Options) -> anyhow::Result<Config> {
    let is_root = nix::unistd::geteuid().is_root();
    let data_dir = match &options.data_dir {
        Some(data_dir) => data_dir.clone(),
        None if is_root => PathBuf::from(droverd::config::DATA_DIR),
        None => user_state_dir()?,
    };
    let name = drover_agent::host_name();
    let advertise = options.cluster_listen.to_string();
    if !directory::exists(&data_dir, Role::Master) {
        directory::init_cluster(&data_dir, &name, &advertise, true)?;
    }
    let mut master = MasterConfig::new(&name, data_dir.clone());
    master.api_listen = Some(options.api_listen);
    master.own_settings.insert(drover_core::model::cluster::settings::API_LISTEN.to_owned());
    if !is_root {
        // A directory that only the user can access. `drover` looks in the runtime directory; for other paths it needs --addr.
        let runtime_dir = std::env::var_os("XDG_RUNTIME_DIR").map_or_else(|| data_dir.clone(), PathBuf::from);
        master.api_socket = Some(runtime_dir.join("droverd/api.sock"));
    }
    master.cluster_listen = options.cluster_listen;
    master.advertise = advertise.clone();
    let mut agent = AgentConfig::new(&name, data_dir.clone(), vec![advertise]);
    agent.api_listen = master.loopback_api().map_or(ApiListen::Off, ApiListen::AtMaster);
    agent.network.resolver_arguments = DnsConfig::default().resolver_arguments();
    agent.manager = if is_root { Manager::System } else { Manager::User };
    // This mode has no configuration that could restrict tasks, and all its users administer the machine.
    agent.permissions = Permissions::all(sandbox::capabilities());
    Ok(Config {
        data_dir,
        master: Some(master),
        agent: Some(agent),
        edge: None,
        dns: Some(DnsConfig::default()),
        report: None,
        warnings: Vec::new(),
    })
}

fn user_state_dir() -> anyhow::Result<PathBuf> {
    let given = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/state"));
    let base = given.or_else(home).context("neither XDG_STATE_HOME nor HOME is set: use --data-dir")?;
    Ok(base.join("drover"))
}
