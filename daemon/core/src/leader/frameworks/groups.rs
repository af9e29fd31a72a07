//! Launches the task groups of frameworks. Each task is planned like a single one, and one command launches all of them.

use super::operations::Accepted;
use super::{LaunchError, Launches, plan_launches};
use crate::framework::GroupInfo;
use crate::json::json_bytes;
use crate::leader::Scheduler;
use crate::state::{ClusterState, Command};
use crate::task::TaskGroup;
use std::sync::Arc;

impl Scheduler {
    /// Launches all tasks of a group. After an error, the resources of all are left for the next operations.
    pub(super) fn launch_group(
        &mut self,
        state: &ClusterState,
        accepted: &mut Accepted,
        info: &GroupInfo,
        launches: &mut Launches<'_>,
    ) -> Result<(), LaunchError> {
        let (mut left, mut new) = (accepted.clone(), Vec::new());
        for task in &info.tasks {
            let planned = plan_launches(state, &left, task, launches).map_err(|error| match error {
                LaunchError::Invalid(why) => LaunchError::InvalidGroup(format!("task {} of the group: {why}", task.task)),
                other => other,
            })?;
            planned.iter().for_each(|launch| _ = Arc::make_mut(&mut left.offer.resources).subtract(&launch.allocation));
            new.extend(planned);
        }
        let Some(first) = new.first() else { return Ok(()) };
        let group = Box::new(TaskGroup { first: first.task.clone(), executor: info.executor.clone() });
        let command = Command::LaunchGroup { group, launches: new.clone(), at: launches.at };
        if !state.supports(&command) {
            let why = "task groups need a newer cluster version: drover cluster raise-version";
            return Err(LaunchError::InvalidGroup(why.to_owned()));
        }
        // One more for the comma in the proposal.
        let bytes = json_bytes(&command) + 1;
        launches.add([command], bytes)?;
        new.iter().for_each(|launch| self.record_framework_launch(&left.offer, launch));
        *accepted = left;
        Ok(())
    }
}
