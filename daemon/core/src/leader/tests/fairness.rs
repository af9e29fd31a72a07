//! Property tests of how frameworks share a cluster: weights, quotas, static reservations, filters and free resources together.
//! The frameworks use everything that they are offered.

use super::frameworks::{Cluster, agent, info, task};
use crate::leader::offers::Offer;
use crate::model::frameworks::quota::{Limit, Quota, unreserved_part};
use crate::model::ids::{AgentId, FrameworkId, Role};
use crate::model::tasks::resources::{Pool, Scalars};
use crate::model::time::{Millis, Timestamp};
use crate::requests::role_change::quota as quota_of;
use crate::state::{ClusterState, Command};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const GIB: u64 = 1 << 30;

const HOUR: Millis = Millis::from_secs(3600);

/// The roles of frameworks. The first three have the quota of `a`.
const ROLES: [&str; 5] = ["a", "a/x", "a/y", "b", "c/z"];

/// The roles that can have a quota.
const TOP_LEVEL_ROLES: [&str; 3] = ["a", "b", "c"];

/// A framework that launches as many tasks of one size as it can, one with each offer.
#[derive(Debug, Clone)]
struct Client {
    role: &'static str,
    /// CPUs and GiB of each task.
    size: (u64, u64),
    /// The agent that it does not use.
    avoids: Option<usize>,
}

impl Client {
    fn needed(&self) -> Scalars {
        amounts(self.size)
    }

    fn uses(&self, agent: &AgentId) -> bool {
        self.avoids.is_none_or(|avoided| agent.as_str() != agent_name(avoided))
    }
}

fn agent_name(number: usize) -> String {
    format!("a{number}")
}

fn framework_id(client: usize) -> FrameworkId {
    FrameworkId::new(format!("f{client}"))
}

fn amounts((cpus, gib): (u64, u64)) -> Scalars {
    Scalars { cpus_milli: cpus * 1000, mem_bytes: gib * GIB, ..Scalars::default() }
}

/// Lets the frameworks launch tasks until nobody is offered anything that it can use. What they decline is not offered again.
fn fill(cluster: &mut Cluster, clients: &[Client]) {
    for (number, client) in clients.iter().enumerate() {
        cluster.subscribe(info(framework_id(number).as_str(), client.role));
    }
    let (mut launched, mut idle) = (0, 0);
    let mut declined: BTreeMap<(FrameworkId, AgentId), Arc<Offer>> = BTreeMap::new();
    let contains = |declined: &Offer, offer: &Offer| {
        let (declined, offered) = (&declined.resources, &offer.resources);
        // As in Mesos, reserved resources are others than unreserved ones.
        let mut parts = offered.scalars.iter().filter(|(_, part)| !part.is_zero());
        parts.all(|(pool, part)| declined.scalars.get(pool).is_some_and(|declined| declined.contains(part)))
            && declined.port_count() >= offered.port_count()
    };
    while idle < 3 {
        cluster.settle();
        let offers: Vec<Arc<Offer>> = cluster.scheduler.offers().cloned().collect();
        idle = if offers.is_empty() { idle + 1 } else { 0 };
        for offer in &offers {
            let before = declined.get(&(offer.framework.clone(), offer.agent.clone()));
            assert!(!before.is_some_and(|before| contains(before, offer)), "{offer:?} was declined");
        }
        for offer in offers {
            let client = (0..clients.len()).find(|client| framework_id(*client) == offer.framework);
            let client = &clients[client.expect("only these frameworks are subscribed")];
            let can_use = client.uses(&offer.agent) && offer.resources.usable_by(&offer.role).contains(&client.needed());
            launched += u64::from(can_use);
            assert!(launched < 1000, "the frameworks never have enough");
            let (cpus, gib) = client.size;
            let tasks = can_use.then(|| task(&format!("t{launched}"), offer.agent.as_str(), cpus * 1000, gib));
            let refuse = if can_use { Millis(0) } else { HOUR };
            cluster.accept(&offer, tasks.into_iter().collect(), refuse);
            if !can_use {
                declined.insert((offer.framework.clone(), offer.agent.clone()), offer);
            }
        }
        cluster.pass(Millis(100));
    }
}

fn tasks_of(cluster: &Cluster, client: usize) -> u64 {
    cluster.state.tasks_of_framework(&framework_id(client)).count() as u64
}

