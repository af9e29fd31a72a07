//! Waits until a change is deployed. The masters say whether each app is ([`DeployProgress`]). Events trigger the next read earlier, and
//! contain the reasons of failures. The event that the deployment has failed ends the wait with an error. ^C stops waiting; the change
//! continues.

use crate::client::{Client, EventStream};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{Pace, detachable_with_hint, poll_with_events};
use crate::names::short_task;
use crate::outage;
use crate::progress::{Apps, ProgressReader, deployments};
use crate::screen::StatusDot;
use crate::text;
use crate::workloads::{logs, why};
use drover_api::drover::{AppState, DeployProgress, Event, EventType, InstanceProgress, LastFailure, Time};
use drover_api::routes;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// An app keeps failing after as many consecutive failures as instances are missing, and this many more.
const EXTRA_FAILURES: usize = 2;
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
/// After the timeout, the reason is requested for at most this number of apps.
const REASONS_MAX: usize = 50;

/// How much longer than its timeout a command may take to request these reasons.
const REASONS_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the first read of the state, if the command's own timeout has passed.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(3);

/// How long edges may take to check the routes of apps that are deployed.
const ROUTES_TIMEOUT: Duration = Duration::from_secs(30);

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

    fn concerns(&self, event: &Event) -> bool {
        event.deployment.is_some() && event.deployment == self.deployment
            || event.app.as_ref().is_some_and(|app| self.all_apps().any(|changed| changed == app))
            || event.job.as_ref().is_some_and(|job| self.removed_jobs.contains(job))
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
    let started = watch.started;
    let deployed = watch.wait_until_deployed(context, &change, wait.timeout).await?;
    let elapsed_ms = text::millis(started.elapsed());
    let apps: Vec<Value> = deployed.iter().map(|(id, app)| json!({"id": id, "instances": app.wanted})).collect();
    let mut value = json!({"apiVersion": "drover/v1", "outcome": "settled", "deployment": change.deployment, "apps": apps, "elapsedMs": elapsed_ms});
    if !removed.is_empty() {
        value["removed"] = json!(removed);
    }
    screen.object(&value, &names, || {
        let after = text::span(elapsed_ms);
        let mut out = String::new();
        for (id, app) in &deployed {
            out.push_str(&match (app.wanted, up(app).count()) {
                (0, _) => {
                    let state = if app.finished > 0 { AppState::Finished } else { AppState::Suspended };
                    format!("{} {id}  {} after {after}\n", screen.out.dot(StatusDot::Off), state.label())
                }
                (n, up) if up < n as usize => {
                    let dot = screen.out.dot(StatusDot::Bad);
                    format!("{dot} {id}  {up}/{n} running after {after}; `drover why {id}` names the other nodes\n")
                }
                (n, _) => format!("{} {id}  {n}/{n} running after {after}\n", screen.out.dot(StatusDot::Good)),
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

/// The instances that are up with the current configuration.
fn up(app: &DeployProgress) -> impl Iterator<Item = &InstanceProgress> {
    app.instances.iter().filter(|instance| instance.is_current && instance.is_up)
}

/// Fails if visitors get no response on a route of these apps.
fn check_routes(apps: &Apps) -> Result<(), Failure> {
    let mut closed = apps.iter().filter_map(|(id, app)| Some((id, app.closed_route.as_ref()?))).peekable();
    let Some(&(first, _)) = closed.peek() else { return Ok(()) };
    let failure = Failure::new(Exit::DeploymentFailed, format!("{first} runs, but its visitors get 503"));
    Err(closed
        .fold(failure, |failure, (id, why)| failure.because(format!("{id}: {why}")))
        .remedy(format!("drover why {first}")))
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

    /// Waits until the change is deployed. Returns the apps that it has created or updated.
    pub(crate) async fn wait_until_deployed(
        self,
        context: &CommandContext,
        change: &Change,
        timeout: Duration,
    ) -> Result<Apps, Failure> {
        let mut state = WaitState::new(context, change, self.started);
        let mut end = self.started + timeout;
        // The state is read at least once, also if the request has taken all the time.
        let (deadline, timer) = watch::channel(end.max(Instant::now() + FIRST_READ_TIMEOUT));
        // Reading all apps for each event would be too expensive.
        let is_eager = !state.reader.reads_all();
        let pace = Pace { interval: POLL_INTERVAL, events: self.events, concerns: &|event| change.concerns(event), is_eager };
        let next = format!("to check again: {}", state.status_command());
        let waiting = async {
            let read = async |events: Vec<Event>| {
                events.iter().for_each(|event| state.handle_event(event));
                let deployed = state.update().await?;
                // Otherwise the command would time out just before the rollout ends.
                if state.has_running_time && !state.is_overdue && timeout == TIMEOUT_DEFAULT {
                    end = Instant::now() + timeout;
                }
                deadline.send_replace(end);
                Ok(deployed)
            };
            tokio::select! {
                deployed = poll_with_events(&context.screen, pace, read) => deployed.map(Some),
                () = sleep_until(timer) => Ok(None),
            }
        };
        match detachable_with_hint(&context.screen, "the change continues in the cluster", &next, waiting).await? {
            Some(deployed) => Ok(deployed),
            None => Err(outage::add_to(state.timed_out(timeout).await, &state.last_read, true, context.cluster.as_deref())),
        }
    }
}

/// Sleeps until a deadline that may move.
async fn sleep_until(mut deadline: watch::Receiver<Instant>) {
    loop {
        let at = *deadline.borrow_and_update();
        if !matches!(tokio::time::timeout_at(at, deadline.changed()).await, Ok(Ok(()))) {
            return;
        }
    }
}

/// The state while waiting for a change.
struct WaitState<'a> {
    context: &'a CommandContext,
    change: &'a Change,
    /// [`Change::version`].
    version: Option<Time>,
    reader: ProgressReader<'a>,
    started: Instant,
    last_progress: Instant,
    /// Since when only the edges' checks of routes are waited for.
    deployed_at: Option<Instant>,
    last_reason_at: Option<Instant>,
    printed_reason: String,
    cancelled: bool,
    /// Whether a rollout will fail or be promoted by itself.
    has_running_time: bool,
    /// Whether a promotion should have happened, and waits for the report of an edge. That can take any time.
    is_overdue: bool,
    /// Tasks that have been up at any read; some may have stopped since.
    up: BTreeSet<String>,
    /// Tasks of the first read that have not stopped yet, with their node. That read comes after the change was accepted.
    before: BTreeMap<String, String>,
    /// Apps that were not up at the last read; all before the first.
    pending: Vec<String>,
    /// The apps at the last read.
    last_read: Apps,
    failures: Vec<FailedTask>,
    /// The tasks that the change replaces. Their failures do not count against it.
    outdated: BTreeSet<String>,
    /// By app, since one of its instances last came up.
    consecutive_failures: BTreeMap<String, usize>,
    /// Tasks that had already failed at the first read; `None` before it.
    failures_before: Option<BTreeSet<String>>,
    /// Tasks whose stop has ended in SIGKILL: those that were printed, and those from before the change.
    killed: BTreeSet<String>,
}

/// A task that stopped by itself.
struct FailedTask {
    id: String,
    app: String,
    node: String,
    message: String,
}

impl std::fmt::Display for FailedTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} failed on {}: {}", short_task(&self.id), self.node, self.message)
    }
}

impl<'a> WaitState<'a> {
    fn new(context: &'a CommandContext, change: &'a Change, started: Instant) -> Self {
        Self {
            context,
            change,
            version: change.version.as_deref().and_then(text::api_time),
            reader: ProgressReader::new(&context.client, change.all_apps()),
            started,
            last_progress: started,
            deployed_at: None,
            last_reason_at: None,
            printed_reason: String::new(),
            cancelled: false,
            has_running_time: false,
            is_overdue: false,
            up: BTreeSet::new(),
            before: BTreeMap::new(),
            pending: change.apps.clone(),
            last_read: Apps::new(),
            failures: Vec::new(),
            outdated: BTreeSet::new(),
            consecutive_failures: BTreeMap::new(),
            failures_before: None,
            killed: BTreeSet::new(),
        }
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
                    let node = event.node.as_deref().unwrap_or("?").to_owned();
                    self.note_failure(FailedTask { id, app, node, message: event.message.clone() });
                }
            }
            _ => {}
        }
    }

    fn note_failure(&mut self, failed: FailedTask) {
        if let Some(known) = self.failures.iter_mut().find(|known| known.id == failed.id) {
            // An event lacks the notes of the start, which the masters' record has.
            if failed.message.len() > known.message.len() {
                known.message = failed.message;
            }
            return;
        }
        let dot = self.context.screen.err.dot(StatusDot::Bad);
        self.context.screen.notice(&format!("{dot} {failed}"));
        *self.consecutive_failures.entry(failed.app.clone()).or_default() += usize::from(!self.outdated.contains(&failed.id));
        self.failures.push(failed);
        self.last_progress = Instant::now();
    }

    /// Whether the instances of this app keep failing and none comes up.
    fn keeps_failing(&self, id: &str, app: &DeployProgress) -> bool {
        let missing = (app.wanted as usize).saturating_sub(up(app).count());
        let failures = self.consecutive_failures.get(id).copied().unwrap_or(0);
        // The masters decide when such a rollout has failed.
        let is_judged = app.rollout_status.as_ref().is_some_and(|status| status.due_at.is_some() || status.state == "canary");
        !is_judged && !app.has_restart_limit && missing > 0 && failures >= missing + EXTRA_FAILURES
    }

    /// If the change only scales an app whose rollout is held, instances of any version count for it, and the rollout does not.
    fn ignore_hold(&self, app: &mut DeployProgress) {
        let is_scaling = self.change.may_scale && Some(app.configured_at) < self.version;
        if app.rollout_status.take_if(|status| is_scaling && status.keeps_old).is_some() {
            app.is_deployed = app.is_scaled;
            app.instances.iter_mut().for_each(|instance| instance.is_current |= instance.is_up);
        }
    }

    /// Reads the state once. Returns the apps if the change is deployed.
    async fn update(&mut self) -> Result<Option<Apps>, Failure> {
        let is_in_progress = match &self.change.deployment {
            None => false,
            Some(id) => deployments(&self.context.client).await?.iter().any(|deployment| deployment.id == *id),
        };
        let mut apps = self.reader.read().await?;
        let unremoved = apps.extract_if(.., |id, _| self.change.removed.contains(id)).count();
        if self.failures_before.is_none() {
            let outdated = apps.values().flat_map(|app| &app.instances).filter(|one| !one.is_current);
            self.outdated = outdated.map(|one| one.task.clone()).collect();
        }
        apps.values_mut().for_each(|app| self.ignore_hold(app));
        let have_jobs_stopped = self.have_jobs_stopped().await?;
        // After a rollback the old instances would be printed as progress.
        self.check_rollouts(&apps).await.map_err(|failure| self.with_outage(failure, &apps))?;
        self.print_progress(&apps);
        if !is_in_progress && unremoved > 0 {
            return Err(self.superseded());
        }
        if let Some(id) = self.change.apps.iter().find(|id| !apps.contains_key(*id)) {
            return Err(Failure::new(Exit::DeploymentFailed, format!("app {id} was deleted meanwhile")));
        }
        self.pending =
            apps.iter().filter(|(_, app)| !app.is_deployed || app.awaits_listener).map(|(id, _)| id.clone()).collect();
        if self.pending.is_empty() && !is_in_progress {
            let deployed_at = *self.deployed_at.get_or_insert_with(Instant::now);
            if apps.values().any(|app| app.has_unchecked_routes) && deployed_at.elapsed() < ROUTES_TIMEOUT {
                return Ok(None);
            }
            check_routes(&apps)?;
            return Ok(have_jobs_stopped.then_some(apps));
        }
        self.deployed_at = None;
        let is_replaced = !is_in_progress && self.version.is_some_and(|own| apps.values().any(|app| app.version > own));
        if (self.cancelled && !self.change.apps.is_empty()) || is_replaced {
            return Err(self.superseded());
        }
        if let Some((id, app)) = apps.iter().find(|(_, app)| app.given_up > 0) {
            return Err(self.with_outage(self.given_up(id, app).await, &apps));
        }
        if let Some((id, _)) = apps.iter().find(|(id, app)| self.keeps_failing(id, app)) {
            return Err(self.with_outage(self.failing(id).await, &apps));
        }
        self.last_read = apps;
        self.print_reason().await;
        Ok(None)
    }

    /// Fails if the rollout of this change has failed, or only continues on an operator's request.
    async fn check_rollouts(&mut self, apps: &Apps) -> Result<(), Failure> {
        let (mut failed, mut waiting) = (Vec::new(), None);
        (self.has_running_time, self.is_overdue) = (false, false);
        let now = self.context.screen.now().as_millisecond();
        for (id, status) in apps.iter().filter_map(|(id, app)| Some((id, app.rollout_status.as_ref()?))) {
            self.has_running_time |= status.due_at.is_some() || status.state == "before-deploy";
            self.is_overdue |= status.state == "canary-up" && status.due_at.is_some_and(|at| at.millis() < now);
            if status.state == "failed" || self.version.is_some_and(|own| status.failed_version >= Some(own)) {
                failed.push((id, status));
            } else if let Some(command) = &status.continue_with {
                let failure = Failure::new(Exit::TimedOut, format!("{id} is not deployed yet: {}", status.summary));
                waiting = Some(failure.remedy(command.clone()));
            }
        }
        failed.sort_by_key(|(_, status)| (status.is_consequence, status.failed_task.is_none()));
        let Some((cause, status)) = failed.first().copied() else {
            return waiting.filter(|_| !self.has_running_time).map_or(Ok(()), Err);
        };
        if let Some(task) = &status.failed_task {
            let message = apps[cause].last_failure.as_ref().map_or("", |last| &last.message);
            logs::print_cause(self.context, "task", task, message, FAILED_LOG_LINES).await;
        }
        let mut failure = Failure::new(Exit::DeploymentFailed, format!("the deployment of {} has failed", self.subject()));
        for (id, status) in failed {
            let warning = status.warning.as_ref().map(|warning| format!("; {warning}")).unwrap_or_default();
            failure = failure.because(format!("{id}: {}{warning}", status.summary));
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

    fn print_progress(&mut self, apps: &Apps) {
        let screen = &self.context.screen;
        let instances = || apps.values().flat_map(|app| &app.instances);
        let forced_stops = || apps.values().flat_map(|app| app.forced_stops.iter().rev());
        let failed = apps.iter().flat_map(|(id, app)| {
            let all = app.earlier_failures.iter().chain(&app.last_failure);
            all.map(|one| FailedTask {
                id: one.task.clone(),
                app: id.clone(),
                node: one.node.clone(),
                message: one.message.clone(),
            })
        });
        // What is so at the first read is not printed.
        let Some(failures_before) = &self.failures_before else {
            self.up = apps.values().flat_map(up).map(|one| one.task.clone()).collect();
            self.before = instances().map(|one| (one.task.clone(), one.node.clone())).collect();
            self.killed = forced_stops().map(|end| end.task.clone()).collect();
            self.failures_before = Some(failed.map(|failed| failed.id).collect());
            return;
        };
        let failed: Vec<_> = failed.filter(|failed| !failures_before.contains(&failed.id)).collect();
        let wanted: u64 = apps.values().map(|app| u64::from(app.wanted)).sum();
        let mut count = apps.values().flat_map(up).filter(|one| self.up.contains(&one.task)).count();
        for (id, InstanceProgress { task, node, .. }) in apps.iter().flat_map(|(id, app)| up(app).map(move |one| (id, one))) {
            if self.up.insert(task.clone()) {
                count += 1;
                screen.notice(&format!("[{count}/{wanted}] {}  {node}  running  {}", short_task(task), self.elapsed()));
                self.consecutive_failures.remove(id);
                self.last_progress = Instant::now();
            }
        }
        for end in forced_stops().filter(|end| self.killed.insert(end.task.clone())) {
            let (dot, time) = (screen.err.dot(StatusDot::Bad), end.killed_after_ms.unwrap_or_default().cast_signed());
            let advice = end.advice.as_ref().map(|advice| format!(": {advice}")).unwrap_or_default();
            let what = format!("killed with SIGKILL, because it did not stop within {}{advice}", text::span(time));
            screen.notice(&format!("{dot} {}  {}  {what}", short_task(&end.task), end.node));
            self.before.remove(&end.task);
            self.last_progress = Instant::now();
        }
        for failed in self.failures.iter().chain(&failed) {
            self.before.remove(&failed.id);
        }
        // Only tasks of the first read. A later one that stops has usually failed, which is printed as a failure.
        let present: BTreeSet<&String> = instances().map(|one| &one.task).collect();
        for (task, node) in self.before.extract_if(.., |task, _| !present.contains(task)) {
            screen.notice(&format!("{} {}  {node}  stopped", screen.err.dot(StatusDot::Off), short_task(&task)));
            self.last_progress = Instant::now();
        }
        failed.into_iter().for_each(|failed| self.note_failure(failed));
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
            failure = failure.because(failed.to_string());
        }
        failure
    }

    fn with_outage(&self, failure: Failure, apps: &Apps) -> Failure {
        outage::add_to(failure, apps, false, self.context.cluster.as_deref())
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
            logs::print_cause(self.context, "task", &failed.id, &failed.message, LOG_LINES).await;
        }
        self.with_failures(Failure::new(Exit::DeploymentFailed, format!("{app} keeps failing")), Some(app))
            .because("drover continues to restart it, with a growing back-off")
            .remedy(format!("drover logs {app}"))
    }

    /// The failure of an app with an instance that is not started again. Prints the log of that.
    async fn given_up(&self, id: &str, app: &DeployProgress) -> Failure {
        let mut failure =
            Failure::new(Exit::DeploymentFailed, format!("{id} has failed, and its `restart` allows no further start"));
        if let Some(LastFailure { task, node, message, .. }) = &app.last_failure {
            logs::print_cause(self.context, "task", task, message, FAILED_LOG_LINES).await;
            failure = failure.because(format!("{} failed on {node}: {message}", short_task(task)));
        }
        failure.remedy(format!("drover why {id}"))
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
