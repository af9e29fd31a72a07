//! The launch queue of the leader's last decision: instances and runs that wait for an agent. `GET /v2/queue` and `drover why`
//! read it.

use super::capacities::{AgentCapacities, AgentCapacity};
use super::crowding::Tried;
use super::disks::Disks;
use super::fetch_locations::FetchLocations;
use super::launch::{LaunchKey, pools_of, role_of, scalars_of};
use super::placement::{LaunchRequest, name_network_reasons, reasons_against};
use super::placement_preview::name_old_instances;
use super::quotas::Quotas;
use crate::decide::entrances::Entrances;
use crate::decide::matcher::{NoMatchReason, no_match_reasons};
use crate::decide::released_ports::ReleasedPorts;
use crate::decide::settling::is_current;
use crate::model::apps::instance::Instance;
use crate::model::frameworks::quota::{Limit, QuotaReason};
use crate::model::ids::{AgentId, AppId, JobName, Role, RunId, TaskId};
use crate::model::jobs::job_policies::PoolId;
use crate::model::table::Table;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::sync::Arc;

/// A launch in the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueuedLaunch {
    /// When it was added to the queue.
    pub since: Timestamp,
    /// How many tasks are still to be launched.
    pub count: u32,
    /// The job, if it is a run.
    pub job: Option<JobName>,
    /// The end of the back-off or retry delay. Nothing is launched before.
    pub delayed_until: Option<Timestamp>,
    /// Whether it waits until another run of its job has finished, or for a pool.
    pub is_blocked: bool,
    /// Whether it fits on no agent, or the quotas do not allow it. The reasons are only computed on request:
    /// [`LaunchQueue::no_match_reasons`] and [`LaunchQueue::quota_reason`].
    pub fits_nowhere: bool,
}

/// The queue. Copies take constant time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LaunchQueue {
    pub(super) entries: Table<LaunchKey, QueuedLaunch>,
    /// The instances with data on their nodes that are killed as soon as their replacements will fit.
    pub(super) outdated: Table<AppId, Vec<TaskId>>,
    pub(super) capacities: AgentCapacities,
    pub(super) released_ports: Arc<ReleasedPorts>,
    pub(super) quotas: Quotas,
    /// What the leader knows about agents beyond the state, for predictions.
    pub(super) fetch_locations: FetchLocations,
    pub(super) disks: Arc<Disks>,
    pub(super) tried_moves: Tried,
    /// `None` on a master that does not lead.
    pub(super) entrances: Option<Arc<Entrances>>,
}

impl LaunchQueue {
    /// The edges through which visitors could come at the last decision. Other masters only have the state.
    pub fn entrances(&self, state: &ClusterState) -> Arc<Entrances> {
        self.entrances.clone().unwrap_or_else(|| Arc::new(Entrances::of_state(state)))
    }

    /// The entry of an app or a run, if it is in the queue.
    pub fn get(&self, key: &LaunchKey) -> Option<&QueuedLaunch> {
        self.entries.get(key)
    }

