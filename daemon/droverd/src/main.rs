//! The drover daemon. It reads the configuration, starts the roles, notifies systemd, waits, and stops the roles.

mod local_app;
mod logging;
mod network;
mod resolver;
mod standalone;
mod supervise;

use anyhow::Context;
use clap::{Parser, Subcommand};
use drover_core::model::cluster::permissions::Permissions;
use drover_discovery::dns::InheritedSockets;
use drover_pki::{Credentials, Role, directory};
use drover_runtime::{device, download, exec, image, lease, transfer, volume};
use droverd::config::{Config, ConfigError, FILE};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Exit status for an invalid command line or configuration (EX_CONFIG of sysexits.h).
const EXIT_CONFIG: u8 = 78;

/// A warning and not an error, because the machine may still become an agent.
const EDGE_WITHOUT_AGENT: &str = "[edge] has no effect: an edge is an agent, and this machine is not one (drover node join)";

/// The drover daemon: a master, an agent, or both.
#[derive(Debug, Parser)]
#[command(version, about, max_term_width = 100)]
struct Arguments {
    /// Path of the configuration file [default: /etc/drover/drover.toml, if it exists].
    #[arg(long, global = true)]
    config: Option<PathBuf>,
    /// Check the configuration, print all errors or the roles that would run, and exit.
    #[arg(long)]
    check_config: bool,
    /// The role to run. Default: every role that the configuration or an identity defines.
    #[command(subcommand)]
    command: Option<RoleCommand>,
}

#[derive(Debug, Clone, Subcommand)]
enum RoleCommand {
    /// Run the master only.
    Master,
    /// Run the agent only.
    Agent,
    /// Run a master and an agent in this process, for a cluster of one machine. Needs no configuration.
    Standalone(standalone::Options),
    /// Pull, run or remove images, in a unit that the agent has started.
    #[command(hide = true)]
    Image(image::Options),
    /// Copy the device nodes of a task, in a unit that the agent has started.
    #[command(hide = true)]
    Device(device::Options),
    /// Download the files of a task, in a unit that the agent has started.
    #[command(hide = true)]
    Download(download::Options),
    /// Run a command, copy files or forward a port in a task, in a unit that the agent has started.
    #[command(hide = true)]
    Exec(exec::Options),
    /// Hold the write lease of a task, in a unit that the agent has started.
    #[command(hide = true)]
    Lease(lease::Options),
    /// Prepare or delete volumes, in a unit that the agent has started.
    #[command(hide = true)]
    Volume(volume::Options),
    /// Copy, export or import a volume, in a unit that the agent has started.
    #[command(hide = true)]
    Transfer(transfer::Options),
    /// Resolve names for the node's tasks, in a unit that the agent has started.
    #[command(hide = true)]
    Resolver(resolver::Options),
    /// Follow the readiness of an app, in the units droverd-app-watch@ and droverd-app@.
    #[command(hide = true)]
    App(local_app::Options),
    /// At a shutdown, wait until edges have no more requests for this node, in the unit droverd-withdraw.
    #[command(hide = true)]
    Withdraw {
        /// The agent's runtime directory.
        runtime: PathBuf,
    },
    /// Manage this node's part of the cluster network.
    Network(network::Options),
}

