//! Decides how many instances of each app to launch or kill, and whether the current step of a deployment is complete. A
//! decision depends only on the state, the time and the configuration, so a new leader continues an upgrade at the same
//! point.
//!
//! Instances on a draining agent are replaced like those of an older version, within the limits of the same upgrade strategy. But
//! they are only killed when their replacements have been launched, or will fit on another agent ([`Moves`]). The same holds for
//! instances that are moved on request.

use crate::decide::every_node::is_deployed;
use crate::decide::settling::{Settling, is_current, is_outdated};
use crate::model::app::{App, Backoff, Failures, KillSelection, Operator};
use crate::model::deployment::{Action, ActionKind, Deployment};
use crate::model::health::Verdict;
use crate::model::ids::{AgentId, AppId, DeploymentId, TaskId};
use crate::model::instance::Instance;
use crate::model::rollout::RolloutStep;
use crate::model::sandbox;
use crate::model::store_paths;
use crate::model::task::{Task, TaskState};
use crate::model::time::{CLOCK_DIFFERENCE_MAX, Millis, Timestamp, clock_was_set_back};
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

mod every_node;
mod held;
pub mod progress;

/// A launched task that does not run within this time is killed and replaced (Marathon's `task_launch_timeout`).
pub const LAUNCH_TIMEOUT: Millis = Millis::from_secs(300);

/// The decision about some apps and deployments.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Scaling {
    /// Commands to propose: kills and completed deployment steps.
    pub commands: Vec<Command>,
    /// Number of instances to launch now.
    pub missing: BTreeMap<AppId, u32>,
    /// With `everyNode`, the nodes on which these are launched.
    pub due_nodes: BTreeMap<AppId, BTreeSet<AgentId>>,
    /// Number of instances to launch after the back-off, and its end.
    pub delayed: BTreeMap<AppId, (u32, Timestamp)>,
    /// Instances to kill because their health checks have failed too often. How many are killed now also depends on how many
    /// missing instances do not fit on any agent.
    pub unhealthy: BTreeMap<AppId, Unhealthy>,
    /// Instances on draining agents that must be killed before their replacements are launched.
    pub moves: BTreeMap<AppId, Moves>,
    /// Instances with volumes or `everyNode` that a new version replaces. They are only killed if the replacement will fit on their agent.
    pub outdated: BTreeMap<AppId, Vec<TaskId>>,
    /// When to decide about an app again even if its state has not changed.
    pub wakes: Vec<(Timestamp, AppId)>,
}

/// The instances of an app whose health checks have failed too often, and the limits for replacing them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unhealthy {
    /// The instances with the reason, in the order in which they are killed.
    instances: Vec<(TaskId, String)>,
    /// Maximum number of instances that are replaced at the same time.
    replaced_max: usize,
    /// Number of instances that are being replaced, if each missing one fits on an agent.
    being_replaced: usize,
    /// Number of instances that are being killed. Their resources are not free yet.
    terminating: usize,
    /// When an instance last failed or was killed as unhealthy, if none is up.
    last_failure: Option<Timestamp>,
}

impl Unhealthy {
    /// The commands that kill instances now. `unplaced`: how many missing instances of the app do not fit on any agent.
    ///
    /// A missing instance that does not fit on any agent does not count as a replacement: otherwise one unreachable node would
    /// prevent the replacement of unhealthy instances on all others.
    ///
    /// Exception: it counts while the checks may be broken (`checks_suspect_until`). Each kill could then stop an
    /// instance that works, and its replacement might not fit because another app has taken the resources.
    pub fn kills(&self, unplaced: u32, now: Timestamp) -> impl Iterator<Item = Command> {
        let unplaced =
            if self.checks_suspect_until(now).is_some() { 0 } else { (unplaced as usize).saturating_sub(self.terminating) };
        let being_replaced = self.being_replaced.saturating_sub(unplaced);
        let killed = self.instances.iter().take(self.replaced_max.saturating_sub(being_replaced));
        killed.map(move |(task, why)| Command::KillUnhealthy { task: task.clone(), why: why.clone(), at: now })
    }

    /// Until when the checks themselves may be broken: no instance is up, and the last failure was within [`LAUNCH_TIMEOUT`].
    pub(crate) fn checks_suspect_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.last_failure.filter(|at| !clock_was_set_back(*at, now)).map(|at| at + LAUNCH_TIMEOUT).filter(|until| now < *until)
    }
}

