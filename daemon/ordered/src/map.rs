//! The map.

use crate::iter::{IntoIter, Iter, IterMut, Keys, Range, Values};
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds, RangeFull};

/// Most entries in a leaf. The tests reach many leaves with few entries.
pub(crate) const LEAF_MAX: usize = if cfg!(test) { 9 } else { 64 };

/// A B-tree of two levels, with the methods of [`std::collections::BTreeMap`] that drover uses.
///
/// The leaves are in one list, which shifts when one is added or removed. So it suits up to about a million entries.
/// Of equal keys the first stays, also in `collect`.
#[derive(Clone)]
pub struct BTreeMap<K, V>(Root<(K, V)>);

#[derive(Clone)]
enum Root<T> {
    Leaf(Vec<T>),
    /// Boxed, so that a map takes three words.
    Branch(Box<Branch<T>>),
}

#[derive(Clone)]
struct Branch<T> {
    /// At least one, in the order of the keys. None is empty.
    leaves: Vec<Vec<T>>,
    len: usize,
}

/// The index of a leaf, and an index in that leaf.
type Position = (usize, usize);

impl<K, V> BTreeMap<K, V> {
    pub const fn new() -> Self {
        Self(Root::Leaf(Vec::new()))
    }

    #[inline]
    pub const fn len(&self) -> usize {
        match &self.0 {
            Root::Leaf(entries) => entries.len(),
            Root::Branch(branch) => branch.len,
        }
    }

    #[inline]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// At least one. Only that of an empty map is empty.
    #[inline]
    pub(crate) fn leaves(&self) -> &[Vec<(K, V)>] {
        match &self.0 {
            Root::Leaf(entries) => std::slice::from_ref(entries),
            Root::Branch(branch) => branch.leaves.as_slice(),
        }
    }

    #[inline]
    fn leaves_mut(&mut self) -> &mut [Vec<(K, V)>] {
        match &mut self.0 {
            Root::Leaf(entries) => std::slice::from_mut(entries),
            Root::Branch(branch) => branch.leaves.as_mut_slice(),
        }
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    fn all(&self) -> Range<'_, K, V> {
        Range { front: &[], middle: self.leaves(), back: &[] }
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.all(), self.len())
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.all(), self.len())
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.all(), self.len())
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        self.leaves_mut().iter_mut().flatten().map(|(key, value)| (&*key, value))
    }

    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> {
        self.leaves_mut().iter_mut().flatten().map(|(_, value)| value)
    }

    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.into_iter().map(|(_, value)| value)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() { None } else { Some(self.remove_at((0, 0))) }
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let at = self.leaves().last()?.len().checked_sub(1)?;
        Some(self.remove_at((self.leaves().len() - 1, at)))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let mut next = (0, 0);
        while self.remove_next(&mut next, &mut |key, value| !keep(key, value)).is_some() {}
    }

    pub fn extract_if(&mut self, _: RangeFull, mut test: impl FnMut(&K, &mut V) -> bool) -> impl Iterator<Item = (K, V)> {
        let mut next = (0, 0);
        std::iter::from_fn(move || self.remove_next(&mut next, &mut test))
    }

    /// Removes the first entry from a position on that passes the test. The position is then that of the entry after it.
    fn remove_next(&mut self, (leaf, at): &mut Position, test: &mut dyn FnMut(&K, &mut V) -> bool) -> Option<(K, V)> {
        loop {
            let Some((key, value)) = self.leaves_mut().get_mut(*leaf)?.get_mut(*at) else {
                (*leaf, *at) = (*leaf + 1, 0);
                continue;
            };
            if test(key, value) {
                return Some(self.remove_at((*leaf, *at)));
            }
            *at += 1;
        }
    }

    fn remove_at(&mut self, (leaf, at): Position) -> (K, V) {
        let entries = &mut self.leaves_mut()[leaf];
        let entry = entries.remove(at);
        let left = entries.len();
        // Leaves are never joined.
        if (left + 1) * 4 < entries.capacity() {
            entries.shrink_to(left * 2);
        }
        if let Root::Branch(branch) = &mut self.0 {
            branch.len -= 1;
            if branch.len == 0 {
                *self = Self::new();
            } else if left == 0 {
                branch.leaves.remove(leaf);
            }
        }
        entry
    }

    fn insert_at(&mut self, (mut leaf, mut at): Position, entry: (K, V)) -> &mut V {
        if let Root::Leaf(entries) = &mut self.0 {
            if entries.len() == LEAF_MAX {
                // `insert` is compiled anyway, and `vec!` is not.
                let mut leaves = Vec::new();
                leaves.insert(0, std::mem::take(entries));
                self.0 = Root::Branch(Box::new(Branch { leaves, len: LEAF_MAX }));
            } else if const { size_of::<(K, V)>() > 64 } && entries.is_empty() {
                // Many maps never get a second entry.
                entries.reserve_exact(1);
            }
        }
        if let Root::Branch(branch) = &mut self.0 {
            branch.len += 1;
            let entries = &mut branch.leaves.as_mut_slice()[leaf];
            if entries.len() == LEAF_MAX {
                // Keys in ascending order fill their leaves.
                let kept = if at == LEAF_MAX { at } else { LEAF_MAX / 2 };
                let rest = entries.split_off(kept);
                branch.leaves.insert(leaf + 1, rest);
                if at >= kept {
                    (leaf, at) = (leaf + 1, at - kept);
                }
            }
        }
        self.leaves_mut()[leaf].insert(at, entry);
        self.value_at((leaf, at))
    }

    fn value_at(&mut self, (leaf, at): Position) -> &mut V {
        &mut self.leaves_mut()[leaf].as_mut_slice()[at].1
    }

    /// Where a key is, or else where it belongs. The searches of slices would be a dozen functions more for each type.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let leaves = self.leaves();
        let (mut leaf, mut last) = (0, leaves.len() - 1);
        while leaf < last {
            let middle = (leaf + last) / 2;
            match leaves[middle].as_slice() {
                [.., (largest, _)] if largest.borrow().cmp(key).is_lt() => leaf = middle + 1,
                _ => last = middle,
            }
        }
        let entries = leaves[leaf].as_slice();
        let (mut at, mut end) = (0, entries.len());
        while at < end {
            let middle = (at + end) / 2;
            match entries[middle].0.borrow().cmp(key) {
                Ordering::Less => at = middle + 1,
                Ordering::Equal => return Ok((leaf, middle)),
                Ordering::Greater => end = middle,
            }
        }
        Err((leaf, at))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (leaf, at) = self.search(key).ok()?;
        Some(&self.leaves()[leaf].as_slice()[at].1)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (leaf, at) = self.search(key).ok()?;
        let (key, value) = &self.leaves()[leaf][at];
        Some((key, value))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        Some(self.value_at(self.search(key).ok()?))
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_at(self.search(key).ok()?).1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_at(self.search(key).ok()?))
    }

    /// A range that starts after its end is empty.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let leaves = self.leaves();
        let position = |key: &Q, is_after: bool| match self.search(key) {
            Ok((leaf, at)) => (leaf, at + usize::from(is_after)),
            Err(position) => position,
        };
        let (first, from) = match range.start_bound() {
            Bound::Included(key) => position(key, false),
            Bound::Excluded(key) => position(key, true),
            Bound::Unbounded => (0, 0),
        };
        let end = match range.end_bound() {
            Bound::Included(key) => position(key, true),
            Bound::Excluded(key) => position(key, false),
            Bound::Unbounded => (leaves.len() - 1, leaves[leaves.len() - 1].len()),
        };
        let (last, to) = end.max((first, from));
        if first == last {
            Range { front: &leaves[first][from..to], middle: &[], back: &[] }
        } else {
            Range { front: &leaves[first][from..], middle: &leaves[first + 1..last], back: &leaves[last][..to] }
        }
    }

    /// Like `range_mut(key..)` of the standard library.
    pub fn iter_mut_from(&mut self, key: &K) -> impl Iterator<Item = (&K, &mut V)> + use<'_, K, V>
    where
        K: Ord,
    {
        let (Ok((leaf, at)) | Err((leaf, at))) = self.search(key);
        self.leaves_mut()[leaf..].iter_mut().flatten().skip(at).map(|(key, value)| (&*key, value))
    }
}

