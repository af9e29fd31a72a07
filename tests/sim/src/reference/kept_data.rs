//! The invariant about data that returns by itself. It follows launches and statuses, and uses nothing of what drover records for that.

use super::Violation;
use drover_core::model::ids::{AppId, TaskId, VolumeId};
use drover_core::model::tasks::task::Task;
use drover_core::model::volumes::kept_data::KeepChange;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;

const NAME: &str = "data that was served never returns by itself";

/// For each set of copies: the directories that it was made from, and a task that has served with one of them since.
#[derive(Debug, Default)]
pub(super) struct KeptData(BTreeMap<String, (Vec<VolumeId>, Option<TaskId>)>);

impl KeptData {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(
        &mut self,
        command: &Command,
        before: &ClusterState,
        after: &ClusterState,
    ) -> Result<(), Violation> {
        for member in command.members() {
            let Command::ChangeVolumes { change, .. } = member else { continue };
            match &**change {
                VolumeChange::Keep(KeepChange::FinishCopy { set, .. }) => {
                    self.0.insert(set.clone(), (before.volumes_in_transfer(set).map(|it| it.id.clone()).collect(), None));
                }
                VolumeChange::Keep(KeepChange::ReturnData { app, set, is_automatic: true, .. }) => {
                    self.check_return(app, set, before, after)?;
                }
                _ => {}
            }
        }
        let serves = |task: &&Task| task.is_running() && task.passes_checks();
        for (volumes, served) in self.0.values_mut().filter(|(_, served)| served.is_none()) {
            let writes = |task: &&Task| {
                task.spec.options.volumes.iter().any(|it| !it.is_read_only && it.id().is_some_and(|id| volumes.contains(id)))
            };
            *served =
                volumes.iter().flat_map(|id| after.tasks_of_volume(id)).filter(writes).find(serves).map(|it| it.id.clone());
        }
        Ok(())
    }

    fn check_return(&self, app: &AppId, set: &str, before: &ClusterState, after: &ClusterState) -> Result<(), Violation> {
        let (volumes, served) = self.0.get(set).ok_or_else(|| (NAME, format!("{set} was never complete")))?;
        if let Some(task) = served {
            return Err((NAME, format!("{task} has served since {set}")));
        }
        if let Some(id) = volumes.iter().find(|id| after.copies.get(id).is_none()) {
            return Err(("what a return replaces stays as a copy", id.to_string()));
        }
        if before.apps[app].app.version == after.apps[app].app.version {
            return Err(("code and data return together", app.to_string()));
        }
        Ok(())
    }
}
