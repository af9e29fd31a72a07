//! `GET /jobs` and `GET /jobs/NAME`: one job has its runs, too.

use super::job_notes;
use super::job_states::JobStates;
use crate::clock;
use crate::http::api::Api;
use crate::http::drover::schedule::in_words;
use crate::http::listing::{ListQuery, Listed, contains};
use crate::http::problem::ProblemResponse;
use drover_api::chronos::{self, Version, run_on, several_schedules};
use drover_api::drover::{ApiVersion, Job, JobDetail, Jobs, PendingDefinition, Repair, Run, changed_fields};
use drover_core::decide::pending_jobs::{self, Status};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{self, Trigger};
use drover_core::model::jobs::job_policies::RunOn;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::cmp::Ordering;

pub(crate) fn jobs(api: &Api, parameters: &[(String, String)]) -> Result<Jobs, ProblemResponse> {
    let query = ListQuery::read::<Row<'_>>(parameters)?;
    Ok(api.read(|state| list(state, &query, clock::now())))
}

fn list(state: &ClusterState, query: &ListQuery, now: Timestamp) -> Jobs {
    let states = JobStates::new(state, now);
    let rows = state.jobs.values().map(|entry| Row { entry, state: states.of(entry).label() });
    let (selected, counts) = query.select(rows);
    let jobs = selected.into_iter().map(|row| to_api(state, row.entry, &states)).collect_vec();
    Jobs { api_version: ApiVersion, jobs, counts }
}

/// A job in the list.
struct Row<'a> {
    entry: &'a JobEntry,
    state: &'static str,
}

impl Listed for Row<'_> {
    const STATES: &'static [&'static str] = &["failed", "waiting", "running", "idle", "succeeded", "disabled"];
    const ORDERS: &'static [&'static str] = &["next", "last", "usual"];

    fn state(&self) -> &'static str {
        self.state
    }

    fn name(&self) -> &str {
        self.entry.job.name.as_str()
    }

    fn matches(&self, search: &str) -> bool {
        [self.name(), &self.entry.job.contact].into_iter().any(|text| contains(text, search))
    }

    fn compare(&self, other: &Self, order: &str) -> Ordering {
        let (a, b) = (self.entry, other.entry);
        match order {
            // Jobs without a next slot are last.
            "next" => {
                let next = |entry: &JobEntry| entry.record.next.filter(|_| !entry.job.disabled).unwrap_or(Timestamp(i64::MAX));
                next(a).cmp(&next(b))
            }
            "usual" => a.record.usual_duration().cmp(&b.record.usual_duration()),
            _ => {
                let last = |entry: &JobEntry| entry.record.history.last().map(|run| run.queued_at);
                last(a).cmp(&last(b))
            }
        }
    }
}

pub(crate) fn job(api: &Api, name: &str) -> Result<JobDetail, ProblemResponse> {
    let missing = || ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list");
    let name = JobName::parse(name).map_err(|_| missing())?;
    api.read(|state| {
        let entry = state.jobs.get(&name)?;
        let job = to_api(state, entry, &JobStates::new(state, clock::now()));
        let terminated = entry.record.history.iter().map(Run::from);
        let mut runs: Vec<Run> = terminated.chain(job.live.iter().cloned()).collect_vec();
        runs.reverse();
        Some(JobDetail { api_version: ApiVersion, job, runs })
    })
    .ok_or_else(missing)
}

