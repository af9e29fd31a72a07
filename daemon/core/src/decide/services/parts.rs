//! The services as the leader has them for its nodes: encoded once, divided into parts, and indexed by [topic](Topic).
//!
//! A part is an app, the tasks of a job or a role, the edges, a share of the other nodes, or the settings. A node has a part either
//! whole or not at all. Its digest depends only on its content, so a new leader can tell which parts of a node are outdated.
//! A node's copy also states for which topics it is complete, so the node can tell a missing name from a name that it was not sent.

use super::topic::{Topic, dns_name, node_name};
use super::{ServiceChange, ServiceNode, Services};
use crate::model::cluster::network::Scope;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::json;
use crate::model::table::Table;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// With 10,000 nodes, each of their parts has about 30 KB.
const NODE_PARTS: u64 = 64;

/// The name of a part.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Part(Arc<str>);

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

/// A change as a list of JSON.
#[derive(Debug, Clone)]
pub(super) struct Encoded(pub(super) Arc<RawValue>);

/// The content of a part. The digest comes first, so that most comparisons end there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) digest: u64,
    pub(super) entries: Table<Key, Encoded>,
}

/// All parts. Clones share what is unchanged.
#[derive(Debug, Clone, Default)]
pub struct Parts {
    pub(super) contents: Table<Part, Content>,
    /// The part and the topics of each entry.
    places: Table<Key, (Part, Vec<Topic>)>,
    /// How many entries of a part have a topic.
    index: Table<(Topic, Part), usize>,
    bytes: u64,
    nodes: u64,
}

impl Part {
    /// Every node has it.
    pub(super) fn settings() -> Self {
        Self::default()
    }

    fn of_scope(scope: &str) -> Self {
        Self(scope.into())
    }

    fn of_node(agent: &AgentId, node: &ServiceNode) -> Self {
        Self(if node.is_edge { "edges".into() } else { format!("nodes-{}", hash(agent.as_str()) % NODE_PARTS).into() })
    }

    /// `None`: the change removes something, or is for one node.
    fn of(change: &ServiceChange) -> Option<Self> {
        use ServiceChange as C;
        match change {
            C::Define { app, .. } | C::SetInstance { app, .. } | C::SetName { app, name: Some(_) } => {
                Some(Self::of_scope(app.as_str()))
            }
            C::SetAddress { address: Some(address), .. } => Some(Self::of_scope(address.scope.as_str())),
            C::SetNode { agent, node } => Some(Self::of_node(agent, node)),
            C::SetNetwork { settings: Some(_) } | C::SetThumbprint { .. } | C::SetCertificate { .. } => Some(Self::settings()),
            _ => None,
        }
    }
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

impl Encoded {
    pub(super) fn of(change: &ServiceChange) -> Self {
        Self(json::to_raw_value(&[change]).into())
    }
}

impl PartialEq for Encoded {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl Eq for Encoded {}

impl Parts {
    /// Returns whether the change has had an effect.
    pub fn apply(&mut self, change: &ServiceChange) -> bool {
        let Some(key) = Key::of(change) else { return false };
        if let ServiceChange::Remove { app } = change {
            let keys = self.contents.get(&Part::of_scope(app.as_str())).into_iter().flat_map(|content| content.entries.keys());
            for instance in keys.filter(|key| matches!(key, Key::Instance(..))).cloned().collect_vec() {
                self.remove(&instance);
            }
        }
        let Some(part) = Part::of(change) else { return self.remove(&key) };
        let encoded = Encoded::of(change);
        if self.contents.get(&part).and_then(|content| content.entries.get(&key)) == Some(&encoded) {
            return false;
        }
        self.remove(&key);
        self.insert(key, part, topics(change), encoded);
        true
    }

    /// Whether the cluster network is in use.
    pub fn has_network(&self) -> bool {
        self.places.contains_key(&Key::Network)
    }

    /// The size of a whole copy for each node, in bytes.
    pub(super) fn whole_copies(&self) -> u64 {
        self.bytes * self.nodes
    }

    pub(super) fn with_topic<'a>(&'a self, topic: &'a Topic) -> impl Iterator<Item = &'a Part> {
        let from_first = self.index.range((topic.clone(), Part::default())..);
        from_first.map_while(move |((found, part), _)| (found == topic).then_some(part))
    }

    fn insert(&mut self, key: Key, part: Part, topics: Vec<Topic>, encoded: Encoded) {
        for topic in &topics {
            *self.index.get_or_insert_with((topic.clone(), part.clone()), || 0) += 1;
        }
        self.bytes += encoded.0.get().len() as u64;
        self.nodes += u64::from(matches!(key, Key::Node(_)));
        let content = self.contents.get_or_insert_with(part.clone(), Content::default);
        content.digest ^= hash(encoded.0.get());
        content.entries.insert(key.clone(), encoded);
        self.places.insert(key, (part, topics));
    }

    fn remove(&mut self, key: &Key) -> bool {
        let Some(place) = self.places.remove(key) else { return false };
        let (part, topics) = &*place;
        for listed in topics.iter().map(|topic| (topic.clone(), part.clone())) {
            match self.index[&listed] {
                1 => self.index.remove(&listed),
                count => self.index.insert(listed, count - 1),
            };
        }
        let content = self.contents.get_known_mut(part).expect("`insert` has made the part");
        let encoded = content.entries.remove(key).expect("`insert` has made the entry");
        content.digest ^= hash(encoded.0.get());
        if content.entries.is_empty() {
            self.contents.remove(part);
        }
        self.bytes -= encoded.0.get().len() as u64;
        self.nodes -= u64::from(matches!(key, Key::Node(_)));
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

impl Services {
    pub(super) fn digests(&self) -> BTreeMap<Part, u64> {
        let mut digests = BTreeMap::new();
        for change in Self::default().changes_to(self) {
            if let Some(part) = Part::of(&change) {
                *digests.entry(part).or_default() ^= hash(Encoded::of(&change).0.get());
            }
        }
        digests
    }

    pub(super) fn remove_parts(&mut self, parts: &BTreeSet<Part>) {
        let kept = |change: &ServiceChange| Part::of(change).is_none_or(|part| !parts.contains(&part));
        let changes = Self::default().changes_to(self);
        *self = Self { leader: self.leader, ..Self::default() };
        changes.into_iter().filter(kept).for_each(|change| self.apply(change));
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
            own.into_iter().chain(names).chain(node.is_edge.then(Topic::edges)).collect()
        }
        _ => Vec::new(),
    }
}

/// If a node's program has another function, its digests differ, and it gets those parts again.
fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}
