//! Which [parts](Parts) of the services a node gets, and the changes that bring its copy there.

use super::circles::{Chosen, Circle, Holdings, Members, changed_nodes};
use super::part::{Encoded, Part};
use super::parts::{Content, Key, Parts};
use super::{ServiceChange, Services, Topic};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::network::{Scope, Subnet, Transport};
use crate::model::ids::AgentId;
use crate::model::table::Table;
use crate::state::ClusterState;
use itertools::{Either, Itertools};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Up to so many nodes with public addresses are sent one by one to those who need them. With more, they get all nodes.
const PUBLIC_NODES_MAX: usize = 32;

/// All nodes know a node that has more parts than this, and most of all parts. Listing them would only cost the leader memory.
const HELD_MAX: usize = 64;

/// What a node uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Interest {
    /// What its programs have asked for.
    pub asked: BTreeSet<Topic>,
    /// What its tasks and its network [need](Interest::needed_by).
    pub needed: BTreeSet<Topic>,
}

/// What a node has when it connects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Inventory {
    digests: BTreeMap<Part, u64>,
    topics: Table<Topic, bool>,
    is_partial: bool,
}

/// The content of a node's copy. The default is an empty one.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    contents: Table<Part, Content>,
    nodes: Chosen,
    /// See [`Services::topics`].
    topics: Table<Topic, bool>,
    is_partial: bool,
}

impl Interest {
    /// What a node needs for its tasks and its network. `is_of_master`: whether its machine is a master.
    ///
    /// The agent of a cluster's only master finds its own address by the route to another node. All nodes must know an edge, also while its
    /// agent is down. The agent of an earlier release cannot ask for a peer that it lacks.
    pub fn needed_by(state: &ClusterState, id: &AgentId, is_of_master: bool) -> BTreeSet<Topic> {
        let on_network = state.agents.get(id).filter(|agent| agent.info.network.is_some() && agent.addresses.is_some());
        let Some(agent) = on_network else { return is_of_master.then(Topic::nodes).into_iter().collect() };
        let specs = || state.tasks_of_agent(id).map(|task| &task.spec);
        let scopes: BTreeSet<Scope> = specs().map(|spec| spec.network_scope()).collect();
        let has_internet = specs().any(|spec| spec.options.egress.as_ref().is_some_and(|egress| egress.has_internet));
        let is_edge = agent.info.is_edge && state.admits_as_edge(agent);
        let needs_all = is_of_master || is_edge || !agent.info.can(Ability::LargeNetworks);
        let of_nodes = has_internet.then(Topic::public_nodes).into_iter().chain(needs_all.then(Topic::nodes));
        scopes.iter().flat_map(Topic::reached_by).chain(of_nodes).collect()
    }
}

impl Holdings {
    /// What the nodes hold for their tasks. A new leader starts from that, or the peers of a node would drop it until it has connected.
    pub fn expected(
        state: &ClusterState,
        parts: &Parts,
        is_of_master: &dyn Fn(&AgentId) -> bool,
        whole_copies_max: u64,
    ) -> Self {
        let mut expected = Self::default();
        for (agent, subnet) in state.subnets.iter() {
            let interest = Interest { needed: Interest::needed_by(state, agent, is_of_master(agent)), ..Interest::default() };
            expected
                .set(*subnet, Selection::default().next(parts, Some(&interest), Some(*subnet), whole_copies_max).held(parts));
        }
        expected
    }
}

impl Inventory {
    /// That of a copy.
    pub fn of(services: &Services) -> Self {
        Self { digests: services.digests(), topics: services.topics.clone(), is_partial: services.is_partial }
    }

    /// See [`Services::covers`].
    pub fn covers(&self, topic: &Topic) -> bool {
        !self.is_partial || self.topics.contains_key(topic)
    }

    /// An empty selection from which the [next](Selection::next) has the extent of that copy.
    pub fn extent(&self) -> Selection {
        Selection { is_partial: self.is_partial, topics: self.topics.clone(), ..Selection::default() }
    }
}

impl Selection {
    /// What a node with this selection gets next: all parts if the copies of all nodes have at most `whole_copies_max` bytes together.
    /// A node with a `subnet` gets all nodes for as long as their lists alone are that small.
    /// `interest` is `None` for a node that cannot ask for what it lacks.
    pub fn next(&self, parts: &Parts, interest: Option<&Interest>, subnet: Option<Subnet>, whole_copies_max: u64) -> Self {
        let mut next = Self { contents: parts.contents.clone(), ..Self::default() };
        let Some(Interest { asked, needed }) = interest else { return next.with(parts, [Circle::All]) };
        // A cluster at the bound must not send everything again and again.
        let is_large = |bytes: u64, was_large: bool| bytes > whole_copies_max / if was_large { 2 } else { 1 };
        next.is_partial = is_large(parts.whole_copies(), self.is_partial);

        let (all, public) = (Topic::nodes(), Topic::public_nodes());
        // Without WireGuard, which keeps a packet until its receiver knows the sender, the first reply would be lost.
        let has_few_peers = is_large(parts.whole_node_lists(), self.is_partial && !self.topics.contains_key(&all))
            && parts.network.is_some_and(|settings| settings.transport == Transport::Wireguard);
        let has_all_nodes = asked.contains(&all)
            || needed.contains(&all)
            || (subnet.is_some() && !has_few_peers)
            || (needed.contains(&public) && parts.with_topic(&public).nth(PUBLIC_NODES_MAX).is_some());
        for topic in asked.iter().chain(needed.get(&public)).chain(has_all_nodes.then_some(&all)) {
            next.topics.insert(topic.clone(), parts.with_topic(topic).next().is_some());
        }
        if !next.is_partial {
            return next.with(parts, [Circle::All]);
        }

        let is_among_all = |topic: &Topic| has_all_nodes && [&all, &public].contains(&topic);
        let used = asked.union(needed).filter(|topic| topic.selects_parts() && !is_among_all(topic));
        let settings = Part::settings();
        let (nodes, others): (Vec<_>, Vec<_>) =
            used.flat_map(|topic| parts.with_topic(topic)).chain([&settings]).partition(|part| part.is_of_node());
        next.contents.clear();
        for (part, content) in others.iter().filter_map(|part| parts.contents.get_key_value(*part)) {
            next.contents.insert(part.clone(), content.clone());
        }
        if has_all_nodes {
            return next.with(parts, [Circle::All]);
        }
        let mut circles = nodes.into_iter().cloned().map(Circle::Node).collect_vec();
        if let Some(subnet) = subnet {
            circles.extend(others.into_iter().cloned().map(Circle::Hosts));
            for part in parts.circles.hosted_at(subnet).chain([Part::all_nodes()]) {
                circles.extend(part.is_of_node().then(|| Circle::Node(part.clone())));
                circles.push(Circle::Holders(part));
            }
        }
        next.with(parts, circles)
    }

