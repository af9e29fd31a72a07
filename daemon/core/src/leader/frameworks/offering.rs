//! Offers free resources to frameworks, and rescinds offers if an app or a run only fits with their resources.
//!
//! All free resources of an agent are offered together: to the role with the smallest share of the cluster, and there to the
//! framework with the smallest share. Outstanding offers count as used. An offer contains no more than the quotas allow.
//!
//! A round offers what apps and jobs have left. Only resources that have just become free are offered before a launch, to roles
//! with a smaller share than that of the launch. If nobody uses them within [`HELD_AT_LEAST`], apps and jobs are next.
//!
//! Offers are rescinded for a launch that only fits with their resources: immediately, unless the role of the framework would
//! have a smaller share without the offer. Then the offer must be [`HELD_AT_LEAST`] old. Offers are also rescinded for a launch
//! that the quotas only allow without them, and immediately for a [resize](crate::leader::resizes) on their agent.

use super::rounds::{Rescinds, Rounds};
use super::{FrameworkEvent, Frameworks, workload_of};
use crate::decide::allocator::{Share, dominant_share};
use crate::decide::released_ports::ReleasedPorts;
use crate::leader::changes::WorkloadId;
use crate::leader::launch::scalars_of;
use crate::leader::offers::Offer;
use crate::leader::queue::QueuePosition;
use crate::leader::{LAUNCHES_MAX, Scheduler};
use crate::model::cluster::agent::Agent;
use crate::model::frameworks::framework::Capability;
use crate::model::frameworks::quota::{Limit, unreserved_part};
use crate::model::ids::{AgentId, FrameworkId, OfferId, Role};
use crate::model::tasks::resources::{CustomResources, Pool, Pools, Ports, Scalars};
use crate::model::time::Now;
use crate::state::{ClusterState, weight_milli};
use itertools::Itertools;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

/// Minimum time between two rounds of new offers, and between two searches for offers to rescind.
const INTERVAL: Duration = Duration::from_millis(100);

/// Minimum time until the next search for offers to rescind, for each offer and each examined pair of an offer and a launch.
/// The search takes about a microsecond for each, and may find nothing again and again.
const SEARCH_PAUSE: Duration = Duration::from_micros(20);

/// How long frameworks may keep resources from a launch whose role has a larger share.
const HELD_AT_LEAST: Duration = Duration::from_secs(2);

/// Agents with less free resources than both of these are not offered. As in Mesos.
pub(super) const OFFERED_MIN: Scalars =
    Scalars { cpus_milli: 10, mem_bytes: 32 << 20, disk_bytes: 0, gpus: 0, custom: CustomResources::NONE };

/// Number of examined pairs of an agent and a framework, or of an agent and a queued launch, after which a decision stops. The
/// next round or search continues there. If a thousand idle frameworks decline everything, a complete round takes seconds.
const EXAMINED_MAX: usize = 30_000;

/// The same limit for offers before launches, which each decision can make. Apps and jobs get the remaining agents.
const EXAMINED_BEFORE_LAUNCHES_MAX: usize = 3000;

/// Number of queued launches for which one search looks for offers to rescind.
const LAUNCHES_SEARCHED: usize = 10;

/// The frameworks that can be offered resources, in the order in which they get them.
#[derive(Default)]
struct Clients {
    /// All of them.
    by_role: Arc<BTreeMap<Role, Vec<FrameworkId>>>,
    /// The roles by their share.
    roles: BTreeSet<(Share, Role)>,
    /// The same shares by role.
    shares: BTreeMap<Role, Share>,
    /// The frameworks by their share, for the roles that were examined. Usually these are few.
    frameworks: BTreeMap<Role, BTreeSet<(u128, FrameworkId)>>,
    /// The roles that could be offered more if there were no quotas.
    withheld: BTreeSet<Role>,
}

/// The framework that is offered the free resources of an agent next.
struct Candidate {
    role: Role,
    framework: FrameworkId,
    /// The shares of the role and of the framework, as in [`Clients`].
    shares: (Share, u128),
    resources: Arc<Pools>,
    /// Whether the agent has too little left for another offer.
    is_last: bool,
}

