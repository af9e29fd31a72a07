//! Reruns, skips and backfills of jobs, and the cancellation of a repair. A plan reads the history from disk, so it is made on a
//! blocking thread.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use bytes::Bytes;
use drover_api::drover::{self as api, ApiVersion, ValidationError};
use drover_consensus::ProposeError;
use drover_core::decide::runs::{self, SkipError};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::repair::{RepairChange, RepairKind, RepairSlot, Step};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::access;
use drover_core::requests::repair_plan::{self, PlanError, Request, Results};
use drover_core::state::{ClusterState, Command, Rejection};
use drover_history::{ALL_TIMES, Outcome, Reader};
use hyper::StatusCode;
use itertools::Itertools;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Number of plans for one request, if the state changes before their command is applied.
const ATTEMPTS: usize = 5;

/// What a request is planned on.
pub(super) struct Input<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) history: &'a Reader,
    pub(super) name: &'a str,
    pub(super) body: &'a [u8],
    pub(super) now: Timestamp,
}

/// The command of a request, and the response once it is applied.
pub(super) struct Planned<T> {
    pub(super) command: Option<Command>,
    is_dry_run: bool,
    response: T,
}

/// Plans a request and proposes its command. A dry run only checks that the caller may do that.
pub(super) async fn carry_out<T: Send + 'static>(
    api: &Arc<Api>,
    caller: &Caller,
    name: &str,
    body: &Bytes,
    plan: fn(&Input<'_>) -> Result<Planned<T>, ProblemResponse>,
) -> Result<T, ProblemResponse> {
    let mut more_attempts = 1..ATTEMPTS;
    loop {
        let (shared, grant, name, body) = (Arc::clone(api), caller.grant.clone(), name.to_owned(), body.clone());
        let planning = tokio::task::spawn_blocking(move || {
            let history = shared.history.reader();
            shared.read(|state| {
                ProposeError::require(state.version, Feature::Repairs)?;
                let planned = plan(&Input { state, history: &history, name: &name, body: &body, now: clock::now() })?;
                access::check_all(&grant, &planned.command, state).map_err(ProposeError::Forbidden)?;
                Ok::<_, ProblemResponse>(planned)
            })
        });
        let Planned { command, is_dry_run, response } = planning.await.expect("plans do not panic")?;
        let Some(command) = command.filter(|_| !is_dry_run) else { return Ok(response) };
        match api.propose(caller, command).await {
            Ok(_) => return Ok(response),
            Err(ProposeError::Rejected(Rejection::Stale(_))) if more_attempts.next().is_some() => {}
            Err(error) => return Err(error.into()),
        }
    }
}

pub(super) fn rerun(input: &Input<'_>) -> Result<Planned<api::RepairPlan>, ProblemResponse> {
    let request: api::RerunRequest = if input.body.is_empty() { api::RerunRequest::default() } else { parse(input.body)? };
    let job = input.job()?;
    let times = input.optional_times(&job, "/slot", request.slot.as_deref())?;
    input.repair(&Request { kind: RepairKind::Rerun, job, times, only: request.only, all: false }, request.dry_run)
}

pub(super) fn backfill(input: &Input<'_>) -> Result<Planned<api::RepairPlan>, ProblemResponse> {
    let request: api::BackfillRequest = parse(input.body)?;
    let job = input.job()?;
    let times = match (input.times(&job, "/from", &request.from), input.times(&job, "/to", &request.to)) {
        (Ok(from), Ok(to)) if from.start() <= to.end() => *from.start()..=*to.end(),
        (Ok(_), Ok(_)) => return Err(invalid("/to", "is before `from`; swap them")),
        (from, to) => return Err(ProblemResponse::invalid(from.err().into_iter().chain(to.err()).collect_vec())),
    };
    let api::BackfillRequest { only, all, dry_run, .. } = request;
    input.repair(&Request { kind: RepairKind::Backfill, job, times: Some(times), only, all }, dry_run)
}

