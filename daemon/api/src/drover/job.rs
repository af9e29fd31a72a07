//! Jobs in lists, and their runs.

use super::{ApiVersion, ExitStatus, ListCounts, Repair, RepairKind, TaskState, Time};
use drover_core::model::jobs::job;
use drover_core::model::tasks::{run_spec, task};
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Response of `GET /jobs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Jobs {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Jobs by name, unless the request has another order.
    pub jobs: Vec<Job>,
    /// Number of jobs.
    #[serde(flatten)]
    pub counts: ListCounts,
}

/// A job in short form. Its full definition has the format of Chronos (`GET /v1/scheduler/job/{name}`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Job {
    /// Job name.
    pub name: String,
    /// Status.
    #[serde(default)]
    pub state: JobState,
    /// What the job waits for (`waits for etl-load`), or why drover has disabled it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The job whose failure keeps this one from running: a parent, or a job before that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
    /// Time since when the job has failed or has been waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Schedule as its author wrote it; `None` for a dependent job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// All schedules, if there are several. `schedule` is the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<String>,
    /// Time zone of the schedule; `None` means UTC, or the zone in the schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Schedule or parents in words: `at 03:00 on Monday to Friday`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub meaning: String,
    /// Usual duration in milliseconds: the median of the successful runs in the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usual_ms: Option<u64>,
    /// Names of the parents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<String>,
    /// `failure` or `always`, unless the job runs after the success of its parents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_on: Option<String>,
    /// Parents that must still succeed before the next run; with `runOn` `always`, that must still finish.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<String>,
    /// Whether the schedule and the parents no longer start the job.
    #[serde(default)]
    pub disabled: bool,
    /// The next slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Time>,
    /// When the next slot is due, if `spread` delays it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_due: Option<Time>,
    /// The newest skipped slots, unless a later one has got a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<Skipped>,
    /// Remaining slots, including `next`; `None` means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u32>,
    /// The repair in progress that has the job in its chain, or else the last one that was requested for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<Repair>,
    /// The new definition that is not in effect yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<PendingDefinition>,
    /// Unfinished runs, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub live: Vec<Run>,
    /// The newest finished run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Run>,
    /// Number of successful runs.
    #[serde(default)]
    pub success_count: u64,
    /// Number of runs that failed after all retries.
    #[serde(default)]
    pub error_count: u64,
    /// Owner, if the job belongs to a set of files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// Person or team to contact about the job: `owner` in the definition.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub contact: String,
    /// `description` in the definition.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
}

/// A definition of a job that waits for the apps which the same apply has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct PendingDefinition {
    /// `waiting`, `ready` (it is about to take effect), or `stopped` (an app has failed or has another version, or the definition has
    /// become invalid).
    pub state: String,
    /// The state as a sentence about the job, with its reason.
    pub summary: String,
    /// All apps that it was made to wait for.
    pub apps: Vec<String>,
    /// When it was applied.
    pub since: Time,
    /// The paths of the fields that it changes. Empty for a new job.
    pub fields: Vec<String>,
}

/// Status of a job, the most urgent first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum JobState {
    /// The last run failed after all retries.
    Failed,
    /// The next run waits for a failed parent, for the previous run, or for a node with free resources.
    Waiting,
    /// A run is in progress.
    Running,
    /// No run has finished yet.
    Idle,
    /// The last run succeeded.
    Succeeded,
    /// Neither the schedule nor the parents start the job.
    Disabled,
    /// A status of a later version.
    #[default]
    #[serde(other)]
    Unknown,
}

impl JobState {
    /// Text in JSON and in the output of commands.
    pub fn label(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Idle => "idle",
            Self::Succeeded => "succeeded",
            Self::Disabled => "disabled",
            Self::Unknown => "unknown",
        }
    }
}

/// Response of `GET /jobs/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct JobDetail {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The job.
    pub job: Job,
    /// Runs, including unfinished ones, newest first.
    pub runs: Vec<Run>,
}

/// One execution of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Run id, `<job>@<slot in milliseconds since 1970>`.
    pub id: String,
    /// Job name.
    pub job: String,
    /// Slot of the run; after parents, that of the root of its chain; on request, the time of the request.
    pub slot: Time,
    /// Why the run was started.
    pub cause: Cause,
    /// Additional arguments of a manual run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// Number of the current attempt, from 0.
    pub attempt: u32,
    /// State of the run.
    pub state: RunState,
    /// Final task state of the last attempt; `finished` means success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<TaskState>,
    /// Task id of the current attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// Host name of the node of the last attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// When the run was queued.
    pub queued_at: Time,
    /// Earliest start of a queued run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Time>,
    /// When the last attempt was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the last attempt terminated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Exit status of the last attempt.
    #[serde(flatten)]
    pub exit: ExitStatus,
    /// Details about the result of the last attempt.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// What the container of the last terminated attempt got differently from what its image or its definition asks for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// How long after it was due its first attempt started, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_ms: Option<u64>,
    /// The attempts that have terminated: the first and the newest, up to 20. Only unfinished runs and the history have them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<Attempt>,
    /// What these attempts have used: the sums, and the highest peak of memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<RunUsage>,
    /// The kind of the repair that has started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<RepairKind>,
    /// The number of processed elements that its tasks have reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elements: Option<u64>,
    /// Whether its process has succeeded, and it waits for the callback of an `async` job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_callback: bool,
    /// With `everyNode`: the id of the first run of the same start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_run: Option<String>,
    /// With `everyNode`: whether a run of the same start has failed before this one finished. The last run of a start knows it of all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sibling_failed: bool,
}

