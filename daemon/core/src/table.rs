//! An ordered map that can be copied in constant time, because copies share unchanged parts. Readers, decisions and snapshots
//! use their own copy while the state changes.

mod key;
mod set;

pub(crate) use key::keys;
pub use key::{Boxed, Key, KeyForm};
pub(crate) use set::Set;

use imbl::ordmap::{self, DiffItem, OrdMap};
use imbl::shared_ptr::DefaultSharedPtr;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::any::Any;
use std::borrow::Borrow;
use std::fmt;
use std::marker::PhantomData;
use std::ops::{Index, RangeBounds};
use std::sync::Arc;

/// The map. Serialized like a `BTreeMap`.
pub struct Table<K: Key, V>(Tree<K::Stored>, PhantomData<V>);

type Tree<S> = OrdMap<S, Record>;
type TreeRange<'a, S> = ordmap::RangedIter<'a, S, Record, DefaultSharedPtr>;
type ToEntry<'a, K, V> = fn((&'a <K as Key>::Stored, &'a Record)) -> (&'a K, &'a V);

/// Entries in the order of their keys.
pub type Iter<'a, K, V> = std::iter::Map<ordmap::Iter<'a, <K as Key>::Stored, Record, DefaultSharedPtr>, ToEntry<'a, K, V>>;

/// Entries of a range of keys.
pub type Range<'a, K, V> = std::iter::Map<TreeRange<'a, <K as Key>::Stored>, ToEntry<'a, K, V>>;

/// A record of any type, so that the tree is not compiled again for each. It only equals its own copies.
#[derive(Clone)]
pub struct Record(Arc<dyn Any + Send + Sync>);

const ONE_TYPE: &str = "the records of a table have one type";

impl Record {
    fn get<V: Any>(&self) -> &V {
        self.0.downcast_ref().expect(ONE_TYPE)
    }

    /// Like [`Arc::make_mut`].
    fn make_mut<V: Any + Send + Sync + Clone>(&mut self) -> &mut V {
        if Arc::strong_count(&self.0) > 1 {
            self.0 = Arc::new(self.get::<V>().clone());
        }
        Arc::get_mut(&mut self.0).expect("it is not shared").downcast_mut().expect(ONE_TYPE)
    }

    fn into_shared<V: Any + Send + Sync>(self) -> Arc<V> {
        self.0.downcast().expect(ONE_TYPE)
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

fn entry<'a, K: Key, V: Any>((key, record): (&'a K::Stored, &'a Record)) -> (&'a K, &'a V) {
    (<K::Stored as KeyForm<K>>::key(key), record.get())
}

impl<K: Key, V: Any + Send + Sync> Table<K, V> {
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K::Stored, &Record)>
    where
        K: Borrow<Q>,
    {
        <K::Stored as KeyForm<K>>::find(&self.0, key)
    }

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
        self.find(key).map(|(_, record)| record.get())
    }

    /// The entry of a key.
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.find(key).map(entry::<K, V>)
    }

    /// A shared reference to the record of a key.
    pub fn share<Q: Ord + ?Sized>(&self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        self.find(key).map(|(_, record)| record.clone().into_shared())
    }

    /// Whether the key has a record.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_some()
    }

    /// The entry with the smallest key.
    pub fn first(&self) -> Option<(&K, &V)> {
        self.0.get_min().map(|(key, record)| entry::<K, V>((key, record)))
    }

    /// The entry with the largest key.
    pub fn last(&self) -> Option<(&K, &V)> {
        self.0.get_max().map(|(key, record)| entry::<K, V>((key, record)))
    }

    /// All entries in the order of their keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        self.0.iter().map(entry::<K, V> as fn(_) -> _)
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
        let found = <K::Stored as KeyForm<K>>::find_range(&self.0, (range.start_bound(), range.end_bound()));
        found.map(entry::<K, V> as fn(_) -> _)
    }

    /// Whether one is a copy of the other, and neither was written since. Unlike `==`, it reads no record.
    pub(crate) fn is_copy_of(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }

    /// The differences to an older copy: key, old record, new record. If both come from the same table, the time depends on the
    /// number of differences and not on the size of the table.
    pub fn changes_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> + use<'a, K, V>
    where
        V: Eq,
    {
        before.0.diff(&self.0).filter_map(|item| {
            let (key, old, new) = match item {
                DiffItem::Add(key, new) => (key, None, Some(new.get::<V>())),
                DiffItem::Update { old: (_, old), new: (key, new) } => (key, Some(old.get::<V>()), Some(new.get::<V>())),
                DiffItem::Remove(key, old) => (key, Some(old.get::<V>()), None),
            };
            (old != new).then_some((<K::Stored as KeyForm<K>>::key(key), old, new))
        })
    }

    /// A mutable reference to the record of a key. Older copies of the table do not change.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
        V: Clone,
    {
        // `OrdMap::get_mut` copies nodes of the tree even if the key does not exist.
        self.find(key)?;
        self.get_known_mut(key)
    }

    /// Like [`Table::get_mut`], but faster if the key exists, and slower if it does not.
    pub fn get_known_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
        V: Clone,
    {
        <K::Stored as KeyForm<K>>::find_mut(&mut self.0, key).map(Record::make_mut)
    }

    /// A mutable reference to the record of a key, which is inserted if it does not exist.
    pub fn get_or_insert_with(&mut self, key: K, new: impl FnOnce() -> V) -> &mut V
    where
        V: Clone,
    {
        self.0.entry(<K::Stored as KeyForm<K>>::store(key)).or_insert_with(|| Record(Arc::new(new()))).make_mut()
    }

    /// Inserts a record and returns the previous one.
    pub fn insert(&mut self, key: K, record: V) -> Option<Arc<V>> {
        self.0.insert(<K::Stored as KeyForm<K>>::store(key), Record(Arc::new(record))).map(Record::into_shared)
    }

    /// Removes and returns a record.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<Arc<V>>
    where
        K: Borrow<Q>,
    {
        let stored = self.find(key)?.0.clone();
        self.0.remove::<K::Stored>(&stored).map(Record::into_shared)
    }

    /// Removes and returns the record with the smallest key.
    pub fn pop_first(&mut self) -> Option<Arc<V>> {
        let first = self.0.get_min()?.0.clone();
        self.0.remove::<K::Stored>(&first).map(Record::into_shared)
    }

    /// Removes all records.
    pub fn clear(&mut self) {
        self.0 = OrdMap::new();
    }
}