/// The instances of an app on draining agents, if the app allows no additional instance while they are replaced. They are only killed
/// if their replacements will fit on other agents. The others are killed last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Moves {
    /// The instances that the upgrade strategy allows to kill now, in this order.
    pub instances: Vec<TaskId>,
    /// Number of instances that are being killed. Their replacements are launched when they have terminated.
    pub terminating: u32,
}

/// Why instances on draining agents are killed.
pub const DRAINED: &str = "its node is drained";

/// Why instances are killed that are moved on request.
pub const MOVED: &str = "it is moved to another node, to spread its app";

/// Why instances of older configurations are killed.
pub const REPLACED: &str = "a new version replaces it";

/// Number of consecutive failures after which [`decide`]'s `restart_pause` applies.
const QUICK_RESTARTS: u32 = 3;

/// Decides about these apps, of which the deleted ones have no record, and these deployments. `unfinished` contains the index of the action
/// that each deployment waits for; the caller keeps it from one decision to the next. An app that fails repeatedly waits at
/// least `restart_pause` before each launch, even if its own back-off is shorter, because frequent starts overload the node's
/// systemd.
pub fn decide<'a>(
    state: &ClusterState,
    apps: impl IntoIterator<Item = (&'a AppId, Option<&'a AppRecord>)>,
    deployments: &BTreeSet<DeploymentId>,
    unfinished: &mut BTreeMap<DeploymentId, usize>,
    restart_pause: Millis,
    now: Timestamp,
) -> Scaling {
    let mut scaling = Scaling::default();
    let deployments: Vec<&Deployment> = deployments.iter().filter_map(|id| state.deployments.get(id)).collect_vec();
    // Apps whose instances only a later step of their deployment launches or kills. They are not scaled yet.
    let is_waiting = |id| state.deployments_of(id).any(|deployment| deployment.is_waiting(id));
    for (id, record) in apps {
        match record {
            Some(record) if is_waiting(id) && record.held().is_none() => {}
            Some(record) if !state.equal_instances(record).is_empty() => {
                let (app, version) = (id.clone(), record.app.version);
                scaling.commands.push(Command::ChangeRollout { app, version, step: RolloutStep::KeepEqual, at: now });
            }
            Some(record) if record.app.every_node => scaling.decide_on_every_node(state, record, restart_pause, now),
            Some(record) => scaling.decide_app(state, record, restart_pause, now),
            None => {
                let remaining = state
                    .instances_of_app(id)
                    .filter(|instance| !instance.is_being_killed() && !is_killed_at_deadline(state, *instance, now));
                scaling.commands.extend(remaining.map(|instance| kill(instance, "its app was deleted", now)));
            }
        }
    }
    unfinished.retain(|id, _| state.deployments.contains_key(id));
    for deployment in deployments {
        // Check the action first that was incomplete last time: usually it still is.
        let actions = deployment.current_actions();
        let last = unfinished.remove(&deployment.id).unwrap_or(0).min(actions.len());
        if let Some(incomplete) = (last..actions.len()).chain(0..last).find(|at| !is_complete(state, &actions[*at], now)) {
            unfinished.insert(deployment.id.clone(), incomplete);
        } else {
            scaling.commands.push(Command::AdvanceDeployment {
                id: deployment.id.clone(),
                from_step: deployment.current,
                at: now,
            });
        }
    }
    scaling
}

impl Scaling {
    fn decide_app(&mut self, state: &ClusterState, record: &AppRecord, restart_pause: Millis, now: Timestamp) {
        if let Some(held) = record.held() {
            return self.decide_held(state, record, held, restart_pause, now);
        }
        let instances = Instances::of(state, &record.app, now);
        self.decide_instances(state, record, &record.app, &instances, next_launch_at(record, restart_pause, now), now);
    }

