//! Roles in responses.

use super::cluster::Cluster;
use super::framework::list_frameworks;
use super::quota::RoleQuota;
use super::resources::Resources;
use drover_api::v2::Decimal;
use drover_core::model::ids::{self, FrameworkId};
use drover_core::model::tasks::resources::Scalars;
use drover_core::state::weight_milli;
use itertools::Itertools;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A role.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Role {
    pub(super) name: ids::Role,
    weight: Decimal,
    quota: RoleQuota,
    pub(super) frameworks: BTreeSet<FrameworkId>,
    /// Allocated and offered resources.
    resources: Resources,
    /// The same.
    #[serde(skip)]
    pub(super) used: Scalars,
    allocated: Resources,
    offered: Resources,
    reserved: Resources,
}

/// What belongs to a role.
#[derive(Default)]
struct Totals {
    frameworks: BTreeSet<FrameworkId>,
    allocated: Scalars,
    offered: Scalars,
    reserved: Scalars,
}

pub(super) fn list_roles(cluster: Cluster<'_>) -> Vec<Role> {
    let state = cluster.state;
    let mut totals: BTreeMap<ids::Role, Totals> = state.roles.keys().map(|role| (role.clone(), Totals::default())).collect();
    for framework in list_frameworks(cluster) {
        for role in framework.info.roles {
            totals.entry(role).or_default().frameworks.insert(framework.id.clone());
        }
    }
    for task in state.tasks.values() {
        let role = totals.entry(ids::Role::new(task.role())).or_default();
        role.allocated = role.allocated.plus(&task.allocation.total());
    }
    for offer in cluster.offers {
        let role = totals.entry(offer.role.clone()).or_default();
        role.offered = role.offered.plus(&offer.resources.total());
    }
    for agent in state.agents.values().filter(|agent| agent.tasks_count_as_running()) {
        for (pool, part) in agent.pools().scalars.iter().filter(|(pool, _)| !pool.is_unreserved()) {
            let role = totals.entry(pool.role().clone()).or_default();
            role.reserved = role.reserved.plus(part);
        }
    }
    let to_role = |(name, totals): (ids::Role, Totals)| Role {
        weight: Decimal::milli(weight_milli(state, name.as_str())),
        quota: RoleQuota::new(state, &name),
        name,
        frameworks: totals.frameworks,
        resources: totals.allocated.plus(&totals.offered).into(),
        used: totals.allocated.plus(&totals.offered),
        allocated: totals.allocated.into(),
        offered: totals.offered.into(),
        reserved: totals.reserved.into(),
    };
    totals.into_iter().map(to_role).collect_vec()
}
