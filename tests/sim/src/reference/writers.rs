//! The invariants about apps that write a directory of their node. They use nothing of drover's own rules.

use super::Violation;
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AgentId, AppId, TaskId};
use drover_core::model::tasks::task::Workload;
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;

/// The instances that write, and where their data is.
#[derive(Debug, Default)]
pub(crate) struct Writers {
    /// Each with its app, the number of writers launched before it, and whether it must be the only one on its node.
    launched: BTreeMap<TaskId, (AppId, usize, bool)>,
    /// The apps that have always been a single writer, and the agent on which that has run.
    single: BTreeMap<AppId, Option<AgentId>>,
}

impl Writers {
    /// A command was applied. `state`: the state after it.
    pub(super) fn committed(&mut self, command: &Command, state: &ClusterState) -> Result<(), Violation> {
        match command {
            Command::ChangeApps { changes, .. } => {
                for change in changes {
                    if !change.to.as_ref().is_some_and(|app| writes(app) && app.instances <= 1 && !app.every_node) {
                        self.single.remove(&change.id);
                    } else if change.based_on.is_none() && state.instance_count_of_app(&change.id) == 0 {
                        self.single.insert(change.id.clone(), None);
                    }
                }
            }
            Command::LaunchTask { launch, .. } => {
                let (Workload::App { version, .. }, Some(id)) = (&launch.spec.workload, launch.spec.instance_of()) else {
                    return Ok(());
                };
                let app = &state.apps[id].versions[version];
                if writes(app) {
                    // The only constraint in simulated apps is one instance per node.
                    let is_alone = app.instances <= 1 || app.every_node || !app.constraints.is_empty();
                    self.launched.insert(launch.task.clone(), (id.clone(), self.launched.len(), is_alone));
                }
                if let Some(Some(home)) = self.single.get(id)
                    && *home != launch.agent
                {
                    return Err((
                        "a writer stays with its data",
                        format!("{} is on {}, not on {home}", launch.task, launch.agent),
                    ));
                }
            }
            Command::RecordStatus { status, .. } => {
                if let Some(task) = state.tasks.get(&status.task).filter(|task| task.is_running())
                    && let Some(home) = self.launched.get(&task.id).and_then(|(app, ..)| self.single.get_mut(app))
                {
                    *home = Some(task.agent.clone());
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A unit was started for `task`. `others`: the tasks whose units run on the same machine.
    pub(crate) fn data_has_one_writer<'a>(
        &self,
        task: &TaskId,
        mut others: impl Iterator<Item = &'a TaskId>,
    ) -> Result<(), Violation> {
        let Some(own) = self.launched.get(task) else { return Ok(()) };
        // The definition at the later launch counts.
        let is_second = |other: &(AppId, usize, bool)| other.0 == own.0 && own.max(other).2;
        match others.find(|other| *other != task && self.launched.get(*other).is_some_and(is_second)) {
            Some(other) => Err(("data has one writer", format!("{task} starts while {other} runs"))),
            None => Ok(()),
        }
    }
}

fn writes(app: &App) -> bool {
    app.properties.contains_key("ReadWritePaths")
}
