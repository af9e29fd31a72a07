//! Executes the effects of [`drover_core::node`]: calls to systemd and queries of the journal. Each runs in its own
//! Tokio task and reports its result as one [`OperationResult`]. Errors are logged here.

use crate::inspect::run_usage::RunUsage;
use crate::metrics;
use crate::network::{Network, bypass_nscd};
use crate::prepare::contents::Contents;
use crate::prepare::devices::Devices;
use crate::prepare::downloads::Downloads;
use crate::prepare::images::Images;
use crate::prepare::store::Store;
use crate::prepare::volumes::Volumes;
use crate::prepare::{executable, programs, restart, task_credentials};
use drover_core::model::apps::sidecar::StepKind;
use drover_core::model::frameworks::reservation::VolumeKey;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::task::{TaskSpec, Workload};
use drover_core::node::unit::{
    CURRENT_SYSTEM, ContentsPlan, DownloadPlan, FetchPlan, Ledger, ListedUnit, NodeFacts, ObservedUnit, PropertyValue,
    PullPlan, StartError, UnitPlan, environment_file_name, has_own_run, is_unit_of_a_task, limits, plan_lease,
    sandbox_directory, slices_for_one, volume_directory,
};
use drover_core::node::{CallError, Completion, Effect, FetchOutcome, STARTS_MAX, StartOutcome};
use drover_systemd::{Error, LogFieldFiles, StartResult, Systemd, UnitChangeReceiver, journal};
use drover_transport::client::error_chain;
use itertools::Itertools;
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, info, warn};

/// Calls to systemd at a time, starts excluded. A stop lasts until the task has exited.
const CALLS_MAX: usize = 512;

/// Queries of the journal at a time. Each opens all journal files and one of the few inotify instances of a user.
const JOURNAL_QUERIES_MAX: usize = 4;

/// How long systemd may take to report whether the machine is shutting down.
const STATE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum number of units that are queried concurrently. All are queried after connecting to systemd and after a daemon-reload,
/// and other calls must not wait for that.
const OBSERVATIONS_MAX: usize = 16;

/// How long to wait until journald has written systemd's messages.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Time between attempts to kill a unit that delays its stop.
const KILL_INTERVAL: Duration = Duration::from_secs(2);

/// First and longest delay between attempts to reach systemd.
const RECONNECT_DELAYS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// Name patterns of the units of tasks and of store path fetches.
const UNIT_PATTERNS: &[&str] = &["drover-*.service", "droverd-fetch-*.service"];

/// Result of an operation.
#[derive(Debug)]
pub(crate) enum OperationResult {
    /// Connected to systemd.
    Connected(Box<Connection>),
    /// Result of any other operation.
    Completed(Completion),
}

/// A connection to systemd.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) systemd: Systemd,
    pub(crate) changes: UnitChangeReceiver,
    /// When the service manager started, in microseconds since 1970. Only identifies its run.
    pub(crate) manager_started_at: u64,
    /// All units of tasks.
    pub(crate) units: Vec<ObservedUnit>,
}

/// Starts operations. Their results arrive on one bounded channel.
pub(crate) struct Operations {
    results: mpsc::Sender<OperationResult>,
    starts: Arc<Semaphore>,
    calls: Arc<Semaphore>,
    observations: Arc<Semaphore>,
    journal_queries: Arc<Semaphore>,
    facts: NodeFacts,
    log_field_files: Arc<Mutex<LogFieldFiles>>,
    /// The path of this program.
    droverd: String,
    pub(crate) contents: Contents,
    downloads: Downloads,
    /// `None` on a node without Nix.
    store: Option<Store>,
    /// `None` on a node that runs no images.
    images: Option<Images>,
    devices: Devices,
    volumes: Volumes,
    network: Network,
    /// The newest connection. It stays here when it breaks: calls then fail and are repeated.
    systemd: Option<Systemd>,
}

