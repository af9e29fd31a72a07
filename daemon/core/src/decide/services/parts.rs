//! The services as the leader has them for its nodes: encoded once, divided into parts, and indexed by [topic](Topic).
//!
//! A part is an app, the tasks of a job or a role, a node, or the settings. A node has a part either whole or not at all.
//! A node's copy also states for which topics it is complete, so the node can tell a missing name from a name that it was not sent.

use super::circles::{Circle, Circles, Holdings};
use super::part::{Encoded, Part};
use super::topic::{Topic, dns_name, node_name};
use super::{ServiceChange, Services};
use crate::model::cluster::network::{NetworkSettings, Scope, Subnet};
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::table::Table;
use itertools::Itertools;

/// What a change sets or removes. An app comes before its instances.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Network,
    Node(AgentId),
    App(AppId),
    Name(AppId),
    Instance(AppId, TaskId),
    Address(TaskId),
}

/// The content of a part that is no node. The digest comes first, so that most comparisons end there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) digest: u64,
    pub(super) entries: Table<Key, Encoded>,
}

/// All parts. Clones share what is unchanged.
#[derive(Debug, Clone, Default)]
pub struct Parts {
    pub(super) contents: Table<Part, Content>,
    pub(super) circles: Circles,
    pub(super) network: Option<NetworkSettings>,
    entries: Table<Key, Entry>,
    /// How many entries of a part have a topic.
    index: Table<(Topic, Part), usize>,
    /// The size of all entries, and of those that are nodes.
    bytes: u64,
    node_bytes: u64,
}

#[derive(Debug, Clone)]
struct Entry {
    encoded: Encoded,
    part: Part,
    topics: Vec<Topic>,
    /// That of a node, or that in which a task has its address.
    subnet: Option<Subnet>,
}

impl Key {
    fn of(change: &ServiceChange) -> Option<Self> {
        use ServiceChange as C;
        Some(match change {
            C::SetNetwork { .. } => Self::Network,
            C::SetNode { agent, .. } | C::RemoveNode { agent } => Self::Node(agent.clone()),
            C::Define { app, .. } | C::Remove { app } => Self::App(app.clone()),
            C::SetName { app, .. } => Self::Name(app.clone()),
            C::SetInstance { app, task, .. } | C::RemoveInstance { app, task } => Self::Instance(app.clone(), task.clone()),
            C::SetAddress { task, .. } => Self::Address(task.clone()),
            _ => return None,
        })
    }

    pub(super) fn removal(&self) -> ServiceChange {
        match self.clone() {
            Self::Network => ServiceChange::SetNetwork { settings: None },
            Self::Node(agent) => ServiceChange::RemoveNode { agent },
            Self::App(app) => ServiceChange::Remove { app },
            Self::Name(app) => ServiceChange::SetName { app, name: None },
            Self::Instance(app, task) => ServiceChange::RemoveInstance { app, task },
            Self::Address(task) => ServiceChange::SetAddress { task, address: None },
        }
    }
}

impl Parts {
    /// Returns whether the change has had an effect. The settings of the network must come before the addresses in it.
    pub fn apply(&mut self, change: &ServiceChange) -> bool {
        let Some(key) = Key::of(change) else { return false };
        match change {
            ServiceChange::SetNetwork { settings } => self.network = *settings,
            ServiceChange::Remove { app } => {
                let content = self.contents.get(&Part::of_scope(app.as_str()));
                let keys = content.into_iter().flat_map(|content| content.entries.keys());
                for instance in keys.filter(|key| matches!(key, Key::Instance(..))).cloned().collect_vec() {
                    self.remove(&instance);
                }
            }
            _ => {}
        }
        let Some(part) = Part::of(change) else { return self.remove(&key) };
        let encoded = Encoded::of(change);
        if self.entries.get(&key).is_some_and(|entry| entry.encoded == encoded) {
            return false;
        }
        let (part, subnet) = match change {
            ServiceChange::SetNode { agent, node } => (Part::of_node(agent), node.peer.as_ref().map(|peer| peer.subnet)),
            ServiceChange::SetAddress { address: Some(task), .. } => {
                (part, self.network.map(|settings| Subnet::around(task.address, settings.node_prefix)))
            }
            _ => (part, None),
        };
        self.remove(&key);
        self.insert(key, Entry { encoded, part, topics: topics(change), subnet });
        true
    }

    /// Makes each node known to the hosts of the parts that it holds. Returns whether that has changed.
    pub fn set_holdings(&mut self, holdings: &Holdings) -> bool {
        self.circles.set_holdings(holdings)
    }