pub(super) fn skip(input: &Input<'_>) -> Result<Planned<api::SkipResult>, ProblemResponse> {
    let request: api::SkipRequest = if input.body.is_empty() { api::SkipRequest::default() } else { parse(input.body)? };
    let job = input.job()?;
    let mut response = api::SkipResult { job: job.to_string(), ..api::SkipResult::default() };
    let command = match &request {
        api::SkipRequest { failed: true, until: Some(_), .. } => {
            return Err(invalid("/until", "is for future slots; with `failed`, name the failed one in `slot`"));
        }
        api::SkipRequest { failed: false, slot: Some(_), .. } => {
            return Err(invalid("/slot", "needs `failed`; to skip future slots, name the last one in `until`"));
        }
        api::SkipRequest { failed: true, slot, .. } => {
            let times = input.optional_times(&job, "/slot", slot.as_deref())?;
            let planned =
                input.repair(&Request { kind: RepairKind::Skip, job, times, only: false, all: false }, request.dry_run)?;
            response.plan = Some(planned.response);
            planned.command
        }
        api::SkipRequest { until, .. } => {
            let until = input.optional_times(&job, "/until", until.as_deref())?.map(|times| *times.end());
            let command = runs::skip_next(input.state, &job, until, input.now).map_err(|error| {
                let reason = match error {
                    SkipError::NoneUntil { next } => {
                        format!("{error}; its next one is {}", local_time(next, &input.zone(&job)))
                    }
                    _ => error.to_string(),
                };
                ProblemResponse::conflict(format!("no slot of {job} can be skipped")).because(reason)
            })?;
            if let Command::SkipSlots { skipped, next, .. } = &command {
                (response.first, response.last) = (Some(skipped.first.into()), Some(skipped.last.into()));
                (response.count, response.next) = (skipped.count, next.map(Into::into));
            }
            Some(command)
        }
    };
    Ok(Planned { command, is_dry_run: request.dry_run, response })
}

pub(super) fn cancel(input: &Input<'_>) -> Result<Planned<api::RepairCancelled>, ProblemResponse> {
    let job = input.job()?;
    let none =
        || ProblemResponse::conflict(format!("no repair of {job} is in progress")).remedy(format!("drover jobs show {job}"));
    let tag = input.state.repair_of(&job).ok_or_else(none)?.tag.clone();
    let command = Command::ChangeRepair { change: Box::new(RepairChange::Cancel { tag: tag.clone() }), at: input.now };
    let mut after = input.state.clone();
    after.apply(&command).result.map_err(ProposeError::Rejected)?;
    let repair = api::Repair::new(&after, &after.repairs[&tag.job]);
    Ok(Planned {
        command: Some(command),
        is_dry_run: false,
        response: api::RepairCancelled { api_version: ApiVersion, repair },
    })
}

