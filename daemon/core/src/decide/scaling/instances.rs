//! Sorts the instances of a group by what they are now, and gives the orders in which they are killed.

use crate::decide::draining;
use crate::decide::settling::{Settling, is_outdated};
use crate::decide::spread;
use crate::model::apps::app::{App, KillSelection};
use crate::model::apps::instance::Instance;
use crate::model::clock::Clock;
use crate::model::ids::TaskId;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::sandbox;
use crate::model::tasks::store_paths;
use crate::model::tasks::task::TaskState;
use crate::model::time::{Millis, Timestamp};
use crate::state::ClusterState;
use itertools::Itertools;
use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A launched task that does not run within this time is killed and replaced (Marathon's `task_launch_timeout`).
pub const LAUNCH_TIMEOUT: Millis = Millis::from_secs(300);

/// How well an instance serves its app, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    /// It does not run.
    None,
    /// Its settling time has passed, but it does not pass its checks.
    Failing,
    /// It has not been running for long enough to count as up.
    Settling,
    Up,
}

/// The instances of a group.
#[derive(Default)]
pub(super) struct Instances<'a> {
    /// Instances of the wanted configuration without a kill request. Those that leave their node count as older ones.
    pub(super) new: Vec<Instance<'a>>,
    /// Number of instances of the wanted configuration with a kill request, and of those that get one now.
    pub(super) new_killed: usize,
    /// Instances of older configurations without a kill request.
    pub(super) old: Vec<Instance<'a>>,
    /// Like `new_killed`, but for older configurations.
    pub(super) old_killed: usize,
    /// Number of those of `old_killed` that leave their node.
    pub(super) leaving: usize,
    /// Instances that did not start within the launch timeout.
    pub(super) overdue: Vec<Instance<'a>>,
    /// Instances on draining nodes that have never passed their checks. Their replacements may never do so either.
    pub(super) unserved: Vec<Instance<'a>>,
    /// Instances with volumes whose number is no longer wanted.
    pub(super) surplus: Vec<Instance<'a>>,
    /// Instances of `new` and `old` that are in their settling time.
    settling: BTreeSet<&'a TaskId>,
    /// When one of them is sorted differently even if nothing changes.
    pub(super) wake_at: Option<Timestamp>,
}

impl<'a> Instances<'a> {
    pub(super) fn of(state: &'a ClusterState, app: &App, clock: Clock<'_>) -> Self {
        Self::among(state, app, state.instances_of_app(&app.id), clock)
    }

    /// Only these instances of the app.
    pub(super) fn among(
        state: &'a ClusterState,
        app: &App,
        instances: impl Iterator<Item = Instance<'a>>,
        clock: Clock<'_>,
    ) -> Self {
        // `Settling::of` goes through all instances, and most of them have been running for longer than the maximum.
        let (longest, settling) = (Settling::longest(app), LazyCell::new(|| Settling::of(state, app)));
        let settling_until = |it| longest.settling_until(it, clock).and_then(|_| settling.settling_until(it, clock));
        Self::sort(state, app, instances, |instance| is_outdated(state, app, instance), settling_until, clock)
    }

    /// A group of a held rollout. It wants the configurations that they have.
    pub(super) fn held(
        state: &'a ClusterState,
        app: &App,
        instances: impl Iterator<Item = Instance<'a>>,
        settling: Settling,
        clock: Clock<'_>,
    ) -> Self {
        Self::sort(state, app, instances, |it| state.is_leaving(it.task()), |it| settling.settling_until(it, clock), clock)
    }