    /// Whether the cluster network is in use.
    pub fn has_network(&self) -> bool {
        self.network.is_some()
    }

    /// The size of a whole copy for each node, in bytes.
    pub(super) fn whole_copies(&self) -> u64 {
        self.bytes * self.node_count()
    }

    /// The size of a list of all nodes for each node, in bytes.
    pub(super) fn whole_node_lists(&self) -> u64 {
        self.node_bytes * self.node_count()
    }

    pub(super) fn with_topic<'a>(&'a self, topic: &'a Topic) -> impl Iterator<Item = &'a Part> {
        let from_first = self.index.range((topic.clone(), Part::default())..);
        from_first.map_while(move |((found, part), _)| (found == topic).then_some(part))
    }

    /// See [`Part::share`].
    pub(super) fn share_of(&self, agent: &AgentId) -> Part {
        Part::share(agent, self.index.contains_key(&(Topic::edges(), Part::of_node(agent))))
    }

    fn node_count(&self) -> u64 {
        self.circles.get(&Circle::All).map_or(0, |nodes| nodes.len() as u64)
    }

    fn insert(&mut self, key: Key, entry: Entry) {
        let Entry { encoded, part, topics, subnet } = &entry;
        for topic in topics {
            *self.index.get_or_insert_with((topic.clone(), part.clone()), || 0) += 1;
        }
        self.bytes += encoded.0.get().len() as u64;
        if let Key::Node(agent) = &key {
            self.node_bytes += encoded.0.get().len() as u64;
            self.circles.set_node(agent, *subnet, Some(encoded));
        } else {
            let content = self.contents.get_or_insert_with(part.clone(), Content::default);
            content.digest ^= encoded.digest();
            content.entries.insert(key.clone(), encoded.clone());
            subnet.iter().for_each(|subnet| self.circles.count(*subnet, Circle::Hosts(part.clone()), true));
        }
        self.entries.insert(key, entry);
    }

    fn remove(&mut self, key: &Key) -> bool {
        let Some(entry) = self.entries.remove(key) else { return false };
        let Entry { encoded, part, topics, subnet } = &*entry;
        for listed in topics.iter().map(|topic| (topic.clone(), part.clone())) {
            match self.index[&listed] {
                1 => self.index.remove(&listed),
                count => self.index.insert(listed, count - 1),
            };
        }
        self.bytes -= encoded.0.get().len() as u64;
        if let Key::Node(agent) = key {
            self.node_bytes -= encoded.0.get().len() as u64;
            self.circles.set_node(agent, *subnet, None);
            return true;
        }
        let content = self.contents.get_known_mut(part).expect("`insert` has made the part");
        content.entries.remove(key);
        content.digest ^= encoded.digest();
        if content.entries.is_empty() {
            self.contents.remove(part);
        }
        subnet.iter().for_each(|subnet| self.circles.count(*subnet, Circle::Hosts(part.clone()), false));
        true
    }
}

impl From<&Services> for Parts {
    fn from(services: &Services) -> Self {
        let mut parts = Self::default();
        Services::default().changes_to(services).iter().for_each(|change| _ = parts.apply(change));
        parts
    }
}

fn topics(change: &ServiceChange) -> Vec<Topic> {
    match change {
        ServiceChange::Define { app, .. } => [Topic::of_app(app), Topic::of_target(&Scope::of_app(app), &[])].concat(),
        ServiceChange::SetName { app, name: Some(name) } => {
            let aliases = name.aliases.iter().flat_map(|alias| Topic::of_name(Topic::app, &dns_name(alias)));
            aliases.chain(Topic::of_target(&Scope::of_app(app), &name.reachable_from)).collect()
        }
        ServiceChange::SetAddress { address: Some(task), .. } => {
            [vec![Topic::task_at(task.address.into())], Topic::of_target(&task.scope, &task.reachable_from)].concat()
        }
        ServiceChange::SetNode { agent, node } => {
            let own = [Topic::nodes(), Topic::agent(agent), Topic::node_at(node.address)];
            let names = Topic::of_name(Topic::node, &node_name(&node.name));
            let subnet = node.peer.as_ref().map(|peer| Topic::subnet(peer.subnet));
            let public = node.public_addresses().next().map(|_| Topic::public_nodes());
            own.into_iter().chain(names).chain(subnet).chain(public).chain(node.is_edge.then(Topic::edges)).collect()
        }
        _ => Vec::new(),
    }
}
