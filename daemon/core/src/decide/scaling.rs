//! Decides what happens to each instance of an app, and how many are launched. A `Plan` depends only on the state and the time, so a new
//! leader continues an upgrade at the same point. The leader executes it.
//!
//! ```text
//! instances ─▶ groups ─▶ new, old, gone ─▶ keep, resize, replace or stop
//!                │                                        ▲
//!                └─▶ Budget: the minimum ─────────────────┘
//! ```
//! An app is one group. While its rollout is [held](AppRecord::held), its new and its old instances are two, like two apps: each has its own
//! number, back-off and budget, and only a drain or a failure replaces one of its instances.
//!
//! Instances that leave their node are replaced like those of an older version. Only the end of a drain ignores the minimum:
//! [`draining`] kills what is left at its deadline, and [`drains`](crate::leader::drains) what cannot move.

use crate::decide::data_nodes;
use crate::decide::draining::{self, DRAINED, kill_drained};
use crate::decide::settling::{Settling, is_current};
use crate::model::apps::app::{Backoff, Failures};
use crate::model::apps::deployment::Deployment;
use crate::model::apps::instance::Instance;
use crate::model::apps::rollout::{Held, Rollout};
use crate::model::clock::Clock;
use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, AppId};
use crate::model::tasks::health::replace_output;
use crate::model::tasks::resources::Allocation;
use crate::model::tasks::task::Task;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState, Command};
use budget::Budget;
use instances::Instances;
use itertools::Itertools;
use std::collections::BTreeSet;

pub use budget::{ReplacementLimits, unhealthy_replaced_max};
pub use instances::LAUNCH_TIMEOUT;

mod budget;
mod every_node;
mod instances;
pub mod progress;

/// Why instances are killed that are moved on request, or because their app is crowded.
pub const MOVED: &str = "it is moved to another node, to spread its app";

/// Why instances of older configurations are killed.
pub const REPLACED: &str = "a new version replaces it";

/// Why tasks are killed after [`LAUNCH_TIMEOUT`].
pub(crate) const NOT_STARTED: &str = "it did not start in time";

const SCALED_DOWN: &str = "the app was scaled down";

/// Number of consecutive failures after which the `restart_pause` applies.
const QUICK_RESTARTS: u32 = 3;

/// What happens to an instance that is not kept as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It continues in the current version, with these resources.
    Resize(Box<Allocation>),
    /// It is killed, and another instance takes its place.
    Replace(Replacement),
    /// It is killed for this reason. That needs no budget, because it is not wanted or has never run.
    Stop(&'static str),
}

/// Why an instance is replaced, and what the leader checks before it kills the instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replacement {
    /// It has an older configuration.
    Outdated,
    /// It has an older configuration, and its replacement can only run on its node. The replacement must fit there before the kill.
    /// Otherwise the app would be down until an operator notices it.
    InPlace,
    /// It has an older configuration, its app allows all instances to be down, and the app has no new instance yet. So the old instances
    /// are the only ones that serve, and this instance is only killed when its replacement fits on some node.
    Only,
    /// It leaves its node, and its replacement has been launched or it has never served.
    Moved,
    /// It leaves its node, and its app allows no additional instance. Its replacement must fit on another node.
    Moving,
    /// Its checks have failed too often. The budget for that depends on how many missing instances fit nowhere.
    Unhealthy,
}

/// Instances with a common minimum.
#[derive(Debug, Default)]
pub(crate) struct Group<'a> {
    /// The instances that are not kept, each once. The unhealthy ones come last.
    pub(crate) fates: Vec<(Instance<'a>, Fate)>,
    pub(crate) budget: Budget,
}

/// The decision about the instances of an app.
#[derive(Debug, Default)]
pub(crate) struct Plan<'a> {
    pub(crate) groups: Vec<Group<'a>>,
    /// Number of instances to launch.
    pub(crate) missing: u32,
    /// The end of their back-off, if they cannot be launched now.
    pub(crate) delayed_until: Option<Timestamp>,
    /// Number of [lost old instances](ClusterState::definition_of_replacement) to replace.
    pub(crate) lost: u32,
    /// The end of their back-off, if they cannot be replaced now.
    pub(crate) lost_delayed_until: Option<Timestamp>,
    /// Whether the back-off allows [prefetches](crate::decide::prefetches) for the instances that stop first.
    pub(crate) may_prefetch: bool,
    /// With `everyNode`, the nodes on which they are launched.
    pub(crate) due_nodes: BTreeSet<AgentId>,
    /// Number of instances that are being killed to move. Their replacements are launched when they have terminated.
    pub(crate) moving: u32,
    /// When to decide again even if nothing has changed.
    pub(crate) wake_at: Option<Timestamp>,
    /// Whether the wanted instances are up and current, and there are no others.
    pub(crate) is_settled: bool,
}

