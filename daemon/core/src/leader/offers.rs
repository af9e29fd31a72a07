//! Offers: resources of one agent that one framework may use for one of its roles. Only the leader knows them.
//!
//! ```text
//! free resources ── offer ──▶ outstanding ── accept ──▶ tasks; the rest is free
//!                                  ├─ decline, time out ──▶ free; not offered to this framework for a while (filter)
//!                                  └─ rescind ──▶ free, for an app or a job
//! ```
//! Offered resources do not count as free, so nothing else is launched with them.

use super::timers::Timers;
use crate::model::ids::{AgentId, FrameworkId, OfferId, Role};
use crate::model::table::Table;
use crate::model::tasks::resources::{Pool, Pools, Scalars};
use itertools::Itertools;
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// An outstanding offer (Mesos `Offer`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// Its id.
    pub id: OfferId,
    /// The framework that may accept it.
    pub framework: FrameworkId,
    /// The role for which the framework may use the resources.
    pub role: Role,
    /// The agent whose resources are offered.
    pub agent: AgentId,
    /// The resources.
    pub resources: Arc<Pools>,
    /// When it was made, by the leader's monotonic clock.
    pub made_at: Duration,
}

/// A framework with one of its roles, and an agent.
pub(super) type FilterKey = (FrameworkId, Role, AgentId);

/// Resources that a framework has declined. It is not offered resources that these contain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Declined {
    /// By pool, so that a volume or a reservation is offered again once it is free.
    scalars: LiteMap<Pool, Scalars>,
    ports: usize,
    /// When they are offered again.
    pub(super) until: Duration,
}

impl Declined {
    /// Whether these resources are not offered to the framework.
    pub(super) fn contains(&self, resources: &Pools) -> bool {
        let is_contained =
            |(pool, part): (&Pool, &Scalars)| part.is_zero() || self.scalars.get(pool).is_some_and(|own| own.contains(part));
        resources.scalars.iter().all(is_contained) && self.ports >= resources.port_count()
    }
}

/// The filters of all frameworks. Copies take constant time.
pub(super) type Filters = Table<FilterKey, Declined>;

/// All outstanding offers and filters. Offers are stored by the number in their id, which is faster to compare than the id.
#[derive(Debug, Clone, Default)]
pub(super) struct OfferBook {
    by_number: BTreeMap<u64, Arc<Offer>>,
    by_agent: BTreeSet<(AgentId, u64)>,
    by_framework: LiteMap<FrameworkId, BTreeSet<u64>>,
    by_time: BTreeSet<(Duration, u64)>,
    filters: Filters,
    filter_ends: Timers<FilterKey, Duration>,
}

