//! Applies the cluster's services to a running HAProxy.
//!
//! ```text
//!   services ─▶ Configuration ─▶ haproxy.cfg ─▶ `haproxy -c` ─▶ reload, if the structure has changed
//!                     └─▶ Worker::update_instances ─▶ commands to HAProxy's workers, if only instances have changed
//! ```
//!
//! Each iteration compares the state of HAProxy with the desired one; it does the same after a start of this process, after a
//! restart of HAProxy, and in normal operation. A change of instances only affects their backends; the configuration file is
//! updated a little later. systemd runs HAProxy, and starts it once there is a configuration. While HAProxy is not running,
//! only the file is updated.
//!
//! The *structure* is everything that HAProxy can only change by a reload, such as its frontends and backends. A change of the
//! structure takes several iterations (`Reload`), so that instances are updated in the meantime.
//!
//! An edge is *stuck* if a reload has failed, or if it has been behind the services for long. Its report then contains the reason.

use crate::certificates::{COPY_PREFIX, Certificates};
use crate::challenges::Challenges;
use crate::check::{CANDIDATE, Check, affected_apps, alerts};
use crate::cli::{Cli, Processes, RELOAD_TIMEOUT};
use crate::config::EdgeConfig;
use crate::files;
use crate::metrics::{APPLY, BACKENDS, RELOADS, ROUTING_ERRORS, STUCK};
use crate::ports;
use crate::render::{Configuration, NodeConditions, digest_in, render};
use crate::worker::Worker;
use anyhow::{Context, bail};
use counts::Counts;
use draining::{draining, fenced};
use drover_core::decide::services::{
    APPS_WITH_ERRORS_MAX, EdgeReport, RoutingError, ServiceDefinition, Services, ServicesRevision,
};
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::sandbox::Manager;
use drover_systemd::Systemd;
use route_checks::RouteChecks;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use waiting_rooms::WaitingRooms;
use x509_parser::time::ASN1Time;

mod counts;
mod draining;
mod reach;
mod route_checks;
#[cfg(test)]
mod tests;
mod traffic;
mod waiting_rooms;

pub use traffic::CounterQuery;

/// Name of HAProxy's configuration file, in [`EdgeConfig::directory`].
pub const FILE: &str = "haproxy.cfg";

/// Name of the socket of HAProxy's master process, in the same directory.
pub const SOCKET: &str = "master.sock";

/// Shortest time between two reloads. Each reload leaves a process that runs until its last connection is closed.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// With n processes from before earlier reloads, the time until the next reload is `n / OLD_PROCESSES_PER_INTERVAL` times
/// [`RELOAD_INTERVAL`], but at least one [`RELOAD_INTERVAL`].
const OLD_PROCESSES_PER_INTERVAL: usize = 4;

/// How long to wait for the leader, before HAProxy is started with the services that this agent last saved to disk.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long after the start of this process HAProxy waits for the cluster network. Other apps do not need that.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(15);

/// Time until a configuration that HAProxy has rejected is tried again.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);

/// An edge that is behind the services for this time is stuck. With many old processes, a reload waits for up to 25 s.
const BEHIND_MAX: Duration = Duration::from_secs(60);

/// Interval between iterations in normal operation, to notice a restart of HAProxy, or a port that has become free.
const INTERVAL: Duration = Duration::from_secs(1);

/// Interval between iterations while HAProxy starts, or while draining instances still have connections.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

/// How long HAProxy may take to restart. If it is down for longer, an operator has probably stopped it, and iterations are less
/// frequent.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// Shortest time between two updates of instances in the file. HAProxy only needs the file when it starts, and is then updated
/// anyway.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the TCP ports of this node on which any program listens.
pub type ListeningPorts = fn() -> io::Result<BTreeSet<u16>>;

/// Applies `services` to HAProxy until `shutdown`. Reports in `applied` the revision whose instances HAProxy uses; new apps may
/// still wait for a reload. HAProxy keeps running afterwards.
///
/// While the node `is_removed` from the cluster, HAProxy is stopped. It could only respond with errors, whereas clients that are refused try
/// the address of another edge.
pub async fn run(
    config: EdgeConfig,
    listening_ports: ListeningPorts,
    mut services: watch::Receiver<ServicesRevision>,
    applied: watch::Sender<EdgeReport>,
    mut queries: mpsc::Receiver<CounterQuery>,
    mut is_removed: watch::Receiver<bool>,
    shutdown: CancellationToken,
) {
    while !shutdown.is_cancelled() {
        let mut edge = Edge::new(config.clone(), listening_ports);
        tokio::select! {
            () = edge.run(&mut services, &applied, &mut queries) => {}
            true = becomes(&mut is_removed, true) => {}
            () = shutdown.cancelled() => {
                return edge.save_instances().unwrap_or_else(|error| {
                    warn!("cannot save the newest instances for HAProxy's next start: {error:#}");
                });
            }
        }
        drop(edge);
        if let Err(error) = remove(&config).await {
            warn!("this node was removed from the cluster, but its HAProxy may still run: {error:#}");
        }
        tokio::select! {
            true = becomes(&mut is_removed, false) => {}
            () = shutdown.cancelled() => {}
        }
    }
}