    /// Brings these instances to the number and the configuration of `app`. `delayed_until`: the end of their back-off.
    fn decide_instances(
        &mut self,
        state: &ClusterState,
        record: &AppRecord,
        app: &App,
        instances: &Instances<'_>,
        delayed_until: Option<Timestamp>,
        now: Timestamp,
    ) {
        self.wakes.extend(instances.wake_at.map(|at| (at, app.id.clone())));
        let desired = app.instances as usize;
        let kill_first: BTreeSet<&TaskId> = state.deployments_of(&app.id).flat_map(|d| &d.kill_first).collect();

        for &instance in &instances.overdue {
            self.commands.push(kill(instance, "it did not start in time", now));
        }
        self.commands.extend(instances.surplus.iter().map(|&instance| kill(instance, "the app was scaled down", now)));
        if instances.new.len() > desired {
            let victims = victims(state, app, instances, instances.new.len() - desired, &kill_first);
            self.commands.extend(victims.into_iter().map(|instance| kill(instance, "the app was scaled down", now)));
        } else if let Some(unhealthy) = instances.unhealthy(record, app) {
            self.unhealthy.insert(app.id.clone(), unhealthy);
        }
        let moved = self.replace_old(state, app, instances, now);
        let missing = desired.min(instances.new_max(app)).saturating_sub(instances.new.len());
        let unreplaced = desired.saturating_sub(instances.new.len() + instances.old.len() + missing).min(instances.drained);
        if !moved.is_empty() || unreplaced > 0 {
            let terminating = u32::try_from(unreplaced).unwrap_or(u32::MAX);
            self.moves.insert(app.id.clone(), Moves { instances: moved, terminating });
        }
        let missing = u32::try_from(missing).unwrap_or(u32::MAX);
        if missing == 0 {
            return;
        }
        match delayed_until {
            None => {
                self.missing.insert(app.id.clone(), missing);
            }
            Some(until) => {
                self.delayed.insert(app.id.clone(), (missing, until));
                self.wakes.push((until, app.id.clone()));
            }
        }
    }

    /// Kills as many instances of older versions, and on draining agents, as the limits allow now. Returns those on draining agents
    /// whose replacements can only be launched afterwards.
    fn replace_old(&mut self, state: &ClusterState, app: &App, instances: &Instances<'_>, now: Timestamp) -> Vec<TaskId> {
        if instances.old.is_empty() {
            return Vec::new();
        }
        let desired = app.instances as usize;
        let limits = ReplacementLimits::of(app);
        // Instances that do not run do not count as healthy and can always be killed.
        let (mut running, mut killed): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            instances.old.iter().copied().partition(|instance| instance.is_running());
        let new_up = instances.new.iter().filter(|&&instance| instances.is_up(instance)).count();
        let old_up = running.iter().filter(|&&instance| instances.is_up(instance)).count();
        // Instances in their settling time are not up yet, but they may be the only ones that work. They stay until enough
        // others are up.
        let spare = (old_up + new_up).checked_sub(limits.min_healthy).map_or(0, |spare| spare + running.len() - old_up);
        // Instances that do not pass their checks may also work, because the checks may be broken. But they may never be up,
        // and without capacity for additional instances the deployment would wait forever. So some of them are killed although
        // too few instances are up: together with those that are up, `min_healthy` remain.
        let not_up = running.iter().filter(|&&instance| instances.is_settled_but_not_up(instance)).count();
        let replaceable_not_up = (old_up + not_up + new_up).saturating_sub(limits.min_healthy).min(not_up);
        // If the app has also been scaled down, it does not need more than the desired number. Those that are up are killed
        // last.
        let surplus = running.len().saturating_sub(desired);
        running.sort_by_key(|&instance| instances.kill_order(app, instance));
        killed.extend(running.into_iter().take(spare.max(replaceable_not_up).max(surplus)));
        let (drained, outdated): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            killed.into_iter().partition(|instance| state.is_leaving(instance.task()));
        // Their replacements may fit on no other agent, so they stay at least until these have been launched.
        let remaining = instances.new.len().min(desired) + instances.old.len() - outdated.len();
        let (replaced, unreplaced) = drained.split_at(remaining.saturating_sub(desired).min(drained.len()));
        let (bound, outdated): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            outdated.into_iter().partition(|instance| app.has_own_volumes() && instance.number().is_some());
        if !bound.is_empty() {
            self.outdated.insert(app.id.clone(), bound.iter().map(|instance| instance.id().clone()).collect());
        }
        self.commands.extend(outdated.into_iter().map(|instance| kill(instance, REPLACED, now)));
        self.commands.extend(replaced.iter().map(|instance| kill_leaving(state, instance.task(), now)));
        let allows_additional = limits.max_capacity > desired;
        if allows_additional { Vec::new() } else { unreplaced.iter().map(|instance| instance.task().id.clone()).collect() }
    }
}