impl OfferBook {
    pub(super) fn get(&self, id: &OfferId) -> Option<&Arc<Offer>> {
        // An offer of an earlier leader may have the same number.
        self.by_number.get(&id.number()?).filter(|offer| offer.id == *id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Offer>> {
        self.by_number.values()
    }

    pub(super) fn of_agent(&self, agent: &AgentId) -> impl Iterator<Item = &Arc<Offer>> {
        self.by_agent.range((agent.clone(), 0)..=(agent.clone(), u64::MAX)).map(|(_, number)| &self.by_number[number])
    }

    pub(super) fn of_framework(&self, framework: &FrameworkId) -> impl Iterator<Item = &Arc<Offer>> {
        self.by_framework.get(framework).into_iter().flatten().map(|number| &self.by_number[number])
    }

    pub(super) fn oldest(&self) -> Option<&Arc<Offer>> {
        self.oldest_first().next()
    }

    pub(super) fn oldest_first(&self) -> impl Iterator<Item = &Arc<Offer>> {
        self.by_time.iter().map(|(_, number)| &self.by_number[number])
    }

    pub(super) fn insert(&mut self, offer: Arc<Offer>) {
        let number = offer.id.number().expect("the leader numbers its offers");
        self.by_agent.insert((offer.agent.clone(), number));
        self.by_framework.entry(offer.framework.clone()).or_default().insert(number);
        self.by_time.insert((offer.made_at, number));
        self.by_number.insert(number, offer);
    }

    pub(super) fn remove(&mut self, id: &OfferId) -> Option<Arc<Offer>> {
        let number = self.get(id)?.id.number()?;
        let offer = self.by_number.remove(&number)?;
        self.by_agent.remove(&(offer.agent.clone(), number));
        if let Some(numbers) = self.by_framework.get_mut(&offer.framework)
            && numbers.remove(&number)
            && numbers.is_empty()
        {
            self.by_framework.remove(&offer.framework);
        }
        self.by_time.remove(&(offer.made_at, number));
        Some(offer)
    }

    /// Does not offer these resources to the framework again before `until`, unless there are more of them.
    pub(super) fn add_filter(&mut self, offer: &Offer, resources: &Pools, until: Duration) {
        let key = (offer.framework.clone(), offer.role.clone(), offer.agent.clone());
        self.filter_ends.set(&key, Some(until));
        self.filters.insert(key, Declined { scalars: resources.scalars.clone(), ports: resources.port_count(), until });
    }

    /// Whether a filter keeps these resources from being offered to a framework.
    pub(super) fn is_filtered(&self, framework: &FrameworkId, role: &Role, agent: &AgentId, resources: &Pools) -> bool {
        if self.filters.is_empty() {
            return false;
        }
        let declined = self.filters.get(&(framework.clone(), role.clone(), agent.clone()));
        declined.is_some_and(|declined| declined.contains(resources))
    }

    pub(super) fn filters(&self) -> &Filters {
        &self.filters
    }

    /// Removes a filter that has expired. Returns its agent.
    pub(super) fn take_expired_filter(&mut self, now: Duration) -> Option<AgentId> {
        let key = self.filter_ends.pop(now)?;
        self.filters.remove(&key);
        Some(key.2)
    }

    /// When the next filter expires.
    pub(super) fn next_filter_end(&self) -> Option<Duration> {
        self.filter_ends.next()
    }

    /// Removes the filters of a framework for which `is_removed` returns true.
    pub(super) fn remove_filters(&mut self, framework: &FrameworkId, is_removed: impl Fn(&Role) -> bool) {
        let first = (framework.clone(), Role::new(""), AgentId::new(""));
        let own = self.filters.range(first..).map(|(key, _)| key).take_while(|(id, ..)| id == framework);
        let removed: Vec<FilterKey> = own.filter(|(_, role, _)| is_removed(role)).cloned().collect_vec();
        for key in removed {
            self.filters.remove(&key);
            self.filter_ends.set(&key, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::unreserved;
    use crate::model::tasks::resources::Ports;

    fn offer(number: u64, framework: &str, agent: &str, cpus_milli: u64) -> Arc<Offer> {
        let scalars = Scalars { cpus_milli, ..Scalars::default() };
        Arc::new(Offer {
            id: OfferId::new(format!("O{number}")),
            framework: FrameworkId::new(framework),
            role: Role::any(),
            agent: AgentId::new(agent),
            resources: unreserved(scalars, Ports::from_ranges([(31000, 31009)])).into(),
            made_at: Duration::from_secs(number),
        })
    }

    #[test]
    fn offers_are_found_by_agent_by_framework_and_by_age() {
        let mut book = OfferBook::default();
        let offers = [offer(2, "f", "a", 100), offer(1, "g", "a", 200), offer(3, "f", "b", 300)];
        offers.into_iter().for_each(|offer| book.insert(offer));
        let found = |book: &OfferBook| {
            let ids = |offers: Vec<&Arc<Offer>>| offers.iter().map(|offer| offer.id.as_str()).collect::<Vec<_>>().join(" ");
            let of_agent = ids(book.of_agent(&AgentId::new("a")).collect());
            let of_framework = ids(book.of_framework(&FrameworkId::new("f")).collect());
            assert_eq!(book.oldest(), book.oldest_first().next());
            [of_agent, of_framework, ids(book.oldest_first().collect())]
        };
        assert_eq!(found(&book), ["O1 O2", "O2 O3", "O1 O2 O3"]);
        assert!(book.remove(&OfferId::of("earlier", 1)).is_none() && book.remove(&OfferId::new("x")).is_none());
        assert!(book.remove(&OfferId::new("O1")).is_some() && book.remove(&OfferId::new("O1")).is_none());
        assert_eq!(found(&book), ["O2", "O2 O3", "O2 O3"]);
        book.remove(&OfferId::new("O2"));
        assert_eq!(found(&book), ["", "O3", "O3"]);
        book.remove(&OfferId::new("O3"));
        assert!(book.is_empty() && book.by_agent.is_empty() && book.by_framework.is_empty() && book.by_time.is_empty());
    }

    #[test]
    fn a_filter_lets_more_resources_through_and_ends() {
        let mut book = OfferBook::default();
        let declined = offer(1, "f", "a", 200);
        book.add_filter(&declined, &declined.resources, Duration::from_secs(5));
        let is_filtered = |book: &OfferBook, framework: &str, cpus_milli| {
            let next = offer(2, framework, "a", cpus_milli);
            book.is_filtered(&next.framework, &next.role, &next.agent, &next.resources)
        };
        assert!(is_filtered(&book, "f", 200) && is_filtered(&book, "f", 100));
        assert!(!is_filtered(&book, "f", 201) && !is_filtered(&book, "g", 200));
        assert_eq!(book.take_expired_filter(Duration::from_secs(4)), None);
        assert_eq!(book.take_expired_filter(Duration::from_secs(5)), Some(AgentId::new("a")));
        assert!(!is_filtered(&book, "f", 200));
        book.add_filter(&declined, &declined.resources, Duration::from_secs(9));
        book.remove_filters(&declined.framework, |role| role.as_str() == "other");
        assert!(is_filtered(&book, "f", 200));
        book.remove_filters(&declined.framework, Role::is_any);
        assert!(!is_filtered(&book, "f", 200) && book.next_filter_end().is_none());
    }
}
