//! Decides when the [pending definition](PendingJob) of a job takes effect. Called by the leader and the views.
//!
//! ```text
//! apply ─▶ Waits ── all awaited versions are up ──▶ Ready ─▶ the leader defines the job
//!           ▲  │
//!           │  ▼ an app is rolled back, replaced or deleted, or the definition is no longer valid
//!          Stopped
//! ```
//!
//! The status follows from the state, so a job still follows an app that gets the awaited version at a second attempt. Only another
//! definition of the job drops the pending one.

use crate::decide::change::next_version;
use crate::decide::deployment_steps::has_come_up;
use crate::decide::job_graph::{cycles, parents_of};
use crate::decide::runs::{self, PastStart};
use crate::decide::ways_back::{has_code_of, with_current_secrets};
use crate::model::apps::app::App;
use crate::model::clock::Clock;
use crate::model::ids::{AppId, JobName};
use crate::model::jobs::job::{AwaitedApps, Job, PendingJob};
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, Command, JobEntry};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most apps that a sentence names.
const NAMED_MAX: usize = 3;

/// How far a pending definition is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status<'a> {
    /// These apps are not up yet.
    Waits(Vec<&'a AppId>),
    /// It does not take effect unless somebody acts, for this reason.
    Stopped(String),
    /// The leader is about to define the job.
    Ready,
}

impl Status<'_> {
    /// As a sentence about the job.
    pub fn summary(&self, pending: &PendingJob) -> String {
        match self {
            Self::Waits(apps) => describe_wait(&apps.iter().map(|id| id.as_str()).collect_vec(), pending.is_new),
            Self::Stopped(why) if pending.is_new => format!("it stays disabled, because {why}"),
            Self::Stopped(why) => format!("it keeps its former definition, because {why}"),
            Self::Ready => "it is about to get its new definition".to_owned(),
        }
    }
}

/// What a job does while it waits for these apps, as a sentence.
pub fn describe_wait(apps: &[&str], is_new: bool) -> String {
    let what = if is_new { "it is disabled" } else { "it keeps its former definition" };
    let named = apps.iter().take(NAMED_MAX).join(", ");
    match apps.len() {
        1 => format!("{what} until the new version of {named} is up"),
        all if all <= NAMED_MAX => format!("{what} until the new versions of {named} are up"),
        all => format!("{what} until the new versions of {named} and {} more are up", all - NAMED_MAX),
    }
}

/// The status of a pending definition.
pub fn status<'a>(state: &ClusterState, pending: &'a PendingJob, now: Timestamp) -> Status<'a> {
    match status_of_apps(state, &pending.apps, now.into()) {
        Status::Ready => definitions(state, &pending.apps, now).map_or_else(Status::Stopped, |_| Status::Ready),
        other => other,
    }
}

/// The commands that give these jobs their pending definitions, and all others that wait for the same apps.
pub(crate) fn decide(state: &ClusterState, jobs: &BTreeSet<JobName>, clock: Clock<'_>) -> Vec<Command> {
    let pending = jobs.iter().filter_map(|name| state.jobs.get(name)?.record.pending.as_ref());
    let awaited: BTreeSet<&AwaitedApps> = pending.map(|pending| &pending.apps).collect();
    let ready = awaited.into_iter().filter(|apps| status_of_apps(state, apps, clock) == Status::Ready);
    // `status` shows why a definition is not valid.
    ready.filter_map(|apps| definitions(state, apps, clock.now).ok()).collect_vec()
}

fn status_of_apps<'a>(state: &ClusterState, apps: &'a AwaitedApps, clock: Clock<'_>) -> Status<'a> {
    let mut waiting = Vec::new();
    for (id, version) in apps {
        let Some(record) = state.apps.get(id) else { return Status::Stopped(format!("{id} was deleted")) };
        if let Some(how) = loss_of(state, record, *version) {
            return Status::Stopped(format!("{id} {how}"));
        }
        if record.rollout.is_some() && !has_come_up(state, id, clock) {
            if record.has_failed_rollout() {
                return Status::Stopped(format!("the rollout of {id} has failed"));
            }
            waiting.push(id);
        }
    }
    if waiting.is_empty() { Status::Ready } else { Status::Waits(waiting) }
}

