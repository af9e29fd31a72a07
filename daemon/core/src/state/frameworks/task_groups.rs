//! Task groups of frameworks: their tasks are launched together, and are killed when one of them terminates without success.
//!
//! The command that records this terminal state also records the kill requests, as the removal of a framework does. So no state
//! has a group that continues after a failure, and a new leader need not know about the terminated task.
//!
//! If an executor of the framework runs the group, that decides what follows from a failure, as in Mesos. Its tasks only have a
//! [`GroupMember`](crate::model::tasks::task::GroupMember), for their agent.

use crate::model::frameworks::framework::Launch;
use crate::model::ids::TaskId;
use crate::model::tasks::task::{Task, TaskGroup, TaskState};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, EventSink, Rejection};
use itertools::Itertools;

impl ClusterState {
    pub(in crate::state) fn launch_group(
        &mut self,
        group: &TaskGroup,
        launches: &[Launch],
        at: Timestamp,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        // Each task must fit into what the earlier ones have left, so they are launched in a copy.
        let mut launched = self.clone();
        let group_of = |launch: &Launch| launch.spec.executor.is_none().then_some(group);
        let result = launches.iter().try_for_each(|launch| launched.launch_task(launch, group_of(launch), at, events));
        match result {
            Ok(()) => *self = launched,
            Err(_) => events.events.clear(),
        }
        result
    }

    /// The tasks that need a kill request because this one has terminated, with the reason.
    pub(in crate::state) fn tasks_to_kill_after(&self, terminated: &Task) -> Vec<(TaskId, String)> {
        if terminated.group.is_none() || terminated.state == TaskState::Finished {
            return Vec::new();
        }
        let why = format!("task {} of its group is {}", terminated.spec.workload.name(), terminated.state.as_str());
        let others =
            self.tasks_of_agent(&terminated.agent).filter(|task| task.group == terminated.group && task.kill.is_none());
        others.map(|task| (task.id.clone(), why.clone())).collect_vec()
    }
}