/// Agents with resources that have just become free. Some frameworks are offered them before apps and jobs get them.
#[derive(Default)]
pub(in crate::leader) struct FreedAgents {
    /// For each agent: the smallest share of a role that can be offered the resources, or less; its id; when they were first
    /// offered.
    agents: BTreeSet<(Share, AgentId, Duration)>,
    clients: Clients,
    examined: usize,
}

impl Frameworks {
    pub(in crate::leader) fn has_subscriptions(&self) -> bool {
        !self.subscriptions.is_empty()
    }

    fn by_role(&mut self, state: &ClusterState) -> Arc<BTreeMap<Role, Vec<FrameworkId>>> {
        let subscriptions = &self.subscriptions;
        let by_role = self.by_role.get_or_insert_with(|| {
            let mut by_role: BTreeMap<Role, Vec<FrameworkId>> = BTreeMap::new();
            for (id, suppressed) in subscriptions {
                let Some(framework) = state.frameworks.get(id) else { continue };
                for role in framework.info.roles.difference(suppressed) {
                    by_role.entry(role.clone()).or_default().push(id.clone());
                }
            }
            Arc::new(by_role)
        });
        Arc::clone(by_role)
    }
}

impl Scheduler {
    /// Must be called before apps and jobs are launched. `agents`: those on which a task may fit now that did not fit before.
    pub(in crate::leader) fn freed_agents(&mut self, state: &ClusterState, agents: &[AgentId]) -> FreedAgents {
        let mut freed = FreedAgents::default();
        if self.frameworks.subscriptions.is_empty() {
            return freed;
        }
        agents.iter().for_each(|agent| self.frameworks.rounds.add(agent));
        if self.queue_state.roles().next().is_none() {
            return freed;
        }
        let now = self.decided_at.monotonic;
        for agent in agents {
            // Apps and jobs do not wait longer if several frameworks decline one after the other.
            let offered_at = self.frameworks.retried.get(agent).copied().unwrap_or(now);
            if offered_at + HELD_AT_LEAST > now {
                freed.agents.insert((Share::default(), agent.clone(), offered_at));
            }
        }
        if !freed.agents.is_empty() {
            freed.clients = self.clients(state);
        }
        freed
    }

    /// Offers freed resources to frameworks whose role has a smaller share than `role`, which launches the next task.
    pub(in crate::leader) fn offer_before_launch(
        &mut self,
        state: &ClusterState,
        freed: &mut FreedAgents,
        role: &Role,
        new_id: &mut dyn FnMut() -> String,
    ) {
        if freed.agents.is_empty() {
            return;
        }
        let mut share = self.share_of_role(state, role);
        while freed.examined < EXAMINED_BEFORE_LAUNCHES_MAX
            && freed.agents.first().is_some_and(|(smallest, ..)| *smallest < share)
            && let Some((_, agent, offered_at)) = freed.agents.pop_first()
        {
            // If no framework can be offered an agent now, none can later: free resources only decrease during launches.
            let candidate = self.next_candidate(state, &mut freed.clients, &agent, &mut freed.examined);
            let Some(candidate) = candidate else { continue };
            let (smallest, is_last) = (candidate.shares.0.clone(), candidate.is_last);
            if smallest < share {
                let offer = self.offer(state, &mut freed.clients, &agent, candidate, offered_at, new_id);
                let event = FrameworkEvent::Offers(vec![Arc::clone(&offer)]);
                self.frameworks.emit(&offer.framework, event);
                // Both may be subroles of the same role.
                share = self.share_of_role(state, role);
                if is_last {
                    continue;
                }
            }
            freed.agents.insert((smallest, agent, offered_at));
        }
    }

    /// Must be called after a task of `role` was launched.
    pub(in crate::leader) fn update_freed_shares(&self, state: &ClusterState, freed: &mut FreedAgents, role: &Role) {
        if !freed.agents.is_empty() {
            self.update_shares(state, &mut freed.clients, role);
        }
    }

