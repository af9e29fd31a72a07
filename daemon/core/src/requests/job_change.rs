//! Plans requested changes of jobs: version, next slot and updates of dependent jobs. Called by the leader's HTTP handlers. A
//! command that was planned on an outdated state is rejected by `apply`, and the handler plans again.

use crate::decide::job_graph::cycles;
use crate::decide::runs::{self, PastStart};
use crate::model::cluster::secret::SecretError;
use crate::model::ids::{JobName, TaskId};
use crate::model::jobs::job::{Callback, Job, PendingChange, Run, RunState, StopReason, Trigger};
use crate::model::jobs::job_policies::{Overlap, RunOn};
use crate::model::tasks::task::Task;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command, JobChange, JobEntry, NotifierConflict};
use itertools::Itertools;
use std::collections::BTreeSet;

mod set;

pub use crate::decide::job_graph::parents_of;
pub use set::{plan_removals, plan_set};

/// What happens to the jobs that depend on a removed job without parents. (If the removed job has parents, its dependents
/// always get these parents instead.)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Children {
    /// The removal is rejected if there are any.
    Refuse,
    /// They get the schedule of the removed job instead of their parents, as in Chronos.
    Inherit,
    /// They keep their other parents. The removal is rejected if one has no others.
    Detach,
}

/// Why a change is not possible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JobChangeError {
    /// The job does not exist.
    #[error("job '{0}' does not exist")]
    Unknown(JobName),
    /// The cluster has its maximum number of jobs.
    #[error("there are {0} jobs already, the most this cluster may have")]
    TooMany(usize),
    /// A job would depend on itself, directly or through others.
    #[error("the job would wait for itself: {}", path(.0))]
    Cycle(Vec<JobName>),
    /// These parents do not exist.
    #[error("unknown parents: {}", list(.0))]
    UnknownParents(Vec<JobName>),
    /// The job names secrets that it cannot have.
    #[error("the job names secrets that do not exist, or that cannot be variables")]
    Secrets(Vec<SecretError>),
    /// A notifier runs the job that is to be removed, or the change closes a cycle of notifying jobs.
    #[error(transparent)]
    Notifier(NotifierConflict),
    /// Other jobs depend on the one to be removed.
    #[error("jobs depend on '{parent}': {}", list(.children))]
    HasChildren {
        /// The job to be removed.
        parent: JobName,
        /// The jobs that depend on it.
        children: Vec<JobName>,
    },
    /// Other jobs depend only on the one to be removed.
    #[error("jobs depend on '{parent}' alone: {}", list(.children))]
    OnlyParent {
        /// The job to be removed.
        parent: JobName,
        /// The jobs that have no other parent.
        children: Vec<JobName>,
    },
}

fn list(names: &[JobName]) -> String {
    names.iter().map(JobName::as_str).collect_vec().join(", ")
}

fn path(names: &[JobName]) -> String {
    names.iter().map(JobName::as_str).collect_vec().join(" after ")
}

/// Rules for new and updated definitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefinitionRules {
    /// Maximum number of jobs in the cluster.
    pub jobs_max: usize,
    /// What a job with a new schedule does if the start of that schedule has passed.
    pub past_start: PastStart,
    /// Whether a new job may name parents that do not exist yet, so that clients can create jobs in any order. The job waits
    /// for them. An update may never add such parents.
    pub may_precede_parents: bool,
}

impl DefinitionRules {
    /// The rules of Chronos.
    pub fn chronos(jobs_max: usize) -> Self {
        Self { jobs_max, past_start: PastStart::Runs, may_precede_parents: true }
    }
}

/// Plans the creation or update of a job.
///
/// # Errors
/// Why it is not possible.
pub fn plan_put(state: &ClusterState, mut job: Job, rules: DefinitionRules, now: Timestamp) -> Result<Command, JobChangeError> {
    let before = state.jobs.get(&job.name);
    if before.is_none() && state.jobs.len() >= rules.jobs_max {
        return Err(JobChangeError::TooMany(state.jobs.len()));
    }
    if matches!(job.trigger, Trigger::Parents(_))
        && let Some(cycle) = cycles(state, std::slice::from_ref(&job)).first()
    {
        return Err(JobChangeError::Cycle(cycle.iter().copied().cloned().collect()));
    }
    if before.is_some() || !rules.may_precede_parents {
        let old_parents = before.map(|before| parents_of(&before.job)).unwrap_or_default();
        let unknown: Vec<JobName> =
            unknown_parents(state, &job).filter(|parent| !old_parents.contains(parent)).cloned().collect_vec();
        if !unknown.is_empty() {
            return Err(JobChangeError::UnknownParents(unknown));
        }
    }
    fill_in(state, &mut job)?;
    let mut command = define(before, job, rules.past_start, version(state, now), now);
    // To enable or disable a job is no edit that replaces its pending definition.
    if let Command::PutJob { job, pending, .. } = &mut command
        && let Some(before) = before.filter(|before| before.record.pending.is_some() && !before.record.is_held())
        && before.job == (Job { disabled: before.job.disabled, changed_at: before.job.changed_at, ..Job::clone(job) })
    {
        *pending = Some(PendingChange::Keep);
    }
    check_notifiers(state, command)
}

fn check_notifiers(state: &ClusterState, command: Command) -> Result<Command, JobChangeError> {
    let conflict = state.notifier_conflicts(command.members()).into_iter().next();
    conflict.map_or(Ok(command), |conflict| Err(JobChangeError::Notifier(conflict)))
}

