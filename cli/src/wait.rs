//! Waits until a change is deployed. The state is read from the API. Events trigger the next read earlier, and contain the
//! reasons of failures. The event that the deployment has failed ends the wait with an error. ^C stops waiting; the change
//! continues.

use crate::client::{Client, EventStream};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::short_task;
use crate::screen::{Color, StatusDot};
use crate::text;
use crate::workloads::{logs, why};
use drover_api::drover::{Event, EventType, RolloutStatus};
use drover_api::routes::{self, Target};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// An app keeps failing after as many consecutive failures as instances are missing, and this many more.
const EXTRA_FAILURES: u64 = 2;
/// Failures that an error lists at most.
const FAILURES_LISTED: usize = 3;
/// Log lines shown of an app that keeps failing.
const LOG_LINES: u64 = 5;
/// Log lines shown of the task that has failed a rollout.
const FAILED_LOG_LINES: u64 = 40;
/// Interval between two reads without events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// After this time without progress, the reason is requested and printed.
const REASON_AFTER: Duration = Duration::from_secs(4);
/// Interval between two such requests.
const REASON_INTERVAL: Duration = Duration::from_secs(15);
/// Up to this number of apps, each is read by itself; beyond it, all apps of the cluster are read together.
const SINGLE_READS_MAX: usize = 8;
/// After the timeout, the reason is requested for at most this number of apps.
const REASONS_MAX: usize = 50;

/// How much longer than its timeout a command may take to request these reasons.
const REASONS_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the first read of the state, if the command's own timeout has passed.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The default of `--timeout`.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(300);

/// Options of commands that wait.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct WaitArgs {
    /// Return as soon as the change is accepted
    #[arg(long, alias = "detach")]
    pub(crate) no_block: bool,
    /// How long to wait until all instances are up; the default is extended while the deadline of a rollout runs
    #[arg(long, value_name = "SPAN", default_value = "5min", value_parser = text::parse_span)]
    pub(crate) timeout: Duration,
}

/// An accepted change.
#[derive(Debug, Clone, Default)]
pub(crate) struct Change {
    /// Its deployment, if it made one.
    pub(crate) deployment: Option<String>,
    /// The new version of the apps.
    pub(crate) version: Option<String>,
    /// The apps that it creates or updates.
    pub(crate) apps: Vec<String>,
    /// The apps that it deletes.
    pub(crate) removed: Vec<String>,
    /// The jobs that it deletes.
    pub(crate) removed_jobs: Vec<String>,
    /// Whether it asks for no configuration. If it only scales a held rollout, it is then complete with instances of any version.
    pub(crate) may_scale: bool,
}

impl Change {
    fn all_apps(&self) -> impl Iterator<Item = &String> {
        self.apps.iter().chain(&self.removed)
    }
}

/// Waits until an accepted change is deployed, unless `--no-block` is set, and prints the result.
pub(crate) async fn finish(context: &CommandContext, watch: Watch, change: Change, wait: &WaitArgs) -> Result<Exit, Failure> {
    let screen = &context.screen;
    let names: Vec<&str> = change.all_apps().chain(&change.removed_jobs).map(String::as_str).collect();
    let names = names.join("\n");
    let removed: Vec<&String> = change.removed.iter().chain(&change.removed_jobs).collect();
    if wait.no_block {
        let mut value =
            json!({"apiVersion": "drover/v1", "outcome": "accepted", "deployment": change.deployment, "apps": change.apps});
        if !removed.is_empty() {
            value["removed"] = json!(removed);
        }
        screen.object(&value, &names, || {
            format!("{} accepted\n", change.deployment.as_deref().map_or("change".to_owned(), |id| format!("deployment {id}")))
        })?;
        return Ok(Exit::Ok);
    }
    let deployed = watch.wait_until_deployed(context, &change, wait.timeout).await?;
    let elapsed_ms = text::millis(deployed.elapsed);
    let apps: Vec<Value> = deployed.apps.iter().map(|(id, instances)| json!({"id": id, "instances": instances})).collect();
    let mut value = json!({"apiVersion": "drover/v1", "outcome": "settled", "deployment": change.deployment, "apps": apps, "elapsedMs": elapsed_ms});
    if !removed.is_empty() {
        value["removed"] = json!(removed);
    }
    screen.object(&value, &names, || {
        let after = text::span(elapsed_ms);
        let mut out = String::new();
        for (id, instances) in &deployed.apps {
            out.push_str(&match instances {
                n if let Some(up) = deployed.incomplete.get(id) => {
                    let dot = screen.out.dot(StatusDot::Bad);
                    format!("{dot} {id}  {up}/{n} running after {after}; `drover why {id}` names the other nodes\n")
                }
                0 if deployed.finished.contains(id) => {
                    format!("{} {id}  finished after {after}\n", screen.out.dot(StatusDot::Off))
                }
                0 => format!("{} {id}  stopped after {after}\n", screen.out.dot(StatusDot::Off)),
                n => format!("{} {id}  {n}/{n} running after {after}\n", screen.out.dot(StatusDot::Good)),
            });
        }
        for name in &removed {
            out.push_str(&format!("{} {name}  gone after {after}\n", screen.out.dot(StatusDot::Off)));
        }
        out
    })?;
    if let ([id], []) = (change.apps.as_slice(), removed.as_slice()) {
        screen.hint(&format!("next: drover logs -f {id}"));
    }
    Ok(Exit::Ok)
}

