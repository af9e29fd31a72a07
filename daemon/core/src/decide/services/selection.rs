//! Which [parts](Parts) of the services a node gets, and the changes that bring its copy there.

use super::parts::{Content, Encoded, Key, Part, Parts};
use super::{ServiceChange, Services, Topic};
use crate::model::table::Table;
use itertools::{Either, Itertools};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a node uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Interest {
    /// What its programs have asked for.
    pub asked: BTreeSet<Topic>,
    /// What its tasks and its network need.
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
    /// See [`Services::topics`].
    topics: Table<Topic, bool>,
    is_partial: bool,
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
        Selection { is_partial: self.is_partial, ..Selection::default() }
    }
}

impl Selection {
    /// What a node with this selection gets next: all parts if the copies of all nodes have at most `whole_copies_max` bytes together.
    /// `interest` is `None` for a node that cannot ask for what it lacks.
    pub fn next(&self, parts: &Parts, interest: Option<&Interest>, whole_copies_max: u64) -> Self {
        let mut next = Self { contents: parts.contents.clone(), ..Self::default() };
        let Some(Interest { asked, needed }) = interest else { return next };
        for topic in asked.iter().chain(needed.get(&Topic::nodes())) {
            next.topics.insert(topic.clone(), parts.with_topic(topic).next().is_some());
        }
        // A cluster at the bound must not send all services again and again.
        next.is_partial = parts.whole_copies() > whole_copies_max / if self.is_partial { 2 } else { 1 };
        if next.is_partial {
            next.contents.clear();
            let used = asked.union(needed).filter(|topic| topic.selects_parts()).flat_map(|topic| parts.with_topic(topic));
            for (part, content) in used.chain([&Part::settings()]).filter_map(|part| parts.contents.get_key_value(part)) {
                next.contents.insert(part.clone(), content.clone());
            }
        }
        next
    }

    /// Returns what a node with this inventory has of the selection, and the changes that remove the rest of its copy.
    pub fn found_in(&self, inventory: &Inventory) -> (Self, Vec<ServiceChange>) {
        let mut found = Self { topics: inventory.topics.clone(), is_partial: self.is_partial, ..Self::default() };
        let mut parts = BTreeSet::new();
        for (part, digest) in &inventory.digests {
            match self.contents.get(part).filter(|content| content.digest == *digest) {
                Some(content) => _ = found.contents.insert(part.clone(), content.clone()),
                None => _ = parts.insert(part.clone()),
            }
        }
        let mut changes = vec![ServiceChange::SetPartial { is_partial: self.is_partial }];
        changes.extend((!parts.is_empty()).then_some(ServiceChange::RemoveParts { parts }));
        (found, changes)
    }

    /// The changes since `before`, each as a list of JSON.
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Arc<RawValue>> + 'a {
        let parts = self.contents.changes_since(&before.contents).map(|(_, old, new)| (old, new)).collect_vec();
        // They come first, because a node that becomes an edge moves to another part.
        let removals = parts.clone().into_iter().filter_map(|(old, new)| Some(differences(old?, new))).flatten();
        let removals = removals.filter(|(_, _, is_kept)| !is_kept).map(|(key, ..)| key.removal());
        let topics = self.topics.changes_since(&before.topics);
        let topics = topics.map(|(topic, _, exists)| ServiceChange::SetTopic { topic: topic.clone(), exists: exists.copied() });
        let extent =
            (self.is_partial != before.is_partial).then_some(ServiceChange::SetPartial { is_partial: self.is_partial });
        let entries = parts.into_iter().filter_map(|(old, new)| Some(differences(new?, old))).flatten();
        let own = removals.chain(topics).chain(extent).map(|change| Encoded::of(&change).0);
        own.chain(entries.map(|(_, encoded, _)| Arc::clone(&encoded.0)))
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
