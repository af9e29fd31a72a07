//! The nodes of the [parts](super::Parts), in the circles in which other nodes get them.
//!
//! WireGuard only passes packets between nodes that know each other. So a node gets the *hosts* of each part that it holds, and the
//! *holders* of each part that it hosts. All nodes with a circle share its list, so a change costs them only its difference.

use super::part::{Encoded, Part};
use crate::model::cluster::network::Subnet;
use crate::model::ids::AgentId;
use crate::model::table::Table;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// A set of nodes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Circle {
    /// All nodes.
    All,
    /// The node that this part describes.
    Node(Part),
    /// The nodes on which tasks of this part have an address.
    Hosts(Part),
    /// The nodes on the cluster network that have this part.
    Holders(Part),
}

/// The change that sets each node of a circle.
pub(super) type Members = Table<AgentId, Encoded>;

/// Some circles. A node can be in several.
pub(super) type Chosen = Table<Circle, Members>;

/// The parts that the node with each subnet has, as far as other nodes must know that.
#[derive(Debug, Clone, Default)]
pub struct Holdings(Table<Subnet, BTreeSet<Part>>);

/// All circles that have a member.
#[derive(Debug, Clone, Default)]
pub(super) struct Circles {
    members: Chosen,
    /// The node with each subnet. There are two between the changes that pass a subnet on.
    owners: Table<Subnet, Vec<(AgentId, Encoded)>>,
    /// How many reasons the node with a subnet has to be in a circle. They are also counted while no node has that subnet.
    reasons: Table<(Subnet, Circle), usize>,
    holdings: Holdings,
}

impl Holdings {
    /// Returns whether that is new.
    pub fn set(&mut self, subnet: Subnet, parts: BTreeSet<Part>) -> bool {
        self.0.get(&subnet) != Some(&parts) && {
            self.0.insert(subnet, parts);
            true
        }
    }

    /// Adds those of `others` for the subnets that have none.
    pub fn complete(&mut self, others: Self) {
        let own = std::mem::replace(self, others);
        own.0.iter().for_each(|(subnet, parts)| _ = self.set(*subnet, parts.clone()));
    }
}

impl Circles {
    pub(super) fn get(&self, circle: &Circle) -> Option<&Members> {
        self.members.get(circle)
    }

    /// The parts that describe the node with this subnet, or that have tasks there.
    pub(super) fn hosted_at(&self, subnet: Subnet) -> impl Iterator<Item = Part> {
        let own = self.owners.get(&subnet).into_iter().flatten().map(|(agent, _)| Part::of_node(agent));
        let from_first = self.reasons.range((subnet, Circle::Hosts(Part::default()))..);
        own.chain(from_first.map_while(move |((found, circle), _)| match circle {
            Circle::Hosts(part) if *found == subnet => Some(part.clone()),
            _ => None,
        }))
    }

    /// Adds a node, or removes it with `None`.
    pub(super) fn set_node(&mut self, agent: &AgentId, subnet: Option<Subnet>, node: Option<&Encoded>) {
        let mut circles = vec![Circle::All, Circle::Node(Part::of_node(agent))];
        if let Some(subnet) = subnet {
            let from_first = self.reasons.range((subnet, Circle::All)..);
            circles.extend(from_first.map_while(|((found, circle), _)| (*found == subnet).then(|| circle.clone())));
            let owners = self.owners.get_or_insert_with(subnet, Vec::new);
            owners.retain(|(other, _)| other != agent);
            owners.extend(node.map(|node| (agent.clone(), node.clone())));
        }
        circles.into_iter().for_each(|circle| set_member(&mut self.members, circle, agent, node));
    }

    /// Adds a reason for the node with this subnet to be in a circle, or removes one.
    pub(super) fn count(&mut self, subnet: Subnet, circle: Circle, is_added: bool) {
        let key = (subnet, circle.clone());
        let before = self.reasons.get(&key).copied().unwrap_or_default();
        let after = if is_added { before + 1 } else { before - 1 };
        match after {
            0 => self.reasons.remove(&key),
            _ => self.reasons.insert(key, after),
        };
        if before.min(after) == 0 {
            for (agent, node) in self.owners.get(&subnet).into_iter().flatten() {
                set_member(&mut self.members, circle.clone(), agent, is_added.then_some(node));
            }
        }
    }

    /// Returns whether they differ from the last ones.
    pub(super) fn set_holdings(&mut self, holdings: &Holdings) -> bool {
        let (before, none) = (std::mem::replace(&mut self.holdings, holdings.clone()), BTreeSet::new());
        let changes = holdings.0.changes_since(&before.0).collect_vec();
        for &(subnet, old, new) in &changes {
            let (old, new) = (old.unwrap_or(&none), new.unwrap_or(&none));
            for part in old.symmetric_difference(new) {
                self.count(*subnet, Circle::Holders(part.clone()), new.contains(part));
            }
        }
        !changes.is_empty()
    }
}

/// The nodes that differ between two choices. `None`: the node is in no circle of `after`.
pub(super) fn changed_nodes<'a>(before: &'a Chosen, after: &'a Chosen) -> Vec<(&'a AgentId, Option<&'a Encoded>)> {
    let mut agents = BTreeSet::new();
    for (_, old, new) in after.changes_since(before) {
        match (old, new) {
            (Some(old), Some(new)) => agents.extend(new.changes_since(old).map(|(agent, ..)| agent)),
            _ => agents.extend(old.or(new).into_iter().flat_map(Table::keys)),
        }
    }
    let [old, new] = [before, after].map(|chosen| find(chosen, &agents));
    agents.into_iter().filter(|agent| old.get(agent) != new.get(agent)).map(|agent| (agent, new.get(agent).copied())).collect()
}

/// Those of `agents` that are in one of the circles. Neither a large circle nor many small ones make that slow.
fn find<'a>(chosen: &'a Chosen, agents: &BTreeSet<&AgentId>) -> BTreeMap<&'a AgentId, &'a Encoded> {
    let mut found = BTreeMap::new();
    for members in chosen.values().take_while(|_| !agents.is_empty()) {
        match members.len() < agents.len() {
            true => found.extend(members.iter().filter(|(agent, _)| agents.contains(agent))),
            false => found.extend(agents.iter().filter_map(|agent| members.get_key_value(*agent))),
        }
    }
    found
}

fn set_member(circles: &mut Chosen, circle: Circle, agent: &AgentId, node: Option<&Encoded>) {
    let members = circles.get_or_insert_with(circle.clone(), Table::default);
    match node {
        Some(node) => members.insert(agent.clone(), node.clone()),
        None => members.remove(agent),
    };
    if members.is_empty() {
        circles.remove(&circle);
    }
}
