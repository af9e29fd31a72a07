//! Decides about an app whose rollout is [held](AppRecord::held). Its new and its old instances are kept like those of two apps:
//! each group has its own number, definition and back-off, and only a drain or a failure replaces one of its instances.

use super::{Instances, Scaling, delayed_launch_at, kill};
use crate::decide::settling::{Settling, is_current};
use crate::model::app::App;
use crate::model::instance::Instance;
use crate::model::rollout::Held;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState};

/// Why instances above the held numbers are killed.
const NOT_KEPT: &str = "the rollout does not keep it";

impl Scaling {
    pub(super) fn decide_held(
        &mut self,
        state: &ClusterState,
        record: &AppRecord,
        held: Held,
        restart_pause: Millis,
        now: Timestamp,
    ) {
        let (id, launches_old) = (&record.app.id, state.launches_old(record));
        let healthy = record.healthy_version();
        // The rollout waits for the end of this time, so it must be the one after which the app is checked again.
        let settling = Some(Settling::of(state, &record.app).0);
        for (is_old, count) in [(false, held.new), (true, held.old)] {
            // Every instance of the group counts as current.
            let whole = App { last_config_change_at: Timestamp(i64::MIN), settling, ..record.app.clone() };
            let mut members = state.instances_of_app(id).filter(|&instance| is_current(&record.app, instance) != is_old);
            let mut instances = Instances::among(state, &whole, &mut members, now);
            let is_healthy = |it: Instance<'_>| healthy.is_some_and(|app| it.version() <= Some(app.version));
            let mut staying = std::mem::take(&mut instances.new);
            staying.sort_by_key(|&it| (!instances.is_up(it), !is_healthy(it), it.staged_at(), it.id()));
            let excess = staying.split_off(staying.len().min(count as usize));
            self.commands.extend(excess.iter().map(|&instance| kill(instance, NOT_KEPT, now)));
            (instances.new, instances.new_killed) = (staying, instances.new_killed + excess.len());

            let failures = if is_old { record.old_failures() } else { record.failures };
            let until = delayed_launch_at(failures, record.app.backoff, restart_pause, now);
            let mut group = Self::default();
            group.decide_instances(state, record, &App { instances: count, ..whole }, &instances, until, now);
            self.commands.extend(group.commands);
            self.wakes.extend(group.wakes);
            self.unhealthy.extend(group.unhealthy);
            // The launch queue has one definition of an app at a time.
            if is_old == launches_old {
                self.missing.extend(group.missing);
                self.delayed.extend(group.delayed);
                self.moves.extend(group.moves);
            }
        }
    }
}
