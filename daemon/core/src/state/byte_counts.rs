//! The sizes of apps, jobs, runs, tasks, deployments, frameworks and reservations. Each command updates the sizes of what it
//! changes.
//!
//! `apply` depends on them, so they must be equal on masters of two releases: they are lengths of JSON, which is the same on all
//! masters at one [cluster version](super::ClusterVersion). The constants in this module may only change with that version.

use super::tasks::content_counts::{ContentCounts, Holder, Transfer};
use crate::model::apps::app::App;
use crate::model::apps::deployment::Deployment;
use crate::model::cluster::secret::SealedValue;
use crate::model::frameworks::framework::{FrameworkInfo, StatusUpdates};
use crate::model::frameworks::reservation::Reservation;
use crate::model::ids::{AppId, ContentHash, JobName};
use crate::model::jobs::job::{Job, PendingJob, Run};
use crate::model::json::json_bytes;
use crate::model::table::Table;
use crate::model::tasks::file::Content;
use crate::model::tasks::image::Container;
use crate::model::tasks::task::{Task, Workload};
use crate::model::tasks::task_options::TaskOptions;
use imbl::OrdSet;
use std::collections::BTreeMap;

/// Added for each task and run: its ids, states, times, and the messages of agents, which are limited.
const RECORD_BYTES: u64 = 512;

/// Added for each content of a file: its hash.
const CONTENT_BYTES: u64 = 72;

/// Longer labels are not part of a task's environment.
const LABEL_BYTES_MAX: usize = 512;

/// Upper limit of what is counted for the tasks of one app or job, so that no sum overflows.
const TASKS_BYTES_MAX: u64 = 1 << 40;

/// The sizes of all definitions, runs, tasks and deployments.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ByteCounts {
    /// Includes deleted apps that still have tasks.
    apps: Table<AppId, Size>,
    jobs: Table<JobName, Size>,
    /// The apps that have old versions, in the order of the size of these versions.
    by_old_versions: OrdSet<(u64, AppId)>,
    /// The sum of all apps and jobs.
    apps_and_jobs: u64,
    deployments: u64,
    /// The values of secrets.
    secrets: u64,
    /// Registered frameworks with their tasks and status updates.
    frameworks: u64,
    /// Dynamic reservations of agents.
    reservations: u64,
    old_versions: u64,
    contents: ContentCounts,
}

impl ByteCounts {
    /// Bytes of everything.
    pub(super) fn total(&self) -> u64 {
        self.apps_and_jobs + self.secrets + self.deployments + self.frameworks + self.reservations
    }

    /// Bytes of everything but old versions of apps.
    pub(super) fn needed(&self) -> u64 {
        self.total() - self.old_versions
    }

    pub(super) fn old_versions(&self) -> u64 {
        self.old_versions
    }

    /// The apps with old versions, starting with the one whose old versions take most.
    pub(super) fn by_old_versions(&self) -> impl Iterator<Item = &AppId> {
        self.by_old_versions.iter().rev().map(|(_, app)| app)
    }

    /// The needed bytes of each app.
    pub(super) fn apps(&self) -> impl Iterator<Item = (&AppId, u64)> {
        self.apps.iter().map(|(id, size)| (id, size.needed()))
    }

    /// The needed bytes of each job.
    pub(super) fn jobs(&self) -> impl Iterator<Item = (&JobName, u64)> {
        self.jobs.iter().map(|(name, size)| (name, size.needed()))
    }

    /// By how many bytes a new definition of an app, or its removal, increases what is needed.
    pub(super) fn bytes_added_by_app(&self, id: &AppId, definition: Option<AppBytes>) -> i64 {
        let mut after = Size::default();
        if let Some(definition) = definition {
            after.define_app(definition);
            after.versions = after.definition;
        }
        growth(self.apps.get(id).copied().unwrap_or_default(), after)
    }

    pub(super) fn bytes_added_by_job(&self, name: &JobName, definition: JobBytes) -> i64 {
        let before = self.jobs.get(name).copied().unwrap_or_default();
        let mut after = before;
        after.define_job(definition);
        growth(before, after)
    }

    pub(super) fn bytes_added_by_pending(&self, name: &JobName, pending: Option<&PendingJob>) -> i64 {
        pending.map_or(0, json_bytes).cast_signed() - self.jobs.get(name).map_or(0, |size| size.pending).cast_signed()
    }

    pub(super) fn replace_pending(&mut self, name: &JobName, before: Option<&PendingJob>, after: Option<&PendingJob>) {
        self.replace_job_files(before.map(|pending| &pending.job), after.map(|pending| &pending.job));
        self.change_job(name, |size| size.pending = after.map_or(0, json_bytes));
    }

