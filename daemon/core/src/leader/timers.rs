//! A set of deadlines, at most one per key.

use std::collections::{BTreeMap, BTreeSet};

/// Deadlines of type `T` by key.
#[derive(Debug, Clone)]
pub(super) struct Timers<K, T> {
    by_key: BTreeMap<K, T>,
    by_time: BTreeSet<(T, K)>,
}

impl<K, T> Default for Timers<K, T> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Ord + Clone, T: Ord + Copy> Timers<K, T> {
    /// Replaces the deadline of `key`. `None` removes it.
    pub(super) fn set(&mut self, key: &K, at: Option<T>) {
        if self.by_key.get(key).copied() == at {
            return;
        }
        let before = match at {
            Some(at) => self.by_key.insert(key.clone(), at),
            None => self.by_key.remove(key),
        };
        before.into_iter().for_each(|before| _ = self.by_time.remove(&(before, key.clone())));
        self.by_time.extend(at.map(|at| (at, key.clone())));
    }

    /// Sets the deadline of `key` to `at`, unless it already has an earlier one.
    pub(super) fn bring_forward(&mut self, key: &K, at: T) {
        if self.by_key.get(key).is_none_or(|before| at < *before) {
            self.set(key, Some(at));
        }
    }

    /// Whether `key` has a deadline.
    pub(super) fn contains(&self, key: &K) -> bool {
        self.by_key.contains_key(key)
    }

    /// The number of deadlines.
    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// The keys that have a deadline.
    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.by_key.keys()
    }

    /// The earliest deadline.
    pub(super) fn next(&self) -> Option<T> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes the earliest deadline and returns its key, if it is not later than `now`.
    pub(super) fn pop(&mut self, now: T) -> Option<K> {
        self.by_time.first().filter(|(at, _)| *at <= now)?;
        let (_, key) = self.by_time.pop_first()?;
        self.by_key.remove(&key);
        Some(key)
    }
}
