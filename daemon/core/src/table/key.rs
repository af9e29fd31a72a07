//! How a [`Table`](super::Table) stores its keys. Its tree is compiled once for each stored type, and is large. So only the keys that the
//! leader looks up for each task or offer, and those of an app's versions, are stored as they are. All others are [`Boxed`], and
//! share one tree.

use super::{Record, Tree, TreeRange};
use crate::ids::{
    AgentId, AppId, ContentHash, DeploymentId, FrameworkId, JobName, NotifierName, OwnerName, PrincipalName, Role, RunId,
    SecretName, TaskId, VolumeId,
};
use crate::time::Timestamp;
use std::any::Any;
use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

/// The key of a table.
pub trait Key: Ord + Clone + Send + Sync + 'static {
    /// `Self` or [`Boxed`].
    type Stored: KeyForm<Self>;
}

/// Implements [`Key`]: `keys!(Boxed: A, B)`.
macro_rules! keys {
    ($stored:ty: $($key:ty),*) => {
        $(impl $crate::table::Key for $key {
            type Stored = $stored;
        })*
    };
}
pub(crate) use keys;

keys!(Self: AgentId, AppId, JobName, RunId, TaskId, Timestamp);
keys!(Boxed: ContentHash, DeploymentId, FrameworkId, NotifierName, OwnerName, PrincipalName, Role, SecretName, VolumeId);
keys!(Boxed: crate::ids::GroupId, String, u64);

type Bounds<'a, Q> = (Bound<&'a Q>, Bound<&'a Q>);

/// The form in which keys of the type `K` are stored, and how they are found.
pub trait KeyForm<K>: Ord + Clone + Send + Sync + 'static {
    /// Stores a key.
    fn store(key: K) -> Self;

    /// The key.
    fn key(&self) -> &K;

    /// The entry of a key.
    fn find<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, key: &Q) -> Option<(&'a Self, &'a Record)>
    where
        K: Borrow<Q>;

    /// The record of a key, after the shared nodes on the way to it have been copied.
    fn find_mut<'a, Q: Ord + ?Sized>(tree: &'a mut Tree<Self>, key: &Q) -> Option<&'a mut Record>
    where
        K: Borrow<Q>;

    /// The entries of a range of keys.
    fn find_range<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, bounds: Bounds<'_, Q>) -> TreeRange<'a, Self>
    where
        K: Borrow<Q>;
}

impl<K: Key> KeyForm<K> for K {
    fn store(key: K) -> Self {
        key
    }

    fn key(&self) -> &K {
        self
    }

    fn find<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, key: &Q) -> Option<(&'a Self, &'a Record)>
    where
        K: Borrow<Q>,
    {
        tree.get_key_value(key)
    }

    fn find_mut<'a, Q: Ord + ?Sized>(tree: &'a mut Tree<Self>, key: &Q) -> Option<&'a mut Record>
    where
        K: Borrow<Q>,
    {
        tree.get_mut(key)
    }

    fn find_range<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, bounds: Bounds<'_, Q>) -> TreeRange<'a, Self>
    where
        K: Borrow<Q>,
    {
        tree.range::<_, Q>(bounds)
    }
}

/// A key of any type, with its order.
#[derive(Clone)]
pub struct Boxed {
    key: Arc<dyn Any + Send + Sync>,
    order: fn(&Boxed, &Boxed) -> Ordering,
}

impl<K: Key> KeyForm<K> for Boxed {
    fn store(key: K) -> Self {
        Self { key: Arc::new(key), order: |one, other| K::cmp(one.unbox(), other.unbox()) }
    }

    fn key(&self) -> &K {
        self.unbox()
    }

    fn find<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, key: &Q) -> Option<(&'a Self, &'a Record)>
    where
        K: Borrow<Q>,
    {
        tree.get_key_value::<dyn Position>(&Sought(order_of::<K, Q>(key)))
    }

    fn find_mut<'a, Q: Ord + ?Sized>(tree: &'a mut Tree<Self>, key: &Q) -> Option<&'a mut Record>
    where
        K: Borrow<Q>,
    {
        tree.get_mut::<dyn Position>(&Sought(order_of::<K, Q>(key)))
    }

    fn find_range<'a, Q: Ord + ?Sized>(tree: &'a Tree<Self>, (start, end): Bounds<'_, Q>) -> TreeRange<'a, Self>
    where
        K: Borrow<Q>,
    {
        let [start, end] = [start, end].map(|bound| bound.map(|key| Sought(order_of::<K, Q>(key))));
        let [start, end] = [&start, &end].map(|bound| bound.as_ref().map(|sought| sought as &dyn Position));
        tree.range::<_, dyn Position>((start, end))
    }
}

impl Boxed {
    fn unbox<K: Key>(&self) -> &K {
        self.key.downcast_ref().expect("the keys of a table have one type")
    }
}

impl Ord for Boxed {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.order)(self, other)
    }
}

/// A stored key, or one that is only borrowed for a search. The tree compares the two as one type.
trait Position {
    fn stored(&self) -> Option<&Boxed>;

    fn compare(&self, stored: &Boxed) -> Ordering;
}

/// Compares the key of a search with a stored one.
struct Sought<F>(F);

fn order_of<K: Key + Borrow<Q>, Q: Ord + ?Sized>(key: &Q) -> impl Fn(&Boxed) -> Ordering {
    move |stored: &Boxed| Q::cmp(key, <K as Borrow<Q>>::borrow(stored.unbox()))
}

impl<F: Fn(&Boxed) -> Ordering> Position for Sought<F> {
    fn stored(&self) -> Option<&Boxed> {
        None
    }

    fn compare(&self, stored: &Boxed) -> Ordering {
        (self.0)(stored)
    }
}

impl Position for Boxed {
    fn stored(&self) -> Option<&Boxed> {
        Some(self)
    }

    fn compare(&self, stored: &Boxed) -> Ordering {
        self.cmp(stored)
    }
}

impl<'a> Borrow<dyn Position + 'a> for Boxed {
    fn borrow(&self) -> &(dyn Position + 'a) {
        self
    }
}

impl Ord for dyn Position + '_ {
    fn cmp(&self, other: &Self) -> Ordering {
        self.compare(other.stored().expect("the tree compares what it seeks with what it stores"))
    }
}

/// Implements the traits that [`Ord`] requires.
macro_rules! by_cmp {
    ($($ordered:ty),*) => {
        $(impl PartialOrd for $ordered {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl PartialEq for $ordered {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl Eq for $ordered {})*
    };
}

by_cmp!(Boxed, dyn Position + '_);
