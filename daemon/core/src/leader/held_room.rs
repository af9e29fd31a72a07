//! Keeps room for [exclusive](crate::app::App::is_exclusive) apps during their back-off. They can run on no other node, so whatever
//! took their resources after a crash would keep them down.

use super::Scheduler;
use super::changes::Changes;
use super::launch::LaunchKey;
use crate::ids::AppId;
use crate::scaling::Scaling;
use crate::state::ClusterState;
use crate::time::Timestamp;

impl Scheduler {
    /// Subtracts what their delayed instances need from the free resources, for this decision.
    pub(super) fn hold_room(&mut self, state: &ClusterState, changes: &Changes, scaling: &Scaling, now: Timestamp) {
        changes.apps.iter().for_each(|app| _ = self.delayed_writers.remove(app));
        let is_exclusive = |app: &&AppId| state.apps.get(*app).is_some_and(|record| record.app.is_exclusive());
        self.delayed_writers.extend(scaling.delayed.keys().filter(is_exclusive).cloned());
        for app in &self.delayed_writers {
            let Some(mut request) = self.request(state, &LaunchKey::App(app.clone()), now) else { continue };
            // These launches are not proposed, so the next decision finds the resources free again.
            while request.left > 0
                && let Some(launch) = request.launch(&mut self.capacities, &mut || "held".to_owned())
            {
                self.recheck.agents.insert(launch.agent);
            }
        }
    }
}
