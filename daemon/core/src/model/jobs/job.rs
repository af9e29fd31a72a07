//! Jobs: programs that run on a schedule or after other jobs, and their runs. The fields of a job are the supported part of
//! Chronos' job definition.

use crate::model::apps::app::Constraint;
use crate::model::apps::failures_by_agent::FailuresByAgent;
use crate::model::cluster::notifier::Notify;
use crate::model::cluster::ownership::Ownership;
use crate::model::ids::{AgentId, AppId, JobName, RunId, TaskId};
use crate::model::jobs::job_policies::{Policies, PoolId, RETRY_DELAY_MAX_DEFAULT, RunOn};
use crate::model::jobs::repair::RepairTag;
use crate::model::jobs::schedule::Schedule;
use crate::model::sparse::{Sparse, unset};
use crate::model::tasks::image::Container;
use crate::model::tasks::resources::{CustomResources, Scalars};
use crate::model::tasks::task::{Exit, Program, TaskState, Usage};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::backup::BackupPolicy;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A leader of 0.1.0 records a run up to this long before it is due.
pub(crate) const LEAD_MAX: Millis = Millis(500);

/// What starts a job's runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trigger {
    /// A schedule.
    Schedule(Schedule),
    /// Parents. The job starts when each of them has succeeded after both the last start of this job and that parent's own last
    /// start. Without parents, it only runs on request.
    Parents(BTreeSet<JobName>),
}

/// The definition of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Its name.
    pub name: JobName,
    /// When it runs.
    pub trigger: Trigger,
    /// What it runs.
    pub program: Program,
    /// The arguments of the definition, for the API. `program` already contains them, see
    /// [`with_arguments`](crate::model::tasks::run_spec::with_arguments).
    pub arguments: Vec<String>,
    /// Number of attempts after the first.
    pub retries: u32,
    /// Delay before a retry.
    pub retry_delay: Millis,
    /// A slot that is at most this late gets its own run; of later slots only the newest gets one. Zero means one run for all
    /// missed slots, as in Chronos 3.
    pub epsilon: Millis,
    /// Resources of each run.
    pub resources: Scalars,
    /// Whether it ignores its schedule or parents.
    pub disabled: bool,
    /// Whether runs may overlap.
    pub concurrent: bool,
    /// Whether a failed run counts as a success for dependent jobs.
    pub soft_error: bool,
    /// Whether its runs are launched before others.
    pub high_priority: bool,
    /// The user account; `None`: a dynamic user.
    pub user: Option<String>,
    /// The image in which the program runs; then `user` is one of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Box<Container>>,
    /// Environment variables. Built-in variables take precedence.
    pub env: BTreeMap<String, String>,
    /// Rules about the nodes that it may run on.
    pub constraints: Vec<Constraint>,
    /// A run that takes longer is killed.
    pub run_time_max: Option<Millis>,
    /// Requested unit properties, checked by [`crate::model::tasks::sandbox`].
    pub properties: BTreeMap<String, String>,
    /// Mail addresses, separated by commas: Chronos' `owner`. They get the job's notices if a notifier serves their
    /// domain. Not to be confused with [`JobRecord::ownership`].
    #[serde(rename = "owner")]
    pub contact: String,
    /// Only stored for the API.
    #[serde(rename = "owner_name")]
    pub contact_name: Box<str>,
    /// Only stored for the API.
    pub description: String,
    /// How long a run continues on a node that has lost contact with the masters, if the job is not `concurrent`; `None`:
    /// [`LEASE_DEFAULT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Millis>,
    /// Time between SIGTERM and SIGKILL; `None`: [`KILL_GRACE_DEFAULT`](crate::model::tasks::task::KILL_GRACE_DEFAULT).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill_grace: Option<Millis>,
    /// Which notifiers get its notices, and its watchdog.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub notify: Sparse<Notify>,
    /// How its volumes are backed up.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub backup: Sparse<BackupPolicy>,
    /// Newer fields that go to its tasks.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub options: Sparse<TaskOptions>,
    /// What happens to missed slots, overlapping runs and failures.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub policies: Sparse<Policies>,
    /// Time of the last change of the definition, which is also its version.
    pub changed_at: Timestamp,
}

