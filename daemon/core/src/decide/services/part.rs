//! The names of the [parts](super::Parts) of the services, and their digests in a node's copy.
//!
//! A digest depends only on the content, so a new leader can tell which parts of a node are outdated. The nodes of a copy have one digest
//! for the edges and one for each share of the others, so that its list stays short.

use super::{ServiceChange, Services};
use crate::model::ids::AgentId;
use crate::model::json;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// With 10,000 nodes, each share has about 30 KB.
const SHARES: u64 = 64;

/// Starts the name of a node's part. No scope starts with it.
const NODE: &str = "node:";

/// The name of a part.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Part(Arc<str>);

/// A change as a list of JSON.
#[derive(Debug, Clone)]
pub(super) struct Encoded(pub(super) Arc<RawValue>);

impl Part {
    /// Stands for the parts of all nodes in [`Holdings`](super::Holdings).
    pub fn all_nodes() -> Self {
        Self("nodes".into())
    }

    /// Every node has it.
    pub(super) fn settings() -> Self {
        Self::default()
    }

    pub(super) fn of_scope(scope: &str) -> Self {
        Self(scope.into())
    }

    pub(super) fn of_node(agent: &AgentId) -> Self {
        Self(format!("{NODE}{agent}").into())
    }

    pub(super) fn is_of_node(&self) -> bool {
        self.0.starts_with(NODE)
    }

    /// The name of the digest that includes a node.
    pub(super) fn share(agent: &AgentId, is_edge: bool) -> Self {
        Self(if is_edge { "edges".into() } else { format!("nodes-{}", hash(agent.as_str()) % SHARES).into() })
    }

    /// The name of the digest that includes a change. `None`: the change removes something, or is for one node.
    pub(super) fn of(change: &ServiceChange) -> Option<Self> {
        use ServiceChange as C;
        match change {
            C::Define { app, .. } | C::SetInstance { app, .. } | C::SetName { app, name: Some(_) } => {
                Some(Self::of_scope(app.as_str()))
            }
            C::SetAddress { address: Some(address), .. } => Some(Self::of_scope(address.scope.as_str())),
            C::SetNode { agent, node } => Some(Self::share(agent, node.is_edge)),
            C::SetNetwork { settings: Some(_) } | C::SetThumbprint { .. } | C::SetCertificate { .. } => Some(Self::settings()),
            _ => None,
        }
    }
}

impl Encoded {
    pub(super) fn of(change: &ServiceChange) -> Self {
        Self(json::to_raw_value(&[change]).into())
    }

    /// The digest of several changes is the exclusive or of theirs.
    pub(super) fn digest(&self) -> u64 {
        hash(self.0.get())
    }
}

impl PartialEq for Encoded {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.get() == other.0.get()
    }
}

impl Eq for Encoded {}

impl Services {
    pub(super) fn digests(&self) -> BTreeMap<Part, u64> {
        let mut digests = BTreeMap::new();
        for change in Self::default().changes_to(self) {
            if let Some(part) = Part::of(&change) {
                *digests.entry(part).or_default() ^= Encoded::of(&change).digest();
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

/// If a node's program has another function, its digests differ, and it gets those parts again.
fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}
