//! What a message adds to a notice: the summary of `drover why`, and the last lines of the task's log.

use super::{logs, why};
use crate::http::api::Api;
use crate::work::delivery::{Details, LOG_LINES};
use drover_core::decide::alarms;
use drover_core::model::apps::rehearsal_path::is_copy;
use drover_core::model::cluster::notice::{Cause, Notice, Subject};
use drover_core::model::ids::AgentId;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::time::Duration;
use tokio::time::timeout;

/// A message does not wait longer for a node. After a change of the leader, the agent has to connect first.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Leaves out what cannot be found in time.
pub(crate) async fn notice_details(api: &Api, notice: &Notice) -> Details {
    let why = async {
        match &notice.subject {
            Subject::App(id) => why::app(api, id.as_str(), &[]).await.ok().map(|why| why.summary),
            Subject::Job(name) => why::job(api, name.as_str(), &[]).await.ok().map(|why| why.summary),
            Subject::Node(_) => api.read(|state| down_with(state, notice.agent.as_ref()?)),
            Subject::Cluster => None,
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
        (Subject::Job(name), Cause::Failed) => api.read(|state| crate::views::job_notes::rerun_command(state, name)),
        _ => None,
    };
    Details { why: why.ok().flatten(), log: log.unwrap_or_default(), next, ..Details::default() }
}

/// The apps that are down and have a volume on a node. Their own notices only follow after `notifyAfter`.
fn down_with(state: &ClusterState, agent: &AgentId) -> Option<String> {
    let owners = state.volumes.values().filter(|volume| volume.agent == *agent).map(|volume| volume.owner.as_str());
    let owners = owners.filter(|id| !is_copy(id));
    let down =
        owners.sorted().dedup().filter(|id| state.apps.get(*id).is_some_and(|record| alarms::is_down(state, &record.app)));
    Some(down.map(|id| format!("{id} is down")).join(", ")).filter(|text| !text.is_empty())
}
