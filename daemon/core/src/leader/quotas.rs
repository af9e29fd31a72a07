//! How much more each role may use: no more than its limit, and nothing that other roles need to reach their guarantees (in
//! Mesos, the headroom).
//!
//! ```text
//! free unreserved resources ──┬── kept for roles below their guarantee
//!                             └── the rest: for every role, up to its limit
//! ```
//! The replicated state contains what counts for quotas. The leader adds what it has launched since, and its offers. Without
//! quotas, nothing is computed.

use super::offers::Offer;
use crate::model::frameworks::quota::{Limit, Quota, QuotaReason, QuotaResource, unreserved_part};
use crate::model::ids::Role;
use crate::model::table::Table;
use crate::model::tasks::resource_sum::ResourceSum;
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::state::{ClusterState, RoleRecord};
use itertools::Itertools;
use std::collections::BTreeMap;

/// The quotas, with what counts for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Quotas {
    /// The roles with a quota.
    by_role: BTreeMap<Role, RoleQuota>,
    /// What all of them together may need to reach their guarantees.
    lacking: ResourceSum,
    /// The records in the state of the last decision, to notice changes.
    records: Table<Role, RoleRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct RoleQuota {
    quota: Quota,
    /// What the state contains and what this decision has launched.
    consumed: Scalars,
    offered: Scalars,
}

impl RoleQuota {
    fn used(&self) -> Scalars {
        self.consumed.plus(&self.offered)
    }

    /// What the role may need to reach its guarantee.
    fn lacking(&self) -> Scalars {
        self.quota.guarantee.minus(&self.used())
    }

    /// See [`Quotas::excess`].
    fn excess(&self) -> Scalars {
        let used = self.used();
        used.minus(&self.quota.limit.cap(&used)).min(&self.offered)
    }
}

impl Quotas {
    /// Must be called at the beginning of each decision. `offers`: all outstanding ones.
    pub(super) fn update<'a>(&mut self, state: &ClusterState, offers: impl Iterator<Item = &'a Offer>) {
        if self.records != state.roles {
            self.records = state.roles.clone();
            let quotas = state.roles.iter().filter_map(|(role, record)| Some((role, record.quota.clone()?)));
            let unused = |quota| RoleQuota { quota, consumed: Scalars::ZERO, offered: Scalars::ZERO };
            self.by_role = quotas.map(|(role, quota)| (role.clone(), unused(quota))).collect();
            if !self.by_role.is_empty() {
                offers.for_each(|offer| self.add_offer(offer));
            }
        }
        self.lacking = ResourceSum::default();
        for (role, used) in &mut self.by_role {
            used.consumed = state.consumed_by(role);
            self.lacking.add(&used.lacking());
        }
    }

    /// Whether no role has a quota.
    pub(super) fn is_empty(&self) -> bool {
        self.by_role.is_empty()
    }

    pub(super) fn add_offer(&mut self, offer: &Offer) {
        self.change(&offer.role, |used| used.offered = used.offered.plus(&unreserved_part(&offer.resources.scalars)));
    }

    pub(super) fn end_offer(&mut self, offer: &Offer) {
        self.change(&offer.role, |used| used.offered = used.offered.minus(&unreserved_part(&offer.resources.scalars)));
    }

    pub(super) fn record_launch(&mut self, role: &Role, allocation: &Allocation) {
        self.change(role, |used| used.consumed = used.consumed.plus(&unreserved_part(&allocation.scalars)));
    }

    /// The unreserved resources that a role may use in addition. `free`: those of all agents.
    pub(super) fn allowance(&self, role: &Role, free: &Scalars) -> Limit {
        self.allowance_without(role, &Scalars::ZERO, free)
    }

    /// The same for a role that no longer uses `released`.
    pub(super) fn allowance_without(&self, role: &Role, released: &Scalars, free: &Scalars) -> Limit {
        if self.is_empty() {
            return Limit::default();
        }
        let (mut kept, mut below_limit, mut guaranteed) = (self.lacking.clone(), Limit::default(), Scalars::ZERO);
        if let Some(own) = self.get(role) {
            kept.subtract(&own.lacking());
            let used = own.consumed.minus(released).plus(&own.offered);
            (below_limit, guaranteed) = (own.quota.limit.left(&used), own.quota.guarantee.minus(&used));
        }
        // The role gets what it lacks itself even if the agents have too little for all guarantees.
        let left = |(resource, kept): (QuotaResource, u64)| {
            let left = resource.of(free).saturating_sub(kept).max(resource.of(&guaranteed));
            (resource, left)
        };
        QuotaResource::all_in(&kept.amounts()).map(left).chain(below_limit.iter()).collect()
    }

    /// Why a role may not use `wanted` in addition. `None`: it may.
    pub(super) fn reason(&self, role: &Role, wanted: &Scalars, free: &Scalars) -> Option<QuotaReason> {
        let resource = self.allowance(role, free).exceeded_by(wanted)?;
        let of_limit = self.get(role).and_then(|own| own.quota.limit_reason(&role.top_level(), &own.used(), wanted));
        of_limit.or_else(|| {
            let others = self.by_role.iter().filter(|(other, _)| !role.is_within(other));
            let (other, used) = others.max_by_key(|(_, other)| resource.of(&other.lacking()))?;
            let guarantee = resource.of(&used.quota.guarantee);
            Some(QuotaReason::Guarantee { role: other.clone(), used: resource.of(&used.used()), guarantee, resource })
        })
    }

    /// Whether a role uses less than it is guaranteed. If it is guaranteed several resources: less of each. Otherwise it would
    /// also come before others for resources of which it has enough.
    pub(super) fn is_below_guarantee(&self, role: &Role) -> bool {
        let Some(used) = self.get(role) else { return false };
        let (guarantee, lacking) = (&used.quota.guarantee, used.lacking());
        !guarantee.is_zero() && QuotaResource::all_in(guarantee).all(|(resource, _)| resource.of(&lacking) > 0)
    }

    /// The roles that exceed their limits because of offers.
    pub(super) fn roles_above_limit(&self) -> Vec<Role> {
        let above = self.by_role.iter().filter(|(_, used)| !used.excess().is_zero());
        above.map(|(role, _)| role.clone()).collect_vec()
    }

    /// By how much a role exceeds its limit because of offers.
    pub(super) fn excess(&self, role: &Role) -> Scalars {
        self.get(role).map_or_else(Scalars::default, RoleQuota::excess)
    }

    fn get(&self, role: &Role) -> Option<&RoleQuota> {
        if self.by_role.is_empty() { None } else { self.by_role.get(role.path().next()?) }
    }

    /// Changes what counts for the quota of a role.
    fn change(&mut self, role: &Role, change: impl FnOnce(&mut RoleQuota)) {
        if self.by_role.is_empty() {
            return;
        }
        let Some(used) = role.path().next().and_then(|name| self.by_role.get_mut(name)) else { return };
        self.lacking.subtract(&used.lacking());
        change(used);
        self.lacking.add(&used.lacking());
    }
}