impl Operations {
    /// The receiver belongs to the driver.
    pub(crate) fn new(
        facts: &NodeFacts,
        contents: Contents,
        downloads: Downloads,
        store: Option<Store>,
        images: Option<Images>,
        volumes: Volumes,
        network: Network,
    ) -> (Self, mpsc::Receiver<OperationResult>) {
        let (results, receiver) = mpsc::channel(256);
        let starts = Arc::new(Semaphore::new(STARTS_MAX));
        let calls = Arc::new(Semaphore::new(CALLS_MAX));
        let journal_queries = Arc::new(Semaphore::new(JOURNAL_QUERIES_MAX));
        let log_field_files = Arc::new(Mutex::new(LogFieldFiles::new(facts.manager)));
        (
            Self {
                results,
                starts,
                calls,
                observations: Arc::new(Semaphore::new(OBSERVATIONS_MAX)),
                journal_queries,
                facts: facts.clone(),
                log_field_files,
                droverd: programs::droverd(),
                contents,
                downloads,
                store,
                images,
                devices: Devices::new(facts),
                volumes,
                network,
                systemd: None,
            },
            receiver,
        )
    }

    /// Uses this connection for all further calls.
    pub(crate) fn use_connection(&mut self, systemd: Systemd) {
        self.systemd = Some(systemd);
    }

    /// Whether systemd is stopping all tasks, because the machine is shutting down or their slice is being stopped, as
    /// the removal of the package does. `task_slice`: `None` if there are no tasks.
    pub(crate) async fn is_stopping_tasks(&self, task_slice: Option<&str>) -> bool {
        let Some(systemd) = &self.systemd else { return false };
        let query = async {
            let is_slice_stopping = match task_slice {
                Some(slice) => systemd.is_slice_stopping(slice).await?,
                None => false,
            };
            Ok::<_, Error>(is_slice_stopping || systemd.is_stopping().await?)
        };
        match tokio::time::timeout(STATE_TIMEOUT, query).await {
            Ok(Ok(is_stopping)) => is_stopping,
            Ok(Err(error)) => {
                warn!("cannot query whether systemd is stopping the tasks, assuming that it is not: {}", error_chain(&error));
                false
            }
            Err(_) => {
                warn!("systemd does not report in time whether it is stopping the tasks, assuming that it is not");
                false
            }
        }
    }

    /// Starts the operation of an effect. `ledger` has the app or run that the task belongs to, and its image.
    pub(crate) fn execute(&self, effect: Effect, ledger: &Ledger) {
        match effect {
            Effect::Connect => self.connect(),
            Effect::Start { task, plan, reason } => {
                let workload = ledger.tasks.get(&task).map(|known| &known.spec.workload);
                let WorkloadIds { app_id, job_id, run_id, framework_id } = WorkloadIds::new(workload);
                let (unit, slice) = (&plan.name, &plan.slice);
                info!(task_id = %task, app_id, job_id, run_id, framework_id, unit, slice, "starting {task}: {reason}");
                if !plan.unenforced.is_empty() {
                    debug!(task_id = %task, "the kernel here does not enforce its limits on {}", plan.unenforced.join(", "));
                }
                let known = ledger.tasks.get(&task);
                let is_restart = known.is_some_and(|known| known.restarts().is_some());
                let spec = known.map(|known| if is_restart { known.spec_for_restart() } else { known.spec.clone() });
                self.start(task, *plan, spec, is_restart);
            }
            Effect::Resize { task, unit, limits } => self.resize(task, unit, limits),
            Effect::Stop { task, unit, reason, kill_after } => {
                match &task {
                    Some(task) => info!(task_id = %task, unit, "stopping {task}: {reason}"),
                    None => info!(unit, "stopping {unit}: {reason}"),
                }
                let usage = task.and_then(|task| RunUsage::of(&task, ledger, &self.facts));
                self.unload(unit, false, kill_after, usage);
            }
            Effect::Unload { unit, has_failed, reason } => {
                debug!(unit, "unloading {unit}: {reason}");
                self.unload(unit, has_failed, None, None);
            }
            Effect::QueryUnit { unit } => self.observe(unit),
            Effect::ReadUsage { task, unit } => self.read_usage(unit, RunUsage::of(&task, ledger, &self.facts)),
            Effect::List => self.list(),
            Effect::QueryJournal { task, unit, invocation, reason } => {
                info!(task_id = %task, unit, "querying the journal about {task}: {reason}");
                self.query_journal(task, unit, invocation);
            }
            Effect::CollectGarbage { unit, slice, tasks, volumes } => self.collect_garbage(unit, slice, tasks, volumes),
            Effect::Fetch { task, plan } => self.fetch(task, *plan),
            Effect::FetchContents { task, plan } => {
                let spec = ledger.tasks.get(&task).map(|known| known.spec.clone());
                self.fetch_contents(task, spec, *plan);
            }
            Effect::Download { task, plan } => self.download(task, *plan),
            Effect::PrepareVolumes { task } => {
                let spec = ledger.tasks.get(&task).map(|known| known.spec.clone());
                self.prepare_volumes(task, spec);
            }
            Effect::JoinNetwork { task } => self.join_network(task),
            Effect::Pull { plan, task: _ } => self.pull(*plan),
        }
    }

