//! Instances that are moved to other nodes on request. They are replaced like those on a draining agent, but have no deadline.

use crate::model::ids::{AppId, TaskId};
use crate::model::tasks::task::Task;
use crate::state::{ClusterState, Rejection};
use itertools::Itertools;

impl ClusterState {
    /// Whether an instance is replaced by one on another node: its agent is draining, or a client has requested that.
    pub fn is_leaving(&self, task: &Task) -> bool {
        (task.is_moving && task.unreachable_since.is_none()) || self.drain_of(task).is_some()
    }

    /// The runs of jobs that have started a [service](crate::model::tasks::system::Service) in this instance, or are about to.
    pub fn runs_in<'a>(&'a self, instance: &'a Task) -> impl Iterator<Item = &'a Task> {
        let beside = instance.spec.template().system().into_iter().flat_map(|_| self.tasks_of_agent(&instance.agent));
        beside.filter(|task| task.spec.options.service.as_ref().is_some_and(|it| it.instance.as_ref() == Some(&instance.id)))
    }

    /// Without `tasks`, the instances of the app that have not been moved yet stay.
    pub(in crate::state) fn move_instances(&mut self, id: &AppId, tasks: &[TaskId]) -> Result<(), Rejection> {
        let record = self.apps.get(id).ok_or_else(|| Rejection::NotFound(format!("app {id}")))?;
        if tasks.is_empty() {
            self.cancel_moves(id);
            return Ok(());
        }
        let is_active = |task: &TaskId| {
            self.index.by_app.get(id).is_some_and(|own| own.contains(task)) && self.tasks.get(task).is_some_and(Task::is_active)
        };
        // Another request was planned on the same state.
        let has_moves = self.tasks_of_app(id).any(|task| task.is_moving);
        if has_moves || record.app.stays_on_its_nodes() || !tasks.iter().all(is_active) {
            return Err(Rejection::Stale(format!("app {id}")));
        }
        tasks.iter().for_each(|task| self.set_moving(task, true));
        Ok(())
    }

    pub(in crate::state) fn cancel_moves(&mut self, app: &AppId) {
        let moving: Vec<TaskId> =
            self.tasks_of_app(app).filter(|task| task.is_moving).map(|task| task.id.clone()).collect_vec();
        moving.iter().for_each(|task| self.set_moving(task, false));
    }

    fn set_moving(&mut self, id: &TaskId, is_moving: bool) {
        if let Some(task) = self.tasks.get_mut(id) {
            task.is_moving = is_moving;
            self.index.update_active(task);
        }
    }
}
