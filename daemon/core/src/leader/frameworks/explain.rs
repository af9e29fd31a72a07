//! Why a framework gets no offers. After each decision, the leader publishes what only its scheduler knows, like the launch
//! queue. The reasons are found when somebody asks for them, outside the leader loop, because this examines every agent.

use super::offering::{OFFERED_MIN, is_too_small, limit_unreserved, unusable_ports};
use crate::leader::capacities::AgentCapacity;
use crate::leader::offers::{Filters, Offer};
use crate::leader::{LaunchQueue, Scheduler};
use crate::model::frameworks::framework::{Capability, Framework};
use crate::model::frameworks::quota::Limit;
use crate::model::ids::{AgentId, FrameworkId, Role};
use crate::model::table::Table;
use crate::model::tasks::resources::Ports;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The frameworks with a subscription after a decision. Copies take constant time.
#[derive(Debug, Clone, Default)]
pub struct SubscribedFrameworks {
    /// Their suppressed roles.
    subscriptions: Table<FrameworkId, BTreeSet<Role>>,
    filters: Filters,
}

/// Why an agent is not offered to a framework. The reasons that are easiest to overcome come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoOfferReason {
    /// None: it is offered in the next round.
    NextRound,
    /// Its free resources are offered to other frameworks.
    OfferedToOthers,
    /// The framework has declined these resources, or more.
    Declined,
    /// The quotas keep the resources from the framework's role. Contains the reason as text.
    Quota(String),
    /// It has too few free resources for an offer.
    FewResources,
    /// It runs as many tasks as it accepts.
    TaskCount,
    /// It has GPUs, which the framework does not support.
    Gpus,
    /// An operator has requested that nothing is launched on it.
    Cordoned,
    /// It is unreachable.
    Unreachable,
    /// Its release does not run tasks of frameworks.
    OldRelease,
}

/// Agents that are not offered to a framework for the same reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AgentsWithoutOffer {
    /// The agents.
    pub agents: Vec<AgentId>,
    /// When the first filter of the framework ends, by the monotonic clock.
    pub until: Option<Duration>,
}

/// A role for which a framework wants offers.
struct WantedRole<'a> {
    role: &'a Role,
    /// The unreserved resources that the role may use in addition; `None`: no role has a quota.
    allowance: Option<Limit>,
    /// Why this is too little for an offer.
    quota_reason: Option<String>,
}

impl Scheduler {
    /// The frameworks with a subscription.
    pub fn subscribed_frameworks(&self) -> SubscribedFrameworks {
        let (subscriptions, filters) = (self.frameworks.subscriptions.clone(), self.frameworks.book.filters().clone());
        SubscribedFrameworks { subscriptions, filters }
    }
}

impl SubscribedFrameworks {
    /// The roles for which a framework wants no offers. `None`: it has no subscription.
    pub fn suppressed_roles(&self, framework: &FrameworkId) -> Option<&BTreeSet<Role>> {
        self.subscriptions.get(framework)
    }

    /// The agents that are not offered to a framework, by their reason. Empty if it has no subscription or wants no offers.
    /// `queue` and `offers` are those of the same decision.
    pub fn no_offer_reasons(
        &self,
        framework: &Framework,
        queue: &LaunchQueue,
        offers: &[Arc<Offer>],
    ) -> BTreeMap<NoOfferReason, AgentsWithoutOffer> {
        let mut reasons: BTreeMap<NoOfferReason, AgentsWithoutOffer> = BTreeMap::new();
        let Some(suppressed) = self.suppressed_roles(&framework.id) else { return reasons };
        let roles = framework.info.roles.difference(suppressed).map(|role| WantedRole::new(role, queue));
        let roles: Vec<WantedRole<'_>> = roles.collect_vec();
        if roles.is_empty() {
            return reasons;
        }
        let own = offers.iter().filter(|offer| offer.framework == framework.id);
        let offered: BTreeSet<&AgentId> = own.map(|offer| &offer.agent).collect();
        for (id, capacity) in queue.capacities.iter().filter(|(id, _)| !offered.contains(id)) {
            let (reason, until) = self.reason(framework, &roles, queue, id, capacity);
            let group = reasons.entry(reason).or_default();
            group.agents.push(id.clone());
            group.until = [group.until, until].into_iter().flatten().min();
        }
        reasons
    }

    /// The reason for the role that is closest to an offer. For `Declined` also when the filter ends.
    fn reason(
        &self,
        framework: &Framework,
        roles: &[WantedRole<'_>],
        queue: &LaunchQueue,
        id: &AgentId,
        capacity: &AgentCapacity,
    ) -> (NoOfferReason, Option<Duration>) {
        let agent = &capacity.agent;
        let of_agent = if !agent.is_up() {
            Some(NoOfferReason::Unreachable)
        } else if !agent.is_schedulable() {
            Some(NoOfferReason::Cordoned)
        } else if !agent.info.runs_framework_tasks {
            Some(NoOfferReason::OldRelease)
        } else if agent.info.resources.total().gpus > 0 && !framework.has(Capability::GpuResources) {
            Some(NoOfferReason::Gpus)
        } else {
            (capacity.free_task_count == 0).then_some(NoOfferReason::TaskCount)
        };
        if let Some(reason) = of_agent {
            return (reason, None);
        }
        let offered = queue.capacities.offered_of(id);
        let unusable = unusable_ports(&queue.released_ports, agent);
        let of_role = |wanted: &WantedRole<'_>| {
            let free = capacity.free.usable_by(wanted.role);
            if is_too_small(&free) {
                let without_offers = offered.map_or(free.clone(), |offered| free.plus(&offered.usable_by(wanted.role)));
                let is_offered = !is_too_small(&without_offers);
                return (if is_offered { NoOfferReason::OfferedToOthers } else { NoOfferReason::FewResources }, None);
            }
            self.reason_for_free(framework, wanted, id, capacity, &unusable)
        };
        roles.iter().map(of_role).min().unwrap_or((NoOfferReason::FewResources, None))
    }

    /// Why the free resources of an agent are not offered, although there are enough.
    fn reason_for_free(
        &self,
        framework: &Framework,
        wanted: &WantedRole<'_>,
        id: &AgentId,
        capacity: &AgentCapacity,
        unusable: &Ports,
    ) -> (NoOfferReason, Option<Duration>) {
        let mut resources = capacity.free.offered_to(wanted.role).into_owned();
        resources.ports.iter_mut().for_each(|(_, ports)| *ports = ports.minus(unusable));
        if let Some(allowance) = &wanted.allowance
            && limit_unreserved(&mut resources, allowance)
            && is_too_small(&resources.total())
        {
            return (NoOfferReason::Quota(wanted.quota_reason.clone().unwrap_or_default()), None);
        }
        let declined = self.filters.get(&(framework.id.clone(), wanted.role.clone(), id.clone()));
        match declined.filter(|declined| declined.contains(&resources)) {
            Some(declined) => (NoOfferReason::Declined, Some(declined.until)),
            None => (NoOfferReason::NextRound, None),
        }
    }
}

impl<'a> WantedRole<'a> {
    fn new(role: &'a Role, queue: &LaunchQueue) -> Self {
        if queue.quotas.is_empty() {
            return Self { role, allowance: None, quota_reason: None };
        }
        let free = queue.capacities.unreserved();
        let reason = queue.quotas.reason(role, &OFFERED_MIN, &free);
        Self { role, allowance: Some(queue.quotas.allowance(role, &free)), quota_reason: reason.map(|why| why.to_string()) }
    }
}
