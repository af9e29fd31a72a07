//! An ordered map that can be copied in constant time, because copies share unchanged parts. Readers, decisions and snapshots
//! use their own copy while the state changes.

use imbl::ordmap::{self, DiffItem, OrdMap};
use imbl::shared_ptr::DefaultSharedPtr;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Borrow;
use std::fmt;
use std::ops::{Index, RangeBounds};
use std::sync::Arc;

/// The map. Serialized like a `BTreeMap`.
pub struct Table<K, V>(OrdMap<K, Arc<V>>);

type Entry<'a, K, V> = (&'a K, &'a V);

/// Entries in the order of their keys.
pub type Iter<'a, K, V> =
    std::iter::Map<ordmap::Iter<'a, K, Arc<V>, DefaultSharedPtr>, fn((&'a K, &'a Arc<V>)) -> Entry<'a, K, V>>;

/// Entries of a range of keys.
pub type Range<'a, K, V> =
    std::iter::Map<ordmap::RangedIter<'a, K, Arc<V>, DefaultSharedPtr>, fn((&'a K, &'a Arc<V>)) -> Entry<'a, K, V>>;

fn entry<'a, K, V>((key, record): (&'a K, &'a Arc<V>)) -> Entry<'a, K, V> {
    (key, &**record)
}

impl<K: Ord, V> Table<K, V> {
    /// Number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The record of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key).map(|record| &**record)
    }

    /// The entry of a key.
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.0.get_key_value(key).map(entry)
    }

    /// A shared reference to the record of a key.
    pub fn share<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        self.0.get(key).cloned()
    }

    /// Whether the key has a record.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.contains_key(key)
    }

    /// The entry with the smallest key.
    pub fn first(&self) -> Option<(&K, &V)> {
        self.0.get_min().map(|(key, record)| (key, &**record))
    }

    /// The entry with the largest key.
    pub fn last(&self) -> Option<(&K, &V)> {
        self.0.get_max().map(|(key, record)| (key, &**record))
    }

    /// All entries in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        self.0.iter().map(entry as fn(_) -> _)
    }

    /// All keys in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// All records in the order of their keys.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.iter().map(|(_, record)| record)
    }

    /// The entries of a range of keys.
    pub fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        self.0.range(range).map(entry as fn(_) -> _)
    }
}

impl<K: Ord, V: Eq> Table<K, V> {
    /// The differences to an older copy: key, old record, new record. If both come from the same table, the time depends on the
    /// number of differences and not on the size of the table.
    pub fn changes_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> + use<'a, K, V> {
        // With `V: Eq`, an `Arc` compares its address first, so shared records are not read.
        before.0.diff(&self.0).map(|item| match item {
            DiffItem::Add(key, record) => (key, None, Some(&**record)),
            DiffItem::Update { old: (_, old), new: (key, new) } => (key, Some(&**old), Some(&**new)),
            DiffItem::Remove(key, record) => (key, Some(&**record), None),
        })
    }
}

impl<K: Ord + Clone, V: Clone> Table<K, V> {
    /// A mutable reference to the record of a key. Older copies of the table do not change.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        // `OrdMap::get_mut` copies nodes of the tree even if the key does not exist.
        self.0.contains_key(key).then(|| self.get_known_mut(key)).flatten()
    }

    /// Like [`Table::get_mut`], but faster if the key exists, and slower if it does not.
    pub fn get_known_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.0.get_mut(key).map(Arc::make_mut)
    }

    /// A mutable reference to the record of a key, which is inserted if it does not exist.
    pub fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> V) -> &mut V {
        Arc::make_mut(self.0.entry(key).or_insert_with(|| Arc::new(new())))
    }
}

impl<K: Ord + Clone, V> Table<K, V> {
    /// Inserts a record and returns the previous one.
    pub fn insert(&mut self, key: K, record: V) -> Option<Arc<V>> {
        self.0.insert(key, Arc::new(record))
    }

