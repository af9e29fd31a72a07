//! The driver: the only Tokio task that accesses the agent's state ([`drover_core::node`]). It passes every event to that
//! state, writes the ledger and executes the effects. It makes no decisions.
//!
//! ```text
//!  session ─▶ FromLeader ──────────┐                        ┌─▶ ledger (synced) ─▶ operations ─▶ systemd, journal
//!  systemd ─▶ changes of units ────┤                        │
//!  operations ─▶ OperationResult ──┼─▶ AgentState (core) ───┤
//!  prober ─▶ Health ───────────────┤                        ├─▶ statuses ─▶ session
//!  executors ─▶ ExecutorRequest ───┤                        └─▶ events ─▶ executors
//!  clock ─▶ Tick ──────────────────┘
//! ```

use crate::clock::{now, sleep_until};
use crate::config::AgentConfig;
use crate::executors::Executors;
use crate::inspect::edge_counters::EdgeCounters;
use crate::inspect::exec::Execs;
use crate::inspect::journal_health::JournalHealth;
use crate::inspect::logs::Logs;
use crate::inspect::queries::NodeQueries;
use crate::inspect::usage::UsageMeter;
use crate::last_contact::{LastContact, since_boot};
use crate::leases;
use crate::ledger::LedgerFile;
use crate::listeners::executor_listener::ExecutorRequest;
use crate::machine::condition::ConditionWatch;
use crate::machine::empty_slices::EmptySlices;
use crate::machine::facts::manager_cgroup;
use crate::machine::ports::PortWatch;
use crate::machine::slices::Slices;
use crate::machine::upgrade::Upgrader;
use crate::metrics;
use crate::network::Network;
use crate::operations::{Connection, OperationResult, Operations};
use crate::prepare::contents::Contents;
use crate::prepare::downloads::Downloads;
use crate::prepare::images::Images;
use crate::prepare::store::Store;
use crate::prepare::volumes::Volumes;
use crate::prober::Prober;
use crate::session::{FromLeader, SessionHandles};
use crate::withdrawal::Withdrawal;
use anyhow::Context;
use drover_api::agent::{AgentMessage, MasterMessage, NodeQuery, UsageReport};
use drover_api::membership_status::MembershipStatus;
use drover_core::model::cluster::assignment::{Assignment, TaskAssignment};
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::health::Health;
use drover_core::model::time::Millis;
use drover_core::node::unit::{ActiveState, ENVIRONMENTS, Ledger, NodeFacts, Record, StartError, environment_file_name};
use drover_core::node::{AgentState, Completion, ExecutorEffect, Input, StartOutcome, TICK};
use drover_systemd::cgroup::{ForkWatch, Tree};
use drover_systemd::{UnitChangeReceiver, UnitChanges, runtime};
use drover_telemetry::report_status;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// How long a shutdown waits for replies to the starts in progress.
const STARTS_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a shutdown waits for the leader to record it.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the node takes no tasks after systemd has rejected a start because it is stopping them.
const STOPPING_TIME: Duration = Duration::from_secs(40);

/// The session's Tokio task only stops before the driver if it panics. A new agent process can connect again.
const SESSION_STOPPED: &str = "the session with the leader has failed";

/// Maximum number of queued inputs that are handled together, before one write of the ledger.
const INPUTS_PER_BATCH: usize = 256;

/// An event that the driver handles.
#[derive(Debug)]
enum DriverInput {
    Leader(FromLeader),
    Units(UnitChanges),
    Operation(OperationResult),
    Health(TaskId, Box<Health>),
    Executor(ExecutorRequest),
    Tick,
}

impl DriverInput {
    /// Label value for metrics.
    fn label(&self) -> &'static str {
        match self {
            Self::Leader(_) => "leader",
            Self::Units(_) => "systemd",
            Self::Operation(_) => "operation",
            Self::Health(..) => "health",
            Self::Executor(_) => "executor",
            Self::Tick => "tick",
        }
    }
}

/// The files that outlive the agent's process, each with what an earlier process has left in it.
pub(crate) struct Persisted {
    pub(crate) ledger: LedgerFile,
    pub(crate) recorded: Ledger,
    pub(crate) last_contact: LastContact,
    pub(crate) last_contact_at: Option<Duration>,
}

/// The node on which the driver runs tasks, with what it provides for them.
pub(crate) struct Node {
    pub(crate) facts: NodeFacts,
    pub(crate) address: watch::Receiver<IpAddr>,
    pub(crate) permissions: watch::Receiver<Permissions>,
    /// `None` on a node without Nix.
    pub(crate) store: Option<Store>,
    /// `None` on a node that runs no images.
    pub(crate) images: Option<Images>,
    pub(crate) network: Network,
    /// `None` unless the node is an edge.
    pub(crate) edge: Option<EdgeCounters>,
}

