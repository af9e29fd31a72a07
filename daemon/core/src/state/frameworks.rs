//! Commands about registered frameworks, and the status updates of their tasks.

pub(super) mod quotas;
pub(super) mod reservations;
pub(super) mod task_groups;

use super::byte_counts::{bytes_of_framework, bytes_of_updates};
use super::{ClusterState, EventSink, Rejection};
use crate::model::cluster::feature::Feature;
use crate::model::event::EventKind;
use crate::model::frameworks::framework::{
    Capability, Disconnection, Framework, FrameworkInfo, Launch, StatusUpdate, StatusUpdates, TaskContainer,
};
use crate::model::ids::{AgentId, FrameworkId, FrameworkTaskId, TaskId};
use crate::model::tasks::health::Verdict;
use crate::model::tasks::task::{ExecutorUpdate, Task, TaskState, Workload};
use crate::model::time::{Timestamp, clock_was_set_back};
use itertools::Itertools;

/// Number of removed frameworks whose ids are remembered, so that they cannot subscribe again. As in Mesos.
pub const REMOVED_FRAMEWORKS_KEPT: usize = 50;

/// Maximum number of tasks of a framework, including terminated ones whose last update it has not acknowledged. Otherwise a
/// framework that acknowledges nothing would fill the state, which apps and jobs need, too.
pub(super) const TASKS_MAX: usize = 100_000;

/// Maximum number of unacknowledged status updates of a task. A further one replaces the newest.
const UNACKNOWLEDGED_MAX: usize = 16;