impl<K: Key, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

impl<K: Key, V> Default for Table<K, V> {
    fn default() -> Self {
        Self(OrdMap::default(), PhantomData)
    }
}

impl<K: Key, V: Any + Send + Sync + PartialEq> PartialEq for Table<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.is_copy_of(other) || (self.len() == other.len() && self.iter().eq(other.iter()))
    }
}

impl<K: Key, V: Any + Send + Sync + Eq> Eq for Table<K, V> {}

impl<K: Key + fmt::Debug, V: Any + Send + Sync + fmt::Debug> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Key + Borrow<Q>, Q: Ord + ?Sized, V: Any + Send + Sync> Index<&Q> for Table<K, V> {
    type Output = V;

    /// The record of an existing key.
    ///
    /// # Panics
    /// The key does not exist.
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key exists")
    }
}

impl<'a, K: Key, V: Any + Send + Sync> IntoIterator for &'a Table<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Key, V: Any + Send + Sync> FromIterator<(K, V)> for Table<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut table = Self::default();
        for (key, record) in entries {
            table.insert(key, record);
        }
        table
    }
}

impl<K: Key, V: Any + Send + Sync, const N: usize> From<[(K, V); N]> for Table<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl<K: Key + Serialize, V: Any + Send + Sync + Serialize> Serialize for Table<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de, K: Key + Deserialize<'de>, V: Any + Send + Sync + Deserialize<'de>> Deserialize<'de> for Table<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Entries<K, V>(PhantomData<(K, V)>);

        impl<'de, K: Key + Deserialize<'de>, V: Any + Send + Sync + Deserialize<'de>> serde::de::Visitor<'de> for Entries<K, V> {
            type Value = Table<K, V>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map")
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut table = Table::<K, V>::default();
                while let Some((key, record)) = map.next_entry()? {
                    table.insert(key, record);
                }
                Ok(table)
            }
        }

        deserializer.deserialize_map(Entries::<K, V>(PhantomData))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// Names are stored in both forms, and found by their text in both.
    #[test]
    fn keys_are_found_by_what_they_borrow() {
        fn check<K: Key + Borrow<str>>(key: fn(String) -> K) {
            let mut table: Table<K, usize> = (100..200).map(|number| (key(number.to_string()), number)).collect();
            let copy = table.clone();
            *table.get_mut::<str>("150").unwrap() = 0;
            assert_eq!(table.remove::<str>("151").as_deref(), Some(&151));
            let bounds = (std::ops::Bound::Excluded("148"), std::ops::Bound::Included("152"));
            assert_eq!(table.range::<str>(bounds).map(|(_, number)| *number).collect::<Vec<_>>(), [149, 0, 152]);
            assert_eq!((copy.get::<str>("150"), copy.get::<str>("15")), (Some(&150), None));
        }
        check(crate::ids::TaskId::new);
        check(crate::ids::Role::new);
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