pub(crate) struct Driver {
    state: AgentState,
    ledger: LedgerFile,
    last_contact: LastContact,
    session: SessionHandles,
    logs: Logs,
    usage: UsageMeter,
    condition: ConditionWatch,
    /// `None` if the kernel enforces no shares and limits.
    slices: Option<Slices>,
    empty_slices: EmptySlices,
    volumes: Volumes,
    queries: NodeQueries,
    execs: Execs,
    /// `None` if the kernel does not limit the number of processes, or no inotify instance is available.
    forks: Option<ForkWatch>,
    ports: PortWatch,
    network: Network,
    prober: Prober,
    executors: Executors,
    address: watch::Receiver<IpAddr>,
    permissions: watch::Receiver<Permissions>,
    /// `None` on a node without Nix.
    store: Option<Store>,
    /// Directory of the tasks' environment files.
    environments: PathBuf,
    /// See [`NodeFacts::runtime`].
    runtime: String,
    operations: Operations,
    results: mpsc::Receiver<OperationResult>,
    /// `None` while D-Bus is disconnected.
    changes: Option<UnitChangeReceiver>,
    ready: watch::Sender<bool>,
    /// The slice that contains all tasks.
    task_slice: String,
    /// How long tasks count as running after this agent has stopped.
    absence: Millis,
    /// How many tasks the node takes, except while it shuts down and during [`STOPPING_TIME`] after `stopping_at`.
    tasks_max: u32,
    stopping_at: Option<Instant>,
    withdrawal: Withdrawal,
    /// The revision of [`AgentState::store_paths`] that has garbage collector roots.
    protected_revision: Option<u64>,
}

impl Driver {
    pub(crate) fn new(
        persisted: Persisted,
        node: Node,
        session: SessionHandles,
        ready: watch::Sender<bool>,
        config: &AgentConfig,
    ) -> Self {
        let Persisted { ledger, recorded, last_contact, last_contact_at } = persisted;
        let Node { facts, address, permissions, store, images, network, edge } = node;
        let info = session.hello.borrow().info.clone();
        let prober = Prober::new(facts.clone(), address.clone());
        let volumes = Volumes::new(&facts, &recorded, prober.freezes.clone());
        let contents = Contents::new(&facts.contents, session.streams.clone());
        let downloads = Downloads::new(&config.downloads, &facts);
        let (operations, results) =
            Operations::new(&facts, contents, downloads, store.clone(), images.clone(), volumes.clone(), network.clone());
        let journal = JournalHealth::start(&config.data_dir.join("agent"));
        let logs = Logs::new(info.host.clone(), session.streams.clone(), config.limits.log_streams, journal);
        let tree = Tree::find();
        let upgrader = Upgrader::new(config.upgrade.clone(), info.boot_id.clone(), &config.data_dir.join("agent"));
        let queries = NodeQueries::new(
            session.streams.clone(),
            tree.clone(),
            &facts,
            images,
            network.clone(),
            upgrader,
            prober.freezes.clone(),
        )
        .with_edge(edge);
        let execs = Execs::new(session.streams.clone(), &facts, config);
        let manager = manager_cgroup(facts.manager).map(|path| format!("/{}", path.display())).unwrap_or_default();
        let empty_slices = EmptySlices::new(&facts.task_slice);
        let slices = Slices::new(&facts, tree.clone(), &manager, &config.data_dir.join("agent"));
        let usage = UsageMeter::new(tree, config.limits.usage_interval, manager, &facts.task_slice);
        let condition = ConditionWatch::start(config, &facts, ledger.reserve());
        let forks = facts
            .enforces
            .contains("pids")
            .then(ForkWatch::new)
            .and_then(|watch| watch.inspect_err(|error| warn!(%error, "cannot watch for TasksMax failures")).ok());
        let ports = PortWatch::new(&info.resources, &info.used_ports);
        let environments = Path::new(&facts.runtime).join(ENVIRONMENTS);
        let withdrawal = Withdrawal::open(Path::new(&facts.runtime));
        let task_slice = facts.task_slice.clone();
        let executors = Executors::new(&info);
        let runtime = facts.runtime.clone();
        let state =
            AgentState::new(recorded, facts, info.boot_id, last_contact_at, now()).with_leases(leases::read_all(&runtime));
        Self {
            state,
            ledger,
            last_contact,
            session,
            logs,
            usage,
            condition,
            slices,
            empty_slices,
            volumes,
            queries,
            execs,
            forks,
            ports,
            network,
            prober,
            executors,
            address,
            permissions,
            store,
            environments,
            runtime,
            operations,
            results,
            changes: None,
            ready,
            task_slice,
            absence: config.absence,
            tasks_max: config.limits.tasks,
            stopping_at: None,
            withdrawal,
            protected_revision: None,
        }
    }

