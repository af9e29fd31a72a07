//! `/monitor/statistics`: what the executors of one agent use. As in Mesos, a task without an executor is its own.

use super::cluster::seconds;
use super::task::task_id;
use drover_api::agent::TaskCounters;
use drover_core::model::ids::{AgentId, FrameworkId, TaskId};
use drover_core::model::tasks::resource_limits::UNLIMITED;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Serialize)]
struct Executor<'a> {
    executor_id: &'a str,
    executor_name: &'a str,
    framework_id: FrameworkId,
    source: &'a str,
    statistics: Statistics,
}

#[derive(Debug, Clone, Serialize)]
struct Statistics {
    timestamp: f64,
    cpus_limit: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpus_user_time_secs: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpus_system_time_secs: Option<f64>,
    mem_limit_bytes: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    mem_total_bytes: Option<u64>,
}

/// The response with the counters that an agent has sent. Those of tasks that are not assigned to it are left out.
pub fn statistics(state: &ClusterState, agent: &AgentId, counters: &[TaskCounters]) -> impl Serialize {
    // The limits of an executor include those of its tasks, and those of an instance its sidecars.
    let mut limits: BTreeMap<&TaskId, (u64, u64)> = BTreeMap::new();
    for task in state.tasks_of_agent(agent) {
        let finite = |limit: Option<u64>, reserved: u64| limit.filter(|limit| *limit != UNLIMITED).unwrap_or(reserved);
        let sum = limits.entry(task.spec.runs_in().map_or(&task.id, |(executor, _)| executor)).or_default();
        let own = (task.spec.options.limits, task.spec.resources.cpus_milli, task.spec.resources.mem_bytes);
        let of_sidecars = task.spec.options.all_sidecars().map(|one| (one.limits, one.cpus_milli, one.mem_bytes));
        for (limit, cpus_milli, mem_bytes) in of_sidecars.chain([own]) {
            sum.0 = sum.0.saturating_add(finite(limit.cpus_milli, cpus_milli));
            sum.1 = sum.1.saturating_add(finite(limit.mem_bytes, mem_bytes));
        }
    }
    let executors = counters.iter().filter_map(|counters| {
        let ((cpus_milli, mem_limit_bytes), task) = (limits.remove(&counters.task)?, state.tasks.get(&counters.task)?);
        let secs = |microseconds: u64| microseconds as f64 / 1e6;
        let statistics = Statistics {
            timestamp: seconds(Timestamp(counters.at_ms)),
            cpus_limit: cpus_milli as f64 / 1e3,
            cpus_user_time_secs: counters.cpu_user_us.map(secs),
            cpus_system_time_secs: counters.cpu_system_us.map(secs),
            mem_limit_bytes,
            mem_total_bytes: counters.mem_bytes,
        };
        let (id, executor_name, framework_id) = (task_id(task), task.spec.workload.name(), task.spec.workload.framework());
        Some(Executor { executor_id: id, executor_name, framework_id, source: id, statistics })
    });
    executors.collect_vec()
}
