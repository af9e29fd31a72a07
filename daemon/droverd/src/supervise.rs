//! Runs the roles as tasks of this process, and notifies systemd of their state (sd_notify(3)).

use anyhow::Context;
use drover_core::decide::services::{EdgeReport, ServicesRevision};
use drover_core::model::cluster::permissions::Permissions;
use drover_discovery::dns::{self, DnsConfig, InheritedSockets};
use drover_discovery::{EdgeConfig, edge};
use droverd::config::{Config, ConfigError};
use sd_notify::NotifyState;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info, warn};

/// Timeout for stopping the roles.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// How often the configuration file is read for the masters' backup.
const FILE_INTERVAL: Duration = Duration::from_secs(10);

/// The running roles.
pub(crate) struct Running {
    roles: Mutex<JoinSet<anyhow::Result<()>>>,
    /// For each role, whether it is ready.
    ready: Vec<watch::Receiver<bool>>,
}

impl Running {
    /// Starts all roles and returns immediately.
    pub(crate) fn start(
        config: Config,
        permissions: watch::Receiver<Permissions>,
        mut sockets: InheritedSockets,
        shutdown: &CancellationToken,
    ) -> Self {
        let mut roles = JoinSet::new();
        let mut ready = Vec::new();
        // The agent sends a last message when it stops. A master in the same process may be the leader, so it stops after the
        // agent.
        let agent_stopped = if config.agent.is_some() { CancellationToken::new() } else { shutdown.clone() };
        if let Some(master) = config.master {
            let (sender, receiver) = watch::channel(false);
            ready.push(receiver);
            let run = drover_master::run(master, sender, agent_stopped.clone());
            roles.spawn(async { run.await.context("the master has failed") });
        }
        if let Some(agent) = config.agent {
            let (sender, receiver) = watch::channel(false);
            ready.push(receiver);
            let (services, current) = watch::channel(ServicesRevision::default());
            let is_only_for_network = config.edge.is_none() && config.dns.is_none();
            let needs_services = !is_only_for_network || agent.network.is_enabled;
            let managed_certificates = Some(drover_agent::certificates_directory(&agent.data_dir));
            let edge = config.edge.map(|edge| EdgeConfig { managed_certificates, ..edge });
            let is_removed = watch::Sender::new(false);
            let (applied, counters) = start_edge(edge, current.clone(), is_removed.subscribe(), shutdown, &mut roles).unzip();
            let kept = drover_agent::Sockets::take(|name| sockets.remove(name));
            match config.dns {
                Some(dns) => start_dns(dns, sockets, current, &agent.data_dir),
                None => _ = sockets.keep_only_at(None),
            }
            let metrics = if applied.is_some() { drover_discovery::METRICS } else { &[] };
            let discovery = drover_agent::Discovery { services, applied, counters, is_removed, is_only_for_network, metrics };
            let discovery = needs_services.then_some(discovery);
            let run = drover_agent::run(agent, permissions, discovery, kept, sender, shutdown.clone());
            roles.spawn(async move {
                let _stop_master = agent_stopped.drop_guard();
                run.await.context("the agent has failed")
            });
        }
        Self { roles: Mutex::new(roles), ready }
    }