/// The end of an app's back-off; `None` if the app can be launched now.
fn next_launch_at(record: &AppRecord, restart_pause: Millis, now: Timestamp) -> Option<Timestamp> {
    delayed_launch_at(record.failures, record.app.backoff, restart_pause, now)
}

fn delayed_launch_at(failures: Failures, backoff: Backoff, restart_pause: Millis, now: Timestamp) -> Option<Timestamp> {
    let least = if failures.count > QUICK_RESTARTS { restart_pause } else { Millis(0) };
    let until = delayed_until(failures, backoff)?.max(failures.last_at + least);
    (until > now && !clock_was_set_back(failures.last_at, now)).then_some(until)
}

/// The limits of a rolling replacement, computed like in Marathon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplacementLimits {
    /// Minimum number of instances that stay up, if there are as many.
    pub min_healthy: usize,
    /// Maximum number of instances of all versions together.
    pub max_capacity: usize,
}

impl ReplacementLimits {
    /// Computes them from an app's upgrade strategy. An app that [stops first](App::stops_first) has no additional instance, so
    /// at least one may be down.
    pub fn of(app: &App) -> Self {
        let n = u64::from(app.instances);
        let min_healthy = (n * u64::from(app.upgrade.min_health_milli)).div_ceil(1000);
        let max_capacity = n + n * u64::from(app.upgrade.max_over_milli) / 1000;
        // If no instance could be added and none killed, the deployment would never continue.
        let max_capacity = if max_capacity == min_healthy { max_capacity + 1 } else { max_capacity };
        let (min_healthy, max_capacity) =
            if app.stops_first() { (min_healthy.min(n.saturating_sub(1)), n) } else { (min_healthy, max_capacity) };
        let count = |n: u64| usize::try_from(n).unwrap_or(usize::MAX);
        Self { min_healthy: count(min_healthy), max_capacity: count(max_capacity) }
    }
}

/// Maximum number of unhealthy instances of an app that are replaced at the same time.
pub fn unhealthy_replaced_max(app: &App) -> usize {
    (app.instances as usize).saturating_sub(ReplacementLimits::of(app).min_healthy).max(1)
}

/// The instances of an app, grouped for the decision.
#[derive(Default)]
struct Instances<'a> {
    /// Instances of the current configuration without a kill request. Those on draining agents count as older ones.
    new: Vec<Instance<'a>>,
    /// Number of instances of the current configuration with a kill request, and of those that get one now.
    new_killed: usize,
    /// Instances of older configurations without a kill request.
    old: Vec<Instance<'a>>,
    /// Like `new_killed`, but for older configurations.
    old_killed: usize,
    /// Number of those of `old_killed` that are on draining agents.
    drained: usize,
    /// Instances that did not start within the launch timeout.
    overdue: Vec<Instance<'a>>,
    /// Instances with volumes whose number is no longer wanted.
    surplus: Vec<Instance<'a>>,
    /// Instances of `new` and `old` that are in their settling time: they have not been running for long enough to count as up.
    settling: BTreeSet<&'a TaskId>,
    wake_at: Option<Timestamp>,
}

impl<'a> Instances<'a> {
    fn of(state: &'a ClusterState, app: &App, now: Timestamp) -> Self {
        Self::among(state, app, &mut state.instances_of_app(&app.id), now)
    }