    pub(super) fn bytes_added_by_run(&self, run: &Run) -> i64 {
        let before = self.jobs.get(&run.job).copied().unwrap_or_default();
        growth(before, Size { live: before.live + 1, runs: before.runs + bytes_of_run(run), ..before })
    }

    pub(super) fn define_app(&mut self, id: &AppId, definition: AppBytes) {
        self.change_app(id, |size| size.define_app(definition));
    }

    /// The app has a new definition, which is also one of its versions.
    pub(super) fn define_version(&mut self, id: &AppId, app: &App, definition: AppBytes) {
        self.change_app(id, |size| {
            size.define_app(definition);
            size.versions += definition.total;
        });
        self.count_version_files(app, 1);
    }

    pub(super) fn remove_app(&mut self, id: &AppId) {
        self.change_app(id, |size| *size = size.without_definition());
    }

    pub(super) fn add_version(&mut self, id: &AppId, version: &App) {
        self.change_app(id, |size| size.versions += json_bytes(version));
        self.count_version_files(version, 1);
    }

    pub(super) fn remove_version(&mut self, id: &AppId, version: &App) {
        self.change_app(id, |size| size.versions = size.versions.saturating_sub(json_bytes(version)));
        self.count_version_files(version, -1);
    }

    pub(super) fn define_job(&mut self, name: &JobName, definition: JobBytes) {
        self.change_job(name, |size| size.define_job(definition));
    }

    /// Also removes its runs.
    pub(super) fn remove_job(&mut self, name: &JobName) {
        self.change_job(name, |size| *size = size.without_definition());
    }

    pub(super) fn start_run(&mut self, run: &Run) {
        self.change_job(&run.job, |size| {
            size.live += 1;
            size.runs += bytes_of_run(run);
        });
    }

    /// The run moves to the history of its job.
    pub(super) fn end_run(&mut self, run: &Run) {
        self.change_job(&run.job, |size| size.live = size.live.saturating_sub(1));
    }

    pub(super) fn add_ended_run(&mut self, job: &JobName, run: &Run) {
        self.change_job(job, |size| size.runs += bytes_of_run(run));
    }

    pub(super) fn remove_run(&mut self, job: &JobName, run: &Run) {
        self.change_job(job, |size| size.runs = size.runs.saturating_sub(bytes_of_run(run)));
    }

    pub(super) fn add_task(&mut self, task: &Task) {
        self.change_tasks(task, |bytes| bytes + bytes_of_task(task));
        self.count_task_files(task, 1);
    }

    pub(super) fn remove_task(&mut self, task: &Task) {
        self.change_tasks(task, |bytes| bytes.saturating_sub(bytes_of_task(task)));
        self.count_task_files(task, -1);
    }

    pub(super) fn add_deployment(&mut self, deployment: &Deployment) {
        self.deployments += bytes_of_deployment(deployment);
        deployment.originals.values().for_each(|app| self.replace_app_files(None, app.as_ref()));
    }

    pub(super) fn remove_deployment(&mut self, deployment: &Deployment) {
        self.deployments = self.deployments.saturating_sub(bytes_of_deployment(deployment));
        deployment.originals.values().for_each(|app| self.replace_app_files(app.as_ref(), None));
    }

    /// A new content. It counts when something names it.
    pub(super) fn add_content(&mut self, hash: &ContentHash, content: &Content) {
        self.contents.add(hash, content.encoded_bytes() + CONTENT_BYTES);
    }

    pub(super) fn take_unnamed_content(&mut self) -> Option<ContentHash> {
        self.contents.take_unnamed()
    }

    pub(super) fn replace_app_files(&mut self, before: Option<&App>, after: Option<&App>) {
        after.into_iter().for_each(|app| self.count_files(&app.options, || Holder::App(app.id.clone()), 1));
        before.into_iter().for_each(|app| self.count_files(&app.options, || Holder::App(app.id.clone()), -1));
    }

    pub(super) fn replace_job_files(&mut self, before: Option<&Job>, after: Option<&Job>) {
        after.into_iter().for_each(|job| self.count_files(&job.options, || Holder::Job(job.name.clone()), 1));
        before.into_iter().for_each(|job| self.count_files(&job.options, || Holder::Job(job.name.clone()), -1));
    }

    /// `step`: 1 for a new version, -1 for a removed one.
    pub(super) fn count_version_files(&mut self, version: &App, step: i64) {
        self.count_files(&version.options, || Holder::Versions(version.id.clone()), step);
    }