    /// Offers the free resources of agents that have changed or are `swept`. Must be called after apps and jobs were launched.
    pub(in crate::leader) fn make_offers(
        &mut self,
        state: &ClusterState,
        swept: BTreeSet<AgentId>,
        now: Now,
        new_id: &mut dyn FnMut() -> String,
    ) {
        if self.may_offer_withheld() {
            self.frameworks.rounds.withheld.clear();
            self.frameworks.rounds.add_all();
        }
        let is_only_sweep = !self.frameworks.rounds.is_needed();
        self.frameworks.rounds.agents.extend(swept);
        // Otherwise an offer on another agent could use what the quotas allow again after offers were rescinded for a launch.
        if !self.quotas.is_empty() && !self.frameworks.returned.is_empty() {
            return;
        }
        if !self.frameworks.rounds.is_needed() || now.monotonic < self.frameworks.rounds.next_at {
            return;
        }
        let mut clients = self.clients(state);
        if clients.roles.is_empty() {
            // The next subscription and the next `REVIVE` add all agents.
            self.frameworks.rounds = Rounds { next_at: self.frameworks.rounds.next_at, ..Rounds::default() };
            return;
        }
        let mut agents = self.frameworks.rounds.take_agents(state).into_iter();
        let mut offers: BTreeMap<FrameworkId, Vec<Arc<Offer>>> = BTreeMap::new();
        let mut examined = 0;
        while examined < EXAMINED_MAX
            && let Some(agent) = agents.next()
        {
            // The next decision first tries to launch apps and jobs where offers have ended.
            if self.frameworks.returned.contains_key(&agent) {
                self.frameworks.rounds.add(&agent);
                continue;
            }
            let mut offered_since = self.frameworks.rounds.offered_since.remove(&agent);
            if !self.queue_state.unplaced.is_empty() {
                // A launch may need all offers of the agent. It could wait for ever if one of them were always new.
                let outstanding = self.frameworks.book.of_agent(&agent).map(|offer| offer.made_at);
                offered_since = outstanding.chain(offered_since).min();
            }
            let earliest = now.monotonic.saturating_sub(HELD_AT_LEAST);
            let made_at = offered_since.map_or(now.monotonic, |since| since.max(earliest));
            while let Some(candidate) = self.next_candidate(state, &mut clients, &agent, &mut examined) {
                let is_last = candidate.is_last;
                let offer = self.offer(state, &mut clients, &agent, candidate, made_at, new_id);
                offers.entry(offer.framework.clone()).or_default().push(offer);
                if is_last {
                    break;
                }
            }
        }
        let withheld = std::mem::take(&mut clients.withheld).into_iter();
        let withheld: Vec<(Role, Limit)> = withheld.map(|role| (role.clone(), self.allowance(&role))).collect_vec();
        let rounds = &mut self.frameworks.rounds;
        rounds.withheld.extend(withheld);
        // The sweep does not delay the next offers.
        if !(is_only_sweep && offers.is_empty()) {
            rounds.next_at = now.monotonic + INTERVAL;
        }
        rounds.next_agent = agents.as_slice().first().cloned();
        rounds.agents.extend(agents);
        for (framework, offers) in offers {
            self.frameworks.emit(&framework, FrameworkEvent::Offers(offers));
        }
    }

    fn clients(&mut self, state: &ClusterState) -> Clients {
        let by_role = self.frameworks.by_role(state);
        let shares: BTreeMap<Role, Share> =
            by_role.keys().map(|role| (role.clone(), self.share_of_role(state, role))).collect();
        let roles = shares.iter().map(|(role, share)| (share.clone(), role.clone())).collect::<BTreeSet<_>>();
        Clients { by_role, roles, shares, ..Clients::default() }
    }

    /// Updates the order of the clients after a role has got resources. These also count for the roles that contain it.
    fn update_shares(&self, state: &ClusterState, clients: &mut Clients, role: &Role) {
        let outermost = role.top_level();
        let tree =
            clients.shares.range_mut(outermost.clone()..).take_while(|(role, _)| role.as_str().starts_with(outermost.as_str()));
        for (role, share) in tree.filter(|(role, _)| role.is_within(&outermost)) {
            let before = std::mem::replace(share, self.share_of_role(state, role));
            clients.roles.remove(&(before, role.clone()));
            clients.roles.insert((share.clone(), role.clone()));
        }
    }

