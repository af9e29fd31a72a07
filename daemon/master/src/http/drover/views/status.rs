//! `GET /status`: a summary of the whole cluster.

use super::app_states::{AppRow, AppStates};
use super::job_states::JobStates;
use super::warnings::{self, Warnings};
use super::{certificates, grants, job_warnings, key_warnings, masters, network, nodes, notifier_warnings};
use crate::clock;
use crate::http::api::Api;
use crate::http::drover::schedule::in_words;
use crate::http::listing::{ListQuery, Listed, count};
use crate::http::task_index::TaskIndex;
use drover_api::drover::{
    AgentCounts, AppCounts, AppProgress, AppState, Capacity, Cell, CordonState, InstanceCounts, JobCounts, JobState, Leader,
    Master, MostFree, NextRun, Room, Status,
};
use drover_core::leader::LaunchQueue;
use drover_core::leader::edges::Edges;
use drover_core::model::agent::Reachability;
use drover_core::model::ids::JobName;
use drover_core::model::job::Trigger;
use drover_core::model::job_policies::RunOn;
use drover_core::model::resources::Scalars;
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
    let edges = api.agents.edges();
    let mut status = api.read(|state| summary(state, &mut api.task_index.lock(), &queue, &masters, &edges, clock::now()));
    status.warnings.extend(key_warnings::of_masters(api));
    status.warnings.extend(notifier_warnings::of_notifiers(api));
    status.warnings.extend(api.read(|state| network::network_warnings(state, &api.config.network)));
    status.warnings.extend(certificates::certificate_warnings(api, None));
    status.warnings.sort_by_key(|warning| warning.severity);
    Status {
        cluster: api.cluster.to_string(),
        name: api.config.cluster_name.clone(),
        leader: leadership.leader.as_ref().map(|l| Leader { name: l.name.clone(), address: l.address.clone() }),
        term: leadership.term,
        masters,
        usage: api.agents.usage().of_all(),
        ..status
    }
}

/// The part of the status that follows from the state and the launch queue. `masters` and `edges` only lead to warnings.
pub(super) fn summary(
    state: &ClusterState,
    index: &mut TaskIndex,
    queue: &LaunchQueue,
    masters: &[Master],
    edges: &Edges,
    now: Timestamp,
) -> Status {
    let apps = AppStates::new(state, queue, now);
    let rows = apps.all(index);
    let jobs = JobStates::new(state, now);
    let all_jobs: Vec<(&JobEntry, JobState)> = state.jobs.values().map(|entry| (entry, jobs.of(entry))).collect_vec();

    let mut warnings = Warnings::default();
    warnings::add_cluster(state, &mut warnings);
    warnings::add_masters(masters, &mut warnings);
    warnings::add_edges(state, edges, &mut warnings);
    warnings::add_apps(&apps, &rows, &mut warnings);
    let waiting_dependents = |parent: &JobName| {
        let children = state.children_of(parent).filter_map(|child| state.jobs.get(child));
        state.jobs.get(parent).map_or(0, |parent| children.filter(|child| jobs.is_held_up_by(child, parent)).count())
    };
    warnings::add_jobs(state, &all_jobs, waiting_dependents, now, &mut warnings);
    job_warnings::add(state, now, &mut warnings);
    warnings::add_nodes(state, now, &mut warnings);
    warnings::add_loopback_nodes(state, &mut warnings);
    warnings::add_cordoned_nodes(state, now, &mut warnings);
    super::operator_warnings::add(state, now, &mut warnings);
    warnings::add_runs(state, queue, now, &mut warnings);
    grants::add_warnings(state, &mut warnings);
    let Warnings { list: warnings, left_out } = warnings.sorted();

    let (capacity, room) = capacity(state);
    Status {
        version: state.version.0,
        agents: agent_counts(state),
        capacity,
        room,
        jobs: job_counts(state, &all_jobs),
        apps: app_counts(state, rows),
        tasks: index.counts(),
        warnings,
        more_warnings: left_out,
        ..Status::default()
    }
}

fn agent_counts(state: &ClusterState) -> AgentCounts {
    let mut counts = AgentCounts::default();
    let mut states: BTreeMap<&str, u32> = BTreeMap::new();
    for agent in state.agents.values() {
        *match agent.reachability {
            Reachability::Up => &mut counts.up,
            Reachability::Unreachable(_) => &mut counts.unreachable,
            Reachability::Absent(_) => &mut counts.absent,
            Reachability::Down(_) => &mut counts.down,
        } += 1;
        *states.entry(nodes::state_of(state, agent)).or_default() += 1;
    }
    let count_of = |cordon: CordonState| states.get(cordon.label()).copied().unwrap_or_default();
    counts.draining = count_of(CordonState::Draining);
    counts.cordoned = count_of(CordonState::Cordoned) + count_of(CordonState::Drained);
    counts.states = states.into_iter().map(|(word, n)| (word.to_owned(), n)).collect();
    counts
}

/// The total and the allocated resources of the nodes that are up, and the largest amounts that tasks can get on one node.
fn capacity(state: &ClusterState) -> (Capacity, Option<Room>) {
    let (mut total, mut used) = (Scalars::default(), Scalars::default());
    let mut cpus: Option<(u64, &str)> = None;
    let mut memory: Option<(u64, &str)> = None;
    for (id, agent) in state.agents.iter().filter(|(_, agent)| agent.is_up()) {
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
    let is_healthy = |row: &AppRow<'_>| matches!(row.state, AppState::Healthy | AppState::Suspended);
    let is_deploying = |row: &AppRow<'_>| state.deployments_of(&row.record.app.id).next().is_some();
    let wanted = |row: &AppRow<'_>| row.record.app.instances;
    let healthy = count(rows.iter().filter(|row| is_healthy(row)));
    let deploying = count(rows.iter().filter(|row| is_deploying(row)));
    let instances = InstanceCounts {
        wanted: rows.iter().map(wanted).sum(),
        // During a deployment, an app can have more instances than wanted.
        up: rows.iter().map(|row| row.tasks.up().min(wanted(row))).sum(),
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