    /// The instances that an app waits for: those of its current version, and then the replacements of lost old ones.
    pub fn instances_of(&self, app: &AppId) -> impl Iterator<Item = (LaunchKey, &QueuedLaunch)> + use<'_> {
        let keys = [LaunchKey::App(app.clone()), LaunchKey::Lost(app.clone())];
        keys.into_iter().filter_map(|key| self.get(&key).map(|entry| (key, entry)))
    }

    /// Whether the leader has tried to move an instance of a crowded app to this node, and so does not try that again.
    pub fn has_tried_move(&self, app: &AppId, node: &AgentId) -> bool {
        self.tried_moves.get(app).is_some_and(|(_, nodes)| nodes.contains(node))
    }

    /// What agents had measured on their disks.
    pub fn disks(&self) -> Arc<Disks> {
        Arc::clone(&self.disks)
    }

    /// Number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// All entries, apps first.
    pub fn iter(&self) -> impl Iterator<Item = (&LaunchKey, &QueuedLaunch)> {
        self.entries.iter()
    }

    /// Why the quotas do not allow a launch to use unreserved resources.
    pub fn quota_reason(&self, state: &ClusterState, key: &LaunchKey) -> Option<QuotaReason> {
        self.get(key).filter(|entry| entry.fits_nowhere && !self.quotas.is_empty())?;
        // No quota would help a task that is larger than every agent.
        let is_possible = |wanted: &_| state.agents.values().any(|agent| agent.info.resources.total().contains(wanted));
        self.quotas.reason(&role_of(state, key)?, &scalars_of(state, key).filter(is_possible)?, &self.capacities.unreserved())
    }

    /// An instance that stops first and that a new version does not replace yet, and why the replacement would not fit on its agent.
    pub fn kept_instance<'a>(&self, state: &'a ClusterState, app: &AppId) -> Option<(&'a Task, Vec<NoMatchReason>)> {
        let tasks = self.outdated.get(app)?.iter().filter_map(|id| state.tasks.get(id)).filter(|task| task.kill.is_none());
        let reasons = |task| reasons_against(state, &self.capacities, &self.quotas, &self.released_ports, task, &Scalars::ZERO);
        tasks.map(|task| (task, reasons(task))).find(|(_, reasons)| !reasons.is_empty())
    }

    /// For each agent, every reason why one more task does not fit there. An agent without reasons can take the task; the
    /// leader will soon launch it on one of those agents. Examines every agent, so only call this to answer a request.
    ///
    /// Empty for a launch that is delayed or waits for another run, because the leader is not looking for an agent yet.
    pub fn no_match_reasons(&self, state: &ClusterState, key: &LaunchKey) -> BTreeMap<AgentId, Vec<NoMatchReason>> {
        let is_placeable = self.get(key).is_some_and(|entry| entry.delayed_until.is_none() && !entry.is_blocked);
        let request = LaunchRequest::new(state, &self.capacities, key, 1, &self.released_ports, None, |_| false);
        let Some(request) = request.filter(|_| is_placeable) else { return BTreeMap::new() };
        let quota_reason = self.quota_reason(state, key).map(|reason| NoMatchReason::Quota { why: reason.to_string() });
        let is_candidate = |agent: &AgentId| match key {
            LaunchKey::App(app) if request.requirements.every_node => {
                state.is_node_of(app, agent) && state.instances_on(agent, app).is_empty()
            }
            _ => true,
        };
        let reasons_on = |id: &AgentId, capacity: &AgentCapacity| {
            let (free, free_task_count) = capacity.offered_to(&request.role, request.requirements.returning_to(id));
            no_match_reasons(&request.requirements, &request.counts, &capacity.agent, &free, free_task_count)
        };
        let reasons = self.capacities.iter().filter(|(id, _)| is_candidate(id)).map(|(id, capacity)| {
            let mut reasons = reasons_on(id, capacity);
            // The leader rescinds offers for a task that fits without them, so what they hold counts as free.
            if !reasons.is_empty()
                && self.capacities.offered_of(id).is_some()
                && let Some(without_offers) = self.capacities.without_offers(id)
            {
                reasons = reasons_on(id, &without_offers);
                if reasons.is_empty() {
                    reasons.push(NoMatchReason::Offered);
                }
            }
            name_network_reasons(state, false, &mut reasons);
            let is_reserved = || capacity.reserved_for(&request.role).contains(&request.requirements.scalars);
            let of_quota = quota_reason.iter().filter(|_| !is_reserved()).cloned();
            (id.clone(), of_quota.chain(reasons).collect_vec())
        });
        let mut reasons: BTreeMap<AgentId, Vec<NoMatchReason>> = reasons.collect();
        if let LaunchKey::App(id) = key
            && let Some(record) = state.apps.get(id)
        {
            // The old instances of an app that stops first never wait for new ones.
            let app = &record.app;
            let is_old = |task: &Task| task.kill.is_some() || !(is_current(app, Instance::of(task)) || app.stops_first());
            name_old_instances(state, app, is_old, reasons.iter_mut());
        }
        reasons
    }
}

