//! A value that is often unset. A cluster has a hundred thousand jobs and tasks, so it takes one word while it is unset.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// Behaves and is serialized like a `T`. Copies share it until one of them is changed.
#[derive(Clone, Default)]
pub struct Sparse<T>(Option<Arc<T>>);

/// A type that can be [`Sparse`].
pub trait Unset: Clone + Default + Eq + 'static {
    /// Its default.
    fn unset() -> &'static Self;
}

/// Implements [`Unset`].
macro_rules! unset {
    ($($group:ty),*) => {
        $(impl $crate::model::sparse::Unset for $group {
            fn unset() -> &'static Self {
                static UNSET: std::sync::LazyLock<$group> = std::sync::LazyLock::new(<$group>::default);
                &UNSET
            }
        })*
    };
}

pub(crate) use unset;

/// Whether a value is the default, without building a default to compare it with.
pub(crate) fn is_unset<T: Unset>(value: &T) -> bool {
    std::ptr::eq(value, T::unset()) || value == T::unset()
}

impl<T: Unset> From<T> for Sparse<T> {
    fn from(value: T) -> Self {
        Self((value != *T::unset()).then(|| Arc::new(value)))
    }
}

impl<T: Unset> Deref for Sparse<T> {
    type Target = T;

    fn deref(&self) -> &T {
        if let Some(value) = &self.0 { value } else { T::unset() }
    }
}

/// Allocates a `T`, even if the caller leaves it unset.
impl<T: Unset> DerefMut for Sparse<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl<T: Unset> PartialEq for Sparse<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr) || **self == **other
    }
}

impl<T: Unset> Eq for Sparse<T> {}

impl<T: Unset + fmt::Debug> fmt::Debug for Sparse<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: Unset + Serialize> Serialize for Sparse<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        T::serialize(self, serializer)
    }
}

impl<'de, T: Unset + Deserialize<'de>> Deserialize<'de> for Sparse<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Self::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tasks::task_options::TaskOptions;

    /// Otherwise a master would write a field that others omit, and count another size of the state.
    #[test]
    fn a_value_that_is_set_back_is_the_default_again() {
        let mut options = Sparse::from(TaskOptions::default());
        assert!(options.0.is_none());
        options.is_disk_enforced = true;
        let copy = options.clone();
        options.is_disk_enforced = false;
        assert!(crate::is_default(&options) && !crate::is_default(&copy));
        assert_eq!(serde_json::to_string(&copy).unwrap(), r#"{"is_disk_enforced":true}"#);
    }
}