    /// Removes and returns a record.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        self.0.contains_key(key).then(|| self.0.remove(key)).flatten()
    }

    /// Removes and returns the record with the smallest key.
    pub fn pop_first(&mut self) -> Option<Arc<V>> {
        let first = self.0.get_min()?.0.clone();
        self.0.remove(&first)
    }

    /// Removes all records.
    pub fn clear(&mut self) {
        self.0 = OrdMap::new();
    }
}

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Default for Table<K, V> {
    fn default() -> Self {
        Self(OrdMap::default())
    }
}

impl<K: Ord, V: PartialEq> PartialEq for Table<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0) || (self.len() == other.len() && self.iter().eq(other.iter()))
    }
}

impl<K: Ord, V: Eq> Eq for Table<K, V> {}

impl<K: Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for Table<K, V> {
    type Output = V;

    /// The record of an existing key.
    ///
    /// # Panics
    /// The key does not exist.
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key exists")
    }
}

impl<'a, K: Ord, V> IntoIterator for &'a Table<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Ord + Clone, V> FromIterator<(K, V)> for Table<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        Self(entries.into_iter().map(|(key, record)| (key, Arc::new(record))).collect())
    }
}

impl<K: Ord + Clone, V, const N: usize> From<[(K, V); N]> for Table<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<K: Ord + Serialize, V: Serialize> Serialize for Table<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, K: Ord + Clone + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for Table<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Entries<K, V>(std::marker::PhantomData<(K, V)>);

        impl<'de, K: Ord + Clone + Deserialize<'de>, V: Deserialize<'de>> serde::de::Visitor<'de> for Entries<K, V> {
            type Value = Table<K, V>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map")
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut entries = OrdMap::new();
                while let Some((key, record)) = map.next_entry()? {
                    entries.insert(key, Arc::new(record));
                }
                Ok(Table(entries))
            }
        }

        deserializer.deserialize_map(Entries(std::marker::PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[test]
    fn keys_are_found_by_what_they_borrow() {
        let mut table: Table<String, usize> = (100..200_usize).map(|number| (number.to_string(), number)).collect();
        let copy = table.clone();
        *table.get_mut::<str>("150").unwrap() = 0;
        assert_eq!(table.remove::<str>("151").as_deref(), Some(&151));
        let bounds = (std::ops::Bound::Excluded("148"), std::ops::Bound::Included("152"));
        assert_eq!(table.range::<str>(bounds).map(|(_, number)| *number).collect::<Vec<_>>(), [149, 0, 152]);
        assert_eq!((copy.get::<str>("150"), copy.get::<str>("15")), (Some(&150), None));
    }

    proptest! {
        /// The differences are also found if copies were made and changed in between.
        #[test]
        fn changes_turn_the_older_copy_into_the_newer(
            steps in prop::collection::vec((0u64..400, prop::option::of(0u8..3), prop::bool::weighted(0.1)), 0..600),
        ) {
            let (mut table, mut plain) = (Table::<u64, u8>::default(), BTreeMap::new());
            let (mut copy, mut followed) = (table.clone(), BTreeMap::new());
            for (key, value, is_copied) in steps {
                match value {
                    Some(value) => {
                        *table.get_or_insert_with(key, || 9) = value;
                        plain.insert(key, value);
                    }
                    None => prop_assert_eq!(table.remove(&key).map(|value| *value), plain.remove(&key)),
                }
                if is_copied {
                    for (key, before, after) in table.changes_since(&copy) {
                        prop_assert_eq!(followed.get(key), before);
                        match after {
                            Some(value) => _ = followed.insert(*key, *value),
                            None => _ = followed.remove(key),
                        }
                    }
                    prop_assert_eq!(&followed, &plain);
                    copy = table.clone();
                }
            }
            prop_assert!(table.iter().eq(plain.iter()));
            let json = serde_json::to_string(&table).unwrap();
            prop_assert_eq!(&json, &serde_json::to_string(&plain).unwrap());
            prop_assert_eq!(serde_json::from_str::<Table<u64, u8>>(&json).unwrap(), table);
        }
    }
}
