//! Checks a change of apps against `[master.limits]`. Apps that exceed a limit already, because it was lowered, may stay and
//! shrink.

use super::{ChangeError, Edit, Excess, Plan, Request};
use crate::decide::preparations;
use crate::model::apps::sidecar::Sidecar;
use crate::model::ids::AppId;
use crate::model::time::Millis;
use crate::state::ClusterState;

/// The limits of apps.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum number of apps.
    pub apps: usize,
    /// Maximum number of instances of one app.
    pub instances: usize,
    /// Maximum number of instances of all apps together.
    pub instances_total: usize,
    /// Longest time between SIGTERM and SIGKILL.
    pub kill_grace: Millis,
}

/// As [`plan`](super::plan), for the request of a client. It must stay within limits, and does not pass a failed `beforeDeploy`.
///
/// # Errors
/// The first problem found.
pub fn plan_within(state: &ClusterState, limits: Limits, request: Request) -> Result<Plan, ChangeError> {
    let is_new = |(id, edit): &(&AppId, &Edit)| matches!(edit, Edit::Put(_)) && !state.apps.contains_key(*id);
    let added = request.edits.iter().filter(is_new).count();
    let removed = request.edits.values().filter(|edit| matches!(edit, Edit::Remove)).count();
    if added > removed && state.apps.len() + added - removed > limits.apps {
        return Err(ChangeError::TooManyApps { max: limits.apps, count: state.apps.len() + added - removed });
    }
    let mut excesses = Vec::new();
    let (mut replaced, mut requested, mut is_scaled_up) = (0, 0, false);
    for (id, edit) in &request.edits {
        let before = state.apps.get(id).map_or(0, |record| record.app.instances as usize);
        let after = match edit {
            Edit::Put(app) => app.instances as usize,
            Edit::Restart | Edit::UndoRestart(_) => before,
            Edit::Remove => 0,
        };
        if after > before && after > limits.instances {
            excesses.push((id.clone(), Excess::Instances(limits.instances)));
        }
        if let Edit::Put(app) = edit
            && app.kill_grace.is_some_and(|grace| grace > limits.kill_grace)
            && state.apps.get(id).is_none_or(|record| record.app.kill_grace != app.kill_grace)
        {
            excesses.push((id.clone(), Excess::KillGrace(limits.kill_grace)));
        }
        let is_too_long = |one: &Sidecar| one.kill_grace.is_some_and(|grace| grace > limits.kill_grace);
        if let Edit::Put(app) = edit
            && app.options.all_sidecars().any(is_too_long)
            && state.apps.get(id).is_none_or(|record| !record.app.options.all_sidecars().eq(app.options.all_sidecars()))
        {
            excesses.push((id.clone(), Excess::KillGrace(limits.kill_grace)));
        }
        is_scaled_up |= after > before;
        (replaced, requested) = (replaced + before, requested + after);
    }
    if !excesses.is_empty() {
        return Err(ChangeError::AboveLimits(excesses));
    }
    // Counting takes time for each app.
    if is_scaled_up {
        let count = state.apps.values().map(|record| record.app.instances as usize).sum::<usize>() + requested - replaced;
        if count > limits.instances_total {
            return Err(ChangeError::TooManyInstances { max: limits.instances_total, count });
        }
    }
    preparations::plan(state, request)
}