/// How an app has lost the code of a version. A later change that only gives it more memory, say, keeps that.
fn loss_of(state: &ClusterState, record: &AppRecord, version: Timestamp) -> Option<&'static str> {
    const ROLLED_BACK: &str = "was rolled back";
    const REPLACED: &str = "was changed again";
    if record.app.last_config_change_at == version {
        return None;
    }
    if record.is_rolled_back() && record.failed_rollout.as_ref().is_some_and(|failure| failure.version >= version) {
        return Some(ROLLED_BACK);
    }
    let Some(awaited) = record.versions.get(&version) else { return Some(REPLACED) };
    let is_same = |one: &App, other: &App| with_current_secrets(state, one).same_config(&with_current_secrets(state, other));
    let before = record.versions.values().rev().find(|app| app.version < version);
    if before.is_some_and(|before| is_same(before, &record.app) && !is_same(before, awaited)) {
        return Some(ROLLED_BACK);
    }
    (!has_code_of(state, awaited, &record.app)).then_some(REPLACED)
}

/// The command that defines all jobs that wait for these apps, or why that is no longer possible. Looks at all jobs.
fn definitions(state: &ClusterState, apps: &AwaitedApps, now: Timestamp) -> Result<Command, String> {
    let all = state.jobs.values().filter_map(|entry| Some((entry, entry.record.pending.as_deref()?)));
    let waiting = all.filter(|(_, pending)| pending.apps == *apps).collect_vec();
    let jobs: Vec<Job> =
        waiting.iter().map(|(entry, pending)| complete(state, entry, pending, now)).collect::<Result<_, _>>()?;
    if let Some(cycle) = cycles(state, &jobs).first() {
        return Err(format!("jobs would wait for each other: {}", cycle.iter().join(" after ")));
    }
    let define = |((entry, pending), mut job): (&(&JobEntry, &PendingJob), Job)| {
        // A job with a number of runs loses none by the wait. Others do not catch up on slots of a schedule that they did not have.
        let from = if job.schedules().any(|schedule| schedule.repeats().is_some()) { pending.since } else { now };
        let (next, remaining) = runs::redefine((!pending.is_new).then_some(*entry), &mut job, PastStart::Waits, from);
        let (job, based_on) = (Box::new(job), Some(entry.job.changed_at));
        Command::PutJob { job, next, remaining, based_on, ownership: None, pending: None, at: now }
    };
    let commands = waiting.iter().zip(jobs).map(define).collect_vec();
    if let Some(conflict) = state.notifier_conflicts(&commands).first() {
        return Err(conflict.to_string());
    }
    state.check_size_limit(&commands).map_err(|full| full.to_string())?;
    let command = Command::Atomic(commands);
    Ok(match waiting.iter().find_map(|(_, pending)| pending.by.clone()) {
        Some(principal) => Command::By { principal, planned_on: None, command: Box::new(command) },
        None => command,
    })
}

/// The pending definition, with what has changed since it was applied.
fn complete(state: &ClusterState, entry: &JobEntry, pending: &PendingJob, now: Timestamp) -> Result<Job, String> {
    let disabled = if pending.sets_disabled { pending.job.disabled } else { entry.job.disabled };
    let mut job = Job { disabled, changed_at: next_version(state, now), ..pending.job.clone() };
    let name = &entry.job.name;
    if job.options.secrets().next().is_some() && !state.fill_in_secrets(&mut job.options).is_empty() {
        return Err(format!("a secret of {name} has a value that no variable can have"));
    }
    let known = parents_of(&entry.job);
    if let Some(parent) = parents_of(&job).into_iter().find(|it| !state.jobs.contains_key(*it) && !known.contains(it)) {
        return Err(format!("{parent}, a new parent of {name}, was deleted"));
    }
    Ok(job)
}