    /// Whether a role may use more now than when quotas kept resources from its frameworks.
    fn may_offer_withheld(&self) -> bool {
        let may_use_more = |(role, before): (&Role, &Limit)| {
            let now = self.allowance(role);
            !is_too_small(&now.cap(&OFFERED_MIN)) && now.is_above(before)
        };
        self.frameworks.rounds.withheld.iter().any(may_use_more)
    }

    /// Makes an offer, and updates the order of the clients.
    fn offer(
        &mut self,
        state: &ClusterState,
        clients: &mut Clients,
        agent: &AgentId,
        candidate: Candidate,
        made_at: Duration,
        new_id: &mut dyn FnMut() -> String,
    ) -> Arc<Offer> {
        let Candidate { role, framework, shares: (_, share), resources, .. } = candidate;
        if self.frameworks.offer_prefix.is_empty() {
            self.frameworks.offer_prefix = new_id();
        }
        self.frameworks.offer_count += 1;
        let id = OfferId::of(&self.frameworks.offer_prefix, self.frameworks.offer_count);
        let offer = Arc::new(Offer { id, framework, role, agent: agent.clone(), resources, made_at });
        let (framework, role, offered) = (&offer.framework, &offer.role, offer.resources.total());
        self.capacities.record_offer(agent, &offer.resources);
        self.quotas.add_offer(&offer);
        // Like `change_usage`, but in half the time: a round may make an offer for each agent of the cluster.
        self.shares.add(role, &offered);
        let (_, used) = self.used.entry(workload_of(&offer)).or_insert_with(|| (role.clone(), Scalars::default()));
        *used = used.plus(&offered);
        let new_share = dominant_share(used, &self.capacities.total());
        self.update_shares(state, clients, role);
        if let Some(frameworks) = clients.frameworks.get_mut(role) {
            frameworks.remove(&(share, framework.clone()));
            frameworks.insert((new_share, framework.clone()));
        }
        self.frameworks.book.insert(Arc::clone(&offer));
        offer
    }

    /// The frameworks of a role by their share.
    fn frameworks_by_share(&self, clients: &BTreeMap<Role, Vec<FrameworkId>>, role: &Role) -> BTreeSet<(u128, FrameworkId)> {
        let share_of = |framework: &FrameworkId| {
            let used = self.used.get(&WorkloadId::Framework(framework.clone(), role.clone()));
            dominant_share(used.map_or(&Scalars::ZERO, |(_, used)| used), &self.capacities.total())
        };
        let frameworks = clients.get(role).into_iter().flatten();
        frameworks.map(|framework| (share_of(framework), framework.clone())).collect()
    }

    /// Roles that use less than they are guaranteed come first.
    pub(in crate::leader) fn share_of_role(&self, state: &ClusterState, role: &Role) -> Share {
        let share = self.shares.of(role, |role| weight_milli(state, role));
        if self.quotas.is_below_guarantee(role) { share.guaranteed() } else { share }
    }

    /// The share that a role would have without an offer.
    fn share_without(&self, state: &ClusterState, role: &Role, offer: &Offer) -> Share {
        let offered = offer.resources.total();
        let share = self.shares.of_without(role, &offer.role, &offered, |role| weight_milli(state, role));
        if self.quotas.is_below_guarantee(role) { share.guaranteed() } else { share }
    }