    pub(crate) fn systemd(&self) -> Systemd {
        self.systemd.clone().expect("no call to systemd is decided before it is connected")
    }

    fn start(&self, task: TaskId, mut plan: UnitPlan, spec: Option<Arc<TaskSpec>>, is_restart: bool) {
        let (systemd, images, volumes) = (self.systemd(), self.images.clone(), self.volumes.clone());
        let (devices, network) = (self.devices.clone(), self.network.clone());
        let restart = spec.clone().filter(|_| is_restart).map(|spec| (spec, self.facts.clone()));
        let lease = spec.as_ref().and_then(|spec| plan_lease(&task, spec, &self.facts, &self.droverd));
        if let Some(spec) = &spec {
            bypass_nscd(&task, spec, &self.facts.runtime, &mut plan);
            if let Some(store) = self.store.as_ref().filter(|_| spec.image.is_none() && has_own_run(spec))
                && let Err(error) = store.keep_system(&environment_file_name(&task), CURRENT_SYSTEM.as_ref())
            {
                warn!(task_id = %task, %error, "cannot protect the programs of {task} from the garbage collector of Nix: {error}");
            }
        }
        self.run(Some(&self.starts), async move {
            let _guard = metrics::STARTING.inc_until_dropped([]);
            let started = Instant::now();
            let unit = plan.name.clone();
            if let Some((images, image)) = images.as_ref().zip(spec.as_ref().and_then(|spec| spec.image.as_ref()))
                && spec.as_ref().is_some_and(|spec| spec.step_kind() != Some(StepKind::Network))
            {
                let secret = spec.as_ref().and_then(|spec| spec.options.pull_secret.as_ref());
                images.add_stop_signal(&image.source.reference, secret, &mut plan).await;
            }
            let result = async {
                if let Some((spec, facts)) = &restart {
                    restart::prepare(&task, spec, facts, images.as_ref(), &systemd).await.map_err(StartError::Missing)?;
                }
                task_credentials::check(&plan.properties).await?;
                if let Some(spec) = spec.clone().filter(|spec| spec.image.is_none()) {
                    executable::check(spec).await?;
                }
                devices.prepare(&task, &mut plan, &systemd).await?;
                if let Some(spec) = &spec {
                    volumes.prepare(&task, spec, &mut plan, &systemd).await?;
                }
                if let Some((unit, properties)) = &lease {
                    start_lease(&systemd, unit, properties).await?;
                }
                Ok(systemd.start(&plan).await)
            };
            let result = result.await;
            if spec.as_ref().is_some_and(|spec| spec.options.has_cluster_names) {
                network.look_again();
            }
            let outcome = result.map_or_else(StartOutcome::Rejected, |result| start_outcome(result, &task, &plan));
            if outcome == StartOutcome::Started {
                metrics::START.observe_duration([], started.elapsed());
            }
            metrics::STARTS.inc([label(&outcome)]);
            OperationResult::Completed(Completion::Started { task, unit, outcome })
        });
    }