    /// Only these instances of the app.
    fn among(state: &'a ClusterState, app: &App, instances: &mut dyn Iterator<Item = Instance<'a>>, now: Timestamp) -> Self {
        // `Settling::of` goes through all instances, and most of them have been running for longer than the maximum.
        let (longest, settling) = (Settling::longest(app), LazyCell::new(|| Settling::of(state, app)));
        let capacity = instances.size_hint().1.unwrap_or_else(|| state.instance_count_of_app(&app.id));
        let mut grouped = Self { new: Vec::with_capacity(capacity), ..Self::default() };
        for instance in instances {
            let (is_new, drain) = (!is_outdated(state, app, instance), state.drain_of(instance.task()));
            // It stays until its node is back, and must not keep other instances from being replaced meanwhile.
            if instance.is_being_killed() && instance.unreachable_since().is_some() && state.holds_volume(instance.task()) {
                continue;
            }
            if instance.is_being_killed() || is_killed_at_deadline(state, instance, now) {
                *(if is_new { &mut grouped.new_killed } else { &mut grouped.old_killed }) += 1;
                grouped.drained += usize::from(state.is_leaving(instance.task()));
                continue;
            }
            if app.has_own_volumes() && instance.number().is_some_and(|number| number >= app.instances) {
                grouped.surplus.push(instance);
                *(if is_new { &mut grouped.new_killed } else { &mut grouped.old_killed }) += 1;
                continue;
            }
            if let Some(drain) = drain {
                grouped.wake(drain.deadline);
            }
            if let Some(since) = instance.unreachable_since() {
                match app.unreachable_strategy().inactive_at(since) {
                    // A delay of zero is over immediately, whatever the clock shows.
                    Some(at) if at <= now || at == since => continue,
                    Some(at) => grouped.wake(at),
                    None => {}
                }
            }
            // If its node restarts it, only systemd's timeout applies.
            if matches!(instance.state(), TaskState::Staging | TaskState::Starting) && instance.task().restarts.is_none() {
                // A task that notifies systemd when it is ready has its own start timeout.
                let own = Some(&instance.task().spec.properties).filter(|properties| sandbox::notifies_ready(properties));
                let own = own.and_then(sandbox::start_timeout).unwrap_or_default();
                // The task gets more time if its agent has reported a slow fetch of store paths or an image. That is an
                // additional status before `Starting`, which otherwise is the first one and has `seq` 1. Changes of the `STATUS=` text
                // also raise `seq`, but only tasks that name one of these have a fetch time.
                let has_slow_fetch = instance.task().seq > u64::from(instance.state() == TaskState::Starting);
                let fetches = if has_slow_fetch { store_paths::fetch_time(&instance.task().spec) } else { Millis(0) };
                let due =
                    instance.staged_at() + LAUNCH_TIMEOUT + own + fetches + store_paths::steps_time(&instance.task().spec);
                if due <= now {
                    grouped.overdue.push(instance);
                    *(if is_new { &mut grouped.new_killed } else { &mut grouped.old_killed }) += 1;
                    continue;
                }
                grouped.wake(due);
            }
            // Its settling time is ignored only until the clock is near it again.
            if let Some(since) = instance.running_since().filter(|since| clock_was_set_back(*since, now)) {
                grouped.wake(since - CLOCK_DIFFERENCE_MAX);
            }
            if longest.settling_until(instance, now).is_some()
                && let Some(until) = settling.settling_until(instance, now)
            {
                grouped.settling.insert(instance.id());
                grouped.wake(until);
            }
            if is_new { grouped.new.push(instance) } else { grouped.old.push(instance) }
        }
        grouped
    }

    /// Whether the instance is up. It must be one of `new` or `old`.
    fn is_up(&self, instance: Instance<'_>) -> bool {
        instance.is_running() && instance.passes_checks() && !self.settling.contains(instance.id())
    }

    /// Whether a running instance is not up although its settling time has passed: it does not pass its checks.
    fn is_settled_but_not_up(&self, instance: Instance<'_>) -> bool {
        !self.is_up(instance) && !self.settling.contains(instance.id())
    }