/// `false`: it never will.
async fn becomes(flag: &mut watch::Receiver<bool>, value: bool) -> bool {
    flag.wait_for(|now| *now == value).await.is_ok()
}

/// Stops HAProxy and removes its configuration on a node that is no longer an edge. Does nothing if there is no configuration.
///
/// # Errors
/// systemd is unreachable, or the files cannot be removed.
pub async fn remove(config: &EdgeConfig) -> anyhow::Result<()> {
    if !config.directory.join(FILE).exists() {
        return Ok(());
    }
    if let Some(unit) = &config.unit {
        let (systemd, _changes) = Systemd::connect(Manager::System).await?;
        match systemd.stop(unit).await {
            Err(error) if !error.is_no_such_unit() => return Err(error).with_context(|| format!("cannot stop {unit}")),
            _ => info!("this node is no longer an edge, stopped {unit}"),
        }
    }
    std::fs::remove_dir_all(&config.directory).with_context(|| format!("cannot remove {}", config.directory.display()))
}

/// Result of an iteration.
struct Iteration {
    /// The report to the leader, if the services in effect are known.
    report: Option<EdgeReport>,
    /// Time until the next iteration.
    pause: Duration,
}

impl Iteration {
    fn wait(pause: Duration) -> Self {
        Self { report: None, pause }
    }
}

struct Edge {
    config: EdgeConfig,
    listening_ports: ListeningPorts,
    cli: Cli,
    conditions: NodeConditions,
    /// Apps whose configuration HAProxy has rejected, with their definition at that time and the message.
    rejected: HashMap<AppId, (ServiceDefinition, String)>,
    rendered: Option<Rendered>,
    saved: Saved,
    /// The operator's certificates, and the cluster's.
    certificates: [Certificates; 2],
    /// The challenges to which HAProxy responded when it last had the desired structure.
    challenges: Arc<Challenges>,
    /// Whether HAProxy has been running, or its unit has been started. From then on systemd restarts it after a failure. This
    /// process does not start it again, because an operator may have stopped it. Always true if there is no unit.
    is_started: bool,
    /// When this process was started.
    started_at: Instant,
    /// Since when HAProxy is not running; `None` while it is.
    down_since: Option<Instant>,
    /// HAProxy's processes by process id: the one that accepts new connections, and those from before a reload.
    workers: BTreeMap<u32, Worker>,
    counts: Counts,
    route_checks: RouteChecks,
    rooms: WaitingRooms,
    /// When the next reload is allowed.
    reload_at: Instant,
    reload: Option<Reload>,
    /// Digest of the configuration that HAProxy last rejected.
    failed_digest: Option<String>,
    /// The ports of other programs, as they were last logged.
    logged_ports: BTreeSet<u16>,
    /// `None` if HAProxy uses the newest services, or has just been reloaded.
    behind: Option<Behind>,
}

/// HAProxy does not use the newest services yet.
struct Behind {
    since: Instant,
    /// The last error since then.
    error: Option<String>,
}

/// A change of the structure in progress.
enum Reload {
    /// HAProxy validates the configuration. Its workers are updated as usual.
    Validating(Check),
    /// HAProxy was told to reload, and has not reported a failure. Its processes show the result.
    /// No services are reported as applied in the meantime, because the new worker starts with older instances.
    Reloading {
        configuration: Arc<Configuration>,
        /// The processes from before the reload.
        before: Processes,
        started_at: Instant,
        /// The previous content of the file.
        last: (Saved, Vec<u8>),
    },
}

/// The last rendered configuration, and its input.
struct Rendered {
    services: Arc<Services>,
    conditions: NodeConditions,
    configuration: Arc<Configuration>,
}

/// The configuration file with which HAProxy starts.
#[derive(Clone, Default)]
struct Saved {
    /// Digest of its structure, which HAProxy has loaded or validated.
    digest: String,
    /// The services whose instances the file contains; `None` if unknown, so that the instances are saved again.
    services: Option<Arc<Services>>,
    at: Option<Instant>,
    /// Digest of the newer structure for which its outdated backends are closed.
    closed_for: String,
}