/// How far the deployment of an app is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AppProgress {
    /// Number of instances that should run.
    pub(crate) wanted: u64,
    /// Number of those that have finished instead.
    finished: u64,
    /// Whether it has `everyNode` and no deployment. Nodes that are unreachable or full may then still lack the new version.
    pub(crate) is_on_its_nodes: bool,
    /// Tasks of the current configuration that are up, with their host.
    pub(crate) current: BTreeMap<String, String>,
    /// All tasks, with their host.
    pub(crate) tasks: BTreeMap<String, String>,
    /// Tasks of an earlier configuration.
    outdated: BTreeSet<String>,
    /// Those of them that are up, with their host.
    outdated_up: BTreeMap<String, String>,
    /// Whether only the number of instances is awaited, because its rollout is held.
    is_scaled_in_hold: bool,
    /// When its configuration was last changed.
    configured_at: String,
    /// The version of the app.
    pub(crate) version: String,
    /// The last failure: the task, and its host with the message.
    pub(crate) failure: Option<(String, String)>,
    /// The state of its rollout, with the version that has failed as text.
    pub(crate) rollout: Option<(RolloutStatus, String)>,
}

impl AppProgress {
    /// Reads an app with its tasks, in Marathon's format.
    pub(crate) fn from_app(app: &Value) -> Self {
        let text = |value: &Value, key: &str| value.get(key).and_then(Value::as_str).unwrap_or_default().to_owned();
        let configured_at = app.get("versionInfo").map(|info| text(info, "lastConfigChangeAt")).unwrap_or_default();
        let has_checks = app.get("healthChecks").and_then(Value::as_array).is_some_and(|checks| !checks.is_empty());
        let finished = app["tasksFinished"].as_u64().unwrap_or(0);
        let mut progress = Self {
            wanted: app["instances"].as_u64().unwrap_or(0).saturating_sub(finished),
            finished,
            is_on_its_nodes: app["everyNode"] == true && app["deployments"].as_array().is_some_and(Vec::is_empty),
            version: text(app, "version"),
            configured_at,
            rollout: app
                .get("rolloutStatus")
                .and_then(|status| Some((serde_json::from_value(status.clone()).ok()?, text(status, "failedVersion")))),
            ..Self::default()
        };
        for task in app.get("tasks").and_then(Value::as_array).into_iter().flatten() {
            let (id, host) = (text(task, "id"), node_of(task).to_owned());
            let is_up = is_task_up(task);
            let results = task.get("healthCheckResults").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
            let alive = |result: &Value| result.get("alive").and_then(Value::as_bool).unwrap_or(false);
            let is_healthy = !has_checks || (!results.is_empty() && results.iter().all(alive));
            // Versions are timestamps in one format, so their text sorts by time.
            if text(task, "version") < progress.configured_at {
                progress.outdated.insert(id.clone());
                progress.outdated_up.extend((is_up && is_healthy).then(|| (id.clone(), host.clone())));
            } else if is_up && is_healthy {
                progress.current.insert(id.clone(), host.clone());
            }
            progress.tasks.insert(id, host);
        }
        progress.failure = app.get("lastTaskFailure").map(|failure| {
            let message = text(failure, "message");
            let what = if message.is_empty() { text(failure, "state") } else { message };
            (text(failure, "taskId"), format!("{}: {what}", text(failure, "host")))
        });
        progress
    }