    /// Handles these requests of executors from now on.
    pub(crate) fn serve_executors(&mut self, requests: mpsc::Receiver<ExecutorRequest>) {
        self.executors.serve(requests);
    }

    /// Runs until `shutdown`. Tasks keep running.
    ///
    /// # Errors
    /// The ledger cannot be written: the agent must not do anything that is not recorded. Or the session has panicked.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) -> anyhow::Result<()> {
        self.write_and_execute()?;
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let (reconcile_at, send_at) = (self.state.reconcile_at(), self.state.send_at());
            let may_send = send_at.is_some_and(|at| at <= now().monotonic);
            let lacks_key = self.session.hello.borrow().info.network.as_ref().is_some_and(|said| said.public_key.is_none());
            let mut stopped_unit = None;
            let input = tokio::select! {
                () = shutdown.cancelled() => break,
                input = Self::next(&mut self.session.from_leader, &mut self.changes, &mut self.results) => {
                    Some(input.context(SESSION_STOPPED)?)
                }
                (task, health) = self.prober.next() => Some(DriverInput::Health(task, Box::new(health))),
                request = self.executors.next() => Some(DriverInput::Executor(request)),
                unit = self.withdrawal.next() => {
                    stopped_unit = Some(unit);
                    None
                }
                _ = ticks.tick() => Some(DriverInput::Tick),
                // The node's first tasks can be ready before the next tick, and other nodes cannot reach them without the key.
                true = self.network.wait_for_key(), if lacks_key => {
                    self.update_address();
                    None
                }
                permit = self.session.to_leader.reserve(), if may_send => {
                    permit.context(SESSION_STOPPED)?.send(AgentMessage::Statuses { statuses: self.state.take_statuses(now()) });
                    None
                }
                () = sleep_until(reconcile_at) => None,
                () = sleep_until(send_at), if !may_send => None,
            };
            if let Some(unit) = stopped_unit {
                self.withdraw(unit).await;
            }
            if let Some(input) = input {
                self.handle_batch(input);
                self.write_and_execute()?;
            }
            if self.state.reconcile_at().is_some_and(|at| at <= now().monotonic) {
                let started = Instant::now();
                self.watch_forks();
                self.state.reconcile_if_due(now());
                self.write_and_execute()?;
                self.execs.update(&self.state);
                self.prober.update(self.state.ledger(), self.state.units());
                if self.state.has_reconciled() {
                    self.network.update(self.state.ledger());
                }
                metrics::RECONCILE.observe_duration([], started.elapsed());
            }
        }
        self.shut_down().await
    }

    /// If the machine shuts down, reports that to the leader, and lets `unit` wait for the edges.
    async fn withdraw(&mut self, unit: UnixStream) {
        if !self.operations.is_stopping_tasks(None).await {
            return;
        }
        self.session.hello.send_modify(|hello| (hello.info.is_stopping, hello.info.tasks_max) = (true, 0));
        if self.state.ledger().tasks.values().any(|task| !task.is_terminal() && task.spec.instance_of().is_some()) {
            self.withdrawal.start(unit);
        }
    }

    /// Waits for the replies to starts in progress, so that no outcome is unknown, and informs the leader of the
    /// shutdown.
    async fn shut_down(mut self) -> anyhow::Result<()> {
        self.state.start_no_more_tasks();
        let slice = (!self.state.ledger().tasks.is_empty()).then_some(self.task_slice.as_str());
        if self.operations.is_stopping_tasks(slice).await {
            // Goodbye comes first, so that the leader does not count these exits as failures of the tasks.
            self.send_goodbye(None).await;
            return self.wait_for_starts().await;
        }
        self.wait_for_starts().await?;
        self.send_goodbye(Some(self.absence)).await;
        Ok(())
    }

    /// `absence`: how long the tasks count as running; `None` if systemd is stopping them.
    async fn send_goodbye(&mut self, absence: Option<Millis>) {
        // If the tasks stop, wait for the next leader. A previous agent may have announced an absence that has not expired. Then the
        // masters would count the tasks as running until its end.
        if !self.state.has_leader() && absence.is_some() {
            return;
        }
        let (to_leader, from_leader) = (&self.session.to_leader, &mut self.session.from_leader);
        let state = &mut self.state;
        let goodbye = async {
            // `send_at` withholds the ledger's statuses until the first reconciliation.
            while absence.is_some() && state.send_at().is_some() {
                match state.take_statuses(now()) {
                    statuses if statuses.is_empty() => break,
                    statuses => to_leader.send(AgentMessage::Statuses { statuses }).await.ok()?,
                }
            }
            to_leader.send(AgentMessage::Goodbye { absence }).await.ok()?;
            loop {
                match from_leader.recv().await? {
                    FromLeader::Message(MasterMessage::Goodbye { absence }) => return Some(absence),
                    // The leader may have stopped too. This is its successor.
                    FromLeader::Connected { .. } => to_leader.send(AgentMessage::Goodbye { absence }).await.ok()?,
                    FromLeader::Message(_) | FromLeader::Lost => {}
                }
            }
        };
        match tokio::time::timeout(GOODBYE_TIMEOUT, goodbye).await {
            Ok(Some(Some(absence))) => {
                info!("the leader has recorded this agent's shutdown; its tasks count as running for {} s", absence.0 / 1000);
                // The leader waits this long before it starts replacements, so runs that must not overlap may continue
                // for as long.
                if let Err(error) = self.last_contact.save(since_boot() + absence.to_duration()) {
                    warn!(%error, "cannot save the time of last contact, the next agent may stop runs too early: {error}");
                }
            }
            Ok(Some(None)) => info!("the leader has recorded this agent's shutdown"),
            Ok(None) | Err(_) => {
                warn!("no master has recorded this agent's shutdown: its tasks become unreachable after master.agent_timeout");
            }
        }
    }

    async fn wait_for_starts(&mut self) -> anyhow::Result<()> {
        let all_starts = async {
            while self.state.starts_in_progress() > 0
                && let Some(result) = self.results.recv().await
            {
                self.handle_batch(DriverInput::Operation(result));
                self.write_and_execute()?;
            }
            // Record the results of the last replies.
            if let Some(at) = self.state.reconcile_at() {
                sleep_until(Some(at)).await;
                self.state.reconcile_if_due(now());
            }
            self.write_and_execute()
        };
        match tokio::time::timeout(STARTS_TIMEOUT, all_starts).await {
            Ok(result) => result,
            Err(_) => {
                warn!("systemd has not replied to all starts in time; the next agent will find out their result");
                Ok(())
            }
        }
    }

    /// Waits for the next event. `None`: the session with the leader has stopped. Cancel safe: no event is lost.
    async fn next(
        from_leader: &mut mpsc::Receiver<FromLeader>,
        changes: &mut Option<UnitChangeReceiver>,
        results: &mut mpsc::Receiver<OperationResult>,
    ) -> Option<DriverInput> {
        let unit_changes = async {
            match changes {
                Some(changes) => changes.next().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            message = from_leader.recv() => message.map(DriverInput::Leader),
            changes = unit_changes => Some(DriverInput::Units(changes)),
            Some(result) = results.recv() => Some(DriverInput::Operation(result)),
        }
    }

    /// Handles one event and those that are already queued, so that a burst causes one reconciliation and one write.
    fn handle_batch(&mut self, first: DriverInput) {
        let newer_changes = self.changes.as_mut().and_then(UnitChangeReceiver::take);
        in_order(first, newer_changes).for_each(|input| self.handle_input(input));
        for _ in 0..INPUTS_PER_BATCH {
            if let Ok(result) = self.results.try_recv() {
                self.handle_input(DriverInput::Operation(result));
            } else if let Ok(message) = self.session.from_leader.try_recv() {
                self.handle_input(DriverInput::Leader(message));
            } else if let Some(request) = self.executors.try_next() {
                self.handle_input(DriverInput::Executor(request));
            } else {
                break;
            }
        }
    }

    fn handle_input(&mut self, input: DriverInput) {
        metrics::INPUTS.inc([input.label()]);
        let input = match input {
            DriverInput::Leader(FromLeader::Connected { usage_every }) => {
                self.condition.connected();
                self.usage.connected(usage_every);
                self.volumes.connected();
                Input::LeaderConnected
            }
            DriverInput::Leader(FromLeader::Lost) => Input::LeaderLost { since: self.session.leader_expiry.last_leader_at() },
            DriverInput::Leader(FromLeader::Message(message)) => match message {
                // Handled by the session.
                MasterMessage::Welcome { .. }
                | MasterMessage::Renew { .. }
                | MasterMessage::ListServices { .. }
                | MasterMessage::Rejected { .. }
                | MasterMessage::Ping
                | MasterMessage::Services { .. }
                // The reply to this agent's Goodbye, handled by `send_goodbye`.
                | MasterMessage::Goodbye { .. } => return,
                MasterMessage::Assign { generation, full, tasks, removed, volumes } => {
                    let tasks = tasks.into_iter().map(TaskAssignment::from).collect_vec();
                    Input::Assigned(Assignment { generation, full, tasks, removed, volumes })
                }
                MasterMessage::Withdrawn => return self.withdrawal.finish(),
                MasterMessage::Acknowledge { statuses } => Input::Acknowledged(statuses),
                MasterMessage::LeasesRenewed(renewal) => Input::LeasesRenewed(renewal),
                MasterMessage::OpenLogs { stream, query } => return self.logs.open(stream, query),
                MasterMessage::CloseStream { stream } => return self.logs.close(&stream),
                MasterMessage::Query { stream, query: NodeQuery::DeleteVolume { volume } } if self.state.has_reconciled() => {
                    return self.queries.delete_volume(stream, volume, &self.volumes, &self.state);
                }
                MasterMessage::Query { stream, query: NodeQuery::VolumeFiles { volume, query } } => {
                    return self.queries.volume_files(stream, volume, query, &self.volumes);
                }
                MasterMessage::Query { stream, query: NodeQuery::Backup(backup) } => {
                    let command = self.execs.unit_of_backup(&stream, &backup.order, &self.state, *self.address.borrow());
                    return self.queries.back_up(stream, *backup, command, self.state.ledger());
                }
                MasterMessage::Query { stream, query: NodeQuery::Exec(order) } => {
                    return self.execs.start(stream, order, &self.state, *self.address.borrow());
                }
                MasterMessage::Query { stream, query } => {
                    return self.queries.reply(stream, query, &self.usage, self.state.ledger(), self.logs.is_journal_late());
                }
                MasterMessage::ExecutorMessage(message) => return self.executors.pass(&message),
            },
            DriverInput::Units(changes) if changes.is_disconnected => {
                warn!("D-Bus connection lost, reconnecting; tasks keep running");
                self.changes = None;
                Input::BusLost
            }
            DriverInput::Units(UnitChanges { units, must_relist, is_disconnected: _ }) => {
                Input::UnitsChanged { units, must_relist }
            }
            DriverInput::Operation(OperationResult::Connected(connection)) => {
                let Connection { systemd, changes, manager_started_at, units } = *connection;
                metrics::BUS_CONNECTS.inc([]);
                info!(units = units.len(), "connected to systemd");
                self.prober.use_connection(systemd.clone());
                self.queries.use_connection(systemd.clone());
                self.execs.use_connection(systemd.clone());
                self.network.use_connection(systemd.clone());
                self.executors.use_connection(systemd.clone());
                self.operations.use_connection(systemd);
                self.changes = Some(changes);
                Input::Completed(Completion::Connected { manager_started_at, units })
            }
            DriverInput::Operation(OperationResult::Completed(completion)) => {
                if let Completion::Started { outcome: StartOutcome::Rejected(StartError::ShuttingDown(_)), .. } = completion {
                    self.stopping_at = Some(Instant::now());
                    self.update_tasks_max();
                }
                Input::Completed(completion)
            }
            DriverInput::Health(task, health) => Input::Health { task, health },
            DriverInput::Executor(request) => {
                let inputs = self.executors.handle(request, self.state.ledger(), &self.session.to_leader);
                return self.handle_executors(inputs);
            }
            DriverInput::Tick => Input::Tick,
        };
        if let Some(slices) = &mut self.slices
            && matches!(input, Input::BusLost | Input::UnitsChanged { must_relist: true, .. })
        {
            slices.reloaded();
        }
        let is_tick = matches!(input, Input::Tick);
        let saves_contact = is_tick || matches!(input, Input::LeaderConnected);
        if let Err(ignored) = self.state.handle(input, now()) {
            warn!("{ignored}; ignoring it");
        }
        if saves_contact
            && self.state.has_leader()
            && let Err(error) = self.last_contact.save(self.session.leader_expiry.last_leader_at())
        {
            warn!(%error, "cannot save the time of last contact; an agent that starts now may stop runs too early");
        }
        if is_tick {
            metrics::observe(self.state.ledger(), self.ledger.bytes(), self.state.unsent(), self.state.has_bus());
            self.notify_systemd();
            self.watch_ports();
            self.update_address();
            self.update_tasks_max();
            self.withdrawal.time_out(self.state.has_leader());
            self.update_permissions();
            self.remove_environments();
            self.operations.contents.remove_unused(self.state.ledger());
            self.keep_store_paths();
            self.operations.collect_images(self.state.ledger());
            self.operations.tend_downloads(self.state.ledger());
            self.operations.tend_volumes(self.state.ledger());
            if self.state.has_bus() {
                self.empty_slices.update(self.state.ledger(), self.state.units(), self.operations.systemd());
            }
            if let Some(slices) = self.slices.as_mut().filter(|_| self.state.has_bus()) {
                slices.update(self.state.ledger(), self.state.units(), self.operations.systemd());
                self.state.handle(Input::LacksMemory(slices.lack_memory()), now()).expect("only assignments are ignored");
            }
            self.measure_usage();
            let ended = self.executors.take_ended();
            self.handle_executors(ended);
        }
    }

    fn handle_executors(&mut self, inputs: Vec<Input>) {
        for input in inputs {
            self.state.handle(input, now()).expect("only assignments are ignored");
        }
    }

    /// Measures what tasks use and reports it to the leader. If the channel to the leader is full, the report is sent
    /// later.
    fn measure_usage(&mut self) {
        let now = since_boot();
        // Reads a few cgroup files per task, for which the kernel sums up its counters.
        let ledger = self.state.ledger();
        tokio::task::block_in_place(|| self.usage.measure(self.state.units(), ledger, now));
        if self.state.has_leader()
            && self.usage.is_report_due(now)
            && let Ok(permit) = self.session.to_leader.try_reserve()
        {
            self.condition.watch_paths(self.state.ledger());
            let report = UsageReport {
                condition: self.condition.take_report(self.volumes.unmeasured()),
                volumes: self.volumes.take_report(),
                ..self.usage.take_report(now).unwrap_or_default()
            };
            if report != UsageReport::default() {
                permit.send(AgentMessage::Usage(report));
            }
        }
    }

    /// Removes the environment files of tasks that have terminated, and releases their generations of NixOS.
    fn remove_environments(&self) {
        let tasks = self.state.ledger().tasks.iter();
        let needed =
            tasks.filter(|(_, task)| !task.is_terminal()).map(|(id, _)| environment_file_name(id)).collect::<BTreeSet<_>>();
        if let Err(error) = runtime::retain_environments(&self.environments, &needed) {
            warn!(%error, "cannot remove environment files of terminated tasks, trying again: {error}");
        }
        if let Some(Err(error)) = self.store.as_ref().map(|store| store.retain_systems(&needed)) {
            warn!(%error, "cannot remove garbage collector roots of terminated tasks, trying again: {error}");
        }
    }

    /// Keeps the garbage collector roots of tasks that have not terminated and removes all others. Before the first
    /// reconciliation it is not known which those are.
    fn keep_store_paths(&mut self) {
        let revision = self.state.store_paths_revision();
        let Some(store) =
            self.store.as_ref().filter(|_| self.state.has_reconciled() && self.protected_revision != Some(revision))
        else {
            return;
        };
        match store.set_roots(&self.state.store_paths()) {
            Ok(()) => self.protected_revision = Some(revision),
            Err(error) => {
                warn!(%error, "cannot update the garbage collector roots, Nix may remove paths that tasks need; trying again: {error}")
            }
        }
    }

    /// Sends another Hello if the address or the state of the cluster network has changed.
    fn update_address(&self) {
        let (address, network) = (Some(*self.address.borrow()), self.network.report());
        self.session.hello.send_if_modified(|hello| std::mem::replace(&mut hello.info.network, network) != hello.info.network);
        self.session.hello.send_if_modified(|hello| std::mem::replace(&mut hello.info.address, address) != address);
    }

    /// Sends another Hello if the node stops or starts to take tasks. Otherwise a run would use up its attempts during a shutdown.
    fn update_tasks_max(&self) {
        let is_stopping = self.session.hello.borrow().info.is_stopping;
        let most =
            if is_stopping || self.stopping_at.is_some_and(|at| at.elapsed() < STOPPING_TIME) { 0 } else { self.tasks_max };
        self.session.hello.send_if_modified(|hello| std::mem::replace(&mut hello.info.tasks_max, most) != most);
    }

    /// Applies permissions that were reloaded, before the leader learns of them.
    fn update_permissions(&mut self) {
        if self.permissions.has_changed().unwrap_or(false) {
            let permissions = self.permissions.borrow_and_update().clone();
            self.state.set_permissions(permissions.clone());
            self.prober.set_permissions(permissions.clone());
            self.execs.set_permissions(permissions.clone());
            self.session.hello.send_modify(|hello| hello.info.permissions = Some(permissions));
        }
    }

    fn watch_ports(&mut self) {
        match self.ports.tick(self.state.ledger(), since_boot()) {
            Ok(None) => {}
            Ok(Some(used)) => {
                info!(tcp = ?used.tcp.ranges(), udp = ?used.udp.ranges(), "other programs listen on ports for tasks");
                self.session.hello.send_modify(|hello| hello.info.used_ports = used);
            }
            Err(error) => debug!(%error, "cannot read the ports in use"),
        }
    }

    /// Writes new records to the ledger, then executes the effects that depended on them.
    fn write_and_execute(&mut self) -> anyhow::Result<()> {
        let (ledger, logs) = (&mut self.ledger, &mut self.logs);
        let write = |records: &[Record], after: &Ledger| {
            // Blocks this thread for a few milliseconds; Tokio moves the other work of this thread to another one.
            tokio::task::block_in_place(|| ledger.append(records, after))?;
            records.iter().for_each(log_record);
            if records.iter().any(|record| matches!(record, Record::Status(status) if status.state.is_terminal())) {
                logs.task_terminated();
            }
            Ok::<_, crate::ledger::LedgerError>(())
        };
        let effects = self.state.persist(write).context("cannot write the ledger")?;
        self.tend_leases();
        effects.into_iter().for_each(|effect| self.operations.execute(effect, self.state.ledger()));
        for (executor, effect) in self.state.take_executor_effects() {
            match effect {
                ExecutorEffect::Limit { unit, resources } => self.operations.adjust_limits(executor, unit, resources),
                effect => self.executors.execute(&executor, effect, self.state.ledger()),
            }
        }
        self.executors.confirm();
        self.session.set_generation(self.state.ledger().generation);
        if self.state.has_reconciled() && !*self.ready.borrow() {
            self.ready.send_replace(true);
        }
        Ok(())
    }

    /// Passes the ends of write leases to their units, and requests their renewal.
    fn tend_leases(&mut self) {
        for (task, end) in self.state.take_lease_changes() {
            if let Err(error) = leases::write(&self.runtime, &task, end) {
                warn!(task_id = %task, %error, "cannot write the lease of {task}, which keeps its former end: {error}");
            }
        }
        if let Ok(permit) = self.session.to_leader.try_reserve()
            && let Some(request) = self.state.take_lease_request(now())
        {
            permit.send(AgentMessage::RenewLeases(request));
        }
    }

    /// Watches all units that are starting or running for failed forks. A program may exit as soon as a fork fails, so
    /// the watch must start as early as possible.
    fn watch_forks(&mut self) {
        let Some(forks) = &mut self.forks else { return };
        for unit in self.state.units().values() {
            let is_up = match unit.active {
                ActiveState::Activating | ActiveState::Reloading => true,
                ActiveState::Active => unit.sub != "exited",
                ActiveState::Inactive | ActiveState::Failed | ActiveState::Deactivating => false,
            };
            if is_up && !unit.slice.is_empty() {
                forks.watch(&unit.slice, &unit.name);
            }
        }
        let failed = forks.take_failed_forks();
        if !failed.is_empty() {
            self.state.handle(Input::TasksMaxReached(failed), now()).expect("only assignments are ignored");
        }
    }

    /// Notifies systemd's watchdog and updates the status line.
    fn notify_systemd(&mut self) {
        if let Err(error) = sd_notify::notify(false, &[sd_notify::NotifyState::Watchdog]) {
            debug!(%error, "cannot notify systemd, ignoring");
        }
        let membership_status = match self.state.has_bus() {
            true => self.session.membership_status.borrow().clone(),
            false => MembershipStatus::Waiting("systemd does not respond".to_owned()),
        };
        let tasks = self.state.ledger().tasks.values().filter(|task| !task.is_terminal() && !task.is_step()).count();
        let noun = if tasks == 1 { "task" } else { "tasks" };
        report_status("agent", &format!("{membership_status}; {tasks} {noun}"));
    }
}