/// What the plan of an app is made from.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a, 'c> {
    pub(crate) state: &'a ClusterState,
    pub(crate) record: &'a AppRecord,
    /// An app that fails repeatedly waits at least this long before each launch, even if its own back-off is shorter, because frequent
    /// starts overload the node's systemd.
    pub(crate) restart_pause: Millis,
    pub(crate) clock: Clock<'c>,
}

/// What a group should have.
struct Wanted {
    count: u32,
    /// Fewer may exist if instances are [given up](AppRecord::given_up).
    launchable: u32,
    failures: Failures,
    /// The launch queue has one definition of an app at a time.
    may_launch: bool,
}

impl Fate {
    /// The command that executes it.
    pub(crate) fn command(self, state: &ClusterState, instance: Instance<'_>, at: Timestamp) -> Command {
        let task = instance.id().clone();
        let why = match self {
            Self::Resize(allocation) => {
                let version = state.apps[instance.task().spec.workload.name()].app.version;
                return Command::ResizeTask { task, version, allocation, at };
            }
            Self::Replace(Replacement::Unhealthy) => return Command::KillUnhealthy { task, why: failed_check(instance), at },
            Self::Replace(Replacement::Moved | Replacement::Moving) => match state.drain_of(instance.task()) {
                Some(_) => return kill_drained(task, DRAINED, at),
                None => MOVED,
            },
            Self::Replace(Replacement::Outdated | Replacement::InPlace | Replacement::Only) => REPLACED,
            Self::Stop(why) => why,
        };
        Command::KillTask { task, why: why.to_owned(), at }
    }
}

impl<'a> Group<'a> {
    fn stop(&mut self, instances: impl IntoIterator<Item = Instance<'a>>, why: &'static str) {
        self.fates.extend(instances.into_iter().map(|instance| (instance, Fate::Stop(why))));
    }

    fn replace(&mut self, instances: impl IntoIterator<Item = Instance<'a>>, replacement: Replacement) {
        self.fates.extend(instances.into_iter().map(|instance| (instance, Fate::Replace(replacement))));
    }

    /// The tasks that are replaced in this way.
    pub(crate) fn replaced(&self, replacement: Replacement) -> impl Iterator<Item = &'a Task> {
        self.fates.iter().filter(move |(_, fate)| *fate == Fate::Replace(replacement)).map(|(instance, _)| instance.task())
    }

    /// The tasks that only stop when their replacements have room, images and store paths.
    pub(crate) fn stopping_first(&self) -> impl Iterator<Item = &'a Task> {
        self.replaced(Replacement::InPlace).chain(self.replaced(Replacement::Only))
    }
}

impl<'a> Plan<'a> {
    /// Stops the instances of a deleted app, unless it waits for others.
    pub(crate) fn of_deleted(state: &'a ClusterState, id: &AppId, clock: Clock<'_>) -> Self {
        let is_left = |it: &Instance<'_>| !it.is_being_killed() && !draining::is_overdue(state, it.task(), clock);
        let mut group = Group::default();
        if !state.deployments_of(id).any(|deployment| deployment.is_waiting(id)) {
            group.stop(state.instances_of_app(id).filter(is_left), "its app was deleted");
        }
        Self { groups: vec![group], is_settled: state.tasks_of_app(id).next().is_none(), ..Self::default() }
    }

    fn wake(&mut self, at: Option<Timestamp>) {
        self.wake_at = self.wake_at.into_iter().chain(at).min();
    }
}

