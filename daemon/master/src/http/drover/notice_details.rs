//! What a message adds to a notice: the summary of `drover why`, and the last lines of the task's log.

use super::{logs, why};
use crate::delivery::{Details, LOG_LINES};
use crate::http::api::Api;
use drover_core::model::notice::{Cause, Notice, Subject};
use std::time::Duration;
use tokio::time::timeout;

/// A message does not wait longer for a node. After a change of the leader, the agent has to connect first.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Leaves out what cannot be found in time.
pub(crate) async fn notice_details(api: &Api, notice: &Notice) -> Details {
    let why = async {
        match &notice.subject {
            Subject::App(id) => why::app(api, id.as_str(), &[]).await.ok(),
            Subject::Job(name) => why::job(api, name.as_str(), &[]).await.ok(),
            Subject::Node(_) => None,
        }
    };
    let log = async {
        match (&notice.agent, &notice.task) {
            (Some(agent), Some(task)) => logs::last_lines(api, agent, task, LOG_LINES).await,
            _ => Vec::new(),
        }
    };
    let (why, log) = tokio::join!(timeout(TIMEOUT, why), timeout(TIMEOUT, log));
    let next = match (&notice.subject, notice.cause) {
        (Subject::Job(name), Cause::Failed) => api.read(|state| super::views::job_notes::rerun_command(state, name)),
        _ => None,
    };
    Details { why: why.ok().flatten().map(|why| why.summary), log: log.unwrap_or_default(), next }
}