    /// The order in which running instances of older configurations are killed.
    fn kill_order<'b>(&self, app: &App, instance: Instance<'b>) -> impl Ord + use<'b> {
        // Verdicts are ordered from best to worst.
        let is_failing = instance.verdict() >= Verdict::Failing;
        (self.is_up(instance), !self.is_settled_but_not_up(instance), !is_failing, age_order(app, instance))
    }

    /// Maximum number of instances of the current configuration. While older ones are replaced, they count towards the limit of
    /// all instances.
    fn new_max(&self, app: &App) -> usize {
        if self.old.is_empty() && self.old_killed == 0 {
            return app.instances as usize;
        }
        let others = self.old.len() + self.old_killed + self.new_killed;
        ReplacementLimits::of(app).max_capacity.saturating_sub(others)
    }

    /// The instances whose health checks have failed too often. At most as many as `minimumHealthCapacity` allows, but at least
    /// one, are replaced at the same time; the others wait until the replacements are healthy. Instances that have never been
    /// healthy are killed first. If the checks are broken, these are the replacements, so the other instances stay.
    fn unhealthy(&self, record: &AppRecord, app: &App) -> Option<Unhealthy> {
        let has_failed = |instance: Instance<'_>| instance.is_running() && instance.verdict() == Verdict::Failed;
        let mut failed: Vec<Instance<'_>> = self.new.iter().copied().filter(|&instance| has_failed(instance)).collect_vec();
        if failed.is_empty() {
            return None;
        }
        failed.sort_by_key(|instance| (instance.has_been_healthy(), Reverse(instance.staged_at()), instance.id()));
        let remaining = || self.new.iter().chain(&self.old).copied();
        let present = remaining().filter(|&instance| has_failed(instance) || self.counts_as_present(instance)).count();
        let last_failure = record.last_failure.as_ref().map(|last| last.at);
        Some(Unhealthy {
            instances: failed.into_iter().map(|instance| (instance.task().id.clone(), failed_check(instance))).collect(),
            replaced_max: unhealthy_replaced_max(app),
            being_replaced: (app.instances as usize).saturating_sub(present),
            terminating: self.new_killed + self.old_killed,
            last_failure: last_failure.filter(|_| !remaining().any(|instance| self.is_up(instance))),
        })
    }

    /// Whether an instance that has not failed counts as present. Otherwise it counts as a replacement that is still
    /// starting. Readiness does not matter, because it only affects deployments. An instance that is unreachable, or whose
    /// failing checks never cause a replacement, may stay in that state permanently, so it counts as present.
    fn counts_as_present(&self, instance: Instance<'_>) -> bool {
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

    fn wake(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at)));
    }
}

/// The end of the back-off after the last failure.
pub fn delayed_until(failures: Failures, backoff: Backoff) -> Option<Timestamp> {
    (failures.count > 0).then(|| failures.last_at + backoff.delay(failures.count))
}

/// Selects `count` instances to kill when an app is scaled down: first those that the user selected, then those whose removal
/// leaves the others evenly distributed, then those that are not up, then by age.
fn victims<'a>(
    state: &ClusterState,
    app: &App,
    instances: &Instances<'a>,
    count: usize,
    kill_first: &BTreeSet<&TaskId>,
) -> Vec<Instance<'a>> {
    let field = app.constraints.iter().find(|c| c.operator == Operator::GroupBy).map(|c| c.field.as_str());
    let value = |instance: Instance<'_>| field.and_then(|field| state.agents.get(instance.agent())?.attribute(field));
    let order = |instance: Instance<'a>| {
        (!kill_first.contains(instance.id()), (condition_order(instance), instances.is_up(instance), age_order(app, instance)))
    };
    let mut by_value: BTreeMap<Option<&str>, BinaryHeap<_>> = BTreeMap::new();
    for (index, &instance) in instances.new.iter().enumerate() {
        by_value.entry(value(instance)).or_default().push(Reverse((order(instance), index)));
    }
    let mut groups = by_value.into_values().collect_vec();
    // The groups in the order of their next instance. Larger groups come first.
    type Group<'a> = BinaryHeap<Reverse<((bool, (u8, bool, (i64, &'a TaskId))), usize)>>;
    let turn = |group: &Group<'a>, at: usize| {
        group.peek().map(|Reverse(((is_unselected, order), _))| Reverse((*is_unselected, Reverse(group.len()), *order, at)))
    };
    let mut next: BinaryHeap<_> = groups.iter().enumerate().filter_map(|(at, group)| turn(group, at)).collect();
    let mut victims = Vec::with_capacity(count);
    while victims.len() < count
        && let Some(Reverse((.., at))) = next.pop()
    {
        let group = &mut groups[at];
        victims.extend(group.pop().map(|Reverse((_, index))| instances.new[index]));
        next.extend(turn(group, at));
    }
    victims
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

fn kill(instance: Instance<'_>, why: &str, now: Timestamp) -> Command {
    Command::KillTask { task: instance.task().id.clone(), why: why.to_owned(), at: now }
}

/// The command that kills a task on a draining agent.
pub fn kill_drained(task: TaskId, why: &str, now: Timestamp) -> Command {
    Command::KillDrained { task, why: why.to_owned(), at: now }
}

