//! When an agent that sends nothing is marked unreachable, and when its tasks are expunged. The times of last contact are only in
//! the leader's memory; the resulting commands are replicated. They are measured by the monotonic clock, so that no agent becomes
//! unreachable because the leader's time of day was changed.
//!
//! An agent that has announced that it stops gets more time ([`Agent::absence`]). A new leader starts this time again.

use crate::model::clock::Clock;
use crate::model::cluster::agent::Agent;
use crate::model::tasks::task::{Task, TaskState, Workload};
use crate::model::time::{Millis, Now, Timestamp};
use crate::state::{ClusterState, Command};
use std::time::Duration;

/// Time after which an attempt of a `concurrent` job on an unreachable agent is lost and retried on another one.
pub const RUN_UNREACHABLE_GRACE: Millis = Millis::from_secs(30);

/// When a task with a lease ([`TaskSpec::lease`](crate::model::tasks::task::TaskSpec)) is expunged; the runs of its job must not overlap. An
/// agent that has had no contact with a leader for the duration of the lease kills the task. The next run may only start after
/// this has certainly happened:
///
/// ```text
/// last contact                                                                            expunged
///     ├── the agent notices: 7 heartbeats ──┼── lease ──┼── SIGTERM to SIGKILL ──┼── slack ──┤
/// ```
/// The agent takes longest to notice if only its own messages are lost: the leader sends to it for four heartbeats, and the
/// agent waits for three more. `agent_timeout` is at least two heartbeats. When a machine is shut down, its tasks stop without
/// waiting for the lease.
fn leased_until(task: &Task, is_down: bool, last_contact: Duration, agent_timeout: Millis) -> Option<Duration> {
    let lease = task.spec.lease?.to_duration();
    let runs_for = if is_down { Duration::ZERO } else { agent_timeout.to_duration() * 7 / 2 + lease };
    Some(last_contact + runs_for + task.spec.kill_grace.to_duration() + LEASE_SLACK)
}

/// Reserve for clocks with different speeds, delayed messages, and a slow systemd.
const LEASE_SLACK: Duration = Duration::from_secs(5);

/// When an agent becomes unreachable unless it sends a message. `last_contact`: when this leader received the last one.
pub fn contact_deadline(agent: &Agent, last_contact: Duration, timeout: Millis) -> Duration {
    last_contact + agent.absence.to_duration() + timeout.to_duration()
}

/// How long a framework's task may be unreachable before it is expunged. As in Mesos, where masters forget an unreachable agent after this
/// time.
const FRAMEWORK_TASK_UNREACHABLE_MAX: Millis = Millis::from_secs(14 * 86_400);

/// When an unreachable task is expunged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expunge {
    /// Now, with this command.
    Now(Command),
    /// At this time, unless its agent has reconnected.
    At(Timestamp),
    /// Never. It waits for its agent.
    Never,
}

/// Decides about a task. One that is not unreachable is never expunged.
pub fn decide(
    state: &ClusterState,
    task: &Task,
    last_contact: Duration,
    timeout: Millis,
    now: Now,
    clock: Clock<'_>,
) -> Expunge {
    let Some(since) = task.unreachable_since.filter(|_| !state.holds_volume(task)) else { return Expunge::Never };
    let start = clock.start(task.id.as_str(), since);
    let agent = state.agents.get(&task.agent);
    let is_down = agent.is_some_and(Agent::is_down);
    let last_contact = last_contact + agent.map_or(Duration::ZERO, |agent| agent.absence.to_duration());
    // A lease is measured by the monotonic clock, here as on the agent.
    let lease_over = leased_until(task, is_down, last_contact, timeout).map(|due| now.after(due));
    // An operator has deleted or replaced its volumes, so its instance starts again on another node.
    let has_lost_volumes = !task.spec.options.volumes.is_empty();
    match lease_over.or_else(|| if is_down || has_lost_volumes { Some(start) } else { expunge_at(state, task, start) }) {
        Some(due) if due <= now.time => Expunge::Now(Command::ExpungeTask {
            task: task.id.clone(),
            state: if is_cancelled(task) { TaskState::Killed } else { TaskState::Lost },
            message: match is_down {
                true => format!("node {} stopped at {since}, and its tasks with it", task.host),
                false => format!("agent {} has not answered since {since}", task.host),
            },
            at: now.time,
        }),
        Some(due) => Expunge::At(due),
        None => Expunge::Never,
    }
}

/// Whether the task is an attempt of a run that was cancelled. Such a run is not retried.
fn is_cancelled(task: &Task) -> bool {
    task.kill.is_some() && !task.is_drained() && matches!(task.spec.workload, Workload::Run { .. })
}

fn expunge_at(state: &ClusterState, task: &Task, since: Timestamp) -> Option<Timestamp> {
    match &task.spec.workload {
        Workload::App { app, .. } => match state.apps.get(app) {
            Some(record) if task.kill.is_none() => record.app.unreachable_strategy().expunge_at(since),
            // The app was deleted, or the instance was scaled down or replaced in the meantime.
            _ => Some(since),
        },
        Workload::Run { .. } if is_cancelled(task) => Some(since),
        Workload::Run { .. } => Some(since + RUN_UNREACHABLE_GRACE),
        // The framework decides whether it starts another task or waits for this one.
        Workload::Framework { framework, .. } if state.frameworks.contains_key(framework) => {
            Some(since + FRAMEWORK_TASK_UNREACHABLE_MAX)
        }
        Workload::Framework { .. } => Some(since),
    }
}