/// Adds what a definition does not say: the versions of its secrets, and the store paths of files that the job has already.
fn fill_in(state: &ClusterState, job: &mut Job) -> Result<(), JobChangeError> {
    if !job.options.files.is_empty() {
        job.options.keep_store_paths(state.jobs.get(&job.name).into_iter().map(|entry| &*entry.job.options));
    }
    if job.options.secrets().next().is_none() {
        return Ok(());
    }
    let errors = state.fill_in_secrets(&mut job.options);
    if errors.is_empty() { Ok(()) } else { Err(JobChangeError::Secrets(errors)) }
}

fn define(before: Option<&JobEntry>, mut job: Job, past_start: PastStart, changed_at: Timestamp, now: Timestamp) -> Command {
    let (next, remaining) = runs::redefine(before.filter(|entry| !entry.record.is_held()), &mut job, past_start, now);
    job.changed_at = changed_at;
    let based_on = before.map(|entry| entry.job.changed_at);
    Command::PutJob { job: Box::new(job), next, remaining, based_on, ownership: None, pending: None, at: now }
}

/// Plans the removal of a job.
///
/// # Errors
/// Why it is not possible.
pub fn plan_remove(
    state: &ClusterState,
    name: &JobName,
    children: Children,
    now: Timestamp,
) -> Result<Command, JobChangeError> {
    let entry = state.jobs.get(name).ok_or_else(|| JobChangeError::Unknown(name.clone()))?;
    let dependents: Vec<&JobEntry> = state.children_of(name).filter_map(|child| state.jobs.get(child)).collect_vec();
    let names = |entries: &[&JobEntry]| entries.iter().map(|entry| entry.job.name.clone()).collect();
    let others = |child: &JobEntry| -> BTreeSet<JobName> {
        parents_of(&child.job).into_iter().filter(|parent| *parent != name).cloned().collect()
    };
    let trigger_of = |child: &JobEntry| match (&entry.job.trigger, children) {
        // It handles the failures of the removed job, so it must not run in its place.
        _ if child.job.policies.run_on == RunOn::Failure => Trigger::Parents(others(child)),
        (Trigger::Parents(parents), _) => Trigger::Parents(parents.union(&others(child)).cloned().collect()),
        (schedule @ Trigger::Schedule(_), Children::Inherit) => schedule.clone(),
        (Trigger::Schedule(_), Children::Detach | Children::Refuse) => Trigger::Parents(others(child)),
    };
    if parents_of(&entry.job).is_empty() && !dependents.is_empty() {
        let without_parents: Vec<&JobEntry> = dependents.iter().copied().filter(|child| others(child).is_empty()).collect_vec();
        match children {
            Children::Refuse => return Err(JobChangeError::HasChildren { parent: name.clone(), children: names(&dependents) }),
            Children::Detach if !without_parents.is_empty() => {
                return Err(JobChangeError::OnlyParent { parent: name.clone(), children: names(&without_parents) });
            }
            Children::Detach | Children::Inherit => {}
        }
    }
    let changed_at = version(state, now);
    let change = |child: &&JobEntry| {
        let mut job = Job { trigger: trigger_of(child), changed_at, ..child.job.clone() };
        drop_policies_of_parents(&mut job);
        if let Trigger::Schedule(_) = job.trigger {
            job.policies.more_schedules.clone_from(&entry.job.policies.more_schedules);
        }
        let (next, remaining) = match &job.trigger {
            Trigger::Schedule(_) => (entry.record.next, entry.record.remaining),
            Trigger::Parents(_) => (None, None),
        };
        JobChange { job, next, remaining, based_on: child.job.changed_at }
    };
    let children = dependents.iter().map(change).collect();
    check_notifiers(state, Command::RemoveJob { name: name.clone(), children, owner: None, at: now })
}

/// Resets the policies that a job cannot have if it has lost its last parent.
pub(super) fn drop_policies_of_parents(job: &mut Job) {
    if parents_of(job).is_empty() {
        job.policies.run_on = RunOn::default();
    }
    if job.is_on_request() {
        job.policies.overlap = Overlap::default();
    }
}

/// Plans to kill the tasks of a job, and its runs that wait for a callback. Queued runs stay in the queue.
///
/// # Errors
/// [`JobChangeError::Unknown`] if the job does not exist.
pub fn plan_kill(state: &ClusterState, name: &JobName, why: &str, now: Timestamp) -> Result<Vec<Command>, JobChangeError> {
    if !state.jobs.contains_key(name) {
        return Err(JobChangeError::Unknown(name.clone()));
    }
    // Runs that are killed for a drain would be repeated.
    let is_uncancelled = |task: &Task| task.kill.is_none() || task.is_drained();
    let tasks = state.tasks_of_job(name).filter(|task| is_uncancelled(task));
    let kill = |task: TaskId| Command::KillTask { task, why: why.to_owned(), at: now };
    // The process of an `async` run may succeed before the kill reaches it, and the run would then wait for its callback.
    let will_await = |run: &Run| matches!(run.state, RunState::Active { .. }) && run.callback == Some(Callback::Awaited);
    let awaiting = state.runs_of_job(name).filter(|run| (run.awaits_callback() || will_await(run)) && run.stopped.is_none());
    let stops = awaiting.map(|run| Command::StopRun { run: run.id.clone(), reason: StopReason::Requested, at: now });
    Ok(tasks.map(|task| kill(task.id.clone())).chain(stops).collect_vec())
}

/// The jobs that a job depends on and that do not exist.
pub fn unknown_parents<'a>(state: &ClusterState, job: &'a Job) -> impl Iterator<Item = &'a JobName> {
    parents_of(job).into_iter().filter(|parent| !state.jobs.contains_key(*parent))
}

fn version(state: &ClusterState, now: Timestamp) -> Timestamp {
    now.max(state.definitions_changed_at + Millis(1))
}