impl Input<'_> {
    fn job(&self) -> Result<JobName, ProblemResponse> {
        let job = JobName::parse(self.name).ok().filter(|job| self.state.jobs.contains_key(job));
        job.ok_or_else(|| ProblemResponse::not_found(format!("job {}", self.name)).remedy("drover jobs list"))
    }

    fn repair(&self, request: &Request, is_dry_run: bool) -> Result<Planned<api::RepairPlan>, ProblemResponse> {
        let planned = self.results(request).and_then(|results| repair_plan::plan(self.state, request, results, self.now));
        if request.times.is_some() && !request.all && self.history.has_failed() {
            let problem = ProblemResponse::conflict("the history cannot be read, so slots that have succeeded would run again");
            return Err(problem.remedy("see the log of the leader, and try again"));
        }
        let zone = self.zone(&request.job);
        let plan = planned.map_err(|error| refusal(request, &error, &zone))?;
        let describe = |slot: &RepairSlot| {
            let jobs = |steps: &[Step]| -> Vec<String> {
                let is_among = |job: &&JobName| slot.steps.get(*job).is_some_and(|step| steps.contains(step));
                plan.jobs.iter().filter(is_among).map(ToString::to_string).collect_vec()
            };
            api::PlannedSlot {
                slot: slot.at.into(),
                runs: jobs(&[Step::Started]),
                succeeded: jobs(&[Step::Succeeded]),
                deferred: jobs(&[Step::Deferred]),
                left_out: jobs(&[Step::LeftOut, Step::Tolerated]),
            }
        };
        let slots: Vec<api::PlannedSlot> = plan.slots.iter().map(describe).collect_vec();
        // A run finishes after its slot and the creation of its job.
        let created_at = plan.jobs.iter().filter_map(|job| self.state.jobs.get(job)).map(|entry| entry.record.created_at).min();
        let since = plan.slots.first().map(|slot| slot.at).max(created_at).filter(|_| !request.all && plan.repair.is_some());
        let response = api::RepairPlan {
            api_version: ApiVersion,
            job: request.job.to_string(),
            zone: zone.iana_name().unwrap_or("UTC").to_owned(),
            runs: slots.iter().map(|slot| slot.runs.len() as u64).sum(),
            slots,
            estimated_ms: plan.duration.map(|duration| duration.0),
            incomplete_until: since.and_then(|since| self.history.incomplete_until(since, self.now)),
            repair: plan.repair.as_ref().filter(|_| !is_dry_run).map(|repair| api::Repair::new(self.state, repair)),
        };
        let start = |repair| Command::ChangeRepair { change: Box::new(RepairChange::Start(repair)), at: self.now };
        Ok(Planned { command: plan.repair.map(start), is_dry_run, response })
    }

    /// What the history has about the jobs of a request.
    fn results(&self, request: &Request) -> Result<Results, PlanError> {
        let mut results = Results::default();
        for entry in repair_plan::relatives(self.state, request)?.iter().filter_map(|job| self.state.jobs.get(job)) {
            for row in self.history.rows(entry, ALL_TIMES) {
                let step = match row.outcome {
                    Outcome::Skipped => continue,
                    // It was removed from the queue, so an earlier result still holds.
                    Outcome::Cancelled if row.ran.is_none() => continue,
                    Outcome::Succeeded => Step::Succeeded,
                    Outcome::Failed => Step::Failed,
                    Outcome::Cancelled => Step::Cancelled,
                };
                results.add(&entry.job.name, row.slot, row.queued_at, Some(row.at), step);
            }
        }
        Ok(results)
    }

    /// The zone of the schedule that a job has or follows.
    fn zone(&self, job: &JobName) -> TimeZone {
        let roots = repair_plan::scheduled_roots(self.state, job);
        roots.first().and_then(|root| root.job.schedules().next()?.zone.time_zone()).unwrap_or(TimeZone::UTC)
    }

    fn times(&self, job: &JobName, path: &str, text: &str) -> Result<RangeInclusive<Timestamp>, ValidationError> {
        let message =
            "must be a date or a time, such as 2026-12-24, \"2026-12-24 02:30\", 2026-12-24T01:30:00Z, -3d or yesterday";
        read_times(text.trim(), &self.zone(job), self.now)
            .ok_or_else(|| ValidationError { path: path.into(), message: message.into() })
    }

    fn optional_times(
        &self,
        job: &JobName,
        path: &str,
        text: Option<&str>,
    ) -> Result<Option<RangeInclusive<Timestamp>>, ProblemResponse> {
        text.map(|text| self.times(job, path, text)).transpose().map_err(|error| ProblemResponse::invalid(vec![error]))
    }
}

/// The times that a text stands for: a whole day for a date, and a whole second for a time without a fraction.
fn read_times(text: &str, zone: &TimeZone, now: Timestamp) -> Option<RangeInclusive<Timestamp>> {
    let instant = |local: DateTime| Some(Timestamp(zone.to_timestamp(local).ok()?.as_millisecond()));
    let today = zone.to_datetime(now.to_jiff()).date();
    let day = match text {
        "now" => return Some(now..=now),
        "yesterday" => today.yesterday().ok()?,
        "today" => today,
        "tomorrow" => today.tomorrow().ok()?,
        _ if text.starts_with('-') => {
            today.checked_add(jiff::Span::new().try_days(text.strip_suffix('d')?.parse::<i64>().ok()?).ok()?).ok()?
        }
        _ if text.contains([' ', 'T', 't']) => {
            let at = Timestamp::parse(text).or_else(|| instant(text.parse().ok()?))?;
            return Some(at..=at + Millis(if text.contains('.') { 0 } else { 999 }));
        }
        _ => text.parse::<Date>().ok()?,
    };
    Some(instant(day.into())?..=instant(day.tomorrow().ok()?.into())? - Millis(1))
}

/// A time as the client prints it.
fn local_time(at: Timestamp, zone: &TimeZone) -> String {
    at.to_jiff().to_zoned(zone.clone()).strftime("%a %Y-%m-%d %H:%M:%S %Z").to_string()
}

fn invalid(path: &str, message: &str) -> ProblemResponse {
    ProblemResponse::invalid(vec![ValidationError { path: path.into(), message: message.into() }])
}

