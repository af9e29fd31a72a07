//! `GET /drover/v1/schedule`: the meaning and the next slots of a job's schedule, or of a schedule that the client sends.

use crate::http::problem::ProblemResponse;
use drover_api::chronos::several_schedules;
use drover_api::drover::{self as api, ApiVersion, Upcoming, ValidationError};
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::{Job, Trigger};
use drover_core::model::jobs::job_policies::RunOn;
use drover_core::model::jobs::schedule::{self, Part, Schedule};
use drover_core::model::time::Timestamp;
use drover_core::requests::job_change::parents_of;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::iter::successors;

/// Default and maximum number of slots in the response.
const COUNT: usize = 5;
const COUNT_MAX: usize = 1000;

pub(super) fn upcoming(state: &ClusterState, query: &[(String, String)], now: Timestamp) -> Result<Upcoming, ProblemResponse> {
    let parameter = |name: &str| query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let count = match parameter("count").map(str::parse::<usize>) {
        None => COUNT,
        Some(Ok(count)) if count <= COUNT_MAX => count,
        Some(_) => return Err(ProblemResponse::bad_request(format!("count must be a number from 0 to {COUNT_MAX}"))),
    };
    match (parameter("job"), parameter("schedule")) {
        (Some(name), None) => {
            let found = JobName::parse(name).ok().and_then(|name| state.jobs.get(&name));
            let entry = found.ok_or_else(|| ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list"))?;
            Ok(upcoming_of_job(entry, count))
        }
        (None, Some(text)) => {
            let schedule = schedule::parse(text, parameter("zone").unwrap_or_default(), now).map_err(|errors| {
                let path = |part| if part == Part::Zone { "/zone" } else { "/schedule" };
                ProblemResponse::invalid(
                    errors.into_iter().map(|e| ValidationError { path: path(e.part).into(), message: e.reason }).collect_vec(),
                )
            })?;
            let slots = successors(schedule.slot_at_or_after(now), |slot| schedule.slot_after(*slot));
            Ok(Upcoming { next: first(slots, schedule.repeats(), count), ..meaning(&schedule) })
        }
        _ => Err(ProblemResponse::bad_request("give either a job or a schedule")),
    }
}

fn upcoming_of_job(entry: &JobEntry, count: usize) -> Upcoming {
    let JobEntry { job, record } = entry;
    let mut upcoming = job.schedules().next().map(meaning).unwrap_or_default();
    for remark in job.schedules().skip(1).flat_map(Schedule::remarks) {
        if !upcoming.remarks.contains(&remark) {
            upcoming.remarks.push(remark);
        }
    }
    if job.policies.spread.is_some() {
        upcoming.remarks.push(format!("`spread` delays each start by {:.1} s", job.start_delay().0 as f64 / 1000.0));
    }
    if job.disabled {
        upcoming.remarks.insert(0, "the job is disabled: it only runs manually".into());
    } else {
        let slots = successors(record.next, |slot| job.slot_after(*slot));
        upcoming.next = first(slots.map(|slot| job.due_at(slot)), record.remaining, count);
    }
    let schedules = several_schedules(job).into_iter().map(str::to_owned).collect_vec();
    Upcoming { job: Some(job.name.to_string()), meaning: in_words(job), schedules, ..upcoming }
}

/// Describes when a job runs.
pub(crate) fn in_words(job: &Job) -> String {
    let parents: Vec<&str> = parents_of(job).into_iter().map(JobName::as_str).collect_vec();
    let when = match (&job.trigger, job.policies.run_on) {
        (Trigger::Schedule(_), _) => job.schedules().map(Schedule::in_words).collect_vec().join(", and "),
        _ if parents.is_empty() => "only on request".to_owned(),
        (_, RunOn::Success) => format!("when {} succeeded since they last started", parents.join(" and ")),
        (_, RunOn::Failure) => format!("when {} failed", parents.join(" or ")),
        (_, RunOn::Always) => format!("when {} finished, with any result", parents.join(" and ")),
    };
    if job.policies.every_node { format!("{when}, on every node") } else { when }
}

fn meaning(schedule: &Schedule) -> Upcoming {
    Upcoming {
        api_version: ApiVersion,
        schedule: Some(schedule.text.clone()),
        meaning: schedule.in_words(),
        zone: Some(schedule.zone_in_words()),
        remarks: schedule.remarks(),
        ..Upcoming::default()
    }
}

/// The first `count` slots. `left` is how many the schedule still has; `None`: any number.
fn first(slots: impl Iterator<Item = Timestamp>, left: Option<u32>, count: usize) -> Vec<api::Time> {
    slots.take(left.map_or(count, |left| count.min(left as usize))).map(Into::into).collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::chronos::{Kind, read_job};
    use drover_core::requests::job_change::{DefinitionRules, plan_put};

    /// 2024-05-01T12:00:00Z, a Wednesday.
    const NOW: Timestamp = Timestamp(1_714_564_800_000);

    fn state() -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        for (kind, job) in [
            (
                Kind::Scheduled,
                r#"{"name": "cron", "command": "true", "schedule": "0 3 * * mon-fri", "scheduleTimeZone": "Europe/Berlin"}"#,
            ),
            (Kind::Scheduled, r#"{"name": "twice", "command": "true", "schedule": "R2/2024-06-01T00:00:00Z/P1D"}"#),
            (Kind::Scheduled, r#"{"name": "off", "command": "true", "schedule": "@daily", "disabled": true}"#),
            (Kind::Dependent, r#"{"name": "join", "command": "true", "parents": ["cron", "twice"]}"#),
        ] {
            let command = plan_put(
                &state,
                read_job(&serde_json::from_str(job).unwrap(), kind, NOW).unwrap(),
                DefinitionRules::chronos(10),
                NOW,
            )
            .unwrap();
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        state
    }

    fn request(query: &[(&str, &str)]) -> Result<Upcoming, ProblemResponse> {
        let query: Vec<(String, String)> = query.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        upcoming(&state(), &query, NOW)
    }

    #[test]
    fn jobs_and_schedules_have_a_meaning_and_next_slots() {
        for (query, meaning, zone, next) in [
            (
                vec![("job", "cron"), ("count", "3")],
                "at 03:00 on Monday to Friday",
                Some("Europe/Berlin"),
                vec!["02T01", "03T01", "06T01"],
            ),
            (vec![("job", "twice")], "2 times, every day from 2024-06-01 00:00:00 on", Some("UTC"), vec!["01T00", "02T00"]),
            (vec![("job", "off")], "at 00:00 every day", Some("UTC"), vec![]),
            (vec![("job", "join")], "when cron and twice succeeded since they last started", None, vec![]),
            (
                vec![("schedule", "0 3 * * *"), ("zone", "Asia/Tokyo"), ("count", "1")],
                "at 03:00 every day",
                Some("Asia/Tokyo"),
                vec!["01T18"],
            ),
            (
                vec![("schedule", "OnCalendar=Sat 04:00"), ("count", "2")],
                "at 04:00 on Saturday",
                Some("UTC"),
                vec!["04T04", "11T04"],
            ),
            (vec![("schedule", "R1//P")], "once, at 2024-05-01 12:00:00", Some("UTC"), vec!["01T12"]),
        ] {
            let response = request(&query).unwrap_or_else(|ProblemResponse { problem, .. }| panic!("{query:?}: {problem:?}"));
            let next_slots = serde_json::to_value(&response.next).unwrap();
            let next_slots: Vec<&str> = next_slots.as_array().unwrap().iter().map(|at| &at.as_str().unwrap()[8..13]).collect();
            assert_eq!((response.meaning.as_str(), response.zone.as_deref(), next_slots), (meaning, zone, next), "{query:?}");
        }
        assert_eq!(request(&[("job", "off")]).unwrap().remarks[0], "the job is disabled: it only runs manually");
    }

    #[test]
    fn the_next_times_are_those_of_all_schedules_with_the_spread() {
        let mut state = state();
        let job = serde_json::json!([{"name": "a", "cmd": "true", "schedule": ["0 13 * * *", "0 1 * * *"], "spread": "10min"}]);
        crate::http::drover::tests::apply(&mut state, job);
        let (upcoming, delay) = (upcoming_of_job(&state.jobs["a"], 3), state.jobs["a"].job.start_delay());
        assert_eq!(upcoming.meaning, "at 13:00 every day, and at 01:00 every day");
        assert_ne!(delay.0, 0);
        assert_eq!(upcoming.next, [1, 13, 25].map(|hours| api::Time::from(Timestamp(NOW.0 + hours * 3_600_000) + delay)));
    }

    #[test]
    fn invalid_requests() {
        for (query, status, errors) in [
            (vec![], 400, 0),
            (vec![("job", "nobody")], 404, 0),
            (vec![("job", "cron"), ("count", "many")], 400, 0),
            (vec![("schedule", "61 25 * * *"), ("zone", "Mars")], 422, 3),
        ] {
            let ProblemResponse { status: got, problem } = request(&query).expect_err("it is invalid");
            assert_eq!((got.as_u16(), problem.validation_errors.len()), (status, errors), "{query:?}: {problem:?}");
        }
    }
}