impl Job {
    /// A job without resources and retries.
    pub fn new(name: JobName, trigger: Trigger, program: Program) -> Self {
        Self {
            name,
            trigger,
            program,
            arguments: Vec::new(),
            retries: 0,
            retry_delay: Millis(0),
            epsilon: Millis(0),
            resources: Scalars::default(),
            disabled: false,
            concurrent: false,
            soft_error: false,
            high_priority: false,
            user: None,
            container: None,
            env: BTreeMap::new(),
            constraints: Vec::new(),
            run_time_max: None,
            properties: BTreeMap::new(),
            contact: String::new(),
            contact_name: Box::default(),
            description: String::new(),
            lease: None,
            kill_grace: None,
            notify: Sparse::default(),
            backup: Sparse::default(),
            options: Sparse::default(),
            policies: Sparse::default(),
            changed_at: Timestamp(0),
        }
    }

    /// Whether it has neither a schedule nor parents.
    pub fn is_on_request(&self) -> bool {
        matches!(&self.trigger, Trigger::Parents(parents) if parents.is_empty())
    }

    /// Its pools, each with the number of active runs from which on its own runs wait.
    pub fn pools(&self) -> impl Iterator<Item = (PoolId, u32)> {
        let id = |name: &String| PoolId { group: self.options.group.clone(), name: name.clone() };
        self.policies.pools.iter().map(move |(name, size)| (id(name), *size))
    }

    /// The delay before a retry that follows this number of others.
    pub fn retry_delay_after(&self, retries: u32) -> Millis {
        let Some(factor) = self.policies.retry_backoff_milli.filter(|factor| *factor > 1000) else { return self.retry_delay };
        let longest = self.policies.retry_delay_max.unwrap_or(RETRY_DELAY_MAX_DEFAULT).max(self.retry_delay);
        let delay = self.retry_delay.0 as f64 * (f64::from(factor) / 1000.0).powf(f64::from(retries)).min(f64::MAX);
        Millis(delay.round() as u64).min(longest)
    }

    /// Whether a shell runs its command.
    pub fn is_shell(&self) -> bool {
        match &self.program {
            Program::Shell(_) => true,
            // A program without a shell has at most one word more than `arguments`, a shell command has four more.
            Program::Argv(words) => words.len() > self.arguments.len() + 1,
        }
    }
}

/// The state of a job, without its definition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// The next slot; `None` if the schedule is exhausted or the job has none.
    pub next: Option<Timestamp>,
    /// Number of slots left, including `next`; `None`: no limit.
    pub remaining: Option<u32>,
    /// The newest slot that a run was started for.
    #[serde(default)]
    pub last_slot: Option<Timestamp>,
    /// The newest slots of its current schedules that were skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_skipped: Option<Box<Skipped>>,
    /// When the job was created.
    #[serde(default)]
    pub created_at: Timestamp,
    /// Number of successes of each parent since the last start of this job and of that parent. With another
    /// [`RunOn`], the results count that the job follows.
    #[serde(rename = "edges")]
    pub parent_successes: BTreeMap<JobName, u32>,
    /// The slot of the last run that was counted for each parent. With [`RunOn::Failure`], also of one that has not failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parent_slots: Sparse<BTreeMap<JobName, Timestamp>>,
    /// Number of successful runs.
    pub success_count: u64,
    /// Number of failed runs.
    pub error_count: u64,
    /// Number of failed runs since the last success.
    pub errors_since_success: u64,
    /// How many of those do not count for `disableAfter`: the job was enabled after them, or they were repairs.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub errors_excused: u64,
    /// The number of consecutive failures for which `disableAfter` has disabled the job, while it is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled_after: Option<u64>,
    /// New runs get higher numbers in their ids than this, so that no id is used twice. Usually a run's number is its time, and `history`
    /// shows whether that number is taken. This field has the highest number of the runs for which `history` may be too short: the runs
    /// of a job with `everyNode`, a run whose number is later than its own time, and a run from the job's first hour that has left
    /// `history`, whose time returns if the clock is set back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_run_number: Option<i64>,
    /// With `missed = "all"` and `overlap = "skip"`: the slots up to this time were due together, and run one after another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog_until: Option<Timestamp>,
    /// Time of the last success.
    pub last_success: Option<Timestamp>,
    /// Time of the last failed run.
    pub last_error: Option<Timestamp>,
    /// The last finished runs, oldest first.
    pub history: FinishedRuns,
    /// The agents where attempts of its current definition have failed recently.
    #[serde(default, rename = "failed_on", skip_serializing_if = "FailuresByAgent::is_empty")]
    pub failures_by_agent: FailuresByAgent,
    /// Its owner, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ownership: Option<Ownership>,
    /// The definition that it gets when certain apps are up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<Arc<PendingJob>>,
}

