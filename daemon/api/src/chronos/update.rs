//! Rules for a job that replaces another one.

use super::definition::{Kind, read_job};
use super::error::Error;
use super::shown::{self, Version};
use crate::template::options;
use drover_core::job::Job;
use drover_core::state::JobEntry;
use drover_core::time::{Millis, Timestamp};
use serde_json::Value;

/// Completes a job that was `read` from a `document` in Chronos' API with what clients of Chronos do not know. The group and the time to
/// stop stay as they are in `before`, unless the document has them; `null` removes them. Constraints with operators that Chronos does
/// not have are accepted if the list is unchanged.
///
/// # Errors
/// The document has errors.
pub fn keep_own_members(
    read: Result<Job, Error>,
    document: &Value,
    kind: Kind,
    before: &JobEntry,
    now: Timestamp,
) -> Result<Job, Error> {
    let shown = || serde_json::to_value(shown::job(before, Version::Three)).expect("plain data encodes");
    let has_own_operator = before.job.constraints.iter().any(|constraint| constraint.operator.counts_tasks());
    let job = if has_own_operator && document["constraints"] == shown()["constraints"] {
        let mut document = document.clone();
        document["constraints"].take();
        Job { constraints: before.job.constraints.clone(), ..read_job(&document, kind, now)? }
    } else {
        read?
    };
    Ok(Job {
        kill_grace: if document.get("taskKillGracePeriodSeconds").is_some() { job.kill_grace } else { before.job.kill_grace },
        options: options::updated(job.options, &before.job.options, Some(document)),
        ..job
    })
}

/// Returns the member and the error if a job gets a time to stop above `max`, the limit of the cluster.
pub fn check_kill_grace(job: &Job, before: Option<&JobEntry>, max: Millis) -> Option<(&'static str, String)> {
    let is_new = before.is_none_or(|before| before.job.kill_grace != job.kill_grace);
    (is_new && job.kill_grace > Some(max))
        .then(|| ("/taskKillGracePeriodSeconds", format!("must be at most {}: [master.limits] kill_grace", max.0 / 1000)))
}