    /// Reads an app as far as it concerns a change.
    fn of_change(app: &Value, change: &Change) -> Self {
        let mut progress = Self::from_app(app);
        let is_scaled = change.may_scale && change.version.as_ref().is_some_and(|version| progress.configured_at < *version);
        if progress.rollout.take_if(|(status, _)| is_scaled && status.keeps_old).is_some() {
            progress.current.append(&mut progress.outdated_up);
            progress.is_scaled_in_hold = true;
        }
        progress
    }

    fn is_deployed(&self) -> bool {
        // Canaries may run in addition.
        let largest = self.outdated.len().max(self.tasks.len() - self.outdated.len());
        if self.is_scaled_in_hold {
            return (largest as u64..=self.current.len() as u64).contains(&self.wanted);
        }
        (self.is_on_its_nodes && (self.wanted == 0 || !self.current.is_empty()))
            || (self.current.len() as u64 >= self.wanted && self.tasks.len() as u64 == self.wanted)
    }
}

/// An app, with the fields that say whether an instance has been running for its settling time.
pub(crate) fn app_target(id: &str) -> Target<routes::GetApp> {
    routes::GetApp::at(id).with("embed", "app.settling")
}

/// Whether an instance is up: it has been running for its settling time. Masters of earlier releases only return that it runs.
pub(crate) fn is_task_up(task: &Value) -> bool {
    task["state"] == "TASK_RUNNING" && task.get("up").and_then(Value::as_bool).unwrap_or(true)
}

/// The name of a task's node. Masters of earlier releases return it as `host`.
pub(crate) fn node_of(task: &Value) -> &str {
    let text = |key| task.get(key).and_then(Value::as_str);
    text("node").or_else(|| text("host")).unwrap_or_default()
}

/// A deployed change.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deployed {
    /// The apps that exist, with their number of instances.
    pub(crate) apps: BTreeMap<String, u64>,
    /// The apps with `everyNode` that are not up on all their nodes, with the number of those on which they are.
    pub(crate) incomplete: BTreeMap<String, u64>,
    /// The apps with instances that have finished.
    finished: BTreeSet<String>,
    /// Time from the start of the wait.
    pub(crate) elapsed: Duration,
}

/// Subscribes to events before the change is sent, so that it receives all events about it.
pub(crate) struct Watch {
    events: Option<EventStream>,
    started: Instant,
}

impl Watch {
    /// Opens the event stream. Without one, changes are noticed later.
    pub(crate) async fn open(context: &CommandContext, wait: &WaitArgs) -> Self {
        let events = match wait.no_block {
            true => None,
            false => context.client.open_events(routes::Events::at(), None).await.ok(),
        };
        Self { events, started: Instant::now() }
    }

    /// Waits until the change is deployed.
    pub(crate) async fn wait_until_deployed(
        self,
        context: &CommandContext,
        change: &Change,
        timeout: Duration,
    ) -> Result<Deployed, Failure> {
        let mut state = WaitState::new(context, change, self.started);
        let mut events = self.events;
        // The state is read at least once, also if the request has taken all the time.
        let mut end = self.started + timeout;
        let deadline = tokio::time::sleep_until(end.max(Instant::now() + FIRST_READ_TIMEOUT));
        tokio::pin!(deadline);
        let interrupt = tokio::signal::ctrl_c();
        tokio::pin!(interrupt);
        loop {
            let updated = tokio::select! {
                updated = state.update() => updated,
                _ = &mut deadline => return Err(state.timed_out(timeout).await),
                _ = &mut interrupt => return Err(state.detached()),
            };
            match updated {
                Ok(true) => {
                    return Ok(Deployed {
                        apps: state.wanted,
                        incomplete: state.incomplete,
                        finished: state.finished,
                        elapsed: self.started.elapsed(),
                    });
                }
                Ok(false) => {
                    // Otherwise the command would time out just before the rollout ends.
                    if state.has_running_time && timeout == TIMEOUT_DEFAULT {
                        end = Instant::now() + timeout;
                    }
                    deadline.as_mut().reset(end);
                }
                // There is no leader, or the master has stopped. The accepted change is committed, so continue.
                Err(failure) if failure.is_transient() => state.print_failure(&failure),
                Err(failure) => return Err(failure),
            }
            let tick = tokio::time::sleep(POLL_INTERVAL);
            tokio::pin!(tick);
            loop {
                tokio::select! {
                    _ = &mut deadline => return Err(state.timed_out(timeout).await),
                    _ = &mut interrupt => return Err(state.detached()),
                    _ = &mut tick => break,
                    event = next_event(&mut events) => match event {
                        None => events = None,
                        Some(event) if state.concerns(&event) => {
                            state.handle_event(&event);
                            // Reading all apps for each event would be too expensive.
                            if change.all_apps().count() <= SINGLE_READS_MAX {
                                break;
                            }
                        }
                        Some(_) => {}
                    }
                }
            }
        }
    }
}

