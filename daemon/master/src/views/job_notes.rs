//! What the policies and repairs of a job have done, in the words that `why`, the list of jobs and the warnings share.

use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Job, Run, SkipReason, Skipped};
use drover_core::model::jobs::job_policies::{Missed, RunOn};
use drover_core::model::jobs::repair::{Repair, RepairEnd};
use drover_core::requests::job_change::parents_of;
use drover_core::state::{ClusterState, JobEntry};

/// The command that continues the chain of a failed job. `None` if it is in no chain.
pub(crate) fn rerun_command(state: &ClusterState, name: &JobName) -> Option<String> {
    let job = &state.jobs.get(name)?.job;
    let follows = |job: &Job| job.policies.run_on == RunOn::Success && !parents_of(job).is_empty();
    let mut children = state.children_of(name).filter_map(|child| state.jobs.get(child));
    let is_in_chain = follows(job) || (!job.soft_error && children.any(|child| follows(&child.job)));
    is_in_chain.then(|| format!("drover jobs rerun {name}"))
}

/// `disabled after 3 failed runs in a row`.
pub(crate) fn disabled_after(entry: &JobEntry) -> Option<String> {
    Some(match entry.record.disabled_after.filter(|_| entry.job.disabled)? {
        1 => "disabled after a failed run".to_owned(),
        count => format!("disabled after {count} failed runs in a row"),
    })
}

/// The newest skipped slots, unless a later slot has got a run.
pub(crate) fn skipped(entry: &JobEntry) -> Option<&Skipped> {
    entry.record.last_skipped.as_deref().filter(|skipped| entry.record.last_slot.is_none_or(|slot| slot <= skipped.last))
}

/// Whether the slots were lost, and not skipped on request or as a matter of course.
pub(super) fn is_lost(job: &Job, skipped: &Skipped) -> bool {
    match skipped.reason {
        SkipReason::Deadline => true,
        SkipReason::Missed => job.policies.missed != Missed::Latest,
        SkipReason::Overlap | SkipReason::Requested => false,
    }
}

/// `the slot 2024-05-01T12:00:00.000Z was skipped on request`.
pub(crate) fn describe_skipped(Skipped { first, last, count, reason, .. }: &Skipped) -> String {
    let reason = match reason {
        SkipReason::Missed => "for being more than `epsilon` late",
        SkipReason::Deadline => "after `startDeadline`",
        SkipReason::Overlap => "because another run was not over",
        SkipReason::Requested => "on request",
    };
    match count {
        1 => format!("the slot {first} was skipped {reason}"),
        _ => format!("{count} slots from {first} to {last} were skipped {reason}"),
    }
}

/// The job at which a repair has stopped, while that has not succeeded since.
pub(super) fn stopped_at<'a>(state: &ClusterState, repair: &'a Repair) -> Option<&'a JobName> {
    let (RepairEnd::Failed(job), at) = repair.end.as_ref()? else { return None };
    state.jobs.get(job)?.record.last_success.is_none_or(|success| success < *at).then_some(job)
}

/// The repairs with a job in their chain that are in progress, or have stopped at a job that still fails.
pub(crate) fn repairs<'a>(state: &'a ClusterState, job: &'a JobName) -> impl Iterator<Item = String> {
    let of_job = state.repairs.values().filter(move |repair| repair.chain.contains_key(job));
    let open = of_job.filter(move |repair| repair.end.is_none() || stopped_at(state, repair).is_some());
    open.map(move |repair| drover_api::drover::Repair::new(state, repair).summary)
}

/// How the last attempt of a run has ended, with the notes of its start.
pub(crate) fn result_of(run: &Run) -> String {
    run.notes.iter().fold(run.message.clone(), |text, note| format!("{text}; at its start: {note}"))
}