    /// Who is offered the free resources of an agent next, and which. Counts the agent, each examined framework, and each role
    /// that the quotas restrict.
    fn next_candidate(
        &self,
        state: &ClusterState,
        clients: &mut Clients,
        id: &AgentId,
        examined: &mut usize,
    ) -> Option<Candidate> {
        *examined += 1;
        let capacity = self.capacities.get(id)?;
        let free = capacity.free.total();
        if !capacity.may_be_offered || capacity.free_task_count == 0 || is_too_small(&free) {
            return None;
        }
        let has_gpus = capacity.total.gpus > 0;
        let has_unusable = capacity.has_used_ports || self.released_ports.waiting_ports(id).next().is_some();
        let unusable = if has_unusable { unusable_ports(&self.released_ports, &capacity.agent) } else { Ports::default() };
        let (by_role, frameworks, withheld) = (&clients.by_role, &mut clients.frameworks, &mut clients.withheld);
        clients.roles.iter().find_map(|(role_share, role)| {
            if is_too_small(&capacity.free.usable_by(role)) {
                return None;
            }
            // An offer of everything that is free needs no copy of it.
            let mut resources = match capacity.free.offered_to(role) {
                Cow::Borrowed(_) => Arc::clone(&capacity.free),
                Cow::Owned(part) => Arc::new(part),
            };
            if !resources.ports_on_request.is_empty() {
                Arc::make_mut(&mut resources).ports_on_request = Ports::default();
            }
            if !unusable.is_empty() {
                Arc::make_mut(&mut resources).ports.iter_mut().for_each(|(_, ports)| *ports = ports.minus(&unusable));
            }
            if !self.quotas.is_empty() && limit_unreserved(Arc::make_mut(&mut resources), &self.allowance(role)) {
                *examined += 1;
                withheld.insert(role.clone());
                if is_too_small(&resources.total()) {
                    return None;
                }
            }
            let is_eligible = |(_, framework): &&(u128, FrameworkId)| {
                *examined += 1;
                let sees_gpus = || state.frameworks.get(framework).is_some_and(|info| info.has(Capability::GpuResources));
                (!has_gpus || sees_gpus()) && !self.frameworks.book.is_filtered(framework, role, id, &resources)
            };
            let own = frameworks.entry(role.clone()).or_insert_with(|| self.frameworks_by_share(by_role, role));
            let (share, framework) = own.iter().find(is_eligible)?;
            let (role, framework, shares) = (role.clone(), framework.clone(), (role_share.clone(), *share));
            let is_last = is_too_small(&free.minus(&resources.total()));
            Some(Candidate { role, framework, shares, resources, is_last })
        })
    }

    /// Rescinds offers of roles that exceed their limit, for example because it was lowered. The newest offers come first.
    pub(super) fn rescind_excess_offers(&mut self) {
        for role in self.quotas.roles_above_limit() {
            let is_own = |offer: &&Arc<Offer>| offer.role.is_within(&role);
            let offers: Vec<Arc<Offer>> = self.frameworks.book.oldest_first().filter(is_own).cloned().collect_vec();
            for offer in offers.iter().rev() {
                let excess = self.quotas.excess(&role);
                if !unreserved_part(&offer.resources.scalars).min(&excess).is_zero() {
                    self.rescind(&offer.id);
                }
            }
        }
    }

    /// Rescinds offers if an app or a run only fits with their resources. The next decision launches it.
    pub(in crate::leader) fn rescind_for_queue(&mut self, state: &ClusterState, now: Now) {
        let rescinds = &mut self.frameworks.rescinds;
        let is_waiting = !self.queue_state.unplaced.is_empty() || self.queue_state.has_refused();
        if self.frameworks.book.is_empty() || !is_waiting {
            *rescinds = Rescinds { pause_end: rescinds.pause_end, ..Rescinds::default() };
            return;
        }
        if now.monotonic < rescinds.pause_end {
            rescinds.next_at = Some(rescinds.pause_end);
            return;
        }
        let last = std::mem::take(rescinds);
        let held_until = last.held_until.filter(|_| last.next_launch.is_some());
        let mut search = Rescinds { held_until, ..Rescinds::default() };
        let mut agents = self.agents_to_rescind(state, now, last.next_launch, &mut search);
        agents.extend(self.agents_for_quotas(state, now.monotonic, &mut search));
        let next_search = search.next_launch.is_some().then_some(search.pause_end);
        search.next_at = [search.held_until, next_search].into_iter().flatten().min();
        self.frameworks.rescinds = search;
        for agent in &agents {
            self.rescind_offers_of(agent);
        }
    }