/// The command that kills an instance that [leaves its node](ClusterState::is_leaving).
pub fn kill_leaving(state: &ClusterState, task: &Task, now: Timestamp) -> Command {
    match state.drain_of(task) {
        Some(_) => kill_drained(task.id.clone(), DRAINED, now),
        None => kill(Instance::of(task), MOVED, now),
    }
}

/// Whether [`draining`](crate::decide::draining) kills the instance now, because the deadline of its agent's drain has passed.
fn is_killed_at_deadline(state: &ClusterState, instance: Instance<'_>, now: Timestamp) -> bool {
    state.drain_of(instance.task()).is_some_and(|drain| drain.is_overdue(now))
}

/// The same message as Marathon's, because some tools look for it in `lastTaskFailure`.
fn failed_check(instance: Instance<'_>) -> String {
    let cause = instance.task().health.failure().and_then(|check| check.last_failure_cause.as_deref()).unwrap_or("unknown");
    // Logs and the responses of Mesos' API repeat this message to everybody.
    let without_output = crate::model::health::replace_output(cause, "");
    format!("Task was killed since health check failed. Reason: {}", without_output.as_deref().unwrap_or(cause))
}

/// Whether an action is complete.
fn is_complete(state: &ClusterState, action: &Action, now: Timestamp) -> bool {
    match action.kind {
        ActionKind::StartApplication => true,
        // An unreachable instance that holds a volume stays until its node is back.
        ActionKind::StopApplication => {
            state.tasks_of_app(&action.app).all(|task| task.unreachable_since.is_some() && state.holds_volume(task))
        }
        ActionKind::ScaleApplication | ActionKind::RestartApplication => has_come_up(state, &action.app, now),
    }
}

/// Whether an app has all its instances, and its rollout is not held. It is enough that each instance has come up, even if its last
/// probe failed.
pub(crate) fn has_come_up(state: &ClusterState, id: &AppId, now: Timestamp) -> bool {
    match state.apps.get(id) {
        Some(record) if record.held().is_some() => false,
        Some(record) if record.app.every_node => {
            is_deployed(state, &record.app, &|settling, instance| settling.has_come_up(instance, now))
        }
        _ => has_all_instances(state, id, |app, settling, instance| {
            settling.has_come_up(instance, now) || is_never_replaced(app, instance)
        }),
    }
}

/// Whether all instances of an app are up now and no others exist. For display only.
pub fn is_fully_up(state: &ClusterState, app: &AppId, now: Timestamp) -> bool {
    has_all_instances(state, app, |_, settling, instance| settling.is_up(instance, now))
}

/// Whether an instance was running, is unreachable, and is never replaced, so that a deployment would wait for its node.
fn is_never_replaced(app: &App, instance: Instance<'_>) -> bool {
    let is_replaced = |since| app.unreachable_strategy().inactive_at(since).is_some();
    !instance.is_being_killed()
        && instance.has_started()
        && instance.unreachable_since().is_some_and(|since| !is_replaced(since))
}

/// Whether an app has the desired number of instances, all of them satisfy `is_good` and have the current configuration, and no
/// others exist. `is_good` must be false for instances with a kill request. If it is true with one settling time, it must be true with
/// every shorter one.
fn has_all_instances(state: &ClusterState, id: &AppId, is_good: impl Fn(&App, Settling, Instance<'_>) -> bool) -> bool {
    let Some(record) = state.apps.get(id) else { return true };
    let app = &record.app;
    let (desired, count) = (app.instances as usize, state.instance_count_of_app(id));
    // `Settling::of` goes through all instances, so first try cheaper checks.
    let reachable = state.instances_of_app(id).filter(|instance| instance.state() != TaskState::Unreachable);
    if count < desired || (count > desired && reachable.enumerate().any(|(at, one)| at == desired || one.is_being_killed())) {
        return false;
    }
    let (longest, settling) = (Settling::longest(app), LazyCell::new(|| Settling::of(state, app)));
    let is_good = |&one: &Instance<'_>| is_current(app, one) && (is_good(app, longest, one) || is_good(app, *settling, one));
    let (good, other): (Vec<Instance<'_>>, Vec<Instance<'_>>) = state.instances_of_app(id).partition(is_good);
    // Other unreachable instances have been replaced, and must not block a deployment.
    good.len() == desired && other.iter().all(|instance| instance.state() == TaskState::Unreachable)
}
