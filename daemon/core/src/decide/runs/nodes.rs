//! Jobs with `everyNode`. A start makes one run, like that of any job. That run then gets a node, and each other node gets a copy.
//!
//! Overlap counts by node: a start only waits, or is skipped, if no node is free. A node with an unfinished run gets no new one
//! with `overlap = "skip"`; otherwise as many wait there as `missed` keeps, and at least one.

use super::ids::unused_ids;
use crate::model::cluster::agent::Agent;
use crate::model::ids::AgentId;
use crate::model::jobs::job::{Cause, Job, Run, RunState};
use crate::model::jobs::job_policies::Overlap;
use crate::model::tasks::constraint::CompiledConstraint;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, JobEntry};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Whether runs for this node are made and kept. An agent that restarts misses none.
pub(super) fn is_usable(agent: &Agent) -> bool {
    agent.tasks_count_as_running() && agent.cordon.is_none()
}

/// Whether a run cannot be launched before it has a node.
pub(super) fn needs_node(job: &Job, run: &Run) -> bool {
    job.policies.every_node && run.node.is_none() && run.attempt == 0 && matches!(run.state, RunState::Queued { .. })
}

/// Whether the last start has its nodes, and some node has fewer than `unfinished_max` runs.
pub(super) fn takes_start(state: &ClusterState, job: &Job, unfinished: &[&Run], unfinished_max: usize) -> bool {
    unfinished.is_empty()
        || (unfinished.iter().all(|run| run.node.is_some()) && !open_nodes(state, job, unfinished, unfinished_max).is_empty())
}

/// The command that gives a run its nodes, if there are any.
pub(super) fn assign(
    state: &ClusterState,
    entry: &JobEntry,
    run: &Run,
    unfinished: &[&Run],
    now: Timestamp,
) -> Option<Command> {
    let job = &entry.job;
    let unfinished_max = match job.policies.overlap {
        _ if job.concurrent || run.cause == Cause::Manual => usize::MAX,
        Overlap::Skip => 1,
        Overlap::Wait | Overlap::Replace => 1 + job.policies.missed_kept().max(1) as usize,
    };
    let mut nodes = open_nodes(state, job, unfinished, unfinished_max.min(state.unfinished_runs_max())).into_iter().cloned();
    let first = nodes.next()?;
    // The id of the run may be from a slot long ago, and ids after it may have been used since.
    let others = unused_ids(entry, unfinished.iter().copied(), run.queued_at).zip(nodes).collect_vec();
    Some(Command::AssignNodes { run: run.id.clone(), first, others, at: now })
}

/// The usable nodes that fit the constraints of a job and have fewer than `unfinished_max` of its runs.
fn open_nodes<'a>(state: &'a ClusterState, job: &Job, unfinished: &[&Run], unfinished_max: usize) -> Vec<&'a AgentId> {
    let mut counts: BTreeMap<&AgentId, usize> = BTreeMap::new();
    unfinished.iter().filter_map(|run| run.node.as_ref()).for_each(|node| *counts.entry(node).or_default() += 1);
    let constraints: Vec<CompiledConstraint> = job.constraints.iter().map(CompiledConstraint::new).collect();
    let is_open = |agent: &&Agent| {
        is_usable(agent)
            && counts.get(&agent.info.id).is_none_or(|count| *count < unfinished_max)
            && constraints.iter().all(|constraint| constraint.allows_first_task(agent))
    };
    state.agents.values().filter(is_open).map(|agent| &agent.info.id).collect_vec()
}