    /// Rescinds the offers of an agent for apps and jobs.
    pub(in crate::leader) fn rescind_offers_of(&mut self, agent: &AgentId) {
        let offers: Vec<Arc<Offer>> = self.frameworks.book.of_agent(agent).cloned().collect_vec();
        offers.iter().for_each(|offer| self.rescind(&offer.id));
        // Otherwise frameworks could be offered the same again before the launch.
        self.frameworks.returned.insert(agent.clone(), Duration::ZERO);
    }

    /// The unreserved resources that a role could use in addition if nothing of this agent were offered.
    pub(in crate::leader) fn allowance_without_offers(&self, role: &Role, agent: &AgentId) -> Limit {
        let (mut quotas, mut free) = (self.quotas.clone(), self.capacities.unreserved());
        for offer in self.frameworks.book.of_agent(agent) {
            quotas.end_offer(offer);
            free = free.plus(&unreserved_part(&offer.resources.scalars));
        }
        quotas.allowance(role, &free)
    }

    /// The agents whose offers are rescinded. Starts with a certain launch of the queue, and updates where the next search
    /// continues.
    fn agents_to_rescind(
        &self,
        state: &ClusterState,
        now: Now,
        first: Option<(Role, QueuePosition)>,
        search: &mut Rescinds,
    ) -> BTreeSet<AgentId> {
        // Each offer with what its agent would have free without offers. While its framework may keep it: also the share that
        // its role would have without it.
        let offers = self.frameworks.book.oldest_first().map(|offer| {
            let is_new = offer.made_at + HELD_AT_LEAST > now.monotonic;
            let share = is_new.then(|| self.share_without(state, &offer.role, offer));
            (offer, self.capacities.free_without_offers(&offer.agent), share)
        });
        let offers: Vec<(&Arc<Offer>, Scalars, Option<Share>)> = offers.collect_vec();
        let largest = offers.iter().fold(Scalars::default(), |largest, (_, free, _)| largest.max(free));
        let mut agents: BTreeSet<AgentId> = BTreeSet::new();
        let (mut searched, mut examined) = (0, 0);
        let first = first.map_or(Bound::Unbounded, Bound::Included);
        for launch in self.queue_state.unplaced.range((first, Bound::Unbounded)) {
            let (role, position) = launch;
            if !scalars_of(state, &position.key).is_some_and(|wanted| largest.contains(&wanted)) {
                continue;
            }
            if searched >= LAUNCHES_SEARCHED || examined >= EXAMINED_MAX {
                search.next_launch = Some(launch.clone());
                break;
            }
            searched += 1;
            let Some(request) = self.request(state, &position.key, now.time) else { continue };
            let (wanted, share) = (&request.requirements.scalars, self.share_of_role(state, role));
            let is_held = |offer: &Offer, without: &Share| match offer.role.path().next() == role.path().next() {
                // The offer also counts for the role of the launch, or for one that contains it.
                true => self.held_until(state, offer, role, now.monotonic).is_some(),
                false => *without < share,
            };
            let (mut left, mut held_until) = ((request.left as usize).min(LAUNCHES_MAX), None::<Duration>);
            for (offer, free, without) in &offers {
                if left == 0 {
                    break;
                }
                // The offers are in the order of their age, so the first one that is held can be rescinded first.
                let is_later = || held_until.is_some() && without.as_ref().is_some_and(|without| is_held(offer, without));
                if !free.contains(wanted) || agents.contains(&offer.agent) || is_later() {
                    continue;
                }
                examined += 1;
                let on_agent = self.frameworks.book.of_agent(&offer.agent);
                let until = on_agent.filter_map(|offer| self.held_until(state, offer, role, now.monotonic)).max();
                if until.is_some() && held_until.is_some() {
                    continue;
                }
                let capacity = self.capacities.without_offers(&offer.agent);
                if capacity.is_none_or(|capacity| !request.fits_on(&capacity)) {
                    continue;
                }
                if until.is_some() {
                    held_until = until;
                } else {
                    // An agent for each task, so that the tasks are distributed as without offers.
                    left -= 1;
                    agents.insert(offer.agent.clone());
                }
            }
            if left > 0 {
                search.held_until = [search.held_until, held_until].into_iter().flatten().min();
            }
        }
        let pause = SEARCH_PAUSE * u32::try_from(offers.len() + examined).unwrap_or(u32::MAX);
        search.pause_end = now.monotonic + pause.max(INTERVAL);
        agents
    }

