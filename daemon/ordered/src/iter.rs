//! The iterators of maps and sets.

use std::fmt;
use std::iter::{Flatten, Map};

pub(crate) type IntoIter<K, V> = std::vec::IntoIter<(K, V)>;
pub(crate) type IterMut<'a, K, V> = Map<Flatten<std::slice::IterMut<'a, Vec<(K, V)>>>, fn(&mut (K, V)) -> (&K, &mut V)>;
pub(crate) type Items<'a, T> = Map<Range<'a, T, ()>, fn((&'a T, &'a ())) -> &'a T>;

/// Consecutive entries: the end of a leaf, whole leaves, and the start of a leaf.
pub struct Range<'a, K, V> {
    pub(crate) front: &'a [(K, V)],
    pub(crate) middle: &'a [Vec<(K, V)>],
    pub(crate) back: &'a [(K, V)],
}

impl<'a, K, V> Iterator for Range<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front.is_empty() {
            match self.middle {
                [first, rest @ ..] => (self.front, self.middle) = (first.as_slice(), rest),
                [] => (self.front, self.back) = (self.back, &[]),
            }
        }
        let [(key, value), rest @ ..] = self.front else { return None };
        self.front = rest;
        Some((key, value))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Range<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.back.is_empty() {
            match self.middle {
                [rest @ .., last] => (self.back, self.middle) = (last.as_slice(), rest),
                [] => (self.back, self.front) = (self.front, &[]),
            }
        }
        let [rest @ .., (key, value)] = self.back else { return None };
        self.back = rest;
        Some((key, value))
    }
}

impl<K, V> Clone for Range<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

/// Defines an iterator over a whole map, which knows its length.
macro_rules! counted {
    ($name:ident, $item:ty, $entry:pat => $part:expr) => {
        pub struct $name<'a, K, V>(pub(crate) Range<'a, K, V>, pub(crate) usize);

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.1 = self.1.checked_sub(1)?;
                if let Some($entry) = self.0.next() { Some($part) } else { None }
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                (self.1, Some(self.1))
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<'a, K, V> DoubleEndedIterator for $name<'a, K, V> {
            fn next_back(&mut self) -> Option<$item> {
                self.1 = self.1.checked_sub(1)?;
                if let Some($entry) = self.0.next_back() { Some($part) } else { None }
            }
        }

        impl<K, V> ExactSizeIterator for $name<'_, K, V> {}

        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                Self(self.0.clone(), self.1)
            }
        }
    };
}

counted!(Iter, (&'a K, &'a V), entry => entry);
counted!(Keys, &'a K, (key, _) => key);
counted!(Values, &'a V, (_, value) => value);

impl<K: fmt::Debug, V> fmt::Debug for Keys<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}

/// The items of a set, by value.
pub struct IntoItems<T>(pub(crate) IntoIter<T, ()>);

impl<T> Iterator for IntoItems<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        if let Some((item, ())) = self.0.next() { Some(item) } else { None }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<T> DoubleEndedIterator for IntoItems<T> {
    fn next_back(&mut self) -> Option<T> {
        Some(self.0.next_back()?.0)
    }
}
