//! Reports what has become of the jobs whose new definitions wait for the apps of an apply.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use drover_api::drover::{Change, Job};
use drover_api::routes;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long the leader may take to define jobs whose apps are up, and how often the client asks.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Completes the `result` of the wait for the apps.
pub(crate) async fn report(
    context: &CommandContext,
    changes: &[Change],
    result: Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let names: BTreeSet<&String> = changes.iter().filter(|it| !it.waits_for.is_empty()).map(|it| &it.name).collect();
    if names.is_empty() || result.as_ref().is_err_and(|failure| failure.exit == Exit::Detached) {
        return result;
    }
    let read = poll(&context.screen, POLL_INTERVAL, async || {
        let mut jobs = context.client.read(routes::ListJobs::at()).await?.jobs;
        jobs.retain(|job| names.contains(&job.name));
        Ok(jobs.iter().all(|job| job.pending.as_ref().is_none_or(|pending| pending.state != "ready")).then_some(jobs))
    });
    let line = |job: &Job| match &job.pending {
        Some(pending) => format!("job {}: {}", job.name, pending.summary),
        None => format!("job {} has its new definition", job.name),
    };
    let lines: Vec<String> = match tokio::time::timeout(TIMEOUT, read).await {
        Ok(Ok(jobs)) => jobs.iter().map(line).collect(),
        _ => names.iter().map(|name| format!("job {name}: `drover jobs show {name}` says which definition it has")).collect(),
    };
    match result {
        Ok(exit) => {
            lines.iter().for_each(|line| context.screen.notice(line));
            Ok(exit)
        }
        Err(failure) => Err(lines.into_iter().fold(failure, Failure::because)),
    }
}