/// How many tasks of one CPU each client gets by the definition of the policy: one task after the other goes to the client that
/// is next. `limits`: CPUs by the index of [`TOP_LEVEL_ROLES`].
fn shares_by_definition(total: u64, clients: &[Client], weights: &[u64], limits: &[Option<u64>]) -> Vec<u64> {
    let mut counts = vec![0; clients.len()];
    for _ in 0..total {
        let used = |role: &str| {
            let is_within = |client: &Client| Role::new(client.role).is_within(&Role::new(role));
            clients.iter().zip(&counts).filter(|(client, _)| is_within(client)).map(|(_, count)| count).sum::<u64>()
        };
        let is_below_limit = |client: &usize| {
            let top = Role::new(clients[*client].role).top_level();
            let limit = TOP_LEVEL_ROLES.iter().position(|role| *role == top.as_str()).and_then(|role| limits[role]);
            limit.is_none_or(|limit| used(top.as_str()) < limit)
        };
        let candidates: Vec<usize> = (0..clients.len()).filter(is_below_limit).collect();
        let Some(next) = next_client(clients, &counts, weights, candidates) else { break };
        counts[next] += 1;
    }
    counts
}

/// Goes from the root of the roles to a client, always to the part of the tree that has the smallest share for its weight.
fn next_client(clients: &[Client], counts: &[u64], weights: &[u64], mut candidates: Vec<usize>) -> Option<usize> {
    // The clients of a role itself compete with its subroles as one more part, whose name ends with a dot.
    for level in 0usize.. {
        let part_of = |client: &usize| {
            let path: Vec<&str> = clients[*client].role.split('/').collect();
            path.get(..=level).map_or_else(|| format!("{}.", path.join("/")), |path| path.join("/"))
        };
        let parts: BTreeSet<String> = candidates.iter().map(part_of).collect();
        let share = |part: &&String| {
            let inside = (0..clients.len()).filter(|client| part_of(client) == **part);
            let weight = ROLES.iter().position(|role| role == *part).map_or(1, |role| weights[role]);
            // Divisible by all weights.
            inside.map(|client| counts[client]).sum::<u64>() * 60 / weight
        };
        let next = parts.iter().min_by_key(share)?.clone();
        candidates.retain(|client| part_of(client) == next);
        if next.ends_with('.') {
            break;
        }
    }
    candidates.into_iter().min_by_key(|client| counts[*client])
}

fn set_weights(cluster: &mut Cluster, weights: &[u64]) {
    for (role, weight) in ROLES.into_iter().zip(weights) {
        cluster.apply(Command::SetRoleWeight { role: Role::new(role), weight_milli: weight * 1000, at: Timestamp(0) });
    }
}

fn set_quotas(cluster: &mut Cluster, quotas: impl IntoIterator<Item = Option<Quota>>) {
    let quotas = TOP_LEVEL_ROLES.into_iter().map(Role::new).zip(quotas).collect();
    cluster.apply(Command::SetQuotas { quotas, at: Timestamp(0) });
}

/// A quota for CPUs. It guarantees no more than its limit.
fn quota(guarantee: u64, limit: Option<u64>) -> Quota {
    Quota {
        guarantee: amounts((guarantee.min(limit.unwrap_or(u64::MAX)), 0)),
        limit: Limit { cpus_milli: limit.map(|cpus| cpus * 1000), ..Limit::default() },
    }
}

/// The free unreserved resources of all agents.
fn free_unreserved(state: &ClusterState) -> Scalars {
    let free = state.agents.keys().map(|agent| unreserved_part(&state.free_on(agent).scalars));
    free.fold(Scalars::ZERO, |sum, part| sum.plus(&part))
}

/// What some of the roles without a parent still need to reach their guarantees.
fn lacking(state: &ClusterState, is_included: impl Fn(&Role) -> bool) -> Scalars {
    let roles = TOP_LEVEL_ROLES.into_iter().map(Role::new).filter(is_included);
    let lacking = roles.map(|role| quota_of(state, &role).guarantee.minus(&state.consumed_by(&role)));
    lacking.fold(Scalars::ZERO, |sum, part| sum.plus(&part))
}