    /// Resets a failed unit and stops any other. Either makes systemd unload a unit that has exited, so the `usage` of a run is read
    /// while a reference delays that.
    fn unload(&self, unit: String, has_failed: bool, kill_after: Option<Duration>, usage: Option<RunUsage>) {
        let systemd = self.systemd();
        self.run(Some(&self.calls), async move {
            let is_run = usage.is_some();
            let is_kept = is_run && systemd.keep_loaded(&unit, true).await.is_ok();
            let outcome = match has_failed {
                true => systemd.reset_failed(&unit).await.map(|()| true),
                false => stop(&systemd, &unit, kill_after).await.map(|result| result == "done"),
            };
            let outcome = outcome.map_err(|error| call_error(&unit, &error));
            metrics::STOPS.inc([match outcome {
                Ok(_) => "done",
                Err(CallError::NoSuchUnit) => "gone",
                Err(CallError::Other) => "failed",
            }]);
            let completion = match usage.filter(|_| is_kept && matches!(outcome, Ok(true))) {
                Some(usage) => Completion::UsageRead { usage: usage.read(&unit, &systemd).await, unit: unit.clone() },
                None => Completion::Stopped { unit: unit.clone(), outcome: outcome.map(drop) },
            };
            // systemd may also have executed a call that got no reply.
            if is_run
                && let Err(error) = systemd.keep_loaded(&unit, false).await
                && is_kept
            {
                warn!(unit, "cannot release {unit}, ignoring: {}", error_chain(&error));
            }
            OperationResult::Completed(completion)
        });
    }

    fn observe(&self, unit: String) {
        let systemd = self.systemd();
        self.run(Some(&self.observations), async move {
            let outcome = observed(&systemd, &unit).await;
            OperationResult::Completed(Completion::Observed { unit, outcome })
        });
    }

    fn read_usage(&self, unit: String, usage: Option<RunUsage>) {
        let systemd = self.systemd();
        self.run(Some(&self.calls), async move {
            let usage = usage.unwrap_or(RunUsage::OnlyCpu).read(&unit, &systemd).await;
            OperationResult::Completed(Completion::UsageRead { unit, usage })
        });
    }

    fn list(&self) {
        let (systemd, log_field_files) = (self.systemd(), self.log_field_files.clone());
        let slices = slices_for_one(&self.facts.task_slice);
        self.run(Some(&self.calls), async move {
            let listed = async {
                systemd.resubscribe().await?;
                systemd.list(&[UNIT_PATTERNS, &[slices.as_str()]].concat()).await
            };
            let listed = count_errors("list", listed.await);
            let units = listed.inspect_err(|error| warn!("cannot list units, trying again later: {}", error_chain(error))).ok();
            if let Some(units) = &units {
                remove_unused_log_field_files(log_field_files, units).await;
            }
            OperationResult::Completed(Completion::Listed { units })
        });
    }

    /// Queries systemd again, then the journal. systemd may have executed a start since, whose reply was lost.
    fn query_journal(&self, task: TaskId, unit: String, invocation: Option<String>) {
        let (manager, systemd) = (self.facts.manager, self.systemd());
        self.run(Some(&self.journal_queries), async move {
            match observed(&systemd, &unit).await {
                Ok(seen) if !seen.as_ref().is_some_and(|seen| seen.is_start(invocation.as_deref())) => {}
                outcome => return OperationResult::Completed(Completion::Observed { unit, outcome }),
            }
            let (name, id) = (unit.clone(), invocation.clone());
            let read = move || journal::unit_result(&name, id.as_deref(), manager, JOURNAL_TIMEOUT);
            let found = tokio::task::spawn_blocking(read).await.unwrap_or_else(|panic| Err(panic.into()));
            let result = found
                .inspect_err(|error| warn!(task_id = %task, %error, "cannot query the journal about {task}: {error}"))
                .ok();
            metrics::JOURNAL_QUERIES.inc([if result.is_some() { "answered" } else { "failed" }]);
            OperationResult::Completed(Completion::JournalQueried { task, unit, invocation, result })
        });
    }