/// A queue without agents.
impl FromIterator<(LaunchKey, QueuedLaunch)> for LaunchQueue {
    fn from_iter<I: IntoIterator<Item = (LaunchKey, QueuedLaunch)>>(entries: I) -> Self {
        Self { entries: entries.into_iter().collect(), ..Self::default() }
    }
}

/// The position of a launch among those of its role: first those with `highPriority`, then apps with fewer instances,
/// then by the time when they were queued.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuePosition {
    pub(super) is_high_priority: Reverse<bool>,
    /// Instances that the app has already.
    pub(super) instances: u32,
    pub(super) queued_at: Timestamp,
    pub(super) key: LaunchKey,
}

/// The launch queue with what the scheduler needs from one decision to the next.
#[derive(Debug, Clone, Default)]
pub(super) struct QueueState {
    pub(super) entries: Table<LaunchKey, QueuedLaunch>,
    /// The role and the position of each launch that is neither delayed nor waits for another run.
    positions: BTreeMap<LaunchKey, (Role, QueuePosition)>,
    /// Launches to try next: new ones, and those to try again. No set is empty.
    untried: BTreeMap<Role, BTreeSet<QueuePosition>>,
    /// Launches that fit on no agent.
    pub(super) unplaced: BTreeSet<(Role, QueuePosition)>,
    /// Launches that the quotas did not allow. No role has none.
    refused: BTreeMap<Role, Refused>,
    /// The runs that have found a pool full, by the pool and the size that their job gives it. Some may have left the queue since.
    pooled: BTreeMap<(PoolId, u32), BTreeSet<LaunchKey>>,
    /// The runs that have waited too long for their node.
    pub(super) overdue: BTreeSet<RunId>,
}

/// The launches of a role that the quotas did not allow.
#[derive(Debug, Clone)]
struct Refused {
    /// The launches, with what each of their tasks needs.
    launches: BTreeMap<QueuePosition, Scalars>,
    /// No task needs less than this of any resource.
    smallest: Scalars,
    /// The first launch that this decision has to examine again; `None`: all of them.
    next: Option<QueuePosition>,
}

impl QueueState {
    /// Adds a launch to the queue, or replaces its entry. `position`: `None` if it is delayed or waits for another run.
    pub(super) fn put(&mut self, key: LaunchKey, mut entry: QueuedLaunch, position: Option<(Role, QueuePosition)>) {
        if let Some(before) = self.remove(&key) {
            entry.since = before.since;
        }
        if let Some((role, position)) = position {
            self.mark_untried(role, position);
        }
        self.entries.insert(key, entry);
    }

    /// Removes a launch.
    pub(super) fn remove(&mut self, key: &LaunchKey) -> Option<Arc<QueuedLaunch>> {
        if let Some((role, position)) = self.positions.remove(key) {
            if let Some(untried) = self.untried.get_mut(&role) {
                untried.remove(&position);
                if untried.is_empty() {
                    self.untried.remove(&role);
                }
            }
            self.remove_refused(&role, &position);
            self.unplaced.remove(&(role, position));
        }
        if let LaunchKey::Run(run) = key {
            self.overdue.remove(run);
        }
        self.entries.remove(key)
    }

    fn remove_refused(&mut self, role: &Role, position: &QueuePosition) {
        if let Some(refused) = self.refused.get_mut(role) {
            refused.launches.remove(position);
            if refused.launches.is_empty() {
                self.refused.remove(role);
            }
        }
    }

    /// The queued instances and one-off tasks of an app.
    pub(super) fn launches_of(&self, app: &AppId) -> Vec<LaunchKey> {
        let instances = [LaunchKey::App, LaunchKey::Lost].map(|key| self.entries.get_key_value(&key(app.clone())));
        let later = self.entries.range(LaunchKey::OneOff(app.clone(), TaskId::new(""))..);
        let one_offs = later.take_while(|(key, _)| matches!(key, LaunchKey::OneOff(own, _) if own == app));
        instances.into_iter().flatten().chain(one_offs).map(|(key, _)| key.clone()).collect_vec()
    }

