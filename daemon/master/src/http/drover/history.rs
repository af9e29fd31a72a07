//! `GET /drover/v1/jobs/{name}/history` and `GET /drover/v1/changes`: their parameters. [`drover_history`] computes the responses.

use super::time_span;
use crate::clock;
use crate::http::api::Api;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{HISTORY_LIMIT_MAX, JobHistory, ValidationError};
use drover_core::model::time::Timestamp;
use drover_history::{ALL_TIMES, ChangeFilter, Cursor, Outcome, RunFilter};
use std::ops::Range;

const LIMIT_DEFAULT: usize = 100;
const BUCKETS_MAX: u64 = 1000;

/// The parameters of a request, and the errors in those that were read.
struct Parameters<'a> {
    query: &'a [(String, String)],
    errors: Vec<ValidationError>,
}

/// The history of a job. Blocks.
pub(super) fn of_job(api: &Api, name: &str, filter: &RunFilter) -> Result<JobHistory, ProblemResponse> {
    // The state first: the reader then has all runs that are finished in it.
    let (_, state) = api.consensus.copy();
    let missing = || ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list");
    let entry = state.jobs.get(name).ok_or_else(missing)?;
    Ok(api.history.reader().job_history(&state, entry, filter, clock::now()))
}

pub(super) fn run_filter(query: &[(String, String)], now: Timestamp) -> Result<RunFilter, ProblemResponse> {
    let mut parameters = Parameters { query, errors: Vec::new() };
    let (times, limit, before) = parameters.page();
    let outcome = |text: &str| Outcome::ALL.into_iter().find(|(name, _)| *name == text).map(|(_, outcome)| outcome);
    let outcomes = parameters.all("result", "must be succeeded, failed, cancelled or skipped", outcome);
    let step = |text: &str| time_span::parse(text).filter(|step| step.0 > 0);
    let buckets = parameters.all("step", "must be a time span such as 6h or 1d", step).pop().and_then(|step| {
        let end = if times.end == ALL_TIMES.end { now } else { times.end };
        let count = end.since(times.start).0.div_ceil(step.0).max(1);
        if times.start == ALL_TIMES.start {
            parameters.error("since", "is required with step");
        } else if count > BUCKETS_MAX {
            parameters.error("step", &format!("makes {count} buckets, and {BUCKETS_MAX} are allowed: use a longer one"));
        }
        Some((step, usize::try_from(count).ok()?))
    });
    let filter = RunFilter { times, outcomes, node: parameters.text("node"), limit, before, buckets };
    parameters.finish().map(|()| filter)
}

pub(super) fn change_filter(query: &[(String, String)]) -> Result<ChangeFilter, ProblemResponse> {
    let mut parameters = Parameters { query, errors: Vec::new() };
    let (times, limit, before) = parameters.page();
    let app = parameters.text("app").map(|app| format!("/{}", app.trim_matches('/')));
    let filter = ChangeFilter { times, app, job: parameters.text("job"), by: parameters.text("by"), limit, before };
    parameters.finish().map(|()| filter)
}

impl Parameters<'_> {
    /// The range of times, the limit and the cursor.
    fn page(&mut self) -> (Range<Timestamp>, usize, Option<Cursor>) {
        let mut time = |name: &str| self.all(name, "must be a time such as 2026-01-31T10:00:00Z", Timestamp::parse).pop();
        let times = time("since").unwrap_or(ALL_TIMES.start)..time("until").unwrap_or(ALL_TIMES.end);
        if times.is_empty() {
            self.error("until", "must be after since");
        }
        let limit = |text: &str| text.parse::<usize>().ok().filter(|limit| *limit <= HISTORY_LIMIT_MAX);
        let limit = self.all("limit", &format!("must be a number from 0 to {HISTORY_LIMIT_MAX}"), limit).pop();
        (times, limit.unwrap_or(LIMIT_DEFAULT), self.all("before", "must be `next` of a response", Cursor::parse).pop())
    }

    fn text(&mut self, name: &str) -> Option<String> {
        self.all(name, "must not be empty", |text| (!text.is_empty()).then(|| text.to_owned())).pop()
    }

    /// The values of a parameter. `rule` is the error if one is invalid.
    fn all<T>(&mut self, name: &str, rule: &str, parse: fn(&str) -> Option<T>) -> Vec<T> {
        let values: Option<Vec<T>> = self.query.iter().filter(|(key, _)| key == name).map(|(_, text)| parse(text)).collect();
        if values.is_none() {
            self.error(name, rule);
        }
        values.unwrap_or_default()
    }

    fn error(&mut self, name: &str, message: &str) {
        self.errors.push(ValidationError { path: format!("/query/{name}"), message: message.to_owned() });
    }

    fn finish(self) -> Result<(), ProblemResponse> {
        if self.errors.is_empty() { Ok(()) } else { Err(ProblemResponse::invalid(self.errors)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::time::Millis;

    fn read(query: &str) -> Result<RunFilter, Vec<String>> {
        let query: Vec<(String, String)> = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let filter = run_filter(&query, Timestamp::parse("2026-01-08T10:00:00Z").unwrap());
        filter.map_err(|error| error.problem.validation_errors.into_iter().map(|error| error.path).collect())
    }

    #[test]
    fn all_invalid_parameters_are_reported() {
        for (query, expect) in [
            (
                "since=monday&limit=1001&before=x&result=ok&step=0s&node=",
                vec!["since", "limit", "before", "result", "step", "node"],
            ),
            ("since=2026-01-02T00:00:00Z&until=2026-01-01T00:00:00Z", vec!["until"]),
            ("step=1d", vec!["since"]),
            ("since=2026-01-01T00:00:00Z&step=1s", vec!["step"]),
        ] {
            let expect: Vec<String> = expect.iter().map(|name| format!("/query/{name}")).collect();
            assert_eq!(read(query).unwrap_err(), expect, "{query}");
        }
    }

    #[test]
    fn the_last_bucket_contains_the_present() {
        assert_eq!(read("since=2026-01-01T00:00:00Z&step=1d").unwrap().buckets, Some((Millis::from_secs(86_400), 8)));
    }
}