impl<K: Ord, V> BTreeMap<K, V> {
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        // Keys often arrive in ascending order.
        let found = if let [before @ .., last] = self.leaves()
            && let [.., (largest, _)] = last.as_slice()
            && largest.cmp(&key).is_lt()
        {
            Err((before.len(), last.len()))
        } else {
            self.search(&key)
        };
        match found {
            Ok(position) => return Some(std::mem::replace(self.value_at(position), value)),
            Err(position) => self.insert_at(position, (key, value)),
        };
        None
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { found: self.search(&key), map: self, key }
    }
}

/// The place of a key in a map.
pub struct Entry<'a, K, V> {
    map: &'a mut BTreeMap<K, V>,
    key: K,
    found: Result<Position, Position>,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert_with(self, new: impl FnOnce() -> V) -> &'a mut V {
        match self.found {
            Ok(position) => self.map.value_at(position),
            Err(position) => self.map.insert_at(position, (self.key, new())),
        }
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(position) = self.found {
            change(self.map.value_at(position));
        }
        self
    }
}

impl<K, V> Default for BTreeMap<K, V> {
    #[inline]
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for BTreeMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

// Equal maps can have different leaves, so comparisons and hashes are not derived.
impl<K: PartialEq, V: PartialEq> PartialEq for BTreeMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let mut others = other.iter();
        self.len() == other.len() && (self.is_empty() || self.iter().all(|entry| Some(entry) == others.next()))
    }
}

impl<K: Eq, V: Eq> Eq for BTreeMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for BTreeMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for BTreeMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for BTreeMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<K: Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for BTreeMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key exists")
    }
}

impl<K: Ord, V> Extend<(K, V)> for BTreeMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for BTreeMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for BTreeMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> IntoIterator for BTreeMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(mut self) -> Self::IntoIter {
        let [first, rest @ ..] = self.leaves_mut() else { unreachable!("a map has a leaf") };
        for leaf in rest {
            first.append(&mut std::mem::take(leaf));
        }
        std::mem::take(first).into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a BTreeMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut BTreeMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