fn refusal(request: &Request, error: &PlanError, zone: &TimeZone) -> ProblemResponse {
    let job = &request.job;
    let text = match error {
        PlanError::NoSlot(times) => {
            format!("no slot has been due from {} to {}", local_time(*times.start(), zone), local_time(*times.end(), zone))
        }
        _ => error.to_string(),
    };
    let too_large = || ProblemResponse::limit(StatusCode::UNPROCESSABLE_ENTITY, &text);
    let remedy = match error {
        PlanError::UnknownJob(_) => return ProblemResponse::not_found(format!("job {job}")),
        PlanError::TooManySlots { last_allowed, .. } => {
            return too_large().remedy(format!("divide it into several backfills; the first has --to {last_allowed}"));
        }
        PlanError::TooManyJobs => return too_large().remedy("repair its jobs one by one, with --only"),
        PlanError::InProgress(tag) => format!("wait for it, or: drover jobs cancel-repair {}", tag.job),
        PlanError::NoFailure if request.kind == RepairKind::Rerun => {
            format!("drover jobs rerun {job} --slot TIME   # for a slot that was missed")
        }
        PlanError::NoFailure | PlanError::NoSlot(_) => format!("drover jobs history {job}"),
        PlanError::NothingBehind | PlanError::NoSchedule => format!("drover jobs graph {job}"),
        PlanError::SeveralSlots(first, _) => format!("name one of them: --slot {first}"),
    };
    ProblemResponse::conflict(format!("{job}: {text}")).remedy(remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::jobs::job::{Job, Trigger};
    use drover_core::model::tasks::task::Program;
    use drover_core::requests::job_change::{DefinitionRules, plan_put};
    use jiff::tz::TimeZoneDatabase;

    fn state_with_daily_job() -> (ClusterState, Timestamp) {
        let now = Timestamp::parse("2026-12-27T12:00:00Z").unwrap();
        let schedule = drover_core::model::jobs::schedule::parse("30 2 * * *", "Europe/Berlin", now).unwrap();
        let job = Job::new(JobName::parse("etl").unwrap(), Trigger::Schedule(schedule), Program::Shell("true".into()));
        let mut state = ClusterState::at_newest_version();
        let command = plan_put(&state, job, DefinitionRules::chronos(10), now).unwrap();
        state.apply(&command).result.unwrap();
        (state, now + Millis(1000))
    }

    #[test]
    fn a_backfill_says_that_the_history_is_incomplete() {
        let (state, now) = state_with_daily_job();
        for (all, expect) in [(false, Some(now.into())), (true, None)] {
            let body = format!(r#"{{"from": "-3d", "to": "yesterday", "all": {all}}}"#);
            let input = Input { state: &state, history: &Reader::default(), name: "etl", body: body.as_bytes(), now };
            let plan = backfill(&input).ok().unwrap().response;
            assert_eq!((plan.runs, plan.incomplete_until), (3, expect));
        }
    }

    #[test]
    fn a_refused_skip_names_the_next_slot_in_the_zone_of_the_job() {
        let (state, now) = state_with_daily_job();
        let input = Input { state: &state, history: &Reader::default(), name: "etl", body: br#"{"until": "today"}"#, now };
        let problem = format!("{:?}", skip(&input).err().unwrap());
        assert!(problem.contains("its next one is Mon 2026-12-28 02:30:00 CET"), "{problem}");
    }

    #[test]
    fn a_date_is_a_day_in_the_zone_of_the_job() {
        let berlin = TimeZoneDatabase::bundled().get("Europe/Berlin").unwrap();
        let at = |text: &str| Timestamp::parse(text).unwrap();
        for (text, expect) in [
            ("2026-12-24", Some(("2026-12-23T23:00:00Z", "2026-12-24T22:59:59.999Z"))),
            // A day of 23 hours.
            ("2026-03-29", Some(("2026-03-28T23:00:00Z", "2026-03-29T21:59:59.999Z"))),
            // It is already the 28th in Berlin.
            ("yesterday", Some(("2026-12-26T23:00:00Z", "2026-12-27T22:59:59.999Z"))),
            ("2026-12-24 02:30", Some(("2026-12-24T01:30:00Z", "2026-12-24T01:30:00.999Z"))),
            ("2026-12-24T02:30:00Z", Some(("2026-12-24T02:30:00Z", "2026-12-24T02:30:00.999Z"))),
            ("2026-12-24T02:30:00.250+02:00", Some(("2026-12-24T00:30:00.250Z", "2026-12-24T00:30:00.250Z"))),
            ("-3d", Some(("2026-12-24T23:00:00Z", "2026-12-25T22:59:59.999Z"))),
            ("-3", None),
            ("2026-02-30", None),
            ("9999-12-31", None),
            ("last night", None),
            ("", None),
        ] {
            let expect = expect.map(|(first, last)| at(first)..=at(last));
            assert_eq!(read_times(text, &berlin, at("2026-12-27T23:30:00Z")), expect, "{text}");
        }
    }
}
