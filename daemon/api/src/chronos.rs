//! The types of Chronos' HTTP API, version 3 (`/v1/scheduler`) and version 2 (`/scheduler`): job definitions, summaries,
//! statistics, the graph, and errors. drover is stricter than Chronos: it reports all errors of a job together, and rejects
//! settings that it does not support instead of ignoring them.
//!
//! drover shows `group`, `network`, `reachableFrom`, `taskKillGracePeriodSeconds`, `notify`, `notifyAfter`, `ping` and the policies, which only its own API changes.
//! It adds four members to a job: `unit`, properties of the systemd units that run it; `retryDelay`, the time before a
//! retry; `lease`, how long a run continues while its node has no contact with the masters; and `epsilon`, the lateness
//! allowed, which version 2 had. They are left out if they have their default value, so that a job looks as it does in Chronos.

mod applied;
mod attempt;
mod container;
pub(crate) mod definition;
mod error;
mod network;
pub(crate) mod policies;
mod report;
mod shown;
mod update;

#[cfg(test)]
mod tests;

pub use applied::{AppliedJob, read_applied, read_applied_for};
pub use attempt::{Callback, Progress};
pub use definition::{Kind, SCHEDULE_WHEN_MISSING, parse, read_job, read_job_with_search};
pub use error::{Error, ValidationErrors};
pub use policies::{run_on, several_schedules};
pub use report::{Durations, Leader, Percentile, Stat, graph_csv, graph_dot, metrics, percentile, stat, summary};
pub use shown::{JobView, Version, command, job, jobs, search};
pub use update::keep_own_members;

/// Whether a schedule would be valid, but names a day that never comes, such as 31 February.
pub fn never_comes(schedule: &str) -> bool {
    use drover_core::model::jobs::schedule::{Part, parse};
    let epoch = drover_core::model::time::Timestamp(0);
    parse(schedule, "", epoch).is_err_and(|errors| errors.iter().any(|error| error.part == Part::Days))
}