/// An input, and the changes of units that have arrived after it, in the order in which they must be handled.
///
/// Changes come before other inputs: they may already contain the result of a start, which then needs no query. They
/// come after older changes, which would otherwise overwrite them.
fn in_order(first: DriverInput, newer_changes: Option<UnitChanges>) -> impl Iterator<Item = DriverInput> {
    let (older_changes, other) = match first {
        DriverInput::Units(_) => (Some(first), None),
        _ => (None, Some(first)),
    };
    [older_changes, newer_changes.map(DriverInput::Units), other].into_iter().flatten()
}

/// Logs a record that was written to the ledger.
fn log_record(record: &Record) {
    match record {
        Record::Assigned { generation, tasks, removed, .. } => {
            for task in tasks {
                let kill_reason = task.kill.as_deref();
                debug!(task_id = %task.id, generation, ends = kill_reason, "{} is assigned", task.id);
            }
            debug!(generation, new = tasks.len(), removed = removed.len(), "assignment");
        }
        Record::Started { task, invocation, .. } => {
            debug!(task_id = %task, invocation, "the unit of {task} has this invocation id")
        }
        Record::Status(status) if status.is_provisional => {
            info!(task_id = %status.task, "{} has exited: {}", status.task, status.message);
        }
        Record::Status(status) => {
            metrics::STATUSES.inc([drover_api::drover::TaskState::from(status.state).label()]);
            let (task, state, message) = (&status.task, status.state.as_str(), &status.message);
            let colon = if message.is_empty() { "" } else { ": " };
            info!(task_id = %task, state, reason = ?status.reason, "{task} is {state}{colon}{message}");
        }
        Record::Acknowledged { task, seq } => debug!(task_id = %task, seq, "status {seq} of {task} is acknowledged"),
        Record::TaskRemoved { task, .. } => debug!(task_id = %task, "removing {task} from the ledger"),
        Record::Opened { .. }
        | Record::Starting { .. }
        | Record::Uncollected { .. }
        | Record::GarbageCollected { .. }
        | Record::Task { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prober;
    use crate::session::{HelloContent, LeaderExpiry, tests::info};
    use crate::streams::StreamOpener;
    use drover_core::model::tasks::health::Probe;
    use drover_core::node::unit::{ObservedUnit, UnitChange};

    #[test]
    fn newer_changes_of_a_unit_are_handled_after_older_ones() {
        let change = |active| UnitChange::of(ObservedUnit { active, invocation: Some("i1".into()), ..ObservedUnit::default() });
        let changes = |active| UnitChanges { units: [("a".to_owned(), change(active))].into(), ..UnitChanges::default() };
        let last = in_order(DriverInput::Units(changes(ActiveState::Active)), Some(changes(ActiveState::Failed))).last();
        let Some(DriverInput::Units(last)) = last else { panic!("{last:?}") };
        assert_eq!(last.units["a"], change(ActiveState::Failed));
    }

    /// A driver with one task in its ledger, and the channels from and to the leader.
    fn driver(directory: &Path) -> (Driver, mpsc::Sender<FromLeader>, mpsc::Receiver<AgentMessage>) {
        let info = info();
        let (ledger, _) = LedgerFile::open(directory, &info.id).unwrap();
        let (last_contact, last_contact_at) = LastContact::open(directory, &info.boot_id, since_boot()).unwrap();
        let (to_driver, from_leader) = mpsc::channel(2);
        let (to_leader, sent) = mpsc::channel(2);
        let session = SessionHandles {
            from_leader,
            to_leader,
            hello: watch::channel(HelloContent { info, generation: 0 }).0,
            streams: StreamOpener::new(watch::channel(None).1),
            leader_expiry: LeaderExpiry::default(),
            membership_status: watch::channel(MembershipStatus::Member(String::new())).1,
            leader_address: watch::channel(None).1,
        };
        let recorded = prober::ledger(1, &Probe::Command("true".into()));
        let address = watch::channel(IpAddr::from([127, 0, 0, 1])).1;
        let config = AgentConfig::new("a", directory.to_owned(), Vec::new());
        let ready = watch::channel(false).0;
        let permissions = watch::channel(Permissions::default()).1;
        let facts = NodeFacts { runtime: directory.display().to_string(), ..prober::facts() };
        let node = Node { facts, address, permissions, store: None, images: None, network: Network::default(), edge: None };
        let driver = Driver::new(Persisted { ledger, recorded, last_contact, last_contact_at }, node, session, ready, &config);
        (driver, to_driver, sent)
    }

    #[tokio::test]
    async fn a_shutdown_before_the_first_reconciliation_sends_no_old_statuses() {
        let directory = tempfile::tempdir().unwrap();
        let (mut driver, to_driver, mut sent) = driver(directory.path());
        driver.state.handle(Input::LeaderConnected, now()).unwrap();
        assert_eq!(driver.state.unsent(), 1);
        to_driver.send(FromLeader::Message(MasterMessage::Goodbye { absence: None })).await.unwrap();
        driver.send_goodbye(Some(Millis(1000))).await;
        let first = sent.try_recv().unwrap();
        assert!(matches!(first, AgentMessage::Goodbye { .. }), "{first:?}");
    }

    #[tokio::test]
    async fn an_agent_that_stops_with_its_tasks_reports_that_to_the_next_leader() {
        let directory = tempfile::tempdir().unwrap();
        let (mut driver, to_driver, mut sent) = driver(directory.path());
        driver.send_goodbye(Some(Millis(1000))).await;
        assert!(sent.try_recv().is_err(), "its tasks continue, so there is no reason to wait");
        to_driver.send(FromLeader::Connected { usage_every: None }).await.unwrap();
        to_driver.send(FromLeader::Message(MasterMessage::Goodbye { absence: None })).await.unwrap();
        driver.send_goodbye(None).await;
        // The first message was sent without a connection.
        for _ in 0..2 {
            assert!(matches!(sent.try_recv().unwrap(), AgentMessage::Goodbye { absence: None }));
        }
    }
}