/// The next event; `None` when the stream has ended. Without a stream it never returns.
pub(crate) async fn next_event(events: &mut Option<EventStream>) -> Option<Event> {
    let Some(stream) = events else { return std::future::pending().await };
    loop {
        match stream.next().await {
            Ok(Some(event)) => {
                if let Ok(event) = serde_json::from_str(&event.data) {
                    return Some(event);
                }
            }
            Ok(None) | Err(_) => return None,
        }
    }
}

/// The state while waiting for a change.
struct WaitState<'a> {
    context: &'a CommandContext,
    change: &'a Change,
    started: Instant,
    last_progress: Instant,
    last_reason_at: Option<Instant>,
    printed_reason: String,
    has_printed_failure: bool,
    cancelled: bool,
    /// Whether a rollout will fail or be promoted by itself.
    has_running_time: bool,
    /// Tasks that have been up at any read; some may have stopped since.
    up: BTreeSet<String>,
    /// Tasks of the first read that have not stopped yet, with their host. That read comes after the change was accepted.
    before: BTreeMap<String, String>,
    wanted: BTreeMap<String, u64>,
    /// As in [`Deployed`].
    incomplete: BTreeMap<String, u64>,
    finished: BTreeSet<String>,
    /// Apps that were not up at the last read; all before the first.
    pending: Vec<String>,
    failures: Vec<FailedTask>,
    /// The tasks that the change replaces. Their failures do not count against it.
    outdated: BTreeSet<String>,
    /// By app, since one of its instances last came up.
    consecutive_failures: BTreeMap<String, u64>,
    /// Tasks that had already failed at the first read; `None` before it.
    failures_before: Option<BTreeSet<String>>,
}

/// A task that stopped by itself.
struct FailedTask {
    id: String,
    app: String,
    /// Its node, and the message.
    what: String,
}

impl<'a> WaitState<'a> {
    fn new(context: &'a CommandContext, change: &'a Change, started: Instant) -> Self {
        Self {
            context,
            change,
            started,
            last_progress: started,
            last_reason_at: None,
            printed_reason: String::new(),
            has_printed_failure: false,
            cancelled: false,
            has_running_time: false,
            up: BTreeSet::new(),
            before: BTreeMap::new(),
            wanted: BTreeMap::new(),
            incomplete: BTreeMap::new(),
            finished: BTreeSet::new(),
            pending: change.apps.clone(),
            failures: Vec::new(),
            outdated: BTreeSet::new(),
            consecutive_failures: BTreeMap::new(),
            failures_before: None,
        }
    }

    fn concerns(&self, event: &Event) -> bool {
        event.deployment.is_some() && event.deployment == self.change.deployment
            || event.app.as_ref().is_some_and(|app| self.change.all_apps().any(|changed| changed == app))
            || event.job.as_ref().is_some_and(|job| self.change.removed_jobs.contains(job))
    }

