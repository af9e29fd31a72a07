//! Kills the tasks of draining agents that are not moved: tasks of frameworks immediately, and everything else at the deadline. Until
//! then, [`scaling`](crate::decide::scaling) replaces instances of apps on other agents, runs of jobs may finish, and [`leader::drains`](crate::leader::drains)
//! kills the instances that cannot move.
//!
//! Tasks on an unreachable agent are not killed, because whether they run is unknown. [`liveness`](crate::decide::liveness) decides about
//! them. When the agent has reconnected, the drain continues; its deadline may have passed by then.

use crate::decide::scaling::{DRAINED, kill_drained};
use crate::model::agent::Agent;
use crate::model::ids::AgentId;
use crate::model::task::{Task, Workload};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use itertools::Itertools;

/// Returns the commands that kill tasks of `agent` now, and when to decide again even if nothing has changed. Both are empty if the agent
/// is not draining.
pub fn decide(state: &ClusterState, agent: &AgentId, now: Timestamp) -> (Vec<Command>, Option<Timestamp>) {
    let Some(drain) = state.agents.get(agent).and_then(Agent::drain) else { return (Vec::new(), None) };
    let is_overdue = drain.is_overdue(now);
    let why = if is_overdue { "its node is drained, and the deadline has passed" } else { DRAINED };
    let is_killed = |task: &&Task| {
        let is_moved_by_framework = matches!(task.spec.workload, Workload::Framework { .. });
        task.kill.is_none() && task.unreachable_since.is_none() && (is_overdue || is_moved_by_framework)
    };
    let killed = state.tasks_of_agent(agent).filter(is_killed);
    let kills = killed.map(|task| kill_drained(task.id.clone(), why, now));
    (kills.collect_vec(), (!is_overdue).then_some(drain.deadline))
}