impl JobRecord {
    /// Whether the job is only disabled because its first definition waits for apps.
    pub fn is_held(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.is_new)
    }

    /// The parents that still have to succeed before the next run.
    pub fn parents_awaited(&self) -> impl Iterator<Item = &JobName> {
        self.parent_successes.iter().filter(|(_, count)| **count == 0).map(|(parent, _)| parent)
    }

    /// Whether the results of its parents start a job that follows `run_on`.
    pub fn is_released(&self, run_on: RunOn) -> bool {
        let awaited = self.parents_awaited().count();
        awaited < self.parent_successes.len() && (awaited == 0 || run_on == RunOn::Failure)
    }

    /// The newest slot of the runs of parents that count now.
    pub fn slot_of_parents(&self) -> Option<Timestamp> {
        let counted = self.parent_successes.iter().filter(|(_, count)| **count > 0);
        counted.filter_map(|(parent, _)| self.parent_slots.get(parent)).max().copied()
    }

    /// The end of the first run that failed after the last success; `None` if none has failed since.
    pub fn failing_since(&self) -> Option<Timestamp> {
        if self.errors_since_success == 0 {
            return None;
        }
        self.failures_since_success().next().map(|(_, at)| at).or(self.last_error)
    }

    /// The runs in its history that have failed after its last success, each with its end, oldest first.
    pub(crate) fn failures_since_success(&self) -> impl Iterator<Item = (&Run, Timestamp)> {
        self.history.iter().filter_map(|run| match run.state {
            RunState::Done { state: TaskState::Finished | TaskState::Killed | TaskState::Dropped, .. } => None,
            RunState::Done { at, .. } if Some(at) > self.last_success => Some((run, at)),
            _ => None,
        })
    }

    /// The median duration of the successful runs in its history.
    pub fn usual_duration(&self) -> Option<Millis> {
        let mut spans: Vec<Millis> = self.history.iter().filter_map(Run::success_duration).collect_vec();
        spans.sort();
        let (low, high) = (spans.get(spans.len().checked_sub(1)? / 2)?, spans.get(spans.len() / 2)?);
        Some(Millis(low.0.midpoint(high.0)))
    }
}

/// Apps, each with the version that has introduced the awaited configuration.
pub type AwaitedApps = BTreeMap<AppId, Timestamp>;

/// A definition that waits for apps which the same apply has changed. [`crate::decide::pending_jobs`] has the rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingJob {
    /// The definition. Its secrets get their current versions when it takes effect.
    pub job: Job,
    /// What it waits for. The jobs that wait for the same get their definitions together.
    pub apps: AwaitedApps,
    /// When it was applied.
    pub since: Timestamp,
    /// Whether the job has had no other definition. Until then it has this one, but is disabled.
    pub is_new: bool,
    /// Whether it enables or disables the job. Otherwise the job keeps what it has by then.
    pub sets_disabled: bool,
    /// The principal that has applied it, for the history.
    pub by: Option<String>,
}

