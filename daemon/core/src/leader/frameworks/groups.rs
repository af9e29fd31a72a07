//! Launches the task groups of frameworks. Each task is planned like a single one, and one command launches all of them.

use super::operations::Accepted;
use super::{LaunchError, Launches, plan_launches};
use crate::leader::Scheduler;
use crate::model::frameworks::framework::{CustomGroup, GroupInfo, Launch};
use crate::model::json::json_bytes;
use crate::model::tasks::task::{ExecutorPart, GroupMember, TaskGroup};
use crate::state::{ClusterState, Command};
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
        if info.tasks.iter().any(|task| task.options.network.is_some()) {
            let why = "the tasks of a group cannot share an address of the cluster network: remove network_infos, or launch \
                       them one by one";
            return Err(LaunchError::InvalidGroup(why.to_owned()));
        }
        let executor = info.custom.as_ref().map(|custom| &custom.executor);
        if executor.is_some() && !accepted.agent.info.runs_executor_groups {
            return Err(LaunchError::InvalidGroup(format!(
                "node {} does not pass groups to executors: it has an earlier release or no port for them, or the cluster \
                 version is below 10 (drover cluster raise-version)",
                accepted.agent.info.host
            )));
        }
        let key = (accepted.offer.framework.clone(), accepted.offer.agent.clone(), info.executor.clone());
        let (mut left, mut new) = (accepted.clone(), Vec::new());
        let planned = info.tasks.iter().try_for_each(|task| {
            let planned = plan_launches(state, &left, task, executor, launches).map_err(|error| match error {
                LaunchError::Invalid(why) => LaunchError::InvalidGroup(format!("task {} of the group: {why}", task.task)),
                other => other,
            })?;
            for launch in planned {
                Arc::make_mut(&mut left.offer.resources).subtract(&launch.allocation);
                if launch.spec.is_executor() {
                    // The next tasks run in the same one.
                    launches.executors.insert(key.clone(), launch.clone());
                }
                new.push(launch);
            }
            Ok(())
        });
        if let Err(error) = planned.and_then(|()| add_command(state, info, &mut new, launches)) {
            if new.iter().any(|launch| launch.spec.is_executor()) {
                launches.executors.remove(&key);
            }
            return Err(error);
        }
        new.iter().for_each(|launch| self.record_framework_launch(&left.offer, launch));
        *accepted = left;
        Ok(())
    }
}

/// Adds the command with the launches of a group.
fn add_command(
    state: &ClusterState,
    info: &GroupInfo,
    new: &mut [Launch],
    launches: &mut Launches<'_>,
) -> Result<(), LaunchError> {
    let Some(first) = new.iter().find(|launch| !launch.spec.is_executor()) else { return Ok(()) };
    let group = Box::new(TaskGroup { first: first.task.clone(), executor: info.executor.clone() });
    for launch in new.iter_mut().filter(|launch| !launch.spec.options.scratch.is_empty()) {
        Arc::make_mut(&mut launch.spec).options.scratch_of = Some(group.first.clone());
    }
    if let Some(CustomGroup { task_infos, .. }) = info.custom.as_deref() {
        let tasks = new.iter_mut().filter(|launch| !launch.spec.is_executor()).zip(task_infos);
        for (position, (launch, task_info)) in tasks.enumerate() {
            if let Some(ExecutorPart::Task { info, group: member, .. }) =
                Arc::make_mut(&mut launch.spec).executor.as_deref_mut()
            {
                info.clone_from(task_info);
                *member = Some(GroupMember { first: group.first.clone(), position, size: task_infos.len() });
            }
        }
    }
    let command = Command::LaunchGroup { group, launches: new.to_vec(), at: launches.at };
    if !state.supports(&command) {
        let why = "task groups need a newer cluster version: drover cluster raise-version";
        return Err(LaunchError::InvalidGroup(why.to_owned()));
    }
    // One more for the comma in the proposal.
    let bytes = json_bytes(&command) + 1;
    launches.add([command], bytes)
}
