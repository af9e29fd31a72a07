//! `GET /status`: a summary of the whole cluster.

use super::app_states::AppRow;
use super::problem_list::Problems;
use super::problems::{self, Survey};
use super::{backups, masters, nodes, standbys};
use crate::clock;
use crate::http::api::Api;
use crate::http::drover::schedule::in_words;
use crate::http::listing::{ListQuery, Listed, count};
use crate::http::task_index::TaskIndex;
use drover_api::drover::{
    AgentCounts, AppCounts, AppProgress, AppState, Capacity, Cell, CordonState, InstanceCounts, JobCounts, JobState, Leader,
    Master, MostFree, NextRun, Room, Status, TaskCounts,
};
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::agent::Reachability;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::Trigger;
use drover_core::model::jobs::job_policies::RunOn;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// Maximum number of unhealthy apps that are listed.
const UNHEALTHY_MAX: usize = 10;

/// Apps and jobs are listed one by one only if there are at most this many.
const CELLS_MAX: usize = 100;

/// Maximum number of future runs.
const UPCOMING_MAX: usize = 8;

pub(crate) fn status(api: &Api) -> Status {
    let leadership = api.consensus.leadership().borrow().clone();
    let queue = api.launch_queue.borrow().clone();
    let masters: Vec<Master> = api.consensus.members().into_iter().map(masters::to_api).collect_vec();
    let (cluster, name, term) = (api.cluster.to_string(), api.config.cluster_name.clone(), leadership.term);
    if !api.consensus.has_caught_up() {
        return Status { cluster, name, term, masters, is_catching_up: true, ..Status::default() };
    }
    let ((_, state), now, mut found) = (api.consensus.copy(), clock::now(), Problems::default());
    problems::add_of_leader(api, &state, now, &mut found);
    let status = summary(&state, &mut api.task_index.lock(), &queue, found, now);
    Status {
        cluster,
        name,
        leader: leadership.leader.as_ref().map(|l| Leader { name: l.name.clone(), address: l.address.clone() }),
        term,
        masters,
        usage: api.agents.usage().of_all(),
        backups: backups::status(api, &state, now),
        ..status
    }
}

/// The part of the status that follows from the state and the launch queue. `found`: the other problems.
pub(super) fn summary(
    state: &ClusterState,
    index: &mut TaskIndex,
    queue: &LaunchQueue,
    mut found: Problems,
    now: Timestamp,
) -> Status {
    let Survey { apps, jobs } = problems::add_of_state(state, index, queue, now, &mut found);
    let (capacity, room) = capacity(state);
    Status {
        version: state.version.0,
        agents: agent_counts(state, now),
        capacity,
        room,
        jobs: job_counts(state, &jobs),
        apps: app_counts(state, apps),
        tasks: task_counts(state, index),
        standbys: standbys::status(state, now),
        warnings: found.to_api(),
        more_warnings: found.left_out(),
        ..Status::default()
    }
}

fn agent_counts(state: &ClusterState, now: Timestamp) -> AgentCounts {
    let mut counts = AgentCounts::default();
    let mut states: BTreeMap<&str, u32> = BTreeMap::new();
    for agent in state.agents.values() {
        *match agent.reachability {
            _ if state.is_awaited(agent) => &mut counts.awaited,
            Reachability::Up => &mut counts.up,
            Reachability::Unreachable(_) => &mut counts.unreachable,
            Reachability::Absent(_) => &mut counts.absent,
            Reachability::Down(_) => &mut counts.down,
        } += 1;
        *states.entry(nodes::state_of(state, agent, now)).or_default() += 1;
    }
    let count_of = |cordon: CordonState| states.get(cordon.label()).copied().unwrap_or_default();
    counts.draining = count_of(CordonState::Draining);
    counts.cordoned = count_of(CordonState::Cordoned) + count_of(CordonState::Drained);
    counts.states = states.into_iter().map(|(word, n)| (word.to_owned(), n)).collect();
    counts
}

fn task_counts(state: &ClusterState, index: &TaskIndex) -> TaskCounts {
    let mut counts = index.counts();
    for task in state.awaited_agents().flat_map(|agent| state.tasks_of_agent(&agent.info.id)) {
        match task.state() {
            "running" | "failing" => counts.running -= 1,
            "staging" | "starting" => counts.staging -= 1,
            _ => continue,
        }
        counts.awaited += 1;
    }
    counts
}

/// The total and the allocated resources of the nodes that are up, and the largest amounts that tasks can get on one node.
fn capacity(state: &ClusterState) -> (Capacity, Option<Room>) {
    let (mut total, mut used) = (Scalars::default(), Scalars::default());
    let mut cpus: Option<(u64, &str)> = None;
    let mut memory: Option<(u64, &str)> = None;
    for (id, agent) in state.agents.iter().filter(|(_, agent)| agent.is_up() && !state.is_awaited(agent)) {
        let (has, free, host) = (agent.info.resources.total(), state.free_on(id).total(), agent.info.host.as_str());
        (total, used) = (total.plus(&has), used.plus(&has.minus(&free)));
        if agent.is_schedulable() {
            cpus = cpus.max(Some((free.cpus_milli, host)));
            memory = memory.max(Some((free.mem_bytes, host)));
        }
    }
    let room = cpus.zip(memory).map(|((milli, by_cpus), (bytes, by_memory))| Room {
        cpus: MostFree { node: by_cpus.to_owned(), amount: milli as f64 / 1000.0 },
        mem_bytes: MostFree { node: by_memory.to_owned(), amount: bytes },
    });
    (Capacity { total: total.into(), used: used.into() }, room)
}

