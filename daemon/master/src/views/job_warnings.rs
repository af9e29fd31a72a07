//! Warnings about jobs that cannot run, and about what the policies and repairs of jobs have done.

use super::closest_match::way_out_of;
use super::job_notes;
use super::problem_list::{Kind, Problems, warning};
use super::words::sentence;
use drover_api::drover::{Repair, Severity, SubjectKind, Warning};
use drover_core::decide::pending_jobs::{self, Status};
use drover_core::model::jobs::job::{Job, RunState};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::state::{ClusterState, VolumeWait};
use itertools::Itertools;

/// A run without `maxCompletionTime` leads to a warning if it has waited this long for its callback.
const CALLBACK_WARNING: Millis = Millis::from_secs(3600);

pub(super) fn add(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    let about = |name: &str, severity, message| warning(SubjectKind::Job, name, severity, message);
    add_stopped_definitions(state, now, problems);
    let disabled = state.jobs.values().filter_map(|entry| Some((entry, job_notes::disabled_after(entry)?)));
    problems.add(Kind::JobFailed, disabled.collect_vec(), |(entry, disabled)| {
        let name = entry.job.name.as_str();
        Some(Warning {
            since: entry.record.last_error.map(Into::into),
            because: entry.record.history.last().map(|run| sentence(&run.message)).filter(|text| !text.is_empty()),
            next: Some("It only runs on request until it is enabled.".to_owned()),
            remedy: Some(format!("drover jobs enable {name}")),
            ..about(name, Severity::Error, format!("{name} is {disabled}"))
        })
    });
    let enabled = state.jobs.values().filter(|entry| !entry.job.disabled);
    let blocked = enabled.clone().filter_map(|entry| Some((entry.job.name.as_str(), obstacle(state, &entry.job)?)));
    problems.add(Kind::JobBlocked, blocked.collect_vec(), |(name, wait)| {
        Some(Warning {
            because: Some(sentence(&wait.to_string())),
            next: way_out_of(&wait),
            remedy: Some("drover volumes list".to_owned()),
            ..about(name, Severity::Error, format!("{name} cannot run"))
        })
    });
    let lost = enabled.filter_map(|entry| job_notes::skipped(entry).filter(|skipped| job_notes::is_lost(&entry.job, skipped)));
    problems.add(Kind::JobSkipped, lost.collect_vec(), |skipped| {
        let name = skipped.job.as_str();
        Some(Warning {
            since: Some(skipped.first.into()),
            because: Some(sentence(&job_notes::describe_skipped(skipped))),
            next: Some("A backfill runs skipped slots.".to_owned()),
            remedy: Some(format!("drover jobs backfill {name} --from {} --to {}", skipped.first, skipped.last)),
            ..about(name, Severity::Warning, format!("{name} did not start"))
        })
    });
    let stopped = state.repairs.values().filter_map(|repair| Some((repair, job_notes::stopped_at(state, repair)?)));
    problems.add(Kind::RepairStopped, stopped.collect_vec(), |(repair, failed)| {
        let name = repair.tag.job.as_str();
        Some(Warning {
            since: repair.end.as_ref().map(|(_, at)| (*at).into()),
            because: Some(sentence(&Repair::new(state, repair).summary)),
            remedy: Some(format!("drover jobs rerun {failed}")),
            ..about(name, Severity::Warning, format!("the repair of {name} has stopped"))
        })
    });
    let overdue = state.runs.values().filter(|run| run.awaits_callback()).filter_map(|run| {
        let RunState::AttemptEnded { at, .. } = run.state else { return None };
        (state.jobs.get(&run.job)?.job.run_time_max.is_none() && now.since(at) >= CALLBACK_WARNING).then_some((run, at))
    });
    problems.add(Kind::CallbackMissing, overdue.collect_vec(), |(run, at)| {
        let name = run.job.as_str();
        Some(Warning {
            since: Some(at.into()),
            next: Some("It waits without limit, because the job has no `maxCompletionTime`.".to_owned()),
            remedy: Some(format!("drover why job:{name}")),
            ..about(name, Severity::Warning, format!("{name} waits for its callback"))
        })
    });
}

/// What keeps each run of a job from its volumes until a node returns or an operator acts.
fn obstacle(state: &ClusterState, job: &Job) -> Option<VolumeWait> {
    let requests = Some(&job.options.volumes).filter(|requests| !requests.is_empty())?;
    let wait = state.volume_site(&VolumeOwner::of_job(job), requests, 0, &|_| true).wait?;
    // A job that restores the volume of an app is meant to run only while that is stopped. A new app has no volume yet.
    (wait.way_out().is_some() && !matches!(wait, VolumeWait::Wanted { .. } | VolumeWait::Missing { .. })).then_some(wait)
}

/// The jobs whose pending definition will not take effect by itself.
fn add_stopped_definitions(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    let all = state.jobs.values().filter_map(|entry| entry.record.pending.as_deref());
    let stopped = all.map(|it| (it, pending_jobs::status(state, it, now))).filter(|(_, it)| matches!(it, Status::Stopped(_)));
    problems.add(Kind::JobNotUpdated, stopped.collect_vec(), |(pending, status)| {
        let name = pending.job.name.as_str();
        Some(Warning {
            since: Some(pending.since.into()),
            because: Some(sentence(&status.summary(pending))),
            next: Some("That lasts until the job is applied again, changed or deleted.".to_owned()),
            remedy: Some(format!("drover jobs show {name}")),
            ..warning(SubjectKind::Job, name, Severity::Warning, format!("{name} has not got its new definition"))
        })
    });
}