    fn collect_garbage(&self, unit: String, slice: String, tasks: Vec<TaskId>, volumes: Vec<VolumeKey>) {
        let systemd = self.systemd();
        self.run(Some(&self.calls), async move {
            let directories = tasks.iter().map(sandbox_directory).chain(volumes.iter().map(volume_directory)).collect_vec();
            let succeeded = match count_errors("sweep", systemd.remove_state_directories(&unit, &slice, directories).await) {
                Ok(()) => {
                    info!(
                        tasks = tasks.len(),
                        volumes = volumes.len(),
                        "removed directories of old tasks and destroyed volumes"
                    );
                    true
                }
                Err(error) => {
                    warn!("cannot remove directories of old tasks and volumes, trying again later: {}", error_chain(&error));
                    false
                }
            };
            OperationResult::Completed(Completion::GarbageCollected { tasks, volumes, succeeded })
        });
    }

    fn resize(&self, task: TaskId, unit: String, limits: Vec<(String, PropertyValue)>) {
        info!(task_id = %task, unit, "giving {task} the resources of its new version");
        let systemd = self.systemd();
        self.run(Some(&self.calls), async move {
            let outcome = systemd.adjust_limits(&unit, &limits).await.map_err(|error| call_error(&unit, &error));
            OperationResult::Completed(Completion::Resized { task, unit, outcome })
        });
    }

    /// Adjusts the limits of an executor's unit to these resources.
    pub(crate) fn adjust_limits(&self, executor: TaskId, unit: String, resources: Scalars) {
        let systemd = self.systemd();
        self.run(Some(&self.calls), async move {
            match systemd.adjust_limits(&unit, &limits(resources)).await {
                Err(error) if !error.is_no_such_unit() => {
                    warn!(unit, "cannot adjust the limits of {unit}: {}", error_chain(&error));
                }
                _ => {}
            }
            OperationResult::Completed(Completion::LimitsAdjusted { executor })
        });
    }

    fn fetch(&self, task: TaskId, plan: FetchPlan) {
        let (store, systemd) = (self.store.clone().expect("fetches are only decided on nodes with Nix"), self.systemd());
        self.run(None, async move {
            let paths = Arc::clone(&plan.paths);
            OperationResult::Completed(Completion::Fetched { paths, outcome: store.fetch(&task, plan, systemd).await })
        });
    }

    /// `spec`: `None` if the task has left the ledger.
    fn fetch_contents(&self, task: TaskId, spec: Option<Arc<TaskSpec>>, plan: ContentsPlan) {
        let contents = self.contents.clone();
        self.run(None, async move {
            let outcome = match spec {
                Some(spec) => contents.fetch(&task, spec, plan).await,
                None => FetchOutcome::NotRun,
            };
            OperationResult::Completed(Completion::ContentsFetched { task, outcome })
        });
    }

    fn pull(&self, plan: PullPlan) {
        let (images, systemd) = (self.images.clone().expect("pulls are only decided on nodes that run images"), self.systemd());
        self.run(None, async move {
            let (source, secret) = (plan.source.clone(), plan.secret.clone().map(|(secret, _)| secret));
            OperationResult::Completed(Completion::Pulled { source, secret, outcome: images.pull(plan, systemd).await })
        });
    }

    fn download(&self, task: TaskId, plan: DownloadPlan) {
        let (downloads, systemd) = (self.downloads.clone(), self.systemd());
        self.run(None, async move {
            OperationResult::Completed(Completion::Downloaded { task, outcome: downloads.fetch(plan, systemd).await })
        });
    }

    fn prepare_volumes(&self, task: TaskId, spec: Option<Arc<TaskSpec>>) {
        let (systemd, images, volumes) = (self.systemd(), self.images.clone(), self.volumes.clone());
        self.run(Some(&self.starts), async move {
            let (mut outcome, mut unkept_paths) = (FetchOutcome::NotRun, None);
            if let Some(spec) = spec {
                outcome =
                    volumes.make(&task, &spec, &systemd).await.map_or_else(FetchOutcome::Failed, |()| FetchOutcome::Present);
                if let Some(images) = images {
                    unkept_paths = images.unkept_paths(&spec).await;
                }
            }
            OperationResult::Completed(Completion::VolumesPrepared { task, outcome, unkept_paths })
        });
    }

