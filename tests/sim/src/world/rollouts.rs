//! Rollouts during the recovery. Those with a deadline must end by themselves; clients only act where a rollout waits for them.

use super::World;
use super::recovery::{fits_a_one_off, fits_one_more};
use crate::client::app_id;
use crate::plan::{Request, RolloutAction};
use drover_core::model::apps::rollout::RolloutPhase;
use drover_core::state::{AppRecord, ClusterState};

impl World {
    /// The requests that rollouts wait for.
    pub(super) fn awaited_requests(&self) -> Vec<Request> {
        let state = &self.reference.state;
        let request = |app: u8| {
            let record = state.apps.get(&app_id(app))?;
            let (rollout, policy) = (record.rollout.as_deref()?, record.app.rollout);
            let must_launch = record.preparation().map_or(rollout.phase == RolloutPhase::Canary, |one| one.command().is_some());
            let fits = || match record.preparation() {
                Some(one) => fits_a_one_off(state, &record.app.id, &one.task),
                // A missing old instance comes before a canary.
                None => [Some(&record.app), state.definition_to_launch(&record.app.id)]
                    .into_iter()
                    .flatten()
                    .all(|app| fits_one_more(state, app)),
            };
            let action = match rollout.phase {
                _ if rollout.paused.is_some() => RolloutAction::Resume,
                phase if phase.has_canaries() && record.app.instances == 0 => RolloutAction::Insist,
                RolloutPhase::CanaryUp if policy.promote.is_none() => RolloutAction::Promote,
                _ if must_launch && policy.deadline.is_none() && !fits() => RolloutAction::Insist,
                RolloutPhase::Failed if has_its_old_instances(state, record) => RolloutAction::Insist,
                _ => return None,
            };
            Some(Request::Rollout { app, action })
        };
        (0..3).filter_map(request).collect()
    }

    /// Returns a `beforeDeploy` that runs, or a rollout that is held or has a deadline, whether or not its app can come up.
    pub(super) fn rollout_problem(&self) -> Option<String> {
        if let Some(task) = self.reference.state.tasks.values().find(|task| task.spec.options.one_off.is_some()) {
            return Some(format!("{} has not ended", task.id));
        }
        self.reference.state.apps.values().find_map(|record| {
            let rollout = record.rollout.as_deref()?;
            let must_end = record.app.rollout.deadline.is_some() || record.held().is_some() || record.has_failed_rollout();
            must_end.then(|| format!("the rollout of {} has not ended: {rollout:?}", record.app.id))
        })
    }
}

/// Whether a failed rollout has the old instances that it keeps, as far as they can be launched.
fn has_its_old_instances(state: &ClusterState, record: &AppRecord) -> bool {
    let (Some(held), Some(healthy)) = (record.held(), record.healthy_version()) else { return true };
    let old = state.tasks_of_app(&healthy.id).filter(|task| task.app_version() < Some(record.app.last_config_change_at));
    // Nodes and data decide about the instances of an app that stops first.
    old.count() >= held.old as usize || !fits_one_more(state, healthy) || healthy.stops_first() || record.app.stops_first()
}