impl Edge {
    fn new(config: EdgeConfig, listening_ports: ListeningPorts) -> Self {
        let text = std::fs::read_to_string(config.directory.join(FILE)).unwrap_or_default();
        let digest = digest_in(&text).unwrap_or_default().to_owned();
        let counts = Counts::load(&config.directory);
        Self {
            cli: Cli { socket: config.directory.join(SOCKET) },
            is_started: config.unit.is_none(),
            rooms: WaitingRooms::new(config.user.clone()),
            config,
            listening_ports,
            conditions: NodeConditions::default(),
            rejected: HashMap::new(),
            rendered: None,
            saved: Saved { digest, ..Saved::default() },
            certificates: [Certificates::default(), Certificates::managed()],
            challenges: Arc::default(),
            started_at: Instant::now(),
            down_since: None,
            workers: BTreeMap::new(),
            counts,
            route_checks: RouteChecks::default(),
            reload_at: Instant::now(),
            reload: None,
            failed_digest: None,
            logged_ports: BTreeSet::new(),
            behind: None,
        }
    }

    /// Applies the services forever. Cancel safe, because each iteration compares everything.
    async fn run(
        &mut self,
        services: &mut watch::Receiver<ServicesRevision>,
        applied: &watch::Sender<EdgeReport>,
        queries: &mut mpsc::Receiver<CounterQuery>,
    ) {
        let mut last_error = String::new();
        let mut validated = None;
        loop {
            let current = services.borrow_and_update().clone();
            let started_at = Instant::now();
            self.mark_behind();
            let iteration = match validated.take() {
                Some(errors) => self.reload(errors).await,
                None => Ok(()),
            };
            let iteration = match iteration {
                Ok(()) => self.apply_services(&current).await,
                Err(error) => Err(error),
            };
            let closed = if current.is_confirmed() { self.close_outdated() } else { Ok(()) };
            if let Err(error) = closed {
                warn!("cannot close outdated routes for HAProxy's next start, trying again: {error}");
            }
            let Iteration { report, pause } = match iteration {
                Ok(iteration) => {
                    last_error.clear();
                    iteration
                }
                Err(error) => {
                    let error = format!("{error:#}");
                    if error != last_error {
                        warn!("cannot apply the services to HAProxy: {error}");
                        last_error.clone_from(&error);
                    }
                    self.mark_behind().error = Some(error);
                    Iteration::wait(INTERVAL)
                }
            };
            let report = EdgeReport { error: self.why_stuck(), ..report.unwrap_or_else(|| applied.borrow().clone()) };
            if report.revision > applied.borrow().revision {
                APPLY.observe([], started_at.elapsed().as_secs_f64());
            }
            STUCK.set([], report.error.is_some().into());
            applied.send_if_modified(|before| std::mem::replace(before, report) != *before);
            let changed = async {
                if services.changed().await.is_err() {
                    std::future::pending().await
                }
            };
            let replies = traffic::reply(queries, &self.cli, self.rendered.as_ref().map(|rendered| &*rendered.configuration));
            let errors = async {
                match &mut self.reload {
                    Some(Reload::Validating(check)) => check.errors().await,
                    _ => std::future::pending().await,
                }
            };
            tokio::select! {
                () = changed => {}
                () = replies => {}
                errors = errors => validated = Some(errors),
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Counts the edge as behind, until an iteration finds that it is not.
    fn mark_behind(&mut self) -> &mut Behind {
        self.behind.get_or_insert_with(|| Behind { since: Instant::now(), error: None })
    }

    /// The reason, if the edge is stuck.
    fn why_stuck(&self) -> Option<String> {
        let Behind { since, error } = self.behind.as_ref()?;
        let desired = self.rendered.as_ref().map(|rendered| &rendered.configuration.digest);
        let has_failed = error.is_some() && desired.is_some() && self.failed_digest.as_ref() == desired;
        (has_failed || since.elapsed() >= BEHIND_MAX)
            .then(|| error.clone().unwrap_or_else(|| format!("HAProxy has applied no change for {} s", BEHIND_MAX.as_secs())))
    }

    /// Applies the services as far as possible without a reload.
    async fn apply_services(&mut self, current: &ServicesRevision) -> anyhow::Result<Iteration> {
        if !current.is_confirmed() {
            // Nothing is to be applied before a leader has sent the services.
            self.behind = None;
        }
        if !current.is_confirmed() && current.services.apps.is_empty() {
            // No services are known yet. HAProxy continues as it is.
            return Ok(Iteration::wait(INTERVAL));
        }
        let processes = match self.cli.processes().await {
            Ok(processes) => processes,
            Err(_) if self.is_reloading() => return Ok(Iteration::wait(SHORT_INTERVAL)),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {
                return self.prepare_start(current).await;
            }
            Err(error) => return Err(error).context("HAProxy's master process does not respond"),
        };
        (self.is_started, self.down_since) = (true, None);
        self.finish_reload(&processes)?;
        if !current.is_confirmed() {
            // HAProxy has newer services than this agent, which has just been started.
            return Ok(Iteration::wait(INTERVAL));
        }
        self.workers.retain(|known, _| processes.worker == Some(*known) || processes.old.contains(known));
        if !self.is_reloading() && self.is_stopping(&processes).await? {
            return self.follow_stop(current, &processes).await;
        }
        let Some(pid) = processes.worker else { return Ok(Iteration::wait(SHORT_INTERVAL)) };
        let own_ports = self.worker(pid).await?.ports.clone();
        let configuration = self.configuration(&current.services, &own_ports)?;
        // Only here are they known to be taken: an HAProxy that is starting listens before it accepts commands.
        let taken = &self.conditions.taken_ports;
        if std::mem::replace(&mut self.logged_ports, taken.clone()) != *taken && !taken.is_empty() {
            warn!(ports = ?taken, "other programs use ports of apps, which are therefore not served");
        }
        self.worker(pid).await?.refresh_servers().await?;
        let addresses: BTreeSet<SocketAddr> = draining(&current.services, &self.workers).into_values().flatten().collect();
        let worker = self.worker(pid).await?;
        let lacks_servers = worker.update_instances(&configuration, &addresses).await?;
        let has_changed_structure = worker.digest != configuration.digest;
        if !has_changed_structure {
            self.challenges = Arc::clone(&configuration.challenges);
        }
        self.refresh_old_workers(&processes).await?;
        self.close_fenced(&current.services).await?;
        self.counts.update(&current.services, &self.workers).await;
        // From now on, only ready instances get new connections. New apps are only served after the reload.
        let (drained, are_all_drained) = self.drained(&current.services).await?;
        let mut report = self.report(current, drained, &configuration);
        if let Some(worker) = self.workers.get(&pid) {
            self.route_checks.update(&configuration, worker).await;
        }
        self.route_checks.add_to(&configuration, &mut report);
        if self.is_reloading() {
            return Ok(Iteration::wait(SHORT_INTERVAL));
        }
        let mut pause = if are_all_drained { INTERVAL } else { SHORT_INTERVAL };
        if self.reload.is_none() && (has_changed_structure || lacks_servers) {
            let now = Instant::now();
            let has_changed = self.failed_digest.as_ref().is_some_and(|failed| *failed != configuration.digest);
            if now >= self.reload_at || has_changed {
                // If there are too many old processes, HAProxy kills the oldest with its connections.
                let factor = u32::try_from(processes.old.len() / OLD_PROCESSES_PER_INTERVAL).unwrap_or(u32::MAX);
                self.reload_at = now + RELOAD_INTERVAL * factor.max(1);
                self.reload = Some(Reload::Validating(self.check(configuration, &current.services)?));
            } else {
                pause = pause.min(self.reload_at - now);
            }
        } else if self.reload.is_none() {
            self.behind = None;
            if self.saved.at.is_none_or(|at| at.elapsed() >= SAVE_INTERVAL) {
                if self.saved.digest != configuration.digest {
                    // HAProxy runs with this structure, so the file is outdated.
                    self.saved = Saved { digest: configuration.digest.clone(), ..Saved::default() };
                }
                self.save_instances()?;
            }
        }
        Ok(Iteration { report: Some(report), pause })
    }

    /// Closes the connections to fenced instances, also in the processes from before a reload.
    async fn close_fenced(&self, services: &Services) -> anyhow::Result<()> {
        let addresses = fenced(services, &self.workers);
        for worker in self.workers.values().filter(|_| !addresses.is_empty()) {
            worker.close_connections(&addresses).await.context("HAProxy's worker does not respond")?;
        }
        Ok(())
    }

    /// Reads the servers of the processes from before a reload.
    async fn refresh_old_workers(&mut self, processes: &Processes) -> anyhow::Result<()> {
        for old in &processes.old {
            let refreshed = match self.worker(*old).await {
                Ok(worker) => worker.refresh_servers().await,
                Err(error) => Err(error),
            };
            if let Err(error) = refreshed {
                self.workers.remove(old);
                // It may still have connections, unless it has exited in the meantime.
                if self.cli.processes().await?.old.contains(old) {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Whether HAProxy only finishes its connections. Its newest worker may exit before the older ones.
    async fn is_stopping(&self, processes: &Processes) -> anyhow::Result<bool> {
        match processes.worker {
            Some(pid) => self.cli.is_stopping(pid).await.context("HAProxy's worker does not respond"),
            None => Ok(!processes.old.is_empty()),
        }
    }

    /// Called while HAProxy stops: the edge is down, but instances still wait for its requests.
    async fn follow_stop(&mut self, current: &ServicesRevision, processes: &Processes) -> anyhow::Result<Iteration> {
        if let Some(pid) = processes.worker {
            self.worker(pid).await?.refresh_servers().await?;
        }
        self.refresh_old_workers(processes).await?;
        let configuration = self.render(&current.services);
        // After a restart, HAProxy uses the file until the next iteration.
        self.save_instances()?;
        let (drained, _) = self.drained(&current.services).await?;
        let report = EdgeReport { is_down: true, ..self.report(current, drained, &configuration) };
        Ok(Iteration { report: Some(report), pause: SHORT_INTERVAL })
    }

    /// Called while HAProxy is not running: writes the configuration, and starts HAProxy unless an operator has stopped it.
    async fn prepare_start(&mut self, current: &ServicesRevision) -> anyhow::Result<Iteration> {
        self.workers.clear();
        let down_since = *self.down_since.get_or_insert_with(Instant::now);
        if let Some(Reload::Reloading { configuration, last, .. }) = self.reload.take() {
            warn!("HAProxy has exited during a reload, so its previous configuration is restored");
            self.undo_reload(&configuration, last)?;
        }
        // The services from disk may be outdated, and their addresses may belong to other apps. Use them only if no master
        // responds.
        if !current.is_confirmed() && self.started_at.elapsed() < LEADER_TIMEOUT {
            return Ok(Iteration::wait(SHORT_INTERVAL));
        }
        // systemd starts HAProxy again soon. Then its instances must be updated immediately.
        let pause = if down_since.elapsed() < RESTART_TIMEOUT { SHORT_INTERVAL } else { INTERVAL };
        let configuration = self.configuration(&current.services, &BTreeSet::new())?;
        let is_usable = if configuration.digest == self.saved.digest {
            self.save_instances()?;
            true
        } else if self.failed_digest.as_ref() == Some(&configuration.digest) && Instant::now() < self.reload_at {
            // HAProxy has rejected this configuration recently.
            return Ok(Iteration::wait(pause));
        } else {
            let mut check = self.check(Arc::clone(&configuration), &current.services)?;
            let is_running = async {
                while self.cli.processes().await.is_err() {
                    tokio::time::sleep(SHORT_INTERVAL).await;
                }
            };
            let errors = tokio::select! {
                errors = check.errors() => errors?,
                // HAProxy was starting: it listened on its ports, so they seemed to be taken, but did not accept commands yet.
                () = is_running => return Ok(Iteration::wait(Duration::ZERO)),
            };
            self.accept(&check, errors)?
        };
        if is_usable && !self.is_started {
            if self.started_at.elapsed() >= NETWORK_TIMEOUT || reach::reaches_network(&current.services, &configuration).await {
                self.start().await?;
            }
            return Ok(Iteration::wait(SHORT_INTERVAL));
        }
        if is_usable {
            self.behind = None;
        }
        let drained = draining(&current.services, &self.workers).into_keys().collect::<BTreeSet<_>>();
        let report = EdgeReport { is_down: true, ..self.report(current, drained, &configuration) };
        Ok(Iteration { report: is_usable.then_some(report), pause })
    }

    /// Returns a process. Queries the state of a new one.
    async fn worker(&mut self, pid: u32) -> anyhow::Result<&mut Worker> {
        if !self.workers.contains_key(&pid) {
            let worker = Worker::inspect(self.cli.clone(), pid).await.context("HAProxy's worker does not respond")?;
            self.workers.insert(pid, worker);
        }
        Ok(self.workers.get_mut(&pid).expect("the worker was just inserted"))
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        let Some(unit) = &self.config.unit else { return Ok(()) };
        let started = async {
            let (systemd, _changes) = Systemd::connect(Manager::System).await?;
            systemd.start_installed(unit).await
        };
        let job_result = started.await.with_context(|| format!("cannot start {unit}"))?;
        // Even if it has failed: systemd tries again (`Restart=always`), unless an operator stops the unit.
        self.is_started = true;
        if job_result != "done" {
            bail!("{unit} has not started ({job_result}): see systemctl status {unit}");
        }
        Ok(())
    }

    /// Renders the configuration for the current conditions of the node. HAProxy already listens on the ports `own_ports`.
    fn configuration(&mut self, services: &Arc<Services>, own_ports: &BTreeSet<u16>) -> anyhow::Result<Arc<Configuration>> {
        self.rejected
            .retain(|app, (rejected, _)| services.apps.get(app).is_some_and(|service| service.definition == *rejected));
        self.conditions.rejected_apps =
            self.rejected.iter().map(|(app, (_, message))| (app.clone(), message.clone())).collect();
        if self.config.https_port.is_some() {
            let (mut all, directories) =
                (Vec::new(), [Some(&self.config.certificates), self.config.managed_certificates.as_ref()]);
            for (certificates, directory) in self.certificates.iter_mut().zip(directories.into_iter().flatten()) {
                let found = certificates.refresh(directory, &self.config.directory, ASN1Time::now().timestamp());
                all.extend(found.with_context(|| format!("cannot copy certificates from {}", directory.display()))?);
            }
            self.conditions.certificates = all;
        }
        let configuration = self.render(services);
        let wanted: BTreeSet<u16> = configuration.ports.difference(own_ports).copied().collect();
        let taken = match wanted.is_empty() {
            true => BTreeSet::new(),
            false => {
                let listening = (self.listening_ports)().context("cannot read the listening ports")?;
                wanted
                    .into_iter()
                    .filter(|port| listening.contains(port) || ports::is_bound(&self.config.listen, *port))
                    .collect::<BTreeSet<_>>()
            }
        };
        if taken == self.conditions.taken_ports {
            return Ok(configuration);
        }
        self.conditions.taken_ports = taken;
        Ok(self.render(services))
    }

    fn render(&mut self, services: &Arc<Services>) -> Arc<Configuration> {
        if let Some(rendered) = self.rendered.as_mut().filter(|rendered| rendered.conditions == self.conditions)
            && rendered.update_instances(services)
        {
            self.rooms.update(services, &mut rendered.configuration);
            return Arc::clone(&rendered.configuration);
        }
        let mut configuration = Arc::new(render(services, &self.config, &self.conditions));
        self.rooms.update(services, &mut configuration);
        BACKENDS.set([], i64::try_from(configuration.backends.len()).unwrap_or(i64::MAX));
        ROUTING_ERRORS.set([], i64::try_from(configuration.routing_errors.len()).unwrap_or(i64::MAX));
        let rendered = Rendered {
            services: Arc::clone(services),
            conditions: self.conditions.clone(),
            configuration: Arc::clone(&configuration),
        };
        self.rendered = Some(rendered);
        configuration
    }

    /// The draining instances without connections in any process, and whether these are all draining instances.
    async fn drained(&self, services: &Services) -> anyhow::Result<(BTreeSet<TaskId>, bool)> {
        let draining = draining(services, &self.workers);
        let addresses: BTreeSet<SocketAddr> = draining.values().flatten().copied().collect();
        let mut busy = self.rooms.busy();
        for worker in self.workers.values() {
            let servers = worker.statistics(&addresses).await.context("HAProxy's worker does not respond")?;
            busy.extend(servers.into_iter().filter(|(counted, ..)| counted.connections > 0).map(|(.., address)| address));
        }
        let all = draining.len();
        let is_drained = |addresses: &BTreeSet<SocketAddr>| addresses.is_disjoint(&busy);
        let drained: BTreeSet<TaskId> = draining.into_iter().filter(|(_, at)| is_drained(at)).map(|(task, _)| task).collect();
        let are_all_drained = drained.len() == all;
        Ok((drained, are_all_drained))
    }

    fn report(&self, current: &ServicesRevision, drained: BTreeSet<TaskId>, configuration: &Configuration) -> EdgeReport {
        let errors = configuration.routing_errors.iter().take(APPS_WITH_ERRORS_MAX);
        let mut routing_errors = errors.map(|(app, errors)| (app.clone(), errors.clone())).collect::<BTreeMap<_, _>>();
        for app in out_of_reach(&current.services, configuration).into_iter().take(APPS_WITH_ERRORS_MAX - routing_errors.len())
        {
            routing_errors.entry(app.clone()).or_default().push(RoutingError {
                tolerance: drover_core::decide::services::Tolerance::None,
                path: "/network".to_owned(),
                label: None,
                reason: "the edge is not on the cluster network, and the app publishes no port for it".to_owned(),
                remedy: "drover network shows why the node is not".to_owned(),
            });
        }
        EdgeReport {
            revision: current.number,
            drained,
            requests: self.counts.totals.clone(),
            routing_errors,
            haproxy_groups: self.config.haproxy_groups.clone(),
            ports: Some(drover_core::decide::services::WebPorts { http: self.config.http_port, https: self.config.https_port }),
            certificates: Some(self.challenges.report(&current.services, &self.conditions.certificates)),
            ..EdgeReport::default()
        }
    }

    /// Starts to validate a new structure.
    fn check(&self, configuration: Arc<Configuration>, services: &Arc<Services>) -> anyhow::Result<Check> {
        self.write(&configuration, CANDIDATE)?;
        Ok(Check::start(
            &self.config.program,
            &self.config.directory,
            configuration,
            Arc::clone(services),
            self.conditions.taken_ports.clone(),
        ))
    }

    /// Reloads HAProxy with the validated configuration, unless there were errors.
    async fn reload(&mut self, errors: anyhow::Result<Option<String>>) -> anyhow::Result<()> {
        let Some(Reload::Validating(check)) = self.reload.take() else { return Ok(()) };
        // Another program has taken a port in the meantime. The next iteration validates a configuration without that port.
        if check.is_outdated(&self.conditions.taken_ports) {
            return Ok(());
        }
        let last = (self.saved.clone(), std::fs::read(self.config.directory.join(FILE)).unwrap_or_default());
        if !self.accept(&check, errors?)? {
            return Ok(());
        }
        let before = self.cli.processes().await.context("HAProxy's master process does not respond")?;
        // A reload would open the ports again, until systemd kills HAProxy with its requests.
        if self.is_stopping(&before).await? {
            return Ok(());
        }
        let started_at = Instant::now();
        match self.cli.reload().await {
            Ok(None) => {}
            Ok(Some(reason)) => {
                self.undo_reload(&check.configuration, last)?;
                bail!("HAProxy has rejected its new configuration: {reason}");
            }
            Err(error) => warn!("HAProxy has not responded to a reload, so its processes have to show the result: {error}"),
        }
        self.reload = Some(Reload::Reloading { configuration: check.configuration, before, started_at, last });
        Ok(())
    }

    fn is_reloading(&self) -> bool {
        matches!(&self.reload, Some(Reload::Reloading { started_at, .. }) if started_at.elapsed() <= RELOAD_TIMEOUT)
    }

    /// Handles the result of a reload, as soon as it is known.
    fn finish_reload(&mut self, after: &Processes) -> anyhow::Result<()> {
        let Some(Reload::Reloading { before, started_at, .. }) = &self.reload else { return Ok(()) };
        // If HAProxy was restarted in the meantime, it has loaded the new file and counts its reloads from 0.
        let is_restarted = after.master != before.master;
        let is_finished = (is_restarted || after.reloads > before.reloads) && after.worker.is_some();
        if !is_finished && started_at.elapsed() <= RELOAD_TIMEOUT {
            return Ok(());
        }
        let has_loaded = is_finished && after.worker != before.worker;
        let Some(Reload::Reloading { configuration, started_at, last, .. }) = self.reload.take() else { return Ok(()) };
        if !has_loaded {
            self.undo_reload(&configuration, last)?;
            if !is_finished {
                bail!("HAProxy has not finished its reload within {} s", RELOAD_TIMEOUT.as_secs());
            }
            bail!("HAProxy has rejected its new configuration; its journal contains the reason");
        }
        info!(took = ?started_at.elapsed(), "reloaded HAProxy");
        RELOADS.add(["done"], 1);
        (self.failed_digest, self.behind) = (None, None);
        self.remove_unused(&configuration);
        Ok(())
    }

    /// Restores the configuration file after a failed reload. If HAProxy restarts, it must not use the one that it has rejected.
    fn undo_reload(&mut self, configuration: &Configuration, (saved, text): (Saved, Vec<u8>)) -> anyhow::Result<()> {
        RELOADS.add(["failed"], 1);
        self.retry_later(configuration);
        files::write(&self.config.directory.join(FILE), &text)?;
        self.saved = saved;
        Ok(())
    }

    fn retry_later(&mut self, configuration: &Configuration) {
        self.failed_digest = Some(configuration.digest.clone());
        self.reload_at = Instant::now() + FAILURE_PAUSE;
    }

    /// Makes the validated configuration the one with which HAProxy starts. If there were errors, excludes the affected apps
    /// instead.
    fn accept(&mut self, check: &Check, errors: Option<String>) -> anyhow::Result<bool> {
        let Check { configuration, services, .. } = check;
        let Some(errors) = errors else {
            // Instances may have changed since the validation was started.
            let newest = self.rendered.as_ref().expect("a configuration is rendered before it is validated");
            self.write(&configuration.with_instances_of(&newest.configuration), FILE)?;
            let is_newest = newest.configuration.digest == configuration.digest;
            let services = is_newest.then(|| Arc::clone(&newest.services));
            self.saved = Saved { digest: configuration.digest.clone(), services, at: Some(Instant::now()), ..Saved::default() };
            // Certificates that were found after the start of the validation are accepted by the next one.
            if is_newest {
                self.certificates.iter_mut().for_each(Certificates::mark_accepted);
            }
            return Ok(true);
        };
        RELOADS.add(["refused"], 1);
        let certificates: Vec<String> = self.certificates.iter_mut().flat_map(|found| found.reject(&errors)).collect();
        for path in &certificates {
            warn!("HAProxy rejects the certificate {path}, ignoring it until it changes: {}", errors.trim());
        }
        let rejected = affected_apps(&errors, configuration);
        if rejected.is_empty() && certificates.is_empty() {
            self.retry_later(configuration);
            bail!("HAProxy rejects the configuration: {}", alerts(&errors));
        }
        for (app, message) in rejected {
            warn!(app_id = %app, "HAProxy rejects the configuration that the app's labels require: {message}");
            let definition = services.apps.get(&app).map(|service| service.definition.clone()).unwrap_or_default();
            self.rejected.insert(app, (definition, message));
        }
        self.reload_at = Instant::now();
        Ok(false)
    }

    /// Until a reload has succeeded, HAProxy restarts with the earlier structure, which may lack a password.
    fn close_outdated(&mut self) -> io::Result<()> {
        // A reload reads the file, and a successful validation is about to replace it.
        let Some(Rendered { configuration, .. }) = self.rendered.as_ref().filter(|_| self.reload.is_none()) else {
            return Ok(());
        };
        if !self.saved.digest.is_empty() && ![&self.saved.digest, &self.saved.closed_for].contains(&&configuration.digest) {
            let path = self.config.directory.join(FILE);
            files::write(&path, configuration.close_outdated(&std::fs::read_to_string(&path)?).as_bytes())?;
            (self.saved.services, self.saved.closed_for) = (None, configuration.digest.clone());
        }
        Ok(())
    }

    /// Updates the instances in the configuration file, if the file has the current structure.
    fn save_instances(&mut self) -> anyhow::Result<()> {
        let is_unsaved = |rendered: &&Rendered| {
            let is_saved = |services| Arc::ptr_eq(services, &rendered.services);
            rendered.configuration.digest == self.saved.digest && !self.saved.services.as_ref().is_some_and(is_saved)
        };
        let Some(Rendered { services, configuration, .. }) = self.rendered.as_ref().filter(is_unsaved) else { return Ok(()) };
        let (services, configuration) = (Arc::clone(services), Arc::clone(configuration));
        self.write(&configuration, FILE)?;
        self.saved = Saved {
            digest: configuration.digest.clone(),
            services: Some(services),
            at: Some(Instant::now()),
            ..Saved::default()
        };
        Ok(())
    }

    /// Writes the additional files of the configuration, and then the configuration itself. Each file is replaced atomically.
    fn write(&self, configuration: &Configuration, name: &str) -> anyhow::Result<()> {
        let directory = &self.config.directory;
        let write = || -> io::Result<()> {
            std::fs::create_dir_all(directory)?;
            for (name, content) in &configuration.files {
                let path = directory.join(name);
                if !path.exists() {
                    files::write(&path, content.as_bytes())?;
                }
            }
            files::write(&directory.join(name), configuration.text().as_bytes())
        };
        write().with_context(|| format!("cannot write HAProxy's configuration to {}", directory.display()))
    }

    /// Removes the files of older configurations.
    fn remove_unused(&self, configuration: &Configuration) {
        let newest = self.rendered.as_ref().map(|rendered| &*rendered.configuration);
        let used = [Some(configuration), newest];
        let entries = std::fs::read_dir(&self.config.directory).into_iter().flatten().flatten();
        for entry in entries {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_ours =
                ["hosts-", "timeouts-", "certificates-", "challenges-", COPY_PREFIX].iter().any(|stem| name.starts_with(stem));
            let mut files = used.iter().flatten().flat_map(|configuration| &configuration.files);
            let mut is_used = || files.any(|(file, content)| *file == name || content.contains(&name));
            if is_ours && !is_used() {
                // An error only costs disk space, and the next reload tries again.
                drop(std::fs::remove_file(entry.path()));
            }
        }
    }
}

impl Rendered {
    /// Applies new services, if they only differ in instances. Returns whether that is the case.
    fn update_instances(&mut self, services: &Arc<Services>) -> bool {
        if !Arc::ptr_eq(&self.services, services) {
            if !Arc::make_mut(&mut self.configuration).update_instances(&self.services, services) {
                return false;
            }
            self.services = Arc::clone(services);
        }
        true
    }
}

/// The apps with an instance that only the cluster network leads to, if this node is not on it.
fn out_of_reach<'a>(services: &Services, configuration: &'a Configuration) -> BTreeSet<&'a AppId> {
    let backends = configuration.backends.values().filter(|_| services.network.is_some() && services.subnet.is_none());
    let ports = backends.flat_map(|backend| &backend.apps).filter(|(app, target)| {
        let mut instances = services.apps.get(app).into_iter().flat_map(|service| service.instances.values());
        instances.any(|instance| instance.socket(*target, false).is_none() && instance.socket(*target, true).is_some())
    });
    ports.map(|(app, _)| app).collect()
}