impl<'a> Planner<'a, '_> {
    /// `resize` returns the new allocation of an instance whose version only has other resources, if its node has the difference.
    pub(crate) fn plan(self, mut resize: impl FnMut(&Task) -> Option<Allocation>) -> Plan<'a> {
        let Self { state, record, .. } = self;
        let (app, held) = (&record.app, record.held());
        // The instances that would replace an adopted one may only exist in the backup.
        if state.awaits_nodes() && state.tasks_of_app(&app.id).any(|task| task.spec.is_adopted()) {
            return Plan { wake_at: Some(self.clock.now + Millis::from_secs(1)), ..Plan::default() };
        }
        let resizable = held.map_or_else(|| state.instances_to_resize(record, app), |held| self.canaries_to_resize(held));
        let resized = |task: &'a Task| Some((Instance::of(task), Fate::Resize(Box::new(resize(task)?))));
        let mut fates = resizable.into_iter().filter_map(resized).collect_vec();
        // A stop only waits for other stops, because an app may never come up.
        let only_stops = |deployment: &Deployment| {
            let mut records = deployment.awaited_by(&app.id).filter_map(|other| state.apps.get(other));
            records.all(|other| other.app.instances == 0)
        };
        // If the stop is newer than the deployment, the steps are in the order of a start.
        let delays = |it: &Deployment| app.instances > 0 || (it.version >= app.version && only_stops(it));
        let is_waiting = || state.deployments_of(&app.id).any(|it| it.is_waiting(&app.id) && delays(it));
        let mut plan = Plan::default();
        if self.awaits_dependents() {
            return plan;
        }
        // What the app waits for may need the volume.
        if held.is_some() || is_waiting() {
            for instance in state.instances_of_app(&app.id).filter(|it| !it.is_being_killed()) {
                if app.is_kept_from_sharing_by(&instance.task().spec) {
                    let until = self.back_off(record.failures);
                    (plan.may_prefetch, plan.wake_at) = (until.is_none(), until);
                    fates.push((instance, Fate::Replace(Replacement::InPlace)));
                } else if state.writes_unshared_volume(app, &instance.task().spec) {
                    fates.push((instance, Fate::Stop(REPLACED)));
                }
            }
        }
        let awaits_copy = state.instance_awaits_copy(record);
        match held {
            // Which instances are old is known after these commands.
            _ if !fates.is_empty() => plan.groups.push(Group { fates, ..Group::default() }),
            // Its action has not begun.
            None if is_waiting() => {
                let instances = Instances::of(state, app, self.clock);
                self.replace_lost(&mut plan, &instances, self.old_needed(&instances));
            }
            // The next step of its rollout makes old instances current.
            None if !state.equal_instances(record).is_empty() => {}
            _ if app.every_node => self.plan_every_node(&mut plan),
            None => {
                let (count, launchable) = (record.wanted(), record.launchable());
                let wanted = Wanted { count, launchable, failures: record.failures, may_launch: !awaits_copy };
                self.plan_group(&mut plan, Instances::of(state, app, self.clock), Group::default(), &wanted);
            }
            Some(held) => {
                let launches_old = state.launches_old(record);
                let new = Wanted {
                    count: held.new,
                    launchable: record.launchable(),
                    failures: record.failures,
                    may_launch: !launches_old && !awaits_copy,
                };
                let old =
                    Wanted { count: held.old, launchable: held.old, failures: record.old_failures(), may_launch: launches_old };
                self.plan_held(&mut plan, |instance| is_current(app, instance), &new);
                self.plan_held(&mut plan, |instance| !is_current(app, instance), &old);
                plan.is_settled = false;
            }
        }
        // One at a time, because each seat can have another version.
        if state.definition_between(record).is_some() {
            (plan.lost, plan.lost_delayed_until) = (1, self.back_off(record.old_failures()));
            plan.wake(plan.lost_delayed_until);
        }
        plan
    }

    /// The canaries of an earlier version that can take the place of missing ones.
    fn canaries_to_resize(self, held: Held) -> Vec<&'a Task> {
        let Self { state, record, .. } = self;
        let starts_canaries =
            |it: &&Rollout| it.phase.has_canaries() && it.paused.is_none() && !it.waits && record.preparation().is_none();
        let Some(rollout) = record.rollout.as_deref().filter(starts_canaries) else { return Vec::new() };
        let missing = held.new.saturating_sub(state.present_instances(record).new);
        let resizable = state.instances_to_resize(record, &record.app).into_iter();
        resizable.filter(|task| task.app_version() > rollout.healthy).take(missing as usize).collect_vec()
    }

    /// Whether a change has stopped the app together with one that depends on it and still runs, and has no steps that order them.
    fn awaits_dependents(self) -> bool {
        let (state, app) = (self.state, &self.record.app);
        let has_all_apps =
            |it: &Deployment| it.version == app.version && it.steps.iter().map(Vec::len).sum::<usize>() >= it.originals.len();
        if app.instances > 0
            || app.every_node
            || !state.tasks_of_app(&app.id).any(Task::is_running)
            || (self.record.held().is_none() && state.deployments_of(&app.id).any(has_all_apps))
        {
            return false;
        }
        let stopped = state.apps.values().filter(|other| other.app.instances == 0 && other.app.version == app.version);
        stopped.filter(|other| other.app.id != app.id && state.depends_on(&other.app, app.id.as_str())).any(|other| {
            let id = &other.app.id;
            // Otherwise each could wait for the other.
            let comes_later = |it: &Deployment| it.version >= app.version && it.is_waiting(id);
            (other.held().is_some() || !state.deployments_of(id).any(comes_later))
                && state.tasks_of_app(id).any(|task| state.agents.get(&task.agent).is_some_and(Agent::is_up))
        })
    }

    fn plan_held(self, plan: &mut Plan<'a>, is_member: impl Fn(Instance<'a>) -> bool, wanted: &Wanted) {
        let Self { state, record, clock, .. } = self;
        let members = state.instances_of_app(&record.app.id).filter(|&instance| is_member(instance));
        // The rollout waits for the end of this time, so it must be the one after which the app is examined again.
        let settling = Settling::of(state, &record.app);
        let mut instances = Instances::held(state, &record.app, members, settling, clock);
        let is_healthy = |it: Instance<'_>| record.healthy_version().is_some_and(|app| it.version() <= Some(app.version));
        let mut staying = std::mem::take(&mut instances.new);
        let is_selected = |it: Instance<'_>| state.deployments_of(&record.app.id).any(|own| own.kill_first.contains(it.id()));
        staying.sort_by_key(|&it| (is_selected(it), !instances.is_up(it), !is_healthy(it), it.staged_at(), it.id()));
        let excess = staying.split_off(staying.len().min(wanted.count as usize));
        (instances.new, instances.new_killed) = (staying, instances.new_killed + excess.len());
        let mut group = Group::default();
        group.stop(excess, "the rollout does not keep it");
        self.plan_group(plan, instances, group, wanted);
    }

    /// Brings these instances to the wanted number and configuration.
    fn plan_group(self, plan: &mut Plan<'a>, instances: Instances<'a>, mut group: Group<'a>, wanted: &Wanted) {
        let Self { state, record, .. } = self;
        let (app, count) = (&record.app, wanted.count as usize);
        let limits = ReplacementLimits::of_group(app, wanted.count);
        group.budget = Budget::new(&instances, count, limits);
        group.stop(instances.overdue.iter().copied(), NOT_STARTED);
        group.replace(instances.unserved.iter().copied(), Replacement::Moved);
        group.stop(instances.surplus.iter().copied(), SCALED_DOWN);
        group.stop(instances.victims(state, app, instances.new.len().saturating_sub(count)), SCALED_DOWN);

        let mut old = instances.old.clone();
        old.sort_by_key(|&instance| instances.kill_order(app, instance));
        let needed = self.old_needed(&instances).min(limits.min_healthy);
        // Replacements of lost ones stay while they start, and while they exit: a kill would hide that from the back-off.
        let is_needed =
            |it: Instance<'_>| instances.old.len() <= needed && it.version() == record.fallback().map(|app| app.version);
        old.retain(|&it| {
            // A drain lets runs finish.
            let has_run = state.drain_of(it.task()).is_some() && state.runs_in(it.task()).next().is_some();
            let stays = has_run || (is_needed(it) && it.unreachable_since().is_none() && !state.is_leaving(it.task()));
            !stays && group.budget.take_old(instances.service(it))
        });
        let others = instances.new.len() + instances.new_killed + instances.old_killed;
        self.replace_lost(plan, &instances, needed.min(limits.max_capacity.saturating_sub(others)));
        let (leaving, outdated): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            old.into_iter().partition(|instance| state.is_leaving(instance.task()));
        // Their replacements may fit on no other agent, so they stay at least until these have been launched.
        let remaining = instances.new.len().min(count) + instances.old.len() - outdated.len();
        let (moved, moving) = leaving.split_at(remaining.saturating_sub(count).min(leaving.len()));
        let surplus = instances.old.len().saturating_sub(count);
        let has_new_running = instances.new.iter().any(|new| new.is_running());
        for (index, instance) in outdated.into_iter().enumerate() {
            let is_bound = match app.has_own_volumes() {
                true => instance.number().is_some(),
                false => instances.new.len() + instances.old.len() <= count && data_nodes::returns(state, app, instance.task()),
            };
            let is_only =
                limits.min_healthy == 0 && index >= surplus && instances.is_up(instance) && record.fallback().is_some();
            let replacement = match is_bound {
                true => Replacement::InPlace,
                false if is_only && instances.new.is_empty() => Replacement::Only,
                false if is_only && !has_new_running => continue,
                false => Replacement::Outdated,
            };
            group.replace([instance], replacement);
        }
        if group.stopping_first().next().is_some() {
            let until = self.back_off(wanted.failures);
            plan.may_prefetch = until.is_none();
            plan.wake(until);
        }
        group.replace(moved.iter().copied(), Replacement::Moved);
        if limits.max_capacity <= count && wanted.may_launch {
            group.replace(moving.iter().copied(), Replacement::Moving);
        }
        if instances.new.len() <= count {
            self.replace_unhealthy(plan, &instances, &mut group, count.saturating_sub(instances.present()));
        }

        // Seats keep the places of lost instances by themselves.
        let kept_free = if app.has_seats() { 0 } else { needed };
        let new_max = instances.new_max(count, limits.max_capacity).min(limits.max_capacity - kept_free);
        let missing = new_max.min(wanted.launchable as usize).saturating_sub(instances.new.len());
        if wanted.may_launch {
            let unreplaced = count.saturating_sub(instances.new.len() + instances.old.len() + missing);
            plan.moving = number(unreplaced.min(instances.leaving));
            plan.missing = number(missing);
            plan.delayed_until = self.back_off(wanted.failures).filter(|_| missing > 0);
            plan.wake(plan.delayed_until);
        }
        plan.wake(instances.wake_at);
        plan.is_settled = instances.are_settled() && instances.new.len() == count;
        plan.groups.push(group);
    }

    /// How many old instances the app needs, because no new one has come up.
    fn old_needed(self, instances: &Instances<'_>) -> usize {
        let app = &self.record.app;
        let has_come_up = || {
            let settling = Settling::of(self.state, app);
            instances.new.iter().any(|&instance| settling.has_come_up(instance, self.clock))
        };
        let Some(healthy) = self.state.definition_of_lost(&app.id).filter(|_| !has_come_up()) else { return 0 };
        // A resize makes an old instance a new one. It is not lost.
        let resized = if healthy.grows_into(app) { instances.new.len() } else { 0 };
        (self.record.healthy_count().min(app.instances) as usize).saturating_sub(resized)
    }

    fn replace_lost(self, plan: &mut Plan<'a>, instances: &Instances<'_>, needed: usize) {
        let (state, app) = (self.state, &self.record.app);
        let lost = match state.definition_of_lost(&app.id) {
            Some(_) if app.has_seats() => {
                let vacant = (app.instances as usize).saturating_sub(instances.old.len() + instances.new.len());
                vacant.min(state.lost_seats(self.record) as usize)
            }
            // The new version gets the first try at the place of one that terminates.
            _ => needed.saturating_sub(instances.old.len() + instances.old_killed),
        };
        // One that is resized fails as a new instance.
        let is_resized = lost > 0 && self.record.fallback().is_some_and(|healthy| healthy.grows_into(&self.record.app));
        let of_new = is_resized.then(|| self.back_off(self.record.failures)).flatten();
        plan.lost = number(lost);
        plan.lost_delayed_until = self.back_off(self.record.old_failures()).max(of_new).filter(|_| lost > 0);
        plan.wake(plan.lost_delayed_until);
    }

    /// `being_replaced`: the number of instances that are missing or starting.
    fn replace_unhealthy(self, plan: &mut Plan<'a>, instances: &Instances<'a>, group: &mut Group<'a>, being_replaced: usize) {
        let failed = instances.failed();
        if failed.is_empty() {
            return;
        }
        // The checks themselves may be broken if no instance is up, and one has failed recently.
        let last_failure = self.record.last_failure.as_ref().filter(|_| instances.up() == 0);
        let suspect_until =
            last_failure.and_then(|last| self.clock.running_until(self.record.app.id.as_str(), last.at, LAUNCH_TIMEOUT));
        plan.wake(suspect_until);
        group.budget.set_replaced(being_replaced, suspect_until.is_some());
        group.replace(failed, Replacement::Unhealthy);
    }

    /// The end of the back-off after these failures; `None` if an instance can be launched now.
    fn back_off(self, failures: Failures) -> Option<Timestamp> {
        let app = &self.record.app;
        let least = if failures.count > QUICK_RESTARTS { self.restart_pause } else { Millis(0) };
        let delay = (failures.count > 0).then(|| app.backoff.delay(failures.count).max(least))?;
        self.clock.running_until(app.id.as_str(), failures.last_at, delay)
    }
}

/// The end of the back-off after the last failure. For display only.
pub fn delayed_until(failures: Failures, backoff: Backoff) -> Option<Timestamp> {
    (failures.count > 0).then(|| failures.last_at + backoff.delay(failures.count))
}

fn number(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// The same message as Marathon's, because some tools look for it in `lastTaskFailure`.
fn failed_check(instance: Instance<'_>) -> String {
    let cause = instance.task().health.failure().and_then(|check| check.last_failure_cause.as_deref()).unwrap_or("unknown");
    // Logs and the responses of Mesos' API repeat this message to everybody.
    let without_output = replace_output(cause, "");
    format!("Task was killed since health check failed. Reason: {}", without_output.as_deref().unwrap_or(cause))
}