fn main() -> ExitCode {
    // Otherwise a task with the user id of this process could read its keys, from its memory or through /proc/PID/root. This
    // also disables core dumps, which would contain the keys.
    if let Err(error) = nix::sys::prctl::set_dumpable(false) {
        eprintln!("error: cannot protect the memory of this process from other processes: {error}");
        return ExitCode::FAILURE;
    }
    drover_telemetry::record_start();
    // Tests of upgrades need a newer release. Only test builds can play it.
    if cfg!(debug_assertions) && std::env::var_os("DROVER_PLAYS_NEXT_RELEASE").is_some() {
        drover_core::state::play_next_release();
    }
    let arguments = Arguments::parse();
    // mimalloc has turned off transparent huge pages for this process, and the programs of users would inherit that.
    if let Some(RoleCommand::Image(_) | RoleCommand::Exec(_)) = arguments.command {
        nix::sys::prctl::set_thp_disable(false).ok();
    }
    match arguments.command {
        Some(RoleCommand::Image(options)) => return image::main(options),
        Some(RoleCommand::Download(options)) => return download::main(options),
        Some(RoleCommand::Exec(options)) => return exec::main(options),
        Some(RoleCommand::Transfer(options)) => return transfer::main(options),
        Some(RoleCommand::Network(options)) => return network::main(options),
        Some(RoleCommand::Resolver(options)) => return resolver::main(options),
        Some(RoleCommand::App(options)) => return local_app::main(options),
        Some(RoleCommand::Withdraw { runtime }) => return withdraw(&runtime),
        Some(RoleCommand::Device(options)) => return device::main(options),
        Some(RoleCommand::Lease(options)) => return lease::main(options),
        Some(RoleCommand::Volume(options)) => return volume::main(options),
        Some(RoleCommand::Master | RoleCommand::Agent | RoleCommand::Standalone(_)) | None => {}
    }
    logging::start();
    drover_pki::install_crypto_provider();
    let roles = match resolve(&arguments) {
        Ok(roles) => roles,
        Err(error) => return print_errors(&error),
    };
    if arguments.check_config {
        print!("{}", describe(arguments.config.as_deref(), &roles));
        return ExitCode::SUCCESS;
    }
    // A standalone cluster may run beside this machine's node, which may be an edge.
    let is_former_edge =
        roles.agent.is_some() && roles.edge.is_none() && !matches!(arguments.command, Some(RoleCommand::Standalone(_)));
    // There are no other threads yet that could read the environment.
    let dns_sockets = InheritedSockets::take();
    match tokio::runtime::Runtime::new().context("cannot start the async runtime").and_then(|runtime| {
        if is_former_edge {
            runtime.spawn(supervise::remove_former_edge());
        }
        let result = runtime.block_on(run(&arguments, roles, dns_sockets));
        // Do not wait for blocking system calls.
        runtime.shutdown_timeout(Duration::from_secs(1));
        result
    }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Never fails, because a node without an agent must shut down too.
fn withdraw(runtime: &Path) -> ExitCode {
    if let Err(error) = drover_agent::wait_for_withdrawal(runtime) {
        eprintln!("not waiting for edges, because the agent does not respond: {error}");
    }
    ExitCode::SUCCESS
}

/// Returns the configuration of the roles to run.
fn resolve(arguments: &Arguments) -> anyhow::Result<Config> {
    if let Some(RoleCommand::Standalone(options)) = &arguments.command {
        return standalone::prepare(options);
    }
    let mut roles = Config::load(arguments.config.as_deref())?;
    roles.warnings.iter().for_each(|warning| warn!("{warning}"));
    // The master's account may not read the identity of the agent beside it.
    let has_no_agent = roles.agent.is_none() && directory::identity(&roles.data_dir, Role::Agent).is_ok();
    if roles.edge.is_some() && has_no_agent && !arguments.check_config {
        warn!("{EDGE_WITHOUT_AGENT}");
    }
    let role = match arguments.command {
        Some(RoleCommand::Master) => {
            roles.agent = None;
            Role::Master
        }
        Some(RoleCommand::Agent) => {
            roles.master = None;
            Role::Agent
        }
        Some(
            RoleCommand::Standalone(_)
            | RoleCommand::Image(_)
            | RoleCommand::Device(_)
            | RoleCommand::Download(_)
            | RoleCommand::Exec(_)
            | RoleCommand::Lease(_)
            | RoleCommand::Network(_)
            | RoleCommand::Resolver(_)
            | RoleCommand::App(_)
            | RoleCommand::Withdraw { .. }
            | RoleCommand::Volume(_)
            | RoleCommand::Transfer(_),
        )
        | None => Role::Master,
    };
    if roles.master.is_none() && roles.agent.is_none() && !arguments.check_config {
        // The error explains why there is no valid identity.
        let missing = Credentials::load(&roles.data_dir, role).err().map_or_else(String::new, |error| format!(": {error}"));
        anyhow::bail!("no role to run{missing}");
    }
    Ok(roles)
}

/// Describes the roles that would run, for `--check-config`.
fn describe(file: Option<&Path>, roles: &Config) -> String {
    let path = file.unwrap_or(Path::new(FILE));
    let mut text = match path.exists() {
        true => format!("{} is valid\n", path.display()),
        false => format!("{} does not exist: using defaults\n", path.display()),
    };
    let identity = |role| match directory::exists(&roles.data_dir, role) {
        true => "",
        false => "; waits for an identity (drover cluster init, drover node join)",
    };
    if let Some(master) = &roles.master {
        let api =
            [master.api_socket.as_ref().map(|path| path.display().to_string()), master.api_listen.map(|at| at.to_string())];
        let api = match api.into_iter().flatten().collect::<Vec<_>>().join(" and ") {
            none if none.is_empty() => "off".to_owned(),
            api => format!("on {api}"),
        };
        let (name, cluster, advertise) = (&master.name, master.cluster_listen, &master.advertise);
        let missing = identity(Role::Master);
        text.push_str(&format!(
            "master {name}: API {api}, cluster listener on {cluster}, advertised as {advertise}{missing}\n"
        ));
    }
    if let Some(agent) = &roles.agent {
        let masters = match agent.masters.is_empty() {
            true => "from its identity".to_owned(),
            false => agent.masters.join(", "),
        };
        text.push_str(&format!("agent {}: masters {masters}{}\n", agent.name, identity(Role::Agent)));
        if let Some(edge) = &roles.edge {
            let port = |port: Option<u16>| port.map_or_else(|| "off".to_owned(), |port| port.to_string());
            let (http, https) = (port(edge.http_port), port(edge.https_port));
            text.push_str(&format!(
                "edge {}: HAProxy forwards requests to apps (HTTP port {http}, HTTPS port {https})\n",
                agent.name
            ));
        }
    }
    if roles.edge.is_some() && roles.agent.is_none() {
        text.push_str(&format!("{EDGE_WITHOUT_AGENT}\n"));
    }
    if roles.master.is_none() && roles.agent.is_none() {
        text.push_str("no role to run: this machine has no identity (drover cluster init, drover node join)\n");
    }
    text
}

/// Runs the roles until one stops, or until SIGTERM or SIGINT. Tasks keep running.
async fn run(arguments: &Arguments, mut roles: Config, dns_sockets: InheritedSockets) -> anyhow::Result<()> {
    let shutdown = CancellationToken::new();
    let (reloaded, permissions) = watch::channel(Permissions::default());
    if matches!(arguments.command, Some(RoleCommand::Agent)) {
        supervise::reload_on_signal(arguments.config.clone(), reloaded)?;
    }
    supervise::follow_file(arguments.config.clone(), &mut roles);
    let running = supervise::Running::start(roles, permissions, dns_sockets, &shutdown);
    let first_exit = async {
        running.wait_until_ready().await?;
        supervise::notify_ready();
        running.first_exit().await
    };
    let result = tokio::select! {
        result = first_exit => result,
        signal = supervise::wait_for_signal() => signal.map(|name| info!("{name}: stopping; tasks keep running")),
    };
    supervise::notify_stopping();
    shutdown.cancel();
    running.wait_until_stopped().await;
    result
}

/// Prints all errors, one per line.
fn print_errors(error: &anyhow::Error) -> ExitCode {
    eprintln!("error: {error:#}");
    if let Some(ConfigError::Invalid { errors, .. }) = error.downcast_ref() {
        for error in errors {
            eprintln!("  {}: {}", error.path, error.reason);
        }
    }
    ExitCode::from(EXIT_CONFIG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use droverd::config::Machine;

    #[test]
    fn an_edge_without_an_agent_is_reported() {
        let machine = Machine { host: "n1", identity: &|_, _| Ok(None) };
        for (text, is_reported) in [("[edge]", true), ("[agent]\n[edge]", false), ("[master]", false)] {
            let config = Config::parse(text, &machine, Path::new(FILE)).unwrap();
            assert_eq!(describe(None, &config).contains(EDGE_WITHOUT_AGENT), is_reported, "{text}");
        }
    }
}