    fn join_network(&self, task: TaskId) {
        let network = self.network.clone();
        self.run(None, async move {
            let outcome = network.join(&task).await;
            OperationResult::Completed(Completion::NetworkJoined { task, outcome })
        });
    }

    /// Trims the cache of downloads, if that is due.
    pub(crate) fn tend_downloads(&self, ledger: &Ledger) {
        if let Some(systemd) = &self.systemd {
            self.downloads.tend(ledger, systemd);
        }
    }

    /// Measures the volumes, and releases what terminated tasks needed for them, if that is due.
    pub(crate) fn tend_volumes(&self, ledger: &Ledger) {
        if let Some(systemd) = &self.systemd {
            self.volumes.tend(ledger, systemd);
        }
    }

    /// Removes unused images and layers, if that is due.
    pub(crate) fn collect_images(&self, ledger: &Ledger) {
        if let (Some(images), Some(systemd)) = (&self.images, &self.systemd) {
            images.collect_if_due(ledger, systemd);
        }
    }

    /// Connects to systemd, however many attempts that takes.
    fn connect(&self) {
        let manager = self.facts.manager;
        self.run(Some(&self.calls), async move {
            let mut wait = RECONNECT_DELAYS.0;
            loop {
                match connect(manager).await {
                    Ok(connection) => return OperationResult::Connected(Box::new(connection)),
                    Err(error) => warn!("cannot reach systemd, trying again: {}", error_chain(&error)),
                }
                tokio::time::sleep(wait).await;
                wait = (wait * 2).min(RECONNECT_DELAYS.1);
            }
        });
    }

    /// Starts an operation when `limit` has room. Fetches have limits of their own, because one may take an hour.
    fn run(&self, limit: Option<&Arc<Semaphore>>, operation: impl Future<Output = OperationResult> + Send + 'static) {
        let (limit, results) = (limit.cloned(), self.results.clone());
        tokio::spawn(async move {
            let permit = match limit {
                Some(limit) => Some(limit.acquire_owned().await.expect("the semaphores are never closed")),
                None => None,
            };
            let result = operation.await;
            drop(permit);
            if results.send(result).await.is_err() {
                debug!("an operation finished after the driver had stopped");
            }
        });
    }
}

/// Starts the unit of a write lease, unless an earlier step or start of its task has.
async fn start_lease(systemd: &Systemd, unit: &str, properties: &[(String, PropertyValue)]) -> Result<(), StartError> {
    match systemd.start_daemon((unit, properties), None).await {
        Ok(result) if result == "done" => Ok(()),
        Ok(result) => Err(StartError::Resources(format!("the start of {unit}, its lease, has the result '{result}'"))),
        // If it does not exist after all, systemd rejects the task.
        Err(error) => error.start_error().map_or(Ok(()), Err),
    }
}

/// Converts systemd's reply to the start of a task's unit.
fn start_outcome(result: Result<StartResult, Error>, task: &TaskId, plan: &UnitPlan) -> StartOutcome {
    match result {
        Ok(StartResult::Job(result)) if result == "done" => StartOutcome::Started,
        Ok(StartResult::Activating) => StartOutcome::Started,
        Ok(StartResult::Job(_)) => StartOutcome::JobFailed,
        Ok(StartResult::Exists) => {
            info!(task_id = %task, unit = plan.name, "a unit of that name exists already, checking which task it belongs to");
            StartOutcome::Exists
        }
        Err(error) => match error.start_error() {
            Some(error) => StartOutcome::Rejected(error),
            None => {
                call_error(&plan.name, &error);
                StartOutcome::Unknown
            }
        },
    }
}

/// Journal fields that identify the app, run or framework of a task, named as in the master's journal.
/// They are not called `job` and `run`, because `DROVER_JOB` and `DROVER_RUN` mark the lines that the run itself writes.
#[derive(Default)]
struct WorkloadIds<'a> {
    app_id: Option<&'a str>,
    job_id: Option<&'a str>,
    run_id: Option<&'a str>,
    framework_id: Option<&'a str>,
}

