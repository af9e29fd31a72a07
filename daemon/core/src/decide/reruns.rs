//! Runs the `beforeDeploy` of an app without instances again, after a volume that it writes was deleted. That is how the
//! services of Compose that run once get their effect back. Called by the leader.
//!
//! The state [marks](AppRecord::is_rerun_due) such an app, and its next version runs the command. `apply` makes that version in the order of
//! the dependencies. Without an `apply`, the leader restarts the app.

use crate::decide::change::{self, Edit};
use crate::model::ids::DeploymentId;
use crate::model::time::Timestamp;
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;

/// The command that restarts the app, if that is due. It waits while the project around the app is stopped: the command would lack
/// its dependencies, and would make the volume again that an operator has just deleted.
pub(crate) fn decide(
    state: &ClusterState,
    record: &AppRecord,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> String,
) -> Option<Command> {
    if !record.is_rerun_due {
        return None;
    }
    let (app, id) = (&record.app, &record.app.id);
    let is_stopped = |other: &AppRecord| other.app.instances == 0 && other.app.before_deploy.is_none();
    let others = || state.apps.values().filter(|other| other.app.id != *id);
    let mut dependencies = others().filter(|other| state.depends_on(app, other.app.id.as_str()));
    let dependents = others().filter(|other| state.depends_on(&other.app, id.as_str())).collect_vec();
    if dependencies.any(|other| is_stopped(other) || other.is_rerun_due || other.preparation().is_some())
        || (!dependents.is_empty() && dependents.into_iter().all(is_stopped))
        || state.deployments_of(id).next().is_some()
    {
        return None;
    }
    let (edits, deployment) = ([(id.clone(), Edit::Restart)].into(), DeploymentId::new(new_id()));
    let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now };
    // After an error it is planned again at the next decision.
    let command = change::plan(state, request).ok()?.command();
    state.check_size_limit(std::slice::from_ref(&command)).is_ok().then_some(command)
}