    fn handle_event(&mut self, event: &Event) {
        match event.kind {
            EventType::DeploymentFailed if event.deployment == self.change.deployment => self.cancelled = true,
            EventType::TaskChanged
                if event
                    .one_off
                    .as_ref()
                    .is_some_and(|kind| kind != "prefetch" || event.state.as_deref() != Some("failed")) =>
            {
                if let (Some("before-deploy"), Some(state @ ("running" | "finished"))) =
                    (event.one_off.as_deref(), event.state.as_deref())
                {
                    let (app, node) = (event.app.as_deref().unwrap_or("?"), event.node.as_deref().unwrap_or("?"));
                    self.context.screen.notice(&format!("beforeDeploy of {app}  {node}  {state}  {}", self.elapsed()));
                    self.last_progress = Instant::now();
                }
            }
            EventType::TaskChanged if event.final_exit => {}
            // Any other exit with status 0 is a failure. Tasks that drover stopped are "killed".
            EventType::TaskChanged if matches!(event.state.as_deref(), Some("failed" | "error" | "finished")) => {
                if let (Some(app), Some(id)) = (event.app.clone(), event.task.clone()) {
                    let node = event.node.as_deref().unwrap_or("?");
                    self.note_failure(FailedTask { id, app, what: format!("{node}: {}", event.message) });
                }
            }
            _ => {}
        }
    }

    fn note_failure(&mut self, failed: FailedTask) {
        if self.failures.iter().any(|known| known.id == failed.id) {
            return;
        }
        let dot = self.context.screen.err.dot(StatusDot::Bad);
        self.context.screen.notice(&format!("{dot} {} failed on {}", short_task(&failed.id), failed.what));
        *self.consecutive_failures.entry(failed.app.clone()).or_default() += u64::from(!self.outdated.contains(&failed.id));
        self.failures.push(failed);
        self.last_progress = Instant::now();
    }

    /// Whether the instances of this app keep failing and none comes up.
    fn keeps_failing(&self, app: &str, progress: &AppProgress) -> bool {
        let missing = progress.wanted.saturating_sub(progress.current.len() as u64);
        let failures = self.consecutive_failures.get(app).copied().unwrap_or(0);
        // The masters decide when such a rollout has failed.
        let is_judged =
            progress.rollout.as_ref().is_some_and(|(status, _)| status.due_at.is_some() || status.state == "canary");
        !is_judged && missing > 0 && failures >= missing + EXTRA_FAILURES
    }

    /// Reads the state once. Returns whether the change is deployed.
    async fn update(&mut self) -> Result<bool, Failure> {
        let is_in_progress = match &self.change.deployment {
            None => false,
            Some(id) => {
                let list = self.context.client.call(routes::GetDeployments::at()).await?.json;
                list.as_array().into_iter().flatten().any(|deployment| deployment["id"] == *id)
            }
        };
        let mut apps = self.read_apps().await?;
        // An app fails together with those that depend on it, but it may have been read just before.
        if apps.len() > 1 && apps.values().flatten().any(|progress| self.has_failed(progress)) {
            apps = self.read_apps().await?;
        }
        let removed: Vec<Option<AppProgress>> = self.change.removed.iter().filter_map(|app| apps.remove(app)).collect();
        let have_jobs_stopped = self.have_jobs_stopped().await?;
        self.has_printed_failure = false;
        // After a rollback the old instances would be printed as progress.
        self.check_rollouts(&apps).await?;
        self.print_progress(&apps);
        if !is_in_progress && removed.iter().any(Option::is_some) {
            return Err(self.superseded());
        }
        if let Some((app, _)) = apps.iter().find(|(_, progress)| progress.is_none()) {
            return Err(Failure::new(Exit::DeploymentFailed, format!("app {app} was deleted meanwhile")));
        }
        let present = apps.iter().filter_map(|(app, progress)| Some((app, progress.as_ref()?)));
        self.pending = present.filter(|(_, progress)| !progress.is_deployed()).map(|(app, _)| app.clone()).collect();
        if self.pending.is_empty() && !is_in_progress {
            let counts =
                apps.iter().filter_map(|(app, progress)| progress.as_ref().map(|it| (app, it.current.len() as u64, it.wanted)));
            self.incomplete = counts.filter(|(_, up, wanted)| up < wanted).map(|(app, up, _)| (app.clone(), up)).collect();
            let finished = apps.iter().filter(|(_, progress)| progress.as_ref().is_some_and(|it| it.finished > 0));
            self.finished = finished.map(|(app, _)| app.clone()).collect();
            return Ok(have_jobs_stopped);
        }
        // No newer change has replaced it. Older versions pass, too.
        let is_not_replaced =
            |progress: &AppProgress| self.change.version.as_ref().is_none_or(|version| progress.version <= *version);
        let is_replaced = !is_in_progress && !apps.values().flatten().all(is_not_replaced);
        if (self.cancelled && !self.change.apps.is_empty()) || is_replaced {
            return Err(self.superseded());
        }
        let present = apps.iter().filter_map(|(app, progress)| Some((app, progress.as_ref()?)));
        if let Some((app, _)) = present.into_iter().find(|(app, progress)| self.keeps_failing(app, progress)) {
            return Err(self.failing(app).await);
        }
        self.print_reason().await;
        Ok(false)
    }