/// What a new definition of a job does if it does not simply take effect and drop the pending one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PendingChange {
    /// It takes effect, and the pending one stays.
    Keep,
    /// It becomes the pending one. Only its `notify` and the current values of secrets take effect immediately.
    Await(AwaitedApps),
}

/// A list of runs that its copies share. Each start and each end of a run copies the record of its job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FinishedRuns(Sparse<Vec<Arc<Run>>>);

unset!(BTreeMap<JobName, Timestamp>, Vec<Arc<Run>>);

impl FinishedRuns {
    /// The runs, oldest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Run> + ExactSizeIterator {
        self.0.iter().map(|run| &**run)
    }

    /// The newest run.
    pub fn last(&self) -> Option<&Run> {
        self.iter().next_back()
    }

    /// The number of runs.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no run.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends a run.
    pub fn push(&mut self, run: Run) {
        self.0.push(Arc::new(run));
    }

    /// Removes all but the newest `count` runs, and returns them.
    pub fn keep_newest(&mut self, count: usize) -> Vec<Arc<Run>> {
        let surplus = self.len().saturating_sub(count);
        // `drain` would copy a shared list.
        if surplus == 0 { Vec::new() } else { self.0.drain(..surplus).collect() }
    }
}

impl std::ops::Index<usize> for FinishedRuns {
    type Output = Run;

    fn index(&self, index: usize) -> &Run {
        &self.0[index]
    }
}

impl Extend<Run> for FinishedRuns {
    fn extend<I: IntoIterator<Item = Run>>(&mut self, runs: I) {
        runs.into_iter().for_each(|run| self.push(run));
    }
}

impl FromIterator<Run> for FinishedRuns {
    fn from_iter<I: IntoIterator<Item = Run>>(runs: I) -> Self {
        Self(Vec::from_iter(runs.into_iter().map(Arc::new)).into())
    }
}

/// Why a run was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    /// Its slot was due.
    Slot,
    /// A client or a notifier requested it.
    Manual,
    /// The job's parents had succeeded.
    Parents,
}

/// The state of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunState {
    /// Its next attempt is in the launch queue.
    Queued {
        /// Earliest launch.
        not_before: Timestamp,
    },
    /// An attempt has been launched.
    Active {
        /// Its task.
        task: TaskId,
    },
    /// An attempt has terminated. The leader has not decided yet whether to retry.
    AttemptEnded {
        /// The terminal state of its task.
        state: TaskState,
        /// When it was recorded.
        at: Timestamp,
    },
    /// It has succeeded, failed or been cancelled.
    Done {
        /// The terminal state of the last attempt.
        state: TaskState,
        /// When the run finished.
        at: Timestamp,
    },
}

/// One execution of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Its id.
    pub id: RunId,
    /// The job.
    pub job: JobName,
    /// Its slot, that of the root of its chain, or the time when it was requested.
    pub slot: Timestamp,
    /// When it was due, if not at its slot: because of `spread`, or because parents or a repair have started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Timestamp>,
    /// Why it was started.
    pub cause: Cause,
    /// Arguments of a run on request, which are appended to those of the job.
    pub arguments: Vec<String>,
    /// The variables with the notices for which a notifier has started it. They are removed when it finishes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Number of the current attempt, starting with 0.
    pub attempt: u32,
    /// How many of the attempts before the current one were never executed.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub unexecuted: u32,
    /// How many of its attempts, including the current one, were stopped for a change of a volume. Each gives it one more retry.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub interrupted: u32,
    /// The [notes of the start](crate::model::tasks::health::Health::start_notes) of its last attempt that has terminated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Its state.
    pub state: RunState,
    /// When it was added to the launch queue.
    pub queued_at: Timestamp,
    /// When its last attempt started to run, by the clock of its node.
    pub started_at: Option<Timestamp>,
    /// When the process of its last attempt exited, by the clock of its node. `None` for runs of the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// Host name of the node of its last attempt.
    pub host: Option<String>,
    /// Exit status of its last attempt.
    pub exit: Option<Exit>,
    /// Message about the termination of its last attempt.
    pub message: String,
    /// Its attempts that have terminated: the first, and the last ones up to [`ATTEMPTS_KEPT`]. Empty in [`JobRecord::history`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<Attempt>,
    /// The node that it belongs to, with `everyNode`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<AgentId>,
    /// What it shares with the runs of the same start on other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub siblings: Option<Siblings>,
    /// The repair that has started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<RepairTag>,
    /// The number of processed elements that its attempts have reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elements: Option<u64>,
    /// The callback of its current attempt, with `async`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback: Option<Callback>,
    /// Why it gets no further attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<StopReason>,
}