    /// The queued runs of a job.
    pub(super) fn runs_of(&self, job: &JobName) -> impl Iterator<Item = &LaunchKey> {
        let Range { start, end } = RunId::range_of(job);
        self.entries.range(LaunchKey::Run(start)..LaunchKey::Run(end)).map(|(key, _)| key)
    }

    /// Roles with launches to try next.
    pub(super) fn roles(&self) -> impl Iterator<Item = &Role> + Clone {
        self.untried.keys()
    }

    /// The position of the next launch to try.
    pub(super) fn peek(&self, role: &Role) -> Option<&QueuePosition> {
        self.untried.get(role)?.first()
    }

    /// Takes out the position of the next launch to try. Its entry stays in the queue.
    pub(super) fn next(&mut self, role: &Role) -> Option<QueuePosition> {
        let untried = self.untried.get_mut(role)?;
        let position = untried.pop_first();
        if untried.is_empty() {
            self.untried.remove(role);
        }
        position
    }

    /// Marks a launch to be tried next, whether it is new or did not fit before.
    pub(super) fn mark_untried(&mut self, role: Role, position: QueuePosition) {
        if self.entries.get(&position.key).is_some_and(|entry| entry.fits_nowhere)
            && let Some(entry) = self.entries.get_mut(&position.key)
        {
            entry.fits_nowhere = false;
        }
        self.positions.insert(position.key.clone(), (role.clone(), position.clone()));
        self.untried.entry(role).or_default().insert(position);
    }

    /// The launch fits on no agent.
    pub(super) fn mark_unplaced(&mut self, role: Role, position: QueuePosition) {
        self.mark_waiting(&role, &position);
        self.unplaced.insert((role, position));
    }

    /// The quotas do not allow the launch, whose tasks need `wanted` each.
    pub(super) fn mark_refused(&mut self, role: Role, position: QueuePosition, wanted: Scalars) {
        self.mark_waiting(&role, &position);
        let refused = self.refused.entry(role).or_insert_with(|| Refused {
            launches: BTreeMap::new(),
            smallest: wanted.clone(),
            next: None,
        });
        refused.smallest = refused.smallest.min(&wanted);
        refused.launches.insert(position, wanted);
    }

    /// The runs before this position that wait for a full pool. `used`: the number of runs in a pool.
    pub(super) fn pooled_before(
        &self,
        position: &QueuePosition,
        used: impl Fn(&PoolId) -> u32,
    ) -> impl Iterator<Item = &LaunchKey> {
        let keys = self.pooled.iter().filter(move |((pool, size), _)| used(pool) >= *size).flat_map(|(_, keys)| keys);
        keys.filter(move |key| self.positions.get(*key).is_some_and(|(_, own)| own < position))
    }

    /// A pool of the run is full, or keeps its place for another run.
    pub(super) fn mark_pooled(&mut self, pool: (PoolId, u32), key: LaunchKey) {
        if let Some(entry) = self.entries.get_mut(&key) {
            (entry.is_blocked, entry.fits_nowhere) = (true, false);
        }
        self.pooled.entry(pool).or_default().insert(key);
    }

    /// Lets the runs that fit nowhere wait for their pool instead, if that is full. So the reason of a run does not depend on when it
    /// was tried. `launched`: the runs that this decision has launched in each pool.
    pub(super) fn mark_pooled_if_full(&mut self, state: &ClusterState, launched: &BTreeMap<PoolId, u32>) {
        if launched.is_empty() && !state.has_pool_holders() {
            return;
        }
        let is_full = |(pool, size): &(PoolId, u32)| state.pool_use(pool) + launched.get(pool).unwrap_or(&0) >= *size;
        let refused = self.refused.values().flat_map(|refused| refused.launches.keys());
        let mut blocked = Vec::new();
        for QueuePosition { key, .. } in self.unplaced.iter().map(|(_, position)| position).chain(refused) {
            blocked.extend(pools_of(state, key).into_iter().find(is_full).map(|pool| (pool, key.clone())));
        }
        for (pool, key) in blocked {
            let Some(place) = self.positions.get(&key).cloned() else { continue };
            self.remove_refused(&place.0, &place.1);
            self.unplaced.remove(&place);
            self.mark_pooled(pool, key);
        }
    }