/// An attempt of a run that has terminated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// Task id.
    pub task: String,
    /// Host name of its node.
    pub node: String,
    /// When it was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it terminated.
    pub ended_at: Time,
    /// Final task state; `finished` means success.
    pub result: TaskState,
    /// Exit status.
    #[serde(flatten)]
    pub exit: ExitStatus,
    /// Details about the result.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// What it has used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<RunUsage>,
}

/// What a run or an attempt has used. A value is missing if its node could not measure it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RunUsage {
    /// CPU time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_ms: Option<u64>,
    /// The most memory at one time, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_peak_bytes: Option<u64>,
    /// Bytes read from block devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub io_read_bytes: Option<u64>,
    /// Bytes written to block devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub io_write_bytes: Option<u64>,
}

impl RunUsage {
    /// The total of these attempts; `None` if nothing was measured.
    fn of(attempts: &[job::Attempt]) -> Option<Self> {
        let all = |value: fn(&task::Usage) -> Option<u64>| attempts.iter().filter_map(move |attempt| value(&attempt.usage));
        let total = Self {
            cpu_ms: all(|usage| usage.cpu_ms()).reduce(u64::saturating_add),
            memory_peak_bytes: all(|usage| usage.memory_peak_bytes).max(),
            io_read_bytes: all(|usage| usage.io_read_bytes).reduce(u64::saturating_add),
            io_write_bytes: all(|usage| usage.io_write_bytes).reduce(u64::saturating_add),
        };
        (total != Self::default()).then_some(total)
    }
}

impl From<&job::Attempt> for Attempt {
    fn from(attempt: &job::Attempt) -> Self {
        Self {
            task: attempt.task.to_string(),
            node: attempt.host.clone(),
            started_at: attempt.started_at.map(Time::from),
            ended_at: attempt.ended_at.into(),
            result: attempt.state.into(),
            exit: attempt.exit.into(),
            message: attempt.reason.clone(),
            usage: RunUsage::of(std::slice::from_ref(attempt)),
        }
    }
}

/// Consecutive slots that got no run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Skipped {
    /// The first slot.
    pub first: Time,
    /// The last slot.
    pub last: Time,
    /// Their number.
    pub count: u64,
    /// `missed`, `deadline`, `overlap` or `requested`.
    pub reason: String,
}

impl From<&job::Skipped> for Skipped {
    fn from(skipped: &job::Skipped) -> Self {
        let reason = match skipped.reason {
            job::SkipReason::Missed => "missed",
            job::SkipReason::Deadline => "deadline",
            job::SkipReason::Overlap => "overlap",
            job::SkipReason::Requested => "requested",
        };
        Self { first: skipped.first.into(), last: skipped.last.into(), count: skipped.count, reason: reason.to_owned() }
    }
}

/// Why a run was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Cause {
    /// By the schedule.
    Slot,
    /// By a request.
    Manual,
    /// By the success of its parents.
    Parents,
}

/// State of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RunState {
    /// Waits for a node, or for the time of its retry.
    Queued,
    /// An attempt has been launched, or waits for its callback.
    Active,
    /// An attempt has terminated, and the leader has not yet decided about a retry.
    Ending,
    /// Finished.
    Done,
}

impl From<&job::Run> for Run {
    fn from(run: &job::Run) -> Self {
        let cause = match run.cause {
            job::Cause::Slot => Cause::Slot,
            job::Cause::Manual => Cause::Manual,
            job::Cause::Parents => Cause::Parents,
        };
        let mut view = Self {
            id: run.id.to_string(),
            job: run.job.to_string(),
            slot: run.slot.into(),
            cause,
            arguments: run.arguments.clone(),
            attempt: run.attempt,
            state: RunState::Queued,
            result: None,
            task: None,
            node: run.host.clone(),
            queued_at: run.queued_at.into(),
            not_before: None,
            started_at: run.started_at.map(Time::from),
            ended_at: None,
            exit: run.exit.into(),
            message: run.message.clone(),
            notes: run.notes.clone(),
            late_ms: run.lateness().map(|late| late.0),
            attempts: run.attempts.iter().map(Attempt::from).collect_vec(),
            usage: RunUsage::of(&run.attempts),
            repair: run.repair.as_ref().map(|tag| tag.kind.into()),
            elements: run.elements,
            awaits_callback: run.awaits_callback(),
            first_run: run.siblings.as_ref().map(|siblings| siblings.first.to_string()),
            sibling_failed: run.siblings.as_ref().is_some_and(|siblings| siblings.worst == Some(job::RunResult::Failed)),
        };
        match &run.state {
            _ if view.awaits_callback => {
                (view.state, view.exit) = (RunState::Active, ExitStatus::default());
                view.task = Some(run_spec::task_id(run).to_string());
            }
            job::RunState::Queued { not_before } => view.not_before = Some((*not_before).into()),
            job::RunState::Active { task } => {
                view.state = RunState::Active;
                view.task = Some(task.to_string());
            }
            job::RunState::AttemptEnded { state, at } | job::RunState::Done { state, at } => {
                view.state = if run.is_live() { RunState::Ending } else { RunState::Done };
                view.result = Some((*state).into());
                view.ended_at = Some(run.ended_at.unwrap_or(*at).into());
            }
        }
        view
    }
}

/// Request for a manual run. An empty body means `{}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct RunRequest {
    /// Arguments to append to those of the job.
    pub arguments: Vec<String>,
}

/// Response to a request for a manual run, which is now queued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RunStarted {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// The new run.
    pub run: Run,
}
