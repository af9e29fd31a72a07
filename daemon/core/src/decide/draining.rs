//! Kills the tasks of draining agents that are not moved: tasks of frameworks immediately, and everything else at the deadline. Until
//! then, [`scaling`](crate::decide::scaling) replaces instances of apps on other agents, runs of jobs may finish, and [`leader::drains`](crate::leader::drains)
//! kills the instances that cannot move.
//!
//! Tasks on an unreachable agent are not killed, because whether they run is unknown. [`liveness`](crate::decide::liveness) decides about
//! them. When the agent has reconnected, the drain continues; its deadline may have passed by then.

use crate::model::clock::Clock;
use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::task::{Task, Workload};
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Command};
use itertools::Itertools;

/// Why tasks on draining agents are killed.
pub const DRAINED: &str = "its node is drained";

/// Returns the commands that kill tasks of `agent` now, and when to decide again even if nothing has changed. Both are empty if the agent
/// is not draining.
pub fn decide(state: &ClusterState, agent: &AgentId, clock: Clock<'_>) -> (Vec<Command>, Option<Timestamp>) {
    let Some(deadline) = deadline_of(state, agent, clock) else { return (Vec::new(), None) };
    let is_overdue = deadline <= clock.now;
    let why = if is_overdue { "its node is drained, and the deadline has passed" } else { DRAINED };
    let is_killed = |task: &&Task| {
        let is_moved_by_framework = matches!(task.spec.workload, Workload::Framework { .. });
        task.kill.is_none() && task.unreachable_since.is_none() && (is_overdue || is_moved_by_framework)
    };
    let killed = state.tasks_of_agent(agent).filter(is_killed);
    let kills = killed.map(|task| kill_drained(task.id.clone(), why, clock.now));
    (kills.collect_vec(), (!is_overdue).then_some(deadline))
}

/// When a task is killed because its agent is draining.
pub(crate) fn deadline(state: &ClusterState, task: &Task, clock: Clock<'_>) -> Option<Timestamp> {
    state.drain_of(task).and_then(|_| deadline_of(state, &task.agent, clock))
}

/// Whether that time has come.
pub fn is_overdue(state: &ClusterState, task: &Task, clock: Clock<'_>) -> bool {
    deadline(state, task, clock).is_some_and(|deadline| deadline <= clock.now)
}

/// The command that kills a task on a draining agent.
pub fn kill_drained(task: TaskId, why: &str, now: Timestamp) -> Command {
    Command::KillDrained { task, why: why.to_owned(), at: now }
}

fn deadline_of(state: &ClusterState, agent: &AgentId, clock: Clock<'_>) -> Option<Timestamp> {
    let drain = state.agents.get(agent)?.drain()?;
    // A further request keeps `since`, so the deadline may be from after a step of the clock even if the start is not.
    let is_before_step = clock.start(agent.as_str(), drain.since) != drain.since;
    Some(if is_before_step { clock.end(agent.as_str(), drain.deadline, Millis(u64::MAX)) } else { drain.deadline })
}