    /// Whether the rollout of this change has failed for an app.
    fn has_failed(&self, progress: &AppProgress) -> bool {
        let Some((status, version)) = &progress.rollout else { return false };
        status.state == "failed" || self.change.version.as_ref().is_some_and(|own| version >= own)
    }

    /// Fails if the rollout of this change has failed, or only continues on an operator's request.
    async fn check_rollouts(&mut self, apps: &BTreeMap<String, Option<AppProgress>>) -> Result<(), Failure> {
        let (mut failed, mut waiting) = (Vec::new(), None);
        self.has_running_time = false;
        for (app, progress) in apps {
            let Some(progress @ AppProgress { rollout: Some((status, _)), .. }) = progress else { continue };
            self.has_running_time |= status.due_at.is_some() || status.state == "before-deploy";
            if self.has_failed(progress) {
                failed.push((app, status));
            } else if let Some(command) = &status.continue_with {
                waiting = Some(
                    Failure::new(Exit::TimedOut, format!("{app} is not deployed yet: {}", status.summary))
                        .remedy(command.clone()),
                );
            }
        }
        failed.sort_by_key(|(_, status)| (status.is_consequence(), status.failed_task.is_none()));
        let Some((cause, status)) = failed.first().copied() else {
            return waiting.filter(|_| !self.has_running_time).map_or(Ok(()), Err);
        };
        if let Some(task) = &status.failed_task {
            logs::print_cause(self.context, "task", task, FAILED_LOG_LINES).await;
        }
        let mut failure = Failure::new(Exit::DeploymentFailed, format!("the deployment of {} has failed", self.subject()));
        for (app, status) in failed {
            failure = failure.because(format!("{app}: {}", status.summary));
        }
        Err(failure.remedy(format!("drover why {cause}")))
    }

    /// Whether the deleted jobs have no more tasks.
    async fn have_jobs_stopped(&self) -> Result<bool, Failure> {
        if self.change.removed_jobs.is_empty() {
            return Ok(true);
        }
        let tasks = self.context.client.read(routes::ListTasks::at()).await?;
        Ok(!tasks.tasks.iter().filter_map(|task| task.job.as_ref()).any(|job| self.change.removed_jobs.contains(job)))
    }

    async fn read_apps(&self) -> Result<BTreeMap<String, Option<AppProgress>>, Failure> {
        let client = &self.context.client;
        let mut apps = BTreeMap::new();
        if self.change.all_apps().count() <= SINGLE_READS_MAX {
            for id in self.change.all_apps() {
                let found = client.find(app_target(id)).await?;
                apps.insert(
                    id.clone(),
                    found.as_ref().and_then(|found| found.json.get("app")).map(|app| AppProgress::of_change(app, self.change)),
                );
            }
            return Ok(apps);
        }
        let embed = ["apps.tasks", "apps.lastTaskFailure", "apps.settling"];
        let all = client.call(routes::GetApps::at().with_all("embed", embed)).await?;
        let all: BTreeMap<&str, &Value> = all.items("apps").iter().filter_map(|app| Some((app["id"].as_str()?, app))).collect();
        for id in self.change.all_apps() {
            apps.insert(id.clone(), all.get(id.as_str()).map(|app| AppProgress::of_change(app, self.change)));
        }
        Ok(apps)
    }