    fn sort(
        state: &'a ClusterState,
        app: &App,
        instances: impl Iterator<Item = Instance<'a>>,
        is_old: impl Fn(Instance<'a>) -> bool,
        settling_until: impl Fn(Instance<'a>) -> Option<Timestamp>,
        clock: Clock<'_>,
    ) -> Self {
        let mut sorted = Self::default();
        for instance in instances {
            let task = instance.task();
            let (staying, killed) = match is_old(instance) {
                true => (&mut sorted.old, &mut sorted.old_killed),
                false => (&mut sorted.new, &mut sorted.new_killed),
            };
            let unreachable_since = instance.unreachable_since().map(|since| clock.start(task.id.as_str(), since));
            let inactive_at = unreachable_since.and_then(|since| app.unreachable_strategy().inactive_at(since));
            let deadlines = [draining::deadline(state, task, clock), inactive_at, start_deadline(instance, clock)];
            let [is_drained, is_inactive, is_overdue] = deadlines.map(|at| at.is_some_and(|at| at <= clock.now));
            if instance.is_being_killed() && unreachable_since.is_some() && state.holds_volume(task) {
                // It stays until its node is back, and must not keep other instances from being replaced meanwhile.
            } else if instance.is_being_killed() || is_drained {
                *killed += 1;
                sorted.leaving += usize::from(state.is_leaving(task));
            } else if app.has_own_volumes() && instance.number().is_some_and(|number| number >= app.instances) {
                *killed += 1;
                sorted.surplus.push(instance);
            } else if is_inactive {
                // Another instance takes its place.
            } else if is_overdue {
                *killed += 1;
                sorted.overdue.push(instance);
            } else if state.drain_of(task).is_some() && has_never_served(instance) && !app.every_node {
                *killed += 1;
                sorted.unserved.push(instance);
            } else {
                staying.push(instance);
                let settled_at = settling_until(instance);
                sorted.settling.extend(settled_at.map(|_| instance.id()));
                sorted.wake_at = deadlines.into_iter().chain([settled_at, sorted.wake_at]).flatten().min();
            }
        }
        sorted
    }

    /// The instance must be one of `new` or `old`.
    pub(super) fn service(&self, instance: Instance<'_>) -> Service {
        match () {
            () if !instance.is_running() => Service::None,
            () if self.settling.contains(instance.id()) => Service::Settling,
            () if instance.passes_checks() => Service::Up,
            () => Service::Failing,
        }
    }

    pub(super) fn is_up(&self, instance: Instance<'_>) -> bool {
        self.service(instance) == Service::Up
    }

    /// Number of instances that are up.
    pub(super) fn up(&self) -> usize {
        self.new.iter().chain(&self.old).filter(|&&instance| self.is_up(instance)).count()
    }

    /// Whether all are new and up.
    pub(super) fn are_settled(&self) -> bool {
        self.old.len() + self.old_killed + self.new_killed == 0 && self.up() == self.new.len()
    }

    /// The order in which instances of older configurations are killed.
    pub(super) fn kill_order<'b>(&self, app: &App, instance: Instance<'b>) -> impl Ord + use<'b> {
        // Verdicts are ordered from best to worst.
        (self.service(instance), instance.verdict() < Verdict::Failing, age_order(app, instance))
    }

    /// Maximum number of new instances. While older ones are replaced, all count towards `max_capacity`.
    pub(super) fn new_max(&self, wanted: usize, max_capacity: usize) -> usize {
        let old = self.old.len() + self.old_killed;
        if old == 0 { wanted } else { wanted.min(max_capacity.saturating_sub(old + self.new_killed)) }
    }

