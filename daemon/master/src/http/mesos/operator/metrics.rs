//! `GET /metrics/snapshot`: the metrics of a Mesos master that follow from the state of the cluster.

use crate::metrics::STATUSES;
use drover_api::drover;
use drover_core::model::cluster::agent::Reachability;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::TaskState;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use drover_mesos::operator::Cluster;
use drover_telemetry::{Format, Instrument, Samples};
use std::collections::BTreeMap;

/// The states of tasks that the replicated state contains.
const LIVE: [TaskState; 5] =
    [TaskState::Staging, TaskState::Starting, TaskState::Running, TaskState::Killing, TaskState::Unreachable];

/// The states of tasks that this master counts when an agent reports them.
const TERMINAL: [TaskState; 7] = [
    TaskState::Finished,
    TaskState::Failed,
    TaskState::Killed,
    TaskState::Error,
    TaskState::Lost,
    TaskState::Dropped,
    TaskState::Gone,
];

/// The metrics by name. As in Mesos, all values about the cluster are 0 on a master that does not lead, so that the sum over all masters is
/// right.
pub(super) fn snapshot(cluster: Cluster<'_>, now: Timestamp) -> BTreeMap<String, f64> {
    let is_leader = cluster.server.is_leader();
    let uptime = now.since(cluster.server.started_at).0 as f64 / 1000.0;
    let nothing = ClusterState::default();
    let state = if is_leader { cluster.state } else { &nothing };
    let terminated = if is_leader { reported_statuses() } else { BTreeMap::new() };

    let mut metrics = BTreeMap::new();
    let mut put = |name: &str, value: f64| {
        metrics.insert(name.to_owned(), value);
    };
    put("master/elected", f64::from(u8::from(is_leader)));
    put("master/uptime_secs", uptime);
    put("master/outstanding_offers", cluster.offers.len() as f64);
    add_resources(state, &mut put);

    let agents = |is_counted: fn(Reachability) -> bool| {
        state.agents.values().filter(|agent| is_counted(agent.reachability)).count() as f64
    };
    let (connected, disconnected) = (agents(|it| it == Reachability::Up), agents(|it| matches!(it, Reachability::Absent(_))));
    // As in `/state`, cordoned agents are not active.
    let active = state.agents.values().filter(|agent| agent.is_schedulable()).count() as f64;
    put("master/slaves_connected", connected);
    put("master/slaves_active", active);
    put("master/slaves_disconnected", disconnected);
    put("master/slaves_inactive", connected + disconnected - active);
    put("master/slaves_unreachable", state.agents.len() as f64 - connected - disconnected);

    let disconnected = state.frameworks.values().filter(|framework| framework.disconnected.is_some()).count();
    // The leader contains two, for apps and for jobs.
    let connected = state.frameworks.len() - disconnected + if is_leader { 2 } else { 0 };
    put("master/frameworks_connected", connected as f64);
    put("master/frameworks_active", connected as f64);
    put("master/frameworks_disconnected", disconnected as f64);
    put("master/frameworks_inactive", disconnected as f64);

    let mut live: BTreeMap<TaskState, f64> = LIVE.into_iter().map(|state| (state, 0.0)).collect();
    for task in state.tasks.values().filter(|task| !task.spec.is_executor()) {
        *live.entry(task.visible_state()).or_default() += 1.0;
    }
    let terminated = TERMINAL.into_iter().map(|state| {
        let reported = terminated.get(drover::TaskState::from(state).label());
        (state, reported.copied().unwrap_or_default())
    });
    for (state, count) in live.into_iter().chain(terminated) {
        put(&state.as_str().to_lowercase().replace("task_", "master/tasks_"), count);
    }
    metrics
}

/// The resources of the agents that are up, and those that are allocated to tasks.
fn add_resources(state: &ClusterState, put: &mut impl FnMut(&str, f64)) {
    let agents = state.agents.values().filter(|agent| agent.is_up());
    let total = agents.fold(Scalars::default(), |sum, agent| sum.plus(&agent.info.resources.total()));
    let used = state.tasks.values().fold(Scalars::default(), |sum, task| sum.plus(&task.allocation.total()));
    let mebibytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    for (name, total, used) in [
        ("cpus", total.cpus_milli as f64 / 1000.0, used.cpus_milli as f64 / 1000.0),
        ("gpus", total.gpus as f64, used.gpus as f64),
        ("mem", mebibytes(total.mem_bytes), mebibytes(used.mem_bytes)),
        ("disk", mebibytes(total.disk_bytes), mebibytes(used.disk_bytes)),
    ] {
        put(&format!("master/{name}_total"), total);
        put(&format!("master/{name}_used"), used);
        put(&format!("master/{name}_percent"), if total > 0.0 { used / total } else { 0.0 });
    }
}

/// Number of task statuses that agents have reported to this master, by state. A counter can only be read from its page.
fn reported_statuses() -> BTreeMap<String, f64> {
    static TABLE: &[&dyn Instrument] = &[&STATUSES];
    let page = drover_telemetry::page(&[TABLE], Samples::default(), Format::Prometheus);
    let read = |line: &str| {
        let (state, count) = line.split_once("{state=\"")?.1.split_once("\"} ")?;
        Some((state.to_owned(), count.parse().ok()?))
    };
    page.lines().filter_map(read).collect()
}