/// An attempt that has terminated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Its task.
    pub task: TaskId,
    /// Host name of its node.
    pub host: String,
    /// When it started to run, by the clock of its node.
    pub started_at: Option<Timestamp>,
    /// When it terminated.
    pub ended_at: Timestamp,
    /// Its terminal state.
    pub state: TaskState,
    /// Its exit status.
    pub exit: Option<Exit>,
    /// Message about its termination.
    pub reason: String,
    /// What it has used.
    pub usage: Usage,
}

/// The runs of one start of a job with `everyNode`. The last one that finishes counts for the job and its dependents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Siblings {
    /// The run that the start has made.
    pub first: RunId,
    /// The worst result of some that have finished. Each passes it on to one that has not.
    pub worst: Option<RunResult>,
}

/// What a finished run means for its job and the dependents. A later variant overrides an earlier one among [`Siblings`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunResult {
    /// Its node was lost before it was launched.
    Omitted,
    /// It has succeeded.
    Succeeded,
    /// It was replaced, or removed from the queue.
    Withdrawn,
    /// It was killed on request.
    Killed,
    /// It has failed.
    Failed,
}

/// The callback of an attempt of an `async` job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Callback {
    /// It has not arrived.
    Awaited,
    /// It has arrived with this status; 0 is success.
    Code(i32),
}

/// What is reported about an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AttemptReport {
    /// The work of an `async` job is complete.
    Ended {
        /// Its status; 0 is success.
        code: i32,
    },
    /// It has made progress.
    Progress {
        /// The number of elements since its last report.
        elements: u64,
    },
    /// The leader has waited for the callback until `maxCompletionTime`.
    TimedOut,
}

/// Why a run gets no further attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StopReason {
    /// A newer start replaces it.
    Replaced,
    /// It was not launched before its `startDeadline`.
    Deadline,
    /// Its node is lost, removed or cordoned.
    NodeLost,
    /// It did not fit on its node in time.
    NodeFull,
    /// A client has killed it while it had no task.
    Requested,
}

impl StopReason {
    /// The reason as a sentence about the run.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Replaced => "a newer run has replaced it",
            Self::Deadline => "it was not launched before its startDeadline",
            Self::NodeLost => "its node is lost or cordoned",
            Self::NodeFull => "it did not fit on its node in time",
            Self::Requested => "a client has killed it",
        }
    }
}

/// Consecutive slots of a job that get no run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skipped {
    /// The job.
    pub job: JobName,
    /// The first slot.
    pub first: Timestamp,
    /// The last slot.
    pub last: Timestamp,
    /// Their number.
    pub count: u64,
    /// The reason.
    pub reason: SkipReason,
}

/// Why slots get no run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SkipReason {
    /// They were more than `epsilon` late.
    Missed,
    /// Their `startDeadline` had passed.
    Deadline,
    /// Another run was unfinished.
    Overlap,
    /// A client requested it.
    Requested,
}

