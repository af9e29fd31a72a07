//! An ordered set that can be copied in constant time.

use super::{Iter, Key, Table};
use std::ops::RangeFrom;

/// A [`Table`] without records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Set<K: Key>(Table<K, ()>);

type Items<'a, K> = std::iter::Map<Iter<'a, K, ()>, fn((&'a K, &'a ())) -> &'a K>;

fn item<'a, K>((key, ()): (&'a K, &'a ())) -> &'a K {
    key
}

impl<K: Key> Set<K> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, key: &K) -> bool {
        self.0.contains_key::<K>(key)
    }

    pub(crate) fn first(&self) -> Option<&K> {
        self.0.first().map(item)
    }

    pub(crate) fn iter(&self) -> Items<'_, K> {
        self.0.iter().map(item::<K> as fn(_) -> _)
    }

    pub(crate) fn range(&self, range: RangeFrom<K>) -> impl Iterator<Item = &K> {
        self.0.range::<K>(range).map(item)
    }

    pub(crate) fn insert(&mut self, key: K) {
        self.0.insert(key, ());
    }

    pub(crate) fn remove(&mut self, key: &K) {
        self.0.remove::<K>(key);
    }
}

impl<K: Key> Default for Set<K> {
    fn default() -> Self {
        Self(Table::default())
    }
}

impl<K: Key> FromIterator<K> for Set<K> {
    fn from_iter<I: IntoIterator<Item = K>>(keys: I) -> Self {
        Self(keys.into_iter().map(|key| (key, ())).collect())
    }
}

impl<K: Key> IntoIterator for Set<K> {
    type Item = K;
    type IntoIter = std::vec::IntoIter<K>;

    fn into_iter(self) -> Self::IntoIter {
        Vec::from_iter(self.iter().cloned()).into_iter()
    }
}

impl<'a, K: Key> IntoIterator for &'a Set<K> {
    type Item = &'a K;
    type IntoIter = Items<'a, K>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