    fn print_progress(&mut self, apps: &BTreeMap<String, Option<AppProgress>>) {
        let screen = &self.context.screen;
        let present: Vec<&AppProgress> = apps.values().flatten().collect();
        let wanted: u64 = present.iter().map(|progress| progress.wanted).sum();
        self.wanted = apps.iter().filter_map(|(id, progress)| Some((id.clone(), progress.as_ref()?.wanted))).collect();
        let tasks: BTreeMap<String, String> = present.iter().flat_map(|progress| progress.tasks.clone()).collect();
        // Tasks that were already up at the first read are not printed.
        let is_first = self.failures_before.is_none();
        for (app, progress) in apps.iter().filter_map(|(app, progress)| Some((app, progress.as_ref()?))) {
            for (task, host) in &progress.current {
                if self.up.insert(task.clone()) && !is_first {
                    let is_up = |up: &&String| present.iter().any(|progress| progress.current.contains_key(*up));
                    let at = self.up.iter().filter(is_up).count();
                    screen.notice(&format!("[{at}/{wanted}] {}  {host}  running  {}", short_task(task), self.elapsed()));
                    self.consecutive_failures.remove(app);
                    self.last_progress = Instant::now();
                }
            }
        }
        if is_first {
            self.before = tasks;
            self.outdated = present.iter().flat_map(|progress| progress.outdated.clone()).collect();
        } else {
            // Only tasks of the first read. A later one that stops has usually failed, which is printed as a failure.
            for (task, host) in self.before.extract_if(.., |task, _| !tasks.contains_key(task)) {
                screen.notice(&format!("{} {}  {host}  stopped", screen.err.dot(StatusDot::Off), short_task(&task)));
                self.last_progress = Instant::now();
            }
        }
        let failed = apps.iter().filter_map(|(app, progress)| {
            let (id, what) = progress.as_ref()?.failure.clone()?;
            Some(FailedTask { id, app: app.clone(), what })
        });
        match &self.failures_before {
            None => self.failures_before = Some(failed.map(|failed| failed.id).collect::<BTreeSet<_>>()),
            Some(before) => {
                let new: Vec<_> = failed.filter(|failed| !before.contains(&failed.id)).collect();
                new.into_iter().for_each(|failed| self.note_failure(failed));
            }
        }
    }

    fn print_failure(&mut self, failure: &Failure) {
        if !std::mem::replace(&mut self.has_printed_failure, true) {
            let because = failure.because.first().map(|because| format!(" ({because})")).unwrap_or_default();
            self.context.screen.notice(&format!("{}{because}; still waiting", failure.error));
        }
    }

    async fn print_reason(&mut self) {
        let is_stuck = self.last_progress.elapsed() >= REASON_AFTER;
        if !is_stuck || self.last_reason_at.is_some_and(|at| at.elapsed() < REASON_INTERVAL) {
            return;
        }
        self.last_reason_at = Some(Instant::now());
        let Some(app) = self.pending.first() else { return };
        // Without a response, continue to wait.
        let Ok(why) = self.context.client.read(routes::WhyApp::at(app)).await else { return };
        if why.summary != self.printed_reason && !why.summary.is_empty() {
            let screen = &self.context.screen;
            screen.notice(&format!("{} {app}: {}  ({})", screen.err.dot(StatusDot::Busy), why.summary, self.elapsed()));
            self.printed_reason = why.summary;
        }
    }

    fn elapsed(&self) -> String {
        text::span(text::millis(self.started.elapsed()))
    }

    /// The app, or the number of apps or jobs.
    fn subject(&self) -> String {
        let mut apps = self.change.all_apps();
        match (apps.next(), apps.count()) {
            (Some(app), 0) => app.clone(),
            (None, _) => text::count(self.change.removed_jobs.len() as u64, "job"),
            (Some(_), others) => text::count(others as u64 + 1, "app"),
        }
    }

    fn status_command(&self) -> String {
        match self.change.apps.as_slice() {
            [app] => format!("drover apps show {app}"),
            _ => "drover apps list".to_owned(),
        }
    }

    /// Adds the first failed tasks, of one app or of all.
    fn with_failures(&self, mut failure: Failure, of: Option<&str>) -> Failure {
        let failures = self.failures.iter().filter(|failed| of.is_none_or(|app| failed.app == app));
        for failed in failures.take(FAILURES_LISTED) {
            failure = failure.because(format!("{} failed on {}", short_task(&failed.id), failed.what));
        }
        failure
    }

    fn superseded(&self) -> Failure {
        let what = match &self.change.deployment {
            Some(id) => format!("deployment {id} of {} was cancelled", self.subject()),
            None => format!("another change of {} replaced this one", self.subject()),
        };
        self.with_failures(Failure::new(Exit::DeploymentFailed, what), None).remedy(self.status_command())
    }

