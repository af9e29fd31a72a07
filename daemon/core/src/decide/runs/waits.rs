//! What a run waits for, other than a delay or free resources.

use super::{callbacks, nodes};
use crate::model::ids::{RunId, TaskId};
use crate::model::jobs::job::{Job, Run, RunState, StopReason};
use crate::model::jobs::job_policies::PoolId;
use crate::model::tasks::run_spec::task_id;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

/// Number of holders of a pool that a sentence names.
const HOLDERS_SHOWN: usize = 5;

/// The reason for which a run makes no progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// A pool is full, or keeps a place.
    Pool {
        /// Its name.
        name: String,
        /// The size that the job gives it.
        size: u32,
        /// The active runs in it.
        holders: Vec<RunId>,
        /// The earlier run for which it keeps a place, provided that both fit on a node.
        kept_for: Option<RunId>,
    },
    /// Its process has succeeded, and its callback is missing.
    Callback {
        /// The task that the callback must name.
        task: TaskId,
        /// When the attempt fails without one.
        until: Option<Timestamp>,
    },
    /// This run is replaced, but has not terminated. It is the run itself, or the one before it.
    Replaced(RunId),
    /// This run of the same job comes first.
    Run(RunId),
    /// Its job has `everyNode`, and no node can take a run.
    Nodes,
    /// Its task is on the node with this host name, which is unreachable.
    Unreachable(String),
}

/// What a run waits for, if anything. Only call this to answer a request.
pub fn wait_of(state: &ClusterState, run: &Run) -> Option<Wait> {
    let job = &state.jobs.get(&run.job)?.job;
    let replaced = |run: &Run| (run.stopped == Some(StopReason::Replaced)).then(|| Wait::Replaced(run.id.clone()));
    if let RunState::AttemptEnded { at, .. } = run.state
        && run.awaits_callback()
    {
        return Some(Wait::Callback { task: task_id(run), until: callbacks::deadline(job, run, at) });
    }
    if let RunState::Active { task } = &run.state
        && let Some(task) = state.tasks.get(task).filter(|task| task.unreachable_since.is_some())
    {
        return Some(Wait::Unreachable(task.host.clone()));
    }
    if !matches!(run.state, RunState::Queued { .. }) {
        return replaced(run).filter(|_| run.is_live());
    }
    if nodes::needs_node(job, run) {
        return Some(Wait::Nodes);
    }
    let unfinished: Vec<&Run> = state.runs_of_job(&run.job).collect_vec();
    if let Some(first) = blockers(job, &unfinished).get(&run.id) {
        return replaced(first).or_else(|| Some(Wait::Run(first.id.clone())));
    }
    let kept = || job.pools().find_map(|pool| kept_for(state, job, run, &pool.0).map(|first| (pool, Some(first))));
    let ((pool, size), kept_for) = full_pool(state, job).map(|pool| (pool, None)).or_else(kept)?;
    Some(Wait::Pool { holders: state.pool_holders(&pool).cloned().collect_vec(), name: pool.name, size, kept_for })
}

fn full_pool(state: &ClusterState, job: &Job) -> Option<(PoolId, u32)> {
    job.pools().find(|(pool, size)| state.pool_use(pool) >= *size)
}

/// A run before `run` that waits for a full pool, and would have no place in this one after one more launch.
fn kept_for(state: &ClusterState, job: &Job, run: &Run, pool: &PoolId) -> Option<RunId> {
    let needs_place = |other: &&Run| {
        state.jobs.get(&other.job).map(|entry| &entry.job).is_some_and(|theirs| {
            (!theirs.high_priority, other.queued_at, &other.id) < (!job.high_priority, run.queued_at, &run.id)
                && theirs.pools().any(|(own, size)| own == *pool && state.pool_use(pool) + 1 >= size)
                && full_pool(state, theirs).is_some()
        })
    };
    let mut queued = state.runs.values().filter(|other| matches!(other.state, RunState::Queued { .. }));
    queued.find(needs_place).map(|other| other.id.clone())
}

/// For each queued run that must not overlap with another one, that run.
pub(super) fn blockers<'a>(job: &Job, unfinished: &[&'a Run]) -> BTreeMap<&'a RunId, &'a Run> {
    if job.concurrent || unfinished.len() < 2 {
        return BTreeMap::new();
    }
    let is_queued = |run: &Run| matches!(run.state, RunState::Queued { .. });
    let place = |run: &'a Run| run.node.as_ref().filter(|_| job.policies.every_node);
    let mut runs = unfinished.to_vec();
    // A retry comes before a run that has not started yet.
    runs.sort_by_key(|&run| (place(run), is_queued(run), Reverse(run.attempt > 0), run.queued_at, &run.id));
    let mut blockers = BTreeMap::new();
    for rivals in runs.chunk_by(|&one, &other| place(one) == place(other)) {
        blockers.extend(rivals[1..].iter().filter(|run| is_queued(run)).map(|&run| (&run.id, rivals[0])));
    }
    blockers
}

/// A sentence about the run.
impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pool { name, kept_for: Some(run), .. } => {
                write!(f, "it waits for the pool {name}, which keeps a place for {run}")
            }
            Self::Pool { name, size, holders, kept_for: None } => {
                let shown: Vec<&str> = holders.iter().take(HOLDERS_SHOWN).map(RunId::as_str).collect_vec();
                let more = if holders.len() > shown.len() { ", …" } else { "" };
                write!(f, "it waits for the pool {name} of size {size}, which has {}{more}", shown.join(", "))
            }
            Self::Callback { task, until } => {
                write!(f, "it waits for its callback, PUT /v1/scheduler/task/{task}")?;
                until.map_or(Ok(()), |until| write!(f, ", until {until}"))
            }
            Self::Replaced(run) => write!(f, "{run} is replaced, and has not terminated yet"),
            Self::Run(run) => write!(f, "it waits until {run} has finished"),
            Self::Unreachable(host) => {
                write!(f, "its node {host} is unreachable; the attempt is lost unless the node returns in time")
            }
            Self::Nodes => write!(f, "it waits for a node that is reachable, is not cordoned, and fits its constraints"),
        }
    }
}