impl<'a> WorkloadIds<'a> {
    fn new(workload: Option<&'a Workload>) -> Self {
        match workload {
            Some(Workload::App { app, .. }) => Self { app_id: Some(app.as_str()), ..Self::default() },
            Some(Workload::Run { job, run, .. }) => {
                Self { job_id: Some(job.as_str()), run_id: Some(run.as_str()), ..Self::default() }
            }
            Some(Workload::Framework { framework, .. }) => Self { framework_id: Some(framework.as_str()), ..Self::default() },
            None => Self::default(),
        }
    }
}

/// Label value for metrics. `made`: systemd accepted the unit and ran its start job, which may have failed.
fn label(outcome: &StartOutcome) -> &'static str {
    match outcome {
        StartOutcome::Started | StartOutcome::JobFailed => "made",
        StartOutcome::Exists => "exists",
        StartOutcome::Rejected(_) => "refused",
        StartOutcome::Unknown => "no-answer",
    }
}

/// Removes the files in which systemd keeps the `LogExtraFields=` of units that no longer exist.
async fn remove_unused_log_field_files(log_field_files: Arc<Mutex<LogFieldFiles>>, units: &[ListedUnit]) {
    let units = units.iter().map(|unit| unit.name.clone()).collect::<BTreeSet<_>>();
    let result = tokio::task::spawn_blocking(move || {
        log_field_files.lock().unwrap_or_else(PoisonError::into_inner).remove_unused(&units)
    });
    if let Err(error) = result.await.unwrap_or_else(|panic| Err(panic.into())) {
        warn!(%error, "cannot remove systemd's files of terminated tasks, trying again later: {error}");
    }
}

/// Stops a unit, and returns the result of that job. Kills its remaining processes after `kill_after`, and again until the unit has stopped.
async fn stop(systemd: &Systemd, unit: &str, kill_after: Option<Duration>) -> Result<String, Error> {
    let mut stopped = std::pin::pin!(systemd.stop(unit));
    let mut wait = kill_after;
    while let Some(time) = wait {
        if let Ok(outcome) = tokio::time::timeout(time, &mut stopped).await {
            return outcome;
        }
        warn!(unit, "{unit} delays its stop, killing it");
        if let Err(error) = systemd.kill(unit, Signal::SIGKILL as i32).await {
            debug!(unit, %error, "cannot kill the unit, trying again");
        }
        wait = Some(KILL_INTERVAL);
    }
    stopped.await
}

/// Counts a failed call to systemd.
fn count_errors<T>(call: &'static str, outcome: Result<T, Error>) -> Result<T, Error> {
    if outcome.is_err() {
        metrics::BUS_ERRORS.inc([call]);
    }
    outcome
}

/// Returns a unit's present state, or `None` if systemd does not have it.
async fn observed(systemd: &Systemd, unit: &str) -> Result<Option<Box<ObservedUnit>>, CallError> {
    let outcome = count_errors("observe", systemd.observe(unit).await.map(|unit| unit.map(Box::new)));
    outcome.map_err(|error| call_error(unit, &error))
}

/// Converts a failed call for the decision logic, and logs it.
fn call_error(unit: &str, error: &Error) -> CallError {
    if error.is_no_such_unit() {
        return CallError::NoSuchUnit;
    }
    warn!(unit, "{unit}: {}; trying again", error_chain(error));
    CallError::Other
}

/// Subscribes before it lists the units, so that no change is missed.
async fn connect(manager: Manager) -> Result<Connection, Error> {
    use futures_util::{StreamExt, TryStreamExt};
    let (systemd, changes) = Systemd::connect(manager).await?;
    let manager_started_at = systemd.manager_started_at().await?;
    let listed = systemd.list(UNIT_PATTERNS).await?;
    let names = listed.into_iter().map(|unit| unit.name).filter(|name| is_unit_of_a_task(name));
    let systemd_ref = &systemd;
    let units: Vec<Option<ObservedUnit>> = futures_util::stream::iter(names)
        .map(|name| async move { systemd_ref.observe(&name).await })
        .buffer_unordered(OBSERVATIONS_MAX)
        .try_collect()
        .await?;
    Ok(Connection { systemd, changes, manager_started_at, units: units.into_iter().flatten().collect_vec() })
}
