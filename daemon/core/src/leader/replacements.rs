//! Stops an instance with volumes for a new version only if the replacement will fit on its node. It can run on no other, so the
//! app would otherwise be down until an operator notices it.

use super::Scheduler;
use super::changes::Changes;
use super::placement::reasons_against;
use crate::decide::scaling::REPLACED;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::resources::Scalars;
use crate::model::task::Task;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use std::collections::BTreeMap;

impl Scheduler {
    /// Kills the instances whose replacements will fit. `outdated`: those of the changed apps that their upgrade strategy allows to
    /// kill. The others are examined again when their agent is one of `agents_to_retry`, and always if the last decision `had_quotas`.
    pub(super) fn kill_replaceable_instances(
        &mut self,
        state: &ClusterState,
        changes: &Changes,
        outdated: BTreeMap<AppId, Vec<TaskId>>,
        agents_to_retry: &[AgentId],
        had_quotas: bool,
        now: Timestamp,
    ) -> Vec<Command> {
        if !self.outdated.is_empty() {
            changes.apps.iter().for_each(|app| _ = self.outdated.remove(app));
        }
        outdated.into_iter().for_each(|(app, tasks)| _ = self.outdated.insert(app, tasks));
        let mut commands = Vec::new();
        // What the replacements of the instances that are killed now need in addition.
        let mut growth: BTreeMap<&AgentId, Scalars> = BTreeMap::new();
        for (id, tasks) in &self.outdated {
            let Some(record) = state.apps.get(id) else { continue };
            let is_due = |task: &&Task| changes.apps.contains(id) || had_quotas || agents_to_retry.contains(&task.agent);
            for task in tasks.iter().filter_map(|task| state.tasks.get(task)).filter(is_due) {
                let taken = growth.entry(&task.agent).or_default();
                if reasons_against(state, &self.capacities, &self.quotas, &self.released_ports, task, taken).is_empty() {
                    *taken = taken.plus(&record.app.template().room().minus(&task.allocation.total()));
                    commands.push(Command::KillTask { task: task.id.clone(), why: REPLACED.to_owned(), at: now });
                } else if !taken.is_zero() {
                    self.recheck.apps.insert(id.clone());
                }
            }
        }
        commands
    }
}
