//! The progress of an app's deployment, for display: which new instance replaces which old one, and what that is waiting for.
//! It uses the same functions as the decisions of the parent module, so that both agree.

use super::instances::Instances;
use super::{Planner, ReplacementLimits};
use crate::decide::settling::{Settling, is_outdated};
use crate::model::apps::instance::Instance;
use crate::model::tasks::task::TaskState;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// The replacement of one instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceReplacement<'a> {
    /// The instance of an older configuration. `None`: it has terminated, or there was none.
    pub old: Option<Instance<'a>>,
    /// The instance of the current configuration.
    pub new: Option<Instance<'a>>,
    /// What the replacement waits for; `None`: it is complete.
    pub waits_for: Option<WaitsFor>,
}

/// What the replacement of an instance waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitsFor {
    /// An earlier step of the deployment.
    EarlierStep,
    /// The promotion of canaries, or the end of a pause.
    Held,
    /// Other instances to be up, because a minimum number of instances must stay up.
    Others {
        /// The minimum.
        stay_up: usize,
    },
    /// An older instance to terminate, because the maximum number of instances exists.
    Termination,
    /// A node that can run it.
    Node,
    /// The end of its back-off.
    BackOff {
        /// Its end.
        until: Timestamp,
        /// Number of consecutive failures.
        failures: u32,
    },
    /// Its unit to start.
    Start,
    /// Its unit to stop, because an operator stops it on the node. Then it is replaced.
    Stop,
    /// Its checks to pass.
    Checks,
    /// The end of its settling time.
    Settling {
        /// When that is.
        until: Timestamp,
    },
    /// Its node to be reachable again.
    Reconnection,
}

/// The replacements of an app: first the complete ones, last those that have not started. `restart_pause`: that of the
/// [scheduler](crate::leader::Scheduler::new).
pub fn replacements<'a>(
    state: &'a ClusterState,
    record: &AppRecord,
    restart_pause: Millis,
    now: Timestamp,
) -> Vec<InstanceReplacement<'a>> {
    let app = &record.app;
    let instances = Instances::of(state, app, now.into());
    let desired = record.wanted() as usize;
    let is_waiting = state.deployments_of(&app.id).any(|deployment| deployment.is_waiting(&app.id));

    let mut new = instances.new.clone();
    new.sort_by_key(|&instance| (!instances.is_up(instance), instance.staged_at(), instance.id()));
    let mut old: Vec<Instance<'_>> = state
        .instances_of_app(&app.id)
        .filter(|&instance| instance.is_being_killed() && is_outdated(state, app, instance))
        .collect_vec();
    let mut remaining = instances.old.clone();
    remaining.sort_by_key(|&instance| instances.kill_order(app, instance));
    old.extend(remaining);

    let launchable = instances.new_max(desired, ReplacementLimits::of(app).max_capacity);
    let until = Planner { state, record, restart_pause, clock: now.into() }.back_off(record.failures);
    let settling = Settling::of(state, app);
    let others = WaitsFor::Others { stay_up: ReplacementLimits::of(app).min_healthy };
    let waits_for = |index: usize, old: Option<Instance<'_>>, new: Option<Instance<'_>>| {
        let is_ending = old.is_some_and(Instance::is_being_killed);
        match new {
            _ if is_waiting => Some(WaitsFor::EarlierStep),
            None if record.held().is_some_and(|held| index >= held.new as usize) => Some(WaitsFor::Held),
            Some(instance) if record.held().is_some() && old.is_some() && instances.is_up(instance) => Some(WaitsFor::Held),
            Some(instance) if instances.is_up(instance) => match old {
                None => None,
                Some(_) if is_ending => Some(WaitsFor::Termination),
                Some(_) => Some(others),
            },
            Some(instance) => Some(match instance.state() {
                TaskState::Unreachable => WaitsFor::Reconnection,
                TaskState::Running => {
                    settling.settling_until(instance, now).map_or(WaitsFor::Checks, |until| WaitsFor::Settling { until })
                }
                TaskState::Killing => WaitsFor::Stop,
                _ => WaitsFor::Start,
            }),
            None if index < launchable => Some(match until {
                Some(until) => WaitsFor::BackOff { until, failures: record.failures.count },
                None => WaitsFor::Node,
            }),
            None if is_ending || old.is_none() => Some(WaitsFor::Termination),
            None => Some(others),
        }
    };
    let count = desired.max(new.len()).max(old.len());
    // Old instances are killed in this order, so the first replacements no longer have one.
    let without_old = count - old.len();
    let replacement = |index: usize| {
        let old = index.checked_sub(without_old).map(|index| old[index]);
        let new = new.get(index).copied();
        InstanceReplacement { old, new, waits_for: waits_for(index, old, new) }
    };
    (0..count).map(replacement).collect_vec()
}