impl Run {
    /// A run that is added to the launch queue now.
    pub fn new(job: &JobName, id: RunId, slot: Timestamp, cause: Cause, now: Timestamp) -> Self {
        Self {
            id,
            job: job.clone(),
            slot,
            cause,
            arguments: Vec::new(),
            env: BTreeMap::new(),
            attempt: 0,
            unexecuted: 0,
            interrupted: 0,
            notes: Vec::new(),
            state: RunState::Queued { not_before: now },
            queued_at: now,
            started_at: None,
            ended_at: None,
            host: None,
            exit: None,
            message: String::new(),
            due_at: None,
            attempts: Vec::new(),
            node: None,
            siblings: None,
            repair: None,
            elements: None,
            callback: None,
            stopped: None,
        }
    }

    /// Whether it is not finished.
    pub fn is_live(&self) -> bool {
        !matches!(self.state, RunState::Done { .. })
    }

    /// Whether its last attempt has succeeded and it is to be finished.
    pub fn has_succeeded(&self) -> bool {
        matches!(self.state, RunState::AttemptEnded { state: TaskState::Finished, .. }) && !self.awaits_callback()
    }

    /// Whether the process of its attempt has succeeded, and only the callback is missing.
    pub fn awaits_callback(&self) -> bool {
        matches!(self.state, RunState::AttemptEnded { state: TaskState::Finished, .. })
            && self.callback == Some(Callback::Awaited)
    }

    /// Whether its slot is also reported as [`Skipped`].
    pub fn is_skipped(&self) -> bool {
        self.stopped == Some(StopReason::Deadline) && self.node.is_none()
    }

    /// When it was due.
    pub fn due(&self) -> Timestamp {
        self.due_at.unwrap_or(self.slot)
    }

    /// How long after it was due it started to run; `None` if it has not, or if it was retried and has no `attempts`.
    pub fn lateness(&self) -> Option<Millis> {
        let first = self.attempts.iter().find_map(|attempt| attempt.started_at);
        let started_at = first.or(self.started_at.filter(|_| self.attempt == 0 || !self.attempts.is_empty()))?;
        Some(started_at.since(self.due()))
    }

    /// Records an attempt. To be called after `state`, `exit` and `message` have been set for its termination.
    pub fn end_attempt(&mut self, mut attempt: Attempt) {
        attempt.reason.truncate(attempt.reason.floor_char_boundary(REASON_BYTES_MAX));
        // Its process has exited before the agent saw it run.
        if attempt.started_at.is_none() && attempt.exit.is_some() {
            attempt.started_at = Some(attempt.ended_at);
            self.started_at = attempt.started_at;
        }
        if self.attempts.len() >= ATTEMPTS_KEPT {
            self.attempts.remove(1);
        }
        self.attempts.push(attempt);
        self.heed_callback();
    }

    /// Makes an attempt whose process has succeeded fail, if its callback has reported a failure.
    pub(crate) fn heed_callback(&mut self) {
        if let Some(Callback::Code(code)) = self.callback
            && code != 0
        {
            self.overrule_success(TaskState::Failed, Some(Exit::Code(code)), &format!("its callback has the status {code}"));
        }
    }

    /// Gives another result to an attempt whose process has succeeded.
    pub(crate) fn overrule_success(&mut self, state: TaskState, exit: Option<Exit>, reason: &str) {
        let RunState::AttemptEnded { state: TaskState::Finished, at } = self.state else { return };
        (self.state, self.exit, self.message) = (RunState::AttemptEnded { state, at }, exit, reason.to_owned());
        if let Some(attempt) = self.attempts.last_mut() {
            (attempt.state, attempt.exit, attempt.reason) = (state, exit, reason.to_owned());
        }
    }

    /// Duration of the last attempt, if it succeeded.
    fn success_duration(&self) -> Option<Millis> {
        match self.state {
            RunState::Done { state: TaskState::Finished, at } => Some(self.ended_at.unwrap_or(at).since(self.started_at?)),
            _ => None,
        }
    }
}

/// Most [`Run::attempts`].
pub const ATTEMPTS_KEPT: usize = 20;

/// Longest [`Attempt::reason`], in bytes.
const REASON_BYTES_MAX: usize = 300;

/// Default of [`Job::retry_delay`] (Chronos' `--failure_retry`).
pub const RETRY_DELAY_DEFAULT: Millis = Millis::from_secs(60);