    /// Values of secrets of this [size](bytes_of_secret) were removed and added.
    pub(super) fn change_secrets(&mut self, removed: u64, added: u64) {
        self.secrets = self.secrets.saturating_sub(removed) + added;
    }

    /// The [size](bytes_of_framework) of a framework, or that of its [status updates](bytes_of_updates) for a task, has
    /// changed; zero: there is none.
    pub(super) fn change_framework(&mut self, before: u64, after: u64) {
        self.frameworks = self.frameworks.saturating_sub(before) + after;
    }

    /// The [size](bytes_of_reservations) of an agent's reservations has changed.
    pub(super) fn change_reservations(&mut self, before: u64, after: u64) {
        self.reservations = self.reservations.saturating_sub(before) + after;
    }

    fn count_task_files(&mut self, task: &Task, step: i64) {
        let holder = || match &task.spec.workload {
            Workload::App { app, .. } => Holder::App(app.clone()),
            Workload::Run { job, .. } => Holder::Job(job.clone()),
            Workload::Framework { .. } => Holder::Frameworks,
        };
        self.count_files(&task.spec.options, holder, step);
    }

    fn count_files(&mut self, options: &TaskOptions, holder: impl Fn() -> Holder, step: i64) {
        for hash in options.contents() {
            let Some(Transfer { bytes, from, to }) = self.contents.count(hash, &holder(), step) else { continue };
            from.iter().for_each(|holder| self.change_contents(holder, -bytes.cast_signed()));
            to.iter().for_each(|holder| self.change_contents(holder, bytes.cast_signed()));
        }
    }

    fn change_contents(&mut self, holder: &Holder, bytes: i64) {
        let add = |sum: &mut u64| *sum = sum.saturating_add_signed(bytes);
        match holder {
            Holder::App(app) => self.change_app(app, |size| add(&mut size.contents)),
            Holder::Versions(app) => self.change_app(app, |size| add(&mut size.old_contents)),
            Holder::Job(job) => self.change_job(job, |size| add(&mut size.contents)),
            Holder::Frameworks => add(&mut self.frameworks),
        }
    }

    fn change_tasks(&mut self, task: &Task, change: impl Fn(u64) -> u64) {
        match &task.spec.workload {
            Workload::App { app, .. } => self.change_app(app, |size| size.tasks = change(size.tasks)),
            Workload::Run { job, .. } => self.change_job(job, |size| size.tasks = change(size.tasks)),
            Workload::Framework { .. } => self.frameworks = change(self.frameworks),
        }
    }

    fn change_app(&mut self, id: &AppId, change: impl FnOnce(&mut Size)) {
        let (before, after) = replace(&mut self.apps, id, change);
        self.apps_and_jobs = self.apps_and_jobs - before.total() + after.total();
        let (before, after) = (before.old_versions(), after.old_versions());
        if before == after {
            return;
        }
        self.old_versions = self.old_versions - before + after;
        self.by_old_versions.remove(&(before, id.clone()));
        if after > 0 {
            self.by_old_versions.insert((after, id.clone()));
        }
    }

    fn change_job(&mut self, name: &JobName, change: impl FnOnce(&mut Size)) {
        let (before, after) = replace(&mut self.jobs, name, change);
        self.apps_and_jobs = self.apps_and_jobs - before.total() + after.total();
    }
}

/// The size of a job's definition. Measuring it takes longer than changing the job, so each command does it once.
#[derive(Debug, Clone, Copy)]
pub(super) struct JobBytes {
    total: u64,
    /// The part that is copied to each task.
    per_task: u64,
}

/// The same for an app.
#[derive(Debug, Clone, Copy)]
pub(super) struct AppBytes {
    total: u64,
    per_task: u64,
    instances: u32,
}

/// What a copy of a container takes. An instance of an app has a second one, in its environment.
fn container_bytes(container: Option<&Container>) -> u64 {
    container.map_or(0, json_bytes)
}

/// What a copy of the options takes. Without any it is nothing, as in earlier releases.
fn options_bytes(options: &TaskOptions) -> u64 {
    if crate::model::sparse::is_unset(options) { 0 } else { json_bytes(options) }
}

impl AppBytes {
    pub(super) fn of(app: &App) -> Self {
        let labels = app.labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let labels = labels.filter(|(key, value)| key.len().max(value.len()) < LABEL_BYTES_MAX).collect::<BTreeMap<_, _>>();
        let copied = (&app.program, &app.env, &app.properties, &app.checks, &app.ports, labels);
        let per_task =
            json_bytes(&copied) + 2 * container_bytes(app.container.as_deref()) + options_bytes(&app.options) + RECORD_BYTES;
        Self { total: json_bytes(app), per_task, instances: app.instances }
    }
}