    /// Until when a framework may keep an offer from a launch of this role. `None`: not any longer.
    fn held_until(&self, state: &ClusterState, offer: &Offer, role: &Role, now: Duration) -> Option<Duration> {
        let until = offer.made_at + HELD_AT_LEAST;
        let is_behind = || self.share_without(state, &offer.role, offer) < self.share_without(state, role, offer);
        (until > now && is_behind()).then_some(until)
    }

    /// The agents whose offers are rescinded because the quotas only allow a queued launch without them: an offer counts for
    /// the limit of its role, and leaves less for roles that are not guaranteed more.
    fn agents_for_quotas(&self, state: &ClusterState, now: Duration, search: &mut Rescinds) -> BTreeSet<AgentId> {
        let mut agents = BTreeSet::new();
        if !self.queue_state.has_refused() {
            return agents;
        }
        // Usually a role has reached its limit with its tasks. Then the offers, which may be thousands, need not be examined.
        let (mut without_offers, mut free_without_offers) = (self.quotas.clone(), self.capacities.unreserved());
        for offer in self.frameworks.book.iter() {
            without_offers.end_offer(offer);
            free_without_offers = free_without_offers.plus(&unreserved_part(&offer.resources.scalars));
        }
        for (role, key, wanted) in self.queue_state.first_refused() {
            if !without_offers.allowance(role, &free_without_offers).allows(wanted) {
                continue;
            }
            let count = self.queue_state.entries.get(key).map_or(1, |entry| (entry.count as usize).min(LAUNCHES_MAX));
            let all = Scalars::sum(std::iter::repeat_n(wanted, count));
            let (mut quotas, mut free) = (self.quotas.clone(), self.capacities.unreserved());
            let (mut rescinded, mut held_until) = (Vec::new(), None::<Duration>);
            for offer in self.frameworks.book.oldest_first() {
                let allowance = quotas.allowance(role, &free);
                if allowance.allows(&all) {
                    break;
                }
                let until = self.held_until(state, offer, role, now);
                let free_then = free.plus(&unreserved_part(&offer.resources.scalars));
                quotas.end_offer(offer);
                if until.is_some() || quotas.allowance(role, &free_then) == allowance {
                    quotas.add_offer(offer);
                    held_until = held_until.or(until);
                } else {
                    free = free_then;
                    rescinded.push(offer.agent.clone());
                }
            }
            if quotas.allowance(role, &free).allows(wanted) {
                agents.extend(rescinded);
            } else {
                search.held_until = [search.held_until, held_until].into_iter().flatten().min();
            }
        }
        agents
    }
}

/// The ports on which other programs listen, or to which edges may still send the traffic of an app.
pub(super) fn unusable_ports(released_ports: &ReleasedPorts, agent: &Agent) -> Ports {
    let used = &agent.info.used_ports;
    let used = used.tcp.ranges().iter().chain(used.udp.ranges()).copied();
    let released = released_ports.waiting_ports(&agent.info.id).map(|(port, _)| (port, port));
    Ports::from_ranges(used.chain(released))
}

/// Whether an agent with these free resources is not offered.
pub(super) fn is_too_small(free: &Scalars) -> bool {
    free.cpus_milli < OFFERED_MIN.cpus_milli && free.mem_bytes < OFFERED_MIN.mem_bytes
}

/// Reduces the unreserved resources to `most`. Returns whether there were more.
pub(super) fn limit_unreserved(resources: &mut Pools, most: &Limit) -> bool {
    let Some(unreserved) = resources.scalars.get_mut(&Pool::unreserved()) else { return false };
    let has_more = !most.allows(unreserved);
    *unreserved = most.cap(unreserved);
    has_more
}
