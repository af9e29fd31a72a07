//! The states of a framework's tasks, as it requests them (Mesos `RECONCILE`).

use drover_core::leader::frameworks::NamedTask;
use drover_core::model::frameworks::framework::Framework;
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId};
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use drover_mesos::convert;
use drover_mesos::messages::{Reason, Source, TaskStatus};
use itertools::Itertools;

/// All tasks of a framework that have not terminated, or whose last update it has not acknowledged.
pub(super) fn all_tasks(state: &ClusterState, framework: &FrameworkId) -> Vec<NamedTask> {
    let mut names: Vec<&FrameworkTaskId> = state.status_updates_of(framework).map(|(_, updates)| &updates.task).collect_vec();
    // They are sorted. An id can belong to a task and to an earlier one.
    names.dedup();
    names.into_iter().map(|name| NamedTask { name: name.to_string(), agent: None }).collect_vec()
}

/// The state of a task. If the framework has not acknowledged an update of the task, it is the state in that update, because the framework
/// gets the later ones afterwards.
pub(super) fn status(state: &ClusterState, framework: &Framework, requested: &NamedTask, now: Timestamp) -> TaskStatus {
    let known = FrameworkTaskId::parse(&requested.name).ok().and_then(|name| {
        let updates = state.status_updates_of_task(&framework.id, &name);
        let (id, updates) = updates.max_by_key(|(id, _)| state.tasks.contains_key(*id))?;
        match (updates.unacknowledged.first(), state.tasks.get(id)) {
            (Some(sent), task) => Some(TaskStatus {
                uuid: None,
                source: Some(Source::SourceMaster.into()),
                reason: Some(Reason::ReasonReconciliation.into()),
                ..convert::status(id, task, updates, sent, framework)
            }),
            (None, Some(task)) => Some(convert::reconciled(task, &updates.task, framework, now)),
            (None, None) => None,
        }
    });
    known.unwrap_or_else(|| {
        let agent = requested.agent.as_ref().filter(|agent| state.agents.contains_key(*agent));
        convert::unknown(&requested.name, agent.map(AgentId::as_str), framework, now)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::agent::unreserved;
    use drover_core::model::tasks::resources::{Ports, Scalars};
    use drover_core::state::Command;
    use drover_mesos::messages::TaskState;
    use serde_json::{Value, json};

    const NOW: Timestamp = Timestamp(1_704_103_200_000);

    fn apply(state: &mut ClusterState, command: Value) {
        let command: Command = serde_json::from_value(command).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
    }

    /// A framework `f` with the tasks `old`, which has terminated, and `new`, which runs.
    fn state() -> ClusterState {
        let total = Scalars { cpus_milli: 4000, mem_bytes: 8 << 30, ..Scalars::default() };
        let agent = json!({
            "id": "a1", "host": "n1", "boot_id": "b", "resources": unreserved(total, Ports::default()), "attributes": {},
            "systemd": 257, "version": "0.1.0", "enforces": [], "runs_framework_tasks": true,
        });
        let info = json!({
            "name": "demo", "user": "", "roles": ["*"], "failover_timeout": 0, "checkpoint": false, "capabilities": ["PARTITION_AWARE"],
            "labels": [],
        });
        let mut state = ClusterState::at_newest_version();
        apply(&mut state, json!({ "AdmitAgent": { "info": agent, "at": NOW } }));
        apply(&mut state, json!({ "SubscribeFramework": { "id": "f", "info": info, "at": NOW } }));
        for (name, status) in [("old", "FINISHED"), ("new", "RUNNING")] {
            let used = json!({ "cpus_milli": 500, "mem_bytes": 1_048_576, "disk_bytes": 0, "gpus": 0 });
            let spec = json!({
                "owner": { "framework": { "framework": "f", "task": name, "role": "*" } }, "program": { "shell": "x" }, "env": {},
                "resources": used, "kill_grace": 1, "properties": {},
            });
            let allocation = json!({ "scalars": { "*": used }, "ports": [] });
            let launch = json!({ "task": format!("{name}.1"), "agent": "a1", "allocation": allocation, "spec": spec });
            let status = json!({
                "task": format!("{name}.1"), "seq": 1, "state": status, "reason": "normal", "message": "", "at": NOW,
            });
            apply(&mut state, json!({ "LaunchTask": { "launch": launch, "at": NOW } }));
            apply(&mut state, json!({ "RecordStatus": { "agent": "a1", "status": status, "at": NOW } }));
        }
        state
    }

    #[test]
    fn a_framework_learns_the_last_state_that_it_was_sent() {
        let mut state = state();
        let status_of = |state: &ClusterState, name: &str, agent: Option<&str>| {
            let requested = NamedTask { name: name.to_owned(), agent: agent.map(AgentId::new) };
            let status = status(state, &state.frameworks[&FrameworkId::new("f")], &requested, NOW);
            assert_eq!(
                (status.reason(), status.source(), &status.uuid),
                (Reason::ReasonReconciliation, Source::SourceMaster, &None)
            );
            status.state()
        };
        let names = |state: &ClusterState| -> Vec<String> {
            all_tasks(state, &FrameworkId::new("f")).into_iter().map(|task| task.name).collect()
        };
        assert_eq!(names(&state), ["new", "old"]);
        assert_eq!(status_of(&state, "old", None), TaskState::TaskFinished);
        assert_eq!(status_of(&state, "new", Some("a1")), TaskState::TaskRunning);

        for (name, left) in [("old", &["new"]), ("new", &["new"])] {
            apply(&mut state, json!({ "AcknowledgeUpdate": { "task": format!("{name}.1"), "number": 1, "at": NOW } }));
            assert_eq!(names(&state), left);
        }
        assert_eq!(status_of(&state, "new", None), TaskState::TaskRunning);
        assert_eq!(status_of(&state, "old", Some("a1")), TaskState::TaskGone);
        assert_eq!(status_of(&state, "old", Some("a2")), TaskState::TaskUnknown);
        assert_eq!(status_of(&state, "not/valid", None), TaskState::TaskUnknown);
    }
}
