//! A set of deadlines, at most one per key.

use std::collections::{BTreeMap, BTreeSet};

/// Deadlines of type `T` by key.
#[derive(Debug, Clone)]
pub(super) struct Timers<K, T> {
    by_key: BTreeMap<K, T>,
    by_time: BTreeSet<(T, K)>,
    /// The last result of [`Self::count_next`] with its deadline, until the keys of that deadline change.
    counted: Option<(T, usize)>,
}

impl<K, T> Default for Timers<K, T> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), by_time: BTreeSet::new(), counted: None }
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
        self.counted.take_if(|(counted, _)| [before, at].contains(&Some(*counted)));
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

    /// The keys that have the earliest deadline.
    pub(super) fn next_keys(&self) -> impl Iterator<Item = &K> {
        let next = self.next();
        self.by_time.iter().take_while(move |(at, _)| Some(*at) == next).map(|(_, key)| key)
    }

    /// The number of [these keys](Self::next_keys), but at most `max`, which must be the same in each call.
    pub(super) fn count_next(&mut self, max: usize) -> usize {
        let Some(next) = self.next() else { return 0 };
        let known = self.counted.filter(|(at, _)| *at == next);
        let counted = known.unwrap_or_else(|| (next, self.next_keys().take(max).count()));
        self.counted.insert(counted).1
    }

    /// Removes the earliest deadline and returns its key, if it is not later than `now`.
    pub(super) fn pop(&mut self, now: T) -> Option<K> {
        self.by_time.first().filter(|(at, _)| *at <= now)?;
        let (_, key) = self.by_time.pop_first()?;
        self.by_key.remove(&key);
        self.counted = None;
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_count_follows_each_change(steps in prop::collection::vec((0..6u8, prop::option::of(0..3u8), 0..4u8), 0..60)) {
            let mut timers = Timers::default();
            for (key, at, kind) in steps {
                if kind == 0 { _ = timers.pop(1) } else { timers.set(&key, at) }
                if kind != 1 {
                    prop_assert_eq!(timers.count_next(3), timers.next_keys().count().min(3));
                }
            }
        }
    }
}
