//! Maps and sets that most statements leave empty. Dropping even an empty `BTreeMap` takes a call, and a statement drops dozens.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

/// A collection that is created by its first mutable use.
#[derive(Debug, Clone)]
pub struct Lazy<T>(Option<Box<T>>);

/// See [`Lazy`].
pub type LazyMap<K, V> = Lazy<BTreeMap<K, V>>;

/// See [`Lazy`].
pub type LazySet<T> = Lazy<BTreeSet<T>>;

impl<T> Default for Lazy<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Lazy<T> {
    /// Empties it, without creating it first.
    pub fn clear(&mut self) {
        self.0 = None;
    }

    /// The collection, if it has been created.
    #[inline]
    pub(crate) fn created(&self) -> Option<&T> {
        self.0.as_deref()
    }

    /// Takes the collection, if it has been created.
    pub fn take_created(&mut self) -> Option<T> {
        self.0.take().map(|created| *created)
    }
}

impl<K, V> Deref for LazyMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        self.created().unwrap_or(const { &BTreeMap::new() })
    }
}

impl<T> Deref for LazySet<T> {
    type Target = BTreeSet<T>;

    fn deref(&self) -> &Self::Target {
        self.created().unwrap_or(const { &BTreeSet::new() })
    }
}

impl<T: Default> DerefMut for Lazy<T>
where
    Self: Deref<Target = T>,
{
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_default()
    }
}