/// Whether a client could launch another task on an agent: from the reservations of its role, and from unreserved resources as
/// far as the quotas allow.
fn could_launch(state: &ClusterState, client: &Client, agent: &AgentId) -> bool {
    let (role, free) = (Role::new(client.role), state.free_on(agent));
    let top = role.top_level();
    let kept = lacking(state, |other| *other != top);
    let allowed = free_unreserved(state).minus(&kept).max(&lacking(state, |other| *other == top));
    let allowed = quota_of(state, &top).limit.left(&state.consumed_by(&top)).cap(&allowed);
    let unreserved = unreserved_part(&free.scalars);
    let reserved = free.usable_by(&role).minus(&unreserved);
    client.uses(agent) && reserved.plus(&unreserved.min(&allowed)).contains(&client.needed())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// With tasks of the same size, it does not matter on which agents they run. So everybody gets what the definition says.
    /// Roles with equal shares may be ordered differently.
    #[test]
    fn clients_get_their_shares_of_the_cluster(
        agents in prop::collection::vec(1u64..7, 1..5),
        roles in prop::collection::vec(0..ROLES.len(), 2..6),
        weights in prop::collection::vec(1u64..5, ROLES.len()),
        limits in prop::collection::vec(prop::option::weighted(0.3, 1u64..12), TOP_LEVEL_ROLES.len()),
    ) {
        let mut cluster = Cluster::new(&[]);
        for (number, cpus) in agents.iter().enumerate() {
            cluster.admit(agent(&agent_name(number), cpus * 1000, *cpus));
        }
        set_weights(&mut cluster, &weights);
        set_quotas(&mut cluster, limits.iter().map(|limit| limit.map(|cpus| quota(0, Some(cpus)))));
        let clients: Vec<Client> = roles.iter().map(|role| Client { role: ROLES[*role], size: (1, 1), avoids: None }).collect();
        fill(&mut cluster, &clients);
        let expected = shares_by_definition(agents.iter().sum(), &clients, &weights, &limits);
        let counts: Vec<u64> = (0..clients.len()).map(|client| tasks_of(&cluster, client)).collect();
        let is_close = counts.iter().zip(&expected).all(|(count, expected)| count.abs_diff(*expected) <= 1);
        prop_assert!(is_close, "{:?} instead of {:?}", counts, expected);
    }

    /// [`Cluster::settle`] checks that no agent is over-committed.
    #[test]
    fn nobody_is_starved_and_reservations_and_quotas_are_kept(
        agents in prop::collection::vec((1u64..7, 1u64..7, prop::option::of(0..ROLES.len())), 1..5),
        clients in prop::collection::vec(
            (0..ROLES.len(), (1u64..4, 1u64..4), prop::option::weighted(0.3, 0usize..4)),
            1..6,
        ),
        weights in prop::collection::vec(1u64..5, ROLES.len()),
        quotas in prop::collection::vec(prop::option::of((0u64..4, prop::option::of(0u64..12))), TOP_LEVEL_ROLES.len()),
    ) {
        let mut cluster = Cluster::new(&[]);
        for (number, (cpus, gib, reserved_for)) in agents.into_iter().enumerate() {
            let mut info = agent(&agent_name(number), cpus * 1000, gib);
            if let Some(role) = reserved_for {
                info.resources.scalars.insert(Pool::of_role(Role::new(ROLES[role])), amounts((1, 2)));
            }
            cluster.admit(info);
        }
        set_weights(&mut cluster, &weights);
        set_quotas(&mut cluster, quotas.iter().map(|known| known.map(|(guarantee, limit)| quota(guarantee, limit))));
        let clients: Vec<Client> =
            clients.into_iter().map(|(role, size, avoids)| Client { role: ROLES[role], size, avoids }).collect();
        let can_guarantee = free_unreserved(&cluster.state).contains(&lacking(&cluster.state, |_| true));
        fill(&mut cluster, &clients);

        let state = &cluster.state;
        for (client, agent) in clients.iter().flat_map(|client| state.agents.keys().map(move |agent| (client, agent))) {
            prop_assert!(!could_launch(state, client, agent), "{:?} is not offered {}", client, agent);
        }
        let kept = free_unreserved(state).contains(&lacking(state, |_| true));
        prop_assert!(kept || !can_guarantee, "others use what is guaranteed");
        for task in state.tasks.values() {
            let role = Role::new(task.role());
            let is_usable = |pool: &Pool| pool.is_unreserved() || role.is_within(pool.role());
            prop_assert!(task.allocation.scalars.keys().all(is_usable), "{:?} uses {:?}", role, task.allocation);
        }
        for role in TOP_LEVEL_ROLES.map(Role::new) {
            let tasks = state.tasks.values().filter(|task| Role::new(task.role()).is_within(&role));
            let used = tasks.map(|task| unreserved_part(&task.allocation.scalars)).fold(Scalars::ZERO, |sum, part| sum.plus(&part));
            let reserved = state.consumed_by(&role).minus(&used);
            let allowed = quota_of(state, &role).limit.left(&reserved);
            prop_assert!(allowed.allows(&used), "{} uses {:?} of {:?}", role, used, allowed);
        }
    }
}
