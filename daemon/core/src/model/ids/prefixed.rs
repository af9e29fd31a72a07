//! Text whose first bytes are stored beside the pointer to it.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// Shared text that is ordered like `str`. Two texts that differ in their first eight bytes, such as UUIDs, are compared without
/// reading them. In a map with ten thousand keys, that saves a cache miss for nearly each comparison.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Prefixed {
    /// The first eight bytes in big-endian order, filled with zeros.
    prefix: u64,
    text: Arc<str>,
}

impl Prefixed {
    /// Compares like `str`.
    #[inline]
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| compare_shared(&self.text, &other.text))
    }
}

/// Compares like `str`. Copies of an id are compared often, and need not be read.
#[inline]
pub(super) fn compare_shared(text: &Arc<str>, other: &Arc<str>) -> Ordering {
    if Arc::ptr_eq(text, other) { Ordering::Equal } else { text.cmp(other) }
}

impl From<Arc<str>> for Prefixed {
    fn from(text: Arc<str>) -> Self {
        let mut prefix = [0; 8];
        prefix.iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte);
        Self { prefix: u64::from_be_bytes(prefix), text }
    }
}

impl Deref for Prefixed {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl Hash for Prefixed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Debug for Prefixed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}

impl Serialize for Prefixed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.text.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Prefixed {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Arc::<str>::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Maps look up ids by `str`, and the order of their keys is part of snapshots.
        #[test]
        fn the_order_is_that_of_str(start in "[aé\\x00]{0,9}", ends in ["[abé\\x00]{0,3}", "[abé\\x00]{0,3}"]) {
            let [one, other] = ends.map(|end| Prefixed::from(Arc::from(format!("{start}{end}"))));
            prop_assert_eq!((one.compare(&other), one == other), (str::cmp(&one, &other), *one == *other));
        }
    }
}
