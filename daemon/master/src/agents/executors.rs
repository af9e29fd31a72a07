//! Messages between frameworks and their executors, and the ends of executors. Neither is replicated or repeated: as in Mesos,
//! they get lost if the recipient is not connected or reads too slowly.

use super::{Agents, ToAgent};
use crate::frameworks::Frameworks;
use drover_api::agent::{ExecutorMessage, MasterMessage};
use drover_core::model::frameworks::framework::EXECUTOR_DATA_BYTES_MAX;
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::tasks::task::{Exit, Task, Workload};
use drover_core::state::{ClusterState, Command};
use drover_mesos::messages::Event;
use std::sync::Arc;

/// What a framework is told about one of its executors.
pub(super) struct ExecutorEvent {
    framework: FrameworkId,
    event: Event,
}

impl ExecutorEvent {
    /// A message from `agent`. `None`: it runs no such executor.
    pub(super) fn message(
        ExecutorMessage { executor, data }: &ExecutorMessage,
        agent: &AgentId,
        state: &ClusterState,
    ) -> Option<Self> {
        // In base64, it is a third longer.
        let is_valid = |task: &&Task| task.agent == *agent && data.len() <= EXECUTOR_DATA_BYTES_MAX * 4 / 3 + 4;
        let task = state.tasks.get(executor).filter(is_valid)?;
        let Workload::Framework { framework, task: name, .. } = &task.spec.workload else { return None };
        let event = task.spec.is_executor().then(|| Event::message(agent, name, data))?;
        Some(Self { framework: framework.clone(), event })
    }

    /// The end of an executor that this command records.
    pub(super) fn end(command: &Command, state: &ClusterState) -> Option<Self> {
        let Command::RecordStatus { status, .. } = command else { return None };
        let task = state.tasks.get(&status.task).filter(|task| task.spec.is_executor() && status.state.is_terminal())?;
        let Workload::Framework { framework, task: name, .. } = &task.spec.workload else { return None };
        let status = status.exit.as_ref().map(|exit| match exit {
            Exit::Code(code) => (code & 0xff) << 8,
            Exit::Signal(signal) => signal & 0x7f,
        });
        Some(Self { framework: framework.clone(), event: Event::executor_terminated(&task.agent, name, status) })
    }

    /// Adds the event to the stream of the framework.
    pub(super) fn send(self, frameworks: &Frameworks) {
        if let Some(subscription) = frameworks.subscription(&self.framework) {
            subscription.push_if_idle(self.event);
        }
    }
}

impl Agents {
    /// Sends a message to an executor on `agent`. Returns `false` if the agent is not connected, or if too many messages wait
    /// for it.
    pub(crate) fn send_to_executor(&self, agent: &AgentId, message: ExecutorMessage) -> bool {
        let Some(to_agent) = self.contacts().get(agent).and_then(|contact| contact.to_agent.clone()) else { return false };
        let permits = u32::try_from(message.data.len()).unwrap_or(u32::MAX);
        let Ok(queued) = Arc::clone(&self.executor_messages).try_acquire_many_owned(permits) else { return false };
        let message = ToAgent::Executor { message: MasterMessage::ExecutorMessage(message), _queued: queued };
        // An agent whose channel is full loses its session.
        to_agent.capacity() * 2 > to_agent.max_capacity() && to_agent.try_send(message).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::TaskId;
    use drover_core::model::time::Timestamp;
    use drover_mesos::messages::event::Failure;
    use serde_json::json;

    fn state() -> ClusterState {
        let task = |id: &str, executor: serde_json::Value| {
            let spec = json!({
                "owner": { "framework": { "framework": "f", "task": "e1", "role": "*" } }, "program": { "shell": "x" },
                "env": {}, "properties": {}, "kill_grace": 1, "executor": executor,
                "resources": { "cpus_milli": 1, "mem_bytes": 1, "disk_bytes": 0, "gpus": 0 },
            });
            json!({
                "id": id, "agent": "a1", "host": "n1", "spec": spec, "allocation": { "scalars": {}, "ports": [] },
                "state": "RUNNING", "reason": "normal", "message": "", "seq": 3, "staged_at": 0,
            })
        };
        let process = json!({ "process": { "info": "", "framework": "demo", "user": "" } });
        let mut state = ClusterState::default();
        for (id, executor) in [("e1.1", process), ("t1.1", json!(null))] {
            let task: Task = serde_json::from_value(task(id, executor)).unwrap();
            state.tasks.insert(TaskId::new(id), task);
        }
        state
    }

    #[test]
    fn only_an_executor_on_its_own_node_can_send_messages() {
        let state = state();
        for (executor, agent, bytes, expected) in [
            ("e1.1", "a1", 4, true),
            ("e1.1", "a2", 4, false),
            ("t1.1", "a1", 4, false),
            ("e2.1", "a1", 4, false),
            ("e1.1", "a1", 1 << 20, false),
        ] {
            let message = ExecutorMessage { executor: TaskId::new(executor), data: "A".repeat(bytes) };
            let event = ExecutorEvent::message(&message, &AgentId::new(agent), &state);
            assert_eq!(event.is_some(), expected, "{executor} on {agent}");
            assert!(event.is_none_or(|event| event.framework.as_str() == "f" && event.event.message.is_some()));
        }
    }

    #[test]
    fn the_end_of_an_executor_has_the_status_that_wait_returns() {
        let state = state();
        let end = |task: &str, name: &str, exit: serde_json::Value| {
            let status =
                json!({ "task": task, "seq": 4, "state": name, "reason": "normal", "message": "", "at": 0, "exit": exit });
            let status = Box::new(serde_json::from_value(status).unwrap());
            let command = Command::RecordStatus { agent: AgentId::new("a1"), status, at: Timestamp(0) };
            let failure: Option<Failure> = ExecutorEvent::end(&command, &state).and_then(|end| end.event.failure);
            failure.and_then(|failure| failure.status)
        };
        for (found, expected) in [
            (end("e1.1", "FAILED", json!({ "code": 3 })), Some(3 << 8)),
            (end("e1.1", "KILLED", json!({ "signal": 9 })), Some(9)),
            (end("e1.1", "GONE", json!(null)), Some(-1)),
            (end("e1.1", "RUNNING", json!(null)), None),
            (end("t1.1", "FINISHED", json!(null)), None),
        ] {
            assert_eq!(found, expected);
        }
    }
}
