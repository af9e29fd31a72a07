//! Jobs in the files of `drover apply`.

use super::definition::{Kind, read_in};
use super::error::{Error, ValidationErrors};
use crate::members::Search;
use crate::read::{Dialect, Reading};
use crate::template::network::NetworkMode;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::Job;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterVersion;
use serde_json::Value;
use std::collections::BTreeSet;

/// A job in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedJob {
    /// Job definition.
    pub job: Job,
    /// Whether the file sets `disabled`. If not, applying it keeps the current value.
    pub says_disabled: bool,
}

/// Reads the jobs of a `drover apply` request. Unknown members are errors. Returns the valid jobs, and all errors of the others
/// (`/jobs/1/schedule`).
pub fn read_applied(documents: &[Value], now: Timestamp) -> (Vec<AppliedJob>, ValidationErrors) {
    read_applied_for(documents, &|_| None, ClusterVersion::NEWEST, now)
}

/// As [`read_applied`], for a cluster of any version. `current` returns the existing job of a name.
pub fn read_applied_for<'a>(
    documents: &[Value],
    current: &dyn Fn(&str) -> Option<&'a Job>,
    version: ClusterVersion,
    now: Timestamp,
) -> (Vec<AppliedJob>, ValidationErrors) {
    let mut errors = ValidationErrors::default();
    let mut jobs = Vec::new();
    let mut names: BTreeSet<JobName> = BTreeSet::new();
    let mut search = Search::default();
    for (index, document) in documents.iter().enumerate() {
        if errors.is_full() {
            break;
        }
        let path = format!("/jobs/{index}");
        // Clients of Chronos send an empty list together with a schedule. An empty list alone is a job that only runs on
        // request. A job with neither member runs once, now, as in Chronos.
        let has_schedule = !document["schedule"].is_null() || !document["schedules"].is_null();
        let kind = match document.get("parents").and_then(Value::as_array) {
            Some(parents) if !parents.is_empty() => Kind::Dependent,
            Some(_) if !has_schedule => Kind::OnRequest,
            _ => Kind::Scheduled,
        };
        // A name may be a number.
        let before = document["name"].as_str().map_or_else(|| current(&document["name"].to_string()), current);
        let before = before.map(|job| NetworkMode::of(job.container.as_deref(), &job.options));
        let reading = Reading::own(Dialect::Chronos).for_version(version);
        let read = read_in(&reading, document, kind, before, now, &mut search);
        for unknown in search.ignored.drain(..) {
            errors.push(&format!("{path}{}", unknown.path), unknown.why());
        }
        match read {
            Ok(job) => {
                if !names.insert(job.name.clone()) {
                    errors.push(&format!("{path}/name"), "must not be in the list twice");
                }
                let says_disabled = document.get("disabled").is_some_and(|disabled| !disabled.is_null());
                jobs.push(AppliedJob { job, says_disabled });
            }
            Err(Error::Invalid(more)) => {
                more.iter().for_each(|(inner, why)| errors.push(format!("{path}{inner}").trim_end_matches('/'), why))
            }
            Err(other) => errors.push(&path, other.to_string()),
        }
    }
    (jobs, errors)
}