    /// Waits until all roles are ready. Fails if one stops before.
    pub(crate) async fn wait_until_ready(&self) -> anyhow::Result<()> {
        let all = async {
            for ready in &self.ready {
                // A role that has stopped drops its sender. `first_exit` returns its result.
                if ready.clone().wait_for(|ready| *ready).await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            () = all => Ok(()),
            result = self.first_exit() => result.and_then(|()| anyhow::bail!("a role stopped before it was ready")),
        }
    }

    /// Waits until a role stops, which it does only after an error or on request.
    pub(crate) async fn first_exit(&self) -> anyhow::Result<()> {
        match self.roles.lock().await.join_next().await {
            Some(result) => result.context("a role panicked")?,
            None => Ok(()),
        }
    }

    /// Waits until all roles have stopped after a shutdown request.
    pub(crate) async fn wait_until_stopped(&self) {
        let all = async {
            while let Some(result) = self.roles.lock().await.join_next().await {
                if let Err(failure) = result.context("a role panicked").and_then(|result| result) {
                    error!("while stopping: {failure:#}");
                }
            }
        };
        if tokio::time::timeout(STOP_TIMEOUT, all).await.is_err() {
            error!("a role did not stop within {STOP_TIMEOUT:?}");
        }
    }
}

/// Stops the HAProxy of a node that is no longer an edge, and removes its files.
pub(crate) async fn remove_former_edge() {
    if let Err(error) = edge::remove(&EdgeConfig::default()).await {
        warn!("cannot remove the files of the former edge: {error:#}");
    }
}

/// Starts the edge role, if configured.
fn start_edge(
    config: Option<EdgeConfig>,
    services: watch::Receiver<ServicesRevision>,
    is_removed: watch::Receiver<bool>,
    shutdown: &CancellationToken,
    roles: &mut JoinSet<anyhow::Result<()>>,
) -> Option<(watch::Receiver<EdgeReport>, drover_agent::EdgeCounters)> {
    let config = config?;
    let (sender, applied) = watch::channel(EdgeReport::default());
    let (counters, queries) = tokio::sync::mpsc::channel(16);
    let run = edge::run(config, drover_agent::listening_tcp_ports, services, sender, queries, is_removed, shutdown.clone());
    roles.spawn(async {
        run.await;
        Ok(())
    });
    Some((applied, drover_agent::EdgeCounters(counters)))
}

/// Starts the DNS server on its own thread, so that many queries cannot delay the agent. It responds until the process exits.
fn start_dns(
    config: DnsConfig,
    dns_sockets: InheritedSockets,
    mut services: watch::Receiver<ServicesRevision>,
    data_dir: &Path,
) {
    let asker = drover_agent::Asker::new(&drover_agent::names_directory(&data_dir.join("agent")));
    let run = async {
        // Queries wait until the agent has read the services that it has saved.
        services.changed().await.ok();
        dns::run(config, dns_sockets, services, Box::new(move |topic| asker.ask(topic)), CancellationToken::new()).await;
    };
    let serve = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(run),
        Err(error) => warn!("the DNS server cannot start: {error}"),
    };
    if let Err(error) = std::thread::Builder::new().name("dns".to_owned()).spawn(serve) {
        warn!("the DNS server cannot start: {error}");
    }
}

/// Gives the roles what they report of the file, and follows the changes of the file while it is valid.
pub(crate) fn follow_file(file: Option<PathBuf>, config: &mut Config) {
    let Some((sender, report)) = config.report.take().map(watch::channel) else { return };
    config.master.iter_mut().for_each(|master| master.report = Some(report.clone()));
    config.agent.iter_mut().for_each(|agent| agent.report = Some(report.clone()));
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(FILE_INTERVAL).await;
            match tokio::task::block_in_place(|| Config::load(file.as_deref())) {
                Ok(Config { report: Some(present), .. }) if present != *sender.borrow() => _ = sender.send_replace(present),
                Ok(_) => {}
                Err(error) => debug!("the masters keep the last valid configuration: {error}"),
            }
        }
    });
}

/// Reads the file again at each SIGHUP, and sends what tasks may use. An invalid file changes nothing.
pub(crate) fn reload_on_signal(file: Option<PathBuf>, permissions: watch::Sender<Permissions>) -> anyhow::Result<()> {
    let mut hangups = signal(SignalKind::hangup()).context("cannot handle SIGHUP")?;
    tokio::spawn(async move {
        while hangups.recv().await.is_some() {
            match Config::load(file.as_deref()).map(|config| config.agent) {
                Ok(Some(agent)) => {
                    // The devices themselves only change with a restart.
                    let devices = permissions.borrow().devices.clone();
                    permissions.send_replace(Permissions { devices, ..agent.permissions });
                    info!("reloaded [agent.tasks]; other settings need a restart");
                }
                Ok(None) => error!("nothing is reloaded: the configuration has no agent"),
                Err(ConfigError::Invalid { errors, .. }) => {
                    errors.iter().for_each(|error| error!("nothing is reloaded: {}: {}", error.path, error.reason));
                }
                Err(error) => error!("nothing is reloaded: {:#}", anyhow::Error::from(error)),
            }
        }
    });
    Ok(())
}

/// Waits for SIGTERM or SIGINT and returns its name.
pub(crate) async fn wait_for_signal() -> anyhow::Result<&'static str> {
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    Ok(tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    })
}

pub(crate) fn notify_ready() {
    notify(&[NotifyState::Ready]);
}

pub(crate) fn notify_stopping() {
    notify(&[NotifyState::Stopping]);
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(false, states) {
        debug!(%error, "systemd not notified, ignoring");
    }
}