impl ClusterState {
    /// The tasks of a framework that have not reached a terminal state.
    pub fn tasks_of_framework<'a>(&'a self, framework: &FrameworkId) -> impl Iterator<Item = &'a Task> + use<'a> {
        self.status_updates_of(framework).filter_map(|(id, _)| self.tasks.get(id))
    }

    /// The executors of a framework that have not terminated. `agent`: only those on this agent.
    pub fn executors_of<'a, 'b>(
        &'a self,
        framework: &'b FrameworkId,
        agent: Option<&'b AgentId>,
    ) -> impl Iterator<Item = &'a Task> + use<'a, 'b> {
        let first = (framework.clone(), agent.cloned().unwrap_or_else(|| AgentId::new("")), TaskId::new(""));
        let executors = self.index.executors.range::<_, (FrameworkId, AgentId, TaskId)>(first..);
        let own = executors.take_while(move |(id, on, _)| id == framework && agent.is_none_or(|agent| agent == on));
        own.filter_map(|(_, _, task)| self.tasks.get(task))
    }

    /// The executor of a framework that has this id on an agent.
    pub fn executor(&self, framework: &FrameworkId, agent: &AgentId, id: &str) -> Option<&Task> {
        self.executors_of(framework, Some(agent)).find(|task| task.spec.workload.name() == id)
    }

    /// The status updates of a framework's tasks, in the order of the framework's own ids.
    pub fn status_updates_of<'a>(
        &'a self,
        framework: &FrameworkId,
    ) -> impl Iterator<Item = (&'a TaskId, &'a StatusUpdates)> + use<'a> {
        let tasks = self.index.by_framework.get(framework).into_iter().flatten();
        tasks.filter_map(|(_, id)| Some((id, self.status_updates.get(id)?)))
    }

    /// The status updates of the tasks for which a framework has used this id: at most one that has not terminated, and earlier
    /// ones whose terminal update is not acknowledged.
    pub fn status_updates_of_task<'a>(
        &'a self,
        framework: &FrameworkId,
        task: &'a FrameworkTaskId,
    ) -> impl Iterator<Item = (&'a TaskId, &'a StatusUpdates)> + use<'a> {
        let tasks = self.index.by_framework.get(framework).into_iter();
        let tasks = tasks.flat_map(move |tasks| tasks.range::<_, (FrameworkTaskId, TaskId)>((task.clone(), TaskId::new(""))..));
        let tasks = tasks.take_while(move |(name, _)| name == task);
        tasks.filter_map(|(_, id)| Some((id, self.status_updates.get(id)?)))
    }

    /// The task for which a framework has used this id and that has not reached a terminal state.
    pub(crate) fn framework_task(&self, framework: &FrameworkId, task: &FrameworkTaskId) -> Option<&Task> {
        self.status_updates_of_task(framework, task).find_map(|(id, _)| self.tasks.get(id))
    }

    pub(super) fn subscribe_framework(
        &mut self,
        id: &FrameworkId,
        info: &FrameworkInfo,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        if self.removed_frameworks.contains(id) {
            return Err(Rejection::NotFound(format!("framework {id}")));
        }
        let before = self.frameworks.get(id);
        let bytes_before = before.map_or(0, |framework| bytes_of_framework(&framework.info));
        let bytes = bytes_of_framework(info);
        self.check_state_size(|_| bytes.cast_signed() - bytes_before.cast_signed())?;
        let registered_at = before.map_or(at, |framework| framework.registered_at);
        let framework = Framework { id: id.clone(), info: info.clone(), registered_at, subscribed_at: at, disconnected: None };
        self.index.byte_counts.change_framework(bytes_before, bytes);
        self.frameworks.insert(id.clone(), framework);
        events.push(EventKind::FrameworkSubscribed(id.clone()));
        Ok(())
    }

    pub(super) fn disconnect_framework(
        &mut self,
        id: &FrameworkId,
        remove_at: Timestamp,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let framework = self.frameworks.get_mut(id).ok_or_else(|| Rejection::NotFound(format!("framework {id}")))?;
        // It may have subscribed again after the leader has decided this.
        let has_subscribed_since = framework.subscribed_at > at && !clock_was_set_back(framework.subscribed_at, at);
        if framework.disconnected.is_some() || has_subscribed_since {
            return Err(Rejection::Stale(format!("framework {id}")));
        }
        framework.disconnected = Some(Disconnection { since: at, remove_at });
        events.push(EventKind::FrameworkDisconnected(id.clone()));
        Ok(())
    }

    pub(super) fn remove_framework(
        &mut self,
        id: &FrameworkId,
        disconnected_since: Option<Timestamp>,
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let framework = self.frameworks.get(id).ok_or_else(|| Rejection::NotFound(format!("framework {id}")))?;
        let since = framework.disconnected.map(|disconnection| disconnection.since);
        if disconnected_since.is_some() && disconnected_since != since {
            return Err(Rejection::Stale(format!("framework {id}")));
        }
        self.index.byte_counts.change_framework(bytes_of_framework(&framework.info), 0);
        let tasks: Vec<(TaskId, bool)> = self
            .status_updates_of(id)
            .map(|(task, _)| (task.clone(), self.tasks.get(task).is_some_and(|task| task.kill.is_none())))
            .collect_vec();
        for (task, is_to_be_killed) in tasks {
            if is_to_be_killed {
                self.kill_task(&task, "its framework was removed", at, events)?;
            }
            self.remove_status_updates(&task);
        }
        let executors = self.executors_of(id, None).filter(|task| task.kill.is_none());
        for executor in executors.map(|task| task.id.clone()).collect::<Vec<TaskId>>() {
            self.kill_task(&executor, "its framework was removed", at, events)?;
        }
        self.frameworks.remove(id);
        self.removed_frameworks.push(id.clone());
        let surplus = self.removed_frameworks.len().saturating_sub(REMOVED_FRAMEWORKS_KEPT);
        self.removed_frameworks.drain(..surplus);
        events.push(EventKind::FrameworkRemoved(id.clone()));
        Ok(())
    }

    pub(super) fn acknowledge_update(&mut self, task: &TaskId, number: u64) -> Result<(), Rejection> {
        let updates = self.status_updates.get(task).ok_or_else(|| Rejection::NotFound(format!("task {task}")))?;
        let Some(first) = updates.unacknowledged.first().filter(|first| first.number == number) else {
            return Err(Rejection::Stale(format!("task {task}")));
        };
        if first.state.is_terminal() {
            self.remove_status_updates(task);
        } else if let Some(updates) = self.status_updates.get_mut(task) {
            let bytes = bytes_of_updates(updates);
            updates.unacknowledged.remove(0);
            self.index.byte_counts.change_framework(bytes, bytes_of_updates(updates));
        }
        Ok(())
    }

    /// Checks that a framework may launch a task or an executor with this id. Ids of executors are unique on each agent.
    pub(super) fn check_framework_launch(
        &self,
        framework: &FrameworkId,
        task: &FrameworkTaskId,
        launch: &Launch,
    ) -> Result<(), Rejection> {
        if !self.frameworks.contains_key(framework) {
            return Err(Rejection::NotFound(format!("framework {framework}")));
        }
        if launch.spec.is_executor() {
            return match self.executor(framework, &launch.agent, task.as_str()) {
                Some(_) => Err(Rejection::Exists(format!("executor {task} of framework {framework}"))),
                None => Ok(()),
            };
        }
        if let Some((process, executor)) = launch.spec.runs_in() {
            let running = self.executor(framework, &launch.agent, executor.as_str());
            if !running.is_some_and(|running| running.id == *process && running.kill.is_none()) {
                return Err(Rejection::NotFound(format!("executor {executor} of framework {framework}")));
            }
        }
        if self.index.by_framework.get(framework).is_some_and(|tasks| tasks.len() >= TASKS_MAX) {
            let why = format!("framework {framework} has {TASKS_MAX} tasks that run or whose end it has not acknowledged");
            return Err(Rejection::LimitReached(why));
        }
        if self.framework_task(framework, task).is_some() {
            return Err(Rejection::Exists(format!("task {task} of framework {framework}")));
        }
        Ok(())
    }

    /// Must be called when a task is launched. Executors have no status updates.
    pub(super) fn start_status_updates(&mut self, task: &Task) {
        let Workload::Framework { framework, task: name, .. } = &task.spec.workload else { return };
        if task.spec.is_executor() {
            return;
        }
        let updates = StatusUpdates {
            framework: framework.clone(),
            task: name.clone(),
            agent: task.agent.clone(),
            executor: task.executor_id().cloned(),
            count: 0,
            unacknowledged: Vec::new(),
        };
        self.index.add_status_updates(&task.id, &updates);
        self.status_updates.insert(task.id.clone(), updates);
    }

    /// Must be called when the state or the health of a task has changed. Does nothing if it is not a framework's task. `sent`:
    /// what its executor has sent.
    pub(super) fn add_status_update(&mut self, task: &Task, at: Timestamp, sent: Option<&ExecutorUpdate>) {
        let Workload::Framework { framework, .. } = &task.spec.workload else { return };
        let Some(framework) = self.frameworks.get(framework) else { return };
        if task.state == TaskState::Killing && !framework.has(Capability::TaskKillingState) {
            return;
        }
        // If the state is full, the framework gets the update without the data.
        let has_room = |data: &String| self.check_state_size(|_| (data.len() as u64).cast_signed()).is_ok();
        let data = sent.and_then(|sent| sent.data.clone()).filter(has_room);
        let details = sent.and_then(|sent| sent.details.clone()).filter(has_room);
        let container = self.has(Feature::WholeStatuses).then(|| TaskContainer::of(task));
        let Some(updates) = self.status_updates.get_mut(&task.id) else { return };
        let healthy = match task.verdict() {
            _ if task.spec.checks.health.is_empty() => None,
            Verdict::Healthy => Some(true),
            Verdict::Unknown => None,
            Verdict::Failing | Verdict::Failed => Some(false),
        };
        let bytes = bytes_of_updates(updates);
        updates.count += 1;
        if updates.unacknowledged.len() >= UNACKNOWLEDGED_MAX {
            updates.unacknowledged.pop();
        }
        updates.unacknowledged.push(StatusUpdate {
            number: updates.count,
            state: task.state,
            reason: task.reason,
            message: task.message.clone(),
            at,
            healthy: sent.and_then(|sent| sent.healthy).or(healthy),
            data,
            details,
            container,
        });
        self.index.byte_counts.change_framework(bytes, bytes_of_updates(updates));
    }

    fn remove_status_updates(&mut self, task: &TaskId) {
        if let Some(updates) = self.status_updates.remove(task) {
            self.index.remove_status_updates(task, &updates);
        }
    }
}
