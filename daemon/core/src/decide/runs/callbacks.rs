//! What attempts report: the callback of an `async` job, and progress.

use crate::model::ids::TaskId;
use crate::model::jobs::job::{AttemptReport, Callback, Job, Run};
use crate::model::tasks::run_spec::task_id;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command};

/// Why a report is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The task is not the current attempt of an unfinished run.
    #[error("no unfinished attempt has this task; use the id in $mesos_task_id")]
    Unknown,
    /// The attempt waits for no callback.
    #[error("the task waits for no callback; set `async` in its job")]
    NotAsync,
    /// An earlier callback had this status.
    #[error("the task has already had a callback with the status {0}")]
    Contradicts(i32),
}

/// The command that records a report. `None` for a callback that is repeated, also shortly after its run has finished.
///
/// # Errors
/// The attempt does not accept it.
pub fn report(
    state: &ClusterState,
    task: &TaskId,
    report: AttemptReport,
    now: Timestamp,
) -> Result<Option<Command>, ReportError> {
    let command = Command::ReportAttempt { task: task.clone(), report, at: now };
    let current = state.run_of_task(task);
    let AttemptReport::Ended { code } = report else { return current.map(|_| Some(command)).ok_or(ReportError::Unknown) };
    let finished = || state.jobs.get(&task.run()?.job()?)?.record.history.iter().find(|run| task_id(run) == *task);
    match current.or_else(finished).ok_or(ReportError::Unknown)?.callback {
        None => Err(ReportError::NotAsync),
        Some(Callback::Awaited) => current.map(|_| Some(command)).ok_or(ReportError::Unknown),
        Some(Callback::Code(earlier)) if earlier == code => Ok(None),
        Some(Callback::Code(earlier)) => Err(ReportError::Contradicts(earlier)),
    }
}

/// Until when an attempt waits for its callback, if its process has exited `at` this time. The time of the process counts for
/// `maxCompletionTime` too.
pub(super) fn deadline(job: &Job, run: &Run, at: Timestamp) -> Option<Timestamp> {
    // Only the difference of two times of a node is comparable with the leader's clock.
    let used = run.ended_at.zip(run.started_at).map_or(Millis(0), |(ended_at, started_at)| ended_at.since(started_at));
    Some(at + job.run_time_max? - used)
}