fn app_counts(state: &ClusterState, rows: Vec<AppRow<'_>>) -> AppCounts {
    let is_healthy = |row: &AppRow<'_>| matches!(row.state, AppState::Healthy | AppState::Suspended | AppState::Finished);
    let is_deploying = |row: &AppRow<'_>| state.deployments_of(&row.record.app.id).next().is_some();
    let wanted = |row: &AppRow<'_>| row.record.wanted();
    let awaited = |row: &AppRow<'_>| match row.state {
        AppState::Unreachable => count(state.awaited_tasks_of(&row.record.app.id)),
        _ => 0,
    };
    let healthy = count(rows.iter().filter(|row| is_healthy(row)));
    let deploying = count(rows.iter().filter(|row| is_deploying(row)));
    let instances = InstanceCounts {
        wanted: rows.iter().map(wanted).sum(),
        // During a deployment, an app can have more instances than wanted.
        up: rows.iter().map(|row| row.tasks.up().saturating_sub(awaited(row)).min(wanted(row))).sum(),
    };
    let (worst, counts) = ListQuery::worst(CELLS_MAX).select(rows);
    let unsettled = worst.iter().filter(|row| !is_healthy(row)).take(UNHEALTHY_MAX).map(|row| AppProgress {
        id: row.record.app.id.to_string(),
        running: row.tasks.running,
        up: row.tasks.up_new,
        instances: wanted(row),
        deploying: is_deploying(row),
    });
    AppCounts {
        total: counts.total,
        healthy,
        deploying,
        unsettled: unsettled.collect_vec(),
        instances: Some(instances),
        cells: cells(counts.total, worst.iter().map(|row| (row.name(), row.state()))),
        states: counts.states,
    }
}

/// A cell for each app or job, if there are at most [`CELLS_MAX`].
fn cells<'a>(total: u32, items: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<Cell> {
    if total as usize > CELLS_MAX {
        return Vec::new();
    }
    items.map(|(name, state)| Cell { name: name.to_owned(), state: state.to_owned() }).collect_vec()
}

fn job_counts(state: &ClusterState, jobs: &[(&JobEntry, JobState)]) -> JobCounts {
    let total = count(jobs.iter());
    let mut states: BTreeMap<String, u32> = BTreeMap::new();
    for (_, state) in jobs {
        *states.entry(state.label().to_owned()).or_default() += 1;
    }
    let mut listed: Vec<&(&JobEntry, JobState)> =
        if total as usize <= CELLS_MAX { jobs.iter().collect_vec() } else { Vec::new() };
    listed.sort_by_key(|(_, state)| *state);
    let (upcoming, next_of_each) = (upcoming(state, u32::MAX), upcoming(state, 1));
    JobCounts {
        total,
        failing: count(jobs.iter().filter(|(entry, _)| entry.record.errors_since_success > 0)),
        next: upcoming.first().map(|next| NextRun { job: next.job.clone(), at: next.at, ..NextRun::default() }),
        cells: cells(total, listed.iter().map(|(entry, state)| (entry.job.name.as_str(), state.label()))),
        states,
        upcoming,
        next_of_each,
    }
}

/// The next scheduled runs, at most `per_job` of one job, each with the jobs that run after it.
fn upcoming(state: &ClusterState, per_job: u32) -> Vec<NextRun> {
    let scheduled = state.jobs.values().filter(|entry| !entry.job.disabled);
    // When a slot is due, its job, and the number of earlier slots of the job in the list.
    let mut due: BinaryHeap<Reverse<(Timestamp, &JobName, u32)>> =
        scheduled.filter_map(|entry| Some(Reverse((entry.job.due_at(entry.record.next?), &entry.job.name, 0)))).collect();
    let mut upcoming = Vec::new();
    while let Some(Reverse((at, name, before))) = due.pop().filter(|_| upcoming.len() < UPCOMING_MAX) {
        let JobEntry { job, record } = &state.jobs[name];
        let Trigger::Schedule(schedule) = &job.trigger else { continue };
        let (meaning, zone) = (Some(in_words(job)), Some(schedule.zone_in_words()));
        upcoming.push(NextRun { job: name.to_string(), at: at.into(), meaning, zone, after: Vec::new() });
        if before == 0 {
            upcoming.extend(dependents(state, name, at));
        }
        if before + 1 < record.remaining.unwrap_or(u32::MAX).min(per_job)
            && let Some(next) = job.slot_after(at - job.start_delay())
        {
            due.push(Reverse((job.due_at(next), name, before + 1)));
        }
    }
    upcoming.truncate(UPCOMING_MAX);
    upcoming
}

/// The jobs that run after `parent`, because they wait for no other job.
fn dependents(state: &ClusterState, parent: &JobName, at: Timestamp) -> impl Iterator<Item = NextRun> {
    let children = state.children_of(parent).filter_map(|child| state.jobs.get(child));
    let children = children.filter(|entry| entry.job.policies.run_on != RunOn::Failure);
    let ready =
        children.filter(move |entry| !entry.job.disabled && entry.record.parents_awaited().all(|awaited| awaited == parent));
    ready.take(UPCOMING_MAX).map(move |JobEntry { job, record }| NextRun {
        job: job.name.to_string(),
        at: at.into(),
        meaning: None,
        zone: None,
        after: record.parent_successes.keys().map(ToString::to_string).collect_vec(),
    })
}
