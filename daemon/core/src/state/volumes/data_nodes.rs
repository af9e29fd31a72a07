//! Records on which agents the instances of an app have left data, and keeps a second writer from being launched.

use crate::model::cluster::feature::Feature;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::AppId;
use crate::model::tasks::task::{Reason, Task, TaskState};
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Rejection};
use itertools::Itertools;

/// For how many deleted apps the nodes are kept.
const LEFT_MAX: usize = 1000;

impl ClusterState {
    /// Rejects an instance of an exclusive app on an agent where another one writes: it was planned before that was launched.
    pub(in crate::state) fn check_only_writer(&self, launch: &Launch) -> Result<(), Rejection> {
        let Some(app) = launch.spec.instance_of() else { return Ok(()) };
        let is_writer = |task: &Task| task.spec.instance_of() == Some(app) && !WrittenPaths::of_task(&task.spec).is_empty();
        let is_second = self.has(Feature::DataNodes)
            && self.apps.get(app).is_some_and(|record| record.app.is_exclusive())
            && self.tasks_of_agent(&launch.agent).any(is_writer);
        if is_second { Err(Rejection::Stale(format!("app {app}"))) } else { Ok(()) }
    }

    /// Must be called before an app is removed.
    pub(in crate::state) fn keep_data_nodes(&mut self, id: &AppId, at: Timestamp) {
        let record = self.apps.get(id).filter(|record| self.has(Feature::LeftData) && record.app.is_exclusive());
        let Some(record) = record else { return };
        let writers = self.tasks_of_app(id).filter(|task| task.kill.is_none() && !WrittenPaths::of_task(&task.spec).is_empty());
        let nodes = writers.map(|task| &task.agent).chain(&record.data_nodes).unique().cloned().collect_vec();
        if nodes.is_empty() {
            return;
        }
        if self.left_data.len() >= LEFT_MAX
            && let Some(oldest) = self.left_data.iter().min_by_key(|(_, (at, _))| *at).map(|(id, _)| id.clone())
        {
            self.left_data.remove(&oldest);
        }
        self.left_data.insert(id.clone(), (at, nodes));
    }

    /// Must be called when the kill of a task is requested, and when it has terminated.
    pub(in crate::state) fn record_data_node(&mut self, task: &Task) {
        let Some(app) = task.spec.instance_of() else { return };
        if !self.has(Feature::DataNodes) || !may_have_run(task) || WrittenPaths::of_task(&task.spec).is_empty() {
            return;
        }
        let Some(record) = self.apps.get_mut(app) else { return };
        // The time of the request counts. Otherwise an instance that is scaled down and stops slowly would come before the one
        // that was to stay.
        if task.kill.is_some() && task.state.is_terminal() && record.data_nodes.contains(&task.agent) {
            return;
        }
        record.data_nodes.retain(|agent| *agent != task.agent);
        record.data_nodes.insert(0, task.agent.clone());
        if record.data_nodes.len() > self.agents.len() {
            record.data_nodes.retain(|agent| self.agents.contains_key(agent));
        }
    }
}

/// An agent only sends the newest status of a task, so one that has failed may have run without a report of that.
fn may_have_run(task: &Task) -> bool {
    let could_not_start = matches!(task.state, TaskState::Error | TaskState::Dropped)
        || matches!(task.reason, Reason::Exec | Reason::BadUnit | Reason::Resources);
    task.started_at.is_some() || (task.kill.is_none() && !could_not_start)
}