/// Default of [`Job::retries`].
pub const RETRIES_DEFAULT: u32 = 2;

/// Default of [`Job::lease`]. Longer than a restart of all masters takes, so that an upgrade kills no run. Not much longer,
/// because the next run waits for it after a node has been lost.
pub const LEASE_DEFAULT: Millis = Millis::from_secs(300);

/// Minimum of [`Job::lease`]: a change of the leader must not kill runs.
pub const LEASE_MIN: Millis = Millis::from_secs(10);

/// Default of [`Job::epsilon`] (Chronos' `--task_epsilon`).
pub const EPSILON_DEFAULT: Millis = Millis::from_secs(60);

/// Default of [`Job::resources`], as in Chronos.
pub const JOB_RESOURCES_DEFAULT: Scalars =
    Scalars { cpus_milli: 100, mem_bytes: 128 << 20, disk_bytes: 256 << 20, gpus: 0, custom: CustomResources::NONE };

#[cfg(test)]
mod tests {
    use super::*;

    /// A run from `from` to `to`.
    fn ended(state: TaskState, from: i64, to: i64) -> Run {
        let job = JobName::parse("etl").unwrap();
        let run = Run::new(&job, RunId::of(&job, from), Timestamp(from), Cause::Slot, Timestamp(from));
        Run { state: RunState::Done { state, at: Timestamp(to) }, started_at: Some(Timestamp(from)), ..run }
    }

    #[test]
    fn an_attempt_that_exits_before_it_is_seen_running_has_a_lateness() {
        for (exit, expect) in [(Some(Exit::Code(0)), Some(Millis(30))), (None, None)] {
            let (mut run, state) = (Run { started_at: None, ..ended(TaskState::Finished, 1000, 1030) }, TaskState::Finished);
            let (task, host, reason, usage) = (TaskId::new("etl"), String::new(), String::new(), Usage::default());
            run.end_attempt(Attempt { task, host, started_at: None, ended_at: Timestamp(1030), state, exit, reason, usage });
            assert_eq!((run.lateness(), run.started_at.is_some()), (expect, expect.is_some()));
        }
    }

    #[test]
    fn the_usual_duration_is_the_median_of_the_successes() {
        use TaskState::{Failed, Finished};
        for (history, expect) in [
            (vec![], None),
            (vec![(Failed, 7)], None),
            (vec![(Finished, 5)], Some(5)),
            (vec![(Finished, 900), (Failed, 1), (Finished, 5), (Finished, 7)], Some(7)),
            (vec![(Finished, 8), (Finished, 4)], Some(6)),
        ] {
            let record = JobRecord {
                history: history.iter().map(|(state, span)| ended(*state, 1000, 1000 + span)).collect(),
                ..JobRecord::default()
            };
            assert_eq!(record.usual_duration(), expect.map(Millis), "{history:?}");
        }
    }

    #[test]
    fn a_job_has_been_failing_since_the_first_failure_after_its_last_success() {
        use TaskState::{Failed, Finished, Killed};
        let record = |errors_since_success, last_success, history: &[(TaskState, i64)]| JobRecord {
            errors_since_success,
            last_success: Some(Timestamp(last_success)),
            last_error: Some(Timestamp(99)),
            history: history.iter().map(|(state, at)| ended(*state, 0, *at)).collect(),
            ..JobRecord::default()
        };
        for (record, expect) in [
            (record(0, 20, &[(Failed, 10), (Finished, 20)]), None),
            (record(2, 20, &[(Failed, 10), (Finished, 20), (Killed, 25), (Failed, 30), (Failed, 40)]), Some(30)),
            // Manually marked as successful after the first failure.
            (record(1, 35, &[(Failed, 30), (Failed, 40)]), Some(40)),
            // The history no longer contains the runs.
            (record(1, 20, &[]), Some(99)),
        ] {
            assert_eq!(record.failing_since(), expect.map(Timestamp), "{record:?}");
        }
    }
}