    /// The parts whose hosts must know a node with this selection.
    pub fn held(&self, parts: &Parts) -> BTreeSet<Part> {
        let has_most = self.contents.len() > HELD_MAX.max(parts.contents.len() / 2);
        if !self.is_partial || self.topics.contains_key(&Topic::nodes()) || has_most {
            return [Part::all_nodes()].into();
        }
        let held = self.nodes.keys().filter_map(|circle| match circle {
            Circle::Node(part) => Some(part),
            _ => None,
        });
        // Also an app without a task: the node of its first task then gets its clients with that task.
        held.chain(self.contents.keys().filter(|part| **part != Part::settings())).cloned().collect()
    }

    /// Returns what a node with this inventory has of the selection, and the changes that remove the rest of its copy. `parts`: those from
    /// which the selection was made.
    pub fn found_in(&self, inventory: &Inventory, parts: &Parts) -> (Self, Vec<ServiceChange>) {
        let mut found = Self { topics: inventory.topics.clone(), is_partial: self.is_partial, ..Self::default() };
        let nodes: BTreeMap<&AgentId, &Encoded> = self.nodes.values().flat_map(Table::iter).collect();
        let mut shares: BTreeMap<Part, Vec<(&AgentId, &Encoded)>> = BTreeMap::new();
        nodes.into_iter().for_each(|node| shares.entry(parts.share_of(node.0)).or_default().push(node));
        let (mut members, mut outdated) = (Members::default(), BTreeSet::new());
        for (part, digest) in &inventory.digests {
            let is_same = |share: &&Vec<(_, &Encoded)>| share.iter().fold(0, |sum, (_, node)| sum ^ node.digest()) == *digest;
            if let Some(content) = self.contents.get(part).filter(|content| content.digest == *digest) {
                found.contents.insert(part.clone(), content.clone());
            } else if let Some(share) = shares.get(part).filter(is_same) {
                share.iter().for_each(|&(agent, node)| _ = members.insert(agent.clone(), node.clone()));
            } else {
                outdated.insert(part.clone());
            }
        }
        found.nodes.insert(Circle::All, members);
        let mut changes = vec![ServiceChange::SetPartial { is_partial: self.is_partial }];
        changes.extend((!outdated.is_empty()).then_some(ServiceChange::RemoveParts { parts: outdated }));
        (found, changes)
    }

    /// The changes since `before`, each as a list of JSON.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Arc<RawValue>> + 'a {
        let parts = self.contents.changes_since(&before.contents).map(|(_, old, new)| (old, new)).collect_vec();
        let removals = parts.clone().into_iter().filter_map(|(old, new)| Some(differences(old?, new))).flatten();
        let removals = removals.filter(|(_, _, is_kept)| !is_kept).map(|(key, ..)| key.removal());
        let topics = self.topics.changes_since(&before.topics);
        let topics = topics.map(|(topic, _, exists)| ServiceChange::SetTopic { topic: topic.clone(), exists: exists.copied() });
        let extent =
            (self.is_partial != before.is_partial).then_some(ServiceChange::SetPartial { is_partial: self.is_partial });
        let entries = parts.into_iter().filter_map(|(old, new)| Some(differences(new?, old))).flatten();
        let own = removals.chain(topics).chain(extent).map(|change| Encoded::of(&change));
        let nodes = changed_nodes(&before.nodes, &self.nodes).into_iter();
        let nodes =
            nodes.map(|(agent, node)| node.cloned().unwrap_or_else(|| Encoded::of(&Key::Node(agent.clone()).removal())));
        own.chain(entries.map(|(_, encoded, _)| encoded.clone())).chain(nodes).map(|encoded| encoded.0)
    }

    fn with(mut self, parts: &Parts, circles: impl IntoIterator<Item = Circle>) -> Self {
        for circle in circles {
            if let Some(members) = parts.circles.get(&circle) {
                self.nodes.insert(circle, members.clone());
            }
        }
        self
    }
}

/// The entries of `content` that are not the same in `other`, and whether that has their key.
fn differences<'a>(content: &'a Content, other: Option<&'a Content>) -> impl Iterator<Item = (&'a Key, &'a Encoded, bool)> {
    match other {
        None => Either::Left(content.entries.iter().map(|(key, encoded)| (key, encoded, false))),
        Some(other) => {
            let changes = content.entries.changes_since(&other.entries);
            Either::Right(changes.filter_map(|(key, theirs, own)| Some((key, own?, theirs.is_some()))))
        }
    }
}

#[cfg(test)]
mod tests;