    /// The failure of an app that keeps failing. Prints the log of its last failed task.
    async fn failing(&self, app: &str) -> Failure {
        if let Some(failed) = self.failures.iter().rfind(|failed| failed.app == app) {
            logs::print_cause(self.context, "task", &failed.id, LOG_LINES).await;
        }
        self.with_failures(Failure::new(Exit::DeploymentFailed, format!("{app} keeps failing")), Some(app))
            .because("drover continues to restart it, with a growing back-off")
            .remedy(format!("drover logs {app}"))
    }

    fn detached(&self) -> Failure {
        let screen = &self.context.screen;
        screen.notice(&screen.err.paint(Color::Bold, "detached; the change continues in the cluster"));
        screen.notice(&format!("to check again: {}", self.status_command()));
        Failure::new(Exit::Detached, "")
    }

    /// The failure after the timeout: an app that no node can run, or an unfinished change.
    async fn timed_out(&self, timeout: Duration) -> Failure {
        let span = text::span(text::millis(timeout));
        let mut summary = String::new();
        let deadline = Instant::now() + REASONS_TIMEOUT;
        for app in self.pending.iter().take(REASONS_MAX) {
            let request = self.context.client.read(routes::WhyApp::at(app));
            let Ok(Ok(why)) = tokio::time::timeout_at(deadline, request).await else { continue };
            // The leader does not look for a node during the back-off of the app, or while the cluster has no nodes.
            let is_held = why.waiting.iter().all(|waiting| waiting.held.is_some());
            let nodes_missing = tokio::time::timeout_at(deadline, has_no_nodes(&self.context.client));
            let has_no_node = !why.waiting.is_empty() && (!is_held || nodes_missing.await == Ok(true));
            if has_no_node {
                let mut failure = Failure::new(Exit::CannotPlace, format!("no node could run {app} within {span}"));
                failure.because = why::reasons(&why);
                return self.with_failures(failure, Some(app)).remedy(format!("drover why {app}"));
            }
            summary = why.summary;
        }
        let what = format!("the change of {} is not complete after {span}; it continues in the cluster", self.subject());
        let mut failure = Failure::new(Exit::TimedOut, what);
        // With several apps, the summary may be about another one.
        if self.change.apps.len() == 1 && !summary.is_empty() {
            failure = failure.because(summary);
        }
        self.with_failures(failure, None).remedy(self.status_command())
    }
}

/// Whether no node has joined the cluster. Without a response, there may be nodes.
pub(crate) async fn has_no_nodes(client: &Client) -> bool {
    client.read(routes::ListNodes::at().with("limit", 1)).await.is_ok_and(|nodes| nodes.nodes.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_tasks_of_the_current_configuration_count() {
        let task = |id: &str, state: &str, version: &str| json!({"id": id, "host": "n1", "state": state, "version": version});
        let app = json!({
            "id": "/web", "instances": 2, "version": "2024-01-03T00:00:00.000Z",
            "versionInfo": {"lastConfigChangeAt": "2024-01-02T00:00:00.000Z"},
            "tasks": [
                task("old", "TASK_RUNNING", "2024-01-01T00:00:00.000Z"),
                task("new", "TASK_RUNNING", "2024-01-02T00:00:00.000Z"),
                task("scaled", "TASK_STAGING", "2024-01-03T00:00:00.000Z"),
            ],
            "lastTaskFailure": {"taskId": "x", "host": "n2", "state": "TASK_FAILED", "message": "exit 3"},
        });
        let progress = AppProgress::from_app(&app);
        assert_eq!(progress.current.keys().collect::<Vec<_>>(), ["new"]);
        assert_eq!(progress.tasks.len(), 3);
        assert!(!progress.is_deployed());
        assert_eq!(progress.failure, Some(("x".into(), "n2: exit 3".into())));
    }

    #[test]
    fn with_health_checks_running_is_not_enough() {
        let app = |results: Value| json!({"instances": 1, "healthChecks": [{}], "tasks": [{"id": "a", "state": "TASK_RUNNING", "version": "2", "healthCheckResults": results}]});
        assert!(!AppProgress::from_app(&app(json!([]))).is_deployed());
        assert!(!AppProgress::from_app(&app(json!([{"alive": true}, {"alive": false}]))).is_deployed());
        assert!(AppProgress::from_app(&app(json!([{"alive": true}]))).is_deployed());
    }
}
