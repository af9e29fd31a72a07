//! The older endpoints of a Mesos agent that list its tasks. As in Mesos, a task without an executor is its own.

use super::agent::without_tasks;
use super::cluster::Cluster;
use super::framework::list_frameworks;
use super::resources::Resources;
use super::task::{TaskList, task_id};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::{FrameworkId, TaskId};
use drover_core::model::tasks::task::Task;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// `/state`.
pub fn state(cluster: Cluster<'_>, agent: &Agent) -> Value {
    let (mut units, mut by_unit) = (BTreeMap::<FrameworkId, Vec<&Task>>::new(), BTreeMap::<&TaskId, Vec<&Task>>::new());
    for task in tasks_of(cluster, agent) {
        let executor = task.spec.runs_in().map(|(executor, _)| executor);
        units.entry(task.spec.workload.framework()).or_default().extend(executor.is_none().then_some(task));
        by_unit.entry(executor.unwrap_or(&task.id)).or_default().extend((!task.spec.is_executor()).then_some(task));
    }
    let executor = |unit: &Task| {
        let [tasks, completed] =
            by_state(&by_unit[&unit.id]).map(|tasks| TaskList { state: cluster.state, ended: cluster.ended, tasks });
        json!({
            "id": task_id(unit), "name": task_id(unit), "source": task_id(unit), "role": unit.role(),
            "container": unit.invocation.as_deref().unwrap_or_default(), "directory": sandbox(unit),
            "resources": Resources::of_task(&unit.allocation), "tasks": tasks, "queued_tasks": [], "completed_tasks": completed,
        })
    };
    let mut names: BTreeMap<_, _> = list_frameworks(cluster).map(|framework| (framework.id, framework.info.name)).collect();
    let (mut registered, mut removed) = (Vec::new(), Vec::new());
    for (id, units) in units {
        let [executors, completed] = by_state(&units).map(|units| units.into_iter().map(executor).collect::<Value>());
        let list = if names.contains_key(&id) { &mut registered } else { &mut removed };
        let name = names.remove(&id).unwrap_or_default();
        list.push(json!({ "id": id, "name": name, "executors": executors, "completed_executors": completed }));
    }
    let mut state = without_tasks(&agent.info);
    state["frameworks"] = registered.into();
    state["completed_frameworks"] = removed.into();
    state
}

/// `/files/debug`. Mesos maps each path to the one on its disk; here both are the same.
pub fn sandboxes<'a>(cluster: Cluster<'a>, agents: impl IntoIterator<Item = &'a Agent>) -> BTreeMap<String, String> {
    let units = agents.into_iter().flat_map(|agent| tasks_of(cluster, agent)).filter(|task| task.spec.runs_in().is_none());
    units.map(|unit| (sandbox(unit), sandbox(unit))).collect()
}

/// The tasks and executors of an agent, with those that have terminated.
pub(super) fn tasks_of<'a>(cluster: Cluster<'a>, agent: &'a Agent) -> Vec<&'a Task> {
    let ended = cluster.ended.iter().rev().map(|end| end.task).filter(|task| task.agent == agent.info.id);
    cluster.state.tasks_of_agent(&agent.info.id).chain(ended).collect()
}

/// Those that have not terminated, and the others.
pub(super) fn by_state<'a>(tasks: &[&'a Task]) -> [Vec<&'a Task>; 2] {
    [false, true].map(|is_terminal| tasks.iter().copied().filter(|task| task.state.is_terminal() == is_terminal).collect())
}

fn sandbox(unit: &Task) -> String {
    format!("/slaves/{}/frameworks/{}/executors/{}/runs/latest", unit.agent, unit.spec.workload.framework(), task_id(unit))
}