    /// Marks the runs to be tried whose pool is no longer full.
    pub(super) fn retry_pooled(&mut self, state: &ClusterState) {
        let open = self.pooled.extract_if(.., |(pool, size), _| state.pool_use(pool) < *size);
        for key in open.flat_map(|(_, keys)| keys).collect_vec() {
            if let Some((role, position)) = self.positions.get(&key).cloned()
                && let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.is_blocked)
            {
                entry.is_blocked = false;
                self.mark_untried(role, position);
            }
        }
    }

    fn mark_waiting(&mut self, role: &Role, position: &QueuePosition) {
        if let Some(entry) = self.entries.get_mut(&position.key) {
            entry.fits_nowhere = true;
        }
        self.positions.insert(position.key.clone(), (role.clone(), position.clone()));
    }

    /// The first launch of each role that the quotas did not allow, with what its tasks need.
    pub(super) fn first_refused(&self) -> impl Iterator<Item = (&Role, &LaunchKey, &Scalars)> {
        self.refused.iter().filter_map(|(role, refused)| {
            let (position, wanted) = refused.launches.first_key_value()?;
            Some((role, &position.key, wanted))
        })
    }

    /// Whether the quotas did not allow some launches.
    pub(super) fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Marks launches to be tried that the quotas did not allow, and that fit into what is `reserved` for their role. Must be
    /// called at the beginning of a decision, because the quotas may allow more than before.
    pub(super) fn retry_reserved(&mut self, reserved: impl Fn(&Role) -> Scalars) {
        let mut retried = Vec::new();
        for (role, refused) in &mut self.refused {
            refused.next = None;
            let reserved = reserved(role);
            let fitting = refused.launches.iter().filter(|(_, wanted)| !reserved.is_zero() && reserved.contains(wanted));
            retried.extend(fitting.map(|(position, _)| (role.clone(), position.clone())));
        }
        self.mark_refused_untried(retried);
    }

    /// Marks the next launch of each role to be tried that the quotas did not allow before and allow now. `allowance`: what a
    /// role may use in addition. It may only decrease during a decision.
    pub(super) fn retry_refused(&mut self, allowance: impl Fn(&Role) -> Limit) {
        let mut retried = Vec::new();
        for (role, refused) in &mut self.refused {
            let allowance = allowance(role);
            if !allowance.allows(&refused.smallest) {
                continue;
            }
            let start = refused.next.as_ref().map_or(Bound::Unbounded, Bound::Included);
            let mut launches = refused.launches.range::<QueuePosition, _>((start, Bound::Unbounded));
            let next = launches.find(|(_, wanted)| allowance.allows(wanted)).map(|(position, _)| position.clone());
            // Launches that come before it are tried first, and may use what is allowed.
            let is_first =
                |next: &QueuePosition| self.untried.get(role).and_then(BTreeSet::first).is_none_or(|untried| next < untried);
            retried.extend(next.iter().filter(|next| is_first(next)).map(|next| (role.clone(), next.clone())));
            refused.next = next.or_else(|| refused.launches.last_key_value().map(|(position, _)| position.clone()));
        }
        self.mark_refused_untried(retried);
    }

    fn mark_refused_untried(&mut self, launches: Vec<(Role, QueuePosition)>) {
        for (role, position) in launches {
            self.remove_refused(&role, &position);
            self.mark_untried(role, position);
        }
    }

    /// Sets how many tasks are still to be launched. Removes the launch if there are none.
    pub(super) fn set_count(&mut self, key: &LaunchKey, count: u32) {
        match self.entries.get_mut(key) {
            Some(entry) if count > 0 => entry.count = count,
            _ => _ = self.remove(key),
        }
    }
}