impl JobBytes {
    pub(super) fn of(job: &Job) -> Self {
        let per_task =
            json_bytes(&(&job.program, &job.env, &job.properties)) + container_bytes(job.container.as_deref()) + RECORD_BYTES;
        Self { total: json_bytes(job), per_task: per_task + options_bytes(&job.options) }
    }
}

/// The size of one app or job, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Size {
    definition: u64,
    /// A job's pending definition.
    pending: u64,
    /// An app's versions, including the current one.
    versions: u64,
    /// A job's runs, including finished ones.
    runs: u64,
    /// The part of the definition that is copied to each task.
    per_task: u64,
    /// Number of tasks that are always counted: the instances of an app, one run of a job.
    tasks_min: u64,
    /// Number of runs that are not finished.
    live: u64,
    /// The copies in existing tasks, including those of earlier definitions.
    tasks: u64,
    /// The contents of files that count for it and are needed.
    contents: u64,
    /// The contents of files that count for it and that only old versions name.
    old_contents: u64,
}

impl Size {
    fn total(&self) -> u64 {
        let reserved = self.per_task.saturating_mul(self.tasks_min.max(self.live));
        let contents = self.contents + self.old_contents;
        self.definition + self.pending + self.versions + self.runs + contents + self.tasks.max(reserved).min(TASKS_BYTES_MAX)
    }

    fn old_versions(&self) -> u64 {
        self.versions.saturating_sub(self.definition) + self.old_contents
    }

    /// What remains when the app or job is removed.
    fn without_definition(&self) -> Self {
        Self { tasks: self.tasks, contents: self.contents, old_contents: self.old_contents, ..Self::default() }
    }

    fn needed(&self) -> u64 {
        self.total() - self.old_versions()
    }

    fn define_app(&mut self, AppBytes { total, per_task, instances }: AppBytes) {
        self.definition = total;
        self.per_task = per_task;
        self.tasks_min = instances.into();
    }

    fn define_job(&mut self, JobBytes { total, per_task }: JobBytes) {
        self.definition = total;
        self.per_task = per_task;
        self.tasks_min = 1;
    }
}

/// The change of the needed bytes, without the existing tasks and the contents of files.
fn growth(before: Size, after: Size) -> i64 {
    let needed = |size: Size| Size { tasks: 0, contents: 0, ..size }.needed().cast_signed();
    needed(after) - needed(before)
}

fn bytes_of_run(run: &Run) -> u64 {
    json_bytes(&run.arguments) + if run.env.is_empty() { 0 } else { json_bytes(&run.env) } + RECORD_BYTES
}

pub(super) fn bytes_of_framework(info: &FrameworkInfo) -> u64 {
    json_bytes(info) + RECORD_BYTES
}

pub(super) fn bytes_of_secret(value: &SealedValue) -> u64 {
    value.sealed.len() as u64 + RECORD_BYTES
}

pub(super) fn bytes_of_updates(updates: &StatusUpdates) -> u64 {
    let data = updates.unacknowledged.iter().flat_map(|update| update.data.iter().chain(&update.details));
    data.map(|data| data.len() as u64).sum::<u64>() + RECORD_BYTES
}

pub(super) fn bytes_of_reservations(reservations: &BTreeMap<u32, Reservation>) -> u64 {
    if reservations.is_empty() { 0 } else { json_bytes(reservations) }
}

fn bytes_of_task(task: &Task) -> u64 {
    json_bytes(&task.spec) + RECORD_BYTES
}

/// Changes a size and returns it before and after. An empty size is removed.
fn replace<K: Ord + Clone>(sizes: &mut Table<K, Size>, key: &K, change: impl FnOnce(&mut Size)) -> (Size, Size) {
    let known = sizes.get_known_mut(key);
    let before = known.as_deref().copied().unwrap_or_default();
    let mut after = before;
    change(&mut after);
    match known {
        Some(size) if after != Size::default() => *size = after,
        _ if after == Size::default() => _ = sizes.remove(key),
        _ => _ = sizes.insert(key.clone(), after),
    }
    (before, after)
}

/// Without the number of the current step, which changes.
fn bytes_of_deployment(deployment: &Deployment) -> u64 {
    json_bytes(&(&deployment.steps, &deployment.originals, &deployment.kill_first)) + RECORD_BYTES
}
