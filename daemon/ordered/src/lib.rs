//! Sorts, maps, sets and ways to fill a list that are cheap to compile.
//!
//! The standard library compiles a whole sort for each call of `sort_by`, and about 90 functions for each type of `BTreeMap`. Hundreds of these
//! copies would take a large part of a release build. Use those of the standard library only where a benchmark shows a difference.

mod formats;
mod iter;
#[expect(missing_docs, reason = "the methods are those of the standard library")]
mod map;
#[expect(missing_docs, reason = "the methods are those of the standard library")]
mod set;
mod sort;
#[cfg(test)]
mod tests;

pub use map::BTreeMap;
pub use set::BTreeSet;
pub use sort::Order;

/// Like `collect`, without a type to name, and with one function to compile instead of several.
pub trait Collect: Iterator + Sized {
    /// The items in a list that grows as they come. For a list of known length that is kept, `collect` takes less memory.
    fn collect_vec(self) -> Vec<Self::Item> {
        let mut list = Vec::new();
        for item in self {
            list.push(item);
        }
        list
    }

    /// Of equal keys, the last value stays.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }

    /// Of equal items, the first stays.
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }
}

impl<I: Iterator> Collect for I {}

/// Like `extend`, with one function to compile instead of several.
pub trait PushAll<T> {
    /// Adds the items one by one.
    fn push_all(&mut self, items: impl IntoIterator<Item = T>);
}

impl<T> PushAll<T> for Vec<T> {
    fn push_all(&mut self, items: impl IntoIterator<Item = T>) {
        for item in items {
            self.push(item);
        }
    }
}