fn to_api(state: &ClusterState, entry: &JobEntry, states: &JobStates<'_>) -> Job {
    let JobEntry { job, record } = entry;
    let (mut schedule, mut zone, mut parents) = (None, None, Vec::new());
    match &job.trigger {
        Trigger::Schedule(trigger) => {
            schedule = Some(trigger.text.clone());
            zone = Some(trigger.zone.name().to_owned()).filter(|zone| !zone.is_empty());
        }
        Trigger::Parents(names) => parents = names.iter().map(ToString::to_string).collect_vec(),
    }
    let mut live: Vec<&job::Run> = states.live(&job.name).to_vec();
    live.sort_by_key(|run| run.slot);
    let (reason, since) = states.cause(state, entry);
    Job {
        name: job.name.to_string(),
        state: states.of(entry),
        reason,
        blocked_by: states.failed_ancestor(&job.name).map(ToString::to_string),
        since: since.map(Into::into),
        schedule,
        schedules: several_schedules(job).into_iter().map(str::to_owned).collect_vec(),
        zone,
        meaning: in_words(job),
        usual_ms: record.usual_duration().map(|usual| usual.0),
        parents,
        run_on: run_on(job).map(str::to_owned),
        waits_for: record
            .parents_awaited()
            .filter(|_| job.policies.run_on != RunOn::Failure)
            .map(ToString::to_string)
            .collect_vec(),
        disabled: job.disabled,
        next: record.next.map(Into::into),
        next_due: record.next.filter(|_| job.policies.spread.is_some()).map(|slot| job.due_at(slot).into()),
        skipped: job_notes::skipped(entry).map(Into::into),
        remaining: record.remaining,
        repair: Repair::of_job(state, &job.name),
        pending: pending(state, entry, states.now),
        live: live.into_iter().map(Run::from).collect_vec(),
        last: record.history.last().map(Run::from),
        success_count: record.success_count,
        error_count: record.error_count,
        owner: record.ownership.as_ref().map(|ownership| ownership.owner.to_string()),
        contact: job.contact.clone(),
        description: job.description.clone(),
    }
}

fn pending(state: &ClusterState, entry: &JobEntry, now: Timestamp) -> Option<PendingDefinition> {
    let pending = entry.record.pending.as_deref()?;
    let status = pending_jobs::status(state, pending, now);
    let definition = |job: &job::Job| {
        let disabled = job.disabled && pending.sets_disabled && !pending.is_new;
        let entry = JobEntry { job: job::Job { disabled, ..job.clone() }, record: entry.record.clone() };
        drover_core::model::json::to_value(&chronos::job(&entry, Version::Three))
    };
    let label = match status {
        Status::Waits(_) => "waiting",
        Status::Stopped(_) => "stopped",
        Status::Ready => "ready",
    };
    Some(PendingDefinition {
        state: label.to_owned(),
        summary: status.summary(pending),
        apps: pending.apps.keys().map(ToString::to_string).collect_vec(),
        since: pending.since.into(),
        fields: changed_fields(&definition(&entry.job), &definition(&pending.job)).into_iter().map(|it| it.path).collect_vec(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::drover::tests::{NOW, cluster, fail};

    #[test]
    fn failed_and_waiting_jobs_are_first_and_have_a_reason() {
        let mut state = cluster(&[("a", ""), ("etl", ""), ("mail", "report"), ("report", "etl,a"), ("z", "")]);
        let since = fail(&mut state, "etl");
        state.jobs.get_mut("z").unwrap().job.contact = "Etl-Team".into();
        let list = |query: &[(&str, &str)]| {
            let query: Vec<(String, String)> = query.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
            list(&state, &ListQuery::read::<Row<'_>>(&query).unwrap(), NOW)
        };
        let names = |jobs: &Jobs| jobs.jobs.iter().map(|job| job.name.clone()).collect::<Vec<_>>();
        let all = list(&[("limit", "9")]);
        assert_eq!(names(&all), ["etl", "mail", "report", "a", "z"]);
        let causes: Vec<_> = all.jobs.iter().map(|job| (job.reason.as_deref(), job.since)).collect();
        let since = Some(since.into());
        assert_eq!(causes[..3], [(None, since), (Some("waits for report"), since), (Some("waits for etl"), since)]);
        assert_eq!(causes[3], (None, None));
        assert_eq!(names(&list(&[("search", "ETL")])), ["etl", "z"]);
        assert_eq!(names(&list(&[("state", "waiting"), ("order", "-name")])), ["report", "mail"]);
        assert_eq!(names(&list(&[("order", "next")]))[3..], ["mail", "report"], "they have no schedule");
    }
}