    /// The new instances whose health checks have failed too often, in the order in which they are killed. Those that have never been
    /// healthy come first. If the checks are broken, these are the replacements, so the other instances stay.
    pub(super) fn failed(&self) -> Vec<Instance<'a>> {
        let mut failed = self.new.iter().copied().filter(|&instance| has_failed(instance)).collect_vec();
        failed.sort_by_key(|instance| (instance.has_been_healthy(), Reverse(instance.staged_at()), instance.id()));
        failed
    }

    /// Number of instances that are no replacements which are still starting.
    pub(super) fn present(&self) -> usize {
        self.new.iter().chain(&self.old).filter(|&&instance| has_failed(instance) || self.counts_as_present(instance)).count()
    }

    /// Whether an instance that has not failed counts as present. Otherwise it counts as a replacement that is still
    /// starting. Readiness does not matter, because it only affects deployments. An instance that is unreachable, or whose
    /// failing checks never cause a replacement, may stay in that state permanently, so it counts as present.
    pub(super) fn counts_as_present(&self, instance: Instance<'_>) -> bool {
        match instance.verdict() {
            _ if instance.state() == TaskState::Unreachable => true,
            _ if !instance.is_running() || self.settling.contains(instance.id()) => false,
            Verdict::Healthy => true,
            // The last probe of some checks failed. Each of these checks must be one that never causes a replacement.
            Verdict::Failing => {
                let mut checks = instance.task().spec.checks.health.iter().zip(&instance.task().health.checks);
                checks.all(|(check, result)| result.verdict != Verdict::Failing || check.failures_allowed().is_none())
            }
            Verdict::Unknown | Verdict::Failed => false,
        }
    }

    /// Selects `count` new instances to kill when an app is scaled down: first those that the user selected, then those whose removal
    /// keeps each `GROUP_BY` even, then those that are not up, then those of the fullest node, then by age.
    pub(super) fn victims(&self, state: &ClusterState, app: &App, count: usize) -> Vec<Instance<'a>> {
        if count == 0 {
            return Vec::new();
        }
        let kill_first: BTreeSet<&TaskId> = state.deployments_of(&app.id).flat_map(|it| &it.kill_first).collect();
        let key = |it: Instance<'a>| (!kill_first.contains(it.id()), (condition_order(it), self.is_up(it)), age_order(app, it));
        let mut victims = spread::stop_order(state, app, &self.new, key);
        victims.truncate(count);
        victims
    }
}

/// When an instance is killed unless it runs by then. If its node restarts it, only systemd's timeout applies.
fn start_deadline(instance: Instance<'_>, clock: Clock<'_>) -> Option<Timestamp> {
    let task = instance.task();
    if !matches!(instance.state(), TaskState::Staging | TaskState::Starting) || task.restarts.is_some() {
        return None;
    }
    // A task that notifies systemd when it is ready has its own start timeout.
    let own = Some(&task.spec.properties).filter(|properties| sandbox::notifies_ready(properties));
    let own = own.and_then(sandbox::start_timeout).unwrap_or_default();
    // The task gets more time if its agent has reported a slow fetch of store paths or an image. That is an
    // additional status before `Starting`, which otherwise is the first one and has `seq` 1. Changes of the `STATUS=` text
    // also raise `seq`, but only tasks that name one of these have a fetch time.
    let has_slow_fetch = task.seq > u64::from(instance.state() == TaskState::Starting);
    let fetches = if has_slow_fetch { store_paths::fetch_time(&task.spec) } else { Millis(0) };
    Some(clock.start(task.id.as_str(), task.staged_at) + LAUNCH_TIMEOUT + own + fetches + store_paths::steps_time(&task.spec))
}

/// A restart on its node resets the results of the checks, so such an instance may have served.
fn has_never_served(instance: Instance<'_>) -> bool {
    let has_passed = instance.verdict() != Verdict::Unknown && instance.has_been_healthy() && instance.is_ready();
    instance.is_running() && !instance.passes_checks() && !has_passed && instance.task().restarts.is_none()
}

fn has_failed(instance: Instance<'_>) -> bool {
    instance.is_running() && instance.verdict() == Verdict::Failed
}

fn condition_order(instance: Instance<'_>) -> u8 {
    match instance.state() {
        TaskState::Unreachable => 0,
        // An operator is stopping its unit on the node. It will exit soon, so another instance must be kept.
        TaskState::Killing => 1,
        TaskState::Staging => 2,
        TaskState::Starting => 3,
        _ => 4,
    }
}

fn age_order<'a>(app: &App, instance: Instance<'a>) -> (i64, &'a TaskId) {
    let at = instance.staged_at().0;
    let order = match app.kill_selection {
        KillSelection::YoungestFirst => -at,
        KillSelection::OldestFirst => at,
    };
    (order, instance.id())
}
